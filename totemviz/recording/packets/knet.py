"""Decoding of knet packets: the header, fragmentation, and compression (libknet: `onwire.h`).

knet is the transport library below corosync 3. Its data packets carry Totem messages, and its control packets, such as
pings, monitor the links. In knet, a compression algorithm is called a model.
"""

import re
import struct
import sys
from importlib import import_module
from typing import Any

import msgspec

from totemviz.errors import UserError

VERSION = 1
VERSION_PREFIX = bytes((VERSION,))
"""The first byte of every unencrypted packet."""

DATA = 0
PING = 0x81
PONG = 0x82
HEARTBEAT_TYPES = (PING, PONG)
CONTROL_TYPES = {PING: "ping", PONG: "pong", 0x83: "pmtud", 0x84: "pmtud_reply"}
"""The names of knet's own control packets, by packet type. They never reach Totem."""

# The fields of every packet
_MIN_PACKET_SIZE = 9
_VERSION_OFFSET = 0
_TYPE_OFFSET = 1
_HOST_FIELD = slice(2, 4)
_PADDING_OFFSET = 5

# The fields of a ping or pong
_PING_SIZE = 26
_LINK_ID_OFFSET = 6
_ECHOED_FIELDS = slice(7, None)
_PING_SEQ_FIELD = slice(23, 25)

# The fields of a data packet
_DATA_PADDING_OFFSET = 9
_CHANNEL_OFFSET = 13
_DATA_HEADER = struct.Struct(">2xH2xHB2xBBx")
"""The sender, the sequence number, the compression model, the number of fragments, and the fragment's number."""

_SIMPLE_DATA_HEADER = re.compile(rb"\x01\x00.{6}\x00\x00[\x00\x01]\x01\x00\x00", re.DOTALL)
"""The header of a data packet that is neither compressed nor fragmented, for unicast or for broadcast."""
_HOST_AND_SEQ = struct.Struct(">2xH2xH")

_COMPRESSION_MODULES = {
    1: "zlib",
    2: "lz4.block",
    3: "lz4.block",
    4: "lzallright",
    5: "lzma",
    6: "bz2",
    7: "compression.zstd",
}
"""The Python module that implements each compression model."""

MAX_SEQ_REORDERING = 64
SEQ_WRAP_THRESHOLD = 0x8000
"""A drop in knet's sequence number means a restart only if its size is between these two limits.

A smaller drop is reordering, and a larger drop is a wraparound.
"""

MAX_STARTUP_SEQ = 16
"""A new process starts at knet sequence number 1, but a capture can miss its first few packets."""

HASH_SIZES = {"sha256": 32, "sha1": 20, "md5": 16, "sha384": 48, "sha512": 64}
"""The number of bytes that each `crypto_hash` adds to a packet."""

MAX_MESSAGE_SIZE = 1 << 16
"""The largest message that libknet supports, in bytes."""

MAX_INCOMPLETE_MESSAGES = 32
"""Maximum number of partly reassembled messages that libknet keeps for each sender."""


class KnetError(ValueError):
    """A knet packet can't be decoded. The message gives the reason in one line."""


class KnetPacket(msgspec.Struct, frozen=True, gc=False):
    """A decoded knet packet.

    Attributes:
        host: The node ID of the sender.
        control_type: The name of a control packet, such as `ping`, or empty for a data packet.
        link_id: The link that a control packet refers to.
        seq: The sequence number of the message.
        fragment_count: The number of fragments of the message.
        fragment_number: The number of this fragment, starting from 1.
        data: The decompressed message, or one fragment of a message.
        compression_model: The compression of the reassembled message, or 0 for none.
    """

    host: int
    control_type: str = ""
    link_id: int = 0
    seq: int = 0
    fragment_count: int = 1
    fragment_number: int = 0
    data: bytes = b""
    compression_model: int = 0


def peek_type(packet: bytes) -> int:
    """Read the type in the header of an unencrypted knet packet, such as `DATA` or `PING`."""
    return packet[_TYPE_OFFSET]


def is_knet_packet(payload: bytes) -> bool:
    """Return whether a UDP payload is an unencrypted knet packet, judging by its header.

    About one in 2^32 encrypted packets passes this check by chance.
    """
    if len(payload) < _MIN_PACKET_SIZE or payload[_VERSION_OFFSET] != VERSION or payload[_PADDING_OFFSET]:
        return False
    packet_type = payload[_TYPE_OFFSET]
    if packet_type in HEARTBEAT_TYPES:
        return len(payload) == _PING_SIZE
    if packet_type == DATA:
        # The padding is always 0, and corosync uses only channel 0.
        return len(payload) > _DATA_HEADER.size and payload[_DATA_PADDING_OFFSET] == payload[_CHANNEL_OFFSET] == 0
    return packet_type in CONTROL_TYPES


def unpack_simple_message(packet: bytes) -> tuple[int, int, bytes] | None:
    """Return the (sender, sequence number, message) of an unfragmented, uncompressed packet, or None for any other.

    Almost all packets are of this kind, and this function is faster than `decode_knet_packet`.
    """
    if not _SIMPLE_DATA_HEADER.match(packet):
        return None
    host, seq = _HOST_AND_SEQ.unpack_from(packet)
    return host, seq, packet[_DATA_HEADER.size :]


def decode_knet_packet(payload: bytes) -> KnetPacket:
    """Decode an unencrypted knet packet. Check the UDP payload with `is_knet_packet` first.

    Raises:
        KnetError: The fragment numbers are invalid, or the compressed data is corrupt.
    """
    packet_type = peek_type(payload)
    if packet_type != DATA:
        host = int.from_bytes(payload[_HOST_FIELD], "big")
        return KnetPacket(host, CONTROL_TYPES[packet_type], read_link_id(payload))
    host, seq, model, count, number = _DATA_HEADER.unpack_from(payload)
    is_fragment = count > 1
    lowest_number = 1 if is_fragment else 0
    if count == 0 or not lowest_number <= number <= count:
        raise KnetError(f"invalid knet fragment number: {number} of {count}")
    data = payload[_DATA_HEADER.size :]
    if not is_fragment:
        data = decompress(data, model)
    return KnetPacket(host, seq=seq, fragment_count=count, fragment_number=number, data=data, compression_model=model)


def detect_signature_size(payload: bytes) -> int:
    """Return the size in bytes of the HMAC at the end of a signed but unencrypted knet ping or pong.

    Such packets occur with `crypto_cipher: none`. The result is 0 for any other UDP payload.
    """
    size = len(payload) - _PING_SIZE
    if size not in HASH_SIZES.values():
        return 0
    is_heartbeat = peek_type(payload) in HEARTBEAT_TYPES and is_knet_packet(payload[:_PING_SIZE])
    return size if is_heartbeat else 0


def decompress(data: bytes, model: int) -> bytes:
    """Decompress the data of a knet packet. The output is limited to `MAX_MESSAGE_SIZE` bytes.

    Args:
        data: The complete compressed message, without the knet header.
        model: The compression algorithm from the header: 0 (none), 1 (zlib), 2 (lz4), 3 (lz4hc), 4 (lzo2), 5 (lzma), 6
            (bzip2), or 7 (zstd).

    Raises:
        KnetError: The model is unknown, or the data is corrupt.
        UserError: The library for the model isn't installed.
    """
    if model == 0:
        return data
    if model not in _COMPRESSION_MODULES:
        raise KnetError(f"unknown knet compression model {model}")
    module_name = _COMPRESSION_MODULES[model]
    try:
        library = import_module(module_name)
        match module_name:
            case "zlib":
                decompressed = _decompress_stream(library.decompressobj(), data)
            case "lz4.block":
                decompressed = library.decompress(data, uncompressed_size=MAX_MESSAGE_SIZE)
            case "lzallright":
                decompressed = library.LZOCompressor.decompress(data, MAX_MESSAGE_SIZE)
            case "lzma":
                decompressed = _decompress_stream(library.LZMADecompressor(), data)
            case "bz2":
                decompressed = _decompress_stream(library.BZ2Decompressor(), data)
            case _:
                decompressed = _decompress_stream(library.ZstdDecompressor(), data)
    except ImportError:
        is_built_in = module_name.partition(".")[0] in sys.stdlib_module_names
        fix = (
            "This Python was built without it, so use another one." if is_built_in else "Install totemviz[compression]."
        )
        raise UserError(f"The capture has compressed packets that need the {module_name} module. {fix}") from None
    except Exception:  # Each library raises its own exception types.
        raise KnetError(f"damaged compressed data (knet compression model {model})") from None
    return bytes(decompressed)


def _decompress_stream(decompressor: Any, data: bytes) -> bytes:
    """Return up to `MAX_MESSAGE_SIZE` decompressed bytes, or raise `EOFError` if the data is truncated."""
    decompressed: bytes = decompressor.decompress(data, MAX_MESSAGE_SIZE)
    if not decompressor.eof and len(decompressed) < MAX_MESSAGE_SIZE:
        raise EOFError("the compressed data is truncated")
    return decompressed


class KnetReassembler:
    """A reassembler for the knet fragments that one node sent to one address.

    Create one without arguments for each sender and address, and pass each data packet to `add`.
    """

    def __init__(self) -> None:
        self._incomplete: dict[int, dict[int, bytes]] = {}
        """The fragments of each incomplete message, by sequence number and then by fragment number."""

    def add(self, packet: KnetPacket) -> bytes | None:
        """Add a data packet, and return the decompressed message, or None if fragments are still missing.

        As in libknet, at most `MAX_INCOMPLETE_MESSAGES` messages wait for missing fragments.

        Raises:
            KnetError: The reassembled message can't be decompressed.
        """
        if packet.fragment_count == 1:
            return packet.data
        fragments = self._incomplete.setdefault(packet.seq, {})
        fragments[packet.fragment_number] = packet.data
        if len(fragments) < packet.fragment_count:
            if len(self._incomplete) > MAX_INCOMPLETE_MESSAGES:
                oldest_seq = next(iter(self._incomplete))
                del self._incomplete[oldest_seq]
            return None
        del self._incomplete[packet.seq]
        return decompress(b"".join(fragments[number] for number in sorted(fragments)), packet.compression_model)


def is_restart(last_seq: int, seq: int) -> bool:
    """Return whether a drop in a sender's sequence number, from `last_seq` to `seq`, means that it has restarted."""
    return MAX_SEQ_REORDERING < last_seq - seq < SEQ_WRAP_THRESHOLD


def read_ping_seq(ping: bytes) -> int:
    """Return the sequence number in a ping, which is that of the last data packet that its sender sent."""
    return int.from_bytes(ping[_PING_SEQ_FIELD], "big")


def read_link_id(packet: bytes) -> int:
    """Return the number of the link that a control packet refers to."""
    return packet[_LINK_ID_OFFSET]


def read_echoed_bytes(packet: bytes) -> bytes:
    """Return the bytes that a pong echoes from its ping. They start with the ping's timestamp."""
    return packet[_ECHOED_FIELDS]
