"""The state of an open dial: the selected position, the results so far, and the order of the remaining runs."""

from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dial import Dial, Position, Value
from totemviz.activities.dials.limits import Limit, find_borderline_chains, find_limit
from totemviz.sim.host.threads import HostModel


class DialExperiment:
    """A dial with its results. To compute them, repeatedly advance the first chain of `list_waiting_chains`.

    Args:
        dial: The dial.
        run_count: The minimum number of runs of each chain, or None for the number in the dial's file.
        cache: Where finished runs are looked up and stored, or None.

    Attributes:
        results: For each position, the chain of each host model.
        index: The index of the selected position.
        chain_index: The index of the selected chain of that position.
        race_ns: The elapsed time in the race, which is an animation of the longest wait on each disk. The value is 0
            before the start, and None if the race is over or the dial has no race.
    """

    def __init__(self, dial: Dial, run_count: int | None = None, cache: RunCache | None = None) -> None:
        self._cache = cache
        self.dial = dial
        self.run_count = run_count or dial.file.runs
        self.results = [self._create_chains(position) for position in dial.positions]
        self.index = dial.start_index
        self.chain_index = 0
        self.race_ns: int | None = None
        self._plan_limit_runs()

    def _create_chains(self, position: Position) -> list[Chain]:
        return [Chain(self.dial, position, model, self.run_count, self._cache) for model in self.dial.chains]

    @property
    def chains(self) -> list[Chain]:
        """The chains of the selected position."""
        return self.results[self.index]

    @property
    def chain(self) -> Chain:
        """The selected chain."""
        return self.chains[self.chain_index]

    @property
    def custom_chains(self) -> list[Chain]:
        """The chains of the position that `set_own_value` added, if any."""
        has_custom_position = len(self.results) > len(self.dial.positions)
        return self.results[-1] if has_custom_position else []

    @property
    def is_disk_table(self) -> bool:
        """Whether the table of disks shows every result, because there is only one host model."""
        return self.dial.file.disk_verdicts and len(self.chains) == 1

    @property
    def has_race_started(self) -> bool:
        """Whether the race is running or over."""
        return self.race_ns != 0

    @property
    def is_race_over(self) -> bool:
        """Whether the race has finished. This is also true if the dial has no race."""
        return self.race_ns is None

    def list_all_chains(self) -> list[Chain]:
        """Return the chains of all positions in order."""
        return [chain for chains in self.results for chain in chains]

    def list_chains_by_size(self, model: HostModel) -> list[Chain]:
        """Return a host model's chains, smallest value first. The list is empty if the values can't be ordered."""
        chain_index = list(self.dial.chains).index(model)
        return [self.results[index][chain_index] for index in self.dial.indexes_by_size]

    def _plan_limit_runs(self) -> None:
        """Plan more runs for the values next to a failed value. If those runs are cached, more values might fail."""
        for model in self.dial.chains:
            chains = self.list_chains_by_size(model)
            while short := [chain for chain in find_borderline_chains(chains) if not chain.has_extra_runs]:
                for chain in short:
                    chain.add_extra_runs()

    def find_limit(self, model: HostModel) -> Limit | None:
        """Return a host model's limit, or None if it isn't known yet or the values (such as disks) can't be ordered."""
        chains = self.list_chains_by_size(model)
        return find_limit(chains) if chains else None

    def select(self, index: int) -> None:
        """Turn the dial to a position, or to the nearer end if there is no such position."""
        self.index = max(0, min(index, len(self.results) - 1))

    def set_own_value(self, value: Value) -> None:
        """Append a position with a custom value, and select it. It replaces any previous custom position.

        Raises:
            UserError: The value is invalid.
        """
        chains = self._create_chains(self.dial.create_position(value))
        self.index = len(self.dial.positions)
        self.results[self.index :] = [chains]

    def list_waiting_chains(self) -> list[Chain]:
        """Return the chains that need another run, most urgent first, except those that another process is running.

        Positions closer to the selected one come first. Every position runs once before any is repeated, except in the
        table of disks, which shows nothing about a disk until all of its runs have finished.
        """
        self._plan_limit_runs()
        # If two positions are equally close, the higher position comes first.
        highest_first = reversed(range(len(self.results)))
        nearest_first = sorted(highest_first, key=lambda index: abs(index - self.index))
        chains = [chain for index in nearest_first for chain in self.results[index]]
        waiting = [chain for chain in chains if chain.is_waiting]
        if self.is_disk_table:
            return waiting
        never_run = [chain for chain in waiting if not chain.runs]
        to_repeat = [chain for chain in waiting if chain.runs]
        return never_run + to_repeat
