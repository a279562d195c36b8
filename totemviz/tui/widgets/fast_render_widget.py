"""A base class for the widgets that are redrawn at every step."""

from __future__ import annotations

from textual.filter import ANSIToTruecolor
from textual.geometry import Region
from textual.strip import Strip
from textual.widget import Widget

from totemviz.tui.terminal.line_filters import SanitizingFilter


class FastRenderWidget(Widget):
    """A base class for widgets that are redrawn at every step, which skips Textual's styling of each row.

    A subclass's `render_line` must return finished rows: with control characters escaped, as wide as the widget, and
    with a background. The widget can't have borders, padding, or opacity. Applying those takes a fifth of the time of a
    step.
    """

    def render_lines(self, crop: Region) -> list[Strip]:
        skipped = (SanitizingFilter,) if self.app.current_theme.ansi else (SanitizingFilter, ANSIToTruecolor)
        strips = [self.render_line(y) for y in crop.line_range]
        for line_filter in self.get_line_filters():
            if not isinstance(line_filter, skipped):
                background = self.background_colors[1]
                strips = [strip.apply_filter(line_filter, background) for strip in strips]
        return [strip.crop(*crop.column_span) for strip in strips]
