"""Rules for nodes that booted without a preceding shutdown, after a crash, power failure, or reset.

Other log lines determine which of these it was. Evidence from all nodes together outweighs that from a single node.
"""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import Finding, make_finding, register_rule
from totemviz.diagnosis.incident.time_windows import (
    BOOT_S,
    FAILOVER_S,
    HA_LOCK_S,
    INCIDENT_S,
    SAME_MOMENT_S,
    WATCHDOG_S,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import NO_TIME, UNKNOWN_ERROR
from totemviz.replay.logs.command_output import RECORD_CHANNEL
from totemviz.replay.logs.guest_outages import measure_uptime_after_last_line_ms
from totemviz.replay.logs.node_history import (
    IMMINENT_RESET_TEMPLATES,
    HostLog,
    LogHistory,
    TimeRelativeToEntry,
    UncleanReboot,
)
from totemviz.units import SECOND


def _find_unexplained_reboots(
    history: LogHistory, *, include_uncertain: bool = False
) -> list[tuple[HostLog, UncleanReboot]]:
    """Return (host, end) for each reboot without a clean shutdown or a watchdog message.

    With `include_uncertain`, also include logs that are excerpts, from which the shutdown might only be missing.
    """
    return [
        (host, end)
        for host in history.hosts
        for end in history.find_unclean_reboots(host)
        if (end.is_certain or (include_uncertain and end.last.channel != RECORD_CHANNEL))
        and not host.select(*IMMINENT_RESET_TEMPLATES).has_any_within(end.last.time_ns, HA_LOCK_S, WATCHDOG_S)
    ]


def _is_end_unknown(end: UncleanReboot) -> bool:
    """Return whether a reboot is known only from `last`, which doesn't show when the node went down."""
    return end.boot.time_ns == end.last.time_ns and end.last.channel == RECORD_CHANNEL


def _had_lost_quorum(host: HostLog, end: UncleanReboot, within_s: float) -> bool:
    losses = host.select(*catalog.NOT_QUORATE, *catalog.PMXCFS_LOST_QUORUM)
    return end.last.time_ns != NO_TIME and losses.has_any_within(end.last.time_ns, within_s, SAME_MOMENT_S)


def _was_without_membership(host: HostLog, end: UncleanReboot) -> bool:
    """Return whether the log stops shortly after a token timeout, before a new membership forms."""
    timeouts = host.select(*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31)
    ring = host.rings.find_last_before(end.last.time_ns + 1)
    recent = timeouts.find_within(end.last.time_ns, HA_LOCK_S, 0)
    return any(ring is None or ring.time_ns < timeout.time_ns for timeout in recent)


@register_rule("node_crashed")
def detect_node_crash(history: LogHistory) -> Iterator[Finding]:
    """Yield a finding for each time that a node booted without a preceding shutdown or watchdog reset.

    Reboots in a log excerpt, from which the shutdown might only be missing, aren't reported.
    """
    for host, end in _find_unexplained_reboots(history):
        has_ha = any("active" in entry.values for entry in host.iter_entries(*catalog.HA_STATUS))
        had_lost_quorum = _had_lost_quorum(host, end, HA_LOCK_S)
        case = "without_quorum" if has_ha and had_lost_quorum else ""
        last_errors = host.select(*catalog.KERNEL_STUCK, *catalog.HARDWARE_ERROR, UNKNOWN_ERROR).find_within(
            end.last.time_ns, FAILOVER_S, SAME_MOMENT_S
        )
        message = last_errors[-1].text if last_errors else None
        since = None if _is_end_unknown(end) else end.last
        later_ms = measure_uptime_after_last_line_ms(
            history, end.last, host.starts.find_first_since(end.last.time_ns + 1) or end.boot
        )
        yield make_finding(
            [host.name],
            [end.last, end.boot],
            case,
            earlier_ms=-later_ms,
            caused_by=("quorum_lost",) if case == "without_quorum" else None,
            since=since,
            until=None if end.boot in host.undated_boots else end.boot,
            had_lost_contact=had_lost_quorum or _was_without_membership(host, end) or None,
            lost_at=TimeRelativeToEntry(end.last, -later_ms) if later_ms else None,
            last_error=message,
        )


@register_rule("power_lost")
def detect_power_failure(history: LogHistory) -> Iterator[Finding]:
    """Detect a shared power failure: all logs end at about the same time, without prior loss of quorum.

    The rule yields at most one finding, which names all nodes.
    """
    ends = sorted(_find_unexplained_reboots(history, include_uncertain=True), key=lambda reboot: reboot[1].latest_ns)
    count = max(len(history.hosts), len(history.ids))
    for index, (_, first) in enumerate(ends):
        simultaneous = [reboot for reboot in ends[index:] if reboot[1].latest_ns - first.latest_ns < BOOT_S * SECOND]
        nodes = {host.name for host, _ in simultaneous}
        last_times = [end.last.time_ns for _, end in simultaneous]
        is_sure = (
            all(end.is_certain for _, end in simultaneous)
            or NO_TIME < max(last_times) < min(last_times) + BOOT_S * SECOND
        )
        if (
            is_sure
            and 1 < count == len(nodes)
            and not any(_had_lost_quorum(host, end, INCIDENT_S) for host, end in simultaneous)
        ):
            case = "booted_together" if all(_is_end_unknown(end) for _, end in simultaneous) else ""
            lines = sorted((end.last for _, end in simultaneous), key=lambda line: line.time_ns)
            yield make_finding(sorted(nodes), lines, case, is_explained=True, count=count)
            return
