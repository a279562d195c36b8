"""Defines the time axis, which maps times to columns, and fits the axis to an incident."""

import math
from bisect import bisect_right
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.status import Part, State
from totemviz.model.analysis.time_series import RESOLUTION_NS
from totemviz.units import SECOND
from totemviz.views.timeline.scene import TimelineScene

MAX_LINEAR_COLUMN_NS = 2 * SECOND
"""The maximum duration of a column on a linear axis. Above this limit, long waits are compressed."""

MIN_WAIT_NS = 40 * SECOND
"""The shortest time without any change that is compressed."""

WAIT_MARGIN_NS = 2 * SECOND
"""The duration that is left uncompressed at each end of a long wait."""

COMPRESSED_NS = 20 * SECOND
"""The duration that a compressed period occupies on the axis."""

OUTLOOK_NS = 40 * SECOND
HA_OUTLOOK_NS = 96 * SECOND
"""The time after a fault that a growing run needs for its consequences. With HA, they include fencing."""

LESSON_OUTLOOK_NS = 16 * SECOND

_MAX_SCRIPT_NS = 2 * HA_OUTLOOK_NS
_SCRIPT_STRETCH = 1.08
"""A scripted run of up to `_MAX_SCRIPT_NS` is shown in full, on an axis that is longer by this factor."""

_MIN_MARGIN_NS = 4 * SECOND
_MAX_MARGIN_NS = 8 * SECOND
"""The limits for the margin before and after an incident. By default, the margin is a tenth of its duration."""

MAX_COLUMN_NS = 86_400 * SECOND
CURSOR_MARGIN = 6
"""The number of columns that scrolling keeps between the cursor and the edge."""


class CompressedPeriod(NamedTuple):
    """A long period without changes, from `start_ns` to `end_ns`, which the time axis compresses into `columns`."""

    start_ns: int
    end_ns: int
    columns: float


@dataclass(frozen=True)
class TimeAxis:
    """The time axis of the Timeline view, which maps times to columns. Column 0 is its left edge.

    The mapping is linear, except in the compressed periods. Use `fit_axis_to_incident` or `fit_axis_to_whole_run` to
    get an instance.

    Attributes:
        start_ns: The time at the left edge, before scrolling.
        column_ns: The duration of a column outside the compressed periods.
        width: The number of visible columns.
        compressed: The long, uneventful periods that are compressed, in chronological order.
        offset: The number of columns by which the axis is scrolled to the future.
    """

    start_ns: int
    column_ns: float
    width: int
    compressed: tuple[CompressedPeriod, ...] = ()
    offset: int = 0

    @cached_property
    def edges_ns(self) -> list[int]:
        """The time at the left edge of each column, followed by the time at the right edge of the last one."""
        return [self.to_time_ns(column) for column in range(self.width + 1)]

    def to_time_ns(self, column: float) -> int:
        """Return the time at `column`, where 0 is the left edge of the axis and 0.5 is the middle of the first column.

        Positions beyond either end of the axis are extrapolated.
        """
        time_ns = float(self.start_ns)
        remaining = column + self.offset
        for period in self.compressed:
            columns_before = (period.start_ns - time_ns) / self.column_ns
            if remaining <= columns_before:
                break
            if remaining <= columns_before + period.columns:
                share = (remaining - columns_before) / period.columns
                return round(period.start_ns + share * (period.end_ns - period.start_ns))
            time_ns = period.end_ns
            remaining -= columns_before + period.columns
        return round(time_ns + remaining * self.column_ns)

    def to_column(self, time_ns: int) -> int:
        """Return the zero-based column that contains a time.

        The result isn't clamped, so it is negative or at least `width` for a time that isn't visible.
        """
        if self.contains(time_ns):
            return bisect_right(self.edges_ns, time_ns) - 1
        position = (time_ns - self.start_ns) / self.column_ns
        for period in self.compressed:
            covered_ns = min(max(time_ns, period.start_ns), period.end_ns) - period.start_ns
            columns_per_ns = period.columns / (period.end_ns - period.start_ns)
            position += covered_ns * (columns_per_ns - 1 / self.column_ns)  # This replaces the linear scale.
        return math.floor(position) - self.offset

    def contains(self, time_ns: int) -> bool:
        """Return whether `time_ns` is in one of the visible columns."""
        return self.edges_ns[0] <= time_ns < self.edges_ns[-1]

    def is_compressed(self, time_ns: int) -> bool:
        """Return whether `time_ns` lies in a compressed period."""
        return any(period.start_ns < time_ns < period.end_ns for period in self.compressed)

    def scroll(self, columns: int) -> TimeAxis:
        """Return a copy of the axis that is scrolled by `columns` to the future, or to the past if it is negative."""
        return replace(self, offset=self.offset + columns) if columns else self

    def follow(self, time_ns: int) -> TimeAxis:
        """Return a copy of the axis that is scrolled to show a time, or the same axis if no scrolling is needed.

        The axis scrolls if the time is before its left edge, or is near or beyond its right edge. The time then ends up
        a few columns from that edge.
        """
        column = self.to_column(time_ns)
        margin = min(CURSOR_MARGIN, self.width // 4)
        if column < 0:
            return self.scroll(column - margin)
        last_column = self.width - 1 - margin
        return self.scroll(max(0, column - last_column))

    def zoom(self, factor: float, anchor_ns: int) -> TimeAxis:
        """Return a new axis that is magnified by `factor`, with the time `anchor_ns` staying in its column.

        A factor below 1 zooms out. The new axis has no compressed periods, and a column is between `RESOLUTION_NS` and
        a day long.
        """
        column = min(max(self.to_column(anchor_ns), 0), self.width - 1)
        column_ns = (self.edges_ns[-1] - self.edges_ns[0]) / self.width / factor
        column_ns = min(max(column_ns, RESOLUTION_NS), MAX_COLUMN_NS)
        return TimeAxis(round(anchor_ns - (column + 0.5) * column_ns), column_ns, self.width)


def fit_axis_to_whole_run(scene: TimelineScene, width: int) -> TimeAxis:
    """Return a linear time axis of `width` columns that covers all runs of a scene from start to end."""
    start_ns = scene.start_ns
    end_ns = max(start_ns + SECOND, scene.cursor_ns, scene.end_ns)
    return TimeAxis(start_ns, (end_ns - start_ns) / max(1, width - 1), width)


def fit_axis_to_incident(scene: TimelineScene, width: int) -> TimeAxis:
    """Return a time axis of `width` columns that covers the cursor and the steps of the scene's incidents.

    Long periods without changes can be compressed. Without an incident, the axis covers the time around the cursor if
    the runs can still grow, and otherwise the whole runs.
    """
    times_ns = list_tile_times(scene)
    if not times_ns and not scene.can_grow:
        return fit_axis_to_whole_run(scene, width)
    start_ns, end_ns = _choose_period(scene, times_ns)
    linear = TimeAxis(start_ns, (end_ns - start_ns) / width, width)
    if not times_ns or linear.column_ns <= MAX_LINEAR_COLUMN_NS:
        return linear
    change_times_ns = sorted({start_ns, *times_ns, min(end_ns, scene.end_ns)})
    periods = [
        (_round_to_second(earlier + WAIT_MARGIN_NS), _round_to_second(later - WAIT_MARGIN_NS))
        for earlier, later in pairwise(change_times_ns)
        if later - earlier > MIN_WAIT_NS
    ]
    saved_ns = sum(end - start - COMPRESSED_NS for start, end in periods)
    column_ns = (end_ns - start_ns - saved_ns) / width
    compressed = (CompressedPeriod(start, end, COMPRESSED_NS / column_ns) for start, end in periods)
    return TimeAxis(start_ns, column_ns, width, tuple(compressed))


def _round_to_second(time_ns: int) -> int:
    return round(time_ns, -9)


def list_tile_times(scene: TimelineScene) -> list[int]:
    """Return the axis time of every state change that the scene's tiles represent."""
    return [
        tile.edge.get_time_ns(span) - run.origin_ns
        for run in scene.runs
        for tile in scene.rank_tiles(run)
        for span in tile.spans
    ]


def _choose_period(scene: TimelineScene, times_ns: list[int]) -> tuple[int, int]:
    """Return the start and end times of the axis. `times_ns` contains the times of the tiles."""
    is_within_script = scene.planned_end_ns > 0 and scene.end_ns <= scene.planned_end_ns
    shows_whole_script = is_within_script and scene.planned_end_ns <= _MAX_SCRIPT_NS
    if shows_whole_script and scene.explanation is None:
        return scene.start_ns, round(scene.planned_end_ns * _SCRIPT_STRETCH)
    outlook_ns = HA_OUTLOOK_NS if _has_watchdogs(scene) else OUTLOOK_NS
    if not times_ns:
        start_ns = max(scene.start_ns, scene.cursor_ns - outlook_ns // 4)
        return start_ns, start_ns + outlook_ns
    first_ns = min(times_ns)
    last_ns = max(times_ns)
    margin_ns = min(_MAX_MARGIN_NS, max(_MIN_MARGIN_NS, (last_ns - first_ns) // 10))
    start_ns = max(scene.start_ns, min(first_ns - margin_ns, scene.cursor_ns - SECOND))
    end_ns = max(min(last_ns + margin_ns, scene.end_ns), scene.cursor_ns) + margin_ns
    if scene.can_grow and scene.explanation is None:
        end_ns = max(end_ns, start_ns + (LESSON_OUTLOOK_NS if scene.in_lesson else outlook_ns))
    return start_ns, end_ns


def _has_watchdogs(scene: TimelineScene) -> bool:
    spans = scene.main_run.history.spans.list_current()
    return any(span.status.part in (Part.WATCHDOG, Part.GUEST) and span.state is not State.INACTIVE for span in spans)
