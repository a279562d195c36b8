"""The geometry for arranging the nodes on a circle. Curves are drawn with Braille dots.

Coordinates are in cells and can be fractional. The center of the top-left cell is (0.5, 0.5).
"""

import math
from collections import defaultdict
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from totemviz.views.drawing.geometry import Offset, Region

CELL_ASPECT = 2
"""A terminal cell is about twice as tall as it is wide."""

_BRAILLE_BLANK = 0x2800
_BRAILLE_BITS = ((0x01, 0x02, 0x04, 0x40), (0x08, 0x10, 0x20, 0x80))
"""The bit of each dot in a cell, by column and then by row."""
_DOT_COLUMNS = 2
_DOT_ROWS = 4
_SAMPLES_PER_CURVE = 240
_LONE_RING_SCALE = 0.3
"""The size of a single node's loop, relative to the circle."""
_MAX_TOTAL_LONE_RING_SCALE = 1.7
"""The limit for the sum of these sizes, so that each loop stays in its own sector of a crowded circle."""
_BULGE = 0.8
"""How far a loop bends toward a node that it skips, as a fraction of the radius."""
_PLACES_WITH_BULGE = 3
_MAX_PLACES_WITH_STRAIGHT_ROUTES = 4
_DASH_LENGTH = 2
_DASH_PERIOD = 4
"""The distance from the start of a dash to the start of the next one, in cell widths."""


class Point(NamedTuple):
    """A position in the picture."""

    x: float
    y: float

    @property
    def cell(self) -> Offset:
        """The cell that contains the point."""
        return Offset(int(self.x), int(self.y))

    def move_toward(self, other: Point, share: float) -> Point:
        """Return the point that lies the fraction `share` of the way to `other`."""
        return Point(self.x + (other.x - self.x) * share, self.y + (other.y - self.y) * share)


type Curve = tuple[Point, ...]
_SHARES = tuple(index / _SAMPLES_PER_CURVE for index in range(_SAMPLES_PER_CURVE + 1))
"""The positions along a curve, from 0 to 1, at which it is sampled."""


class Circle(NamedTuple):
    """An ellipse with `place_count` evenly spaced places, which are numbered clockwise from 0 at the upper left."""

    center: Point
    radius_x: float
    radius_y: float
    place_count: int

    def locate(self, place: float) -> Point:
        """Return the position of a place. A fraction lies between two places."""
        angle = math.tau * (place - 0.5) / self.place_count  # The top of the circle is between places 0 and 1.
        x = self.center.x + self.radius_x * math.sin(angle)
        y = self.center.y - self.radius_y * math.cos(angle)
        return Point(round(x, 6), round(y, 6))  # The last digits differ between C libraries.


@lru_cache(maxsize=128)
def trace_line(start: Point, end: Point) -> Curve:
    """Return the straight line between two points."""
    return tuple(start.move_toward(end, share) for share in _SHARES)


@lru_cache(maxsize=128)
def trace_hop(circle: Circle, source: int, target: int) -> Curve:
    """Return the token's path between two places.

    The path follows the circle only between neighbors. Otherwise, it cuts through the inside, so that each side of a
    partition gets a loop of its own while all nodes stay where they are.
    """
    start = circle.locate(source)
    end = circle.locate(target)
    distance = (target - source) % circle.place_count
    if distance == 1 or circle.place_count == 1:
        return tuple(circle.locate(source + share) for share in _SHARES)
    if source == target:  # A single-node ring gets a small loop.
        lap = (circle.locate(source + circle.place_count * share) for share in _SHARES)
        scale = min(_LONE_RING_SCALE, _MAX_TOTAL_LONE_RING_SCALE / circle.place_count)
        return tuple(start.move_toward(point, scale) for point in lap)
    # With three nodes, the loop can bulge toward the skipped node without crossing that node's own loop.
    bulge = _BULGE if circle.place_count == _PLACES_WITH_BULGE else 0
    control = circle.center.move_toward(circle.locate(source + 1), bulge)
    return trace_bend(start, control, end)


@lru_cache(maxsize=128)
def trace_route(circle: Circle, source: int, target: int) -> Curve:
    """Return a message's path between two node positions.

    If there are many nodes, the path bends inward to stay clear of the token's path.
    """
    start = circle.locate(source)
    end = circle.locate(target)
    if circle.place_count <= _MAX_PLACES_WITH_STRAIGHT_ROUTES:
        return trace_line(start, end)
    return trace_bend(start, circle.center, end)


@lru_cache(maxsize=128)
def trace_bend(start: Point, control: Point, end: Point) -> Curve:
    """Return a quadratic Bézier curve."""
    return tuple(map(Point.move_toward, trace_line(start, control), trace_line(control, end), _SHARES, strict=True))


@lru_cache(maxsize=32)
def trace_dashes(curve: Curve) -> Curve:
    """Return the points that draw a curve as thick dashes."""
    distance = 0.0
    dashes = []
    for previous, (x, y) in pairwise(curve):
        distance += math.hypot(x - previous.x, (y - previous.y) * CELL_ASPECT)
        if distance % _DASH_PERIOD < _DASH_LENGTH:
            dashes += [Point(x, y), Point(x + 1 / _DOT_COLUMNS, y), Point(x, y + 1 / _DOT_ROWS)]
    return tuple(dashes)


@lru_cache(maxsize=256)
def clip(curve: Curve, *boxes: Region) -> Curve:
    """Return the part of a curve that is outside the boxes, or the whole curve if it is completely covered."""
    visible = tuple(point for point in curve if not any(box.contains(*point.cell) for box in boxes))
    return visible or curve


def find_point(curve: Curve, share: float) -> Point:
    """Return the point at the fraction `share` (0 to 1) of a curve."""
    return curve[round(share * (len(curve) - 1))]


def choose_arrow(start: Point, end: Point) -> str:
    """Return the arrowhead that is closest to the direction from `start` to `end`."""
    right = end.x - start.x
    down = (end.y - start.y) * CELL_ASPECT
    if abs(right) > abs(down):
        return "▶" if right > 0 else "◀"
    return "▼" if down > 0 else "▲"


@lru_cache(maxsize=256)
def plot(curve: Curve) -> dict[Offset, str]:
    """Return the Braille character for each cell that a curve crosses, in the order of the curve."""
    bits: dict[Offset, int] = defaultdict(int)
    for point in curve:
        column = int(point.x * _DOT_COLUMNS) % _DOT_COLUMNS
        row = int(point.y * _DOT_ROWS) % _DOT_ROWS
        bits[point.cell] |= _BRAILLE_BITS[column][row]
    return {cell: chr(_BRAILLE_BLANK + dots) for cell, dots in bits.items()}
