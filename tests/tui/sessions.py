"""Simulations that several UI tests share."""

from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.jobs import run_job
from totemviz.model.debugger.conditions import compile_condition
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.world import build_node_infos
from totemviz.units import SECOND


def started(scenario: Scenario | None = None) -> Simulation:
    """Return a cluster that has booted."""
    scenario = scenario or Scenario()
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    return session


def partition() -> Simulation:
    """Return five nodes, of which D and E are in a partition without quorum."""
    session = started(Scenario(title="five nodes", seed=7, cluster=ClusterSpec(nodes=5), host_model=HostModel.MEASURED))
    session.intervene(CutLinks(nodes=(4, 5)))
    stop = compile_condition("node(5).votes == 2 and every(mode == SYNCED)", build_node_infos(session.world.conf))
    run_job(session.run_until_job(stop, 30 * SECOND))
    return session


def simulate(
    until_s: int, *faults: str, nodes: int = 3, qdevice: bool = False, ha: bool | None = None, seed: int | None = None
) -> Simulation:
    """Return a simulation at the time `until_s`. The faults have the syntax of `totemviz run --fault`."""
    options = ClusterOptions(nodes=nodes, qdevice=qdevice, ha=ha, seed=seed, fault=faults)
    session = create_simulation(*build_scenario(options))
    session.advance(until_s * SECOND)
    return session
