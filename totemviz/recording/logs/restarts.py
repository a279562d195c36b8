"""Rule L9 infers when a restarted host went down, which can be long after the last line of a quiet log."""

from __future__ import annotations

from itertools import islice

from totemviz.events.events import NodeBooted
from totemviz.events.status import State, Status
from totemviz.protocols.totem.effects import MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import GatherReason
from totemviz.recording.logs.logged_event import LoggedEvent
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

_MAX_CONSENSUS_NS = 15 * SECOND


def date_restarts(events: list[LoggedEvent]) -> None:
    """Move each restart to the time when another node detected the outage.

    `events` must be sorted by time. The list is modified in place and remains sorted.
    """
    for index, event in enumerate(events):
        if event.state is State.RESTARTED and (noticed_ns := _find_notice_ns(events, index)):
            events[index] = event._replace(time_ns=noticed_ns, rule=Rule.RESTART)
    events.sort(key=lambda event: event.time_ns)


def _find_notice_ns(events: list[LoggedEvent], index: int) -> int | None:
    """Return when the node of `events[index]` was first reported missing.

    Return None if there is no such report before the node boots.
    """
    node = events[index].node
    timeouts_ns = []
    for event in islice(events, index, None):
        match event.body:
            case NodeBooted() if event.node == node:
                break
            case StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
                timeouts_ns.append(event.time_ns)
            case Status(state=State.KNET_DOWN, peers=lost) | MembershipInstalled(left=lost) if node in lost:
                since_ns = event.time_ns - _MAX_CONSENSUS_NS
                return min(time_ns for time_ns in (*timeouts_ns, event.time_ns) if time_ns >= since_ns)
    return None
