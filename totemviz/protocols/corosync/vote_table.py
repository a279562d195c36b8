"""Votequorum's table of votes, with one row for each known node and one for the QDevice."""

from collections.abc import Callable, Collection
from enum import IntEnum, IntFlag

import msgspec

QDEVICE_NODEID = 0


class NodeFlag(IntFlag):
    """The status bits that a node announces in a votequorum nodeinfo message (`votequorum.c: NODE_FLAGS_*`).

    Attributes:
        QUORATE: The node is quorate.
        LEAVING: The node is shutting down with `allow_downscale`.
        WFA_STATUS: The node is waiting for all nodes, because of `wait_for_all`.
        FIRST: The node hasn't been in a ring with other nodes since it started.
        QDEVICE_REGISTERED: corosync-qdevice has registered on the node.
        QDEVICE_ALIVE: corosync-qdevice polls in time.
        QDEVICE_CAST_VOTE: The QDevice votes for the node.
        QDEVICE_MASTER_WINS: The QDevice's `master_wins` option is on. The simulator never sets this bit.
        QDEVICE_EXTRA_INFO_SET: The node's QDevice daemon has shared extra data, which corosync-qdevice never does.
    """

    QUORATE = 1
    LEAVING = 2
    WFA_STATUS = 4
    FIRST = 8
    QDEVICE_REGISTERED = 16
    QDEVICE_ALIVE = 32
    QDEVICE_CAST_VOTE = 64
    QDEVICE_MASTER_WINS = 128
    QDEVICE_EXTRA_INFO_SET = 256


class VoteNodeState(IntEnum):
    """Whether votequorum counts a node's votes. Only those of a `MEMBER` count.

    A `DEAD` node isn't in the current ring, and a `LEAVING` node has announced its shutdown with `allow_downscale`. The
    numeric values appear in a log message.
    """

    MEMBER = 1
    DEAD = 2
    LEAVING = 3


class VoteNode(msgspec.Struct):
    """The votes and state of one node in the vote table. `flags` is a combination of `NodeFlag` bits."""

    nodeid: int
    votes: int = 0
    expected_votes: int = 0
    flags: int = 0
    state: VoteNodeState = VoteNodeState.DEAD

    def set_flag(self, flag: NodeFlag, is_set: bool) -> None:
        """Set or clear one bit of `flags`."""
        if is_set:
            self.flags |= flag
        else:
            self.flags &= ~flag

    def snapshot(self) -> tuple[int, int, int, VoteNodeState]:
        """Return (votes, expected votes, flags, state), which can be compared later to detect a change."""
        return self.votes, self.expected_votes, self.flags, self.state


def compute_majority(votes: int) -> int:
    """Return the smallest number that is more than half of `votes`."""
    return votes // 2 + 1


class VoteTable:
    """Votequorum's table of votes, with one row for each known node and one for the QDevice.

    A new table knows only this node. Use `add` and `find` to maintain the other rows.

    Args:
        us: The row of this node.
        device_votes: The QDevice's votes, or 0 if there is no QDevice.
        log: Called with the text of each debug message.

    Attributes:
        nodes: The rows of all known nodes, including this one.
        qdevice: The row of the QDevice.
        lowest: The lowest node ID of the last partition in which this node had a majority, for `auto_tie_breaker`. It
            is None until then, so a node that has just booted can't win a tie.
        highest: The highest node ID of that partition, or None.
    """

    def __init__(self, us: VoteNode, device_votes: int, log: Callable[[str], None]) -> None:
        self.us = us
        self.qdevice = VoteNode(QDEVICE_NODEID, device_votes)
        self.nodes = [us]
        self.lowest: int | None = None
        self.highest: int | None = None
        self._log = log

    def find(self, nodeid: int) -> VoteNode | None:
        """Return the row of a node, or None if the node is unknown. Node ID 0 is the QDevice."""
        if nodeid == QDEVICE_NODEID:
            return self.qdevice
        return next((node for node in self.nodes if node.nodeid == nodeid), None)

    def add(self, nodeid: int) -> VoteNode:
        """Insert and return a row for a new node (`node_add_ordered`).

        The row goes before the first higher node ID. If there is none, it goes before the last row, as in corosync.
        """
        position = len(self.nodes) - 1
        for index, node in enumerate(self.nodes):
            if nodeid < node.nodeid:
                position = index
                break
        self.nodes.insert(position, VoteNode(nodeid))
        return self.nodes[position]

    def members(self) -> list[VoteNode]:
        """Return the rows of the nodes that are members of the current ring. The QDevice isn't included."""
        return [node for node in self.nodes if node.state is VoteNodeState.MEMBER]

    def set_expected_votes(self, votes: int) -> None:
        """Set the expected votes of all members. A value of 0 changes nothing."""
        if votes:
            for node in self.members():
                node.expected_votes = votes

    def count_present_votes(self) -> tuple[int, int]:
        """Return (total votes, number of voters) for the members and the QDevice, even if it isn't casting its vote.

        Source: `votequorum.c: get_total_votes`.
        """
        voters = self.members()
        if self.qdevice.votes:
            voters.append(self.qdevice)
        return sum(node.votes for node in voters), len(voters)

    def count_quorum_votes(self) -> tuple[int, int, int]:
        """Return the members' (total votes, number of voters, highest expected votes) (`calculate_quorum`).

        The QDevice counts only if it is voting for this node.
        """
        expected = total = voters = 0
        for node in self.nodes:
            self._log(f"node {node.nodeid} state={node.state}, votes={node.votes}, expected={node.expected_votes}")
            if node.state is VoteNodeState.MEMBER:
                expected = max(expected, node.expected_votes)
                total += node.votes
                voters += 1
        if self.us.flags & NodeFlag.QDEVICE_CAST_VOTE:
            self._log(f"node 0 state=1, votes={self.qdevice.votes}")
            total += self.qdevice.votes
            voters += 1
        return total, voters, expected

    def record_lowest_and_highest(self) -> None:
        """Store the lowest and highest node ID of the current members in `lowest` and `highest`.

        Call this while the partition has a majority. `wins_tie_breaker` later uses these IDs.
        """
        member_ids = [node.nodeid for node in self.members()]
        self.lowest = min(member_ids)
        self.highest = max(member_ids)
        self._log(f"lowest node id: {self.lowest} us: {self.us.nodeid}")
        self._log(f"highest node id: {self.highest} us: {self.us.nodeid}")

    def is_member(self, nodeid: int | None) -> bool:
        """Return whether the table lists the node as a member of the current ring."""
        return any(node.nodeid == nodeid for node in self.members())

    def wins_tie_breaker(self, choice: str, members: Collection[int], previous: Collection[int]) -> bool:
        """Return whether this partition gets quorum in an even split (`check_auto_tie_breaker`).

        Args:
            choice: The `auto_tie_breaker_node` setting. With "lowest" or "highest", the partition wins if it has the
                node `lowest` or `highest`. With space-separated node IDs, it wins if it has a listed node, and hasn't
                just lost a node that is listed earlier.
            members: The node IDs of the current ring.
            previous: The node IDs of the previous ring.
        """
        if choice in ("lowest", "highest"):
            decision = self.is_member(self.lowest if choice == "lowest" else self.highest)
            self._log(f"ATB_{choice.upper()} decision: {decision:d}")
            return decision
        absent_nodes: list[int] = []
        for nodeid in map(int, choice.split()):
            if nodeid not in members:
                absent_nodes.append(nodeid)
                continue
            for other in absent_nodes:
                if other in previous:
                    self._log(f"ATB_LIST found node {other} in previous partition but not here, quorum denied")
                    return False
            self._log(f"ATB_LIST found node {nodeid} in current partition, we can be quorate")
            return True
        self._log("ATB_LIST found no list nodes in current partition, we cannot be quorate")
        return False
