"""Sorting of the lines of several log files by host and time, in one time zone."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from itertools import chain, pairwise
from pathlib import Path
from typing import NamedTuple

from totemviz.events.events import UNNAMED_NODE
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.fileio.input_streams import InputSource, InputWarning, decode_text
from totemviz.grouping import group_by
from totemviz.recording.logs.boot_markers import insert_boot_markers
from totemviz.recording.logs.line_reader import LogError
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.outputs import split_outputs
from totemviz.recording.logs.parser import parse_log
from totemviz.recording.logs.time_zones import add_missing_dates, convert_to_one_zone
from totemviz.sentinels import NO_TIME
from totemviz.units import SECOND, US

MAX_NODES = 128
"""The most nodes that the logs of one cluster can mention."""
STARTUP_NS = 20 * SECOND
"""How long a host or a daemon is considered to be starting up."""

_QUALIFIED_NAME = re.compile(r"[A-Za-z][\w-]*(?:\.[\w-]+)+")
# Daylight saving time starts and ends early on a Sunday in one of these months.
_SUNDAY = 7
_CLOCK_CHANGE_MONTHS = (3, 4, 10, 11)
_CLOCK_CHANGE_END_HOUR = 4


class Logs(NamedTuple):
    """The lines of all log files.

    Attributes:
        by_host: The lines that have a timestamp, in time order, by host name.
        untimed: The lines without a timestamp. They can be explained, but they produce no events, because durations are
            unknown.
        utc_offset_ns: The UTC offset of all times, or None if no line states one.
    """

    by_host: dict[str, list[LogLine]]
    untimed: list[LogLine]
    utc_offset_ns: int | None

    @property
    def has_times(self) -> bool:
        """Whether any line has a timestamp."""
        return bool(self.by_host)

    def iter_lines(self) -> Iterator[LogLine]:
        """Iterate over all lines, one host after the other."""
        return chain(*self.by_host.values(), self.untimed)


def read_logs(sources: Sequence[InputSource]) -> Logs:
    """Read log files. A file that is damaged, or that has nothing to read, gets an entry in its `warnings`.

    Raises:
        LogError: The logs are from too many hosts.
        OSError: A file can't be read.
    """
    outputs = []
    for source in sources:
        # If the lines have no host name, the file name identifies the node.
        default_host = Path(source.name).stem if len(sources) > 1 and source.path else UNNAMED_NODE
        outputs += _read_file(source, default_host)
    lines = list(chain(*outputs))
    _shorten_host_names(lines)
    add_missing_dates(outputs)
    utc_offset_ns, warnings = convert_to_one_zone(lines)
    if warnings:
        sources[0].warnings += warnings

    host_count = len({line.host for line in lines})
    if host_count > MAX_NODES:
        raise LogError(f"The logs are from {host_count} nodes. Pass the logs from only one cluster.")
    by_host = group_by(_select_timed(_remove_copies(outputs)), lambda line: line.host)
    untimed = [line for line in lines if line.time_ns == NO_TIME and line.is_informative and not line.is_boot_marker]
    for host_lines in by_host.values():
        _sort_by_time(host_lines)
    insert_boot_markers(by_host, outputs)
    for host_lines in by_host.values():
        _mark_startups(host_lines)
    return Logs(dict(sorted(by_host.items())), untimed, utc_offset_ns)


def _select_timed(lines: list[LogLine]) -> list[LogLine]:
    return [line for line in lines if line.time_ns != NO_TIME]


def _read_file(source: InputSource, default_host: str) -> list[list[LogLine]]:
    """Return the lines of each command's output in a file."""
    is_empty = not decode_text(source.first_block).strip()
    lines = parse_log(source)
    if not any(line.is_informative and not line.is_boot_marker for line in lines):
        message = "The file is empty." if is_empty else "The file has no log messages that totemviz recognizes."
        source.warnings.append(InputWarning(source.name, message, is_damage=False))
        return []
    if any(_might_be_clock_change(*pair) for pair in pairwise(_select_timed(lines))):
        message = (
            "Daylight saving time might start or end in this log, so durations might be off by an hour. "
            "Export the log with `-o short-iso-precise`."
        )
        source.warnings.append(InputWarning(source.name, message, is_damage=False))

    hosts = {line.host for line in lines} - {""}
    file_host = hosts.pop() if len(hosts) == 1 else default_host
    for line in lines:
        line.host = line.host or file_host
    return list(split_outputs(lines))


def _might_be_clock_change(before: LogLine, after: LogLine) -> bool:
    """Return whether the time jump between two lines might be a daylight saving time change."""
    step_minutes = (after.time_ns - before.time_ns) / (60 * SECOND)
    # Allow up to 5 minutes between the lines if the clock moved forward, and up to 55 if it moved back.
    is_jump = 60 < step_minutes < 65 or -60 < step_minutes < -5
    if not is_jump or before.utc_offset_ns is not None:
        return False
    time = datetime.fromtimestamp(before.time_ns // SECOND, UTC)
    is_early_sunday = time.isoweekday() == _SUNDAY and time.hour < _CLOCK_CHANGE_END_HOUR
    return is_early_sunday and time.month in _CLOCK_CHANGE_MONTHS


def _shorten_host_names(lines: list[LogLine]) -> None:
    """Remove the domain from host names, as HA does, unless only the domain distinguishes two hosts."""
    names = {line.host for line in lines}
    short_names = {name: name.partition(".")[0] for name in names if _QUALIFIED_NAME.fullmatch(name)}
    are_unique = len(set(short_names.values())) == len(short_names)
    if are_unique:
        for line in lines:
            line.host = short_names.get(line.host, line.host)


def _remove_copies(outputs: list[list[LogLine]]) -> list[LogLine]:
    """Return the lines of all outputs, without those that a daemon also wrote to another output or channel."""
    by_second: defaultdict[int, list[tuple[int, LogLine]]] = defaultdict(list)
    for output_number, lines in enumerate(outputs):
        for line in lines:
            by_second[line.time_ns // SECOND].append((output_number, line))
    originals = []
    for second in sorted(by_second):
        # Within each second, keep a message only from the output and channel in which it first appears.
        origins: dict[tuple[str, str, str], tuple[int, str]] = {}
        for output_number, line in by_second[second]:
            origin = (output_number, line.header.channel)
            first_origin = origins.setdefault((line.host, line.program, line.text), origin)
            if origin == first_origin:
                originals.append(line)
    return originals


def _sort_by_time(lines: list[LogLine]) -> None:
    """Sort the lines of a host. Within a second, the lines that have no fraction of a second come last.

    Only corosync's own log file has fractions by default, and the other daemons react to corosync.
    """
    precise_seconds = {line.time_ns // SECOND for line in lines if line.time_ns % SECOND}
    for line in lines:
        line.is_rounded = line.time_ns % SECOND == 0 and ".0" not in line.header.stamp
        shares_second_with_precise_line = line.time_ns // SECOND in precise_seconds
        if line.is_rounded and shares_second_with_precise_line and line.program != "kernel":
            line.time_ns += SECOND - US  # Move the line to the last microsecond of that second.
    lines.sort(key=lambda line: line.time_ns)


def _mark_startups(lines: list[LogLine]) -> None:
    until_ns = NO_TIME
    for line in lines:
        if line.event in (LogEvent.BOOTED, LogEvent.DAEMON_STARTED, LogEvent.INITIALIZING):
            until_ns = line.time_ns + STARTUP_NS
        line.is_at_startup = line.time_ns <= until_ns
