"""The built-in color themes, and the mapping from span roles to styles.

Each theme has one color for the token, one for errors, and one for user actions. Everything else is gray. Shapes, bold,
and underline carry the same information, so the UI also works with `NO_COLOR` and on monochrome terminals. The `safe`
themes use colors that people with any type of color blindness can distinguish (yellow, orange, sky blue, and bluish
green), and that also differ in lightness.

Styles are derived from the colors of the active theme, so Textual's own themes work too.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

from rich.style import Style
from textual.color import Color
from textual.theme import Theme

from totemviz.tui.palette import Tone, create_palette
from totemviz.tui.render import spans

_COLORS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def _build_theme(name: str, *, token: str, you: str, error: str, success: str) -> Theme:
    """Build a theme from four accent colors. A name that ends in "light" selects the light grays."""
    is_light = name.endswith("light")
    grays = {gray: shades[is_light] for gray, shades in _COLORS["greys"].items()}
    return Theme(
        name=f"totemviz-{name}",
        primary=token,
        secondary=you,
        accent=token,
        warning=token,
        error=error,
        success=success,
        foreground=grays["foreground"],
        background=grays["background"],
        surface=grays["surface"],
        panel=grays["panel"],
        dark=not is_light,
        variables={**grays, "border": token, "input-cursor-background": grays["foreground"]},
    )


THEMES = tuple(_build_theme(name, **colors) for name, colors in _COLORS["themes"].items())
DARK, LIGHT, *_ = THEMES

_style_cache: dict[tuple[str, str], Style] = {}


def get_role_style(role: str, theme: Theme) -> Style:
    """Return the Rich style for a span role, which can include a background, as in `token@cursor`."""
    style = _style_cache.get((theme.name, role))
    if style is None:
        styles = _build_styles(theme)
        name, separator, background = role.partition("@")
        if separator and name == spans.FAINT:
            name = spans.DIM  # Faint text would be invisible on a shaded background.
        style = _style_cache[theme.name, role] = (
            styles[name] + styles[separator + background] if separator else styles[name]
        )
    return style


def _build_styles(theme: Theme) -> dict[str, Style]:
    """Return the style of every role. Colors that the theme doesn't define are blended from its others."""

    def get_color(name: str) -> Color:
        # Generated colors can include an opacity ("#d5dae1 80%"), which isn't needed here.
        return Color.parse(getattr(theme, name) or theme.to_color_system().generate()[name].split(maxsplit=1)[0])

    background, text, panel = get_color("background"), get_color("foreground"), get_color("panel")
    token, error, user, success = get_color("accent"), get_color("error"), get_color("secondary"), get_color("success")

    def get_gray(name: str, fraction: float) -> Color:
        value = theme.variables.get(name)
        if value is not None:
            return Color.parse(value)
        return text if theme.ansi else background.blend(text, fraction)

    highlight = Style(reverse=True) if theme.ansi else _make_style(get_gray("lit", 1.0), get_gray("lit-ground", 0.2))
    fainter = Style(dim=theme.ansi or None)
    tint = 0.15 if theme.dark else 0.13  # A stronger tint would make dim text unreadable.
    backgrounds = {
        spans.ON_CURSOR: get_gray("lit-ground", 0.2).blend(background, 0.3),
        spans.ON_ERROR: background.blend(error, tint),
        spans.ON_FORMING: background.blend(user, tint),
        spans.ON_BLOCKED: background.blend(token, tint),
    }
    bold, underline, reverse = Style(bold=True), Style(underline=True), Style(reverse=True)
    return {
        spans.PLAIN: _make_style(text),
        spans.DIM: _make_style(get_gray("dim", 0.6)) + fainter,
        spans.FAINT: _make_style(get_gray("faint", 0.3)) + fainter,
        spans.HEADING: _make_style(get_gray("head", 1.0)) + bold,
        spans.TOKEN: _make_style(token) + bold,
        spans.ERROR: _make_style(error) + bold,
        spans.ALARM: (_make_style(error) + reverse if theme.ansi else _make_style(background, error)) + bold,
        spans.MEMBERSHIP: _make_style(create_palette(theme).color(Tone.MEMBERSHIP)),
        spans.USER: _make_style(user),
        spans.SUCCESS: _make_style(success),
        spans.CHANGED: highlight + bold + underline,
        spans.NOW: (_make_style(token) + reverse if theme.ansi else _make_style(background, token)) + bold,
        spans.KEY: _make_style(user) + bold,
        spans.CURSOR: highlight + bold,
        spans.CURSOR_DIM: _make_style(text, None if theme.ansi else panel),
        spans.SELECTED: _make_style(text) + bold + reverse,
        **{name: Style() if theme.ansi else Style(bgcolor=mixed.rich_color) for name, mixed in backgrounds.items()},
    }


def _make_style(foreground: Color, background: Color | None = None) -> Style:
    return Style(color=foreground.rich_color, bgcolor=background.rich_color if background is not None else None)
