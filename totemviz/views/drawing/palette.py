"""The color roles of the drawings, and their colors in a theme.

Each hue has one meaning: amber is the token, blue is data, red is a problem, violet is a membership change or HA's
reaction to one, and green is success. Everything else is gray. No meaning depends on color alone.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple

from rich.color import Color, blend_rgb
from rich.style import Style

from totemviz.views.drawing.theme import Theme


class Tone(StrEnum):
    """The role of a color in a drawing, which a `Palette` turns into an actual color.

    `PAGE`, `BOX`, and `BLOCK` are the backgrounds of the screen, of a box on it, and of a part of that box. `HEAD`,
    `TEXT`, `DIM`, and `FAINT` are text colors, from the strongest to the weakest. `LINE` is for lines and is too faint
    for text, and `INK` is for text on a colored background. By default, `TOKEN` is amber, `DATA` (writes and messages)
    is blue, `PROBLEM` is red, `SUCCESS` is green, and `MEMBERSHIP` (a membership change) is violet. The `SENDER` tones
    identify data from the second through fifth nodes.
    """

    PAGE = "page"
    BOX = "box"
    BLOCK = "block"
    HEAD = "head"
    TEXT = "text"
    DIM = "dim"
    FAINT = "faint"
    LINE = "line"
    INK = "ink"
    TOKEN = "token"
    DATA = "data"
    PROBLEM = "problem"
    SUCCESS = "success"
    MEMBERSHIP = "membership"
    SENDER_B = "sender-b"
    SENDER_C = "sender-c"
    SENDER_D = "sender-d"
    SENDER_E = "sender-e"


HUES = frozenset({Tone.TOKEN, Tone.DATA, Tone.PROBLEM, Tone.SUCCESS, Tone.MEMBERSHIP})
"""The tones that have a meaning, as opposed to the grays."""

SENDER_TONES = (Tone.DATA, Tone.SENDER_B, Tone.SENDER_C, Tone.SENDER_D, Tone.SENDER_E)
"""The colors for the data of the first five nodes. A theme that doesn't define them uses `DATA` for all."""

TINT = 0.15
"""The share of a hue in a tinted background. With more, dim text would be hard to read."""

_MIN_WEAK_SHARE = 0.11
_MIN_STRONG_SHARE = 0.3
_MIN_SOLID_SHARE = 0.55
"""With fixed backgrounds, the minimum shares at which a blend uses the weak background, strong background, or hue."""

_THEME_COLOR_NAMES = {Tone.PAGE: "background", Tone.INK: "background", Tone.TEXT: "foreground"}
"""The tones whose colors have a different name in a theme."""


class Blend(NamedTuple):
    """A mix of two color roles: `base` with a fraction `share` (0 to 1) of `tone`."""

    base: Tone
    tone: Tone
    share: float


type Paint = Tone | Blend

CURSOR_BACKGROUND = Blend(Tone.PAGE, Tone.TEXT, 0.12)
"""The background of the current row in a list. The row also needs a marker, for terminals without shades."""


class Palette:
    """The actual colors of the color roles (`Tone`) in one theme. Use `create_palette` to get an instance.

    Args:
        colors: The color of each role.
        flat: Whether the terminal can't show shaded backgrounds. Drawings then use borders instead, and text on a
            colored background is shown in reverse video.
        fixed_backgrounds: The weak and strong backgrounds that replace each hue's blends if the terminal has too few
            colors for blending.
    """

    def __init__(
        self,
        colors: Mapping[Tone, Color],
        *,
        flat: bool,
        fixed_backgrounds: Mapping[Tone, tuple[Color, Color]] | None = None,
    ) -> None:
        self._fixed_backgrounds = fixed_backgrounds or {}
        self.flat = flat
        self._colors = colors
        self._styles: dict[tuple[Paint, Paint, bool], Style] = {}

    def color(self, paint: Paint) -> Color:
        """Return the color of a `Tone` or a `Blend`.

        If the terminal can't show shades (`flat` is true), a blend has the full color of its `tone`.
        """
        if not isinstance(paint, Blend):
            return self._colors[paint]
        solid = self._colors[paint.tone]
        if self.flat:
            return solid
        base = self._colors[paint.base]
        if paint.tone in self._fixed_backgrounds:
            weak, strong = self._fixed_backgrounds[paint.tone]
            if paint.share < _MIN_WEAK_SHARE:
                return base
            if paint.share < _MIN_STRONG_SHARE:
                return weak
            return strong if paint.share < _MIN_SOLID_SHARE else solid
        share = min(1.0, max(0.0, paint.share))
        return Color.from_triplet(blend_rgb(base.get_truecolor(), solid.get_truecolor(), share))

    def style(self, foreground: Paint, background: Paint = Tone.PAGE, bold: bool = False) -> Style:
        """Return the Rich style for text in one color on another."""
        key = foreground, background, bold
        if key not in self._styles:
            self._styles[key] = self._create_style(foreground, background, bold)
        return self._styles[key]

    def _create_style(self, foreground: Paint, background: Paint, bold: bool) -> Style:
        if self.flat:
            is_solid = foreground is Tone.INK
            return Style(
                color=self.color(background if is_solid else foreground),
                bgcolor=self.color(Tone.PAGE),
                reverse=is_solid,
                bold=bold or foreground is Tone.PROBLEM,
            )
        if foreground is Tone.FAINT and isinstance(background, Blend):
            foreground = Tone.DIM  # Faint text is unreadable on a tinted background.
        return Style(color=self.color(foreground), bgcolor=self.color(background), bold=bold)


def create_palette(theme: Theme) -> Palette:
    """Return the colors for drawings in one of the built-in themes."""
    colors = {}
    for tone in Tone:
        name = _THEME_COLOR_NAMES.get(tone, tone.value)
        if tone in SENDER_TONES and name not in theme.colors:
            name = Tone.DATA.value
        colors[tone] = Color.parse(theme.colors[name])
    return Palette(colors, flat=False)
