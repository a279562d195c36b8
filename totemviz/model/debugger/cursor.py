"""A cursor that moves through a timeline and provides the cluster state at its position.

To make seeking fast, the cursor saves checkpoints of the state: one every `COARSE_CHECKPOINT_INTERVAL` events, and one
every `FINE_CHECKPOINT_INTERVAL` events near the current position, where users step back and forth.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.model.debugger.conditions import Condition
from totemviz.model.debugger.delivery_index import CompletedDeliveryIndex
from totemviz.model.debugger.write_steps import is_at_write_stop, is_followed_in_detail
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.durability import is_flush_pending
from totemviz.model.state.file_sync import is_state_transfer
from totemviz.model.state.writes import WriteProgress
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY, GatherReason
from totemviz.units import SECOND

COARSE_CHECKPOINT_INTERVAL = 20_000
FINE_CHECKPOINT_INTERVAL = 1_000

# How long steps skip idle token visits while a client waits, and while a write waits for Linux to flush it.
# A write that takes longer is stuck, so steps show the token again.
MAX_CALL_WAIT_NS = SECOND
MAX_FLUSH_WAIT_NS = 40 * SECOND


class StepUnit(StrEnum):
    """A kind of event at which a step through a timeline ends.

    Attributes:
        EVENT: Any event other than a status report.
        STAGE: One of the four stages of a token visit, or a node's next phase in a membership change.
        WRITE_STAGE: The same as `STAGE`, and also the main stages of a write, each fault, and the loss of the
            token. Until the write is safe, token visits in which nothing happens are skipped.
        HOP: The arrival of the token at the next node.
        ROTATION: The return of the token to the same node.
        DELIVERED: The delivery of a message on the last member that lacked it.
        MEMBERSHIP: The installation of a new membership.
        EVENTFUL: A stage of a write, a membership change, or a state transfer, or a problem.
    """

    EVENT = "event"
    STAGE = "stage"
    WRITE_STAGE = "write_stage"
    HOP = "hop"
    ROTATION = "rotation"
    DELIVERED = "delivered"
    MEMBERSHIP = "membership"
    EVENTFUL = "eventful"


STAGE_END_TYPES = (totem.TokenReceived, totem.RetransmitChecked, totem.MessagesMulticast, totem.TokenPassed)
"""The observations that end the four stages of a token visit, in order."""

_INITIAL_GATHER_REASONS = (GatherReason.CONSENSUS_TIMEOUT, GatherReason.TOKEN_LOST_OPERATIONAL)
"""The reasons why the first node enters the gather state. The other nodes follow its join message."""


class Cursor:
    """A position in a timeline, together with the cluster state at that position.

    The constructor takes the timeline, and places the cursor before the first event.

    Attributes:
        timeline: The events to step through.
        state: The cluster state after the current event. Moving the cursor changes or replaces it.
    """

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        self.state = ClusterState()
        self._checkpoints = {0: ClusterState()}
        """Saved states, keyed by the number of events that they include."""
        self._deliveries = CompletedDeliveryIndex()
        self._lookahead_id = -1

    def fork(self, timeline: Timeline, position: int) -> Cursor:
        """Return a new cursor for a timeline that has the same events as this cursor's up to the event ID `position`.

        The new cursor starts at `position`. It reuses this cursor's saved states, so it doesn't have to apply all
        events again.
        """
        forked = Cursor(timeline)
        forked._checkpoints = {
            count: state
            for count, state in self._checkpoints.items()
            if max(state.event_id, state.spans.event_id) <= position
        }
        forked.move_to(position)
        return forked

    @property
    def position(self) -> int:
        """The ID of the last applied event, or -1 before the first event."""
        return self.state.event_id

    @property
    def event(self) -> Event | None:
        """The last applied event, or None before the first event."""
        return self.state.last_event

    @property
    def at_end(self) -> bool:
        """Whether the cursor is at the last event that the timeline currently has."""
        return self.position == len(self.timeline) - 1

    def move_to(self, position: int) -> None:
        """Move to the event with the ID `position`, clamped to the range from -1 to the last event."""
        current = self.state.event_id
        position = max(-1, min(position, len(self.timeline) - 1))
        if position == current:
            return
        # Fast path for moving to the next event when no checkpoint is due.
        if position == current + 1 and (position + 1) % FINE_CHECKPOINT_INTERVAL:
            self.state.apply(self.timeline[position])
            self._apply_pending_reports()
            return
        self._replay_from_checkpoint(position)
        self._apply_pending_reports()

    def _replay_from_checkpoint(self, position: int) -> None:
        """Apply the events up to `position` to the nearest earlier state, and store checkpoints on the way.

        Fine checkpoints are kept only in the segment between two coarse ones that contains `position`.
        """
        current_count = self.state.event_id + 1
        target_count = position + 1
        segment = target_count // COARSE_CHECKPOINT_INTERVAL
        if current_count // COARSE_CHECKPOINT_INTERVAL != segment:
            self._checkpoints = {
                count: state for count, state in self._checkpoints.items() if count % COARSE_CHECKPOINT_INTERVAL == 0
            }
        nearest = max(count for count in self._checkpoints if count <= target_count)
        if not nearest <= current_count <= target_count:
            self.state = self._checkpoints[nearest].copy()
            self._lookahead_id = -1
        for event in self.timeline.iter_range(self.position + 1, target_count):
            self.state.apply(event)
            count = event.id + 1
            if count % FINE_CHECKPOINT_INTERVAL or count in self._checkpoints:
                continue
            is_in_segment = count // COARSE_CHECKPOINT_INTERVAL == segment
            is_coarse = count % COARSE_CHECKPOINT_INTERVAL == 0
            if is_in_segment or is_coarse:
                self._checkpoints[count] = self.state.copy()

    def _apply_pending_reports(self) -> None:
        """Add the status reports of the current instant to the spans.

        Parts report after the events that change them, but a view that shows such an event must also show its result.
        """
        state = self.state
        if state.event_id <= self._lookahead_id:
            return
        for event_id in range(state.event_id + 1, len(self.timeline)):
            event = self.timeline[event_id]
            kind = type(event.body)
            if event.time_ns != state.time_ns or kind is ev.Intervened:
                return
            if kind is ev.Status:
                state.spans.apply(event)
            self._lookahead_id = event_id

    def find_step(self, step: StepUnit, *, backward: bool = False) -> int | None:
        """Return the ID of the event that ends the next (or previous) step, or None if there is none.

        The cursor doesn't move.
        """
        if self.at_end and not backward:  # Creating the predicate can mean copying the state.
            return None
        return self.find_event(self.make_step_predicate(step, backward=backward), backward=backward)

    def find_event(self, matches: Callable[[Event], bool], *, backward: bool = False) -> int | None:
        """Return the ID of the nearest event after (or before) the cursor for which `matches` is true, or None.

        The cursor doesn't move.
        """
        ahead = range(self.position + 1, len(self.timeline))
        indices = range(self.position - 1, -1, -1) if backward else ahead
        return next((index for index in indices if matches(self.timeline[index])), None)

    def seek(self, condition: Condition) -> int | None:
        """Move the cursor forward until `condition` is true, or to the end of the timeline if it never is.

        The search starts with the event after the cursor. If a time-dependent condition becomes true between two
        events, the cursor stops at the earlier event, and the result is the ID of the later one.

        Returns:
            The ID of the first event at which the condition is true, or None if the timeline ends first.
        """
        while not self.at_end:
            event: Event = self.timeline[self.position + 1]
            if condition.timed and condition.is_true(self.state, None, event.time_ns):
                return event.id
            self.move_to(event.id)
            if condition.is_true(self.state, event, event.time_ns):
                return event.id
        return None

    def seek_time(self, time_ns: int) -> None:
        """Move to the last event at or before the virtual time `time_ns`, or to position -1 if there is none."""
        self.move_to(self.timeline.position_at(time_ns))

    def make_step_predicate(
        self, step: StepUnit, *, backward: bool = False, follows_cursor: bool = False
    ) -> Callable[[Event], bool]:
        """Return a function that tells whether an event is the end of one step from the cursor's position.

        The function is stateful. Call it with every event after the cursor in order, or, if `backward` is true, with
        every event before the cursor in reverse order. A rotation ends at the node where it began, or when a new
        membership is installed. Logs don't show the token, so a stage ends at each change that they report,
        except for the changes of individual links.

        With `follows_cursor`, move the cursor to each event before the call. The function then needs no copy of the
        state, which makes a short step faster.
        """
        if self.state.is_from_logs and step in (StepUnit.STAGE, StepUnit.WRITE_STAGE, StepUnit.EVENTFUL):
            return lambda event: not isinstance(event.body, totem.Log | ev.HostLinkChanged | ev.LinkChanged)
        if step is StepUnit.DELIVERED:
            return self._is_delivered
        if step in (StepUnit.WRITE_STAGE, StepUnit.EVENTFUL):
            return self._make_write_predicate(step, backward=backward, looks_ahead=not (backward or follows_cursor))
        if step not in _MEMBERSHIP_STEP_ENDS:
            return _STEP_ENDS[step]
        return self._make_token_predicate(step, backward=backward)

    def _make_token_predicate(self, step: StepUnit, *, backward: bool) -> Callable[[Event], bool]:
        """Return the predicate for a step that follows the token, and skips the empty visits during recovery."""
        visit = self.state.visit
        node = visit.node if visit is not None and step is StepUnit.ROTATION else None
        recovering = {nodeid for nodeid, snapshot in self.state.nodes.items() if snapshot.state == RECOVERY}
        # When moving backward, the end of the recovery phase comes first.
        recovery_start = OPERATIONAL if backward else RECOVERY

        def ends_step(event: Event) -> bool:
            body = event.body
            if isinstance(body, totem.StateEntered):
                if body.state == recovery_start:
                    recovering.add(event.node)
                else:
                    recovering.discard(event.node)
            if isinstance(body, totem.StateEntered | totem.MembershipInstalled):
                return _MEMBERSHIP_STEP_ENDS[step](event)
            if not _STEP_ENDS[step](event) or node not in (None, event.node):
                return False
            has_sent = isinstance(body, totem.MessagesMulticast) and body.count > 0
            return has_sent or event.node not in recovering

        if backward and self.event is not None:
            ends_step(self.event)
        return ends_step

    def _make_write_predicate(self, step: StepUnit, *, backward: bool, looks_ahead: bool) -> Callable[[Event], bool]:
        """Return the stateful predicate of a unit that stops at the stages of writes."""
        ends_stage = self.make_step_predicate(StepUnit.STAGE, backward=backward)
        ahead = self.state.copy() if looks_ahead else None
        is_past_write_stop = self._make_past_write_predicate()

        def ends_step(event: Event) -> bool:
            is_stage_end = ends_stage(event)  # This predicate must see every event.
            if ahead is not None:
                ahead.apply(event)
            state = ahead or self.state
            is_write_stop = is_past_write_stop(event) if backward else is_at_write_stop(state)
            if is_write_stop:
                return True
            if self._is_first_token_loss(event) or _is_fault_or_command(event):
                return True
            if step is StepUnit.EVENTFUL:
                return _is_activity(event, is_simulated=state.is_simulated)
            if (write := _find_followed_write(state, event.time_ns)) is None:
                return is_stage_end
            return _is_sending_visit(event, write) or _is_activity(event, is_simulated=state.is_simulated)

        return ends_step

    def _make_past_write_predicate(self) -> Callable[[Event], bool]:
        """Return a predicate for stepping backward through the stages of writes. Pass it events in reverse order."""
        step = self.state.write_tracker.last_step

        def is_stop(event: Event) -> bool:
            nonlocal step
            if step is None or event.id not in (step.event_id, step.previous_id):
                return False
            past = self.fork(self.timeline, event.id).state
            step = past.write_step
            return is_at_write_stop(past)

        return is_stop

    def _is_first_token_loss(self, event: Event) -> bool:
        """Return whether the token was lost, as opposed to one of the copies that its senders keep resending."""
        if not isinstance(event.body, ev.DatagramDropped) or event.body.kind != "orf_token":
            return False
        cause = self.timeline[event.body.sent].cause if 0 <= event.body.sent < event.id else -1
        return not 0 <= cause < event.id or getattr(self.timeline[cause].body, "reason", "") != RETRANSMIT_TIMEOUT

    def _is_delivered(self, event: Event) -> bool:
        if not isinstance(event.body, totem.PacketDelivered):
            return False
        self._deliveries.sync(self.timeline, len(self.timeline))
        return self._deliveries.includes(event.id)


def _find_followed_write(state: ClusterState, time_ns: int) -> WriteProgress | None:
    """Return the write that is on its way to the disks at a time up to that of `state`, unless it is stuck."""
    write = next((write for write in reversed(state.writes.values()) if write.started_ns <= time_ns), None)
    return write if write is not None and _is_under_way(state, write, time_ns) else None


def _is_under_way(state: ClusterState, write: WriteProgress, time_ns: int) -> bool:
    has_returned = 0 <= write.finished_ns <= time_ns
    if not has_returned:
        return time_ns - write.started_ns < MAX_CALL_WAIT_NS
    if write.failed or not write.changes:
        return False
    if time_ns - write.finished_ns >= MAX_FLUSH_WAIT_NS:
        return False
    change = write.changes[-1]
    last_flush_ns = max(change.durable.values(), default=0)
    if time_ns < last_flush_ns:
        return True
    members = (state.nodes[nodeid] for nodeid in state.nodes[write.node].members if nodeid not in change.lost)
    return any(is_flush_pending(change, node) for node in members if node.pmxcfs_alive)


def _is_fault_or_command(event: Event) -> bool:
    """Return whether an event is an intervention other than a write. A write has its own stages to stop at."""
    return isinstance(event.body, ev.Intervened) and not event.body.action.startswith("write")


def _is_sending_visit(event: Event, write: WriteProgress) -> bool:
    """Return whether an event ends a token visit stage on the writer's node while the write's content is queued."""
    if event.node != write.node or not isinstance(event.body, STAGE_END_TYPES):
        return False
    return any(
        0 <= change.submitted_ns < event.time_ns and not 0 <= change.ordered_ns < event.time_ns
        for change in write.changes
        if is_followed_in_detail(write, change)
    )


def _is_phase_change(event: Event) -> bool:
    """Return whether a membership event marks a new phase for its node.

    Entering the operational state doesn't count, because the `MembershipInstalled` event represents that phase.
    """
    return getattr(event.body, "state", "") != OPERATIONAL


def _is_first_in_phase(event: Event) -> bool:
    """Return whether the event's node is the first to enter a phase of the membership protocol.

    For gather, this is the node whose timeout expired. For later phases, it is the representative of the new ring.
    """
    body = event.body
    if isinstance(body, totem.StateEntered) and body.state == GATHER:
        return body.reason in _INITIAL_GATHER_REASONS
    ring_id = getattr(body, "ring_id", None)
    return _is_phase_change(event) and ring_id is not None and ring_id.rep == event.node


def _is_new_membership(event: Event) -> bool:
    return isinstance(event.body, totem.MembershipInstalled) and _is_first_in_phase(event)


def should_interrupt_timed_step(event: Event) -> bool:
    """Return whether an event is too important to skip with a step of a fixed duration, such as 1 s.

    This is true if a node is fenced, or if a node is the first to enter a phase of a membership change.
    """
    if isinstance(event.body, totem.StateEntered | totem.MembershipInstalled):
        return _is_first_in_phase(event)
    return isinstance(event.body, ev.NodeFenced)


def _is_activity(event: Event, *, is_simulated: bool) -> bool:
    """Return whether an event is a visible change other than a stage of a write."""
    body = event.body
    if isinstance(body, totem.StateEntered | totem.MembershipInstalled):
        return _is_phase_change(event)
    if isinstance(body, totem.RetransmitChecked):
        return bool(body.resent or body.requested or body.missing)
    if isinstance(body, totem.MessagesMulticast):
        return bool(body.count) and not is_simulated  # A recording shows writes only as messages.
    if isinstance(body, ev.ProcessBlocked):
        return body.disk == "fails"
    if isinstance(body, ev.GuestStopped):  # A migrating guest runs on its new node at the same instant.
        return body.reason != "moved" or not is_simulated
    return isinstance(body, _ACTIVITY_TYPES) or is_state_transfer(body)


_ACTIVITY_TYPES = (
    DaemonExited,
    ev.GuestStarted,
    ev.Intervened,
    ev.NodeFenced,
    ev.CaptureGap,
    ev.WatchdogExpired,
)

_MEMBERSHIP_STEP_ENDS = {
    StepUnit.STAGE: _is_phase_change,
    StepUnit.HOP: _is_first_in_phase,
    StepUnit.ROTATION: _is_new_membership,
}
"""The events that end a step during a membership change.

A stage ends at each node's phase change, a hop at the first node's phase change, and a rotation at the new membership.
Token visits during recovery count as steps only if they retransmit old messages.
"""

_STEP_ENDS: dict[StepUnit, Callable[[Event], bool]] = {
    StepUnit.EVENT: lambda event: not isinstance(event.body, ev.Status),
    StepUnit.STAGE: lambda event: isinstance(event.body, STAGE_END_TYPES),
    StepUnit.HOP: lambda event: isinstance(event.body, totem.TokenReceived),
    StepUnit.ROTATION: lambda event: isinstance(event.body, totem.TokenReceived),
    StepUnit.MEMBERSHIP: lambda event: isinstance(event.body, totem.MembershipInstalled),
}
