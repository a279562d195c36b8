"""The pictures agree with the simulated cluster, and each check notices a picture that doesn't."""

from dataclasses import replace

import pytest

from tests.oracle.claims import check_groups
from tests.oracle.frames import iter_frames
from tests.oracle.packets import check_cuts, check_packets
from tests.oracle.runs import FRAME_CHECKS, find_mismatches, make_random_run
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.model.steps.layers import Picture
from totemviz.units import SECOND
from totemviz.views.cluster.scene import TokenMotion
from totemviz.views.cluster.scene_renderer import draw_scene


def step_through(nodes, *faults, picture=Picture.RING):
    options = ClusterOptions(nodes=nodes, ha=False, fault=tuple(f"{fault} at=5s" for fault in faults))
    return iter_frames(options, picture, 20 * SECOND)


def list_marked_links(scene, size):
    return {spot.link for spot in draw_scene(scene, *size).hotspots if spot.term == "partition" and spot.link}


@pytest.mark.slow
def test_joins_and_resent_tokens_are_lost_at_a_partition():
    lost_joins = set()
    resent_tokens = []
    for frame in step_through(5, "partition nodes=1,2"):
        assert [*check_packets(frame), *check_cuts(frame)] == []
        lost_joins |= {(packet.source, packet.targets) for packet in frame.scene.lost_packets if packet.seq < 0}
        if frame.scene.state.token.resends and frame.scene.state.token.status == "flying":
            resent_tokens += [ring.token.motion for ring in frame.scene.rings]
    assert {targets for source, targets in lost_joins if source <= 2} == {(3, 4, 5)}
    assert {targets for source, targets in lost_joins if source > 2} == {(1, 2)}
    assert set(resent_tokens) == {TokenMotion.LOST}


def test_a_join_to_a_node_without_power_is_lost():
    lost = {packet.targets for frame in step_through(3, "power_loss node=2") for packet in frame.scene.lost_packets}
    assert lost == {(2,)}


@pytest.mark.parametrize("size", [(80, 19), (120, 33)])
@pytest.mark.parametrize(
    ("nodes", "fault", "links"),
    [
        (5, "partition nodes=1,2", {(2, 3), (5, 1)}),
        (4, "fail_switch duration=9s", {(1, 2), (2, 3), (3, 4), (4, 1)}),
        (4, "partition nodes=1,3", {(1, 2), (2, 3), (3, 4), (1, 4)}),
        (4, "partition_one_way source=3 target=1", {(3, 1)}),
        (3, "power_loss node=2", set()),
    ],
)
def test_the_ring_marks_the_cuts(nodes, fault, links, size):
    assert list_marked_links(next(step_through(nodes, fault)).scene, size) == links


@pytest.mark.slow
def test_a_repaired_switch_leaves_only_the_other_cut():
    faults = "partition_one_way source=1 target=2", "fail_switch duration=9s"
    frames = step_through(3, *faults, picture=Picture.RACK)
    assert {frame.scene.cuts for frame in frames if frame.context.now_ns >= 14 * SECOND} == {frozenset({(1, 2)})}


def test_the_rack_draws_all_cuts_or_none():
    scene = next(step_through(4, "fail_switch duration=9s", picture=Picture.RACK)).scene
    assert {len(list_marked_links(scene, (80, height))) for height in range(10, 34)} == {0, 3}


def test_a_false_picture_is_noticed():
    frame = next(
        frame for frame in step_through(3, "partition nodes=3") if frame.scene.packets and frame.scene.lost_packets
    )
    scene = frame.scene
    assert list(check_packets(frame._replace(scene=replace(scene, packets=scene.lost_packets, lost_packets=()))))
    assert list(check_packets(frame._replace(scene=replace(scene, lost_packets=scene.packets))))
    assert len(list(check_cuts(frame._replace(scene=replace(scene, cuts=frozenset()))))) == 2
    assert list(check_cuts(frame._replace(scene=replace(scene, cuts=scene.cuts | {(1, 2)}))))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [10, 14])
def test_random_runs(seed):
    assert list(find_mismatches(make_random_run(seed, is_varied=True), FRAME_CHECKS)) == []


@pytest.mark.slow
def test_a_stale_commit_token_doesnt_speak_for_members_that_have_moved_on():
    assert list(find_mismatches(make_random_run(305, is_varied=True), [check_groups])) == []
