"""The footer, which shows the most useful keys."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from textual import events
from textual.content import Content
from textual.reactive import reactive
from textual.widget import Widget

from totemviz.tui.commands.table import Keymap
from totemviz.tui.widgets.messages import CommandRequested

MAX_KEYS = 13

# The priorities of hints. On a narrow screen, those with the lowest priority are dropped first.
LOW_PRIORITY = -1
NORMAL_PRIORITY = 0
RAISED_PRIORITY = 1
HIGH_PRIORITY = 2
TOP_PRIORITY = 3

_MIN_WIDTH_FOR_WIDE_GAPS = 110
_PINNED_KEYS = {"palette": 100, "help": 0, "quit": 70}
"""The commands at the right end of the footer, each with the minimum width at which it appears."""
_PAIRS = (
    ("step.back", "step.next"),
    ("up", "down"),
    ("slower", "faster"),
    ("page.up", "page.down"),
    ("chapter.back", "chapter.next"),
)
"""The commands that share one caption."""
PAIR_SYMBOLS = {
    "step.back": "◀",
    "step.next": "▶",
    "up": "↑",
    "down": "↓",
    "slower": "-",
    "faster": "+",
    "page.up": "▲",
    "page.down": "▼",
    "chapter.back": "«",
    "chapter.next": "»",
}
"""What a user with a touch screen taps for each of the paired commands."""


class KeyHint(NamedTuple):
    """A command in the footer.

    Attributes:
        command_id: The ID of the command.
        caption: The text after the key. By default, it is the caption of the command.
        priority: One of the `*_PRIORITY` constants.
        is_paired: Whether a command that has an opposite is shown together with it.
    """

    command_id: str
    caption: str = ""
    priority: int = NORMAL_PRIORITY
    is_paired: bool = True

    @property
    def command_ids(self) -> tuple[str, ...]:
        """The ID of the command, or both IDs if it shares its caption with its opposite, as `up` and `down` do."""
        if self.is_paired:
            for pair in _PAIRS:
                if self.command_id in pair:
                    return pair
        return (self.command_id,)


class _Part(NamedTuple):
    """A piece of the footer, and the ID of the command to run when it is clicked, or ""."""

    text: Content
    command_id: str = ""


def _measure(parts: Iterable[_Part]) -> int:
    return sum(part.text.cell_length for part in parts)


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

    def _draw_hint(self, hint: KeyHint, gap: int) -> Iterator[_Part]:
        """Yield the keys of a hint and its caption, which is followed by `gap` spaces."""
        caption = f" {self.get_caption(hint)}{' ' * gap}"
        # On a touch screen, only paired commands need symbols.
        if self._keymap.is_touch_screen and len(hint.command_ids) == 1:
            yield _Part(Content.styled(caption, "bold $foreground"), hint.command_id)
            return
        for command_id in hint.command_ids:
            key = self._keymap[command_id].key_label or f"{self._keymap['palette'].key_label} ▸"
            label = PAIR_SYMBOLS[command_id] if self._keymap.is_touch_screen else key
            yield _Part(Content.styled(f" {label}", "bold $foreground"), command_id)
        yield _Part(Content(caption), hint.command_ids[-1])

    def _choose_hints(self, room: int, max_keys: int, gap: int) -> list[KeyHint]:
        """Return the most useful hints that fit in `room` columns, in their original order."""
        fitting = set()
        for hint in sorted(self.hints, key=lambda hint: -hint.priority):
            needed = _measure(self._draw_hint(hint, gap))
            if needed <= room and len(hint.command_ids) <= max_keys:
                fitting.add(hint)
                room -= needed
                max_keys -= len(hint.command_ids)
        return [hint for hint in self.hints if hint in fitting]

    def _choose_gap(self, pinned: list[KeyHint]) -> int:
        """Return the number of spaces after each caption. Wide gaps must not displace a useful key."""
        useful = [hint for hint in self.hints if hint.priority >= NORMAL_PRIORITY]
        needed = _measure(part for hint in (*useful, *pinned) for part in self._draw_hint(hint, gap=2)) - 1
        return 2 if self.size.width >= max(_MIN_WIDTH_FOR_WIDE_GAPS, needed) else 1

    def _choose_pinned(self) -> list[KeyHint]:
        """Return the keys at the right end. The quit key gives way if that makes room for all the important hints."""
        pinned = [KeyHint(name) for name, min_width in _PINNED_KEYS.items() if self.size.width >= min_width]
        without_quit = [hint for hint in pinned if hint.command_id != "quit"]
        important = [hint for hint in self.hints if hint.priority >= RAISED_PRIORITY]
        for candidate in pinned, without_quit:
            parts = (part for hint in (*important, *candidate) for part in self._draw_hint(hint, gap=1))
            if _measure(parts) <= self.size.width:
                return candidate
        return pinned

    def render(self) -> Content:
        width = self.size.width
        pinned = self._choose_pinned()
        gap = self._choose_gap(pinned)
        *inner_hints, last_hint = pinned
        right = [part for hint in inner_hints for part in self._draw_hint(hint, gap)]
        right += self._draw_hint(last_hint, gap=1)
        room = width - _measure(right)
        hints = self._choose_hints(room, MAX_KEYS - len(pinned), gap)
        left = [part for hint in hints for part in self._draw_hint(hint, gap)]
        padding = _Part(Content(" " * (room - _measure(left))))
        line = Content()
        self._click_targets = []
        for text, command_id in (*left, padding, *right):
            self._click_targets.append((range(line.cell_length, line.cell_length + text.cell_length), command_id))
            line += text
        return line

    def on_click(self, event: events.Click) -> None:
        for columns, command_id in self._click_targets:
            if command_id and event.x in columns:
                self.post_message(CommandRequested(command_id))
