"""Tests that SQLite behaves on the simulated VFS as it does on a real file system."""

import sqlite3

import apsw
import pytest

from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.sim.storage.file_content import FileContent
from totemviz.sim.storage.sqlite_vfs import DiskOperation, DiskVfs


def read_all(files):
    return {name: bytes(content) for name, content in files.items()}


@pytest.fixture
def issued():
    return []


@pytest.fixture
def vfs(issued):
    def issue(operation):
        issued.append(operation)
        return 0

    vfs = DiskVfs({}, issue)
    yield vfs
    vfs.abandon()


def list_operations(issued):
    return [(operation.io.op, operation.io.file) for operation in issued]


def test_commit_in_wal_mode_issues_writes_and_no_sync(vfs, issued):
    connection = vfs.connect("config.db")
    assert connection.pragma("journal_mode", "wal") == "wal"
    connection.pragma("synchronous", "normal")
    connection.execute("CREATE TABLE t (a)")
    issued.clear()
    connection.execute("INSERT INTO t VALUES (1)")
    # One WAL frame is a header followed by a page. Their write order depends on the SQLite version.
    assert list_operations(issued) == [("write", "config.db-wal")] * 2
    header, page = sorted(issued, key=lambda operation: operation.io.offset)
    assert (header.io.length, page.io.length) == (len(header.data), len(page.data)) == (24, 4096)
    assert header.io.offset + 24 == page.io.offset


def test_closing_checkpoints_and_removes_the_wal(vfs, issued):
    connection = vfs.connect("config.db")
    connection.pragma("journal_mode", "wal")
    connection.execute("CREATE TABLE t (a)")
    issued.clear()
    connection.close()
    order = list_operations(issued)
    assert order[0] == ("sync", "config.db-wal")
    assert order[-1] == ("delete", "config.db-wal")
    assert order.index(("sync", "config.db")) > order.index(("write", "config.db"))
    assert set(vfs.files) == {"config.db"}


def test_abandoned_vfs_does_not_checkpoint(vfs, issued):
    connection = vfs.connect("config.db")
    connection.pragma("journal_mode", "wal")
    connection.execute("CREATE TABLE t (a)")
    files = {name: bytes(content) for name, content in vfs.files.items()}
    count = len(issued)
    vfs.abandon()
    assert read_all(vfs.files) == files
    assert len(issued) == count
    with pytest.raises(apsw.ConnectionClosedError):
        connection.execute("SELECT 1")


def test_replaying_the_operations_rebuilds_the_files(vfs, issued):
    connection = vfs.connect("config.db")
    connection.pragma("journal_mode", "wal")
    connection.pragma("wal_autocheckpoint", 10)
    connection.execute("CREATE TABLE t (a)")
    for row in range(200):
        connection.execute("INSERT INTO t VALUES (?)", (b"x" * row * 40,))
    connection.execute("DELETE FROM t WHERE rowid % 3")
    connection.execute("VACUUM")
    connection.close()
    rebuilt = {}
    for operation in issued:
        operation.apply(rebuilt)
    assert read_all(rebuilt) == read_all(vfs.files)
    database = sqlite3.connect(":memory:")
    assert {operation.io.op for operation in issued} == {"write", "truncate", "sync", "delete"}
    rebuilt["config.db"].write(18, b"\1\1")  # Clear the WAL flag, because the WAL no longer exists.
    database.deserialize(bytes(rebuilt["config.db"]))
    assert database.execute("SELECT count(*) FROM t").fetchone() == (66,)
    assert database.execute("PRAGMA integrity_check").fetchone() == ("ok",)


@pytest.mark.parametrize(
    ("io", "data", "before", "after"),
    [
        (DiskIo("write", "f", 1, 2), b"XY", b"abcd", b"aXYd"),
        (DiskIo("write", "f", 6, 2), b"XY", b"abcd", b"abcd\0\0XY"),
        (DiskIo("write", "f", 3, 2), b"XY", b"abcd", b"abcXY"),
        (DiskIo("truncate", "f", 2, 0), b"", b"abcd", b"ab"),
        (DiskIo("truncate", "f", 6, 0), b"", b"abcd", b"abcd\0\0"),
        (DiskIo("delete", "f", 0, 0), b"", b"abcd", None),
        (DiskIo("sync", "f", 0, 0), b"", b"abcd", b"abcd"),
    ],
)
def test_operation_is_applied_to_file_contents(io, data, before, after):
    files = {"f": FileContent(before)}
    DiskOperation(io, data).apply(files)
    assert read_all(files) == ({} if after is None else {"f": after})


@pytest.mark.needs("unix")
def test_device_characteristics_match_the_unix_vfs(vfs, tmp_path):
    flags = [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_READWRITE, 0]
    real = apsw.VFSFile("unix", str(tmp_path / "real.db"), list(flags))
    virtual = vfs.xOpen("virtual.db", list(flags))
    assert virtual.xSectorSize() == real.xSectorSize()
    assert virtual.xDeviceCharacteristics() & apsw.SQLITE_IOCAP_POWERSAFE_OVERWRITE
    assert virtual.xDeviceCharacteristics() == real.xDeviceCharacteristics()
    real.xClose()


def test_time_and_randomness_are_deterministic():
    images = []
    for _ in range(2):
        vfs = DiskVfs({}, lambda _: 0)
        connection = vfs.connect("config.db")
        connection.pragma("journal_mode", "wal")
        connection.execute("CREATE TABLE t (a, b)")
        connection.execute("INSERT INTO t VALUES (random(), datetime('now'))")
        assert connection.execute("SELECT b FROM t").get == "1970-01-01 00:00:00"
        images.append({name: bytes(content) for name, content in vfs.files.items()})
        vfs.abandon()
    assert images[0] == images[1]  # This includes the random salts in the WAL.
    assert len(images[0]["config.db-wal"]) > 0


def test_database_can_be_open_only_once(vfs):
    connection = vfs.connect("config.db")
    with pytest.raises(apsw.BusyError):
        vfs.connect("config.db")
    vfs.connect("other.db").close()
    connection.close()
    vfs.connect("config.db").close()


def test_vfs_names_are_unique_and_unregistered():
    first = DiskVfs({}, lambda _: 0)
    second = DiskVfs({}, lambda _: 0)
    assert first.name != second.name
    assert {first.name, second.name} <= set(apsw.vfs_names())
    default = apsw.vfs_names()
    first.connect("a").close()
    assert apsw.vfs_names() == default  # Seeding must not change the default VFS.
    first.abandon()
    second.abandon()
    assert not {first.name, second.name} & set(apsw.vfs_names())
