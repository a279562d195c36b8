"""Determines which nodes share a ring, and where each ring's token is.

During a membership change, the nodes disagree about who the members are. Each group is therefore based on the view of
one node, which is called the group's *witness*.
"""

from collections.abc import Sequence
from enum import StrEnum

import msgspec
from msgspec.structs import replace

from totemviz.events.status import Part
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.node import FORMING_STATES, NodeSnapshot
from totemviz.model.state.records.token import TokenPosition
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY


class RingStatus(StrEnum):
    """Whether a group of nodes has a working ring (`OPERATIONAL`), is `FORMING` one, or belongs to no ring (`NONE`)."""

    OPERATIONAL = "operational"
    FORMING = "forming"
    NONE = "none"


class RingGroup(msgspec.Struct, frozen=True):
    """A group of nodes that share a ring, with the state of that ring's token. `group_rings` creates these.

    Attributes:
        nodeids: The IDs of the nodes, in ascending order.
        status: Whether the ring is operational or still forming, or whether these nodes have no ring.
        witness: The ID of the node whose view of the membership defines the group.
        position: Where the token is, or None if there is no token or it wasn't recorded.
        token: The fields of the token, or None if `position` is None.
        might_have_more_nodes: Whether a recording shows the ring, but doesn't list its members.
    """

    nodeids: tuple[int, ...]
    status: RingStatus
    witness: int
    position: TokenPosition | None = None
    token: totem.TokenReceived | totem.TokenPassed | None = None
    might_have_more_nodes: bool = False


def group_rings(state: ClusterState) -> list[RingGroup]:
    """Return all nodes grouped by ring, ordered by the lowest node ID of each group.

    Nodes learn of a membership change at different times, so their views can disagree. The most recent view wins, and
    the view of a stalled corosync counts only if no other view includes any of its members. The nodes without a ring
    form one group with the status `NONE`.
    """
    running = [node for node in state.nodes.values() if node.state in (OPERATIONAL, *FORMING_STATES)]
    stalled = {nodeid for nodeid in state.nodes if find_stall(state.spans, nodeid, Part.COROSYNC)}
    observed = [node for node in running if not node.is_inferred]
    inferred = [node for node in running if node.is_inferred]
    newest_first = sorted([*observed, *inferred], key=lambda node: node.state_since_ns, reverse=True)
    responsive_nodes = [node for node in newest_first if node.info.nodeid not in stalled]
    stalled_nodes = [node for node in newest_first if node.info.nodeid in stalled]
    unassigned = set(state.nodes)
    groups = []
    for witness in (*responsive_nodes, *stalled_nodes):
        nodeid = witness.info.nodeid
        if nodeid not in unassigned:
            continue
        members = _find_members(state, witness)
        if nodeid in stalled:
            # When corosync resumes, its view changes just before it is reported as running, so check both views.
            assigned = state.nodes.keys() - unassigned
            if assigned & members.union(witness.members):
                continue
        groups.append(_create_group(state, witness, members & unassigned))
        unassigned -= members
    if unassigned:
        groups.append(RingGroup(tuple(sorted(unassigned)), RingStatus.NONE, witness=min(unassigned)))
    return sorted(groups, key=lambda group: group.nodeids[0])


def choose_ring(state: ClusterState, rings: Sequence[RingGroup], selected: int, *, is_time_lapse: bool) -> RingGroup:
    """Return the ring of the node with the ID `selected` (0 for none), or else the most recently active ring.

    Recent activity is ignored during fast playback to prevent flicker.
    """

    def rank(ring: RingGroup) -> tuple[int, ...]:
        event = state.last_event
        is_forming = ring.status is RingStatus.FORMING
        actor = event.node if event and is_forming else state.token.node
        has_acted = actor in ring.nodeids and not is_time_lapse
        is_ring = ring.status is not RingStatus.NONE
        return is_ring, selected in ring.nodeids, has_acted, is_forming, len(ring.nodeids)

    return max(rings, key=rank)


def _find_members(state: ClusterState, node: NodeSnapshot) -> set[int]:
    """Return the IDs of the nodes that are in a node's ring or in the ring that it is forming, including its own."""
    nodeid = node.info.nodeid
    is_forming = node.state in FORMING_STATES
    has_proposal = is_forming and bool(node.proc)  # The proposal is `proc` without the failed nodes.
    listed = set(node.proc).difference(node.failed) if has_proposal else set(node.members)
    if not listed:  # A recording might show only the ring ID.
        listed = {peer_id for peer_id, peer in state.nodes.items() if peer.ring_id == node.ring_id}
    members = listed & state.nodes.keys()
    if is_forming:  # A proposal also names nodes that don't hear it, or that reject it.
        members = {peer_id for peer_id in members if not _excludes(state.nodes[peer_id], nodeid)}
    if node.state == GATHER:
        members |= _find_late_members(state, members).difference(node.failed)
    return members | {nodeid}


def _excludes(peer: NodeSnapshot, nodeid: int) -> bool:
    """Return whether `peer` has formed or is forming a membership without the node with the ID `nodeid`."""
    if peer.state in FORMING_STATES:
        return nodeid in peer.failed
    return bool(peer.members) and nodeid not in peer.members


def _find_late_members(state: ClusterState, nodeids: set[int]) -> set[int]:
    """Return the nodes that share a ring with one of `nodeids` but haven't entered the gather state yet."""
    forming = (state.nodes[nodeid] for nodeid in nodeids)
    ring_ids = {node.ring_id for node in forming if node.state in (GATHER, COMMIT)}
    return {
        nodeid
        for nodeid, node in state.nodes.items()
        if node.state in (OPERATIONAL, COMMIT) and node.ring_id in ring_ids
    }


def _create_group(state: ClusterState, witness: NodeSnapshot, nodeids: set[int]) -> RingGroup:
    is_forming = any(state.nodes[nodeid].state in FORMING_STATES for nodeid in nodeids)
    group = RingGroup(
        nodeids=tuple(sorted(nodeids)),
        status=RingStatus.FORMING if is_forming else RingStatus.OPERATIONAL,
        witness=witness.info.nodeid,
        might_have_more_nodes=witness.state == OPERATIONAL and not witness.members,
    )
    if witness.state not in (OPERATIONAL, RECOVERY) or witness.ring_id is None:
        return group
    position = state.token if state.token.node in nodeids else state.tokens.get(witness.ring_id)
    if position is None or position.node not in nodeids or position.status == "none":
        return group
    token = _find_latest_token([state.nodes[nodeid] for nodeid in group.nodeids])
    return group if token is None else replace(group, position=position, token=token)


def _find_latest_token(nodes: list[NodeSnapshot]) -> totem.TokenReceived | totem.TokenPassed | None:
    # A node that passes the token increments its `token_seq`, which breaks a tie between equal times.
    sightings = {(node.last_token_ns, node.last_token.token_seq): node.last_token for node in nodes if node.last_token}
    if not sightings:
        return None
    latest_time_and_seq = max(sightings)
    return sightings[latest_time_and_seq]
