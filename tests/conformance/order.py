"""What a recorded node handed to the layer above its ring, in order: configurations and ordered packets.

A capture shows every multicast that reached a node or left it, wrapped copies of a recovery included, and
``recorded.node`` has inferred which rings became operational there. That is enough: within a ring messages are
delivered in the order of their numbers, and what is left of a ring when the next one is installed is delivered around
the transitional configuration (``ordering.deliver``). When exactly each delivery happened is not needed.

Not in any capture: what a node multicast in a ring of which it was the only member.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import TypeAlias

import msgspec

from totemviz.totem import wire
from totemviz.totem.effects import ConfigurationChange, Deliver, MembershipInstalled, RingId, StateEntered, TokenPassed
from totemviz.trace.events import UNKNOWN, DatagramReceived, DatagramSent, ProcessStarted
from totemviz.trace.timeline import Timeline

Step: TypeAlias = ConfigurationChange | Deliver


class DaemonLife(msgspec.Struct):
    """One life of a node's corosync: the rings it installed, and every multicast it knew, by ring and number.

    ``passed``: up to which message of a ring it had all, each time it was seen to pass the token on. ``begun``: whether
    the capture shows its beginning.
    """

    begun: bool = False
    rings: list[MembershipInstalled] = msgspec.field(default_factory=list)
    mcasts: dict[RingId, dict[int, wire.Mcast]] = msgspec.field(default_factory=dict)
    passed: dict[RingId, list[int]] = msgspec.field(default_factory=dict)

    def learn(self, mcast: wire.Mcast) -> None:
        """Take in a multicast that reached the node or left it, and the old ring's one that it may carry."""
        self.mcasts.setdefault(mcast.ring_id, {}).setdefault(mcast.seq, mcast)
        if mcast.encapsulated == wire.ENCAPSULATED:
            try:
                inner = wire.decode(mcast.payload)
            except wire.WireError:
                return
            if isinstance(inner, wire.Mcast):
                self.learn(inner)

    def pass_token(self, ring_id: RingId, aru: int) -> None:
        """The node passes the token on. ``aru`` is what it says of itself; if it is silent, what arrived must do."""
        arus = self.passed.setdefault(ring_id, [])
        if aru == UNKNOWN:
            aru, known = arus[-1] if arus else 0, self.mcasts.get(ring_id, {})
            while aru + 1 in known:
                aru += 1
        while arus and arus[-1] > aru:  # something had arrived and was thrown away, as knet does before its link is up
            arus.pop()
        arus.append(aru)

    def passed_between(self, ring_id: RingId, before: int, after: int) -> bool:
        """Whether a token left the node between its deliveries of two messages."""
        arus = self.passed.get(ring_id, [])
        return bisect_left(arus, before) < bisect_left(arus, after)

    @property
    def is_whole(self) -> bool:
        """Whether the capture has all messages of the last ring that the node had, as it says itself in its tokens."""
        ring_id = self.rings[-1].ring_id
        known, arus = self.mcasts.get(ring_id, {}), self.passed.get(ring_id, [0])
        return all(seq in known for seq in range(1, arus[-1] + 1))

    def steps(self) -> Iterator[Step]:
        """Configurations and packets in the order in which the layer above got them."""
        before: MembershipInstalled | None = None
        for ring in self.rings:
            stayed = tuple(node for node in ring.members if node not in ring.joined)
            rest: list[wire.Mcast] = []
            if before is not None:
                contiguous, rest = self._of(before.ring_id)
                yield from map(_delivery, contiguous)
            yield ConfigurationChange(True, ring.ring_id, stayed, ring.left, ())
            yield from (_delivery(mcast) for mcast in rest if mcast.system_from in stayed)
            yield ConfigurationChange(False, ring.ring_id, ring.members, (), ring.joined)
            before = ring
        if before is not None:
            yield from map(_delivery, self._of(before.ring_id)[0])

    def _of(self, ring_id: RingId) -> tuple[list[wire.Mcast], list[wire.Mcast]]:
        """The ordinary messages of a ring: those before the first gap, and those behind it.

        Recovery messages take numbers of their own ring but are never delivered themselves.
        """
        known = self.mcasts.get(ring_id, {})
        seqs = sorted(known)
        end = next((index for index, seq in enumerate(seqs) if seq != seqs[0] + index), len(seqs))
        parts = ([known[seq] for seq in part] for part in (seqs[:end], seqs[end:]))
        contiguous, rest = ([mcast for mcast in part if mcast.encapsulated == wire.ORDINARY] for part in parts)
        return contiguous, rest


def _delivery(mcast: wire.Mcast) -> Deliver:
    return Deliver(mcast.ring_id, mcast.seq, mcast.nodeid, mcast.payload)


def daemon_lives(timeline: Timeline, nodeid: int) -> list[DaemonLife]:
    """The lives of a node's corosync in a recorded timeline, oldest first; empty if no ring of it is known."""
    lives: list[DaemonLife] = []
    ring_id: RingId | None = None
    for event in timeline:
        body = event.body
        if event.node != nodeid:
            continue
        begins = isinstance(body, ProcessStarted) and body.process == "corosync"
        if not lives or begins:
            lives.append(DaemonLife(begins))
        if isinstance(body, MembershipInstalled):
            lives[-1].rings.append(body)
            ring_id = body.ring_id
        elif isinstance(body, StateEntered):
            ring_id = None
        elif isinstance(body, TokenPassed):
            if ring_id is not None:  # what the tokens of a recovery count is not delivered
                lives[-1].pass_token(ring_id, body.my_aru)
        else:
            data = _mcast_bytes(timeline, event.cause, body)
            if data is not None:
                mcast = wire.decode(data)
                assert isinstance(mcast, wire.Mcast)
                lives[-1].learn(mcast)
    return [life for life in lives if life.rings]


def _mcast_bytes(timeline: Timeline, cause: int, body: object) -> bytes | None:
    """The datagram, if the event is a multicast that left or reached the node."""
    if isinstance(body, DatagramReceived) and cause >= 0:
        body = timeline[cause].body
    if isinstance(body, DatagramSent) and body.data[3] == wire.MCAST:
        return body.data
    return None
