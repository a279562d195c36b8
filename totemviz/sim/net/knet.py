"""Simulation of knet's link monitoring and failover.

It is active if the cluster has redundant links, or if the scenario enables knet logging. libknet pings each host every
quarter of the token timeout, and marks a link as down when the last pong is older than half the token timeout
(`threads_heartbeat.c: _handle_check_each`). Until then, it keeps sending on the dead link, even if another link works.

Individual pings aren't simulated, only the times at which they would fail. A link that merely loses packets stays up.
"""

from __future__ import annotations

from random import Random
from typing import Protocol

from totemviz.corosync.conf import CorosyncConf
from totemviz.sim.host.fuse_clients import FuseClients
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.net.links import QNETD_ID, Network
from totemviz.sim.scheduler import Scheduler
from totemviz.totem.effects import Log, LogLevel
from totemviz.trace.events import UNKNOWN, Body, HostLinkChanged
from totemviz.units import MS

TIMER_RESOLUTION_NS = 200 * MS
"""The interval at which knet checks its links (`KNET_THREADS_TIMER_RES`)."""

PONGS_FOR_LINK_UP = 3
"""The number of pongs that bring a link back up, unless a data packet arrives first."""

KnetPath = tuple[int, int, int]
"""The ID of a node, the ID of the host that it pings, and the link number."""


class KnetEnvironment(Protocol):
    """The parts of the simulated world that knet's link monitoring uses. `World` implements this protocol."""

    conf: CorosyncConf
    scheduler: Scheduler
    network: Network
    clients: FuseClients

    def make_rng(self, name: str) -> Random:
        """Return a new random generator that is seeded from the scenario's seed and `name`."""

    def record(self, node: int, cause: int, body: Body) -> int:
        """Append an event at the current time, and return its ID."""


class KnetLinkMonitor:
    """Monitor that detects when knet links go down or come up, logs it, and selects the active link."""

    def __init__(self, world: KnetEnvironment) -> None:
        self._world = world
        self._timing_out: set[KnetPath] = set()
        self._down: set[KnetPath] = set()
        self._failed: dict[int, int] = {}
        """The numbers of the links whose switch has failed, by the ID of the failure event."""

    def check_links(self, cause: int) -> None:
        """Start the timeout for each path that has become unreachable after a link or daemon change."""
        for path in self._list_paths():
            if not self._is_corosync_running(path[0]):  # When corosync runs again, it starts with a link that works.
                self._down.discard(path)
                self._world.network.links[path[:2]].switch_failure_event = -1
            elif path not in self._timing_out | self._down and not self._is_reachable(path):
                self._timing_out.add(path)
                self._world.scheduler.after(self._get_detection_delay_ns(path), self._mark_down, path, cause)

    def handle_packet(self, node: int, host: int, cause: int) -> None:
        """Note a packet from `host`. If all links to that host were down, mark the working ones as up."""
        paths = [(node, host, link) for link in self._world.conf.links]
        if self._down.issuperset(paths):
            for path in paths:
                self._mark_up(path, cause)

    def fail_switch(self, link: int, event: int) -> None:
        """Fail the switch that carries the link with the number `link`."""
        self._failed[event] = link
        for path in self._list_paths():
            if path[2] == link == self._get_best_link(path):
                self._world.network.links[path[:2]].switch_failure_event = event
        self.check_links(event)

    def repair_switches(self, cause: int, *failures: int) -> None:
        """Repair the switches that failed at the event IDs `failures`, or all switches if none are given."""
        repaired = {self._failed.pop(event) for event in failures or [*self._failed] if event in self._failed}
        for path in self._list_paths():
            if path[2] in repaired - {*self._failed.values()}:
                self._world.network.links[path[:2]].switch_failure_event = -1
                pong_ns = PONGS_FOR_LINK_UP * self._ping_interval_ns - self._since_ping_ns(path[0])
                self._world.scheduler.after(pong_ns, self._mark_up, path, cause)

    def _list_paths(self) -> list[KnetPath]:
        pairs = (pair for pair in self._world.network.links if QNETD_ID not in pair)
        return [(*pair, link) for pair in pairs for link in self._world.conf.links]

    def _mark_up(self, path: KnetPath, cause: int) -> None:
        if path in self._down and self._is_reachable(path):
            self._down.remove(path)
            self._record_change(path, cause, "up", f"rx: host: {path[1]} link: {path[2]} is up")

    def _mark_down(self, path: KnetPath, cause: int) -> None:
        self._timing_out.discard(path)
        if not self._is_corosync_running(path[0]) or self._is_reachable(path):
            return
        self._down.add(path)
        self._world.network.links[path[:2]].switch_failure_event = -1
        self._record_change(path, cause, "down", f"link: host: {path[1]} link: {path[2]} is down")

    def _record_change(self, path: KnetPath, cause: int, change: str, text: str) -> None:
        """Record a link change and the resulting best link (`host.c: _host_dstcache_update_sync`)."""
        world, (node, host, link), best = self._world, path, self._get_best_link(path)
        if len(world.conf.links) > 1:
            round_trip_ns = sum(world.network.links[pair].delay_ns for pair in ((node, host), (host, node)))
            for number, status in ((link, change), (best, "best")):
                latency_ns = UNKNOWN if status == "down" else round_trip_ns
                cause = world.record(node, cause, HostLinkChanged(host, number, status, latency_ns))
        best_link_text = f"host: host: {host} (passive) best link: {best} (pri: {world.conf.link_priority(best)})"
        world.record(node, cause, Log(LogLevel.INFO, "KNET", text))
        world.record(node, cause, Log(LogLevel.INFO, "KNET", best_link_text))
        if (node, host, best) in self._down:
            world.record(node, cause, Log(LogLevel.WARNING, "KNET", f"host: host: {host} has no active links"))

    def _get_best_link(self, path: KnetPath) -> int:
        """Return the number of the active link to a host, or the link of `path` if all links are down."""
        conf = self._world.conf
        return conf.best_link([link for link in conf.links if (*path[:2], link) not in self._down] or path[2:])

    def _is_corosync_running(self, node: int) -> bool:
        processes = self._world.clients.hosts[node]
        return processes.daemon is not None and not processes.threads[COROSYNC].paused

    def _is_cut(self, path: KnetPath) -> bool:
        links, (node, host, link) = self._world.network.links, path
        return links[node, host].cut or links[host, node].cut or link in self._failed.values()

    def _is_reachable(self, path: KnetPath) -> bool:
        return self._is_corosync_running(path[1]) and not self._is_cut(path)

    @property
    def _ping_interval_ns(self) -> int:
        return -(-self._world.conf.totem.token_ms * MS // 4 // TIMER_RESOLUTION_NS) * TIMER_RESOLUTION_NS

    def _since_ping_ns(self, node: int) -> int:
        interval_ns = self._ping_interval_ns
        return (
            self._world.scheduler.now_ns + self._world.make_rng(f"knet/{node}").randrange(interval_ns)
        ) % interval_ns

    def _get_detection_delay_ns(self, path: KnetPath) -> int:
        """Return the time until a path is marked as down.

        A host that is up but isn't running corosync rejects the next ping, which is faster than a timeout.
        """
        processes, since_ping_ns = self._world.clients.hosts[path[1]], self._since_ping_ns(path[0])
        if processes.powered and processes.daemon is None and not self._is_cut(path):
            return self._ping_interval_ns - since_ping_ns
        return (
            -(-self._world.conf.totem.token_ms * MS // 2 // TIMER_RESOLUTION_NS) * TIMER_RESOLUTION_NS - since_ping_ns
        )
