"""Decides which rows and panels fit on the screen, and where the cards go.

Rows that come and go with each step keep their space while there is room, so that the picture rarely shifts.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from typing import NamedTuple, TypeAlias

from totemviz.tui.views.cluster.contents import CARD_ROWS, PANELS
from totemviz.tui.views.cluster.parts import FULL_CARD_WIDTH, IMPORTANT_PRIORITY, CardRow, Panel
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import NO_LABEL, ClusterScene

MIN_CARD_WIDTH, MAX_CARD_WIDTH = 19, 58
MIN_LESSON_CARD_WIDTH = 17
MIN_SIMPLE_CARD_WIDTH, MAX_SIMPLE_CARD_WIDTH = 11, 26
GAP = 3
"""The columns between two cards. The sides of two rings fit into them, so a partition doesn't move the cards."""

MARGIN = 2
_PANEL_GAP_PRIORITY = 7
_MAX_TOP_MARGIN = 2


class LayoutRow(IntEnum):  # The members of a plain `Enum` are slow to hash.
    """A line of the Cluster view that isn't one of the `CARD_ROWS` or `PANELS`, in top-down order.

    The members from `TITLE` to `PADDING` are inside the cards. The card rows follow `TITLE`, and the panels come last.
    """

    QDEVICE = auto()
    TITLE = auto()
    RING = auto()
    TAGS = auto()
    PADDING = auto()
    STEMS = auto()
    NETWORK = auto()
    MORE_LANES = auto()
    SECOND_LINK = auto()
    RING_GAP = auto()
    RETURN = auto()


class _Gap(NamedTuple):
    """The blank line above a panel."""

    panel: Panel


_Part: TypeAlias = LayoutRow | CardRow | Panel | _Gap

_QDEVICE, _TITLE, *_LOWER_ROWS = LayoutRow
_PANELS_WITH_GAPS: list[_Part] = [part for panel in PANELS for part in (_Gap(panel), panel)]
_TOP_DOWN: tuple[_Part, ...] = (_QDEVICE, _TITLE, *CARD_ROWS, *_LOWER_ROWS, *_PANELS_WITH_GAPS)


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


def _list_card_rows(scene: ClusterScene, width: int) -> Iterator[_Candidate]:
    yield from (_Candidate(LayoutRow.TITLE, 0), _Candidate(LayoutRow.RING, 0))
    yield _Candidate(LayoutRow.TAGS, 1 if Layer.TOKEN in scene.layers or not scene.layers else 3)
    yield from (_Candidate(row, *space) for row in CARD_ROWS for space in row.measure(scene, width))
    if scene.layers:
        yield _Candidate(LayoutRow.PADDING, 11)


def _list_panels(scene: ClusterScene, width: int) -> Iterator[_Candidate]:
    for panel in PANELS:
        if spaces := panel.measure(scene, width):
            yield from (_Candidate(panel, *space) for space in spaces)
            yield _Candidate(_Gap(panel), max(_PANEL_GAP_PRIORITY, spaces[0].priority))


def _list_all_rows(scene: ClusterScene, card_width: int) -> Iterator[_Candidate]:
    yield from _list_card_rows(scene, card_width)
    # Without stems, the labels of the nodes' links would cover that of the first redundant link.
    needs_stems = scene.redundant_links and scene.faulty_links
    yield from (_Candidate(LayoutRow.RETURN, 0), _Candidate(LayoutRow.STEMS, 3 if needs_stems else 4))
    if scene.marked_packets is None:
        yield from (_Candidate(LayoutRow.NETWORK, 1), _Candidate(LayoutRow.RING_GAP, 10))
    else:
        lane_count = sum(bool(packet.content) for packet in scene.marked_packets)
        yield from (_Candidate(LayoutRow.NETWORK, 0), _Candidate(LayoutRow.MORE_LANES, 0, max(0, lane_count - 1)))
        if lane_count < 2:  # A multicast needs two lanes, and the picture shouldn't shift when one appears.
            yield _Candidate(LayoutRow.MORE_LANES, 3)
    if scene.qdevice:
        yield _Candidate(LayoutRow.QDEVICE, 0, 2)
    if scene.redundant_links:
        yield _Candidate(LayoutRow.SECOND_LINK, 2)
    yield from _list_panels(scene, len(scene.nodes) * (card_width + GAP) - GAP)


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


def _create_plan(selected: dict[_Part, int], width: int, y: int) -> CardGeometry:
    stacked = _stack(selected, y)
    last = next(row for row in (LayoutRow.PADDING, LayoutRow.TAGS, LayoutRow.RING) if row in stacked)
    return CardGeometry(
        width,
        stacked[LayoutRow.TITLE].start,
        stacked[last].stop,
        {part: lines.start for part, lines in stacked.items() if isinstance(part, LayoutRow)},
        {part: lines for part, lines in stacked.items() if isinstance(part, CardRow)},
        {part: lines for part, lines in stacked.items() if isinstance(part, Panel)},
    )


def lay_out_panels(scene: ClusterScene, width: int, top: int, height: int) -> dict[Panel, range]:
    """Return the screen rows of the panels that fit into `height` rows from the row `top`, without any cards."""
    optional = [each._replace(priority=each.priority + 1) for each in _list_panels(scene, width)]
    stacked = _stack(_select_rows(optional, height) or {}, top)
    return {part: lines for part, lines in stacked.items() if isinstance(part, Panel)}


def _measure_card_width(scene: ClusterScene, width: int) -> int | None:
    """Return the width of each card, or None if the cards don't fit side by side."""
    count = len(scene.nodes)
    available = (width - 2 * MARGIN - GAP * (count - 1)) // count
    min_width = MIN_LESSON_CARD_WIDTH if scene.is_lesson else MIN_CARD_WIDTH  # A lesson shows fewer labels.
    smallest, largest = (min_width, MAX_CARD_WIDTH) if scene.layers else (MIN_SIMPLE_CARD_WIDTH, MAX_SIMPLE_CARD_WIDTH)
    return min(available, largest) if available >= smallest else None


def lay_out_single_card(scene: ClusterScene, width: int, top: int, height: int) -> CardGeometry | None:
    """Return the layout of one node card that stands alone, or None if its required rows don't fit.

    Args:
        scene: The scene, whose layers decide which rows the card has.
        width: The width of the card, in cells.
        top: The screen row at which the card starts.
        height: The maximum number of rows.
    """
    candidates = [candidate for candidate in _list_card_rows(scene, width) if candidate.priority <= IMPORTANT_PRIORITY]
    selected = _select_rows(candidates, height)
    return replace(_create_plan(selected, width, top), is_alone=True) if selected else None


def lay_out_cards(scene: ClusterScene, width: int, height: int) -> CardLayout | None:
    """Return the layout of the node cards in an area of `width` × `height` cells, or None if they don't fit.

    If they don't fit, the caller draws one row per node instead.
    """
    card_width = _measure_card_width(scene, width)
    selected = _select_rows(list(_list_all_rows(scene, card_width)), height) if card_width else None
    if card_width is None or selected is None:
        return None
    spare_rows = height - sum(selected.values())
    count = len(scene.nodes)
    spare_columns = width - 2 * MARGIN - count * card_width
    gap = max(GAP, min(8, spare_columns // (count + 1)))
    left = (width - count * card_width - (count - 1) * gap) // 2
    columns = {nodeid: left + index * (card_width + gap) for index, nodeid in enumerate(scene.nodes)}
    top = spare_rows * 2 // 5 if scene.is_lesson else min(spare_rows // 2, _MAX_TOP_MARGIN)
    return CardLayout(_create_plan(selected, card_width, top), columns)


def measure_ideal_height(scene: ClusterScene, width: int, *, is_complete: bool = False) -> int:
    """Return the number of rows that the Cluster view needs to show a scene at `width` columns.

    The result covers all important content. With `is_complete`, it also covers explanations and white space.
    """
    count = len(scene.nodes)
    if not is_complete:  # Leave room for the rows that appear when something goes wrong.
        scene = replace(scene, expands_ha=True, explains_ha=True, shows_disks=True, write=NO_LABEL)
    if card_width := _measure_card_width(scene, width) if count else MAX_CARD_WIDTH:
        rows = _list_all_rows(scene, card_width)
        return sum(row.height for row in rows if is_complete or row.priority <= IMPORTANT_PRIORITY)
    card_height = sum(
        row.height for row in _list_card_rows(scene, FULL_CARD_WIDTH) if row.priority <= IMPORTANT_PRIORITY
    )
    return max(card_height, count + 3) + (count + 6 if is_complete else 1)
