"""The language of conditions: what it means, and what it says of a mistake."""

import random
import string
import tomllib
from contextlib import suppress
from pathlib import Path

import pytest

from totemviz.events.events import NodeInfo
from totemviz.events.timeline import Timeline
from totemviz.model.debugger.breakpoints import PauseReason, run_to_breakpoint
from totemviz.model.debugger.condition_attributes import (
    CLUSTER_ATTRIBUTES,
    ENUM_VALUES,
    NODE_ATTRIBUTES,
    TOKEN_ATTRIBUTES,
)
from totemviz.model.debugger.conditions import Condition, ConditionError, compile_condition
from totemviz.model.debugger.cursor import Cursor
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import KillPermanently, StallDisk, WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration

TABLE = tomllib.loads(Path(__file__).with_name("conditions.toml").read_text(encoding="utf-8"))
NODES = [NodeInfo(1, "pve1", letter="A"), NodeInfo(2, "pve2", letter="B"), NodeInfo(3, "pve3", letter="C")]


@pytest.fixture(scope="module")
def timeline() -> Timeline:
    actions = (
        WriteFile(node=1, at=Duration(2 * SECOND)),
        StallDisk(node=3, duration=Duration(900 * MS), at=Duration(2500 * MS)),
        WriteFile(node=1, path="x.conf", at=Duration(2600 * MS)),
        KillPermanently(node=2, at=Duration(5 * SECOND)),
    )
    scenario = Scenario(interventions=actions, host_model=HostModel.ARTICLE)
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(16 * SECOND)
    return world.timeline


def first(timeline: Timeline, text: str, begin_ns: int = 0) -> tuple[PauseReason | None, Cursor]:
    cursor = Cursor(timeline)
    cursor.seek_time(begin_ns)
    return run_to_breakpoint({text: compile_condition(text, NODES)}, cursor, len(timeline) - 1, begin_ns), cursor


@pytest.mark.slow
@pytest.mark.parametrize(("text", "when"), TABLE["means"].items())
def test_what_conditions_mean(timeline: Timeline, text: str, when: list[int]) -> None:
    begin_s, *expected_ms = when
    halt, cursor = first(timeline, text, begin_s * SECOND)
    if expected_ms == [-1]:
        assert halt is None
        return
    assert halt is not None
    assert halt.text == text
    if expected_ms:
        assert halt.time_ns == pytest.approx(expected_ms[0] * MS, abs=2 * MS)
    assert cursor.state.time_ns <= halt.time_ns


def test_time_alone_is_found_to_the_nanosecond(timeline: Timeline) -> None:
    halt, cursor = first(timeline, "token.age > 2s", 5 * SECOND)
    assert halt is not None
    assert cursor.state.visit is not None
    assert halt.time_ns == cursor.state.visit.started_ns + 2 * SECOND + 1
    later = next(event for event in timeline if event.id == cursor.position + 1)
    assert cursor.state.time_ns < halt.time_ns < later.time_ns


def test_a_stop_holds_where_it_becomes_true_and_not_again(timeline: Timeline) -> None:
    cursor = Cursor(timeline)
    cursor.seek_time(4 * SECOND)
    stops = {"a": compile_condition("node(2).state == DOWN", NODES)}
    assert run_to_breakpoint(stops, cursor, len(timeline) - 1, 4 * SECOND) is not None
    assert run_to_breakpoint(stops, cursor, len(timeline) - 1, cursor.state.time_ns) is None
    assert cursor.at_end


@pytest.mark.parametrize(("text", "words"), TABLE["wrong"].items())
def test_mistakes_are_one_line_with_the_place(text: str, words: str) -> None:
    with pytest.raises(ConditionError) as caught:
        compile_condition(text, NODES)
    assert words in str(caught.value)
    assert "\n" not in str(caught.value)


@pytest.mark.slow
def test_no_condition_is_true_at_every_moment(timeline: Timeline) -> None:
    """Whatever stands alone can be false, or is refused: nobody waits for what holds anyway."""
    words = [word for words in ENUM_VALUES.values() for word in words] + [
        "A",
        "3",
        "5s",
        "'x'",
        *CLUSTER_ATTRIBUTES,
        *NODE_ATTRIBUTES,
    ]
    words += [f"node(3).{part}" for part in NODE_ATTRIBUTES] + [f"token.{part}" for part in TOKEN_ATTRIBUTES]
    left = []
    for text in [form.format(word) for word in words for form in ("{}", "some({})", "every({})")]:
        with suppress(ConditionError):
            left.append(compile_condition(text, NODES))
    assert len(left) > 100
    cursor = Cursor(timeline)
    for position in range(0, len(timeline), 7):
        cursor.move_to(position)
        left = [condition for condition in left if condition.is_true(cursor.state, cursor.event, cursor.state.time_ns)]
    assert [condition.text for condition in left] == []


def test_nonsense_never_does_more_than_complain(timeline: Timeline) -> None:
    chance = random.Random(5)
    bits = [
        "node(2).state",
        "node(",
        "2",
        ")",
        "==",
        "GATHER",
        "and",
        "token.age",
        "5s",
        "not",
        "some",
        "(",
        "log",
        '"a"',
    ]
    cursor = Cursor(timeline)
    cursor.seek_time(3 * SECOND)
    good = 0
    for _ in range(3000):
        text = " ".join(chance.choices(bits, k=chance.randrange(1, 9)))
        if chance.random() < 0.3:
            text += chance.choice(string.printable)
        try:
            condition = compile_condition(text, NODES)
        except ConditionError:
            continue
        good += 1
        assert isinstance(condition, Condition)
        condition.is_true(cursor.state, cursor.event, cursor.state.time_ns)
    assert good > 20
    with pytest.raises(ConditionError):
        compile_condition("not " * 5000 + "True", NODES)
