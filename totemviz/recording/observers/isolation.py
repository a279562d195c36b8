"""Inference of what a captured node does while it has no links, and therefore sends nothing but pings (`Rule.RING`).

Such a node times out and forms a single-node ring, but none of that appears in packets. Only its later messages reveal
it. A proposal is a join message or a commit token that the node sent.
"""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import zip_longest
from operator import attrgetter

from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import RING_SEQ_STEP
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.ring_facts import Proposal
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS, SECOND

RECOVERY_LAPS = 4
"""The minimum number of laps before a new ring becomes operational."""

_JOIN_TOLERANCE_NS = SECOND
"""The maximum delay between a running node's token timeout and its first join message."""

_RESUME_NS = 100 * MS
"""How long before its first join message a paused node can answer the pings that have piled up."""

_UNKNOWN_STATE = Status(Part.COROSYNC, State.UNKNOWN)


def find_isolations(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the events of each captured node that stops sending, either in a ring or during a membership change.

    If a later message shows that the node then formed a single-node ring, that ring is dated to the node's consensus
    timeout. Otherwise, the node's state is unknown. Only the time before the Unix time `until_ns` is considered.
    """
    observer = _IsolationObserver(traffic, coverage)
    for ring_id, ring in traffic.rings.by_id.items():
        if ring.stopped_ns + traffic.token_ns <= until_ns:
            for node in ring.members:
                yield from observer.follow_member(node, ring_id)
    for node, proposals in traffic.rings.proposals.items():
        for proposal, next_proposal in zip_longest(proposals, proposals[1:]):
            if proposal.last_ns + traffic.consensus_ns <= until_ns:
                yield from observer.follow_proposal(node, proposal, next_proposal)


class _IsolationObserver:
    """Infers what a node did after its last packet."""

    def __init__(self, traffic: Traffic, coverage: Coverage) -> None:
        self._traffic = traffic
        self._rings = traffic.rings
        self._coverage = coverage

    def follow_member(self, node: int, ring_id: RingId) -> Iterator[Inference]:
        """Yield the inferred events of a member that stops passing the token and doesn't send a join message."""
        traffic = self._traffic
        ring = self._rings.by_id[ring_id]
        is_still_forming = ring.committed and node not in ring.forwarded_ns
        if is_still_forming:
            return
        visited_ns = ring.forwarded_ns.get(node, ring.stopped_ns)
        if node == ring_id.rep:  # Its timeout also runs while it holds the token of an idle ring.
            visited_ns = min(visited_ns, ring.forwarded_ns.get(ring.members[-1], visited_ns))
        timeout_ns = visited_ns + traffic.token_ns
        join_due_ns = timeout_ns + traffic.hold_ns + _JOIN_TOLERANCE_NS
        next_proposal = self._find_proposal_after(node, visited_ns)
        has_joined_in_time = next_proposal is not None and next_proposal.first_ns < join_due_ns
        if has_joined_in_time or not self._coverage.covers(node, visited_ns, join_due_ns):
            return

        consensus_due_ns = timeout_ns + traffic.consensus_ns
        memberships = list(self._infer_single_node_membership(node, ring_id.seq, consensus_due_ns, next_proposal))
        is_recovering = ring.committed and max(ring.last_token_seqs.values()) < RECOVERY_LAPS * len(ring.members)
        resumes_membership_change = is_recovering and next_proposal is not None
        if not resumes_membership_change:
            yield Inference(timeout_ns, node, _UNKNOWN_STATE, Rule.RING)
        if memberships or self._has_gathered_unseen(node, ring_id, timeout_ns, next_proposal):
            yield Inference(timeout_ns, node, Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=ring.members), Rule.RING)
            yield from memberships

    def _find_proposal_after(self, node: int, time_ns: int) -> Proposal | None:
        proposals = self._rings.proposals.get(node, [])
        index = bisect_right(proposals, time_ns, key=attrgetter("first_ns"))
        return proposals[index] if index < len(proposals) else None

    def _has_gathered_unseen(self, node: int, ring_id: RingId, timeout_ns: int, next_proposal: Proposal | None) -> bool:
        """Return whether a node was running, but couldn't send its first join messages because its links were down."""
        if next_proposal is None or next_proposal.ring_seq != ring_id.seq:
            return False
        traffic = self._traffic
        since_ns = timeout_ns - traffic.token_ns
        losses = (loss for loss in traffic.ping_losses if since_ns <= loss.time_ns <= next_proposal.first_ns)
        first_row = bisect_right(traffic.messages.times_ns, timeout_ns)
        until_ns = min(timeout_ns + _JOIN_TOLERANCE_NS, next_proposal.first_ns - _RESUME_NS)
        end_row = bisect_right(traffic.messages.times_ns, until_ns)
        was_running = any(route.source == node for route in traffic.routes[first_row:end_row])
        return was_running and any(loss.involves(node) for loss in losses)

    def follow_proposal(self, node: int, proposal: Proposal, next_proposal: Proposal | None) -> Iterator[Inference]:
        """Yield the inferred events of a node whose membership change stops after a join message or a commit token."""
        traffic = self._traffic
        match proposal.message:  # `due_ns` is when the node gives up on its peers.
            case wire.Join(is_leave=False):
                consensus_rounds = (proposal.last_ns - proposal.first_ns) // traffic.consensus_ns + 1
                due_ns = proposal.first_ns + consensus_rounds * traffic.consensus_ns
            case wire.CommitToken(ring_id=ring_id) if node not in self._rings.by_id[ring_id].forwarded_ns:
                due_ns = proposal.first_ns + traffic.token_ns + traffic.consensus_ns
            case _:
                return
        if next_proposal is not None and next_proposal.first_ns <= due_ns:
            return
        yield from self._infer_single_node_membership(node, proposal.ring_seq, due_ns, next_proposal)
        is_never_heard_again = next_proposal is None and self._find_single_node_ring(node, proposal.ring_seq) is None
        if is_never_heard_again and self._coverage.covers(node, proposal.last_ns, due_ns):
            yield Inference(due_ns, node, _UNKNOWN_STATE, Rule.RING)

    def _find_single_node_ring(self, node: int, after_seq: int) -> RingId | None:
        """Return the node's first single-node ring whose sequence number is above `after_seq`, or None."""
        later = (ring_id for ring_id in self._rings.proven_ns if ring_id.rep == node and ring_id.seq > after_seq)
        return min(filter(self._rings.was_operational_alone, later), key=attrgetter("seq"), default=None)

    def _infer_single_node_membership(
        self, node: int, after_seq: int, due_ns: int, next_proposal: Proposal | None
    ) -> Iterator[Inference]:
        """Yield the node's next single-node membership, if it wasn't captured and preceded its next proposal."""
        ring_id = self._find_single_node_ring(node, after_seq)
        if ring_id is None:
            return
        is_proposal_earlier = next_proposal is not None and next_proposal.ring_seq < ring_id.seq
        if is_proposal_earlier:
            return
        has_restarted = (ring_id.seq - after_seq) % RING_SEQ_STEP != 0  # A restart increments the number by only 1.
        if has_restarted:
            return
        seen_ns = min(self._rings.proven_ns[ring_id], next_proposal.first_ns if next_proposal else FOREVER_NS)
        if due_ns < seen_ns and self._coverage.covers(node, due_ns - self._traffic.consensus_ns, due_ns):
            members = self._rings.get_members(self._rings.find_ring(node, after_seq))
            left = tuple(member for member in members if member != node)
            membership = MembershipInstalled(ring_id, members=(node,), joined=(), left=left, unannounced=left)
            yield Inference(due_ns, node, membership, Rule.RING)
