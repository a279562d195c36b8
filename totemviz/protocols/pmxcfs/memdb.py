"""The in-memory tree of /etc/pve and its file operations (`memdb.c`).

All reads are served from memory, and SQLite only keeps a copy. The result of an operation depends only on the tree, the
message, its sender, and the sender's clock. The same messages in the same order therefore produce the same tree on
every node.

An operation runs its checks in the same order as pmxcfs, updates the tree, and returns an `OperationResult`. That holds
the result for the client and the `TreeChange` that must be written to the database.
"""

from collections.abc import Callable, Iterator
from functools import wraps
from typing import Any

import msgspec
from msgspec.structs import replace

from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks
from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, EntryType, TreeEntry, make_root_entry
from totemviz.protocols.pmxcfs.tree_index import compute_tree_checksum, encode_index
from totemviz.protocols.pmxcfs.vmlist import GuestList, GuestPath, parse_guest_path

FILE_SIZE_MAX_BYTES = 1024 * 1024
PATH_MAX = 4096
LOCK_DIRECTORY = "priv/lock"


class TreeChange(msgspec.Struct, frozen=True, gc=False):
    """The database changes of one operation, which are written in one transaction.

    Attributes:
        root: The new root, which is always written.
        entry: The entry to insert or replace, if any.
        deleted_inode: The inode to delete, if any.
    """

    root: TreeEntry
    entry: TreeEntry | None = None
    deleted_inode: int | None = None


class OperationResult(msgspec.Struct, frozen=True, gc=False):
    """The result of a file operation.

    Attributes:
        result: A byte count, 0, or a negative errno.
        change: The change to write to the database, or None if the operation failed or did nothing.
    """

    result: int
    change: TreeChange | None = None


class _ErrnoError(Exception):
    """A failed check in a file operation, with the errno to return."""

    def __init__(self, errno: Errno) -> None:
        super().__init__(errno.name)
        self.errno = errno


def _returns_errno[**Arguments](
    operation: Callable[Arguments, OperationResult],
) -> Callable[Arguments, OperationResult]:
    """Wrap a file operation so that it returns a negative errno instead of raising `_ErrnoError`."""

    @wraps(operation)
    def wrapper(*args: Arguments.args, **kwargs: Arguments.kwargs) -> OperationResult:
        try:
            return operation(*args, **kwargs)
        except _ErrnoError as error:
            return OperationResult(-error.errno)

    return wrapper


def split_path(path: str) -> tuple[str, str]:
    """Split a path into (directory, name), ignoring trailing slashes (`memdb.c: split_path`)."""
    directory, _, name = path.rstrip("/").rpartition("/")
    return directory.rstrip("/"), name


def is_lockdir(path: str) -> bool:
    """Return whether a path in /etc/pve is below `priv/lock`, at any depth (`cfs-utils.c: path_is_lockdir`)."""
    prefix, _, rest = path.lstrip("/").partition(LOCK_DIRECTORY + "/")
    return not prefix and rest != ""


class Memdb:
    """One node's in-memory copy of the /etc/pve tree, with the file operations that change it.

    Paths are relative to /etc/pve. The operations don't raise errors. They return an `OperationResult`, which holds a
    negative errno on failure.

    Args:
        entries: The initial entries by inode, including the root, or None for an empty tree.
        quirks: The pmxcfs bugs to reproduce. The default is those that upstream hasn't fixed.

    Attributes:
        entries: All entries by inode, including the root. Callers must not modify this dictionary.
        errors: Whether a database write has failed. Once this is set, every operation fails with EIO.
        guests: The VMs and containers that have a configuration file in the tree.

    Raises:
        DuplicateVmidError: Two guests in `entries` have the same VMID.
    """

    def __init__(self, entries: dict[int, TreeEntry] | None = None, quirks: PmxcfsQuirks | None = None) -> None:
        self.guests = GuestList()
        self._quirks = quirks or PmxcfsQuirks()
        self.errors = False
        self.entries: dict[int, TreeEntry] = {}
        self._children: dict[int, dict[str, int]] = {}
        """The inode of each name in a directory, by the directory's inode."""
        self.replace_tree(entries if entries is not None else {ROOT_INODE: make_root_entry()})

    # Reading

    @property
    def root(self) -> TreeEntry:
        """The root entry, whose version is the version of the whole tree."""
        return self.entries[ROOT_INODE]

    @property
    def version(self) -> int:
        """The version of the tree, which each successful operation increases by one."""
        return self.root.version

    def lookup(self, path: str) -> TreeEntry | None:
        """Return the entry at `path`, or None. The paths "", "/", and "." refer to the root."""
        entry = self.root
        if path == ".":
            return entry
        for name in filter(None, path.split("/")):
            inode = self._children.get(entry.inode, {}).get(name)
            if inode is None:
                return None
            entry = self.entries[inode]
        return entry

    def read(self, path: str) -> bytes | None:
        """Return the content of a file, or None if `path` doesn't exist or is a directory."""
        entry = self.lookup(path)
        return None if entry is None or entry.is_directory else entry.data

    def children(self, inode: int) -> tuple[str, ...]:
        """Return the sorted names in the directory `inode`. For a file or an unknown inode, the result is empty."""
        return tuple(sorted(self._children.get(inode, ())))

    def walk(self) -> Iterator[tuple[str, TreeEntry]]:
        """Yield (path, entry) for each entry below the root, depth first and sorted by name.

        The content of directories with a path of `PATH_MAX` or more is skipped, because clients can't reach it.
        """
        pending = [("", ROOT_INODE)]
        while pending:
            directory, inode = pending.pop()
            if inode != ROOT_INODE:
                yield directory, self.entries[inode]
            names = self._children.get(inode, {}) if len(directory) < PATH_MAX else {}
            prefix = f"{directory}/" if directory else ""
            pending.extend((prefix + name, names[name]) for name in sorted(names, reverse=True))

    def index(self) -> bytes:
        """Return the encoded list of inodes and their digests, which nodes compare in a sync. See `encode_index`."""
        return encode_index(self.entries)

    def checksum(self) -> bytes:
        """Return the SHA-256 checksum of the whole tree, which nodes compare once an hour."""
        return compute_tree_checksum(self.entries)

    # File operations

    @_returns_errno
    def mkdir(self, path: str, writer: int, mtime: int) -> OperationResult:
        """Create a directory (`memdb.c: memdb_mkdir`).

        Args:
            path: The path, relative to /etc/pve.
            writer: The ID of the node that made the change.
            mtime: The writer's Unix time in seconds.

        Returns:
            0 and the change, or a negative errno, such as `-EEXIST` if the name is in use.
        """
        parent, name = self._check_target(path)
        if self._child(parent, name) is not None:
            raise _ErrnoError(Errno.EEXIST)
        return OperationResult(0, self._add_entry(parent, name, EntryType.DIRECTORY, writer, mtime))

    @_returns_errno
    def create(self, path: str, writer: int, mtime: int) -> OperationResult:
        """Create an empty file (`memdb.c: memdb_create`).

        Args:
            path: The path, relative to /etc/pve.
            writer: The ID of the node that made the change.
            mtime: The writer's Unix time in seconds.

        Returns:
            0 and the change, or a negative errno, such as `-EEXIST` if the file exists or its VMID is in use.
        """
        guest = parse_guest_path(path)
        parent, name = self._check_target(path)
        self._check_vmid(guest)
        existing = self._child(parent, name)
        if existing is not None:
            raise _ErrnoError(Errno.ENOTDIR if existing.is_directory else Errno.EEXIST)
        change = self._add_entry(parent, name, EntryType.FILE, writer, mtime)
        if guest is not None:
            self.guests.register(guest)
        return OperationResult(0, change)

    @_returns_errno
    def write(
        self, path: str, data: bytes, writer: int, mtime: int, *, offset: int = 0, truncate: bool = False
    ) -> OperationResult:
        """Write to an existing file (`memdb.c: memdb_write`).

        A gap before `offset` is filled with zeros, unless `PmxcfsQuirks.truncate_makes_size_without_data` applies.

        Args:
            path: The path, relative to /etc/pve.
            data: The bytes to write.
            writer: The ID of the node that made the change.
            mtime: The writer's Unix time in seconds.
            offset: The position of the write in bytes.
            truncate: Whether the file ends after this write.

        Returns:
            The number of bytes written and the change, or a negative errno, such as `-EFBIG` beyond 1 MiB.
        """
        guest = parse_guest_path(path)
        parent, name = self._check_target(path, end=offset + len(data))
        self._check_vmid(guest)
        existing = self._child(parent, name)
        if existing is None:
            raise _ErrnoError(Errno.ENOENT)
        if existing.is_directory:
            raise _ErrnoError(Errno.ENOTDIR)
        end = offset + len(data)
        stays_without_data = not existing.data and not data
        if stays_without_data and self._quirks.truncate_makes_size_without_data:
            content = b""
            hole = offset
        else:
            tail = b"" if truncate else existing.data[end:]
            content = existing.data[:offset].ljust(offset, b"\0") + data + tail
            hole = 0
        change = self._update_entry(existing, writer, mtime, data=content, hole=hole)
        if guest is not None:
            self.guests.register(guest)
        return OperationResult(len(data), change)

    @_returns_errno
    def set_mtime(self, path: str, writer: int, mtime: int) -> OperationResult:
        """Set the modification time, which also renews a lock directory (`memdb.c: memdb_mtime`).

        As in pmxcfs, the time also becomes the root's mtime, so it can affect the choice of the leader.

        Args:
            path: The path, relative to /etc/pve.
            writer: The ID of the node that made the change.
            mtime: The new modification time, as a Unix time in seconds.

        Returns:
            0 and the change, or a negative errno. Renewing another node's lock, or with an earlier time, gives
            `-EACCES`.
        """
        parent, name = self._check_target(path)
        entry = self._child(parent, name)
        if entry is None:
            raise _ErrnoError(Errno.ENOENT)
        # Only the node that holds a lock can renew it, and the time can't decrease.
        directory, _ = split_path(path)
        is_lock = entry.is_directory and directory == LOCK_DIRECTORY
        if is_lock and (mtime < entry.mtime or writer != entry.writer):
            raise _ErrnoError(Errno.EACCES)
        change = self._update_entry(entry, writer, mtime)
        return OperationResult(0, change)

    @_returns_errno
    def rename(self, path: str, to: str, writer: int, mtime: int) -> OperationResult:
        """Rename a file or an empty directory, replacing any entry at `to` (`memdb.c: memdb_rename`).

        A rename that fails, or whose target is the entry itself, changes nothing, unless
        `PmxcfsQuirks.rename_forgets_target_early` is on.

        Args:
            path: The path, relative to /etc/pve.
            to: The new path.
            writer: The ID of the node that made the change.
            mtime: The writer's Unix time in seconds.

        Returns:
            0 and the change, or a negative errno.
        """
        old_guest = parse_guest_path(path)
        new_guest = parse_guest_path(to)
        entry = self._find_existing(path)
        if not entry.is_directory and not _is_migration(old_guest, new_guest):
            self._check_vmid(new_guest)
        if entry.is_directory and is_lockdir(path):
            raise _ErrnoError(Errno.EACCES)
        if self.lookup(to) is entry and not self._quirks.rename_forgets_target_early:
            return OperationResult(0)
        parent, name, replaced = self._find_rename_target(to)
        if parent.inode == entry.inode:
            raise _ErrnoError(Errno.EINVAL)  # The kernel never passes on a request to move a directory into itself.
        if replaced is not None and replaced.inode == entry.inode:
            replaced = None  # An entry that is renamed to itself replaces nothing.
        if replaced is not None and self._quirks.rename_forgets_target_early:
            self._remove_entry(replaced)
        self._check_empty(entry)
        replaced_inode = None
        if replaced is not None:
            replaced_inode = replaced.inode
            if replaced_inode in self.entries:
                self._remove_entry(replaced)
        change = self._update_entry(entry, writer, mtime, parent=parent.inode, name=name)
        if not entry.is_directory:
            if old_guest is not None:
                self.guests.drop(old_guest.vmid)
            if new_guest is not None:
                self.guests.register(new_guest)
        return OperationResult(0, replace(change, deleted_inode=replaced_inode))

    @_returns_errno
    def delete(self, path: str, writer: int, mtime: int) -> OperationResult:
        """Remove a file or an empty directory, for both unlink and rmdir (`memdb.c: memdb_delete`).

        No tombstone is kept. During a sync, a deletion shows up as an inode that is missing from the index.

        Args:
            path: The path, relative to /etc/pve.
            writer: The ID of the node that made the change.
            mtime: The writer's Unix time in seconds.

        Returns:
            0 and the change, or a negative errno, such as `-ENOENT` or `-ENOTEMPTY`.
        """
        entry = self._find_existing(path)
        self._check_empty(entry)
        self._remove_entry(entry)
        root = self._bump_version(writer, mtime)
        guest = parse_guest_path(path)
        if guest is not None and (not entry.is_directory or self._quirks.rmdir_forgets_guest):
            self.guests.drop(guest.vmid)
        return OperationResult(0, TreeChange(root, deleted_inode=entry.inode))

    def replace_tree(self, entries: dict[int, TreeEntry]) -> None:
        """Replace the whole tree with `entries`, which are keyed by inode, and rebuild `guests`.

        As in pmxcfs, `guests` stays unchanged if the new tree has no `nodes` directory.

        Raises:
            DuplicateVmidError: The guest list is invalid. The tree is replaced anyway.
        """
        self.entries = entries
        self._children = {inode: {} for inode, entry in entries.items() if entry.is_directory}
        for inode, entry in entries.items():
            # As in database.c, an entry whose parent isn't a directory is unreachable.
            if inode != ROOT_INODE and entry.parent in self._children:
                self._children[entry.parent][entry.name] = inode
        nodes = self.lookup("nodes")
        if nodes is not None and nodes.is_directory:
            self.guests.rebuild([path for path, entry in self.walk() if not entry.is_directory])

    # Checks

    def _check_errors(self) -> None:
        if self.errors:
            raise _ErrnoError(Errno.EIO)

    def _check_target(self, path: str, *, end: int = 0) -> tuple[TreeEntry, str]:
        """Run the checks that mkdir, create, write, and mtime share, and return (parent, name).

        `end` is the offset at which a write ends.
        """
        self._check_errors()
        if end > FILE_SIZE_MAX_BYTES:
            raise _ErrnoError(Errno.EFBIG)
        parent, name = self._find_parent(path)
        if name in ("", ".", ".."):
            raise _ErrnoError(Errno.EACCES)
        return parent, name

    def _find_parent(self, path: str) -> tuple[TreeEntry, str]:
        """Return (parent directory, name) for `path`, or fail with ENOENT or ENOTDIR."""
        directory, name = split_path(path)
        parent = self.lookup(directory)
        if parent is None:
            raise _ErrnoError(Errno.ENOENT)
        if not parent.is_directory:
            raise _ErrnoError(Errno.ENOTDIR)
        return parent, name

    def _find_existing(self, path: str) -> TreeEntry:
        """Return the entry to rename or delete, or fail if it is missing or is the root."""
        self._check_errors()
        entry = self.lookup(path)
        if entry is None:
            raise _ErrnoError(Errno.ENOENT)
        if entry.inode == ROOT_INODE:
            raise _ErrnoError(Errno.EACCES)
        return entry

    def _find_rename_target(self, to: str) -> tuple[TreeEntry, str, TreeEntry | None]:
        """Return (parent directory, name, replaced entry or None) for the target of a rename."""
        replaced = self.lookup(to)
        if replaced is not None:
            if replaced.inode == ROOT_INODE:
                raise _ErrnoError(Errno.EACCES)
            self._check_empty(replaced)
            return self.entries[replaced.parent], replaced.name, replaced
        return (*self._find_parent(to), None)

    def _check_empty(self, entry: TreeEntry) -> None:
        if self._children.get(entry.inode):
            raise _ErrnoError(Errno.ENOTEMPTY)

    def _check_vmid(self, guest: GuestPath | None) -> None:
        if guest is not None and self.guests.exists_elsewhere(guest):
            raise _ErrnoError(Errno.EEXIST)

    def _child(self, parent: TreeEntry, name: str) -> TreeEntry | None:
        inode = self._children[parent.inode].get(name)
        return None if inode is None else self.entries[inode]

    # Updates

    def _bump_version(self, writer: int, mtime: int) -> TreeEntry:
        """Increment the version of the tree, and return the new root."""
        root = self.entries[ROOT_INODE] = make_root_entry(self.version + 1, writer, mtime)
        return root

    def _add_entry(self, parent: TreeEntry, name: str, type_: EntryType, writer: int, mtime: int) -> TreeChange:
        """Create an entry whose inode is the new version of the tree."""
        root = self._bump_version(writer, mtime)
        version = root.version
        entry = TreeEntry(version, parent.inode, version, writer, mtime, type_, name)
        self.entries[entry.inode] = entry
        self._children[parent.inode][name] = entry.inode
        if entry.is_directory:
            self._children[entry.inode] = {}
        return TreeChange(root, entry)

    def _update_entry(self, entry: TreeEntry, writer: int, mtime: int, **changes: Any) -> TreeChange:
        """Replace `entry` with a copy that has `changes` applied and the new version of the tree."""
        root = self._bump_version(writer, mtime)
        changed = replace(entry, version=root.version, writer=writer, mtime=mtime, **changes)
        del self._children[entry.parent][entry.name]
        self._children[changed.parent][changed.name] = changed.inode
        self.entries[changed.inode] = changed
        return TreeChange(root, changed)

    def _remove_entry(self, entry: TreeEntry) -> None:
        del self.entries[entry.inode]
        del self._children[entry.parent][entry.name]
        self._children.pop(entry.inode, None)


def _is_migration(old: GuestPath | None, new: GuestPath | None) -> bool:
    """Return whether a rename keeps a guest's VMID, and so changes only its node or type."""
    return old is not None and new is not None and old.vmid == new.vmid
