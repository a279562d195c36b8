"""Draws Python code with syntax highlighting and line numbers, along with the values of its variables."""

import inspect
import re
import textwrap
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import NamedTuple

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import Line, measure_line

GUTTER_WIDTH = 5
_MIN_CODE_WIDTH = 20
_HANGING_INDENT = 2
_FAULT_BACKGROUND = Blend(Tone.PAGE, Tone.PROBLEM, 2 * TINT)

_SYNTAX_TONES = {
    "Comment": Tone.DIM,
    "Literal.String": Tone.SUCCESS,
    "Keyword": Tone.DATA,
    "Operator.Word": Tone.DATA,
    "Name.Function": Tone.HEAD,
    "Name.Class": Tone.HEAD,
}
"""The tone of each Pygments token type."""


class Excerpt(NamedTuple):
    """Consecutive lines of Python code. `first_line` is the number of the first line in its file, counted from 1."""

    code: str
    first_line: int = 1


class Value(NamedTuple):
    """A named value below the code. If the code changed the value, `old` is the previous value, and otherwise ""."""

    name: str
    new: str
    old: str = ""


class Listing(NamedTuple):
    """The contents of a code panel.

    Attributes:
        title: The heading, such as the name of a function.
        excerpts: The code. An empty row separates two excerpts.
        note: A line below the heading, or "".
        values: The values to list below the code.
        executed_lines: The numbers of the lines to mark because they ran.
        faulty_line: The number of the line to mark as an error, or 0.
        starts_at_end: Whether code that doesn't fit is first scrolled to its end, regardless of the marks.
    """

    title: str
    excerpts: tuple[Excerpt, ...] = ()
    note: str = ""
    values: tuple[Value, ...] = ()
    executed_lines: frozenset[int] = frozenset()
    faulty_line: int = 0
    starts_at_end: bool = False


class Row(NamedTuple):
    """One row on the screen. `number` is its line in the file, or 0 for the gap between two excerpts."""

    number: int
    spans: Line

    @property
    def is_gap(self) -> bool:
        return self.number == 0


@lru_cache(maxsize=64)
def read_function(function: Callable[..., object]) -> Excerpt:
    """Return the source code of one of totemviz's functions or methods, without the indentation of its class."""
    lines, first_line = inspect.getsourcelines(function)
    return Excerpt(textwrap.dedent("".join(lines)).rstrip(), first_line)


@lru_cache(maxsize=64)
def list_rows(excerpts: tuple[Excerpt, ...], width: int) -> list[Row]:
    """Return the numbered and colored rows of code for a panel that is `width` cells wide. Long lines are wrapped."""
    code_width = max(_MIN_CODE_WIDTH, width - GUTTER_WIDTH)
    rows: list[Row] = []
    for excerpt in excerpts:
        if rows:
            rows.append(Row(0, []))
        for number, line in enumerate(_highlight_syntax(excerpt.code), excerpt.first_line):
            first, *continuations = _wrap(line, code_width)
            rows.append(Row(number, [(f"{number:>3} ", Tone.FAINT), *first]))
            rows += (Row(number, [("    ", Tone.FAINT), *spans]) for spans in continuations)
    return rows


def draw_row(canvas: Canvas, y: int, end: int, row: Row, listing: Listing) -> None:
    """Draw a row of code up to the column `end`, with a mark if its line ran or is faulty."""
    canvas.put_line(1, y, row.spans, end)
    if not row.is_gap and row.number == listing.faulty_line:
        canvas.put(0, y, "✕", Tone.PROBLEM, bold=True)
        canvas.shade(0, y, canvas.width, 1, _FAULT_BACKGROUND)
    elif row.number in listing.executed_lines:
        canvas.put(0, y, "▌", Tone.TOKEN)


def list_value_rows(values: tuple[Value, ...], width: int) -> list[Line]:
    """Return the names and the values as two columns, wrapped to `width` cells."""
    name_width = max((len(value.name) for value in values), default=0)
    rows: list[Line] = []
    for name, new, old in values:
        change = [(f"{old} → ", Tone.TEXT), (new, Tone.TOKEN)] if old else [(new, Tone.TEXT)]
        rows += _wrap([(f"{name:{name_width}}  ", Tone.DIM), *change], width)
    return rows


def _highlight_syntax(code: str) -> list[Line]:
    from pygments.lexers.python import PythonLexer  # noqa: PLC0415 - slow to import
    from pygments.token import string_to_tokentype  # noqa: PLC0415

    tones = {string_to_tokentype(name): tone for name, tone in _SYNTAX_TONES.items()}
    lines: list[Line] = [[]]
    for token, text in PythonLexer(stripnl=False, ensurenl=False, tabsize=4).get_tokens(code):
        tone = next((tone for kind, tone in tones.items() if token in kind), Tone.TEXT)
        first, *others = text.split("\n")
        lines[-1].append((first, tone))
        lines += ([(part, tone)] for part in others)
    return lines


def _wrap(line: Line, width: int) -> Iterator[Line]:
    """Wrap a line of code after spaces and opening brackets, with a hanging indent."""
    code = "".join(text for text, _ in line)
    code_indent = len(code) - len(code.lstrip())
    indent = " " * min(code_indent + _HANGING_INDENT, width // 2)
    row: Line = []
    for word in _split_words(line):
        is_too_long = measure_line(_strip_last_space(row + word)) > width
        has_code = any(text.strip() for text, _ in row)
        if is_too_long and has_code:
            yield _strip_last_space(row)
            row = [(indent, Tone.TEXT)]
        row += word
    yield row


def _strip_last_space(line: Line) -> Line:
    last_text, _ = line[-1]
    return line[:-1] if last_text == " " else line


def _split_words(line: Line) -> Iterator[Line]:
    word: Line = []
    for text, tone in line:
        for part in re.findall(r"[^ ]+| ", text):
            word.append((part, tone))
            if part in (" ", "(", "["):
                yield word
                word = []
    if word:
        yield word
