"""Votequorum's table of votes, with one row for each known node and one for the QDevice."""

from __future__ import annotations

from collections.abc import Callable, Collection
from enum import IntEnum, IntFlag

import msgspec

QDEVICE_NODEID = 0


class NodeFlag(IntFlag):
    """The flags of a nodeinfo message (`votequorum.c: NODE_FLAGS_*`)."""

    QUORATE = 1
    LEAVING = 2
    WFA_STATUS = 4
    FIRST = 8
    QDEVICE_REGISTERED = 16
    QDEVICE_ALIVE = 32
    QDEVICE_CAST_VOTE = 64
    QDEVICE_MASTER_WINS = 128


class VoteNodeState(IntEnum):
    """The state of a node in the vote table. The values appear in a log message."""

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

    def snapshot(self) -> tuple[int, int, int, VoteNodeState]:
        """Return (votes, expected votes, flags, state), which can be compared later to detect a change."""
        return self.votes, self.expected_votes, self.flags, self.state


def compute_majority(votes: int) -> int:
    """Return the smallest number that is more than half of `votes`."""
    return (votes + 2) // 2


class VoteTable:
    """The votes of all known nodes. `log` is called with debug messages for the VOTEQ subsystem.

    Attributes:
        us: The row of this node.
        qdevice: The row of the QDevice.
    """

    def __init__(self, us: VoteNode, device_votes: int, log: Callable[[str], None]) -> None:
        self.us = us
        self.qdevice = VoteNode(QDEVICE_NODEID, device_votes)
        self.nodes = [us]
        self.lowest = self.highest = us.nodeid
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
        for node in self.members():
            node.expected_votes = votes or node.expected_votes

    def count_present_votes(self) -> tuple[int, int]:
        """Return (total votes, number of voters) for the members and the QDevice, even if it isn't casting its vote.

        Source: `votequorum.c: get_total_votes`.
        """
        members, device = self.members(), self.qdevice.votes
        return sum(node.votes for node in members) + device, len(members) + bool(device)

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
        """Record the lowest and highest node ID of a quorate partition, for the tie-breaker."""
        member_ids = [node.nodeid for node in self.members()]
        self.lowest, self.highest = min(member_ids), max(member_ids)
        self._log(f"lowest node id: {self.lowest} us: {self.us.nodeid}")
        self._log(f"highest node id: {self.highest} us: {self.us.nodeid}")

    def is_member(self, nodeid: int) -> bool:
        """Return whether the table lists the node as a member of the current ring."""
        return any(node.nodeid == nodeid for node in self.members())

    def wins_tie_breaker(self, choice: str, members: Collection[int], previous: Collection[int]) -> bool:
        """Return whether this partition contains the tie-breaker node (`check_auto_tie_breaker`).

        Args:
            choice: "lowest", "highest", or space-separated node IDs. With a list, the first listed member decides,
                unless a node listed before it was in the previous ring.
            members: The members of the current ring.
            previous: The members of the previous ring.
        """
        if choice in ("lowest", "highest"):
            decision = self.is_member(self.lowest if choice == "lowest" else self.highest)
            self._log(f"ATB_{choice.upper()} decision: {decision:d}")
            return decision
        earlier: list[int] = []
        for nodeid in map(int, choice.split()):
            if nodeid not in members:
                earlier.append(nodeid)
                continue
            for other in earlier:
                if other in previous:
                    self._log(f"ATB_LIST found node {other} in previous partition but not here, quorum denied")
                    return False
            self._log(f"ATB_LIST found node {nodeid} in current partition, we can be quorate")
            return True
        self._log("ATB_LIST found no list nodes in current partition, we cannot be quorate")
        return False
