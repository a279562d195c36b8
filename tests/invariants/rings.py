"""Invariants of ring IDs, and of when clients can use a ring."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import DatagramSent, Event, Intervened, NodeFenced
from totemviz.protocols.corosync.wire import PREFIX_SERVICES
from totemviz.protocols.totem.effects import ConfigurationChange, RingId, StateEntered
from totemviz.protocols.totem.totempg import PacketError, decode_packet

_MCAST_HEADER = 45
_CPG_MCAST = (2 << 16 | 3).to_bytes(4, "little")


class RingIds(Invariant):
    """Invariant 13: ring IDs are unique and increase, unless a power failure or a reset reverts the ring ID file."""

    number = 13
    name = "ring id agreement"
    description = (
        "Equal ring ids mean equal member lists in equal order; on one node ring seqs strictly increase, restarts "
        "included."
    )
    known_failure = "ring_id_not_synced"

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._lost_power: set[int] = set()
        self._members: dict[RingId, tuple[tuple[int, ...], int]] = {}
        self._installed: dict[int, RingId] = {}
        self._attempted: dict[int, RingId] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            Intervened: self._on_intervened,
            NodeFenced: self._on_fenced,
            ConfigurationChange: self._on_configuration_change,
            StateEntered: self._on_state_entered,
        }

    def _on_intervened(self, event: Event, body: Intervened) -> None:
        if body.action == "power_loss":
            self._lost_power.add(event.node)

    def _on_fenced(self, event: Event, body: NodeFenced) -> None:
        self._lost_power.add(event.node)

    def _fail(self, event: Event, reason: str, rep: int) -> None:
        self.fail(event, reason, known=bool(self._lost_power & {event.node, rep}))

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        if body.transitional:
            return
        members, first = self._members.setdefault(body.ring_id, (body.members, event.node))
        if members != body.members:
            description = f"ring {body.ring_id} is {list(body.members)} here, but {list(members)} at node {first}"
            self._fail(event, description, body.ring_id.rep)
        last = self._installed.get(event.node)
        if last is not None and last.seq >= body.ring_id.seq:
            self._fail(event, f"ring {body.ring_id} follows ring {last}: the number does not grow", body.ring_id.rep)
        self._installed[event.node] = body.ring_id

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        if body.state != "COMMIT":
            return
        last = self._attempted.get(event.node)
        if last is not None and last.seq >= body.ring_id.seq:
            description = f"tries to form ring {body.ring_id} after ring {last}: the number does not grow"
            self._fail(event, description, body.ring_id.rep)
        self._attempted[event.node] = body.ring_id


class Representative(Invariant):
    """Invariant 14: the representative is the member with the lowest node ID."""

    number = 14
    name = "representative"
    description = "The representative in the ring id is the lowest node id of the members."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ConfigurationChange: self._on_configuration_change}

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        if not body.transitional and body.ring_id.rep != min(body.members, default=0):
            self.fail(event, f"ring {body.ring_id} names node {body.ring_id.rep}, its members are {list(body.members)}")


class ClientsWaitForSync(Invariant):
    """Invariant 15: a node sends no client message in a ring before it has completed that ring's sync."""

    number = 15
    name = "clients wait for sync"
    description = "No client message of a ring is sent before the ring's synchronization is complete at its sender."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {DatagramSent: self._on_datagram_sent}

    def _on_datagram_sent(self, event: Event, body: DatagramSent) -> None:
        packet = self.facts.packets.get(event.id)
        if packet is None or packet.encapsulated or packet.originator != event.node:
            return
        node = self.facts.get_node(event.node)
        if packet.ring_id != node.ring_id or node.synced == packet.ring_id:
            return
        try:
            pieces = decode_packet(event.node, body.data[_MCAST_HEADER:]).pieces
        except PacketError:
            return
        if any(piece.startswith(PREFIX_SERVICES + _CPG_MCAST) for piece in pieces):
            self.fail(event, f"sends a client's message in ring {packet.ring_id} before sync is complete there")
