"""Helpers for tests that run whole clusters."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TypeVar

from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario import ClusterSpec, Scenario, cluster_conf, load_scenario
from totemviz.sim.world import World
from totemviz.totem.config import COEFFICIENTS_MS
from totemviz.trace.events import Event
from totemviz.trace.timeline import Timeline
from totemviz.units import Duration

SCENARIOS = Path(__file__).parent / "scenarios"
GOLDEN = Path(__file__).parent / "golden"

Body = TypeVar("Body")


def seconds(value: float) -> Duration:
    """Virtual time."""
    return Duration(round(value * 1e9))


@cache
def run_file(name: str) -> World:
    """Run a scenario file to its end, once for all who ask: only look at it."""
    scenario, conf = load_scenario(SCENARIOS / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world


def lab(nodes: int = 3) -> ClusterSpec:
    """A cluster like most recorded ones, which were made before pve-cluster 9.1."""
    return ClusterSpec(nodes=nodes, totem={"token_coefficient": COEFFICIENTS_MS[0]})


def run(until_s: float, *interventions: AnyIntervention, **scenario: object) -> World:
    """Run a cluster with these interventions for so many virtual seconds."""
    made = Scenario(interventions=interventions, **scenario)  # type: ignore[arg-type]
    world = World(made, cluster_conf(made))
    world.run_until(int(seconds(until_s)))
    return world


def lab_run(until_s: float, *interventions: AnyIntervention, nodes: int = 3, **scenario: object) -> World:
    """The same in a cluster like the recorded ones."""
    return run(until_s, *interventions, cluster=lab(nodes), host_model=HostModel.MEASURED, **scenario)


def found(
    timeline: Timeline, body: type[Body], node: int | None = None, after_s: float = 0.0
) -> list[tuple[Event, Body]]:
    """All events with this kind of body."""
    return [
        (event, event.body)
        for event in timeline
        if isinstance(event.body, body) and node in (None, event.node) and event.time_ns >= after_s * 1e9
    ]
