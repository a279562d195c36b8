"""What was written about a moment, looked up rather than searched for: a night has a million lines."""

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


class Moments(list[T]):
    """Lines or rings as they stand in a log, to be looked up by their times.

    Those without a time stand anywhere between the others in a log. Here they count only where the moment itself is
    unknown.
    """

    def __init__(self, found: Iterable[T]) -> None:
        super().__init__(found)
        self._found = sorted((one for one in self if one.time_ns != NO_TIME), key=attrgetter("time_ns"))
        self._times_ns = [one.time_ns for one in self._found]
        self._untimed = [one for one in self if one.time_ns == NO_TIME]

    def within(self, time_ns: int, before_s: float, after_s: float) -> Sequence[T]:
        """Those from ``before_s`` before to ``after_s`` after that time; of an unknown time none."""
        if time_ns == NO_TIME:
            return ()
        first = bisect_left(self._times_ns, time_ns - before_s * SECOND)
        return self._found[first : bisect_right(self._times_ns, time_ns + after_s * SECOND)]

    def maybe_within(self, time_ns: int, before_s: float, after_s: float) -> Sequence[T]:
        """The same, with all that may be: those without a time, too, and of an unknown time every one."""
        return self if time_ns == NO_TIME else [*self._untimed, *self.within(time_ns, before_s, after_s)]

    def near(self, time_ns: int, before_s: float, after_s: float) -> bool:
        """Is there one from ``before_s`` before to ``after_s`` after that time? Of an unknown time any is."""
        if time_ns == NO_TIME:
            return bool(self)
        following = self.first(time_ns - before_s * SECOND)
        return following is not None and following.time_ns <= time_ns + after_s * SECOND

    def since(self, from_ns: float) -> Iterator[T]:
        """Those at that time or later."""
        for place in range(bisect_left(self._times_ns, from_ns), len(self._found)):
            yield self._found[place]

    def first(self, from_ns: float) -> T | None:
        """The first one at that time or later."""
        return next(self.since(from_ns), None)

    def last(self, before_ns: float) -> T | None:
        """The last one before that time."""
        place = bisect_left(self._times_ns, before_ns)
        return self._found[place - 1] if place else None
