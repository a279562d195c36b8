"""Graph operations on dominoes. They import networkx on first use, because that takes about 100 ms."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from totemviz.analysis.history.dominoes import Domino

if TYPE_CHECKING:
    import networkx as nx


def _build_graph(dominoes: Iterable[Domino]) -> nx.DiGraph:
    """Return the graph of some dominoes and everything that led to them, with edges from cause to effect."""
    import networkx as nx  # noqa: PLC0415

    graph, pending = nx.DiGraph(), list(dominoes)
    graph.add_nodes_from(pending)
    while pending:
        effect = pending.pop()
        pending += [cause for cause in effect.causes if cause not in graph]
        graph.add_edges_from((cause, effect) for cause in effect.causes)
    return graph


def trace_ancestors(domino: Domino) -> list[Domino]:
    """Return all direct and indirect causes of a domino (a step of an incident), followed by the domino itself.

    Every cause comes before its effects.
    """
    import networkx as nx  # noqa: PLC0415

    return list(nx.lexicographical_topological_sort(_build_graph([domino]), key=lambda other: other.order))


def find_nearest_causes(dominoes: list[Domino]) -> dict[Domino, list[Domino]]:
    """Map each of the given dominoes (steps of an incident) to its nearest causes among them, sorted by time.

    If a cause isn't in the list, its own causes take its place. Indirect causes are omitted, so if A led to B and B led
    to C, C maps only to B.
    """
    if not any(domino.causes for domino in dominoes):
        return {domino: [] for domino in dominoes}
    import networkx as nx  # noqa: PLC0415

    graph, shown = _build_graph(dominoes), nx.DiGraph()
    shown.add_nodes_from(dominoes)
    shown.add_edges_from(
        (cause, effect) for effect in dominoes for cause in nx.ancestors(graph, effect) if cause in shown
    )
    reduced = nx.transitive_reduction(shown)
    return {domino: sorted(reduced.predecessors(domino), key=lambda cause: cause.order) for domino in dominoes}
