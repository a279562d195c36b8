"""A canvas of terminal cells, with lines made of braille dots (2 × 4 per cell) and text on top of them."""

from __future__ import annotations

from functools import lru_cache
from itertools import groupby
from math import floor
from typing import TypeAlias

from rich.cells import cell_len, set_cell_size

from totemviz.tui.render.spans import PLAIN, Line, escape_and_measure

BRAILLE = 0x2800
Point: TypeAlias = tuple[float, float]
# The bit of the dot at (x % 2, y % 4) in a braille character
_BITS = ((0x01, 0x02, 0x04, 0x40), (0x08, 0x10, 0x20, 0x80))
_NOTHING = ""
"""The role of a cell without text."""


def cell_of(point: Point) -> tuple[int, int]:
    """Return the column and row of the cell that contains a dot."""
    return int(point[0]) // 2, int(point[1]) // 4


class Canvas:
    """A grid of `width` × `height` cells. Dot coordinates go up to 2 × `width` and 4 × `height`."""

    def __init__(self, width: int, height: int) -> None:
        self.width = width
        self.height = height
        self._dots = [[0] * width for _ in range(height)]
        self._dot_roles = [[PLAIN] * width for _ in range(height)]
        self._texts = [[" "] * width for _ in range(height)]
        self._roles = [[_NOTHING] * width for _ in range(height)]
        self._shades: dict[tuple[int, int], str] = {}

    def dot(self, x: float, y: float, role: str) -> None:
        self._add(int(x) >> 1, int(y) >> 2, _BITS[int(x) & 1][int(y) & 3], role)

    def _add(self, column: int, row: int, bits: int, role: str) -> None:
        if 0 <= column < self.width and 0 <= row < self.height:
            self._dots[row][column] |= bits
            self._dot_roles[row][column] = role

    def text(self, column: int, row: int, text: str, role: str) -> int:
        """Write text, shifting it left if it would not fit, and return its first column."""
        cells = _cells(text, self.width)
        column = max(0, min(column, self.width - len(cells)))
        if 0 <= row < self.height:
            end = column + len(cells)
            self._texts[row][column:end], self._roles[row][column:end] = cells, [role] * len(cells)
        return column

    def line(
        self, start: Point, end: Point, role: str, share: float = 1.0, *, since: float = 0.0, every: int = 1
    ) -> None:
        """Draw the part of a line between the fractions `since` and `share`, using one in `every` dots."""
        (x1, y1), (x2, y2) = start, end
        row = int(y1) >> 2
        for column, below, bits in _stroke(x1, y1 - 4 * row, x2, y2 - 4 * row, since, share, every):
            self._add(column, row + below, bits, role)

    def shade(self, column: int, row: int, width: int, ground: str) -> None:
        """Set the background role of a run of cells."""
        for x in range(max(0, column), min(self.width, column + width)):
            self._shades[x, row] = ground

    def is_free(self, column: int, row: int, width: int) -> bool:
        """Return whether a run of cells contains no text."""
        return not 0 <= row < self.height or not any(self._roles[row][max(0, column) : max(0, column + width)])

    def lines(self) -> list[Line]:
        """Return the canvas as lines of spans."""
        roles = [
            [role or dot_role for role, dot_role in zip(*row, strict=True)]
            for row in zip(self._roles, self._dot_roles, strict=True)
        ]
        for (column, row), ground in self._shades.items():
            if 0 <= row < self.height:
                roles[row][column] += ground
        texts = [
            [chr(BRAILLE + dots) if dots and not role else text for text, role, dots in zip(*row, strict=True)]
            for row in zip(self._texts, self._roles, self._dots, strict=True)
        ]
        return [_joined(*row) for row in zip(texts, roles, strict=True)]


@lru_cache(1 << 12)
def _stroke(
    x1: float, y1: float, x2: float, y2: float, since: float, share: float, every: int
) -> tuple[tuple[int, int, int], ...]:
    """Return (column, row, dots) for each cell of a line. It is cached, because scrolling redraws the same lines."""
    steps = max(1, int(max(abs(x2 - x1), abs(y2 - y1))))
    cells: dict[tuple[int, int], int] = {}
    for step in range(int(steps * since), int(steps * share) + 1, every):
        x, y = floor(x1 + (x2 - x1) * step / steps), floor(y1 + (y2 - y1) * step / steps)
        cells[x >> 1, y >> 2] = cells.get((x >> 1, y >> 2), 0) | _BITS[x & 1][y & 3]
    return tuple((*cell, bits) for cell, bits in cells.items())


@lru_cache(1 << 12)
def _cells(text: str, most: int) -> tuple[str, ...]:
    """Split a text into at most `most` cells. The second cell of a wide character is empty."""
    text, width = escape_and_measure(text)
    if width > most:
        text = set_cell_size(text, most)
    return tuple(text) if text.isascii() else tuple(cell for one in text for cell in (one, "")[: cell_len(one)])


def _joined(texts: list[str], roles: list[str]) -> Line:
    """Merge adjacent cells with the same role into spans."""
    line: Line = []
    end = 0
    for role, cells in groupby(roles):
        begin, end = end, end + len([*cells])
        if text := "".join(texts[begin:end]):
            line.append((text, role))
    return line
