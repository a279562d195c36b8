"""The four guarantees of a cluster, and whether each one holds at a point in a run.

Call `check_guarantees` with a cluster state. A guarantee is pending while a packet or a repair can still restore it, so
a normal delay never counts as broken. The checks rely only on events, and use a bounded amount of memory.

The in-memory replicas are compared by their fingerprints, which are hashes of their contents. The *holders* of a write
are the nodes that have it.
"""

from collections import Counter
from enum import StrEnum, auto
from itertools import combinations
from typing import TYPE_CHECKING, NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.state.records.files import StoredWrite
from totemviz.protocols.totem.states import OPERATIONAL

if TYPE_CHECKING:
    from totemviz.model.state.records.cluster_data import ClusterData
    from totemviz.model.state.records.deliveries import Membership


class Guarantee(StrEnum):
    """What a cluster promises.

    Attributes:
        SAME_ORDER: Any two nodes deliver the messages that they have in common in the same order. Once it is broken,
            it stays broken.
        SAME_FILES: All nodes on which pmxcfs is running have the same files. It is broken if members of one group
            differ and have nothing left to deliver or apply, or if two partitions differ and both have quorum. It
            holds again after a repair. It is pending if only the metadata differs, if an online node without pmxcfs has
            other files, or if an offline node has changes that the others lack.
        NOTHING_LOST: Every write for which the user got an OK is part of the files, or was overwritten by a later
            write. It is pending while a node lacks the write, and only offline or inquorate nodes have it.
        ONE_OWNER: No guest runs on two nodes. It is pending while HA takes a guest from a failed node, and while two
            partitions have quorum. Once it is broken, it stays broken, because the guest's disks can be damaged.
    """

    SAME_ORDER = auto()
    SAME_FILES = auto()
    NOTHING_LOST = auto()
    ONE_OWNER = auto()


class GuaranteeStatus(StrEnum):
    """Whether a guarantee holds. It is `UNKNOWN` in a recording that doesn't show enough."""

    HOLDING = auto()
    PENDING = auto()
    BROKEN = auto()
    UNKNOWN = auto()


class Verdict(NamedTuple):
    """The status of a guarantee.

    Attributes:
        nodes: Unless the guarantee holds, the IDs of the nodes that stand out: those that disagree, whose files differ
            from the majority's, whose clients made the writes, or that ran the guest.
    """

    status: GuaranteeStatus
    nodes: tuple[int, ...] = ()


_HOLDING = Verdict(GuaranteeStatus.HOLDING)
_UNKNOWN = Verdict(GuaranteeStatus.UNKNOWN)

_SPARE_LAPS = 2
"""The number of extra token laps allowed for a node to notice a gap and for its request to appear."""


def check_guarantees(state: ClusterData) -> dict[Guarantee, Verdict]:
    """Return the verdict on each guarantee, in the order in which they are displayed."""
    verdicts = dict.fromkeys(Guarantee, _UNKNOWN)
    if state.is_simulated:
        verdicts[Guarantee.SAME_ORDER] = _check_order(state)
        verdicts[Guarantee.SAME_FILES] = _check_files(state)
        verdicts[Guarantee.NOTHING_LOST] = _check_writes(state)
    verdicts[Guarantee.ONE_OWNER] = _check_guests(state)
    return verdicts


def _check_order(state: ClusterData) -> Verdict:
    conflict = state.deliveries.conflict
    if conflict is None:
        return _HOLDING
    return Verdict(GuaranteeStatus.BROKEN, tuple(sorted((conflict.node, conflict.other_node))))


def _check_files(state: ClusterData) -> Verdict:
    replicas = state.files.replicas
    outliers = _find_outliers(state, sorted(replicas))
    if not outliers:  # A node that is behind can have the same contents, but in older versions.
        behind = _find_outliers(state, sorted(replicas), is_exact=True)
        behind += _find_differing_databases(state)
        return Verdict(GuaranteeStatus.PENDING, behind) if behind else _HOLDING
    diverged = [nodeid for nodeid in sorted(state.files.diverged) if _differs_from_group(state, nodeid)]
    if diverged:
        return Verdict(GuaranteeStatus.BROKEN, tuple(diverged))
    pairs = _list_quorate_pairs(state)
    is_split = any(replicas[one].fingerprint != replicas[other].fingerprint for one, other in pairs)
    return Verdict(GuaranteeStatus.BROKEN if is_split else GuaranteeStatus.PENDING, outliers)


def _find_differing_databases(state: ClusterData) -> tuple[int, ...]:
    """Return the nodes without pmxcfs whose `config.db` differs from the files of the online nodes.

    An offline node that is merely behind doesn't count, unless all nodes are offline.
    """
    # Each dict maps a node ID to the version of its files.
    running = {nodeid: state.nodes[nodeid].version for nodeid in state.files.replicas}
    stopped = {}
    offline = {}
    for nodeid, node in state.nodes.items():
        if node.is_powered_off:
            offline[nodeid] = node.durable_version
        elif not node.pmxcfs_alive and state.spans.get_state(nodeid, Part.PMXCFS) is State.PMXCFS_DOWN:
            stopped[nodeid] = node.version
    if running or stopped:
        newest = max((running or stopped).values())
        differing = {nodeid for nodeid, version in stopped.items() if version != newest}
        differing |= {nodeid for nodeid, version in offline.items() if version > newest}
    else:
        newest = max(offline.values(), default=0)
        differing = {nodeid for nodeid, version in offline.items() if version != newest}
    for write in state.files.stored.values():  # A node with a higher version can still lack this write.
        if running and write.holders.isdisjoint(running):
            differing |= write.holders
    return tuple(sorted(differing))


def _list_quorate_pairs(state: ClusterData) -> list[tuple[int, int]]:
    """Return one node ID from each side, for every pair of separate partitions that both have quorum."""
    quorate = (nodeid for nodeid in state.files.replicas if _has_current_quorum(state, nodeid))
    node_by_partition = {state.nodes[nodeid].members: nodeid for nodeid in quorate}
    pairs = []
    for one, other in combinations(node_by_partition, 2):
        if set(one).isdisjoint(other):
            pairs.append((node_by_partition[one], node_by_partition[other]))
    return pairs


def _find_outliers(state: ClusterData, nodeids: list[int], *, is_exact: bool = False) -> tuple[int, ...]:
    """Return the nodes whose files differ from those of most of `nodeids`. In a tie, the newer files are the reference.

    If `is_exact` is true, the metadata is compared too.
    """
    fingerprints = {}
    for nodeid in nodeids:
        replica = state.files.replicas[nodeid]
        fingerprints[nodeid] = replica.exact_fingerprint if is_exact else replica.fingerprint
    counts = Counter(fingerprints.values())
    if len(counts) < 2:
        return ()
    typical = max(nodeids, key=lambda nodeid: (counts[fingerprints[nodeid]], state.nodes[nodeid].version))
    return tuple(nodeid for nodeid in nodeids if fingerprints[nodeid] != fingerprints[typical])


def _differs_from_group(state: ClusterData, nodeid: int) -> bool:
    files = state.files
    peers = (files.replicas[peer] for peer in files.groups.get(nodeid, ()) if peer in files.replicas)
    return any(peer.fingerprint != files.replicas[nodeid].fingerprint for peer in peers)


def _has_current_quorum(state: ClusterData, nodeid: int) -> bool:
    node = state.nodes[nodeid]
    return node.state == OPERATIONAL and bool(node.quorate) and node.quorum_ring_id == node.ring_id


def _check_writes(state: ClusterData) -> Verdict:
    files = state.files
    if lost := files.lost_writes:
        return Verdict(GuaranteeStatus.BROKEN, tuple(sorted({write.node for write in lost})))
    quorate = {nodeid for nodeid in files.replicas if state.nodes[nodeid].quorate}
    synced = {nodeid for nodeid in quorate if state.nodes[nodeid].dcdb_mode == "SYNCED"}

    def is_safe(write: StoredWrite) -> bool:
        if write.holders & synced:
            return True
        if quorate:
            # A node that is still synchronizing might adopt a tree without the write, unless all others have it too.
            return quorate <= write.holders
        return _outlasts_any_merge(state, write)

    at_risk = {write.node for write in files.stored.values() if write.is_acknowledged and not is_safe(write)}
    return Verdict(GuaranteeStatus.PENDING, tuple(sorted(at_risk))) if at_risk else _HOLDING


def _outlasts_any_merge(state: ClusterData, write: StoredWrite) -> bool:
    """Return whether the nodes that have a write are part of every quorum, and have newer versions than the others."""
    holders = [node for nodeid, node in state.nodes.items() if nodeid in write.holders]
    others = [node for nodeid, node in state.nodes.items() if nodeid not in write.holders]
    if not holders:
        return False
    other_votes = sum(node.info.votes for node in others)
    if others and _might_reach_quorum(state, other_votes):
        return False
    return all(other.version < holder.version for other in others for holder in holders)


def _might_reach_quorum(state: ClusterData, votes: int) -> bool:
    """Return whether nodes with this many votes might be quorate by themselves, given a tie breaker or a QDevice."""
    if state.qdevice is not None:
        return True
    nodes = state.nodes.values()
    has_half = 2 * votes >= sum(node.info.votes for node in nodes)
    # With two nodes, `pvecm expected 1` is the usual response to a failure, so either node might continue alone.
    can_win_tie = len(nodes) == 2 or (state.run is not None and "auto_tie_breaker" in state.run.quorum_options)
    known_quorums = [node.quorum for node in nodes if node.quorum > 0]
    has_enough_votes = any(votes >= quorum for quorum in known_quorums)
    return has_enough_votes or (has_half and can_win_tie)


def _check_guests(state: ClusterData) -> Verdict:
    guests = state.guests.values()
    owners = {nodeid for guest in guests for nodeid in guest.ran_twice_on}
    if owners:
        return Verdict(GuaranteeStatus.BROKEN, tuple(sorted(owners)))
    if not state.is_simulated:
        return _UNKNOWN
    if not guests:
        return _HOLDING
    if quorate_pairs := _list_quorate_pairs(state):
        return Verdict(GuaranteeStatus.PENDING, tuple(sorted(quorate_pairs[0])))
    failed = {guest.home for guest in guests if guest.state in ("fence", "recovery")}
    return Verdict(GuaranteeStatus.PENDING, tuple(sorted(failed))) if failed else _HOLDING


def check_replicas(state: ClusterData, membership: Membership) -> None:
    """Look for replicas that differ and for lost writes, if a membership has no message left to deliver.

    `ClusterState` calls this once per lap of the token while `state.files.unchecked` has members of the ring.
    """
    files = state.files
    if files.unchecked.isdisjoint(membership.members) or _can_still_deliver(state, membership):
        return
    running = [nodeid for nodeid in membership.members if nodeid in files.replicas]
    idle = [nodeid for nodeid in running if _is_idle(state, nodeid)]
    _compare_groups(state, membership, idle)
    missing = [write for write in files.stored.values() if write.is_acknowledged and not write.holders]
    is_any_write_pending = False
    for write in missing:
        if _can_still_arrive(state, write):
            is_any_write_pending = True
        elif not write.is_lost:
            files.mark_lost(write, state.time_ns)
    if len(idle) == len(running) and not is_any_write_pending:
        files.unchecked.difference_update(membership.members)


def _compare_groups(state: ClusterData, membership: Membership, idle: list[int]) -> None:
    """Record which of the `idle` nodes have files that differ from the rest of their CPG group."""
    files = state.files
    for group in dict.fromkeys(files.groups.get(nodeid) for nodeid in idle):
        peers = [nodeid for nodeid in idle if files.groups.get(nodeid) == group]
        # A group that still lists a removed node is about to change, and the synchronization then repairs it.
        is_group_current = set(group or ()) <= set(membership.members)
        if len(peers) > 1 and is_group_current:
            files.diverged.difference_update(peers)
            files.diverged.update(_find_outliers(state, peers))


def check_writes_without_replicas(state: ClusterData) -> None:
    """If pmxcfs runs nowhere, mark the acknowledged writes that no page cache and no disk can have as lost."""
    files = state.files
    if files.replicas or files.unknown_disks:
        return
    for write in list(files.stored.values()):
        if write.is_acknowledged and not write.holders and not write.is_lost:
            files.mark_lost(write, state.time_ns)


def _is_idle(state: ClusterData, nodeid: int) -> bool:
    """Return whether a node's pmxcfs has nothing left to apply.

    A pmxcfs that is in an fsync doesn't count as idle, because it might be exiting.
    """
    node = state.nodes[nodeid]
    return node.dcdb_mode == "SYNCED" and not node.is_in_fsync and not state.files.has_backlog(nodeid)


def _can_still_deliver(state: ClusterData, membership: Membership) -> bool:
    """Return whether a member lacks a message that is in flight or that it has requested, or has yet to request."""
    if any(state.deliveries.get_membership(nodeid) is not membership for nodeid in membership.members):
        return True  # A member is still in recovery.
    # A node requests a message after the message has been missing for `miss_count_const` laps.
    laps_until_requested = state.get_limit("miss_count_const") + _SPARE_LAPS
    member_count = len(membership.members)
    for message in state.multicasts.messages.values():
        if message.ring_id != membership.ring_id or len(message.delivered) >= member_count:
            continue
        might_be_requested = state.multicasts.count_hops_since_sent(message) <= laps_until_requested * member_count
        if might_be_requested or message.in_flight or message.requested_by:
            return True
    return False


def _can_still_arrive(state: ClusterData, write: StoredWrite) -> bool:
    """Return whether a write that no node has can still be applied, after a recovery or after a delay in pmxcfs."""
    if not state.files.replicas:
        return True
    return any(
        state.files.has_backlog(nodeid) or state.deliveries.get_membership(nodeid) == write.membership
        for nodeid in state.files.replicas
    )
