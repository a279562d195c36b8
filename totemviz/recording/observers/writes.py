"""Rule C6: the writes to /etc/pve in a capture, and what becomes of them when the membership changes.

A commit token lists how far each member got in its old ring (`totemsrp.c: memb_state_commit_token_update`). When nodes
rejoin, the pmxcfs with the highest version leads, and sends the entries that differ (`dcdb.c`).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from totemviz.events.message_contents import ContentReader, Purpose
from totemviz.events.multicast_dissector import extract_recovered_message, iter_dcdb_messages, iter_file_changes
from totemviz.events.status import Part, State, Status
from totemviz.formatting import format_count
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, DcdbMessageType, DfsmMessageType, StateMessage
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import seq_lt
from totemviz.recording.observers.ring_facts import ObservedRing
from totemviz.recording.observers.traffic import Inference, Traffic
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


class _Sync(NamedTuple):
    """A synchronization that ended at a Unix time, in which the node `leader` sent at least `updates` entries."""

    time_ns: int
    leader: int
    updates: int


def find_writes(traffic: Traffic) -> Iterator[Inference]:
    """Yield the statuses of the writes and of the synchronizations."""
    observer = _WriteObserver(traffic)
    for time_ns, message in traffic.iter_multicasts(_DCDB_GROUP):
        if message.encapsulated == wire.ORDINARY:
            yield from observer.read(time_ns, message)
        else:
            yield from observer.read_recovered(time_ns, message)
    for ring_id, ring in traffic.rings.by_id.items():
        yield from observer.settle(ring_id, ring)


def _extract_write(time_ns: int, message: wire.Mcast) -> _Write | None:
    for change in iter_file_changes(message):
        path = change.target or change.path
        if change.operation in (DcdbMessageType.WRITE, DcdbMessageType.RENAME) and not _ROUTINE_PATH.match(path):
            return _Write(time_ns, message.system_from, message.seq, escape_controls(path))
    return None


class _WriteObserver:
    def __init__(self, traffic: Traffic) -> None:
        self._rings = traffic.rings
        self._last_seqs: dict[tuple[RingId, int], int] = {}
        self._last_writes: dict[tuple[RingId, int], _Write] = {}
        self._reported_ns: dict[int, int] = {}
        self._recovered: set[tuple[RingId, int]] = set()
        self._updates: Counter[RingId] = Counter()
        self._versions: dict[tuple[RingId, int], int] = {}
        self._first_syncs: dict[RingId, _Sync] = {}
        self._unreplicated: dict[int, _Write] = {}

    def read(self, time_ns: int, message: wire.Mcast) -> Iterator[Inference]:
        """Read an ordinary message."""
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
        ring_id = message.ring_id
        if ring_id in self._first_syncs:
            return
        for content in () if self._rings.predates_capture(ring_id) else ContentReader().read(message):
            if content.purpose is Purpose.SYNC_STATE and content.version >= 0:
                self._versions[ring_id, message.system_from] = content.version
        for body in iter_dcdb_messages(message):
            match body:
                case StateMessage(type=DfsmMessageType.UPDATE):
                    self._updates[ring_id] += 1
                case StateMessage(type=DfsmMessageType.UPDATE_COMPLETE) if self._updates[ring_id]:
                    adopted_ns = time_ns + 1  # The other nodes can adopt the files only after this packet.
                    self._first_syncs[ring_id] = _Sync(adopted_ns, message.system_from, self._updates[ring_id])

    def read_recovered(self, time_ns: int, wrapper: wire.Mcast) -> Iterator[Inference]:
        """Read a message of an old ring that a node resends during recovery."""
        message = extract_recovered_message(wrapper.encode())
        if message is None or (message.ring_id, message.seq) in self._recovered:
            return
        self._recovered.add((message.ring_id, message.seq))
        if write := _extract_write(time_ns, message):
            yield write.report(time_ns + 1, State.WRITE_RECOVERED, (wrapper.system_from,))  # This follows the packet.

    def settle(self, ring_id: RingId, ring: ObservedRing) -> Iterator[Inference]:
        """Yield the statuses that a new ring implies for earlier writes.

        Call this for each ring in order, after `read`.
        """
        for old_ring, survivors in ring.origins.items():
            write = self._find_unreplicated_write(ring, old_ring, survivors)
            if write is not None and self._unreplicated.get(write.node) != write:
                self._unreplicated[write.node] = write
                yield write.report(ring.first_ns, State.WRITE_UNREPLICATED)
        if ring_id in self._first_syncs:
            yield from self._settle_sync(ring_id, ring, self._first_syncs[ring_id])

    def _find_unreplicated_write(self, ring: ObservedRing, old_ring: RingId, survivors: list[int]) -> _Write | None:
        """Return the last write of the only node that left a ring, if no survivor has it."""
        gone = set(self._rings.get_members(old_ring)) - set(survivors)
        if len(gone) != 1 or not ring.forwarded_ns:
            return None
        write = self._last_writes.get((old_ring, gone.pop()))
        if write is None or (old_ring, write.seq) in self._recovered:
            return None
        return write if all(seq_lt(ring.entries[node].aru, write.seq) for node in survivors) else None

    def _settle_sync(self, ring_id: RingId, ring: ObservedRing, sync: _Sync) -> Iterator[Inference]:
        sides = list(ring.origins.values())
        writes = [self._unreplicated.pop(node) for node in ring.members if node in self._unreplicated]
        # The updates don't name their receivers, so these are known only if two sides merge.
        if len(sides) != 2:
            return
        followers, leaders = sorted(sides, key=lambda side: sync.leader in side)
        lost = [write for write in writes if write.node in followers]
        is_overwritten = bool(lost) or len(followers) > len(leaders)
        state = State.TREE_REPLACED if is_overwritten else State.CAUGHT_UP
        # One update is for the root directory, which holds the version.
        files = format_count(max(1, sync.updates - 1), "changed file")
        if lost:
            yield from self._report_missed_writes(ring, leaders, followers)
        for node in followers:
            detail = self._compare_versions(ring_id, sync.leader, node) if is_overwritten else files
            status = Status(Part.REPLICATION, state, peers=(sync.leader,), detail=detail)
            yield Inference(sync.time_ns, node, status, Rule.WRITES)
        for write in writes:
            yield write.report(sync.time_ns, State.WRITE_LOST if write in lost else State.WRITE_RESTORED)

    def _report_missed_writes(self, ring: ObservedRing, writers: list[int], absent: list[int]) -> Iterator[Inference]:
        """Yield a `WRITE_MISSED` status for each writer's last write in its previous ring.

        These writes raised the version of the tree that the synchronization selected.
        """
        for node in writers:
            if write := self._last_writes.get((ring.entries[node].ring_id, node)):
                yield write.report(write.time_ns, State.WRITE_MISSED, tuple(absent))

    def _compare_versions(self, ring_id: RingId, leader: int, node: int) -> str:
        """Return a phrase that compares the leader's version with the node's, or "" unless it is known to be higher."""
        best = self._versions.get((ring_id, leader), 0)
        own = self._versions.get((ring_id, node), best)
        return f"version {best} instead of {own}" if best > own else ""
