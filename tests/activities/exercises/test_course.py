"""Tests that an error in the learner's file is never hidden behind a new task."""

from pathlib import Path

import pytest

from tests.activities.exercises.samples import check_quickly
from totemviz.activities.exercises.catalog import STARTER, assemble_solution
from totemviz.activities.exercises.course import Course, Phase

SOURCE = STARTER + assemble_solution(1)


def save(course: Course, source: str) -> None:
    course.apply(check_quickly(source, course.begin_check(source).exercise))


@pytest.mark.parametrize(
    ("broken", "says"),
    [(f"{SOURCE}import nope\n", "ModuleNotFoundError"), (SOURCE.replace("_and_pass", ""), "update_and_pass")],
    ids=["import", "name"],
)
def test_error_is_shown_and_keeps_the_check_marks(broken: str, says: str) -> None:
    course = Course(Path("mine.py"))
    save(course, SOURCE)
    save(course, broken)
    assert (course.passed, course.phase) == (1, Phase.FAILED)
    assert says in course.slide.headline

    reopened = Course(course.path)
    save(reopened, broken)
    assert says in reopened.slide.headline
