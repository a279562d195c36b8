"""Helpers that inspect the timeline of a recording."""

from collections import Counter
from collections.abc import Iterable

from totemviz.events.events import DatagramReceived, DatagramSent, Event
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import (
    MembershipInstalled,
    MessagesMulticast,
    RetransmitChecked,
    TokenPassed,
    TokenReceived,
)
from totemviz.recording.capture_loader import Recording


def collect_spans(events: Iterable[Event]) -> list[Span]:
    log = SpanLog()
    for event in events:
        log.apply(event)
    return list(log)


def find_membership_events(recording: Recording, node: int) -> list[Event]:
    return [event for event in recording.timeline if isinstance(event.body, MembershipInstalled) and event.node == node]


def list_memberships(recording: Recording, node: int) -> list[tuple[str, tuple[int, ...]]]:
    return [
        (membership.ring_id, membership.members)
        for membership in recording.summary.memberships
        if membership.node == node
    ]


def check_timeline(recording: Recording) -> None:
    timeline = recording.timeline
    new_by_cause: Counter[int] = Counter()
    last_ns = 0
    for number, event in enumerate(timeline):
        assert event.id == number
        assert event.cause < number
        assert event.time_ns >= last_ns
        last_ns = event.time_ns
        body = event.body
        if isinstance(body, DatagramSent):
            assert wire.decode(body.data).encode() == body.data
            new_by_cause[event.cause] += 1
        elif not isinstance(body, DatagramReceived):
            assert event.inferred
    for event in timeline:
        body = event.body
        if isinstance(body, MessagesMulticast):
            # The token's message count must equal the number of multicasts during the visit.
            assert new_by_cause[event.cause] == body.count
            assert not body.count or isinstance(timeline[event.id - 1].body, DatagramSent)
            checked = timeline[event.cause]
            received = timeline[checked.cause]
            assert isinstance(checked.body, RetransmitChecked)
            assert isinstance(received.body, TokenReceived)
            assert new_by_cause[received.id] == len(checked.body.resent)
        elif isinstance(body, TokenPassed) and event.cause >= 0:
            received = timeline[timeline[timeline[event.cause].cause].cause].body
            assert body.token_seq == received.token_seq + 1
