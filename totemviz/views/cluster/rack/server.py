"""Draws one node as a server: its name, its boxes, the wires between them, and its notes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from itertools import chain, pairwise

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.model.steps.layers import Layer
from totemviz.short_names import shorten_names
from totemviz.views.cluster.corosync_labels import STAGES
from totemviz.views.cluster.rack.boxes import ATTACHED, CACHE, CLIENT, COROSYNC, DISK, GUESTS, HA, Box
from totemviz.views.cluster.rack.layout import MAX_BOX_HEIGHT, RING_INDENT, UPPER_BOX_HEIGHT, RackLayout
from totemviz.views.cluster.rack.lettering import (
    CENTER,
    LEFT,
    PADDING,
    RIGHT,
    Lettering,
    Urgency,
    measure_label,
    rank_label,
)
from totemviz.views.cluster.rack.wires import IDLE_COLOR, draw_border, draw_connection, trace_wire
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, TokenMotion, WireScene, create_label
from totemviz.views.drawing.canvas import Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import choose_fitting_wording, choose_label

_HEAVY_BORDER = "┏━┓┃┗┛"
_COMPARTMENT_BORDER = "┬─╮│┴╯"
_TOKEN = create_label("token", Tone.TOKEN, "token", solid=True, term="token")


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
        self._has_upper_boxes = layout.shape.upper == UPPER_BOX_HEIGHT and not layout.omitted
        self._idle_color = Tone.LINE if node.is_offline else IDLE_COLOR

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
        bypass = self._draw_bypass()
        for box, labels in contents.items():
            self._fill(box, server.boxes[box], labels)
        self.notes += self._lettering.scatter([self._node.ring_id_write.caption], bypass, CENTER)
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
        """Draw the most urgent labels in a box, and a bar for its timer. The other labels can become notes."""
        lines = self._list_lines(box, frame)
        if box is CACHE and self._node.sqlite.tone is Tone.PROBLEM:  # One unbroken line leads from pmxcfs to the disk.
            self._canvas.put(self._pmxcfs.right, lines[0].y, "━" * (frame.right - self._pmxcfs.right), Tone.PROBLEM)
            del lines[0]
        alignment = LEFT if box.gaps is ATTACHED or box is HA else CENTER
        ranked = sorted(labels, key=rank_label)
        chosen = sorted(ranked[: len(lines)], key=labels.index)
        self._add_notes(ranked[len(lines) :], box.noun)
        timer = NO_LABEL
        while chosen:
            label = chosen.pop(0)
            regions = self._write_inside(label, lines[: len(lines) - len(chosen)], alignment)
            del lines[: len(regions)]
            if not regions:
                self._add_notes([label], box.noun)
            elif label.share is not None:
                timer = label
        if timer.share is not None and lines:
            self._canvas.put_bar(*lines[-1].offset, lines[-1].width, 1 - timer.share, timer.tone, thin=True)

    def _write_inside(self, label: Label, lines: list[Region], alignment: float) -> list[Region]:
        write = partial(self._lettering.write, alignment=alignment)
        if label in self._node.values:  # The line of a file can have any length.
            return write(label, lines[:2]) or write(label.narrow_to(lines[0].width - PADDING), lines)
        if label.share is not None and len(lines) == 2:  # If possible, leave a line for the bar.
            return write(label, lines[:1]) or write(label, lines)
        return write(label, lines)

    # Wires

    def _draw_wire(self, wire: WireScene, left: Region, right: Region) -> list[Label]:
        """Draw the wire between two boxes. If its chip doesn't fit, return it, so that the left box can show it."""
        y = self._server.wire_y
        line = Region(left.right, y, right.x - left.right, 1)
        draw_connection(self._canvas, trace_wire((line.x - 1, y), (line.right, y)), wire, self._idle_color)
        shaft = line.shrink((0, 1, 0, 0))
        is_chip_placed = bool(self._lettering.write(wire.chip, [shaft], RIGHT))
        if wire.caption:
            lines = [line._replace(y=row) for row in right.line_range if row != y]
            if not self._lettering.write(wire.caption, lines or [shaft] * (not is_chip_placed), CENTER):
                self._add_notes([wire.caption])
        return [wire.chip] if wire.chip.solid and not is_chip_placed else []

    def _draw_bypass(self) -> Region:
        """If corosync itself waits for the disk, draw a wire below pmxcfs, and return the line for its caption."""
        server = self._server
        if not (self._node.ring_id_write.flow and self._has_borders and DISK in server.boxes):
            return Region()
        x = server.boxes[COROSYNC].right - 1
        y = server.row.bottom - (not self._layout.shape.gap)
        disk = server.boxes[DISK]
        wire = trace_wire((x, server.row.bottom - 2), (x, y), (disk.x, disk.bottom - 2))
        draw_connection(self._canvas, wire, self._node.ring_id_write)
        return Region.from_corners(x + 1, y, disk.x - 1, y + 1)

    # The clients of pmxcfs

    def _draw_upper_boxes(self) -> None:
        """Draw the client, HA, and the guests in boxes above the main row."""
        server = self._server
        top = server.region.y
        disk = server.boxes[DISK]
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
            self._join(CLIENT, client.right - 1, top + 1)
            self._lettering.write(self._node.fuse.caption, [Region(client.right, top, ha.x - client.right, 1)], LEFT)
        if self._is_revealed(HA):
            self._join(HA, ha.x, top + 1)

    def _find_port(self, box: Box) -> int:
        """Return the column in which the wire of the client or of HA enters pmxcfs."""
        ha_x = self._pmxcfs.right - 2
        return ha_x if box is HA else min(self._pmxcfs.x + len("╭ pmxcfs ─"), ha_x - 1)

    def _join(self, box: Box, x: int, y: int) -> None:
        """Draw the wire from the client or from HA, which begins at (`x`, `y`), down to pmxcfs."""
        wire = trace_wire((x, y), (self._find_port(box), self._server.wire_y))
        wire, scene = (wire[::-1], self._node.renewal) if box is HA else (wire, self._node.fuse)
        draw_connection(self._canvas, wire, scene, Tone.LINE)
        if self._has_borders and not scene.flow:
            self._canvas.put(self._find_port(box), self._pmxcfs.y, "┴", self._idle_color)

    def _find_gap_at(self, x: int) -> Region:
        """Return the unused cells around a column in the line above pmxcfs. The region is empty if there are none."""
        gaps = self._lettering.iter_gaps(self._server.notes)
        return next((gap for gap in gaps if gap.contains(x, self._pmxcfs.y - 1)), Region())

    def _draw_unboxed(self, box: Box, labels: list[Label]) -> None:
        """Draw the client to the left of its wire, or HA to the right of its wire. Without room, draw a note."""
        x = self._find_port(box)
        gap = self._find_gap_at(x)
        stub = Region(x - (box is CLIENT), gap.y, 2, 1)
        left, right, alignment = (stub.right, gap.right, LEFT) if box is HA else (gap.x, stub.x, RIGHT)
        heading = self._name(box)._replace(kind="heading", term=box.term)
        essential = sorted(labels, key=rank_label)[:1]
        if not gap or sum(map(measure_label, (heading, *essential))) > right - left:
            self._lettering.scatter((label.add_prefix(box.noun) for label in essential), self._server.notes)
            return
        self._join(box, left if box is HA else right - 1, gap.y)
        self._lettering.reserve(stub)
        self._add_notes(self._lettering.write_row([heading, *labels], Region(left, gap.y, right - left, 1), alignment))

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
        unboxed = self._read_unboxed()
        if Urgency.HIGHLIGHT not in map(rank_label, chain(*unboxed.values())):
            self._draw_highlight(node.highlight.shorten() if unboxed else node.highlight)
        for box in sorted(unboxed, key=lambda box: Urgency.HIGHLIGHT not in map(rank_label, unboxed[box])):
            self._draw_unboxed(box, unboxed[box])
            self._draw_highlight(node.highlight)
        if CLIENT in unboxed:
            self._lettering.write(node.fuse.caption, [self._find_gap_at(self._find_port(CLIENT) + 1)])
        shares_wall = self._scene.splits and not self._layout.shape.gap
        notes = node.status.shorten() if shares_wall else node.status, *self.notes
        self._lettering.scatter((note for note in notes if note.kind != node.highlight.kind), area)
        self._lettering.scatter(
            self._list_corner_labels(), area._replace(height=1).shrink((0, 0, 0, area.width // 2)), RIGHT
        )

    def _is_unboxed(self, box: Box) -> bool:
        has_box = self._has_upper_boxes or box in (*self._server.boxes, *self._layout.omitted)
        return not has_box and self._is_revealed(box)

    def _read_unboxed(self) -> dict[Box, list[Label]]:
        """Return the labels of the clients of pmxcfs that have no box, but have something to show."""
        unboxed = {}
        if self._is_unboxed(CLIENT) and (any(self._node.client) or Layer.NAMES in self._scene.layers):
            unboxed[CLIENT] = self._read(CLIENT)
        if self._is_unboxed(HA) and (labels := [each for each in self._read(HA) if each.tone is not Tone.FAINT]):
            unboxed[HA] = labels
        return unboxed

    def _list_corner_labels(self) -> list[Label]:
        """Return the facts that a box or its title would show, if there were room for it."""
        if self._is_unboxed(GUESTS) and not self._scene.is_following_write:
            return [label for label in self._read(GUESTS) if not label.is_highlight]
        return [self._node.ha_role] if HA in self._server.boxes and not self._has_borders else []

    def _draw_highlight(self, label: Label) -> None:
        """Draw the label of the current step as a note, unless the server already shows the step."""
        if label and self._lettering.highlighted_rows.isdisjoint(self._server.region.line_range):
            gap = self._lettering.find_widest_gap(self._server.notes)
            self._lettering.write(label.narrow_to(gap.width - PADDING), [gap])
