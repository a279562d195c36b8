"""The Timeline view's level of detail, which increases in a fixed order until no rows are left."""

from collections.abc import Callable
from typing import NamedTuple


class DetailLevel(NamedTuple):
    """How much of each run the Timeline view draws. The defaults give the smallest picture.

    Attributes:
        tile_height: The height of a tile, which is 2 or 3 rows, or 5 rows in a picture without lanes.
        arc_height: The number of rows for the arrows that pass over a tile, which is 0 or 1.
        connector_height: The number of rows for the lines from the tiles to the lanes.
        lane_count: The maximum number of lanes.
        token_height: The height of the token plot.
        plot_count: The maximum number of other plots.
        plot_height: The height of each of the other plots.
        section_gap: The number of empty rows above the tiles, and between nodes and plots.
        lane_gap: The number of empty rows between the lanes of one node.
    """

    tile_height: int = 2
    arc_height: int = 0
    connector_height: int = 0
    lane_count: int = 0
    token_height: int = 0
    plot_count: int = 0
    plot_height: int = 1
    section_gap: int = 0
    lane_gap: int = 0


_UPGRADES = (
    ("tile_height", 3),
    ("arc_height", 1),
    ("token_height", 1),
    ("lane_count", 4),
    ("token_height", 3),
    ("lane_count", 5),
    ("plot_count", 1),
    ("lane_count", 6),
    ("connector_height", 1),
    ("lane_count", 8),
    ("token_height", 4),
    ("plot_height", 2),
    ("connector_height", 2),
    ("section_gap", 1),
    ("plot_count", 2),
    ("token_height", 6),
    ("lane_count", 24),
    ("plot_count", 5),
    ("lane_gap", 1),
    ("token_height", 8),
    ("plot_height", 3),
)
"""The increases in detail, as (field of `DetailLevel`, target value) pairs from most to least useful.

Each increase is applied as far as space allows.
"""

FULL_DETAIL = DetailLevel(**dict(_UPGRADES))

_FILLERS = (("connector_height", 3), ("token_height", 12), ("plot_height", 6), ("token_height", 44))
"""The size increases that fill the remaining rows of a tall terminal."""


_LEVELS_WITHOUT_LANES = (
    DetailLevel(tile_height=3),
    DetailLevel(tile_height=3, token_height=1),
    DetailLevel(tile_height=3, arc_height=1, token_height=1),
    *(DetailLevel(tile_height=5, arc_height=1, token_height=rows) for rows in range(1, 8)),
)


def choose_detail_without_lanes(measure: Callable[[DetailLevel], int], height: int) -> DetailLevel:
    """Return the highest level of detail that fits and shows only tiles and the token plot. See `choose_detail`."""
    return next((detail for detail in reversed(_LEVELS_WITHOUT_LANES) if measure(detail) <= height), DetailLevel())


def choose_detail(measure: Callable[[DetailLevel], int], height: int) -> DetailLevel:
    """Return the richest level of detail that fits, or the smallest one if none does.

    Args:
        measure: A function that returns the rows that the picture needs at a level of detail.
        height: The available rows.
    """
    detail = DetailLevel()
    for field, target in (*_UPGRADES, *_FILLERS):
        for value in range(getattr(detail, field) + 1, target + 1):
            candidate = detail._replace(**{field: value})
            if measure(candidate) > height:
                break
            detail = candidate
    return detail
