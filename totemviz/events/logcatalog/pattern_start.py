"""Matching of a message whose end is missing against the start of a pattern."""

import re
from typing import NamedTuple

from totemviz.events.logcatalog.rows import FIELD_PATTERNS, PLACEHOLDER

_DELIMITER_LENGTH = 3
"""A field is assumed to end where this many characters of the next literal appear."""


class StartMatch(NamedTuple):
    """What the start of a message has in common with a pattern.

    Attributes:
        values: The named values that are whole.
        literal_length: The number of characters that matched literal text.
        lacks_values: Whether a named value is missing or might be incomplete.
        ends_in_literal: Whether the text ends with literal text, and not in a field, which would match anything.
    """

    values: dict[str, str]
    literal_length: int
    lacks_values: bool
    ends_in_literal: bool


def match_start(pattern: str, text: str) -> StartMatch | None:
    """Return what `text` has in common with a pattern, or None if no message of that pattern begins with `text`."""
    first_literal, *parts = PLACEHOLDER.split(pattern)
    if not text.startswith(first_literal[: len(text)]):
        return None
    literal_length = min(len(text), len(first_literal))
    last_length = literal_length
    rest = text[literal_length:]
    names = parts[::2]
    values = {}
    for name, literal in zip(names, parts[1::2], strict=True):
        if not rest:
            break
        value = re.match(FIELD_PATTERNS[name], rest) if name else None
        end = _find_literal(literal, rest, value.end() if value else 0)
        if end is None:  # The text ends inside this field.
            has_other_literal = bool(literal) and literal[:_DELIMITER_LENGTH] in rest
            if has_other_literal:
                return None
            rest = ""
            last_length = 0
            break
        if name:
            if value is None or value.end() != end:
                return None
            values[name] = value.group()
        last_length = min(len(literal), len(rest) - end)
        literal_length += last_length
        rest = rest[end + len(literal) :]
    lacks_values = any(name and name not in values for name in names)
    return None if rest else StartMatch(values, literal_length, lacks_values, last_length >= _DELIMITER_LENGTH)


def _find_literal(literal: str, text: str, start: int) -> int | None:
    """Return the first index from `start` at which a literal begins, even if `text` ends before it does, or None."""
    if literal and literal in text[start:]:
        return text.index(literal, start)
    for length in range(min(len(literal), len(text) - start), 0, -1):
        if text.endswith(literal[:length]):
            return len(text) - length
    return None
