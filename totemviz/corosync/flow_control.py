"""When a client may send, and how much the daemon reads of it at a time.

Two things only hold senders up: a sync in progress, and this node's own send queue. A reader that is slow, here or on
another node, never does: what it has not read waits in its connection and costs its own node memory.

Source: ``ipc_glue.c: cs_ipcs_check_for_flow_control``, ``totempg.c: check_q_level``.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

from totemviz.corosync.effects import QueueLevelChanged

if TYPE_CHECKING:
    from totemviz.corosync.daemon import Daemon

RESERVED_SLOTS = 1
SLOT_OVERHEAD = 8 + 16
GROUP_NAME_LENGTH = 1

RECHECK_TIMER = "send_queue_recheck"
"""While the send queue is CRITICAL it is looked at every millisecond (``main.c: corosync_recheck_the_q_level``)."""

RECHECK_MS = 1


class QueueLevel(IntEnum):
    """How full the send queue is."""

    LOW = 0
    GOOD = 1
    HIGH = 2
    CRITICAL = 3


REQUESTS_PER_EVENT = {QueueLevel.LOW: 50, QueueLevel.GOOD: 5, QueueLevel.HIGH: 1, QueueLevel.CRITICAL: 0}
"""Requests the daemon reads when a connection is readable; a fuller queue also lowers the connections' priority in the
main loop (``ipcs.c: _request_q_len_get``).
"""


class FlowControl:
    """The level of the send queue, with the gaps between its bands that keep it from flapping, and who must wait."""

    def __init__(self, core: Daemon, net_mtu: int) -> None:
        self.level = QueueLevel.GOOD
        self.in_sync = True
        self._core = core
        self._slot_size = net_mtu - SLOT_OVERHEAD

    @property
    def senders_wait(self) -> bool:
        """The word in every connection by which the daemon stops its clients."""
        return self.in_sync or self.level is QueueLevel.CRITICAL

    def reserve(self, size: int) -> bool:
        """Set slots aside for a request of ``size`` bytes while it is handled; False if there is no room."""
        slots = (size + GROUP_NAME_LENGTH) // self._slot_size + 1
        has_room = self._core.ring.send_queue_free >= slots
        self.check(slots if has_room else 0)
        return has_room

    def check(self, reserved: int = 0) -> None:
        """Look at the send queue less ``reserved`` slots (``totempg.c: check_q_level``); while CRITICAL, again soon."""
        free, before = self._core.ring.send_queue_free - RESERVED_SLOTS - reserved, self.level
        percent = 100 - free * 100 // self._core.ring.send_queue_size
        if percent >= 75:
            self.level = QueueLevel.CRITICAL
        elif percent < 30:
            self.level = QueueLevel.LOW
        elif 40 < percent < 50:
            self.level = QueueLevel.GOOD
        elif 60 < percent < 70:
            self.level = QueueLevel.HIGH
        if self.level is not before:
            self._core.emit(QueueLevelChanged(self.level.name, percent))
            if self.level is QueueLevel.CRITICAL:
                self._core.set_timer(RECHECK_TIMER, RECHECK_MS)

    def recheck(self) -> None:
        """The timer that runs while the queue is CRITICAL."""
        if self.level is QueueLevel.CRITICAL:
            self.check()
            if self.level is QueueLevel.CRITICAL:
                self._core.set_timer(RECHECK_TIMER, RECHECK_MS)
