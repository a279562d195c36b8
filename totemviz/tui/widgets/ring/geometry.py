"""Where the nodes of a ring panel lie: on one circle, or on one per partition when links divide the cluster."""

from __future__ import annotations

import math
from collections import defaultdict
from functools import lru_cache
from itertools import chain, combinations
from typing import NamedTuple

from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.totem.effects import RingId
from totemviz.tui.render.braille_canvas import Canvas, Point, cell_of

ARROWS = "→↘↓↙←↖↑↗"  # by eighths of a turn, clockwise on screen
DENT = 0.2
"""How far an edge past nodes that are out leaves the circle: the middle is for messages."""

STEPS = 240
FULL_TURN = 2 * math.pi
GROUPS_MAX = 3
"""More partitions than this have no room side by side: they stay on one circle."""


def rings(nodes: list[NodeSnapshot]) -> dict[RingId, list[int]]:
    """The rings that exist: id → members that are in it now, in the token's order.

    Of a ring that stood before its recording began nobody has said who its members are.
    """
    found: dict[RingId, list[int]] = defaultdict(list)
    for node in nodes:
        is_member = node.info.nodeid in (node.members or (node.info.nodeid,))
        if node.ring_id is not None and node.state in ("OPERATIONAL", "RECOVERY") and is_member:
            found[node.ring_id].append(node.info.nodeid)
    return dict(found)


def partitions(view: ClusterState, *, has_device: bool = False) -> list[list[int]]:
    """The groups of nodes between which no link works both ways; with the quorum device (0) as one more."""
    nodes = [*sorted(view.nodes), *([0] if has_device else [])]
    cut = {frozenset(key) for key, link in view.links.items() if link.cut and {*key} <= {*nodes}}
    if not cut:
        return [nodes] if nodes else []
    import networkx as nx  # noqa: PLC0415 - slow to import: the cockpit does so once it is up (`Cockpit.on_ready`)

    whole = nx.Graph(pair for pair in combinations(nodes, 2) if frozenset(pair) not in cut)
    whole.add_nodes_from(nodes)
    return sorted(sorted(group) for group in nx.connected_components(whole))


def quorum_words(view: ClusterState, group: list[int]) -> tuple[str, bool]:
    """What the votequorum of a group's nodes says, and whether it is good news; nothing if none of them says it."""
    said = {view.nodes[nodeid].quorate for nodeid in group} - {None}
    if not said:
        return "", True
    if len(said) == 2:
        return "quorum: not agreed", False
    return ("quorum", True) if True in said else ("no quorum", False)


SIDE = 0.35
"""A node so far from the middle column (cosine) has its label beside it, others over or under it."""


class Home(NamedTuple):
    """A node's place: its group's ellipse in dots, its angle on it, and how many share it."""

    cx: float
    cy: float
    rx: float
    ry: float
    angle: float
    group: int
    nodes: int

    @property
    def is_right(self) -> bool:
        return math.cos(self.angle) > 0

    @property
    def is_beside(self) -> bool:
        """Whether its label stands beside it."""
        return self.nodes > 1 and abs(math.cos(self.angle)) >= SIDE

    @property
    def below(self) -> int:
        """Towards which row it is outside of the circle: 1 is down."""
        return 1 if math.sin(self.angle) >= 0 else -1


def _turn(one: Home, other: Home) -> float:
    return (other.angle - one.angle) % FULL_TURN or FULL_TURN


def _are_neighbours(one: Home, other: Home) -> bool:
    return one.group == other.group and (_turn(one, other) <= FULL_TURN / one.nodes + 1e-6 or one.nodes <= 2)


def towards(start: Point, end: Point) -> str:
    """The arrow that points from one dot to another."""
    return ARROWS[round(math.atan2(end[1] - start[1], end[0] - start[0]) / (math.pi / 4)) % 8]


def _way(one: Home, other: Home, share: float) -> Point:
    if one.group == other.group:
        x, y = _on_circle(one, _turn(one, other) * share)
        inwards = 0.0 if _are_neighbours(one, other) else DENT * math.sin(math.pi * share)
        return x + (one.cx - x) * inwards, y + (one.cy - y) * inwards
    (x1, y1), (x2, y2) = _on_circle(one), _on_circle(other)
    return x1 + (x2 - x1) * share, y1 + (y2 - y1) * share


def _on_circle(home: Home, turned: float = 0.0) -> Point:
    angle = home.angle + turned
    return home.cx + home.rx * math.cos(angle), home.cy + home.ry * math.sin(angle)


@lru_cache(maxsize=1024)
def _dots(one: Home, other: Home, upto: float) -> tuple[tuple[int, int], ...]:
    """The dots of an edge: the same at every step, until a node or a partition comes or goes."""
    ways = (_way(one, other, step / STEPS) for step in range(int(STEPS * upto) + 1))
    return tuple(dict.fromkeys((int(x), int(y)) for x, y in ways))


class Circle:
    """Where on the canvas things lie. Angles go clockwise from the top, as the token does."""

    def __init__(self, canvas: Canvas, groups: list[list[int]], under: int = 0) -> None:
        """`under`: so many rows below it are for something else."""
        self.canvas = canvas
        self.height = canvas.height - under
        self.groups = groups if len(groups) <= GROUPS_MAX else [[*chain.from_iterable(groups)]]
        self.home: dict[int, Home] = {}
        for index, group in enumerate(self.groups):
            left, width = self.region(index)
            ry = max(4.0, self.height * 2 - (10 if self.divided else 6))
            rx = min(ry * 1.6, width - (12.0 if self.divided else max(12.0, width * 0.3)))
            count = len(group)
            if count == 1 and self.divided:
                rx = ry = 0.0
            start = -math.pi / 2 if count % 2 else -math.pi / 2 - math.pi / count
            for i, nodeid in enumerate(sorted(group)):
                angle = start + 2 * math.pi * i / count
                if count == 2:  # at the same height, also for sines that are almost 0
                    angle = 0.0 if i else math.pi
                self.home[nodeid] = Home(2 * left + width, self.height * 2, rx, ry, angle, index, count)

    @property
    def divided(self) -> bool:
        """Whether the groups are drawn apart."""
        return len(self.groups) > 1

    def region(self, group: int) -> tuple[int, int]:
        """A group's first column and its number of columns."""
        first, end = (self.canvas.width * (group + more) // len(self.groups) for more in (0, 1))
        return first, end - first

    def at(self, nodeid: int) -> Point:
        """Dot coordinates of a node."""
        return _on_circle(self.home[nodeid])

    def way(self, source: int, target: int, share: float) -> Point:
        """The dot a share of the way along the edge: an arc, with a dent past absent nodes."""
        return _way(self.home[source], self.home[target], share)

    def edge(self, source: int, target: int, role: str, upto: float = 1.0) -> None:
        for x, y in _dots(self.home[source], self.home[target], upto):
            self.canvas.dot(x, y, role)

    def cell(self, source: int, target: int, share: float) -> tuple[int, int]:
        """The cell a share of the way along the edge."""
        return cell_of(self.way(source, target, share))

    def link_cell(self, one: int, other: int, share: float) -> tuple[int, int]:
        """A cell of the link between two nodes: between neighbours on the token's way, else straight across."""
        for source, target in ((one, other), (other, one)):
            if _are_neighbours(self.home[source], self.home[target]):
                return self.cell(source, target, share)
        (x1, y1), (x2, y2) = self.at(one), self.at(other)
        return cell_of((x1 + (x2 - x1) * share, y1 + (y2 - y1) * share))
