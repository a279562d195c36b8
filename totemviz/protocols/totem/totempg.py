"""Packing of small messages and fragmentation of large messages (`totempg.c`).

`Packer` is the sending side. It stages messages until a packet is full or the token arrives. `Reassembler` is the
receiving side. It keeps one buffer for each sender, and uses a second set of buffers while a new ring synchronizes, so
that sync traffic doesn't mix with the fragments of interrupted messages.
"""

import struct
from collections.abc import Sequence
from functools import cache

import msgspec

from totemviz.protocols.totem.shared_decode_cache import shared_by_receivers
from totemviz.protocols.totem.wire import ORDINARY

HEADER_SIZE = 8
_LENGTH_SIZE = 2
_HEADER = struct.Struct("<hhBBH")


@cache
def _lengths_struct(count: int) -> struct.Struct:
    return struct.Struct(f"<{count}H")


class TotempgPacket(msgspec.Struct, frozen=True, gc=False):
    """A decoded packet of totempg, the corosync layer that packs and fragments messages.

    Attributes:
        fragmented: A nonzero fragment ID if the last piece continues in the next packet, and otherwise 0.
        continuation: The previous packet's fragment ID if the first piece continues that packet, and otherwise 0.
        pieces: The data of each message or fragment in the packet.
    """

    fragmented: int
    continuation: int
    pieces: tuple[bytes, ...]

    def encode(self) -> bytes:
        """Return the packet as the payload of a regular mcast message."""
        lengths = _lengths_struct(len(self.pieces)).pack(*map(len, self.pieces))
        header = _HEADER.pack(0, 0, self.fragmented, self.continuation, len(self.pieces))
        return b"".join((header, lengths, *self.pieces))


class PacketError(ValueError):
    """An invalid totempg packet. The message is the line that corosync logs."""


@shared_by_receivers
def decode_packet(source: int, payload: bytes) -> TotempgPacket:
    """Decode the `payload` of a multicast message. `source`, the sender's node ID, is used only in errors.

    Raises:
        PacketError: The lengths in the packet don't match its size.
    """
    if len(payload) < HEADER_SIZE:
        raise PacketError(f"Message (totempg_mcast) received from node {source} is too short...  Ignoring.")
    _, _, fragmented, continuation, count = _HEADER.unpack_from(payload)
    start = HEADER_SIZE + _LENGTH_SIZE * count
    if len(payload) < start:
        raise PacketError(f"Message (totempg_mcast datasize) received from node {source} is too short...  Ignoring.")
    lengths = _lengths_struct(count).unpack_from(payload, HEADER_SIZE)
    expected = start + sum(lengths)
    if len(payload) != expected:
        raise PacketError(
            f"Message (totempg_mcast) received from node {source} doesn't have expected length of {expected} "
            f"(has {len(payload)}) bytes...  Ignoring."
        )
    pieces = []
    for length in lengths:
        pieces.append(payload[start : start + length])
        start += length
    return TotempgPacket(fragmented, continuation, tuple(pieces))


class QueuedPacket(msgspec.Struct, frozen=True, gc=False):
    """A packet in the send queue.

    Attributes:
        payload: An encoded totempg packet or, during recovery, a whole packet of the old ring.
        numbers: The `MessageSubmitted.number` of each message that ends in this packet.
        encapsulated: `ENCAPSULATED` for a packet of the old ring, and otherwise `ORDINARY`.
    """

    payload: bytes
    numbers: tuple[int, ...] = ()
    encapsulated: int = ORDINARY


class Packer:
    """The sending side of totempg, which packs small messages into one packet and fragments large messages.

    Create it with `net_mtu`, the maximum size of a packet in bytes. Call `add` for each message, and `flush` when the
    token arrives. Source: `mcast_msg` and `callback_token_received_fn` in `totempg.c`.
    """

    def __init__(self, net_mtu: int) -> None:
        self._packet_size = net_mtu - HEADER_SIZE
        self._pieces: list[bytearray] = []
        self._staged_bytes = 0
        self._numbers: list[int] = []
        self._continuation = 0
        """The fragment ID of the last packet if its last message continues in the next packet, and otherwise 0."""
        self._next_fragment = 1

    @property
    def staged(self) -> int:
        """The number of complete or partial messages that are waiting for the token."""
        return len(self._pieces)

    def count_slots_needed(self, size: int) -> int:
        """Return how many send queue slots a message of `size` bytes needs (`totempg.c: byte_count_send_ok`)."""
        return size // (self._packet_size - 16) + 1

    def add(self, number: int, parts: Sequence[bytes]) -> list[QueuedPacket]:
        """Add the message that consists of the buffers `parts`, and return the packets that are now full, if any.

        `number` identifies the message in the `numbers` of the packet in which it ends.

        The rest of the message waits for further messages or for `flush`.
        """
        full_packets: list[QueuedPacket] = []
        parts = [part for part in parts if part]
        piece = bytearray()
        self._pieces.append(piece)
        for index, part in enumerate(parts):
            offset = 0
            while True:
                capacity = self._packet_size - _LENGTH_SIZE * len(self._pieces)
                # Corosync compares the length of the whole part, even if some of it was already sent. So the remainder
                # of a part that is longer than a packet is sent immediately and is never staged.
                if len(part) + self._staged_bytes < capacity - _LENGTH_SIZE:
                    piece += part[offset:]
                    self._staged_bytes += len(part) - offset
                    self._next_fragment = 1
                    break
                chunk = part[offset : offset + capacity - self._staged_bytes]
                piece += chunk
                offset += len(chunk)
                is_message_end = index == len(parts) - 1 and offset == len(part)
                if is_message_end:
                    self._numbers.append(number)
                fragment_id = 0 if is_message_end else self._next_fragment_id()
                full_packets.append(self._emit(fragment_id))
                piece = bytearray()
                self._pieces.append(piece)
                if offset == len(part):
                    break
        if piece:
            self._numbers.append(number)
        else:
            self._pieces.pop()
        return full_packets

    def flush(self) -> QueuedPacket | None:
        """Remove the waiting messages and return them as one packet, or return None if no message is waiting."""
        return self._emit(fragmented=0) if self._pieces else None

    def _next_fragment_id(self) -> int:
        fragment = self._next_fragment or 1  # The ID has 8 bits, and skips 0, which means "not fragmented".
        self._next_fragment = (fragment + 1) & 0xFF
        return fragment

    def _emit(self, fragmented: int) -> QueuedPacket:
        packet = TotempgPacket(fragmented, self._continuation, tuple(map(bytes, self._pieces)))
        packed = QueuedPacket(packet.encode(), tuple(self._numbers))
        self._continuation = fragmented
        self._pieces.clear()
        self._numbers.clear()
        self._staged_bytes = 0
        return packed


@shared_by_receivers
def _concatenate(head: bytes, tail: bytes) -> bytes:
    return head + tail


class _Assembly:
    """The partially received message of one sender.

    `last_fragment` is the fragment ID of the sender's last packet. After a missing fragment, `throw_away` is true until
    the broken message ends or a new series of fragments begins.
    """

    __slots__ = ("data", "last_fragment", "throw_away")

    def __init__(self) -> None:
        self.data = b""
        self.last_fragment = 0
        self.throw_away = False


class Reassembler:
    """The receiving side of totempg, which unpacks packets and joins fragments (`totempg.c: totempg_deliver_fn`).

    Create one for each node, without arguments, and pass every delivered packet to `receive` in order.

    Attributes:
        waiting_trans_ack: Whether a new ring is synchronizing. Its messages then use separate buffers.
    """

    def __init__(self) -> None:
        self.waiting_trans_ack = True
        self._regular_assemblies: dict[int, _Assembly] = {}
        self._sync_assemblies: dict[int, _Assembly] = {}

    def receive(self, source: int, payload: bytes) -> list[bytes]:
        """Process a packet from node `source`, and return the messages that it completes.

        Each message starts with its group address.

        Raises:
            PacketError: The lengths in the packet don't match its size.
        """
        packet = decode_packet(source, payload)
        if not packet.pieces:
            return []
        assemblies = self._sync_assemblies if self.waiting_trans_ack else self._regular_assemblies
        assembly = assemblies.get(source)
        if assembly is None:
            if not packet.fragmented and not packet.continuation:
                return list(packet.pieces)
            assembly = assemblies[source] = _Assembly()
        complete = packet.pieces[:-1] if packet.fragmented else packet.pieces
        delivered: list[bytes] = []
        if assembly.throw_away:
            # As in corosync, complete messages in the packet that ends throw-away mode are also lost.
            if packet.fragmented in (0, 1):
                assembly.throw_away = False
        elif packet.continuation == assembly.last_fragment:
            assembly.last_fragment = packet.fragmented
            if complete:
                delivered = [_concatenate(assembly.data, complete[0]), *complete[1:]]
        else:
            assembly.throw_away = True
        if not packet.fragmented:
            del assemblies[source]
        elif len(packet.pieces) > 1:
            assembly.data = packet.pieces[-1]
        else:
            assembly.data = _concatenate(assembly.data, packet.pieces[-1])
        return delivered

    def discard_partial_messages(self, left: Sequence[int]) -> None:
        """Discard the partially received messages from the node IDs in `left`, which have left the ring."""
        for source in left:
            self._regular_assemblies.pop(source, None)
            self._sync_assemblies.pop(source, None)
