"""The GATHER and COMMIT states, in which nodes agree on a membership (`totemsrp.c: memb_*`).

The problem: when the token stops, no node knows why. Another node might be off, slow, or unreachable, and each node
might suspect a different one. There is no leader to ask, but a ring works only if its members have the same list.

Each node therefore multicasts join messages with two lists: the nodes that it knows (`proc`), and those that it
considers failed (`failed`). The known nodes that haven't failed are the *candidates*.

    OPERATIONAL
        │ The token times out, or a join or a message from another ring arrives.
        ▼
    GATHER ◄──┐ A join adds to the lists, or the consensus timeout
        ├─────┘ marks the nodes that haven't agreed as failed.
        │
        │ All candidates have sent the same lists, so the lowest one creates the commit token.
        ▼
    COMMIT      The commit token's first lap collects what each node has received.
        │
        ▼
    RECOVERY    Its second lap tells every node the result (see `recovery`).

If the token is lost in COMMIT or RECOVERY, the node returns to GATHER.

Why it works:

- The members agree. A join counts only if both of its lists match (`process_join`), and a node forwards the commit
  token only if it names exactly that node's candidates (`handle_commit_token_in_gather`).
- GATHER ends. The lists grow instead of starting over, and the number of nodes is finite. A node that doesn't agree in
  time is marked as failed (`handle_consensus_timeout`). At worst, a node forms a ring by itself.
- Rings can't be confused. A ring's ID combines its lowest node ID with a sequence number that only grows, because the
  members store it on disk (`enter_commit`).

A node that counts as failed might still be running, and each partition forms its own ring. Quorum, which isn't part of
Totem, decides which of them can write.

See section 6 of the Totem paper (Amir et al., 1995). Section 6.2.1 lists the events that change the membership.
"""

from collections.abc import Iterable

from totemviz.protocols.totem.config import RING_SEQ_STEP
from totemviz.protocols.totem.effects import FlushSocket, LogLevel, RingId, StoreRingId, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance, merge_node_ids
from totemviz.protocols.totem.seq import seq_lt
from totemviz.protocols.totem.states import COMMIT, GATHER, NO_GATHER_REASON, OPERATIONAL, GatherReason
from totemviz.protocols.totem.wire import EMPTY_ENTRY, CommitEntry, CommitToken, Join, MergeDetect
from totemviz.units import MS


def enter_gather(node: TotemInstance, reason: GatherReason, text: str = "") -> None:
    """Enter the GATHER state and send a join message (`memb_state_gather_enter`).

    In GATHER, the nodes agree on a new membership. The lists of known and failed nodes aren't reset. They only grow
    until a new ring is operational. `text` replaces the text of `reason` in the event, but not in the log.
    """
    # A late token must not add messages to the ring that is being replaced.
    node.orf_token_discard = True
    node.originated_orf_token = False
    merge_node_ids([node.nodeid], node.proc)
    # Report the state change first, so that it precedes the join and the timers that it causes.
    node.emit_state_entered(GATHER, reason.value, text or reason.text)
    send_join(node)
    node.set_timer(TotemTimer.JOIN)
    node.set_timer(TotemTimer.CONSENSUS)
    for timer in (TotemTimer.TOKEN_RETRANSMIT, TotemTimer.TOKEN_LOSS, TotemTimer.TOKEN_WARNING):
        node.cancel_timer(timer)
    node.cancel_timer(TotemTimer.MERGE_DETECT)
    node.merge_detect_running = False
    node.consensus = {node.nodeid}
    node.log(LogLevel.DEBUG, f"entering GATHER state from {reason.value}({reason.text}).")
    node.state = GATHER


def send_join(node: TotemInstance) -> None:
    """Multicast a join message, with which `node` proposes a membership (`memb_join_message_send`).

    The message carries two lists of node IDs: all nodes that `node` knows of (`proc`), and those that it considers
    failed (`failed`).
    """
    node.multicast(Join(node.nodeid, 0, node.nodeid, node.ring_id.seq, tuple(node.proc), tuple(node.failed)))


def send_leave(node: TotemInstance) -> None:
    """Multicast a leave message (`memb_leave_message_send`).

    A leave message is a join with node ID 0 in its header and the sender at the end of the failed list.
    """
    node.log(LogLevel.DEBUG, "sending join/leave message")
    merge_node_ids([node.nodeid], node.failed)
    other_nodes = tuple(nodeid for nodeid in node.proc if nodeid != node.nodeid)
    node.multicast(Join(0, 0, node.nodeid, node.ring_id.seq, other_nodes, tuple(node.failed)))


def mark_failed(node: TotemInstance, nodeids: Iterable[int]) -> None:
    """Add `nodeids` to the nodes that `node` considers failed, which excludes them from the next membership."""
    merge_node_ids(nodeids, node.failed)


def handle_join_timeout(node: TotemInstance) -> None:
    """Resend the join message and restart the join timer (`memb_timer_function_state_gather`)."""
    send_join(node)
    node.set_timer(TotemTimer.JOIN)


def handle_consensus_timeout(node: TotemInstance, text: str = "") -> None:
    """Mark the nodes that haven't agreed in time as failed, and restart GATHER.

    If all candidates have agreed, wait for the commit token instead. `text` is
    passed to `enter_gather`.

    Source: `totemsrp.c: memb_state_consensus_timeout_expired`.
    """
    if has_consensus(node):
        node.consensus = {node.nodeid}
        node.set_timer(TotemTimer.TOKEN_LOSS)
        node.set_timer(TotemTimer.TOKEN_WARNING)
        return
    # A failed node never agrees, so the others would otherwise wait forever.
    overdue = [nodeid for nodeid in node.proc if nodeid not in node.consensus]
    mark_failed(node, overdue)
    enter_gather(node, GatherReason.CONSENSUS_TIMEOUT, text)


def get_membership_candidates(node: TotemInstance) -> list[int]:
    """Return the IDs of the nodes that `node` knows of and doesn't consider failed, in order of discovery."""
    return [nodeid for nodeid in node.proc if nodeid not in node.failed]


def has_consensus(node: TotemInstance) -> bool:
    """Return whether all nodes that `node` knows of, except failed ones, agree with it on the new membership.

    A node agrees if it has sent a join message with the same lists of known and failed nodes as `node`. Only joins
    since `node` last entered GATHER count.
    """
    return all(nodeid in node.consensus for nodeid in get_membership_candidates(node))


# Token loss in each state


def handle_token_loss_in_operational(node: TotemInstance) -> None:
    """Enter GATHER after the token timeout. It isn't known yet which node failed.

    Source: `totemsrp.c: timer_function_orf_token_timeout`.
    """
    config = node.config
    # Without this timeout, the ring would wait forever for a failed node,
    # and every write would hang (puzzle `break-freeze`).
    if not config.rules.token_timeout:
        return
    node.log(LogLevel.DEBUG, "The token was lost in the OPERATIONAL state.")
    node.log(
        LogLevel.NOTICE,
        "A processor failed, forming new configuration: "
        f"token timed out ({config.token_ms}ms), "
        f"waiting {config.consensus_ms}ms for consensus.",
    )
    enter_gather(node, GatherReason.TOKEN_LOST_OPERATIONAL)


def handle_token_loss_in_gather(node: TotemInstance) -> None:
    """Restart GATHER, because the nodes agreed, but no commit token arrived.

    Nodes that haven't agreed again since then are marked as failed.

    Source: `totemsrp.c: timer_function_orf_token_timeout`.
    """
    consensus_ms = node.config.consensus_ms
    node.log(LogLevel.DEBUG, f"The consensus timeout expired ({consensus_ms}ms).")
    handle_consensus_timeout(node, GatherReason.CONSENSUS_EXPIRED.text)
    enter_gather(node, GatherReason.CONSENSUS_EXPIRED)


def handle_token_loss_in_commit(node: TotemInstance) -> None:
    """Enter GATHER because the commit token didn't return.

    Source: `totemsrp.c: timer_function_orf_token_timeout`.
    """
    node.log(LogLevel.DEBUG, "The token was lost in the COMMIT state.")
    enter_gather(node, GatherReason.TOKEN_LOST_COMMIT)


def handle_token_loss_in_recovery(node: TotemInstance) -> None:
    """Restore the old ring's state and enter GATHER, because recovery has failed.

    Source: `totemsrp.c: timer_function_orf_token_timeout`.
    """
    node.log(LogLevel.DEBUG, "The token was lost in the RECOVERY state.")
    restore_old_ring(node)
    enter_gather(node, GatherReason.TOKEN_LOST_RECOVERY)
    node.orf_token_discard = True


def restore_old_ring(node: TotemInstance) -> None:
    """Reset the node's record of received messages to that of its last operational ring, after a failed recovery.

    This restores the aru and the highest received sequence number. Source: `totemsrp.c: old_ring_state_restore`.
    """
    node.aru = node.old_ring_aru
    node.high_seq_received = node.old_ring_high_seq_received
    node.log(
        LogLevel.DEBUG,
        f"Restoring instance->my_aru {node.aru:x} my high seq received {node.high_seq_received:x}",
    )


# Messages from other rings


def handle_merge_detect_timeout(node: TotemInstance) -> None:
    """Multicast a merge detect message if this node is the representative of an operational ring.

    The timer runs only while the ring is idle (`timer_function_merge_detect_timeout`).
    """
    node.merge_detect_running = False
    # Idle rings multicast nothing else, so they need this message to detect each other.
    if node.state is OPERATIONAL and node.is_rep and node.config.quirks.sends_merge_detect:
        node.multicast(MergeDetect(node.nodeid, 0, node.nodeid, node.ring_id))


def handle_foreign_message_in_operational(
    node: TotemInstance,
    sender: int,
    reason: GatherReason,
) -> None:
    """Enter GATHER to merge with another ring, after a message from that ring.

    `sender` is a node ID, and `reason` is logged for the state change.

    Source: `totemsrp.c: message_handler_mcast, message_handler_memb_merge_detect`.
    """
    merge_node_ids([sender], node.proc)
    enter_gather(node, reason)


def handle_foreign_message_in_gather(
    node: TotemInstance,
    sender: int,
    reason: GatherReason,
) -> None:
    """Restart GATHER if a message from another ring reveals an unknown node.

    `sender` is a node ID, and `reason` is logged for the state change.

    Source: `totemsrp.c: message_handler_mcast, message_handler_memb_merge_detect`.
    """
    if sender not in node.proc:
        handle_foreign_message_in_operational(node, sender, reason)


# Join messages


def flush_after_pause(node: TotemInstance) -> bool:
    """Check whether corosync was paused, and return True if the join message that just arrived must be ignored.

    A pause is detected, and logged, if the pause timer hasn't run for more than half the token timeout (`pause_flush`).
    If other packets are also waiting in the socket, they are discarded, and the result is True. The result is always
    False if the `pause_flushes_joins` quirk is off.
    """
    paused_ms = node.now_ns // MS - node.pause_timestamp_ns // MS
    if paused_ms <= node.config.token_ms // 2 or not node.config.quirks.pause_flushes_joins:
        return False
    node.log(LogLevel.NOTICE, f"Process pause detected for {paused_ms} ms, flushing membership messages.")
    if node.datagrams_waiting == 0:
        return False
    node.out.append(FlushSocket())
    return True


def handle_join_in_operational(node: TotemInstance, join: Join) -> None:
    """Start to form a new ring, because a join message has arrived.

    The message is ignored if it lists this node as failed, or if a current member
    sent it before this ring was formed (`ignore_join_under_operational`).
    """
    # A delayed join must not break up the ring that it helped to form.
    stale = join.system_from in node.members and join.ring_seq < node.ring_id.seq
    if node.nodeid not in join.failed and not stale:
        process_join(node, join)


def handle_join_in_commit(node: TotemInstance, join: Join) -> None:
    """Abandon the new ring and return to GATHER after a join message.

    The message is ignored unless it comes from a member of the new ring, and its
    ring sequence number is at least that of the new ring.

    Source: `totemsrp.c: message_handler_memb_join`.
    """
    if _is_new_join_from_member(node, join):
        process_join(node, join)
        enter_gather(node, GatherReason.JOIN_COMMIT)


def handle_join_in_recovery(node: TotemInstance, join: Join) -> None:
    """Abort the recovery and return to GATHER after a join message.

    The message is ignored unless it comes from a member of the new ring, and its
    ring sequence number is at least that of the new ring.

    Source: `totemsrp.c: message_handler_memb_join`.
    """
    if _is_new_join_from_member(node, join):
        process_join(node, join)
        restore_old_ring(node)
        enter_gather(node, GatherReason.TOKEN_LOST_RECOVERY)
        enter_gather(node, GatherReason.JOIN_RECOVERY)


def _is_new_join_from_member(node: TotemInstance, join: Join) -> bool:
    return join.system_from in node.new_members and join.ring_seq >= node.ring_id.seq


def process_join(node: TotemInstance, join: Join) -> None:
    """Count a join toward consensus, or merge its lists and restart GATHER.

    An OPERATIONAL node enters GATHER in any case.
    Source: `totemsrp.c: memb_join_process`.
    """
    _record_leave(node, join)
    sender = join.system_from
    proc = set(join.proc)
    failed = set(join.failed)
    my_proc = set(node.proc)
    my_failed = set(node.failed)
    # Only identical lists count, or the nodes could commit to different rings.
    if proc == my_proc and failed == my_failed:
        _record_agreement(node, join)
    elif (proc <= my_proc and failed <= my_failed) or sender in my_failed:
        pass  # The sender is outdated or marked as failed.
    else:
        merge_node_ids(join.proc, node.proc)
        if node.nodeid in failed:
            # The sender rejects this node, so the two nodes could never agree.
            mark_failed(node, [sender])
        elif sender in node.members:
            mark_failed(node, join.failed)
        enter_gather(node, GatherReason.MERGE_JOIN)
        return
    if node.state is OPERATIONAL:
        enter_gather(node, GatherReason.JOIN_OPERATIONAL)


def _record_leave(node: TotemInstance, join: Join) -> None:
    """If a join is a leave message, note that its sender has shut down cleanly."""
    if not join.is_leave:
        return
    if join.failed:
        leaver = join.failed[-1]
        node.log(LogLevel.DEBUG, f"Received LEAVE message from {leaver}")
        merge_node_ids([leaver], node.announced_leave)
    else:
        node.log(LogLevel.DEBUG, "Received LEAVE message from 0")


def _record_agreement(node: TotemInstance, join: Join) -> None:
    """Count the sender toward consensus, and start to commit once all nodes agree.

    Source: `totemsrp.c: memb_join_process`.
    """
    if not join.is_leave:
        node.consensus.add(join.system_from)
    if not has_consensus(node):
        return
    if node.failed_to_recv:
        # This node can't receive messages, so it forms a ring by itself.
        node.failed_to_recv = False
        node.proc = [node.nodeid]
        node.failed = []
    elif min(get_membership_candidates(node), default=-1) != node.nodeid:
        # Only the node with the lowest ID creates the commit token.
        return
    _create_commit_token(node)
    enter_commit(node)


# Commit token


def _create_commit_token(node: TotemInstance) -> None:
    node.log(LogLevel.DEBUG, "Creating commit token because I am the rep.")
    addr = tuple(sorted(get_membership_candidates(node)))
    # Without a new ID, late packets of the old ring would be accepted in the new one.
    ring_id = RingId(node.nodeid, node.token_ring_id_seq + RING_SEQ_STEP)
    node.commit_token = CommitToken(node.nodeid, 0, 0, ring_id, 0, addr, (EMPTY_ENTRY,) * len(addr))


def handle_commit_token_in_gather(node: TotemInstance, token: CommitToken) -> None:
    """Enter COMMIT if the commit token proposes the expected membership.

    Source: `totemsrp.c: message_handler_memb_commit_token`.
    """
    # A complete token has no entry left. Corosync would write past its end.
    complete = token.memb_index >= len(token.addr)
    is_newer = token.ring_id.seq > node.ring_id.seq
    candidates = get_membership_candidates(node)
    # A node that disagrees drops the token, so the ring can't form.
    if set(token.addr) == set(candidates) and is_newer and not complete:
        node.commit_token = token
        enter_commit(node)


def enter_commit(node: TotemInstance) -> None:
    """Fill in this node's entry in the commit token, forward the token, and enter COMMIT.

    The token must already be stored in `node.commit_token`. The node adopts the token's ring ID, and writes it to disk.
    Source: `totemsrp.c: memb_state_commit_enter`.
    """
    token = node.commit_token
    assert token is not None
    # If this attempt fails, the next one must still recover the last working ring.
    if not node.old_ring_saved:
        node.old_ring_saved = True
        node.old_ring_id = node.ring_id
        node.old_ring_aru = node.aru
        node.old_ring_high_seq_received = node.high_seq_received
        node.log(LogLevel.DEBUG, f"Saving state aru {node.aru:x} high seq received {node.high_seq_received:x}")
    _fill_commit_entry(node, token)
    send_commit_token(node, token, token.addr[token.memb_index % len(token.addr)])
    node.cancel_timer(TotemTimer.JOIN)
    node.cancel_timer(TotemTimer.CONSENSUS)
    node.ring_id = token.ring_id
    # Without this file, a restarted node could use a ring ID twice.
    # Corosync waits for the write, so a hung disk can stop it here.
    node.out.append(StoreRingId(node.ring_id.seq))
    node.token_ring_id_seq = node.ring_id.seq
    node.log(LogLevel.DEBUG, "entering COMMIT state.")
    node.state = COMMIT
    node.set_timer(TotemTimer.TOKEN_RETRANSMIT)
    node.set_timer(TotemTimer.TOKEN_LOSS)
    node.set_timer(TotemTimer.TOKEN_WARNING)
    node.trc = node.pbl = node.cbl = 0
    node.emit_state_entered(COMMIT, NO_GATHER_REASON, "the nodes agree, and the commit token collects their state")


def send_commit_token(node: TotemInstance, token: CommitToken, target: int) -> None:
    """Increment the commit token's counter, and send it to the node ID `target` (`memb_state_commit_token_send`).

    A copy is saved for retransmission.
    """
    token.token_seq += 1
    token.nodeid = node.nodeid
    token.target = target
    node.send_token(token, target)


def _fill_commit_entry(node: TotemInstance, token: CommitToken) -> None:
    """Write this node's entry into the commit token (`memb_state_commit_token_update`).

    Also clear `received_flg` for each node that is missing a message that another member of the same old ring has.
    """
    index = token.memb_index
    node.new_members = token.addr
    node.received_flg = node.aru == node.high_seq_received
    entries = list(token.entries)
    # Without these entries, recovery wouldn't know which messages to resend.
    entries[index] = CommitEntry(node.old_ring_id, node.old_ring_aru, node.high_delivered, int(node.received_flg))
    same_ring_indexes = [i for i in range(index + 1) if entries[i].ring_id == node.old_ring_id]
    high_aru = entries[index].aru
    for i in same_ring_indexes:
        if seq_lt(high_aru, entries[i].aru):
            high_aru = entries[i].aru
    for i in same_ring_indexes:
        entry = entries[i]
        if seq_lt(entry.aru, high_aru):
            entries[i] = CommitEntry(entry.ring_id, entry.aru, entry.high_delivered, 0)
            if i == index:
                node.received_flg = False
    token.entries = tuple(entries)
    token.memb_index = index + 1
