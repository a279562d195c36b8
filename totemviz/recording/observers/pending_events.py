"""Events of a recording that haven't been assigned an ID yet.

What a node did often follows from a packet that it sent later, but belongs before that packet in the timeline. Events
are therefore created in any order, each positioned next to its packet, and get their IDs once all earlier events are
known.
"""

from __future__ import annotations

from bisect import bisect_left
from operator import attrgetter

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace.compact_token_runs import CompactTokenRun
from totemviz.trace.events import (
    NO_CAUSE,
    Body,
    CaptureGap,
    DatagramReceived,
    Event,
    HostLinkChanged,
    NodeAdded,
    NodeSilent,
    PmxcfsGroupChanged,
    ProcessBlocked,
    ProcessStarted,
    QdeviceVoted,
    RunStarted,
    TimeoutsChanged,
)
from totemviz.trace.timeline import CompressedTimeline

_NOTABLE_TYPES = frozenset(
    {RunStarted, NodeAdded, ProcessStarted, ProcessBlocked, MembershipInstalled, NodeSilent, CaptureGap}
    | {QuorumChanged, QdeviceVoted, HostLinkChanged, StateEntered, TimeoutsChanged, DaemonExited, PmxcfsGroupChanged}
)
"""The types of the events that can be notable. `_is_notable` decides for each event of these types."""

_POSITIONS_PER_PACKET = 32  # Half come before the packet, and half after it.


class PendingEvent:
    """An inferred or captured event that isn't in the timeline yet. Create one with `PendingEventBuffer.add`.

    Attributes:
        time_ns: The Unix time of the event.
        position: A sort key that orders events with the same time.
        node: The node ID, or `WORLD`.
        body: What happened.
        inferred: True if the capture implies the event but doesn't show it.
        cause: The earlier event that triggered this one, or None.
        event_id: The ID in the timeline, or `NO_CAUSE` until the event has been flushed.
    """

    __slots__ = (
        "_count_after",
        "_count_before",
        "body",
        "cause",
        "event_id",
        "inferred",
        "node",
        "position",
        "time_ns",
    )

    def __init__(self, time_ns: int, position: int, node: int, body: Body | CompactTokenRun, inferred: bool) -> None:
        self.time_ns = time_ns
        self.position = position
        self.node = node
        self.body = body
        self.inferred = inferred
        self.cause: PendingEvent | None = None
        self.event_id = NO_CAUSE
        self._count_before = 0
        self._count_after = 0

    def set_cause(self, cause: PendingEvent | None) -> None:
        """Set the event that triggered this one, unless `cause` is None or doesn't come before this event.

        Clock differences between captures can put a cause after its effect.
        """
        if cause is not None and (cause.time_ns, cause.position) < (self.time_ns, self.position):
            self.cause = cause


class PendingEventBuffer:
    """A buffer that collects a capture's events in any order (`add`), and appends them to a timeline sorted (`flush`).

    Args:
        timeline: The timeline that `flush` appends to.
        epoch_ns: The Unix time of time 0 in the timeline.

    Attributes:
        notable_events: The flushed events that the daemons would have logged.
        epoch_ns: The Unix time of time 0 in the timeline. Pending events use Unix time.
    """

    def __init__(self, timeline: CompressedTimeline, epoch_ns: int) -> None:
        self.notable_events: list[Event] = []
        self._timeline = timeline
        self.epoch_ns = epoch_ns
        self._events: list[PendingEvent] = []
        self._position = 0

    def add(
        self,
        time_ns: int,
        node: int,
        body: Body | CompactTokenRun,
        cause: PendingEvent | None = None,
        inferred: bool = False,
    ) -> PendingEvent:
        """Buffer an event and return it, so that it can serve as a cause or as the anchor of other events.

        Args:
            time_ns: The Unix time of the event.
            node: The node ID, or `WORLD`.
            body: What happened.
            cause: The event that triggered this one. It is ignored unless it comes earlier.
            inferred: True if the capture implies the event but doesn't show it.
        """
        self._position += _POSITIONS_PER_PACKET
        return self._store(PendingEvent(time_ns, self._position, node, body, inferred), cause)

    def add_before(
        self, anchor: PendingEvent, node: int, body: Body, cause: PendingEvent | None = None
    ) -> PendingEvent:
        """Buffer and return an inferred event that has the same time as `anchor` and comes directly before it.

        `node` is a node ID, and `cause` is the event that triggered the new one. Several events before the same anchor
        keep the order in which they were added.
        """
        anchor._count_before += 1
        position = anchor.position - _POSITIONS_PER_PACKET // 2 + anchor._count_before
        return self._store(PendingEvent(anchor.time_ns, position, node, body, inferred=True), cause)

    def add_after(self, anchor: PendingEvent, node: int, body: Body, cause: PendingEvent | None = None) -> PendingEvent:
        """Buffer and return an inferred event that has the same time as `anchor` and comes directly after it.

        `node` is a node ID, and `cause` is the event that triggered the new one. Several events after the same anchor
        keep the order in which they were added.
        """
        anchor._count_after += 1
        return self._store(
            PendingEvent(anchor.time_ns, anchor.position + anchor._count_after, node, body, inferred=True), cause
        )

    def _store(self, event: PendingEvent, cause: PendingEvent | None) -> PendingEvent:
        event.set_cause(cause)
        self._events.append(event)
        return event

    def flush(self, until_ns: int | None = None) -> None:
        """Move the events before the Unix time `until_ns` (None for all) to the timeline, in order.

        Afterward, don't add events that are earlier than `until_ns`.
        """
        self._events.sort(key=attrgetter("time_ns", "position"))
        end = len(self._events)
        if until_ns is not None:
            end = bisect_left(self._events, until_ns, key=attrgetter("time_ns"))
        timeline, epoch_ns = self._timeline, self.epoch_ns
        for event in self._events[:end]:
            cause = NO_CAUSE if event.cause is None else event.cause.event_id
            body = event.body
            if isinstance(body, CompactTokenRun):
                event.event_id = timeline.append_token_run(body)
                continue
            if isinstance(body, DatagramReceived):
                body = DatagramReceived(body.source, cause, body.kind)
            event.event_id = timeline.append(event.time_ns - epoch_ns, event.node, cause, body, event.inferred)
            if type(body) in _NOTABLE_TYPES and _is_notable(body):
                self.notable_events.append(timeline[event.event_id])
            event.cause = None  # Otherwise, each event would keep its entire chain of causes in memory.
        del self._events[:end]


def _is_notable(body: Body) -> bool:
    """Return whether a daemon would log an event of one of the `_NOTABLE_TYPES` without debug logging."""
    if isinstance(body, HostLinkChanged):
        return body.change in ("down", "up")
    if isinstance(body, StateEntered):
        return body.reason in (GatherReason.TOKEN_LOST_OPERATIONAL, GatherReason.FAILED_TO_RECEIVE)
    return True
