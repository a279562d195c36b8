"""Checks that a picture draws the packets and the cuts as they are in the simulated network."""

from collections.abc import Iterator
from itertools import pairwise

from tests.oracle.frames import Frame
from totemviz.events.events import DatagramDropped, DatagramQueued, DatagramReceived, DatagramSent
from totemviz.sim.world import World
from totemviz.views.cluster.layout import lay_out_round_ring
from totemviz.views.cluster.scene import TokenMotion
from totemviz.views.cluster.scene_renderer import draw_scene

SIZE = (120, 33)
"""The Cluster view of a 120×40 terminal."""


def check_packets(frame: Frame) -> Iterator[str]:
    """A copy is drawn in flight only if it can arrive, and isn't drawn as lost while it is on its way."""
    scene = frame.scene
    for packet in scene.packets:
        if doomed := [target for target in packet.targets if not _can_arrive(frame, packet.event_id, target)]:
            yield f"{packet.label.longest!r} is drawn in flight from node {packet.source} to the nodes {doomed}"
    for packet in scene.lost_packets:
        if intact := [target for target in packet.targets if _is_on_its_way(frame.world, packet.event_id, target)]:
            yield f"{packet.label.longest!r} is on its way from node {packet.source} to the nodes {intact}"
    for ring in scene.rings:
        if ring.token is not None and ring.token.motion is TokenMotion.IN_FLIGHT:
            sent = _find_latest_token(frame, ring.token.node)
            if not _can_arrive(frame, sent.id, sent.body.target):
                yield f"the token from node {sent.node} to node {sent.body.target} is drawn in flight"


def _find_latest_token(frame: Frame, source: int):
    events = map(frame.world.timeline.__getitem__, range(frame.context.position, -1, -1))
    sends = (event for event in events if isinstance(event.body, DatagramSent) and event.node == source)
    return next(event for event in sends if event.body.kind in ("orf_token", "memb_commit_token"))


def _is_on_its_way(world: World, sent: int, target: int) -> bool:
    return world.hosts[target].daemon is not None and bool(world.find_packets_in_flight(sent, target, ""))


def _can_arrive(frame: Frame, sent: int, target: int) -> bool:
    """Return whether the scheduler has a copy for a running corosync, or has already handed it over."""
    world = frame.world
    if world.hosts[target].daemon is None:
        return False
    if _is_on_its_way(world, sent, target) or world.timeline[sent].node == target:
        return True
    endings = (DatagramReceived, DatagramQueued, DatagramDropped)
    later = world.timeline.iter_range(sent + 1, len(world.timeline))
    bodies = (event.body for event in later if isinstance(event.body, endings) and event.node == target)
    return not isinstance(next((body for body in bodies if body.sent == sent), None), DatagramDropped)


def check_cuts(frame: Frame) -> Iterator[str]:
    """The ring marks each cut between two neighbors, and no picture marks a link that works."""
    order = sorted(frame.scene.nodes)
    cut_neighbors = [pair for pair in pairwise([*order, order[0]]) if _is_cut(frame.world, *pair)]
    hotspots = draw_scene(frame.scene, *SIZE).hotspots
    marked = {frozenset(spot.link) for spot in hotspots if spot.term == "partition" and spot.link}
    for pair in marked:
        if not _is_cut(frame.world, *pair):
            yield f"the working link between the nodes {sorted(pair)} is marked as cut"
    if lay_out_round_ring(frame.scene, *SIZE):
        yield from (f"the cut between the nodes {pair} isn't drawn" for pair in cut_neighbors if {*pair} not in marked)


def _is_cut(world: World, node: int, peer: int) -> bool:
    return node != peer and (world.network.links[node, peer].cut or world.network.links[peer, node].cut)


PACKET_CHECKS = (check_packets, check_cuts)
