"""The discrete-event scheduler that drives virtual time.

Actions with the same time run in the order in which they were scheduled, except that timers run last. This matches the
libqb loop of corosync and pmxcfs, which gives packets high priority and timers medium priority (`loop.c: qb_loop_run`).
"""

from collections.abc import Callable, Iterator
from heapq import heapify, heappop, heappush
from typing import Any, NamedTuple


class ScheduledAction(NamedTuple):
    """A call of `action(*args)` that is pending in a `Scheduler`, as returned by `Scheduler.iter_pending`.

    It runs at the virtual time `time_ns`. Among actions with the same time, the lowest `number` runs first.
    """

    time_ns: int
    number: int
    action: Callable[..., None]
    args: tuple[Any, ...]


_TIMER_ORDER_OFFSET = 1 << 62
"""Added to the `number` of a timer, so that it sorts after all other actions with the same time."""


class Scheduler:
    """A queue of actions that run in order of virtual time.

    A new scheduler is empty, and its time is 0. Add actions with `at` or `after`, and call `step` to run the next one.
    Actions with the same time run in the order in which they were added, except that timers run last.

    Attributes:
        now_ns: The current virtual time.
        steps: The number of actions that have run.
    """

    __slots__ = ("_heap", "_last_number", "now_ns", "steps")

    def __init__(self) -> None:
        self.now_ns = 0
        self._heap: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        """The fields of each pending `ScheduledAction`, as a plain tuple, which is faster to create."""
        self._last_number = 0
        self.steps = 0

    def at(self, time_ns: int, action: Callable[..., None], *args: Any) -> None:
        """Schedule `action(*args)` for the virtual time `time_ns`, which must not be in the past."""
        assert time_ns >= self.now_ns
        self._last_number += 1
        heappush(self._heap, (time_ns, self._last_number, action, args))

    def timer_at(self, time_ns: int, action: Callable[..., None], *args: Any) -> None:
        """Schedule `action(*args)` as a timer for the virtual time `time_ns`, which must not be in the past.

        A timer runs after the actions that `at` and `after` have scheduled for the same time.
        """
        assert time_ns >= self.now_ns
        self._last_number += 1
        heappush(self._heap, (time_ns, _TIMER_ORDER_OFFSET + self._last_number, action, args))

    def after(self, delay_ns: int, action: Callable[..., None], *args: Any) -> None:
        """Schedule `action(*args)` to run after `delay_ns`, which must not be negative."""
        assert delay_ns >= 0
        self._last_number += 1
        heappush(self._heap, (self.now_ns + delay_ns, self._last_number, action, args))

    def start_timeout(self, delay_ns: int, action: Callable[[], None]) -> ScheduledAction:
        """Schedule `action` like `after`, and return the entry to pass to `cancel`."""
        self.after(delay_ns, action)
        return ScheduledAction(self.now_ns + delay_ns, self._last_number, action, ())

    def repeat(self, scheduled: ScheduledAction, delay_ns: int) -> None:
        """Schedule the same call as `scheduled` again, `delay_ns` after its original time."""
        self.at(scheduled.time_ns + delay_ns, scheduled.action, *scheduled.args)

    def iter_pending(self) -> Iterator[ScheduledAction]:
        """Return an iterator over the pending actions, in no particular order."""
        return map(ScheduledAction._make, self._heap)

    def cancel(self, scheduled: ScheduledAction) -> None:
        """Remove a pending action. Raise `ValueError` if it isn't pending."""
        self._heap.remove((scheduled.time_ns, scheduled.number, scheduled.action, scheduled.args))
        heapify(self._heap)

    @property
    def next_ns(self) -> int | None:
        """The virtual time of the next action, or None if no action is pending."""
        if not self._heap:
            return None
        time_ns, _, _, _ = self._heap[0]
        return time_ns

    def step(self) -> bool:
        """Advance the virtual time to the next action, run it, and return True, or return False if there is none."""
        if not self._heap:
            return False
        self.steps += 1
        self.now_ns, _, action, args = heappop(self._heap)
        action(*args)
        return True
