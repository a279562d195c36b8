"""Merging of log files from several nodes into one sequence.

This module assigns each line to a node, corrects clock skew, and removes duplicates.
"""

from __future__ import annotations

import heapq
import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise, permutations, product
from pathlib import Path
from statistics import median, median_low
from typing import NamedTuple, TypeAlias

import msgspec

from totemviz.fileio.input_streams import InputSource
from totemviz.ha.daemon_base import ROUND_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.replay.logs.false_signs import remove_false_signs
from totemviz.replay.logs.line_reader import JOURNALCTL_COMMAND, LogError
from totemviz.replay.logs.parser import BOOT_MARKER, BOOT_TEMPLATES, OTHER_ERROR, LogEntry, LogFileParser, ParseStats
from totemviz.replay.logs.time_zones import TimeZoneSummary, align_time_zones, is_dst_end
from totemviz.replay.logs.timestamps import NO_TIME
from totemviz.units import MS, SECOND

_DAY_NS = 86_400 * SECOND
_FIRST_YEAR_NS = 366 * _DAY_NS
"""Times below this value have no date: they are times of day, or times since boot."""
_MIN_SKEW_NS = 1_500_000_000
"""Smallest clock skew that is corrected. Timestamps in whole seconds can appear to differ by one."""
_MAX_UNLOGGED_STEP_NS = 1800 * SECOND
"""A larger backward step is more likely a change of the time zone."""
_MAX_ROUND_NS = ROUND_S * SECOND + _MIN_SKEW_NS
_DUPLICATE_WINDOW_NS = 1_100_000_000
_NODE_IN_FILE_NAME = re.compile(r"(?:corosync|pmxcfs|journal|syslog|messages|log)[-_.](?P<node>[A-Za-z][\w-]*)")

_FQDN = re.compile(r"[A-Za-z][\w-]*(?:\.[\w-]+)+")

_COLLECTION_HINT = f"On each node, export the log with: {JOURNALCTL_COMMAND} > FILE"

_CLIENTS = (PMXCFS, "pve-ha-crm", "pve-ha-lrm")
_NEW_RING_TEMPLATES = (*catalog.NEW_RING, *catalog.NEW_RING_BEFORE_22)
_JUMP_TEMPLATES = (*catalog.CLOCK_STEPPED, *catalog.HA_SLOW_LOOP)
_WHOLE_SECONDS = re.compile(r"([0-9]{1,9})\b")
_LARGE_STEP = re.compile(r"-?[1-9][0-9]{1,8}\b")
_RING_SEQ_PATTERN = re.compile(r"[0-9a-f]{1,16}$")

_ClockSource = tuple[int, str]
"""A (file index, node name) pair, whose lines all use the same clock."""


class MergedLogs(msgspec.Struct):
    """The relevant entries of all log files, in time order, as returned by `read_logs`.

    Attributes:
        entries: The entries, with clock skew already corrected.
        file_stats: The parse statistics of each file.
        ahead_ns: How far each skewed clock was ahead of the others, by node name.
        names: The host names by node ID that are known without reading any line.
        time_zones: How the timestamps were converted to one time zone.
        is_clock_ambiguous: Whether no majority of the clocks agrees, so the reference might be wrong.
        captured_ns: The first and last time that a packet capture covers, or None if there is no capture.
        other_errors: Errors from other programs or with a low log level, in time order. They aren't in `entries`.
        absent_at_start: The IDs or addresses of the nodes that were outside the membership when a capture began.
        captured_ids: The IDs of the nodes in a capture that accompanies the logs.
        has_captured_reload: Whether a capture shows a reload of corosync.conf, which might have changed the timeouts.
        rewinds: The lines in which chrony set a clock back. Earlier timestamps have been moved back to match.
        unlogged_rewinds: For each unlogged backward clock step, the preceding line and the step's minimum size in ns.
    """

    entries: list[LogEntry]
    file_stats: list[ParseStats]
    ahead_ns: dict[str, int]
    names: dict[str, str] = {}
    time_zones: TimeZoneSummary = TimeZoneSummary()
    is_clock_ambiguous: bool = False
    captured_ns: tuple[int, int] | None = None
    other_errors: list[LogEntry] = []
    absent_at_start: tuple[str, ...] = ()
    captured_ids: tuple[str, ...] = ()
    has_captured_reload: bool = False
    rewinds: list[LogEntry] = []
    unlogged_rewinds: list[tuple[LogEntry, int]] = []

    @property
    def known_line_count(self) -> int:
        """The number of lines in all files that match the catalog of known log messages."""
        return sum(stats.known for stats in self.file_stats)


MAX_LOGGED_NODES = 128
"""Maximum number of nodes in the logs. It is twice corosync's limit, to allow for several clusters."""


def read_logs(files: Sequence[Path | InputSource]) -> MergedLogs:
    """Read and merge the log files of one cluster.

    A valid log that contains no cluster messages produces no entries.

    Raises:
        LogError: The files aren't logs, or contain more than `MAX_LOGGED_NODES` nodes.
        OSError: A file can't be read.
    """
    entries: list[LogEntry] = []
    file_stats = []
    for number, source in enumerate(map(InputSource.coerce, dict.fromkeys(files))):
        parser = LogFileParser(source, number)
        file_entries = list(parser.parse())
        file_entries = list(heapq.merge(file_entries, parser.other_errors, key=lambda entry: entry.line))
        if _is_newest_first(file_entries):
            file_entries.reverse()
            parser.stats.first_ns, parser.stats.last_ns = parser.stats.last_ns, parser.stats.first_ns
        entries += file_entries
        file_stats.append(parser.stats)
    names = ", ".join(stats.path for stats in file_stats)
    if all(entry.template == OTHER_ERROR for entry in entries) and not any(
        stats.is_empty_journal or stats.first_ns != NO_TIME for stats in file_stats
    ):
        raise LogError(f"{names}: {explain_why_logs_are_unusable(file_stats)}")
    _shorten_host_names(entries)
    _fill_node_names(entries, file_stats)
    if (count := len({entry.node for entry in entries})) > MAX_LOGGED_NODES:
        raise LogError(
            f"{names}: The logs contain messages from {count} nodes, but the limit is {MAX_LOGGED_NODES}. "
            "Pass logs from only one cluster."
        )
    time_zones = align_time_zones(entries, file_stats)
    _fill_dates(entries, file_stats)
    # This also runs before the clock correction, because it only recognizes timestamps in whole seconds.
    delayed = _delay_reactions(entries)
    ahead_ns, has_majority = _correct_clock_skew(entries, file_stats)
    rewinds = _undo_backward_steps(entries) if count == 1 else []  # Otherwise, the peers' clocks are the reference.
    unlogged = _undo_unlogged_step(entries) if count == 1 and not rewinds else []
    delayed |= _delay_reactions(entries)
    merged = remove_false_signs(_remove_duplicates(_sort_entries(entries, delayed)))
    relevant = [entry for entry in merged if entry.template != OTHER_ERROR]
    other_errors = [entry for entry in merged if entry.template == OTHER_ERROR]
    logs = MergedLogs(relevant, file_stats, ahead_ns, {}, time_zones, not has_majority, other_errors=other_errors)
    logs.rewinds, logs.unlogged_rewinds = rewinds, unlogged
    return logs


def _is_newest_first(entries: list[LogEntry]) -> bool:
    """Return whether the timestamps mostly decrease, as in `journalctl -r` or a log collector's export."""
    pairs = pairwise(entry for entry in entries if entry.time_ns != NO_TIME)
    steps = [
        (old, new) for old, new in pairs if old.time_ns != new.time_ns and not is_dst_end(old.time_ns, new.time_ns)
    ]
    if len(steps) == 1 and steps[0][0].node != steps[0][1].node:
        return False  # Excerpts from two hosts can be pasted in either order.
    return sum(1 if new.time_ns > old.time_ns else -1 for old, new in steps) < 0


def explain_why_logs_are_unusable(file_stats: Sequence[ParseStats]) -> str:
    """Return an error message that says why log files contain no usable lines, and how to export a proper log.

    `file_stats` has the parse statistics of each file.
    """
    if not any(stats.lines for stats in file_stats):
        return f"The input is empty. {_COLLECTION_HINT}"
    samples = [sample for stats in file_stats for sample in stats.samples]
    if samples:
        return f'None of the log messages were recognized. The first message is "{samples[0][:60]}". {_COLLECTION_HINT}'
    return f"No messages from corosync or pmxcfs were found. {_COLLECTION_HINT}"


def _shorten_host_names(entries: list[LogEntry]) -> None:
    """Remove the domain from host names, as HA does, unless only the domain distinguishes two hosts."""
    short = {name: name.partition(".")[0] for name in {entry.node for entry in entries} if _FQDN.fullmatch(name)}
    if len({*short.values()}) == len(short):
        for entry in entries if short else ():
            entry.node = short.get(entry.node, entry.node)


def _fill_node_names(entries: list[LogEntry], file_stats: list[ParseStats]) -> None:
    """Assign a node to the entries without one, by process ID, the file's only node, or the file name."""
    by_pid = {(entry.process, entry.pid): entry.node for entry in entries if entry.node and entry.pid}
    nodes = sorted({entry.node for entry in entries if entry.node}, key=len, reverse=True)
    owners = []
    for number, stats in enumerate(file_stats):
        name = Path(stats.path).name
        nodes_in_file = {entry.node for entry in entries if entry.file == number and entry.node}
        starts = (entry for entry in entries if entry.file == number and entry.template in catalog.PMXCFS_STARTS)
        nodes_in_file = nodes_in_file or {start.values[0] for start in starts}  # pmxcfs logs the name of its node.
        named = next((node for node in nodes if node in name), None)
        if named is None and (match := _NODE_IN_FILE_NAME.search(name)) is not None and len(file_stats) > 1:
            named = match["node"]
        owners.append(next(iter(nodes_in_file)) if len(nodes_in_file) == 1 else named or "")
    for entry in entries:
        stated = entry.node or by_pid.get((entry.process, entry.pid), "")
        entry.node, entry.is_node_assumed = stated or owners[entry.file], not (stated or entry.stamp)
    _assign_boot_markers(entries)


def _assign_boot_markers(entries: list[LogEntry]) -> None:
    """If a boot marker has no node, use the node of the nearest entry in its file. In a tie, use the earlier entry."""
    for index, marker in enumerate(entries):
        if marker.template == BOOT_MARKER and not marker.node:
            nearby = (each for each in entries[max(0, index - 1) : index + 2] if each.node and each.file == marker.file)
            ranked = [(abs(each.line - marker.line), each.line, each.node) for each in nearby]
            marker.node = min(ranked)[2] if ranked else ""


def _fill_dates(entries: list[LogEntry], file_stats: list[ParseStats]) -> None:
    """Move the entries that have only a time of day to the day nearest to the first dated entry.

    The two kinds of entries can be in separate files, or in one file that corosync and syslog both wrote.
    """
    dated = min((entry.time_ns for entry in entries if entry.time_ns > _FIRST_YEAR_NS), default=NO_TIME)
    if dated == NO_TIME:
        return
    shifts_ns: dict[int, int] = {}
    for entry in entries:
        if NO_TIME < entry.time_ns < _FIRST_YEAR_NS and not entry.stamp.startswith("["):
            nearest = (dated - entry.time_ns + _DAY_NS // 2) // _DAY_NS
            entry.time_ns += shifts_ns.setdefault(entry.file, nearest * _DAY_NS)
            entry.until_ns = max(entry.time_ns, entry.until_ns)
    for number, ns in shifts_ns.items():
        stats = file_stats[number]
        if stats.first_ns < _FIRST_YEAR_NS:
            stats.first_ns += ns
        if stats.last_ns < _FIRST_YEAR_NS:
            stats.last_ns += ns


def read_clock_step_ns(entry: LogEntry) -> int:
    """Return how far a line says that chrony moved the clock forward, or 0 if it shows no step of at least 10 s."""
    is_step = entry.template in catalog.CLOCK_STEPPED and entry.time_ns != NO_TIME
    return int(seconds[0]) * SECOND if is_step and (seconds := _LARGE_STEP.match(entry.values[0])) else 0


def _undo_backward_steps(entries: list[LogEntry]) -> list[LogEntry]:
    """Keep lines in order across backward clock steps, and return the lines that report the corrected steps.

    The earlier timestamps of the same boot are moved back by the size of the step.
    """
    earlier: dict[_ClockSource, list[LogEntry]] = defaultdict(list)
    steps = []
    for entry in entries:
        lines = earlier[entry.file, entry.node]
        if entry.template in BOOT_TEMPLATES:
            lines.clear()
        elif (step_ns := read_clock_step_ns(entry)) < 0 and lines and lines[-1].time_ns > entry.time_ns:
            steps.append(entry)
            for line in lines:
                line.shift(step_ns)
        lines.append(entry)
    return steps


def _undo_unlogged_step(entries: list[LogEntry]) -> list[tuple[LogEntry, int]]:
    """Move the timestamps after an unlogged backward clock step forward. Return [(line before, minimum step)] or [].

    Lines can be pasted in any order, so the only proof is a higher ring ID with an earlier time from the same process.
    """
    dated = [entry for entry in entries if entry.time_ns > _FIRST_YEAR_NS]
    rings = [
        (entry, int(seq.group(), 16))
        for entry in dated
        if entry.template in _NEW_RING_TEMPLATES and entry.pid and (seq := _RING_SEQ_PATTERN.search(entry.values[0]))
    ]
    for (old, old_seq), (new, new_seq) in pairwise(rings):
        is_successor = (old.file, old.pid) == (new.file, new.pid) and old_seq < new_seq
        if is_successor and _MIN_SKEW_NS < old.time_ns - new.time_ns < _MAX_UNLOGGED_STEP_NS:
            break
    else:
        return []
    steps = {
        after.file: (before, after)
        for before, after in pairwise(dated)
        if before.file == after.file and before.time_ns - after.time_ns > _MIN_SKEW_NS and before.line < after.line
        if before.time_ns > new.time_ns > after.time_ns - _MAX_UNLOGGED_STEP_NS
        if after.file != new.file or old.line < after.line <= new.line
    }
    if new.file not in steps:
        return []
    last = max((before for before, _ in steps.values()), key=lambda entry: entry.time_ns)
    by_ns = last.time_ns - min(after.time_ns for _, after in steps.values())
    for entry in dated:
        if entry.line >= steps[entry.file][1].line if entry.file in steps else entry.time_ns > last.time_ns:
            entry.shift(by_ns + SECOND)  # With equal times, the order would be unknown.
    return [(last, by_ns)]


_RingTimes: TypeAlias = dict[str, dict[_ClockSource, int]]
"""The time at which each clock source logged a new membership, by ring ID."""


def _correct_clock_skew(entries: list[LogEntry], file_stats: list[ParseStats]) -> tuple[dict[str, int], bool]:
    """Correct the times in place, and return each wrong clock's skew by node name and whether most clocks agree.

    All members log a new membership at the same time, which reveals the offsets between their clocks. The clock that
    most nodes share is the reference. Without a majority, it is the clock of the log with the most memberships.
    """
    lines: dict[_ClockSource, list[LogEntry]] = defaultdict(list)
    rings: _RingTimes = defaultdict(dict)
    reused_ids = set()  # A node that has lost its ring ID file counts from the beginning again.
    for entry in entries:
        lines[entry.file, entry.node].append(entry)
        if entry.template in _NEW_RING_TEMPLATES and entry.time_ns != NO_TIME:
            first_ns = rings[entry.values[0]].setdefault((entry.file, entry.node), entry.time_ns)
            if abs(entry.time_ns - first_ns) >= _MIN_SKEW_NS:
                reused_ids.add(entry.values[0])
    rings = {ring_id: times for ring_id, times in rings.items() if ring_id not in reused_ids}
    for one, other in _iter_skewed_splits(lines):
        pairs_ns = product(rings.get(one, {}).values(), rings.get(other, {}).values())
        # If two of the clocks agree, the shared memberships reveal the wrong one more precisely.
        if min((abs(first_ns - second_ns) for first_ns, second_ns in pairs_ns), default=0) >= _MIN_SKEW_NS:
            rings[one] = rings[other] = rings[one] | rings[other]
    ahead = _estimate_offsets(lines, rings)
    agreeing = {
        source: {node for (_, node), ns in ahead.items() if abs(ns - ahead[source]) < _MIN_SKEW_NS} for source in ahead
    }
    reference = max(agreeing, key=lambda source: (len(agreeing[source]), ahead[source] == 0), default=None)
    has_majority = reference is not None and 2 * len(agreeing[reference]) > len({node for _, node in ahead})
    if reference is not None and has_majority:
        ahead = {source: ns - ahead[reference] for source, ns in ahead.items()}
    ring_times_ns = dict(_iter_ring_times(rings, ahead, lines))
    skews_ns: dict[str, int] = {}
    for entry, ahead_ns in [*_iter_offsets(lines, rings, ring_times_ns, ahead)]:
        if abs(ahead_ns) >= _MIN_SKEW_NS:
            skews_ns[entry.node] = max(skews_ns.get(entry.node, 0), ahead_ns, key=abs)
            entry.shift(-ahead_ns)
    for number, stats in enumerate(file_stats):
        offsets_ns = [ns for (file, _), ns in ahead.items() if file == number]
        if len(offsets_ns) == 1 and abs(offsets_ns[0]) >= _MIN_SKEW_NS:
            stats.shift(-offsets_ns[0])
    return skews_ns, has_majority


def _iter_ring_times(
    rings: _RingTimes, ahead: dict[_ClockSource, int], lines: dict[_ClockSource, list[LogEntry]]
) -> Iterator[tuple[str, int]]:
    """Yield the ID and the time of each membership that several nodes logged, according to the reference clocks.

    A clock that was set back is ignored. That shows as a timestamp that is earlier than that of a previous line.
    """
    rewound = {(source, ring_id) for source, entries in lines.items() for ring_id in _iter_rewound_rings(entries)}
    for ring_id, times in rings.items():
        references = {source: ns - ahead[source] for source, ns in times.items() if abs(ahead[source]) < _MIN_SKEW_NS}
        steady_ns = [ns for source, ns in references.items() if (source, ring_id) not in rewound]
        if references and len(times) > 1:  # A membership that only one node has logged says nothing about its clock.
            # Of two different times, their mean matches neither clock.
            yield ring_id, median_low(steady_ns or references.values())


def _iter_rewound_rings(entries: list[LogEntry]) -> Iterator[str]:
    """Yield the IDs of the memberships whose time is before that of an earlier line among one source's entries."""
    latest_ns = NO_TIME
    for entry in entries:
        if entry.template in _NEW_RING_TEMPLATES and entry.time_ns < latest_ns - _MIN_SKEW_NS:
            yield entry.values[0]
        latest_ns = max(latest_ns, entry.time_ns)


class _Split(NamedTuple):
    """A membership that a node formed after its token stopped.

    Attributes:
        left: The IDs of the nodes that it removed, in hexadecimal as in a ring ID.
        token_ns: When the node last had the token.
    """

    ring_id: str
    left: list[str]
    token_ns: int
    time_ns: int


def _iter_splits(entries: list[LogEntry]) -> Iterator[_Split]:
    """Yield each membership in the entries of one source that removes nodes and follows a token warning."""
    token_ns = NO_TIME
    for entry in entries:
        if entry.template in catalog.TOKEN_LATE and entry.time_ns != NO_TIME and entry.values[0].isdecimal():
            token_ns = entry.time_ns - int(entry.values[0][:9]) * MS
        elif entry.template in catalog.NEW_RING:
            if NO_TIME not in (token_ns, entry.time_ns) and entry.values[1].startswith(" left:"):
                left = [f"{int(word[:10]):x}" for word in entry.values[1].split() if word.isdecimal()]
                yield _Split(entry.values[0], left, token_ns, entry.time_ns)
            token_ns = NO_TIME


def _iter_skewed_splits(lines: dict[_ClockSource, list[LogEntry]]) -> Iterator[tuple[str, str]]:
    """Yield the ring IDs of two partitions whose timestamps reveal clock skew.

    A partition can't hold the old token after the other partition has formed a new membership. If both waited equally
    long, their memberships formed at the same time.
    """
    by_seq: dict[str, list[_Split]] = defaultdict(list)
    for split in chain.from_iterable(map(_iter_splits, lines.values())):
        by_seq[split.ring_id.rpartition(".")[2]].append(split)
    for one, other in chain.from_iterable(permutations(splits[:MAX_LOGGED_NODES], 2) for splits in by_seq.values()):
        is_mutual = one.ring_id.partition(".")[0] in other.left and other.ring_id.partition(".")[0] in one.left
        takes_as_long = abs((one.time_ns - one.token_ns) - (other.time_ns - other.token_ns)) < _MIN_SKEW_NS
        if is_mutual and takes_as_long and other.token_ns - one.time_ns >= _MIN_SKEW_NS:
            yield one.ring_id, other.ring_id


class _Jump(NamedTuple):
    """A step of the clock that a line reveals. The line is from chrony, or is an HA daemon's report of a slow round.

    Attributes:
        middle_ns: The middle of the period that the line reports, which the clock has skipped.
        duration_ns: The length of that period.
    """

    middle_ns: int
    duration_ns: int


def _iter_offsets(
    lines: dict[_ClockSource, list[LogEntry]],
    rings: _RingTimes,
    ring_times_ns: dict[str, int],
    ahead: dict[_ClockSource, int],
) -> Iterator[tuple[LogEntry, int]]:
    """Yield an (entry, offset in nanoseconds) pair for each entry. The offset is how far the node's clock was ahead.

    A step of the clock can be detected only in a log that contains memberships, which is usually that of corosync. An
    entry in any other log of the same node takes its offset from the nearest entry in that log, or from a logged jump.
    """
    jumps: defaultdict[str, list[_Jump]] = defaultdict(list)
    for entry in chain.from_iterable(lines.values()):
        if entry.template in _JUMP_TEMPLATES and (seconds := _WHOLE_SECONDS.match(entry.values[0])):
            duration_ns = int(seconds[1]) * SECOND
            jumps[entry.node].append(_Jump(entry.time_ns - duration_ns // 2, duration_ns))
    with_rings = {source for times in rings.values() for source in times}
    anchors: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)
    for source in sorted(with_rings):
        parts = _split_at_clock_steps(lines[source], ring_times_ns, ahead[source], jumps[source[1]])
        for segment, bounds_ns, ahead_ns in parts:
            anchors[source[1]] += [(ns, ahead_ns) for ns in (*bounds_ns, *(entry.time_ns for entry in segment))]
            yield from ((entry, ahead_ns) for entry in segment)
    for source in sorted(lines.keys() - with_rings):
        own = sorted(anchors[source[1]]) or [(0, ahead[source])]
        for entry in lines[source]:
            index = bisect_left(own, (entry.time_ns, 0))
            yield entry, min((abs(ns - entry.time_ns), offset) for ns, offset in own[max(0, index - 1) : index + 1])[1]


def _estimate_offsets(sources: Iterable[_ClockSource], rings: _RingTimes) -> dict[_ClockSource, int]:
    """Return how far each clock is ahead of the source with the most memberships that it connects to."""
    differences_ns: dict[tuple[_ClockSource, _ClockSource], list[int]] = defaultdict(list)
    for times in rings.values():
        for (current, first_ns), (other, second_ns) in permutations(times.items(), 2):
            differences_ns[current, other].append(second_ns - first_ns)
    ahead: dict[_ClockSource, int] = {}
    for start in sorted(sources, key=lambda source: -sum(source in times for times in rings.values())):
        if start in ahead:
            continue
        ahead[start] = next((ns for (_, node), ns in ahead.items() if node == start[1]), 0)
        reached = [start]
        for current in reached:
            for (first, other), differences in differences_ns.items():
                if first == current and other not in ahead:
                    # If two clocks agreed at first, one was set later, and `_split_at_clock_steps` finds out when.
                    is_set_later = abs(differences[0]) < _MIN_SKEW_NS <= abs(median(differences))
                    ahead[other] = ahead[current] + round(differences[0] if is_set_later else median(differences))
                    reached.append(other)
    return ahead


def _split_at_clock_steps(
    entries: list[LogEntry], ring_times_ns: dict[str, int], ahead_ns: int, jumps: list[_Jump]
) -> Iterator[tuple[list[LogEntry], list[int], int]]:
    """Split one source's entries wherever its clock was set, and yield (entries, bounds, offset) for each part.

    The bounds are the times of the clock steps before and after the part, if `jumps` shows them.
    """
    steps = [
        (index, entry.time_ns - ring_times_ns[entry.values[0]])
        for index, entry in enumerate(entries)
        if entry.template in _NEW_RING_TEMPLATES and entry.values[0] in ring_times_ns and entry.time_ns != NO_TIME
    ]
    start, bounds_ns = 0, list[int]()
    for (index, before_ns), (later, after_ns) in pairwise(steps):
        by_ns = after_ns - before_ns
        if abs(by_ns) < 2 * _MIN_SKEW_NS:
            continue
        # The clock was set between these two memberships. The largest gap can also be a reboot, so it is a last resort.
        candidates, sign = range(index + 1, later + 1), 1 if by_ns > 0 else -1
        between = (jump for jump in jumps if entries[index].time_ns < jump.middle_ns < entries[later].time_ns)
        fitting = (jump for jump in between if -_MIN_SKEW_NS < jump.duration_ns - by_ns < _MAX_ROUND_NS)
        if (jump := next(fitting, None)) is not None:
            step_index = next(each for each in candidates if entries[each].time_ns > jump.middle_ns)
        else:
            step_index = max(candidates, key=lambda each: sign * (entries[each].time_ns - entries[each - 1].time_ns))
        yield entries[start:step_index], [*bounds_ns, jump.middle_ns] if jump else bounds_ns, before_ns
        start, bounds_ns, ahead_ns = step_index, [jump.middle_ns + 1] if jump else [], after_ns
    yield entries[start:], bounds_ns, ahead_ns


def _delay_reactions(entries: list[LogEntry]) -> set[int]:
    """Move the lines of clients and of a reset to corosync's last line in that second, and return their `id`s.

    A timestamp in whole seconds is too early, so these lines would precede their causes if those are in another log.
    They also follow a watchdog warning, because no warning comes after HA has resumed.
    """
    last = {(entry.node, entry.time_ns // SECOND): entry for entry in entries if entry.process == COROSYNC}
    warnings = (entry for entry in entries if entry.template in catalog.WATCHDOG_ABOUT_TO_EXPIRE)
    warning_files = {(entry.node, entry.time_ns): entry.file for entry in warnings}
    delayed = set()
    for entry in entries:
        if entry.time_ns % SECOND == 0 and (entry.process in _CLIENTS or entry.template in catalog.WATCHDOG_FIRES):
            if warning_files.get((entry.node, entry.time_ns), entry.file) != entry.file:
                delayed.add(id(entry))
            cause = last.get((entry.node, entry.time_ns // SECOND), entry)
            if (cause.file, cause.channel) != (entry.file, entry.channel):
                entry.shift(cause.time_ns - entry.time_ns)
                delayed.add(id(entry))
    return delayed


def _sort_entries(entries: list[LogEntry], delayed: set[int]) -> list[LogEntry]:
    """Return the entries sorted by time. An entry without a time stays after its predecessor in the file.

    Entries with the same timestamp are sorted by ring sequence number, because several memberships can form in one
    second. Among them, those whose `id` is in `delayed` come last.
    """
    keys = []
    last: dict[int, int] = {}
    seqs: dict[_ClockSource, int] = {}
    for entry in entries:
        if entry.time_ns != NO_TIME:
            last[entry.file] = entry.time_ns
        if entry.template in _NEW_RING_TEMPLATES and (seq := _RING_SEQ_PATTERN.search(entry.values[0])) is not None:
            seqs[entry.file, entry.node] = int(seq.group(), 16)
        keys.append((last.get(entry.file, NO_TIME), id(entry) in delayed, seqs.get((entry.file, entry.node), 0)))
    order = sorted(range(len(entries)), key=keys.__getitem__)
    return [entries[index] for index in order]


def _remove_duplicates(entries: list[LogEntry]) -> list[LogEntry]:
    """Return the entries without those that were logged to two destinations or appear in two files."""
    unmatched: dict[tuple[str, str, str], list[LogEntry]] = {}
    unique = []
    for entry in entries:
        key = entry.node, entry.process, entry.text
        others = unmatched.get(key)
        if others is not None:
            others[:] = [other for other in others if entry.time_ns - other.time_ns <= _DUPLICATE_WINDOW_NS]
            duplicate = next(
                (other for other in others if (other.file, other.channel) != (entry.file, entry.channel)), None
            )
            if duplicate is not None:
                others.remove(duplicate)
                continue
            others.append(entry)
        else:
            unmatched[key] = [entry]
        unique.append(entry)
    return unique
