"""The matching of node IDs to host names, wherever the logs prove the match.

corosync logs only IDs, while the log headers and HA give only names. For the IDs that are merely likely, see
`node_ids_and_timeouts`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import product

from totemviz.ha.daemon_base import ROUND_S
from totemviz.ha.watchdog_mux import DEVICE_TIMEOUT_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.replay.logs import NO_TIME, MergedLogs
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import (
    FAILURE_DETECTION_S,
    IMMINENT_RESET_TEMPLATES,
    MASTER_TAKEOVER_S,
    PEER_TEMPLATES,
    HostLog,
    LogHistory,
    build_host_logs,
    parse_member_ids,
)
from totemviz.units import SECOND

_MEMBER_PROCESSES = (COROSYNC, PMXCFS, "pve-ha-crm", "pve-ha-lrm")


def build_history(
    logs: MergedLogs,
    names: dict[str, str] | None = None,
    known_hosts: Iterable[str] = (),
    hosts_with_shutdown_records: Iterable[str] = (),
) -> LogHistory:
    """Group the log entries by node, and match node IDs to host names.

    Args:
        logs: The merged logs.
        names: Host names by node ID, for example from a corosync.conf.
        known_hosts: The names of cluster nodes whose IDs might be unknown.
        hosts_with_shutdown_records: The names of the hosts for which every shutdown is on record.
    """
    hosts = build_host_logs(logs)
    names_by_id = dict(names or {})
    for host in hosts:
        host.local_id = next((node for node, name in names_by_id.items() if name == host.name), "") or _infer_local_id(
            host
        )
    is_stable = False
    while not is_stable:  # Each ID that is assigned is eliminated as a candidate for the other hosts.
        is_stable = True
        assigned_ids = {host.local_id for host in hosts}
        for host in hosts:
            possible = find_candidate_node_ids(host) - assigned_ids
            if not host.local_id and len(possible) == 1:
                host.local_id, is_stable = possible.pop(), False
    ids = {node for host in hosts for node in host.mentioned_ids}
    for host in hosts:
        peer_ids = {entry.values[0] for entry in host.iter_entries(*PEER_TEMPLATES)}
        if not (host.local_id or host.rings) and len(peer_ids) > 1 and len(remaining := ids - peer_ids) == 1:
            host.local_id = remaining.pop()  # The log mentions every other node as a peer.
        host.local_id = host.local_id or _find_id_lost_by_other_side(host, hosts)
        if host.local_id and host.name:
            names_by_id.setdefault(host.local_id, host.name)
    for host in hosts:
        names_by_id |= _match_names_from_ha(host, names_by_id)
    history = LogHistory(
        logs,
        hosts,
        names_by_id | _match_last_unnamed_id(hosts, names_by_id, known_hosts),
        hosts_with_shutdown_records={*hosts_with_shutdown_records},
    )
    logged_names = {host.name for host in hosts}
    for host in hosts:
        gone = _find_ids_lost_during_downtime(history, host) if host.name and not host.local_id else set()
        if len(gone) == 1 and history.names.get(node := gone.pop()) not in logged_names:
            host.local_id = node
            # HA might know the node by another name.
            history.names[host.name] = history.names.setdefault(node, host.name)
    return history


def _find_id_lost_by_other_side(host: HostLog, hosts: list[HostLog]) -> str:
    """Return the ID of the only node that another partition removed when it split from this host's, or ""."""
    rings = (ring for ring in host.rings if ring.gone and ring.seq and not ring.members)
    for ring, peer in product(rings, hosts):
        for other in peer.rings.find_within(ring.time_ns, 2, 2):
            is_other_side = other.seq == ring.seq and other.ring_id != ring.ring_id
            if is_other_side and len(other.gone) == 1 and other.gone.isdisjoint(ring.gone):
                return min(other.gone)
    return ""


def _find_ids_lost_during_downtime(history: LogHistory, host: HostLog) -> set[str]:
    """Return the IDs that left other nodes' memberships while this host was down or had just failed."""
    reboots = (
        reboot for reboot in history.find_unclean_reboots(host) if reboot.is_certain and reboot.last.time_ns > NO_TIME
    )
    windows = [(reboot.boot.time_ns, (reboot.boot.time_ns - reboot.last.time_ns) / SECOND) for reboot in reboots]
    for entry in host.iter_entries(*IMMINENT_RESET_TEMPLATES, *catalog.COROSYNC_FAILED, *catalog.KERNEL_PANIC):
        running_s = DEVICE_TIMEOUT_S if entry.template in catalog.WATCHDOG_EXPIRED else 0
        windows.append((entry.time_ns + FAILURE_DETECTION_S * SECOND, FAILURE_DETECTION_S - running_s))
    rings = (
        ring
        for window in windows
        for other in history.hosts
        if other is not host
        for ring in other.rings.find_within(*window, 0)
    )
    return {node for ring in rings for node in ring.gone}


def _match_names_from_ha(host: HostLog, names_by_id: dict[str, str]) -> dict[str, str]:
    """Return host names by node ID, by correlating HA state changes with membership changes.

    HA logs names, and corosync logs IDs. If exactly one of each leaves or returns at about the same time, they are the
    same node.
    """
    matched: dict[str, str] = {}
    changes = host.select(*catalog.HA_NODE_STATE)
    for entry in host.iter_entries(*catalog.HA_NODE_STATE):
        if "online" not in entry.values[1:]:  # The steps of fencing come long after the membership changed.
            continue
        is_back = entry.values[2] == "online"
        near = changes.find_within(entry.time_ns, 30, 30)
        names = {nearby.values[0] for nearby in near if nearby.values[2] == ("online" if is_back else "unknown")}
        rings = host.rings.find_within(entry.time_ns, 30 if is_back else MASTER_TAKEOVER_S, 0)
        ids = {node for ring in rings for node in (ring.joined if is_back else ring.gone)}
        if not is_back:
            ids = _list_absent_ids(host, rings, entry.time_ns)
            ids |= {line.values[0] for line in host.select(*catalog.NO_ACTIVE_LINKS).find_within(entry.time_ns, 30, 0)}
            if rings and rings[-1].members and host.select(*catalog.HA_LOCK_TAKEN).find_within(entry.time_ns, 1, 0):
                ids |= host.mentioned_ids - rings[-1].members  # A new master also reports nodes that left long ago.
        names -= {name for node, name in matched.items() if node not in ids}  # A name belongs to only one ID.
        ids = set() if any(matched.get(node) not in (None, *names) for node in ids) else ids
        if len(names) == len(ids) == 1 and names.isdisjoint(names_by_id.values()) and ids.isdisjoint(names_by_id):
            matched[ids.pop()] = names.pop()
    return matched


def _list_absent_ids(host: HostLog, rings: Iterable[RingChange], time_ns: int) -> set[str]:
    """Return the IDs that HA might report as missing at a time, because they left one of `rings` or pmxcfs's group."""
    ids: set[str] = set()
    for ring in rings:
        is_noticed = time_ns - ring.time_ns > 2 * ROUND_S * SECOND
        ids = (ids - ring.joined if is_noticed else ids) | ring.gone
    lines = host.select(*catalog.PMXCFS_MEMBERS)
    for line in lines.find_within(time_ns, 2 * ROUND_S, 0):
        previous = lines.find_last_before(line.time_ns)
        if previous is not None and previous.pid == line.pid:
            ids |= parse_member_ids(previous) - parse_member_ids(line)
    return ids


def _match_last_unnamed_id(
    hosts: list[HostLog], names_by_id: dict[str, str], known_hosts: Iterable[str]
) -> dict[str, str]:
    """Return {ID: name} if exactly one ID and one host name remain unmatched, or an empty dict.

    The names come from HA's node list and from the hosts that run a cluster service.
    """
    names = {entry.values[0] for host in hosts for entry in host.iter_entries(*catalog.HA_NODE_STATE)}.union(
        known_hosts
    )
    names |= {host.name for host in hosts if any(entry.process in _MEMBER_PROCESSES for entry in host.entries)}
    names -= {"", *names_by_id.values()}
    ids = {node for host in hosts for node in host.mentioned_ids | host.representative_ids} - set(names_by_id)
    if len(ids) != 1 or len(names) != 1:
        return {}
    changes = [ring for host in hosts for ring in host.rings]
    if changes and not any(ring.joined or ring.left or ring.host in names for ring in changes):
        return {}  # The host might be the node whose removal these incomplete lines report.
    reports = (entry for host in hosts for entry in host.iter_entries(*catalog.HA_NODE_STATE))
    has_failed = any(entry.values[0] in names and entry.values[2] == "fence" for entry in reports)
    if (
        has_failed
        and any(ids <= (ring.members or set()) for ring in changes)
        and not any(ids & ring.gone for ring in changes)
    ):
        return {}  # The ID belongs to a working member, and the host might have left before the excerpt begins.
    if any(has_rejoined_before_report(host, *ids, *names) for host in hosts):
        return {}
    peer_ids = {entry.values[0] for host in hosts if host.name in names for entry in host.iter_entries(*PEER_TEMPLATES)}
    for host, ring in ((log, each) for log in hosts if log.name in names for each in log.rings):
        peer_ids.update(ring.left, ring.unannounced or (), () if host.is_starting(ring.time_ns) else ring.joined)
    return {} if ids & peer_ids else {ids.pop(): names.pop()}


def has_rejoined_before_report(host: HostLog, node: str, name: str) -> bool:
    """Return whether the ID `node` had already rejoined when HA reported the host `name` missing in a log."""
    for entry in host.iter_entries(*catalog.HA_NODE_STATE):
        if (entry.values[0], entry.values[2]) == (name, "unknown"):
            rings = host.rings.find_within(entry.time_ns, MASTER_TAKEOVER_S, 0)
            if any(node in ring.joined for ring in rings) and node not in _list_absent_ids(host, rings, entry.time_ns):
                return True
    return False


def find_candidate_node_ids(host: HostLog) -> set[str]:
    """Return the node IDs that a host might have according to its own log. The set is empty if there is no clue.

    A node is a member of all its own memberships, and never logs itself as a peer. It lists itself as joined only in
    its first membership after a start, in which all members have joined.
    """
    member_sets = [ring.members for ring in host.rings if ring.members]
    possible = set(frozenset.intersection(*member_sets)) if member_sets else set()
    possible -= {entry.values[0] for entry in host.iter_entries(*PEER_TEMPLATES)}
    joined = {node for ring in host.rings if ring.joined != ring.members for node in ring.joined - ring.left}
    return possible - joined - {node for ring in host.rings for node in ring.gone}


def _infer_local_id(host: HostLog) -> str:
    """Return the node ID that a host's own log proves, or "" if there is no proof.

    For example, the node is the only member of a single-node ring, or its pmxcfs process ID appears in the group's
    member list.
    """
    for ring in host.rings:
        if ring.size == 1 and ring.members is not None and len(ring.members) == 1:
            return next(iter(ring.members))
    for entry in host.iter_entries(*catalog.RING_NUMBER_LOADED):
        if re.fullmatch(r"[0-9a-f]{1,8}\.[0-9a-f]+", entry.values[0]) is not None:
            return str(int(entry.values[0].partition(".")[0], 16))
    for entry in host.iter_entries(*catalog.LOWEST_NODE):
        return entry.values[1]
    # Every node logs the shutdown request, but only the target node then exits.
    for entry in host.iter_entries(*catalog.UNLOADING):
        request = host.select(*catalog.SHUT_DOWN_BY_ADMIN).find_last_before(entry.time_ns + 1)
        if request is not None and entry.time_ns - request.time_ns < SECOND:
            return request.values[0]
    for stop in (candidate for candidate in host.stops if candidate.text.startswith("Stopping corosync")):
        if requests := host.select(*catalog.SHUT_DOWN_BY_ADMIN).find_within(stop.time_ns, 0, 2):
            return requests[0].values[0]
    for entry in host.iter_entries(*catalog.PMXCFS_MEMBERS, *catalog.SYNCED_MEMBERS):
        for member in entry.values[0].split(", "):
            node, _, pid = member.partition("/")
            if entry.process == PMXCFS and pid == str(entry.pid) and entry.pid:
                return node
    return ""
