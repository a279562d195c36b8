"""Rule C8 detects in captures that a pmxcfs synchronization is waiting for a member.

The states are multicast, so the capture of any member shows which members have sent their state. The leader always ends
a synchronization with UPDATE_COMPLETE, even if it has no updates (`dcdb.c: dcdb_create_and_send_updates`).
"""

from __future__ import annotations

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
from totemviz.recording.observers.ring_facts import ObservedRing
from totemviz.recording.observers.traffic import Inference, Traffic
from totemviz.recording.rules import Rule
from totemviz.recording.sync_rounds import MIN_STALL_NS, infer_statuses

_ANY_BYTES = re.compile(b"")
_DCDB_GROUP = DCDB_GROUP.encode()
_ANSWERS = (DfsmMessageType.SYNC_START, DfsmMessageType.STATE)

_Packets = dict[int, tuple[int, wire.Mcast]]
"""The multicasts of a ring with their Unix times, by sequence number."""
_GroupMessage = CpgMcast | ProcJoin | ProcLeave


class _Round(msgspec.Struct):
    """One attempt to exchange the states, between two Unix times.

    Attributes:
        members: The IDs of the members of the ring, except for those whose pmxcfs has left the group.
        senders: The members that are known to be in the group, because they have sent something to it.
        answered: The members that have taken part in the round in time.
        late_answers_ns: The times of the answers that came too late.
        afterward: `OK` if the synchronization ends with this round, or else `UNKNOWN`.
    """

    start_ns: int
    end_ns: int
    members: set[int]
    senders: set[int]
    answered: set[int] = set()
    late_answers_ns: list[int] = []
    afterward: State = State.UNKNOWN


def find_stalled_syncs(traffic: Traffic, coverage: Coverage) -> Iterator[Inference]:
    """Yield the statuses of the nodes that wait in each stalled round, and of the member that they wait for."""
    packets: defaultdict[RingId, _Packets] = defaultdict(dict)
    for time_ns, message in traffic.iter_multicasts(_ANY_BYTES):
        packets[message.ring_id].setdefault(message.seq, (time_ns, message))
    for ring_id, ring in traffic.rings.by_id.items():
        if traffic.rings.is_truncated or not ring.members:
            continue
        for attempt in _read_rounds(ring, packets[ring_id]):
            if _has_stalled(attempt, ring, packets[ring_id], coverage):
                yield from _report(attempt)


def _has_stalled(attempt: _Round, ring: ObservedRing, packets: _Packets, coverage: Coverage) -> bool:
    sent_later = {seq for seq, (time_ns, _) in packets.items() if time_ns > attempt.end_ns}
    requests_ns = [time_ns for seq, time_ns in ring.requested_ns.items() if seq not in sent_later]
    # A member that is still requesting a message can't answer, even if its pmxcfs is working.
    since_ns = max([attempt.start_ns, *requests_ns])
    gaps_ns = [gap.since_ns for gap in coverage.gaps if gap.until_ns > attempt.start_ns]
    return min([attempt.end_ns, *gaps_ns]) - since_ns >= MIN_STALL_NS


def _report(attempt: _Round) -> Iterator[Inference]:
    resumed_ns = min(attempt.late_answers_ns, default=attempt.end_ns)
    is_hang = attempt.end_ns - resumed_ns < MIN_STALL_NS  # Otherwise, the round also waited for something else.
    for node, status in infer_statuses(_find_suspects(attempt), attempt.senders, is_hang=is_hang).items():
        yield Inference(attempt.start_ns, node, status, Rule.CAPTURED_SYNC)
        yield Inference(attempt.end_ns, node, Status(status.part, attempt.afterward), Rule.CAPTURED_SYNC)


def _find_suspects(attempt: _Round) -> set[int]:
    """Return the members that might be holding up a round."""
    if attempt.answered:  # The node with the lowest ID either sent the request or isn't in the group.
        return attempt.members - attempt.answered - {min(attempt.members)}
    # The group member with the lowest ID must send the request. A silent node might not be running pmxcfs, so it is
    # unknown which node that is.
    lowest_sender = min(attempt.senders, default=0)
    return {node for node in attempt.members if node <= lowest_sender}


def _read_rounds(ring: ObservedRing, packets: _Packets) -> list[_Round]:
    rounds = []
    progress_ns = 0
    current = _Round(0, 0, set(ring.members), set(), afterward=State.OK)
    for time_ns, node, kind in _iter_group_messages(packets):
        is_new_request = kind is DfsmMessageType.SYNC_START and current.afterward is State.OK
        if kind in (ProcJoin, ProcLeave) or is_new_request:
            current.end_ns = min(current.end_ns, time_ns)
            current = _Round(time_ns, ring.stopped_ns, {*current.members, node}, set(current.senders))
            rounds.append(current)
            progress_ns = time_ns
        current.senders.add(node)
        if kind is ProcLeave:
            current.members.remove(node)
            current.senders.remove(node)
        elif kind is DfsmMessageType.UPDATE_COMPLETE:
            current.end_ns = min(current.end_ns, time_ns)
            current.afterward = State.OK
        elif kind in _ANSWERS and time_ns - progress_ns < MIN_STALL_NS:  # In a slow ring, answers trickle in.
            current.answered.add(node)
            progress_ns = time_ns
        elif kind in _ANSWERS:
            current.late_answers_ns.append(time_ns)
    return rounds


def _iter_group_messages(packets: _Packets) -> Iterator[tuple[int, int, type | DfsmMessageType]]:
    """Yield the (Unix time, sender, type) of each message to the dcdb group, in the order of delivery."""
    reassembler = Reassembler()
    for seq in sorted(packets):
        time_ns, packet = packets[seq]
        with suppress(ValueError):  # The packet is malformed, or resends a message of an old ring.
            for data in reassembler.receive(packet.system_from, packet.payload):
                _, message = decode_message(data)
                if isinstance(message, _GroupMessage) and message.group.rstrip(b"\0") == _DCDB_GROUP:
                    yield time_ns, packet.system_from, _read_type(message)


def _read_type(message: _GroupMessage) -> type | DfsmMessageType:
    if isinstance(message, CpgMcast):
        return DfsmMessageType(int.from_bytes(message.payload[:2], "little"))
    return type(message)
