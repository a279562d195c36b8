"""Measurement of packet loss from the knet pings that a capturing node sends.

Unless an outage is very brief, it drops several pings in a row. With random loss, lost and answered pings are mixed.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from totemviz.recording.observers.flow_routes import FlowRoute
from totemviz.recording.packets import knet
from totemviz.replay.logs.time_index import split_at_gaps
from totemviz.trace.events import UNKNOWN
from totemviz.units import SECOND

_MAX_LOST_IN_A_ROW = 10
"""A longer series is an outage. Even with 40% loss in each direction, only 1% of the series are longer."""
_MAX_COINCIDENCE_PROBABILITY = 0.005
"""A node is blamed only if the probability that only its links lost pings by chance is below this value."""


class _Link(NamedTuple):
    source: int
    target: int
    number: int


class LostPing(NamedTuple):
    """A ping without a pong. `time_ns` is a Unix time, and `serial` counts the pings on the link."""

    time_ns: int
    link: _Link
    serial: int


class LossyPeriod(NamedTuple):
    """The pings that were lost at random, in time order, and the node whose links lost them, or `UNKNOWN`."""

    pings: Sequence[LostPing]
    suspect: int

    def includes(self, time_ns: int, margin_ns: int) -> bool:
        """Return whether a Unix time is at most `margin_ns` away from the period."""
        return self.pings[0].time_ns - margin_ns <= time_ns <= self.pings[-1].time_ns + margin_ns


class PingLossMeter:
    """A record of the unanswered pings in a cluster whose token timeout is `token_ns`."""

    def __init__(self, token_ns: int) -> None:
        self._token_ns = token_ns
        self._unanswered: dict[tuple[int, int, bytes], LostPing] = {}
        self._counts: Counter[_Link] = Counter()

    def handle_heartbeat(self, time_ns: int, route: FlowRoute, data: bytes) -> None:
        """Process a ping or pong. Only the capture of the node that pings shows the whole round trip."""
        echo = data[knet.LINK_ID_OFFSET :]
        if data[1] != knet.PING:
            if route.reached:
                self._unanswered.pop((route.target, route.source, echo), None)
        elif route.shows_departure and (key := (route.source, route.target, echo)) not in self._unanswered:
            link = _Link(route.source, route.target, echo[0])
            self._counts[link] += 1
            self._unanswered[key] = LostPing(time_ns, link, self._counts[link])

    def iter_periods(self, end_ns: int) -> Iterator[LossyPeriod]:
        """Yield the periods of random loss in a capture that ends at the Unix time `end_ns`."""
        series = _split_into_series([ping for ping in self._unanswered.values() if ping.time_ns < end_ns - SECOND])
        outages = [each for each in series if len(each) > _MAX_LOST_IN_A_ROW]
        lost = sorted(ping for each in series if len(each) <= _MAX_LOST_IN_A_ROW for ping in each)
        for pings in split_at_gaps(lost, max(8 * SECOND, 2 * self._token_ns)):
            if self._is_random(_split_into_series(pings)):
                dead = {each[0].link for each in outages if each[0] < pings[-1] and pings[0] < each[-1]}
                period = LossyPeriod(pings, _find_suspect(pings, self._counts.keys() - dead))
                if not self._might_be_flapping(period):
                    yield period

    def _might_be_flapping(self, period: LossyPeriod) -> bool:
        """Return whether brief outages of one node, or of the same links each time, could explain the lost pings."""
        bursts = [*split_at_gaps(period.pings, self._token_ns * 5 // 8)]  # This is 2.5 ping intervals.
        links = {frozenset(frozenset(ping.link[:2]) for ping in burst) for burst in bursts}
        are_brief = all(burst[-1].time_ns - burst[0].time_ns < self._token_ns * 0.45 for burst in bursts)
        return are_brief and (len(links) == 1 or period.suspect != UNKNOWN)

    def _is_random(self, series: Sequence[Sequence[LostPing]]) -> bool:
        """Return whether isolated losses or isolated replies span too much time to be due to one brief outage."""
        times_ns = [each[0].time_ns for each in series if len(each) == 1]
        for earlier, later in pairwise(series):
            if (later[0].link, later[0].serial) == (earlier[-1].link, earlier[-1].serial + 2):
                times_ns += earlier[-1].time_ns, later[0].time_ns
        return bool(times_ns) and max(times_ns) - min(times_ns) > self._token_ns // 2


def _split_into_series(pings: Sequence[LostPing]) -> list[list[LostPing]]:
    """Group the consecutive pings of each link. The result is sorted by link, and then by time."""
    series = defaultdict(list)
    for index, ping in enumerate(sorted(pings, key=lambda ping: (ping.link, ping.serial))):
        series[ping.link, ping.serial - index].append(ping)
    return [*series.values()]


def _find_suspect(pings: Sequence[LostPing], links: Collection[_Link]) -> int:
    """Return the one node that all lost pings have in common, or `UNKNOWN` if that might be a coincidence."""
    links = {*links, *(ping.link for ping in pings)}
    common = set.intersection(*({ping.link.source, ping.link.target} for ping in pings))
    shares = {node: sum(node in (link.source, link.target) for link in links) / len(links) for node in common}
    suspects = [node for node, share in shares.items() if share ** len(pings) < _MAX_COINCIDENCE_PROBABILITY]
    return suspects[0] if len(suspects) == 1 else UNKNOWN
