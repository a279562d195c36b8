"""Chooses the events at which the cursor stops during each phase of a membership change."""

from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES, NodeSnapshot
from totemviz.model.steps.focus import Focus
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY, GatherReason


def is_membership_step(state: ClusterState, event: ev.Event, focus: Focus) -> bool:
    """Return whether the latest event is the step for a phase of a membership change.

    If all nodes share a step, the first node represents the gather phase, and the last node represents later phases.
    """
    if not _marks_phase(state, event):
        return False
    is_recovery_resend = isinstance(event.body, totem.MessagesMulticast)
    if focus.stops_at_phases_per_node or is_recovery_resend:
        return True
    node = state.nodes[event.node]
    if node.state == GATHER:
        return is_first_to_gather(state, node)
    return state.is_phase_complete(event.node)


def is_first_to_gather(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a node begins a membership change, or is the first to mark a set of nodes as failed."""
    forming_peers = [other for other in state.nodes.values() if other is not node and other.state in FORMING_STATES]
    if not has_new_failures(node):
        has_just_started = node.gather_reason == GatherReason.INTERFACE_CHANGE
        return not forming_peers and not has_just_started
    has_partner = len(set(node.proc) - set(node.failed)) > 1  # A node's proc set includes the node itself.
    return has_partner and all(other.failed != node.failed for other in forming_peers)


def has_new_failures(node: NodeSnapshot) -> bool:
    """Return whether a node has just added another node to its fail set."""
    return not node.added_to_sets.isdisjoint(node.failed)


def _marks_phase(state: ClusterState, event: ev.Event) -> bool:
    """Return whether an event's node enters a phase, or resends messages in the recovery phase."""
    body = event.body
    if isinstance(body, totem.StateEntered):
        if body.state == GATHER:
            return not state.is_simulated  # In a simulation, the step is the next event, which sends the join message.
        return body.state != OPERATIONAL  # `MembershipInstalled` represents the operational phase.
    if ev.is_sending_of(body, "memb_join"):
        has_just_entered_gather = state.nodes[event.node].state_since_ns == event.time_ns
        return state.is_simulated and has_just_entered_gather
    if isinstance(body, totem.MessagesMulticast):
        return body.count > 0 and state.nodes[event.node].state == RECOVERY
    return isinstance(body, totem.MembershipInstalled) and not body.is_preexisting
