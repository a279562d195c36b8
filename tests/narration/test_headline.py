"""The stories that come with the program: at their decisive moments the headline says what matters, and it is true."""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path

import msgspec
import pytest

from tests.sim.runs import run, seconds
from tests.tui.synthetic import Story
from totemviz.analysis.focus_event import subject
from totemviz.debugger.cursor import Cursor
from totemviz.lessons.catalog import find_lesson
from totemviz.narration.headline import headline
from totemviz.narration.statements.nodes import in_parts
from totemviz.session.inputs import Opener
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Cut, HaManager, PowerCut
from totemviz.sim.scenario import HaSpec, load_scenario
from totemviz.sim.world import World
from totemviz.trace import events as ev
from totemviz.trace.events import kind_of
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

STORIES = Path(__file__).parents[2] / "lessons" / "demos"

TOLD = tomllib.loads(Path(__file__).with_name("headlines.toml").read_text(encoding="utf-8"))


@cache
def played(name: str) -> Timeline:
    scenario, conf = load_scenario(STORIES / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world.timeline


@pytest.mark.parametrize(
    ("name", "at_s", "told"), [(name, float(at), told) for name, row in TOLD.items() for at, told in row.items()]
)
def test_what_matters_comes_first(name: str, at_s: float, told: str) -> None:
    cursor = Cursor(played(name))
    cursor.seek_time(round(at_s * 10**9))
    assert told in headline(cursor.view, round(at_s * 10**9))


def test_a_watchdog_closed_in_order_threatens_nobody() -> None:
    lesson = find_lesson("planned-work")
    away = HaManager(at=Duration(12 * SECOND), node=1, command="crm-command node-maintenance enable pve3")
    world = World(msgspec.structs.replace(lesson.scenario, interventions=(away,)), lesson.conf)
    world.run_until(72 * SECOND)
    cursor = Cursor(world.timeline)
    cursor.seek_time(72 * SECOND)
    assert cursor.view.nodes[3].lrm_state == "maintenance"
    assert "resets" not in headline(cursor.view, 72 * SECOND)


@pytest.mark.parametrize(
    ("command", "told"),
    [
        (
            "remove vm:130",
            {60: "C has no guest under HA any more, but keeps its", 150: "or an admin must move its config"},
        ),
        ("set vm:130 --state stopped", {150: "", 200: ""}),
        ("crm-command disarm-ha ignore", {150: "not under HA, so C must come back"}),
        ("crm-command disarm-ha freeze", {150: "frozen until C's HA manager is active"}),
    ],
)
def test_nobody_waits_for_ha_that_will_not_start_it(command: str, told: dict[int, str]) -> None:
    actions = HaManager(at=seconds(4), node=1, command=command), Cut(nodes=(3,), at=seconds(40))
    actions += (PowerCut(node=3, at=seconds(90)),)
    cursor = Cursor(run(max(told), *actions, host_model=HostModel.MEASURED, ha=HaSpec((1, 2, 3))).timeline)
    for at_s, text in told.items():
        cursor.seek_time(at_s * SECOND)
        said = headline(cursor.view, at_s * SECOND)
        assert text in said
        assert "back within" not in said
        assert ("VM 130 waits" in said) == bool(text and at_s > 90)


def test_why_explains_what_the_headline_says() -> None:
    for name, at_s, kind, node in (
        ("1-slow-disk", 6, "disk_faulted", 3),
        ("1-slow-disk", 30, "process_blocked", 3),
        ("3-dead-node", 6, "datagram_dropped", 3),
        ("7-wrong-clock", 33.5, "node_fenced", 3),
        ("5-forced-vote", 21, "change_committed", 2),
    ):
        cursor = Cursor(played(name))
        cursor.seek_time(round(at_s * 10**9))
        event = played(name)[subject(played(name), cursor.view)]
        assert (kind_of(event.body), event.node) == (kind, node)
    story = Story()
    story.boot()
    story.add(3, ev.DiskFaulted("stuck"))
    started = story.add(1, ev.GuestStarted("vm:130"))
    story.rotate()
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert subject(story.timeline, cursor.view) == started, "what became of a guest is newer than its old node's disk"
    story = Story()
    story.boot()
    loaded = story.add(3, ev.DiskLoaded("backup", 60 * SECOND))
    story.rotate()
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert "A backup keeps C's disk busy for 59 s more. Nobody in the cluster waits" in headline(cursor.view)
    assert subject(story.timeline, cursor.view) == loaded


def test_two_rings_have_two_tokens() -> None:
    cursor = Cursor(played("5-forced-vote"))
    cursor.seek_time(5 * 10**9)
    assert sum(map(cursor.view.has_token, cursor.view.nodes)) == 1
    cursor.seek_time(17 * 10**9)
    assert [cursor.view.has_token(node) for node in (1, 2, 3)].count(True) == 2
    assert cursor.view.has_token(3)


def test_who_did_not_tell_its_new_ring_yet_is_no_part_of_its_own() -> None:
    """Five logs of a night: some milliseconds lie between what the nodes write about one ring."""
    night = Path(__file__).parents[1] / "diagnosis" / "cases" / "log-one-late-then-one-cut-off" / "journal.txt"
    with Opener() as opener:
        session = opener.files([str(night)]).session()
    for event in session.timeline:
        session.cursor.move_to(event.id)
        assert not [*in_parts(session.cursor.view)]
