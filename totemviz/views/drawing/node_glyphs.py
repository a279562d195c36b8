"""The labels for nodes that all views share."""

from __future__ import annotations

from collections.abc import Collection

from totemviz.model.narration.formatting import format_node_state
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import DaemonState, NodeSnapshot
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Span

MAX_LISTED_NODES = 8


def get_node_letter(node: NodeSnapshot) -> str:
    """Return the letter that labels a node, or its name if it has no letter."""
    return node.info.letter or node.info.name


def format_node_set(state: ClusterState, nodeids: Collection[int]) -> str:
    """Format a set of nodes compactly, as in `ABC`, `1 2 4` for nodes without letters, `12 nodes`, or `none`."""
    if len(nodeids) > MAX_LISTED_NODES:
        return f"{len(nodeids)} nodes"
    labels = [get_short_label(state, nodeid) for nodeid in sorted(nodeids)]
    return ("" if all(label.isalpha() and len(label) == 1 for label in labels) else " ").join(labels) or "none"


def get_short_label(state: ClusterState, nodeid: int) -> str:
    """Return the letter of a node or, if it has none, its node ID."""
    node = state.nodes.get(nodeid)
    letter = "" if node is None or state.is_recorded else node.info.letter  # A recorded node's label can be long.
    return letter or str(nodeid)


def draw_state_name(node: NodeSnapshot) -> Span:
    """Return the (text, tone) of the name of a node's state, which is dimmed if it is operational or unknown."""
    name = format_node_state(node)
    if node.state in (OPERATIONAL, DaemonState.UNKNOWN):
        return name, Tone.DIM
    if node.state in (GATHER, DaemonState.DOWN):
        return name, Tone.PROBLEM
    return name, Tone.TEXT
