"""The aru invariant: no node frees a message that a member might still request."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event
from totemviz.protocols.totem.effects import ConfigurationChange, RingId, TokenIgnored, TokenPassed, TokenReceived
from totemviz.protocols.totem.seq import U32_MASK, seq_lt


class AruSoundness(Invariant):
    """Invariant 18: every member has received the messages up to an aru that was seen twice in a row.

    Real corosync violates this, because a duplicate token frees messages one rotation too early.
    """

    number = 18
    name = "aru soundness"
    description = (
        "An aru seen on two consecutive visits has been received by every member; nothing is freed that some member "
        "still lacks."
    )
    known_failure = "token_copy_frees_messages"

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._seen: dict[int, tuple[RingId, int]] = {}
        self._at_last_visit: dict[RingId, dict[int, int]] = {}
        self._released: dict[int, tuple[RingId, int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ConfigurationChange: self._on_configuration_change,
            TokenReceived: self._on_token_received,
            TokenIgnored: self._on_token_ignored,
            TokenPassed: self._on_token_passed,
        }

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        """Mark the messages that recovery used as freed. They are never delivered."""
        if not body.transitional:
            node = self.facts.get_node(event.node)
            start = self.facts.limits["seqno_start_msg"]
            high = start
            for seq in node.received:
                high = seq if seq_lt(high, seq) else high
            self._released[event.node] = (body.ring_id, high)

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        if body.freed:
            self._check_freed(event, body.freed, "")
        seen = self._seen.get(event.node)
        self._seen[event.node] = (body.ring_id, body.aru)
        if seen is None or seen[0] != body.ring_id:
            return
        promised = body.aru if seq_lt(body.aru, seen[1]) else seen[1]
        for member, aru in self._at_last_visit.get(body.ring_id, {}).items():
            if seq_lt(aru, promised):
                self.fail(
                    event,
                    f"the token said aru {promised:x} on two visits, but node {member} had only received up to {aru:x} "
                    "when it passed the token on",
                )

    def _on_token_ignored(self, event: Event, body: TokenIgnored) -> None:
        if body.freed:
            self._check_freed(event, body.freed, f", because a token arrived that it otherwise ignores ({body.reason})")

    def _check_freed(self, event: Event, count: int, detail: str) -> None:
        released = self._released.get(event.node)
        node = self.facts.get_node(event.node)
        if released is None or released[0] != node.ring_id:
            return
        ring_id, last = released
        last = (last + count) & U32_MASK
        self._released[event.node] = (ring_id, last)
        for member in self.facts.rings.get(ring_id, ()):
            other = self.facts.get_node(member)
            if other.running and other.ring_id == ring_id and seq_lt(other.aru, last):
                self.fail(
                    event,
                    f"frees messages up to {last:x} of ring {ring_id}{detail}, but node {member} has received only "
                    f"up to {other.aru:x}",
                )

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        ring_id = self.facts.get_node(event.node).ring_id
        if ring_id is not None:
            self._at_last_visit.setdefault(ring_id, {})[event.node] = body.my_aru
