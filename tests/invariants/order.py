"""Invariants of ordering: total order across nodes, causality, and each sender's FIFO order."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event, ProcessStarted
from totemviz.protocols.corosync.effects import SyncCompleted
from totemviz.protocols.totem.effects import (
    ConfigurationChange,
    MessageOrdered,
    MessageSubmitted,
    PacketDelivered,
    RingId,
)

type Label = tuple[object, ...]
"""Identifies something that a node delivers: a packet or a configuration."""


class TotalOrder(Invariant):
    """Invariant 6: the deliveries on all nodes can be merged into one order.

    The deliveries form a graph, with an edge from each one to the next on the same node. A cycle means that two nodes
    disagree. Almost all edges already exist, so the search for a cycle rarely runs.
    """

    number = 6
    name = "total order across nodes"
    description = "Deliveries and configurations at all nodes can be merged into one order."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._next: dict[Label, set[Label]] = {}
        self._last: dict[int, Label] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ProcessStarted: self._on_process_started,
            PacketDelivered: self._on_packet_delivered,
            ConfigurationChange: self._on_configuration_change,
        }

    def _on_process_started(self, event: Event, body: ProcessStarted) -> None:
        if body.process == "corosync":
            self._last.pop(event.node, None)

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self._record_delivery(event, ("packet", body.ring_id, body.seq), f"packet {body.seq:x} of ring {body.ring_id}")

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        if body.transitional:
            label: Label = ("transitional", body.ring_id, body.members, body.left)
            self._record_delivery(event, label, f"the transitional configuration before ring {body.ring_id}")
        else:
            self._record_delivery(event, ("regular", body.ring_id), f"the configuration of ring {body.ring_id}")

    def _record_delivery(self, event: Event, label: Label, description: str) -> None:
        last = self._last.get(event.node)
        self._last[event.node] = label
        known = label in self._next
        if not known:
            self._next[label] = set()
        if last is None or label in self._next[last]:
            return
        if known and self._has_path(label, last):
            self.fail(event, f"{description} comes here after what some other node sees only later")
            return
        self._next[last].add(label)

    def _has_path(self, start: Label, goal: Label) -> bool:
        seen = {start}
        todo = [start]
        while todo:
            label = todo.pop()
            if label == goal:
                return True
            fresh = self._next[label] - seen
            seen |= fresh
            todo.extend(fresh)
        return False


class Causality(Invariant):
    """Invariant 7: messages are delivered in FIFO and causal order.

    corosync sends the messages that are queued during a ring's sync before those that clients queued earlier. Each of
    the two queues keeps its own order.
    """

    number = 7
    name = "FIFO and causality"
    description = (
        "A sender's messages keep their order; and if a node delivers m1 and then sends m2, nobody who delivers both "
        "delivers m2 first."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._synchronising: dict[int, bool] = {}
        self._class_of: dict[tuple[int, int, int], bool] = {}
        self._latest: dict[tuple[int, int, bool], int] = {}
        self._last_delivered: dict[int, tuple[RingId, int]] = {}
        self._seen_before: dict[tuple[int, int, int], tuple[RingId, int]] = {}
        self._prior: dict[tuple[RingId, int], tuple[RingId, int]] = {}
        self._delivered: dict[int, set[tuple[RingId, int]]] = {}
        self._too_late: dict[int, dict[tuple[RingId, int], tuple[RingId, int]]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ProcessStarted: self._on_process_started,
            ConfigurationChange: self._on_configuration_change,
            SyncCompleted: self._on_sync_completed,
            MessageSubmitted: self._on_message_submitted,
            MessageOrdered: self._on_message_ordered,
            PacketDelivered: self._on_packet_delivered,
        }

    def _on_process_started(self, event: Event, body: ProcessStarted) -> None:
        if body.process == "corosync":
            self._synchronising.pop(event.node, None)
            for by_node in (self._last_delivered, self._delivered, self._too_late):
                by_node.pop(event.node, None)

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        self._synchronising[event.node] = True

    def _on_sync_completed(self, event: Event, body: SyncCompleted) -> None:
        self._synchronising[event.node] = False

    def _on_message_submitted(self, event: Event, body: MessageSubmitted) -> None:
        key = (event.node, self.facts.get_node(event.node).incarnation, body.number)
        self._class_of[key] = self._synchronising.get(event.node, True)
        before = self._last_delivered.get(event.node)
        if before is not None:
            self._seen_before[key] = before

    def _on_message_ordered(self, event: Event, body: MessageOrdered) -> None:
        node = self.facts.get_node(event.node)
        for number in body.numbers:
            key = (event.node, node.incarnation, number)
            queue = (event.node, node.incarnation, self._class_of.pop(key, False))
            if (latest := self._latest.get(queue, 0)) >= number:
                self.fail(event, f"message {number} of this node is ordered after its later message {latest}")
            self._latest[queue] = number
            before = self._seen_before.pop(key, None)
            if before is not None and node.ring_id is not None:
                self._prior[node.ring_id, body.seq] = before

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        label = (body.ring_id, body.seq)
        self._last_delivered[event.node] = label
        delivered = self._delivered.setdefault(event.node, set())
        delivered.add(label)
        too_late = self._too_late.setdefault(event.node, {})
        effect = too_late.get(label)
        if effect is not None:
            self.fail(
                event,
                f"packet {body.seq:x} of ring {body.ring_id} is delivered after packet {effect[1]:x} of ring "
                f"{effect[0]}, whose sender had delivered it before it sent",
            )
        prior = self._prior.get(label)
        if prior is not None and prior not in delivered:
            too_late[prior] = label
