"""Compares the moves between two steps with the event log. A move is judged by the cells that it crosses."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.model.steps.step import Step
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import create_still, draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Offset, Region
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
        context = RenderContext(stepper.session, stepper.session.cursor_time_ns, step=stepper.step)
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
    insides = [box.shrink((box.height > 2, 0, 0, 0)) for box in boxes] or locate_nodes(canvas).values()
    nodes = (find_node(canvas, cell) * any(box.contains(*cell) for box in insides) for cell in move.cells)
    return list(filter(None, [nodeid for nodeid, _ in groupby(nodes)][1:]))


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
        assert locate_nodes(canvas)[sent.node].grow((1, 1, 1, 1)).contains(*move.cells[0])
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
    assert not {canvas.get_cell(*cell)[0] for cell in move.cells[2:-1]} & set("◀▶▲▼")


CHECKS = {Leg.TOKEN: check_token, Leg.SEND: check_packet, Leg.FLIGHT: check_packet, Leg.STALL: check_red_line}


def audit(press: Press) -> None:
    """Check every move of a press in a simulation, and that drawing the frames leaves the still picture intact."""
    for move in press.transition.moves:
        CHECKS.get(move.sprite.leg, check_write)(press, move)
    still = press.after.canvas
    untouched = draw_scene(press.scene, still.width, still.height)
    press.list_frames(4)
    last = press.transition.draw(still, 1)
    assert all(last.has_same_row(untouched, y) for y in range(still.height))
