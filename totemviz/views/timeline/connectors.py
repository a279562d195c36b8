"""Draws the lines that connect each tile to its time on the axis and to its lane."""

from __future__ import annotations

from itertools import pairwise
from typing import NamedTuple

from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.wires import Wire, draw_wires, trace_wire
from totemviz.views.timeline.run_canvas import RunCanvas, tint


class Connector(NamedTuple):
    """A line from a tile down to its time on the axis. See `draw_connectors`.

    Attributes:
        tile_x: The canvas column at which the line leaves the bottom of the tile.
        time_x: The canvas column of the tile's time, where the line continues downward.
        badge_y: The canvas row in which the tile's number is drawn, where the line ends.
        tone: The color of the line.
    """

    tile_x: int
    time_x: int
    badge_y: int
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
    destinations: dict[tuple[int, int], int] = {}  # For each used cell, the column to which its line leads.
    for connector in connectors:
        end = connector.time_x
        paths = (_make_path(connector, top, height, level) for level in (levels[connector], *range(height)))
        path = next((path for path in paths if all(destinations.get(cell, end) == end for cell in path)), None)
        if path is None:
            continue
        destinations |= dict.fromkeys(path, end)
        tones |= dict.fromkeys(path[1:-1], connector.tone)
        wires.append(path)
        for row in range(top + height, connector.badge_y):
            if canvas.get_cell(end, row) == (" ", Tone.BOX) and surface.is_clear(end, row):
                canvas.put(end, row, "┊", tint(connector.tone, 0.3))
    draw_wires(canvas, tuple(wires), Tone.LINE)  # The lines are drawn together, so that they get junctions.
    for cell, tone in tones.items():
        canvas.put(*cell, canvas.get_character(*cell), tint(tone, 0.55))


def _make_path(connector: Connector, top: int, height: int, level: int) -> Wire:
    """Return the cells of a line that runs sideways `level` rows below `top`."""
    return trace_wire((connector.tile_x, top - 1), (connector.tile_x, top + level), (connector.time_x, top + height))


def _assign_levels(connectors: list[Connector], height: int) -> dict[Connector, int]:
    """Choose the row in which each line runs sideways, so that lines don't cross if there are enough rows."""
    levels = dict.fromkeys(connectors, 0)
    for direction in (1, -1):
        # Of the lines that bend in this direction, the outermost one comes first and stays in the top row.
        bent = [each for each in connectors if (each.time_x - each.tile_x) * direction > 0]
        if direction > 0:
            bent.reverse()
        for previous, connector in pairwise(bent):
            reaches_previous = (connector.time_x - previous.tile_x) * direction >= 0
            if connector.time_x == previous.time_x and reaches_previous:
                levels[connector] = levels[previous]
            elif reaches_previous:
                levels[connector] = min(height - 1, levels[previous] + 1)
    return levels
