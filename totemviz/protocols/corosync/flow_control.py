"""Flow control between corosync and its local clients.

A sender is blocked only by a sync in progress or by its own node's send queue. A slow receiver never blocks a sender,
because unread messages accumulate in memory on the receiver's node.

Source: `ipc_glue.c: cs_ipcs_check_for_flow_control` and `totempg.c: check_q_level`.
"""

from enum import IntEnum

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import QueueLevelChanged

# The send queue consists of slots, each of which holds one packet.
RESERVED_SLOTS = 1
SLOT_OVERHEAD = 8 + 16
"""The bytes of a packet that a request can't use: the totempg header, and a margin that corosync leaves."""
GROUP_NAME_LENGTH = 1
"""The length of `a`, the totempg group name that precedes each message."""

RECHECK_TIMER = "send_queue_recheck"
"""The timer that polls a CRITICAL send queue (`main.c: corosync_recheck_the_q_level`)."""

RECHECK_MS = 1


class QueueLevel(IntEnum):
    """How full corosync's send queue is. At `CRITICAL`, clients can't send.

    The level becomes `LOW` below 30%, `GOOD` between 40% and 50%, `HIGH` between 60% and 70%, and `CRITICAL` from 75%.
    In the gaps between these ranges, the previous level remains.
    """

    LOW = 0
    GOOD = 1
    HIGH = 2
    CRITICAL = 3


REQUESTS_PER_EVENT = {QueueLevel.LOW: 50, QueueLevel.GOOD: 5, QueueLevel.HIGH: 1, QueueLevel.CRITICAL: 0}
"""Number of requests that the daemon reads from a readable connection, by queue level.

A fuller queue also lowers the priority of the connections in the main loop (`ipcs.c: _request_q_len_get`).
"""


class FlowControl:
    """A tracker of how full corosync's send queue is, which decides whether local clients can send.

    Check `blocks_senders` before you accept a request, and then call `reserve` with its size. Call `recheck` when
    `RECHECK_TIMER` expires.

    Args:
        core: The daemon whose send queue is tracked.
        net_mtu: The maximum size of a packet in bytes, which determines the size of a slot in the queue.

    Attributes:
        level: The current `QueueLevel`.
        in_sync: Whether the services are synchronizing after a membership change. The daemon sets it.
    """

    def __init__(self, core: CoreApi, net_mtu: int) -> None:
        self.level = QueueLevel.GOOD
        self.in_sync = True
        self._core = core
        self._slot_size = net_mtu - SLOT_OVERHEAD

    @property
    def blocks_senders(self) -> bool:
        """Whether clients must wait, because a sync is in progress or the queue is CRITICAL."""
        return self.in_sync or self.level is QueueLevel.CRITICAL

    def reserve(self, size: int) -> bool:
        """Return whether the send queue has space for a request of `size` bytes.

        Nothing is added to the queue. If the request fits, `level` is recomputed as if it had been added.
        """
        slots = (size + GROUP_NAME_LENGTH) // self._slot_size + 1
        has_room = self._core.totem.send_queue_free >= slots
        self.update_level(slots if has_room else 0)
        return has_room

    def update_level(self, reserved: int = 0) -> None:
        """Recompute `level` from the send queue, counting `reserved` additional packet slots as used.

        A change emits `QueueLevelChanged`, and a change to CRITICAL also starts `RECHECK_TIMER`. The source is
        `totempg.c: check_q_level`.
        """
        free = self._core.totem.send_queue_free - RESERVED_SLOTS - reserved
        old_level = self.level
        free_percent = free * 100 // self._core.totem.send_queue_size
        percent = 100 - free_percent
        if percent >= 75:
            self.level = QueueLevel.CRITICAL
        elif percent < 30:
            self.level = QueueLevel.LOW
        elif 40 < percent < 50:
            self.level = QueueLevel.GOOD
        elif 60 < percent < 70:
            self.level = QueueLevel.HIGH
        if self.level is not old_level:
            self._core.emit(QueueLevelChanged(self.level.name, percent))
            if self.level is QueueLevel.CRITICAL:
                self._core.set_timer(RECHECK_TIMER, RECHECK_MS)

    def recheck(self) -> None:
        """Handle `RECHECK_TIMER`: if the level is CRITICAL, recompute it, and restart the timer if it stays so."""
        if self.level is QueueLevel.CRITICAL:
            self.update_level()
            if self.level is QueueLevel.CRITICAL:
                self._core.set_timer(RECHECK_TIMER, RECHECK_MS)
