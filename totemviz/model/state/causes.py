"""The graph of causes between spans, and the chain of things that a part is waiting for.

States and timers are reported, so they are facts. The edges come from a table of possible causes, so they are only
likely if there are several faults.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from totemviz.model.state.spans import Span, SpanLog


@cache
def import_networkx() -> Any:
    """Return the `networkx` module."""
    import networkx  # noqa: PLC0415 - The import is slow, and a healthy cluster doesn't need it.

    return networkx


class CauseGraph:
    """The causes of the spans that a log has when the graph is created.

    Attributes:
        graph: A `networkx.DiGraph` of span IDs, with an edge from each cause to its effect. It has no cycles, because a
            cause always has a lower ID.
    """

    def __init__(self, spans: SpanLog) -> None:
        self._spans = spans
        self._nx = import_networkx()
        self.graph = self._nx.DiGraph()
        for span in spans:
            if not span.is_neutral:
                self.graph.add_node(span.id)
                self.graph.add_edges_from((cause, span.id) for cause in span.causes)

    def list_ancestors(self, span: Span) -> list[Span]:
        """Return all spans that lie between `span` and its roots, including the roots, oldest first."""
        ancestors = (self._spans[span_id] for span_id in sorted(self._nx.ancestors(self.graph, span.id)))
        return list(filter(span.shares_root_with, ancestors))


def trace_wait(spans: SpanLog, span: Span, now_ns: int) -> list[Span]:
    """Return the open spans that keep `span` in its state at `now_ns`, from the nearest to the most remote.

    This can differ from what began the span, because a later fault can prolong a wait.
    """
    chain = [span]
    while True:
        causes = spans.find_causes(chain[-1], now_ns + 1)
        unseen = [cause for cause in causes if cause not in chain]
        if not unseen:
            return chain[1:]
        chain.append(unseen[0])
