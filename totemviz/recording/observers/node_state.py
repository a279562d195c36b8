"""Inference of one node's Totem state from the packets that it sent and received.

A capture shows messages and not state machines, but the messages reveal almost everything. A join message means that
the node is in GATHER. Its first and second commit tokens mean that it is in COMMIT and RECOVERY (token_seq counts the
hops, so the first round is 1 to n). The difference between an incoming token and the next outgoing token is exactly
what the node did during the visit.

`RecoveryCounters` finds the transition to OPERATIONAL. If frames are missing, the node's first ordinary multicast in
the ring also proves the transition.

`RingFacts` supplies the rings that formed before the capture began, and single-node rings, whose token never appears on
the wire. For a node without its own capture, only state changes are inferred, and not token visits.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.corosync.effects import DaemonExited
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.recording.observers.recovery_counters import RecoveryCounters
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.totem import wire
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import (
    HOLD_TIME_OVER,
    RETRANSMIT_TIMEOUT,
    MembershipInstalled,
    Observation,
    RingId,
    StateEntered,
    TokenIgnored,
    TokenPassed,
    TokenReceived,
    TokenReleased,
)
from totemviz.totem.seq import seq_lte
from totemviz.totem.states import GatherReason
from totemviz.totem.token import get_token_event_fields
from totemviz.trace.compact_token_runs import infer_token_stages
from totemviz.trace.events import UNKNOWN, ProcessStarted
from totemviz.units import MS, SECOND

GATHER, COMMIT, RECOVERY, OPERATIONAL, NO_STATE = "GATHER", "COMMIT", "RECOVERY", "OPERATIONAL", ""

GATHER_REASON = "of something that the capture doesn't show"
JOIN_GATHER_REASONS = {
    GATHER: GatherReason.MERGE_JOIN,
    OPERATIONAL: GatherReason.MERGE_JOIN,
    COMMIT: GatherReason.JOIN_COMMIT,
    RECOVERY: GatherReason.JOIN_RECOVERY,
}
"""The reason for entering GATHER when a join message names a new node, by the current state."""

COMMIT_REASON = "it forwards the commit token for the first time"
RECOVERY_REASON = "it forwards the commit token for the second time"
RECOVERY_COUNTERS_REASON = "the tokens that it sent show that recovery is complete"
OWN_MESSAGE_REASON = "it sends a message that only an operational member can send"
PEER_MESSAGE_REASON = "another member sends a message that requires an operational ring"
SAME_TOKEN_REASON = "the token of its ring is still circulating after the gap"
SINGLE_NODE_RING_REASON = "a later commit token shows that it formed a single-node ring"
ISOLATION_REASON = f"{SINGLE_NODE_RING_REASON}, and the time is estimated from the timeouts"


MAX_REACTION_NS = 5 * MS
"""Maximum time between a received message and the join messages that it triggers."""

TIMER_TOLERANCE_NS = 50 * MS
"""How far from its nominal time a timer of a busy host can expire."""


class _OpenVisit(msgspec.Struct):
    """A token visit in progress: the node has received the token but hasn't forwarded it."""

    token: wire.Token
    start: PendingEvent
    sent: list[tuple[int, PendingEvent]]
    canceled: PendingEvent | None = None


class NodeObserver:
    """An observer that infers one node's token visits and state changes from its packets, given in time order.

    Call `set_visibility` first, and then `handle_sent` or `handle_received` for each message. A visit lasts from the
    arrival of the token until the node forwards it.

    Args:
        nodeid: The ID of the observed node.
        pending: The buffer that receives the inferred events.
        facts: What the whole capture reveals about each ring.
        hold_ns: How long a node may hold the token of an idle ring.
        token_ns: The cluster's token timeout.
        on_membership: Called with each `MembershipInstalled` event of the node.

    Attributes:
        is_captured: Whether the capture contains all packets of the node.
        last_heard_ns: The Unix time of the node's last packet in the capture.
        has_left: Whether the node's latest message was a leave message.
    """

    def __init__(
        self,
        nodeid: int,
        pending: PendingEventBuffer,
        facts: RingFacts,
        hold_ns: int,
        token_ns: int,
        on_membership: Callable[[PendingEvent], None],
    ) -> None:
        self.nodeid = nodeid
        self.is_captured = False
        self.last_heard_ns = 0
        self._pending = pending
        self._facts = facts
        self._hold_ns, self._token_ns = hold_ns, token_ns
        self._on_membership = on_membership
        self._appeared = self._has_started = self.has_left = False
        self._announced_leaves: set[int] = set()
        self._gone_before_capture: set[int] = set()
        """The nodes that were already in the fail set when the capture began. They might have left cleanly."""
        self._leaves_ns: dict[int, int] = {}
        self._reset()

    def _reset(self) -> None:
        """Reset the state to that of a newly started process."""
        self._state = NO_STATE
        self._ring: RingId | None = None
        self._installed: RingId | None = None
        self._members: tuple[int, ...] = ()
        self._last_join: tuple[int, tuple[int, ...], tuple[int, ...]] | None = None
        self._is_join_reported = False
        self._has_gap = False
        """Whether the capture has had a gap, or has missed a ring, since the node installed its membership."""
        self._token_received_ns = self._token_forwarded_ns = 0
        self._lagging_node = 0
        """The ID of the node that was missing messages according to the last token, or 0."""
        self._is_quick_commit = False
        self._commit_received: PendingEvent | None = None
        self._gathered: PendingEvent | None = None
        self._gather_trigger: tuple[GatherReason, PendingEvent] | None = None
        self._switch_ring(None)

    def handle_restart(self) -> None:
        """Forget the node's protocol state, because its next message comes from a new corosync process."""
        self._reset()
        self._appeared, self._has_started = False, True

    def handle_gap(self) -> None:
        """Forget the node's Totem state, so that it is inferred again after a gap in the capture."""
        self._state, self._has_gap = NO_STATE, True
        self._switch_ring(self._ring)

    def confirm_ring(self, ring: RingId, time_ns: int) -> None:
        """Record that a ring has outlasted a gap that ends at a Unix time. This affects only its known members."""
        if ring == self._ring or self.nodeid in (self._facts.get_members(ring) or ()):
            self._switch_ring(ring)
            self._install_membership(SAME_TOKEN_REASON, time_ns)

    def assume_running(self) -> None:
        """Record that the node's corosync was already running when the capture began."""
        self._appeared = True

    def _switch_ring(self, ring: RingId | None) -> None:
        self._ring = ring
        self._visit: _OpenVisit | None = None
        self._token_in = self._token_out = -1
        self._own_aru = 0
        self._passed: PendingEvent | None = None
        self._recovery = RecoveryCounters()

    @property
    def open_visit_since_ns(self) -> int | None:
        """The Unix time at which the node received the token that it still holds, or None if it has no token."""
        return None if self._visit is None else self._visit.start.time_ns

    def set_visibility(self, is_captured: bool, last_heard_ns: int) -> None:
        """Set how much of this node's traffic the capture shows.

        Args:
            is_captured: Whether the capture has all packets of the node. If not, no token visits are inferred.
            last_heard_ns: The Unix time of the last packet that the node sent, or -1 if it sent none.
        """
        self.is_captured, self.last_heard_ns = is_captured, last_heard_ns
        if not is_captured:
            self._visit = None

    def abandon_visit(self, before_ns: int) -> None:
        """Stop waiting for the node to forward the token if it received the token before the Unix time `before_ns`.

        This keeps a live capture from waiting forever for a packet that was never captured.
        """
        if self._visit is not None and self._visit.start.time_ns < before_ns:
            self._visit = None

    # Sent and received messages

    def handle_sent(self, message: wire.TotemMessage, event: PendingEvent, target: int) -> None:
        """Add the events that follow from a message that the node sent.

        Call this once for each message, and not for each unicast copy of a multicast.

        Args:
            message: The decoded message.
            event: The message's `DatagramSent` event, next to which the new events are placed.
            target: For a token, the ID of the node that it was sent to. It is ignored for other messages.
        """
        if is_new_process := self._is_from_new_process(message):
            self.handle_restart()
        if not self._appeared:
            self._appeared = True
            if is_new_process or self._has_just_started(message):
                self._has_started = True
                # A start that shows only after the node has rejoined would look like a second one.
                if self.is_captured or not (self.has_left and isinstance(message, wire.Mcast | wire.HoldCancel)):
                    self._add_before(event, ProcessStarted("corosync", UNKNOWN))
        self.has_left = False
        match message:
            case wire.Token():
                if self.is_captured:
                    self._handle_token_sent(message, event, target)
            case wire.Mcast():
                self._handle_mcast_sent(message, event)
            case wire.Join():
                self._handle_join_sent(message, event)
            case wire.CommitToken():
                self._handle_commit_sent(message, event)
            case wire.MergeDetect():
                self._mark_operational(message.ring_id, event)
            case wire.HoldCancel():
                self._handle_hold_cancel(message, event)

    def _is_from_new_process(self, message: wire.TotemMessage) -> bool:
        """Return whether a node names a ring that only a new process can be in.

        A new process adds one to the sequence number on its disk, which can be outdated after a power failure. If it
        gets the ID of its old ring again, only its commit token entry shows that it no longer has that ring's messages.
        """
        if self._state == GATHER and isinstance(message, wire.CommitToken):
            entry = dict(zip(message.addr, message.entries, strict=True)).get(self.nodeid, wire.EMPTY_ENTRY)
            return entry.ring_id == self._ring and 0 < entry.aru < self._own_aru
        if self._ring is None or not isinstance(message, wire.Join | wire.MergeDetect):
            return False
        step = (message.ring_seq if isinstance(message, wire.Join) else message.ring_id.seq) - self._ring.seq
        if self._state == NO_STATE and isinstance(message, wire.Join):
            return step != 0 and message.proc == (self.nodeid,) and not message.failed
        return self._state == OPERATIONAL and (step < 0 or (self.is_captured and step in (1, 1 + RING_SEQ_STEP)))

    def _has_just_started(self, message: wire.TotemMessage) -> bool:
        """Return whether the message comes from a new process, which knows no peers or no observed ring."""
        if isinstance(message, wire.Join):
            return message.proc == (self.nodeid,) or not self._facts.continues_preexisting_ring(
                self.nodeid, message.ring_seq
            )
        return not self._facts.continues_preexisting_ring(self.nodeid, message.ring_id.seq)

    def handle_received(self, message: wire.TotemMessage, event: PendingEvent) -> None:
        """Add the events that follow from a message that the node received.

        `event` is the message's `DatagramReceived`, next to which the new events are placed.
        """
        match message:
            case wire.Token():
                self._handle_token_received(message, event)
            case wire.CommitToken():
                self._commit_received = event
            case wire.Join() if message.is_leave:
                self._leaves_ns[message.system_from] = event.time_ns
                if event.node == self.nodeid:  # Otherwise, only the node's reaction shows that the message arrived.
                    self._announced_leaves.add(message.system_from)
                if self._state == OPERATIONAL:
                    self._handle_join_received(message, event)
            case wire.Join() if self._state in JOIN_GATHER_REASONS:
                self._handle_join_received(message, event)
            case wire.MergeDetect() if self._state == OPERATIONAL and message.ring_id != self._ring:
                self._note_gather_trigger(GatherReason.MERGE_OPERATIONAL, event)
            case wire.HoldCancel():
                self._handle_hold_cancel(message, event)
            case wire.Mcast(encapsulated=wire.ORDINARY) | wire.MergeDetect():
                if self._state == NO_STATE and message.ring_id == self._ring:
                    self._install_membership(PEER_MESSAGE_REASON, event)

    def _note_gather_trigger(self, reason: GatherReason, event: PendingEvent) -> None:
        """Remember a message that might make the node enter GATHER. The first of a burst is kept."""
        if self._gather_trigger is None or event.time_ns - self._gather_trigger[1].time_ns > MAX_REACTION_NS:
            self._gather_trigger = reason, event

    def _add_before(
        self, anchor: PendingEvent | int, body: Observation | ProcessStarted, cause: PendingEvent | None = None
    ) -> PendingEvent:
        """Add an inferred event before a packet's event or, if there is no packet, at a Unix time."""
        if isinstance(anchor, int):
            return self._pending.add(anchor, self.nodeid, body, cause, inferred=True)
        return self._pending.add_before(anchor, self.nodeid, body, cause)

    def _add_after(self, anchor: PendingEvent, body: Observation, cause: PendingEvent | None) -> PendingEvent:
        return self._pending.add_after(anchor, self.nodeid, body, cause)

    # Token visits

    def _handle_token_received(self, token: wire.Token, event: PendingEvent) -> None:
        if self._state in (GATHER, COMMIT):
            self._add_after(event, TokenIgnored(token.ring_id, token.token_seq, "gathering"), event)
            return
        if event.time_ns > self.last_heard_ns:
            return  # The node is never heard again, so it might not have accepted the token.
        if self._ring is None:
            self._switch_ring(token.ring_id)
        if token.ring_id != self._ring:
            self._add_after(event, TokenIgnored(token.ring_id, token.token_seq, "other ring"), event)
        elif seq_lte(token.token_seq, self._token_in):
            # A node that hasn't passed on the original token might be hung, so it might not read the duplicate.
            since_ns = self.open_visit_since_ns or event.time_ns
            if event.time_ns - since_ns < TIMER_TOLERANCE_NS or (self._passed and self._passed.time_ns > since_ns):
                self._add_after(event, TokenIgnored(token.ring_id, token.token_seq, "duplicate"), event)
        else:
            self._token_in, self._facts.last_token_received_ns = token.token_seq, event.time_ns
            if self._state != RECOVERY:
                self._token_received_ns, self._lagging_node = event.time_ns, token.aru_addr
            body = TokenReceived(token.ring_id, *get_token_event_fields(token), UNKNOWN, UNKNOWN)
            self._visit = _OpenVisit(token, self._add_after(event, body, event), [])

    def _handle_token_sent(self, token: wire.Token, event: PendingEvent, target: int) -> None:
        if self._ring is None:
            self._switch_ring(token.ring_id)
        if token.ring_id != self._ring:
            return
        if seq_lte(token.token_seq, self._token_out):
            self._passed = self._facts.last_token_passed = self._add_before(
                event, TokenReleased(RETRANSMIT_TIMEOUT, token.token_seq), self._passed
            )
            event.set_cause(self._passed)
            return
        self._token_out, self._token_forwarded_ns = token.token_seq, event.time_ns
        self._own_aru = token.aru if self._state == OPERATIONAL else 0
        visit, self._visit = self._visit, None
        if visit is not None and token.token_seq == visit.token.token_seq + 1 & 0xFFFFFFFF:
            self._finish_visit(visit, token, event, target)
        elif token.token_seq == 0 and token.ring_id.rep == self.nodeid:
            # The representative creates the initial token instead of forwarding it.
            event.set_cause(self._commit_received)
            return
        else:
            self._passed = self._add_before(
                event, TokenPassed(*get_token_event_fields(token), UNKNOWN, target, held=False)
            )
            event.set_cause(self._passed)
        self._facts.last_token_passed = self._passed
        if self._state == RECOVERY and self._recovery.count_visit(token):
            self._install_membership(RECOVERY_COUNTERS_REASON, event, self._passed)

    def _finish_visit(self, visit: _OpenVisit, outgoing: wire.Token, event: PendingEvent, target: int) -> None:
        """Add the events for stages 2 to 4, inferred from the incoming and outgoing tokens."""
        token = visit.token
        waited_ns = event.time_ns - visit.start.time_ns
        idle = not visit.sent and outgoing.seq == token.seq and self._state != RECOVERY
        held = idle and token.ring_id.rep == self.nodeid
        held = held and (waited_ns * 2 >= self._hold_ns or visit.canceled is not None)
        resent = tuple(seq for seq, _ in visit.sent if seq_lte(seq, token.seq))
        check, send, body = infer_token_stages(token, outgoing, self.nodeid, target, resent, held=held)
        checked = self._add_after(visit.start, check, visit.start)
        multicast = self._add_after(visit.start, send, checked)
        for seq, mcast in visit.sent:
            mcast.set_cause(checked if seq_lte(seq, token.seq) else multicast)
        if held:
            self._passed = self._add_after(visit.start, body, multicast)
            reason = HOLD_TIME_OVER if visit.canceled is None else "hold canceled"
            cause = visit.canceled or self._passed
            event.set_cause(self._add_before(event, TokenReleased(reason, outgoing.token_seq), cause))
        else:
            self._passed = self._add_before(event, body, multicast)
            event.set_cause(self._passed)

    def is_operational_in(self, ring: RingId) -> bool:
        """Return whether the node is known to be an operational member of `ring`."""
        return self._state == OPERATIONAL and self._ring == ring

    def is_in_ring_without(self, ring_id: RingId, nodes: tuple[int, ...]) -> bool:
        """Return whether the node is operational in a ring, and none of `nodes` is a member of that ring."""
        members = self._facts.get_members(ring_id) if (self._state, self._ring) == (OPERATIONAL, ring_id) else None
        return members is not None and set(members).isdisjoint(nodes)

    def might_accept(self, message: wire.Token | wire.Mcast | wire.CommitToken, time_ns: int) -> bool:
        """Return whether the node's later packets suggest that it got a message that was on the wire at a Unix time.

        That requires that the node forwards the ring's token afterward, which a live capture can't show yet.
        """
        facts, ring = self._facts, message.ring_id
        if isinstance(message, wire.CommitToken):
            return 0 <= facts.find_forwarding_ns(message) - time_ns < TIMER_TOLERANCE_NS
        if isinstance(message, wire.Token) and ring == self._ring and seq_lte(message.token_seq, self._token_in):
            return False  # A duplicate has no effect, whether or not it arrives.
        if not facts.is_live:
            is_last = isinstance(message, wire.Token) and facts.is_last_token(message)
            return not is_last and facts.find_last_token_ns(ring, self.nodeid) >= time_ns
        return facts.has_token_on_wire(ring) and self.nodeid in (facts.get_members(ring) or (self.nodeid,))

    @property
    def has_ring(self) -> bool:
        """Whether the capture has shown the node's current corosync process in a ring."""
        return self._ring is not None

    @property
    def is_forming(self) -> bool:
        """Whether the node's latest packets show it in the gather, commit, or recovery state."""
        return self._state in (GATHER, COMMIT, RECOVERY)

    def is_joining_ring_of(self, other: NodeObserver) -> bool:
        """Return whether the node has committed to a ring that another node has already installed."""
        return self._state != GATHER and self._ring is not None and other.is_operational_in(self._ring)

    def forget_last_join(self) -> None:
        """Ensure that the node's next join message produces an event, even if it repeats the previous message."""
        self._is_join_reported = False

    @property
    def can_fail_unnoticed(self) -> bool:
        """Whether the node is gathering or alone in its ring, so that no late token would reveal its failure."""
        return self._state == GATHER or self.is_alone

    @property
    def is_alone(self) -> bool:
        """Whether the node is operational in a single-node ring."""
        return self._state == OPERATIONAL and self._members == (self.nodeid,)

    @property
    def is_resending(self) -> bool:
        """Whether the last token that the node sent was a retransmission."""
        body = self._passed and self._passed.body
        return isinstance(body, TokenReleased) and body.reason == RETRANSMIT_TIMEOUT

    def is_expecting(self, token: wire.Token) -> bool:
        """Return whether the node would accept `token` if it arrived now.

        That requires that the node is operational in the token's ring, holds no token, and hasn't seen this one before.
        """
        is_ready = self._visit is None and self.is_operational_in(token.ring_id)
        return is_ready and self._token_in < token.token_seq >= self._token_out

    def handle_token_run(self, token: wire.Token, time_ns: int, event: PendingEvent) -> None:
        """Advance the node's state past a series of uneventful token visits, without adding any events.

        Args:
            token: The last token that the node received in the series.
            time_ns: The Unix time at which that token arrived.
            event: The pending `CompactTokenRun` that stores the series, which can be the cause of later events.
        """
        self._token_in, self._token_out, self._token_received_ns = token.token_seq, token.token_seq + 1, time_ns
        self._lagging_node = token.aru_addr
        self._facts.last_token_received_ns, self._facts.last_token_passed, self._passed = time_ns, event, event

    def _handle_hold_cancel(self, message: wire.HoldCancel, event: PendingEvent) -> None:
        if self._visit is not None and message.ring_id == self._ring:
            self._visit.canceled = event

    # Membership

    def _handle_mcast_sent(self, mcast: wire.Mcast, event: PendingEvent) -> None:
        if self._visit is not None and mcast.ring_id == self._ring:
            self._visit.sent.append((mcast.seq, event))
        if mcast.encapsulated == wire.ORDINARY:
            self._mark_operational(mcast.ring_id, event)

    def _mark_operational(self, ring: RingId, event: PendingEvent, reason: str = OWN_MESSAGE_REASON) -> None:
        """Record that the node is an operational member of `ring`, unless that is already known."""
        if self._state == OPERATIONAL and self._ring == ring:
            return
        if self._ring != ring:
            self._switch_ring(ring)
        self._install_membership(reason, event)

    def handle_broadcast(self, message: wire.Join | wire.MergeDetect, event: PendingEvent) -> None:
        """Infer the effect on this node of a message that another node sent to all nodes, assuming that it arrived.

        `event` is the message's `DatagramSent`. Nothing happens for a leave message, or if the capture has all packets
        of this node, because the capture then shows what really arrived.
        """
        if not self.is_captured and not (isinstance(message, wire.Join) and message.is_leave):
            self.handle_received(message, event)

    def _handle_join_received(self, join: wire.Join, event: PendingEvent) -> None:
        members = self._members or (self._facts.get_members(self._ring) if self._ring is not None else None) or ()
        is_old = self._state == OPERATIONAL and not join.failed and set(join.proc) <= set(members)
        self._note_gather_trigger(GatherReason.JOIN_OPERATIONAL if is_old else JOIN_GATHER_REASONS[self._state], event)

    def _handle_join_sent(self, join: wire.Join, event: PendingEvent) -> None:
        if join.is_leave:
            # The node's own capture might show no other sign that it left, and a stuck ring takes seconds to remove it.
            is_ring_stuck = event.time_ns < self._facts.token_delay_until_ns
            if (self._state != NO_STATE or self.has_ring) if self.is_captured else is_ring_stuck:
                self._add_after(event, DaemonExited("stopped"), event)
            self._reset()
            self._appeared, self.has_left = False, True  # The node's next message will come from a new process.
            return
        self._announced_leaves |= {
            node for node in join.failed if event.time_ns - self._leaves_ns.get(node, 0) < SECOND
        }
        if self._state == NO_STATE and self._ring is None:
            self._gone_before_capture = set(join.failed)
        lists = (join.ring_seq, join.proc, join.failed)
        if self._state == GATHER and lists == self._last_join and self._is_join_reported:
            return  # The join timer repeated the previous message.
        alone = join.proc == (self.nodeid,) and not join.failed
        still_alone = self._members == (self.nodeid,) or (
            self._last_join is not None and self._last_join[1:] == lists[1:]
        )
        if alone and self._state != NO_STATE and not still_alone:
            self._reset()
            self._has_started = True
            self._add_before(event, ProcessStarted("corosync", UNKNOWN))
        self._add_missed_single_node_ring(RingId(self.nodeid, join.ring_seq), event)
        self._is_quick_commit = False  # The node has abandoned that commit.
        reason, cause = self._infer_gather_reason(join, event)
        self._state, self._last_join, self._is_join_reported, self._visit = GATHER, lists, True, None
        ring = self._ring
        if ring is None or ring.seq != join.ring_seq:
            known_ring = self._facts.find_ring(self.nodeid, join.ring_seq)
            self._has_gap |= self._has_missed_change()
            ring = known_ring or RingId(self.nodeid if alone else 0, join.ring_seq)
        number, text = (UNKNOWN, GATHER_REASON) if reason is None else (reason.value, reason.text)
        self._gathered = self._add_before(
            event, StateEntered(GATHER, number, text, ring, join.proc, join.failed), cause
        )
        event.set_cause(self._gathered)

    def _infer_gather_reason(
        self, join: wire.Join, event: PendingEvent
    ) -> tuple[GatherReason | None, PendingEvent | None]:
        """Return the (reason, causing event) for entering GATHER. Either is None if it is unknown."""
        had_failed = self._last_join is not None and self._state == GATHER and self.nodeid in self._last_join[2]
        if self.nodeid in join.failed and not had_failed:  # A node has no other reason to list itself as failed.
            return GatherReason.FAILED_TO_RECEIVE, None
        facts, trigger = self._facts, self._gather_trigger
        cause = facts.token_delay if event.time_ns <= facts.token_delay_until_ns else facts.last_token_passed
        waited_ns = event.time_ns - self._token_received_ns
        has_timed_out = self.is_captured and abs(waited_ns - self._token_ns) <= TIMER_TOLERANCE_NS
        if trigger is not None and event.time_ns - trigger[1].time_ns <= MAX_REACTION_NS:
            # The timers of all members expire together, so a message that wasn't seen to arrive proves nothing then.
            return (None, cause) if has_timed_out and trigger[1].node != self.nodeid else trigger
        if self._state == GATHER and self._last_join is not None and len(join.failed) > len(self._last_join[2]):
            return GatherReason.CONSENSUS_TIMEOUT, self._gathered
        # Otherwise, the node was in another ring that the capture doesn't show.
        is_same = self._ring is None or self._ring.seq == join.ring_seq
        is_ring_stuck = event.time_ns - facts.last_token_received_ns > 2 * self._hold_ns
        is_token_visible = self._ring is None or facts.has_token_on_wire(self._ring)
        can_lose_token = self._state == OPERATIONAL and is_token_visible and not join.failed
        # Forwarding the token restarts the timeout, even if the node has held the token during a long pause.
        can_lose_token &= event.time_ns - self._token_forwarded_ns > TIMER_TOLERANCE_NS
        # If the token is lost on several hops, it can still be moving when this node's timeout expires.
        if can_lose_token and is_same and cause and (is_ring_stuck or has_timed_out):
            # A late join doesn't show when the timeout expired, because knet drops joins while its links are down.
            stuck_ns = event.time_ns - facts.last_token_received_ns
            is_late = stuck_ns > self._token_ns + self._hold_ns + TIMER_TOLERANCE_NS
            # A join message from an uncaptured node might instead be a reply to a join that the capture lacks.
            is_proven = not is_late and (self.is_captured or facts.are_all_joins_seen)
            return GatherReason.TOKEN_LOST_OPERATIONAL if is_proven else None, cause
        # In an idle ring, this join can be the first sign of a member's state.
        is_idle_member = self._state == NO_STATE and not (self._has_started or join.failed) and len(join.proc) > 1
        return None, cause if is_idle_member and is_ring_stuck and cause is facts.token_delay else None

    def handle_isolation(self, ring: RingId, time_ns: int) -> None:
        """Add the events for a ring that the node formed alone while it was isolated and sent no packets.

        Nothing happens unless the capture has all packets of this node, and the ring directly follows the node's
        current ring. Nothing happens either if the node's own join messages show the change, or if a peer announced
        that it was leaving.

        Args:
            ring: The ID of the single-node ring.
            time_ns: The estimated Unix time at which the ring formed.
        """
        is_previous_ring = self._ring is not None and self._ring.seq + RING_SEQ_STEP == ring.seq
        is_silent = time_ns - self._facts.find_last_join_ns(self.nodeid, ring.seq - RING_SEQ_STEP) > SECOND
        has_seen_leave = any(time_ns - self._leaves_ns.get(node, 0) < 3 * self._token_ns for node in self._members)
        if self.is_captured and is_previous_ring and is_silent and not (self._announced_leaves or has_seen_leave):
            self._switch_ring(ring)
            is_current = self._facts.token_delay_until_ns > self._token_received_ns
            self._install_membership(ISOLATION_REASON, time_ns, self._facts.token_delay if is_current else None)

    def _add_missed_single_node_ring(self, ring: RingId | None, event: PendingEvent) -> None:
        """Add the events, belatedly, for an earlier single-node ring that sent no packets.

        The node's first ring doesn't count, because its token might have stopped before the capture began.
        """
        if (
            self.is_captured
            and (self._has_started or self._ring is not None)
            and ring is not None
            and ring != self._installed
            and self._facts.was_operational_alone(ring)
        ):
            if self._installed is not None and ring.seq == self._installed.seq:  # A process never reuses a number.
                self._reset()
                self._has_started = True
                self._add_before(event, ProcessStarted("corosync", UNKNOWN))
            self._mark_operational(ring, event, SINGLE_NODE_RING_REASON)

    def _handle_commit_sent(self, commit: wire.CommitToken, event: PendingEvent) -> None:
        ring, first_round = commit.ring_id, commit.token_seq <= len(commit.addr)
        cause = self._commit_received
        if first_round and (self._state != COMMIT or self._ring != ring):
            self._add_missed_single_node_ring(_get_previous_ring(commit, self.nodeid), event)
            self._is_quick_commit = event.time_ns - self._token_received_ns < 2 * self._hold_ns
            self._switch_ring(ring)
            self._state, reason = COMMIT, COMMIT_REASON
            if ring.rep == self.nodeid:
                cause = self._gathered  # The direct cause is consensus, which a capture doesn't show.
        elif not first_round and (self._state != RECOVERY or self._ring != ring):
            self._switch_ring(ring)
            self._state, reason = RECOVERY, RECOVERY_REASON
        else:
            return
        event.set_cause(
            self._add_before(event, StateEntered(self._state, UNKNOWN, reason, ring, commit.addr, ()), cause)
        )

    def _install_membership(self, reason: str, event: PendingEvent | int, cause: PendingEvent | None = None) -> None:
        ring = self._ring
        assert ring is not None
        members = self._facts.get_members(ring) or ()
        if self.is_captured and self._facts.is_single_node_ring(ring, self.nodeid):
            members = (self.nodeid,)
        is_belated = not isinstance(event, int) and self._has_missed_change()
        self._state = OPERATIONAL
        entered = self._add_before(event, StateEntered(OPERATIONAL, UNKNOWN, reason, ring, members, ()), cause)
        if ring == self._installed:
            return
        if not (members and self.is_captured):
            self._members = ()  # Otherwise, the changes that led to this ring would be dated to the next one.
            return
        joined, left = self._compute_membership_changes(ring, members)
        left = () if is_belated else left
        left, self._gone_before_capture = tuple(node for node in left if node not in self._gone_before_capture), set()
        if self._is_quick_commit:
            # Removing a silent node takes a consensus timeout, so the capture only lacks the leave message.
            # The exception is a node that gave up because it kept missing messages.
            gave_up = {self._lagging_node, *self._facts.find_failed_receivers(self._installed)}
            self._announced_leaves.update({*left} - {*members} - gave_up)
        unannounced = tuple(node for node in left if node not in self._announced_leaves)
        self._on_membership(
            self._add_before(event, MembershipInstalled(ring, members, joined, left, unannounced), entered)
        )
        self._installed, self._members = ring, members
        self._announced_leaves.clear()
        self._is_quick_commit = self._has_gap = False

    def _has_missed_change(self) -> bool:
        """Return whether the capture missed the end of the node's gather state, so that departure times are unknown."""
        if self._last_join is None or self._state == NO_STATE:
            return self._has_gap
        seq = self._last_join[0]
        is_later_ring = self._installed is not None and seq > self._installed.seq
        is_unknown_ring = is_later_ring and (self._has_gap or self._facts.find_ring(self.nodeid, seq) is None)
        return is_unknown_ring or (self._state == GATHER and not self._is_join_reported)

    def _compute_membership_changes(
        self, ring: RingId, members: tuple[int, ...]
    ) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """Return the (joined, left) node IDs, as corosync derives them from the commit token."""
        old_rings = self._facts.get_previous_rings(ring)
        if not old_rings:
            if members != (self.nodeid,):
                return (), ()  # The ring formed before the capture began.
            if self._installed is None:
                return members if self._has_started else (), ()
            return (), tuple(node for node in self._members if node != self.nodeid)
        old = old_rings.get(self.nodeid, self._installed)
        same = {node for node in members if old_rings.get(node, old) == old}
        if old == self._installed:
            same &= set(self._members)
        elif self._has_started and old and not self._installed and self._facts.is_single_node_ring(old, self.nodeid):
            same = set()  # A new process has no previous ring.
        joined = tuple(node for node in members if node not in same)
        if old == self._installed:
            return joined, tuple(node for node in self._members if node not in same)
        # The previous ring wasn't captured, or its members became known only when it ended.
        before = self._members or (old and self._facts.get_members(old)) or ()
        if not before and old and self._last_join and not self._facts.is_single_node_ring(old, self.nodeid):
            # The capture began during the change, so only the join messages are known.
            before = _list_failed_members(*self._last_join[1:], old.rep)
        return joined, tuple(node for node in before if node not in members)


def _list_failed_members(proc: tuple[int, ...], failed: tuple[int, ...], representative: int) -> tuple[int, ...]:
    """Return the nodes in a join message's fail set that might have been members of its sender's ring.

    The proc set begins with the members in ascending order, and no member precedes the representative.
    """
    newcomers = next((proc[index:] for index in range(1, len(proc)) if proc[index] < proc[index - 1]), ())
    return tuple(node for node in failed if node >= representative and node not in newcomers)


def _get_previous_ring(commit: wire.CommitToken, nodeid: int) -> RingId | None:
    """Return a node's previous ring from its entry in the commit token, or None if it has no entry."""
    if nodeid not in commit.addr:
        return None
    return commit.entries[commit.addr.index(nodeid)].ring_id
