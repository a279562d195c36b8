"""Tests for the known bugs in pmxcfs, each with its switch in `PmxcfsQuirks` on and off."""

import pytest

from tests.protocols.pmxcfs.bus import fail_writes, open_database, output_positions, start_cluster
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import PmxcfsExited
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks
from totemviz.protocols.pmxcfs.tree_index import encode_index

TIME_S = 1_700_000_000


def reload_tree(bus, nodeid: int) -> Memdb:
    host = bus.hosts[nodeid]
    host.database.close()
    database = open_database(host.path)
    entries, _ = database.open(0)
    database.close()
    return Memdb(entries)


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_extending_empty_file_sets_size_without_data(tmp_path, quirk_enabled):
    bus = start_cluster(tmp_path, 1, quirks=PmxcfsQuirks(truncate_makes_size_without_data=quirk_enabled))
    bus.call_and_wait(1, "create", "f")
    assert bus.call_and_wait(1, "write", "f", offset=4, truncate=True) == 0
    memdb = bus.daemon(1).memdb
    assert memdb.lookup("f").size == 4
    assert memdb.read("f") == (b"" if quirk_enabled else bytes(4))
    before = memdb.index()
    restarted = reload_tree(bus, 1)
    assert restarted.lookup("f").size == (0 if quirk_enabled else 4)
    assert (encode_index(restarted.entries) == before) is not quirk_enabled


def test_next_write_ignores_size_without_data():
    memdb = Memdb(quirks=PMXCFS_9_1_6)
    memdb.create("f", 1, TIME_S)
    memdb.write("f", b"", 1, TIME_S, offset=9, truncate=True)
    memdb.write("f", b"x", 1, TIME_S, offset=2)
    assert memdb.read("f") == b"\0\0x"
    assert memdb.lookup("f").size == 3


def test_each_leader_crashes_when_sending_file_without_data(tmp_path):
    """In a real cluster, two daemons crashed within a second after the third node rejoined."""
    bus = start_cluster(tmp_path, 3, quirks=PMXCFS_9_1_6)
    bus.call_and_wait(1, "create", "f")
    bus.call_and_wait(1, "write", "f", offset=4, truncate=True)
    bus.crash(3)
    bus.run(1)
    since = output_positions(bus)
    bus.start(3)
    bus.run(2)
    for nodeid in (1, 2):
        assert bus.hosts[nodeid].log("dcdb", since[nodeid])[-1] == "start sending inode updates"
        assert bus.hosts[nodeid].outputs[-1] == PmxcfsExited("SIGSEGV")
    assert bus.daemon(3).dcdb.mode is DfsmMode.SYNCED
    bus.start(1, 2)
    bus.run(2)
    assert len(bus.indices()) == 1
    assert bus.daemon(1).memdb.lookup("f").size == 0


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_failed_rename_removes_target_from_memory(tmp_path, quirk_enabled):
    bus = start_cluster(tmp_path, 1, quirks=PmxcfsQuirks(rename_forgets_target_early=quirk_enabled))
    for path in ("d", "d/x", "empty"):
        bus.call_and_wait(1, "mkdir", path)
    version = bus.daemon(1).version
    assert bus.call_and_wait(1, "rename", "d", "empty") == -39
    memdb = bus.daemon(1).memdb
    assert memdb.version == version
    assert (memdb.lookup("empty") is None) is quirk_enabled
    before = memdb.index()
    restarted = reload_tree(bus, 1)
    assert restarted.lookup("empty") is not None, "the directory was never removed from the database"
    assert (encode_index(restarted.entries) == before) is not quirk_enabled


def test_by_default_truncating_fills_with_zeros_and_useless_renames_change_nothing():
    memdb = Memdb()
    for path in ("d", "d/x", "empty"):
        memdb.mkdir(path, 1, TIME_S)
    memdb.create("d/f", 1, TIME_S)
    memdb.write("d/f", b"", 1, TIME_S, offset=4, truncate=True)
    assert memdb.read("d/f") == bytes(4)
    before = memdb.index()
    outcomes = [memdb.rename(path, to, 2, TIME_S) for path, to in (("d/f", "d//f"), ("d", "d/"), ("d", "empty"))]
    assert [(outcome.result, outcome.change) for outcome in outcomes] == [(0, None), (0, None), (-39, None)]
    assert memdb.index() == before


@pytest.mark.parametrize(("quirk_enabled", "vmids"), [(True, []), (False, [100])])
def test_removing_a_directory_drops_the_guest_with_its_name(quirk_enabled, vmids):
    memdb = Memdb(quirks=PmxcfsQuirks(rmdir_forgets_guest=quirk_enabled))
    for path in ("nodes", "nodes/a", "nodes/a/qemu-server", "nodes/a/lxc", "nodes/a/lxc/100.conf"):
        assert memdb.mkdir(path, 1, 0).result == 0
    assert memdb.create("nodes/a/qemu-server/100.conf", 1, 0).result == 0
    assert memdb.delete("nodes/a/lxc/100.conf", 1, 0).result == 0
    assert list(memdb.guests.guests) == vmids


def test_reusing_lost_name_prevents_startup(tmp_path):
    """On a real node, a failed `mv -T` followed by `mkdir` made the next start fail."""
    bus = start_cluster(tmp_path, 2, quirks=PMXCFS_9_1_6)
    for path in ("d", "d/x", "empty"):
        bus.call_and_wait(1, "mkdir", path)
    bus.call_and_wait(1, "rename", "d", "empty")
    assert bus.call_and_wait(1, "mkdir", "empty") == 0
    bus.crash(2)
    since = output_positions(bus)
    bus.start(2)
    messages = bus.hosts[2].log("database", since[2])
    assert messages[0].startswith("found entry with duplicate name 'empty' - A:(inode = 0x0000000000000004,")
    assert messages[1] == "DB load failed"
    assert bus.hosts[2].outputs[-1] == PmxcfsExited()


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_first_rejoin_fails_on_old_handle(tmp_path, quirk_enabled):
    bus = start_cluster(tmp_path, 3, quirks=PmxcfsQuirks(rejoin_on_kept_handle=quirk_enabled))
    bus.run(10)
    since = output_positions(bus)
    bus.set_quorum(3, False)
    bus.call_and_wait(1, "create", "f")
    bus.set_quorum(3, True)
    bus.run(2)
    lines = bus.hosts[3].log("dcdb", since[3])
    assert ("cpg_join failed: CS_ERR_EXIST" in lines) is quirk_enabled
    assert (bus.daemon(3).dcdb.mode is DfsmMode.SYNCED) is not quirk_enabled
    bus.run(7)
    assert bus.daemon(3).dcdb.mode is DfsmMode.SYNCED
    assert len(bus.indices()) == 1


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_writers_hang_in_error_mode(tmp_path, quirk_enabled):
    bus = start_cluster(tmp_path, 3, quirks=PmxcfsQuirks(writers_hang_in_error_mode=quirk_enabled))
    bus.run(10)
    fail_writes(bus, 2)
    assert bus.call_and_wait(2, "create", "f") == -5, "the failed write returns EIO"
    assert bus.daemon(2).dcdb.mode is DfsmMode.ERROR
    assert bus.call_and_wait(2, "create", "h") == (None if quirk_enabled else -16)
    bus.run(7200)
    assert bus.call_and_wait(1, "create", "g") == 0
