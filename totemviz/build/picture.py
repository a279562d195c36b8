"""Draws a frame: the learner's nodes on the ring, the token's fields, and the packets between the nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from totemviz.build.attacks import FaultKind
from totemviz.build.exercises import ARU, NUMBER, ORDER, RESEND
from totemviz.build.reports import Frame, NodeState, Packet, Run
from totemviz.views.cluster.circle import (
    Circle,
    Curve,
    Point,
    choose_arrow,
    clip,
    find_point,
    trace_hop,
    trace_route,
)
from totemviz.views.cluster.ring_style import RING_COLOR, draw_curve
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import Line, choose_fitting_wording, measure_line, truncate

_MAX_NODE_WIDTH = 26
_MAX_HEIGHT = 30
_MAX_WIDTH = 84

_FATES = {
    None: ("", Tone.DATA),
    FaultKind.LOSS: (" lost", Tone.PROBLEM),
    FaultKind.DELAY: (" delayed", Tone.DIM),
    FaultKind.DUPLICATE: (" again", Tone.DIM),
}
"""The suffix and the color of a packet's label for each kind of fault."""


class RingPicture:
    """The picture of one frame of a run. It shows only the fields that the run's exercise uses. Call `draw` once."""

    def __init__(self, canvas: Canvas, run: Run, frame: Frame) -> None:
        self._canvas = canvas
        self._exercise = run.exercise
        self._frame = frame
        self._is_faulty = run.mistake is not None and frame is run.frames[-1]
        self._places = {name: place for place, name in enumerate(sorted(node.name for node in frame.nodes))}
        width = min(_MAX_WIDTH, canvas.width)
        height = min(_MAX_HEIGHT, canvas.height) - 1
        self._area = Region((canvas.width - width) // 2, (canvas.height - height + 1) // 2, width, height)
        variable_count = max(len(node.variables) for each in run.frames for node in each.nodes)
        self._lay_out(row_count=(3 if run.exercise >= ORDER else 2) + variable_count)

    def _lay_out(self, row_count: int) -> None:
        area = self._area
        count = len(self._places)
        width = min(_MAX_NODE_WIDTH, area.width * 9 // 20)
        height = max(1, min(row_count, (area.height - 2) // (4 if count > 4 else 3)))
        overhang = (height - 1) / 2 * (count % 2)  # With an odd count, a node is at the very bottom.
        center = Point(area.x + area.width / 2, area.y + (area.height - overhang) / 2)
        self._circle = Circle(center, area.width * 0.42, (area.height - 1 - overhang) / 2 - 0.01, count)
        self._boxes = {}
        for name, place in self._places.items():
            x, y = self._circle.locate(place)
            left = center.x - width / 2 + (area.width - width) / 2 * ((x > center.x + 1) - (x < center.x - 1))
            self._boxes[name] = Region(round(left), round(y - height / 2), width, height).translate_inside(area)
        self._taken = list(self._boxes.values())

    def draw(self) -> None:
        """Draw the ring, the nodes, the token, and the packets."""
        bundles = self._bundle_packets()
        for name in self._places:
            hop = self._trace_hop(name)
            draw_curve(self._canvas, hop, RING_COLOR)
            arrow = choose_arrow(find_point(hop, 0.45), find_point(hop, 0.55))
            self._canvas.put(*find_point(hop, 0.5).cell, arrow, RING_COLOR)
        for packets in bundles:
            self._draw_route(packets[0])
        for node in self._frame.nodes:
            self._draw_node(node, self._boxes[node.name])
        self._draw_token()
        for packets in bundles:
            self._draw_packets(packets)

    # The ring and the token

    def _trace_hop(self, name: str) -> Curve:
        place = self._places[name]
        return clip(trace_hop(self._circle, place, (place + 1) % len(self._places)), *self._boxes.values())

    def _draw_token(self) -> None:
        """Draw the token at its current position. Its fields are drawn at a fixed position above the ring."""
        frame = self._frame
        token = frame.token
        if frame.is_passed:
            self._put_near(find_point(self._trace_hop(frame.holder), 0.5), "◆", Tone.TOKEN)
        else:
            box = self._boxes[frame.holder]
            self._canvas.put_chip(box.x + 3, box.y, "◆", Tone.TOKEN)
        if self._exercise < NUMBER:
            return
        text = f"seq {token.seq}"
        if self._exercise >= ARU:
            text += f"  aru {token.aru}" + (f" lowered by {token.lowered_by}" if token.lowered_by else "")
        if self._exercise >= RESEND:
            text += f"  rtr {list(token.rtr)}"
        short = text.replace("lowered by", "by")
        text = choose_fitting_wording(
            self._area.width - 2, f"token  {text}", f"token  {short}", f"token {short}".replace("  ", " "), short
        )
        self._canvas.put_chip((self._canvas.width - len(text)) // 2 - 1, self._area.y - 1, text, Tone.TOKEN)

    def _put_near(self, point: Point, text: str, tone: Tone) -> None:
        """Draw a label at the free position nearest to `point`. If there is no room, omit the label."""
        width = len(text) + 2
        x, y = point.cell
        shifts = ((right, down) for right in range(-12, 13) for down in range(-3, 4))
        for right, down in sorted(shifts, key=lambda shift: abs(shift[0]) + 3 * abs(shift[1])):
            region = Region(x + right - width // 2, y + down, width, 1).translate_inside(self._area)
            if not any(map(region.overlaps, self._taken)):
                self._taken.append(region.grow((0, 1, 0, 1)))
                self._canvas.put_chip(region.x, region.y, text, tone)
                return

    # Nodes

    def _draw_node(self, node: NodeState, box: Region) -> None:
        canvas = self._canvas
        canvas.fill(box, Tone.BOX)
        canvas.shade(box.x, box.y, box.width, 1, Tone.BLOCK)
        if canvas.flat:
            canvas.put(box.x, box.y, "─" * box.width, Tone.LINE)
        if node.name == self._frame.node:
            canvas.put_chip(box.x, box.y, node.name, Tone.PROBLEM if self._is_faulty else Tone.HEAD)
        else:
            canvas.put(box.x, box.y, f" {node.name} ", Tone.HEAD, bold=True)
        if self._exercise >= ORDER:
            canvas.put_right(box.right, box.y, f" aru {node.aru} ", Tone.DIM)
        for y, row in zip(box.line_range[1:], self._list_rows(node, box.width), strict=False):
            canvas.put_line(box.x, y, row, box.right)
        if node.queue and self._exercise > NUMBER:
            text = truncate(f"queue: {' '.join(node.queue)}", box.width - 2)
            self._put_near(Point(box.x + box.width / 2, box.y - 1), text, Tone.DATA)

    def _list_rows(self, node: NodeState, width: int) -> list[Line]:
        rows = []
        if self._exercise == NUMBER:
            rows.append([(" queue: ", Tone.DIM), (" ".join(node.queue), Tone.DATA)])
        if self._exercise >= ORDER:
            rows.append(_fit_end(" copies:", self._list_copies(node), width))
            rows.append(_fit_end(" delivered:", self._list_words(node), width))
        for name, value in node.variables.items():
            label = truncate(name.removeprefix("node."), max(width // 3, width - len(value) - 2))
            rows.append([(f" {label} ", Tone.DIM), (value, Tone.TEXT)])
        return rows

    def _list_copies(self, node: NodeState) -> Line:
        lost = (each for each in self._frame.packets if each.fault is FaultKind.LOSS and each.target == node.name)
        spans = {packet.seq: (f" ✕{packet.seq}", Tone.PROBLEM) for packet in lost}
        spans |= {seq: (f" {seq}", Tone.DATA) for seq in node.copies}
        return [span for _, span in sorted(spans.items())]

    def _list_words(self, node: NodeState) -> Line:
        words = [(f" {word}", Tone.SUCCESS) for word in node.delivered]
        if node.name == self._frame.node and self._frame.refused_word:
            words.append((f" ✕{self._frame.refused_word}", Tone.PROBLEM))
        return words

    # Packets

    def _bundle_packets(self) -> list[list[Packet]]:
        """Group the packets by route and fault. If a message was resent to a node, only the latest packet is kept."""
        latest = {(each.target, each.seq, each.fault is FaultKind.DUPLICATE): each for each in self._frame.packets}
        bundles = defaultdict(list)
        for packet in latest.values():
            bundles[packet.source, packet.target, packet.fault].append(packet)
        return list(bundles.values())

    def _trace_route(self, packet: Packet) -> Curve:
        route = trace_route(self._circle, self._places[packet.source], self._places[packet.target])
        return clip(route, *self._boxes.values())

    def _draw_route(self, packet: Packet) -> None:
        route = self._trace_route(packet)
        _, tone = _FATES[packet.fault]
        is_lost = packet.fault is FaultKind.LOSS
        draw_curve(self._canvas, route[: len(route) * 6 // 10] if is_lost else route, Blend(Tone.PAGE, tone, 0.7))

    def _draw_packets(self, packets: Sequence[Packet]) -> None:
        """Draw one label for a group of packets. The label names the target, because two routes can overlap."""
        first = packets[0]
        fate, tone = _FATES[first.fault]
        if len(packets) == 1:
            content = str(first.seq) if fate else f"{first.seq} {first.word}"
        elif len(packets) <= 3:
            content = " ".join(str(packet.seq) for packet in packets)
        else:
            content = f"{len(packets)} messages"
        self._put_near(find_point(self._trace_route(first), 0.6), f"{content} → {first.target}{fate}", tone)


def _fit_end(label: str, spans: Line, width: int) -> Line:
    """Return a row of at most `width` cells. If it is too long, drop the label first, and then the first spans."""
    row = [(label, Tone.DIM), *spans]
    if measure_line(row) > width:
        row = [("", Tone.DIM), *spans]
    while measure_line(row) > width and len(row) > 2:
        row = [("…", Tone.DIM), *row[2:]]
    return row
