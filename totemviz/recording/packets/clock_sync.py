"""Clock synchronization between captures from several nodes.

A datagram that appears in two captures left one node and arrived at the other. With correct clocks, it arrives after it
was sent, in either direction. This constraint bounds the offset between the two clocks to within microseconds. If no
single offset satisfies all datagrams, a clock was set or has drifted, and a new segment with its own offset begins.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise, product
from operator import attrgetter
from typing import NamedTuple
from zlib import crc32

from totemviz.fileio.input_streams import InputSource, InputWarning, ignore_progress
from totemviz.formatting import format_time_of_day
from totemviz.recording.packets.pcap import Capture, ClockOffset
from totemviz.units import MS, SECOND, US

TIMESTAMP_JITTER_NS = 100 * US
"""How late a busy host can timestamp a frame."""

DUPLICATE_WINDOW_NS = 20 * MS
"""Identical bytes that recur after more than this time belong to a different datagram."""

MAX_NORMAL_OFFSET_NS = 100 * MS
"""Largest offset expected between synchronized clocks. Larger offsets produce a warning."""

MIN_SEGMENT_DATAGRAMS = 4
"""Minimum number of shared datagrams that establish an offset."""

SAMPLING_THRESHOLD_BYTES = 8 << 20
"""File size above which only a sample of the datagrams is compared."""

_UNBOUNDED_NS = 1 << 62


class _SharedDatagram(NamedTuple):
    """A datagram that appears in two captures.

    Attributes:
        frame: Its frame number in the capture that is being corrected.
        offset_ns: Its timestamp in that capture minus its timestamp in the other capture.
        is_incoming: Whether that capture saw it arrive, as opposed to leave.
    """

    frame: int
    offset_ns: int
    is_incoming: bool


class _CaptureIndex:
    """The timestamps of all frames in a capture, and an index of its datagrams by content."""

    def __init__(
        self,
        capture: Capture,
        offsets: Sequence[ClockOffset] = (ClockOffset(0, 0),),
        on_read: Callable[[int], object] = ignore_progress,
    ) -> None:
        self.capture = capture
        self.times_ns = array("q")
        self._seen: dict[int, tuple[int, str, str]] = {}
        source = InputSource.coerce(capture.source)
        repeated = set()
        sample_interval = 1 + source.size // SAMPLING_THRESHOLD_BYTES
        # A separate source, so that this pass doesn't count toward the progress of the main pass.
        copy = InputSource(source.path, source.name, source.mtime_s, source.content)
        copy.progress = on_read
        reader = Capture(copy)
        reader.clock_offsets = offsets
        for datagram in reader.iter_datagrams():
            self.times_ns.extend([datagram.time_ns] * (datagram.frame + 1 - len(self.times_ns)))
            if crc32(datagram.payload) % sample_interval == 0:
                key = hash((datagram.payload, datagram.source_ip, datagram.target_ip))
                first = self._seen.setdefault(key, (datagram.frame, datagram.source_ip, datagram.target_ip))
                if datagram.time_ns - self.times_ns[first[0]] > DUPLICATE_WINDOW_NS:
                    repeated.add(key)
        for key in repeated:
            del self._seen[key]

    def measure_offsets(self, other: _CaptureIndex) -> list[ClockOffset]:
        """Return the offsets of this clock from another, or an empty list if they share no datagrams.

        As a side effect, set `local_address` on both captures.
        """
        matches = sorted(
            (frame, self.times_ns[frame] - other.times_ns[other_entry[0]], source, target)
            for key, (frame, source, target) in self._seen.items()
            if (other_entry := other._seen.get(key)) is not None
        )
        arriving: Counter[tuple[str, str]] = Counter()
        last_ns: dict[tuple[str, str], int] = {}
        for _, offset_ns, source, target in matches:  # Incoming datagrams have a larger offset than outgoing ones.
            back_ns = last_ns.get((target, source), offset_ns)
            arriving[source, target] += (offset_ns > back_ns) - (offset_ns < back_ns)
            last_ns[source, target] = offset_ns
        if arriving:
            other.capture.local_address, self.capture.local_address = max(arriving, key=arriving.__getitem__)
        shared = [_SharedDatagram(frame, ns, arriving[a, b] > arriving[b, a]) for frame, ns, a, b in matches]
        return [
            *self._iter_offsets(
                [segment for segment in _split_by_offset(shared) if len(segment) >= MIN_SEGMENT_DATAGRAMS]
            )
        ]

    def _iter_offsets(self, segments: Sequence[Sequence[_SharedDatagram]]) -> Iterator[ClockOffset]:
        previous: Sequence[_SharedDatagram] = ()
        for segment in segments:
            ahead_ns = _estimate_offset(segment)
            since = 0
            if previous:  # Earlier datagrams in the same direction as the first outlier still had the old offset.
                last = max(
                    (datagram.frame for datagram in previous if datagram.is_incoming == segment[0].is_incoming),
                    default=previous[0].frame,
                )
                since = self._find_clock_step(last, segment[0].frame, ahead_ns - _estimate_offset(previous))
            yield ClockOffset(since, ahead_ns)
            previous = segment

    def _find_clock_step(self, last: int, first: int, by_ns: int) -> int:
        """Return the frame after `last`, up to `first`, whose timestamp jumps most in the direction of `by_ns`."""
        sign = 1 if by_ns > 0 else -1
        return max(range(last + 1, first + 1), key=lambda frame: sign * self._get_frame_interval_ns(frame))

    @property
    def was_set_back(self) -> bool:
        """Whether the timestamps jump backward by more than a second."""
        return any(self._get_frame_interval_ns(frame) < -SECOND for frame in range(1, len(self.times_ns)))

    def _get_frame_interval_ns(self, frame: int) -> int:
        return self.times_ns[frame] - self.times_ns[frame - 1]

    def count_disagreements(self, others: Sequence[_CaptureIndex]) -> tuple[int, int]:
        """Return (steps of this clock that others reveal, number of other clocks that differ from it)."""
        was_set = differs = 0
        for other in others:
            steps = other.measure_offsets(self)
            differs += any(abs(step.ahead_ns) > MAX_NORMAL_OFFSET_NS for step in steps)
            for before, step in pairwise(steps):
                by_ns = step.ahead_ns - before.ahead_ns
                was_set += (
                    abs(by_ns) > MAX_NORMAL_OFFSET_NS
                    and abs(other._get_frame_interval_ns(step.frame)) < abs(by_ns) // 2
                )
        return was_set, differs

    def apply_offsets(self, steps: Sequence[ClockOffset]) -> None:
        """Correct the indexed timestamps, and those of the datagrams that the capture yields later."""
        self.capture.clock_offsets = steps
        ends = [*(step.frame for step in steps[1:]), len(self.times_ns)]
        for step, end in zip(steps, ends, strict=True):
            for frame in range(step.frame, end):
                self.times_ns[frame] -= step.ahead_ns


def synchronize_clocks(
    captures: Sequence[Capture], on_read: Callable[[int], object] = ignore_progress
) -> Iterator[InputWarning]:
    """Align the captures to the clock that most of them share, and yield a warning for each bad clock.

    This sets `clock_offsets` and `local_address` on the captures, so call it before you read their datagrams. Nothing
    happens until the result is iterated. If any capture is a pipe, no clock is corrected, because a pipe can be read
    only once. `on_read` is called regularly with the number of bytes that were read since the previous call.
    """
    are_all_files = all(InputSource.coerce(capture.source).size for capture in captures)
    if len({capture.capture_point for capture in captures}) < 2 or not are_all_files:
        return
    waiting = [_CaptureIndex(capture, on_read=on_read) for capture in sorted(captures, key=attrgetter("file"))]
    reference = min(
        waiting, key=lambda file: file.count_disagreements([other for other in waiting if other is not file])
    )
    waiting.remove(reference)
    synchronized = [_CaptureIndex(reference.capture, ()) if reference.was_set_back else reference]
    while match := _find_measurable(waiting, synchronized):
        file, steps = match
        waiting.remove(file)
        synchronized.append(file)
        file.apply_offsets(steps)
        yield from _iter_clock_warnings(file, reference, steps)


def _find_measurable(
    waiting: list[_CaptureIndex], synchronized: list[_CaptureIndex]
) -> tuple[_CaptureIndex, list[ClockOffset]] | None:
    """Return a waiting capture that shares datagrams with a synchronized one, and its offsets, or else None."""
    for candidate, other in product(waiting, synchronized):
        if steps := candidate.measure_offsets(other):
            return candidate, steps
    return None


def _iter_clock_warnings(
    file: _CaptureIndex, reference: _CaptureIndex, steps: list[ClockOffset]
) -> Iterator[InputWarning]:
    ends = [*(f" until {format_time_of_day(file.times_ns[step.frame])}" for step in steps[1:]), ""]
    for (_, ahead_ns), until in zip(steps, ends, strict=True):
        if abs(ahead_ns) > MAX_NORMAL_OFFSET_NS:
            difference = f"{abs(ahead_ns) / SECOND:.1f} s {'ahead of' if ahead_ns > 0 else 'behind'}"
            message = f"The clock in the first capture is {difference} the second{until}, so its times were adjusted."
            yield InputWarning(f"{file.capture.file}, {reference.capture.file}", message, is_damage=False)


def _split_by_offset(shared: Sequence[_SharedDatagram]) -> Iterator[list[_SharedDatagram]]:
    """Split the shared datagrams into consecutive segments that each fit a single clock offset."""
    segment: list[_SharedDatagram] = []
    low_ns = -_UNBOUNDED_NS
    high_ns = _UNBOUNDED_NS
    for datagram in shared:
        low_ns, high_ns = (
            (low_ns, min(high_ns, datagram.offset_ns))
            if datagram.is_incoming
            else (max(low_ns, datagram.offset_ns), high_ns)
        )
        if low_ns - high_ns > TIMESTAMP_JITTER_NS:
            yield segment
            segment = []
            low_ns, high_ns = (
                (-_UNBOUNDED_NS, datagram.offset_ns) if datagram.is_incoming else (datagram.offset_ns, _UNBOUNDED_NS)
            )
        segment.append(datagram)
    yield segment


def _estimate_offset(segment: Sequence[_SharedDatagram]) -> int:
    """Return the offset that equalizes the latency in both directions, or 0 if it is within jitter."""
    high_ns = min((datagram.offset_ns for datagram in segment if datagram.is_incoming), default=_UNBOUNDED_NS)
    low_ns = max((datagram.offset_ns for datagram in segment if not datagram.is_incoming), default=high_ns)
    high_ns = min(high_ns, low_ns) if high_ns == _UNBOUNDED_NS else high_ns
    return 0 if low_ns - TIMESTAMP_JITTER_NS <= 0 <= high_ns + TIMESTAMP_JITTER_NS else (high_ns + low_ns) // 2
