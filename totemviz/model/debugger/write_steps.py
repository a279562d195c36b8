"""The stages of a write to /etc/pve at which stepping stops.

A save takes three messages, each of which passes through the same stages on every node. Stepping follows only the
message with the content in detail, and only on the client's node. The other nodes share one step.
"""

from __future__ import annotations

from collections.abc import Collection

from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.writes import FileOperationProgress, WriteProgress, WriteStage

_PREPARATIONS = ("create", "truncate")


def is_followed_in_detail(write: WriteProgress, change: FileOperationProgress) -> bool:
    """Return whether `change` is the write's main operation, which carries the content if there is any."""
    return change.operation == write.operation


def is_at_write_stop(state: ClusterState) -> bool:
    """Return whether the latest event took a write to a stage at which stepping stops."""
    step = state.write_step
    if step is None:
        return False
    if step.stage in (WriteStage.SENT, WriteStage.FINISHED):
        return True
    write = state.writes[step.write]
    change = write.changes[step.change]
    if change.operation in _PREPARATIONS:
        return False
    if step.stage is WriteStage.DURABLE:
        return change in write.list_effective_changes() and _has_all_members(state, step.node, change.durable)
    if step.node == write.node:
        return is_followed_in_detail(write, change)
    version = change.get_version(step.node)
    stored = [nodeid for nodeid in change.applied if state.nodes[nodeid].committed_version >= version]
    return step.stage is WriteStage.CACHED and _has_all_members(state, step.node, [*stored, write.node])


def _has_all_members(state: ClusterState, nodeid: int, done: Collection[int]) -> bool:
    """Return whether `done` contains every member of the node's ring that is running pmxcfs."""
    return all(member in done for member in state.nodes[nodeid].members if state.nodes[member].pmxcfs_alive)
