"""The format in which a saved run stores its talk. `totemviz.session.talk` describes the parts of a talk."""

from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Annotated

import msgspec

from totemviz.sim.scenario_limits import MAX_CHAPTER_STEPS, MAX_CHAPTERS, MAX_NOTE_CHARS, MAX_TITLE_CHARS
from totemviz.units import Duration

type _Title = Annotated[str, msgspec.Meta(max_length=MAX_TITLE_CHARS)]
type _Note = Annotated[str, msgspec.Meta(max_length=MAX_NOTE_CHARS)]

LOOK_NAMES = {
    "view": ("cluster", "timeline", "sequence", "events", "log", "packet", "source", "files", "node", "why"),
    "picture": ("ring", "rack"),
    "step_size": ("step", "hop", "lap", "event"),
}
"""The values that each of these keys of a chapter can have."""


class SavedStep(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """A step of a chapter. The cursor is at the virtual `time`, after the first `events` events with that time."""

    time: Duration
    events: Annotated[int, msgspec.Meta(ge=0)] = 0
    hidden: bool = False
    note: _Note = ""


class SavedChapter(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """A chapter, with the name of its branch and the way in which its steps are shown."""

    title: _Title
    note: _Note = ""
    branch: str
    view: str = "cluster"
    picture: str = "ring"
    step_size: str = "step"
    inspector: bool = False
    node: int = 0
    ends_demo: bool = False
    steps: Annotated[tuple[SavedStep, ...], msgspec.Meta(max_length=MAX_CHAPTER_STEPS)]


class SavedTalk(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """The text of the title slide, and the chapters in the order of the talk."""

    title: _Title = ""
    author: _Title = ""
    chapters: Annotated[tuple[SavedChapter, ...], msgspec.Meta(max_length=MAX_CHAPTERS)] = ()


def iter_talk_errors(talk: SavedTalk, branch_ends: Mapping[str, Duration]) -> Iterator[tuple[list[str], str]]:
    """Yield (key path, message) for each error. `branch_ends` has the time that each saved branch had reached."""
    for index, chapter in enumerate(talk.chapters):
        key_path = ["session", "talk", "chapters", str(index)]
        name = f"chapter {index + 1}"
        for key, values in LOOK_NAMES.items():
            if getattr(chapter, key) not in values:
                yield [*key_path, key], f"{name} has an unknown {key}; use one of {', '.join(values)}"
        if all(step.hidden for step in chapter.steps):
            yield key_path, f"{name} has no step to show; delete the chapter, or remove a `hidden` line"
        if any((early.time, early.events) > (late.time, late.events) for early, late in pairwise(chapter.steps)):
            yield key_path, f"the steps of {name} are out of order; sort them by time"
        if chapter.branch not in branch_ends:
            yield [*key_path, "branch"], f"the branch of {name} is missing; use the name of a saved branch"
        elif any(step.time > branch_ends[chapter.branch] for step in chapter.steps):
            yield key_path, f"{name} has a step after the end of its branch; delete that step"
