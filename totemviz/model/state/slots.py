"""A node's latest messages: those that it has delivered, followed by those that it has yet to deliver."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from itertools import islice
from typing import NamedTuple

from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.deliveries import Message
from totemviz.protocols.totem.effects import RingId


class SlotStatus(Enum):
    """What a node has of one message.

    Attributes:
        DELIVERED: Totem has delivered the message on the node.
        HELD: The node has the message, but hasn't delivered it.
        MISSING: The node's copy was lost, or the node has requested another.
        AWAITED: The node's copy is in flight, or waits in its socket.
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
    """One place in a node's sequence of messages. `message` is None if its sender and contents aren't known."""

    status: SlotStatus
    seq: int = 0
    message: Message | None = None


def list_slots(state: ClusterData, nodeid: int, count: int) -> list[Slot]:
    """Return a node's latest `count` slots, oldest first, or none if it has no membership.

    If more than `count` messages are undelivered, return the oldest of them, because they hold up the rest.
    """
    membership = state.deliveries.get_membership(nodeid)
    if membership is None:
        return []
    pending = list(islice(_iter_pending(state, nodeid, membership.ring_id), count))
    delivered = list(islice(_iter_delivered_backward(state, nodeid), count - len(pending)))
    return [*reversed(delivered), *pending]


def _iter_delivered_backward(state: ClusterData, nodeid: int) -> Iterator[Slot]:
    for number, item in reversed(state.deliveries.list_deliveries(nodeid)):
        if isinstance(item, Message):
            yield Slot(SlotStatus.DELIVERED, item.seq, item)
        elif not item.is_transitional and number > 1:  # The first membership in a capture isn't necessarily new.
            yield Slot(SlotStatus.NEW_RING)


def _iter_pending(state: ClusterData, nodeid: int, ring_id: RingId) -> Iterator[Slot]:
    """Yield the slots of the ring's messages that aren't in the node's delivery log yet."""
    aru = state.multicasts.get_aru(nodeid, ring_id)
    logged_seq = min(aru, state.deliveries.get_highest_seq(nodeid))
    has_gap = False
    for seq in sorted(seq for ring, seq in state.multicasts.messages if ring == ring_id and seq > logged_seq):
        progress = state.multicasts.messages[ring_id, seq]
        if nodeid in progress.delivered:
            continue
        if seq <= aru and not state.is_simulated:  # The log of a capture catches up only when the token is passed.
            status = SlotStatus.DELIVERED
        elif nodeid in progress.received:
            status = SlotStatus.HELD if state.is_simulated or has_gap else SlotStatus.UNKNOWN
        elif nodeid in (progress.missed_by if state.is_simulated else progress.requested_by):
            status = SlotStatus.MISSING
            has_gap = True
        else:
            status = SlotStatus.AWAITED if state.is_simulated else SlotStatus.UNKNOWN
        yield Slot(status, seq, state.deliveries.find_message(ring_id, seq))
