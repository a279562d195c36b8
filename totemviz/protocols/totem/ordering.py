"""Storage, delivery, and release of ordered messages.

Source: `messages_deliver_to_app` and `messages_free` in `totemsrp.c`.
"""

from zlib import crc32

from totemviz.protocols.totem.effects import DeliverPacket, PacketDelivered, TotemTimer
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.seq import U32_MASK, seq_lt
from totemviz.protocols.totem.shared_decode_cache import shared_by_receivers
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.protocols.totem.wire import ENCAPSULATED, Mcast


def store_message(node: TotemInstance, mcast: Mcast, datagram: bytes) -> None:
    """Store a multicast message of the current ring, and advance the node's aru ("all received up to").

    In the OPERATIONAL state, the messages that are now in order are also delivered. A duplicate isn't stored again.
    A message that is resent from an old ring goes to the recovery queue, and one outside the queue's range is dropped.
    `datagram` is the encoded form of `mcast`, which is kept for retransmission.

    Source: `totemsrp.c: message_handler_mcast`.
    """
    queue = node.recovery if mcast.encapsulated == ENCAPSULATED else node.regular
    seq = mcast.seq
    # Every receiver keeps a copy, because the sender might fail before it can resend.
    if queue.in_range(seq) and seq not in queue:
        if seq_lt(node.high_seq_received, seq):
            node.high_seq_received = seq
        queue.insert(seq, StoredMessage(mcast, datagram))
    advance_aru(node)
    if node.state is OPERATIONAL:
        deliver_ready_messages(node)
        if not node.config.quirks.only_token_ends_resending and mcast.nodeid != node.nodeid:
            node.cancel_timer(TotemTimer.TOKEN_RETRANSMIT)


def advance_aru(node: TotemInstance) -> None:
    """Advance the node's aru ("all received up to") to the last message that arrived without a gap (`update_aru`)."""
    slots = node.get_active_sort_queue().slots
    aru = node.aru
    end = node.high_seq_received
    while aru != end and (aru + 1) & U32_MASK in slots:
        aru = (aru + 1) & U32_MASK
    node.aru = aru


def update_safe_seq(node: TotemInstance, aru: int) -> None:
    """Update `node.safe_seq`, the sequence number up to which all members are known to have every message.

    `aru` is the "all received up to" field of the outgoing token. `safe_seq` becomes the lower of this value and the
    value from the previous token visit (section 5.2 of the Totem paper).
    """
    node.safe_seq = node.passed_aru if seq_lt(node.passed_aru, aru) else aru
    node.passed_aru = aru


def deliver_ready_messages(node: TotemInstance) -> None:
    """Deliver the stored messages in order of sequence number, up to the first one that is missing.

    If the `only_agreed_delivery` quirk is off, deliver only the messages that all members are known to have.
    """
    # Corosync doesn't wait for other nodes to receive a message, so a confirmed
    # write can still be lost if its node fails (puzzle `break-lost-ok`).
    if node.config.quirks.only_agreed_delivery:
        deliver_messages(node, node.high_seq_received)
    elif seq_lt(node.high_delivered, node.safe_seq):
        deliver_messages(node, node.safe_seq)
    if not node.config.rules.total_order:
        _deliver_past_gaps(node)


def _deliver_past_gaps(node: TotemInstance) -> None:
    """Deliver the stored messages that follow a missing one, which the `total_order` rule forbids."""
    for seq, slot in sorted(node.regular.slots.items()):
        if seq_lt(node.high_delivered, seq) and (slot.mcast.ring_id, seq) not in node.delivered_early:
            node.delivered_early.add((slot.mcast.ring_id, seq))
            node.out += make_delivery(slot.mcast, seq)


def deliver_messages(
    node: TotemInstance,
    end: int,
    *,
    skip_holes: bool = False,
) -> None:
    """Deliver messages in order, up to the number `end` or the first gap.

    With `skip_holes`, skip gaps and senders that aren't in `node.deliver_members`.
    Source: `totemsrp.c: messages_deliver_to_app`.
    """
    slots = node.regular.slots
    seq = node.high_delivered
    while seq != end:
        seq = (seq + 1) & U32_MASK
        if not node.regular.in_range(seq):
            break
        slot = slots.get(seq)
        if slot is None:
            # Wait for the missing message. Otherwise, two nodes could apply
            # the same writes in a different order (puzzle `break-order`).
            if not skip_holes:
                break
            node.high_delivered = seq
            continue
        node.high_delivered = seq
        mcast = slot.mcast
        # A departed sender's message might depend on the one that was lost.
        if skip_holes and mcast.system_from not in node.deliver_members:
            continue
        if node.delivered_early and (mcast.ring_id, seq) in node.delivered_early:
            node.delivered_early.remove((mcast.ring_id, seq))
            continue
        node.out += make_delivery(mcast, seq)


@shared_by_receivers
def make_delivery(mcast: Mcast, seq: int) -> tuple[PacketDelivered, DeliverPacket]:
    """Return the observation and the effect that deliver a message (`totemsrp.c: messages_deliver_to_app`)."""
    payload = mcast.payload
    return (
        PacketDelivered(mcast.ring_id, seq, mcast.nodeid, len(payload), crc32(payload)),
        DeliverPacket(mcast.ring_id, seq, mcast.nodeid, payload),
    )


def free_messages(node: TotemInstance, token_aru: int) -> int:
    """Discard the stored messages that all members have received and this node has delivered (`messages_free`).

    `token_aru` is the "all received up to" sequence number of the arriving token. A message is discarded only if its
    sequence number is at most this value and the value from the previous token visit.

    Returns:
        The number of slots that were released.
    """
    release_to = token_aru
    # A node later in the lap might still lower the aru. Without the second reading,
    # a message could be freed while that node needs it (puzzle `break-second-reading`).
    if seq_lt(node.last_aru, release_to) and node.config.rules.second_aru_reading:
        release_to = node.last_aru
    if seq_lt(node.high_delivered, release_to):
        release_to = node.high_delivered
    if seq_lt(release_to, node.last_released):
        return 0
    count = (release_to - node.last_released) & U32_MASK
    if count:
        node.regular.release(release_to)
        node.last_released = release_to
    return count
