"""knet's links as one recorded node sees them: up and down, how long the way is, and which one the traffic takes.

The rules are libknet's (``threads_heartbeat.c``): a link is up after three pongs, and down when none came for the ping
timeout, which is longer at first. That one is down shows at the next ping or pong of any link, so it is told some
tenths of a second late.
"""

from __future__ import annotations

import msgspec

from totemviz.replay.inference.pending_events import Drafts
from totemviz.trace.events import UNKNOWN, HostLinkChanged
from totemviz.units import MS, SECOND

PONGS = 3
"""Pongs that bring a link up: one more than pong_count."""

BACKOFF = 10
"""How many times the ping timeout a new link is given; one less with every second."""

RACE_NS = 5 * MS
"""A pong that comes so soon after its link was taken down may have been too early to count: two threads decide it. Data
that the node sends then tells.
"""

FOREVER_NS = 1 << 62

CHANGED_TIMES, CHANGED_NS = 3, MS
"""A latency is told again when it is so many times another one, and not by less than this."""


def _given_up_ns(last_ns: int, begun_ns: int, timeout_ns: int) -> int:
    """When a link goes down that got its last pong at ``last_ns``; its patience began to shrink at ``begun_ns``."""
    patience = range(1, BACKOFF + 1)
    return min(max(last_ns + times * timeout_ns, begun_ns + (BACKOFF - times) * SECOND) for times in patience)


class _Link(msgspec.Struct):
    """One link to a host, which knet began to ping at ``begun_ns``; ``told_ns`` is the latency that was told last."""

    begun_ns: int
    down_ns: int = 0
    pongs: int = 0
    ping_ns: int = 0
    pong_ns: int = 0
    latency_ns: int = UNKNOWN
    up: bool = False
    told_ns: int = UNKNOWN


class HostLinks:
    """Follows the links of one node, datagram by datagram."""

    def __init__(self, node: int, drafts: Drafts, token_ms: int) -> None:
        self._node, self._drafts = node, drafts
        self._timeout_ns = token_ms * MS // 2
        self._links: dict[tuple[int, int], _Link] = {}
        self._best: dict[int, int] = {}

    def ping(self, time_ns: int, host: int, link: int) -> None:
        """The node asked whether a host hears it."""
        self._look(time_ns)
        self._links.setdefault((host, link), _Link(time_ns)).ping_ns = time_ns

    def pong(self, time_ns: int, host: int, link: int) -> None:
        """The host answered."""
        self._look(time_ns)
        known = self._links.setdefault((host, link), _Link(time_ns))
        known.pong_ns = time_ns
        known.pongs += time_ns - known.down_ns >= RACE_NS
        known.latency_ns = time_ns - known.ping_ns if known.ping_ns else UNKNOWN
        if known.up and _is_other(known.told_ns, known.latency_ns):
            self._tell(time_ns, host, link, "latency")
        elif not known.up and known.pongs >= PONGS:
            self._tell(time_ns, host, link, "up")

    def uses(self, host: int, link: int) -> bool:
        """Whether this is the link that messages to a host take, as far as it was told."""
        return link == UNKNOWN or self._best.get(host) == link

    def data(self, time_ns: int, host: int, link: int) -> None:
        """The node sent a message to the host: that proves the link, also in a capture that begins in mid-life."""
        if self.uses(host, link):
            return
        self._best[host] = link
        known = self._links.setdefault((host, link), _Link(time_ns))
        if not known.up:
            known.begun_ns = known.begun_ns if known.down_ns else -FOREVER_NS
            known.pong_ns = max(known.pong_ns, time_ns)
            self._tell(time_ns, host, link, "up")
        self._tell(time_ns, host, link, "best")

    def _look(self, now_ns: int) -> None:
        for (host, link), known in self._links.items():
            if not known.up or known.pong_ns + self._timeout_ns >= now_ns:
                continue
            if _given_up_ns(known.pong_ns, known.begun_ns, self._timeout_ns) < now_ns:
                known.pongs, known.begun_ns, known.down_ns, known.latency_ns = 0, now_ns, now_ns, UNKNOWN
                if self._best.get(host) == link:
                    del self._best[host]
                self._tell(now_ns, host, link, "down")

    def _tell(self, time_ns: int, host: int, link: int, change: str) -> None:
        known = self._links[host, link]
        known.up, known.told_ns = change != "down", known.latency_ns
        body = HostLinkChanged(host, link, change, known.latency_ns)
        self._drafts.add(time_ns, self._node, body, inferred=True)


def _is_other(told_ns: int, now_ns: int) -> bool:
    low, high = sorted((told_ns, now_ns))
    return high - low > CHANGED_NS and high > CHANGED_TIMES * low
