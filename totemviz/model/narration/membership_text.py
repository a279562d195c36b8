"""The sentences about the steps of a membership change."""

from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.token_text import name_messages
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES, NodeSnapshot
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import GatherReason, MembershipState

_ANSWERS_JOIN = "{node} received a join message and answers with its own"
_FINDS_OTHER_MEMBERSHIP = "{node} heard from {sender} in another membership"

_GATHER_CLAUSES: dict[int, str] = {
    GatherReason.TOKEN_LOST_OPERATIONAL: "the token timed out, so {node} starts to form a new membership",
    GatherReason.FAILED_TO_RECEIVE: "{node} excludes itself from the next membership",
    GatherReason.INTERFACE_CHANGE: "{node} has just started and is looking for other nodes",
    GatherReason.JOIN_OPERATIONAL: _ANSWERS_JOIN,
    GatherReason.JOIN_COMMIT: _ANSWERS_JOIN,
    GatherReason.JOIN_RECOVERY: _ANSWERS_JOIN,
    GatherReason.MERGE_JOIN: _ANSWERS_JOIN,
    GatherReason.MERGE_OPERATIONAL: _FINDS_OTHER_MEMBERSHIP,
    GatherReason.MERGE_GATHER: _FINDS_OTHER_MEMBERSHIP,
    GatherReason.FOREIGN_MESSAGE_OPERATIONAL: _FINDS_OTHER_MEMBERSHIP,
    GatherReason.FOREIGN_MESSAGE_GATHER: _FINDS_OTHER_MEMBERSHIP,
}
"""Why a node has entered the gather state, by the reason that corosync logs."""


def describe_membership_step(state: ClusterState, nodeid: int) -> list[str]:
    """Describe the phase of a membership change that a node has just entered, with the main sentence first."""
    node = state.nodes[nodeid]
    offline = []
    if state.is_simulated:
        offline = [member for member in node.ring_members if state.nodes[member].is_powered_off]
    if offline and node.state != MembershipState.GATHER:
        return _describe_phase_with_offline_members(state, node, sorted(offline))
    match node.state:
        case MembershipState.GATHER:
            clause = _explain_gather(state, node)
            if node.gather_reason == GatherReason.CONSENSUS_TIMEOUT:
                return [f"Gather: {clause}.", "A node that hasn't agreed by then counts as failed."]
            return [f"Gather: {clause}.", "The nodes exchange join messages until they agree on who is online."]
        case MembershipState.COMMIT:
            clause = f"{format_node(state, nodeid)} accepts {_name_membership(state, node.ring_members)}"
            if state.is_phase_complete(nodeid):
                clause = f"{format_nodes(state, sorted(node.ring_members))} have agreed on a new membership"
            return [f"Commit: {clause}.", "The commit token makes two laps to find out which messages each node has."]
        case MembershipState.RECOVERY:
            return _describe_recovery(state, node)
    return _describe_new_membership(state, nodeid)


def _describe_phase_with_offline_members(state: ClusterState, node: NodeSnapshot, offline: list[int]) -> list[str]:
    """Describe the phase of a node whose new ring has members that have since gone offline."""
    name = format_node(state, node.info.nodeid)
    if node.state in FORMING_STATES:
        clause = f"{node.state.capitalize()}: {name} continues to form a new membership"
    else:
        clause = f"{name} installs a new membership"
    return [
        f"{clause}, which still includes {format_nodes(state, offline)}.",
        f"{name} hasn't noticed the failure yet.",
    ]


def _explain_gather(state: ClusterState, node: NodeSnapshot) -> str:
    name = format_node(state, node.info.nodeid)
    newly_failed = node.added_to_sets.intersection(node.failed)
    excluded = sorted(newly_failed - {node.info.nodeid})
    if excluded and node.gather_reason == GatherReason.CONSENSUS_TIMEOUT:
        return f"the consensus timeout expired, so {name} excludes {format_nodes(state, excluded)}"
    if excluded:
        return f"{name} now excludes {format_nodes(state, excluded)} from the next membership"
    # If only one node was added to the proc set, that node is assumed to have sent the message.
    sender = format_nodes(state, node.added_to_sets) if len(node.added_to_sets) == 1 else "a node"
    clause = _GATHER_CLAUSES.get(node.gather_reason, "{node} starts to form a new membership")
    return clause.format(node=name, sender=sender)


def _describe_recovery(state: ClusterState, node: NodeSnapshot) -> list[str]:
    name = format_node(state, node.info.nodeid)
    if ProtocolRule.RECOVERY in state.missing_rules:
        return [f"Recovery: {name} doesn't resend old messages, because that rule is disabled."]
    purpose = "Members of the same old ring share the messages that they still have."
    if resent := state.multicasts.list_recovery_resends(node.info.nodeid, node.ring_id):
        return [f"Recovery: {name} resends old {name_messages(state, resent)}.", purpose]
    if state.is_phase_complete(node.info.nodeid):
        return [f"Recovery: {format_nodes(state, sorted(node.ring_members))} check for missing old messages.", purpose]
    return [f"Recovery: {name} checks whether any member is missing old messages.", purpose]


def _describe_new_membership(state: ClusterState, nodeid: int) -> list[str]:
    """Describe the membership that a node has just installed."""
    members = state.nodes[nodeid].members
    missing = sorted(state.nodes.keys() - members)
    without = f", without {format_nodes(state, missing)}" if missing and len(members) > 1 else ""
    if state.latest_membership is not None and state.latest_membership.is_preexisting:
        return [f"{format_node(state, nodeid)} is in {_name_membership(state, members)}{without}."]
    if state.is_phase_complete(nodeid):
        return [
            f"{format_nodes(state, sorted(members))} are now in a new membership{without}.",
            "Each membership starts the message numbers over.",
        ]
    return [f"{format_node(state, nodeid)} is now in {_name_membership(state, members)}{without}."]


def _name_membership(state: ClusterState, members: tuple[int, ...]) -> str:
    if not members:  # A recording might not list them.
        return "a membership"
    if len(members) == 1:
        return "a membership by itself"
    return f"a membership of {format_nodes(state, sorted(members))}"


def describe_latest_membership(state: ClusterState) -> list[str]:
    """Name the members of the newest membership. This is all that logs show of a healthy ring."""
    nodes = [node for node in state.nodes.values() if node.members]
    if not nodes:
        return ["No membership is known at this point."]
    latest = max(nodes, key=lambda node: node.state_since_ns)
    return [f"The latest known membership consists of {format_nodes(state, latest.members)}."]
