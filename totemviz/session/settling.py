"""Decides when an unattended run has lasted long enough to show the outcome of its faults."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from totemviz.events.actions import measure_action_ns
from totemviz.model.state.settling import find_next_check_ns, has_settled
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario_limits import MAX_RUN_NS

if TYPE_CHECKING:
    from totemviz.sim.interventions import Intervention


def iter_durations_until_settled(session: Simulation) -> Iterator[int]:
    """Yield durations until a run is finished. The caller simulates each one before it asks for the next."""
    world = session.world
    if session.scenario.has_stop_time or not (world.script or world.applied):
        yield max(0, session.scenario.stop_after - world.now_ns)
        return
    while world.now_ns < MAX_RUN_NS and not is_settled(session):
        yield find_next_check_ns(world.now_ns) - world.now_ns


def find_faults_end_ns(interventions: Iterable[Intervention]) -> int:
    """Return the time by which all interventions have been applied and the temporary ones are over, or else 0."""
    return max((each.at + measure_action_ns(each.to_event_body()) for each in interventions), default=0)


def is_settled(session: Simulation) -> bool:
    """Return whether a run can stop. The cursor must be at the end of the timeline."""
    world = session.world
    interventions = (*world.script, *world.applied)
    return has_settled(session.cursor.state, find_faults_end_ns(interventions), world.now_ns)
