"""Extraction of UDP datagrams from captured frames.

This module handles link layers, VLAN tags, IPv4, and IPv6, and reassembles fragments.
"""

import struct
from functools import lru_cache
from socket import AF_INET, AF_INET6, inet_ntop
from typing import NamedTuple

from totemviz.recording.packets.pcap_formats import NO_TIMESTAMP
from totemviz.recording.packets.unreadable_packets import Obstacle, UnreadableCounter, UnreadablePacket

UDP_PROTOCOL = 17
UDP_HEADER_SIZE = 8

# The link types of the pcap format. Linux's "cooked" headers appear with `tcpdump -i any`.
_ETHERNET = 1
_LINUX_COOKED = 113
_LINUX_COOKED_V2 = 276
_LOOPBACK_LINK_TYPES = (0, 108)
_RAW_IP_LINK_TYPES = (12, 14, 101, 228, 229)

_ETHERTYPE_FIELDS = {_ETHERNET: slice(12, 14), _LINUX_COOKED: slice(14, 16), _LINUX_COOKED_V2: slice(0, 2)}
_IP_HEADER_OFFSETS = {
    _ETHERNET: 14,
    _LINUX_COOKED: 16,
    _LINUX_COOKED_V2: 20,
    **dict.fromkeys(_LOOPBACK_LINK_TYPES, 4),
    **dict.fromkeys(_RAW_IP_LINK_TYPES, 0),
}

_VLAN_ETHERTYPES = (b"\x81\x00", b"\x88\xa8", b"\x91\x00")
"""The EtherTypes of 802.1Q, 802.1ad, and the older QinQ. Tags can be stacked."""

_VLAN_TAG_SIZE = 4
_IP_ETHERTYPES = (b"\x08\x00", b"\x86\xdd")

_IPV4 = struct.Struct(">BxHHHxB2x4s4s")
"""The version and header length, total length, identification, fragment field, protocol, source, and target."""
_IPV6 = struct.Struct(">4xHBx16s16s")
"""The payload length, next header, source, and target."""
_IPV6_FRAGMENT = struct.Struct(">BxHI")
"""The next header, the offset in bytes together with the flags, and the identification."""
_FRAGMENT_HEADER = 44
_EXTENSION_UNITS_BYTES = {0: 8, 43: 8, 51: 4, 60: 8}
"""The unit of the length in IPv6's hop-by-hop, routing, authentication, and destination headers (RFC 8200, 4302)."""
_MIN_EXTENSION_SIZE = 8
_PORTS = struct.Struct(">HH4x")
_TARGET_PORT_FIELD = slice(2, 4)
_MORE_FRAGMENTS = 0x2000
_FRAGMENT_OFFSET_MASK = 0x1FFF
_FRAGMENT_OFFSET_UNIT_BYTES = 8
_MAX_CACHED_HEADERS = 4096
_MAX_INCOMPLETE_DATAGRAMS = 64
_MAX_FRAGMENTS = 64


class _Fragment(NamedTuple):
    data: bytes
    is_last: bool


type Endpoints = tuple[str, int, str, int]
"""The (source address, source port, target address, target port) of a datagram."""
type _Packet = tuple[bytes, bytes, bytes]
"""The (source address, target address, payload) of a complete IP packet that carries UDP."""
type _DatagramKey = tuple[bytes, bytes, int]
"""The (source address, target address, identification) that the fragments of a datagram share."""


class FrameDecoder:
    """A decoder that finds the UDP datagram in each frame of one capture. Pass the frames to `extract_udp` in order.

    Args:
        unreadable: Where to count the unreadable packets.
    """

    def __init__(self, unreadable: UnreadableCounter) -> None:
        self._unreadable = unreadable
        self._frame_number = 0
        self._incomplete: dict[_DatagramKey, dict[int, _Fragment]] = {}
        """The fragments of each incomplete datagram, by offset."""
        self._incomplete_starts: dict[_DatagramKey, UnreadablePacket] = {}
        """The first fragment of each incomplete datagram that might be UDP."""
        self._endpoint_cache: dict[bytes, Endpoints] = {}
        """The endpoints of plain IPv4 packets, by their header bytes. Most frames then need no parsing."""

    def extract_udp(self, number: int, link_type: int, frame: bytes) -> tuple[Endpoints, bytes, int] | None:
        """Find the UDP datagram in a captured frame, reassembling fragments.

        Args:
            number: The number of the frame in the capture file.
            link_type: The LINKTYPE_* number from the capture file.
            frame: The frame, starting with its link-layer header.

        Returns:
            A tuple of (endpoints, buffer, offset of the UDP header in the buffer). The result is None if the frame is
            unreadable or isn't UDP, or if fragments are still missing.
        """
        offset = _IP_HEADER_OFFSETS.get(link_type)
        if offset is None:
            obstacle = Obstacle.UNTIMED if link_type == NO_TIMESTAMP else Obstacle.LINK_TYPE
            self._unreadable.add(UnreadablePacket(number, obstacle, link_type))
            return None
        # In a plain IPv4 packet, these bytes are the fragment field, TTL, and protocol, and the addresses and ports.
        cache_key = frame[offset + 6 : offset + 10] + frame[offset + 12 : offset + 24]
        if (endpoints := self._endpoint_cache.get(cache_key)) is not None:
            return endpoints, frame, offset + _IPV4.size

        self._frame_number = number
        try:
            ip_offset = _find_ip_header(link_type, frame, offset)
            packet = None if ip_offset is None else self._parse_ip_packet(frame[ip_offset:])
            if packet is None:
                return None
            source, target, data = packet
            source_port, target_port = _PORTS.unpack_from(data)
        except struct.error, IndexError:  # The frame ends inside a header.
            self._unreadable.add(UnreadablePacket(number, Obstacle.TRUNCATED, len(frame)))
            return None
        endpoints = (_format_address(source), source_port, _format_address(target), target_port)
        is_plain_ipv4 = len(frame) - len(data) == offset + _IPV4.size  # It has no VLAN tags, options, or fragments.
        if is_plain_ipv4 and len(self._endpoint_cache) < _MAX_CACHED_HEADERS:
            self._endpoint_cache[cache_key] = endpoints
        return endpoints, data, 0

    def finish(self) -> None:
        """Count the datagrams that still lack fragments. Call this at the end of the capture."""
        for key in list(self._incomplete):
            self._drop_incomplete(key)

    def _drop_incomplete(self, key: _DatagramKey) -> None:
        del self._incomplete[key]
        if start := self._incomplete_starts.pop(key, None):
            self._unreadable.add(start)

    def _parse_ip_packet(self, packet: bytes) -> _Packet | None:
        first_byte, size, identification, fragment_field, protocol, source, target = _IPV4.unpack_from(packet)
        version, header_words = divmod(first_byte, 16)  # Each field is 4 bits wide.
        if version == 6:
            return self._parse_ipv6_packet(packet)
        header_size = 4 * header_words
        if version != 4 or header_size < _IPV4.size:
            self._unreadable.add(UnreadablePacket(self._frame_number, Obstacle.DAMAGED))
            return None
        if protocol != UDP_PROTOCOL:
            return None
        offset = (fragment_field & _FRAGMENT_OFFSET_MASK) * _FRAGMENT_OFFSET_UNIT_BYTES
        is_last = not fragment_field & _MORE_FRAGMENTS
        if is_last and not offset:
            return source, target, packet[header_size:]
        fragment = _Fragment(packet[header_size:size], is_last)
        data = self._reassemble((source, target, identification), protocol, offset, fragment)
        return None if data is None else (source, target, data)

    def _parse_ipv6_packet(self, packet: bytes) -> _Packet | None:
        size, protocol, source, target = _IPV6.unpack_from(packet)
        data: bytes | None = packet[_IPV6.size :][: size or None]  # The size is 0 in a jumbogram.
        while data is not None and protocol != UDP_PROTOCOL:
            if protocol == _FRAGMENT_HEADER:
                protocol, field, identification = _IPV6_FRAGMENT.unpack_from(data)
                flags = field % _FRAGMENT_OFFSET_UNIT_BYTES
                fragment = _Fragment(data[_IPV6_FRAGMENT.size :], not flags & 1)
                data = self._reassemble((source, target, identification), protocol, field - flags, fragment)
            elif unit_bytes := _EXTENSION_UNITS_BYTES.get(protocol):
                protocol, data = data[0], data[_MIN_EXTENSION_SIZE + data[1] * unit_bytes :]
            else:
                return None
        return None if data is None else (source, target, data)

    def _reassemble(self, key: _DatagramKey, protocol: int, offset: int, new: _Fragment) -> bytes | None:
        """Add a fragment, and return the IP payload if it is now complete.

        If too many packets are incomplete, drop the oldest.
        """
        fragments = self._incomplete.setdefault(key, {})
        is_duplicate = fragments.setdefault(offset, new) is not new
        if offset == 0 and not is_duplicate and protocol in (UDP_PROTOCOL, *_EXTENSION_UNITS_BYTES):
            port = int.from_bytes(new.data[_TARGET_PORT_FIELD], "big") if protocol == UDP_PROTOCOL else 0
            self._incomplete_starts[key] = UnreadablePacket(self._frame_number, Obstacle.FRAGMENTED, port=port)

        # Join the contiguous fragments into one large first fragment.
        while (first := fragments.get(0)) and first.data and (following := fragments.pop(len(first.data), None)):
            fragments[0] = _Fragment(first.data + following.data, following.is_last)
        if first and first.is_last:
            del self._incomplete[key]
            self._incomplete_starts.pop(key, None)
            return first.data
        if len(self._incomplete) > _MAX_INCOMPLETE_DATAGRAMS or len(fragments) > _MAX_FRAGMENTS:
            oldest_key = next(iter(self._incomplete))
            self._drop_incomplete(oldest_key)
        return None


def _find_ip_header(link_type: int, frame: bytes, offset: int) -> int | None:
    """Return the offset of the IP header, which is `offset` unless there are VLAN tags, or None if there is none."""
    if link_type not in _ETHERTYPE_FIELDS:
        return offset
    ethertype = frame[_ETHERTYPE_FIELDS[link_type]]
    while ethertype in _VLAN_ETHERTYPES:
        offset += _VLAN_TAG_SIZE
        ethertype = frame[offset - 2 : offset]  # A tag ends with the next EtherType.
    return offset if ethertype in _IP_ETHERTYPES or offset > len(frame) else None


@lru_cache(maxsize=4096)
def _format_address(address: bytes) -> str:
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address)
