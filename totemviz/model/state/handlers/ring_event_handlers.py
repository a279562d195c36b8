"""Updates the cluster state for events about the token, messages, and packets.

The token's `seq` is the highest sequence number in use. Its `aru` ("all received up to") is lower than `seq` while a
node is missing a message, and `aru_addr` then identifies that node.
"""

from totemviz.events import events as ev
from totemviz.model.state.handlers import membership_event_handlers
from totemviz.model.state.queries import kept_copies
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.token import InFlightPacket, TokenPosition, TokenVisit
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.seq import U32_MASK, seq_lt
from totemviz.protocols.totem.states import OPERATIONAL, RECOVERY
from totemviz.sentinels import NO_NODE, NO_TIME

# Token and messages


def on_token_received(state: ClusterData, event: ev.Event, body: totem.TokenReceived) -> None:
    """Record that the token has reached the event's node, start a new `state.visit`, and restart the token timeout."""
    node = state.get_or_add_node(event)
    hop_ns = _measure_hop_ns(state.visit, event, body)
    lowered_by = _find_lowering_node(state, body) if body.aru_addr and state.is_recorded else NO_NODE
    stuck_hops = _count_stuck_hops(state.visit, body) if body.aru != body.seq else 0
    if state.visit is not None:  # That visit no longer changes, so copies of the state can share it.
        state.nodes[state.visit.node].earlier_visit = state.visit
    state.visit = TokenVisit(
        event.node, event.time_ns, event.id, 1, body, hop_ns=hop_ns, lowered_by=lowered_by, stuck_hops=stuck_hops
    )
    state.move_token(TokenPosition("at", event.node, since_ns=event.time_ns))
    state.multicasts.record_token(event.node, body.ring_id, body.aru)
    kept_copies.record_reading(state, node, body)
    node.arm_token_timer(event.time_ns)
    is_first_captured_token = event.inferred and node.seq == ev.UNKNOWN
    if is_first_captured_token:  # The token might be a duplicate, which doesn't restart the timer.
        node.token_deadline_ns = NO_TIME
    node.seq = body.seq
    node.aru = body.my_aru
    node.last_token = body
    node.previous_visit_ns = node.last_token_ns
    node.last_token_ns = event.time_ns


def _measure_hop_ns(previous: TokenVisit | None, event: ev.Event, body: totem.TokenReceived) -> int:
    """Return the time since the previous node received the token, or 0 if that is unknown or the node held it."""
    if previous is None or previous.passed is None or previous.passed.held:
        return 0
    is_same_token = (previous.received.ring_id, previous.passed.token_seq) == (body.ring_id, body.token_seq)
    return event.time_ns - previous.started_ns if is_same_token else 0


def _count_stuck_hops(previous: TokenVisit | None, token: totem.TokenReceived) -> int:
    """Return the number of hops for which the token's aru has stayed at the same value below its seq."""
    if previous is None:
        return 0
    if (previous.received.ring_id, previous.received.aru) != (token.ring_id, token.aru):
        return 0
    if previous.received.aru == previous.received.seq:
        return 0
    new_hops = (token.token_seq - previous.received.token_seq) & U32_MASK  # The counter increases per hop and can wrap.
    return previous.stuck_hops + new_hops


def _find_lowering_node(state: ClusterData, token: totem.TokenReceived) -> int:
    """Return the ID of the node that lowered the aru for a lost message since the last captured visit, if any."""
    passed = state.visit.passed if state.visit else None
    if passed is None or (passed.aru_addr, passed.aru) == (token.aru_addr, token.aru):
        return NO_NODE
    first_lacking = state.multicasts.messages.get((token.ring_id, token.aru + 1))
    if first_lacking is not None and token.aru_addr in first_lacking.lost:
        return token.aru_addr
    return NO_NODE


def on_token_ignored(state: ClusterData, event: ev.Event, body: totem.TokenIgnored) -> None:
    """Record the copies of messages that the event's node discarded, although it ignored the token."""
    kept_copies.record_ignored_token(state.get_or_add_node(event), body)


def _get_current_visit(state: ClusterData, event: ev.Event) -> TokenVisit | None:
    visit = state.visit
    return visit if visit is not None and visit.node == event.node else None


def on_retransmit_checked(state: ClusterData, event: ev.Event, body: totem.RetransmitChecked) -> None:
    """Record stage 2 of a token visit in `state.visit`, and the retransmissions that the event's node requested."""
    if body.requested:
        state.multicasts.record_retransmit_request(event.node, state.get_or_add_node(event).ring_id, body.requested)
    if body.missing and not state.is_simulated:
        first_missing_seq, _ = body.missing[0]
        state.multicasts.record_gap(event.node, state.get_or_add_node(event).ring_id, first_missing_seq)
    if visit := _get_current_visit(state, event):
        visit.checked = body
        visit.stage = 2


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Record that a packet is delayed or dropped."""
    match body.action, body.arguments:
        case "delay_packet", {"sent_event": int(sent_event), "target": int(target)}:
            state.multicasts.record_delayed(sent_event, target)
        case "drop_packet", {"sent_event": int(sent_event), "target": int(target)} if not body.has_no_effect:
            state.multicasts.record_lost(target, sent_event)  # The action's step can end before the drop is reported.


def on_message_submitted(state: ClusterData, event: ev.Event, body: totem.MessageSubmitted) -> None:
    """Count a new message in the node's send queue, and advance the write that it carries, if any."""
    node = state.get_or_add_node(event)
    node.queue = max(node.queue, 0) + 1
    node.queued_packets = body.queued_packets
    state.write_tracker.record_submitted(event, body)


def on_message_ordered(state: ClusterData, event: ev.Event, body: totem.MessageOrdered) -> None:
    """Record that the event's node gave a message its sequence number, and start tracking the message's delivery.

    A message that is sent during recovery isn't tracked separately, because it only wraps a message of the old ring.
    """
    node = state.get_or_add_node(event)
    node.queue = max(node.queue - len(body.numbers), 0)
    state.write_tracker.record_ordered(event, body, node.ring_id)
    if node.ring_id is not None and node.state != RECOVERY:
        node.queued_packets = max(node.queued_packets - 1, 0)
        is_user_write = bool(state.write_tracker.find_changes_in_packet(node.ring_id, body.seq))
        state.multicasts.add_message(event, (node.ring_id, body.seq), node.members, is_user_write)


def on_packet_delivered(state: ClusterData, event: ev.Event, body: totem.PacketDelivered) -> None:
    """Record that Totem delivered a message on the event's node, and advance any write that the message carries.

    Messages are also delivered between token visits, so this also raises the node's `aru` and `seq` to the message's
    sequence number.
    """
    node = state.get_or_add_node(event)
    is_aru_known = body.ring_id == node.ring_id and node.aru != ev.UNKNOWN
    # A node that left recovery too early delivers new messages although it still lacks older ones.
    has_gap = state.is_simulated and is_aru_known and body.seq > node.aru + 1
    is_ordered = not has_gap and ProtocolRule.TOTAL_ORDER not in state.missing_rules
    state.multicasts.record_delivered(event.node, body.ring_id, body.seq, is_ordered=is_ordered)
    if state.writes:
        state.write_tracker.record_delivered(event, body, has_receiver=node.replicates_files)
    if not is_aru_known:
        return
    if is_ordered and seq_lt(node.aru, body.seq):
        node.aru = body.seq
    if seq_lt(node.seq, body.seq):
        node.seq = body.seq


def on_messages_multicast(state: ClusterData, event: ev.Event, body: totem.MessagesMulticast) -> None:
    """Record stage 3 of a token visit, in which the event's node sends messages."""
    node = state.get_or_add_node(event)
    # `body.queued` omits the regular messages that wait during a recovery, so a simulation keeps its own count.
    node.queue = max(node.queue, 0) if state.is_simulated else body.queued
    if body.count:
        if body.queued <= 0:
            node.has_test_message = False
        state.write_tracker.record_multicast(event, body, node.ring_id)
    if visit := _get_current_visit(state, event):
        visit.multicast = body
        visit.stage = 3


def on_token_passed(state: ClusterData, event: ev.Event, body: totem.TokenPassed) -> None:
    """Record stage 4 of a token visit, in which the event's node passes the token on or, on an idle ring, holds it."""
    node = state.get_or_add_node(event)
    is_arrival_uncaptured = event.inferred and event.cause == ev.NO_CAUSE
    if is_arrival_uncaptured and node.token_deadline_ns != NO_TIME:
        node.arm_token_timer(event.time_ns)
        state.move_token(TokenPosition("at", event.node, since_ns=event.time_ns))
    node.aru = body.my_aru
    node.seq = body.seq
    node.last_token = body
    node.last_token_ns = event.time_ns
    state.multicasts.advance_aru(event.node, node.ring_id, body.my_aru)
    if visit := _get_current_visit(state, event):
        node.sent_last_visit = visit.sent_count
        visit.passed = body
        visit.stage = 4
    if body.held:
        state.move_token(TokenPosition("held", event.node, body.successor, event.time_ns))


# Packets


def on_datagram_sent(state: ClusterData, event: ev.Event, body: ev.DatagramSent) -> None:
    """Record that the node sent a packet, and update the token or the message that the packet carries."""
    if state.is_simulated:  # A recording doesn't show which packets are still in flight.
        targets = (body.target,) if body.target else state.nodes  # A multicast has no target.
        for target in targets:
            if target != event.node:
                packet = InFlightPacket(event.node, target, event.id, body.kind, event.time_ns)
                state.packets_in_flight[event.id, target] = packet
    match body.kind:
        case "orf_token":
            state.get_or_add_node(event).token_packet_id = event.id
            _record_token_sent(state, event, body.target)
        case "mcast":
            node = state.get_or_add_node(event)
            node.message_packet_id = event.id
            state.multicasts.record_sent(event, body, node.members)
        case "memb_join" | "memb_commit_token":
            membership_event_handlers.record_membership_packet(state, event, body)


def _record_token_sent(state: ClusterData, event: ev.Event, target: int) -> None:
    """Record that the token is in flight, unless the event's node has merely resent an old token."""
    position = _find_token(state, event.node)
    if position.node != event.node or position.status == "waiting":
        return
    if state.is_recorded and position.status == "at":
        visit = _get_current_visit(state, event)
        if visit is not None and visit.passed is None:
            return  # The node hasn't finished processing the current token, so this is an old one.
    resends = position.resends + 1 if position.status == "lost" else 0
    state.move_token(TokenPosition("flying", event.node, target, event.time_ns, resends=resends))


def on_datagram_received(state: ClusterData, event: ev.Event, body: ev.DatagramReceived) -> None:
    """Record that the node has read a packet."""
    state.packets_in_flight.pop((body.sent, event.node), None)
    if body.kind == "mcast":
        node = state.get_or_add_node(event)
        state.multicasts.record_received(event, body.sent, node.ring_id, node.state)
    elif body.kind == "memb_join":
        membership_event_handlers.record_join_read(state, event, body)


def on_datagram_queued(state: ClusterData, event: ev.Event, body: ev.DatagramQueued) -> None:
    """Record that a packet has arrived at the node, and waits in the socket until corosync can read it."""
    state.packets_in_flight.pop((body.sent, event.node), None)
    if body.kind == "mcast":
        state.multicasts.record_queued(event, body.sent)
    elif body.kind == "memb_join" and body.sent in state.joins:
        state.queued_joins[body.sent, event.node] = state.joins[body.sent]
    elif body.kind == "orf_token" and _is_token_in_flight(state, body.source, event.node):
        state.move_token(TokenPosition("waiting", event.node, since_ns=event.time_ns))


def on_datagram_dropped(state: ClusterData, event: ev.Event, body: ev.DatagramDropped) -> None:
    """Record that a packet is gone, and mark the token or the message in it as lost."""
    was_in_flight = state.packets_in_flight.pop((body.sent, body.target), None) is not None
    state.queued_joins.pop((body.sent, body.target), None)
    if body.target in state.nodes:
        membership_event_handlers.record_socket_flush(state.nodes[body.target], event)
    if body.kind == "mcast":
        state.multicasts.record_lost(body.target, body.sent)
    elif body.kind == "orf_token":
        position = _find_token(state, body.source)
        # When a blocked corosync resumes, it can discard the packets queued in its socket.
        is_discarded = position.status == "waiting" and position.node == body.target and not was_in_flight
        is_last_copy = _is_token_in_flight(state, body.source, body.target) and not _has_copy_in_flight(state, body)
        if is_discarded or is_last_copy:
            state.move_token(TokenPosition("lost", body.source, body.target, event.time_ns, resends=position.resends))


def _has_copy_in_flight(state: ClusterData, drop: ev.DatagramDropped) -> bool:
    """Return whether another copy of a dropped token is in flight. A token from an earlier lap can't replace it."""
    route = (drop.kind, drop.source, drop.target)
    packets = state.packets_in_flight.values()
    tokens = (packet for packet in packets if (packet.kind, packet.source, packet.target) == route)
    return any(token.since_ns >= state.nodes[drop.source].last_token_ns for token in tokens)


def _find_token(state: ClusterData, nodeid: int) -> TokenPosition:
    """Return the position of the token of a node's membership, or else of the token that moved last."""
    node = state.nodes.get(nodeid)
    if node is None or state.token.node == nodeid:
        return state.token
    if node.state == OPERATIONAL and node.ring_id is not None:
        return state.tokens.get(node.ring_id, state.token)
    return state.token


def _is_token_in_flight(state: ClusterData, source: int, target: int) -> bool:
    position = _find_token(state, source)
    return position.status == "flying" and position.target == target


# Recordings


def on_stall_ended(state: ClusterData, event: ev.Event, body: ev.StallEnded) -> None:
    """Update the duration of the longest stall across all rings."""
    state.earlier_stall_ns = state.longest_stall_ns
    state.longest_stall_ns = max(state.longest_stall_ns, body.lasted_ns)


def on_capture_gap(state: ClusterData, event: ev.Event, body: ev.CaptureGap) -> None:
    """Forget the token and its timers, so that the missing packets don't look like a stopped token."""
    state.tokens.clear()
    state.clear_token()
    for node in state.nodes.values():
        node.forget_token()


def on_source_ended(state: ClusterData, event: ev.Event, body: ev.SourceEnded) -> None:
    """Forget the node's token timer, and the token too if no other node shows it."""
    state.get_or_add_node(event).forget_token()
    if not any(node.last_token for node in state.nodes.values()):
        state.tokens.clear()
        state.clear_token()
