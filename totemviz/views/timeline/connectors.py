"""Draws the lines that connect the tiles of the Timeline view to their times in the lanes below."""

from itertools import pairwise
from typing import NamedTuple

from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.wires import Wire, draw_wires, trace_wire
from totemviz.views.timeline.run_canvas import RunCanvas, tint

_LINE_SHARE = 0.55
_DOTTED_LINE_SHARE = 0.3
"""The color intensities for the upper part of a line and for the dotted part between the lanes."""

_RIGHT = 1
_LEFT = -1


class Connector(NamedTuple):
    """A line from a tile down to its time on the axis. See `draw_connectors`.

    Attributes:
        tile_x: The canvas column at which the line leaves the bottom of the tile.
        time_x: The canvas column of the tile's time, where the line continues downward.
        number_y: The canvas row that contains the tile's number. The line ends in this row.
        tone: The color of the line.
    """

    tile_x: int
    time_x: int
    number_y: int
    tone: Tone


def draw_connectors(surface: RunCanvas, top: int, height: int, connectors: list[Connector]) -> None:
    """Draw the lines that connect each tile to its number in the lanes below.

    A line is omitted if it would overlap a line that leads to a different time, because both would be ambiguous.

    Args:
        surface: The drawing area of the run.
        top: The canvas row just below the tiles.
        height: The number of rows, from `top`, in which the lines can bend sideways. Below these rows, each line
            continues straight down as a dotted line, in empty cells only.
        connectors: The lines, from left to right.
    """
    canvas = surface.canvas
    wires = []
    tones: dict[tuple[int, int], Tone] = {}
    levels = _assign_levels(connectors, height)
    destinations: dict[tuple[int, int], int] = {}  # Maps each occupied cell to the column that its line leads to.
    for connector in connectors:
        candidate_levels = (levels[connector], *range(height))
        paths = (_make_path(connector, top, height, level) for level in candidate_levels)
        path = next((path for path in paths if _is_unambiguous(path, connector.time_x, destinations)), None)
        if path is None:
            continue
        destinations |= dict.fromkeys(path, connector.time_x)
        tones |= dict.fromkeys(path[1:-1], connector.tone)  # The ends of a wire aren't drawn.
        wires.append(path)
        _draw_dotted_part(surface, connector, top + height)
    draw_wires(canvas, tuple(wires), Tone.LINE)  # The lines are drawn together, so that they get junctions.
    for cell, tone in tones.items():
        canvas.put(*cell, canvas.get_character(*cell), tint(tone, _LINE_SHARE))


def _is_unambiguous(path: Wire, time_x: int, destinations: dict[tuple[int, int], int]) -> bool:
    return all(destinations[cell] == time_x for cell in path if cell in destinations)


def _draw_dotted_part(surface: RunCanvas, connector: Connector, top: int) -> None:
    x = connector.time_x
    for y in range(top, connector.number_y):
        is_empty = surface.canvas.get_cell(x, y) == (" ", Tone.BOX)
        if is_empty and surface.is_clear(x, y):
            surface.canvas.put(x, y, "┊", tint(connector.tone, _DOTTED_LINE_SHARE))


def _make_path(connector: Connector, top: int, height: int, level: int) -> Wire:
    """Return the cells of a line that runs sideways `level` rows below `top`."""
    return trace_wire((connector.tile_x, top - 1), (connector.tile_x, top + level), (connector.time_x, top + height))


def _assign_levels(connectors: list[Connector], height: int) -> dict[Connector, int]:
    """Choose the row in which each line runs sideways, so that lines don't cross if there are enough rows."""
    levels = dict.fromkeys(connectors, 0)
    for direction in (_RIGHT, _LEFT):
        # Of the lines that bend in this direction, the outermost one comes first and stays in the top row.
        bent = [line for line in connectors if (line.time_x - line.tile_x) * direction > 0]
        if direction == _RIGHT:
            bent.reverse()
        for previous, connector in pairwise(bent):
            reaches_previous = (connector.time_x - previous.tile_x) * direction >= 0
            if connector.time_x == previous.time_x and reaches_previous:
                levels[connector] = levels[previous]
            elif reaches_previous:
                levels[connector] = min(height - 1, levels[previous] + 1)
    return levels
