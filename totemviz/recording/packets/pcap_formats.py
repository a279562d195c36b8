"""The two formats of capture files: classic pcap (microseconds or nanoseconds, in either byte order) and pcapng.

Timestamps are measured in ticks, and the file specifies the length of a tick. The link type identifies a frame's
link-layer header, such as Ethernet.
"""

import struct
from collections.abc import Callable, Iterator
from typing import BinaryIO

from totemviz.sentinels import MAX_TIME_NS
from totemviz.units import SECOND, US

type Record = tuple[int, int, bytes]
"""The (Unix time in nanoseconds, link type, bytes) of a captured frame."""

NO_TIMESTAMP = -1
"""The placeholder link type for a frame whose block has no timestamp. Its record reuses the previous timestamp."""

# pcapng constants
SECTION_BLOCK = 0x0A0D0D0A
INTERFACE_BLOCK = 1
PACKET_BLOCK = 6
RESOLUTION_OPTION = 9
BYTE_ORDER_MAGIC = 0x1A2B3C4D

_SIMPLE_PACKET_BLOCK = 3
_PACKET_FIELDS = {PACKET_BLOCK: "IIII", 2: "H2xIII"}
"""The interface, the two halves of the time, and the length, in the current and the obsolete kind of packet block."""
_TIME_OFFSET_OPTION = 14
_WORD_SIZE = 4
_BLOCK_HEADER_SIZE = 8
_PACKET_HEADER_SIZE = 20
_INTERFACE_HEADER_SIZE = 8
_DEFAULT_TICKS_PER_SECOND = 1_000_000
_BINARY_RESOLUTION_FLAG = 0x80
_SECTION_MAGIC = struct.pack("<I", SECTION_BLOCK)
_BYTE_ORDERS = {struct.pack(f"{byte_order}I", BYTE_ORDER_MAGIC): byte_order for byte_order in "<>"}

_PCAP_TICKS_NS = {0xA1B2C3D4: US, 0xA1B23C4D: 1}  # The length of a tick, by magic number.
_PCAP_FORMATS = {
    struct.pack(f"{byte_order}I", magic): (byte_order, tick_ns)
    for byte_order in "<>"
    for magic, tick_ns in _PCAP_TICKS_NS.items()
}
"""The (byte order, nanoseconds per tick) of a classic pcap file, by its first four bytes."""

_MAX_RECORD_SIZE = 1 << 24  # No link has larger frames, so a larger size means that the file is corrupt.
_MAX_BLOCKS_WITHOUT_PACKET = 100_000  # Real files have a few for each interface.


class CorruptCaptureError(Exception):
    """The capture file is corrupt or truncated at the current position."""


def find_record_reader(start: bytes) -> Callable[[BinaryIO], Iterator[Record]] | None:
    """Return the reader function for a file that begins with `start`, or None if the file isn't a capture.

    If the file is damaged, that function raises `CorruptCaptureError`, `struct.error`, or `IndexError`.
    """
    magic = start[:_WORD_SIZE]
    if magic in _PCAP_FORMATS:
        return _read_pcap
    return _read_pcapng if magic == _SECTION_MAGIC else None


def _read_pcap(file: BinaryIO) -> Iterator[Record]:
    byte_order, tick_ns = _PCAP_FORMATS[_read_exactly(file, _WORD_SIZE)]
    file_header = struct.Struct(f"{byte_order}16xI")
    (network,) = file_header.unpack(_read_exactly(file, file_header.size))
    link_type = network & 0xFFFF  # The upper bits give the length of the frame check sequence.
    header = struct.Struct(f"{byte_order}IIII")
    while len(header_bytes := file.read(header.size)) == header.size:
        seconds, ticks, size, original_size = header.unpack(header_bytes)
        # A wrong length could otherwise swallow whole frames unnoticed.
        if size > original_size or size > _MAX_RECORD_SIZE:
            raise CorruptCaptureError(f"The file is damaged (invalid length {size})")
        frame = file.read(size)
        if len(frame) < size:
            break
        yield seconds * SECOND + ticks * tick_ns, link_type, frame
    if header_bytes:  # The file ends inside a record.
        raise CorruptCaptureError("The file is truncated or damaged")


def _read_pcapng(file: BinaryIO) -> Iterator[Record]:
    """Yield the packets of a pcapng file. Each section has its own byte order and interfaces."""
    byte_order = "<"
    time_ns = 0
    interfaces: list[tuple[int, int, int]] = []
    blocks_since_packet = 0
    while header := _read_exactly(file, _BLOCK_HEADER_SIZE, allow_eof=True):
        blocks_since_packet += 1
        if blocks_since_packet > _MAX_BLOCKS_WITHOUT_PACKET:
            raise CorruptCaptureError("The file is damaged (too many blocks without a packet)")
        if header.startswith(_SECTION_MAGIC):
            byte_order = _BYTE_ORDERS.get(_read_exactly(file, _WORD_SIZE), "<")
            interfaces = []
            _, size = struct.unpack(f"{byte_order}II", header)
            _read_exactly(file, size - _BLOCK_HEADER_SIZE - _WORD_SIZE)
            continue
        block_type, size = struct.unpack(f"{byte_order}II", header)
        body = _read_exactly(file, size - _BLOCK_HEADER_SIZE)
        if body[-_WORD_SIZE:] != header[-_WORD_SIZE:]:  # Each block repeats its length at its end.
            raise CorruptCaptureError(f"The file is damaged (invalid length {size})")
        if block_type == INTERFACE_BLOCK:
            interfaces.append(_parse_interface_block(body, byte_order))
        elif block_type == _SIMPLE_PACKET_BLOCK:
            blocks_since_packet = 0
            yield time_ns, NO_TIMESTAMP, b""
        elif fields := _PACKET_FIELDS.get(block_type):
            interface, ticks_high, ticks_low, length = struct.unpack_from(byte_order + fields, body)
            link_type, ticks_per_second, offset_s = interfaces[interface]
            time_ns = (ticks_high << 32 | ticks_low) * SECOND // ticks_per_second + offset_s * SECOND
            frame_end = _PACKET_HEADER_SIZE + length
            if not 0 <= time_ns < MAX_TIME_NS or frame_end > len(body):
                raise CorruptCaptureError("The file is damaged (invalid record)")
            blocks_since_packet = 0
            yield time_ns, link_type, body[_PACKET_HEADER_SIZE:frame_end]


def _parse_interface_block(body: bytes, byte_order: str) -> tuple[int, int, int]:
    """Return the (link type, ticks per second, seconds to add to each time) of an interface description block."""
    ticks_per_second = _DEFAULT_TICKS_PER_SECOND
    offset_s = 0
    (link_type,) = struct.unpack_from(f"{byte_order}H", body)
    option_header = struct.Struct(f"{byte_order}HH")
    options_end = len(body) - _WORD_SIZE
    offset = _INTERFACE_HEADER_SIZE
    while offset + option_header.size <= options_end:
        code, length = option_header.unpack_from(body, offset)
        offset += option_header.size
        if code == RESOLUTION_OPTION:
            ticks_per_second = _decode_resolution(body[offset])
        elif code == _TIME_OFFSET_OPTION:
            (offset_s,) = struct.unpack_from(f"{byte_order}q", body, offset)
        padding = -length % _WORD_SIZE
        offset += length + padding
    return link_type, ticks_per_second, offset_s


def _decode_resolution(exponent: int) -> int:
    """Return the number of ticks per second. The base is 2 if the exponent's top bit is set, and 10 otherwise."""
    if exponent & _BINARY_RESOLUTION_FLAG:
        return 1 << (exponent - _BINARY_RESOLUTION_FLAG)
    return int(10**exponent)


def _read_exactly(file: BinaryIO, size: int, *, allow_eof: bool = False) -> bytes:
    """Read exactly `size` bytes. If `allow_eof` is true, return no bytes at the end of the file."""
    if not 0 <= size <= _MAX_RECORD_SIZE:
        raise CorruptCaptureError(f"The file is damaged (invalid length {size})")
    data = file.read(size)
    is_allowed_eof = allow_eof and not data
    if len(data) < size and not is_allowed_eof:
        raise CorruptCaptureError("The file is truncated or damaged")
    return data
