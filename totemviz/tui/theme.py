"""Four calm themes of our own, and how every role of a drawing looks in these and in any other theme.

One accent for the token, one colour for trouble, one for what the user did; everything else is grey. No meaning hangs
on colour alone: NO_COLOR and monochrome terminals read the shapes, bold and underline. The ``safe`` themes keep to
colours that people with any kind of colour blindness tell apart (yellow, orange, sky blue and bluish green); they
differ in lightness too.

A role is looked up in the colours of the present theme, so Textual's own themes work as well as these.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

from rich.style import Style
from textual.color import Color
from textual.theme import Theme

from totemviz.tui.render import spans

_COLOURS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def _theme(name: str, *, token: str, you: str, error: str, success: str) -> Theme:
    """A theme from few colours."""
    is_light = name.endswith("light")
    greys = {grey: shades[is_light] for grey, shades in _COLOURS["greys"].items()}
    return Theme(
        name=f"totemviz-{name}",
        primary=token,
        secondary=you,
        accent=token,
        warning=token,
        error=error,
        success=success,
        foreground=greys["foreground"],
        background=greys["background"],
        surface=greys["surface"],
        panel=greys["panel"],
        dark=not is_light,
        variables={**greys, "border": token, "input-cursor-background": greys["foreground"]},
    )


THEMES = tuple(_theme(name, **colours) for name, colours in _COLOURS["themes"].items())
DARK, LIGHT, *_ = THEMES

_looks: dict[tuple[str, str], Style] = {}


def look(role: str, theme: Theme) -> Style:
    """The Rich style of a role in a theme, with a ground if one is added to it (``token@cursor``)."""
    style = _looks.get((theme.name, role))
    if style is None:
        styles = _styles(theme)
        name, sign, ground = role.partition("@")
        if sign and name == spans.FAINT:
            name = spans.DIM  # fainter could not be seen there
        style = _looks[theme.name, role] = styles[name] + styles[sign + ground] if sign else styles[name]
    return style


def _styles(theme: Theme) -> dict[str, Style]:
    """Every role's style, from the theme's colours; what a theme does not name is mixed from what it does."""

    def named(name: str) -> Color:
        # made-up colours may carry an opacity ("#d5dae1 80%") that plain text does not need
        return Color.parse(getattr(theme, name) or theme.to_color_system().generate()[name].split(maxsplit=1)[0])

    ground, text, panel = named("background"), named("foreground"), named("panel")
    token, trouble, you, good = named("accent"), named("error"), named("secondary"), named("success")

    def grey(name: str, share: float) -> Color:
        value = theme.variables.get(name)
        if value is not None:
            return Color.parse(value)
        return text if theme.ansi else ground.blend(text, share)

    marked = Style(reverse=True) if theme.ansi else _style(grey("lit", 1.0), grey("lit-ground", 0.2))
    fainter = Style(dim=theme.ansi or None)
    strong = 0.15 if theme.dark else 0.13  # more, and dim words could not be read on it
    grounds = {
        spans.ON_CURSOR: grey("lit-ground", 0.2).blend(ground, 0.3),
        spans.ON_TROUBLE: ground.blend(trouble, strong),
        spans.ON_FORMING: ground.blend(you, strong),
        spans.ON_BLOCKED: ground.blend(token, strong),
    }
    bold, underline, reverse = Style(bold=True), Style(underline=True), Style(reverse=True)
    return {
        spans.PLAIN: _style(text),
        spans.DIM: _style(grey("dim", 0.6)) + fainter,
        spans.FAINT: _style(grey("faint", 0.3)) + fainter,
        spans.HEAD: _style(grey("head", 1.0)) + bold,
        spans.TOKEN: _style(token) + bold,
        spans.TROUBLE: _style(trouble) + bold,
        spans.ALARM: (_style(trouble) + reverse if theme.ansi else _style(ground, trouble)) + bold,
        spans.YOU: _style(you),
        spans.GOOD: _style(good),
        spans.CHANGED: marked + bold + underline,
        spans.NOW: (_style(token) + reverse if theme.ansi else _style(ground, token)) + bold,
        spans.KEY: _style(you) + bold,
        spans.CURSOR: marked + bold,
        spans.CURSOR_DIM: _style(text, None if theme.ansi else panel),
        spans.CHOSEN: _style(text) + bold + reverse,
        **{name: Style() if theme.ansi else Style(bgcolor=mixed.rich_color) for name, mixed in grounds.items()},
    }


def _style(foreground: Color, background: Color | None = None) -> Style:
    return Style(color=foreground.rich_color, bgcolor=background.rich_color if background is not None else None)
