"""An open dial: the selected position, the results so far, and the order in which the other runs are computed."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError
from totemviz.events.status import State
from totemviz.lessons.dials.dial import Dial, Position, Value
from totemviz.lessons.dials.dominoes import DialRun, is_chain_decided, measure_run
from totemviz.session.jobs import Job
from totemviz.session.settling import QUIET_NS, find_faults_end_ns
from totemviz.session.trials import Trial, run_trial_job, vary_scenario
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, dump_scenario
from totemviz.units import Duration

MAX_RUN_EVENTS = 2_000_000
"""The size at which a run is abandoned. A minute of an idle HA cluster with three nodes has about 20,000 events."""


@dataclass(eq=False)
class Chain:
    """The dominoes of one host model at one position of a dial.

    Attributes:
        run_count: The number of runs that the chain needs to be complete.
        runs: The finished runs, by repetition.
        progress: The progress of the next run, from 0 to 1.
        error: The reason why the next run was abandoned, or "".
    """

    dial: Dial
    position: Position
    model: HostModel
    run_count: int
    runs: list[DialRun] = field(default_factory=list)
    progress: float = 0.0
    error: str = ""
    _job: Job[DialRun] | None = None

    @property
    def states(self) -> tuple[State, ...]:
        """The state of each domino."""
        return self.dial.chains[self.model]

    @property
    def is_complete(self) -> bool:
        """Whether all runs have finished."""
        return len(self.runs) == self.run_count

    @property
    def worst_run(self) -> DialRun | None:
        """The run in which the most dominoes fell, or None. The margin or a disk's slowest write breaks a tie."""

        def rank(run: DialRun) -> tuple[int, int]:
            if self.dial.file.disk_verdicts:
                return len(run.fallen), run.slowest_write_ns or run.end_ns
            margin_ns = run.next_limit.margin_ns if run.next_limit else None
            return len(run.fallen), -round(margin_ns or 0, -8)  # A smaller difference isn't worth a new picture.

        return max(self.runs, key=rank, default=None)

    def count_falls(self, state: State) -> int:
        """Return the number of finished runs in which a domino fell."""
        return sum(any(domino.state is state for domino in run.fallen) for run in self.runs)

    def depends_on_timing(self, state: State) -> bool:
        """Return whether a domino fell in some of the finished runs, but not in all of them."""
        return 0 < self.count_falls(state) < len(self.runs)

    def create_trial(self, repetition: int) -> Trial[DialRun]:
        """Return the trial whose result belongs at the index `repetition` of `runs`."""
        return Trial(
            dump_scenario(replace(self.position.scenario, host_model=self.model)),
            repetition,
            measure=partial(measure_run, self.states),
            can_stop=partial(is_chain_decided, self.states),
            max_events=MAX_RUN_EVENTS,
        )

    def create_scenario(self, run: DialRun | None) -> Scenario:
        """Return the scenario that reproduces one of `runs` up to its end, or the first run if none has finished."""
        scenario = replace(self.position.scenario, host_model=self.model)
        if run is None:
            return replace(scenario, stop_after=Duration(find_faults_end_ns(scenario.interventions) + QUIET_NS))
        return replace(vary_scenario(scenario, self.runs.index(run)), stop_after=Duration(run.end_ns))

    def advance(self) -> None:
        """Continue the next run for a few milliseconds. The chain must be incomplete and have no error."""
        if self._job is None:
            self._job = run_trial_job(self.create_trial(len(self.runs)))
        try:
            self.progress = next(self._job)
        except StopIteration as stop:
            self.runs.append(stop.value)
            self.cancel()
        except SimulationLimitError as error:
            self.error = str(error)

    def cancel(self) -> None:
        """Discard the unfinished run, if there is one."""
        if self._job is not None:
            self._job.close()
        self._job = None
        self.progress = 0.0


class Experiment:
    """A dial with its results. To compute them, keep advancing the result of `find_next_chain`.

    Args:
        dial: The dial.
        run_count: The number of runs of each chain, or None for the number in the dial's file.

    Attributes:
        results: For each position, the chain of each host model.
        index: The index of the selected position.
        chain_index: The index of the selected chain of that position.
    """

    def __init__(self, dial: Dial, run_count: int | None = None) -> None:
        self.dial = dial
        self.run_count = run_count or dial.file.runs
        self.results = [self._create_chains(position) for position in dial.positions]
        self.index = 0 if dial.file.start is None else dial.file.values.index(dial.file.start)
        self.chain_index = 0

    def _create_chains(self, position: Position) -> list[Chain]:
        return [Chain(self.dial, position, model, self.run_count) for model in self.dial.chains]

    @property
    def chains(self) -> list[Chain]:
        """The chains of the selected position."""
        return self.results[self.index]

    @property
    def chain(self) -> Chain:
        """The selected chain."""
        return self.chains[self.chain_index]

    def list_all_chains(self) -> list[Chain]:
        """Return the chains of all positions in order."""
        return [chain for chains in self.results for chain in chains]

    def select(self, index: int) -> None:
        """Turn the dial to a position, or to the nearer end if there is no such position."""
        self.index = max(0, min(index, len(self.results) - 1))

    def set_own_value(self, value: Value) -> None:
        """Select a new last position with the user's own value, which replaces any earlier one.

        Raises:
            DialError: The value is invalid.
        """
        chains = self._create_chains(self.dial.create_position(value))
        self.index = len(self.dial.positions)
        self.results[self.index :] = [chains]

    def find_next_chain(self) -> Chain | None:
        """Return the chain whose next run is the most urgent, or None if no run is needed until the dial is turned."""
        for index, run_count in self._iter_goals():
            chains = [chain for chain in self.results[index] if len(chain.runs) < run_count and not chain.error]
            if chains:
                return min(chains, key=lambda chain: len(chain.runs))
        return None

    def _iter_goals(self) -> Iterator[tuple[int, int]]:
        """Yield (position index, run count) pairs in the order in which the user is likely to need them."""
        nearest = sorted(range(len(self.results)), key=lambda index: (abs(index - self.index), -index))
        if self.dial.file.disk_verdicts:  # The table shows all positions together.
            yield from ((index, 1) for index in nearest)
            yield from ((index, self.run_count) for index in nearest)
        else:
            yield from ((index, 1) for index in nearest if abs(index - self.index) <= 1)
            yield self.index, self.run_count
            yield from ((index, 1) for index in nearest)
