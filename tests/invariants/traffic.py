"""The messages that the services sent, reassembled from each originator's own packets.

Receivers reassemble the packets that they receive. This module does so once on the sending side, so that the results
can be compared. Only recent packets are kept.
"""

from collections.abc import Iterator

from totemviz.protocols.corosync.wire import PREFIX_SERVICES, ServiceMessage, decode
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.totempg import PacketError, Reassembler
from totemviz.protocols.totem.wire import Mcast

MAX_RINGS = 64
MAX_PACKETS_PER_RING = 4096
"""No node can lag further behind than this, because flow control stops the ring first."""

_ID = slice(len(PREFIX_SERVICES), len(PREFIX_SERVICES) + 4)


class SentMessage:
    """A complete message and its sender. `message` includes the group address."""

    __slots__ = ("message", "source")

    def __init__(self, source: int, message: bytes) -> None:
        self.source = source
        self.message = message

    @property
    def service(self) -> int:
        """The ID of the service engine that the message is for, or -1 if it isn't for a service."""
        if not self.message.startswith(PREFIX_SERVICES):
            return -1
        return int.from_bytes(self.message[_ID], "little") >> 16

    def decode_body(self) -> ServiceMessage:
        """Decode the message, which must be for a service engine."""
        return decode(self.message[len(PREFIX_SERVICES) :])


class Traffic:
    """An index of sent messages by ring and sequence number. Retransmissions are ignored."""

    def __init__(self) -> None:
        self._reassemblers: dict[tuple[int, int], Reassembler] = {}
        self._rings: dict[RingId, dict[int, tuple[SentMessage, ...]]] = {}

    def record_packet(self, node: int, incarnation: int, packet: Mcast, synced: bool) -> None:
        """Record a packet from its originator. `synced` says whether that node has completed the ring's sync."""
        ring = self._rings.get(packet.ring_id)
        if ring is None:
            ring = self._rings[packet.ring_id] = {}
            while len(self._rings) > MAX_RINGS:
                del self._rings[next(iter(self._rings))]
        if packet.seq in ring:
            return
        reassembler = self._reassemblers.get((node, incarnation))
        if reassembler is None:
            reassembler = self._reassemblers[node, incarnation] = Reassembler()
        reassembler.waiting_trans_ack = not synced
        try:
            completed = reassembler.receive(node, packet.payload)
        except PacketError:
            completed = []
        ring[packet.seq] = tuple(SentMessage(node, message) for message in completed)
        if len(ring) > MAX_PACKETS_PER_RING:
            del ring[next(iter(ring))]

    def has_packet(self, ring_id: RingId, seq: int) -> bool:
        """Return whether the packet was recorded and is still kept."""
        return seq in self._rings.get(ring_id, ())

    def get_completed_messages(self, ring_id: RingId, seq: int) -> tuple[SentMessage, ...]:
        """Return the messages that a packet completes, or () if the packet is unknown."""
        return self._rings.get(ring_id, {}).get(seq, ())

    def iter_messages_until(self, ring_id: RingId, seq: int) -> Iterator[tuple[int, SentMessage]]:
        """Yield (seq of the completing packet, message) for a ring's messages up to and including `seq`."""
        # Packets are stored in the order in which they were sent.
        for number, messages in self._rings.get(ring_id, {}).items():
            for message in messages:
                yield number, message
            if number == seq:
                return
