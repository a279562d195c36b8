"""Reading of UDP datagrams from pcap and pcapng files.

The reader supports classic pcap (microseconds or nanoseconds, in either byte order) and pcapng. The input can be
compressed, and can be a file or a pipe. Datagrams are yielded as they are read, with integer timestamps.
`udp_extraction` decodes the frames.

Damage is always reported. A file that isn't a capture raises `CaptureError`. A truncated file yields the frames before
the damage and adds a warning. Datagrams that were only partly captured are counted.
"""

from __future__ import annotations

import re
import struct
from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import repeat
from pathlib import Path
from typing import BinaryIO, NamedTuple, TypeAlias

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.filetypes import detect_file_type
from totemviz.fileio.input_streams import DecompressionError, InputSource, InputWarning
from totemviz.recording.packets.udp_extraction import FrameDecoder
from totemviz.units import SECOND

_Record: TypeAlias = tuple[int, int, bytes]  # (time in nanoseconds, link type, frame bytes)

_MAX_TIME_NS = 1 << 62  # The year 2116.
_MAX_RECORD_SIZE = 1 << 24  # No link has larger frames, so a larger size means that the file is corrupt.
_PROGRESS_INTERVAL_FRAMES = 2048
_MAX_CLOCK_WARNINGS = 5
_UDP_HEADER_SIZE = 8
_UDP_LENGTH = struct.Struct(">4xH")


class CaptureError(UserError):
    """A file can't be read as a capture. The one-line message names the file, the problem, and the fix."""


class CapturedDatagram(msgspec.Struct, frozen=True, gc=False):
    """A complete UDP datagram from a capture, with its source and target IP addresses and ports.

    Attributes:
        time_ns: The Unix time at which it was captured, after any clock correction.
        payload: The data after the UDP header.
        file: The name of the capture file.
        frame: The number of the frame in that file, starting from 1.
    """

    time_ns: int
    source_ip: str
    source_port: int
    target_ip: str
    target_port: int
    payload: bytes
    file: str
    frame: int


class ClockOffset(NamedTuple):
    """The clock error of a capture: from frame number `frame` onward, its timestamps are `ahead_ns` too late.

    The error is measured against the capture that serves as the reference clock, and can be negative.
    """

    frame: int
    ahead_ns: int


class Capture:
    """A capture file or pipe, which `iter_datagrams` reads once from start to end.

    Args:
        path: The pcap or pcapng file, which can be compressed.

    Attributes:
        clock_offsets: The corrections to apply to the timestamps.
        local_address: The IP address of the capturing host, if another capture reveals it.
        frames: The number of frames read so far.
        truncated: The number of partly captured datagrams, by target port.
        unfinished: The number of datagrams with missing IP fragments, by target port.
        snapshot_length: The size in bytes at which frames were truncated, or 0.
        warnings: Messages about damage and clock jumps.
    """

    clock_offsets: Sequence[ClockOffset] = ()
    local_address = ""

    def __init__(self, path: Path | str | InputSource) -> None:
        self.source = path
        self.file = path.name if isinstance(path, InputSource) else str(path)
        self.frames = 0
        self.truncated: Counter[int] = Counter()
        self.unfinished: Counter[int] = Counter()
        self.snapshot_length = 0
        self.warnings: list[InputWarning] = []

    @property
    def capture_point(self) -> str:
        """The file name without the number that `tcpdump -C` appends, so that rotated files share it."""
        return re.sub(r"(?<=cap)\d+", "", self.file)

    def iter_datagrams(self) -> Iterator[CapturedDatagram]:
        """Yield the UDP datagrams in file order.

        Datagrams that were only partly captured are skipped and counted in `truncated`. If the file is damaged, reading
        stops there, and an entry is added to `warnings`.

        Raises:
            CaptureError: The file can't be opened, is empty, or isn't a capture.
        """
        file = self.file
        first_ns = 0
        last_ns = 0
        decoder = FrameDecoder()
        self.unfinished = decoder.fragments.unfinished
        ahead_ns = 0
        steps = [*self.clock_offsets]
        for raw_time_ns, link_type, frame in self._read_records():
            self.frames += 1
            if not self.frames % _PROGRESS_INTERVAL_FRAMES:
                self._open_source.report_progress()
            if steps and self.frames >= steps[0].frame:
                ahead_ns = steps.pop(0).ahead_ns
            if last_ns - (time_ns := raw_time_ns - ahead_ns) > SECOND and not self.clock_offsets:
                ahead_ns -= self._handle_backward_jump(last_ns - time_ns, was_clock_set=time_ns > first_ns)
                time_ns = raw_time_ns - ahead_ns
            first_ns = first_ns or time_ns
            last_ns = time_ns
            udp = decoder.extract_udp(link_type, frame)
            if udp is None:
                continue
            (source, source_port, target, target_port), data, offset = udp
            try:
                (stated_size,) = _UDP_LENGTH.unpack_from(data, offset)
            except struct.error:
                continue  # The frame ends inside the UDP header.
            size = stated_size or len(data) - offset  # The stated size is 0 with segmentation offload.
            if offset + size > len(data):
                self.truncated[target_port] += 1
                self.snapshot_length = max(self.snapshot_length, len(frame))
                continue
            payload = data[offset + _UDP_HEADER_SIZE : offset + size]
            yield CapturedDatagram(time_ns, source, source_port, target, target_port, payload, file, self.frames)

    def _handle_backward_jump(self, by_ns: int, *, was_clock_set: bool) -> int:
        """Warn that the timestamps jumped backward, and return the correction to apply.

        The correction is 0 if the frames are only out of order, as in concatenated files.
        """
        explanation = (
            "The clock was probably set, so the later times were adjusted."
            if was_clock_set
            else "The frames are out of order, so they were sorted by time."
        )
        if len(self.warnings) < _MAX_CLOCK_WARNINGS:
            message = f"The time goes back by {by_ns / SECOND:.3f} s at frame {self.frames}. {explanation}"
            self.warnings.append(InputWarning(self.file, message, is_damage=False))
        return by_ns if was_clock_set else 0

    def _read_records(self) -> Iterator[_Record]:
        try:
            with InputSource.coerce(self.source) as self._open_source:
                yield from self._parse_records(self._open_source)
        except OSError as error:
            raise CaptureError(f"{self.file}: {error.strerror}. Check the path and its permissions.") from None

    def _parse_records(self, source: InputSource) -> Iterator[_Record]:
        try:
            start = source.file.peek(200)[:200]
        except DecompressionError:
            raise CaptureError(f"{self.file}: The compressed data is damaged. Copy the file again.") from None
        if start[:4] not in (*_PCAP_FORMATS, _SECTION_MAGIC):
            raise CaptureError(detect_file_type(start).format_mismatch(self.file))
        try:
            yield from (_read_pcap if start[:4] in _PCAP_FORMATS else _read_pcapng)(source.file)
        except (_CorruptCaptureError, DecompressionError, struct.error, IndexError) as error:
            damage = str(error) if isinstance(error, _CorruptCaptureError) else "The file is damaged"
            message = f"{damage} after frame {self.frames}, so the rest of the capture is missing."
            fix = "Copy the file again, and make sure that tcpdump has stopped before you do."
            self.warnings.append(InputWarning(self.file, f"{message} {fix}"))


def merge_captures(captures: Sequence[Capture]) -> Iterator[tuple[int, CapturedDatagram]]:
    """Merge the datagrams of several captures lazily, in time order.

    Returns:
        An iterator over (capture point, datagram). A capture point is a number, counting from 0, for the place where a
        capture was made. Each file has its own, except that the rotated files of one `tcpdump` share a number.
    """
    point_numbers: dict[str, int] = {}

    def tag_with_capture_point(capture: Capture) -> Iterator[tuple[int, CapturedDatagram]]:
        point_number = point_numbers.setdefault(capture.capture_point, len(point_numbers))
        return zip(repeat(point_number), capture.iter_datagrams())

    return merge(*map(tag_with_capture_point, captures), key=lambda item: item[1].time_ns)


class _CorruptCaptureError(Exception):
    """The capture file is corrupt or truncated at the current position."""


def _read_exactly(file: BinaryIO, size: int, *, allow_eof: bool = False) -> bytes:
    """Read exactly `size` bytes. If `allow_eof` is true, return no bytes at the end of the file."""
    if not 0 <= size <= _MAX_RECORD_SIZE:
        raise _CorruptCaptureError(f"The file is damaged (invalid length {size})")
    data = file.read(size)
    if len(data) < size and (data or not allow_eof):
        raise _CorruptCaptureError("The file is truncated or damaged")
    return data


_PCAP_FORMATS = {
    struct.pack(f"{order}I", magic): (order, tick_ns)
    for order in "<>"
    for magic, tick_ns in ((0xA1B2C3D4, 1000), (0xA1B23C4D, 1))
}
"""The (byte order, nanoseconds per tick) of a classic pcap file, by its first four bytes."""


def _read_pcap(file: BinaryIO) -> Iterator[_Record]:
    order, tick_ns = _PCAP_FORMATS[_read_exactly(file, 4)]
    (network,) = struct.unpack(f"{order}16xI", _read_exactly(file, 20))
    link_type = network & 0xFFFF  # The upper bits give the length of the frame check sequence.
    header = struct.Struct(f"{order}IIII")
    while len(header_bytes := file.read(header.size)) == header.size:
        seconds, ticks, size, original_size = header.unpack(header_bytes)
        # A wrong length could otherwise swallow whole frames unnoticed.
        if size > original_size or size > _MAX_RECORD_SIZE:
            raise _CorruptCaptureError(f"The file is damaged (invalid length {size})")
        if len(frame := file.read(size)) < size:
            break
        yield seconds * SECOND + ticks * tick_ns, link_type, frame
    if header_bytes:
        raise _CorruptCaptureError("The file is truncated or damaged")


_SECTION_MAGIC = b"\x0a\x0d\x0d\x0a"
_INTERFACE = 1
_PACKET = 6
_RESOLUTION = 9
_BYTE_ORDERS = {b"\x4d\x3c\x2b\x1a": "<", b"\x1a\x2b\x3c\x4d": ">"}


def _read_pcapng(file: BinaryIO) -> Iterator[_Record]:
    """Yield the packets of a pcapng file. Each section has its own byte order and interfaces."""
    order = "<"
    interfaces: list[tuple[int, int]] = []
    while header_bytes := _read_exactly(file, 8, allow_eof=True):
        if header_bytes[:4] == _SECTION_MAGIC:
            order = _BYTE_ORDERS.get(_read_exactly(file, 4), "<")
            interfaces = []
            (size,) = struct.unpack(f"{order}4xI", header_bytes)
            _read_exactly(file, size - 12)
            continue
        kind, size = struct.unpack(f"{order}II", header_bytes)
        body = _read_exactly(file, size - 8)
        if body[-4:] != header_bytes[4:]:  # Each block repeats its length at its end.
            raise _CorruptCaptureError(f"The file is damaged (invalid length {size})")
        if kind == _INTERFACE:
            interfaces.append(_parse_interface_block(body, order))
        elif kind == _PACKET:
            number, high, low, length = struct.unpack_from(f"{order}IIII", body)
            link_type, ticks_per_second = interfaces[number]
            time_ns = (high << 32 | low) * SECOND // ticks_per_second
            if time_ns >= _MAX_TIME_NS or length > len(body) - 20:
                raise _CorruptCaptureError("The file is damaged (invalid record)")
            yield time_ns, link_type, body[20 : 20 + length]


def _parse_interface_block(body: bytes, order: str) -> tuple[int, int]:
    """Return the (link type, ticks per second) of an interface description block."""
    (link_type,) = struct.unpack_from(f"{order}H", body)
    offset = 8
    while offset + 4 <= len(body) - 4:
        code, length = struct.unpack_from(f"{order}HH", body, offset)
        if code == _RESOLUTION:  # A power of ten, or a power of two if the top bit is set.
            exponent = body[offset + 4]
            return link_type, 1 << (exponent & 0x7F) if exponent & 0x80 else int(10**exponent)
        offset += 4 + length + -length % 4
    return link_type, 1_000_000
