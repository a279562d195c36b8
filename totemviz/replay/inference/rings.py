"""What the whole recording says about each ring: facts that do not change during the ring's life."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.replay.inference.pending_events import Draft
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.trace.events import UNKNOWN


class Ring(msgspec.Struct):
    """What is seen of one ring; ``numbers``: the last token_seq that went to each address."""

    first_ns: int
    committed: tuple[int, ...] = ()
    actors: set[str] = msgspec.field(default_factory=set)
    size: int = 0
    on_wire: bool = False
    numbers: dict[str, int] = msgspec.field(default_factory=dict)

    def turned(self, address: str, number: int) -> bool:
        """The token went to an address; whether it went on, and was not only sent again."""
        if (last := self.numbers.get(address)) is not None:
            hops = number - last & 0xFFFFFFFF
            if hops == 0 or hops >= 1 << 31:
                return False
            self.size = min(self.size or hops, hops)
        self.numbers[address] = number
        return True


class RingFacts:
    """Members of every ring, from its commit token or, for rings older than the capture, from its tokens.

    ``token_seq`` grows by one per hop, so two visits at the same node tell the number of members; the members are
    known when as many nodes were seen acting in the ring. Rings of one node keep their tokens to themselves.

    ``node_at`` says whose an address is at a moment, as soon as that is known. ``gaps``: the capture lacks datagrams,
    so that one that is not there proves nothing. ``passed`` and ``had_token_ns``: the last sign of a token, for all
    observers; ``late``: what it was late for, and until when that explains what they do.
    """

    def __init__(self) -> None:
        self.node_at: Callable[[str, int], int] = lambda address, time_ns: UNKNOWN
        self.gaps = False
        self.passed: Draft | None = None
        self.had_token_ns = self.late_until_ns = 0
        self.late: Draft | None = None
        self._rings: dict[RingId, Ring] = {}
        self._alone_join_seq: dict[int, int] = {}
        self._old_rings: set[RingId] = set()

    def learn(self, time_ns: int, message: wire.Message, source_ip: str, target_ip: str) -> Ring | None:
        """Take in one message of any node, in order of time; its ring, as far as it tells."""
        if isinstance(message, wire.Join):
            if message.proc == (message.system_from,):
                self._alone_join_seq[message.system_from] = message.ring_seq
            return None
        ring = self._rings.get(message.ring_id)
        if ring is None:
            ring = self._rings[message.ring_id] = Ring(time_ns)
        if isinstance(message, wire.CommitToken):
            ring.committed = message.addr
            ring.on_wire = True
            for node, entry in zip(message.addr, message.entries, strict=True):
                if entry.ring_id.rep == node and self._was_operational(node, entry):
                    self._old_rings.add(entry.ring_id)
            return ring
        ring.actors.add(source_ip)
        if isinstance(message, wire.Token):
            ring.on_wire = True
            ring.actors.add(target_ip)
        return ring

    def _was_operational(self, node: int, entry: wire.CommitEntry) -> bool:
        """A line in the commit token names the last operational ring, or the id the process started with.

        It is the former if something was delivered in it, or if the process sent joins with a smaller number before.
        """
        return entry.high_delivered > 0 or entry.ring_id.seq > self._alone_join_seq.get(node, entry.ring_id.seq)

    def on_wire(self, ring_id: RingId) -> bool:
        """Whether a token of this ring was seen."""
        ring = self._rings.get(ring_id)
        return ring is not None and ring.on_wire

    def was_up(self, ring_id: RingId) -> bool:
        """Whether this ring is older than the capture: there is a token of it, and no commit token."""
        return self.on_wire(ring_id) and not self._rings[ring_id].committed

    def had_ring(self, seq: int) -> bool:
        """Whether a ring with this number is older than the capture: who names it comes from there."""
        return any(ring_id.seq == seq and self.was_up(ring_id) for ring_id in self._rings)

    def members(self, ring_id: RingId) -> tuple[int, ...] | None:
        """The members in ring order, None if the recording does not tell."""
        ring = self._rings.get(ring_id)
        if ring is None or not ring.on_wire:
            return None
        if ring.committed:
            return ring.committed
        nodes = {self.node_at(address, ring.first_ns) for address in ring.actors} - {UNKNOWN}
        return tuple(sorted(nodes)) if len(nodes) == ring.size else None

    def ring_of(self, nodeid: int, seq: int) -> RingId | None:
        """The ring with this number that the node was in: a join does not name the representative."""
        found = [ring_id for ring_id in self._rings if ring_id.seq == seq and nodeid in (self.members(ring_id) or ())]
        return found[0] if len(found) == 1 else None

    def kept_to_itself(self, ring_id: RingId, nodeid: int) -> bool:
        """Whether this is a ring of node ``nodeid`` alone: its token never left it."""
        return ring_id.rep == nodeid and not self.gaps and not self.on_wire(ring_id)

    def was_alone(self, ring_id: RingId) -> bool:
        """Whether ``ring_id`` was an operational ring of one node, proved by its line in a later commit token.

        It may have left no other trace: it can be short, and with knet nothing is sent before a link is up.
        """
        return ring_id in self._old_rings and self.kept_to_itself(ring_id, ring_id.rep)
