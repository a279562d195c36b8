"""Moves the cursor of a recording across traffic that has no steps, without examining the state after each event."""

from __future__ import annotations

from totemviz.events.events import Body, DatagramDropped, DatagramReceived, DatagramSent
from totemviz.model.steps.recorded_stages import awaits_delivery, is_repair_failing
from totemviz.model.steps.stages import VISIT_STAGE_TYPES
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.session.session import Session

MAX_SKIPPED_EVENTS = 2000
"""The maximum number of events to skip in one call, so that the user can interrupt a move."""


def skip_folded_visits(session: Session, until_ns: int) -> None:
    """Move the cursor past consecutive token visits that have no steps, but not past the virtual time `until_ns`.

    The cursor must be at the start of a visit. It stops just before the last visit, because that visit might have
    steps. The skipped visits are counted in `session.trips`.
    """
    state = session.cursor.state
    visit = state.visit
    if session.breakpoints or visit is None or state.nodes[visit.node].state != OPERATIONAL:
        return
    is_awaiting = awaits_delivery(state, session.selection)
    if is_awaiting and not is_repair_failing(state):
        return
    first = session.cursor.position + 1
    end = min(first + MAX_SKIPPED_EVENTS, len(session.timeline))
    until_ns = session.selection.find_notable_ns(state.time_ns, min(until_ns, session.timeline[end - 1].time_ns))
    arrivals = []
    for event in session.timeline.iter_range(first, end):
        if event.time_ns >= until_ns or not _is_traffic(event.body):
            break
        if type(event.body) is TokenReceived:
            if is_awaiting and event.body.aru != visit.received.aru:
                break
            arrivals.append(event)
    for arrival in arrivals[:-1]:
        session.trips.count_visit(arrival.node)
    if arrivals:
        session.cursor.move_to(arrivals[-1].id - 1)


def _is_traffic(body: Body) -> bool:
    if isinstance(body, DatagramSent | DatagramReceived):
        return body.kind in ("orf_token", "mcast")
    return isinstance(body, VISIT_STAGE_TYPES) or (isinstance(body, DatagramDropped) and body.kind == "mcast")
