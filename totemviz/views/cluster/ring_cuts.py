"""Draws where the network is cut in the round ring.

If the nodes of each side are neighbors on the circle, walls divide the circle between the sides. Otherwise, a wall
would cross working links, so each cut link gets a mark.
"""

import math
from collections.abc import Iterator
from itertools import combinations, pairwise

from totemviz.views.cluster.circle import Circle, Curve, Point, find_point, plot, trace_bend, trace_dashes, trace_hop
from totemviz.views.cluster.network_labels import CUT_COLOR, label_cut
from totemviz.views.cluster.queries.cuts import find_sides
from totemviz.views.cluster.ring_tracks import RingTracks
from totemviz.views.cluster.scene import ClusterScene, Label
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region

_MIDDLE = 0.5
_WALL_REACH = 1.35
"""How far a wall extends from the center of the circle, as a multiple of the radius."""
_WALL_BEND = 0.3
"""Where a wall turns toward the other walls, as a fraction of the radius."""
_TOUCHING_DISTANCE = 1.5
"""How near a route can get to a wall, in cells, before it counts as crossing the wall."""


class RingCuts:
    """The cuts of a scene. Call `draw_lines` before the nodes are drawn, and `draw_labels` last."""

    def __init__(self, canvas: Canvas, scene: ClusterScene, circle: Circle, tracks: RingTracks) -> None:
        self._canvas = canvas
        self._scene = scene
        self._circle = circle
        self._tracks = tracks
        self._order = sorted(scene.nodes)
        self._walls: dict[tuple[int, int], Curve] = {}  # By the pair of neighbors between which a wall runs.
        self._links: dict[tuple[int, int], Curve] = {}  # The cut links that no wall accounts for.
        if scene.cuts:
            self._sides = find_sides(scene.cuts, self._order)
            self._walls = self._trace_walls()
            self._links = dict(self._trace_links())

    def _list_neighbors(self) -> list[tuple[int, int]]:
        return list(pairwise((*self._order, self._order[0])))

    def _trace_walls(self) -> dict[tuple[int, int], Curve]:
        """Return a wall for each gap between two sides. It starts outside the circle, and all walls meet inside."""
        neighbors = self._list_neighbors()
        gaps = {pair: place for place, pair in enumerate(neighbors) if pair[1] not in self._sides[pair[0]]}
        is_interleaved = len(gaps) > len(set(self._sides.values()))
        if is_interleaved or not gaps:
            return {}
        hub = self._find_hub()
        return {pair: self._trace_wall(self._circle.locate(place + _MIDDLE), hub) for pair, place in gaps.items()}

    def _trace_wall(self, gap: Point, hub: Point) -> Curve:
        center = self._circle.center
        return trace_bend(center.move_toward(gap, _WALL_REACH), center.move_toward(gap, _WALL_BEND), hub)

    def _find_hub(self) -> Point:
        """Return the point at which the walls meet, which is between the loops of the largest side and of the rest."""
        largest = max(self._sides.values(), key=len)
        if len(largest) == 1:
            return self._circle.center
        count = len(self._order)
        is_inside = [nodeid in largest for nodeid in self._order]
        first = next(place for place in range(count) if is_inside[place] and not is_inside[place - 1])
        last = (first + len(largest) - 1) % count
        own_way_back = trace_hop(self._circle, last, first)
        other_way_back = trace_hop(self._circle, (first - 1) % count, (last + 1) % count)
        return find_point(own_way_back, _MIDDLE).move_toward(find_point(other_way_back, _MIDDLE), _MIDDLE)

    def _trace_links(self) -> Iterator[tuple[tuple[int, int], Curve]]:
        """Yield the path of each cut link that needs a mark. Between two sides, only neighbors get one."""
        hops = self._tracks.trace_hops(tuple(self._order))
        neighbors = self._list_neighbors()
        for pair in combinations(self._order, 2):
            link = next((link for link in (pair, pair[::-1]) if link in self._scene.cuts), None)
            is_between_sides = pair[1] not in self._sides[pair[0]]
            if link is None or (is_between_sides and self._walls):
                continue
            if hop := next((hop for hop in (pair, pair[::-1]) if hop in neighbors), None):
                yield link, hops[hop[0]]
            elif not is_between_sides:
                yield link, self._tracks.trace_route(*link)

    def draw_lines(self) -> None:
        """Draw the walls, and the paths of the other cut links."""
        label = label_cut(self._scene.state)
        for link, wall in self._walls.items():
            dots = plot(trace_dashes(wall))
            for cell in self._tracks.select_inside(dots):
                self._canvas.put(*cell, dots[cell], label.tone)
                self._canvas.hotspots.append(Hotspot(Region(*cell, 1, 1), label.term, link=link))
        for path in self._links.values():
            self._tracks.draw_curve(path, CUT_COLOR)

    def draw_labels(self) -> None:
        """Name one of the walls, and each of the other cut links, wherever there is still room."""
        state = self._scene.state
        for link, wall in self._walls.items():
            if self._draw_label(link, wall, 0, label_cut(state)):
                break
        for (source, target), path in self._links.items():
            arrow = "–" if (target, source) in self._scene.cuts else "→"
            name = arrow.join(self._scene.nodes[nodeid].short_name for nodeid in (source, target))
            self._draw_label((source, target), path, _MIDDLE, label_cut(state, name))

    def _draw_label(self, link: tuple[int, int], curve: Curve, share: float, label: Label) -> bool:
        """Draw the longest wording that fits near the fraction `share` along `curve`, and return whether one did."""
        for text in label.wordings:
            if region := self._tracks.claim_along(curve, share, len(text)):
                self._canvas.put(region.x, region.y, text, label.tone)
                self._canvas.hotspots.append(Hotspot(region, label.term, link=link))
                return True
        return False

    def find_crossing(self, route: Curve) -> float:
        """Return the fraction of a route after which it meets a wall, or 1 if it meets none."""
        wall_cells = [cell for wall in self._walls.values() for cell in plot(wall)]
        cells = list(plot(route))
        for index, cell in enumerate(cells):
            if any(math.dist(cell, wall_cell) < _TOUCHING_DISTANCE for wall_cell in wall_cells):
                return index / len(cells)
        return 1
