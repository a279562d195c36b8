"""The complete picture of one or more runs on a shared axis. Drawing it needs no running app."""

from __future__ import annotations

from typing import NamedTuple

from rich.cells import cell_len

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.timeline.detail_level import FULL_DETAIL, DetailLevel, choose_detail, choose_detail_without_lanes
from totemviz.views.timeline.panel import NAME_WIDTH, Panel
from totemviz.views.timeline.ruler import draw_ruler
from totemviz.views.timeline.run_canvas import RunCanvas
from totemviz.views.timeline.scene import TimelineScene
from totemviz.views.timeline.text_lines import draw_text_lines, list_log_lines, list_step_lines
from totemviz.views.timeline.time_axis import TimeAxis, fit_axis_to_incident

TALL_ROWS = 26
"""From this height on, the ruler has two rows and stacked runs have a gap."""

_DETAIL_ABOVE_TEXT = DetailLevel(tile_height=3, arc_height=1)
"""The minimum level of detail for the picture above a long explanation."""


class RenderedTimeline(NamedTuple):
    """The result of `draw_timeline`.

    Attributes:
        canvas: The drawn cells.
        axis: The mapping between times and columns that was used.
        left: The canvas column at which the axis begins.
        scroll_range: The values of `TimelineScene.scroll` that give different pictures.
    """

    canvas: Canvas
    axis: TimeAxis
    left: int
    scroll_range: range


def _measure_margin(scene: TimelineScene, width: int) -> int:
    """Return the width of the left margin, which contains the node and lane names."""
    names = max((run.history.names.values() for run in scene.runs), key=lambda names: cell_len(" ".join(names)))
    longest = max(map(cell_len, names), default=0)
    group_width = min(cell_len(" ".join(names)), len("pve1 pve2"))
    return min(max(longest, group_width) + 1, width // 8) + NAME_WIDTH


def measure_axis_width(scene: TimelineScene, width: int) -> int:
    """Return how many of a picture's `width` columns remain for the time axis, beside the names of the rows."""
    return max(1, width - _measure_margin(scene, width) - 1)


def draw_timeline(
    scene: TimelineScene, width: int, height: int | None, *, flat: bool = False, axis: TimeAxis | None = None
) -> RenderedTimeline:
    """Draw the Timeline view on a new canvas, with as much detail as fits, and return it with its mouse targets.

    Args:
        scene: The runs and the position of the cursor.
        width: The number of columns.
        height: The number of rows, or None for as many as the content needs.
        flat: Whether the terminal can't show shaded backgrounds.
        axis: The time axis, whose width must be that of `measure_axis_width`. By default, it is fitted to the incident.
    """
    left = _measure_margin(scene, width)
    axis = axis or fit_axis_to_incident(scene, measure_axis_width(scene, width))
    panels = [Panel(RunCanvas(Canvas(width, 0), scene, run, axis, left)) for run in scene.runs]
    surface = panels[0].surface
    # The article model's claim comes first, and the measured model answers it.
    panels.sort(key=lambda panel: panel.surface.history.start.host_model != "article")
    gap = 1 if height is None or height >= TALL_ROWS else 0
    ruler_height = 1 + gap

    def measure(detail: DetailLevel) -> int:
        return sum(panel.measure(detail) + gap for panel in panels) - gap + ruler_height

    if height is None:
        lines = list_step_lines(surface, None)
        detail = FULL_DETAIL
        height = measure(detail) + len(lines)
    else:
        max_text_rows = max(0, height - measure(_DETAIL_ABOVE_TEXT))
        lines = list_step_lines(surface, max_text_rows)
        text_rows = min(len(lines) or _count_log_rows(scene, height), max_text_rows)
        choose = choose_detail if scene.shows_lanes else choose_detail_without_lanes
        detail = choose(measure, height - text_rows)

    canvas = Canvas(width, height, flat=flat)
    y = 0
    for panel in panels:
        panel.surface.canvas = canvas
        panel.draw(y, detail)
        y += panel.measure(detail) + gap
    draw_ruler(surface, y - gap, ruler_height)
    rows = range(measure(detail), height)
    scroll_range = draw_text_lines(surface, rows, lines or list_log_lines(surface, len(rows)))
    return RenderedTimeline(canvas, axis, left, scroll_range)


def _count_log_rows(scene: TimelineScene, height: int) -> int:
    has_log = len(scene.runs) == 1 and scene.runs[0].history.log_event_ids
    return height // 6 if has_log and height >= TALL_ROWS else 0
