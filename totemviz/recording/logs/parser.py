"""Parsing of a log file into its relevant lines.

A line is relevant if it matches the catalog, looks like an error, or shows when the host was running. The catalog
(`totemviz.events.logcatalog`) has a row for each message that totemviz can explain. The meaning of an unknown line is
never guessed.
"""

import re
from bisect import bisect
from collections import deque
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from totemviz.events.logcatalog import matcher
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS, PMXCFS_AND_HA, LineMatch
from totemviz.events.logcatalog.rows import PLACEHOLDER, LogEvent, Message
from totemviz.fileio.input_streams import InputSource
from totemviz.filetypes.encodings import refuse_wrong_encoding
from totemviz.recording.logs.cut_lines import CutDetector
from totemviz.recording.logs.damaged_lines import Damage, DamagedLines
from totemviz.recording.logs.error_lines import is_notable_error
from totemviz.recording.logs.floods import FloodFilter
from totemviz.recording.logs.line_reader import MAX_MESSAGE_LENGTH, LogError, is_separator, read_blocks
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.lookup import look_up, look_up_start, split_line
from totemviz.recording.logs.mail_source import is_quoted_printable
from totemviz.recording.logs.structured_formats import RecordReader
from totemviz.recording.logs.syslog_header import UNRELATED_PROCESS, SplitLogLine
from totemviz.recording.logs.timestamps import TimestampParser
from totemviz.recording.logs.wrapped_lines import LineJoiner
from totemviz.sentinels import NO_TIME

_MAX_PASTED_LINES = 300
"""Messages without a header are looked up only in this many lines at the top of a command's output."""
_FINAL_LINES = 100
"""How many lines from other programs are searched for errors before each boot, and at the end of a file."""

_CLUSTER_PROGRAMS = (COROSYNC, *PMXCFS_AND_HA)
_CORE_PROGRAMS = (*_CLUSTER_PROGRAMS, "kernel")
"""The programs whose unknown errors are kept wherever they appear."""
_CLUSTER_PROGRAM_HEADER = re.compile(rf"(?:{'|'.join(_CLUSTER_PROGRAMS)})\[\d+\]: ")
_EMBEDDED_CLUSTER_LINE = re.compile(rf"\d\d:\d\d:\d\d\S{{0,20}} \S{{1,64}} {_CLUSTER_PROGRAM_HEADER.pattern}")
_MIN_RUN_TOGETHER_LENGTH = 100
_ENDLESS_NUMBER = re.compile(r"(?<!\d)\d{1000}")
"""Matches a number so long that the line must be corrupt. Python refuses to convert very long numbers."""
_SHORTENING_MARK = "…"
"""What `systemctl status` puts in place of the text that doesn't fit. The daemons don't log this character."""
_SYSLOG_TIMESTAMP_LENGTH = len("Oct 14 08:53:18 ")
_REPEATED = re.compile(r"message repeated (\d{1,9}) times: \[ ?(.*?)\]?")
_MAIL_SOURCE_ERROR = (
    "The text can't be read, because it seems to be the source of a mail (quoted-printable). "
    "Open the mail in a mail program, and copy the log from there."
)


def parse_log(source: InputSource) -> list[LogLine]:
    """Return the lines of a log that matter, in file order. Damage is added to `source.warnings`.

    Raises:
        UserError: Some of the text has an unsupported encoding.
        OSError: The file can't be read.
    """
    with source:
        return _LogParser(source).parse()


class _LogParser:
    """Reads one log file. Call `parse` once."""

    def __init__(self, source: InputSource) -> None:
        self._source = source
        self._window = LineWindow(self._read_checked_blocks())
        self._damaged = DamagedLines()
        self._cuts = CutDetector(self._window)
        self._joiner = LineJoiner(self._window, self._damaged)
        self._records = RecordReader(self._window, self._damaged)
        self._timestamps = TimestampParser(source.mtime_s)
        self._kept = FloodFilter(self._window)
        self._skipped: deque[tuple[int, Sequence[str | SplitLogLine]]] = deque(maxlen=_FINAL_LINES)
        """The latest runs of lines that weren't kept, as (number of the first line, lines)."""
        self._read_count = 0
        """The number of lines that have been read or skipped."""
        self._unrelated_programs: set[str] = set()
        self._separator_numbers: list[int] = []
        self._output_start = 0
        """The line number of the latest shell prompt or code fence."""
        self._boot_ids: dict[str, str] = {}
        self._awaits_timestamp = True
        """True until a line with a timestamp is kept, and again after each boot or separator."""

    def parse(self) -> list[LogLine]:
        for text in self._window:
            self._note_skipped_lines(self._window.number - 1)
            self._read_line(text)
            self._read_count = self._window.number
        self._note_skipped_lines(self._window.number)
        self._keep_final_lines()
        self._kept.end_quiet_period()
        for line in self._kept.lines:
            line.separator_count = bisect(self._separator_numbers, line.number)
        self._source.warnings += self._damaged.iter_warnings(self._source.name)
        return sorted(self._kept.lines, key=lambda line: line.number)

    def _read_checked_blocks(self) -> Iterator[str]:
        start = self._source.first_block
        for block in read_blocks(self._source):
            refuse_wrong_encoding(block, self._source.name, start, self._window.loaded_count + 1)
            yield block

    def _note_skipped_lines(self, last_number: int) -> None:
        """Remember the lines up to `last_number` that the window has passed over."""
        if count := min(last_number - self._read_count, _FINAL_LINES):
            texts = self._window.list_recent(count + self._window.number - last_number)[:count]
            self._skipped.append((last_number - count + 1, texts))

    def _read_line(self, text: str) -> None:
        number = self._window.number
        is_unrelated = _peek_at_program(text) in self._unrelated_programs and not matcher.might_be_library_message(text)
        if is_unrelated and not self._awaits_timestamp and not self._might_be_pasted(number):
            self._skipped.append((number, [text]))
            self._window.skip_same_shape()
        elif len(text) > MAX_MESSAGE_LENGTH and _ENDLESS_NUMBER.search(text):
            self._damaged.add(Damage.GARBLED, number)
        elif is_quoted_printable(text, self._window):
            raise LogError(f"{self._source.name}:{number}: {_MAIL_SOURCE_ERROR}")
        elif is_separator(text):
            self._begin_period()
            self._separator_numbers.append(number)
            self._output_start = number
        elif (headers := self._records.read(text)) is not None:
            for header in headers:
                if self._boot_ids.get(header.node) != header.boot_id:
                    self._boot_ids[header.node] = header.boot_id
                    self._begin_period()
                self._add(number, header)
        else:
            self._read_text(number, self._joiner.join(text))

    def _read_text(self, number: int, text: str) -> None:
        header = split_line(text)
        has_program = bool(header.tag or header.process)
        is_plain = not has_program and not header.stamp
        if is_plain and self._records.inspect_other_line(text):
            return
        if not has_program and _CLUSTER_PROGRAM_HEADER.search(header.text):
            self._damaged.add(Damage.HEADER, number)
            return
        if len(text) > _MIN_RUN_TOGETHER_LENGTH and _EMBEDDED_CLUSTER_LINE.search(header.text):
            self._damaged.add(Damage.RUN_TOGETHER, number)
            return
        if header.process == UNRELATED_PROCESS and header.tag and _peek_at_program(text) == header.tag:
            self._unrelated_programs.add(header.tag)
        was_joined = number != self._window.number
        if not was_joined and self._is_cut(text, header):
            self._damaged.add(Damage.CUT, number)
            self._add(number, header, is_cut=True)
            return
        is_irrelevant = self._add(number, header, is_whole_text=not was_joined)
        if not is_irrelevant:
            return
        is_from_cluster = header.process in _CLUSTER_PROGRAMS and header.level not in ("debug", "trace")
        if "\0\0" in text.strip("\0") or (is_from_cluster and "\ufffd" in text):
            self._damaged.add(Damage.GARBLED, number)
        elif is_plain and self._might_be_pasted(number):
            self._note_comment(number, text)
        elif not is_from_cluster and not was_joined:  # With other numbers, a message of the cluster might be known.
            self._window.skip_same_shape()
            if not self._might_be_pasted(number):
                self._window.is_skipping = True  # This log might have no timestamps at all.

    def _is_cut(self, text: str, header: SplitLogLine) -> bool:
        """Return whether the current line might matter, and lacks its end."""
        might_lack_program = bool(header.stamp) and not header.tag
        if not header.process and not might_lack_program:
            return False
        return self._cuts.is_cut(text.rstrip(), might_be_pasted=self._might_be_pasted(self._window.number))

    def _might_be_pasted(self, number: int) -> bool:
        return number - self._output_start <= _MAX_PASTED_LINES

    def _note_comment(self, number: int, text: str) -> None:
        """Begin a new output after a comment. An indented line is no comment, but a part of a message."""
        # A boot marker is dated by the next line of its output.
        follows_marker = any(line.is_boot_marker for line in self._kept.lines[-1:])
        if text[:1].strip() and not follows_marker:
            self._separator_numbers.append(number)

    def _begin_period(self) -> None:
        """Keep the lines that show when the previous boot or output ended, and when the next one begins."""
        self._keep_final_lines()
        self._awaits_timestamp = True
        self._window.is_skipping = False

    def _add(self, number: int, header: SplitLogLine, *, is_cut: bool = False, is_whole_text: bool = False) -> bool:
        """Keep a line if it matters. Return whether it is irrelevant, as is any line that differs only in numbers."""
        header, count = _unwrap_repeats(header)
        is_unrelated = header.process == UNRELATED_PROCESS and bool(header.tag)
        match = None if is_unrelated or _is_verbose(header) else self._look_up(number, header, is_cut=is_cut)
        is_user_session = header.process == "systemd" and header.pid > 1  # It logs a shutdown at each logout.
        if match is not None and not is_user_session:
            line = self._make_known_line(number, _restore_text(header, match.message), match)
            line.count = count
            if line.time_ns == NO_TIME and header.stamp_format not in ("", "boot"):  # An uptime isn't a time of day.
                self._damaged.add(Damage.TIME, number)
            self._keep(line, is_whole_text=is_whole_text)
            return False
        is_error = header.process in _CORE_PROGRAMS and not _is_verbose(header) and is_notable_error(header)
        if is_error or (header.stamp and self._awaits_timestamp):
            self._keep(self._make_unknown_line(number, header))
        else:
            self._skipped.append((number, [header]))
        return match is None and not is_error

    def _look_up(self, number: int, header: SplitLogLine, *, is_cut: bool) -> LineMatch | None:
        """Return the catalog's row for a line. If the line was shortened or has extra text, count the damage."""
        if is_cut:
            return look_up_start(header, is_known_cut=True)
        might_be_pasted = self._might_be_pasted(number)
        match = look_up(header, might_be_pasted=might_be_pasted)
        is_from_cluster = header.process in _CLUSTER_PROGRAMS and header.level != "debug"
        if match is None and (might_be_pasted or is_from_cluster):
            match = look_up_start(header, is_known_cut=False)
            # The wording alone shows no cut, because a whole message can be shorter, or end with three dots.
            if match is not None and header.stamp and _SHORTENING_MARK in header.text:
                self._damaged.add(Damage.CUT, number)
        if match is None and is_from_cluster and matcher.begins_with_finding(header.process, header.text.strip()):
            self._damaged.add(Damage.EXTRA_TEXT, number)
        return match

    def _make_known_line(self, number: int, header: SplitLogLine, match: LineMatch) -> LogLine:
        time_ns, utc_offset_ns = self._timestamps.parse(header.stamp_format, header.stamp)
        program = header.process or header.tag or match.message.programs[0]
        return LogLine(
            number,
            time_ns,
            utc_offset_ns,
            header.node,
            program,
            header,
            match.message,
            match.values,
            match.lacks_values,
        )

    def _make_unknown_line(self, number: int, header: SplitLogLine) -> LogLine:
        time_ns, utc_offset_ns = self._timestamps.parse(header.stamp_format, header.stamp)
        line = LogLine(number, time_ns, utc_offset_ns, header.node, header.process or header.tag, header)
        line.is_unknown_error = is_notable_error(header) and look_up(header, might_be_pasted=False) is None
        return line

    def _keep(self, line: LogLine, *, is_whole_text: bool = False) -> None:
        if line.event is LogEvent.BOOTED:
            self._begin_period()
        if line.time_ns != NO_TIME:
            self._awaits_timestamp = False
            self._window.is_skipping = True
        self._kept.add(line, is_whole_text=is_whole_text)

    def _keep_final_lines(self) -> None:
        """Keep the errors among the latest skipped lines, and the last of these lines that has a time."""
        skipped = [pair for first_number, texts in self._skipped for pair in enumerate(texts, first_number)]
        lines = [
            self._make_unknown_line(number, split_line(text) if isinstance(text, str) else text)
            for number, text in skipped[-_FINAL_LINES:]
        ]
        last = next((line for line in reversed(lines) if line.time_ns != NO_TIME), None)
        self._kept.lines += (line for line in lines if line.is_unknown_error or line is last)
        self._skipped.clear()


def _peek_at_program(line: str) -> str:
    """Return the program name of a syslog line without parsing the line."""
    end = line.find(": ", _SYSLOG_TIMESTAMP_LENGTH)
    if end < 0:
        return ""
    start = line.rfind(" ", 0, end) + 1
    return line[start:end].partition("[")[0]


def _restore_text(header: SplitLogLine, message: Message) -> SplitLogLine:
    """Complete a line that was cut off, if its message has only one possible text."""
    wording = message.patterns[0]
    if header.text == wording or len(message.patterns) > 1 or PLACEHOLDER.search(wording):
        return header
    return replace(header, text=wording)


def _is_verbose(header: SplitLogLine) -> bool:
    return header.level == "trace" or (header.level == "debug" and header.process == PMXCFS)


def _unwrap_repeats(header: SplitLogLine) -> tuple[SplitLogLine, int]:
    """Return the message inside rsyslog's `message repeated 3 times: [...]` and its count, or else the line and 1."""
    repeated = _REPEATED.fullmatch(header.text)
    if repeated is None:
        return header, 1
    count, text = repeated.groups()
    inner = split_line(text)
    return replace(header, tag=inner.tag or header.tag, text=inner.text), int(count)
