"""The complete picture of one or more runs on a shared axis. Drawing it needs no running app."""

from __future__ import annotations

from itertools import dropwhile, product
from operator import attrgetter
from typing import NamedTuple

from rich.cells import cell_len

from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.timeline.detail_level import DetailLevel, choose_detail
from totemviz.tui.views.timeline.log_and_explanation_text import draw_text_lines, list_log_lines, wrap_text_lines
from totemviz.tui.views.timeline.panel_renderer import PanelRenderer
from totemviz.tui.views.timeline.panels import divide_into_panels
from totemviz.tui.views.timeline.ruler import draw_ruler
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.tui.views.timeline.scene import TimedTextLine, TimelineScene
from totemviz.tui.views.timeline.time_axis import TimeAxis, fit_axis_to_incident

NAME_WIDTH = 11
"""The columns for the name of a lane or a plot, with its margins."""

TALL_ROWS = 26
"""From this height on, the ruler has two rows and stacked runs have a gap."""

LOG_ROWS = 5
"""The rows that a tall picture of one recording reserves for its log lines. A very tall one reserves a quarter."""

MIN_ROWS_TO_PIN_ROOT = 5
"""With this many rows of text, the first line of an explanation stays visible while the others scroll."""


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


def _measure_owner_width(scene: TimelineScene, width: int) -> int:
    """Return the columns for the names of the nodes."""
    names = [name for run in scene.runs for name in run.history.data.names.values()]
    longest = max(map(cell_len, names), default=1)
    if width < 70:
        return min(longest, 6)
    if longest > 1:
        return min(max(longest, 10 if width >= 100 else 7), 16)
    return 5 if len(names) <= 3 * len(scene.runs) else 8


def measure_axis_width(scene: TimelineScene, width: int) -> int:
    """Return how many of a picture's `width` columns remain for the time axis, beside the names of the rows."""
    return max(1, width - _measure_owner_width(scene, width) - NAME_WIDTH - 1)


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
    owner_width = _measure_owner_width(scene, width)
    axis = axis or fit_axis_to_incident(scene, measure_axis_width(scene, width))
    panels = _create_renderers(scene, width, axis, owner_width)
    surface = next(panel.surface for panel in panels if not panel.surface.is_gray)
    is_tall = height is None or height >= TALL_ROWS
    ruler_height, gap = (2, 1) if is_tall else (1, 0)
    ruler_height *= surface.data.has_times

    def measure(detail: DetailLevel) -> int:
        return sum(panel.measure(detail) + gap for panel in panels) - gap + ruler_height

    steps = wrap_text_lines(scene.explanation.lines, axis.width) if scene.explanation is not None else []
    text_height = _reserve_text_rows(
        scene, len(steps), height, measure(DetailLevel(card_height=3, token_height=2, show_membership=True))
    )
    detail = choose_detail(
        measure,
        None if height is None else height - text_height,
        is_comparison=len(panels) > 1,
        is_recording=not surface.data.is_simulation,
    )
    height = measure(detail) + text_height if height is None else height
    canvas = Canvas(width, height, flat=flat)
    y, excess = 0, max(0, measure(detail) + text_height - height)
    for index, panel in enumerate(panels):
        panel.surface.canvas = canvas
        cut = min(-(-excess // (len(panels) - index)), panel.count_lanes(detail))
        # The strip has no text below the ruler, so it gives its spare rows to the panel.
        panel_height = height - ruler_height if scene.is_compact else panel.measure(detail) - cut
        panel.draw(y, panel_height, detail)
        y, excess = y + panel_height + gap, excess - cut
    if ruler_height:
        draw_ruler(surface, y - gap, ruler_height)
    scroll_range = _draw_text(surface, steps, y - gap + ruler_height, height)
    if len(scroll_range) == 1:
        scroll_range = range(max(panel.hidden_row_count for panel in panels) + 1)
    return RenderedTimeline(canvas, axis, surface.left, scroll_range)


def _create_renderers(scene: TimelineScene, width: int, axis: TimeAxis, owner_width: int) -> list[PanelRenderer]:
    left = owner_width + NAME_WIDTH
    renderers = [
        PanelRenderer(
            RunCanvas(Canvas(width, 0), scene, panel.run, axis, left, is_gray=panel.is_shared), panel, owner_width
        )
        for panel in divide_into_panels(scene)
    ]
    if renderers[0].surface.is_gray:
        renderers[0].rows.generalize_waits()
        shared_lanes = renderers[1].rows.find_shared_lanes(renderers[2].rows)
        for renderer in renderers:
            renderer.shared_lanes = shared_lanes
    return renderers


def _reserve_text_rows(scene: TimelineScene, step_count: int, height: int | None, essential_height: int) -> int:
    if height is None:
        return step_count
    if step_count:
        return min(step_count, max(height // 3, height - essential_height - 4))
    has_log = len(scene.runs) == 1 and scene.runs[0].history.data.log_event_ids
    rows = max(LOG_ROWS, height // 4) if height >= 2 * TALL_ROWS else LOG_ROWS
    return rows if has_log and height - rows >= max(TALL_ROWS, essential_height) else 0


def _draw_text(surface: RunCanvas, steps: list[TimedTextLine], top: int, bottom: int) -> range:
    """Fill the remaining rows with the steps of an explanation or with log lines, and return the scroll range."""
    scene, count = surface.scene, max(0, bottom - top)
    if not steps:
        draw_text_lines(surface, top + 1, list_log_lines(surface, max(0, count - 1)))
        return range(1)
    # Without scrolling, the last visible step is the one at the cursor. Final notes follow it if there is room.
    reached = [index for index, step in enumerate(steps) if 0 <= step.event_id <= scene.cursor_event_id]
    last, needed = max(reached, default=0), sum(step.is_needed for step in steps[1:])
    is_at_end = count >= MIN_ROWS_TO_PIN_ROOT + needed + len(steps) - last and all(
        step.event_id < 0 for step in steps[last + 1 :]
    )
    start = max(0, (len(steps) if is_at_end else last + 1) - count)
    while start and start < last and (steps[start].event_id < 0 or steps[start].is_continuation):
        start += 1  # Don't begin in the middle of a step.
    scroll_range = range(-start, max(0, len(steps) - count - start) + 1)
    first = start + min(max(scene.scroll, scroll_range[0]), scroll_range[-1])
    draw_text_lines(surface, top, _select_text_lines(steps, first, count, pins_actions=first == start))
    return scroll_range


def _select_text_lines(
    lines: list[TimedTextLine], first: int, count: int, *, pins_actions: bool
) -> list[TimedTextLine]:
    """Return at most `count` lines, from about the index `first`.

    If there is room, the root cause stays on top. With `pins_actions`, so do the actions that the outcome depends on.
    If a wrapped step doesn't fit, its rows go to the steps that follow the root cause.
    """
    pins_root = first > 0 and count >= MIN_ROWS_TO_PIN_ROOT
    end = min(first + count, len(lines))
    while first + 1 < end < len(lines) and lines[end].is_continuation and lines[end].event_id < 0:
        end -= 1  # Don't end in the middle of a note.
    if end <= count:
        return lines[:end]
    starts = [index for index in range(1, end) if pins_root and not lines[index].is_continuation]
    heads, tails = [one for one in starts if one < count], [one for one in starts if one > end - count]
    for pins, tail, head in product((pins_actions, False), tails, reversed(heads)):
        actions = (line for line in lines[head:tail] if pins and line.is_needed)
        if len(shown := [*lines[:head], *actions, _summarize_hidden(lines[:tail]), *lines[tail:end]]) <= count:
            return shown
    return [*dropwhile(attrgetter("is_continuation"), lines[first:end])] or lines[first:end]


def _summarize_hidden(lines: list[TimedTextLine]) -> TimedTextLine:
    """Return a line that replaces hidden steps. It has the last one's time, from which the next delay is counted."""
    last = next((line for line in reversed(lines) if line.event_id >= 0), lines[0])
    return last._replace(text="⋮ scroll up to see this step and earlier ones", is_continuation=False)
