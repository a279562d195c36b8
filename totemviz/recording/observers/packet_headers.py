"""The node IDs and ring IDs in packet headers, which `node_identity` uses to map addresses to nodes.

Almost every packet repeats the IDs of an earlier packet in its flow. Such a packet is only counted, because decoding
every packet would be too slow.
"""

import msgspec

from totemviz.protocols.totem import wire
from totemviz.recording.observers.flows import Flow
from totemviz.recording.observers.ring_facts import ObservedRing, RingFacts

_MAX_MENTIONED_NODES = 10_000  # Corrupt member lists can name any number of nodes.
_EMPTY_RTR_LIST = bytes(4)  # A token without retransmit requests ends with a request count of 0.
_NODE_ID_SIZE = 4
_RING_ID_SIZE = 12


class _IdFields(msgspec.Struct, frozen=True):
    """The byte ranges of a message's type and node IDs, and of its ring ID."""

    node_ids: slice
    ring_id: slice = slice(0)  # By default, no bytes are selected.


def _ring_id_at(offset: int) -> slice:
    return slice(offset, offset + _RING_ID_SIZE)


_COMMON_HEADER = slice(wire.HEADER_SIZE)
_HEADER_AND_SYSTEM_FROM = slice(wire.HEADER_SIZE + _NODE_ID_SIZE)
_ID_FIELDS = {  # The offsets match the structs in `totemsrp.c`.
    wire.ORF_TOKEN: _IdFields(_COMMON_HEADER, _ring_id_at(29)),
    wire.MCAST: _IdFields(_HEADER_AND_SYSTEM_FROM, _ring_id_at(25)),
    wire.MERGE_DETECT: _IdFields(_HEADER_AND_SYSTEM_FROM, _ring_id_at(17)),
    wire.JOIN: _IdFields(_HEADER_AND_SYSTEM_FROM),
}
_DEFAULT_ID_FIELDS = _IdFields(_COMMON_HEADER)


class PacketHeader(msgspec.Struct):
    """A header that many packets from `source_ip` to `target_ip` share, and the node IDs that it reveals.

    Attributes:
        since_ns: The Unix time of the first occurrence.
        sender: The ID of the node that sent the packet, or 0 if the header doesn't identify it.
        target: The ID of the node that the packet is addressed to, or 0.
        originator: The ID of the node that first sent a multicast, or 0. Any node can retransmit the multicast.
        ring: The ring that the packet belongs to, if it names one.
        until_ns: The Unix time of the last occurrence.
        count: The number of occurrences.
    """

    source_ip: str
    target_ip: str
    since_ns: int
    sender: int = 0
    target: int = 0
    originator: int = 0
    ring: ObservedRing | None = None
    until_ns: int = 0
    count: int = 0


class HeaderCollector:
    """A collector of the distinct headers in each flow. Pass it the packets in time order.

    Args:
        rings: The ring facts, which this collector updates.

    Attributes:
        mentioned_nodes: The node IDs that appear in join messages and commit tokens.
    """

    def __init__(self, rings: RingFacts) -> None:
        self.mentioned_nodes: set[int] = set()
        self._rings = rings
        self._headers: dict[tuple[int, bytes | int], PacketHeader] = {}
        """The headers, keyed by (flow number, ID fields), or by (flow number, sender) for control packets."""

    def list_headers(self) -> list[PacketHeader]:
        """Return the headers in the order in which they first occurred."""
        return list(self._headers.values())

    def add_control_packet(self, time_ns: int, flow: Flow, sender: int) -> None:
        """Count a knet control packet, such as a ping, from the node with the ID `sender`."""
        new_header = PacketHeader(flow.source_ip, flow.target_ip, time_ns, sender)
        header = self._headers.setdefault((flow.number, sender), new_header)
        header.until_ns = time_ns
        header.count += 1

    def add_message(self, time_ns: int, flow: Flow, message_type: int, data: bytes, knet_host: int) -> None:
        """Count a totemsrp message. `knet_host` is the sender's ID from the knet header, or 0 without knet.

        Raises:
            WireError: The message is invalid.
        """
        fields = _ID_FIELDS.get(message_type, _DEFAULT_ID_FIELDS)
        key = (flow.number, data[fields.node_ids] + data[fields.ring_id])
        header = self._headers.get(key)
        if header is None or _needs_decoding(message_type, data):
            message = wire.decode(data, flow.source_ip)
            new_header = self._read_message(time_ns, flow, message, knet_host)
            header = self._headers.setdefault(key, new_header)
        header.until_ns = time_ns
        header.count += 1
        if message_type == wire.ORF_TOKEN and header.ring:
            token_seq, _ = wire.peek_token_identity(data)
            header.ring.record_token(time_ns, flow.source_ip, flow.target_ip, token_seq)

    def _read_message(self, time_ns: int, flow: Flow, message: wire.TotemMessage, knet_host: int) -> PacketHeader:
        """Update the ring facts and the mentioned nodes, and return the message's header."""
        self._note_mentioned_nodes(message)
        header = PacketHeader(flow.source_ip, flow.target_ip, time_ns)
        header.ring = self._rings.add_message(time_ns, message, flow.source_ip, flow.target_ip)
        match message:
            case wire.Mcast():
                header.sender = knet_host
                header.originator = message.system_from
            case wire.Join() | wire.MergeDetect():
                header.sender = message.system_from
            case wire.HoldCancel():
                header.sender = message.nodeid
            case wire.Token() | wire.CommitToken():
                header.sender = message.nodeid
                if knet_host:  # UDPU leaves the target uninitialized.
                    header.target = message.target
        return header

    def _note_mentioned_nodes(self, message: wire.TotemMessage) -> None:
        if len(self.mentioned_nodes) > _MAX_MENTIONED_NODES:
            return
        if isinstance(message, wire.Join):
            self.mentioned_nodes.update(message.proc, message.failed)
        elif isinstance(message, wire.CommitToken):
            self.mentioned_nodes.update(message.addr)


def _needs_decoding(message_type: int, data: bytes) -> bool:
    """Return whether a message with a known header might be invalid, or might add to the ring facts."""
    if message_type == wire.ORF_TOKEN:
        is_plain_token = len(data) == wire.TOKEN_SIZE and data.endswith(_EMPTY_RTR_LIST)
        return not is_plain_token
    if message_type == wire.MCAST:
        return len(data) < wire.MCAST_SIZE
    return message_type != wire.MERGE_DETECT  # A merge detect message has no fields beyond its header.
