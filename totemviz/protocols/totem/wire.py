"""The wire format of the six totemsrp message types in corosync 3.1 (`totemsrp.c`).

All structures are packed and little-endian. Corosync also accepts big-endian messages, but Proxmox VE doesn't run on
big-endian hardware.
"""

import struct
from collections.abc import Callable

import msgspec
from msgspec.structs import astuple

from totemviz.protocols.totem.config import PROCESSOR_COUNT_MAX, RETRANSMIT_ENTRIES_MAX, TOKEN_SIZE_MAX
from totemviz.protocols.totem.effects import RingId

MAGIC = 0xC070
VERSION = 3

ORF_TOKEN, MCAST, MERGE_DETECT, JOIN, COMMIT_TOKEN, HOLD_CANCEL = range(6)
TYPE_NAMES = ("orf_token", "mcast", "memb_merge_detect", "memb_join", "memb_commit_token", "token_hold_cancel")

# The values of a header's `encapsulated` field. A multicast is `ORDINARY`, unless it wraps a message from an old ring.
NOT_ENCAPSULATED = 0
ENCAPSULATED = 1
ORDINARY = 2


class WireError(ValueError):
    """An invalid Totem packet. The message is the line that corosync logs when it drops the packet."""


class Token(msgspec.Struct, gc=False, tag="orf_token"):
    """The token that circulates in a ring (`orf_token`, type 0). Only its holder can multicast messages.

    It takes 57 bytes plus 16 bytes for each retransmit request.

    Attributes:
        nodeid: The ID of the node that sent the token.
        target: The ID of the node that it is sent to.
        seq: The highest sequence number that has been assigned to a message.
        token_seq: The token's own counter, which each visit increments, so that duplicates can be detected.
        aru: The "all received up to" sequence number, which a node that is missing messages lowers.
        aru_addr: The ID of the node that lowered `aru`, or 0.
        backlog: The number of packets that the members had in their send queues before they last sent.
        fcc: The number of messages that were sent during the last rotation, for flow control.
        retrans_flg: 1 while a member still has messages of the old ring to send in RECOVERY, and otherwise 0.
        rtr: The retransmit requests, as (ring ID, sequence number) pairs.
    """

    nodeid: int
    target: int
    seq: int
    token_seq: int
    aru: int
    aru_addr: int
    ring_id: RingId
    backlog: int = 0
    fcc: int = 0
    retrans_flg: int = 0
    rtr: tuple[tuple[RingId, int], ...] = ()

    def encode(self) -> bytes:
        """Return the token as a packet in corosync's wire format."""
        ring = self.ring_id
        rtr = self.rtr
        numbers = self.nodeid, self.target, self.seq, self.token_seq, self.aru, self.aru_addr, ring.rep, ring.seq
        fixed = _TOKEN.pack(_TOKEN_HEAD, *numbers, self.backlog, self.fcc, self.retrans_flg, len(rtr))
        if not rtr:
            return fixed
        return fixed + b"".join(_RTR.pack(ring.rep, ring.seq, seq) for ring, seq in rtr)


class Mcast(msgspec.Struct, frozen=True, gc=False, tag="mcast"):
    """An ordered multicast message (type 1), which takes 45 bytes plus its payload.

    Attributes:
        nodeid: The sender's node ID in the packet header.
        target: Always 0, because the message goes to all nodes.
        system_from: The ID of the node that originated the message.
        seq: The message's position in the ring's total order.
        this_seqno: The sender's own count of its messages, for debugging.
        payload: A totempg packet or, during recovery, a whole message of the old ring.
        encapsulated: 2 for a regular message, and 1 if the payload is a message of the old ring.
        node_id: A field that the protocol doesn't use.
        guarantee: The requested delivery guarantee, which corosync ignores.
    """

    nodeid: int
    target: int
    system_from: int
    seq: int
    this_seqno: int
    ring_id: RingId
    payload: bytes
    encapsulated: int = ORDINARY
    node_id: int = 0
    guarantee: int = 0

    def encode(self) -> bytes:
        """Return the message as a packet in corosync's wire format."""
        ring = self.ring_id
        numbers = self.nodeid, self.target, self.system_from, self.seq, self.this_seqno, ring.rep, ring.seq
        return _MCAST.pack(_MCAST_HEAD, self.encapsulated, *numbers, self.node_id, self.guarantee) + self.payload


class MergeDetect(msgspec.Struct, gc=False, tag="memb_merge_detect"):
    """A merge detect message (type 2, 29 bytes), which an idle ring sends to find other rings.

    `nodeid` and `system_from` are the sender's node ID. `target` is 0, because the message goes to all nodes.
    """

    nodeid: int
    target: int
    system_from: int
    ring_id: RingId

    def encode(self) -> bytes:
        """Return the message as a packet in corosync's wire format."""
        *numbers, ring = astuple(self)
        return _MERGE.pack(_HEADERS[MERGE_DETECT], *numbers, ring.rep, ring.seq)


class Join(msgspec.Struct, frozen=True, gc=False, tag="memb_join"):
    """A join message (type 3), with which a node proposes a membership, or a leave message if `nodeid` is 0.

    It takes 33 bytes plus 4 bytes for each node ID in `proc` and `failed`.

    Attributes:
        nodeid: The sender's node ID in the packet header, or 0 in a leave message.
        target: Always 0, because the message goes to all nodes.
        system_from: The sender's node ID.
        ring_seq: The sequence number of the sender's ring ID.
        proc: The IDs of the nodes that the sender knows of.
        failed: The IDs of the nodes that the sender considers failed.
    """

    nodeid: int
    target: int
    system_from: int
    ring_seq: int
    proc: tuple[int, ...]
    failed: tuple[int, ...]

    @property
    def is_leave(self) -> bool:
        """Whether this is a leave message, which a node sends when it shuts down cleanly."""
        return self.nodeid == 0

    def encode(self) -> bytes:
        """Return the message as a packet in corosync's wire format."""
        *numbers, ring_seq, proc, failed = astuple(self)
        return _JOIN.pack(_HEADERS[JOIN], *numbers, len(proc), len(failed), ring_seq) + _pack_node_ids(proc + failed)


class CommitEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One member's entry in the commit token: its old ring, and which messages it has from that ring.

    Attributes:
        ring_id: The ring that the member comes from.
        aru: The sequence number up to which the member has received all messages of that ring.
        high_delivered: The highest sequence number that the member has delivered.
        received_flg: 1 if the member isn't known to be missing any message of that ring, and otherwise 0.
    """

    ring_id: RingId
    aru: int
    high_delivered: int
    received_flg: int


EMPTY_ENTRY = CommitEntry(RingId(0, 0), 0, 0, 0)


class CommitToken(msgspec.Struct, gc=False, tag="memb_commit_token"):
    """The commit token (type 4), which circulates twice to establish a new ring.

    It takes 41 bytes plus 28 bytes for each member.

    Attributes:
        nodeid: The ID of the node that sent the token.
        target: The ID of the node that it is sent to.
        token_seq: The token's own counter, which each sender increments.
        ring_id: The ID of the new ring.
        memb_index: The number of members that have filled in their entry.
        addr: The node IDs of the new ring's members, in ascending order.
        entries: One entry for each member, in the order of `addr`.
    """

    nodeid: int
    target: int
    token_seq: int
    ring_id: RingId
    memb_index: int
    addr: tuple[int, ...]
    entries: tuple[CommitEntry, ...]
    retrans_flg: int = 0

    def encode(self) -> bytes:
        """Return the token as a packet in corosync's wire format."""
        *numbers, ring, index, addr, entries, flag = astuple(self)
        fixed = _COMMIT.pack(_HEADERS[COMMIT_TOKEN], *numbers, ring.rep, ring.seq, flag, index, len(addr))
        packed_entries = (
            _ENTRY.pack(entry.ring_id.rep, entry.ring_id.seq, entry.aru, entry.high_delivered, entry.received_flg)
            for entry in entries
        )
        return fixed + _pack_node_ids(addr) + b"".join(packed_entries)


class HoldCancel(msgspec.Struct, gc=False, tag="token_hold_cancel"):
    """A token hold cancel message (type 5, 25 bytes), which asks for the held token to be released.

    `nodeid` is the sender's node ID. `target` is 0, because the message goes to all nodes.
    """

    nodeid: int
    target: int
    ring_id: RingId

    def encode(self) -> bytes:
        """Return the message as a packet in corosync's wire format."""
        return _HOLD.pack(_HEADERS[HOLD_CANCEL], self.nodeid, self.target, self.ring_id.rep, self.ring_id.seq)


type TotemMessage = Token | Mcast | MergeDetect | Join | CommitToken | HoldCancel

_HEADERS = tuple(struct.pack("<HBBB", MAGIC, VERSION, kind, NOT_ENCAPSULATED) for kind in range(len(TYPE_NAMES)))
# Every message starts with a five-byte header, followed by the sender and the target.
_TOKEN = struct.Struct("<5sIIIIIIIQIIii")
_MCAST = struct.Struct("<4sBIIIIiIQIi")
_MERGE = struct.Struct("<5sIIIIQ")
_JOIN = struct.Struct("<5sIIIIIQ")
_COMMIT = struct.Struct("<5sIIIIQIii")
_HOLD = struct.Struct("<5sIIIQ")
_RTR = struct.Struct("<IQI")
_ENTRY = struct.Struct("<IQIII")
_NODE_ID_SIZE = 4
HEADER_SIZE = 13
_VERSION_OFFSET = 2
_TYPE_OFFSET = 3
_MAGIC_BYTES = MAGIC.to_bytes(2, "little")
TOKEN_SIZE = _TOKEN.size
MCAST_SIZE = _MCAST.size
_TOKEN_HEAD = _HEADERS[ORF_TOKEN]
PREFIX_SIZE = _TYPE_OFFSET + 1
"""The size of the magic number, the version, and the type, which are the same in all packets of one type."""
_MCAST_HEAD = _HEADERS[MCAST][:PREFIX_SIZE]
_TOKEN_IDENTITY = struct.Struct("<17xI8x12s")  # Only the `token_seq` and the ring ID of a token.

IMMUTABLE_PREFIXES = (_MCAST_HEAD, _HEADERS[JOIN][:PREFIX_SIZE])
"""The prefixes of the packets that decode to an immutable message. A token is modified by its receiver."""


def peek_type(data: bytes) -> int:
    """Read the type in a packet's header, such as `ORF_TOKEN`, without decoding or checking the packet."""
    return data[_TYPE_OFFSET]


def peek_type_name(data: bytes) -> str:
    """Read the name of the type in a valid packet's header, such as "orf_token"."""
    return TYPE_NAMES[data[_TYPE_OFFSET]]


def peek_token_identity(data: bytes) -> tuple[int, bytes]:
    """Return the `token_seq` and the raw ring ID of an encoded token without decoding the rest.

    Use `decode_ring_id` to decode the ring ID.
    """
    return _TOKEN_IDENTITY.unpack_from(data)


def decode_ring_id(data: bytes) -> RingId:
    """Decode the 12 bytes of a ring ID."""
    return RingId(*struct.unpack("<IQ", data))


def _pack_node_ids(nodeids: tuple[int, ...]) -> bytes:
    return struct.pack(f"<{len(nodeids)}I", *nodeids)


def decode(data: bytes, sender: str = "?") -> TotemMessage:
    """Decode and validate a Totem packet, and return the message, such as a `Token`, `Mcast`, or `Join`.

    `sender` names the packet's origin, and is used only in error messages. The checks follow `totemsrp.c:
    check_message_header_validity`.

    Raises:
        WireError: The packet fails one of corosync's checks, such as `check_orf_token_sanity`.
    """
    if len(data) < HEADER_SIZE:
        raise WireError(f"Message received from {sender} is too short...  Ignoring {len(data)}.")
    if data[:_VERSION_OFFSET] != _MAGIC_BYTES:
        # Corosync recognizes other senders by their first bytes. This is its fallback text.
        guess = "encrypted Kronosnet/Corosync 2.0/2.1/1.x/OpenAIS or unknown"
        raise WireError(f"Message received from {sender} has bad magic number (probably sent by {guess}).. Ignoring")
    version = data[_VERSION_OFFSET]
    if version != VERSION:
        raise WireError(f"Message received from {sender} has unsupported version {version}... Ignoring")
    kind = data[_TYPE_OFFSET]
    if kind >= _TYPE_COUNT:
        raise WireError(f"Message received from {sender} has wrong type...  ignoring {kind}.")
    try:
        return _DECODERS[kind](data)
    except struct.error:
        raise WireError(f"Received {TYPE_NAMES[kind]} message is too short...  ignoring.") from None


def decode_token(data: bytes) -> Token:
    """Decode a packet that is known to be a regular (ORF) token, without checking its header.

    Raises:
        WireError: The token is too long, or its number of retransmit requests is invalid.
        struct.error: The token is too short.
    """
    _, nodeid, target, seq, token_seq, aru, aru_addr, rep, ring_seq, backlog, fcc, flag, count = _TOKEN.unpack_from(
        data
    )
    if len(data) > TOKEN_SIZE_MAX:
        raise WireError(f"Received {TYPE_NAMES[ORF_TOKEN]} message is too long...  ignoring.")
    if not 0 <= count <= RETRANSMIT_ENTRIES_MAX:
        raise WireError(f"Received {TYPE_NAMES[ORF_TOKEN]} message rtr_entries is corrupted...  ignoring.")
    rtr: tuple[tuple[RingId, int], ...] = ()
    if count:
        entries = [_RTR.unpack_from(data, _TOKEN.size + _RTR.size * i) for i in range(count)]
        rtr = tuple((RingId(rtr_rep, rtr_ring_seq), rtr_seq) for rtr_rep, rtr_ring_seq, rtr_seq in entries)
    return Token(nodeid, target, seq, token_seq, aru, aru_addr, RingId(rep, ring_seq), backlog, fcc, flag, rtr)


def _decode_mcast(data: bytes) -> Mcast:
    _, encapsulated, nodeid, target, system_from, seq, this_seqno, rep, ring_seq, *unused = _MCAST.unpack_from(data)
    ring_id = RingId(rep, ring_seq)
    payload = data[_MCAST.size :]
    return Mcast(nodeid, target, system_from, seq, this_seqno, ring_id, payload, encapsulated, *unused)


def _decode_merge(data: bytes) -> MergeDetect:
    _, nodeid, target, system_from, rep, ring_seq = _MERGE.unpack_from(data)
    return MergeDetect(nodeid, target, system_from, RingId(rep, ring_seq))


def _decode_join(data: bytes) -> Join:
    _, nodeid, target, system_from, proc_count, failed_count, ring_seq = _JOIN.unpack_from(data)
    if proc_count > PROCESSOR_COUNT_MAX or failed_count > PROCESSOR_COUNT_MAX:
        raise WireError(
            f"Received {TYPE_NAMES[JOIN]} message list_entries exceeds the maximum allowed value...  ignoring."
        )
    ids = struct.unpack_from(f"<{proc_count + failed_count}I", data, _JOIN.size)
    return Join(nodeid, target, system_from, ring_seq, ids[:proc_count], ids[proc_count:])


def _decode_commit(data: bytes) -> CommitToken:
    _, nodeid, target, token_seq, rep, ring_seq, flag, index, count = _COMMIT.unpack_from(data)
    if not 0 <= count <= PROCESSOR_COUNT_MAX:
        raise WireError(f"Received {TYPE_NAMES[COMMIT_TOKEN]} message is too short...  ignoring.")
    addr = struct.unpack_from(f"<{count}I", data, _COMMIT.size)
    entries_offset = _COMMIT.size + _NODE_ID_SIZE * count
    raw_entries = [_ENTRY.unpack_from(data, entries_offset + _ENTRY.size * i) for i in range(count)]
    entries = tuple(CommitEntry(RingId(rep, seq), *rest) for rep, seq, *rest in raw_entries)
    return CommitToken(nodeid, target, token_seq, RingId(rep, ring_seq), index, addr, entries, flag)


def _decode_hold(data: bytes) -> HoldCancel:
    _, nodeid, target, rep, ring_seq = _HOLD.unpack_from(data)
    return HoldCancel(nodeid, target, RingId(rep, ring_seq))


_DECODERS: tuple[Callable[[bytes], TotemMessage], ...] = (
    decode_token,
    _decode_mcast,
    _decode_merge,
    _decode_join,
    _decode_commit,
    _decode_hold,
)
"""The decoder of each packet type, in the order of `TYPE_NAMES`."""
_TYPE_COUNT = len(_DECODERS)
