"""Detection of cut links between captured nodes, for transports without pings (`Rule.SILENCE`).

A link is cut if many consecutive packets appear in the sender's capture, but not in the receiver's. With knet, the
`links` module uses the pings instead.
"""

from bisect import bisect_left
from collections.abc import Iterator
from ipaddress import ip_address

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.events.link_status import classify_cuts
from totemviz.events.status import Part, State, Status
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import Route, Traffic
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS

MIN_LOST_PACKETS = 20
"""The number of consecutive packets that must be lost. Random loss could also explain a shorter series."""

_MAX_TRANSIT_NS = 100 * MS
"""How long a packet can be in transit before it counts as lost."""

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
    has_pings = traffic.routes[0].link != UNKNOWN
    captured_node_count = len(coverage.periods)
    if has_pings or captured_node_count < 2:
        return []
    candidates = list(_iter_candidates(traffic, coverage))
    receivers = {cut.target for cut in candidates if cut.arrived_ns}  # A capture might have only outgoing packets.
    for cut in candidates:
        cut.lost_ns = _select_proven_losses(cut, coverage)
    cuts = [cut for cut in candidates if cut.target in receivers and len(cut.lost_ns) >= MIN_LOST_PACKETS]

    starts_ns = [cut.lost_ns[0] for cut in cuts]
    ends_ns = [cut.until_ns for cut in cuts]
    for cut in cuts:
        cut.since_ns = min(start_ns for start_ns in starts_ns if start_ns >= cut.arrived_ns)
        cut.until_ns = min(end_ns for end_ns in ends_ns if end_ns >= cut.lost_ns[-1])
    return [cut for cut in cuts if cut.lost_ns[-1] - cut.since_ns >= traffic.token_ns]


def report_cuts(cuts: list[Cut], traffic: Traffic) -> Iterator[Inference]:
    """Yield a status for each node whenever its cut links change."""
    previous_statuses: dict[int, Status] = {}
    change_times_ns = {cut.since_ns for cut in cuts} | {cut.until_ns for cut in cuts}
    for time_ns in sorted(change_times_ns - {FOREVER_NS}):
        cut_pairs = {(cut.source, cut.target) for cut in cuts if cut.since_ns <= time_ns < cut.until_ns}
        statuses = classify_cuts(traffic.identities.nodes, cut_pairs)
        for node in sorted(previous_statuses | statuses):
            yield Inference(time_ns, node, statuses.get(node, Status(Part.NETWORK, State.OK)), Rule.SILENCE)
        previous_statuses = statuses


def _iter_candidates(traffic: Traffic, coverage: Coverage) -> Iterator[Cut]:
    """Yield each long series of losses that ends with an arrival, and then the last series for each node pair."""
    nodes = sorted(coverage.periods)
    series = {(source, target): Cut(source, target) for source in nodes for target in nodes if source != target}
    for time_ns, route, _, data in traffic:
        if route.shows_departure and len(data) <= _MAX_SMALL_BYTES:
            for target in _list_targets(route, nodes):
                if cut := series.get((route.source, target)):
                    cut.lost_ns.append(time_ns)  # A packet counts as lost until an arrival clears the list.
        for target in route.reached:
            if cut := series.get((route.source, target)):
                if len(cut.lost_ns) >= MIN_LOST_PACKETS:
                    overdue_count = bisect_left(cut.lost_ns, time_ns - _MAX_TRANSIT_NS)
                    yield Cut(cut.source, target, cut.arrived_ns, cut.lost_ns[:overdue_count], until_ns=time_ns)
                cut.arrived_ns = time_ns
                cut.lost_ns.clear()
    yield from series.values()


def _list_targets(route: Route, nodes: list[int]) -> list[int]:
    return nodes if route.target == UNKNOWN and ip_address(route.target_ip).is_multicast else [route.target]


def _select_proven_losses(cut: Cut, coverage: Coverage) -> list[int]:
    """Return the send times of the lost packets that the target's capture would have recorded."""
    outages = [period for node, period in coverage.outages if node == cut.target]
    proven_ns = []
    for time_ns in cut.lost_ns:
        was_target_down = any(outage.since_ns <= time_ns <= outage.until_ns for outage in outages)
        if coverage.covers(cut.target, cut.lost_ns[0], time_ns) and not was_target_down:
            proven_ns.append(time_ns)
    return proven_ns
