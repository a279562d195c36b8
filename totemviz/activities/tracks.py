"""The tracks of the course, which put the bundled lessons in order. They are defined in `tracks.toml`."""

import tomllib
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple


class Track(NamedTuple):
    """A series of lessons about one subject.

    Attributes:
        name: The identifier that commands use, such as "protocol".
        title: The name of the track in menus.
        summary: A few words about the subject, which are shown next to the title.
        lessons: The names of the lessons, in order.
    """

    name: str
    title: str
    summary: str
    lessons: list[str]

    def describe_progress(self, finished: Collection[str]) -> str:
        """Return a text such as "2 of 7 done", given the names of all finished lessons."""
        return f"{sum(name in finished for name in self.lessons)} of {len(self.lessons)} done"


_COURSE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

TRACKS = {table["name"]: Track(**table) for table in _COURSE["tracks"]}
"""The tracks by name, in the order of the course."""

COURSE_ORDER = [name for track in TRACKS.values() for name in track.lessons]

FIRST_TRACK = TRACKS["protocol"]
"""The track for newcomers, which ends with a table of the claims that it tests."""

TIMEOUT_LESSON = "dead-node"
"""The lesson that teaches how a lost token leads to a new membership."""

LESSONS_AFTER_TIMEOUTS = frozenset(COURSE_ORDER[COURSE_ORDER.index(TIMEOUT_LESSON) + 1 :])
"""The lessons that come after the course has covered token timeouts."""

PUZZLE_TRACK = Track(**_COURSE["puzzles"])
"""The track "Break the protocol." Its `lessons` are levels, which have their own format and screen."""

MENU_TRACKS = [*TRACKS.values()]
"""All tracks in the order of the menus. The puzzles come second, because they need only the first track."""
MENU_TRACKS.insert(1, PUZZLE_TRACK)


def find_track(lesson_name: str) -> Track | None:
    """Return the track that contains a lesson, or None if the lesson isn't part of the course."""
    return next((track for track in TRACKS.values() if lesson_name in track.lessons), None)
