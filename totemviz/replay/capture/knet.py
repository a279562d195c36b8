"""knet packets: the header in front of a totemsrp message, its slices and compression (libknet: ``onwire.h``)."""

from __future__ import annotations

import struct
from importlib import import_module

import msgspec

VERSION = 1
DATA = 0
LINK_TYPES = {0x81: "ping", 0x82: "pong", 0x83: "pmtud", 0x84: "pmtud_reply"}
"""What the link layer says to itself; nothing of it reaches Totem."""

DATA_HEAD, WHOLE = bytes((VERSION, DATA)), (bytes((0, 0, 0, 1, 0, 0)), bytes((0, 0, 1, 1, 0, 0)))
"""How a packet with a message begins, and how its header ends if that is neither compressed nor in slices, to one node
or to all.
"""
_DATA_HEADER = struct.Struct(">BBHBBHBBBBBb")
_LINK_SIZE_MIN = 9
PING = 0x81
LINK_AT = 6
"""Where a ping, or the answer to one, names its link."""
_PINGS, _PING_SIZE = (PING, 0x82), 26

HASH_SIZES = {"sha256": 32, "sha1": 20, "md5": 16, "sha384": 48, "sha512": 64}
"""Bytes that ``crypto_hash`` adds to each packet."""

MESSAGE_MAX = 1 << 16
"""libknet has room for no larger message."""

HALF_MESSAGES = 32
"""So many messages of one sender libknet keeps while slices of them are missing."""


class KnetError(ValueError):
    """A packet that is knet, and cannot be unpacked: the reason in one line."""


class Packet(msgspec.Struct, frozen=True, gc=False):
    """One knet packet. ``link`` names a link-layer packet; otherwise ``data`` is the message or its slice.

    ``link_id``: the link a link-layer packet is about; ``model``: how the whole of slices is compressed, 0 if not.
    """

    host: int
    link: str = ""
    link_id: int = 0
    seq: int = 0
    slices: int = 1
    slice: int = 0
    data: bytes = b""
    model: int = 0


def is_knet(payload: bytes) -> bool:
    """Whether this is a knet packet in the clear. Encrypted data looks like one once in 2^32 times."""
    if len(payload) < _LINK_SIZE_MIN or payload[0] != VERSION or payload[5]:
        return False
    kind = payload[1]
    if kind in _PINGS:
        return len(payload) == _PING_SIZE
    if kind == DATA:
        return len(payload) > _DATA_HEADER.size and not payload[9] and not payload[13]
    return kind in LINK_TYPES


def unpack(payload: bytes) -> Packet:
    """Unpack a payload for which ``is_knet`` is true. Raises KnetError if its counts are wrong, or it is damaged."""
    if payload[1] != DATA:
        return Packet(int.from_bytes(payload[2:4], "big"), LINK_TYPES[payload[1]], payload[LINK_AT])
    _, _, host, _, _, seq, model, _, _, slices, number, _ = _DATA_HEADER.unpack_from(payload)
    if slices == 0 or number > slices or (slices > 1 and number == 0):
        raise KnetError(f"knet slice {number} of {slices} makes no sense")
    data = payload[_DATA_HEADER.size :]
    return Packet(host, "", 0, seq, slices, number, data if slices > 1 else inflate(data, model), model)


def signature_size(payload: bytes) -> int:
    """How long the signature behind a ping in the clear is (crypto_cipher none); 0 if this is no such ping."""
    ping = payload[:1] == bytes([VERSION]) and payload[1:2] in (b"\x81", b"\x82") and not payload[5]
    return len(payload) - _PING_SIZE if ping and len(payload) - _PING_SIZE in HASH_SIZES.values() else 0


def inflate(data: bytes, model: int) -> bytes:
    """Undo ``knet_compression_model``, by its number in the packet. Raises KnetError if that cannot be done.

    More than a message may have comes from damage, and is not made.
    """
    if model == 0:
        return data
    names = {1: "zlib", 2: "lz4.block", 3: "lz4.block", 4: "lzallright", 5: "lzma", 6: "bz2", 7: "zstandard"}
    if model not in names:
        raise KnetError(f"compressed by knet with an unknown model ({model})")
    try:
        library = import_module(names[model])
        match model:
            case 1:
                plain = library.decompressobj().decompress(data, MESSAGE_MAX)
            case 2 | 3:
                plain = library.decompress(data, uncompressed_size=MESSAGE_MAX)
            case 4:
                plain = library.LZOCompressor.decompress(data, MESSAGE_MAX)
            case 5:
                plain = library.LZMADecompressor().decompress(data, MESSAGE_MAX)
            case 6:
                plain = library.BZ2Decompressor().decompress(data, MESSAGE_MAX)
            case _:
                plain = library.ZstdDecompressor().decompress(data, max_output_size=MESSAGE_MAX)
    except Exception as error:  # each library has errors of its own
        raise KnetError(f"compressed by knet (model {model}), and damaged: {type(error).__name__}") from None
    return bytes(plain)


class Slices:
    """Puts the slices together that one node sent to one address."""

    def __init__(self) -> None:
        self._waiting: dict[int, dict[int, bytes]] = {}

    def add(self, packet: Packet) -> bytes | None:
        """The whole message if this slice completes it, else None. Only so many wait as libknet keeps."""
        if packet.slices == 1:
            return packet.data
        slices = self._waiting.setdefault(packet.seq, {})
        slices[packet.slice] = packet.data
        if len(slices) < packet.slices:
            if len(self._waiting) > HALF_MESSAGES:
                del self._waiting[next(iter(self._waiting))]
            return None
        del self._waiting[packet.seq]
        return inflate(b"".join(slices[number] for number in sorted(slices)), packet.model)
