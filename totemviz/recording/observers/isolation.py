"""Rule C2: what a captured node does while it has no links, and therefore sends nothing but pings."""

from __future__ import annotations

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
from totemviz.recording.observers.traffic import FOREVER_NS, Traffic
from totemviz.recording.rules import Rule
from totemviz.units import MS, SECOND

RECOVERY_LAPS = 4
"""The minimum number of laps before a new ring becomes operational."""

_RESUME_NS = 100 * MS
"""How long before its first join message a paused node can answer the pings that have piled up."""

_UNKNOWN = Status(Part.COROSYNC, State.UNKNOWN)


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
        for proposal, following in zip_longest(proposals, proposals[1:]):
            if proposal.last_ns + traffic.consensus_ns <= until_ns:
                yield from observer.follow_proposal(node, proposal, following)


class _IsolationObserver:
    """Infers what a node did after its last packet. A proposal is a join message or a commit token that it sent."""

    def __init__(self, traffic: Traffic, coverage: Coverage) -> None:
        self._traffic = traffic
        self._rings = traffic.rings
        self._coverage = coverage

    def follow_member(self, node: int, ring_id: RingId) -> Iterator[Inference]:
        """Yield the inferred events of a member that stops passing the token and doesn't send a join message."""
        traffic = self._traffic
        ring = self._rings.by_id[ring_id]
        if ring.committed and node not in ring.forwarded_ns:  # The node is still forming a membership.
            return
        visited_ns = ring.forwarded_ns.get(node, ring.stopped_ns)
        if node == ring_id.rep:  # Its timeout also runs while it holds the token of an idle ring.
            visited_ns = min(visited_ns, ring.forwarded_ns.get(ring.members[-1], visited_ns))
        timeout_ns = visited_ns + traffic.token_ns
        join_due_ns = timeout_ns + traffic.hold_ns + SECOND
        following = self._find_proposal_after(node, visited_ns)
        has_joined_in_time = following is not None and following.first_ns < join_due_ns
        if has_joined_in_time or not self._coverage.covers(node, visited_ns, join_due_ns):
            return
        memberships = list(self._install_own_ring(node, ring_id.seq, timeout_ns + traffic.consensus_ns, following))
        is_recovering = ring.committed and max(ring.last_token_seqs.values()) < RECOVERY_LAPS * len(ring.members)
        if not (is_recovering and following):
            yield Inference(timeout_ns, node, _UNKNOWN, Rule.RING)
        if memberships or (following and self._has_gathered_unseen(node, ring_id, timeout_ns, following)):
            yield Inference(timeout_ns, node, Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=ring.members), Rule.RING)
            yield from memberships

    def _find_proposal_after(self, node: int, time_ns: int) -> Proposal | None:
        proposals = self._rings.proposals.get(node, [])
        index = bisect_right(proposals, time_ns, key=attrgetter("first_ns"))
        return proposals[index] if index < len(proposals) else None

    def _has_gathered_unseen(self, node: int, ring_id: RingId, timeout_ns: int, following: Proposal) -> bool:
        """Return whether a node was running, but couldn't send its first join messages because its links were down."""
        if following.ring_seq != ring_id.seq:
            return False
        traffic = self._traffic
        since_ns = timeout_ns - traffic.token_ns
        losses = (loss for loss in traffic.ping_losses if since_ns <= loss.time_ns <= following.first_ns)
        first_row = bisect_right(traffic.messages.times_ns, timeout_ns)
        end_row = bisect_right(traffic.messages.times_ns, min(timeout_ns + SECOND, following.first_ns - _RESUME_NS))
        was_running = any(route.source == node for route in traffic.routes[first_row:end_row])
        return was_running and any(loss.involves(node) for loss in losses)

    def follow_proposal(self, node: int, proposal: Proposal, following: Proposal | None) -> Iterator[Inference]:
        """Yield the inferred events of a node whose membership change stops after a join message or a commit token."""
        traffic = self._traffic
        match proposal.message:
            case wire.Join(is_leave=False):
                rounds = (proposal.last_ns - proposal.first_ns) // traffic.consensus_ns + 1
                due_ns = proposal.first_ns + rounds * traffic.consensus_ns
            case wire.CommitToken(ring_id=ring_id) if node not in self._rings.by_id[ring_id].forwarded_ns:
                due_ns = proposal.first_ns + traffic.token_ns + traffic.consensus_ns
            case _:
                return
        if following is not None and following.first_ns <= due_ns:
            return
        yield from self._install_own_ring(node, proposal.ring_seq, due_ns, following)
        is_never_heard_again = following is None and self._find_own_ring(node, proposal.ring_seq) is None
        if is_never_heard_again and self._coverage.covers(node, proposal.last_ns, due_ns):
            yield Inference(due_ns, node, _UNKNOWN, Rule.RING)

    def _find_own_ring(self, node: int, after_seq: int) -> RingId | None:
        """Return the node's first single-node ring whose sequence number is above `after_seq`, or None."""
        later = (ring_id for ring_id in self._rings.proven_ns if ring_id.rep == node and ring_id.seq > after_seq)
        return min(filter(self._rings.was_operational_alone, later), key=attrgetter("seq"), default=None)

    def _install_own_ring(
        self, node: int, after_seq: int, due_ns: int, following: Proposal | None
    ) -> Iterator[Inference]:
        """Yield the node's next single-node membership, if it wasn't captured and preceded its next proposal."""
        own_ring = self._find_own_ring(node, after_seq)
        if own_ring is None or (following is not None and following.ring_seq < own_ring.seq):
            return
        if (own_ring.seq - after_seq) % RING_SEQ_STEP:  # A restart of corosync has incremented the number by 1.
            return
        seen_ns = min(self._rings.proven_ns[own_ring], following.first_ns if following else FOREVER_NS)
        if due_ns < seen_ns and self._coverage.covers(node, due_ns - self._traffic.consensus_ns, due_ns):
            members = self._rings.get_members(self._rings.find_ring(node, after_seq))
            left = tuple(member for member in members if member != node)
            yield Inference(due_ns, node, MembershipInstalled(own_ring, (node,), (), left, left), Rule.RING)
