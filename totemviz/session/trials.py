"""Trials, which are simulations that run only for their result.

They are used to repeat a scenario with other seeds, and to compare the values of a setting. Each *repetition* also
shifts the faults within the 10-second cycle of the HA daemons (an *HA round*), because the result can depend on their
timing. For the same reason, it sets the write-ahead log to another level when a disk fault begins.
"""

import gc
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError, UserError
from totemviz.events.timeline import CompressedTimeline
from totemviz.jobs import Job, run_job
from totemviz.jobs.process_pool import count_cpus, open_process_pool
from totemviz.model.state.queries.settling import SETTLING_CHECK_NS
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.session.settling import find_faults_end_ns, iter_durations_until_settled
from totemviz.session.simulation import Simulation
from totemviz.session.wal_levels import add_fills, list_fills
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.disks import NEARLY_FULL_PERCENT, FillWal
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario, resolve_scenario
from totemviz.sim.scenario_files import parse_scenario
from totemviz.sim.scenario_limits import MAX_EVENTS
from totemviz.units import MIB, MS, SECOND, Duration

CHUNK_EVENTS = 250
"""The number of events per chunk of a trial.

The number is small to keep the interface responsive, because a trial also has to analyze its events.
"""

_SEED_LIMIT = 2**63
"""Seeds must fit in a TOML integer."""

SHIFT_STEP_MS = 6181
"""An HA round divided by the golden ratio, so that the shifts stay far apart. The seed also shifts the HA rounds."""

SWEEP_RUNS = 7
"""The usual number of runs for `sweep_timing`."""

_DISK_SWEEP_ROUNDS = 3
"""These rounds span the ext4 `DIRTY_EXPIRE_NS`, because writeback to a busy disk prolongs a running checkpoint."""

_WAL_PERCENT_PER_S = 0.25
"""About how fast the HA daemons of three nodes fill the write-ahead log."""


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


def get_shift_ns(repetition: int) -> int:
    """Return the time by which a repetition postpones the faults, which is less than an HA round."""
    return (repetition * SHIFT_STEP_MS * MS) % (ROUND_S * SECOND)


def list_repetition_fills(scenario: Scenario, repetition: int) -> tuple[FillWal, ...]:
    """Return the actions with which a repetition sets the level of the write-ahead log, before they are postponed.

    Repetition 0 keeps the level, which starts nearly empty, and repetition 1 has a nearly full log. Each later one
    halves the largest remaining gap (50%, 75%, 25%, and so on), so any number of runs covers the levels evenly.
    """
    if repetition == 0:
        return ()
    digits = f"{repetition - 1:b}"
    free_share = int(digits[::-1], 2) / 2 ** len(digits)  # This is the van der Corput sequence.
    return list_fills(scenario.interventions, min(round(100 * (1 - free_share), 1), NEARLY_FULL_PERCENT))


def vary_scenario(scenario: Scenario, repetition: int) -> Scenario:
    """Return a scenario with the seed, timing, and log level of one of its repetitions. Repetition 0 changes none."""
    filled = add_fills(scenario, list_repetition_fills(scenario, repetition))
    shifted = shift_interventions(filled, get_shift_ns(repetition))
    return replace(shifted, seed=(scenario.seed + repetition) % _SEED_LIMIT)


def sweep_timing(scenario: Scenario, faults: Sequence[Intervention], count: int) -> list[tuple[int, Scenario]]:
    """Return (shift in nanoseconds, scenario) for `count` runs that look for the worst timing of a scenario.

    The runs share a seed, which sets the timing of the HA daemons, and move the interventions through an HA round in
    even steps. Disk faults among `faults` get a nearly full log. The steps then spread over the kernel's writeback
    cycle, and still cover each part of a round unless `count` is a multiple of `_DISK_SWEEP_ROUNDS`.
    """
    fills = list_fills(faults)
    period_ms = (_DISK_SWEEP_ROUNDS if fills else 1) * ROUND_S * 1000
    runs = []
    for step in range(count):
        shift_ms = round((step + 0.5) * period_ms / count)  # The caller already has a run without a shift.
        # A fault at time 0 can't be postponed, but a lower level postpones its checkpoint.
        percent = round(NEARLY_FULL_PERCENT - _WAL_PERCENT_PER_S * shift_ms / 1000, 1)
        filled = add_fills(scenario, [fill if fill.at else replace(fill, percent=percent) for fill in fills])
        runs.append((shift_ms * MS, shift_interventions(filled, shift_ms * MS)))
    return runs


def shift_interventions(scenario: Scenario, shift_ns: int) -> Scenario:
    """Return a scenario whose interventions and end come `shift_ns` later, and aren't tied to the events of one run.

    Interventions at time 0 stay there, because they describe how the cluster starts.
    """
    interventions = tuple(
        replace(action.without_position(), at=Duration(action.at + shift_ns) if action.at else action.at)
        for action in scenario.interventions
    )
    stop_after = Duration(scenario.stop_after + shift_ns) if scenario.has_stop_time else DEFAULT_STOP_AFTER
    return replace(scenario, interventions=interventions, stop_after=stop_after)


def run_trial_job[T](trial: Trial[T]) -> Job[T]:
    """Return a job that simulates a trial in this process, and returns its result.

    Yields:
        An estimate of the progress, from 0 to 1. The work happens only while the job is iterated.

    Raises:
        SimulationLimitError: The run has too many events.
    """
    scenario, conf = resolve_scenario(parse_scenario(trial.scenario_text, "scenario"), "scenario")
    scenario = vary_scenario(scenario, trial.repetition)
    return (yield from measure_scenario_job(scenario, conf, trial.measure, trial.can_stop, trial.max_events))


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
    world = session.world
    faults_end_ns = find_faults_end_ns(scenario.interventions)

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
    """Update the state and the history while the events are still cached, so that they don't have to be decoded."""
    if session.world.storm_message:
        raise SimulationLimitError(session.world.storm_message)
    if session.world.event_count > max_events:
        raise SimulationLimitError(f"A run reached {max_events:,} events. Use a shorter or less busy scenario.")
    session.seek_to_simulated_end()
    session.history.update()


def run_trials[T](trials: Sequence[Trial[T]]) -> Generator[T]:
    """Run trials on all CPUs, and yield their results in order. Closing the generator stops the child processes.

    Raises:
        SimulationLimitError: A run has too many events.
        UserError: A child process has died.
    """
    process_count = min(len(trials), count_cpus())
    if process_count <= 1:
        yield from map(run_trial, trials)
        return
    with open_process_pool(process_count) as pool:
        try:
            futures = [pool.submit(run_trial, trial) for trial in trials]
            yield from (future.result() for future in futures)
        except BrokenExecutor:
            raise UserError(
                "A child process exited unexpectedly. Check that there is enough memory, and that a script calls "
                'repeat only below: if __name__ == "__main__":'
            ) from None


def run_trial[T](trial: Trial[T]) -> T:
    """Simulate a trial in this process, and return its result. See `run_trial_job` for the possible exceptions."""
    gc.collect()  # After a long trial, only a full collection frees its cluster.
    return run_job(run_trial_job(trial))
