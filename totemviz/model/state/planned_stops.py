"""Decides how much of a requested stop, such as a reboot, is worth reporting.

A span of a recording is *planned* if it is such a stop, or a normal effect of one. See `Span.is_planned`.
"""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.events.events import WORLD
from totemviz.events.status import State
from totemviz.model.state.causes import list_ancestors
from totemviz.model.state.periods import collect_nodes, collect_roots, is_ordinary_use
from totemviz.model.state.spans import Span, SpanLog
from totemviz.units import SECOND

_STOPS = (State.PMXCFS_DOWN, State.COROSYNC_DOWN, State.SHUTTING_DOWN)
"""The kinds of stops, from the narrowest to the broadest."""

_MIN_EFFECT_NS = 10 * SECOND
"""An effect that is shorter than this only shows that the nodes didn't all stop at the same moment."""


def condense_stops(log: SpanLog, spans: Sequence[Span], now_ns: int) -> list[Span]:
    """Return the notable `spans` without the planned ones that would distract from what mattered.

    Each stop remains as one span for each node, and its effects remain if they led to an unplanned problem. If there is
    no such problem, a stop that had a lasting effect keeps all its effects.
    """
    stops = [span for span in spans if span.status.is_requested]
    if not stops:
        return list(spans)
    kept_ids = {stop.id for stop in stops if not any(_includes(other, stop) for other in stops)}
    effects = [span for span in spans if span.is_planned and not span.status.is_requested]
    if problems := [span for span in spans if span.is_unplanned_problem]:
        kept_ids.update(ancestor.id for problem in problems for ancestor in list_ancestors(log, problem))
    elif root_ids := collect_roots(_select_lasting(effects, stops, now_ns)):
        kept_ids.update(effect.id for effect in effects if root_ids.intersection(effect.roots))
        spans = [span for span in spans if not is_ordinary_use(span)]
    return [span for span in spans if not span.is_planned or span.id in kept_ids]


def _select_lasting(effects: Sequence[Span], stops: Sequence[Span], now_ns: int) -> list[Span]:
    """Return the effects that lasted while the cluster was in use, unlike those of a shutdown of all nodes."""
    stopped_nodes = {WORLD, *collect_nodes(stops)}
    long_effects = (span for span in effects if span.row.tile and span.get_duration_ns(now_ns) >= _MIN_EFFECT_NS)
    return [effect for effect in long_effects if effect.has_recovered or effect.node not in stopped_nodes]


def select_broadest(spans: Sequence[Span]) -> list[Span]:
    """Return the requested stops of the broadest kind among `spans`, which must contain at least one stop."""
    stops = [span for span in spans if span.status.is_requested]
    broadest = max((stop.state for stop in stops), key=_STOPS.index)
    return [stop for stop in stops if stop.state is broadest]


def _includes(stop: Span, other: Span) -> bool:
    """Return whether `other` is only a part of `stop`, as the stop of corosync is a part of a reboot."""
    if stop.node != other.node or _STOPS.index(stop.state) <= _STOPS.index(other.state):
        return False
    return not stop.has_ended(other.start_ns) and not other.has_ended(stop.start_ns)
