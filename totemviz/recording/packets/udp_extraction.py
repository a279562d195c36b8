"""Extraction of UDP datagrams from captured frames.

This module handles link layers, VLAN tags, IPv4, and IPv6, and reassembles IPv4 fragments.
"""

from __future__ import annotations

import struct
from collections import Counter
from functools import lru_cache
from socket import AF_INET, AF_INET6, inet_ntop
from typing import NamedTuple, TypeAlias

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

_IPV4 = struct.Struct(">BxHHHxB2x4s4s")
"""The version and header length, total length, identification, fragment field, protocol, source, and target."""
_IPV6 = struct.Struct(">6xBx16s16s")
"""The protocol, source, and target."""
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


class IpReassembler:
    """A reassembler for fragmented IPv4 datagrams. Create one for each capture, and pass each fragment to `add`.

    Attributes:
        unfinished: The number of datagrams whose first fragment was seen but that aren't complete, by target port.
    """

    def __init__(self) -> None:
        self.unfinished: Counter[int] = Counter()
        self._incomplete: dict[tuple[bytes, bytes, int], dict[int, _Fragment]] = {}
        """The fragments of each incomplete datagram, by their offset in it."""

    def add(self, key: tuple[bytes, bytes, int], fragment_field: int, data: bytes) -> bytes | None:
        """Add a fragment, and return the datagram if it is now complete.

        If too many datagrams are incomplete, the oldest is dropped.

        Args:
            key: The source address, target address, and identification from the IP header.
            fragment_field: The flags and fragment offset from the IP header.
            data: The payload of the fragment.

        Returns:
            The reassembled IP payload, starting with the UDP header, or None if fragments are still missing.
        """
        fragments = self._incomplete.setdefault(key, {})
        offset = (fragment_field & _FRAGMENT_OFFSET_MASK) * _FRAGMENT_OFFSET_UNIT_BYTES
        if offset not in fragments:  # Ignore duplicates.
            fragments[offset] = _Fragment(data, is_last=not fragment_field & _MORE_FRAGMENTS)
            if offset == 0:
                self.unfinished[_read_target_port(data)] += 1

        # Join the contiguous fragments, starting at offset 0.
        assembled = b""
        while fragment := fragments.pop(len(assembled), None):
            assembled += fragment.data
            if fragment.is_last:
                del self._incomplete[key]
                self.unfinished[_read_target_port(assembled)] -= 1
                return assembled
        if assembled:  # Keep the joined part as one large first fragment.
            fragments[0] = _Fragment(assembled, is_last=False)
        if len(self._incomplete) > _MAX_INCOMPLETE_DATAGRAMS or len(fragments) > _MAX_FRAGMENTS:
            oldest_key = next(iter(self._incomplete))
            del self._incomplete[oldest_key]
        return None


Endpoints: TypeAlias = tuple[str, int, str, int]
"""The (source address, source port, target address, target port) of a datagram."""


class FrameDecoder:
    """A decoder that finds the UDP datagram in each frame of a capture. Pass the frames to `extract_udp` in order.

    Use one decoder for each capture, because it keeps IPv4 fragments until their datagram is complete.
    """

    def __init__(self) -> None:
        self.fragments = IpReassembler()
        self._endpoint_cache: dict[bytes, Endpoints] = {}
        """The endpoints of plain IPv4 packets, by their header bytes. Most frames then need no parsing."""

    def extract_udp(self, link_type: int, frame: bytes) -> tuple[Endpoints, bytes, int] | None:
        """Find the UDP datagram in a captured frame, reassembling IPv4 fragments.

        Args:
            link_type: The LINKTYPE_* number from the capture file.
            frame: The frame, starting with its link-layer header.

        Returns:
            A tuple of (endpoints, buffer, offset of the UDP header in the buffer). The endpoints are (source IP, source
            port, target IP, target port). The result is None if the link type is unsupported, the frame isn't UDP, or
            fragments are still missing.
        """
        offset = _IP_HEADER_OFFSETS.get(link_type)
        if offset is None:
            return None
        # In a plain IPv4 packet, these bytes are the fragment field, TTL, and protocol, and the addresses and ports.
        cache_key = frame[offset + 6 : offset + 10] + frame[offset + 12 : offset + 24]
        if (endpoints := self._endpoint_cache.get(cache_key)) is not None:
            return endpoints, frame, offset + _IPV4.size

        ip_offset = _skip_vlan_tags(link_type, frame, offset)
        packet = self._parse_ip_packet(frame[ip_offset:])
        if packet is None:
            return None
        source, target, data = packet
        if len(data) < UDP_HEADER_SIZE:
            return None
        source_port, target_port = _PORTS.unpack_from(data)
        endpoints = (_format_address(source), source_port, _format_address(target), target_port)
        is_plain_ipv4 = len(frame) - len(data) == offset + _IPV4.size  # It has no VLAN tags, options, or fragments.
        if is_plain_ipv4 and len(self._endpoint_cache) < _MAX_CACHED_HEADERS:
            self._endpoint_cache[cache_key] = endpoints
        return endpoints, data, 0

    def _parse_ip_packet(self, packet: bytes) -> tuple[bytes, bytes, bytes] | None:
        """Return (source address, target address, IP payload) for a complete UDP packet, or None."""
        if len(packet) < _IPV4.size:
            return None
        first_byte, size, identification, fragment_field, protocol, source, target = _IPV4.unpack_from(packet)
        version, header_words = divmod(first_byte, 16)  # Each field is 4 bits wide.
        if version == 6:
            return _parse_ipv6_packet(packet)
        header_size = 4 * header_words
        if version != 4 or protocol != UDP_PROTOCOL or header_size < _IPV4.size:
            return None
        is_fragment = fragment_field & (_MORE_FRAGMENTS | _FRAGMENT_OFFSET_MASK)
        if not is_fragment:
            return source, target, packet[header_size:]
        data = self.fragments.add((source, target, identification), fragment_field, packet[header_size:size])
        return None if data is None else (source, target, data)


def _skip_vlan_tags(link_type: int, frame: bytes, offset: int) -> int:
    """Return the offset of the IP header, which is `offset` if the frame has no VLAN tags."""
    if link_type not in _ETHERTYPE_FIELDS:
        return offset
    ethertype = frame[_ETHERTYPE_FIELDS[link_type]]
    while ethertype in _VLAN_ETHERTYPES:
        offset += _VLAN_TAG_SIZE
        ethertype = frame[offset - 2 : offset]  # A tag ends with the next EtherType.
    return offset


def _parse_ipv6_packet(packet: bytes) -> tuple[bytes, bytes, bytes] | None:
    if len(packet) < _IPV6.size:
        return None
    protocol, source, target = _IPV6.unpack_from(packet)
    return (source, target, packet[_IPV6.size :]) if protocol == UDP_PROTOCOL else None


def _read_target_port(datagram: bytes) -> int:
    return int.from_bytes(datagram[_TARGET_PORT_FIELD], "big")


@lru_cache(maxsize=4096)
def _format_address(address: bytes) -> str:
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address)
