"""Draws the time scale at the bottom of the Timeline view.

A compressed period is a long, uneventful interval that is drawn in only a few columns.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import pairwise
from math import ceil

from totemviz.formatting import format_round_duration
from totemviz.units import DAY, MS, SECOND
from totemviz.views.drawing.palette import Tone
from totemviz.views.timeline.run_canvas import RunCanvas

_LABEL_GAP = 2
_MIN_TICK_COLUMNS = 8
_MIN_TICK_COLUMNS_WITH_DATE = 12
_TICK_STEPS_NS = (
    *(step * MS for step in (100, 200, 500)),
    *(step * SECOND for step in (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600)),
)


def draw_ruler(surface: RunCanvas, y: int, height: int) -> None:
    """Draw the time scale of the Timeline view, with its labels, its compressed periods, and the cursor's position.

    `y` is the ruler's first canvas row, and `height` is 1 or 2. With two rows, the ruler also shows the cursor's time.
    """
    axis = surface.axis
    surface.put(0, y, "─" * axis.width, Tone.LINE)
    columns_by_period = {
        period: range(max(0, axis.to_column(period.start_ns)), min(axis.width, axis.to_column(period.end_ns)))
        for period in axis.compressed
    }
    for columns in columns_by_period.values():
        surface.put(columns.start, y, "┄" * len(columns), Tone.DIM)
        surface.put_name(y, "┄ compressed", Tone.FAINT)
    if 0 <= surface.cursor_column < axis.width:
        _draw_cursor(surface, y, height)
    for period, columns in columns_by_period.items():
        surface.annotate(y, columns, [f"({format_round_duration(period.end_ns - period.start_ns)})"], Tone.DIM)
    for column, label in _iter_ticks(surface):
        if height == 1:
            _put_if_free(surface, column, y, f"╵{label}")
        elif column != surface.cursor_column:
            surface.put(column, y, "┬", Tone.FAINT)
            _put_if_free(surface, column - len(label) // 2, y + 1, label)


def _draw_cursor(surface: RunCanvas, y: int, height: int) -> None:
    if height == 1:
        surface.put(surface.cursor_column, y, "▲", Tone.HEAD)
        return
    surface.put(surface.cursor_column, y, "│", Tone.HEAD)
    time = surface.format_time(surface.cursor_ns)
    column = min(surface.cursor_column - len(time) // 2, surface.axis.width - len(time))
    surface.canvas.put_chip(surface.left + column - 1, y + 1, time, Tone.HEAD)


def _put_if_free(surface: RunCanvas, column: int, y: int, label: str) -> None:
    end = column + len(label)
    needed = range(column - _LABEL_GAP, end + _LABEL_GAP)
    if end <= surface.axis.width and surface.list_free_ranges(y, needed) == [needed]:
        surface.put(column, y, label, Tone.DIM)


def _iter_ticks(surface: RunCanvas) -> Iterator[tuple[int, str]]:
    """Yield the column and label of each tick mark outside the compressed periods."""
    axis = surface.axis
    scene = surface.scene
    min_tick_columns = _MIN_TICK_COLUMNS_WITH_DATE if scene.has_date else _MIN_TICK_COLUMNS
    spacing_ns = axis.column_ns * min_tick_columns
    whole_days_ns = ceil(spacing_ns / DAY) * DAY
    step_ns = next((step for step in _TICK_STEPS_NS if step >= spacing_ns), whole_days_ns)
    for column, (start_ns, end_ns) in enumerate(pairwise(axis.edges_ns)):
        until_round_time_ns = -(start_ns + scene.clock_offset_ns) % step_ns
        tick_ns = start_ns + until_round_time_ns
        clock_ns = tick_ns + scene.clock_offset_ns
        has_tick = tick_ns < end_ns and clock_ns >= 0
        if not has_tick or axis.is_compressed(tick_ns):
            continue
        if scene.has_date and step_ns >= DAY:
            yield column, f"{datetime.fromtimestamp(clock_ns // SECOND, UTC):%b %d}"
        else:
            yield column, scene.format_time(tick_ns, decimals=1 if step_ns < SECOND else 0)
