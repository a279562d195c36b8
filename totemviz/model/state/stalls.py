"""Whether corosync or pmxcfs is unable to run, according to the spans."""

from __future__ import annotations

from totemviz.events.status import Part, State
from totemviz.model.state.spans import Span, SpanLog

_STALLED_STATES = frozenset(
    {
        State.FROZEN,
        State.SILENT,
        State.COROSYNC_BLOCKED,
        State.COROSYNC_PAUSED,
        State.PMXCFS_BLOCKED,
        State.PMXCFS_PAUSED,
    }
)


def find_stall(spans: SpanLog, nodeid: int, *daemons: Part) -> Span | None:
    """Return the span in which a node is frozen, or one of its `daemons` is blocked, paused, or silent, if any."""
    for part in (Part.HOST, *daemons):
        span = spans.get_current(nodeid, part)
        if span is not None and span.state in _STALLED_STATES:
            return span
    return None
