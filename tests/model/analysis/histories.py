"""Simulated runs for the tests of the history and the Timeline view. Each run is simulated only once."""

from functools import cache

import msgspec

from tests.paths import ROOT
from tests.sim.runs import run_cluster
from totemviz.model.analysis.history import History
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND

DEMOS = sorted((ROOT / "lessons" / "demos").glob("*.toml"))


def index_world(world: World) -> History:
    history = History(world.timeline)
    history.update(world.now_ns)
    return history


def start_demo(number: int, model: HostModel = HostModel.MEASURED) -> World:
    scenario, conf = load_scenario(DEMOS[number - 1])
    return World(msgspec.structs.replace(scenario, host_model=model), conf)


@cache
def run_demo(number: int, until_s: int = 0, model: HostModel = HostModel.MEASURED) -> History:
    """Return the history of a demo scenario, by default up to its end. Callers must not modify it."""
    world = start_demo(number, model)
    world.run_until(until_s * SECOND or int(world.scenario.stop_after))
    return index_world(world)


def simulate(until_s: float, *interventions: AnyIntervention, **scenario: object) -> History:
    return index_world(run_cluster(until_s, *interventions, **{"seed": 7, "host_model": HostModel.MEASURED} | scenario))
