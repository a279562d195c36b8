"""Tests the delivery log, the names of messages, and the watched line, in simulations and in a capture."""

from itertools import groupby

import pytest

from tests.model.state.runs import CROSSED, PATH, Run, at, lose_a_write, write
from tests.paths import TESTS
from tests.views.cluster.situations import open_files
from totemviz.events.events import UNKNOWN, Event
from totemviz.events.message_contents import Purpose
from totemviz.examples.recordings import find_recording
from totemviz.model.narration.message_text import describe_message, label_message
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus, Verdict, check_guarantees
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.model.state.records.deliveries import MAX_NOTABLE_DELIVERIES, Message
from totemviz.model.state.records.file_sync import FileSync, TreeVersion
from totemviz.model.state.records.watched_line import Presence, WatchedValue, choose_line
from totemviz.protocols.totem.effects import ConfigurationChange, PacketDelivered, RingId
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec, WatchSpec
from totemviz.views.cluster.queries.order_blocks import list_order_blocks
from totemviz.views.cluster.queries.order_table import Absence, OrderTable


def summarize(state: ClusterState, nodeid: int) -> list[str]:
    """Return a node's file changes and configurations, without the internal messages."""
    return [
        f"{item.sender}: {label_message(state, item.contents)[0]}"
        if isinstance(item, Message)
        else f"{'transitional' if item.is_transitional else 'regular'} {item.members}"
        for _, item in state.deliveries.list_deliveries(nodeid)
        if not isinstance(item, Message) or item.file_changes
    ]


@pytest.mark.slow
def test_log_has_the_real_order_of_each_node():
    run = Run(4, *CROSSED, without="total_order")
    assert summarize(run.state, 2)[-2:] == summarize(run.state, 1)[-2:][::-1]
    for nodeid in run.state.nodes:
        events = [event for event in run.world.timeline if event.node == nodeid]
        real = [(event.body.source, event.body.seq) for event in events if isinstance(event.body, PacketDelivered)]
        logged = [(item.sender, item.seq) for _, item in run.state.deliveries.list_deliveries(nodeid)[-20:]]
        assert logged == real[-20:]


@pytest.mark.slow
def test_user_messages_and_configurations_outlast_internal_messages():
    state = lose_a_write().state
    assert summarize(state, 2)[-5:] == [
        "1: clear 100.conf",
        "transitional (2, 3)",
        "regular (2, 3)",
        "transitional (2, 3)",
        "regular (1, 2, 3)",
    ]
    assert "1: memory: 2048" in summarize(state, 1)


@pytest.mark.slow
def test_every_internal_message_has_a_purpose():
    run = Run(18, do.CutPower(at=at(3), node=3), do.StartNode(at=at(10), node=3), ha=HaSpec((1,)))
    state = ClusterState()
    purposes = set()
    for event in run.world.timeline:
        state.apply(event)
        if isinstance(event.body, PacketDelivered):
            contents = state.deliveries.find_message(event.body.ring_id, event.body.seq).contents
            assert "a message" not in describe_message(contents)
            purposes |= {content.purpose for content in contents}
    assert Purpose.UNREADABLE not in purposes
    assert {Purpose.BARRIER, Purpose.SYNC_STATE, Purpose.SYNC_UPDATE, Purpose.STATUS_SYNC, Purpose.HA_LOCK} <= purposes


@pytest.mark.slow
def test_every_packet_of_a_large_write_names_its_file(snapshot):
    run = Run(4, do.WriteFile(at=at(3), node=2, path="big", content="first\n" + "x" * 100_000, replace=False))
    messages = [item for _, item in run.state.deliveries.list_deliveries(1)[-2:]]
    phrases = [phrase for phrase, _ in groupby(describe_message(message.contents) for message in messages)]
    assert phrases == snapshot


@pytest.mark.slow
@pytest.mark.parametrize(
    ("content", "text"),
    [("cores: 8\nmemory: 1024\n", "cores: 8"), ("cores: 8\nmemory: 1\n", "memory: 1"), ("hi", "hi")],
)
def test_watched_line_is_the_one_that_the_latest_write_changed(content, text):
    state = Run(4, do.WriteFile(at=at(3), node=2, path=PATH, content=content, replace=True)).state
    assert read_watched_value(state, 3) == WatchedValue(Presence.PRESENT, text, 2)


@pytest.mark.slow
def test_scenario_can_name_the_watched_line():
    other = do.WriteFile(at=at(3.5), node=2, path="notes")
    state = Run(4, write(3, 3, 4096), other, watch=WatchSpec("100.conf")).state
    assert read_watched_value(state, 1) == WatchedValue(Presence.PRESENT, "memory: 4096", 3)


@pytest.mark.slow
def test_watched_guest_is_found_after_it_moves():
    move = do.RenameFile(at=at(3), node=2, path=PATH, to=PATH.replace("pve1", "pve2"))
    assert read_watched_value(Run(4, move).state, 1).text == "memory: 1024"


def test_capture_shows_the_deliveries_and_the_written_line():
    directory = TESTS.parent / "lessons/recordings/one-write"
    session = open_files(directory / "pve1.pcap.gz", directory / "authkey")
    session.cursor.move_to(len(session.timeline) - 1)
    state = session.cursor.state
    for nodeid in state.nodes:
        assert read_watched_value(state, nodeid) == WatchedValue(Presence.PRESENT, "memory: 2048", 2)
        assert summarize(state, nodeid)[1:] == [
            "1: create temp file for 100.conf",
            "1: write temp file for 100.conf",
            "1: rename temp file to 100.conf",
            "2: create temp file for 101.conf",
            "2: temp file: memory: 2048",
            "2: rename temp file to 101.conf",
        ]


@pytest.mark.slow
def test_capture_shows_the_configurations_of_a_partition():
    session = open_files(TESTS / "recording/data/partition-pmxcfs-pve3.pcap.gz")
    session.cursor.move_to(len(session.timeline) - 1)
    assert summarize(session.cursor.state, 3)[-4:] == [
        "regular (3,)",
        "3: mkdir nodes",
        "transitional (3,)",
        "regular (1, 2, 3)",
    ]


@pytest.mark.parametrize(
    ("name", "final"), [("catch-up", ["memory: 2048"] * 3), ("recovery", ["", "memory: 4096", "memory: 4096"])]
)
def test_captured_value_follows_a_synchronization_and_a_recovery(name, final):
    session = find_recording(name).open_session()
    session.advance(at(60))
    state = session.cursor.state
    assert [read_watched_value(state, nodeid).text for nodeid in state.nodes] == final


@pytest.mark.slow
def test_merging_partitions_have_their_transitional_configurations_in_one_column():
    state = Run(15, do.CutLinks(at=at(3), nodes=(3,)), do.RestoreLinks(at=at(11))).state
    [block] = list_order_blocks(state)
    table = OrderTable(state, block)
    *_, transitional, _regular = (column for column in table.columns if not isinstance(column, Message))
    assert [table.get_cell(nodeid, transitional).members for nodeid in block.nodeids] == [(1, 2), (1, 2), (3,)]


def test_logs_that_name_an_older_ring_do_not_reorder_the_deliveries_of_a_capture():
    directory = find_recording("one-write").directory
    timeline = open_files(*directory.glob("*.pcap.gz"), directory / "authkey").timeline
    state = ClusterState()
    installed = None
    for event in timeline:
        state.apply(event)
        if installed is None and state.deliveries.latest_sent is not None:
            # This is what a debug line does if another node's log has reported the new membership a moment earlier.
            installed = state.latest_membership
            state.multicasts.install_ring(1, RingId(1, installed.ring_id.seq - 4), UNKNOWN)
            state.apply(Event(event.id, event.time_ns, 1, -1, installed, inferred=True))
            state.multicasts.install_ring(1, installed.ring_id, UNKNOWN)
    [block] = list_order_blocks(state)
    table = OrderTable(state, block)
    messages = [column for column in table.columns if isinstance(column, Message)]
    assert messages
    assert all(table.get_cell(1, column) in (column, Absence.UNKNOWN) for column in messages)


@pytest.mark.slow
def test_files_with_the_same_content_in_an_older_version_are_not_the_same():
    pause = do.PauseProcess(at=at(3), node=3, process="pmxcfs", duration=at(9))
    state = Run(5, write(2.5, 1, 2048), pause, write(4, 1, 2048)).state
    assert check_guarantees(state)[Guarantee.SAME_FILES] == Verdict(GuaranteeStatus.PENDING, (3,))


@pytest.mark.parametrize(
    ("old", "new", "lines"),
    [
        (b"dir: a\n\tpath /a\n", b"dir: a\n\tpath /b\n", ("path /a", "path /b")),
        (b"dir: a\npath /a\ndir: b\npath /b", b"dir: a\npath /a\ndir: b\npath /c", ("path /b", "path /c")),
        (b"user:a:\nuser:c:", b"user:a:\nuser:b:\nuser:c:", ("user:c:", "user:b:")),
        (b"cores: 2\nonboot: 1", b"cores: 2", ("onboot: 1", "onboot: 1 removed")),
        (b"A=1\nB=2", b"A=1\nB=3", ("B=2", "B=3")),
    ],
)
def test_watched_line_shows_the_change_in_any_format(old, new, lines):
    line = choose_line("file", old, new, "memory")
    assert (format_value(line.select(old)), format_value(line.select(new))) == lines


@pytest.mark.slow
def test_same_files_is_pending_if_an_online_node_without_pmxcfs_misses_a_write():
    kill = do.KillPermanently(at=at(3), node=3, process="pmxcfs")
    write = do.WriteFile(at=at(3.4), node=1)
    assert check_guarantees(Run(4, kill).state)[Guarantee.SAME_FILES].status is GuaranteeStatus.HOLDING
    assert check_guarantees(Run(4, kill, write).state)[Guarantee.SAME_FILES] == Verdict(GuaranteeStatus.PENDING, (3,))
    state = Run(4, kill, write, do.CutPower(at=at(3.5), node=3)).state
    assert check_guarantees(state)[Guarantee.SAME_FILES].status is GuaranteeStatus.HOLDING


@pytest.mark.slow
def test_same_files_holds_if_pmxcfs_has_stopped_everywhere_with_the_same_version():
    kills = (do.KillPermanently(at=at(3), node=nodeid, process="pmxcfs") for nodeid in (1, 2, 3))
    assert Run(4, *kills).verdicts[Guarantee.SAME_FILES].status is GuaranteeStatus.HOLDING


@pytest.mark.slow
def test_same_files_is_pending_if_only_offline_nodes_have_the_newest_files():
    cuts = (do.CutPower(at=at(50), node=nodeid) for nodeid in (1, 2))
    run = Run(51, do.CutLinks(at=at(3), nodes=(3,)), write(13, 1, 4096), *cuts)
    assert run.verdicts[Guarantee.SAME_FILES] == Verdict(GuaranteeStatus.PENDING, (1, 2))


@pytest.mark.slow
def test_a_write_that_half_of_the_votes_have_is_not_at_risk():
    cuts = do.CutPower(at=at(3), node=4), do.CutPower(at=at(16), node=3)
    run = Run(
        30,
        do.KillPermanently(at=at(3), node=3, process="pmxcfs"),
        write(15, 1, 4096),
        *cuts,
        cluster=ClusterSpec(nodes=4),
    )
    assert run.state.writes[2].changes[-1].applied.keys() == {1, 2} and not run.state.nodes[1].quorate
    assert run.verdicts[Guarantee.NOTHING_LOST].status is GuaranteeStatus.HOLDING


@pytest.mark.slow
def test_a_write_is_at_risk_if_the_other_half_has_lowered_the_expected_votes():
    kills = (do.KillPermanently(at=at(3), node=nodeid, process="pmxcfs") for nodeid in (3, 4))
    split = do.CutLinks(at=at(6), nodes=(3, 4)), do.SetExpectedVotes(at=at(20), node=3, votes=2)
    run = Run(21, *kills, write(5, 1, 4096), *split, cluster=ClusterSpec(nodes=4))
    assert run.state.nodes[3].quorate and not run.state.nodes[1].quorate
    assert run.verdicts[Guarantee.NOTHING_LOST].status is GuaranteeStatus.PENDING


@pytest.mark.slow
def test_only_a_full_log_has_forgotten_deliveries() -> None:
    assert Run(2.1).state.deliveries.find_oldest_notable(1) is None
    writes = do.WriteFile(at=at(2.1), node=1, count=MAX_NOTABLE_DELIVERIES, interval=at(0.002))
    assert Run(2.2, writes).state.deliveries.find_oldest_notable(1) is not None


def test_an_update_is_uncertain_only_if_the_mode_of_pmxcfs_is_unknown() -> None:
    state = Run(1).state
    versions = {1: TreeVersion(9, 0), 2: TreeVersion(5, 0)}
    sync = FileSync(state.deliveries.get_membership(1), (1, 2), versions, leader=1, finished_ns=0)
    node = state.nodes[2]
    node.dcdb_mode = "SYNCED"
    assert not sync.might_have_updated(node)
    node.dcdb_mode = ""
    assert sync.might_have_updated(node)


def test_only_the_messages_of_an_abandoned_ring_are_forgotten():
    deliveries = ClusterState().deliveries
    rings = {nodeid: RingId(nodeid, 4) for nodeid in (1, 2)}
    for nodeid, ring_id in rings.items():
        deliveries.record_configuration(nodeid, nodeid, ConfigurationChange(False, ring_id, (nodeid,), (), ()))
        deliveries.record_delivered(nodeid, PacketDelivered(ring_id, 1, nodeid, 0, 0), has_receiver=True)
    deliveries.remove_node(2)
    assert deliveries.find_message(rings[1], 1).sender == 1
    assert deliveries.find_message(rings[2], 1) is None
