"""The figure of one running cluster: the ring, the parts of node C, and the writes of the two clients."""

from __future__ import annotations

from totemviz.lessons.stall.cluster import FIRST_WRITE_NS, VICTIM, WITNESS, StallCluster
from totemviz.lessons.stall.text import format_wait
from totemviz.model.analysis.disk_chain import MIN_WAIT_NS
from totemviz.units import MS
from totemviz.views.cluster.rack.boxes import COROSYNC, DISK, PMXCFS, Box
from totemviz.views.cluster.ring_style import RING_COLOR
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import SENDER_TONES, TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.drawing.wires import IDLE_COLOR, Stroke, draw_border, draw_wires, trace_wire

_MIN_WIDE_WIDTH = 66
_MIN_BOX_WIDTH = len("│blocked│")
_TAIL_LENGTH = 7
_WRITE_CELL_NS = 500 * MS
_FADED_RED = Blend(Tone.PAGE, Tone.PROBLEM, 0.6)


class Figure:
    """Draws a cluster in an area with at least five rows. The boxes keep their positions.

    Args:
        canvas: Where to draw.
        area: The cells for the figure.
        cluster: The cluster.
        token_laps: How many laps the drawn token has made.
        is_faded: Whether to draw the problems of node C faintly, so that the eye moves to the other cluster.
    """

    def __init__(
        self, canvas: Canvas, area: Region, cluster: StallCluster, token_laps: float, *, is_faded: bool
    ) -> None:
        self._canvas = canvas
        self._area = area
        self._cluster = cluster
        self._chain = cluster.chain
        self._token_laps = token_laps
        self._is_faded = is_faded
        self._red: Paint = _FADED_RED if is_faded else Tone.PROBLEM
        self._is_wide = area.width >= _MIN_WIDE_WIDTH
        self._name_of_c = "node C" if self._is_wide else "C"
        self._y = area.y + area.height // 2
        self._ring = area._replace(width=area.width // 4 if self._is_wide else area.width // 4 - 1)
        left = self._ring.right + (4 if self._is_wide else 1)
        right = area.right - 1 if self._is_wide else area.right
        width = max(_MIN_BOX_WIDTH, area.width // 14 * 2 + 1)  # An odd width centers the words.
        self._corosync = Region(left, self._y - 1, width + (2 if self._is_wide else 1), 3)
        self._disk = Region(right - width, self._y - 1, width, 3)
        self._pmxcfs = Region((self._corosync.right + self._disk.x - width + 1) // 2, self._y - 1, width, 3)

    def draw(self) -> None:
        """Draw all parts."""
        self._draw_node()
        self._draw_ring()
        self._draw_writes(WITNESS, "A", self._area.y)
        self._draw_writes(VICTIM, "C", self._area.bottom - 1)

    # The parts of node C

    def _draw_node(self) -> None:
        chain = self._chain
        if not chain.is_fenced:
            left = self._ring.right - 2 - len(self._name_of_c) // 2
            self._canvas.shade(*Region.from_corners(left, self._y - 1, self._area.right, self._area.bottom), Tone.BOX)
        self._draw_wire(self._corosync, self._pmxcfs, "waits" if chain.waits_for_pmxcfs else "")
        call = "fsync" if chain.is_in_fsync else "write"
        self._draw_wire(self._pmxcfs, self._disk, call if chain.is_pmxcfs_blocked else "")
        if chain.queued and not chain.is_corosync_blocked:
            self._draw_queue()
        self._draw_box(COROSYNC, self._corosync, "blocked" if chain.is_corosync_blocked else "")
        self._draw_box(PMXCFS, self._pmxcfs, "blocked" if chain.is_pmxcfs_blocked else "")
        self._draw_box(DISK, self._disk, "stalled" if chain.is_disk_stalled else "")
        self._canvas.hotspots.append(Hotspot(self._disk.pad(columns=1, rows=1), command="fault"))

    def _draw_wire(self, left: Region, right: Region, wait: str) -> None:
        """Draw the wire between two boxes, as a red arrow with the caption `wait` if the left box is waiting."""
        length = right.x - left.right
        if wait:
            self._canvas.put(left.right, self._y, "━" * (length - 1) + "▶", self._red)
            self._canvas.put_centered(left.right + length // 2, self._y - 1, choose_label([wait], length), self._red)
        else:
            self._canvas.put(left.right, self._y, "─" * length, Tone.LINE if self._chain.is_fenced else IDLE_COLOR)

    def _draw_queue(self) -> None:
        queued = self._chain.queued
        length = self._pmxcfs.x - self._corosync.right
        self._canvas.put_right(self._pmxcfs.x, self._y, "■" * min(queued, length - 1) + "▶", Tone.DATA)
        caption = choose_label([f"{queued} queued", f"queue {queued}", str(queued)], length)
        self._canvas.put_centered(self._corosync.right + length // 2, self._y - 1, caption, Tone.DATA)

    def _draw_box(self, box: Box, frame: Region, problem: str) -> None:
        canvas = self._canvas
        middle = frame.x + frame.width // 2
        if self._chain.is_fenced:
            self._draw_frame(box, frame, Tone.LINE, Tone.FAINT)
            canvas.put_centered(middle, self._y, "off", Tone.FAINT)
        elif not problem:
            self._draw_frame(box, frame, IDLE_COLOR, Tone.TEXT)
            canvas.put_centered(middle, self._y, "ok", Tone.FAINT)
        elif self._is_faded:
            self._draw_frame(box, frame, self._red, Tone.FAINT)
            canvas.put_centered(middle, self._y, problem, self._red)
        else:
            canvas.shade(*frame, Blend(Tone.PAGE, Tone.PROBLEM, TINT))
            self._draw_frame(box, frame, Tone.PROBLEM, Tone.HEAD)
            if box is DISK:
                canvas.put(frame.x + 1, self._y, problem.center(frame.width - 2), Tone.INK, Tone.PROBLEM, bold=True)
            else:
                canvas.put_centered(middle, self._y, problem, Tone.PROBLEM, bold=True)

    def _draw_frame(self, box: Box, frame: Region, color: Paint, title_tone: Tone) -> None:
        draw_border(self._canvas, frame, box.border, color)
        name = box.names[0]
        self._canvas.put(frame.x + 1, frame.y, choose_label([f" {name} ", name], frame.width - 2), title_tone)
        self._canvas.hotspots.append(Hotspot(frame, box.term))

    # The ring

    def _draw_ring(self) -> None:
        chain = self._chain
        left = self._ring.x
        top = self._ring.y
        right = self._ring.right - 1
        bottom = self._ring.bottom - 1
        # Once node C is removed, the ring closes to the left of its name.
        closed_right = right - 2 - len(self._name_of_c) // 2 if self._is_wide else right - 2
        middle = (left + closed_right + 1) // 2
        places = {Offset(middle, top): "A", Offset(middle, bottom): "B", Offset(right, self._y): self._name_of_c}
        if chain.is_removed:
            right = closed_right
        # The token passes A, B, and C counterclockwise.
        loop = trace_wire((right, self._y), (right, top), (left, bottom), (right, self._y))[:-1]
        closed_loop = (*loop, *loop[:2])
        token = loop[0] if chain.is_token_stuck else None
        if chain.is_circulating:
            draw_wires(self._canvas, (closed_loop,), RING_COLOR)
            token = self._draw_tail(loop)
        else:
            draw_wires(self._canvas, (closed_loop,), Tone.FAINT, Stroke.DASHED)
        for (place, name), tone in zip(places.items(), SENDER_TONES, strict=False):
            is_off = chain.is_fenced and name == self._name_of_c
            label = f" {name} " if self._is_wide or name != self._name_of_c else name
            self._canvas.put_centered(place.x, place.y, label, Tone.FAINT if is_off else tone, bold=True)
        if token is not None:
            members = {place: name for place, name in places.items() if name != self._name_of_c or not chain.is_removed}
            self._draw_token(token, members)
        self._draw_legend(middle, closed_right - left - 1)

    def _draw_tail(self, loop: tuple[Offset, ...]) -> Offset:
        """Draw the cells that the token has just passed, and return its position."""
        # A cell is twice as high as it is wide, so the token stays twice as long in a cell of a vertical side.
        path: list[Offset] = []
        for cell in loop:
            path.append(cell)
            if self._ring.y < cell.y < self._ring.bottom - 1:
                path.append(cell)
        index = int(self._token_laps % 1 * len(path))
        tail = dict.fromkeys(path[index - back] for back in range(_TAIL_LENGTH))
        draw_wires(self._canvas, (tuple(tail),), Tone.TOKEN, Stroke.HEAVY)
        return path[index]

    def _draw_token(self, token: Offset, places: dict[Offset, str]) -> None:
        """Draw the token as a chip. At a node, the chip has the node's name."""
        place = next((each for each in places if each.y == token.y and abs(each.x - token.x) < 3), token)
        text = places.get(place, "◆")
        self._canvas.put_chip(place.x - len(text) // 2 - 1, place.y, text, Tone.TOKEN)

    def _draw_legend(self, middle: int, width: int) -> None:
        """Name the token in the center of the ring, and give its laps or its problem."""
        canvas = self._canvas
        name = choose_label(["◆ token", "token"], width)
        if self._chain.is_circulating:
            laps = f"{self._cluster.laps:,.0f}"
            canvas.put_centered(middle, self._y - 1, name, Tone.TOKEN)
            canvas.put_centered(middle, self._y, choose_label([f"{laps} laps", laps], width), Tone.DIM)
        else:
            canvas.put_centered(middle, self._y - 1, name, Tone.PROBLEM)
            canvas.put_centered(middle, self._y, "stuck" if self._chain.is_token_stuck else "lost", Tone.PROBLEM)

    # The clients

    def _draw_writes(self, nodeid: int, letter: str, y: int) -> None:
        """Draw a client's writes on a time axis: a check mark for success, a cross for an error, a line for a wait."""
        canvas = self._canvas
        now_ns = self._cluster.now_ns
        x = canvas.put(self._corosync.x + 1, y, "writes on ", Tone.DIM)
        x = canvas.put(x, y, letter, SENDER_TONES[nodeid - 1], bold=True) + 1
        cell_count = self._disk.right - x - len(" waits 0.0 s")
        # Scrolling by one cell would make a row of check marks flicker, so it scrolls by two.
        first = max(FIRST_WRITE_NS // _WRITE_CELL_NS - 1, (now_ns // _WRITE_CELL_NS - cell_count + 2) // 2 * 2)
        for write in reversed(self._cluster.list_writes(nodeid)):
            is_waiting = not write.is_finished
            start = max(0, write.started_ns // _WRITE_CELL_NS - first)
            end = (now_ns if is_waiting else write.finished_ns) // _WRITE_CELL_NS - first
            if end < 0:
                break
            canvas.put(x + start, y, "━" * (end - start), self._red)
            if is_waiting and now_ns - write.started_ns >= MIN_WAIT_NS:
                canvas.put(x + end, y, f"━ waits {format_wait(now_ns - write.started_ns)}", self._red)
            elif write.failed:
                canvas.put(x + end, y, "✕", Tone.PROBLEM, bold=True)
            elif write.succeeded:
                canvas.put(x + end, y, "✓", Tone.SUCCESS, bold=True)
