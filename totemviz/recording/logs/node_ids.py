"""Inference of which host has which node ID (`Rule.HOST_ID`).

Corosync logs only IDs, and syslog and HA log only host names. Each host therefore starts with a set of candidate IDs,
which the logs of all hosts then narrow down.
"""

import re
from collections.abc import Iterable, Iterator
from ipaddress import ip_address
from itertools import chain, count

from totemviz.events.events import NodeInfo
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS_AND_HA
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.grouping import group_by
from totemviz.protocols.corosync.conf import CorosyncConf, NodeConf
from totemviz.recording.logs.hosts import MAX_NODES, Logs
from totemviz.recording.logs.line_reader import LogError
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.memberships import parse_changes, parse_members, parse_node_ids, parse_process_nodes
from totemviz.units import SECOND

_HA_NOTICES_NS = 20 * SECOND
"""The HA master checks the membership every 10 seconds, so it notices a departure within two rounds."""

_STOP_NS = 2 * SECOND
"""How long corosync takes to stop."""

_SAME_FAILURE_NS = 2 * SECOND
"""The maximum time between link-down lines for the same failure. knet pings each peer at a different time."""


def identify_nodes(logs: Logs, conf: CorosyncConf | None, known_ids: set[int]) -> list[NodeInfo]:
    """Return all nodes that the inputs mention, in the order of their IDs.

    A node whose name is unknown is called `node 3`. A host whose ID is unknown gets a placeholder ID, and is marked
    with `is_id_assumed`. If it might be one of the unnamed nodes, their IDs are in `might_be`.

    Args:
        logs: The logs of the cluster.
        conf: The cluster's configuration, if it is available and matches the logs.
        known_ids: The node IDs that a capture shows.

    Raises:
        LogError: The logs mention too many nodes.
    """
    distinct = _drop_repeats(logs)
    candidates = _collect_candidates(logs, distinct)
    configured = _name_configured_nodes(conf, candidates) if conf is not None else {}
    # A node without a name in the file can be any of the hosts.
    ids = {name: nodeid for nodeid, name in configured.items() if name in candidates or not is_address(name)}
    lines = chain(*distinct.by_host.values())
    # The nodes that the inputs mention individually, not just in member lists.
    individual_ids = known_ids.union(*map(_list_other_nodes, lines))
    mentioned_ids = known_ids.union(configured, collect_mentioned_ids(distinct))
    if max(len(mentioned_ids), len(candidates)) > MAX_NODES:
        raise LogError(f"The logs mention more than {MAX_NODES} nodes. Pass the logs from only one cluster.")

    _assign_by_elimination(candidates, ids)
    nodes = {nodeid: NodeInfo(nodeid, name) for name, nodeid in ids.items()}
    groups = [*({nodeid} for nodeid in known_ids), *_iter_affected_groups(logs)]
    for host in sorted(candidates.keys() - ids.keys()):
        possible_ids = candidates[host] - nodes.keys()
        if _are_interchangeable(possible_ids, individual_ids, groups):
            info = _assume_id(host, possible_ids)
        else:
            info = _invent_id(host, possible_ids, mentioned_ids, set(nodes))
        nodes[info.nodeid] = info
    for nodeid in mentioned_ids - nodes.keys():
        nodes[nodeid] = NodeInfo(nodeid, configured.get(nodeid, f"node {nodeid}"))
    return [nodes[nodeid] for nodeid in sorted(nodes)]


def collect_mentioned_ids(logs: Logs) -> set[int]:
    """Return all node IDs that appear in the lines with a timestamp."""
    lines = list(chain(*logs.by_host.values()))
    peers = {int(line.values["peer"]) for line in lines if "peer" in line.values}
    return peers.union(*map(_list_other_nodes, lines), *map(_list_members, lines), *map(parse_process_nodes, lines))


def contradicts_id(lines: list[LogLine], nodeid: int) -> bool:
    """Return whether the log of a host shows that the host doesn't have this node ID."""
    corosync_lists = (_find_own_ids(line) for line in lines if line.event is not LogEvent.PMXCFS_MEMBERS)
    # The lists of pmxcfs have no count that would reveal a truncated line, so one list that agrees is enough.
    pmxcfs_ids = set().union(*(_find_own_ids(line) for line in lines if line.event is LogEvent.PMXCFS_MEMBERS))
    is_missing_from_own_list = any(ids and nodeid not in ids for ids in (*corosync_lists, pmxcfs_ids))
    return is_missing_from_own_list or any(nodeid in _list_other_nodes(line) for line in lines)


def find_configured_node(conf: CorosyncConf, host: str) -> NodeConf | None:
    """Return the node that has a host's name, or None. Either name can lack the domain, and case is ignored."""
    name = host.lower()
    same = [node for node in conf.nodes if node.name.lower() == name]
    similar = [
        node
        for node in conf.nodes
        if node.name.lower().startswith(f"{name}.") or name.startswith(f"{node.name.lower()}.")
    ]
    matching = same or similar
    return matching[0] if len(matching) == 1 else None


def is_address(name: str) -> bool:
    """Return whether a text is an IP address. A node without a `name` in corosync.conf is named after its address."""
    try:
        ip_address(name)
    except ValueError:
        return False
    return True


def _name_configured_nodes(conf: CorosyncConf, hosts: Iterable[str]) -> dict[int, str]:
    """Return the name of each configured node by ID, spelled as in the logs if they have the node."""
    logged = {node.nodeid: host for host in sorted(hosts) if (node := find_configured_node(conf, host))}
    return {node.nodeid: logged.get(node.nodeid, node.name) for node in conf.nodes}


def _drop_repeats(logs: Logs) -> Logs:
    """Return the logs with only the first of each set of equivalent lines, for the rules that ignore time."""
    by_host = {}
    for host, lines in logs.by_host.items():
        groups = group_by(lines, lambda line: (line.program, line.header.pid, line.event, *line.values.items()))
        by_host[host] = [first for first, *_ in groups.values()]
    return logs._replace(by_host=by_host)


def _list_members(line: LogLine) -> tuple[int, ...]:
    is_listing = line.event in (LogEvent.MEMBERS_SYNCING, LogEvent.MEMBERS_LISTED)
    return parse_members(line) if is_listing else parse_changes(line).joined


def _list_other_nodes(line: LogLine) -> tuple[int, ...]:
    """Return the node IDs in a line that can't belong to the host that logged it."""
    return parse_node_ids(line.values["peer"]) if line.event is LogEvent.LINK_DOWN else parse_changes(line).left


def _collect_candidates(logs: Logs, distinct: Logs) -> dict[str, set[int]]:
    """Return the IDs that each host might have. The set is empty if nothing is known, or if the lines conflict.

    `distinct` is `logs` without repeats.
    """
    candidates: dict[str, set[int]] = {}
    if not logs.has_times:
        candidates = {line.host: set() for line in logs.untimed}
    pmxcfs_candidates = _find_pmxcfs_candidates(distinct)
    for host, lines in distinct.by_host.items():
        constraints = [ids for ids in map(_find_own_ids, lines) if ids]
        if constraints:
            possible_ids = set.intersection(*constraints)
        else:
            possible_ids = _find_stopped_ids(logs.by_host[host]) or pmxcfs_candidates.get(host, set())
        # A node's Totem log lists that node as joined only in its first, single-node membership. If that membership
        # never finished synchronizing, `Sync joined` can list the node again.
        totem_lines = (line for line in lines if line.event is not LogEvent.MEMBERS_JOINED)
        newcomers = (changes.joined for changes in map(parse_changes, totem_lines) if len(changes.joined) > 1)
        candidates[host] = possible_ids.difference(*map(_list_other_nodes, lines), *newcomers)
    return candidates | _identify_missed_hosts(logs, candidates)


def _identify_missed_hosts(logs: Logs, candidates: dict[str, set[int]]) -> dict[str, set[int]]:
    """Return the possible node IDs of each host that HA mentions, unless `candidates` already has IDs for the host.

    A host that HA reports as missing might be any node that left just before the report. However, HA can also report
    a healthy host. If HA reports more hosts than the number of nodes that left, each reported host therefore gets an
    empty set.
    """
    missed_hosts: dict[str, set[int]] = {}
    for host, departed in chain.from_iterable(map(_match_departures, logs.by_host.values())):
        if not candidates.get(host):
            missed_hosts[host] = missed_hosts.get(host) or departed
    id_sets = list(missed_hosts.values())
    identified = {}
    for host, ids in missed_hosts.items():
        has_more_hosts_than_ids = id_sets.count(ids) > len(ids)
        identified[host] = set() if has_more_hosts_than_ids else ids
    return identified


def _find_pmxcfs_candidates(logs: Logs) -> dict[str, set[int]]:
    """Map each cluster host to the node IDs of all pmxcfs members, which are the candidates for its own ID.

    Return {} if the number of hosts differs from the number of IDs. This fallback is needed because a blocked pmxcfs
    logs nothing that shows its ID. Hosts that aren't nodes, such as a QNetd host, are ignored.
    """
    hosts = {line.host for line in logs.iter_lines() if line.program in (COROSYNC, *PMXCFS_AND_HA)}
    pmxcfs_ids = set().union(*map(parse_process_nodes, logs.iter_lines()))
    nodes = pmxcfs_ids.union(*map(_list_other_nodes, logs.iter_lines()))  # A log might be from a node that has left.
    return dict.fromkeys(hosts, pmxcfs_ids) if len(hosts) == len(pmxcfs_ids) == len(nodes) else {}


def _find_own_ids(line: LogLine) -> set[int]:
    """Return the possible node IDs of the host that logged a line, or an empty set if the line doesn't show them."""
    if line.event in (LogEvent.MEMBERS_SYNCING, LogEvent.MEMBERS_LISTED):
        return set(parse_members(line))
    if line.event is LogEvent.PMXCFS_MEMBERS:
        own_process = rf"\b([1-9][0-9]{{0,9}})/{line.header.pid}\b"  # Each member is listed as `node ID/process ID`.
        return set(map(int, re.findall(own_process, line.values["processes"])))
    return set()


def _find_stopped_ids(lines: list[LogLine]) -> set[int]:
    """Return the IDs of the nodes that were asked to stop just before the host's own corosync first stopped."""
    requested_ns = {}
    for line in lines:
        if line.event is LogEvent.STOP_REQUESTED:
            requested_ns[int(line.values["peer"])] = line.time_ns
        elif line.event is LogEvent.DAEMON_STOPPED and line.program == COROSYNC:
            return {nodeid for nodeid, time_ns in requested_ns.items() if line.time_ns - time_ns <= _STOP_NS}
    return set()


def _match_departures(lines: list[LogLine]) -> Iterator[tuple[str, set[int]]]:
    """Yield (host name, candidate node IDs) for each host that HA mentions.

    If HA reports the host as missing, the candidates are the nodes that just left. Otherwise, the set is empty.
    """
    left_ns: dict[int, int] = {}
    pmxcfs_ids: set[int] = set()
    for line in lines:
        for nodeid in parse_changes(line).left:
            left_ns[nodeid] = line.time_ns
        if line.event is LogEvent.PMXCFS_MEMBERS:  # HA also reports a node as missing if only pmxcfs has stopped.
            previous_ids, pmxcfs_ids = pmxcfs_ids, parse_process_nodes(line)
            left_ns |= dict.fromkeys(previous_ids - pmxcfs_ids, line.time_ns)
        elif line.event is LogEvent.HOST_MISSED:
            since_ns = line.time_ns - _HA_NOTICES_NS
            yield line.values["host"], {nodeid for nodeid, time_ns in left_ns.items() if time_ns >= since_ns}
        elif "host" in line.values:
            yield line.values["host"], set()


def _assign_by_elimination(candidates: dict[str, set[int]], ids: dict[str, int]) -> None:
    """Add each host with only one remaining candidate ID to `ids`. Repeat until no more hosts can be added."""
    has_progressed = True
    while has_progressed:
        has_progressed = False
        for host, possible_ids in candidates.items():
            remaining = possible_ids.difference(ids.values())
            if host not in ids and len(remaining) == 1:
                ids[host] = remaining.pop()
                has_progressed = True


def _iter_affected_groups(logs: Logs) -> Iterator[set[int]]:
    """Yield each set of node IDs that were affected by the same event, such as a membership change or link failure."""
    for lines in logs.by_host.values():
        link_failures: dict[int, set[int]] = {}  # The affected peers, by the time of the failure's first line.
        since_ns = 0
        for line in lines:
            yield from (set(nodeids) for nodeids in parse_changes(line) if nodeids)
            if line.event is LogEvent.LINK_DOWN:
                if line.time_ns - since_ns > _SAME_FAILURE_NS:
                    since_ns = line.time_ns
                link_failures.setdefault(since_ns, set()).add(int(line.values["peer"]))
            elif "peer" in line.values and line.statuses:
                yield {int(line.values["peer"])}
        yield from link_failures.values()


def _are_interchangeable(possible_ids: set[int], individual_ids: set[int], groups: list[set[int]]) -> bool:
    """Return whether the nodes in `possible_ids` are interchangeable because they fail together or never fail."""
    if not possible_ids:
        return False
    stay_together = all(possible_ids <= group or possible_ids.isdisjoint(group) for group in groups)
    return stay_together or possible_ids.isdisjoint(individual_ids)


def _assume_id(host: str, possible_ids: set[int]) -> NodeInfo:
    """Give a host one of its possible IDs, preferably the number in its name."""
    in_name = {nodeid for nodeid in possible_ids if host.endswith(str(nodeid))}
    return NodeInfo(min(in_name or possible_ids), host, is_id_assumed=True)


def _invent_id(host: str, possible_ids: set[int], mentioned_ids: set[int], taken: set[int]) -> NodeInfo:
    """Assign an unused node ID to a host."""
    unused = next(nodeid for nodeid in count(1) if nodeid not in mentioned_ids and nodeid not in taken)
    might_be = possible_ids or (mentioned_ids - taken)
    return NodeInfo(unused, host, is_id_assumed=True, might_be=tuple(sorted(might_be)))
