"""What every line of the daemons' logs means, and which function of the real programs prints it.

The tables are data; ``line`` says how they are written. A row is a template in which ``{}`` stands for anything, the
place in the source (file and function of corosync 3.1.7, libqb, libknet, pve-cluster's pmxcfs, the HA manager or the
kernel), and the meaning for somebody who runs a cluster. A test holds them against all that our machines can print.

They are read both ways: ``meaning_of`` explains a line that we print, ``read`` takes the values out of a line that
somebody else's daemon printed, and ``read_start`` does so for a line whose end was cut off.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache, lru_cache
from typing import NamedTuple

from totemviz.logcatalog.patterns import Line, read_files
from totemviz.totem.effects import Log

COROSYNC, PMXCFS = "corosync", "pmxcfs"
OTHER_STACKS = frozenset(
    (
        *("pacemakerd", "pacemaker-based", "pacemaker-controld", "pacemaker-schedulerd", "pacemaker-fenced"),
        *("pacemaker-execd", "pacemaker-attrd", "crmd", "pengine", "stonith-ng", "cib", "lrmd", "attrd", "sbd"),
    )
)
"""Programs that stand on corosync where Proxmox VE has pmxcfs and its HA manager; none of their lines is read."""

TABLES, row = read_files()
"""By program. Lines of a program that is not here are passed over, but for what ``_ANYBODY`` has."""
_ANYBODY = TABLES.pop("anybody")
TABLES |= dict.fromkeys(sorted(OTHER_STACKS), ())
HARMLESS = frozenset(line for table in TABLES.values() for line in table if line.harmless)
"""Nothing is wrong where one of them stands alone, though some sound like errors."""


class Reading(NamedTuple):
    """A line understood: its kind, and what stands at each ``{}`` of the template."""

    meaning: Line
    values: tuple[str, ...]


class _Kind(NamedTuple):
    """``words``: the longest part of the template; a line without it needs no closer look."""

    words: str
    meaning: Line


class _Table:
    """The kinds of one daemon's lines, by the word that a line begins with."""

    def __init__(self, rows: Iterable[Line]) -> None:
        meanings = sorted(rows, key=lambda row: len(row.replace("{}", "")), reverse=True)
        self._kinds = [
            (_first_word(meaning), _Kind(max(meaning.split("{}"), key=len), meaning)) for meaning in meanings
        ]
        self._words = {first for first, _ in self._kinds}
        self._by_word: dict[str, list[_Kind]] = {}

    def candidates(self, text: str) -> list[_Kind]:
        """Kinds that this line may be, the most telling first: the one with the most letters of its own."""
        match = _WORD.match(text)
        word = match.group() if match is not None else ""
        if word not in self._words:
            word = ""
        found = self._by_word.get(word)
        if found is None:
            found = [kind for first, kind in self._kinds if first in (None, word)]
            self._by_word[word] = found
        return found


_TELLING = 12
_WORD = re.compile(r"[A-Za-z]+")


def _first_word(template: str) -> str | None:
    """The word all lines of this kind begin with, "" if they begin with none; None if it can be any."""
    if template.startswith("{}"):
        return None
    match = _WORD.match(template)
    if match is None:
        return ""
    return None if template.startswith("{}", match.end()) else match.group()


@cache
def _pattern(template: str) -> re.Pattern[str]:
    return re.compile("(.*?)".join(re.escape(part) for part in template.split("{}")), re.DOTALL)


@cache
def _table_of(process: str) -> _Table:
    """Made when the first line is asked for: the patterns take longer than the rest of the import."""
    return _Table((*TABLES.get(process, ()), *(() if process in (COROSYNC, PMXCFS) else _ANYBODY)))


def process_of(log: Log) -> str:
    """The program a line is from: what others say in syslog carries their name.

    Of the cluster's own two daemons corosync's subsystems are in capitals, pmxcfs' domains in small letters.
    """
    if log.subsystem in TABLES:
        return log.subsystem
    return COROSYNC if log.subsystem.isupper() else PMXCFS


def meaning_of(log: Log) -> Line | None:
    """What this line means; None for a line that is in no table."""
    reading = read(process_of(log), log.text.rstrip())
    return reading.meaning if reading is not None else None


_WITHOUT_CFS = tuple(
    max(line.split("{}"), key=len) for line in (*row.NO_LOCK, *row.NO_QUORUM, *row.NO_CERTIFICATES, *row.NO_PMXCFS)
)


def misses_cfs(text: str) -> bool:
    """Does any program say that it cannot reach /etc/pve, or write there?"""
    for words in _WITHOUT_CFS:  # noqa: SIM110 - it sees every line of a journal: a generator takes twice as long
        if words in text:
            return True
    return False


_BAD_LEVELS = {"emerg", "alert", "crit", "critical", "err", "error"}
_LEVELS_KNOWN = {"warn", "warning", "notice", "info", "debug", "trace", *_BAD_LEVELS}
_BAD_WORDS = re.compile(
    r"\b(?:errors?|fail(?:ed|ures?|s|ing)?|unable|can(?:not|'?t)|could(?: not|n't)|refus\w+|abort\w*|corrupt\w*|fatal"
    r"|panic|critical|invalid|killed|crash\w*|lost|bug|oops|lockup|stalls?|hung|exhausted|exception|unexpected(?:ly)?"
    r"|uncorrect\w+|offline|timed out|not responding)\b"
)
_BAD_PARTS = (
    *("error", "fail", "unable", "can", "could", "refus", "abort", "corrupt", "fatal", "panic", "critical", "invalid"),
    *("killed", "crash", "lost", "bug", "oops", "lockup", "stall", "hung", "exhausted", "exception", "unexpected"),
    *("uncorrect", "offline", "timed out", "not respond"),
)
"""One of them is in all that the pattern finds; to look for them is ten times faster."""


def sounds_bad(level: str, text: str) -> bool:
    """Is it an error? The level says so, or, as the journal leaves levels out, the words."""
    if level in _LEVELS_KNOWN:
        return level in _BAD_LEVELS
    text = text.lower()
    for part in _BAD_PARTS:
        if part in text:
            return _BAD_WORDS.search(text) is not None
    return False


@lru_cache(maxsize=4096)
def read(process: str, text: str) -> Reading | None:
    """A line of this daemon, without time, host and tag, taken apart; None if it is in no table."""
    for words, meaning in _table_of(process).candidates(text):
        if words in text and (match := _pattern(meaning).fullmatch(text)) is not None:
            return Reading(_as_said_by(process, meaning, text), match.groups())
    return None


_OF_THE_CRM = (
    ("status change ", "The node's CRM has another part: the master decides for all, a slave stands by."),
    ("successfully acquired lock 'ha_manager_lock'", "This node is the HA master now: it decides where guests run."),
    ("successfully acquired lock 'ha_agent_", "The master took a silent node's lock: that node counts as fenced now."),
    ("lost lock '", "The HA master did not renew this lock. That alone resets no node: a lost lock of its LRM does."),
)
"""Lines that mean something else when pve-ha-crm says them: how they begin, and what they mean then."""


def _as_said_by(process: str, meaning: Line, text: str) -> Line:
    """The HA manager's two daemons say the same words of different things."""
    if process == "pve-ha-crm":
        for start, other in _OF_THE_CRM:
            if text.startswith(start):
                return Line(meaning, meaning.source, other)
    return meaning


@lru_cache(maxsize=512)
def read_start(process: str, text: str, marked: bool) -> Reading | None:
    """A line whose end is missing; None if it could be of several kinds that mean different things.

    ``marked``: something shows that it was cut, so it may end anywhere, else it must end within the kind's own words.
    """
    found = [
        Reading(meaning, values)
        for _, meaning in _table_of(process).candidates(text)
        if not meaning.startswith("{}")
        if (values := _values_of_start(meaning, text, marked)) is not None
    ]
    said_by_one = len({reading.meaning.source for reading in found}) == 1  # as old and new versions say it
    return min(found, key=lambda reading: len(reading.values)) if said_by_one else None


def _values_of_start(template: str, text: str, marked: bool) -> tuple[str, ...] | None:
    """What stands at each ``{}`` if ``text`` is how a line of this kind begins, else None.

    Enough of the kind's own words must be there: nearly anything begins like a line that begins with a value.
    """
    first, *parts = template.split("{}")
    if len(text) <= len(first):
        return ("",) * len(parts) if first.startswith(text) else None
    if not text.startswith(first):
        return None
    values = []
    own = len(first)
    rest = text[own:]
    for part in parts:
        value, found, rest = rest.partition(part) if part else (rest, "", "")
        if part and not found:
            found = next((part[:size] for size in range(len(part), 0, -1) if value.endswith(part[:size])), "")
            value = value.removesuffix(found)
            if " " in value or not (found.strip() or marked):
                return None
            values.append(value)
            break
        values.append(value)
        own += len(found)
    if own < _TELLING:
        return None
    return (*values, *("" for _ in range(len(parts) - len(values))))
