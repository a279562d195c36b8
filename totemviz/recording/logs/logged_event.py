"""The events that logs show, before they have a place in a timeline."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.events.events import Body
from totemviz.events.status import State, Status
from totemviz.recording.logs.parser import LogLine
from totemviz.recording.rules import Rule

UNEXPLAINED_STATES = (State.OK, State.UNKNOWN)
"""The value of `ends` for an inferred fault, which must not replace a fault that a log states."""


class LoggedEvent(NamedTuple):
    """An event that a log states or implies.

    Attributes:
        time_ns: The local time since 1970.
        node: The ID of the node that the event is about, or `WORLD`.
        body: What happened.
        line: The line that shows it, if any.
        rule: The rule by which the event was inferred, or None if the line states it.
        ends: The states that this status can end. It is ignored in any other state. If this is empty, it always counts.
    """

    time_ns: int
    node: int
    body: Body
    line: LogLine | None = None
    rule: Rule | None = None
    ends: tuple[State, ...] = ()

    @property
    def state(self) -> State | None:
        """The reported state, or None if the event isn't a status."""
        return self.body.state if isinstance(self.body, Status) else None
