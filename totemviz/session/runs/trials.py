"""Trials, which are simulations that run only for their result.

They are used to repeat a scenario with other seeds (see `variations`), and to compare the values of a setting.
"""

import gc
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError, UserError
from totemviz.events.timeline import CompressedTimeline
from totemviz.jobs import Job, run_job
from totemviz.jobs.process_pool import can_fork, count_cpus, open_process_pool
from totemviz.model.state.queries.settling import SETTLING_CHECK_NS
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.runs.shared_start import find_shared_start
from totemviz.session.runs.variations import choose_variation, vary_scenario
from totemviz.session.settling import find_faults_end_ns, iter_durations_until_settled
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import Scenario, resolve_scenario
from totemviz.sim.scenario_files import parse_scenario
from totemviz.sim.scenario_limits import MAX_EVENTS
from totemviz.units import MIB

CHUNK_EVENTS = 250
"""The number of events per chunk of a trial.

The number is small to keep the interface responsive, because a trial also has to analyze its events.
"""


@dataclass(frozen=True)
class Trial[T]:
    """One run of a scenario. It might be sent to another process, so its functions must be picklable.

    Attributes:
        scenario_text: The scenario as TOML, which includes its corosync.conf.
        repetition: The number of the run, as for `vary_scenario`.
        measure: Returns the result, given the simulation with its cursor at the end.
        can_stop: Returns whether the result is known before the cluster has settled.
        max_events: The number of events at which the trial fails.
    """

    scenario_text: str
    repetition: int
    measure: Callable[[Simulation], T]
    can_stop: Callable[[Simulation], bool] | None = None
    max_events: int = MAX_EVENTS


def run_trial_job[T](trial: Trial[T]) -> Job[T]:
    """Return a job that simulates a trial in this process, and returns its result.

    Yields:
        An estimate of the progress, from 0 to 1. The work happens only while the job is iterated.

    Raises:
        SimulationLimitError: The run has too many events.
    """
    scenario, conf = _load_scenario(trial)
    scenario = vary_scenario(scenario, trial.repetition)
    return (yield from measure_scenario_job(scenario, conf, trial.measure, trial.can_stop, trial.max_events))


def _load_scenario[T](trial: Trial[T]) -> tuple[Scenario, CorosyncConf]:
    """Return a trial's scenario before it is varied. It has no title, which would be part of the first event."""
    scenario, conf = resolve_scenario(parse_scenario(trial.scenario_text, "scenario"), "scenario")
    return replace(scenario, title=""), conf


def measure_scenario_job[T](
    scenario: Scenario,
    conf: CorosyncConf,
    measure: Callable[[Simulation], T],
    can_stop: Callable[[Simulation], bool] | None = None,
    max_events: int = MAX_EVENTS,
) -> Job[T]:
    """Return a job like that of `run_trial_job`, for a scenario that is already loaded. See `Trial` for the arguments.

    Yields:
        An estimate of the progress, from 0 to 1.
    """
    # Free the previous trial's cluster, which has reference cycles. A full collection would block the user interface.
    gc.collect(generation=1)
    session = Simulation(scenario, conf, CompressedTimeline(max_bytes_in_memory=MIB))
    session.cursor.keeps_fine_checkpoints = False
    return (yield from _finish_job(session, measure, can_stop, max_events))


def _finish_job[T](
    session: Simulation,
    measure: Callable[[Simulation], T],
    can_stop: Callable[[Simulation], bool] | None,
    max_events: int,
) -> Job[T]:
    world = session.world
    faults_end_ns = find_faults_end_ns(session.scenario.interventions)

    def estimate_progress() -> float:
        expected_end_ns = max(faults_end_ns, world.now_ns) + SETTLING_CHECK_NS
        return world.now_ns / expected_end_ns

    try:
        for duration_ns in iter_durations_until_settled(session):
            for _ in run_world_job(world, world.now_ns + duration_ns, CHUNK_EVENTS):
                _read_new_events(session, max_events)
                yield estimate_progress()
            _read_new_events(session, max_events)
            yield estimate_progress()
            if can_stop is not None and can_stop(session):
                break
        return measure(session)
    finally:
        world.close_disks()


def _read_new_events(session: Simulation, max_events: int) -> None:
    """Read the new events, or raise `SimulationLimitError` if there are too many."""
    if session.world.storm_message:
        raise SimulationLimitError(session.world.storm_message)
    if session.world.event_count > max_events:
        raise SimulationLimitError(f"A run reached {max_events:,} events. Use a shorter or less busy scenario.")
    session.read_new_events()


def run_trials[T](trials: Sequence[Trial[T]]) -> Generator[T]:
    """Run trials on all CPUs, and yield their results in order. Closing the generator stops the child processes.

    Raises:
        SimulationLimitError: A run has too many events.
        UserError: A child process has died.
    """
    process_count = min(len(trials), count_cpus())
    try:
        if process_count <= 1:
            yield from map(run_trial, trials)
            return
        _find_start(trials[0])  # The processes inherit it.
        with open_process_pool(process_count) as pool:
            futures = [pool.submit(run_trial, trial) for trial in trials]
            yield from (future.result() for future in futures)
    except BrokenExecutor:
        raise UserError(
            "A child process exited unexpectedly. Check that there is enough memory, and that a script calls "
            'repeat or checkup only below: if __name__ == "__main__":'
        ) from None


def run_trial[T](trial: Trial[T]) -> T:
    """Simulate a trial, if possible in a fork that continues a shared start, and return its result.

    Raises:
        SimulationLimitError: The run has too many events.
        BrokenExecutor: The forked process has died.
    """
    if _find_start(trial) is None:
        gc.collect()  # After a long trial, only a full collection frees its cluster.
        return run_job(run_trial_job(trial))
    with open_process_pool(1) as pool:
        return pool.submit(_continue_start, trial).result()


def _find_start[T](trial: Trial[T]) -> Simulation | None:
    """Return the start that a forked process can continue for a trial, or None if it must begin at time 0."""
    if not can_fork():
        return None
    scenario, _ = _load_scenario(trial)
    return find_shared_start(scenario, choose_variation(scenario, trial.repetition).seed)


def _continue_start[T](trial: Trial[T]) -> T:
    """Turn this process's copy of the shared start into the trial's run, and return its result."""
    session = _find_start(trial)
    scenario, _ = _load_scenario(trial)
    assert session is not None and isinstance(session.timeline, CompressedTimeline)
    has_switched = session.try_switch_scenario(vary_scenario(scenario, trial.repetition))
    assert has_switched
    session.timeline.max_bytes_in_memory = MIB
    return run_job(_finish_job(session, trial.measure, trial.can_stop, trial.max_events))
