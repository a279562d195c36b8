"""The base class of the widgets that draw the session on a canvas."""

from functools import lru_cache
from itertools import groupby
from typing import ClassVar

from textual import events
from textual.content import Content
from textual.filter import ANSIToTruecolor
from textual.geometry import Region
from textual.reactive import var
from textual.strip import Strip
from textual.widget import Widget

from totemviz.sanitize import escape_controls
from totemviz.tui.terminal.line_filters import SanitizingFilter
from totemviz.tui.widgets.messages import CommandRequested, NodeClicked, SeekToEvent
from totemviz.views.drawing.canvas import Canvas, Hotspot, Row
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

INDEXING_DELAY_S = 0.02
"""The pause between two frames of a widget that is still reading a long timeline."""


@lru_cache(maxsize=512)
def _create_strip(row: Row, palette: Palette) -> Strip:
    """Render a row. The same row is often drawn again, such as after a sprite has passed, or when a list scrolls."""
    return Strip(row.render(palette)).adjust_cell_length(len(row.characters))


class Navigable:
    """A mixin for views that respond to the navigation keys. Views have no focus, so the screen calls these methods."""

    def move(self, rows: int) -> None:
        """Move the selection or the scroll position down by `rows`, or up if negative. The default does nothing."""

    def move_page(self, pages: int) -> None:
        """Move down by `pages` screenfuls, or up if `pages` is negative. The default does nothing."""

    def activate(self) -> None:
        """Act on the current row, because the user pressed Enter. The default does nothing."""

    def zoom(self) -> str:
        """Switch to the view's next level of detail, and return a notice about it, or "". The default does nothing."""
        return ""


class CanvasWidget(Widget):
    """A widget that draws the session on a `Canvas`, and shows tooltips and handles clicks for its hotspots.

    Subclasses implement `draw`. The widget has no timer and repaints only the rows that change, so it costs nothing
    while it is hidden or the simulation is paused. It can't have borders, padding, or opacity, because it skips
    Textual's styling of each row, which would take a fifth of the time of a step.

    Attributes:
        render_context: The session and the playback state. Assign it again after the cursor has moved.
        palette: The colors.
    """

    ALLOW_SELECT = False

    help_text: ClassVar[str] = ""
    """A description of the widget, which the help shows while the widget is the current view."""

    render_context: var[RenderContext | None] = var(None, always_update=True, init=False)
    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, *, id: str | None = None, classes: str | None = None) -> None:
        super().__init__(id=id, classes=classes)
        self._canvas = Canvas(0, 0)
        self._is_canvas_current = False
        self._strips: dict[int, Strip] = {}
        """The rendered rows that are still up to date, by row number."""
        self._changed_rows: set[int] = set()
        """The rows to repaint. They can include cached rows, because Textual doesn't paint every row it renders."""

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        """Return the widget's picture, which must have `width` × `height` cells. Subclasses must implement this."""
        raise NotImplementedError

    def create_canvas(self, width: int, height: int) -> Canvas:
        """Return the current picture. A widget that doesn't show a session overrides this method instead of `draw`."""
        context = self.render_context
        return Canvas(width, height) if context is None else self.draw(context, width, height)

    # Drawing

    @property
    def canvas(self) -> Canvas:
        """The picture on the screen, which is drawn first if it is out of date."""
        previous = self._canvas
        width, height = self.size
        is_resized = (previous.width, previous.height) != (width, height)
        if is_resized or not self._is_canvas_current:
            self._is_canvas_current = True
            self._canvas = self.create_canvas(width, height) if width and height else Canvas(width, height)
            if is_resized:
                self._strips = {}
            else:
                self._strips = {y: strip for y, strip in self._strips.items() if self._canvas.has_same_row(previous, y)}
            self._changed_rows |= set(range(height)) - self._strips.keys()
        return self._canvas

    def request_redraw(self) -> None:
        """Redraw after the current message, so that setting several attributes draws only once."""
        self._hide_tooltip()
        if self._is_canvas_current:
            self._is_canvas_current = False
            # With `call_next`, Textual would inspect the method's signature each time, which is slow.
            self.post_message(events.Callback(self._refresh_changed_rows))

    def watch_render_context(self) -> None:
        self.request_redraw()

    def watch_palette(self) -> None:
        self._strips.clear()
        self.request_redraw()

    def on_show(self) -> None:
        """Draw without waiting for the next frame, so that a key that follows immediately finds the content."""
        self._refresh_changed_rows()

    def _refresh_changed_rows(self) -> None:
        canvas = self.canvas
        if not canvas.width or not canvas.height:  # The widget is hidden, so it draws when it is shown again.
            self._is_canvas_current = False
            self.refresh()
        elif self._changed_rows:
            # Textual's work grows with the number of regions, so adjacent rows share one.
            groups = groupby(range(canvas.height), key=self._changed_rows.__contains__)
            blocks = [list(rows) for is_changed, rows in groups if is_changed]
            self._changed_rows.clear()
            self.refresh(*(Region(0, block[0], canvas.width, len(block)) for block in blocks))

    def render_lines(self, crop: Region) -> list[Strip]:
        canvas = self.canvas
        strips = [self._render_row(canvas, y) for y in crop.line_range]
        # The canvas has already escaped control characters, and only an ANSI theme has colors to convert.
        skipped = (SanitizingFilter,) if self.app.current_theme.ansi else (SanitizingFilter, ANSIToTruecolor)
        for line_filter in self.get_line_filters():
            if not isinstance(line_filter, skipped):
                _, background = self.background_colors
                strips = [strip.apply_filter(line_filter, background) for strip in strips]
        start, end = crop.column_span
        return strips if (start, end) == (0, canvas.width) else [strip.crop(start, end) for strip in strips]

    def render_line(self, y: int) -> Strip:
        return self._render_row(self.canvas, y)

    def _render_row(self, canvas: Canvas, y: int) -> Strip:
        if y >= canvas.height:
            return Strip.blank(canvas.width)
        if y not in self._strips:
            self._strips[y] = _create_strip(canvas.read_row(y), self.palette)
        return self._strips[y]

    # The mouse

    def find_hotspots(self, event: events.MouseEvent) -> list[Hotspot]:
        """Return the hotspots under the pointer, with the topmost one first."""
        return self._canvas.find_hotspots(*event.offset)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        from totemviz.model.narration.glossary import GLOSSARY  # noqa: PLC0415 - not needed for the first frame

        hotspot = next((hotspot for hotspot in self.find_hotspots(event) if hotspot.tooltip or hotspot.term), None)
        tooltip = None
        if hotspot is not None:
            text = hotspot.tooltip or f"{hotspot.term}\n{GLOSSARY[hotspot.term]}"
            heading, *details = map(escape_controls, text.split("\n"))
            tooltip = Content("\n").join([Content.styled(heading, "bold"), *map(Content, details)])
        if tooltip != self.tooltip:
            self.tooltip = tooltip

    def _hide_tooltip(self) -> None:
        """Hide the tooltip, or cancel a pending one, until the mouse moves again."""
        if self.tooltip is not None:
            self.tooltip = None

    def on_click(self, event: events.Click) -> None:
        self._hide_tooltip()
        for hotspot in self.find_hotspots(event):
            was_handled = self.handle_click(hotspot, event)
            if was_handled:
                return

    def handle_click(self, hotspot: Hotspot, event: events.Click) -> bool:
        """Act on a click at a hotspot, and return whether that used up the click.

        The default runs the hotspot's command, goes to its event, or selects its node. Override this method instead of
        `on_click`, because Textual calls the `on_click` of every base class.
        """
        if hotspot.command:
            self.post_message(CommandRequested(hotspot.command))
        elif hotspot.event_id >= 0:
            self.post_message(SeekToEvent(hotspot.event_id))
        elif hotspot.nodeid:
            self.post_message(NodeClicked(hotspot.nodeid))
        else:
            return False
        return True
