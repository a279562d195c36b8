"""The first pass over the captures, which decrypts each datagram and stores the message that it contains.

Datagrams are processed as they arrive. For each message, only its bytes and a few numbers are stored. Ports on which
totemsrp messages appear belong to the cluster, and all other traffic is ignored.

A bare message is a totemsrp message without a knet header, as the UDP and UDPU transports send it.
"""

from array import array
from copy import deepcopy

from totemviz.fileio.input_limits import SizeMeter
from totemviz.fileio.input_streams import InputWarning
from totemviz.protocols.totem import wire
from totemviz.recording.observers.flows import Flow, PortStats
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.packet_headers import HeaderCollector
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.packets import knet
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import CapturedDatagram
from totemviz.recording.packets.totem_detection import is_bare_totem_message, is_legacy_packet

MAX_REPORTED_DECODE_ERRORS = 100

# Unrelated traffic can have any number of addresses and ports, and must not fill the memory.
_MAX_UNDECODED_FLOWS = 1024
_MAX_STORED_FAILURES = 10_000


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
        headers: What the packets reveal about their senders and receivers.
    """

    def __init__(self, keys: Keyring | None = None) -> None:
        self.messages = MessageTable()
        self.flows: list[Flow] = []
        self.ports: dict[int, PortStats] = {}
        self.rings = RingFacts()
        self.headers = HeaderCollector(self.rings)
        self._keys = keys
        self._signature_size = 0
        """The size in bytes of the HMAC at the end of unencrypted packets, or 0 if none has been detected."""
        self._flows_by_key: dict[tuple[int, str, str, int], Flow] = {}
        """The flows, by (capture point, source address, target address, target port)."""
        self._failed_count = 0
        self._meter = SizeMeter()
        """The size of the messages that knet might have compressed."""

    @property
    def cluster_ports(self) -> dict[int, PortStats]:
        """The statistics of the UDP ports that carry totemsrp messages or knet pings, by port number."""
        return {number: port for number, port in self.ports.items() if port.is_cluster_port}

    def copy(self) -> TrafficCollector:
        """Return a deep copy of the collected traffic. Only the decryption keys are shared with the copy."""
        return deepcopy(self, {id(self._keys): self._keys})

    def add_datagram(self, capture_point: int, datagram: CapturedDatagram) -> None:
        """Decrypt and store the next datagram in time order. If it can't be decoded, it is only counted in `ports`.

        `capture_point` is the number of the capture that contains the datagram, as assigned by `merge_captures`.

        Raises:
            InputLimitError: The decompressed messages are too large.
        """
        time_ns = datagram.time_ns
        payload = datagram.payload
        key = (capture_point, datagram.source_ip, datagram.target_ip, datagram.target_port)
        known_flow = self._flows_by_key.get(key)
        flow = known_flow or self._add_flow(key, time_ns)
        port = flow.port
        if time_ns > port.last_ns:
            port.last_ns = time_ns
        elif time_ns < port.first_ns:
            port.first_ns = time_ns

        is_bare = is_bare_totem_message(payload)
        is_duplicate = flow.duplicates.record(payload, time_ns)
        # knet numbers its packets, so identical bytes can be a real resend only if there is no knet header.
        if is_duplicate and not is_bare:
            return
        port.datagram_count += 1
        try:
            if is_bare:
                self._add_message(time_ns, flow, payload, is_duplicate=is_duplicate)
            else:
                self._add_packet(datagram, flow, self._decrypt(payload, port))
        except (knet.KnetError, wire.WireError) as error:
            self._count_failure(port, datagram, error)
            if known_flow is None and len(self.flows) > _MAX_UNDECODED_FLOWS:
                del self._flows_by_key[key]
                self.flows.pop()

    def finish(self) -> None:
        """Sort the messages, and discard the copies that a capture saw on a second interface."""
        messages = self.messages
        messages.sort()
        doubled_flows = {flow.number for flow in self.flows if flow.duplicates.is_captured_twice}
        if not doubled_flows or not any(messages.is_duplicate):
            return
        kept_rows = array("I")
        for row, flow_number in enumerate(messages.flow_numbers):
            if messages.is_duplicate[row] and flow_number in doubled_flows:
                self.flows[flow_number].port.datagram_count -= 1
            else:
                kept_rows.append(row)
        messages.keep(kept_rows)

    def _add_flow(self, key: tuple[int, str, str, int], time_ns: int) -> Flow:
        capture_point, source_ip, target_ip, port_number = key
        port = self.ports.setdefault(port_number, PortStats(time_ns))
        flow = Flow(len(self.flows), capture_point, source_ip, target_ip, port, time_ns)
        self.flows.append(flow)
        self._flows_by_key[key] = flow
        return flow

    def _count_failure(self, port: PortStats, datagram: CapturedDatagram, error: Exception) -> None:
        """Record in the statistics of a port that a datagram couldn't be decoded."""
        self._failed_count += 1
        port.failed_count += 1
        if is_legacy_packet(datagram.payload):
            port.legacy_count += 1
        max_stored = MAX_REPORTED_DECODE_ERRORS if self._failed_count <= _MAX_STORED_FAILURES else 1
        if len(port.first_failures) < max_stored:
            reason = str(error) if isinstance(error, knet.KnetError) else "it isn't a valid corosync 3 message"
            port.first_failures.append(InputWarning(datagram.file, f"frame {datagram.frame}: {reason}"))

    def _decrypt(self, payload: bytes, port: PortStats) -> bytes:
        """Verify a UDP payload and return its knet packet. Without keys, only strip the HMAC of unencrypted packets."""
        if self._keys is None:
            self._signature_size = knet.detect_signature_size(payload) or self._signature_size
            if self._signature_size and payload.startswith(knet.VERSION_PREFIX):
                return payload[: -self._signature_size]
            return payload
        packet = self._keys.decrypt(payload)
        is_unsigned = packet is payload  # `decrypt` returns a packet without an HMAC unchanged.
        # After a valid HMAC has been seen on this port, a packet without an HMAC must be damaged.
        if packet is None or (is_unsigned and port.verified_count):
            raise knet.KnetError("its HMAC is invalid, so it is damaged or was encrypted with another key")
        if is_unsigned:
            port.unverified_count += 1
        else:
            port.verified_count += 1
        return packet

    def _add_packet(self, datagram: CapturedDatagram, flow: Flow, packet: bytes) -> None:
        """Add a decrypted knet packet, which is a message, a fragment of a message, or a control packet."""
        time_ns = datagram.time_ns
        if simple_message := knet.unpack_simple_message(packet):
            host, seq, data = simple_message
            self._add_message(time_ns, flow, data, host, seq)
            return
        if not knet.is_knet_packet(packet):
            self._add_message(time_ns, flow, packet)  # This raises an error unless the packet is a Totem message.
            return
        decoded = knet.decode_knet_packet(packet)
        if decoded.control_type:
            self._add_control_packet(time_ns, flow, decoded, packet)
            return
        message = flow.reassembler.add(decoded)
        self._meter.add(datagram.file, stored_bytes=len(packet), content_bytes=len(message or b""))
        if message is not None:
            self._add_message(time_ns, flow, message, decoded.host, decoded.seq)

    def _add_message(
        self, time_ns: int, flow: Flow, data: bytes, knet_host: int = 0, knet_seq: int = 0, is_duplicate: bool = False
    ) -> None:
        """Add a totemsrp message, with the sender and the sequence number from its knet header if it has one."""
        if len(data) < wire.HEADER_SIZE:
            raise wire.WireError("The message is too short.")
        message_type = wire.peek_type(data)
        self.headers.add_message(time_ns, flow, message_type, data, knet_host)
        flow.port.message_count += 1
        flow.message_count += 1
        self.messages.append(time_ns, flow.number, message_type, data, knet_seq, is_duplicate)

    def _add_control_packet(self, time_ns: int, flow: Flow, decoded: knet.KnetPacket, packet: bytes) -> None:
        """Add a knet control packet. These are the only packets on standby links."""
        self.headers.add_control_packet(time_ns, flow, decoded.host)
        packet_type = knet.peek_type(packet)
        if packet_type not in knet.HEARTBEAT_TYPES:
            return
        if packet_type == knet.PING:
            flow.has_pings = True
        flow.port.link = decoded.link_id
        flow.message_count += 1
        self.messages.append(time_ns, flow.number, packet_type, packet)
