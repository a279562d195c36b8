"""Text is readable in every theme and at every color depth, and the hues are distinguishable."""

from itertools import combinations, product
from math import dist

import pytest
from rich.color import Color, ColorSystem
from rich.segment import Segment
from rich.style import Style
from textual.theme import BUILTIN_THEMES

from tests.tui.colors import COLOR_VISION, contrast, to_xyz
from totemviz.tui.terminal.line_filters import NearestColorFilter
from totemviz.tui.themes import build_textual_theme, read_palette
from totemviz.views.drawing.palette import (
    CURSOR_BACKGROUND,
    HUES,
    SENDER_TONES,
    TINT,
    Blend,
    Palette,
    Tone,
    create_palette,
)
from totemviz.views.drawing.theme import THEMES, ColorDepth, build_themes

TEXT_TONES = [Tone.HEAD, Tone.TEXT, Tone.DIM, Tone.FAINT, *sorted(HUES)]
TINTS = [Blend(Tone.PAGE, tone, TINT) for tone in (Tone.PROBLEM, Tone.MEMBERSHIP)]
BACKGROUNDS = [Tone.PAGE, Tone.BOX, Tone.BLOCK, CURSOR_BACKGROUND, *TINTS]
BARS = [Blend(Tone.BOX, hue, 0.4) for hue in sorted(HUES)]
PAIRS = [*product(TEXT_TONES, BACKGROUNDS), *product([Tone.INK], [*HUES, *SENDER_TONES]), *product([Tone.HEAD], BARS)]


def list_palettes(depth: ColorDepth) -> dict[str, Palette]:
    flat = depth is ColorDepth.ANSI
    return {theme.name: read_palette(build_textual_theme(theme), flat=flat) for theme in build_themes(depth)}


def display(style: Style, depth: ColorDepth) -> Style:
    """Return a style as it reaches the terminal."""
    if depth is ColorDepth.EIGHT_BIT:
        return NearestColorFilter().apply([Segment("", style)], None)[0].style
    return style


def to_lab(color: Color, vision: str) -> tuple[float, float, float]:
    x, y, z = (part ** (1 / 3) if part > 0.008856 else 7.787 * part + 16 / 116 for part in to_xyz(color, vision))
    return 116 * y - 16, 500 * (x - y), 200 * (y - z)


@pytest.mark.parametrize("depth", ColorDepth)
def test_every_tone_has_enough_contrast(depth):
    too_weak = []
    for (name, palette), (tone, ground) in product(list_palettes(depth).items(), PAIRS):
        style = display(palette.style(tone, ground), depth)
        minimum = 3.0 if tone is Tone.FAINT else 4.5  # Faint text is used only for marks.
        if (ratio := contrast(style.color, style.bgcolor)) < minimum:
            too_weak.append((name, tone, ground, ratio))
    assert not too_weak


def test_themes_of_textual_have_every_tone():
    for palette in map(read_palette, BUILTIN_THEMES.values()):
        assert all(palette.style(*pair).color for pair in PAIRS)


@pytest.mark.parametrize("depth", ColorDepth)
def test_hues_differ_with_every_type_of_color_vision(depth):
    too_close = []
    for (name, palette), vision in product(list_palettes(depth).items(), COLOR_VISION):
        minimum = 18 if "safe" in name and depth is not ColorDepth.ANSI else 8
        for hues in combinations(sorted(HUES), 2):
            delta_e = dist(*(to_lab(palette.color(hue), vision) for hue in hues))
            if delta_e < minimum:
                too_close.append((name, vision, hues, delta_e))
    assert not too_close


def test_each_hue_has_its_ansi_color():
    expected = {Tone.TOKEN: 11, Tone.DATA: 14, Tone.PROBLEM: 9, Tone.SUCCESS: 2, Tone.MEMBERSHIP: 13}
    for palette in list_palettes(ColorDepth.ANSI).values():
        assert {hue: palette.color(hue).downgrade(ColorSystem.STANDARD).number for hue in HUES} == expected


def test_256_colors_keep_one_page_color_and_red_boxes():
    for palette in list_palettes(ColorDepth.EIGHT_BIT).values():
        style = palette.style(Blend(Tone.BOX, Tone.PROBLEM, 0.26))
        shown = display(style, ColorDepth.EIGHT_BIT)
        assert shown.bgcolor.number == style.bgcolor.downgrade(ColorSystem.EIGHT_BIT).number, "margins aren't filtered"
        red, green, blue = shown.color.get_truecolor()
        assert red > green == blue


@pytest.mark.parametrize("theme", THEMES, ids=lambda theme: theme.name)
def test_the_app_and_exported_pictures_have_the_same_colors(theme):
    exported = create_palette(theme)
    displayed = read_palette(build_textual_theme(theme))
    assert [displayed.color(tone) for tone in Tone] == [exported.color(tone) for tone in Tone]
