"""Lookup of the bundled lessons and levels.

A challenge is built from the `diagnose` lesson, so it has no file of its own.
"""

from pathlib import Path

from totemviz.activities.lessons.challenges import CHALLENGE_LESSON, CHALLENGE_PREFIX, list_challenges
from totemviz.activities.lessons.loader import load_lesson
from totemviz.activities.lessons.schema import Lesson, LessonError
from totemviz.activities.puzzles.level import Level, load_level
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.errors import UserError, suggest_names
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.filetypes.detection import LEVEL_LINE
from totemviz.filetypes.small_text import read_small_text


def load_all_lessons() -> dict[str, Lesson]:
    """Load all bundled lessons and return them by name, in alphabetical order."""
    return {path.stem: load_lesson(path) for path in _list_lesson_paths()}


def find_lesson(name: str) -> Lesson:
    """Load a lesson by its name or path.

    Args:
        name: The name of a bundled lesson, a challenge such as "challenge-3", or a path that ends with `.toml`.

    Raises:
        LessonError: The lesson doesn't exist or is invalid.
    """
    if name.lower().endswith(".toml"):
        return load_lesson(Path(name))
    if name.startswith(CHALLENGE_PREFIX):
        return _find_challenge(name)
    paths = {path.stem: path for path in _list_lesson_paths()}
    if name not in paths:
        advice = suggest_names([*paths, *PUZZLE_TRACK.lessons], name)
        raise LessonError(f"There is no lesson {name!r}; {advice}, or the path of a .toml file.")
    return load_lesson(paths[name])


def _find_challenge(name: str) -> Lesson:
    challenges = list_challenges(find_lesson(CHALLENGE_LESSON))
    for challenge in challenges:
        if challenge.name == name:
            return challenge.build_lesson()
    raise LessonError(f"There is no challenge {name!r}. Use {challenges[0].name} to {challenges[-1].name}.")


def load_all_levels() -> list[Level]:
    """Load the bundled levels of "Break the protocol," in the order of the track."""
    return [load_level(find_lessons_dir() / f"{name}.toml") for name in PUZZLE_TRACK.lessons]


def find_level(name: str) -> Level | None:
    """Load a bundled level by its name, or a level file by its path. Return None if `name` isn't a level.

    Raises:
        LevelError: The level is invalid.
    """
    if name in PUZZLE_TRACK.lessons:
        return load_level(find_lessons_dir() / f"{name}.toml")
    return load_level(Path(name)) if _is_level_file(name) else None


def _is_level_file(name: str) -> bool:
    try:
        return name.lower().endswith(".toml") and bool(LEVEL_LINE.search(read_small_text(name)))
    except OSError, UserError:  # `find_lesson` reports a file that can't be read.
        return False


def _list_lesson_paths() -> list[Path]:
    return sorted(path for path in find_lessons_dir().glob("*.toml") if path.stem not in PUZZLE_TRACK.lessons)
