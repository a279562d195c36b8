"""Every key of the cockpit, once: bindings, footer, help and palette are made from ``keys.toml``.

Each has an id, so that a key map can give it another key.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from textual.binding import Binding, BindingType

from totemviz.tui.tabs import PAGES
from totemviz.tui.widgets.base import Page, Panel


class Key(NamedTuple):
    """A command: the keys it has (Textual's names), how they are written, what it does, in long and in short.

    ``action`` is a method of the cockpit, or of one of its parts, as Textual writes actions: ``travel.step('hop')``.
    """

    id: str
    keys: str
    shown: str
    action: str
    help: str
    group: str
    short: str = ""
    needs_world: bool = False

    @property
    def page(self) -> str:
        """The page of the tabs that it opens, if it does."""
        return self.id.removeprefix("tab.") if self.id.startswith("tab.") else ""

    @property
    def beside_text(self) -> str:
        """Its key where letters are text."""
        last = self.keys.split(",")[-1]
        return last.replace("ctrl+", "^") if "+" in last else last.upper()

    @property
    def told(self) -> str:
        """How a sentence writes it: a capital letter alone is read as a small one."""
        return f"Shift+{self.shown}" if len(self.shown) == 1 and self.shown.isupper() else self.shown


TIME, DO, LOOK, PROGRAM = "Move in time", "Change the cluster", "Look", "The program"
LESSON = "In a lesson"
"""Keys of this group win over all others while a lesson has a use for them."""


def _opening(found: tuple[Page, type[Panel]]) -> Key:
    """The key of a page."""
    page = found[0]
    shown = page.keys.split(",")[-1]
    return Key(f"tab.{page.name}", page.keys, shown, f"arrangement.open('{page.name}')", page.help, LOOK, page.short)


_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def _of(group: str) -> Iterator[Key]:
    """The keys of the text file that belong together."""
    for name, (keys, shown, action, told, *rest) in _TABLE[group].items():
        yield Key(name, keys, shown, action, told, group, *rest)


KEYS = (*_of(TIME), *_of(DO), *map(_opening, PAGES.values()), *_of(LOOK), *_of(PROGRAM), *_of(LESSON))

ANSWERS: list[BindingType] = [
    Binding(letter, f"answer({index})", show=False, priority=True) for index, letter in enumerate("abcdef")
]
"""The letters of an open question (``lessons.questions.CHOICE_KEYS``) win over the keys of the cockpit."""

RECORDED = "This is a recording: nothing in it can be changed."
"""Why a key that needs a world does nothing."""

FOOTER = (
    *("stage.back stage.next", "play", "write", "fault", "hop.back hop.next", "membership.next", "tab.why"),
    *("rotation.back rotation.next", "event.back event.next", "slower faster", "node.next", "stops", "branches"),
    *("undo", "filter", "course", "model", "theme", "palette"),
)
"""What the footer offers, most useful first; a pair shares the last short word of the two."""

FOOTER_ALWAYS = ("help", "quit")


def bindings() -> list[Binding]:
    """Textual's form of the table; the arrows and letters work unless a text field has the focus."""
    return [
        Binding(
            key.keys,
            f"press('{key.id}')",
            key.help,
            key_display=key.shown,
            show=False,
            id=key.id,
            priority=key.group == LESSON or key.id == "suspend",
        )
        for key in KEYS
    ]
