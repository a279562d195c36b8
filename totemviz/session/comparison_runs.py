"""Second runs to compare a session with. Each is a separate simulation, so comparing never changes the session."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from totemviz.analysis.history import History
from totemviz.analysis.history.domino_graph import trace_ancestors
from totemviz.analysis.history.dominoes import Domino, Role
from totemviz.analysis.history.host_tracker import ROUTINE_ACTIONS
from totemviz.session.jobs import Job, run_world_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.world import World

if TYPE_CHECKING:
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.session.branches import Branch
    from totemviz.session.session import Simulation
    from totemviz.sim.scenario import Scenario


class Comparison:
    """A simulation that is shown next to a session, and that runs only as far as it is needed.

    Attributes:
        label: How the run differs from the session's, or "" if its host model says it all.
        offset_ns: The run's time minus the session's time at the same point of the shared axis.
    """

    def __init__(self, scenario: Scenario, conf: CorosyncConf, label: str = "", offset_ns: int = 0) -> None:
        self.label, self.offset_ns = label, offset_ns
        self.world = World(scenario, conf)
        self.history = History(self.world.timeline)

    def advance_job(self, session_ns: int) -> Job[None]:
        """Return a job that runs the simulation up to a time of the session. If canceled, it keeps its progress."""
        for progress in run_world_job(self.world, session_ns + self.offset_ns):
            self.history.update(self.world.now_ns)
            yield progress
        self.history.update(self.world.now_ns)


def get_timed_scenario(session: Simulation) -> Scenario:
    """Return the scenario of the current branch, with interventions that have times but no exact positions."""
    scenario = session.to_scenario()
    interventions = tuple(intervention.without_position() for intervention in scenario.interventions)
    return msgspec.structs.replace(scenario, interventions=interventions)


def compare_host_models(session: Simulation) -> Comparison:
    """Return the same run in the other host model."""
    scenario = get_timed_scenario(session)
    other = HostModel.MEASURED if scenario.host_model is HostModel.ARTICLE else HostModel.ARTICLE
    return Comparison(msgspec.structs.replace(scenario, host_model=other), session.conf)


def find_root_cause(session: Simulation) -> Domino | None:
    """Return the intervention that led to the worst step of the incident at the cursor, or None if there is none."""
    history = session.history
    history.update(session.now_ns)
    incident = history.find_incident(session.cursor_time_ns)
    by_importance = sorted(incident, key=lambda domino: (domino.type.role is Role.ACTION, -domino.type.weight))
    ancestors = (ancestor for domino in by_importance for ancestor in trace_ancestors(domino))
    return next((ancestor for ancestor in ancestors if ancestor.type.role is Role.ACTION), None)


def compare_without_root_cause(session: Simulation) -> Comparison | None:
    """Return the same run without the root cause of its incident, or None if it has no such cause."""
    root = find_root_cause(session)
    if root is None:
        return None
    by_event = session.history.data.chain.by_event
    # The scenario begins with the interventions that have been applied. One domino can stand for several of them.
    omitted = {
        index
        for index, applied in enumerate(session.world.applied)
        if by_event.get(applied.intervention.after_event + 1) is root
    }
    scenario = get_timed_scenario(session)
    kept = tuple(intervention for index, intervention in enumerate(scenario.interventions) if index not in omitted)
    label = f"Without “{' '.join(session.history.describe(root))}”"
    return Comparison(msgspec.structs.replace(scenario, interventions=kept), session.conf, label)


def compare_with_branch(branch: Branch) -> Comparison:
    """Return a copy of another branch."""
    return Comparison(branch.to_scenario(), branch.conf, f"Branch “{branch.name}”")


def compare_with_scenario(scenario: Scenario, conf: CorosyncConf, fault_ns: int) -> Comparison:
    """Return a run of a scenario whose first fault is aligned with the time `fault_ns` of a recording."""
    faults = (one for one in scenario.interventions if one.__struct_config__.tag not in ROUTINE_ACTIONS)
    times_ns = [int(one.at) for one in faults] or [int(one.at) for one in scenario.interventions]
    return Comparison(scenario, conf, offset_ns=min(times_ns, default=0) - fault_ns)
