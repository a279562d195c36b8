"""State lanes, which record the state of one component over time."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from enum import Enum, IntEnum, StrEnum, auto
from typing import NamedTuple

from totemviz.units import MS

BRIEF_NS = 250 * MS
"""A block, a resync, or a membership change that is shorter than this is routine."""

BEGINNING_NS = -(2**62)
"""The time of the first entry of every lane, which is before any event."""


class Component(StrEnum):
    """What a lane is about. The values are the labels of the lanes."""

    NETWORK = "network"
    DISK = "disk"
    PMXCFS = "pmxcfs"
    COROSYNC = "corosync"
    QUORUM = "quorum"
    WATCHDOG = "watchdog"
    HOST = "host"
    MEMBERSHIP = "membership"
    QDEVICE = "QDevice"
    GUEST = "guest"


NODE_COMPONENTS = tuple(Component)[: tuple(Component).index(Component.HOST) + 1]
"""The components that each node has, in display order."""


class LaneKey(NamedTuple):
    """The identity of a lane. `owner` is a node ID, the service ID of a guest, or 0 for the cluster."""

    owner: int | str
    component: Component


MEMBERSHIP_LANE = LaneKey(0, Component.MEMBERSHIP)
QDEVICE_LANE = LaneKey(0, Component.QDEVICE)


class LaneSeverity(IntEnum):
    """How bad a state is. An `INACTIVE` component has no state, for example because its node is offline."""

    UNKNOWN = auto()
    INACTIVE = auto()
    HEALTHY = auto()
    OFFLINE = auto()
    WARNING = auto()
    FAULT = auto()


class SpecialLaneState(Enum):
    """A state that trackers or drawings treat specially."""

    NONE = auto()
    HOST_OFFLINE = auto()
    BLOCKED = auto()
    COUNTDOWN = auto()
    FENCING = auto()
    FORMING = auto()
    RUNNING = auto()


class LaneState(NamedTuple):
    """A state of a component.

    Attributes:
        labels: Descriptions of the state, from the longest to the shortest.
        inferred: Whether a recording only implies the state.
    """

    severity: LaneSeverity
    labels: tuple[str, ...] = ()
    mark: SpecialLaneState = SpecialLaneState.NONE
    inferred: bool = False

    @property
    def is_problem(self) -> bool:
        return self.severity > LaneSeverity.HEALTHY


def make_lane_state(
    severity: LaneSeverity, *labels: str, mark: SpecialLaneState = SpecialLaneState.NONE, inferred: bool = False
) -> LaneState:
    """Return a state with the given labels, from the longest to the shortest."""
    return LaneState(severity, labels, mark, inferred)


UNKNOWN_STATE = LaneState(LaneSeverity.UNKNOWN)
INACTIVE_STATE = LaneState(LaneSeverity.INACTIVE)
HEALTHY_STATES = {
    Component.NETWORK: make_lane_state(LaneSeverity.HEALTHY, "links up"),
    Component.DISK: make_lane_state(LaneSeverity.HEALTHY, "responds"),
    Component.PMXCFS: make_lane_state(LaneSeverity.HEALTHY, "running"),
    Component.COROSYNC: make_lane_state(LaneSeverity.HEALTHY, "running"),
    Component.QUORUM: make_lane_state(LaneSeverity.HEALTHY, "quorate"),
    Component.WATCHDOG: make_lane_state(LaneSeverity.HEALTHY, "armed"),
    Component.HOST: make_lane_state(LaneSeverity.HEALTHY, "online"),
}


class Lane:
    """The states of one component, as a sorted list of changes.

    Attributes:
        times_ns: The time at which each state began.
        states: The states. The first one is always unknown.
    """

    def __init__(self) -> None:
        self.times_ns = [BEGINNING_NS]
        self.states = [UNKNOWN_STATE]
        self._indexes: dict[LaneSeverity, list[int]] = {severity: [] for severity in LaneSeverity}

    @property
    def current(self) -> LaneState:
        return self.states[-1]

    def append(self, time_ns: int, state: LaneState) -> None:
        """Begin a state. A time before the latest change counts as the time of that change."""
        time_ns = max(time_ns, self.times_ns[-1])
        if time_ns == self.times_ns[-1]:
            self.pop()
        if state != self.states[-1]:
            self._indexes[state.severity].append(len(self.states))
            self.times_ns.append(time_ns)
            self.states.append(state)

    def pop(self) -> int:
        """Remove the latest change, and return its time."""
        self._indexes[self.states.pop().severity].pop()
        return self.times_ns.pop()

    def find_index(self, time_ns: int) -> int:
        """Return the index of the state at a time."""
        return bisect_right(self.times_ns, time_ns) - 1

    def get_state(self, time_ns: int) -> LaneState:
        return self.states[self.find_index(time_ns)]

    def find_worst_index(self, start_ns: int, end_ns: int) -> int:
        """Return the index of the state at the end of a period, unless a worse state began within the period."""
        first, last = bisect_left(self.times_ns, start_ns), bisect_left(self.times_ns, end_ns) - 1
        if first < last:
            for severity in (LaneSeverity.FAULT, LaneSeverity.WARNING, LaneSeverity.OFFLINE):
                indexes = self._indexes[severity]
                position = bisect_left(indexes, first)
                if severity > self.states[last].severity and position < len(indexes) and indexes[position] <= last:
                    return indexes[position]
        return last
