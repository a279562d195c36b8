"""One clock for the captures of several nodes.

A datagram that two captures have left one node and reached the other. By a right clock it arrives after it was sent,
whichever way it went: that leaves a choice of some microseconds for what lies between the two clocks. Where no choice
is left any more a clock was set, or has drifted, and another difference begins.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

from totemviz.fileio.streams import Source
from totemviz.narration.formatting import time_of_day
from totemviz.replay.capture.pcap import AheadSince, Capture
from totemviz.units import MS, SECOND, US

SLACK_NS = 100 * US
"""A busy machine stamps frames so much too late."""

AGAIN_NS = 20 * MS
"""What comes again later than this is another datagram with the same bytes."""

TOLD_NS = 100 * MS
"""No more lies between clocks that are kept right."""

SURE = 4
"""So many datagrams are no accident."""

EACH_BYTES = 8 << 20
"""Of a file of so many bytes every datagram is compared, of larger ones fewer."""

_NEVER_NS = 1 << 62


class _Shared(NamedTuple):
    """A datagram that two files have: its frame in the second, how much later that has it, and if it arrives there."""

    frame: int
    later_ns: int
    arrives: bool


class _File:
    """The datagrams of a capture by their bytes, and the times of all its frames, as its own clock ``shows`` them."""

    def __init__(self, capture: Capture, shows: Sequence[AheadSince] = (AheadSince(0, 0),)) -> None:
        self.capture = capture
        self.times_ns = array("q")
        self._seen: dict[int, tuple[int, str, str]] = {}
        source = Source.of(capture.source)
        again, each = set(), 1 + source.size // EACH_BYTES
        read = Capture(Source(source.path, source.name, source.written_s, source.content))  # without its progress
        read.ahead = shows
        for one in read.datagrams():
            self.times_ns.extend([one.time_ns] * (one.frame + 1 - len(self.times_ns)))
            if crc32(one.payload) % each == 0:
                key = hash((one.payload, one.source_ip, one.target_ip))
                first = self._seen.setdefault(key, (one.frame, one.source_ip, one.target_ip))
                if one.time_ns - self.times_ns[first[0]] > AGAIN_NS:
                    again.add(key)
        for key in again:
            del self._seen[key]

    def ahead_of(self, other: _File) -> list[AheadSince]:
        """How far this clock is ahead of another one, and from which frame on; nothing if they share no datagram."""
        both = sorted(
            (frame, self.times_ns[frame] - other.times_ns[there[0]], source, target)
            for key, (frame, source, target) in self._seen.items()
            if (there := other._seen.get(key)) is not None
        )
        arriving: Counter[tuple[str, str]] = Counter()
        last_ns: dict[tuple[str, str], int] = {}
        for _, later_ns, source, target in both:  # what arrives here is later here than what was sent from here
            back_ns = last_ns.get((target, source), later_ns)
            arriving[source, target] += (later_ns > back_ns) - (later_ns < back_ns)
            last_ns[source, target] = later_ns
        if arriving:
            other.capture.made_at, self.capture.made_at = max(arriving, key=arriving.__getitem__)
        shared = [_Shared(frame, ns, arriving[a, b] > arriving[b, a]) for frame, ns, a, b in both]
        return [*self._steps([part for part in _parts(shared) if len(part) >= SURE])]

    def _steps(self, parts: Sequence[Sequence[_Shared]]) -> Iterator[AheadSince]:
        before: Sequence[_Shared] = ()
        for part in parts:
            ahead_ns, since = _between(part), 0
            if before:  # what goes the way of the first that does not fit was still stamped by the old clock
                last = max((one.frame for one in before if one.arrives == part[0].arrives), default=before[0].frame)
                since = self._set_at(last, part[0].frame, ahead_ns - _between(before))
            yield AheadSince(since, ahead_ns)
            before = part

    def _set_at(self, last: int, first: int, by_ns: int) -> int:
        """The frame before which the clock was set: there its own times jump."""
        sign = 1 if by_ns > 0 else -1
        return max(range(last + 1, first + 1), key=lambda frame: sign * self._passed_ns(frame))

    @property
    def was_set_back(self) -> bool:
        """Whether its own times go back."""
        return any(self._passed_ns(frame) < -SECOND for frame in range(1, len(self.times_ns)))

    def _passed_ns(self, frame: int) -> int:
        return self.times_ns[frame] - self.times_ns[frame - 1]

    def disagrees(self, others: Sequence[_File]) -> tuple[int, int]:
        """How often the clock was set here, as the others show, and how many of them have another time."""
        was_set = differs = 0
        for other in others:
            steps = other.ahead_of(self)
            differs += any(abs(step.ahead_ns) > TOLD_NS for step in steps)
            for before, step in pairwise(steps):
                by_ns = step.ahead_ns - before.ahead_ns
                was_set += abs(by_ns) > TOLD_NS and abs(other._passed_ns(step.frame)) < abs(by_ns) // 2
        return was_set, differs

    def set_right(self, steps: Sequence[AheadSince]) -> None:
        """Bring its times, and those of its datagrams when they are read, to another clock."""
        self.capture.ahead = steps
        ends = [*(step.frame for step in steps[1:]), len(self.times_ns)]
        for step, end in zip(steps, ends, strict=True):
            for frame in range(step.frame, end):
                self.times_ns[frame] -= step.ahead_ns


def set_right(captures: Sequence[Capture]) -> Iterator[str]:
    """Bring captures of several nodes to one clock: the one that most of them share. Says whose clock was wrong.

    A pipe can be read once, so nothing is known of its clock.
    """
    if len({capture.place for capture in captures}) < 2 or not all(Source.of(one.source).size for one in captures):
        return
    waiting = sorted(map(_File, captures), key=lambda file: file.capture.file)
    first = min(waiting, key=lambda file: file.disagrees([other for other in waiting if other is not file]))
    waiting.remove(first)
    right = [_File(first.capture, ()) if first.was_set_back else first]
    while found := next(((one, steps) for one in waiting for other in right if (steps := one.ahead_of(other))), None):
        file, steps = found
        waiting.remove(file)
        right.append(file)
        file.set_right(steps)
        ends = [*(f" until {time_of_day(file.times_ns[step.frame])}" for step in steps[1:]), ""]
        for (_, ahead_ns), until in zip(steps, ends, strict=True):
            if abs(ahead_ns) > TOLD_NS:
                so = f"{abs(ahead_ns) / SECOND:.1f} s {'ahead of' if ahead_ns > 0 else 'behind'}"
                other = Path(first.capture.file).name
                yield f"{file.capture.file}: its clock is {so} that of {other}{until}; its times are set right"


def _parts(shared: Sequence[_Shared]) -> Iterator[list[_Shared]]:
    """The datagrams that one difference explains, then those that the next one does."""
    part: list[_Shared] = []
    low_ns, high_ns = -_NEVER_NS, _NEVER_NS
    for one in shared:
        low_ns, high_ns = (low_ns, min(high_ns, one.later_ns)) if one.arrives else (max(low_ns, one.later_ns), high_ns)
        if low_ns - high_ns > SLACK_NS:
            yield part
            part = []
            low_ns, high_ns = (-_NEVER_NS, one.later_ns) if one.arrives else (one.later_ns, _NEVER_NS)
        part.append(one)
    yield part


def _between(part: Sequence[_Shared]) -> int:
    """The difference that leaves both ways the same time; none if the clocks are as equal as the network can tell."""
    high_ns = min((one.later_ns for one in part if one.arrives), default=_NEVER_NS)
    low_ns = max((one.later_ns for one in part if not one.arrives), default=high_ns)
    high_ns = min(high_ns, low_ns) if high_ns == _NEVER_NS else high_ns
    return 0 if low_ns - SLACK_NS <= 0 <= high_ns + SLACK_NS else (high_ns + low_ns) // 2
