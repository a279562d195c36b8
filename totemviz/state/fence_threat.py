"""Detection of nodes that their watchdog is about to fence, and of the cause."""

from __future__ import annotations

from enum import StrEnum

from totemviz.state.node import NodeSnapshot
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.watchdog_countdown import get_watchdog_countdown, is_waiting_for_hung_disk
from totemviz.units import SECOND

URGENT_NS = 50 * SECOND
"""A closer fence is a threat, whatever the cause. A renewal that a new membership delayed is over by then."""


class FenceCause(StrEnum):
    """The reason why a node has stopped updating its watchdog and is going to be fenced.

    Attributes:
        EXPIRED: The watchdog has already expired, so the reset can't be prevented.
        HUNG_DISK: pmxcfs or corosync waits for a disk that doesn't respond.
        SLOW_DISK: pmxcfs or corosync waits for a disk that responds slowly.
        PAUSED: pmxcfs or corosync is paused.
        NO_QUORUM: The node has no quorum.
        NO_COROSYNC: corosync isn't running.
        NO_MEMBERSHIP: corosync is still forming a membership.
        UNKNOWN: None of the other causes applies.
    """

    EXPIRED = "expired"
    HUNG_DISK = "hung_disk"
    SLOW_DISK = "slow_disk"
    PAUSED = "paused"
    NO_QUORUM = "no_quorum"
    NO_COROSYNC = "no_corosync"
    NO_MEMBERSHIP = "no_membership"
    UNKNOWN = "unknown"


def find_fence_threat(node: NodeSnapshot, now_ns: int) -> tuple[int, FenceCause] | None:
    """Return (nanoseconds until the watchdog fences the node, cause), or None if fencing isn't a threat.

    Fencing is a threat if the watchdog is counting down at the virtual time `now_ns`, and the reset is less than
    `URGENT_NS` away, the node has no quorum, or its pmxcfs waits for a hung disk.
    """
    countdown = get_watchdog_countdown(node, now_ns)
    if countdown is None:
        return None
    lacks_quorum = node.quorate is False and now_ns - node.state_since_ns > SECOND
    if countdown.left_ns >= URGENT_NS and not lacks_quorum and not is_waiting_for_hung_disk(node, now_ns):
        return None
    return countdown.left_ns, _find_fence_cause(node, now_ns)


def _find_fence_cause(node: NodeSnapshot, now_ns: int) -> FenceCause:
    if node.reset_is_certain:
        return FenceCause.EXPIRED
    if wait := find_process_stall(node, "pmxcfs", now_ns) or find_process_stall(node, "corosync", now_ns):
        if not wait.is_for_disk:
            return FenceCause.PAUSED
        return FenceCause.HUNG_DISK if node.is_disk_hung(now_ns) else FenceCause.SLOW_DISK
    if not node.corosync_alive:
        return FenceCause.NO_COROSYNC
    if node.quorate is False:
        return FenceCause.NO_QUORUM
    return FenceCause.UNKNOWN if node.state == "OPERATIONAL" else FenceCause.NO_MEMBERSHIP
