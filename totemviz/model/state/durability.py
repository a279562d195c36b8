"""Whether a change to /etc/pve has reached the disks, or is still on its way there."""

from __future__ import annotations

from itertools import islice

from totemviz.events.message_contents import Purpose, has_purpose
from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.multicasts import MessageKey
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.writes import FileOperationProgress, WriteProgress
from totemviz.units import SECOND

MAX_FLUSH_WAIT_NS = 40 * SECOND
"""How long a write is tracked after it returns. Linux flushes the data within this time unless a disk is faulty."""

_MAX_FOLLOWED_WRITES = 4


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


def is_overwritten(state: ClusterData, write: WriteProgress, nodeid: int) -> bool:
    """Return whether a node has applied a write to a file, and now has a later version of that file."""
    change = write.find_final_change()
    replica = state.files.replicas.get(nodeid)
    if write.operation != "write" or change is None or replica is None or nodeid not in change.applied:
        return False
    entry = replica.entries.get(write.path)
    return entry is not None and entry.version > change.get_version(nodeid)


def is_background(state: ClusterData, write: WriteProgress) -> bool:
    """Return whether a write belongs to a series started by an earlier action. Stepping skips these writes."""
    return write.started_ns > state.last_intervention_ns


def is_from_user(state: ClusterData, key: MessageKey) -> bool:
    """Return whether a message results from a user action rather than from background traffic."""
    if changes := state.write_tracker.find_changes_in_packet(*key):
        return not all(is_background(state, write) for write, _ in changes)
    sent = state.deliveries.find_message(*key)
    return sent is not None and has_purpose(sent.contents, Purpose.TEST_MESSAGE)


def find_current_write(state: ClusterData) -> WriteProgress | None:
    """Return the write that the latest event advanced. Fall back to the most recently active write, or to None."""
    if state.write_step is not None:
        return state.writes[state.write_step.write]
    latest = islice(reversed(state.writes.values()), _MAX_FOLLOWED_WRITES)

    def rank(write: WriteProgress) -> tuple[int, ...]:
        return write.finished_ns < 0, write.finished_ns, write.node == state.token.node

    return max(latest, key=rank, default=None)


def list_followed_writes(state: ClusterData, *, awaits_flush: bool = False) -> list[WriteProgress]:
    """Return the recent writes that haven't returned. With `awaits_flush`, add those that aren't on all disks yet."""
    latest = islice(reversed(state.writes.values()), _MAX_FOLLOWED_WRITES)
    own = (write for write in latest if not is_background(state, write))
    return [write for write in own if write.finished_ns < 0 or (awaits_flush and _awaits_flush(state, write))]


def _awaits_flush(state: ClusterData, write: WriteProgress) -> bool:
    if write.failed or not write.changes or state.time_ns - write.finished_ns >= MAX_FLUSH_WAIT_NS:
        return False
    change = write.changes[-1]
    members = (state.nodes[nodeid] for nodeid in state.nodes[write.node].members if nodeid not in change.lost)
    return any(is_flush_pending(change, node) for node in members if node.pmxcfs_alive)
