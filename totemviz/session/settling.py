"""Decides when an unattended simulation can end because the outcome of its faults is known."""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from totemviz.events.actions import measure_action_ns
from totemviz.model.state.queries.settling import find_next_check_ns, has_settled, list_erratic_faults
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario_limits import MAX_RUN_NS
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.sim.interventions import Intervention

AFTERMATH_NS = 3 * SECOND
"""The minimum time that a run continues after the last change that it is waiting for."""


def iter_durations_until_settled(session: Simulation) -> Iterator[int]:
    """Yield how many nanoseconds to simulate next, until the cluster has settled or `MAX_RUN_NS` is reached.

    The caller must simulate each duration, and move the cursor to the end, before requesting the next duration. A
    scenario that has a stop time or has no faults runs until `stop_after` instead.
    """
    world = session.world
    has_faults = bool(world.script or world.applied or list_erratic_faults(session.cursor.state, world.now_ns))
    if session.scenario.has_stop_time or not has_faults:
        yield max(0, session.scenario.stop_after - world.now_ns)
        return
    while world.now_ns < MAX_RUN_NS and not is_settled(session):
        yield find_next_check_ns(world.now_ns) - world.now_ns


def find_faults_end_ns(interventions: Iterable[Intervention]) -> int:
    """Return the time by which all interventions are applied and the temporary ones are over (0 if there are none)."""
    return max((action.at + measure_action_ns(action.to_event_body()) for action in interventions), default=0)


def is_settled(session: Simulation) -> bool:
    """Return whether the faults are over and no more effects are expected. The cursor must be at the timeline's end."""
    world = session.world
    interventions = (*world.script, *world.applied)
    return has_settled(session.cursor.state, find_faults_end_ns(interventions), world.now_ns)


def has_recovered(session: Simulation) -> bool:
    """Return whether the faults are over, and no component has a problem. The cursor must be at the timeline's end."""
    return are_faults_over(session) and all(span.is_neutral for span in session.cursor.state.spans.list_current())


def are_faults_over(session: Simulation) -> bool:
    """Return whether all temporary faults ended at least `AFTERMATH_NS` ago, and no other fault is still to come."""
    return session.world.now_ns >= find_faults_end_ns(session.scenario.interventions) + AFTERMATH_NS
