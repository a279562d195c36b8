"""The cluster log, a 128 KiB ring buffer that each node keeps and sends during a sync (`logger.c`).

The buffer is stored as raw bytes. Each new entry follows the newest one and points back to it. At the end of the
buffer, writing wraps around and overwrites the oldest entries. The log is sorted only when it is sent, and merged only
when the states of all members have arrived. Until then, two nodes can hold the same entries in a different order.
"""

import heapq
import struct
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import cmp_to_key

import msgspec

from totemviz.protocols.corosync.wire import align_to_8
from totemviz.protocols.pmxcfs.tree_entry import to_signed

BUFFER_BYTES = 131_072
ENTRY_BYTES_MAX = 4096
_NAME_BYTES_MAX = 255

_BUFFER_HEADER = struct.Struct("<II")  # The fields of `_BufferHeader`.
_NEIGHBORS = struct.Struct("<II")  # Offsets of the previous and next entry.
# Fields: prev, next, uid, time, two digests, pid, priority, and four lengths.
_ENTRY = struct.Struct("<IIIIQQIBBBBI")
_MERGE_BYTES_MAX = BUFFER_BYTES - _BUFFER_HEADER.size - ENTRY_BYTES_MAX
_UNUSED_BYTES = 4  # The size of an entry includes four bytes that aren't used.

_FNV_OFFSET = 0xCBF29CE484222325
_FNV_PRIME = 0x100000001B3


class MalformedLogError(ValueError):
    """An invalid cluster log or log entry. The message is the line that pmxcfs logs."""


class ClusterLogEntry(msgspec.Struct, frozen=True):
    """An entry in the cluster log.

    Attributes:
        node: The name of the node that wrote the entry.
        ident: The name of the user.
        tag: The name of the program, such as `pvedaemon`. `pid` is the ID of its process.
        time_s: The Unix time at which the entry was written.
        priority: The syslog priority, such as 6 for info.
        uid: A counter of the entries that the originating process has written.
        message: The text, already escaped with `escape_to_ascii`.
    """

    node: str
    ident: str
    tag: str
    pid: int
    time_s: int
    priority: int
    uid: int
    message: str


def hash_fnv_1a(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash of `data`."""
    value = _FNV_OFFSET
    for byte in data:
        value = ((value ^ byte) * _FNV_PRIME) % 2**64
    return value


def encode_entry(entry: ClusterLogEntry) -> bytes:
    """Encode a cluster log entry in the binary format of pmxcfs, for multicast or for `ClusterLog.insert`.

    The names are truncated to 254 bytes, and the message is truncated so that the entry fits in 4,096 bytes.
    """
    node, ident, tag = (_encode_c_string(text) for text in (entry.node, entry.ident, entry.tag))
    capacity = ENTRY_BYTES_MAX - _ENTRY.size - _UNUSED_BYTES - len(node) - len(ident) - len(tag)
    message = entry.message.encode("ascii", "replace")[: capacity - 1] + b"\0"
    texts = node, ident, tag, message
    numbers = entry.uid, entry.time_s, hash_fnv_1a(node), hash_fnv_1a(ident), entry.pid, entry.priority
    return _ENTRY.pack(0, 0, *numbers, *map(len, texts)) + b"".join(texts) + bytes(_UNUSED_BYTES)


def decode_entry(data: bytes) -> ClusterLogEntry:
    """Decode a multicast log entry (`status.c: kvstore_parse_log_message`).

    Raises:
        MalformedLogError: The size is wrong, or a string isn't terminated.
    """
    minimum = _ENTRY.size + _UNUSED_BYTES
    if len(data) < minimum:
        raise MalformedLogError(f"received short log message ({len(data)} < {minimum})")
    _, _, uid, time_s, _, _, pid, priority, *lengths = _ENTRY.unpack_from(data)
    size = minimum + sum(lengths)
    if len(data) != size:
        raise MalformedLogError(f"received log message with wrong size ({len(data)} != {size})")
    texts = []
    position = _ENTRY.size
    for length in lengths:
        text = data[position : position + length]
        if not text.endswith(b"\0"):
            raise MalformedLogError("unterminated string in log message")
        texts.append(text.partition(b"\0")[0].decode("ascii", "replace"))
        position += length
    node, ident, tag, message = texts
    return ClusterLogEntry(node, ident, tag, pid, time_s, priority, uid, message)


class _BufferHeader(msgspec.Struct, frozen=True, gc=False):
    """The size of a log buffer, and the offset of its newest entry, which is 0 if the buffer is empty."""

    size_bytes: int
    newest: int


class _StoredEntry:
    """The raw bytes of an entry in the ring buffer, with the fields that it is sorted by."""

    def __init__(self, buffer: bytes | bytearray, position: int) -> None:
        _, _, uid, time_s, node_digest, _, _, _, *lengths = _ENTRY.unpack_from(buffer, position)
        self.uid = uid
        self.time_s = time_s
        self.node_digest = node_digest
        size = _ENTRY.size + _UNUSED_BYTES + sum(lengths)
        self.data = bytes(buffer[position : position + min(size, ENTRY_BYTES_MAX)])


def _compare_entries(left: _StoredEntry, right: _StoredEntry) -> int:
    """Compare two entries by time, node digest, and UID (`logger.c: clog_entry_sort_fn`).

    As in pmxcfs, the differences are truncated to 32 bits.
    """
    for left_value, right_value in (
        (left.time_s, right.time_s),
        (left.node_digest, right.node_digest),
        (left.uid, right.uid),
    ):
        if left_value != right_value:
            return to_signed(left_value - right_value, 32)
    return 0


_SORT_KEY = cmp_to_key(_compare_entries)


def _insert_sorted(entries: list[_StoredEntry], entry: _StoredEntry) -> bool:
    """Insert `entry` into the sorted list, and return False if an equal entry is already there."""
    index = bisect_left(entries, _SORT_KEY(entry), key=_SORT_KEY)
    is_duplicate = index < len(entries) and _compare_entries(entries[index], entry) == 0
    if not is_duplicate:
        entries.insert(index, entry)
    return not is_duplicate


class ClusterLog:
    """One node's copy of the Proxmox VE cluster log, a 128 KiB ring buffer that overwrites its oldest entries.

    A new log is empty. Add entries with `insert`, and read them from `entries`. After a membership change, the nodes
    exchange their buffers from `get_state`, and combine them with `merge`.
    """

    def __init__(self) -> None:
        self._buffer = _new_buffer()
        # The (time, UID) of each node's newest entry, by node digest.
        self._newest: dict[int, tuple[int, int]] = {}

    @property
    def entries(self) -> list[ClusterLogEntry]:
        """The entries in the order in which they were stored, oldest first."""
        return decode_log_buffer(bytes(self._buffer))

    def insert(self, data: bytes) -> bool:
        """Append an entry in the format of `encode_entry`, unless it is a duplicate.

        Returns:
            True if it was stored, or False if it isn't newer than the last entry from its node.
        """
        stored = _StoredEntry(data, 0)
        if not _record_if_newer(self._newest, stored):
            return False
        _append(self._buffer, stored.data)
        return True

    def merge(self, buffers: Sequence[bytes | None], local: int) -> None:
        """Replace the log with the newest entries from the logs of all members, as many as fit in the buffer.

        Source: `logger.c: clusterlog_merge`.

        Args:
            buffers: Each member's buffer from `get_state`, or None if a member's buffer is invalid.
            local: The zero-based index of this node in `buffers`. This log's current content is used in place of that
                item.
        """
        sources = [self._buffer if number == local else buffer for number, buffer in enumerate(buffers)]
        merged: list[_StoredEntry] = []
        self._newest = {}
        used_bytes = 0
        logs = [_iter_entries(buffer) for buffer in sources if buffer]
        newest_first = heapq.merge(*logs, key=lambda stored: -stored.time_s)
        for stored in newest_first:
            if used_bytes >= _MERGE_BYTES_MAX or not stored.time_s:
                break
            is_new = _insert_sorted(merged, stored)
            if is_new:
                _record_if_newer(self._newest, stored)
                used_bytes += align_to_8(len(stored.data))
        self._buffer = _new_buffer(merged)

    def get_state(self) -> bytes:
        """Sort the log, and return its raw 128 KiB buffer to send in a sync (`logger.c: clusterlog_get_state`)."""
        entries: list[_StoredEntry] = []
        for stored in _iter_entries(self._buffer):
            _insert_sorted(entries, stored)
        self._buffer = _new_buffer(entries)
        return bytes(self._buffer)


def check_log_buffer(buffer: bytes) -> None:
    """Raise `MalformedLogError` if the size of a received cluster log buffer doesn't match the size in its header."""
    if len(buffer) <= _BUFFER_HEADER.size or _read_header(buffer).size_bytes != len(buffer):
        raise MalformedLogError(f"received log with wrong size {len(buffer)}")


def decode_log_buffer(buffer: bytes) -> list[ClusterLogEntry]:
    """Return the entries of a raw cluster log buffer, oldest first, or raise `MalformedLogError` if it is invalid."""
    check_log_buffer(buffer)
    return [decode_entry(stored.data) for stored in _iter_entries(buffer)][::-1]


def _read_header(buffer: bytes | bytearray) -> _BufferHeader:
    return _BufferHeader(*_BUFFER_HEADER.unpack_from(buffer))


def _new_buffer(entries: Iterable[_StoredEntry] = ()) -> bytearray:
    buffer = bytearray(BUFFER_BYTES)
    _BUFFER_HEADER.pack_into(buffer, 0, BUFFER_BYTES, 0)
    for stored in entries:
        _append(buffer, stored.data)
    return buffer


def _iter_entries(buffer: bytes | bytearray) -> Iterator[_StoredEntry]:
    """Yield the entries of a ring buffer, newest first."""
    return (_StoredEntry(buffer, position) for position in _iter_positions(buffer))


def _iter_positions(buffer: bytes | bytearray) -> Iterator[int]:
    """Yield the offsets of the entries, from the newest to the oldest that hasn't been overwritten.

    pmxcfs trusts the offsets. This function also stops at an offset that is outside the buffer.
    """
    newest = _read_header(buffer).newest
    position = newest
    steps = 0
    while position:
        might_be_overwritten = newest < position <= newest + ENTRY_BYTES_MAX
        if might_be_overwritten:
            return
        steps += 1
        if position + _ENTRY.size > len(buffer) or steps > BUFFER_BYTES // _ENTRY.size:
            return
        previous, _ = _NEIGHBORS.unpack_from(buffer, position)
        yield position
        if position < previous <= newest:  # The previous entry has been overwritten.
            return
        position = previous


def _append(buffer: bytearray, data: bytes) -> None:
    """Store an entry after the newest one, wrapping around if needed (`logger.c: clog_alloc_entry`)."""
    padded_size = align_to_8(len(data))
    newest = _read_header(buffer).newest
    position = _BUFFER_HEADER.size
    if newest:
        _, after_newest = _NEIGHBORS.unpack_from(buffer, newest)
        if after_newest + padded_size < len(buffer):
            position = after_newest
    buffer[position : position + len(data)] = data
    _NEIGHBORS.pack_into(buffer, position, newest, position + padded_size)
    _BUFFER_HEADER.pack_into(buffer, 0, len(buffer), position)


def _record_if_newer(newest: dict[int, tuple[int, int]], entry: _StoredEntry) -> bool:
    """Record `entry` in `newest` and return True if it is newer than the last entry from its node.

    Source: `logger.c: dedup_lookup`.
    """
    stamp = entry.time_s, entry.uid
    newest_stamp = newest.get(entry.node_digest)
    if newest_stamp is not None and stamp <= newest_stamp:
        return False
    newest[entry.node_digest] = stamp
    return True


def _encode_c_string(text: str) -> bytes:
    return text.encode()[: _NAME_BYTES_MAX - 1] + b"\0"
