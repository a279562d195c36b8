"""The footer, which lists the relevant keys. The help and quit keys are visible at any width."""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.tui.keymap import FOOTER_KEYS, PINNED_FOOTER_KEYS, KeyBinding
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import DIM, KEY, ClickRegion, Drawing, Line, line_width
from totemviz.tui.widgets.base import Panel

GAP = "  "
GO_LIVE_KEY = "end"
"""The ID of the key that returns to the present in a live session."""


class KeyFooter(Panel):
    """A footer that shows as many keys as fit, most useful first. Clicking a key runs its action."""

    def __init__(self, keys: Mapping[str, KeyBinding], *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._keys = keys
        self.custom_keys: tuple[str, ...] | None = None
        """The key IDs to show instead of the default list, for example during a lesson, or None."""
        self.letters_are_shortcuts = True
        """False while letters are typed into a text field."""
        self.shows_all_panels = True
        """Whether the full layout is shown."""
        self._cache_key: object = None

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        session = context.session
        cache_key: tuple[object, ...] = (
            width,
            height,
            self.custom_keys,
            self.letters_are_shortcuts,
            context.playing,
            context.in_lesson,
        )
        cache_key += (session.can_intervene, session.is_live, session.is_following, self.shows_all_panels)
        if cache_key == self._cache_key:
            return self.drawing  # Most steps don't change the footer.
        self._cache_key = cache_key
        lines: list[Line] = [[] for _ in range(height)]
        regions: list[ClickRegion] = []
        reserved = sum(line_width(self._draw_entry(entry)) + 2 for entry in PINNED_FOOTER_KEYS)
        row = 0
        live_keys = (GO_LIVE_KEY,) if context.session.is_live and not context.session.is_following else ()
        for entry in self.custom_keys if self.custom_keys is not None else (*live_keys, *FOOTER_KEYS):
            if self._keys[entry.split()[0]].needs_simulation and not context.session.can_intervene:
                continue
            spans = self._draw_entry(entry)
            if line_width(lines[row]) + line_width(spans) + 1 > width - (reserved if row == 0 else 0):
                if row == height - 1:
                    continue
                row += 1
            self._append_entry(lines, regions, row, entry, spans)
        lines[0].append((" " * (width - reserved - line_width(lines[0])), DIM))
        for entry in PINNED_FOOTER_KEYS:
            self._append_entry(lines, regions, 0, entry, self._draw_entry(entry))
        return Drawing(lines, tuple(regions))

    def describe_entry(self, entry: str) -> str:
        """Return the short description of a footer entry, which can depend on the playback and layout."""
        context, keys = self.context, [self._keys[name] for name in entry.split()]
        overrides = {"play": "stop"} if context is not None and context.playing else {}
        overrides |= {} if self.shows_all_panels else {"lecture": "everything"}
        overrides |= {"lesson.free": "lesson"} if context is not None and not context.in_lesson else {}
        return (
            overrides.get(entry)
            or [key.short_help for key in keys if key.short_help or key is keys[0]][-1]
            or keys[0].help
        )

    def _draw_entry(self, entry: str) -> Line:
        keys = [self._keys[name] for name in entry.split()]
        labels = " ".join(key.label if self.letters_are_shortcuts else key.label_while_typing for key in keys)
        return [(f" {labels}", KEY), (f" {self.describe_entry(entry)}", DIM)]

    def _append_entry(self, lines: list[Line], regions: list[ClickRegion], row: int, entry: str, spans: Line) -> None:
        line = lines[row]
        x, end = line_width(line), line_width(line) + line_width(spans)
        for name in entry.split():  # Each key of a pair has its own click region.
            width = len(self._keys[name].label) + 1 if f"{name} " in entry else end - x
            regions.append(ClickRegion(x, row, width, "key", [*self._keys].index(name)))
            x += width
        line.extend([*spans, (GAP, DIM)])
