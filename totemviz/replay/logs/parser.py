"""Lines become entries: who said what when, read with the tables that explain our own logs.

What belongs together is put together: lines that were wrapped, cut, folded (``message repeated 3 times``) or written
twice. A line that no table knows is counted and kept as a sample, never guessed at.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from functools import lru_cache
from itertools import chain

import msgspec

from totemviz.fileio.streams import Source
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, TABLES, Reading, misses_cfs, read, read_start, row, sounds_bad
from totemviz.replay.logs import structured as journal
from totemviz.replay.logs.reader import cleaned, lines_of
from totemviz.replay.logs.syslog_header import OTHER, Head, head_of, without_function
from totemviz.replay.logs.timestamps import NO_TIME, Clock, set_back
from totemviz.units import SECOND

SAMPLES = 5
_DETAILS = ("debug", "trace")
_REPEATED = re.compile(r"message repeated (\d+) times: \[ ?(.*?)\]?")
_LAST_REPEATED = re.compile(r"last message repeated (\d+) times")
_ENOUGH = 24
"""So many letters of a line whose end is missing must be there."""
_CUT = re.compile(r" ?(?:>|…|\.\.\.)$")
_BOOT = re.compile(r"-- (?:Boot|Reboot)\b.*")
_LONGEST_WRAP = 5
_LISTS = frozenset(
    (*row.MEMBERS, *row.SYNC_MEMBERS, *row.SYNC_JOINED, *row.SYNC_LEFT, *row.NEW_RING, *row.NO_GOODBYE, *row.RETRANSMIT)
)
_MORE_OF_A_LIST = re.compile(
    r"(?:(?:joined|left|failed):|[0-9a-f]{1,10}|[\d.]+|\\)(?: +(?:(?:joined|left|failed):|[0-9a-f]{1,10}|[\d.]+|\\))*"
)
_UNITS = re.compile(r"\b(?:corosync|pve-cluster|pve-ha-[cl]rm|watchdog-mux)\b")
_USUAL = re.compile(
    r"\baudit\b|apparmor=|\bACPI\b|firmware|\b(?:usb|Bluetooth|loop|sr|fd)\d*\b|rdmsr|wrmsr|error count since"
    r"|\b[Cc]orrected\b|error status/mask=|\[drm|\b(?:i915|amdgpu|radeon|nouveau|snd_\w+|iwlwifi|ee1004)\b"
)
"""Errors of the kernel that healthy machines have, too."""
_FOLDED_AFTER = 2000
"""So many lines of one kind from one node are kept one by one; of more those of one minute are told as the first."""


class LogEntry(msgspec.Struct, gc=False):
    """One line of interest. ``time_ns``: local wall time since 1970, or ``NO_TIME``; ``values``: see ``template``.

    ``times`` lines said the same, the last one at ``until_ns``. ``line`` counts from 1 in ``files[file]``. ``cut``:
    the end is missing. Five templates are in no table: ``BOOTED``, ``LAST_WORDS``, ``UNREAD``, and of captures
    ``TOKEN_KEPT`` and ``HOLE``.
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
    way: str
    times: int = 1
    cut: bool = False
    shown_ns: int = 0
    """What its clock showed more than a time that was set right, where nobody knows whose was."""

    def shift(self, by_ns: int, *, is_right: bool) -> None:
        """Bring it to the clock of the others, which is the right one, or only another."""
        if self.time_ns != NO_TIME:
            self.time_ns += by_ns
            self.until_ns += by_ns
            self.shown_ns = 0 if is_right else -by_ns


BOOTED = "-- Boot"
"""Template of the journal's mark between two boots."""
BOOTS = (BOOTED, *row.KERNEL_STARTS)
"""Where one stands the machine has booted."""
LAST_WORDS = "(the last line before a boot)"
"""Template of a line that is of interest for its time alone, whoever wrote it."""
TOKEN_KEPT = "(the token did not come on from here)"
"""Template of what only a capture shows: how that is known, which nodes it may be, for how many ms, and until when."""
HOLE = "(a part of the capture is missing)"
"""Template of what a capture does not show, with how many ms that is."""
UNREAD = "(an error that is in no table)"
"""Template of a line that nobody understood, and that sounds bad."""


class Tally(msgspec.Struct):
    """What was seen in one file, of interest or not. ``unknown``: lines of cluster daemons that no table has.

    ``first_ns``, ``last_ns``: the times of its first and last line, whoever wrote them. ``whole``: programs that have
    nothing to do with the cluster wrote in it, too, so nobody has picked its lines. ``journal``: the journal says that
    it has nothing. ``programs``: those that are known here, and wrote in it.
    """

    path: str
    lines: int = 0
    known: int = 0
    unknown: int = 0
    others: int = 0
    first_ns: int = NO_TIME
    last_ns: int = NO_TIME
    whole: bool = False
    journal: bool = False
    programs: set[str] = msgspec.field(default_factory=set)
    samples: list[str] = msgspec.field(default_factory=list)
    warnings: list[str] = msgspec.field(default_factory=list)


class FileReader:
    """Reads one file into entries."""

    def __init__(self, source: Source, number: int) -> None:
        self.tally = Tally(source.name)
        self._source = source
        self._number = number
        self._clock = Clock(source.written_s)
        self._last: LogEntry | None = None
        self._last_head: Head | None = None
        self._wrapped = 0
        self._counted = False
        self._passed: tuple[int, str | Head] | None = None
        self._behind: dict[str, tuple[int, int]] = {}
        self._kept: Counter[tuple[str, str]] = Counter()
        self._latest: dict[tuple[str, str], LogEntry] = {}
        self._dull: set[str] = set()

    def entries(self) -> Iterator[LogEntry]:
        """All lines of interest in the file's own order. Raises LogError or OSError if the file cannot be read."""
        for line, head in self._heads():
            self.tally.lines += 1
            if self.tally.first_ns == NO_TIME and not isinstance(head, str):
                self.tally.first_ns = self._time_ns(head)
            if isinstance(head, str):
                found = self._without_head(line, head)
            elif head.process == OTHER:
                self.tally.others += 1
                self._last = self._last_head = None
                self._passed = line, head
                self.tally.whole |= bool(head.tag)
                found = None
            else:
                self.tally.programs.add(head.process)
                found = self._entry(line, head)
                self._passed = (line, head) if found is None else self._passed
            if found is not None:
                if found.template in BOOTS and (before := self._before_boot()) is not None:
                    yield before
                self._last = found
                if found.time_ns != NO_TIME:
                    self._passed = None
                    self.tally.last_ns = found.time_ns
                if not self._folded(found):
                    yield found
        if (last := self._passed_entry()) is not None and last.time_ns != NO_TIME:
            self.tally.last_ns = last.time_ns

    def _before_boot(self) -> LogEntry | None:
        """The last line before, if it was passed over: it tells until when the node ran."""
        found, self._passed = self._passed_entry(), None
        return found

    def _passed_entry(self) -> LogEntry | None:
        if self._passed is None:
            return None
        line, passed = self._passed
        head = head_of(cleaned(passed)) if isinstance(passed, str) else passed
        return None if head is None else self._made(line, head, head.text.strip(), LAST_WORDS)

    def _heads(self) -> Iterator[tuple[int, Head | str]]:
        """Every line with its head, or as text if it has none."""
        lines = lines_of(self._source, self.tally.warnings)
        first = next((line for line in lines if line[1].strip()), (0, ""))
        all_lines = chain([first], lines) if first[0] else lines
        for is_form, read_form in journal.FORMS:
            if is_form(first[1]):
                yield from ((number, head or "") for number, head in read_form(all_lines))
                return
        dull, passed, before = self._dull, 0, ""
        for number, line in all_lines:
            program = _program(line)
            if program in dull and not misses_cfs(line):
                passed, before = passed + 1, line  # most lines of a journal end here
                continue
            if passed:
                self._pass(passed, number - 1, before)
                passed = 0
            text = cleaned(line)
            head = head_of(text)
            if head is not None and head.process == OTHER and head.way and program:
                dull.add(program)
            yield number, head if head is not None else text
        if passed:
            self._pass(passed, number, before)

    def _pass(self, count: int, number: int, line: str) -> None:
        """Count lines of no interest; the last one may tell until when the node ran."""
        self.tally.lines += count
        self.tally.others += count
        self._last = self._last_head = None
        self._passed = number, line

    # ------------------------------------------------------------------------------------------------ one line

    def _entry(self, line: int, head: Head) -> LogEntry | None:
        """The line as an entry; None if nothing is known of it."""
        self._last_head, self._wrapped = head, 0
        text, times = head.text.strip(), 1
        if (repeated := _REPEATED.fullmatch(text)) is not None:
            times, inner = int(repeated[1]), head_of(repeated[2].strip())
            text = inner.text.strip() if inner is not None else repeated[2]
            head = head._replace(tag=inner.tag, level=inner.level) if inner is not None else head
        elif (repeated := _LAST_REPEATED.fullmatch(text)) is not None and self._last is not None:
            self._last.times += int(repeated[1])
            return None
        if head.level == "trace" or (head.level == "debug" and head.process == PMXCFS):
            self.tally.others += 1
            return None
        reading, text, cut = _read(head.process, text)
        if reading is None:
            self._count_unknown(head, text)
            return self._made(line, head, text, UNREAD, times=times) if _is_unread_error(head, text) else None
        self.tally.known += 1
        return self._made(line, head, text, reading.meaning, reading.values, times, cut)

    def _made(
        self,
        line: int,
        head: Head,
        text: str,
        template: str,
        values: tuple[str, ...] = (),
        times: int = 1,
        cut: bool = False,
    ) -> LogEntry:
        time_ns = self._time_ns(head)
        return LogEntry(
            time_ns=time_ns,
            until_ns=time_ns,
            node=head.node,
            process=head.process,
            pid=head.pid,
            level=head.level,
            tag=head.tag,
            text=text,
            template=template,
            values=values,
            file=self._number,
            line=line,
            stamp=head.stamp,
            way=head.way,
            times=times,
            cut=cut,
        )

    def _count_unknown(self, head: Head, text: str) -> None:
        self._last, self._counted = None, False
        if head.process not in (COROSYNC, PMXCFS) or head.level in _DETAILS or not (head.kind or head.tag or head.pid):
            self.tally.others += 1
            return
        self._counted = True
        self.tally.unknown += 1
        if len(self.tally.samples) < SAMPLES:
            self.tally.samples.append(f"[{head.tag}] {text}" if head.tag else text)

    def _time_ns(self, head: Head) -> int:
        """When the line was written; an hour is added from where summer time ended."""
        if not head.kind or (head.kind == "boot" and not head.node):
            return NO_TIME  # dmesg's own, beside a journal with other times
        time_ns = self._clock.read(head.kind, head.stamp)
        if time_ns == NO_TIME or head.kind not in ("month", "day"):
            return time_ns
        before_ns, shift_ns = self._behind.get(head.node, (0, 0))
        if set_back(before_ns, time_ns + shift_ns):
            shift_ns += 3600 * SECOND
        self._behind[head.node] = time_ns + shift_ns, shift_ns
        return time_ns + shift_ns

    # -------------------------------------------------------------------------------------- lines without a head

    def _without_head(self, line: int, text: str) -> LogEntry | None:
        """The rest of a wrapped line, a mark between two boots, or nothing of ours."""
        if _BOOT.fullmatch(text) is not None:
            node = self._last_head.node if self._last_head is not None else ""
            self._last_head = None
            return self._made(line, Head("", "", node, "kernel", 0, "", "", text, "syslog"), text, BOOTED)
        self.tally.journal |= text.startswith("-- No entries --")
        return self._join(line, text)

    def _passed_head(self, line: int, text: str) -> Head | None:
        """The line just before, if it was passed over and this is the rest of what makes it one of interest."""
        if self._passed is None or self._passed[0] != line - 1:
            return None
        passed = self._passed[1]
        head = head_of(cleaned(passed)) if isinstance(passed, str) else passed
        return head._replace(process=head.tag) if head is not None and misses_cfs(f"{head.text} {text}") else None

    def _join(self, line: int, text: str) -> LogEntry | None:
        """Add the text to the line before if that makes it one that is known; other text is no part of the log."""
        head, last = self._last_head or self._passed_head(line, text), self._last
        is_whole = last is not None and not last.cut and last.template != UNREAD and not _goes_on(last, text)
        if head is None or is_whole or self._wrapped >= _LONGEST_WRAP or not any(map(str.isalnum, text)):
            self.tally.others += 1
            self._last_head = None
            return None
        self._wrapped += 1
        before = head.text.strip()
        for joined in (f"{before} {text}", before + text):
            reading = read(head.process, joined)
            if reading is None:
                continue
            self._last_head = head._replace(text=joined)
            if last is not None:
                last.text, last.template, last.values, last.cut = joined, reading.meaning, reading.values, False
                return None
            if self._counted:  # its first part was
                self.tally.unknown -= 1
                self.tally.samples = [sample for sample in self.tally.samples if not sample.endswith(before)]
            wrapped, found = self._wrapped, self._entry(line, self._last_head)
            self._wrapped = wrapped
            return found
        self._last_head = head = head._replace(text=f"{before} {text}")
        if last is None and text[0].islower() and _is_unread_error(head, head.text):  # a person begins anew
            return self._made(line, head, head.text, UNREAD)
        return None

    # --------------------------------------------------------------------------------------------------- folding

    def _folded(self, entry: LogEntry) -> bool:
        """Count a line with the last of its kind instead of keeping it, where there are very many."""
        key = entry.node, entry.template
        self._kept[key] += 1
        latest = self._latest.get(key)
        if self._kept[key] > _FOLDED_AFTER and latest is not None and entry.time_ns - latest.until_ns < 60 * SECOND:
            latest.times += entry.times
            latest.until_ns = max(latest.until_ns, entry.time_ns)
            return True
        self._latest[key] = entry
        return False


def _goes_on(entry: LogEntry, text: str) -> bool:
    """Is the text more of the list that this whole line ends with? How long that is the line itself may say."""
    if entry.template not in _LISTS or _MORE_OF_A_LIST.fullmatch(text) is None:
        return False
    count = entry.values[0] if entry.template not in row.NEW_RING else ""
    return not count.isdecimal() or len(entry.values[-1].split()) < int(count)


def _is_unread_error(head: Head, text: str) -> bool:
    """Is it an error of the cluster's programs or of the kernel? Who only names them in a text has no head."""
    if text.startswith("audit:") or not (head.kind or head.tag or head.pid) or not sounds_bad(head.level, text):
        return False
    if head.process.startswith("systemd"):
        return _UNITS.search(text) is not None
    if head.process in ("pvedaemon", "pvescheduler", "pvestatd"):
        return False  # it is about guests and storages
    return head.process != "kernel" or _USUAL.search(text) is None


def _program(line: str) -> str:
    """The program of a line of syslog, found fast: most lines of a journal are of no interest here."""
    end = line.find(": ", 16)
    return line[line.rfind(" ", 0, end) + 1 : end].partition("[")[0] if end > 0 else ""


@lru_cache(maxsize=4096)
def _read(process: str, text: str) -> tuple[Reading | None, str, bool]:
    """What the line says, the text without what others put before and behind it, and whether its end is missing."""
    cut = _CUT.search(text)
    if cut is not None and (cut.group().strip() != "..." or read(process, text) is None):
        text = text[: cut.start()]
    else:
        cut = None
    forms = tuple(dict.fromkeys((text, without_function(text)))) if process == COROSYNC else (text,)
    for words in forms:
        if (reading := read(process, words)) is not None:
            return reading, words, cut is not None
    for words in forms:
        marked = cut is not None
        enough = marked or (process in (COROSYNC, PMXCFS) and len(words) >= _ENOUGH)
        if enough and process in TABLES and (reading := read_start(process, words, marked)) is not None:
            return reading, words, True
    return None, text, cut is not None
