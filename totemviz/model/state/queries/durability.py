"""Determines whether a change to /etc/pve has reached the disks, is still pending, or has been overwritten."""

from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.writes import FileOperationProgress, WriteProgress


def is_only_cached(change: FileOperationProgress, node: NodeSnapshot) -> bool:
    """Return whether a change is in a node's page cache, but not on its disk yet."""
    nodeid = node.info.nodeid
    if node.is_powered_off or nodeid not in change.applied or nodeid in change.durable:
        return False
    return change.get_version(nodeid) <= node.committed_version


def is_flush_pending(change: FileOperationProgress, node: NodeSnapshot) -> bool:
    """Return whether a change can still reach a node's disk. The node must be in the writer's membership."""
    if node.info.nodeid in change.durable:
        return False
    # Linux flushes the page cache even if pmxcfs has left its group.
    return node.replicates_files or is_only_cached(change, node)


def is_safe_everywhere(state: ClusterData, change: FileOperationProgress) -> bool:
    """Return whether a change is known to be on the disk of every node."""
    if state.deliveries.conflict is not None:
        return False  # The nodes disagree on the order, so an older change might have undone this one.
    return all(nodeid in change.durable for nodeid in state.nodes)


def is_overwritten(state: ClusterData, write: WriteProgress, nodeid: int) -> bool:
    """Return whether a node has applied a write to a file, and now has a later version of that file."""
    change = write.find_final_change()
    if write.operation != "write" or change is None or nodeid not in change.applied:
        return False
    replica = state.files.replicas.get(nodeid)
    if replica is None:
        return False
    entry = replica.entries.get(write.path)
    return entry is not None and entry.version > change.get_version(nodeid)
