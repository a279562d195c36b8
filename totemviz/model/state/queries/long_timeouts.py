"""Detects when a watchdog expires while its node waits for long token and consensus timeouts."""

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.lint.timeouts import are_timeouts_safe_for_ha
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.units import SECOND

_ESSENTIAL_PARTS = (Part.HOST, Part.DISK, Part.PMXCFS, Part.COROSYNC)
"""The parts whose failure can keep a node from renewing its HA lock, whatever the timeouts are."""
_MIN_WAIT_NS = 40 * SECOND
"""A shorter wait for the token can't be the only reason why a watchdog has expired."""
RECOVERY_NS = 10 * SECOND
"""About how long a cluster with the default timeouts needs to recover after a fault has ended."""


def record_long_timeouts(state: ClusterData, node: NodeSnapshot) -> None:
    """Add the expiry of a node's watchdog to `state.long_timeouts_ms` if the timeouts might be to blame.

    They might be if they are unsafe for HA, and the node has spent most of the watchdog's time without the token,
    although it could have formed a quorate membership. A recording doesn't show whether it could.
    """
    nodeid = node.info.nodeid
    consensus_ms = state.get_timeout_ms(nodeid, "consensus")
    if not state.is_simulated or are_timeouts_safe_for_ha(node.token_ms, consensus_ms):
        return
    has_waited = state.time_ns - node.last_token_ns >= _MIN_WAIT_NS
    available = _find_available_nodes(state, nodeid)
    votes = node.qdevice_votes + sum(state.nodes[peer].info.votes for peer in available)
    if has_waited and nodeid in available and votes >= node.quorum:
        state.long_timeouts_ms[state.event_id] = node.token_ms + consensus_ms


def _find_available_nodes(state: ClusterData, nodeid: int) -> set[int]:
    """Return the nodes that have been healthy and reachable long enough to form a membership with a node."""
    available = set(state.nodes)
    for span in state.spans:
        if span.is_neutral or span.has_ended(state.time_ns - RECOVERY_NS):
            continue
        is_stopped = span.status.part in _ESSENTIAL_PARTS and span.row.severity is Severity.FAULT
        is_cut = span.state in (State.ISOLATED, State.CUT)
        if is_stopped or (is_cut and nodeid in span.status.peers):
            available.discard(span.node)
        elif is_cut and span.node == nodeid:
            available.difference_update(span.status.peers)
    return available
