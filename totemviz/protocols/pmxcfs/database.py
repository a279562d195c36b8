"""The SQLite database config.db, which stores a persistent copy of the tree (`database.c`).

The database is read at startup and during a sync. Each change is written as one transaction. pmxcfs runs with
`synchronous=NORMAL`, so commits append to the write-ahead log without waiting for the disk. With `FULL`, which is how
popular articles describe pmxcfs, every commit syncs the log.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Literal

import apsw
import msgspec

from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.protocols.pmxcfs.memdb import TreeChange
from totemviz.protocols.pmxcfs.tree_entry import (
    ROOT_INODE,
    EntryType,
    TreeEntry,
    decode_name,
    encode_name,
    make_root_entry,
    to_signed,
)
from totemviz.protocols.pmxcfs.tree_index import TreeIndex, decode_index, encode_index

VERSION_NAME = "__version__"
_VERSION_NAME_BYTES = VERSION_NAME.encode()
_VERSION_TYPE = int(EntryType.FILE)
_BUSY_TIMEOUT_MS = 10_000
_MASK_32 = 2**32 - 1
_MASK_64 = 2**64 - 1

_SCHEMA = """
CREATE TABLE IF NOT EXISTS tree (
    inode   INTEGER PRIMARY KEY NOT NULL,
    parent  INTEGER NOT NULL CHECK (typeof(parent)  = 'integer'),
    version INTEGER NOT NULL CHECK (typeof(version) = 'integer'),
    writer  INTEGER NOT NULL CHECK (typeof(writer)  = 'integer'),
    mtime   INTEGER NOT NULL CHECK (typeof(mtime)   = 'integer'),
    type    INTEGER NOT NULL CHECK (typeof(type)    = 'integer'),
    name    TEXT    NOT NULL,
    data    BLOB
)
"""
# The casts convert any stored value as sqlite3_column_int64, _text, and _blob do. pmxcfs treats names as bytes.
_SELECT = "SELECT {}, CAST(name AS BLOB), CAST(data AS BLOB) FROM tree".format(
    ", ".join(
        f"IFNULL(CAST({column} AS INTEGER), 0)" for column in ("inode", "parent", "version", "writer", "mtime", "type")
    )
)
_REPLACE = (
    "REPLACE INTO tree (inode, parent, version, writer, mtime, type, name, data) "
    "VALUES (?, ?, ?, ?, ?, ?, CAST(? AS TEXT), ?)"
)
_DELETE = "DELETE FROM tree WHERE inode = ?"

_Row = tuple[int, int, int, int, int, int, bytes, bytes | None]


class DatabaseError(Exception):
    """An SQLite failure or invalid content in config.db. The message is the line that pmxcfs logs."""


class TreeLoadError(DatabaseError):
    """The rows of config.db don't form a valid tree. pmxcfs then also logs "DB load failed"."""


class Database:
    """The SQLite database config.db, in which one pmxcfs process keeps a persistent copy of /etc/pve.

    Call `open` first, `write` for each change, and `close` at the end.

    Args:
        connect: Opens the SQLite connection, usually on a simulated disk.
        drain_io: Returns the disk operations that SQLite has issued since the last call.
        synchronous: The value of `PRAGMA synchronous`. pmxcfs uses NORMAL.
    """

    def __init__(
        self,
        connect: Callable[[], apsw.Connection],
        drain_io: Callable[[], list[DiskIo]],
        synchronous: Literal["NORMAL", "FULL"] = "NORMAL",
    ) -> None:
        self._connect = connect
        self.drain_io = drain_io
        self.synchronous = synchronous
        self._connection: apsw.Connection | None = None

    def open(self, wall_s: int) -> tuple[dict[int, TreeEntry], bool]:
        """Open the database, creating it if necessary, and load the /etc/pve tree.

        `wall_s` is the current Unix time. It is used only for a new database, as the mtime of the root's row.

        Returns:
            A tuple (entries by inode, whether the database is new).

        Raises:
            DatabaseError: The database can't be opened or loaded.
        """
        try:
            self._connection = connection = self._connect()
            connection.set_busy_timeout(_BUSY_TIMEOUT_MS)
            # Without shared memory, WAL mode needs exclusive locking, which must be set first.
            connection.execute("PRAGMA locking_mode=EXCLUSIVE").fetchall()
            mode = connection.execute("PRAGMA journal_mode=WAL").fetchall()
            if mode != [("wal",)]:
                raise DatabaseError(f"journal_mode=WAL refused: {mode}")
            connection.execute(f"PRAGMA synchronous={self.synchronous}").fetchall()
            connection.execute(_SCHEMA)
            entries = self._load()
            has_version_row = entries[ROOT_INODE].version != 0
            if has_version_row:
                return entries, False
            root = msgspec.structs.replace(entries[ROOT_INODE], version=1)
            connection.execute(_REPLACE, _version_row(make_root_entry(mtime=wall_s)))
        except apsw.Error as error:
            raise DatabaseError(f"init database failed: {error}") from error
        entries[ROOT_INODE] = root
        return entries, True

    def write(self, change: TreeChange) -> None:
        """Write one change as one transaction (`database.c: bdb_backend_write`).

        Raises:
            DatabaseError: SQLite failed. The transaction is rolled back.
        """
        cursor = self._require_connection().cursor()
        step = "begin transaction"
        try:
            cursor.execute("BEGIN")
            if change.deleted_inode is not None:
                step = "delete_inode"
                cursor.execute(_DELETE, (change.deleted_inode,))
            step = "sqlite3_step"
            if change.entry is not None:
                cursor.execute(_REPLACE, _changed_entry_to_row(change.entry))
            cursor.execute(_REPLACE, _version_row(change.root))
            step = "commit transaction"
            cursor.execute("COMMIT")
        except apsw.Error as error:
            self._rollback()
            raise DatabaseError(f"{step} failed: {error}") from error

    def commit_update(self, master: bytes, own: TreeIndex, updates: Iterable[TreeEntry]) -> dict[int, TreeEntry]:
        """Make the database match the leader's tree in one transaction, and return all of its entries by inode.

        The leader is the node with the newest tree. Entries that it doesn't have are deleted, and `updates` are
        written. The tree is read back before the commit, and its index must match the leader's exactly (`database.c:
        bdb_backend_commit_update`).

        Args:
            master: The leader's encoded index.
            own: The index that this node sent.
            updates: The received entries, in order of arrival.

        Raises:
            DatabaseError: SQLite failed, or the indexes differ. The database is unchanged.
        """
        # Deletions aren't sent. Any inode that is missing from the leader's index was deleted.
        leader_inodes = decode_index(master).digests.keys()
        connection = self._require_connection()
        step = "begin transaction"
        try:
            connection.execute("BEGIN")
            step = "delete_inode"
            for inode in sorted(own.digests.keys() - leader_inodes):
                connection.execute(_DELETE, (inode,))
            step = "sqlite3_step"
            for entry in updates:
                connection.execute(_REPLACE, _entry_to_row(entry))
            entries = self._load()
            if encode_index(entries) != master:
                raise DatabaseError("new index does not match master index - internal error")
            step = "commit transaction"
            connection.execute("COMMIT")
        except apsw.Error as error:
            self._rollback()
            raise DatabaseError(f"{step} failed: {error}") from error
        except DatabaseError:
            self._rollback()
            raise
        return entries

    def close(self) -> None:
        """Close the connection. SQLite then checkpoints and removes the write-ahead log if it can."""
        if self._connection is not None:
            # If the checkpoint fails, the log remains and sqlite3_close still succeeds.
            with suppress(apsw.Error):
                self._connection.close()
            self._connection = None

    def _require_connection(self) -> apsw.Connection:
        if self._connection is None:
            raise DatabaseError("database is not open")
        return self._connection

    def _rollback(self) -> None:
        with suppress(apsw.Error):
            self._require_connection().execute("ROLLBACK")

    def _load(self) -> dict[int, TreeEntry]:
        """Load and validate the tree, and return its entries by inode (`bdb_backend_load_index`).

        If the version row is missing, the root has version 0.
        """
        builder = _TreeBuilder()
        for row in self._require_connection().execute(_SELECT):
            builder.add(convert_row_to_entry(*row))
        return builder.finish()


class _TreeBuilder:
    """A builder that validates rows as they arrive in inode order (`bdb_backend_load_index`).

    A directory can arrive after its content, so missing parents are reported only at the end. Like pmxcfs, the builder
    doesn't detect directory cycles, versions that are higher than the root's, or a parent that later turns out to be a
    file.
    """

    def __init__(self) -> None:
        self._entries = {ROOT_INODE: make_root_entry(version=0)}
        self._children: dict[int, dict[str, TreeEntry]] = {ROOT_INODE: {}}

    def add(self, entry: TreeEntry) -> None:
        """Add an entry, or raise `TreeLoadError` if its parent is a file or its name is a duplicate."""
        if entry.inode == ROOT_INODE:
            self._entries[ROOT_INODE] = entry
            return
        parent = self._entries.get(entry.parent)
        if parent is not None and not parent.is_directory:
            details = f"(inode = {entry.inode:016X}, parent = {entry.parent:016X}, name = '{entry.name}')"
            raise TreeLoadError(f"parent is not a directory {details}")
        names = self._children.setdefault(entry.parent, {})
        if entry.is_directory and entry.parent == entry.inode:
            names = {}  # A directory that is its own parent isn't listed in any directory.
        other = names.setdefault(entry.name, entry)
        if other is not entry:
            details = f"A:{_format_entry(other)} vs. B:{_format_entry(entry)}"
            raise TreeLoadError(f"found entry with duplicate name '{entry.name}' - {details}")
        self._entries[entry.inode] = entry

    def finish(self) -> dict[int, TreeEntry]:
        """Return the entries by inode, or raise `TreeLoadError` if a parent directory is missing."""
        missing = self._children.keys() - self._entries.keys()
        if missing:
            raise TreeLoadError(f"missing directory inode (inode = {min(missing):016X})")
        return self._entries


def _format_entry(entry: TreeEntry) -> str:
    return (
        f"(inode = 0x{entry.inode:016X}, parent = 0x{entry.parent:016X}, "
        f"v./mtime = 0x{entry.version:X}/0x{to_signed(entry.mtime, 32)})"
    )


def _entry_to_row(entry: TreeEntry) -> _Row:
    """Convert an entry to a database row.

    A root that was received from the leader keeps type 4 (directory) until the next change writes type 8.
    """
    name = VERSION_NAME if entry.inode == ROOT_INODE else entry.name
    return (
        entry.inode,
        entry.parent,
        entry.version,
        entry.writer,
        entry.mtime,
        entry.type,
        encode_name(name),
        entry.data or None,
    )


def _changed_entry_to_row(entry: TreeEntry) -> _Row:
    """Convert an entry to the row that a regular change writes.

    A directory that was renamed or touched gets an empty blob instead of NULL, because
    `database.c: backend_write_inode` passes SQLite a non-null pointer with length 0.
    """
    row = _entry_to_row(entry)
    was_changed = entry.version != entry.inode  # An inode is the version at which its entry was created.
    if entry.is_directory and was_changed:
        return (*row[:-1], b"")  # The last column is `data`.
    return row


def _version_row(root: TreeEntry) -> _Row:
    return (
        ROOT_INODE,
        ROOT_INODE,
        root.version,
        root.writer,
        root.mtime,
        _VERSION_TYPE,
        _VERSION_NAME_BYTES,
        None,
    )


def convert_row_to_entry(
    inode: int,
    parent: int,
    version: int,
    writer: int,
    mtime: int,
    type_: int,
    raw_name: bytes | None,
    data: bytes | None,
) -> TreeEntry:
    """Convert a row of the `tree` table in config.db to a tree entry.

    The arguments are the columns in order, and have the meanings of the `TreeEntry` fields. `type_` is 4 for a
    directory or 8 for a file. The row with inode 0, named `__version__`, becomes the root.

    Raises:
        TreeLoadError: The row has an invalid name or type, or is a directory with data.
    """
    inode = inode & _MASK_64
    parent = parent & _MASK_64
    version = version & _MASK_64
    if not raw_name:
        raise TreeLoadError(f"inode has no name (inode = {inode:016X})")
    c_name, _, _ = raw_name.partition(b"\0")
    name = decode_name(c_name)
    type_byte = type_ & 0xFF  # pmxcfs stores the type in one byte.
    if type_byte not in (EntryType.DIRECTORY, EntryType.FILE):
        raise TreeLoadError(f"inode has unknown type (inode = {inode:016X}, type = {to_signed(type_, 8)})")
    kind = EntryType(type_byte)
    if kind is EntryType.DIRECTORY and data:
        raise TreeLoadError(f"directory inode contains data (inode = {inode:016X})")
    if inode == ROOT_INODE:
        if name != VERSION_NAME:
            raise TreeLoadError(f"root inode has unexpected name '{name}'")
        return make_root_entry(version, writer & _MASK_32, mtime & _MASK_32)
    return TreeEntry(inode, parent, version, writer & _MASK_32, mtime & _MASK_32, kind, name, data or b"")
