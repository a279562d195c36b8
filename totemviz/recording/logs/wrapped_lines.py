"""Joining of the log lines that a terminal or a mail program has wrapped.

A terminal breaks a line at its last column, even inside a word. A mail program breaks it at a space, and drops that
space. The lengths of the nearby lines suggest which happened, if any, and the catalog of known messages decides.
"""

from collections.abc import Sequence
from itertools import pairwise, takewhile

from totemviz.events.logcatalog.matcher import PROGRAMS
from totemviz.recording.logs.line_reader import is_separator
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.lookup import BOOT_MARKERS, look_up, split_line

_MIN_WIDTH = 30
_MAX_PIECES = 8
_NEARBY_LINES = 16
_COMPARED_LENGTH = 8
"""If a line begins with the same characters as the previous line, both begin with a timestamp."""
_MAX_SPACES = 3
"""The longest run of spaces in a message. Copying from a terminal drops the spaces at the end of a row."""


def join_wrapped_line(line: str, window: LineWindow) -> str:
    """Return the current line together with its continuations, if any, and consume them."""
    lines = [line, *window.list_next(_MAX_PIECES)]
    if len(lines) == 1 or lines[1].startswith(line[: len(_find_quote(line)) + _COMPARED_LENGTH]):
        return line
    header = split_line(line)
    if not header.stamp and not header.process:
        return line
    quote = find_common_quote(lines)
    pieces = [piece.removeprefix(quote) for piece in lines]
    has_stamp = bool(header.stamp)
    continuations = takewhile(lambda pair: _might_continue(*pair, has_stamp=has_stamp), pairwise(pieces))
    pieces = pieces[: 1 + len(list(continuations))]
    if len(pieces) == 1:
        return line
    nearby = [other.removeprefix(quote) for other in list_nearby_lines(window)]
    candidates = [_guess_from_widths(pieces, nearby)]
    for count in range(1, len(pieces) + 1):
        candidates += ((count, text) for text in _list_joins(pieces[:count]))
    # Of equally good candidates, the first wins.
    count, text = max(candidates, key=lambda candidate: _rate(candidate[1]))
    window.consume(count - 1)
    return text


def list_nearby_lines(window: LineWindow) -> list[str]:
    """Return the current line and those around it, which were probably wrapped in the same way."""
    return [*window.list_recent(_NEARBY_LINES), *window.list_next(_NEARBY_LINES)]


def _list_joins(pieces: list[str]) -> list[str]:
    """Return the ways to join pieces. Some editors put a backslash at each break."""
    unindented = " ".join(piece.strip() for piece in pieces)
    unmarked = "".join(piece.removesuffix("\\") for piece in pieces)
    return list(dict.fromkeys([unindented, "".join(pieces), unmarked]))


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
    # A continuation can look like a fragment, as in `[TOTEM ] Retransmit List: 1f`.
    begins_line = header.process in PROGRAMS and (bool(header.pid) or not has_stamp)
    return not (header.stamp or begins_line or header.text.startswith(BOOT_MARKERS))


def _guess_from_widths(pieces: list[str], nearby: list[str]) -> tuple[int, str]:
    """Return the number of pieces that belong to the line, and their text, judging only by the lengths of lines."""
    stamped = [line for line in nearby if split_line(line).stamp]
    width = max(map(len, [pieces[0], *stamped]))

    def is_broken(line: str, following: str) -> bool:
        next_word = following.lstrip().partition(" ")[0]
        is_full = len(line) <= width < len(line) + 1 + len(next_word)
        is_indented = following[: _MAX_SPACES + 1].isspace()  # The journal indents a message's further lines.
        return is_full and not is_indented and _might_continue(line, following, has_stamp=True)

    broken_lengths = [len(line) for line, following in pairwise(nearby) if is_broken(line, following)]
    # A single break is no evidence, because a comment often follows the longest line.
    if len(broken_lengths) < 2 or not stamped:
        return 1, pieces[0]
    count = 1 + len(list(takewhile(lambda pair: is_broken(*pair), pairwise(pieces))))
    return count, join_pieces(pieces[:count], _find_terminal_width(broken_lengths))


def _rate(line: str) -> tuple[int, bool, int]:
    """Return a sort key that measures how much of a line the catalog recognizes."""
    match = look_up(split_line(line), might_be_pasted=True)
    if match is None:
        return 0, False, 0
    values = match.values
    has_all_ids = "ids" in values and str(len(values["ids"].split())) == values.get("count")
    return match.literal_length, has_all_ids, sum(len(value.replace(" ", "")) for value in values.values())
