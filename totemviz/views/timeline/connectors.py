"""Draws the lines that connect each tile to its time on the axis and to its lane."""

from __future__ import annotations

from collections import defaultdict
from enum import IntFlag
from itertools import pairwise
from typing import NamedTuple

from totemviz.views.drawing.palette import Tone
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


class _Side(IntFlag):
    UP = 1
    DOWN = 2
    LEFT = 4
    RIGHT = 8


_BOX_CHARACTERS = " │││─╯╮┤─╰╭├─┴┬┼"
"""The character that connects each combination of `_Side` flags."""

_SIDES = {(0, 1): (_Side.DOWN, _Side.UP), (1, 0): (_Side.RIGHT, _Side.LEFT), (-1, 0): (_Side.LEFT, _Side.RIGHT)}
"""For each step of a path, the side on which it leaves a cell and the side on which it enters the next."""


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
    sides: defaultdict[tuple[int, int], int] = defaultdict(int)
    tones: dict[tuple[int, int], Tone] = {}
    levels = _assign_levels(connectors, height)
    destinations: dict[tuple[int, int], int] = {}
    for connector in connectors:
        end = connector.time_x
        paths = (_make_path(connector, top, height, level) for level in (levels.get(connector, 0), *range(height)))
        path = next((path for path in paths if all(destinations.get(cell, end) == end for cell in path)), None)
        if path is None:
            continue
        destinations |= dict.fromkeys(path, end)
        for here, there in pairwise(path):
            leaving, entering = _SIDES[there[0] - here[0], there[1] - here[1]]
            sides[here] |= leaving
            sides[there] |= entering
            tones[there] = connector.tone
        for row in range(top + height, connector.badge_y):
            if canvas.get_cell(end, row) == (" ", Tone.BOX) and surface.is_clear(end, row):
                canvas.put(end, row, "┊", tint(connector.tone, 0.3))
    for (x, y), connected in sides.items():
        if top <= y < top + height:
            canvas.put(x, y, _BOX_CHARACTERS[connected], tint(tones[x, y], 0.55))


def _make_path(connector: Connector, top: int, height: int, level: int) -> list[tuple[int, int]]:
    """Return the cells of a line that runs sideways `level` rows below `top`."""
    start = connector.tile_x
    end = connector.time_x
    y = top + level
    return [
        *((start, row) for row in range(top - 1, y)),
        *((x, y) for x in range(start, end, 1 if end > start else -1)),
        *((end, row) for row in range(y, top + height + 1)),
    ]


def _assign_levels(connectors: list[Connector], height: int) -> dict[Connector, int]:
    """Choose the row in which each line runs sideways, so that lines don't cross if there are enough rows."""
    levels: dict[Connector, int] = {}
    for direction in (1, -1):
        bent = [
            connector for connector in connectors[::-direction] if (connector.time_x - connector.tile_x) * direction > 0
        ]
        for previous, connector in pairwise([None, *bent]):
            assert connector is not None
            if previous is None or (connector.time_x - previous.tile_x) * direction < 0:
                levels[connector] = 0
            else:
                levels[connector] = min(height - 1, levels[previous] + (connector.time_x != previous.time_x))
    return levels
