"""Assigns each faulty link to a node, so that simulations and captures report a fault in the same way."""

from collections.abc import Callable, Collection, Iterable

from totemviz.events.status import Part, State, Status


def blame_links(nodeids: Iterable[int], is_faulty: Callable[[int, int], bool]) -> dict[int, tuple[int, ...]]:
    """Return the peers to which each node has a faulty link. `is_faulty` takes the IDs of a node and a peer.

    Each link is attributed to the node that has more faulty links, or to both nodes in a tie.
    """
    nodeids = list(nodeids)
    faulty_peers = {}
    for node in nodeids:
        faulty_peers[node] = [peer for peer in nodeids if peer != node and is_faulty(node, peer)]

    blamed = {}
    for node, peers in faulty_peers.items():
        blamed[node] = tuple(peer for peer in peers if len(faulty_peers[peer]) <= len(peers))
    return blamed


def classify_cuts(nodeids: Collection[int], cuts: Collection[tuple[int, int]]) -> dict[int, Status]:
    """Return the status of each node that has a cut link.

    `cuts` contains the (source, target) pairs between which all packets are dropped.
    """
    statuses = {}
    blamed = blame_links(nodeids, lambda node, peer: (node, peer) in cuts and (peer, node) in cuts)
    for node, peers in blamed.items():
        one_way_peers = tuple(peer for peer in nodeids if (node, peer) in cuts and (peer, node) not in cuts)
        if peers:
            is_cut_from_all = len(peers) == len(nodeids) - 1
            state = State.ISOLATED if is_cut_from_all else State.CUT
            statuses[node] = Status(Part.NETWORK, state, peers=peers)
        elif one_way_peers:
            statuses[node] = Status(Part.NETWORK, State.CUT_ONE_WAY, peers=one_way_peers)
    return statuses
