"""An in-memory SQLite VFS (virtual file system) that reports every I/O operation to the simulated disk.

A `DiskVfs` is one process's view of a disk. SQLite runs a whole transaction at a single virtual instant, so the view
reflects each operation immediately, while the disk completes the operations over time. When the process dies, its view
is abandoned, and open connections can no longer affect the disk.

There are two differences from the Unix VFS, and neither matters to pmxcfs. APSW offers no shared memory, so WAL mode
needs exclusive locking and has no `-shm` file. There are also no file locks, so a database can be open only once.
"""

# ruff: noqa: N802 -- SQLite defines the names of the VFS methods

import itertools
from collections.abc import Callable
from contextlib import suppress
from typing import cast

import apsw
import msgspec

from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.sim.storage.file_content import FileContent, share_bytes

type FileContents = dict[str, FileContent]
"""File contents by file name."""

_SQLITE_ERROR: dict[int, int] = {Errno.EIO: apsw.SQLITE_IOERR, Errno.ENOSPC: apsw.SQLITE_FULL}
_SQLITE_ERROR_TEXT: dict[int, str] = {Errno.ENOSPC: "database or disk is full", Errno.EIO: "disk I/O error"}
"""The text from `sqlite3_errmsg`, which pmxcfs logs. APSW passes on the exception of a VFS without adding it."""
_EPOCH_DAY = 2440587.5  # 1970-01-01 as a Julian day. The real clock is never read.
_MS_PER_DAY = 86_400_000
_vfs_numbers = itertools.count(1)  # Each registered VFS needs a unique name.


class DiskOperation(msgspec.Struct, frozen=True, gc=False):
    """An I/O request, `io`, together with the bytes that it writes, `data`.

    `data` is empty unless the request is a write. For a truncate, `io.offset` is the new file size.
    """

    io: DiskIo
    data: bytes = b""

    def apply(self, files: FileContents) -> None:
        """Apply this operation in place to `files`, which maps file names to contents.

        Gaps are filled with zeros, and a sync changes nothing.
        """
        io = self.io
        if io.op == "sync":
            return
        if io.op == "delete":
            files.pop(io.file, None)
            return
        if io.file not in files:
            files[io.file] = FileContent()
        if io.op == "truncate":
            files[io.file].truncate(io.offset)
        else:
            files[io.file].write(io.offset, self.data)


class DiskVfs(apsw.VFS):
    """An in-memory SQLite VFS (virtual file system) that reports each I/O operation to a simulated disk.

    Creating it registers it with SQLite. Open databases with `connect`, and call `abandon` when you are done.

    Args:
        files: The contents by file name, which the VFS changes in place.
        issue: Called with each `DiskOperation` before it is applied. It returns 0 to accept the operation, or `EIO` or
            `ENOSPC` to fail it.
    """

    def __init__(self, files: FileContents, issue: Callable[[DiskOperation], int]) -> None:
        self.name = f"totemviz-disk-{next(_vfs_numbers)}"
        self.files = files
        self.databases: set[str] = set()
        """The names of the databases that are currently open."""
        self.touched: set[str] = set()
        """The names of all files that SQLite has opened, including journals and WALs."""
        self.connections: list[apsw.Connection] = []
        """All connections that were ever opened, oldest first."""
        self._issue = issue
        super().__init__(self.name)

    def connect(self, name: str) -> apsw.Connection:
        """Open or create the database `name`. Raise `apsw.BusyError` if it is already open."""
        if name in self.databases:
            raise apsw.BusyError(f"{name} is already open, and a simulated disk doesn't support locking")
        _seed_sqlite()
        connection = apsw.Connection(name, vfs=self.name)
        # Without exclusive locking, WAL needs shared memory, and SQLite silently keeps journal_mode=delete.
        if connection.pragma("locking_mode", "exclusive") != "exclusive":  # pragma: no cover
            raise RuntimeError("SQLite refused locking_mode=exclusive")
        connection.pragma("temp_store", "memory")  # Avoid temporary files.
        self.connections.append(connection)
        return connection

    def abandon(self) -> None:
        """Shut down the VFS as if its process had died, so that SQLite can no longer affect the disk.

        All connections are closed without a checkpoint, and the VFS is unregistered.
        """
        self._issue = lambda _: 0  # Accept any further operations without reporting them.
        for connection in self.connections:
            with suppress(apsw.ConnectionClosedError):  # The connection might already be closed.
                connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
                connection.close(force=True)
        self.unregister()

    def perform(self, op: str, file: str, offset: int = 0, length: int = 0, data: bytes = b"") -> None:
        """Report an I/O operation to the disk, and apply it to `files` if the disk accepts it.

        Args:
            op: `write`, `truncate`, `sync`, or `delete`.
            file: The name of the file.
            offset: The position of a write, or the new size for a truncate, in bytes.
            length: The number of bytes to write.
            data: The bytes to write.

        Raises:
            apsw.IOError: The disk has I/O errors.
            apsw.FullError: The disk is full.
        """
        operation = DiskOperation(DiskIo(op, file, offset, length), data)
        if error_number := self._issue(operation):
            error = apsw.exception_for(_SQLITE_ERROR[error_number])
            error.args = (_SQLITE_ERROR_TEXT[error_number],)
            raise error
        operation.apply(self.files)

    def xOpen(self, name: str | apsw.URIFilename | None, flags: list[int]) -> apsw.VFSFile:
        assert name is not None
        file = name.filename() if isinstance(name, apsw.URIFilename) else name
        input_flags, _ = flags
        flags[1] = input_flags  # APSW expects the output flags in the second element.
        self.files.setdefault(file, FileContent())
        self.touched.add(file)
        is_database = bool(input_flags & apsw.SQLITE_OPEN_MAIN_DB)
        return cast(apsw.VFSFile, _DiskFile(self, file, is_database))

    def xDelete(self, filename: str, syncdir: bool) -> None:
        self.perform("delete", filename)
        if syncdir:  # The Unix VFS syncs the directory, which costs as much as a file sync.
            self.perform("sync", filename)

    def xAccess(self, pathname: str, flags: int) -> bool:
        return pathname in self.files

    def xFullPathname(self, name: str) -> str:
        return name

    def xGetLastError(self) -> tuple[int, str]:
        return 0, ""

    def xRandomness(self, numbytes: int) -> bytes:
        return bytes(numbytes)

    def xSleep(self, microseconds: int) -> int:
        return microseconds

    def xCurrentTime(self) -> float:
        return _EPOCH_DAY

    def xCurrentTimeInt64(self) -> int:
        return int(_EPOCH_DAY * _MS_PER_DAY)


class _DiskFile:
    """An open file, which reports the same device characteristics as SQLite's Unix VFS."""

    def __init__(self, vfs: DiskVfs, file: str, is_database: bool) -> None:
        self._vfs = vfs
        self._file = file
        if is_database:
            vfs.databases.add(file)

    def xRead(self, amount: int, offset: int) -> bytes:
        content = self._vfs.files.get(self._file)
        return b"" if content is None else content.read(offset, amount)

    def xWrite(self, data: bytes, offset: int) -> None:
        self._vfs.perform("write", self._file, offset, len(data), share_bytes(bytes(data)))

    def xTruncate(self, size: int) -> None:
        self._vfs.perform("truncate", self._file, size)

    def xSync(self, flags: int) -> None:
        self._vfs.perform("sync", self._file)

    def xFileSize(self) -> int:
        return len(self._vfs.files.get(self._file, b""))

    def xClose(self) -> None:
        self._vfs.databases.discard(self._file)

    def xLock(self, level: int) -> None:
        pass

    def xUnlock(self, level: int) -> None:
        pass

    def xCheckReservedLock(self) -> bool:
        return False

    def xFileControl(self, op: int, ptr: int) -> bool:
        return False

    def xSectorSize(self) -> int:
        return 4096

    def xDeviceCharacteristics(self) -> int:
        # Without powersafe overwrite, SQLite pads each commit to a full sector, and makes more than twice as many
        # writes as a real pmxcfs.
        return apsw.SQLITE_IOCAP_POWERSAFE_OVERWRITE | apsw.SQLITE_IOCAP_SUBPAGE_READ


class _SeedVfs(apsw.VFS):
    """A temporary default VFS that supplies a fixed seed to SQLite's random generator."""

    def __init__(self) -> None:
        super().__init__("totemviz-seed", makedefault=True)

    def xRandomness(self, numbytes: int) -> bytes:
        return bytes(index & 0xFF for index in range(numbytes))


def _seed_sqlite() -> None:
    """Seed SQLite's random generator, so that the salts in a WAL header are the same in every run.

    SQLite has one generator per process, and always seeds it from the default VFS.
    """
    seed = _SeedVfs()
    apsw.randomness(0)  # Reset the generator.
    apsw.randomness(1)  # Reseed it from the temporary VFS.
    seed.unregister()
