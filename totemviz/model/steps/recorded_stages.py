"""Detects the protocol stages in a recording. They match a simulation's stages as far as the packets allow.

Stepping shows only the *followed* messages, which `recorded_messages` selects. Token visits are known only for captured
nodes. For other nodes, stepping shows only their packets and their changes to the token.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.state_table import Severity
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.multicasts import MulticastProgress
from totemviz.model.state.token import TokenVisit
from totemviz.model.steps.cascade import Cascade
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.recorded_messages import MAX_REPAIR_LAPS, MessageSelection
from totemviz.model.steps.recorded_phases import PHASE_TYPES, is_phase_step
from totemviz.model.steps.recorded_repeats import MIN_REPEATS
from totemviz.model.steps.stages import VISIT_STAGE_TYPES, create_step, find_stage
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import OPERATIONAL, RECOVERY

MAX_VISIT_EVENTS = 500
"""The maximum number of events to search for the start or end of a token visit."""

STALL_FACTOR = 1.25
"""The factor by which a stall must exceed the longest earlier stall for its end to be a step."""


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
    is_token = ev.is_sending_of(event.body, "orf_token")
    if not is_token or (event.node, event.time_ns) != (visit.node, state.nodes[visit.node].last_token_ns):
        return []
    seqs = (*(visit.checked.resent if visit.checked else ()), *(visit.multicast.seqs if visit.multicast else ()))
    return [*filter(None, (state.multicasts.messages.get((visit.received.ring_id, seq)) for seq in seqs))]


@dataclass(frozen=True)
class RecordedStages:
    """Finds the stage that the latest event of a recording has completed.

    Attributes:
        state: The cluster state at the cursor.
        cascade: The cascade steps up to the cursor, and the timeline in which to look ahead.
        focus: The visible contents of the picture.
        selection: The messages that have steps around the cursor.
    """

    state: ClusterState
    cascade: Cascade
    focus: Focus
    selection: MessageSelection

    def find(self) -> Step | None:
        """Return the step at the cursor, or None if there is no stage or it is skipped."""
        event = self.state.last_event
        assert event is not None
        if self.selection.find_notable_ns(event.time_ns, event.time_ns + 1) > event.time_ns:
            return None
        step = self._find_stage(event)
        if step is not None and step.kind is StepKind.MEMBERSHIP:
            return self._filter_phase(step, event)
        return step

    def _filter_phase(self, phase: Step, event: ev.Event) -> Step | None:
        """Return the step for a phase of a membership change, or None if the node's membership is recurring.

        Whether the members change is known only at the end, so a change that ends the repeats has only its last step.
        """
        node = self.state.nodes[event.node]
        repeats = self.selection.memberships.get_count(node.members_ring_id)
        if repeats < MIN_REPEATS:
            return phase
        has_formed = isinstance(event.body, totem.MembershipInstalled) or node.state == OPERATIONAL
        return replace(phase, hides_repeats=True) if has_formed and repeats == MIN_REPEATS else None

    def _find_stage(self, event: ev.Event) -> Step | None:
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
        if self._is_showing_fault():
            return stage if stage_kind in (StepKind.SYNC, StepKind.MEMBERSHIP) else None
        if stage is not None and stage.kind is not StepKind.VISIT:
            return stage
        if not self.focus.has_visits:
            return None
        if isinstance(event.body, VISIT_STAGE_TYPES):
            return self._find_fold(event) or (stage and self._filter_visit_stage(stage))
        if stage is not None:
            return stage if self._is_first_resend_of_shown_loss(stage, event.node) else None
        kind = self._classify_packet(event)
        return None if kind is None else create_step(event, kind)

    def _is_showing_fault(self) -> bool:
        """Return whether the rack is showing a fault, in which case stepping skips writes."""
        if Layer.FILE not in self.focus.layers or not self.focus.has_visits:
            return False
        problems = self.state.spans.list_problems(self.state.time_ns)
        return any(span.row.severity is Severity.FAULT for span in problems)

    def _is_first_resend_of_shown_loss(self, resend: Step, sender: int) -> bool:
        """Return whether this is the first resend of a token whose loss was shown as a step."""
        latest = next(self.cascade.iter_before(resend.moment), None)
        has_step = latest is not None and latest.moment.time_ns >= self.state.nodes[sender].last_token_ns
        return has_step and self.state.token.resends == 1

    def _find_fold(self, event: ev.Event) -> Step | None:
        if not isinstance(event.body, totem.TokenPassed):
            return None
        folded = self.selection.folds.get((event.time_ns, event.body.token_seq))
        if folded is None or (Layer.FILE in self.focus.layers and not folded.file_changes):
            return None
        return replace(create_step(event, StepKind.REPEATS), folded=folded)

    @property
    def _shows_messages(self) -> bool:
        """Whether messages can have steps now. If the aru is stuck, further laps only repeat the request."""
        visit = self.state.visit
        is_stuck = visit is not None and visit.stuck_hops > MAX_REPAIR_LAPS * len(self.state.nodes)
        return Layer.MESSAGES in self.focus.layers and not is_stuck

    def _follows(self, ring_id: totem.RingId, seq: int) -> bool:
        """Return whether a message has steps. The rack shows only messages that change a file."""
        if (ring_id, seq) not in self.selection.followed:
            return False
        return Layer.FILE not in self.focus.layers or self.selection.followed[ring_id, seq].changes_file

    def _is_first_loss(self, ring_id: totem.RingId, *seqs: int) -> bool:
        return any((ring_id, seq) == self.selection.lost for seq in seqs)

    # The token visits of captured nodes

    def _filter_visit_stage(self, stage: Step) -> Step | None:
        """Return the step for a stage of a token visit, or None if the visit has nothing to show."""
        visit = self.state.visit
        assert visit is not None
        if not self._shows_messages:
            return None
        ring_id = visit.received.ring_id
        check, multicast = self._look_ahead(visit)
        sent = [seq for seq in (multicast.seqs if multicast else ()) if self._follows(ring_id, seq)]
        repairs = check is not None and self._repairs_first_loss(visit, check)
        match visit.stage:
            case 1:
                is_eventful = bool(visit.lowered_by) and self._is_first_loss(ring_id, visit.received.aru + 1)
            case 3:
                is_eventful = bool(sent)
            case _:
                is_eventful = repairs and (not stage.is_routine or (visit.stage == 2 and _shows_new_gap(visit, check)))
        if is_eventful:
            return replace(stage, is_routine=False)
        if Layer.STAGES not in self.focus.layers or Layer.FILE in self.focus.layers:
            return None
        has_all_stages = repairs or any(self.selection.followed[ring_id, seq].has_all_stages for seq in sent)
        return stage if has_all_stages else None

    def _repairs_first_loss(self, visit: TokenVisit, check: totem.RetransmitChecked) -> bool:
        """Return whether a token visit detects the first lost message, or is part of the first attempt to resend it."""
        gap = [check.missing[0][0]] if _shows_new_gap(visit, check) else []
        if not self._is_first_loss(visit.received.ring_id, *check.resent, *check.requested, *gap):
            return False
        assert self.selection.lost is not None
        return not self.state.multicasts.was_resent_earlier(self.selection.lost)

    def _look_ahead(self, visit: TokenVisit) -> tuple[totem.RetransmitChecked | None, totem.MessagesMulticast | None]:
        """Return the results of stages 2 and 3 of a visit, even if the cursor hasn't reached them."""
        check = visit.checked
        if visit.multicast is not None:
            return check, visit.multicast
        first = self.state.event_id + 1
        for event in self.cascade.timeline.iter_range(first, first + MAX_VISIT_EVENTS):
            match event.body:
                case totem.RetransmitChecked():
                    check = event.body
                case totem.MessagesMulticast():
                    return check, event.body
                case totem.TokenReceived():
                    break
        return check, None

    # Packets

    def _classify_packet(self, event: ev.Event) -> StepKind | None:
        state = self.state
        if not isinstance(event.body, ev.DatagramSent | ev.DatagramReceived) or not self._shows_messages:
            return None
        sent = find_sent_message(state)
        if sent is not None and (kind := self._classify_multicast(sent)):
            return kind
        is_arrival = any(map(self._is_notable_delivery, list_deliveries(state))) or self._is_held_back(event)
        return StepKind.ARRIVAL if is_arrival else None

    def _classify_multicast(self, message: MulticastProgress) -> StepKind | None:
        if self._is_sending(message.source) or not message.recipients:
            return None
        if self.state.nodes[message.source].state == RECOVERY:
            return StepKind.MEMBERSHIP if self._begins_burst(message) else None
        match len(message.send_event_ids):
            case 1 if self._follows(message.ring_id, message.seq):
                return StepKind.MULTICAST
            case 2 if self._is_first_loss(message.ring_id, message.seq):
                return StepKind.MULTICAST
        return None

    def _is_sending(self, nodeid: int) -> bool:
        """Return whether a node is in a captured token visit whose stage 3 isn't over."""
        visit = self.state.visit
        return visit is not None and visit.node == nodeid and visit.stage < 3

    def _begins_burst(self, message: MulticastProgress) -> bool:
        """Return whether `message` is the first one that its sender resends during a token visit."""
        return not any(
            (other.ring_id, other.source, other.hop) == (message.ring_id, message.source, message.hop)
            and other.recovery_seq
            for other in self.state.multicasts.messages.values()
            if other is not message
        )

    def _is_notable_delivery(self, delivery: Delivery) -> bool:
        """Return whether a delivery gets a step.

        It does if it fills the gap of the first lost message or of a message that recovery has resent. It also does if
        a followed message has now reached every member whose copy wasn't lost.
        """
        message = delivery.progress
        if delivery.closes_gap:
            return self._is_first_loss(message.ring_id, message.seq) or bool(message.recovery_seq)
        if delivery.node == message.origin or not self._follows(message.ring_id, message.seq):
            return False
        successor = message.ring_id, message.seq + 1
        if successor in self.state.multicasts.messages and self._follows(*successor):  # One step covers both messages.
            return False
        awaited = set(self.state.nodes[delivery.node].members) - message.lost
        return all(_has_message(self.state, nodeid, message) for nodeid in awaited)

    def _is_held_back(self, event: ev.Event) -> bool:
        """Return whether `event` is the arrival of the first message that a node holds back after the first loss.

        If the step that sends this message is still to come, its arrival isn't a step.
        """
        multicasts = self.state.multicasts
        message = multicasts.find_by_event(event.body.sent) if isinstance(event.body, ev.DatagramReceived) else None
        if message is None or Layer.FILE in self.focus.layers or self._is_sending(message.source):
            return False
        missing_seq = multicasts.get_aru(event.node, message.ring_id) + 1
        if not self._follows(message.ring_id, message.seq) or not self._is_first_loss(message.ring_id, missing_seq):
            return False
        return multicasts.find_gaps(event.node)[1] == (message.seq,)


def _shows_new_gap(visit: TokenVisit, check: totem.RetransmitChecked | None) -> bool:
    """Return whether a node is missing a message, and the incoming token's aru doesn't reflect that yet."""
    if check is None or not check.missing:
        return False
    seq, _ = check.missing[0]
    return (visit.received.aru_addr, visit.received.aru + 1) != (visit.node, seq)
