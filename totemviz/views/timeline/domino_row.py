"""The row of tiles for a simplified comparison of two runs, which shows only the steps of each incident.

Each tile is drawn as a solid block that falls when its step occurs, like the dominoes of a dial.
"""

from rich.cells import cell_len

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.timeline.run_canvas import FADED_SHARE, tint
from totemviz.views.timeline.tile_row import FULL_HEIGHT, Spacing, TileBox, TileRow, add_hotspot, choose_tile_tone

FALLEN_SHARE = 0.42
"""The intensity of a fallen domino's color, from 0 to 1."""

TALL_HEIGHT = 5
"""The height of a domino with its edges and its time."""

_LABEL_HEIGHT = 2
_EDGE_ROWS = 2
_SELECTED_SHARE = 0.6


def draw_fallen_domino(canvas: Canvas, box: Region, lines: list[str], color: Blend) -> None:
    """Draw a block with one or two centered lines. A taller `box` adds half a row above and below the block."""
    top = box.y
    if box.height > _LABEL_HEIGHT:
        canvas.put(box.x, box.y, "▄" * box.width, color)
        canvas.put(box.x, box.bottom - 1, "▀" * box.width, color)
        top += 1
    for y, line in enumerate(lines, top):
        canvas.put(box.x, y, f"{line:^{box.width}}", Tone.INK if canvas.flat else Tone.HEAD, color, bold=True)


class _DominoBox(TileBox):
    """The layout of a tile without a number."""

    @property
    def width(self) -> int:
        """The number of columns. The time is below the block, so it needs no padding."""
        label_width = max(map(cell_len, self.lines[:_LABEL_HEIGHT])) + self.padding
        return max(label_width, *map(cell_len, self.lines))


class DominoRow(TileRow):
    """A row of tiles with their times below them. The tiles aren't numbered, because nothing refers to them."""

    box_type = _DominoBox
    spacings = (Spacing(4, gap=3), Spacing(2, gap=3), Spacing(2, gap=1), Spacing(0, gap=1))
    margin = 1

    def _choose_left(self, spare: int) -> int:
        return self.margin

    def _get_arrow_row(self) -> int:
        return 1 if self._height == TALL_HEIGHT else 0

    def _draw_tile(self, box: TileBox, top: int) -> None:
        surface = self._surface
        tile = box.tile
        is_selected = tile is surface.scene.selected_tile
        share = _SELECTED_SHARE if is_selected else FALLEN_SHARE
        if tile.time_ns > surface.cursor_ns:
            share *= FADED_SHARE
        block = Region(box.x, top, box.width, _LABEL_HEIGHT)
        if self._height == TALL_HEIGHT:
            block = block.grow(bottom=_EDGE_ROWS)
        draw_fallen_domino(surface.canvas, block, box.lines[:_LABEL_HEIGHT], tint(choose_tile_tone(tile), share))
        if self._height >= FULL_HEIGHT:
            *_, time = box.lines
            time = f"{time:^{box.width}}"
            surface.canvas.put(box.x, block.bottom, time, Tone.HEAD if is_selected else Tone.DIM, bold=is_selected)
        add_hotspot(surface, block, tile)
