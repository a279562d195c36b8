"""The place of each boot among the lines of a host.

Between two boots, `journalctl` prints a marker, or the records change their boot ID. That shows only that the host
booted at some time between two lines of one output. Other outputs can have lines from that period, from either boot.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.logcatalog.matcher import match_line
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.lookup import split_line
from totemviz.sentinels import MAX_TIME_NS, NO_TIME
from totemviz.units import SECOND

_EARLY_BOOT_NS = 60 * SECOND
"""If an output begins with a marker, the boot is sought this long before its first line."""


class _Gap(NamedTuple):
    """A marker, and the times of the lines around it."""

    marker: LogLine
    since_ns: int
    until_ns: int


def insert_boot_markers(by_host: Mapping[str, list[LogLine]], outputs: list[list[LogLine]]) -> None:
    """Insert a dated marker at each boot.

    Args:
        by_host: The lines that have a time, in time order.
        outputs: The lines of each command's output, including the markers, which have no time yet.
    """
    gaps: defaultdict[str, list[_Gap]] = defaultdict(list)
    runs_ns: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)
    for output in outputs:
        for host, gap in _iter_marked_gaps(output):
            gaps[host].append(gap)
        for host, run_ns in _iter_runs(output):
            runs_ns[host].append(run_ns)
    for host, lines in by_host.items():
        host_gaps = [*gaps[host], *_iter_boot_id_gaps(lines)]
        starts_ns = sorted(start_ns for start_ns, _ in runs_ns[host])
        ends_ns = sorted(end_ns for _, end_ns in runs_ns[host])
        for gap in sorted(host_gaps, key=lambda gap: gap.until_ns):
            _insert_marker(lines, gap, starts_ns, ends_ns)


def _iter_marked_gaps(output: list[LogLine]) -> Iterator[tuple[str, _Gap]]:
    """Yield the host and the gap of each marker. A journal of several hosts also has one wherever the host changes."""
    marker = None
    previous = None
    for line in output:
        if line.is_boot_marker:
            marker = line
        elif line.time_ns != NO_TIME:
            if marker is not None and previous is None:
                yield line.host, _Gap(marker, line.time_ns - _EARLY_BOOT_NS, line.time_ns)
            elif marker is not None and previous is not None and previous.host == line.host:
                yield line.host, _Gap(marker, *sorted((previous.time_ns, line.time_ns)))  # `-r` reverses the order.
            marker = None
            previous = line


def _iter_boot_id_gaps(lines: list[LogLine]) -> Iterator[_Gap]:
    """Yield a gap before the first line of each boot ID, except the first, with the marker that text would have."""
    seen_ids = set()
    for previous, line in pairwise(line for line in lines if line.header.boot_id):
        seen_ids.add(previous.header.boot_id)
        if line.header.boot_id not in seen_ids:
            header = split_line(f"-- Boot {line.header.boot_id} --")
            match = match_line(header.process, header.text)
            marker = LogLine(line.number, NO_TIME, None, line.host, header.process, header, match and match.message)
            yield _Gap(marker, previous.time_ns, line.time_ns)


def _iter_runs(output: list[LogLine]) -> Iterator[tuple[str, tuple[int, int]]]:
    """Yield the host and the (first time, last time) of each series of lines that no boot interrupts."""
    runs_ns: dict[str, tuple[int, int]] = {}
    for line in output:
        if line.is_boot_marker:
            yield from runs_ns.items()
            runs_ns = {}
        elif line.time_ns != NO_TIME:
            first_ns, _ = runs_ns.get(line.host, (line.time_ns, 0))
            runs_ns[line.host] = (first_ns, line.time_ns)
    yield from runs_ns.items()


def _insert_marker(lines: list[LogLine], gap: _Gap, starts_ns: list[int], ends_ns: list[int]) -> None:
    """Insert a marker where it interrupts the fewest runs of lines, and of those places, after the longest silence."""
    last = bisect_left(lines, gap.until_ns, key=lambda line: line.time_ns)
    first = min(last, bisect_right(lines, gap.since_ns, key=lambda line: line.time_ns))
    candidates = lines[first : last + 1]
    if not candidates or any(line.is_boot_marker for line in candidates):
        return
    if any(line.event is LogEvent.BOOTED for line in lines[first:last]):
        return  # Another output shows this boot more precisely.

    def rate(index: int) -> tuple[int, int]:
        if index == 0:
            return 0, MAX_TIME_NS
        before_ns = lines[index - 1].time_ns
        interrupted_count = bisect_right(starts_ns, before_ns) - bisect_right(ends_ns, before_ns)
        return -interrupted_count, lines[index].time_ns - before_ns

    index = max(range(first, first + len(candidates)), key=rate)
    if index > 0:  # Before the first line, a boot says nothing.
        gap.marker.host = lines[index].host
        gap.marker.time_ns = lines[index].time_ns
        lines.insert(index, gap.marker)
