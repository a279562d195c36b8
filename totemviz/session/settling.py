"""Decides when a run with faults has lasted long enough to show their outcome."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from totemviz.events.status import Part, State
from totemviz.model.state.periods import list_periods
from totemviz.model.state.spans import Span
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario_limits import MAX_RUN_NS
from totemviz.units import MS, SECOND

if TYPE_CHECKING:
    from totemviz.sim.interventions import Intervention

SETTLING_CHECK_NS = 5 * SECOND

QUIET_NS = 60 * SECOND
"""A cluster has settled when nothing has changed for this long, in addition to the waits that are known."""

MAX_SETTLING_NS = 600 * SECOND
"""The longest time to wait after the last fault. Some clusters never settle, for example with heavy packet loss."""

_RESTLESS_PARTS = (Part.TOKEN, Part.KNET, Part.CLIENT, Part.FSYNC)
"""The parts that keep changing state while the network or a disk is slow, even if this has no further effect."""

_STATES_BEFORE_LOCK_EXPIRY = (State.GUEST_DOWN, State.LOCK_LOST, State.WATCHDOG_BROKEN, State.CLOCK_WRONG)
"""The states in which an HA lock might be running out unnoticed."""


def iter_remaining_parts_ns(session: Simulation) -> Iterator[int]:
    """Yield durations until a run is finished. The caller simulates each one before it asks for the next."""
    world = session.world
    if session.scenario.has_stop_time or not (world.script or world.applied):
        yield max(0, session.scenario.stop_after - world.now_ns)
        return
    while world.now_ns < MAX_RUN_NS and not is_settled(session):
        yield SETTLING_CHECK_NS - world.now_ns % SETTLING_CHECK_NS


def find_faults_end_ns(interventions: Iterable[Intervention]) -> int:
    """Return the time by which all interventions have been applied and the temporary ones are over, or else 0."""
    return max(map(_get_end_ns, interventions), default=0)


def is_settled(session: Simulation) -> bool:
    """Return whether a run can stop. The cursor must be at the end of the timeline."""
    world = session.world
    spans = session.cursor.state.spans
    interventions = (*world.script, *(applied.intervention for applied in world.applied))
    faults_end_ns = find_faults_end_ns(interventions)
    if world.now_ns < faults_end_ns + QUIET_NS:
        return False
    if world.now_ns >= faults_end_ns + MAX_SETTLING_NS:
        return True
    problems = spans.list_problems(world.now_ns)
    deadlines_ns = [span.status.deadline_ns or 0 for span in problems]
    changes_ns = [
        period.end_ns or period.start_ns
        for period in list_periods(spans, world.now_ns)
        if period.status.part not in _RESTLESS_PARTS
    ]
    last_change_ns = max([faults_end_ns, *changes_ns]) + _get_unreported_wait_ns(session, problems)
    return world.now_ns >= max([last_change_ns, *deadlines_ns]) + QUIET_NS


def _get_unreported_wait_ns(session: Simulation, problems: list[Span]) -> int:
    """Return the maximum time to wait for an effect for which no part reports a timer."""
    state = session.cursor.state
    states = {span.state for span in problems}
    waits_ns = [
        (node.token_ms + state.get_timeout_ms(nodeid, "consensus")) * MS for nodeid, node in state.nodes.items()
    ]
    if any(host.is_boot_scheduled for host in session.world.hosts.values()):
        waits_ns.append(session.scenario.ha.boot_time)
    if session.world.has_ha and not states.isdisjoint(_STATES_BEFORE_LOCK_EXPIRY):
        waits_ns.append(LOCK_TIMEOUT_S * SECOND)
    return max(waits_ns)


def _get_end_ns(intervention: Intervention) -> int:
    """Return the time at which an intervention ends by itself. For a permanent change, that is when it is applied."""
    repeats_ns: int = getattr(intervention, "interval", 0) * (getattr(intervention, "count", 1) - 1)
    lasts_ns: int = getattr(intervention, "duration", 0) + getattr(intervention, "downtime", 0)
    return intervention.at + repeats_ns + lasts_ns
