"""Decides whether the Cluster view is a round ring, and which panels fit below that ring.

A panel keeps its space while it has nothing to show, so the picture holds still as time passes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple, TypeAlias

from totemviz.model.steps.layers import ROUND_RING_LAYERS, Layer
from totemviz.views.cluster.panels.catalog import PANELS, list_panels
from totemviz.views.cluster.panels.panel import Panel
from totemviz.views.cluster.rack.layout import measure_rack
from totemviz.views.cluster.round_ring_layout import measure_panel_below
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.geometry import Region

MAX_ROUND_RING_NODES = 8
MIN_ROUND_RING_WIDTH = 30
MAX_ROUND_RING_HEIGHT = 29
GOOD_ROUND_RING_HEIGHT = 13
MAX_PANEL_WIDTH = 116
MARGIN = 2
_PANEL_GAP_PRIORITY = 7


class _Gap(NamedTuple):
    """The blank line above a panel."""

    panel: Panel


_Part: TypeAlias = Literal["ring", "trail"] | Panel | _Gap

_PANELS_WITH_GAPS: list[_Part] = [part for panel in PANELS for part in (_Gap(panel), panel)]
_TOP_DOWN: tuple[_Part, ...] = ("ring", *_PANELS_WITH_GAPS, "trail")


class _Candidate(NamedTuple):
    """Lines that can be shown. The highest priority numbers are dropped first."""

    row: _Part
    priority: int
    height: int = 1


class RoundLayout(NamedTuple):
    """The regions of the round ring, of the panels under it, and of the trail if it fits."""

    ring: Region
    panels: dict[Panel, Region]
    trail: Region | None


def _list_panels(scene: ClusterScene) -> Iterator[_Candidate]:
    for panel in list_panels(scene.layers):
        yield from (_Candidate(panel, *space) for space in panel.measure(len(scene.nodes)))
        yield _Candidate(_Gap(panel), _PANEL_GAP_PRIORITY)


def _select_rows(candidates: list[_Candidate], height: int) -> dict[_Part, int]:
    """Return the height of each of the most important parts that fit."""
    selected: dict[_Part, int] = {}
    refused = set()
    for part, _, part_height in sorted(candidates, key=lambda candidate: candidate.priority):
        if part in refused or (isinstance(part, _Gap) and part.panel not in selected):
            continue
        if part_height <= height:
            selected[part] = selected.get(part, 0) + part_height
            height -= part_height
        else:
            refused.add(part)
    return selected


def _stack(selected: dict[_Part, int], y: int) -> dict[_Part, range]:
    """Return the screen rows of the selected parts, the first of which starts in row `y`."""
    stacked = {}
    for part in filter(selected.__contains__, _TOP_DOWN):
        stacked[part] = range(y, y + selected[part])
        y += selected[part]
    return stacked


def _has_round_ring(scene: ClusterScene, width: int) -> bool:
    needs_rack = scene.layers - ROUND_RING_LAYERS or scene.qdevice or scene.marked_packets is not None
    return not needs_rack and len(scene.nodes) <= MAX_ROUND_RING_NODES and width >= MIN_ROUND_RING_WIDTH


def lay_out_round_ring(scene: ClusterScene, width: int, height: int) -> RoundLayout | None:
    """Return the layout of a round ring in `width` × `height` cells, or None if the scene needs another picture."""
    min_height = max(6, len(scene.nodes) + 2) + measure_panel_below(scene.layers, width)
    if not _has_round_ring(scene, width) or height < min_height:
        return None
    is_about_timeouts = scene.layers & {Layer.TIMERS, Layer.SLOTS} == {Layer.TIMERS}
    trail = _Candidate("trail", 1 if is_about_timeouts else 3)
    candidates = [_Candidate("ring", 0, min_height), *_list_panels(scene), trail]
    for row in range(min_height, MAX_ROUND_RING_HEIGHT):
        is_spare = row >= GOOD_ROUND_RING_HEIGHT + 2
        candidates.append(_Candidate("ring", 9 if is_spare else 2))
    selected = _select_rows(candidates, height)
    stacked = _stack(selected, (height - sum(selected.values())) // 2)
    panel_width = min(MAX_PANEL_WIDTH, width - 2 * MARGIN)
    left = (width - panel_width) // 2
    regions = {part: Region(left, lines.start, panel_width, len(lines)) for part, lines in stacked.items()}
    ring = regions["ring"]
    return RoundLayout(
        Region(0, ring.y, width, ring.height),
        {part: region for part, region in regions.items() if isinstance(part, Panel)},
        regions.get("trail"),
    )


def measure_ideal_height(scene: ClusterScene, width: int) -> int:
    """Return the number of rows that the Cluster view needs to show all of a scene at `width` columns."""
    panels_height = sum(row.height for row in _list_panels(scene))
    if _has_round_ring(scene, width):
        return GOOD_ROUND_RING_HEIGHT + measure_panel_below(scene.layers, width) + panels_height
    return measure_rack(scene, width)
