"""Compares the moves between two steps with the event log, and with the picture in which they come to rest.

A move is judged by the cells that it crosses.
"""

from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from tests.views.cluster.rack_reader import DrawnRack
from totemviz.events import events as ev
from totemviz.model.state.records.node import DaemonState
from totemviz.model.steps.step import Step, StepKind
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.views.cluster.layout import lay_out_round_ring
from totemviz.views.cluster.scene import ClusterScene, TokenMotion
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import create_still, draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.sprite import Leg
from totemviz.views.drawing.transition import Move, Still, Transition

TOKEN_KINDS = ("orf_token", "memb_commit_token")
ARRIVALS = ev.DatagramReceived, ev.DatagramQueued
EVIDENCE = {
    Leg.QUEUE: ("corosync", totem.MessageSubmitted),
    Leg.DELIVER: ("", totem.PacketDelivered),
    Leg.APPLY: ("pmxcfs", pmxcfs.ChangeApplied),
    Leg.CACHE: ("page cache", pmxcfs.ChangeCommitted | ev.FsyncStarted),
    Leg.FLUSH: ("disk", ev.DiskWrittenBack | ev.FsyncFinished),
    Leg.REPLY: ("", ev.WriteFinished),
}
"""The box in which a leg of a write must end, and the event that proves the leg."""
VOTE_KINDS = ("votes", "vote_count", "votes_needed", "ring_vote")


class Press(NamedTuple):
    """One press of the right arrow key. Its scene is valid only until the next press."""

    step: Step | None
    scene: ClusterScene
    before: Still
    after: Still
    transition: Transition

    @property
    def events(self) -> Iterator[ev.Event]:
        return self.after.run.iter_range(self.before.event_id + 1, self.after.event_id + 1)

    def list_moves(self, leg: Leg) -> list[Move]:
        return [move for move in self.transition.moves if move.sprite.leg is leg]

    def list_frames(self, count: int = 16) -> list[Canvas]:
        """Return the frames before the still picture."""
        return [self.transition.draw(self.after.canvas, (index + 1) / (count + 1)) for index in range(count)]


def iter_presses(stepper: Stepper, sizes: list[tuple[int, int]], limit: int = 45) -> Iterator[Press]:
    """Step to the outcome, and yield each press once for each size."""
    stills: dict[tuple[int, int], Still] = {}
    result = MoveResult.STEP
    for _ in range(limit):
        context = RenderContext(stepper.session, stepper.session.cursor_time_ns, latest_step=stepper.step)
        scene = build_scene(context, stepper.layers)
        for size in sizes:
            after = create_still(context, draw_scene(scene, *size))
            if size in stills:
                yield Press(stepper.step, scene, stills[size], after, Transition(stills[size], after))
            stills[size] = after
        if result is not MoveResult.STEP:
            return
        result = stepper.forward()


def locate_nodes(canvas: Canvas) -> dict[int, Region]:
    return {spot.nodeid: spot.region for spot in canvas.hotspots if spot.nodeid and spot.event_id < 0}


def find_node(canvas: Canvas, cell: Offset) -> int:
    return next((nodeid for nodeid, region in locate_nodes(canvas).items() if region.contains(*cell)), 0)


def list_visited_nodes(canvas: Canvas, move: Move) -> list[int]:
    """Return the nodes that a token enters. In the rack, the token must enter the node's corosync box."""
    boxes = [spot.region for spot in canvas.hotspots if spot.term == "corosync"]
    insides = [box.shrink(top=1) if box.height > 2 else box for box in boxes] or locate_nodes(canvas).values()

    def find_entered_node(cell: tuple[int, int]) -> int:
        return find_node(canvas, cell) if any(box.contains(*cell) for box in insides) else 0

    _, *entered = (nodeid for nodeid, _ in groupby(map(find_entered_node, move.cells)))
    return [nodeid for nodeid in entered if nodeid]


def check_token(press: Press, move: Move) -> None:
    visited = list_visited_nodes(press.after.canvas, move)
    arrivals = (
        event.node
        for event in press.events
        if isinstance(event.body, totem.TokenReceived)
        or (isinstance(event.body, ARRIVALS) and event.body.kind in TOKEN_KINDS)
    )
    assert all(nodeid in arrivals for nodeid in visited), f"the token didn't visit {visited} in this order"
    assert all(press.scene.state.nodes[nodeid].corosync_alive for nodeid in visited)


def check_packet(press: Press, move: Move) -> None:
    sent_id, target = move.key
    canvas = press.after.canvas
    assert find_node(canvas, move.sprite.path[-1]) == target
    if move.sprite.leg is Leg.SEND:
        sent = next(event for event in press.events if event.id == sent_id)
        assert isinstance(sent.body, ev.DatagramSent)
        assert locate_nodes(canvas)[sent.node].pad(columns=1, rows=1).contains(*move.cells[0])
    else:
        earlier = press.after.run.iter_range(sent_id, press.before.event_id + 1)
        drops = [(each.body.sent, each.body.target) for each in earlier if isinstance(each.body, ev.DatagramDropped)]
        assert move.key not in drops, "a lost packet moves"
    if move.has_arrived:
        receipts = ((each.body.sent, each.node) for each in press.events if isinstance(each.body, ARRIVALS))
        assert move.key in receipts, "a packet lands, but didn't arrive"
        assert press.scene.state.nodes[target].corosync_alive, "a packet lands in a dead node"


def check_write(press: Press, move: Move) -> None:
    canvas = press.after.canvas
    term, event_type = EVIDENCE[move.sprite.leg]
    (nodeid,) = {find_node(canvas, cell) for cell in move.cells}
    assert term in [spot.term for spot in canvas.find_hotspots(*move.cells[-1])]
    evidence = [event for event in press.events if event.node == nodeid and isinstance(event.body, event_type)]
    assert evidence, f"{move.sprite.leg.name} didn't happen on node {nodeid}"
    if move.sprite.leg is Leg.REPLY:
        own = [event.body for event in evidence if event.body.write > 0]
        assert ("OK" in move.sprite.text) == (own[-1].result >= 0)


def check_red_line(press: Press, move: Move) -> None:
    """Check that the line is on a node with a problem, and that it grows away from its arrowhead."""
    canvas = press.after.canvas
    problems = press.scene.state.spans.list_problems(press.scene.now_ns)
    assert find_node(canvas, move.cells[0]) in {span.node for span in problems}
    assert not {canvas.get_character(*cell) for cell in move.cells[2:-1]} & set("◀▶▲▼")


CHECKS = {Leg.TOKEN: check_token, Leg.SEND: check_packet, Leg.FLIGHT: check_packet, Leg.STALL: check_red_line}


def check_chips_at_rest(press: Press, rack: DrawnRack) -> None:
    """Check that a change that has slid toward a node's pmxcfs is still visible where its last move has ended."""
    canvas = press.after.canvas
    inbound = [move for move in press.transition.moves if Leg.FLIGHT <= move.sprite.leg <= Leg.APPLY]
    last_moves = {find_node(canvas, move.cells[-1]): move for move in inbound if move.has_arrived}
    for nodeid, move in last_moves.items():
        chips = [each.region for each in rack.find(nodeid, "change")]
        if move.sprite.leg is Leg.DELIVER:
            assert any(chip.contains(*move.cells[-1]) for chip in chips), "a delivered change has vanished"
        elif move.sprite.leg is Leg.FLIGHT and _is_unapplied_write(press, move):
            box = next(spot.region for spot in canvas.find_hotspots(*move.cells[-1]) if spot.term == "corosync")
            used_rows = {each.region.y for each in rack.placed if box.overlaps(each.region)}
            is_full = len(used_rows) >= box.height - (2 if rack.layout.shape.has_borders else 0)
            assert chips or is_full, "a received change has vanished"


def _is_unapplied_write(press: Press, move: Move) -> bool:
    sent_id, target = move.key
    state = press.scene.state
    message = state.multicasts.find_by_event(sent_id)
    changes = state.write_tracker.find_changes_in_packet(message.ring_id, message.seq) if message else []
    return any(target not in change.applied for _, change in changes)


def check_token_at_rest(press: Press, rack: DrawnRack) -> None:
    """Check that a token is on the ring, and on a dead node only if it is lost."""
    for ring in press.scene.rings:
        spots = (spot for spot in rack.canvas.hotspots if ring.token and spot.token_node == ring.token.node)
        for spot in spots:
            assert spot.region.y in rack.layout.network.line_range
            assert not any(each.region.overlaps(spot.region) for each in rack.placed if each.text[0] not in "◆✕")
            node = press.scene.state.nodes.get(find_node(rack.canvas, spot.region.middle))
            if node and node.state == DaemonState.DOWN:
                assert ring.token.motion is TokenMotion.LOST, "the token rests on a dead node"


def check_token_is_passed(press: Press, rack: DrawnRack) -> None:
    """Check that the token leaves in the step that passes it, and then stays still until something happens to it."""
    state = press.scene.state
    body = state.last_event.body
    is_passed = press.step and press.step.kind is StepKind.VISIT and isinstance(body, totem.TokenPassed)
    if is_passed and not body.held and state.last_event.node in rack.layout.servers:
        assert not rack.find(state.last_event.node, "visiting_token"), "the token is still in its box"
    is_in_flight = all(ring.token and ring.token.motion is TokenMotion.IN_FLIGHT for ring in press.scene.rings)
    if is_in_flight and not any(isinstance(event.body, totem.TokenPassed) for event in press.events):
        moves = [move for move in press.list_moves(Leg.TOKEN) if move.is_background and move.sprite.tone is Tone.TOKEN]
        is_released = any(state.nodes[ring.nodeids[0]].last_token.held for ring in press.scene.rings if moves)
        assert not moves or is_released, "the token moves in a step that doesn't pass it"


def check_votes(press: Press, rack: DrawnRack) -> None:
    """Check that each label about votes is inside the loop of its own ring, and in one piece."""
    flights = press.list_moves(Leg.FLIGHT)
    votes = [each for each in rack.placed if each.label.kind in (*VOTE_KINDS, "ring_forming")]
    for label, text, region in votes:
        lines = [each.text for each in votes if each.label is label and abs(each.region.y - region.y) <= 1]
        can_wrap = label.kind in ("vote_count", "ring_forming")
        assert text in label.wordings or (can_wrap and " ".join(lines) in label.wordings), f"{text!r} is orphaned"
        beside = [nodeid for nodeid, server in rack.layout.servers.items() if region.y in server.region.line_range]
        for ring in map(press.scene.find_ring, beside if label.kind != "ring_vote" else ()):
            own = (wording for each in (*ring.captions, *ring.vote_counts) for wording in each.wordings)
            assert label.wordings[-1] in own, f"{text!r} is beside another ring"
        if rack.canvas.width >= 80 and rack.layout.shape.title_rows and len({move.key[0] for move in flights}) == 1:
            wires = (cell for move in flights for cell in move.sprite.route)
            assert not any(region.contains(*cell) for cell in wires), f"{text!r} covers a wire"


def read_votes(canvas: Canvas) -> list[tuple[Region, str]]:
    """Return the place and the text of each label about quorum or votes."""
    regions = (spot.region for spot in canvas.hotspots if spot.term in ("quorum", "votes"))
    return [(region, canvas.get_text(region.y)[region.x : region.right].strip()) for region in regions]


def audit(press: Press) -> None:
    """Check every move of a press in a simulation, and that drawing the frames leaves the still picture intact."""
    for move in press.transition.moves:
        CHECKS.get(move.sprite.leg, check_write)(press, move)
    still = press.after.canvas
    if not lay_out_round_ring(press.scene, still.width, still.height):
        rack = DrawnRack(press.scene, (still.width, still.height))
        for check in check_chips_at_rest, check_token_at_rest, check_token_is_passed, check_votes:
            check(press, rack)
    untouched = draw_scene(press.scene, still.width, still.height)
    press.list_frames(4)
    last = press.transition.draw(still, 1)
    assert all(last.has_same_row(untouched, y) for y in range(still.height))
