"""The distributed configuration database: replicated file operations and tree sync (`dcdb.c`).

Each node applies a change in memory and then commits it to SQLite. The node that sent the change then replies to its
client. No node waits for another node's commit.
"""

from collections.abc import Callable, Mapping

from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.pmxcfs.corosync_conf import (
    COROSYNC_CONF,
    LocalCorosyncConfFile,
    copy_to_host,
    sync_corosync_conf,
)
from totemviz.protocols.pmxcfs.coroutines import Blocking
from totemviz.protocols.pmxcfs.database import Database, DatabaseError, TreeLoadError
from totemviz.protocols.pmxcfs.dfsm_callbacks import (
    DfsmCallbacks,
    FatalDfsmError,
    LeaveGroupError,
    SendState,
    SyncInfo,
    SyncMember,
)
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, LockExpired
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.lock_timeouts import LockTimers, is_lock_path
from totemviz.protocols.pmxcfs.memdb import Memdb, OperationResult, is_lockdir
from totemviz.protocols.pmxcfs.process_context import ProcessContext, ProcessId
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.pmxcfs.tree_index import MalformedIndexError, TreeIndex, compute_entry_checksum, decode_index
from totemviz.protocols.pmxcfs.vmlist import DuplicateVmidError
from totemviz.protocols.pmxcfs.wire import (
    DcdbMessageType,
    DfsmMessageType,
    FuseMessage,
    MalformedMessageError,
    NormalMessage,
    UnlockMessage,
    decode_fuse,
    decode_inode_update,
    decode_unlock,
    encode_inode_update,
    encode_unlock,
)

DOMAIN = "dcdb"

_OPERATIONS: Mapping[DcdbMessageType, Callable[[Memdb, str, FuseMessage, int, int], OperationResult]] = {
    DcdbMessageType.WRITE: lambda memdb, path, fuse, writer, time_s: memdb.write(
        path, fuse.data, writer, time_s, offset=fuse.offset, truncate=fuse.truncate
    ),
    DcdbMessageType.CREATE: lambda memdb, path, fuse, writer, time_s: memdb.create(path, writer, time_s),
    DcdbMessageType.RENAME: lambda memdb, path, fuse, writer, time_s: memdb.rename(path, fuse.to, writer, time_s),
    DcdbMessageType.MKDIR: lambda memdb, path, fuse, writer, time_s: memdb.mkdir(path, writer, time_s),
    DcdbMessageType.DELETE: lambda memdb, path, fuse, writer, time_s: memdb.delete(path, writer, time_s),
    DcdbMessageType.MTIME: lambda memdb, path, fuse, writer, time_s: memdb.set_mtime(path, writer, fuse.offset),
}
"""The function that applies each file operation.

The arguments are the tree, the path, the message, the writer's node ID, and the writer's Unix time in seconds.
"""

PostDcdbMessage = Callable[[DcdbMessageType, bytes], None]


class Dcdb(DfsmCallbacks):
    """The distributed configuration database (dcdb), which applies replicated file operations to one node's tree.

    Pass it to a `Dfsm` as its `callbacks`. It keeps the tree, config.db, and the lock timers up to date, and
    synchronizes the tree after a membership change.

    Args:
        process: The pmxcfs process, which provides the clock, the quorum state, and the log.
        memdb: The /etc/pve tree in memory.
        database: The open config.db.
        post: Called as `post(subtype, payload)` to multicast a message without waiting for its delivery.
        is_lowest: Returns whether this node has the lowest ID in the group, and therefore expires locks.
        host_conf: The host's /etc/corosync/corosync.conf, which is updated when the file in /etc/pve changes.
    """

    supports_verification = True

    def __init__(
        self,
        process: ProcessContext,
        memdb: Memdb,
        database: Database,
        post: PostDcdbMessage,
        is_lowest: Callable[[], bool],
        host_conf: LocalCorosyncConfFile,
    ) -> None:
        self.memdb = memdb
        self.locks = LockTimers()
        self.locks.rebuild(memdb, process.wall_s)
        self._process = process
        self._database = database
        self._post = post
        self._is_lowest = is_lowest
        self._host_conf = host_conf
        self._leader_index = b""
        self._own_index: TreeIndex | None = None
        self._updates: list[TreeEntry] = []

    # Message delivery

    def deliver(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        """Apply a file operation that CPG has delivered, and commit it to config.db (`dcdb.c: dcdb_deliver`).

        This runs on every node, including the sender's.

        Returns:
            The result for the client: a byte count, 0, or a negative errno.

        Raises:
            LeaveGroupError: The node isn't quorate, or the operation is unknown.
            MalformedMessageError: The payload is invalid.
            FatalDfsmError: A write to config.db has failed.
        """
        result = None
        try:
            result = yield from self._execute(sender, message)
        except (LeaveGroupError, MalformedMessageError) as error:
            # After a database failure, the node stops permanently, regardless of the message.
            if not self.memdb.errors:
                raise
            self._process.critical(DOMAIN, str(error))
        if self.memdb.errors:
            raise FatalDfsmError
        assert result is not None
        return result

    def _execute(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        try:
            operation = DcdbMessageType(message.subtype)
        except ValueError:
            raise LeaveGroupError(f"received unknown message type (msg_type == {message.subtype})") from None
        if not self._process.quorate:
            raise LeaveGroupError("received write while not quorate - trigger resync")
        if operation is DcdbMessageType.UNLOCK_REQUEST:
            self._handle_unlock_request(decode_unlock(message.payload))
            return 0
        if operation is DcdbMessageType.UNLOCK:
            unlock = decode_unlock(message.payload)
            outcome = self._unlock(unlock, sender.nodeid, message.time_s)
            return self._report_and_store(sender, message, operation, unlock.path, outcome)
        fuse = decode_fuse(message.payload)
        outcome = self.apply_operation(operation, fuse, sender.nodeid, message.time_s)
        result = self._report_and_store(sender, message, operation, fuse.path, outcome)
        if result >= 0 and _get_written_path(operation, fuse) == COROSYNC_CONF:
            notify = sender == self._process.identity
            yield from sync_corosync_conf(self._process, self.memdb, self._host_conf, notify=notify)
        return result

    def _report_and_store(
        self, sender: ProcessId, message: NormalMessage, operation: DcdbMessageType, path: str, outcome: OperationResult
    ) -> int:
        """Emit `ChangeApplied`, write the change to the database, and return the client's result.

        If the write fails, the change in memory isn't undone (`dcdb_deliver`).
        """
        change = outcome.change
        deleted_inode = change.deleted_inode if change else None
        self._process.emit(
            ChangeApplied(
                sender.nodeid,
                sender.pid,
                message.count,
                operation.name.lower(),
                path,
                outcome.result,
                self.memdb.version,
                change.entry if change else None,
                deleted_inode or 0,
            )
        )
        return self.store(outcome)

    def apply_operation(
        self,
        operation: DcdbMessageType,
        fuse: FuseMessage,
        writer: int,
        time_s: int,
    ) -> OperationResult:
        """Apply a file operation to the tree in memory, and update the lock timers.

        `operation` can't be `UNLOCK_REQUEST` or `UNLOCK`, and `fuse` has its arguments.
        `writer` is the sender's node ID, and `time_s` is the sender's Unix time. To
        write the change to config.db, pass the result to `store`.

        Source: `dcdb.c: dcdb_deliver`.
        """
        memdb = self.memdb
        path = fuse.path
        # Every node uses the sender's time, so that the trees stay identical.
        outcome = _OPERATIONS[operation](memdb, path, fuse, writer, time_s)
        if outcome.result == 0 and is_lock_path(path):
            if operation is DcdbMessageType.DELETE:
                self.locks.forget(path)
            elif operation in (DcdbMessageType.MKDIR, DcdbMessageType.MTIME):
                self.locks.register(memdb, path, self._process.wall_s)
        return outcome

    def store(self, outcome: OperationResult) -> int:
        """Write an operation's change to config.db, if there is one, and return the result for the client.

        The result is a byte count, 0, or a negative errno. If the write fails, the result is EIO, and the tree
        accepts no more changes (`database.c: bdb_backend_write`).
        """
        if outcome.change is None:
            return outcome.result
        try:
            self._database.write(outcome.change)
        except DatabaseError as error:
            self._emit_io()
            self._process.critical("database", str(error))
            self.memdb.errors = True
            return -Errno.EIO
        self._emit_io()
        self._process.emit(ChangeCommitted(outcome.change.root.version))
        return outcome.result

    # Locks

    def _is_lock_unchanged(self, unlock: UnlockMessage) -> bool:
        """Return whether the lock still exists and has the checksum in `unlock`."""
        entry = self.memdb.lookup(unlock.path)
        if entry is None or not entry.is_directory or not is_lockdir(unlock.path):
            return False
        return compute_entry_checksum(entry) == unlock.checksum

    def is_lock_fresh(self, path: str) -> bool:
        """Return whether the cluster lock at `path` exists, and hasn't timed out by this node's clock.

        `path` is relative to /etc/pve, as in `priv/lock/ha_manager_lock`.
        """
        entry = self.memdb.lookup(path)
        return entry is not None and self.locks.is_fresh(path, compute_entry_checksum(entry), self._process.wall_s)

    def _check_lock_expired(self, unlock: UnlockMessage) -> bool:
        expired, checksum_changed = self.locks.check_expired(unlock.path, unlock.checksum, self._process.wall_s)
        if checksum_changed:
            self._process.critical("main", "wrong lock csum - reset timeout")
        return expired

    def _handle_unlock_request(self, unlock: UnlockMessage) -> None:
        """Multicast UNLOCK if this is the lowest node and the lock has expired by this node's clock."""
        if not self._is_lock_unchanged(unlock) or not self._is_lowest():
            return
        if not self._check_lock_expired(unlock):
            return
        self._process.emit(LockExpired(unlock.path, self.locks.age_s(unlock.path, self._process.wall_s)))
        if self._process.quorate:
            self._post(DcdbMessageType.UNLOCK, encode_unlock(unlock))

    def _unlock(self, unlock: UnlockMessage, writer: int, time_s: int) -> OperationResult:
        """Remove an expired lock, unless it was renewed after the unlock request."""
        if not self._is_lock_unchanged(unlock):
            return OperationResult(0)
        outcome = self.memdb.delete(unlock.path, writer, time_s)
        if outcome.change is not None:
            self.locks.forget(unlock.path)
        return outcome

    # Synchronization

    def get_state(self) -> bytes:
        return self.memdb.index()

    def process_states(self, sync: SyncInfo, send: SendState) -> Blocking[None]:
        """Choose the member with the newest tree as the leader, and mark the members with the same tree as synced.

        `sync` holds each member's tree index. If this node is the leader, it also sends the entries that any member
        lacks (`dcdb.c: dcdb_process_state_update`).

        `send(type, payload)` multicasts them.

        Raises:
            LeaveGroupError: An index is invalid, or the updates can't be completed.
        """
        try:
            indices = [decode_index(_require_state(member)) for member in sync.members]
        except MalformedIndexError as error:
            raise LeaveGroupError(str(error)) from error
        # One tree wins, and nothing is merged. If two partitions could write,
        # one side's changes would be lost here (puzzle `break-quorum`).
        leader, master_index = select_leader(sync.members, indices)
        self._notice(f"leader is {leader.identity}")
        for member in sync.members:
            member.synced = member.state == leader.state or not self._process.rules.state_transfer
        others = [member for member in sync.members if member.synced and member is not leader]
        self._notice(f"synced members: {', '.join(str(member.identity) for member in [leader, *others])}")
        # Without the updates, a node that was offline would keep
        # its old files (puzzle `break-catch-up`).
        if leader is sync.local and self._process.rules.state_transfer:
            yield from self._send_updates(master_index, indices, send)
        self._leader_index = _require_state(leader)
        self._own_index = indices[sync.members.index(sync.local)]

    def _send_updates(
        self,
        master: TreeIndex,
        indices: list[TreeIndex],
        send: SendState,
    ) -> Blocking[None]:
        """Multicast each of the leader's entries that is missing or differs anywhere.

        Source: `dcdb.c: dcdb_process_state_update`.
        """
        outdated = [
            inode
            for inode, digest in sorted(master.digests.items())
            if any(index.digests.get(inode) != digest for index in indices)
        ]
        updates = [self.memdb.entries[inode] for inode in outdated]
        self._notice("start sending inode updates")
        for entry in updates:
            if entry.hole:
                # pmxcfs passes libcpg a length with a null pointer.
                self._process.crash("SIGSEGV")
            error = yield from send(DfsmMessageType.UPDATE, encode_inode_update(entry))
            if error is not CpgError.OK:
                self._process.critical(
                    DOMAIN,
                    f"sending update inode failed {entry.inode:016X}",
                )
        self._notice(f"sent all ({len(updates)}) updates")
        error = yield from send(DfsmMessageType.UPDATE_COMPLETE, b"")
        if error is not CpgError.OK:
            raise LeaveGroupError("failed to send UPDATE_COMPLETE message")

    def process_update(self, payload: bytes) -> None:
        """Decode a tree entry that the leader has sent, and keep it until `commit` is called.

        Raises:
            MalformedMessageError: The payload is invalid.
        """
        self._updates.append(decode_inode_update(payload))

    def commit(self) -> None:
        """Write the leader's entries in one transaction, and reload the tree.

        This happens even without quorum. Source: `dcdb.c: dcdb_commit`.

        Raises:
            LeaveGroupError: The transaction failed, or the new tree is invalid.
        """
        updates = self._updates
        self._updates = []
        count = len(updates)
        self._notice(f"update complete - trying to commit (got {count} inode updates)")
        own = self._own_index
        assert own is not None, "the states must arrive before the commit"
        try:
            entries = self._database.commit_update(self._leader_index, own, updates)
            self._emit_io()
            self.memdb.replace_tree(entries)
        except (DatabaseError, DuplicateVmidError) as error:
            self._emit_io()
            # As in pmxcfs, the error flag stays set. The node leaves the group,
            # rejoins, and then stops permanently at the first regular message.
            self.memdb.errors = True
            log_database_failure(self._process, error)
            if isinstance(error, DuplicateVmidError):
                self._process.critical("database", "memdb_recreate_vmlist failed")
            raise LeaveGroupError from error
        self.locks.rebuild(self.memdb, self._process.wall_s)
        rows = tuple(self.memdb.entries.values())
        self._process.emit(ChangeCommitted(self.memdb.version, rows))
        copy_to_host(self._process, self.memdb, self._host_conf)

    def cleanup(self) -> None:
        self._updates = []

    def checksum(self) -> bytes:
        return self.memdb.checksum()

    def _emit_io(self) -> None:
        self._process.emit_all(self._database.drain_io())

    def _notice(self, text: str) -> None:
        self._process.notice(DOMAIN, text)


def log_database_failure(process: ProcessContext, error: DatabaseError | DuplicateVmidError) -> None:
    """Log the messages that pmxcfs writes when it can't load or store the tree."""
    if isinstance(error, DatabaseError):
        process.critical("database", str(error))
    else:
        for text in error.messages:
            process.critical("status", text)
    if isinstance(error, TreeLoadError):
        process.critical("database", "DB load failed")


def _get_written_path(operation: DcdbMessageType, fuse: FuseMessage) -> str | None:
    """Return the path of the file that gets new content, or None if the operation writes no file."""
    if operation in (DcdbMessageType.WRITE, DcdbMessageType.CREATE):
        return fuse.path
    return fuse.to if operation is DcdbMessageType.RENAME else None


def _require_state(member: SyncMember) -> bytes:
    assert member.state is not None, "all states must arrive before they are processed"
    return member.state


def select_leader(
    members: list[SyncMember],
    indices: list[TreeIndex],
) -> tuple[SyncMember, TreeIndex]:
    """Return the member whose tree the others adopt in a sync, with its index.

    The highest version wins, then the latest mtime, and then the lowest node ID and
    PID. The number of nodes that share a version doesn't matter. `members` must be
    sorted, and `indices` must be in the same order.

    Source: `dcdb.c: dcdb_select_leader`.
    """
    candidates = zip(members, indices, strict=True)
    return max(candidates, key=lambda pair: (pair[1].version, pair[1].mtime))
