"""Tests that every kind of event has a description."""

from enum import EnumType
from typing import get_args

import msgspec
import pytest

from tests.headlines import read_headline
from tests.views.synthetic import B, Story, domino
from totemviz.events.events import BODY_BY_KIND, WORLD, Event
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_duration
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.event_text import describe_event
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.pmxcfs.effects import PmxcfsExited
from totemviz.protocols.totem import effects as totem
from totemviz.session.export.transcript import TranscriptFilter, narrate_timeline
from totemviz.session.session import Session

MS = 1_000_000


def make_sample_body(kind: type) -> object:
    """Create an event body with a simple value in every field."""
    values: dict[str, object] = {}
    for field in msgspec.structs.fields(kind):
        text = str(field.type)
        if "RingId" in text:
            values[field.name] = totem.RingId(1, 9)
        elif "Level" in text:
            values[field.name] = totem.LogLevel.NOTICE
        elif isinstance(field.type, EnumType):
            values[field.name] = next(iter(field.type))
        elif choices := get_args(field.type) if "Literal" in text else ():
            values[field.name] = choices[0]
        elif "dict" in text:
            values[field.name] = {}
        elif "tuple" in text:
            values[field.name] = ()
        elif field.type is bool:
            values[field.name] = False
        elif field.type is str:
            values[field.name] = "word"
        elif field.type is bytes:
            values[field.name] = b""
        elif field.type is float:
            values[field.name] = 1.0
        else:
            values[field.name] = 1
    return kind(**values)


@pytest.mark.parametrize(
    ("signal", "expected"),
    [("", "pmxcfs on B exits"), ("SIGSEGV", "pmxcfs on B crashes (SIGSEGV)")],
)
def test_pmxcfs_exit_is_described(signal, expected):
    cursor = Cursor(domino().timeline)
    cursor.move_to(50)
    assert describe_event(Event(1, 0, B, 0, PmxcfsExited(signal)), cursor.state) == expected


@pytest.mark.parametrize("kind", sorted(BODY_BY_KIND))
def test_every_kind_has_a_description(kind):
    cursor = Cursor(domino().timeline)
    cursor.move_to(50)
    body = make_sample_body(BODY_BY_KIND[kind])
    text = describe_event(Event(1, 0, B, 0, body), cursor.state)
    assert text
    assert not text.endswith(".")
    assert "\n" not in text
    assert "Struct" not in text and "=" not in text
    assert describe_event(Event(1, 0, B, 0, body, inferred=True), cursor.state) == f"{text} (inferred)"


def get_state_at(mark: str) -> tuple[ClusterState, Story]:
    story = domino()
    cursor = Cursor(story.timeline)
    cursor.move_to(story.marks[mark])
    return cursor.state, story


def test_there_is_a_headline_before_the_first_event():
    assert read_headline(Session(Timeline()))


@pytest.mark.parametrize("count", [0, 1])
def test_unknown_queue_length_is_omitted(count: int):
    state, story = get_state_at("held")
    texts = {}
    for queued in (-1, 0, 1):
        story.add(B, totem.MessagesMulticast(42, count, queued))
        texts[queued] = describe_event(story.timeline[story.last], state)
    assert texts[-1] == texts[0] != texts[1]


@pytest.mark.parametrize(
    ("time_ns", "text"),
    [
        (160_000, "160 µs"),
        (4_200_000, "4.2 ms"),
        (685 * MS, "685 ms"),
        (3650 * MS, "3.65 s"),
        (1000 * MS - 1, "1 s"),
        (12_300 * MS, "12.3 s"),
        (3_112_000 * MS, "51 min 52 s"),
        (7_500_000 * MS, "2 h 5 min"),
        (1_190_800_000 * MS, "13 d 18 h"),
    ],
)
def test_format_duration(time_ns, text):
    assert format_duration(time_ns) == text


def test_status_names_its_subject_without_identifiers():
    state, _ = get_state_at("held")
    guest = Status(Part.GUEST, State.GUEST_DOWN, "vm:120")
    assert "VM 120:" in describe_event(Event(1, 0, WORLD, 0, guest), state)
    for reported in State:
        text = describe_event(Event(1, 0, B, 0, Status(Part.HA_DAEMON, reported)), state)
        assert " B" in text
        assert "_" not in text
        assert "{" not in text


def test_status_is_narrated_only_on_request():
    state, story = get_state_at("held")
    story.add(B, Status(Part.DISK, State.DISK_HUNG))
    text = describe_event(story.timeline[story.last], state)
    assert text not in "".join(narrate_timeline(story.timeline))
    assert text in "".join(narrate_timeline(story.timeline, TranscriptFilter(kinds=["status"])))
