"""The panel that shows a piece of Python code and its values."""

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
            self.clear_window(height)
            return canvas
        end = width - SCROLLBAR_WIDTH
        heading_height = 2 if listing.note else 1
        canvas.put_line(1, 0, [(listing.title, Tone.TOKEN)], end)
        canvas.put_line(1, 1, [(listing.note, Tone.DIM)], end)
        canvas.shade(0, 0, width, heading_height, Tone.BLOCK)

        rows = list_rows(listing.excerpts, end)
        # The values get up to a third of the height, or more if the code doesn't need the space.
        max_value_rows = max(height // 3, height - heading_height - len(rows))
        values = list_value_rows(listing.values, end - 1)[:max_value_rows]
        code_height = max(1, height - heading_height - len(values))
        window = self.place_window(len(rows), code_height, listing, _choose_top_row(listing, rows, code_height))
        for y, index in enumerate(window, heading_height):
            draw_row(canvas, y, end, rows[index], listing)
        values_y = heading_height + min(len(rows) + 1, code_height)  # A blank row follows the code if there is room.
        for y, line in enumerate(values, values_y):
            canvas.put_line(1, y, line, end)
            canvas.shade(0, y, width, 1, Tone.BOX)
        return canvas


def _choose_top_row(listing: Listing, rows: list[Row], height: int) -> int:
    """Return the scroll position that shows the faulty line or, if there is none, the last executed line."""
    if listing.starts_at_end:
        return len(rows) - height
    line_number = listing.faulty_line or max(listing.executed_lines, default=None)
    # A wrapped line has several rows. Put its last row at the bottom of the window.
    bottom_row = max((index for index, row in enumerate(rows) if row.number == line_number), default=0)
    return bottom_row + 1 - height
