"""Rule C2: what a captured node does while it has no links, and therefore sends nothing but pings."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.traffic import FOREVER_NS, Inference, Traffic
from totemviz.recording.rules import Rule
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import MembershipInstalled, RingId
from totemviz.trace.status import Part, State, Status
from totemviz.units import SECOND


def find_isolations(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the events of each captured node whose token stops without being followed by a join message.

    After the token timeout, the node's state is unknown. If a later message shows that the node formed a ring of its
    own next, that happened one consensus timeout later. Only the time before the Unix time `until_ns` is considered.
    """
    rings = traffic.rings
    for ring_id, ring in rings.by_id.items():
        timeout_ns = ring.stopped_ns + traffic.token_ns
        alone_ns = timeout_ns + traffic.consensus_ns
        if timeout_ns > until_ns:
            continue
        for node in ring.members:
            first_join_ns = rings.first_joins_ns.get((node, ring_id.seq), FOREVER_NS)
            if first_join_ns < timeout_ns + SECOND or not coverage.covers(node, ring.stopped_ns, timeout_ns + SECOND):
                continue
            yield Inference(timeout_ns, node, Status(Part.COROSYNC, State.UNKNOWN), Rule.RING)
            own_ring = RingId(node, ring_id.seq + RING_SEQ_STEP)
            is_proven = rings.was_operational_alone(own_ring) and alone_ns < rings.named_ns[own_ring]
            if is_proven and first_join_ns == FOREVER_NS and coverage.covers(node, timeout_ns, alone_ns):
                timed_out = Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=ring.members)
                yield Inference(timeout_ns, node, timed_out, Rule.RING)
                left = tuple(member for member in ring.members if member != node)
                yield Inference(alone_ns, node, MembershipInstalled(own_ring, (node,), (), left, left), Rule.RING)
