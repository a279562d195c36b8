"""Updates the cluster state for events about pmxcfs, config.db, and the disks.

A change to /etc/pve is *applied* when it is in pmxcfs's memory, *committed* when SQLite has written it to the page
cache, and *durable* when it is on the disk. SQLite writes each change to its write-ahead log (WAL) first.
"""

from totemviz.events import events as ev
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.node import JOINED_MODES, NodeSnapshot
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.sentinels import NO_TIME

# pmxcfs


def on_dfsm_mode_changed(state: ClusterData, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
    """Record the mode in which pmxcfs replicates /etc/pve. After a failure, an uncommitted change stays in memory."""
    node = state.get_or_add_node(event)
    if body.machine != "dcdb":  # The other state machine replicates status data instead of files.
        return
    if node.dcdb_mode == "DISCONNECTED" and body.mode in JOINED_MODES:
        return  # pmxcfs was blocked, and is still handling what it received before corosync exited.
    node.dcdb_mode = body.mode
    if body.mode == "ERROR":
        state.write_tracker.record_commit_failed(event, node.committed_version)
        state.databases.record_rolled_back(event.node)


def on_change_applied(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
    """Record that pmxcfs has applied a change to its replica in memory."""
    state.get_or_add_node(event).version = body.version
    state.write_tracker.record_applied(event, body)
    if body.entry is not None or body.gone:
        state.databases.record_applied(event.node, body)


def on_tree_loaded(state: ClusterData, event: ev.Event, body: pmxcfs.TreeLoaded) -> None:
    """Record the tree that pmxcfs loaded. After a boot, the page cache is empty, so the same tree is on the disk."""
    has_booted = event.node not in state.databases.cached
    _record_database(state, event, body)
    state.databases.record_tree(event.node, body.rows)
    if has_booted:
        state.databases.record_flushed(event.node)


def _record_database(state: ClusterData, event: ev.Event, body: pmxcfs.TreeLoaded | pmxcfs.ChangeCommitted) -> None:
    """Record the version in config.db. If the event has a whole tree, also record which writes were gained or lost."""
    node = state.get_or_add_node(event)
    node.version = body.version
    node.committed_version = body.version
    if body.rows:
        state.write_tracker.record_tree_replaced(event, body.rows)


def on_change_committed(state: ClusterData, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
    """Record that pmxcfs has written a change or the leader's tree to config.db."""
    node = state.get_or_add_node(event)
    if body.version != node.durable_version:
        state.write_tracker.record_committed(event, body)
    _record_database(state, event, body)
    has_whole_tree = bool(body.rows)
    if not has_whole_tree:
        state.databases.record_committed(event.node)
        return
    state.databases.record_tree(event.node, body.rows)
    if state.syncs_every_commit(event.node):
        _mark_durable(state, event, node)  # The fsync completed before the new version was reported.
        state.databases.record_flushed(event.node)


# The page cache


def _is_wal(file_name: str) -> bool:
    return file_name.endswith("-wal")


def on_file_read(state: ClusterData, event: ev.Event, body: ev.FileRead) -> None:
    """Record what the node's client has read."""
    state.get_or_add_node(event).last_read = event


def on_disk_io(state: ClusterData, event: ev.Event, body: pmxcfs.DiskIo) -> None:
    """Record how far SQLite has filled its write-ahead log."""
    node = state.get_or_add_node(event)
    node.last_disk_io_ns = event.time_ns
    is_wal = _is_wal(body.file)
    node.last_wrote_wal = is_wal
    node.only_wal_header_written = is_wal and body.offset == 0
    if is_wal and body.op != "sync":
        node.wal_pages = body.wal_pages


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Show the log that a disk fault assumes at the fault's own step. pmxcfs writes those pages a moment later."""
    if body.assumption == "full_wal":
        state.get_or_add_node(event).wal_pages = pmxcfs.CHECKPOINT_PAGES - 1


def on_fsync_started(state: ClusterData, event: ev.Event, body: ev.FsyncStarted) -> None:
    """Record that an fsync has begun. If pmxcfs called it, its writes reach `WriteStage.SYNCING`."""
    state.get_or_add_node(event).fsync_since_ns = event.time_ns
    if body.process == "pmxcfs":
        state.write_tracker.record_sync_started(event)
    if _is_wal(body.file) and not state.nodes[event.node].only_wal_header_written:
        state.databases.record_committed(event.node)  # SQLite writes the transaction before it calls fsync.


def on_fsync_finished(state: ClusterData, event: ev.Event, body: ev.FsyncFinished) -> None:
    """Record the end of an fsync, and the changes that it has made durable."""
    node = state.get_or_add_node(event)
    node.fsync_since_ns = NO_TIME
    node.last_fsync_ns = body.took_ns
    if node.ignores_fsync or node.only_wal_header_written:
        return
    if body.process == "pmxcfs":
        _mark_durable(state, event, node)
    if _is_wal(body.file):
        state.databases.record_flushed(event.node)


def on_disk_written_back(state: ClusterData, event: ev.Event, body: ev.DiskWrittenBack) -> None:
    """Mark the node's changes as durable if Linux has flushed the write-ahead log."""
    if not any(_is_wal(name) for name in body.files):
        return
    node = state.get_or_add_node(event)
    node.durable_version = node.committed_version  # SQLite might still be writing a later change.
    state.databases.record_flushed(event.node)
    state.write_tracker.record_synced(event, node.durable_version)


def _mark_durable(state: ClusterData, event: ev.Event, node: NodeSnapshot) -> None:
    has_commit_failed = node.dcdb_mode == "ERROR"  # The latest version then exists only in memory.
    node.durable_version = node.committed_version if has_commit_failed else node.version
    state.write_tracker.record_synced(event, node.durable_version)


def on_node_powered_off(state: ClusterData, event: ev.Event, body: ev.Body) -> None:
    """Erase the page cache."""
    state.databases.record_power_lost(event.node)


on_node_fenced = on_node_powered_off

# The disk


def on_disk_changed(state: ClusterData, event: ev.Event, body: ev.DiskChanged) -> None:
    """Record the disk's profile."""
    node = state.get_or_add_node(event)
    if body.profile != node.disk:
        node.disk = body.profile
        node.last_fsync_ns = NO_TIME


def on_disk_faulted(state: ClusterData, event: ev.Event, body: ev.DiskFaulted) -> None:
    """Record that the disk ignores fsync, if that is the fault.

    This is stored separately because the disk's status reports only its worst fault.
    """
    if body.fault == "lies":  # The disk confirms an fsync without storing the data.
        state.get_or_add_node(event).ignores_fsync = True


def on_disk_repaired(state: ClusterData, event: ev.Event, body: ev.DiskRepaired) -> None:
    """Record that fsync works again."""
    state.get_or_add_node(event).ignores_fsync = False
