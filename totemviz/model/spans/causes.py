"""Traces the causes of a span, either back to its roots or through the spans that currently keep it open.

The *roots* of a span are the spans at which its chains of causes begin. A span without a cause is its own root. The
states are known for certain, because the parts report them. The causes are inferred from a table of possible causes, so
they are uncertain if there are several faults.
"""

from totemviz.events.events import EventId
from totemviz.events.status import State
from totemviz.model.spans.periods import collect_roots, select_spans
from totemviz.model.spans.spans import Span, SpanLog


def list_ancestors(spans: SpanLog, span: Span) -> list[Span]:
    """Return the root causes and the intermediate causes of `span`, oldest first."""
    found: set[EventId] = set()
    pending = set(span.causes)
    while pending:
        cause = spans[pending.pop()]
        found.add(cause.id)
        pending |= set(cause.causes) - found
    ancestors = [spans[span_id] for span_id in sorted(found)]
    # An intermediate cause can also stem from other faults, which didn't lead to this span.
    return [ancestor for ancestor in ancestors if span.shares_root_with(ancestor)]


def find_lingering_links(spans: SpanLog) -> dict[EventId, list[Span]]:
    """Map each token loss or timeout to the `knet_down` spans behind it, if its injected stall had ended in time."""
    links = {}
    last_timeout_ns = -1
    for loss in select_spans(spans, State.TOKEN_LOST, State.TOKEN_TIMEOUT):
        ancestors = list_ancestors(spans, loss)
        stalls = [span for span in ancestors if span.row.is_stall and span.causes]
        ended_in_time = all(last_timeout_ns < stall.start_ns < stall.last_change_ns < loss.start_ns for stall in stalls)
        if ended_in_time and collect_roots(stalls) == set(loss.roots):
            links[loss.id] = select_spans(ancestors, State.KNET_DOWN)
        if loss.state is State.TOKEN_TIMEOUT:
            last_timeout_ns = loss.start_ns
    return links


def trace_wait(spans: SpanLog, span: Span, now_ns: int) -> list[Span]:
    """Return the open spans that keep `span` in its state at `now_ns`, from the nearest to the most remote.

    This can differ from what began the span, because a later fault can prolong a wait.
    """
    chain = [span]
    while True:
        causes = spans.find_causes(chain[-1], since_ns=now_ns + 1)  # This excludes the spans that end at `now_ns`.
        next_cause = next((cause for cause in causes if cause not in chain), None)
        if next_cause is None:
            return chain[1:]  # The chain begins with `span` itself.
        chain.append(next_cause)
