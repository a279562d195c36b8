"""Failures and changes of nodes and their daemons."""

from typing import TYPE_CHECKING

from totemviz.events.events import EventId
from totemviz.formatting import join_with_and, pluralize
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.sim.conf_edits import copy_with_node
from totemviz.sim.host.processes import IPC_NS
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, HOST, PMXCFS
from totemviz.sim.interventions.base import FieldError, Intervention, NoEffect
from totemviz.sim.scenario_limits import MAX_NODES
from totemviz.units import Duration, SignedDuration

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi

_ALREADY_RUNNING = "the node is already running"
_SAME_OFFSET = NoEffect("the clock already has this offset", "use another offset")


def _explain_not_running(world: SimulationApi, nodeid: int, *processes: str) -> NoEffect | None:
    """Return a reason if none of the processes is running on the node, and otherwise None."""
    if any(world.hosts[nodeid].processes.is_alive(process) for process in processes):
        return None
    verb = pluralize(processes, "isn't", "aren't")
    reason = f"{join_with_and(processes)} {verb} running on node {nodeid}"
    return NoEffect(reason, "start the node or the service first")


class KillIntervention(Intervention, frozen=True, kw_only=True):
    """The base class for the interventions that send SIGKILL."""

    valid_processes = (COROSYNC, PMXCFS, *HA_DAEMONS)
    node: int
    process: str = ""

    @property
    def processes(self) -> tuple[str, ...]:
        """The names of the processes to kill."""
        return (self.process,) if self.process else (COROSYNC, PMXCFS)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return plan.explain_missing_daemon(self.process)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return _explain_not_running(world, self.node, *self.processes)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        for process in self.processes:
            world.hosts[self.node].kill(process, event)


class KillProcess(KillIntervention, frozen=True, kw_only=True, tag="kill"):
    """Send SIGKILL to corosync and pmxcfs on `node`, or only to `process` if it is set.

    `process` is `corosync`, `pmxcfs`, `pve-ha-crm`, `pve-ha-lrm`, or `watchdog-mux`. As on a real node, systemd
    restarts pmxcfs, and starts corosync along with it. If only corosync is killed, it stays stopped unless the cluster
    has a QDevice, whose service starts it again. The HA daemons stay stopped.
    """


class KillPermanently(KillIntervention, frozen=True, kw_only=True, tag="kill_permanently"):
    """Kill corosync and pmxcfs on `node`, or only `process`, and keep systemd from restarting them.

    They stay stopped until the node reboots, or until you use `restart` or `restart_service`.
    """

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].systemd.masked.update(self.processes)
        super().apply(world, event)


class CutPower(Intervention, frozen=True, kw_only=True, tag="power_loss"):
    """Cut the power of `node`. Data that hasn't reached its disk is lost.

    With `torn_writes`, the disk was in the middle of writing, so unsynced data is randomly kept, lost, or partly
    written, unless the disk has power-loss protection or uses ZFS. Use `restart` to boot the node again.
    """

    node: int
    torn_writes: bool = False

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        host = world.hosts[self.node]
        is_booting = host.boot_at_ns is not None or host.is_boot_stalled
        return None if host.processes.powered or is_booting else NoEffect("the node is already off")

    def apply(self, world: SimulationApi, event: EventId) -> None:
        rng = world.make_rng(f"power/{self.node}/{event}") if self.torn_writes else None
        world.hosts[self.node].power_cut(event, rng)


class StartNode(Intervention, frozen=True, kw_only=True, tag="restart"):
    """Boot `node` if it is off, and start any of its daemons that aren't running.

    As on a real node, pmxcfs starts one second before corosync, and connects to it five seconds after that.
    """

    node: int

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _ALREADY_RUNNING if plan.is_undisturbed else ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        processes = world.hosts[self.node].processes
        daemons = (COROSYNC, PMXCFS, *world.ha_daemons)
        if not all(map(processes.is_alive, daemons)):
            return None
        is_stuck = any(processes.threads[name].blocked for name in (COROSYNC, PMXCFS))
        return NoEffect(_ALREADY_RUNNING, "kill the blocked daemon first" if is_stuck else "")

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].boot(event)


class AddNode(Intervention, frozen=True, kw_only=True, tag="add_node"):
    """Add a node to the cluster, as `pvecm add` does.

    The node gets the next node ID and the cluster's corosync.conf. It starts with an empty /etc/pve, and synchronizes
    it from the other nodes. Network faults that are in effect also apply to its links. In a partition, it is on the
    side of the nodes that weren't listed. Unlike `pvecm add`, this action doesn't need quorum, and it changes
    the configuration of every corosync directly, even in a partition. The file corosync.conf stays as it is.
    """

    settle_ns = IPC_NS

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if len(conf.nodes) >= MAX_NODES:
            return "action", f"the cluster already has the maximum of {MAX_NODES} nodes"
        try:
            self.get_resulting_conf(conf)
        except ConfError as error:
            return "action", error.message
        return None

    def get_resulting_conf(self, conf: CorosyncConf) -> CorosyncConf:
        next_nodeid = max(node.nodeid for node in conf.nodes) + 1
        return copy_with_node(conf, next_nodeid)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.add_node(event)


class SkewClock(Intervention, frozen=True, kw_only=True, tag="skew_clock"):
    """Set the wall clock of `node` to be `offset` ahead of true time.

    A negative value sets the clock behind, and 0 corrects it. Corosync's timers use the monotonic clock, so they aren't
    affected.
    """

    node: int
    offset: SignedDuration = SignedDuration(0)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        is_already_correct = self.offset == 0 and not plan.might_undo(self.action_name)
        return _SAME_OFFSET.refusal if is_already_correct else ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        clock = world.hosts[self.node].processes.clock
        return _SAME_OFFSET if clock.ahead_ns == self.offset else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].set_clock(int(self.offset), event)


class StopClusterServices(Intervention, frozen=True, kw_only=True, tag="stop_services"):
    """Stop pmxcfs and corosync on `node` cleanly, with SIGTERM."""

    node: int

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return _explain_not_running(world, self.node, COROSYNC, PMXCFS)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].stop_cluster_services(event)


class PauseProcess(Intervention, frozen=True, kw_only=True, tag="pause"):
    """Stop `process` on `node` with SIGSTOP, and continue it after `duration`.

    `process` is `corosync`, `pmxcfs`, `pve-ha-crm`, `pve-ha-lrm`, `watchdog-mux`, or `host`. `host` freezes the whole
    node, like pausing a VM.
    """

    needs_power = True
    valid_processes = (COROSYNC, PMXCFS, *HA_DAEMONS, HOST)
    node: int
    duration: Duration
    process: str = COROSYNC

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return plan.explain_missing_daemon(self.process) or self._explain_zero_duration(self.duration, plan)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        if self.process == HOST:
            return super().explain_no_effect(world)
        return _explain_not_running(world, self.node, self.process)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        processes = world.hosts[self.node].processes
        if not processes.powered:
            return
        if self.process == HOST:
            processes.freeze(int(self.duration), event)
        else:
            processes.pause(self.process, int(self.duration), event)
        world.hosts[self.node].ha.watchdog.record_change(event)
        world.update_reachability(event)
