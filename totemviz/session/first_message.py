"""Finds the position at which to start replaying a capture, which is just before a message is sent.

*Foreground* messages, such as a change to a file, are preferred to the *background* messages of an idle cluster.
"""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import NamedTuple

from totemviz.events.compact_token_runs import CompactTokenRun
from totemviz.events.events import DatagramDropped, DatagramSent, Event, is_sending_of
from totemviz.events.message_contents import BACKGROUND_PURPOSES, FOREGROUND_PURPOSES, ContentReader
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import CompressedTimeline, Timeline
from totemviz.model.steps.recorded_stages import MAX_VISIT_EVENTS
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import TokenPassed, TokenReceived

MAX_SEARCHED_MESSAGES = 2000
"""The maximum number of messages to search for foreground traffic. The limit lets a large capture open quickly."""


class _Multicast(NamedTuple):
    """The bytes of a multicast, and the event or `CompactTokenRun` that stores it."""

    item: Event | CompactTokenRun
    data: bytes

    def find_send_event(self) -> Event:
        events = self.item.expand() if isinstance(self.item, CompactTokenRun) else [self.item]
        return next(event for event in events if isinstance(event.body, DatagramSent) and event.body.data == self.data)


def find_start_of_traffic(timeline: CompressedTimeline) -> int:
    """Return the ID of the event before the first message that is sent on a known ring.

    Background messages count only if there are no others, and synchronization messages never count. If there are no
    messages, return the ID of the first token pass, or 0 if the token is never passed.
    """
    first_pass = next((event.id for event in timeline if isinstance(event.body, TokenPassed)), None)
    if first_pass is None:
        return 0
    background = None
    reader = ContentReader()
    for multicast in islice(_iter_multicasts(timeline, first_pass), MAX_SEARCHED_MESSAGES):
        message = wire.decode(multicast.data)
        assert isinstance(message, wire.Mcast)
        purposes = {content.purpose for content in reader.read(message)}
        if purposes & FOREGROUND_PURPOSES:
            return _find_start_of_visit(timeline, multicast.find_send_event())
        if background is None and purposes & BACKGROUND_PURPOSES:
            background = multicast.find_send_event()
    sent = _find_first_write(timeline) or background
    return first_pass if sent is None else _find_start_of_visit(timeline, sent)


def find_start_of_loss(timeline: Timeline, problem_id: int) -> int:
    """Return the ID of the event at which to start replaying the problem that the event `problem_id` reports.

    If the problem begins with a lost message, this is just before the message is sent. Otherwise, it is `problem_id`.
    """
    problem = timeline[problem_id]
    is_about_packets = isinstance(problem.body, Status) and problem.body.part in (Part.NETWORK, Part.TOKEN)
    if not is_about_packets:
        return problem_id
    for event in _iter_nearby_events(timeline, problem):
        if isinstance(event.body, DatagramDropped) and event.body.kind == "mcast":
            return _find_start_of_visit(timeline, timeline[event.body.sent])
    return problem_id


def _iter_nearby_events(timeline: Timeline, event: Event) -> Iterable[Event]:
    """Iterate over the events from shortly before `event` up to the last one with the same timestamp."""
    return timeline.iter_range(max(0, event.id - MAX_VISIT_EVENTS), timeline.position_at(event.time_ns) + 1)


def _find_first_write(timeline: Timeline) -> Event | None:
    """Return the event that sends the first reported write, or None. The whole recording is searched."""
    for item in timeline.iter_stored():
        if isinstance(item, Event) and isinstance(item.body, Status) and item.body.state is State.FILE_WRITTEN:
            sends = [event for event in _iter_nearby_events(timeline, item) if is_sending_of(event.body, "mcast")]
            return sends[-1] if sends else None
    return None


def _iter_multicasts(timeline: Timeline, first_id: int) -> Iterator[_Multicast]:
    """Yield each multicast that follows the event `first_id` or is in a `CompactTokenRun`."""
    for item in timeline.iter_stored():
        if isinstance(item, CompactTokenRun):
            yield from (_Multicast(item, data) for data in item.datagrams if wire.peek_type(data) == wire.MCAST)
        elif item.id > first_id and is_sending_of(item.body, "mcast"):
            yield _Multicast(item, item.body.data)


def _find_start_of_visit(timeline: Timeline, sent: Event) -> int:
    """Return the ID of the event just before the token visit that contains `sent`.

    If the visit wasn't captured, return the ID of the event just before `sent`.
    """
    earlier = timeline.iter_range(max(0, sent.id - MAX_VISIT_EVENTS), sent.id)
    token_events = [event for event in earlier if isinstance(event.body, TokenReceived | TokenPassed)]
    if token_events:
        latest = token_events[-1]
        is_in_visit = latest.node == sent.node and isinstance(latest.body, TokenReceived)
        if is_in_visit:
            return latest.id - 1
    return sent.id - 1
