"""Joining of the log lines that a terminal or a mail program has wrapped.

A terminal breaks a line at its last column, even inside a word. A mail program breaks it at a space, and drops that
space. The lengths of the nearby lines suggest which happened, if any, and the catalog of known messages decides.
If it can't, as with `Retransmit List: 6` and `7`, the other breaks nearby do, or the line gets a warning.
"""

from collections.abc import Sequence
from enum import Enum, auto
from itertools import pairwise, product, takewhile

from totemviz.events.logcatalog.matcher import list_programs
from totemviz.recording.logs.damaged_lines import Damage, DamagedLines
from totemviz.recording.logs.join_readings import Reading, read_join
from totemviz.recording.logs.line_reader import is_separator
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.lookup import BOOT_MARKERS, split_line

_MIN_WIDTH = 30
_MAX_PIECES = 8
_MAX_MIXED_PIECES = 4
_NEARBY_LINES = 16
_EVIDENCE_LINES = 100
"""How far away a line can be that shows whether a terminal or a mail program has wrapped the log."""
_MAX_NUMBER_LENGTH = 10
_COMPARED_LENGTH = 8
"""If a line begins with the same characters as the previous line, both begin with a timestamp."""
_MAX_SPACES = 3
"""The longest run of spaces in a message. Copying from a terminal drops the spaces at the end of a row."""


class _Wrapper(Enum):
    """What has wrapped a line."""

    TERMINAL = auto()
    MAIL = auto()


class LineJoiner:
    """Joins the wrapped lines of one file.

    Args:
        window: The lines of the file.
        damaged: Where to count the lines that have several meanings, depending on how they are joined.
    """

    def __init__(self, window: LineWindow, damaged: DamagedLines) -> None:
        self._window = window
        self._damaged = damaged
        self._wrappers: dict[int, tuple[int, set[_Wrapper]]] = {}
        """The latest (line number, result) of `_find_wrappers`, by width."""

    def join(self, line: str) -> str:
        """Return the window's current line together with its continuations, if any, and consume them."""
        lines = [line, *self._window.list_next(_MAX_PIECES)]
        pieces = _list_pieces(lines)
        if len(pieces) == 1:
            return line
        quote = find_common_quote(lines)
        nearby = [other.removeprefix(quote) for other in list_nearby_lines(self._window)]
        stamped_lengths = [len(other) for other in nearby if split_line(other).stamp]
        width = max([len(pieces[0]), *stamped_lengths])
        joins = [_guess_from_widths(pieces, nearby, width) if stamped_lengths else (1, pieces[0])]
        for count in range(1, len(pieces) + 1):
            joins += ((count, text) for text in _list_joins(pieces[:count]))
        # Of equally good candidates, the first wins.
        count, best = max(((count, read_join(text)) for count, text in joins), key=lambda pair: pair[1].rating)
        text = self._settle_breaks(pieces[:count], width, best) if count > 1 and best.facts else best.text
        self._window.consume(count - 1)
        return text

    def _settle_breaks(self, pieces: list[str], width: int, best: Reading) -> str:
        """Return the text of a line whose breaks might lie inside numbers or between them. Count it if that is open."""
        if width > len(pieces[0]) + _MAX_NUMBER_LENGTH:  # The nearby lines weren't wrapped together with this one.
            width = max(map(len, pieces))
        readings = {
            wrapper: reading
            for wrapper, reading in _read_as_wrapped(pieces, width).items()
            if reading.is_as_likely_as(best)
        }
        if any(reading.is_well_formed for reading in readings.values()):
            readings = {wrapper: reading for wrapper, reading in readings.items() if reading.is_well_formed}
        if len({reading.facts for reading in readings.values()}) > 1:
            wrappers = self._find_wrappers(width)
            if len(wrappers) == 1:
                return readings[next(iter(wrappers))].text
            self._damaged.add(Damage.AMBIGUOUS_BREAK, self._window.number)
        likeliest = next(iter(readings.values()), best)
        return best.text if likeliest.facts == best.facts else likeliest.text

    def _find_wrappers(self, width: int) -> set[_Wrapper]:
        """Return what has wrapped the surrounding lines at this width, as far as they show it."""
        number, wrappers = self._wrappers.get(width, (-_EVIDENCE_LINES, set()))
        if self._window.number >= number + _EVIDENCE_LINES:
            lines = [*self._window.list_recent(_EVIDENCE_LINES), *self._window.list_next(2 * _EVIDENCE_LINES)]
            wrapped = (_list_pieces(lines[start : start + 1 + _MAX_PIECES]) for start in range(len(lines)))
            wrappers = {wrapper for pieces in wrapped if (wrapper := _identify_wrapper(pieces, width))}
            self._wrappers[width] = self._window.number, wrappers
        return wrappers


def _list_pieces(lines: list[str]) -> list[str]:
    """Return the first line and those that might continue it, without the markers of a quotation."""
    line = lines[0]
    if len(lines) == 1 or lines[1].startswith(line[: len(_find_quote(line)) + _COMPARED_LENGTH]):
        return [line]
    header = split_line(line)
    if not header.stamp and not header.process:
        return [line]
    quote = find_common_quote(lines)
    pieces = [piece.removeprefix(quote) for piece in lines]
    has_stamp = bool(header.stamp)
    continuations = takewhile(lambda pair: _might_continue(*pair, has_stamp=has_stamp), pairwise(pieces))
    return pieces[: 1 + len(list(continuations))]


def _read_as_wrapped(pieces: list[str], width: int) -> dict[_Wrapper, Reading]:
    """Return the reading of a line for each program that can have broken it into these pieces."""
    readings = {}
    if might_be_terminal_rows([width, *map(len, pieces[:-1])]):
        readings[_Wrapper.TERMINAL] = read_join(join_pieces(pieces, width))
    readings[_Wrapper.MAIL] = read_join(join_pieces(pieces, None))
    return readings


def _identify_wrapper(pieces: list[str], width: int) -> _Wrapper | None:
    """Return what has wrapped a line at this width, or None if the line doesn't show that.

    A break inside a word shows too little, because a web page might have dropped the space at the start of a row.
    """
    if len(pieces) == 1 or len(pieces[0]) > width:
        return None
    has_double_space = "  " in pieces[0]  # Otherwise, a web page might have collapsed its runs of spaces.
    if has_double_space and len(pieces[0]) < width - 1 and _is_broken_at_one_space(pieces):
        return _Wrapper.MAIL  # A terminal's row would have had room for the start of the next word.
    if might_be_terminal_rows([width, len(pieces[0])]):
        has_kept_space = pieces[1].startswith(" ") and not pieces[1].startswith("  ")
        return _Wrapper.TERMINAL if has_kept_space and len(pieces[0]) == width else None
    is_continued = read_join(join_pieces(pieces, None)).rating > read_join(pieces[0]).rating
    return _Wrapper.MAIL if is_continued else None


def _is_broken_at_one_space(pieces: list[str]) -> bool:
    """Return whether the catalog has exactly one space between the two words around a line's first break."""
    message = read_join(join_pieces(pieces, None)).message
    words = f"{pieces[0].split()[-1]} {pieces[1].split()[0]}"
    return message is not None and any(words in pattern for pattern in message.patterns)


def list_nearby_lines(window: LineWindow) -> list[str]:
    """Return the current line and those around it, which were probably wrapped in the same way."""
    return [*window.list_recent(_NEARBY_LINES), *window.list_next(_NEARBY_LINES)]


def _list_joins(pieces: list[str]) -> list[str]:
    """Return the ways to join pieces. Some editors put a backslash at each break."""
    unindented = " ".join(piece.strip() for piece in pieces)
    unmarked = "".join(piece.removesuffix("\\") for piece in pieces)
    joins = [unindented, "".join(pieces), unmarked]
    if len(pieces) <= _MAX_MIXED_PIECES:  # Copying drops the spaces at the edges of a terminal's rows.
        joins += map("".join, product(*([piece, f"{piece} "] for piece in pieces[:-1]), pieces[-1:]))
    return list(dict.fromkeys(joins))


def join_pieces(pieces: Sequence[str], terminal_width: int | None) -> str:
    """Join the rows of a terminal with this width, or the lines of a mail if the width is None."""
    if terminal_width is None:
        return " ".join(piece.rstrip() for piece in pieces)
    return "".join(piece.ljust(terminal_width) for piece in pieces).rstrip()


def might_be_terminal_rows(broken_lengths: Sequence[int]) -> bool:
    """Return whether broken lines are so similar in length that they might all have filled a terminal's row."""
    return min(broken_lengths) >= max(broken_lengths) - _MAX_SPACES


def _find_terminal_width(broken_lengths: Sequence[int]) -> int | None:
    """Return the width of the terminal that broke lines at these lengths, or None if they vary, as in a mail."""
    width = max(broken_lengths)
    are_even = might_be_terminal_rows(broken_lengths) and broken_lengths.count(width) > len(broken_lengths) / 2
    return width if are_even else None


def find_common_quote(pieces: Sequence[str]) -> str:
    """Return the markers or the indentation that a quotation has added to each piece of a wrapped line."""
    return min(map(_find_quote, pieces[:2]), key=len)


def _find_quote(line: str) -> str:
    """Return the markers or the indentation with which a line of a quotation begins."""
    return line.removesuffix(line.lstrip("> "))


def _might_continue(previous: str, line: str, *, has_stamp: bool) -> bool:
    if len(previous) < _MIN_WIDTH or not line.strip() or is_separator(line):
        return False
    header = split_line(line)
    if header.stamp_format == "boot" and previous.rstrip().endswith(" kernel:"):
        return True  # Syslog keeps the uptime at the start of the kernel's message.
    start = split_line(previous)
    if start.stamp and not start.process and " " not in start.text and not header.stamp:
        return True  # The line is broken between the names of the host and of the program.
    # A continuation can look like a fragment, as in `[TOTEM ] Retransmit List: 1f`.
    begins_line = header.process in list_programs() and (bool(header.pid) or not has_stamp)
    return not (header.stamp or begins_line or header.text.startswith(BOOT_MARKERS))


def _guess_from_widths(pieces: list[str], nearby: list[str], width: int) -> tuple[int, str]:
    """Return the number of pieces that belong to the line, and their text, judging only by the lengths of lines."""

    def is_broken(line: str, following: str) -> bool:
        next_word = following.lstrip().partition(" ")[0]
        is_full = len(line) <= width < len(line) + 1 + len(next_word)
        is_indented = following[: _MAX_SPACES + 1].isspace()  # The journal indents a message's further lines.
        return is_full and not is_indented and _might_continue(line, following, has_stamp=True)

    broken_lengths = [len(line) for line, following in pairwise(nearby) if is_broken(line, following)]
    # A single break is no evidence, because a comment often follows the longest line.
    if len(broken_lengths) < 2:
        return 1, pieces[0]
    count = 1 + len(list(takewhile(lambda pair: is_broken(*pair), pairwise(pieces))))
    return count, join_pieces(pieces[:count], _find_terminal_width(broken_lengths))
