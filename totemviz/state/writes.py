"""The progress of each write to /etc/pve: FUSE, queued, ordered, delivered, applied, and durable.

Only writes that the user or a scenario requested are tracked. The lock renewals that HA makes on each node every 10
seconds are not.

A run can contain thousands of writes, and a cursor keeps many snapshots. The tracker therefore uses copy-on-write:
`copy` duplicates only two dicts, and a write is duplicated when one of the copies changes it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum

import msgspec

from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.tree_index import TreeEntry
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

REMOVING_OPERATIONS = ("delete", "rename")
"""The operations after which the path no longer exists."""


class ChangeProgress(msgspec.Struct):
    """The progress of one replicated operation that is part of a write.

    Times and numbers are -1 until the operation reaches that stage. Each dict maps a node ID to the time at which the
    node reached the stage. `lost` lists the nodes that had the change, or should have had it, and then adopted a tree
    without it.
    """

    call_id: int
    operation: str
    queued_ns: int = -1
    seq: int = -1
    ordered_ns: int = -1
    version: int = -1
    result: int | None = None
    delivered: dict[int, int] = {}
    applied: dict[int, int] = {}
    durable: dict[int, int] = {}
    lost: dict[int, int] = {}


class WriteProgress(msgspec.Struct):
    """The progress of one write to /etc/pve, which consists of one or more replicated operations.

    `write` is the write number. `result` is negative for an error number, and None if the call hasn't returned.
    """

    write: int
    node: int
    path: str
    size: int
    started_ns: int
    finished_ns: int = -1
    result: int | None = None
    changes: list[ChangeProgress] = []

    @property
    def failed(self) -> bool:
        """Whether the write ended without success. It has no result if its host went down."""
        return self.finished_ns >= 0 and (self.result is None or self.result < 0)

    @property
    def latest_change(self) -> ChangeProgress | None:
        """The operation that was sent last. If none was sent yet, the first operation, or else None."""
        sent = (change for change in reversed(self.changes) if change.seq >= 0)
        return next(sent, self.changes[0] if self.changes else None)


class WriteStage(StrEnum):
    """The stages of a change, in their usual order. From `DELIVERED` to `DURABLE`, every node goes through them."""

    CALLED = "called"
    QUEUED = "queued"
    SENT = "sent"
    DELIVERED = "delivered"
    APPLIED = "applied"
    CACHED = "cached"
    SYNCING = "syncing"
    DURABLE = "durable"
    FINISHED = "finished"


class WriteStep(msgspec.Struct, frozen=True, gc=False):
    """The most recent stage that any write reached.

    Attributes:
        event_id: The event with which the stage was reached.
        previous_id: The event of the stage before it, or -1. Stepping back stops there.
        write: The number of the write.
        change: The index of the change in the write, or -1 for the write as a whole.
    """

    event_id: int
    previous_id: int
    stage: WriteStage
    node: int
    write: int
    change: int


ChangeRef = tuple[int, int]
"""A reference to an operation, as (write number, index into `WriteProgress.changes`)."""


class WriteTracker:
    """Follows each write to /etc/pve through the events that concern it."""

    def __init__(self) -> None:
        self.writes: dict[int, WriteProgress] = {}
        self.last_step: WriteStep | None = None
        self._unshared_writes: set[int] = set()
        self._refs: dict[tuple[object, ...], tuple[ChangeRef, ...]] = {}
        """The operations, by the key that identifies them at each stage.

        The keys are ("call", node, call ID), ("count", node, count), ("event", event ID), ("number", node, number), and
        ("seq", ring ID, seq). The key ("unsynced", node) lists the operations that aren't on the node's disk yet.
        """

    def copy(self) -> WriteTracker:
        """Return an independent copy. Both trackers share each write until one of them changes it."""
        clone = WriteTracker()
        clone.writes, clone._refs = dict(self.writes), dict(self._refs)
        clone.last_step = self.last_step
        self._unshared_writes = set()
        return clone

    def _get_mutable_write(self, number: int) -> WriteProgress:
        """Return a write that is safe to modify, copying it first if it is shared with another tracker."""
        write = self.writes[number]
        if number not in self._unshared_writes:
            self._unshared_writes.add(number)
            tables = ("delivered", "applied", "durable", "lost")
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

    def _iter_mutable_changes(self, *key: object) -> Iterator[ChangeProgress]:
        """Yield the operations that are registered under a key, ready to be modified."""
        for number, index in self._refs.get(key, ()):
            yield self._get_mutable_write(number).changes[index]

    def _record_stage(self, event: ev.Event, stage: WriteStage, refs: Sequence[ChangeRef] | None) -> None:
        """Record that the last of these changes reached a stage. Without changes, do nothing."""
        if refs:
            previous_id = self.last_step.event_id if self.last_step else -1
            self.last_step = WriteStep(event.id, previous_id, stage, event.node, *refs[-1])

    def on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        if body.write > 0:
            write = WriteProgress(body.write, event.node, body.path, body.size, event.time_ns, changes=[])
            self.writes[body.write] = write
            self._unshared_writes.add(body.write)

    def on_system_call_made(self, event: ev.Event, body: ev.SystemCallMade) -> None:
        if body.write > 0:
            changes = self._get_mutable_write(body.write).changes
            self._refs["call", event.node, body.call_id] = ((body.write, len(changes)),)
            changes.append(ChangeProgress(body.call_id, body.operation, delivered={}, applied={}, durable={}, lost={}))

    def on_fuse_called(self, event: ev.Event, body: pmxcfs.FuseCalled) -> None:
        for change in self._iter_mutable_changes("call", event.node, body.call_id):
            if body.operation == "write" and not body.size:
                change.operation = "truncate"  # pmxcfs replicates a truncation as a write without data.

    def on_change_queued(self, event: ev.Event, body: pmxcfs.ChangeQueued) -> None:
        for change in self._iter_mutable_changes("call", event.node, body.call_id):
            change.queued_ns = event.time_ns
        refs = self._refs.get(("call", event.node, body.call_id), ())
        self._set_refs(refs, "count", event.node, body.count)
        self._set_refs(refs, "event", event.id)
        self._record_stage(event, WriteStage.CALLED, refs)

    def on_message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        """Record that an operation's message is queued in Totem and waits for the token."""
        self._set_refs(self._refs.pop(("event", event.cause), ()), "number", event.node, body.number)
        self._record_stage(event, WriteStage.QUEUED, self._refs.get(("number", event.node, body.number)))

    def record_ordered(self, event: ev.Event, body: totem.MessageOrdered, ring_id: totem.RingId | None) -> None:
        """Record the sequence number of the packet that carries the end of an operation's message.

        `ring_id` is the sender's ring, or None if it is unknown. The time of the event is recorded too.
        """
        refs = [ref for number in body.numbers for ref in self._refs.pop(("number", event.node, number), ())]
        self._set_refs(tuple(refs), "seq", ring_id, body.seq)
        for change in self._iter_mutable_changes("seq", ring_id, body.seq):
            change.seq = body.seq
            change.ordered_ns = event.time_ns

    def record_multicast(self, event: ev.Event, body: totem.MessagesMulticast, ring_id: totem.RingId | None) -> None:
        """Record that the multicast stage of a token visit sent these messages."""
        refs = [ref for seq in body.seqs for ref in self._refs.get(("seq", ring_id, seq), ())]
        self._record_stage(event, WriteStage.SENT, refs)

    def find_changes_in_packet(
        self, ring_id: totem.RingId | None, seq: int
    ) -> list[tuple[WriteProgress, ChangeProgress]]:
        """Return each write and operation whose message ends in the given packet."""
        refs = self._refs.get(("seq", ring_id, seq), ())
        return [(self.writes[number], self.writes[number].changes[index]) for number, index in refs]

    def record_delivered(self, event: ev.Event, body: totem.PacketDelivered) -> None:
        """Record that Totem delivered a packet on the event's node."""
        for change in self._iter_mutable_changes("seq", body.ring_id, body.seq):
            change.delivered[event.node] = event.time_ns
        self._record_stage(event, WriteStage.DELIVERED, self._refs.get(("seq", body.ring_id, body.seq)))

    def record_applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        """Record that the event's node applied an operation to its tree."""
        for change in self._iter_mutable_changes("count", body.nodeid, body.count):
            change.applied[event.node] = event.time_ns
            change.version = body.version
            change.result = body.result
        if body.result >= 0 and (refs := self._refs.get(("count", body.nodeid, body.count))):
            self._set_refs((*self._refs.get(("unsynced", event.node), ()), *refs), "unsynced", event.node)
        self._record_stage(event, WriteStage.APPLIED, self._refs.get(("count", body.nodeid, body.count)))

    def record_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
        """Record that SQLite wrote a change to the page cache."""
        for number, index in self._refs.get(("unsynced", event.node), ())[-1:]:
            if self.writes[number].changes[index].version == body.version:
                self._record_stage(event, WriteStage.CACHED, [(number, index)])

    def record_sync_started(self, event: ev.Event) -> None:
        """Record that pmxcfs called fsync."""
        self._record_stage(event, WriteStage.SYNCING, self._refs.get(("unsynced", event.node)))

    def record_tree_replaced(self, event: ev.Event, rows: Sequence[TreeEntry]) -> None:
        """Update all writes after a node replaced its tree with the leader's tree or the one on its disk.

        The node can gain writes that it never received as messages, and it can lose writes that it did receive.
        """
        node, entries = event.node, {entry.inode: entry for entry in rows}
        for number, write in self.writes.items():
            if not write.changes or write.changes[-1].version < 0:
                continue
            entry = _find_entry(write.path, entries)
            if entry is None and write.changes[-1].operation in REMOVING_OPERATIONS:
                continue
            non_deletes = [index for index, change in enumerate(write.changes) if change.operation != "delete"]
            # The entry comes from this operation. A later operation might only have deleted a lock.
            last = non_deletes[-1] if non_deletes else 0
            version = write.changes[last].version
            if entry is not None and entry.version > version:
                # The file was overwritten later, so the outcome of this write is unknown and no longer matters.
                continue
            is_present = entry is not None and (entry.version, entry.writer) == (version, write.node)
            unsynced = self._refs.get(("unsynced", node), ())
            unsynced = tuple(ref for ref in unsynced if ref[0] != number or is_present)
            for index, change in enumerate(self._get_mutable_write(number).changes):
                if is_present and node not in change.applied:
                    change.applied[node] = event.time_ns
                    change.lost.pop(node, None)
                    unsynced = (*unsynced, (number, index))
                elif not is_present and (entry is None or index >= last):
                    change.lost.setdefault(node, event.time_ns)
                    change.applied.pop(node, None)
                    change.durable.pop(node, None)
            self._set_refs(unsynced, "unsynced", node)

    def record_synced(self, event: ev.Event) -> None:
        """Record that all operations that the event's node has applied are now durable on its disk."""
        for change in self._iter_mutable_changes("unsynced", event.node):
            change.durable[event.node] = event.time_ns
        self._record_stage(event, WriteStage.DURABLE, self._refs.pop(("unsynced", event.node), None))

    def on_fuse_reply(self, event: ev.Event, body: pmxcfs.FuseReply) -> None:
        for change in self._iter_mutable_changes("call", event.node, body.call_id):
            change.result = body.result if change.result is None else change.result
        self._refs.pop(("call", event.node, body.call_id), None)

    def on_write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        if body.write > 0:
            write = self._get_mutable_write(body.write)
            write.finished_ns, write.result = event.time_ns, body.result
            self._record_stage(event, WriteStage.FINISHED, [(body.write, -1)])


def _find_entry(path: str, entries: Mapping[int, TreeEntry]) -> TreeEntry | None:
    """Return the entry at a path relative to /etc/pve, or None. `entries` is keyed by inode."""
    *directories, name = path.split("/")
    for entry in entries.values():
        if entry.name != name:
            continue
        parent, names = entries.get(entry.parent), list(directories)
        while names and parent is not None and parent.name == names[-1]:
            names.pop()
            parent = entries.get(parent.parent)
        if not names:
            return entry
    return None
