"""The types and helpers that the checks in `ring_sentences.py` and `write_sentences.py` share."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, NamedTuple

from tests.oracle.actual import Actual
from tests.oracle.sample import Sample
from totemviz.totem.effects import TotemTimer
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

Nodes = list[Actual]

_UNITS_NS = {"ns": 1, "µs": 1000, "ms": MS, "s": SECOND, "min": 60 * SECOND, "h": 3600 * SECOND}


class Span(NamedTuple):
    """A duration in a sentence, and the value of its last digit."""

    value_ns: float
    precision_ns: float

    @classmethod
    def parse(cls, text: str) -> Span:
        parts = re.findall(r"([\d.]+) (\w+)", text.replace(",", ""))
        digits, unit = parts[-1]
        precision_ns = _UNITS_NS[unit] / 10 ** len(digits.partition(".")[2])
        return cls(sum(float(number) * _UNITS_NS[unit] for number, unit in parts), precision_ns)

    def matches(self, actual_ns: int, tolerance_ns: int = 2 * MS) -> bool:
        return abs(self.value_ns - actual_ns) <= self.precision_ns + tolerance_ns


def each(is_true: Callable[[Actual], object]) -> Callable[..., bool]:
    """Return a check that something is true of each node in the first group of a pattern."""
    return lambda _, named, *__: all(map(is_true, named))


def find_last_event(sample: Sample, node: Actual, *kinds: type) -> ev.Event:
    return next(event for event in reversed(sample.list_events(*kinds)) if event.node == node.nodeid)


def measure_timer_ns(node: Actual, timer: TotemTimer) -> int | None:
    """Return the time until one of corosync's timers expires, or None if it isn't running."""
    deadline_ns = node.host.processes.timers.get_deadline_ns("corosync", timer)
    return None if deadline_ns is None else deadline_ns - node.world.now_ns


def expires_in(node: Actual, timer: TotemTimer, left: Span) -> bool:
    """Return whether a timer expires after `left`. A blocked corosync might be about to set it."""
    left_ns = measure_timer_ns(node, timer)
    return node.is_blocked("corosync") or (left_ns is not None and left.matches(left_ns))


def find_statement(sample: Sample, kind: type) -> Any:
    """Return the headline's statement of a type, for a sentence that doesn't name its subject."""
    return next(statement for statement in sample.statements if isinstance(statement, kind))
