"""Colored text as plain data, and functions that fit text into a number of terminal cells.

Each frame fits mostly the same labels as the previous one, so the busiest functions cache their results.
"""

from collections.abc import Iterable
from functools import lru_cache
from io import StringIO
from itertools import zip_longest

from rich.cells import cell_len, set_cell_size, split_graphemes
from rich.console import Console
from rich.text import Text

from totemviz.sanitize import escape_controls
from totemviz.views.drawing.palette import Tone

type Span = tuple[str, Tone]
type Line = list[Span]
"""Pieces of text that follow each other in one row. `Canvas.put_line` draws them."""

_CONSOLE = Console(file=StringIO())
"""Rich needs a console to wrap text. Nothing is printed to it."""


def split_symbols(text: str) -> list[str]:
    """Split text into symbols of one or two cells, such as a letter with its accents, or an emoji sequence."""
    if text.isascii() or all(cell_len(character) == 1 for character in set(text)):
        return list(text)
    spans, _ = split_graphemes(text)
    return [text[start:end] for start, end, width in spans if width]


def choose_label(labels: Iterable[str], width: int) -> str:
    """Return the first of the labels that is at most `width` cells wide with control characters escaped, or ""."""
    for label in labels:
        escaped = label if label.isprintable() else escape_controls(label)
        if cell_len(escaped) <= width:
            return escaped
    return ""


@lru_cache(maxsize=4096)
def choose_fitting_wording(width: int, *wordings: str) -> str:
    """Return the first of the wordings that is at most `width` cells wide, or else the last one, truncated."""
    if wording := choose_label(wordings, width):
        return wording
    return truncate(wordings[-1], width) if width > 1 else ""  # A lone ellipsis would be meaningless.


def truncate(text: str, width: int) -> str:
    """Return `text` with control characters escaped, cut off with an ellipsis if it is wider than `width` cells."""
    text = escape_controls(text)
    if cell_len(text) <= width:
        return text
    return f"{set_cell_size(text, width - 1)}…" if width > 0 else ""


@lru_cache(maxsize=4096)
def fit_text(text: str, width: int) -> str:
    """Pad `text`, or truncate it with an ellipsis, to exactly `width` cells."""
    return set_cell_size(truncate(text, width), max(0, width))


def wrap_text(text: str, width: int, rows: int) -> list[str]:
    """Wrap `text` into at most `rows` lines of `width` cells. If text is left over, end with an ellipsis."""
    lines = [line.plain.rstrip() for line in Text(escape_controls(text)).wrap(_CONSOLE, max(1, width))]
    if len(lines) <= rows:
        return lines
    rest = " ".join(lines[rows - 1 :])
    return [*lines[: rows - 1], truncate(rest, width)]


def measure_line(line: Line) -> int:
    """Return the width of a line in terminal cells."""
    return sum(cell_len(escape_controls(text)) for text, _ in line)


def clip_line(line: Line, width: int) -> Line:
    """Truncate a line to at most `width` cells. A span that is cut short ends with an ellipsis."""
    clipped: Line = []
    for text, tone in line:
        shown = truncate(text, width)
        clipped.append((shown, tone))
        width -= cell_len(shown)
    return clipped


def join_columns(left: list[Line], right: list[Line], width: int) -> list[Line]:
    """Place two lists of lines side by side, giving the left column `width` cells."""
    empty: Line = []
    joined = []
    for left_line, right_line in zip_longest(left, right, fillvalue=empty):
        padding = " " * (width - measure_line(left_line))
        joined.append([*clip_line(left_line, width), (padding, Tone.TEXT), *right_line])
    return joined
