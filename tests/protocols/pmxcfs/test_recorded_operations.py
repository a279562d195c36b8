"""Tests that compare the simulation with memdb.c and database.c from pve-cluster 9.1.6.

The expected results were recorded by calling the C functions from a test program, with any paths that a CPG message can
contain. The recording has the result and the index after each call, and occasionally the result of starting on a copy
of config.db. The recorded databases are random trees with damaged rows.
"""

import base64
import gzip
import hashlib
import json
from collections import Counter
from pathlib import Path
from random import Random

from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from totemviz.protocols.pmxcfs.database import Database, DatabaseError, TreeLoadError
from totemviz.protocols.pmxcfs.log_escape import escape_to_ascii
from totemviz.protocols.pmxcfs.memdb import Memdb, OperationResult
from totemviz.protocols.pmxcfs.tree_index import compute_tree_checksum
from totemviz.protocols.pmxcfs.vmlist import DuplicateVmidError
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DISK_PROFILES

DATA = Path(__file__).parent / "data"
TIME_S = 1_700_000_000
CONFIG_DB = "config.db"
ANY_SCHEMA = "CREATE TABLE tree (inode INTEGER PRIMARY KEY NOT NULL, parent, version, writer, mtime, type, name, data)"
INSERT = "INSERT INTO tree VALUES (?, ?, ?, ?, ?, ?, ?, ?)"
GLIB_ASSERTION = "assertion 'subdir->type == DT_DIR' failed"
"""A message that GLib prints itself, and that is therefore missing from the recorded log."""


def load_records(name: str) -> list:
    with gzip.open(DATA / name, "rt") as lines:
        return [json.loads(line) for line in lines]


def make_disk(files: dict[str, bytes] | None = None) -> Disk:
    return Disk(DISK_PROFILES["nvme"], Random(0), files)


def make_database(disk: Disk) -> Database:
    return Database(lambda: disk.connect(CONFIG_DB), disk.drain_io)


def load_from_disk(disk: Disk) -> tuple[str, list[str]]:
    """Load the tree as pmxcfs does at startup, and return (its checksum or "", the log messages)."""
    try:
        memdb = Memdb(make_database(disk).open(TIME_S)[0])
    except (DatabaseError, DuplicateVmidError) as error:
        texts = error.messages if isinstance(error, DuplicateVmidError) else [str(error)]
        lines = [escape_to_ascii(text, quote=False) for text in texts if GLIB_ASSERTION not in text]
        return "", [*lines, "DB load failed"] if isinstance(error, TreeLoadError) else lines
    finally:
        disk.close()
    return compute_tree_checksum(memdb.entries).hex(), []


def apply_operation(
    memdb: Memdb, operation: str, path: str, writer: int, mtime: int, arguments: list
) -> OperationResult:
    if operation == "rename":
        return memdb.rename(path, arguments[0], writer, mtime)
    if operation == "write":
        data = base64.b64decode(arguments[0]) if isinstance(arguments[0], str) else b"z" * arguments[0]
        return memdb.write(path, data, writer, mtime, offset=arguments[1], truncate=bool(arguments[2]))
    return getattr(memdb, "set_mtime" if operation == "mtime" else operation)(path, writer, mtime)


def test_operations_match_recorded_results_and_index():
    disk = make_disk()
    database = make_database(disk)
    memdb = Memdb(database.open(TIME_S)[0], PMXCFS_9_1_6)
    results = Counter()
    restarts = Counter()
    for number, record in enumerate(load_records("operations.jsonl.gz")):
        if isinstance(record, dict):
            assert memdb.checksum().hex() == record["memory"]
            copy = make_disk({name: disk.read_file(name) for name in (CONFIG_DB, f"{CONFIG_DB}-wal")})
            assert load_from_disk(copy) == (record["checksum"], record["log"]), number
            restarts[bool(record["checksum"])] += 1
            continue
        operation, path, writer, mtime, result, index, *arguments = record
        outcome = apply_operation(memdb, operation, path, writer, mtime, arguments)
        assert outcome.result == result, (number, record)
        assert hashlib.sha256(memdb.index()).hexdigest()[:8] == index, (number, record)
        if outcome.change is not None:
            database.write(outcome.change)
        results[operation, result < 0] += 1
    disk.close()
    assert min(results.values()) > 30
    assert len(results) == 12
    assert len(restarts) == 2


def decode_cell(cell: object) -> object:
    """Decode a recorded cell. A string starts with T for text or B for a blob, followed by Latin-1."""
    if not isinstance(cell, str):
        return cell
    raw = cell[1:].encode("latin1")
    return raw if cell[0] == "B" else raw.decode(errors="surrogateescape")


def test_databases_are_accepted_or_rejected_as_recorded():
    lines = Counter()
    for number, record in enumerate(load_records("databases.jsonl.gz")):
        disk = make_disk()
        connection = disk.connect(CONFIG_DB)
        connection.execute(ANY_SCHEMA)
        connection.executemany(INSERT, [[decode_cell(cell) for cell in row] for row in record["rows"]])
        connection.close()
        assert load_from_disk(disk) == (record["checksum"], record["log"]), number
        lines[record["log"][0].partition("(")[0] if record["log"] else ""] += 1
    assert lines[""] > 100
    assert len(lines) > 8
