"""Builds cascade links, which are the steps from a fault through its effects. They are unrelated to knet links.

The cards of the Timeline view can't serve as steps, because later events can change a card or add nodes to it. A
cascade link contains only the facts that are known when it occurs.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from dataclasses import replace
from heapq import heappop, heappush
from operator import attrgetter
from typing import NamedTuple

from totemviz.events.events import Event, EventId, Intervened
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.model.state.spans import PartKey, Span, SpanLog
from totemviz.model.steps.step import Moment, Step, StepKind
from totemviz.units import MS, SECOND

REPORT_TYPES = (Status, Intervened)
"""The event types from which cascade links are built."""

GRID_NS = 50 * MS
"""The time at which a lasting state becomes notable is rounded up to this interval, so that nodes can share a step."""

GATHER_NS = 500 * MS
"""Nodes that undergo the same change within this time after a cascade link are grouped into one additional step."""

WAVE_NS = 15 * SECOND
"""The time allowed for a state to spread to all affected nodes. HA rounds on different nodes can be 10 s apart."""

REPEAT_NS = 60 * SECOND
"""A state that keeps recurring within this time gets only one cascade link, until the next action."""

_WAVE_PARTS = (Part.NETWORK, Part.KNET, Part.TOKEN, Part.QDEVICE, Part.REPLICATION, Part.LOCK, Part.WATCHDOG, Part.HA)
"""The parts for which only the first affected nodes get a cascade link. Steps for later nodes would be redundant."""

_MAX_EXPANDED_EVENTS = 10_000
"""Above this number of events, it is faster to skip a recording's routine token visits than to expand them."""

_BY_MOMENT = attrgetter("moment")


class _PostponedLink(NamedTuple):
    due_ns: int
    span_id: EventId
    kind: StepKind


class Cascade:
    """The cascade links of one timeline. Call `read_until` before querying them.

    Attributes:
        timeline: The events, which can still grow.
        links: The cascade links so far, in order. New events with the same timestamp can extend the last one.
    """

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        self.links: list[Step] = []
        self._spans = SpanLog()
        self._event_count = 0
        self._postponed: list[_PostponedLink] = []
        self._shown: set[EventId] = set()
        """The spans whose start has been shown. Only these spans get a cascade link for their recovery."""
        self._first_link_ns: dict[tuple[State, StepKind], int] = {}
        """The start time of the latest group of cascade links for each change."""
        self._last_seen_ns: dict[tuple[State, PartKey | None], int] = {}

    # Queries

    def iter_after(self, moment: Moment) -> Iterator[Step]:
        """Iterate over the cascade links after a moment."""
        first = bisect_right(self.links, moment, key=_BY_MOMENT)
        return map(self.links.__getitem__, range(first, len(self.links)))

    def iter_before(self, moment: Moment) -> Iterator[Step]:
        """Iterate backward over the cascade links before a moment."""
        end = bisect_left(self.links, moment, key=_BY_MOMENT)
        return map(self.links.__getitem__, reversed(range(end)))

    def find_at(self, moment: Moment) -> Step | None:
        """Return the cascade link at a moment, or None."""
        link = next(self.iter_after(moment._replace(event_id=moment.event_id - 1)), None)
        return link if link and link.moment == moment else None

    def list_due_times_ns(self) -> list[int]:
        """Return the times at which postponed cascade links are due. There might be no event at those times."""
        return [link.due_ns for link in self._postponed]

    # Building the cascade

    def read_until(self, time_ns: int) -> None:
        """Build the cascade links up to a virtual time. The timeline must contain all events before that time."""
        end = self.timeline.position_at(time_ns) + 1
        if end > self._event_count:
            is_short = end - self._event_count <= _MAX_EXPANDED_EVENTS
            for event in self.timeline.iter_range(self._event_count, end, routine=is_short):
                if type(event.body) in REPORT_TYPES:
                    self._release_postponed(event.time_ns)
                    self._read_report(event)
            self._event_count = end
        self._release_postponed(time_ns)

    def _read_report(self, event: Event) -> None:
        body = event.body
        moment = Moment(event.time_ns, event.id)
        if not isinstance(body, Status):
            self._spans.apply(event)
            self._read_action(self._spans[event.id], moment)
            return
        previous = self._spans.get_current(event.node, body.part, body.name)
        self._spans.apply(event)
        if event.id in self._spans:
            self._read_change(previous and self._spans[previous.id], self._spans[event.id], moment)
        # If a report has no step of its own, as when a fenced node's daemons stop, include it in the previous step.
        if self.links and self.links[-1].moment == (event.time_ns, event.id - 1):
            self.links[-1] = replace(self.links[-1], moment=moment)

    def _read_action(self, action: Span, moment: Moment) -> None:
        self._first_link_ns.clear()
        self._last_seen_ns.clear()
        self._append(action, StepKind.ACTION, moment)

    def _read_change(self, previous: Span | None, span: Span, moment: Moment) -> None:
        if previous is not None and previous.end_id == span.id and previous.id in self._shown:
            if previous.state is span.state:  # Only the peers have changed.
                self._shown.add(span.id)
                self._attach_to_action(span, span.causes, moment)
                return
            if previous.has_recovered:
                self._add_end(previous, moment)
        if previous is not None and span.state is State.WRITE_FAILED:  # A failed write isn't a recovery.
            self._shown.discard(previous.id)
        if span.is_neutral:
            return
        if span.is_notable(moment.time_ns):
            self._add_start(span, moment)
        else:
            notable_ns = moment.time_ns + span.row.after - span.get_duration_ns(moment.time_ns)
            heappush(self._postponed, _PostponedLink(notable_ns + -notable_ns % GRID_NS, span.id, StepKind.BEGINS))

    def _release_postponed(self, now_ns: int) -> None:
        while self._postponed and self._postponed[0].due_ns <= now_ns:
            due_ns, span_id, kind = postponed = heappop(self._postponed)
            span = self._spans[span_id]
            if self._is_outdated(span, kind):
                continue
            moment = Moment(due_ns, self.timeline.position_at(due_ns - 1))
            if kind is StepKind.BEGINS:
                self._add_hidden_cause(span, moment)
            if not self._has_room(span, kind, moment):
                heappush(self._postponed, postponed._replace(due_ns=due_ns + 1))
            elif kind is StepKind.BEGINS:
                self._add_start(span, moment)
            else:
                self._add_change(span, kind, moment)

    def _is_outdated(self, span: Span, kind: StepKind) -> bool:
        """Return whether a postponed cascade link is no longer valid or has already been shown as a cause."""
        if kind is StepKind.ENDS:
            return self._spans.get_state(*span.key) is not State.OK
        return span.end_id is not None or span.id in self._shown

    def _add_start(self, span: Span, moment: Moment) -> None:
        restates_cause = not span.row.card or span.row.is_moment
        if restates_cause and self._attach_to_action(span, span.causes, moment):
            self._shown.add(span.id)
        elif self._is_repeat(span, moment.time_ns):
            self._last_seen_ns[_identify(span)] = moment.time_ns
        elif span.row.card or all(self._spans[cause].state is State.ACTION for cause in span.causes):
            if moment.event_id == span.id and moment.time_ns == span.start_ns:
                self._add_hidden_cause(span, moment._replace(event_id=span.id - 1))
            self._add_change(span, StepKind.BEGINS, moment)

    def _is_repeat(self, span: Span, now_ns: int) -> bool:
        last_ns = self._last_seen_ns.get(_identify(span))
        always_counts = span.status.part in (Part.HOST, Part.GUEST) or span.state is State.FILE_WRITTEN
        joins_link = self._first_link_ns.get((span.state, StepKind.BEGINS)) == now_ns
        return last_ns is not None and now_ns - last_ns < REPEAT_NS and not (always_counts or joins_link)

    def _add_end(self, span: Span, moment: Moment) -> None:
        if self._attach_to_action(span, span.ended_by, moment):
            return
        if span.row.end_text:
            self._add_change(span, StepKind.ENDS, moment)

    def _add_hidden_cause(self, effect: Span, moment: Moment) -> None:
        """Add a cascade link for a hidden cause just before its effect.

        A cause is hidden if it is too recent to be notable or if it keeps recurring.
        """
        if not effect.row.card or not self._shown.isdisjoint(effect.causes):
            return
        for cause in map(self._spans.__getitem__, effect.causes):
            if cause.row.card and cause.end_ns is None and self._has_room(cause, StepKind.BEGINS, moment):
                self._add_change(cause, StepKind.BEGINS, moment)

    def _add_change(self, span: Span, kind: StepKind, moment: Moment) -> None:
        """Add a cascade link for the start or end of a span, unless it repeats a recent step on other nodes."""
        age_ns = moment.time_ns - self._first_link_ns.get((span.state, kind), -WAVE_NS)
        is_follower = 0 < age_ns < WAVE_NS and not span.row.is_moment
        is_in_wave = is_follower and span.status.part in _WAVE_PARTS
        if is_follower and not is_in_wave and age_ns < GATHER_NS:
            heappush(self._postponed, _PostponedLink(moment.time_ns - age_ns + GATHER_NS, span.id, kind))
            return
        self._shown.add(span.id)
        self._last_seen_ns[_identify(span)] = moment.time_ns
        if not is_in_wave:
            self._shown.update(span.causes)  # Don't show a cause after its effect.
            self._first_link_ns[span.state, kind] = moment.time_ns
            self._append(span, kind, moment)

    def _attach_to_action(self, span: Span, reasons: tuple[EventId, ...], moment: Moment) -> bool:
        """Attach a span to the step of the action that has just caused it. Return whether the span was attached."""
        if not self.links:
            return False
        link = self.links[-1]
        is_new_action = link.kind is StepKind.ACTION and link.moment.time_ns == moment.time_ns
        if not is_new_action or link.spans[-1].id not in reasons:
            return False
        self.links[-1] = replace(link, moment=moment, effects=(*link.effects, span))
        return True

    def _has_room(self, span: Span, kind: StepKind, moment: Moment) -> bool:
        """Return whether a span can get a cascade link at a moment. Each moment can have only one cascade link."""
        return not self.links or self.links[-1].moment < moment or _can_share(self.links[-1], span, kind, moment)

    def _append(self, span: Span, kind: StepKind, moment: Moment) -> None:
        if self.links and _can_share(self.links[-1], span, kind, moment):
            link = self.links[-1]
            self.links[-1] = replace(link, moment=moment, spans=(*link.spans, span))
        else:
            self.links.append(Step(moment, kind, (span,)))


def _identify(span: Span) -> tuple[State, PartKey | None]:
    """Return a key that identifies repeats of a span. Lost packets count as repeats regardless of destination."""
    is_about_packet = span.row.is_moment and span.status.part in (Part.NETWORK, Part.TOKEN)
    return span.state, None if is_about_packet else span.key


def _can_share(link: Step, span: Span, kind: StepKind, moment: Moment) -> bool:
    """Return whether a change has the same kind, state, and time as an existing cascade link."""
    first = link.spans[0]
    if (link.moment.time_ns, link.kind, first.state) != (moment.time_ns, kind, span.state):
        return False
    return kind is not StepKind.ACTION or first.status.name == span.status.name
