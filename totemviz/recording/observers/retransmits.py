"""Rule C2: lost messages and late tokens in a ring that keeps working (`totemsrp.c: orf_token_rtr`)."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.traffic import Inference, Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.totem.seq import seq_lt
from totemviz.trace.status import Part, State, Status
from totemviz.units import SECOND

REPORT_INTERVAL_NS = SECOND
"""Losses and retransmissions are reported at most this often for each node, because there can be thousands."""

_LATE_FRACTION = 0.75
"""The part of the token timeout after which corosync warns by default (`token_warning`)."""


def find_lost_messages(traffic: Traffic) -> Iterator[Inference]:
    """Yield a status when a node requests a message that it lacks, and when a node resends one."""
    reported_ns: dict[tuple[int, State], int] = {}
    for time_ns, node, state in _iter_losses(traffic):
        if time_ns - reported_ns.get((node, state), 0) >= REPORT_INTERVAL_NS:
            reported_ns[node, state] = time_ns
            yield Inference(time_ns, node, Status(Part.TOKEN, state), Rule.RING)


def _iter_losses(traffic: Traffic) -> Iterator[tuple[int, int, State]]:
    requested: set[tuple[RingId, int]] = set()
    for time_ns, route, data in traffic:
        if data[3] == wire.ORF_TOKEN and len(data) > wire.TOKEN_SIZE:
            token = wire.decode_token(data)
            requested = set(token.rtr)
            if token.aru_addr and (token.ring_id, token.aru + 1) in requested:  # That node has lowered aru.
                yield time_ns, token.aru_addr, State.MESSAGE_LOST
        elif requested and data[3] == wire.MCAST and data[0] != knet.VERSION:
            message = wire.decode(data)
            assert isinstance(message, wire.Mcast)
            if (message.ring_id, message.seq) in requested:
                requested.clear()
                yield time_ns, route.source, State.MESSAGE_RESENT


def find_late_tokens(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the statuses for each token that almost timed out, but moved on before the Unix time `until_ns`."""
    last_hops: dict[bytes, tuple[int, int]] = {}
    warning_ns = round(_LATE_FRACTION * traffic.token_ns)
    for time_ns, _, data in traffic:
        if data[3] != wire.ORF_TOKEN or data[0] == knet.VERSION or time_ns > until_ns:
            continue
        token_seq, ring = wire.peek_token_identity(data)
        last_seq, last_ns = last_hops.setdefault(ring, (token_seq, time_ns))
        if not seq_lt(last_seq, token_seq):
            continue
        last_hops[ring] = (token_seq, time_ns)
        if not warning_ns < time_ns - last_ns < traffic.token_ns:
            continue
        members = traffic.rings.get_members(wire.decode_ring_id(ring))
        late = Status(Part.TOKEN, State.TOKEN_LATE, peers=members)
        for node in members:
            if coverage.covers(node, last_ns, time_ns):
                yield Inference(last_ns + warning_ns, node, late, Rule.RING)
                yield Inference(time_ns, node, Status(Part.TOKEN, State.OK), Rule.RING)
