"""Looks up the function responsible for the current step, and the event that provides the values to display."""

from collections.abc import Container
from itertools import takewhile
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.model.steps.resync import ResyncStage, find_resync_stage
from totemviz.model.steps.step import StepKind
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import COMMIT, GATHER, RECOVERY, TOKEN_LOSS_REASONS, GatherReason
from totemviz.units import MS
from totemviz.views.drawing.context import RenderContext
from totemviz.views.listing import Listing, Value, read_function
from totemviz.views.source import functions
from totemviz.views.source.functions import Case, Function
from totemviz.views.source.values import get_incoming_token, list_event_values, list_resync_values

_MAX_FORMATION_NS = 200 * MS
"""How soon a new membership must follow a consensus timeout to count as its result."""

_TIMEOUTS_BEHIND_STATES: dict[State, Container[int]] = {
    State.TOKEN_TIMEOUT: TOKEN_LOSS_REASONS,
    State.REMOVED: {GatherReason.CONSENSUS_TIMEOUT},
    State.SEPARATED: {GatherReason.CONSENSUS_TIMEOUT},
}

_EVENTS_BEHIND_STATES: dict[State, type] = {
    State.MESSAGE_RESENT: totem.RetransmitChecked,
    State.REMOVED: totem.MembershipInstalled,
    State.SEPARATED: totem.MembershipInstalled,
    State.JOINED: totem.MembershipInstalled,
    State.NO_QUORUM: QuorumChanged,
    State.AWAITING_QUORUM: QuorumChanged,
    State.QUORUM_FORCED: QuorumChanged,
    State.CAUGHT_UP: pmxcfs.ChangeCommitted,
    State.LOCK_EXPIRED: pmxcfs.LockExpired,
    State.WATCHDOG_EXPIRED: ev.WatchdogExpired,
    State.FSYNC_STALLED: ev.FsyncStarted,
    State.FENCED: ev.NodeFenced,
}

_STEPS_WITHOUT_CODE = (StepKind.OUTCOME, StepKind.LATE_TOKEN, StepKind.REPEATS)

_EVENTS_BEHIND_PACKETS: dict[str, type] = {"memb_join": totem.StateEntered, "orf_token": totem.TokenReleased}


class Decision(NamedTuple):
    """The function responsible for a step, or None if there is no such function, and the values to display."""

    function: Function | None = None
    values: tuple[Value, ...] = ()


def create_listing(context: RenderContext) -> Listing | None:
    """Return the code and the values for the cursor's position, or None if there is no function to show."""
    function, values = find_decision(context)
    if function is None:
        return None
    note = function.__module__.replace(".", "/") + ".py"
    if context.is_recording:
        note += " (equivalent of the real code)"
    return Listing(function.__qualname__, (read_function(function),), note, values, starts_at_end=True)


def find_decision(context: RenderContext) -> Decision:
    """Return the function and the values for the current step. Between steps, use the event at the cursor."""
    state = context.state
    step = context.step
    event = state.last_event
    is_time_running = context.playing or context.is_time_lapse
    if step is None and is_time_running:
        # The events change too quickly to read their code, and the headline can still describe the previous step.
        is_idle = state.experiment is None and not state.spans.list_problems(context.now_ns)
        return Decision(Case.WHOLE_VISIT.value) if is_idle else Decision()
    kind = StepKind.EVENT if step is None else step.kind
    if event is None or kind in _STEPS_WITHOUT_CODE:
        return Decision()
    if step is not None and step.spans:
        return _explain_span(context, step.spans[0], kind)
    if kind is StepKind.SYNC and (stage := find_resync_stage(state)):
        return Decision(functions.BY_RESYNC_STAGE[stage], list_resync_values(state, event))
    if kind is StepKind.ARRIVAL:
        return Decision(functions.BY_EVENT[totem.PacketDelivered], list_event_values(state, event))
    if kind is StepKind.UNAFFECTED_TOKEN:
        return Decision(Case.SHARED_THREAD.value)
    # The step ends when the packet is sent, so look for the earlier event that caused the packet.
    if isinstance(event.body, ev.DatagramSent):
        event = _find_origin(context, event, _EVENTS_BEHIND_PACKETS.get(event.body.kind))
    return Decision(_choose_function(context, event), list_event_values(state, event))


def _explain_span(context: RenderContext, span: Span, kind: StepKind) -> Decision:
    is_end = kind is StepKind.ENDS
    report = context.timeline[span.end_id if is_end else span.id]
    event = _find_origin(context, report, _EVENTS_BEHIND_STATES.get(span.state))
    if is_end:
        function = functions.BY_ENDED_STATE.get(span.state)
    elif span.state in _TIMEOUTS_BEHIND_STATES and (timeout := _find_timeout(context, span)):
        event = timeout
        function = _choose_function(context, timeout)
    elif context.is_recording:
        function = functions.BY_STATE.get(span.state) or _choose_function(context, event)
    elif span.state is State.COROSYNC_BLOCKED and span.status.peers:
        function = Case.SHARED_THREAD.value
    else:
        function = functions.BY_SIMULATED_STATE.get(span.state) or _choose_function(context, event)
    return Decision(function, list_event_values(context.state, event))


def _find_timeout(context: RenderContext, span: Span) -> Event | None:
    """Return the timeout event that just caused a span, or None if there is none, as after a clean shutdown."""
    since_ns = span.start_ns - _MAX_FORMATION_NS
    for event in takewhile(lambda other: other.time_ns >= since_ns, context.timeline.iter_before(span.id)):
        match event.body:
            case totem.StateEntered(reason=reason, failed=failed) if reason in _TIMEOUTS_BEHIND_STATES[span.state]:
                if span.node in (event.node, *failed):
                    return event
    return None


def _find_origin(context: RenderContext, event: Event, body_type: type | None) -> Event:
    """Return the last `body_type` event before `event` with the same timestamp, or `event` if there is none."""
    instant = takewhile(lambda other: other.time_ns == event.time_ns, context.timeline.iter_before(event.id))
    matches = [other for other in instant if type(other.body) is body_type]
    # Prefer a match on the event's own node. There might be none, for example if that node is being removed.
    own_matches = [other for other in matches if other.node == event.node]
    return next(iter(own_matches or matches), event)


def _choose_function(context: RenderContext, event: Event) -> Function | None:
    if function := _find_special_function(context, event):
        return function
    match event.body:
        case totem.StateEntered(state=phase) if phase != GATHER:
            return functions.BY_PHASE[phase]
        case totem.StateEntered(reason=GatherReason.TOKEN_LOST_RECOVERY) if _follows_packet(context, event):
            return functions.BY_GATHER_REASON[GatherReason.JOIN_RECOVERY]  # Corosync logs both reasons for a join.
        case totem.StateEntered(reason=reason):
            return functions.BY_GATHER_REASON.get(reason)
        case pmxcfs.ChangeCommitted(rows=adopted_rows) if adopted_rows:
            return functions.BY_RESYNC_STAGE[ResyncStage.ADOPTED]
        case ev.DatagramSent(kind="mcast") if message := context.state.multicasts.find_by_event(event.id):
            return Case.RESEND.value if message.was_resent else functions.BY_EVENT[totem.MessagesMulticast]
    return functions.BY_EVENT.get(type(event.body))


def _follows_packet(context: RenderContext, event: Event) -> bool:
    """Return whether an event is the reaction to a packet rather than to a timer."""
    packet = _find_origin(context, event, ev.DatagramReceived)
    timer = _find_origin(context, event, ev.TimerExpired)
    is_timer_later = packet.id < timer.id < event.id
    has_packet = packet is not event
    return has_packet and not is_timer_later


def _find_special_function(context: RenderContext, event: Event) -> Function | None:
    """Return the function of the `Case` that matches an event, or None."""
    state = context.state
    match event.body:
        case totem.RetransmitChecked() as check if check.resent:
            return Case.RESEND.value
        case totem.RetransmitChecked() as check if check.requested or check.missing:
            return Case.REQUEST.value
        case totem.TokenPassed() as passed if passed.aru_addr or passed.aru != get_incoming_token(state, passed).aru:
            return Case.ARU_UPDATE.value
        case totem.StateEntered(state=phase, ring_id=ring_id) if phase == COMMIT and ring_id.rep == event.node:
            return Case.COMMIT_TOKEN_CREATED.value
        case totem.TokenReleased(reason=totem.RETRANSMIT_TIMEOUT):
            return Case.TOKEN_RESEND.value
        case totem.MessagesMulticast() | ev.DatagramSent(kind="mcast") if state.nodes[event.node].state == RECOVERY:
            return Case.RECOVERY_RESEND.value
        case ev.WriteFinished(result=int(result)) if result >= 0:
            return Case.WRITE_CONFIRMED.value
        case ev.WatchdogExpired(silent_s=silent_s) if silent_s > 0:
            return Case.SILENT_HA_DAEMON.value
    return None
