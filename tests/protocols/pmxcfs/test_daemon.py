"""Tests for the order of the effects and log messages of a pmxcfs process."""

import apsw

from tests.protocols.pmxcfs.bus import PmxcfsBus, S, deliver, output_positions, start_cluster, state_message
from totemviz.protocols.corosync.effects import CpgConfchg, CpgMember
from totemviz.protocols.pmxcfs.daemon import DCDB_CLIENT, Pmxcfs
from totemviz.protocols.pmxcfs.database import Database
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import (
    ChangeApplied,
    ChangeCommitted,
    ChangeQueued,
    CpgCall,
    DiskIo,
    FuseCalled,
    FuseReply,
)
from totemviz.protocols.pmxcfs.status import ClusterInfo
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, NormalMessage, encode_message
from totemviz.protocols.totem.effects import Log

CONF = b"totem {\n  cluster_name: t\n  config_version: 3\n}\n"
CONNECT_ERROR = "CS_ERR_LIBRARY (failed to connect to corosync)"
CONNECT_FAILURE_LINES = [
    f"[quorum] crit: quorum_initialize failed: {CONNECT_ERROR}",
    f"[confdb] crit: cmap_initialize failed: {CONNECT_ERROR}",
    f"[dcdb] crit: cpg_initialize failed: {CONNECT_ERROR}",
    f"[status] crit: cpg_initialize failed: {CONNECT_ERROR}",
]
STATE_EXCHANGE_LINES = ["starting data syncronisation", "received sync request (epoch {epoch})", "received all states"]
SYNCED_LINE = "all data is up to date"


def with_init_failures(lines: list[str]) -> list[str]:
    """Return `lines` with a "can't initialize service" message after each line."""
    return [text for line in lines for text in (line, f"{line.split(' ')[0]} crit: can't initialize service")]


def state_exchange_lines(epoch: str) -> list[str]:
    return [line.format(epoch=epoch) for line in STATE_EXCHANGE_LINES]


# Startup and joining


def test_connects_when_corosync_starts_later(tmp_path):
    bus = PmxcfsBus(tmp_path, 1, corosync_conf=CONF)
    bus.start(corosync=False)
    host = bus.hosts[1]
    assert bus.daemon(1).version == 3, "create and write of the imported corosync.conf"
    bus.run(17)
    assert host.log()[1:] == with_init_failures(CONNECT_FAILURE_LINES) + 2 * CONNECT_FAILURE_LINES
    since = len(host.outputs)
    bus._handle(host, bus.daemon(1).corosync_available(bus.now_ns))
    bus.update_quorum()
    assert not bus.daemon(1).quorate, "no service is connected yet"
    bus.run(6)
    assert host.log(since=since) == [
        "[status] notice: update cluster info (cluster name  t, version = 3)",
        "[status] notice: node has quorum",
        "[dcdb] notice: members: 1/1001",
        "[dcdb] notice: all data is up to date",
        "[status] notice: members: 1/1001",
        "[status] notice: all data is up to date",
    ]
    assert bus.daemon(1).status.mode is DfsmMode.SYNCED


def test_start_attempts_come_every_six_seconds(tmp_path):
    bus = PmxcfsBus(tmp_path, 1)
    bus.start(corosync=False)
    times = []
    for _ in range(200):
        before = len(bus.hosts[1].log("quorum"))
        bus.run(0.1)
        if len(bus.hosts[1].log("quorum")) > before:
            times.append(bus.now_ns // S)
    assert times == [0, 6, 12, 18]


def test_second_node_joins_with_an_empty_database(tmp_path):
    bus = PmxcfsBus(tmp_path, 2)
    bus.start(1)
    bus.set_quorum(1, True)
    bus.run(1)
    assert bus.call_and_wait(1, "mkdir", "d") == 0
    assert bus.call_and_wait(1, "create", "d/f") == 0
    assert bus.call_and_wait(1, "write", "d/f", data=b"hello") == 5
    since = output_positions(bus)
    bus.start(2)
    bus.run(1)
    members = "members: 1/1001, 2/2001"
    epoch = "1/1001/00000002"
    assert bus.hosts[1].log("dcdb", since[1]) == [
        members,
        *state_exchange_lines(epoch),
        "leader is 1/1001",
        "synced members: 1/1001",
        "start sending inode updates",
        "sent all (3) updates",
        SYNCED_LINE,
    ]
    assert bus.hosts[2].log("dcdb") == [
        members,
        *state_exchange_lines(epoch),
        "leader is 1/1001",
        "synced members: 1/1001",
        "waiting for updates from leader",
        "update complete - trying to commit (got 3 inode updates)",
        SYNCED_LINE,
    ]
    for nodeid in (1, 2):
        log = [line for line in bus.hosts[nodeid].log("status", since[nodeid]) if "quorum" not in line]
        log = [line for line in log if "cluster info" not in line]
        assert log == [members, *state_exchange_lines(epoch), SYNCED_LINE]
    assert len(bus.indices()) == 1
    assert bus.daemon(2).memdb.read("d/f") == b"hello"
    assert bus.daemon(2).status_data.online == (1, 2)
    assert [entry.node for entry in bus.daemon(2).status_data.log.entries] == ["pve1", "pve2"]


def test_process_that_is_removed_from_its_group_logs_the_remaining_members(tmp_path):
    bus = start_cluster(tmp_path, 2)
    remaining, removed = (CpgMember(*host.process) for host in bus.hosts.values())
    outputs = bus.daemon(2).cpg_event(bus.now_ns, CpgConfchg(DCDB_CLIENT, DCDB_GROUP, (remaining,), (removed,), ()))
    lines = [output.text for output in outputs if isinstance(output, Log)]
    assert lines[:2] == ["members: 1/1001", "we (2/2001) left the process group"]


# The path of a write


def test_order_of_effects_for_a_write(tmp_path):
    io: list[DiskIo] = []

    def connect() -> apsw.Connection:
        io.append(DiskIo("write", "config.db", 0, 0))
        return apsw.Connection(str(tmp_path / "config.db"))

    def drain() -> list[DiskIo]:
        drained = io.copy()
        io.clear()
        return drained

    class Recorded(Database):
        def write(self, change):
            io.append(DiskIo("write", "config.db-wal", 0, 4096))
            super().write(change)

    daemon = Pmxcfs(1, 4242, "pve1", Recorded(connect, drain), ClusterInfo)
    bus = PmxcfsBus(tmp_path, 1)
    host = bus.hosts[1]
    host.daemon = daemon
    host.pid = 4242
    bus._handle(host, daemon.start(0))
    bus._handle(host, daemon.corosync_available(0))
    bus.update_quorum()
    bus.run(1)
    since = len(host.outputs)
    call_id = bus.call(1, "create", "/local/x")
    assert bus.call_and_wait(1, "mkdir", "nodes") == 0
    outputs = [output for output in host.outputs[since:] if not isinstance(output, Log)]
    assert outputs == [
        FuseCalled(call_id, "create", "nodes/pve1/x", "", 0),
        ChangeQueued(call_id, 1, "create", "nodes/pve1/x"),
        outputs[2],
        FuseCalled(call_id + 1, "mkdir", "nodes", "", 0),
        ChangeQueued(call_id + 1, 2, "mkdir", "nodes"),
        outputs[5],
        ChangeApplied(1, 4242, 1, "create", "nodes/pve1/x", -2, 1),
        FuseReply(call_id, -2),
        ChangeApplied(1, 4242, 2, "mkdir", "nodes", 0, 2, daemon.memdb.lookup("nodes")),
        DiskIo("write", "config.db-wal", 0, 4096),
        ChangeCommitted(2),
        FuseReply(call_id + 1, 0),
    ]
    assert isinstance(outputs[2], CpgCall)
    assert isinstance(outputs[5], CpgCall)


def test_all_members_apply_a_change_and_only_the_writer_replies(tmp_path):
    bus = start_cluster(tmp_path, 3)
    assert bus.call_and_wait(2, "create", "f") == 0
    for nodeid in (1, 2, 3):
        applied = [output for output in bus.hosts[nodeid].outputs if isinstance(output, ChangeApplied)]
        entry = bus.hosts[nodeid].daemon.memdb.lookup("f")
        assert applied == [ChangeApplied(2, 2001, 1, "create", "f", 0, 2, entry)]
        assert len(bus.hosts[nodeid].results) == (nodeid == 2)


def test_congestion_delays_and_then_fails(tmp_path):
    bus = start_cluster(tmp_path, 1)
    host = bus.hosts[1]
    since = len(host.outputs)
    host.busy_calls = 37
    first = bus.call(1, "create", "a")
    second = bus.call(1, "create", "b")
    bus.run(3.65)
    assert host.results == {}, "the first call blocks the second"
    bus.run(0.1)
    assert host.results == {first: 0, second: 0}
    assert host.log("dcdb", since) == [
        *(f"cpg_send_message retry {n}" for n in (10, 20, 30)),
        "cpg_send_message retried 37 times",
    ]
    since = len(host.outputs)
    host.busy_calls = 100
    third = bus.call(1, "create", "c")
    bus.run(10.5)
    assert host.results[third] == -16
    assert host.log("dcdb", since) == [
        *(f"cpg_send_message retry {n}" for n in range(10, 101, 10)),
        "cpg_send_message retried 100 times",
        "cpg_send_message failed: CS_ERR_TRY_AGAIN",
    ]


def test_blocked_event_loop_delays_all_other_events(tmp_path):
    bus = start_cluster(tmp_path, 2)
    host = bus.hosts[1]
    host.busy_calls = 25
    bus.crash(2)
    bus.start(2)
    bus.run(1)
    assert bus.daemon(1).dcdb.mode is DfsmMode.START_SYNC
    since = len(host.outputs)
    assert deliver(bus, 1, state_message(1, version=0)) == [], "the event loop is blocked"
    bus.set_quorum(1, False)
    bus.set_quorum(1, True)
    assert host.log("status", since) == []
    bus.run(5)
    log = host.log(since=since)
    lost, regained = (log.index(f"[status] notice: node {text}") for text in ("lost quorum", "has quorum"))
    assert lost + 1 == regained < log.index("[dcdb] notice: ignore message with wrong protocol version 0")
    assert bus.daemon(1).quorate
    assert bus.daemon(1).dcdb.mode is bus.daemon(2).dcdb.mode is DfsmMode.SYNCED


def test_write_waits_for_state_exchange(tmp_path):
    bus = start_cluster(tmp_path, 3)
    bus.crash(3)
    bus.start(3)
    call_id = bus.call(2, "create", "f")
    since = output_positions(bus)
    for _ in range(3):
        bus.step()
    assert call_id not in bus.hosts[2].results
    bus.run(1)
    assert bus.hosts[2].results[call_id] == 0
    assert "dfsm_deliver_queue: queue length 1" in bus.hosts[2].log("dcdb", since[2])
    assert len(bus.indices()) == 1


def test_queued_messages_are_resent_when_a_node_joins(tmp_path):
    bus = start_cluster(tmp_path, 4)
    bus.crash(4)
    call_id = bus.call(2, "create", "f")
    since = output_positions(bus)
    bus.start(4)
    # Node 4's join is ordered before the states of the exchange that the crash started.
    bus.fire_timer(4, "service start")
    bus.run(2)
    for nodeid in (1, 2, 3):
        assert "queue not emtpy - resening 1 messages" in bus.hosts[nodeid].log("dcdb", since[nodeid])
        applied = [output for output in bus.hosts[nodeid].outputs if isinstance(output, ChangeApplied)]
        assert len(applied) == 1, "the message is applied only once"
    assert bus.hosts[2].results[call_id] == 0
    assert len(bus.indices()) == 1


def test_blocked_writers_get_eio_when_node_leaves(tmp_path):
    bus = start_cluster(tmp_path, 2)
    bus.run(10)
    bad = NormalMessage(99, 1, 0, 1, b"")
    bus.queues[0].append((CpgCall("mcast", DCDB_CLIENT, DCDB_GROUP, encode_message(bad)), CpgMember(2, 2001)))
    call_id = bus.call(1, "create", "f")
    bus.deliver_all()
    assert "received unknown message type (msg_type == 99)" in bus.hosts[1].log("dcdb")
    assert bus.hosts[1].results[call_id] == -5
    bus.run(2)
    assert len(bus.indices()) == 1
    assert bus.daemon(1).dcdb.mode is DfsmMode.SYNCED


def test_reconnects_after_corosync_exits(tmp_path):
    bus = start_cluster(tmp_path, 1)
    bus.run(10)
    host = bus.hosts[1]
    since = len(host.outputs)
    waiting = bus.call(1, "create", "f")
    bus.queues[0].clear()
    bus.groups[0].clear()
    bus._handle(host, bus.daemon(1).corosync_lost(bus.now_ns))
    assert host.log(since=since) == [
        "[confdb] crit: cmap_dispatch failed: 2",
        "[status] crit: cpg_dispatch failed: CS_ERR_LIBRARY",
        "[status] crit: cpg_leave failed: CS_ERR_LIBRARY",
        "[quorum] crit: quorum_dispatch failed: CS_ERR_LIBRARY",
        "[status] notice: node lost quorum",
        "[dcdb] crit: cpg_dispatch failed: CS_ERR_LIBRARY",
        "[dcdb] crit: cpg_leave failed: CS_ERR_LIBRARY",
        "[dcdb] crit: could not confirm the create of 'f', other nodes might have applied it",
    ]
    assert host.results[waiting] == -5
    since = len(host.outputs)
    bus.run(1)
    expected = with_init_failures(CONNECT_FAILURE_LINES)
    expected.insert(4, "[dcdb] notice: start cluster connection")
    expected.insert(7, "[status] notice: start cluster connection")
    assert host.log(since=since) == expected
    assert bus.call_and_wait(1, "create", "f") == -13
    bus._handle(host, bus.daemon(1).corosync_available(bus.now_ns))
    bus.update_quorum()
    bus.run(6)
    assert bus.call_and_wait(1, "create", "f") == 0
