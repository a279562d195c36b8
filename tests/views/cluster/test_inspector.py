"""The inspector shows the packet that the headline is about, explains it, and leaves the picture intact."""

import re
from itertools import product

import pytest
from rich.cells import cell_len

from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views.cluster import situations
from tests.views.cluster.inspecting import get_context, inspect, lose_a_message, step_to
from tests.views.cluster.situations import at, render, simulate
from totemviz.events import events as ev
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.model.narration.packet_fields import FIELDS, get_field
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem import wire
from totemviz.session.actions import apply_actions_job, show_actions
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.tui.pages.details.packet_page import PacketPage, dissect_packet, find_packet
from totemviz.views.cluster.inspector.picture import Inspector, place_inspector
from totemviz.views.cluster.rack.layout import lay_out_rack
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene

RING = PICTURE_LAYERS[Picture.RING]
RACK = PICTURE_LAYERS[Picture.RACK]
A, B, C, D = 1, 2, 3, 4


def isolate(nodeid: int, nodes: int) -> Stepper:
    return Stepper(simulate(3, do.CutLinks(at=at(3), nodes=(nodeid,)), nodes=nodes))


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 19), (120, 33)], ids=["80", "120"])
def test_pictures_of_a_loss_and_its_recovery(size, snapshot):
    stepper = lose_a_message(do.CutPower(at=at(3.0006), node=C), nodes=5)
    headlines = "multicasts", "doesn't request", "lowers aru", "excludes", "^Commit", "resends old"
    pictures = [render(get_context(step_to(stepper, headline)), size, RING) for headline in headlines]
    assert "\n".join(pictures) == snapshot(extension_class=TextSnapshot)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(36, 19), (64, 33)])
def test_a_lost_message_is_explained_at_each_stage(size):
    stepper = lose_a_message()
    assert "requests it in 4 laps" in inspect(step_to(stepper, "doesn't request it yet"), size=size)
    seq = stepper.session.cursor.state.visit.received.seq
    text = inspect(step_to(stepper, "lowers aru"), size=size)
    assert f"aru {seq} → {seq - 1}" in text and "aru_addr – → B" in text and f"B lacks message {seq}" in text
    assert "retrans_flg" not in text
    assert f"rtr – → {seq}" in inspect(step_to(stepper, "retransmit list"), size=size)
    text = inspect(step_to(stepper, "resends message"), size=size)
    assert f"rtr {seq} → –" in text and f"message {seq} resent by C" in text and "on its way B" in text


def test_a_dropped_resend_is_missing_immediately():
    stepper = step_to(lose_a_message(), "resends message")
    sent_id = stepper.session.cursor.state.nodes[C].message_packet_id
    drop = do.DropPacket(sent_event=sent_id, target=B, kind="mcast")
    show_actions(stepper, run_job(apply_actions_job(stepper.session, [drop])))
    assert "missing B" in inspect(stepper) and "on its way" not in inspect(stepper)
    assert "missing B" in inspect(step_to(stepper, "was lost"))


def test_the_packet_page_has_the_message_and_then_the_outgoing_token():
    stepper = step_to(lose_a_message(), "multicasts")
    message = wire.decode(find_packet(get_context(stepper)).body.data)
    assert f"message {message.seq} from C" in inspect(stepper)
    context = get_context(step_to(stepper, "passes it"))
    token = wire.decode(find_packet(context).body.data)
    assert (token.nodeid, token.target, token.seq, token.aru) == (C, A, message.seq, message.seq)
    page = "\n".join("".join(text for text, _ in line) for line in PacketPage().list_lines(context, 80))
    assert f"ring {token.ring_id}" in page and f"ring {token.ring_id}" in inspect(stepper)
    assert re.search(f"aru +{token.aru} +{get_field('orf_token', 'aru').meaning}", page)
    assert max(map(len, page.splitlines())) <= 80


@pytest.mark.slow
def test_each_event_of_a_gather_phase_shows_the_node_of_its_headline():
    stepper = step_to(isolate(D, nodes=4), "token timed out")
    stepper.session.advance(at(3.8))
    stepper = Stepper(stepper.session, size=StepSize.EVENT)
    stepper.session.advance(
        min(node.consensus_deadline_ns for node in stepper.session.cursor.state.nodes.values())
        - stepper.session.cursor_time_ns
        - 1
    )
    text = inspect(step_to(stepper, "D excludes A, B and C"))
    assert text.splitlines()[0].endswith(" D") and "failed A B C ·" in text


def test_after_a_partition_the_panels_name_their_ring_and_follow_the_selected_node():
    stepper = step_to(isolate(C, nodes=3), "^Commit: A and B")
    assert "skipped" not in " ".join(stepper.headline), "these are the laps of C's ring"
    assert re.match(r"◆ commit token B → A ring 1\.\w+\nin the ring of A and B", inspect(stepper))
    assert inspect(stepper, selected=A) == inspect(stepper)
    assert re.match(r"◆ token .* C ring 3\.\w+\nin the ring of C\n", inspect(stepper, selected=C))
    assert find_packet(get_context(stepper, C)).body.source == C
    assert "B's view" in render(get_context(stepper, is_open=False), (100, 25), RING)
    assert re.search("◆ token .* C", render(get_context(stepper, C, is_open=False), (100, 25), RING))


def test_a_recorded_recovery_shows_what_was_captured_so_far():
    stepper = Stepper(find_recording("recovery").open_session())
    assert "failed pve1 · ·" in inspect(step_to(stepper, "excludes pve1"))
    assert "commit token, not seen yet" in inspect(step_to(stepper, "^Commit"))
    assert "pve2 1.9 45 45 1\npve3 1.9 44 44 0" in inspect(step_to(stepper, "^Recovery"))
    text = inspect(step_to(stepper, "has resent a write"), size=(36, 19))
    assert "payload old 45" in text and "has it pve2\n" in text
    assert "pve2 1.9 45 45 1\npve3 1.9 44 44 0" in text


@pytest.mark.slow
def test_a_step_without_a_packet_shows_no_fields():
    assert not re.search("seq|aru|proc", inspect(step_to(isolate(C, nodes=3), "no quorum")))


@pytest.mark.slow
@pytest.mark.parametrize("situation", ["write", "hung-disk", "lost-write"])
@pytest.mark.parametrize("size", [(80, 19), (100, 25), (120, 33), (160, 43)])
def test_the_rack_keeps_its_boxes(situation, size):
    scene = build_scene(get_context(Stepper(situations.get_context(situation).session, RACK)), RACK)
    picture, _ = place_inspector(scene, *size)
    assert lay_out_rack(scene, picture.width, picture.height).omitted == lay_out_rack(scene, *size).omitted


@pytest.mark.slow
@pytest.mark.parametrize(
    "situation",
    mark_all_but(["join", "retransmit"], ["idle", "join", "recovery", "five-split", "retransmit"], pytest.mark.nightly),
)
def test_picture_fits_any_size_and_shows_the_nodes_and_the_packet_if_it_has_room(situation):
    context = get_context(Stepper(situations.get_context(situation).session))
    for layers in RING, RACK:
        scene = build_scene(context, layers)
        heading = Inspector(scene, 64, 33).draw().get_text(0).split()[:2]  # Such as "◆ token"
        for width, height in product((1, 12, 45, 72, 116, 200), (1, 6, 13, 20, 58)):
            canvas = draw_scene(scene, width, height, flat=True)
            lines = [canvas.get_text(y) for y in range(canvas.height)]
            assert list(map(cell_len, lines)) == [width] * height
            if width >= 116 and height >= 20:
                assert situations.find_named_nodes(scene, canvas) == scene.nodes.keys(), (width, height)
                _, region = place_inspector(scene, width, height)
                assert lines[region.y][region.x :].split()[:2] == heading != [], (width, height)


@pytest.mark.slow
def test_every_field_on_the_wire_has_a_meaning_that_fits():
    session = simulate(
        12, do.DropMessage(at=at(3)), do.SendMessage(at=at(3.1), node=A), do.CutPower(at=at(3.5), node=C)
    )
    packets = {
        (event.body.kind, len(event.body.data)): event.body
        for event in session.timeline
        if isinstance(event.body, ev.DatagramSent)
    }
    used = {field.documentation for sent in packets.values() for field in dissect_packet(sent.data)}
    documented = {field for table in FIELDS.values() for field in table.values()}
    assert documented - used == {FIELDS["mcast"]["payload"]}
    assert all(len(field.meaning) <= 30 for field in documented)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["one-write", "packet-loss"])
def test_a_recording_shows_the_message_of_the_headline(name):
    stepper = Stepper(find_recording(name).open_session())
    for _ in range(2 if name == "packet-loss" else 1):
        step_to(stepper, pattern := r"(?:now delivered|now has) message (\d+)")
        seq = int(re.search(pattern, stepper.headline[0])[1])
        assert f"● message {seq} " in inspect(stepper)
        assert wire.decode(find_packet(get_context(stepper)).body.data).seq == seq


@pytest.mark.slow
def test_a_step_shows_how_the_node_that_missed_a_message_releases_the_aru():
    stepper = step_to(step_to(lose_a_message(), "which it had missed"), "clears aru_addr")
    seq = stepper.session.cursor.state.visit.received.seq
    assert f"aru {seq - 1} → {seq}" in inspect(stepper) and "aru_addr B → –" in inspect(stepper)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(36, 19), (64, 33)])
def test_packed_messages_are_explained(size):
    stepper = Stepper(simulate(3, *(do.SendMessage(at=at(3.0001), node=C, number=number) for number in (1, 2))))
    assert "2 messages are packed into 1" in inspect(step_to(step_to(stepper, "multicasts"), "passes it"), size=size)


@pytest.mark.slow
def test_a_step_without_a_packet_shows_the_token_of_the_selected_side():
    stepper = step_to(isolate(C, nodes=3), "no quorum")
    assert "select one of its nodes" in inspect(stepper)
    assert re.match(r"◆ token .* C ring 3\.\w+\nin the ring of C\n", inspect(stepper, selected=C))
