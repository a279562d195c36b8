"""The start that several runs share, because they have the same cluster and seed, and differ only in their faults.

The boot is up to half of a short run. A `World` has running generators and open databases, so it can be copied only by
forking its process.
"""

import gc
import sys
import weakref
from functools import lru_cache
from importlib import import_module

from msgspec.structs import replace

from totemviz.events.timeline import CompressedTimeline
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, READY_TIME, Scenario, resolve_scenario
from totemviz.sim.scenario_files import dump_scenario, parse_scenario

MAX_START_EVENTS = 500_000
"""The size at which a start ends early, so that it fits in memory, and each run can enforce its own limit."""


def find_shared_start(scenario: Scenario, seed: int) -> Simulation | None:
    """Return the start of a scenario's repetitions with the given seed, or None if a fault comes at time 0.

    The start has no interventions, and ends before the first one. The latest start is cached, so continue it only in a
    forked process.
    """
    end_ns = min(READY_TIME, scenario.stop_after, *(action.at for action in scenario.interventions))
    if end_ns == 0:
        return None
    cluster = replace(scenario, seed=seed, interventions=(), stop_after=DEFAULT_STOP_AFTER)
    return _simulate_start(dump_scenario(cluster), end_ns - 1)


@lru_cache(maxsize=1)
def _simulate_start(scenario_text: str, until_ns: int) -> Simulation:
    gc.collect()  # An earlier start has reference cycles.
    import_module("jinja2")  # Otherwise, every fork would import it to format its outcome.
    scenario, conf = resolve_scenario(parse_scenario(scenario_text, "scenario"), "scenario")
    # The events must stay in memory, because forked processes would all write to the same file.
    session = Simulation(scenario, conf, CompressedTimeline(max_bytes_in_memory=sys.maxsize))
    weakref.finalize(session, session.world.close_disks)
    session.cursor.keeps_fine_checkpoints = False
    for _ in run_world_job(session.world, until_ns):
        session.read_new_events()
        if session.world.event_count >= MAX_START_EVENTS:
            break
    session.read_new_events()
    return session
