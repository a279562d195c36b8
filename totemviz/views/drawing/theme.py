"""The built-in color themes.

Each theme has one color for each meaning in `totemviz.views.drawing.palette`. Shapes, bold, and underline carry the
same information, so the UI also works with `NO_COLOR` and on monochrome terminals. The `safe` themes use colors that
people with any type of color blindness can distinguish (yellow, orange, sky blue, bluish green, and reddish purple).
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

_COLORS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


class Theme(NamedTuple):
    """A built-in theme. Its `colors` have the form `#rrggbb`, and the names that they have in `theme.toml`."""

    name: str
    is_light: bool
    colors: Mapping[str, str]


def _build_theme(name: str) -> Theme:
    """Collect the colors of a theme. A name that ends in "light" selects the light grays."""
    is_light = name.endswith("light")
    grays = {gray: shades[is_light] for gray, shades in _COLORS["grays"].items()}
    senders = _COLORS["senders"].get(name, {})
    return Theme(f"totemviz-{name}", is_light, grays | senders | _COLORS["themes"][name])


THEMES = tuple(_build_theme(name) for name in _COLORS["themes"])
DARK, LIGHT, *_ = THEMES
