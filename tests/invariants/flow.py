"""Invariants of flow control: the send limits, and the token's `fcc` and `backlog` sums."""

from collections import deque
from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event
from totemviz.protocols.totem.effects import MessagesMulticast, RetransmitChecked, RingId, TokenPassed
from totemviz.protocols.totem.seq import U32_MASK


class _SendCounter(Invariant):
    """Base class that counts the retransmitted and new messages in each token visit."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._resent: dict[int, int] = {}
        self._new: dict[int, tuple[int, int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            RetransmitChecked: self._on_retransmit_checked,
            MessagesMulticast: self._on_messages_multicast,
            TokenPassed: self._on_token_passed,
        }

    def _on_retransmit_checked(self, event: Event, body: RetransmitChecked) -> None:
        self._resent[event.node] = len(body.resent)

    def _on_messages_multicast(self, event: Event, body: MessagesMulticast) -> None:
        self._new[event.node] = (body.count, body.count + body.queued)

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        ring_id = self.facts.get_node(event.node).ring_id
        count, backlog = self._new.get(event.node, (0, 0))
        if ring_id is not None:
            self._check_visit(event, body, ring_id, self._resent.get(event.node, 0) + count, backlog)

    def _check_visit(self, event: Event, body: TokenPassed, ring_id: RingId, sent: int, backlog: int) -> None:
        raise NotImplementedError


class SendWindow(_SendCounter):
    """Invariant 20: visits respect `max_messages`, and rotations respect `window_size`."""

    number = 20
    name = "window"
    description = "A visit sends at most max_messages, a rotation at most window_size, retransmissions included."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._rotation: dict[RingId, deque[int]] = {}

    def _check_visit(self, event: Event, body: TokenPassed, ring_id: RingId, sent: int, backlog: int) -> None:
        limits = self.facts.limits
        if sent > limits["max_messages"]:
            self.fail(event, f"sends {sent} messages in one visit, {limits['max_messages']} are allowed")
        size = len(self.facts.rings.get(ring_id, ()))
        rotation = self._rotation.setdefault(ring_id, deque(maxlen=max(1, size)))
        rotation.append(sent)
        if sum(rotation) > limits["window_size"]:
            self.fail(event, f"{sum(rotation)} messages in one rotation, the window is {limits['window_size']}")


class FlowControlSums(_SendCounter):
    """Invariant 21: the token's `fcc` and `backlog` are the sums of the members' contributions."""

    number = 21
    name = "fcc and backlog are conserved"
    description = "The token's fcc and backlog are the sums of what every member last put in."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._trc: dict[RingId, dict[int, int]] = {}
        self._pbl: dict[RingId, dict[int, int]] = {}

    def _check_visit(self, event: Event, body: TokenPassed, ring_id: RingId, sent: int, backlog: int) -> None:
        trc = self._trc.setdefault(ring_id, {})
        pbl = self._pbl.setdefault(ring_id, {})
        trc[event.node] = sent
        pbl[event.node] = backlog
        for name, value, parts in (("fcc", body.fcc, trc), ("backlog", body.backlog, pbl)):
            total = sum(parts.values()) & U32_MASK
            if value != total:
                self.fail(event, f"the token leaves with {name} {value}, but the members' shares add up to {total}")
