"""Events of a capture that haven't been assigned an ID yet.

A node's action is often inferred from a later packet, but must precede that packet in the timeline. Events
are therefore created in any order, each positioned next to its packet, and get their IDs once all earlier events are
known. An anchor is the event of the packet next to which another event is placed.
"""

from bisect import bisect_left
from operator import attrgetter

import msgspec

from totemviz.events.compact_token_runs import CompactTokenRun
from totemviz.events.events import NO_CAUSE, Body, DatagramDropped, DatagramReceived
from totemviz.events.timeline import CompressedTimeline
from totemviz.recording.rules import Rule
from totemviz.recording.statuses import StatusWriter

_POSITIONS_PER_SIDE = 16  # This many positions are reserved on each side of an anchor.
_POSITIONS_PER_PACKET = 2 * _POSITIONS_PER_SIDE


class PendingEvent(msgspec.Struct, gc=False):
    """An event that isn't in the timeline yet. Create one with `PendingEventBuffer.add`.

    Attributes:
        time_ns: The Unix time of the event.
        position: A sort key that orders events with the same time.
        node: The node ID, or `WORLD`.
        body: What happened.
        rule: The rule by which the event was inferred, or None if the capture shows it.
        cause: The earlier event that triggered this one, or None.
        event_id: The ID in the timeline, or `NO_CAUSE` until the event has been flushed.
        count_before: The number of events that were placed directly before this one.
        count_after: The number of events that were placed directly after this one.
    """

    time_ns: int
    position: int
    node: int
    body: Body | CompactTokenRun
    rule: Rule | None = None
    cause: PendingEvent | None = None
    event_id: int = NO_CAUSE
    count_before: int = 0
    count_after: int = 0

    def set_cause(self, cause: PendingEvent | None) -> None:
        """Set the event that triggered this one, unless `cause` is None or doesn't come before this event.

        Clock differences between captures can put a cause after its effect.
        """
        if cause is not None and (cause.time_ns, cause.position) < (self.time_ns, self.position):
            self.cause = cause


class PendingEventBuffer:
    """A buffer that collects events in any order (`add`), and appends them to a new timeline sorted (`flush`).

    Attributes:
        epoch_ns: The Unix time of time 0 in the timeline. Pending events use Unix time.
        timeline: The flushed events.
        writer: The writer that adds the status reports to `timeline`.
        is_outline: Whether `timeline` may omit the events that can't change a status, such as packets and token visits.
    """

    def __init__(self, epoch_ns: int, *, is_outline: bool = False) -> None:
        self.is_outline = is_outline
        self.epoch_ns = epoch_ns
        self.timeline = CompressedTimeline()
        self.writer = StatusWriter(self.timeline)
        self._events: list[PendingEvent] = []
        self._last_position = 0

    def add(
        self,
        time_ns: int,
        node: int,
        body: Body | CompactTokenRun,
        cause: PendingEvent | None = None,
        rule: Rule | None = None,
    ) -> PendingEvent:
        """Buffer an event with these attributes and return it, so that it can be a cause or an anchor."""
        self._last_position += _POSITIONS_PER_PACKET
        return self._store(PendingEvent(time_ns, self._last_position, node, body, rule), cause)

    def add_before(self, anchor: PendingEvent, body: Body, cause: PendingEvent | None = None) -> PendingEvent:
        """Buffer and return a step of the Totem protocol that comes directly before `anchor`, on the same node.

        Several events before the same anchor keep the order in which they were added.
        """
        anchor.count_before += 1
        position = anchor.position - _POSITIONS_PER_SIDE + anchor.count_before
        return self._store(PendingEvent(anchor.time_ns, position, anchor.node, body, Rule.RING), cause)

    def add_after(self, anchor: PendingEvent, body: Body, cause: PendingEvent | None = None) -> PendingEvent:
        """Buffer and return a step of the Totem protocol that comes directly after `anchor`, on the same node.

        Several events after the same anchor keep the order in which they were added.
        """
        anchor.count_after += 1
        position = anchor.position + anchor.count_after
        return self._store(PendingEvent(anchor.time_ns, position, anchor.node, body, Rule.RING), cause)

    def _store(self, event: PendingEvent, cause: PendingEvent | None) -> PendingEvent:
        if not self.is_outline:
            event.set_cause(cause)
        self._events.append(event)
        return event

    def flush(self, until_ns: int) -> None:
        """Move the events before a Unix time to the timeline, in order. Afterward, don't add any earlier events."""
        self._events.sort(key=attrgetter("time_ns", "position"))
        due_count = bisect_left(self._events, until_ns, key=attrgetter("time_ns"))
        due = self._events[:due_count]
        if self.is_outline:  # The last event marks the end of the timeline.
            due[:-1] = [event for event in due[:-1] if type(event.body) in self.writer.notable_types]
        for event in due:
            body = event.body
            if isinstance(body, CompactTokenRun):
                event.event_id = self.timeline.append_token_run(body)
                continue
            cause_id = NO_CAUSE if event.cause is None else event.cause.event_id
            # The ID of the `DatagramSent` event isn't known until this point.
            if isinstance(body, DatagramReceived):
                body = DatagramReceived(body.source, cause_id, body.kind)
            elif isinstance(body, DatagramDropped):
                body = msgspec.structs.replace(body, sent=cause_id)
            time_ns = event.time_ns - self.epoch_ns
            is_inferred = event.rule is not None
            event.event_id = self.writer.append(time_ns, event.node, cause_id, body, is_inferred, event.rule)
            event.cause = None  # Otherwise, each event would keep its entire chain of causes in memory.
        del self._events[:due_count]
