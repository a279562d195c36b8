"""The writes to /etc/pve in a capture, and what becomes of them when the membership changes (`Rule.WRITES`).

A commit token lists how far each member got in its old ring (`totemsrp.c: memb_state_commit_token_update`). When nodes
rejoin, the pmxcfs with the highest version becomes the leader and sends the entries that differ (`dcdb.c`).

A node's tree is its replica of /etc/pve. dcdb is the process group in which pmxcfs replicates it.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from totemviz.events.message_contents import ContentReader, Purpose
from totemviz.events.multicast_dissector import extract_recovered_message, iter_dcdb_messages, iter_file_changes
from totemviz.events.status import Part, State, Status
from totemviz.formatting import format_count
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, DcdbMessageType, DfsmMessageType, StateMessage
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import seq_lt
from totemviz.recording.observers.findings import JUST_AFTER_NS, Inference
from totemviz.recording.observers.ring_facts import ObservedRing
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.rules import Rule
from totemviz.sanitize import escape_controls
from totemviz.units import SECOND

REPORT_INTERVAL_NS = SECOND
"""An ordinary write is reported at most this often for each node, because there can be thousands."""

_DCDB_GROUP = re.compile(DCDB_GROUP.encode())
_ROUTINE_PATH = re.compile(r"priv/lock/|ha/(?:manager_status|crm_commands)|nodes/[^/]+/lrm_status|.*\.tmp\.\d+$")
"""The locks, the status files of the HA services, and the temporary files that are renamed when they are complete."""


class _Write(NamedTuple):
    """A change to `path`, which is relative to /etc/pve, in the message `seq` of `node` at a Unix time."""

    time_ns: int
    node: int
    seq: int
    path: str

    def report(self, time_ns: int, state: State, peers: tuple[int, ...] = ()) -> Inference:
        """Return the event that reports the state of this write at a Unix time."""
        return Inference(time_ns, self.node, Status(Part.CLIENT, state, peers=peers, detail=self.path), Rule.WRITES)


class _Sync(msgspec.Struct):
    """The first synchronization of pmxcfs in a ring that copied any entries.

    Attributes:
        versions: The version of each node's tree before the synchronization, by node ID.
        update_count: The number of entries that the leader is known to have sent.
        leader: The ID of the node that sent them, or None until the synchronization is complete.
        end_ns: The Unix time at which the other nodes adopted the entries.
    """

    versions: dict[int, int] = {}
    update_count: int = 0
    leader: int | None = None
    end_ns: int = 0

    def read_versions(self, message: wire.Mcast) -> None:
        for content in ContentReader().read(message):
            is_version_known = content.version >= 0
            if content.purpose is Purpose.SYNC_STATE and is_version_known:
                self.versions[message.system_from] = content.version

    def read_updates(self, time_ns: int, message: wire.Mcast) -> None:
        for body in iter_dcdb_messages(message):
            match body:
                case StateMessage(type=DfsmMessageType.SYNC_START):
                    self.update_count = 0  # The end of an earlier synchronization might not have been readable.
                case StateMessage(type=DfsmMessageType.UPDATE):
                    self.update_count += 1
                case StateMessage(type=DfsmMessageType.UPDATE_COMPLETE) if self.update_count:
                    self.leader = message.system_from
                    self.end_ns = time_ns + JUST_AFTER_NS  # The other nodes can adopt the files only after this packet.

    def describe_updates(self) -> str:
        """Return a phrase such as "2 changed files". One update is for the root directory, which holds the version."""
        return format_count(max(1, self.update_count - 1), "changed file")

    def compare_versions(self, leader: int, node: int) -> str:
        """Return a phrase that compares the leader's version with the node's, or "" unless it is known to be higher."""
        leader_version = self.versions.get(leader, 0)
        node_version = self.versions.get(node, leader_version)
        return f"version {leader_version} instead of {node_version}" if leader_version > node_version else ""


def find_writes(traffic: Traffic) -> Iterator[Inference]:
    """Yield the statuses of the writes and of the synchronizations."""
    observer = _WriteObserver(traffic)
    for time_ns, message in traffic.iter_multicasts(_DCDB_GROUP):
        if message.encapsulated == wire.ORDINARY:
            yield from observer.read_ordinary(time_ns, message)
        else:
            yield from observer.read_recovered(time_ns, message)
    for ring_id, ring in traffic.rings.by_id.items():
        yield from observer.report_unreplicated_writes(ring)
        yield from observer.report_sync(ring_id, ring)


def _extract_write(time_ns: int, message: wire.Mcast) -> _Write | None:
    """Return a message's first write or rename of a nonroutine file, or None if there is none."""
    for change in iter_file_changes(message):
        path = change.target or change.path
        if change.operation in (DcdbMessageType.WRITE, DcdbMessageType.RENAME) and not _ROUTINE_PATH.match(path):
            return _Write(time_ns, message.system_from, message.seq, escape_controls(path))
    return None


class _WriteObserver:
    """Tracks writes. Pass it all messages, and then call the two `report` methods for each ring in order."""

    def __init__(self, traffic: Traffic) -> None:
        self._rings = traffic.rings
        self._last_seqs: dict[tuple[RingId, int], int] = {}
        """The sequence number of the latest message, by (ring, sender)."""
        self._last_writes: dict[tuple[RingId, int], _Write] = {}
        """The latest write, by (ring, sender)."""
        self._reported_ns: dict[int, int] = {}
        """The time of the last reported write, by node ID."""
        self._recovered: set[tuple[RingId, int]] = set()
        """The (old ring, sequence number) of each message that was resent during a recovery."""
        self._unreplicated: dict[int, _Write] = {}
        """The write that no other node received, for each node that hasn't synchronized since it left."""
        self._syncs: defaultdict[RingId, _Sync] = defaultdict(_Sync)

    def read_ordinary(self, time_ns: int, message: wire.Mcast) -> Iterator[Inference]:
        """Read a message that belongs to the ring in which it is sent."""
        key = (message.ring_id, message.system_from)
        if key in self._last_seqs and not seq_lt(self._last_seqs[key], message.seq):
            return  # This is a copy or a retransmission.
        self._last_seqs[key] = message.seq
        write = _extract_write(time_ns, message)
        if write is None:
            self._read_sync(time_ns, message)
            return
        self._last_writes[key] = write
        if time_ns - self._reported_ns.get(write.node, 0) >= REPORT_INTERVAL_NS:
            self._reported_ns[write.node] = time_ns
            yield write.report(time_ns, State.FILE_WRITTEN)

    def _read_sync(self, time_ns: int, message: wire.Mcast) -> None:
        sync = self._syncs[message.ring_id]
        if sync.leader is not None:  # The synchronization is already complete.
            return
        if not self._rings.predates_capture(message.ring_id):
            sync.read_versions(message)
        sync.read_updates(time_ns, message)

    def read_recovered(self, time_ns: int, wrapper: wire.Mcast) -> Iterator[Inference]:
        """Read a message of an old ring that a node resends during recovery."""
        message = extract_recovered_message(wrapper.encode())
        if message is None or (message.ring_id, message.seq) in self._recovered:
            return
        self._recovered.add((message.ring_id, message.seq))
        if write := _extract_write(time_ns, message):
            yield write.report(time_ns + JUST_AFTER_NS, State.WRITE_RECOVERED, peers=(wrapper.system_from,))

    def report_unreplicated_writes(self, ring: ObservedRing) -> Iterator[Inference]:
        """Yield a status for each write that a new ring lacks because its sender has left."""
        for old_ring, survivors in ring.origins.items():
            write = self._find_unreplicated_write(ring, old_ring, survivors)
            if write is not None and self._unreplicated.get(write.node) != write:
                self._unreplicated[write.node] = write
                yield write.report(ring.first_ns, State.WRITE_UNREPLICATED)

    def _find_unreplicated_write(self, ring: ObservedRing, old_ring: RingId, survivors: list[int]) -> _Write | None:
        """Return the last write of the only node that left a ring, if no survivor has it."""
        departed = set(self._rings.get_members(old_ring)) - set(survivors)
        if len(departed) != 1 or not ring.forwarded_ns:
            return None
        write = self._last_writes.get((old_ring, departed.pop()))
        if write is None or (old_ring, write.seq) in self._recovered:
            return None
        is_missing_everywhere = all(seq_lt(ring.entries[node].aru, write.seq) for node in survivors)
        return write if is_missing_everywhere else None

    def report_sync(self, ring_id: RingId, ring: ObservedRing) -> Iterator[Inference]:
        """Yield the statuses of the nodes that copied the leader's files, and the fate of each unreplicated write."""
        sync = self._syncs[ring_id]
        leader = sync.leader
        if leader is None:
            return
        unreplicated_writes = [self._unreplicated.pop(node) for node in ring.members if node in self._unreplicated]
        partitions = list(ring.origins.values())
        # The updates don't name their receivers, so the receivers are known only if exactly two partitions merge.
        if len(partitions) != 2:
            return
        followers, leader_partition = partitions
        if leader in followers:
            followers, leader_partition = leader_partition, followers

        lost_writes = [write for write in unreplicated_writes if write.node in followers]
        if lost_writes:
            yield from self._report_missed_writes(ring, leader_partition, followers)
        is_majority_overruled = len(followers) > len(leader_partition)
        for node in followers:
            if lost_writes or is_majority_overruled:
                state = State.TREE_REPLACED
                detail = sync.compare_versions(leader, node)
            else:
                state = State.CAUGHT_UP
                detail = sync.describe_updates()
            status = Status(Part.REPLICATION, state, peers=(leader,), detail=detail)
            yield Inference(sync.end_ns, node, status, Rule.WRITES)
        for write in unreplicated_writes:
            yield write.report(sync.end_ns, State.WRITE_LOST if write in lost_writes else State.WRITE_RESTORED)

    def _report_missed_writes(self, ring: ObservedRing, writers: list[int], absent: list[int]) -> Iterator[Inference]:
        """Yield a `WRITE_MISSED` status for each writer's last write in its previous ring.

        These writes raised the version of the tree that the synchronization selected.
        """
        for node in writers:
            if write := self._last_writes.get((ring.entries[node].ring_id, node)):
                yield write.report(write.time_ns, State.WRITE_MISSED, tuple(absent))
