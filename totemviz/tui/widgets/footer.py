"""What can be pressed next. Help and quit are always there, at any width."""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.tui.keymap import FOOTER, FOOTER_ALWAYS, Key
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, KEY, Drawing, Hit, Line, line_width
from totemviz.tui.widgets.base import Panel

GAP = "  "
NOW = "end"
"""Back to what goes on."""


class KeyFooter(Panel):
    """Keys in the order of their use, as many as fit; a click presses them."""

    def __init__(self, keys: Mapping[str, Key], *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._keys = keys
        self.offered: tuple[str, ...] | None = None
        """What a lesson offers instead of the whole list."""
        self.has_letters = True
        """Whether a letter is a key now, and no text."""
        self.is_whole = True
        """Whether everything is on the screen."""
        self._shown: object = None

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        session = moment.session
        shown: tuple[object, ...] = (width, height, self.offered, self.has_letters, moment.playing, moment.taught)
        shown += (session.can_intervene, session.goes_on, session.follows, self.is_whole)
        if shown == self._shown:
            return self.drawing  # most steps change nothing here
        self._shown = shown
        lines: list[Line] = [[] for _ in range(height)]
        hits: list[Hit] = []
        reserved = sum(line_width(self._words(entry)) + 2 for entry in FOOTER_ALWAYS)
        row = 0
        back = (NOW,) if moment.session.goes_on and not moment.session.follows else ()
        for entry in self.offered if self.offered is not None else (*back, *FOOTER):
            if self._keys[entry.split()[0]].needs_world and not moment.session.can_intervene:
                continue
            words = self._words(entry)
            if line_width(lines[row]) + line_width(words) + 1 > width - (reserved if row == 0 else 0):
                if row == height - 1:
                    continue
                row += 1
            self._put(lines, hits, row, entry, words)
        lines[0].append((" " * (width - reserved - line_width(lines[0])), DIM))
        for entry in FOOTER_ALWAYS:
            self._put(lines, hits, 0, entry, self._words(entry))
        return Drawing(lines, tuple(hits))

    def word(self, entry: str) -> str:
        """What a key is for now, in short."""
        moment, keys = self.moment, [self._keys[name] for name in entry.split()]
        now = {"play": "stop"} if moment is not None and moment.playing else {}
        now |= {} if self.is_whole else {"lecture": "everything"}
        now |= {"lesson.free": "lesson"} if moment is not None and not moment.taught else {}
        return now.get(entry) or [key.short for key in keys if key.short or key is keys[0]][-1] or keys[0].help

    def _words(self, entry: str) -> Line:
        keys = [self._keys[name] for name in entry.split()]
        shown = " ".join(key.shown if self.has_letters else key.beside_text for key in keys)
        return [(f" {shown}", KEY), (f" {self.word(entry)}", DIM)]

    def _put(self, lines: list[Line], hits: list[Hit], row: int, entry: str, words: Line) -> None:
        line = lines[row]
        x, end = line_width(line), line_width(line) + line_width(words)
        for name in entry.split():  # each key of a pair is its own button
            width = len(self._keys[name].shown) + 1 if f"{name} " in entry else end - x
            hits.append(Hit(x, row, width, "key", [*self._keys].index(name)))
            x += width
        line.extend([*words, (GAP, DIM)])
