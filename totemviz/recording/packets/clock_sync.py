"""Clock synchronization between captures from several nodes.

A datagram that appears in two captures left one node and arrived at the other. With correct clocks, it arrives after it
was sent, in either direction. This constraint bounds the offset between the two clocks to within microseconds. If no
single offset satisfies all datagrams, a clock was set or has drifted, and a new segment with its own offset begins.
"""

from array import array
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise, product, zip_longest
from operator import attrgetter
from zlib import crc32

import msgspec

from totemviz.fileio.input_streams import InputSource, InputWarning, ignore_progress
from totemviz.formatting import format_time_of_day
from totemviz.recording.packets.pcap import Capture, ClockOffset
from totemviz.sentinels import MAX_TIME_NS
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

_NO_OFFSET = ClockOffset(frame=0, ahead_ns=0)


class _SharedDatagram(msgspec.Struct, gc=False):
    """A datagram that appears in two captures.

    Attributes:
        frame: Its frame number in the capture that is being corrected.
        offset_ns: Its timestamp in that capture minus its timestamp in the other capture.
        is_incoming: Whether that capture saw it arrive, as opposed to leave.
    """

    frame: int
    offset_ns: int
    is_incoming: bool


class _Sighting(msgspec.Struct, gc=False):
    """The frame number and the IP addresses of a datagram in one capture."""

    frame: int
    source: str
    target: str


class _CaptureIndex:
    """The timestamps of all frames in a capture, and an index of its datagrams by content.

    Args:
        capture: The capture, which is read in a separate pass.
        offsets: The corrections to apply while reading. The default keeps all timestamps as they are. If `offsets` is
            empty, `Capture` corrects backward jumps.
        on_read: Called regularly with the number of bytes that were read since the previous call.

    Attributes:
        times_ns: The Unix time of each frame, by frame number.
    """

    def __init__(
        self,
        capture: Capture,
        offsets: Sequence[ClockOffset] = (_NO_OFFSET,),
        on_read: Callable[[int], object] = ignore_progress,
    ) -> None:
        self.capture = capture
        self.times_ns = array("q")
        self._sightings: dict[int, _Sighting] = {}
        """The sampled datagrams that occur only once, by a hash of their content."""

        # A separate source, so that this pass doesn't count toward the progress of the main pass.
        source = InputSource.coerce(capture.source).copy()
        source.progress = on_read
        reader = Capture(source)
        reader.clock_offsets = offsets
        self._read(reader, sample_interval=1 + source.size // SAMPLING_THRESHOLD_BYTES)

    def _read(self, reader: Capture, sample_interval: int) -> None:
        repeated_keys = set()
        for datagram in reader.iter_datagrams():
            # A frame without a datagram gets the time of the next datagram.
            new_frames = datagram.frame + 1 - len(self.times_ns)
            self.times_ns.extend([datagram.time_ns] * new_frames)
            # The sample depends on the content, so that all captures select the same datagrams.
            if crc32(datagram.payload) % sample_interval == 0:
                key = hash((datagram.payload, datagram.source_ip, datagram.target_ip))
                sighting = _Sighting(datagram.frame, datagram.source_ip, datagram.target_ip)
                first = self._sightings.setdefault(key, sighting)
                if datagram.time_ns - self.times_ns[first.frame] > DUPLICATE_WINDOW_NS:
                    repeated_keys.add(key)
        for key in repeated_keys:
            del self._sightings[key]

    def measure_offsets(self, other: _CaptureIndex) -> list[ClockOffset]:
        """Return the offsets of this clock from another, or an empty list if they share no datagrams.

        As a side effect, set `local_address` on both captures.
        """
        matches = []
        for key, sighting in self._sightings.items():
            if other_sighting := other._sightings.get(key):
                matches.append((sighting, self.times_ns[sighting.frame] - other.times_ns[other_sighting.frame]))

        scores = _score_directions(matches)
        if scores:
            incoming_direction = max(scores, key=scores.__getitem__)
            other.capture.local_address, self.capture.local_address = incoming_direction  # (source, target)

        shared = []
        for sighting, offset_ns in matches:
            is_incoming = scores[sighting.source, sighting.target] > scores[sighting.target, sighting.source]
            shared.append(_SharedDatagram(sighting.frame, offset_ns, is_incoming))
        segments = [segment for segment in _split_by_offset(shared) if len(segment) >= MIN_SEGMENT_DATAGRAMS]
        return list(self._iter_offsets(segments))

    def _iter_offsets(self, segments: Sequence[Sequence[_SharedDatagram]]) -> Iterator[ClockOffset]:
        """Yield the offset of each segment, with the frame from which it applies."""
        previous: Sequence[_SharedDatagram] = ()
        for segment in segments:
            ahead_ns = _estimate_offset(segment)
            since_frame = 0
            if previous:
                # Earlier datagrams in the same direction as the first outlier still had the old offset.
                outlier = segment[0]
                old_frames = (datagram.frame for datagram in previous if datagram.is_incoming == outlier.is_incoming)
                last_old_frame = max(old_frames, default=previous[0].frame)
                step_ns = ahead_ns - _estimate_offset(previous)
                since_frame = self._find_clock_step(last_old_frame, outlier.frame, step_ns)
            yield ClockOffset(since_frame, ahead_ns)
            previous = segment

    def _find_clock_step(self, after_frame: int, until_frame: int, step_ns: int) -> int:
        """Within a range of frames, return the frame whose timestamp jumps the most in the direction of `step_ns`."""
        frames = range(after_frame + 1, until_frame + 1)
        if step_ns > 0:
            return max(frames, key=self._get_frame_interval_ns)
        return min(frames, key=self._get_frame_interval_ns)

    @property
    def was_set_back(self) -> bool:
        """Whether the timestamps jump backward by more than a second."""
        return any(self._get_frame_interval_ns(frame) < -SECOND for frame in range(1, len(self.times_ns)))

    def _get_frame_interval_ns(self, frame: int) -> int:
        return self.times_ns[frame] - self.times_ns[frame - 1]

    def count_disagreements(self, indexes: Sequence[_CaptureIndex]) -> tuple[int, int]:
        """Return a sort key that is lowest for the most reliable clock.

        The key is the number of times that this clock was set, followed by the number of clocks that disagree with it.
        """
        own_steps = 0
        differing_clocks = 0
        for other in indexes:
            if other is self:
                continue
            offsets = other.measure_offsets(self)
            if any(abs(offset.ahead_ns) > MAX_NORMAL_OFFSET_NS for offset in offsets):
                differing_clocks += 1
            for before, after in pairwise(offsets):
                step_ns = abs(after.ahead_ns - before.ahead_ns)
                is_other_steady = abs(other._get_frame_interval_ns(after.frame)) < step_ns // 2
                if step_ns > MAX_NORMAL_OFFSET_NS and is_other_steady:
                    own_steps += 1
        return own_steps, differing_clocks

    def apply_offsets(self, offsets: Sequence[ClockOffset]) -> None:
        """Correct the indexed timestamps, and those of the datagrams that the capture yields later."""
        self.capture.clock_offsets = offsets
        ends = [*(offset.frame for offset in offsets[1:]), len(self.times_ns)]
        for offset, end in zip(offsets, ends, strict=True):
            for frame in range(offset.frame, end):
                self.times_ns[frame] -= offset.ahead_ns


def synchronize_clocks(
    captures: Sequence[Capture], on_read: Callable[[int], object] = ignore_progress
) -> list[InputWarning]:
    """Align the captures to the clock that most of them share, and return a warning for each bad clock.

    This sets `clock_offsets` and `local_address` on the captures, so call it before you read their datagrams. If any
    capture is a pipe, no clock is corrected, because the sampling needs a size. `on_read` is called regularly with
    the number of bytes that were read since the previous call.
    """
    are_all_files = all(InputSource.coerce(capture.source).size for capture in captures)  # A pipe has no size.
    clock_count = len({capture.capture_point for capture in captures})
    if clock_count < 2 or not are_all_files:
        return []
    unsynchronized = [_CaptureIndex(capture, on_read=on_read) for capture in sorted(captures, key=attrgetter("file"))]
    reference = min(unsynchronized, key=lambda index: index.count_disagreements(unsynchronized))
    unsynchronized.remove(reference)
    # Reading a capture again without offsets makes `Capture` correct the backward jumps.
    corrected_reference = _CaptureIndex(reference.capture, offsets=()) if reference.was_set_back else reference
    synchronized = [corrected_reference]
    warnings: list[InputWarning] = []
    while measurable := _find_measurable(unsynchronized, synchronized):
        index, offsets = measurable
        unsynchronized.remove(index)
        synchronized.append(index)
        index.apply_offsets(offsets)
        warnings += _iter_clock_warnings(index, reference, offsets)
    return warnings


def _find_measurable(
    unsynchronized: list[_CaptureIndex], synchronized: list[_CaptureIndex]
) -> tuple[_CaptureIndex, list[ClockOffset]] | None:
    """Return (capture, offsets) for an unsynchronized capture that overlaps a synchronized one, or None."""
    for candidate, other in product(unsynchronized, synchronized):
        if offsets := candidate.measure_offsets(other):
            return candidate, offsets
    return None


def _iter_clock_warnings(
    index: _CaptureIndex, reference: _CaptureIndex, offsets: list[ClockOffset]
) -> Iterator[InputWarning]:
    for offset, following in zip_longest(offsets, offsets[1:]):
        if abs(offset.ahead_ns) <= MAX_NORMAL_OFFSET_NS:
            continue
        direction = "ahead of" if offset.ahead_ns > 0 else "behind"
        difference = f"{abs(offset.ahead_ns) / SECOND:.1f} s {direction}"
        until = f" until {format_time_of_day(index.times_ns[following.frame])}" if following else ""
        message = f"The clock in the first capture is {difference} the second{until}, so its times were adjusted."
        yield InputWarning(f"{index.capture.file}, {reference.capture.file}", message, is_damage=False)


def _score_directions(matches: list[tuple[_Sighting, int]]) -> Counter[tuple[str, str]]:
    """Score each (source, target) direction in the (datagram, offset) pairs. Incoming traffic scores higher.

    An incoming datagram has a larger offset than the previous datagram in the opposite direction.
    """
    scores: Counter[tuple[str, str]] = Counter()
    last_offsets_ns: dict[tuple[str, str], int] = {}
    for sighting, offset_ns in matches:
        direction = (sighting.source, sighting.target)
        opposite_ns = last_offsets_ns.get((sighting.target, sighting.source), offset_ns)
        scores.setdefault(direction, 0)
        if offset_ns > opposite_ns:
            scores[direction] += 1
        elif offset_ns < opposite_ns:
            scores[direction] -= 1
        last_offsets_ns[direction] = offset_ns
    return scores


def _split_by_offset(shared: Sequence[_SharedDatagram]) -> Iterator[list[_SharedDatagram]]:
    """Split the shared datagrams into consecutive segments that each fit a single clock offset.

    An incoming datagram gives an upper bound on the clock offset, and an outgoing datagram gives a lower bound.
    """
    segment: list[_SharedDatagram] = []
    low_ns = -MAX_TIME_NS
    high_ns = MAX_TIME_NS
    for datagram in shared:
        violation_ns = low_ns - datagram.offset_ns if datagram.is_incoming else datagram.offset_ns - high_ns
        if violation_ns > TIMESTAMP_JITTER_NS:
            yield segment
            segment = []
            low_ns = -MAX_TIME_NS
            high_ns = MAX_TIME_NS
        if datagram.is_incoming:
            high_ns = min(high_ns, datagram.offset_ns)
        else:
            low_ns = max(low_ns, datagram.offset_ns)
        segment.append(datagram)
    yield segment


def _estimate_offset(segment: Sequence[_SharedDatagram]) -> int:
    """Return the offset that equalizes the latency in both directions, or 0 if it is within jitter."""
    incoming_ns = [datagram.offset_ns for datagram in segment if datagram.is_incoming]
    outgoing_ns = [datagram.offset_ns for datagram in segment if not datagram.is_incoming]
    # If all datagrams have the same direction, use the only known bound as both the upper and the lower bound.
    high_ns = min(incoming_ns) if incoming_ns else max(outgoing_ns)
    low_ns = max(outgoing_ns, default=high_ns)
    might_be_zero = low_ns - TIMESTAMP_JITTER_NS <= 0 <= high_ns + TIMESTAMP_JITTER_NS
    return 0 if might_be_zero else (high_ns + low_ns) // 2
