"""The state and the latency of the knet links of the captured nodes (`Rule.SILENCE`; libknet: `threads_heartbeat.c`).

A link comes up after three timely pongs. It goes down if no pong arrives within the ping timeout, which is longer for a
new link. A failure is noticed at the node's next ping or pong, so its event is a few tenths of a second late.

Since knet 1.27, one pong is enough if a message from an unreachable host follows it (`threads_rx.c: _fast_data_up`).
Older versions discard that message. A capture doesn't show the version, so the message counts only if the node uses the
link before the next pong.

As in knet, a host is the node at the other end of a link.
"""

from bisect import bisect_right
from collections import defaultdict, deque
from operator import attrgetter

import msgspec

from totemviz.events.events import UNKNOWN, HostLinkChanged
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS, SECOND

PONGS_TO_LINK_UP = 3
"""The number of pongs that bring a link up, which is `pong_count` plus one."""

MIN_MISSING_PONGS = 2
"""The number of missing pongs required to infer that a link went down.

One lost pong can take a link down, but it isn't enough evidence, because tcpdump might have dropped the frame.
"""

INITIAL_TIMEOUT_FACTOR = 10
"""The multiple of the ping timeout that applies to a new link. It decreases by one every second."""

PONG_RACE_WINDOW_NS = 5 * MS
"""A pong that arrives within this time after its link went down isn't counted, because two threads race for it."""

LATENCY_CHANGE_FACTOR = 3
"""A new latency is reported only if it changed by more than this factor, and by more than a millisecond."""

_MAX_PENDING_PINGS = 64
_LONG_AGO_NS = -FOREVER_NS


class _Link(msgspec.Struct):
    """One knet link to one host. All times are Unix times.

    Attributes:
        new_since_ns: When knet began to ping the link or last marked it as down.
        host: The ID of the node at the other end.
        pings: The (echoed bytes, time) of the latest pings.
        pong_count: The number of timely pongs since the link was last down.
        pong_ns: The time of the last pong.
        down_ns: When the link last went down, or 0.
        early_message_ns: When the first message since the last pong arrived while the link was down, or None.
        reported_latency_ns: The latency in the last event.
    """

    host: int
    number: int
    new_since_ns: int = _LONG_AGO_NS
    is_up: bool = False
    pings: deque[tuple[bytes, int]] = msgspec.field(default_factory=lambda: deque(maxlen=_MAX_PENDING_PINGS))
    pong_count: int = 0
    pong_ns: int = 0
    down_ns: int = 0
    early_message_ns: int | None = None
    latency_ns: int = UNKNOWN
    reported_latency_ns: int = UNKNOWN

    def compute_deadline_ns(self, timeout_ns: int) -> int:
        """Return the time at which the link goes down if it gets no more pongs."""
        deadlines_ns = []
        for factor in range(1, INITIAL_TIMEOUT_FACTOR + 1):
            factor_applies_ns = self.new_since_ns + (INITIAL_TIMEOUT_FACTOR - factor) * SECOND
            deadlines_ns.append(max(self.pong_ns + factor * timeout_ns, factor_applies_ns))
        return min(deadlines_ns)

    @property
    def has_new_latency(self) -> bool:
        """Whether the latency is known, and differs enough from the last report."""
        low_ns, high_ns = sorted((self.reported_latency_ns, self.latency_ns))
        return self.latency_ns != UNKNOWN and high_ns > max(low_ns + MS, low_ns * LATENCY_CHANGE_FACTOR)


def find_link_changes(traffic: Traffic, resets: list[Inference]) -> list[Inference]:
    """Return the `HostLinkChanged` events of all captured nodes.

    `resets` has the events after which a node's links are unknown, because it restarts or its capture stops.
    """
    changes: list[Inference] = []
    pongs_ns = _index_pongs(traffic)
    links = {node: _NodeLinks(node, traffic, pongs_ns, changes) for node in traffic.identities.nodes}
    upcoming_resets = deque(sorted((reset for reset in resets if reset.node in links), key=attrgetter("time_ns")))
    for time_ns, route, packet_type, data in traffic:
        while upcoming_resets and upcoming_resets[0].time_ns <= time_ns:
            links[upcoming_resets.popleft().node].reset()
        if UNKNOWN in (route.link, route.source, route.target):
            continue
        if packet_type == knet.PONG:
            for node in route.reached:
                links[node].handle_pong(time_ns, route.source, data)
        elif packet_type == knet.PING:
            if route.shows_departure:
                links[route.source].handle_ping(time_ns, route.target, data)
        else:
            if route.shows_departure:
                links[route.source].handle_sent_message(time_ns, route.target, route.link)
            for node in route.reached:
                links[node].handle_received_message(time_ns, route.source, route.link)
    return changes


type _PongTimes = defaultdict[tuple[int, int, int], list[int]]
"""The times at which pongs arrived, by (receiving node, host, link number)."""


def _index_pongs(traffic: Traffic) -> _PongTimes:
    pongs_ns: _PongTimes = defaultdict(list)
    for time_ns, route, packet_type, data in traffic:
        if packet_type == knet.PONG and route.reached:
            pongs_ns[route.target, route.source, knet.read_link_id(data)].append(time_ns)
    return pongs_ns


class _NodeLinks:
    """The links of one node. Their events are appended to `changes`."""

    def __init__(self, node: int, traffic: Traffic, pongs_ns: _PongTimes, changes: list[Inference]) -> None:
        self._node = node
        self._ping_timeout_ns = traffic.token_ns // 2  # This is corosync's default.
        self._end_ns = traffic.end_ns
        self._pongs_ns = pongs_ns
        self._changes = changes
        self.reset()

    def reset(self) -> None:
        self._links: dict[tuple[int, int], _Link] = {}
        """The links, by (host, link number)."""
        self._active_links: dict[int, int] = {}
        """The number of the link that carries the traffic to each host."""

    def _get_link(self, host: int, number: int) -> _Link:
        if (host, number) not in self._links:
            self._links[host, number] = _Link(host, number)
        return self._links[host, number]

    def handle_ping(self, time_ns: int, host: int, ping: bytes) -> None:
        self._expire_links(time_ns)
        link = self._get_link(host, knet.read_link_id(ping))
        is_first_ping_of_process = not link.pings and knet.read_ping_seq(ping) <= knet.MAX_STARTUP_SEQ
        if is_first_ping_of_process:
            link.new_since_ns = time_ns
        link.pings.append((knet.read_echoed_bytes(ping), time_ns))

    def handle_pong(self, time_ns: int, host: int, pong: bytes) -> None:
        self._expire_links(time_ns)
        link = self._get_link(host, knet.read_link_id(pong))
        ping_ns = dict(link.pings).get(knet.read_echoed_bytes(pong))
        link.latency_ns = UNKNOWN if ping_ns is None else time_ns - ping_ns
        link.pong_ns = time_ns
        link.early_message_ns = None
        has_lost_race = time_ns - link.down_ns < PONG_RACE_WINDOW_NS
        is_late = link.latency_ns > self._ping_timeout_ns
        if not has_lost_race and not is_late:
            link.pong_count += 1
        if link.is_up and link.has_new_latency:
            self._report(time_ns, link, "latency")
        elif not link.is_up and link.pong_count >= PONGS_TO_LINK_UP:
            self._report(time_ns, link, "up")

    def handle_received_message(self, time_ns: int, host: int, number: int) -> None:
        """Note the first message from an unreachable host that follows a pong."""
        link = self._links.get((host, number))
        if link is None or link.is_up or not link.pong_count or link.early_message_ns is not None:
            return
        was_down = link.new_since_ns != _LONG_AGO_NS  # Otherwise, the link might have been up before the capture.
        is_reachable = any(other.is_up for other in self._links.values() if other.host == host)
        if was_down and not is_reachable:
            link.early_message_ns = time_ns

    def handle_sent_message(self, time_ns: int, host: int, number: int) -> None:
        """Note that the node sent a message, which proves that the link is up and carries the traffic."""
        if self._active_links.get(host) == number:
            return
        self._active_links[host] = number
        link = self._get_link(host, number)
        if not link.is_up:
            link.new_since_ns = link.down_ns or _LONG_AGO_NS
            link.pong_ns = time_ns
            self._report(link.early_message_ns or time_ns, link, "up")
        self._report(time_ns, link, "best")  # This is knet's word for the link that carries the traffic.

    def _expire_links(self, now_ns: int) -> None:
        for link in self._links.values():
            if not self._has_expired(link, now_ns):
                continue
            link.new_since_ns = now_ns  # If the link did go down, its next timeout is longer.
            if self._count_missing_pongs(link) < MIN_MISSING_PONGS:
                continue
            link.pong_count = 0
            link.down_ns = now_ns
            link.early_message_ns = None
            link.latency_ns = UNKNOWN
            if self._active_links.get(link.host) == link.number:
                del self._active_links[link.host]
            if link.is_up:
                self._report(now_ns, link, "down")

    def _has_expired(self, link: _Link, now_ns: int) -> bool:
        has_been_answered = link.is_up or link.pong_count > 0
        is_overdue = link.pong_ns + self._ping_timeout_ns < now_ns
        return has_been_answered and is_overdue and link.compute_deadline_ns(self._ping_timeout_ns) < now_ns

    def _count_missing_pongs(self, link: _Link) -> int:
        """Return how many pongs are missing between the link's last pong and its next one."""
        pongs_ns = self._pongs_ns[self._node, link.host, link.number]
        index = bisect_right(pongs_ns, link.pong_ns)
        next_pong_ns = pongs_ns[index] if index < len(pongs_ns) else self._end_ns
        ping_interval_ns = self._ping_timeout_ns / 2
        interval_count = round((next_pong_ns - link.pong_ns) / ping_interval_ns)
        return interval_count - 1

    def _report(self, time_ns: int, link: _Link, change: str) -> None:
        """Apply a change to a link, and add its event."""
        link.is_up = change != "down"
        link.reported_latency_ns = link.latency_ns
        body = HostLinkChanged(link.host, link.number, change, link.latency_ns)
        self._changes.append(Inference(time_ns, self._node, body, Rule.SILENCE))
