"""Helpers that read the rows of a database and of a tree in memory."""

import sqlite3
from pathlib import Path

from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, TreeEntry
from totemviz.sim.world import World

Row = tuple[int, int, int, int, int, int, str, bytes | None]
COLUMNS = "inode, parent, version, writer, mtime, type, name, data"


def read_rows(path: Path) -> list[Row]:
    """Read the `tree` table with the standard library's SQLite."""
    with sqlite3.connect(path) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return connection.execute(f"SELECT {COLUMNS} FROM tree ORDER BY inode").fetchall()


def entry_to_row(entry: TreeEntry) -> Row:
    name, kind = ("__version__", 8) if entry.inode == ROOT_INODE else (entry.name, int(entry.type))
    fields = (entry.inode, entry.parent, entry.version, entry.writer, entry.mtime)
    return (*fields, kind, name, entry.data or None)


def get_tree_rows(world: World, node: int) -> list[Row]:
    pmxcfs = world.hosts[node].pmxcfs
    assert pmxcfs is not None
    return [entry_to_row(entry) for _, entry in sorted(pmxcfs.memdb.entries.items())]
