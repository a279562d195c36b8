"""When a message had reached everybody: the moment its packet was delivered by the last member of its ring."""

from __future__ import annotations

from array import array
from bisect import bisect_left

from totemviz.totem.effects import ConfigurationChange, PacketDelivered, RingId
from totemviz.trace.events import Event
from totemviz.trace.incremental_index import Follower


class Deliveries(Follower):
    """Ids of the events that completed the delivery of a packet, ascending."""

    kinds = frozenset({PacketDelivered, ConfigurationChange})

    def _restart(self) -> None:
        self.ids = array("q")
        self._members: dict[RingId, int] = {}
        self._counts: dict[tuple[RingId, int], int] = {}

    def _take(self, event: Event) -> None:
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
        """Whether a packet was delivered everywhere by this event."""
        at = bisect_left(self.ids, event_id)
        return at < len(self.ids) and self.ids[at] == event_id
