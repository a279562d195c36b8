"""Traces and draws wires and borders. A wire is the list of its cells, in order."""

from collections import defaultdict
from enum import Enum
from functools import lru_cache
from itertools import pairwise

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Blend, Paint, Tone

type Wire = tuple[Offset, ...]
"""Adjacent cells. The first and the last belong to the parts that the wire joins, so they aren't drawn."""

IDLE_COLOR = Blend(Tone.LINE, Tone.FAINT, 0.5)

_SIDE_BITS = {(-1, 0): 1, (1, 0): 2, (0, -1): 4, (0, 1): 8}
"""One bit for each (column, row) direction: left, right, up, and down."""
_ARROWS = {(-1, 0): "◀", (1, 0): "▶", (0, -1): "▲", (0, 1): "▼"}


class Stroke(Enum):
    """The characters for a line style, indexed by the sum of the `_SIDE_BITS` for a cell's connected sides."""

    LIGHT = " ───│╯╰┴│╮╭┬│┤├┼"
    DASHED = " ┄┄┄┆╯╰┴┆╮╭┬┆┤├┼"
    HEAVY = " ━━━┃┛┗┻┃┓┏┳┃┫┣╋"


@lru_cache(maxsize=1024)
def trace_wire(*corners: tuple[int, int]) -> Wire:
    """Return a wire through the given (column, row) points. Each segment runs horizontally and then vertically."""
    cells: list[Offset] = []
    for (x, y), (next_x, next_y) in pairwise(corners):
        cells += (Offset(column, y) for column in _range_toward(x, next_x))
        cells += (Offset(next_x, row) for row in _range_toward(y, next_y))
    return *cells, Offset(*corners[-1])


def _range_toward(start: int, stop: int) -> range:
    return range(start, stop, 1 if start < stop else -1)


def draw_wires(canvas: Canvas, wires: tuple[Wire, ...], color: Paint, stroke: Stroke = Stroke.LIGHT) -> None:
    """Draw wires, with a junction wherever they branch."""
    for x, y, text in _list_stretches(wires, stroke):
        canvas.put(x, y, text, color)


@lru_cache(maxsize=1024)
def _list_stretches(wires: tuple[Wire, ...], stroke: Stroke) -> list[tuple[int, int, str]]:
    """Return the (column, row, text) of each horizontal stretch, which is faster to draw than single cells."""
    sides: dict[Offset, int] = defaultdict(int)
    for wire in wires:
        for before, cell, after in zip(wire, wire[1:], wire[2:], strict=False):
            sides[cell] |= _SIDE_BITS[_find_direction(cell, before)] | _SIDE_BITS[_find_direction(cell, after)]
    # Working from right to left, merge each cell with the run of characters that starts in the next column.
    texts: dict[tuple[int, int], str] = {}
    for (x, y), side_bits in sorted(sides.items(), reverse=True):
        texts[x, y] = stroke.value[side_bits] + texts.pop((x + 1, y), "")
    return [(x, y, text) for (x, y), text in texts.items()]


def _find_direction(cell: Offset, neighbor: Offset) -> tuple[int, int]:
    return neighbor.x - cell.x, neighbor.y - cell.y


def draw_arrowhead(canvas: Canvas, wire: Wire, color: Paint) -> None:
    """Draw an arrowhead that points at the end of a wire."""
    *_, tip, end = wire
    canvas.put(*tip, _ARROWS[_find_direction(tip, end)], color)


def draw_border(canvas: Canvas, frame: Region, border: str, color: Paint) -> None:
    """Draw the outline of an empty box. `border` has six characters, such as `╭─╮│╰╯`."""
    top_left, edge, top_right, side, bottom_left, bottom_right = tuple(border)
    inner_width = frame.width - 2
    canvas.put(frame.x, frame.y, top_left + edge * inner_width + top_right, color)
    for y in frame.line_range[1:-1]:
        canvas.put(frame.x, y, side + " " * inner_width + side, color)
    canvas.put(frame.x, frame.bottom - 1, bottom_left + edge * inner_width + bottom_right, color)
