"""What can happen to a host and its daemons."""

from __future__ import annotations

from typing import TYPE_CHECKING

from totemviz.corosync.conf import ConfError, CorosyncConf
from totemviz.sim.conf_edits import with_node
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, HOST, PMXCFS
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.sim.limits import NODES_MAX
from totemviz.units import Duration, Offset

if TYPE_CHECKING:
    from totemviz.sim.world import World


def _nothing_to_end(world: World, nodeid: int, *processes: str) -> str:
    """Why there is nothing to end on a node: none of these runs."""
    if any(world.hosts[nodeid].processes.alive(process) for process in processes):
        return ""
    return f"{' and '.join(processes)} on node {nodeid}: nothing runs there; start it first"


class Kill(Intervention, frozen=True, kw_only=True, tag="kill"):
    """SIGKILL to corosync and pmxcfs on ``node``, or only to ``process``: a program, or a daemon of the HA manager."""

    processes = (COROSYNC, PMXCFS, *HA_DAEMONS)
    node: int
    process: str = ""

    def needless(self, world: World) -> str:
        return _nothing_to_end(world, self.node, *((self.process,) if self.process else (COROSYNC, PMXCFS)))

    def do(self, world: World, event: int) -> None:
        for process in (self.process,) if self.process else (COROSYNC, PMXCFS):
            world.hosts[self.node].kill(process, event)


class PowerCut(Intervention, frozen=True, kw_only=True, tag="power_cut"):
    """The host of ``node`` loses power: all is gone at once, and its disk keeps what was durable.

    ``torn``: the drive was writing back at that moment, so of what was not synced some is kept, some lost and some
    half written, by chance; a drive with power-loss protection tears nothing. ``restart`` boots the host again.
    """

    node: int
    torn: bool = False

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].power_cut(event, world.stream(f"power/{self.node}/{event}") if self.torn else None)


class Restart(Intervention, frozen=True, kw_only=True, tag="restart"):
    """Start whatever does not run on ``node``; boot it if it has no power."""

    node: int

    def needless(self, world: World) -> str:
        processes = world.hosts[self.node].processes
        if not all(map(processes.alive, (COROSYNC, PMXCFS))):
            return ""
        is_stuck = any(processes.threads[name].blocked for name in (COROSYNC, PMXCFS))
        return f"node {self.node} runs already" + ("; what is stuck must be killed first" if is_stuck else "")

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].boot(event)


class AddNode(Intervention, frozen=True, kw_only=True, tag="add_node"):
    """A new node joins the cluster (``pvecm add``): every nodelist names it, its daemons start.

    It gets the next free node id, the cluster's corosync.conf, and an empty /etc/pve, which it takes over from others.
    """

    def problem(self, conf: CorosyncConf) -> Problem:
        if len(conf.nodes) >= NODES_MAX:
            return "action", f"the cluster has {NODES_MAX} nodes, and more cannot be run"
        try:
            self.conf_after(conf)
        except ConfError as error:
            return "action", error.message
        return None

    def conf_after(self, conf: CorosyncConf) -> CorosyncConf:
        return with_node(conf, max(node.nodeid for node in conf.nodes) + 1)

    def do(self, world: World, event: int) -> None:
        world.add_node(event)


class SkewClock(Intervention, frozen=True, kw_only=True, tag="skew_clock"):
    """Set the wall clock of ``node``: from now on it is ``ahead`` of true time (behind if negative; 0: right).

    Timers, corosync's among them, run on another clock.
    """

    node: int
    ahead: Offset = Offset(0)

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].set_clock(int(self.ahead), event)


class Leave(Intervention, frozen=True, kw_only=True, tag="leave"):
    """Stop pmxcfs and corosync on ``node`` the clean way (SIGTERM)."""

    node: int

    def needless(self, world: World) -> str:
        return _nothing_to_end(world, self.node, COROSYNC, PMXCFS)

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].leave(event)


class Pause(Intervention, frozen=True, kw_only=True, tag="pause"):
    """SIGSTOP ``process`` on ``node``, SIGCONT after ``duration``.

    ``process``: corosync, pmxcfs, pve-ha-lrm, pve-ha-crm, watchdog-mux, the name of a program, or ``host``: nothing on
    the host runs, as in a virtual machine that is paused.
    """

    processes = (COROSYNC, PMXCFS, *HA_DAEMONS, HOST)
    node: int
    duration: Duration
    process: str = COROSYNC

    def do(self, world: World, event: int) -> None:
        processes = world.hosts[self.node].processes
        if self.process == HOST:
            processes.freeze(int(self.duration), event)
        else:
            processes.pause(self.process, int(self.duration), event)
        world.reach_changed(event)
