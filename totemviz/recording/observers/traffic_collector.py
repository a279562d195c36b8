"""The first pass over a capture, which collects the messages and the evidence of node identities.

Datagrams are processed as they arrive. For each message, only its bytes and a few numbers are stored. Ports on which
totemsrp messages appear belong to the cluster, and all other traffic is ignored.
"""

from __future__ import annotations

from array import array
from collections import Counter
from copy import deepcopy

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.fileio.input_streams import InputWarning
from totemviz.protocols.totem import wire
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.ring_facts import ObservedRing, RingFacts
from totemviz.recording.packets import knet
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import CapturedDatagram
from totemviz.units import MS

DUPLICATE_WINDOW_NS = 20 * MS
"""Identical bytes between the same addresses within this time count as a duplicate."""

MAX_REPORTED_DECODE_ERRORS = 100
_RECENT_PAYLOAD_COUNT = 64
_MAX_MENTIONED_NODES = 10_000  # Corrupt member lists can name any number of nodes.
_EMPTY_RTR_LIST = bytes(4)
_TOTEM_TYPE_COUNT = len(wire.TYPE_NAMES)
_TOTEM_MAGIC_PREFIXES = (b"\x70\xc0\x03", b"\xc0\x70\x03")
_LEGACY_ENDIAN_MARKS = (b"\x22\xff", b"\xff\x22")
_LEGACY_CRYPTO_HEADERS = (b"\xfe\xfe\0\0", b"\xff\xff\0\0")


class PortStats(msgspec.Struct):
    """Statistics of the traffic to one UDP port.

    Attributes:
        first_ns: The Unix time of the first datagram.
        last_ns: The Unix time of the last datagram.
        messages: The number of totemsrp messages.
        frames: The number of datagrams.
        failed: The number of datagrams that couldn't be decoded.
        verified: The number of datagrams with a valid HMAC.
        unverified: The number of decoded datagrams without one that came before the first valid HMAC.
        legacy: The number of failed datagrams that resemble those of corosync 1 or 2.
        undecoded: The first decoding failures.
        link: The number of the knet link that uses the port, or `UNKNOWN`.
    """

    first_ns: int
    last_ns: int = 0
    messages: int = 0
    frames: int = 0
    failed: int = 0
    verified: int = 0
    unverified: int = 0
    legacy: int = 0
    undecoded: list[InputWarning] = msgspec.field(default_factory=list)
    link: int = UNKNOWN


class Flow(msgspec.Struct):
    """The UDP traffic from one IP address to one address and port, as seen in one capture.

    The flow counts repeated datagrams, to distinguish real retransmissions from capture artifacts. For example,
    `tcpdump -i any` records bridged traffic twice, on both the bridge and its port.

    Attributes:
        number: The index of the flow in `TrafficCollector.flows`.
        capture_point: The number of the capture, as assigned by `merge_captures`.
        port: The statistics of the target port, which all flows to that port share.
        first_ns: The Unix time of the first datagram.
        message_count: The number of messages, pings, and pongs.
        repeated_packets: The recurring packet headers, by the bytes that identify them.
        distinct_count: The number of distinct datagrams.
        duplicated_count: The number of distinct datagrams that were seen more than once.
        recent_payloads: The Unix time at which each recent payload was seen.
        older_payloads: The previous generation of `recent_payloads`.
    """

    number: int
    capture_point: int
    source_ip: str
    target_ip: str
    port: PortStats
    first_ns: int
    message_count: int = 0
    has_pings: bool = False
    reassembler: knet.KnetReassembler = msgspec.field(default_factory=knet.KnetReassembler)
    repeated_packets: dict[bytes, RecurringPacketHeader] = msgspec.field(default_factory=dict)
    distinct_count: int = 0
    duplicated_count: int = 0
    recent_payloads: dict[bytes, int] = msgspec.field(default_factory=dict)
    older_payloads: dict[bytes, int] = msgspec.field(default_factory=dict)

    @property
    def is_captured_twice(self) -> bool:
        """Whether most datagrams of this flow appear more than once, because the capture saw them on two interfaces."""
        return 2 * self.duplicated_count > self.distinct_count

    def check_duplicate(self, payload: bytes, time_ns: int) -> bool:
        """Record a UDP payload that was seen at `time_ns`, and return whether it is a duplicate.

        A payload is a duplicate if this flow carried the same bytes within the last `DUPLICATE_WINDOW_NS`.
        """
        last_ns = self.recent_payloads.get(payload) or self.older_payloads.get(payload)
        if last_ns is not None and time_ns - abs(last_ns) <= DUPLICATE_WINDOW_NS:
            if last_ns > 0:  # The time is negated once the duplicate has been counted.
                self.duplicated_count += 1
                (self.recent_payloads if payload in self.recent_payloads else self.older_payloads)[payload] = -last_ns
            return True
        if len(self.recent_payloads) >= _RECENT_PAYLOAD_COUNT:
            self.older_payloads = self.recent_payloads
            self.recent_payloads = {}
        self.recent_payloads[payload] = time_ns
        self.distinct_count += 1
        return False


class RecurringPacketHeader(msgspec.Struct):
    """A header that many packets from `source_ip` to `target_ip` share, and the node IDs that it reveals.

    Attributes:
        since_ns: The Unix time of the first occurrence.
        sender: The ID of the node that sent the packet, or 0 if the header doesn't say.
        target: The ID of the node that the packet is addressed to, or 0.
        originator: The ID of the node that first sent a multicast, or 0.
        ring: The ring that the packet belongs to, if it names one.
        until_ns: The Unix time of the last occurrence.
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


class TrafficCollector:
    """A collector that decrypts captured datagrams, and stores corosync's messages and statistics about them.

    Pass the datagrams of all captures to `add_datagram` in time order, and then call `finish`.

    Args:
        keys: The keys for decrypting the traffic, or None if it isn't encrypted.

    Attributes:
        messages: The decrypted messages, pings, and pongs.
        flows: The traffic between each pair of addresses.
        ports: The statistics of each target port, by port number.
        rings: What the messages reveal about each ring.
        mentioned: The node IDs that appear in join messages and commit tokens.
        type_counts: The number of totemsrp messages, by message type number.
    """

    def __init__(self, keys: Keyring | None = None) -> None:
        self._keys = keys
        self._signature_size = 0
        self.messages = MessageTable()
        self.flows: list[Flow] = []
        self.ports: dict[int, PortStats] = {}
        self.rings = RingFacts()
        self.repeated_packets: list[RecurringPacketHeader] = []
        self.mentioned: set[int] = set()
        self.type_counts: Counter[int] = Counter()
        self._flows_by_key: dict[tuple[int, str, str, int], Flow] = {}

    def copy(self) -> TrafficCollector:
        """Return a deep copy of the collected traffic. Only the decryption keys are shared with the copy."""
        return deepcopy(self, {id(self._keys): self._keys})

    def add_datagram(self, capture_point: int, datagram: CapturedDatagram) -> None:
        """Decrypt and store the next datagram in time order. If it can't be decoded, it is only counted in `ports`.

        Args:
            capture_point: The number of the capture that contains the datagram, as assigned by `merge_captures`.
            datagram: The datagram.
        """
        time_ns = datagram.time_ns
        data = datagram.payload
        key = capture_point, datagram.source_ip, datagram.target_ip, datagram.target_port
        flow = self._flows_by_key.get(key) or self._add_flow(key, time_ns)
        port = flow.port
        if time_ns > port.last_ns:
            port.last_ns = time_ns
        elif time_ns < port.first_ns:
            port.first_ns = time_ns
        is_bare = _is_bare_totem_message(data)
        is_repeat = flow.check_duplicate(data, time_ns)
        if is_repeat and not is_bare:
            return
        port.frames += 1
        try:
            self._add_packet(time_ns, flow, is_repeat, data if is_bare else self._decrypt(data, port))
        except (wire.WireError, knet.KnetError) as error:
            port.failed += 1
            port.legacy += _is_legacy_packet(data)
            if len(port.undecoded) < MAX_REPORTED_DECODE_ERRORS:
                reason = error if isinstance(error, knet.KnetError) else "it isn't a valid corosync 3 message"
                port.undecoded.append(InputWarning(datagram.file, f"frame {datagram.frame}: {reason}"))

    def _add_flow(self, key: tuple[int, str, str, int], time_ns: int) -> Flow:
        capture_point, source, target, number = key
        port = self.ports.setdefault(number, PortStats(time_ns))
        flow = self._flows_by_key[key] = Flow(len(self.flows), capture_point, source, target, port, time_ns)
        self.flows.append(flow)
        return flow

    def _add_packet(self, time_ns: int, flow: Flow, is_repeat: bool, packet: bytes) -> None:
        """Add a decrypted message, fragment, or knet control packet."""
        if packet[8:14] in knet.UNFRAGMENTED_HEADER_TAILS and packet.startswith(knet.DATA_PREFIX):
            # Almost all packets are of this kind, so their header is read without building an object.
            host = packet[2] << 8 | packet[3]
            seq = packet[6] << 8 | packet[7]
            self._add_message(time_ns, flow, is_repeat, packet[14:], seq, host)
            return
        if not knet.is_knet_packet(packet):
            self._add_message(time_ns, flow, is_repeat, packet, 0, 0)
            return
        decoded = knet.decode_knet_packet(packet)
        if decoded.control_type:
            self._add_control_packet(decoded, packet, flow, time_ns)
        elif (message := flow.reassembler.add(decoded)) is not None:
            self._add_message(time_ns, flow, is_repeat, message, decoded.seq, decoded.host)

    def _add_message(self, time_ns: int, flow: Flow, is_repeat: bool, data: bytes, seq: int, host: int) -> None:
        """Add a totemsrp message. `seq` and `host` come from its knet header, and are 0 if it has none."""
        kind = data[3] if data[3:4] else UNKNOWN
        header_end, ring, end = _FINGERPRINT_OFFSETS.get(kind, (13, 0, 0))
        repeated = flow.repeated_packets.get(fingerprint := data[:header_end] + data[ring:end])
        if kind == wire.ORF_TOKEN:
            is_known = len(data) == wire.TOKEN_SIZE and data.endswith(_EMPTY_RTR_LIST)
        else:
            is_known = kind == wire.MERGE_DETECT or (kind == wire.MCAST and len(data) >= wire.MCAST_SIZE)
        if repeated is None or not is_known:
            repeated = self._register_repeated_packet(
                flow, fingerprint, self._extract_identities(time_ns, wire.decode(data, flow.source_ip), flow, host)
            )
        repeated.until_ns = time_ns
        repeated.count += 1
        if kind == wire.ORF_TOKEN and repeated.ring:
            token_seq, _ = wire.peek_token_identity(data)
            repeated.ring.record_token(time_ns, flow.source_ip, flow.target_ip, token_seq)
        flow.port.messages += 1
        flow.message_count += 1
        self.type_counts[kind] += 1
        self.messages.append(time_ns, flow.number, seq, is_repeat, data)

    def _register_repeated_packet(
        self, flow: Flow, fingerprint: bytes, repeated: RecurringPacketHeader
    ) -> RecurringPacketHeader:
        """Store `repeated` unless the flow already has this fingerprint, and return the stored packet."""
        if (stored := flow.repeated_packets.setdefault(fingerprint, repeated)) is repeated:
            self.repeated_packets.append(repeated)
        return stored

    def _decrypt(self, data: bytes, port: PortStats) -> bytes:
        """Verify a datagram and return its knet packet. Without keys, only strip the HMAC of unencrypted packets."""
        if self._keys is not None:
            packet = self._keys.decrypt(data)
            if packet is None or (packet is data and port.verified):
                raise knet.KnetError("its HMAC is invalid, so it is damaged or was encrypted with another key")
            if packet is data:
                port.unverified += 1
            else:
                port.verified += 1
            return packet
        self._signature_size = knet.detect_signature_size(data) or self._signature_size
        return data[: -self._signature_size] if self._signature_size and data and data[0] == knet.VERSION else data

    def _add_control_packet(self, packet: knet.KnetPacket, data: bytes, flow: Flow, time_ns: int) -> None:
        """Add a knet control packet. These are the only packets on standby links."""
        repeated = flow.repeated_packets.get(data[2:4]) or self._register_repeated_packet(
            flow, data[2:4], RecurringPacketHeader(flow.source_ip, flow.target_ip, time_ns, packet.host)
        )
        repeated.until_ns = time_ns
        repeated.count += 1
        if packet.control_type in ("ping", "pong"):
            flow.port.link = packet.link_id
            flow.has_pings |= packet.control_type == "ping"
            flow.message_count += 1
            self.messages.append(time_ns, flow.number, 0, False, data)

    def _extract_identities(
        self, time_ns: int, message: wire.TotemMessage, flow: Flow, host: int
    ) -> RecurringPacketHeader:
        """Return the node IDs that a message reveals, and update the ring facts.

        A multicast names its originator, but any node can retransmit it, so the originator only identifies an address
        that sends nothing else. The target ID in the header is used only with knet, because UDPU leaves it
        uninitialized.
        """
        target = originator = 0
        match message:
            case wire.Mcast(system_from=originator):
                sender = host
            case wire.Join(system_from=sender) | wire.MergeDetect(system_from=sender) | wire.HoldCancel(nodeid=sender):
                pass
            case _:
                sender = message.nodeid
                target = message.target if host else 0
        if len(self.mentioned) <= _MAX_MENTIONED_NODES:
            if isinstance(message, wire.Join):
                self.mentioned.update(message.proc, message.failed)
            elif isinstance(message, wire.CommitToken):
                self.mentioned.update(message.addr)
        ring = self.rings.add_message(time_ns, message, flow.source_ip, flow.target_ip)
        return RecurringPacketHeader(flow.source_ip, flow.target_ip, time_ns, sender, target, originator, ring)

    @property
    def cluster_ports(self) -> dict[int, PortStats]:
        """The statistics of the UDP ports that carry totemsrp messages or knet pings, by port number."""
        return {number: port for number, port in self.ports.items() if port.messages or port.link != UNKNOWN}

    def finish(self) -> None:
        """Sort the messages, and discard the copies that a capture saw on a second interface."""
        messages = self.messages
        messages.sort()
        doubled = {flow.number for flow in self.flows if flow.is_captured_twice}
        if not (doubled and any(messages.repeats)):
            return
        kept = array("I")
        for index, number in enumerate(messages.flows):
            if messages.repeats[index] and number in doubled:
                self.type_counts[messages.data[index][3]] -= 1
                self.flows[number].port.frames -= 1
            else:
                kept.append(index)
        messages.keep(kept)


def _is_legacy_packet(data: bytes) -> bool:
    """Return whether a UDP payload resembles a packet of corosync 1 or 2.

    Their message header has a byte order mark at offset 2 (`totemsrp.c: struct message_header`). corosync 2 puts four
    bytes before it that are never encrypted (`totemcrypto.c: struct crypto_config_header`). corosync 1 ends an
    encrypted packet with its cipher number, 0 or 1 (`totemudp.c: ucast_sendmsg`). One in 128 knet packets ends that way
    too, so only a majority of packets is evidence.
    """
    return (
        data[2:4] in _LEGACY_ENDIAN_MARKS
        or data[:4] in _LEGACY_CRYPTO_HEADERS
        or (data[2:4] == b"\0\0" and data[0] < 8 and data[1] < 8 and not knet.is_knet_packet(data))
        or (data[-1:] in (b"\0", b"\1") and len(set(data)) > len(data[:256]) // 2)
    )


def _is_bare_totem_message(data: bytes) -> bool:
    """Return whether the data is a totemsrp message without a knet header.

    The magic number alone isn't enough, because 1 in 32,768 encrypted datagrams starts with it.
    """
    has_header = data[:3] in _TOTEM_MAGIC_PREFIXES and len(data) > 4
    return has_header and data[3] < _TOTEM_TYPE_COUNT and data[4] <= wire.ORDINARY
