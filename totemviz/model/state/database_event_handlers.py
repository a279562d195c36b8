"""Updates the copies of config.db in the cluster state. Only a simulation has these events.

`ClusterState` calls these handlers after `storage_event_handlers`.
"""

from __future__ import annotations

from totemviz.events import events as ev
from totemviz.model.state.cluster_data import ClusterData
from totemviz.protocols.pmxcfs import effects as pmxcfs

# The page cache


def on_tree_loaded(state: ClusterData, event: ev.Event, body: pmxcfs.TreeLoaded) -> None:
    """Record the tree that pmxcfs loaded. After a boot, the page cache is empty, so the same tree is on the disk."""
    has_booted = event.node not in state.databases.cached
    state.databases.record_tree(event.node, body.rows)
    if has_booted:
        state.databases.record_flushed(event.node)


def on_change_applied(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
    """Record a change as pending until SQLite has written it."""
    if body.entry is not None or body.gone:
        state.databases.record_applied(event.node, body)


def on_dfsm_mode_changed(state: ClusterData, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
    """Discard a change that SQLite has failed to write."""
    if body.mode == "ERROR":
        state.databases.record_rolled_back(event.node)


def on_change_committed(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
    """Record that a change or the leader's tree has been written to the page cache."""
    if not body.rows:
        state.databases.record_committed(event.node)
        return
    state.databases.record_tree(event.node, body.rows)
    if state.syncs_every_commit(event.node):  # The fsync came before the tree was reported.
        state.databases.record_flushed(event.node)


def on_fsync_started(state: ClusterData, event: ev.Event, body: ev.FsyncStarted) -> None:
    """Record that the page cache has the transaction, because SQLite writes it before it calls fsync."""
    if _covers_changes(state, event.node, body.file):
        state.databases.record_committed(event.node)


def on_node_powered_off(state: ClusterData, event: ev.Event, body: ev.Body) -> None:
    """Erase the page cache."""
    state.databases.record_power_lost(event.node)


on_node_fenced = on_node_powered_off

# The disk


def on_fsync_finished(state: ClusterData, event: ev.Event, body: ev.FsyncFinished) -> None:
    """Record that the cached changes have been flushed to disk, unless the disk ignores fsync."""
    if _covers_changes(state, event.node, body.file) and not state.nodes[event.node].ignores_fsync:
        state.databases.record_flushed(event.node)


def on_disk_written_back(state: ClusterData, event: ev.Event, body: ev.DiskWrittenBack) -> None:
    """Record that Linux has flushed the write-ahead log."""
    if any(name.endswith("-wal") for name in body.files):
        state.databases.record_flushed(event.node)


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """After a power loss with torn writes, mark the disk's contents as unknown until the next boot."""
    if body.action == "power_loss" and body.arguments.get("torn_writes"):
        state.databases.on_disk.pop(event.node, None)


def _covers_changes(state: ClusterData, nodeid: int, file: str) -> bool:
    return file.endswith("-wal") and not state.nodes[nodeid].only_wal_header_written
