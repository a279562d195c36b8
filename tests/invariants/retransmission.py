"""The retransmission invariant: a missing message is requested at the fifth visit, and not earlier."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from tests.invariants.token import RTR_MAX
from totemviz.events.events import Event
from totemviz.protocols.totem.effects import RetransmitChecked, RingId, TokenPassed, TokenReceived
from totemviz.protocols.totem.seq import U32_MASK, seq_lte


class MissDelay(Invariant):
    """Invariant 23: the first missing message is requested from the fifth visit on, and not before."""

    number = 23
    name = "miss delay"
    description = (
        "A hole is asked for no earlier than at the fifth visit of the token that finds it, and from then on it is."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._visits: dict[int, list[int]] = {}
        self._ring: dict[int, RingId] = {}
        self._stuck: dict[int, tuple[int, int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            TokenReceived: self._on_token_received,
            RetransmitChecked: self._on_retransmit_checked,
            TokenPassed: self._on_token_passed,
        }

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        if self._ring.get(event.node) != body.ring_id:
            self._ring[event.node] = body.ring_id
            self._visits[event.node] = []
            self._stuck.pop(event.node, None)
        visits = self._visits[event.node]
        visits.append(body.seq)
        del visits[: -self.facts.limits["miss_count_const"]]
        if body.my_aru == body.seq:
            self._stuck.pop(event.node, None)
            return
        hole, count = self._stuck.get(event.node, (-1, 0))
        following = (body.my_aru + 1) & U32_MASK
        self._stuck[event.node] = (following, count + 1 if hole == following else 1)

    def _on_retransmit_checked(self, event: Event, body: RetransmitChecked) -> None:
        limit = self.facts.limits["miss_count_const"]
        visits = self._visits.get(event.node, [])
        for seq in body.requested:
            seen = sum(seq_lte(seq, at_visit) for at_visit in visits)
            if seen < limit:
                self.fail(event, f"asks for {seq:x} at visit {seen} that could see the hole, not at visit {limit}")

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        hole, count = self._stuck.get(event.node, (-1, 0))
        full = len(body.rtr) >= RTR_MAX
        if count >= self.facts.limits["miss_count_const"] and hole not in body.rtr and not full:
            self.fail(event, f"lacks {hole:x} at its visit {count} in a row and does not ask for it")
