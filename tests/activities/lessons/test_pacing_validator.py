"""Tests that `totemviz lesson --check` reports unchecked tasks, skipped events, and unsuitable speeds."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.loader import parse_lesson
from totemviz.activities.lessons.playthrough_validator import validate_lesson
from totemviz.activities.lessons.schema import LessonError

LESSON = """
title = "Pacing"
summary = "For tests"
scenario = { seed = 7 }

[[steps]]
title = "Two writes"
text = "C gets the token before A does."
meanwhile = [{ action = "write", node = 3, path = "300.txt" }]
task = "Press {key:hop.next}."
solution = [{ action = "write", node = 1 }, { action = "step", unit = "hop", times = 9 }]
check = [
  { task = "Press {key:write}.", event = "write_started", node = 1 },
  { event = "message_ordered", node = 3, name = "first" },
  # More checks
]
predict = { question = "Who sends first?", choices = [{ text = "A", because = "No." }, { text = "C", right = true }] }

[[steps]]
title = "A failure"
text = "This takes almost seven seconds."
speed = 1
task = "Press {key:play}."
meanwhile = [{ action = "kill_permanently", node = 3 }]
check = [{ event = "membership_installed" }]
"""
LATER_CHECK = '{ event = "change_committed", count = 12, name = "last" },'


def iter_problems(*replacements: tuple[str, str]) -> Iterator[str]:
    text = LESSON
    for old, new in replacements:
        assert text.count(old) == 1
        text = text.replace(old, new)
    return validate_lesson(parse_lesson(text, Path("mine.toml")))


def validate(*replacements: tuple[str, str]) -> list[str]:
    return list(iter_problems(*replacements))


@pytest.mark.slow
def test_well_paced_lesson_passes() -> None:
    assert validate() == []


@pytest.mark.slow
def test_task_that_stays_unchecked_is_reported() -> None:
    problems = iter_problems(('"write_started", node = 1', '"change_queued", node = 1, count = 2'))
    assert "The task “Press {key:write}.” stays unchecked" in next(problems)


@pytest.mark.slow
def test_skipped_event_is_reported_unless_the_prediction_is_about_another_check() -> None:
    runs_on = ("# More checks", LATER_CHECK)
    (problem,) = validate(runs_on)
    assert "skips the predicted event (message_ordered)" in problem
    assert validate(runs_on, ("predict = {", 'predict = { about = "last",')) == []


@pytest.mark.slow
@pytest.mark.parametrize(("speed", "fragment"), [("0.5", "waits for more"), ("10", "less than a second")])
def test_unsuitable_speed_is_reported_with_a_better_one(speed: str, fragment: str) -> None:
    (problem,) = validate(
        ("speed = 1", f"speed = {speed}"),
        ('meanwhile = [{ action = "kill_permanently", node = 3 }]', ""),  # Each step of a fault would be held.
        ('check = [{ event = "membership_installed" }]', 'goal = "time > 10s"'),
    )
    assert fragment in problem
    assert "Set speed = 1 " in problem


@pytest.mark.slow
def test_order_dependent_dead_end_is_reported() -> None:
    """Check a task that waits for a scripted write, which can finish before the learner's write."""
    problems = iter_problems(("node = 1 },\n", 'node = 1, name = "mine" },\n'), ('name = "first"', 'after = "mine"'))
    assert "steps forward and back before each action, the task can't be completed" in next(problems)


def test_prediction_must_be_about_an_existing_check() -> None:
    with pytest.raises(LessonError, match=r"mine.toml:\d+: No check .* 'nothing'"):
        validate(("predict = {", 'predict = { about = "nothing",'))


@pytest.mark.slow
def test_task_that_ends_in_gather_is_reported() -> None:
    old = '{ event = "membership_installed" }]'
    new = '{ event = "state_entered", where = { state = "GATHER" } }]'
    (problem,) = validate((old, new))
    assert "gather state" in problem
    assert validate((old, f"{new}\nat_once = true")) == []


def test_task_that_ends_with_different_values_is_reported() -> None:
    path = find_lesson("the-problem").path
    lesson = parse_lesson(path.read_text(encoding="utf-8").replace("at_once = true", ""), path)
    assert [problem[:6] for problem in validate_lesson(lesson) if "different values" in problem] == ["step 2", "step 3"]
