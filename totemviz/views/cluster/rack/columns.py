"""Decides which boxes fit into a node's row in the rack, and how wide they are.

From left to right, a row consists of a margin, the network, a box for each part of the node, an optional end section (a
side panel or the node's status), and another margin. Each element defines five `Widths`: one for a phone, and one each
for terminals with about 80, 100, 120, and 160 columns. The actual width is interpolated between these values.
"""

from collections.abc import Mapping, Sequence
from itertools import accumulate, pairwise
from math import floor
from typing import NamedTuple

from totemviz.model.steps.layers import HA_LAYERS, Layer
from totemviz.views.cluster.rack.boxes import BOXES, COROSYNC, DISK, GUESTS, HA, PMXCFS, Box, Size, Widths


class _Preset(NamedTuple):
    """The widths for one combination of layers. A box that isn't in `sizes` uses its default size."""

    network: Widths
    sizes: Mapping[Box, Size]
    margin: Widths = (0, 1, 1, 2, 4)


_WRITE = _Preset(
    network=(4, 13, 15, 19, 26),
    margin=(0, 0, 1, 2, 4),
    sizes={
        COROSYNC: Size((14, 14, 17, 21, 28)),
        PMXCFS: Size((12, 12, 14, 17, 22), gaps=(1, 9, 11, 14, 20)),
        DISK: Size((11, 12, 12, 16, 22), gaps=(2, 5, 11, 14, 18)),
        HA: Size((15, 19, 21, 28, 34), gaps=(1, 1, 1, 3, 5)),
    },
)
_WRITE_DURING_FAULT = _Preset(
    network=(4, 12, 14, 18, 26),
    margin=(0, 0, 1, 2, 4),
    sizes={
        COROSYNC: Size((14, 15, 16, 20, 28)),
        PMXCFS: Size((11, 11, 13, 15, 22), gaps=(1, 9, 11, 13, 18)),
        DISK: Size((10, 10, 12, 13, 20), gaps=(2, 5, 8, 12, 16)),
        HA: Size((15, 17, 22, 24, 34), gaps=(1, 1, 1, 1, 5)),
    },
)
_STALL = _Preset(
    network=(4, 10, 15, 18, 24),
    sizes={
        COROSYNC: Size((14, 15, 17, 21, 28)),
        PMXCFS: Size((11, 11, 13, 16, 20), gaps=(1, 7, 11, 15, 20)),
        HA: Size((15, 19, 22, 28, 34), gaps=(1, 1, 1, 3, 5)),
    },
)
_OTHER_FAULT = _Preset(network=(4, 14, 16, 19, 26), sizes={})
_VALUE_WITHOUT_DISK = _OTHER_FAULT._replace(sizes={PMXCFS: Size((16, 16, 17, 24, 34), gaps=(1, 1, 3, 12, 18))})

_NETWORK_OF_PUZZLE = (20, 22, 24, 26, 28)
_NARROW_NETWORK_OF_PUZZLE = (13, 22, 24, 26, 28)
_STATUS_WIDTHS = (16, 18, 21, 24, 34)
_SIDE_PANEL_WIDTHS = (29, 30, 40, 54, 76)
_NO_WIDTHS = (0, 0, 0, 0, 0)
_ALMOST_HALF = 0.499
"""The offset that is added before rounding down. With exactly 0.5, two edges could round in different directions."""
_MAX_TIGHT_BOXES = 4
"""A row with more boxes requires at least the widths for 100 columns. Otherwise, it would be cramped."""


class RowNeeds(NamedTuple):
    """The inputs that determine the rack's column layout.

    Attributes:
        layers: The layers to reserve space for.
        name_width: The width of the node's name in the first box, or 0 if the name is in a title bar.
    """

    layers: frozenset[Layer]
    name_width: int
    has_borders: bool
    has_side_panel: bool
    is_puzzle: bool


class Columns(NamedTuple):
    """The column ranges of the rack.

    Attributes:
        end: The range of the side panel, or of the status if the servers have no title bars. It can be empty.
        margin: The number of blank cells at each side.
        omitted: The boxes that aren't in the row.
    """

    network: range
    boxes: dict[Box, range]
    end: range
    margin: int
    omitted: list[Box]


def lay_out_columns(needs: RowNeeds, columns: range) -> Columns:
    """Divide `columns` among the network and the boxes that fit."""
    boxes = [box for box in BOXES if not needs.layers.isdisjoint(box.layers)]
    # Even if their layers are hidden, these boxes must be able to report an unexpected problem in the title bar.
    omitted = [] if needs.layers & HA_LAYERS else [HA, GUESTS]
    while len(boxes) > 1 and _measure_row(needs, boxes) > len(columns):
        least_important = max(reversed(boxes), key=lambda box: box.omission_rank)
        omitted.insert(0, least_important)
        boxes.remove(least_important)
    margin, network, *row, end, _ = _distribute(_list_widths(needs, boxes), columns)
    end = range(end.start, min(end.stop, columns.stop))  # Even a row with one box can be wider than the screen.
    box_ranges = row[::2]  # The other ranges are the gaps.
    return Columns(network, dict(zip(boxes, box_ranges, strict=True)), end, len(margin), omitted)


def _choose_preset(layers: frozenset[Layer]) -> _Preset:
    if Layer.DISK not in layers:
        return _VALUE_WITHOUT_DISK if Layer.FILE in layers else _OTHER_FAULT
    if Layer.CACHE in layers or layers.isdisjoint(HA_LAYERS):
        return _WRITE
    return _WRITE_DURING_FAULT if Layer.FILE in layers else _STALL


def _measure_row(needs: RowNeeds, boxes: Sequence[Box]) -> int:
    """Return the smallest width at which a row is legible."""
    phone, _, hundred_columns, *_ = map(sum, zip(*_list_widths(needs, boxes), strict=True))
    return hundred_columns if len(boxes) > _MAX_TIGHT_BOXES else phone


def _list_widths(needs: RowNeeds, boxes: Sequence[Box]) -> list[Sequence[int]]:
    """Return the widths of the left margin, network, boxes and gaps, end section, and right margin."""
    preset = _choose_preset(needs.layers)
    first, *others = (preset.sizes.get(box, box.size) for box in boxes)
    row: list[Sequence[int]] = [[width + needs.name_width for width in first.widths]]
    for widths, gaps in others:
        if needs.has_borders:
            row += gaps, widths
        else:  # Without a border, a box is narrower. A shared border, which is a gap of -1, becomes a real gap.
            row.append([abs(gap) for gap in gaps])
            row.append([width - 1 for width in widths])
    network = preset.network
    if needs.is_puzzle:
        network = _NETWORK_OF_PUZZLE if needs.has_side_panel else _NARROW_NETWORK_OF_PUZZLE
    if needs.name_width:  # Without a title bar, the status is at the end of the row.
        end = _STATUS_WIDTHS
    elif needs.has_side_panel:
        end = _SIDE_PANEL_WIDTHS
    else:
        end = _NO_WIDTHS
    return [preset.margin, network, *row, end, preset.margin]


def _distribute(parts: Sequence[Sequence[int]], columns: range) -> list[range]:
    """Divide `columns` among `parts` by interpolating between the two nearest of their `Widths`."""
    widths_by_screen = zip(*parts, strict=True)
    neighbors = list(pairwise(widths_by_screen))
    wide_enough = ((narrow, wide) for narrow, wide in neighbors if sum(wide) >= len(columns))
    narrow, wide = next(wide_enough, neighbors[-1])
    total = max(sum(narrow), min(len(columns), sum(wide)))
    share = (total - sum(narrow)) / (sum(wide) - sum(narrow))
    sizes = (small + (large - small) * share for small, large in zip(narrow, wide, strict=True))
    left = columns.start + max(0, len(columns) - total) // 2
    edges = accumulate(sizes, initial=left + _ALMOST_HALF)
    return [range(floor(start), floor(stop)) for start, stop in pairwise(edges)]
