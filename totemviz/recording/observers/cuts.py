"""Rule C4 detects cut links between captured nodes if the transport has no pings. For knet, see `links`."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from ipaddress import ip_address

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.events.link_status import classify_cuts
from totemviz.events.status import Part, State, Status
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import FOREVER_NS, Route, Traffic
from totemviz.recording.rules import Rule
from totemviz.units import MS

MIN_LOST_PACKETS = 20
"""The number of consecutive packets that must be lost. Random loss could also explain a shorter series."""

_MAX_TRANSIT_NS = 100 * MS
_MAX_SMALL_BYTES = 500
"""The size limit for packets that count as evidence of a cut. A wrong MTU could explain the loss of larger ones."""


class Cut(msgspec.Struct, gc=False):
    """A series of packets that left `source`, but never reached `target`. All times are Unix times.

    Attributes:
        arrived_ns: The last arrival before the series, or 0.
        lost_ns: When each packet of the series was sent.
        since_ns: When the cut began. `find_cuts` sets this.
        until_ns: When the cut ended, or `FOREVER_NS`.
    """

    source: int
    target: int
    arrived_ns: int = 0
    lost_ns: list[int] = []
    since_ns: int = 0
    until_ns: int = FOREVER_NS

    def includes(self, time_ns: int) -> bool:
        return self.since_ns <= time_ns <= self.until_ns


def find_cuts(traffic: Traffic, coverage: Coverage) -> list[Cut]:
    """Return the periods of at least one token timeout in which no packet from one captured node reached another.

    A cut becomes visible only when a node next sends a packet, so cuts that might be simultaneous are given the same
    start and end times.
    """
    if len(coverage.periods) < 2 or traffic.routes[0].link != UNKNOWN:
        return []
    series = list(_iter_series(traffic, coverage))
    receivers = {cut.target for cut in series if cut.arrived_ns}  # A capture might have only outgoing packets.
    cuts = [cut for cut in series if cut.target in receivers and _is_proven(cut, coverage)]
    starts_ns = [cut.lost_ns[0] for cut in cuts]
    ends_ns = [cut.until_ns for cut in cuts]
    for cut in cuts:
        cut.since_ns = min(start_ns for start_ns in starts_ns if start_ns >= cut.arrived_ns)
        cut.until_ns = min(end_ns for end_ns in ends_ns if end_ns >= cut.lost_ns[-1])
    return [cut for cut in cuts if cut.lost_ns[-1] - cut.since_ns >= traffic.token_ns]


def report_cuts(cuts: list[Cut], traffic: Traffic) -> Iterator[Inference]:
    """Yield a status for each node whenever its cut links change."""
    before: dict[int, Status] = {}
    for time_ns in sorted({time_ns for cut in cuts for time_ns in (cut.since_ns, cut.until_ns)} - {FOREVER_NS}):
        pairs = {(cut.source, cut.target) for cut in cuts if cut.since_ns <= time_ns < cut.until_ns}
        statuses = classify_cuts(traffic.identities.nodes, pairs)
        for node in sorted(before | statuses):
            yield Inference(time_ns, node, statuses.get(node, Status(Part.NETWORK, State.OK)), Rule.SILENCE)
        before = statuses


def _iter_series(traffic: Traffic, coverage: Coverage) -> Iterator[Cut]:
    nodes = sorted(coverage.periods)
    series = {(source, target): Cut(source, target) for source in nodes for target in nodes if source != target}
    for time_ns, route, _, data in traffic:
        if route.shows_departure and len(data) <= _MAX_SMALL_BYTES:
            for target in _list_targets(route, nodes):
                if cut := series.get((route.source, target)):
                    cut.lost_ns.append(time_ns)
        for target in route.reached:
            if cut := series.get((route.source, target)):
                if len(cut.lost_ns) >= MIN_LOST_PACKETS:
                    lost_ns = cut.lost_ns[: bisect_left(cut.lost_ns, time_ns - _MAX_TRANSIT_NS)]
                    yield Cut(cut.source, target, cut.arrived_ns, lost_ns, until_ns=time_ns)
                cut.arrived_ns = time_ns
                cut.lost_ns.clear()
    yield from series.values()


def _list_targets(route: Route, nodes: list[int]) -> list[int]:
    return nodes if route.target == UNKNOWN and ip_address(route.target_ip).is_multicast else [route.target]


def _is_proven(cut: Cut, coverage: Coverage) -> bool:
    """Return whether enough packets were lost to prove a cut.

    This first reduces `cut.lost_ns` to the packets that the target's capture would have recorded.
    """
    outages = [period for node, period in coverage.outages if node == cut.target]
    cut.lost_ns = [
        time_ns
        for time_ns in cut.lost_ns
        if coverage.covers(cut.target, cut.lost_ns[0], time_ns)
        and not any(since_ns <= time_ns <= until_ns for since_ns, until_ns in outages)
    ]
    return len(cut.lost_ns) >= MIN_LOST_PACKETS
