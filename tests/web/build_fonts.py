"""Builds the two terminal fonts of the website from the DejaVu fonts.

Usage: `python -m tests.web.build_fonts DEJAVU_DIRECTORY`. This needs the packages `fonttools` and `brotli`.

Every glyph must be exactly one cell wide. DejaVu Sans Mono lacks the circled digits and the braille patterns, so those
are copied from DejaVu Sans and scaled to fit. The hourglass ⏳ is two cells wide, and is drawn by this script.
"""

import sys
from pathlib import Path

from fontTools.pens.recordingPen import DecomposingRecordingPen
from fontTools.pens.transformPen import TransformPen
from fontTools.pens.ttGlyphPen import TTGlyphPen
from fontTools.subset import Options, Subsetter
from fontTools.ttLib import TTFont

from tests.paths import ROOT

OUTPUT_DIRECTORY = ROOT / "totemviz" / "web" / "site"
SOURCE_FONTS = {
    "regular": ("DejaVuSansMono.ttf", "DejaVuSans.ttf"),
    "bold": ("DejaVuSansMono-Bold.ttf", "DejaVuSans-Bold.ttf"),
}
COPIED_CODE_POINTS = (*map(ord, "①②③④⋮"), *range(0x2800, 0x2900))
INCLUDED_CODE_POINTS = (
    *range(0x20, 0x180),
    *range(0x2010, 0x2040),
    *range(0x2190, 0x2200),
    *range(0x2500, 0x2600),
    *map(ord, "−≈≠≤≥⊕⋯✎✓✕✖✗❚"),
)
"""Latin letters, punctuation, arrows, and drawing characters. The browser's own fonts supply all other glyphs."""

HOURGLASS = ord("⏳")

FONT_NAME = "totemviz"
"""The DejaVu license requires a different name for modified fonts."""


def build_font(mono: Path, sans: Path) -> TTFont:
    """Return the monospace font, extended with glyphs from the sans-serif font and reduced to the needed glyphs."""
    font = TTFont(mono)
    sans_font = TTFont(sans)
    width = font["hmtx"]["M"][0]
    glyphs = sans_font.getGlyphSet()
    names = sans_font.getBestCmap()
    for code in COPIED_CODE_POINTS:
        name = f"cell{code:04x}"
        advance = glyphs[names[code]].width
        outline = DecomposingRecordingPen(glyphs)
        pen = TTGlyphPen(None)
        glyphs[names[code]].draw(outline)
        outline.replay(TransformPen(pen, (min(1.0, width / advance), 0, 0, 1, max(0, width - advance) / 2, 0)))
        font["glyf"][name] = glyph = pen.glyph()
        glyph.recalcBounds(font["glyf"])
        font["hmtx"][name] = (width, getattr(glyph, "xMin", 0))
        for table in font["cmap"].tables:
            if table.isUnicode():
                table.cmap[code] = name
    _draw_hourglass(font, width)
    for record in font["name"].names:
        if record.nameID in (1, 3, 4, 6, 16):
            record.string = FONT_NAME
    subsetter = Subsetter(
        Options(layout_features=[], hinting=False, notdef_outline=True, name_IDs=[0, 1, 2, 6, 13, 14])
    )
    subsetter.populate(unicodes=(*INCLUDED_CODE_POINTS, *COPIED_CODE_POINTS, HOURGLASS))
    subsetter.subset(font)
    font.flavor = "woff2"
    return font


def _draw_hourglass(font: TTFont, width: int) -> None:
    """Add an hourglass glyph that is two cells wide and as tall as a capital letter."""
    left = width // 2
    middle = width
    right = width * 3 // 2
    waist = width // 12
    top = font["glyf"]["H"].yMax
    half = top // 2
    rim = top // 8
    pen = TTGlyphPen(None)
    pen.moveTo((left, 0))
    for point in (
        *((left, rim), (middle - waist, half), (left, top - rim), (left, top)),
        *((right, top), (right, top - rim), (middle + waist, half), (right, rim), (right, 0)),
    ):
        pen.lineTo(point)
    pen.closePath()
    font["glyf"]["hourglass"] = pen.glyph()
    font["hmtx"]["hourglass"] = (2 * width, left)
    for table in font["cmap"].tables:
        if table.isUnicode():
            table.cmap[HOURGLASS] = "hourglass"


def main() -> None:
    """Write the regular font and the bold font."""
    for style, (mono, sans) in SOURCE_FONTS.items():
        directory = Path(sys.argv[1])
        build_font(directory / mono, directory / sans).save(OUTPUT_DIRECTORY / f"{style}.woff2")


if __name__ == "__main__":
    main()
