"""The node IDs and timeouts that a timeline needs, as far as logs reveal them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import islice
from math import inf

from msgspec.structs import replace

from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.command_output import QuorumStatus
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.replay.logs.node_names import find_candidate_node_ids, has_rejoined_before_report
from totemviz.replay.logs.time_index import TimeIndexedList
from totemviz.totem.config import TotemConfig
from totemviz.trace.events import UNNAMED_NODE, NodeInfo

TOKEN_WARNING_FRACTION = 0.75
"""The fraction of the token timeout after which corosync warns about a late token (`token_warning`)."""
PAUSE_THRESHOLD_FRACTION = 0.8
"""The fraction of the token timeout after which corosync reports that it wasn't scheduled."""

_TOKEN_STEP_MS, _WARNING_JITTER_MS, _MIN_TOKEN_MS = 25, 1.5, 1000

_AMBIGUOUS_TOKENS_MS = range(7800, 26_000, 65)
"""Estimates that might be 2.6 times the real timeout, because a logged wait can include a consensus timeout.

For example, a wait of 9750 ms is the first warning for a timeout of 13000 ms, but also a later one for 5000 ms.
"""

_LINK_FAILURES = (*catalog.LINK_DOWN, *catalog.NO_ACTIVE_LINKS)
_LINK_DETECTION_S, _HA_DETECTION_S = 5, 90
"""The time by which the other end of a link, or the HA master, can report the same failure later."""
_MAX_COMPARED_FAILURES = 20
_MAX_COUNTED_ID = 255
"""A higher node ID was probably derived from an address, so it doesn't suggest that the lower IDs are in use."""


def assign_node_ids(history: LogHistory) -> dict[str, int]:
    """Return the ID of every node that appears in the logs, by node name.

    A node that is known only by its ID gets a name such as "node 3". If the logs don't prove the ID of a host, the host
    gets the most likely ID, so that one node doesn't appear twice, or else an unused ID. No finding rests on that
    choice alone. A QNetd host isn't a node, so it gets no ID.
    """
    known = {*history.ids, *history.names, *history.logs.captured_ids, *(host.local_id for host in history.hosts)}
    ids = sorted((node for node in known if is_node_id(node)), key=int)
    named = _find_named_ids(history)
    numbers = {history.names[node]: int(node) for node in ids if node in history.names}
    numbers |= _find_captured_hosts(history)  # Their IDs remain free for the hosts that have a log.
    unnamed = [node for node in ids if node not in named]
    suffixes = find_host_numbers(history)
    offsets = {suffixes[name] - number for name, number in numbers.items() if name in suffixes}
    hosts: dict[str, HostLog | None] = {host.name: host for host in history.hosts if not _is_qnetd_host(host)}
    hosts |= {name: None for name in _iter_names_in_ha_lines(history) if name not in hosts}
    candidates = {name: _list_possible_ids(host, unnamed) for name, host in hosts.items()}

    def assign(name: str, node: str) -> None:
        if name not in numbers and node in unnamed and node in candidates[name]:
            numbers[name] = int(node)
            unnamed.remove(node)

    def assign_by_elimination(names: list[str]) -> None:
        while names:
            name = min(names, key=lambda each: len({*candidates[each]}.intersection(unnamed)))
            names.remove(name)
            for node in candidates[name]:
                assign(name, node)

    for name, host in hosts.items():
        if host is not None and is_node_id(host.local_id):
            numbers.setdefault(name, int(host.local_id))
    for name, node in _iter_numbered_pairs(hosts, suffixes, offsets):
        candidates[name] += _list_possible_ids(hosts[name], [node], include_unlikely=True)
        assign(name, node)
        if node not in known and _might_have_unlogged_id(history, hosts[name], int(node)):
            numbers.setdefault(name, int(node))
            known.add(node)
    # A host is certainly one of its memberships' nodes.
    assign_by_elimination([host.name for host in history.hosts if host.rings])
    for name, node in _iter_coinciding_failures(history):
        assign(name, node)
    if sum(host is not None for host in hosts.values()) == len(ids) > 1:  # Each node seems to have a log.
        assign_by_elimination([host.name for host in history.hosts if host.mentioned_ids])
    numbers = _find_id_in_status(history, list(hosts)) | numbers
    for name, node in _iter_healthy_pairs(history, candidates):
        assign(name, node)
    assign_by_elimination(_list_healthy_members(history, unnamed))
    numbers |= {f"node {node}": int(node) for node in unnamed}
    for name in sorted(hosts, key=lambda name: (suffixes.get(name, 0), name)):
        numbers.setdefault(name, max(numbers.values(), default=0) + 1)
    return numbers


def _list_healthy_members(history: LogHistory, unnamed: list[str]) -> list[str]:
    """Return the hosts that took part in a membership and whose possible IDs all belong to nodes that never failed."""
    listed = {node for host in history.hosts for ring in host.rings for node in ring.members or ()}
    healthy = listed - _find_failed_ids(history)
    signs = (*catalog.TOKEN_LATE, *catalog.TOKEN_LOST, *catalog.LINK_DOWN, *catalog.PMXCFS_MEMBERS)
    members = (host for host in history.hosts if host.select(*signs))
    return [host.name for host in members if healthy.issuperset(_list_possible_ids(host, unnamed))]


def estimate_node_count(history: LogHistory) -> int:
    """Return the cluster size that the node IDs in the logs suggest. IDs usually count up from 1."""
    numbers = (round(parse_number(node)) for node in history.ids)
    return max([len(history.ids), *(number for number in numbers if number <= _MAX_COUNTED_ID)])


def _might_have_unlogged_id(history: LogHistory, host: HostLog | None, nodeid: int) -> bool:
    """Return whether a host might have an ID that no line mentions, because its memberships have no member lists."""
    if host is None or not host.rings or find_candidate_node_ids(host):
        return False
    lowest = max(map(int, host.representative_ids), default=0)  # No member has a lower ID than the representative.
    return any(lowest < nodeid < parse_number(node) <= _MAX_COUNTED_ID for node in history.ids)


def _find_id_in_status(history: LogHistory, names: list[str]) -> dict[str, int]:
    """Return {"": ID} if the only log has no host name and comes with that host's status, or else {}."""
    ids = [status.local_id for status in history.get_outputs(QuorumStatus)]
    return {"": int(ids[0])} if names == [""] and len(ids) == 1 and is_node_id(ids[0]) else {}


def _find_captured_hosts(history: LogHistory) -> dict[str, int]:
    """Return the ID of each node whose entries come from a capture that uses this ID as its name, by name."""
    return {host.name: int(host.name) for host in history.hosts if host.name in history.logs.captured_ids}


def _is_qnetd_host(host: HostLog) -> bool:
    return bool(host.entries) and all(entry.process == "corosync-qnetd" for entry in host.entries)


def is_node_id(text: str) -> bool:
    """Return whether a text is a node ID. corosync 2 logs 0 for its own node if it has no ID."""
    return text.isdecimal() and int(text) > 0


def describe_nodes(history: LogHistory, node_ids: dict[str, int]) -> tuple[NodeInfo, ...]:
    """Return the nodes in the result of `assign_node_ids`, in ID order, with any doubts about their identity."""
    proven = _find_named_ids(history)
    unnamed = [str(number) for name, number in node_ids.items() if name == f"node {number}"]
    logged = {host.name: host for host in history.hosts}
    nodes = {}
    for name, number in sorted(node_ids.items(), key=lambda pair: pair[0].lstrip("0123456789")):  # Real names win.
        is_open = str(number) not in proven and str(number) not in unnamed
        is_assumed = is_open and str(number) in {*history.ids, *history.names, *history.logs.captured_ids}
        possible = _list_possible_ids(logged.get(name), unnamed, include_unlikely=True)
        twins = [*map(int, possible)] if is_open and not is_assumed else []
        if is_open and not name:  # HA's lines can name the node that wrote them.
            failed = {entry.values[0] for entry in _iter_ha_failures(history)}
            twins += {node_ids[other] for other in _iter_names_in_ha_lines(history) if other not in {*logged, *failed}}
        nodes[number] = NodeInfo(number, name or UNNAMED_NODE, is_id_assumed=is_assumed, might_be=tuple(sorted(twins)))
        if is_assumed and name in logged and find_host_numbers(history).get(name) != number:
            nodes[number] = replace(nodes[number], is_id_ambiguous=bool(_list_possible_ids(logged[name], unnamed)))
    return tuple(nodes[number] for number in sorted(nodes))


def _find_named_ids(history: LogHistory) -> set[str]:
    """Return the IDs that certainly belong to a host. A capture without names uses the ID as the name."""
    pairs = (*history.names.items(), *((host.local_id, host.name) for host in history.hosts))
    return {node for node, name in pairs if name != node}


def _find_failed_ids(history: LogHistory) -> set[str]:
    """Return the IDs of the nodes that left a membership, or to which a link failed."""
    failed = {node for host in history.hosts for ring in host.rings for node in ring.gone}
    return failed | {entry.values[0] for entry in history.iter_entries(*_LINK_FAILURES)}


def find_host_numbers(history: LogHistory) -> dict[str, int]:
    """Return the number at the end of each host name that has one, such as 3 for pve3, by name."""
    if history.host_numbers is None:
        names = (*history.names.values(), *(host.name for host in history.hosts), *_iter_names_in_ha_lines(history))
        digits = {name: name[len(name.rstrip("0123456789")) :] for name in names}
        history.host_numbers = {name: int(number[-9:]) for name, number in digits.items() if number}
    return history.host_numbers


def _iter_numbered_pairs(
    names: Iterable[str], suffixes: dict[str, int], offsets: set[int]
) -> Iterator[tuple[str, str]]:
    """Yield each host name that ends in a number, with the node ID that this number suggests.

    Most admins number their hosts in the order in which they join, such as pve1 or pve11 for node 1. `offsets` has the
    differences between the number and the ID of the known nodes. If they disagree, nothing is yielded.
    """
    for name in names:
        if name in suffixes and len(offsets) <= 1:
            yield name, str(suffixes[name] - min(offsets, default=0))


def _iter_healthy_pairs(history: LogHistory, candidates: dict[str, list[str]]) -> Iterator[tuple[str, str]]:
    """Yield the (host name, node ID) pairs that might be the same node, because neither ever failed.

    `candidates` has the possible IDs of each host. Only the hosts that have no log of their own are considered.
    """
    failed = _find_failed_ids(history)
    failed_names = {entry.values[0] for entry in _iter_ha_failures(history)}
    logged_names = {host.name for host in history.hosts}
    for name, nodes in candidates.items():
        if name not in failed_names and name not in logged_names:
            yield from ((name, node) for node in nodes if node not in failed)


def _iter_ha_failures(history: LogHistory) -> Iterator[LogEntry]:
    return (entry for entry in history.iter_entries(*catalog.HA_NODE_STATE) if entry.values[2] in ("unknown", "fence"))


def _iter_coinciding_failures(history: LogHistory) -> Iterator[tuple[str, str]]:
    """Yield the (host name, node ID) pairs that might be the same node, because both failed at the same time."""
    links = TimeIndexedList(history.iter_entries(*_LINK_FAILURES))
    for host in history.hosts:  # Both ends of a link notice its failure, and each names the other end.
        for own in islice(host.iter_entries(*_LINK_FAILURES), _MAX_COMPARED_FAILURES):
            others = links.find_within(own.time_ns, _LINK_DETECTION_S, _LINK_DETECTION_S)
            yield from ((host.name, other.values[0]) for other in others if other.node != host.name)
    rings = TimeIndexedList(ring for host in history.hosts for ring in host.rings)
    for stop in islice(history.iter_entries(*catalog.UNLOADING, *catalog.EXITS_NORMALLY), _MAX_COMPARED_FAILURES):
        leaves = (ring for ring in rings.find_within(stop.time_ns, 1, _LINK_DETECTION_S) if not ring.unannounced)
        yield from ((stop.node, node) for ring in leaves for node in sorted(ring.gone))
    # Fencing ends minutes after the failure, when another node might just have left.
    detections = (entry for entry in _iter_ha_failures(history) if entry.values[1] != "fence")
    for entry in islice(detections, _MAX_COMPARED_FAILURES):
        gone = {node for ring in rings.find_within(entry.time_ns, _HA_DETECTION_S, 0) for node in ring.gone}
        gone = gone or {link.values[0] for link in links.find_within(entry.time_ns, _HA_DETECTION_S, 0)}
        name = entry.values[0]
        for node in sorted(gone):
            if not any(has_rejoined_before_report(host, node, name) for host in history.hosts):
                yield name, node


def _iter_names_in_ha_lines(history: LogHistory) -> Iterator[str]:
    yield from (entry.values[0] for entry in history.iter_entries(*catalog.HA_NODE_STATE, *catalog.HA_TOOK_OVER))
    yield from (name for entry in history.iter_entries(*catalog.GUEST_RECOVERED) for name in entry.values[1:3])


def _list_possible_ids(host: HostLog | None, unnamed: list[str], *, include_unlikely: bool = False) -> list[str]:
    """Return the IDs in `unnamed` that a host's own log doesn't rule out.

    An ID is unlikely if it belongs to the host only if the log begins just after an omitted start of corosync.
    """
    if host is None:
        return [*unnamed]
    if members := find_candidate_node_ids(host):
        # A node that leaves and rejoins in one change is a peer, even if this host was the one that hung.
        members = members.difference(*(ring.returned for ring in host.rings)) or members
        return [node for node in unnamed if node in members]
    # A node that starts lists itself as joined, but so do the other nodes if the lowest node returns.
    started = {ring.representative for ring in host.rings if ring.joined == {ring.representative} and not ring.quorate}
    for ring in filter(host.might_be_first_ring, host.rings):
        setup = host.select(*catalog.UDPU_MEMBER_ADDED, *catalog.INTERFACE_BOUND)
        if include_unlikely or setup.has_any_within(ring.time_ns, 1, 0) or host.is_starting(ring.time_ns, 1):
            started |= ring.joined
    if include_unlikely and len(host.mentioned_ids) > 2 and host.rings and host.rings[0].joined == host.mentioned_ids:
        started |= host.mentioned_ids  # A node that finds its peers immediately lists them together with itself.
    peers = {node for ring in host.rings for node in ring.left}.union(
        entry.values[0] for entry in host.iter_entries(*_LINK_FAILURES)
    )
    return [node for node in unnamed if node not in host.mentioned_ids - (started - peers)]


def infer_timeouts_ms(history: LogHistory, node_count: int) -> dict[str, int]:
    """Return the Totem timeouts at the start of the logs, by corosync.conf key, such as `token` and `consensus`.

    Values in the logs take precedence over the corosync.conf, which might have changed since. Without either, the
    result has the defaults for a cluster of `node_count` nodes.
    """
    config = history.conf.totem if history.conf is not None else TotemConfig.derive(node_count)
    logged = _find_logged_timeouts_ms(history)
    if all(config.timeouts_ms[key] == value for key, value in logged.items()):
        return dict(config.timeouts_ms)
    return derive_timeouts_ms(logged) or dict(config.timeouts_ms)


def derive_timeouts_ms(logged: dict[str, int]) -> dict[str, int]:
    """Return all timeouts that follow from the logged ones. The result is empty if their line is corrupt."""
    try:
        return dict(TotemConfig.derive(2, logged).timeouts_ms)  # With two nodes, the coefficient adds nothing.
    except ValueError:
        return {}


def has_known_timeouts(history: LogHistory, until_ns: float = inf) -> bool:
    """Return whether a corosync.conf or a line up to `until_ns` reveals the token timeout at the start of the logs.

    A single warning about a late token doesn't, because it can match a plausible timeout by chance.
    """
    return history.conf is not None or bool(_find_logged_timeouts_ms(history, until_ns, min_warnings=2))


def read_stated_timeouts_ms(entry: LogEntry) -> dict[str, int]:
    """Return the token and consensus timeouts that a line about a token timeout states, without those that are 0."""
    values = (round(parse_number(value)) for value in entry.values)
    stated = {key: value for key, value in zip(("token", "consensus"), values, strict=True) if value}
    return stated if "token" in stated else {}


def _find_logged_timeouts_ms(history: LogHistory, until_ns: float = inf, min_warnings: int = 1) -> dict[str, int]:
    """Return the token timeout, and possibly the consensus timeout, if a line before the first reload reveals them."""
    reload_ns = min((entry.time_ns for entry in history.iter_entries(*catalog.CONFIG_RELOAD)), default=inf)

    def select(*templates: str) -> list[LogEntry]:
        return [entry for entry in history.iter_entries(*templates) if entry.time_ns <= min(reload_ns, until_ns)]

    for entry in sorted(select(*catalog.TOKEN_LOST), key=lambda entry: entry.time_ns):
        if stated := read_stated_timeouts_ms(entry):
            return stated
    settings = {"token": (catalog.TOKEN_SETTING, 0), "consensus": (catalog.CONSENSUS_SETTING, 2)}
    stated = {  # A debug log lists the timeouts when corosync starts.
        key: value_ms
        for key, (templates, index) in settings.items()
        for entry in sorted(select(*templates), key=lambda entry: entry.time_ns)[:1]
        if (value_ms := round(parse_number(entry.values[index])))
    }
    if "token" in stated:
        return stated
    for entry in select(*catalog.NOT_SCHEDULED):
        if threshold_ms := parse_number(entry.values[-1]):
            return {"token": round(threshold_ms / PAUSE_THRESHOLD_FRACTION)}
    if history.conf is not None:
        return {}  # A warning is weaker evidence, because `token_warning` can be changed.
    estimates: Counter[int] = Counter()
    waits_ms = [parse_number(entry.values[0]) for entry in select(*catalog.TOKEN_LATE)]
    shortest_ms = min(filter(None, waits_ms), default=0)
    # A warning can be late but not early, so the shortest waits are the most accurate.
    for waited_ms in (each for each in waits_ms if each <= shortest_ms + 2 * _WARNING_JITTER_MS):
        token_ms = round(waited_ms / TOKEN_WARNING_FRACTION / _TOKEN_STEP_MS) * _TOKEN_STEP_MS
        # The warning states the measured time, so only a punctual warning reveals the timeout.
        if token_ms >= _MIN_TOKEN_MS and abs(token_ms * TOKEN_WARNING_FRACTION - waited_ms) <= _WARNING_JITTER_MS:
            estimates[token_ms] += 1
    best_ms = min(estimates, key=lambda token_ms: (-estimates[token_ms], token_ms), default=0)
    return {"token": best_ms} if estimates[best_ms] >= min_warnings and best_ms not in _AMBIGUOUS_TOKENS_MS else {}
