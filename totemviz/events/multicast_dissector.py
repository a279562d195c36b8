"""Decoding of a multicast by layer: totempg packet, service message, pmxcfs message, and file.

A totempg packet holds messages of corosync's services. One service, CPG, carries the messages of pmxcfs, which uses the
DCDB (distributed configuration database) group to replicate /etc/pve.
"""

from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum
from functools import lru_cache
from typing import NamedTuple

import msgspec

from totemviz.protocols.corosync import wire as services
from totemviz.protocols.pmxcfs import wire as pmxcfs
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.totempg import PacketError, decode_packet

OMITTED_FIELDS = {"payload", "data"}
MAX_DISPLAYED_BYTES = 24
PVE_PATH_PREFIX = "/etc/pve/"
SUBTYPES_BY_GROUP: dict[str, type[IntEnum]] = {
    pmxcfs.DCDB_GROUP: pmxcfs.DcdbMessageType,
    pmxcfs.STATUS_GROUP: pmxcfs.StatusMessageType,
}

_PACKET_DEPTH, _SERVICE_DEPTH, _PMXCFS_DEPTH, _FILE_DEPTH = range(4)


class ProtocolLayer(NamedTuple):
    """One decoded layer of a multicast, such as the totempg packet or the pmxcfs message in it.

    Attributes:
        depth: The nesting level, which is 0 for the outermost layer.
        name: A description of the layer.
        size: Its size in bytes.
        fields: Its header fields, formatted for display.
    """

    depth: int
    name: str
    size: int
    fields: str


class FileChange(NamedTuple):
    """An operation on a file in /etc/pve, which pmxcfs sends to all nodes.

    Attributes:
        operation: The type of the operation, such as a write or a rename.
        path: The path of the file, relative to /etc/pve.
        target: The new path for a rename, and otherwise "".
        size: The number of bytes of data in the operation.
    """

    operation: pmxcfs.DcdbMessageType
    path: str
    target: str
    size: int


def dissect_multicast(message: wire.Mcast) -> Iterator[ProtocolLayer]:
    """Yield the layers of a multicast's payload, outermost first, as far as they can be decoded."""
    if message.encapsulated == wire.ENCAPSULATED:
        yield ProtocolLayer(
            _PACKET_DEPTH, "message from an old ring, retransmitted during recovery", len(message.payload), ""
        )
        return
    try:
        packet = decode_packet(message.system_from, message.payload)
    except PacketError as error:
        yield ProtocolLayer(_PACKET_DEPTH, "totempg packet", len(message.payload), f"unreadable: {error}")
        return
    fragments = f"fragmented {packet.fragmented}, continuation {packet.continuation}"
    yield ProtocolLayer(
        _PACKET_DEPTH, "totempg packet", len(message.payload), f"{len(packet.pieces)} messages, {fragments}"
    )
    for index, piece in enumerate(packet.pieces):
        began_earlier = index == 0 and packet.continuation
        ends_later = index == len(packet.pieces) - 1 and packet.fragmented
        if began_earlier or ends_later:
            yield ProtocolLayer(_SERVICE_DEPTH, "message fragment", len(piece), "the rest is in another packet")
        else:
            yield from _dissect_service_message(piece)


def iter_service_messages(message: wire.Mcast) -> Iterator[object]:
    """Yield the messages of corosync services in a multicast, decoded as structs such as `CpgMcast`.

    Fragments of larger messages, and anything that can't be decoded, are skipped.
    """
    try:
        packet = decode_packet(message.system_from, message.payload)
    except PacketError:
        return
    pieces = packet.pieces
    if packet.continuation:  # The first message began in an earlier packet.
        pieces = pieces[1:]
    if packet.fragmented:  # The last message ends in a later packet.
        pieces = pieces[:-1]
    for piece in pieces:
        with suppress(ValueError):
            _, body = services.decode_message(piece)
            yield body


def iter_dcdb_messages(message: wire.Mcast) -> Iterator[pmxcfs.DfsmMessage]:
    """Yield the messages in a multicast with which pmxcfs replicates and synchronizes /etc/pve.

    Messages that are malformed, are split across several multicasts, or are retransmitted during recovery are skipped.
    """
    if message.encapsulated == wire.ENCAPSULATED:
        return
    for body in iter_service_messages(message):
        if isinstance(body, services.CpgMcast) and body.group.rstrip(b"\0") == pmxcfs.DCDB_GROUP.encode():
            with suppress(ValueError):
                yield pmxcfs.decode_message(body.payload)


def iter_file_changes(message: wire.Mcast) -> Iterator[FileChange]:
    """Yield the operations on /etc/pve among the messages that `iter_dcdb_messages` finds in a multicast."""
    for decoded in iter_dcdb_messages(message):
        if isinstance(decoded, pmxcfs.NormalMessage):
            with suppress(ValueError):  # The operation is malformed or unknown.
                fuse = pmxcfs.decode_fuse(decoded.payload)
                yield FileChange(pmxcfs.DcdbMessageType(decoded.subtype), fuse.path, fuse.to, len(fuse.data))


def decode_if_valid(datagram: bytes) -> wire.TotemMessage | None:
    """Decode a totemsrp message, or return None if it is invalid.

    A timeline that was loaded from a file can contain invalid messages.
    """
    try:
        return wire.decode(datagram)
    except wire.WireError:
        return None


@lru_cache(64)  # Several trackers read each packet, and retransmissions repeat it.
def decode_multicast(datagram: bytes) -> wire.Mcast | None:
    """Decode a multicast. Return None for an invalid message or a message of another type."""
    message = decode_if_valid(datagram)
    return message if isinstance(message, wire.Mcast) else None


def extract_recovered_message(datagram: bytes) -> wire.Mcast | None:
    """Return the message of an old ring that an encoded multicast resends during recovery, or None if it has none."""
    message = decode_multicast(datagram)
    if message is None or message.encapsulated != wire.ENCAPSULATED:
        return None
    return decode_multicast(message.payload)


@lru_cache(1 << 10)
def extract_file_change(datagram: bytes) -> FileChange | None:
    """Return the first operation on /etc/pve in an encoded totemsrp message, or None if it has none or is invalid."""
    message = decode_multicast(datagram)
    return next(iter_file_changes(message), None) if message else None


def extract_file_path(datagram: bytes) -> str:
    """Return the path, relative to /etc/pve, of the first file that an encoded totemsrp message changes.

    For a rename, this is the new path. The result is "" if the message changes no file or is invalid.
    """
    change = extract_file_change(datagram)
    if change is None:
        return ""
    return change.target or change.path


def _dissect_service_message(piece: bytes) -> Iterator[ProtocolLayer]:
    try:
        group, body = services.decode_message(piece)
    except ValueError as error:
        yield ProtocolLayer(_SERVICE_DEPTH, "message", len(piece), f"unreadable: {error}")
        return
    yield ProtocolLayer(
        _SERVICE_DEPTH, f"{body.__struct_config__.tag} to group {group.decode()}", len(piece), format_fields(body)
    )
    if isinstance(body, services.CpgMcast):
        yield from _dissect_pmxcfs_message(body.payload, services.decode_group_name(body.group))


def _dissect_pmxcfs_message(payload: bytes, group: str) -> Iterator[ProtocolLayer]:
    if group not in SUBTYPES_BY_GROUP:
        return  # The group belongs to another program.
    try:
        message = pmxcfs.decode_message(payload)
    except pmxcfs.MalformedMessageError:
        return
    if isinstance(message, pmxcfs.StateMessage):
        kind = _get_name(pmxcfs.DfsmMessageType, message.type) or f"state message {message.type}"
    else:
        kind = _get_name(SUBTYPES_BY_GROUP[group], message.subtype) or f"message {message.subtype}"
    yield ProtocolLayer(_PMXCFS_DEPTH, f"pmxcfs {kind}", len(payload), format_fields(message))
    if isinstance(message, pmxcfs.NormalMessage) and group == pmxcfs.DCDB_GROUP:
        try:
            fuse = pmxcfs.decode_fuse(message.payload)
        except pmxcfs.MalformedMessageError:
            return
        data = f"  {len(fuse.data)} bytes: {fuse.data[:MAX_DISPLAYED_BYTES]!r}" if fuse.data else ""
        yield ProtocolLayer(
            _FILE_DEPTH, f"{PVE_PATH_PREFIX}{fuse.path}", len(message.payload), format_fields(fuse) + data
        )


def _get_name(types: type[IntEnum], number: int) -> str:
    """Return the lowercase name of a message type, or "" if the number is unknown."""
    return types(number).name.lower() if number in list(types) else ""


def format_fields(struct: msgspec.Struct) -> str:
    """Format the fields of a struct as `name value` pairs, omitting payloads and empty values."""
    fields = []
    for name in struct.__struct_fields__:
        value = getattr(struct, name)
        if name in OMITTED_FIELDS or value in (None, "", b"", ()):
            continue
        if isinstance(value, bytes):
            text = value.rstrip(b"\0")
            value = text.decode() if text.isascii() else f"{len(value)} bytes"
        fields.append(f"{name} {value}")
    return "  ".join(fields)
