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

from __future__ import annotations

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
        self._partition: frozenset[int] = frozenset()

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
        if self.clients.pop(nodeid, None) is not None and not self._is_lms:
            self._decide_ffsplit()

    def _decide_ffsplit(self) -> None:
        clients = self.clients.values()
        member_pairs = (
            (peer, self.clients[nodeid]) for peer in clients for nodeid in peer.members & self.clients.keys()
        )
        if len({client.nodelist for client in clients}) > 1 or any(
            (peer.ring_id, peer.members) != (other.ring_id, other.members) for peer, other in member_pairs
        ):
            return
        best: QnetdClient | None = None
        for client in clients:
            if self._is_better_partition(client, best):
                best = client
        self._partition = best.members if best is not None else frozenset()
        for client in clients:
            client.vote = client.nodeid in self._partition
            client.vote_sent = False
        if losers := [client for client in clients if not client.vote]:
            for client in losers:
                client.vote_sent = True
                self._send_vote(client.nodeid, False)
        else:
            self._grant_votes()

    def _grant_votes(self) -> None:
        for client in self.clients.values():
            if client.vote:
                self._send_vote(client.nodeid, True)

    def _is_better_partition(self, client: QnetdClient, best: QnetdClient | None) -> bool:
        """Return whether the partition of `client` takes precedence over the partition of `best`.

        Source: `qnetd-algo-ffsplit.c: qnetd_algo_ffsplit_partition_cmp`.
        """
        if 2 * len(client.members) != len(client.nodelist):
            return 2 * len(client.members) > len(client.nodelist)
        connected_counts = [len(peer.members & self.clients.keys()) if peer else 0 for peer in (client, best)]
        had_vote = [peer is not None and peer.nodeid in self._partition for peer in (client, best)]
        if connected_counts[0] != connected_counts[1]:
            return connected_counts[0] > connected_counts[1]
        return had_vote[0] if had_vote[0] != had_vote[1] else self._tie_breaker_node(client.nodelist) in client.members

    def _tie_breaker_node(self, nodes: frozenset[int]) -> int:
        """Return the ID of the tie-breaker node, choosing the lowest or highest from `nodes`."""
        choice = {"lowest": min, "highest": max}.get(self._tie_breaker)
        return choice(nodes) if choice is not None else int(self._tie_breaker)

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
        partition_sizes = Counter(rings.values())
        if is_new and any(peer.vote and peer.ring_id != client.ring_id for peer in self.clients.values()):
            # A newly connected node can't take the votes from a partition that already has them.
            client.vote_sent = False
            self._send_vote(client.nodeid, False)
            return
        largest = [ring_id for ring_id, nodes in partition_sizes.items() if nodes == max(partition_sizes.values())]
        if len(largest) > 1:
            tie_breaker_node = self._tie_breaker_node(frozenset(rings))
            largest = [client.ring_id if client.nodeid == tie_breaker_node else rings.get(tie_breaker_node)]
            # As in qnetd, a tie-breaker that is configured by ID gets the votes only for itself.
            if self._tie_breaker == str(tie_breaker_node):
                largest = [client.ring_id if client.nodeid == tie_breaker_node else None]
        client.vote = len(partition_sizes) == 1 or client.ring_id in largest
        self._send_vote(client.nodeid, client.vote)
