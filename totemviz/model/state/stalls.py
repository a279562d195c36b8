"""Determines from the spans, which record each component's states, whether corosync or pmxcfs is unable to run."""

from __future__ import annotations

from totemviz.events.status import Part
from totemviz.model.state.spans import Span, SpanLog


def find_stall(spans: SpanLog, nodeid: int, *daemons: Part) -> Span | None:
    """Return the span in which a node is frozen or one of its `daemons` is blocked, paused, or silent, if any."""
    for part in (Part.HOST, *daemons):
        span = spans.get_current(nodeid, part)
        if span is not None and span.row.is_stall:
            return span
    return None
