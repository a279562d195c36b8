"""Drawings as plain data: lines of (text, role) pairs, so that what a panel shows can be tested without a terminal.

A *role* says what a piece of text means (``token``, ``trouble``, ``you``, ``changed``, …); the theme decides how a
role looks, and shape or letter always says the same thing too. A *hit* is a part of a drawing that can be clicked.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from itertools import zip_longest
from typing import NamedTuple, TypeAlias

from rich.cells import cell_len, set_cell_size

from totemviz.sanitize import shown

Span: TypeAlias = tuple[str, str]
Line: TypeAlias = list[Span]

PLAIN, DIM, FAINT, HEAD = "plain", "dim", "faint", "head"
TOKEN, TROUBLE, YOU, GOOD, CHANGED = "token", "trouble", "you", "good", "changed"
ALARM = "alarm"
NOW, KEY, CURSOR, CURSOR_DIM, CHOSEN = "now", "key", "cursor", "cursor-dim", "chosen"
ON_CURSOR, ON_TROUBLE, ON_FORMING, ON_BLOCKED = "@cursor", "@trouble", "@forming", "@blocked"
"""Grounds: added to a role, they say what lies under the text."""

OPERATIONAL_MARK, GATHER_MARK, TOKEN_MARK, BLOCKED_MARK, DOWN_MARK = "○", "◌", "◆", "⏳", "✖"
YES, PENDING, UNKNOWN_MARK, ASKS, ARRIVED = "✓", "·", "?", "?", "•"


LINK_BASE = 1 << 32
"""A link is told to a menu as source × this + target: node ids have 32 bits."""


class Hit(NamedTuple):
    """A clickable stretch of one line; ``kind`` names what ``value`` is.

    ``node`` (its id), ``event`` (its id), ``flight`` (the event that sent a datagram), ``link`` (see ``LINK_BASE``).
    """

    x: int
    y: int
    width: int
    kind: str
    value: int


class Drawing(NamedTuple):
    """What a panel shows."""

    lines: list[Line]
    hits: tuple[Hit, ...] = ()


@lru_cache(1 << 14)
def measured(text: str) -> tuple[str, int]:
    """The text as a terminal may have it, and the cells it takes. A frame asks for the same ones again and again."""
    text = shown(text)
    return text, cell_len(text)


def fit(text: str, width: int) -> str:
    """Exactly ``width`` cells: cut with ``…``, or padded."""
    if width <= 0:
        return ""
    text, cells = measured(text)
    if cells > width:
        return set_cell_size(text, width - 1) + "…"
    return text + " " * (width - cells)


def line_width(line: Iterable[Span]) -> int:
    """Cells a line takes."""
    return sum([measured(text)[1] for text, _ in line])


def clip(line: Line, width: int) -> Line:
    """The line cut to ``width`` cells, the last one ``…`` if anything was cut."""
    out: Line = []
    left = width
    for raw, role in line:
        text, cells = measured(raw)
        if cells > left:
            if left > 0:
                out.append((fit(text, left), role))
            return out
        out.append((text, role))
        left -= cells
    return out


def cell(spans: Line, width: int) -> Line:
    """A table cell: the spans clipped and padded to exactly ``width`` cells."""
    clipped = clip(spans, width)
    room = width - line_width(clipped)
    return [*clipped, (" " * room, PLAIN)] if room > 0 else clipped


def beside(left: list[Line], right: list[Line], width: int) -> list[Line]:
    """Two columns, the left one of so many cells."""
    nothing: Line = []
    return [[*cell(one, width), *other] for one, other in zip_longest(left, right, fillvalue=nothing)]


def wrap(text: str, width: int, rows: int) -> list[str]:
    """The text in at most ``rows`` lines of ``width`` cells, broken at spaces; what does not fit ends in ``…``."""
    lines: list[str] = []
    current = ""
    words = shown(text).split(" ")
    for index, word in enumerate(words):
        longer = f"{current} {word}" if current else word
        if cell_len(longer) <= width:
            current = longer
            continue
        if len(lines) == rows - 1:
            lines.append(fit(" ".join([current, *words[index:]]), width))
            return lines
        lines.append(current)
        current = word
    return [*lines, current]


def shortened(text: str, width: int, rows: int = 1) -> list[str]:
    """Wrapped; what is too long ends after a sentence, or a part of one, and not in the middle of a word."""
    parts = re.split(r"(?<=[.;:]) ", shown(text))
    for count in range(len(parts), 0, -1):
        short = " ".join(parts[:count])
        if count < len(parts):
            short = short.rstrip(".;:") + ("." if text.endswith(".") else "")
        if cell_len(short) < width // 2:
            break  # better cut than hardly anything
        lines = wrap(short, width, rows)
        if cell_len(" ".join(lines)) >= cell_len(short):
            return lines
    lines = wrap(text, width, rows)
    before, _, command = " ".join(lines).rpartition("`")
    return wrap(f"{before.rstrip()} …", width, rows) if command and before.count("`") % 2 == 0 < len(before) else lines


def bar(share: float, width: int) -> Line:
    """``█████░░░``; what is nearly over is trouble."""
    full = round(max(0.0, min(1.0, share)) * width)
    return [("█" * full, TROUBLE if share < 0.25 else DIM), ("░" * (width - full), FAINT)]


def clock(time_ns: int) -> str:
    """``12.345 678``: seconds, milliseconds and microseconds since the run began."""
    micros = time_ns // 1000
    return f"{micros // 1_000_000}.{micros // 1000 % 1000:03} {micros % 1000:03}"


def number(value: int) -> str:
    """The number; ``?`` for one that a recording cannot show."""
    return str(value) if value >= 0 else UNKNOWN_MARK
