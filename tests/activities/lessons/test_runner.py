"""Tests for the lesson runner, using small handwritten timelines."""

from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.activities.catalog import find_lesson
from totemviz.activities.event_patterns import EventMatcher, EventPattern
from totemviz.activities.lessons.answer_input import parse_typed_duration
from totemviz.activities.lessons.learner_actions import UndoAction
from totemviz.activities.lessons.loader import parse_lesson
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import Question, QuizChoice
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import AnticipatedMistake, Lesson, LessonStep, TaskCheck
from totemviz.activities.lessons.step_explanation import format_verdict
from totemviz.activities.lessons.task_solver import complete_phase
from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.model.steps.step import StepKind
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.protocols.totem.wire import RingId
from totemviz.session.session import Session
from totemviz.sim.interventions import CutLinks
from totemviz.units import SECOND, Duration

NODES = (ev.NodeInfo(1, "pve1"), ev.NodeInfo(2, "pve2"))

VALID_LESSON = (Path(__file__).parent / "data" / "valid_lesson.toml").read_text(encoding="utf-8")
LESSON = parse_lesson(VALID_LESSON, Path("x.toml"))


def make_timeline(*rows: tuple[Any, ...]) -> Timeline:
    """Build a timeline with a `RunStarted` event, followed by (seconds, node, cause, body) rows."""
    timeline = Timeline()
    timeline.append(0, 0, -1, ev.RunStarted("recorded", "", NODES, {}))
    for seconds, node, cause, body in rows:
        timeline.append(round(seconds * SECOND), node, cause, body)
    return timeline


def started(name: str) -> ev.ProcessStarted:
    return ev.ProcessStarted(name, 1)


def killed(name: str) -> ev.ProcessKilled:
    return ev.ProcessKilled(name)


def make_task_step(*checks: TaskCheck, near: tuple[AnticipatedMistake, ...] = ()) -> LessonStep:
    return LessonStep("t", "…", task="do", check=checks, near=near)


def make_lesson(*steps: LessonStep) -> Lesson:
    return msgspec.structs.replace(LESSON, steps=steps)


def make_run(timeline: Timeline, *steps: LessonStep) -> LessonRun:
    return LessonRun(make_lesson(*steps), Session(timeline))


def seek_and_update(run: LessonRun, position: int) -> list[str]:
    run.session.cursor.move_to(position)
    return [step.title for step in run.update()]


def test_event_pattern_matching() -> None:
    event = ev.Event(1, 0, 3, 0, ev.ProcessBlocked(("corosync", "pmxcfs"), "fsync"))
    matching: list[dict[str, Any]] = [
        {},
        {"node": 3},
        {"where": {"reason": "fsync"}},
        {"where": {"processes": ["corosync", "pmxcfs"]}},
        {"where": {"processes": {"contains": "corosync"}}},
        {"where": {"reason": {"not": "x", "contains": "sy"}}},
    ]
    not_matching: list[dict[str, Any]] = [
        {"node": 2},
        {"where": {"reason": "x"}},
        {"where": {"processes": ["pmxcfs"]}},
        {"where": {"processes": {"contains": "x"}}},
        {"where": {"reason": {"not": "fsync"}}},
    ]
    for fields in matching:
        assert EventMatcher(EventPattern("process_blocked", **fields)).matches(event), fields
    for fields in not_matching:
        assert not EventMatcher(EventPattern("process_blocked", **fields)).matches(event), fields
    assert not EventMatcher(EventPattern("process_killed")).matches(event)
    limits = EventMatcher(EventPattern("process_resumed", where={"blocked_ns": {"at_least": "1s", "at_most": "2s"}}))
    for blocked_ns, expected in ((SECOND - 1, False), (SECOND, True), (2 * SECOND, True), (2 * SECOND + 1, False)):
        assert limits.matches(ev.Event(1, 0, 3, 0, ev.ProcessResumed((), blocked_ns, 0))) is expected


@pytest.mark.parametrize("comparison", ["at_least", "at_most"])
def test_write_without_a_result_is_within_no_limit(comparison: str) -> None:
    matcher = EventMatcher(EventPattern("write_finished", where={"result": {comparison: 0}}))
    assert matcher.matches(ev.Event(1, 0, 3, 0, ev.WriteFinished(1, 0, 0)))
    assert not matcher.matches(ev.Event(1, 0, 3, 0, ev.WriteFinished(1, None, 0)))


def test_order_matters_only_with_after() -> None:
    timeline = make_timeline((1, 1, 0, killed("a")), (2, 1, 0, started("a")), (3, 1, 0, killed("a")))
    for after, seen in (("", 2), ("up", 3)):
        run = make_run(
            timeline,
            make_task_step(TaskCheck("process_started", name="up"), TaskCheck("process_killed", after=after, name="k")),
        )
        assert seek_and_update(run, seen - 1) == []
        assert seek_and_update(run, seen) == ["t"]
        assert run.named_events["k"].id == (1 if not after else 3)


def test_near_miss_gives_feedback_without_completing_the_task() -> None:
    near = AnticipatedMistake(event="process_started", say="{value:it.process} is not it", example=(UndoAction(),))
    timeline = make_timeline((1, 1, 0, started("a")), (2, 1, 0, killed("a")))
    run = make_run(timeline, make_task_step(TaskCheck("process_killed"), near=(near,)))
    assert seek_and_update(run, 1) == []
    assert run.guide.near_miss_text == "a is not it"
    assert seek_and_update(run, 2) == ["t"]
    failed_run = make_run(
        timeline, make_task_step(TaskCheck("process_killed"), near=(msgspec.structs.replace(near, spoils=True),))
    )
    assert seek_and_update(failed_run, 2) == []
    assert failed_run.guide.has_failed
    only_a_goal = msgspec.structs.replace(make_task_step(near=failed_run.lesson.steps[0].near), goal="time == 2s")
    assert seek_and_update(make_run(timeline, only_a_goal), 2) == []


def test_no_event_check_requires_a_quiet_period() -> None:
    check = TaskCheck(no_event=EventPattern("process_killed"), during=Duration(5 * SECOND))
    rows = [(1, 1, 0, started("a")), (3, 1, 0, killed("a")), (7.9, 1, 0, started("b")), (8, 1, 0, started("c"))]
    run = make_run(make_timeline(*rows), make_task_step(check))
    assert seek_and_update(run, 3) == []
    assert seek_and_update(run, 4) == ["t"]


def test_duration_and_ordering_questions_are_graded_by_the_run() -> None:
    timeline = make_timeline((1, 1, 0, started("a")), (5, 1, 0, killed("a")), (6, 1, 0, started("b")))
    checks = (TaskCheck("process_started", where={"process": "a"}, name="up"), TaskCheck("process_killed", name="out"))
    restart_check = TaskCheck("process_started", where={"process": "b"}, name="again")
    duration_question = Question("?", span="up,out", because="It is on the clock.")
    order = Question("?", tuple(QuizChoice(name, event=name) for name in ("again", "out", "up")), because="Look.")
    step = msgspec.structs.replace(
        make_task_step(*checks, restart_check), predict=order, saw=duration_question, why="So it is."
    )
    run = make_run(timeline, step)
    for number in (0, 0, 2, 1, 0):  # Picking the first choice twice removes it.
        run.answer(number)
    assert run.predictions == {0: (2, 1, 0)}
    seek_and_update(run, 3)
    for seconds, feedback in ((2.9, "It is on the clock."), (3.1, "")):
        run.answer(round(seconds * SECOND))
        assert run.retry_feedback == feedback
    assert run.prediction_result is True
    assert order.because in run.verdict
    assert run.explanation.endswith(step.why)
    run = make_run(timeline, msgspec.structs.replace(step, predict=None, saw=order))
    seek_and_update(run, 3)
    # One stray choice precedes the correct order.
    for number, feedback in ((0, ""), (2, ""), (1, "Look."), (0, "")):
        run.answer(number)
        assert run.retry_feedback == feedback
    assert run.explanation.endswith(step.why)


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
        ("a minute and a half", 90 * SECOND),
        ("0 s", 0),
        ("0", 0),
        ("1 min 0 s", 60 * SECOND),
    ],
)
def test_informal_durations_are_parsed(typed: str, ns: int) -> None:
    assert parse_typed_duration(typed) == ns


@pytest.mark.parametrize("typed", ["quite long", "", "1:30", "-3 s", "so"])
def test_invalid_duration_is_rejected(typed: str) -> None:
    with pytest.raises(ValueError, match="such as 5 s"):
        parse_typed_duration(typed)


def test_hints_omit_completed_actions() -> None:
    run = LessonRun.open(find_lesson("quorum"))
    hints = ("Select “{fault:partition}.”", "Press {key:play}.")
    run.lesson = make_lesson(msgspec.structs.replace(run.step, hints=hints))
    complete_phase(run)
    run.session.intervene(CutLinks(nodes=(3,)))
    run.update()
    assert run.guide.remaining_solution == ()
    assert run.guide.reveal_hint()
    assert [hint[:17] for hint in run.guide.hints] == ["Press {key:play}."]


def test_goal_is_ignored_while_membership_forms() -> None:
    """Check that the transient states, in which only some nodes have counted the votes, don't count."""

    def votes(node: int, count: int, ring: RingId) -> tuple[Any, ...]:
        return 1, node, 0, QuorumChanged(count > 1, count, 2, 2, ring, (1, 2)[:count])

    alone = RingId(2, 4)
    both = RingId(1, 8)
    rings = [(1, node, 0, MembershipInstalled(both, (1, 2), (), (), ())) for node in (1, 2)]
    apart = (1, 2, 0, MembershipInstalled(alone, (2,), (), (), ()))
    timeline = make_timeline(*rings, votes(2, 1, both), votes(1, 2, both), apart, votes(2, 1, alone))
    run = make_run(timeline, msgspec.structs.replace(make_task_step(), goal="quorate(1) and not quorate(2)"))
    assert [seek_and_update(run, position) for position in range(3, 7)] == [[], [], [], ["t"]]


EVENT_BODIES = st.sampled_from([started("a"), started("b"), killed("a"), killed("b")])
ROWS = st.lists(st.tuples(st.integers(1, 2), EVENT_BODIES), min_size=1, max_size=20)
MOVES = st.lists(st.integers(-1, 22), min_size=1, max_size=12)
STEPS = (
    make_task_step(TaskCheck("process_started", node=1)),
    make_task_step(TaskCheck("process_killed"), TaskCheck("process_started", node=2)),
    make_task_step(TaskCheck("process_killed", where={"process": "b"})),
)


@pytest.mark.slow
@given(ROWS, MOVES)
def test_progress_is_monotonic_and_uses_only_seen_events(rows: list[tuple[int, Any]], moves: list[int]) -> None:
    timeline = make_timeline(*((i + 1, node, i, body) for i, (node, body) in enumerate(rows)))
    run = make_run(timeline, *STEPS)
    seen = index = 0
    for move in moves:
        seek_and_update(run, move)
        seen = max(seen, run.session.cursor.position)
        assert run.index >= index
        index = run.index
        # A run on a timeline that ends at the furthest cursor position must get at least as far.
        short = make_timeline(*((e.time_ns / SECOND, e.node, e.cause, e.body) for e in list(timeline)[1 : seen + 1]))
        other = make_run(short, *STEPS)
        seek_and_update(other, seen)
        assert run.index <= other.index
    seek_and_update(run, len(timeline))
    straight = make_run(timeline, *STEPS)
    seek_and_update(straight, len(timeline))
    assert run.index == straight.index


def test_rebuttal_follows_the_wrong_choice_and_not_the_correct_one() -> None:
    question = Question("?", (QuizChoice("left", because="A wall."), QuizChoice("ahead", right=True)))
    verdict = format_verdict(question, 0, 1, is_right=False)
    assert verdict.index("A wall.") < verdict.index("ahead")


@pytest.mark.parametrize(
    ("question", "is_repeated"),
    [
        (Question("Who leads?", (QuizChoice("Node A leads.", right=True), QuizChoice("Node B leads."))), False),
        (Question("Who leads?", (QuizChoice("A", right=True), QuizChoice("B"))), True),
        (Question("How long?", span="first,second"), False),
    ],
)
def test_question_is_repeated_only_if_the_answer_needs_it(question: Question, is_repeated: bool) -> None:
    assert (question.question in format_verdict(question, 0, 0, is_right=True)) == is_repeated
    assert question.question in format_verdict(question, 1, 0, is_right=False)


@pytest.mark.slow
def test_one_disk_waits_for_the_restart() -> None:
    run = LessonRun.open(find_lesson("one-disk"))
    while run.progress_key[:2] != (1, Phase.TASK):
        complete_phase(run)
    assert run.guide.is_awaiting_intervention


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new", "is_skipped"),
    [
        ("watchdog", "", "", True),
        ("dead-node", "", "", False),
        ("write-safety", "", "", False),
        ("mine", "", "", False),
        ("watchdog", '"quorum"', '"quorum", "timers"', False),
        ("watchdog", '"quorum"', '"membership"', False),
        ("watchdog", '"quorum"', '"sequence"', False),
        ("watchdog", "check = [", 'check = [{ event = "status", where = { state = "token_timeout" } }, ', False),
        ("watchdog", "check = [", 'check = [{ event = "state_entered", where = { state = "GATHER" } }, ', False),
    ],
)
def test_token_timeout_is_skipped_once_it_has_been_taught(name: str, old: str, new: str, is_skipped: bool) -> None:
    text = (Path(__file__).parent / "data" / "isolation.toml").read_text(encoding="utf-8")
    run = LessonRun.open(parse_lesson(text.replace(old, new), Path(f"{name}.toml")))
    before_timeouts_end_ns = run.session.cursor_time_ns + 6 * SECOND
    steps = [step for step in run.stepper.iter_steps(before_timeouts_end_ns) if step.kind is not StepKind.ACTION]
    assert (steps == []) == is_skipped
