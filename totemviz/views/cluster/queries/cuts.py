"""Determines where the network is cut, and which nodes are on the same side of a cut."""

from collections.abc import Iterable, Sequence
from itertools import pairwise

from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState

type Cuts = frozenset[tuple[int, int]]
"""The links that drop all packets, as (source node ID, target node ID)."""


def find_cuts(state: ClusterState, problems: Iterable[Span]) -> Cuts:
    """Return the links between nodes that are known to be cut. In a recording, only the `problems` reveal them."""
    if state.is_simulated:
        return frozenset(pair for pair, link in state.cut_links.items() if link.cut)
    cuts = set()
    for span in problems:
        if span.state in (State.ISOLATED, State.CUT, State.CUT_ONE_WAY):
            cuts |= {(span.node, peer) for peer in span.status.peers}
        if span.state in (State.ISOLATED, State.CUT):
            cuts |= {(peer, span.node) for peer in span.status.peers}
    return frozenset(cuts)


def find_sides(cuts: Cuts, nodeids: Iterable[int]) -> dict[int, frozenset[int]]:
    """Map each node to its side of a partition, which is the set of nodes that any working links connect it with."""
    sides = {nodeid: frozenset({nodeid}) for nodeid in nodeids}
    for nodeid in sides:
        peers = (peer for peer in sides if not {(nodeid, peer), (peer, nodeid)} <= cuts)
        side = frozenset().union(*(sides[peer] for peer in peers))
        sides.update(dict.fromkeys(side, side))
    return sides


def find_splits(cuts: Cuts, node_order: Sequence[int]) -> tuple[tuple[int, int], ...]:
    """Return the pairs of adjacent nodes in `node_order` that a network partition separates.

    Interleaved partitions are omitted, because each dividing line would suggest an additional partition.
    """
    if not cuts:
        return ()
    sides = find_sides(cuts, node_order)

    def has_contiguous_side(nodeid: int) -> bool:
        rows = [row for row, other in enumerate(node_order) if other in sides[nodeid]]
        return rows[-1] - rows[0] + 1 == len(rows)

    apart = ((upper, lower) for upper, lower in pairwise(node_order) if lower not in sides[upper])
    return tuple(neighbors for neighbors in apart if any(map(has_contiguous_side, neighbors)))
