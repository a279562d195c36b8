"""Updates the cluster state for events about the membership and quorum.

To form a membership, the nodes go through the gather, commit, and recovery states. In gather, they exchange join
messages until they agree on two sets: the known nodes (`proc`) and the failed nodes (`failed`). If a recording of a
real cluster is missing some nodes, their state is inferred from what the other nodes report.
"""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.node import FORMING_STATES, DaemonState, NodeSnapshot
from totemviz.model.state.records.token import AruReadings
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.sentinels import NO_NODE, NO_TIME
from totemviz.units import MS

MAX_PENDING_JOINS = 1000
"""The maximum number of join messages to remember, in addition to those that are in flight or wait in a socket."""


def on_state_entered(state: ClusterData, event: ev.Event, body: totem.StateEntered) -> None:
    """Record that corosync has entered the gather, commit, recovery, or operational state."""
    node = state.get_or_add_node(event)
    was_installed = node.members_ring_id == body.ring_id  # A log can report the membership before the packets show it.
    if body.state == GATHER:
        _enter_gather(state, node, body)
    elif state.is_simulated or node.has_seen_token:  # A recording shows the token only where it was captured.
        node.arm_token_timer(event.time_ns)
    if body.state == OPERATIONAL:
        _enter_operational(state, node, body)
    elif state.token.node in (NO_NODE, event.node):
        state.clear_token()
    if node.ring_id != body.ring_id:
        node.last_token = None
    node.ring_id = body.ring_id
    node.corosync_alive = True
    node.enter(body.state, body.text, event.time_ns)
    node.gather_reason = body.gather_reason
    if was_installed and state.is_recorded:
        _note_formed_ring(state, node, body.ring_id)


def _note_formed_ring(state: ClusterData, node: NodeSnapshot, ring_id: totem.RingId) -> None:
    if node.state == OPERATIONAL and state.is_phase_complete(node.info.nodeid):
        state.formed_rings.setdefault(ring_id, state.event_id)


def _enter_gather(state: ClusterData, node: NodeSnapshot, body: totem.StateEntered) -> None:
    nodeid = node.info.nodeid
    if node.state not in FORMING_STATES:
        node.proc = node.members
        node.failed = ()
    newly_known = frozenset(body.proc).difference(node.proc)
    newly_failed = frozenset(body.failed).difference(node.failed)
    node.added_to_sets = newly_known | newly_failed
    node.proc = body.proc
    node.failed = body.failed
    node.answered = frozenset({nodeid})
    node.commit_token = None
    node.join_packet_id = ev.UNKNOWN
    node.token_deadline_ns = NO_TIME
    if body.reason == ev.UNKNOWN:  # A capture might have missed the first join messages.
        node.consensus_deadline_ns = NO_TIME
    else:
        node.consensus_deadline_ns = state.time_ns + state.get_timeout_ms(nodeid, "consensus") * MS
    state.multicasts.discard_provisional(nodeid)


def _enter_operational(state: ClusterData, node: NodeSnapshot, body: totem.StateEntered) -> None:
    node.commit_token = None
    node.added_to_sets = frozenset()
    node.aru_readings = AruReadings(body.ring_id, latest=0)
    state.multicasts.install_ring(node.info.nodeid, body.ring_id, node.aru)
    if body.proc or node.members_ring_id != body.ring_id:  # `proc` is empty if a recording doesn't show the members.
        node.members = body.proc
        node.members_ring_id = body.ring_id


def on_membership_installed(state: ClusterData, event: ev.Event, body: totem.MembershipInstalled) -> None:
    """Record the node's new membership. In a recording, also apply it to the members that the recording lacks."""
    node = state.get_or_add_node(event)
    _install(node, body)
    if state.is_simulated:
        return
    is_ring_id_known = body.ring_id.seq != 0  # A log might not show the ring ID.
    if is_ring_id_known and not body.is_preexisting:
        state.new_memberships.setdefault(body.ring_id, body)
    if len(body.members) == 1:  # The token of a single-node ring never appears in a capture.
        node.token_deadline_ns = NO_TIME
    has_token_left = state.token.node in body.left or state.token.target in body.left
    is_token_holder_alone = body.members == (state.token.node,)
    if has_token_left or is_token_holder_alone:
        state.clear_token()
    peers = [peer for peer in state.nodes.values() if peer is not node and peer.info.nodeid in body.members]
    for peer in peers:
        if not _shows_membership(peer, body.ring_id):
            _infer_membership(state, peer, body)
    _note_formed_ring(state, node, body.ring_id)


def _infer_membership(state: ClusterData, node: NodeSnapshot, membership: totem.MembershipInstalled) -> None:
    """Assume that a node has installed a membership that another member has reported."""
    node.enter(OPERATIONAL, "", state.time_ns)
    node.is_inferred = True
    node.commit_token = None
    node.forget_token()
    _install(node, membership)
    state.multicasts.install_ring(node.info.nodeid, membership.ring_id, ev.UNKNOWN)


def _install(node: NodeSnapshot, membership: totem.MembershipInstalled) -> None:
    node.ring_id = membership.ring_id
    node.members_ring_id = membership.ring_id
    node.members = membership.members
    node.corosync_alive = True


def _shows_membership(node: NodeSnapshot, ring_id: totem.RingId) -> bool:
    """Return whether a recording has the node's own events for a ring, or for a later one."""
    if node.ring_id is None or node.is_inferred or node.state == DaemonState.UNKNOWN:
        return False
    if node.ring_id == ring_id:
        return node.state == OPERATIONAL or node.last_token is not None
    return node.ring_id.seq > ring_id.seq


def on_timer_expired(state: ClusterData, event: ev.Event, body: ev.TimerExpired) -> None:
    """Clear the agreement at a consensus timeout, or follow a write that pmxcfs retries during a membership change."""
    if body.timer == totem.TotemTimer.CONSENSUS:
        state.get_or_add_node(event).answered = frozenset({event.node})
    elif body.process == "pmxcfs":
        state.write_tracker.record_retry(event)


# Join messages and commit tokens


def record_membership_packet(state: ClusterData, event: ev.Event, body: ev.DatagramSent) -> None:
    """Remember a join message until it arrives, or record what a commit token says about each member's old ring."""
    message = decode_if_valid(body.data)
    node = state.get_or_add_node(event)
    if isinstance(message, wire.Join):
        node.join_packet_id = event.id
        state.joins[event.id] = message
        if len(state.joins) > MAX_PENDING_JOINS + len(state.packets_in_flight):
            _forget_old_joins(state)
    elif isinstance(message, wire.CommitToken):
        node.commit_token = message
        node.commit_packet_id = event.id
        for nodeid, entry in zip(message.addr, message.entries, strict=True):
            state.multicasts.advance_aru(nodeid, entry.ring_id, entry.aru)


def _forget_old_joins(state: ClusterData) -> None:
    """Discard all join messages except those in flight and the latest `MAX_PENDING_JOINS // 2`."""
    in_flight_ids = {send_id for send_id, _ in state.packets_in_flight}
    recent_ids = list(state.joins)[-MAX_PENDING_JOINS // 2 :]
    kept_ids = in_flight_ids.union(recent_ids)
    state.joins = {send_id: join for send_id, join in state.joins.items() if send_id in kept_ids}


def record_join_read(state: ClusterData, event: ev.Event, body: ev.DatagramReceived) -> None:
    """Record that the sender of a join message agrees with its reader, if both have the same sets."""
    join = state.queued_joins.pop((body.sent, event.node), None) or state.joins.get(body.sent)
    if join is None or join.is_leave:
        return
    node = state.get_or_add_node(event)
    if set(join.proc) == set(node.proc) and set(join.failed) == set(node.failed):
        node.last_answer_id = event.id
        node.previously_answered = node.answered
        node.answered |= {body.source}


def record_socket_flush(node: NodeSnapshot, drop: ev.Event) -> None:
    """Undo the effect of a join message if reading it caused the packet drop `drop`.

    After a pause, corosync ignores the join message that it reads, and empties its socket (`totemsrp.c: pause_flush`).
    """
    if drop.cause == node.last_answer_id:
        node.answered = node.previously_answered


# Quorum


def on_quorum_changed(state: ClusterData, event: ev.Event, body: corosync.QuorumChanged) -> None:
    """Record the node's quorum status and its vote counts."""
    node = state.get_or_add_node(event)
    node.quorate = body.quorate
    node.quorum_ring_id = body.ring_id
    _set_counts(node, body)


def on_votes_changed(state: ClusterData, event: ev.Event, body: corosync.VotesChanged) -> None:
    """Record the node's own votes and its vote counts."""
    node = state.get_or_add_node(event)
    node.info = replace(node.info, votes=body.own_votes)
    _set_counts(node, body)


def _set_counts(node: NodeSnapshot, counts: corosync.QuorumChanged | corosync.VotesChanged) -> None:
    node.votes = counts.votes
    node.expected_votes = counts.expected_votes
    node.quorum = counts.quorum


def on_qdevice_vote_requested(state: ClusterData, event: ev.Event, body: corosync.QdeviceVoteRequested) -> None:
    """Record that the node is waiting for the QDevice's answer."""
    state.get_or_add_node(event).qdevice_vote = "asked"


def on_qdevice_voted(state: ClusterData, event: ev.Event, body: ev.QdeviceVoted) -> None:
    """Record the QDevice's answer."""
    node = state.get_or_add_node(event)
    node.qdevice_vote = body.vote
    node.qdevice_votes = body.votes
