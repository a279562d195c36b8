"""Tests for loading lesson files, and for the error messages about invalid ones."""

import tomllib
from pathlib import Path

import pytest

from totemviz.activities.catalog import find_lesson, load_all_lessons
from totemviz.activities.lessons.loader import parse_lesson
from totemviz.activities.lessons.schema import LessonError
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.protocols.ha.watchdog_mux import RESET_AFTER_EXPIRY_S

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
    with pytest.raises(LessonError, match=r"^t.toml:26: Step 2 has no task"):
        parse_lesson(without_task, Path("t.toml"))
    without_check = VALID_LESSON[: VALID_LESSON.index("goal = ")]
    with pytest.raises(LessonError, match=r"^t.toml:12: This task can never be completed"):
        parse_lesson(without_check, Path("t.toml"))


@pytest.mark.parametrize(("name", "fragment"), [("tape", "no example recording"), ("one-write", "can't be changed")])
def test_step_on_a_recording_is_checked(name: str, fragment: str) -> None:
    with pytest.raises(LessonError, match=fragment):
        parse_lesson(VALID_LESSON.replace('title = "Do"', f'title = "Do"\nrecording = "{name}"'), Path("t.toml"))


@pytest.mark.parametrize(
    ("old", "new", "fragment"),
    [
        ('until = "stuck"', 'until = "raced"', '"disks"'),
        ('show = "article", until = "stuck"', 'show = "measured", until = "stuck"', 'show = "article"'),
        ('show = "article", until = "stuck"', 'show = "measured", until = "close-call"', "ha = true"),
        ('until = "stuck"', 'until = "stuck", continues = true', "previous step"),
        ('task = "Watch the writes on A and C."', "", "requires a task"),
        ('title = "Stall the disk"', 'title = "Stall the disk"\ngoal = "time > 0s"', "only to the simulator"),
        ('"No node can write.", right = true },', '"1", right = true },' + '{ text = "2" },' * 2, "3 choices"),
    ],
)
def test_live_step_is_checked(old: str, new: str, fragment: str) -> None:
    path = find_lesson("domino").path
    with pytest.raises(LessonError, match=rf"domino.toml:\d+: .*{fragment}"):
        parse_lesson(path.read_text(encoding="utf-8").replace(old, new), path)


@pytest.mark.slow
def test_catalog_finds_lessons_by_name() -> None:
    lesson = find_lesson("domino")
    assert load_all_lessons()["domino"] == lesson
    assert lesson.title == "The domino effect"
    with pytest.raises(LessonError, match=r"no lesson 'chess'; use one of .*domino"):
        find_lesson("chess")


@pytest.mark.slow
def test_every_lesson_is_in_exactly_one_track() -> None:
    assert sorted(COURSE_ORDER) == sorted(load_all_lessons())


def test_hung_disk_states_the_time_from_the_expiry_to_the_reset() -> None:
    step = next(step for step in find_lesson("hung-disk").steps if step.title == "Turn on HA")
    assert f" {RESET_AFTER_EXPIRY_S} s" in step.why
