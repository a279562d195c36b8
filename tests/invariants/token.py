"""Invariants of the token: there is only one, it moves in ring order, and its numbers are consistent."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import DatagramReceived, DatagramSent, Event, TimerExpired
from totemviz.protocols.totem.effects import (
    MessageOrdered,
    MessagesMulticast,
    PacketDelivered,
    RetransmitChecked,
    RingId,
    StateEntered,
    TokenIgnored,
    TokenPassed,
    TokenReceived,
)
from totemviz.protocols.totem.seq import U32_MASK, seq_lt, seq_lte

RTR_MAX = 30


class OneToken(Invariant):
    """Invariant 16: each token is processed by one node, and then by that node's successor."""

    number = 16
    name = "one effective token"
    description = (
        "Every token seq of a ring is processed by at most one node; consecutive ones by ring neighbors, in order."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._received: dict[RingId, tuple[int, int]] = {}
        self._passed: dict[RingId, tuple[int, int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {TokenReceived: self._on_token_received, TokenPassed: self._on_token_passed}

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        last = self._received.get(body.ring_id)
        self._received[body.ring_id] = (body.token_seq, event.node)
        members = self.facts.rings.get(body.ring_id, ())
        if members and event.node not in members:
            self.fail(event, f"processes a token of ring {body.ring_id}, of which it is no member")
        if last is not None and not seq_lt(last[0], body.token_seq):
            self.fail(
                event, f"processes token {body.token_seq} of ring {body.ring_id} after node {last[1]} had {last[0]}"
            )
            return
        passed = self._passed.get(body.ring_id)
        if passed is None:
            neighbor = _get_successor(members, body.ring_id.rep)
            if members and event.node != neighbor:
                self.fail(event, f"is not the representative's neighbor (node {neighbor}), but gets the first token")
        elif passed != (body.token_seq, event.node):
            self.fail(event, f"processes token {body.token_seq}, but token {passed[0]} went to node {passed[1]}")

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        ring_id = self.facts.get_node(event.node).ring_id
        if ring_id is None:
            return
        self._passed[ring_id] = (body.token_seq, body.successor)
        members = self.facts.rings.get(ring_id, ())
        if members and body.successor != _get_successor(members, event.node):
            self.fail(event, f"passes the token to node {body.successor}, not to its neighbor in {list(members)}")
        visit = self.facts.get_node(event.node).visit
        if visit is not None and body.token_seq != (visit.token_seq + 1) & U32_MASK:
            self.fail(event, f"token {visit.token_seq} leaves with number {body.token_seq}")


def _get_successor(members: tuple[int, ...], nodeid: int) -> int:
    if nodeid not in members:
        return 0
    return members[(members.index(nodeid) + 1) % len(members)]


class SeqMonotonic(Invariant):
    """Invariant 17: the token's `seq` never decreases, and each number is assigned once."""

    number = 17
    name = "seq is monotonic"
    description = "The token's seq never goes down, and every seq is assigned by exactly one node."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._seq: dict[RingId, int] = {}
        self._assigned: dict[tuple[RingId, int], int] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            TokenReceived: self._on_token_received,
            MessageOrdered: self._on_message_ordered,
            MessagesMulticast: self._on_messages_multicast,
            TokenPassed: self._on_token_passed,
        }

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        last = self._seq.get(body.ring_id)
        if last is not None and seq_lt(body.seq, last):
            self.fail(event, f"the token of ring {body.ring_id} says seq {body.seq:x} after {last:x}")
        self._seq[body.ring_id] = body.seq

    def _on_message_ordered(self, event: Event, body: MessageOrdered) -> None:
        ring_id = self.facts.get_node(event.node).ring_id
        if ring_id is None:
            return
        if (ring_id, body.seq) in self._assigned:
            other = self._assigned[ring_id, body.seq]
            self.fail(event, f"seq {body.seq:x} of ring {ring_id} is assigned again, node {other} had it")
        self._assigned[ring_id, body.seq] = event.node

    def _on_messages_multicast(self, event: Event, body: MessagesMulticast) -> None:
        visit = self.facts.get_node(event.node).visit
        if visit is not None and body.first_seq != (visit.seq + 1) & U32_MASK:
            self.fail(event, f"new messages begin at {body.first_seq:x}, but the token's seq was {visit.seq:x}")
        elif visit is not None:
            self._seq[visit.ring_id] = (visit.seq + body.count) & U32_MASK

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        visit = self.facts.get_node(event.node).visit
        if visit is not None and body.seq != self._seq.get(visit.ring_id, body.seq):
            self.fail(event, f"the token leaves with seq {body.seq:x}, not {self._seq[visit.ring_id]:x}")


class AruBelowSeq(Invariant):
    """Invariant 19: the token's aru never exceeds its `seq`. The first token's aru counts as -1."""

    number = 19
    name = "aru ≤ seq"
    description = "The token's aru is never above its seq."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {TokenReceived: self._check_token, TokenPassed: self._check_token}

    def _check_token(self, event: Event, body: TokenReceived | TokenPassed) -> None:
        if not seq_lte(body.aru, body.seq):
            self.fail(event, f"the token says aru {body.aru:x} and seq {body.seq:x}")


class RtrList(Invariant):
    """Invariant 22: the retransmit list is bounded, has no duplicates, and lists only missing messages."""

    number = 22
    name = "retransmit list"
    description = (
        "At most 30 entries, none twice; a node asks only for what it lacks, between its my_aru and the token's seq."
    )

    def get_handlers(self) -> Mapping[type, Handler]:
        return {RetransmitChecked: self._on_retransmit_checked, TokenPassed: self._on_token_passed}

    def _on_retransmit_checked(self, event: Event, body: RetransmitChecked) -> None:
        node = self.facts.get_node(event.node)
        if node.visit is None:
            return
        for seq in body.requested:
            if not seq_lt(node.visit.my_aru, seq) or not seq_lte(seq, node.visit.seq):
                self.fail(event, f"asks for {seq:x}, outside of {node.visit.my_aru:x} … {node.visit.seq:x}")
            elif seq in node.received:
                self.fail(event, f"asks for {seq:x}, which it has received")
        for seq in body.resent:
            if seq not in node.visit.rtr:
                self.fail(event, f"sends {seq:x} again, which nobody asks for")
            elif seq not in node.received:
                self.fail(event, f"sends {seq:x} again, which it has never received")

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        if len(body.rtr) > RTR_MAX:
            self.fail(event, f"the token leaves with {len(body.rtr)} retransmit requests")
        if len(set(body.rtr)) != len(body.rtr):
            self.fail(event, "the token leaves with a retransmit request that is listed twice")


class Idempotence(Invariant):
    """Invariant 25: an ignored token has no visible effect. Timers and freeing are checked elsewhere."""

    number = 25
    name = "retransmit idempotence"
    description = "A token that is not accepted changes nothing one can see."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._ignored: dict[int, tuple[int, str]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        checked = (TokenReceived, TokenPassed, MessagesMulticast, StateEntered, DatagramSent, PacketDelivered)
        return {TokenIgnored: self._on_token_ignored, **dict.fromkeys(checked, self._check_not_caused_by_ignored_token)}

    def _on_token_ignored(self, event: Event, body: TokenIgnored) -> None:
        reason = f"token {body.token_seq} of ring {body.ring_id} was ignored ({body.reason})"
        self._ignored[event.node] = (event.cause, reason)

    def _check_not_caused_by_ignored_token(self, event: Event, body: object) -> None:
        ignored = self._ignored.get(event.node)
        if ignored is not None and event.cause == ignored[0]:
            self.fail(event, f"{ignored[1]} and acted upon all the same")


class DeliveryAfterForward(Invariant):
    """Invariant 26: a node delivers its own new messages only after it has passed on the token."""

    number = 26
    name = "delivery after forward"
    description = "A node delivers its own messages of a visit only after the token of that visit has left its hands."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._before_token: dict[int, set[int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            MessageOrdered: self._on_message_ordered,
            TokenPassed: self._end_visit,
            StateEntered: self._end_visit,
            DatagramReceived: self._end_visit,
            TimerExpired: self._end_visit,
            PacketDelivered: self._on_packet_delivered,
        }

    def _on_message_ordered(self, event: Event, body: MessageOrdered) -> None:
        self._before_token.setdefault(event.node, set()).add(body.seq)

    def _end_visit(self, event: Event, body: object) -> None:
        self._before_token.pop(event.node, None)

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        if body.source == event.node and body.seq in self._before_token.get(event.node, ()):
            self.fail(event, f"its own packet {body.seq:x} is delivered while it still has the token")
