"""Detects when the same nodes keep forming a new membership in a recording."""

from totemviz.protocols.totem.effects import MembershipInstalled, RingId

MIN_REPEATS = 2
"""The number of consecutive repeats at which a membership counts as recurring. Stepping skips any further repeats."""


class MembershipRepeats:
    """Counts the *repeats*, which are new memberships with unchanged members. Call `add` in time order.

    Attributes:
        longest_series: The largest number of consecutive repeats.
        is_recurring: Whether the latest membership is recurring.
    """

    def __init__(self) -> None:
        self.longest_series = 0
        self.is_recurring = False
        self._counts_by_ring: dict[RingId, int] = {}
        self._counts_by_representative: dict[int, int] = {}
        """The repeat count of each representative's latest ring. A log might not list the other members."""

    def add(self, membership: MembershipInstalled) -> None:
        """Count a membership, unless another member has already reported it."""
        ring_id = membership.ring_id
        is_ring_unknown = not ring_id.seq
        if is_ring_unknown or membership.is_preexisting or ring_id in self._counts_by_ring:
            return
        has_changed = bool(membership.joined or membership.left)
        count = 0 if has_changed else self._counts_by_representative.get(ring_id.rep, 0) + 1
        self._counts_by_ring[ring_id] = count
        self._counts_by_representative[ring_id.rep] = count
        self.longest_series = max(self.longest_series, count)
        self.is_recurring = count >= MIN_REPEATS

    def get_count(self, ring_id: RingId | None) -> int:
        """Return the number of consecutive repeats up to and including a ring, or 0 if the ring is unknown."""
        return 0 if ring_id is None else self._counts_by_ring.get(ring_id, 0)
