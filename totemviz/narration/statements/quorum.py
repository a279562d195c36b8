"""Statements about partitions, quorum, and the QDevice."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import accumulate

from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.narration.statements import Statement
from totemviz.narration.statements.ring import is_corosync_blocked
from totemviz.state.cluster import ClusterState
from totemviz.state.cluster_facts import QDEVICE_RETRY_NS, read_qdevice
from totemviz.state.fact_log import BRIEF_NS
from totemviz.state.facts import Status
from totemviz.state.forecasts import Forecast, forecast_fencing_after, forecast_quorum_loss
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import is_network_restored, list_unconnected_nodes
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
    is_qdevice_decisive,
    is_qdevice_vote_counted,
    list_returning_peers,
)
from totemviz.state.watchdog import WatchdogState, read_watchdog
from totemviz.totem.effects import RingId
from totemviz.units import SECOND

SHOW_LOST_WRITE_NS = 60 * SECOND
"""How long a lost write is reported."""


# Partitions and quorum


class ClusterPartitioned(Statement, frozen=True):
    """A statement that the cluster is split into several rings.

    Attributes:
        partitions: The node IDs in each partition.
        quorate_partitions: The partitions that have quorum, or None if that isn't known yet.
        read_only: The IDs of the nodes that run pmxcfs, and are in the other partitions, alone, or without corosync.
        unknown: The nodes whose quorum a recording doesn't show. It is empty unless another partition lacks quorum.
    """

    partitions: tuple[tuple[int, ...], ...]
    quorate_partitions: tuple[tuple[int, ...], ...] | None
    read_only: tuple[int, ...] = ()
    unknown: tuple[int, ...] = ()


class NetworkRestored(Statement, frozen=True):
    """A statement that all links between `nodes` work again, but that the partitions haven't merged yet.

    If no link was repaired, `unconnected` has the IDs of the nodes that have been alone since corosync started.
    `awaits_knet` means that join messages are lost only because knet still considers some links down.
    """

    nodes: tuple[int, ...]
    unconnected: tuple[int, ...] = ()
    awaits_knet: bool = False


class NodesWithoutQuorum(Statement, frozen=True):
    """A statement that some nodes have no quorum, so /etc/pve is read-only on them.

    Attributes:
        nodes: The IDs of these nodes.
        is_vote_pending: Whether the QDevice is about to decide on their vote.
        starting: The IDs of those nodes whose corosync has just started, and is still alone.
        is_pmxcfs_running: Whether all of them have /etc/pve.
        is_inferred: Whether a recording only implies that at least one of them has no quorum.
    """

    nodes: tuple[int, ...]
    is_vote_pending: bool = False
    starting: tuple[int, ...] = ()
    is_pmxcfs_running: bool = True
    is_inferred: bool = False


class ExpectedVotesRaised(Statement, frozen=True):
    """A statement that corosync expects more votes than the cluster has, and needs `quorum` of them."""

    expected_votes: int
    quorum: int


class HalfOfNodesRemain(Statement, frozen=True):
    """A statement that the membership of `nodes` has at most half of the nodes, and that its quorum is unknown."""

    nodes: tuple[int, ...]


class NodesToStart(Statement, frozen=True):
    """A statement that starting certain offline nodes would restore quorum.

    Attributes:
        nodes: The IDs of these nodes, with 0 for the QDevice.
        needs_all: Whether all of these nodes are needed. Otherwise, any one of them is enough.
        online: The IDs of those nodes that have power, so that only corosync must be started there.
        booting: The IDs of the nodes that start automatically, if their votes are needed too.
        can_reconnect_qdevice: Whether the QDevice runs but is unreachable, and its votes alone would be enough too.
    """

    nodes: tuple[int, ...]
    needs_all: bool
    online: tuple[int, ...] = ()
    booting: tuple[int, ...] = ()
    can_reconnect_qdevice: bool = False


class QuorumLossPredicted(Statement, frozen=True):
    """A statement that some nodes still report quorum but will lose it at the next membership change.

    Attributes:
        forecasts: The forecast for each of these nodes.
        staying_quorate: The IDs of the nodes that can still reach enough votes.
        resets: The forecasts of the resets that follow, for the nodes that have an armed watchdog.
        now_ns: The current virtual time.
        has_qdevice: Whether the cluster has a QDevice. If so, the deadline isn't shown. The deadline includes the
            longest wait for the QDevice's vote, so it can be half a minute too late.
        endangered: The IDs of the other quorate nodes that lack votes, or have enough only with a stalled corosync.
        might_be_fenced: Whether the nodes' watchdogs are armed, but only the resets of other nodes can be forecast.
    """

    forecasts: tuple[Forecast, ...]
    staying_quorate: tuple[int, ...]
    resets: tuple[Forecast, ...]
    now_ns: int
    has_qdevice: bool
    endangered: tuple[int, ...] = ()
    might_be_fenced: bool = False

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
    node that has just started is alone until its links come up, which is no partition. The partitions can't be counted
    during that time, so they are reported only if one of them has quorum.
    """
    starting = [nodeid for nodeid, node in state.nodes.items() if node.is_starting(now_ns) and len(node.members) == 1]
    nodes = {
        nodeid: node
        for nodeid, node in state.nodes.items()
        if node.state == "OPERATIONAL"
        and (node.members or state.is_from_logs)  # A capture that doesn't show a ring's members can miss its end too.
        and not is_corosync_blocked(node)
        and nodeid not in starting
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
        others = [nodeid for partition in partitions if partition not in quorate for nodeid in partition]
        others += [nodeid for nodeid in starting if state.nodes[nodeid].quorate is False]
        others += [nodeid for nodeid, node in state.nodes.items() if state.is_simulated and node.state == "DOWN"]
        read_only = sorted(nodeid for nodeid in others if state.nodes[nodeid].pmxcfs_alive or not state.is_simulated)
        if not starting or (quorate and is_known):
            unknown = _list_nodes_with_unknown_quorum(state, partitions)
            yield ClusterPartitioned(partitions, quorate if is_known else None, tuple(read_only), unknown)


def _list_nodes_with_unknown_quorum(state: ClusterState, partitions: Iterable[tuple[int, ...]]) -> tuple[int, ...]:
    """Return the value of `ClusterPartitioned.unknown`. Without it, those nodes would seem to have kept quorum."""
    verdicts = {partition: {state.nodes[nodeid].quorate for nodeid in partition} for partition in partitions}
    if state.is_simulated or not any(False in each for each in verdicts.values()):
        return ()
    return tuple(sorted(nodeid for partition, each in verdicts.items() if each == {None} for nodeid in partition))


def report_restored_network(state: ClusterState, split: ClusterPartitioned) -> Iterator[Statement]:
    """Yield a statement if the links between the partitions have been restored, or haven't come up yet."""
    nodeids = {nodeid for partition in split.partitions for nodeid in partition}
    if is_network_restored(state, nodeids):
        yield NetworkRestored(tuple(sorted(nodeids)))
    elif unconnected := list_unconnected_nodes(state, nodeids):
        yield NetworkRestored(tuple(sorted(nodeids)), unconnected)


def _has_settled(node: NodeSnapshot, partition: tuple[int, ...]) -> bool:
    """Return whether a node has found that it has quorum in this partition.

    The QDevice might have voted for only some nodes of the partition.
    """
    return bool(node.quorate) and node.quorum_ring_id == node.ring_id and set(node.members) <= set(partition)


def report_nodes_without_quorum(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement about the nodes that have a membership but no quorum, if there are any.

    If no node has quorum and no QDevice vote is pending, advice on which nodes to start can follow.
    """
    nodes, states = state.nodes.items(), ("OPERATIONAL", "")  # A log can show quorum without the membership.
    if inquorate := tuple(nodeid for nodeid, node in nodes if node.quorate is False and node.state in states):
        is_vote_pending = any(is_awaiting_qdevice_vote(state, nodeid) for nodeid in inquorate)
        without_quorum = [state.nodes[nodeid] for nodeid in inquorate]
        starting = tuple(one.info.nodeid for one in without_quorum if one.is_starting(now_ns) and not one.members[1:])
        is_pmxcfs_running = not state.is_simulated or all(node.pmxcfs_alive for node in without_quorum)
        is_inferred = any(node.is_quorum_inferred for node in without_quorum)
        yield NodesWithoutQuorum(inquorate, is_vote_pending, starting, is_pmxcfs_running, is_inferred)
        if not is_vote_pending and not any(node.quorate for _, node in nodes):
            yield from suggest_nodes_to_start(state, inquorate, now_ns)


def report_raised_expected_votes(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement if all running simulated nodes need more votes for quorum than a majority of the cluster."""
    total = count_votes(state, state.nodes) + count_qdevice_votes(state)
    counts = {(node.expected_votes, node.quorum) for node in state.nodes.values() if node.state != "DOWN"}
    if state.is_simulated and len(counts) == 1:
        expected_votes, quorum = counts.pop()
        if quorum == expected_votes // 2 + 1 > total // 2 + 1:
            yield ExpectedVotesRaised(expected_votes, quorum)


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

    Nodes that start automatically are listed separately, and those that couldn't join are left out. Nothing is
    yielded for a recording, if no votes are missing, if the offline nodes have too few votes, or if a stalled corosync
    or a degraded link can keep a membership from forming.
    """
    if not state.is_simulated or _find_stalled_nodes(state, now_ns) or has_degraded_link(state, {*state.nodes}):
        return
    missing_votes, nodeid = min((count_missing_votes(state, nodeid), nodeid) for nodeid in nodeids)
    votes = {
        peer_id: peer.info.votes
        for peer_id, peer in state.nodes.items()
        if peer.state == "DOWN" and not (peer.is_returning or peer.is_boot_stalled or peer.has_outdated_conf)
        if not ("corosync" in peer.restarting or peer.is_disk_hung(now_ns) or peer.disk_fault in ("full", "io_error"))
        if peer.is_powered_off or read_watchdog(peer, now_ns).state is not WatchdogState.EXPIRED
    }
    # With `ffsplit`, QNetd doesn't vote for a partition with fewer than half of the nodes.
    available = {*state.nodes[nodeid].members, *list_returning_peers(state, nodeid)}
    can_get_vote = is_qdevice_decisive(state) or 2 * len(available) >= len(state.nodes)
    if state.qdevice is not None and not state.qdevice.powered and can_get_vote:
        votes[QDEVICE_NODEID] = count_qdevice_votes(state)
    unreachable = find_unreachable_peers(state, nodeid)
    votes = {peer_id: count for peer_id, count in votes.items() if peer_id not in unreachable}
    if 0 < missing_votes <= sum(votes.values()):
        booting = list_returning_peers(state, nodeid)
        needed_votes = missing_votes + count_votes(state, booting)
        # One sentence can't say that only some of its alternatives involve a wait, so those without one are preferred.
        threshold = needed_votes if max(votes.values()) >= needed_votes else missing_votes
        enough = tuple(peer_id for peer_id, count in votes.items() if count >= threshold)
        by_votes = sorted(votes, key=votes.__getitem__, reverse=True)
        count = 1 + sum(total < missing_votes for total in accumulate(votes[peer_id] for peer_id in by_votes))
        chosen = enough or tuple(by_votes[:count])
        online = tuple(peer for peer in chosen if peer in state.nodes and not state.nodes[peer].is_powered_off)
        added_votes = (min if enough else sum)([votes[peer_id] for peer_id in chosen])
        can_reconnect = _count_disconnected_qdevice_votes(state, unreachable) >= needed_votes
        yield NodesToStart(chosen, not enough, online, () if added_votes >= needed_votes else booting, can_reconnect)


def _count_disconnected_qdevice_votes(state: ClusterState, unreachable: set[int]) -> int:
    """Return the QDevice's votes if its host is running but is among the IDs `unreachable`, and otherwise 0."""
    is_running = state.qdevice is not None and state.qdevice.powered
    return count_qdevice_votes(state) if is_running and QDEVICE_NODEID in unreachable else 0


def _find_stalled_nodes(state: ClusterState, now_ns: int) -> set[int]:
    return {nodeid for nodeid, node in state.nodes.items() if find_process_stall(node, "corosync", now_ns)}


def predict_quorum_loss(state: ClusterState, now_ns: int, threatened: Collection[int] = ()) -> Iterator[Statement]:
    """Yield a `QuorumLossPredicted` statement if a quorate node can no longer reach enough votes.

    Nothing is yielded if all such nodes are among the IDs `threatened`, whose fencing another statement predicts.
    """
    forecasts = tuple(forecast_quorum_loss(state, now_ns))
    if any(forecast.node not in threatened for forecast in forecasts):
        stalled = _find_stalled_nodes(state, now_ns)
        excluded = stalled.union(threatened)
        staying_quorate = tuple(
            nodeid
            for nodeid, node in state.nodes.items()
            if node.quorate and nodeid not in excluded and count_reachable_votes(state, nodeid, excluded) >= node.quorum
        )
        resets = tuple(reset for loss in forecasts if (reset := forecast_fencing_after(state, loss, now_ns)))
        reported = excluded.union(forecast.node for forecast in forecasts)
        endangered = tuple(
            nodeid
            for nodeid, node in state.nodes.items()
            if node.quorate and node.corosync_alive and nodeid not in reported
            if not can_keep_quorum(state, nodeid, stalled)
        )
        are_armed = all(read_watchdog(state.nodes[each.node], now_ns).reset_ns >= 0 for each in forecasts)
        might_be_fenced = bool(threatened) and are_armed and not resets
        has_qdevice = state.qdevice is not None
        yield QuorumLossPredicted(forecasts, staying_quorate, resets, now_ns, has_qdevice, endangered, might_be_fenced)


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


# The QDevice


class QdeviceUnreachable(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` can't reach the QDevice, and have no spare vote for quorum."""

    nodes: tuple[int, ...]


class QdeviceOffline(Statement, frozen=True):
    """A statement that the simulated QNetd host is off. The nodes with the IDs `nodes` still count its last vote."""

    nodes: tuple[int, ...]


class QdeviceLossLogged(Statement, frozen=True):
    """A statement that the logs of the nodes with the IDs `nodes` have reported the loss of the QDevice.

    `is_recent` is true if each node did so within `QDEVICE_RETRY_NS`.
    """

    nodes: tuple[int, ...]
    is_recent: bool


class QdeviceVoteMissing(Statement, frozen=True):
    """A statement that, in a capture, the nodes with the IDs `nodes` don't have the QDevice's vote."""

    nodes: tuple[int, ...]


class QdeviceVoteAwaited(Statement, frozen=True):
    """A statement that some nodes still have their old quorum, but their new membership waits for the QDevice."""

    nodes: tuple[int, ...]


def report_awaited_qdevice_vote(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if the QDevice delays the synchronization of simulated nodes (`votequorum_sync_process`)."""
    if not (state.is_simulated and state.has_pmxcfs) or state.qdevice is None:
        return
    vote = read_qdevice(state, now_ns)
    awaiting = vote.nodes if vote.status is Status.AWAITING_VOTE else ()
    # A node that has given up on the QNetd host can still wait seconds for corosync-qdevice to answer.
    asking = [
        node.ring_id
        for nodeid, node in state.nodes.items()
        if nodeid in awaiting or (node.qdevice_vote == "asked" and now_ns - node.state_since_ns >= BRIEF_NS)
        if node.state == "OPERATIONAL" and node.quorum_ring_id != node.ring_id
    ]
    # No member finishes the synchronization before all of them have their answers.
    members = (node for node in state.nodes.values() if node.state == "OPERATIONAL" and node.ring_id in asking)
    syncing = [node for node in members if node.quorum_ring_id != node.ring_id]
    if waiting := tuple(node.info.nodeid for node in syncing if node.quorate):
        yield QdeviceVoteAwaited(waiting)


class QdeviceKeepsQuorum(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` have quorum only because of the QDevice's vote.

    `is_lapsing` is true if none of these simulated nodes can reach the QDevice, so that the vote will time out.
    """

    nodes: tuple[int, ...]
    is_lapsing: bool = False


def report_qdevice_keeps_quorum(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement if some nodes have quorum only because of the QDevice's vote."""
    # Until the members of a new membership have exchanged their votes, the totals are those of the old one.
    nodes = [(nodeid, node) for nodeid, node in state.nodes.items() if node.quorum_ring_id == node.ring_id]
    if dependent := tuple(
        nodeid
        for nodeid, node in nodes
        if node.quorate and node.qdevice_votes and count_votes(state, node.members) < node.quorum <= node.votes
    ):
        is_connected = any(is_connected_to_qdevice(state, nodeid) for nodeid in dependent)
        yield QdeviceKeepsQuorum(dependent, state.is_simulated and not is_connected)


def report_unreachable_qdevice(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a warning if the QDevice is offline or lost. Mention if the quorate nodes have no spare vote left."""
    if not state.is_simulated and (vote := read_qdevice(state, now_ns)).status is Status.VOTE_MISSING:
        yield QdeviceVoteMissing(vote.nodes)
    if lost := [node for node in state.nodes.values() if state.is_from_logs and node.qdevice_vote == "silent"]:
        is_recent = all(now_ns - node.qdevice_voted_ns <= QDEVICE_RETRY_NS for node in lost)
        yield QdeviceLossLogged(tuple(node.info.nodeid for node in lost), is_recent)
    quorate = [(nodeid, node) for nodeid, node in state.nodes.items() if node.quorate and state.qdevice is not None]
    quorate = [(nodeid, node) for nodeid, node in quorate if not find_process_stall(node, "corosync", now_ns)]
    disconnected = [(nodeid, node) for nodeid, node in quorate if not is_connected_to_qdevice(state, nodeid)]
    if disconnected and all(
        count_reachable_votes(state, nodeid) == node.quorum <= count_votes(state, node.members)
        for nodeid, node in disconnected
    ):
        yield QdeviceUnreachable(tuple(nodeid for nodeid, _ in disconnected))
    elif state.qdevice is not None and not state.qdevice.powered:
        counting = (nodeid for nodeid, node in quorate if node.corosync_alive and is_qdevice_vote_counted(state, node))
        yield QdeviceOffline(tuple(counting))
