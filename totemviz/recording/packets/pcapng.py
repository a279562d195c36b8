"""Export of cluster traffic as an unencrypted pcapng file, with a comment on each packet.

Wireshark has a dissector only for corosync 2, so by default it decodes these packets only down to UDP. The comments
describe each message, including the file that it writes, so a filter such as `frame.comment contains "/etc/pve/"`
works. `totemviz replay` reads the file like any other capture, and `export --wireshark` prints a dissector.
"""

import struct
from collections.abc import Container, Iterable, Iterator
from functools import cache
from ipaddress import IPv4Address, ip_address
from itertools import chain
from pathlib import Path

from totemviz.errors import UserError
from totemviz.events.events import NO_CAUSE, DatagramReceived, DatagramSent, Event, NodeAdded, RunStarted
from totemviz.events.multicast_dissector import dissect_multicast, format_fields
from totemviz.events.timeline import Timeline
from totemviz.fileio.atomic import write_atomic
from totemviz.protocols.corosync.log_messages import PORT
from totemviz.protocols.totem import wire
from totemviz.recording.packets.pcap_formats import (
    BYTE_ORDER_MAGIC,
    INTERFACE_BLOCK,
    PACKET_BLOCK,
    RESOLUTION_OPTION,
    SECTION_BLOCK,
)
from totemviz.recording.packets.udp_extraction import UDP_HEADER_SIZE, UDP_PROTOCOL

MAX_COMMENT_LENGTH = 8000
"""Maximum length of a packet comment, in characters. The file format allows 65,535 bytes."""

_COMMENT_OPTION = 1
_END_OF_OPTIONS = bytes(4)
_NANOSECOND_RESOLUTION = b"\x09"  # A tick is 10^-9 seconds.
_UNKNOWN_SECTION_LENGTH = -1
_RAW_IP_LINK_TYPE = 101

_IPV4_HEADER_SIZE = 20
_IPV4_VERSION_AND_LENGTH = 0x4500
_IPV6_VERSION = 6 << 28
_DONT_FRAGMENT = 0x4000
_TTL = 64
_NODE_NETWORK = IPv4Address("10.0.0.0")


def write_capture(path: Path, packets: Iterable[bytes]) -> None:
    """Write a pcapng file that contains `packets`, which are blocks from `encode_packet_block`.

    A new file is readable only by its owner, because the packets aren't encrypted.

    Raises:
        UserError: There are no packets.
        OSError: The file can't be written.
    """
    packets = iter(packets)
    first = next(packets, None)
    if first is None:
        raise UserError(f"{path}: There are no packets to write. Use a capture, or simulate at least two nodes.")
    section = struct.pack("<IHHq", BYTE_ORDER_MAGIC, 1, 0, _UNKNOWN_SECTION_LENGTH)  # The format's version is 1.0.
    interface = struct.pack("<H6x", _RAW_IP_LINK_TYPE) + _encode_option(RESOLUTION_OPTION, _NANOSECOND_RESOLUTION)
    header = _encode_block(SECTION_BLOCK, section) + _encode_block(INTERFACE_BLOCK, interface)
    write_atomic(path, chain((header + first,), packets), private=True)


def encode_packet_block(
    time_ns: int, source: str, target: str, ports: tuple[int, int], data: bytes, comment: str
) -> bytes:
    """Encode a UDP datagram as an IPv4 or IPv6 packet in a pcapng block, for `write_capture`.

    Args:
        time_ns: The Unix time of the packet.
        source: The IP address of the sender.
        target: The IP address of the receiver.
        ports: The source port and the target port.
        data: The UDP payload.
        comment: The packet comment, which Wireshark shows. It is truncated to `MAX_COMMENT_LENGTH` characters.
    """
    packet = _encode_ip_packet(source, target, ports, data)
    time_high, time_low = divmod(time_ns, 1 << 32)
    header = struct.pack("<4xIIII", time_high, time_low, len(packet), len(packet))
    options = _encode_option(_COMMENT_OPTION, comment[:MAX_COMMENT_LENGTH].encode())
    return _encode_block(PACKET_BLOCK, header + _pad_to_32_bits(packet) + options)


def _encode_ip_packet(source: str, target: str, ports: tuple[int, int], data: bytes) -> bytes:
    addresses = _pack_address(source) + _pack_address(target)
    udp_length = _fit_length(UDP_HEADER_SIZE + len(data))
    udp_header = struct.pack(">HHH", *ports, udp_length)
    pseudo_header = addresses + struct.pack(">HH", UDP_PROTOCOL, udp_length)
    datagram = udp_header + _compute_checksum(pseudo_header + udp_header + data) + data

    is_ipv6 = ":" in source
    if is_ipv6:
        return struct.pack(">IHBB", _IPV6_VERSION, udp_length, UDP_PROTOCOL, _TTL) + addresses + datagram
    ip_length = _fit_length(_IPV4_HEADER_SIZE + len(datagram))
    ip_header = struct.pack(">HHIBB", _IPV4_VERSION_AND_LENGTH, ip_length, _DONT_FRAGMENT, _TTL, UDP_PROTOCOL)
    return ip_header + _compute_checksum(ip_header + addresses) + addresses + datagram


def _fit_length(length: int) -> int:
    """Return the value of a 16-bit length field. As with segmentation offload, a length that doesn't fit becomes 0.

    This affects only the largest messages, which knet would split.
    """
    return length if length <= 0xFFFF else 0


def iter_packet_blocks(timeline: Timeline, event_ids: Container[int]) -> Iterator[bytes]:
    """Yield a pcapng block for each packet that is sent by one of the events in `event_ids`.

    A multicast yields one copy for each other node. Node N has the address 10.0.0.N. If a recording saw a packet only
    at its receiver, the packet is written with its arrival time.
    """
    nodes: list[int] = []
    epoch_ns = 0
    for event in timeline:
        match event.body:
            case RunStarted() as start:
                nodes = [info.nodeid for info in start.nodes]
                epoch_ns = start.effective_epoch_ns
            case NodeAdded(info=info):
                nodes.append(info.nodeid)
            case DatagramSent(target=target) if event.id in event_ids and not event.inferred:
                targets = [target] if target else nodes  # A multicast has no target.
                yield from _encode_copies(event, targets, epoch_ns + event.time_ns)
            case DatagramReceived() if event.id in event_ids and event.cause != NO_CAUSE:
                sent = timeline[event.cause]
                if sent.inferred:
                    yield from _encode_copies(sent, [event.node], epoch_ns + event.time_ns)


def _encode_copies(sent: Event, targets: list[int], unix_time_ns: int) -> Iterator[bytes]:
    """Yield a block with the packet of the event `sent` for each target other than its sender."""
    if not isinstance(sent.body, DatagramSent):
        return
    data = sent.body.data
    comment = describe_totem_message(data)
    source = get_placeholder_address(sent.node)
    for target in targets:
        if target != sent.node:
            yield encode_packet_block(
                unix_time_ns, source, get_placeholder_address(target), (PORT, PORT), data, comment
            )


def describe_totem_message(message: bytes) -> str:
    """Describe an encoded totemsrp message, with one line for its type and fields, and one for each payload layer.

    If the message can't be decoded, the result is the error message.
    """
    try:
        decoded = wire.decode(message)
    except wire.WireError as error:
        return str(error)
    lines = [f"{wire.peek_type_name(message)}: {format_fields(decoded)}"]
    if isinstance(decoded, wire.Mcast):
        lines += [f"{'  ' * layer.depth}{layer.name}: {layer.fields}" for layer in dissect_multicast(decoded)]
    return "\n".join(lines)


def get_placeholder_address(node: int) -> str:
    """Return the IPv4 address to use for a node ID.

    An ID of more than 24 bits is itself an address, because corosync derived the ID from it.
    """
    return str(IPv4Address(node) if node.bit_length() > 24 else _NODE_NETWORK + node)


@cache
def _pack_address(address: str) -> bytes:
    return ip_address(address).packed


def _compute_checksum(data: bytes) -> bytes:
    """Compute the Internet checksum of IP and UDP (RFC 1071).

    The sum of the 16-bit words modulo 65,535 equals the data, read as one integer, modulo 65,535.
    """
    padded = data + bytes(len(data) % 2)
    number = int.from_bytes(padded, "big")
    return (0xFFFF - number % 0xFFFF).to_bytes(2, "big")


def _pad_to_32_bits(data: bytes) -> bytes:
    return data + bytes(-len(data) % 4)


def _encode_option(code: int, value: bytes) -> bytes:
    """Encode an option list that holds a single option."""
    return struct.pack("<HH", code, len(value)) + _pad_to_32_bits(value) + _END_OF_OPTIONS


def _encode_block(kind: int, body: bytes) -> bytes:
    size = 12 + len(body)  # The type and the size come before the body, and the size is repeated after it.
    return struct.pack("<II", kind, size) + body + struct.pack("<I", size)
