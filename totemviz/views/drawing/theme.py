"""The built-in color themes.

Each theme has one color for each meaning in `totemviz.views.drawing.palette`. Shapes, bold, and underline carry the
same information, so the UI also works with `NO_COLOR` and on monochrome terminals. The `safe` themes keep the hues
further apart for people with protanopia, deuteranopia, or tritanopia.
"""

import tomllib
from collections.abc import Mapping
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from rich.color import Color

_COLORS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


class ColorDepth(StrEnum):
    """The number of colors that a terminal supports. Each value is the name of a table in `theme.toml`."""

    TRUECOLOR = "truecolor"
    EIGHT_BIT = "256"
    ANSI = "16"


class Theme(NamedTuple):
    """A built-in theme. `colors` maps the color names in `theme.toml` to values of the form `#rrggbb`."""

    name: str
    is_light: bool
    colors: Mapping[str, str]


def build_themes(depth: ColorDepth) -> tuple[Theme, ...]:
    """Return the built-in themes, using only the colors available at the given color depth."""
    return tuple(_build_theme(name, depth) for name in _COLORS[ColorDepth.TRUECOLOR]["hues"])


def _build_theme(name: str, depth: ColorDepth) -> Theme:
    """Collect the colors of a theme. A name that ends in "light" selects the light shades."""
    table = _COLORS[depth]
    if depth is ColorDepth.ANSI:  # All themes share one table, because the terminal chooses these 16 colors.
        return Theme(f"totemviz-{name}", is_light=False, colors=table)
    is_light = name.endswith("light")
    colors = {role: light if is_light else dark for role, (dark, light) in table["shades"].items()}
    colors |= table["senders"].get(name, {})  # Only some themes give each sending node its own color.
    colors |= table["hues"][name]
    if depth is ColorDepth.EIGHT_BIT:
        colors = {role: Color.from_ansi(number).get_truecolor().hex for role, number in colors.items()}
    return Theme(f"totemviz-{name}", is_light, colors)


THEMES = build_themes(ColorDepth.TRUECOLOR)
DARK, LIGHT, *_ = THEMES
