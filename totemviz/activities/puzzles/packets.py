"""Recognizes the few packets that matter in a puzzle among the thousands that the cluster sends.

Each node's admin can set a VM's `memory` to a value that is unique to that node, so the value identifies a write.
"""

from collections import Counter
from typing import NamedTuple

from totemviz.activities.puzzles.cluster import parse_value
from totemviz.activities.puzzles.moves import NODE_IDS, NODES, Cue, CueKind, Node
from totemviz.events import events as ev
from totemviz.events.message_contents import ContentReader
from totemviz.protocols.totem import wire


class Packet(NamedTuple):
    """One transmission of an admin's write, or of the token that follows it.

    Attributes:
        cue: The name by which moves refer to the packet: its kind, its write, and its transmission count.
        source: The sender.
        recipients: The other nodes to which it was sent.
        sent_event: The ID of the event that sent it.
        message: For a write, the Totem message with its original ring and sequence number. Otherwise None.
        is_recovery: Whether the message is resent while a new membership is forming.
    """

    cue: Cue
    source: Node
    recipients: tuple[Node, ...]
    sent_event: int
    message: wire.Mcast | None = None
    is_recovery: bool = False


class PacketNamer:
    """Names the packets that carry an admin's write, and the token that follows each write.

    Attributes:
        packets: The named packets so far, by the ID of the event that sent them.
    """

    def __init__(self) -> None:
        self.packets: dict[int, Packet] = {}
        self._transmissions: Counter[tuple[CueKind, int]] = Counter()
        self._just_sent: dict[Node, int] = {}
        """The value of the write that each node has multicast since it last sent the token."""
        self._token_values: dict[bytes, int] = {}
        """The value of the write that each token follows. The key is the datagram, which doesn't change when resent."""

    def name(self, event_id: int, sent: ev.DatagramSent) -> Packet | None:
        """Return the packet that an event sent, or None if it is other traffic. Pass every sent packet, in order."""
        packet = None
        if sent.kind == "orf_token":
            packet = self._name_token(event_id, sent)
        elif sent.kind == "mcast" and parse_value(sent.data):  # This test avoids decoding every message.
            packet = self._name_message(event_id, sent)
        if packet is not None:
            self.packets[event_id] = packet
        return packet

    def _name_token(self, event_id: int, sent: ev.DatagramSent) -> Packet | None:
        source = NODES[sent.source]
        if source in self._just_sent:
            self._token_values[sent.data] = self._just_sent.pop(source)
        if sent.data not in self._token_values:
            return None
        cue = self._count_transmission(CueKind.TOKEN, self._token_values[sent.data])
        return Packet(cue, source, (NODES[sent.target],), event_id)

    def _name_message(self, event_id: int, sent: ev.DatagramSent) -> Packet | None:
        source = NODES[sent.source]
        message = _decode_mcast(sent.data)
        is_recovery = message.encapsulated == wire.ENCAPSULATED
        if is_recovery:  # The original message is the payload.
            message = _decode_mcast(message.payload)
        value = _find_written_value(message)
        if not value:
            return None
        cue = self._count_transmission(CueKind.MESSAGE, value)
        if not cue.is_resent:
            self._just_sent[source] = value
        recipients = tuple(node for node in NODE_IDS if node != source)
        return Packet(cue, source, recipients, event_id, message, is_recovery)

    def _count_transmission(self, kind: CueKind, value: int) -> Cue:
        self._transmissions[kind, value] += 1
        return Cue(kind, value, self._transmissions[kind, value])


def _decode_mcast(data: bytes) -> wire.Mcast:
    message = wire.decode(data)
    assert isinstance(message, wire.Mcast)
    return message


def _find_written_value(message: wire.Mcast) -> int:
    """Return the value that a message writes, or 0. A state transfer also carries the file, but isn't a write."""
    for content in ContentReader().read(message):
        if content.operation == "write" and (value := parse_value(content.data)):
            return value
    return 0
