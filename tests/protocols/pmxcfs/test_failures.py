"""Tests for how pmxcfs handles divergence, races, invalid messages, and disk failures."""

import pytest

from tests.protocols.pmxcfs.bus import (
    PmxcfsBus,
    deliver,
    fail_writes,
    open_database,
    output_positions,
    start_cluster,
    state_message,
)
from totemviz.protocols.corosync.effects import CpgDelivered, CpgError
from totemviz.protocols.pmxcfs.clusterlog import ClusterLogEntry, encode_entry
from totemviz.protocols.pmxcfs.daemon import DCDB_CLIENT, STATUS_CLIENT, VERIFY_TIMER, Pmxcfs
from totemviz.protocols.pmxcfs.database import DatabaseError
from totemviz.protocols.pmxcfs.dcdb import select_leader
from totemviz.protocols.pmxcfs.dfsm_callbacks import SyncMember
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import FuseReply
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks, ProcessId
from totemviz.protocols.pmxcfs.status import ClusterInfo
from totemviz.protocols.pmxcfs.tree_entry import make_root_entry
from totemviz.protocols.pmxcfs.tree_index import TreeIndex, decode_index
from totemviz.protocols.pmxcfs.wire import (
    DCDB_GROUP,
    STATUS_GROUP,
    DfsmMessageType,
    NormalMessage,
    StatusMessageType,
    encode_message,
)
from totemviz.protocols.totem.effects import Log

# Verification


def test_hourly_verification_detects_and_repairs_divergence(tmp_path):
    bus = start_cluster(tmp_path, 3)
    bus.call_and_wait(1, "create", "f")
    since = output_positions(bus)
    bus.run(3600)
    for nodeid in (1, 2, 3):
        assert bus.hosts[nodeid].log("dcdb", since[nodeid]) == ["data verification successful"]
    memdb = bus.daemon(3).memdb
    change = memdb._update_entry(memdb.lookup("f"), 3, 7, data=b"flipped")
    memdb.entries[0] = bus.daemon(1).memdb.root
    bus.daemon(3)._database.write(type(change)(memdb.root, change.entry))
    assert len(bus.indices()) == 2
    since = output_positions(bus)
    bus.run(3610)
    assert any(line.startswith("wrong checksum ") for line in bus.hosts[3].log("dcdb", since[3]))
    assert "leaving CPG group" not in bus.hosts[2].log("dcdb", since[2])
    assert len(bus.indices()) == 1
    assert bus.daemon(3).memdb.read("f") == b""


def test_timer_that_expires_early_starts_no_verification(tmp_path):
    """The timer counts elapsed time, but the verification is due by the wall clock, which can be set back."""
    bus = start_cluster(tmp_path, 2)
    host = bus.hosts[1]
    since = len(host.outputs)
    bus._handle(host, bus.daemon(1).expire(bus.now_ns, VERIFY_TIMER))
    bus.run(3500)
    assert host.log("dcdb", since) == []
    bus.run(100)
    assert host.log("dcdb", since) == ["data verification successful"]


def race_in_the_update_window(tmp_path, quirks):
    """Order writes from outdated node 2 and from node 1 between the last STATE and the updates."""
    bus = PmxcfsBus(tmp_path, 2, quirks=quirks)
    bus.start(1)
    bus.set_quorum(1, True)
    bus.run(1)
    bus.call_and_wait(1, "create", "f")
    bus.start(2)
    bus.fire_timer(2, "service start")
    while bus.daemon(1).dcdb.mode is not DfsmMode.START_SYNC or len(_pending_state_positions(bus)) != 1:
        assert bus.step()
    while _pending_state_positions(bus) != [0]:
        queue = bus.queues[0]
        queue.append(queue.popleft()) if not _is_dcdb(queue[0]) else bus.step()
    calls = bus.call(2, "create", "m2"), bus.call(1, "create", "m1")
    bus.run(1)
    assert [bus.hosts[2].results[calls[0]], bus.hosts[1].results[calls[1]]] == [0, 0]
    return bus


def _is_dcdb(item) -> bool:
    return item[0].group == DCDB_GROUP


def _pending_state_positions(bus) -> list[int]:
    """Return the queue positions of the dcdb STATE messages that haven't been delivered."""
    return [
        number
        for number, (call, _) in enumerate(bus.queues[0])
        if call.call == "mcast" and call.group == DCDB_GROUP and call.payload[0] == DfsmMessageType.STATE
    ]


def test_writes_during_update_make_trees_diverge(tmp_path):
    """Both writes succeed and the versions match, but the trees differ until the verification."""
    bus = race_in_the_update_window(tmp_path, PmxcfsQuirks())
    assert bus.daemon(1).version == bus.daemon(2).version == 4
    assert len(bus.indices()) == 2
    assert bus.daemon(1).memdb.lookup("m1").inode == bus.daemon(2).memdb.lookup("m2").inode
    bus.run(3620)
    assert len(bus.indices()) == 1


def test_writes_during_update_are_safe_without_quirk(tmp_path):
    bus = race_in_the_update_window(tmp_path, PmxcfsQuirks(synced_applies_unsynced_messages=False))
    assert bus.daemon(1).version == bus.daemon(2).version == 4
    assert len(bus.indices()) == 1


def test_synced_members_apply_their_writes_without_the_quirk(tmp_path):
    bus = start_cluster(tmp_path, 2, quirks=PmxcfsQuirks(synced_applies_unsynced_messages=False))
    assert bus.call_and_wait(1, "create", "f") == 0
    assert bus.daemon(2).memdb.read("f") == b""


# Invalid messages


def test_damaged_log_message_is_reported_and_not_stored(tmp_path):
    bus = start_cluster(tmp_path, 2)
    host = bus.hosts[1]
    since = len(host.outputs)
    entries = bus.daemon(1).status_data.log.entries
    entry = encode_entry(ClusterLogEntry("pve2", "root", "test", 1, 2**31, 6, 9, "text"))
    payload = encode_message(NormalMessage(StatusMessageType.LOG, 0, 0, 99, entry[:-1]))
    bus._handle(
        host, bus.daemon(1).cpg_event(bus.now_ns, CpgDelivered(STATUS_CLIENT, STATUS_GROUP, 2, 2001, payload, 1))
    )
    assert host.log("status", since)[-1] == "cant parse log message"
    assert bus.daemon(1).status_data.log.entries == entries


@pytest.mark.parametrize(
    ("payload", "lines"),
    [
        (b"short", ["received short message (5 bytes)", "leaving CPG group"]),
        (
            state_message(2)[:31],
            ["received short state message (type = 2, subtype = 0, 31 bytes)", "leaving CPG group"],
        ),
        (
            state_message(1, version=2),
            ["received message with protocol version 2", "detected newer protocol - please update this node"],
        ),
        (state_message(1, version=0), ["ignore message with wrong protocol version 0"]),
        (state_message(3), []),
        (state_message(1), []),
        (encode_message(NormalMessage(1, 1, 0, 1, b"")), ["received short fuse message (0 < 20)", "leaving CPG group"]),
    ],
)
def test_messages_in_mode_synced(tmp_path, payload, lines):
    bus = start_cluster(tmp_path, 2)
    assert deliver(bus, 1, payload) == lines


def test_messages_in_mode_start_sync(tmp_path):
    bus = start_cluster(tmp_path, 3)
    bus.crash(3)
    assert bus.daemon(1).dcdb.mode is DfsmMode.START_SYNC
    assert deliver(bus, 1, state_message(3)) == [], "the epoch is unknown"
    assert deliver(bus, 1, state_message(1)) == [
        "ignore sync request from wrong member 2/2001",  # Despite this message, pmxcfs processes the request.
        "received sync request (epoch 3/4/00000001)",
    ]
    assert deliver(bus, 1, state_message(2, b"x")) == []
    assert deliver(bus, 1, state_message(2, b"x")) == [
        "received duplicate state for member 2/2001",
        "leaving CPG group",
    ]


@pytest.mark.parametrize(
    ("type_", "sender", "line"),
    [
        (2, (9, 9), "received state for non-member 9/9"),
        (3, (2, 2001), "received unknown state message type (type = 3, 0 bytes)"),
        (9, (2, 2001), "received unknown state message type (type = 9, 0 bytes)"),
    ],
)
def test_wrong_messages_in_mode_start_sync(tmp_path, type_, sender, line):
    bus = start_cluster(tmp_path, 3)
    bus.crash(3)
    deliver(bus, 1, state_message(1), (1, 1001))
    assert deliver(bus, 1, state_message(type_), sender) == [line, "leaving CPG group"]


def test_node_never_rejoins_after_seeing_newer_protocol(tmp_path):
    bus = start_cluster(tmp_path, 2)
    bus.run(10)
    deliver(bus, 1, state_message(1, version=2))
    since = len(bus.hosts[1].outputs)
    bus.run(60)
    assert bus.hosts[1].log("dcdb", since) == ["can't initialize service"]
    assert bus.daemon(1).dcdb.mode is DfsmMode.VERSION_ERROR


# Disk failures


def test_failed_write_stops_node_permanently(tmp_path):
    bus = start_cluster(tmp_path, 3)
    bus.run(10)
    fail_writes(bus, 2)
    since = output_positions(bus)
    assert bus.call_and_wait(2, "create", "f") == -5
    bus.run(20)
    assert bus.hosts[2].log("dcdb", since[2]) == [
        "serious internal error - stop cluster connection",
        "could not confirm the create of 'f', other nodes might have applied it",
        "can't initialize service",
    ]
    assert bus.daemon(2).dcdb.mode is DfsmMode.ERROR
    assert bus.daemon(2).status.mode is DfsmMode.SYNCED, "the node still appears online"
    assert bus.daemon(1).memdb.read("f") == b""
    assert bus.call_and_wait(1, "create", "g") == 0
    assert bus.call_and_wait(2, "create", "h") == -16


def test_node_rejoins_after_failed_commit_and_stops_at_first_message(tmp_path):
    bus = start_cluster(tmp_path, 3)
    bus.run(10)
    bus.partition([1, 2], [3])
    bus.deliver_all()
    bus.call_and_wait(1, "create", "f")
    database = bus.daemon(3)._database
    commit_update = database.commit_update

    def fail_once(*_):
        database.commit_update = commit_update
        raise DatabaseError("new index does not match master index - internal error")

    database.commit_update = fail_once
    since = output_positions(bus)
    bus.heal()
    bus.run(9)
    assert "[database] crit: new index does not match master index - internal error" in bus.hosts[3].log(since=since[3])
    assert "leaving CPG group" in bus.hosts[3].log("dcdb", since[3])
    assert bus.daemon(3).dcdb.mode is DfsmMode.SYNCED
    assert len(bus.indices()) == 1
    assert bus.call_and_wait(1, "create", "g") == 0
    assert bus.daemon(3).dcdb.mode is DfsmMode.ERROR


def test_corrupt_database_prevents_startup(tmp_path):
    database = open_database(tmp_path / "config.db")
    database.open(0)
    database._require_connection().execute("REPLACE INTO tree VALUES (5, 4, 5, 0, 0, 8, 'x', NULL)")
    database.close()
    daemon = Pmxcfs(1, 1, "pve1", open_database(tmp_path / "config.db"), ClusterInfo)
    texts = [f"[{line.subsystem}] {line.text}" for line in daemon.start(0) if isinstance(line, Log)]
    assert texts[1:] == [
        "[database] missing directory inode (inode = 0000000000000004)",
        "[database] DB load failed",
        "[main] memdb_open failed - unable to open database '/var/lib/pve-cluster/config.db'",
        "[main] exit proxmox configuration filesystem (-1)",
    ]
    assert FuseReply(7, -107) in daemon.fuse(1, 7, "create", "x")


def test_unexpected_cpg_result_is_ignored(tmp_path):
    bus = start_cluster(tmp_path, 1)
    assert bus.daemon(1).cpg_result(bus.now_ns, DCDB_CLIENT, CpgError.OK) == []


# Leader selection


def members_with(*trees: Memdb) -> tuple[list[SyncMember], list[TreeIndex]]:
    members = [SyncMember(ProcessId(n, 100), tree.index()) for n, tree in enumerate(trees, 1)]
    return members, [decode_index(member.state) for member in members]


def make_tree(version: int, mtime: int) -> Memdb:
    return Memdb({0: make_root_entry(version, 1, mtime)})


@pytest.mark.parametrize(
    ("trees", "leader"),
    [
        ([(5, 9), (6, 1), (6, 1)], 2),  # The highest version wins.
        ([(5, 1), (5, 3), (5, 2)], 2),  # The root's mtime breaks a tie.
        ([(5, 1), (5, 1), (5, 1)], 1),  # Otherwise, the lowest node wins. A majority doesn't matter.
        ([(4, 1), (4, 1), (5, 1)], 3),
    ],
)
def test_leader_selection(trees, leader):
    members, indices = members_with(*(make_tree(*numbers) for numbers in trees))
    assert select_leader(members, indices)[0].identity.nodeid == leader


def test_client_supplied_mtime_decides_between_equal_versions(tmp_path):
    """Both nodes make the same number of changes while isolated, and node 2 has the later mtime."""
    bus = start_cluster(tmp_path, 2)
    bus.partition([1], [2])
    bus.deliver_all()
    for nodeid in (1, 2):
        bus.set_quorum(nodeid, True)  # This simulates running "pvecm expected 1" on both nodes.
        bus.call_and_wait(nodeid, "mkdir", f"of-{nodeid}")
    bus.call_and_wait(1, "mtime", "of-1", offset=5)
    bus.call_and_wait(2, "mtime", "of-2", offset=2_000_000_000)
    since = output_positions(bus)
    bus.heal()
    bus.deliver_all()
    assert "leader is 2/2001" in bus.hosts[1].log("dcdb", since[1])
    assert [path for path, _ in bus.daemon(1).memdb.walk()] == ["of-2"], "a directory of node 1 is lost"


def test_sync_queue_is_cleared_on_membership_change(tmp_path):
    """The new state exchange includes the queued change, so it must not be applied a second time."""
    bus = start_cluster(tmp_path, 3)
    bus.partition([1, 2], [3])
    bus.deliver_all()
    bus.call_and_wait(1, "create", "f")
    bus.heal()
    while bus.daemon(3).dcdb.mode is not DfsmMode.UPDATE:
        if (
            len([item for item in bus.queues[0] if item[0].group == DCDB_GROUP]) == 1
            and len(_pending_state_positions(bus)) == 1
        ):
            call_id = bus.call(1, "create", "g")
        assert bus.step()
    while call_id not in bus.hosts[1].results:
        assert bus.step()
    assert bus.daemon(3).dcdb.mode is DfsmMode.UPDATE
    bus.crash(2)
    since = output_positions(bus)
    bus.deliver_all()
    assert not [line for line in bus.hosts[3].log("dcdb", since[3]) if "sync_queue" in line]
    assert len(bus.indices()) == 1
    assert bus.daemon(3).memdb.read("g") == b""


def test_failed_resend_makes_node_leave_group(tmp_path):
    bus = start_cluster(tmp_path, 4)
    bus.crash(4)
    bus.call(2, "create", "f")
    bus.start(4)
    bus.fire_timer(4, "service start")
    while not bus.daemon(2).dcdb._message_queue:
        assert bus.step()
    bus.hosts[2].busy_calls = 1000
    since = output_positions(bus)
    bus.deliver_all()
    bus.run(10.5)
    bus.hosts[2].busy_calls = 0
    log = bus.hosts[2].log("dcdb", since[2])
    failed = log.index("dfsm_resend_queue failed")
    assert log[failed - 2 : failed + 2] == [
        "cpg_send_message retried 100 times",
        "cpg_send_message failed: CS_ERR_TRY_AGAIN",
        "dfsm_resend_queue failed",
        "leaving CPG group",
    ]
    bus.run(20)
    assert len(bus.indices()) == 1
