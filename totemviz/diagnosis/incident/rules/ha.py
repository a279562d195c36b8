"""Rules for high availability: fenced nodes, and the node states in `ha-manager status`."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import (
    Finding,
    make_finding,
    register_host_rule,
    register_output_rule,
    register_rule,
)
from totemviz.diagnosis.incident.rules.nics import find_nic_failures
from totemviz.diagnosis.incident.time_windows import (
    HA_LOCK_S,
    HA_ROUND_S,
    INCIDENT_S,
    REACTION_S,
    SAME_MOMENT_S,
    WATCHDOG_S,
)
from totemviz.ha.watchdog_mux import CLIENT_WARNING_S
from totemviz.logcatalog.matcher import catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import NO_TIME, PMXCFS_SILENT, LogEntry
from totemviz.replay.logs.command_output import HaManagerStatus, QuorumStatus
from totemviz.replay.logs.guest_outages import find_last_contact_ns
from totemviz.replay.logs.merge_files import read_clock_step_ns
from totemviz.replay.logs.node_history import HostLog, LogHistory, TimeRelativeToEntry
from totemviz.replay.logs.time_index import TimeIndexedList
from totemviz.replay.logs.watchdog_resets import (
    EXPIRY_TO_RESET_NS,
    WatchdogReset,
    find_watchdog_resets,
    is_reset_confirmed,
)
from totemviz.units import MS, SECOND

WARNING_TO_RESET_S = WATCHDOG_S - CLIENT_WARNING_S + EXPIRY_TO_RESET_NS / SECOND + REACTION_S
"""The time from the watchdog's warning to the reset."""
_RESET_WITHOUT_REASON = (*catalog.WATCHDOG_FIRES, *catalog.WATCHDOG_MUX_EXITS)
"""The lines that show a reset, but not whether a watchdog had expired."""


@register_rule("fenced_by_watchdog")
def detect_watchdog_reset(history: LogHistory) -> Iterator[Finding]:
    """Detect that the watchdog reset a node, because its HA services stopped or couldn't renew their lock.

    The rule yields one finding for each reset.
    """
    for host in history.hosts:
        isolation_lines = _find_isolation_lines(host)
        for reset in find_watchdog_resets(host):
            if reset.entries[0].template not in catalog.WATCHDOG_CLIENT_DIED:
                yield _make_reset_finding(history, host, reset, isolation_lines)
        for entry in host.iter_entries(*catalog.WATCHDOG_CLIENT_DIED):
            pid = int("".join(filter(str.isdecimal, "".join(entry.values))) or 0)
            daemon = next((entry.process for entry in host.entries if pid and entry.pid == pid), None)
            is_sure = any(phrases.ENDED_BY_SIGNAL.search(entry.text) for entry in host.iter_entries(*catalog.HA_EXITED))
            yield make_finding(
                [host.name],
                [entry],
                "daemon_exited",
                is_explained=is_sure,
                caused_by=("out_of_memory", "disk_fault"),  # The state of the cluster can't end a daemon.
                daemon=daemon,
                is_killed=is_sure or None,
            )


@register_host_rule("ha_without_watchdog")
def detect_unavailable_watchdog(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that a daemon couldn't open the watchdog.

    The rule yields one finding for each daemon, because the other daemons can keep running. Between an expiry and
    the reset, watchdog-mux has exited on purpose, so the failure isn't a fault of its own.
    """
    expiries = host.select(*catalog.WATCHDOG_EXPIRED)
    lines = [
        line
        for line in host.select(*catalog.HA_WITHOUT_WATCHDOG)
        if line.time_ns == NO_TIME or not expiries.has_any_within(line.time_ns, WARNING_TO_RESET_S, 0)
    ]
    for daemon in dict.fromkeys(line.process for line in lines):
        yield make_finding([host.name], [line for line in lines if line.process == daemon], daemon=daemon)


def _make_reset_finding(
    history: LogHistory, host: HostLog, reset: WatchdogReset, isolation_lines: TimeIndexedList[LogEntry]
) -> Finding:
    """Create the finding for a reset after an expiry. Its time is that of the reset, which follows its lines."""
    first, block = reset.entries[0], find_blocked_pmxcfs_evidence(host, reset.time_ns)
    case = "pmxcfs_blocked" if block is not None else _classify_watchdog_expiry(host, first, isolation_lines)
    causes: tuple[str, ...] | None
    causes = {"clock_jumped": ("clock_stepped",), "services_stopped": ("node_left_in_order",)}.get(case)
    closed, statuses = None, host.select(*catalog.HA_STATUS).find_within(first.time_ns, WATCHDOG_S, 0)
    if _is_reset_without_expiry(host, reset):
        lines = host.select(*catalog.WATCHDOG_ABANDONED).find_within(reset.time_ns, EXPIRY_TO_RESET_NS / SECOND, 0)
        closed = next(iter(lines), None)
        case, causes = ("", ("process_not_scheduled",)) if closed is None else ("mux_exited", ())
    return make_finding(
        [host.name],
        reset.entries,
        case,
        earlier_ms=-reset.delay_ns / MS,
        is_explained=case == "clock_jumped",
        caused_by=causes,
        last_update=TimeRelativeToEntry(first, reset.last_update_ms),
        is_confirmed=is_reset_confirmed(history, host, reset) or None,
        is_time_logged=any(entry.template in catalog.WATCHDOG_FIRES for entry in reset.entries) or None,
        has_expired=first.template not in _RESET_WITHOUT_REASON or None,
        is_quorum_late=(case == "isolated" and _has_quorum_returned(host, first, reset)) or None,
        lock_lost_at=next((line for line in reversed(statuses) if line.values[1] == "lost_agent_lock"), None),
        mux_exited_at=closed,
        blocked_at=block,
        blocked_for=(reset.time_ns - block.time_ns) / MS if block is not None else None,
    )


def _has_quorum_returned(host: HostLog, expiry: LogEntry, reset: WatchdogReset) -> bool:
    """Return whether a node regained quorum between the expiry of its watchdog and the reset."""
    gain = host.select(*catalog.QUORATE).find_first_since(expiry.time_ns + SECOND)
    return gain is not None and gain.time_ns < reset.time_ns + SECOND


def _is_reset_without_expiry(host: HostLog, reset: WatchdogReset) -> bool:
    """Return whether a log includes watchdog-mux, but no expiry before a reset, so watchdog-mux hung or exited."""
    start = host.select(*catalog.WATCHDOG_STARTS).find_last_before(reset.time_ns)
    return start is not None and reset.entries[0].template in _RESET_WITHOUT_REASON


def find_blocked_pmxcfs_evidence(host: HostLog, reset_ns: int) -> LogEntry | None:
    """Find the evidence in a packet capture that a blocked pmxcfs caused a node's watchdog reset.

    Args:
        host: The log of the node, including the entries that were derived from the capture.
        reset_ns: The local time of the reset, like `LogEntry.time_ns`.

    Returns:
        The `PMXCFS_SILENT` entry from about the time of the last watchdog update, or None if there is none.
    """
    last_update_ns = reset_ns - EXPIRY_TO_RESET_NS - WATCHDOG_S * SECOND
    blocks = (
        host.select(PMXCFS_SILENT).find_within(last_update_ns, SAME_MOMENT_S, 2 * HA_ROUND_S)
        if reset_ns != NO_TIME
        else ()
    )
    return next(iter(blocks), None)


@register_host_rule("watchdog_warning")
def detect_watchdog_warning(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a warning that the watchdog was about to expire, after which the log shows no reset."""
    resets = TimeIndexedList(reset.entries[0] for reset in find_watchdog_resets(host))
    warnings = [
        entry
        for entry in host.iter_entries(*catalog.WATCHDOG_ABOUT_TO_EXPIRE)
        if not resets.has_any_within(entry.time_ns, WARNING_TO_RESET_S, WARNING_TO_RESET_S)
    ]
    if warnings:
        last = max(warnings, key=lambda entry: entry.time_ns)
        is_updated = host.select(*catalog.WATCHDOG_UPDATED).has_any_within(last.time_ns, 0, WARNING_TO_RESET_S)
        continues = host.entries[-1].time_ns - last.time_ns > WARNING_TO_RESET_S * SECOND
        case = "" if is_updated or continues else "at_end_of_log"
        expiries = host.select(*catalog.WATCHDOG_EXPIRED).find_within(last.time_ns, 0, WARNING_TO_RESET_S)
        update = TimeRelativeToEntry(last if expiries else warnings[0], 1000.0 * CLIENT_WARNING_S)
        yield make_finding([host.name], expiries or warnings, "not_reset" if expiries else case, last_update=update)


def _find_isolation_lines(host: HostLog) -> TimeIndexedList[LogEntry]:
    """Return the lines which show that a node had lost quorum or its network."""
    denied = [entry for entry in host.iter_entries(*catalog.NO_HA_WRITE) if phrases.NO_QUORUM_ERROR.search(entry.text)]
    return TimeIndexedList(
        [*host.iter_entries(*catalog.NOT_QUORATE, *catalog.PMXCFS_LOST_QUORUM), *find_nic_failures(host), *denied]
    )


def _follows_warning_immediately(host: HostLog, expired: LogEntry) -> bool:
    """Return whether an expiry came with the warning for the same client, which normally comes 10 seconds earlier.

    On the HA master, both HA daemons are clients, so the warning for one can coincide with the expiry of the other.
    Older versions of watchdog-mux don't name the client, and then only the first warning counts.
    """
    if expired.time_ns == NO_TIME or expired.template not in catalog.WATCHDOG_EXPIRED:
        return False
    warnings = host.select(*catalog.WATCHDOG_ABOUT_TO_EXPIRE).find_within(expired.time_ns, WARNING_TO_RESET_S, 0)
    first = next((warning for warning in warnings if warning.values == expired.values), None)
    return first is not None and expired.time_ns - first.time_ns <= SAME_MOMENT_S * SECOND


def find_uncorrected_clock_jumps(history: LogHistory) -> Iterator[LogEntry]:
    """Yield the lines that show a forward jump of a clock, unless a peer's log was used to correct the times."""
    for host in (each for each in history.hosts if each.name not in history.logs.ahead_ns):
        yield from (line for line in host.select(*catalog.CLOCK_STEPPED) if read_clock_step_ns(line) > 0)
        yield from (line for line in host.select(*catalog.WATCHDOG_EXPIRED) if _follows_warning_immediately(host, line))


def _classify_watchdog_expiry(host: HostLog, expired: LogEntry, isolation_lines: TimeIndexedList[LogEntry]) -> str:
    """Return the case that explains, from the node's own log, why its HA lock wasn't renewed."""
    if _follows_warning_immediately(host, expired):
        return "clock_jumped"
    stop = host.stops.find_last_before(expired.time_ns)
    if stop is not None and expired.time_ns - stop.time_ns < HA_LOCK_S * SECOND:
        start = host.starts.find_first_since(stop.time_ns)
        if start is None or start.time_ns > expired.time_ns:
            ring = host.rings.find_last_before(stop.time_ns)  # Without quorum, the countdown began before the stop.
            if ring is not None and ring.quorate is False:
                return "isolated"
            if not host.is_shutdown_interrupted(expired.time_ns):
                return "services_stopped"
    if isolation_lines.has_any_within(expired.time_ns, HA_LOCK_S, 0):
        return "isolated"
    other_signs = host.select(*catalog.CLOCK_STEPPED, *catalog.RETRY).has_any_within(expired.time_ns, HA_LOCK_S, 0)
    has_rings = host.rings.find_last_before(expired.time_ns) is not None
    return "hung" if has_rings and not other_signs and expired.template not in _RESET_WITHOUT_REASON else ""


def was_shutdown_planned(history: LogHistory, node: str, time_ns: int) -> bool:
    """Return whether a node, given by ID or name, was shut down on purpose within `INCIDENT_S` before `time_ns`.

    `time_ns` is a local time like `LogEntry.time_ns`. The evidence is a stop in the node's own log, or a membership
    change in which the node wasn't reported as failed.
    """
    host = history.find_host(node)
    if host is not None and host.is_stopping(time_ns, INCIDENT_S, 0):
        return True
    ids = {node, *(nodeid for nodeid, name in history.names.items() if name == node)}
    rings = (
        ring for other in history.hosts for ring in other.rings.find_within(time_ns, INCIDENT_S, 0) if ids & ring.gone
    )
    last = max(rings, key=lambda ring: ring.time_ns, default=None)
    return last is not None and last.ring_id is not None and last.unannounced is None


@register_rule("node_fenced")
def detect_fenced_node(history: LogHistory) -> Iterator[Finding]:
    """Detect that the HA master fenced a node, according to the logs or to `ha-manager status`.

    The rule yields one finding for each fencing in the logs, and one for each status output that shows fencing. A
    node that was shut down on purpose isn't reported.
    """
    for node, previous_ns, lines in _iter_fencings(history):
        first = lines[0]
        if was_shutdown_planned(history, node, first.time_ns):
            continue
        since_ns = find_last_contact_ns(history, node, previous_ns, first.time_ns)
        silent_ms = (first.time_ns - since_ns) / 1e6 if since_ns != NO_TIME else 0.0
        confirmation = next((entry for entry in lines if entry.template in catalog.HA_TOOK_OVER), None)
        case, master = "" if silent_ms else "undated", [first.node]
        yield make_finding(
            [node], lines[:3], case, earlier_ms=silent_ms, master=master, silence=silent_ms, confirmed_at=confirmation
        )
    for ha in history.get_outputs(HaManagerStatus):
        if fenced := ha.fenced:
            yield make_finding(fenced, ha.to_entries(*ha.find_services("fence")), "current", master=ha.master)


def _iter_fencings(history: LogHistory) -> Iterator[tuple[str, int, list[LogEntry]]]:
    """Yield (node, end of the node's previous fencing or `NO_TIME`, lines of the HA master) for each fencing."""
    by_node: dict[str, list[LogEntry]] = {}
    for entry in history.iter_entries(*catalog.HA_NODE_STATE, *catalog.HA_TOOK_OVER, *catalog.GUEST_RECOVERED):
        if entry.template not in catalog.HA_NODE_STATE or entry.values[2] == "fence":
            by_node.setdefault(entry.values[entry.template in catalog.GUEST_RECOVERED], []).append(entry)
    for node, entries in by_node.items():
        previous_ns, lines = NO_TIME, list[LogEntry]()
        for entry in sorted(entries, key=lambda entry: entry.time_ns):
            is_over = lines and lines[-1].template not in catalog.HA_NODE_STATE and lines[-1].time_ns < entry.time_ns
            if is_over and entry.template not in catalog.GUEST_RECOVERED:
                yield node, previous_ns, lines
                previous_ns, lines = lines[-1].time_ns, []
            lines.append(entry)
        yield node, previous_ns, lines


def _has_ha_activity(history: LogHistory, ha: HaManagerStatus, node: str) -> bool:
    """Return whether the logs show that the node's HA services are running despite the given status."""
    host = history.find_host(node)
    if host is not None and any(host.iter_entries(*catalog.HA_STATUS)):
        return True
    states = (
        entry
        for other in history.hosts
        for entry in other.iter_entries(*catalog.HA_NODE_STATE)
        if entry.values[0] == node
    )
    return any(entry.values[2] == "online" and entry.time_ns > ha.time_s * SECOND for entry in states)


@register_output_rule("ha_silent", HaManagerStatus)
def detect_unresponsive_ha(history: LogHistory, ha: HaManagerStatus) -> Iterator[Finding]:
    """Detect nodes whose HA services don't report, or a cluster without an HA master.

    The rule yields at most one finding for each output of `ha-manager status`.
    """
    silent = [
        node
        for node, state in ha.lrm_states.items()
        if phrases.UNRESPONSIVE_LRM.search(state) and node not in ha.fenced
    ]
    lines = ha.to_entries(*(f"lrm {node}" for node in silent), f"master {ha.master}")
    is_old = "old timestamp" in ha.master_state and {*silent} in ({ha.master}, {*ha.lrm_states}, set())
    if is_old or (ha.find_services("queued") and not ha.master):
        yield make_finding([ha.master], lines, "no_master")
    elif silent and not all(_has_ha_activity(history, ha, node) for node in silent):
        yield make_finding(
            silent,
            lines,
            guests=ha.find_services_on(silent, "starting", "stopping", "request_stop", "migrate", "relocate"),
        )


@register_output_rule("ha_well", HaManagerStatus)
def detect_healthy_ha(history: LogHistory, ha: HaManagerStatus) -> Iterator[Finding]:
    """Yield a finding for each `ha-manager status` output that shows no problem, with the master and guest count.

    The finding also says if HA is disarmed, has no guests, or waits for a lock. If none of that applies and
    `pvecm status` already shows quorum, nothing is yielded.
    """
    states = ha.lrm_states.values()
    if (
        ha.node_without_quorum
        or ha.fenced
        or any(phrases.UNRESPONSIVE_LRM.search(state) or "drift" in state for state in states)
    ):
        return
    waiting = [node for node, state in ha.lrm_states.items() if state == "wait_for_agent_lock"]
    case = (
        "waiting_for_lock"
        if waiting
        else "disarmed"
        if "disarm" in ha.lines.get("fencing", "")
        else ""
        if ha.services or "active" in states
        else "no_guests"
    )
    # Otherwise, the finding that the cluster is quorate already covers HA.
    if case or not any(output.quorate for output in history.get_outputs(QuorumStatus)):
        proves, started = bool(ha.lrm_states) and "quorum" in ha.lines, len(ha.find_services("started"))
        yield make_finding(
            waiting, ha.to_entries("quorum"), case, is_explained=proves, master=ha.master, started=started or None
        )


@register_output_rule("ha_waits", HaManagerStatus)
def detect_temporary_ha_states(history: LogHistory, ha: HaManagerStatus) -> Iterator[Finding]:
    """Detect temporary or intended states in `ha-manager status`, such as maintenance mode or stopped guests.

    The rule yields one finding for each such state, with the affected nodes and guests.
    """
    in_maintenance = [node for node, state in ha.lrm_states.items() if "maint" in state]
    restarting = [node for node, state in ha.lrm_states.items() if "restart" in state]
    idle = [node for node, state in ha.lrm_states.items() if state == "idle"]
    stopping = ha.find_services("stopping", "request_stop")
    for case, nodes, guests in (
        ("stopping", [], stopping),
        ("on_maintenance_node", in_maintenance, ha.find_services_on(in_maintenance, "started")),
        ("maintenance", in_maintenance, []),
        ("restarting", restarting, ha.find_services_on(restarting, "freeze")),
        ("idle", idle, []),
        ("stopped", [], ha.find_services("stopped", "disabled")),
        ("ignored", [], ha.find_services("ignored")),
    ):
        if guests or (nodes and case in ("maintenance", "idle")):
            yield make_finding(nodes, ha.to_entries(*guests, *(f"lrm {node}" for node in nodes)), case, guests=guests)
