"""State lanes, which record the state of one component over time."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, field
from enum import Enum, IntEnum, auto

from totemviz.state.facts import UNKNOWN_FACT, Fact

BEGINNING_NS = -(2**62)
"""The time of the first entry of every lane, which is before any event."""


_MAX_CANDIDATES = 16
"""The number of equally severe problems that are compared for one column, which keeps a redraw fast in a long run."""


class LaneSeverity(IntEnum):
    """How bad the state of a component is. The members compare from the least to the most severe.

    Attributes:
        UNKNOWN: The run doesn't show the state.
        INACTIVE: The component isn't in use, such as a disarmed watchdog or the disk of a node that is offline.
        HEALTHY: The component works normally.
        OFFLINE: The host, process, or guest has stopped.
        WARNING: The component is degraded or changing, such as a slow disk.
        FAULT: The component has failed, such as a hung disk.
    """

    UNKNOWN = auto()
    INACTIVE = auto()
    HEALTHY = auto()
    OFFLINE = auto()
    WARNING = auto()
    FAULT = auto()


class SpecialLaneState(Enum):
    """A tag that identifies a special `LaneState`, so that code doesn't have to compare its labels.

    Attributes:
        NONE: An ordinary state.
        HOST_OFFLINE: The component's node is powered off or fenced.
        BLOCKED: The process is paused or waits for the disk, or the disk doesn't respond.
        CONNECTING: pmxcfs is running, but hasn't connected to corosync since it started.
        COUNTDOWN: The watchdog isn't being updated, and is counting down.
        FORMING: A new membership is forming.
        RUNNING: The guest is running.
        MIXED: The nodes that share a row are in different states.
    """

    NONE = auto()
    HOST_OFFLINE = auto()
    BLOCKED = auto()
    CONNECTING = auto()
    COUNTDOWN = auto()
    FORMING = auto()
    RUNNING = auto()
    MIXED = auto()


@dataclass(frozen=True, slots=True)
class LaneState:
    """A state of a component, such as a disk that hangs, which the Timeline view draws as a bar.

    Attributes:
        severity: How bad the state is, which determines the color.
        labels: Alternative descriptions, from the longest to the shortest. The view shows the first one that fits.
            They have no effect on whether two states are equal.
        mark: A tag for states that need special treatment.
        inferred: Whether a recording only implies the state.
        fact: The status and those of its details that the labels describe, or None if the state isn't one fact.
        has_explanation: Whether all labels but the shortest end with an explanation, so that no text can follow them.
    """

    severity: LaneSeverity
    labels: tuple[str, ...] = field(default=(), compare=False)
    mark: SpecialLaneState = SpecialLaneState.NONE
    inferred: bool = False
    fact: Fact | None = None
    has_explanation: bool = field(default=False, compare=False)

    @property
    def is_problem(self) -> bool:
        return self.severity > LaneSeverity.HEALTHY

    @property
    def is_line(self) -> bool:
        """Whether the component is active and has no problem, which the Timeline view draws as a line."""
        return self.severity is LaneSeverity.HEALTHY or self.mark is SpecialLaneState.CONNECTING


UNKNOWN_STATE = LaneState(LaneSeverity.UNKNOWN, fact=UNKNOWN_FACT)


class Lane:
    """The states of one component, such as a node's disk, over time.

    A new lane has only `UNKNOWN_STATE`. Call `append` for each change, and `get_state` to look up a time.

    Attributes:
        times_ns: The virtual time at which each state began, in ascending order.
        states: The state that began at each of these times. The first one is always `UNKNOWN_STATE`.
    """

    def __init__(self) -> None:
        self.times_ns = [BEGINNING_NS]
        self.states = [UNKNOWN_STATE]
        self._indexes: dict[LaneSeverity, list[int]] = defaultdict(list)

    @property
    def current(self) -> LaneState:
        return self.states[-1]

    def append(self, time_ns: int, state: LaneState) -> None:
        """Record that the component is in `state` from the virtual time `time_ns` on.

        If `time_ns` isn't later than the latest change, `state` replaces the state of that change. Repeating the
        current state changes nothing.
        """
        if time_ns <= self.times_ns[-1]:
            self._indexes[self.states.pop().severity].pop()
            time_ns = self.times_ns.pop()
        if state != self.states[-1]:
            self._indexes[state.severity].append(len(self.states))
            self.times_ns.append(time_ns)
            self.states.append(state)

    def find_index(self, time_ns: int) -> int:
        """Return the index in `states` of the state that was in effect at the virtual time `time_ns`."""
        return bisect_right(self.times_ns, time_ns) - 1

    def get_state(self, time_ns: int) -> LaneState:
        return self.states[self.find_index(time_ns)]

    def find_worst_index(self, start_ns: int, end_ns: int) -> int:
        """Return the index in `states` of the state that best represents a period, so that brief problems show.

        This is the most severe problem that began in the period, if it is worse than the state at the end of the
        period, and otherwise that last state. The period includes the virtual time `start_ns` and excludes `end_ns`.
        Of equally severe problems, the longest wins. The result is -1 if the period ends before the first state.
        """
        first, last = bisect_left(self.times_ns, start_ns), bisect_left(self.times_ns, end_ns) - 1
        if first < last:
            for severity in (LaneSeverity.FAULT, LaneSeverity.WARNING, LaneSeverity.OFFLINE):
                indexes = self._indexes[severity]
                position = bisect_left(indexes, first)
                if severity > self.states[last].severity and position < len(indexes) and indexes[position] <= last:
                    candidates = (index for index in indexes[position : position + _MAX_CANDIDATES] if index < last)
                    return max(candidates, key=lambda index: self.times_ns[index + 1] - self.times_ns[index])
        return last
