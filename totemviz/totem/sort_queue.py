"""The sort queue, which stores messages by sequence number until no member needs them."""

from __future__ import annotations

import msgspec

from totemviz.totem.config import SORT_QUEUE_SLOTS
from totemviz.totem.seq import U32_MASK
from totemviz.totem.wire import Mcast


class StoredMessage(msgspec.Struct, frozen=True, gc=False):
    """A message in the sort queue, both decoded and as the packet that is used for retransmission."""

    mcast: Mcast
    datagram: bytes


class SortQueue:
    """A window of 16,384 message slots, indexed by sequence number (`sq.h`).

    Attributes:
        head: The first sequence number that hasn't been released.
        slots: The stored messages, by sequence number.
        misses: The number of token visits at which each missing message was missed.
    """

    __slots__ = ("head", "misses", "slots")

    def __init__(self, head: int = 0) -> None:
        self.head = head
        self.slots: dict[int, StoredMessage] = {}
        self.misses: dict[int, int] = {}

    def __deepcopy__(self, memo: object) -> SortQueue:
        """Return a copy that shares the stored messages, which are immutable."""
        copy = SortQueue()
        copy.copy_from(self)
        return copy

    def __contains__(self, seq: int) -> bool:
        return seq in self.slots

    def in_range(self, seq: int) -> bool:
        """Return whether `seq` is inside the window, that is, neither released nor too far ahead."""
        return ((seq - self.head) & U32_MASK) < SORT_QUEUE_SLOTS

    def insert(self, seq: int, slot: StoredMessage) -> None:
        """Store a message under the sequence number `seq`, and forget how often it was missed."""
        self.slots[seq] = slot
        self.misses.pop(seq, None)

    def record_miss(self, seq: int) -> int:
        """Increment and return the number of token visits at which message `seq` was missing."""
        count = self.misses.get(seq, 0) + 1
        self.misses[seq] = count
        return count

    def release(self, up_to: int) -> None:
        """Release all messages up to and including sequence number `up_to`."""
        seq = self.head
        while seq != (up_to + 1) & U32_MASK:
            self.slots.pop(seq, None)
            self.misses.pop(seq, None)
            seq = (seq + 1) & U32_MASK
        self.head = seq

    def reset(self, head: int = 0) -> None:
        """Empty the queue and start the window at sequence number `head`."""
        self.head = head
        self.slots.clear()
        self.misses.clear()

    def copy_from(self, other: SortQueue) -> None:
        """Replace the content of this queue with a copy of the content of `other`."""
        self.head = other.head
        self.slots = dict(other.slots)
        self.misses = dict(other.misses)
