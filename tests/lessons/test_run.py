"""The engine against small timelines made by hand."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.corosync.effects import QuorumChanged
from totemviz.lessons.actions import Undo
from totemviz.lessons.catalog import all_lessons
from totemviz.lessons.event_patterns import Matcher, Pattern
from totemviz.lessons.quiz import Choice, Question, time_of
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import Check, Lesson, Near, Step, parse_lesson
from totemviz.session.session import Session
from totemviz.sim.interventions import Cut
from totemviz.totem.effects import MembershipInstalled
from totemviz.totem.wire import RingId
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

from .test_format import GOOD

NODES = (ev.NodeInfo(1, "pve1"), ev.NodeInfo(2, "pve2"))

LESSON = parse_lesson(GOOD, Path("x.toml"))


def timeline_of(*rows: tuple[Any, ...]) -> Timeline:
    """(seconds, node, cause, body) after a run_started."""
    timeline = Timeline()
    timeline.append(0, 0, -1, ev.RunStarted("recorded", "", NODES, {}))
    for seconds, node, cause, body in rows:
        timeline.append(round(seconds * SECOND), node, cause, body)
    return timeline


def started(name: str) -> ev.ProcessStarted:
    return ev.ProcessStarted(name, 1)


def killed(name: str) -> ev.ProcessKilled:
    return ev.ProcessKilled(name)


def task(*checks: Check, near: tuple[Near, ...] = ()) -> Step:
    return Step("t", "…", task="do", check=checks, near=near)


def lesson_of(*steps: Step) -> Lesson:
    return msgspec.structs.replace(LESSON, steps=steps)


def run_of(timeline: Timeline, *steps: Step) -> LessonRun:
    return LessonRun(lesson_of(*steps), Session(timeline))


def see(run: LessonRun, position: int) -> list[str]:
    run.session.cursor.move_to(position)
    return [step.title for step in run.update()]


def test_pattern() -> None:
    event = ev.Event(1, 0, 3, 0, ev.ProcessBlocked(("corosync", "pmxcfs"), "fsync"))
    yes: list[dict[str, Any]] = [
        {},
        {"node": 3},
        {"where": {"why": "fsync"}},
        {"where": {"processes": ["corosync", "pmxcfs"]}},
        {"where": {"processes": {"contains": "corosync"}}},
        {"where": {"why": {"not": "x", "contains": "sy"}}},
    ]
    no: list[dict[str, Any]] = [
        {"node": 2},
        {"where": {"why": "x"}},
        {"where": {"processes": ["pmxcfs"]}},
        {"where": {"processes": {"contains": "x"}}},
        {"where": {"why": {"not": "fsync"}}},
    ]
    for fields in yes:
        assert Matcher(Pattern("process_blocked", **fields)).matches(event), fields
    for fields in no:
        assert not Matcher(Pattern("process_blocked", **fields)).matches(event), fields
    assert not Matcher(Pattern("process_killed")).matches(event)
    limits = Matcher(Pattern("process_resumed", where={"blocked_ns": {"at_least": "1s", "at_most": "2s"}}))
    for blocked_ns, expected in ((SECOND - 1, False), (SECOND, True), (2 * SECOND, True), (2 * SECOND + 1, False)):
        assert limits.matches(ev.Event(1, 0, 3, 0, ev.ProcessResumed((), blocked_ns, 0))) is expected


def test_order_matters_only_where_a_check_says_so() -> None:
    timeline = timeline_of((1, 1, 0, killed("a")), (2, 1, 0, started("a")), (3, 1, 0, killed("a")))
    for after, seen in (("", 2), ("up", 3)):
        run = run_of(
            timeline, task(Check("process_started", name="up"), Check("process_killed", after=after, name="k"))
        )
        assert see(run, seen - 1) == []
        assert see(run, seen) == ["t"]
        assert run.found["k"].id == (1 if not after else 3)


def test_a_near_miss_is_told_and_does_not_end_the_task() -> None:
    near = Near(event="process_started", say="{value:it.process} is not it", example=(Undo(),))
    timeline = timeline_of((1, 1, 0, started("a")), (2, 1, 0, killed("a")))
    run = run_of(timeline, task(Check("process_killed"), near=(near,)))
    assert see(run, 1) == []
    assert run.missed == "a is not it"
    assert see(run, 2) == ["t"]
    spoilt = run_of(timeline, task(Check("process_killed"), near=(msgspec.structs.replace(near, spoils=True),)))
    assert see(spoilt, 2) == []
    assert spoilt.spoiled
    only_a_goal = msgspec.structs.replace(task(near=spoilt.lesson.steps[0].near), goal="time == 2s")
    assert see(run_of(timeline, only_a_goal), 2) == []


def test_quiet_for_a_while() -> None:
    check = Check(no_event=Pattern("process_killed"), during=Duration(5 * SECOND))
    rows = [(1, 1, 0, started("a")), (3, 1, 0, killed("a")), (7.9, 1, 0, started("b")), (8, 1, 0, started("c"))]
    run = run_of(timeline_of(*rows), task(check))
    assert see(run, 3) == []
    assert see(run, 4) == ["t"]


def test_the_run_says_what_was_right() -> None:
    """How long it took, typed; and what came first, one after the other: before, and after."""
    timeline = timeline_of((1, 1, 0, started("a")), (5, 1, 0, killed("a")), (6, 1, 0, started("b")))
    checks = (Check("process_started", where={"process": "a"}, name="up"), Check("process_killed", name="out"))
    again = Check("process_started", where={"process": "b"}, name="again")
    how_long = Question("?", span="up,out", because="It is on the clock.")
    order = Question("?", tuple(Choice(name, event=name) for name in ("again", "out", "up")), because="Look.")
    step = msgspec.structs.replace(task(*checks, again), predict=order, saw=how_long, why="So it is.")
    run = run_of(timeline, step)
    for number in (0, 0, 2, 1, 0):  # the first is taken back
        run.answer(number)
    assert run.predicted == {0: (2, 1, 0)}
    see(run, 3)
    for seconds, again_asked in ((2.9, "It is on the clock."), (3.1, "")):
        run.answer(round(seconds * SECOND))
        assert run.look_again == again_asked
    assert (run.verdict, run.why) == (True, "Right. Earlier: “?” You said “up → out → again”. Look.\n\nSo it is.")
    run = run_of(timeline, msgspec.structs.replace(step, predict=None, saw=order))
    see(run, 3)
    for number, again_asked in ((0, ""), (2, ""), (1, "Look."), (0, "")):  # one too early, then the right ones
        run.answer(number)
        assert run.look_again == again_asked
    assert run.why == "So it is."


@pytest.mark.parametrize(
    ("typed", "ns"),
    [
        ("5", 5 * SECOND),
        ("160µs", 160_000),
        ("a minute", 60 * SECOND),
        ("half a minute", 30 * SECOND),
        ("2 hours", 7200 * SECOND),
        ("about two and a half min.", 150 * SECOND),
        ("1 min 30", 90 * SECOND),
    ],
)
def test_a_time_is_typed_as_people_say_it(typed: str, ns: int) -> None:
    assert time_of(typed) == ns


@pytest.mark.parametrize("typed", ["quite long", "", "1:30", "-3 s", "so"])
def test_what_is_no_time_is_said(typed: str) -> None:
    with pytest.raises(ValueError, match="half a minute"):
        time_of(typed)


def test_no_hint_tells_what_is_done() -> None:
    run = LessonRun.open(all_lessons()["majority"])
    run.session.intervene(Cut(nodes=(3,)))
    run.update()
    assert run.hint()
    assert [hint[:16] for hint in run.hints] == ["Now {key:play}: "]


def test_a_state_counts_once_the_ring_has_settled() -> None:
    """The nodes of a new ring count its votes one after the other: nobody has brought that about."""

    def votes(node: int, count: int, ring: RingId) -> tuple[Any, ...]:
        return 1, node, 0, QuorumChanged(count > 1, count, 2, 2, ring, (1, 2)[:count])

    alone, both = RingId(2, 4), RingId(1, 8)
    rings = [(1, node, 0, MembershipInstalled(both, (1, 2), (), (), ())) for node in (1, 2)]
    apart = (1, 2, 0, MembershipInstalled(alone, (2,), (), (), ()))
    timeline = timeline_of(*rings, votes(2, 1, both), votes(1, 2, both), apart, votes(2, 1, alone))
    run = run_of(timeline, msgspec.structs.replace(task(), goal="quorate(1) and not quorate(2)"))
    assert [see(run, position) for position in range(3, 7)] == [[], [], [], ["t"]]


KINDS = st.sampled_from([started("a"), started("b"), killed("a"), killed("b")])
ROWS = st.lists(st.tuples(st.integers(1, 2), KINDS), min_size=1, max_size=20)
MOVES = st.lists(st.integers(-1, 22), min_size=1, max_size=12)
STEPS = (
    task(Check("process_started", node=1)),
    task(Check("process_killed"), Check("process_started", node=2)),
    task(Check("process_killed", where={"process": "b"})),
)


@given(ROWS, MOVES)
def test_done_stays_done_and_only_what_was_seen_counts(rows: list[tuple[int, Any]], moves: list[int]) -> None:
    timeline = timeline_of(*((i + 1, node, i, body) for i, (node, body) in enumerate(rows)))
    run = run_of(timeline, *STEPS)
    seen = index = 0
    for move in moves:
        see(run, move)
        seen = max(seen, run.session.cursor.position)
        assert run.index >= index
        index = run.index
        # somebody who only ever saw the events up to the furthest cursor got at least as far
        short = timeline_of(*((e.time_ns / SECOND, e.node, e.cause, e.body) for e in list(timeline)[1 : seen + 1]))
        other = run_of(short, *STEPS)
        see(other, seen)
        assert run.index <= other.index
    see(run, len(timeline))
    straight = run_of(timeline, *STEPS)
    see(straight, len(timeline))
    assert run.index == straight.index
