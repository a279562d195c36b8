"""Capture files: from the bytes of a pcap or pcapng file to UDP datagrams, and nothing about what they mean.

Read are classic pcap (micro- and nanoseconds, both byte orders) and pcapng, plain or packed, from a file or through a
pipe: datagrams are given as they come. What is in a frame is the business of ``frames``. Times stay integers. Damage
never hides: a file that is no capture raises ``CaptureError``; one that ends in the middle keeps what came before and
adds a line to ``warnings``; datagrams of which only the beginning was captured are counted.
"""

from __future__ import annotations

import re
import struct
from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import merge
from pathlib import Path
from typing import BinaryIO, NamedTuple, TypeAlias

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.filetypes import what_is
from totemviz.fileio.streams import PackedError, Source
from totemviz.replay.capture.frames import Frames
from totemviz.units import SECOND

_Record: TypeAlias = tuple[int, int, bytes]  # time in nanoseconds, link type, the bytes of the frame

_TIME_MAX_NS = 1 << 62  # the year 2116
_RECORD_SIZE_MAX = 1 << 24  # no link has frames like that: the file is damaged
_TELL_EVERY = 2048
_TOLD_MAX = 5
_HEADER_SIZE = 8  # of a UDP datagram


class CaptureError(UserError):
    """A file that cannot be read as a capture: one line that names file, place and mend."""


class Datagram(msgspec.Struct, frozen=True, gc=False):
    """One whole UDP datagram. ``time_ns`` is the wall clock, ``frame`` counts the file's frames from 1."""

    time_ns: int
    source_ip: str
    source_port: int
    target_ip: str
    target_port: int
    payload: bytes
    file: str
    frame: int


class AheadSince(NamedTuple):
    """From a frame on the clock of a capture is so far ahead of the one that all are brought to."""

    frame: int
    ahead_ns: int


class Capture:
    """One capture, read once from beginning to end by ``datagrams``.

    ``cut`` counts the datagrams of which only the beginning was captured, by UDP port; ``cut_at``: so many bytes.
    ``ahead``: by what its times are set right; ``made_at``: the address it was made at, if another capture shows it.
    """

    ahead: Sequence[AheadSince] = ()
    made_at = ""

    def __init__(self, path: Path | str | Source) -> None:
        self.source = path
        self.file = path.name if isinstance(path, Source) else str(path)
        self.frames = 0
        self.cut: Counter[int] = Counter()
        self.cut_at = 0
        self.warnings: list[str] = []

    @property
    def place(self) -> str:
        """Where it was captured: tcpdump -C numbers the parts of a ring buffer behind the name, and they are one."""
        return re.sub(r"(?<=cap)\d+", "", self.file)

    def datagrams(self) -> Iterator[Datagram]:
        """The UDP datagrams in the order of the file.

        Raises CaptureError if the file cannot be opened, is empty, or is no capture.
        """
        file, first_ns, last_ns, frames = self.file, 0, 0, Frames()
        ahead_ns, steps = 0, [*self.ahead]
        for shown_ns, link_type, frame in self._records():
            self.frames += 1
            if not self.frames % _TELL_EVERY:
                self._open.report()
            if steps and self.frames >= steps[0].frame:
                ahead_ns = steps.pop(0).ahead_ns
            if last_ns - (time_ns := shown_ns - ahead_ns) > SECOND and not self.ahead:
                ahead_ns -= self._went_back(last_ns - time_ns, is_set=time_ns > first_ns)
                time_ns = shown_ns - ahead_ns
            first_ns, last_ns = first_ns or time_ns, time_ns
            found = frames.udp_in(link_type, frame)
            if found is None:
                continue
            (source, source_port, target, target_port), data, at = found
            size = data[at + 4] << 8 | data[at + 5] or len(data) - at  # 0: segmentation offload
            if at + size > len(data):
                self.cut[target_port] += 1
                self.cut_at = max(self.cut_at, len(frame))
                continue
            payload = data[at + _HEADER_SIZE : at + size]
            yield Datagram(time_ns, source, source_port, target, target_port, payload, file, self.frames)

    def _went_back(self, by_ns: int, *, is_set: bool) -> int:
        """By how much the clock was set back; 0 if frames are in disorder, as in files that were joined."""
        so = "the clock was set; its times go on" if is_set else "out of order; frames are taken by their times"
        if len(self.warnings) < _TOLD_MAX:
            back = f"the time goes back by {by_ns / SECOND:.3f} s"
            self.warnings.append(f"{self.file}: frame {self.frames}: {back}: {so}")
        return by_ns if is_set else 0

    def _records(self) -> Iterator[_Record]:
        try:
            with Source.of(self.source) as self._open:
                yield from self._parsed(self._open)
        except OSError as error:
            raise CaptureError(f"{self.file}: {error.strerror}; check the path and its permissions") from None

    def _parsed(self, source: Source) -> Iterator[_Record]:
        try:
            start = source.file.peek(200)[:200]
        except PackedError:
            raise CaptureError(f"{self.file}: packed, and damaged from its beginning; copy it again") from None
        if start[:4] not in (*_CLASSIC, _SECTION_MAGIC):
            raise CaptureError(what_is(start).of(self.file))
        try:
            yield from (_classic if start[:4] in _CLASSIC else _pcapng)(source.file)
        except (_DamageError, PackedError, struct.error, IndexError) as error:
            damage = str(error) if isinstance(error, _DamageError) else "the file is damaged"
            self.warnings.append(
                f"{self.file}: {damage} after frame {self.frames}; what comes before was read; copy the file again or"
                " let tcpdump finish"
            )


def in_order(captures: Sequence[Capture]) -> Iterator[tuple[int, Datagram]]:
    """The datagrams of several files as they come, in order of time, each with the number of its place."""
    places: dict[str, int] = {}

    def placed(capture: Capture) -> Iterator[tuple[int, Datagram]]:
        place = places.setdefault(capture.place, len(places))
        return ((place, datagram) for datagram in capture.datagrams())

    return merge(*map(placed, captures), key=lambda item: item[1].time_ns)


class _DamageError(Exception):
    """The file stops making sense where it was read last."""


def _take(file: BinaryIO, size: int, *, may_end: bool = False) -> bytes:
    """So many bytes; nothing at the end of the file, if it may end here."""
    if not 0 <= size <= _RECORD_SIZE_MAX:
        raise _DamageError(f"impossible length {size}")
    data = file.read(size)
    if len(data) < size and (data or not may_end):
        raise _DamageError("the file is cut")
    return data


_CLASSIC = {
    struct.pack(f"{order}I", magic): (order, tick_ns)
    for order in "<>"
    for magic, tick_ns in ((0xA1B2C3D4, 1000), (0xA1B23C4D, 1))
}
"""First four bytes of a classic file: its byte order, and what its times count."""


def _classic(file: BinaryIO) -> Iterator[_Record]:
    order, tick_ns = _CLASSIC[_take(file, 4)]
    (network,) = struct.unpack(f"{order}16xI", _take(file, 20))
    link_type = network & 0xFFFF  # above it: the length of a frame check sequence
    header = struct.Struct(f"{order}IIII")
    while len(head := file.read(header.size)) == header.size:
        seconds, ticks, size, _ = header.unpack(head)
        if size > _RECORD_SIZE_MAX:
            raise _DamageError(f"impossible length {size}")
        if len(frame := file.read(size)) < size:
            break
        yield seconds * SECOND + ticks * tick_ns, link_type, frame
    if head:
        raise _DamageError("the file is cut")


_SECTION_MAGIC = b"\x0a\x0d\x0d\x0a"
_INTERFACE, _PACKET = 1, 6
_RESOLUTION = 9
_ORDERS = {b"\x4d\x3c\x2b\x1a": "<", b"\x1a\x2b\x3c\x4d": ">"}


def _pcapng(file: BinaryIO) -> Iterator[_Record]:
    """The packets of all sections and interfaces; each section has a byte order and interfaces of its own."""
    order = "<"
    interfaces: list[tuple[int, int]] = []
    while head := _take(file, 8, may_end=True):
        if head[:4] == _SECTION_MAGIC:
            order, interfaces = _ORDERS.get(_take(file, 4), "<"), []
            (size,) = struct.unpack(f"{order}4xI", head)
            _take(file, size - 12)
            continue
        kind, size = struct.unpack(f"{order}II", head)
        body = _take(file, size - 8)
        if kind == _INTERFACE:
            interfaces.append(_interface(body, order))
        elif kind == _PACKET:
            number, high, low, length = struct.unpack_from(f"{order}IIII", body)
            link_type, ticks_per_second = interfaces[number]
            time_ns = (high << 32 | low) * SECOND // ticks_per_second
            if time_ns >= _TIME_MAX_NS or length > len(body) - 20:
                raise _DamageError("damaged record")
            yield time_ns, link_type, body[20 : 20 + length]


def _interface(body: bytes, order: str) -> tuple[int, int]:
    """Link type, and ticks per second."""
    (link_type,), at = struct.unpack_from(f"{order}H", body), 8
    while at + 4 <= len(body) - 4:
        code, length = struct.unpack_from(f"{order}HH", body, at)
        if code == _RESOLUTION:  # a power of ten, or of two if the top bit is set
            exponent = body[at + 4]
            return link_type, 1 << (exponent & 0x7F) if exponent & 0x80 else int(10**exponent)
        at += 4 + length + -length % 4
    return link_type, 1_000_000
