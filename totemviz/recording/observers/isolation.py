"""Rule C2: what a captured node does while it has no links, and therefore sends nothing but pings."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem.config import RING_SEQ_STEP
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.traffic import FOREVER_NS, Inference, Traffic
from totemviz.recording.rules import Rule
from totemviz.units import SECOND


def find_isolations(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the events of each captured node whose token stops without being followed by a join message.

    After the token timeout, the node's state is unknown. If a later message shows that the node formed a ring of its
    own next, that happened one consensus timeout later. Only the time before the Unix time `until_ns` is considered.
    """
    for ring_id, ring in traffic.rings.by_id.items():
        if ring.stopped_ns + traffic.token_ns <= until_ns:
            for node in ring.members:
                yield from _follow_member(traffic, coverage, ring_id, node)


def _follow_member(traffic: Traffic, coverage: Coverage, ring_id: RingId, node: int) -> Iterator[Inference]:
    rings = traffic.rings
    ring = rings.by_id[ring_id]
    visited_ns = ring.forwarded_ns.get(node, ring.stopped_ns)
    if node == ring_id.rep:  # Its timeout also runs while it holds the token of an idle ring.
        visited_ns = min(visited_ns, ring.forwarded_ns.get(ring.members[-1], visited_ns))
    timeout_ns = visited_ns + traffic.token_ns
    join_due_ns = timeout_ns + traffic.hold_ns + SECOND
    first_join_ns = rings.first_joins_ns.get((node, ring_id.seq), FOREVER_NS)
    if first_join_ns < join_due_ns or not coverage.covers(node, visited_ns, join_due_ns):
        return
    yield Inference(timeout_ns, node, Status(Part.COROSYNC, State.UNKNOWN), Rule.RING)

    alone_ns = timeout_ns + traffic.consensus_ns
    own_ring = RingId(node, ring_id.seq + RING_SEQ_STEP)
    is_proven = rings.was_operational_alone(own_ring) and alone_ns < rings.named_ns[own_ring]
    if is_proven and first_join_ns == FOREVER_NS and coverage.covers(node, timeout_ns, alone_ns):
        left = tuple(member for member in ring.members if member != node)
        yield Inference(timeout_ns, node, Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=ring.members), Rule.RING)
        yield Inference(alone_ns, node, MembershipInstalled(own_ring, (node,), (), left, left), Rule.RING)
