"""What a capture shows about pmxcfs: its writes, its synchronizations, and the periods in which it is blocked.

On Proxmox VE, every node sends messages every few seconds, because pvestatd and the HA services publish their status
through pmxcfs. If one node stops doing so while the other nodes of the same ring continue, the token is still passing
through that node. Its corosync is therefore running, and its pmxcfs is blocked.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import NamedTuple

import msgspec

from totemviz.corosync.wire import PREFIX_SERVICES, CpgMcast, ProcJoin, ProcLeave
from totemviz.pmxcfs.tree_entry import TreeEntry
from totemviz.pmxcfs.wire import (
    DCDB_GROUP,
    STATUS_GROUP,
    DcdbMessageType,
    DfsmMessageType,
    StateMessage,
    decode_inode_update,
)
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.totem.seq import seq_lte
from totemviz.totem.totempg import decode_packet
from totemviz.trace.events import PmxcfsGroupChanged
from totemviz.trace.multicast_dissector import iter_dcdb_messages, iter_file_changes, iter_service_messages
from totemviz.units import SECOND

MAX_STATUS_INTERVAL_NS = 15 * SECOND
"""The longest normal time between two status messages of a node. pvestatd and the LRM run every 10 seconds."""
MIN_BLOCK_NS = 25 * SECOND
"""The silence after which pmxcfs counts as blocked, because it has missed two rounds."""
MIN_ABSENCE_NS = 5 * SECOND
"""pmxcfs leaves its group for less than this time when it restarts or resynchronizes, or before corosync stops."""

_DCDB_GROUP_BYTES, _STATUS_GROUP_BYTES = DCDB_GROUP.encode(), STATUS_GROUP.encode()
_LEAVE_PREFIX = PREFIX_SERVICES + ProcLeave.message_id.to_bytes(4, "little")
_STATUS_TRAFFIC = re.compile(_STATUS_GROUP_BYTES + rb"|/lrm_status|priv/lock/ha_")
_ROUTINE_PATH = re.compile(r"priv/lock/|ha/(?:manager_status|crm_commands)|nodes/[^/]+/lrm_status|.*\.tmp\.\d+$")
"""The locks, the status files of the HA services, and the temporary files that are renamed when they are complete."""
_REPORTED_OPERATIONS = (DcdbMessageType.WRITE, DcdbMessageType.RENAME, DcdbMessageType.DELETE)
_ROUTINE_NAME = re.compile(r"(?:manager_status|crm_commands|lrm_status|.*\.tmp\.\d+)$")


def has_pmxcfs_traffic(messages: MessageTable) -> bool:
    """Return whether any message names one of pmxcfs's process groups."""
    return any(_DCDB_GROUP_BYTES in data or _STATUS_GROUP_BYTES in data for data in messages.data)


class CapturedWrite(msgspec.Struct):
    """A change to a file in a capture, and what became of it if its ring ended before every node had received it.

    Attributes:
        time_ns: The Unix time of the first copy in the capture.
        node: The ID of the node that made the change.
        path: The path, relative to /etc/pve. For a rename, it is the new path.
        operation: A write, a rename, or a deletion.
        seq: The sequence number of the message.
        is_original: Whether the capture has the original message, and not only a copy from the recovery.
        survivors: The members of the old ring that formed the next ring, if any of them lacked the message.
        missed_by: Those survivors that lacked it, according to the commit token.
        settled_ns: The Unix time of that commit token, or of the copy that was resent during the recovery.
        resent_by: The ID of the node that resent the message during the recovery, or 0.
    """

    time_ns: int
    node: int
    path: str
    operation: DcdbMessageType
    seq: int
    is_original: bool
    survivors: tuple[int, ...] = ()
    missed_by: tuple[int, ...] = ()
    settled_ns: int = 0
    resent_by: int = 0

    @property
    def is_lost(self) -> bool:
        """Whether the next ring formed without the writer, and none of its members had the message."""
        return bool(self.missed_by) and self.missed_by == self.survivors and not self.resent_by


class CapturedSync(NamedTuple):
    """A synchronization of pmxcfs in which the leader sent updates.

    Attributes:
        time_ns: The Unix time of the last update.
        leader: The ID of the node whose files the other nodes copied.
        updates: The number of updated entries, or None if large messages hide some of them.
        names: The names of the updated files, without their directories and without the status files of HA.
    """

    time_ns: int
    leader: int
    updates: int | None
    names: tuple[str, ...]


class PmxcfsBlockedPeriod(msgspec.Struct):
    """A period in which a node passed the token but its pmxcfs sent nothing. The times are Unix times.

    Attributes:
        node: The node ID.
        since_ns: The time of the node's last message.
        until_ns: The time of its next message, or else the last time at which the ring is known to have worked.
        has_resumed: Whether pmxcfs sent messages again.
    """

    node: int
    since_ns: int
    until_ns: int
    has_resumed: bool = False


class _Sender(msgspec.Struct):
    """The messages of one node in one ring. `is_regular` is true once it has sent status messages twice in a row."""

    last: wire.Mcast
    first_ns: int
    last_ns: int
    status_ns: int = 0
    is_regular: bool = False
    block: PmxcfsBlockedPeriod | None = None


class PmxcfsObserver:
    """An observer that finds file writes and blocked pmxcfs daemons in a capture. Pass the messages to `scan`.

    Attributes:
        writes: The writes to /etc/pve so far, except those that Proxmox VE makes continuously.
        syncs: The synchronizations so far in which the leader sent updates.
        blocks: The periods so far in which a node's pmxcfs was blocked. The last ones can still grow.
    """

    def __init__(self) -> None:
        self.writes: list[CapturedWrite] = []
        self.syncs: list[CapturedSync] = []
        self.blocks: list[PmxcfsBlockedPeriod] = []
        self._group_changes: list[tuple[int, int, PmxcfsGroupChanged]] = []
        self._outside_group: set[int] = set()
        self._recent_leaves_ns: dict[int, int] = {}
        """The time of each leave message that isn't reported, because pmxcfs might return or corosync might stop."""
        self._rings: defaultdict[RingId, dict[int, _Sender]] = defaultdict(dict)
        self._status_ns: dict[RingId, int] = {}
        self._writes_by_ring: defaultdict[RingId, dict[int, list[CapturedWrite]]] = defaultdict(dict)
        self._final_arus: dict[RingId, tuple[int, dict[int, int]]] = {}
        """For each ring that has ended, the time of the next commit token and the aru of each survivor."""
        self._updates: dict[int, TreeEntry] = {}
        self._has_all_updates = True
        self._scanned_until_ns = 0

    def scan(self, messages: MessageTable) -> Iterator[PmxcfsBlockedPeriod]:
        """Read the messages that are newer than those of the last scan, and update `writes` and `blocks`.

        Nothing happens until the result is iterated.

        Yields:
            Each period in which a pmxcfs was blocked, once when it is detected and again when it ends.
        """
        previous = b""
        for time_ns, data in zip(messages.times_ns, messages.data, strict=True):
            # Most messages are tokens, and the copies of a multicast are usually consecutive.
            if data[3] == wire.MCAST and data[0] != knet.VERSION and data != previous:
                previous = data
                if time_ns > self._scanned_until_ns:
                    yield from self._read_multicast(time_ns, data)
            elif data[3] == wire.COMMIT_TOKEN and data[0] != knet.VERSION and time_ns > self._scanned_until_ns:
                self._read_commit_token(time_ns, data)
            elif self._recent_leaves_ns and data[0] != knet.VERSION:
                if data[3] == wire.ORF_TOKEN:
                    self._confirm_leaves(time_ns)
                elif data[3] == wire.JOIN and isinstance(join := wire.decode(data), wire.Join) and join.is_leave:
                    self._recent_leaves_ns.pop(join.system_from, None)
        self._scanned_until_ns = max([self._scanned_until_ns, *messages.times_ns[-1:]])

    def list_blocked_after(self, time_ns: int) -> tuple[int, ...]:
        """Return the IDs of the nodes whose pmxcfs is blocked at a Unix time, and also misses its next status."""
        due_ns = time_ns + MAX_STATUS_INTERVAL_NS
        return tuple(block.node for block in self.blocks if block.since_ns < time_ns and due_ns < block.until_ns)

    def pop_group_changes(self) -> list[tuple[int, int, PmxcfsGroupChanged]]:
        """Return and forget the (Unix time, node, body) of each time that a pmxcfs left its group or returned to it."""
        changes, self._group_changes = self._group_changes, []
        return changes

    def _read_multicast(self, time_ns: int, data: bytes) -> Iterator[PmxcfsBlockedPeriod]:
        message = wire.decode(data)
        if not isinstance(message, wire.Mcast):
            return
        if message.encapsulated != wire.ORDINARY:
            with suppress(wire.WireError):
                if isinstance(original := wire.decode(message.payload), wire.Mcast):
                    self._record_writes(time_ns, original, resent_by=message.system_from)
            return
        # A retransmission can be the first copy that reaches the capture.
        is_for_dcdb = _DCDB_GROUP_BYTES in data
        if is_for_dcdb:
            self._record_writes(time_ns, message)
        senders = self._rings[message.ring_id]
        sender = senders.get(message.system_from)
        if sender is None:
            sender = senders[message.system_from] = _Sender(message, time_ns, time_ns)
        elif seq_lte(message.seq, sender.last.seq):
            return  # This is a copy or a retransmission.
        sender.last, sender.last_ns = message, time_ns
        if is_for_dcdb:
            self._record_updates(time_ns, message)
            self._record_group_changes(time_ns, message)
        if sender.block is not None:
            sender.block.until_ns, sender.block.has_resumed = time_ns, True
            yield sender.block
            sender.block = None
        if _STATUS_TRAFFIC.search(data):
            # Even a pmxcfs that has failed takes part in the synchronization of the status group in a new ring.
            if time_ns - sender.status_ns > SECOND // 2 and time_ns - sender.first_ns > MIN_ABSENCE_NS:
                sender.is_regular = time_ns - sender.status_ns <= MAX_STATUS_INTERVAL_NS
            sender.status_ns = time_ns
            yield from self._check_other_senders(time_ns, message.ring_id, sender)

    def _check_other_senders(self, time_ns: int, ring_id: RingId, active: _Sender) -> Iterator[PmxcfsBlockedPeriod]:
        """Extend or begin the blocks of the nodes that are silent while another node sends its status."""
        was_ring_quiet = time_ns - self._status_ns.get(ring_id, time_ns) > MAX_STATUS_INTERVAL_NS
        self._status_ns[ring_id] = time_ns
        for node, sender in self._rings[ring_id].items():
            if sender.block is not None:
                sender.block.until_ns = time_ns
            elif was_ring_quiet and sender is not active:  # The capture might have a gap.
                sender.is_regular = False
            elif sender.is_regular and time_ns - sender.last_ns >= MIN_BLOCK_NS:
                sender.is_regular = False
                # When pmxcfs exits, corosync announces that it has left its groups.
                if not any(isinstance(body, ProcLeave) for body in iter_service_messages(sender.last)):
                    sender.block = PmxcfsBlockedPeriod(node, sender.last_ns, time_ns)
                    self.blocks.append(sender.block)
                    yield sender.block

    def _record_writes(self, time_ns: int, message: wire.Mcast, resent_by: int = 0) -> None:
        known = self._writes_by_ring[message.ring_id]
        for change in iter_file_changes(message) if message.seq not in known else ():
            path = change.target or change.path
            if change.operation in _REPORTED_OPERATIONS and not _ROUTINE_PATH.match(path):
                write = CapturedWrite(time_ns, message.system_from, path, change.operation, message.seq, not resent_by)
                known.setdefault(message.seq, []).append(write)
                self.writes.append(write)
        for write in known.get(message.seq, ()) if resent_by else ():
            if not write.resent_by:
                self._note_who_missed(write, message.ring_id)
                write.resent_by, write.settled_ns = resent_by, time_ns
            # A node can have messages above its aru, and resends all of them.
            write.missed_by = tuple(node for node in write.missed_by if node != resent_by)

    def _read_commit_token(self, time_ns: int, data: bytes) -> None:
        """Note which messages of their old rings the members lack. If a ring splits, its largest part counts."""
        token = wire.decode(data)
        if not isinstance(token, wire.CommitToken) or wire.EMPTY_ENTRY in token.entries:
            return
        self._recent_leaves_ns = {node: ns for node, ns in self._recent_leaves_ns.items() if node in token.addr}
        for ring_id in dict.fromkeys(entry.ring_id for entry in token.entries):
            members = zip(token.addr, token.entries, strict=False)
            arus = {node: entry.aru for node, entry in members if entry.ring_id == ring_id}
            if len(arus) > len(self._final_arus.get(ring_id, (0, {}))[1]):
                self._final_arus[ring_id] = time_ns, arus
                for write in chain(*self._writes_by_ring[ring_id].values()):
                    self._note_who_missed(write, ring_id)

    def _note_who_missed(self, write: CapturedWrite, ring_id: RingId) -> None:
        write.settled_ns, arus = self._final_arus.get(ring_id, (0, {}))
        write.missed_by = tuple(node for node, aru in arus.items() if not seq_lte(write.seq, aru))
        write.survivors = tuple(arus) if write.missed_by else ()

    def _record_group_changes(self, time_ns: int, message: wire.Mcast) -> None:
        """Note a leave message of pmxcfs, or its return. Any message to the group implies a join."""
        node = message.system_from
        is_outside = node in self._outside_group or node in self._recent_leaves_ns
        for body in iter_service_messages(message) if is_outside or _LEAVE_PREFIX in message.payload else ():
            if not isinstance(body, ProcLeave | ProcJoin | CpgMcast) or body.group.rstrip(b"\0") != _DCDB_GROUP_BYTES:
                continue
            if isinstance(body, ProcLeave):
                self._recent_leaves_ns[node] = time_ns
                continue
            self._recent_leaves_ns.pop(node, None)
            if node in self._outside_group:
                self._outside_group.remove(node)
                self._group_changes.append((time_ns, node, PmxcfsGroupChanged(is_member=True)))

    def _confirm_leaves(self, token_ns: int) -> None:
        """Report each pmxcfs that is still outside its group when a token shows that the ring has kept working."""
        for node, left_ns in [*self._recent_leaves_ns.items()]:
            if MIN_ABSENCE_NS <= token_ns - left_ns <= MIN_BLOCK_NS:
                self._group_changes.append((left_ns, node, PmxcfsGroupChanged(is_member=False)))
                self._outside_group.add(node)
                del self._recent_leaves_ns[node]

    def _record_updates(self, time_ns: int, message: wire.Mcast) -> None:
        for body in iter_dcdb_messages(message):
            kind = body.type if isinstance(body, StateMessage) else None
            if kind == DfsmMessageType.SYNC_START:
                self._updates, self._has_all_updates = {}, True
            elif kind == DfsmMessageType.UPDATE:
                with suppress(ValueError):
                    entry = decode_inode_update(body.payload)
                    self._updates[entry.inode] = entry
            elif kind == DfsmMessageType.UPDATE_COMPLETE and self._updates:
                files = (entry.name for entry in self._updates.values() if not entry.is_directory)
                names = tuple(name for name in files if not _ROUTINE_NAME.match(name))
                count = len(self._updates) if self._has_all_updates else None
                self.syncs.append(CapturedSync(time_ns, message.system_from, count, names))
        with suppress(ValueError):
            self._has_all_updates &= not decode_packet(message.system_from, message.payload).fragmented
