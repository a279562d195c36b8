"""The events that logs show, before they have a place in a timeline."""

import msgspec

from totemviz.events.events import Body
from totemviz.events.status import State, Status
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.rules import Rule

UNEXPLAINED_STATES = (State.OK, State.UNKNOWN)
"""The value of `ends` for an inferred fault, which must not replace an explicitly logged fault."""


class LoggedEvent(msgspec.Struct, frozen=True, gc=False):
    """An event that a log states or implies.

    Attributes:
        time_ns: The local time since 1970.
        node: The ID of the node that the event applies to, or `WORLD`.
        body: What happened.
        line: The log line that shows the event, if any.
        rule: The rule by which the event was inferred, or None if the line states it.
        ends: The states that this status can end. In any other state, the status is ignored. If `ends` is empty, the
            status always applies.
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
