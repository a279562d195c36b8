"""Counts the retransmits of nodes whose token visits a capture doesn't show."""

from __future__ import annotations

from collections import OrderedDict

from totemviz.totem import wire

_MAX_MESSAGES = 16384
"""The size of corosync's sort queue. A node can't resend an older message."""


class RepeatedMulticasts:
    """A detector for the multicasts that a capture shows again, in one membership.

    A retransmit needs a request on the token. A copy that appears before the token has made a lap is therefore only a
    duplicate from the network or from tcpdump.

    Attributes:
        requested: The sequence numbers whose requests the caller has counted. Their repeats are ignored.
        repeated: The sequence numbers whose repeats have been counted.
    """

    def __init__(self) -> None:
        self.requested: set[int] = set()
        self.repeated: set[int] = set()
        self._visits = self._count = 0
        self._earliest_visits: OrderedDict[int, int] = OrderedDict()
        """The number of token visits after which each message can be resent, by the hash of its bytes."""

    def add(self, data: bytes, *, can_count: bool) -> None:
        """Record an encoded multicast. Unless `can_count` is true, it isn't counted even if it is a repeat."""
        earliest = self._earliest_visits.get(key := hash(data))
        if earliest is None:
            self._earliest_visits[key] = self._visits + 2
            if len(self._earliest_visits) > _MAX_MESSAGES:
                self._earliest_visits.popitem(last=False)
        elif can_count and self._visits >= earliest:
            self._earliest_visits[key] = self._visits + 1
            if isinstance(message := wire.decode(data), wire.Mcast) and message.seq not in self.requested:
                self.repeated.add(message.seq)
                self._count += 1

    def count_at_visit(self) -> int:
        """Record a captured token visit, and return the number of repeats since the previous visit."""
        count, self._count = self._count, 0
        self._visits += 1
        return count
