"""Outcomes that a test invents by changing the outcome of a healthy run."""

from functools import cache

from msgspec.structs import replace

import totemviz
from tests.sim.first_runs import measure_first_run
from totemviz.model.outcomes.close_calls import judge_run


@cache
def get_healthy_outcome():
    return measure_first_run(totemviz.simulate(faults=["send node=1 at=3s"]).advance("100ms"))


def make_outcome(longest_hang_s=0, **changes):
    outcome = replace(get_healthy_outcome(), **changes)
    return replace(outcome, verdict=judge_run(outcome, [], longest_hang_s, None))
