"""Draws one moment of a figure with the Cluster view, and finds the parts that the caption refers to."""

from collections.abc import Iterable
from itertools import chain
from typing import NamedTuple

from totemviz.views.cluster.layout import lay_out_round_ring, measure_ideal_height
from totemviz.views.cluster.panels.panel import Panel
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region

WIDE = 80
"""The width of a figure on a desktop, in cells."""

NARROW = 62
"""The width of a figure on a phone, which still fits four boxes side by side."""

_JOINING_DISTANCE = {"columns": 1, "rows": 2}
"""Parts share an outline if they touch, or if only one line is between them."""

type Focus = Panel | str | int | tuple[Panel | str, int]
"""What to outline: a panel below the ring, a tooltip's glossary term, a node ID, or a (panel or term, node ID)."""


class Drawing(NamedTuple):
    """A picture, and the regions of it that get an outline."""

    canvas: Canvas
    outlines: list[Region]


def draw_moment(scene: ClusterScene, width: int, focus: Iterable[Focus]) -> Drawing:
    """Draw a scene `width` cells wide, with an outline around each part in `focus`."""
    height = measure_ideal_height(scene, width)
    ring = lay_out_round_ring(scene, width, height)
    if ring is None and width == NARROW:
        height += len(scene.nodes)  # A narrow server needs a second line for the labels that don't fit on its wires.
    canvas = draw_scene(scene, width, height)
    panels = ring.panels if ring else {}
    outlines: list[Region] = []
    for region in chain.from_iterable(_find_regions(canvas, panels, each) for each in focus):
        is_near_previous = outlines and outlines[-1].pad(**_JOINING_DISTANCE).overlaps(region)
        outlines.append(outlines.pop().union(region) if is_near_previous else region)
    return Drawing(canvas, outlines)


def _intersect(first: Region, second: Region) -> Region:
    left = max(first.x, second.x)
    top = max(first.y, second.y)
    return Region.from_corners(left, top, min(first.right, second.right), min(first.bottom, second.bottom))


def _find_regions(canvas: Canvas, panels: dict[Panel, Region], focus: Focus) -> list[Region]:
    if isinstance(focus, Panel):
        regions = [panels[focus]] if focus in panels else []
    elif isinstance(focus, str):
        regions = [spot.region for spot in canvas.hotspots if spot.term == focus]
    elif isinstance(focus, int):
        regions = [spot.region for spot in canvas.hotspots if spot.nodeid == focus and spot.event_id < 0]
    else:
        parts, areas = (_find_regions(canvas, panels, each) for each in focus)
        regions = [_intersect(part, area) for part in parts for area in areas if part.overlaps(area)]
    assert regions, f"the picture doesn't show {focus} at {canvas.width} columns"
    return regions
