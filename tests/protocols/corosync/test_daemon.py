"""Tests for the corosync daemon on a fake ring: sync order, CPG views, and client results."""

from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.protocols.corosync.bus import CorosyncBus
from tests.tiers import IS_NIGHTLY
from totemviz.protocols.corosync import wire
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.effects import (
    ConfchgReason,
    CpgConfchg,
    CpgDelivered,
    CpgError,
    CpgMember,
    DaemonExited,
    QueueLevelChanged,
    SyncCompleted,
)
from totemviz.protocols.corosync.flow_control import RECHECK_TIMER, REQUESTS_PER_EVENT
from totemviz.protocols.corosync.wire import decode_message
from totemviz.protocols.totem.effects import Log, SetTimer
from totemviz.recording.input_files import load_conf

DATA = Path(__file__).parent / "data"
THREE_NODE_CONF = load_conf(DATA / "lab-3-nodes-udpu.conf")
FIVE_NODE_CONF = load_conf(DATA / "proxmox-5-nodes.conf")
GROUP = "pve_dcdb_v1\0"


def joined_cluster(group: str = GROUP) -> CorosyncBus:
    """Return a three-node ring in which client 1 of each node has joined `group` with PID 100 * node."""
    bus = CorosyncBus(THREE_NODE_CONF)
    bus.form_and_sync(1, 2, 3)
    for node in (1, 2, 3):
        error, outputs = bus.daemons[node].cpg_join(0, 1, 100 * node, group)
        assert error is CpgError.OK
        bus.outputs[node].extend(outputs)
    bus.rotate(1, 2, 3)
    return bus


def members_of(event: object) -> list[tuple[int, int]]:
    assert isinstance(event, CpgConfchg)
    return [(member.nodeid, member.pid) for member in event.members]


def test_sync_runs_the_services_in_order_of_their_ids() -> None:
    bus = CorosyncBus(THREE_NODE_CONF)
    bus.form_and_sync(1, 2, 3)
    committed = [line for line in bus.log_lines(2, "SYNC") if "Committing" in line]
    assert [line.rpartition(" for ")[2] for line in committed] == [
        "corosync configuration map access",
        "corosync cluster closed process group service v1.01",
        "corosync cluster quorum service v0.1",
        "corosync vote quorum service v1.0",
    ]


def test_failed_node_leaves_with_nodedown_and_rejoins_with_nodeup() -> None:
    bus = joined_cluster()
    bus.kill(3)
    bus.clear_outputs()
    bus.form_and_sync(1, 2)
    (down,) = bus.outputs_of(1, CpgConfchg)
    assert down == CpgConfchg(
        1, "pve_dcdb_v1", (CpgMember(1, 100), CpgMember(2, 200)), (CpgMember(3, 300, ConfchgReason.NODEDOWN),), ()
    )
    bus.boot(3)
    bus.form_and_sync(3)
    bus.daemons[3].cpg_join(0, 1, 333, GROUP)
    bus.rotate(3)
    bus.clear_outputs()
    bus.form_and_sync(1, 2, 3)
    (up,) = bus.outputs_of(2, CpgConfchg)
    assert isinstance(up, CpgConfchg)
    assert up.joined == (CpgMember(3, 333, ConfchgReason.NODEUP),)
    assert not up.left
    (on_node_3,) = bus.outputs_of(3, CpgConfchg)
    assert isinstance(on_node_3, CpgConfchg)
    assert {(member.nodeid, member.reason) for member in on_node_3.joined} == {(1, 4), (2, 4)}
    assert members_of(on_node_3) == [(1, 100), (2, 200), (3, 333)]


def test_quick_restart_reports_nodedown_and_nodeup_in_one_sync() -> None:
    """A node that restarts before its failure is detected is listed as both left and joined."""
    bus = joined_cluster()
    bus.kill(3)
    bus.boot(3)
    bus.form_and_sync(3)
    bus.daemons[3].cpg_join(0, 1, 333, GROUP)
    bus.rotate(3)
    bus.clear_outputs()
    bus.form_and_sync(1, 2, 3)
    first, second = bus.outputs_of(1, CpgConfchg)
    assert isinstance(first, CpgConfchg)
    assert isinstance(second, CpgConfchg)
    assert first.left == (CpgMember(3, 300, ConfchgReason.NODEDOWN),)
    assert second.joined == (CpgMember(3, 333, ConfchgReason.NODEUP),)
    assert [line for line in bus.log_lines(1, "QUORUM") if "Sync" in line] == [
        "notice QUORUM Sync members[3]: 1 2 3",
        "notice QUORUM Sync joined[1]: 3",
        "notice QUORUM Sync left[1]: 3",
    ]


def test_process_that_exited_during_partition_leaves_with_procdown() -> None:
    bus = joined_cluster()
    bus.form_and_sync(1, 2)
    bus.form_and_sync(3)
    # The client on node 2 exits, but node 1 never receives its leave message.
    bus.daemons[2].cpg_disconnect(0, 1)
    bus.rings[2].new_queue.clear()
    bus.daemons[2].cpg.processes = [process for process in bus.daemons[2].cpg.processes if process.nodeid != 2]
    bus.clear_outputs()
    bus.form_and_sync(1, 2)
    (event,) = bus.outputs_of(1, CpgConfchg)
    assert isinstance(event, CpgConfchg)
    assert event.left == (CpgMember(2, 200, ConfchgReason.PROCDOWN),)


def test_disconnect_reports_procdown_and_leave_reports_leave() -> None:
    bus = joined_cluster()
    bus.clear_outputs()
    bus.daemons[2].cpg_disconnect(0, 1)
    bus.daemons[3].cpg_leave(0, 1)
    bus.rotate(1, 2, 3)
    reasons = [event.left for event in bus.outputs_of(1, CpgConfchg) if isinstance(event, CpgConfchg)]
    assert reasons == [
        (CpgMember(2, 200, ConfchgReason.PROCDOWN),),
        (CpgMember(3, 300, ConfchgReason.LEAVE),),
    ]
    assert not bus.outputs_of(2, CpgConfchg)
    assert len(bus.outputs_of(3, CpgConfchg)) == 2


def test_connection_cannot_rejoin_after_leaving() -> None:
    """A rejoin fails with EXIST. A new connection can join after the leave has been delivered."""
    bus = joined_cluster()
    daemon = bus.daemons[3]
    assert daemon.cpg_leave(0, 1)[0] is CpgError.OK
    assert daemon.cpg_join(0, 1, 300, GROUP)[0] is CpgError.EXIST
    bus.rotate(1, 2, 3)
    assert daemon.cpg_join(0, 1, 300, GROUP)[0] is CpgError.EXIST
    assert daemon.cpg_leave(0, 1)[0] is CpgError.NOT_EXIST
    daemon.cpg_disconnect(0, 1)
    assert daemon.cpg_join(0, 2, 300, GROUP)[0] is CpgError.OK


def test_rejoin_before_leave_is_delivered_gets_try_again() -> None:
    bus = joined_cluster()
    daemon = bus.daemons[3]
    daemon.cpg_disconnect(0, 1)
    assert daemon.cpg_join(0, 2, 300, GROUP)[0] is CpgError.TRY_AGAIN
    bus.rotate(1, 2, 3)
    assert daemon.cpg_join(0, 2, 300, GROUP)[0] is CpgError.OK


def test_message_from_non_member_is_not_delivered() -> None:
    bus = joined_cluster()
    bus.daemons[1].cpg.processes = [process for process in bus.daemons[1].cpg.processes if process.nodeid != 2]
    bus.clear_outputs()
    bus.daemons[2].cpg_mcast(0, 1, b"?")
    bus.rotate(1, 2, 3)
    assert not bus.outputs_of(1, CpgDelivered)
    assert bus.log_lines(1, "CPG") == ["warning CPG Unknown node -> we will not deliver message"]
    assert len(bus.outputs_of(3, CpgDelivered)) == 1


def test_clients_wait_while_a_sync_runs() -> None:
    bus = joined_cluster()
    bus.daemons[1].cpg_mcast(0, 1, b"queued before the ring broke")
    bus.form(1, 2)
    assert bus.daemons[1].cpg_mcast(0, 1, b"during sync")[0] is CpgError.TRY_AGAIN
    bus.clear_outputs()
    bus.rotate(1, 2)
    assert bus.daemons[1].cpg_mcast(0, 1, b"after sync")[0] is CpgError.OK
    bus.rotate(1, 2)
    kinds = [type(output).__name__ for output in bus.outputs[2] if not isinstance(output, Log)]
    assert kinds == ["CpgConfchg", "QuorumChanged", "SyncCompleted", "CpgDelivered", "CpgDelivered"]
    assert [event.payload for event in bus.outputs_of(2, CpgDelivered)] == [
        b"queued before the ring broke",
        b"after sync",
    ]  # type: ignore[attr-defined]


def test_disconnect_during_sync_is_still_sent() -> None:
    bus = joined_cluster()
    bus.form(1, 2)
    assert bus.daemons[2].cpg_disconnect(0, 1)[0] is CpgError.OK
    bus.rotate(1, 2)
    lefts = [event.left for event in bus.outputs_of(1, CpgConfchg) if isinstance(event, CpgConfchg)]
    assert (CpgMember(2, 200, ConfchgReason.PROCDOWN),) in lefts


def test_clients_are_rejected_before_first_sync() -> None:
    bus = CorosyncBus(THREE_NODE_CONF, [])
    bus.boot(1)
    assert bus.daemons[1].cpg_join(0, 1, 100, GROUP)[0] is CpgError.TRY_AGAIN
    bus.form(1)
    assert bus.daemons[1].cpg_join(0, 1, 100, GROUP)[0] is CpgError.TRY_AGAIN
    bus.rotate(1)
    assert bus.daemons[1].cpg_join(0, 1, 100, GROUP)[0] is CpgError.OK
    assert bus.daemons[1].cpg_mcast(0, 2, b"")[0] is CpgError.BAD_HANDLE


def test_shutdown_unloads_services_and_rejects_further_input() -> None:
    bus = joined_cluster()
    outputs = bus.daemons[1].shutdown(0)
    assert [type(output) for output in outputs if not isinstance(output, Log)] == [DaemonExited]
    assert bus.rings[1].left
    texts = [output.text for output in outputs if isinstance(output, Log) and output.level == "notice"]
    assert texts[:2] == ["Node was shut down by a signal", "Unloading all Corosync service engines."]
    assert texts[2] == "Service engine unloaded: corosync vote quorum service v1.0"
    assert texts[-1] == "Corosync Cluster Engine exiting normally"
    assert bus.daemons[1].cpg_join(0, 9, 1, GROUP)[0] is CpgError.LIBRARY
    assert bus.daemons[1].receive(0, b"") == []
    assert bus.daemons[1].shutdown(0) == []


def test_membership_change_restarts_sync() -> None:
    bus = joined_cluster()
    bus.form(1, 2)
    bus.visit(2)
    bus.visit(1)
    bus.visit(2)
    bus.clear_outputs()
    bus.form_and_sync(1, 2, 3)
    for node in (1, 2, 3):
        assert len(bus.outputs_of(node, SyncCompleted)) == 1
        assert bus.daemons[node].cpg.processes == bus.daemons[1].cpg.processes
    assert len(bus.daemons[1].cpg.processes) == 3


def test_barriers_of_an_old_ring_are_discarded() -> None:
    bus = CorosyncBus(THREE_NODE_CONF)
    bus.form(1, 2, 3)
    old = bus.daemons[1].sync.ring_id
    bus.form(1, 2, 3)
    bus.rings[2].trans_queue.insert(0, wire.PREFIX_SYNC + wire.SyncBarrier(old).encode())
    bus.rotate(1, 2, 3)
    assert "debug SYNC barrier for old ring - discarding" in bus.log_lines(1, "SYNC")
    assert "debug SYNC service build for old ring - discarding" in bus.log_lines(1, "SYNC")
    assert len(bus.outputs_of(1, SyncCompleted)) == 1


def test_full_send_queue_blocks_senders() -> None:
    bus = joined_cluster()
    daemon = bus.daemons[1]
    accepted = 0
    while daemon.cpg_mcast(0, 1, b"x")[0] is CpgError.OK:
        accepted += 1
        assert accepted < 100
    # The request that finds 18 free slots reaches 75%, because two of those slots are reserved.
    assert accepted == 45
    bus.visit(1)
    assert daemon.cpg_mcast(0, 1, b"x")[0] is CpgError.OK


@pytest.mark.parametrize(("queued", "level", "requests"), [(0, "LOW", 50), (27, "GOOD", 5), (40, "HIGH", 1)])
def test_a_fuller_send_queue_reads_fewer_requests_at_a_time(queued: int, level: str, requests: int) -> None:
    bus = joined_cluster()
    bus.rings[1].new_queue.extend([b""] * queued)
    flow = bus.daemons[1].flow
    flow.update_level()
    assert (flow.level.name, REQUESTS_PER_EVENT[flow.level]) == (level, requests)


def test_critical_queue_blocks_senders_until_recheck_finds_space() -> None:
    bus = joined_cluster()
    daemon = bus.daemons[1]
    bus.rings[1].new_queue.extend([b""] * 45)
    _, outputs = daemon.cpg_mcast(0, 1, b"x")
    assert daemon.flow.blocks_senders, "the reserved slot fills the queue to 75%"
    assert [output.level for output in outputs if isinstance(output, QueueLevelChanged)] == ["CRITICAL"]
    assert SetTimer(RECHECK_TIMER, 1_000_000) in outputs
    assert SetTimer(RECHECK_TIMER, 1_000_000) in daemon.expire(0, RECHECK_TIMER)
    del bus.rings[1].new_queue[2:]
    daemon.expire(0, RECHECK_TIMER)
    assert not daemon.flow.blocks_senders


def test_large_message_reaches_only_clients_that_got_first_fragment() -> None:
    bus = joined_cluster()
    for ring in bus.rings.values():
        ring.send_queue_size = 2974  # The queue has this size with small packets.
    bus.clear_outputs()
    payload = bytes(range(251)) * 9000
    assert bus.daemons[1].cpg_mcast(0, 1, payload)[0] is CpgError.OK
    sent = [decode_message(message)[1] for message in bus.rings[1].new_queue]
    parts = [message for message in sent if isinstance(message, wire.CpgPartialMcast)]
    assert [(part.part, len(part.fragment)) for part in parts] == [(1, 1047552), (2, 1047552), (3, 163896)]
    queue = bus.rings[1].new_queue
    rest = queue[1:]
    queue[1:] = []
    bus.visit(1)
    bus.daemons[3].cpg_join(0, 2, 333, GROUP)
    bus.visit(3)
    queue.extend(rest)
    bus.rotate(1, 2, 3)
    for node in (1, 2, 3):
        (delivered,) = bus.outputs_of(node, CpgDelivered)
        assert isinstance(delivered, CpgDelivered)
        assert (delivered.client, delivered.payload, delivered.nodeid, delivered.pid) == (1, payload, 1, 100)


def conf_with_version(text: str, version: int) -> CorosyncConf:
    return parse(text.replace("config_version: 9", f"config_version: {version}"), "corosync.conf")


def test_joining_node_with_old_config_version_exits() -> None:
    text = (DATA / "proxmox-5-nodes.conf").read_text()
    bus = CorosyncBus(conf_with_version(text, 9), [1, 2, 3])
    bus.form_and_sync(1, 2, 3)
    bus.conf = conf_with_version(text, 8)
    bus.boot(5)
    bus.form_and_sync(5)
    bus.clear_outputs()
    bus.form(1, 2, 3, 5)
    for _ in range(6):
        for node in (2, 3, 5, 1):
            bus.visit(node)
    assert bus.log_lines(5, "CMAP")[-1] == (
        "error CMAP Received config version (9) is different than my config version (8)! Exiting"
    )
    assert len(bus.outputs_of(5, DaemonExited)) == 1
    assert not bus.outputs_of(1, DaemonExited)


PARTITIONS = st.lists(
    st.lists(st.integers(0, 2), min_size=5, max_size=5), min_size=1, max_size=6
)  # Each step lists the partition of every node.


@pytest.mark.slow
@settings(max_examples=60 if IS_NIGHTLY else 15)
@given(PARTITIONS, st.data())
def test_views_agree_after_any_sequence_of_partitions(steps: list[list[int]], data: st.DataObject) -> None:
    """Check invariants 36 (equal process lists), 37 (consistent confchgs), and 38 (one quorum)."""
    bus = CorosyncBus(FIVE_NODE_CONF)
    nodes = (1, 2, 3, 5, 7)
    bus.form_and_sync(*nodes)
    for node in nodes:
        for client in (1, 2):
            bus.daemons[node].cpg_join(0, client, 100 * node + client, ("left", "right")[client - 1])
    bus.rotate(*nodes)
    for sides in [*steps, [0] * 5]:
        partitions = [[node for node, side in zip(nodes, sides, strict=True) if side == number] for number in range(3)]
        for partition in filter(None, partitions):
            if data.draw(st.booleans()):  # This membership fails before its sync completes.
                bus.form(*partition)
                for _ in range(data.draw(st.integers(0, 4))):
                    bus.visit(data.draw(st.sampled_from(partition)))
            bus.form_and_sync(*partition)
            lists = [bus.daemons[node].cpg.processes for node in partition]
            assert all(processes == lists[0] for processes in lists)
            assert {process.nodeid for process in lists[0]} == set(partition)
            assert len({bus.daemons[node].votequorum.quorate for node in partition}) == 1
        assert sum(bus.daemons[partition[0]].votequorum.quorate for partition in partitions if partition) <= 1
    for node in nodes:
        for client in (1, 2):
            assert_confchgs_are_consistent(
                [event for event in bus.outputs_of(node, CpgConfchg) if event.client == client]
            )  # type: ignore[attr-defined]


def assert_confchgs_are_consistent(events: list[CpgConfchg]) -> None:
    members: set[tuple[int, int]] = set()
    for event in events:
        left = {(member.nodeid, member.pid) for member in event.left}
        joined = {(member.nodeid, member.pid) for member in event.joined}
        if members:  # The first event establishes the initial members.
            assert set(members_of(event)) == (members - left) | joined
        members = set(members_of(event))
