"""The paths between nodes that are arranged on a circle. The Cluster view and the programming exercises both use them.

The token follows one path for each hop, and a packet follows one *route* to each recipient.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache, partial
from itertools import pairwise

from totemviz.views.cluster.circle import (
    Circle,
    Curve,
    Point,
    choose_arrow,
    clip,
    find_point,
    plot,
    trace_hop,
    trace_line,
    trace_route,
)
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.sprite import Leg, Patch, Sprite


@lru_cache(maxsize=256)
def _trace_straight(start: Offset, end: Offset) -> tuple[Offset, ...]:
    """Return the cells of a straight line, without its last cell."""
    middles = (Point(cell.x + 0.5, cell.y + 0.5) for cell in (start, end))
    return tuple(plot(trace_line(*middles)))[:-1]


def _trace_path(start: Offset, curve: Curve, end: Offset) -> tuple[Offset, ...]:
    """Return the cells from `start`, along a curve, to `end`."""
    cells = tuple(plot(curve))
    return *_trace_straight(start, cells[0]), *cells[:-1], *_trace_straight(cells[-1], end), end


@lru_cache(maxsize=256)
def _list_cells_outside(curve: Curve, *boxes: Region) -> tuple[Offset, ...]:
    """Return the cells of a curve where the token, padded by one cell on each side, doesn't overlap a box."""
    covered = [box.pad(columns=1) for box in boxes]
    return tuple(cell for cell in plot(curve) if not any(box.contains(*cell) for box in covered))


def _find_nearest_index(path: Sequence[Offset], cell: Offset) -> int:
    return path.index(min(path, key=partial(math.dist, cell)))


class RingTracks:
    """Draws the token's loop and the routes of packets, and finds room for labels.

    Args:
        canvas: The canvas to draw on.
        area: The region in which labels can be placed.
        circle: The ellipse on which the nodes are placed.
        boxes: The region of each node by its ID, in order around the circle.
    """

    def __init__(self, canvas: Canvas, area: Region, circle: Circle, boxes: Mapping[int, Region]) -> None:
        self._canvas = canvas
        self._area = area
        self._circle = circle
        self._boxes = boxes
        self._places = {nodeid: place for place, nodeid in enumerate(boxes)}
        self._taken = list(boxes.values())  # The regions in which labels can't be placed.
        self._hops: dict[tuple[int, ...], dict[int, Curve]] = {}
        self._route_cells: dict[tuple[int, int], Patch] = {}  # The drawn cells of each route, by source and target.
        canvas.layout += boxes.items()  # If the boxes move, the change isn't animated.

    def trace_hops(self, nodeids: tuple[int, ...]) -> dict[int, Curve]:
        """Return the visible part of the token's path from each member of a ring to the next, keyed by sender ID."""
        if nodeids not in self._hops:
            neighbors = pairwise((*nodeids, nodeids[0]))
            self._hops[nodeids] = {source: self._trace_hop(source, target) for source, target in neighbors}
        return self._hops[nodeids]

    def _trace_hop(self, source: int, target: int) -> Curve:
        hop = trace_hop(self._circle, self._places[source], self._places[target])
        return clip(hop, self._boxes[source], self._boxes[target])

    def trace_route(self, source: int, target: int) -> Curve:
        """Return the visible part of a packet's path between two nodes."""
        route = trace_route(self._circle, self._places[source], self._places[target])
        return clip(route, self._boxes[source], self._boxes[target])

    def claim(self, width: int, middles: Iterable[tuple[int, int]]) -> Region | None:
        """Reserve and return the first free region of `width` cells that is centered on one of `middles`, or None."""
        for x, y in middles:
            region = Region(x - width // 2, y, width, 1).translate_inside(self._area)
            if width <= self._area.width and not any(map(region.overlaps, self._taken)):
                self.reserve(region)
                return region
        return None

    def claim_along(self, curve: Curve, share: float, width: int) -> Region | None:
        """Reserve and return the free region nearest to the fraction `share` along `curve`, or None."""
        cells = sorted(self.select_inside(plot(curve)), key=partial(math.dist, find_point(curve, share).cell))
        on_below_or_above = (Offset(x, y + shift) for shift in (0, 1, -1) for x, y in cells)
        return self.claim(width, on_below_or_above)

    def select_inside(self, cells: Iterable[Offset]) -> list[Offset]:
        """Return the cells that are in the ring's area."""
        return [cell for cell in cells if self._area.contains(*cell)]

    def reserve(self, region: Region) -> None:
        """Keep later labels out of a region, with a one-cell margin on the left and right."""
        self._taken.append(region.pad(columns=1))

    def draw_curve(self, curve: Curve, color: Paint) -> None:
        """Draw a curve with Braille dots."""
        self._canvas.scatter(plot(curve), color)

    def draw_hop(self, hop: Curve, color: Paint, mark: str = "") -> None:
        """Draw the token's path to the next node, with `mark` in the middle. The default is an arrowhead."""
        self.draw_curve(hop, color)
        before, middle, after = (find_point(hop, share) for share in (0.45, 0.5, 0.55))
        self._canvas.put(*middle.cell, mark or choose_arrow(before, after), color)

    def draw_route(self, source: int, target: int, tone: Tone, share: float) -> None:
        """Draw the fraction `share` of a packet's route. A complete route has an arrowhead."""
        route = self.trace_route(source, target)
        with self._canvas.track_covered() as covered:
            self.draw_curve(route[: round(len(route) * share)], Blend(Tone.PAGE, tone, 0.7))
        if share == 1:
            tip = route[-1]
            before_tip = find_point(route, 0.8)
            self._canvas.put(*tip.cell, choose_arrow(before_tip, tip), tone, bold=True)
            self._taken.append(Region(*tip.cell, 1, 1))
        self._route_cells[source, target] = self._canvas.read(covered)

    def create_token_sprite(self, node_cells: Mapping[int, Offset], holder: int, cell: Offset, lap: int) -> Sprite:
        """Return the sprite of a token that is drawn at `cell`, and is at the node `holder` or has just left it.

        `node_cells` maps each ring member to the token's cell at that member. `lap` is the number of completed laps.
        """
        nodeids = tuple(node_cells)
        hops = self.trace_hops(nodeids)
        path: list[Offset] = []
        for source, target in pairwise((*nodeids, nodeids[0])):
            # The token skips the rest of each node's box, so that it doesn't cover the name.
            between = _list_cells_outside(hops[source], *self._boxes.values())
            hop_cells = node_cells[source], *between, node_cells[target]
            if source == holder:
                holder_index = len(path)
                distance = _find_nearest_index(hop_cells, cell)
            path += hop_cells
        origin = lap * len(path) + holder_index  # A position includes the cells of all earlier laps.
        return Sprite("◆", Tone.TOKEN, tuple(path), origin + distance, Leg.TOKEN, origin=origin)

    def create_packet_sprite(self, source: int, target: int, cell: Offset, slot: Region) -> Sprite:
        """Return a sprite (without text) for a packet that is at `cell` and will land in the `slot` region."""
        route = self.trace_route(source, target)
        path = _trace_path(route[0].cell, route, slot.middle)
        position = _find_nearest_index(path, cell)
        return Sprite("", Tone.DATA, path, position, goal=self._boxes[target], route=self._route_cells[source, target])
