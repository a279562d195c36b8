"""The complete Timeline view: a panel for each run, a shared time scale (the ruler), and text below it.

The view can be drawn without a running app.
"""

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

_MAX_NAMES_SHARE = 1 / 8
_LOG_SHARE = 1 / 6
"""The maximum fraction of the width for node names, and the fraction of the height for a recording's log lines."""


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
    names_by_run = (run.history.names.values() for run in scene.runs)
    names = max(names_by_run, key=lambda run_names: cell_len(" ".join(run_names)))
    longest_name_width = max(map(cell_len, names), default=0)
    group_width = min(cell_len(" ".join(names)), len("pve1 pve2"))  # Nodes can share a row.
    wanted_width = max(longest_name_width, group_width) + 1
    return min(wanted_width, int(width * _MAX_NAMES_SHARE)) + NAME_WIDTH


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
    placeholder = Canvas(width, 0)  # The height of the real canvas can depend on the panels.
    panels = [Panel(RunCanvas(placeholder, scene, run, axis, left)) for run in scene.runs]
    main_surface = panels[0].surface
    # Show the article model's claim first, followed by the measured model for comparison.
    claims = [panel for panel in panels if panel.surface.history.start.host_model == "article"]
    panels = claims + [panel for panel in panels if panel not in claims]
    is_tall = height is None or height >= TALL_ROWS
    gap = 1 if is_tall else 0
    ruler_height = 2 if is_tall else 1

    def measure(detail: DetailLevel) -> int:
        return sum(panel.measure(detail) + gap for panel in panels) - gap + ruler_height

    if height is None:
        lines = list_step_lines(main_surface, max_rows=None)
        detail = FULL_DETAIL
        height = measure(detail) + len(lines)
    else:
        max_text_rows = max(0, height - measure(_DETAIL_ABOVE_TEXT))
        lines = list_step_lines(main_surface, max_text_rows)
        wanted_text_rows = len(lines) if lines else _count_log_rows(scene, height)
        text_rows = min(wanted_text_rows, max_text_rows)
        choose = choose_detail if scene.shows_lanes else choose_detail_without_lanes
        detail = choose(measure, height - text_rows)

    canvas = Canvas(width, height, flat=flat)
    y = 0
    for panel in panels:
        panel.surface.canvas = canvas
        panel.draw(y, detail)
        y += panel.measure(detail) + gap
    draw_ruler(main_surface, y - gap, ruler_height)
    rows = range(measure(detail), height)
    scroll_range = draw_text_lines(main_surface, rows, lines or list_log_lines(main_surface, len(rows)))
    return RenderedTimeline(canvas, axis, left, scroll_range)


def _count_log_rows(scene: TimelineScene, height: int) -> int:
    has_log = len(scene.runs) == 1 and scene.main_run.history.log_event_ids
    return int(height * _LOG_SHARE) if has_log and height >= TALL_ROWS else 0
