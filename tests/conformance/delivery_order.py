"""Reconstruction of the configuration changes and packets that a recorded node's ring delivered.

A capture shows every multicast that the node sent or received, including the encapsulated copies from recovery, and
`NodeObserver` has inferred the node's memberships. That is enough to determine the order. Within a ring, messages are
delivered by sequence number. The messages that remain when the next ring is installed are delivered around the
transitional configuration (`ordering.deliver`). The exact delivery times aren't needed.

No capture shows the multicasts of a single-node ring.
"""

from bisect import bisect_left
from collections.abc import Iterator

import msgspec

from totemviz.events.events import UNKNOWN, DatagramReceived, DatagramSent, ProcessStarted
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import (
    ConfigurationChange,
    DeliverPacket,
    MembershipInstalled,
    RingId,
    StateEntered,
    TokenPassed,
)

type RingOutput = ConfigurationChange | DeliverPacket


class DaemonHistory(msgspec.Struct):
    """The memberships and multicasts of one corosync process.

    Attributes:
        is_start_captured: Whether the capture shows the start of the process.
        rings: The memberships that the process installed.
        mcasts: The multicasts that it sent or received, by ring and sequence number.
        passed: Its aru each time it passed the token, by ring.
    """

    is_start_captured: bool = False
    rings: list[MembershipInstalled] = msgspec.field(default_factory=list)
    mcasts: dict[RingId, dict[int, wire.Mcast]] = msgspec.field(default_factory=dict)
    passed: dict[RingId, list[int]] = msgspec.field(default_factory=dict)

    def add_mcast(self, mcast: wire.Mcast) -> None:
        """Add a multicast that the node sent or received, and any old message that it encapsulates."""
        self.mcasts.setdefault(mcast.ring_id, {}).setdefault(mcast.seq, mcast)
        if mcast.encapsulated == wire.ENCAPSULATED:
            try:
                inner = wire.decode(mcast.payload)
            except wire.WireError:
                return
            if isinstance(inner, wire.Mcast):
                self.add_mcast(inner)

    def pass_token(self, ring_id: RingId, aru: int) -> None:
        """Record that the node passed the token. If `aru` is `UNKNOWN`, derive it from the received messages."""
        arus = self.passed.setdefault(ring_id, [])
        if aru == UNKNOWN:
            aru = arus[-1] if arus else 0
            known = self.mcasts.get(ring_id, {})
            while aru + 1 in known:
                aru += 1
        while arus and arus[-1] > aru:  # A captured message was dropped, as knet does before its link is up.
            arus.pop()
        arus.append(aru)

    def has_passed_token_between(self, ring_id: RingId, before: int, after: int) -> bool:
        """Return whether the node passed the token between its deliveries of two sequence numbers."""
        arus = self.passed.get(ring_id, [])
        return bisect_left(arus, before) < bisect_left(arus, after)

    @property
    def is_complete(self) -> bool:
        """Whether the capture has every message of the last ring that the node's tokens acknowledge."""
        ring_id = self.rings[-1].ring_id
        known = self.mcasts.get(ring_id, {})
        arus = self.passed.get(ring_id, [0])
        return all(seq in known for seq in range(1, arus[-1] + 1))

    def iter_ring_outputs(self) -> Iterator[RingOutput]:
        """Yield the configuration changes and packets in the order in which the ring delivered them."""
        before: MembershipInstalled | None = None
        for ring in self.rings:
            stayed = tuple(node for node in ring.members if node not in ring.joined)
            rest: list[wire.Mcast] = []
            if before is not None:
                contiguous, rest = self._split_at_first_gap(before.ring_id)
                yield from map(_to_delivery, contiguous)
            yield ConfigurationChange(True, ring.ring_id, stayed, ring.left, ())
            yield from (_to_delivery(mcast) for mcast in rest if mcast.system_from in stayed)
            yield ConfigurationChange(False, ring.ring_id, ring.members, (), ring.joined)
            before = ring
        if before is not None:
            yield from map(_to_delivery, self._split_at_first_gap(before.ring_id)[0])

    def _split_at_first_gap(self, ring_id: RingId) -> tuple[list[wire.Mcast], list[wire.Mcast]]:
        """Return a ring's ordinary messages before and after the first gap in the sequence numbers.

        Recovery messages use sequence numbers of the new ring, but aren't delivered themselves.
        """
        known = self.mcasts.get(ring_id, {})
        seqs = sorted(known)
        end = next((index for index, seq in enumerate(seqs) if seq != seqs[0] + index), len(seqs))
        parts = ([known[seq] for seq in part] for part in (seqs[:end], seqs[end:]))
        contiguous, rest = ([mcast for mcast in part if mcast.encapsulated == wire.ORDINARY] for part in parts)
        return contiguous, rest


def _to_delivery(mcast: wire.Mcast) -> DeliverPacket:
    return DeliverPacket(mcast.ring_id, mcast.seq, mcast.nodeid, mcast.payload)


def collect_daemon_histories(timeline: Timeline, nodeid: int) -> list[DaemonHistory]:
    """Return the history of each corosync process of a node that installed a ring, oldest first."""
    histories: list[DaemonHistory] = []
    ring_id: RingId | None = None
    for event in timeline:
        body = event.body
        if event.node != nodeid:
            continue
        is_start = isinstance(body, ProcessStarted) and body.process == "corosync"
        if not histories or is_start:
            histories.append(DaemonHistory(is_start))
        if isinstance(body, MembershipInstalled):
            histories[-1].rings.append(body)
            ring_id = body.ring_id
        elif isinstance(body, StateEntered):
            ring_id = None
        elif isinstance(body, TokenPassed):
            if ring_id is not None:  # The messages that recovery tokens count aren't delivered.
                histories[-1].pass_token(ring_id, body.my_aru)
        else:
            data = _get_mcast_bytes(timeline, event.cause, body)
            if data is not None:
                mcast = wire.decode(data)
                assert isinstance(mcast, wire.Mcast)
                histories[-1].add_mcast(mcast)
    return [history for history in histories if history.rings]


def _get_mcast_bytes(timeline: Timeline, cause: int, body: object) -> bytes | None:
    """Return the datagram if the event sent or received a multicast, and None otherwise."""
    if isinstance(body, DatagramReceived) and cause >= 0:
        body = timeline[cause].body
    if isinstance(body, DatagramSent) and wire.peek_type(body.data) == wire.MCAST:
        return body.data
    return None
