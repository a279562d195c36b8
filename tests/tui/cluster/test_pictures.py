"""Snapshots of the Cluster view, and properties that hold at every size.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

from __future__ import annotations

import re
from functools import cache
from itertools import product

import pytest
from rich.cells import cell_len

from tests.tui.cluster.situations import (
    CUT,
    SITUATIONS,
    at,
    render,
    seek,
    simulate,
    start_write,
    write_in_large_cluster,
)
from tests.tui.snapshots import TextSnapshot
from totemviz.narration.glossary import GLOSSARY
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.layout import lay_out_cards
from totemviz.tui.views.cluster.revealable_layers import SHOW_NAMES, resolve_layers
from totemviz.tui.views.cluster.scene import TokenMotion
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene

LARGE, SMALL, PHONE, LESSON = (120, 26), (80, 20), (45, 30), (80, 14)


@cache
def get_context(situation: str) -> RenderContext:
    session = SITUATIONS[situation]()
    return RenderContext(session, session.cursor_time_ns)


@pytest.mark.parametrize(
    ("situation", "size", "show"),
    [
        *((situation, LARGE, "all") for situation in SITUATIONS),
        *((situation, SMALL, "all") for situation in ("write", "hung-disk", "partition", "five-nodes", "qdevice")),
        *((situation, (120, 34), "all") for situation in ("two-writes", "lost-write", "configurations")),
        *((situation, SMALL, "all") for situation in ("two-writes", "lost-write", "order-differs")),
        ("hung-disk", PHONE, "all"),
        ("write-returned", PHONE, "writes"),
        ("hung-disk", (200, 46), "all"),
        ("idle", LESSON, "ring"),
        ("write", LESSON, "visit"),
        ("request", LESSON, "order"),
        ("write-returned", LESSON, "writes"),
        ("partition", LESSON, "states"),
    ],
    ids=lambda value: "x".join(map(str, value)) if isinstance(value, tuple) else value,
)
def test_picture(situation, size, show, snapshot):
    picture = render(get_context(situation), size, resolve_layers([show]))
    assert picture == snapshot(extension_class=TextSnapshot)


@pytest.mark.parametrize("situation", SITUATIONS)
def test_any_size_and_layer_can_be_drawn_and_explained(situation):
    for name in SHOW_NAMES[len(situation) % 3 :: 3]:
        scene = build_scene(get_context(situation), resolve_layers([name]))
        for width, height in product((0, 9, 30, 61, 130), (0, 3, 11, 40)):
            canvas = draw_scene(scene, width, height, selected=1, flat=width == 61)
            assert all(cell_len(canvas.get_text(y)) == width for y in range(height))
            assert {hotspot.term for hotspot in canvas.hotspots} - {""} <= GLOSSARY.keys()


@pytest.mark.parametrize(
    "situation", ["idle", "write", "two-writes", "write-returned", "write-durable", "window", "qdevice"]
)
def test_nothing_is_red_in_a_healthy_cluster(situation):
    scene = build_scene(get_context(situation))
    captions = [label for ring in scene.rings for label in ring.captions]
    labels = [*captions, scene.verdict, *(label for node in scene.nodes.values() for label in node.labels)]
    assert [label.kind for label in labels if label.tone is Tone.PROBLEM] == []


def test_idle_cluster_has_no_constant_captions():
    session = simulate(5, ha=True)
    words = set(
        re.findall(r"[A-Za-z]{2,}", "\n".join(render(RenderContext(session, at(5)), (120, 34)).splitlines()[2:]))
    )
    layers = "guests client pmxcfs corosync Order on"
    values = "pve VM HA master conf from memory status lock seq aru lap holds the token ring is idle next within ms"
    guarantees = "same order files none of your writes are lost one owner per"
    assert words - set(f"{layers} {values} {guarantees}".split()) == set()


@pytest.mark.parametrize("size", [(200, 56), (120, 34), LARGE, (80, 19), PHONE], ids=str)
def test_lost_write_and_differing_node_are_spelled_out_at_every_size(size):
    assert re.search(r"✕ .*2048 is lost", render(get_context("lost-write"), size))
    assert re.search(r"✕ (differs|memory: 8192|8192)", render(get_context("order-differs"), size))


@pytest.mark.parametrize("size", [(200, 56), LARGE, (80, 19)], ids=str)
def test_disk_is_a_side_branch_on_the_labeled_path_of_a_write(size):
    picture = render(get_context("write"), size)
    assert re.search(r"FUSE.*pmxcfs.*│ *╰─* (disk +)?config\.db.*CPG.*corosync", picture, re.DOTALL)


def test_order_log_has_one_block_and_one_aru_for_each_membership():
    session = simulate(20, do.CutLinks(at=at(3), nodes=(2, 4)), do.WriteFile(at=at(19), node=1), nodes=5)
    _, *blocks = render(RenderContext(session, at(20)), (200, 56)).split("Order")
    assert [re.findall(r"on (\w) ", block) for block in blocks] == [["A", "C", "E"], ["B", "D"]]
    assert [re.findall(r"aru (\d+) ╯", block) for block in blocks] == [
        [str(session.world.hosts[nodeid].daemon.ring.aru)] for nodeid in (1, 2)
    ]


def test_file_contents_cannot_control_the_terminal_or_shift_the_picture():
    content = "\x1b[2J値: " + "値" * 40
    session = simulate(3.1, do.WriteFile(at=at(3), node=2, path="\x07ファイル", content=content))
    for size in LARGE, SMALL, PHONE:
        canvas = draw_scene(build_scene(RenderContext(session, at(3.1))), *size)
        lines = [canvas.get_text(y) for y in range(canvas.height)]
        assert all(line.isprintable() and cell_len(line) == canvas.width for line in lines)
        assert not any("\x07" in hotspot.tooltip for hotspot in canvas.hotspots)


def test_surviving_nodes_stay_calm_while_a_new_membership_delays_their_locks():
    nodes = build_scene(get_context("fenced")).nodes
    assert [node.has_problem for node in nodes.values()] == [False, False, True]


def test_restarted_corosync_does_not_inherit_the_send_queue():
    session = seek(start_write(), totem.MessageSubmitted)
    session.intervene(do.KillProcess(node=1))
    session.intervene(do.StartNode(node=1))
    assert not build_scene(RenderContext(session, session.cursor_time_ns)).nodes[1].corosync.detail


def test_node_that_logs_show_as_isolated_is_drawn_as_isolated():
    session = SITUATIONS["logs"]()
    statuses = set()
    for event in session.timeline:
        session.cursor.move_to(event.id)
        statuses |= {node.status.kind for node in build_scene(RenderContext(session, event.time_ns)).nodes.values()}
    assert statuses & {"isolated", "removed"}


def test_cards_stay_in_place_when_the_cluster_splits():
    session = simulate(4, CUT, ha=True)
    before = lay_out_cards(build_scene(RenderContext(session, session.cursor_time_ns)), *LARGE)
    assert lay_out_cards(build_scene(get_context("partition")), *LARGE).columns == before.columns


def test_token_of_an_idle_ring_keeps_turning_during_playback():
    session = get_context("idle").session
    context = RenderContext(session, session.cursor_time_ns, playing=True)
    scenes = [build_scene(context, phase=phase) for phase in (0.1, 0.5, 0.9)]
    canvases = [draw_scene(scene, *LARGE) for scene in scenes]
    positions = {(y, c.get_text(y).index("◆")) for c in canvases for y in range(c.height) if "◆" in c.get_text(y)}
    assert len(positions) == 3
    assert not any(node.stop for node in scenes[0].nodes.values()), "no card claims a token that is only symbolic"


@pytest.mark.parametrize(("situation", "size"), [("idle", LARGE), ("idle", SMALL), ("partition", SMALL)])
def test_token_never_hides_the_captions_of_its_ring(situation, size):
    session = get_context(situation).session
    context = RenderContext(session, session.cursor_time_ns, playing=True)
    captions = set()
    for phase in range(50):
        canvas = draw_scene(build_scene(context, phase=phase / 20), *size)
        lines = [canvas.get_text(y) for y in range(canvas.height)]
        assert any("◆" in line for line in lines)
        captions.add(tuple(re.findall(r"\w+", next(line for line in lines if "lap " in line and "◀" in line))))
    assert len(captions) == 1


def test_cards_of_a_first_lesson_take_turns_during_playback():
    session = get_context("idle").session
    context = RenderContext(session, session.cursor_time_ns, playing=True)
    canvases = [draw_scene(build_scene(context, frozenset(), phase / 10), *LESSON) for phase in range(20)]
    columns = [
        line.index("can send") for c in canvases for y in range(c.height) if "can send" in (line := c.get_text(y))
    ]
    assert len(set(columns)) == 3
    assert columns == sorted(columns)


def test_stalled_token_does_not_turn_during_playback():
    session = get_context("article").session
    (ring,) = build_scene(RenderContext(session, session.cursor_time_ns, playing=True), phase=1.0).rings
    assert ring.token.motion is TokenMotion.UNREAD


def test_token_and_message_glide_with_the_simulated_time():
    session = SITUATIONS["write"]()
    session.advance(0)
    rings = [build_scene(RenderContext(session, session.cursor_time_ns + ns)).rings[0] for ns in (10_000, 40_000)]
    assert [(ring.token.progress, ring.packet.progress) for ring in rings] == [(0.2, 0.2), (0.8, 0.8)]


@pytest.mark.slow
@pytest.mark.parametrize("count", [16, 32])
def test_large_cluster_keeps_the_faulty_node_visible(count, snapshot):
    session = write_in_large_cluster(count)
    for size in (120, 36), LARGE, SMALL:
        picture = render(RenderContext(session, session.cursor_time_ns), size)
        assert picture == snapshot(name="x".join(map(str, size)), extension_class=TextSnapshot)
        lines = picture.splitlines()
        assert any("hung" in line for line in lines[2:])
        assert any("more nodes" in line for line in lines) == (size[1] < count + 2)
        assert any(line.startswith("╰") for line in lines), "the ring is closed"


def test_node_names_cannot_control_the_terminal_or_shift_the_picture():
    timeline = Timeline()
    nodes = (ev.NodeInfo(1, "\x1b[2Jevil"), ev.NodeInfo(2, "ノード二"))
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, ev.RunStarted("recorded", "", nodes, {}))
    session = Session(timeline)
    session.cursor.move_to(0)
    canvas = draw_scene(build_scene(RenderContext(session, 0)), *SMALL)
    lines = [canvas.get_text(y) for y in range(canvas.height)]
    assert all("\x1b" not in line and cell_len(line) == canvas.width for line in lines)
    assert any("ノード二" in line for line in lines)


def test_failed_write_shows_the_linux_error_message_on_any_host(monkeypatch):
    session = simulate(15, CUT, do.WriteFile(at=at(14), node=3))
    monkeypatch.setattr("os.strerror", lambda number: f"Unknown error: {number}")
    scene = build_scene(RenderContext(session, session.cursor_time_ns))
    assert scene.nodes[3].client.state.wordings[0] == "✕ Permission denied"
