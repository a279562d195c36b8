"""The corosync-qnetd server, which decides which partition gets the QDevice's votes.

On each node, corosync-qdevice reports the node's membership to the server and receives a vote. The algorithm is set in
corosync.conf:

- `ffsplit` votes for the partition that has the majority. In an even split, it prefers the half with more connected
  nodes, then the half that had the vote before, and then the half with the tie-breaker node. The losing nodes must
  acknowledge before the winning nodes are notified.
- `lms` (last man standing) has enough votes to make a single node quorate. It prefers the partition with the most
  connected nodes, and then the one with the tie-breaker node.

Neither algorithm decides while nodes that list each other as members report different ring IDs. A failed node still
counts until its connection times out.

The code follows `qnetd-algo-ffsplit.c` and `qnetd-algo-lms.c` in corosync-qdevice 3.0.3. Two features aren't simulated:
heuristics, which need a custom script, and that a quorate node with `wait_for_all` keeps the `lms` votes when the
server is unreachable.
"""

from collections import Counter
from collections.abc import Callable

import msgspec

from totemviz.protocols.totem.effects import RingId


class QnetdClient(msgspec.Struct):
    """A node that is connected to the QNetd server, with the membership that it last reported.

    Attributes:
        nodelist: The IDs of all nodes in the node's corosync.conf.
        members: The node IDs in the membership that the node last reported.
        vote: True if the node was granted the vote, False if it was denied, or None if there is no decision yet.
        vote_sent: With ffsplit, whether the node has yet to acknowledge a denied vote. With lms, whether the node has
            already had a reply.
    """

    nodeid: int
    nodelist: frozenset[int]
    ring_id: RingId | None = None
    members: frozenset[int] = frozenset()
    vote: bool | None = None
    vote_sent: bool = False


class Qnetd:
    """The voting logic of the QNetd server for one cluster.

    Call the `handle_*` methods as the nodes' messages arrive. The decisions are reported through `send_vote`.

    Args:
        algorithm: "ffsplit" (fifty-fifty split), or any other value for lms (last man standing).
        tie_breaker: "lowest", "highest", or a node ID.
        send_vote: Called with a node ID and the vote for the ring that the node last reported: True if it is granted,
            False if it is denied, or None if the node must wait.
        schedule_retry: Called with a node ID to request a later call of `decide` for that node.
    """

    def __init__(
        self,
        algorithm: str,
        tie_breaker: str,
        send_vote: Callable[[int, bool | None], None],
        schedule_retry: Callable[[int], None],
    ) -> None:
        self._is_lms = algorithm != "ffsplit"
        self._tie_breaker = tie_breaker
        self._send_vote = send_vote
        self._schedule_retry = schedule_retry
        self.clients: dict[int, QnetdClient] = {}
        self._winning_partition: frozenset[int] = frozenset()
        """The members of the partition that last got the vote from `ffsplit`."""

    def handle_membership(
        self, nodeid: int, nodelist: frozenset[int], ring_id: RingId, members: frozenset[int]
    ) -> None:
        """Record the membership that a node reports, and decide on the votes, which are sent through `send_vote`.

        Args:
            nodeid: The ID of the reporting node.
            nodelist: The IDs of all nodes in its corosync.conf.
            ring_id: The ID of its new ring.
            members: The node IDs of that ring's members.
        """
        client = self.clients.setdefault(nodeid, QnetdClient(nodeid, nodelist))
        if self._is_lms:  # lms decides based on the previously reported membership.
            previous_ring_id = client.ring_id or ring_id
            client.ring_id = ring_id
            self._decide_lms(client, previous_ring_id)
        client.nodelist = nodelist
        client.ring_id = ring_id
        client.members = members
        if not self._is_lms:
            self._decide_ffsplit()

    def decide(self, nodeid: int) -> None:
        """Decide again whether a node gets the QDevice's vote, and report the decision through `send_vote`.

        This applies only to the `lms` (last man standing) algorithm. Nothing happens with `ffsplit`, or if the node
        hasn't reported a membership.
        """
        if self._is_lms and nodeid in self.clients:
            self._decide_lms(self.clients[nodeid], self.clients[nodeid].ring_id)

    def handle_acknowledgment(self, nodeid: int) -> None:
        """Record that a node has acknowledged its vote.

        With `ffsplit`, the winning partition gets its votes only after all nodes that were denied the vote have
        acknowledged.
        """
        client = self.clients.get(nodeid)
        if client is not None and client.vote_sent and not self._is_lms:
            client.vote_sent = False
            if not any(other.vote_sent for other in self.clients.values()):
                self._grant_votes()

    def handle_disconnect(self, nodeid: int) -> None:
        """Forget a node whose connection has ended. With `ffsplit`, decide again on the votes of the other nodes.

        Nothing happens if the node has never reported a membership.
        """
        client = self.clients.pop(nodeid, None)
        if client is not None and not self._is_lms:
            self._decide_ffsplit()

    def _decide_ffsplit(self) -> None:
        if not self._are_reports_consistent():
            return
        clients = self.clients.values()
        best: QnetdClient | None = None
        for client in clients:
            if self._is_better_partition(client, best):
                best = client
        self._winning_partition = best.members if best is not None else frozenset()
        for client in clients:
            client.vote = client.nodeid in self._winning_partition
            client.vote_sent = False
        if losers := [client for client in clients if not client.vote]:
            for client in losers:
                client.vote_sent = True
                self._send_vote(client.nodeid, False)
        else:
            self._grant_votes()

    def _are_reports_consistent(self) -> bool:
        """Return whether all nodes have the same nodelist, and each node reports the same ring as its members."""
        if len({client.nodelist for client in self.clients.values()}) > 1:
            return False
        for client in self.clients.values():
            for nodeid in client.members & self.clients.keys():
                member = self.clients[nodeid]
                if member.ring_id != client.ring_id or member.members != client.members:
                    return False
        return True

    def _grant_votes(self) -> None:
        for client in self.clients.values():
            if client.vote:
                self._send_vote(client.nodeid, True)

    def _is_better_partition(self, client: QnetdClient, best: QnetdClient | None) -> bool:
        """Return whether the partition of `client` takes precedence over the partition of `best`.

        Source: `qnetd-algo-ffsplit.c: qnetd_algo_ffsplit_partition_cmp`.
        """
        is_exactly_half = 2 * len(client.members) == len(client.nodelist)
        if not is_exactly_half:
            return 2 * len(client.members) > len(client.nodelist)
        connected = len(client.members & self.clients.keys())
        best_connected = 0 if best is None else len(best.members & self.clients.keys())
        if connected != best_connected:
            return connected > best_connected
        had_vote = client.nodeid in self._winning_partition
        best_had_vote = best is not None and best.nodeid in self._winning_partition
        if had_vote != best_had_vote:
            return had_vote
        return self._get_tie_breaker_node(client.nodelist) in client.members

    def _get_tie_breaker_node(self, nodes: frozenset[int]) -> int:
        """Return the ID of the tie-breaker node, choosing the lowest or highest from `nodes`."""
        if self._tie_breaker == "lowest":
            return min(nodes)
        if self._tie_breaker == "highest":
            return max(nodes)
        return int(self._tie_breaker)

    def _decide_lms(self, client: QnetdClient, previous_ring_id: RingId | None) -> None:
        """Send one node its lms vote. `previous_ring_id` is the ring that the node reported before."""
        rings = {nodeid: previous_ring_id if peer is client else peer.ring_id for nodeid, peer in self.clients.items()}
        same_partition = (
            peer for peer in self.clients.values() if peer.nodeid in client.members or client.nodeid in peer.members
        )
        is_new = not client.vote_sent
        client.vote_sent = True
        if any(peer.ring_id != client.ring_id for peer in same_partition):
            client.vote = None
            self._send_vote(client.nodeid, None)
            self._schedule_retry(client.nodeid)
            return
        has_other_partition_won = any(peer.vote and peer.ring_id != client.ring_id for peer in self.clients.values())
        if is_new and has_other_partition_won:
            # A newly connected node can't take the votes from a partition that already has them.
            client.vote_sent = False
            self._send_vote(client.nodeid, False)
            return
        client.vote = self._wins_lms(client, rings)
        self._send_vote(client.nodeid, client.vote)

    def _wins_lms(self, client: QnetdClient, rings: dict[int, RingId | None]) -> bool:
        """Return whether a node is in the largest partition, or wins a tie. `rings` maps each node to its ring."""
        partition_sizes = Counter(rings.values())
        if len(partition_sizes) == 1:
            return True
        largest_size = max(partition_sizes.values())
        largest = [ring_id for ring_id, size in partition_sizes.items() if size == largest_size]
        if len(largest) == 1:
            return client.ring_id in largest
        tie_breaker_node = self._get_tie_breaker_node(frozenset(rings))
        if client.nodeid == tie_breaker_node:
            return True
        # As in qnetd, a tie-breaker that is configured by ID gets the votes only for itself.
        is_configured_by_id = self._tie_breaker == str(tie_breaker_node)
        return not is_configured_by_id and client.ring_id == rings.get(tie_breaker_node)
