"""Describes a stalled membership change, which also blocks the healthy nodes."""

from collections.abc import Sequence

from totemviz.events.status import State
from totemviz.formatting import format_duration
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.outages import list_outages, select_longest
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.units import SECOND


def describe_stall(spans: Sequence[Span], phraser: Phraser) -> str:
    """Return a sentence about the longest stall in the spans of an incident, or "" if there is none."""
    longest_outages = select_longest(outage for outage in list_outages(spans, phraser.now_ns) if outage.has_stalled)
    if not longest_outages:
        return ""
    nodes = phraser.name_nodes({outage.node for outage in longest_outages})
    # The list is sorted, so every node waited at least this long.
    wait = format_duration(longest_outages[-1].duration_ns)
    since_ns = longest_outages[0].start_ns
    stops = [span for span in select_spans(spans, State.COROSYNC_DOWN) if abs(span.start_ns - since_ns) < SECOND]
    change = "A membership change"
    if stops:
        change = phraser.fill("The stop of corosync on {who} began a membership change that", stops)
    return f"{change} stalled, so {nodes} couldn't send for at least {wait} (inferred)."
