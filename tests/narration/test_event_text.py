"""Tests that every kind of event has a description, and that the status line puts problems first."""

from __future__ import annotations

from typing import get_args

import msgspec
import pytest

from tests.tui.synthetic import A, B, C, Story, domino, recording
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_duration
from totemviz.narration.headline import render_headline
from totemviz.pmxcfs.effects import DfsmModeChanged, PmxcfsExited
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster import ClusterState
from totemviz.totem import effects as totem
from totemviz.totem.effects import RingId
from totemviz.trace import events as ev
from totemviz.trace.events import BODY_BY_KIND, Event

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


def test_headline_before_first_event():
    assert render_headline(ClusterState()).startswith("Nothing has happened yet")


def test_measured_model_does_not_blame_the_token():
    state, story = get_state_at("flying")
    for body in (ev.FsyncStarted("pmxcfs", "config.db"), ev.ProcessBlocked(("pmxcfs",), "fsync of config.db", "works")):
        state.apply(story.timeline[story.add(C, body)])
    assert "disk" not in render_headline(state)
    later_ns = state.time_ns + 50 * MS
    assert render_headline(state, later_ns).startswith("pmxcfs on C waits for the disk")
    assert "This doesn't stop the token" in render_headline(state, later_ns)


@pytest.mark.parametrize("count", [0, 1])
def test_unknown_queue_length_is_omitted(count: int):
    state, story = get_state_at("held")
    story.add(B, totem.MessagesMulticast(42, count, -1))
    assert "queued" not in describe_event(story.timeline[story.last], state)


def test_headline_describes_missing_message():
    state, story = get_state_at("held")
    story.add(B, totem.TokenReceived(story.ring, 9, 41, 38, 2, 0, 0, (), 38, 0))
    state.apply(story.timeline[story.last])
    assert render_headline(state) == (
        "B receives the token and sees that it is missing a message. "
        "The token's seq is 41, but B only has messages up to 38."
    )
    story.add(B, totem.RetransmitChecked((), (), ((39, 2),), 17))
    state.apply(story.timeline[story.last])
    assert render_headline(state) == (
        "B is missing message 39 but doesn't request it yet. "
        "The message might just be late, so B requests it only after 5 token visits (2 so far)."
    )
    assert (
        describe_event(story.timeline[story.last], state)
        == "B is missing 39 (visit 2 of 5 before it requests a retransmit)"
    )
    state, _ = get_state_at("flying")
    state.visit.passed = msgspec.structs.replace(state.visit.passed, rtr=(1,))
    assert render_headline(state) == (
        "The token is on its way from A to B. The token carries a retransmit request for message 1."
    )


def test_a_recorded_node_that_left_has_no_token():
    """The remaining node is alone, so its token never appears in a capture."""
    state, ring = ClusterState(), RingId(A, 13)
    nodes = tuple(ev.NodeInfo(node, f"pve{node}") for node in (A, B))
    events = [
        (ev.WORLD, ev.RunStarted("recorded", "", nodes, {"token": 3000})),
        (B, totem.StateEntered("OPERATIONAL", -1, "", RingId(A, 9), (A, B), ())),
        (B, totem.TokenReceived(RingId(A, 9), 9, 11, 11, 0, 0, 0, (), ev.UNKNOWN, ev.UNKNOWN)),
        (A, totem.StateEntered("OPERATIONAL", -1, "", ring, (A,), ())),
        (A, totem.MembershipInstalled(ring, (A,), (), (B,), ())),
        (A, ev.HostLinkChanged(B, 0, "down", -1)),
    ]
    for number, (node, body) in enumerate(events):
        state.apply(Event(number, 0, node, -1, body))
    assert render_headline(state) == (
        "pve2 left the membership cleanly just now. The last membership logged so far has 1 node: pve1."
    )
    assert state.nodes[A].token_deadline_ns == -1
    for seq in (17, 21):
        state.apply(Event(seq, 0, A, -1, totem.MembershipInstalled(RingId(A, seq), (A, B), (), (), ())))
    assert state.nodes[B].ring_id == RingId(A, 21), "who is known from others alone goes along with them"


def test_rejected_write_is_explained_during_partition():
    state, story = get_state_at("ring of two")
    state.nodes[C].blocked_since_ns = -1
    for nodeid, quorate in ((A, True), (B, True), (C, False)):
        state.nodes[nodeid].state, state.nodes[nodeid].quorate = "OPERATIONAL", quorate
    state.apply(story.timeline[story.add(C, ev.WriteFinished(1, -Errno.EACCES, 0))])
    failure = "The write to 100.conf on C failed: Permission denied (EACCES)."
    assert render_headline(state).startswith(f"{failure} C has no quorum, so /etc/pve is read-only")


def test_gather_headline_names_silent_nodes_and_time_left():
    state, story = get_state_at("ring of two")
    story.wait(3650 * MS)
    story.state(B, "GATHER", 2, "The token was lost in the OPERATIONAL state.", (1, 2, 3))
    state.apply(story.timeline[story.last])
    state.nodes[C].blocked_since_ns = -1
    assert render_headline(state).startswith(
        "Gather: B hasn't seen the token for 3.65 s and starts forming a new membership."
    )
    assert render_headline(state, state.time_ns + 380 * MS) == (
        "Gather: B waits for matching join messages from A and C. "
        "If the consensus timeout expires in 4 s, B will exclude A and C."
    )


def test_common_misconceptions_are_not_repeated():
    """The aru says nothing about delivery or durability."""
    for story in (domino(), recording()):
        cursor = Cursor(story.timeline)
        for index in range(len(story.timeline)):
            cursor.move_to(index)
            text = render_headline(cursor.state).lower() + describe_event(story.timeline[index], cursor.state).lower()
            assert not ("aru" in text and "durable" in text)
            assert "everybody has delivered" not in text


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


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ("COMMIT", "Commit: B accepts a new membership of A and B."),
        (
            "RECOVERY",
            "Recovery: B checks whether any member is missing old messages.",
        ),
    ],
)
def test_headline_describes_the_node_that_entered_a_phase(state, expected):
    story = Story()
    story.boot()
    for ring, members in ((RingId(3, 0x13), (C,)), (RingId(1, 0x13), (A, B))):
        story.ring = ring
        for node in members:
            story.state(node, "GATHER", 2, "", members)
            story.state(node, state, -1, "", members)
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert render_headline(cursor.state).startswith(expected)


def test_simulated_pmxcfs_fails_because_of_a_failed_write() -> None:
    story = Story()
    story.boot()
    story.add(2, DfsmModeChanged("dcdb", "ERROR"))
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert describe_event(story.timeline[len(story.timeline) - 1], cursor.state).endswith("failed write to config.db")
