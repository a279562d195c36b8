"""Tests what the rack and the trail show while the user steps through a write, a stall, and a resync."""

import re
from dataclasses import replace
from itertools import pairwise

import pytest

from tests.session.tour import VIEW_SIZES, Frame, Tour, read_scene, start
from tests.views.cluster.rack_reader import DrawnRack
from totemviz.events.events import NO_CAUSE
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State, Status
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.model.state.queries.durability import is_overwritten
from totemviz.model.state.queries.followed_writes import list_recent_writes
from totemviz.model.state.records.writes import WriteStage
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture, resolve_layers
from totemviz.model.steps.step import Step, StepKind
from totemviz.session.actions import apply_actions_job, show_actions
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.tui.faults.suggested_write import suggest_write
from totemviz.units import SECOND, US, Duration
from totemviz.views.cluster.rack.boxes import CACHE, DISK, HA, PMXCFS
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

OLD = "cores: 2"
NEW = "cores: 4"
ERASED = "RAM erased"
STALL = do.StallDisk(node=3, duration=Duration(30 * SECOND), keep_wal=True)


def draw_racks(tour: Tour) -> list[DrawnRack]:
    return [DrawnRack(read_scene(tour), size) for size in VIEW_SIZES]


def read_values(tour: Tour, nodeid: int) -> tuple[str, ...]:
    return tuple(value.wordings[0] for value in read_scene(tour).nodes[nodeid].values)


def write(tour: Tour, nodeid: int) -> None:
    tour.act(suggest_write(tour.session.cursor.state, nodeid))


def step_to(tour: Tour, goal: StepKind | State) -> Frame:
    for _ in range(30):
        tour.forward()
        step = tour.frames[-1].step
        if goal in (step.kind, *(span.state for span in step.spans)):
            return tour.frames[-1]
    raise AssertionError(f"no step for {goal}")


def step_to_stage(tour: Tour, stage: WriteStage, nodeid: int) -> None:
    for _ in range(30):
        tour.forward()
        record = tour.session.cursor.state.write_step
        if record is not None and (record.stage, record.node) == (stage, nodeid):
            return
    raise AssertionError(f"no step for {stage} on node {nodeid}")


def step_to_ok(tour: Tour) -> None:
    while any(each.finished_ns < 0 for each in tour.session.cursor.state.writes.values()):
        tour.forward()


@pytest.mark.parametrize(
    ("model", "at_ok"),
    [("measured", (NEW, NEW, OLD)), pytest.param("article", (NEW, NEW, NEW), marks=pytest.mark.slow)],
)
def test_new_value_moves_one_box_at_a_time(model: str, at_ok: tuple[str, ...]) -> None:
    tour = start(Picture.RACK, host_model=model)
    write(tour, 2)
    seen = {}
    while not tour.stepper.is_at_outcome:
        (progress,) = tour.session.cursor.state.writes.values()
        seen.setdefault(progress.finished_ns >= 0, []).append(read_values(tour, 2))
        tour.forward()
    assert seen[True][0] == at_ok
    distinct = list(dict.fromkeys(seen[False] + seen[True]))
    assert distinct == [(OLD, OLD, OLD), (NEW, OLD, OLD), (NEW, NEW, OLD), (NEW, NEW, NEW)]


@pytest.mark.slow
def test_power_cut_on_all_nodes_is_one_step_that_leaves_only_the_old_value() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    step_to_ok(tour)
    tour.forward()
    show_actions(tour.stepper, run_job(apply_actions_job(tour.session, [do.CutPower(node=each) for each in (1, 2, 3)])))
    assert [span.node for span in tour.stepper.step.spans] == [1, 2, 3]
    assert {read_values(tour, nodeid) for nodeid in (1, 2, 3)} == {(ERASED, ERASED, OLD)}
    assert read_scene(tour).nodes[1].client.state.kind == "client_ok"


@pytest.mark.slow
def test_write_that_is_still_in_flight_survives_a_reboot_of_its_writer() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    step_to_ok(tour)
    tour.act(do.CutPower(node=1))
    tour.act(do.StartNode(node=1))
    tour.session.advance(15 * SECOND)
    assert read_values(tour, 1)[0] == NEW
    assert State.WRITE_LOST not in {span.state for span in tour.session.cursor.state.spans}


@pytest.mark.slow
def test_only_the_earlier_of_two_writes_is_overwritten() -> None:
    tour = start(Picture.RACK, ha=False)
    for node in (1, 2):
        write(tour, node)
        tour.session.advance(SECOND)
    state = tour.session.cursor.state
    later, earlier = list_recent_writes(state)
    assert all(is_overwritten(state, earlier, node) for node in state.nodes)
    assert not any(is_overwritten(state, later, node) for node in state.nodes)


@pytest.mark.slow
def test_stall_blocks_a_write_to_the_log_while_the_token_moves_and_messages_queue_up() -> None:
    tour = start(Picture.RACK)
    tour.act(STALL)
    blocked = step_to(tour, State.PMXCFS_BLOCKED)
    assert "config.db-wal" in blocked.headline[0]
    assert all("write" in rack.read_label(3, "call_waits") for rack in draw_racks(tour))
    assert not any("fsync" in picture for picture in blocked.pictures)
    step_to(tour, StepKind.UNAFFECTED_TOKEN)
    assert read_scene(tour).nodes[3].has_turn
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 1)
    while NEW not in read_scene(tour).nodes[3].cpg.chip.wordings[0]:
        tour.forward()
    assert [read_values(tour, nodeid)[0] for nodeid in (1, 3)] == [NEW, OLD]
    assert all(rack.find(3, State.WATCHDOG_OVERDUE) for rack in draw_racks(tour)), "a write doesn't hide the countdown"
    assert all(rack.read_label(3, "change") == NEW for rack in draw_racks(tour))
    assert [step.kind for step in tour.steps].count(StepKind.UNAFFECTED_TOKEN) == 1


@pytest.mark.slow
def test_stall_in_the_article_model_blocks_an_fsync_and_the_token() -> None:
    tour = start(Picture.RACK, host_model="article")
    tour.act(STALL)
    assert all("fsync" in picture for picture in step_to(tour, State.TOKEN_STUCK).pictures)
    assert StepKind.UNAFFECTED_TOKEN not in {step.kind for step in tour.steps}
    assert not any("keeps moving" in picture for frame in tour.frames for picture in frame.pictures)
    expected = "disk", "fsync", "pmxcfs", "corosync", "token"
    assert all(part in crumb.text for part, crumb in zip(expected, read_scene(tour).trail, strict=True))


@pytest.mark.slow
@pytest.mark.parametrize("picture", [Picture.RING, pytest.param(Picture.RACK, marks=pytest.mark.nightly)])
def test_trail_is_drawn_at_every_step_of_a_fault_and_starts_at_its_root(picture: Picture) -> None:
    tour = start(picture)
    tour.act(do.CutLinks(nodes=(3,)))
    trails = []
    for _ in range(11):  # These steps lead up to the new membership, whose trail lists its phases instead.
        tour.forward()
        trail = read_scene(tour).trail
        assert all(trail[0].text in each for each in tour.frames[-1].pictures)
        trails.append([crumb.text for crumb in trail])
    assert {trail[0] for trail in trails} == {"C isolated"}
    assert sum(before != after for before, after in pairwise(trails)) >= 6


@pytest.mark.slow
@pytest.mark.parametrize(
    ("node", "keep_qnetd", "root", "loser"),
    [
        pytest.param(1, True, "network split", "B", marks=pytest.mark.nightly),
        pytest.param(2, True, "network split", "B", marks=pytest.mark.nightly),
        pytest.param(1, False, "A isolated", "A", marks=pytest.mark.nightly),
        (2, False, "B isolated", "B"),
    ],
)
def test_trail_calls_a_node_isolated_only_if_it_loses_the_qnetd_host_too(
    node: int, keep_qnetd: bool, root: str, loser: str
) -> None:
    tour = start(Picture.RACK, nodes=2, qdevice=True)
    tour.act(do.CutLinks(nodes=(node,), keep_qnetd=keep_qnetd))
    step_to(tour, State.NO_QUORUM)
    trail = read_scene(tour).trail
    assert (trail[0].text, trail[-1].text) == (root, f"{loser} no quorum")
    assert re.findall(r"\d+", tour.stepper.headline[-1]) == ["1", "3", "2"], "the votes, their total, and the quorum"
    scene = read_scene(tour)
    isolated = [nodeid for nodeid, each in scene.nodes.items() if each.link.kind == State.ISOLATED]
    cut_off = [nodeid for nodeid, each in scene.nodes.items() if each.qdevice.kind == State.QNETD_UNREACHABLE]
    assert isolated == cut_off == ([] if keep_qnetd else [node])
    step_to(tour, State.AWAITING_QUORUM)
    is_reachable = not any(each.qdevice.kind == State.QNETD_UNREACHABLE for each in read_scene(tour).nodes.values())
    assert is_reachable == keep_qnetd, "after the reboot"


@pytest.mark.slow
@pytest.mark.parametrize(("count", "away"), [(3, 1), pytest.param(5, 4, marks=pytest.mark.nightly)])
def test_resync_compares_versions_chooses_a_leader_and_sends_the_value(count: int, away: int) -> None:
    tour = start(Picture.RACK, nodes=count)
    tour.act(do.CutLinks(nodes=(away,)))
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 2)
    step_to_ok(tour)
    tour.act(do.RestoreLinks())
    stages = []
    for _ in range(4):
        step_to(tour, StepKind.SYNC)
        scene = read_scene(tour)
        leaders = [nodeid for nodeid, node in scene.nodes.items() if "leader" in node.version.wordings[0]]
        is_value_sent = any(NEW in packet.label.wordings[0] for packet in scene.packets)
        stages.append((leaders, is_value_sent, read_values(tour, away)[0]))
        assert all(node.version for node in scene.nodes.values())
    leader = 2 if away == 1 else 1
    assert stages == [([], False, OLD), ([leader], False, OLD), ([leader], True, OLD), ([leader], False, NEW)]

    write(tour, 3)
    assert not any(node.version for node in read_scene(tour).nodes.values()), "the announced versions are outdated"
    assert read_scene(tour).trail[0].text.endswith("on C")


@pytest.mark.slow
@pytest.mark.parametrize(("process", "state"), [("pmxcfs", State.PMXCFS_SYNCING), ("corosync", State.COROSYNC_BLOCKED)])
def test_healthy_node_names_the_member_that_it_waits_for_and_the_trail_has_both_faults(
    process: str, state: State
) -> None:
    tour = start(Picture.RACK)
    tour.act(do.InjectDiskFault(node=3, fault="stuck"))
    step_to(tour, State.WATCHDOG_OVERDUE)
    tour.act(do.RestartService(node=2, process=process))
    frame = step_to(tour, state)
    assert any(f"{process} on C" in label.wordings[0] for label in read_scene(tour).nodes[1].labels)
    assert all(f"B {process} restarts" in picture for picture in frame.pictures)
    assert "C disk hangs" in frame.pictures[-1]


@pytest.mark.slow
@pytest.mark.parametrize("picture", [pytest.param(Picture.RING, marks=pytest.mark.nightly), Picture.RACK])
def test_direct_cause_is_visible_beside_two_broken_guarantees(picture: Picture) -> None:
    tour = start(picture, nodes=2)
    tour.act(do.CutLinks(nodes=(2,)))
    step_to(tour, State.WATCHDOG_OVERDUE)
    for nodeid in 1, 2:
        tour.act(do.SetExpectedVotes(node=nodeid, votes=1))
    frame = step_to(tour, State.GUEST_TWICE)
    line = frame.pictures[0].rstrip().splitlines()[-1]
    assert line.count("✕") == 2
    assert frame.trail[-2].text in line


@pytest.mark.slow
def test_trail_follows_the_write_that_the_step_is_about() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    write(tour, 2)
    state = tour.session.cursor.state
    writers = set()
    while any(each.finished_ns < 0 for each in state.writes.values()):
        tour.forward()
        state = tour.session.cursor.state
        if state.write_step is not None:
            writer = "AB"[state.writes[state.write_step.write].node - 1]
            assert read_scene(tour).trail[0].text.endswith(writer)
            writers.add(writer)
        elif state.nodes[state.token.node].queue:
            assert read_scene(tour).trail[0].text.endswith("AB"[state.token.node - 1])
    assert writers == {"A", "B"}


@pytest.mark.slow
def test_trail_and_rack_show_a_dropped_copy_of_a_write() -> None:
    tour = start(Picture.RACK)
    tour.act(do.DropMessage(target=2))
    write(tour, 1)
    step_to_ok(tour)
    assert any("lost" in crumb.text and "B" in crumb.text for crumb in read_scene(tour).trail)
    for rack in draw_racks(tour):
        assert "lost" in rack.read_network(2)
        assert NEW in rack.read_network(3)


@pytest.mark.slow
def test_later_fsyncs_of_a_lying_disk_are_not_steps_of_the_write() -> None:
    tour = start(Picture.RACK, host_model="article")
    tour.act(do.InjectDiskFault(node=1, fault="lies"))
    write(tour, 1)
    tour.finish(25)


@pytest.mark.slow
def test_network_fault_without_a_write_replaces_the_storage_with_ha_and_then_moves_no_box() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    layouts = [rack.layout for rack in draw_racks(tour)]
    picture = step_to(tour, State.WATCHDOG_OVERDUE).pictures[0]
    assert OLD in tour.frames[0].pictures[0] and OLD not in picture
    assert all("watchdog" in rack.read_box(3, "HA") for rack in draw_racks(tour))
    assert [rack.layout for rack in draw_racks(tour)] == layouts


@pytest.mark.slow
def test_recording_shows_no_value_in_a_blocked_pmxcfs_and_no_page_cache() -> None:
    tour = Tour(Stepper(find_recording("one-disk-fences-all").open_session(), PICTURE_LAYERS[Picture.RACK]))
    frame = step_to(tour, State.PMXCFS_SYNCING)
    assert [bool(node.values.memory) for node in read_scene(tour).nodes.values()] == [True, True, False]
    assert all("waits for" in picture and "cache" not in picture for picture in frame.pictures)
    for picture in step_to(tour, State.WATCHDOG_OVERDUE).pictures + step_to(tour, State.WATCHDOG_OVERDUE).pictures:
        trail = picture.rstrip().splitlines()[-1]
        assert "pve" in trail.rpartition("…")[2], "an omission must not hide whose watchdog it is"
    step_to(tour, State.FENCED)
    assert not read_scene(tour).nodes[3].values.memory


@pytest.mark.slow
def test_trail_of_a_failed_write_ends_with_the_failure() -> None:
    tour = start(Picture.RACK)
    tour.act(do.InjectDiskFault(node=3, fault="full"))
    write(tour, 3)
    next(step for step in tour.stepper.iter_steps() if step.spans and step.spans[0].state is State.WRITE_FAILED)
    *causes, last = read_scene(tour).trail
    assert "write" in last.text and len(causes) > 1


@pytest.mark.slow
def test_trail_of_a_flush_does_not_end_with_the_earlier_failure_of_the_client() -> None:
    tour = start(Picture.RACK, ha=False)
    write(tour, 1)
    step_to_stage(tour, WriteStage.CACHED, 1)
    tour.act(do.CutPower(node=1))
    step_to_stage(tour, WriteStage.DURABLE, 3)
    assert read_scene(tour).trail[-1].severity is Severity.HEALTHY


@pytest.mark.slow
def test_lost_token_is_not_said_to_move_during_a_stall() -> None:
    tour = start(Picture.RACK)
    tour.act(STALL)
    step_to(tour, StepKind.UNAFFECTED_TOKEN)
    tour.act(do.DropToken())
    assert not any("keeps moving" in picture for picture in step_to(tour, State.TOKEN_LOST).pictures)


@pytest.mark.slow
def test_different_versions_do_not_hide_a_stalled_synchronization() -> None:
    tour = start(Picture.RACK)
    tour.act(do.InjectDiskFault(node=3, fault="stuck"))
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 1)
    tour.forward()
    tour.act(do.KillProcess(node=2, process="pmxcfs"))
    step_to(tour, State.PMXCFS_SYNCING)
    tour.forward()
    for rack in draw_racks(tour):
        assert all("C" in rack.read_label(nodeid, State.PMXCFS_SYNCING) for nodeid in (1, 2))
    tour.session.advance(SECOND)
    assert "disk" in read_scene(tour).trail[0].text

    write(tour, 2)
    step_to_stage(tour, WriteStage.DELIVERED, 3)
    assert "other nodes" not in " ".join(tour.frames[-1].headline), "they do wait for C now"


@pytest.mark.slow
def test_stall_without_a_write_shows_neither_values_nor_the_page_cache() -> None:
    tour = start(Picture.RACK, host_model="article")
    tour.act(do.StallDisk(node=3, duration=Duration(2 * SECOND)))
    tour.finish(15)
    assert not any(OLD in picture for frame in tour.frames[1:] for picture in frame.pictures)
    assert not any("cache" in picture for frame in tour.frames[1:] for picture in frame.pictures)


@pytest.mark.slow
def test_ha_takes_the_place_of_the_page_cache_in_a_write_during_a_network_fault() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 1)
    step_to_ok(tour)
    for rack in draw_racks(tour):
        assert "watchdog" in rack.read_box(3, "HA")
        assert NEW in rack.read_box(1, "pmxcfs")
        assert not rack.read_box(1, "page cache")


def test_trail_of_a_rejoin_follows_the_return_of_the_node() -> None:
    tour = Tour(Stepper(find_recording("lost-write").open_session(), PICTURE_LAYERS[Picture.RACK]))
    step_to(tour, State.REMOVED)
    assert step_to(tour, State.REMOVED).step.kind is StepKind.ENDS
    assert [crumb.severity for crumb in read_scene(tour).trail[-2:]] == [Severity.HEALTHY] * 2
    step_to(tour, State.TREE_REPLACED)
    assert "101.conf" in tour.frames[-2].headline[1], "the leader sends its files before they are adopted"


@pytest.mark.slow
def test_pmxcfs_that_is_stopping_has_no_value() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    step_to_ok(tour)
    tour.forward()
    tour.act(do.RestartService(node=3, process="pmxcfs"))
    step_to(tour, State.PMXCFS_DOWN)
    assert not read_scene(tour).nodes[3].values.memory


@pytest.mark.slow
def test_late_fsync_is_shown_only_on_its_own_node() -> None:
    tour = start(Picture.RACK, host_model="article", ha=False)
    tour.act(STALL)
    write(tour, 1)
    step_to_stage(tour, WriteStage.DURABLE, 3)
    assert [node.fsync.caption.kind == "durable" for node in read_scene(tour).nodes.values()] == [False, False, True]


@pytest.mark.slow
def test_write_counts_as_durable_as_soon_as_the_disk_box_has_it() -> None:
    tour = start(Picture.RACK, ha=False, fault=("restart_service node=3 at=17s",))
    write(tour, 1)
    step_to_ok(tour)
    tour.forward()
    tour.act(do.StallDisk(node=3, duration=Duration(90 * SECOND)))
    for _ in range(14):
        tour.session.advance(10 * SECOND)
        (change,) = tour.session.cursor.state.writes[1].changes
        assert (3 in change.durable) == (read_values(tour, 3)[-1] == NEW)


@pytest.mark.slow
def test_failed_pmxcfs_does_not_remove_the_steps_of_the_other_nodes() -> None:
    tour = start(Picture.RACK)
    tour.act(do.InjectDiskFault(node=3, fault="full"))
    step_to(tour, State.PMXCFS_FAILED)
    write(tour, 1)
    step_to_stage(tour, WriteStage.CACHED, 2)


@pytest.mark.slow
def test_phone_shows_the_values_while_they_differ() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 1)
    step_to_ok(tour)
    rack = DrawnRack(read_scene(tour), (45, 25))
    assert NEW in rack.read_box(1, "pmxcfs")
    assert OLD in rack.read_box(3, "pmxcfs")


@pytest.mark.slow
def test_delayed_copy_is_marked() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    step_to_stage(tour, WriteStage.SENT, 1)
    (packet,) = read_scene(tour).packets
    tour.act(do.DelayPacket(sent_event=packet.event_id, target=2, duration=Duration(SECOND)))
    tour.session.advance(70 * US)
    (delayed,) = read_scene(tour).packets
    assert delayed.targets == (2,) and "delayed" in delayed.label.wordings[0]


def kill_pmxcfs_on_a_while_b_is_blocked() -> Tour:
    tour = start(Picture.RACK, nodes=4)
    tour.act(do.StallDisk(node=2, duration=Duration(20 * SECOND), keep_wal=True))
    tour.forward()
    write(tour, 4)
    step_to_ok(tour)
    tour.act(do.KillProcess(node=1, process="pmxcfs"))
    return tour


def list_named_nodes(tour: Tour) -> list[str]:
    """Return the letters of the nodes in each entry of the trail."""
    return ["".join(re.findall(r"\b[A-D]\b", crumb.text)) for crumb in read_scene(tour).trail]


@pytest.mark.slow
def test_trail_of_the_moving_token_ignores_a_later_fault_on_another_node() -> None:
    tour = kill_pmxcfs_on_a_while_b_is_blocked()
    step_to(tour, StepKind.UNAFFECTED_TOKEN)
    assert list_named_nodes(tour) == ["B", "B", ""]


@pytest.mark.slow
def test_recovery_of_two_nodes_is_not_credited_to_a_cause_of_only_one() -> None:
    tour = kill_pmxcfs_on_a_while_b_is_blocked()
    step_to(tour, StepKind.SYNC)
    frame = step_to(tour, State.WATCHDOG_OVERDUE)
    assert (frame.step.kind, frame.highlighted) == (StepKind.ENDS, [2, 4])
    assert list_named_nodes(tour) == ["B", "B", "B", "BD"]
    assert "pmxcfs on D" not in " ".join(frame.headline)


@pytest.mark.slow
def test_trail_has_one_entry_for_a_state_that_follows_from_itself() -> None:
    tour = start(Picture.RACK)
    session = tour.session
    for peers in (2, 3), (3,):
        status = Status(Part.KNET, State.KNET_RECONNECTING, peers=peers)
        session.cursor.move_to(session.timeline.append(session.now_ns, 1, NO_CAUSE, status))
    span = session.cursor.state.spans.get_current(1, Part.KNET)
    assert span.causes
    context = RenderContext(session, session.now_ns, latest_step=Step(session.moment, StepKind.BEGINS, (span,)))
    assert len(build_scene(context, tour.stepper.layers).trail) == 1


@pytest.mark.slow
def test_resync_mentions_a_name_once_even_if_two_directories_have_it() -> None:
    tour = start(Picture.RACK, ha=False)
    tour.act(do.KillPermanently(node=3, process="pmxcfs"))
    for path in "nodes/pve1/notes", "nodes/pve2/notes", "plans":
        tour.act(do.MakeDirectory(node=1, path=path))
        tour.session.advance(SECOND // 10)
    tour.act(do.StartNode(node=3))
    *_, sent = (step_to(tour, StepKind.SYNC) for _ in range(3))
    assert re.findall("notes|plans", " ".join(sent.headline)) == ["notes", "plans"]


@pytest.mark.slow
def test_ha_is_hidden_during_a_write_and_returns_with_the_next_action() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    assert not any("HA" in rack.read_server(1) for rack in draw_racks(tour))
    step_to_ok(tour)
    tour.act(do.StallDisk(node=3, duration=Duration(SECOND)))
    assert all("HA master" in rack.read_server(1) for rack in draw_racks(tour))


@pytest.mark.slow
def test_boxes_stay_in_place_for_a_power_cut_after_a_flushed_write() -> None:
    tour = start(Picture.RACK)
    small, large = draw_racks(tour)
    write(tour, 1)
    tour.finish(20)
    tour.act(do.CutPower(node=1))
    small_after, large_after = draw_racks(tour)
    assert replace(small_after.layout, omitted=small.layout.omitted) == small.layout
    # A wide rack makes room for HA, but only once.
    assert list(large_after.layout.servers[1].boxes) == [*large.layout.servers[1].boxes, HA]
    for _ in range(4):
        for rack, first in zip(draw_racks(tour), (small_after, large_after), strict=True):
            assert rack.layout == first.layout
            values = [rack.read_box(1, term) for term in ("pmxcfs", "page cache", "disk")]
            assert values == [f"pmxcfs {ERASED}", f"page cache {ERASED}", f"disk {NEW}"]
        tour.forward()


@pytest.mark.slow
def test_line_of_a_stall_leads_from_pmxcfs_through_the_page_cache_to_the_disk() -> None:
    tour = start(Picture.RACK, host_model="article")
    tour.act(STALL)
    step_to(tour, State.PMXCFS_BLOCKED)
    scene = build_scene(RenderContext(tour.session, tour.session.cursor_time_ns), resolve_layers(["client", "disk"]))
    for size in VIEW_SIZES:
        rack = DrawnRack(scene, size)
        server = rack.layout.servers[3]
        line = rack.canvas.get_text(server.wire_y)
        for left, right in pairwise(map(server.find_box, (PMXCFS, CACHE, DISK))):
            assert re.fullmatch("━*▶", line[left.right : right.x]), line


@pytest.mark.slow
def test_client_keeps_its_ok_after_its_node_loses_power() -> None:
    tour = start(Picture.RACK)
    write(tour, 1)
    step_to_ok(tour)
    tour.act(do.CutPower(node=1))
    for _ in range(4):
        for rack in draw_racks(tour):
            assert bool(rack.find(1, "client_ok")) == any(read_scene(tour).nodes[1].client)
        tour.forward()


@pytest.mark.slow
def test_refused_write_stays_marked_as_failed_beside_the_wire_of_ha() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    step_to(tour, State.WATCHDOG_OVERDUE)
    write(tour, 3)
    step_to(tour, State.WATCHDOG_EXPIRED)
    assert all("✕" in rack.read_label(3, "client_failed") for rack in draw_racks(tour))


@pytest.mark.slow
def test_temporary_file_of_a_save_stays_visible_when_it_gets_its_content() -> None:
    tour = start(Picture.RACK)
    tour.act(do.WriteFile(node=1, path="datacenter.cfg", content="keyboard: en-us\n"))
    while not read_scene(tour).nodes[1].pmxcfs.content.solid:
        tour.forward()
    assert all("temp" in rack.read_box(1, "pmxcfs") for rack in draw_racks(tour))


@pytest.mark.slow
def test_new_disk_is_named_in_its_box() -> None:
    tour = start(Picture.RACK)
    tour.act(do.SetDiskProfile(node=3, profile="usb-stick"))
    tour.forward()
    assert all("USB" in rack.read_box(3, "disk") for rack in draw_racks(tour))


@pytest.mark.slow
def test_long_key_is_wrapped_instead_of_shortened() -> None:
    tour = start(Picture.RACK)
    tour.act(do.WriteFile(node=1, path="datacenter.cfg", content="keyboard: en-us\n"))
    step_to_ok(tour)
    assert "keyboard: en-us" in DrawnRack(read_scene(tour), (80, 19)).read_box(1, "pmxcfs")


@pytest.mark.slow
def test_phone_shows_the_disk() -> None:
    tour = start(Picture.RACK)
    tour.act(STALL)
    assert "stalls" in DrawnRack(read_scene(tour), (44, 26)).read_box(3, "disk")


@pytest.mark.slow
def test_master_lights_up_when_it_waits_for_a_lock() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutPower(node=3))
    frame = step_to(tour, State.AWAITING_LOCK)
    nodes = tour.session.cursor.state.nodes
    assert [nodes[nodeid].crm_state for nodeid in frame.highlighted] == ["master"]
    assert not any(rack.find(1, "lock_held") for rack in draw_racks(tour)), "its own lock would be confusing"


@pytest.mark.slow
@pytest.mark.parametrize(("nodeids", "walls"), [((3, 4), ((2, 3),)), ((2,), ((1, 2), (2, 3))), ((1, 3), ())])
def test_walls_enclose_whole_partitions(nodeids: tuple[int, ...], walls: tuple[tuple[int, int], ...]) -> None:
    tour = start(Picture.RACK, nodes=4, ha=False)
    tour.act(do.CutLinks(nodes=nodeids))
    assert read_scene(tour).splits == walls


@pytest.mark.nightly
def test_narrow_loop_of_a_large_cluster_shows_its_votes() -> None:
    tour = start(Picture.RACK, nodes=16, ha=False)
    tour.act(do.CutLinks(nodes=tuple(range(9, 17))))
    step_to(tour, State.NO_QUORUM)
    rack = DrawnRack(read_scene(tour), (80, 19))
    assert re.search(r"8\D+16 +votes", " ".join(map(rack.read_network, range(1, 9))))


def test_second_section_of_a_loop_names_its_members() -> None:
    tour = start(Picture.RACK, nodes=4, ha=False)
    tour.act(do.CutLinks(nodes=(2, 3)))
    step_to(tour, State.NO_QUORUM)
    rack = DrawnRack(read_scene(tour), (120, 35))
    assert [rack.read_label(nodeid, "members") for nodeid in range(1, 5)] == ["", "", "", "A and D"]


@pytest.mark.slow
def test_needed_votes_are_omitted_if_they_do_not_decide() -> None:
    tour = start(Picture.RACK, ha=False, without=("quorum",))
    tour.act(do.CutLinks(nodes=(1,)))
    step_to(tour, State.SPLIT_BRAIN)
    assert [label.kind for label in read_scene(tour).find_ring(1).vote_counts] == ["vote_count"]


@pytest.mark.slow
@pytest.mark.parametrize("is_crowded", [False, True])
def test_current_step_keeps_its_noun_in_a_small_terminal(is_crowded: bool) -> None:
    tour = start(Picture.RACK, host_model="article")
    tour.act(STALL)
    if is_crowded:
        write(tour, 3)
    step_to(tour, State.FSYNC_STALLED)
    assert all("fsync" in rack.read_label(3, State.FSYNC_STALLED) for rack in draw_racks(tour))


@pytest.mark.slow
def test_votes_are_counted_once_if_the_loop_is_too_narrow_for_them() -> None:
    tour = start(Picture.RACK, ha=False)
    write(tour, 2)
    step_to_ok(tour)
    tour.act(do.CutPower(node=3))
    tour.session.advance(10 * SECOND)
    rack = DrawnRack(read_scene(tour), (62, 19))
    assert len(re.findall(r"2( of |/)3", " ".join(each.text for each in rack.placed))) == 1
