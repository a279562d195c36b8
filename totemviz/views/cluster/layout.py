"""Decides which rows and panels fit on the screen, and where the cards go.

A row keeps its space while it has nothing to show, so the picture holds still as time passes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from typing import NamedTuple, TypeAlias

from totemviz.model.steps.layers import ROUND_RING_LAYERS, Layer
from totemviz.views.cluster.contents import CARD_ROWS, PANELS
from totemviz.views.cluster.parts import CardRow, Panel
from totemviz.views.cluster.round_ring_layout import measure_panel_below
from totemviz.views.cluster.rows import high_availability, pmxcfs, storage
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.geometry import Region

MIN_CARD_WIDTH = 16
MIN_PUZZLE_CARD_WIDTH = 10
MAX_CARD_WIDTH = 48
MAX_ROUND_RING_NODES = 8
MIN_ROUND_RING_WIDTH = 30
MAX_ROUND_RING_HEIGHT = 29
GOOD_ROUND_RING_HEIGHT = 13
MAX_PANEL_WIDTH = 116
GAP = 3
"""The columns between two cards. The sides of two rings fit into them, so a partition doesn't move the cards."""

RESERVED_LANES = 2
"""The packet lanes that a puzzle always has room for, to keep the cards still. One more shares the ring's top row."""

MARGIN = 2
_PANEL_GAP_PRIORITY = 7
_MAX_PUZZLE_HEIGHT = 24
_NETWORK_LAYERS = frozenset({Layer.MESSAGES, Layer.MEMBERSHIP, Layer.QUORUM})
_TRAIL_LAYERS = frozenset({Layer.TIMERS, Layer.WATCHDOG, Layer.LOCK, Layer.SYNC, Layer.GUARANTEES})


class LayoutRow(IntEnum):  # The members of a plain `Enum` are slow to hash.
    """A line of the Cluster view that isn't one of the `CARD_ROWS` or `PANELS`, in top-down order.

    The members from `TITLE` to `RING` are inside the cards, and the card rows follow them. The panels precede `TRAIL`,
    which also shows the guarantees.
    """

    QDEVICE = auto()
    RETURN = auto()
    MORE_LANES = auto()
    NETWORK = auto()
    STEMS = auto()
    TITLE = auto()
    TAGS = auto()
    RING = auto()
    TRAIL = auto()


class _Gap(NamedTuple):
    """The blank line above a panel."""

    panel: Panel


_Part: TypeAlias = LayoutRow | CardRow | Panel | _Gap

*_UPPER_ROWS, _TRAIL = LayoutRow
_PANELS_WITH_GAPS: list[_Part] = [part for panel in PANELS for part in (_Gap(panel), panel)]
_TOP_DOWN: tuple[_Part, ...] = (*_UPPER_ROWS, *CARD_ROWS, *_PANELS_WITH_GAPS, _TRAIL)


class _Candidate(NamedTuple):
    """Lines that can be shown. Priority 0 is required, and the highest numbers are dropped first."""

    row: _Part
    priority: int
    height: int = 1


@dataclass(frozen=True)
class CardGeometry:
    """The size and the vertical layout that all node cards share.

    Attributes:
        width: The width of a card, in cells.
        top: The screen row of a card's first line.
        bottom: The screen row just below a card.
        rows: The screen row at which each `LayoutRow` starts. Those that don't fit are absent.
        card_rows: The screen rows of each visible row of the cards.
        panels: The screen rows of each visible panel.
        is_alone: Whether this is the only card, because the other nodes get one line each.
    """

    width: int
    top: int
    bottom: int
    rows: dict[LayoutRow, int]
    card_rows: dict[CardRow, range]
    panels: dict[Panel, range]
    is_alone: bool = False


@dataclass(frozen=True)
class CardLayout:
    """The positions of the node cards, which are side by side.

    Attributes:
        plan: The size and the vertical layout of every card.
        columns: The screen column of each card's left edge, by node ID.
    """

    plan: CardGeometry
    columns: dict[int, int]

    def find_middle(self, nodeid: int) -> int:
        """Return the column in the middle of a node's card."""
        return self.columns[nodeid] + self.plan.width // 2

    @property
    def network_y(self) -> int:
        """The screen row of the network. If space is short, the network shares the ring's top row."""
        return self.plan.rows.get(LayoutRow.NETWORK, self.plan.rows[LayoutRow.RETURN])


class RoundLayout(NamedTuple):
    """The regions of the round ring, of the panels under it, and of the trail if it fits."""

    ring: Region
    panels: dict[Panel, Region]
    trail: Region | None


def _list_card_rows(scene: ClusterScene) -> Iterator[_Candidate]:
    yield _Candidate(LayoutRow.TITLE, 0)
    yield _Candidate(LayoutRow.RING, 0)
    for row in reversed(CARD_ROWS):  # If priorities are equal, the corosync rows are dropped first.
        if row.layers <= scene.layers and row.unless not in scene.layers:
            yield from (_Candidate(row, *space) for space in row.spaces)
    if scene.shows_ring:
        yield _Candidate(LayoutRow.TAGS, 3)


def _list_panels(scene: ClusterScene) -> Iterator[_Candidate]:
    for panel in PANELS:
        if panel.layers & scene.layers:
            yield from (_Candidate(panel, *space) for space in panel.measure(len(scene.nodes)))
            yield _Candidate(_Gap(panel), _PANEL_GAP_PRIORITY)


def _list_all_rows(scene: ClusterScene) -> Iterator[_Candidate]:
    # The trail of causes has a low priority if a lesson is only about messages or about a single write.
    yield _Candidate(LayoutRow.TRAIL, 1 if scene.layers & _TRAIL_LAYERS else 4)
    yield from _list_card_rows(scene)
    yield _Candidate(LayoutRow.STEMS, 4)
    yield _Candidate(LayoutRow.NETWORK, 0 if scene.layers & _NETWORK_LAYERS else 3)
    yield _Candidate(LayoutRow.RETURN, 0)
    if scene.marked_packets is not None:
        lane_count = sum(bool(packet.content) for packet in scene.marked_packets)
        yield _Candidate(LayoutRow.MORE_LANES, 0, max(1, lane_count - RESERVED_LANES))
    if scene.qdevice:
        yield _Candidate(LayoutRow.QDEVICE, 0, 2)
    yield from _list_panels(scene)


def _select_rows(candidates: list[_Candidate], height: int) -> dict[_Part, int] | None:
    """Return the height of each of the most important parts that fit, or None if the required ones don't fit."""
    selected: dict[_Part, int] = {}
    refused = set()
    for part, priority, part_height in sorted(candidates, key=lambda candidate: candidate.priority):
        if part in refused or (isinstance(part, _Gap) and part.panel not in selected):
            continue
        if part_height <= height:
            selected[part] = selected.get(part, 0) + part_height
            height -= part_height
        elif priority == 0:
            return None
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


def _omit_storage(selected: dict[_Part, int]) -> dict[_Part, int]:
    """Reassign the lines of the config.db rows to the watchdog's bar and to pmxcfs, so that the card keeps its size."""
    heights = Counter(selected)
    spare = heights.pop(storage.CACHE, 0) + heights.pop(storage.LINE, 0) + heights.pop(storage.DISK, 0)
    bar = min(spare, 2 - heights[high_availability.WATCHDOG])
    return heights + Counter({high_availability.WATCHDOG: bar, pmxcfs.NOTE: spare - bar})


def _create_plan(scene: ClusterScene, selected: dict[_Part, int], width: int, y: int) -> CardGeometry:
    selected = selected if scene.shows_storage else _omit_storage(selected)
    stacked = _stack(selected, y)
    card_rows = {part: lines for part, lines in stacked.items() if isinstance(part, CardRow)}
    *_, last = LayoutRow.RING, *card_rows
    return CardGeometry(
        width,
        stacked[LayoutRow.TITLE].start,
        stacked[last].stop,
        {part: lines.start for part, lines in stacked.items() if isinstance(part, LayoutRow)},
        card_rows,
        {part: lines for part, lines in stacked.items() if isinstance(part, Panel)},
    )


def lay_out_panels(scene: ClusterScene, area: Region) -> dict[Panel, Region]:
    """Return the regions of the panels that fit into `area`, beginning at its top."""
    stacked = _stack(_select_rows(list(_list_panels(scene)), area.height) or {}, area.y)
    panels = {part: lines for part, lines in stacked.items() if isinstance(part, Panel)}
    return {panel: Region(area.x, lines.start, area.width, len(lines)) for panel, lines in panels.items()}


def _has_round_ring(scene: ClusterScene, width: int) -> bool:
    needs_cards = scene.layers - ROUND_RING_LAYERS or scene.qdevice or scene.marked_packets is not None
    return not needs_cards and len(scene.nodes) <= MAX_ROUND_RING_NODES and width >= MIN_ROUND_RING_WIDTH


def lay_out_round_ring(scene: ClusterScene, width: int, height: int) -> RoundLayout | None:
    """Return the layout of a round ring in `width` × `height` cells, or None if the scene needs another picture."""
    min_height = max(6, len(scene.nodes) + 2) + measure_panel_below(scene.layers, width)
    if not _has_round_ring(scene, width) or height < min_height:
        return None
    is_about_timeouts = scene.layers & {Layer.TIMERS, Layer.SLOTS} == {Layer.TIMERS}
    trail = _Candidate(LayoutRow.TRAIL, 1 if is_about_timeouts else 3)
    candidates = [_Candidate(LayoutRow.RING, 0, min_height), *_list_panels(scene), trail]
    for row in range(min_height, MAX_ROUND_RING_HEIGHT):
        is_spare = row >= GOOD_ROUND_RING_HEIGHT + 2
        candidates.append(_Candidate(LayoutRow.RING, 9 if is_spare else 2))
    selected = _select_rows(candidates, height) or {}
    stacked = _stack(selected, (height - sum(selected.values())) // 2)
    panel_width = min(MAX_PANEL_WIDTH, width - 2 * MARGIN)
    left = (width - panel_width) // 2
    regions = {part: Region(left, lines.start, panel_width, len(lines)) for part, lines in stacked.items()}
    ring = regions[LayoutRow.RING]
    return RoundLayout(
        Region(0, ring.y, width, ring.height),
        {part: region for part, region in regions.items() if isinstance(part, Panel)},
        regions.get(LayoutRow.TRAIL),
    )


def _measure_card_width(scene: ClusterScene, width: int) -> int | None:
    """Return the width of each card, or None if the cards don't fit side by side."""
    count = max(1, len(scene.nodes))
    available = (width - 2 * MARGIN - GAP * (count - 1)) // count
    min_width = MIN_CARD_WIDTH if scene.marked_packets is None else MIN_PUZZLE_CARD_WIDTH
    return min(available, MAX_CARD_WIDTH) if available >= min_width else None


def lay_out_single_card(scene: ClusterScene, area: Region) -> CardGeometry | None:
    """Return the layout of a card that stands alone at the top of `area`, or None if its required rows don't fit."""
    candidates = [candidate for candidate in _list_card_rows(scene) if candidate.priority < _PANEL_GAP_PRIORITY]
    selected = _select_rows(candidates, area.height) if area.width >= MIN_CARD_WIDTH else None
    return replace(_create_plan(scene, selected, area.width, area.y), is_alone=True) if selected else None


def lay_out_cards(scene: ClusterScene, width: int, height: int) -> CardLayout | None:
    """Return the layout of the node cards in an area of `width` × `height` cells, or None if they don't fit.

    If they don't fit, the caller draws one row per node instead.
    """
    card_width = _measure_card_width(scene, width)
    selected = _select_rows(list(_list_all_rows(scene)), height) if card_width else None
    if card_width is None or selected is None:
        return None
    spare_rows = height - sum(selected.values())
    count = len(scene.nodes)
    spare_columns = width - 2 * MARGIN - count * card_width
    gap = max(GAP, min(8, spare_columns // (count + 1)))
    left = (width - count * card_width - (count - 1) * gap) // 2
    columns = {nodeid: left + index * (card_width + gap) for index, nodeid in enumerate(scene.nodes)}
    top = spare_rows // 3
    if scene.marked_packets is not None:  # In a puzzle, lanes and panels can appear and disappear.
        top = min(spare_rows, max(0, height - _MAX_PUZZLE_HEIGHT) // 3)
    return CardLayout(_create_plan(scene, selected, card_width, top), columns)


def measure_ideal_height(scene: ClusterScene, width: int) -> int:
    """Return the number of rows that the Cluster view needs to show all of a scene at `width` columns."""
    panels_height = sum(row.height for row in _list_panels(scene))
    if _has_round_ring(scene, width):
        return GOOD_ROUND_RING_HEIGHT + measure_panel_below(scene.layers, width) + panels_height
    cards_height = sum(row.height for row in _list_all_rows(scene))
    return cards_height if _measure_card_width(scene, width) else cards_height + len(scene.nodes)
