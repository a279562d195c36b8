"""Tests of what the views show for the logs of a simulated run, whole or filtered as users do with grep."""

from functools import cache
from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.test_shown_facts import draw_cluster, draw_lanes, open_logs, simulate
from tests.sim.runs import seconds
from totemviz.export.logfiles import write_logs
from totemviz.narration.headline import render_headline
from totemviz.replay.logs.to_timeline import find_first_anomaly
from totemviz.session.input_loading import Inputs
from totemviz.session.session import Session
from totemviz.sim import interventions as act
from totemviz.sim.world import World
from totemviz.trace import events as ev

pytestmark = pytest.mark.slow


@cache
def split_completely() -> World:
    return simulate(3, 45, act.FailSwitch(at=seconds(20), duration=seconds(15)))


def open_text(text: str, tmp_path: Path) -> Inputs:
    (tmp_path / "excerpt.txt").write_text(text)
    return open_files(tmp_path / "excerpt.txt")


def grep(world: World, pattern: str, tmp_path: Path) -> str:
    lines = (line for path in write_logs(world.timeline, tmp_path, world.epoch_s) for line in path.open())
    return "".join(line for line in lines if pattern in line.lower())


def test_hosts_without_numbers_appear_once(tmp_path: Path) -> None:
    text = grep(split_completely(), "new membership", tmp_path)
    text = text.replace("pve1", "oak").replace("pve2", "elm").replace("pve3", "ash")
    started = open_text(text, tmp_path).timeline[0].body
    assert isinstance(started, ev.RunStarted)
    assert [(node.nodeid, node.name) for node in started.nodes] == [(1, "oak"), (2, "elm"), (3, "ash")]


def test_lines_about_quorum_show_a_complete_split(tmp_path: Path) -> None:
    lanes = draw_lanes(open_text(grep(split_completely(), "quorum", tmp_path), tmp_path).timeline)
    assert "splits" in lanes and "removed" not in lanes


def test_first_headline_covers_all_simultaneous_failures(tmp_path: Path) -> None:
    session = Session(open_logs(split_completely(), tmp_path).timeline)
    session.cursor.move_to(find_first_anomaly(session.timeline)[0])
    assert render_headline(session.cursor.state).startswith("The nodes have lost contact with each other")


def test_lines_about_links_blame_the_nodes_that_failed(tmp_path: Path) -> None:
    world = simulate(5, 30, act.CutPower(at=seconds(20), node=4), act.CutPower(at=seconds(20), node=5))
    timeline = open_text(grep(world, "knet", tmp_path), tmp_path).timeline
    assert {event.node for event in timeline if isinstance(event.body, ev.ProblemReported)} == {4, 5}


def test_survivor_of_two_nodes_is_not_called_isolated(tmp_path: Path) -> None:
    world = simulate(2, 30, act.CutPower(at=seconds(20), node=2))
    assert "isolated" not in draw_cluster(open_logs(world, tmp_path).timeline, 29)


def test_clock_that_was_set_back_is_corrected_in_all_files(tmp_path: Path) -> None:
    skew = act.SkewClock(at=seconds(10), node=2, offset=-seconds(70))
    world = simulate(3, 45, skew, act.CutLinks(at=seconds(20), nodes=(2,)), act.RestoreLinks(at=seconds(35)))
    entries = open_logs(world, tmp_path).diagnosis.history.logs.entries
    (loss,) = (entry for entry in entries if entry.text == "node lost quorum")
    assert seconds(25) < loss.time_ns - entries[0].time_ns < seconds(30)


def test_node_stays_fenced_although_corosync_logged_in_the_same_second(tmp_path: Path) -> None:
    world = simulate(3, 60, act.PauseProcess(at=seconds(20), node=3, duration=seconds(30), process="host"), has_ha=True)
    assert draw_cluster(open_logs(world, tmp_path).timeline, 55).startswith("pve3 was fenced")


def test_restart_of_a_silent_node_has_a_card(tmp_path: Path) -> None:
    world = simulate(3, 45, act.KillProcess(at=seconds(20), node=2), act.StartNode(at=seconds(35), node=2))
    assert "restarts" in draw_lanes(open_logs(world, tmp_path).timeline)


def test_line_without_a_timestamp_has_an_inferred_time(tmp_path: Path) -> None:
    text = (
        "Mar 03 08:00:01 pve1 corosync[900]:   [KNET  ] link: host: 2 link: 0 is down\n"
        "pve1 corosync[900]:   [QUORUM] This node is within the non-primary component and will NOT provide any "
        "services.\n"
    )
    (loss,) = (event for event in open_text(text, tmp_path).timeline if hasattr(event.body, "quorate"))
    assert loss.inferred


def test_node_that_starts_alone_has_no_quorum(tmp_path: Path) -> None:
    outage = (act.CutPower(at=seconds(10), node=node) for node in (1, 2))
    world = simulate(2, 50, *outage, act.StartNode(at=seconds(20), node=1), act.StartNode(at=seconds(40), node=2))
    assert "pve1 probably has no quorum" in draw_cluster(open_logs(world, tmp_path).timeline, 35)


def test_departures_that_a_later_synchronization_repeats_are_not_new(tmp_path: Path) -> None:
    lines = (
        "08:00:01 pve3 corosync[9]:   [TOTEM ] A new membership (3.19) was formed. Members left: 1 2",
        "08:00:01 pve3 corosync[9]:   [TOTEM ] Failed to receive the leave message. failed: 1 2",
        "08:00:08 pve3 corosync[9]:   [QUORUM] Sync left[3]: 1 2 4",
        "08:00:08 pve3 corosync[9]:   [TOTEM ] A new membership (3.21) was formed. Members left: 4",
    )
    (host,) = open_text("".join(f"Mar 03 {line}\n" for line in lines), tmp_path).diagnosis.history.hosts
    assert [ring.left for ring in host.rings] == [{"1", "2"}, {"4"}]


def test_lines_of_totem_do_not_call_the_majority_isolated(tmp_path: Path) -> None:
    text = grep(simulate(5, 30, act.CutLinks(at=seconds(20), nodes=(1, 2))), "[totem", tmp_path)
    text = "".join(line for line in text.splitlines(keepends=True) if line.split()[2] > "22:13:30")
    findings = open_text(text, tmp_path).diagnosis.findings
    assert {node for finding in findings if finding.kind == "split" for node in finding.nodes} == {"1", "2"}


def test_pause_that_has_ended_does_not_explain_a_later_failure(tmp_path: Path) -> None:
    pause = act.PauseProcess(at=seconds(10), node=3, duration=seconds(2.6))
    world = simulate(3, 35, pause, act.CutPower(at=seconds(22), node=3))
    timeline = open_logs(world, tmp_path).timeline
    kinds = [event.body.silence_kind for event in timeline if isinstance(event.body, ev.NodeSilent)]
    assert kinds == [ev.STALLED, "gone"]
