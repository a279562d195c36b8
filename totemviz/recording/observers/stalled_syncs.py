"""Capture-based detection of a pmxcfs synchronization that is waiting for a member (`Rule.CAPTURED_SYNC`).

The pmxcfs processes replicate their database in the dcdb process group. A round of synchronization begins when one of
them joins or leaves that group. The member with the lowest ID sends a request (SYNC_START), and every member answers
with its STATE. These messages are multicast, so the capture of any member shows who has answered. The leader always
ends a synchronization with UPDATE_COMPLETE, even if it has no updates (`dcdb.c: dcdb_create_and_send_updates`).
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

import msgspec

from totemviz.events.status import State, Status
from totemviz.protocols.corosync.wire import CpgMcast, ProcJoin, ProcLeave, decode_message
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, DfsmMessageType
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.totempg import Reassembler
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.ring_facts import ObservedRing
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.rules import Rule
from totemviz.recording.sync_rounds import MIN_STALL_NS, infer_statuses

_ANY_BYTES = re.compile(b"")
_DCDB_GROUP = DCDB_GROUP.encode()
_DFSM_TYPE_FIELD = slice(0, 2)  # DFSM is the state machine of pmxcfs. Its messages begin with their type.


class _Multicast(msgspec.Struct, gc=False):
    """A multicast, and the Unix time at which it was first captured."""

    time_ns: int
    packet: wire.Mcast


class _GroupMessage(msgspec.Struct, gc=False):
    """A message from `node` to the dcdb group, with its Unix time. `dfsm_type` is None for a join or leave."""

    time_ns: int
    node: int
    dfsm_type: DfsmMessageType | None = None
    is_leave: bool = False


class _Round(msgspec.Struct):
    """One attempt to exchange states. All times are Unix times.

    Attributes:
        members: The IDs of the members of the ring, except for those whose pmxcfs has left the group.
        senders: The members that are known to be in the group, because they have sent something to it.
        answered: The members that have sent the request or their state in time.
        last_answer_ns: The time of the latest timely answer, or the start of the round if there is none.
        late_answers_ns: The times of the answers that came too late.
        is_complete: Whether the synchronization ends with this round.
    """

    start_ns: int
    end_ns: int
    members: set[int]
    senders: set[int]
    answered: set[int] = set()
    last_answer_ns: int = 0
    late_answers_ns: list[int] = []
    is_complete: bool = False

    def add_message(self, message: _GroupMessage) -> None:
        self.senders.add(message.node)
        if message.is_leave:
            self.members.remove(message.node)
            self.senders.remove(message.node)
        elif message.dfsm_type is DfsmMessageType.UPDATE_COMPLETE:
            self.end_ns = min(self.end_ns, message.time_ns)
            self.is_complete = True
        elif message.dfsm_type in (DfsmMessageType.SYNC_START, DfsmMessageType.STATE):
            # In a slow ring, the answers arrive one by one, so each of them extends the deadline.
            if message.time_ns - self.last_answer_ns < MIN_STALL_NS:
                self.answered.add(message.node)
                self.last_answer_ns = message.time_ns
            else:
                self.late_answers_ns.append(message.time_ns)

    def find_suspects(self) -> set[int]:
        """Return the members that might be holding up the round."""
        if self.answered:  # The node with the lowest ID either sent the request or isn't in the group.
            return self.members - self.answered - {min(self.members)}
        # The request is missing. The group member with the lowest ID should have sent it. That member is either the
        # lowest known sender or a node with a lower ID that hasn't sent anything yet.
        lowest_sender = min(self.senders, default=0)
        return {node for node in self.members if node <= lowest_sender}


def find_stalled_syncs(traffic: Traffic, coverage: Coverage) -> Iterator[Inference]:
    """Yield the statuses of the nodes that wait in each stalled round, and of the member that they wait for."""
    if traffic.rings.is_truncated:
        return
    multicasts_by_ring: defaultdict[RingId, dict[int, _Multicast]] = defaultdict(dict)
    for time_ns, packet in traffic.iter_multicasts(_ANY_BYTES):
        multicasts_by_ring[packet.ring_id].setdefault(packet.seq, _Multicast(time_ns, packet))
    for ring_id, ring in traffic.rings.by_id.items():
        if not ring.members:
            continue
        multicasts = multicasts_by_ring[ring_id]
        for sync_round in _read_rounds(ring, multicasts):
            if _has_stalled(sync_round, ring, multicasts, coverage):
                yield from _report(sync_round)


def _read_rounds(ring: ObservedRing, multicasts: dict[int, _Multicast]) -> list[_Round]:
    """Return the rounds in a ring, given its multicasts by sequence number."""
    rounds = []
    # This placeholder collects the senders until the first round begins.
    sync_round = _Round(start_ns=0, end_ns=0, members=set(ring.members), senders=set(), is_complete=True)
    for message in _iter_group_messages(multicasts):
        changes_group = message.dfsm_type is None
        is_new_request = message.dfsm_type is DfsmMessageType.SYNC_START and sync_round.is_complete
        if changes_group or is_new_request:
            now_ns = message.time_ns
            sync_round.end_ns = min(sync_round.end_ns, now_ns)
            members = sync_round.members | {message.node}
            senders = set(sync_round.senders)
            sync_round = _Round(now_ns, ring.stopped_ns, members, senders, last_answer_ns=now_ns)
            rounds.append(sync_round)
        sync_round.add_message(message)
    return rounds


def _iter_group_messages(multicasts: dict[int, _Multicast]) -> Iterator[_GroupMessage]:
    """Yield the messages to the dcdb group, in the order of delivery."""
    reassembler = Reassembler()
    for seq in sorted(multicasts):
        time_ns = multicasts[seq].time_ns
        packet = multicasts[seq].packet
        node = packet.system_from
        with suppress(ValueError):  # The packet is malformed, or resends a message of an old ring.
            for data in reassembler.receive(node, packet.payload):
                _, body = decode_message(data)
                if not isinstance(body, (CpgMcast, ProcJoin, ProcLeave)) or body.group.rstrip(b"\0") != _DCDB_GROUP:
                    continue
                if isinstance(body, CpgMcast):
                    type_number = int.from_bytes(body.payload[_DFSM_TYPE_FIELD], "little")
                    yield _GroupMessage(time_ns, node, DfsmMessageType(type_number))
                else:
                    yield _GroupMessage(time_ns, node, is_leave=isinstance(body, ProcLeave))


def _has_stalled(sync_round: _Round, ring: ObservedRing, multicasts: dict[int, _Multicast], coverage: Coverage) -> bool:
    """Return whether a round lasted for at least `MIN_STALL_NS` while the ring worked and the capture had no gap."""
    # A member that is still requesting a message can't answer, even if its pmxcfs is working.
    sent_later = {seq for seq, multicast in multicasts.items() if multicast.time_ns > sync_round.end_ns}
    requests_ns = [time_ns for seq, time_ns in ring.requested_ns.items() if seq not in sent_later]
    since_ns = max([sync_round.start_ns, *requests_ns])

    gap_starts_ns = [gap.since_ns for gap in coverage.gaps if gap.until_ns > sync_round.start_ns]
    until_ns = min([sync_round.end_ns, *gap_starts_ns])
    return until_ns - since_ns >= MIN_STALL_NS


def _report(sync_round: _Round) -> Iterator[Inference]:
    """Yield the statuses at the start and at the end of a stalled round."""
    resumed_ns = min(sync_round.late_answers_ns, default=sync_round.end_ns)
    is_hang = sync_round.end_ns - resumed_ns < MIN_STALL_NS  # Otherwise, the round also waited for something else.
    statuses = infer_statuses(sync_round.find_suspects(), sync_round.senders, is_hang=is_hang)
    final_state = State.OK if sync_round.is_complete else State.UNKNOWN
    for node, status in statuses.items():
        yield Inference(sync_round.start_ns, node, status, Rule.CAPTURED_SYNC)
        yield Inference(sync_round.end_ns, node, Status(status.part, final_state), Rule.CAPTURED_SYNC)
