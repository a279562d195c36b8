"""High availability: nodes that were reset or given up, and what ``ha-manager status`` shows of nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import Finding, also, found, rule
from totemviz.diagnosis.incident.rules.nics import card_failures
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import BOOTS, NO_TIME, LogEntry
from totemviz.replay.logs.command_output import Guests, Unit, Votes
from totemviz.replay.logs.guest_outages import silent_since
from totemviz.replay.logs.history import WATCHDOG_MS, Before, History, HostLog
from totemviz.replay.logs.time_index import Moments
from totemviz.units import SECOND

RESET_S = 25
"""From the warning to the reset: 10 s until it expires, 10 s of the device, and some."""
MINUTE_S = WATCHDOG_MS / 1000
_SILENT = re.compile("dead|unable")


@rule
def fenced_by_watchdog(past: History) -> Iterator[Finding]:
    """The watchdog reset a node that could not renew its HA lock."""
    for host in past.hosts:
        killed = host.said(*row.HA_DAEMON_ENDED)
        expired = host.of(*row.WATCHDOG_EXPIRED, *row.WATCHDOG_FIRES)
        lines = [one for one in expired if not killed.near(one.time_ns, 30, 0)]
        if lines := lines or ([] if killed else _last_words(host)):
            case = _why_silent(host, lines[0])
            last = Before(lines[0], float(WATCHDOG_MS))
            yield found([host.name], lines, case, says_why=case == "clock_jumped", last=last)
        for entry in host.of(*row.HA_DAEMON_ENDED):
            pid = int("".join(filter(str.isdecimal, "".join(entry.values))) or 0)
            daemon = next((one.process for one in host.entries if pid and one.pid == pid), None)
            is_sure = any("code=killed" in one.text for one in host.of(*row.HA_EXITED))
            yield found([host.name], [entry], "killed" if is_sure else "ended", says_why=is_sure, daemon=daemon)


def _why_silent(host: HostLog, expired: LogEntry) -> str:
    """What kept the HA services from renewing their lock, as far as this node's own lines tell."""
    warned = host.said(*row.WATCHDOG_ABOUT_TO_EXPIRE).near(expired.time_ns, 2, 0)
    if warned and expired.template in row.WATCHDOG_EXPIRED:  # else there are ten seconds between the two
        return "clock_jumped"
    refused = [one for one in host.of(*row.NO_HA_WRITE) if "Permission denied" in one.text]  # pmxcfs without quorum
    cut_off = Moments([*host.of(*row.NOT_QUORATE, *row.PMXCFS_LOST_QUORUM), *card_failures(host), *refused])
    if cut_off.near(expired.time_ns, 2 * MINUTE_S, 0):
        return "without_quorum" if len(cut_off) == len(refused) else "cut_off"
    stepped = host.said(*row.CLOCK_STEPPED).near(expired.time_ns, 120, 0)
    if host.rings.last(expired.time_ns) is None or stepped:
        return ""
    return "nobody_could_send" if host.said(*row.RETRY).near(expired.time_ns, 2 * MINUTE_S, 0) else "hung"


def _last_words(host: HostLog) -> list[LogEntry]:
    """Where the log breaks off after the watchdog's warning, and the next thing in it is a boot."""
    for entry in host.of(*row.WATCHDOG_ABOUT_TO_EXPIRE):
        following = host.entries[host.entries.index(entry) + 1 :]
        boot = next((place for place, one in enumerate(following) if one.template in BOOTS), None)
        if boot is not None and all(one.time_ns <= entry.time_ns + RESET_S * SECOND for one in following[:boot]):
            return [entry, following[boot]]
    return []


def _planned(past: History, node: str, time_ns: int) -> bool:
    """Was this node, whom HA took for gone, shut down on purpose in the minutes before?"""
    host = past.host_of(node)
    if host is not None and host.stopping(time_ns, 600, 0):
        return True
    ids = {node, *(one for one, name in past.names.items() if name == node)}
    rings = (ring for other in past.hosts for ring in other.rings.within(time_ns, 600, 0) if ids & ring.gone)
    return any(ring.ring_id is not None and ring.unannounced is None for ring in rings)


@rule
def node_fenced(past: History) -> Iterator[Finding]:
    """The HA master gave a node up, and waited until its watchdog must have reset it."""
    by_node: dict[str, list[LogEntry]] = {}
    for entry in past.of(*row.HA_NODE_STATE, *row.HA_TOOK_OVER, *row.GUEST_RECOVERED):
        if entry.template not in row.HA_NODE_STATE or entry.values[2] == "fence":
            by_node.setdefault(entry.values[entry.template in row.GUEST_RECOVERED], []).append(entry)
    for node, lines in by_node.items():
        lines.sort(key=lambda entry: entry.time_ns)
        first = lines[0]
        if _planned(past, node, first.time_ns):
            continue
        since_ns = silent_since(past, node, NO_TIME, first.time_ns)
        silent_ms = (first.time_ns - since_ns) / 1e6 if since_ns != NO_TIME else 0.0
        sure = next((entry for entry in lines if entry.template in row.HA_TOOK_OVER), None)
        silent = silent_ms or None
        yield found([node], lines[:3], earlier_ms=silent_ms, master=[first.node], silent=silent, sure=sure)
    for ha in past.shown(Guests):
        if fenced := ha.fenced:
            yield found(fenced, ha.shows(*ha.of_state("fence")), "now", master=ha.master)


def _is_heard(past: History, ha: Guests, node: str) -> bool:
    """Does a line later than this status show the node's HA services at work?"""
    host = past.host_of(node)
    if host is not None and any(host.of(*row.HA_STATUS)):
        return True
    states = (entry for other in past.hosts for entry in other.of(*row.HA_NODE_STATE) if entry.values[0] == node)
    return any(one.values[2] == "online" and one.time_ns > ha.time_s * SECOND for one in states)


@rule
def ha_silent(past: History) -> Iterator[Finding]:
    """Nodes whose HA services say nothing, or no master at all: HA can do nothing there."""
    states = (entry.values for entry in past.of(*row.HA_NODE_STATE))
    removed = {node for node, _, state in states if state == "gone"}
    for ha in past.shown(Guests):
        silent = [node for node, state in ha.managers.items() if _SILENT.search(state) and node not in ha.fenced]
        lines = ha.shows(*(f"lrm {node}" for node in silent), f"master {ha.master}")
        is_old = "old timestamp" in ha.master_state and {*silent} in ({ha.master}, {*ha.managers}, set())
        if is_old or (ha.of_state("queued") and not ha.master):
            yield found([ha.master], lines, "no_master")
        elif forgotten := [node for node in silent if node in removed]:
            yield found(forgotten, lines, "removed")
        elif silent and not all(_is_heard(past, ha, node) for node in silent):
            yield found(
                silent, lines, guests=ha.on(silent, "starting", "stopping", "request_stop", "migrate", "relocate")
            )


@also("service_stopped")
def _ha_switched_off(past: History) -> Iterator[Finding]:
    """The HA services of a node do not start with it."""
    for unit in past.shown(Unit):
        if unit.name in ("pve-ha-lrm", "pve-ha-crm") and unit.state.startswith("inactive"):
            yield found([unit.host], unit.shows("name", "Active"), "of_ha")


@rule
def ha_well(past: History) -> Iterator[Finding]:
    """HA works: who is the master, and how many guests it has."""
    for ha in past.shown(Guests):
        states = ha.managers.values()
        if ha.without_quorum or ha.fenced or any(_SILENT.search(state) or "drift" in state for state in states):
            continue
        waiting = [node for node, state in ha.managers.items() if state == "wait_for_agent_lock"]
        case = (
            "waits"
            if waiting
            else "disarmed"
            if "disarm" in ha.lines.get("fencing", "")
            else ""
            if ha.services
            else "no_guests"
        )
        if case or not any(output.quorate for output in past.shown(Votes)):  # else all is well, HA, too
            proves, started = bool(ha.managers) and "quorum" in ha.lines, len(ha.of_state("started"))
            yield found(waiting, ha.shows("quorum"), case, says_why=proves, master=ha.master, started=started or None)


@rule
def ha_waits(past: History) -> Iterator[Finding]:
    """Nodes and guests that HA leaves alone or waits for, and why."""
    for ha in past.shown(Guests):
        away = [node for node, state in ha.managers.items() if "maint" in state]
        restarting = [node for node, state in ha.managers.items() if "restart" in state]
        idle = [node for node, state in ha.managers.items() if state == "idle"]
        stopping = ha.of_state("stopping", "request_stop")
        for case, nodes, guests in (
            ("stopping", [], stopping),
            ("kept", away, ha.on(away, "started")),
            ("maintenance", away, []),
            ("restarting", restarting, ha.on(restarting, "freeze")),
            ("idle", idle, []),
            ("off", [], ha.of_state("stopped", "disabled")),
            ("ignored", [], ha.of_state("ignored")),
        ):
            if guests or (nodes and case in ("maintenance", "idle")):
                yield found(nodes, ha.shows(*guests, *(f"lrm {node}" for node in nodes)), case, guests=guests)
