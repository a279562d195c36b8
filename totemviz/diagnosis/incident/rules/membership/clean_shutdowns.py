"""The rule for nodes that were shut down cleanly."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby

from totemviz.diagnosis.incident.finding import (
    Finding,
    make_finding,
    register_rule,
)
from totemviz.diagnosis.incident.rules.membership.departures import (
    did_node_keep_running,
    find_clean_leavers,
    find_guest_freezes,
    was_stopped,
)
from totemviz.diagnosis.incident.time_windows import (
    INCIDENT_S,
    REACTION_S,
    RESTART_S,
    SETTLING_S,
)
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import RECORD_CHANNEL
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory
from totemviz.replay.logs.node_ids_and_timeouts import assign_node_ids
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.units import MS, SECOND

HOST_SHUTDOWN_CASES = ("reboot", "begun", "power_key", "command")


@register_rule("node_left_in_order")
def detect_clean_shutdown(history: LogHistory) -> Iterator[Finding]:
    """Detect that a node, or its corosync, was shut down cleanly.

    The rule yields findings from the node's own log or, if that doesn't show the shutdown, from the logs of its peers.
    """
    reported = {host.name for host in history.hosts if host.stops or host.select(*catalog.CONFIG_VERSION_MISMATCH)}
    # If a host was stopping when the node with its inferred ID left, assume that they are the same node.
    stopped = [host for host in history.hosts if host.stops and not host.local_id]
    node_ids = assign_node_ids(history) if stopped else {}
    unidentified = {str(node_ids[host.name]): host for host in stopped if host.name in node_ids}
    for host in history.hosts:
        yield from (_make_shutdown_finding(host, stops) for stops in _group_by_stop(host))
    for host in history.hosts:
        for ring in host.rings:
            left = {
                node
                for node in find_clean_leavers(history, host, ring)
                if history.names.get(node, node) not in reported and not did_node_keep_running(history, node, ring)
            }
            left -= {node for node, other in unidentified.items() if other.is_stopping(ring.time_ns)}
            if left and not host.is_stopping(ring.time_ns, after_s=0):
                frozen = find_guest_freezes(history, ring)
                earlier = frozen[:1] or _find_earlier_departure(host, ring, left)
                is_assumed = not all(was_stopped(history, node, ring) for node in left) or None
                case = "restarted" if frozen else "leave_message"
                yield make_finding(sorted(left), [*earlier, *ring.entries], case, is_assumed=is_assumed)
        for entry in host.iter_entries(*catalog.SHUT_DOWN_BY_ADMIN):
            if (
                not host.is_stopping(entry.time_ns)
                and history.names.get(entry.values[0], entry.values[0]) not in reported
            ):
                yield make_finding([entry.values[0]], [entry])


def _find_earlier_departure(host: HostLog, ring: RingChange, left: set[str]) -> list[LogEntry]:
    """Return the line that shows a node's links going down, if another failure delayed the node's removal."""
    if len(left) > 1 or not ring.unannounced:
        return []
    lines = host.select(*catalog.NO_ACTIVE_LINKS, *catalog.LINK_UP).find_within(ring.time_ns, INCIDENT_S, 0)
    previous = host.rings.find_last_before(ring.time_ns)
    since_ns = previous.time_ns if previous is not None else NO_TIME
    last = [line for line in lines if line.values[0] in left and since_ns < line.time_ns < ring.time_ns][-1:]
    return [line for line in last if line.template in catalog.NO_ACTIVE_LINKS]


def _group_by_stop(host: HostLog) -> Iterator[Sequence[LogEntry]]:
    """Split a node's shutdown lines into one list per stop. A stop that only a boot record shows is left out."""
    for _, lines in groupby(host.stops, lambda entry: id(host.starts.find_first_since(entry.time_ns + 1))):
        stops = split_at_gaps([*lines], INCIDENT_S * SECOND)
        yield from (stop for stop in stops if any(entry.channel != RECORD_CHANNEL for entry in stop))


def _make_shutdown_finding(host: HostLog, stops: Sequence[LogEntry]) -> Finding:
    """Create a finding from a node's own log that says how it was stopped and whether it is still off."""
    last = stops[-1]
    if host.is_shutdown_interrupted(last.time_ns):
        return make_finding([host.name], stops, "begun", {"is_interrupted": True}, is_time_logged=True)
    restart = host.starts.find_first_since(last.time_ns)
    command = next((entry.values[0] for entry in stops if " ; COMMAND=" in entry.template), "")
    case = "reboot" if any(phrases.REBOOTING.search(entry.text) for entry in stops) else ""
    is_host = any(entry.template in catalog.NODE_SHUTS_DOWN for entry in stops)
    if not (case or is_host) and restart is not None and restart.time_ns - last.time_ns < RESTART_S * SECOND:
        case = "corosync_restart"
    elif command:
        case = "command"
    elif any(phrases.POWER_KEY.search(entry.text) for entry in stops):
        case = "power_key"
    elif not case and is_host:
        # The whole node was stopped. The LRM logs only the request, which can be minutes before the end.
        case = "begun" if all(entry.process == "pve-ha-lrm" for entry in stops) else "command"
    is_off = restart is None and any(
        entry.template in catalog.STOPPED_BY_SYSTEMD and phrases.POWERING_OFF.search(entry.text) for entry in stops
    )
    until = restart if restart is not None and restart.time_ns - stops[0].time_ns > REACTION_S * SECOND else None
    values = {"command": command, "powered_off": [host.name] if is_off else (), "until": until}
    return make_finding([host.name], stops, case, values, earlier_ms=-_measure_delay_ms(stops), is_time_logged=True)


def _measure_delay_ms(stops: Sequence[LogEntry]) -> float:
    """Return how long corosync kept running, and so kept voting, after a shutdown began. A short delay counts as 0."""
    stop = next((entry for entry in stops if COROSYNC in (entry.process + entry.template).lower()), stops[0])
    delay_ns = stop.time_ns - stops[0].time_ns
    return delay_ns / MS if stops[0].time_ns != NO_TIME and delay_ns > SETTLING_S * SECOND else 0.0
