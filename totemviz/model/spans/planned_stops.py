"""Decides how much of a requested stop, such as a reboot, is worth reporting.

A span of a recording is *planned* if it is such a stop, or a normal effect of one.
"""

from collections.abc import Sequence
from itertools import filterfalse

from totemviz.events.events import EventId
from totemviz.events.status import State
from totemviz.model.spans.causes import list_ancestors
from totemviz.model.spans.periods import collect_roots, is_ordinary_use, select_spans
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.units import SECOND

_STOPS = (State.PMXCFS_DOWN, State.COROSYNC_DOWN, State.SHUTTING_DOWN)
"""The kinds of stops, from the narrowest to the broadest."""

_MIN_QUORUM_LOSS_NS = 30 * SECOND
"""A shorter loss of quorum might only show that the nodes didn't all stop at the same moment."""


def condense_stops(log: SpanLog, spans: Sequence[Span], now_ns: int) -> list[Span]:
    """Return the notable `spans` without the planned ones that would distract from what mattered.

    The result has one span per node for each stop. It keeps any lasting loss of quorum, and the effects that led to an
    unplanned problem. If nothing else went wrong, it keeps the effects of each stop from which the cluster recovered.
    """
    if not any(span.status.is_requested for span in spans):
        return list(spans)
    quorum_losses = select_spans(spans, State.NO_QUORUM)
    lasting_losses = [loss for loss in quorum_losses if _is_lasting(loss, now_ns)]
    kept_ids = _collect_whole_stop_ids(spans) | {loss.id for loss in lasting_losses}
    if problems := [span for span in spans if span.is_unplanned_problem]:
        kept_ids.update(ancestor.id for problem in problems for ancestor in list_ancestors(log, problem))
    elif effect_ids := _collect_effect_ids(spans, lasting_losses):
        kept_ids |= effect_ids
        spans = list(filterfalse(is_ordinary_use, spans))
    return [span for span in spans if not span.is_planned or span.id in kept_ids]


def _is_lasting(loss: Span, now_ns: int) -> bool:
    """Return whether a loss of quorum is long, or is the last thing that the node's log says about its quorum."""
    is_final = not loss.is_inferred and loss.next_state in (None, State.UNKNOWN)
    return is_final or loss.get_duration_ns(now_ns) >= _MIN_QUORUM_LOSS_NS


def _collect_whole_stop_ids(spans: Sequence[Span]) -> set[EventId]:
    """Return the IDs of the requested stops that aren't part of a broader stop."""
    stops = [span for span in spans if span.status.is_requested]
    whole_ids = {stop.id for stop in stops}
    ongoing: list[Span] = []
    for stop in sorted(stops, key=lambda stop: stop.start_ns):
        ongoing = [earlier for earlier in ongoing if not earlier.has_ended(stop.start_ns)]
        whole_ids -= {earlier.id for earlier in ongoing if _includes(stop, earlier)}
        if any(_includes(earlier, stop) for earlier in ongoing):
            whole_ids.discard(stop.id)
        ongoing.append(stop)
    return whole_ids


def _collect_effect_ids(spans: Sequence[Span], lasting_losses: Sequence[Span]) -> set[EventId]:
    """Return the IDs of the effects of the stops that the cluster recovered from, or that led to `lasting_losses`."""
    effects = [span for span in spans if span.is_planned and not span.status.is_requested]
    recovered = [effect for effect in effects if effect.row.tile and effect.has_recovered]
    root_ids = collect_roots([*recovered, *lasting_losses])
    return {effect.id for effect in effects if root_ids.intersection(effect.roots)}


def select_broadest(stops: Sequence[Span]) -> list[Span]:
    """Return the spans of the broadest kind among `stops`, which must not be empty."""
    broadest = max((stop.state for stop in stops), key=_STOPS.index)
    return [stop for stop in stops if stop.state is broadest]


def _includes(stop: Span, other: Span) -> bool:
    """Return whether `other` is only a part of `stop`, as the stop of corosync is a part of a reboot."""
    if stop.node != other.node or _STOPS.index(stop.state) <= _STOPS.index(other.state):
        return False
    return not stop.has_ended(other.start_ns) and not other.has_ended(stop.start_ns)
