"""The table of key bindings, loaded from `keymap.toml`.

The bindings, footer, help screen, and command palette are all generated from this table. Each binding has an ID, which
users can map to other keys in their settings.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from textual.binding import Binding, BindingType

from totemviz.tui.tabs import TABS
from totemviz.tui.widgets.base import Panel, TabSpec


class KeyBinding(NamedTuple):
    """A command and the keys that run it.

    Attributes:
        id: The stable ID that settings files and lessons refer to.
        keys: Textual key names, separated by commas.
        label: How the key is displayed, such as "→".
        action: The app or controller method to call, such as `playback.step('hop')`.
        help: The description for the help screen and the command palette.
        group: The section of the help screen.
        short_help: The description for the footer, or "".
        needs_simulation: Whether the command is unavailable for recordings.
    """

    id: str
    keys: str
    label: str
    action: str
    help: str
    group: str
    short_help: str = ""
    needs_simulation: bool = False

    @property
    def tab(self) -> str:
        """The name of the tab that this key opens, or "" if it doesn't open one."""
        return self.id.removeprefix("tab.") if self.id.startswith("tab.") else ""

    @property
    def label_while_typing(self) -> str:
        """The label of the alternative key that works while a text field has the focus."""
        last = self.keys.split(",")[-1]
        return last.replace("ctrl+", "^") if "+" in last else last.upper()

    @property
    def prose_label(self) -> str:
        """The label for use in a sentence. A capital letter is written as "Shift+X"."""
        return f"Shift+{self.label}" if len(self.label) == 1 and self.label.isupper() else self.label


PLAYBACK_GROUP, INTERVENTION_GROUP, INSPECTION_GROUP, APP_GROUP = (
    "Move in time",
    "Change the cluster",
    "Look",
    "The program",
)
LESSON_GROUP = "In a lesson"
"""The keys in this group take priority over all others whenever the active lesson uses them."""


def _make_tab_binding(entry: tuple[TabSpec, type[Panel]]) -> KeyBinding:
    """Create the binding that opens a tab."""
    tab = entry[0]
    label = tab.keys.split(",")[-1]
    return KeyBinding(
        f"tab.{tab.name}", tab.keys, label, f"layout.open('{tab.name}')", tab.help, INSPECTION_GROUP, tab.short_help
    )


_KEYMAP = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def _load_group(group: str) -> Iterator[KeyBinding]:
    """Yield the bindings of one group in `keymap.toml`."""
    for name, (keys, label, action, help_text, *rest) in _KEYMAP[group].items():
        yield KeyBinding(name, keys, label, action, help_text, group, *rest)


KEY_BINDINGS = (
    *_load_group(PLAYBACK_GROUP),
    *_load_group(INTERVENTION_GROUP),
    *map(_make_tab_binding, TABS.values()),
    *_load_group(INSPECTION_GROUP),
    *_load_group(APP_GROUP),
    *_load_group(LESSON_GROUP),
)

ANSWER_BINDINGS: list[BindingType] = [
    Binding(letter, f"answer({index})", show=False, priority=True) for index, letter in enumerate("abcdef")
]
"""The letters that answer a quiz question (`CHOICE_KEYS`). They take priority over the app's keys."""

READ_ONLY_NOTICE = "This is a recording: nothing in it can be changed."
"""The notice for a key that needs a simulation while a recording is shown."""

FOOTER_KEYS = (
    *("stage.back stage.next", "play", "write", "fault", "hop.back hop.next", "membership.next", "tab.why"),
    *("rotation.back rotation.next", "event.back event.next", "slower faster", "node.next", "stops", "branches"),
    *("undo", "filter", "course", "model", "theme", "palette"),
)
"""The key IDs in the footer, most useful first. Two IDs in one entry share a description."""

PINNED_FOOTER_KEYS = ("help", "quit")


def build_bindings() -> list[Binding]:
    """Convert `KEY_BINDINGS` to Textual bindings.

    Arrow keys and letters don't trigger them while a text field has the focus.
    """
    return [
        Binding(
            key.keys,
            f"press('{key.id}')",
            key.help,
            key_display=key.label,
            show=False,
            id=key.id,
            priority=key.group == LESSON_GROUP or key.id == "suspend",
        )
        for key in KEY_BINDINGS
    ]
