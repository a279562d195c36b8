"""The notice about the token visits that a capture doesn't show."""

from __future__ import annotations

from totemviz.model.narration.formatting import format_nodes
from totemviz.model.state.cluster import ClusterState


def describe_partial_capture(state: ClusterState) -> str:
    """Return a notice that lists the nodes with captured token visits if a full lap omits any node, or ""."""
    seen = [nodeid for nodeid, node in state.nodes.items() if node.last_token_ns >= 0]
    has_made_lap = sum(state.multicasts.hops.values()) > len(seen)
    if not (state.is_recorded and has_made_lap and len(seen) < len(state.nodes)):
        return ""
    return f"This capture shows the token's visits only at {format_nodes(state, seen)}."
