"""Logs of several nodes and files as one story: whose line it is, whose clock is off, and what was written twice."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise, permutations
from pathlib import Path
from statistics import median
from typing import TypeAlias

import msgspec

from totemviz.fileio.streams import Source
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs.parser import FileReader, LogEntry, Tally
from totemviz.replay.logs.reader import JOURNAL, LogError
from totemviz.replay.logs.timestamps import NO_TIME
from totemviz.units import SECOND

_DAY_NS = 86_400 * SECOND
_FIRST_YEAR_NS = 366 * _DAY_NS
"""Times of day alone, and those since a machine's start, are reckoned from 1970 on."""
_NOTICEABLE_NS = 1_500_000_000
"""Clocks of stamps with whole seconds may seem to differ by one."""
_TWICE_WITHIN_NS = 1_100_000_000
_FILE_OF_NODE = re.compile(r"(?:corosync|pmxcfs|journal|syslog|messages|log)[-_.](?P<node>[A-Za-z][\w-]*)")

NO_LINE = f"no line of corosync or pmxcfs in it; the journal has them: {JOURNAL} > FILE"

_NEW_RING = (*row.NEW_RING, *row.NEW_RING_BEFORE_22)
_SEQ = re.compile(r"[0-9a-f]{1,16}$")

_Writer = tuple[int, str]
"""A file, and a node that wrote in it: one clock."""


class Logs(msgspec.Struct):
    """Everything of interest in the files, in order of time.

    ``ahead_ns``: by how much a node's clock was ahead of the others'; what is in ``entries`` is set right.
    ``names``: host names by id, as far as they are known without any line.
    """

    entries: list[LogEntry]
    tallies: list[Tally]
    ahead_ns: dict[str, int]
    names: dict[str, str] = {}

    @property
    def known(self) -> int:
        """How many lines were understood."""
        return sum(tally.known for tally in self.tallies)


NODES_MAX = 128
"""Twice as many as corosync can have in a ring; the logs of several small clusters may lie in one file."""


def read_logs(files: Sequence[Path | Source]) -> Logs:
    """Read logs of one cluster.

    A log without a line of the cluster has no entries. Raises LogError for a file that is no log, OSError for one that
    cannot be read.
    """
    entries: list[LogEntry] = []
    tallies = []
    for number, source in enumerate(map(Source.of, dict.fromkeys(files))):
        reader = FileReader(source, number)
        read = list(reader.entries())
        if _is_newest_first(read):
            read.reverse()
            reader.tally.first_ns, reader.tally.last_ns = reader.tally.last_ns, reader.tally.first_ns
        entries += read
        tallies.append(reader.tally)
    names = ", ".join(tally.path for tally in tallies)
    if not entries and not any(tally.journal or tally.first_ns != NO_TIME for tally in tallies):
        raise LogError(f"{names}: {why_nothing(tallies)}")
    _name_nodes(entries, tallies)
    if (count := len({entry.node for entry in entries})) > NODES_MAX:
        raise LogError(
            f"{names}: lines of corosync and pmxcfs from {count} nodes; at most {NODES_MAX} can be told together: "
            "give the logs of one cluster"
        )
    _give_days(entries, tallies)
    ahead_ns = _set_clocks(entries)
    return Logs(_once(_in_order(entries)), tallies, ahead_ns)


def _is_newest_first(entries: list[LogEntry]) -> bool:
    """Did ``journalctl -r`` write it, or somebody who collects logs? Logs of several nodes in a row fall less often."""
    times = [entry.time_ns for entry in entries if entry.time_ns != NO_TIME]
    return sum((after > before) - (after < before) for before, after in pairwise(times)) < 0


def why_nothing(tallies: Sequence[Tally]) -> str:
    """What is wrong with logs that have no line of interest, and the mend."""
    if not any(tally.lines for tally in tallies):
        return f"empty; write a log with: {JOURNAL} > FILE"
    samples = [sample for tally in tallies for sample in tally.samples]
    if samples:
        return f"no line of corosync or pmxcfs that is known; the first is: {samples[0][:60]}"
    return NO_LINE


def _name_nodes(entries: list[LogEntry], tallies: list[Tally]) -> None:
    """Lines without a node's name: whose daemon has that pid, whom the file is named after, or the only node."""
    by_pid = {(entry.process, entry.pid): entry.node for entry in entries if entry.node and entry.pid}
    nodes = sorted({entry.node for entry in entries if entry.node}, key=len, reverse=True)
    owners = []
    for number, tally in enumerate(tallies):
        name = Path(tally.path).name
        here = {entry.node for entry in entries if entry.file == number and entry.node}
        named = next((node for node in nodes if node in name), None)
        if named is None and (match := _FILE_OF_NODE.search(name)) is not None and len(tallies) > 1:
            named = match["node"]
        owners.append(next(iter(here)) if len(here) == 1 else named or "")
    for entry in entries:
        entry.node = entry.node or by_pid.get((entry.process, entry.pid), "") or owners[entry.file]


def _give_days(entries: list[LogEntry], tallies: list[Tally]) -> None:
    """Lines that have only a time of day lie on the first day, or the second, of those that have dates.

    Either kind may be a file of its own, or both stand in one, as corosync and syslog write them.
    """
    dated = min((entry.time_ns for entry in entries if entry.time_ns > _FIRST_YEAR_NS), default=NO_TIME)
    if dated == NO_TIME:
        return
    later_ns: dict[int, int] = {}
    for entry in entries:
        if NO_TIME < entry.time_ns < _FIRST_YEAR_NS and not entry.stamp.startswith("["):
            nearest = (dated - entry.time_ns + _DAY_NS // 2) // _DAY_NS
            entry.time_ns += later_ns.setdefault(entry.file, nearest * _DAY_NS)
            entry.until_ns = max(entry.time_ns, entry.until_ns)
    for number, ns in later_ns.items():
        tally = tallies[number]
        if tally.first_ns < _FIRST_YEAR_NS:
            tally.first_ns += ns
        if tally.last_ns < _FIRST_YEAR_NS:
            tally.last_ns += ns


_Rings: TypeAlias = dict[str, dict[_Writer, int]]
"""When each writer saw a ring formed, by the ring's id."""


def _set_clocks(entries: list[LogEntry]) -> dict[str, int]:
    """Set the times of all files right by the rings that several nodes saw: they were formed at one moment.

    Right is the clock that most nodes share. If there is none, each line keeps the time that it has.
    """
    lines: dict[_Writer, list[LogEntry]] = defaultdict(list)
    rings: _Rings = defaultdict(dict)
    for entry in entries:
        lines[entry.file, entry.node].append(entry)
        if entry.template in _NEW_RING and entry.time_ns != NO_TIME:
            rings[entry.values[0]].setdefault((entry.file, entry.node), entry.time_ns)
    ahead = _ahead(lines, rings)
    near = {one: {node for (_, node), ns in ahead.items() if abs(ns - ahead[one]) < _NOTICEABLE_NS} for one in ahead}
    most = max(near, key=lambda one: (len(near[one]), ahead[one] == 0), default=None)
    is_right = most is not None and 2 * len(near[most]) > len({node for _, node in ahead})
    if most is not None and is_right:
        ahead = {one: ns - ahead[most] for one, ns in ahead.items()}
    right = {
        ring_id: round(median(times_ns))
        for ring_id, times in rings.items()
        if (times_ns := [ns - ahead[one] for one, ns in times.items() if abs(ahead[one]) < _NOTICEABLE_NS])
    }
    off: dict[str, int] = {}
    for writer, told in lines.items():
        for piece, ahead_ns in _pieces(told, right, ahead[writer]):
            if abs(ahead_ns) >= _NOTICEABLE_NS:
                off[writer[1]] = max(off.get(writer[1], 0), ahead_ns, key=abs)
                for entry in piece:
                    entry.shift(-ahead_ns, is_right=is_right)
    return off


def _ahead(writers: Iterable[_Writer], rings: _Rings) -> dict[_Writer, int]:
    """How far each clock is ahead of that of who saw most rings, as far as rings connect them."""
    apart: dict[tuple[_Writer, _Writer], list[int]] = defaultdict(list)
    for times in rings.values():
        for (one, first_ns), (other, second_ns) in permutations(times.items(), 2):
            apart[one, other].append(second_ns - first_ns)
    ahead: dict[_Writer, int] = {}
    for start in sorted(writers, key=lambda writer: -sum(writer in times for times in rings.values())):
        if start in ahead:
            continue
        ahead[start] = next((ns for (_, node), ns in ahead.items() if node == start[1]), 0)
        reached = [start]
        for one in reached:
            for (known, other), differences in apart.items():
                if known == one and other not in ahead:
                    ahead[other] = ahead[one] + round(median(differences))
                    reached.append(other)
    return ahead


def _pieces(told: list[LogEntry], right: dict[str, int], ahead_ns: int) -> Iterator[tuple[list[LogEntry], int]]:
    """The lines of one writer, from each time on at which its clock was set, and how far it was ahead then."""
    steps = [
        (place, entry.time_ns - right[entry.values[0]])
        for place, entry in enumerate(told)
        if entry.template in _NEW_RING and entry.values[0] in right and entry.time_ns != NO_TIME
    ]
    begun = 0
    for (place, before_ns), (later, after_ns) in pairwise(steps):
        by_ns = after_ns - before_ns
        if abs(by_ns) >= 2 * _NOTICEABLE_NS:  # between these two rings: there its own times jump
            sign = 1 if by_ns > 0 else -1
            at = max(range(place + 1, later + 1), key=lambda one: sign * (told[one].time_ns - told[one - 1].time_ns))
            yield told[begun:at], before_ns
            begun, ahead_ns = at, after_ns
    yield told[begun:], ahead_ns


def _in_order(entries: list[LogEntry]) -> list[LogEntry]:
    """By time; a line without one stays behind the line it follows in its file.

    What nodes say in the same second comes in the order of their rings: several may be formed in it.
    """
    keys = []
    last: dict[int, int] = {}
    seqs: dict[_Writer, int] = {}
    for entry in entries:
        if entry.time_ns != NO_TIME:
            last[entry.file] = entry.time_ns
        if entry.template in _NEW_RING and (seq := _SEQ.search(entry.values[0])) is not None:
            seqs[entry.file, entry.node] = int(seq.group(), 16)
        keys.append((last.get(entry.file, NO_TIME), seqs.get((entry.file, entry.node), 0)))
    order = sorted(range(len(entries)), key=keys.__getitem__)
    return [entries[index] for index in order]


def _once(entries: list[LogEntry]) -> list[LogEntry]:
    """Without the lines that a daemon wrote to two places, or that are in two files."""
    waiting: dict[tuple[str, str, str], list[LogEntry]] = {}
    kept = []
    for entry in entries:
        key = entry.node, entry.process, entry.text
        others = waiting.get(key)
        if others is not None:
            others[:] = [other for other in others if entry.time_ns - other.time_ns <= _TWICE_WITHIN_NS]
            twin = next((other for other in others if (other.file, other.way) != (entry.file, entry.way)), None)
            if twin is not None:
                others.remove(twin)
                continue
            others.append(entry)
        else:
            waiting[key] = [entry]
        kept.append(entry)
    return kept
