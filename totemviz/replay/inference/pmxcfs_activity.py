"""What a capture shows about pmxcfs: the files that it writes, and the periods in which it is blocked.

On Proxmox VE, every node sends messages every few seconds, because pvestatd and the HA services publish their status
through pmxcfs. If one node stops doing so while the other nodes of the same ring continue, the token is still passing
through that node. Its corosync is therefore running, and its pmxcfs is blocked.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from totemviz.corosync.wire import ProcLeave
from totemviz.pmxcfs.wire import DCDB_GROUP, STATUS_GROUP, DcdbMessageType
from totemviz.replay.capture import knet
from totemviz.replay.inference.message_table import MessageTable
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.totem.seq import seq_lte
from totemviz.trace.multicast_dissector import iter_file_changes, iter_service_messages
from totemviz.units import SECOND

MAX_STATUS_INTERVAL_NS = 15 * SECOND
"""The longest normal time between two status messages of a node. pvestatd and the LRM run every 10 seconds."""
MIN_BLOCK_NS = 25 * SECOND
"""The silence after which pmxcfs counts as blocked, because it has missed two rounds."""

_STATUS_TRAFFIC = re.compile(STATUS_GROUP.encode() + rb"|/lrm_status|priv/lock/ha_")
_ROUTINE_PATH = re.compile(r"priv/lock/|ha/(?:manager_status|crm_commands)|nodes/[^/]+/lrm_status|.*\.tmp\.\d+$")
"""The locks, the status files of the HA services, and the temporary files that are renamed when they are complete."""
_REPORTED_OPERATIONS = (DcdbMessageType.WRITE, DcdbMessageType.RENAME)


class CapturedWrite(NamedTuple):
    """A write in a capture: the node with the ID `node` wrote the file `path` at the Unix time `time_ns`.

    The path is relative to /etc/pve.
    """

    time_ns: int
    node: int
    path: str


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
    last_ns: int
    status_ns: int = 0
    is_regular: bool = False
    block: PmxcfsBlockedPeriod | None = None


class PmxcfsObserver:
    """An observer that finds file writes and blocked pmxcfs daemons in a capture. Pass the messages to `scan`.

    Attributes:
        writes: The writes to /etc/pve so far, except those that Proxmox VE makes continuously.
        blocks: The periods so far in which a node's pmxcfs was blocked. The last ones can still grow.
    """

    def __init__(self) -> None:
        self.writes: list[CapturedWrite] = []
        self.blocks: list[PmxcfsBlockedPeriod] = []
        self._rings: dict[RingId, dict[int, _Sender]] = {}
        self._status_ns: dict[RingId, int] = {}
        self._write_messages: set[tuple[RingId, int]] = set()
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
        self._scanned_until_ns = max([self._scanned_until_ns, *messages.times_ns[-1:]])

    def _read_multicast(self, time_ns: int, data: bytes) -> Iterator[PmxcfsBlockedPeriod]:
        message = wire.decode(data)
        if not isinstance(message, wire.Mcast) or message.encapsulated != wire.ORDINARY:
            return
        # A retransmission can be the first copy that reaches the capture.
        if DCDB_GROUP.encode() in data:
            self._record_writes(time_ns, message)
        senders = self._rings.setdefault(message.ring_id, {})
        sender = senders.get(message.system_from)
        if sender is None:
            sender = senders[message.system_from] = _Sender(message, time_ns)
        elif seq_lte(message.seq, sender.last.seq):
            return  # This is a copy or a retransmission.
        sender.last, sender.last_ns = message, time_ns
        if sender.block is not None:
            sender.block.until_ns, sender.block.has_resumed = time_ns, True
            yield sender.block
            sender.block = None
        if _STATUS_TRAFFIC.search(data):
            if time_ns - sender.status_ns > SECOND // 2:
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

    def _record_writes(self, time_ns: int, message: wire.Mcast) -> None:
        if (message.ring_id, message.seq) in self._write_messages:
            return
        for change in iter_file_changes(message):
            path = change.target or change.path
            if change.operation in _REPORTED_OPERATIONS and not _ROUTINE_PATH.match(path):
                self._write_messages.add((message.ring_id, message.seq))
                self.writes.append(CapturedWrite(time_ns, message.system_from, path))
