"""Tests for config.db: rows, transactions, loading, and committing updates from the leader."""

import apsw
import msgspec
import pytest

from tests.protocols.pmxcfs.bus import open_database
from totemviz.protocols.pmxcfs.database import Database, DatabaseError
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.tree_entry import EntryType, TreeEntry, make_root_entry
from totemviz.protocols.pmxcfs.tree_index import decode_index, encode_index

TIME_S = 1_700_000_000


@pytest.fixture
def path(tmp_path):
    return tmp_path / "config.db"


def read_rows(path) -> list[tuple]:
    connection = apsw.Connection(str(path))
    try:
        return connection.execute(
            "SELECT inode, parent, version, writer, mtime, type, name, data FROM tree ORDER BY inode"
        ).fetchall()
    finally:
        connection.close()


def load_entries(path) -> dict[int, TreeEntry]:
    database = open_database(path)
    entries, is_new = database.open(TIME_S)
    assert not is_new
    database.close()
    return entries


def test_new_database_stores_mtime_that_memory_lacks(path):
    database = open_database(path)
    entries, is_new = database.open(TIME_S)
    assert is_new
    assert entries == {0: make_root_entry(1, 0, 0)}
    database.close()
    assert read_rows(path) == [(0, 0, 1, 0, TIME_S, 8, "__version__", None)]
    assert load_entries(path) == {0: make_root_entry(1, 0, TIME_S)}  # Before the restart, the mtime in memory was 0.


@pytest.mark.parametrize(("synchronous", "level"), [("NORMAL", 1), ("FULL", 2)])
def test_pragmas(path, synchronous, level):
    database = open_database(path, synchronous)
    database.open(TIME_S)
    connection = database._require_connection()
    assert connection.execute("PRAGMA journal_mode").get == "wal"
    assert connection.execute("PRAGMA locking_mode").get == "exclusive"
    assert connection.execute("PRAGMA synchronous").get == level
    assert connection.execute("PRAGMA page_size").get == 4096
    assert connection.execute("PRAGMA user_version").get == 0


def test_open_fails_without_write_ahead_log():
    database = Database(lambda: apsw.Connection(":memory:"), list)
    with pytest.raises(DatabaseError, match="journal_mode=WAL"):
        database.open(TIME_S)


def test_one_change_is_one_transaction(path):
    database = open_database(path)
    memdb = Memdb(database.open(TIME_S)[0])
    statements: list[str] = []
    connection = database._require_connection()
    connection.exec_trace = lambda _, statement, bindings: statements.append(statement.split(" ")[0]) or True
    database.write(memdb.create("a", 1, TIME_S).change)
    database.write(memdb.create("b", 1, TIME_S).change)
    database.write(memdb.rename("a", "b", 1, TIME_S).change)
    database.write(memdb.delete("b", 1, TIME_S).change)
    assert statements == [
        *("BEGIN", "REPLACE", "REPLACE", "COMMIT"),
        *("BEGIN", "REPLACE", "REPLACE", "COMMIT"),
        *("BEGIN", "DELETE", "REPLACE", "REPLACE", "COMMIT"),
        *("BEGIN", "DELETE", "REPLACE", "COMMIT"),
    ]
    database.close()
    assert encode_index(load_entries(path)) == memdb.index()
    assert read_rows(path) == [(0, 0, 5, 1, TIME_S, 8, "__version__", None)]


def test_touched_or_renamed_directory_has_empty_blob(path):
    """This was observed in the database of a real node."""
    database = open_database(path)
    memdb = Memdb(database.open(TIME_S)[0])
    for outcome in (
        memdb.mkdir("a", 1, TIME_S),
        memdb.mkdir("b", 1, TIME_S),
        memdb.mkdir("c", 1, TIME_S),
        memdb.create("f", 1, TIME_S),
    ):
        database.write(outcome.change)
    for outcome in (
        memdb.set_mtime("a", 1, TIME_S),
        memdb.rename("b", "d", 1, TIME_S),
        memdb.set_mtime("f", 1, TIME_S),
    ):
        database.write(outcome.change)
    database.close()
    assert [(row[6], row[7]) for row in read_rows(path)[1:]] == [("a", b""), ("d", b""), ("c", None), ("f", None)]
    assert encode_index(load_entries(path)) == memdb.index()


def test_rows_of_files_and_directories(path):
    database = open_database(path)
    memdb = Memdb(database.open(TIME_S)[0])
    for outcome in (
        memdb.mkdir("d", 1, TIME_S + 1),
        memdb.create("d/f", 1, TIME_S + 2),
        memdb.create("d/empty", 2, TIME_S + 3),
        memdb.write("d/f", b"hi", 3, TIME_S + 4),
    ):
        database.write(outcome.change)
    database.close()
    assert read_rows(path) == [
        (0, 0, 5, 3, TIME_S + 4, 8, "__version__", None),
        (2, 0, 2, 1, TIME_S + 1, 4, "d", None),
        (3, 2, 5, 3, TIME_S + 4, 8, "f", b"hi"),
        (4, 2, 4, 2, TIME_S + 3, 8, "empty", None),
    ]
    assert load_entries(path) == memdb.entries


def test_a_failing_transaction_is_rolled_back(path):
    database = open_database(path)
    memdb = Memdb(database.open(TIME_S)[0])
    database.write(memdb.create("f", 1, TIME_S).change)
    change = memdb.write("f", b"x", 1, TIME_S).change
    bad_root = msgspec.structs.replace(change.root, mtime="now")  # The schema requires an integer.
    with pytest.raises(DatabaseError, match="CHECK constraint"):
        database.write(msgspec.structs.replace(change, root=bad_root))
    assert not database._require_connection().in_transaction
    database.close()
    assert load_entries(path)[2].data == b""


@pytest.fixture
def outdated(path):
    """Return (database, its tree, leader's tree). The leader changed a, deleted b, and created d."""
    database = open_database(path)
    memdb = Memdb(database.open(TIME_S)[0])
    for name in "abc":
        database.write(memdb.create(name, 1, TIME_S).change)
    leader = Memdb(dict(memdb.entries))
    leader.write("a", b"new", 2, TIME_S + 1)
    leader.delete("b", 2, TIME_S + 2)
    leader.create("d", 2, TIME_S + 3)
    return database, memdb, leader


def test_commit_update_adopts_leader_tree(path, outdated):
    database, memdb, leader = outdated
    updates = [leader.root, leader.lookup("a"), leader.lookup("d")]
    entries = database.commit_update(leader.index(), decode_index(memdb.index()), updates)
    assert entries == leader.entries
    database.close()
    # The root has type 4 until the next change.
    assert read_rows(path)[0] == (0, 0, 7, 2, TIME_S + 3, 4, "__version__", None)
    assert load_entries(path) == leader.entries


def test_commit_update_is_atomic(path, outdated):
    database, memdb, leader = outdated
    updates = [leader.root, leader.lookup("a")]
    with pytest.raises(DatabaseError, match="new index does not match master index - internal error"):
        database.commit_update(leader.index(), decode_index(memdb.index()), updates)
    orphan = TreeEntry(99, 98, 7, 2, TIME_S, EntryType.FILE, "orphan")
    with pytest.raises(DatabaseError, match="missing directory inode"):
        database.commit_update(leader.index(), decode_index(memdb.index()), [orphan])
    database.close()
    assert load_entries(path) == memdb.entries
