"""What is missing to say that nothing broke: silence proves nothing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from totemviz.diagnosis.incident.finding import KINDS, Finding, Value, Weight, found
from totemviz.logcatalog.matcher import COROSYNC, HARMLESS, PMXCFS, TABLES, row, sounds_bad
from totemviz.replay.logs import HOLE, LAST_WORDS, NO_TIME, UNREAD, LogEntry, Logs
from totemviz.replay.logs.history import End, History, HostLog
from totemviz.units import SECOND

SILENT_NS = 70 * 60 * SECOND
"""Every hour pmxcfs says that it has compared its data with the others'."""
BOOT_NS = 60 * SECOND
EXCERPT = 20
"""So few lines of others may have been picked, too."""
CLUSTER = frozenset(program for program in TABLES if program.startswith(("corosync", "pmxcfs", "pve-ha", "watchdog")))


def gaps(past: History, findings: Sequence[Finding]) -> Iterator[Finding]:
    """Why these lines do not prove that the cluster worked all the time; nothing if they do."""
    told = {id(entry) for finding in findings for entry in finding.evidence}
    is_well = any(KINDS[one.kind].weight is Weight.WELL and one.says_why for one in findings)
    for gap in _gaps(past, told, is_well=is_well):
        gap.kind = "not_proven"
        yield gap


def _gap(case: str, node: str = "", **values: Value | None) -> Finding:
    return found([node], [], case, values)


def _gaps(past: History, told: set[int], *, is_well: bool) -> Iterator[Finding]:
    entries = past.logs.entries
    if not any(entry.process in (COROSYNC, PMXCFS) for entry in entries):
        if not past.logs.tallies:  # only a list of boots
            yield from (_how_down(host, end) for host in past.hosts for end in past.ends(host)[::-1])
        for missed in (one for one in past.of(*row.HA_NODE_STATE) if one.values[2] == "unknown"):
            yield _gap("unseen_by_ha", missed.values[0], since=missed)
        yield _gap("no_daemons" if any(entry.process in CLUSTER for entry in entries) else "no_cluster")
        return
    whole = any(tally.whole and tally.others > EXCERPT for tally in past.logs.tallies)
    if sum(entry.template != LAST_WORDS for entry in entries) == 1 and not whole:
        yield _gap("one_line")
    for host in past.hosts:
        yield from _gaps_of(past, host, told)
    if past.is_picked and not is_well:
        yield _gap("picked")
    known, unknown = past.logs.known, sum(tally.unknown for tally in past.logs.tallies)
    if unknown > known:
        yield _gap("mostly_unknown", known=known, lines=known + unknown)
    yield from _silence(past.logs)
    for hole in past.of(HOLE):
        yield _gap("not_recorded", since=hole, lasted=float(hole.values[0]))


def _how_down(host: HostLog, end: End) -> Finding:
    return _gap("how_down", host.name, last=end.last, boot=end.boot)


def _gaps_of(past: History, host: HostLog, told: set[int]) -> Iterator[Finding]:
    """What one node's log leaves open."""
    if any(host.of(*row.NO_CLUSTER)):
        yield _gap("in_no_cluster", host.name)
    yield from (_how_down(host, end) for end in past.ends(host))
    if past.is_picked and host.starts and not host.stops and host.starts[0].time_ns - host.entries[0].time_ns < BOOT_NS:
        yield _gap("why_down", host.name, since=host.starts[0])
    if host.starts and not host.rings and not host.said(*row.PMXCFS_HAS_QUORUM):
        yield _gap("in_a_ring", host.name)
    if host.entries[-1].template in (*row.TOKEN_LATE, *row.LINK_DOWN) and host.entries[-1].time_ns != NO_TIME:
        yield _gap("what_next", host.name, words=host.entries[-1].text)
    if unread := [entry for entry in host.entries if id(entry) not in told and _is_error(host, entry)]:
        words = f"{unread[0].process}: {unread[0].text}"
        yield _gap("an_error", host.name, words=words, more=len(unread) - 1 or None)


def _is_error(host: HostLog, entry: LogEntry) -> bool:
    """An error that belongs to no start and to no planned stop: what goes down or comes up complains."""
    if entry.template in row.HARDWARE_ERROR and "Corrected" in entry.text:
        return False  # memory that mends itself
    if entry.template != UNREAD and entry.template not in row.KERNEL_STUCK + row.HARDWARE_ERROR + row.OOPS:
        known_bad = entry.process in CLUSTER and entry.template not in HARMLESS and sounds_bad(entry.level, entry.text)
        if not known_bad:
            return False
    if entry.template in row.NO_COROSYNC and host.said(*row.PMXCFS_HAS_QUORUM).near(entry.time_ns, 0, 120):
        return False  # it started before corosync, and found it
    return not host.stopping(entry.time_ns, 120, 60) and not host.starts.near(entry.time_ns, 120, 60)


def _silence(logs: Logs) -> Iterator[Finding]:
    """Hours at either end of a file in which others wrote, and nobody of the cluster did."""
    seen: dict[int, tuple[int, int]] = {}
    for one in logs.entries:
        if one.process in CLUSTER and one.time_ns != NO_TIME:
            first_ns, last_ns = seen.get(one.file, (one.time_ns, one.time_ns))
            seen[one.file] = min(first_ns, one.time_ns), max(last_ns, one.until_ns)
    for number, (first_ns, last_ns) in seen.items():
        tally = logs.tallies[number]
        for silent_ns, where in ((first_ns - tally.first_ns, "first"), (tally.last_ns - last_ns, "last")):
            if silent_ns > SILENT_NS:
                yield _gap(f"silent_{where}", hours=silent_ns // (3600 * SECOND), file=tally.path)
