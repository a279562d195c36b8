"""The entries of the /etc/pve tree: files and directories (`memdb.c`).

Entries are immutable, and a change creates a new entry with the same inode. A shallow copy of the entry dictionary is
therefore a snapshot of the tree.
"""

from enum import IntEnum

import msgspec

ROOT_INODE = 0


def encode_name(name: str) -> bytes:
    """Encode a file name as UTF-8, restoring any invalid bytes that `decode_name` preserved.

    A name can contain any bytes except NUL and `/`.
    """
    return name.encode(errors="surrogateescape")


def decode_name(name: bytes) -> str:
    """Decode a file name as UTF-8, preserving invalid bytes as surrogate escapes."""
    return name.decode(errors="surrogateescape")


def to_signed(value: int, bits: int) -> int:
    """Interpret the lowest `bits` bits of `value` as a two's complement integer."""
    half = 1 << (bits - 1)
    return (value + half) % (2 * half) - half


class EntryType(IntEnum):
    """The type of a tree entry, with the values that `readdir` uses. /etc/pve stores no other types."""

    DIRECTORY = 4
    FILE = 8


_DIRECTORY = EntryType.DIRECTORY  # This alias avoids a slow enum member lookup.


class TreeEntry(msgspec.Struct, frozen=True, gc=False):
    """A file or directory in /etc/pve.

    The root has inode 0 and an empty name. Its version, writer, and mtime are those of the last change to the tree.

    Attributes:
        inode: The version of the tree when the entry was created. It never changes, even in a rename.
        parent: The inode of the parent directory.
        version: The version of the tree when the entry was last changed.
        writer: The ID of the node that made the last change.
        mtime: The modification time, as Unix time in seconds.
        hole: The size to which an empty file was extended. These bytes aren't in any digest, database, or message.
            It is 0 unless `PmxcfsQuirks.truncate_makes_size_without_data` is on.
    """

    inode: int
    parent: int
    version: int
    writer: int
    mtime: int
    type: EntryType
    name: str
    data: bytes = b""
    hole: int = 0

    @property
    def size(self) -> int:
        """The size in bytes, which is 0 for a directory."""
        return len(self.data) + self.hole

    @property
    def is_directory(self) -> bool:
        """Whether the entry is a directory."""
        return self.type is _DIRECTORY


def make_root_entry(version: int = 1, writer: int = 0, mtime: int = 0) -> TreeEntry:
    """Return the root directory of a tree. The defaults are those of a new database.

    `version` is the version of the tree. `writer` and `mtime` are the node ID and the Unix time of its last change.
    """
    return TreeEntry(ROOT_INODE, ROOT_INODE, version, writer, mtime, _DIRECTORY, "")
