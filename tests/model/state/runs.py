"""Simulated runs that several tests of the state share."""

from functools import cache
from typing import Any

from tests import invariants
from tests.invariants.order import TotalOrder
from tests.paths import ROOT
from totemviz.events.timeline import Timeline
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus, check_guarantees
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, TreeLoaded
from totemviz.protocols.totem.config import Rules
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import RECOVERY
from totemviz.protocols.totem.wire import decode
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration

PATH = "nodes/pve1/qemu-server/100.conf"
ORDER, FILES, WRITES, OWNER = Guarantee


def at(seconds: float) -> Duration:
    return Duration(round(seconds * SECOND))


def write(seconds: float, node: int, memory: int) -> do.WriteFile:
    return do.WriteFile(at=at(seconds), node=node, path=PATH, content=f"memory: {memory}\n", replace=False)


def edit(seconds: float, node: int, memory: int) -> do.WriteInPlace:
    return do.WriteInPlace(at=at(seconds), node=node, path=PATH, content=f"memory: {memory}\n")


class Run:
    """A finished simulation, with each change of a guarantee's status in `history`."""

    def __init__(self, seconds: float, *actions: Any, without: str = "", **options: Any) -> None:
        rules = Rules(**({without: False} if without else {}))
        scenario = Scenario(interventions=(write(2, 1, 1024), *actions), rules=rules, **options)
        self.world = World(scenario, build_cluster_conf(scenario))
        self.state = ClusterState()
        self.world.run_until(at(seconds))
        self.history: dict[Guarantee, list[GuaranteeStatus]] = {guarantee: [] for guarantee in Guarantee}
        for event in self.world.timeline:
            self.state.apply(event)
            self.verdicts = check_guarantees(self.state)
            for guarantee, (status, *_) in self.verdicts.items():
                if self.history[guarantee][-1:] != [status]:
                    self.history[guarantee].append(status)

    @property
    def ever_broken(self) -> set[Guarantee]:
        return {guarantee for guarantee, statuses in self.history.items() if GuaranteeStatus.BROKEN in statuses}

    def read_real_files(self) -> dict[int, dict[str, bytes]]:
        """Return the files that each running pmxcfs really has."""
        return {
            nodeid: {path: entry.data for path, entry in host.pmxcfs.memdb.walk()}
            for nodeid, host in self.world.hosts.items()
            if host.pmxcfs is not None
        }

    def check_against_the_simulation(self) -> None:
        real = self.read_real_files()
        # A node that lacks a write is behind, even if that write changed only the version of a file.
        entries = [list(host.pmxcfs.memdb.walk()) for host in self.world.hosts.values() if host.pmxcfs is not None]
        hosts = self.world.hosts
        changes = (TreeLoaded, ChangeApplied, ChangeCommitted)
        last = {event.node: event.body.version for event in self.world.timeline if isinstance(event.body, changes)}
        versions = {host.pmxcfs.memdb.version for host in hosts.values() if host.pmxcfs is not None}
        stopped = [nodeid for nodeid, host in hosts.items() if host.pmxcfs is None and host.processes.powered]
        versions = versions or {last[each] for each in stopped}  # Without any pmxcfs, only the databases are compared.
        are_same = all(tree == entries[0] for tree in entries) and all(versions == {last[each]} for each in stopped)
        assert (self.verdicts[FILES].status is GuaranteeStatus.HOLDING) == are_same
        if self.verdicts[FILES].status is GuaranteeStatus.BROKEN:
            assert any(tree != other for tree in real.values() for other in real.values())
        violations = invariants.check(self.world.timeline, numbers=[TotalOrder.number])
        assert (self.verdicts[ORDER].status is GuaranteeStatus.BROKEN) == bool(violations)
        for nodeid, tree in real.items():
            assert read_watched_value(self.state, nodeid).text == tree.get(PATH, b"").decode().strip()
        for lost in self.state.files.lost_writes:
            assert self.state.writes[lost.write].result >= 0
            assert all(tree.get(lost.path) != lost.content for tree in real.values())


CROSSED = do.SetLinkDelay(at=at(2.9), source=3, target=2, delay=at(0.0004)), edit(3, 3, 8192), edit(3, 1, 4096)
UNSHARED = write(3, 1, 2048), do.DropMessage(at=at(3.0002)), do.CutPower(at=at(3.00045), node=1)


@cache
def lose_a_write() -> Run:
    return Run(30, *UNSHARED, do.StartNode(at=at(20), node=1))


def make_busy_world(*later: do.AnyIntervention) -> World:
    """Create a world in which files are created, renamed, and deleted, partly while node C is down."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    scenario = Scenario(
        interventions=(
            do.WriteFile(at=at(2), node=1),
            do.MakeDirectory(at=at(2.2), node=2, path="new"),
            do.KillProcess(at=at(3), node=3),
            do.WriteFile(at=at(12), node=2, path="new/{n}", count=3),
            do.DeleteFile(at=at(13), node=1, path="datacenter.cfg"),
            do.RenameFile(at=at(14), node=1, path="new/1", to="new/2"),
            do.StartNode(at=at(15), node=3),
            *later,
        )
    )
    return World(scenario, build_cluster_conf(scenario))


DEMOS = ROOT / "lessons" / "demos"


@cache
def simulate_demo(name: str) -> Timeline:
    scenario, conf = load_scenario(DEMOS / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world.timeline


def get_buffered_seqs(machine: TotemStateMachine) -> set[int]:
    """Return the sequence numbers that a ring still buffers, including those received in recovery."""
    if not machine.old_ring_saved:
        return {*machine.regular.slots}
    recovery_slots = machine.recovery.slots.values() if machine.state is RECOVERY else ()
    recovered = (decode(slot.mcast.payload) for slot in recovery_slots)
    # A node that is already operational can send a message of the new ring, which lands in the old ring's queue.
    # It stays there if the recovery fails.
    regular = {seq for seq, slot in machine.regular.slots.items() if slot.mcast.ring_id == machine.old_ring_id}
    return regular | {message.seq for message in recovered if message.ring_id == machine.old_ring_id}
