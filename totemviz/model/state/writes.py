"""The progress of each write to /etc/pve: FUSE, queued, ordered, delivered, applied, and durable.

Only writes that the user or a scenario requested are tracked. The lock renewals that HA makes on each node every 10
seconds are not.

A run can contain thousands of writes, and a cursor keeps many snapshots. The tracker therefore uses copy-on-write:
`copy` duplicates only a few dicts, and a write is duplicated when one of the copies changes it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import StrEnum

import msgspec

from totemviz.events import events as ev
from totemviz.model.state.copying import copy_with_fields
from totemviz.model.state.file_trees import Replica
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.totem import effects as totem

_RESERVED_CONFIG = b"lock: create\n"
_STORAGE_LOCK_PREFIX = "priv/lock/storage-"

REMOVING_OPERATIONS = ("delete", "rename")
"""The operations after which the path no longer exists."""


class FileOperationProgress(msgspec.Struct):
    """The progress of one replicated operation, such as a create or a rename, that is part of a write to /etc/pve.

    Times and numbers are -1 until the operation reaches the stage that sets them. Each dict maps a node ID to the
    virtual time at which the node reached the stage.

    Attributes:
        operation: The name of the operation, such as `write` or `rename`.
        path: The path that the operation applies to, which can be a lock or a temporary file.
        submitted_ns: When the message entered Totem's send queue.
        ring_id: The ring in which the message was sent, or None.
        seq: The Totem sequence number of the message.
        ordered_ns: When the message got that sequence number.
        version: The version of /etc/pve after the operation.
        result: The result of the operation, which is negative for an error number, or None if it isn't known yet.
        delivered: When corosync delivered the message to pmxcfs.
        skipped: When Totem delivered the message on a node whose pmxcfs wasn't in its group.
        applied: When pmxcfs applied the operation in memory, or got its result through a state transfer.
        copied: When a state transfer brought the result of the operation.
        durable: When the operation was safely on disk.
        lost: When a node that had the change, or should have had it, adopted a tree without it.
        versions: The version of /etc/pve (not a time) after the operation, on each node that has applied it.
    """

    operation: str
    path: str = ""
    submitted_ns: int = -1
    ring_id: totem.RingId | None = None
    seq: int = -1
    ordered_ns: int = -1
    version: int = -1
    result: int | None = None
    delivered: dict[int, int] = {}
    skipped: dict[int, int] = {}
    applied: dict[int, int] = {}
    copied: dict[int, int] = {}
    durable: dict[int, int] = {}
    lost: dict[int, int] = {}
    versions: dict[int, int] = {}

    def get_version(self, nodeid: int) -> int:
        """Return the version of /etc/pve after the operation on a node.

        It can differ from `version`, because pmxcfs postpones some messages during a synchronization, and so the nodes
        can apply them in different orders (`dfsm.c: dfsm_deliver_queue`).
        """
        return self.versions.get(nodeid, self.version)

    @property
    def is_queued(self) -> bool:
        """Whether the message is waiting in Totem's send queue."""
        return self.submitted_ns >= 0 and self.seq < 0


class WriteProgress(msgspec.Struct):
    """The progress of one write to /etc/pve, which consists of one or more replicated operations.

    Attributes:
        write: The number of the write, which counts from 1.
        node: The ID of the node on which the client runs.
        path: The path of the file, relative to /etc/pve.
        started_ns: The virtual time at which the write began.
        finished_ns: The virtual time at which the write ended, or -1 if it hasn't ended.
        result: The result, which is negative for an error number, or None if the call hasn't returned.
        changes: The operations so far, in order.
        content: The start of the bytes to write, or b"" if they aren't known in advance.
        awaited_lock: The path of the storage lock that the command has been waiting for since this write, or "".
    """

    write: int
    node: int
    path: str
    started_ns: int
    finished_ns: int = -1
    result: int | None = None
    changes: list[FileOperationProgress] = []
    content: bytes = b""
    awaited_lock: str = ""

    @property
    def is_reservation(self) -> bool:
        """Whether the write only reserves a VMID, which is the first step in creating a guest."""
        return self.content == _RESERVED_CONFIG

    @property
    def is_finished(self) -> bool:
        """Whether the write has ended, with or without success."""
        return self.finished_ns >= 0

    @property
    def failed(self) -> bool:
        """Whether the write has ended without success, because it returned an error or because its node went down."""
        return self.finished_ns >= 0 and (self.result is None or self.result < 0)

    @property
    def succeeded(self) -> bool:
        """Whether the write has returned without an error."""
        return self.finished_ns >= 0 and not self.failed

    @property
    def is_only_temporary(self) -> bool:
        """Whether the client has created a temporary file, and hasn't asked to rename it to `path`."""
        changes = [change for change in self.changes if self.uses_temporary_file(change)]
        is_created = any(change.applied and (change.result or 0) >= 0 for change in changes)
        return is_created and all(change.operation != "rename" for change in changes)

    def uses_temporary_file(self, change: FileOperationProgress) -> bool:
        """Return whether an operation applies to the temporary file. That includes the rename to `path`."""
        return change.path.startswith(f"{self.path}.tmp.")

    def list_effective_changes(self) -> list[FileOperationProgress]:
        """Return the operations that change more than the temporary file."""
        return [each for each in self.changes if each.operation == "rename" or not self.uses_temporary_file(each)]

    def find_final_change(self) -> FileOperationProgress | None:
        """Return the operation that completes the write, or None if the client hasn't requested it."""
        changes = [each for each in self.list_effective_changes() if each.operation in (self.operation, "rename")]
        return changes[-1] if changes else None

    def get_version(self) -> int:
        """Return the version of /etc/pve that the write has produced, which is its place in the order, or else -1."""
        change = self.find_final_change()
        return change.version if change else -1

    def list_durable_nodes(self) -> list[int]:
        """Return the IDs of the nodes whose disks have the operation that completes the write."""
        change = self.find_final_change()
        return sorted(change.durable) if change else []

    @property
    def operation(self) -> str:
        """`delete`, `rename`, or `mkdir` if that is all that the client does with the path, and otherwise `write`."""
        first = self.changes[0] if len(self.changes) == 1 and self.changes[0].path == self.path else None
        return first.operation if first and first.operation in (*REMOVING_OPERATIONS, "mkdir") else "write"


class WriteStage(StrEnum):
    """The stages of a change to /etc/pve, in their usual order.

    The stages from `DELIVERED` to `DURABLE` occur on every node, and the other stages only on the client's node.

    Attributes:
        CALLED: pmxcfs has turned the client's system call into a message.
        QUEUED: The message waits in Totem's send queue for the token.
        SENT: The node has multicast the message.
        DELIVERED: Totem has delivered the message.
        APPLIED: pmxcfs has applied the change in memory.
        CACHED: SQLite has written the change to the page cache.
        SYNCING: An fsync is in progress.
        DURABLE: The change is on the disk.
        FINISHED: The whole write has ended, with or without success.
    """

    CALLED = "called"
    QUEUED = "queued"
    SENT = "sent"
    DELIVERED = "delivered"
    APPLIED = "applied"
    CACHED = "cached"
    SYNCING = "syncing"
    DURABLE = "durable"
    FINISHED = "finished"


class WriteStageRecord(msgspec.Struct, frozen=True, gc=False):
    """A record that a write to /etc/pve has reached a stage on a node.

    Attributes:
        event_id: The ID of the event with which the stage was reached.
        stage: The stage that was reached.
        node: The ID of the node on which the stage was reached.
        write: The number of the write, which is its key in `WriteTracker.writes`.
        change: The index of the operation in `WriteProgress.changes`, or -1 for the write as a whole.
    """

    event_id: int
    stage: WriteStage
    node: int
    write: int
    change: int


ChangeRef = tuple[int, int]
"""A reference to an operation, as (write number, index into `WriteProgress.changes`)."""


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
        self._refs: dict[tuple[object, ...], tuple[ChangeRef, ...]] = {}
        """The operations, by the key that identifies them at each stage.

        The keys are ("call", node, call ID), ("count", node, count), ("event", event ID), ("number", node, number), and
        ("seq", ring ID, seq). The key ("unsynced", node) lists the operations that aren't on the node's disk yet.
        """

    def copy(self) -> WriteTracker:
        """Return an independent copy. Both trackers share each write until one of them changes it."""
        self._unshared_writes = set()
        return copy_with_fields(self)

    def _get_mutable_write(self, number: int) -> WriteProgress:
        """Return a write that is safe to modify, copying it first if it is shared with another tracker."""
        write = self.writes[number]
        if number not in self._unshared_writes:
            self._unshared_writes.add(number)
            tables = ("delivered", "skipped", "applied", "copied", "durable", "lost", "versions")
            changes = [
                msgspec.structs.replace(change, **{name: dict(getattr(change, name)) for name in tables})
                for change in write.changes
            ]
            write = self.writes[number] = msgspec.structs.replace(write, changes=changes)
        return write

    def _set_refs(self, refs: tuple[ChangeRef, ...], *key: object) -> None:
        """Register operations under a key. Earlier entries are replaced, because IDs can be reused."""
        if refs:
            self._refs[key] = refs
        else:
            self._refs.pop(key, None)

    def _iter_mutable_changes(self, *key: object) -> Iterator[FileOperationProgress]:
        """Yield the operations that are registered under a key, ready to be modified."""
        for number, index in self._refs.get(key, ()):
            yield self._get_mutable_write(number).changes[index]

    def _record_stage(self, event: ev.Event, stage: WriteStage, refs: Sequence[ChangeRef] | None) -> None:
        """Record that the last of these changes reached a stage. Without changes, do nothing."""
        if refs:
            self.last_step = WriteStageRecord(event.id, stage, event.node, *refs[-1])
            self.latest_stages[event.node, stage] = self.last_step

    def on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        """Start tracking a write. Writes by HA, which have negative numbers, are ignored."""
        if body.write > 0:
            write = WriteProgress(body.write, event.node, body.path, event.time_ns, content=body.content)
            self.writes[body.write] = write
            self._unshared_writes.add(body.write)

    def _find_reservation(self, nodeid: int) -> WriteProgress | None:
        """Return the latest write on a node if it reserves a VMID, and otherwise None."""
        latest = next((write for write in reversed(self.writes.values()) if write.node == nodeid), None)
        return latest if latest is not None and latest.is_reservation else None

    def on_system_call_made(self, event: ev.Event, body: ev.SystemCallMade) -> None:
        """Add a client's system call to its write as a new operation, or record that it waits for a storage lock."""
        if body.write > 0:
            changes = self._get_mutable_write(body.write).changes
            self._refs["call", event.node, body.call_id] = ((body.write, len(changes)),)
            changes.append(FileOperationProgress(body.operation, body.path))
        elif body.path.startswith(_STORAGE_LOCK_PREFIX) and body.operation != "delete":
            latest = self._find_reservation(event.node)
            if latest is not None:  # A waiting command sets the mtime to test for expiry.
                self._get_mutable_write(latest.write).awaited_lock = body.path if body.operation == "mtime" else ""

    def on_fuse_called(self, event: ev.Event, body: pmxcfs.FuseCalled) -> None:
        """Rename a tracked `write` operation to `truncate` if pmxcfs received it without data. Ignore other calls."""
        for change in self._iter_mutable_changes("call", event.node, body.call_id):
            if body.operation == "write" and not body.size:
                change.operation = "truncate"  # pmxcfs replicates a truncation as a write without data.

    def on_change_queued(self, event: ev.Event, body: pmxcfs.ChangeQueued) -> None:
        """Record that pmxcfs has queued the message of an operation, which is the stage `CALLED`."""
        refs = self._refs.get(("call", event.node, body.call_id), ())
        self._set_refs(refs, "count", event.node, body.count)
        self._set_refs(refs, "event", event.id)
        self._record_stage(event, WriteStage.CALLED, refs)

    def record_retry(self, event: ev.Event) -> None:
        """Keep tracking an operation when a timer expires and pmxcfs retries sending it to corosync."""
        self._set_refs(self._refs.pop(("event", event.cause), ()), "event", event.id)

    def record_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        """Record the stage `QUEUED`, in which the message of a write's operation waits in Totem for the token."""
        self._set_refs(self._refs.pop(("event", event.cause), ()), "number", event.node, body.number)
        for change in self._iter_mutable_changes("number", event.node, body.number):
            change.submitted_ns = event.time_ns
        self._record_stage(event, WriteStage.QUEUED, self._refs.get(("number", event.node, body.number)))

    def record_ordered(self, event: ev.Event, body: totem.MessageOrdered, ring_id: totem.RingId | None) -> None:
        """Store the sequence number and the time in each tracked operation that the newly numbered packet carries.

        `body` is the body of `event`. `ring_id` is the sender's ring, or None if it is unknown.
        """
        refs = [ref for number in body.numbers for ref in self._refs.pop(("number", event.node, number), ())]
        self._set_refs(tuple(refs), "seq", ring_id, body.seq)
        for change in self._iter_mutable_changes("seq", ring_id, body.seq):
            change.ring_id = ring_id
            change.seq = body.seq
            change.ordered_ns = event.time_ns

    def record_multicast(self, event: ev.Event, body: totem.MessagesMulticast, ring_id: totem.RingId | None) -> None:
        """Record the stage `SENT` for the operations whose messages the event's node has just multicast.

        `body` is the body of `event`. `ring_id` is the sender's ring, or None if it is unknown.
        """
        refs = [ref for seq in body.seqs for ref in self._refs.get(("seq", ring_id, seq), ())]
        self._record_stage(event, WriteStage.SENT, refs)

    def find_changes_in_packet(
        self, ring_id: totem.RingId | None, seq: int
    ) -> list[tuple[WriteProgress, FileOperationProgress]]:
        """Return a (write, operation) pair for each operation whose message ends in the packet `seq` of a ring.

        The list is empty if the packet carries no tracked write.
        """
        refs = self._refs.get(("seq", ring_id, seq), ())
        return [(self.writes[number], self.writes[number].changes[index]) for number, index in refs]

    def find_changes_by_count(self, nodeid: int, count: int) -> list[tuple[WriteProgress, int]]:
        """Return the write and the index in its `changes` for the message that a node's pmxcfs numbered `count`.

        The list is empty if the message doesn't belong to a tracked write.
        """
        return [(self.writes[number], index) for number, index in self._refs.get(("count", nodeid, count), ())]

    def record_delivered(self, event: ev.Event, body: totem.PacketDelivered, *, has_receiver: bool) -> None:
        """Record the stage `DELIVERED` on the event's node for the operations that the delivered packet carries.

        `has_receiver` says whether the node's pmxcfs is in its group. If it isn't, the operations skip the node.
        """
        for change in self._iter_mutable_changes("seq", body.ring_id, body.seq):
            (change.delivered if has_receiver else change.skipped)[event.node] = event.time_ns
        if has_receiver:
            self._record_stage(event, WriteStage.DELIVERED, self._refs.get(("seq", body.ring_id, body.seq)))

    def record_applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        """Record the stage `APPLIED`, in which the event's node has applied an operation to its in-memory /etc/pve."""
        refs = self._refs.get(("count", body.nodeid, body.count), ())
        for change in self._iter_mutable_changes("count", body.nodeid, body.count):
            change.applied[event.node] = event.time_ns
            change.lost.pop(event.node, None)  # The node might have loaded its tree before the operation reached it.
            change.version = change.versions[event.node] = body.version
            change.result = body.result
        if refs and body.result >= 0:
            self._set_refs((*self._refs.get(("unsynced", event.node), ()), *refs), "unsynced", event.node)
        self._record_stage(event, WriteStage.APPLIED, refs)

    def record_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
        """Record the stage `CACHED` on the event's node, where SQLite has written an operation to the page cache."""
        for number, index in self._refs.get(("unsynced", event.node), ())[-1:]:
            if self.writes[number].changes[index].get_version(event.node) == body.version:
                self._record_stage(event, WriteStage.CACHED, [(number, index)])

    def record_commit_failed(self, event: ev.Event, committed_version: int) -> None:
        """Record that no flush can make the operations after `committed_version` durable on the event's node."""
        committed, _ = self._split_unsynced(event.node, committed_version)
        self._set_refs(tuple(committed), "unsynced", event.node)

    def _split_unsynced(self, nodeid: int, version: int) -> tuple[list[ChangeRef], list[ChangeRef]]:
        """Split the operations that aren't on a node's disk yet into those up to `version` and those after it."""
        covered = []
        later = []
        for number, index in self._refs.get(("unsynced", nodeid), ()):
            if self.writes[number].changes[index].get_version(nodeid) <= version:
                covered.append((number, index))
            else:
                later.append((number, index))
        return covered, later

    def record_sync_started(self, event: ev.Event) -> None:
        """Record that an fsync has begun on the event's node, by setting `last_step` to the stage `SYNCING`.

        Nothing changes if all tracked operations that the node has applied are already on its disk.
        """
        self._record_stage(event, WriteStage.SYNCING, self._refs.get(("unsynced", event.node)))

    def record_tree_replaced(self, event: ev.Event, rows: Sequence[TreeEntry]) -> None:
        """Update all writes after the event's node replaced its /etc/pve with the leader's copy or its own saved copy.

        The node can gain writes that it never received as messages, and it can lose writes that it did receive.

        `rows` has all entries of the new tree.
        """
        entries = Replica(rows).entries
        for write in self.writes.values():
            if write.changes and write.changes[-1].version >= 0 and (write.changes[-1].result or 0) >= 0:
                self._compare_with_entry(event, write, entries.get(write.path))

    def _compare_with_entry(self, event: ev.Event, write: WriteProgress, entry: TreeEntry | None) -> None:
        """Record whether the event's node has a write, given the `entry` that its new tree has at the write's path."""
        if entry is None:
            if write.operation in REMOVING_OPERATIONS:
                self._record_copied(event, write.write)
            elif write.changes[-1].operation != "delete":
                self._record_lost(event, write.write, kept=())
            return
        # The entry comes from this operation. A later operation might only have deleted a lock.
        last = max((index for index, change in enumerate(write.changes) if change.operation != "delete"), default=0)
        version = write.changes[last].version
        if entry.version == version and entry.writer == write.node:
            self._record_copied(event, write.write)
        elif entry.version <= version:  # Otherwise, the file was overwritten later, so this write no longer matters.
            kept = [index for index in range(last) if write.changes[index].version == entry.version]
            self._record_lost(event, write.write, kept)

    def _record_copied(self, event: ev.Event, number: int) -> None:
        node = event.node
        for index, change in enumerate(self._get_mutable_write(number).changes):
            if node not in change.applied:
                change.applied[node] = event.time_ns
                change.copied[node] = event.time_ns
                change.lost.pop(node, None)
                change.versions.pop(node, None)
                self._set_refs((*self._refs.get(("unsynced", node), ()), (number, index)), "unsynced", node)

    def _record_lost(self, event: ev.Event, number: int, kept: Sequence[int]) -> None:
        """Record that the event's node lacks the operations of a write, except those with the indexes in `kept`."""
        node = event.node
        for index, change in enumerate(self._get_mutable_write(number).changes):
            if index not in kept:
                change.lost.setdefault(node, event.time_ns)
                change.applied.pop(node, None)
                change.durable.pop(node, None)
        unsynced = self._refs.get(("unsynced", node), ())
        self._set_refs(tuple(ref for ref in unsynced if ref[0] != number), "unsynced", node)

    def record_synced(self, event: ev.Event, version: int) -> None:
        """Record that the operations up to a version of /etc/pve are now durable on the disk of the event's node."""
        durable, later = self._split_unsynced(event.node, version)
        for number, index in durable:
            self._get_mutable_write(number).changes[index].durable[event.node] = event.time_ns
        self._set_refs(tuple(later), "unsynced", event.node)
        self._record_stage(event, WriteStage.DURABLE, durable)

    def on_fuse_reply(self, event: ev.Event, body: pmxcfs.FuseReply) -> None:
        """Record the result that pmxcfs returned to the client, unless the operation already has a result."""
        for change in self._iter_mutable_changes("call", event.node, body.call_id):
            change.result = body.result if change.result is None else change.result
        self._refs.pop(("call", event.node, body.call_id), None)

    def on_write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        """Record the end time and the result of a write, which is the stage `FINISHED`."""
        if body.write > 0:
            write = self._get_mutable_write(body.write)
            write.finished_ns = event.time_ns
            write.result = body.result
            self._record_stage(event, WriteStage.FINISHED, [(body.write, -1)])
