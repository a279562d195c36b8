"""Flow control between corosync and its local clients.

A sender is blocked only by a sync in progress or by its own node's send queue. A slow receiver never blocks a sender,
because unread messages accumulate in memory on the receiver's node.

Source: `ipc_glue.c: cs_ipcs_check_for_flow_control` and `totempg.c: check_q_level`.
"""

from __future__ import annotations

from enum import IntEnum

from totemviz.corosync.core_api import CoreApi
from totemviz.corosync.effects import QueueLevelChanged

RESERVED_SLOTS = 1
SLOT_OVERHEAD = 8 + 16
GROUP_NAME_LENGTH = 1

RECHECK_TIMER = "send_queue_recheck"
"""The timer that polls a CRITICAL send queue (`main.c: corosync_recheck_the_q_level`)."""

RECHECK_MS = 1


class QueueLevel(IntEnum):
    """The fill level of the send queue."""

    LOW = 0
    GOOD = 1
    HIGH = 2
    CRITICAL = 3


REQUESTS_PER_EVENT = {QueueLevel.LOW: 50, QueueLevel.GOOD: 5, QueueLevel.HIGH: 1, QueueLevel.CRITICAL: 0}
"""Number of requests that the daemon reads from a readable connection, by queue level.

A fuller queue also lowers the priority of the connections in the main loop (`ipcs.c: _request_q_len_get`).
"""


class FlowControl:
    """A tracker of the send queue's level that decides whether clients can send.

    There are gaps between the ranges of the levels, so that the level doesn't flap.

    `net_mtu` is the maximum size of a packet in bytes, which determines the size of a slot in the queue.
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
        """Return whether the send queue has space for a request of `size` bytes, and update the queue level for it."""
        slots = (size + GROUP_NAME_LENGTH) // self._slot_size + 1
        has_room = self._core.ring.send_queue_free >= slots
        self.update_level(slots if has_room else 0)
        return has_room

    def update_level(self, reserved: int = 0) -> None:
        """Recompute the queue level, counting `reserved` slots as used (`totempg.c: check_q_level`).

        When the level becomes CRITICAL, start the recheck timer.
        """
        free, old_level = self._core.ring.send_queue_free - RESERVED_SLOTS - reserved, self.level
        percent = 100 - free * 100 // self._core.ring.send_queue_size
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
        """Handle the recheck timer, and restart it if the queue is still CRITICAL."""
        if self.level is QueueLevel.CRITICAL:
            self.update_level()
            if self.level is QueueLevel.CRITICAL:
                self._core.set_timer(RECHECK_TIMER, RECHECK_MS)
