"""Determines which log lines of a simulation haven't reached their node's system disk.

While a disk is unresponsive, the lines wait in memory. They are written if the disk recovers, and are lost if the node
is reset or turned off first. A disk with I/O errors loses them immediately. A slow disk only delays them, and a full
disk still takes them, because journald allocates 8 MiB at a time (`journal-file.c: FILE_SIZE_INCREASE`). This assumes
that enough of that space is left.
"""

from totemviz.events.events import EventId
from totemviz.events.incremental_index import IncrementalIndex
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem.effects import Log

_UNRESPONSIVE_STATES = (State.DISK_HUNG, State.DISK_STALLED)
_POWERLESS_STATES = (State.FENCED, State.OFF, State.BOOT_STALLED)


class UnwrittenLogs(IncrementalIndex):
    """The `Log` events whose lines aren't on disk at the end of a timeline. Get them from `find_ids`."""

    def _reset(self) -> None:
        self._disk_states: dict[int, State] = {}
        self._waiting: dict[int, list[EventId]] = {}
        """The lines that wait for an unresponsive disk, by node ID."""
        self._lost: set[EventId] = set()

    def find_ids(self, timeline: Timeline) -> frozenset[EventId]:
        """Return the IDs of the events. Only the events that are new since the previous call are read."""
        self.sync(timeline, len(timeline))
        return frozenset(self._lost.union(*self._waiting.values()))

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        for event in timeline.iter_range(first, end):
            if isinstance(event.body, Log):
                self._add_line(event.node, event.id)
            elif isinstance(event.body, Status):
                self._add_status(event.node, event.body)

    def _add_line(self, nodeid: int, event_id: EventId) -> None:
        disk_state = self._disk_states.get(nodeid)
        if disk_state in _UNRESPONSIVE_STATES:
            self._waiting.setdefault(nodeid, []).append(event_id)
        elif disk_state is State.DISK_FAILING:
            self._lost.add(event_id)

    def _add_status(self, nodeid: int, status: Status) -> None:
        if status.part is Part.DISK:
            self._disk_states[nodeid] = status.state
        if status.state in _POWERLESS_STATES or status.state is State.DISK_FAILING:
            self._lost.update(self._waiting.pop(nodeid, ()))
        elif status.part is Part.DISK and status.state not in _UNRESPONSIVE_STATES:
            self._waiting.pop(nodeid, None)
