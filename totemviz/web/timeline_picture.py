"""The picture on the log analyzer's page: the Timeline view of the main incident, as an SVG image.

A shared link contains the picture itself, as rows of colored text, so it reveals nothing that the picture doesn't show.
"""

from collections.abc import Mapping
from typing import Annotated, NamedTuple

import msgspec
from rich.segment import Segment
from rich.style import Style

from totemviz.explain.incidents import RecordedIncidents
from totemviz.recording.merge import MergedRecording
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import Theme
from totemviz.views.svg.renderer import Frame, render_svg
from totemviz.views.svg.timeline import build_incident_scene
from totemviz.views.timeline.scene_renderer import draw_timeline

PICTURE_COLUMNS = 100
MAX_PICTURE_ROWS = 400

type _Color = Annotated[str, msgspec.Meta(pattern="^#[0-9a-f]{6}$")]
type _StyleIndex = Annotated[int, msgspec.Meta(ge=0)]
type _Row = Annotated[list[tuple[str, _StyleIndex]], msgspec.Meta(min_length=1)]


class TimelinePicture(NamedTuple):
    """A picture of the Timeline view as rows of colored text, which is compact enough to be part of a link.

    The type annotations validate a picture that comes from a link.

    Attributes:
        styles: The (text color, background color, whether it is bold) of each style. Colors have the form `#rrggbb`.
        rows: The rows, each as a list of (text, index into `styles`).
    """

    styles: list[tuple[_Color, _Color, bool]]
    rows: Annotated[list[_Row], msgspec.Meta(min_length=1, max_length=MAX_PICTURE_ROWS)]


def draw_incident_pictures(recording: MergedRecording, themes: Mapping[str, Theme]) -> dict[str, TimelinePicture]:
    """Draw a recording's worst incident in each theme, or return {} if it shows no sequence of events."""
    incidents = RecordedIncidents(recording)
    has_duration = incidents.end_ns != 0
    if not (incidents.ranked and has_duration):
        return {}
    worst = incidents.ranked[0]
    scene = build_incident_scene(recording.timeline, worst.start_ns)
    canvas = draw_timeline(scene, PICTURE_COLUMNS, height=None).canvas
    return {name: _pack_canvas(canvas, theme) for name, theme in themes.items()}


def _pack_canvas(canvas: Canvas, theme: Theme) -> TimelinePicture:
    palette = create_palette(theme)
    styles: dict[tuple[str, str, bool], int] = {}  # The index of each distinct style, in order of first use.
    rows = []
    for y in range(min(canvas.height, MAX_PICTURE_ROWS)):
        row = []
        for text, style, _ in Segment.simplify(canvas.render_row(y, palette)):
            style_index = styles.setdefault(_pack_style(style), len(styles))
            row.append((text, style_index))
        rows.append(row)
    return TimelinePicture(list(styles), rows)


def _pack_style(style: Style | None) -> tuple[str, str, bool]:
    assert style is not None and style.color is not None and style.bgcolor is not None
    return style.color.get_truecolor().hex, style.bgcolor.get_truecolor().hex, bool(style.bold)


def render_picture_svg(picture: TimelinePicture) -> str:
    """Return the picture as an SVG element. Text from the user's logs is escaped.

    Raises:
        ValueError: The first row has no text, or the picture refers to a style that it doesn't have.
    """
    styles = [Style(color=color, bgcolor=background, bold=is_bold) for color, background, is_bold in picture.styles]
    is_first_row_empty = not any(text for text, _ in picture.rows[0])
    has_unknown_style = any(index >= len(styles) for row in picture.rows for _, index in row)
    if is_first_row_empty or has_unknown_style:
        raise ValueError("The picture is damaged.")
    rows = [[Segment(text, styles[index]) for text, index in row] for row in picture.rows]
    return render_svg([Frame(rows)], "Timeline of the incident")
