"""The panel that shows a piece of Python code and its values."""

from __future__ import annotations

from textual.reactive import var

from totemviz.tui.widgets.scrolling_page import SCROLLBAR_WIDTH, ScrollingPage
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone
from totemviz.views.listing import Listing, Row, draw_row, list_rows, list_value_rows


class CodePanel(ScrollingPage):
    """Shows a listing. The heading and the values stay in place while the code scrolls.

    Attributes:
        listing: What to show. If it is None, the panel is empty.
    """

    listing: var[Listing | None] = var(None, init=False)

    watch_listing = ScrollingPage.request_redraw

    def create_canvas(self, width: int, height: int) -> Canvas:
        canvas = Canvas(width, height)
        listing = self.listing
        if listing is None:
            self.place_window(0, height, None, 0)
            return canvas
        end = width - SCROLLBAR_WIDTH
        top = 2 if listing.note else 1
        canvas.put_line(1, 0, [(listing.title, Tone.TOKEN)], end)
        canvas.put_line(1, 1, [(listing.note, Tone.DIM)], end)
        canvas.shade(0, 0, width, top, Tone.BLOCK)

        rows = list_rows(listing.excerpts, end)
        max_value_rows = max(height // 3, height - top - len(rows))  # The values can use any rows that the code leaves.
        values = list_value_rows(listing.values, end - 1)[:max_value_rows]
        code_height = max(1, height - top - len(values))
        window = self.place_window(len(rows), code_height, listing, _choose_top_row(listing, rows, code_height))
        for y, index in enumerate(window, top):
            draw_row(canvas, y, end, rows[index], listing)
        for y, line in enumerate(values, top + min(len(rows) + 1, code_height)):
            canvas.put_line(1, y, line, end)
            canvas.shade(0, y, width, 1, Tone.BOX)
        return canvas


def _choose_top_row(listing: Listing, rows: list[Row], height: int) -> int:
    """Return the scroll position that shows the faulty line or, if there is none, the last executed line."""
    if listing.starts_at_end:
        return len(rows) - height
    line = listing.faulty_line or max(listing.executed_lines, default=-1)
    last = max((index for index, row in enumerate(rows) if row.number == line), default=0)
    return last + 1 - height
