"""The headline of a step."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.events.actions import apply_to_nodes, describe_action
from totemviz.events.events import DatagramReceived, Event
from totemviz.formatting import format_duration, join_with_and, pluralize
from totemviz.model.narration import membership_text, token_text, write_text
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.event_text import describe_event
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.headline import Topics, list_sentences
from totemviz.model.narration.watched_value_text import describe_watched_values
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.spans import Span
from totemviz.model.state.writes import WriteStage
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import VALUE_ONLY, Layer
from totemviz.model.steps.stages import find_arrived_message
from totemviz.model.steps.step import Step, StepKind
from totemviz.units import SECOND


def describe_step(step: Step, state: ClusterState, focus: Focus) -> list[str]:
    """Describe what happens in a step and what it means. `state` is the cluster state at that step."""
    event = state.last_event
    assert event is not None
    phraser = Phraser.with_labels(state, step.moment.time_ns)
    if step.spans:
        return _describe_link(step, state, phraser)
    if focus.layers == VALUE_ONLY:
        if state.write_step and state.write_step.stage is WriteStage.SENT:
            return [f"{format_node(state, event.node)} sends its change to all nodes."]
        return describe_watched_values(state)
    if step.kind is StepKind.WRITE:
        return write_text.describe_write_step(state)
    sentences = _describe_stage(step, state, event, focus)
    # An unnamed node, such as `node 2`, needs to be capitalized at the start of a sentence.
    return [*map(phraser.to_sentence, sentences[:1]), *sentences[1:]]


def describe_situation(state: ClusterState, now_ns: int, focus: Focus, *, is_moving: bool = False) -> list[str]:
    """Return the headline for a position between two steps. If `is_moving` is true, omit short-lived details."""
    layers = focus.layers
    if layers == VALUE_ONLY:
        return describe_watched_values(state)
    topics = Topics(
        steps=not is_moving and focus.has_stages,
        stages=Layer.STAGES in layers,
        copies=Layer.COPIES in layers,
        sync=Layer.SYNC in layers,
        writes=Layer.FILE in layers,
        parts=focus.parts,
    )
    return list_sentences(state, now_ns, topics)


def _describe_stage(step: Step, state: ClusterState, event: Event, focus: Focus) -> list[str]:
    match step.kind:
        case StepKind.MEMBERSHIP:
            return membership_text.describe_membership_step(state, event.node)
        case StepKind.SYNC:
            return [describe_event(event, state)]
        case StepKind.PACKET:
            return _describe_packet(state, event)
        case StepKind.QUEUED:
            return [f"{format_node(state, event.node)} queues a message, which has to wait for the token."]
        case StepKind.ARRIVAL:
            return _describe_arrival(state, event)
    names_stage = Layer.STAGES in focus.layers or not step.is_routine
    return token_text.describe_visit(state, names_stage=names_stage, explains_copies=Layer.COPIES in focus.layers)


def _describe_link(step: Step, state: ClusterState, phraser: Phraser) -> list[str]:
    spans = step.spans
    match step.kind:
        case StepKind.ACTION:
            clause = f"action: {_describe_actions(spans, phraser)}"
            details = [span.row.meaning for span in step.effects[:1] if not span.has_recovered]
        case StepKind.ENDS:
            clause = phraser.describe_end(spans)
            details = [f"Earlier, {phraser.describe_past(spans)}."]
        case _:
            # An instantaneous state has already ended, but the headline uses the present tense.
            clause = phraser.describe_fully([replace(span, end_ns=None) for span in spans])
            details = [phraser.describe_timer(spans), spans[0].row.meaning]
            if _follows_other_nodes(step, state):
                clause += ", too"
    if step.waited_ns >= SECOND and state.has_times:
        clause = f"{format_duration(step.waited_ns)} later, {clause}"
    return [phraser.to_sentence(clause), *filter(None, details)]


def _follows_other_nodes(step: Step, state: ClusterState) -> bool:
    """Return whether other nodes or guests were already in the state that begins in a step."""
    problems = state.spans.list_problems(step.moment.time_ns)
    first = min(step.spans, key=lambda span: span.id)
    return any(span.state is first.state and span.id < first.id for span in problems)


def _describe_actions(spans: Sequence[Span], phraser: Phraser) -> str:
    """Describe simultaneous actions of one kind. If they differ only in their nodes, they share one clause."""
    actions = [span.intervention for span in spans if span.intervention]
    shared = [apply_to_nodes(action, sorted({span.node for span in spans})) for action in actions]
    if len(actions) > 1 and shared.count(shared[0]) == len(shared):
        actions = shared[:1]
    return join_with_and(describe_action(action, phraser.name_nodes) for action in actions)


def _describe_packet(state: ClusterState, event: Event) -> list[str]:
    if arrived := find_arrived_message(state, event):
        return [f"Message {arrived.seq} has reached {format_nodes(state, sorted(arrived.recipients))}."]
    sent = state.multicasts.find_by_event(event.id)
    assert sent is not None
    contents = token_text.describe_contents(state, event.node, [sent.seq])
    return [f"{format_node(state, event.node)} multicasts message {sent.seq}.", *contents]


def _describe_arrival(state: ClusterState, event: Event) -> list[str]:
    message = find_arrived_message(state, event)
    assert message is not None
    node = format_node(state, event.node)
    name = f"message {message.seq}"
    if isinstance(event.body, DatagramReceived):
        missing = state.multicasts.get_aru(event.node, message.ring_id) + 1
        return [f"{node} receives {name}, but holds it back.", f"It has to deliver message {missing} first."]
    if event.node in message.missed_by:
        return [f"{node} now has {name}, which it had missed, and delivers it."]
    nodeids = sorted(message.delivered)
    return [f"{format_nodes(state, nodeids)} {pluralize(nodeids, 'has', 'have')} now delivered {name}."]
