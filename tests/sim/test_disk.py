"""Tests for which writes survive a process exit or a power loss, and for I/O latency."""

import sqlite3
from random import Random

import apsw
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.sim.storage.disk import PAGE_WRITE_NS, Disk
from totemviz.sim.storage.disk_profiles import DISK_PROFILES

SCHEMA = "CREATE TABLE IF NOT EXISTS tree (inode INTEGER PRIMARY KEY, parent, version, writer, mtime, type, name, data)"
DB = "config.db"
SECOND = 1_000_000_000


def make_disk(profile="hdd-2.5", seed="disk/1", files=None):
    return Disk(DISK_PROFILES[profile], Random(seed), files)


def open_database(disk, synchronous="normal"):
    """Open the database with the journal mode and table that pmxcfs uses."""
    connection = disk.connect(DB)
    assert connection.pragma("journal_mode", "wal") == "wal"
    connection.pragma("synchronous", synchronous)
    connection.execute(SCHEMA)
    return connection


def commit(connection, inode, data=b"x"):
    """Write a row and the version row in one transaction, as pmxcfs does."""
    with connection:
        row = (inode, 0, inode, 1, 1_700_000_000, 8, f"file{inode}", data)
        connection.execute("REPLACE INTO tree VALUES (?,?,?,?,?,?,?,?)", row)
        connection.execute("REPLACE INTO tree VALUES (0,0,?,1,1700000000,8,'__version__',NULL)", (inode,))


def complete_all(disk):
    drained = disk.drain_io()
    for io in drained:
        disk.complete(io)
    return drained


def read_inodes(disk):
    """Reopen the database, check its integrity, and return the inodes of its files."""
    connection = open_database(disk)
    assert connection.pragma("integrity_check") == "ok"
    rows = [inode for (inode,) in connection.execute("SELECT inode FROM tree WHERE inode > 0 ORDER BY inode")]
    version = connection.execute("SELECT version FROM tree WHERE inode = 0").get
    assert version == (rows[-1] if rows else None)  # A transaction must have written both rows or neither.
    connection.close()
    disk.drain_io()
    return rows


def count_registered_vfs():
    return sum(name.startswith("totemviz-") for name in apsw.vfs_names())


# Power loss


def issue_workload(synchronous, transactions, data=b"x" * 300):
    """Issue transactions without completing them.

    Returns the disk, the I/O operations, and the number of operations issued after each commit.
    """
    disk = make_disk()
    connection = open_database(disk, synchronous)
    connection.pragma("wal_autocheckpoint", 20)
    complete_all(disk)
    records = []
    acknowledged_at = []
    for inode in range(1, transactions + 1):
        commit(connection, inode, data)
        records += disk.drain_io()
        acknowledged_at.append(len(records))
    return disk, records, acknowledged_at


@pytest.mark.parametrize("torn", [False, True], ids=["clean", "torn"])
@pytest.mark.parametrize("synchronous", ["normal", "full"])
def test_power_loss_at_any_point_leaves_a_consistent_prefix(synchronous, torn):
    total = len(issue_workload(synchronous, 40)[1])
    lost_something = False
    for cut in range(0, total + 1, 5):
        disk, records, acknowledged_at = issue_workload(synchronous, 40)
        for io in records[:cut]:
            disk.complete(io)
        acknowledged = sum(at <= cut for at in acknowledged_at)
        survivor = disk.crash(Random(cut) if torn else None)
        surviving = read_inodes(survivor)
        assert surviving == list(range(1, len(surviving) + 1))  # No transaction in the middle is missing.
        assert len(surviving) <= acknowledged + 1  # The transaction in progress might have survived.
        if synchronous == "full":
            assert len(surviving) >= acknowledged
        lost_something |= len(surviving) < acknowledged
        survivor.close()
    assert lost_something == (synchronous == "normal")


@pytest.mark.slow
@settings(max_examples=40)
@given(cuts=st.lists(st.integers(0, 120), min_size=1, max_size=4))
def test_repeated_power_loss_never_loses_a_synced_commit(cuts):
    disk = make_disk()
    promised = 0
    for cut in cuts:
        connection = open_database(disk, "full")
        connection.pragma("wal_autocheckpoint", 7)
        assert connection.pragma("integrity_check") == "ok"
        count = connection.execute("SELECT count(*) FROM tree WHERE inode > 0").get
        assert count >= promised
        budget = cut
        for inode in range(count + 1, count + 21):
            commit(connection, inode)
            drained = disk.drain_io()
            for io in drained[: max(0, budget)]:
                disk.complete(io)
            budget -= len(drained)
            if budget < 0:
                break
            promised = inode
        disk = disk.crash()
    assert len(read_inodes(disk)) >= promised
    disk.close()


def test_unsynced_commits_survive_after_writeback():
    disk = make_disk()
    connection = open_database(disk)
    commit(connection, 1)
    complete_all(disk)
    assert disk.get_next_writeback_ns(0) == 35 * SECOND  # At 30 s, the data isn't yet older than 30 s.
    assert disk.write_back(30 * SECOND) == []
    assert disk.write_back(35 * SECOND) == [f"{DB}-wal"]
    assert disk.get_next_writeback_ns(0) is None
    commit(connection, 2)
    complete_all(disk)
    disk = disk.crash()
    assert read_inodes(disk) == [1]
    disk.close()


def read_if_exists(disk, name):
    """Return a file's content, or None if it doesn't exist."""
    try:
        return disk.read_file(name)
    except FileNotFoundError:
        return None


@pytest.mark.parametrize(("sync", "left"), [(False, b"old"), (True, None)])
def test_sync_of_any_file_commits_earlier_deletes(sync, left):
    disk = make_disk(files={"f": b"old"})
    disk._vfs.xDelete("f", False)
    records = disk.drain_io() + disk.write_file("g", b"1", sync=sync)
    for io in records:
        disk.complete(io)
    survivor = disk.crash()
    assert read_if_exists(survivor, "f") == left
    survivor.close()


def test_delete_with_directory_sync_is_durable():
    disk = make_disk(files={"f": b"old"})
    disk._vfs.xDelete("f", True)
    assert [io.op for io in complete_all(disk)] == ["delete", "sync"]
    survivor = disk.crash()
    assert read_if_exists(survivor, "f") is None
    survivor.close()


def test_crash_closes_the_old_disk_and_its_connections():
    disk = make_disk()
    connection = open_database(disk, "full")
    commit(connection, 1)
    complete_all(disk)
    commit(connection, 2)  # This commit is still in progress.
    registered = count_registered_vfs()
    survivor = disk.crash()
    assert count_registered_vfs() == registered  # The new VFS replaced the old one.
    with pytest.raises(apsw.ConnectionClosedError):
        commit(connection, 3)
    with pytest.raises(ValueError, match="has crashed"):
        disk.connect(DB)
    assert read_inodes(survivor) == [1]
    assert survivor.drain_io() == []
    survivor.close()
    assert count_registered_vfs() == registered - 1


def test_abandoned_vfs_cannot_change_the_disk():
    disk = make_disk()
    connection = open_database(disk)
    commit(connection, 1)
    complete_all(disk)
    dead = disk._vfs
    disk.handle_process_exit()
    before = (disk.read_file(DB), disk.read_file(f"{DB}-wal"))
    flags = [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READWRITE, 0]
    handle = dead.xOpen(DB, flags)
    handle.xWrite(b"garbage", 0)
    handle.xSync(2)
    dead.xDelete(f"{DB}-wal", False)
    assert (disk.read_file(DB), disk.read_file(f"{DB}-wal")) == before
    assert disk.drain_io() == []
    assert read_inodes(disk) == [1]
    disk.close()


# Process exit


def test_process_exit_keeps_completed_writes():
    disk = make_disk()
    connection = open_database(disk)
    for inode in range(1, 51):
        commit(connection, inode)
    complete_all(disk)
    wal = disk.read_file(f"{DB}-wal")
    disk.handle_process_exit()
    assert disk.read_file(f"{DB}-wal") == wal  # Closing didn't checkpoint the WAL.
    with pytest.raises(apsw.ConnectionClosedError):
        commit(connection, 51)
    assert read_inodes(disk) == list(range(1, 51))
    disk.close()


def test_process_exit_discards_incomplete_writes():
    disk = make_disk()
    connection = open_database(disk)
    commit(connection, 1)
    complete_all(disk)
    commit(connection, 2)
    records = disk.drain_io()
    disk.complete(records[0])  # Only half of a WAL frame is written.
    ring_id = disk.write_file("ringid_1", b"\1" * 8)
    commit(connection, 3)
    disk.handle_process_exit()
    assert disk.drain_io() == []
    with pytest.raises(ValueError, match="out of order"):
        disk.complete(records[1])
    # This file belongs to another process, which is still running.
    assert disk.read_file("ringid_1") == b"\1" * 8
    for io in ring_id:
        disk.complete(io)
    assert read_inodes(disk) == [1]
    disk.close()


# Plain files and export


def test_plain_file_is_durable_only_after_sync():
    disk = make_disk(files={"ringid_1": b"\0" * 8})
    with pytest.raises(FileNotFoundError):
        disk.read_file("ringid_2")
    first = disk.write_file("ringid_1", b"\1" * 8, sync=True)
    assert [io.op for io in first] == ["truncate", "write", "sync"]
    assert disk.drain_io() == []  # These operations are returned only to their writer.
    assert disk.read_file("ringid_1") == b"\1" * 8
    for io in first:
        disk.complete(io)
    second = disk.write_file("ringid_1", b"\2" * 8)
    assert [io.op for io in second] == ["truncate", "write"]
    for io in second:
        disk.complete(io)
    disk = disk.crash()
    assert disk.read_file("ringid_1") == b"\1" * 8
    disk.close()


def test_operations_of_a_file_complete_in_order():
    disk = make_disk()
    truncate, write = disk.write_file("f", b"1")
    with pytest.raises(ValueError, match="out of order"):
        disk.complete(write)
    disk.complete(truncate)
    disk.complete(write)
    with pytest.raises(ValueError, match="out of order"):
        disk.complete(write)
    disk.close()


def test_exported_database_opens_with_standard_sqlite(tmp_path):
    disk = make_disk()
    connection = open_database(disk)
    for inode in range(1, 31):
        commit(connection, inode, bytes([inode]) * inode * 100)
    complete_all(disk)
    rows = list(connection.execute("SELECT * FROM tree ORDER BY inode"))
    commit(connection, 31)  # This commit is issued but not completed.
    registered = count_registered_vfs()
    path = tmp_path / "config.db"
    path.write_bytes(disk.export(DB))
    assert count_registered_vfs() == registered
    with sqlite3.connect(path) as database:
        assert database.execute("SELECT * FROM tree ORDER BY inode").fetchall() == rows
        assert database.execute("PRAGMA integrity_check").fetchone() == ("ok",)
        assert len(rows) == 31
        # Open the database as pmxcfs does.
        assert database.execute("PRAGMA journal_mode = WAL").fetchone() == ("wal",)
        database.execute("REPLACE INTO tree VALUES (0,0,99,1,1,8,'__version__',NULL)")
    commit(connection, 32)  # The export must not affect the open connection.
    complete_all(disk)
    disk.handle_process_exit()
    assert read_inodes(disk) == list(range(1, 33))
    with pytest.raises(FileNotFoundError):
        disk.export("nothing.db")
    disk.close()


# Latency and faults


def test_latency_sequence_continues_after_a_crash():
    sync = DiskIo("sync", "f", 0, 0)
    crashed = make_disk()
    reference = make_disk()
    expected = [reference.start_io(sync, turn * SECOND) for turn in range(6)]
    drawn = [crashed.start_io(sync, turn * SECOND) for turn in range(3)]
    crashed = crashed.crash()
    assert drawn + [crashed.start_io(sync, turn * SECOND) for turn in range(3, 6)] == expected
    crashed.close()
    reference.close()


def test_writes_are_fast_until_they_wait_for_a_stalled_device():
    disk = make_disk()
    write_ns = PAGE_WRITE_NS
    frame, header, blob = (DiskIo("write", "f", 0, length) for length in (4096, 24, 8193))
    truncate = DiskIo("truncate", "f", 0, 0)
    sync = DiskIo("sync", "f", 0, 0)
    assert [disk.start_io(io, 0) for io in (frame, header, blob)] == [write_ns, write_ns, 3 * write_ns]
    disk.device.hang(0, until_ns=8_000_000_000)
    assert disk.start_io(frame, 4_900_000_000) == write_ns, "writes are fast until the next journal commit"
    assert disk.start_io(frame, 5_000_000_000) == 3_000_000_000 + write_ns
    disk.device.hang(10_000_000_000, until_ns=14_000_000_000)
    assert disk.start_io(truncate, 11_000_000_000) == write_ns
    assert disk.start_io(truncate, 11_000_000_000) == 3_000_000_000 + write_ns, "a second file creation always blocks"
    assert disk.start_io(truncate, 15_000_000_000) == write_ns
    reference = make_disk()
    assert disk.start_io(sync, 16_000_000_000) == reference.start_io(sync, 0)
    disk.device.hang(17_000_000_000, until_ns=22_000_000_000)
    assert disk.start_io(sync, 18_000_000_000) == 4_000_000_000 + reference.start_io(sync, 5_000_000_000)
    assert disk.start_io(frame, 19_000_000_000) > 3_000_000_000, "a sync makes the journal commit at once"
    disk.close()
    reference.close()


def test_full_disk_rejects_only_writes_that_need_space():
    disk = make_disk()
    connection = open_database(disk)
    commit(connection, 1)
    ring_id = disk.write_file("ringid_1", b"\1" * 8)
    complete_all(disk)
    disk.full = True
    with pytest.raises(apsw.FullError, match="database or disk is full"):
        commit(connection, 2)
    with pytest.raises(OSError, match="No space left"):
        disk.write_file("new", b"1")
    # Overwriting still works.
    assert [io.op for io in disk.write_file("ringid_1", b"\2" * 8)] == [io.op for io in ring_id]
    disk.full = False
    commit(connection, 3)
    complete_all(disk)
    disk.handle_process_exit()
    assert read_inodes(disk) == [1, 3]
    disk.close()


def test_io_error_rejects_writes_but_not_reads():
    disk = make_disk()
    connection = open_database(disk)
    commit(connection, 1)
    complete_all(disk)
    disk.io_error = True
    with pytest.raises(apsw.IOError, match="disk I/O error"):
        commit(connection, 2)
    with pytest.raises(OSError, match="Input/output"):
        disk.write_file("ringid_1", b"\1" * 8)
    assert disk.drain_io() == []
    assert connection.execute("SELECT count(*) FROM tree WHERE inode > 0").get == 1  # Reading still works.
    disk.handle_process_exit()
    disk.io_error = False
    assert read_inodes(disk) == [1]
    disk.close()


def test_faults_survive_a_crash():
    disk = make_disk()
    for io in disk.write_file("f", b"12345678", sync=True):
        disk.complete(io)
    disk.full = True
    disk.io_error = True
    disk.device.hang(0, 7)
    disk = disk.crash()
    assert (disk.full, disk.io_error, disk.device.stalled_until_ns) == (True, True, 7)
    disk.close()


def test_wal_frame_order_is_independent_of_sqlite_version():
    """Cover SQLite 3.55, which writes a frame's page first, and older versions, which write it last."""
    header = DiskIo("write", DB, 32, 24)
    page = DiskIo("write", DB, 56, 4096)
    for order in ([header, page], [page, header]):
        disk = make_disk()
        for io in order:
            disk._vfs.perform(io.op, io.file, io.offset, io.length, bytes(io.length))
        assert complete_all(disk) == [header, page]


def test_disk_that_ignores_syncs_loses_acknowledged_commits():
    disk, records, acknowledged_at = issue_workload("full", 10)
    disk.lies = True
    for io in records:
        disk.complete(io)
    survivor = disk.crash()
    assert len(read_inodes(survivor)) < len(acknowledged_at)
    survivor.close()
