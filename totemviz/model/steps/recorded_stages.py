"""Detects the protocol stages in a recording. They match those of a simulation wherever the packets show them.

A capture has no user actions, so the contents of a message determine whether it is *followed*, which means that its
progress is shown in steps. Token visits are known only for nodes on which a capture was made. For any other node, only
its packets and its changes to the token can be steps.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.message_contents import (
    BACKGROUND_PURPOSES,
    FOREGROUND_PURPOSES,
    MessageContent,
    Purpose,
    has_purpose,
)
from totemviz.events.state_table import Severity
from totemviz.events.status import State
from totemviz.events.timeline import Timeline
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.multicasts import MulticastProgress
from totemviz.model.state.token import TokenVisit
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.recorded_phases import PHASE_TYPES, is_phase_step
from totemviz.model.steps.stages import create_step, find_stage
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.seq import seq_lt
from totemviz.protocols.totem.states import RECOVERY

MAX_VISIT_EVENTS = 500
"""The maximum number of events to search for the start or end of a token visit."""

MAX_REPAIR_LAPS = 8
"""The maximum number of laps for which the handling of a lost message is shown in steps.

By default, a node waits five laps before it requests a retransmission.
"""

STALL_FACTOR = 1.25
"""The factor by which a stall must exceed the longest earlier stall for its end to be a step."""


def choose_followed_purposes(layers: frozenset[Layer], *, has_foreground: bool) -> frozenset[Purpose]:
    """Return the purposes of the messages to show in steps.

    Background messages are included only if the recording has no foreground messages.
    """
    if Layer.FILE in layers:  # The rack shows only messages that change a file.
        return frozenset({Purpose.FILE_CHANGE})
    return FOREGROUND_PURPOSES if has_foreground else FOREGROUND_PURPOSES | BACKGROUND_PURPOSES


class Delivery(NamedTuple):
    """A message that a node is now known to have. `progress` records whether the node had missed it."""

    node: int
    progress: MulticastProgress

    @property
    def closes_gap(self) -> bool:
        """Whether the node had missed the message."""
        return self.node in self.progress.missed_by


def list_deliveries(state: ClusterState) -> list[Delivery]:
    """Return the deliveries that a step at the latest event can show, sorted by sequence number.

    On a real network, a message often arrives before its sender has passed the token on. Such a delivery is shown after
    the token is passed, so that the sender's four stages are consecutive steps.
    """
    messages = state.multicasts.messages
    deliveries = [
        Delivery(nodeid, progress)
        for nodeid, message in state.inferred_deliveries
        if (progress := messages.get((message.membership.ring_id, message.seq)))
        and not _is_in_regular_visit(state, progress.source)
    ]
    for progress in _list_messages_of_finished_visit(state):
        have_it = (each for each in progress.recipients if _has_message(state, each, progress))
        deliveries += (Delivery(nodeid, progress) for nodeid in have_it)
    return sorted(deliveries, key=lambda delivery: (delivery.progress.seq, delivery.node))


def find_sent_message(state: ClusterState) -> MulticastProgress | None:
    """Return the message that was sent in the latest event, or None.

    If the event ends stage 3 of a token visit, return the first message that was sent in that stage.
    """
    event = state.last_event
    assert event is not None
    if not isinstance(event.body, totem.MessagesMulticast):
        return state.multicasts.find_by_event(event.id)
    ring_id = state.nodes[event.node].ring_id
    return state.multicasts.messages.get((ring_id, event.body.seqs[0])) if event.body.count else None


def _has_message(state: ClusterState, nodeid: int, message: MulticastProgress) -> bool:
    return state.multicasts.get_aru(nodeid, message.ring_id) >= message.seq


def _is_in_regular_visit(state: ClusterState, nodeid: int) -> bool:
    visit = state.visit
    is_visited = visit is not None and visit.node == nodeid and visit.passed is None
    return is_visited and state.nodes[nodeid].state != RECOVERY


def _list_messages_of_finished_visit(state: ClusterState) -> list[MulticastProgress]:
    """If the token has just left a node, return the messages that the node has sent or resent during the visit."""
    event = state.last_event
    visit = state.visit
    if event is None or visit is None or not visit.sent_count or not visit.passed:
        return []
    is_token = isinstance(event.body, ev.DatagramSent) and event.body.kind == "orf_token"
    if not is_token or (event.node, event.time_ns) != (visit.node, state.nodes[visit.node].last_token_ns):
        return []
    seqs = (*(visit.checked.resent if visit.checked else ()), *(visit.multicast.seqs if visit.multicast else ()))
    return [*filter(None, (state.multicasts.messages.get((visit.received.ring_id, seq)) for seq in seqs))]


@dataclass(frozen=True)
class RecordedStages:
    """Finds the stage that the latest event of a recording has completed.

    Attributes:
        state: The cluster state at the cursor.
        timeline: All events, which are used to look ahead to the rest of a token visit.
        focus: The visible contents of the picture.
        followed: The result of `choose_followed_purposes`.
    """

    state: ClusterState
    timeline: Timeline
    focus: Focus
    followed: frozenset[Purpose]

    def find(self) -> Step | None:
        """Return the step at the cursor, or None if there is no stage or it is skipped."""
        event = self.state.last_event
        assert event is not None
        if isinstance(event.body, PHASE_TYPES) and Layer.MEMBERSHIP not in self.focus.layers:
            is_step = self.focus.has_phases and is_phase_step(self.state, event)
            return create_step(event, StepKind.MEMBERSHIP) if is_step else None
        if isinstance(event.body, ev.StallEnded):
            is_step = self.focus.has_token_resends and event.body.lasted_ns > STALL_FACTOR * self.state.earlier_stall_ns
            return create_step(event, StepKind.STALL) if is_step else None
        if isinstance(event.body, ev.CaptureGap):
            is_step = self.focus.has_visits and event.body.lasted_ns != ev.UNKNOWN
            return create_step(event, StepKind.EVENT) if is_step else None
        stage = find_stage(self.state, self.focus)
        stage_kind = stage.kind if stage else None
        if self._tells_cascade():
            return stage if stage_kind in (StepKind.SYNC, StepKind.MEMBERSHIP) else None
        if self._is_repair_failing() and stage_kind is not StepKind.MEMBERSHIP:
            return None
        if stage is not None and not stage.is_routine:
            return stage
        if not self.focus.has_visits or Layer.MESSAGES not in self.focus.layers:
            return None
        if stage is not None:
            return self._filter_visit_stage(stage)
        kind = self._classify_packet(event)
        return None if kind is None else create_step(event, kind)

    def _tells_cascade(self) -> bool:
        """Return whether the rack is showing a fault, in which case stepping skips writes."""
        if Layer.FILE not in self.focus.layers or not self.focus.has_visits:
            return False
        problems = self.state.spans.list_problems(self.state.time_ns)
        return any(span.row.severity is Severity.FAULT for span in problems)

    def _is_repair_failing(self) -> bool:
        """Return whether the aru has been stuck for so long that further laps only repeat the request."""
        visit = self.state.visit
        return visit is not None and visit.stuck_hops > MAX_REPAIR_LAPS * len(self.state.nodes)

    def _follows(self, contents: Iterable[MessageContent]) -> bool:
        return has_purpose(contents, *self.followed)

    def _follows_seq(self, ring_id: totem.RingId, seq: int) -> bool:
        message = self.state.deliveries.find_message(ring_id, seq)
        return message is not None and self._follows(message.contents)

    # The token visits of captured nodes

    def _filter_visit_stage(self, stage: Step) -> Step | None:
        """Return the step for a routine stage of a token visit, or None if the visit has nothing to show."""
        visit = self.state.visit
        assert visit is not None
        has_sent = self._has_sent(visit)
        is_gap = _shows_new_gap(visit, visit.checked)
        if (visit.stage == 1 and visit.lowered_by) or (visit.stage == 2 and is_gap) or (visit.stage == 3 and has_sent):
            return replace(stage, is_routine=False)
        if visit.stage == 3 and (first := find_sent_message(self.state)) and self._begins_run(first):
            return replace(stage, kind=StepKind.BACKGROUND, is_routine=False)
        if Layer.STAGES not in self.focus.layers or Layer.FILE in self.focus.layers:
            return None
        rest = list(self._iter_rest_of_visit(visit))
        if has_sent or any(map(self._sends_followed_message, rest)):
            return stage
        check = visit.checked or next((body for body in rest if isinstance(body, totem.RetransmitChecked)), None)
        return stage if _repairs_loss(visit, check) and not self._has_repeated_losses() else None

    def _has_sent(self, visit: TokenVisit) -> bool:
        if visit.multicast is None:
            return False
        return any(self._follows_seq(visit.received.ring_id, seq) for seq in visit.multicast.seqs)

    def _sends_followed_message(self, body: ev.Body) -> bool:
        """Return whether a later event sends a followed message for the first time."""
        if not isinstance(body, ev.DatagramSent) or body.kind != "mcast":
            return False
        visit = self.state.visit
        assert visit is not None
        message = wire.decode(body.data)
        is_new = isinstance(message, wire.Mcast) and seq_lt(visit.received.seq, message.seq)
        return is_new and self._follows(self.state.deliveries.read_packet(body.data))

    def _has_repeated_losses(self) -> bool:
        """Return whether messages were lost more than once. If so, only the key stages of a resend are shown."""
        times_ns = (span.start_ns for span in self.state.spans if span.state is State.MESSAGE_LOST)
        first_ns = next(times_ns, None)
        return any(time_ns != first_ns for time_ns in times_ns)

    def _iter_rest_of_visit(self, visit: TokenVisit) -> Iterator[ev.Body]:
        """Yield the bodies of the visited node's events from the cursor to the end of stage 3."""
        if visit.multicast is not None:
            return
        first = self.state.event_id + 1
        for event in self.timeline.iter_range(first, first + MAX_VISIT_EVENTS):
            if isinstance(event.body, totem.MessagesMulticast | totem.TokenReceived):
                return
            if event.node == visit.node:
                yield event.body

    # Packets

    def _classify_packet(self, event: ev.Event) -> StepKind | None:
        state = self.state
        if not isinstance(event.body, ev.DatagramSent | ev.DatagramReceived):
            return None
        sent = find_sent_message(state)
        if sent is not None and (kind := self._classify_multicast(sent)):
            return kind
        if any(each.closes_gap or self._completes_message(each) for each in list_deliveries(state)):
            return StepKind.ARRIVAL
        return StepKind.ARRIVAL if self._is_held_back(event) else None

    def _classify_multicast(self, message: MulticastProgress) -> StepKind | None:
        if self._is_sending(message.source) or not message.recipients:
            return None
        is_in_recovery = self.state.nodes[message.source].state == RECOVERY
        is_resent = len(message.send_event_ids) > 1 or is_in_recovery
        if not is_resent and not self._follows_seq(message.ring_id, message.seq):
            return StepKind.BACKGROUND if self._begins_run(message) else None
        if not self._begins_burst(message):
            return None
        return StepKind.MEMBERSHIP if is_in_recovery else StepKind.MULTICAST

    def _is_sending(self, nodeid: int) -> bool:
        """Return whether a node is in a captured token visit whose stage 3 isn't over."""
        visit = self.state.visit
        return visit is not None and visit.node == nodeid and visit.stage < 3

    def _begins_run(self, message: MulticastProgress) -> bool:
        """Return whether a message is the first of a series of messages that aren't followed."""
        if Layer.FILE in self.focus.layers or not message.recipients:
            return False
        previous = self.state.deliveries.find_message(message.ring_id, message.seq - 1)
        return previous is None or self._follows(previous.contents)

    def _begins_burst(self, message: MulticastProgress) -> bool:
        """Return whether `message` is the first retransmission, or the first followed message, of its token visit."""
        is_resent = len(message.send_event_ids) > 1
        return not any(
            (other.ring_id, other.source, other.hop) == (message.ring_id, message.source, message.hop)
            and (len(other.send_event_ids) > 1) == is_resent
            and (is_resent or self._follows_seq(other.ring_id, other.seq))
            for other in self.state.multicasts.messages.values()
            if other is not message
        )

    def _completes_message(self, delivery: Delivery) -> bool:
        """Return whether the latest of the followed messages has reached every member whose copy wasn't lost."""
        message = delivery.progress
        if delivery.node == message.origin or not self._follows_seq(message.ring_id, message.seq):
            return False
        awaited = set(self.state.nodes[delivery.node].members) - message.lost
        is_complete = all(_has_message(self.state, nodeid, message) for nodeid in awaited)
        return is_complete and not self._follows_seq(message.ring_id, message.seq + 1)

    def _is_held_back(self, event: ev.Event) -> bool:
        """Return whether `event` is the arrival of the first message that a node must hold back because of a gap."""
        multicasts = self.state.multicasts
        message = multicasts.find_by_event(event.body.sent) if isinstance(event.body, ev.DatagramReceived) else None
        if message is None or Layer.FILE in self.focus.layers or not self._follows_seq(message.ring_id, message.seq):
            return False
        missing, waiting = multicasts.find_gaps(event.node)
        return waiting == (message.seq,) and multicasts.get_aru(event.node, message.ring_id) + 1 in missing


def _shows_new_gap(visit: TokenVisit, check: totem.RetransmitChecked | None) -> bool:
    """Return whether a node is missing a message, and the incoming token's aru doesn't reflect that yet."""
    if check is None or not check.missing:
        return False
    seq, _ = check.missing[0]
    return (visit.received.aru_addr, visit.received.aru + 1) != (visit.node, seq)


def _repairs_loss(visit: TokenVisit, check: totem.RetransmitChecked | None) -> bool:
    return check is not None and bool(check.resent or check.requested or _shows_new_gap(visit, check))
