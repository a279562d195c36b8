"""Extraction of UDP datagrams from captured frames.

This module handles link layers, VLAN tags, IPv4, and IPv6, and reassembles IPv4 fragments.
"""

from __future__ import annotations

import struct
from collections import Counter
from functools import lru_cache
from socket import AF_INET, AF_INET6, inet_ntop
from typing import TypeAlias

_ETHERTYPE_OFFSETS = {1: 12, 113: 14, 276: 0}
"""The offset of the EtherType field, by link type (Ethernet, and Linux cooked v1 and v2)."""
_IP_HEADER_OFFSETS = {1: 14, 113: 16, 276: 20, 0: 4, 108: 4, 12: 0, 14: 0, 101: 0, 228: 0, 229: 0}
"""The offset of the IP header, by link type (Ethernet, Linux cooked, loopback, and raw IP)."""

_VLAN_ETHERTYPES = (b"\x81\x00", b"\x88\xa8", b"\x91\x00")
"""The EtherTypes of 802.1Q, 802.1ad, and the older QinQ. Tags can be stacked."""

_IPV4 = struct.Struct(">BxHHHxB2x4s4s")
_IPV6 = struct.Struct(">6xBx16s16s")
_PORTS = struct.Struct(">HH4x")
_MORE_FRAGMENTS = 0x2000
_FRAGMENT_OFFSET_MASK = 0x1FFF
_UDP = 17
_MAX_CACHED_HEADERS = 4096
_MAX_INCOMPLETE_DATAGRAMS = 64


class IpReassembler:
    """A reassembler for fragmented IPv4 datagrams. Create one for each capture, and pass each fragment to `add`.

    Attributes:
        unfinished: The number of datagrams whose first fragment was seen but that aren't complete, by target port.
    """

    def __init__(self) -> None:
        self.unfinished: Counter[int] = Counter()
        self._incomplete: dict[tuple[bytes, bytes, int], dict[int, tuple[bytes, int]]] = {}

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
        if not fragment_field & _FRAGMENT_OFFSET_MASK and 0 not in fragments:
            self.unfinished[int.from_bytes(data[2:4], "big")] += 1
        fragments.setdefault(
            (fragment_field & _FRAGMENT_OFFSET_MASK) * 8, (data, fragment_field & _MORE_FRAGMENTS)
        )  # Ignore duplicate fragments.
        assembled = b""
        more = _MORE_FRAGMENTS
        while more and len(assembled) in fragments:
            data, more = fragments.pop(len(assembled))
            assembled += data
        if not more:
            del self._incomplete[key]
            self.unfinished[int.from_bytes(assembled[2:4], "big")] -= 1
            return assembled
        if assembled:
            fragments[0] = assembled, _MORE_FRAGMENTS
        if len(self._incomplete) > _MAX_INCOMPLETE_DATAGRAMS or len(fragments) > _MAX_INCOMPLETE_DATAGRAMS:
            del self._incomplete[next(iter(self._incomplete))]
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
        # The IPv4 flags, protocol, addresses, and ports.
        cache_key = frame[offset + 6 : offset + 10] + frame[offset + 12 : offset + 24]
        if (endpoints := self._endpoint_cache.get(cache_key)) is not None:
            return endpoints, frame, offset + _IPV4.size
        packet = _parse_ip_packet(link_type, offset, frame, self.fragments)
        if packet is None or len(packet[2]) < _PORTS.size:
            return None
        source, target, data = packet
        source_port, target_port = _PORTS.unpack_from(data)
        endpoints = source, source_port, target, target_port
        if len(frame) - len(data) == offset + _IPV4.size and len(self._endpoint_cache) < _MAX_CACHED_HEADERS:
            self._endpoint_cache[cache_key] = (
                endpoints  # Only cache unfragmented packets without VLAN tags or IP options.
            )
        return endpoints, data, 0


def _parse_ip_packet(
    link_type: int, offset: int, frame: bytes, fragments: IpReassembler
) -> tuple[str, str, bytes] | None:
    """Return (source address, target address, IP payload) for a complete UDP packet, or None."""
    if link_type in _ETHERTYPE_OFFSETS:
        protocol = frame[_ETHERTYPE_OFFSETS[link_type] :][:2]
        while protocol in _VLAN_ETHERTYPES:
            protocol = frame[offset + 2 : offset + 4]
            offset = offset + 4
    version = frame[offset] >> 4 if len(frame) >= offset + _IPV4.size else 0
    if version == 4:
        first, size, ident, fragment_field, protocol_number, source, target = _IPV4.unpack_from(frame, offset)
        header = (first & 15) * 4
        if protocol_number != _UDP or header < _IPV4.size:
            return None
        data: bytes | None = frame[offset + header :]
        if fragment_field & (_MORE_FRAGMENTS | _FRAGMENT_OFFSET_MASK):
            data = fragments.add((source, target, ident), fragment_field, frame[offset + header : offset + size])
        return (_format_address(source), _format_address(target), data) if data is not None else None
    if version == 6 and len(frame) >= offset + _IPV6.size:
        protocol_number, source, target = _IPV6.unpack_from(frame, offset)
        if protocol_number == _UDP:
            return _format_address(source), _format_address(target), frame[offset + _IPV6.size :]
    return None


@lru_cache(maxsize=4096)
def _format_address(address: bytes) -> str:
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address)
