"""The *second run*, which repeats a run with a nearly full write-ahead log if no fsync has tested its disk fault.

The TUI, the CLI, and the Python API all use `plan_second_run` and `second_run_job`.
"""

import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError
from totemviz.events import events as ev
from totemviz.events.actions import measure_action_ns
from totemviz.events.status import State
from totemviz.jobs import Job, scale_progress
from totemviz.model.outcomes.measurements import measure_watchdog_margins_s
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.outcomes.outcome_builder import build_outcome
from totemviz.model.outcomes.second_run import Worsening, describe_missing_run, describe_worsening, find_worsening
from totemviz.model.spans.periods import select_spans
from totemviz.model.state.queries.settling import has_settled
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.reruns import MAX_RERUN_EVENTS
from totemviz.session.runs.trials import measure_scenario_job
from totemviz.session.runs.variations import SWEEP_RUNS, sweep_timing
from totemviz.session.runs.wal_levels import add_fills, format_fills, list_faults_without_level, list_fills
from totemviz.session.settling import find_faults_end_ns
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import DiskFault, FillWal, RepairDisk, SetDiskProfile
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario
from totemviz.sim.scenario_limits import MAX_EVENTS
from totemviz.units import SECOND, Duration

_RISKY_HANG_NS = (CLIENT_TIMEOUT_S - ROUND_S) * SECOND // 2
"""With other timing, a hang can be twice as long, and can begin a whole HA round after a watchdog update."""

_MAX_LENGTH_FACTOR = 4
"""The factor by which the second run can be longer than the first, because it might wait for a fenced node."""


class SecondRunPlan(NamedTuple):
    """What a second run needs to know about the first.

    Attributes:
        scenario: The first run, with the time at which the second must stop if the first hasn't settled.
        faults: The untested disk faults, oldest first.
        first: The outcome of the first run, from the first of these faults on.
    """

    scenario: Scenario
    conf: CorosyncConf
    faults: list[DiskFault]
    first: Outcome
    max_events: int


class SecondRun(NamedTuple):
    """A second run that was worse than the first or too long to finish. If unfinished, its last two fields are None."""

    scenario: Scenario
    fills: tuple[FillWal, ...]
    shift_ns: int
    worsening: Worsening | None = None
    outcome: Outcome | None = None

    def describe(self, label: Callable[[str], str] = str) -> list[str]:
        """Return the sentences with which the outcome begins. `label` converts a host name to display text."""
        if self.worsening is None:
            return describe_missing_run("was too long to simulate")
        return describe_worsening(self.worsening, label, is_shifted=self.shift_ns > 0)


def plan_second_run(session: Simulation, since_ns: int = 0) -> SecondRunPlan | None:
    """Return the plan for the disk faults from `since_ns` to the cursor, or None if they need no second run."""
    state = session.cursor.state
    now_ns = session.cursor_time_ns
    actions = tuple(action for action in session.world.applied if action.after_event < session.cursor.position)
    candidates = [fault for fault in list_faults_without_level(actions) if since_ns <= fault.at < now_ns]
    faults = [fault for fault in candidates if not _was_tested(session, fault, actions)]
    if not faults:
        return None
    is_over = has_settled(state, find_faults_end_ns(actions), now_ns)
    stop_after = DEFAULT_STOP_AFTER if is_over else Duration(now_ns)
    scenario = replace(session.scenario, interventions=actions, stop_after=stop_after, session=None)
    first = build_outcome(state, now_ns, since_ns=faults[0].at)
    max_events = min(MAX_RERUN_EVENTS + _MAX_LENGTH_FACTOR * session.cursor.position, MAX_EVENTS)
    return SecondRunPlan(scenario.without_positions(), session.conf, faults, first, max_events)


def _was_tested(session: Simulation, fault: DiskFault, actions: Sequence[Intervention]) -> bool:
    """Return whether a fault got its node fenced, or an fsync came so early that another run would add little."""
    now_ns = session.cursor_time_ns
    fences = select_spans(session.cursor.state.spans, State.FENCED)
    if any(fence.node == fault.node and fence.start_ns >= fault.at for fence in fences):
        return True
    if session.scenario.host_model is HostModel.MEASURED and _has_risky_hang(session, fault):
        return False
    repairs = (action for action in actions if isinstance(action, RepairDisk | SetDiskProfile))
    durations_ns = [repair.at - fault.at for repair in repairs if repair.node == fault.node and repair.at > fault.at]
    if duration_ns := measure_action_ns(fault.to_event_body()):
        durations_ns.append(duration_ns)
    # A permanent fault does the same harm no matter when the checkpoint runs.
    until_ns = fault.at + min(ROUND_S * SECOND, min(durations_ns) // 2) if durations_ns else now_ns
    session.history.update(now_ns)
    own_events = (event for event in session.history.measured_events if event.node == fault.node)
    fsyncs_ns = [event.time_ns for event in own_events if isinstance(event.body, ev.FsyncStarted)]
    # The first fsync only creates the log, and takes much less time than a checkpoint.
    return any(fault.at <= time_ns <= min(until_ns, now_ns) for time_ns in fsyncs_ns[1:])


def _has_risky_hang(session: Simulation, fault: DiskFault | FillWal) -> bool:
    """Return whether /etc/pve has hung for so long since a fault that other timing might get its node fenced."""
    hangs = select_spans(session.cursor.state.spans, State.PMXCFS_BLOCKED)
    own_hangs = (hang for hang in hangs if hang.node == fault.node and not hang.has_ended(fault.at))
    hung_ns = sum(hang.get_duration_ns(session.cursor_time_ns) for hang in own_hangs)
    return session.world.has_ha and hung_ns >= _RISKY_HANG_NS


def second_run_job(plan: SecondRunPlan) -> Job[SecondRun | None]:
    """Return a job that simulates the second run. Its result is None if that run is no worse than the first.

    If /etc/pve hangs for a long time, the result depends on when the checkpoint begins, relative to the watchdog
    updates and the kernel's writeback. The job then uses `sweep_timing` to find the run with the smallest margin.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    fills = list_fills(plan.faults)
    unshifted = worst = SecondRun(add_fills(plan.scenario, fills), fills, shift_ns=0)
    part_count = SWEEP_RUNS + 2
    try:
        unshifted, least_margin_s, is_risky = yield from scale_progress(_compare_job(plan, unshifted), 0, part_count)
        sweep = sweep_timing(plan.scenario, plan.faults, SWEEP_RUNS) if is_risky else []
        for index, (shift_ns, scenario) in enumerate(sweep, start=1):
            if least_margin_s == 0:
                break
            shifted_fills = tuple(fill for fill in scenario.interventions[-len(fills) :] if isinstance(fill, FillWal))
            run = SecondRun(scenario, shifted_fills, shift_ns)
            measure = partial(_measure_margin_s, run)
            can_stop = partial(_is_margin_known, run)
            probe = measure_scenario_job(scenario, plan.conf, measure, can_stop, plan.max_events)
            margin_s = yield from scale_progress(probe, index, part_count)
            if margin_s < least_margin_s:
                worst = run
                least_margin_s = margin_s
        if worst.shift_ns:
            worst, _, _ = yield from scale_progress(_compare_job(plan, worst), part_count - 1, part_count)
    except SimulationLimitError:
        return worst
    return next((run for run in (worst, unshifted) if run.worsening), None)


def _compare_job(plan: SecondRunPlan, run: SecondRun) -> Job[tuple[SecondRun, float, bool]]:
    """Return a job that simulates a run to its end, and returns (run with results, margin, whether a hang is risky)."""

    def measure(session: Simulation) -> tuple[SecondRun, float, bool]:
        state = session.cursor.state
        margins_s = {state.nodes[node].info.name: left_s for node, left_s in _measure_margins_s(run, session).items()}
        second = build_outcome(state, session.world.now_ns, since_ns=run.fills[0].at)
        worsening = find_worsening(plan.first, replace(second, watchdog_margins_s=margins_s))
        result = run._replace(worsening=worsening, outcome=measure_outcome(session))
        return result, _measure_margin_s(run, session), any(_has_risky_hang(session, fill) for fill in run.fills)

    return measure_scenario_job(run.scenario, plan.conf, measure, max_events=plan.max_events)


def _measure_margins_s(run: SecondRun, session: Simulation) -> dict[int, float]:
    """Return the watchdog margins by node ID, from the last update before the first disk fault on."""
    since_ns = run.fills[0].at - 2 * ROUND_S * SECOND
    events = (event for event in session.history.measured_events if event.time_ns >= since_ns)
    return measure_watchdog_margins_s(events, session.world.now_ns)


def _measure_margin_s(run: SecondRun, session: Simulation) -> float:
    """Return the smallest watchdog margin of a node with a disk fault, which is 0 if its watchdog has expired."""
    margins_s = _measure_margins_s(run, session)
    return min(margins_s.get(fill.node, math.inf) for fill in run.fills)


def _is_margin_known(run: SecondRun, session: Simulation) -> bool:
    """Return whether a watchdog has expired, or all checkpoints are over."""
    have_begun = session.world.now_ns >= max(run.shift_ns, *(fill.at for fill in run.fills)) + 2 * ROUND_S * SECOND
    is_hanging = bool(select_spans(session.cursor.state.spans.list_current(), State.PMXCFS_BLOCKED))
    return _measure_margin_s(run, session) == 0 or (have_begun and not is_hanging)


def complete_outcome_job(session: Simulation, shift_ns: int) -> Job[Outcome]:
    """Return a job that measures the outcome of a simulation whose cursor is at the end, and adds any second run.

    `shift_ns` is the value of the `shift` option that was used to build the scenario.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    outcome = measure_outcome(session)
    plan = plan_second_run(session)
    second_run = None if plan is None else (yield from second_run_job(plan))
    if second_run is None:
        return outcome
    shift_ns += second_run.shift_ns
    return replace(
        outcome,
        summary=" ".join([*second_run.describe(), outcome.summary]),
        second_run=second_run.outcome,
        second_run_faults=format_fills(second_run.fills, shift_ns),
        second_run_shift=str(Duration(shift_ns)) if shift_ns else None,
    )


def measure_partial_outcome(session: Simulation) -> Outcome:
    """Return the outcome of a stopped run. It says whether a second run is needed, but that run isn't simulated."""
    outcome = measure_outcome(session)
    lead = [] if plan_second_run(session) is None else describe_missing_run("wasn't completed")
    return replace(outcome, summary=" ".join([*lead, outcome.summary]))
