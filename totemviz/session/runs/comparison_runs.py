"""Runs to compare a session with. Each is a separate simulation, so comparing never changes the session.

The Timeline view draws the states of both runs, and the Sequence view draws their packets.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from totemviz.events.actions import get_action_row
from totemviz.events.status import State
from totemviz.jobs import Job
from totemviz.model.analysis.history import History
from totemviz.model.narration.event_text import describe_intervention
from totemviz.model.steps.step import is_normal_operation
from totemviz.session.settling import find_faults_end_ns, is_settled
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import NeededInterventionError, Scenario
from totemviz.sim.status.routine_writes import RoutineWriteReporter
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

if TYPE_CHECKING:
    from totemviz.protocols.corosync.conf import CorosyncConf
    from totemviz.session.branches import Branch
    from totemviz.sim.interventions import AnyIntervention

_PACKET_STATES = (State.TOKEN_LOST, State.TOKEN_LATE, State.TOKEN_HELD, State.MESSAGE_LOST)
"""The problems that concern only single packets."""

LOOKAHEAD_NS = 300 * SECOND
"""How far a comparison run is simulated in advance, to keep up with the session or to reach its own outcome."""


class ComparisonRun:
    """Another simulation that is shown next to the user's session, and that runs only as far as it is needed.

    Nothing is simulated until `advance_job` runs.

    Attributes:
        label: A caption that says how this run differs from the session, or "" if the name of its host model is enough.
        branch: The session's branch that this run repeats, or None.
        offset_ns: The value to add to a time in the session to get the corresponding time in this run.
        world: The simulated cluster.
        history: The data that the Timeline view draws for this run.
    """

    def __init__(self, scenario: Scenario, conf: CorosyncConf, label: str = "", offset_ns: int = 0) -> None:
        self.label = label
        self.branch: Branch | None = None
        self.offset_ns = offset_ns
        self.world = World(scenario, conf)
        self.history = History(self.world.timeline)

    def continue_from(self, branch: Branch) -> None:
        """Take over a new branch of this run's scenario, so that its events don't have to be simulated again."""
        self.world.close_disks()
        self.world = branch.world
        self.history = History(branch.timeline)

    def advance_job(self, session_ns: int) -> Job[None]:
        """Return a job that simulates this run until it has caught up with the time `session_ns` of the session.

        `session_ns` is virtual time, to which `offset_ns` is added. The job also updates `history`. If the job is
        canceled, the events that were computed so far are kept.

        Yields:
            The progress, from 0 to 1. The work happens only while the job is iterated.
        """
        for progress in run_world_job(self.world, session_ns + self.offset_ns):
            self.history.update(self.world.now_ns)
            yield progress
        self.history.update(self.world.now_ns)

    def count_problems(self) -> Counter[Hashable]:
        """Count the problems so far, such as a lost quorum, by their part, their state, and the second they began."""
        spans = (span for span in self.history.spans if span.is_problem and span.state not in _PACKET_STATES)
        notable = (span for span in spans if span.is_notable(self.history.end_ns))
        return Counter((span.key, span.state, span.start_ns // SECOND) for span in notable)


class SettlingRun(ComparisonRun):
    """A comparison run that continues to its own outcome, which can come long after that of the session."""

    def __init__(self, scenario: Scenario, conf: CorosyncConf, label: str, offset_ns: int) -> None:
        super().__init__(scenario, conf, label, offset_ns)
        self._simulation = Simulation(scenario, conf)
        self.continue_from(self._simulation.branch)

    def advance_job(self, session_ns: int) -> Job[None]:
        yield from super().advance_job(session_ns)
        for until_ns in range(self.world.now_ns - self.offset_ns + SECOND, session_ns + LOOKAHEAD_NS, SECOND):
            self._simulation.seek_to_simulated_end()
            if is_settled(self._simulation):
                return
            yield from super().advance_job(until_ns)


def compare_with_other_model(scenario: Scenario, conf: CorosyncConf) -> ComparisonRun:
    """Return a comparison run of a scenario in the host model that the scenario doesn't use."""
    other = scenario.host_model.other
    return ComparisonRun(msgspec.structs.replace(scenario.without_positions(), host_model=other), conf)


class Omission(NamedTuple):
    """An action to leave out: its `description`, the `indexes` of its interventions, and the `scenario` without it."""

    description: str
    indexes: frozenset[int]
    scenario: Scenario


def _omit(session: Simulation, description: str, indexes: frozenset[int]) -> Omission | None:
    """Return the omission of the applied interventions at `indexes`, or None if a later action needs one of them."""
    try:
        return Omission(description, indexes, session.to_scenario().without_interventions(indexes, session.conf))
    except NeededInterventionError:
        return None


def find_root_cause(session: Simulation) -> Omission | None:
    """Return the action that led to the most severe event of the incident at the cursor, or None if there is none.

    An action that a later one needs doesn't count. This also brings `session.history` up to date.
    """
    history = session.history
    history.update(session.now_ns)
    incident = history.find_incident(session.cursor_time_ns)
    root = next((tile for tile in incident.ranking if tile.is_action), None)
    if root is None:
        return None
    # One tile can represent several interventions. An intervention's own event directly follows `after_event`.
    action_ids = {span.id for span in root.spans}
    indexes = (index for index, applied in enumerate(session.world.applied) if applied.after_event + 1 in action_ids)
    return _omit(session, history.describe(root), frozenset(indexes))


def find_last_action(session: Simulation) -> Omission | None:
    """Return the user's last action, or None if there is none, a script has acted since, or a later one needs it."""
    applied = session.world.applied
    starts = [index for index, intervention in enumerate(applied) if not intervention.with_previous]
    if not starts or applied[-1].scripted:
        return None
    indexes = frozenset(range(starts[-1], len(applied)))
    description = describe_intervention(session.timeline[applied[-1].after_event + 1], session.cursor.state)
    return _omit(session, description if len(indexes) == 1 else "your last action", indexes)


def compare_without(session: Simulation, find: Callable[[Simulation], Omission | None]) -> ComparisonRun | None:
    """Return a run that repeats the current branch without the action that `find` returns, or None if it finds none."""
    omission = find(session)
    if omission is None:
        return None
    return ComparisonRun(omission.scenario, session.conf, f"Without “{omission.description}”")


def compare_with_branch(session: Simulation, branch: Branch) -> ComparisonRun | None:
    """Return a comparison run that repeats `branch` from its beginning, or None if the session is on that branch."""
    if branch is session.branch:
        return None
    run = ComparisonRun(branch.to_scenario(), branch.conf, f"Branch “{branch.name}”")
    run.branch = branch
    return run


def compare_with_scenario(scenario: Scenario, conf: CorosyncConf, fault_ns: int) -> ComparisonRun:
    """Return a comparison run of a scenario, shifted in time so that it lines up with a recording.

    Args:
        scenario: The scenario to simulate.
        conf: The corosync.conf of the scenario.
        fault_ns: The time of the fault, relative to the start of the recording. The scenario's first fault is shown at
            this time.
    """
    run = ComparisonRun(scenario, conf, offset_ns=find_first_fault_ns(scenario.interventions) - fault_ns)
    # The reporter registers itself with the run, which then reports writes the same way that a capture does.
    RoutineWriteReporter(run.world.statuses, reports_successes=not _list_faults(scenario.interventions))
    return run


def _list_faults(actions: Sequence[AnyIntervention]) -> list[AnyIntervention]:
    return [action for action in actions if not is_normal_operation(action.to_event_body())]


def find_first_fault_ns(actions: Sequence[AnyIntervention]) -> int:
    """Return the time of the first fault, or else that of the first action, such as a write, or else 0."""
    return min((int(action.at) for action in _list_faults(actions) or actions), default=0)


def have_different_faults(first: Scenario, second: Scenario) -> bool:
    """Return whether two runs differ in more than their messages, writes, packets, and the times of their faults."""

    def count_faults(scenario: Scenario) -> Counter[Hashable]:
        actions = (intervention.to_event_body() for intervention in scenario.interventions)
        return Counter((body.action, repr(body.arguments)) for body in actions if not get_action_row(body).is_brief)

    return first.host_model is not second.host_model or count_faults(first) != count_faults(second)


def find_comparison_end_ns(first: ComparisonRun, second: ComparisonRun) -> int:
    """Return the time by which a membership change would be over if the last action that differs had caused one."""
    ours, theirs = (run.world.scenario.without_positions().interventions for run in (first, second))
    different = [action for action in (*ours, *theirs) if action not in ours or action not in theirs]
    timeouts_ms = first.history.start.timeouts_ms
    return find_faults_end_ns(different or ours) + (timeouts_ms["token"] + timeouts_ms["consensus"]) * MS + SECOND
