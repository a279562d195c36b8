"""Invariants of virtual synchrony: which nodes move to a new ring together, and with what history."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event, ProcessStarted
from totemviz.protocols.totem.effects import ConfigurationChange, PacketDelivered, RingId

type RingTransition = tuple[RingId | None, RingId]
"""A pair of old and new ring IDs. The old ID is None for a node that has just started."""


class SameHistory(Invariant):
    """Invariant 9: nodes that move together have delivered the same packets of the old ring.

    A violation of invariant 18 can cause a later violation of this one.
    """

    number = 9
    name = "same ring, same history"
    description = "Nodes that go together from one ring to the next have delivered the same packets of the old one."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._histories: dict[RingTransition, dict[int, set[int]]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ConfigurationChange: self._on_configuration_change}

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        node = self.facts.get_node(event.node)
        if body.transitional or node.previous is None or node.transitional is None:
            return
        old = node.previous.ring_id
        mine = node.previously_delivered
        histories = self._histories.setdefault((old, body.ring_id), {})
        for other, theirs in histories.items():
            if other in node.transitional.members and mine != theirs:
                only_mine = ", ".join(f"{seq:x}" for seq in sorted(mine - theirs)[:5])
                only_theirs = ", ".join(f"{seq:x}" for seq in sorted(theirs - mine)[:5])
                self.fail(
                    event,
                    f"comes from ring {old} to {body.ring_id} together with node {other}, but packets "
                    f"[{only_mine}] were delivered only here and [{only_theirs}] only there",
                )
        histories[event.node] = mine


class TransitionalSets(Invariant):
    """Invariant 10: the transitional set is symmetric, and a subset of the old and new memberships."""

    number = 10
    name = "transitional sets"
    description = "The transitional set is symmetric, and part of both the old and the new membership."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._sets: dict[RingId, dict[int, tuple[RingId | None, tuple[int, ...]]]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ConfigurationChange: self._on_configuration_change}

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        node = self.facts.get_node(event.node)
        trans = node.transitional
        if body.transitional or trans is None:
            return
        old_ring = node.previous.ring_id if node.previous else None
        old_members = node.previous.members if node.previous else ()
        non_members = [nodeid for nodeid in trans.members if nodeid not in old_members or nodeid not in body.members]
        if non_members:
            self.fail(event, f"the transitional set holds {non_members}, not in both the old and the new ring")
        sets = self._sets.setdefault(body.ring_id, {})
        for other, (their_ring, their_set) in sets.items():
            if (other in trans.members) != (event.node in their_set):
                self.fail(event, f"only one of this node and node {other} counts the other as coming along")
            elif other in trans.members and their_ring != old_ring:
                self.fail(event, f"comes along with node {other}, but from ring {old_ring}, not {their_ring}")
        sets[event.node] = (old_ring, trans.members)


class Alternation(Invariant):
    """Invariant 11: each regular configuration follows exactly one transitional configuration."""

    number = 11
    name = "configuration alternation"
    description = (
        "Every regular configuration follows exactly one transitional one of the same ring; left and joined are what "
        "old and new members differ in."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._pending: dict[int, ConfigurationChange] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ProcessStarted: self._on_process_started, ConfigurationChange: self._on_configuration_change}

    def _on_process_started(self, event: Event, body: ProcessStarted) -> None:
        if body.process == "corosync":
            self._pending.pop(event.node, None)

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        node = self.facts.get_node(event.node)
        if body.transitional:
            if event.node in self._pending:
                self.fail(event, "a second transitional configuration without a regular one between them")
            self._pending[event.node] = body
            before = node.configuration.members if node.configuration else ()
            left = tuple(nodeid for nodeid in before if nodeid not in body.members)
            if body.left != left:
                self.fail(event, f"says that {list(body.left)} left, but those missing are {list(left)}")
            return
        trans = self._pending.pop(event.node, None)
        if trans is None or trans.ring_id != body.ring_id:
            self.fail(event, f"the configuration of ring {body.ring_id} comes without its transitional one")
            return
        joined = tuple(nodeid for nodeid in body.members if nodeid not in trans.members)
        if body.joined != joined:
            self.fail(event, f"says that {list(body.joined)} joined, but those new are {list(joined)}")


class SelfInclusion(Invariant):
    """Invariant 12: a node is in every configuration that it delivers, except its first transitional one."""

    number = 12
    name = "self inclusion"
    description = "A node is a member of every configuration it delivers."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ConfigurationChange: self._on_configuration_change}

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        first = body.transitional and self.facts.get_node(event.node).configuration is None
        if event.node not in body.members and not first:
            kind = "transitional" if body.transitional else "regular"
            self.fail(event, f"delivers a {kind} configuration {list(body.members)} without itself")


class NothingLost(Invariant):
    """Invariant 34: messages received in the old ring are delivered, even after failed recoveries."""

    number = 34
    name = "old state survives failed attempts"
    description = (
        "Every packet that a node received in its old ring from a member of the transitional set is delivered before "
        "the new ring, however many attempts that takes."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._delivered: dict[int, set[tuple[RingId, int]]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {PacketDelivered: self._on_packet_delivered, ConfigurationChange: self._on_configuration_change}

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self._delivered.setdefault(event.node, set()).add((body.ring_id, body.seq))

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        node = self.facts.get_node(event.node)
        if body.transitional or node.previous is None or node.transitional is None:
            return
        delivered = self._delivered.pop(event.node, set())
        ring_id = node.previous.ring_id
        recovery = self.facts.recovery_seqs.get(ring_id, set())
        lost = [
            seq
            for seq, originator in node.old_received.items()
            if originator in node.transitional.members and (ring_id, seq) not in delivered and seq not in recovery
        ]
        if lost:
            seqs = ", ".join(f"{seq:x}" for seq in sorted(lost)[:5])
            self.fail(
                event, f"had received packets {seqs} of ring {ring_id} from nodes that come along, and skips them"
            )
