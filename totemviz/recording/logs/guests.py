"""Finds the outages of guests that HA recovers on another node or restarts after a reboot."""

from collections.abc import Iterator, Mapping

from totemviz.events.events import WORLD, NodeFenced
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem.effects import Log
from totemviz.recording.logs.logged_event import LoggedEvent
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

_RECOVERY_NS = 300 * SECOND
"""The maximum time from a node's reset to the resulting recovery, and from that recovery to the guest's start."""


def find_guest_outages(events: list[LoggedEvent], ids: Mapping[str, int]) -> Iterator[LoggedEvent]:
    """Yield the start of each recovered guest's outage. If no log shows its end, the guest then becomes unknown.

    Args:
        events: The events of all logs, in time order.
        ids: The node IDs, by host name.
    """
    resets: dict[int, LoggedEvent] = {}  # The latest watchdog reset of each node.
    missed: dict[int, LoggedEvent] = {}  # HA's latest report that each node is missing.
    recoveries: dict[str, LoggedEvent] = {}  # The recovery event of each guest that hasn't restarted yet.
    for event in events:
        line = event.line
        if isinstance(event.body, NodeFenced):
            resets[event.node] = event
        if line is None or not isinstance(event.body, Log):
            continue
        guest = line.values.get("guest", "")
        if guest in recoveries and event.time_ns - recoveries[guest].time_ns > _RECOVERY_NS:
            yield from _mark_unknown(guest, recoveries.pop(guest))
        match line.event:
            case LogEvent.HOST_MISSED:
                missed[ids[line.values["host"]]] = event
            case LogEvent.GUEST_RECOVERED:
                node = ids[line.values["host"]]
                recoveries[guest] = event
                yield from _begin_outage(guest, node, event, resets.get(node), missed.get(node))
                moved = Status(Part.GUEST, State.GUEST_REASSIGNED, guest, (node,), detail=line.values["target"])
                yield LoggedEvent(event.time_ns, WORLD, moved, line)
            case LogEvent.GUEST_STARTED:
                recoveries.pop(guest, None)
    for guest, recovery in recoveries.items():
        yield from _mark_unknown(guest, recovery)


def find_guest_restarts(events: list[LoggedEvent]) -> Iterator[LoggedEvent]:
    """Yield an outage start for each guest that ran on the same node before and after a reboot (`Rule.RESTART`)."""
    failures: dict[int, LoggedEvent] = {}  # The latest reset or restart of each node.
    starts: dict[str, LoggedEvent] = {}  # The start of each guest that is assumed to be running.
    for event in events:
        # `date_restarts` moved this restart from the node's last line to the time when its peers lost contact.
        is_dated_restart = event.state is State.RESTARTED and event.line and event.time_ns > event.line.time_ns
        if is_dated_restart or isinstance(event.body, NodeFenced):
            failures[event.node] = event
        if event.line is None or not isinstance(event.body, Log):
            continue
        guest = event.line.values.get("guest", "")
        # Any other line about the guest might mean that the guest has stopped or moved.
        previous_start = starts.pop(guest, None)
        if event.line.event is not LogEvent.GUEST_STARTED:
            continue
        starts[guest] = event
        failure = failures.get(event.node)
        if failure is None or previous_start is None:
            continue
        was_running_there = previous_start.node == event.node and previous_start.time_ns < failure.time_ns
        if was_running_there:
            down = Status(Part.GUEST, State.GUEST_DOWN, guest, peers=(event.node,))
            yield LoggedEvent(failure.time_ns, WORLD, down, rule=Rule.RESTART)


def _begin_outage(
    guest: str, node: int, recovery: LoggedEvent, reset: LoggedEvent | None, missed: LoggedEvent | None
) -> Iterator[LoggedEvent]:
    """Yield the event that starts a guest's outage.

    The guest counts as down if its node was reset. If the node was only unreachable, the guest counts as stranded,
    because it might still be running.
    """
    for start, state in ((reset, State.GUEST_DOWN), (missed, State.GUEST_STRANDED)):
        if start is not None and recovery.time_ns - start.time_ns <= _RECOVERY_NS:
            yield LoggedEvent(start.time_ns, WORLD, Status(Part.GUEST, state, guest, (node,)), rule=start.rule)
            return


def _mark_unknown(guest: str, recovery: LoggedEvent) -> Iterator[LoggedEvent]:
    """Yield the events that mark a guest as unknown after its recovery, because no log shows when it started."""
    # After the recovery, the guest is no longer stranded.
    yield LoggedEvent(recovery.time_ns, WORLD, Status(Part.GUEST, State.INACTIVE, guest), ends=(State.GUEST_STRANDED,))
    yield LoggedEvent(recovery.time_ns, WORLD, Status(Part.GUEST, State.UNKNOWN, guest))
