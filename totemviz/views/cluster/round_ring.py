"""Draws small nodes around a loop, with the four stages opened beside the node that has the token."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from statistics import fmean

from rich.cells import cell_len

from totemviz.model.state.rings import RingStatus
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.circle import (
    CELL_ASPECT,
    Circle,
    Curve,
    Point,
    choose_arrow,
    find_point,
    plot,
    trace_hop,
    trace_line,
)
from totemviz.views.cluster.corosync_labels import STAGE_NAMES
from totemviz.views.cluster.ring import choose_ring_color, draw_token_labels
from totemviz.views.cluster.scene import (
    ClusterScene,
    Label,
    NodeScene,
    PacketScene,
    RingScene,
    TokenMotion,
    TokenScene,
    create_label,
)
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_fitting_wording, wrap_text

_STAGE_TITLES = ("receive", "retransmit check", "multicast", "update and pass")
_MIN_STAGES_WIDTH = 21
_MAX_STAGES_WIDTH = 25
_STAGES_HEIGHT = 7
_MIN_WIDTH_WITH_STAGES = 72
_MIN_HEIGHT_WITH_TALL_NODES = 17
_MAX_NAME_WIDTH = 10
_MAX_COPIES_BESIDE_CAPTIONS = 2
_GOOD_RADIUS = 20
"""In a low area, the circle becomes an ellipse with this horizontal radius, so that labels still fit inside it."""
_NODE_BACKGROUND = Blend(Tone.BLOCK, Tone.TEXT, 0.1)


class RoundRing:
    """The picture of a scene in the region `area` of a canvas. Call `draw` once.

    The nodes have fixed places. Everything else takes the best free place, in order of importance.
    """

    def __init__(self, canvas: Canvas, scene: ClusterScene, area: Region) -> None:
        self._canvas = canvas
        self._scene = scene
        self._area = area
        self._places = {nodeid: place for place, nodeid in enumerate(sorted(scene.nodes))}
        self._opens_stages = Layer.STAGES in scene.layers and area.width >= _MIN_WIDTH_WITH_STAGES
        self._names = {nodeid: self._name_node(node) for nodeid, node in scene.nodes.items()}
        is_tall = area.height >= _MIN_HEIGHT_WITH_TALL_NODES + len(scene.nodes) // 2 * 2 - 2
        self._node_height = 3 if is_tall else 1
        self._node_width = max(map(cell_len, self._names.values())) + (4 if is_tall else 2)
        self._circle = self._fit_circle()
        self._boxes = {nodeid: self._place_node(nodeid) for nodeid in scene.nodes}
        self._taken = list(self._boxes.values())

    def draw(self, selected: int) -> None:
        """Draw everything. `selected` is the ID of the selected node, or 0."""
        scene = self._scene
        rings = [ring for ring in scene.rings if ring.status is not RingStatus.NONE]
        for ring in rings:
            self._draw_loop(ring)
        copies = [(packet, target) for packet in scene.packets for target in packet.targets]
        for packet, target in copies:
            self._draw_route(packet, target)
        for node in scene.nodes.values():
            self._draw_node(node, is_selected=node.nodeid == selected)
        for ring in rings:
            if ring.token is not None:
                self._draw_token(ring, ring.token)
        for packet, target in copies:
            self._draw_packet(packet, target)
        for node in scene.nodes.values():
            self._draw_notes(node)
        for ring in rings if len(copies) <= _MAX_COPIES_BESIDE_CAPTIONS else ():
            self._draw_captions(ring)

    # Places

    def _name_node(self, node: NodeScene) -> str:
        has_room = self._area.width >= 30 + 11 * len(self._scene.nodes)
        if has_room and node.host_name != node.short_name:
            return choose_fitting_wording(_MAX_NAME_WIDTH, f"{node.short_name} {node.host_name}", node.short_name)
        return choose_fitting_wording(_MAX_NAME_WIDTH, node.short_name, f"node {node.nodeid}")

    def _fit_circle(self) -> Circle:
        area = self._area
        side_width = _MIN_STAGES_WIDTH + 1 if self._opens_stages else 2
        max_radius_x = area.width // 2 - side_width - self._node_width // 2
        max_radius_y = (area.height - self._node_height) / 2
        radius_x = min(max_radius_x, max(_GOOD_RADIUS, max_radius_y * CELL_ASPECT))
        radius_y = min(max_radius_y, radius_x // CELL_ASPECT)
        center = Point(area.x + area.width // 2 + 0.5, area.y + area.height / 2)
        # On a whole number, the outermost point would stick out as a single dot.
        return Circle(center, radius_x - 0.01, radius_y - 0.01, len(self._places))

    def _locate(self, nodeid: int) -> Point:
        return self._circle.locate(self._places[nodeid])

    def _place_node(self, nodeid: int) -> Region:
        x, y = self._locate(nodeid).cell
        return Region(x - self._node_width // 2, y - self._node_height // 2, self._node_width, self._node_height)

    def _trace_hops(self, ring: RingScene) -> dict[int, Curve]:
        """Return the token's path from each member to the next, by the ID of the sender."""
        hops = pairwise((*ring.nodeids, ring.nodeids[0]))
        return {source: trace_hop(self._circle, self._places[source], self._places[target]) for source, target in hops}

    def _is_on_left(self, region: Region) -> bool:
        return region.right <= self._circle.center.x

    def _claim(self, width: int, middles: Iterable[Offset]) -> Region | None:
        """Reserve and return the first free region of `width` cells that is centered on one of `middles`, or None."""
        for x, y in middles:
            region = Region(x - width // 2, y, width, 1)
            if self._area.contains_region(region) and not any(map(region.overlaps, self._taken)):
                self._taken.append(region.grow((0, 1, 0, 1)))
                return region
        return None

    def _claim_beside(self, anchor: Region, width: int) -> Region | None:
        """Reserve and return a free region next to `anchor`, preferably outside the circle, or None."""
        left = anchor.x - 1 - (width + 1) // 2
        right = anchor.right + 1 + width // 2
        outside = left if self._is_on_left(anchor) else right
        inside = right if self._is_on_left(anchor) else left
        x = anchor.x + anchor.width // 2
        y = anchor.y + anchor.height // 2
        middles = (outside, y), (outside, y + 1), (x, anchor.bottom), (x, anchor.y - 1), (inside, y)
        return self._claim(width, (Offset(*middle) for middle in middles))

    def _claim_along(self, curve: Curve, share: float, width: int) -> Region | None:
        """Reserve and return the free region nearest to the fraction `share` along `curve`, or None."""
        wanted = find_point(curve, share).cell
        return self._claim(width, sorted(plot(curve), key=wanted.get_distance_to))

    # The ring and the nodes

    def _draw_curve(self, curve: Curve, color: Paint) -> None:
        for cell, character in plot(curve).items():
            self._canvas.put(*cell, character, color)

    def _draw_loop(self, ring: RingScene) -> None:
        color = choose_ring_color(ring)
        for hop in self._trace_hops(ring).values():
            self._draw_curve(hop, color)
            arrow = choose_arrow(find_point(hop, 0.45), find_point(hop, 0.55))
            self._canvas.put(*find_point(hop, 0.5).cell, "?" if ring.might_have_more_nodes else arrow, color)

    def _draw_node(self, node: NodeScene, *, is_selected: bool) -> None:
        canvas = self._canvas
        box = self._boxes[node.nodeid]
        color = Tone.HEAD
        background: Paint = _NODE_BACKGROUND
        if node.has_turn:
            color = Tone.INK
            background = Tone.TOKEN
        elif node.problem.tone is Tone.PROBLEM:
            color = Tone.PROBLEM
            background = Blend(Tone.PAGE, Tone.PROBLEM, TINT)
        for y in box.line_range:
            canvas.put(box.x, y, " " * box.width, color, background)
        name = self._names[node.nodeid]
        text = f"[{name}]" if is_selected else name
        canvas.put_centered(*self._locate(node.nodeid).cell, text, color, bold=True)
        canvas.hotspots.append(Hotspot(box, nodeid=node.nodeid))

    def _draw_notes(self, node: NodeScene) -> None:
        """Write what is unusual about a node next to it."""
        state, activity, queue = node.corosync
        captions = self._scene.find_ring(node.nodeid).captions
        repeats_caption = any(caption.wordings[-1] in node.problem.wordings for caption in captions)
        notes = [node.problem if node.problem and not repeats_caption else node.link, queue]
        if node.is_forming:
            notes.append(state)
        elif not node.has_turn:
            is_redundant = activity.kind == "awaits_token" or node.link.kind == "packet_lost"
            notes += [] if is_redundant else [activity]
        elif Layer.STAGES in self._scene.layers and not self._has_open_stages(node):
            notes.append(create_label("stage", Tone.TOKEN, f"{node.stop} {STAGE_NAMES[node.stop - 1]}"))
        elif Layer.STAGES not in self._scene.layers:
            notes.append(activity)
        for note in filter(None, notes):
            self._draw_note(note, self._boxes[node.nodeid])

    def _draw_note(self, note: Label, anchor: Region) -> None:
        for text in note.fit(self._area.width // 4), note.wordings[-1]:
            if region := self._claim_beside(anchor, cell_len(text)):
                self._canvas.put_line(region.x, region.y, [(text, note.tone)])
                self._canvas.hotspots.append(note.create_hotspot(region))
                return

    def _draw_captions(self, ring: RingScene) -> None:
        """Write the captions inside a loop, or next to a node that is alone."""
        if len(ring.nodeids) == 1 < len(self._places):
            for caption in ring.captions[:1]:
                self._draw_note(caption, self._boxes[ring.nodeids[0]])
            return
        points = [find_point(hop, 0.5) for hop in self._trace_hops(ring).values()]
        middle = Point(fmean(point.x for point in points), fmean(point.y for point in points))
        is_whole = len(ring.nodeids) == len(self._places)
        x, y = self._circle.center.cell if is_whole else middle.cell
        room = int(2 * self._circle.radius_x) * len(ring.nodeids) // len(self._places) - 2
        for caption in ring.captions if is_whole else ring.captions[:1]:
            text = caption.fit(max(room, len(caption.wordings[-1])))
            if region := self._claim(len(text), (Offset(x, y), Offset(x, y + 1), Offset(x, y - 1))):
                self._canvas.put(region.x, region.y, text, caption.tone)
                self._canvas.hotspots.append(caption.create_hotspot(region))

    # The token

    def _has_open_stages(self, node: NodeScene) -> bool:
        """Return whether a node's stages are drawn. They appear only for the token that moved last."""
        return self._opens_stages and node.has_turn and node.nodeid == self._scene.state.token.node

    def _draw_token(self, ring: RingScene, token: TokenScene) -> None:
        node = self._scene.nodes[token.node]
        if self._has_open_stages(node):
            self._draw_stages(node, token)
            return
        hops = self._trace_hops(ring)
        if token.motion is TokenMotion.CIRCLING:
            index, share = divmod(token.progress * len(hops), 1)
            self._draw_moving_token(token, hops[ring.nodeids[int(index)]], share)
            return
        anchor = self._boxes[token.node]
        tags = token.tags
        if token.motion is TokenMotion.IN_FLIGHT:
            anchor = self._draw_moving_token(token, hops[token.node], token.progress) or anchor
        else:
            tags = _add_symbol(token)
        for wording in 0, -1:
            width = sum(len(tag.wordings[wording]) + 2 for tag in tags)
            if region := self._claim_beside(anchor, width):
                draw_token_labels(self._canvas, tags, region.x, region)
                return

    def _draw_moving_token(self, token: TokenScene, hop: Curve, share: float) -> Region | None:
        region = self._claim_along(hop, share, len(" ◆ "))
        if region is not None:
            self._canvas.put_chip(region.x, region.y, "◆", token.tone)
            self._canvas.hotspots.append(Hotspot(region, "token", token_node=token.node))
        return region

    def _place_stages(self, box: Region) -> Region:
        """Return the region outside the circle in which to draw the stages of the node in `box`."""
        area = self._area
        reach = round(self._circle.radius_x) + (self._node_width + 1) // 2
        room = area.width // 2 - reach
        width = min(_MAX_STAGES_WIDTH, room)
        reach += min(3, room - width)
        middle = self._circle.center.cell.x
        x = middle - reach - width if self._is_on_left(box) else middle + reach
        region = Region(x, box.y + box.height // 2 - 2, width, min(_STAGES_HEIGHT, area.height))
        return region.translate_inside(area)

    def _draw_stages(self, node: NodeScene, token: TokenScene) -> None:
        canvas = self._canvas
        box = self._boxes[node.nodeid]
        region = self._place_stages(box)
        start = min(box.right, region.right)
        leader = Region(start, box.y + box.height // 2, max(box.x, region.x) - start, 1)
        self._taken += [region, leader]
        canvas.put(leader.x, leader.y, "─" * leader.width, Tone.TOKEN)
        canvas.fill(region, Blend(Tone.PAGE, Tone.TOKEN, TINT))
        canvas.put(region.x, region.y, " " * region.width, Tone.INK, Tone.TOKEN)
        draw_token_labels(canvas, _add_symbol(token), region.x, region)
        canvas.hotspots.append(Hotspot(region._replace(height=1), token_node=token.node))
        for number, title in enumerate(_STAGE_TITLES, 1):
            line = (f"▸ {number} {title}", Tone.TOKEN) if number == node.stop else (f"  {number} {title}", Tone.DIM)
            canvas.put_line(region.x + 1, region.y + number, [line])
            canvas.explain(region.x, region.y + number, region.width, f"{STAGE_NAMES[number - 1]} stage")
        activity = node.corosync.content
        rows = region.line_range[1 + len(_STAGE_TITLES) :]
        width = region.width - 2
        lines = wrap_text(activity.fit(width + (len(rows) - 1) * width * 2 // 3), width, len(rows))
        for y, text in zip(rows[-len(lines) :], lines, strict=False):
            canvas.put(region.x + 1, y, text, activity.tone, bold=True)

    # Messages

    def _draw_route(self, packet: PacketScene, target: int) -> None:
        start = self._locate(packet.source)
        end = self._locate(target)
        route = trace_line(start, end)
        self._draw_curve(route, packet.label.tone)
        if tip := self._claim_along(route, 1, 1):
            self._canvas.put(tip.x, tip.y, choose_arrow(start, end), packet.label.tone, bold=True)

    def _draw_packet(self, packet: PacketScene, target: int) -> None:
        route = trace_line(self._locate(packet.source), self._locate(target))
        share = 0.5 + 0.3 * packet.progress  # Near the sender, the copies would cover each other.
        room = 2 * round(self._circle.radius_x) // max(2, len(packet.targets))
        shortest = packet.label.wordings[-1]
        for text in packet.label.fit(max(room, len(shortest))), shortest:
            if region := self._claim_along(route, share, cell_len(text) + 2):
                self._canvas.put_chip(region.x, region.y, text, packet.label.tone)
                self._canvas.hotspots.append(Hotspot(region, packet.label.term, target, event_id=packet.event_id))
                return


def _add_symbol(token: TokenScene) -> tuple[Label, ...]:
    """Return a token's labels, with the token symbol prepended to the first label."""
    first, *others = token.tags
    return first.add_prefix(f"{token.symbol} "), *others
