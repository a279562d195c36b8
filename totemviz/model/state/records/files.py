"""Tracks each node's copy (*replica*) of /etc/pve, and which replicas contain the user's writes.

A simulation reports every change to a replica. A packet capture shows only the files that its messages write. In both
cases, the views display the watched line for every node.
"""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.message_contents import MAX_KEPT_BYTES, Purpose, classify_path, has_purpose
from totemviz.model.copying import copy_with_fields
from totemviz.model.state.records.deliveries import Membership, Message
from totemviz.model.state.records.file_trees import FileTree, Replica
from totemviz.model.state.records.watched_line import DEFAULT_KEY, WatchedLine, choose_line
from totemviz.model.state.records.writes import WriteProgress
from totemviz.protocols.corosync.effects import CpgConfchg, CpgDelivered, CpgMember
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs import wire
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.pmxcfs.vmlist import GuestPath, parse_guest_path

MAX_TRACKED_WRITES = 256
"""The number of recent writes that are checked for loss."""
MAX_LOST_WRITES = 16
"""The number of lost writes that are remembered."""

_MAX_LATER_ENTRIES = 16
_MAX_CAPTURED_FILES = 256

_ChangeId = tuple[int, int, int]
"""The sender's node ID, the PID of its pmxcfs, and that process's message count, which together identify a change."""


class CapturedFile(msgspec.Struct, frozen=True, gc=False):
    """The start of a file's `content` as seen in a capture, and the ID of the node that last changed the file."""

    content: bytes
    writer: int


class StoredWrite(msgspec.Struct, frozen=True, gc=False):
    """The result of a user's write, and the nodes that have it. A node that has overwritten it still counts.

    Attributes:
        write: The number of the write, which is its key in `ClusterState.writes`.
        change: The index in `WriteProgress.changes` of the operation that produced the result.
        node: The ID of the client's node.
        path: The changed file, relative to /etc/pve.
        membership: The membership in which the operation was first applied.
        entry: The file after the write, or None if the write deleted it.
        later_entries: The most recent versions of the file since the write.
        holders: The IDs of the nodes that have the write in memory or, if pmxcfs isn't running, in `config.db`.
        is_acknowledged: Whether the client received an OK.
        is_lost: Whether the write was acknowledged, but no node has it or can still receive it.
        lost_ns: When the write was found to be lost.
    """

    write: int
    change: int
    node: int
    path: str
    membership: Membership | None
    entry: TreeEntry | None
    later_entries: tuple[TreeEntry | None, ...] = ()
    holders: frozenset[int] = frozenset()
    is_acknowledged: bool = False
    is_lost: bool = False
    lost_ns: int = -1

    @property
    def content(self) -> bytes:
        """The content of the file after the write, which is empty if the write deleted it."""
        return self.entry.data if self.entry else b""

    def has_led_to(self, entry: TreeEntry | None) -> bool:
        """Return whether `entry` is the result of the write, or a later version of the same file."""
        return entry == self.entry or entry in self.later_entries


class FileTracker:
    """Tracks /etc/pve on every node. `ClusterState` calls the `record_*` methods as it applies events.

    Attributes:
        replicas: The replica of each node on which pmxcfs is running, by node ID. A recording has none.
        watched: The line that the latest write changed or that the scenario named, or None.
        second_watched: A second line of the same file that the scenario specified, or None.
        recently_watched: The lines that the latest writes have changed, from the newest to the oldest.
        captured: In a capture, the recently written files, by (node ID, path).
        stored: The user's recent writes that no later acknowledged write has replaced, by number.
        groups: The IDs of the nodes in the pmxcfs group, as corosync last reported them to each node.
        joined_groups: The members of each CPG group that a node's pmxcfs is currently in, by (node ID, group name).
        unchecked: The nodes whose replicas have changed since `guarantees.check_replicas` last compared them.
        diverged: The nodes whose replicas differed from most of their group, although nothing was left to apply.
        unknown_disks: The nodes that lost power, and whose disks might have a write that isn't known to be durable.
    """

    def __init__(self) -> None:
        self.replicas: dict[int, Replica] = {}
        self.watched: WatchedLine | None = None
        self.second_watched: WatchedLine | None = None
        self.recently_watched: tuple[WatchedLine, ...] = ()
        self.captured: dict[tuple[int, str], CapturedFile] = {}
        self.stored: dict[int, StoredWrite] = {}
        self.groups: dict[int, tuple[int, ...]] = {}
        self.joined_groups: dict[tuple[int, str], tuple[CpgMember, ...]] = {}
        self.unchecked: set[int] = set()
        self.diverged: set[int] = set()
        self.unknown_disks: set[int] = set()
        self._regrouping: set[int] = set()
        """The nodes whose pmxcfs has yet to react to a group membership change."""
        self._backlogs: dict[int, dict[_ChangeId, int]] = {}
        """The changes that each node has yet to apply, oldest first, each with its `Delivery.number`."""

    def copy(self) -> FileTracker:
        """Return an independent copy of the tracker."""
        clone = copy_with_fields(self)
        clone.replicas = {nodeid: replica.copy() for nodeid, replica in self.replicas.items()}
        clone._backlogs = {nodeid: backlog.copy() for nodeid, backlog in self._backlogs.items()}
        return clone

    @property
    def lost_writes(self) -> list[StoredWrite]:
        """The acknowledged writes that were lost, from the oldest to the latest."""
        return [write for write in self.stored.values() if write.is_lost]

    def get_tree(self, nodeid: int) -> FileTree | None:
        """Return the contents of /etc/pve on a node, or None if they are unknown or pmxcfs isn't running."""
        return self.replicas[nodeid].list_entries() if nodeid in self.replicas else None

    def find_competing_guest(self, write: WriteProgress) -> GuestPath | None:
        """Return the guest that has the VMID for which a write was refused, according to the replica on its node."""
        refused_path = next((change.path for change in write.changes if change.result == -Errno.EEXIST), "")
        final_path, _, _ = refused_path.partition(".tmp.")  # The refused path can be the temporary file.
        wanted = parse_guest_path(final_path)
        if wanted is None or write.node not in self.replicas:
            return None
        guests = filter(None, map(parse_guest_path, self.replicas[write.node].entries))
        return next((guest for guest in guests if guest.vmid == wanted.vmid and guest != wanted), None)

    def has_backlog(self, nodeid: int) -> bool:
        """Return whether corosync has delivered a change or a new group that the node's pmxcfs hasn't handled yet."""
        return bool(self._backlogs.get(nodeid)) or nodeid in self._regrouping

    def count_backlog(self, nodeid: int) -> int:
        """Return the number of changes that a node's pmxcfs has received from corosync but hasn't applied yet."""
        return len(self._backlogs.get(nodeid, ()))

    def find_backlog_start(self, nodeid: int) -> int | None:
        """Return the `Delivery.number` of the oldest change that a node has yet to apply, or None if there is none."""
        backlog = self._backlogs.get(nodeid, {})
        return next(iter(backlog.values()), None)

    # The watched line

    def watch_write(self, nodeid: int, path: str, content: bytes) -> None:
        """Watch the line that a write of `content` on a node changes, unless the scenario has named a line."""
        if self.watched is not None and self.watched.is_pinned:
            return
        if classify_path(path) is not Purpose.FILE_CHANGE:
            return
        current_key = self.watched.key if self.watched else DEFAULT_KEY
        self.watched = choose_line(path, self._get_content(nodeid, path), content, current_key)
        self.recently_watched = (self.watched, *self.recently_watched[:MAX_TRACKED_WRITES])

    def _get_content(self, nodeid: int, path: str) -> bytes:
        """Return the content of a file on a node, which is empty if the node isn't known to have the file."""
        replica = self.replicas.get(nodeid)
        if replica is not None and path in replica.entries:
            return replica.entries[path].data
        captured = self.captured.get((nodeid, path))
        return captured.content if captured else b""

    def record_captured_send(self, message: Message) -> None:
        """Watch the file that a captured message writes, unless the file is secret."""
        for change in message.file_changes:
            if change.shows_start_of_file:
                self.watch_write(message.sender, change.file, change.data)

    def record_captured_delivery(self, nodeid: int, message: Message) -> None:
        """Update `captured` with the changes in a message that a node is inferred to have delivered."""
        if nodeid != message.sender and has_purpose(message.contents, Purpose.SYNC_COMPLETE):
            self.forget_captured(nodeid)  # The node adopts the files of the leader, which is the sender.
            adopted = {(nodeid, path): file for (owner, path), file in self.captured.items() if owner == message.sender}
            self.captured |= adopted
        for change in message.file_changes:
            keeps_start_of_file = change.offset != 0 or change.operation in ("mkdir", "mtime")
            if not change.is_complete or keeps_start_of_file:
                continue
            previous = self.captured.pop((nodeid, change.path), None)
            if change.operation == "rename":
                self.captured.pop((nodeid, change.target), None)
                if previous is not None:
                    self.captured[nodeid, change.target] = CapturedFile(previous.content, message.sender)
            elif change.operation != "delete":
                self.captured[nodeid, change.path] = CapturedFile(change.data[:MAX_KEPT_BYTES], message.sender)
        while len(self.captured) > _MAX_CAPTURED_FILES:
            oldest_key = next(iter(self.captured))
            del self.captured[oldest_key]

    def forget_captured(self, nodeid: int) -> None:
        """Forget which files a node of a capture has, because it might have lost or replaced them."""
        self.captured = {(owner, path): file for (owner, path), file in self.captured.items() if owner != nodeid}

    # What pmxcfs still has to do

    def record_group(self, nodeid: int, body: CpgConfchg) -> None:
        """Record that corosync has notified a node of the new members of a CPG group."""
        if any(member.nodeid == nodeid for member in body.members):
            self.joined_groups[nodeid, body.group] = body.members
        else:
            self.forget_groups(nodeid, body.group)
        if body.group == wire.DCDB_GROUP:  # This group replicates /etc/pve.
            self.groups[nodeid] = tuple(member.nodeid for member in body.members)
            self.unchecked.add(nodeid)
            self.diverged.discard(nodeid)  # The synchronization that follows can repair the node.
            if len(body.members) > 1:
                self._regrouping.add(nodeid)

    def forget_groups(self, nodeid: int, *groups: str) -> None:
        """Record that a node's pmxcfs has left some CPG groups. It isn't notified of their members after that."""
        for group in groups:
            self.joined_groups.pop((nodeid, group), None)

    def record_mode(self, nodeid: int, mode: str) -> None:
        """Record that the state machine that replicates a node's /etc/pve has entered a mode, such as `SYNCED`."""
        self._regrouping.discard(nodeid)
        if mode == "START":  # The process has left the group, and has discarded what it hadn't applied.
            self._backlogs.pop(nodeid, None)

    def record_delivered(self, nodeid: int, body: CpgDelivered, number: int) -> None:
        """Record that corosync has passed a message to a node's pmxcfs. `number` is its `Delivery.number`."""
        if body.group != wire.DCDB_GROUP:
            return
        count = wire.read_change_count(body.payload)
        if count is not None:  # Otherwise, the message isn't a change.
            backlog = self._backlogs.setdefault(nodeid, {})
            backlog[body.nodeid, body.pid, count] = number

    # Replicas

    def record_applied(self, nodeid: int, body: pmxcfs.ChangeApplied) -> str | None:
        """Apply a change to a node's replica. Return the path that it leaves changed, or None if nothing changed."""
        backlog = self._backlogs.get(nodeid, {})
        change_id = (body.nodeid, body.pid, body.count)
        while change_id in backlog:  # A resync superseded any earlier changes, so drop them too.
            oldest_id = next(iter(backlog))
            del backlog[oldest_id]
        replica = self.replicas.get(nodeid)
        changes_tree = body.entry is not None or bool(body.gone)
        if replica is None or not changes_tree:
            return None
        path = replica.apply(body)
        self.unchecked.add(nodeid)
        for write in self.stored.values():
            if write.path in (path, body.path) and nodeid in write.holders:
                entry = replica.entries.get(write.path)
                if not write.has_led_to(entry):
                    later_entries = (*write.later_entries, entry)[-_MAX_LATER_ENTRIES:]
                    self.stored[write.write] = replace(write, later_entries=later_entries)
        return path

    def record_write_applied(
        self, nodeid: int, write: WriteProgress, change: int, path: str, membership: Membership | None
    ) -> None:
        """Record that a node has applied the operation `write.changes[change]` of a user's write to the file `path`."""
        stored = self.stored.get(write.write)
        if stored is None or stored.change < change:
            entry = self.replicas[nodeid].entries.get(path)
            # In a burst of writes, this write might have been evicted after other nodes applied it.
            holders = self._find_holders(path, entry) if entry else frozenset()
            stored = StoredWrite(write.write, change, write.node, path, membership, entry, holders=holders)
        if stored.change == change:
            self.stored[write.write] = replace(stored, holders=stored.holders | {nodeid}, is_lost=False)
        if len(self.stored) > MAX_TRACKED_WRITES:
            oldest = next(other for other in self.stored.values() if not other.is_lost)
            del self.stored[oldest.write]

    def _find_holders(self, path: str, entry: TreeEntry) -> frozenset[int]:
        return frozenset(nodeid for nodeid, replica in self.replicas.items() if replica.entries.get(path) == entry)

    def record_write_finished(self, body: ev.WriteFinished) -> None:
        """Record the result of a write. If it succeeded, the earlier writes that it has replaced no longer matter."""
        stored = self.stored.get(body.write)
        if stored is None:
            return
        if body.failed:
            del self.stored[body.write]
            return
        self.stored[body.write] = replace(stored, is_acknowledged=True)
        for other in [*self.stored.values()]:
            is_replaced = other.path == stored.path and stored.entry in other.later_entries
            if is_replaced and other.is_acknowledged and not other.is_lost:
                del self.stored[other.write]

    def record_tree_replaced(self, nodeid: int, rows: Iterable[TreeEntry]) -> None:
        """Record that a node has loaded its tree from disk or adopted the leader's tree, with the entries `rows`."""
        replica = Replica(rows)
        self.replicas[nodeid] = replica
        self.diverged.discard(nodeid)
        self.unknown_disks.discard(nodeid)
        self.unchecked.update(self.replicas)
        for write in self.stored.values():
            if write.has_led_to(replica.entries.get(write.path)):
                self.stored[write.write] = replace(write, holders=write.holders | {nodeid}, is_lost=False)
            else:
                self.stored[write.write] = replace(write, holders=write.holders - {nodeid})

    def remove_replica(self, nodeid: int, unsaved: Iterable[StoredWrite]) -> None:
        """Record that a node's pmxcfs has stopped, and that the node no longer has the `unsaved` writes."""
        for by_node in (self.replicas, self.groups, self._backlogs):
            by_node.pop(nodeid, None)
        self.forget_groups(nodeid, *wire.GROUPS.values())
        self._regrouping.discard(nodeid)
        self.diverged.discard(nodeid)
        self.unchecked = set(self.replicas)
        for write in unsaved:
            self.stored[write.write] = replace(write, holders=write.holders - {nodeid})

    def mark_lost(self, write: StoredWrite, now_ns: int) -> None:
        """Record that an acknowledged write is lost."""
        self.stored[write.write] = replace(write, is_lost=True, lost_ns=now_ns)
        for oldest in self.lost_writes[:-MAX_LOST_WRITES]:
            del self.stored[oldest.write]
