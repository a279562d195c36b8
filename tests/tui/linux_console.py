"""A model of how the Linux console shows text: its 16 colors, its attributes, and the glyphs of its fonts.

Source: `drivers/tty/vt/vt.c: csi_m, build_attr, default_red`, and `drivers/tty/vt/cp437.uni`.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from rich.color import Color

BLACK = 0
GREEN = 2
BROWN = 3
CYAN = 6
GRAY = 7
BRIGHT = 8
DARK_GRAY = BLACK + BRIGHT

KERNEL_GLYPHS = {*bytes(range(32, 256)).decode("cp437"), *"♦◆•○▶►◀◄‼↑↓→←↔▲▼×"}
"""The glyphs of the kernel's own font, without the pictures that totemviz doesn't use."""

DEBIAN_GLYPHS = {
    *map(chr, (*range(32, 256), *range(0x2500, 0x2574))),
    *"•…–—‘’“”‼←↑→↓−≤≥≠①②③④⑤⑥⑦⑧⑨■▲▶▸▼▾◀◂●♦█░▒╳",
}
"""The glyphs that all of Debian's console fonts (Lat15 and Uni2) have."""

_SEQUENCE = re.compile(r"\x1b\[([0-9;]*)m|\x1b\[[?>=<]?[0-9;$]*[a-zA-Z]|\x1b\][^\x07]*\x07|[\r\n]")


class Cell(NamedTuple):
    """A character with the numbers of its two colors, in the ANSI order."""

    character: str
    text: int
    background: int


def get_vga_color(number: int) -> Color:
    if number == BROWN:
        return Color.from_rgb(0xAA, 0x55, 0)
    base = 0x55 if number & BRIGHT else 0
    return Color.from_rgb(*(base + (0xAA if number & bit else 0) for bit in (1, 2, 4)))


@dataclass
class _Attributes:
    text: int = GRAY
    background: int = BLACK
    intensity: str = "normal"
    is_italic: bool = False
    is_underlined: bool = False
    is_reversed: bool = False

    def select(self, code: int) -> None:
        """Apply one parameter of a "select graphic rendition" sequence, other than the reset."""
        if code == 1 or 90 <= code <= 97:  # A bright text color is bold.
            self.intensity = "bold"
        if 90 <= code <= 107:
            code -= 60
        if code == 2:
            self.intensity = "half"
        elif code == 3:
            self.is_italic = True
        elif code == 4:
            self.is_underlined = True
        elif code == 7:
            self.is_reversed = True
        elif code == 39:
            self.text = GRAY
        elif code == 49:
            self.background = BLACK
        elif 30 <= code <= 37:
            self.text = code - 30
        elif 40 <= code <= 47:
            self.background = code - 40
        else:
            assert code == 1, f"the model doesn't know the parameter {code}"

    def create_cell(self, character: str) -> Cell:
        text = self.text
        background = self.background
        if self.is_italic:
            text = GREEN
        elif self.is_underlined:
            text = CYAN
        elif self.intensity == "half":
            text = DARK_GRAY
        if self.is_reversed:  # The brightness stays with the text.
            text, background = background | (text & BRIGHT), text & ~BRIGHT
        if self.intensity == "bold":
            text ^= BRIGHT
        return Cell(character, text, background)


def iter_cells(output: str) -> Iterator[Cell]:
    """Yield each character that a program's output puts on the console."""
    attributes = _Attributes()
    for index, part in enumerate(_SEQUENCE.split(output)):
        if index % 2 == 0:
            yield from map(attributes.create_cell, part)
        elif part is not None:
            for code in part.split(";"):
                if int(code or 0):
                    attributes.select(int(code))
                else:
                    attributes = _Attributes()
