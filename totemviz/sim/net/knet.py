"""knet's links, in a scenario that asks for their log and wherever there are several: which one carries what.

libknet pings each host every quarter of the token timeout, and takes a link down when the last pong is older than half
of it (``threads_heartbeat.c: _handle_check_each``); until then it sends into a dead link, also where another one works.
The pings are not simulated: what is known is when none could be answered. Links that only lose packets stay up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.net.links import DEVICE
from totemviz.totem.effects import Level, Log
from totemviz.trace.events import UNKNOWN, HostLinkChanged
from totemviz.units import MS

if TYPE_CHECKING:
    from totemviz.sim.world import World

PASS_NS = 200 * MS
"""From one look at all links to the next (KNET_THREADS_TIMER_RES)."""

PONGS = 3
"""So many must come before a link is up again, unless a message proves it."""

Way = tuple[int, int, int]
"""A node, the host that it pings, and over which link."""


class KnetLinks:
    """Tells of hosts that a node cannot reach any more, and of those that it hears again."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._awaited: set[Way] = set()
        self._down: set[Way] = set()
        self._failed: dict[int, int] = {}
        """The links whose switch is off, by the event that it failed by."""

    def look(self, cause: int) -> None:
        """A link or a daemon has changed: whoever gets no pong from now on will say so."""
        for way in self._ways():
            if not self._runs(way[0]):  # it begins anew, with the link that answers
                self._down.discard(way)
                self._world.network.links[way[:2]].dead_end = -1
            elif way not in self._awaited | self._down and not self._reaches(way):
                self._awaited.add(way)
                self._world.scheduler.after(self._patience_ns(way), self._give_up, way, cause)

    def heard(self, node: int, host: int, cause: int) -> None:
        """Something came from ``host``: if all links were down, they are up where pongs come, too."""
        ways = [(node, host, link) for link in self._world.conf.links]
        if self._down.issuperset(ways):
            for way in ways:
                self._come_back(way, cause)

    def fail(self, link: int, event: int) -> None:
        """The switch that a link runs over fails, and nothing else."""
        self._failed[event] = link
        for way in self._ways():
            if way[2] == link == self._best(way):
                self._world.network.links[way[:2]].dead_end = event
        self.look(event)

    def mend(self, cause: int, *failures: int) -> None:
        """The switches that failed by these events work again; all of them, if none is named."""
        mended = {self._failed.pop(event) for event in failures or [*self._failed] if event in self._failed}
        for way in self._ways():
            if way[2] in mended - {*self._failed.values()}:
                self._world.network.links[way[:2]].dead_end = -1
                pong_ns = PONGS * self._every_ns - self._since_ping_ns(way[0])
                self._world.scheduler.after(pong_ns, self._come_back, way, cause)

    def _ways(self) -> list[Way]:
        pairs = (pair for pair in self._world.network.links if DEVICE not in pair)
        return [(*pair, link) for pair in pairs for link in self._world.conf.links]

    def _come_back(self, way: Way, cause: int) -> None:
        if way in self._down and self._reaches(way):
            self._down.remove(way)
            self._tell(way, cause, "up", f"rx: host: {way[1]} link: {way[2]} is up")

    def _give_up(self, way: Way, cause: int) -> None:
        self._awaited.discard(way)
        if not self._runs(way[0]) or self._reaches(way):
            return
        self._down.add(way)
        self._world.network.links[way[:2]].dead_end = -1
        self._tell(way, cause, "down", f"link: host: {way[1]} link: {way[2]} is down")

    def _tell(self, way: Way, cause: int, change: str, text: str) -> None:
        """Say what became of a link, and which one carries the traffic now (``host.c: _host_dstcache_update_sync``)."""
        world, (node, host, link), best = self._world, way, self._best(way)
        if len(world.conf.links) > 1:
            there_and_back_ns = sum(world.network.links[pair].delay_ns for pair in ((node, host), (host, node)))
            for number, what in ((link, change), (best, "best")):
                latency_ns = UNKNOWN if what == "down" else there_and_back_ns
                cause = world.record(node, cause, HostLinkChanged(host, number, what, latency_ns))
        said = f"host: host: {host} (passive) best link: {best} (pri: {world.conf.link_priority(best)})"
        world.record(node, cause, Log(Level.INFO, "KNET", text))
        world.record(node, cause, Log(Level.INFO, "KNET", said))
        if (node, host, best) in self._down:
            world.record(node, cause, Log(Level.WARNING, "KNET", f"host: host: {host} has no active links"))

    def _best(self, way: Way) -> int:
        """The link that carries the traffic to that host; where none is up the last one that was."""
        conf = self._world.conf
        return conf.best_link([link for link in conf.links if (*way[:2], link) not in self._down] or way[2:])

    def _runs(self, node: int) -> bool:
        processes = self._world.hosts[node].processes
        return processes.daemon is not None and not processes.threads[COROSYNC].paused

    def _is_cut(self, way: Way) -> bool:
        links, (node, host, link) = self._world.network.links, way
        return links[node, host].cut or links[host, node].cut or link in self._failed.values()

    def _reaches(self, way: Way) -> bool:
        return self._runs(way[1]) and not self._is_cut(way)

    @property
    def _every_ns(self) -> int:
        return -(-self._world.conf.totem.token_ms * MS // 4 // PASS_NS) * PASS_NS

    def _since_ping_ns(self, node: int) -> int:
        every_ns = self._every_ns
        return (self._world.now_ns + self._world.stream(f"knet/{node}").randrange(every_ns)) % every_ns

    def _patience_ns(self, way: Way) -> int:
        """How long until the link is down: a machine that runs without corosync refuses the next ping at once."""
        processes, since_ping_ns = self._world.hosts[way[1]].processes, self._since_ping_ns(way[0])
        if processes.powered and processes.daemon is None and not self._is_cut(way):
            return self._every_ns - since_ping_ns
        return -(-self._world.conf.totem.token_ms * MS // 2 // PASS_NS) * PASS_NS - since_ping_ns
