"""The progress of the synchronization with which pmxcfs makes /etc/pve equal on all members of its group.

Each member multicasts the version of its tree. The member with the highest version becomes the leader, and multicasts
the entries that differ on any member (`dcdb.c: dcdb_process_state_update`). All of this is read from the messages, so
it works for captures too.
"""

from collections.abc import Collection, Mapping
from enum import StrEnum, auto
from typing import NamedTuple

from totemviz.events.events import UNKNOWN
from totemviz.events.message_contents import MessageContent, Purpose
from totemviz.model.state.records.deliveries import Membership, Message
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.sentinels import NO_NODE
from totemviz.units import SECOND

MAX_NAMED_UPDATES = 16
RECENT_SYNC_NS = SECOND
"""How long a synchronization is still shown after it has ended."""
SYNC_PURPOSES = frozenset({Purpose.SYNC_START, Purpose.SYNC_STATE, Purpose.SYNC_UPDATE, Purpose.SYNC_COMPLETE})


class TreeVersion(NamedTuple):
    """The version of a member's /etc/pve, and the Unix time of its last change. Both can be `UNKNOWN`."""

    version: int
    mtime: int

    @property
    def is_known(self) -> bool:
        """Whether the message included the version."""
        return self.version >= 0


class SyncRole(StrEnum):
    """How the tree of a participant compares with that of the leader. `UPDATED` means that it was older at first."""

    LEADER = auto()
    EQUAL = auto()
    OLDER = auto()
    UPDATED = auto()


class FileSync(NamedTuple):
    """The progress of one synchronization of /etc/pve, based on the messages sent so far.

    Attributes:
        participants: The IDs of the nodes in the pmxcfs group. For a capture, these are all members of the ring.
        versions: The version that each participant has announced so far, by node ID.
        leader: The ID of the node whose tree all others adopt, or `NO_NODE` if the leader isn't decided or known yet.
        updates: The names of the first entries that the leader has sent. The root entry holds only the version, and is
            left out.
        update_count: The number of entries that the leader has sent, without the root.
        finished_ns: The time at which the leader sent its last update, or -1.
        earlier_outdated: The (node ID, version) pairs that were outdated in earlier synchronizations of the same ring.
    """

    membership: Membership
    participants: tuple[int, ...]
    versions: Mapping[int, TreeVersion]
    leader: int = NO_NODE
    updates: tuple[str, ...] = ()
    update_count: int = 0
    finished_ns: int = -1
    earlier_outdated: frozenset[tuple[int, TreeVersion]] = frozenset()

    @property
    def leader_tree(self) -> TreeVersion | None:
        """The version that the leader has announced, or None if there is no leader or the message wasn't seen."""
        return self.versions.get(self.leader)

    @property
    def outdated_versions(self) -> frozenset[tuple[int, TreeVersion]]:
        """The (node ID, version) pairs of the nodes whose announced version differs from the leader's."""
        if self.leader_tree is None:
            return frozenset()
        return frozenset((nodeid, tree) for nodeid, tree in self.versions.items() if tree != self.leader_tree)

    @property
    def is_finished(self) -> bool:
        """Whether the leader has sent its last update."""
        return self.finished_ns >= 0

    @property
    def is_retry(self) -> bool:
        """Whether every outdated node has already failed a resync, for example because its disk is full."""
        return bool(self.outdated_versions) and self.outdated_versions <= self.earlier_outdated

    @property
    def has_differences(self) -> bool:
        """Whether the messages so far show that the trees of the participants weren't equal."""
        known_versions = {tree for tree in self.versions.values() if tree.is_known}
        return self.update_count > 0 or len(known_versions) > 1

    def is_decided(self, nodes: Mapping[int, NodeSnapshot]) -> bool:
        """Return whether any node has chosen the leader yet.

        The `leader` attribute is set earlier, as soon as the last node has sent its version.
        """
        if self.leader == NO_NODE:
            return False
        if self.is_finished or self.update_count > 0:
            return True
        # A node stays in the mode `START_SYNC` until it has received all versions.
        return any(nodes[nodeid].dcdb_mode != "START_SYNC" for nodeid in self.participants if nodeid in nodes)

    def list_outdated(self) -> list[int]:
        """Return the IDs of the nodes in `outdated_versions`, in order."""
        return sorted(nodeid for nodeid, _ in self.outdated_versions)

    def list_updated(self, nodes: Mapping[int, NodeSnapshot], *, is_simulated: bool) -> list[int]:
        """Return the IDs of the nodes that are known to have adopted the leader's tree."""
        outdated = (nodes[nodeid] for nodeid in self.list_outdated() if nodeid in nodes)
        return [
            node.info.nodeid for node in outdated if self.find_role(node, is_simulated=is_simulated) is SyncRole.UPDATED
        ]

    def might_have_updated(self, node: NodeSnapshot) -> bool:
        """Return whether a node was sent a newer tree, but nothing shows whether it has adopted that tree."""
        own_tree = self.versions.get(node.info.nodeid)
        was_outdated = own_tree is not None and own_tree != self.leader_tree
        is_mode_unknown = not node.dcdb_mode
        return self.is_finished and was_outdated and is_mode_unknown

    def find_role(self, node: NodeSnapshot, *, is_simulated: bool) -> SyncRole | None:
        """Return the role of a node that has announced its version, or None if the leader's version isn't known."""
        if node.info.nodeid == self.leader:
            return SyncRole.LEADER
        leader_tree = self.leader_tree
        if leader_tree is None or not leader_tree.is_known:
            return None
        if self.versions[node.info.nodeid] == leader_tree:
            return SyncRole.EQUAL
        # A recording doesn't show a node's current version.
        has_adopted = node.version >= leader_tree.version if is_simulated else node.dcdb_mode == "SYNCED"
        return SyncRole.UPDATED if self.is_finished and has_adopted else SyncRole.OLDER


def advance_sync(sync: FileSync | None, message: Message, group: Collection[int], time_ns: int) -> FileSync | None:
    """Return a synchronization after one more multicast of its membership, which was sent at `time_ns`.

    `sync` is None if none has begun. `group` has the IDs of the nodes in the pmxcfs group as the sender knows it, or
    is empty if that is unknown.
    """
    for content in message.contents:
        if content.purpose is Purpose.SYNC_START:
            participants = tuple(sorted(group or message.membership.members))
            earlier = (sync.earlier_outdated | sync.outdated_versions) if sync else frozenset()
            sync = FileSync(message.membership, participants, versions={}, earlier_outdated=earlier)
        elif sync is not None and content.is_complete:
            sync = _add_content(sync, message.sender, content, time_ns)
    return sync


def _select_leader(participants: Collection[int], versions: Mapping[int, TreeVersion]) -> int:
    """Return the ID of the node with the newest tree, or `NO_NODE` if any version is unknown."""
    if not participants or any(nodeid not in versions for nodeid in participants):
        return NO_NODE
    if any(tree.version == UNKNOWN for tree in versions.values()):
        return NO_NODE
    # In a tie, `max` returns the lowest node ID (`dcdb.c: dcdb_select_leader`).
    return max(sorted(versions), key=lambda nodeid: versions[nodeid])


def _add_content(sync: FileSync, sender: int, content: MessageContent, time_ns: int) -> FileSync:
    if content.purpose is Purpose.SYNC_STATE:
        versions = {**sync.versions, sender: TreeVersion(content.version, content.mtime)}
        return sync._replace(versions=versions, leader=_select_leader(sync.participants, versions))
    if content.purpose is Purpose.SYNC_UPDATE and content.path:
        updates = (*sync.updates, content.path)[:MAX_NAMED_UPDATES]
        return sync._replace(leader=sender, updates=updates, update_count=sync.update_count + 1)
    if content.purpose is Purpose.SYNC_COMPLETE:
        return sync._replace(leader=sender, participants=tuple(sorted(sync.versions)), finished_ns=time_ns)
    return sync
