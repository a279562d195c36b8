"""The pings and pongs with which knet decides whether one link to another host is up.

The sources are `threads_heartbeat.c` and `threads_rx.c` in libknet. With the Proxmox VE defaults for three nodes, knet
sends a ping every 0.8 s and marks the link as down if the last pong is more than 1.56 s old. One lost ping is therefore
enough to take a link down. The third pong brings the link up again. After the first pong, so does a Totem packet from
the host, unless another link to that host is up.

Pings record no events, and they are simulated only while they can change something. A link that is up and healthy, or
down and unreachable, schedules nothing until the network or one of the two hosts changes.
"""

import math
from collections.abc import Callable
from enum import Enum, auto
from random import Random
from typing import NamedTuple

from totemviz.events.events import NO_CAUSE, EventId
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.knet_pings import TIMER_RESOLUTION_MS, read_ping_settings
from totemviz.sim.net.links import Link
from totemviz.sim.scheduler import Scheduler
from totemviz.units import MS, SECOND

TIMER_RESOLUTION_NS = TIMER_RESOLUTION_MS * MS
"""The interval at which knet checks its links."""

MAX_BACKOFF = 10
"""The factor on the pong timeout of a link that is new or has just gone down. It falls by 1 per second, to 1."""


class PingTimers(NamedTuple):
    """The knet ping settings of one link.

    Attributes:
        interval_ns: The time between two pings, rounded up to a multiple of `TIMER_RESOLUTION_NS`.
        timeout_ns: The time without a pong after which the link goes down.
        pong_count: The number of pongs that must precede the pong that brings the link up.
        low_setting: The key that makes the timeout shorter than the default interval, or "".
    """

    interval_ns: int
    timeout_ns: int
    pong_count: int
    low_setting: str = ""


def compute_ping_timers(conf: CorosyncConf, link: int) -> PingTimers:
    """Return the knet ping settings for the link with the number `link` (`totemconfig.c`).

    Unless corosync.conf sets the interval and the timeout, they are derived from the token timeout.
    """
    section = conf.get_interface_section(link)
    pings = read_ping_settings(section, conf.totem.token_ms)
    timeout_ns = pings.timeout_ms * MS
    ticks = max(1, math.ceil(pings.interval_ms / TIMER_RESOLUTION_MS))
    interval_ns = ticks * TIMER_RESOLUTION_NS

    low_setting = ""
    if timeout_ns < interval_ns and not section.get_int("knet_ping_interval"):
        low_setting = "knet_ping_timeout" if pings.timeout_entry else "totem.token"
    return PingTimers(interval_ns, timeout_ns, pings.pong_count, low_setting)


class CorosyncStatus(Enum):
    """The status of corosync on a host, which decides what happens to a knet ping that is sent to the host."""

    RUNNING = auto()
    """Corosync answers the ping, even if its main thread is waiting for the disk."""
    PAUSED = auto()
    """The ping waits in the socket buffer."""
    EXITED = auto()
    """The kernel rejects the ping with an ICMP error."""
    POWERED_OFF = auto()
    """The ping is lost."""


class PingRoute(NamedTuple):
    """The network path of a ping from a node to another host and back, over one knet link.

    Attributes:
        outbound: The direction that carries the pings.
        inbound: The direction that carries the pongs.
        get_own_status: Returns the status of the corosync that sends the pings.
        get_peer_status: Returns the status of the corosync that answers them.
        has_switch_failed: Returns whether the switch that carries this knet link has failed.
        make_rng: Returns the random stream for the loss and jitter of the pings.
    """

    outbound: Link
    inbound: Link
    get_own_status: Callable[[], CorosyncStatus]
    get_peer_status: Callable[[], CorosyncStatus]
    has_switch_failed: Callable[[], bool]
    make_rng: Callable[[], Random]

    @property
    def is_cut(self) -> bool:
        """Whether either direction is cut, or the switch has failed."""
        return self.outbound.cut or self.inbound.cut or self.has_switch_failed()

    @property
    def is_lossy(self) -> bool:
        """Whether either direction loses packets at random."""
        return bool(self.outbound.loss_percent or self.inbound.loss_percent)

    @property
    def round_trip_ns(self) -> int:
        """The round-trip time without jitter."""
        return self.outbound.delay_ns + self.inbound.delay_ns

    def is_too_slow(self, timers: PingTimers) -> bool:
        """Return whether the ping interval plus the longest round trip reaches the ping timeout in `timers`.

        If it does, the link can go down even though no packet is lost.
        """
        jitter_ns = self.outbound.jitter_ns + self.inbound.jitter_ns
        return timers.interval_ns + self.round_trip_ns + jitter_ns >= timers.timeout_ns


class _Conditions(NamedTuple):
    """The conditions that determine whether a heartbeat must be simulated."""

    timers: PingTimers
    own_status: CorosyncStatus
    peer_status: CorosyncStatus
    is_cut: bool
    is_lossy: bool
    is_too_slow: bool


class LinkHeartbeat:
    """The pings and pongs with which one node decides whether one of its knet links to another host is up.

    A new heartbeat is idle. Call `update` once to start it, and again whenever the conditions might have changed.

    Args:
        scheduler: The scheduler of the simulation.
        route: The path that the pings take.
        timers: The ping settings.
        on_change: Called when the link goes up or down, with the ID of the event that caused the change.
        first_ping_ns: The virtual time of the first ping.
        is_up: Whether the link has been up for a long time. Otherwise, the link is new.

    Attributes:
        is_up: Whether knet considers the link to be connected.
        is_up_early: Whether a Totem packet, and not a pong, last brought the link up.
        low_setting: The `PingTimers.low_setting` if the link last went down although it was working, or else "".
    """

    def __init__(
        self,
        scheduler: Scheduler,
        route: PingRoute,
        timers: PingTimers,
        on_change: Callable[[EventId], None],
        *,
        first_ping_ns: int,
        is_up: bool,
    ) -> None:
        self._scheduler = scheduler
        self.route = route
        self._timers = timers
        self._on_change = on_change
        self.is_up = is_up
        self.is_up_early = False
        self.low_setting = ""
        self._next_ping_ns = first_ping_ns
        self._last_pong_ns: int | None = None
        self._pong_count = 0
        self._was_rejected = False
        """Whether an ICMP error has answered a ping since the last check."""
        self._was_cut = False
        """Whether the route was cut after the link last worked, and both hosts have kept running."""
        self._backoff_since_ns = scheduler.now_ns
        if is_up:  # The link has been up for a long time, so its backoff has expired.
            self._backoff_since_ns -= MAX_BACKOFF * SECOND
        # knet adds twice the mean latency to the timeout. The mean covers 2048 pongs, so it hardly changes in a run.
        self._mean_round_trip_ns = route.round_trip_ns
        self._waiting_pings: list[int] = []
        """The send times of the pings that wait in the socket buffer of the paused peer."""
        self._next_check_ns: int | None = None
        """The time of the next check, or None while the heartbeat is idle."""
        self._conditions: _Conditions | None = None
        self._cause = NO_CAUSE
        self._rng: Random | None = None

    @property
    def is_reconnecting(self) -> bool:
        """Whether the route has been repaired, but the link is down until it has answered enough pings."""
        return self._was_cut and not self.route.is_cut and not self.is_up

    def update(self, timers: PingTimers, cause: EventId) -> None:
        """Start or resume pinging if a change of the route, of either corosync, or of the settings requires it.

        Call this after anything that might affect the link. It does nothing if the conditions are unchanged.

        Args:
            timers: The ping settings that are now in effect.
            cause: The ID of the event to which a resulting change of the link's state is attributed.
        """
        route = self.route
        now_ns = self._scheduler.now_ns
        own = route.get_own_status()
        peer = route.get_peer_status()
        conditions = _Conditions(timers, own, peer, route.is_cut, route.is_lossy, route.is_too_slow(timers))
        if conditions == self._conditions:
            return
        self._conditions = conditions
        self._cause = cause
        are_both_running = own is CorosyncStatus.RUNNING and peer is CorosyncStatus.RUNNING
        self._was_cut = are_both_running and (self._was_cut or route.is_cut)
        if self._next_check_ns is None:
            self._skip_idle_pings()
        self._timers = timers
        if peer is CorosyncStatus.RUNNING:
            for sent_ns in self._waiting_pings:
                self._transmit(route.inbound, self._receive_pong, sent_ns)
        if peer is not CorosyncStatus.PAUSED:
            self._waiting_pings.clear()
        if self._next_check_ns is None:
            if not self._is_steady():
                until_tick_ns = (self._next_ping_ns - now_ns) % TIMER_RESOLUTION_NS
                self._schedule_check(now_ns + until_tick_ns)
        elif self._next_check_ns < now_ns and own is CorosyncStatus.RUNNING:
            # After a pause, the overdue check runs before corosync reads the packets that have arrived.
            self._next_check_ns = now_ns
            self._check()

    def receive_data(self) -> None:
        """Handle a Totem packet from a host to which no link is up (`_fast_data_up`).

        The link comes up if it has had a timely pong since it went down.
        """
        if self._pong_count:
            self._set_up(is_up=True, is_early=True)

    def stop(self) -> None:
        """Stop the heartbeat permanently, because its corosync has exited."""
        self._next_check_ns = None

    def _is_steady(self) -> bool:
        """Return whether no ping can change the state of the link under the current conditions."""
        route = self.route
        peer = self.route.get_peer_status()
        if not self.is_up:
            is_unreachable = route.is_cut or peer in (CorosyncStatus.EXITED, CorosyncStatus.POWERED_OFF)
            return is_unreachable and self._last_pong_ns is None
        can_fail = route.is_cut or route.is_lossy or route.is_too_slow(self._timers) or self._was_rejected
        are_both_running = peer is CorosyncStatus.RUNNING and route.get_own_status() is CorosyncStatus.RUNNING
        return are_both_running and not can_fail

    def _skip_idle_pings(self) -> None:
        """Account for the pings that weren't simulated while the heartbeat was idle."""
        interval_ns = self._timers.interval_ns
        now_ns = self._scheduler.now_ns
        if self._next_ping_ns < now_ns:
            self._next_ping_ns = now_ns + (self._next_ping_ns - now_ns) % interval_ns
        if self.is_up:
            last_ping_ns = self._next_ping_ns - interval_ns
            self._last_pong_ns = min(now_ns, last_ping_ns + self._mean_round_trip_ns)

    def _schedule_check(self, time_ns: int) -> None:
        self._next_check_ns = time_ns
        self._scheduler.at(time_ns, self._check)

    def _check(self) -> None:
        """Send a ping if one is due, and take the link down if the last pong is too old (`_handle_check_each`)."""
        now_ns = self._scheduler.now_ns
        if now_ns != self._next_check_ns or self.route.get_own_status() is not CorosyncStatus.RUNNING:
            return
        if now_ns >= self._next_ping_ns:
            self._next_ping_ns = now_ns + self._timers.interval_ns
            self._transmit(self.route.outbound, self._receive_ping, now_ns)
        backoff = max(1, MAX_BACKOFF - (now_ns - self._backoff_since_ns) // SECOND)
        timeout_ns = backoff * self._timers.timeout_ns + 2 * self._mean_round_trip_ns
        has_timed_out = self._last_pong_ns is not None and now_ns - self._last_pong_ns >= timeout_ns
        if has_timed_out or self._was_rejected:
            self.low_setting = self._timers.low_setting if self._is_working() else ""
            self._last_pong_ns = None
            self._pong_count = 0
            self._was_rejected = False
            self._backoff_since_ns = now_ns
            self._set_up(is_up=False)
        if not self.is_up and self._is_steady():
            self._next_check_ns = None
        else:
            self._schedule_check(now_ns + TIMER_RESOLUTION_NS)

    def _is_working(self) -> bool:
        """Return whether the peer is reachable, and its last pong is at most one ping interval old."""
        if self._was_rejected or self._last_pong_ns is None or self.route.is_cut:
            return False
        is_recent = self._scheduler.now_ns - self._last_pong_ns <= self._timers.interval_ns
        return is_recent and self.route.get_peer_status() is CorosyncStatus.RUNNING

    def _transmit(self, link: Link, on_arrival: Callable[[int], None], sent_ns: int) -> None:
        """Send a ping or pong over one direction of the route. `sent_ns` is the time stamp in the packet."""
        if link.cut or self.route.has_switch_failed():
            return
        delay_ns = link.delay_ns
        if link.loss_percent or link.jitter_ns:
            self._rng = self._rng or self.route.make_rng()
            if self._rng.random() * 100 < link.loss_percent:
                return
            delay_ns += self._rng.randrange(link.jitter_ns or 1)
        self._scheduler.after(delay_ns, on_arrival, sent_ns)

    def _receive_ping(self, sent_ns: int) -> None:
        """Let the peer handle a ping."""
        match self.route.get_peer_status():
            case CorosyncStatus.RUNNING:
                self._transmit(self.route.inbound, self._receive_pong, sent_ns)
            case CorosyncStatus.PAUSED:
                self._waiting_pings.append(sent_ns)
            case CorosyncStatus.EXITED:
                self._transmit(self.route.inbound, self._receive_rejection, sent_ns)

    def _receive_rejection(self, _sent_ns: int) -> None:
        """Handle an ICMP error, which takes the link down at the next check (`transport_udp.c`)."""
        self._was_rejected = self.is_up and self._next_check_ns is not None

    def _receive_pong(self, sent_ns: int) -> None:
        """Handle a pong. A pong that took longer than the timeout keeps a link up, but doesn't bring it up."""
        if self._next_check_ns is None or self.route.get_own_status() is not CorosyncStatus.RUNNING:
            return
        self._last_pong_ns = now_ns = self._scheduler.now_ns
        if now_ns - sent_ns > self._timers.timeout_ns:
            return
        self._pong_count += 1
        if self._pong_count > self._timers.pong_count:
            self._set_up(is_up=True)
        if self.is_up:
            self._was_cut = self.route.is_cut
        is_latest_ping = sent_ns == self._next_ping_ns - self._timers.interval_ns
        if is_latest_ping and self._is_steady():
            self._next_check_ns = None

    def _set_up(self, *, is_up: bool, is_early: bool = False) -> None:
        if is_up != self.is_up:
            self.is_up = is_up
            self.is_up_early = is_early
            self._on_change(self._cause)
