"""Tests that the status line is correct and relevant at key moments of the demo scenarios."""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path

import msgspec
import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from tests.tui.synthetic import Story
from totemviz.debugger.cursor import Cursor
from totemviz.lessons.catalog import find_lesson
from totemviz.narration.headline import render_headline
from totemviz.narration.statements.quorum import report_partitions
from totemviz.session.input_loading import InputOpener
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, CutPower, RunHaManager, StallDisk
from totemviz.sim.scenario import ClusterSpec, HaSpec, load_scenario
from totemviz.sim.world import World
from totemviz.trace import events as ev
from totemviz.trace.events import Intervened
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

DEMOS = Path(__file__).parents[2] / "lessons" / "demos"

EXPECTED_HEADLINES = tomllib.loads(Path(__file__).with_name("headlines.toml").read_text(encoding="utf-8"))


@cache
def simulate_demo(name: str) -> Timeline:
    scenario, conf = load_scenario(DEMOS / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world.timeline


@pytest.mark.parametrize(
    ("name", "at_s", "expected"),
    [(name, float(at), expected) for name, row in EXPECTED_HEADLINES.items() for at, expected in row.items()],
)
def test_headline_at_key_moment(name: str, at_s: float, expected: str) -> None:
    cursor = Cursor(simulate_demo(name))
    cursor.seek_time(round(at_s * 10**9))
    assert expected in render_headline(cursor.state, round(at_s * 10**9))


def test_cleanly_closed_watchdog_shows_no_countdown() -> None:
    lesson = find_lesson("maintenance")
    maintenance = RunHaManager(at=Duration(12 * SECOND), node=1, command="crm-command node-maintenance enable pve3")
    world = World(msgspec.structs.replace(lesson.scenario, interventions=(maintenance,)), lesson.conf)
    world.run_until(72 * SECOND)
    cursor = Cursor(world.timeline)
    cursor.seek_time(72 * SECOND)
    assert cursor.state.nodes[3].lrm_state == "maintenance"
    assert "fence" not in render_headline(cursor.state, 72 * SECOND)


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (
            "remove vm:130",
            {60: "C no longer has HA-managed guests, but its LRM disarms", 150: "or move the configuration"},
        ),
        ("set vm:130 --state stopped", {150: "", 200: ""}),
        ("crm-command disarm-ha ignore", {150: "No other node starts the guest. Start C"}),
        ("crm-command disarm-ha freeze", {150: "until HA is armed and active on C again (state “freeze”)"}),
    ],
)
def test_no_restart_is_promised_for_guest_that_ha_will_not_start(command: str, expected: dict[int, str]) -> None:
    actions = RunHaManager(at=seconds(4), node=1, command=command), CutLinks(nodes=(3,), at=seconds(40))
    actions += (CutPower(node=3, at=seconds(90)),)
    cursor = Cursor(run_cluster(max(expected), *actions, host_model=HostModel.MEASURED, ha=HaSpec((1, 2, 3))).timeline)
    for at_s, text in expected.items():
        cursor.seek_time(at_s * SECOND)
        actual = render_headline(cursor.state, at_s * SECOND)
        assert text in actual
        assert "HA will try" not in actual
        assert ("VM 130 has been down" in actual) == bool(text and at_s > 90)


def test_a_backup_that_disturbs_nothing_says_so() -> None:
    story = Story()
    story.boot()
    story.add(3, ev.DiskLoadStarted("backup", 60 * SECOND))
    story.rotate()
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert "The backup keeps the disk on C busy for another 59 s. No cluster service" in render_headline(cursor.state)


def test_two_rings_have_two_tokens() -> None:
    cursor = Cursor(simulate_demo("5-forced-vote"))
    cursor.seek_time(5 * 10**9)
    assert sum(map(cursor.state.has_token, cursor.state.nodes)) == 1
    cursor.seek_time(17 * 10**9)
    assert [cursor.state.has_token(node) for node in (1, 2, 3)].count(True) == 2
    assert cursor.state.has_token(3)


def test_late_membership_line_is_not_a_partition() -> None:
    """The five nodes in these logs report the same ring up to 0.8 s apart. Only pve3 is isolated, for 19 s."""
    journal = Path(__file__).parents[1] / "diagnosis" / "cases" / "log-one-late-then-one-cut-off" / "journal.txt"
    with InputOpener() as opener:
        session = opener.open_inputs([str(journal)]).open_session()
    for event in session.timeline:
        session.cursor.move_to(event.id)
        state = session.cursor.state
        partitions = [statement.partitions for statement in report_partitions(state, state.time_ns)]
        is_isolated = 28.7e9 < event.time_ns <= 47.9e9
        assert partitions in ([], [((1, 2, 4, 5), (3,))] * is_isolated)


def test_switch_demo_fails_the_switch_instead_of_isolating_single_nodes() -> None:
    (fault,) = (event.body for event in simulate_demo("2-switch") if isinstance(event.body, Intervened))
    assert "switch" in fault.text


@pytest.mark.slow
def test_headline_names_the_daemon_that_waits_for_the_disk() -> None:
    faults = CutPower(at=seconds(20), node=4), StallDisk(at=seconds(25), node=2, duration=seconds(30))
    world = run_cluster(
        50, *faults, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 2, 3, 4, 5)), host_model=HostModel.MEASURED, seed=1
    )
    cursor = Cursor(world.timeline)
    cursor.seek_time(world.now_ns)
    assert not world.hosts[2].processes.threads["pmxcfs"].blocked
    assert "corosync is waiting for the disk." in render_headline(cursor.state, world.now_ns)


@pytest.mark.slow
def test_last_node_with_hung_disk_is_reported_as_fenced_once() -> None:
    stall = StallDisk(at=seconds(5), node=1, duration=seconds(200))
    world = run_cluster(80, stall, cluster=ClusterSpec(nodes=1), host_model=HostModel.MEASURED, ha=HaSpec((1,)))
    cursor = Cursor(world.timeline)
    cursor.seek_time(80 * SECOND)
    assert len(find_events(world.timeline, ev.NodeFenced, 1)) == 1
    headline = render_headline(cursor.state, 80 * SECOND)
    assert "can't boot while its disk hangs" in headline
    assert headline.count("fenced") == 1


@pytest.mark.slow
def test_the_end_of_a_delay_does_not_read_like_a_fault() -> None:
    cursor, headlines = Cursor(simulate_demo("4-backup-night")), []
    for event in cursor.timeline:
        if isinstance(event.body, Intervened) and event.body.action == "delay":
            cursor.move_to(event.id)
            headlines.append(render_headline(cursor.state))
    assert ["back to normal" in headline for headline in headlines] == [False, True]
