"""Short display labels for recorded nodes that have long host names."""

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.events.events import NodeInfo
from totemviz.short_names import shorten_names

MAX_UNLABELED_NAME = 12
"""Nodes get labels only if at least one name is longer than this many characters."""
LABEL_WIDTH = 9


def label_nodes(nodes: Sequence[NodeInfo]) -> tuple[NodeInfo, ...]:
    """Return the nodes with a short form of each long name in `letter`, the field that the views use as a label.

    Reports still use the full names.
    """
    names = [node.name for node in nodes]
    if all(len(name) <= MAX_UNLABELED_NAME for name in names):
        return tuple(nodes)
    labels = shorten_names(names, LABEL_WIDTH)
    if not labels:  # The short forms would be ambiguous.
        return tuple(nodes)
    return tuple(replace(node, letter=labels[node.name]) if len(node.name) > LABEL_WIDTH else node for node in nodes)
