"""Finds the events of a recording that are protocol stages.

A capture has too many messages to step through, so `recorded_messages` selects a few to *follow*, including the first
lost message. For a captured node, the steps show the four stages of its token visits. For any other node, they show the
packets that it sends. The entry point is `RecordedStages.find`.
"""

from dataclasses import dataclass, replace

from totemviz.events import events as ev
from totemviz.events.state_table import Severity
from totemviz.model.narration.token_text import has_caught_up
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.steps.cascade import Cascade
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.recorded_deliveries import Delivery, find_sent_message, has_message, list_deliveries
from totemviz.model.steps.recorded_messages import MAX_RETRANSMIT_LAPS, MessageSelection
from totemviz.model.steps.recorded_phases import PHASE_TYPES, is_phase_step
from totemviz.model.steps.recorded_repeats import MIN_REPEATS
from totemviz.model.steps.stages import SENDING_STAGE, VISIT_STAGE_TYPES, create_step, find_stage
from totemviz.model.steps.step import Moment, Step, StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import OPERATIONAL, RECOVERY

MAX_VISIT_EVENTS = 500
"""The maximum number of events to search for the start or end of a token visit."""

STALL_FACTOR = 1.25
"""The factor by which a stall must exceed the longest earlier stall for its end to be a step."""


@dataclass(frozen=True)
class RecordedStages:
    """Finds the stage that the latest event of a recording has completed.

    Attributes:
        state: The cluster state at the cursor.
        cascade: The steps for faults and their effects up to the cursor, and the timeline in which to look ahead.
        focus: The rules for where the cursor stops in the current picture.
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
        if not self.selection.is_notable(event.time_ns):
            return None
        if self.cascade.is_within_stop(Moment(event.time_ns, event.id)):
            return None
        step = self._find_candidate(event)
        if step is not None and step.kind is StepKind.MEMBERSHIP:
            return self._skip_recurring_membership(step, event)
        return step

    def _find_candidate(self, event: ev.Event) -> Step | None:
        """Apply the rules for events that occur only in recordings or are handled differently in a simulation."""
        body = event.body
        if isinstance(body, PHASE_TYPES) and not self.focus.stops_at_phases_per_node:
            kind = StepKind.MEMBERSHIP
            is_step = self.focus.stops_at_phases and is_phase_step(self.state, event)
        elif isinstance(body, ev.StallEnded):
            kind = StepKind.STALL
            is_longest_stall = body.lasted_ns > STALL_FACTOR * self.state.earlier_stall_ns
            is_step = self.focus.follows_token and is_longest_stall
        elif isinstance(body, ev.CaptureGap):
            kind = StepKind.EVENT
            is_step = self.focus.stops_at_visits and body.lasted_ns != ev.UNKNOWN
        else:
            return self._adapt_simulated_stage(event)
        return create_step(event, kind) if is_step else None

    def _adapt_simulated_stage(self, event: ev.Event) -> Step | None:
        """Find the stage as in a simulation, but limit token visits and packets to the selected messages."""
        stage = find_stage(self.state, self.focus)
        if stage is not None and stage.kind in (StepKind.SYNC, StepKind.MEMBERSHIP):
            return stage
        if self._is_showing_fault():
            return None
        if stage is not None and stage.kind is not StepKind.VISIT:
            return stage
        if not self.focus.stops_at_visits:
            return None

        if summary := self._find_summary(event):
            return summary
        if stage is None:
            return self._find_packet_step(event)
        if isinstance(event.body, VISIT_STAGE_TYPES):
            return self._filter_visit_stage(stage)
        return self._filter_token_resend(stage, event.node)

    def _skip_recurring_membership(self, phase: Step, event: ev.Event) -> Step | None:
        """Return the step for a phase of a membership change, or None if the same membership keeps forming.

        The new members are unknown until a change completes, so one that ends the repeats gets only its last step.
        """
        node = self.state.nodes[event.node]
        repeats = self.selection.memberships.get_count(node.members_ring_id)
        if repeats < MIN_REPEATS:
            return phase
        has_formed = isinstance(event.body, totem.MembershipInstalled) or node.state == OPERATIONAL
        if has_formed and repeats == MIN_REPEATS:
            return replace(phase, hides_repeats=True)
        return None

    def _is_showing_fault(self) -> bool:
        """Return whether the detailed rack is showing a fault. If so, writes and token visits are skipped."""
        if not self.focus.is_detailed_rack:
            return False
        problems = self.state.spans.list_problems(self.state.time_ns)
        return any(span.row.severity is Severity.FAULT for span in problems)

    # Message selection

    def _can_show_messages(self) -> bool:
        """Return whether messages can have steps now. If the aru is stuck, further laps only repeat the request."""
        visit = self.state.visit
        max_hops = MAX_RETRANSMIT_LAPS * len(self.state.nodes)
        is_stuck = visit is not None and visit.stuck_hops > max_hops
        return Layer.MESSAGES in self.focus.layers and not is_stuck

    def _is_followed(self, ring_id: totem.RingId, seq: int) -> bool:
        followed = self.selection.followed.get((ring_id, seq))
        if followed is None:
            return False
        return followed.changes_file or not self.focus.follows_writes

    def _is_followed_loss(self, ring_id: totem.RingId, seq: int) -> bool:
        return (ring_id, seq) in self.selection.losses

    def _find_summary(self, event: ev.Event) -> Step | None:
        """Return the step that counts the skipped messages, if it belongs to this event."""
        if not isinstance(event.body, totem.TokenPassed):
            return None
        folded = self.selection.folds.get((event.time_ns, event.body.token_seq))
        if folded is None:
            return None
        if self.focus.follows_writes and not folded.file_changes:
            return None
        return replace(create_step(event, StepKind.REPEATS), folded=folded)

    # The token visits of captured nodes

    def _filter_visit_stage(self, stage: Step) -> Step | None:
        """Return the step for a stage of a token visit, or None if the visit has nothing to show."""
        visit = self.state.visit
        assert visit is not None
        if not self._can_show_messages():
            return None
        ring_id = visit.received.ring_id
        check, multicast = self._look_ahead(visit)
        sent_seqs = multicast.seqs if multicast else ()
        followed = [self.selection.followed[ring_id, seq] for seq in sent_seqs if self._is_followed(ring_id, seq)]
        handles_loss = self._handles_loss(visit, check)
        first_missing_seq = visit.received.aru + 1

        match visit.stage:
            case 1:  # The token's aru can reveal that an uncaptured node has lost a message.
                is_eventful = bool(visit.lowered_by) and self._is_followed_loss(ring_id, first_missing_seq)
            case 2:  # The node resends a message, requests one, or notices that one is missing.
                is_eventful = handles_loss and (not stage.is_routine or _find_new_gap(visit, check) is not None)
            case 3:  # The node sends new messages.
                is_eventful = bool(followed)
            case _:  # The node passes the token on, possibly with a request, or with the aru that it has released.
                has_recovered = has_caught_up(self.state, visit) and self._is_followed_loss(ring_id, first_missing_seq)
                is_eventful = (handles_loss or has_recovered) and not stage.is_routine
        if is_eventful:
            return replace(stage, is_routine=False)

        is_shown_in_full = handles_loss or any(message.has_all_stages for message in followed)
        return stage if is_shown_in_full and self.focus.stops_at_whole_visits else None

    def _handles_loss(self, visit: TokenVisit, check: totem.RetransmitChecked | None) -> bool:
        """Return whether a visit detects a followed lost message, or is part of the first attempt to resend it."""
        if check is None:
            return False
        gap = _find_new_gap(visit, check)
        seqs = (*check.resent, *check.requested, *(() if gap is None else (gap,)))
        losses = self.selection.losses.intersection((visit.received.ring_id, seq) for seq in seqs)
        return not all(map(self.state.multicasts.was_resent_earlier, losses))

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

    def _filter_token_resend(self, resend: Step, sender: int) -> Step | None:
        """Keep the step only for the resend of a token whose loss was shown as a cascade step."""
        latest = next(self.cascade.iter_before(resend.moment), None)
        was_loss_shown = latest is not None and latest.moment.time_ns >= self.state.nodes[sender].last_token_ns
        return resend if was_loss_shown else None

    # Packets

    def _find_packet_step(self, event: ev.Event) -> Step | None:
        """Return the step for a packet that sends a message or proves its arrival, or None."""
        if not isinstance(event.body, ev.DatagramSent | ev.DatagramReceived) or not self._can_show_messages():
            return None
        sent = find_sent_message(self.state)
        if sent is not None and (kind := self._classify_multicast(sent)):
            return create_step(event, kind)
        if any(map(self._is_notable_delivery, list_deliveries(self.state))) or self._is_held_back(event):
            return create_step(event, StepKind.ARRIVAL)
        return None

    def _classify_multicast(self, message: MulticastProgress) -> StepKind | None:
        """Return the kind of step for a message that has just been sent, or None if it needs no step of its own."""
        if self._will_send_in_visit(message.source) or not message.recipients:
            return None
        if self.state.nodes[message.source].state == RECOVERY:
            return StepKind.MEMBERSHIP if self._is_first_recovered_in_visit(message) else None
        send_count = len(message.send_event_ids)
        is_followed_send = send_count == 1 and self._is_followed(message.ring_id, message.seq)
        is_first_resend = send_count == 2 and self._is_followed_loss(message.ring_id, message.seq)
        return StepKind.MULTICAST if is_followed_send or is_first_resend else None

    def _will_send_in_visit(self, nodeid: int) -> bool:
        """Return whether a node is in a captured token visit, whose later stages will show the node's messages."""
        visit = self.state.visit
        return visit is not None and visit.node == nodeid and visit.stage < SENDING_STAGE

    def _is_first_recovered_in_visit(self, message: MulticastProgress) -> bool:
        """Return whether `message` is the first one that its sender resends during a token visit in recovery."""
        for other in self.state.multicasts.messages.values():
            is_same_visit = (other.ring_id, other.source, other.hop) == (message.ring_id, message.source, message.hop)
            if is_same_visit and other.recovery_seq and other is not message:
                return False
        return True

    def _is_notable_delivery(self, delivery: Delivery) -> bool:
        """Return whether a delivery gets a step.

        It does if it fills the gap of a followed lost message or of a message that recovery has resent. It also does if
        a followed message has now reached every member whose copy wasn't lost.
        """
        message = delivery.message
        if delivery.closes_gap:
            return self._is_followed_loss(message.ring_id, message.seq) or bool(message.recovery_seq)
        if delivery.node == message.origin or not self._is_followed(message.ring_id, message.seq):
            return False
        successor = message.ring_id, message.seq + 1
        if successor in self.state.multicasts.messages and self._is_followed(*successor):
            return False  # The step for the next message covers both.
        awaited = set(self.state.nodes[delivery.node].members) - message.lost
        return all(has_message(self.state, nodeid, message) for nodeid in awaited)

    def _is_held_back(self, event: ev.Event) -> bool:
        """Return whether `event` is the arrival of the first message that a node holds back after a followed loss."""
        if self.focus.follows_writes or not isinstance(event.body, ev.DatagramReceived):
            return False
        multicasts = self.state.multicasts
        message = multicasts.find_by_event(event.body.sent)
        if message is None or not self._is_followed(message.ring_id, message.seq):
            return False
        if self._will_send_in_visit(message.source):  # The arrival must not be shown before the send.
            return False
        missing_seq = multicasts.get_aru(event.node, message.ring_id) + 1
        if not self._is_followed_loss(message.ring_id, missing_seq):
            return False
        _, held_back_seqs = multicasts.find_gaps(event.node)
        return held_back_seqs == (message.seq,)


def _find_new_gap(visit: TokenVisit, check: totem.RetransmitChecked | None) -> int | None:
    """Return the first sequence number that a node is missing, unless the incoming token's aru reveals the gap."""
    if check is None or not check.missing:
        return None
    seq, _ = check.missing[0]
    is_known = visit.received.aru_addr == visit.node and visit.received.aru + 1 == seq
    return None if is_known else seq
