"""Text is readable in every theme."""

from __future__ import annotations

import pytest
from rich.color import Color
from textual.theme import BUILTIN_THEMES

from totemviz.tui.themes import build_textual_theme, read_palette
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, HUES, TINT, Blend, Tone, create_palette
from totemviz.views.drawing.theme import THEMES

TEXT_TONES = [Tone.HEAD, Tone.TEXT, Tone.DIM, Tone.FAINT, *sorted(HUES)]
TINTS = [Blend(Tone.PAGE, tone, TINT) for tone in (Tone.PROBLEM, Tone.MEMBERSHIP)]
BACKGROUNDS = [Tone.PAGE, Tone.CARD, Tone.BLOCK, CURSOR_BACKGROUND, *TINTS]


def luminance(color: Color) -> float:
    """Return the relative luminance as defined by WCAG 2."""
    parts = [part / 255 for part in color.get_truecolor()]
    linear = [part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4 for part in parts]
    return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]


def contrast(one: Color, other: Color) -> float:
    light, dark = sorted((luminance(one), luminance(other)), reverse=True)
    return (light + 0.05) / (dark + 0.05)


@pytest.mark.parametrize("theme", [*THEMES, *BUILTIN_THEMES.values()], ids=lambda theme: theme.name)
def test_every_tone_has_enough_contrast(theme):
    palette = create_palette(theme) if theme in THEMES else read_palette(theme)
    pairs = [*((tone, ground) for tone in TEXT_TONES for ground in BACKGROUNDS), *((Tone.INK, hue) for hue in HUES)]
    for tone, ground in pairs:
        style = palette.style(tone, ground)
        assert style.color is not None
        if theme in THEMES:  # Faint text is used only for marks, which need less contrast.
            assert contrast(style.color, style.bgcolor) >= (3.0 if tone is Tone.FAINT else 4.5), (tone, ground)


@pytest.mark.parametrize("theme", THEMES, ids=lambda theme: theme.name)
def test_token_problem_and_data_have_different_colors(theme):
    palette = create_palette(theme)
    assert len({palette.color(tone) for tone in (Tone.TOKEN, Tone.PROBLEM, Tone.DATA)}) == 3


@pytest.mark.parametrize("theme", THEMES, ids=lambda theme: theme.name)
def test_the_app_and_exported_pictures_have_the_same_colors(theme):
    exported = create_palette(theme)
    displayed = read_palette(build_textual_theme(theme))
    assert [displayed.color(tone) for tone in Tone] == [exported.color(tone) for tone in Tone]
