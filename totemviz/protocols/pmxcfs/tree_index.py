"""The digests of tree entries, and the index that nodes compare during a sync (`memdb.c`).

Integers in digests and in the index are little-endian, with fixed widths and no padding, so equal trees produce equal
bytes on every node.
"""

import hashlib
import struct
from collections.abc import Mapping

import msgspec

from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, TreeEntry, encode_name

_INODE = struct.Struct("<Q")
_FIELDS = struct.Struct("<QIIIBQ")  # Fields: version, writer, mtime, size, type, and parent.
# Fields: version, last inode, writer, mtime, entry count, and size in bytes.
_INDEX_HEADER = struct.Struct("<QQIIII")
_INDEX_ENTRY = struct.Struct("<Q32s")


def _digest_input(entry: TreeEntry) -> bytes:
    fields = _FIELDS.pack(entry.version, entry.writer, entry.mtime, entry.size, entry.type, entry.parent)
    return fields + encode_name(entry.name) + entry.data


def compute_index_digest(entry: TreeEntry) -> bytes:
    """Return the SHA-256 digest by which nodes detect that their copies of a file or directory differ.

    It covers the entry's metadata, name, and data, but not its inode (`memdb_encode_index`).
    """
    return hashlib.sha256(_digest_input(entry)).digest()


def compute_entry_checksum(entry: TreeEntry) -> bytes:
    """Return the SHA-256 checksum of an entry's inode, metadata, name, and data (`memdb_tree_entry_csum`).

    pmxcfs uses it to detect that a lock was renewed or recreated.
    """
    return hashlib.sha256(_INODE.pack(entry.inode) + _digest_input(entry)).digest()


def compute_tree_checksum(entries: Mapping[int, TreeEntry]) -> bytes:
    """Return the SHA-256 checksum of a tree whose `entries` are keyed by inode (`memdb_compute_checksum`)."""
    checksum = hashlib.sha256()
    for inode in sorted(entries):
        checksum.update(_INODE.pack(inode) + _digest_input(entries[inode]))
    return checksum.digest()


class TreeIndex(msgspec.Struct, frozen=True):
    """The summary of one node's tree that the nodes compare in a sync, to find the entries that differ.

    Attributes:
        version: The version of the tree.
        last_inode: The highest inode in the tree.
        writer: The ID of the node that made the last change.
        mtime: The Unix time of the last change, in seconds.
        digests: The SHA-256 digest of each entry, by inode.
    """

    version: int
    last_inode: int
    writer: int
    mtime: int
    digests: dict[int, bytes]


class MalformedIndexError(ValueError):
    """An invalid tree index in a sync. The message is the line that pmxcfs logs."""


def encode_index(entries: Mapping[int, TreeEntry]) -> bytes:
    """Encode the index of a tree whose `entries` are keyed by inode: a header, and each inode with its digest.

    Two nodes are considered in sync if and only if their encoded indexes are equal.
    """
    root = entries[ROOT_INODE]
    inodes = sorted(entries)
    length = _INDEX_HEADER.size + _INDEX_ENTRY.size * len(inodes)
    last_inode = inodes[-1]
    header = _INDEX_HEADER.pack(root.version, last_inode, root.writer, root.mtime, len(inodes), length)
    return header + b"".join(_INDEX_ENTRY.pack(inode, compute_index_digest(entries[inode])) for inode in inodes)


def decode_index(data: bytes) -> TreeIndex:
    """Decode a tree index that `encode_index` produced, or raise `MalformedIndexError` if its size is wrong."""
    if len(data) < _INDEX_HEADER.size:
        raise MalformedIndexError("received short memdb index (len < sizeof(memdb_index_t))")
    version, last_inode, writer, mtime, entry_count, length = _INDEX_HEADER.unpack_from(data)
    if length != len(data) or length != _INDEX_HEADER.size + _INDEX_ENTRY.size * entry_count:
        raise MalformedIndexError("received mailformed memdb index (len != idx->bytes)")  # The typo is in pmxcfs.
    digests = dict(_INDEX_ENTRY.iter_unpack(data[_INDEX_HEADER.size :]))
    return TreeIndex(version, last_inode, writer, mtime, digests)
