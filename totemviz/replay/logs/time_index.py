"""Binary search of log entries by time, for logs that can have millions of lines."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Protocol, TypeVar

from totemviz.replay.logs import NO_TIME
from totemviz.units import SECOND


class _Timed(Protocol):
    @property
    def time_ns(self) -> int: ...


T = TypeVar("T", bound=_Timed)


class TimeIndexedList(list[T]):
    """A list of items that have a `time_ns`, such as log entries, with fast lookups by time.

    The list keeps the order of the iterable that it is created from, and must not be modified. Lookups ignore the items
    whose time is `NO_TIME`, unless a method says otherwise.
    """

    def __init__(self, items: Iterable[T]) -> None:
        super().__init__(items)
        self._sorted = sorted((item for item in self if item.time_ns != NO_TIME), key=attrgetter("time_ns"))
        self._times_ns = [item.time_ns for item in self._sorted]
        self._untimed = [item for item in self if item.time_ns == NO_TIME]

    def find_within(self, time_ns: int, before_s: float, after_s: float) -> Sequence[T]:
        """Return the items from `before_s` seconds before `time_ns` to `after_s` seconds after it, in time order.

        Both ends are inclusive. The result is empty if `time_ns` is `NO_TIME`.
        """
        if time_ns == NO_TIME:
            return ()
        first = bisect_left(self._times_ns, time_ns - before_s * SECOND)
        return self._sorted[first : bisect_right(self._times_ns, time_ns + after_s * SECOND)]

    def find_possibly_within(self, time_ns: int, before_s: float, after_s: float) -> Sequence[T]:
        """Return the items that might lie from `before_s` seconds before `time_ns` to `after_s` seconds after it.

        Unlike `find_within`, this includes the items without a timestamp. If `time_ns` is `NO_TIME`, it returns all
        items.
        """
        return self if time_ns == NO_TIME else [*self._untimed, *self.find_within(time_ns, before_s, after_s)]

    def has_any_within(self, time_ns: int, before_s: float, after_s: float) -> bool:
        """Return whether any item's time is between `before_s` seconds before `time_ns` and `after_s` seconds after it.

        Both ends are inclusive. If `time_ns` is `NO_TIME`, any item counts.
        """
        if time_ns == NO_TIME:
            return bool(self)
        following = self.find_first_since(time_ns - before_s * SECOND)
        return following is not None and following.time_ns <= time_ns + after_s * SECOND

    def iter_since(self, from_ns: float) -> Iterator[T]:
        """Yield the items at or after `from_ns`, in time order."""
        for index in range(bisect_left(self._times_ns, from_ns), len(self._sorted)):
            yield self._sorted[index]

    def find_first_since(self, from_ns: float) -> T | None:
        """Return the earliest item whose `time_ns` is at least `from_ns`, or None if there is none."""
        return next(self.iter_since(from_ns), None)

    def find_last_before(self, before_ns: float) -> T | None:
        """Return the latest item whose `time_ns` is less than `before_ns`, or None if there is none."""
        index = bisect_left(self._times_ns, before_ns)
        return self._sorted[index - 1] if index else None


def split_at_gaps(items: Sequence[T], max_gap_ns: int) -> Iterator[Sequence[T]]:
    """Yield consecutive slices of `items`, starting a new slice wherever two items are more than `max_gap_ns` apart.

    The items must be sorted by their `time_ns` attribute.
    """
    first = 0
    for index in range(1, len(items) + 1):
        if index == len(items) or items[index].time_ns - items[index - 1].time_ns > max_gap_ns:
            yield items[first:index]
            first = index
