"""A talk, which consists of the chapters that the user has kept from a simulation.

A chapter is a fixed list of steps on one branch. All values are immutable, so an edit creates a new talk, and a
comparison shows whether there is anything to save.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from totemviz.formatting import join_with_and, pluralize
from totemviz.model.steps.layers import CASCADE_LAYERS, PICTURE_LAYERS, Layer, Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch

DEFAULT_TITLE = "A Proxmox VE cluster, step by step"


def choose_layers(view: str, picture: Picture) -> frozenset[Layer]:
    """Return the layers that determine the steps in a view or page. Most use those of the Cluster view's picture."""
    return CASCADE_LAYERS if view in ("timeline", "why") else PICTURE_LAYERS[picture]


class Look(NamedTuple):
    """How the steps of a chapter are chosen and shown.

    Attributes:
        view: The name of a view, or of a page of the Details view.
        picture: The picture of the Cluster view.
        step_size: How far apart the steps are.
        has_inspector: Whether the Cluster view has the inspector.
        node: The ID of the selected node, whose point of view some pictures take, or 0.
    """

    view: str = "cluster"
    picture: Picture = Picture.RING
    step_size: StepSize = StepSize.STEP
    has_inspector: bool = False
    node: int = 0

    @property
    def layers(self) -> frozenset[Layer]:
        return choose_layers(self.view, self.picture)


class KeptStep(NamedTuple):
    """A step of a chapter. Unless it is hidden, it is a *slide*."""

    moment: Moment
    is_hidden: bool = False
    note: str = ""


class Identity:
    """An object that a chapter shares with its edited copies."""


@dataclass(frozen=True)
class Chapter:
    """A part of a talk.

    Attributes:
        title: The name in the header and in the list of chapters.
        branch: The run that the steps belong to, or None for the slides of a recording.
        look: How the steps are shown.
        steps: The steps in time order. At least one of them isn't hidden.
        note: The text that accompanies the first slide, or "".
        ends_demo: Whether the last step is the outcome of a demo.
        might_differ: Whether the steps might show something else than in the version of the simulator that saved them.
        identity: What distinguishes the chapter from the others, even after an edit.
    """

    title: str
    branch: Branch | None
    look: Look
    steps: tuple[KeptStep, ...]
    note: str = ""
    ends_demo: bool = False
    might_differ: bool = field(default=False, compare=False)
    identity: Identity = field(default_factory=Identity, compare=False)

    @property
    def slide_indexes(self) -> list[int]:
        """The indexes of the steps that aren't hidden."""
        return [index for index, step in enumerate(self.steps) if not step.is_hidden]

    def get_note(self, index: int) -> str:
        """Return the text that accompanies a step, including the chapter's note if the step is the first slide."""
        introduction = self.note if index == self.slide_indexes[0] else ""
        return f"{introduction} {self.steps[index].note}".strip()

    def with_step(self, index: int, step: KeptStep) -> Chapter:
        """Return a copy in which one step is replaced."""
        return replace(self, steps=(*self.steps[:index], step, *self.steps[index + 1 :]))


@dataclass(frozen=True)
class Talk:
    """The chapters of a simulation in the order in which they are presented, and the text of the title slide."""

    title: str = ""
    author: str = ""
    chapters: tuple[Chapter, ...] = ()

    @property
    def display_title(self) -> str:
        return self.title or DEFAULT_TITLE

    @property
    def warning(self) -> str:
        """A sentence that names the chapters that might differ from the saved ones, or ""."""
        numbers = [str(number) for number, chapter in enumerate(self.chapters, start=1) if chapter.might_differ]
        if not numbers:
            return ""
        chapters = f"{pluralize(numbers, 'chapter', 'chapters')} {join_with_and(numbers)}"
        return f"The simulator has changed since this talk was saved, so {chapters} might differ."

    def uses(self, branch: Branch) -> bool:
        """Return whether a chapter is on this branch."""
        return any(chapter.branch is branch for chapter in self.chapters)

    def find(self, identity: object) -> Chapter | None:
        """Return the current version of a chapter, or None if it has been deleted."""
        return next((chapter for chapter in self.chapters if chapter.identity is identity), None)

    def get_number(self, chapter: Chapter) -> int:
        """Return the position of a chapter or of its edited copy, counting from 1. It must be in the talk."""
        return 1 + [each.identity for each in self.chapters].index(chapter.identity)

    def with_chapters(self, chapters: Iterable[Chapter]) -> Talk:
        return replace(self, chapters=tuple(chapters))

    def with_edited(self, chapter: Chapter) -> Talk:
        """Return a copy in which `chapter` replaces its earlier version."""
        return self.with_chapters(chapter if each.identity is chapter.identity else each for each in self.chapters)

    def with_inserted(self, index: int, chapter: Chapter) -> Talk:
        return self.with_chapters((*self.chapters[:index], chapter, *self.chapters[index:]))

    def without(self, chapter: Chapter) -> Talk:
        return self.with_chapters(each for each in self.chapters if each.identity is not chapter.identity)
