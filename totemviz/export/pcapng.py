"""A capture file that anybody can read: pcapng with each message in the clear, and a comment that says what it is.

Wireshark by itself takes the packets apart down to UDP; it knows the messages of corosync 2 only, so what they say
stands in the comments, down to the file that is written: ``frame.comment contains "/etc/pve/"`` is a filter.
``totemviz replay`` reads the file like any other capture, and ``--wireshark`` teaches Wireshark to.
"""

from __future__ import annotations

import struct
from collections.abc import Container, Iterable, Iterator
from functools import cache
from ipaddress import IPv4Address, ip_address
from itertools import chain
from pathlib import Path

from totemviz.corosync.log_messages import PORT
from totemviz.errors import UserError
from totemviz.fileio.atomic import write_whole
from totemviz.totem import wire
from totemviz.trace.dissect import fields_of, layers
from totemviz.trace.events import DatagramReceived, DatagramSent, NodeAdded, RunStarted
from totemviz.trace.timeline import Timeline

COMMENT_MAX = 8000
"""Characters; the file format has room for 65,535 bytes."""

_SECTION, _INTERFACE, _PACKET = 0x0A0D0D0A, 1, 6
_COMMENT, _RESOLUTION = 1, 9
_RAW_IP = 101
_UDP, _HOPS = 17, 64


def write_capture(path: Path, packets: Iterable[bytes]) -> None:
    """Write a file of what ``packet`` makes. Raises UserError if there is none, and OSError."""
    packets = iter(packets)
    first = next(packets, None)
    if first is None:
        raise UserError(f"{path}: there is no datagram to write; captures and runs have them, logs do not")
    section = struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1)
    interface = struct.pack("<HHI", _RAW_IP, 0, 0) + _option(_RESOLUTION, b"\x09")
    head = _block(_SECTION, section) + _block(_INTERFACE, interface)
    write_whole(path, chain((head + first,), packets), private=True)


def packet(time_ns: int, source: str, target: str, ports: tuple[int, int], data: bytes, comment: str) -> bytes:
    """A UDP datagram between two addresses, in an IP packet; ``time_ns`` is the wall clock."""
    ends, size = _packed(source) + _packed(target), 8 + len(data)
    udp = struct.pack(">HHH", *ports, size)
    udp += _checksum(ends + struct.pack(">HH", _UDP, size) + udp + data) + data
    if len(ends) == 8:
        ip = struct.pack(">HHIBB", 0x4500, 20 + size, 0x4000, _HOPS, _UDP)
        ip += _checksum(ip + ends) + ends + udp
    else:
        ip = struct.pack(">IHBB", 6 << 28, size, _UDP, _HOPS) + ends + udp
    head = struct.pack("<IIIII", 0, time_ns >> 32, time_ns & 0xFFFFFFFF, len(ip), len(ip))
    return _block(_PACKET, head + _padded(ip) + _option(_COMMENT, comment[:COMMENT_MAX].encode()))


def packets_of(timeline: Timeline, only: Container[int]) -> Iterator[bytes]:
    """Every datagram of a run as it is sent, a copy to each other node. Node N has the address 10.0.0.N.

    What a recording has seen only where it arrived is written as it arrives there. ``only``: the events to look at.
    """
    nodes: list[int] = []
    epoch_ns = 0
    for event in timeline:
        body, sent, targets = event.body, event, [event.node]
        if isinstance(body, RunStarted):
            nodes = [info.nodeid for info in body.nodes]
            epoch_ns = body.began_ns
        elif isinstance(body, NodeAdded):
            nodes.append(body.info.nodeid)
        elif isinstance(body, DatagramSent) and not event.inferred:
            targets = [body.target] if body.target else nodes
        elif isinstance(body, DatagramReceived) and event.cause >= 0 and timeline[event.cause].inferred:
            sent = timeline[event.cause]
        else:
            continue
        if isinstance(sent.body, DatagramSent) and event.id in only:
            comment = in_words(sent.body.data)
            for target in targets:
                if target != sent.node:
                    ends = _address(sent.node), _address(target)
                    yield packet(epoch_ns + event.time_ns, *ends, (PORT, PORT), sent.body.data, comment)


def in_words(message: bytes) -> str:
    """What a totemsrp message says: its type and its fields, and a line for each layer of what it carries."""
    try:
        decoded = wire.decode(message)
    except wire.WireError as error:
        return str(error)
    lines = [f"{wire.TYPE_NAMES[message[3]]}: {fields_of(decoded)}"]
    if isinstance(decoded, wire.Mcast):
        lines += [f"{'  ' * layer.depth}{layer.name}: {layer.fields}" for layer in layers(decoded)]
    return "\n".join(lines)


def _address(node: int) -> str:
    """An id too large for a net is an address: corosync made it of one."""
    return str(IPv4Address(node if node >> 24 else (10 << 24) + node))


@cache
def _packed(address: str) -> bytes:
    return ip_address(address).packed


def _checksum(data: bytes) -> bytes:
    """Of IP and UDP (RFC 1071): words added modulo 65,535, which is the whole as one number modulo that."""
    number = int.from_bytes(data + bytes(len(data) % 2), "big")
    return (0xFFFF - number % 0xFFFF).to_bytes(2, "big")


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % 4)


def _option(code: int, value: bytes) -> bytes:
    """The only one of its block."""
    return struct.pack("<HH", code, len(value)) + _padded(value) + bytes(4)


def _block(kind: int, body: bytes) -> bytes:
    size = 12 + len(body)
    return struct.pack("<II", kind, size) + body + struct.pack("<I", size)
