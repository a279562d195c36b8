"""Textual line filters that make the output of every widget safe and legible.

Textual draws text as it is, so `SanitizingFilter` escapes control characters (see `totemviz.sanitize`). It preserves
the width of each line by truncating the end.

`LinuxConsoleFilter` is for the Linux virtual console, which is the screen of a Proxmox VE node. The console draws all
glyphs that its font lacks as the same symbol, so the filter uses only glyphs that are in both the kernel's font
(`drivers/tty/vt/cp437.uni`) and Debian's fonts. The console also has no bright backgrounds, and it shows bold, dim,
italic, and underlined text by changing the text's color (`drivers/tty/vt/vt.c: build_attr`).

`NearestColorFilter` is for terminals with 256 colors, which is the default in tmux and over SSH. The built-in themes
define colors for such terminals, but Textual creates more colors by blending, such as those behind a dialog. Rich's own
conversion would turn these dark tints into saturated colors.
"""

import os
from colorsys import rgb_to_hsv
from functools import lru_cache
from math import dist

from rich.color import Color as RichColor
from rich.color import ColorSystem, parse_rgb_hex
from rich.color_triplet import ColorTriplet
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from rich.terminal_theme import TerminalTheme
from textual.color import Color
from textual.filter import LineFilter

from totemviz.sanitize import escape_controls


class SanitizingFilter(LineFilter):
    """A line filter that escapes control characters and removes hyperlinks."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """Return a line's segments with control characters escaped and links removed, at the same total width.

        `background` is ignored.
        """
        if all(_is_safe(segment) for segment in segments):
            return segments
        width = sum(segment.cell_length for segment in segments)
        return Segment.adjust_line_length([_sanitize_segment(segment) for segment in segments], width)


def _is_safe(segment: Segment) -> bool:
    return escape_controls(segment.text) == segment.text and (segment.style is None or segment.style.link is None)


def _sanitize_segment(segment: Segment) -> Segment:
    style = segment.style.update_link(None) if segment.style is not None else None
    return Segment(escape_controls(segment.text), style)


def create_error_console() -> Console:
    """Create a console for Textual's crash reports that writes no color codes to standard error."""
    return Console(stderr=True, markup=False, highlight=False, color_system=None)


BRAILLE_BASE = 0x2800
_GLYPH_FALLBACKS = {
    **dict(zip("◆○◌✓✖✗✎△❚↖↗↘↙↔⋮⋯►◄", "♦o~+XX»▲|↑↑↓↓-:.▶◀", strict=True)),
    **dict(zip("▷◁", "><", strict=True)),  # Packets that haven't arrived.
    **dict(zip("□◧◫⊕", "_%=&", strict=True)),  # Guests (except a running one, ■) and the QDevice.
    **dict(zip("▁▂▃▄▅▆▇▀▓▉▊▋▌▍▎▏▐▕▔", "___▒▒▒▒▒▒▒▒▒││││││─", strict=True)),
    **dict(zip("✕‖╵╷╴╶›≈≥", "X|││──>~>", strict=True)),
    **dict(zip("●▸▾◂╳…“”‘’–—−≠", "•▶▼◀X.\"\"''---#", strict=True)),
    **dict(zip("①②③④⑤⑥⑦⑧⑨", "123456789", strict=True)),
    **dict(zip("╭╮╰╯┯", "┌┐└┘┬", strict=True)),
    **dict(zip("┄┈╌┆┊┇", "---:::", strict=True)),
    # Debian's fonts draw double lines as single lines, so double lines can't mark the box of the current step.
    **dict(zip("━┃╿┏┓┗┛┣┫┳┻╋╂┿", "=║║###########", strict=True)),
    "⏳": "zz",
    "🔎": "/ ",
}


# The bits of the dots in each column of a braille cell, from top to bottom.
_LEFT_DOTS = (0x01, 0x02, 0x04, 0x40)
_RIGHT_DOTS = (0x08, 0x10, 0x20, 0x80)
_HALF_CELL_ROWS = 2


def _approximate_braille(bits: int) -> str:
    """Return the ASCII character that best matches the position and slope of a braille cell's dots."""
    left = [row for row, dot in enumerate(_LEFT_DOTS) if bits & dot]
    right = [row for row, dot in enumerate(_RIGHT_DOTS) if bits & dot]
    rows = left + right
    if not rows:
        return " "
    top = min(rows)
    bottom = max(rows)
    if bottom == 0:
        return "'"
    if top >= _HALF_CELL_ROWS:
        return "."
    if bottom - top < _HALF_CELL_ROWS:
        return "-"
    if not left or not right:
        return "|"
    slope = sum(right) / len(right) - sum(left) / len(left)
    if abs(slope) <= 0.5:
        return "|"
    return "\\" if slope > 0 else "/"


CONSOLE_TRANSLATION = str.maketrans(
    {**_GLYPH_FALLBACKS, **{chr(BRAILLE_BASE + bits): _approximate_braille(bits) for bits in range(256)}}
)


_VGA_COLORS = (
    "000000 aa0000 00aa00 aa5500 0000aa aa00aa 00aaaa aaaaaa 555555 ff5555 55ff55 ffff55 5555ff ff55ff 55ffff ffffff"
)
_TRIPLETS: list[tuple[int, int, int]] = [*map(parse_rgb_hex, _VGA_COLORS.split())]

_BLACK = 0
_GREEN = 2
_CYAN = 6
_GRAY = 7
_BRIGHT = 8
"""The offset from a normal color's number to the number of its bright variant."""
_WHITE = _GRAY + _BRIGHT

CONSOLE_THEME = TerminalTheme(_TRIPLETS[_BLACK], _TRIPLETS[_GRAY], _TRIPLETS[:_BRIGHT], _TRIPLETS[_BRIGHT:])
"""The console's colors. Textual converts the colors behind a menu back to RGB, and that must be lossless."""

_LIGHT_BACKGROUNDS = (_GREEN, _CYAN, _GRAY)
"""The backgrounds that need black text. The others, including yellow (which appears brown), need white text."""


def _find_standard_number(color: RichColor | None, default: int) -> int:
    number = None if color is None else color.downgrade(ColorSystem.STANDARD).number
    return default if number is None else number


@lru_cache(maxsize=1024)
def _use_console_colors(style: Style) -> Style:
    """Return a style with no attributes, a background that isn't bright, and a contrasting text color."""
    text = _find_standard_number(style.color, _GRAY)
    background = _find_standard_number(style.bgcolor, _BLACK)
    if style.reverse:
        text, background = background, text
    if background != _BLACK:
        background %= _BRIGHT
        text = _BLACK if background in _LIGHT_BACKGROUNDS else _WHITE
    elif style.bold and _BLACK < text < _BRIGHT:
        text += _BRIGHT
    colors = Style.from_color(RichColor.from_ansi(text), RichColor.from_ansi(background))
    return colors + Style.from_meta(style.meta)  # Textual uses the metadata to find the target of a click.


class LinuxConsoleFilter(LineFilter):
    """A line filter that replaces the glyphs and the styles that the Linux console lacks."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """Return a line's segments as the Linux console can show them, at the same width. `background` is ignored."""
        return [
            Segment(text.translate(CONSOLE_TRANSLATION), style and _use_console_colors(style), control)
            for text, style, control in segments
        ]


def is_linux_console() -> bool:
    """Return whether the terminal is the Linux virtual console."""
    return os.environ.get("TERM") == "linux"


_FIXED_COLORS = {number: RichColor.from_ansi(number).get_truecolor() for number in range(16, 256)}
"""The colors that are the same in every terminal, by number. The first 16 depend on the terminal's theme."""

_MAX_GRAY_CHROMA = 36
_MAX_HUE_ERROR = 10 / 360


def _has_similar_hue(color: ColorTriplet, candidate: ColorTriplet) -> bool:
    """Return whether `candidate` is a gray if `color` is nearly gray, or else whether it has about the same hue."""
    is_gray = max(color) - min(color) <= _MAX_GRAY_CHROMA
    is_candidate_gray = max(candidate) == min(candidate)
    if is_gray or is_candidate_gray:
        return is_gray and is_candidate_gray
    hue, _, _ = rgb_to_hsv(*color.normalized)
    candidate_hue, _, _ = rgb_to_hsv(*candidate.normalized)
    error = abs(hue - candidate_hue)
    return min(error, 1 - error) <= _MAX_HUE_ERROR  # Hues lie on a circle from 0 to 1.


@lru_cache(maxsize=1024)
def _find_nearest_color(color: RichColor | None) -> RichColor | None:
    """Return the nearest fixed color that keeps the hue, because the hue carries the meaning."""
    if color is None or (triplet := color.triplet) is None:
        return color
    numbers = [number for number, candidate in _FIXED_COLORS.items() if _has_similar_hue(triplet, candidate)]
    return RichColor.from_ansi(min(numbers, key=lambda number: dist(triplet, _FIXED_COLORS[number])))


@lru_cache(maxsize=1024)
def _use_nearest_colors(style: Style) -> Style:
    return style + Style.from_color(_find_nearest_color(style.color), _find_nearest_color(style.bgcolor))


class NearestColorFilter(LineFilter):
    """A line filter that replaces each color with the nearest one in the 256-color palette."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """Return a line's segments with each RGB color replaced by one of the 256 colors. `background` is ignored."""
        return [Segment(text, style and _use_nearest_colors(style), control) for text, style, control in segments]
