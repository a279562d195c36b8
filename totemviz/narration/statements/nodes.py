"""Statements about nodes that are blocked or down, and about their disks and links."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.corosync.effects import RING_ID_WRITE_FAILED
from totemviz.narration.statements import Statement
from totemviz.narration.statements.quorum import report_lost_writes, suggest_nodes_to_start
from totemviz.narration.statements.ring import find_peers_with_node_as_member, is_corosync_blocked, is_corosync_running
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import CLEAN_EXIT_REASONS
from totemviz.state.node import LEFT_CLEANLY, REMOVED, NodeSnapshot
from totemviz.state.rings import is_leave_pending, was_removed
from totemviz.state.stall_detection import (
    are_all_links_down,
    find_process_stall,
    is_paused_or_stalled,
    is_token_lost_between_running_nodes,
)
from totemviz.state.votes import (
    are_links_coming_up,
    can_keep_quorum,
    find_lowered_expected_votes,
    list_dependent_nodes,
    list_unlinked_peers,
)
from totemviz.state.watchdog import WatchdogState, is_waiting_for_hung_disk, read_watchdog
from totemviz.trace.events import ToolAnswered
from totemviz.units import MS, SECOND

MIN_REPORTED_WAIT_NS = 20 * MS
"""Shorter waits of pmxcfs aren't reported. They happen with any disk and affect no other node."""

SHOW_REFUSAL_NS = 5 * SECOND
"""How long a failed command or write is reported."""

_LONG_SHUTDOWN_NS = 45 * SECOND
"""A shutdown that lasts this long is waiting for something. It normally takes up to three rounds of HA."""


# Commands


class CommandRefused(Statement, frozen=True):
    """A statement that a command failed on the node with the ID `node`. `reply` is the answer that it got."""

    node: int
    reply: ToolAnswered


def report_refused_command(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if a command failed since the latest intervention, and within `SHOW_REFUSAL_NS`."""
    event = state.refused_command
    if event is not None and isinstance(event.body, ToolAnswered) and now_ns - event.time_ns < SHOW_REFUSAL_NS:
        yield CommandRefused(event.node, event.body)


# Blocked nodes


class NodeBlocked(Statement, frozen=True):
    """A statement that processes on a node are blocked.

    Attributes:
        node: The ID of the node.
        processes: The names of the blocked processes. Empty if the whole node is blocked.
        duration_ns: How long they have been blocked.
        is_for_disk: Whether they are waiting for the disk. If not, they are paused.
        token_status: Where the token is: `held` (by the blocked corosync), `waiting` (in its socket), or `away` (on
            another node). It is `none` if corosync isn't blocked, and `left` if no other node expects a token
            from it.
        gathering_nodes: The IDs of the nodes that have stopped waiting for the token and entered the gather state.
        syncing_nodes: The IDs of the other members whose synchronization of /etc/pve waits for the blocked pmxcfs.
        is_reported: Whether an earlier statement already reports the block. If so, only its effects are rendered.
    """

    node: int
    processes: tuple[str, ...]
    duration_ns: int
    is_for_disk: bool
    token_status: str
    gathering_nodes: tuple[int, ...] = ()
    syncing_nodes: tuple[int, ...] = ()
    is_reported: bool = False

    def render_sentences(self, state: ClusterState) -> list[str]:
        return super().render_sentences(state)[1 if self.is_reported else 0 :]


class BlockedNodeRemoved(NodeBlocked, frozen=True):
    """A statement that a node is still blocked, but that the other nodes have formed a membership without it.

    It has the same fields as `NodeBlocked`.
    """


class PmxcfsHung(Statement, frozen=True):
    """A statement that a node's pmxcfs is waiting for a hung disk, and that no watchdog will reset the node.

    Attributes:
        node: The ID of the node.
        duration_ns: How long pmxcfs has been waiting.
        is_spared: Whether the cluster uses HA, but this node's watchdog isn't armed.
        is_new_journal: Whether pmxcfs waits for the fsync with which SQLite starts a write-ahead log.
        syncing_nodes: The same as in `NodeBlocked`.
    """

    node: int
    duration_ns: int
    is_spared: bool
    is_new_journal: bool
    syncing_nodes: tuple[int, ...]


def is_blocked_outside_ring(state: ClusterState, nodeid: int, now_ns: int) -> bool:
    """Return whether corosync is blocked on a node for which the other nodes don't wait."""
    if len(state.nodes) == 1 or not is_corosync_blocked(state.nodes[nodeid]):
        return False
    return was_removed(state, nodeid, now_ns) or not find_peers_with_node_as_member(state, nodeid)


def is_routine_wait(state: ClusterState, problem: Statement, now_ns: int) -> bool:
    """Return whether a statement is about a wait for the disk that is too brief to count as a stall."""
    return isinstance(problem, NodeBlocked) and not is_paused_or_stalled(state.nodes[problem.node], now_ns)


def _get_blocked_fields(state: ClusterState, nodeid: int, now_ns: int) -> tuple[int, tuple[str, ...], int, bool]:
    """Return the values of the first four fields of `NodeBlocked` for a node."""
    node = state.nodes[nodeid]
    return nodeid, node.blocked_processes, now_ns - node.blocked_since_ns, node.waits_for_disk


def report_blocked_corosync(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the first node whose blocked corosync stops the token, if any."""
    for nodeid, node in state.nodes.items():
        if not is_corosync_blocked(node) or is_blocked_outside_ring(state, nodeid, now_ns):
            continue
        fields = _get_blocked_fields(state, nodeid, now_ns)
        peers = find_peers_with_node_as_member(state, nodeid)
        gathering = tuple(peer for peer in peers if state.nodes[peer].state == "GATHER")
        if state.token.node == nodeid and state.token.status in ("at", "held", "waiting"):
            yield NodeBlocked(*fields, "waiting" if state.token.status == "waiting" else "held", gathering)
        else:
            yield NodeBlocked(*fields, "left" if len(gathering) == len(peers) else "away")
        return


def report_blocked_pmxcfs(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the first node on which pmxcfs is blocked while corosync runs, if any.

    A node is skipped if the wait is shorter than `MIN_REPORTED_WAIT_NS`, or if its disk hangs and its watchdog is
    counting down, which `report_fencing` covers.
    """
    for nodeid, node in state.nodes.items():
        if not node.is_blocked or is_corosync_blocked(node):
            continue
        peers = [other for other in node.members if other != nodeid and nodeid in state.files.groups.get(other, ())]
        syncing = tuple(other for other in peers if state.nodes[other].dcdb_mode == "START_SYNC")
        if not is_waiting_for_hung_disk(node, now_ns):
            if now_ns - node.blocked_since_ns >= MIN_REPORTED_WAIT_NS:
                yield NodeBlocked(*_get_blocked_fields(state, nodeid, now_ns), "none", syncing_nodes=syncing)
                return
        elif not (watchdog := read_watchdog(node, now_ns)).is_counting_down:
            is_spared = watchdog.state is WatchdogState.IDLE and any(peer.lrm_state for peer in state.nodes.values())
            is_new_journal = node.fsync_since_ns >= 0 and node.only_wal_header_written
            yield PmxcfsHung(nodeid, now_ns - node.blocked_since_ns, is_spared, is_new_journal, syncing)
            return


def report_blocked_node_outside_ring(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about each node whose corosync is stalled, and for which the other nodes don't wait."""
    for nodeid, node in state.nodes.items():
        if is_blocked_outside_ring(state, nodeid, now_ns):
            if was_removed(state, nodeid, now_ns):
                yield BlockedNodeRemoved(*_get_blocked_fields(state, nodeid, now_ns), "left")
            elif find_process_stall(node, "corosync", now_ns):
                yield NodeBlocked(*_get_blocked_fields(state, nodeid, now_ns), "left")


class PmxcfsUnavailable(Statement, frozen=True):
    """A statement that pmxcfs on the node with the ID `node` has exited, has failed, or is disconnected."""

    node: int
    has_failed: bool
    is_disconnected: bool = False
    has_left_group: bool = False


def report_unavailable_pmxcfs(state: ClusterState) -> Iterator[PmxcfsUnavailable]:
    """Yield a statement about each member on which pmxcfs has exited, has failed, or is disconnected.

    In a recording, a stop or a disconnection doesn't count, because its end might be missing. Other daemons show
    when pmxcfs isn't running, and other nodes show when it leaves its group.
    """
    for nodeid, node in state.nodes.items():
        # Without quorum, pmxcfs leaves its group as expected, so that isn't a separate problem.
        has_failed, is_disconnected = node.dcdb_mode == "ERROR", node.is_pmxcfs_disconnected and bool(node.quorate)
        is_unavailable = has_failed or (state.is_simulated and (node.pmxcfs_exit or is_disconnected))
        has_left = node.dcdb_mode == "LEFT" and node.quorate is not False
        is_missing = node.pmxcfs_exit == "missing" and node.state in ("", "OPERATIONAL") and not node.state_text
        if is_missing or (node.state == "OPERATIONAL" and (is_unavailable or has_left)):
            yield PmxcfsUnavailable(nodeid, has_failed, is_disconnected, has_left and not is_missing)


# Offline nodes


class NodesOffline(Statement, frozen=True):
    """A statement that some nodes are down or were removed from the membership, for the same reason.

    Attributes:
        nodes: The IDs of the nodes.
        cause: `dead` (no other node has noticed yet), `leaving` (its leave message can still reach every peer),
            `left_cleanly`, `reset` or `reset_on_hung_disk` (fenced), `rebooting` (as planned), `booting`,
            `boot_stalled`, `old_conf` (outdated corosync.conf), `bad_disk` (corosync can't write to the disk),
            `removed` (down, and no longer a member), `out` (removed for an unknown reason), or `vanished` (last
            captured without quorum).
        ago_ns: How long ago the nodes went offline, or -1 if that happened at different or unknown times.
        is_powered_off: Whether the whole hosts are off, and not only corosync.
        has_token: Whether the token is in flight to the only node.
        has_quorate_peer: Whether another node has quorum, so that the cluster can work without these.
        lowered_votes: The expected votes of a minority that has quorum only because they are that low, or 0.
        is_clean_stop: Whether logs show that corosync was stopped on purpose on all of these nodes.
    """

    nodes: tuple[int, ...]
    cause: str
    ago_ns: int
    is_powered_off: bool
    has_token: bool = False
    has_quorate_peer: bool = False
    lowered_votes: int = 0
    is_clean_stop: bool = False


class NodesShuttingDown(Statement, frozen=True):
    """A statement that some nodes are shutting down cleanly, and still have power.

    Attributes:
        nodes: The IDs of these nodes.
        overdue_ns: How long the shutdown of a single node has lasted, if that is unusually long, or else 0.
        dependent_nodes: The IDs of the other nodes, if they need the votes of these nodes to keep quorum.
    """

    nodes: tuple[int, ...]
    overdue_ns: int = 0
    dependent_nodes: tuple[int, ...] = ()


def report_shutdowns(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement for each shutdown that is overdue at the virtual time `now_ns`, and one for all others."""
    lasted_ns = {key: now_ns - node.shutdown_since_ns for key, node in state.nodes.items() if node.is_shutting_down}
    if state.is_from_logs:  # An excerpt can omit the end of a shutdown.
        lasted_ns = dict.fromkeys(lasted_ns, 0)
    yield from (NodesShuttingDown((nodeid,), ns) for nodeid, ns in lasted_ns.items() if ns >= _LONG_SHUTDOWN_NS)
    if nodeids := tuple(nodeid for nodeid, ns in lasted_ns.items() if ns < _LONG_SHUTDOWN_NS):
        yield NodesShuttingDown(nodeids, dependent_nodes=list_dependent_nodes(state, nodeids))


class ConfRejected(Statement, frozen=True):
    """A statement that corosync on the nodes with the IDs in `nodes` has rejected corosync.conf, and keeps running."""

    nodes: tuple[int, ...]


def report_rejected_conf(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement if the latest reload of corosync.conf has failed on any node whose corosync is running."""
    if nodeids := tuple(key for key, node in state.nodes.items() if node.has_rejected_conf and node.corosync_alive):
        yield ConfRejected(nodeids)


class AllNodesDown(Statement, frozen=True):
    """A statement that all nodes are down."""


def _classify_unnoticed_exit(state: ClusterState, nodeid: int) -> str:
    """Return the `NodesOffline` cause for a node whose exit the other nodes haven't noticed yet."""
    peers = find_peers_with_node_as_member(state, nodeid)
    return "leaving" if peers and all(is_leave_pending(state, nodeid, peer) for peer in peers) else "dead"


def _classify_offline_node(state: ClusterState, node: NodeSnapshot, now_ns: int) -> str:
    """Return the `NodesOffline` cause for a node, or "" if it is online or the other nodes disagree about it."""
    if node.is_booting or node.has_vanished:
        return "booting" if node.is_booting else "vanished"
    if node.state != "DOWN":
        return "" if node.state else {REMOVED: "out", LEFT_CLEANLY: "left_cleanly"}.get(node.state_text, "")
    if node.is_fenced:
        return "reset_on_hung_disk" if node.is_disk_hung(now_ns) else "reset"
    if node.is_boot_stalled:
        return "boot_stalled" if node.is_disk_hung(now_ns) else "booting"
    if node.is_rebooting:
        return "rebooting"
    if node.has_outdated_conf and not node.is_powered_off:
        return "old_conf"
    if node.state_text == RING_ID_WRITE_FAILED and not node.is_powered_off:
        return "bad_disk"
    running_count = sum(map(is_corosync_running, state.nodes.values()))
    if peers := find_peers_with_node_as_member(state, node.info.nodeid):
        return _classify_unnoticed_exit(state, node.info.nodeid) if len(peers) == running_count else ""
    is_any_unknown = not state.is_simulated and not all(peer.state for peer in state.nodes.values())
    return "removed" if running_count or state.is_from_logs or is_any_unknown else ""


def report_offline_nodes(state: ClusterState, now_ns: int) -> Iterator[NodesOffline]:
    """Yield a statement for each group of nodes that are down or were removed from the membership."""
    groups: dict[tuple[str, bool], dict[int, int]] = {}
    for nodeid, node in state.nodes.items():
        if cause := _classify_offline_node(state, node, now_ns):
            ago_ns = now_ns - (node.fenced_ns if node.is_fenced else node.state_since_ns)
            groups.setdefault((cause, node.is_powered_off), {})[nodeid] = ago_ns
    has_quorate_peer = any(
        can_keep_quorum(state, nodeid) if state.is_simulated else state.is_from_logs or node.state == "OPERATIONAL"
        for nodeid, node in state.nodes.items()
        if node.quorate and is_corosync_running(node) and not find_process_stall(node, "corosync", now_ns)
    )
    lowered_votes = find_lowered_expected_votes(state) if has_quorate_peer else 0
    for (cause, is_powered_off), ages_ns in groups.items():
        ago_ns = min(ages_ns.values()) if len({age_ns // SECOND for age_ns in ages_ns.values()}) == 1 else -1
        if 0 < ago_ns < SECOND and max(ages_ns.values()) > 1.1 * ago_ns:
            ago_ns = 0  # Times under one second are shown precisely, so one value wouldn't fit all nodes.
        if cause in ("out", "left_cleanly") and state.latest_membership and state.latest_membership.is_undated:
            ago_ns = -1
        is_clean = state.is_from_logs and all(state.nodes[each].state_text in CLEAN_EXIT_REASONS for each in ages_ns)
        yield NodesOffline(
            tuple(ages_ns), cause, ago_ns, is_powered_off, False, has_quorate_peer, lowered_votes, is_clean
        )
        lowered_votes = 0  # Once is enough.


def report_token_sent_to_down_node(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if the token is in flight to a node that is down but still in the membership."""
    for nodeid, node in state.nodes.items():
        is_still_member = any(nodeid in peer.members for other, peer in state.nodes.items() if other != nodeid)
        if node.state == "DOWN" and is_still_member and (state.token.status, state.token.target) == ("flying", nodeid):
            yield NodesOffline(
                (nodeid,),
                _classify_unnoticed_exit(state, nodeid),
                now_ns - node.state_since_ns,
                node.is_powered_off,
                has_token=True,
            )


def report_all_nodes_down(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """If all nodes are down, yield statements about that, any lost writes, and which nodes to start.

    Logs never prove this, because they might not mention every node.
    """
    if not state.is_from_logs and all(node.state == "DOWN" for node in state.nodes.values()):
        yield AllNodesDown()
        yield from report_lost_writes(state, now_ns)
        yield from report_offline_nodes(state, now_ns)
        yield from suggest_nodes_to_start(state, state.nodes, now_ns)


# Disks and links


class LatentDiskProblem(Statement, frozen=True):
    """A statement that the disks of some nodes have the same problem, but that no process is waiting for them yet.

    Attributes:
        nodes: The IDs of the nodes.
        problem: The name of a disk fault, or `hangs`, `backup`, or `vm-io`.
        left_ns: The remaining duration of a `backup` or `vm-io` load.
        blocks_token: Whether the run uses the host model in which the token also waits for the disk.
    """

    nodes: tuple[int, ...]
    problem: str
    left_ns: int = 0
    blocks_token: bool = False


class KnetLinkDown(Statement, frozen=True):
    """A statement that a knet link between two members is down.

    Attributes:
        node: The ID of the node that reports the failure.
        host: The ID of the node at the other end.
        link: The number of the link in corosync.conf.
        fallback_link: The number of the link that carries the traffic instead, or -1 if there is none.
        is_widespread: Whether the same link is also down between other members.
        other_hosts: The IDs of the other members to which `node` has no active link. It is empty for a capture.
        other_nodes: In logs, the IDs of the other members that have no active link to `host`.
    """

    node: int
    host: int
    link: int
    fallback_link: int
    is_widespread: bool = False
    other_hosts: tuple[int, ...] = ()
    other_nodes: tuple[int, ...] = ()


class NicsFailed(Statement, frozen=True):
    """A statement that several nodes each have a NIC that is down. `nodes` contains their IDs."""

    nodes: tuple[int, ...]


def report_latent_disk_problem(state: ClusterState, now_ns: int) -> Iterator[LatentDiskProblem]:
    """Yield a statement about an operational node whose disk hangs, is faulty, or is busy, if there is one.

    The statement includes all other nodes with the same problem. Nodes that already have a blocked process are skipped.
    I/O errors in a log also count if the log doesn't show the state of corosync.
    `now_ns` is the current virtual time.
    """
    by_problem: dict[tuple[str, int], list[int]] = {}
    for nodeid, node in state.nodes.items():
        is_logged_error = state.is_from_logs and not node.state and node.disk_fault == "io_error"
        if node.is_blocked or not (node.state == "OPERATIONAL" or is_logged_error):
            continue
        if fault := "hangs" if node.is_disk_hung(now_ns) else node.disk_fault:
            by_problem.setdefault((fault, 0), []).append(nodeid)
        elif node.loaded_until_ns > now_ns:
            by_problem.setdefault((node.loaded_by, node.loaded_until_ns - now_ns), []).append(nodeid)
    if by_problem:
        failures = "hangs", "full", "io_error"  # These matter more than a disk that is only slow or busy.
        (problem, left_ns), nodeids = min(by_problem.items(), key=lambda item: item[0][0] not in failures)
        blocks_token = state.run is not None and state.run.host_model == "article"
        yield LatentDiskProblem(tuple(nodeids), problem, left_ns, blocks_token)


def report_lost_joins(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement about each node whose join messages are lost because knet has no active link.

    A node is omitted if all of its failed links were already reported from their other ends.
    """
    reported: set[tuple[int, int]] = set()
    for nodeid in state.nodes:
        peers = tuple(one for one in list_unlinked_peers(state, nodeid) if not are_links_coming_up(state, nodeid, one))
        if any((peer, nodeid) not in reported for peer in peers):
            reported.update((nodeid, peer) for peer in peers)
            yield KnetLinkDown(nodeid, peers[0], 0, -1, False, peers[1:])


def report_dropped_resends(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement if knet drops every resend of a lost token, because it has marked a lossy link as down."""
    hop = state.token.node, state.token.target
    if is_token_lost_between_running_nodes(state) and hop in state.links and state.links[hop].loss_percent:
        for nodeid, peer in (hop, hop[::-1]):
            if are_all_links_down(state, nodeid, peer) and state.nodes[nodeid].corosync_alive:
                yield KnetLinkDown(nodeid, peer, 0, -1, False)
                return


def report_link_down(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement about a knet link that is down while its peer might still be a member.

    A link without a fallback has priority.
    """
    down = {link_key for link_key, event in state.host_links.items() if getattr(event.body, "change", "") == "down"}
    to_members = ((nodeid, host, link) for nodeid, host, link in sorted(down) if state.might_be_member(host, nodeid))
    if failures := [key for key in to_members if not are_links_coming_up(state, *key[:2])]:
        best = [(*pair, link) for pair, link in state.best_links.items()]
        usable = (key for key in (*sorted(state.host_links, reverse=True), *best) if key not in down)
        # If knet has reported a best link, that link takes priority.
        fallbacks = {(nodeid, host): link for nodeid, host, link in usable}
        nodeid, host, link = min(failures, key=lambda key: key[:2] in fallbacks)
        # If the host is offline, all nodes lose their links to it, which says nothing about the network.
        pairs = [
            {*pair} for *pair, other in failures if other == link and (host not in pair or (nodeid, host) in fallbacks)
        ]
        is_widespread = any(pair != {nodeid, host} for pair in pairs)
        cut = {key[:2] for key in failures} - fallbacks.keys() - {(nodeid, host)}
        if not state.is_simulated:
            cut = {pair for pair in cut if state.is_from_logs and pair in state.links and state.links[pair].cut}
        others = tuple(peer for source, peer in sorted(cut) if source == nodeid)
        if others and state.is_from_logs:
            is_widespread = any(nodeid not in pair for pair in cut)
        witnesses = tuple(source for source, peer in sorted(cut) if peer == host and state.is_from_logs and not others)
        yield KnetLinkDown(nodeid, host, link, fallbacks.get((nodeid, host), -1), is_widespread, others, witnesses)
