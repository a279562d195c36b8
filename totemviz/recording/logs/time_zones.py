"""The conversion of all log lines to one time zone and one calendar (`Rule.CLOCKS`).

A timestamp that states its UTC offset is exact. Logs without an offset are assumed to share one zone. They are joined
with the other logs only if their contents show the difference between the zones.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Hashable, Iterable
from itertools import chain
from statistics import median_low, mode

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.fileio.input_streams import InputWarning
from totemviz.formatting import join_with_and
from totemviz.grouping import group_by
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.timestamps import (
    add_years,
    get_zone_name,
    has_date,
    states_local_zone,
    states_year,
)
from totemviz.sentinels import NO_TIME
from totemviz.units import DAY, SECOND

ZONE_STEP_NS = 900 * SECOND
"""All time zones differ from UTC by a multiple of 15 minutes."""
_YEAR_NS = 365.25 * DAY
_MAX_DIFFERENCE_NS = 26 * 3600 * SECOND
_FAILURE_EVENTS = (
    LogEvent.LINK_DOWN,
    LogEvent.TOKEN_LOST,
    LogEvent.QUORUM_LOST,
    LogEvent.WATCHDOG_ABANDONED,
    LogEvent.RESET,
    LogEvent.DAEMON_STOPPED,
    LogEvent.PAUSE_ENDED,
)
_SAME_FAILURE_NS = 90 * SECOND
"""The time within which the other nodes log their side of a failure."""
_RESET_EVENTS = (LogEvent.WATCHDOG_WARNED, LogEvent.WATCHDOG_ABANDONED, LogEvent.RESET)


def add_missing_dates(outputs: list[list[LogLine]]) -> None:
    """Move the lines without a year or a date to the year or the day that is closest to the other lines."""
    lines = [line for line in chain(*outputs) if has_date(line.time_ns)]
    if not lines:
        return
    if stated_ns := [line.time_ns for line in lines if _has_year(line)]:
        year_ns = median_low(stated_ns)
        for output in outputs:
            _move_to_year([line for line in output if has_date(line.time_ns) and not _has_year(line)], year_ns)
    middle_ns = median_low(line.time_ns for line in lines)
    for output in outputs:
        undated = [line for line in output if line.time_ns != NO_TIME and not has_date(line.time_ns)]
        if undated:
            days = round((middle_ns - undated[0].time_ns) / DAY)
            for line in undated:
                line.time_ns += days * DAY


def _has_year(line: LogLine) -> bool:
    return states_year(line.header.stamp_format, line.header.stamp)


def _move_to_year(lines: list[LogLine], target_ns: int) -> None:
    """Move all lines by the number of whole years that brings the nearest of them closest to a time."""
    distance_ns = min((target_ns - line.time_ns for line in lines), key=abs, default=0)
    if years := round(distance_ns / _YEAR_NS):
        for line in lines:
            line.time_ns = add_years(line.time_ns, years)


def convert_to_one_zone(lines: list[LogLine]) -> tuple[int | None, list[InputWarning]]:
    """Convert all times to one zone. If two groups of lines can't be aligned, the less important loses its times.

    Returns:
        The UTC offset of that zone, or None if it is unknown, and a warning for each group of lines that was moved by
        inference or that lost its time.
    """
    common_offset_ns = _convert_stated_offsets(lines)
    by_zone = group_by((line for line in lines if line.time_ns != NO_TIME), _get_zone_key)
    if len(by_zone) <= 1:
        return common_offset_ns, []
    reference, *others = sorted(by_zone.values(), key=_rate_importance, reverse=True)
    if reference[0].utc_offset_ns is not None and _find_shift_ns(reference, others[0]) is not None:
        reference, others[0] = others[0], reference  # Prefer local times, which the user sees in the logs.
    offset_ns = None if reference[0].utc_offset_ns is None else common_offset_ns
    warnings = []
    for group in others:
        name = join_with_and(sorted({line.host for line in group}))
        shift_ns = _find_shift_ns(group, reference)
        if shift_ns is None:
            warnings.append(InputWarning(name, _describe_unknown_zone(group, reference)))
        elif shift_ns:
            message = f"Its times were moved by {shift_ns / SECOND:+,.0f} s, to match the events in the other logs."
            warnings.append(InputWarning(name, f"{message} It seems to have another time zone.", is_damage=False))
        if shift_ns is not None and common_offset_ns is not None and group[0].utc_offset_ns is not None:
            offset_ns = common_offset_ns + shift_ns
        for line in group:
            line.time_ns = NO_TIME if shift_ns is None else line.time_ns + shift_ns
    is_valid = offset_ns is not None and abs(offset_ns) < DAY
    return offset_ns if is_valid else None, warnings


def _convert_stated_offsets(lines: list[LogLine]) -> int | None:
    """Convert the times that state a UTC offset to the most common offset, and return that offset."""
    offsets = Counter(line.utc_offset_ns for line in lines if line.utc_offset_ns is not None)
    if not offsets:
        return None
    [(common_ns, _)] = offsets.most_common(1)
    for line in lines:
        if line.utc_offset_ns is not None:
            line.time_ns += common_ns - line.utc_offset_ns
    return common_ns


def _get_zone_key(line: LogLine) -> str | None:
    """Return None for a line with a UTC offset, and otherwise the name of its zone, which can be ""."""
    return None if line.utc_offset_ns is not None else get_zone_name(line.header.stamp_format, line.header.stamp)


def _rate_importance(lines: list[LogLine]) -> tuple[bool, int]:
    """Return a sort key for a group of lines: whether it shows a fencing, and how many problems it states."""
    problems = [line for line in lines if not line.is_routine and (line.event or line.statuses)]
    return bool(select_lines(lines, *_RESET_EVENTS)), len(problems)


def _find_shift_ns(group: list[LogLine], reference: list[LogLine]) -> int | None:
    """Return what to add to the times of a group of lines to get those of the reference, or None if it is unknown."""
    group_ns = [line.time_ns for line in group]
    reference_ns = [line.time_ns for line in reference]
    distance_ns = max(min(group_ns) - max(reference_ns), min(reference_ns) - max(group_ns))
    if distance_ns > _MAX_DIFFERENCE_NS:
        return 0  # These are separate incidents in any zone.
    if (shift_ns := _match_lines(group, reference)) is not None:
        return shift_ns
    # Unrelated failures often coincide under some shift, so any shift but 0 also requires a matching host name.
    shifts_ns = _match_missed_hosts(group, reference)
    shifts_ns |= {-shift_ns for shift_ns in _match_missed_hosts(reference, group)}
    if 0 in _find_coincidences(_date_failures(group), _date_failures(reference)):
        shifts_ns = {0} if 0 in shifts_ns else shifts_ns | {0}  # If the two methods disagree, use neither.
    if len(shifts_ns) == 1:
        return shifts_ns.pop()
    # A host has only one zone. Records and container logs use UTC, whatever that zone is.
    lines = [*group, *reference]
    zoned = (line for line in lines if line.utc_offset_ns is not None)
    local_hosts = {line.host for line in zoned if states_local_zone(line.header.stamp_format, line.header.stamp)}
    is_zone_known = all(line.host in local_hosts for line in lines if line.utc_offset_ns is None)
    return 0 if is_zone_known else None


def _match_lines(group: list[LogLine], reference: list[LogLine]) -> int | None:
    """Return the shift that the memberships and the copies of lines suggest most often, or None."""
    own_ns = _date_unique_lines(group)
    differences_ns = (time_ns - own_ns[key] for key, time_ns in _date_unique_lines(reference).items() if key in own_ns)
    shifts_ns = [round(difference_ns / ZONE_STEP_NS) * ZONE_STEP_NS for difference_ns in differences_ns]
    possible_ns = [shift_ns for shift_ns in shifts_ns if abs(shift_ns) <= _MAX_DIFFERENCE_NS]
    return mode(possible_ns) if possible_ns else None


def _date_unique_lines(lines: list[LogLine]) -> dict[Hashable, int]:
    """Return the time of each membership, and of each message that occurs once, by a key that a copy shares."""
    notable = (line for line in lines if line.message and not line.is_routine)  # Routine lines can recur every hour.
    by_text = group_by(notable, lambda line: (line.host, line.text, line.time_ns % ZONE_STEP_NS // SECOND))
    times_ns: dict[Hashable, int] = {key: copies[0].time_ns for key, copies in by_text.items() if len(copies) == 1}
    times_ns |= {line.values["ring"]: line.time_ns for line in select_lines(lines, LogEvent.NEW_MEMBERSHIP)}
    return times_ns


def _date_failures(lines: Iterable[LogLine]) -> list[int]:
    return [line.time_ns for line in select_lines(lines, *_FAILURE_EVENTS)]


def _match_missed_hosts(group: list[LogLine], reference: list[LogLine]) -> set[int]:
    """Return each shift at which a host of the group fails just when the reference's HA master misses that host."""
    own_lines = group_by(group, lambda line: line.host)
    misses = group_by(select_lines(reference, LogEvent.HOST_MISSED), lambda line: line.values["host"])
    shifts_ns = set()
    for host in misses.keys() & own_lines.keys():
        shifts_ns |= _find_coincidences(_date_failures(own_lines[host]), [line.time_ns for line in misses[host]])
    return shifts_ns


def _find_coincidences(own_ns: list[int], reference_ns: list[int]) -> set[int]:
    """Return each shift, in half hours, that moves a time in `own_ns` close to a time in `reference_ns`."""
    reference_ns = sorted(reference_ns)

    def coincides(time_ns: int) -> bool:
        index = bisect_left(reference_ns, time_ns - _SAME_FAILURE_NS)
        return index < len(reference_ns) and reference_ns[index] <= time_ns + _SAME_FAILURE_NS

    shifts_ns = range(-_MAX_DIFFERENCE_NS, _MAX_DIFFERENCE_NS + 1, 2 * ZONE_STEP_NS)
    return {shift_ns for shift_ns in shifts_ns if any(coincides(time_ns + shift_ns) for time_ns in own_ns)}


def _describe_unknown_zone(group: list[LogLine], reference: list[LogLine]) -> str:
    name = _get_zone_key(group[0]) or _get_zone_key(reference[0])
    problem = f"{name} can stand for several time zones" if name else "Only some of the logs state their time zone"
    lines = "with a UTC offset" if group[0].utc_offset_ns is not None else "without a UTC offset"
    return (
        f"{problem}, and the events don't prove the offset, so the lines {lines} are left out of the timeline. "
        f"Pass them by themselves, or export all logs again: `{JOURNALCTL_COMMAND} > NODE.log`"
    )
