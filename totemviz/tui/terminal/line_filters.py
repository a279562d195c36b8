"""The last thing before the terminal: every line of every widget is made plain here, see ``totemviz.sanitize``.

Textual draws whatever a text holds. ``PlainLines`` is the line filter all widgets of the cockpit pass. It keeps the
width of a line: what is shown instead of a hidden character takes the place of what stands behind it.

``ConsoleSigns`` is for a server's own screen: everything that its font lacks looks the same there, so the token, a free
node, ✓ and ✖ would be one sign. What stays was read from the tables of the fonts that Debian has for it.
"""

from __future__ import annotations

import os

from rich.console import Console
from rich.segment import Segment
from textual.color import Color
from textual.command import DiscoveryHit, Hits
from textual.filter import LineFilter
from textual.markup import escape
from textual.system_commands import SystemCommandsProvider

from totemviz.sanitize import shown


class PlainLines(LineFilter):
    """Shows control characters, and sends no links."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """The segments themselves if they are plain, as nearly all are."""
        if all(_is_plain(segment) for segment in segments):
            return segments
        width = sum(segment.cell_length for segment in segments)
        return Segment.adjust_line_length([_plain(segment) for segment in segments], width)


def _is_plain(segment: Segment) -> bool:
    return shown(segment.text) == segment.text and (segment.style is None or segment.style.link is None)


def _plain(segment: Segment) -> Segment:
    style = segment.style.update_link(None) if segment.style is not None else None
    return Segment(shown(segment.text), style)


def plain_console() -> Console:
    """Where the screen library says why it failed: without colours, for these would be orders, too."""
    return Console(stderr=True, markup=False, highlight=False, color_system=None)


class PlainCommands(SystemCommandsProvider):
    """The palette's commands; they hold names of nodes, and a name is no markup."""

    async def discover(self) -> Hits:
        """All commands that are listed before anything is typed."""
        async for hit in super().discover():
            assert isinstance(hit, DiscoveryHit)
            yield DiscoveryHit(escape(str(hit.display)), hit.command, str(hit.display), hit.help)


CONSOLE = "linux"
"""What TERM is there."""

BRAILLE = 0x2800
_SIGNS = {
    **dict(zip("◆○◌✓✖✗✎△❚↖↗↘↙↔⋮⋯►◄", "♦o~+XX»▲|↑↑↓↓-:…▶◀", strict=True)),
    **dict(zip("□◧◫⊕", "_%=&", strict=True)),  # guests; a running one is ■; the quorum device
    **dict(zip("▁▂▃▄▅▆▇▀▓▉▊▋▌▍▎▏▐▕▔", "____▒▒▒▒▒▒▒▒││││││─", strict=True)),
    "⏳": "zz",
    "🔎": "/ ",
}


def _of_dots(bits: int) -> str:
    """The sign most like a braille cell: where its dots lie, and which way they lean."""
    rows = [row for row, dots in enumerate((0x09, 0x12, 0x24, 0xC0)) if bits & dots]
    left = [row for row, dot in enumerate((0x01, 0x02, 0x04, 0x40)) if bits & dot]
    right = [row for row, dot in enumerate((0x08, 0x10, 0x20, 0x80)) if bits & dot]
    if not rows or rows[-1] - rows[0] < 2:
        return " " if not rows else "'" if rows[-1] == 0 else "." if rows[0] >= 2 else "-"
    if not left or not right:
        return "|"
    lean = sum(right) / len(right) - sum(left) / len(left)
    return "\\" if lean > 0.5 else "/" if lean < -0.5 else "|"


SIGNS = str.maketrans({**_SIGNS, **{chr(BRAILLE + bits): _of_dots(bits) for bits in range(256)}})


class ConsoleSigns(LineFilter):
    """The last thing before a Linux console; every sign keeps its width."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """The same segments with signs that the console has."""
        return [Segment(segment.text.translate(SIGNS), segment.style, segment.control) for segment in segments]


def console_filters() -> list[LineFilter]:
    """What lines have to pass on this terminal."""
    return [ConsoleSigns()] if os.environ.get("TERM") == CONSOLE else []
