"""Tests for learner mistakes, and for the validation of every bundled lesson."""

import re
from collections import Counter
from contextlib import suppress
from pathlib import Path

import pytest

from tests.activities.lessons.course_terms import load_course
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.tiers import mark_all_but
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.challenges import CHALLENGE_LESSON, list_challenges
from totemviz.activities.lessons.learner_actions import StepBackAction, StepForwardAction, UndoAction
from totemviz.activities.lessons.loader import load_lesson, parse_lesson
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.playthrough_validator import validate_lesson
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import choose_answers, complete_phase, perform_actions_job
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.events.events import WatchdogExpired
from totemviz.jobs import run_job
from totemviz.model.steps.sizes import StepSize
from totemviz.session.stepper import Stepper
from totemviz.session.undo import undo_job
from totemviz.sim.interventions import DropPacket, RestoreLinks, StallDisk
from totemviz.tui.lesson.fit import find_overflows
from totemviz.tui.lesson.placeholders import validate_ui_references
from totemviz.units import SECOND, Duration

SAMPLED_LESSONS = {"token", "lost-packet", "real-recording"}
"""The lessons that CI validates, which plays them many times. `test_stops.py` plays every lesson once."""
SOURCE = Path(__file__).parent / "data" / "stalled-disk.toml"


@pytest.mark.slow
def test_bundled_lessons_refer_only_to_existing_ui_elements() -> None:
    for name in COURSE_ORDER:
        validate_ui_references(find_lesson(name))


@pytest.mark.parametrize("name", mark_all_but(SAMPLED_LESSONS, COURSE_ORDER, pytest.mark.nightly))
@pytest.mark.slow
def test_bundled_lesson_is_valid(name: str) -> None:
    assert list(validate_lesson(find_lesson(name))) == []


@pytest.mark.slow
@pytest.mark.parametrize("steps", mark_all_but({0, 5, 10}, range(11), pytest.mark.nightly))
def test_first_lesson_tolerates_extra_steps_and_undo(steps: int) -> None:
    """Check that the scripted write still counts if it ends early, and that undo doesn't remove it."""
    run = LessonRun.open(find_lesson("the-problem"))
    while run.step is not None:
        if run.phase is Phase.TASK:
            run_job(perform_actions_job(run, [StepForwardAction("hop", steps)]))
        if run.phase is Phase.TASK:
            with suppress(ValueError):
                run_job(perform_actions_job(run, [UndoAction()]))
        complete_phase(run)
    assert {write.node for write in run.session.cursor.state.writes.values()} == {1, 3}


def test_undo_is_limited_to_the_current_task() -> None:
    run = LessonRun.open(load_lesson(SOURCE))
    run.session.intervene(StallDisk(node=3, duration=Duration(10 * SECOND)))
    run.update()
    assert run.guide.near_miss_text.startswith("10.0 s is too short")
    run_job(undo_job(run.session))
    run.update()
    assert run.guide.near_miss_text == ""
    run.session.intervene(StallDisk(node=3, duration=Duration(20 * SECOND)))
    assert [step.title for step in run.update()] == ["Stall"]
    run.next_step()
    with pytest.raises(ValueError, match="nothing to undo"):
        run_job(undo_job(run.session))
    assert run.step_counter == (2, 4)


@pytest.mark.slow
def test_fault_happens_at_the_moment_on_the_screen_and_completes_its_task() -> None:
    run = LessonRun.open(find_lesson("quorum"))
    while run.phase is not Phase.TASK:
        complete_phase(run)
    index = run.index
    run.session.advance(2 * SECOND)
    run.update()
    run.session.rewind(SECOND)
    seen_ns = run.session.cursor_time_ns
    complete_phase(run)
    assert run.session.world.applied[-1].at == seen_ns
    assert index in run.completed_at


def test_lesson_continues_at_the_furthest_point_after_stepping_back() -> None:
    run = LessonRun.open(find_lesson("lost-packet"))
    while (run.index, run.phase) != (2, Phase.OBSERVE):
        complete_phase(run)
    position = run.session.cursor.position
    for _ in range(5):
        Stepper(run.session, size=StepSize.HOP).back()
    run.answer(*choose_answers(run, correct=True))
    run.next_step()
    assert (run.step_counter, run.session.cursor.position) == ((4, 4), position)
    while (run.index, run.phase) != (3, Phase.TASK):
        complete_phase(run)
    run_job(perform_actions_job(run, [StepBackAction("hop", 5), DropPacket(kind="orf_token")]))
    assert run.step_counter == (4, 4)
    assert [done for _, done in run.guide.checklist] == [True, False]


@pytest.mark.nightly
def test_failed_task_pauses_playback_and_its_advice_works() -> None:
    """Check that going back 30 seconds, as the feedback advises, leaves time to restore the links."""
    run = LessonRun.open(find_lesson("watchdog"))
    while (run.index, run.phase) != (2, Phase.TASK):
        complete_phase(run)
    run.session.advance(600 * SECOND)
    run.update()
    assert isinstance(run.session.cursor.event.body, WatchdogExpired)
    assert run.guide.near_miss_text.startswith("Node C's watchdog has already expired")
    run.session.rewind(30 * SECOND)
    run.guide.seek_for_intervention()
    run.session.intervene(RestoreLinks())
    run.session.advance(10 * SECOND)
    assert [step.title for step in run.update()] == ["Restore the network in time"]


def test_correct_answers_are_spread_over_the_letters() -> None:
    """Check that the order of the choices is evenly distributed, and deterministic for each attempt."""
    letters = Counter()
    for number in range(20):
        for lesson in load_course().values():
            shuffled = lesson.for_attempt(number)
            assert shuffled == shuffled.for_attempt(number)
            for question in (question for step in shuffled.steps for question in (step.predict, step.saw) if question):
                if not question.check_names and not question.has_node_choices:  # Node choices aren't shuffled.
                    letters[len(question.choices), question.get_correct_answer({})] += 1
    for (choices, _), count in letters.items():
        total = sum(n for (c, _), n in letters.items() if c == choices)
        assert choices > 3 or 0.7 / choices < count / total < 1.3 / choices, letters


def test_no_letter_is_correct_for_most_questions_of_a_lesson() -> None:
    course = load_course()
    lessons = [lesson.for_attempt(number) for lesson in course.values() for number in range(5)]
    lessons += [challenge.build_lesson() for challenge in list_challenges(course[CHALLENGE_LESSON])]
    for lesson in lessons:
        questions = (question for step in lesson.steps for question in (step.predict, step.saw) if question)
        letters = Counter(
            each.get_correct_answer({}) for each in questions if each.is_multiple_choice and each.is_asked
        )
        assert max(letters.values(), default=0) <= (letters.total() + 1) // 2, lesson.name


def test_simulation_does_not_advance_during_a_question() -> None:
    run = LessonRun.open(load_lesson(SOURCE))
    while run.question is None:
        complete_phase(run)
    event_count = len(run.session.timeline)
    time_ns = run.session.cursor_time_ns
    assert not run.session.advance(SECOND)
    run.update()
    assert (len(run.session.timeline), run.session.cursor_time_ns) == (event_count, time_ns)
    assert run.session.pause_reason is not None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "fragment"),
    [
        (
            '{ action = "stall_disk", node = 3, duration = "20s" }]',
            '{ action = "kill", node = 2 }]',
            "does not complete",
        ),
        ('node = 1, duration = "20s" }]', 'node = 3, duration = "20s" }]', "near miss 2 completes the task"),
        (
            '[{ action = "stall_disk", node = 1, duration = "20s" }]',
            '[{ action = "kill", node = 1 }]',
            "gets no feedback",
        ),
        ("node(1).members == 2 and node(2).members == 2", "every(corosync)", "before the learner does anything"),
    ],
)
def test_validation_reports_broken_steps(old: str, new: str, fragment: str) -> None:
    text = SOURCE.read_text()
    assert text.count(old) == 1
    lesson = parse_lesson(text.replace(old, new), Path("mine.toml"))
    assert any(fragment in problem for problem in validate_lesson(lesson))


@pytest.mark.parametrize(
    ("new", "fragment"),
    [
        ("{key:jump}", "unknown key"),
        ("[the token](tokn)", "unknown object"),
        ("{fault:melt}", "unknown fault"),
        ("press `x`", "change keys, so write {key:fault}"),
        ("look for `state_entered`", "names of events"),
        ("why (tab 4)", "Pages don't have numbers"),
    ],
)
def test_text_cannot_refer_to_unknown_ui_elements(new: str, fragment: str, tmp_path: Path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(SOURCE.read_text().replace("The first step", new))
    line = path.read_text().partition(new)[0].count("\n") + 1
    with pytest.raises(ValueError, match=f"mine.toml:{line}: .*{fragment}"):
        validate_ui_references(parse_lesson(path.read_text(), path))


def test_empty_layer_name_is_reported(tmp_path: Path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(SOURCE.read_text().replace("[[steps]]", '[[steps]]\nshow = [""]', 1))
    with pytest.raises(ValueError, match=r"mine.toml:\d+: .*unknown layer or page"):
        validate_ui_references(parse_lesson(path.read_text(), path))


@pytest.mark.slow
def test_short_text_is_not_reported() -> None:
    assert not list(find_overflows(load_lesson(SOURCE)))


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    mark_all_but(
        ["That was another disk.", "No."],
        ["The first step.", "That was another disk.", "No.", "Look at the client.", "The end."],
        pytest.mark.nightly,
    ),
)
def test_text_that_does_not_fit_is_reported(text: str) -> None:
    assert list(find_overflows(parse_lesson(SOURCE.read_text().replace(text, "word " * 120), SOURCE)))


def test_example_in_the_authoring_guide_passes_the_check(tmp_path: Path) -> None:
    guide = ROOT / "assets" / "docs" / "guides" / "write-a-lesson.md"
    (example,) = re.findall(r"```toml\n(title = .*?)```", guide.read_text(encoding="utf-8"), re.DOTALL)
    path = tmp_path / "my-lesson.toml"
    path.write_text(example, encoding="utf-8")
    result = run_totemviz("lesson", "--check", path)
    assert (result.returncode, result.stderr) == (0, ""), result.stdout


REWINDING_LESSON = """
title = "A rewind"
summary = "For tests"

[[steps]]
title = "One node"
text = "The first step."
task = "Cut the power to A."
solution = [{ action = "power_loss", node = 1 }]
check = [{ event = "intervened" }]
why = "A is off."

[[steps]]
title = "Two nodes"
rewind = true
text = "The second step."
task = "Cut the power to A and B, and start A."
solution = [{ action = "power_loss", node = 1 }, { action = "power_loss", node = 2 }, { action = "restart", node = 1 }]
check = [{ event = "intervened", count = 3 }]
why = "B is off."
"""


@pytest.mark.slow
def test_action_before_a_rewind_does_not_count_as_performed() -> None:
    run = LessonRun.open(parse_lesson(REWINDING_LESSON, Path("mine.toml")))
    while not run.is_at_task(1):
        complete_phase(run)
    assert run.guide.remaining_solution == run.step.solution
    complete_phase(run)
    assert run.phase is Phase.EXPLAIN


@pytest.mark.slow
def test_solution_that_is_impossible_for_a_slow_learner_is_reported() -> None:
    text = """
        title = "Too late"
        summary = "For tests"
        scenario.interventions = [{ at = "15s", action = "restart", node = 2 }]

        [[steps]]
        title = "Start B"
        text = "The only step."
        task = "Start B, and write a file."
        meanwhile = [{ action = "power_loss", node = 2 }]
        solution = [{ action = "write", node = 1 }, { action = "restart", node = 2 }]
        check = [{ event = "write_finished" }, { event = "intervened", where = { action = "restart" }, name = "on" }]
        goal = "time < 15s"
        why = "B is on."
    """
    assert "a delay" in [*validate_lesson(parse_lesson(text, Path("mine.toml")))][-1]
