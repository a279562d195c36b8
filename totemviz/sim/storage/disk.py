"""A simulated disk that tracks which writes would survive a crash, and how long each sync takes.

An operation passes through three states:

1. Issued: A process has made the call, and sees its own write immediately. `Disk.drain_io` returns the issued
   operations, and `Disk.start_io` returns how long each one blocks.
2. Completed: The simulator has called `Disk.complete`. A write is now in the page cache, so it survives
   `Disk.handle_process_exit`, but not `Disk.crash`.
3. Durable: A later sync of the same file has completed. The write survives a power loss.
"""

import itertools
import math
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from random import Random

import apsw

from totemviz.events.events import FileSystem
from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.protocols.pmxcfs.linux_errno import Errno, strerror
from totemviz.sim.storage.block_device import BlockDevice
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.sim.storage.file_content import FileContent
from totemviz.sim.storage.journal import FileSystemJournal
from totemviz.sim.storage.sqlite_vfs import DiskOperation, DiskVfs, FileContents
from totemviz.units import SECOND

_PAGE_BYTES = 4096
_SECTOR_BYTES = 512

_APPEND_WAL_PAGE = "PRAGMA user_version=0"
"""A statement that appends one page to the write-ahead log, without changing any data."""

PAGE_WRITE_NS = 3_000
"""The time to write one page to the page cache, which doesn't depend on the device."""

FLUSHER_INTERVAL_NS = 5 * SECOND
"""The interval between writeback runs (`dirty_writeback_centisecs` = 500, or `zfs_txg_timeout` = 5)."""

DIRTY_EXPIRE_NS = {FileSystem.EXT4: 30 * SECOND, FileSystem.ZFS: 0}
"""The age at which dirty data is written back (`dirty_expire_centisecs` = 3000). ZFS has no minimum age."""


class Disk:
    """The simulated disk of one host, which tracks how long I/O takes and which writes would survive a power loss.

    Processes issue operations through `connect` (SQLite) and `write_file`. The simulator then passes each operation to
    `start_io` and `complete`. The fault attributes can be set at any time.

    Args:
        profile: The performance characteristics, which are used if `device` is omitted.
        rng: The random generator for the sync latencies.
        files: The initial content, by file name.
        device: The request queue, which holds the faults that cause delays. By default, a new one is created.
        journal: The journal of ext4. By default, a new one is created.
        filesystem: The file system, which determines which operations wait for a hung device.

    Attributes:
        full: Whether writes that need new space fail with ENOSPC. Overwriting still works.
        io_error: Whether all changes and syncs fail with EIO.
        lies: Whether syncs are acknowledged without making the data durable.
    """

    def __init__(
        self,
        profile: DiskProfile,
        rng: Random,
        files: Mapping[str, bytes | FileContent] | None = None,
        device: BlockDevice | None = None,
        journal: FileSystemJournal | None = None,
        filesystem: FileSystem = FileSystem.EXT4,
    ) -> None:
        self.device = device or BlockDevice(profile, Random(0))
        self.journal = journal or FileSystemJournal()
        self.filesystem = filesystem
        self.full = False
        self.io_error = False
        self.lies = False
        self._rng = rng
        self._durable: FileContents = _copy_files(files or {})
        self._unsynced: list[DiskOperation] = []  # Completed operations, oldest first.
        self._dirty_since_ns: dict[str, int] = {}  # When each file's oldest unsynced operation completed.
        self._issued: deque[DiskOperation] = deque()  # Operations that haven't completed, oldest first.
        self._undrained: list[DiskIo] = []  # SQLite's operations that `drain_io` hasn't returned yet.
        self._vfs = DiskVfs(_copy_files(self._durable), self._issue)
        self._wal_pages = 0  # The size of the write-ahead log after the latest write to it.
        self._closed = False

    @property
    def profile(self) -> DiskProfile:
        """The performance characteristics of the device."""
        return self.device.profile

    # Interface for processes

    def connect(self, name: str) -> apsw.Connection:
        """Open or create the SQLite database `name`, in the exclusive locking mode that WAL needs here.

        Callers should check the result of `PRAGMA journal_mode=WAL`, because SQLite can refuse it without an error.

        Raises:
            apsw.BusyError: The database is already open.
            ValueError: The disk is closed.
        """
        if self._closed:
            raise ValueError("this disk has crashed; use the disk that the crash returned")
        return self._vfs.connect(name)

    def read_file(self, name: str) -> bytes:
        """Return a file's content as processes see it. Raise `FileNotFoundError` if it doesn't exist."""
        if name not in self._vfs.files:
            raise FileNotFoundError(Errno.ENOENT, Errno.ENOENT.text, name)
        return bytes(self._vfs.files[name])

    def write_file(self, name: str, data: bytes, *, sync: bool = False) -> list[DiskIo]:
        """Truncate, write, and optionally sync a small file, and return the operations.

        Pass each operation to `complete`, in order, because `drain_io` returns only those of SQLite. Corosync writes
        its ring ID file in this way, without a sync (`main.c: corosync_ring_id_store`).

        Raises:
            OSError: The disk is full or has I/O errors.
        """
        operations = [
            DiskOperation(DiskIo("truncate", name, 0, 0)),
            DiskOperation(DiskIo("write", name, 0, len(data)), data),
            DiskOperation(DiskIo("sync", name, 0, 0)),
        ]
        for operation in operations:
            if error_number := self._get_errno(operation.io):
                raise OSError(int(error_number), strerror(-error_number), name)
        if not sync:
            operations.pop()
        for operation in operations:
            self._issued.append(operation)
            operation.apply(self._vfs.files)
        return [operation.io for operation in operations]

    def export(self, name: str, *, vacuum: bool = False) -> bytes:
        """Return the SQLite database `name` as one self-contained file, with its write-ahead log merged into it.

        The result reflects the page cache, so it excludes operations that haven't completed. `vacuum` drops the
        remains of deleted rows. Raises `FileNotFoundError` if the database doesn't exist.
        """
        cache = self._build_page_cache()
        if name not in cache:
            raise FileNotFoundError(Errno.ENOENT, Errno.ENOENT.text, name)
        scratch = Disk(self.profile, Random(0), cache)
        connection = scratch.connect(name)
        connection.execute("PRAGMA locking_mode=EXCLUSIVE").fetchall()
        if vacuum:
            connection.execute("VACUUM")
        busy, frames, checkpointed = connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()[0]
        if busy or frames != checkpointed:
            raise RuntimeError("SQLite didn't checkpoint the WAL into the database")
        connection.close()
        exported = scratch.read_file(name)
        scratch.close()
        return exported

    # Interface for the simulator

    def drain_io(self) -> list[DiskIo]:
        """Return the operations that SQLite has issued since the last call, oldest first."""
        drained = self._undrained
        self._undrained = []
        return drained

    def fill_wal(self, pages: int) -> list[DiskIo]:
        """Make the write-ahead log of the latest connection hold `pages` pages, and return the operations.

        The data doesn't change, and nothing is synced. A log that is already that full grows by one page. A disk error
        ends the work early.
        """
        connection = self._vfs.connections[-1]
        with suppress(apsw.Error), _turn_off(connection, "synchronous"), _turn_off(connection, "wal_autocheckpoint"):
            connection.execute(_APPEND_WAL_PAGE)
            while self._wal_pages < pages:
                connection.execute(_APPEND_WAL_PAGE)
        return self.drain_io()

    def restart_wal_above(self, pages: int) -> tuple[str, ...]:
        """Empty the write-ahead log if it holds `pages` pages or more, and return the files that this makes durable.

        This represents an earlier checkpoint, so it takes no time, and doesn't wait for a faulty disk.
        """
        if self._wal_pages < pages:
            return ()
        connection = self._vfs.connections[-1]
        with suppress(apsw.Error), _turn_off(connection, "synchronous"):
            connection.execute("PRAGMA wal_checkpoint(RESTART)").fetchall()
            connection.execute(_APPEND_WAL_PAGE)  # This rewrites the log's header, which must be durable too.
        for io in self.drain_io():
            self.complete(io)
        return self.sync_all()

    def start_io(self, io: DiskIo, now_ns: int) -> int | None:
        """Start `io`, and return for how many nanoseconds it blocks its process.

        A sync joins the device queue and consumes random numbers. Other operations run
        at memory speed, unless they must wait for the journal or for a backup.

        The result is None if the operation must wait for a device that is stuck.
        """
        device = self.device
        if io.op == "sync":
            self.journal.note_sync(now_ns)
            return device.enqueue(now_ns, self.profile.sample_sync_ns(self._rng))
        creates = io.op != "write"
        if not device.is_unresponsive(now_ns):
            waits = creates and device.is_saturated(now_ns)
        elif self.filesystem is FileSystem.ZFS:
            waits = False  # ZFS keeps collecting changes in memory.
        else:
            waits = self.journal.must_wait(
                creates=creates,
                unresponsive_since_ns=device.unresponsive_since_ns,
                now_ns=now_ns,
            )
        if waits:
            return device.enqueue(now_ns, PAGE_WRITE_NS, sync=False)
        return max(1, math.ceil(io.length / _PAGE_BYTES)) * PAGE_WRITE_NS

    def complete(self, io: DiskIo, now_ns: int = 0) -> None:
        """Complete an issued operation. A write enters the page cache, and a sync makes earlier writes durable.

        `now_ns` is the current virtual time, which determines when the kernel writes the data back.

        Raises:
            ValueError: The operation isn't the oldest issued operation of its file.
        """
        is_oldest = self._issued and self._issued[0].io is io  # This is the usual case, with only one process.
        operation = self._issued.popleft() if is_oldest else self._pop_issued(io)
        if io.op == "sync":
            if not self.lies:
                self._sync(io.file)
            return
        self._unsynced.append(operation)
        self._dirty_since_ns.setdefault(io.file, now_ns)

    def _pop_issued(self, io: DiskIo) -> DiskOperation:
        """Remove and return the oldest issued operation of a file, which must be `io`."""
        index = next((index for index, issued in enumerate(self._issued) if issued.io.file == io.file), None)
        if index is None or self._issued[index].io != io:
            raise ValueError(f"this operation is out of order for its file: {io}")
        operation = self._issued[index]
        del self._issued[index]
        return operation

    def get_next_writeback_ns(self, now_ns: int) -> int | None:
        """Return the time of the kernel's next writeback, or None if no data is dirty."""
        if not self._dirty_since_ns:
            return None
        expired_ns = max(min(self._dirty_since_ns.values()) + DIRTY_EXPIRE_NS[self.filesystem], now_ns)
        previous_wakeup_ns = expired_ns - expired_ns % FLUSHER_INTERVAL_NS
        return previous_wakeup_ns + FLUSHER_INTERVAL_NS

    def write_back(self, now_ns: int) -> list[str]:
        """Make the files that have been dirty for long enough at `now_ns` durable, and return their names.

        Nothing is written while the device is unresponsive or has I/O errors.
        """
        if self.io_error or self.device.is_unresponsive(now_ns):
            return []
        expire_ns = DIRTY_EXPIRE_NS[self.filesystem]
        expired = [name for name, since_ns in self._dirty_since_ns.items() if since_ns + expire_ns < now_ns]
        for name in expired:
            self.device.enqueue(now_ns, self.profile.sync_median_ns)
            self._sync(name)
        return expired

    def sync_all(self) -> tuple[str, ...]:
        """Make all completed operations durable, as a clean shutdown does, and return the names of their files."""
        names = tuple(dict.fromkeys(operation.io.file for operation in self._unsynced))
        for name in names:
            self._sync(name)
        return names

    def handle_process_exit(self) -> None:
        """Discard the incomplete SQLite operations of a killed process. Its completed writes remain.

        Its connections are closed without a checkpoint, and can no longer write.
        """
        self._issued = deque(operation for operation in self._issued if operation.io.file not in self._vfs.touched)
        self._undrained.clear()
        self._vfs.abandon()
        files = self._build_page_cache()
        for operation in self._issued:  # Other processes still see the operations that they issued.
            operation.apply(files)
        self._vfs = DiskVfs(files, self._issue)

    def crash(self, rng: Random | None = None) -> Disk:
        """Simulate a power loss. Close this disk, and return a new one with only the durable content.

        With `rng`, each unsynced operation is randomly lost, kept, or torn at sector boundaries, unless the drive has
        power-loss protection, or the file system is ZFS, which never overwrites data in place.
        """
        can_tear = self.filesystem is FileSystem.EXT4 and not self.profile.power_loss_protection
        if rng is not None and can_tear:
            _apply_random_subset(self._unsynced, self._durable, rng)
        self.close()
        self.device.power_cut()
        disk = Disk(self.profile, self._rng, self._durable, self.device, self.journal, self.filesystem)
        disk.full = self.full
        disk.io_error = self.io_error
        disk.lies = self.lies
        return disk

    def close(self) -> None:
        """Close all connections without changing the content, and unregister the VFS. This is idempotent."""
        if not self._closed:
            self._closed = True
            self._vfs.abandon()

    # Internal helpers

    def _issue(self, operation: DiskOperation) -> int:
        """Accept an operation from SQLite and return 0, or return the errno with which it fails."""
        has_fault = self.full or self.io_error
        if has_fault and (error_number := self._get_errno(operation.io)):
            return error_number
        self._issued.append(operation)
        self._undrained.append(operation.io)
        if operation.io.op == "write" and operation.io.file.endswith("-wal"):
            self._wal_pages = operation.io.wal_pages
        if _is_written_out_of_order(self._undrained):  # Swap the last two operations.
            self._issued[-2], self._issued[-1] = self._issued[-1], self._issued[-2]
            self._undrained[-2], self._undrained[-1] = self._undrained[-1], self._undrained[-2]
        return 0

    def _get_errno(self, io: DiskIo) -> int:
        """Return the errno with which a disk fault makes `io` fail, or 0 if it succeeds."""
        if self.io_error:
            return Errno.EIO
        grows = io.op == "write" and io.offset + io.length > len(self._vfs.files.get(io.file, b""))
        return Errno.ENOSPC if self.full and grows else 0

    def _build_page_cache(self) -> FileContents:
        files = _copy_files(self._durable)
        for operation in self._unsynced:
            operation.apply(files)
        return files

    def _sync(self, file: str) -> None:
        """Make a file durable, along with all earlier deletions, as a file system journal does.

        SQLite relies on this, because it doesn't sync the directory after it deletes a rollback journal. If that
        journal reappeared, it would undo later transactions.
        """
        last_delete = {done.io.file: index for index, done in enumerate(self._unsynced) if done.io.op == "delete"}
        remaining = []
        for index, operation in enumerate(self._unsynced):
            name = operation.io.file
            is_deleted = name in last_delete and index <= last_delete[name]
            if name == file or is_deleted:
                operation.apply(self._durable)
            else:
                remaining.append(operation)
        self._unsynced = remaining
        dirty = {operation.io.file for operation in remaining}
        self._dirty_since_ns = {name: since_ns for name, since_ns in self._dirty_since_ns.items() if name in dirty}


@contextmanager
def _turn_off(connection: apsw.Connection, pragma: str) -> Iterator[None]:
    """Return a context manager that temporarily sets a pragma to 0."""
    previous = connection.pragma(pragma)
    connection.pragma(pragma, 0)
    try:
        yield
    finally:
        connection.pragma(pragma, previous)


def _is_written_out_of_order(issued: list[DiskIo]) -> bool:
    """Return whether the newest write ends exactly where the previous write begins.

    A WAL frame consists of a header and a page. SQLite up to 3.54 writes the header first, as every released pmxcfs
    does, and later versions write it last. The disk always puts the header first, so that a run doesn't depend on the
    installed SQLite version.
    """
    if len(issued) < 2:
        return False
    before = issued[-2]
    last = issued[-1]
    is_same_file = last.op == before.op == "write" and last.file == before.file
    return is_same_file and last.offset + last.length == before.offset


def _copy_files(files: Mapping[str, bytes | FileContent]) -> FileContents:
    return {name: data.copy() if isinstance(data, FileContent) else FileContent(data) for name, data in files.items()}


def _apply_random_subset(operations: list[DiskOperation], files: FileContents, rng: Random) -> None:
    """Apply each operation randomly: 25% are applied in full, 25% are torn, and 50% are lost."""
    undeleted: set[str] = set()  # If a deletion is lost, so are the writes to the file that replaced it.
    for operation in operations:
        outcome = ("kept", "torn", "lost", "lost")[rng.getrandbits(2)]
        io = operation.io
        if io.file in undeleted:
            continue
        if outcome == "kept":
            operation.apply(files)
        elif io.op == "delete":
            undeleted.add(io.file)
        elif outcome == "torn" and io.op == "write":
            _apply_torn_write(operation, files, rng)


def _apply_torn_write(write: DiskOperation, files: FileContents, rng: Random) -> None:
    """Apply each sector of a write with a probability of 50%."""
    io = write.io
    next_sector = (io.offset // _SECTOR_BYTES + 1) * _SECTOR_BYTES
    end = io.offset + io.length
    boundaries = [io.offset, *range(next_sector, end, _SECTOR_BYTES), end]
    for start, stop in itertools.pairwise(boundaries):
        if rng.getrandbits(1):
            piece = write.data[start - io.offset : stop - io.offset]
            DiskOperation(DiskIo("write", io.file, start, stop - start), piece).apply(files)
