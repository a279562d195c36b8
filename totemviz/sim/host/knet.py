"""Simulation of knet's link monitoring and failover.

As in knet's log, a host is the peer at the other end of a node's link. Each corosync monitors every link to every host
separately (see `heartbeat`). It sends over the best link that it considers to be up, even if that link has failed in
the meantime. While no link to a host is up, knet sends nothing to that host. It also discards the packets from that
host until a link has answered a ping.

At the start of a run, all links are already up, so that the cluster forms within milliseconds. A corosync that starts
later must bring its links up first. MTU discovery isn't simulated.
"""

from collections import Counter
from functools import partial
from random import Random
from typing import NamedTuple, Protocol

from totemviz.events.events import NO_CAUSE, UNKNOWN, Body, EventId, HostLinkChanged
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.sim.host.fuse_clients import FuseClients
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.net.heartbeat import (
    TIMER_RESOLUTION_NS,
    CorosyncStatus,
    LinkHeartbeat,
    PingRoute,
    PingTimers,
    compute_ping_timers,
)
from totemviz.sim.net.links import Network
from totemviz.sim.scheduler import Scheduler

_RUN_STARTED: EventId = 0
"""The first event of a run, which stands for the initial configuration."""


_ALL_PORTS = 0


class _SwitchFailure(NamedTuple):
    """The failure of the switch for the knet link number `link`. `port` is a node ID, or `_ALL_PORTS`."""

    link: int
    port: int


class KnetEnvironment(Protocol):
    """The parts of the simulated world that knet's link monitoring uses. `World` implements this protocol.

    Attributes:
        conf: The cluster's current corosync configuration.
        scheduler: The scheduler of the simulation.
        network: The network links between the nodes.
        clients: The command runner, whose `hosts` attribute has the process table of each node.
    """

    conf: CorosyncConf
    scheduler: Scheduler
    network: Network
    clients: FuseClients

    def make_rng(self, name: str) -> Random:
        """Return a new random generator that is seeded from the scenario's seed and `name`."""

    def record(self, node: int, cause: EventId, body: Body) -> EventId:
        """Append an event to the timeline at the current time, and return its ID.

        `node` is the ID of the node on which the event occurs, or 0 for none. `cause` can be `NO_CAUSE`.
        """


class KnetLinkMonitor:
    """A model of knet's link monitoring, which marks links as up or down and selects the link that carries traffic.

    Create one monitor for the whole cluster, and pass it the simulated `world`. Call `start_node` whenever a corosync
    starts, and `check_links` after anything that might affect a link. The monitor records each change as an event.
    """

    def __init__(self, world: KnetEnvironment, *, has_early_link_up: bool) -> None:
        self._has_early_link_up = has_early_link_up
        """Whether a Totem packet can bring up a link, as it can since knet 1.27."""
        self._world = world
        self._links = world.conf.links
        self._first_ping_ns: dict[int, int] = {}
        """The time of the first ping of each node on which corosync has ever started."""
        self._heartbeats: dict[int, dict[int, dict[int, LinkHeartbeat]]] = {}
        """The heartbeats of each running corosync, by node ID, host ID, and link number."""
        self._lost_links: dict[int, set[tuple[int, int]]] = {}
        """The peer ID and the number of each link that has gone down, by node ID."""
        self._failed_switches: dict[EventId, _SwitchFailure] = {}
        """The current switch failures, by the ID of the event that caused them."""
        self._short_timeout_causes: dict[int, EventId] = {}
        """The event that made a node's ping timeout shorter than its ping interval, by node ID."""

    def start_node(self, node: int, cause: EventId, *, links_up: bool) -> None:
        """Create the knet links of the corosync that has just started on the node with the ID `node`.

        With `links_up`, the links are up immediately. Otherwise, they come up after the first pongs.
        """
        timers = self._compute_timers(node)
        self._note_short_timeout(node, timers, _RUN_STARTED if links_up else cause)
        delay_ns = TIMER_RESOLUTION_NS
        if links_up:  # The node is at a random point in its ping cycle.
            delay_ns = self._world.make_rng(f"knet/{node}").randrange(timers[self._links[0]].interval_ns)
        self._first_ping_ns[node] = self._world.scheduler.now_ns + delay_ns
        self._heartbeats[node] = {}
        self._lost_links[node] = set()
        for host in self._first_ping_ns:
            if host == node:
                continue
            self._add_host(node, host, timers, cause, links_up=links_up)
            if host in self._heartbeats and node not in self._heartbeats[host]:
                self._add_host(host, node, self._compute_timers(host), cause, links_up=links_up)
        if not links_up:
            self.check_links(cause)

    def check_links(self, cause: EventId) -> None:
        """Let knet's pings react to a change of the network, of the configuration, or of a corosync's status.

        Any link that goes up or down as a result, usually after a few pings, has `cause` as the cause of its event.
        """
        for node, hosts in [*self._heartbeats.items()]:
            if self._world.clients.hosts[node].daemon is None:
                for heartbeats in self._heartbeats.pop(node).values():
                    for heartbeat in heartbeats.values():
                        heartbeat.stop()
                continue
            timers = self._compute_timers(node)
            self._note_short_timeout(node, timers, cause)
            for heartbeats in hosts.values():
                for link, heartbeat in heartbeats.items():
                    heartbeat.update(timers[link], cause)

    def receive_data(self, node: int, host: int) -> None:
        """Let a Totem packet from `host` bring up the link that carried it. `node` has no link to `host` that is up."""
        if not self._has_early_link_up:
            return
        own_heartbeats = self._heartbeats.get(node, {}).get(host)
        link = self._find_best_link(host, node)
        if own_heartbeats is not None and link is not None:
            own_heartbeats[link].receive_data()

    def count_down_links(self, node: int) -> dict[int, int]:
        """Return how many of a node's links have gone down, by peer ID. A link that was never up doesn't count."""
        return Counter(host for host, _ in sorted(self._lost_links.get(node, ())))

    def is_reconnecting(self, node: int, host: int) -> bool:
        """Return whether a link from `node` to `host` has been repaired, but knet doesn't use it yet."""
        return any(heartbeat.is_reconnecting for heartbeat in self._heartbeats[node][host].values())

    def fail_switch(self, link: int, node: int, event: EventId) -> None:
        """Simulate a switch failure, which breaks the knet link with the number `link` between all nodes.

        Unless `node` is 0, only the port of the node with that ID fails. `event` is the cause of the failure. Pass it
        to `repair_switches` to end this failure.
        """
        self._failed_switches[event] = _SwitchFailure(link, node)
        self._handle_switch_change(event)

    def repair_switches(self, cause: EventId, *failures: EventId) -> None:
        """Repair the switches that failed at the event IDs `failures`, or all switches if none are given."""
        for event in failures or [*self._failed_switches]:
            self._failed_switches.pop(event, None)
        self._handle_switch_change(cause)

    def _handle_switch_change(self, cause: EventId) -> None:
        for node, hosts in self._heartbeats.items():
            for host in hosts:
                self._select_link(node, host)
        self.check_links(cause)

    def _add_host(self, node: int, host: int, timers: dict[int, PingTimers], cause: EventId, *, links_up: bool) -> None:
        """Create the heartbeats from `node` to `host`."""
        heartbeats = self._heartbeats[node][host] = {
            link: LinkHeartbeat(
                self._world.scheduler,
                self._make_route(node, host, link),
                timers[link],
                partial(self._record_change, node, host, link),
                first_ping_ns=self._first_ping_ns[node],
                is_up=links_up,
            )
            for link in self._links
        }
        for link, heartbeat in heartbeats.items():
            heartbeat.update(timers[link], cause)
        if not links_up:
            for link in self._links:
                event = self._world.record(node, cause, HostLinkChanged(host, link, "down", UNKNOWN))
            self._update_active_link(node, host, self._links[0], event)

    def _make_route(self, node: int, host: int, link: int) -> PingRoute:
        links = self._world.network.links
        return PingRoute(
            links[node, host],
            links[host, node],
            partial(self._get_status, node),
            partial(self._get_status, host),
            lambda: self._find_switch_failure(node, host, link) != NO_CAUSE,
            lambda: self._world.make_rng(f"knet/{node}→{host}/{link}/{self._first_ping_ns[node]}"),
        )

    def _compute_timers(self, node: int) -> dict[int, PingTimers]:
        daemon = self._world.clients.hosts[node].daemon
        conf = self._world.conf if daemon is None else daemon.conf
        return {link: compute_ping_timers(conf, link) for link in self._links}

    def _note_short_timeout(self, node: int, timers: dict[int, PingTimers], cause: EventId) -> None:
        """Remember the event that made a node's ping timeout too short. Nodes that follow later share that event."""
        if any(link_timers.low_setting for link_timers in timers.values()):
            earliest_cause = min(self._short_timeout_causes.values(), default=cause)
            self._short_timeout_causes.setdefault(node, earliest_cause)
        else:
            self._short_timeout_causes.pop(node, None)

    def _get_status(self, node: int) -> CorosyncStatus:
        processes = self._world.clients.hosts[node]
        if processes.daemon is None:
            return CorosyncStatus.EXITED if processes.powered else CorosyncStatus.POWERED_OFF
        return CorosyncStatus.PAUSED if processes.threads[COROSYNC].paused else CorosyncStatus.RUNNING

    def _record_change(self, node: int, host: int, link: int, cause: EventId) -> None:
        """Record that a link went up or down (`links.c: _link_updown`)."""
        record = self._world.record
        heartbeat = self._heartbeats[node][host][link]
        if heartbeat.is_up:
            self._lost_links[node].discard((host, link))
            event = record(node, cause, HostLinkChanged(host, link, "up", heartbeat.route.round_trip_ns))
            lines = [] if heartbeat.is_up_early else [f"rx: host: {host} link: {link} is up"]
            lines.append(f"link: Resetting MTU for link {link} because host {host} joined")
        else:
            self._lost_links[node].add((host, link))
            if heartbeat.low_setting:
                cause = self._short_timeout_causes.get(node, cause)
            event = record(node, cause, HostLinkChanged(host, link, "down", UNKNOWN, heartbeat.low_setting))
            lines = [f"link: host: {host} link: {link} is down"]
        for line in lines:
            record(node, event, Log(LogLevel.INFO, "KNET", line))
        self._update_active_link(node, host, link, event)

    def _update_active_link(self, node: int, host: int, changed_link: int, cause: EventId) -> None:
        """Select and log the link that carries the traffic to a host (`host.c: _host_dstcache_update_sync`)."""
        world = self._world
        best = self._select_link(node, host)
        world.network.links[node, host].knet_down_event = cause if best is None else NO_CAUSE
        if best is not None and len(self._links) > 1:
            round_trip_ns = self._heartbeats[node][host][best].route.round_trip_ns
            world.record(node, cause, HostLinkChanged(host, best, "best", round_trip_ns))
        logged_link = changed_link if best is None else best
        line = (
            f"host: host: {host} (passive) best link: {logged_link} (pri: {world.conf.get_link_priority(logged_link)})"
        )
        world.record(node, cause, Log(LogLevel.INFO, "KNET", line))
        if best is None:
            world.record(node, cause, Log(LogLevel.WARNING, "KNET", f"host: host: {host} has no active links"))

    def _select_link(self, node: int, host: int) -> int | None:
        """Route traffic to a host over the best link that is up, and return its number, or None if none is up."""
        best = self._find_best_link(node, host)
        self._world.network.links[node, host].switch_failure_event = self._find_switch_failure(node, host, best)
        return best

    def _find_best_link(self, node: int, host: int) -> int | None:
        """Return the number of the link over which a node sends to a host, or None if it can't send."""
        heartbeats = self._heartbeats.get(node, {}).get(host, {})
        up_links = [link for link, heartbeat in heartbeats.items() if heartbeat.is_up]
        return self._world.conf.select_best_link(up_links) if up_links else None

    def _find_switch_failure(self, node: int, host: int, link: int | None) -> EventId:
        """Return the ID of the switch failure that breaks a link between two nodes, or `NO_CAUSE`."""
        for event, failure in self._failed_switches.items():
            if failure.link == link and failure.port in (_ALL_PORTS, node, host):
                return event
        return NO_CAUSE
