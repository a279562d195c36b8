"""Detection of a pmxcfs that is blocked while its corosync keeps running (`Rule.BLOCKED_PMXCFS`).

On Proxmox VE, every node sends messages every few seconds, because pvestatd and the HA services publish their status
through pmxcfs. If one node stops doing so while the other nodes of the same ring continue, the token is still passing
through that node.
"""

import re
from collections import defaultdict
from collections.abc import Iterator

import msgspec

from totemviz.events.status import Part, State, Status
from totemviz.protocols.corosync.wire import PREFIX_SERVICES, ProcLeave
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, STATUS_GROUP
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import seq_lte
from totemviz.recording.observers.findings import JUST_AFTER_NS, Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

MAX_STATUS_INTERVAL_NS = 15 * SECOND
"""The longest normal time between two status messages of a node. pvestatd and the LRM run every 10 seconds."""

MIN_BLOCK_NS = 25 * SECOND
"""The silence after which pmxcfs counts as blocked, because it has missed two rounds."""

_INITIAL_SYNC_NS = 5 * SECOND
"""How long to ignore a node's messages after its first one in a ring.

During this time, even a failed pmxcfs synchronizes its status group.
"""

_MAX_ROUND_NS = SECOND // 2
"""The maximum interval between a node's status messages within one round."""

PMXCFS_GROUPS = re.compile(f"{DCDB_GROUP}|{STATUS_GROUP}".encode())
"""The names of the process groups of pmxcfs, one of which is in each of its messages."""

_STATUS_TRAFFIC = re.compile(f"{STATUS_GROUP}|/lrm_status|priv/lock/ha_".encode())
_GROUP_LEAVE = PREFIX_SERVICES + ProcLeave.message_id.to_bytes(4, "little")


class _Sender(msgspec.Struct):
    """The messages of one pmxcfs in one ring. All times are Unix times.

    Attributes:
        first_ns: The time of its first message.
        last_seq: The sequence number of its latest message.
        last_ns: The time of its latest message.
        status_ns: The time of its latest status message.
        is_regular: Whether it has sent its status in two consecutive rounds, so that a silence is significant.
    """

    first_ns: int
    last_seq: int
    last_ns: int = 0
    status_ns: int = 0
    is_regular: bool = False
    is_blocked: bool = False


def find_blocked_pmxcfs(traffic: Traffic) -> Iterator[Inference]:
    """Yield a status for the start and the end of each block. A block is dated from the node's last message."""
    rings: defaultdict[RingId, _RingActivity] = defaultdict(_RingActivity)
    for time_ns, message in traffic.iter_multicasts(PMXCFS_GROUPS):
        if message.encapsulated == wire.ORDINARY:
            yield from rings[message.ring_id].read(time_ns, message)
    for ring_id, ring in rings.items():
        stopped_ns = traffic.rings.by_id[ring_id].stopped_ns
        for node, sender in ring.senders.items():
            if sender.is_blocked:  # Without the token, the silence proves nothing.
                token_overdue_ns = max(stopped_ns, sender.last_ns) + 2 * traffic.hold_ns
                yield _report(token_overdue_ns, node, State.UNKNOWN)


def _report(time_ns: int, node: int, state: State) -> Inference:
    return Inference(time_ns, node, Status(Part.PMXCFS, state), Rule.BLOCKED_PMXCFS)


class _RingActivity:
    """Tracks the pmxcfs messages in one ring. `senders` holds the state of each sender, by node ID."""

    def __init__(self) -> None:
        self.senders: dict[int, _Sender] = {}
        self._last_status_ns = 0

    def read(self, time_ns: int, message: wire.Mcast) -> Iterator[Inference]:
        node = message.system_from
        sender = self.senders.setdefault(node, _Sender(first_ns=time_ns, last_seq=message.seq - 1))
        if seq_lte(message.seq, sender.last_seq):
            return  # This is a copy or a retransmission.
        sender.last_seq = message.seq
        sender.last_ns = time_ns
        has_left = _GROUP_LEAVE in message.payload  # corosync announces this when pmxcfs exits.
        if sender.is_blocked:
            sender.is_blocked = False
            yield _report(time_ns, node, State.UNKNOWN if has_left else State.OK)
        if has_left:
            sender.is_regular = False
        elif _STATUS_TRAFFIC.search(message.payload):
            is_new_round = time_ns - sender.status_ns > _MAX_ROUND_NS
            if is_new_round and time_ns - sender.first_ns > _INITIAL_SYNC_NS:
                sender.is_regular = time_ns - sender.status_ns <= MAX_STATUS_INTERVAL_NS
            sender.status_ns = time_ns
            yield from self._check_senders(time_ns)

    def _check_senders(self, now_ns: int) -> Iterator[Inference]:
        """Report the regular senders that have fallen silent. Call this whenever any node sends its status."""
        were_all_silent = now_ns - self._last_status_ns > MAX_STATUS_INTERVAL_NS
        self._last_status_ns = now_ns
        for node, sender in self.senders.items():
            if were_all_silent:  # The capture itself might have been interrupted.
                sender.is_regular = False
            elif sender.is_regular and now_ns - sender.last_ns >= MIN_BLOCK_NS:
                sender.is_regular = False
                sender.is_blocked = True
                yield _report(sender.last_ns + JUST_AFTER_NS, node, State.PMXCFS_BLOCKED)
