"""The deliveries of several nodes, lined up in columns so that agreement shows as columns of equal cells.

The columns are in the order of the sequence numbers. Each node's own deliveries fill its cells in the order in which
they really happened. If a node delivered two messages in the wrong order, its cells don't match their columns.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from itertools import pairwise
from math import inf
from typing import NamedTuple, TypeAlias

from msgspec.structs import astuple

from totemviz.events.status import Part
from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.deliveries import MAX_RECENT_DELIVERIES, Configuration, Delivery, Membership, Message
from totemviz.model.state.stalls import find_stall
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.effects import RingId

Item: TypeAlias = Message | Configuration
_Place: TypeAlias = tuple[int, float, int]


class Absence(Enum):
    """Why a node hasn't delivered a message or a configuration, or why its pmxcfs hasn't applied the message.

    Attributes:
        NOT_A_MEMBER: The item wasn't meant for the node.
        ON_ITS_WAY: The node's copy is in flight, or waits in its socket.
        MISSING: The node's copy was lost. A retransmission can still replace it.
        RECEIVED: The node has the message and all earlier ones, and has yet to deliver it.
        HELD_BACK: The node has the message, but lacks an earlier one.
        NEVER: The node left the message's membership without delivering it.
        UNKNOWN: A capture doesn't show whether the node has the message.
        NOT_APPLIED: Totem delivered the write, but pmxcfs is stalled, wasn't in its group, or has discarded it.
        COPIED: Like `NOT_APPLIED`, but a resync has copied the result since then.
        OVERWRITTEN: Like `NOT_APPLIED`, but the node now has a later write to the same file.
    """

    NOT_A_MEMBER = auto()
    ON_ITS_WAY = auto()
    MISSING = auto()
    RECEIVED = auto()
    HELD_BACK = auto()
    NEVER = auto()
    UNKNOWN = auto()
    NOT_APPLIED = auto()
    COPIED = auto()
    OVERWRITTEN = auto()


class OrderBlock(NamedTuple):
    """The nodes that share a membership, along with former members that have none. `membership` can be None."""

    membership: Membership | None
    nodeids: tuple[int, ...]


def list_order_blocks(state: ClusterData) -> list[OrderBlock]:
    """Return the nodes grouped by membership, ordered by the lowest node ID.

    Nodes install a membership one after the other, so a node that is about to install one already counts as a member.
    Nodes whose corosync isn't running are listed with the largest group that has one of their former peers.
    """
    blocks = _group_members(state)
    blocks.sort(key=lambda block: (-len(block.nodeids), min(block.nodeids)))
    blocks.append(OrderBlock(None, ()))
    for nodeid in sorted(set(state.nodes).difference(*(block.nodeids for block in blocks))):
        latest = state.deliveries.get_latest(nodeid)
        peers = set(latest.item.membership.members) if latest and latest.item.membership else set()
        index = next((i for i, block in enumerate(blocks) if not peers or peers.intersection(block.nodeids)), -1)
        blocks[index] = blocks[index]._replace(nodeids=tuple(sorted((*blocks[index].nodeids, nodeid))))
    return sorted((block for block in blocks if block.nodeids), key=lambda block: block.nodeids) or blocks


def _group_members(state: ClusterData) -> list[OrderBlock]:
    """Return a block for each current membership. A newer membership takes its members from the older ones."""
    current = {nodeid: membership for nodeid in state.nodes if (membership := state.deliveries.get_membership(nodeid))}
    memberships = {membership.event_id: membership for membership in current.values()}
    unassigned = set(current)
    blocks = []
    for _, membership in sorted(memberships.items(), reverse=True):
        members = unassigned.intersection(membership.members)
        expected = {each for each in members if not _has_skipped(state, each, membership.ring_id)}
        if nodeids := {each for each in unassigned if each in expected or current[each] is membership}:
            blocks.append(OrderBlock(membership, tuple(sorted(nodeids))))
            unassigned -= nodeids
    return blocks


def _has_skipped(state: ClusterData, nodeid: int, ring_id: RingId) -> bool:
    """Return whether a simulated node has moved on to a later ring without installing the membership of this one."""
    own = state.nodes[nodeid].ring_id
    installed = state.nodes[nodeid].members_ring_id
    return state.is_simulated and own is not None and installed is not None and installed.seq < ring_id.seq < own.seq


def summarize_order_inputs(state: ClusterData) -> object:
    """Return a value that is equal for two states only if their order tables are equal. It is cheap to compare."""
    deliveries = state.deliveries
    multicasts = state.multicasts
    return (
        (state.is_simulated, deliveries.latest_sent, deliveries.conflict),
        [(deliveries.get_latest(nodeid), deliveries.get_membership(nodeid)) for nodeid in state.nodes],
        [astuple(message) for message in multicasts.messages.values()],
        [(nodeid, received.ring_id, received.aru) for nodeid, received in multicasts.receive_states.items()],
        [node.ring_id for node in state.nodes.values()],
        dict(multicasts.safe),
        find_rejected_packets(state),
        find_unapplied_packets(state),
        [(_find_stalled_backlog(state, nodeid), nodeid in state.files.replicas) for nodeid in state.nodes],
    )


def find_rejected_packets(state: ClusterData) -> set[tuple[RingId | None, int]]:
    """Return the ring ID and sequence number of each message whose operations pmxcfs has rejected.

    Only errors about a name count, because a disk error can be limited to one node.
    """
    writes = (write for write in state.writes.values() if not write.succeeded)
    errors = (-Errno.EEXIST, -Errno.ENOENT)
    find_changes = state.write_tracker.find_changes_in_packet
    packets = {(each.ring_id, each.seq) for write in writes for each in write.changes if each.result in errors}
    return {packet for packet in packets if all(change.result in errors for _, change in find_changes(*packet))}


def find_unapplied_packets(state: ClusterData) -> dict[tuple[RingId | None, int, int], Absence]:
    """Return what became of each write that Totem delivered on a node, but that pmxcfs didn't apply there.

    The keys are (ring ID, sequence number, node ID).
    """
    outcomes = {}
    failed = {nodeid for nodeid, node in state.nodes.items() if node.dcdb_mode == "ERROR"}
    newer: dict[str, set[int]] = {}
    for write in reversed(state.writes.values()):
        holders = newer.setdefault(write.path, set())
        for change in write.changes:
            is_discarded = write.failed and change.version < 0  # pmxcfs does that if it has lost quorum.
            dropped = change.delivered.keys() if is_discarded else failed & (change.delivered.keys() - change.applied)
            for nodeid in sorted({*change.skipped, *dropped}):
                outcome = Absence.OVERWRITTEN if nodeid in holders and not write.failed else Absence.NOT_APPLIED
                outcomes[change.ring_id, change.seq, nodeid] = Absence.COPIED if nodeid in change.copied else outcome
        if write.changes and write.succeeded:
            holders.update(write.changes[-1].applied)
    return outcomes


def _find_stalled_backlog(state: ClusterData, nodeid: int) -> int | None:
    """Return the `Delivery.number` of the oldest change that waits for a node's stalled pmxcfs, or else None."""
    replication = state.spans.get_current(nodeid, Part.REPLICATION)
    awaited = replication.status.peers if replication else ()  # A synchronization waits for every member.
    is_stalled = any(find_stall(state.spans, member, Part.PMXCFS) for member in (nodeid, *awaited))
    return state.files.find_backlog_start(nodeid) if is_stalled else None


def _is_notable(item: Item) -> bool:
    return isinstance(item, Configuration) or bool(item.file_changes)


class OrderTable:
    """The remembered deliveries of the nodes in `block`, and the messages that they are still waiting for.

    Attributes:
        columns: The messages and configurations, in the order of their sequence numbers.
    """

    def __init__(self, state: ClusterData, block: OrderBlock) -> None:
        self._state = state
        self._unapplied_packets = find_unapplied_packets(state)
        simulated = block.nodeids if state.is_simulated else ()
        self._unreceived = {
            nodeid: state.deliveries.list_unreceived(nodeid, _find_stalled_backlog(state, nodeid))
            for nodeid in simulated
        }
        self._places: dict[Item, _Place] = {}
        logs = {nodeid: state.deliveries.list_deliveries(nodeid) for nodeid in block.nodeids}
        for log in logs.values():
            for index, (_, item) in enumerate(log):
                if item not in self._places:
                    self._places[item] = _find_place(item, log[index + 1 : index + 2])
        self._cells = {nodeid: self._fill_cells(log) for nodeid, log in logs.items()}
        columns = self._select_remembered(logs)
        for message in self._list_unfinished(block):
            self._places.setdefault(message, _find_place(message, ()))
            columns.add(message)
        columns -= self._align_transitional_columns(logs, columns)
        self.columns = sorted((item for item in self._places if item in columns), key=self._places.__getitem__)

    def _select_remembered(self, logs: Mapping[int, Sequence[Delivery]]) -> set[Item]:
        """Return the items that are recent enough to be covered by every node's delivery log."""
        # Before these places, a node might have delivered an item that it no longer remembers.
        full = [log for log in logs.values() if log and log[-1].number > MAX_RECENT_DELIVERIES]
        recent = max((self._places[log[-MAX_RECENT_DELIVERIES].item] for log in full), default=())
        oldest = filter(None, map(self._state.deliveries.find_oldest_notable, logs))
        notable = max((self._places[delivery.item] for delivery in oldest), default=())
        return {
            item
            for item, place in self._places.items()
            if item.membership is not None and place >= notable and (place >= recent or _is_notable(item))
        }

    def _align_transitional_columns(self, logs: Mapping[int, Sequence[Delivery]], columns: set[Item]) -> set[Item]:
        """Put the transitional configurations with which partitions merge in one column. Return the unused columns."""
        merges: dict[Item, dict[int, Configuration]] = {}
        for nodeid, log in logs.items():
            for (_, item), (_, following) in pairwise(log):
                is_pair = isinstance(following, Configuration) and item in columns
                if is_pair and isinstance(item, Configuration) and item.is_transitional:
                    merges.setdefault(following, {})[nodeid] = item
        unused: set[Item] = set()
        for items in merges.values():
            largest = max(items.values(), key=lambda item: len(item.members))
            self._places[largest] = max(self._places[item] for item in items.values())
            for nodeid, item in items.items():
                self._cells[nodeid][largest] = self._cells[nodeid].pop(item)
            unused |= set(items.values()) - {largest}
        return unused - {column for cells in self._cells.values() for column in cells}

    def _fill_cells(self, log: Sequence[Delivery]) -> dict[Item, Delivery]:
        deliveries = [delivery for delivery in log if delivery.item.membership is not None]
        columns = sorted((delivery.item for delivery in deliveries), key=self._places.__getitem__)
        return dict(zip(columns, deliveries, strict=True))

    def _list_unfinished(self, block: OrderBlock) -> list[Message]:
        """Return the messages that a node of a simulation has yet to deliver, or the latest message of a capture."""
        state = self._state
        if not state.is_simulated:
            latest = state.deliveries.latest_sent
            return [latest] if latest is not None and latest.membership == block.membership else []
        ring_id = block.membership.ring_id if block.membership else None
        unfinished = (
            state.deliveries.find_message(ring_id, progress.seq)
            for progress in state.multicasts.messages.values()
            if progress.ring_id == ring_id and not progress.recipients | {progress.origin} <= progress.delivered
        )
        return [message for message in unfinished if message is not None]

    def is_consecutive(self, column: Item, following: Item) -> bool:
        """Return whether the nodes delivered nothing between two columns, as far as that is known."""
        if isinstance(column, Message) and isinstance(following, Message) and column.membership == following.membership:
            return following.seq - column.seq <= 1
        return any(
            column in cells and following in cells and cells[following].number == cells[column].number + 1
            for cells in self._cells.values()
        ) or (isinstance(column, Message) and self._ends_membership(column, following))

    def _ends_membership(self, message: Message, following: Item) -> bool:
        is_next = self.columns.index(following) == self.columns.index(message) + 1
        is_last = self._state.deliveries.find_message(message.membership.ring_id, message.seq + 1) is None
        has_missed = any(following in cells and message not in cells for cells in self._cells.values())
        return is_next and is_last and has_missed and following.membership == message.membership

    def get_outcome(self, nodeid: int, column: Item) -> Item | Absence:
        """Return the same as `get_cell`, but for a message that pmxcfs didn't apply, return what became of it."""
        cell = self.get_cell(nodeid, column)
        if isinstance(cell, Message):
            default = Absence.NOT_APPLIED if cell in self._unreceived.get(nodeid, ()) else cell
            return self._unapplied_packets.get((cell.membership.ring_id, cell.seq, nodeid), default)
        return cell

    def get_cell(self, nodeid: int, column: Item) -> Item | Absence:
        """Return what a node delivered in the place of one of the `columns`, or why it has nothing there."""
        if column in self._cells[nodeid]:
            return self._cells[nodeid][column].item
        state = self._state
        if isinstance(column, Configuration) or nodeid not in (column.membership.members or state.nodes):
            return Absence.NOT_A_MEMBER
        if not state.is_simulated:
            last = max((self._places[item][0] for item in self._cells[nodeid]), default=column.membership.event_id)
            had_stopped = state.deliveries.get_membership(nodeid) is None and last < column.membership.event_id
            return Absence.NOT_A_MEMBER if had_stopped and not column.membership.members else Absence.UNKNOWN
        return self._locate_message(nodeid, column)

    def _locate_message(self, nodeid: int, column: Message) -> Item | Absence:
        """Return the delivery status of a message on a member of a simulated ring."""
        state = self._state
        progress = state.multicasts.messages.get((column.membership.ring_id, column.seq))
        if progress is not None and nodeid in progress.delivered:
            return column
        own = state.deliveries.get_membership(nodeid)
        if own is None or own.event_id > column.membership.event_id:
            return Absence.NEVER
        if progress is None:
            return Absence.MISSING
        if nodeid in progress.received:
            has_gap = state.multicasts.get_aru(nodeid, progress.ring_id) < column.seq
            return Absence.HELD_BACK if has_gap else Absence.RECEIVED
        is_missing = nodeid in progress.lacking or progress.was_resent
        return Absence.MISSING if is_missing else Absence.ON_ITS_WAY


def _find_place(item: Item, following: Sequence[Delivery]) -> _Place:
    """Return the sort key of an item. `following` has the node's next delivery, if there is one."""
    epoch = item.membership.event_id if item.membership else -1
    if isinstance(item, Message):
        return epoch, item.seq, item.sender
    if not item.is_transitional:
        return epoch, -inf, 0
    # Old messages that follow a gap are delivered after the transitional configuration.
    later = next((each.item.seq for each in following if isinstance(each.item, Message)), inf)
    return epoch, later - 0.5, min(item.members, default=0)
