"""Recovery of the files in a damaged config.db.

SQLite stops at the first damaged page, and can't read anything without the pages at the top of the B-tree. This module
therefore reads the rows directly from every leaf page. For the format, see https://sqlite.org/fileformat.html.
"""

from __future__ import annotations

import struct
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import count

from msgspec.structs import replace

from totemviz.pmxcfs.database import TreeLoadError, convert_row_to_entry
from totemviz.pmxcfs.memdb import Memdb
from totemviz.pmxcfs.tree_entry import ROOT_INODE, EntryType, TreeEntry, make_root_entry
from totemviz.pmxcfs.vmlist import DuplicateVmidError

LOST_AND_FOUND = "lost+found"

_MAX_DEPTH = 16
"""Directories below this depth are moved to lost+found, so that no extracted path is too long."""
_DEFAULT_PAGE_SIZE = 4096
_PAGE_SIZES = [1 << exponent for exponent in range(9, 17)]
_TABLE_LEAF = b"\x0d"
_WAL_HEADER, _WAL_FRAME = struct.Struct(">3sx4xI4x8s8x"), struct.Struct(">II8s8x")
_WAL_MAGIC = b"\x37\x7f\x06"
_INTEGER_SIZES = (0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0)
"""The size in bytes of each serial type below 12."""
_COLUMN_COUNT = 8


def is_wal_complete(wal: bytes) -> bool:
    """Return whether an SQLite write-ahead log isn't truncated, given the bytes of the file.

    An empty file counts as complete. Any other file needs a valid header and only whole frames. Checksums aren't
    verified.
    """
    if len(wal) < _WAL_HEADER.size:
        return not wal
    magic, page_size, _ = _WAL_HEADER.unpack_from(wal)
    return bool(magic == _WAL_MAGIC) and not (len(wal) - _WAL_HEADER.size) % (_WAL_FRAME.size + page_size)


def salvage_entries(content: bytes, wal: bytes) -> dict[int, TreeEntry]:
    """Recover the files and directories in a damaged config.db by reading its pages directly, without SQLite.

    Args:
        content: The contents of the database file.
        wal: The contents of its write-ahead log, or empty if there is none.

    Returns:
        The newest intact version of each entry, by inode. The root directory is always included.
    """
    pages, entries = _split_pages(content, wal), {ROOT_INODE: make_root_entry()}
    for number in _find_free_pages(pages):  # Free pages can still contain deleted files.
        pages.pop(number, None)
    for page in [page for _, page in sorted(pages.items()) if page.startswith(_TABLE_LEAF)]:
        offsets = page[8 : 8 + 2 * int.from_bytes(page[3:5], "big")]
        unread_bytes = len(page)  # In a crafted page, many cells could overlap.
        for offset in dict.fromkeys(int.from_bytes(offsets[i : i + 2], "big") for i in range(0, len(offsets), 2)):
            with suppress(IndexError, KeyError, ValueError, TreeLoadError):
                inode, record = _read_cell(page, offset, pages)
                unread_bytes -= min(len(record), len(page) // 16)
                entry = _decode_record(inode, record)
                if unread_bytes >= 0 and entry.version >= entries.get(inode, entry).version:
                    entries[inode] = entry
            if unread_bytes < 0:
                break
    return entries


def _split_pages(content: bytes, wal: bytes) -> dict[int, bytes]:
    """Return the pages by number, including the committed changes in the write-ahead log."""
    size = int.from_bytes(content[16:18], "big")
    size = size if size in _PAGE_SIZES else 1 << 16 if size == 1 else _DEFAULT_PAGE_SIZE
    pages = {start // size + 1: content[start : start + size] for start in range(0, len(content) - size + 1, size)}
    uncommitted = {}
    for start in range(_WAL_HEADER.size, len(wal) - _WAL_FRAME.size - size + 1, _WAL_FRAME.size + size):
        number, committed_size, salt = _WAL_FRAME.unpack_from(wal, start)
        if salt != _WAL_HEADER.unpack_from(wal)[2]:
            break  # The remaining frames are from before the last checkpoint.
        uncommitted[number] = wal[start + _WAL_FRAME.size : start + _WAL_FRAME.size + size]
        if committed_size:
            pages.update(uncommitted)
            uncommitted.clear()
    return pages


def _find_free_pages(pages: dict[int, bytes]) -> set[int]:
    """Return the numbers of the pages on the freelist."""
    header = pages.get(1, b"")
    free, trunk = set[int](), int.from_bytes(header[32:36], "big") if header.startswith(b"SQLite") else 0
    while trunk in pages and trunk not in free:
        free.add(trunk)
        trunk, length, *leaves = struct.unpack(f">{len(pages[trunk]) // 4}I", pages[trunk])
        free.update(leaves[:length] if length <= len(leaves) else ())
    return free


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Return (value, offset after it) for the variable-length integer at `offset`."""
    value = 0
    for position in range(offset, offset + 8):
        value = value << 7 | data[position] & 0x7F
        if data[position] < 0x80:
            return value, position + 1
    return value << 8 | data[offset + 8], offset + 9


def _read_cell(page: bytes, offset: int, pages: dict[int, bytes]) -> tuple[int, bytes]:
    """Return the (row ID, record) of a cell, and remove its overflow pages from `pages`.

    Raises:
        IndexError, KeyError, ValueError: The cell or one of its overflow pages is damaged or missing.
    """
    size, offset = _read_varint(page, offset)
    row_id, offset = _read_varint(page, offset)
    local_size, max_local = size, len(page) - 35
    if size > max_local:
        min_local = (len(page) - 12) * 32 // 255 - 23
        local_size = min_local + (size - min_local) % (len(page) - 4)
        local_size = local_size if local_size <= max_local else min_local
    record, link = bytearray(page[offset : offset + local_size]), page[offset + local_size : offset + local_size + 4]
    while len(record) < size:
        overflow = pages.pop(int.from_bytes(link, "big"))
        record += overflow[4:]
        link = overflow[:4]
        if not any(overflow) or (len(record) >= size and any(link)):
            raise ValueError("The overflow page was overwritten.")
    return row_id, bytes(record[:size])


def _decode_record(inode: int, record: bytes) -> TreeEntry:
    """Convert a record of the `tree` table. Raise `IndexError` or `ValueError` for any other data."""
    header_size, offset = _read_varint(record, 0)
    values: list[int | bytes | None] = []
    position = header_size
    while offset < header_size and len(values) <= _COLUMN_COUNT:
        kind, offset = _read_varint(record, offset)
        data = record[position : (position := position + (_INTEGER_SIZES[kind] if kind < 12 else (kind - 12) // 2))]
        values.append(data if kind >= 12 else int.from_bytes(data, "big", signed=True) + (kind == 9) if kind else None)
    match values:
        case [None, int(parent), int(version), int(writer), int(mtime), int(kind), bytes(name), bytes() | None as blob]:
            if position == len(record):
                return convert_row_to_entry(inode, parent, version, writer, mtime, kind, name, blob)
    raise ValueError("The record isn't a row of the tree table.")


def build_reachable_tree(entries: dict[int, TreeEntry]) -> tuple[Memdb, int]:
    """Build a valid file tree from recovered entries, some of which might have lost their parent directory.

    As with fsck, an entry that can't be reached from the root goes to `lost+found/#INODE`, where INODE is that of its
    parent. If two entries have the same name, the one with content keeps it, and the other gets `~INODE` appended.

    Args:
        entries: The files and directories by inode, including the root.

    Returns:
        A tuple of (tree, number of files in lost+found).
    """
    children: defaultdict[int, list[TreeEntry]] = defaultdict(list)
    for entry in entries.values():
        if entry.inode != ROOT_INODE:
            children[entry.parent].append(entry)
    tree, paths = {ROOT_INODE: entries[ROOT_INODE]}, set[tuple[int, str]]()
    unused_inodes = count(max(entries) + 1)

    def attach(entry: TreeEntry, parent: int) -> TreeEntry:
        name = entry.name
        while (parent, name) in paths:
            name += f"~{entry.inode:x}"
        paths.add((parent, name))
        tree[entry.inode] = replace(entry, parent=parent, name=name)
        return tree[entry.inode]

    def make_directory(name: str, parent: int) -> int:
        return attach(
            replace(make_root_entry(), inode=next(unused_inodes), name=name, type=EntryType.DIRECTORY), parent
        ).inode

    def attach_children(old_parent: int, new_parent: int) -> Iterator[TreeEntry]:
        pending = deque([(old_parent, new_parent, 0)])
        while pending:
            old, new, depth = pending.popleft()
            for entry in sorted(children.pop(old, ()), key=lambda entry: not (entry.data or entry.inode in children)):
                yield attach(entry, new)
                if entry.is_directory and depth < _MAX_DEPTH:
                    pending.append((entry.inode, entry.inode, depth + 1))

    deque(attach_children(ROOT_INODE, ROOT_INODE), maxlen=0)
    orphan_count = 0
    if children:
        lost_and_found = make_directory(LOST_AND_FOUND, ROOT_INODE)
        # Start with the missing parents, so that the directories below them keep their structure.
        for parent in sorted(children, key=lambda inode: (inode in entries, inode)):
            if parent in children:
                orphans = attach_children(parent, make_directory(f"#{parent}", lost_and_found))
                orphan_count += sum(not entry.is_directory for entry in orphans)
    memdb = Memdb()
    with suppress(DuplicateVmidError):  # The tree is loaded despite this error.
        memdb.replace_tree(tree)
    return memdb, orphan_count
