"""Parsing of a log file into entries, using the catalog of known messages.

The parser rejoins wrapped lines, matches truncated lines, and expands summaries such as `message repeated 3 times`.
Unknown lines are counted and sampled, but their meaning is never guessed.
"""

from __future__ import annotations

import re
import time
from collections import Counter, deque
from collections.abc import Iterator
from functools import lru_cache
from itertools import chain

import msgspec

from totemviz.fileio.input_streams import InputSource, InputWarning
from totemviz.logcatalog.command_errors import match_command_error
from totemviz.logcatalog.matcher import (
    COROSYNC,
    PMXCFS,
    TEMPLATES_BY_PROGRAM,
    LineMatch,
    catalog,
    is_cfs_unavailable_error,
    is_error_line,
    match_line,
    match_truncated_line,
)
from totemviz.replay.logs.line_reader import clean_line, read_numbered_lines
from totemviz.replay.logs.line_writer import find_line_writer
from totemviz.replay.logs.structured_formats import STRUCTURED_FORMATS
from totemviz.replay.logs.syslog_header import UNRELATED_PROCESS, SplitLogLine, split_log_line, strip_function_name
from totemviz.replay.logs.timestamps import NO_TIME, TimestampParser
from totemviz.units import SECOND

MAX_UNKNOWN_SAMPLES = 5
_VERBOSE_LEVELS = ("debug", "trace")
_REPEATED = re.compile(r"message repeated (\d+) times: \[ ?(.*?)\]?")
_LAST_REPEATED = re.compile(r"last message repeated (\d+) times")
_MIN_TRUNCATED_LENGTH = 24
"""Minimum length for matching a line as truncated if it has no truncation marker."""
_SHORTENED_PROGRAMS = (COROSYNC, PMXCFS, "watchdog-mux")
"""The programs whose catalog is complete enough to treat the start of a known message as that message."""
_TRUNCATION_MARKER = re.compile(r" ?(?:>|…|\.\.\.)$")
_BOOT_MARKER = re.compile(r"-- (?:Boot|Reboot)\b.*")
_MAX_CONTINUATION_LINES = 5
_LIST_TEMPLATES = frozenset(
    (
        *catalog.MEMBERS,
        *catalog.SYNC_MEMBERS,
        *catalog.SYNC_JOINED,
        *catalog.SYNC_LEFT,
        *catalog.NEW_RING,
        *catalog.NO_LEAVE_MESSAGE,
        *catalog.RETRANSMIT,
    )
)
_LIST_CONTINUATION = re.compile(
    r"(?:(?:joined|left|failed):|[0-9a-f]{1,10}|[\d.]+|\\)(?: +(?:(?:joined|left|failed):|[0-9a-f]{1,10}|[\d.]+|\\))*"
)
_CLUSTER_UNITS = re.compile(r"\b(?:corosync|pve-cluster|pve-ha-[cl]rm|watchdog-mux)\b")
_BENIGN_KERNEL_ERRORS = re.compile(
    r"\baudit\b|apparmor=|\bACPI\b|firmware|\b(?:usb|Bluetooth|loop|sr|fd)\d*\b|rdmsr|wrmsr|error count since"
    r"|\b[Cc]orrect(?:ed|able)\b|error status/mask=|\[drm|\b(?:i915|amdgpu|radeon|nouveau|snd_\w+|iwlwifi|ee1004)\b"
)
"""Kernel errors that also occur on healthy hosts."""
_MAX_RECENT_LINES = 100
"""How many lines of other programs are searched for errors before a notable cluster line, and at the end."""
_CLUSTER_PROGRAMS = (COROSYNC, PMXCFS, "pve-ha", "watchdog-mux")
_USER_FACING_PROGRAM = re.compile(r"sshd|postfix|cron|sudo|su$|login|pam|fail2ban|kernel", re.IGNORECASE)
"""The programs whose errors are about users and mail, and the kernel, whose relevant errors are `UNKNOWN_ERROR`."""
_MACHINE_TEXT = re.compile(r"(?:\[[^]]*\] *)?(?:[a-z/][^ ]*|[A-Z][A-Z0-9_-]+|Error|Fatal)(?: [^ ]+){0,2}: [^?]+")
_FIRST_PERSON = re.compile(r"\b(?:I|[Mm]y|[Ww]e|[Oo]ur)\b(?!/)")
_COLLAPSE_THRESHOLD = 2000
"""Number of lines per node and template after which lines less than a minute apart are collapsed."""


class LogEntry(msgspec.Struct, gc=False):
    """One relevant log line, or a series of similar lines.

    Attributes:
        time_ns: The local wall-clock time since 1970, read as if it were UTC, or `NO_TIME`.
        until_ns: The time of the last line in the series.
        node: The host name, or "" if it is unknown.
        process: The name of the program, such as `corosync`.
        pid: Its process ID, or 0 if it is unknown.
        level: The log level, such as `notice`, or "" if the line has none.
        tag: The corosync subsystem, the pmxcfs domain, or the name of another program.
        text: The message without its header.
        template: The matching catalog template, or one of `BOOT_MARKER`, `LAST_LINE_BEFORE_BOOT`, `UNKNOWN_ERROR`,
            `OTHER_ERROR`, `CAPTURE_GAP`, and `CAPTURE_ONLY_TEMPLATES`.
        values: The text that matched each `{}` in the template.
        file: The index of the file in the input.
        line: The line number in the file, starting from 1.
        stamp: The timestamp as it was written.
        channel: How the line reached the log, such as `syslog`, `file`, or `stderr`.
        count: The number of lines in the series.
        later_requests: For a series of retransmit lists, the number of requests in the lines after the first one.
        is_truncated: Whether the end of the line is missing.
    """

    time_ns: int
    until_ns: int
    node: str
    process: str
    pid: int
    level: str
    tag: str
    text: str
    template: str
    values: tuple[str, ...]
    file: int
    line: int
    stamp: str
    channel: str
    count: int = 1
    later_requests: int = 0
    is_truncated: bool = False
    is_node_assumed: bool = False
    """Whether the line has no timestamp, and gets its node only from the other lines or the name of its file."""
    display_offset_ns: int = 0
    """The amount to add to `time_ns` to get the time that reports show.

    It is nonzero after a change of daylight saving time.
    """
    utc_offset_ns: int | None = None
    """The UTC offset of the time that reports show, or None if the timestamp doesn't state one."""

    def follows(self, other: LogEntry) -> bool:
        """Return whether this entry is later than another one. For equal times, only the same file shows the order."""
        return (self.time_ns, self.line if self.file == other.file else 0) > (other.time_ns, other.line)

    def shift(self, by_ns: int) -> None:
        """Add `by_ns` to the entry's times in place, to align it with other logs, unless it has no time."""
        if self.time_ns != NO_TIME:
            self.time_ns += by_ns
            self.until_ns += by_ns


BOOT_MARKER = "-- Boot"
"""The template of the journal's marker between two boots."""
BOOT_TEMPLATES = (BOOT_MARKER, *catalog.KERNEL_STARTS)
"""The templates that show that the host has booted."""
LAST_LINE_BEFORE_BOOT = "(the last line before a boot)"
"""The template of the last line before a boot, from any program. Only its time matters."""
TOKEN_DELAYED = "(the token wasn't passed on from this node)"
"""The template of a late token in a capture.

Its values are the kind of silence, the possible holders, the duration in milliseconds, and the milliseconds until the
silence ended.
"""
PMXCFS_LEFT = "(pmxcfs left its group while the token kept passing)"
"""The template that is used when a capture shows that pmxcfs left its CPG group."""
PMXCFS_RETURNED = "(pmxcfs returned to its group)"
"""The template that is used when a capture shows that pmxcfs joined its CPG group again."""
PMXCFS_SILENT = "(pmxcfs sent nothing while the token kept passing)"
"""The template of a blocked pmxcfs in a capture. Its values are the milliseconds, and "1" if it resumed or else ""."""
FILE_WRITTEN, FILE_DELETED = "(a file was written)", "(a file was deleted)"
"""The templates of a change in a capture. Their value is the absolute path."""
WRITE_LOST = "(a ring formed without a change)"
"""The template of a change in a capture that no member of the next ring had received. Its node is the writer.

Its values are the absolute path, the IDs of those members, and the milliseconds since the change.
"""
WRITE_RECOVERED = "(a change was resent during recovery)"
"""The template of a change in a capture that its node resent after the ring had ended.

Its values are the absolute path, the IDs of the nodes that lacked it, the writer's ID, the sequence number, and the
name of the operation, such as `rename`.
"""
FILES_SYNCED = "(the leader sent updates)"
"""The template of a synchronization in a capture. Its values are the number of updates or "", and the files' names."""
FILE_TEMPLATES = (FILE_WRITTEN, FILE_DELETED, WRITE_LOST, WRITE_RECOVERED, FILES_SYNCED)
"""The entries of a capture about files in /etc/pve. They belong to no host's log."""
PING_LOST = "(a ping was lost at random)"
"""The template of packet loss in a capture. Its value, if any, is the ID of the node whose links lose packets."""
CAPTURE_ONLY_TEMPLATES = (TOKEN_DELAYED, PING_LOST, PMXCFS_SILENT, *FILE_TEMPLATES)
"""The entries of a capture that add something to the logs, because no daemon logs them."""
CAPTURE_GAP = "(a part of the capture is missing)"
"""The template of a gap in a capture. Its values are the length in milliseconds, and "1" if the token made laps."""
UNKNOWN_ERROR = "(an unrecognized error)"
"""The template of a line that isn't in the catalog but looks like an error."""
OTHER_ERROR = "(an error from another program)"
"""The template of an error from outside the cluster stack, or with a low log level. See `MergedLogs.other_errors`."""


class ParseStats(msgspec.Struct):
    """Statistics about all lines of one log file.

    Attributes:
        path: The name of the file.
        lines: The total number of lines.
        known: The number of lines that matched the catalog.
        unknown: The number of corosync and pmxcfs lines that didn't match.
        others: The number of irrelevant lines.
        first_ns: The time of the first line from any program, or `NO_TIME`.
        last_ns: The time of the last line from any program, or `NO_TIME`.
        utc_offset_ns: The first UTC offset that a timestamp states, or None.
        written_ns: When the file was written, in the log's time zone if it states one, or else in this machine's.
        is_unfiltered: Whether unrelated programs appear, which shows that the log isn't an excerpt.
        is_empty_journal: Whether the file contains the journal's `-- No entries --` marker.
        programs: The known programs that appear in the file.
        samples: The first few unknown lines.
        warnings: The damage that was found while reading the file.
    """

    path: str
    lines: int = 0
    known: int = 0
    unknown: int = 0
    others: int = 0
    first_ns: int = NO_TIME
    last_ns: int = NO_TIME
    utc_offset_ns: int | None = None
    written_ns: int = 0
    is_unfiltered: bool = False
    is_empty_journal: bool = False
    programs: set[str] = msgspec.field(default_factory=set)
    samples: list[str] = msgspec.field(default_factory=list)
    warnings: list[InputWarning] = msgspec.field(default_factory=list)

    def shift(self, by_ns: int) -> None:
        """Add `by_ns` to `first_ns` and `last_ns`, to correct for clock skew. Unknown times are unchanged."""
        self.first_ns += 0 if self.first_ns == NO_TIME else by_ns
        self.last_ns += 0 if self.last_ns == NO_TIME else by_ns


class LogFileParser:
    """A parser that converts one log file to entries. Call `parse` to read the file.

    Args:
        source: The log file.
        number: The index of the file among the inputs, which is stored in `LogEntry.file`.

    Attributes:
        stats: The statistics of the file, which are complete once `parse` has finished.
        other_errors: The first of each kind of error that other programs logged shortly before a cluster daemon's line
            or the end of the file. It is complete once `parse` has finished.
    """

    def __init__(self, source: InputSource, number: int) -> None:
        self.stats = ParseStats(source.name)
        self._source = source
        self._file_index = number
        self._timestamps = TimestampParser(source.mtime_s)
        self._last: LogEntry | None = None
        self._last_header: SplitLogLine | None = None
        self._continuation_count = 0
        self._was_counted_unknown = False
        self._last_skipped: tuple[int, str | SplitLogLine] | None = None
        self._template_counts: Counter[tuple[str, str]] = Counter()
        self._latest: dict[tuple[str, str], LogEntry] = {}
        self._ignored_programs: set[str] = set()
        self._writer = ""
        self._attributed: list[LogEntry] = []
        """The entries since the last prompt or heading that got their node from it."""
        self._recent_lines: deque[tuple[int, str | SplitLogLine]] = deque(maxlen=_MAX_RECENT_LINES)
        self._other_timestamps = TimestampParser(source.mtime_s)  # These lines are read out of order.
        self._other_errors: dict[tuple[str, str], LogEntry] = {}

    @property
    def other_errors(self) -> list[LogEntry]:
        return list(self._other_errors.values())

    def parse(self) -> Iterator[LogEntry]:
        """Yield the relevant entries in file order.

        Raises:
            OSError: The file can't be read.
        """
        for line, header in self._iter_split_lines():
            self.stats.lines += 1
            if self.stats.first_ns == NO_TIME and not isinstance(header, str):
                self.stats.first_ns = self._parse_time_ns(header)
            if isinstance(header, str):
                entry = self._parse_headerless_line(line, header)
            elif header.process == UNRELATED_PROCESS:
                self.stats.others += 1
                self._last = self._last_header = None
                self._last_skipped = line, header
                self.stats.is_unfiltered |= bool(header.tag)
                self._recent_lines.append((line, header))
                entry = None
            else:
                self.stats.programs.add(header.process)
                entry = self._parse_line(line, header)
                if entry is None:
                    self._last_skipped = line, header
                    self._recent_lines.append((line, header))
                elif header.process.startswith(_CLUSTER_PROGRAMS) and entry.template not in catalog.BACKGROUND_ACTIVITY:
                    self._collect_other_errors()
            if entry is not None:
                if entry.template in BOOT_TEMPLATES and (before := self._pop_line_before_boot()) is not None:
                    yield before
                self._last = entry
                if entry.time_ns != NO_TIME:
                    self._last_skipped = None
                    self.stats.last_ns = entry.time_ns
                if not self._try_collapse(entry):
                    yield entry
        self._collect_other_errors()
        if (last := self._convert_last_skipped()) is not None and last.time_ns != NO_TIME:
            self.stats.last_ns = last.time_ns
        offset_ns = self.stats.utc_offset_ns = self._timestamps.first_offset_ns
        if offset_ns is None:
            offset_ns = time.localtime(self._source.mtime_s).tm_gmtoff * SECOND
        self.stats.written_ns = int(self._source.mtime_s) * SECOND + offset_ns

    def _collect_other_errors(self) -> None:
        """Add the errors among the recently skipped lines to `other_errors`."""
        while self._recent_lines:
            line, skipped = self._recent_lines.popleft()
            level, text = ("", skipped) if isinstance(skipped, str) else (skipped.level, skipped.text)
            if not (is_error_line("", text) or (level and is_error_line(level, text))):  # Daemons understate errors.
                continue
            header = split_log_line(clean_line(skipped)) if isinstance(skipped, str) else skipped
            if header is None or _BENIGN_KERNEL_ERRORS.search(header.text):
                continue
            program = header.tag if header.process == UNRELATED_PROCESS else header.process
            key = header.node, re.sub(r"\d+", "", header.text)
            if key not in self._other_errors and not _USER_FACING_PROGRAM.match(program):
                timestamps, self._timestamps = self._timestamps, self._other_timestamps
                entry = self._create_entry(
                    line,
                    header._replace(process=program, tag=header.tag if header.tag != program else ""),
                    header.text.strip(),
                    OTHER_ERROR,
                )
                self._other_errors[key], self._timestamps = entry, timestamps

    def _pop_line_before_boot(self) -> LogEntry | None:
        """Return the last skipped line as an entry, because it shows how long the node ran before a boot."""
        entry, self._last_skipped = self._convert_last_skipped(), None
        return entry

    def _convert_last_skipped(self) -> LogEntry | None:
        if self._last_skipped is None:
            return None
        line, skipped = self._last_skipped
        header = split_log_line(clean_line(skipped)) if isinstance(skipped, str) else skipped
        return None if header is None else self._create_entry(line, header, header.text.strip(), LAST_LINE_BEFORE_BOOT)

    def _iter_split_lines(self) -> Iterator[tuple[int, SplitLogLine | str]]:
        """Yield (line number, split line) for each line, or (line number, text) if it has no header."""
        lines = read_numbered_lines(self._source, self.stats.warnings)
        first = next((line for line in lines if line[1].strip()), (0, ""))
        all_lines = chain([first], lines) if first[0] else lines
        for matches_format, read_format in STRUCTURED_FORMATS:
            if matches_format(first[1]):
                yield from ((number, header or "") for number, header in read_format(all_lines))
                return
        ignored, skipped, before = self._ignored_programs, 0, ""
        for number, line in all_lines:
            program = _extract_program_name(line)
            if program in ignored and not is_cfs_unavailable_error(line):
                skipped, before = skipped + 1, line  # Most lines of a journal take this fast path.
                self._recent_lines.append((number, line))
                continue
            if skipped:
                self._skip_lines(skipped, number - 1, before)
                skipped = 0
            text = clean_line(line)
            header = split_log_line(text)
            if header is not None and header.process == UNRELATED_PROCESS and header.channel and program:
                ignored.add(program)
            yield number, header if header is not None else text
        if skipped:
            self._skip_lines(skipped, number, before)

    def _skip_lines(self, count: int, number: int, line: str) -> None:
        """Count irrelevant lines, and remember the last one in case a boot follows."""
        self.stats.lines += count
        self.stats.others += count
        self._last = self._last_header = None
        self._last_skipped = number, line

    # Lines with a header

    def _parse_line(self, line: int, header: SplitLogLine) -> LogEntry | None:
        """Convert a line to an entry, or return None if it is irrelevant."""
        self._last_header, self._continuation_count = header, 0
        text, count = header.text.strip(), 1
        if (repeated := _REPEATED.fullmatch(text)) is not None:
            count, inner = int(repeated[1]), split_log_line(repeated[2].strip())
            text = inner.text.strip() if inner is not None else repeated[2]
            header = header._replace(tag=inner.tag, level=inner.level) if inner is not None else header
        elif (repeated := _LAST_REPEATED.fullmatch(text)) is not None and self._last is not None:
            self._last.count += int(repeated[1])
            return None
        # A user's systemd instance logs a shutdown at each logout.
        is_user_session = header.process == "systemd" and header.pid > 1
        if is_user_session or header.level == "trace" or (header.level == "debug" and header.process == PMXCFS):
            self.stats.others += 1
            return None
        match, text, is_truncated = _match_message(header.process, text)
        if match is None:
            self._count_unknown(header, text)
            return (
                self._create_entry(line, header, text, UNKNOWN_ERROR, count=count)
                if _is_reportable_error(header, text)
                else None
            )
        self.stats.known += 1
        return self._create_entry(line, header, text, match.template, match.values, count, is_truncated)

    def _create_entry(
        self,
        line: int,
        header: SplitLogLine,
        text: str,
        template: str,
        values: tuple[str, ...] = (),
        count: int = 1,
        is_truncated: bool = False,
    ) -> LogEntry:
        time_ns = self._parse_time_ns(header)
        if header.node and self._writer not in ("", header.node):  # The heading was about something else.
            self._writer = ""
            for earlier in self._attributed:
                earlier.node = ""
        entry = LogEntry(
            time_ns=time_ns,
            until_ns=time_ns,
            node=header.node or self._writer,
            process=header.process,
            pid=header.pid,
            level=header.level,
            tag=header.tag,
            text=text,
            template=template,
            values=values,
            file=self._file_index,
            line=line,
            stamp=header.stamp,
            channel=header.channel,
            count=count,
            is_truncated=is_truncated,
            utc_offset_ns=None if time_ns == NO_TIME else self._timestamps.offset_ns,
        )
        if self._writer and not header.node:
            self._attributed.append(entry)
        return entry

    def _count_unknown(self, header: SplitLogLine, text: str) -> None:
        self._last, self._was_counted_unknown = None, False
        if (
            header.process not in (COROSYNC, PMXCFS)
            or header.level in _VERBOSE_LEVELS
            or not (header.stamp_format or header.tag or header.pid)
        ):
            self.stats.others += 1
            return
        self._was_counted_unknown = True
        self.stats.unknown += 1
        if len(self.stats.samples) < MAX_UNKNOWN_SAMPLES:
            self.stats.samples.append(f"[{header.tag}] {text}" if header.tag else text)

    def _parse_time_ns(self, header: SplitLogLine) -> int:
        """Return the time of a line, or `NO_TIME` if it has no usable timestamp."""
        if not header.stamp_format or (header.stamp_format == "boot" and not header.node):
            return NO_TIME  # Raw dmesg times count from boot, and can't be compared with the journal's times.
        return self._timestamps.parse(header.stamp_format, header.stamp)

    # Lines without a header

    def _parse_headerless_line(self, line: int, text: str) -> LogEntry | None:
        """Process a boot marker, the continuation of a wrapped line, or unrelated text."""
        if _BOOT_MARKER.fullmatch(text) is not None:
            node = self._last_header.node if self._last_header is not None else ""
            self._last_header = None
            return self._create_entry(
                line, SplitLogLine("", "", node, "kernel", 0, "", "", text, "syslog"), text, BOOT_MARKER
            )
        self.stats.is_empty_journal |= text.startswith("-- No entries --")
        if (writer := find_line_writer(text.strip())) is not None:
            self._collect_other_errors()
            self._writer, self._attributed, self._last_header = writer, [], None
        entry = self._join_continuation(line, text)
        is_machine_text = _MACHINE_TEXT.fullmatch(text) and not _FIRST_PERSON.search(text)
        is_joined = entry is not None or (self._last is not None and self._last.text.endswith(text))
        if not is_joined and is_machine_text and match_command_error(text) is None:
            self._recent_lines.append((line, SplitLogLine("", "", "", "", 0, "", "", text, "")))
        return entry

    def _recover_skipped_line(self, line: int, text: str) -> SplitLogLine | None:
        """Return the previous line if it was skipped but becomes relevant when `text` is appended."""
        if self._last_skipped is None or self._last_skipped[0] != line - 1:
            return None
        skipped = self._last_skipped[1]
        header = split_log_line(clean_line(skipped)) if isinstance(skipped, str) else skipped
        return (
            header._replace(process=header.tag)
            if header is not None and is_cfs_unavailable_error(f"{header.text} {text}")
            else None
        )

    def _join_continuation(self, line: int, text: str) -> LogEntry | None:
        """Append `text` to the previous line if the result is a known message, and otherwise ignore it."""
        header, last = self._last_header or self._recover_skipped_line(line, text), self._last
        is_complete = (
            last is not None
            and not last.is_truncated
            and last.template != UNKNOWN_ERROR
            and not _is_list_continuation(last, text)
        )
        if (
            header is None
            or is_complete
            or self._continuation_count >= _MAX_CONTINUATION_LINES
            or not any(map(str.isalnum, text))
        ):
            self.stats.others += 1
            self._last_header = None
            return None
        self._continuation_count += 1
        before = header.text.strip()
        for joined in (f"{before} {text}", before + text):
            match = match_line(header.process, joined)
            if match is None:
                continue
            self._last_header = header._replace(text=joined)
            while self._recent_lines and self._recent_lines[-1][0] >= line - self._continuation_count:
                self._recent_lines.pop()  # These are the earlier parts of this message.
            if self._was_counted_unknown and (last is None or last.template == UNKNOWN_ERROR):
                # The first part was counted as an unknown line.
                self.stats.unknown -= 1
                self.stats.samples = [sample for sample in self.stats.samples if not sample.endswith(before)]
            if last is not None:
                last.text, last.template, last.values, last.is_truncated = joined, match.template, match.values, False
                return None
            wrapped, entry = self._continuation_count, self._parse_line(line, self._last_header)
            self._continuation_count = wrapped
            return entry
        self._last_header = header = header._replace(text=f"{before} {text}")
        # Text that a person added would start with a capital letter.
        if last is None and text[0].islower() and _is_reportable_error(header, header.text):
            return self._create_entry(line, header, header.text, UNKNOWN_ERROR)
        return None

    # Collapsing of frequent lines

    def _try_collapse(self, entry: LogEntry) -> bool:
        """Merge a very frequent entry into the last one of its kind, and return whether it was merged."""
        key = entry.node, entry.template
        self._template_counts[key] += 1
        latest = self._latest.get(key)
        if (
            self._template_counts[key] > _COLLAPSE_THRESHOLD
            and latest is not None
            and abs(entry.time_ns - latest.until_ns) < 60 * SECOND
            and not self._starts_retransmit_series(entry, latest)
        ):
            latest.count += entry.count
            latest.later_requests += len(entry.values[0].split()) if entry.template in catalog.RETRANSMIT else 0
            latest.until_ns = max(latest.until_ns, entry.time_ns)
            return True
        self._latest[key] = entry
        return False

    def _starts_retransmit_series(self, entry: LogEntry, latest: LogEntry) -> bool:
        """Return whether a retransmit list starts a new series, so that the Timeline shows how long a storm lasts.

        The series get longer as the log grows, which limits their number.
        """
        if entry.template not in catalog.RETRANSMIT:
            return False
        length_s = self._template_counts[entry.node, entry.template] // _COLLAPSE_THRESHOLD
        return entry.time_ns - latest.time_ns >= length_s * SECOND


def _is_list_continuation(entry: LogEntry, text: str) -> bool:
    """Return whether `text` continues the list at the end of an entry, given the list's stated length."""
    if entry.template not in _LIST_TEMPLATES or _LIST_CONTINUATION.fullmatch(text) is None:
        return False
    count = entry.values[0] if entry.template not in catalog.NEW_RING else ""
    return not count.isdecimal() or len(entry.values[-1].split()) < int(count)


def _is_reportable_error(header: SplitLogLine, text: str) -> bool:
    """Return whether an unknown line is an error from a cluster service or the kernel.

    Prose that only mentions one of these programs doesn't count, because it has no log header.
    """
    if (
        text.startswith("audit:")
        or not (header.stamp_format or header.tag or header.pid)
        or not is_error_line(header.level, text)
    ):
        return False
    if header.process.startswith("systemd"):
        return _CLUSTER_UNITS.search(text) is not None
    if header.process in ("pvedaemon", "pvescheduler", "pvestatd"):
        return False  # Their errors concern guests and storage.
    return header.process != "kernel" or _BENIGN_KERNEL_ERRORS.search(text) is None


def _extract_program_name(line: str) -> str:
    """Return the program name of a syslog line quickly, so that irrelevant lines can be skipped."""
    end = line.find(": ", 16)
    return line[line.rfind(" ", 0, end) + 1 : end].partition("[")[0] if end > 0 else ""


@lru_cache(maxsize=4096)
def _match_message(process: str, text: str) -> tuple[LineMatch | None, str, bool]:
    """Match a message against the catalog, allowing for truncation and a function name prefix.

    Returns:
        A tuple of (match or None, text without the prefix and truncation marker, whether it is truncated).
    """
    marker = _TRUNCATION_MARKER.search(text)
    if marker is not None and (marker.group().strip() != "..." or match_line(process, text) is None):
        text = text[: marker.start()]
    else:
        marker = None
    variants = tuple(dict.fromkeys((text, strip_function_name(text)))) if process == COROSYNC else (text,)
    for variant in variants:
        if (match := match_line(process, variant)) is not None:
            return match, variant, marker is not None
    for variant in variants:
        has_cut_marker = marker is not None
        can_be_truncated = has_cut_marker or (process in _SHORTENED_PROGRAMS and len(variant) >= _MIN_TRUNCATED_LENGTH)
        if (
            can_be_truncated
            and process in TEMPLATES_BY_PROGRAM
            and (match := match_truncated_line(process, variant, has_cut_marker)) is not None
        ):
            return match, variant, True
    return None, text, marker is not None
