"""Describes a stalled membership change, which also blocks the healthy nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from totemviz.events.status import State
from totemviz.formatting import format_duration
from totemviz.model.narration.clauses import Phraser
from totemviz.model.state.spans import Span
from totemviz.units import SECOND

_CHANGING = (State.FORMING, State.TOKEN_TIMEOUT, State.SERVICES_SYNCING)


def describe_stall(spans: Sequence[Span], phraser: Phraser) -> str:
    """Return a sentence about the longest stall in the spans of an incident, or "" if there is none."""
    if waits := list(iter_waits(spans, phraser.now_ns)):
        longest_ns, _, since_ns = max(waits)
        waits_ns = {node: wait_ns for wait_ns, node, _ in waits if longest_ns - wait_ns < SECOND}
        nodes = phraser.name_nodes(waits_ns)
        wait = format_duration(min(waits_ns.values()))
        stops = [span for span in spans if span.state is State.COROSYNC_DOWN and abs(span.start_ns - since_ns) < SECOND]
        change = "A membership change"
        if stops:
            change = phraser.fill("The stop of corosync on {who} began a membership change that", stops)
        return f"{change} stalled, so {nodes} couldn't send for at least {wait} (inferred)."
    return ""


def iter_waits(spans: Sequence[Span], now_ns: int) -> Iterator[tuple[int, int, int]]:
    """Yield (duration, node ID, start) for each membership change with a stalled synchronization or a lost token."""
    waited_ns: dict[int | None, int] = {}
    for span in spans:
        if span.state not in _CHANGING:
            continue
        wait_ns = waited_ns[span.end_id] = waited_ns.get(span.id, 0) + span.get_duration_ns(now_ns)
        has_lost_token = span.state is State.TOKEN_TIMEOUT and span.id in waited_ns
        if has_lost_token or span.state is State.SERVICES_SYNCING:
            yield wait_ns, span.node, (span.end_ns or now_ns) - wait_ns
