"""Whether a change to /etc/pve has reached the disks, or is still on its way there."""

from __future__ import annotations

from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.writes import FileOperationProgress


def is_only_cached(change: FileOperationProgress, node: NodeSnapshot) -> bool:
    """Return whether a node has a change in its page cache, which Linux flushes even if pmxcfs stops."""
    nodeid = node.info.nodeid
    if node.is_powered_off or nodeid not in change.applied or nodeid in change.durable:
        return False
    return change.get_version(nodeid) <= node.committed_version


def is_flush_pending(change: FileOperationProgress, node: NodeSnapshot) -> bool:
    """Return whether a change has yet to reach the disk of a node that is in the writer's membership, and still can."""
    is_on_its_way = node.replicates_files and node.info.nodeid not in change.durable
    return is_on_its_way or is_only_cached(change, node)


def is_safe_everywhere(state: ClusterData, change: FileOperationProgress) -> bool:
    """Return whether every disk has a change. Without total order, an older change might have undone it."""
    return change.durable.keys() >= state.nodes.keys() and state.deliveries.conflict is None
