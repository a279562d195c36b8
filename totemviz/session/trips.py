"""Remembers what the cursor has passed on its way to each step, so that the headline can say so."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Moment, Step


class Trips:
    """The time and the laps between steps. A step that was never reached by a forward move has neither."""

    def __init__(self) -> None:
        self._start_ns = 0
        self._visits: Counter[int] = Counter()
        self._interrupted_at: Moment | None = None
        self._finished: dict[tuple[Moment, frozenset[Layer]], tuple[int, int]] = {}

    def depart(self, moment: Moment) -> None:
        """Begin a trip, or continue the one that was interrupted at this moment."""
        if moment != self._interrupted_at:
            self._start_ns = moment.time_ns
            self._visits.clear()

    def interrupt(self, moment: Moment) -> None:
        """Note that a move has stopped before it reached a step."""
        self._interrupted_at = moment

    def cancel(self) -> None:
        """Forget the interrupted trip, because the user has acted on the way."""
        self._interrupted_at = None

    def count_visit(self, nodeid: int) -> None:
        """Count the arrival of the token at a node."""
        self._visits[nodeid] += 1

    def finish(self, moment: Moment, layers: frozenset[Layer]) -> None:
        """Remember the trip to a step of the picture with these layers."""
        self._interrupted_at = None
        if moment.time_ns > self._start_ns:
            laps = max(self._visits.values(), default=1) - 1
            self._finished[moment, layers] = moment.time_ns - self._start_ns, laps

    def annotate(self, step: Step, layers: frozenset[Layer]) -> Step:
        """Return a step with its `waited_ns` and `skipped_laps`."""
        trip = self._finished.get((step.moment, layers))
        if trip is None:
            return step
        waited_ns, laps = trip
        return replace(step, waited_ns=waited_ns, skipped_laps=laps if Layer.STAGES in layers else 0)
