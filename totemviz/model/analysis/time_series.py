"""Time series that can be appended to, and that summarize any interval in logarithmic time.

All intervals include their start and exclude their end.
"""

from bisect import bisect_left, bisect_right

from totemviz.units import MS, SECOND

RESOLUTION_NS = 10 * MS
"""Samples that are closer together than this are merged, which limits the memory for a busy ring."""

_BLOCK_SIZE = 64
"""The number of values in one level of a `PeakSeries` that one value in the next level summarizes."""
_LEVEL_COUNT = 3


class PeakSeries:
    """A time series of nonnegative samples, such as latencies, that can find the maximum of any period.

    A new series is empty. Call `add` in time order, and `get_peak` to query it.
    """

    def __init__(self) -> None:
        self._times_ns: list[int] = []
        # Level 0 has the samples. Each higher level has the maximum of each block of the level below it.
        self._levels: list[list[int]] = [[] for _ in range(_LEVEL_COUNT)]

    @property
    def _samples(self) -> list[int]:
        return self._levels[0]

    def add(self, time_ns: int, value: int) -> None:
        """Add a sample at the virtual time `time_ns`, which must not be earlier than that of the previous sample.

        If the previous sample is less than `RESOLUTION_NS` older, the two are merged, and the larger value is kept.
        """
        times_ns = self._times_ns
        if not times_ns or time_ns - times_ns[-1] >= RESOLUTION_NS:
            times_ns.append(time_ns)
        index = len(times_ns) - 1
        for level in self._levels:
            if index == len(level):
                level.append(value)
            elif value > level[index]:
                level[index] = value
            else:
                break
            index //= _BLOCK_SIZE

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        """Return the largest sample from the virtual time `start_ns` up to but excluding `end_ns`, or 0 if none."""
        first = bisect_left(self._times_ns, start_ns)
        end = bisect_left(self._times_ns, end_ns)
        peak = 0
        for level in self._levels:
            # The next level covers the complete blocks, so only the samples before and after them are read here.
            first_block = (first + _BLOCK_SIZE - 1) // _BLOCK_SIZE  # Round up.
            end_block = end // _BLOCK_SIZE
            if first_block >= end_block or level is self._levels[-1]:
                return max(peak, max(level[first:end], default=0))
            before_blocks = level[first : first_block * _BLOCK_SIZE]
            after_blocks = level[end_block * _BLOCK_SIZE : end]
            peak = max([peak, *before_blocks, *after_blocks])
            first = first_block
            end = end_block
        return peak


class LevelSeries(PeakSeries):
    """A time series whose value stays the same until the next sample, such as the length of a queue.

    Use it like a `PeakSeries`. `get_peak` also counts the value that was in effect when the period began.
    """

    def __init__(self) -> None:
        super().__init__()
        self._last_values: list[int] = []
        """The final value of each sample. It can differ from the peak if the sample merges several values."""

    def add(self, time_ns: int, value: int) -> None:
        if self._times_ns and time_ns - self._times_ns[-1] < RESOLUTION_NS:
            self._last_values[-1] = value
            if value <= self._samples[-1]:
                return  # The peak stays as it is.
        else:
            self._last_values.append(value)
        super().add(time_ns, value)

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        earlier_count = bisect_left(self._times_ns, start_ns)
        initial_value = self._last_values[earlier_count - 1] if earlier_count else 0
        return max(super().get_peak(start_ns, end_ns), initial_value)


class LongestWaitSeries(PeakSeries):
    """A time series of how long nodes wait for something, such as the token.

    Call `restart` when a wait begins and `stop` when it ends. `get_peak` returns the longest time that any node had
    waited during a period, in nanoseconds.

    Args:
        includes_open_waits: Whether `get_peak` also counts the waits that haven't ended yet.

    Attributes:
        open_waits: The virtual start time of each wait that hasn't ended, by the ID of the waiting node.
    """

    def __init__(self, *, includes_open_waits: bool) -> None:
        super().__init__()
        self.open_waits: dict[int, int] = {}
        self._includes_open_waits = includes_open_waits
        # The waits that exceed `RESOLUTION_NS` and aren't contained in a longer one. Both lists of times are sorted.
        self._starts_ns: list[int] = []
        self._ends_ns: list[int] = []
        self._sample_end_ns = -1
        """A wait that ends before this time is merged into the latest sample."""
        self._negligible_ns = -1
        """A wait of this length or less doesn't change the latest sample."""

    def restart(self, node: int, time_ns: int) -> None:
        """Begin a wait for the node with the ID `node` at the virtual time `time_ns`, and end its previous wait."""
        start_ns = self.open_waits.get(node)
        self.open_waits[node] = time_ns
        if start_ns is None:
            return
        # This runs for every token visit. On a busy ring, most waits are too short to change the latest sample.
        is_negligible = time_ns < self._sample_end_ns and time_ns - start_ns <= self._negligible_ns
        if not is_negligible:
            self.add_wait(start_ns, time_ns)

    def stop(self, node: int, time_ns: int) -> None:
        """End the wait of the node with the ID `node` at the virtual time `time_ns`. If it has none, do nothing."""
        if node in self.open_waits:
            self.add_wait(self.open_waits.pop(node), time_ns)

    def add_wait(self, start_ns: int, end_ns: int) -> None:
        """Record a completed wait between two virtual times. Add waits in the order of their ends."""
        self.add(end_ns, end_ns - start_ns)
        self._sample_end_ns = self._times_ns[-1] + RESOLUTION_NS
        self._negligible_ns = min(self._samples[-1], RESOLUTION_NS)
        if end_ns - start_ns > RESOLUTION_NS:
            while self._starts_ns and self._starts_ns[-1] >= start_ns:  # The new wait contains the previous one.
                self._starts_ns.pop()
                self._ends_ns.pop()
            self._starts_ns.append(start_ns)
            self._ends_ns.append(end_ns)

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        # A wait is sampled when it ends, so a wait that outlasts the period must be measured separately.
        index = bisect_left(self._ends_ns, end_ns)
        has_later_wait = index < len(self._ends_ns)
        since_ns = self._starts_ns[index] if has_later_wait else end_ns
        if self._includes_open_waits and self.open_waits:
            since_ns = min(since_ns, *self.open_waits.values())
        return max(super().get_peak(start_ns, end_ns), end_ns - since_ns)


class CountSeries:
    """A time series that counts occurrences, such as retransmits, in any period.

    A new series is empty. Call `add` in time order, and `get_count` or `get_peak` to query it.
    """

    def __init__(self) -> None:
        self._times_ns: list[int] = []
        self._totals = [0]
        """The running total before each sample, followed by the overall total."""
        self._rates = PeakSeries()
        """The occurrences in the second up to each of the first `_rate_count` samples. `get_peak` fills it in."""
        self._rate_count = 0

    def add(self, time_ns: int, count: int = 1) -> None:
        """Add `count` occurrences at the virtual time `time_ns`, which must not be earlier than in the last call."""
        if self._times_ns and time_ns - self._times_ns[-1] < RESOLUTION_NS:
            self._totals[-1] += count
        else:
            self._times_ns.append(time_ns)
            self._totals.append(self._totals[-1] + count)

    def get_count(self, start_ns: int, end_ns: int) -> int:
        """Return the number of occurrences from the virtual time `start_ns` up to but excluding `end_ns`.

        Times are accurate to `RESOLUTION_NS`.
        """
        total_at_start = self._totals[bisect_left(self._times_ns, start_ns)]
        total_at_end = self._totals[bisect_left(self._times_ns, end_ns)]
        return total_at_end - total_at_start

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        """Return the most occurrences in any second that ends between the virtual times `start_ns` and `end_ns`.

        The result doesn't average over a long period, so a burst has the same height at every zoom level.
        """
        times_ns = self._times_ns
        totals = self._totals
        for index in range(max(0, self._rate_count - 1), len(times_ns)):  # The last sample might have grown.
            window_start = bisect_right(times_ns, times_ns[index] - SECOND)
            count_in_second = totals[index + 1] - totals[window_start]
            self._rates.add(times_ns[index], count_in_second)
        self._rate_count = len(times_ns)
        return max(self._rates.get_peak(start_ns, end_ns), self.get_count(end_ns - SECOND, end_ns))
