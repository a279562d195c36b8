"""Rule C2: lost messages and late tokens in a ring that keeps working (`totemsrp.c: orf_token_rtr`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import seq_lt
from totemviz.recording.logs.stalls import LATE_FRACTION
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.traffic import FOREVER_NS, Inference, Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

REPORT_INTERVAL_NS = SECOND
"""The interval between reports of a node's repeated requests for the same message."""

MAX_SINGLE_REPORTS = 100
"""After this many reports for a node, `REPORT_INTERVAL_NS` applies to new messages too, to limit the cost."""

MIN_LOSSES = 3
"""The number of reported losses in a series that shows a lossy network."""

MAX_LOSS_INTERVAL_NS = 10 * SECOND
"""The longest time between two losses of a series."""


class _Loss(NamedTuple):
    """A request (`State.MESSAGE_LOST`) or retransmission of message `seq` by `node`. The time is a Unix time."""

    time_ns: int
    node: int
    ring_id: RingId
    state: State
    seq: int


def find_lost_messages(traffic: Traffic) -> Iterator[Inference]:
    """Yield a status when a node requests or resends a message, and for each period in which it keeps missing some."""
    reported_ns: defaultdict[tuple[int, RingId, State], list[int]] = defaultdict(list)
    last_seqs: dict[tuple[int, RingId, State], int] = {}
    for loss in _iter_losses(traffic):
        key = loss.node, loss.ring_id, loss.state
        times_ns = reported_ns[key]
        is_new = last_seqs.get(key) != loss.seq and len(times_ns) < MAX_SINGLE_REPORTS
        last_seqs[key] = loss.seq
        if is_new or loss.time_ns - times_ns[-1] >= REPORT_INTERVAL_NS:
            times_ns.append(loss.time_ns)
    for (node, _, state), times_ns in reported_ns.items():
        if state is State.MESSAGE_LOST:
            yield from _find_lossy_periods(node, times_ns)
        for time_ns in times_ns:
            yield Inference(time_ns, node, Status(Part.TOKEN, state), Rule.RING)


def _find_lossy_periods(node: int, losses_ns: list[int]) -> Iterator[Inference]:
    series_ns: list[int] = []
    for time_ns, next_ns in pairwise([*losses_ns, FOREVER_NS]):
        series_ns.append(time_ns)
        if next_ns - time_ns <= MAX_LOSS_INTERVAL_NS:
            continue
        if len(series_ns) >= MIN_LOSSES:
            yield Inference(series_ns[0], node, Status(Part.NETWORK, State.LOSSY, detail="some"), Rule.RING)
            yield Inference(time_ns + 1, node, Status(Part.NETWORK, State.UNKNOWN), Rule.RING)
        series_ns.clear()


def _iter_losses(traffic: Traffic) -> Iterator[_Loss]:
    requested: set[tuple[RingId, int]] = set()
    for time_ns, route, data in traffic:
        if data[3] == wire.ORF_TOKEN and len(data) > wire.TOKEN_SIZE:
            token = wire.decode_token(data)
            requested = set(token.rtr)
            if token.aru_addr and (token.ring_id, token.aru + 1) in requested:  # That node has lowered aru.
                yield _Loss(time_ns, token.aru_addr, token.ring_id, State.MESSAGE_LOST, token.aru + 1)
        elif requested and data[3] == wire.MCAST and data[0] != knet.VERSION:
            message = wire.decode(data)
            assert isinstance(message, wire.Mcast)
            if (message.ring_id, message.seq) in requested:
                requested.clear()
                yield _Loss(time_ns, route.source, message.ring_id, State.MESSAGE_RESENT, message.seq)


def find_late_tokens(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference]:
    """Yield the statuses for each token that almost timed out, but moved on before the Unix time `until_ns`."""
    last_hops: dict[bytes, tuple[int, int]] = {}
    warning_ns = round(LATE_FRACTION * traffic.token_ns)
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
