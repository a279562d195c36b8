"""Helpers for tests that simulate a whole cluster."""

from collections.abc import Collection
from functools import cache
from pathlib import Path

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.formatting import join_with_and
from totemviz.protocols.totem.config import DEFAULT_TOKEN_COEFFICIENTS_MS, Transport
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import Duration

SCENARIOS = Path(__file__).parent / "scenarios"
GOLDEN = Path(__file__).parent / "golden"


def seconds(value: float) -> Duration:
    """Convert seconds to a `Duration`."""
    return Duration(round(value * 1e9))


@cache
def run_file(name: str) -> World:
    """Run a scenario file to its end. The result is cached, so callers must not modify it."""
    scenario, conf = load_scenario(SCENARIOS / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world


def make_lab_cluster(nodes: int = 3, transport: Transport = Transport.KNET) -> ClusterSpec:
    """Return a cluster with the token timeouts of most recordings, which predate pve-cluster 9.1."""
    return ClusterSpec(
        nodes=nodes, transport=transport, totem={"token_coefficient": DEFAULT_TOKEN_COEFFICIENTS_MS.corosync}
    )


def run_cluster(until_s: float, *interventions: AnyIntervention, **scenario: object) -> World:
    """Simulate a cluster with the given interventions and scenario fields until `until_s`."""
    full_scenario = Scenario(interventions=interventions, **scenario)  # type: ignore[arg-type]
    world = World(full_scenario, build_cluster_conf(full_scenario))
    world.run_until(int(seconds(until_s)))
    return world


def run_faults(until_s: float, *faults: str, ha: bool | None = False, **options: object) -> World:
    """Simulate until `until_s`, with faults and other options as `totemviz run` takes them."""
    world = World(*build_scenario(ClusterOptions(ha=ha, fault=faults, **options)))  # type: ignore[arg-type]
    world.run_until(int(seconds(until_s)))
    return world


def run_older_cluster(until_s: float, *interventions: AnyIntervention, **scenario: object) -> World:
    """Simulate corosync 3.1.7, libknet 1.25, and pmxcfs 9.1.6, which made most recordings, until `until_s`."""
    return run_cluster(until_s, *interventions, quirks=COROSYNC_3_1_QUIRKS, pmxcfs_quirks=PMXCFS_9_1_6, **scenario)


def run_lab_cluster(
    until_s: float,
    *interventions: AnyIntervention,
    nodes: int = 3,
    transport: Transport = Transport.UDPU,
    **scenario: object,
) -> World:
    """Simulate a cluster that is configured like the recorded ones until `until_s`.

    The recordings of disk faults used knet, and the others used udpu.
    """
    cluster = make_lab_cluster(nodes, transport)
    return run_older_cluster(until_s, *interventions, cluster=cluster, host_model=HostModel.MEASURED, **scenario)


def find_events[Body](
    timeline: Timeline, body: type[Body], node: int | None = None, after_s: float = 0.0
) -> list[tuple[Event, Body]]:
    """Return (event, body) for each event with the given body type, optionally by node and start time."""
    return [
        (event, event.body)
        for event in timeline
        if isinstance(event.body, body) and node in (None, event.node) and event.time_ns >= after_s * 1e9
    ]


def format_letters(nodeids: Collection[int]) -> str:
    """Name the nodes of a default cluster as the views do."""
    return join_with_and(chr(ord("A") + nodeid - 1) for nodeid in nodeids)
