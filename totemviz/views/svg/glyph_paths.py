"""SVG paths for the characters that terminals use as graphics: blocks, box-drawing lines, and Braille dots.

Fonts draw these characters with gaps between the cells, or lack them altogether. As paths, they look the same in every
viewer.
"""

import re
import unicodedata
from functools import cache
from math import copysign
from typing import NamedTuple

CELL_WIDTH_PX = 9
CELL_HEIGHT_PX = 18

# The Unicode ranges. The lower blocks grow by an eighth with each code point, and the left blocks shrink by an eighth.
_BOX_DRAWINGS = range(0x2500, 0x2580)
_BLOCKS = range(0x2580, 0x25A0)
_LOWER_BLOCKS = range(0x2581, 0x2589)
_LEFT_BLOCKS = range(0x2589, 0x2590)
_BRAILLE_PATTERNS = range(0x2800, 0x2900)

_DOT_DIAMETER_PX = 2.4
_DOT_MARGIN_PX = 2
_DOT_SPACING_PX = 4.5
_BRAILLE_DOTS = ((0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (1, 2), (0, 3), (1, 3))
"""The column and row of the dot for each bit of a Braille code point."""
_SHADE_OPACITIES = {"░": 0.25, "▒": 0.5, "▓": 0.75}
_UPPER_BLOCK_HEIGHTS = {"▀": 1 / 2, "▔": 1 / 8}
_RIGHT_BLOCK_WIDTHS = {"▐": 1 / 2, "▕": 1 / 8}
_QUADRANTS = {"UPPER LEFT": (0, 0), "UPPER RIGHT": (0.5, 0), "LOWER LEFT": (0, 0.5), "LOWER RIGHT": (0.5, 0.5)}
_DIRECTIONS = {"LEFT": (-1, 0), "RIGHT": (1, 0), "UP": (0, -1), "DOWN": (0, 1)}
_STROKE_WIDTHS_PX = {"LIGHT": 1, "HEAVY": 3}


class GlyphPath(NamedTuple):
    """One SVG path of a character that is drawn as graphics instead of with a font.

    Attributes:
        paint: The SVG attributes, with `{color}` as a placeholder.
        x: The horizontal start of the path, in pixels from the left edge of the cell.
        y: The vertical start of the path, in pixels from the top edge of the cell.
        commands: Relative path commands.
    """

    paint: str
    x: float
    y: float
    commands: str


def build_rectangle_path(x: float, y: float, width: float, height: float, paint: str = 'fill="{color}"') -> GlyphPath:
    """Return the SVG path of a rectangle.

    The position and size are in cells, relative to the top left corner of a cell. `paint` has the SVG attributes, with
    `{color}` as a placeholder.
    """
    width_px = width * CELL_WIDTH_PX
    height_px = height * CELL_HEIGHT_PX
    return GlyphPath(paint, x * CELL_WIDTH_PX, y * CELL_HEIGHT_PX, f"h{width_px:g}v{height_px:g}h-{width_px:g}z")


@cache
def build_glyph_paths(character: str, count: int = 1) -> tuple[GlyphPath, ...] | None:
    """Return the SVG paths that draw a block, box-drawing, or braille character `count` times in a row.

    Return None for double and diagonal lines and for any other character, which a font must draw.
    """
    if ord(character) in _BLOCKS:
        return _trace_block(character, count)
    if ord(character) in _BRAILLE_PATTERNS:
        return _trace_braille(character, count)
    if ord(character) in _BOX_DRAWINGS:
        return _trace_lines(character, count)
    return None


def _repeat(paths: list[GlyphPath], count: int) -> tuple[GlyphPath, ...]:
    return tuple(path._replace(x=path.x + index * CELL_WIDTH_PX) for index in range(count) for path in paths)


def _trace_block(character: str, count: int) -> tuple[GlyphPath, ...]:
    if character in _SHADE_OPACITIES:
        return (build_rectangle_path(0, 0, count, 1, f'fill="{{color}}" opacity="{_SHADE_OPACITIES[character]}"'),)
    if ord(character) in _LOWER_BLOCKS:
        height = (ord(character) - _LOWER_BLOCKS.start + 1) / 8
        return (build_rectangle_path(0, 1 - height, count, height),)
    if character in _UPPER_BLOCK_HEIGHTS:
        return (build_rectangle_path(0, 0, count, _UPPER_BLOCK_HEIGHTS[character]),)
    if ord(character) in _LEFT_BLOCKS:
        width = (_LEFT_BLOCKS.stop - ord(character)) / 8
        return _repeat([build_rectangle_path(0, 0, width, 1)], count)
    if character in _RIGHT_BLOCK_WIDTHS:
        width = _RIGHT_BLOCK_WIDTHS[character]
        return _repeat([build_rectangle_path(1 - width, 0, width, 1)], count)
    name = unicodedata.name(character)  # For example, QUADRANT UPPER LEFT AND LOWER RIGHT.
    return _repeat([build_rectangle_path(x, y, 0.5, 0.5) for part, (x, y) in _QUADRANTS.items() if part in name], count)


def _trace_braille(character: str, count: int) -> tuple[GlyphPath, ...]:
    """Draw each row of dots as one line, whose dash pattern leaves only the dots."""
    pattern = ord(character) - _BRAILLE_PATTERNS.start
    dots = {dot for bit, dot in enumerate(_BRAILLE_DOTS) if pattern & (1 << bit)}
    paths = []
    for row in range(4):
        columns = [column for column in (0, 1) if (column, row) in dots]
        if not columns:
            continue
        pitch_px = CELL_WIDTH_PX / len(columns)
        paint = f'stroke="{{color}}" stroke-width="{_DOT_DIAMETER_PX}" stroke-linecap="round"'
        paint += f' stroke-dasharray="0 {pitch_px:g}"'
        x = _DOT_MARGIN_PX + _DOT_SPACING_PX * min(columns)
        y = _DOT_MARGIN_PX + _DOT_SPACING_PX * row
        length_px = count * CELL_WIDTH_PX - pitch_px + 1  # The line ends just after the last dot.
        paths.append(GlyphPath(paint, x, y, f"h{length_px:g}"))
    return tuple(paths)


def _trace_lines(character: str, count: int) -> tuple[GlyphPath, ...] | None:
    """Draw a box-drawing character from its Unicode name, such as BOX DRAWINGS DOWN LIGHT AND RIGHT HEAVY."""
    name = unicodedata.name(character)
    if re.search("DIAGONAL|DOUBLE(?! DASH)", name):
        return None
    arms = _parse_arms(name)
    middle_x = CELL_WIDTH_PX / 2
    middle_y = CELL_HEIGHT_PX / 2 + 0.5  # Thin lines cover whole pixels.
    if arms.keys() == {"LEFT", "RIGHT"} and arms["LEFT"] == arms["RIGHT"]:
        return (GlyphPath(arms["LEFT"], 0, middle_y, f"h{count * CELL_WIDTH_PX}"),)
    if arms.keys() == {"UP", "DOWN"} and arms["UP"] == arms["DOWN"]:
        return _repeat([GlyphPath(arms["UP"], middle_x, 0, f"v{CELL_HEIGHT_PX}")], count)
    edge_offsets_px = {"LEFT": -middle_x, "RIGHT": middle_x, "UP": -middle_y, "DOWN": CELL_HEIGHT_PX - middle_y}
    if "ARC" in name:
        side = "LEFT" if "LEFT" in arms else "RIGHT"
        horizontal_px = edge_offsets_px[side]
        vertical_px = edge_offsets_px["UP" if "UP" in arms else "DOWN"]
        curve = f"q0 {-vertical_px:g} {horizontal_px:g} {-vertical_px:g}"
        return _repeat([GlyphPath(arms[side], middle_x, middle_y + vertical_px, curve)], count)
    overlap_px = 0.0
    if len(arms) > 1:  # The arms overlap to fill the corner.
        overlap_px = 1.5 if "HEAVY" in name else 0.5
    paths = []
    for direction, paint in arms.items():
        step_x, step_y = _DIRECTIONS[direction]
        offset_px = edge_offsets_px[direction]
        length_px = offset_px + copysign(overlap_px, offset_px)
        start = middle_x - step_x * overlap_px, middle_y - step_y * overlap_px
        paths.append(GlyphPath(paint, *start, f"{'h' if step_x else 'v'}{length_px:g}"))
    return _repeat(paths, count)


def _parse_arms(name: str) -> dict[str, str]:
    """Return the SVG paint attributes of each arm (a line from the center to an edge) of a character, by direction."""
    name = name.replace("HORIZONTAL", "LEFT RIGHT").replace("VERTICAL", "UP DOWN")
    arms: dict[str, str] = {}
    weight = ""  # A part that doesn't specify a weight inherits it from the previous part.
    for part in name.split(" AND "):
        weight = next((word for word in _STROKE_WIDTHS_PX if word in part), weight)
        paint = f'stroke="{{color}}" stroke-width="{_STROKE_WIDTHS_PX[weight]}"'
        if "DASH" in name:
            paint += ' stroke-dasharray="2.5 2"'
        arms |= {word: paint for word in part.split() if word in _DIRECTIONS}
    return arms
