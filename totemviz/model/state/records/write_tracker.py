"""Follows each write to /etc/pve through the events of pmxcfs, Totem, and the disks.

One *write* consists of several operations, or *changes*, such as creating a temporary file and renaming it. Each
operation passes through the stages of `WriteStage`.

A run can contain thousands of writes, and many copies of the state are kept for stepping backward. The tracker
therefore uses copy-on-write: `copy` duplicates only a few dicts, and a write is duplicated when one copy changes it.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from totemviz.events import events as ev
from totemviz.model.copying import copy_with_fields
from totemviz.model.state.records.file_trees import Replica
from totemviz.model.state.records.writes import (
    REMOVING_OPERATIONS,
    WHOLE_WRITE,
    FileOperationProgress,
    WriteProgress,
    WriteStage,
    WriteStageRecord,
)
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.totem import effects as totem

_STORAGE_LOCK_PREFIX = "priv/lock/storage-"


class _ChangeRef(NamedTuple):
    """A reference to an operation, by the number of its write and its position in `WriteProgress.changes`."""

    write: int
    change: int


_Refs = tuple[_ChangeRef, ...]


class WriteTracker:
    """Tracks the progress of each write to /etc/pve. `ClusterState` calls its methods as it applies events.

    Attributes:
        writes: The writes that the user or the scenario started, by number.
        last_step: The most recent stage that any write reached, or None if there was none.
        latest_stages: The most recent record of each stage on each node, by (node ID, stage).
    """

    def __init__(self) -> None:
        self.writes: dict[int, WriteProgress] = {}
        self.last_step: WriteStageRecord | None = None
        self.latest_stages: dict[tuple[int, WriteStage], WriteStageRecord] = {}
        self._unshared_writes: set[int] = set()
        """The numbers of the writes that no other tracker shares. These writes can be modified in place."""
        # Each layer has its own ID for an operation, so the operation moves from one table to the next.
        self._by_call: dict[tuple[int, int], _Refs] = {}
        """The operations by (node ID, ID of the system call)."""
        self._by_count: dict[tuple[int, int], _Refs] = {}
        """The operations by (node ID, pmxcfs message count)."""
        self._by_send_event: dict[ev.EventId, _Refs] = {}
        """The operations that Totem hasn't accepted yet, by the ID of the event in which pmxcfs last sent them."""
        self._by_queue_number: dict[tuple[int, int], _Refs] = {}
        """The operations in Totem's send queue, by (node ID, `MessageSubmitted.number`)."""
        self._by_seq: dict[tuple[totem.RingId | None, int], _Refs] = {}
        """The operations by (ring ID, sequence number of their packet)."""
        self._unsynced: dict[int, _Refs] = {}
        """The operations that each node has applied, but that aren't on its disk yet."""

    def copy(self) -> WriteTracker:
        """Return an independent copy. Both trackers share each write until one of them changes it."""
        self._unshared_writes = set()
        return copy_with_fields(self)

    def _get_mutable_write(self, number: int) -> WriteProgress:
        """Return a write that is safe to modify, copying it first if it is shared with another tracker."""
        write = self.writes[number]
        if number not in self._unshared_writes:
            self._unshared_writes.add(number)
            write = msgspec.structs.replace(write, changes=[change.copy() for change in write.changes])
            self.writes[number] = write
        return write

    def _get_change(self, ref: _ChangeRef) -> FileOperationProgress:
        return self.writes[ref.write].changes[ref.change]

    def _get_mutable_change(self, ref: _ChangeRef) -> FileOperationProgress:
        return self._get_mutable_write(ref.write).changes[ref.change]

    def _record_stage(self, event: ev.Event, stage: WriteStage, refs: Sequence[_ChangeRef]) -> None:
        """Record that the last operation in `refs` has reached a stage. If `refs` is empty, do nothing."""
        if refs:
            last = refs[-1]
            self.last_step = WriteStageRecord(event.id, stage, event.node, last.write, last.change)
            self.latest_stages[event.node, stage] = self.last_step

    # From the system call to the multicast

    def on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        """Start tracking a write, unless it comes from a background service such as HA."""
        if body.is_requested:
            write = WriteProgress(body.write, event.node, body.path, event.time_ns, content=body.content)
            self.writes[body.write] = write
            self._unshared_writes.add(body.write)

    def _find_reservation(self, nodeid: int) -> WriteProgress | None:
        """Return the latest write on a node if it reserves a VMID, and otherwise None."""
        latest = next((write for write in reversed(self.writes.values()) if write.node == nodeid), None)
        return latest if latest is not None and latest.is_reservation else None

    def on_system_call_made(self, event: ev.Event, body: ev.SystemCallMade) -> None:
        """Add a client's system call to its write as a new operation, or record that it waits for a storage lock."""
        if body.is_requested:
            changes = self._get_mutable_write(body.write).changes
            self._by_call[event.node, body.call_id] = (_ChangeRef(body.write, len(changes)),)
            changes.append(FileOperationProgress(body.operation, body.path))
        elif body.path.startswith(_STORAGE_LOCK_PREFIX) and body.operation != "delete":
            reservation = self._find_reservation(event.node)
            if reservation is not None:
                is_waiting = body.operation == "mtime"  # A waiting command sets the lock's mtime to test for expiry.
                self._get_mutable_write(reservation.write).awaited_lock = body.path if is_waiting else ""

    def on_fuse_called(self, event: ev.Event, body: pmxcfs.FuseCalled) -> None:
        """Rename a tracked `write` operation to `truncate` if pmxcfs received it without data. Ignore other calls."""
        if body.operation == "write" and not body.size:  # pmxcfs replicates a truncation as a write without data.
            for ref in self._by_call.get((event.node, body.call_id), ()):
                self._get_mutable_change(ref).operation = "truncate"

    def on_change_queued(self, event: ev.Event, body: pmxcfs.ChangeQueued) -> None:
        """Record that pmxcfs has queued the message of an operation, which is the stage `CALLED`."""
        refs = self._by_call.get((event.node, body.call_id), ())
        _set_or_remove(self._by_count, (event.node, body.count), refs)
        _set_or_remove(self._by_send_event, event.id, refs)
        self._record_stage(event, WriteStage.CALLED, refs)

    def record_retry(self, event: ev.Event) -> None:
        """Keep tracking an operation when a timer expires and pmxcfs retries sending it to corosync."""
        refs = self._by_send_event.pop(event.cause, ())
        _set_or_remove(self._by_send_event, event.id, refs)

    def record_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        """Record the stage `QUEUED`, in which the message of a write's operation waits in Totem for the token."""
        refs = self._by_send_event.pop(event.cause, ())
        _set_or_remove(self._by_queue_number, (event.node, body.number), refs)
        for ref in refs:
            self._get_mutable_change(ref).submitted_ns = event.time_ns
        self._record_stage(event, WriteStage.QUEUED, refs)

    def record_ordered(self, event: ev.Event, body: totem.MessageOrdered, ring_id: totem.RingId | None) -> None:
        """Store the sequence number and the time in each tracked operation that the newly numbered packet carries.

        `ring_id` is the sender's ring, or None if it is unknown.
        """
        refs: list[_ChangeRef] = []
        for number in body.numbers:
            refs += self._by_queue_number.pop((event.node, number), ())
        _set_or_remove(self._by_seq, (ring_id, body.seq), refs)
        for ref in refs:
            change = self._get_mutable_change(ref)
            change.ring_id = ring_id
            change.seq = body.seq
            change.ordered_ns = event.time_ns

    def record_multicast(self, event: ev.Event, body: totem.MessagesMulticast, ring_id: totem.RingId | None) -> None:
        """Record the stage `SENT` for the operations whose messages the event's node has just multicast.

        `ring_id` is the sender's ring, or None if it is unknown.
        """
        refs = [ref for seq in body.seqs for ref in self._by_seq.get((ring_id, seq), ())]
        self._record_stage(event, WriteStage.SENT, refs)

    # Lookups

    def find_changes_in_packet(
        self, ring_id: totem.RingId | None, seq: int
    ) -> list[tuple[WriteProgress, FileOperationProgress]]:
        """Return a (write, operation) pair for each operation whose message ends in the packet `seq` of a ring.

        The list is empty if the packet carries no tracked write.
        """
        return [(self.writes[ref.write], self._get_change(ref)) for ref in self._by_seq.get((ring_id, seq), ())]

    def find_changes_by_count(self, nodeid: int, count: int) -> list[tuple[WriteProgress, int]]:
        """Return the write and the index in its `changes` for the message that a node's pmxcfs numbered `count`.

        The list is empty if the message doesn't belong to a tracked write.
        """
        return [(self.writes[ref.write], ref.change) for ref in self._by_count.get((nodeid, count), ())]

    # From the delivery to the disk

    def record_delivered(self, event: ev.Event, body: totem.PacketDelivered, *, has_receiver: bool) -> None:
        """Record the stage `DELIVERED` on the event's node for the operations that the delivered packet carries.

        `has_receiver` says whether the node's pmxcfs is in its group. If it isn't, the operations skip the node.
        """
        refs = self._by_seq.get((body.ring_id, body.seq), ())
        if not has_receiver:
            for ref in refs:
                self._get_mutable_change(ref).skipped[event.node] = event.time_ns
            return
        for ref in refs:
            self._get_mutable_change(ref).delivered[event.node] = event.time_ns
        self._record_stage(event, WriteStage.DELIVERED, refs)

    def record_applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        """Record the stage `APPLIED`, in which the event's node has applied an operation to its in-memory /etc/pve."""
        refs = self._by_count.get((body.nodeid, body.count), ())
        for ref in refs:
            change = self._get_mutable_change(ref)
            change.applied[event.node] = event.time_ns
            change.lost.pop(event.node, None)  # The node might have loaded its tree before the operation reached it.
            change.version = body.version
            change.versions[event.node] = body.version
            change.result = body.result
            if not change.failed:
                self._add_unsynced(event.node, ref)
        self._record_stage(event, WriteStage.APPLIED, refs)

    def _add_unsynced(self, nodeid: int, ref: _ChangeRef) -> None:
        self._unsynced[nodeid] = (*self._unsynced.get(nodeid, ()), ref)

    def record_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
        """Record the stage `CACHED` on the event's node, where SQLite has written an operation to the page cache."""
        unsynced = self._unsynced.get(event.node, ())
        if not unsynced:
            return
        latest_change = self._get_change(unsynced[-1])
        if latest_change.get_version(event.node) == body.version:  # Otherwise, the commit is for an untracked write.
            self._record_stage(event, WriteStage.CACHED, unsynced)

    def record_commit_failed(self, event: ev.Event, committed_version: int) -> None:
        """Record that no flush can make the operations after `committed_version` durable on the event's node."""
        committed, _ = self._split_unsynced(event.node, committed_version)
        _set_or_remove(self._unsynced, event.node, committed)

    def _split_unsynced(self, nodeid: int, version: int) -> tuple[list[_ChangeRef], list[_ChangeRef]]:
        """Split the operations that aren't on a node's disk yet into those up to `version` and those after it."""
        covered = []
        later = []
        for ref in self._unsynced.get(nodeid, ()):
            if self._get_change(ref).get_version(nodeid) <= version:
                covered.append(ref)
            else:
                later.append(ref)
        return covered, later

    def record_sync_started(self, event: ev.Event) -> None:
        """Record that an fsync has begun on the event's node, by setting `last_step` to the stage `SYNCING`.

        Nothing changes if all tracked operations that the node has applied are already on its disk.
        """
        self._record_stage(event, WriteStage.SYNCING, self._unsynced.get(event.node, ()))

    def record_synced(self, event: ev.Event, version: int) -> None:
        """Record that the operations up to a version of /etc/pve are now durable on the disk of the event's node."""
        durable, later = self._split_unsynced(event.node, version)
        for ref in durable:
            self._get_mutable_change(ref).durable[event.node] = event.time_ns
        _set_or_remove(self._unsynced, event.node, later)
        self._record_stage(event, WriteStage.DURABLE, durable)

    # Restarts and resyncs

    def record_tree_replaced(self, event: ev.Event, rows: Sequence[TreeEntry]) -> None:
        """Update all writes after the event's node replaced its /etc/pve with the leader's copy or its own saved copy.

        The node can gain writes that it never received as messages, and it can lose writes that it did receive.

        `rows` has all entries of the new tree.
        """
        entries = Replica(rows).entries
        for write in self.writes.values():
            if not write.changes:
                continue
            last_change = write.changes[-1]
            if last_change.was_applied and not last_change.failed:
                self._compare_with_entry(event, write, entries.get(write.path))

    def _compare_with_entry(self, event: ev.Event, write: WriteProgress, entry: TreeEntry | None) -> None:
        """Record whether the event's node has a write, given the `entry` that its new tree has at the write's path."""
        if entry is None:
            if write.operation in REMOVING_OPERATIONS:
                self._record_copied(event, write.write)
            elif write.changes[-1].operation != "delete":
                self._record_lost(event, write.write, kept=())
            return
        # A final `delete` might only remove a lock, so the entry comes from the last operation that isn't a `delete`.
        indexes = [index for index, change in enumerate(write.changes) if change.operation != "delete"]
        final_index = max(indexes, default=0)
        final_version = write.changes[final_index].version
        if entry.version == final_version and entry.writer == write.node:
            self._record_copied(event, write.write)
        elif entry.version <= final_version:  # Otherwise, the file was overwritten, so this write no longer matters.
            kept = [index for index in range(final_index) if write.changes[index].version == entry.version]
            self._record_lost(event, write.write, kept)

    def _record_copied(self, event: ev.Event, number: int) -> None:
        """Record that the event's node has a write's result, even if it never applied the operations itself."""
        node = event.node
        for index, change in enumerate(self._get_mutable_write(number).changes):
            if node not in change.applied:
                change.applied[node] = event.time_ns
                change.copied[node] = event.time_ns
                change.lost.pop(node, None)
                change.versions.pop(node, None)
                self._add_unsynced(node, _ChangeRef(number, index))

    def _record_lost(self, event: ev.Event, number: int, kept: Sequence[int]) -> None:
        """Record that the event's node lacks the operations of a write, except those with the indexes in `kept`."""
        node = event.node
        for index, change in enumerate(self._get_mutable_write(number).changes):
            if index not in kept:
                change.lost.setdefault(node, event.time_ns)
                change.applied.pop(node, None)
                change.durable.pop(node, None)
        of_other_writes = [ref for ref in self._unsynced.get(node, ()) if ref.write != number]
        _set_or_remove(self._unsynced, node, of_other_writes)

    # The reply

    def on_fuse_reply(self, event: ev.Event, body: pmxcfs.FuseReply) -> None:
        """Record the result that pmxcfs returned to the client, unless the operation already has a result."""
        for ref in self._by_call.pop((event.node, body.call_id), ()):
            if self._get_change(ref).result is None:
                self._get_mutable_change(ref).result = body.result
            if body.result == -Errno.EIO:
                self._get_mutable_change(ref).is_unconfirmed = True

    def on_write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        """Record the end time and the result of a write, which is the stage `FINISHED`."""
        if body.is_requested:
            write = self._get_mutable_write(body.write)
            write.finished_ns = event.time_ns
            write.result = body.result
            self._record_stage(event, WriteStage.FINISHED, [_ChangeRef(body.write, WHOLE_WRITE)])


def _set_or_remove[Key](table: dict[Key, _Refs], key: Key, refs: Sequence[_ChangeRef]) -> None:
    """Store operations under a key. Any earlier entry is replaced or removed, because IDs can be reused."""
    if refs:
        table[key] = tuple(refs)
    else:
        table.pop(key, None)
