"""Tests that a label in a lane can't be read as a statement about another period."""

from __future__ import annotations

import re
from dataclasses import replace
from types import SimpleNamespace
from typing import cast

import pytest

from tests.analysis.histories import index_world, simulate
from tests.oracle.checks.lanes import find_misleading_labels
from tests.sim.runs import seconds
from tests.tui.test_combined_faults import simulate as simulate_faults
from tests.tui.timeline.situations import HA, get_scene, show
from tests.tui.timeline.test_lanes_and_plots import get_lane
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import LaneState
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.state.facts import Component, Status
from totemviz.tui.views.timeline import lane_painter, lane_rows
from totemviz.tui.views.timeline.scene import TimelineScene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline


def draw_lane(scene: TimelineScene, name: str, width: int = 80) -> str:
    """Return the first row of a lane, after checking the labels that lie outside of their periods."""
    picture = draw_timeline(scene, width, 30)
    rows = get_text(picture.canvas).splitlines()
    y = next(y for y, row in enumerate(rows) if row[: picture.left].endswith(f" {name} ") and "─" in row)
    assert not [*find_misleading_labels(picture, y)]
    return rows[y]


def test_a_short_outage_is_explained_as_a_state_that_is_over() -> None:
    restart = do.RestartService(at=seconds(20), node=2, process="corosync", downtime=seconds(5))
    scene = show(simulate(45, restart, ha=HA), can_grow=True)
    assert "◂ stopped, now running" in draw_lane(scene, "corosync")
    assert ", now running" in draw_lane(scene, "pmxcfs")  # A past warning doesn't displace the present state.


def test_a_state_that_has_just_begun_is_called_the_present_only_while_the_cursor_is_in_it() -> None:
    scene = show(simulate(20.2, do.CutPower(at=seconds(20), node=2)), can_grow=True)
    assert "now: powered off" in draw_lane(scene, "host", 120)
    assert "later: powered off" in draw_lane(replace(scene, cursor_ns=seconds(19)), "host", 120)


def test_a_clean_shutdown_has_its_own_bar_before_the_node_is_powered_off() -> None:
    history = simulate(130, do.ShutDownNode(at=seconds(20), node=2), cluster=ClusterSpec(nodes=2), ha=HaSpec((1, 2)))
    scene = show(history, can_grow=True)
    assert "▏ powered off" in draw_lane(scene, "host")
    assert re.search(r"(stopping|stops) *▏ powered off", draw_lane(scene, "host", 120))


def test_the_qdevice_is_not_counted_as_a_node() -> None:
    cut = do.CutLinks(at=seconds(3), nodes=(1, 3, 5, 7, 9, 11))
    history = simulate(4, cut, cluster=ClusterSpec(nodes=12, qdevice=True))
    assert not any("7 nodes" in label for label in get_lane(history, 1, Component.NETWORK).current.labels)


def test_a_complete_split_is_not_called_partial() -> None:
    cut = do.CutLinks(at=seconds(3), nodes=(1, 3, 5, 7, 9, 11))
    labels = get_lane(simulate(4, cut, cluster=ClusterSpec(nodes=12)), 1, Component.NETWORK).current.labels
    assert labels[-2:] == ("no link to 6 nodes", "links cut")


def test_every_label_of_a_partly_shared_countdown_names_the_countdown() -> None:
    assert all("counting" in label for label in lane_rows._PARTLY_COUNTING.labels)


def test_a_bar_continues_only_if_the_fact_is_the_same() -> None:
    def create_label(start: int, state: LaneState) -> lane_painter._Label:
        span = SimpleNamespace(start=start, end=start + 1, state=state)
        return cast("lane_painter._Label", SimpleNamespace(y=0, span=span))

    paused, blocked = LANE_TEMPLATES[Status.PAUSED], LANE_TEMPLATES[Status.BLOCKED]
    first = create_label(0, paused)
    assert lane_painter._continues(first, create_label(1, replace(paused, labels=("reworded",), inferred=True)))
    assert not lane_painter._continues(first, create_label(1, replace(blocked, labels=paused.labels)))


def test_the_last_moment_of_a_split_does_not_label_the_whole_split() -> None:
    faults = "kill node=3 process=pmxcfs at=16s", "fail_switch duration=14s at=31s", "restart node=3 at=55s"
    scene = show(index_world(simulate_faults(130, *faults, nodes=4, seed=6331).world), can_grow=True)
    assert "B C / A / D" not in draw_lane(scene, "membership", 120)


def test_a_label_beside_several_short_bars_describes_the_widest_one() -> None:
    faults = (
        "restart_service node=2 process=corosync downtime=4s at=12s",
        "pause node=4 process=pmxcfs duration=44s at=30s",
    )
    scene = show(index_world(simulate_faults(170, *faults, nodes=4, seed=77).world), can_grow=True)
    assert "◂ without B, then all 4 nodes" in draw_lane(scene, "membership")


@pytest.mark.slow
def test_the_label_of_a_late_recovery_stays_off_the_outage() -> None:
    assert "6─now: quorate" in get_text(draw_timeline(get_scene("capture"), 100, 30).canvas)


@pytest.mark.slow
def test_an_outage_that_the_numbers_of_its_steps_cover_is_named_after_them() -> None:
    fillers = (f"duplicate percent={second} at={second}s" for second in range(1, 5))  # For numbers with two digits.
    session = simulate_faults(70, *fillers, "partition nodes=2 at=5s", "heal at=10s")
    assert re.search(r"\d\d.◂ no quorum, then", draw_lane(show(index_world(session.world)), "quorum", 160))
