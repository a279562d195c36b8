"""Inference of one node's Totem state and memberships from its packets (`Rule.RING`; `totemsrp.c`).

A join message means that the node is in GATHER. Its first and second commit tokens mean that it is in COMMIT and
RECOVERY. It is OPERATIONAL when its tokens show that the recovery is complete, or when it sends an ordinary message.
For a node without its own capture, only these states are inferred, not token visits or memberships.
"""

from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from totemviz.events.events import UNKNOWN, ProcessStarted
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import RING_SEQ_STEP
from totemviz.protocols.totem.effects import MembershipInstalled, RingId, StateEntered, TokenIgnored
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY, GatherReason, MembershipState
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.recording.observers.token_visits import TIMER_TOLERANCE_NS, RecoveryCounters, TokenVisits
from totemviz.recording.observers.traffic import Traffic
from totemviz.units import MS

# These phrases follow "because" in the explanation of a state change.
UNKNOWN_REASON = "of something that the capture doesn't show"
COMMIT_REASON = "it forwards the commit token for the first time"
RECOVERY_REASON = "it forwards the commit token for the second time"
RECOVERED_REASON = "the tokens that it sent show that recovery is complete"
OWN_MESSAGE_REASON = "it sends a message that only an operational member can send"
PEER_MESSAGE_REASON = "another member sends a message that requires an operational ring"
RUNNING_RING_REASON = "it has the token of a ring that formed earlier"
ALONE_REASON = "a later message shows that it formed a single-node ring"
ISOLATION_REASON = f"{ALONE_REASON}, and the time is estimated from the timeouts"

MAX_REACTION_NS = 5 * MS
"""The longest time between a received message and the join message that it triggers."""

_MAX_RECOVERY_LAPS = 8
"""The number of laps after which a recovery is assumed to be over. With no messages to resend, it takes four."""

_JOIN_REASONS: dict[MembershipState | None, GatherReason | None] = {
    None: None,
    GATHER: GatherReason.MERGE_JOIN,
    OPERATIONAL: GatherReason.MERGE_JOIN,
    COMMIT: GatherReason.JOIN_COMMIT,
    RECOVERY: GatherReason.JOIN_RECOVERY,
}
"""The reason for entering GATHER when a join message changes the proposed membership, by the current state."""

_COMMIT_LOSS_REASONS = {COMMIT: GatherReason.TOKEN_LOST_COMMIT, RECOVERY: GatherReason.TOKEN_LOST_RECOVERY}


class _Trigger(NamedTuple):
    """A message event that might cause a node to enter GATHER, and the corresponding reason, if known."""

    reason: GatherReason | None
    event: PendingEvent
    message: wire.TotemMessage


class NodeObserver:
    """An observer of one node. Pass it the messages that the node sent and received, in time order.

    Args:
        node: The ID of the node.
        traffic: The whole capture.
        pending: The buffer that receives the inferred events.
        on_membership: Called with the Unix time and the body of each membership that the node installs.

    Attributes:
        is_captured: Whether a capture currently has all packets of the node. The caller maintains this.
        visits: The token visits in the node's current ring.
    """

    def __init__(
        self,
        node: int,
        traffic: Traffic,
        pending: PendingEventBuffer,
        on_membership: Callable[[int, MembershipInstalled], None],
    ) -> None:
        self.is_captured = False
        self._node = node
        self._traffic = traffic
        self._rings = traffic.rings
        self._pending = pending
        self._on_membership = on_membership
        self._reported_ring: RingId | None = None
        """The ring of the last reported membership. `forget` keeps this, so that a gap doesn't look like a change."""
        self.forget()

    def forget(self) -> None:
        """Forget everything, because the capture lacks what the node does next."""
        self._state: MembershipState | None = None  # None means that the state is unknown.
        self._membership: MembershipInstalled | None = None
        self._is_new_process = False
        self._last_join: wire.Join | None = None
        self._leaving_nodes: set[int] = set()
        # The latest events of these kinds, which can become the causes of later events.
        self._gather_event: PendingEvent | None = None
        self._commit_event: PendingEvent | None = None
        self._commit_arrival: PendingEvent | None = None
        self._triggers: deque[_Trigger] = deque()  # Those that the node hasn't reacted to, oldest first.
        self._switch_ring(None)

    def doubt_state(self) -> None:
        """Clear the node's state so that its next message reports the state again.

        Call this after the node has been shown as silent or unknown.
        """
        self._state = None

    def handle_start(self) -> None:
        """Note that the node's next message comes from a new corosync process."""
        self.forget()
        self._is_new_process = True

    def _switch_ring(self, ring: RingId | None) -> None:
        self._ring = ring
        self.visits = TokenVisits(self._node, self._pending, self._traffic.hold_ns)
        self._recovery = RecoveryCounters()

    def is_operational_in(self, ring: RingId) -> bool:
        """Return whether the node is known to be an operational member of `ring`."""
        return self._state is OPERATIONAL and self._ring == ring

    # Received messages

    def handle_received(self, message: wire.TotemMessage, event: PendingEvent) -> None:
        """Add the events that follow from a message, next to its `DatagramReceived` event."""
        self.note_possible_cause(message, event)
        match message:
            case wire.Token():
                self._handle_token_received(message, event)
            case wire.HoldCancel() if message.ring_id == self._ring:
                self.visits.handle_hold_cancel(event)
            case wire.Mcast(encapsulated=wire.ORDINARY) | wire.MergeDetect():
                is_passing_token = message.ring_id == self._ring and self.visits.passed is not None
                if self._state is None and is_passing_token:
                    self._enter_operational(message.ring_id, PEER_MESSAGE_REASON, event)

    def note_possible_cause(self, message: wire.TotemMessage, event: PendingEvent) -> None:
        """Remember a message that might have reached the node. It counts as a cause only if the node reacts."""
        match message:
            case wire.CommitToken():
                self._commit_arrival = event
            case wire.Join():
                self._note_join(message, event)
            case wire.MergeDetect() if self._state is OPERATIONAL and message.ring_id != self._ring:
                self._note_trigger(GatherReason.MERGE_OPERATIONAL, event, message)

    def _note_join(self, join: wire.Join, event: PendingEvent) -> None:
        if join.is_leave:
            self._leaving_nodes.add(join.system_from)
        has_new_nodes = not set(join.proc) <= set(self._rings.get_members(self._ring))
        if self._state is OPERATIONAL and not has_new_nodes and not join.failed:
            self._note_trigger(GatherReason.JOIN_OPERATIONAL, event, join)
        else:
            self._note_trigger(_JOIN_REASONS[self._state], event, join)

    def _note_trigger(self, reason: GatherReason | None, event: PendingEvent, message: wire.TotemMessage) -> None:
        """Remember a message that might make the node enter GATHER."""
        self._drop_old_triggers(event.time_ns)
        self._triggers.append(_Trigger(reason, event, message))

    def _drop_old_triggers(self, now_ns: int) -> None:
        while self._triggers and now_ns - self._triggers[0].event.time_ns > MAX_REACTION_NS:
            self._triggers.popleft()

    def _take_trigger(self, now_ns: int) -> _Trigger | None:
        """Remove and return the recent message that best explains a new join message, or return None."""
        self._drop_old_triggers(now_ns)
        if not self._triggers:
            return None
        if self._state is not GATHER or self._last_join is None:
            return self._triggers.popleft()
        with_news = (trigger for trigger in self._triggers if _adds_nodes(trigger.message, self._last_join))
        trigger = next(with_news, self._triggers[0])
        self._triggers.remove(trigger)
        return trigger._replace(reason=GatherReason.MERGE_JOIN)  # It might have arrived before the node entered GATHER.

    def _handle_token_received(self, token: wire.Token, event: PendingEvent) -> None:
        if event.time_ns > self._traffic.identities.last_sent_ns.get(self._node, 0):
            return  # The node is never heard again, so it might not have read the token.
        if self._state in (GATHER, COMMIT):
            self._pending.add_after(event, TokenIgnored(token.ring_id, token.token_seq, "gathering"), event)
            return
        self._adopt_ring(token.ring_id)
        if self._ring == token.ring_id:
            self._note_running_ring(token, event)
            self.visits.handle_arrival(token, event)
        else:
            self._pending.add_after(event, TokenIgnored(token.ring_id, token.token_seq, "other ring"), event)

    def _note_running_ring(self, token: wire.Token, event: PendingEvent) -> None:
        """Report a membership at the first captured token, if its ring has clearly been operational for a while."""
        is_first_token = self._state is None and self.visits.passed is None
        is_in_sync = not token.retrans_flg and token.aru == token.seq
        if not (is_first_token and is_in_sync and self._rings.predates_capture(token.ring_id)):
            return
        ring = self._rings.by_id[token.ring_id]
        later_hops = max(ring.last_token_seqs.values()) - token.token_seq
        makes_another_lap = 0 < ring.size <= later_hops
        is_past_recovery = token.token_seq > _MAX_RECOVERY_LAPS * ring.size
        if makes_another_lap and is_past_recovery:
            self._enter_operational(token.ring_id, RUNNING_RING_REASON, event)

    def _adopt_ring(self, ring: RingId) -> None:
        """If the node's ring is unknown, assume that it is `ring`, unless corosync has just started."""
        if self._ring is None and not self._is_new_process:
            self._switch_ring(ring)

    # Sent messages

    def handle_sent(self, message: wire.TotemMessage, event: PendingEvent, target: int) -> None:
        """Add the events that follow from a message, next to its `DatagramSent` event.

        Call this once for all copies of a multicast. For a token, `target` is the ID of its receiver.
        """
        match message:
            case wire.Token() if self.is_captured:
                self._handle_token_sent(message, event, target)
            case wire.Mcast():
                if message.encapsulated == wire.ORDINARY:
                    self._enter_operational(message.ring_id, OWN_MESSAGE_REASON, event)
                self.visits.handle_multicast(message.seq, event)
            case wire.MergeDetect():
                self._enter_operational(message.ring_id, OWN_MESSAGE_REASON, event)
            case wire.HoldCancel():
                self.visits.handle_hold_cancel(event)
            case wire.Join(is_leave=True):
                self._pending.add_after(event, DaemonExited("signal"), event)
                self.forget()
            case wire.Join():
                self._handle_join_sent(message, event)
            case wire.CommitToken():
                self._handle_commit_sent(message, event)

    def _handle_token_sent(self, token: wire.Token, event: PendingEvent, target: int) -> None:
        self._adopt_ring(token.ring_id)
        if self._ring != token.ring_id:
            return
        self._note_running_ring(token, event)
        is_recovering = self._state is RECOVERY
        can_hold = token.ring_id.rep == self._node and not is_recovering
        ends_visit = self.visits.handle_departure(token, event, target, can_hold=can_hold)
        if event.cause is None:
            event.set_cause(self._commit_arrival)
        if ends_visit and is_recovering:
            self._recovery.count_visit(token)
            if self._recovery.is_complete:
                self._enter_operational(token.ring_id, RECOVERED_REASON, event, self.visits.passed)

    def _handle_join_sent(self, join: wire.Join, event: PendingEvent) -> None:
        if self._state is GATHER and _is_repetition(join, self._last_join):
            return
        knows_no_peer = join.proc == (self._node,) and not join.failed
        if knows_no_peer and self._might_have_restarted(join):
            self.handle_start()
            self._pending.add_before(event, ProcessStarted("corosync", UNKNOWN))
        self._add_missed_ring(RingId(self._node, join.ring_seq), event)
        reason, cause = self._infer_gather_reason(join, event.time_ns)
        ring = self._ring
        if ring is None or ring.seq != join.ring_seq:
            representative = self._node if knows_no_peer else 0  # 0 means unknown.
            ring = self._rings.find_ring(self._node, join.ring_seq) or RingId(representative, join.ring_seq)
        reason_number = UNKNOWN if reason is None else reason.value
        reason_text = UNKNOWN_REASON if reason is None else reason.text
        self._state = GATHER
        self._last_join = join
        self.visits.abandon()
        entered = StateEntered(GATHER, reason_number, reason_text, ring, join.proc, join.failed)
        self._gather_event = self._pending.add_before(event, entered, cause)
        event.set_cause(self._gather_event)

    def _might_have_restarted(self, join: wire.Join) -> bool:
        """Return whether a join message without peers might come from a new corosync process.

        A new process increments its ring sequence number by 1.
        """
        if self._ring is None:
            return not self._is_new_process
        return (join.ring_seq - self._ring.seq) % RING_SEQ_STEP != 0

    def _infer_gather_reason(self, join: wire.Join, now_ns: int) -> tuple[GatherReason | None, PendingEvent | None]:
        """Return the (reason, causing event) for entering GATHER. Either is None if it is unknown."""
        newly_failed = set(join.failed)
        if self._state is GATHER and self._last_join is not None:
            newly_failed -= set(self._last_join.failed)
        if self._node in newly_failed:  # A node has no other reason to list itself as failed.
            return GatherReason.FAILED_TO_RECEIVE, None
        if trigger := self._take_trigger(now_ns):
            return trigger.reason, trigger.event
        if self._state is GATHER and newly_failed:
            return GatherReason.CONSENSUS_TIMEOUT, self._gather_event
        might_be_operational = self._state in (OPERATIONAL, None)
        if might_be_operational and not join.failed and self._has_token_timed_out(join, now_ns):
            return GatherReason.TOKEN_LOST_OPERATIONAL, self.visits.passed
        if self._state in _COMMIT_LOSS_REASONS and self._commit_event is not None:
            last_token_ns = max(self._commit_event.time_ns, self.visits.received_ns)
            timeout_ns = last_token_ns + self._traffic.token_ns
            if abs(now_ns - timeout_ns) <= TIMER_TOLERANCE_NS:
                return _COMMIT_LOSS_REASONS[self._state], self._commit_event
        return None, None

    def _has_token_timed_out(self, join: wire.Join, now_ns: int) -> bool:
        """Return whether a join message comes one token timeout after the node's last visit."""
        ring = self._rings.find_ring(self._node, join.ring_seq)
        if ring is None:
            return False
        timer_start_ns = now_ns - self._traffic.token_ns
        if self.is_captured:
            return abs(self.visits.received_ns - timer_start_ns) <= TIMER_TOLERANCE_NS
        # The last visit at a node without a capture was within one lap of the last captured hop.
        return abs(self._rings.by_id[ring].stopped_ns - timer_start_ns) <= self._traffic.hold_ns + TIMER_TOLERANCE_NS

    def _handle_commit_sent(self, commit: wire.CommitToken, event: PendingEvent) -> None:
        is_first_round = commit.token_seq <= len(commit.addr)
        state = COMMIT if is_first_round else RECOVERY
        is_retransmission = self._ring == commit.ring_id and self._state in (state, RECOVERY, OPERATIONAL)
        if is_retransmission:
            return
        cause = self._commit_arrival
        if is_first_round and self._node in commit.addr:
            own_entry = commit.entries[commit.addr.index(self._node)]
            self._add_missed_ring(own_entry.ring_id, event)
        if is_first_round and commit.ring_id.rep == self._node:
            cause = self._gather_event  # The direct cause is consensus, which a capture doesn't show.
        self._switch_ring(commit.ring_id)
        self._state = state
        reason = COMMIT_REASON if is_first_round else RECOVERY_REASON
        entered = StateEntered(state, UNKNOWN, reason, commit.ring_id, commit.addr, ())
        self._commit_event = self._pending.add_before(event, entered, cause)
        event.set_cause(self._commit_event)

    # Memberships

    def _add_missed_ring(self, ring: RingId, event: PendingEvent) -> None:
        """Add the events, belatedly, for a single-node ring that sent no packets while the node was being captured."""
        was_captured = self.is_captured and (self._is_new_process or self._ring is not None)
        is_known = self._membership is not None and self._membership.ring_id == ring
        was_alone = ring.rep == self._node and self._rings.was_operational_alone(ring)
        if was_captured and was_alone and not is_known:
            self._enter_operational(ring, ALONE_REASON, event)

    def handle_isolation(self, membership: MembershipInstalled, event: PendingEvent) -> None:
        """Adopt a single-node membership that `find_isolations` has inferred. `event` is the one that installs it."""
        self._switch_ring(membership.ring_id)
        self._state = OPERATIONAL
        entered = StateEntered(OPERATIONAL, UNKNOWN, ISOLATION_REASON, membership.ring_id, membership.members, ())
        event.set_cause(self._pending.add_before(event, entered))
        self._install(membership, event.time_ns)

    def _enter_operational(
        self, ring: RingId, reason: str, event: PendingEvent, cause: PendingEvent | None = None
    ) -> None:
        if self.is_operational_in(ring):
            return
        if self._ring != ring:
            self._switch_ring(ring)
        self._state = OPERATIONAL
        members = self._rings.get_members(ring)
        if self.is_captured and ring.rep == self._node and self._rings.is_single_node_ring(ring):
            members = (self._node,)
        body = StateEntered(OPERATIONAL, UNKNOWN, reason, ring, members, ())
        entered = self._pending.add_before(event, body, cause)
        is_membership_known = bool(members) and self.is_captured
        if not is_membership_known:
            self._membership = None
        elif self._membership is None or self._membership.ring_id != ring:
            membership = self._build_membership(ring, members)
            self._pending.add_before(event, membership, entered)
            self._install(membership, event.time_ns)

    def _install(self, membership: MembershipInstalled, time_ns: int) -> None:
        self._membership = membership
        self._reported_ring = membership.ring_id
        self._is_new_process = False
        self._leaving_nodes.clear()
        self._on_membership(time_ns, membership)

    def _build_membership(self, ring: RingId, members: tuple[int, ...]) -> MembershipInstalled:
        """Work out who joined and who left, as corosync does (`memb_state_operational_enter`)."""
        has_outlasted_gap = ring == self._reported_ring and not self._is_new_process
        if has_outlasted_gap or self._rings.predates_capture(ring):
            return MembershipInstalled(ring, members, joined=(), left=(), unannounced=(), is_preexisting=True)
        if self._is_new_process:
            return MembershipInstalled(ring, members, joined=members, left=(), unannounced=())
        old_members, stayed = self._find_origin(ring)
        joined = tuple(node for node in members if node not in stayed)
        left = tuple(node for node in old_members if node not in stayed)
        unannounced = tuple(node for node in left if node not in self._leaving_nodes)
        return MembershipInstalled(ring, members, joined, left, unannounced)

    def _find_origin(self, ring_id: RingId) -> tuple[tuple[int, ...], list[int]]:
        """Return the known members of the node's previous ring, and the members that moved from it to `ring_id`."""
        ring = self._rings.by_id.get(ring_id)
        known_members = () if self._membership is None else self._membership.members
        if ring is None or self._node not in ring.entries:
            return known_members, [self._node]
        previous_ring = ring.entries[self._node].ring_id
        return known_members or self._rings.get_members(previous_ring), ring.origins[previous_ring]


def _adds_nodes(message: wire.TotemMessage, own: wire.Join) -> bool:
    """Return whether `message` is a join message that lists a member or a failed node that `own` doesn't."""
    if not isinstance(message, wire.Join):
        return False
    return bool(set(message.proc) - set(own.proc) or set(message.failed) - set(own.failed))


def _is_repetition(join: wire.Join, last: wire.Join | None) -> bool:
    """Return whether the join timer has only repeated the previous message."""
    return last is not None and (join.ring_seq, join.proc, join.failed) == (last.ring_seq, last.proc, last.failed)
