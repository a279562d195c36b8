"""Tests which sprites move between two steps, and that every move matches the event log."""

import re
from collections import Counter
from collections.abc import Iterator
from itertools import groupby, takewhile

import pytest

from tests.interop.qdevice_recorder import build_conf
from tests.views.cluster.motion_audit import (
    Press,
    audit,
    find_node,
    iter_presses,
    list_visited_nodes,
    locate_nodes,
    read_votes,
)
from tests.views.cluster.rack_reader import DrawnRack
from tests.views.cluster.situations import at, simulate
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture, resolve_layers
from totemviz.model.steps.resync import ResyncStage, find_resync_stage
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.session.actions import apply_actions_job, show_actions
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.tui.faults.suggested_write import suggest_write
from totemviz.views.cluster.scene import TokenMotion
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.sprite import Leg
from totemviz.views.drawing.transition import Transition

SIZE = 120, 33
WRITE = "write"
MESSAGE = do.SendMessage(node=3)
LOSS = do.DropMessage(target=2)
STALL = do.InjectDiskFault(node=3, fault="stuck")
PAUSE = do.PauseProcess(node=2, duration=at(1))

NETWORK = {Leg.TOKEN, Leg.SEND, Leg.FLIGHT}
JOURNEY = set(Leg) - {Leg.STALL}
WITHOUT_CACHE = JOURNEY - {Leg.CACHE}
"""The legs of a write after a network fault, when HA has taken the place of the page cache."""
RUNS = {
    "lost message": (Picture.RING, 3, [LOSS, MESSAGE], NETWORK),
    "lost token": (Picture.RING, 4, [do.DropToken(), MESSAGE], NETWORK),
    "split": (Picture.RING, 5, [MESSAGE, 3, do.CutLinks(nodes=(4, 5))], NETWORK),
    "power cut": (Picture.RING, 4, [MESSAGE, 3, do.CutPower(node=2)], NETWORK),
    "lost write": (Picture.RACK, 3, [LOSS, WRITE], JOURNEY),
    "write in a split": (Picture.RACK, 4, [WRITE, 4, do.CutLinks(nodes=(2,))], WITHOUT_CACHE),
    "write and power cut": (Picture.RACK, 3, [WRITE, 4, do.CutPower(node=3)], JOURNEY),
    "write and stall": (Picture.RACK, 3, [STALL, 2, WRITE], set(Leg) - {Leg.CACHE}),  # It has no page cache.
    "write behind a gap": (Picture.RACK, 3, [LOSS, MESSAGE, 3, WRITE], JOURNEY),
    "write to a paused node": (Picture.RACK, 3, [WRITE, 4, PAUSE], JOURNEY - {Leg.QUEUE, Leg.SEND}),
    "pass to a dead node": (Picture.RACK, 5, [WRITE, 3, do.CutPower(node=2)], JOURNEY),
    "write between two rings": (Picture.RACK, 5, [do.CutLinks(nodes=(2, 4)), 6, WRITE], WITHOUT_CACHE),
}
"""The picture, the number of nodes, the actions and numbers of presses, and the legs that must be seen."""
QUICK_RUNS = "lost message", "lost write"
SAMPLED_RUNS = "lost token", "write behind a gap"
"""The other runs that CI checks. The nightly tier checks the rest."""


def start(picture: Picture, node_count: int, script: list[object], **options: object) -> Stepper:
    session = simulate(6, nodes=node_count, ha=True, **options)
    stepper = Stepper(session, PICTURE_LAYERS[picture])
    for item in script:
        if isinstance(item, int):
            for _ in range(item):
                stepper.forward()
        else:
            action = suggest_write(session.cursor.state, 1) if item == WRITE else item
            show_actions(stepper, run_job(apply_actions_job(session, [action])))
    return stepper


def find_press(stepper: Stepper, leg: Leg) -> Press:
    return next(press for press in iter_presses(stepper, [SIZE]) if press.list_moves(leg))


def read_row(frame: Canvas, y: int, columns: range) -> str:
    return "".join(frame.get_character(x, y) for x in columns)


@pytest.mark.parametrize(
    "name",
    [
        *QUICK_RUNS,
        *(
            pytest.param(name, marks=pytest.mark.slow if name in SAMPLED_RUNS else pytest.mark.nightly)
            for name in RUNS
            if name not in QUICK_RUNS
        ),
    ],
)
def test_every_move_is_in_the_event_log(name: str) -> None:
    picture, node_count, script, expected = RUNS[name]
    legs = set()
    for press in iter_presses(start(picture, node_count, script), [(44, 26), (80, 6), (80, 19), SIZE]):
        audit(press)
        legs |= {move.sprite.leg for move in press.transition.moves}
    assert legs >= expected - ({Leg.QUEUE, Leg.SEND} if script[0] == WRITE else set())


@pytest.mark.slow
def test_joins_and_the_commit_token_move() -> None:
    presses = iter_presses(start(Picture.RING, 3, [do.CutPower(node=3)]), [SIZE])
    before_failover = takewhile(lambda press: press.scene.now_ns < at(20), presses)
    sprites = [move.sprite for press in before_failover for move in press.transition.moves]
    legs = [sprite.leg for sprite in sprites if sprite.tone is Tone.MEMBERSHIP]
    assert set(legs) == NETWORK
    assert legs[-3:] == [Leg.FLIGHT, Leg.TOKEN, Leg.TOKEN], "the commit token makes two laps after the last join"


@pytest.mark.slow
def test_token_waits_at_the_sender_if_one_press_covers_the_whole_visit() -> None:
    presses = iter_presses(start(Picture.RING, 3, [MESSAGE]), [SIZE])
    first = next(presses)
    sent = next(press for press in presses if press.list_moves(Leg.SEND))
    moves = Transition(first.before, next(presses).after).moves
    assert [move.sprite.leg for move in moves] == [Leg.TOKEN, Leg.SEND, Leg.SEND, Leg.TOKEN]
    assert find_node(sent.after.canvas, moves[0].cells[-1]) == MESSAGE.node


@pytest.mark.slow
def test_token_does_not_pass_a_node_that_has_died_since_it_was_there() -> None:
    stepper = start(Picture.RING, 4, [])
    before = next(iter_presses(stepper, [SIZE])).before
    passed = stepper.session.cursor.state.token.node % 4 + 1
    while stepper.session.cursor.state.token.node != passed % 4 + 1:
        stepper.forward()
    assert Transition(before, next(iter_presses(stepper, [SIZE])).after)
    run_job(apply_actions_job(stepper.session, [do.CutPower(node=passed)]))
    after = next(iter_presses(stepper, [SIZE])).before
    assert after.follows(before) and not Transition(before, after)


@pytest.mark.slow
def test_copy_does_not_leave_a_sender_that_the_token_has_left() -> None:
    stepper = start(Picture.RING, 3, [MESSAGE])
    before = find_press(stepper, Leg.SEND).before
    run_job(apply_actions_job(stepper.session, [do.DelayPacket(target=2, kind="mcast", duration=at(1))]))
    while stepper.session.cursor.state.token.node == MESSAGE.node:
        stepper.forward()
    after = next(iter_presses(stepper, [SIZE])).before
    assert Leg.SEND in {sprite.leg for sprite in after.canvas.sprites.values()}
    assert {move.sprite.leg for move in Transition(before, after).moves} == {Leg.TOKEN}


@pytest.mark.slow
def test_slide_does_not_add_a_token_to_a_picture_that_has_another_one() -> None:
    press = find_press(start(Picture.RING, 3, [MESSAGE]), Leg.TOKEN)
    later = press.after.canvas.copy()
    later.sprites = {}
    frame = press.transition.draw(later, 0.5)
    assert all(frame.has_same_row(later, y) for y in range(frame.height))


@pytest.mark.slow
def test_copy_reaches_the_socket_of_a_paused_corosync() -> None:
    stepper = start(Picture.RING, 3, [MESSAGE])
    find_press(stepper, Leg.SEND)
    run_job(apply_actions_job(stepper.session, [PAUSE]))
    moves = [move for press in iter_presses(stepper, [SIZE], limit=8) for move in press.list_moves(Leg.FLIGHT)]
    assert {move.key[1] for move in moves if move.has_arrived} == {1, 2}


@pytest.mark.slow
def test_change_passes_the_page_cache_in_the_article_model() -> None:
    press = find_press(start(Picture.RACK, 3, [WRITE], host_model=HostModel("article")), Leg.CACHE)
    audit(press)
    assert press.scene.nodes[1].values.cache.solid and not press.scene.nodes[1].values.disk.solid


@pytest.mark.slow
def test_copies_leave_without_overlapping() -> None:
    press = find_press(start(Picture.RING, 3, [MESSAGE]), Leg.SEND)
    sprite = press.list_moves(Leg.SEND)[0].sprite
    for frame in press.list_frames():
        rows = ([frame.get_cell(x, y)[1] for x in range(frame.width)] for y in range(frame.height))
        widths = {len(list(cells)) for row in rows for paint, cells in groupby(row) if paint is sprite.tone}
        assert widths == {len(sprite.text) + 2}


@pytest.mark.nightly
def test_commit_token_and_copies_stop_in_time_during_a_one_way_cut() -> None:
    stepper = start(Picture.RING, 5, [do.CutLinkOneWay(source=1, target=2)])
    for press in iter_presses(stepper, [(100, 25)]):
        audit(press)


@pytest.mark.slow
def test_token_does_not_circle_past_a_dead_node() -> None:
    session = start(Picture.RING, 4, [do.CutPower(node=3)]).session
    scene = build_scene(RenderContext(session, session.cursor_time_ns, is_time_lapse=True))
    assert scene.active_ring.token.motion is not TokenMotion.CIRCLING


@pytest.mark.slow
def test_copies_leave_the_rack_together_behind_the_token_and_a_lost_one_is_not_red_yet() -> None:
    press = find_press(start(Picture.RACK, 3, [WRITE, 2, do.CutLinks(nodes=(3,))]), Leg.SEND)
    moves = press.list_moves(Leg.SEND)
    assert [move.sprite.is_lost for move in moves] == [False, True]
    assert Tone.PROBLEM not in {move.sprite.tone for move in moves}
    y = moves[0].cells[0].y
    assert all("◆" in frame.get_text(y) for frame in press.list_frames())
    rows = [frame.get_text(y) + frame.get_text(y + 1) for frame in press.list_frames()]
    assert not any(moves[1].sprite.text in row for row in rows)


@pytest.mark.slow
def test_applied_value_stays_while_the_red_line_grows() -> None:
    stepper = start(Picture.RACK, 3, [do.InjectDiskFault(node=2, fault="full"), WRITE])
    press = find_press(stepper, Leg.STALL)
    (applied,) = press.list_moves(Leg.APPLY)
    assert applied.sprite.text in press.list_frames()[-1].get_text(applied.cells[-1].y)


@pytest.mark.slow
def test_copy_keeps_its_route_and_fills_its_slot_when_it_lands() -> None:
    press = find_press(start(Picture.RING, 3, [MESSAGE]), Leg.FLIGHT)
    still = press.after.canvas
    frames = press.list_frames()
    for move in press.list_moves(Leg.FLIGHT):
        slot = move.cells[-1]
        assert move.sprite.text in read_row(still, slot.y, range(slot.x - 2, slot.x + 2))
        assert frames[0].get_cell(*slot) == press.before.canvas.get_cell(*slot) != still.get_cell(*slot)
        behind = move.sprite.path[move.start // 2]
        assert frames[-1].get_cell(*behind) == press.before.canvas.get_cell(*behind) != still.get_cell(*behind)


@pytest.mark.slow
def test_no_title_is_lit_while_the_token_makes_a_lap() -> None:
    presses = iter_presses(start(Picture.RING, 3, [LOSS, MESSAGE]), [SIZE])
    press = next(press for press in presses if press.step.skipped_laps)

    def count_lit_titles(frame: Canvas) -> int:
        titles = ([frame.get_cell(x, box.y)[1] for x in box.column_range] for box in locate_nodes(frame).values())
        return sum(set(paints) == {Tone.TOKEN} for paints in titles)

    assert {*map(count_lit_titles, press.list_frames())} == {0}
    assert count_lit_titles(press.after.canvas) == 1


@pytest.mark.slow
def test_value_reaches_the_boxes_in_order() -> None:
    presses = iter_presses(start(Picture.RACK, 3, [WRITE]), [SIZE])
    press = next(press for press in presses if len(press.list_moves(Leg.CACHE)) == 2)
    move = press.list_moves(Leg.CACHE)[0]
    y = move.cells[0].y
    rightmost = [frame.get_text(y).rindex(move.sprite.text) for frame in press.list_frames()]
    assert rightmost == sorted(set(rightmost))
    assert rightmost[0] < locate_nodes(press.after.canvas)[2].x


@pytest.mark.slow
def test_no_box_keeps_the_value_of_another_file() -> None:
    press = find_press(start(Picture.RACK, 3, [WRITE]), Leg.CACHE)
    press.before.canvas.subject = "another file"
    assert all(move.sprite.leg <= Leg.SEND for move in Transition(press.before, press.after).moves)


@pytest.mark.slow
def test_copy_stops_in_front_of_a_blocked_pmxcfs() -> None:
    legs = Counter[Leg]()
    for press in iter_presses(start(Picture.RACK, 3, [STALL, 2, WRITE]), [SIZE], limit=13):
        arrivals = (move for move in press.transition.moves if find_node(press.after.canvas, move.cells[-1]) == 3)
        legs.update(move.sprite.leg for move in arrivals)
    assert (legs[Leg.FLIGHT], legs[Leg.DELIVER], legs[Leg.APPLY]) == (1, 1, 0)


@pytest.mark.slow
@pytest.mark.parametrize("model", HostModel)
def test_red_line_grows_from_the_disk(model: HostModel) -> None:
    stepper = start(Picture.RACK, 3, [do.StallDisk(node=3, duration=at(20))], host_model=model)
    tips = []
    for press in iter_presses(stepper, [SIZE], limit=5):
        audit(press)
        for move in press.list_moves(Leg.STALL)[:1]:
            rows = (frame.get_text(move.cells[0].y) for frame in press.list_frames())
            tips += (row.index("━") for row in rows if "━" in row)
    assert tips == sorted(tips, reverse=True)
    boxes = {spot.term: spot.region for spot in press.after.canvas.hotspots}
    shaft = range(boxes["pmxcfs"].right, boxes["disk"].x - 1)
    assert len(set(tips).intersection(shaft)) > len(shaft) // 2, "the line jumps"


def step_through_racks(stepper: Stepper, size: tuple[int, int]) -> Iterator[tuple[Press, DrawnRack]]:
    return ((press, DrawnRack(press.scene, size)) for press in iter_presses(stepper, [size]))


@pytest.mark.parametrize("size", [(80, 19), pytest.param(SIZE, marks=pytest.mark.slow)])
def test_token_moves_in_the_step_that_passes_it_and_not_in_the_next(size: tuple[int, int]) -> None:
    presses = iter_presses(start(Picture.RACK, 3, [WRITE]), [size])
    passing = next(press for press in presses if isinstance(press.scene.state.last_event.body, totem.TokenPassed))
    assert passing.list_moves(Leg.TOKEN)
    assert "pass" in DrawnRack(passing.scene, size).read_label(1, "stage")
    assert not next(presses).list_moves(Leg.TOKEN)


@pytest.mark.slow
def test_copy_behind_a_gap_stays_visible_until_pmxcfs_applies_it() -> None:
    seen = []
    for press, rack in step_through_racks(start(Picture.RACK, 3, [LOSS, MESSAGE, 3, WRITE]), SIZE):
        if seen or any(move.key[1] == LOSS.target for move in press.list_moves(Leg.FLIGHT)):
            seen.append(press.scene.nodes[LOSS.target].gap)
            assert "cores: 4" in rack.read_server(LOSS.target)
    assert any(seen)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "has_qdevice", "has_votes"),
    [
        pytest.param([LOSS, WRITE], False, False, marks=pytest.mark.nightly),
        ([LOSS, WRITE], True, True),
        pytest.param([do.SetExpectedVotes(node=1, votes=5), 3, WRITE], False, True, marks=pytest.mark.nightly),
        pytest.param([do.CutPower(node=4), 6, WRITE], False, True, marks=pytest.mark.nightly),
    ],
)
def test_votes_stay_as_they_are_during_a_write(script: list[object], has_qdevice: bool, has_votes: bool) -> None:
    options = {"conf": build_conf(4, "ffsplit")} if has_qdevice else {}
    sizes = [(80, 19), SIZE]
    presses = iter_presses(start(Picture.RACK, 4, script, **options), sizes, limit=18)
    readings = [read_votes(press.after.canvas) for press in presses]
    for index in range(len(sizes)):
        first, *others = readings[index :: len(sizes)]
        assert bool(first) == has_votes
        assert all(votes == first for votes in others)


def test_lesson_about_quorum_shows_the_votes_of_a_complete_ring() -> None:
    session = simulate(6)
    scene = build_scene(RenderContext(session, session.cursor_time_ns), resolve_layers(["quorum", "client"]))
    assert "3 of 3 votes" in [text for _, text in read_votes(DrawnRack(scene, (80, 13)).canvas)]


@pytest.mark.slow
def test_rings_agree_on_the_dots_and_a_rebooted_node_still_has_no_qdevice_vote() -> None:
    stepper = start(Picture.RACK, 2, [do.CutLinks(nodes=(2,)), 40], conf=build_conf(2, "ffsplit"))
    assert not stepper.session.cursor.state.nodes[2].qdevice_votes, "the node has rebooted"
    scene = build_scene(RenderContext(stepper.session, stepper.session.cursor_time_ns), stepper.layers)
    has_dots = set()
    for width in range(80, 140):
        rack = DrawnRack(scene, (width, 19))
        assert "no" in rack.read_label(2, "ring_without_qdevice")
        assert not rack.read_label(2, "ring_vote"), "only this label has a wire to the QDevice"
        (is_dotted,) = {"●" in rack.read_label(nodeid, "votes") for nodeid in scene.nodes}
        has_dots.add(is_dotted)
    assert has_dots == {False, True}


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 19), pytest.param(SIZE, marks=pytest.mark.nightly)])
def test_entries_of_a_resync_travel_to_the_outdated_node(size: tuple[int, int]) -> None:
    stepper = start(Picture.RACK, 3, [do.CutLinks(nodes=(3,)), 6, WRITE, 12, do.RestoreLinks()])
    racks = step_through_racks(stepper, size)
    press, rack = next(each for each in racks if find_resync_stage(each[0].scene.state) is ResyncStage.SENT)
    assert {move.key[1] for move in press.list_moves(Leg.SEND)} == {3}
    assert rack.find(2, "not_needed"), "the multicast also reaches the node that is up to date"
    assert all(re.search(r"\d", rack.read_label(nodeid, "tree_version")) for nodeid in (1, 2, 3))
    press, rack = next(racks)
    assert {move.key[1] for move in press.list_moves(Leg.FLIGHT)} == {3}
    count = press.scene.state.find_resync(press.scene.now_ns).update_count
    captions = [rack.read_label(nodeid, "sync_updates") for nodeid in (1, 2, 3)]
    assert captions == [f"sent {count} entries", "", f"got {count} entries"]


def test_recorded_copies_land_on_the_step_that_delivers_them() -> None:
    session = find_recording("one-write").open_session()
    deliveries = 0
    for press in iter_presses(Stepper(session, PICTURE_LAYERS[Picture.RING]), [SIZE]):
        is_delivery = press.step is not None and press.step.kind is StepKind.ARRIVAL
        flights = press.list_moves(Leg.FLIGHT)
        assert sum(move.has_arrived for move in flights) == (2 if is_delivery else 0)
        if not is_delivery:
            continue
        for move in flights:
            slot = move.cells[-1]
            assert press.before.canvas.get_cell(*slot)[1] != press.after.canvas.get_cell(*slot)[1]
        deliveries += 1
    assert deliveries


def test_recorded_message_slides_on_the_rack_when_it_names_another_file() -> None:
    stepper = Stepper(find_recording("one-write").open_session(), PICTURE_LAYERS[Picture.RACK])
    presses = iter_presses(stepper, [SIZE])
    followed = [press for press in presses if press.step.kind is not StepKind.REPEATS]
    changes = [press for press in followed if press.before.canvas.subject != press.after.canvas.subject]
    assert changes and all(press.list_moves(Leg.SEND) for press in changes)


def test_recorded_token_jumps_if_its_visits_are_missing() -> None:
    session = find_recording("corosync-paused").open_session()
    jumps = 0
    for press in iter_presses(Stepper(session, PICTURE_LAYERS[Picture.RING]), [SIZE]):
        ring = press.scene.active_ring
        hops = sum(isinstance(event.body, totem.TokenReceived) for event in press.events)
        for move in press.list_moves(Leg.TOKEN):
            if move.sprite.tone is Tone.TOKEN and move.event_id < 0:
                visited = list_visited_nodes(press.after.canvas, move)
                assert (hops - len(visited)) % len(ring.nodeids) == 0
        if hops and not press.list_moves(Leg.TOKEN):
            jumps += 1
    assert jumps
