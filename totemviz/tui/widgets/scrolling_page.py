"""The base classes of the pages, which leave scrolling to Textual and draw only the visible rows."""

from collections.abc import Hashable

from textual.geometry import Size
from textual.scroll_view import ScrollView

from totemviz.tui.widgets.canvas_widget import CanvasWidget, Navigable
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.text import Line

SCROLLBAR_WIDTH = 1
PAGE_OVERLAP_ROWS = 2


class ScrollingPage(CanvasWidget, ScrollView, Navigable, can_focus=False):
    """A page with a scrollbar. Subclasses call `place_window` in `draw` to learn which rows are visible."""

    # Textual inherits styles only from the first base class, so those of `ScrollView` don't apply.
    DEFAULT_CSS = """
    ScrollingPage {
        height: 1fr;
        overflow-y: auto;
    }
    """

    _top = 0
    """The index of the first visible row."""

    _subject: Hashable = None
    _visible_row_count: int | None = None

    def place_window(self, row_count: int, visible_rows: int, subject: Hashable, preferred_top: int) -> range:
        """Update the scrollbar, and return the indexes of the rows to draw.

        Args:
            row_count: The number of rows in the list.
            visible_rows: The number of rows that the page has for the list.
            subject: What the page is showing. When this changes, the page scrolls to `preferred_top`. Otherwise, it
                stays where the user has scrolled to.
            preferred_top: The index of the row that should be at the top.
        """
        if subject != self._subject or visible_rows != self._visible_row_count:
            self._subject = subject
            self._visible_row_count = visible_rows
            self._top = preferred_top
        top = self._top = max(0, min(self._top, row_count - visible_rows))
        fixed_rows = self.size.height - visible_rows
        if self.parent is not None:  # A page that is drawn for a slide would be freed before its scrollbar has stopped.
            self.virtual_size = Size(0, row_count + fixed_rows)
            self.scroll_y = self.scroll_target_y = top
            self.vertical_scrollbar.position = top  # Textual doesn't move a scrollbar that isn't shown yet.
            self._top = top  # Textual limits `scroll_y` by the previous size until it has finished the layout.
        return range(top, min(row_count, top + visible_rows))

    def clear_window(self, height: int) -> None:
        """Reset the scrollbar of a page that has no rows."""
        self.place_window(0, height, None, 0)

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        if round(new_value) != self._top:
            self._top = round(new_value)
            self.request_redraw()

    def move(self, rows: int) -> None:
        self.scroll_relative(y=rows, animate=False, immediate=True)

    def move_page(self, pages: int) -> None:
        self.move(pages * max(1, self.size.height - PAGE_OVERLAP_ROWS))


class TextPage(ScrollingPage):
    """A page that shows lines of text, and scrolls back whenever the cursor moves."""

    def list_lines(self, context: RenderContext, width: int) -> list[Line]:
        """Return all lines of the page, regardless of its height. Subclasses must implement this."""
        raise NotImplementedError

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        canvas = Canvas(width, height)
        end = width - SCROLLBAR_WIDTH
        lines = self.list_lines(context, end)
        for y, row in enumerate(self.place_window(len(lines), height, context.position, 0)):
            canvas.put_line(0, y, lines[row], end)
        return canvas
