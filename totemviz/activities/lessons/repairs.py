"""Changes to a cluster, such as a redundant link, that the learner can test after diagnosing an outage.

Every repair can be tried on every outage. Only the simulation decides whether it helps.
"""

from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.jobs import Job
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.events.timeline import Timeline
    from totemviz.session.session import Session

MIN_GAIN_NS = 10 * SECOND
"""A smaller difference between two runs can be chance, because HA works in rounds of ten seconds."""


class Repair(StrEnum):
    """A change to the cluster that is made before the outage."""

    SECOND_LINK = "second_link"
    QDEVICE = "qdevice"
    NEW_DISKS = "new_disks"
    MIGRATE_POLICY = "migrate_policy"

    def describe(self, node_count: int) -> str:
        """Return the change as an instruction for a cluster of this size."""
        warning = " (discouraged with an odd number of nodes)" if node_count % 2 else ""
        return {
            Repair.SECOND_LINK: "Add a corosync link on its own switch",
            Repair.QDEVICE: f"Add a QDevice{warning}",
            Repair.NEW_DISKS: "Replace the system disks",
            Repair.MIGRATE_POLICY: "Migrate the guests before a shutdown",
        }[self]

    def apply(self, scenario: Scenario) -> Scenario:
        """Return a copy of `scenario` with this repair applied. The scenario must not have its own corosync.conf."""
        faults = scenario.interventions
        match self:
            case Repair.SECOND_LINK:
                # Packet loss stands for other traffic, which the new link doesn't carry.
                faults = tuple(fault for fault in faults if not isinstance(fault, do.SetPacketLoss))
                return replace(scenario, cluster=replace(scenario.cluster, links=2), interventions=faults)
            case Repair.QDEVICE:
                return replace(scenario, cluster=replace(scenario.cluster, qdevice=True))
            case Repair.NEW_DISKS:
                faults = tuple(fault for fault in faults if not isinstance(fault, do.InjectDiskFault))
                return replace(scenario, disks={"default": "ssd-plp"}, interventions=faults)
            case Repair.MIGRATE_POLICY:
                faults = tuple(
                    replace(fault, policy="migrate") if isinstance(fault, do.ShutDownNode) else fault
                    for fault in faults
                )
                return replace(scenario, interventions=faults)


class Damage(NamedTuple):
    """What an outage has cost.

    Attributes:
        downtime_ns: The time that the guests weren't running, summed over all guests.
        without_quorum_ns: The time that running nodes had no quorum, summed over all nodes.
    """

    downtime_ns: int
    without_quorum_ns: int

    def is_less_than(self, other: Damage) -> bool:
        """Return whether the downtime is clearly shorter. If no guest was down, compare the time without quorum."""
        if self.downtime_ns or other.downtime_ns:
            return self.downtime_ns + MIN_GAIN_NS <= other.downtime_ns
        return 2 * self.without_quorum_ns + MIN_GAIN_NS <= other.without_quorum_ns


def measure_damage(session: Session, start_ns: int, end_ns: int) -> Damage:
    """Return the damage of an outage between two virtual times. The session's cursor doesn't move."""
    timeline = session.timeline
    spans = session.cursor.fork(timeline, timeline.position_at(end_ns)).state.spans
    downtime_ns = sum(span.get_duration_ns(end_ns) for span in spans if span.state is State.GUEST_DOWN)
    return Damage(downtime_ns, _measure_time_without_quorum_ns(timeline, start_ns, end_ns))


def _measure_time_without_quorum_ns(timeline: Timeline, start_ns: int, end_ns: int) -> int:
    lost_at_ns: dict[int, int] = {}  # By node ID, for the running nodes that have no quorum
    total_ns = 0
    for event in timeline.iter_range(timeline.position_at(start_ns) + 1, timeline.position_at(end_ns) + 1):
        match event.body:
            case QuorumChanged(quorate=False):
                lost_at_ns.setdefault(event.node, event.time_ns)
            case QuorumChanged(quorate=True) | ev.ProcessKilled(process="corosync") if event.node in lost_at_ns:
                total_ns += event.time_ns - lost_at_ns.pop(event.node)
    ongoing_ns = sum(end_ns - time_ns for time_ns in lost_at_ns.values())
    return total_ns + ongoing_ns


def simulate_repair_job(scenario: Scenario, repair: Repair, end_ns: int) -> Job[Simulation]:
    """Return a job that runs an outage up to the virtual time `end_ns` on the repaired cluster, and returns the run.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    repaired = repair.apply(scenario)
    simulation = Simulation(repaired, build_cluster_conf(repaired))
    yield from simulation.advance_job(end_ns)
    return simulation
