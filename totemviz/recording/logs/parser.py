"""Parsing of a log file into its relevant lines.

A line is relevant if it matches the catalog, looks like an error, or shows when the host was running. The catalog
(`totemviz.events.logcatalog`) has a row for each message that totemviz can explain. The meaning of an unknown line is
never guessed.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from types import MappingProxyType

import msgspec

from totemviz.events.logcatalog import matcher
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS, LineMatch
from totemviz.events.logcatalog.rows import LogEvent, Message, StatedStatus
from totemviz.fileio.input_streams import InputSource
from totemviz.recording.logs.error_lines import is_notable_error
from totemviz.recording.logs.line_reader import clean_line, read_numbered_lines
from totemviz.recording.logs.structured_formats import find_structured_reader
from totemviz.recording.logs.syslog_header import UNRELATED_PROCESS, SplitLogLine, split_log_line, strip_function_name
from totemviz.recording.logs.timestamps import TimestampParser
from totemviz.sentinels import NO_TIME
from totemviz.units import SECOND

_MAX_PASTED_LINES = 300
"""Messages without a header or an end are looked up only in this many lines at the top of a file."""
_FINAL_LINES = 100
"""How many lines from other programs are searched for errors before each boot, and at the end of a file."""
_FLOOD_LINES = 200
_FLOOD_INTERVAL_NS = 60 * SECOND
"""After a host has logged a message `_FLOOD_LINES` times, repeats within this time are only counted."""

_CORE_PROGRAMS = (COROSYNC, PMXCFS, "pve-ha", "watchdog-mux", "kernel")
"""The prefixes of the programs whose unknown errors are kept wherever they appear."""
_DIGITS_TO_ZERO = bytes.maketrans(b"123456789", b"000000000")
"""Maps a line to its shape. Lines that differ only in their digits have the same shape."""
_MAX_SHAPES = 20_000
_MAX_SHAPE_LENGTH = 300
_SYSLOG_TIMESTAMP_LENGTH = len("Oct 14 08:53:18 ")
_BOOT_MARKERS = ("-- Boot ", "-- Reboot ")
_REPEATED = re.compile(r"message repeated (\d{1,9}) times: \[ ?(.*?)\]?")
_NO_VALUES: Mapping[str, str] = MappingProxyType({})


class LogLine(msgspec.Struct, gc=False):
    """A line of a log.

    Attributes:
        number: The line number in the file, starting from 1.
        time_ns: The local wall-clock time since 1970, read as if it were UTC, or `NO_TIME`.
        utc_offset_ns: The UTC offset that the timestamp states, or None.
        host: The host name, or "" if it is unknown.
        program: The name of the program, such as `corosync`, or "" if it is unknown.
        header: The parts of the line as they were written.
        message: The catalog's row, or None if the line is unknown.
        values: The text that matched each named placeholder of the row.
        is_cut: Whether the message is truncated. A truncated line has no values, event, or statuses.
        is_unknown_error: Whether the line isn't in the catalog, but looks like an error.
        is_at_startup: Whether the host or one of its daemons had just started.
        count: The number of similar lines that this line stands for.
        has_other_values: Whether some of those lines have different values from this one.
    """

    number: int
    time_ns: int
    utc_offset_ns: int | None
    host: str
    program: str
    header: SplitLogLine
    message: Message | None = None
    values: Mapping[str, str] = _NO_VALUES
    is_cut: bool = False
    is_unknown_error: bool = False
    is_at_startup: bool = False
    count: int = 1
    has_other_values: bool = False

    @property
    def text(self) -> str:
        """The message without its header."""
        return self.header.text.strip()

    @property
    def event(self) -> LogEvent | None:
        """The event that the line reports, or None."""
        return None if self.message is None or self.is_cut else self.message.event

    @property
    def statuses(self) -> tuple[StatedStatus, ...]:
        """The statuses that the line reports."""
        return () if self.message is None or self.is_cut else self.message.statuses

    @property
    def is_informative(self) -> bool:
        """Whether the line is a known message or an unrecognized error."""
        return self.message is not None or self.is_unknown_error

    @property
    def is_routine(self) -> bool:
        """Whether the catalog knows the line as part of normal operation."""
        if self.message is None:
            return False
        return self.message.is_routine or (self.message.is_routine_at_startup and self.is_at_startup)

    @property
    def is_serious(self) -> bool:
        """Whether the catalog classifies the line as a failure or the cause of a failure."""
        return self.message is not None and self.message.is_serious

    @property
    def is_boot_marker(self) -> bool:
        """Whether this is the line that `journalctl` prints between two boots."""
        return self.header.text.startswith(_BOOT_MARKERS)


def parse_log(source: InputSource) -> list[LogLine]:
    """Return the lines of a log that matter, in file order. Damage is added to `source.warnings`.

    Raises:
        OSError: The file can't be read.
    """
    return _LogParser(source).parse()


def select_lines(lines: Iterable[LogLine], *events: LogEvent) -> list[LogLine]:
    """Return the lines that report one of `events`."""
    return [line for line in lines if line.event in events]


class _LogParser:
    """Reads one log file. Call `parse` once."""

    def __init__(self, source: InputSource) -> None:
        self._source = source
        self._timestamps = TimestampParser(source.mtime_s)
        self._lines: list[LogLine] = []
        self._skipped: deque[tuple[int, str | SplitLogLine]] = deque(maxlen=_FINAL_LINES)
        """The (line number, content) of the latest lines that weren't kept."""
        self._awaits_first_timestamp = True
        """True until a line with a timestamp is kept, and reset at each boot."""
        self._counts: Counter[tuple[str, Message | None]] = Counter()
        """The number of lines, by (host, catalog row)."""
        self._latest_kept: dict[tuple[str, Message | None], LogLine] = {}
        """The latest kept line, by (host, catalog row)."""
        self._latest_event_lines: dict[str, LogLine] = {}
        """The latest line of each host that reports an event or a status."""

    def parse(self) -> list[LogLine]:
        for number, header in self._split_lines():
            line = self._recognize(number, header)
            if line is None and self._awaits_first_timestamp and header.stamp:
                line = self._make_unknown_line(number, header)
            if line is None:
                self._skipped.append((number, header))
            else:
                self._keep(line)
        self._keep_final_lines()
        return sorted(self._lines, key=lambda line: line.number)

    def _split_lines(self) -> Iterator[tuple[int, SplitLogLine]]:
        lines = read_numbered_lines(self._source)
        nonblank_lines = ((number, text) for number, text in lines if text.strip())
        first_number, first_text = next(nonblank_lines, (0, ""))
        all_lines = chain([(first_number, first_text)], lines)
        read_records = find_structured_reader(first_text)
        if read_records is None:
            return self._split_text_lines(all_lines)
        return ((number, record) for number, record in read_records(all_lines) if record is not None)

    def _split_text_lines(self, lines: Iterator[tuple[int, str]]) -> Iterator[tuple[int, SplitLogLine]]:
        """Split each line, unless it is from an unrelated program, or differs from a skipped line only in its digits.

        Most lines of a journal take one of these shortcuts.
        """
        unrelated_programs: set[str] = set()
        unknown_shapes: set[bytes] = set()
        for number, text in lines:
            program = _peek_at_program(text)
            can_skip = program in unrelated_programs and not self._awaits_first_timestamp
            if can_skip and not matcher.might_be_library_message(text):
                self._skipped.append((number, text))
                continue
            shape = text.encode().translate(_DIGITS_TO_ZERO)
            if shape in unknown_shapes and not self._awaits_first_timestamp:
                self._skipped.append((number, text))
                continue
            header = _split(text)
            if program and header.process == UNRELATED_PROCESS and header.tag:
                unrelated_programs.add(program)
            yield number, header
            # By now, the caller has kept or skipped the line.
            if self._can_skip_same_shape(number, header) and len(unknown_shapes) < _MAX_SHAPES:
                unknown_shapes.add(shape)

    def _can_skip_same_shape(self, number: int, header: SplitLogLine) -> bool:
        """Return whether the latest line was skipped and lines that differ only in their digits can be skipped too."""
        if not self._skipped:
            return False
        skipped_number, _ = self._skipped[-1]
        was_skipped = skipped_number == number
        return was_skipped and header.process != COROSYNC and len(header.text) < _MAX_SHAPE_LENGTH

    def _recognize(self, number: int, header: SplitLogLine) -> LogLine | None:
        """Return the line if the catalog knows it, or if it is an error from the cluster stack or the kernel."""
        if _is_noise(header):
            return None
        header, count = _unwrap_repeats(header)
        might_be_pasted = number <= _MAX_PASTED_LINES
        line = None
        if match := _look_up(header, might_be_pasted=might_be_pasted):
            line = self._make_line(number, header)
            line.message = match.message
            line.values = match.values
            line.program = line.program or match.message.programs[0]
            line.count = count
        elif might_be_pasted and _might_be_cut(header) and (message := matcher.find_message_by_start(header.text)):
            line = self._make_line(number, header)
            line.message = message
            line.is_cut = True
        elif header.process.startswith(_CORE_PROGRAMS) and is_notable_error(header):
            line = self._make_unknown_line(number, header)
        return line

    def _make_line(self, number: int, header: SplitLogLine) -> LogLine:
        time_ns, utc_offset_ns = self._timestamps.parse(header.stamp_format, header.stamp)
        return LogLine(number, time_ns, utc_offset_ns, header.node, header.process or header.tag, header)

    def _make_unknown_line(self, number: int, header: SplitLogLine) -> LogLine:
        line = self._make_line(number, header)
        line.is_unknown_error = is_notable_error(header)
        return line

    def _keep(self, line: LogLine) -> None:
        """Add a line to the result, or only count it if it is part of a flood of similar lines."""
        if line.event is LogEvent.BOOTED:
            self._keep_final_lines()
            self._awaits_first_timestamp = True
        if line.time_ns != NO_TIME:
            self._awaits_first_timestamp = False
        key = line.host, line.message
        self._counts[key] += 1
        is_flood = self._counts[key] > _FLOOD_LINES
        if is_flood and self._only_repeats(line, self._latest_kept[key]):
            earlier = self._latest_kept[key]
            earlier.count += line.count
            if line.values != earlier.values:
                earlier.has_other_values = True
            return
        self._latest_kept[key] = line
        if _has_event_or_status(line):
            self._latest_event_lines[line.host] = line
        self._lines.append(line)

    def _only_repeats(self, line: LogLine, earlier: LogLine) -> bool:
        """Return whether a line adds nothing to a recent line with the same message."""
        if not line.is_informative or abs(line.time_ns - earlier.time_ns) >= _FLOOD_INTERVAL_NS:
            return False
        # One line per second is enough to show how long a message stays in the retransmit list.
        if line.event is LogEvent.RETRANSMIT:
            return line.values != earlier.values or line.time_ns - earlier.time_ns < SECOND
        if not _has_event_or_status(line):
            return True
        has_nothing_happened_since = self._latest_event_lines[line.host] is earlier
        return has_nothing_happened_since and line.values == earlier.values

    def _keep_final_lines(self) -> None:
        """Keep the errors among the latest skipped lines, and the last of these lines that has a time."""
        lines = [
            self._make_unknown_line(number, _split(text) if isinstance(text, str) else text)
            for number, text in self._skipped
        ]
        last = next((line for line in reversed(lines) if line.time_ns != NO_TIME), None)
        self._lines += (line for line in lines if line.is_unknown_error or line is last)
        self._skipped.clear()


def _split(raw_text: str) -> SplitLogLine:
    text = clean_line(raw_text)
    if text.startswith(_BOOT_MARKERS):
        return SplitLogLine(process="journalctl", text=text)
    return split_log_line(text) or SplitLogLine(text=text)


def _peek_at_program(line: str) -> str:
    """Return the program name of a syslog line without parsing the line."""
    end = line.find(": ", _SYSLOG_TIMESTAMP_LENGTH)
    if end < 0:
        return ""
    start = line.rfind(" ", 0, end) + 1
    return line[start:end].partition("[")[0]


def _is_noise(header: SplitLogLine) -> bool:
    is_user_session = header.process == "systemd" and header.pid > 1  # It logs a shutdown at each logout.
    is_verbose = header.level == "trace" or (header.level == "debug" and header.process == PMXCFS)
    return is_user_session or is_verbose


def _might_be_cut(header: SplitLogLine) -> bool:
    return not header.tag or header.process in (COROSYNC, PMXCFS)


def _has_event_or_status(line: LogLine) -> bool:
    return line.message is not None and bool(line.message.event or line.message.statuses)


def _unwrap_repeats(header: SplitLogLine) -> tuple[SplitLogLine, int]:
    """Return the message inside rsyslog's `message repeated 3 times: [...]` and its count, or else the line and 1."""
    repeated = _REPEATED.fullmatch(header.text)
    if repeated is None:
        return header, 1
    count, text = repeated.groups()
    inner = _split(text)
    return header._replace(tag=inner.tag or header.tag, text=inner.text), int(count)


def _look_up(header: SplitLogLine, *, might_be_pasted: bool) -> LineMatch | None:
    text = header.text.strip()
    if header.process == UNRELATED_PROCESS:
        is_pasted_without_header = might_be_pasted and not header.tag
        return matcher.match_bare_message(text) if is_pasted_without_header else None
    match = matcher.match_line(header.process, text)
    if match is None and header.process == COROSYNC:
        return matcher.match_line(COROSYNC, strip_function_name(text))
    return match
