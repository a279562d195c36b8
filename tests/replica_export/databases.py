"""Helpers that export a replica and read the rows of its database."""

import gzip
import shutil
import sqlite3
from pathlib import Path

from tests.commands import run_test_command
from tests.recording.recordings import DATA
from tests.replica_export.__main__ import export as export_tool

CAPTURE = DATA / "partition-pmxcfs-pve3.pcap.gz"
CONF = DATA / "partition-pmxcfs.conf"
TreeRow = tuple[int, int, int, int, int, int, str, bytes | None]


def read_rows(path: Path) -> list[TreeRow]:
    with sqlite3.connect(path) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        columns = "parent, inode, version, writer, mtime, type, name, data"
        return connection.execute(f"SELECT {columns} FROM tree ORDER BY inode").fetchall()


def read_recorded_rows(database: Path, folder: Path) -> list[TreeRow]:
    """Read a recorded database and its write-ahead log from a copy, because SQLite modifies what it opens."""
    copy = folder / "real.db"
    shutil.copy(database, copy)
    wal = database.with_name(f"{database.name}-wal.gz")
    if wal.exists():
        copy.with_name("real.db-wal").write_bytes(gzip.decompress(wal.read_bytes()))
    return read_rows(copy)


def run_export_tool(target: Path, node: int = 3, conf: Path = CONF, capture: Path = CAPTURE) -> str:
    """Run the export tool on the capture of a partitioned node, and return its output."""
    result = run_test_command(export_tool, capture, node, target, "--conf", conf)
    assert (result.returncode == 0) == target.exists()
    return result.stdout + result.stderr
