"""Builds the headline, which is the text that describes what is happening at the cursor.

At a step, the headline describes that step. Between two steps, it describes the state of the cluster.
"""

from collections.abc import Callable

from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.formatting import format_count, format_duration, pluralize
from totemviz.model.headlines import recorded_text
from totemviz.model.headlines.cascade_text import describe_cascade_step, list_reunited_nodes
from totemviz.model.headlines.situation import Situation
from totemviz.model.narration import flow_text, membership_text, token_text, write_text
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.event_text import describe_event
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.watched_value_text import describe_watched_values
from totemviz.model.outcomes.outcome_text import describe_outcome
from totemviz.model.outcomes.verdict import NO_VERDICT_TEXT, VerdictText
from totemviz.model.spans.periods import select_spans
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.flow_control import get_burst, is_burst_step
from totemviz.model.state.records.token import is_duplicate_token
from totemviz.model.state.records.writes import WriteStage
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.recorded_deliveries import find_main_delivery
from totemviz.model.steps.resync import describe_resync_stage, find_resync_stage
from totemviz.model.steps.stages import VISIT_STAGE_TYPES, find_arrived_message
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.effects import MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import RECOVERY

_HEADLINE_EVENTS = (ev.Intervened, ev.GuestStarted, ev.CaptureGap, QuorumChanged)


def narrate(
    state: ClusterState,
    now_ns: int,
    focus: Focus,
    step: Step | None,
    *,
    is_moving: bool = False,
    repeats: VerdictText = NO_VERDICT_TEXT,
) -> list[str]:
    """Return the sentences of the headline, with the most important one first.

    Args:
        state: The cluster state at the cursor.
        now_ns: The time at the cursor, which can be later than the last event.
        focus: The visible contents of the picture. The sentences mention nothing else.
        step: The step that the cursor has stopped at, or None if it is between two steps.
        is_moving: Whether playback is running. If so, details that change too quickly to read are omitted.
        repeats: What the repeats of a close call add to an outcome.
    """
    if state.last_event is None:
        return ["Nothing has happened yet.", "Step forward or run the simulation."]
    if step is None:
        sentences = _describe_position(state, max(now_ns, state.time_ns), focus, is_moving=is_moving)
    elif step.kind is StepKind.OUTCOME:
        sentences = describe_outcome(state, step, repeats)
    else:
        sentences = _describe_step(step, state, focus)
        sentences = [*sentences[:1], *_explain_failed_write(step, state), *sentences[1:]]
    return sentences


def _describe_step(step: Step, state: ClusterState, focus: Focus) -> list[str]:
    phraser = Phraser.with_labels(state, step.moment.time_ns)
    if step.is_cascade_step:
        main, *details = describe_cascade_step(step, state, phraser)
    elif step.folded is not None:
        main, *details = recorded_text.describe_skipped_messages(step.folded)
    else:
        sentences = _describe_event(step.kind, state, focus, is_routine=step.is_routine)
        if not sentences:
            return []
        main, *details = sentences
        details[:0] = phraser.describe_pending_resets(state.spans, list_reunited_nodes(step, state))
        if step.hides_repeats:
            details.insert(0, recorded_text.RECURRING_MEMBERSHIP)
        # Pictures that follow writes don't show laps, and a burst counts the visits that it skips.
        if step.skipped_laps and not focus.follows_writes and not is_burst_step(state):
            details.append(f"This step skipped {format_count(step.skipped_laps, 'lap')}.")
    return [phraser.to_sentence(main), *details] if main else []


def _explain_failed_write(step: Step, state: ClusterState) -> list[str]:
    """Return what is known about the change, if the step reports that a single write has failed."""
    times_ns = [span.start_ns for span in select_spans(step.spans, State.WRITE_FAILED)]
    writes = [write for write in state.writes.values() if write.finished_ns in times_ns]
    if len(writes) != 1:
        return []
    _failure, *details = write_text.describe_failed_write(state, writes[0])
    return details


def _describe_position(state: ClusterState, now_ns: int, focus: Focus, *, is_moving: bool) -> list[str]:
    """Describe a position between two steps: the event at the cursor if it matters, and the state of the cluster."""
    if focus.shows_only_values:
        return describe_watched_values(state)
    has_details = focus.stops_at_stages and not is_moving
    is_at_event = now_ns == state.time_ns
    kind = _classify_event(state, focus) if has_details and is_at_event else None
    latest = [] if kind is None else _describe_event(kind, state, focus, is_routine=True)
    sentences = Situation(state, now_ns, focus, has_details=has_details).describe(latest)
    if not sentences:
        return []
    main, *details = sentences
    return [Phraser.with_labels(state, now_ns).to_sentence(main), *details]


def _classify_event(state: ClusterState, focus: Focus) -> StepKind | None:
    """Return the kind of step that describes the latest event, or None if the event needs no headline."""
    event = state.last_event
    assert event is not None
    body = event.body
    if focus.follows_writes and state.write_step is not None:
        return StepKind.WRITE
    if isinstance(body, StateEntered | MembershipInstalled):
        return StepKind.MEMBERSHIP
    if isinstance(body, VISIT_STAGE_TYPES):
        return StepKind.MEMBERSHIP if state.nodes[event.node].state == RECOVERY else StepKind.VISIT
    if isinstance(body, ev.DatagramDropped):
        return StepKind.EVENT if body.kind in ("mcast", "orf_token") else None
    if Layer.SYNC in focus.layers and find_resync_stage(state) is not None:
        return StepKind.SYNC
    return StepKind.EVENT if isinstance(body, _HEADLINE_EVENTS) or is_duplicate_token(body) else None


def _describe_event(kind: StepKind, state: ClusterState, focus: Focus, *, is_routine: bool) -> list[str]:
    """Describe the latest event as a protocol stage of the given kind."""
    event = state.last_event
    assert event is not None
    if focus.shows_only_values:
        return _describe_values(state, event)
    if kind in _DESCRIBERS:
        return _DESCRIBERS[kind](state)
    match kind:
        case StepKind.MEMBERSHIP:
            return membership_text.describe_membership_step(state, event.node)
        case StepKind.MULTICAST:
            return recorded_text.describe_multicast(state, event)
        case StepKind.QUEUED if burst := get_burst(state):
            return flow_text.describe_queued_burst(state, burst)
        case StepKind.QUEUED:
            return [f"{format_node(state, event.node)} queues a message, which has to wait for the token."]
        case StepKind.ARRIVAL:
            return _describe_arrival(state, event)
        case StepKind.LATE_TOKEN if state.visit is not None:
            hop = format_duration(state.visit.hop_ns)
            return [f"{format_node(state, event.node)} receives the token after {hop}.", "The whole ring had to wait."]
        case StepKind.VISIT:
            return token_text.describe_visit(
                state,
                names_stage=Layer.STAGES in focus.layers or not is_routine,
                explains_aru=Layer.ARU in focus.layers or focus.follows_writes,  # The rack has no room to draw the aru.
                explains_copies=Layer.COPIES in focus.layers,
            )
    return [describe_event(event, state)]


def _describe_unaffected_token(state: ClusterState) -> list[str]:
    assert state.visit is not None
    return [
        f"The token keeps moving through {format_node(state, state.visit.node)}, although its pmxcfs is blocked.",
        "Corosync is a separate process, which only queues the messages for pmxcfs.",
    ]


def _describe_resends(state: ClusterState) -> list[str]:
    token = state.token
    assert state.last_event is not None
    sender, target = format_node(state, token.node), format_node(state, token.target)
    if isinstance(state.last_event.body, ev.DatagramReceived):
        return [f"The token reaches {target}, after {sender} has resent it {token.resends} times."]
    return [
        f"{sender} has now resent the token to {target} {token.resends} times.",
        "There is still no sign that the token has arrived.",
    ]


def _describe_repeats(state: ClusterState) -> list[str]:
    assert state.retransmissions is not None
    return [
        f"Totem needed {format_count(state.retransmissions.repeats, 'more retransmission')} for other messages.",
        "For background messages, stepping shows only the first resend.",
    ]


_DESCRIBERS: dict[StepKind, Callable[[ClusterState], list[str]]] = {
    StepKind.WRITE: write_text.describe_write_step,
    StepKind.SYNC: describe_resync_stage,
    StepKind.UNAFFECTED_TOKEN: _describe_unaffected_token,
    StepKind.RESENDS: _describe_resends,
    StepKind.REPEATS: _describe_repeats,
    StepKind.STALL: recorded_text.describe_stall,
}


def _describe_values(state: ClusterState, event: ev.Event) -> list[str]:
    if state.write_step and state.write_step.stage is WriteStage.SENT:
        return [f"{format_node(state, event.node)} sends its change to all nodes."]
    return describe_watched_values(state)


def _describe_arrival(state: ClusterState, event: ev.Event) -> list[str]:
    if state.is_recorded and (delivery := find_main_delivery(state)):
        return recorded_text.describe_delivery(state, delivery)
    message = find_arrived_message(state, event)
    assert message is not None
    node = format_node(state, event.node)
    unit = flow_text.choose_packet_noun(state)
    name = f"{unit} {message.seq}"
    if isinstance(event.body, ev.DatagramReceived):
        missing = state.multicasts.get_aru(event.node, message.ring_id) + 1
        return [f"{node} receives {name}, but holds it back.", f"It has to deliver {unit} {missing} first."]
    if event.node in message.missed_by:
        return [f"{node} now has {name}, which it had missed, and delivers it."]
    nodeids = sorted(message.delivered)
    return [f"{format_nodes(state, nodeids)} {pluralize(nodeids, 'has', 'have')} now delivered {name}."]
