"""Chooses one event for each phase of a recorded membership change.

In a simulation, the cursor stops when the last node enters the commit or recovery state. A capture might not show that
node, so in a recording, the cursor stops at the first node instead. If both a log and a capture report the same
membership, it gets only one step.
"""

from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.steps.phases import has_new_failures, is_first_to_gather
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import GATHER, OPERATIONAL

PHASE_TYPES = (totem.StateEntered, totem.MembershipInstalled)


def is_phase_step(state: ClusterState, event: ev.Event) -> bool:
    """Return whether `event` represents its phase for all nodes. It must be the latest event, and in `PHASE_TYPES`."""
    body = event.body
    node = state.nodes[event.node]
    if isinstance(body, totem.MembershipInstalled) and body.is_preexisting:
        return False
    if isinstance(body, totem.MembershipInstalled) or node.state == OPERATIONAL:
        # Only the first report of the new membership gets a step.
        return node.ring_id is not None and state.formed_rings.get(node.ring_id) == event.id
    if node.state == GATHER:
        return _is_gather_step(state, node)
    peers = state.list_ring_peers(event.node)
    is_first = not any(peer.ring_id == node.ring_id and peer.state == node.state for peer in peers)
    is_outdated = any(peer.has_later_ring_than(node) for peer in peers)
    return is_first and not is_outdated


def _is_gather_step(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a node in the gather state begins a membership change, or is the first to report a failure."""
    if has_new_failures(node):
        return is_first_to_gather(state, node)
    # Until a membership change begins, a node's proc set contains only its members.
    previous_proc = set(node.proc) - node.added_to_sets
    was_gathering = bool(node.members) and previous_proc > set(node.members)
    # Only the gather state counts, because a node that hangs in a later phase doesn't take part in this change.
    is_other_gathering = any(other is not node and other.state == GATHER for other in state.nodes.values())
    return not was_gathering and not is_other_gathering
