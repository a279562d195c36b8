"""Makes the two fonts of the page out of the DejaVu fonts: `python -m tests.web.fonts FOLDER-WITH-DEJAVU`.

Every sign must be exactly one cell wide. DejaVu Sans Mono lacks a few that the cockpit draws with (circled digits,
braille for the ring); those come from DejaVu Sans, squeezed into a cell. ⏳ takes two and is drawn
here. Needs `fonttools` and `brotli`.
"""

from __future__ import annotations

import sys
from pathlib import Path

from fontTools.pens.recordingPen import DecomposingRecordingPen
from fontTools.pens.transformPen import TransformPen
from fontTools.pens.ttGlyphPen import TTGlyphPen
from fontTools.subset import Options, Subsetter
from fontTools.ttLib import TTFont

STYLES = {
    "regular": ("DejaVuSansMono.ttf", "DejaVuSans.ttf"),
    "bold": ("DejaVuSansMono-Bold.ttf", "DejaVuSans-Bold.ttf"),
}
BORROWED = (*map(ord, "①②③④⋮"), *range(0x2800, 0x2900))
KEPT = (
    *range(0x20, 0x180),
    *range(0x2010, 0x2040),
    *range(0x2190, 0x2200),
    *range(0x2500, 0x2600),
    *map(ord, "−≠≤≥⋯✎✓✖✗❚"),
)
"""Latin, punctuation, arrows, boxes, blocks and shapes; a log's other letters come from the reader's own fonts."""

HOURGLASS = ord("⏳")

NAME = "totemviz"
"""Changed fonts may not have the name of the old ones."""


def font(mono: Path, sans: Path) -> TTFont:
    """One style."""
    made, other = TTFont(mono), TTFont(sans)
    width = made["hmtx"]["M"][0]
    glyphs, names = other.getGlyphSet(), other.getBestCmap()
    for code in BORROWED:
        name, advance = f"cell{code:04x}", glyphs[names[code]].width
        drawn, pen = DecomposingRecordingPen(glyphs), TTGlyphPen(None)
        glyphs[names[code]].draw(drawn)
        drawn.replay(TransformPen(pen, (min(1.0, width / advance), 0, 0, 1, max(0, width - advance) / 2, 0)))
        made["glyf"][name] = glyph = pen.glyph()
        glyph.recalcBounds(made["glyf"])
        made["hmtx"][name] = (width, getattr(glyph, "xMin", 0))
        for table in made["cmap"].tables:
            if table.isUnicode():
                table.cmap[code] = name
    _draw_hourglass(made, width)
    for record in made["name"].names:
        if record.nameID in (1, 3, 4, 6, 16):
            record.string = NAME
    subsetter = Subsetter(
        Options(layout_features=[], hinting=False, notdef_outline=True, name_IDs=[0, 1, 2, 6, 13, 14])
    )
    subsetter.populate(unicodes=(*KEPT, *BORROWED, HOURGLASS))
    subsetter.subset(made)
    made.flavor = "woff2"
    return made


def _draw_hourglass(font: TTFont, width: int) -> None:
    """Two triangles that touch, as high as a capital letter."""
    left, middle, right, waist, top = width // 2, width, width * 3 // 2, width // 12, font["glyf"]["H"].yMax
    half, rim = top // 2, top // 8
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
    """Write both."""
    for style, (mono, sans) in STYLES.items():
        folder = Path(sys.argv[1])
        font(folder / mono, folder / sans).save(Path(__file__).parent / "site" / f"{style}.woff2")


if __name__ == "__main__":
    main()
