"""The data types for steps and cursor positions."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum, auto
from typing import NamedTuple

from totemviz.events.events import EventId
from totemviz.model.state.spans import Span


class Moment(NamedTuple):
    """A cursor position, consisting of a virtual time and the last applied event. Moments sort in time order."""

    time_ns: int
    event_id: EventId


class StepKind(StrEnum):
    """What happens in a step.

    Attributes:
        ACTION: The user or a script injects a fault or runs a command.
        BEGINS: A part enters a notable state.
        ENDS: A part recovers.
        VISIT: A node completes a stage of a token visit, or resends a lost token.
        QUEUED: The user's test message enters a send queue.
        ARRIVAL: A message arrives, and is delivered or held back.
        PACKET: In a capture, a change to a file is sent or has arrived everywhere.
        WRITE: A write to /etc/pve reaches its next stage.
        MEMBERSHIP: A node enters the next phase of a membership change.
        SYNC: pmxcfs brings an outdated node up to date.
    """

    ACTION = auto()
    BEGINS = auto()
    ENDS = auto()
    VISIT = auto()
    QUEUED = auto()
    ARRIVAL = auto()
    PACKET = auto()
    WRITE = auto()
    MEMBERSHIP = auto()
    SYNC = auto()


@dataclass(frozen=True, slots=True)
class Step:
    """A position at which the cursor stops when the user presses an arrow key.

    Attributes:
        moment: Where the cursor stops.
        kind: What happens.
        spans: For a cascade link, the spans that begin or end, which have the same state. For a stage, this is
            empty, because the event at `moment` gives the node and the part.
        effects: For an action, the spans that describe its direct result, such as a hung disk.
        is_routine: Whether the step is a stage of a token visit in which nothing of interest is sent or missed.
        waited_ns: The time since the previous step if both are cascade links, and otherwise 0.
    """

    moment: Moment
    kind: StepKind
    spans: tuple[Span, ...] = ()
    effects: tuple[Span, ...] = ()
    is_routine: bool = False
    waited_ns: int = 0

    def is_about(self, event_id: EventId) -> bool:
        """Return whether the step shows the action or the status report with this ID."""
        return any(event_id == (span.end_id or span.id) for span in (*self.spans, *self.effects))
