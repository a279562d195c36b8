"""Matching of a message whose end is missing against the start of a pattern."""

import re
from enum import Enum, auto
from typing import NamedTuple

from totemviz.events.logcatalog.rows import FIELD_PATTERNS, PLACEHOLDER

_DELIMITER_LENGTH = 3
"""A field is assumed to end where this many characters of the next literal appear."""


class Ending(Enum):
    """The place in a pattern at which the start of a message ends."""

    IN_LITERAL = auto()
    """In the literal text, or at its end."""
    IN_VALUE = auto()
    """In a field that has taken at most one word."""
    IN_OTHER_TEXT = auto()
    """In a field that has taken several words, which might be the rest of a different message."""


class StartMatch(NamedTuple):
    """What the start of a message has in common with a pattern.

    Attributes:
        values: The named values that are whole.
        literal_length: The number of characters that matched literal text.
        lacks_values: Whether a named value is missing or might be incomplete.
        ending: Where in the pattern the text ends.
    """

    values: dict[str, str]
    literal_length: int
    lacks_values: bool
    ending: Ending


def match_start(pattern: str, text: str) -> StartMatch | None:
    """Return what `text` has in common with a pattern, or None if no message of that pattern begins with `text`."""
    first_literal, *parts = PLACEHOLDER.split(pattern)
    if not text.startswith(first_literal[: len(text)]):
        return None
    literal_length = min(len(text), len(first_literal))
    ending = _classify_ending("", literal_length)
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
            has_words_after_value = value is not None and " " in rest[value.end() :]
            if has_other_literal or has_words_after_value:
                return None
            ending = _classify_ending(rest, 0)
            rest = ""
            break
        if name:
            if value is None or value.end() != end:
                return None
            values[name] = value.group()
        matched_length = min(len(literal), len(rest) - end)
        literal_length += matched_length
        ending = _classify_ending(rest[:end], matched_length)
        rest = rest[end + len(literal) :]
    lacks_values = any(name and name not in values for name in names)
    return None if rest else StartMatch(values, literal_length, lacks_values, ending)


def _classify_ending(field: str, matched_length: int) -> Ending:
    """Return where a text ends, given its last field and how much of the following literal it has."""
    if matched_length < _DELIMITER_LENGTH:
        return Ending.IN_OTHER_TEXT if " " in field else Ending.IN_VALUE
    return Ending.IN_LITERAL


def _find_literal(literal: str, text: str, start: int) -> int | None:
    """Return the first index from `start` at which a literal begins, even if `text` ends before it does, or None."""
    if literal and literal in text[start:]:
        return text.index(literal, start)
    for length in range(min(len(literal), len(text) - start), 0, -1):
        if text.endswith(literal[:length]):
            return len(text) - length
    return None
