"""The progress of each write to /etc/pve: FUSE, queued, ordered, delivered, applied, and durable.

Only writes that the user or a scenario requested are tracked. The lock renewals that HA makes on each node every 10
seconds are not. One *write* consists of several operations, or *changes*: typically, the client creates a temporary
file, fills it, and renames it. `write_tracker` updates these records.
"""

from enum import StrEnum

import msgspec

from totemviz.protocols.totem import effects as totem

_RESERVED_CONFIG = b"lock: create\n"

REMOVING_OPERATIONS = ("delete", "rename")
"""The operations after which the path no longer exists."""

NOT_REACHED = -1
"""The placeholder for a time or a number until the write reaches the stage that sets it."""

WHOLE_WRITE = -1
"""The value of `WriteStageRecord.change` for a stage that applies to the write as a whole."""


class FileOperationProgress(msgspec.Struct):
    """The progress of one replicated operation, such as a create or a rename, that is part of a write to /etc/pve.

    Each dict maps a node ID to the virtual time at which the node reached the stage.

    Attributes:
        operation: The name of the operation, such as `write` or `rename`.
        path: The path that the operation applies to, which can be a lock or a temporary file.
        submitted_ns: When the message entered Totem's send queue.
        ring_id: The ring in which the message was sent, or None.
        seq: The Totem sequence number of the message.
        ordered_ns: When the message got that sequence number.
        version: The version of /etc/pve after the operation.
        result: The result of the operation, which is negative for an error number, or None if it isn't known yet.
        is_unconfirmed: Whether the client got EIO, which means that other nodes might apply the operation anyway.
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
    submitted_ns: int = NOT_REACHED
    ring_id: totem.RingId | None = None
    seq: int = NOT_REACHED
    ordered_ns: int = NOT_REACHED
    version: int = NOT_REACHED
    result: int | None = None
    is_unconfirmed: bool = False
    delivered: dict[int, int] = {}
    skipped: dict[int, int] = {}
    applied: dict[int, int] = {}
    copied: dict[int, int] = {}
    durable: dict[int, int] = {}
    lost: dict[int, int] = {}
    versions: dict[int, int] = {}

    def copy(self) -> FileOperationProgress:
        """Return an independent copy."""
        dict_fields = ("delivered", "skipped", "applied", "copied", "durable", "lost", "versions")
        copies = {name: dict(getattr(self, name)) for name in dict_fields}
        return msgspec.structs.replace(self, **copies)

    def get_version(self, nodeid: int) -> int:
        """Return the version of /etc/pve after the operation on a node.

        It can differ from `version`, because pmxcfs postpones some messages during a synchronization, and so the nodes
        can apply them in different orders (`dfsm.c: dfsm_deliver_queue`).
        """
        return self.versions.get(nodeid, self.version)

    @property
    def failed(self) -> bool:
        """Whether the operation is known to have resulted in an error."""
        return self.result is not None and self.result < 0

    @property
    def is_ordered(self) -> bool:
        """Whether the message has a sequence number."""
        return self.seq != NOT_REACHED

    @property
    def is_queued(self) -> bool:
        """Whether the message is waiting in Totem's send queue."""
        return self.submitted_ns != NOT_REACHED and not self.is_ordered

    @property
    def was_applied(self) -> bool:
        """Whether pmxcfs has handled the operation on any node, successfully or not."""
        return self.version != NOT_REACHED


class WriteProgress(msgspec.Struct):
    """The progress of one write to /etc/pve, which consists of one or more replicated operations.

    Attributes:
        write: The number of the write, which counts from 1.
        node: The ID of the node on which the client runs.
        path: The path of the file, relative to /etc/pve.
        started_ns: The virtual time at which the write began.
        finished_ns: The virtual time at which the write ended, or `NOT_REACHED`.
        result: The result, which is negative for an error number, or None if the call hasn't returned.
        changes: The operations so far, in order.
        content: The start of the bytes to write, or b"" if they aren't known in advance.
        awaited_lock: The path of the storage lock that the command has been waiting for since this write, or "".
    """

    write: int
    node: int
    path: str
    started_ns: int
    finished_ns: int = NOT_REACHED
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
        """Whether the write has ended, successfully or not."""
        return self.finished_ns != NOT_REACHED

    @property
    def failed(self) -> bool:
        """Whether the write has ended without success, because it returned an error or because its node went down."""
        return self.is_finished and (self.result is None or self.result < 0)

    @property
    def succeeded(self) -> bool:
        """Whether the write has returned without an error."""
        return self.is_finished and not self.failed

    @property
    def is_only_temporary(self) -> bool:
        """Whether the client has created a temporary file, and hasn't asked to rename it to `path`."""
        changes = [change for change in self.changes if self.uses_temporary_file(change)]
        is_created = any(change.applied and not change.failed for change in changes)
        return is_created and all(change.operation != "rename" for change in changes)

    def uses_temporary_file(self, change: FileOperationProgress) -> bool:
        """Return whether an operation applies to the temporary file. That includes the rename to `path`."""
        return change.path.startswith(f"{self.path}.tmp.")

    def list_effective_changes(self) -> list[FileOperationProgress]:
        """Return the operations that change more than the temporary file."""
        return [
            change for change in self.changes if change.operation == "rename" or not self.uses_temporary_file(change)
        ]

    def find_final_change(self) -> FileOperationProgress | None:
        """Return the operation that completes the write, or None if the client hasn't requested it."""
        final_operations = (self.operation, "rename")
        changes = [change for change in self.list_effective_changes() if change.operation in final_operations]
        return changes[-1] if changes else None

    def get_version(self) -> int:
        """Return the version of /etc/pve that the write has produced, or `NOT_REACHED`."""
        change = self.find_final_change()
        return change.version if change else NOT_REACHED

    def list_durable_nodes(self) -> list[int]:
        """Return the IDs of the nodes whose disks have the operation that completes the write."""
        change = self.find_final_change()
        return sorted(change.durable) if change else []

    @property
    def operation(self) -> str:
        """`delete`, `rename`, or `mkdir` if that is all that the client does with the path, and otherwise `write`."""
        if len(self.changes) == 1:
            change = self.changes[0]
            if change.path == self.path and change.operation in (*REMOVING_OPERATIONS, "mkdir"):
                return change.operation
        return "write"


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
        change: The index of the operation in `WriteProgress.changes`, or `WHOLE_WRITE`.
    """

    event_id: int
    stage: WriteStage
    node: int
    write: int
    change: int
