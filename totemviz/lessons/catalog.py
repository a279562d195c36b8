"""Lookup of the bundled lessons and demo scenarios."""

from __future__ import annotations

from pathlib import Path

from totemviz.errors import suggest_names
from totemviz.lessons.challenges import CHALLENGE_LESSON, CHALLENGE_PREFIX, list_challenges
from totemviz.lessons.lessons_directory import find_lessons_dir
from totemviz.lessons.schema import Lesson, LessonError, load_lesson
from totemviz.lessons.tracks import RENAMED_LESSONS


def load_all_lessons() -> dict[str, Lesson]:
    """Load all bundled lessons and return them by name, in alphabetical order."""
    return {path.stem: load_lesson(path) for path in _list_lesson_paths()}


def find_lesson(name: str) -> Lesson:
    """Load a lesson by its name or path.

    Args:
        name: The current or former name of a bundled lesson, a challenge such as "challenge-3", or a path that ends
            with `.toml`.

    Raises:
        LessonError: The lesson doesn't exist or is invalid.
    """
    if name.endswith(".toml"):
        return load_lesson(Path(name))
    if name.startswith(CHALLENGE_PREFIX):
        challenges = list_challenges(find_lesson(CHALLENGE_LESSON))
        for challenge in challenges:
            if challenge.name == name:
                return challenge.build_lesson()
        raise LessonError(f"There is no challenge {name!r}. Use {challenges[0].name} to {challenges[-1].name}.")
    paths = {path.stem: path for path in _list_lesson_paths()}
    name = RENAMED_LESSONS.get(name, name)
    if name not in paths:
        raise LessonError(f"There is no lesson {name!r}; {suggest_names(paths, name)}, or the path of a .toml file.")
    return load_lesson(paths[name])


def list_demo_paths() -> list[Path]:
    """Return the paths of the bundled demo scenarios, sorted by file name."""
    return sorted((find_lessons_dir() / "demos").glob("*.toml"))


def _list_lesson_paths() -> list[Path]:
    return sorted(find_lessons_dir().glob("*.toml"))
