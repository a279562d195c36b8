"""Events of a recording before they have their numbers.

What a node did follows from what it sent *later*, but belongs *before* it on the timeline. So events are drafted in
any order, each in its place next to the datagram it belongs to, and numbered when all before them is known.
"""

from __future__ import annotations

from bisect import bisect_left
from operator import attrgetter

from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.totem.states import Gather
from totemviz.trace.events import (
    NO_CAUSE,
    Body,
    DatagramReceived,
    Event,
    HostLinkChanged,
    NodeSilent,
    NotRecorded,
    ProcessStarted,
    RunStarted,
)
from totemviz.trace.timeline import PackedTimeline
from totemviz.trace.token_runs import Turns

_NEWS = (RunStarted, ProcessStarted, MembershipInstalled, NodeSilent, NotRecorded)

_ROOM = 32  # places around a datagram: half before, half after


class Draft:
    """An event to be. Ordered by time, then by place."""

    __slots__ = ("_after", "_before", "body", "cause", "inferred", "node", "number", "place", "time_ns")

    def __init__(self, time_ns: int, place: int, node: int, body: Body | Turns, inferred: bool) -> None:
        self.time_ns = time_ns
        self.place = place
        self.node = node
        self.body = body
        self.inferred = inferred
        self.cause: Draft | None = None
        self.number = NO_CAUSE
        self._before = 0
        self._after = 0

    def blame(self, cause: Draft | None) -> None:
        """Name the cause, unless the clocks of two captures put the effect first."""
        if cause is not None and (cause.time_ns, cause.place) < (self.time_ns, self.place):
            self.cause = cause


class Drafts:
    """The drafts of a recording that are not written yet; ``news`` are those that are, and that the daemons would log.

    Times in the timeline are relative to ``epoch_ns``.
    """

    def __init__(self, timeline: PackedTimeline, epoch_ns: int) -> None:
        self.news: list[Event] = []
        self._timeline = timeline
        self.epoch_ns = epoch_ns
        self._drafts: list[Draft] = []
        self._place = 0

    def add(
        self, time_ns: int, node: int, body: Body | Turns, cause: Draft | None = None, inferred: bool = False
    ) -> Draft:
        """An event seen in the capture, with room for what is inferred from it."""
        self._place += _ROOM
        return self._keep(Draft(time_ns, self._place, node, body, inferred), cause)

    def before(self, main: Draft, node: int, body: Body, cause: Draft | None = None) -> Draft:
        """An inferred event right before ``main``, after what was put there earlier."""
        main._before += 1
        place = main.place - _ROOM // 2 + main._before
        return self._keep(Draft(main.time_ns, place, node, body, inferred=True), cause)

    def after(self, main: Draft, node: int, body: Body, cause: Draft | None = None) -> Draft:
        """An inferred event right after ``main`` and what was put there earlier."""
        main._after += 1
        return self._keep(Draft(main.time_ns, main.place + main._after, node, body, inferred=True), cause)

    def _keep(self, draft: Draft, cause: Draft | None) -> Draft:
        draft.blame(cause)
        self._drafts.append(draft)
        return draft

    def write(self, until_ns: int | None = None) -> None:
        """Number the drafts in order and append them to the timeline: all, or those before a moment.

        Nothing may be drafted before that moment any more.
        """
        self._drafts.sort(key=attrgetter("time_ns", "place"))
        end = len(self._drafts)
        if until_ns is not None:
            end = bisect_left(self._drafts, until_ns, key=attrgetter("time_ns"))
        timeline, epoch_ns = self._timeline, self.epoch_ns
        for draft in self._drafts[:end]:
            cause = NO_CAUSE if draft.cause is None else draft.cause.number
            body = draft.body
            if isinstance(body, Turns):
                draft.number = timeline.turn(body)
                continue
            if isinstance(body, DatagramReceived):
                body = DatagramReceived(body.source, cause, body.kind)
            draft.number = timeline.append(draft.time_ns - epoch_ns, draft.node, cause, body, draft.inferred)
            if isinstance(body, _NEWS) or (isinstance(body, HostLinkChanged | StateEntered) and _is_trouble(body)):
                self.news.append(timeline[draft.number])
            draft.cause = None  # or each would keep all before it
        del self._drafts[:end]


def _is_trouble(body: HostLinkChanged | StateEntered) -> bool:
    """Whether a link went down or up, or the token was lost."""
    if isinstance(body, HostLinkChanged):
        return body.change in ("down", "up")
    return body.reason == Gather.TOKEN_LOST_OPERATIONAL
