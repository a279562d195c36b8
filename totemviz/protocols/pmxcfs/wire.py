"""The wire format of pmxcfs messages: DFSM headers (`dfsm.c`) and dcdb payloads (`dcdb.c`).

The DFSM (distributed finite state machine) keeps data identical on all nodes. The dcdb (distributed configuration
database) uses it to replicate /etc/pve.

Integers are little-endian and have fixed widths. String lengths include the terminating NUL. For invalid input, the
decoding functions raise `MalformedMessageError` with the text that pmxcfs logs before it leaves the group.
The typos in these messages come from pmxcfs.
"""

import struct
from enum import IntEnum

import msgspec

from totemviz.protocols.pmxcfs.tree_entry import EntryType, TreeEntry, decode_name, encode_name

DCDB_GROUP = "pve_dcdb_v1"
DCDB_PROTOCOL_VERSION = 1
STATUS_GROUP = "pve_kvstore_v1"
STATUS_PROTOCOL_VERSION = 0
GROUPS = {"dcdb": DCDB_GROUP, "status": STATUS_GROUP}
"""The CPG group of each of the two state machines, by the name of the machine."""

_BASE = struct.Struct("<HHIII")  # Fields: type, subtype, protocol version, time, and reserved.
_COUNT = struct.Struct("<Q")
_EPOCH = struct.Struct("<IIII")  # Fields: counter, time, node ID, and PID.
_FUSE = struct.Struct("<IIIII")  # Fields: size, offset, path length, target path length, and flags.
# Fields: parent, inode, version, writer, mtime, size, name length, and type.
_UPDATE = struct.Struct("<QQQIIIIB")
_VERIFY = struct.Struct("<Q32s")

_FLAG_TRUNCATE = 1
_CHECKSUM_BYTES = 32
_NORMAL_BYTES = _BASE.size + _COUNT.size
_STATE_BYTES = _BASE.size + _EPOCH.size


class DfsmMessageType(IntEnum):
    """The type of a message between the distributed state machines (DFSM) of pmxcfs.

    Attributes:
        NORMAL: Application data, such as a file operation.
        SYNC_START: The start of a state exchange after a membership change.
        STATE: One member's state.
        UPDATE: One entry that the leader sends to the outdated members.
        UPDATE_COMPLETE: The end of the updates.
        VERIFY_REQUEST: A request that all members compute a checksum of their data.
        VERIFY: The checksum that the members compare with their own.
    """

    NORMAL = 0
    SYNC_START = 1
    STATE = 2
    UPDATE = 3
    UPDATE_COMPLETE = 4
    VERIFY_REQUEST = 5
    VERIFY = 6


_NORMAL = DfsmMessageType.NORMAL


class DcdbMessageType(IntEnum):
    """The operation on /etc/pve that a replicated message requests, as stored in `NormalMessage.subtype`.

    Most members are named after a file operation, and `MTIME` sets the modification time. `UNLOCK_REQUEST` asks whether
    a lock has expired, and `UNLOCK` removes an expired lock.
    """

    WRITE = 1
    MKDIR = 2
    DELETE = 3
    RENAME = 4
    CREATE = 5
    MTIME = 6
    UNLOCK_REQUEST = 7
    UNLOCK = 8


class StatusMessageType(IntEnum):
    """The kind of a message in the status group, as stored in `NormalMessage.subtype`.

    `UPDATE` sets a per-node value, such as the IP address. `LOG` adds an entry to the cluster log.
    """

    UPDATE = 1
    LOG = 3


class MalformedMessageError(ValueError):
    """An invalid pmxcfs message. The exception's text is the line that pmxcfs logs."""


class Epoch(msgspec.Struct, frozen=True, gc=False):
    """The ID of one state exchange between pmxcfs processes, chosen by the member that started it.

    Attributes:
        counter: The number of membership changes that the member has seen.
        time_s: The member's Unix time at the last of these changes.
        nodeid: The member's node ID.
        pid: The member's process ID.
    """

    counter: int
    time_s: int
    nodeid: int
    pid: int

    def __str__(self) -> str:
        """Format the epoch as `nodeid/pid/counter`, as in the log."""
        return f"{self.nodeid}/{self.pid}/{self.counter:08X}"


NO_EPOCH = Epoch(0, 0, 0, 0)


class NormalMessage(msgspec.Struct, frozen=True, gc=False):
    """A message of the distributed state machine that carries application data, such as a file operation.

    Attributes:
        subtype: A `DcdbMessageType` or `StatusMessageType` value, which determines the format of `payload`.
        time_s: The sender's Unix time.
        count: The number of the message among those of its process and state machine, from 1.
        protocol_version: The version of the group's protocol.
    """

    subtype: int
    protocol_version: int
    time_s: int
    count: int
    payload: bytes


class StateMessage(msgspec.Struct, frozen=True, gc=False):
    """A control message of the distributed state machine, which is part of a sync or a verification.

    Attributes:
        type: A `DfsmMessageType` value, or an unknown value in an invalid message.
        time_s: The sender's Unix time.
        epoch: The state exchange that the message belongs to. Except for SYNC_START, a message from another exchange is
            ignored.
    """

    type: int
    protocol_version: int
    time_s: int
    epoch: Epoch
    payload: bytes


type DfsmMessage = NormalMessage | StateMessage


def encode_message(message: DfsmMessage) -> bytes:
    """Encode a message of the distributed state machine, with its header, as the payload of a CPG multicast."""
    if isinstance(message, NormalMessage):
        base = _BASE.pack(DfsmMessageType.NORMAL, message.subtype, message.protocol_version, message.time_s, 0)
        return base + _COUNT.pack(message.count) + message.payload
    base = _BASE.pack(message.type, 0, message.protocol_version, message.time_s, 0)
    epoch = message.epoch
    return base + _EPOCH.pack(epoch.counter, epoch.time_s, epoch.nodeid, epoch.pid) + message.payload


def read_protocol_version(data: bytes) -> int:
    """Return the protocol version of an encoded message. Check it before calling `decode_message`.

    Raises:
        MalformedMessageError: The message is too short.
    """
    if len(data) < _BASE.size:
        raise MalformedMessageError(f"received short message ({len(data)} bytes)")
    _, _, version, _, _ = _BASE.unpack_from(data)
    return int(version)


def read_change_count(data: bytes) -> int | None:
    """Return the `count` of an encoded dcdb message that changes the tree, or None for any other message."""
    if len(data) < _NORMAL_BYTES:
        return None
    type_, subtype, *_ = _BASE.unpack_from(data)
    is_change = type_ == _NORMAL and subtype != DcdbMessageType.UNLOCK_REQUEST
    if not is_change:
        return None
    (count,) = _COUNT.unpack_from(data, _BASE.size)
    return int(count)


def decode_message(data: bytes) -> DfsmMessage:
    """Decode a CPG payload into a `NormalMessage` or a `StateMessage`, whose own `payload` stays encoded.

    The protocol version isn't checked, so call `read_protocol_version` first.

    Raises:
        MalformedMessageError: The message is too short.
    """
    version = read_protocol_version(data)
    type_, subtype, _, time_s, _ = _BASE.unpack_from(data)
    if type_ == _NORMAL:
        if len(data) < _NORMAL_BYTES:
            raise MalformedMessageError(
                f"received short message (type = {type_}, subtype = {subtype}, {len(data)} bytes)"
            )
        (count,) = _COUNT.unpack_from(data, _BASE.size)
        return NormalMessage(subtype, version, time_s, count, data[_NORMAL_BYTES:])
    if len(data) < _STATE_BYTES:
        text = f"received short state message (type = {type_}, subtype = {subtype}, {len(data)} bytes)"
        raise MalformedMessageError(text)
    epoch = Epoch(*_EPOCH.unpack_from(data, _BASE.size))
    return StateMessage(type_, version, time_s, epoch, data[_STATE_BYTES:])


# dcdb payloads


class FuseMessage(msgspec.Struct, frozen=True, gc=False):
    """The arguments of a replicated file operation.

    Attributes:
        path: The path, relative to /etc/pve.
        to: The new path for a rename, and otherwise "".
        data: The bytes to write.
        offset: The position of a write in bytes, the new size for a truncate, or the new Unix time for MTIME.
        truncate: Whether the file ends after the write.
    """

    path: str
    to: str = ""
    data: bytes = b""
    offset: int = 0
    truncate: bool = False


class UnlockMessage(msgspec.Struct, frozen=True, gc=False):
    """The path and checksum of a lock directory, for UNLOCK_REQUEST and UNLOCK.

    `checksum` comes from `compute_entry_checksum`. It ensures that a lock that was renewed in the meantime isn't
    removed.
    """

    path: str
    checksum: bytes


def encode_fuse(message: FuseMessage) -> bytes:
    """Encode the payload of a file operation (WRITE, MKDIR, DELETE, RENAME, CREATE, or MTIME)."""
    path = _encode_c_string(message.path)
    to = _encode_c_string(message.to) if message.to else b""
    flags = _FLAG_TRUNCATE if message.truncate else 0
    return _FUSE.pack(len(message.data), message.offset, len(path), len(to), flags) + path + to + message.data


def decode_fuse(payload: bytes) -> FuseMessage:
    """Decode the payload of a file operation (`dcdb.c: dcdb_parse_fuse_message`).

    Raises:
        MalformedMessageError: The payload is invalid.
    """
    if len(payload) < _FUSE.size:
        raise MalformedMessageError(f"received short fuse message ({len(payload)} < {_FUSE.size})")
    size, offset, path_length, to_length, flags = _FUSE.unpack_from(payload)
    path_end = _FUSE.size + path_length
    to_end = path_end + to_length
    if len(payload) != to_end + size:
        raise MalformedMessageError("received mailformed fuse message")
    path = _decode_c_string(payload[_FUSE.size : path_end], "fuse message - 'path' not terminated")
    to = _decode_c_string(payload[path_end:to_end], "fuse message - 'to' not terminated") if to_length else ""
    return FuseMessage(path, to, payload[to_end:], offset, bool(flags))


def encode_unlock(message: UnlockMessage) -> bytes:
    """Encode the payload of an UNLOCK_REQUEST or UNLOCK message."""
    return message.checksum + _encode_c_string(message.path)


def decode_unlock(payload: bytes) -> UnlockMessage:
    """Decode the payload of an UNLOCK_REQUEST or UNLOCK message (`dcdb.c: dcdb_parse_unlock_request`).

    Raises:
        MalformedMessageError: The payload is invalid.
    """
    if len(payload) <= _CHECKSUM_BYTES:
        raise MalformedMessageError(f"received short unlock message ({len(payload)} < {_CHECKSUM_BYTES + 1})")
    path = _decode_c_string(payload[_CHECKSUM_BYTES:], "unlock message - 'path' not terminated")
    return UnlockMessage(path, payload[:_CHECKSUM_BYTES])


def encode_inode_update(entry: TreeEntry) -> bytes:
    """Encode a tree entry, which can be the root, as an UPDATE payload (`dcdb_send_update_inode`)."""
    name = _encode_c_string(entry.name)
    fields = (entry.parent, entry.inode, entry.version, entry.writer, entry.mtime, entry.size, len(name), entry.type)
    return _UPDATE.pack(*fields) + name + entry.data


def decode_inode_update(payload: bytes) -> TreeEntry:
    """Decode the tree entry in an UPDATE payload (`dcdb.c: dcdb_parse_update_inode`).

    Raises:
        MalformedMessageError: The payload is invalid.
    """
    if len(payload) < _UPDATE.size:
        raise MalformedMessageError("received short message (msg_len < 40)")
    parent, inode, version, writer, mtime, size, name_length, type_ = _UPDATE.unpack_from(payload)
    name_end = _UPDATE.size + name_length
    if type_ not in (EntryType.DIRECTORY, EntryType.FILE):
        raise MalformedMessageError(f"received mailformed message (unknown inode type {type_})")
    if len(payload) != name_end + size:
        raise MalformedMessageError("received mailformed message (msg_len != (size + namelen))")
    name = _decode_c_string(payload[_UPDATE.size : name_end], "message (name[namelen-1] != 0)")
    return TreeEntry(inode, parent, version, writer, mtime, EntryType(type_), name, payload[name_end:])


# Verification payloads


def encode_verify_request(checksum_id: int) -> bytes:
    """Encode the payload of a VERIFY_REQUEST message. `checksum_id` is the serial number of the verification."""
    return _COUNT.pack(checksum_id)


def decode_verify_request(payload: bytes) -> int:
    """Decode the payload of a VERIFY_REQUEST message, and return the serial number of the verification.

    Raises:
        MalformedMessageError: The payload isn't 8 bytes long. The exception's text is the start of the line that pmxcfs
            logs, which the caller completes with the sender's ID.
    """
    if len(payload) != _COUNT.size:
        raise MalformedMessageError(f"cpg received verify request with wrong length ({len(payload)} bytes)")
    checksum_id: int = _COUNT.unpack(payload)[0]
    return checksum_id


def encode_verify(checksum_id: int, checksum: bytes) -> bytes:
    """Encode the payload of a VERIFY message: the serial number of the verification, and a 32-byte checksum."""
    return _VERIFY.pack(checksum_id, checksum)


def decode_verify(payload: bytes) -> tuple[int, bytes]:
    """Decode a VERIFY payload into (serial number of the verification, 32-byte checksum).

    Raises:
        MalformedMessageError: The length is wrong.
    """
    if len(payload) != _VERIFY.size:
        raise MalformedMessageError(f"cpg received verify message with wrong length ({len(payload)} bytes)")
    checksum_id, checksum = _VERIFY.unpack(payload)
    return checksum_id, checksum


def _encode_c_string(text: str) -> bytes:
    return encode_name(text) + b"\0"


def _decode_c_string(data: bytes, error_detail: str) -> str:
    """Decode a string up to its first NUL, or raise `MalformedMessageError` if it doesn't end in NUL."""
    if not data.endswith(b"\0"):
        raise MalformedMessageError(f"received mailformed {error_detail}")
    return decode_name(data[: data.index(b"\0")])
