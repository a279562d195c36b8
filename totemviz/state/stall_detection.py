"""Detection of stalled processes, overdue tokens, silent nodes, and the threat of fencing."""

from __future__ import annotations

from enum import StrEnum

from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot, ProcessWait
from totemviz.state.watchdog_countdown import get_watchdog_countdown, is_waiting_for_hung_disk
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

STALL_NS = 50 * MS
"""A process that is blocked for longer is stalled. Healthy disks cause shorter waits all the time."""

URGENT_NS = 50 * SECOND
"""A closer fence is a threat, whatever the cause. A renewal that a new membership delayed is over by then."""

HOLD_TOLERANCE = 1.2
"""The token is overdue after this multiple of the time for which an idle ring holds it."""


class FenceCause(StrEnum):
    """The reason why a node has stopped updating its watchdog and is going to be fenced, such as a hung disk.

    `EXPIRED` means that the watchdog has already expired, so the reset can't be prevented.
    """

    EXPIRED = "expired"
    HUNG_DISK = "hung_disk"
    SLOW_DISK = "slow_disk"
    PAUSED = "paused"
    NO_QUORUM = "no_quorum"
    NO_COROSYNC = "no_corosync"
    NO_MEMBERSHIP = "no_membership"
    UNKNOWN = "unknown"


def find_stall(node: NodeSnapshot, process: str, now_ns: int) -> ProcessWait | None:
    """Return the wait of a process that is stalled, or None if it isn't stalled.

    A process is stalled if it has been blocked for longer than `STALL_NS`, or if it waits for a hung disk.

    Args:
        node: The node on which the process runs.
        process: The name of the process, such as `corosync` or `pmxcfs`.
        now_ns: The current virtual time.
    """
    wait = node.waits.get(process)
    if wait is None or (now_ns - wait.since_ns <= STALL_NS and not (wait.is_for_disk and node.is_disk_hung(now_ns))):
        return None
    return wait


def find_fence_threat(node: NodeSnapshot, now_ns: int) -> tuple[int, FenceCause] | None:
    """Return (nanoseconds until the watchdog fences the node, cause), or None if fencing isn't a threat at `now_ns`.

    One missed renewal isn't a threat unless its cause is a lasting one, such as a hung disk or the loss of quorum.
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
    if wait := find_stall(node, "pmxcfs", now_ns) or find_stall(node, "corosync", now_ns):
        if not wait.is_for_disk:
            return FenceCause.PAUSED
        return FenceCause.HUNG_DISK if node.is_disk_hung(now_ns) else FenceCause.SLOW_DISK
    if not node.corosync_alive:
        return FenceCause.NO_COROSYNC
    if node.quorate is False:
        return FenceCause.NO_QUORUM
    return FenceCause.UNKNOWN if node.state == "OPERATIONAL" else FenceCause.NO_MEMBERSHIP


def measure_token_wait_ns(state: ClusterState, node: NodeSnapshot, now_ns: int) -> int:
    """Return how long a node has waited for an overdue token, or 0 if the token isn't overdue.

    The token is overdue once the wait is clearly longer than the time for which an idle ring holds it. The result is
    also 0 if the node isn't operational, is alone, or has a stalled corosync.
    """
    if node.token_deadline_ns < 0 or node.state != "OPERATIONAL" or len(node.members) == 1:
        return 0
    if find_stall(node, "corosync", now_ns):
        return 0
    waited_ns = now_ns - node.token_deadline_ns + node.token_ms * MS
    hold_ns = state.get_timeout_ms(node.info.nodeid, "hold") * MS
    return waited_ns if waited_ns > HOLD_TOLERANCE * hold_ns > 0 else 0


def measure_silence_ns(state: ClusterState, node: NodeSnapshot, now_ns: int) -> int:
    """Return how long a recording has had no packets from a node, or 0 if the node isn't known to be silent."""
    event = state.silence_event
    if event is not None and isinstance(silence := event.body, ev.NodeSilent):
        is_attributed = silence.silence_kind not in ("kept", "one of them", "lost")
        if is_attributed and node.info.nodeid in silence.nodes and silence.is_ongoing_at(now_ns):
            return max(1, now_ns - event.time_ns)
    return max(1, now_ns - node.state_since_ns) if node.state == "SILENT" else 0
