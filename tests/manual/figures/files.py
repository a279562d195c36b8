"""Turns the steps of a figure into its two images, and into the numbered captions in its chapter."""

import re
import textwrap
from collections.abc import Iterator, Sequence
from html import escape

from tests.manual.figures.drawing import WIDE
from tests.manual.figures.story import Step
from totemviz.sim.scenario_files import dump_scenario
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Palette, Tone, create_palette
from totemviz.views.drawing.theme import DARK, LIGHT
from totemviz.views.svg.renderer import Frame, render_svg
from totemviz.web.figures import measure_reading_time_s

MARKDOWN_WIDTH = 140
_DARK = create_palette(DARK)
_LIGHT = create_palette(LIGHT)


def render_image(steps: Sequence[Step], title: str, width: int) -> str:
    """Return an animation of the steps that is `width` cells wide, and that follows the viewer's color scheme.

    The wide image also has the saved run of each step as metadata.
    """
    dark, light = (list(_render_frames(steps, width, palette)) for palette in (_DARK, _LIGHT))
    svg = render_svg(dark, title)
    light_colors = _match_colors(dark, light)
    rules = [f"svg{{color:light-dark({LIGHT.colors['head'].upper()},{DARK.colors['head'].upper()})}}"]
    for paint, color in sorted(set(re.findall(r'(fill|stroke)="(#\w+)"', svg))):
        rules.append(f'[{paint}="{color}"]{{{paint}:light-dark({light_colors[color]},{color})}}')
    additions = f"<style>:root{{color-scheme:light dark}}{''.join(rules)}</style>\n"
    if width == WIDE:
        runs = (escape(dump_scenario(step.saved_run), quote=False) for step in steps)
        additions += "".join(f"<metadata>{run}</metadata>\n" for run in runs)
    return svg.replace("</svg>", f"{additions}</svg>")


def _render_frames(steps: Sequence[Step], width: int, palette: Palette) -> Iterator[Frame]:
    """Yield frames of equal height, whose last line has the number of the caption that belongs to them."""
    height = max(step.drawings[width].canvas.height for step in steps) + 2
    for number, step in enumerate(steps, 1):
        canvas, outlines = step.drawings[width]
        footer = Canvas(width, height - canvas.height)
        footer.put_centered(width // 2, footer.height - 1, f"Step {number} of {len(steps)}", Tone.DIM)
        rows = [canvas.render_row(y, palette) for y in range(canvas.height)]
        rows += [footer.render_row(y, palette) for y in range(footer.height)]
        yield Frame(rows, measure_reading_time_s(step.caption), outlines)


def _match_colors(dark: Sequence[Frame], light: Sequence[Frame]) -> dict[str, str]:
    """Return the light color for each dark one, given the same frames in both themes."""
    dark_colors, light_colors = (
        [
            color.get_truecolor().hex
            for frame in frames
            for row in frame.rows
            for _, style, _ in row
            if style is not None
            for color in (style.color, style.bgcolor)
            if color is not None
        ]
        for frames in (dark, light)
    )
    return dict(zip(dark_colors, light_colors, strict=True))


def format_captions(steps: Sequence[Step]) -> str:
    """Return the captions as a numbered list in Markdown."""
    items = (f"{number}. {step.caption}" for number, step in enumerate(steps, 1))
    return "".join(
        f"{textwrap.fill(item, MARKDOWN_WIDTH, subsequent_indent='   ', break_on_hyphens=False)}\n" for item in items
    )
