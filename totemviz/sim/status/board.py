"""The collection of status reports during a scheduler step, and the base class of their reporters.

A reporter registers listeners, which are called for each event, and readers, which report the status of some parts at
the end of a step. The board records the changes.
"""

from collections import defaultdict
from collections.abc import Callable
from typing import Any, NamedTuple, Protocol

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.sim.host.host import Host, HostEnvironment
from totemviz.sim.net.links import PacketInFlight

type Listener = Callable[[int, Any], None]
"""Called with the node ID and the body of an event, as soon as it has been recorded."""

type Reader = Callable[[int], None]
"""Called with a node ID at the end of a step. It reports the current status of some of the node's parts."""

HOST_EVENTS = (ev.NodeAdded, ev.NodeBooted, ev.BootStalled, ev.NodeFenced, ev.NodePoweredOff)
"""The events that can change every part of a host."""

_PART_ORDER = {part: index for index, part in enumerate(Part)}


class _Report(NamedTuple):
    node: int
    status: Status


class ReportedWorld(HostEnvironment, Protocol):
    """The parts of the simulated world that reporters read. `World` implements this protocol."""

    hosts: dict[int, Host]
    has_ha: bool

    def find_packets_in_flight(self, sent: ev.EventId, target: int, kind: str) -> list[PacketInFlight]:
        """Return the copies of one packet that are on their way to other nodes."""


class StatusBoard:
    """The latest status of every part, and the reports that are waiting for the end of the step.

    Attributes:
        listeners: The functions to notify of each type of event.
        has_updates: Whether `publish` has anything to do.
        event_cause: The cause of the event that the listeners are handling.
    """

    def __init__(self, world: ReportedWorld) -> None:
        self.world = world
        self.listeners: dict[type, list[Listener]] = defaultdict(list)
        self.has_updates = False
        self.event_cause = ev.NO_CAUSE
        self._trigger = ev.NO_CAUSE
        """The first event of this step that led to an update. It becomes the cause of all reports of the step."""
        self._due_readers: dict[tuple[Reader, int], None] = {}
        """The readers to run at the end of this step, each with its node ID, as an ordered set."""
        self._statuses: dict[tuple[int, Part, str], Status] = {}
        """The latest status of each part, by node ID, part, and name."""
        self._reports: list[_Report] = []
        """The reports to record at the end of this step."""

    def listen(self, listener: Listener, *kinds: type) -> None:
        """Call `listener` for each event of the given types."""
        for kind in kinds:
            self.listeners[kind].append(listener)

    def watch_nodes(self, reader: Reader, *kinds: type) -> None:
        """Run `reader` for every node at the start, and for a node whenever it has one of these events."""
        self.listen(lambda node, _: self.refresh(reader, node), *kinds, *HOST_EVENTS)
        for node in self.world.hosts:
            self.refresh(reader, node)

    def watch_cluster(self, reader: Reader, *kinds: type) -> None:
        """Run `reader` for `WORLD` at the start, and whenever one of these events occurs anywhere."""
        self.listen(lambda *_: self.refresh(reader, ev.WORLD), *kinds, *HOST_EVENTS)
        self.refresh(reader, ev.WORLD)

    def notify(self, event: ev.EventId, node: int, cause: ev.EventId, body: ev.Body) -> None:
        """Pass a new event to its listeners."""
        if not self.has_updates:
            self._trigger = event
        self.event_cause = cause
        for listener in self.listeners[type(body)]:
            listener(node, body)
        if not self.has_updates:  # No listener has reacted to the event.
            self._trigger = ev.NO_CAUSE

    def refresh(self, reader: Reader, node: int) -> None:
        """Run `reader` at the end of this step."""
        self._due_readers[reader, node] = None
        self.has_updates = True

    def refresh_after(self, delay_ns: int, reader: Reader, node: int) -> None:
        """Run `reader` after a delay, for a state that can change without an event."""
        self.world.scheduler.after(delay_ns, self.refresh, reader, node)

    def get_state(self, node: int, part: Part, name: str = "") -> State:
        """Return the state that a part has last reported, or `State.INACTIVE` if it hasn't reported yet."""
        status = self._statuses.get((node, part, name))
        return State.INACTIVE if status is None else status.state

    def get_peers(self, node: int, part: Part, name: str = "") -> tuple[int, ...]:
        """Return the peers in a part's latest status. For a guest, the peer is the node that hosts it."""
        status = self._statuses.get((node, part, name))
        return () if status is None else status.peers

    def report(self, node: int, status: Status) -> None:
        """Report the status of a part, unless it is unchanged."""
        key = (node, status.part, status.name)
        if self._statuses.get(key) != status:
            self._statuses[key] = status
            self.report_moment(node, status)

    def report_moment(self, node: int, status: Status) -> None:
        """Report something that has no duration, such as a lost packet."""
        self._reports.append(_Report(node, status))
        self.has_updates = True

    def publish(self) -> None:
        """Run the readers that are due, and record the reports in the order of `Part`, which puts causes first."""
        for reader, node in self._due_readers:
            reader(node)
        self._reports.sort(key=lambda report: _PART_ORDER[report.status.part])
        for node, status in self._reports:
            self.world.record(node, self._trigger, status)
        self._due_readers.clear()
        self._reports.clear()
        self._trigger = ev.NO_CAUSE
        self.has_updates = False


class Reporter:
    """The base class of reporters. A subclass registers its readers and listeners with the board when it is created."""

    def __init__(self, board: StatusBoard) -> None:
        self._board = board
        self._world = board.world
