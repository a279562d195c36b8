"""Finding and joining the lines of a JSON record that is indented, wrapped, or quoted."""

import re
from collections.abc import Iterable, Iterator

from totemviz.recording.logs.line_reader import is_separator
from totemviz.recording.logs.line_window import LineWindow
from totemviz.recording.logs.lookup import split_line
from totemviz.recording.logs.wrapped_lines import (
    find_common_quote,
    join_pieces,
    list_nearby_lines,
    might_be_terminal_rows,
)

JSON_START = re.compile(r"\x1e?(?:data: |(?i:\[code[^]]*\]))?[\s>\[]{0,200}(?=\{\s*(?:\"|$))")
"""What precedes an object, which can be in an array. `journalctl -o json-seq` and `-o json-sse` add the prefixes."""


def iter_json_lines(first_line: str, window: LineWindow) -> Iterator[str]:
    """Yield the window's current line, and the lines up to the next record or the next line of plain text."""
    yield first_line
    for line in window.list_next():
        is_next_record = JSON_START.match(line) and _measure_indent(line) <= _measure_indent(first_line)
        header = split_line(line)
        is_log_line = header.pid and (header.stamp or header.process)  # `Members[2]: 1 2` also seems to have a PID.
        if not line or is_next_record or is_separator(line) or is_log_line:
            return
        yield line


def might_end_json(line: str) -> bool:
    """Return whether a line ends as an object or an array does."""
    return line.rstrip(", \t").endswith(("}", "]"))


def list_json_joins(lines: list[str], window: LineWindow) -> list[str]:
    """Return the ways to undo the wrapping of the window's current record, starting with the most likely."""
    if len(lines) == 1:
        return lines
    quote = find_common_quote(lines)
    pieces = [line.removeprefix(quote) for line in lines]
    # One record has too few line breaks to show how it was wrapped, so also use the nearby records.
    broken = [*lines[:-1], *_iter_broken_lines(list_nearby_lines(window))]
    lengths = [len(line.removeprefix(quote)) for line in broken]
    widths = [max(lengths), None] if might_be_terminal_rows(lengths) else [None]
    return [join_pieces(pieces, width) for width in widths]


def _iter_broken_lines(lines: Iterable[str]) -> Iterator[str]:
    """Yield each line of a JSON record that continues on the next line."""
    is_in_record = False
    for line in lines:
        is_in_record = is_in_record or JSON_START.match(line) is not None
        if might_end_json(line):
            is_in_record = False
        elif is_in_record:
            yield line


def _measure_indent(line: str) -> int:
    return len(line) - len(line.lstrip())
