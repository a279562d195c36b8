"""Draws one moment of a figure with the Cluster view, and cuts away the lines that the figure isn't about."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from typing import NamedTuple, TypeAlias

from totemviz.model.state.rings import RingStatus
from totemviz.views.cluster.layout import LayoutRow, lay_out_cards, lay_out_round_ring, measure_ideal_height
from totemviz.views.cluster.parts import CardRow, Panel
from totemviz.views.cluster.rows import corosync, pmxcfs
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region

WIDE = 79
"""The number of cells that fills the manual's text column."""

NARROW_WIDTHS = (61, 64, 67)
"""The choices for a phone, in cells. The first is the least that fits three cards."""

Part: TypeAlias = CardRow | Panel | LayoutRow
"""Whole lines of the Cluster view."""

Focus: TypeAlias = Panel | str | int | tuple[Part | str, int]
"""What to outline: a panel, whatever has a glossary term as its tooltip, a node ID, or a (part or term, node ID)."""

RING = tuple(row for row in LayoutRow if row not in (LayoutRow.QDEVICE, LayoutRow.TITLE, LayoutRow.TRAIL))
"""The lines of the ring and the network."""

COROSYNC = (pmxcfs.CPG, corosync.HEADER, corosync.ACTIVITY, corosync.QUEUE, corosync.STAGES, *RING)
"""The lines of CPG, corosync, the ring, and the network."""


class Drawing(NamedTuple):
    """A picture that consists of some `lines` of a `canvas`. The `outlines` are positioned in that picture."""

    canvas: Canvas
    lines: list[int]
    outlines: list[Region]

    @property
    def has_truncated_text(self) -> bool:
        return any(re.search(r"\w…", self.canvas.get_text(y)) for y in self.lines)


def draw_moment(scene: ClusterScene, width: int, hidden: Sequence[Part], focus: Sequence[Focus]) -> Drawing:
    """Draw a scene `width` cells wide, without the `hidden` parts, and with an outline around each part in `focus`."""
    if LayoutRow.RING in hidden:  # Otherwise, the sides of the ring would remain beside the titles.
        scene = replace(scene, rings=tuple(replace(ring, status=RingStatus.NONE) for ring in scene.rings))
    height = measure_ideal_height(scene, width)
    canvas = draw_scene(scene, width, height)
    places = _locate_parts(scene, width, height)
    omitted = {y for part in hidden if part in places for y in places[part].line_range}
    lines = [y for y in range(height) if y not in omitted]
    outlines: list[Region] = []
    regions = (_find_regions(canvas, places, lines, each) for each in focus)
    for x, y, columns, rows in chain.from_iterable(regions):
        outline = Region(x, lines.index(y), columns, rows)
        touches_previous = outlines and outlines[-1].grow((1, 0, 1, 0)).overlaps(outline)
        outlines.append(outlines.pop().union(outline) if touches_previous else outline)
    return Drawing(canvas, lines, outlines)


def _locate_parts(scene: ClusterScene, width: int, height: int) -> dict[Part, Region]:
    if round_layout := lay_out_round_ring(scene, width, height):
        return dict(round_layout.panels.items())
    layout = lay_out_cards(scene, width, height)
    assert layout is not None, "the cards don't fit side by side"
    plan = layout.plan
    left = min(layout.columns.values())
    right = max(layout.columns.values()) + plan.width
    single_lines = {row: range(y, y + 1) for row, y in plan.rows.items()}
    parts = single_lines | plan.card_rows | plan.panels
    return {part: Region.from_corners(left, lines.start, right, lines.stop) for part, lines in parts.items()}


def _find_regions(canvas: Canvas, places: dict[Part, Region], lines: list[int], focus: Focus) -> list[Region]:
    part, nodeid = focus if isinstance(focus, tuple) else (focus, 0)
    if isinstance(part, str | int):
        regions = [
            spot.region for spot in canvas.hotspots if part == spot.term or (part == spot.nodeid and spot.event_id < 0)
        ]
    else:
        regions = [places[part]] if part in places else []
    if nodeid:
        own = [hotspot.region for hotspot in canvas.hotspots if hotspot.nodeid == nodeid]
        regions = [region.intersection(area) for region in regions for area in own if region.overlaps(area)]
    regions = [region for region in regions if region.y in lines]
    assert regions, f"the picture doesn't show {focus}"
    return regions
