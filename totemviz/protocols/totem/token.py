"""Token handling, in the same order as `totemsrp.c: message_handler_orf_token`.

A token visit emits one observation for each of its four stages: receive, retransmit check, multicast, and update and
pass. The node delivers its own messages after it has passed the token.
"""

from __future__ import annotations

from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import membership, ordering, recovery
from totemviz.protocols.totem.config import RETRANSMIT_ENTRIES_MAX, SORT_QUEUE_SLOTS
from totemviz.protocols.totem.effects import LogLevel, SendPacket, TokenSent, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.seq import U32_MASK, seq_lt, seq_lte
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY, GatherReason
from totemviz.protocols.totem.wire import HoldCancel, Mcast, Token

_TOKEN_SENT = TokenSent()
_NOTHING_MISSING: dict[int, totem.RetransmitChecked] = {}
"""Cached observations, by allowance, for the common case that no message is missing."""


def handle_token(node: TotemInstance, token: Token) -> None:
    """Process a token visit: retransmit and send messages, and pass the token on (`message_handler_orf_token`).

    `token` is modified in place and becomes the outgoing token. A duplicate, a token of another ring, and any token in
    the GATHER or COMMIT state are ignored. The effects are appended to `node.out`.
    """
    if node.orf_token_discard:
        node.out.append(totem.TokenIgnored(token.ring_id, token.token_seq, "gathering"))
        return
    _detect_idle(node, token)  # Corosync flushes received packets next, which does nothing with knet and udpu.
    limit = node.config.seqno_unchanged_const
    quirks = node.config.quirks
    is_rep = node.is_rep
    is_idle = node.seq_unchanged > limit if is_rep else node.seq_unchanged >= limit
    node.token_held = is_idle and quirks.holds_idle_token
    hold = is_rep and node.token_held

    if node.state is COMMIT:
        return
    freed = 0
    frees_before_checks = quirks.token_copy_frees_messages
    if frees_before_checks and node.state is OPERATIONAL:
        freed = ordering.free_messages(node, token.aru)
    if token.ring_id != node.ring_id:
        node.out.append(totem.TokenIgnored(token.ring_id, token.token_seq, "other ring", freed))
        return
    if seq_lte(token.token_seq, node.token_seq):
        node.out.append(totem.TokenIgnored(token.ring_id, token.token_seq, "duplicate", freed))
        return
    if not frees_before_checks and node.state is OPERATIONAL:
        freed = ordering.free_messages(node, token.aru)
    node.token_accepted_ns = node.now_ns
    _flush_packer(node)
    previous_aru = node.last_aru
    node.last_aru = token.aru
    # The two ring IDs are equal. Using the node's lets all events of a ring share one object.
    node.out.append(totem.TokenReceived(node.ring_id, *get_token_event_fields(token), node.aru, freed))

    allowance = _calculate_allowance(node, token)
    resent, allowance = _check_retransmits(node, token, allowance)
    if node.config.cancel_token_hold_on_retransmit and node.token_held and (token.rtr or resent):
        node.token_held = hold = False
    max_seq = (node.last_released + SORT_QUEUE_SLOTS - allowance - node.config.window_size) & U32_MASK
    if seq_lt(max_seq, token.seq):
        allowance = 0
    sent = resent + _multicast(node, token, allowance)

    _update_flow_control(node, token, sent)
    if not _update_aru(node, token, previous_aru):
        return
    node.token_seq = token.token_seq
    token.token_seq = (token.token_seq + 1) & U32_MASK
    if node.state is RECOVERY:
        recovery.advance_recovery(node, token)
    _pass_token(node, token, hold)
    if not quirks.only_agreed_delivery:
        ordering.update_safe_seq(node, token.aru)
    if node.state is OPERATIONAL and node.high_delivered != node.high_seq_received:
        ordering.deliver_ready_messages(node)
    arm_token_timers(node)
    if hold:
        node.set_timer(TotemTimer.HOLD_RETRANSMIT)
        node.hold_running = True
    node.out.append(_TOKEN_SENT)


def get_token_event_fields(token: Token) -> tuple[int, int, int, int, int, int, tuple[int, ...]]:
    """Return the token's fields in the order in which `TokenReceived` and `TokenPassed` take them.

    Returns:
        A tuple (token_seq, seq, aru, aru_addr, fcc, backlog, sequence numbers in the rtr list).
    """
    requested = tuple(seq for _, seq in token.rtr) if token.rtr else ()
    return token.token_seq, token.seq, token.aru, token.aru_addr, token.fcc, token.backlog, requested


def arm_token_timers(node: TotemInstance) -> None:
    """Restart the token loss, token warning, and token retransmit timers (`reset_token_timeout`)."""
    node.out += node.token_timers


def send_initial_token(node: TotemInstance) -> None:
    """Create the first regular (ORF) token of a new ring, and send it to the next member.

    `node` must be the ring's representative. The source is `totemsrp.c: orf_token_send_initial`.
    """
    node.log(LogLevel.DEBUG, "Sending initial ORF token")
    node.set_retrans_flg = bool(node.retrans_queue)
    target = node.get_successor()
    start = node.config.seqno_start_msg
    token = Token(
        node.nodeid,
        target,
        start,
        node.config.seqno_start_token,
        (start - 1) & U32_MASK,
        node.nodeid,
        node.ring_id,
        retrans_flg=int(node.set_retrans_flg),
    )
    node.send_token(token, target)


def send_hold_cancel(node: TotemInstance) -> None:
    """Multicast a request to release the token, which the ring's lowest node holds back while the ring is idle.

    A node calls this when it has a message to send. The request is sent only once, and only if the ring was idle at
    the node's last token visit (`token_hold_cancel_send`).
    """
    if node.token_held:
        node.token_held = False
        node.multicast(HoldCancel(node.nodeid, 0, node.ring_id))


def handle_hold_cancel(node: TotemInstance, message: HoldCancel) -> None:
    """Mark the ring as active, and release the held token if this node is the representative.

    The representative is the member with the lowest node ID. A message from another ring is ignored. Source:
    `totemsrp.c: message_handler_token_hold_cancel`.
    """
    if message.ring_id != node.ring_id:
        return
    node.seq_unchanged = 0
    if not node.is_rep:
        return
    # As in corosync, the hold timer keeps running and can send the token again.
    retransmit_token(node, "hold canceled")


def retransmit_token(node: TotemInstance, reason: str = "retransmit timeout") -> None:
    """Resend the saved token and restart the retransmit timer, unless the node is in GATHER.

    Source: `totemsrp.c: timer_function_token_retransmit_timeout`.

    `reason` is reported in the `TokenReleased` event.
    """
    if node.state is GATHER:
        return
    if reason == "retransmit timeout" and not node.config.rules.token_resend:
        return
    node.resend_token(reason)
    node.set_timer(TotemTimer.TOKEN_RETRANSMIT)


def handle_hold_timeout(node: TotemInstance) -> None:
    """Send the token that was held back on an idle ring, now that the hold time has ended.

    Nothing is sent in the GATHER or COMMIT state. The source is `timer_function_token_hold_retransmit_timeout`.
    """
    node.hold_running = False
    if node.state in (OPERATIONAL, RECOVERY):
        node.resend_token(totem.HOLD_TIME_OVER)


def handle_token_warning_timeout(node: TotemInstance) -> None:
    """Log how long ago the last token arrived, and restart the warning timer (`timer_function_orf_token_warning`).

    Nothing happens if a reload has disabled the warning.
    """
    if not node.is_timer_enabled(TotemTimer.TOKEN_WARNING):
        return  # A configuration reload disabled the warning while the timer was running.
    age_ms = (node.now_ns - node.token_accepted_ns) // 1_000_000
    # Corosync 3.1.7 prints the trailing space, and 3.1.9 doesn't.
    node.log(LogLevel.NOTICE, f"Token has not been received in {age_ms} ms ")
    node.set_timer(TotemTimer.TOKEN_WARNING)


def _detect_idle(node: TotemInstance, token: Token) -> None:
    if token.seq == node.last_seq:
        if not node.merge_detect_running:
            node.merge_detect_running = True
            node.set_timer(TotemTimer.MERGE_DETECT)
        node.seq_unchanged += 1
    else:
        if node.merge_detect_running:
            node.merge_detect_running = False
            node.cancel_timer(TotemTimer.MERGE_DETECT)
        if node.hold_running:
            node.hold_running = False
            node.cancel_timer(TotemTimer.HOLD_RETRANSMIT)
        node.seq_unchanged = 0
    node.last_seq = token.seq


def _flush_packer(node: TotemInstance) -> None:
    """Move the staged messages to the send queue if it has a free slot.

    Source: `totempg.c: callback_token_received_fn`.
    """
    if node.packer.staged and node.send_queue_free:
        packed = node.packer.flush()
        assert packed is not None
        queue = node.new_trans_queue if node.waiting_trans_ack else node.new_queue
        queue.append(packed)


def _calculate_allowance(node: TotemInstance, token: Token) -> int:
    """Return how many messages the node can send in this token visit (`fcc_calculate`)."""
    config = node.config
    allowance = config.max_messages
    window_left = (config.window_size - token.fcc) & U32_MASK
    allowance = min(allowance, window_left)
    node.cbl = len(node.get_active_send_queue()) + node.recorded_backlog
    demand = (token.backlog + node.cbl - node.pbl) & U32_MASK
    if demand:
        share = config.window_size * node.pbl // demand
        if 0 < share < allowance:
            allowance = share
    return allowance


def _check_retransmits(node: TotemInstance, token: Token, allowance: int) -> tuple[int, int]:
    """Resend the messages in the rtr list, and request the ones that this node is missing.

    Source: `totemsrp.c: orf_token_rtr`.

    Returns:
        A tuple (number of messages resent, remaining allowance).
    """
    queue = node.get_active_sort_queue()
    aru = node.aru
    if not token.rtr and aru == token.seq:
        checked = _NOTHING_MISSING.get(allowance)
        if checked is None:
            checked = _NOTHING_MISSING[allowance] = totem.RetransmitChecked((), (), (), allowance)
        node.out.append(checked)
        return 0, allowance
    resent: list[int] = []
    entries = list(token.rtr)
    if entries:
        node.log(LogLevel.DEBUG, f"Retransmit List {len(entries)}")
        node.log(LogLevel.NOTICE, "Retransmit List: " + "".join(f"{seq:x} " for _, seq in entries))
        remaining = []
        for entry in entries:
            ring_id, seq = entry
            can_resend = len(resent) < allowance and ring_id == node.ring_id
            if can_resend and not queue.in_range(seq):
                node.log(LogLevel.DEBUG, "sq not in range")
            slot = queue.slots.get(seq) if can_resend else None
            if slot is None:
                remaining.append(entry)
            else:
                node.out.append(SendPacket(0, slot.datagram))
                resent.append(seq)
        entries = remaining
    requested: list[int] = []
    missing: list[tuple[int, int]] = []
    listed = {seq for _, seq in entries}
    seq = aru
    while seq != token.seq and len(entries) < RETRANSMIT_ENTRIES_MAX:
        seq = (seq + 1) & U32_MASK
        if not queue.in_range(seq):
            break
        if seq in queue:
            continue
        count = queue.record_miss(seq)
        if count < node.config.miss_count_const and node.config.quirks.delays_retransmit_request:
            missing.append((seq, count))
        elif seq not in listed and node.config.rules.retransmit_list:
            entries.append((node.ring_id, seq))
            requested.append(seq)
    token.rtr = tuple(entries)
    node.out.append(totem.RetransmitChecked(tuple(resent), tuple(requested), tuple(missing), allowance))
    return len(resent), allowance - len(resent)


def _multicast(node: TotemInstance, token: Token, allowance: int) -> int:
    """Send up to `allowance` queued packets with new sequence numbers, and return how many were sent.

    Source: `totemsrp.c: orf_token_mcast`.
    """
    queue = node.get_active_send_queue()
    if node.state is RECOVERY:
        node.set_timer(TotemTimer.TOKEN_RETRANSMIT)
    first_seq = (token.seq + 1) & U32_MASK
    count = 0
    if queue and allowance:
        sort_queue = node.get_active_sort_queue()
        while queue and count < allowance:
            packet = queue.popleft()
            token.seq = (token.seq + 1) & U32_MASK
            mcast = Mcast(
                node.nodeid,
                0,
                node.nodeid,
                token.seq,
                node.global_seqno,
                node.ring_id,
                packet.payload,
                packet.encapsulated,
            )
            node.global_seqno += 1
            datagram = mcast.encode()
            sort_queue.insert(token.seq, StoredMessage(mcast, datagram))
            node.out.append(totem.MessageOrdered(token.seq, packet.numbers))
            node.out.append(SendPacket(0, datagram))
            count += 1
        node.high_seq_received = token.seq
    node.out.append(totem.MessagesMulticast(first_seq, count, len(queue)))
    ordering.advance_aru(node)
    return count


def _update_flow_control(node: TotemInstance, token: Token, sent: int) -> None:
    token.fcc = (token.fcc + sent - node.trc) & U32_MASK
    token.backlog = (token.backlog + node.cbl - node.pbl) & U32_MASK
    node.trc = sent
    node.pbl = node.cbl


def _update_aru(node: TotemInstance, token: Token, previous_aru: int) -> bool:
    """Update the token's aru, and return whether the token visit can continue.

    If the aru has been stuck for more than `fail_recv_const` visits, log "FAILED TO RECEIVE", enter GATHER, and return
    False.
    """
    if seq_lt(node.aru, token.aru) or token.aru_addr in (node.nodeid, 0):
        token.aru = node.aru
        token.aru_addr = 0 if token.aru == token.seq else node.nodeid
    if token.aru == previous_aru and token.aru_addr != 0:
        node.aru_count += 1
    else:
        node.aru_count = 0
    is_lagging = token.aru_addr == node.nodeid
    if node.aru_count > node.config.fail_recv_const and is_lagging is node.config.quirks.failing_node_expels_itself:
        node.log(LogLevel.ERROR, "FAILED TO RECEIVE")
        node.failed_to_recv = is_lagging
        membership.mark_failed(node, [token.aru_addr])
        membership.enter_gather(node, GatherReason.FAILED_TO_RECEIVE)
        return False
    return True


def _pass_token(node: TotemInstance, token: Token, hold: bool) -> None:
    """Send the token to the next member, or only save it if `hold` is true (`token_send`)."""
    target = node.get_successor()
    token.nodeid = node.nodeid
    token.target = target
    node.out.append(totem.TokenPassed(*get_token_event_fields(token), node.aru, target, hold))
    if hold:
        node.save_token(token, target)
    else:
        node.send_token(token, target)
