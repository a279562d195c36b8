"""Renders terminal frames as one SVG image, which is animated if there are several frames.

The image has no scripts and no external references, so it works in an `<img>` element and on GitHub. It stays small
because a shape is written only once for all consecutive frames that show it. CSS animations switch the shapes on and
off. Viewers that don't animate, or whose user prefers reduced motion, show one still frame.

A group of shapes that isn't in all frames has a class such as `f2-5`, which stands for `range(2, 5)` of the frames. The
script `FRAME_SCRIPT` relies on this to show one frame at a time.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from html import escape
from itertools import accumulate, groupby
from pathlib import Path
from typing import NamedTuple

from rich.cells import cell_len
from rich.color import blend_rgb
from rich.segment import Segment
from rich.style import Style
from rich.terminal_theme import SVG_EXPORT_THEME, TerminalTheme

from totemviz.sanitize import escape_controls
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Palette
from totemviz.views.drawing.text import split_symbols
from totemviz.views.svg.glyph_paths import (
    CELL_HEIGHT_PX,
    CELL_WIDTH_PX,
    GlyphPath,
    build_glyph_paths,
    build_rectangle_path,
)

FRAME_SCRIPT = Path(__file__).with_name("frames.js")

FONT_FAMILY = "DejaVu Sans Mono,Menlo,Consolas,Liberation Mono,monospace"
FONT_SIZE_PX = 15
BASELINE_PX = 14
_DIM_BACKGROUND_SHARE = 0.35

_WORD = r"[!-~¡-ſ]+"  # Printable ASCII, Latin-1, and Latin Extended-A.
_SHAPED_WORD = r"[\u0590-\u109f\u1780-\u17ff\ufb1d-\ufdff\ufe70-\ufefc]+"  # Hebrew, Arabic, and South Asian scripts.
_TEXT_PIECE = re.compile(
    rf"{_WORD}(?: {_WORD})*|(?P<shaped>{_SHAPED_WORD}(?: {_SHAPED_WORD})*)|(?P<graphic>[─-▟⠀-⣿])(?P=graphic)*"
    r"|[\U0001f1e6-\U0001f1ff]{2}|\S"
)
"""Matches words, repetitions of a graphic character, a flag, or one other symbol, whose width depends on the font."""

type Rows = Sequence[Iterable[Segment]]


class Frame(NamedTuple):
    """One frame of an SVG image.

    Attributes:
        rows: The rows of a terminal screen, each as Rich segments.
        duration_s: How long an animation shows the frame.
        outlines: The areas of cells to draw attention to. They are outlined in the image's `currentColor`.
    """

    rows: Rows
    duration_s: float = 1.0
    outlines: Sequence[Region] = ()


class _Layer(IntEnum):
    BACKGROUND = 0
    GRAPHICS = 1
    TEXT = 2
    OUTLINES = 3


class _Shape(NamedTuple):
    """A path or a text element. Shapes with the same `paint` (SVG attributes) can share an element."""

    layer: _Layer
    paint: str
    markup: str


class _Group(NamedTuple):
    """The layer and frame range that a group of shapes shares."""

    layer: _Layer
    frames: range


class _Run(NamedTuple):
    """Adjacent cells that have the same style."""

    column: int
    row: int
    text: str
    color: str
    background: str
    font: str


def render_svg(
    frames: Sequence[Frame], title: str, *, still_index: int = -1, theme: TerminalTheme = SVG_EXPORT_THEME
) -> str:
    """Return an SVG image that shows the frames in a loop, or a still image if there is only one frame.

    Args:
        frames: At least one frame.
        title: The description for screen readers.
        still_index: The frame to show instead of the animation if the user prefers reduced motion.
        theme: The values of the ANSI colors and the default colors.
    """
    runs_by_frame = [list(_split_into_runs(frame.rows, theme)) for frame in frames]
    width_px = CELL_WIDTH_PX * max(run.column + cell_len(run.text) for runs in runs_by_frame for run in runs)
    height_px = CELL_HEIGHT_PX * max(len(frame.rows) for frame in frames)
    background_counts = Counter(run.background for run in runs_by_frame[0] for _ in run.text)
    page_color = max(background_counts, key=lambda color: background_counts[color])
    shapes_by_frame = [  # The dictionaries serve as ordered sets.
        dict.fromkeys((*_draw_runs(runs, page_color), *map(_draw_outline, frame.outlines)))
        for frame, runs in zip(frames, runs_by_frame, strict=True)
    ]
    groups = _group_by_lifetime(shapes_by_frame)

    still_index %= len(frames)
    all_frames = range(len(frames))
    class_names = {
        group.frames: f"f{group.frames.start}-{group.frames.stop}" for group in groups if group.frames != all_frames
    }
    body = []
    for (layer, frame_range), shapes in groups.items():
        attributes = f' class="{class_names[frame_range]}"' if frame_range in class_names else ""
        if still_index not in frame_range:
            attributes += ' visibility="hidden"'
        body.append(f"<g{attributes}>{_write_shapes(layer, shapes)}</g>\n")
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{width_px}" height="{height_px}" '
        f'viewBox="0 0 {width_px} {height_px}" fill="none" font-family="{FONT_FAMILY}" font-size="{FONT_SIZE_PX}">\n'
        f"<title>{_escape_text(title)}</title>\n"
        "<style>path[fill]{shape-rendering:crispEdges}text{font-variant-ligatures:none}"
        f"{_write_animations(class_names, [frame.duration_s for frame in frames])}</style>\n"
        f'<rect width="{width_px}" height="{height_px}" fill="{page_color}"/>\n{"".join(body)}</svg>\n'
    )


def render_canvas_svg(canvas: Canvas, palette: Palette, title: str) -> str:
    """Return a still SVG image of a canvas. `title` is the description for screen readers."""
    return render_svg([Frame([canvas.render_row(y, palette) for y in range(canvas.height)])], title)


def _escape_text(text: str) -> str:
    """Escape text for XML, which also forbids two noncharacters that terminals accept."""
    return escape(re.sub("[\ufffe\uffff]", "\ufffd", escape_controls(text)), quote=False)


def _split_into_runs(rows: Rows, theme: TerminalTheme) -> Iterator[_Run]:
    for row, segments in enumerate(rows):
        column = 0
        for text, optional_style, _ in Segment.simplify(Segment.filter_control(segments)):
            style = optional_style or Style()
            color = style.color.get_truecolor(theme) if style.color else theme.foreground_color
            background = theme.background_color
            if style.bgcolor:
                background = style.bgcolor.get_truecolor(theme, foreground=False)
            if style.reverse:
                color, background = background, color
            if style.dim:
                color = blend_rgb(color, background, _DIM_BACKGROUND_SHARE)
            yield _Run(column, row, text, color.hex, background.hex, _write_font(style))
            column += cell_len(text)


def _write_font(style: Style) -> str:
    attributes = ""
    if style.bold:
        attributes += ' font-weight="700"'
    if style.italic:
        attributes += ' font-style="italic"'
    if style.underline:
        attributes += ' text-decoration="underline"'
    return attributes


def _draw_runs(runs: list[_Run], page_color: str) -> Iterator[_Shape]:
    """Yield the shapes for one frame. Backgrounds in `page_color` don't need shapes."""
    for (row, background), group in groupby(runs, lambda run: (run.row, run.background)):
        if background != page_color:
            adjacent = list(group)
            rectangle = build_rectangle_path(0, 0, sum(cell_len(run.text) for run in adjacent), 1)
            yield _place_path(_Layer.BACKGROUND, rectangle, adjacent[0].column, row, background)
    for run in runs:
        symbols = split_symbols(run.text)
        for match in _TEXT_PIECE.finditer("".join(symbol[0] for symbol in symbols)):
            text = "".join(symbols[match.start() : match.end()])
            column = run.column + cell_len("".join(symbols[: match.start()]))
            paths = build_glyph_paths(text[0], count=len(match[0]))
            if paths is not None:
                yield from (_place_path(_Layer.GRAPHICS, path, column, run.row, run.color) for path in paths)
                continue
            # The viewer's font might be wider or narrower than the grid.
            length = f' textLength="{cell_len(text) * CELL_WIDTH_PX}"' if len(match[0]) > 1 else ""
            if match["shaped"]:  # Spacing would tear joined letters apart.
                length += ' lengthAdjust="spacingAndGlyphs"'
            position = f'x="{column * CELL_WIDTH_PX}" y="{run.row * CELL_HEIGHT_PX + BASELINE_PX}"'
            markup = f"<text {position}{length}>{_escape_text(text)}</text>"
            yield _Shape(_Layer.TEXT, f'fill="{run.color}"{run.font}', markup)


def _draw_outline(region: Region) -> _Shape:
    left = region.x * CELL_WIDTH_PX
    top = region.y * CELL_HEIGHT_PX
    width = region.width * CELL_WIDTH_PX
    height = region.height * CELL_HEIGHT_PX
    paint = 'stroke="currentColor" stroke-width="2" stroke-linejoin="round"'
    return _Shape(_Layer.OUTLINES, paint, f"M{left} {top}h{width}v{height}h-{width}z")


def _place_path(layer: _Layer, path: GlyphPath, column: int, row: int, color: str) -> _Shape:
    start = f"M{column * CELL_WIDTH_PX + path.x:g} {row * CELL_HEIGHT_PX + path.y:g}"
    return _Shape(layer, path.paint.format(color=color), start + path.commands)


def _group_by_lifetime(shapes_by_frame: list[dict[_Shape, None]]) -> dict[_Group, list[_Shape]]:
    """Group the shapes by their layer and by the range of consecutive frames that show them, in drawing order."""
    groups: dict[_Group, list[_Shape]] = defaultdict(list)
    first_frames: dict[_Shape, int] = {}
    # The extra empty frame ends the lifetime of all remaining shapes.
    for index, shapes in enumerate([*shapes_by_frame, {}]):
        vanished = [shape for shape in first_frames if shape not in shapes]
        for shape in vanished:
            lifetime = range(first_frames.pop(shape), index)
            groups[_Group(shape.layer, lifetime)].append(shape)
        for shape in shapes:
            first_frames.setdefault(shape, index)
    return {group: groups[group] for group in sorted(groups, key=lambda group: group.layer)}


def _write_shapes(layer: _Layer, shapes: list[_Shape]) -> str:
    by_paint: dict[str, str] = defaultdict(str)
    for shape in shapes:
        by_paint[shape.paint] += shape.markup
    template = "<g {}>{}</g>" if layer is _Layer.TEXT else '<path {} d="{}"/>'
    return "".join(template.format(paint, markup) for paint, markup in by_paint.items())


def _write_animations(class_names: dict[range, str], durations_s: list[float]) -> str:
    """Return the CSS that shows each named class only during its range of frames."""
    if not class_names:
        return ""
    total_s = sum(durations_s)
    percents = [f"{100 * start_s / total_s:.5g}%" for start_s in accumulate(durations_s, initial=0.0)]
    rules = [f"g[class]{{visibility:hidden;animation-duration:{total_s:g}s;"]
    rules.append("animation-timing-function:step-end;animation-iteration-count:infinite}")
    for frame_range, name in class_names.items():
        hide = f"{percents[frame_range.stop]}{{visibility:hidden}}" if frame_range.stop < len(durations_s) else ""
        show = f"{percents[frame_range.start]}{{visibility:visible}}"
        rules.append(f"\n.{name}{{animation-name:{name}}}@keyframes {name}{{{show}{hide}}}")
    return f"@media(prefers-reduced-motion:no-preference){{{''.join(rules)}}}"
