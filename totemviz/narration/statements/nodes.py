"""Statements about nodes that are blocked, down, or without quorum, and about their disks and links."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import accumulate

from totemviz.corosync.effects import RING_ID_WRITE_FAILED
from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.narration.statements import Statement
from totemviz.narration.statements.ring import find_peers_with_node_as_member, is_corosync_running
from totemviz.state.cluster import ClusterState
from totemviz.state.cluster_data import LEFT_CLEANLY, REMOVED
from totemviz.state.cluster_facts import read_qdevice
from totemviz.state.facts import Status
from totemviz.state.forecasts import Forecast, forecast_fencing_after, forecast_quorum_loss
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import has_removed, is_network_restored
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.votes import (
    can_keep_quorum,
    count_missing_votes,
    count_qdevice_votes,
    count_reachable_votes,
    count_votes,
    find_unreachable_peers,
    has_degraded_link,
    is_awaiting_qdevice_vote,
    is_connected_to_qdevice,
)
from totemviz.state.watchdog import WatchdogState, is_waiting_for_hung_disk, read_watchdog
from totemviz.totem.effects import RingId
from totemviz.trace.events import ToolAnswered
from totemviz.units import MS, SECOND

MIN_REPORTED_WAIT_NS = 20 * MS
"""Shorter waits of pmxcfs aren't reported. They happen with any disk and affect no other node."""

SHOW_LOST_WRITE_NS = 60 * SECOND
"""How long a lost write is reported."""

SHOW_REFUSAL_NS = 5 * SECOND
"""How long a failed command or write is reported."""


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
            another node). It is `none` if corosync isn't blocked, and `left` if the node isn't a member.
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


def _is_corosync_blocked(node: NodeSnapshot) -> bool:
    return node.is_blocked and (not node.blocked_processes or "corosync" in node.blocked_processes)


def _was_removed(state: ClusterState, nodeid: int) -> bool:
    """Return whether a node that was in a membership with this node has formed one without it."""
    members = state.nodes[nodeid].members if state.is_simulated else state.nodes
    return any(has_removed(state.nodes[peer], nodeid) for peer in members if peer != nodeid)


def is_blocked_outside_ring(state: ClusterState, nodeid: int) -> bool:
    """Return whether corosync is blocked on a node for which the other nodes don't wait."""
    if len(state.nodes) == 1 or not _is_corosync_blocked(state.nodes[nodeid]):
        return False
    return _was_removed(state, nodeid) or not find_peers_with_node_as_member(state, nodeid)


def _get_blocked_fields(state: ClusterState, nodeid: int, now_ns: int) -> tuple[int, tuple[str, ...], int, bool]:
    """Return the values of the first four fields of `NodeBlocked` for a node."""
    node = state.nodes[nodeid]
    return nodeid, node.blocked_processes, now_ns - node.blocked_since_ns, node.waits_for_disk


def report_blocked_corosync(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the first node whose blocked corosync stops the token, if any."""
    for nodeid, node in state.nodes.items():
        if not _is_corosync_blocked(node) or is_blocked_outside_ring(state, nodeid):
            continue
        fields = _get_blocked_fields(state, nodeid, now_ns)
        if state.token.node == nodeid and state.token.status in ("at", "held", "waiting"):
            peers = find_peers_with_node_as_member(state, nodeid)
            gathering = tuple(peer for peer in peers if state.nodes[peer].state == "GATHER")
            yield NodeBlocked(*fields, "waiting" if state.token.status == "waiting" else "held", gathering)
        else:
            yield NodeBlocked(*fields, "away")
        return


def report_blocked_pmxcfs(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the first node on which pmxcfs is blocked while corosync runs, if any.

    A node is skipped if the wait is shorter than `MIN_REPORTED_WAIT_NS`, or if its disk hangs and its watchdog is
    counting down, which `report_fencing` covers.
    """
    for nodeid, node in state.nodes.items():
        if not node.is_blocked or _is_corosync_blocked(node):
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
        if is_blocked_outside_ring(state, nodeid):
            if _was_removed(state, nodeid):
                yield BlockedNodeRemoved(*_get_blocked_fields(state, nodeid, now_ns), "left")
            elif find_process_stall(node, "corosync", now_ns):
                yield NodeBlocked(*_get_blocked_fields(state, nodeid, now_ns), "left")


class PmxcfsUnavailable(Statement, frozen=True):
    """A statement that pmxcfs on the node with the ID `node` has exited, has failed, or is disconnected."""

    node: int
    has_failed: bool
    is_disconnected: bool = False


def report_unavailable_pmxcfs(state: ClusterState) -> Iterator[PmxcfsUnavailable]:
    """Yield a statement about each simulated member on which pmxcfs has exited, has failed, or is disconnected."""
    for nodeid, node in state.nodes.items():
        # Without quorum, pmxcfs leaves its group as expected, so that isn't a separate problem.
        has_failed, is_disconnected = node.dcdb_mode == "ERROR", node.is_pmxcfs_disconnected and bool(node.quorate)
        if state.is_simulated and node.state == "OPERATIONAL" and (node.pmxcfs_exit or has_failed or is_disconnected):
            yield PmxcfsUnavailable(nodeid, has_failed, is_disconnected)


# Offline nodes


class NodesOffline(Statement, frozen=True):
    """A statement that some nodes are down or were removed from the membership, for the same reason.

    Attributes:
        nodes: The IDs of the nodes.
        cause: `dead` or `leaving` (a crash or clean shutdown that no other node has noticed yet), `left_cleanly`,
            `reset` or `reset_on_hung_disk` (fenced), `rebooting` (as planned), `booting`, `boot_stalled`, `old_conf`
            (outdated corosync.conf), `bad_disk` (corosync can't write to the disk), `removed` (down, and no longer a
            member), or `out` (removed for an unknown reason).
        ago_ns: How long ago the nodes went offline, or -1 if that happened at different times.
        is_powered_off: Whether the whole hosts are off, and not only corosync.
        has_token: Whether the token is in flight to the only node.
        has_quorate_peer: Whether another node has quorum, so that the cluster can work without these.
    """

    nodes: tuple[int, ...]
    cause: str
    ago_ns: int
    is_powered_off: bool
    has_token: bool = False
    has_quorate_peer: bool = False


class NodesShuttingDown(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` are shutting down cleanly, and still have power."""

    nodes: tuple[int, ...]


def report_shutdowns(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement about the nodes that are shutting down, if there are any."""
    if nodeids := tuple(nodeid for nodeid, node in state.nodes.items() if node.is_shutting_down):
        yield NodesShuttingDown(nodeids)


class AllNodesDown(Statement, frozen=True):
    """A statement that all nodes are down."""


def _classify_unnoticed_exit(node: NodeSnapshot) -> str:
    """Return the `NodesOffline` cause for a node whose exit the other nodes haven't noticed yet."""
    # `state_text` holds the reason why corosync exited.
    return "leaving" if node.state_text == "signal" else "dead"


def _classify_offline_node(state: ClusterState, node: NodeSnapshot, now_ns: int) -> str:
    """Return the `NodesOffline` cause for a node, or "" if it is online or the other nodes disagree about it."""
    if node.is_booting:
        return "booting"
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
        return _classify_unnoticed_exit(node) if len(peers) == running_count else ""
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
        if node.quorate and is_corosync_running(node)
    )
    for (cause, is_powered_off), ages_ns in groups.items():
        ago_ns = min(ages_ns.values()) if len({age_ns // SECOND for age_ns in ages_ns.values()}) == 1 else -1
        if 0 < ago_ns < SECOND and max(ages_ns.values()) > 1.1 * ago_ns:
            ago_ns = 0  # Times under one second are shown precisely, so one value wouldn't fit all nodes.
        yield NodesOffline(tuple(ages_ns), cause, ago_ns, is_powered_off, has_quorate_peer=has_quorate_peer)


def report_token_sent_to_down_node(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if the token is in flight to a node that is down but still in the membership."""
    for nodeid, node in state.nodes.items():
        is_still_member = any(nodeid in peer.members for other, peer in state.nodes.items() if other != nodeid)
        if node.state == "DOWN" and is_still_member and (state.token.status, state.token.target) == ("flying", nodeid):
            yield NodesOffline(
                (nodeid,),
                _classify_unnoticed_exit(node),
                now_ns - node.state_since_ns,
                node.is_powered_off,
                has_token=True,
            )


def report_all_nodes_down(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """If all nodes are down, yield a statement that says so, and advice on which nodes to start.

    Logs never prove this, because they might not mention every node.
    """
    if not state.is_from_logs and all(node.state == "DOWN" for node in state.nodes.values()):
        yield AllNodesDown()
        yield from report_offline_nodes(state, now_ns)
        yield from suggest_nodes_to_start(state, state.nodes, now_ns)


# Partitions and quorum


class ClusterPartitioned(Statement, frozen=True):
    """A statement that the cluster is split into several rings, each with its own token.

    Attributes:
        partitions: The node IDs in each partition.
        quorate_partitions: The partitions that have quorum, or None if that isn't known yet.
        read_only: The IDs of the nodes in the other partitions, except for those on which pmxcfs isn't running.
    """

    partitions: tuple[tuple[int, ...], ...]
    quorate_partitions: tuple[tuple[int, ...], ...] | None
    read_only: tuple[int, ...] = ()


class NetworkRestored(Statement, frozen=True):
    """A statement that all links between `nodes` work again, but that the partitions haven't merged yet."""

    nodes: tuple[int, ...]


class NodesWithoutQuorum(Statement, frozen=True):
    """A statement that some nodes have no quorum, so /etc/pve is read-only on them.

    Attributes:
        nodes: The IDs of these nodes.
        is_vote_pending: Whether the QDevice is about to decide on their vote.
        are_starting: Whether corosync has just started on all of them.
        is_pmxcfs_running: Whether all of them have /etc/pve.
        is_inferred: Whether a recording only implies that at least one of them has no quorum.
    """

    nodes: tuple[int, ...]
    is_vote_pending: bool = False
    are_starting: bool = False
    is_pmxcfs_running: bool = True
    is_inferred: bool = False


class HalfOfNodesRemain(Statement, frozen=True):
    """A statement that the membership of `nodes` has at most half of the nodes, and that its quorum is unknown."""

    nodes: tuple[int, ...]


class NodesToStart(Statement, frozen=True):
    """A statement that starting certain offline nodes would restore quorum.

    Attributes:
        nodes: The IDs of these nodes, with 0 for the QDevice.
        needs_all: Whether all of these nodes are needed. Otherwise, any one of them is enough.
        online: The IDs of those nodes that have power, so that only corosync must be started there.
    """

    nodes: tuple[int, ...]
    needs_all: bool
    online: tuple[int, ...] = ()


class QuorumLossPredicted(Statement, frozen=True):
    """A statement that some nodes still report quorum but will lose it at the next membership change.

    Attributes:
        forecasts: The forecast for each of these nodes.
        staying_quorate: The IDs of the nodes that can still reach enough votes.
        resets: The forecasts of the resets that follow, for the nodes that have an armed watchdog.
        now_ns: The current virtual time.
        has_qdevice: Whether the cluster has a QDevice. If so, the deadline isn't shown. The deadline includes the
            longest wait for the QDevice's vote, so it can be half a minute too late.
    """

    forecasts: tuple[Forecast, ...]
    staying_quorate: tuple[int, ...]
    resets: tuple[Forecast, ...]
    now_ns: int
    has_qdevice: bool

    @property
    def nodes(self) -> tuple[int, ...]:
        """The IDs of the nodes that will lose quorum."""
        return tuple(forecast.node for forecast in self.forecasts)


class WritesLost(Statement, frozen=True):
    """A statement that writes that had succeeded are no longer on any node. A real cluster doesn't report this.

    Attributes:
        paths: The paths of the files relative to /etc/pve, with the newest write first.
        node: The ID of the node on which the newest write was made.
    """

    paths: tuple[str, ...]
    node: int


def report_partitions(state: ClusterState, now_ns: int) -> Iterator[ClusterPartitioned]:
    """Yield a statement if the cluster is partitioned.

    A node that is listed in a newer ring counts as a member of that ring, even if it hasn't reported the ring yet. A
    node that has just started is alone until its links come up, which is no partition.
    """
    nodes = {
        nodeid: node
        for nodeid, node in state.nodes.items()
        if node.state == "OPERATIONAL"
        and (node.members or state.is_from_logs)  # A capture that doesn't show a ring's members can miss its end too.
        and not _is_corosync_blocked(node)
        and not (node.is_starting(now_ns) and len(node.members) == 1)
    }
    memberships = [(node.ring_id, node.members) for node in nodes.values() if node.ring_id is not None]
    rings: dict[RingId, tuple[int, ...]] = {}
    for nodeid, node in nodes.items():
        if node.ring_id is not None:
            newer = [ring for ring, members in memberships if nodeid in members and ring.seq > node.ring_id.seq]
            ring = max(newer, key=lambda ring_id: ring_id.seq, default=node.ring_id)
            rings[ring] = (*rings.get(ring, ()), nodeid)
    # Logs might not show the partition with the other nodes, which can be the one that has quorum.
    is_incomplete = state.is_from_logs and any(node.state in ("", "SILENT") for node in state.nodes.values())
    if len(rings) > 1 and not (is_incomplete and not any(node.quorate for node in nodes.values())):
        partitions = tuple(rings.values())
        quorate = tuple(
            partition for partition in partitions if any(state.nodes[nodeid].quorate for nodeid in partition)
        )
        # A recording can show whether one partition has quorum without showing anything about the other.
        is_known = all(any(nodes[nodeid].quorate is not None for nodeid in partition) for partition in partitions)
        is_known &= not any(node.quorate and node.qdevice_vote == "asked" for node in state.nodes.values())
        if state.is_simulated:  # A node that has yet to notice a change, or to count its votes, can't write.
            is_known &= all(_has_settled(nodes[nodeid], partition) for partition in quorate for nodeid in partition)
        others = sorted(nodeid for partition in partitions if partition not in quorate for nodeid in partition)
        read_only = tuple(nodeid for nodeid in others if nodes[nodeid].pmxcfs_alive or not state.is_simulated)
        yield ClusterPartitioned(partitions, quorate if is_known else None, read_only)


def report_restored_network(state: ClusterState, split: ClusterPartitioned) -> Iterator[Statement]:
    """Yield a statement if the links between the partitions have been restored."""
    nodeids = {nodeid for partition in split.partitions for nodeid in partition}
    if is_network_restored(state, nodeids):
        yield NetworkRestored(tuple(sorted(nodeids)))


def _has_settled(node: NodeSnapshot, partition: tuple[int, ...]) -> bool:
    return node.quorum_ring_id == node.ring_id and set(node.members) <= set(partition)


def report_nodes_without_quorum(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the nodes that have a membership but no quorum, if there are any.

    If no node has quorum and no QDevice vote is pending, advice on which nodes to start can follow.
    """
    nodes, states = state.nodes.items(), ("OPERATIONAL", "")  # A log can show quorum without the membership.
    if inquorate := tuple(nodeid for nodeid, node in nodes if node.quorate is False and node.state in states):
        is_vote_pending = any(is_awaiting_qdevice_vote(state, nodeid) for nodeid in inquorate)
        without_quorum = [state.nodes[nodeid] for nodeid in inquorate]
        are_starting = all(node.is_starting(now_ns) and len(node.members) <= 1 for node in without_quorum)
        is_pmxcfs_running = not state.is_simulated or all(node.pmxcfs_alive for node in without_quorum)
        is_inferred = any(node.is_quorum_inferred for node in without_quorum)
        yield NodesWithoutQuorum(inquorate, is_vote_pending, are_starting, is_pmxcfs_running, is_inferred)
        if not is_vote_pending and not any(node.quorate for _, node in nodes):
            yield from suggest_nodes_to_start(state, inquorate, now_ns)


def report_half_of_nodes(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if quorum in a capture depends on a tie breaker, which only corosync.conf would show."""
    has_other_rules = any(node.qdevice_vote or node.info.is_configured for node in state.nodes.values())
    if state.is_simulated or state.is_from_logs or has_other_rules:
        return
    settled = (node for node in state.nodes.values() if node.state == "OPERATIONAL" and not node.is_starting(now_ns))
    node = max(settled, key=lambda node: len(node.members), default=None)
    if node is not None and node.quorate is None and 0 < 2 * len(node.members) <= len(state.nodes):
        yield HalfOfNodesRemain(node.members)


def suggest_nodes_to_start(state: ClusterState, nodeids: Iterable[int], now_ns: int) -> Iterator[Statement]:
    """Yield a statement that names the fewest offline nodes whose start would make one of `nodeids` quorate.

    Nodes that start automatically are left out, as are those that couldn't join. Nothing is yielded for a
    recording, if no votes are missing, if the offline nodes have too few votes, or if a stalled corosync or a degraded
    link can keep a membership from forming.
    """
    if not state.is_simulated or _find_stalled_nodes(state, now_ns) or has_degraded_link(state, {*state.nodes}):
        return
    missing_votes, nodeid = min((count_missing_votes(state, nodeid), nodeid) for nodeid in nodeids)
    votes = {
        peer_id: peer.info.votes
        for peer_id, peer in state.nodes.items()
        if peer.state == "DOWN" and not (peer.is_returning or peer.is_boot_stalled or peer.has_outdated_conf)
        if not ("corosync" in peer.restarting or peer.is_disk_hung(now_ns) or peer.disk_fault in ("full", "io_error"))
    }
    if state.qdevice is not None and not state.qdevice.powered:
        votes[QDEVICE_NODEID] = count_qdevice_votes(state)
    unreachable = find_unreachable_peers(state, nodeid)
    votes = {peer_id: count for peer_id, count in votes.items() if peer_id not in unreachable}
    if 0 < missing_votes <= sum(votes.values()):
        enough = tuple(peer_id for peer_id, count in votes.items() if count >= missing_votes)
        by_votes = sorted(votes, key=votes.__getitem__, reverse=True)
        count = 1 + sum(total < missing_votes for total in accumulate(votes[peer_id] for peer_id in by_votes))
        chosen = enough or tuple(by_votes[:count])
        online = tuple(peer for peer in chosen if peer in state.nodes and not state.nodes[peer].is_powered_off)
        yield NodesToStart(chosen, needs_all=not enough, online=online)


def _find_stalled_nodes(state: ClusterState, now_ns: int) -> set[int]:
    return {nodeid for nodeid, node in state.nodes.items() if find_process_stall(node, "corosync", now_ns)}


def predict_quorum_loss(state: ClusterState, now_ns: int, threatened: Collection[int] = ()) -> Iterator[Statement]:
    """Yield a `QuorumLossPredicted` statement if a quorate node can no longer reach enough votes.

    Nothing is yielded if all such nodes are among the IDs `threatened`, whose fencing another statement predicts.
    """
    forecasts = tuple(forecast_quorum_loss(state, now_ns))
    if any(forecast.node not in threatened for forecast in forecasts):
        excluded = _find_stalled_nodes(state, now_ns).union(threatened)
        staying_quorate = tuple(
            nodeid
            for nodeid, node in state.nodes.items()
            if node.quorate and nodeid not in excluded and count_reachable_votes(state, nodeid, excluded) >= node.quorum
        )
        resets = tuple(reset for loss in forecasts if (reset := forecast_fencing_after(state, loss, now_ns)))
        yield QuorumLossPredicted(forecasts, staying_quorate, resets, now_ns, has_qdevice=state.qdevice is not None)


def report_lost_writes(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about successful writes to /etc/pve that no node has anymore, if there are any.

    Only writes that were lost within `SHOW_LOST_WRITE_NS` before the virtual time `now_ns` count. A loss is no
    longer reported once the user has started another write, because it would seem to be about that write.
    """
    last_start_ns = max((write.started_ns for number, write in state.writes.items() if number >= 0), default=0)
    recent = (write for write in state.files.lost_writes if now_ns - write.lost_ns < SHOW_LOST_WRITE_NS)
    lost = sorted((write for write in recent if last_start_ns <= write.lost_ns), key=lambda write: -write.write)
    if lost:
        yield WritesLost(tuple(write.path for write in lost), lost[0].node)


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
        other_hosts: In a simulation, the IDs of the other members to which `node` has no active link.
    """

    node: int
    host: int
    link: int
    fallback_link: int
    is_widespread: bool = False
    other_hosts: tuple[int, ...] = ()


class NicsFailed(Statement, frozen=True):
    """A statement that several nodes each have a NIC that is down. `nodes` contains their IDs."""

    nodes: tuple[int, ...]


def report_latent_disk_problem(state: ClusterState, now_ns: int) -> Iterator[LatentDiskProblem]:
    """Yield a statement about the first operational node whose disk hangs, is faulty, or is busy, if there is one.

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
        (problem, left_ns), nodeids = next(iter(by_problem.items()))
        blocks_token = problem == "hangs" and state.run is not None and state.run.host_model == "article"
        yield LatentDiskProblem(tuple(nodeids), problem, left_ns, blocks_token)


def report_link_down(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement about a knet link that is down while its peer might still be a member.

    A link without a fallback has priority.
    """
    down = {link_key for link_key, event in state.host_links.items() if getattr(event.body, "change", "") == "down"}
    if failures := [(nodeid, host, link) for nodeid, host, link in sorted(down) if state.might_be_member(host, nodeid)]:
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
        others = tuple(peer for source, peer in sorted(cut) if source == nodeid and state.is_simulated)
        yield KnetLinkDown(nodeid, host, link, fallbacks.get((nodeid, host), -1), is_widespread, others)


class QdeviceUnreachable(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` can't reach the QDevice, and have no spare vote for quorum."""

    nodes: tuple[int, ...]


class QdeviceOffline(Statement, frozen=True):
    """A statement that the simulated QNetd host is off. The nodes with the IDs `nodes` still count its last vote."""

    nodes: tuple[int, ...]


class QdeviceLossLogged(Statement, frozen=True):
    """A statement that the logs of the nodes with the IDs `nodes` have reported the loss of the QDevice."""

    nodes: tuple[int, ...]


class QdeviceVoteMissing(Statement, frozen=True):
    """A statement that, in a capture, the nodes with the IDs `nodes` don't have the QDevice's vote."""

    nodes: tuple[int, ...]


class QdeviceKeepsQuorum(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` have quorum only because of the QDevice's vote."""

    nodes: tuple[int, ...]


def report_qdevice_keeps_quorum(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement if some nodes have quorum only because of the QDevice's vote."""
    # Until the members of a new membership have exchanged their votes, the totals are those of the old one.
    nodes = [(nodeid, node) for nodeid, node in state.nodes.items() if node.quorum_ring_id == node.ring_id]
    if dependent := tuple(
        nodeid
        for nodeid, node in nodes
        if node.quorate and node.qdevice_votes and count_votes(state, node.members) < node.quorum <= node.votes
    ):
        yield QdeviceKeepsQuorum(dependent)


def report_unreachable_qdevice(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a warning if the QDevice is offline or lost. Mention if the quorate nodes have no spare vote left."""
    if not state.is_simulated and (vote := read_qdevice(state, now_ns)).status is Status.VOTE_MISSING:
        yield QdeviceVoteMissing(vote.nodes)
    lost = (node for node in state.nodes.values() if state.is_from_logs and node.qdevice_vote == "silent")
    if logged := tuple(node.info.nodeid for node in lost if now_ns > node.qdevice_voted_ns):
        yield QdeviceLossLogged(logged)
    quorate = [(nodeid, node) for nodeid, node in state.nodes.items() if node.quorate and state.qdevice is not None]
    disconnected = [(nodeid, node) for nodeid, node in quorate if not is_connected_to_qdevice(state, nodeid)]
    if disconnected and all(count_reachable_votes(state, nodeid) == node.quorum for nodeid, node in disconnected):
        yield QdeviceUnreachable(tuple(nodeid for nodeid, _ in disconnected))
    elif state.qdevice is not None and not state.qdevice.powered:
        yield QdeviceOffline(tuple(nodeid for nodeid, node in quorate if node.corosync_alive and node.qdevice_votes))
