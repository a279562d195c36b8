"""Tests of the SVG renderer, which evaluate the generated CSS as a browser would."""

import pytest
from rich.segment import Segment
from rich.style import Style

from tests.views.svg_text import read_visible_text
from totemviz.views.svg.glyph_paths import build_glyph_paths
from totemviz.views.svg.renderer import Frame, render_svg


def create_frame(*lines: str, duration_s: float = 1.0) -> Frame:
    return Frame([[Segment(line)] for line in lines], duration_s)


FRAMES = [create_frame("title", "one"), create_frame("title", "two", duration_s=2), create_frame("title", "one")]


@pytest.mark.parametrize(("percent", "expected"), [(0, "one"), (24, "one"), (26, "two"), (74, "two"), (99, "one")])
def test_each_frame_is_visible_for_its_duration(percent: float, expected: str) -> None:
    assert read_visible_text(render_svg(FRAMES, "test"), percent) == ["title", expected]


def test_unchanged_text_is_written_once() -> None:
    assert render_svg(FRAMES, "test").count(">title<") == 1


def test_reduced_motion_shows_the_still_frame() -> None:
    svg = render_svg(FRAMES, "test", still_index=1)
    assert read_visible_text(svg) == ["title", "two"]
    assert "animation" not in svg.partition("@media(prefers-reduced-motion:no-preference)")[0]


def test_single_frame_has_no_animation() -> None:
    assert "animation" not in render_svg(FRAMES[:1], "test")


def test_untrusted_text_stays_text() -> None:
    svg = render_svg([create_frame("<script>&", "\x1b\x00\uffff")], "</title>\x07")
    assert read_visible_text(svg)[0] == "<script>&"


def test_text_after_wide_characters_stays_on_the_grid() -> None:
    assert '<text x="36" y="14" textLength="18">ab</text>' in render_svg([create_frame("日本ab")], "test")


def test_reverse_video_swaps_the_colors() -> None:
    page = Style.parse("#ffffff on #000000")
    chip = Style.parse("reverse #ff0000 on #000000")
    svg = render_svg([Frame([[Segment("long text", page), Segment("ok", chip)]])], "test")
    assert '<path fill="#ff0000" d="M81 0h18v18h-18z"/>' in svg
    assert '<g fill="#000000"><text x="81"' in svg


def test_graphic_characters_need_no_font() -> None:
    characters = "".join(map(chr, (*range(0x2500, 0x2550), *range(0x2574, 0x25A0), *range(0x2801, 0x2900)))) + "╭╮╯╰"
    assert all(build_glyph_paths(character) for character in characters)
    assert read_visible_text(render_svg([create_frame(characters)], "test")) == []
