"""Moves the cursor of a recording across idle laps, without examining the cluster state after each event."""

from __future__ import annotations

from totemviz.events.events import Body, DatagramReceived, DatagramSent
from totemviz.protocols.totem.effects import MessagesMulticast, RetransmitChecked, TokenPassed, TokenReceived
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.session.session import Session

MAX_SKIPPED_EVENTS = 2000
"""The maximum number of events to skip in one call, so that the user can interrupt a move."""


def skip_idle_visits(session: Session, until_ns: int) -> None:
    """Move the cursor past consecutive idle token visits, but not past the virtual time `until_ns`.

    The cursor stops just before the last visit, because that visit might not be idle. The skipped visits are counted in
    `session.trips`.
    """
    state = session.cursor.state
    visit = state.visit
    is_quiet = state.token.is_live and not state.has_uninferred_deliveries
    if session.breakpoints or not is_quiet or visit is None or state.nodes[visit.node].state != OPERATIONAL:
        return
    first = session.cursor.position + 1
    arrivals = []
    for event in session.timeline.iter_range(first, min(first + MAX_SKIPPED_EVENTS, len(session.timeline))):
        if event.time_ns > until_ns or not _is_idle(event.body):
            break
        if type(event.body) is TokenReceived:
            arrivals.append(event)
    for arrival in arrivals[:-1]:
        session.trips.count_visit(arrival.node)
    if arrivals:
        session.cursor.move_to(arrivals[-1].id - 1)


def _is_idle(body: Body) -> bool:
    match body:
        case DatagramSent() | DatagramReceived():
            return body.kind == "orf_token"
        case TokenReceived() | TokenPassed():
            return body.aru == body.seq and not body.rtr
        case RetransmitChecked():
            return not (body.resent or body.requested or body.missing)
        case MessagesMulticast():
            return not body.count
    return False
