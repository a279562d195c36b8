"""All lessons, and the course that they make."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from totemviz.errors import use_one_of
from totemviz.lessons.challenges import CHALLENGE_LESSON, CHALLENGE_PREFIX, list_challenges
from totemviz.lessons.resources import lessons_folder
from totemviz.lessons.schema import Lesson, LessonError, load_lesson


def all_lessons() -> dict[str, Lesson]:
    """Every lesson by name, in the order of the names."""
    return {path.stem: load_lesson(path) for path in _paths()}


def find_lesson(name: str) -> Lesson:
    """Return the lesson or challenge with that name, or in that file. Raises LessonError if there is none."""
    if name.endswith(".toml"):
        return load_lesson(Path(name))
    if name.startswith(CHALLENGE_PREFIX):
        challenges = list_challenges(find_lesson(CHALLENGE_LESSON))
        for challenge in challenges:
            if challenge.name == name:
                return challenge.build_lesson()
        raise LessonError(f"there is no challenge {name!r}; use {challenges[0].name} to {challenges[-1].name}")
    paths = {path.stem: path for path in _paths()}
    if name not in paths:
        raise LessonError(f"there is no lesson {name!r}; {use_one_of(paths, name)}, or a file.toml of your own")
    return load_lesson(paths[name])


def course(lessons: Mapping[str, Lesson]) -> list[Lesson]:
    """The lessons in the order of the course; those without a place in it come after it, by name."""
    return sorted(lessons.values(), key=lambda lesson: (not lesson.place, lesson.place, lesson.name))


def stories() -> list[Path]:
    """Scenarios worth watching, in their order."""
    return sorted((lessons_folder() / "demos").glob("*.toml"))


def _paths() -> list[Path]:
    return sorted(lessons_folder().glob("*.toml"))
