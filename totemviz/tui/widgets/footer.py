"""The footer, which shows the most useful keys."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from textual import events
from textual.content import Content
from textual.reactive import reactive
from textual.widget import Widget

from totemviz.tui.commands.table import Keymap
from totemviz.tui.widgets.messages import CommandRequested

MAX_KEYS = 12
_MIN_WIDTH_FOR_WIDE_GAPS = 110
_PINNED_KEYS = {"palette": 100, "help": 0, "quit": 70}
"""The commands at the right end of the footer, each with the minimum width at which it appears."""
_PAIRS = (("step.back", "step.next"), ("up", "down"), ("slower", "faster"), ("page.up", "page.down"))
"""The commands that share one caption."""


class KeyHint(NamedTuple):
    """A command in the footer.

    Attributes:
        command_id: The ID of the command.
        caption: The text after the key. By default, it is the caption of the command.
        priority: On a narrow screen, the hints with the lowest priority are dropped first.
        is_paired: Whether a command that has an opposite is shown together with it.
    """

    command_id: str
    caption: str = ""
    priority: int = 0
    is_paired: bool = True

    @property
    def command_ids(self) -> tuple[str, ...]:
        """The ID of the command, or both IDs if it shares its caption with its opposite, as `up` and `down` do."""
        return next((pair for pair in _PAIRS if self.is_paired and self.command_id in pair), (self.command_id,))


class KeyFooter(Widget):
    """The footer, which shows as many keys as fit, and then the palette, help, and quit keys. A click runs a command.

    Textual's own footer can't drop the less useful keys on a narrow screen.

    Assign the keys to show to `hints`.
    """

    hints: reactive[tuple[KeyHint, ...]] = reactive(())
    """The keys to show, in order. Of two keys with the same priority, the later key is dropped first."""

    def __init__(self, keymap: Keymap) -> None:
        super().__init__()
        self._keymap = keymap
        self._click_targets: list[tuple[range, str]] = []

    def get_caption(self, hint: KeyHint) -> str:
        """Return the text after a hint's key: its own caption, or else the caption or title of its command."""
        command = self._keymap[hint.command_id]
        return hint.caption or command.caption or command.title.lower()

    def _draw_hint(self, hint: KeyHint, gap: int) -> Iterator[tuple[Content, str]]:
        """Yield the parts of a hint, each with the command that a click on it runs."""
        if self._keymap.buttons and len(hint.command_ids) == 1:  # Only a pair needs its symbols on a touch screen.
            yield Content.styled(f" {self.get_caption(hint)}{' ' * gap}", "bold $foreground"), hint.command_id
            return
        for command_id in hint.command_ids:
            label = self._keymap[command_id].key_label or f"{self._keymap['palette'].key_label} ▸"
            yield Content.styled(f" {label}", "bold $foreground"), command_id
        yield Content(f" {self.get_caption(hint)}{' ' * gap}"), hint.command_ids[-1]

    def _choose_hints(self, room: int, max_keys: int, gap: int) -> list[KeyHint]:
        """Return the most useful hints that fit in `room` columns, in their original order."""
        fitting = set()
        for hint in sorted(self.hints, key=lambda hint: -hint.priority):
            needed = sum(text.cell_length for text, _ in self._draw_hint(hint, gap))
            if needed <= room and len(hint.command_ids) <= max_keys:
                fitting.add(hint)
                room -= needed
                max_keys -= len(hint.command_ids)
        return [hint for hint in self.hints if hint in fitting]

    def render(self) -> Content:
        width = self.size.width
        gap = 2 if width >= _MIN_WIDTH_FOR_WIDE_GAPS else 1
        pinned = [KeyHint(name) for name, min_width in _PINNED_KEYS.items() if width >= min_width]
        right = [part for hint in pinned for part in self._draw_hint(hint, 1 if hint is pinned[-1] else gap)]
        room = width - sum(text.cell_length for text, _ in right)
        hints = self._choose_hints(room, MAX_KEYS - len(pinned), gap)
        left = [part for hint in hints for part in self._draw_hint(hint, gap)]
        room -= sum(text.cell_length for text, _ in left)
        line = Content()
        self._click_targets = []
        for text, command_id in (*left, (Content(" " * room), ""), *right):
            self._click_targets.append((range(line.cell_length, line.cell_length + text.cell_length), command_id))
            line += text
        return line

    def on_click(self, event: events.Click) -> None:
        for columns, command_id in self._click_targets:
            if command_id and event.x in columns:
                self.post_message(CommandRequested(command_id))
