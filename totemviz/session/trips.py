"""Tracks the time and the token laps that pass between steps, so that the description of a step can mention them."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import NamedTuple

from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Moment, Step


class _Trip(NamedTuple):
    duration_ns: int
    laps: int


class Trips:
    """Records the duration and the lap count of each *trip*, which is a forward move to a step.

    Nothing is recorded for a step that was reached in another way. `list_members` returns the nodes whose laps count,
    because each side of a partition has a token.
    """

    def __init__(self, list_members: Callable[[], Iterable[int]]) -> None:
        self._list_members = list_members
        self._start_ns = 0
        self._visits: Counter[int] = Counter()
        self._interrupted_at: Moment | None = None
        self._finished: dict[tuple[Moment, frozenset[Layer]], _Trip] = {}

    def depart(self, moment: Moment) -> None:
        """Begin a trip, or continue the one that was interrupted at this moment."""
        if moment != self._interrupted_at:
            self._start_ns = moment.time_ns
            self._visits.clear()

    def interrupt(self, moment: Moment) -> None:
        """Note that a move has stopped before it reached a step."""
        self._interrupted_at = moment

    def cancel(self) -> None:
        """Discard the interrupted trip. Call this when the user performs an action between two steps."""
        self._interrupted_at = None

    def count_visit(self, nodeid: int) -> None:
        """Count the arrival of the token at a node."""
        self._visits[nodeid] += 1

    def finish(self, moment: Moment, layers: frozenset[Layer]) -> None:
        """Record the completed trip to the step at `moment`. The steps depend on the visible `layers`."""
        self._interrupted_at = None
        if moment.time_ns > self._start_ns:
            visits = max((self._visits[nodeid] for nodeid in self._list_members()), default=0)
            laps = max(0, visits - 1)  # Each lap is bounded by two visits to the same node.
            self._finished[moment, layers] = _Trip(moment.time_ns - self._start_ns, laps)

    def annotate(self, step: Step, layers: frozenset[Layer]) -> Step:
        """Return `step` with `waited_ns` and `skipped_laps` filled in, if a trip to it was recorded."""
        trip = self._finished.get((step.moment, layers))
        if trip is None:
            return step
        laps = trip.laps if Layer.STAGES in layers else 0  # Laps matter only if the token visits are shown in detail.
        return replace(step, waited_ns=trip.duration_ns, skipped_laps=laps)
