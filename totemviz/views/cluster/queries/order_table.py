"""The deliveries of several nodes, lined up in columns so that agreement shows as columns of equal cells.

Each row is a node. Each column is an *item*: a message, or a membership change, which Totem calls a *configuration*.
A transitional configuration ends the old membership, and a regular one begins the new membership. The columns are
sorted by sequence number, but each node's cells are filled in the order in which that node actually delivered the
items. If a node delivered two messages in the wrong order, its cells don't match their columns.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from itertools import pairwise, zip_longest
from math import inf
from typing import NamedTuple

from msgspec.structs import astuple

from totemviz.events.status import Part
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.deliveries import (
    MAX_RECENT_DELIVERIES,
    UNSEEN_EVENT_ID,
    Configuration,
    Delivery,
    Membership,
    Message,
)
from totemviz.model.state.records.multicasts import MessageKey
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.effects import RingId
from totemviz.views.cluster.queries.order_blocks import OrderBlock

type Item = Message | Configuration


class _SortKey(NamedTuple):
    """The position of an item among the columns. A configuration gets a `seq` that sorts between messages."""

    membership_event_id: int
    seq: float
    nodeid: int = 0


_BEFORE_ALL = _SortKey(UNSEEN_EVENT_ID, -inf)
_NAME_ERRORS = (-Errno.EEXIST, -Errno.ENOENT)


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


def find_rejected_packets(state: ClusterData) -> set[MessageKey]:
    """Return the ring ID and sequence number of each message whose operations pmxcfs has rejected.

    Only errors about a name count, because a disk error can be limited to one node.
    """
    changes = [change for write in state.writes.values() if not write.succeeded for change in write.changes]
    with_error = {(change.ring_id, change.seq) for change in changes if change.result in _NAME_ERRORS}
    rejected = set()
    for ring_id, seq in with_error:
        carried = state.write_tracker.find_changes_in_packet(ring_id, seq)
        if all(change.result in _NAME_ERRORS for _, change in carried):
            rejected.add((ring_id, seq))
    return rejected


def find_unapplied_packets(state: ClusterData) -> dict[tuple[RingId | None, int, int], Absence]:
    """Return what became of each write that Totem delivered on a node, but that pmxcfs didn't apply there.

    The keys are (ring ID, sequence number, node ID).
    """
    outcomes = {}
    nodes_in_error = {nodeid for nodeid, node in state.nodes.items() if node.dcdb_mode == "ERROR"}
    overwritten_by_path: dict[str, set[int]] = {}
    for write in reversed(state.writes.values()):
        overwritten_on = overwritten_by_path.setdefault(write.path, set())  # These nodes have applied a later write.
        for change in write.changes:
            if write.failed and not change.was_applied:  # pmxcfs discards a delivered change if it has lost quorum.
                dropped_on = set(change.delivered)
            else:
                dropped_on = nodes_in_error & (change.delivered.keys() - change.applied)
            for nodeid in sorted(dropped_on.union(change.skipped)):
                if nodeid in change.copied:
                    outcome = Absence.COPIED
                elif nodeid in overwritten_on and not write.failed:
                    outcome = Absence.OVERWRITTEN
                else:
                    outcome = Absence.NOT_APPLIED
                outcomes[change.ring_id, change.seq, nodeid] = outcome
        if write.changes and write.succeeded:
            overwritten_on.update(write.changes[-1].applied)
    return outcomes


def _find_stalled_backlog(state: ClusterData, nodeid: int) -> int | None:
    """Return the `Delivery.number` of the oldest change that waits for a node's stalled pmxcfs, or else None."""
    replication = state.spans.get_current(nodeid, Part.REPLICATION)
    awaited = replication.status.peers if replication else ()  # A synchronization waits for every member.
    is_stalled = any(find_stall(state.spans, member, Part.PMXCFS) for member in (nodeid, *awaited))
    return state.files.find_backlog_start(nodeid) if is_stalled else None


def _is_notable(item: Item) -> bool:
    """Return whether the delivery logs keep this kind of item longer than ordinary messages."""
    return isinstance(item, Configuration) or bool(item.file_changes)


class OrderTable:
    """The remembered deliveries of the nodes in `block`, and the messages that they are still waiting for.

    Attributes:
        columns: The messages and configurations, in the order of their sequence numbers.
    """

    def __init__(self, state: ClusterData, block: OrderBlock) -> None:
        self._state = state
        self._unapplied_packets = find_unapplied_packets(state)
        self._unreceived: dict[int, list[Message]] = {}
        """The changes that Totem has delivered on each node, but that haven't reached its pmxcfs."""
        if state.is_simulated:
            for nodeid in block.nodeids:
                backlog_start = _find_stalled_backlog(state, nodeid)
                self._unreceived[nodeid] = state.deliveries.list_unreceived(nodeid, backlog_start)

        logs = {nodeid: state.deliveries.list_deliveries(nodeid) for nodeid in block.nodeids}
        self._sort_keys = _create_sort_keys(logs)
        self._cells = {nodeid: self._fill_cells(log) for nodeid, log in logs.items()}
        """What each node has delivered in each column, by node ID and column."""

        columns = self._select_remembered(logs)
        for message in self._list_unfinished(block):
            self._sort_keys.setdefault(message, _create_sort_key(message))
            columns.add(message)
        unused_columns = self._align_transitional_columns(logs, columns)
        columns -= unused_columns
        in_stable_order = [item for item in self._sort_keys if item in columns]
        self.columns = sorted(in_stable_order, key=self._sort_keys.__getitem__)

    def _select_remembered(self, logs: Mapping[int, Sequence[Delivery]]) -> set[Item]:
        """Return the items that are recent enough to be covered by every node's delivery log."""
        # Before these limits, a node might have delivered an item that is no longer in its log.
        recent_limit = _BEFORE_ALL
        notable_limit = _BEFORE_ALL
        for nodeid, log in logs.items():
            delivery_count = log[-1].number if log else 0
            if delivery_count > MAX_RECENT_DELIVERIES:
                oldest_recent = log[-MAX_RECENT_DELIVERIES]
                recent_limit = max(recent_limit, self._sort_keys[oldest_recent.item])
            if oldest := self._state.deliveries.find_oldest_notable(nodeid):
                notable_limit = max(notable_limit, self._sort_keys[oldest.item])
        remembered = set()
        for item, key in self._sort_keys.items():
            if item.membership is None or key < notable_limit:
                continue
            if key >= recent_limit or _is_notable(item):
                remembered.add(item)
        return remembered

    def _align_transitional_columns(self, logs: Mapping[int, Sequence[Delivery]], columns: set[Item]) -> set[Item]:
        """Put the transitional configurations with which partitions merge in one column. Return the unused columns."""
        # This maps each regular configuration to the transitional one that precedes it on each node.
        merges: dict[Item, dict[int, Configuration]] = {}
        for nodeid, log in logs.items():
            for (_, item), (_, following) in pairwise(log):
                if not isinstance(item, Configuration) or not isinstance(following, Configuration):
                    continue
                if item.is_transitional and item in columns:
                    merges.setdefault(following, {})[nodeid] = item
        unused: set[Item] = set()
        for items in merges.values():
            largest = max(items.values(), key=lambda item: len(item.members))
            self._sort_keys[largest] = max(self._sort_keys[item] for item in items.values())
            for nodeid, item in items.items():
                self._cells[nodeid][largest] = self._cells[nodeid].pop(item)
            unused |= set(items.values()) - {largest}
        still_filled = {column for cells in self._cells.values() for column in cells}
        return unused - still_filled

    def _fill_cells(self, log: Sequence[Delivery]) -> dict[Item, Delivery]:
        """Return a node's deliveries by column. The node's nth delivery fills the nth column that the node uses."""
        deliveries = [delivery for delivery in log if delivery.item.membership is not None]
        columns = sorted((delivery.item for delivery in deliveries), key=self._sort_keys.__getitem__)
        return dict(zip(columns, deliveries, strict=True))

    def _list_unfinished(self, block: OrderBlock) -> list[Message]:
        """Return the messages that a node of a simulation has yet to deliver, or the latest message of a capture."""
        state = self._state
        if not state.is_simulated:
            latest = state.deliveries.latest_sent
            return [latest] if latest is not None and latest.membership == block.membership else []
        ring_id = block.membership.ring_id if block.membership else None
        unfinished = []
        for progress in state.multicasts.messages.values():
            if progress.ring_id != ring_id:
                continue
            undelivered_on = (progress.recipients | {progress.origin}) - progress.delivered
            if undelivered_on and (message := state.deliveries.find_message(ring_id, progress.seq)):
                unfinished.append(message)
        return unfinished

    def is_consecutive(self, column: Item, following: Item) -> bool:
        """Return whether the nodes delivered nothing between two columns, as far as that is known."""
        if isinstance(column, Message) and isinstance(following, Message) and column.membership == following.membership:
            return following.seq - column.seq <= 1
        for cells in self._cells.values():
            if column in cells and following in cells and cells[following].number == cells[column].number + 1:
                return True
        return isinstance(column, Message) and self._ends_membership(column, following)

    def _ends_membership(self, message: Message, following: Item) -> bool:
        """Return whether `message` is the last in its membership and a node skipped it but delivered `following`."""
        is_next = self.columns.index(following) == self.columns.index(message) + 1
        is_last = self._state.deliveries.find_message(message.membership.ring_id, message.seq + 1) is None
        has_missed = any(following in cells and message not in cells for cells in self._cells.values())
        is_same_membership = following.membership == message.membership
        return is_same_membership and is_next and is_last and has_missed

    def get_outcome(self, nodeid: int, column: Item) -> Item | Absence:
        """Return the same as `get_cell`, but for a message that pmxcfs didn't apply, return what became of it."""
        cell = self.get_cell(nodeid, column)
        if not isinstance(cell, Message):
            return cell
        if absence := self._unapplied_packets.get((cell.membership.ring_id, cell.seq, nodeid)):
            return absence
        return Absence.NOT_APPLIED if cell in self._unreceived.get(nodeid, ()) else cell

    def get_cell(self, nodeid: int, column: Item) -> Item | Absence:
        """Return what a node delivered in the place of one of the `columns`, or why it has nothing there."""
        if column in self._cells[nodeid]:
            return self._cells[nodeid][column].item
        if isinstance(column, Configuration) or not self._might_be_member(nodeid, column.membership):
            return Absence.NOT_A_MEMBER
        return self._locate_message(nodeid, column) if self._state.is_simulated else Absence.UNKNOWN

    def _might_be_member(self, nodeid: int, membership: Membership) -> bool:
        if membership.members:
            return nodeid in membership.members
        if self._state.is_simulated or self._state.deliveries.get_membership(nodeid) is not None:
            return True
        # The capture doesn't list the members, and the node's corosync has stopped at some point.
        seen_ids = [self._sort_keys[item].membership_event_id for item in self._cells[nodeid]]
        return not seen_ids or max(seen_ids) >= membership.event_id

    def _locate_message(self, nodeid: int, column: Message) -> Item | Absence:
        """Return the delivery status of a message on a member of a simulated ring."""
        state = self._state
        progress = state.multicasts.messages.get((column.membership.ring_id, column.seq))
        if progress is not None and nodeid in progress.delivered:
            return column
        membership = state.deliveries.get_membership(nodeid)
        if membership is None or membership.event_id > column.membership.event_id:
            return Absence.NEVER
        if progress is None:
            return Absence.MISSING
        if nodeid in progress.received:
            has_gap = state.multicasts.get_aru(nodeid, progress.ring_id) < column.seq
            return Absence.HELD_BACK if has_gap else Absence.RECEIVED
        is_missing = nodeid in progress.lacking or progress.was_resent
        return Absence.MISSING if is_missing else Absence.ON_ITS_WAY


def _create_sort_keys(logs: Mapping[int, Sequence[Delivery]]) -> dict[Item, _SortKey]:
    """Return the position of each item, according to the first log that contains it."""
    sort_keys = {}
    for log in logs.values():
        items = [delivery.item for delivery in log]
        for item, following in zip_longest(items, items[1:]):
            if item not in sort_keys:
                sort_keys[item] = _create_sort_key(item, following)
    return sort_keys


def _create_sort_key(item: Item, following: Item | None = None) -> _SortKey:
    """Return the position of an item. `following` is the node's next delivery, if there is one."""
    event_id = item.membership.event_id if item.membership else UNSEEN_EVENT_ID
    if isinstance(item, Message):
        return _SortKey(event_id, item.seq, item.sender)
    if not item.is_transitional:
        return _SortKey(event_id, -inf)  # A regular configuration precedes all messages of its membership.
    # Old messages that follow a gap are delivered after the transitional configuration.
    next_seq = following.seq if isinstance(following, Message) else inf
    just_before_next = next_seq - 0.5
    return _SortKey(event_id, just_before_next, min(item.members, default=0))
