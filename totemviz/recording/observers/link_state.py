"""Inference of a recorded node's knet links: their state, their latency, and the active link.

The rules follow libknet (`threads_heartbeat.c`). A link comes up after three timely pongs. It goes down if no pong
arrives within the ping timeout, which is longer for a new link. A link failure is detected at the next ping or pong on
any link, so its event is a few tenths of a second late.

One lost pong can take a link down, but tcpdump might also have dropped that one frame. A link is therefore reported as
down only if the capture shows at least two consecutive pings without a pong, or if the token or a link has just
been lost too.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict, deque
from collections.abc import Callable

import msgspec

from totemviz.recording.observers.node_silences import FOREVER_NS, MAX_PONG_DELAY_NS
from totemviz.recording.observers.pending_events import PendingEventBuffer
from totemviz.trace.events import UNKNOWN, HostLinkChanged
from totemviz.units import MS, SECOND

PONGS_TO_LINK_UP = 3
"""Number of pongs that bring a link up, which is `pong_count` plus one."""

INITIAL_TIMEOUT_FACTOR = 10
"""The multiple of the ping timeout that applies to a new link. It decreases by one every second."""

PONG_RACE_WINDOW_NS = 5 * MS
"""A pong that arrives within this time after its link went down isn't counted.

Two libknet threads race to decide this case. Data that the node sends afterward shows the outcome.
"""

RECENT_FAILURE_NS = 10 * SECOND
"""For this long after a link has failed, a missing pong is attributed to the network and not to tcpdump."""

_MAX_PENDING_PINGS = 64

LATENCY_CHANGE_FACTOR, MIN_LATENCY_CHANGE_NS = 3, MS
"""A new latency is reported only if it changed by more than this factor and this amount."""


def _compute_link_down_ns(last_pong_ns: int, backoff_start_ns: int, timeout_ns: int) -> int:
    """Return the time at which a link goes down if it receives no more pongs."""
    factors = range(1, INITIAL_TIMEOUT_FACTOR + 1)
    return min(
        max(last_pong_ns + factor * timeout_ns, backoff_start_ns + (INITIAL_TIMEOUT_FACTOR - factor) * SECOND)
        for factor in factors
    )


class _HeartbeatState(msgspec.Struct):
    """The heartbeat state of one knet link to one host.

    `backoff_start_ns` is when knet began to ping the link, and `reported_latency_ns` is the latency in the last event.
    `pings` has the (stamp, Unix time) of the latest pings.
    """

    backoff_start_ns: int
    down_ns: int = 0
    pongs: int = 0
    pings: deque[tuple[bytes, int]] = msgspec.field(default_factory=lambda: deque(maxlen=_MAX_PENDING_PINGS))
    pong_ns: int = 0
    latency_ns: int = UNKNOWN
    up: bool = False
    reported_latency_ns: int = UNKNOWN


class LinkObserver:
    """An observer that infers the state of one node's knet links from its pings, pongs, and messages.

    Pass all pings and pongs to `preview_heartbeat` first. Then pass the packets to `handle_ping`, `handle_pong`, and
    `handle_data` in time order.

    Args:
        node: The ID of the observed node.
        pending: The buffer that receives a `HostLinkChanged` event for each change.
        token_ms: The cluster's token timeout, from which the ping timeout is derived.
        is_lossy_at: Returns whether the network is known to lose packets at a Unix time.
    """

    def __init__(
        self, node: int, pending: PendingEventBuffer, token_ms: int, is_lossy_at: Callable[[int], bool]
    ) -> None:
        self._node, self._pending, self._is_lossy_at = node, pending, is_lossy_at
        self._timeout_ns = token_ms * MS // 2
        self._links: dict[tuple[int, int], _HeartbeatState] = {}
        self._active_links: dict[int, int] = {}
        self._ping_times_ns: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
        self._pong_times_ns: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
        self._previewed_until_ns = 0

    def preview_heartbeat(self, time_ns: int, host: int, link: int, *, is_ping: bool) -> None:
        """Note a ping or pong in advance, before it is passed to `handle_ping` or `handle_pong`.

        Looking ahead lets the observer distinguish a failed link from a single frame that the capture missed.

        Args:
            time_ns: The Unix time of the packet.
            host: The node ID of the peer.
            link: The knet link number.
            is_ping: True for a ping to the peer, and False for a pong from the peer.
        """
        times_ns = (self._ping_times_ns if is_ping else self._pong_times_ns)[host, link]
        if not times_ns or time_ns - times_ns[-1] > MS:  # Several captures can contain the same packet.
            times_ns.append(time_ns)
        self._previewed_until_ns = max(self._previewed_until_ns, time_ns)

    def handle_restart(self) -> None:
        """Forget the state of all links, because a new corosync process has to bring them up again."""
        self._links.clear()
        self._active_links.clear()

    def handle_ping(self, time_ns: int, host: int, link: int, stamp: bytes, *, is_starting: bool) -> None:
        """Record that the observed node sent a ping.

        For each link that has timed out by then, this queues a `HostLinkChanged` event for the timeline.

        Args:
            time_ns: The Unix time of the ping.
            host: The node ID of the peer.
            link: The knet link number.
            stamp: The part of the ping that its pong echoes.
            is_starting: Whether the node's corosync has just started, so that the link is new.
        """
        self._expire_links(time_ns)
        state = self._links.setdefault((host, link), _HeartbeatState(time_ns if is_starting else -FOREVER_NS))
        state.pings.append((stamp, time_ns))

    def handle_pong(self, time_ns: int, host: int, link: int, stamp: bytes) -> None:
        """Record that the observed node received a pong, and add an event for any change of a link's state or latency.

        Args:
            time_ns: The Unix time of the pong.
            host: The node ID of the peer.
            link: The knet link number.
            stamp: The part of the pong that echoes its ping.
        """
        self._expire_links(time_ns)
        state = self._links.setdefault((host, link), _HeartbeatState(-FOREVER_NS))
        state.pong_ns = time_ns
        state.latency_ns = next((time_ns - ping_ns for echoed, ping_ns in state.pings if echoed == stamp), UNKNOWN)
        state.pongs += time_ns - state.down_ns >= PONG_RACE_WINDOW_NS and state.latency_ns <= self._timeout_ns
        if (
            state.up
            and state.latency_ns != UNKNOWN
            and _has_latency_changed(state.reported_latency_ns, state.latency_ns)
        ):
            self._report_change(time_ns, host, link, "latency")
        elif not state.up and state.pongs >= PONGS_TO_LINK_UP:
            self._report_change(time_ns, host, link, "up")

    def is_active_link(self, host: int, link: int) -> bool:
        """Return whether the knet link number `link` is known to carry the traffic to the node with the ID `host`.

        The result is also true if `link` is `UNKNOWN`, because there is then no change to report.
        """
        return link == UNKNOWN or self._active_links.get(host) == link

    def handle_data(self, time_ns: int, host: int, link: int) -> None:
        """Record that the observed node sent a message, which proves that the link is up and active.

        Events are added if the link wasn't known to be up or active.

        Args:
            time_ns: The Unix time of the message.
            host: The node ID of the peer.
            link: The knet link number.
        """
        if self.is_active_link(host, link):
            return
        self._active_links[host] = link
        state = self._links.setdefault((host, link), _HeartbeatState(time_ns))
        if not state.up:
            state.backoff_start_ns = state.backoff_start_ns if state.down_ns else -FOREVER_NS
            state.pong_ns = max(state.pong_ns, time_ns)
            self._report_change(time_ns, host, link, "up")
        self._report_change(time_ns, host, link, "best")

    def _expire_links(self, now_ns: int) -> None:
        for (host, link), state in self._links.items():
            if not (state.up or state.pongs) or state.pong_ns + self._timeout_ns >= now_ns:
                continue
            down_ns = _compute_link_down_ns(state.pong_ns, state.backoff_start_ns, self._timeout_ns)
            has_failure = any(
                now_ns - other.down_ns < RECENT_FAILURE_NS for other in self._links.values() if other.down_ns
            )
            is_lossy = has_failure or self._is_lossy_at(now_ns)
            if down_ns < now_ns and self._are_pongs_missing(host, link, 1 if is_lossy else 2):
                state.pongs, state.backoff_start_ns, state.down_ns, state.latency_ns = 0, now_ns, now_ns, UNKNOWN
                if self._active_links.get(host) == link:
                    del self._active_links[host]
                if state.up:  # Otherwise, only the count of its pongs starts over.
                    self._report_change(now_ns, host, link, "down")
            elif state.pings and down_ns < now_ns and state.pings[-1][1] + self._timeout_ns < now_ns:
                state.backoff_start_ns = now_ns  # The node was paused, and knet takes its links down when it resumes.

    def _are_pongs_missing(self, host: int, link: int, count: int) -> bool:
        """Return whether at least `count` pings went unanswered between the link's last pong and its next one.

        The pings of a NIC that is down don't appear in a capture, but knet pings the host's other links just as often.
        """
        last_ns, pongs_ns = self._links[host, link].pong_ns, self._pong_times_ns[host, link]
        del pongs_ns[: bisect_right(pongs_ns, last_ns)]
        next_ns = pongs_ns[0] if pongs_ns else self._previewed_until_ns
        return any(
            bisect_right(pings_ns, next_ns - MAX_PONG_DELAY_NS) - bisect_right(pings_ns, last_ns) >= count
            for (peer, _), pings_ns in self._ping_times_ns.items()
            if peer == host
        )

    def _report_change(self, time_ns: int, host: int, link: int, change: str) -> None:
        state = self._links[host, link]
        state.up, state.reported_latency_ns = change != "down", state.latency_ns
        body = HostLinkChanged(host, link, change, state.latency_ns)
        self._pending.add(time_ns, self._node, body, inferred=True)


def _has_latency_changed(reported_ns: int, current_ns: int) -> bool:
    low, high = sorted((reported_ns, current_ns))
    return high - low > MIN_LATENCY_CHANGE_NS and high > LATENCY_CHANGE_FACTOR * low
