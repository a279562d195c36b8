"""The labels for nodes that all views share."""

from collections.abc import Collection

from totemviz.model.state.cluster import ClusterState

MAX_LISTED_NODES = 8


def format_node_set(state: ClusterState, nodeids: Collection[int]) -> str:
    """Format a set of nodes compactly, as in `ABC`, `1 2 4` for nodes without letters, `12 nodes`, or `none`."""
    if not nodeids:
        return "none"
    if len(nodeids) > MAX_LISTED_NODES:
        return f"{len(nodeids)} nodes"
    labels = [get_short_label(state, nodeid) for nodeid in sorted(nodeids)]
    are_letters = all(label.isalpha() and len(label) == 1 for label in labels)
    separator = "" if are_letters else " "
    return separator.join(labels)


def get_short_label(state: ClusterState, nodeid: int) -> str:
    """Return the letter of a node or, if it has none, its node ID."""
    node = state.nodes.get(nodeid)
    if node is None or state.is_recorded:  # A recorded node's label can be long.
        return str(nodeid)
    return node.info.letter or str(nodeid)
