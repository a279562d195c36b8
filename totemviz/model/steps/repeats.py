"""Leaves out the steps of trouble that recurs, after one step has said so."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from totemviz.events.state_table import Severity
from totemviz.events.status import Part
from totemviz.model.state.spans import Span
from totemviz.model.steps.step import Step, StepKind

MAX_ORDINARY_COUNT = 3
"""How often a problem can occur before it counts as recurring, unless an erratic fault is known to be active."""

_PARTS_THAT_ALWAYS_COUNT = (Part.HOST, Part.GUEST)
_PACKET_PARTS = (Part.NETWORK, Part.TOKEN)


class Repeats:
    """The problems that have occurred since the last action or quiet period.

    Attributes:
        is_recurring: Whether a step has said that a problem keeps recurring.
    """

    def __init__(self) -> None:
        self.is_recurring = False
        self._counts: Counter[object] = Counter()
        self._unresolved: set[object] = set()
        """The instantaneous problems since the last recovery. Until the next one, their repeats add nothing."""

    def filter(self, step: Step) -> Step | None:
        """Count a cascade step. Return the step to show for it, or None if it is only a repeat."""
        first = step.spans[0]
        keys = set(map(_identify, step.spans))
        if step.kind is StepKind.ENDS or first.row.severity is Severity.INFO:
            self._unresolved.clear()
        elif first.row.is_moment and first.status.part not in _PARTS_THAT_ALWAYS_COUNT:
            if keys <= self._unresolved:
                return None
            self._unresolved |= keys
        if step.kind is StepKind.ENDS:
            return step
        is_hidden = self.hides(step.spans)
        self._counts.update(keys)
        if is_hidden:
            return None
        count = min(self._counts[key] for key in keys)
        is_ordinary = count <= (1 if step.can_recur else MAX_ORDINARY_COUNT)
        if is_ordinary or first.row.severity is Severity.INFO or first.status.part in _PARTS_THAT_ALWAYS_COUNT:
            return None if first.row.matters_if_recurring else step
        self.is_recurring = True
        return replace(step, kind=StepKind.RECURS)

    def hides(self, spans: Sequence[Span]) -> bool:
        """Return whether the start of these spans is a repeat that comes after trouble was said to recur."""
        if not self.is_recurring or spans[0].status.part in _PARTS_THAT_ALWAYS_COUNT:
            return False
        return all(self._counts[_identify(span)] for span in spans)


def _identify(span: Span) -> object:
    """Return a key that is the same for the repeats of a span. For a packet, the node doesn't matter."""
    is_about_packet = span.row.is_moment and span.status.part in _PACKET_PARTS
    return span.state, None if is_about_packet else span.key
