"""Patterns that select events in lesson files.

An example is `event = "fsync_started", node = 3, where = {process = "pmxcfs"}`.

Each entry in `where` is either a value that the field must equal, or a table of comparisons: `at_least`, `at_most`,
`contains` (an item of a list, or a substring), `is`, and `not`. A field whose name ends in `_ns` accepts a duration
such as `"12s"`.
"""

import operator
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import msgspec

from totemviz.errors import UserError, suggest_names
from totemviz.events.events import BODY_BY_KIND, Event, get_event_fields
from totemviz.units import SignedDuration


def _contains(whole: Any, part: Any) -> bool:
    """Return whether `whole` contains `part`. If `part` is a dict, `whole` must contain all of its items."""
    if isinstance(part, dict):
        return isinstance(whole, dict) and part.items() <= whole.items()
    return whole is not None and part in whole


COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    # A field can be None, such as the result of a write whose host has lost power.
    "at_least": lambda value, limit: value is not None and value >= limit,
    "at_most": lambda value, limit: value is not None and value <= limit,
    "contains": _contains,
    "not": operator.ne,
    "is": operator.eq,
}


class LessonFieldError(UserError):
    """An invalid value in a lesson file or a dial file.

    Args:
        key_path: The TOML keys and array indexes that lead to the value, such as ("steps", "0", "goal").
        message: A sentence that states the problem and the fix, without the file name or the line number.
    """

    def __init__(self, key_path: Sequence[str], message: str) -> None:
        super().__init__(message)
        self.key_path = key_path


class EventPattern(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A description of events by kind, node, and field values.

    Attributes:
        event: The kind of event, such as "fsync_started".
        node: The ID of the node on which the event occurs, or None for any node.
        where: The condition for each field, by field name. It is either the required value, or a table of comparisons
            such as `{"at_least": "12s"}`. The comparisons are `at_least`, `at_most`, `contains`, `is`, and `not`.
    """

    event: str
    node: int | None = None
    where: dict[str, Any] = {}


class _FieldCondition(NamedTuple):
    """A compiled `where` entry. It is met if `compare(the event's attribute, expected)` is true."""

    attribute: str
    compare: Callable[[Any, Any], bool]
    expected: Any


class EventMatcher:
    """A test for events, which is compiled from an `EventPattern`: `EventMatcher(pattern).matches(event)`.

    The constructor raises `LessonFieldError` if the pattern has an unknown event kind, field, or comparison, or a value
    of the wrong type.
    """

    def __init__(self, pattern: EventPattern) -> None:
        if pattern.event not in BODY_BY_KIND:
            hint = suggest_names(BODY_BY_KIND, pattern.event)
            raise LessonFieldError(("event",), f"unknown event {pattern.event!r}; {hint}")
        self.body_type = BODY_BY_KIND[pattern.event]
        self.node = pattern.node
        self.conditions: list[_FieldCondition] = []
        for field, expected in pattern.where.items():
            comparisons = expected if isinstance(expected, dict) else {"is": expected}
            for comparison, value in comparisons.items():
                self.conditions.append(_compile_comparison(pattern.event, field, comparison, value))

    def matches(self, event: Event) -> bool:
        """Return whether an event has the kind, the node, and all field values that the pattern requires."""
        body = event.body
        if type(body) is not self.body_type:
            return False
        if self.node is not None and event.node != self.node:
            return False
        return all(compare(getattr(body, attribute), expected) for attribute, compare, expected in self.conditions)


def _compile_comparison(kind: str, field: str, comparison: str, value: Any) -> _FieldCondition:
    """Validate and compile one `where` entry for a kind of event."""
    fields = get_event_fields(BODY_BY_KIND[kind])
    key_path = ("where", field)
    if field not in fields:
        raise LessonFieldError(key_path, f"{kind} has no field {field!r}. It has {', '.join(fields) or 'no fields'}.")
    if comparison not in COMPARISONS:
        raise LessonFieldError(key_path, f"unknown comparison {comparison!r}; use {', '.join(COMPARISONS)}")
    if comparison != "contains":  # `contains` matches only part of the field, so the types can differ.
        try:
            if field.endswith("_ns") and isinstance(value, str):
                value = int(SignedDuration.parse(value))
            value = msgspec.convert(value, fields[field].type)
        except ValueError as error:
            raise LessonFieldError(key_path, f"{field} can't be {value!r}: {error}") from None
    return _FieldCondition(field, COMPARISONS[comparison], value)
