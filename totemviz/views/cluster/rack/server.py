"""Draws one node as a server: its name, its boxes, the wires between them, and its notes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.model.steps.layers import HA_LAYERS, Layer
from totemviz.short_names import shorten_names
from totemviz.views.cluster.corosync_labels import STAGES
from totemviz.views.cluster.rack.boxes import ATTACHED, CACHE, CLIENT, COROSYNC, GUESTS, HA, Box
from totemviz.views.cluster.rack.layout import MAX_BOX_HEIGHT, RING_INDENT, UPPER_BOX_HEIGHT, RackLayout
from totemviz.views.cluster.rack.lettering import CENTER, LEFT, PADDING, RIGHT, Lettering, Urgency, rank_label
from totemviz.views.cluster.rack.wires import IDLE_COLOR, Wire, draw_connection, trace_wire
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, TokenMotion, WireScene, create_label
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_fitting_wording, choose_label

_HEAVY_BORDER = "┏━┓┃┗┛"
_COMPARTMENT_BORDER = "┬─╮│┴╯"
_TOKEN = create_label("token", Tone.TOKEN, "token", solid=True, term="token")


def draw_border(canvas: Canvas, frame: Region, border: str, color: Paint) -> None:
    """Draw the outline of an empty box. `border` has the same form as `Box.border`."""
    top_left, edge, top_right, side, bottom_left, bottom_right = tuple(border)
    inner = frame.width - 2
    canvas.put(frame.x, frame.y, top_left + edge * inner + top_right, color)
    for y in frame.line_range[1:-1]:
        canvas.put(frame.x, y, side + " " * inner + side, color)
    canvas.put(frame.x, frame.bottom - 1, bottom_left + edge * inner + bottom_right, color)


class ServerPainter:
    """Draws one server. Call `draw_boxes` before the ring is drawn, and `draw_notes` after it.

    Attributes:
        notes: The labels that have no other place. They are drawn beside the node's name.
    """

    def __init__(self, lettering: Lettering, scene: ClusterScene, layout: RackLayout, node: NodeScene) -> None:
        self.notes: list[Label] = []
        self._lettering = lettering
        self._canvas = lettering.canvas
        self._scene = scene
        self._layout = layout
        self._node = node
        self._server = layout.servers[node.nodeid]
        self._pmxcfs = self._server.find_box("pmxcfs")
        self._has_borders = layout.shape.has_borders
        self._has_upper_ha = Layer.DISK in scene.planned_layers and bool(scene.layers & HA_LAYERS)
        self._has_upper_boxes = layout.shape.upper == UPPER_BOX_HEIGHT and not layout.omitted
        self._idle_color = Tone.LINE if node.is_offline else IDLE_COLOR
        self._highlight = node.highlight
        """The label of the current step, until a box or a wire has shown it."""

    def draw_boxes(self, *, is_selected: bool) -> None:
        """Draw the server with its name, its boxes, and their wires."""
        server = self._server
        self._canvas.hotspots.append(Hotspot(server.region, nodeid=self._node.nodeid))
        self._canvas.shade(*server.region, Tone.PAGE if self._node.is_offline else Tone.BOX)
        contents = {box: self._read(box) for box in server.boxes if self._is_revealed(box)}
        for left, box in pairwise(contents):
            if box.read_wire is not None:
                contents[left][:0] = self._draw_wire(box.read_wire(self._node), server.boxes[left], server.boxes[box])
        for box, labels in contents.items():
            self._draw_frame(box, server.boxes[box], labels)
        self._draw_waits()
        for box, labels in contents.items():
            self._fill(box, server.boxes[box], labels)
        self._draw_ring_id_label()
        for box in filter(self._is_revealed, self._layout.omitted):
            self._add_notes(self._read(box), box.noun)
        if self._has_upper_boxes:
            self._draw_upper_boxes()
        self._draw_name(is_selected)

    def _is_revealed(self, box: Box) -> bool:
        layers = {Layer.PMXCFS} if box.term == "pmxcfs" else box.layers
        return box is COROSYNC or not self._scene.layers.isdisjoint(layers)

    def _read(self, box: Box) -> list[Label]:
        """Return the labels of a box. If two of them state the same fact, keep the later one."""
        labels = list({label.kind: label for label in box.read(self._scene, self._node) if label}.values())
        return self._add_token(labels) if box is COROSYNC else labels

    def _add_token(self, labels: list[Label]) -> list[Label]:
        """Return the labels of corosync with the token's name or, in a tall box, with all four stages."""
        node = self._node
        height = self._layout.shape.box
        token = self._scene.find_ring(node.nodeid).token
        if token is None or (token.node, token.motion, token.tone) != (node.nodeid, TokenMotion.VISITING, Tone.TOKEN):
            return labels or list(STAGES) * (height > MAX_BOX_HEIGHT)
        if node.stage and height > MAX_BOX_HEIGHT:
            return [node.stage if stage.term == node.stage.term else stage for stage in STAGES] + labels[1:]
        others = [label for label in labels if label.kind not in ("has_token", "holds_token")]
        has_room = len(others) < height - self._has_borders
        return [_TOKEN, *others] if has_room and not node.stage else labels

    def _add_notes(self, labels: Iterable[Label], noun: str = "") -> None:
        """Keep those labels as notes that are too important to omit."""
        for label in labels:
            if rank_label(label) in (Urgency.PROBLEM, Urgency.ACTING):
                needs_noun = isinstance(label.kind, State) or label in self._node.values
                self.notes.append(label.add_prefix(noun * needs_noun))

    def _write(self, label: Label, lines: Sequence[Region], alignment: float) -> list[Region]:
        regions = self._lettering.write(label, lines, alignment)
        if regions and label.is_highlight:
            self._highlight = NO_LABEL
        return regions

    # Boxes

    def _choose_accent(self, box: Box, labels: Sequence[Label]) -> tuple[Tone | None, bool]:
        """Return the color of a box, which is None if the box is calm, and whether the current step is about it."""
        first = min(labels, key=rank_label, default=NO_LABEL)
        is_current = first.is_highlight or self._node.acting_part == box.term
        is_affected = first.tone in (Tone.PROBLEM, Tone.MEMBERSHIP) and not self._node.is_offline
        return first.tone if is_current or is_affected else None, is_current

    def _draw_frame(self, box: Box, frame: Region, labels: Sequence[Label]) -> None:
        canvas = self._canvas
        accent, is_current = self._choose_accent(box, labels)
        canvas.hotspots.append(Hotspot(frame, box.term))
        if accent:
            canvas.shade(*frame, Blend(Tone.PAGE, accent, TINT))
        elif not self._has_borders:
            canvas.shade(*frame, Tone.BOX if self._node.is_offline else Tone.BLOCK)
        if not self._has_borders:
            return
        is_quiet = all(label in STAGES for label in labels) or frame.y < self._server.row.y
        idle_color = Tone.LINE if is_quiet else self._idle_color
        is_compartment = box.gaps is ATTACHED and box not in (COROSYNC, CLIENT)
        border = _COMPARTMENT_BORDER if is_compartment else box.border
        draw_border(canvas, frame, _HEAVY_BORDER if is_current else border, accent or idle_color)
        line = self._list_lines(box, frame)[0]._replace(y=frame.y)
        idle_tone = Tone.FAINT if idle_color is Tone.LINE else Tone.TEXT
        title = self._name(box)._replace(tone=Tone.HEAD if accent else idle_tone)
        self._lettering.put(title, title.fit(line.width - PADDING), line)

    def _name(self, box: Box) -> Label:
        roles = {HA: self._node.ha_role, CLIENT: self._node.client_name}
        return roles.get(box) or Label("name", Tone.DIM, box.names)

    def _list_lines(self, box: Box, frame: Region) -> list[Region]:
        """Return the lines for the labels of a box. The last one is its bottom border, if it has one."""
        x = frame.x + (RING_INDENT + 1 if box is COROSYNC else self._has_borders)
        if frame.overlaps(self._server.name):
            x = self._server.name.right
        width = frame.right - self._has_borders - x
        return [Region(x, y, width, 1) for y in frame.line_range[self._has_borders :]]

    def _fill(self, box: Box, frame: Region, labels: Sequence[Label]) -> None:
        """Draw the most urgent labels in a box, and a bar for its timer."""
        lines = self._list_lines(box, frame)
        if box is CACHE and self._node.sqlite.tone is Tone.PROBLEM:  # The red line runs through the first line.
            lines = lines[1:] or lines
        alignment = LEFT if box.gaps is ATTACHED or box is HA else CENTER
        chosen = sorted(labels, key=rank_label)[: len(lines)]
        unplaced = [label for label in labels if label not in chosen]
        timers = []
        for index, label in enumerate(sorted(chosen, key=labels.index), 1):
            own_lines = lines[: len(lines) - len(chosen) + index]
            leaves_bar = label.share is not None and len(own_lines) == len(lines) == 2
            regions = self._write(label, own_lines[:leaves_bar], alignment) or self._write(label, own_lines, alignment)
            if not regions and label in self._node.values:  # The line of a file can have any length.
                regions = self._write(label.narrow_to(lines[0].width - PADDING), own_lines, alignment)
            if not regions:
                unplaced.append(label)
            elif label.share is not None:
                timers.append((1 - label.share, label.tone))
            del lines[: len(regions)]
        self._add_notes(unplaced, box.noun)
        if timers and lines:
            self._canvas.put_bar(*lines[-1][:3], *timers[-1], thin=True)

    # Wires

    def _draw_wire(self, wire: WireScene, left: Region, right: Region) -> list[Label]:
        """Draw the wire between two boxes. If its chip doesn't fit, return it, so that the left box can show it."""
        y = self._server.wire_y
        line = Region(left.right, y, right.x - left.right, 1)
        draw_connection(self._canvas, trace_wire((line.x - 1, y), (line.right, y)), wire, self._idle_color)
        shaft = line.shrink((0, 1, 0, 0))
        is_chip_placed = bool(self._write(wire.chip, [shaft], RIGHT))
        if wire.caption:
            lines = [line._replace(y=row) for row in right.line_range if row != y]
            if not self._write(wire.caption, lines or [shaft] * (not is_chip_placed), CENTER):
                self._add_notes([wire.caption])
        return [wire.chip] if wire.chip.solid and not is_chip_placed else []

    def _draw_waits(self) -> None:
        """Continue the red line through the page cache, and draw corosync's own line to the disk."""
        server = self._server
        if self._node.sqlite.tone is Tone.PROBLEM and Layer.DISK in self._scene.layers:
            length = server.find_box("page cache").right - self._pmxcfs.right
            self._canvas.put(self._pmxcfs.right, server.wire_y, "━" * length, Tone.PROBLEM)
        if bypass := self._find_bypass():
            corosync_y = server.row.bottom - 2
            disk_y = server.find_box("disk").bottom - 2
            wire = trace_wire((bypass.x, corosync_y), bypass.offset, (bypass.right, disk_y))
            draw_connection(self._canvas, wire, self._node.ring_id_write)

    def _find_bypass(self) -> Region:
        """Return the line below pmxcfs in which corosync waits for the disk, or an empty region."""
        server = self._server
        if not (self._node.ring_id_write.caption and self._has_borders and server.find_box("disk")):
            return Region()
        y = server.row.bottom - (not self._layout.shape.gap)
        return Region.from_corners(server.boxes[COROSYNC].right - 1, y, server.find_box("disk").x, y + 1)

    def _draw_ring_id_label(self) -> None:
        line = self._find_bypass().shrink((0, 1, 0, 1))
        self.notes += self._lettering.scatter([self._node.ring_id_write.caption], line, CENTER)

    # The clients of pmxcfs

    def _draw_upper_boxes(self) -> None:
        """Draw the client, HA, and the guests in boxes above the main row."""
        server = self._server
        top = server.region.y
        disk = server.find_box("disk")
        client = Region.from_corners(server.boxes[COROSYNC].right, top, self._pmxcfs.x + 4, server.row.y)
        ha = Region.from_corners(self._pmxcfs.right + 2, top, disk.x - 1, server.row.y)
        guests = Region.from_corners(disk.x, top, disk.right, server.row.y)
        for box, frame in (CLIENT, client), (HA, ha), (GUESTS, guests):
            if self._is_revealed(box):
                labels = self._read(box)
                self._draw_frame(box, frame, labels)
                self._fill(box, frame, labels)
                self._lettering.reserve(frame)
        self._lettering.reserve(client.union(ha))
        if self._is_revealed(CLIENT):
            self._join_client(client.right - 1, top + 1)
            self._write(self._node.fuse.caption, [Region(client.right, top, ha.x - client.right, 1)], LEFT)
        if self._has_upper_ha:
            self._join_ha(ha.x, top + 1)

    @property
    def _client_x(self) -> int:
        """The column in which the client's wire enters pmxcfs."""
        return min(self._pmxcfs.x + len("╭ pmxcfs ─"), self._pmxcfs.right - 3)

    def _join_client(self, x: int, y: int) -> None:
        wire = trace_wire((x, y), (self._client_x, self._server.wire_y))
        self._join(wire, self._node.fuse, self._client_x)

    def _join_ha(self, x: int, y: int) -> None:
        wire = trace_wire((x, y), (self._pmxcfs.right - 2, self._server.wire_y))
        self._join(wire[::-1], self._node.renewal, self._pmxcfs.right - 2)

    def _join(self, wire: Wire, scene: WireScene, x: int) -> None:
        draw_connection(self._canvas, wire, scene, Tone.LINE)
        if self._has_borders and not scene.flow:
            self._canvas.put(x, self._pmxcfs.y, "┴", self._idle_color)

    def _find_gap_at(self, x: int) -> Region:
        """Return the unused cells around a column in the line above pmxcfs. The region is empty if there are none."""
        gaps = self._lettering.iter_gaps(self._server.notes)
        return next((gap for gap in gaps if gap.contains(x, self._pmxcfs.y - 1)), Region())

    def _draw_client_line(self, labels: list[Label]) -> None:
        """Draw the client without a box, to the left of its wire."""
        name = self._name(CLIENT)
        gap = self._find_gap_at(self._client_x)
        line = Region.from_corners(gap.x + len(" client"), gap.y, self._client_x - 1, gap.bottom)
        first = min(labels, key=rank_label, default=NO_LABEL)
        if not gap or len(first.wordings[-1]) + PADDING > line.width:
            self.notes += (label.add_prefix(CLIENT.noun) for label in labels if label is first)
            return
        self._join_client(line.right - 1, line.y)
        self._lettering.reserve(Region(line.right, line.y, 2, 1))
        self._add_notes(self._lettering.write_row(labels, line, RIGHT), CLIENT.noun)
        self._lettering.write(name._replace(term="client"), [self._find_gap_at(gap.x)], RIGHT)

    def _draw_ha_line(self, labels: list[Label]) -> None:
        """Draw HA without a box, to the right of its wire."""
        x = self._pmxcfs.right - 2
        gap = self._find_gap_at(x)
        if gap.right - x > len("╭─ HA "):
            self._join_ha(x + 2, gap.y)
            self._lettering.reserve(Region(x, gap.y, 2, 1))
            name = self._lettering.put(Label("name", Tone.TEXT, term="HA"), "HA", Region(x + 2, gap.y, 3, 1))
            labels = self._lettering.write_row(labels, Region.from_corners(name.right, gap.y, gap.right, gap.bottom))
        self.notes += labels

    # The name and the notes

    def _draw_name(self, is_selected: bool) -> None:
        node = self._node
        line = self._server.name
        width = line.width - 1
        name = choose_label([node.short_name], width)
        if not name:
            names = shorten_names([each.short_name for each in self._scene.nodes.values()], width)
            name = choose_fitting_wording(width, names.get(node.short_name, node.short_name), str(node.nodeid))
        tone = Tone.FAINT if node.is_offline else self._scene.get_sender_tone(node.nodeid)
        end = self._lettering.put(Label("node", tone, solid=is_selected), name, line).right
        host_name = self._scene.shorten_host_name(node, line.right - end - is_selected)
        if host_name and node.host_name != node.short_name:
            host_line = Region(end + is_selected, line.y, cell_len(host_name), 1)
            self._lettering.put(Label("host", Tone.DIM), host_name, host_line)
            self._lettering.reserve(host_line.grow((0, 1, 0, 1)))

    def draw_notes(self) -> None:
        """Draw the node's status, the notes, and any clients of pmxcfs that have no boxes."""
        node = self._node
        area = self._server.notes
        client = [] if self._has_upper_boxes and self._is_revealed(CLIENT) else self._read(CLIENT)
        has_ha_line = self._has_upper_ha and not self._has_upper_boxes
        ha = [label for label in self._read(HA) if has_ha_line and rank_label(label) < Urgency.PLAIN]
        first_placed = len(self._lettering.placed)
        if not any(label.is_highlight for label in (*client, *ha)):
            self._draw_highlight(is_crowded=area.height == 1 and bool(client or ha))
        is_client_named = {Layer.NAMES, Layer.CLIENT} <= self._scene.layers and not self._has_upper_boxes
        if client or is_client_named:
            self._draw_client_line(client)
        if ha:
            self._draw_ha_line(ha)
        if not any(each.label.is_highlight for each in self._lettering.placed[first_placed:]):
            self._draw_highlight(is_crowded=False)
        if node.fuse.caption and not self._has_upper_boxes:
            self._lettering.write(node.fuse.caption, [self._find_gap_at(self._client_x + 1)])
        shares_wall = not self._layout.shape.gap and bool(self._scene.splits)
        notes = [node.status.shorten() if shares_wall else node.status, *self.notes]
        if has_ha_line:
            notes.append(node.guest_problem)
        elif HA in self._server.boxes and not self._has_borders:
            notes.append(node.ha_role)
        self._lettering.scatter((note for note in notes if note.kind != node.highlight.kind), area)
        if has_ha_line and self._has_borders and not self._scene.is_following_write:
            self._lettering.scatter(
                node.guests, Region.from_corners(self._pmxcfs.right, area.y, area.right, area.y + 1), RIGHT
            )

    def _draw_highlight(self, *, is_crowded: bool) -> None:
        """Draw the label of the current step as a note, unless it has been drawn."""
        label = self._highlight
        if not label:
            return
        gap = max(self._lettering.iter_gaps(self._server.notes), key=lambda gap: gap.width, default=Region())
        label = label.shorten() if is_crowded else label
        self._write(label.narrow_to(gap.width - PADDING), [gap], LEFT)
