"""Rule C2: lost messages and late tokens in a ring that keeps working (`totemsrp.c: orf_token_rtr`)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.token_visits import TIMER_TOLERANCE_NS
from totemviz.recording.observers.traffic import Inference, Route, Traffic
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


class _Hop(NamedTuple):
    """The latest hop of a token, with the Unix times of its first and its last copy."""

    token_seq: int
    route: Route
    first_ns: int
    last_ns: int


def find_late_tokens(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the statuses for each token that stopped for longer than a hold, and moved on before a Unix time."""
    hops: dict[bytes, _Hop] = {}
    max_wait_ns = traffic.hold_ns + 2 * TIMER_TOLERANCE_NS
    for time_ns, route, data in traffic:
        if data[3] != wire.ORF_TOKEN or data[0] == knet.VERSION:
            continue
        token_seq, ring = wire.peek_token_identity(data)
        last = hops.get(ring)
        if last is None or seq_lt(last.token_seq, token_seq):
            hop = hops[ring] = _Hop(token_seq, route, time_ns, time_ns)
            if last is not None and last.first_ns + max_wait_ns < time_ns < until_ns:
                members = traffic.rings.get_members(wire.decode_ring_id(ring))
                yield from _explain_wait(traffic, coverage, members, last, hop)
        elif token_seq == last.token_seq:
            hops[ring] = _Hop(token_seq, route, last.first_ns, time_ns)


def _explain_wait(
    traffic: Traffic, coverage: Coverage, members: tuple[int, ...], last: _Hop, hop: _Hop
) -> Iterator[Inference]:
    watchers = [node for node in members if coverage.covers(node, last.first_ns, hop.first_ns)]
    holder = last.route.target
    is_next_hop = hop.token_seq == last.token_seq + 1
    needed_resend = hop.first_ns - last.last_ns < TIMER_TOLERANCE_NS
    is_longer_than_resend_and_hold = hop.first_ns - last.first_ns > 2.5 * traffic.hold_ns
    is_arrival_seen = holder in watchers and not last.route.is_on_wire
    if is_next_hop and is_arrival_seen and is_longer_than_resend_and_hold and not needed_resend:
        stuck = Status(Part.TOKEN, State.TOKEN_STUCK)
        yield Inference(last.first_ns + traffic.hold_ns, holder, stuck, Rule.RING)
        yield Inference(hop.first_ns, holder, Status(Part.TOKEN, State.OK), Rule.RING)
        return
    late_ns = last.first_ns + round(_LATE_FRACTION * traffic.token_ns)
    if late_ns < hop.first_ns < last.first_ns + traffic.token_ns:
        for node in watchers:
            yield Inference(late_ns, node, Status(Part.TOKEN, State.TOKEN_LATE, peers=members), Rule.RING)
            yield Inference(hop.first_ns, node, Status(Part.TOKEN, State.OK), Rule.RING)
