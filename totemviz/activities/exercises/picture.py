"""Draws one step (frame) of a test of the learner's code: the nodes on the ring, the token, and the packets.

The exercises are numbered in order (`NUMBER`, `ORDER`, `RESEND`, `ARU`), and each one adds fields to the picture. A
node's place is its index on the circle.
"""

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise, product, starmap

from msgspec.structs import replace

from totemviz.activities.exercises.attacks import FaultKind
from totemviz.activities.exercises.catalog import ARU, NUMBER, ORDER, RESEND
from totemviz.activities.exercises.reports import Frame, NodeState, Packet, Run
from totemviz.views.cluster.circle import Circle, Curve, Point, find_point
from totemviz.views.cluster.ring_style import RING_COLOR
from totemviz.views.cluster.ring_tracks import RingTracks
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.sprite import ON_APPEARANCE
from totemviz.views.drawing.text import Line, choose_fitting_wording, measure_line, truncate
from totemviz.views.drawing.transition import Still

_MAX_NODE_WIDTH = 26
_MAX_HEIGHT = 30
_MAX_WIDTH = 84
_PACKET_SHARE = 0.6
"""The position at which a packet is drawn, as a fraction of its route."""
_NODE_WIDTH_PERCENT = 45
_RADIUS_SHARE = 0.42
"""The width of a node's box and the horizontal radius of the ring, relative to the width of the picture."""
_MAX_LISTED_SEQS = 3
_LABEL_PADDING = 2
"""The total width of the padding around a label."""
_SHIFTS = sorted(
    starmap(Offset, product(range(-12, 13), range(-3, 4))), key=lambda shift: abs(shift.x) + 3 * abs(shift.y)
)
"""The offsets at which to try placing a label, from nearest to farthest. A row counts as three columns."""

_FAULT_STYLES = {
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
        self._run = run
        self._frame = frame
        self._index = list(map(id, run.frames)).index(id(frame))  # Search by identity, because two frames can be equal.
        self._is_faulty = run.mistake is not None and frame is run.frames[-1]
        self._places = {name: place for place, name in enumerate(sorted(node.name for node in frame.nodes))}
        width = min(_MAX_WIDTH, canvas.width)
        height = min(_MAX_HEIGHT, canvas.height) - 1  # The token's fields take one row.
        self._area = Region((canvas.width - width) // 2, (canvas.height - height + 1) // 2, width, height)
        variable_count = max(len(node.variables) for other in run.frames for node in other.nodes)
        fixed_row_count = 3 if run.exercise >= ORDER else 2  # The name plus the rows from `_list_rows`.
        self._lay_out(fixed_row_count + variable_count)

    def _lay_out(self, row_count: int) -> None:
        area = self._area
        count = len(self._places)
        width = min(_MAX_NODE_WIDTH, area.width * _NODE_WIDTH_PERCENT // 100)
        boxes_per_column = 4 if count > 4 else 3
        height = max(1, min(row_count, (area.height - 2) // boxes_per_column))
        overhang = (height - 1) / 2 if count % 2 else 0  # With an odd count, a node is at the very bottom.
        center = Point(area.x + area.width / 2, area.y + (area.height - overhang) / 2)
        vertical_radius = (area.height - 1 - overhang) / 2 - 0.01  # This avoids a tie when rounding to rows.
        circle = Circle(center, area.width * _RADIUS_SHARE, vertical_radius, count)
        self._boxes = {}
        for place in range(count):
            x, y = circle.locate(place)
            if x < center.x - 1:
                left: float = area.x
            elif x > center.x + 1:
                left = area.right - width
            else:
                left = center.x - width / 2
            self._boxes[place] = Region(round(left), round(y - height / 2), width, height).translate_inside(area)
        self._tracks = RingTracks(self._canvas, area, circle, self._boxes)

    def draw(self) -> Still:
        """Draw the ring, the nodes, the token, and the packets."""
        bundles = self._bundle_packets()
        hops = self._tracks.trace_hops(tuple(self._boxes))
        for hop in hops.values():
            self._tracks.draw_hop(hop, RING_COLOR)
        for first, *_ in bundles:
            share = _PACKET_SHARE if first.fault is FaultKind.LOSS else 1
            _, tone = _FAULT_STYLES[first.fault]
            self._tracks.draw_route(self._places[first.source], self._places[first.target], tone, share)
        for node in self._frame.nodes:
            self._draw_node(node, self._boxes[self._places[node.name]])
        self._draw_token(hops)
        self._draw_fields()
        for packets in bundles:
            self._draw_packets(packets)
        return Still(self._canvas, self._run, self._index, self._list_arrivals)

    # The token

    def _draw_token(self, hops: dict[int, Curve]) -> None:
        holder = self._places[self._frame.holder]
        node_cells = {place: Offset(box.x + len(" A  "), box.y) for place, box in self._boxes.items()}
        cell = node_cells[holder]
        with self._canvas.track_covered() as covered:
            if self._frame.is_passed:
                cell = self._put_near(find_point(hops[holder], 0.5), "◆", Tone.TOKEN).middle
            else:
                self._canvas.put_chip(cell.x - 1, cell.y, "◆", Tone.TOKEN)
        positions = ((frame.holder, frame.is_passed) for frame in self._run.frames[: self._index + 1])
        # A new lap begins whenever the token's position wraps around to an earlier letter.
        lap = sum(later < earlier for earlier, later in pairwise(positions))
        sprite = self._tracks.create_token_sprite(node_cells, holder, cell, lap)
        self._canvas.sprites["token"] = sprite._replace(covered=covered)

    def _draw_fields(self) -> None:
        """Draw the token's fields at a fixed position above the ring."""
        token = self._frame.token
        if self._exercise < NUMBER:
            return
        text = f"seq {token.seq}"
        if self._exercise >= ARU:
            text += f"  aru {token.aru}"
            if token.lowered_by:
                text += f" lowered by {token.lowered_by}"
        if self._exercise >= RESEND:
            text += f"  rtr {list(token.rtr)}"
        short = text.replace("lowered by", "by")
        compact = short.replace("  ", " ")
        wordings = f"token  {text}", f"token  {short}", f"token {compact}", short
        text = choose_fitting_wording(self._area.width - _LABEL_PADDING, *wordings)
        self._canvas.put_chip((self._canvas.width - len(text)) // 2 - 1, self._area.y - 1, text, Tone.TOKEN)

    def _put_near(self, point: Point, text: str, tone: Tone) -> Region:
        """Draw a label as close to `point` as possible, and return its region. If there is no room, omit the label."""
        x, y = point.cell
        region = self._tracks.claim(len(text) + _LABEL_PADDING, ((x + right, y + down) for right, down in _SHIFTS))
        if region is None:
            return Region(x, y)
        self._canvas.put_chip(region.x, region.y, text, tone)
        return region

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
            text = truncate(f"queue: {' '.join(node.queue)}", box.width - _LABEL_PADDING)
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
        lost = (packet for packet in self._frame.packets if packet.fault is FaultKind.LOSS)
        spans = {packet.seq: (f" ✕{packet.seq}", Tone.PROBLEM) for packet in lost if packet.target == node.name}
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
        latest = {}
        for packet in self._frame.packets:
            is_duplicate = packet.fault is FaultKind.DUPLICATE
            latest[packet.target, packet.seq, is_duplicate] = packet
        bundles = defaultdict(list)
        for packet in latest.values():
            bundles[packet.source, packet.target, packet.fault].append(packet)
        return list(bundles.values())

    def _draw_packets(self, packets: Sequence[Packet]) -> None:
        """Draw one label for a group of packets. The label names the target, because two routes can overlap."""
        first = packets[0]
        suffix, tone = _FAULT_STYLES[first.fault]
        if len(packets) == 1:
            content = str(first.seq) if first.fault else f"{first.seq} {first.word}"
        elif len(packets) <= _MAX_LISTED_SEQS:
            content = " ".join(str(packet.seq) for packet in packets)
        else:
            content = f"{len(packets)} messages"
        source = self._places[first.source]
        target = self._places[first.target]
        point = find_point(self._tracks.trace_route(source, target), _PACKET_SHARE)
        with self._canvas.track_covered() as covered:
            self._put_near(point, f"{content} → {first.target}{suffix}", tone)
        # Use the label's intended position, so that a label that was displaced by others doesn't appear to move.
        sprite = self._tracks.create_packet_sprite(source, target, point.cell, self._boxes[target])._replace(
            tone=tone,
            departure=-1 if first.fault else ON_APPEARANCE,  # Faults affect only packets that are in flight.
            covered=covered,
            is_lost=first.fault is FaultKind.LOSS,
        )
        self._canvas.sprites |= {packet: sprite._replace(text=str(packet.seq)) for packet in packets}

    def _list_arrivals(self, since: int) -> dict[Packet, int]:
        """Return the packets that have just arrived, each mapped to the frame index `since`.

        The result is empty unless `since` is the index of the previous frame.
        """
        frames = self._run.frames
        is_summary = self._frame is frames[-1] and not self._is_faulty  # A summary omits the packets in flight.
        if since != self._index - 1 or is_summary:
            return {}
        # A packet that was just lost or delayed also disappears, but it doesn't count as having arrived.
        packets = self._frame.packets
        without_faults = {replace(packet, fault=None) for packet in packets if packet.fault is not FaultKind.DUPLICATE}
        arrived = set(frames[since].packets).difference(without_faults, packets)
        return dict.fromkeys(arrived, since)


def _fit_end(label: str, spans: Line, width: int) -> Line:
    """Return a row of at most `width` cells. If it is too long, drop the label first, and then the first spans."""
    row = [(label, Tone.DIM), *spans]
    if measure_line(row) <= width:
        return row
    row = spans
    while measure_line(row) > width and len(spans) > 1:
        spans = spans[1:]
        row = [("…", Tone.DIM), *spans]
    return row
