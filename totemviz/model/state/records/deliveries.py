"""What each node has delivered, in the order in which it did so: messages, and the configurations between them.

A *configuration* is Totem's term for a membership change. The order comes from the `PacketDelivered` events, never from
sequence numbers, because a simulation can disable the ordering rule. A capture has no such events. Real corosync
delivers every message up to its aru, so the deliveries in a capture are inferred from the aru.

To limit memory use, only each node's latest deliveries are kept. File changes and configurations are called *notable*,
and are also kept in a second list, because a burst of internal messages would otherwise push them out.
"""

from collections import defaultdict, deque
from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from totemviz.events.message_contents import ContentReader, MessageContent, Purpose
from totemviz.events.multicast_dissector import decode_multicast
from totemviz.model.copying import copy_with_fields
from totemviz.model.state.records.multicasts import MessageKey
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import ConfigurationChange, PacketDelivered, RingId
from totemviz.sentinels import ANY_NODE

MAX_RECENT_DELIVERIES = 48
MAX_NOTABLE_DELIVERIES = 24
MAX_SENT_MESSAGES = 2048
"""The number of sent messages to remember. A message that is delivered later than that has an unknown content."""

UNSEEN_EVENT_ID = -1
"""The `Membership.event_id` of a membership whose installation wasn't seen."""

_UNREADABLE_CONTENTS = (MessageContent(Purpose.UNREADABLE),)


class Membership(msgspec.Struct, frozen=True, gc=False):
    """One lifetime of a ring. After a power failure, a ring ID can be used again.

    Attributes:
        event_id: The ID of the event in which the first node installed the membership, or `UNSEEN_EVENT_ID`.
        members: The node IDs, which are empty if they are unknown.
    """

    event_id: int
    ring_id: RingId
    members: tuple[int, ...]


class Message(msgspec.Struct, frozen=True, gc=False, eq=False):
    """A multicast, which all nodes that deliver it share.

    Attributes:
        membership: The membership in which the message got its sequence number `seq`.
        sender: The ID of the node that sent it first.
        contents: What it carries. Corosync packs several small messages into one multicast.
    """

    membership: Membership
    seq: int
    sender: int
    contents: tuple[MessageContent, ...]

    @property
    def file_changes(self) -> list[MessageContent]:
        """The contents that change a file in /etc/pve, apart from locks and the status files of the HA services."""
        return [content for content in self.contents if content.purpose is Purpose.FILE_CHANGE]

    @property
    def has_file_operation(self) -> bool:
        """Whether the message changes anything in /etc/pve, even if that is only a lock or a status file."""
        return any(content.operation for content in self.contents)


class Configuration(msgspec.Struct, frozen=True, gc=False):
    """A membership change, which Totem delivers between two messages.

    Attributes:
        membership: The membership that a regular configuration begins, or that a transitional one ends. It is None
            for the first transitional configuration of a node.
        is_transitional: Whether this is the transitional configuration, which precedes the regular one.
        members: The node IDs. A transitional configuration lists only the nodes that share the previous membership.
        left: In a transitional configuration, the other nodes of the previous membership.
    """

    membership: Membership | None
    is_transitional: bool
    members: tuple[int, ...]
    left: tuple[int, ...] = ()


class Delivery(NamedTuple):
    """An entry in a node's log. `number` counts the node's deliveries, so a jump shows that entries were dropped."""

    number: int
    item: Message | Configuration


class OrderConflict(NamedTuple):
    """The proof that two nodes disagree on the order: `node` delivered `message` where `other_node` had `other`."""

    node: int
    message: Message
    other_node: int
    other: Message


class _NodeLog(msgspec.Struct):
    """The deliveries of one node.

    Attributes:
        count: The number of deliveries so far, including those that are no longer stored.
        highest_seq: The highest sequence number that the node has delivered in `membership`.
        last_received: The `Delivery.number` of the latest message that reached the node's pmxcfs.
        membership: The node's current membership, or None if its corosync has none.
        recent: The latest deliveries of any kind.
        notable: The latest file changes and configurations.
    """

    count: int = 0
    highest_seq: int = 0
    last_received: int = 0
    membership: Membership | None = None
    recent: deque[Delivery] = msgspec.field(default_factory=lambda: deque(maxlen=MAX_RECENT_DELIVERIES))
    notable: deque[Delivery] = msgspec.field(default_factory=lambda: deque(maxlen=MAX_NOTABLE_DELIVERIES))

    def copy(self) -> _NodeLog:
        return msgspec.structs.replace(self, recent=self.recent.copy(), notable=self.notable.copy())

    def append(self, item: Message | Configuration, is_notable: bool) -> None:
        self.count += 1
        delivery = Delivery(self.count, item)
        self.recent.append(delivery)
        if is_notable:
            self.notable.append(delivery)


_EMPTY_LOG = _NodeLog()  # This stands in for the log of a node without deliveries, and is never changed.


class DeliveryLog:
    """The latest deliveries of every node. `ClusterState` calls the `record_*` methods as it applies events.

    Attributes:
        conflict: The first disagreement about the order of messages, or None if there has been none.
        latest_sent: The multicast that was sent last, not counting retransmissions, or None.
        sent_count: The number of multicasts so far, not counting retransmissions.
    """

    def __init__(self) -> None:
        self.sent_count = 0
        self.conflict: OrderConflict | None = None
        self.latest_sent: Message | None = None
        self._logs: dict[int, _NodeLog] = defaultdict(_NodeLog)
        self._memberships: dict[RingId, Membership] = {}
        self._sent: dict[MessageKey, tuple[Message, ...]] = {}
        """The messages by ring and sequence number. If a ring has two tokens, two messages can share a number."""
        self._reader = ContentReader()
        self._is_order_irregular = False
        """Whether conflicts are possible, because a sequence number has been delivered out of order or used twice."""

    def copy(self) -> DeliveryLog:
        """Return an independent copy of the log."""
        clone = copy_with_fields(self)
        clone._logs |= {nodeid: log.copy() for nodeid, log in self._logs.items()}
        return clone

    def list_deliveries(self, nodeid: int) -> list[Delivery]:
        """Return the deliveries of a node that are still remembered, from the oldest to the latest."""
        log = self._logs.get(nodeid, _EMPTY_LOG)
        before_recent = (delivery for delivery in log.notable if delivery.number < log.recent[0].number)
        return [*before_recent, *log.recent]

    def find_oldest_notable(self, nodeid: int) -> Delivery | None:
        """Return a node's oldest remembered file change or configuration, or None if it has forgotten none."""
        log = self._logs.get(nodeid, _EMPTY_LOG)
        if len(log.notable) < MAX_NOTABLE_DELIVERIES:
            return None
        return min(log.notable[0], log.recent[0], key=lambda delivery: delivery.number)

    def get_latest(self, nodeid: int) -> Delivery | None:
        """Return a node's latest delivery, or None if it has none."""
        log = self._logs.get(nodeid, _EMPTY_LOG)
        return log.recent[-1] if log.recent else None

    def get_membership(self, nodeid: int) -> Membership | None:
        """Return the membership whose messages a node delivers, or None if its corosync has none."""
        return self._logs.get(nodeid, _EMPTY_LOG).membership

    def get_highest_seq(self, nodeid: int) -> int:
        """Return the highest sequence number that a node has delivered in its membership, or 0."""
        return self._logs.get(nodeid, _EMPTY_LOG).highest_seq

    def find_message(self, ring_id: RingId | None, seq: int, sender: int = ANY_NODE) -> Message | None:
        """Return the message with a sequence number in a ring, or None if it wasn't seen or has been forgotten."""
        for message in self._sent.get((ring_id, seq), ()):
            if sender in (ANY_NODE, message.sender):
                return message
        return None

    def read_packet(self, datagram: bytes) -> tuple[MessageContent, ...]:
        """Return the contents of an encoded multicast, or of the old message that it resends in recovery."""
        packet = _decode_original(datagram)
        if packet is None:
            return _UNREADABLE_CONTENTS
        message = self.find_message(packet.ring_id, packet.seq, packet.system_from)
        return ContentReader().read(packet) if message is None else message.contents

    def record_sent(self, datagram: bytes) -> Message | None:
        """Remember an encoded multicast, and return it as a `Message`. If it is invalid or resent, return None."""
        packet = _decode_original(datagram)
        if packet is None or self.find_message(packet.ring_id, packet.seq, packet.system_from) is not None:
            return None
        self.latest_sent = self._add_message(packet.ring_id, packet.seq, packet.system_from, self._reader.read(packet))
        self.sent_count += 1
        return self.latest_sent

    def _add_message(self, ring_id: RingId, seq: int, sender: int, contents: tuple[MessageContent, ...]) -> Message:
        membership = self._memberships.get(ring_id) or Membership(UNSEEN_EVENT_ID, ring_id, members=())
        message = Message(membership, seq, sender, contents)
        if len(self._sent) >= MAX_SENT_MESSAGES:
            newer_half = list(self._sent.items())[MAX_SENT_MESSAGES // 2 :]
            self._sent = dict(newer_half)
        self._sent[ring_id, seq] = (*self._sent.get((ring_id, seq), ()), message)
        return message

    def record_delivered(self, nodeid: int, body: PacketDelivered, *, has_receiver: bool) -> None:
        """Append a message to a node's log, and check its place against the logs of the other nodes.

        `has_receiver` indicates whether the node's pmxcfs is in its CPG group, and so receives the message.
        """
        message = self.find_message(body.ring_id, body.seq, body.source)
        if message is None:
            message = self._add_message(body.ring_id, body.seq, body.source, _UNREADABLE_CONTENTS)
        log = self._logs[nodeid]
        # As long as all nodes deliver unique numbers in ascending order, they can't disagree.
        if body.seq <= log.highest_seq or len(self._sent[body.ring_id, body.seq]) > 1:
            self._is_order_irregular = True
        if self._is_order_irregular and self.conflict is None:
            self.conflict = self._find_conflict(nodeid, message)
        log.highest_seq = max(log.highest_seq, body.seq)
        log.append(message, is_notable=bool(message.file_changes))
        if has_receiver:
            log.last_received = log.count

    def record_received(self, nodeid: int) -> None:
        """Record that a node's pmxcfs has received the latest message."""
        log = self._logs[nodeid]
        log.last_received = log.count

    def record_discarded(self, nodeid: int, number: int) -> None:
        """Record that a node's pmxcfs has exited without reading the delivery `number` and the later ones."""
        self._logs[nodeid].last_received = number - 1

    def list_unreceived(self, nodeid: int, backlog_start: int | None = None) -> list[Message]:
        """Return the changes to /etc/pve that a simulated node has delivered since its pmxcfs was last in its group.

        If `backlog_start` is given, the list starts at the delivery with that number instead.
        """
        start = backlog_start or self._logs.get(nodeid, _EMPTY_LOG).last_received + 1
        items = (item for number, item in self.list_deliveries(nodeid) if number >= start)
        return [item for item in items if isinstance(item, Message) and item.has_file_operation]

    def _find_conflict(self, nodeid: int, message: Message) -> OrderConflict | None:
        """Return the first ordering conflict that would result if the node delivered `message` next, or None."""
        earlier = set(self._list_messages(nodeid))
        for other_node in self._logs.keys() - {nodeid}:
            is_after_message = False
            for other in self._list_messages(other_node):
                has_same_number = (other.membership, other.seq) == (message.membership, message.seq)
                is_number_reused = has_same_number and other is not message
                is_order_reversed = is_after_message and other in earlier
                if is_number_reused or is_order_reversed:
                    return OrderConflict(nodeid, message, other_node, other)
                if other is message:
                    is_after_message = True
        return None

    def _list_messages(self, nodeid: int) -> Iterable[Message]:
        return (item for _, item in self.list_deliveries(nodeid) if isinstance(item, Message))

    def record_configuration(self, event_id: int, nodeid: int, body: ConfigurationChange) -> None:
        """Append a configuration to a node's log. After a regular one, the node delivers the new ring's messages."""
        log = self._logs[nodeid]
        if body.transitional:
            transitional = Configuration(log.membership, is_transitional=True, members=body.members, left=body.left)
            log.append(transitional, is_notable=True)
            return
        if body.ring_id not in self._memberships:
            self._memberships[body.ring_id] = Membership(event_id, body.ring_id, body.members)
        log.membership = self._memberships[body.ring_id]
        log.highest_seq = 0
        log.append(Configuration(log.membership, is_transitional=False, members=body.members), is_notable=True)
        self._forget_old_memberships()

    def remove_node(self, nodeid: int) -> None:
        """Record that a node's corosync has stopped. Its log is kept."""
        if self.get_membership(nodeid) is not None:
            self._logs[nodeid].membership = None
            self._forget_old_memberships()

    def _forget_old_memberships(self) -> None:
        in_use = {log.membership.ring_id for log in self._logs.values() if log.membership is not None}
        if self._memberships.keys() - in_use:  # After a power failure, a ring ID can be used again.
            self._memberships = {
                ring_id: membership for ring_id, membership in self._memberships.items() if ring_id in in_use
            }
            self._sent = {(ring_id, seq): sent for (ring_id, seq), sent in self._sent.items() if ring_id in in_use}

    def infer_deliveries(self, nodeid: int, ring_id: RingId, aru: int) -> list[Message]:
        """Append to a node's log the captured messages of its ring up to the sequence number `aru`, and return them."""
        log = self._logs[nodeid]
        if log.membership is None or log.membership.ring_id != ring_id or aru <= log.highest_seq:
            return []
        forgotten_seq = aru - MAX_SENT_MESSAGES  # Messages up to this number are no longer stored.
        seqs = range(max(log.highest_seq, forgotten_seq) + 1, aru + 1)
        messages = [message for seq in seqs if (message := self.find_message(ring_id, seq))]
        for message in messages:
            log.append(message, is_notable=bool(message.file_changes))
            log.highest_seq = message.seq
        return messages


def _decode_original(datagram: bytes) -> wire.Mcast | None:
    """Return the multicast in a packet. If recovery has wrapped a message of the old ring, return that message."""
    packet = decode_multicast(datagram)
    if packet and packet.encapsulated == wire.ENCAPSULATED:
        return decode_multicast(packet.payload)
    return packet
