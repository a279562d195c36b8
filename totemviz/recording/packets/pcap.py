"""Reading of UDP datagrams from pcap and pcapng files.

The input can be compressed, and can be a file or a pipe. Datagrams are yielded as they are read, with integer
timestamps. `pcap_formats` splits a file into frames, and `udp_extraction` decodes them.

Damage is always reported. A file that isn't a capture raises `CaptureError`. A truncated file yields the frames before
the damage and adds a warning. Unreadable packets are counted by their likely cause.
"""

import re
import struct
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import repeat
from pathlib import Path
from typing import NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.input_streams import DecompressionError, InputSource, InputWarning
from totemviz.filetypes.detection import detect_file_type
from totemviz.recording.packets.pcap_formats import CorruptCaptureError, Record, find_record_reader
from totemviz.recording.packets.udp_extraction import UDP_HEADER_SIZE, FrameDecoder
from totemviz.recording.packets.unreadable_packets import (
    MAX_UNREADABLE_RUN,
    Obstacle,
    UnreadableCounter,
    UnreadablePacket,
)
from totemviz.units import SECOND

_PROGRESS_INTERVAL_FRAMES = 2048
_MAX_CLOCK_WARNINGS = 5
_DETECTION_BYTES = 200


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
        file: The name of the file.
        clock_offsets: The corrections to apply to the timestamps.
        local_address: The IP address of the capturing host, if another capture reveals it.
        frames: The number of frames read so far.
        unreadable: The packets that can't be used although they might be UDP.
        is_abandoned: Whether reading stopped before the end, because too many packets were of no use.
        warnings: Messages about damage and clock jumps.
    """

    clock_offsets: Sequence[ClockOffset] = ()
    local_address = ""
    is_abandoned = False

    def __init__(self, path: Path | str | InputSource) -> None:
        self.source = path
        self.file = path.name if isinstance(path, InputSource) else str(path)
        self.frames = 0
        self.unreadable = UnreadableCounter()
        self.warnings: list[InputWarning] = []

    def copy(self) -> Capture:
        """Return an unread capture of the same file for a separate pass, or raise `CaptureError` if it is missing."""
        try:
            self.source = InputSource.coerce(self.source)  # Both passes must share a pipe.
            return Capture(self.source.copy())
        except OSError as error:
            raise self._describe_os_error(error) from None

    @property
    def capture_point(self) -> str:
        """The file name without the number that `tcpdump -C` appends, so that rotated files share it."""
        return re.sub(r"(?<=cap)\d+", "", self.file)

    def iter_datagrams(self, max_frames: int | None = None) -> Iterator[CapturedDatagram]:
        """Yield the UDP datagrams in file order. After `max_frames` frames, the capture is abandoned.

        If the file is damaged, reading stops there, and an entry is added to `warnings`.

        Raises:
            CaptureError: The file can't be opened, is empty, or isn't a capture.
        """
        file = self.file
        first_ns = 0
        last_ns = 0
        decoder = FrameDecoder(self.unreadable)
        ahead_ns = 0  # The current clock error.
        upcoming_offsets = list(self.clock_offsets)
        for raw_time_ns, link_type, frame in self._read_records():
            if self.frames == max_frames or self.unreadable.run_length >= MAX_UNREADABLE_RUN:
                self.is_abandoned = True
                break
            self.frames += 1
            if self.frames % _PROGRESS_INTERVAL_FRAMES == 0:
                self._open_source.report_progress()

            if upcoming_offsets and self.frames >= upcoming_offsets[0].frame:
                ahead_ns = upcoming_offsets.pop(0).ahead_ns
            time_ns = raw_time_ns - ahead_ns
            has_jumped_back = last_ns - time_ns > SECOND
            if has_jumped_back and not self.clock_offsets:  # Offsets from other captures already correct the jump.
                # A jump to before the first frame suggests concatenated files instead of a clock change.
                ahead_ns -= self._handle_backward_jump(last_ns - time_ns, was_clock_set=time_ns > first_ns)
                time_ns = raw_time_ns - ahead_ns
            first_ns = first_ns or time_ns
            last_ns = time_ns

            udp = decoder.extract_udp(self.frames, link_type, frame)
            if udp is None:
                continue
            (source, source_port, target, target_port), data, offset = udp
            stated_size = int.from_bytes(data[offset + 4 : offset + 6])
            size = stated_size or len(data) - offset  # The stated size is 0 with segmentation offload.
            if offset + size > len(data) or offset + UDP_HEADER_SIZE > len(data):
                self.unreadable.add(UnreadablePacket(self.frames, Obstacle.TRUNCATED, len(frame), target_port))
                continue
            payload = data[offset + UDP_HEADER_SIZE : offset + size]
            yield CapturedDatagram(time_ns, source, source_port, target, target_port, payload, file, self.frames)
        decoder.finish()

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

    def _read_records(self) -> Iterator[Record]:
        try:
            with InputSource.coerce(self.source) as self._open_source:
                yield from self._start_reading(self._open_source)
        except OSError as error:
            raise self._describe_os_error(error) from None
        except CorruptCaptureError as error:
            self._warn_of_damage(str(error))
        except DecompressionError, struct.error, IndexError:
            self._warn_of_damage("The file is damaged")

    def _describe_os_error(self, error: OSError) -> CaptureError:
        return CaptureError(f"{self.file}: {error.strerror}. Check the path and its permissions.")

    def _start_reading(self, source: InputSource) -> Iterator[Record]:
        """Detect the format of the file, and return an iterator over its records."""
        try:
            start = source.file.peek(_DETECTION_BYTES)[:_DETECTION_BYTES]
        except DecompressionError:
            raise CaptureError(f"{self.file}: The compressed data is damaged. Copy the file again.") from None
        read_records = find_record_reader(start)
        if read_records is None:
            raise CaptureError(detect_file_type(start).format_mismatch(self.file))
        return read_records(source.file)

    def _warn_of_damage(self, damage: str) -> None:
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

    def get_time_ns(tagged: tuple[int, CapturedDatagram]) -> int:
        _, datagram = tagged
        return datagram.time_ns

    return merge(*map(tag_with_capture_point, captures), key=get_time_ns)
