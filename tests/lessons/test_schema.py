"""Tests for loading lesson files, and for the error messages about invalid ones."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest

from totemviz.lessons.catalog import find_lesson, load_all_lessons
from totemviz.lessons.placeholders import PLACEHOLDER_PATTERN
from totemviz.lessons.resources import find_lessons_dir
from totemviz.lessons.schema import LessonError, parse_lesson

DATA = Path(__file__).parent / "data"
VALID_LESSON = (DATA / "valid_lesson.toml").read_text(encoding="utf-8")
INVALID_EDITS = tomllib.loads((DATA / "invalid_lesson_edits.toml").read_text(encoding="utf-8"))["refused"]
CHOICES = VALID_LESSON[VALID_LESSON.index("[[steps.predict.choices]]") :]


def test_valid_lesson_is_parsed() -> None:
    lesson = parse_lesson(VALID_LESSON, Path("two.toml"))
    assert lesson.name == "two"
    assert [step.title for step in lesson.steps] == ["Do", "Bet"]
    assert lesson.scenario.get_disk_profile(3).name == "usb-stick"
    assert len(lesson.conf.nodes) == 3


@pytest.mark.parametrize(
    ("old", "new", "line", "fragment"), [*INVALID_EDITS, (CHOICES, 'span = "loss,ring"', 31, "no check named 'loss'")]
)
def test_error_names_file_line_and_fix(old: str, new: str, line: int, fragment: str) -> None:
    assert VALID_LESSON.count(old) == 1
    with pytest.raises(LessonError) as caught:
        parse_lesson(VALID_LESSON.replace(old, new), Path("two.toml"))
    message = str(caught.value)
    assert "\n" not in message
    assert message.startswith(f"two.toml:{line}: "), message
    assert fragment in message


def test_step_needs_a_task_and_a_completion_check() -> None:
    without_task = VALID_LESSON[: VALID_LESSON.index("[steps.predict]")]
    with pytest.raises(LessonError, match=r"^t.toml:26: step 2 asks for nothing"):
        parse_lesson(without_task, Path("t.toml"))
    without_check = VALID_LESSON[: VALID_LESSON.index("goal = ")]
    with pytest.raises(LessonError, match=r"^t.toml:12: nothing would tell"):
        parse_lesson(without_check, Path("t.toml"))


def test_catalog_finds_lessons_by_name() -> None:
    lesson = find_lesson("domino")
    assert load_all_lessons()["domino"] == lesson
    assert lesson.title == "The domino effect"
    with pytest.raises(LessonError, match=r"no lesson 'chess'; use one of .*domino"):
        find_lesson("chess")


def test_course_stays_within_word_budget() -> None:
    """Count all prose in the lessons, including hints and feedback."""
    prose = {"title", "summary", "text", "task", "hints", "why", "question", "because", "say"}

    def count_words(part: object, field: str = "") -> int:
        if isinstance(part, dict):
            return sum(
                count_words(value, key) for key, value in part.items() if key not in ("scenario", "solution", "example")
            )
        if isinstance(part, list):
            return sum(count_words(value, field) for value in part)
        return len(PLACEHOLDER_PATTERN.sub("word", part).split()) if field in prose and isinstance(part, str) else 0

    assert sum(count_words(tomllib.loads(path.read_text())) for path in find_lessons_dir().glob("*.toml")) < 9_650
