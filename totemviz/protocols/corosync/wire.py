"""The wire format of the service messages of corosync 3.

A totempg message consists of a group address and a body. Group `a` carries the messages of the service engines, and
group `sync` carries those of the sync service. `decode` converts a body to a struct, and the struct's `encode` method
converts it back. A body with an unknown ID or an invalid size is decoded as `OpaqueMessage`.

Padding, including the unused part of a group name field, is written as zeros and ignored on reading, because corosync
doesn't always clear it.
"""

import struct
from collections.abc import Mapping
from typing import Any, ClassVar, Self

import msgspec

from totemviz.protocols.totem.config import PROCESSOR_COUNT_MAX
from totemviz.protocols.totem.effects import RingId

GROUP_SERVICES = b"a"
GROUP_SYNC = b"sync"
# A group address consists of the number of groups, the length of the group's name, and the name.
PREFIX_SERVICES = b"\x01\x00\x01\x00a"
PREFIX_SYNC = b"\x01\x00\x04\x00sync"

# The service IDs.
CMAP, CFG, CPG, QUORUM, PLOAD, VOTEQUORUM, MON, WD = range(8)

GROUP_NAME_MAX = 128
SERVICES_MAX = 128
_HEADER = struct.Struct("<i4xi4x")  # Fields: message ID and size.
_NAME = f"I4x{GROUP_NAME_MAX}s"  # Fields: the length of a group name, and the buffer that holds it.


def make_message_id(service: int, function: int) -> int:
    """Return the ID of a service message, with the service ID in the upper 16 bits and the function ID in the lower."""
    return service << 16 | function


def peek_service_id(body: bytes) -> int:
    """Read the service ID from the upper 16 bits of a message's ID, without decoding the message."""
    return int.from_bytes(body[2:4], "little")


def decode_group_name(group: bytes) -> str:
    """Return the name of a CPG group without its terminating NUL."""
    return group.rstrip(b"\0").decode("latin-1")


def _make_layout(fields: str) -> struct.Struct:
    """Return the layout of a message's fixed-size part: the ID and size, followed by `fields`."""
    return struct.Struct(_HEADER.format + fields)


class KnownServiceMessage(msgspec.Struct, frozen=True):
    """The base class for the messages of corosync's services whose wire format is known.

    Call `encode` to get a message's bytes, and the module's `decode` function to parse them. A subclass declares its
    fields, its `message_id`, and the `layout` of its fixed-size part, which can be followed by a variable-length tail.
    If the fields on the wire differ from those of the struct, it also overrides `_fixed_fields`, `_tail`, and
    `from_fields`.
    """

    message_id: ClassVar[int]
    layout: ClassVar[struct.Struct]

    def encode_parts(self) -> tuple[bytes, bytes]:
        """Return the encoded message as two buffers: the fixed-size part, and the variable-length tail, if any.

        Joined together, they equal the result of `encode`. Corosync submits some messages in this form.
        """
        tail = self._tail()
        return self.layout.pack(self.message_id, self.layout.size + len(tail), *self._fixed_fields()), tail

    def encode(self) -> bytes:
        """Return the message in corosync's wire format, without the totempg group address that precedes it."""
        return b"".join(self.encode_parts())

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return msgspec.structs.astuple(self)

    def _tail(self) -> bytes:
        return b""

    @classmethod
    def from_fields(cls, rest: bytes, *fixed: Any, **_: Any) -> Self:
        """Build a message from the parts of its wire format. `decode` calls this method.

        Args:
            rest: The bytes that follow the fixed-size part.
            *fixed: The values that `layout` unpacks, without the leading message ID and size.

        Raises:
            ValueError: The sizes in the message are inconsistent.
        """
        _check_sizes(not rest)
        return cls(*fixed)


def _check_sizes(consistent: bool) -> None:
    if not consistent:
        raise ValueError("the length fields are inconsistent")


def _trim_name(length: int, field: bytes) -> bytes:
    _check_sizes(length <= len(field))
    return field[:length]


class OpaqueMessage(msgspec.Struct, frozen=True, tag="opaque"):
    """A service message that `decode` couldn't parse, because its ID or size is invalid. `data` holds its bytes."""

    data: bytes

    def encode(self) -> bytes:
        """Return the message body unchanged."""
        return self.data


# CPG


class _ProcessMessage(KnownServiceMessage, frozen=True):
    group: bytes
    pid: int
    reason: int

    layout = _make_layout(f"{_NAME}I4xI4x")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return len(self.group), self.group, self.pid, self.reason

    @classmethod
    def from_fields(cls, rest: bytes, length: int, field: bytes, pid: int, reason: int) -> Self:
        _check_sizes(not rest)
        return cls(_trim_name(length, field), pid, reason)


class ProcJoin(_ProcessMessage, frozen=True, tag="procjoin"):
    """A CPG message announcing that the process `pid` on the sending node has joined `group`. `reason` is 1."""

    message_id = make_message_id(CPG, 0)


class ProcLeave(_ProcessMessage, frozen=True, tag="procleave"):
    """A CPG message announcing that the process `pid` on the sending node has left `group`.

    `reason` is 2 if the process asked to leave, or 5 if its connection was closed.
    """

    message_id = make_message_id(CPG, 1)


class JoinEntry(msgspec.Struct, frozen=True):
    """A process and the CPG group that it belongs to, as listed in a `JoinList` message."""

    group: bytes
    pid: int


_JOIN_ENTRY = struct.Struct(f"<I4x{_NAME}")


class JoinList(KnownServiceMessage, frozen=True, tag="joinlist"):
    """A CPG message, sent after a membership change, whose `entries` list the sending node's group members."""

    entries: tuple[JoinEntry, ...]

    message_id = make_message_id(CPG, 2)
    layout = _make_layout("8x")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return ()

    def _tail(self) -> bytes:
        return b"".join(_JOIN_ENTRY.pack(entry.pid, len(entry.group), entry.group) for entry in self.entries)

    @classmethod
    def from_fields(cls, rest: bytes) -> Self:
        _check_sizes(len(rest) % _JOIN_ENTRY.size == 0)
        return cls(
            tuple(JoinEntry(_trim_name(length, field), pid) for pid, length, field in _JOIN_ENTRY.iter_unpack(rest))
        )


class CpgMcast(KnownServiceMessage, frozen=True, gc=False, tag="mcast"):
    """A message that a CPG client multicasts to its group.

    Attributes:
        group: The name of the group.
        pid: The ID of the sending process.
        source: The sender's node ID, and the number that identifies the client's connection on that node.
    """

    group: bytes
    pid: int
    source: tuple[int, int]
    payload: bytes

    message_id = make_message_id(CPG, 3)
    layout = _make_layout(f"{_NAME}I4xI4xI4xQ")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return len(self.group), self.group, len(self.payload), self.pid, *self.source

    def _tail(self) -> bytes:
        return self.payload

    @classmethod
    def from_fields(cls, rest: bytes, length: int, field: bytes, size: int, pid: int, nodeid: int, client: int) -> Self:
        _check_sizes(size == len(rest))
        return cls(_trim_name(length, field), pid, (nodeid, client), rest)


class DownList(KnownServiceMessage, frozen=True, tag="downlist"):
    """An informational CPG message that lists the nodes that have left since the sender's last view.

    The list always has its maximum length on the wire. Only the first `left_nodes` entries of `nodeids` are valid. Any
    others are left over from earlier lists, because corosync reuses the buffer. Trailing zeros are dropped.

    Attributes:
        old_members: The number of members in the sender's last view.
        left_nodes: The number of nodes that have left.
    """

    old_members: int
    left_nodes: int
    nodeids: tuple[int, ...]

    message_id = make_message_id(CPG, 5)
    layout = _make_layout(f"I4xI4x{PROCESSOR_COUNT_MAX * 4}s")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return self.old_members, self.left_nodes, struct.pack(f"<{len(self.nodeids)}I", *self.nodeids)

    @classmethod
    def from_fields(cls, rest: bytes, old_members: int, left_nodes: int, field: bytes) -> Self:
        _check_sizes(not rest)
        nodeids = list(struct.unpack(f"<{PROCESSOR_COUNT_MAX}I", field))
        while nodeids and not nodeids[-1]:
            nodeids.pop()
        return cls(old_members, left_nodes, tuple(nodeids))


class CpgPartialMcast(KnownServiceMessage, frozen=True, gc=False, tag="partial_mcast"):
    """A fragment of a CPG message that is too large to send at once.

    Attributes:
        group: The name of the group.
        pid: The ID of the sending process.
        source: The sender's node ID, and the number that identifies the client's connection on that node.
        message_length: The size of the whole message in bytes.
        part: 1 for the first fragment, 2 for a middle one, and 3 for the last.
    """

    group: bytes
    pid: int
    source: tuple[int, int]
    message_length: int
    part: int
    fragment: bytes

    message_id = make_message_id(CPG, 6)
    layout = _make_layout(f"{_NAME}I4xI4xI4xI4xI4xQ")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        name = len(self.group), self.group
        return *name, self.message_length, len(self.fragment), self.pid, self.part, *self.source

    def _tail(self) -> bytes:
        return self.fragment

    @classmethod
    def from_fields(
        cls, rest: bytes, length: int, field: bytes, message_length: int, size: int, pid: int, part: int, *source: int
    ) -> Self:
        _check_sizes(size == len(rest))
        nodeid, client = source
        return cls(_trim_name(length, field), pid, (nodeid, client), message_length, part, rest)


# Sync service


class SyncBarrier(KnownServiceMessage, frozen=True, gc=False, tag="barrier"):
    """A message announcing that the sender has finished synchronizing the current service in the ring `ring_id`."""

    ring_id: RingId

    message_id = 0
    layout = _make_layout("IQ4x")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return self.ring_id.rep, self.ring_id.seq

    @classmethod
    def from_fields(cls, rest: bytes, rep: int, seq: int) -> Self:
        _check_sizes(not rest)
        return cls(RingId(rep, seq))


class SyncServiceBuild(KnownServiceMessage, frozen=True, tag="service_build"):
    """The first message of a sync in the new ring `ring_id`. `services` lists the IDs of the sender's services."""

    ring_id: RingId
    services: tuple[int, ...]

    message_id = 1
    layout = _make_layout(f"IQ4xi4x{SERVICES_MAX * 4}s")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        services = struct.pack(f"<{len(self.services)}i", *self.services)
        return self.ring_id.rep, self.ring_id.seq, len(self.services), services

    @classmethod
    def from_fields(cls, rest: bytes, rep: int, seq: int, count: int, field: bytes) -> Self:
        _check_sizes(not rest and 0 <= count <= SERVICES_MAX)
        return cls(RingId(rep, seq), struct.unpack_from(f"<{count}i", field))


# Votequorum


class NodeInfoMessage(KnownServiceMessage, frozen=True, gc=False, tag="nodeinfo"):
    """A votequorum message with the votes and `NodeFlag` bits of a node. Node ID 0 is the QDevice."""

    nodeid: int
    votes: int
    expected_votes: int
    flags: int

    message_id = make_message_id(VOTEQUORUM, 0)
    layout = _make_layout("IIII")


class VotequorumReconfigure(KnownServiceMessage, frozen=True, gc=False, tag="reconfigure"):
    """A votequorum message that changes a setting on all members.

    Attributes:
        nodeid: The node whose votes change if `parameter` is 2, and otherwise the sender.
        value: The new value.
        parameter: 1 for the expected votes, 2 for a node's votes, or 3 to cancel `wait_for_all`.
    """

    nodeid: int
    value: int
    parameter: int

    message_id = make_message_id(VOTEQUORUM, 1)
    layout = _make_layout("IIB7x")


class QdeviceRegister(KnownServiceMessage, frozen=True, tag="qdevice_reg"):
    """A votequorum message that registers (`operation` 1) or unregisters (0) a QDevice.

    `name` is the QDevice's name, padded with zeros to 255 bytes.
    """

    operation: int
    name: bytes

    message_id = make_message_id(VOTEQUORUM, 2)
    layout = _make_layout("I255s5x")


class QdeviceExtraInfo(KnownServiceMessage, frozen=True, tag="qdevice_extra_info"):
    """A votequorum message with data that the QDevice daemon on `nodeid` shares with those on the other nodes.

    Corosync doesn't interpret `extra_info`. An empty value removes the node's data. The message is new in 3.2.0.
    """

    nodeid: int
    extra_info: bytes

    message_id = make_message_id(VOTEQUORUM, 4)
    layout = _make_layout("II")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return self.nodeid, len(self.extra_info)

    def _tail(self) -> bytes:
        return self.extra_info

    @classmethod
    def from_fields(cls, rest: bytes, nodeid: int, size: int) -> Self:
        _check_sizes(size == len(rest))
        return cls(nodeid, rest)


# cmap and cfg


class CmapItem(msgspec.Struct, frozen=True):
    """An entry of corosync's configuration map (cmap), as it is sent in a `CmapMcast` message.

    Attributes:
        key: The dotted name, such as `b"totem.config_version"`.
        kind: The type code: 8 for a little-endian unsigned 64-bit integer, or 0 if the key isn't set.
        value: The raw value.
    """

    key: bytes
    kind: int
    value: bytes


_CMAP_ITEM = struct.Struct("<H6x256sB7xQ")


class CmapMcast(KnownServiceMessage, frozen=True, tag="cmap_mcast"):
    """A message that sends `items` of a node's configuration map (cmap), such as its config version, to all nodes.

    `reason` is 0 after a membership change, and 1 after a reload that changed the version.
    """

    reason: int
    items: tuple[CmapItem, ...]

    message_id = make_message_id(CMAP, 0)
    layout = _make_layout("B7xB23x")

    def _fixed_fields(self) -> tuple[int | bytes, ...]:
        return self.reason, len(self.items)

    def _tail(self) -> bytes:
        tail = b""
        for item in self.items:
            tail += _CMAP_ITEM.pack(len(item.key), item.key, item.kind, len(item.value))
            tail += item.value.ljust(align_to_8(len(item.value)), b"\0")
        return tail

    @classmethod
    def from_fields(cls, rest: bytes, reason: int, count: int) -> Self:
        items = []
        for _ in range(count):
            length, field, kind, size = _CMAP_ITEM.unpack_from(rest)
            _check_sizes(_CMAP_ITEM.size + size <= len(rest))
            items.append(CmapItem(_trim_name(length, field), kind, rest[_CMAP_ITEM.size : _CMAP_ITEM.size + size]))
            rest = rest[_CMAP_ITEM.size + align_to_8(size) :]
        _check_sizes(not rest)
        return cls(reason, tuple(items))


def align_to_8(size: int) -> int:
    """Round `size` up to a multiple of 8."""
    return (size + 7) // 8 * 8


class ShutdownMessage(KnownServiceMessage, frozen=True, tag="shutdown"):
    """A cfg message announcing that the sender is being stopped with `corosync-cfgtool -H`, as systemd does."""

    message_id = make_message_id(CFG, 2)
    layout = _make_layout("")


class ReloadConfig(KnownServiceMessage, frozen=True, tag="reload_config"):
    """A cfg message that makes every daemon reload corosync.conf, requested by a client on `nodeid`.

    `connection` is the sender's pointer to that client, which it uses to send the reply.
    """

    nodeid: int
    connection: int = 0

    message_id = make_message_id(CFG, 3)
    layout = _make_layout("I4xQ")


class CryptoReconfig(KnownServiceMessage, frozen=True, tag="crypto_reconfig"):
    """A message of the cfg service that switches all nodes to a new encryption key in two steps.

    If `phase` is 1, the nodes start sending with the new key. If it is 2, they discard the old key.
    """

    phase: int

    message_id = make_message_id(CFG, 4)
    layout = _make_layout("I4x")


# Decoding

type ServiceMessage = KnownServiceMessage | OpaqueMessage

_SERVICE_MESSAGE_TYPES: Mapping[int, type[KnownServiceMessage]] = {
    kind.message_id: kind
    for kind in (
        *(ProcJoin, ProcLeave, JoinList, CpgMcast, DownList, CpgPartialMcast),
        *(NodeInfoMessage, VotequorumReconfigure, QdeviceRegister, QdeviceExtraInfo),
        *(CmapMcast, ShutdownMessage, ReloadConfig, CryptoReconfig),
    )
}
_SYNC_MESSAGE_TYPES: Mapping[int, type[KnownServiceMessage]] = {
    kind.message_id: kind for kind in (SyncBarrier, SyncServiceBuild)
}


def decode(body: bytes) -> ServiceMessage:
    """Decode the body of a message for a service engine. An unknown or invalid body becomes an `OpaqueMessage`."""
    return _decode(body, _SERVICE_MESSAGE_TYPES)


def decode_sync(body: bytes) -> ServiceMessage:
    """Decode the body of a message for the sync service. An unknown or invalid body becomes an `OpaqueMessage`."""
    return _decode(body, _SYNC_MESSAGE_TYPES)


def decode_message(message: bytes) -> tuple[bytes, ServiceMessage]:
    """Decode a totempg message, and return its group (`a` for the services, or `sync`) and its decoded body.

    Raises:
        ValueError: The message isn't addressed to one of corosync's groups.
    """
    if message.startswith(PREFIX_SERVICES):
        return GROUP_SERVICES, decode(message[len(PREFIX_SERVICES) :])
    if message.startswith(PREFIX_SYNC):
        return GROUP_SYNC, decode_sync(message[len(PREFIX_SYNC) :])
    raise ValueError("the message isn't addressed to a corosync group")


def read_message_size(start: bytes) -> int:
    """Return the size in bytes of the totempg message that begins with `start`, according to its header.

    Raises:
        ValueError: The message isn't addressed to one of corosync's groups, or `start` ends within the header.
    """
    for prefix in (PREFIX_SERVICES, PREFIX_SYNC):
        if start.startswith(prefix) and len(start) >= len(prefix) + _HEADER.size:
            _, body_size = _HEADER.unpack_from(start, len(prefix))
            return len(prefix) + int(body_size)
    raise ValueError("the message has no corosync header")


def _decode(body: bytes, kinds: Mapping[int, type[KnownServiceMessage]]) -> ServiceMessage:
    if len(body) < _HEADER.size:
        return OpaqueMessage(body)
    message_id, size = _HEADER.unpack_from(body)
    kind = kinds.get(message_id)
    if kind is None or size != len(body) or size < kind.layout.size:
        return OpaqueMessage(body)
    try:
        _, _, *fields = kind.layout.unpack_from(body)
        return kind.from_fields(body[kind.layout.size :], *fields)
    except ValueError, struct.error:
        return OpaqueMessage(body)
