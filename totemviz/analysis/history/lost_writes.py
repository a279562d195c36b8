"""Detection of the events at which `ClusterState` marks a user's write as lost."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.pmxcfs.effects import ChangeCommitted, TreeLoaded
from totemviz.state.cluster import ClusterState
from totemviz.state.files import StoredWrite
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline


class LostWriteFinder:
    """Finds the successful writes that no node has anymore.

    This requires the full cluster state, which is too slow to maintain for every run. A write is safe while the node
    that made it still has it, so the finder applies events only after such a node has lost or replaced its tree.
    """

    def __init__(self, timeline: Timeline) -> None:
        self._timeline, self._state = timeline, ClusterState()
        self._writers: set[int] = set()
        self._is_at_risk = False
        self._last_sync_id = -1
        self._drops: dict[int, ev.Event] = {}
        """For each write that no node has, the event in which the last node dropped it."""
        self._lies: dict[int, ev.Event] = {}
        """For each node, the latest fault that made its disk skip syncs."""
        self._skipped_syncs: dict[int, ev.Event] = {}
        """For each write that an fsync should have saved, the disk fault that made the disk skip the fsync."""

    def add_write(self, nodeid: int) -> None:
        """Record that a user's write has succeeded on a node."""
        self._writers.add(nodeid)

    def add_dropped_tree(self, event: ev.Event) -> None:
        """Record that pmxcfs on the event's node was killed, or has adopted the tree of another node."""
        self._is_at_risk |= event.node in self._writers
        self.add_sync(event.id)  # If no other node has the write, it is lost without any synchronization.

    def add_sync(self, event_id: int) -> None:
        """Record an event, such as a synchronization, that makes `ClusterState` check for lost writes."""
        self._last_sync_id = event_id if self._is_at_risk else -1

    def find_losses(self, end_id: int) -> Iterator[tuple[StoredWrite, ev.Event, ev.Event | None]]:
        """Yield the writes that were marked as lost before the event `end_id` and haven't been yielded yet.

        Each item contains the write, the event in which the last node dropped it, and the disk fault that caused its
        fsync to be skipped (or None).
        """
        state, files = self._state, self._state.files
        while state.event_id + 1 < end_id and (state.event_id < self._last_sync_id or files.unchecked):
            self._apply(event := self._timeline[state.event_id + 1])
            for write in files.lost_writes if self._drops else ():
                if write.lost_ns == event.time_ns and write.write in self._drops:
                    yield write, self._drops.pop(write.write), self._skipped_syncs.get(write.write)

    def _apply(self, event: ev.Event) -> None:
        self._state.apply(event)
        stored, node = self._state.files.stored, self._state.nodes.get(event.node)
        match event.body:
            case ev.ProcessKilled() | ev.NodePoweredOff() | ChangeCommitted() | TreeLoaded():
                missing = (number for number, write in stored.items() if not write.holders)
                self._drops = {number: self._drops.get(number, event) for number in missing}
            case ev.DiskFaulted(fault="lies"):
                self._lies[event.node] = event
            case ev.FsyncFinished(process="pmxcfs") if node and node.disk_fault == "lies":
                held = (number for number, write in stored.items() if event.node in write.holders)
                if not node.only_wal_header_written:
                    self._skipped_syncs |= dict.fromkeys(held, self._lies[event.node])
