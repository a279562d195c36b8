"""Groups the nodes by membership. Only nodes that share one deliver the same messages, so each group gets a table."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.deliveries import Membership
from totemviz.protocols.totem.effects import RingId


class OrderBlock(NamedTuple):
    """The nodes that share a membership, along with former members that have none. `membership` can be None."""

    membership: Membership | None
    nodeids: tuple[int, ...]


def list_order_blocks(state: ClusterData) -> list[OrderBlock]:
    """Return the nodes grouped by membership, ordered by the lowest node ID.

    Nodes install a membership one after the other, so a node that is about to install one already counts as a member.
    Nodes whose corosync isn't running are listed with the largest group that has one of their former peers.
    """
    blocks = _group_members(state)
    blocks.sort(key=lambda block: (-len(block.nodeids), min(block.nodeids)))
    blocks.append(OrderBlock(None, ()))  # This block takes the nodes that fit nowhere else.
    members = {nodeid for block in blocks for nodeid in block.nodeids}
    for nodeid in sorted(state.nodes.keys() - members):
        index = _choose_block(state, nodeid, blocks)
        nodeids = tuple(sorted((*blocks[index].nodeids, nodeid)))
        blocks[index] = blocks[index]._replace(nodeids=nodeids)
    occupied = [block for block in blocks if block.nodeids]
    return sorted(occupied, key=lambda block: block.nodeids) if occupied else blocks


def _choose_block(state: ClusterData, nodeid: int, blocks: Sequence[OrderBlock]) -> int:
    """Return the index of the first block with a former peer of a node, or else the index of the last block."""
    latest = state.deliveries.get_latest(nodeid)
    membership = latest.item.membership if latest else None
    if membership is None or not membership.members:
        return 0  # The former peers are unknown.
    for index, block in enumerate(blocks):
        if not set(membership.members).isdisjoint(block.nodeids):
            return index
    return len(blocks) - 1


def _group_members(state: ClusterData) -> list[OrderBlock]:
    """Return a block for each current membership. A newer membership takes its members from the older ones."""
    current = {nodeid: membership for nodeid in state.nodes if (membership := state.deliveries.get_membership(nodeid))}
    memberships = {membership.event_id: membership for membership in current.values()}
    unassigned = set(current)
    blocks = []
    for _, membership in sorted(memberships.items(), reverse=True):
        installed = {nodeid for nodeid in unassigned if current[nodeid] is membership}
        listed = unassigned.intersection(membership.members)
        expected = {nodeid for nodeid in listed if not _has_skipped(state, nodeid, membership.ring_id)}
        if nodeids := installed | expected:
            blocks.append(OrderBlock(membership, tuple(sorted(nodeids))))
            unassigned -= nodeids
    return blocks


def _has_skipped(state: ClusterData, nodeid: int, ring_id: RingId) -> bool:
    """Return whether a simulated node has moved on to a later ring without installing the membership of this one."""
    own = state.nodes[nodeid].ring_id
    installed = state.nodes[nodeid].members_ring_id
    if not state.is_simulated or own is None or installed is None:
        return False
    return installed.seq < ring_id.seq < own.seq
