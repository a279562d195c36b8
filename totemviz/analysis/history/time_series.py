"""Time series that can be appended to, and that summarize any period in logarithmic time.

All periods include their start and exclude their end.
"""

from __future__ import annotations

from bisect import bisect_left

from totemviz.units import MS

RESOLUTION_NS = 10 * MS
"""Samples that are closer together than this are merged, which limits the memory for a busy ring."""

_BLOCK_BITS, _LEVEL_COUNT = 6, 3


class PeakSeries:
    """Samples whose maximum is of interest, such as latencies."""

    def __init__(self) -> None:
        self._times_ns: list[int] = []
        # Level 0 has the samples. Each higher level has the maximum of each block of the level below it.
        self._levels: list[list[int]] = [[] for _ in range(_LEVEL_COUNT)]

    def add(self, time_ns: int, value: int) -> None:
        """Add a sample that isn't older than the previous one."""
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
            index >>= _BLOCK_BITS

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        """Return the maximum in a period, or 0 if the period has no samples."""
        first, end, peak = bisect_left(self._times_ns, start_ns), bisect_left(self._times_ns, end_ns), 0
        for level in self._levels:
            first_block, end_block = -(-first >> _BLOCK_BITS), end >> _BLOCK_BITS
            if first_block >= end_block or level is self._levels[-1]:
                return max(peak, max(level[first:end], default=0))
            edges = level[first : first_block << _BLOCK_BITS] + level[end_block << _BLOCK_BITS : end]
            peak, first, end = max(peak, max(edges, default=0)), first_block, end_block
        return peak


class LevelSeries(PeakSeries):
    """A value that stays the same until the next sample, such as the length of a queue."""

    def __init__(self) -> None:
        super().__init__()
        self._last_values: list[int] = []

    def add(self, time_ns: int, value: int) -> None:
        super().add(time_ns, value)
        del self._last_values[len(self._times_ns) - 1 :]
        self._last_values.append(value)

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        before = bisect_left(self._times_ns, start_ns) - 1
        return max(super().get_peak(start_ns, end_ns), self._last_values[before] if before >= 0 else 0)


class LongestWaitSeries(PeakSeries):
    """The duration of the longest wait that is in progress, such as the time since the last token.

    Attributes:
        open_waits: The start time of each wait that hasn't ended, by the ID of the waiting node.
    """

    def __init__(self, *, includes_open_waits: bool) -> None:
        super().__init__()
        self.open_waits: dict[int, int] = {}
        self._includes_open_waits = includes_open_waits
        # The long waits that aren't part of a longer one. Both lists are sorted.
        self._starts_ns: list[int] = []
        self._ends_ns: list[int] = []

    def restart(self, node: int, time_ns: int) -> None:
        """End the wait of a node, if there is one, and begin the next."""
        start_ns = self.open_waits.get(node)
        self.open_waits[node] = time_ns
        if start_ns is not None:
            self.add_wait(start_ns, time_ns)

    def stop(self, node: int, time_ns: int) -> None:
        """End the wait of a node, if there is one."""
        if node in self.open_waits:
            self.add_wait(self.open_waits.pop(node), time_ns)

    def add_wait(self, start_ns: int, end_ns: int) -> None:
        """Add a wait that didn't end before the previous one."""
        self.add(end_ns, end_ns - start_ns)
        if end_ns - start_ns > RESOLUTION_NS:
            while self._starts_ns and self._starts_ns[-1] >= start_ns:
                self._starts_ns.pop()
                self._ends_ns.pop()
            self._starts_ns.append(start_ns)
            self._ends_ns.append(end_ns)

    def get_peak(self, start_ns: int, end_ns: int) -> int:
        spanning = bisect_left(self._ends_ns, end_ns)
        since_ns = self._starts_ns[spanning] if spanning < len(self._starts_ns) else end_ns
        if self._includes_open_waits and self.open_waits:
            since_ns = min(since_ns, *self.open_waits.values())
        return max(super().get_peak(start_ns, end_ns), end_ns - since_ns)


class CountSeries:
    """Occurrences whose number is of interest, such as retransmits."""

    def __init__(self) -> None:
        self._times_ns: list[int] = []
        self._totals = [0]

    def add(self, time_ns: int, count: int = 1) -> None:
        """Add occurrences that aren't older than the previous ones."""
        if self._times_ns and time_ns - self._times_ns[-1] < RESOLUTION_NS:
            self._totals[-1] += count
        else:
            self._times_ns.append(time_ns)
            self._totals.append(self._totals[-1] + count)

    def get_count(self, start_ns: int, end_ns: int) -> int:
        """Return the number of occurrences in a period."""
        return self._totals[bisect_left(self._times_ns, end_ns)] - self._totals[bisect_left(self._times_ns, start_ns)]
