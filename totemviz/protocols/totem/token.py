"""Token handling, in the same order as `totemsrp.c: message_handler_orf_token`.

Only the token holder can send, and the token supplies the sequence numbers, so all messages have a single order. Start
reading at `handle_token`, which calls the four stages of a token visit. Each stage emits one observation.

Some comments refer to a puzzle that disables the rule. To try one, run a command such as `totemviz lesson break-order`.
"""

from functools import lru_cache

from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import membership, ordering, recovery
from totemviz.protocols.totem.config import RETRANSMIT_ENTRIES_MAX, SORT_QUEUE_SLOTS
from totemviz.protocols.totem.effects import LogLevel, SendPacket, TokenSent, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.seq import U32_MASK, seq_lt, seq_lte
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY, GatherReason
from totemviz.protocols.totem.totempg import QueuedPacket
from totemviz.protocols.totem.wire import HoldCancel, Mcast, Token

_TOKEN_SENT = TokenSent()
RetransmitChecked = lru_cache(maxsize=256)(totem.RetransmitChecked)
"""Creates the observation of stage 2. Most visits report the same values, so they share one object."""


def handle_token(node: TotemInstance, token: Token) -> None:
    """Process a token visit: resend and send messages, and pass the token on.

    `token` is modified in place and becomes the outgoing token. A duplicate, a
    token of another ring, and any token in the GATHER or COMMIT state are ignored.
    The effects are appended to `node.out`.

    Source: `totemsrp.c: message_handler_orf_token`.
    """
    if not accept_token(node, token):
        return
    previous_aru = node.last_aru

    receive(node, token)  # Stage 1
    resent, allowance = check_retransmits(node, token)  # Stage 2
    sent = multicast(node, token, allowance)  # Stage 3
    update_and_pass(node, token, resent + sent, previous_aru)  # Stage 4


def receive(node: TotemInstance, token: Token) -> None:
    """Take the token, and learn what all nodes have received (stage 1).

    Source: `totemsrp.c: message_handler_orf_token`.
    """
    node.token_accepted_ns = node.now_ns

    # Without the aru ("all received up to"), copies would be kept forever.
    freed = 0
    if node.state is OPERATIONAL:
        freed = ordering.free_messages(node, token.aru)

    # One reading of the aru isn't enough (puzzle `break-second-reading`).
    node.last_aru = token.aru

    flush_packer(node)
    fields = get_token_event_fields(token)
    node.out.append(totem.TokenReceived(node.ring_id, *fields, node.aru, freed))


def check_retransmits(node: TotemInstance, token: Token) -> tuple[int, int]:
    """Resend what other nodes lack, and request what this node lacks (stage 2).

    Source: `totemsrp.c: orf_token_rtr`.

    Returns:
        A tuple (number of messages resent, remaining allowance).
    """
    # Without a limit, a busy node could overflow the receivers' buffers.
    allowance = calculate_allowance(node, token)

    # Without the retransmit (rtr) list, one lost packet would block
    # all later messages on its receiver (puzzle `break-resend`).
    resent = _resend_requested(node, token, allowance)
    requested, missing = _request_missing(node, token)
    node.out.append(RetransmitChecked(resent, requested, missing, allowance))

    if node.config.cancel_token_hold_on_retransmit and (token.rtr or resent):
        node.token_held = False
    count = len(resent)
    return count, allowance - count


def multicast(node: TotemInstance, token: Token, allowance: int) -> int:
    """Send and number the queued messages, and return the count (stage 3).

    Source: `totemsrp.c: orf_token_mcast`.
    """
    if node.state is RECOVERY:
        node.set_timer(TotemTimer.TOKEN_RETRANSMIT)
    queue = node.get_active_send_queue()
    count = 0
    if queue and _has_room_for_copies(node, token, allowance):
        count = min(len(queue), allowance)

    # The token has the only counter, so each message gets its own number.
    # Without it, the nodes couldn't agree on an order (puzzle `break-order`).
    first_seq = (token.seq + 1) & U32_MASK
    for _ in range(count):
        token.seq = (token.seq + 1) & U32_MASK
        send_message(node, queue.popleft(), token.seq)

    node.out.append(totem.MessagesMulticast(first_seq, count, len(queue)))
    ordering.advance_aru(node)
    return count


def update_and_pass(
    node: TotemInstance,
    token: Token,
    sent: int,
    previous_aru: int,
) -> None:
    """Update the token with this node's state, and pass the token on (stage 4).

    Source: `totemsrp.c: token_send`.
    """
    hold = node.token_held and node.is_rep
    update_flow_control(node, token, sent)

    # A node that lacks a message lowers the aru so that others keep their copies.
    _update_aru(node, token)
    if not _check_aru_progress(node, token, previous_aru):
        return

    pass_token(node, token, hold)
    _deliver_own_messages(node, token)
    finish_visit(node, hold)


# The details of a visit


def pass_token(node: TotemInstance, token: Token, hold: bool) -> None:
    """Send the token to the next member (`totemsrp.c: token_send`).

    If `hold` is true, the ring is idle, and the token is only saved for later.
    """
    # Without this counter, a resent token would look like a new one.
    node.token_seq = token.token_seq
    token.token_seq = (token.token_seq + 1) & U32_MASK
    if node.state is RECOVERY:
        recovery.advance_recovery(node, token)

    token.nodeid = node.nodeid
    token.target = node.get_successor()
    fields = get_token_event_fields(token)
    node.out.append(totem.TokenPassed(*fields, node.aru, token.target, hold))
    if hold:
        node.save_token(token, token.target)
    else:
        node.send_token(token, token.target)


def accept_token(node: TotemInstance, token: Token) -> bool:
    """Return whether to accept a token. If it is ignored, report the reason (`message_handler_orf_token`)."""
    if node.orf_token_discard:
        node.out.append(totem.TokenIgnored(token.ring_id, token.token_seq, "gathering"))
        return False
    _detect_idle(node, token)  # Corosync flushes received packets next, which does nothing with knet and udpu.
    if node.state is COMMIT:
        return False

    # With a second token on the ring, two messages could get the same number.
    if token.ring_id != node.ring_id:
        reason = "other ring"
    elif seq_lte(token.token_seq, node.token_seq):
        reason = "duplicate"
    else:
        return True

    freed = 0
    if node.config.quirks.token_copy_frees_messages and node.state is OPERATIONAL:
        freed = ordering.free_messages(node, token.aru)
    node.out.append(totem.TokenIgnored(token.ring_id, token.token_seq, reason, freed))
    return False


def get_token_event_fields(token: Token) -> tuple[int, int, int, int, int, int, tuple[int, ...]]:
    """Return the token's fields in the order in which `TokenReceived` and `TokenPassed` take them.

    Returns:
        A tuple (token_seq, seq, aru, aru_addr, fcc, backlog, sequence numbers in the rtr list).
    """
    requested = tuple(seq for _, seq in token.rtr) if token.rtr else ()
    return token.token_seq, token.seq, token.aru, token.aru_addr, token.fcc, token.backlog, requested


def flush_packer(node: TotemInstance) -> None:
    """Move the staged messages to the send queue if it has a free slot.

    Source: `totempg.c: callback_token_received_fn`.
    """
    if node.packer.staged and node.send_queue_free:
        packed = node.packer.flush()
        assert packed is not None
        queue = node.new_trans_queue if node.waiting_trans_ack else node.new_queue
        queue.append(packed)


def calculate_allowance(node: TotemInstance, token: Token) -> int:
    """Return how many messages the node can send in this token visit (`fcc_calculate`)."""
    config = node.config
    allowance = config.max_messages
    window_left = (config.window_size - token.fcc) & U32_MASK
    allowance = min(allowance, window_left)
    node.cbl = len(node.get_active_send_queue()) + node.recorded_backlog
    # Without a fair share, the first busy nodes would use up the whole window.
    demand = (token.backlog + node.cbl - node.pbl) & U32_MASK
    if demand:
        share = config.window_size * node.pbl // demand
        if 0 < share < allowance:
            allowance = share
    return allowance


def _resend_requested(
    node: TotemInstance,
    token: Token,
    allowance: int,
) -> tuple[int, ...]:
    """Resend up to `allowance` requested messages, and return their numbers.

    Source: `totemsrp.c: orf_token_rtr`.
    """
    if not token.rtr:
        return ()
    node.log(LogLevel.DEBUG, f"Retransmit List {len(token.rtr)}")
    numbers = "".join(f"{seq:x} " for _, seq in token.rtr)
    node.log(LogLevel.NOTICE, "Retransmit List: " + numbers)
    queue = node.get_active_sort_queue()
    resent: list[int] = []
    remaining = []
    for entry in token.rtr:
        ring_id, seq = entry
        can_resend = len(resent) < allowance and ring_id == node.ring_id
        if can_resend and not queue.in_range(seq):
            node.log(LogLevel.DEBUG, "sq not in range")
        # The first node that has a copy answers, even if it isn't the sender.
        slot = queue.slots.get(seq) if can_resend else None
        if slot is None:
            remaining.append(entry)
        else:
            node.out.append(SendPacket(0, slot.datagram))
            resent.append(seq)
    token.rtr = tuple(remaining)
    return tuple(resent)


def _request_missing(
    node: TotemInstance,
    token: Token,
) -> tuple[tuple[int, ...], tuple[tuple[int, int], ...]]:
    """Add the messages that this node lacks to the rtr list (`orf_token_rtr`).

    Returns:
        The added numbers, and (number, miss count) pairs for those that must wait.
    """
    if node.aru == token.seq:
        return (), ()
    is_delayed = node.config.quirks.delays_retransmit_request
    queue = node.get_active_sort_queue()
    entries = list(token.rtr)
    listed = {seq for _, seq in entries}
    requested: list[int] = []
    missing: list[tuple[int, int]] = []
    seq = node.aru
    while seq != token.seq and len(entries) < RETRANSMIT_ENTRIES_MAX:
        seq = (seq + 1) & U32_MASK
        if not queue.in_range(seq):
            break
        if seq in queue:
            continue
        count = queue.record_miss(seq)
        # The token can overtake a message, so a request has to wait a few visits.
        if count < node.config.miss_count_const and is_delayed:
            missing.append((seq, count))
        elif seq not in listed and node.config.rules.retransmit_list:
            entries.append((node.ring_id, seq))
            requested.append(seq)
    token.rtr = tuple(entries)
    return tuple(requested), tuple(missing)


def _has_room_for_copies(node: TotemInstance, token: Token, allowance: int) -> bool:
    """Return whether the sort queue can keep `allowance` more messages until all nodes have them (`fcc_rtr_limit`)."""
    max_seq = (node.last_released + SORT_QUEUE_SLOTS - allowance - node.config.window_size) & U32_MASK
    return not seq_lt(max_seq, token.seq)


def send_message(node: TotemInstance, packet: QueuedPacket, seq: int) -> None:
    """Multicast a packet with the sequence number `seq`, and keep a copy (`orf_token_mcast`)."""
    mcast = Mcast(
        node.nodeid, 0, node.nodeid, seq, node.global_seqno, node.ring_id, packet.payload, packet.encapsulated
    )
    node.global_seqno += 1
    datagram = mcast.encode()
    # If every packet is lost, this copy is the only one that can be resent.
    node.get_active_sort_queue().insert(seq, StoredMessage(mcast, datagram))
    node.high_seq_received = seq
    node.out.append(totem.MessageOrdered(seq, packet.numbers))
    node.out.append(SendPacket(0, datagram))


def update_flow_control(node: TotemInstance, token: Token, sent: int) -> None:
    """Replace this node's share of the token's message count and backlog (`totemsrp.c: fcc_token_update`)."""
    token.fcc = (token.fcc + sent - node.trc) & U32_MASK
    token.backlog = (token.backlog + node.cbl - node.pbl) & U32_MASK
    node.trc = sent
    node.pbl = node.cbl


def _update_aru(node: TotemInstance, token: Token) -> None:
    """Lower or raise the token's aru ("all received up to") to that of this node.

    Source: `totemsrp.c: message_handler_orf_token`.
    """
    # Any node can lower the aru, and then puts its ID in `aru_addr`. Only that
    # node can raise the aru again, because another node would hide the gap.
    # If no node has lowered the aru, any node can raise it.
    if seq_lt(node.aru, token.aru) or token.aru_addr in (node.nodeid, 0):
        token.aru = node.aru
        token.aru_addr = 0 if token.aru == token.seq else node.nodeid


def _check_aru_progress(
    node: TotemInstance,
    token: Token,
    previous_aru: int,
) -> bool:
    """Enter GATHER if the aru is stuck, and return whether the visit can continue.

    Source: `totemsrp.c: message_handler_orf_token`.
    """
    if token.aru == previous_aru and token.aru_addr != 0:
        node.aru_count += 1
    else:
        node.aru_count = 0
    # A node that gets the token but no messages would eventually stop the ring.
    is_lagging = token.aru_addr == node.nodeid
    is_stuck = node.aru_count > node.config.fail_recv_const
    if is_stuck and is_lagging is node.config.quirks.failing_node_expels_itself:
        node.log(LogLevel.ERROR, "FAILED TO RECEIVE")
        node.failed_to_recv = is_lagging
        membership.mark_failed(node, [token.aru_addr])
        membership.enter_gather(node, GatherReason.FAILED_TO_RECEIVE)
        return False
    return True


def _deliver_own_messages(node: TotemInstance, token: Token) -> None:
    # A write is confirmed before other nodes have it, so it can still be lost (puzzle `break-lost-ok`).
    if not node.config.quirks.only_agreed_delivery:
        ordering.update_safe_seq(node, token.aru)
    if node.state is OPERATIONAL and node.high_delivered != node.high_seq_received:
        ordering.deliver_ready_messages(node)


def finish_visit(node: TotemInstance, hold: bool) -> None:
    """Restart the token timers. If `hold` is true, also start the timer that releases the held token."""
    arm_token_timers(node)
    if hold:
        node.set_timer(TotemTimer.HOLD_RETRANSMIT)
        node.hold_running = True
    node.out.append(_TOKEN_SENT)


# The first token, and lost tokens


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


def retransmit_token(
    node: TotemInstance,
    reason: str = "retransmit timeout",
) -> None:
    """Resend the saved token and restart the retransmit timer, except in GATHER.

    Source: `totemsrp.c: timer_function_token_retransmit_timeout`.

    `reason` is reported in the `TokenReleased` event.
    """
    if node.state is GATHER:
        return
    # Without resending, one lost token would force a new membership
    # (puzzle `break-lost-token`).
    if reason == "retransmit timeout" and not node.config.rules.token_resend:
        return
    node.resend_token(reason)
    node.set_timer(TotemTimer.TOKEN_RETRANSMIT)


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


# The idle ring


def _detect_idle(node: TotemInstance, token: Token) -> None:
    """Count the visits without a new message, and decide whether to hold the idle token to save CPU time."""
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
    limit = node.config.seqno_unchanged_const
    is_idle = node.seq_unchanged > limit if node.is_rep else node.seq_unchanged >= limit
    node.token_held = is_idle and node.config.quirks.holds_idle_token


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


def handle_hold_timeout(node: TotemInstance) -> None:
    """Send the token that was held back on an idle ring, now that the hold time has ended.

    Nothing is sent in the GATHER or COMMIT state. The source is `timer_function_token_hold_retransmit_timeout`.
    """
    node.hold_running = False
    if node.state in (OPERATIONAL, RECOVERY):
        node.resend_token(totem.HOLD_TIME_OVER)
