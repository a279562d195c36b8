"""Exports the Timeline view as a static SVG image that is tall enough for all of its rows."""

import textwrap
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from totemviz.events.timeline import Timeline
from totemviz.model.analysis.history import History
from totemviz.sanitize import escape_controls
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Palette
from totemviz.views.svg.renderer import render_canvas_svg
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.scene_renderer import draw_timeline
from totemviz.views.timeline.time_axis import TimeAxis, list_tile_times

if TYPE_CHECKING:
    from totemviz.session.runs.comparison_runs import ComparisonRun


def build_incident_scene(
    timeline: Timeline, start_ns: int = 0, comparison: ComparisonRun | None = None
) -> TimelineScene:
    """Return what the Timeline view needs to draw the incident around the virtual time `start_ns`.

    The scene's cursor is at the end of that incident, or at the end of the run if there is no incident. A
    `comparison` is drawn below the run. It must have been simulated already.
    """
    history = History(timeline)
    history.update()
    runs = [DisplayedRun(history)]
    if comparison is not None:
        runs.append(DisplayedRun(comparison.history, comparison.offset_ns, comparison.label))
    incident_times_ns = list_tile_times(TimelineScene(tuple(runs), cursor_ns=start_ns))
    return TimelineScene(tuple(runs), cursor_ns=max(incident_times_ns, default=history.end_ns))


def render_timeline_svg(
    scene: TimelineScene, width: int, palette: Palette, axis: TimeAxis | None = None, notes: Sequence[str] = ()
) -> str:
    """Return an SVG image of the Timeline view that is `width` cells wide and tall enough for the whole scene.

    `axis` maps times to columns. By default, it is fitted to the incident. `notes` appear below the view.
    """
    canvas = draw_timeline(replace(scene, scroll=0), width, height=None, flat=palette.flat, axis=axis).canvas
    if notes:
        canvas = _append_notes(canvas, notes)
    return render_canvas_svg(canvas, palette, f"Timeline: {scene.main_run.history.start.display_title}")


def _append_notes(picture: Canvas, notes: Sequence[str]) -> Canvas:
    lines = [line for note in notes for line in textwrap.wrap(escape_controls(note), picture.width - 2)]
    canvas = Canvas(picture.width, picture.height + 1 + len(lines), flat=picture.flat)
    canvas.paste(picture, 0, 0)
    for y, line in enumerate(lines, start=picture.height + 1):
        canvas.put(1, y, line)
    return canvas
