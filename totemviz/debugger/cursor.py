"""The cursor: a place in a timeline and the view there. Stepping back is moving the cursor.

Copies of the view are kept on the way, so going anywhere costs little: every ``COARSE_EVENTS`` for the whole timeline,
and every ``FINE_EVENTS`` in the stretch the cursor is in, where people step back and forth.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from totemviz.debugger.conditions import Condition
from totemviz.debugger.delivery_index import Deliveries
from totemviz.debugger.idle import is_idle
from totemviz.state.cluster import ClusterView
from totemviz.totem import effects as totem
from totemviz.totem.states import GATHER, OPERATIONAL, RECOVERY, Gather
from totemviz.trace.events import Event
from totemviz.trace.timeline import Timeline

COARSE_EVENTS = 20_000
FINE_EVENTS = 1_000


class Step(StrEnum):
    """The units a person steps by. ``DELIVERED``: to everybody; ``EVENTFUL``: the end of the idle rounds."""

    EVENT = "event"
    STAGE = "stage"
    HOP = "hop"
    ROTATION = "rotation"
    DELIVERED = "delivered"
    MEMBERSHIP = "membership"
    EVENTFUL = "eventful"


STAGE_TYPES = (totem.TokenReceived, totem.RetransmitChecked, totem.MessagesMulticast, totem.TokenPassed)
"""The observations that end the four stages of a token visit, in order."""

OWN_REASONS = (Gather.CONSENSUS_TIMEOUT, Gather.TOKEN_LOST_OPERATIONAL)
"""Why the first node looks for members; the others do because it does."""


class Cursor:
    """Position in a timeline: the id of the last event applied, -1 before the first."""

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        self.view = ClusterView()
        self._kept = {0: ClusterView()}
        """Views on the way, by how many events they include."""
        self._deliveries = Deliveries()

    def forked(self, timeline: Timeline, position: int) -> Cursor:
        """A cursor at ``position`` of a timeline that is the same as this one's up to there."""
        twin = Cursor(timeline)
        twin._kept = {done: view for done, view in self._kept.items() if done <= position + 1}
        twin.move_to(position)
        return twin

    @property
    def position(self) -> int:
        """Id of the event the view includes last, -1 for none."""
        return self.view.event_id

    @property
    def event(self) -> Event | None:
        return self.view.last

    @property
    def at_end(self) -> bool:
        """Whether nothing lies ahead in the timeline as it is now."""
        return self.position == len(self.timeline) - 1

    def move_to(self, position: int) -> None:
        """Go to an event; positions outside the timeline are clamped to its ends."""
        here = self.view.event_id
        position = max(-1, min(position, len(self.timeline) - 1))
        if position == here:
            return
        if position == here + 1 and (position + 1) % FINE_EVENTS:  # mostly it is the next event, and no copy is due
            self.view.apply(self.timeline[position])
            return
        stretch = (position + 1) // COARSE_EVENTS
        if (here + 1) // COARSE_EVENTS != stretch:
            self._kept = {done: view for done, view in self._kept.items() if done % COARSE_EVENTS == 0}
        nearest = max(done for done in self._kept if done <= position + 1)
        if position < here or nearest > here + 1:
            self.view = self._kept[nearest].copy()
        for event in self.timeline.between(self.position + 1, position + 1):
            self.view.apply(event)
            done = event.id + 1
            is_near = done // COARSE_EVENTS == stretch or done % COARSE_EVENTS == 0
            if done % FINE_EVENTS == 0 and is_near and done not in self._kept:
                self._kept[done] = self.view.copy()

    def find(self, step: Step, *, backward: bool = False) -> int | None:
        """Id of the event where the next (or previous) such step ends; None if the timeline holds none."""
        return self.find_event(self.predicate(step, backward=backward), backward=backward)

    def find_event(self, wanted: Callable[[Event], bool], *, backward: bool = False) -> int | None:
        """Id of the nearest event after (or before) the cursor that is ``wanted``; None if there is none."""
        ahead = range(self.position + 1, len(self.timeline))
        indices = range(self.position - 1, -1, -1) if backward else ahead
        return next((index for index in indices if wanted(self.timeline[index])), None)

    def seek(self, condition: Condition) -> int | None:
        """Go on to where this is true: after an event, or before the next one if it only takes time.

        Returns the first event there; None if there is none.
        """
        while not self.at_end:
            event: Event = self.timeline[self.position + 1]
            if condition.timed and condition.holds(self.view, None, event.time_ns):
                return event.id
            self.move_to(event.id)
            if condition.holds(self.view, event, event.time_ns):
                return event.id
        return None

    def seek_time(self, time_ns: int) -> None:
        """Go to the last event not later than ``time_ns``."""
        self.move_to(self.timeline.position_at(time_ns))

    def predicate(self, step: Step, *, backward: bool = False) -> Callable[[Event], bool]:
        """Whether an event ends such a step that begins here; to be asked of all events from here on, in their order.

        A rotation ends at the node it began at, or with a new ring.
        """
        if step is Step.DELIVERED:
            return self._is_delivered
        if step not in _MAKING:
            return _ENDS[step]
        visit = self.view.visit
        node = visit.node if visit is not None and step is Step.ROTATION else None
        recovering = {nodeid for nodeid, known in self.view.nodes.items() if known.state == RECOVERY}
        begin = OPERATIONAL if backward else RECOVERY  # who goes back meets the end of it first

        def ends(event: Event) -> bool:
            body = event.body
            if isinstance(body, totem.StateEntered):
                (recovering.add if body.state == begin else recovering.discard)(event.node)
            if isinstance(body, totem.StateEntered | totem.MembershipInstalled):
                return _MAKING[step](event)
            if not _ENDS[step](event) or node not in (None, event.node):
                return False
            return event.node not in recovering or (isinstance(body, totem.MessagesMulticast) and body.count > 0)

        if backward and self.event is not None:
            ends(self.event)
        return ends

    def _is_delivered(self, event: Event) -> bool:
        if not isinstance(event.body, totem.PacketDelivered):
            return False
        self._deliveries.sync(self.timeline, len(self.timeline))
        return self._deliveries.includes(event.id)


def _is_news(event: Event) -> bool:
    """Whether a node that makes a new ring comes to another phase; of the last one the ring is the news."""
    return getattr(event.body, "state", "") != OPERATIONAL


def _begins_phase(event: Event) -> bool:
    """Whether it is the first to do so: who missed the token, then the new ring's representative."""
    body = event.body
    if isinstance(body, totem.StateEntered) and body.state == GATHER:
        return body.reason in OWN_REASONS
    ring_id = getattr(body, "ring_id", None)
    return _is_news(event) and ring_id is not None and ring_id.rep == event.node


def _is_ring(event: Event) -> bool:
    return isinstance(event.body, totem.MembershipInstalled) and _begins_phase(event)


_MAKING = {Step.STAGE: _is_news, Step.HOP: _begins_phase, Step.ROTATION: _is_ring}
"""Which events end a step while a new ring is made: each node's phases, each phase, the new ring.

The visits of its token meanwhile are no steps, but where they send old messages again.
"""

_ENDS: dict[Step, Callable[[Event], bool]] = {
    Step.EVENT: lambda event: True,
    Step.STAGE: lambda event: isinstance(event.body, STAGE_TYPES),
    Step.HOP: lambda event: isinstance(event.body, totem.TokenReceived),
    Step.ROTATION: lambda event: isinstance(event.body, totem.TokenReceived),
    Step.MEMBERSHIP: lambda event: isinstance(event.body, totem.MembershipInstalled),
    Step.EVENTFUL: lambda event: not is_idle(event),
}
