"""Every kind of event has its sentence, and the headline tells the trouble first."""

from __future__ import annotations

from typing import get_args

import msgspec
import pytest

from tests.tui.synthetic import A, B, C, Story, domino, recording
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import span
from totemviz.narration.headline import headline
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster import ClusterView
from totemviz.totem import effects as totem
from totemviz.totem.effects import RingId
from totemviz.trace import events as ev
from totemviz.trace.events import BODY_BY_KIND, Event

MS = 1_000_000


def sample(kind: type) -> object:
    """An instance with small plain values in every field."""
    values: dict[str, object] = {}
    for field in msgspec.structs.fields(kind):
        text = str(field.type)
        if "RingId" in text:
            values[field.name] = totem.RingId(1, 9)
        elif "Level" in text:
            values[field.name] = totem.Level.NOTICE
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


@pytest.mark.parametrize("kind", sorted(BODY_BY_KIND))
def test_every_kind_has_a_sentence(kind):
    view = Cursor(domino().timeline)
    view.move_to(50)
    body = sample(BODY_BY_KIND[kind])
    text = sentence(Event(1, 0, B, 0, body), view.view)
    assert text
    assert not text.endswith(".")
    assert "\n" not in text
    assert "Struct" not in text and "=" not in text
    assert sentence(Event(1, 0, B, 0, body, inferred=True), view.view) == f"{text} (inferred)"


def at(mark: str) -> tuple[ClusterView, Story]:
    story = domino()
    cursor = Cursor(story.timeline)
    cursor.move_to(story.marks[mark])
    return cursor.view, story


def test_before_anything():
    assert headline(ClusterView()).startswith("Nothing has happened yet")


def test_measured_model_does_not_blame_the_token():
    view, story = at("flying")
    for body in (ev.FsyncStarted("pmxcfs", "config.db"), ev.ProcessBlocked(("pmxcfs",), "fsync of config.db")):
        view.apply(story.timeline[story.add(C, body)])
    assert "disk" not in headline(view)
    later_ns = view.time_ns + 50 * MS
    assert headline(view, later_ns).startswith("pmxcfs on C is waiting for its disk")
    assert "The token does not wait for it." in headline(view, later_ns)


def test_hole():
    view, story = at("held")
    story.add(B, totem.TokenReceived(story.ring, 9, 41, 38, 2, 0, 0, (), 38, 0))
    view.apply(story.timeline[story.last])
    assert headline(view) == "B has the token, which tells of seq 41; it has everything up to 38 only."
    story.add(B, totem.RetransmitChecked((), (), ((39, 2),), 17))
    view.apply(story.timeline[story.last])
    assert headline(view) == "B found a hole at 39: visit 2 of 5 before it asks."
    assert sentence(story.timeline[story.last], view) == "B misses 39 (visit 2 of 5 before it asks)"
    view, _ = at("flying")
    view.visit.passed = msgspec.structs.replace(view.visit.passed, rtr=(1,))
    assert headline(view) == "The token is on its way from A to B. The token asks for 1, which somebody missed."


def test_a_recorded_node_that_left_has_no_token():
    """The other one is alone then: its token never leaves it, so no capture tells when it comes."""
    view, ring = ClusterView(), RingId(A, 13)
    nodes = tuple(ev.NodeInfo(node, f"pve{node}") for node in (A, B))
    known = [
        (ev.WORLD, ev.RunStarted("recorded", "", nodes, {"token": 3000})),
        (B, totem.StateEntered("OPERATIONAL", -1, "", RingId(A, 9), (A, B), ())),
        (B, totem.TokenReceived(RingId(A, 9), 9, 11, 11, 0, 0, 0, (), ev.UNKNOWN, ev.UNKNOWN)),
        (A, totem.StateEntered("OPERATIONAL", -1, "", ring, (A,), ())),
        (A, totem.MembershipInstalled(ring, (A,), (), (B,), ())),
        (A, ev.HostLinkChanged(B, 0, "down", -1)),
    ]
    for number, (node, body) in enumerate(known):
        view.apply(Event(number, 0, node, -1, body, inferred=True))
    assert headline(view) == "pve2 said goodbye just now: somebody stopped it. No token is seen here now."
    assert view.nodes[A].token_deadline_ns == -1
    for seq in (17, 21):
        view.apply(Event(seq, 0, A, -1, totem.MembershipInstalled(RingId(A, seq), (A, B), (), (), ()), inferred=True))
    assert view.nodes[B].ring_id == RingId(A, 21), "who is known from others alone goes along with them"


def test_a_refused_write_says_why_wherever_the_cluster_is_in_parts():
    view, story = at("ring of two")
    view.nodes[C].blocked_since_ns = -1
    for nodeid, quorate in ((A, True), (B, True), (C, False)):
        view.nodes[nodeid].state, view.nodes[nodeid].quorate = "OPERATIONAL", quorate
    view.apply(story.timeline[story.add(C, ev.WriteFinished(1, -Errno.EACCES, 0))])
    told = "Write w1 on C fails with Permission denied (EACCES): C has no quorum: /etc/pve is read-only there."
    assert headline(view).startswith(told)


def test_gather_names_the_silent_and_the_time_left():
    view, story = at("ring of two")
    story.wait(3650 * MS)
    story.state(B, "GATHER", 2, "The token was lost in the OPERATIONAL state.", (1, 2, 3))
    view.apply(story.timeline[story.last])
    view.nodes[C].blocked_since_ns = -1
    assert headline(view) == (
        "B heard nothing of the token for 3.65 s and looks for members. A and C have 4.38 s left to answer."
    )


def test_popular_errors_are_never_told():
    """Aru says nothing of delivery or disks, and a lost token does not name a dead node."""
    for story in (domino(), recording()):
        cursor = Cursor(story.timeline)
        for index in range(len(story.timeline)):
            cursor.move_to(index)
            text = headline(cursor.view).lower() + sentence(story.timeline[index], cursor.view).lower()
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
    ],
)
def test_span(time_ns, text):
    assert span(time_ns) == text


@pytest.mark.parametrize(
    ("state", "told"),
    [
        ("COMMIT", "A and B have agreed on ring 1.13, C has agreed on ring 3.13: the commit token goes round twice."),
        (
            "RECOVERY",
            "A and B form ring 1.13, C forms ring 3.13: what some missed is sent again.",
        ),
    ],
)
def test_every_ring_that_forms_is_told_with_its_own_nodes(state, told):
    story = Story()
    story.boot()
    for ring, members in ((RingId(1, 0x13), (A, B)), (RingId(3, 0x13), (C,))):
        story.ring = ring
        for node in members:
            story.state(node, state, -1, "", members)
    cursor = Cursor(story.timeline)
    cursor.move_to(len(story.timeline) - 1)
    assert headline(cursor.view) == told
