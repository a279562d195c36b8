"""A lesson file is read, or refused in one line that names file, line and mend."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest

from totemviz.lessons.catalog import all_lessons, find_lesson
from totemviz.lessons.placeholders import PLACEHOLDER
from totemviz.lessons.resources import lessons_folder
from totemviz.lessons.schema import LessonError, parse_lesson

GOOD = Path(__file__).with_name("two.toml").read_text(encoding="utf-8")
REFUSED = tomllib.loads(Path(__file__).with_name("refused.toml").read_text(encoding="utf-8"))["refused"]
CHOICES = GOOD[GOOD.index("[[steps.predict.choices]]") :]


def test_good_lesson() -> None:
    lesson = parse_lesson(GOOD, Path("two.toml"))
    assert lesson.name == "two"
    assert [step.title for step in lesson.steps] == ["Do", "Bet"]
    assert lesson.scenario.profile_of(3) == "usb-stick"
    assert len(lesson.conf.nodes) == 3


@pytest.mark.parametrize(
    ("old", "new", "line", "words"), [*REFUSED, (CHOICES, 'span = "loss,ring"', 31, "no check named 'loss'")]
)
def test_errors_name_file_line_and_mend(old: str, new: str, line: int, words: str) -> None:
    assert GOOD.count(old) == 1
    with pytest.raises(LessonError) as caught:
        parse_lesson(GOOD.replace(old, new), Path("two.toml"))
    message = str(caught.value)
    assert "\n" not in message
    assert message.startswith(f"two.toml:{line}: "), message
    assert words in message


def test_a_step_needs_something_to_do_and_something_that_tells_it_is_done() -> None:
    nothing = GOOD[: GOOD.index("[steps.predict]")]
    with pytest.raises(LessonError, match=r"^t.toml:26: step 2 asks for nothing"):
        parse_lesson(nothing, Path("t.toml"))
    head = GOOD[: GOOD.index("goal = ")]
    with pytest.raises(LessonError, match=r"^t.toml:12: nothing would tell"):
        parse_lesson(head, Path("t.toml"))


def test_library() -> None:
    found = find_lesson("domino")
    assert all_lessons()["domino"] == found
    assert found.title == "The domino effect"
    with pytest.raises(LessonError, match=r"no lesson 'chess'; use one of .*domino"):
        find_lesson("chess")


def test_the_course_can_be_read_at_night() -> None:
    """All its words together, hints and what is told of mistakes included."""
    prose = {"title", "summary", "text", "task", "hints", "why", "question", "because", "say"}

    def words(part: object, field: str = "") -> int:
        if isinstance(part, dict):
            return sum(
                words(value, key) for key, value in part.items() if key not in ("scenario", "solution", "example")
            )
        if isinstance(part, list):
            return sum(words(value, field) for value in part)
        return len(PLACEHOLDER.sub("word", part).split()) if field in prose and isinstance(part, str) else 0

    assert sum(words(tomllib.loads(path.read_text())) for path in lessons_folder().glob("*.toml")) < 9_650
