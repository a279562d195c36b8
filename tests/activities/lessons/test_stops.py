"""Tests that the solution of each lesson passes the steps that the lesson exists to teach, without the interface."""

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.activities.lessons.stops import EXPECTED_STOPS, assert_stops_include, iter_playback_stops
from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import complete_phase, solve_steps_job
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.jobs import run_job
from totemviz.units import SECOND

LIVE_LESSONS = {"domino", "hung-disk"}
"""These lessons use the stall screen, which has no steps to play back."""
QUICK_LESSONS = {"the-problem", "token", "four-stages", "lost-packet", "aru", "write-path", "dead-node", "quorum"}
QUICK_LESSONS |= {"real-recording", "recovery", "paper-differences"}
LESSONS = [name for name, stops in EXPECTED_STOPS.items() if stops and name not in LIVE_LESSONS]


@pytest.mark.parametrize("name", mark_all_but(QUICK_LESSONS, LESSONS, pytest.mark.slow))
def test_lesson_stops_at_its_subject(name: str, snapshot: SnapshotAssertion) -> None:
    run = LessonRun.open(find_lesson(name))
    stops = []
    while not run.finished:
        if name not in QUICK_LESSONS and run.phase is Phase.PREDICT and run.question.is_duration:
            run.answer(SECOND)  # Finding the right answer would simulate the task twice.
        is_at_task = run.phase is Phase.TASK and not run.needs_new_session
        stepper = run.stepper
        start = run.session.moment
        complete_phase(run)
        if is_at_task:
            stops += iter_playback_stops(stepper, start)
    assert_stops_include([stop for stop, _ in stops], EXPECTED_STOPS[name])
    headlines = "".join(" ".join(headline) + "\n" for _, headline in stops)
    assert headlines == snapshot(extension_class=TextSnapshot)


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in COURSE_ORDER if name not in LESSONS])
def test_lesson_without_stops_can_be_finished(name: str) -> None:
    """Together with the previous test, this plays every lesson to its end."""
    run = LessonRun.open(find_lesson(name))
    assert run_job(solve_steps_job(run, len(run.lesson.steps)))
    assert run.finished
