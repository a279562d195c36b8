"""The sort queue, which stores messages by sequence number until no member needs them."""

import msgspec

from totemviz.protocols.totem.config import SORT_QUEUE_SLOTS
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.wire import Mcast


class StoredMessage(msgspec.Struct, frozen=True, gc=False):
    """A received multicast message, both decoded (`mcast`) and as the original packet (`datagram`) for resending."""

    mcast: Mcast
    datagram: bytes


class SortQueue:
    """A store for the messages of a ring, by sequence number, until they are delivered and no member needs them.

    It covers a window of 16,384 sequence numbers, which starts at the constructor's `head` (`sq.h`). Check `in_range`
    before you `insert` a message, use `seq in queue` to test for one, and call `release` to move the window forward.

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
        """Remove all messages up to and including the sequence number `up_to`, and start the window after it.

        `up_to` must not be lower than `head - 1`.
        """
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
