"""The RECOVERY state and the installation of a new ring (extended virtual synchrony).

The problem: a ring can break while a message has reached only some members. If the survivors simply continued, one of
them would have applied a write that another never sees. The sender can't help, because it might be the failed node.

The survivors therefore resend the old ring's messages to each other, encapsulated in messages of the new ring. In this
example, C fails after its message 8 has reached only A:

         old ring    commit token    RECOVERY      delivered
    A    7  8        "aru is 8"      resends 8     7  8  "C left"  new messages
    B    7  -        "aru is 7"      receives 8    7  8  "C left"  new messages
    C    7  8  fails

Why it works:

- A copy still exists. A node keeps each message until the token shows that all members have it
  (`ordering.free_messages`).
- The survivors know what to resend. The commit token has each member's old ring and aru ("all received up to"), so
  they resend everything above the lowest aru (`_queue_old_messages`).
- The resent messages arrive. The new ring repairs losses as usual, and isn't installed until no member has anything
  left to resend and the token's aru covers all of it (`advance_recovery`).
- The change has the same place in each survivor's order. Each delivers the old messages up to the first gap, the
  *transitional configuration* (the survivors), the survivors' messages after the gap, and the *regular configuration*
  (all new members). See `_switch_membership`.

This covers only nodes that move together from the same old ring. A message that reached no survivor is lost, and a node
that joins gets no old messages, so pmxcfs needs its own synchronization (see `totemviz.protocols.pmxcfs.dfsm`). For the
cases in which corosync breaks these guarantees, see `config.Quirks`.

See sections 7.1 (the end of the exchange) and 7.2 (the transitional configuration) of the Totem paper (Amir et al.,
1995).
"""

from totemviz.protocols.totem import ordering
from totemviz.protocols.totem.effects import ConfigurationChange, LogLevel, MembershipInstalled, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.membership import send_commit_token
from totemviz.protocols.totem.seq import U32_MASK, seq_lt, seq_lte
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.states import NO_GATHER_REASON, OPERATIONAL, RECOVERY
from totemviz.protocols.totem.totempg import QueuedPacket
from totemviz.protocols.totem.wire import ENCAPSULATED, CommitEntry, CommitToken, Mcast, Token, WireError, decode


def handle_commit_token_in_commit(node: TotemInstance, token: CommitToken) -> None:
    """Enter RECOVERY if the commit token is for this ring and all members have filled it in, or else ignore it."""
    if token.ring_id.seq == node.ring_id.seq and token.memb_index == len(token.addr):
        enter_recovery(node, token)


def enter_recovery(node: TotemInstance, token: CommitToken) -> None:
    """Forward the complete commit token, queue old messages that others might lack, and enter RECOVERY.

    Source: `totemsrp.c: memb_state_recovery_enter`.
    """
    node.log(LogLevel.DEBUG, "entering RECOVERY state.")
    node.orf_token_discard = False
    start = node.config.seqno_start_msg
    node.recovery.reset(start)
    node.retrans_queue.clear()
    send_commit_token(node, token, node.get_successor())
    node.token_seq = (node.config.seqno_start_token - 1) & U32_MASK
    entries = dict(zip(token.addr, token.entries, strict=True))
    node.trans_members = tuple(
        nodeid for nodeid in token.addr if nodeid in node.members and entries[nodeid].ring_id == node.old_ring_id
    )
    node.high_ring_delivered = node.high_delivered
    for nodeid in node.trans_members:
        if seq_lt(node.high_ring_delivered, entries[nodeid].high_delivered):
            node.high_ring_delivered = entries[nodeid].high_delivered
    _log_commit_entries(node, entries)
    _plan_recovery(node, [entries[nodeid] for nodeid in node.trans_members])
    if not node.config.quirks.recovery_counters_survive:
        node.retrans_flg_count = node.rotation_counter = 0
        node.set_retrans_flg = False
    node.aru_count = node.seq_unchanged = 0
    node.aru = node.high_seq_received = node.install_seq = node.last_released = start
    node.set_timer(TotemTimer.TOKEN_LOSS)
    node.set_timer(TotemTimer.TOKEN_WARNING)
    node.set_timer(TotemTimer.TOKEN_RETRANSMIT)
    node.state = RECOVERY
    node.emit_state_entered(RECOVERY, NO_GATHER_REASON, "the members exchange missing messages from the old ring")


def _log_commit_entries(node: TotemInstance, entries: dict[int, CommitEntry]) -> None:
    for i, nodeid in enumerate(node.trans_members):
        node.log(LogLevel.DEBUG, f"TRANS [{i}] member {nodeid}:")
    for i, (nodeid, entry) in enumerate(entries.items()):
        node.log(LogLevel.DEBUG, f"position [{i}] member {nodeid}:")
        node.log(LogLevel.DEBUG, f"previous ringid ({entry.ring_id})")
        node.log(
            LogLevel.DEBUG,
            f"aru {entry.aru:x} high delivered {entry.high_delivered:x} received flag {entry.received_flg}",
        )


def _plan_recovery(node: TotemInstance, survivors: list[CommitEntry]) -> None:
    """Queue the old ring's messages for resending if any survivor lacks one.

    `survivors` has the commit token's entries for the members that come from this
    node's old ring. Source: `totemsrp.c: memb_state_recovery_enter`.
    """
    if all(entry.received_flg for entry in survivors):
        node.log(
            LogLevel.DEBUG,
            "Did not need to originate any messages in recovery.",
        )
    else:
        node.deliver_members = node.trans_members
        # Without this exchange, a failed node's last write could reach
        # only some of the survivors (puzzle `break-recovery`).
        if node.config.rules.recovery:
            _queue_old_messages(node, [entry.aru for entry in survivors])


def _queue_old_messages(node: TotemInstance, arus: list[int]) -> None:
    """Queue every stored message of the old ring above the lowest of `arus`.

    Each node sends all that it has, and the receivers drop duplicates.
    Source: `totemsrp.c: memb_state_recovery_enter`.
    """
    high = node.old_ring_high_seq_received
    low = high
    for aru in arus:
        if seq_lt(aru, low):
            low = aru
    if low == high:
        node.log(
            LogLevel.DEBUG,
            "Did not need to originate any messages in recovery.",
        )
        return
    node.log(
        LogLevel.DEBUG,
        f"copying all old ring messages from {(low + 1) & U32_MASK:x}-{high:x}.",
    )
    seq = low
    while seq != high:
        seq = (seq + 1) & U32_MASK
        slot = node.regular.slots.get(seq)
        if slot is not None:
            packet = QueuedPacket(slot.datagram, encapsulated=ENCAPSULATED)
            node.retrans_queue.append(packet)
    count = len(node.retrans_queue)
    node.log(LogLevel.DEBUG, f"Originated {count} messages in RECOVERY.")


def advance_recovery(node: TotemInstance, token: Token) -> None:
    """Count the rotations without retransmissions, and enter OPERATIONAL when recovery is complete.

    This runs on every token visit in RECOVERY, and updates `token.retrans_flg` in place. That flag shows whether any
    member still has messages of the old ring to send.
    """
    pending = bool(node.retrans_queue)
    if pending:
        if not token.retrans_flg:
            token.retrans_flg = 1
            node.set_retrans_flg = True
    elif token.retrans_flg and node.set_retrans_flg:
        token.retrans_flg = 0
        node.set_retrans_flg = False
    node.log(
        LogLevel.DEBUG,
        f"token retrans flag is {token.retrans_flg} my set retrans flag{int(node.set_retrans_flg)} "
        f"retrans queue empty {int(not pending)} count {node.retrans_flg_count}, aru {token.aru:x}",
    )
    if token.retrans_flg:
        node.retrans_flg_count = 0
    else:
        node.retrans_flg_count += 1
    if node.retrans_flg_count == 2:
        node.install_seq = token.seq
    node.log(
        LogLevel.DEBUG,
        f"install seq {node.install_seq:x} aru {node.aru:x} high seq received {node.high_seq_received:x}",
    )
    if node.retrans_flg_count >= 2 and not node.received_flg and seq_lte(node.install_seq, node.aru):
        node.received_flg = True
        node.deliver_members = node.trans_members
    # Wait until the aru covers all resent messages twice. Installing the ring
    # sooner could discard messages that another node still needs.
    if node.retrans_flg_count >= 3 and seq_lte(node.install_seq, token.aru):
        node.rotation_counter += 1
    else:
        node.rotation_counter = 0
    if node.rotation_counter == 2:
        node.log(
            LogLevel.DEBUG,
            f"retrans flag count {node.retrans_flg_count:x} token aru {token.aru:x} "
            f"install seq {node.install_seq:x} aru {node.aru:x} {token.seq:x}",
        )
        enter_operational(node)
        node.rotation_counter = 0
        node.retrans_flg_count = 0


def enter_operational(node: TotemInstance) -> None:
    """Complete the switch to the new ring, and enter the OPERATIONAL state.

    The remaining messages of the old ring are delivered. The node also emits two `ConfigurationChange` events
    (transitional and regular) and a `MembershipInstalled` event.

    Source: `totemsrp.c: memb_state_operational_enter`.
    """
    node.originated_orf_token = False
    node.consensus = set()
    node.old_ring_saved = False
    node.log(LogLevel.DEBUG, "Resetting old ring state")
    _unwrap_recovered(node)
    left = tuple(nodeid for nodeid in node.members if nodeid not in node.trans_members)
    joined = tuple(nodeid for nodeid in node.new_members if nodeid not in node.trans_members)
    _switch_membership(node, left, joined)

    node.regular.copy_from(node.recovery)
    node.last_aru = node.config.seqno_start_msg
    node.proc = list(node.new_members)
    # Clear the failed list so that repaired nodes can rejoin.
    node.failed = []
    _release_recovery_messages(node)
    unannounced = tuple(nodeid for nodeid in left if nodeid not in node.announced_leave)
    node.announced_leave.clear()
    node.log(LogLevel.DEBUG, "entering OPERATIONAL state.")
    parts = f"{_format_node_list(' joined:', joined)}{_format_node_list(' left:', left)}"
    node.log(LogLevel.NOTICE, f"A new membership ({node.ring_id}) was formed. Members{parts}")
    if unannounced:
        node.log(LogLevel.NOTICE, f"Failed to receive the leave message.{_format_node_list(' failed:', unannounced)}")
    node.state = OPERATIONAL
    node.received_flg = True
    node.set_timer(TotemTimer.PAUSE)
    node.old_ring_id = node.ring_id
    node.emit_state_entered(OPERATIONAL, NO_GATHER_REASON, "the ring is up")
    node.out.append(MembershipInstalled(node.ring_id, node.new_members, joined, left, unannounced))


def _switch_membership(
    node: TotemInstance,
    left: tuple[int, ...],
    joined: tuple[int, ...],
) -> None:
    """Deliver the old ring's last messages, and report who left and who joined.

    Source: `totemsrp.c: memb_state_operational_enter`.
    """
    ring_id = node.ring_id
    last = node.old_ring_high_seq_received
    recovery_aru = node.aru
    node.aru = node.old_ring_aru
    # The old messages come first. Otherwise, the survivors could disagree
    # about what happened before the change (puzzle `break-recovery`).
    agreed_only = node.config.quirks.only_agreed_delivery
    end = last if agreed_only else node.high_ring_delivered
    ordering.deliver_messages(node, end)

    node.members = node.new_members
    node.set_retrans_flg = False
    survivors = node.trans_members
    node.out.append(ConfigurationChange(True, ring_id, survivors, left, ()))
    # Client messages must not arrive before CPG has its new members.
    node.waiting_trans_ack = True
    node.log(LogLevel.DEBUG, "waiting_trans_ack changed to 1")
    if not agreed_only:  # The messages before the first gap have now become safe.
        ordering.deliver_messages(node, last)
    ordering.deliver_messages(node, last, skip_holes=True)
    node.aru = recovery_aru
    node.out.append(ConfigurationChange(False, ring_id, node.members, (), joined))


def _format_node_list(label: str, nodeids: tuple[int, ...]) -> str:
    if not nodeids:
        return ""
    return label + "".join(f" {nodeid}" for nodeid in nodeids)


def _unwrap_recovered(node: TotemInstance) -> None:
    """Move the encapsulated old-ring messages from the recovery queue to the regular queue.

    Source: `totemsrp.c: deliver_messages_from_recovery_to_regular`.
    """
    start = node.config.seqno_start_msg
    node.log(LogLevel.DEBUG, f"recovery to regular {(start + 1) & U32_MASK:x}-{node.aru:x}")
    for offset in range(1, ((node.aru - start) & U32_MASK) + 1):
        seq = (start + offset) & U32_MASK
        slot = node.recovery.slots.get(seq)
        if slot is None or slot.mcast.encapsulated != ENCAPSULATED:
            continue
        try:
            inner = decode(slot.mcast.payload)
        except WireError:
            continue
        if not isinstance(inner, Mcast):
            continue
        node.log(LogLevel.DEBUG, f"comparing if ring id is for this processors old ring seqno {inner.seq:x}")
        # Another partition has its own sequence numbers, so its messages can't fill gaps.
        if inner.ring_id != node.old_ring_id:
            node.log(LogLevel.DEBUG, f"-not adding msg with seq no {inner.seq:x}")
        elif inner.seq not in node.regular and node.regular.in_range(inner.seq):
            node.regular.insert(inner.seq, StoredMessage(inner, slot.mcast.payload))
            if seq_lt(node.old_ring_high_seq_received, inner.seq):
                node.old_ring_high_seq_received = inner.seq


def _release_recovery_messages(node: TotemInstance) -> None:
    """Release all recovery messages, because only the messages that they encapsulate are delivered."""
    seq = node.high_seq_received
    while seq != node.config.seqno_start_msg and seq not in node.regular:
        seq = (seq - 1) & U32_MASK
    node.high_delivered = seq
    node.regular.release(seq)
    node.last_released = seq
