"""Finds reasons why logs without any failure still don't prove that the cluster was healthy."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from totemviz.diagnosis.incident.finding import Finding, FindingValue, make_finding
from totemviz.diagnosis.incident.rules.ha import was_shutdown_planned
from totemviz.diagnosis.incident.rules.membership.departures import find_clean_leavers, was_stopped
from totemviz.diagnosis.incident.rules.pmxcfs import find_unfinished_sync
from totemviz.diagnosis.incident.time_windows import BOOT_S, HEARTBEAT_S, INCIDENT_S, RESTART_S, SERIES_S
from totemviz.diagnosis.incident.unexplained_lines import CLUSTER_DAEMONS, MAX_EXCERPT_LINES, is_full_journal
from totemviz.logcatalog.matcher import (
    COROSYNC,
    PMXCFS,
    catalog,
)
from totemviz.replay.logs import CAPTURE_GAP, LAST_LINE_BEFORE_BOOT, NO_TIME, MergedLogs
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL, RECORD_CHANNEL, PveperfOutput
from totemviz.replay.logs.node_history import HostLog, LogHistory, TimeRelativeToEntry, UncleanReboot
from totemviz.units import MS, SECOND, UNITS_NS


def _make_gap(case: str, node: str = "", **values: FindingValue | None) -> Finding:
    return replace(make_finding([node], [], case, values), kind="not_proven")


def find_evidence_gaps(history: LogHistory, *, is_healthy: bool) -> Iterator[Finding]:
    """Yield a `not_proven` finding for each reason why the logs can't prove that nothing failed.

    An example is an unexplained boot, or a log that ends with a warning. `is_healthy` says that command output shows a
    working cluster.
    """
    entries = history.logs.entries
    if not entries and 0 < len(history.get_outputs(PveperfOutput)) == len(history.outputs):
        yield _make_gap("benchmark")
        return
    if history.logs.captured_ns is None and not any(entry.process in (COROSYNC, PMXCFS) for entry in entries):
        if not history.logs.file_stats:  # The input is only a list of boots.
            yield from (
                _make_unexplained_boot_gap(host, end)
                for host in history.hosts
                for end in history.find_unclean_reboots(host)[::-1]
            )
        for entry in history.iter_entries(*catalog.HA_NODE_STATE):
            if entry.values[2] == "unknown" and not was_shutdown_planned(history, entry.values[0], entry.time_ns):
                yield _make_gap("offline_for_ha", entry.values[0], since=entry)
        yield _make_gap("no_daemons" if any(entry.process in CLUSTER_DAEMONS for entry in entries) else "no_cluster")
        return
    if sum(entry.template != LAST_LINE_BEFORE_BOOT for entry in entries) == 1 and not is_full_journal(history):
        yield _make_gap("one_line")
    for host in history.hosts:
        yield from _find_host_gaps(history, host)
    if history.is_excerpt and not is_healthy:
        yield _make_gap("excerpt")
    known, unknown = history.logs.known_line_count, sum(stats.unknown for stats in history.logs.file_stats)
    if unknown > (known if is_full_journal(history) else 0):
        yield _make_gap("mostly_unknown", known=known, lines=known + unknown)
    yield from _find_silent_periods(history.logs)
    if not is_healthy and (end := _find_unexplained_end(history)) is not None:
        yield _make_gap("ends_without_shutdown", history.hosts[0].name, last_line=end)
    if absent := history.logs.absent_at_start:
        yield _make_gap("absent_at_start", others=absent)
    for capture_gap in history.iter_entries(CAPTURE_GAP):
        missing = _find_members_lost_in_gap(history, capture_gap.time_ns)
        case = "laps_not_recorded" if capture_gap.values[1] else "not_recorded"
        yield _make_gap(case, since=capture_gap, duration=float(capture_gap.values[0]), others=missing)


def _find_members_lost_in_gap(history: LogHistory, gap_ns: int) -> list[str]:
    """Return the members from before a gap in a capture that no later membership lists, not even as having left.

    A node that is alone after the gap shows nothing about the others.
    """
    before = [ring for host in history.hosts if (ring := host.rings.find_last_before(gap_ns))]
    after = [ring for host in history.hosts for ring in host.rings.iter_since(gap_ns)]
    if not (before and any((ring.size or 0) > 1 for ring in after)):
        return []
    known = {node for ring in after for node in (*(ring.members or ()), *ring.left)}
    return sorted({*(max(before, key=lambda ring: ring.time_ns).members or ())} - known, key=int)


def is_too_short_to_judge(history: LogHistory) -> bool:
    """Return whether the logs are an excerpt of less than a minute that never shows the nodes working together.

    A daemon that hangs, or that fails just after the last line, can log nothing but routine messages in that time.
    """
    spans_ns = [stats.last_ns - stats.first_ns for stats in history.logs.file_stats]
    is_short = bool(spans_ns) and max(spans_ns) < SERIES_S * SECOND and not is_full_journal(history)
    signs = (*catalog.MEMBERS, *catalog.SYNC_COMPLETED, *catalog.DATA_SYNCED, *catalog.PMXCFS_HAS_QUORUM)
    # knet can finish measuring the MTU only if the other node answers.
    return is_short and not any(history.iter_entries(*signs, *catalog.MTU_MEASURED))


def _make_unexplained_boot_gap(host: HostLog, end: UncleanReboot) -> Finding:
    times = {} if end.boot in host.undated_boots else {"boot": end.boot}
    return _make_gap("unexplained_boot", host.name, last_line=end.last, **times)


def _find_host_gaps(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Yield the evidence gaps in one node's log."""
    if any(host.iter_entries(*catalog.NO_CLUSTER)):
        yield _make_gap("standalone", host.name)
    yield from (_make_unexplained_boot_gap(host, end) for end in history.find_unclean_reboots(host))
    if (
        history.is_excerpt
        and host.starts
        and not host.stops
        and host.starts[0].time_ns - host.entries[0].time_ns < RESTART_S * SECOND
    ):
        yield _make_gap("unexplained_start", host.name, since=host.starts[0])
    if host.starts and not (host.rings or host.select(*catalog.PMXCFS_HAS_QUORUM)):
        later = (ring for other in history.hosts for ring in other.rings.iter_since(host.starts[-1].time_ns))
        if not any(host.name in history.resolve_names(ring.members or ring.joined) for ring in later):
            yield _make_gap("no_membership", host.name)
    for ring in (ring for ring in host.rings if ring.gone and not host.is_stopping(ring.time_ns)):
        doubtful = sorted(ring.gone - find_clean_leavers(history, host, ring))
        if gone := [node for node in doubtful if not was_stopped(history, node, ring)]:
            yield _make_gap("unexplained_departure", others=gone)
    if host.entries[-1].template in (*catalog.TOKEN_LATE, *catalog.LINK_DOWN) and history.is_outcome_unknown(
        host, host.entries[-1]
    ):
        yield _make_gap("ends_with_warning", host.name, message=host.entries[-1].text)
    if _ends_during_sync(host):
        yield _make_gap("ends_during_sync", host.name)


def _ends_during_sync(host: HostLog) -> bool:
    """Return whether a log ends before corosync or pmxcfs has finished synchronizing a new membership."""
    if find_unfinished_sync(host):
        return True
    ring = host.rings[-1] if host.rings else None
    if ring is None or ring.completed or host.is_stopping(ring.time_ns, 0, BOOT_S):
        return False
    if ring.entries[0].channel == CAPTURE_CHANNEL:
        return False  # A capture has no entry for the end of a synchronization.
    continues = host.entries[-1].time_ns - ring.time_ns > RESTART_S * SECOND
    if continues or any(earlier.ring_id and not earlier.completed for earlier in host.rings[:-1]):
        return False  # This log omits the line that completes a synchronization.
    # These lines come after the synchronization, so an excerpt that has them only omits the line that completes it.
    done = host.select(*catalog.MEMBERS, *catalog.SYNC_COMPLETED, *catalog.DATA_SYNCED, *catalog.PMXCFS_MEMBERS)
    return not done.has_any_within(ring.time_ns, 0, float("inf"))


def find_log_end_without_shutdown(history: LogHistory, host: HostLog) -> TimeRelativeToEntry | None:
    """Return the time at which a node's log ends, if the node was still running then.

    Returns:
        The time of the last line from any program, which is available as the result's `time_ns`. The result is None if
        the log ends with a shutdown or has no timestamps, or if the last entry comes from a capture or a list of boots.
    """
    last = host.entries[-1]
    if last.time_ns == NO_TIME or last.channel in (CAPTURE_CHANNEL, RECORD_CHANNEL):
        return None
    stop = host.stops.find_last_before(last.time_ns + 1)
    if stop is not None and host.starts.find_first_since(stop.time_ns) is None:
        return None
    is_own_file = all(entry.node == host.name for entry in history.logs.entries if entry.file == last.file)
    end_ns = max(last.time_ns, history.logs.file_stats[last.file].last_ns if is_own_file else 0)
    return TimeRelativeToEntry(last, (last.time_ns - end_ns) / MS)


def is_deliberate_excerpt(history: LogHistory, end: TimeRelativeToEntry) -> bool:
    """Return whether the user probably cut a log after some event, so that its end doesn't indicate a crash.

    `end` is the end of the log, as returned by `find_log_end_without_shutdown`.
    """
    stats = history.logs.file_stats[end.entry.file]
    if stats.is_unfiltered and stats.others > MAX_EXCERPT_LINES:
        return False
    since_ns = end.time_ns - INCIDENT_S * SECOND if stats.is_unfiltered else NO_TIME
    return any(
        entry.time_ns >= since_ns and entry.template not in catalog.BACKGROUND_ACTIVITY
        for entry in history.logs.entries
    )


def _find_unexplained_end(history: LogHistory) -> TimeRelativeToEntry | None:
    """Return the end of the only log if the node might have gone down then, or None.

    A log that was exported just after its last line is normal. With several logs, the others would show the failure.
    """
    if len(history.hosts) != 1 or (end := find_log_end_without_shutdown(history, history.hosts[0])) is None:
        return None
    is_fresh = (
        abs(history.logs.file_stats[end.entry.file].written_ns - end.time_ns) <= (HEARTBEAT_S + INCIDENT_S) * SECOND
    )
    return None if is_fresh or is_deliberate_excerpt(history, end) else end


def _find_silent_periods(logs: MergedLogs) -> Iterator[Finding]:
    """Yield a gap if a log starts or ends with over an hour in which no cluster daemon logged anything."""
    ranges: dict[int, tuple[int, int]] = {}
    for entry in logs.entries:
        if entry.process in CLUSTER_DAEMONS and entry.time_ns != NO_TIME:
            first_ns, last_ns = ranges.get(entry.file, (entry.time_ns, entry.time_ns))
            ranges[entry.file] = min(first_ns, entry.time_ns), max(last_ns, entry.until_ns)
    for number, (first_ns, last_ns) in ranges.items():
        stats = logs.file_stats[number]
        for silent_ns, where in ((first_ns - stats.first_ns, "first"), (stats.last_ns - last_ns, "last")):
            if silent_ns > (HEARTBEAT_S + INCIDENT_S) * SECOND:
                yield _make_gap(f"silent_{where}", hours=silent_ns // UNITS_NS["h"], file=stats.path)
