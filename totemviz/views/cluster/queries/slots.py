"""Lists a node's latest messages as *slots*, one for each sequence number, whether or not the message has arrived.

Totem delivers messages only up to the node's aru.
"""

from collections.abc import Iterator
from enum import Enum, auto
from itertools import islice
from typing import NamedTuple

from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.deliveries import Message
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.totem.effects import RingId


class SlotStatus(Enum):
    """The status of one message on a node.

    Attributes:
        DELIVERED: Totem has delivered the message on the node.
        HELD: The node has the message, but hasn't delivered it.
        MISSING: The node's copy was lost, or the node has requested a retransmission.
        AWAITED: The node's copy is in flight or is waiting in the node's socket.
        UNKNOWN: A recording doesn't show what became of the node's copy.
        NEW_RING: The slot has no message. It marks a new membership, in which the sequence numbers start again.
    """

    DELIVERED = auto()
    HELD = auto()
    MISSING = auto()
    AWAITED = auto()
    UNKNOWN = auto()
    NEW_RING = auto()


class Slot(NamedTuple):
    """One position in a node's message sequence. `message` is None if the sender and contents are unknown."""

    status: SlotStatus
    seq: int = 0
    message: Message | None = None


def list_slots(state: ClusterData, nodeid: int, count: int) -> list[Slot]:
    """Return a node's latest `count` slots, oldest first, or [] if the node has no membership.

    If more than `count` messages are undelivered, return the oldest of them, because they hold up the rest.
    """
    membership = state.deliveries.get_membership(nodeid)
    if membership is None:
        return []
    iter_pending = _iter_simulated_pending if state.is_simulated else _iter_captured_pending
    pending = list(islice(iter_pending(state, nodeid, membership.ring_id), count))
    delivered = list(islice(_iter_delivered_backward(state, nodeid), count - len(pending)))
    return [*reversed(delivered), *pending]


def _iter_delivered_backward(state: ClusterData, nodeid: int) -> Iterator[Slot]:
    later_seq = 0
    for number, item in reversed(state.deliveries.list_deliveries(nodeid)):
        if isinstance(item, Message):
            precedes_gap = item.seq + 1 < later_seq
            if precedes_gap and not state.is_simulated:
                return  # A gap in the capture would look like a gap on the node.
            later_seq = item.seq
            yield Slot(SlotStatus.DELIVERED, item.seq, item)
            continue
        is_first_delivery = number == 1  # The first membership in a capture isn't necessarily new.
        if not item.is_transitional and not is_first_delivery:
            yield Slot(SlotStatus.NEW_RING)


def _iter_simulated_pending(state: ClusterData, nodeid: int, ring_id: RingId) -> Iterator[Slot]:
    """Yield the slots of the messages that a simulated node hasn't delivered."""
    delivered_seq = min(state.multicasts.get_aru(nodeid, ring_id), state.deliveries.get_highest_seq(nodeid))
    for (ring, seq), progress in state.multicasts.messages.items():
        if ring != ring_id or seq <= delivered_seq or nodeid in progress.delivered:
            continue
        if nodeid in progress.received:
            status = SlotStatus.HELD
        elif nodeid in progress.missed_by:
            status = SlotStatus.MISSING
        else:
            status = SlotStatus.AWAITED
        yield Slot(status, seq, state.deliveries.find_message(ring_id, seq))


def _is_known_to_lack(node: NodeSnapshot, message: MulticastProgress) -> bool:
    """Return whether a node in a recording is known to be missing a message.

    Only a capture from that node can show whether a retransmission has arrived.
    """
    nodeid = node.info.nodeid
    if not node.has_seen_token:
        return nodeid in message.lost
    return nodeid in message.missed_by - message.received


def _iter_captured_pending(state: ClusterData, nodeid: int, ring_id: RingId) -> Iterator[Slot]:
    """Yield the slots for captured messages that aren't in a node's delivery log yet.

    The delivery log is updated only when the token is passed.
    """
    messages = state.multicasts.messages
    aru = state.multicasts.get_aru(nodeid, ring_id)
    logged_seq = state.deliveries.get_highest_seq(nodeid)
    seqs = {seq for ring, seq in messages if ring == ring_id and seq > logged_seq}
    node = state.nodes[nodeid]
    token = node.last_token if node.ring_id == ring_id else None
    missing = {seq for seq in seqs if _is_known_to_lack(node, messages[ring_id, seq])}
    if token is not None:
        has_lowered_aru = token.aru_addr == nodeid and token.aru < token.seq
        has_caught_up = aru > token.aru
        if has_lowered_aru and not has_caught_up:
            missing.add(token.aru + 1)
    for seq in sorted(seqs | missing):
        progress = messages.get((ring_id, seq))
        follows_gap = bool(missing) and seq > min(missing)
        if seq <= aru:
            status = SlotStatus.DELIVERED
        elif seq in missing:
            status = SlotStatus.MISSING
        elif follows_gap and progress is not None and nodeid in progress.received:
            status = SlotStatus.HELD
        else:
            status = SlotStatus.UNKNOWN
        yield Slot(status, seq, state.deliveries.find_message(ring_id, seq))
