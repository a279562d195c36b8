"""Conversions between the colors of the drawings and Textual's themes.

The drawings name their colors by purpose, with a `Tone`. A `Palette` maps each tone to a color.
"""

from rich.color import Color as RichColor
from textual.color import Color
from textual.theme import Theme as TextualTheme

from totemviz.views.drawing.palette import HUES, SENDER_TONES, Palette, Tone
from totemviz.views.drawing.theme import Theme


def build_textual_theme(theme: Theme) -> TextualTheme:
    """Convert a built-in theme to a Textual theme that an app can register."""
    colors = dict(theme.colors)
    token = colors.pop("token")
    data = colors.pop("data")
    problem = colors.pop("problem")
    success = colors.pop("success")
    return TextualTheme(
        name=theme.name,
        primary=token,
        secondary=data,
        accent=token,
        warning=token,
        error=problem,
        success=success,
        foreground=colors["foreground"],
        background=colors["background"],
        surface=colors["surface"],
        panel=colors["panel"],
        dark=not theme.is_light,
        variables={**colors, "border": token, "input-cursor-background": colors["foreground"]},
    )


def _choose_violet(theme: TextualTheme) -> str:
    if theme.ansi:
        return "ansi_magenta"
    return "#c3a6ff" if theme.dark else "#6a3fb5"


def read_palette(theme: TextualTheme, *, flat: bool = False, monochrome: bool = False) -> Palette:
    """Return the colors for drawings in a Textual theme. Grays that the theme doesn't define are mixed from others.

    Args:
        theme: The theme that supplies the colors.
        flat: Whether to do without shaded backgrounds, because the terminal has only 16 colors. This is implied by
            `monochrome` and by an ANSI theme.
        monochrome: Whether the terminal has no colors.
    """

    def read_color(name: str) -> Color:
        # A generated color can have an opacity ("#d5dae1 80%"), which plain text doesn't need.
        if own_color := getattr(theme, name):
            return Color.parse(own_color)
        generated_color, *_ = theme.to_color_system().generate()[name].split()
        return Color.parse(generated_color)

    page = read_color("background")
    text = read_color("foreground")

    def read_gray(name: str, text_share: float) -> Color:
        """Return the theme's own gray, or else the background blended with `text_share` of the text color."""
        if name in theme.variables:
            return Color.parse(theme.variables[name])
        return text if theme.ansi else page.blend(text, text_share)

    colors = {
        Tone.PAGE: page,
        Tone.BOX: read_gray("box", 0.04),
        Tone.BLOCK: read_gray("block", 0.09),
        Tone.HEAD: read_gray("head", 1.0),
        Tone.TEXT: text,
        Tone.DIM: read_gray("dim", 0.75),
        Tone.FAINT: read_gray("faint", 0.55),
        Tone.LINE: read_gray("line", 0.3),
        Tone.INK: page,
        Tone.TOKEN: read_color("accent"),
        Tone.DATA: read_color("secondary"),
        Tone.PROBLEM: read_color("error"),
        Tone.SUCCESS: read_color("success"),
        Tone.MEMBERSHIP: Color.parse(theme.variables.get("membership", _choose_violet(theme))),
    }
    for tone in SENDER_TONES[1:]:  # Each node's messages have a color. The first node's is `Tone.DATA`.
        colors[tone] = Color.parse(theme.variables[tone]) if tone in theme.variables else colors[Tone.DATA]
    if monochrome:  # Converted to gray, red would be darker than ordinary text.
        colors |= dict.fromkeys((*HUES, *SENDER_TONES), colors[Tone.HEAD])
    rich_colors = {tone: color.rich_color for tone, color in colors.items()}
    # A theme can define two shaded backgrounds for each hue.
    tints = {
        hue: (RichColor.parse(theme.variables[f"{hue}-tint"]), RichColor.parse(theme.variables[f"{hue}-bar"]))
        for hue in HUES
        if f"{hue}-tint" in theme.variables
    }
    return Palette(rich_colors, flat=flat or monochrome or bool(theme.ansi), fixed_backgrounds=tints)
