"""Computes a dial's runs in the background, using the CPUs that the user interface doesn't need."""

from concurrent.futures import BrokenExecutor, Executor, Future
from contextlib import ExitStack

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dominoes import DialRun
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.errors import SimulationLimitError
from totemviz.jobs.process_pool import count_cpus, open_process_pool
from totemviz.session.runs.trials import run_trial

MAX_PROCESSES = 7
"""The limit on child processes, each of which needs about 100 MB."""


class BackgroundRuns:
    """Delegates runs to child processes. Call `update` regularly, and `close` at the end.

    The caller computes the most urgent run itself, so that it can start immediately and show progress. If child
    processes aren't available, as in a browser, the caller computes all runs.
    """

    def __init__(self, experiment: DialExperiment) -> None:
        self._experiment = experiment
        self._process_count = min(MAX_PROCESSES, count_cpus() - 1)
        self._resources = ExitStack()
        self._pool: Executor | None = None
        self._futures: dict[Chain, Future[DialRun]] = {}

    @property
    def is_busy(self) -> bool:
        """Whether a result has yet to be collected."""
        return bool(self._futures)

    def update(self) -> bool:
        """Add finished runs to their chains, and start more runs. Return whether any run finished."""
        finished = [chain for chain, future in self._futures.items() if future.done()]
        try:
            for chain in finished:
                self._collect(chain)
            self._delegate()
        except BrokenExecutor, OSError, NotImplementedError:  # A child process died or couldn't be started.
            self._process_count = 0
            self.close()
        return bool(finished)

    def close(self) -> None:
        """Stop the child processes, and discard their unfinished runs. `update` restarts the processes as needed."""
        self._resources.close()
        self._pool = None
        for chain in self._futures:
            chain.is_delegated = False
        self._futures.clear()

    def _collect(self, chain: Chain) -> None:
        chain.is_delegated = False
        try:
            chain.add_run(self._futures.pop(chain).result())
        except SimulationLimitError as error:
            chain.error = str(error)

    def _delegate(self) -> None:
        idle_count = self._process_count - len(self._futures)
        waiting = self._experiment.list_waiting_chains()[1:]  # The caller computes the first chain.
        unstarted = [chain for chain in waiting if not chain.has_run_in_progress]
        for chain in unstarted[:idle_count]:
            if self._pool is None:
                self._pool = self._resources.enter_context(open_process_pool(self._process_count))
            self._futures[chain] = self._pool.submit(run_trial, chain.create_next_trial())
            chain.is_delegated = True
