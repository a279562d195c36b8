"""Conversion of the entries of all log files to one continuous time scale.

Timestamps that state their UTC offset are converted to the zone that most nodes use. Timestamps without an offset are
assumed to be in that zone, and a change of daylight saving time (DST) is inferred from the date and from a jump in the
times. In both cases, `LogEntry.display_offset_ns` restores the time that a wall clock in that zone showed.
"""

from __future__ import annotations

from bisect import bisect_left
from calendar import SUNDAY, monthrange
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from totemviz.replay.logs.parser import LogEntry, ParseStats
from totemviz.replay.logs.timestamps import NO_TIME
from totemviz.units import SECOND

_HOUR_NS = 3600 * SECOND
_DAY_NS = 24 * _HOUR_NS
_MAX_QUIET_NS = 70 * 60 * SECOND
"""The longest normal gap in a cluster's log. pmxcfs logs a data verification every hour."""
_MIN_BACKWARD_JUMP_NS = 60 * SECOND
"""Lines from different programs can be out of order by less than this without any change of the clock."""
_LAST_WEEK = -1
_SKIPPED_HOURS = {(3, _LAST_WEEK): (2, 1, 3), (3, 2): (2,), (10, 1): (2,), (9, _LAST_WEEK): (2,)}
"""The hours that can be skipped when DST starts, by (month, week) of the Sunday.

The rules are those of Europe, North America, Australia, and New Zealand.
"""
_REPEATED_HOURS = {(10, _LAST_WEEK): (2, 1, 3), (11, 1): (1,), (4, 1): (2,)}
"""The hours that can be repeated when DST ends, by (month, week) of the Sunday."""


class TimeZoneSummary(NamedTuple):
    """The conversions that were applied to the timestamps.

    Attributes:
        mixed_offset_ns: The UTC offset that times were converted to, or None if all nodes use the same zone.
        has_inferred_dst_change: Whether a jump in timestamps without an offset was treated as a DST change.
    """

    mixed_offset_ns: int | None = None
    has_inferred_dst_change: bool = False


def align_time_zones(entries: Sequence[LogEntry], file_stats: Sequence[ParseStats]) -> TimeZoneSummary:
    """Convert the times in several log files, in place, to one time zone without daylight saving time jumps.

    Args:
        entries: The entries of all files. Those of each file must be oldest first.
        file_stats: The statistics of each file, indexed by `LogEntry.file`. Their times are converted too.

    Returns:
        A summary of the conversions, for the report.
    """
    timed = [entry for entry in entries if entry.time_ns != NO_TIME]
    mixed_offset_ns = _convert_stated_offsets([entry for entry in timed if entry.utc_offset_ns is not None], file_stats)
    local = [entry for entry in timed if entry.utc_offset_ns is None]
    has_dst_change = False
    for day_ns in sorted({entry.time_ns // _DAY_NS * _DAY_NS for entry in local}):
        for rules, undo in ((_SKIPPED_HOURS, _undo_skipped_hour), (_REPEATED_HOURS, _undo_repeated_hour)):
            hours_ns = (day_ns + hour * _HOUR_NS for hour in _find_change_hours(day_ns, rules))
            has_dst_change |= any(undo(local, file_stats, hour_ns) for hour_ns in hours_ns)
    return TimeZoneSummary(mixed_offset_ns, has_dst_change)


def _convert_stated_offsets(entries: list[LogEntry], file_stats: Sequence[ParseStats]) -> int | None:
    """Convert entries to the zone that most nodes use, and return its offset if any node uses another zone."""
    if not entries:
        return None
    reference_ns = _choose_reference_offset(entries, file_stats)
    shifts_ns = [0 if stats.utc_offset_ns is None else reference_ns - stats.utc_offset_ns for stats in file_stats]
    for stats, shift_ns in zip(file_stats, shifts_ns, strict=True):
        stats.shift(shift_ns)
    for entry in entries:
        entry.shift(shifts_ns[entry.file])
    # The nodes in the reference zone show when that zone changes its offset.
    reference_nodes = {entry.node for entry in entries if entry.utc_offset_ns == reference_ns}
    offset_ns, is_mixed = reference_ns, False
    for entry in sorted(entries, key=lambda entry: entry.time_ns):
        if entry.node in reference_nodes and entry.utc_offset_ns is not None:
            offset_ns = entry.utc_offset_ns
        is_mixed |= entry.utc_offset_ns != offset_ns
        entry.utc_offset_ns = offset_ns
        entry.display_offset_ns = offset_ns - reference_ns
    return reference_ns if is_mixed else None


def _choose_reference_offset(entries: list[LogEntry], file_stats: Sequence[ParseStats]) -> int:
    """Return the UTC offset with which the logs of most nodes begin. A tie goes to the first node by name."""
    first_offsets_ns: dict[str, int] = {}
    for entry in sorted(entries, key=lambda entry: entry.time_ns - (file_stats[entry.file].utc_offset_ns or 0)):
        first_offsets_ns.setdefault(entry.node, entry.utc_offset_ns or 0)
    return Counter(first_offsets_ns[node] for node in sorted(first_offsets_ns)).most_common(1)[0][0]


def _find_change_hours(day_ns: int, rules: dict[tuple[int, int], tuple[int, ...]]) -> tuple[int, ...]:
    """Return the hours of a day in which the clocks change according to any of the rules."""
    date = datetime.fromtimestamp(day_ns // SECOND, UTC)
    if date.weekday() != SUNDAY:
        return ()
    is_last = date.day + 7 > monthrange(date.year, date.month)[1]
    return rules.get((date.month, _LAST_WEEK if is_last else (date.day + 6) // 7), ())


def is_dst_end(before_ns: int, after_ns: int) -> bool:
    """Return whether the end of daylight saving time explains why a log's time jumps backward.

    `before_ns` and `after_ns` are the local times of two consecutive lines, in nanoseconds since 1970.
    """
    if before_ns - after_ns <= _MIN_BACKWARD_JUMP_NS or before_ns // _HOUR_NS != after_ns // _HOUR_NS:
        return False
    return after_ns % _DAY_NS // _HOUR_NS in _find_change_hours(after_ns, _REPEATED_HOURS)


def _to_logged_time_ns(entry: LogEntry) -> int:
    return entry.time_ns + entry.display_offset_ns


def _undo_skipped_hour(entries: list[LogEntry], file_stats: Sequence[ParseStats], hour_ns: int) -> bool:
    """Close the gap if the logs have lines shortly before and after an hour but none in it, and return True if so."""
    times_ns = sorted(map(_to_logged_time_ns, entries))
    after = bisect_left(times_ns, hour_ns)
    if not 0 < after < len(times_ns) or times_ns[after] < hour_ns + _HOUR_NS:
        return False
    if times_ns[after] - times_ns[after - 1] > _HOUR_NS + _MAX_QUIET_NS:
        return False
    _shift_entries([entry for entry in entries if _to_logged_time_ns(entry) >= hour_ns], file_stats, -_HOUR_NS)
    return True


def _undo_repeated_hour(entries: list[LogEntry], file_stats: Sequence[ParseStats], hour_ns: int) -> bool:
    """Move the second pass through an hour after the first if any node's time jumps back, and return True if so."""
    later: list[LogEntry] = []
    latest_ns: dict[tuple[int, str], int] = {}
    repeating: set[tuple[int, str]] = set()
    previous = None
    for entry in entries:
        source, time_ns = (entry.file, entry.node), _to_logged_time_ns(entry)
        if hour_ns <= time_ns < hour_ns + _HOUR_NS:
            # In a file that is merged by time, a quiet node changes over together with the line before it.
            follows_repeat = (
                previous is not None
                and previous.file == entry.file
                and (previous.file, previous.node) in repeating
                and _to_logged_time_ns(previous) <= time_ns
            )
            if follows_repeat or is_dst_end(latest_ns.get(source, 0), time_ns):
                repeating.add(source)
            latest_ns[source] = time_ns
        if time_ns >= hour_ns + _HOUR_NS or (time_ns >= hour_ns and source in repeating):
            later.append(entry)
        previous = entry
    if repeating:
        _shift_entries(later, file_stats, _HOUR_NS)
    return bool(repeating)


def _shift_entries(entries: list[LogEntry], file_stats: Sequence[ParseStats], by_ns: int) -> None:
    """Move entries, and the ends of their files, while keeping the times that are displayed."""
    first_times_ns: dict[int, int] = {}
    for entry in entries:
        first_times_ns.setdefault(entry.file, entry.time_ns)
        entry.shift(by_ns)
        entry.display_offset_ns -= by_ns
    for number, time_ns in first_times_ns.items():
        stats = file_stats[number]
        stats.last_ns += by_ns
        if stats.first_ns == time_ns:
            stats.first_ns += by_ns
