"""Computes series of runs in the background, using the CPUs that the user interface doesn't need."""

from collections.abc import Callable, Sequence
from concurrent.futures import BrokenExecutor, Executor, Future
from contextlib import ExitStack

from totemviz.errors import SimulationLimitError
from totemviz.jobs.process_pool import count_cpus, open_process_pool
from totemviz.session.runs.series import RunSeries
from totemviz.session.runs.trials import run_trial

MAX_PROCESSES = 7
"""The limit on child processes, each of which needs about 100 MB."""


class BackgroundRuns[RunT]:
    """Delegates runs to child processes. Call `update` regularly, and `close` at the end.

    The caller computes the most urgent run itself, so that it can start immediately and show progress. If child
    processes aren't available, as in a browser, the caller computes all runs.

    Args:
        list_waiting: Returns the series that are waiting, the most urgent one first.
    """

    def __init__(self, list_waiting: Callable[[], Sequence[RunSeries[RunT]]]) -> None:
        self._list_waiting = list_waiting
        self._process_count = min(MAX_PROCESSES, count_cpus() - 1)
        self._resources = ExitStack()
        self._pool: Executor | None = None
        self._futures: dict[RunSeries[RunT], Future[RunT]] = {}

    @property
    def is_busy(self) -> bool:
        """Whether a result has yet to be collected."""
        return bool(self._futures)

    def update(self) -> bool:
        """Add finished runs to their series, and start more runs. Return whether any run finished."""
        finished = [series for series, future in self._futures.items() if future.done()]
        try:
            for series in finished:
                self._collect(series)
            self._delegate()
        except BrokenExecutor, OSError, NotImplementedError:  # A child process died or couldn't be started.
            self._process_count = 0
            self.close()
        return bool(finished)

    def close(self) -> None:
        """Stop the child processes, and discard their unfinished runs. `update` restarts the processes as needed."""
        self._resources.close()
        self._pool = None
        for series in self._futures:
            series.is_delegated = False
        self._futures.clear()

    def _collect(self, series: RunSeries[RunT]) -> None:
        series.is_delegated = False
        try:
            series.add_run(self._futures.pop(series).result())
        except SimulationLimitError as error:
            series.error = str(error)

    def _delegate(self) -> None:
        idle_count = self._process_count - len(self._futures)
        waiting = self._list_waiting()[1:]  # The caller computes the first series.
        unstarted = [series for series in waiting if not series.has_run_in_progress]
        for series in unstarted[:idle_count]:
            if self._pool is None:
                self._pool = self._resources.enter_context(open_process_pool(self._process_count))
            self._futures[series] = self._pool.submit(run_trial, series.create_next_trial())
            series.is_delegated = True
