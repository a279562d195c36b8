"""An index of the events at which a packet has been delivered by all members of its ring."""

from __future__ import annotations

from array import array
from bisect import bisect_left

from totemviz.events.events import Event
from totemviz.events.incremental_index import IncrementalIndex
from totemviz.protocols.totem.effects import ConfigurationChange, PacketDelivered, RingId


class CompletedDeliveryIndex(IncrementalIndex):
    """An index of the events in which the last member of a ring delivered a packet, so that all members now have it.

    Call `sync` with a timeline to update the index, and then look events up with `includes`.

    Attributes:
        ids: The IDs of these events, in ascending order.
    """

    kinds = frozenset({PacketDelivered, ConfigurationChange})

    def _reset(self) -> None:
        self.ids = array("q")
        self._members: dict[RingId, int] = {}
        self._counts: dict[tuple[RingId, int], int] = {}

    def _add_event(self, event: Event) -> None:
        body = event.body
        if isinstance(body, PacketDelivered):
            key = (body.ring_id, body.seq)
            self._counts[key] = self._counts.get(key, 0) + 1
            if self._counts[key] == self._members.get(body.ring_id):
                self.ids.append(event.id)
                del self._counts[key]
        elif isinstance(body, ConfigurationChange) and not body.transitional:
            self._members[body.ring_id] = len(body.members)

    def includes(self, event_id: int) -> bool:
        """Return whether this event completed the delivery of a packet on all members.

        The result is False for an event that `sync` hasn't indexed yet.
        """
        index = bisect_left(self.ids, event_id)
        return index < len(self.ids) and self.ids[index] == event_id
