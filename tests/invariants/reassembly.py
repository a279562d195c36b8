"""The reassembly invariant: a client receives exactly the message that was sent (41)."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.corosync.wire import CPG, CpgMcast, CpgPartialMcast
from totemviz.protocols.totem.effects import PacketDelivered, RingId


class Reassembly(Invariant):
    """Invariant 41: fragments are reassembled correctly. Only CPG messages can be checked."""

    number = 41
    name = "reassembly"
    description = (
        "Every message that is delivered was sent as it is by its originator, ending in that packet: no fragment of "
        "another message is in it."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._ring: dict[int, RingId] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            PacketDelivered: self._on_packet_delivered,
            CpgDelivered: self._on_cpg_delivered,
        }

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self._ring[event.node] = body.ring_id

    def _on_cpg_delivered(self, event: Event, body: CpgDelivered) -> None:
        ring_id = self._ring.get(event.node)
        if ring_id is None or not self.facts.traffic.has_packet(ring_id, body.seq):
            return
        data = body.payload + bytes(body.omitted_zeros)
        for sent in self.facts.traffic.get_completed_messages(ring_id, body.seq):
            if sent.source != body.nodeid or sent.service != CPG:
                continue
            message = sent.decode_body()
            if isinstance(message, CpgMcast) and (message.pid, message.payload) == (body.pid, data):
                return
            if isinstance(message, CpgPartialMcast) and message.pid == body.pid and data.endswith(message.fragment):
                return  # This is the last fragment of a large message.
        description = (
            f"delivers {len(data)} bytes of {body.nodeid}/{body.pid} with packet {body.seq:x} of ring {ring_id}"
        )
        self.fail(event, f"{description} that nobody sent so")
