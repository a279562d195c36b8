"""Which stages the messages of a write have reached on one node, and which ones they can still reach."""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple

from totemviz.state.cluster_data import ClusterData
from totemviz.state.node import NodeSnapshot
from totemviz.state.writes import FileOperationProgress, WriteProgress

MAX_CHECKLIST_MESSAGES = 3


class Mark(Enum):
    """Whether a message has reached a stage on a node.

    Attributes:
        DONE: The message has reached the stage.
        COPIED: The node got the change through a state transfer, instead of applying the message.
        PENDING: The node is waiting for the stage.
        ABSENT: The message hasn't reached the stage, and can't unless a fault is repaired.
    """

    DONE = auto()
    COPIED = auto()
    PENDING = auto()
    ABSENT = auto()


class Obstacle(Enum):
    """Why a node can't take part in a write."""

    OFFLINE = auto()
    NO_PMXCFS = auto()
    NOT_A_MEMBER = auto()


class MessageMarks(NamedTuple):
    """The progress of one message on one node.

    `seq` is -1 if the message hasn't been sent. `is_seq_outdated` is true if the numbers have restarted since then.
    """

    seq: int
    delivered: Mark
    applied: Mark
    durable: Mark
    is_seq_outdated: bool


class WriteChecklist(NamedTuple):
    """The progress of a write on one node.

    Attributes:
        messages: The marks of the write's last `MAX_CHECKLIST_MESSAGES` messages.
        obstacle: Why the node can't take part in the write, or None if it can. If the write has failed, the only
            obstacle that is reported is that the node is powered off.
        is_lost: Whether the node has lost the write.
        has_failed: Whether the write has failed. Its first messages can still have had an effect.
    """

    messages: tuple[MessageMarks, ...] = ()
    obstacle: Obstacle | None = None
    is_lost: bool = False
    has_failed: bool = False

    @property
    def is_blank(self) -> bool:
        """Whether the node neither has any part of the write nor is waiting for one."""
        return all(marks.applied is Mark.ABSENT for marks in self.messages) and bool(self.obstacle or self.has_failed)


def create_checklist(state: ClusterData, write: WriteProgress, nodeid: int) -> WriteChecklist:
    """Return the progress of a simulated write on the node with the ID `nodeid`."""
    node, changes = state.nodes[nodeid], write.changes[-MAX_CHECKLIST_MESSAGES:]
    # A synchronization can restore a file that the node has lost, so only the latest change counts.
    latest = [change for change in changes if change.is_lost_on(nodeid) or nodeid in change.applied][-1:]
    return WriteChecklist(
        tuple(mark_message(state, write, change, nodeid) for change in changes),
        None if write.failed and not node.is_powered_off else _find_obstacle(state, write, node),
        any(change.is_lost_on(nodeid) for change in latest),
        write.failed,
    )


def mark_message(state: ClusterData, write: WriteProgress, change: FileOperationProgress, nodeid: int) -> MessageMarks:
    """Return how far the operation `change` of a write has come on the node with the ID `nodeid`."""
    node, membership = state.nodes[nodeid], state.deliveries.get_membership(nodeid)
    is_delivered, is_accepted = nodeid in change.delivered, (change.result or 0) >= 0
    is_coming = _can_arrive(state, write, change, node) and node.replicates_files and nodeid not in change.skipped
    # A node that has missed the message gets the change when it synchronizes with a member that has it.
    holders = (peer for peer in change.applied if state.deliveries.get_membership(peer) is membership)
    can_copy = "state_transfer" not in state.missing_rules and any(
        state.nodes[peer].replicates_files for peer in holders
    )
    is_applied = nodeid in change.applied and is_accepted
    will_apply = is_accepted and node.replicates_files and (is_coming or can_copy)
    # Linux flushes what pmxcfs has committed even after pmxcfs has stopped.
    is_cached = (
        is_applied and not node.is_powered_off and change.get_version(node.info.nodeid) <= node.committed_version
    )
    will_store = is_cached or (node.replicates_files and (is_applied or will_apply))
    return MessageMarks(
        change.seq,
        _choose_mark(is_delivered, is_coming and not is_applied),
        Mark.COPIED if is_applied and nodeid in change.copied else _choose_mark(is_applied, will_apply),
        _choose_mark(nodeid in change.durable, will_store),
        is_seq_outdated(state, change),
    )


def is_seq_outdated(state: ClusterData, change: FileOperationProgress) -> bool:
    """Return whether a node that delivered an operation is in a later membership, which reuses its sequence number."""
    memberships = map(state.deliveries.get_membership, change.delivered)
    return any(each is not None and each.ring_id != change.ring_id for each in memberships)


def _can_arrive(state: ClusterData, write: WriteProgress, change: FileOperationProgress, node: NodeSnapshot) -> bool:
    """Return whether Totem has delivered the message of an operation on a node, or can still do so."""
    if change.seq < 0:
        # corosync sends what is in its queue, even if pmxcfs has died.
        writer = state.nodes[write.node]
        is_queued = change.submitted_ns >= 0 and writer.queue > 0 and not writer.is_powered_off
        can_send = not write.failed and writer.dcdb_mode != "ERROR"
        return (is_queued or can_send) and _find_obstacle(state, write, node) is None
    membership = state.deliveries.get_membership(node.info.nodeid)
    if membership is None or membership.ring_id != change.ring_id or change.lost:
        return False
    message = state.multicasts.messages.get((membership.ring_id, change.seq))
    if message is None or node.info.nodeid not in message.lost or message.in_flight:
        return True
    holders = (state.nodes[holder] for holder in message.received)
    return any(holder.corosync_alive and not holder.is_powered_off for holder in holders)


def is_safe_everywhere(state: ClusterData, change: FileOperationProgress) -> bool:
    """Return whether every disk has an operation. Without total order, an older operation might have undone it."""
    return change.durable.keys() >= state.nodes.keys() and state.deliveries.conflict is None


def _choose_mark(is_done: bool, is_pending: bool) -> Mark:
    return Mark.DONE if is_done else Mark.PENDING if is_pending else Mark.ABSENT


def _find_obstacle(state: ClusterData, write: WriteProgress, node: NodeSnapshot) -> Obstacle | None:
    if node.is_powered_off:
        return Obstacle.OFFLINE
    if not node.replicates_files:
        return Obstacle.NO_PMXCFS
    writer, nodeid = state.nodes[write.node], node.info.nodeid
    return Obstacle.NOT_A_MEMBER if writer.members and nodeid not in writer.members else None
