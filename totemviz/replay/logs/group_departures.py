"""Detection of the nodes that drop out of the `members:` lines of pmxcfs where no membership change explains it.

On its own, such a line doesn't show whether the node, its network, corosync, or only pmxcfs has stopped.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import pairwise, takewhile
from typing import NamedTuple

from totemviz.logcatalog.matcher import PMXCFS, catalog
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.node_history import HostLog, LogHistory
from totemviz.replay.logs.node_ids_and_timeouts import assign_node_ids
from totemviz.replay.logs.timestamps import SAME_MOMENT_S
from totemviz.units import SECOND


class GroupDeparture(NamedTuple):
    """The ID of a node, and the first line that no longer lists it."""

    node: int
    entry: LogEntry


def find_group_departures(history: LogHistory) -> list[GroupDeparture]:
    """Return, in time order, the departures that neither a corosync log nor the node's own member list covers."""
    if history.logs.captured_ns is not None:
        return []
    node_ids = assign_node_ids(history)
    hosts = [host for host in history.hosts if host.name in node_ids]  # The QNetd host has no ID.
    lists = {node_ids[host.name]: [*_iter_member_lists(host)] for host in hosts}
    for host in hosts:  # An excerpt can begin during a synchronization, after the full list of members.
        own, synced = lists[node_ids[host.name]], next(iter(host.select(*catalog.SYNCED_MEMBERS)), None)
        if own and synced and own[0][0].follows(synced) and node_ids[host.name] in (members := _parse_members(synced)):
            own.insert(0, (synced, members))
    witnesses = {node_ids[host.name]: host for host in hosts if host.rings}
    found = [
        GroupDeparture(node, entry)
        for observer, own in lists.items()
        for (earlier, before), (entry, after) in pairwise(own)
        if earlier.pid == entry.pid and observer in after and after.isdisjoint(witnesses)
        for node in sorted(before - after)
        if not _has_noticed(lists.get(node, []), observer, entry.time_ns)
        if not (node in witnesses and _has_removed(witnesses[node], observer, entry.time_ns))
    ]
    departures, latest_ns = [], dict[int, int]()
    for departure in sorted(found, key=lambda each: each.entry.time_ns):
        if departure.entry.time_ns - latest_ns.get(departure.node, NO_TIME) > SAME_MOMENT_S * SECOND:
            departures.append(departure)
        latest_ns[departure.node] = departure.entry.time_ns
    return departures


def find_common_group(host: HostLog, node: int, since: LogEntry) -> LogEntry | None:
    """Return the first line in which a host's pmxcfs lists a node after the line `since`, which can be in any log."""
    lists = _iter_member_lists(host)
    return next((entry for entry, members in lists if node in members and entry.follows(since)), None)


def iter_wider_groups(history: LogHistory, node: int, membership: Collection[int]) -> Iterator[LogEntry]:
    """Yield the lines that list a node in one group with a node from outside its `membership`."""
    for host in history.hosts:
        for entry, members in _iter_member_lists(host):
            if node in members and not members <= {*membership}:
                yield entry


class GroupAbsence(NamedTuple):
    """The ID of a node, each line that drops it from the group, and the line that lists it again, if there is one."""

    node: int
    departures: list[LogEntry]
    end: LogEntry | None


def iter_group_absences(host: HostLog) -> Iterator[GroupAbsence]:
    """Yield the periods in which a host's pmxcfs doesn't list another node, whatever corosync says about that node.

    If the same process joins and immediately leaves again, the period continues.
    """
    absences: dict[str, GroupAbsence] = {}
    for (earlier, _), (entry, _) in pairwise(_iter_member_lists(host)):
        before, after = ({*line.values[0].split(", ")} for line in (earlier, entry))
        for member in sorted(before - after) if earlier.pid == entry.pid else ():
            last = absences.get(member)
            if last and last.end and entry.time_ns - last.end.time_ns > SAME_MOMENT_S * SECOND:
                yield absences.pop(member)
            lines = absences[member].departures if member in absences else []
            absences[member] = GroupAbsence(int(member.partition("/")[0]), [*lines, entry], None)
        present = {int(member.partition("/")[0]) for member in after}
        absences |= {
            member: absence._replace(end=entry)
            for member, absence in absences.items()
            if absence.end is None and absence.node in present
        }
    yield from absences.values()


def stays_in_status_group(host: HostLog, node: int, time_ns: int, duration_s: float) -> bool:
    """Return whether a host's pmxcfs keeps a node in its other group, which a removal by corosync would change too."""
    lists = [*_iter_member_lists(host, "status")]
    before = [members for entry, members in lists if entry.time_ns <= time_ns][-1:]
    during = [members for entry, members in lists if 0 < entry.time_ns - time_ns <= duration_s * SECOND]
    later = host.entries.iter_since(time_ns + round(duration_s * SECOND))
    is_covered = any(entry.process == PMXCFS for entry in later)
    return bool(before) and is_covered and all(node in members for members in (*before, *during))


def find_group_members(host: HostLog, line: LogEntry, within_s: float) -> set[int]:
    """Return the IDs that a host's pmxcfs last listed in its group shortly before one of its lines, if it did."""
    earlier = takewhile(lambda entry: entry is not line, host.entries.find_within(line.time_ns, within_s, 0))
    lists = [_parse_members(entry) for entry in earlier if entry.template in catalog.PMXCFS_MEMBERS]
    return next(filter(None, reversed(lists)), set())


def find_only_departure(host: HostLog, time_ns: int, within_s: float) -> LogEntry | None:
    """Return the line in which pmxcfs on a host lists fewer members, at most `within_s` before a local time.

    Return None if there are several such lines, because the caller might not know the ID of its node.
    """
    lines = (entry for (_, before), (entry, after) in pairwise(_iter_member_lists(host)) if after < before)
    recent = [entry for entry in lines if 0 <= time_ns - entry.time_ns <= within_s * SECOND]
    return recent[0] if len(recent) == 1 else None


def _parse_members(entry: LogEntry, group: str = "dcdb") -> set[int]:
    """Return the IDs in a `members:` line, or an empty set if the line is damaged or is about another group."""
    members = [member.partition("/") for member in entry.values[0].split(", ")]
    is_intact = all(node.isdecimal() and pid.isdecimal() for node, _, pid in members)
    is_usable = is_intact and entry.process == PMXCFS and entry.tag == group and entry.time_ns != NO_TIME
    return {int(node) for node, _, _ in members} if is_usable else set()


def _iter_member_lists(host: HostLog, group: str = "dcdb") -> Iterator[tuple[LogEntry, set[int]]]:
    for entry in host.iter_entries(*catalog.PMXCFS_MEMBERS):
        if members := _parse_members(entry, group):
            yield entry, members


def _has_removed(host: HostLog, observer: int, time_ns: int) -> bool:
    """Return whether a host's corosync logged a membership without the observer at about a time."""
    return any(str(observer) in ring.gone for ring in host.rings.find_within(time_ns, SAME_MOMENT_S, SAME_MOMENT_S))


def _has_noticed(lists: list[tuple[LogEntry, set[int]]], observer: int, time_ns: int) -> bool:
    """Return whether a node's own log shows that it continued without the observer."""
    earlier = [(entry, members) for entry, members in lists if entry.time_ns <= time_ns + SAME_MOMENT_S * SECOND]
    # A stalled observer reports the separation late, just before it rejoins.
    old = [members for entry, members in earlier if entry.time_ns < time_ns - SAME_MOMENT_S * SECOND]
    return any(observer not in members for _, members in earlier[max(0, len(old) - 1) :])
