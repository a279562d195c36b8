"""Tests that the Cluster view of a recording marks the node that has the problem, and invents nothing."""

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_log
from tests.replay.recordings import DATA
from tests.replay.test_read_back import ISOLATION
from tests.replay.test_shown_facts import draw_cluster, open_logs, simulate
from tests.sim.runs import seconds
from tests.tui.cluster.situations import open_files
from tests.tui.cluster.test_wording import get_context
from totemviz.lessons.recordings import find_recording
from totemviz.narration.headline import render_headline
from totemviz.sim.interventions import CutPower
from totemviz.trace.events import NodeSilent
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import NodeScene
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.units import SECOND

NIC_DOWN = "10:00:59+00:00 pve2 kernel: e1000e 0000:00:1f.6 nic0: NIC Link is Down"


def build_cards(tmp_path: Path, lines: tuple[str, ...], time_s: float) -> dict[int, NodeScene]:
    session = open_log(tmp_path, *lines).open_session()
    session.cursor.seek_time(int(time_s * SECOND))
    return dict(build_scene(get_context(session)).nodes)


def test_node_whose_nic_failed_is_marked_and_its_peer_is_not(tmp_path: Path) -> None:
    lines = (line for line in ISOLATION if "host: 3" not in line)
    cards = build_cards(tmp_path, (*lines, NIC_DOWN), 61)
    assert (cards[2].status.wordings[0], cards[2].link.wordings[0]) == ("NIC is down", "✕ no link to pve1")
    assert cards[1].status.kind == "assumed_id"
    assert not cards[1].link


def test_unknown_ring_id_is_left_out(tmp_path: Path) -> None:
    assert build_cards(tmp_path, ISOLATION, 61)[3].corosync.content.wordings == ("3 members",)


def test_rows_about_which_the_logs_say_nothing_are_hidden(tmp_path: Path) -> None:
    session = open_log(tmp_path, *ISOLATION).open_session()
    session.cursor.seek_time(SECOND)
    assert Layer.PMXCFS not in build_scene(get_context(session)).layers
    session.cursor.move_to(len(session.timeline) - 1)
    assert build_scene(get_context(session)).nodes[2].pmxcfs.state.kind == "pmxcfs_read_only"
    assert Layer.PMXCFS in build_scene(get_context(session)).layers


@pytest.mark.slow
def test_blocked_pmxcfs_is_marked_in_a_capture() -> None:
    session = find_recording("hung-disk").open_session()
    session.advance(9 * SECOND)
    kinds = [node.pmxcfs.state.kind for node in build_scene(get_context(session)).nodes.values()]
    assert kinds == ["", "", "pmxcfs_blocked"]


def test_first_instant_of_a_silence_has_no_duration_and_does_not_stop_the_token() -> None:
    session = open_files(DATA / "kill-pve1.pcap.gz")
    session.cursor.move_to(next(event.id for event in session.timeline if isinstance(event.body, NodeSilent)))
    assert not any(
        node.corosync.content.kind == "no_packets" for node in build_scene(get_context(session)).nodes.values()
    )
    assert "has stopped" not in render_headline(session.cursor.state)


def test_link_is_drawn_as_down_only_between_the_nodes_that_it_fails_to_connect(tmp_path: Path) -> None:
    lines = (
        "10:00:00+00:00 pve2 corosync[5]: [TOTEM ] A new membership (1.9) was formed. Members joined: 1 3",
        "10:00:00+00:00 pve2 corosync[5]: [QUORUM] Members[3]: 1 2 3",
        "10:00:30+00:00 pve2 corosync[5]: [KNET  ] link: host: 3 link: 1 is down",
    )
    (row,) = (row for row in draw_cluster(open_log(tmp_path, *lines).timeline, 31).splitlines() if "✕ link 1" in row)
    working, _, failed = row.partition("┴")
    assert "┄" not in working
    assert "┄ ✕ link 1" in failed


def test_nodes_that_fail_one_after_the_other_get_the_same_link_label(tmp_path: Path) -> None:
    world = simulate(5, 40, CutPower(at=seconds(8), node=2), CutPower(at=seconds(22), node=4))
    session = open_logs(world, tmp_path).open_session()
    session.cursor.move_to(len(session.timeline) - 1)
    cards = build_scene(get_context(session)).nodes
    assert cards[2].link.value == cards[4].link.value == (1, 3, 5)
