"""Snapshots of the Cluster view, and properties that hold at every size.

To review a changed snapshot, read the diff of its text file. Accept it with `pytest --snapshot-update`.
"""

import re
from dataclasses import replace
from itertools import product

import pytest
from rich.cells import cell_len

from tests.headlines import read_headline
from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views.cluster.rack_reader import DrawnRack
from tests.views.cluster.situations import (
    CUT,
    HANG,
    SITUATIONS,
    at,
    get_context,
    open_files,
    render,
    seek,
    simulate,
    start_write,
    write_in_large_cluster,
)
from totemviz.events import events as ev
from totemviz.events.state_table import get_row
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.examples.recordings import find_recording
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.steps.layers import ALL_LAYERS, PICTURE_LAYERS, SHOW_NAMES, Picture, resolve_layers
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES
from totemviz.protocols.totem import effects as totem
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.views.cluster.ha_labels import label_guest_problem
from totemviz.views.cluster.rack.boxes import CACHE, COROSYNC, DISK, PMXCFS
from totemviz.views.cluster.rack.layout import lay_out_rack
from totemviz.views.cluster.scene import ClusterScene, Flow, MarkedPacket, PacketScene, TokenMotion, create_label
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone

LARGE = (120, 33)
SMALL = (80, 19)
PHONE = (45, 30)
LESSON = (80, 14)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("situation", "size", "show"),
    [
        *((situation, SMALL, "auto") for situation in ("idle", "write", "hung-disk", "partition")),
        ("lost-write", SMALL, "write"),
        *((situation, SMALL, "token") for situation in ("write", "request", "five-split")),
        *((situation, LARGE, "auto") for situation in ("write", "hung-disk", "article", "middle-isolated")),
        ("configurations", LARGE, "write"),
        ("qdevice", SMALL, "fault"),
        ("five-split", SMALL, "fault"),
        ("hung-disk", PHONE, "auto"),
        ("write-returned", LESSON, "disk"),
    ],
    ids=lambda value: "x".join(map(str, value)) if isinstance(value, tuple) else value,
)
def test_picture(situation, size, show, snapshot):
    picture = render(get_context(situation), size, ALL_LAYERS if show == "auto" else resolve_layers([show]))
    assert picture == snapshot(extension_class=TextSnapshot)


COSTLY_SITUATIONS = {"two-writes", "window", "fenced", "five-split", "qdevice-node-offline", "eight-nodes"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "situation", mark_all_but(SITUATIONS.keys() - COSTLY_SITUATIONS, SITUATIONS, pytest.mark.nightly)
)
def test_any_size_and_layer_can_be_drawn_and_explained(situation, exhaustive):
    """In CI, the layers take turns at the sizes. The nightly tier draws each layer at every size."""
    sizes = list(product((0, 9, 30, 61, 130), (0, 3, 11, 40)))
    for turn, name in enumerate([*Picture, *SHOW_NAMES[len(situation) % 3 :: 3]], len(situation)):
        scene = build_scene(get_context(situation), resolve_layers([name]))
        for width, height in sizes if exhaustive else sizes[turn % 7 :: 7]:
            canvas = draw_scene(scene, width, height, selected=1, flat=width == 61)
            assert all(cell_len(canvas.get_text(y)) == width for y in range(height))
            assert {hotspot.term for hotspot in canvas.hotspots} - {""} <= GLOSSARY.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    "situation", ["idle", "write", "two-writes", "write-returned", "write-durable", "window", "qdevice"]
)
def test_nothing_is_red_in_a_healthy_cluster(situation):
    scene = build_scene(get_context(situation))
    captions = [label for ring in scene.rings for label in ring.captions]
    labels = [*captions, *(label for node in scene.nodes.values() for label in node.labels)]
    assert [label.kind for label in labels if label.tone is Tone.PROBLEM] == []


@pytest.mark.parametrize(
    "count",
    [
        2,
        3,
        *(pytest.param(count, marks=pytest.mark.slow if count == 5 else pytest.mark.nightly) for count in range(4, 9)),
    ],
)
def test_round_ring_shows_every_node_the_stages_and_each_copy_of_a_multicast(count):
    session = simulate(3, nodes=count)
    for sender in range(1, count + 1):
        session.intervene(do.WriteInPlace(node=sender))
        seek(session, totem.MessagesMulticast, lambda body: body.count)
        scene = build_scene(RenderContext(session, session.cursor_time_ns), PICTURE_LAYERS[Picture.RING])
        canvas = draw_scene(scene, *SMALL)
        for spot in filter(lambda spot: spot.nodeid and spot.event_id < 0, canvas.hotspots):
            name = canvas.get_text(spot.region.y)[spot.region.x : spot.region.right]
            assert name.split()[0] == scene.nodes[spot.nodeid].short_name
        assert sum(spot.term.endswith(" stage") for spot in canvas.hotspots) == 4
        assert sum(spot.term == "multicast" for spot in canvas.hotspots) == count - 1
        session.advance(at(0.01))


@pytest.mark.slow
def test_nodes_hold_still_through_a_write_an_isolation_and_a_reset():
    session = simulate(5, do.WriteFile(at=at(6), node=1), do.CutLinks(at=at(8), nodes=(2,)), ha=True)
    places = {}
    for _ in range(40):
        context = RenderContext(session, session.cursor_time_ns)
        for picture, size in product(Picture, (SMALL, LARGE)):
            canvas = draw_scene(build_scene(context, PICTURE_LAYERS[picture]), *size)
            regions = [(spot.nodeid, spot.region) for spot in canvas.hotspots if spot.nodeid][:3]
            assert places.setdefault((picture, size), regions) == regions
        session.advance(at(2))
    assert session.cursor.state.nodes[2].is_powered_off


def build_final_scene(session: Session) -> ClusterScene:
    session.cursor.move_to(len(session.timeline) - 1)
    return build_scene(RenderContext(session, session.cursor_time_ns), PICTURE_LAYERS[Picture.RACK])


def record(*reports) -> Session:
    """Return a recording of two nodes. Each report is a (node ID, event body) pair, and they are one second apart."""
    timeline = Timeline()
    nodes = ev.NodeInfo(1, "pve1"), ev.NodeInfo(2, "pve2")
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, ev.RunStarted("recorded", "", nodes, {}))
    for time_s, (nodeid, body) in enumerate(reports):
        timeline.append(at(time_s), nodeid, ev.NO_CAUSE, body)
    return Session(timeline)


def test_only_the_latest_ha_master_is_labeled():
    guest = ev.HaStateChanged("service", "vm:100", "stopped", "started")
    promotion = ev.HaStateChanged("crm", "", "slave", "master")
    scene = build_final_scene(record((1, promotion), (1, guest), (2, promotion)))
    assert [node.nodeid for node in scene.nodes.values() if node.ha_role] == [2]


def test_part_with_two_problems_shows_the_worse_one():
    isolation = Status(Part.NETWORK, State.ISOLATED, "first", peers=(2,))
    cut = Status(Part.NETWORK, State.CUT, "second", peers=(2,))
    assert build_final_scene(record((1, cut), (1, isolation))).nodes[1].link.kind is State.ISOLATED


@pytest.mark.parametrize("is_inferred", [False, True])
def test_state_is_marked_only_if_it_is_inferred(is_inferred):
    session = record()
    session.timeline.append(0, 1, ev.NO_CAUSE, Status(Part.HOST, State.OFF), inferred=is_inferred)
    status = build_final_scene(session).nodes[1].status
    assert {wording.startswith("≈") for wording in status.wordings} == {is_inferred}


def test_value_from_a_capture_is_marked_as_inferred():
    directory = find_recording("one-write").directory
    scene = build_final_scene(open_files(directory / "pve1.pcap.gz", directory / "authkey"))
    assert {node.values.memory.wordings[0] for node in scene.nodes.values()} == {"≈ memory: 2048"}


@pytest.mark.parametrize("part", Part)
def test_any_state_of_any_part_gets_its_label_from_the_table(part):
    status = Status(part, State.DISK_FULL, "vm:100", peers=(1,))
    node = build_final_scene(record((1, status))).nodes[1]
    assert any(get_row(State.DISK_FULL).labels[0] in label.wordings[0] for label in node.labels)


def test_red_chain_leads_from_the_watchdog_to_the_hung_disk_and_the_other_nodes_are_calm():
    *healthy, node = build_scene(get_context("hung-disk")).nodes.values()
    assert 0 < node.watchdog.share < 1
    wires = node.renewal, node.sqlite, node.fsync
    assert {wire.tone for wire in wires} == {Tone.PROBLEM}
    assert [wire.flow for wire in wires] == [Flow.BACKWARD, Flow.FORWARD, Flow.FORWARD]
    assert [label.kind for label in node.labels if label.solid] == [State.DISK_HUNG]
    assert not any(each.has_problem for each in healthy)


@pytest.mark.slow
def test_rack_shows_the_log_of_a_hung_disk_on_zfs_filling_up():
    actions = do.FillWal(at=at(3), node=3, percent=90), do.InjectDiskFault(at=at(4), node=3, fault="stuck")
    session = simulate(3.5, *actions, ha=True, filesystem=ev.FileSystem.ZFS)
    pictures = {PHONE: [], SMALL: [], LARGE: []}
    for _ in range(6):
        for size, series in pictures.items():
            series.append(render(RenderContext(session, session.cursor_time_ns), size))
        session.advance(at(12))
    for size, series in pictures.items():
        [], [first], [second], *_, [last] = (re.findall(r"log (\d+)%", picture) for picture in series)
        assert 90 <= int(first) < int(second) < int(last) == 100, size
        assert "blocked" in series[-1], size


@pytest.mark.slow
@pytest.mark.parametrize("size", [LESSON, SMALL, LARGE])
def test_log_fills_in_the_page_cache_and_not_on_the_disk(size: tuple[int, int]):
    session = simulate(4, do.WriteFile(at=at(3), node=1))
    rack = DrawnRack(build_scene(RenderContext(session, session.cursor_time_ns), resolve_layers(["wal", "disk"])), size)
    for nodeid, server in rack.layout.servers.items():
        [gauge] = rack.find(nodeid, State.WAL_FILLING)
        assert server.find_box(CACHE).overlaps(gauge.region)


@pytest.mark.slow
def test_log_gauge_is_full_when_sqlite_calls_fsync_and_then_starts_over():
    writes = do.WriteFile(at=at(3), node=1, content="{n}" * 2000, count=400, interval=at(0.01))
    session = seek(simulate(3.1, writes, nodes=1), ev.FsyncStarted)
    assert 1 <= session.cursor.state.nodes[1].wal_pages / CHECKPOINT_PAGES < 1.02
    for file, is_copying in ("config.db-wal", False), ("config.db", True):
        assert session.cursor.event.body.file == file
        picture = render(RenderContext(session, session.cursor_time_ns), SMALL, resolve_layers(["wal"]))
        assert "fsync" in picture and ("checkpoint" in picture) == is_copying
        seek(session, ev.FsyncStarted)
    seek(session, ev.WriteFinished, times=2)
    assert session.cursor.state.nodes[1].wal_pages / CHECKPOINT_PAGES < 0.1


@pytest.mark.parametrize("picture", Picture)
def test_broken_guarantee_is_shown_in_every_picture_and_the_others_are_hidden(picture):
    for size in SMALL, PHONE, LESSON:
        canvas = draw_scene(build_scene(get_context("order-differs"), PICTURE_LAYERS[picture]), *size)
        terms = {spot.term for spot in canvas.hotspots}
        assert "same order" in terms
        assert "none of your writes are lost" not in terms


@pytest.mark.parametrize("size", [(200, 56), (120, 34), LARGE, (80, 19), PHONE], ids=str)
def test_lost_write_and_differing_node_are_spelled_out_at_every_size(size):
    lost = DrawnRack(build_scene(get_context("lost-write"), resolve_layers(["write"])), size)
    assert all("lost" in lost.read_box(nodeid, "pmxcfs") for nodeid in (1, 2, 3))
    assert "2048" in lost.read_server(1)
    diverged = DrawnRack(build_scene(get_context("order-differs")), size)
    assert [nodeid for nodeid in (1, 2, 3) if diverged.find(nodeid, "value_differs")] == [2]
    assert "8192" in diverged.read_box(2, "pmxcfs")


@pytest.mark.parametrize("size", [(200, 56), LARGE, (80, 19)], ids=str)
def test_rack_has_the_places_of_a_value_in_order_with_the_fsync_between_the_last_two(size):
    rack = DrawnRack(build_scene(get_context("write-returned")), size)
    corosync, pmxcfs, cache, disk = map(rack.layout.servers[1].find_box, (COROSYNC, PMXCFS, CACHE, DISK))
    assert 0 < corosync.x < pmxcfs.x < cache.x < disk.x
    assert "no fsync" in rack.read_label(1, "cached")
    assert all(cache.right <= each.region.x < disk.x for each in rack.find(1, "cached"))
    (client,) = (each for each in rack.placed if each.text == "web UI")
    assert client.region.y < pmxcfs.y


@pytest.mark.slow
def test_tall_corosync_box_lists_the_four_stages():
    rack = DrawnRack(build_scene(get_context("write")), LARGE)
    assert re.findall(r"\b\d\b", rack.read_box(2, "corosync")) == ["1", "2", "3", "4"]
    session = seek(start_write(), totem.MessageSubmitted)
    queued = DrawnRack(build_scene(RenderContext(session, session.cursor_time_ns)), LARGE)
    assert re.search(r"1 .* 2 .* 3 .* 4 .* send queue", queued.read_box(1, "corosync"))


@pytest.mark.slow
def test_file_contents_cannot_control_the_terminal_or_shift_the_picture():
    content = "\x1b[2J値: " + "値" * 40
    session = simulate(3.1, do.WriteFile(at=at(3), node=2, path="\x07ファイル", content=content))
    for size in LARGE, SMALL, PHONE:
        canvas = draw_scene(build_scene(RenderContext(session, at(3.1))), *size)
        lines = [canvas.get_text(y) for y in range(canvas.height)]
        assert all(line.isprintable() and cell_len(line) == canvas.width for line in lines)
        assert not any("\x07" in hotspot.tooltip for hotspot in canvas.hotspots)


@pytest.mark.slow
def test_bar_of_a_watchdog_does_not_refill_when_it_expires():
    session = simulate(60, HANG, ha=True)
    labels = []
    for _ in range(5):
        session.advance(at(3))
        labels.append(build_scene(RenderContext(session, session.cursor_time_ns)).nodes[3].watchdog)
    assert {label.kind for label in labels} == {State.WATCHDOG_OVERDUE, State.WATCHDOG_EXPIRED}
    shares = [label.share for label in labels]
    assert shares == sorted(shares)


@pytest.mark.slow
def test_surviving_nodes_stay_calm_while_a_new_membership_delays_their_locks():
    nodes = build_scene(get_context("fenced")).nodes
    assert [node.has_problem for node in nodes.values()] == [False, False, True]


@pytest.mark.slow
def test_restarted_corosync_does_not_inherit_the_send_queue():
    session = seek(start_write(), totem.MessageSubmitted)
    session.intervene(do.KillProcess(node=1))
    session.intervene(do.StartNode(node=1))
    assert not build_scene(RenderContext(session, session.cursor_time_ns)).nodes[1].corosync.detail


@pytest.mark.slow
def test_node_that_logs_show_as_isolated_is_drawn_as_isolated():
    session = SITUATIONS["logs"]()
    statuses = set()
    for event in session.timeline:
        session.cursor.move_to(event.id)
        statuses |= {node.status.kind for node in build_scene(RenderContext(session, event.time_ns)).nodes.values()}
    assert statuses & {"isolated", "removed"}


def test_token_of_an_idle_ring_keeps_turning_during_playback():
    session = get_context("idle").session
    context = RenderContext(session, session.cursor_time_ns, is_time_lapse=True)
    scenes = [build_scene(context, phase=phase) for phase in (0.1, 0.5, 0.9)]
    canvases = [draw_scene(scene, *LARGE) for scene in scenes]
    positions = {spot.region for canvas in canvases for spot in canvas.hotspots if spot.token_node}
    assert len(positions) == 3
    assert not any(node.stage_number for node in scenes[0].nodes.values()), (
        "no node claims a token that is only symbolic"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("situation", "size"), [("five-split", LARGE), ("partition", SMALL)])
def test_token_never_hides_the_captions_of_its_ring(situation, size):
    session = get_context(situation).session
    context = RenderContext(session, session.cursor_time_ns, is_time_lapse=True)
    captions = set()
    for phase in range(50):
        canvas = draw_scene(build_scene(context, phase=phase / 20), *size)
        lines = [canvas.get_text(y) for y in range(canvas.height)]
        assert any("◆" in line for line in lines)
        captions.add(tuple(re.findall(r"\w+", next(line for line in lines if "quorate" in line))))
    assert len(captions) == 1


def test_stalled_token_does_not_turn_during_playback():
    session = get_context("article").session
    (ring,) = build_scene(RenderContext(session, session.cursor_time_ns, is_time_lapse=True), phase=1.0).rings
    assert ring.token.motion is TokenMotion.UNREAD


def test_token_and_message_glide_with_the_simulated_time():
    session = SITUATIONS["write"]()
    session.advance(0)
    scenes = [build_scene(RenderContext(session, session.cursor_time_ns + ns)) for ns in (10_000, 40_000)]
    assert [(scene.rings[0].token.progress, scene.packets[0].progress) for scene in scenes] == [(0.2, 0.2), (0.8, 0.8)]


@pytest.mark.parametrize(
    "count", [pytest.param(16, marks=pytest.mark.slow), pytest.param(32, marks=pytest.mark.nightly)]
)
def test_large_cluster_keeps_the_faulty_node_visible(count):
    session = write_in_large_cluster(count)
    for size in (120, 36), SMALL:
        picture = render(RenderContext(session, session.cursor_time_ns), size)
        lines = picture.splitlines()
        assert any(get_row(State.DISK_HUNG).labels[0] in line for line in lines)
        assert any("more nodes" in line for line in lines) == (size[1] < count + 2)
        assert any(line.lstrip().startswith("╰") for line in lines), "the ring is closed"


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


@pytest.mark.slow
def test_failed_write_shows_the_linux_error_message_on_any_host(monkeypatch):
    session = simulate(15, CUT, do.WriteFile(at=at(14), node=3))
    monkeypatch.setattr("os.strerror", lambda number: f"Unknown error: {number}")
    scene = build_scene(RenderContext(session, session.cursor_time_ns), PICTURE_LAYERS[Picture.RACK])
    assert "Permission denied" in DrawnRack(scene, SMALL).read_server(3)


@pytest.mark.slow
def test_warning_about_a_lost_write_ends_with_the_next_write() -> None:
    session = SITUATIONS["lost-write"]()
    assert "lost" in render(RenderContext(session, session.cursor_time_ns), SMALL, resolve_layers(["write"]))
    session.intervene(do.WriteFile(node=1))
    session.advance(at(1))
    assert session.cursor.state.files.lost_writes
    assert "lost" not in render(RenderContext(session, session.cursor_time_ns), SMALL, resolve_layers(["write"]))


def test_the_rack_and_the_headline_agree_on_a_timer_and_nothing_is_unknown():
    session = simulate(7, do.CutLinks(at=at(3), nodes=(3,)))
    for _ in range(5):
        session.advance(at(0.03))
        node = build_scene(RenderContext(session, session.cursor_time_ns)).nodes[1]
        labels = {label.kind: label.wordings[-1] for label in node.labels}
        (time_left,) = re.findall(r" [\d.]+ s", labels["timeout"])
        assert time_left in read_headline(session)
        assert "unknown" not in labels


@pytest.mark.slow
def test_a_guest_with_a_problem_does_not_hide_a_running_one():
    session = simulate(15, ha=True)
    twice = Status(Part.GUEST, State.GUEST_TWICE, "vm:120", peers=(1, 2))
    session.cursor.move_to(session.timeline.append(session.now_ns, ev.WORLD, ev.NO_CAUSE, twice))
    rack = DrawnRack(build_scene(RenderContext(session, session.now_ns), PICTURE_LAYERS[Picture.RACK]), LARGE)
    assert re.findall(r"VM (\d+)", rack.read_server(1)) == ["120", "110"]


@pytest.mark.slow
def test_a_label_for_several_guests_does_not_list_the_nodes_of_the_first_one():
    session = simulate(15, ha=True)
    for guest, peers in ("vm:110", (1, 3)), ("vm:120", (2, 3)):
        twice = Status(Part.GUEST, State.GUEST_TWICE, guest, peers=peers)
        session.cursor.move_to(session.timeline.append(session.now_ns, ev.WORLD, ev.NO_CAUSE, twice))
    state = session.cursor.state
    label = label_guest_problem(state, 3, state.spans.list_problems(session.now_ns), session.now_ns)
    assert label.wordings
    assert not any("A and C" in wording for wording in label.wordings)


@pytest.mark.parametrize("size", [(80, 13), (120, 22), (200, 42)], ids=str)
def test_third_packet_of_a_puzzle_moves_no_box(size):
    scene = build_scene(get_context("write"), resolve_layers(["client", "order"]))
    packets = [MarkedPacket(1, target, number, "4096", number) for number, target in enumerate((2, 3, 3), 1)]
    layouts = [lay_out_rack(replace(scene, marked_packets=tuple(packets[:count])), *size) for count in range(4)]
    assert all(layout == layouts[0] for layout in layouts)


def test_returning_token_of_a_puzzle_does_not_cover_the_third_packet():
    scene = build_scene(get_context("write"), resolve_layers(["client", "order"]))
    packets = [MarkedPacket(1, target, number, "4096", number) for number, target in enumerate((2, 3, 3), 1)]
    rack = DrawnRack(replace(scene, marked_packets=(*packets, MarkedPacket(3, 1, 4, "", 4))), (80, 13))
    assert [rack.read_label(nodeid, "marked_packet") for nodeid in (1, 2, 3)] == ["token", "4096", "4096 4096"]
    picture = "\n".join(map(rack.canvas.get_text, range(rack.canvas.height)))
    assert re.findall(r"(\d) +(?:4096|token)", picture) == ["4", "1", "2", "3"], picture


def test_rack_names_the_ha_lock_once():
    scene = build_scene(get_context("partition"))
    for size in SMALL, LARGE:
        rack = DrawnRack(scene, size)
        for nodeid, node in scene.nodes.items():
            assert rack.read_label(nodeid, node.lock.kind).count("lock") == 1


@pytest.mark.slow
def test_label_of_a_link_does_not_cover_the_ring_in_a_small_picture():
    session = simulate(15, do.CutLinks(at=at(4), nodes=(2,)))
    scene = build_scene(RenderContext(session, session.cursor_time_ns), resolve_layers(["write"]))
    packet = PacketScene(1, (3,), create_label("packet", Tone.DATA, "4096"), 0, -1)
    rack = DrawnRack(replace(scene, packets=(packet,)), (80, 13))
    assert "no quorum 1/3 votes" in rack.read_network(2)


@pytest.mark.parametrize("size", [SMALL, PHONE], ids=str)
def test_client_of_a_lost_write_keeps_its_ok(size):
    assert re.search(r"client.*OK", render(get_context("lost-write"), size, resolve_layers(["write"])))
