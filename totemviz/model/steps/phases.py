"""Chooses the events that are steps for the phases of a membership change: gather, commit, recovery, and the end."""

from __future__ import annotations

from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import FORMING_STATES, NodeSnapshot
from totemviz.model.steps.focus import Focus
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY, GatherReason


def is_membership_step(state: ClusterState, event: ev.Event, focus: Focus) -> bool:
    """Return whether the latest event is the step for a phase of a membership change.

    If all nodes share a step, the first node represents the gather phase, and the last node represents the others.
    """
    if not _marks_phase(state, event):
        return False
    if focus.stops_at_phases_per_node or isinstance(event.body, totem.MessagesMulticast):
        return True
    node = state.nodes[event.node]
    if node.state == GATHER:
        return is_first_to_gather(state, node)
    return state.is_phase_complete(event.node)


def is_first_to_gather(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a node begins a membership change, or is the first to mark a set of nodes as failed."""
    others = [other for other in state.nodes.values() if other is not node and other.state in FORMING_STATES]
    has_new_failures = not node.added_to_sets.isdisjoint(node.failed)
    if not has_new_failures:
        return not others and node.gather_reason != GatherReason.INTERFACE_CHANGE
    has_partner = len(set(node.proc).difference(node.failed)) > 1
    return has_partner and all(other.failed != node.failed for other in others)


def _marks_phase(state: ClusterState, event: ev.Event) -> bool:
    """Return whether an event's node enters a phase, or resends messages in the recovery phase."""
    body = event.body
    if isinstance(body, totem.StateEntered):
        if body.state == GATHER:
            return not state.is_simulated  # In a simulation, the step is the next event, which sends the join message.
        return body.state != OPERATIONAL  # `MembershipInstalled` represents the operational phase.
    if ev.is_sending_of(body, "memb_join"):
        return state.is_simulated and state.nodes[event.node].state_since_ns == event.time_ns
    if isinstance(body, totem.MessagesMulticast):
        return body.count > 0 and state.nodes[event.node].state == RECOVERY
    return isinstance(body, totem.MembershipInstalled) and not body.is_preexisting
