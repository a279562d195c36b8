"""Messages cut into packets and put together again: what a client gets is what somebody sent (41)."""

from __future__ import annotations

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.corosync.effects import CpgDelivered
from totemviz.corosync.wire import CPG, CpgMcast, PartialMcast
from totemviz.totem.effects import PacketDelivered, RingId
from totemviz.trace.events import Event


class Reassembly(Invariant):
    """Invariant 41, for the messages of CPG clients, whose bytes the timeline shows."""

    number = 41
    name = "reassembly"
    sentence = (
        "Every message that is delivered was sent as it is by its originator, ending in that packet: no fragment of "
        "another message is in it."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._ring: dict[int, RingId] = {}

    def handlers(self) -> Mapping[type, Handler]:
        return {
            PacketDelivered: self._packet,
            CpgDelivered: self._delivered,
        }

    def _packet(self, event: Event, body: PacketDelivered) -> None:
        self._ring[event.node] = body.ring_id

    def _delivered(self, event: Event, body: CpgDelivered) -> None:
        ring_id = self._ring.get(event.node)
        if ring_id is None or not self.facts.traffic.knows(ring_id, body.seq):
            return
        data = body.payload
        for sent in self.facts.traffic.ending_in(ring_id, body.seq):
            if sent.source != body.nodeid or sent.service != CPG:
                continue
            message = sent.decoded()
            if isinstance(message, CpgMcast) and (message.pid, message.payload) == (body.pid, data):
                return
            if isinstance(message, PartialMcast) and message.pid == body.pid and data.endswith(message.fragment):
                return  # the last part of a large one
        what = f"delivers {len(data)} bytes of {body.nodeid}/{body.pid} with packet {body.seq:x} of ring {ring_id}"
        self.fail(event, f"{what} that nobody sent so")
