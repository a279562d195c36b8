"""Matching of log lines against the catalog of known messages. See `rows` for the catalog's format.

A pattern is the wording of a message. It consists of literal text and of placeholders, such as `{}` and `{peer}`.
A test checks that the catalog covers every line that the simulator can print.
"""

import re
from collections.abc import Hashable, Iterable, Mapping
from functools import cache, lru_cache
from typing import NamedTuple

from totemviz.events.logcatalog.pattern_start import Ending, StartMatch, match_start
from totemviz.events.logcatalog.rows import ANY_PROGRAM, FIELD_PATTERNS, PLACEHOLDER, LogEvent, Message, load_messages
from totemviz.protocols.totem.effects import Log

COROSYNC = "corosync"
PMXCFS = "pmxcfs"
PMXCFS_AND_HA = (PMXCFS, "pve-ha-crm", "pve-ha-lrm", "watchdog-mux")

_MIN_DISTINCTIVE_LENGTH = 12
"""With less literal text than this, a pattern such as `ERROR: {}` could match a line from any program."""
_MIN_CERTAIN_LENGTH = 32
"""A line that begins with this much literal text of a pattern is no other message."""
_SPACES = re.compile(" {2,}")


class LineMatch(NamedTuple):
    """The catalog's row for a log line.

    Attributes:
        message: The row.
        values: The text that matched each named placeholder.
        literal_length: The number of characters that matched literal text. The more, the more certain the match is.
        lacks_values: Whether the line was cut off before the values that the row's event or statuses need.
    """

    message: Message
    values: Mapping[str, str]
    literal_length: int
    lacks_values: bool = False


class _Pattern(NamedTuple):
    """A wording of a message. Searching a line for `longest_literal` is much faster than matching it."""

    longest_literal: str
    literal_length: int
    text: str
    message: Message


@cache
def list_messages() -> tuple[Message, ...]:
    """Return all rows of the catalog. They are loaded on first use, because a capture doesn't need them."""
    return tuple(load_messages())


@cache
def list_programs() -> frozenset[str]:
    """Return the programs that the catalog has messages for."""
    return frozenset(program for message in list_messages() for program in message.programs) - {ANY_PROGRAM}


def _collapse_spaces(text: str) -> str:
    """Replace each run of spaces with one space, as web pages and mail programs might have done."""
    return _SPACES.sub(" ", text)


@lru_cache(maxsize=256)
def _list_patterns(program: str | None) -> list[_Pattern]:
    """Return the patterns of one program, or of all programs, starting with the most specific."""
    patterns = []
    for message in list_messages():
        if program is None or program in message.programs or ANY_PROGRAM in message.programs:
            for text in map(_collapse_spaces, message.patterns):
                literals = PLACEHOLDER.split(text)[::2]  # Literals alternate with the names of placeholders.
                longest_literal = max(literals, key=len)
                literal_length = sum(map(len, literals))
                patterns.append(_Pattern(longest_literal, literal_length, text, message))
    return sorted(patterns, key=lambda pattern: -pattern.literal_length)


@lru_cache(maxsize=1024)
def _list_candidates(program: str, first_character: str) -> list[_Pattern]:
    """Return the program's patterns that start with this character or with a placeholder."""
    return [pattern for pattern in _list_patterns(program) if pattern.text.startswith((first_character, "{"))]


@cache
def compile_pattern(pattern: str) -> re.Pattern[str]:
    """Compile a pattern. Each field ends at the first match of the next literal, so matching takes linear time."""
    first_literal, *parts = PLACEHOLDER.split(pattern)
    names = parts[::2]
    literals = parts[1::2]
    regex = re.escape(first_literal)
    for number, (name, literal) in enumerate(zip(names, literals, strict=True), start=1):
        value = f"(?P<{name}>{FIELD_PATTERNS[name]})" if name else ".*?"
        field = value + re.escape(literal)
        # An atomic group doesn't backtrack. Only the last field needs to backtrack, to reach the end of the line.
        regex += field if number == len(names) else f"(?>{field})"
    return re.compile(regex, re.DOTALL)


def _match_first(patterns: Iterable[_Pattern], text: str) -> LineMatch | None:
    for pattern in patterns:
        if pattern.longest_literal in text and (match := compile_pattern(pattern.text).fullmatch(text)):
            return LineMatch(pattern.message, match.groupdict(), pattern.literal_length)
    return None


@lru_cache(maxsize=4096)
def match_line(program: str, text: str) -> LineMatch | None:
    """Look up a log message, and return None if it is unknown.

    Args:
        program: The name of the program that wrote the message, such as `corosync` or `pve-ha-lrm`.
        text: The message without its timestamp, host, and tag.
    """
    return _match_first(_list_candidates(program, text[:1]), _collapse_spaces(text))


@lru_cache(maxsize=4096)
def begins_with_finding(program: str, text: str) -> bool:
    """Return whether a text begins with a message that reports an event or a status, whatever follows it."""
    text = _collapse_spaces(text)
    return any(
        pattern.longest_literal in text and compile_pattern(pattern.text).match(text)
        for pattern in _list_candidates(program, text[:1])
        if pattern.literal_length >= _MIN_DISTINCTIVE_LENGTH and _has_finding(pattern.message)
    )


def _has_finding(message: Message) -> bool:
    """Return whether a message states more than that pmxcfs is working."""
    return bool(message.statuses) or message.event not in (None, LogEvent.PMXCFS_PROGRESSED)


def match_bare_message(text: str) -> LineMatch | None:
    """Look up a message that was pasted without the name of its program, and return None if it is unknown."""
    patterns = (pattern for pattern in _list_patterns(None) if pattern.literal_length >= _MIN_DISTINCTIVE_LENGTH)
    return _match_first(patterns, _collapse_spaces(text))


@lru_cache(maxsize=4096)
def match_cut_line(program: str | None, start: str, *, is_known_cut: bool) -> LineMatch | None:
    """Look up a message whose end is missing. Return None if it is unknown, or if the rest could change its meaning.

    Args:
        program: The name of the program that wrote the message, or None if it is unknown.
        start: The text that remains.
        is_known_cut: Whether the line is known to be cut off. If not, it might be a whole message that is unknown.
    """
    start = _collapse_spaces(start)
    patterns = _list_patterns(None) if program is None else _list_candidates(program, start[:1])
    open_ended = (pattern for pattern in patterns if pattern.text.endswith("{}"))
    if program is not None and (match := _match_first(open_ended, start)):
        return match
    candidates = _find_candidates(patterns, start)
    might_be_cut = is_known_cut or any(map(_follows_wording, candidates.values()))
    if not might_be_cut or len({_get_statement(pattern.message) for pattern in candidates}) != 1:
        return None
    incomplete = [pattern for pattern, found in candidates.items() if found.lacks_values]
    # Of the rows that fit equally well, the least specific one says nothing about the missing part.
    ranked = sorted(candidates.items(), key=lambda item: (-item[1].literal_length, item[0].literal_length))
    for pattern, found in ranked:
        # If another wording has a value in the missing part, this one must be true whatever follows.
        if not found.lacks_values and (not incomplete or pattern.text.endswith("{}")):
            return LineMatch(pattern.message, found.values, found.literal_length)
    literal_length = candidates[incomplete[0]].literal_length
    return LineMatch(incomplete[0].message, {}, literal_length, lacks_values=True)


def _follows_wording(found: StartMatch) -> bool:
    """Return whether a line follows a pattern up to its own end, instead of only beginning in the same way."""
    if found.ending is Ending.IN_VALUE:
        return found.literal_length >= _MIN_CERTAIN_LENGTH
    return found.ending is not Ending.IN_OTHER_TEXT


def _find_candidates(patterns: Iterable[_Pattern], start: str) -> dict[_Pattern, StartMatch]:
    """Return the patterns that can begin with `start`, except those that fit much less of it than another does."""
    matches = {pattern: found for pattern in patterns if (found := match_start(pattern.text, start))}
    best_length = max((found.literal_length for found in matches.values()), default=0)
    min_length = max(_MIN_DISTINCTIVE_LENGTH, best_length - _MIN_DISTINCTIVE_LENGTH)
    return {pattern: found for pattern, found in matches.items() if found.literal_length >= min_length}


def _get_statement(message: Message) -> Hashable:
    """Return a key that is equal for the rows that state the same thing."""
    return (message.event, message.statuses) if message.event or message.statuses else message


@cache
def _list_library_literals() -> tuple[str, ...]:
    return tuple(pattern.longest_literal for pattern in _list_patterns(ANY_PROGRAM))


def might_be_library_message(line: str) -> bool:
    """Return whether a line might hold one of the messages that any program can log."""
    for literal in _list_library_literals():  # noqa: SIM110 - runs on every line, and any() is twice as slow
        if literal in line:
            return True
    return False


def identify_process(log: Log) -> str:
    """Return the name of the program that wrote a log line.

    A subsystem that is the name of a known program, such as `pve-ha-lrm`, is returned as is. Any other subsystem means
    `corosync` if it is uppercase, such as `TOTEM`, and otherwise `pmxcfs`.
    """
    if log.subsystem in list_programs():
        return log.subsystem
    return COROSYNC if log.subsystem.isupper() else PMXCFS


def find_message(log: Log) -> Message | None:
    """Return the catalog's row for a log event, or None if the message is unknown."""
    match = match_line(identify_process(log), log.text.rstrip())
    return match.message if match is not None else None
