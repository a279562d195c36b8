"""Draws one moment of a figure with the Cluster view, and cuts away the lines that the figure isn't about."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from typing import NamedTuple, TypeAlias

from textual.geometry import Region

from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.cluster.layout import CardLayout, LayoutRow, lay_out_cards, measure_ideal_height
from totemviz.tui.views.cluster.parts import CardRow, Panel
from totemviz.tui.views.cluster.rows import corosync, pmxcfs
from totemviz.tui.views.cluster.scene import ClusterScene, Label
from totemviz.tui.views.cluster.scene_renderer import draw_scene

WIDE = 79
"""The number of cells that fills the manual's text column."""

NARROW_WIDTHS = (61, 64, 67)
"""The choices for a phone, in cells. The first is the least that fits three cards."""

Part: TypeAlias = CardRow | Panel | LayoutRow
"""Whole lines of the Cluster view."""

Focus: TypeAlias = Panel | str | tuple[CardRow | LayoutRow | str, int]
"""What to outline: a panel, whatever has a glossary term as its tooltip, or a (row or term, node ID) of one card."""

RING = tuple(row for row in LayoutRow if row not in (LayoutRow.QDEVICE, LayoutRow.TITLE))
"""The lines of the ring and the network."""

COROSYNC = (pmxcfs.CPG, corosync.HEADER, corosync.ACTIVITY, corosync.QUEUE, corosync.STAGES, *RING)
"""Everything that is drawn below pmxcfs, except for the panels."""

SPACING = (corosync.STAGES, LayoutRow.PADDING)
"""The lines that are blank unless a figure is about the stages of a token visit or of a membership change."""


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
    height = measure_ideal_height(scene, width, is_complete=True)
    canvas, layout = draw_scene(scene, width, height), lay_out_cards(scene, width, height)
    assert layout is not None, "the cards don't fit side by side"
    omitted = {y for part in (*hidden, LayoutRow.RING_GAP) for y in _find_lines(layout, part)}
    lines = [y for y in range(height) if y not in omitted]
    outlines: list[Region] = []
    for x, y, columns, rows in chain.from_iterable(_find_regions(canvas, layout, lines, each) for each in focus):
        outline = Region(x, lines.index(y), columns, rows)
        touches_previous = outlines and outlines[-1].grow((1, 0, 1, 0)).overlaps(outline)
        outlines.append(outlines.pop().union(outline) if touches_previous else outline)
    return Drawing(canvas, lines, outlines)


def simplify_rings(scene: ClusterScene, *, shows_aru: bool) -> ClusterScene:
    """Return a scene without the lap counters and, unless `shows_aru` is true, without the token's aru.

    If the scene has no ring, its packets lose their sequence numbers too.
    """
    rings = []
    for ring in scene.rings:
        token, captions = ring.token, tuple(caption for caption in ring.captions if caption.kind != "ring")
        if token and not shows_aru:
            token = token._replace(tags=tuple(map(_remove_aru, token.tags)))
        packet = ring.packet
        if packet and not scene.shows_ring:
            content = packet.label.wordings[0].removeprefix(f"{packet.label.value}: ")
            packet = packet._replace(label=packet.label._replace(wordings=(content,)))
        rings.append(replace(ring, token=token, packet=packet, captions=captions, aru=ring.aru if shows_aru else None))
    return replace(scene, rings=tuple(rings))


def _remove_aru(tag: Label) -> Label:
    """Return the label of the token's fields in its shortest wording, which is the seq alone."""
    return tag._replace(wordings=tag.wordings[-1:]) if tag.kind == "token_fields" else tag


def _find_lines(layout: CardLayout, part: Part) -> range:
    plan = layout.plan
    if isinstance(part, LayoutRow):
        return range(plan.rows[part], plan.rows[part] + 1) if part in plan.rows else range(0)
    return plan.card_rows.get(part, range(0)) if isinstance(part, CardRow) else plan.panels.get(part, range(0))


def _find_regions(canvas: Canvas, layout: CardLayout, lines: list[int], focus: Focus) -> list[Region]:
    part, columns = (
        (focus[0], [layout.columns[focus[1]]]) if isinstance(focus, tuple) else (focus, layout.columns.values())
    )
    area = Region.from_corners(min(columns), 0, max(columns) + layout.plan.width, canvas.height)
    if isinstance(part, str):
        regions = [hotspot.region for hotspot in canvas.hotspots if hotspot.term == part]
    else:
        regions = [Region(area.x, y, area.width, 1) for y in _find_lines(layout, part)]
    regions = [region for region in regions if region.overlaps(area) and region.y in lines]
    assert regions, f"the picture doesn't show {focus}"
    return regions
