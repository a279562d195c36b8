"""How a problem differs in a rerun without one of the user's actions.

The table of possible causes finds a path from an action to a problem, but it can't tell whether another action was
needed too. A simulation can answer that by running again. `session/runs/reruns.py` does the reruns.
"""

from dataclasses import dataclass
from typing import NamedTuple

from totemviz.formatting import format_duration, format_seconds
from totemviz.model.analysis.history import History
from totemviz.model.narration.status_text import fill_wording
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.units import SECOND

LOOKAHEAD_NS = 90 * SECOND
"""How long a rerun waits for a problem after its original time. This includes a full watchdog countdown."""

MARGIN_NS = (ROUND_S + 1) * SECOND
"""The largest shift that is ignored, because any action can move an event to another round of an HA daemon."""


class ActionEffect(NamedTuple):
    """Whether an action `matters` according to a rerun without it, and a sentence that says so."""

    matters: bool
    text: str


@dataclass(frozen=True)
class Problem:
    """A `span` from a run's `history`, as of the virtual time `now_ns`. Its state must have a label (`row.tile`)."""

    history: History
    span: Span
    now_ns: int

    @property
    def end_ns(self) -> int:
        """The time up to which the problem is known to have lasted."""
        return min(self.span.end_ns or self.now_ns, self.now_ns)

    @property
    def check_times_ns(self) -> list[int]:
        """The virtual times at which to call `compare`. A rerun can end as soon as it has the same outcome."""
        return [max(self.end_ns, self.span.start_ns + wait_ns) for wait_ns in (MARGIN_NS, LOOKAHEAD_NS)]

    def compare(self, rerun: History) -> ActionEffect | None:
        """Compare this problem with a rerun without one action, or return None if that allows no conclusion."""
        earlier = [span for span in self._list_occurrences(self.history) if span.id < self.span.id]
        earliest_end_ns = self._find_earliest_end_ns(earlier)
        occurrences = self._list_occurrences(rerun)
        for occurrence in occurrences:
            end_ns = occurrence.end_ns or rerun.end_ns
            if end_ns >= earliest_end_ns:
                return self._compare_occurrence(occurrence, rerun.end_ns)
        has_occurred_sooner = len(occurrences) > len(earlier)
        if has_occurred_sooner or self._has_substitute(rerun):
            return None
        verb = "recur" if occurrences else "occur"
        return self._describe_difference(f"doesn't {verb} in a rerun up to {format_seconds(rerun.end_ns)}")

    def _find_earliest_end_ns(self, earlier: list[Span]) -> int:
        """Return the earliest time at which an occurrence in the rerun can end and still count as this problem.

        The occurrence can end slightly before this problem began, but it must outlast the `earlier` occurrences.
        """
        earliest_ns = self.span.start_ns - MARGIN_NS
        for span in earlier:
            earlier_end_ns = span.end_ns or 0
            earliest_ns = max(earliest_ns, earlier_end_ns + 1)
        return min(earliest_ns, self.span.start_ns)

    def _list_occurrences(self, history: History) -> list[Span]:
        same_state = select_spans(history.spans, self.span.state)
        return [span for span in same_state if span.subject == self.span.subject and span.is_notable(history.end_ns)]

    def _has_substitute(self, rerun: History) -> bool:
        """Return whether the component ends in an equally serious state, such as `separated` instead of `removed`."""
        final_span = rerun.spans.get_current(*self.span.key)
        return final_span is not None and final_span.row.severity is self.span.row.severity

    def _compare_occurrence(self, other: Span, now_ns: int) -> ActionEffect:
        delay_ns = other.start_ns - self.span.start_ns
        if delay_ns > MARGIN_NS:
            return self._describe_difference(f"occurs {format_seconds(delay_ns)} later")
        own_ns = self.span.get_duration_ns(self.now_ns)
        other_ns = other.get_duration_ns(now_ns)
        # Each of the two HA daemons can shift the end by one round. A short problem only needs to shrink by a third.
        tolerance_ns = min(2 * MARGIN_NS, own_ns // 3)
        if other.has_recovered and other_ns < own_ns - tolerance_ns:
            return self._describe_difference(f"lasts only {format_duration(other_ns)}")
        return ActionEffect(matters=False, text=f"“{self._label}” occurs even without this action.")

    def _describe_difference(self, predicate: str) -> ActionEffect:
        return ActionEffect(matters=True, text=f"Without this action, “{self._label}” {predicate}.")

    @property
    def _label(self) -> str:
        wording = " ".join(self.span.row.tile or ())
        return fill_wording(wording, [self.span], self.history.format_nodes, self.now_ns, duration="")
