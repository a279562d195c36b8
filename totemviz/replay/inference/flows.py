"""The first pass over a capture, which collects the messages and the evidence of node identities.

Datagrams are processed as they arrive. For each message, only its bytes and a few numbers are stored. Ports on which
totemsrp messages appear belong to the cluster, and all other traffic is ignored.
"""

from __future__ import annotations

from collections import Counter
from copy import deepcopy

import msgspec

from totemviz.replay.capture import knet
from totemviz.replay.capture.crypto import Keyring
from totemviz.replay.capture.pcap import Capture, CapturedDatagram, CaptureError
from totemviz.replay.inference.message_table import MessageTable
from totemviz.replay.inference.rings import ObservedRing, RingFacts
from totemviz.totem import wire
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS

DEFAULT_PORT = 5405
LINK_PORTS = range(DEFAULT_PORT, DEFAULT_PORT + 8)

DUPLICATE_WINDOW_NS = 20 * MS
"""Identical bytes between the same addresses within this time count as a duplicate."""

MAX_REPORTED_DECODE_ERRORS = 100
_RECENT_PAYLOAD_COUNT = 64
_MAX_MENTIONED_NODES = 10_000  # Corrupt member lists can name any number of nodes.
_EMPTY_RTR_LIST = bytes(4)
_UNIQUE_PREFIX_SIZE = 32
"""Number of leading bytes that are enough to distinguish knet packets from each other."""
_TOTEM_MAGIC_PREFIXES = (b"\x70\xc0\x03", b"\xc0\x70\x03")
_ENCRYPTED_ERROR = (
    "encrypted; give a copy of the cluster's key, /etc/corosync/authkey, together with it (what corosync 1 and 2 send"
    " is not read here; give the logs of the nodes)"
)
_WRONG_KEY_ERROR = "the key does not fit: it opens no datagram; copy /etc/corosync/authkey of this cluster"
_ONLY_PINGS_ERROR = "nothing but knet's own pings: no link was up; capture longer, or on a node whose links are up"
_NO_CLUSTER_ERROR = (
    f"no totemsrp message in it (UDP port {DEFAULT_PORT} by default); capture on a cluster link: tcpdump -s 0 -w"
)


class PortStats(msgspec.Struct):
    """Statistics of the traffic to one UDP port.

    Attributes:
        messages: The number of totemsrp messages.
        frames: The number of datagrams.
        failed: The number of datagrams that couldn't be decoded.
        undecoded: The location and reason of the first decoding failures.
        link: The number of the knet link that uses the port, or `UNKNOWN`.
    """

    first_ns: int
    last_ns: int = 0
    messages: int = 0
    frames: int = 0
    failed: int = 0
    undecoded: list[str] = msgspec.field(default_factory=list)
    link: int = UNKNOWN


class Flow(msgspec.Struct):
    """The traffic from one address to another on one port, as seen at one capture point.

    A capture can contain every datagram several times. `tcpdump -i any` sees bridged traffic on both the bridge and its
    port, and merged captures contain each datagram at both its sender and its receiver. knet numbers and salts its
    packets, so identical knet packets are always capture artifacts. Without knet, repeats can be real: a node
    retransmits a message (a thousand times, if another node never receives it), and the network can duplicate packets.
    The flow therefore counts how many distinct datagrams were repeated.

    Attributes:
        message_count: The number of messages, pings, and pongs.
        heard_ns: The time of the last datagram.
        repeated_packets: The recurring packets, by the header bytes that they have in common.
        distinct_count: The number of distinct datagrams.
        duplicated_count: The number of distinct datagrams that were seen more than once.
        recent_payloads: The time at which each recent payload was seen.
        older_payloads: The previous generation of `recent_payloads`.
    """

    number: int
    capture_point: int
    source_ip: str
    target_ip: str
    port: PortStats
    message_count: int = 0
    heard_ns: int = 0
    has_pings: bool = False
    reassembler: knet.KnetReassembler = msgspec.field(default_factory=knet.KnetReassembler)
    repeated_packets: dict[bytes, RepeatedPacket] = msgspec.field(default_factory=dict)
    distinct_count: int = 0
    duplicated_count: int = 0
    recent_payloads: dict[bytes, int] = msgspec.field(default_factory=dict)
    older_payloads: dict[bytes, int] = msgspec.field(default_factory=dict)

    @property
    def is_captured_twice(self) -> bool:
        """Whether most datagrams are repeated, which means that the repeats are capture artifacts."""
        return 2 * self.duplicated_count > self.distinct_count

    def check_duplicate(self, payload: bytes, time_ns: int) -> bool:
        """Record a payload, and return whether the same payload was seen within the duplicate window."""
        last_ns = self.recent_payloads.get(payload) or self.older_payloads.get(payload)
        if last_ns is not None and time_ns - abs(last_ns) <= DUPLICATE_WINDOW_NS:
            if last_ns > 0:  # The time is negated once the duplicate has been counted.
                self.duplicated_count += 1
                (self.recent_payloads if payload in self.recent_payloads else self.older_payloads)[payload] = -last_ns
            return True
        if len(self.recent_payloads) >= _RECENT_PAYLOAD_COUNT:
            self.older_payloads, self.recent_payloads = self.recent_payloads, {}
        self.recent_payloads[payload] = time_ns
        self.distinct_count += 1
        return False


class RepeatedPacket(msgspec.Struct):
    """A packet header that recurs in a flow, and the node IDs that it reveals.

    Attributes:
        since_ns: The time of the first occurrence.
        sender: The node that sent the packet, or 0 if the header doesn't say.
        target: The node that the packet is addressed to, or 0.
        originator: The node that first sent a multicast, or 0.
        ring: The ring that the packet belongs to, if it names one.
        until_ns: The time of the last occurrence.
        count: The number of occurrences.
    """

    source_ip: str
    target_ip: str
    since_ns: int
    sender: int
    target: int = 0
    originator: int = 0
    ring: ObservedRing | None = None
    until_ns: int = 0
    count: int = 0


_FINGERPRINT_OFFSETS = {
    wire.ORF_TOKEN: (13, 29, 41),
    wire.MCAST: (17, 25, 37),
    wire.MERGE_DETECT: (29, 0, 0),
    wire.JOIN: (17, 0, 0),
}
"""The bytes that many messages of a type share: (end of the node IDs, ring ID start, ring ID end)."""


class Traffic:
    """The cluster traffic in a set of captures, collected from datagrams in time order.

    Attributes:
        messages: The decrypted messages that haven't been converted to events yet.
        mentioned: The node IDs that appear in join messages and commit tokens.
        type_counts: The number of messages of each totemsrp type.
        last_token_ns: The time of the last token hop, not counting retransmissions.
    """

    def __init__(self, keys: Keyring | None = None) -> None:
        self._keys = keys
        self._signature_size = 0
        self.messages = MessageTable()
        self.flows: list[Flow] = []
        self.ports: dict[int, PortStats] = {}
        self.facts = RingFacts()
        self.repeated_packets: list[RepeatedPacket] = []
        self.mentioned: set[int] = set()
        self.type_counts: Counter[int] = Counter()
        self.last_token_ns = 0
        self._flows_by_key: dict[tuple[int, str, str, int], Flow] = {}

    def copy(self) -> Traffic:
        """Return an independent copy that shares only the keys."""
        return deepcopy(self, {id(self._keys): self._keys})

    def add_datagram(self, capture_point: int, datagram: CapturedDatagram) -> None:
        """Add the next datagram, which was seen at the given capture point."""
        time_ns, data = datagram.time_ns, datagram.payload
        key = capture_point, datagram.source_ip, datagram.target_ip, datagram.target_port
        flow = self._flows_by_key.get(key) or self._add_flow(key, time_ns)
        port = flow.port
        if time_ns > port.last_ns:
            port.last_ns = time_ns
        elif time_ns < port.first_ns:
            port.first_ns = time_ns
        is_bare = _is_bare_totem_message(data)
        is_repeat = flow.check_duplicate(data if is_bare else data[:_UNIQUE_PREFIX_SIZE], time_ns)
        if is_repeat and not is_bare:
            return
        port.frames += 1
        flow.heard_ns = time_ns
        try:
            self._add_packet(time_ns, flow, is_repeat, data if is_bare else self._decrypt(data), data)
        except (wire.WireError, knet.KnetError) as error:
            port.failed += 1
            if len(port.undecoded) < MAX_REPORTED_DECODE_ERRORS:
                port.undecoded.append(f"{datagram.file}: frame {datagram.frame}: {error}")

    def _add_flow(self, key: tuple[int, str, str, int], time_ns: int) -> Flow:
        capture_point, source, target, number = key
        port = self.ports.setdefault(number, PortStats(time_ns))
        flow = self._flows_by_key[key] = Flow(len(self.flows), capture_point, source, target, port)
        self.flows.append(flow)
        return flow

    def _add_packet(self, time_ns: int, flow: Flow, is_repeat: bool, packet: bytes, datagram: bytes) -> None:
        """Add a decrypted message, fragment, or knet control packet.

        `datagram` holds the original bytes from the wire.
        """
        data, seq, host = packet, 0, 0
        if packet[8:14] in knet.UNFRAGMENTED_HEADER_TAILS and packet.startswith(knet.DATA_PREFIX):
            data, seq, host = packet[14:], packet[6] << 8 | packet[7], packet[2] << 8 | packet[3]
        elif knet.is_knet(packet):
            knet_packet = knet.decode_knet_packet(packet)
            if knet_packet.control_type:
                self._add_control_packet(knet_packet, packet, flow, time_ns)
                return
            reassembled = flow.reassembler.add(knet_packet)
            if reassembled is None:
                return
            data, seq, host = reassembled, knet_packet.seq, knet_packet.host
        kind = data[3] if len(data) > 3 else UNKNOWN
        header_end, ring, end = _FINGERPRINT_OFFSETS.get(kind, (13, 0, 0))
        repeated = flow.repeated_packets.get(fingerprint := data[:header_end] + data[ring:end])
        if kind == wire.ORF_TOKEN:
            is_known = len(data) == wire.TOKEN_SIZE and data.endswith(_EMPTY_RTR_LIST)
        else:
            is_known = kind == wire.MERGE_DETECT or (kind == wire.MCAST and len(data) >= wire.MCAST_SIZE)
        if repeated is None or not is_known:
            if packet is not datagram and self._keys is not None and self._keys.decrypt(datagram) is None:
                raise knet.KnetError("damaged")
            repeated = self._register_repeated_packet(
                flow, fingerprint, self._extract_identities(time_ns, wire.decode(data, flow.source_ip), flow, host)
            )
        repeated.until_ns = time_ns
        repeated.count += 1
        if (
            kind == wire.ORF_TOKEN
            and repeated.ring
            and repeated.ring.record_token(flow.target_ip, wire.peek_token_identity(data)[0])
        ):
            self.last_token_ns = time_ns
        flow.port.messages += 1
        flow.message_count += 1
        self.type_counts[kind] += 1
        self.messages.append(time_ns, flow.number, seq, is_repeat, data)

    def _register_repeated_packet(self, flow: Flow, fingerprint: bytes, repeated: RepeatedPacket) -> RepeatedPacket:
        """Store `repeated` unless the flow already has this fingerprint, and return the stored packet."""
        if (stored := flow.repeated_packets.setdefault(fingerprint, repeated)) is repeated:
            self.repeated_packets.append(repeated)
        return stored

    def _decrypt(self, data: bytes) -> bytes:
        """Return the knet packet in a datagram. Without keys, only strip the HMAC of unencrypted packets."""
        if self._keys is not None:
            packet = self._keys.decrypt_unverified(data)
            if packet is None:
                raise knet.KnetError("encrypted with another key; give each key with --authkey")
            return packet
        self._signature_size = knet.detect_signature_size(data) or self._signature_size
        return data[: -self._signature_size] if self._signature_size and data[0] == knet.VERSION else data

    def _add_control_packet(self, packet: knet.KnetPacket, data: bytes, flow: Flow, time_ns: int) -> None:
        """Add a knet control packet. These are the only packets on standby links."""
        repeated = flow.repeated_packets.get(data[2:4]) or self._register_repeated_packet(
            flow, data[2:4], RepeatedPacket(flow.source_ip, flow.target_ip, time_ns, packet.host)
        )
        repeated.until_ns = time_ns
        repeated.count += 1
        if packet.control_type in ("ping", "pong"):
            flow.port.link = packet.link_id
            flow.has_pings |= packet.control_type == "ping"
            flow.message_count += 1
            self.messages.append(time_ns, flow.number, 0, False, data)

    def _extract_identities(self, time_ns: int, message: wire.TotemMessage, flow: Flow, host: int) -> RepeatedPacket:
        """Return the node IDs that a message reveals, and update the ring facts.

        A multicast names its originator, but any node can retransmit it, so the originator only identifies an address
        that sends nothing else. The target ID in the header is used only with knet, because UDPU leaves it
        uninitialized.
        """
        target = originator = 0
        match message:
            case wire.Mcast(system_from=originator):
                sender = host
            case wire.Join(system_from=sender) | wire.MergeDetect(system_from=sender):
                pass
            case wire.HoldCancel(nodeid=sender):
                pass
            case _:
                sender, target = message.nodeid, message.target if host else 0
        if len(self.mentioned) <= _MAX_MENTIONED_NODES:
            if isinstance(message, wire.Join):
                self.mentioned.update(message.proc, message.failed)
            elif isinstance(message, wire.CommitToken):
                self.mentioned.update(message.addr)
        ring = self.facts.add_message(time_ns, message, flow.source_ip, flow.target_ip)
        return RepeatedPacket(flow.source_ip, flow.target_ip, time_ns, sender, target, originator, ring)

    @property
    def cluster_ports(self) -> dict[int, PortStats]:
        """The ports that carry totemsrp messages or belong to a standby knet link, by port number."""
        return {number: port for number, port in self.ports.items() if port.messages or port.link != UNKNOWN}

    def check_has_messages(self, captures: list[Capture]) -> None:
        """Check that the captures contained at least one totemsrp message.

        Raises:
            CaptureError: There was none. The message gives the likely reason and the fix.
        """
        if self.type_counts:
            return
        port = next((self.ports[number] for number in LINK_PORTS if number in self.ports), None)
        if truncated := next((capture for capture in captures if capture.truncated), None):
            reason = f"all that is of interest is cut at {truncated.snapshot_length} bytes; capture with tcpdump -s 0"
        elif port is None:
            reason = _NO_CLUSTER_ERROR
        elif port.link != UNKNOWN:
            reason = _ONLY_PINGS_ERROR
        else:
            reason = _ENCRYPTED_ERROR if self._keys is None else _WRONG_KEY_ERROR
        raise CaptureError(f"{', '.join(capture.file for capture in captures)}: {reason}")


def _is_bare_totem_message(data: bytes) -> bool:
    """Return whether the data is a totemsrp message without a knet header.

    The magic number alone isn't enough, because 1 in 32,768 encrypted datagrams starts with it.
    """
    return data[:3] in _TOTEM_MAGIC_PREFIXES and data[3] < len(wire.TYPE_NAMES) and data[4] <= wire.ORDINARY
