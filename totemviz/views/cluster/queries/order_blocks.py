"""Groups the nodes into *blocks* by membership, for the table that compares their delivery order.

Only nodes that share a membership deliver the same messages, so each block gets its own table.
"""

from collections.abc import Sequence
from typing import NamedTuple

from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.deliveries import Membership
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
    blocks.sort(key=lambda block: (-len(block.nodeids), min(block.nodeids)))  # The largest block comes first.
    members = {nodeid for block in blocks for nodeid in block.nodeids}
    leftovers = OrderBlock(membership=None, nodeids=())
    blocks.append(leftovers)
    for nodeid in sorted(state.nodes.keys() - members):
        index = _choose_block(state, nodeid, blocks)
        nodeids = tuple(sorted((*blocks[index].nodeids, nodeid)))
        blocks[index] = blocks[index]._replace(nodeids=nodeids)
    occupied = [block for block in blocks if block.nodeids]
    if not occupied:
        return [leftovers]
    return sorted(occupied, key=lambda block: block.nodeids)


def _choose_block(state: ClusterData, nodeid: int, blocks: Sequence[OrderBlock]) -> int:
    """Return the index of the block for a node without a membership. The last block is for nodes that fit no other."""
    latest = state.deliveries.get_latest(nodeid)
    former_membership = latest.item.membership if latest else None
    if former_membership is None or not former_membership.members:
        return 0  # The former peers are unknown, so the node is placed in the largest block.
    former_peers = set(former_membership.members)
    for index, block in enumerate(blocks):
        if former_peers.intersection(block.nodeids):
            return index
    return len(blocks) - 1


def _group_members(state: ClusterData) -> list[OrderBlock]:
    """Return a block for each current membership. A newer membership takes its members from the older ones."""
    memberships_by_node = {}
    for nodeid in state.nodes:
        if membership := state.deliveries.get_membership(nodeid):
            memberships_by_node[nodeid] = membership
    distinct = {membership.event_id: membership for membership in memberships_by_node.values()}
    newest_first = sorted(distinct.values(), key=lambda membership: membership.event_id, reverse=True)
    unassigned = set(memberships_by_node)
    blocks = []
    for membership in newest_first:
        installed = {nodeid for nodeid in unassigned if memberships_by_node[nodeid] is membership}
        listed = unassigned.intersection(membership.members)
        about_to_install = {nodeid for nodeid in listed if not _has_skipped(state, nodeid, membership.ring_id)}
        nodeids = installed | about_to_install
        if nodeids:
            blocks.append(OrderBlock(membership, tuple(sorted(nodeids))))
            unassigned -= nodeids
    return blocks


def _has_skipped(state: ClusterData, nodeid: int, ring_id: RingId) -> bool:
    """Return whether a simulated node has moved on to a later ring without installing the membership of this one."""
    latest_ring = state.nodes[nodeid].ring_id
    installed_ring = state.nodes[nodeid].members_ring_id
    if not state.is_simulated or latest_ring is None or installed_ring is None:
        return False
    return installed_ring.seq < ring_id.seq < latest_ring.seq
