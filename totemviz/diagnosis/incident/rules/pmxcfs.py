"""Rules for pmxcfs: synchronization that never completes, and a blocked or missing /etc/pve."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import zip_longest
from math import inf

from totemviz.diagnosis.incident.finding import Finding, make_finding, register_host_rule, register_rule
from totemviz.diagnosis.incident.time_windows import DAY_S, FAILOVER_S, INCIDENT_S, SAME_MOMENT_S, SERIES_S, SETTLING_S
from totemviz.logcatalog.matcher import PMXCFS, catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import BOOT_TEMPLATES, NO_TIME, LogEntry
from totemviz.replay.logs.command_output import ClusterMembersFile, QuorumStatus
from totemviz.replay.logs.membership_changes import SEQ_STEP, RingChange
from totemviz.replay.logs.node_history import CLEAN_STOP_TEMPLATES, HostLog, LogHistory, parse_number
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.units import MS, SECOND

MIN_BLOCKED_RETRIES = 20
"""The retry count at which pmxcfs counts as blocked.

It retries 10 times per second, and a normal membership change causes a few retries.
"""
_SYNC_ENDING_MESSAGES = frozenset(
    (*BOOT_TEMPLATES, *CLEAN_STOP_TEMPLATES, *catalog.PMXCFS_STOPS, *catalog.COROSYNC_GONE)
)


@register_host_rule("sync_not_completed")
def detect_incomplete_sync(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a membership whose service synchronization never completed or was delayed by lost messages.

    The rule yields one finding for each occurrence in the log.
    """
    formed = [ring for ring in host.rings if ring.ring_id]
    complete_log = any(ring.completed for ring in formed)
    for ring, following in zip_longest(formed, formed[1:]):
        between = following is not None and following.seq - ring.seq > SEQ_STEP
        if ring.time_ns == NO_TIME or ring.size == 1:  # A single node has no other node to synchronize with.
            continue
        end_ns = following.time_ns if following is not None else host.entries[-1].time_ns
        exits = (*catalog.COROSYNC_GONE, *catalog.UNLOADING, *catalog.WATCHDOG_FIRES)
        ends = host.select(*exits, *catalog.COROSYNC_STARTS, *BOOT_TEMPLATES)
        later = (
            each for each in ends.iter_since(ring.time_ns) if each.time_ns > ring.time_ns or each.template in exits
        )
        if (end := next(later, None)) is not None:
            end_ns = min(end_ns, end.time_ns)
        if lines := _find_late_completion(history, host, ring, following, end_ns):
            yield make_finding([host.name], lines, "late", duration=(lines[-1].time_ns - ring.time_ns) / MS)
        if lines or ring.completed or between:  # The log might omit the rings that came in between.
            continue
        if _has_exchanged_states(host, ring, following) or _has_master_run(history, ring, end_ns):
            continue
        duration_s = (end_ns - ring.time_ns) / SECOND
        wait = host.select(*catalog.RETRY, *catalog.CPG_SEND_FAILED).find_first_since(ring.time_ns + 1)
        waits = [wait] if wait is not None and wait.time_ns <= end_ns else []
        # The list of members is logged in the last step of synchronization.
        is_cut_short = complete_log and ring.entries[-1].template not in catalog.MEMBERS
        is_cut_short = is_cut_short and not _is_excerpt_cut_at(history, ring)
        if (waits and duration_s > SAME_MOMENT_S) or (is_cut_short and SETTLING_S < duration_s < DAY_S):
            yield make_finding([host.name], [*ring.entries, *waits], duration=duration_s * 1000)


def _has_exchanged_states(host: HostLog, ring: RingChange, following: RingChange | None) -> bool:
    """Return whether pmxcfs got cluster messages in a membership, which proves that corosync finished synchronizing."""
    synced = host.select(*catalog.DATA_SYNCED).find_first_since(ring.time_ns + 1)
    until_ns = inf if following is None else following.time_ns - SAME_MOMENT_S * SECOND
    return synced is not None and synced.time_ns < until_ns


def _has_master_run(history: LogHistory, ring: RingChange, end_ns: int) -> bool:
    """Return whether an HA master completed a round in a membership, which proves that messages were delivered."""
    margin_ns = SAME_MOMENT_S * SECOND
    nearby = ((host, host.rings.find_within(ring.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)) for host in history.hosts)
    members = (host for host, rings in nearby if any(other.ring_id == ring.ring_id for other in rings))
    lines = (host.select(*catalog.HA_NODE_STATE).find_first_since(ring.time_ns + margin_ns) for host in members)
    return any(line is not None and line.time_ns < end_ns - margin_ns for line in lines)


def _is_excerpt_cut_at(history: LogHistory, ring: RingChange) -> bool:
    """Return whether a node's log breaks off at a membership change, between lines that corosync writes together."""
    others = (
        other for host in history.hosts for other in host.rings.find_within(ring.time_ns, SAME_MOMENT_S, SAME_MOMENT_S)
    )
    return any(other.entries[-1].template in (*catalog.SYNC_MEMBERS, *catalog.SYNC_JOINED) for other in others)


def _find_late_completion(
    history: LogHistory, host: HostLog, ring: RingChange, following: RingChange | None, end_ns: int
) -> list[LogEntry]:
    """Return the evidence that retransmissions delayed a synchronization that completed by `end_ns`, or else []."""
    done = ring.entries[-1] if ring.completed else host.select(*catalog.SYNC_COMPLETED).find_first_since(ring.time_ns)
    if done is None or not ring.time_ns + SAME_MOMENT_S * SECOND < done.time_ns <= end_ns:
        return []
    if following is not None and done.follows(following.entries[0]):  # The line is about the next membership.
        return []
    resent = TimeIndexedList(history.iter_entries(*catalog.RETRANSMIT)).find_within(done.time_ns, SAME_MOMENT_S, 0)
    formed = [entry for entry in ring.entries if entry.template in catalog.NEW_RING]
    return [*formed, done] if resent else []


@register_host_rule("pmxcfs_blocked")
def detect_blocked_pmxcfs(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that pmxcfs is running but /etc/pve isn't writable."""
    waits = find_sync_blocked_by_retransmits(history, host)
    case, lines = next((symptom for symptom in _iter_blocking_symptoms(host) if symptom[1]), ("", ()))
    for start, end in _iter_stalled_syncs(host):  # A symptom from another time must not hide it.
        if not TimeIndexedList(waits or lines).find_possibly_within(start.time_ns, SETTLING_S, SETTLING_S):
            yield make_finding([host.name], [start], "sync_stalled", until=end)
    if waits:
        yield make_finding([host.name], waits, "messages_lost")
    elif lines:
        yield make_finding([host.name], sorted(lines, key=lambda entry: entry.time_ns), case)


def find_unfinished_sync(host: HostLog) -> list[LogEntry]:
    """Return the entries in which pmxcfs began to synchronize its data, if the log never shows that it finished.

    The list is empty if every synchronization completed, or was ended by a stop or a reboot.
    """
    pending: dict[str, list[LogEntry]] = {}
    for entry in host.entries if host.select(*catalog.DATA_SYNCING, *catalog.SYNC_IN_PROGRESS) else ():
        if entry.template in catalog.DATA_SYNCING or entry.template in catalog.SYNC_IN_PROGRESS:
            pending.setdefault(entry.tag, []).append(entry)
        elif entry.template in catalog.DATA_SYNCED:
            pending.pop(entry.tag, None)
            pending.pop(PMXCFS, None)  # These lines were quoted without their domain.
        elif entry.template in _SYNC_ENDING_MESSAGES:
            pending.clear()
    # The status group has its own synchronization, which matters only if the lines of the main group were left out.
    has_main_group = any(entry.tag == "dcdb" for entry in host.iter_entries(*catalog.DATA_SYNCED))
    return pending.get("dcdb") or pending.get(PMXCFS) or ([] if has_main_group else pending.get("status", []))


def find_sync_blocked_by_retransmits(history: LogHistory, host: HostLog) -> list[LogEntry]:
    """Return the evidence that pmxcfs on `host` was blocked while corosync on any node was retransmitting messages.

    The list has the first entry in which pmxcfs waited, one retransmit entry, and the later waits. It is empty if there
    is no such evidence.
    """
    if not (retransmits := TimeIndexedList(history.iter_entries(*catalog.RETRANSMIT))):
        return []
    waits = find_unfinished_sync(host) or [start for start, _ in _iter_stalled_syncs(host)][:1]
    if waits and NO_TIME < waits[0].time_ns > host.entries[-1].time_ns - SETTLING_S * SECOND:
        waits = []  # The log ends too soon to tell.
    waits = waits or _find_blocked_retries(host)
    if not waits or host.select(*catalog.NOT_QUORATE).has_any_within(waits[0].time_ns, SERIES_S, SERIES_S):
        return []
    during = retransmits.find_possibly_within(waits[0].time_ns, SETTLING_S, FAILOVER_S)
    return [waits[0], during[0], *waits[1:]] if during else []


def _find_blocked_retries(host: HostLog) -> list[LogEntry]:
    """Return the lines in which pmxcfs had been unable to send for several seconds."""
    retries = (
        entry for entry in host.iter_entries(*catalog.RETRY) if entry.values[0] in ("cpg_send_message", "cpg_join")
    )
    return [entry for entry in retries if parse_number(entry.values[1]) >= MIN_BLOCKED_RETRIES]


def _iter_blocking_symptoms(host: HostLog) -> Iterator[tuple[str, Sequence[LogEntry]]]:
    """Yield (case, lines) for each symptom of a blocked pmxcfs, most reliable first. Lines can be empty."""
    no_quorum = (*catalog.RESYNC, *catalog.NO_QUORUM)
    others = host.iter_entries(
        *catalog.CPG_SEND_FAILED,
        *no_quorum,
        *catalog.CLUSTER_CONNECTION_STOPPED,
        *catalog.NO_LOCK,
        *catalog.NO_CERTIFICATES,
    )
    lines = _find_blocked_retries(host) + [entry for entry in others if not host.is_stopping(entry.time_ns)]
    templates = {entry.template for entry in lines}
    if templates & {*catalog.CLUSTER_CONNECTION_STOPPED}:
        yield "disconnected", lines
    for case, only in (("no_lock", catalog.NO_LOCK), ("at_start", catalog.NO_CERTIFICATES), ("no_quorum", no_quorum)):
        if templates and templates <= {*only, *catalog.NO_CERTIFICATES}:
            yield case, lines
    # Status updates have their own connection to corosync, so writes to /etc/pve can work while they fail.
    is_status = templates <= {*catalog.CPG_SEND_FAILED} and all(entry.tag == "status" for entry in lines)
    yield "status_only" if is_status else "", lines
    refused = [
        entry
        for entry in host.iter_entries(*catalog.NO_HA_WRITE)
        if entry.time_ns == NO_TIME
        or not (host.is_stopping(entry.time_ns) or host.is_starting(entry.time_ns, 2 * SETTLING_S))
        if not _is_restarting(host, entry)
    ]
    is_inquorate = any(phrases.NO_QUORUM_ERROR.search(entry.text) for entry in refused)
    yield "no_quorum" if is_inquorate else "no_ha_lock", refused
    yield "no_corosync", _find_failed_connects(host)


def _is_restarting(host: HostLog, entry: LogEntry) -> bool:
    """Return whether a line is from the moment between a clean stop of pmxcfs and its return."""
    has_stopped = host.select(*catalog.PMXCFS_STOPS).has_any_within(entry.time_ns, SETTLING_S, 0)
    return has_stopped and host.select(*catalog.PMXCFS_HAS_QUORUM).has_any_within(entry.time_ns, 0, SETTLING_S)


def _iter_stalled_syncs(host: HostLog) -> Iterator[tuple[LogEntry, LogEntry | None]]:
    """Yield the first and last line of each pmxcfs synchronization that took too long. The last one can be None."""
    done = TimeIndexedList(entry for entry in host.iter_entries(*catalog.DATA_SYNCED) if entry.tag == "dcdb")
    previous = None
    for start in host.iter_entries(*catalog.DATA_SYNCING):
        end = done.find_first_since(start.time_ns)
        end_ns = (end or host.entries[-1]).time_ns
        is_repeat = previous == (start.pid, end_ns)
        if start.tag == "dcdb" and not is_repeat and NO_TIME < start.time_ns < end_ns - SETTLING_S * SECOND:
            previous = start.pid, end_ns
            yield start, end


def find_late_sync_members(history: LogHistory, start: LogEntry) -> list[HostLog]:
    """Return the nodes that noticed the members of a stalled synchronization only when it was about to complete."""

    def find_next(host: HostLog, templates: Sequence[str], since_ns: float) -> LogEntry | None:
        return next((line for line in host.select(*templates).iter_since(since_ns) if line.tag == start.tag), None)

    own = history.find_host(start.node)
    if own is None or (done := find_next(own, catalog.DATA_SYNCED, start.time_ns)) is None:
        return []
    reports = own.select(*catalog.PMXCFS_MEMBERS).find_within(start.time_ns, SAME_MOMENT_S, 0)
    members = [line.values for line in reports if line.tag == start.tag]
    return [
        host
        for host in history.hosts
        if (line := find_next(host, catalog.PMXCFS_MEMBERS, start.time_ns - SAME_MOMENT_S * SECOND))
        if line.values in members and abs(done.time_ns - line.time_ns) <= SAME_MOMENT_S * SECOND
    ]


def _find_failed_connects(host: HostLog) -> list[LogEntry]:
    """Return pmxcfs's repeated failures to connect to corosync. One or two are normal at startup."""
    tries = list(host.iter_entries(*catalog.NO_COROSYNC))
    # "can't initialize service" has no values. It also follows errors that aren't about corosync.
    if len({entry.stamp for entry in tries}) < 2 or not any(entry.values for entry in tries):
        return []
    has_connected = any(
        entry.time_ns > tries[-1].time_ns
        for entry in host.iter_entries(*catalog.PMXCFS_HAS_QUORUM, *catalog.PMXCFS_MEMBERS)
    )
    outdated = host.select(*catalog.CONFIG_VERSION_MISMATCH)  # corosync ran normally until this mismatch stopped it.
    return [] if has_connected else [each for each in tries if not outdated.has_any_within(each.time_ns, 0, SETTLING_S)]


@register_host_rule("data_differed")
def detect_data_mismatch(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that the hourly data verification found a different tree on this node than on the others.

    The rule yields one finding for each occurrence in the log.
    """
    for entry in host.iter_entries(*catalog.CHECKSUM_MISMATCH):
        synced = host.select(*catalog.DATA_SYNCED).find_first_since(entry.time_ns + 1)
        lines = [entry, *([synced] if synced is not None else [])]
        yield make_finding([host.name], lines, is_explained=True, until=synced)


@register_host_rule("pmxcfs_missing")
def detect_unavailable_pmxcfs(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that pmxcfs crashed or that other services can't reach it, except briefly at startup."""
    if ended := _find_pmxcfs_crashes(host):
        answers = (entry for entry in host.entries if entry.process == PMXCFS and entry.time_ns > ended[0].time_ns)
        restart = next(answers, None)
        killed = phrases.KILLED.search(ended[0].text) is not None
        case = "exited" if restart is None else "restarted"
        yield make_finding([host.name], ended, case, restarted_at=restart, killed=killed or None)
        return
    refusals = (line for line in host.iter_entries(*catalog.HA_WITHOUT_PMXCFS) if phrases.REFUSED.search(line.text))
    tries = sorted((*host.iter_entries(*catalog.NO_PMXCFS), *refusals), key=lambda entry: entry.time_ns)
    own = TimeIndexedList(entry for entry in host.entries if entry.process == PMXCFS)
    for series in split_at_gaps([entry for entry in tries if entry.time_ns != NO_TIME or not own], SERIES_S * SECOND):
        is_lasting = series[-1].time_ns - series[0].time_ns > SETTLING_S * SECOND
        is_stopped = host.select(*catalog.PMXCFS_STOPS).has_any_within(series[0].time_ns, SETTLING_S, 0)
        # A recent line explains the failures only if they are brief, as during a start, or if it is a clean stop.
        margin_s = SETTLING_S if is_stopped or not is_lasting else 0
        answer = own.find_first_since(series[0].time_ns - margin_s * SECOND + 1)
        if answer is None or (is_lasting and answer.time_ns >= series[-1].time_ns):
            start = host.starts.find_first_since(series[0].time_ns)
            until = None if answer and start and start.time_ns <= answer.time_ns + SETTLING_S * SECOND else answer
            yield make_finding([host.name], series, "" if answer is None else "over", until=until)
        if answer is None:
            return


@register_host_rule("pmxcfs_stopped")
def detect_stopped_pmxcfs(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a clean stop of pmxcfs, during which other services failed to use it.

    The rule yields one finding for each such stop. It ignores a brief restart, and a stop together with corosync.
    """
    failures = host.select(*catalog.NO_HA_WRITE, *catalog.HA_WITHOUT_PMXCFS, *catalog.NO_PMXCFS)
    for stop in host.select(*catalog.PMXCFS_STOPS):
        if stop.time_ns == NO_TIME or host.is_stopping(stop.time_ns):
            continue
        start = find_next_pmxcfs_start(host, stop)
        boot = host.select(*BOOT_TEMPLATES).find_first_since(stop.time_ns)
        end_ns = min((line.time_ns for line in (start, boot) if line is not None), default=inf)
        failure = failures.find_first_since(stop.time_ns)
        if failure is None or failure.time_ns > min(end_ns, stop.time_ns + INCIDENT_S * SECOND):
            continue
        if end_ns - stop.time_ns > SETTLING_S * SECOND:
            yield make_finding([host.name], [stop, start] if start is not None else [stop], until=start)


def find_next_pmxcfs_start(host: HostLog, stop: LogEntry) -> LogEntry | None:
    """Return the first line of the pmxcfs process that started after a stop, or None."""
    later = (line for line in host.entries.iter_since(stop.time_ns) if line.process == PMXCFS)
    return next((line for line in later if _is_from_next_pmxcfs(line, stop)), None)


def _is_from_next_pmxcfs(line: LogEntry, stop: LogEntry) -> bool:
    """Return whether a line of pmxcfs, which isn't older than a stop, comes from a process that started after it."""
    if line.pid and stop.pid:
        return line.pid != stop.pid
    return line.template in (*catalog.PMXCFS_STARTS, *catalog.PMXCFS_HAS_QUORUM)


def _find_pmxcfs_crashes(host: HostLog) -> list[LogEntry]:
    """Return the lines that show that pmxcfs crashed or was killed outside a planned shutdown."""
    ended = [entry for entry in host.iter_entries(*catalog.PMXCFS_EXITED) if not phrases.EXIT_CODE.search(entry.text)]
    ended += [entry for entry in host.iter_entries(*catalog.SEGFAULT) if phrases.PMXCFS_PROCESS.search(entry.text)]
    if not (ended or any(host.iter_entries(*catalog.PMXCFS_EXITED, *catalog.PMXCFS_FAILED))):
        ended = list(host.iter_entries(*catalog.PMXCFS_RESTART_SCHEDULED))
    return [entry for entry in ended if not host.is_stopping(entry.time_ns)]


@register_rule("pmxcfs_missing")
def _detect_member_without_pmxcfs(history: LogHistory) -> Iterator[Finding]:
    """Detect a node that is in the corosync membership but that pmxcfs lists as offline."""
    in_ring = {node for output in history.get_outputs(QuorumStatus) for node in output.members}
    for files in history.get_outputs(ClusterMembersFile):
        for member in files.matches:
            if member["online"] == "0" and member["id"] in in_ring:
                yield make_finding([member["name"]], files.to_entries(member["name"]), "not_a_member")
