"""Reads the watched line from the three places where a node stores it: pmxcfs, the page cache, and the disk."""

from typing import NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.state.queries.followed_writes import list_recent_writes
from totemviz.model.state.queries.watched_values import read_from_tree, read_watched_value
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.watched_line import Presence, WatchedLine, WatchedValue
from totemviz.sentinels import NO_NODE


class StoredValues(NamedTuple):
    """The value of the watched line in one node's memory, page cache, and disk.

    An unavailable value has `Presence.UNKNOWN`. Only a new value has a `writer`. A value is new if the latest write
    produced it, or if a recent write produced it and it hasn't reached the node's disk.

    Attributes:
        memory: What a client reads from pmxcfs.
        cache: What a restarted pmxcfs would load.
        disk: What the node would load after a power failure.
    """

    memory: WatchedValue
    cache: WatchedValue
    disk: WatchedValue

    @property
    def is_unflushed(self) -> bool:
        """Whether the value in the page cache is known to differ from the value on the disk."""
        is_known = Presence.UNKNOWN not in (self.cache.presence, self.disk.presence)
        differs = (self.cache.presence, self.cache.text) != (self.disk.presence, self.disk.text)
        return is_known and differs


def read_stored_values(state: ClusterData, nodeid: int, line: WatchedLine) -> StoredValues:
    """Return the values of `line` on a node. For a recording, the page cache and the disk are unknown."""
    memory = read_watched_value(state, nodeid, line)
    cache = read_from_tree(state, state.databases.cached.get(nodeid), line)
    disk = read_from_tree(state, state.databases.on_disk.get(nodeid), line)
    if not state.is_simulated:
        return StoredValues(memory, cache, disk)
    if state.spans.get_state(nodeid, Part.PMXCFS) is State.PMXCFS_DOWN:  # The process might still be exiting.
        memory = WatchedValue(Presence.UNKNOWN)
    node = state.nodes[nodeid]
    is_committing = node.is_in_fsync and not node.only_wal_header_written
    if node.dcdb_mode == "UPDATE" and is_committing:  # pmxcfs reports the leader's tree only after the fsync.
        cache = WatchedValue(Presence.UNKNOWN)
    written = _list_written_values(state, line)
    latest_written = written[0] if written else None

    def keep_writer_if_new(value: WatchedValue) -> WatchedValue:
        is_recent_and_unflushed = value in written and value != disk
        is_new = value == latest_written or is_recent_and_unflushed
        return value if is_new else value._replace(writer=NO_NODE)

    return StoredValues(keep_writer_if_new(memory), keep_writer_if_new(cache), keep_writer_if_new(disk))


def _list_written_values(state: ClusterData, line: WatchedLine) -> list[WatchedValue]:
    """Return the values that the recent writes assigned to `line`, newest first."""
    writes = (write for write in list_recent_writes(state) if line.matches(write.path))
    return [line.select(write.content)._replace(writer=write.node) for write in writes]
