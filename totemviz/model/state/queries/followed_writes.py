"""Selects the writes and messages whose progress is shown to the user.

These *followed* writes and messages are those that an action started directly. All others are *background* traffic.
"""

from itertools import islice

from totemviz.events.message_contents import Purpose, has_purpose
from totemviz.model.state.queries.durability import is_flush_pending
from totemviz.model.state.queries.flow_control import get_burst
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.multicasts import MessageKey
from totemviz.model.state.records.writes import WriteProgress
from totemviz.units import SECOND

MAX_FLUSH_WAIT_NS = 40 * SECOND
"""How long a write is followed after it returns. Linux flushes the data within this time unless a disk is faulty."""

_MAX_RECENT_WRITES = 4


def list_recent_writes(state: ClusterData) -> list[WriteProgress]:
    """Return the last few writes that the user or the scenario has started, newest first."""
    return list(islice(reversed(state.writes.values()), _MAX_RECENT_WRITES))


def is_background(state: ClusterData, write: WriteProgress) -> bool:
    """Return whether a write began after the latest action, such as a later write from a repeating action."""
    return write.started_ns > state.last_intervention_ns


def is_from_user(state: ClusterData, key: MessageKey) -> bool:
    """Return whether a message carries a write that isn't a background write, or a test message outside a burst."""
    if changes := state.write_tracker.find_changes_in_packet(*key):
        return not all(is_background(state, write) for write, _ in changes)
    message = state.deliveries.find_message(*key)
    return message is not None and not get_burst(state) and has_purpose(message.contents, Purpose.TEST_MESSAGE)


def find_current_write(state: ClusterData) -> WriteProgress | None:
    """Return the write that the latest event advanced, or None if there are no writes.

    If that event advanced no write, prefer a write in progress, then the write that finished last, and then a write on
    the node that has the token.
    """
    if state.write_step is not None:
        return state.writes[state.write_step.write]

    def rank(write: WriteProgress) -> tuple[bool, int, bool]:
        is_in_progress = not write.is_finished
        has_token = write.node == state.token.node
        return is_in_progress, write.finished_ns, has_token

    return max(list_recent_writes(state), key=rank, default=None)


def list_followed_writes(state: ClusterData, *, awaits_flush: bool = False) -> list[WriteProgress]:
    """Return the recent unfinished writes, newest first, excluding background writes.

    If `awaits_flush` is true, a write is followed until it is on the disks.
    """
    followed = []
    for write in list_recent_writes(state):
        if is_background(state, write):
            continue
        is_waiting_for_disks = awaits_flush and write.is_finished and _is_unflushed(state, write)
        if not write.is_finished or is_waiting_for_disks:
            followed.append(write)
    return followed


def _is_unflushed(state: ClusterData, write: WriteProgress) -> bool:
    """Return whether a finished write is still expected to reach the disk of a node in the writer's membership."""
    if write.failed or not write.changes:
        return False
    if state.time_ns - write.finished_ns >= MAX_FLUSH_WAIT_NS:
        return False
    last_change = write.changes[-1]
    for nodeid in state.nodes[write.node].members:
        if nodeid in last_change.lost:
            continue
        node = state.nodes[nodeid]
        if node.pmxcfs_alive and is_flush_pending(last_change, node):
            return True
    return False
