"""Patterns over events: ``event = "fsync_started", node = 3, where = {process = "pmxcfs"}``.

A condition in ``where`` is a value (the field equals it) or a table of comparisons: ``at_least``, ``at_most``,
``contains`` (a value in a list, or a word in a text), ``not``. A field whose name ends in ``_ns`` takes a duration
(``"12s"``).
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from typing import Any

import msgspec

from totemviz.errors import UserError, use_one_of
from totemviz.trace.events import BODY_BY_KIND, Event
from totemviz.units import Offset

COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "at_least": operator.ge,
    "at_most": operator.le,
    "contains": operator.contains,
    "not": operator.ne,
    "is": operator.eq,
}


class PatternError(UserError):
    """A pattern that can never be met: ``place`` is the key below the pattern, the message ends with the mend."""

    def __init__(self, place: tuple[str, ...], what: str) -> None:
        super().__init__(what)
        self.place = place


class Pattern(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Which events are meant. ``node`` None: any node."""

    event: str
    node: int | None = None
    where: dict[str, Any] = {}


class Matcher:
    """A compiled pattern. Raises PatternError if no event can ever match."""

    def __init__(self, pattern: Pattern) -> None:
        if pattern.event not in BODY_BY_KIND:
            mend = use_one_of(BODY_BY_KIND, pattern.event)
            raise PatternError(("event",), f"unknown event {pattern.event!r}; {mend}")
        self.body = BODY_BY_KIND[pattern.event]
        self.node = pattern.node
        self.conditions = [
            _condition(pattern.event, field, word, value)
            for field, wanted in pattern.where.items()
            for word, value in (wanted if isinstance(wanted, dict) else {"is": wanted}).items()
        ]

    def matches(self, event: Event) -> bool:
        body = event.body
        if type(body) is not self.body or (self.node is not None and event.node != self.node):
            return False
        return all(compare(getattr(body, field), value) for field, compare, value in self.conditions)


def _condition(event: str, field: str, word: str, value: Any) -> tuple[str, Callable[[Any, Any], bool], Any]:
    """A field, what it is compared by, and with what."""
    types = {info.name: info.type for info in msgspec.structs.fields(BODY_BY_KIND[event])}
    place = ("where", field)
    if field not in types:
        raise PatternError(place, f"{event} has no {field!r}; it has {', '.join(types) or 'no fields'}")
    if word not in COMPARISONS:
        raise PatternError(place, f"unknown comparison {word!r}; use {', '.join(COMPARISONS)}")
    if word != "contains":
        try:
            if field.endswith("_ns") and isinstance(value, str):
                value = int(Offset.parse(value))
            value = msgspec.convert(value, types[field])
        except ValueError as error:
            raise PatternError(place, f"{field} cannot be {value!r}: {error}") from None
    return field, COMPARISONS[word], value
