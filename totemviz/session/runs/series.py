"""A series of runs of one scenario, in which the finished runs decide whether another one follows.

The dials and the checkup consist of such series. `advance` computes a series between the frames of a screen,
`background` on the other CPUs at the same time, and `complete_due_runs` on all CPUs.
"""

from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable
from contextlib import closing
from dataclasses import dataclass, field
from operator import itemgetter

from totemviz.errors import SimulationLimitError
from totemviz.jobs import Job
from totemviz.session.runs.trials import Trial, run_trial_job, run_trials


@dataclass(eq=False, kw_only=True)
class RunSeries[RunT](ABC):
    """The finished runs of a scenario, and the one that is in progress.

    Attributes:
        runs: The results of the finished runs, by repetition.
        progress: The progress of the next run, from 0 to 1.
        error: The reason why the next run was abandoned, or "".
        is_delegated: Whether another process is computing the next run.
    """

    runs: list[RunT] = field(default_factory=list)
    progress: float = 0.0
    error: str = ""
    is_delegated: bool = False
    _job: Job[RunT] | None = None

    @abstractmethod
    def list_due_repetitions(self) -> range:
        """Return the missing runs that are certain to be needed."""

    @abstractmethod
    def create_trial(self, repetition: int) -> Trial[RunT]:
        """Return the trial whose result belongs at the index `repetition` of `runs`."""

    @property
    def has_run_in_progress(self) -> bool:
        """Whether this process has started the next run."""
        return self.progress > 0

    @property
    def is_complete(self) -> bool:
        """Whether all runs have finished."""
        return not self.list_due_repetitions()

    @property
    def is_final(self) -> bool:
        """Whether no more runs will follow, because all have finished or one was abandoned."""
        return self.is_complete or bool(self.error)

    @property
    def is_waiting(self) -> bool:
        """Whether another run is needed, and no other process is computing it."""
        return not (self.is_final or self.is_delegated)

    def create_next_trial(self) -> Trial[RunT]:
        """Return the trial for the first run that hasn't finished."""
        return self.create_trial(len(self.runs))

    def add_run(self, run: RunT) -> None:
        """Accept the result of the next run."""
        self.runs.append(run)
        self.cancel()

    def advance(self) -> None:
        """Continue the next run for a few milliseconds. The series must not be final."""
        if self._job is None:
            self._job = run_trial_job(self.create_next_trial())
        try:
            self.progress = next(self._job)
        except StopIteration as stop:
            self.add_run(stop.value)
        except SimulationLimitError as error:
            self.error = str(error)

    def cancel(self) -> None:
        """Discard the unfinished run, if there is one."""
        if self._job is not None:
            self._job.close()
        self._job = None
        self.progress = 0.0


def complete_due_runs[RunT](waiting: Iterable[RunSeries[RunT]]) -> Generator[RunT]:
    """Compute the due runs on all CPUs, and yield each one after adding it to its series.

    Every series runs once before any series is repeated. Afterward, more runs might be due. See `run_trials` for the
    possible exceptions. If a run is too long, its series also gets an `error`.
    """
    plan = [(repetition, series) for series in waiting for repetition in series.list_due_repetitions()]
    plan.sort(key=itemgetter(0))
    trials = [series.create_trial(repetition) for repetition, series in plan]
    with closing(run_trials(trials)) as runs:
        for _, series in plan:
            try:
                run = next(runs)
            except SimulationLimitError as error:
                series.error = str(error)
                raise
            series.add_run(run)
            yield run
