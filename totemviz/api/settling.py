"""Decides when a run with faults has lasted long enough to show their outcome."""

from __future__ import annotations

from totemviz.analysis.history.incident_steps import StepRole
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import Intervention
from totemviz.state.watchdog import read_watchdog
from totemviz.units import SECOND

QUIET_NS = 60 * SECOND
"""A cluster has settled when nothing has changed for this long, in addition to the waits that are known."""

HA_LOCK_TIMEOUT_NS = 120 * SECOND
MAX_SETTLING_NS = 600 * SECOND
"""The longest time to wait after the last fault. Some clusters never settle, for example with heavy packet loss."""


def is_settled(session: Simulation) -> bool:
    """Return whether a run that has at least one intervention, with its cursor at the end, can stop."""
    world, state = session.world, session.cursor.state
    interventions = (*world.script, *(applied.intervention for applied in world.applied))
    faults_end_ns = max(map(_get_end_ns, interventions))
    if world.now_ns < faults_end_ns + QUIET_NS:
        return False
    if world.now_ns >= faults_end_ns + MAX_SETTLING_NS:
        return True
    if any(read_watchdog(node, world.now_ns).is_counting_down for node in state.nodes.values()):
        return False
    session.history.update(world.now_ns)
    waits_ns = [sum(session.history.data.get_timeout_ns(key, world.now_ns) for key in ("token", "consensus"))]
    if any(node.is_powered_off for node in state.nodes.values()):
        waits_ns.append(world.scenario.ha.boot_time)
    if world.has_ha and not all(guest.runs_on for guest in state.guests.values()):
        waits_ns.append(HA_LOCK_TIMEOUT_NS)
    # Retransmits and slow writes continue for as long as their cause does.
    changes_ns = [
        step.last_ns for step in session.history.steps if step.type.role not in (StepRole.TOKEN, StepRole.DATA)
    ]
    return world.now_ns >= max([faults_end_ns, *changes_ns]) + max(waits_ns) + QUIET_NS


def _get_end_ns(intervention: Intervention) -> int:
    """Return the time at which an intervention ends by itself. For a permanent change, that is when it is applied."""
    repeats_ns: int = getattr(intervention, "interval", 0) * (getattr(intervention, "count", 1) - 1)
    lasts_ns: int = getattr(intervention, "duration", 0) + getattr(intervention, "downtime", 0)
    return intervention.at + repeats_ns + lasts_ns
