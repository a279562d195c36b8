"""The countdown to the reset of a node, from the timer that its watchdog reports."""

from totemviz.events.status import Part, State
from totemviz.model.spans.spans import SpanLog
from totemviz.protocols.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.units import SECOND

_RESET_DELAYS_NS = {
    State.WATCHDOG_OVERDUE: RESET_AFTER_EXPIRY_S * SECOND,
    State.WATCHDOG_UNATTENDED: 0,
    State.WATCHDOG_EXPIRED: 0,
}
"""The time from the reported deadline to the reset, for each state in which a watchdog is counting down."""


def measure_time_to_reset_ns(spans: SpanLog, nodeid: int, now_ns: int) -> int | None:
    """Return how long a node has left unless its watchdog is updated, or None if no countdown is running."""
    span = spans.get_current(nodeid, Part.WATCHDOG)
    if span is None or span.state not in _RESET_DELAYS_NS:
        return None
    if span.status.deadline_ns is None:  # A log might not show the deadline.
        return None
    reset_ns = span.status.deadline_ns + _RESET_DELAYS_NS[span.state]
    return max(0, reset_ns - now_ns)
