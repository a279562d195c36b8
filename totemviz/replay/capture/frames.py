"""From a captured frame to the UDP datagram in it: link layers, VLAN tags, IPv4 and IPv6.

An IPv4 datagram that was divided on the way is put together again.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from socket import AF_INET, AF_INET6, inet_ntop
from typing import TypeAlias

_PROTOCOL_AT = {1: 12, 113: 14, 276: 0}
_PACKET_AT = {1: 14, 113: 16, 276: 20, 0: 4, 108: 4, 12: 0, 14: 0, 101: 0, 228: 0, 229: 0}
"""By link type (Ethernet, Linux cooked 1 and 2, loopback, raw IP): where the protocol stands, and the packet begins."""

_TAGS = (b"\x81\x00", b"\x88\xa8", b"\x91\x00")
"""802.1Q, 802.1ad and its predecessor; tags may be stacked."""

_IPV4, _IPV6 = struct.Struct(">BxHHHxB2x4s4s"), struct.Struct(">6xBx16s16s")
_PORTS = struct.Struct(">HH4x")
_MORE, _OFFSET, _UDP = 0x2000, 0x1FFF, 17
_KNOWN_MAX = 4096
_WAITING_MAX = 64


class Fragments:
    """Puts together what IP divided: the fragments of some datagrams, by where they belong."""

    def __init__(self) -> None:
        self._waiting: dict[tuple[bytes, bytes, int], dict[int, tuple[bytes, int]]] = {}

    def add(self, key: tuple[bytes, bytes, int], place: int, data: bytes) -> bytes | None:
        """The whole datagram if this one completes it; ``place`` is from its header. The oldest give way to many."""
        parts = self._waiting.setdefault(key, {})
        parts.setdefault((place & _OFFSET) * 8, (data, place & _MORE))  # what is seen again is nothing new
        whole, more = b"", _MORE
        while more and len(whole) in parts:
            data, more = parts.pop(len(whole))
            whole += data
        if not more:
            del self._waiting[key]
            return whole
        if whole:
            parts[0] = whole, _MORE
        if len(self._waiting) > _WAITING_MAX or len(parts) > _WAITING_MAX:
            del self._waiting[next(iter(self._waiting))]
        return None


Way: TypeAlias = tuple[str, int, str, int]
"""Where a datagram comes from and goes to: address and port."""


class Frames:
    """Finds the UDP datagrams in frames. Most begin like many before, whose addresses and ports are known."""

    def __init__(self) -> None:
        self._fragments = Fragments()
        self._known: dict[bytes, Way] = {}

    def udp_in(self, link_type: int, frame: bytes) -> tuple[Way, bytes, int] | None:
        """The way of a datagram, the bytes it is in, and where it begins there; None if there is none, or no end."""
        at = _PACKET_AT.get(link_type)
        if at is None:
            return None
        head = frame[at + 6 : at + 10] + frame[at + 12 : at + 24]  # of IPv4: flags, protocol, addresses, ports
        if (way := self._known.get(head)) is not None:
            return way, frame, at + _IPV4.size
        found = _packet_in(link_type, at, frame, self._fragments)
        if found is None or len(found[2]) < _PORTS.size:
            return None
        source, target, data = found
        source_port, target_port = _PORTS.unpack_from(data)
        way = source, source_port, target, target_port
        if len(frame) - len(data) == at + _IPV4.size and len(self._known) < _KNOWN_MAX:
            self._known[head] = way  # it is in one piece, and has neither tags nor options
        return way, data, 0


def _packet_in(link_type: int, at: int, frame: bytes, fragments: Fragments) -> tuple[str, str, bytes] | None:
    """Source, target and all that is behind the IP header of a UDP datagram."""
    if link_type in _PROTOCOL_AT:
        protocol = frame[_PROTOCOL_AT[link_type] :][:2]
        while protocol in _TAGS:
            protocol, at = frame[at + 2 : at + 4], at + 4
    version = frame[at] >> 4 if len(frame) >= at + _IPV4.size else 0
    if version == 4:
        first, size, ident, place, protocol_number, source, target = _IPV4.unpack_from(frame, at)
        header = (first & 15) * 4
        if protocol_number != _UDP or header < _IPV4.size:
            return None
        data: bytes | None = frame[at + header :]
        if place & (_MORE | _OFFSET):
            data = fragments.add((source, target, ident), place, frame[at + header : at + size])
        return (_text(source), _text(target), data) if data is not None else None
    if version == 6 and len(frame) >= at + _IPV6.size:
        protocol_number, source, target = _IPV6.unpack_from(frame, at)
        if protocol_number == _UDP:
            return _text(source), _text(target), frame[at + _IPV6.size :]
    return None


@lru_cache(maxsize=4096)
def _text(address: bytes) -> str:
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address)
