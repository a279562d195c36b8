"""Rules for HA-managed guests: recovery, failures to start or migrate, and downtime."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain

from totemviz.diagnosis.incident.finding import (
    Finding,
    make_finding,
    register_host_rule,
    register_output_rule,
    register_rule,
)
from totemviz.diagnosis.incident.rules.ha import find_uncorrected_clock_jumps, was_shutdown_planned
from totemviz.diagnosis.incident.rules.membership.partitions import detect_split_brain
from totemviz.diagnosis.incident.time_windows import (
    FAILOVER_S,
    HA_LOCK_S,
    HA_ROUND_S,
    HEARTBEAT_S,
    INCIDENT_S,
    REACTION_S,
    RESTART_S,
    SAME_MOMENT_S,
    SERIES_S,
    WATCHDOG_S,
)
from totemviz.diagnosis.incident.unexplained_lines import might_be_clock_jump
from totemviz.logcatalog.matcher import catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import HaManagerStatus
from totemviz.replay.logs.guest_outage_types import GuestOutage, OutageCause
from totemviz.replay.logs.guest_outages import find_awaited_takeover, find_guest_outages, is_failure_dated
from totemviz.replay.logs.node_history import MASTER_TAKEOVER_S, HostLog, LogHistory
from totemviz.replay.logs.watchdog_resets import find_watchdog_resets
from totemviz.units import SECOND

_START_REASON_MESSAGES = (
    *(
        *catalog.GUEST_RECOVERED,
        *catalog.GUEST_RELOCATED,
        *catalog.CRM_COMMAND,
        *catalog.GUEST_NOT_STARTED,
        *catalog.GUEST_STOPPED,
    ),
    *(*catalog.MIGRATES, *catalog.GUEST_STATE, *catalog.OUT_OF_MEMORY, *catalog.UNIT_OUT_OF_MEMORY),
)
"""Messages that explain why a guest was started."""
_FAILURE_CASES: dict[str, str] = {
    line: case
    for lines, case in (
        (catalog.NO_RECOVERY_NODE, "no_node"),
        (catalog.GUEST_NOT_STARTED, "not_started"),
        (catalog.GUEST_NOT_MOVED, "not_moved"),
        (catalog.GUEST_IN_ERROR, "in_error"),
    )
    for line in lines
}
"""The case of `guest_failed` for each message that can be HA's last one about a guest."""
_TASK_MESSAGES = (
    *catalog.TASK_ENDED,
    *catalog.TASK_FAILED,
    *catalog.DISK_MISSING,
    *catalog.CANNOT_MOVE,
    *catalog.NO_VOLUME,
    *catalog.NO_LOGICAL_VOLUME,
)


@register_rule("guest_recovered")
def detect_guest_recovery(history: LogHistory) -> Iterator[Finding]:
    """Detect that HA restarted the guests of a failed node on other nodes.

    The rule yields one finding for each failed node, which lists its guests.
    """
    recovered = [*history.iter_entries(*catalog.GUEST_RECOVERED)]
    for node in dict.fromkeys(entry.values[1] for entry in recovered):
        lines = [entry for entry in recovered if entry.values[1] == node]
        guests, targets = ({entry.values[index] for entry in lines} for index in (0, 2))
        yield make_finding([], lines, guests=sorted(guests), original_node=[node], target=targets)


# Guests that need manual intervention


@register_rule("guest_failed")
def detect_failed_guest_operation(history: LogHistory) -> Iterator[Finding]:
    """Detect guests that HA can't start, stop, migrate, or place without manual intervention.

    The rule yields one finding for each group of guests that failed in the same way.
    """
    by_guest: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in history.iter_entries(*_FAILURE_CASES, *catalog.GUEST_STATE):
        retried = entry.template in catalog.GUEST_NOT_STARTED and _find_later_start(history, entry.values[0], entry)
        if not retried and (entry.template not in catalog.GUEST_STATE or entry.values[2] == "error"):
            by_guest[entry.values[0]].append(entry)
    by_outcome: dict[tuple[str, int], dict[str, list[LogEntry]]] = defaultdict(dict)
    recoveries: dict[int, LogEntry] = {}
    for guest, lines in by_guest.items():
        lines.sort(key=lambda entry: entry.time_ns)
        case, tasks = _classify_guest_failure(history, guest, lines)
        restart = _find_later_start(history, guest, lines[-1])
        restart_ns = restart.time_ns if restart is not None else NO_TIME
        recoveries |= {restart_ns: restart} if restart is not None else {}
        by_outcome[case, restart_ns][guest] = [*_select_failure_lines(lines), *tasks[-1:]]
    for (case, restart_ns), lines_by_guest in by_outcome.items():
        lines = sorted(
            chain(*lines_by_guest.values()), key=lambda entry: (entry.template in _TASK_MESSAGES, entry.time_ns)
        )
        reason = next((_extract_task_error(entry) for entry in lines if entry.template in _TASK_MESSAGES), None)
        is_explained = reason is not None or case in ("moved_manually", "no_node")
        restart = recoveries.get(restart_ns)
        yield make_finding(
            [],
            lines,
            case,
            reason=reason,
            is_explained=is_explained,
            is_resolved=restart is not None,
            guests=sorted(lines_by_guest),
            until=restart,
        )


def _classify_guest_failure(history: LogHistory, guest: str, lines: Sequence[LogEntry]) -> tuple[str, list[LogEntry]]:
    """Return the case that fits HA's last message about a guest, and the lines of the failed tasks."""
    if manual_moves := [
        entry for entry in history.iter_entries(*catalog.GUEST_ON_WRONG_NODE) if entry.values[0] == guest
    ]:
        return "moved_manually", manual_moves
    tasks = _find_failed_tasks(history, guest, lines[0].time_ns)
    if any(phrases.MISSING_GUEST_DISK.search(entry.text) for entry in tasks):
        return "disk_missing", tasks
    return _FAILURE_CASES.get(lines[-1].template, "in_error"), tasks


def _select_failure_lines(lines: Sequence[LogEntry]) -> Sequence[LogEntry]:
    """Return the line in which HA put the guest in the error state, or else the first two lines."""
    ends = (*catalog.GUEST_IN_ERROR, *catalog.GUEST_STATE)
    return [entry for entry in lines if entry.template in ends and entry.time_ns != NO_TIME][:1] or lines[:2]


def _extract_task_error(entry: LogEntry) -> str:
    return (
        entry.text
        if entry.template in (*catalog.NO_VOLUME, *catalog.NO_LOGICAL_VOLUME)
        else entry.values[-1].rstrip(".")
    )


def _find_later_start(history: LogHistory, guest: str, since: LogEntry) -> LogEntry | None:
    """Return the line that shows a successful start of the guest after `since`, or None."""
    if since.time_ns == NO_TIME:
        return None
    started = (
        entry for host in history.hosts for entry in host.select(*catalog.GUEST_STARTED).iter_since(since.time_ns + 1)
    )
    return next((entry for entry in started if entry.values[0] == guest), None)


def _find_failed_tasks(history: LogHistory, guest: str, time_ns: int) -> list[LogEntry]:
    """Return the error lines of the guest's tasks within `INCIDENT_S` of a time."""
    ended = (entry for entry in history.iter_entries(*_TASK_MESSAGES) if _extract_vmid(entry) == guest[3:])
    near = (
        entry
        for entry in ended
        if NO_TIME in (entry.time_ns, time_ns) or abs(entry.time_ns - time_ns) < INCIDENT_S * SECOND
    )
    failed = [entry for entry in near if entry.values[-1] != "OK"]
    unnamed = (
        entry
        for host in history.hosts
        for entry in host.select(*catalog.CANNOT_MOVE, *catalog.NO_VOLUME).find_within(time_ns, HA_ROUND_S, 0)
    )
    return [*failed, *unnamed]


def _extract_vmid(entry: LogEntry) -> str:
    """Return the VMID in a task's UPID or in a volume name, or "" if the line has neither."""
    if entry.template in catalog.TASK_ENDED:
        return [*entry.values[1].split(":"), *6 * [""]][5]
    disk = phrases.VMID_IN_VOLUME.search(entry.text)
    return disk[1] if disk is not None else ""


@register_output_rule("guest_failed", HaManagerStatus)
def _detect_stuck_guests(history: LogHistory, ha: HaManagerStatus) -> Iterator[Finding]:
    """Detect guest states in `ha-manager status` that persist until an admin intervenes."""
    in_maintenance = [node for node, state in ha.lrm_states.items() if "maint" in state]
    frozen = ha.find_services_on(
        [node for node, state in ha.lrm_states.items() if phrases.UNRESPONSIVE_LRM.search(state)], "freeze"
    )
    states = {"in_error": "error", "no_node": "recovery", "no_guest": "not found"}
    for case, state in states.items():
        for guest in ha.find_services(state):
            name = "in_maintenance" if in_maintenance and case == "no_node" else case
            home = [ha.services[guest][0]]
            yield make_finding(
                home,
                ha.to_entries(guest),
                name,
                guests=[guest],
                maintenance_node=in_maintenance[:1],
            )
    if frozen and not any(outage.until_ns != NO_TIME for outage in find_guest_outages(history)):
        homes = sorted({ha.services[guest][0] for guest in frozen})
        yield make_finding(homes, ha.to_entries(*frozen), "frozen", guests=frozen)


@register_host_rule("guest_killed")
def detect_oom_killed_guest(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that the OOM killer ended a VM's process, which stops the guest without a task.

    The rule yields one finding for each VM that was killed.
    """
    for entry in host.iter_entries(*catalog.OUT_OF_MEMORY):
        if phrases.KILLED_VM.search(entry.text):
            units = host.select(*catalog.UNIT_OUT_OF_MEMORY).find_within(entry.time_ns, REACTION_S, REACTION_S)
            guest = next((f"vm:{unit.values[0][:-6]}" for unit in units if unit.text[0].isdigit()), "a VM")
            yield make_finding([host.name], [entry], is_explained=True, guests=[guest])


@register_host_rule("guest_hangs")
def detect_hung_guest(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect a VM whose process doesn't respond. Errors from stopped VMs and guest agents are ignored.

    The rule yields one finding for each affected node, which lists its hung VMs.
    """
    lines = [
        entry
        for entry in host.iter_entries(*catalog.QMP_COMMAND_FAILED)
        if not phrases.NOT_A_HUNG_VM.search(entry.values[1])
    ]
    if vmids := sorted({entry.values[0] for entry in lines}):
        yield make_finding([host.name], lines, guests=[f"vm:{vmid}" for vmid in vmids])


# Guests that HA restarts


@register_rule("guest_started_again")
def detect_guest_restart(history: LogHistory) -> Iterator[Finding]:
    """Detect that HA restarted a single guest that had exited without HA stopping it.

    The rule yields one finding for each restart. It ignores a start if other guests started on that node within
    `INCIDENT_S`, or if `find_guest_outages` already reports it.
    """
    known = {(outage.guest, outage.until_ns // (SERIES_S * SECOND)) for outage in find_guest_outages(history)}
    for host in history.hosts:
        starts = host.select(*catalog.GUEST_STARTING)
        for entry in host.iter_entries(*catalog.GUEST_STARTING):
            guest = entry.values[0]
            lines = (
                line
                for other in history.hosts
                for line in other.select(*_START_REASON_MESSAGES).find_within(entry.time_ns, INCIDENT_S, HA_LOCK_S)
            )
            is_explained = (
                any(guest in line.text for line in lines) or (guest, entry.time_ns // (SERIES_S * SECOND)) in known
            )
            ends = host.select(*catalog.GUEST_ENDED).find_within(entry.time_ns, RESTART_S, 0)
            ended = [end for end in ends if f":{end.values[0]}" in guest]
            is_new = host.entries[0].time_ns > entry.time_ns - HEARTBEAT_S * SECOND or host.is_starting(
                entry.time_ns, HEARTBEAT_S
            )
            if (
                not is_explained
                and (ended or not is_new)
                and len(list(starts.find_within(entry.time_ns, INCIDENT_S, INCIDENT_S))) == 1
            ):
                yield make_finding([host.name], [*ended, entry], guests=[guest])


# Downtime


@register_rule("guests_off")
def detect_guest_downtime(history: LogHistory) -> Iterator[Finding]:
    """Yield a finding for each period in which HA-managed guests were down, with its length and its cause.

    Guests that went down together on the same node for the same reason share one finding.
    """
    groups: list[list[GuestOutage]] = []
    latest_group: dict[tuple[object, ...], list[GuestOutage]] = {}
    for outage in find_guest_outages(history):
        is_open = outage.until_ns == NO_TIME
        key = (
            outage.original_node,
            outage.cause,
            outage.is_start_certain,
            is_open,
            outage.is_unreported,
            (outage.cause is OutageCause.CRASHED or _was_in_error_state(outage)) and outage.guest,
        )
        group = latest_group.get(key, [])
        if not group or outage.since_ns - group[0].since_ns > SERIES_S * SECOND:
            groups.append(group := [])
        group.append(outage)
        latest_group[key] = group
    split_brain_nodes = {node for finding in detect_split_brain(history) for node in _list_sides(history, finding)} | {
        host.name for host in history.hosts if host.select(*catalog.WATCHDOG_EXPIRED) and not find_watchdog_resets(host)
    }
    for group in groups:
        if group[0].cause is OutageCause.MOVED and group[0].until_ns == NO_TIME:
            continue  # The guest is already running. Its start just isn't in these logs.
        kept_running = group[0].original_node in split_brain_nodes and group[0].node
        yield _make_downtime_finding(
            history, group, "ran_twice" if kept_running else _classify_outage(history, group[0])
        )


def _list_sides(history: LogHistory, split_brain: Finding) -> frozenset[str]:
    """Return the names of the nodes on both sides of a split brain."""
    others = split_brain.values["others"]
    return history.resolve_names((*split_brain.nodes, *(others if isinstance(others, set | list) else ())))


def _make_downtime_finding(history: LogHistory, group: Sequence[GuestOutage], case: str) -> Finding:
    """Create one finding for guests that were down at the same time for the same reason."""
    first = group[0]
    lengths = sorted(outage.duration_ns / 1e6 for outage in group)
    fence_delay_ms = (first.fence_started_ns - first.since_ns) / 1e6
    lock_ms = (first.recovered_ns - max(first.fence_started_ns, first.since_ns)) / 1e6
    starts = [(outage.until_ns - outage.recovered_ns) / 1e6 for outage in group if _is_start_logged(outage)]
    is_fenced = first.cause is OutageCause.FENCED and first.until_ns != NO_TIME
    # A node that shuts down stops its guests some time before it leaves, and they can't have kept running.
    is_guess = not first.is_start_certain and _might_have_stopped_earlier(history, first)
    is_unbounded = is_fenced and (is_guess or not (_is_start_logged(first) and _is_start_bounded(history, first)))
    are_starts_logged = all(map(_is_start_logged, group))
    is_upper_bound = are_starts_logged and not (first.is_start_certain or is_guess)
    is_since_reset = _begins_with_reset(history, first)
    is_exact = are_starts_logged and all(map(_is_stop_logged, group))
    return make_finding(
        [],
        list(chain(*(outage.evidence for outage in group))),
        "reassigned" if is_unbounded and case == "fenced" else case,
        delay=(first.recovered_ns - first.since_ns) / 1e6,
        guests=sorted({outage.guest for outage in group}),
        original_node=[first.original_node],
        is_start_certain=first.is_start_certain or None,
        is_since_reset=is_since_reset or None,
        is_reset_assumed=(is_since_reset and not first.is_start_certain) or None,
        target=sorted({outage.node for outage in group if outage.node}),
        has_several_targets=len({outage.node for outage in group if outage.node}) > 1 or None,
        shortest=lengths[0] if lengths[-1] - lengths[0] >= 1000 * SAME_MOMENT_S else None,
        longest=lengths[-1],
        are_starts_logged=are_starts_logged or None,
        is_upper_bound=is_upper_bound or None,
        is_approximate=not (is_exact or is_upper_bound) or None,
        detection_time=fence_delay_ms if is_fenced and fence_delay_ms > 1000 * SAME_MOMENT_S else None,
        new_master=first.new_master or None,
        lock_wait=lock_ms if is_fenced and lock_ms > 1000 * SAME_MOMENT_S else None,
        start_time=max(starts) if is_fenced and starts else None,
        is_normal=(case not in ("ran_twice", "not_reset", "unmeasured") and _is_downtime_normal(history, group))
        or None,
        might_have_stopped_earlier=is_guess or None,
        might_have_kept_running=(is_fenced and not (first.is_start_certain or is_guess)) or None,
        is_start_slow=any(start > FAILOVER_S * 1000 for start in starts) or None,
        wait_after_boot=_measure_late_start_ms(history, group),
        restarted_at=first.evidence[0] if case == "crashed" and not group[1:] else None,
        quorate_at=_find_delayed_quorum(history, first),
    )


def _begins_with_reset(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether an outage is measured from a watchdog reset.

    The node might have crashed earlier in the countdown without HA noticing.
    """
    host = history.find_host(outage.original_node)
    resets = find_watchdog_resets(host) if host is not None else []
    return any(reset.time_ns == outage.since_ns for reset in resets)


def _might_have_stopped_earlier(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether a guest's node was shut down, or its HA lock was free too soon after the last contact."""
    is_lock_early = NO_TIME < outage.recovered_ns < outage.since_ns + (HA_LOCK_S - 3 * HA_ROUND_S) * SECOND
    return is_lock_early or was_shutdown_planned(history, outage.original_node, outage.until_ns)


def _classify_outage(history: LogHistory, outage: GuestOutage) -> str:
    """Return the case of `guests_off` for an outage, based on its cause and whether it has ended."""
    if outage.is_unreported:
        return "unreported"
    if outage.until_ns == NO_TIME:
        is_abandoned = _has_evidence(outage, *catalog.GUEST_IN_ERROR, *catalog.NO_RECOVERY_NODE)
        return "not_restarted" if is_abandoned else "ongoing"
    if outage.cause is OutageCause.NODE and not _is_start_bounded(history, outage):
        return "undated"
    if _was_in_error_state(outage):
        return "error_cleared"
    host = history.find_host(outage.original_node)
    if host is not None and host.find_pause_start_ns(outage.recovered_ns) != NO_TIME:
        return "not_reset"  # The same corosync process resumed after the recovery.
    resets = find_watchdog_resets(host) if host is not None else []
    if any(REACTION_S < (reset.time_ns - outage.recovered_ns) / SECOND < WATCHDOG_S for reset in resets):
        return "not_reset"  # Its watchdog was still counting down.
    if _might_clock_have_jumped(history, outage):
        return "unmeasured"
    if outage.cause is OutageCause.NODE:
        return "stopped" if _was_shut_down_cleanly(outage) else "node_failed"
    return {OutageCause.MOVED: "moved", OutageCause.CRASHED: "crashed", OutageCause.FENCED: "fenced"}[outage.cause]


def _might_clock_have_jumped(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether a clock jump near a guest's recovery might have made the measured downtime wrong."""
    masters = (history.find_host(line.node) for line in outage.evidence if line.template in catalog.GUEST_RECOVERED)
    loops = (
        host.select(*catalog.HA_SLOW_LOOP).find_within(outage.recovered_ns, INCIDENT_S, 0) for host in masters if host
    )
    nodes = {outage.original_node, *(line.node for line in outage.evidence)}
    return any(might_be_clock_jump(history, line) for line in chain(*loops)) or any(
        jump.node in nodes and abs(jump.time_ns - outage.recovered_ns) <= INCIDENT_S * SECOND
        for jump in find_uncorrected_clock_jumps(history)
    )


def _is_start_bounded(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether the start of an outage is logged, or is dated by a membership that lost the guest's node."""
    return outage.is_start_certain or is_failure_dated(history, outage.original_node, outage.since_ns)


def _is_start_logged(outage: GuestOutage) -> bool:
    """Return whether the logs show the guest's start, rather than only its assignment by the master."""
    return _has_evidence(outage, *catalog.GUEST_STARTED)


def _is_stop_logged(outage: GuestOutage) -> bool:
    """Return whether an outage's start time comes from the guest's own stop message rather than from other lines."""
    return any(line.template in catalog.GUEST_STOPPED and line.time_ns == outage.since_ns for line in outage.evidence)


def _has_evidence(outage: GuestOutage, *templates: str) -> bool:
    return any(entry.template in templates for entry in outage.evidence)


def _was_in_error_state(outage: GuestOutage) -> bool:
    """Return whether a guest was in the error state, which HA never leaves automatically."""
    changes = (entry for entry in outage.evidence if entry.template in catalog.GUEST_STATE)
    return _has_evidence(outage, *catalog.GUEST_IN_ERROR) or any("error" in entry.values[1:3] for entry in changes)


def _was_shut_down_cleanly(outage: GuestOutage) -> bool:
    """Return whether a guest was shut down with its node: HA froze it, or the LRM logged that it stopped."""
    froze = any(entry.template in catalog.GUEST_STATE and "freeze" in entry.values[1:3] for entry in outage.evidence)
    return froze or _has_evidence(outage, *catalog.GUEST_STOPPED)


def _is_downtime_normal(history: LogHistory, group: Sequence[GuestOutage]) -> bool:
    """Return whether HA's own timeouts explain all outages in a group, and no other problem prolonged them."""
    if _measure_late_start_ms(history, group) or any(_might_be_prolonged(history, outage) for outage in group):
        return False
    for outage in group:
        if (
            outage.cause is OutageCause.CRASHED
            or outage.until_ns == NO_TIME
            or _has_evidence(outage, *catalog.GUEST_NOT_STARTED)
        ):
            return False
        if outage.cause is OutageCause.FENCED:
            limit_ns = (FAILOVER_S + (MASTER_TAKEOVER_S if outage.new_master else 0)) * SECOND
            if outage.duration_ns > limit_ns or outage.until_ns - outage.recovered_ns > RESTART_S * SECOND:
                return False
        elif not _was_shut_down_cleanly(outage):
            return False  # No timeout limits how long a failed node stays offline.
    return True


def _might_be_prolonged(history: LogHistory, outage: GuestOutage) -> bool:
    """Return whether a lack of quorum, or a change of the HA master, might have prolonged an outage."""
    if outage.until_ns == NO_TIME:
        return False
    if find_awaited_takeover(history, outage) or _find_delayed_quorum(history, outage):
        return True
    end_ns, length_s = outage.until_ns, outage.duration_ns / SECOND
    recovering = {line.node for line in outage.evidence if line.template in catalog.GUEST_RECOVERED}
    for host in history.hosts:
        changes = host.select(*catalog.HA_STATUS).find_within(end_ns, length_s, 0)
        gone = {node for ring in host.rings.find_within(end_ns, length_s + MASTER_TAKEOVER_S, 0) for node in ring.gone}
        if len(gone) > 1 and any(line.values[1] == "master" for line in changes):
            return True
        if host.name in recovering and host.select(*catalog.NOT_QUORATE).has_any_within(end_ns, length_s, 0):
            return True
    return False


def _measure_late_start_ms(history: LogHistory, group: Sequence[GuestOutage]) -> float | None:
    """Return how long all guests that were shut down with their node stayed down after its return, if that is long."""
    first, until_ns = group[0], min(outage.until_ns for outage in group)
    host = history.find_host(first.original_node)
    if host is None or until_ns == NO_TIME or first.cause is not OutageCause.NODE or not _was_shut_down_cleanly(first):
        return None
    boot = host.starts.find_last_before(until_ns)
    if boot is None or not first.since_ns < boot.time_ns < until_ns - RESTART_S * SECOND:
        return None
    return (until_ns - boot.time_ns) / 1e6


def _find_delayed_quorum(history: LogHistory, outage: GuestOutage) -> LogEntry | None:
    """Return the line in which the guest's node gained quorum, if it had to wait for that after booting."""
    host = history.find_host(outage.original_node)
    boot = host.starts.find_last_before(outage.until_ns) if host is not None else None
    quorate = host.select(*catalog.QUORATE).find_last_before(outage.until_ns) if host is not None else None
    waited = boot is not None and quorate is not None and quorate.time_ns - boot.time_ns >= RESTART_S * SECOND
    return quorate if waited and outage.cause is OutageCause.NODE else None
