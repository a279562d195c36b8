"""The cards say which file and line they show, and the texts about flushes and the HA master stay true."""

from __future__ import annotations

import pytest

from tests.sim.runs import run_cluster
from tests.tui.cluster.situations import at, set_memory, simulate
from tests.tui.cluster.test_combined_states import draw, get_scene
from tests.tui.cluster.test_consistency import read_narration
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec
from totemviz.state.votes import count_qdevice_votes
from totemviz.state.watched_line import WatchedLine


def test_flush_is_announced_with_the_remaining_time() -> None:
    assert "flushes it within 15 s." in read_narration(simulate(23.9, do.WriteFile(at=at(3), node=2), nodes=2))


def test_master_in_maintenance_mode_shows_both_roles() -> None:
    command = do.RunHaManager(at=at(8), node=1, command="crm-command node-maintenance enable pve1")
    assert "HA master, in maintenance" in draw(simulate(40, command, ha=True))


def test_master_that_returns_is_not_new() -> None:
    session = simulate(160, do.CutPower(at=at(10), node=1), ha=True)
    state = session.cursor.state
    assert "The new HA master started" in read_narration(session)
    (master,) = (node for node in state.nodes.values() if node.crm_state == "master")
    master.first_master_ns, state.nodes[1].first_master_ns = 0, -1  # As if it had been the master before.
    assert "again, which restarted its 60 s wait for A" in read_narration(session)


def test_cards_show_the_file_whose_write_they_follow() -> None:
    session = simulate(9, do.RunHaManager(at=at(8), node=1, command="crm-command stop vm:130 0"), ha=True)
    scene = get_scene(session)
    assert scene.watched.file_name == "crm_commands"
    assert "memory" not in scene.nodes[2].value.wordings[0]


def test_pinned_line_does_not_get_the_status_of_another_file() -> None:
    session = simulate(3.9, set_memory(2, 1, 1024), do.WriteFile(at=at(3), node=1, path="storage.cfg"))
    session.cursor.state.files.watched = WatchedLine("100.conf", is_pinned=True)
    for node in get_scene(session).nodes.values():
        assert not node.value.solid and not {label.kind for label in node.labels} & {"applied", "not_durable"}


def test_the_votes_of_the_qdevice_follow_the_number_of_nodes() -> None:
    world = run_cluster(15, do.AddNode(at=at(6)), cluster=ClusterSpec(nodes=3, qdevice=True))
    cursor = Cursor(world.timeline)
    cursor.move_to(len(world.timeline))
    assert count_qdevice_votes(cursor.state) == 3


@pytest.mark.parametrize("nodes", [4, 5, 6])
def test_value_comes_with_its_key_and_its_file(nodes: int) -> None:
    text = draw(simulate(6, do.EditConf(at=at(4), node=1, key="totem.token", value="5000"), nodes=nodes))
    lines = [line for line in text.splitlines() if "client" not in line]
    assert "".join(lines).count("config_") >= nodes
    assert any("pmxcfs coro….conf" in line or ("corosync.conf" in line and "pmxcfs" in line) for line in lines)
