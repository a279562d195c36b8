"""The diagram of a running cluster in which the user can stall node C's disk.

The ring is on the left, and the boxes for node C's corosync, pmxcfs, and disk are on the right. The rows above and
below the boxes show the writes from two clients, one on node A (`WITNESS`) and one on node C (`VICTIM`).
"""

from totemviz.activities.stall.cluster import FIRST_WRITE_NS, VICTIM, WITNESS, StallCluster
from totemviz.activities.stall.disk_chain import MIN_WAIT_NS
from totemviz.formatting import format_wait
from totemviz.units import MS
from totemviz.views.cluster.rack.boxes import COROSYNC, DISK, PMXCFS, Box
from totemviz.views.cluster.ring_style import RING_COLOR
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import SENDER_TONES, TINT, Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.drawing.wires import IDLE_COLOR, Stroke, draw_border, draw_wires, trace_wire

_WIDE_LAYOUT_WIDTH = 66
_MIN_BOX_WIDTH = len("│blocked│")
_BOX_HEIGHT = 3
_WIDE_RING_GAP = 4
_TAIL_LENGTH = 7
_SNAP_DISTANCE = 3
"""A token snaps to a node's name if it is fewer than this many columns away."""
_WRITE_CELL_NS = 500 * MS
"""The duration that one column represents in a client's row of writes."""
_FADED_RED = Blend(Tone.PAGE, Tone.PROBLEM, 0.6)


class Figure:
    """Draws a cluster in an area with at least five rows. The boxes keep their positions.

    Args:
        canvas: Where to draw.
        area: The cells for the figure.
        cluster: The cluster.
        token_laps: The number of laps that the animated token has completed.
        is_faded: Whether to dim node C's problems, which directs attention to the other cluster.
    """

    def __init__(
        self, canvas: Canvas, area: Region, cluster: StallCluster, token_laps: float, *, is_faded: bool
    ) -> None:
        self._canvas = canvas
        self._area = area
        self._cluster = cluster
        self._status = cluster.chain
        self._token_laps = token_laps
        self._is_faded = is_faded
        self._red: Paint = _FADED_RED if is_faded else Tone.PROBLEM
        self._is_wide = area.width >= _WIDE_LAYOUT_WIDTH
        self._name_of_c = "node C" if self._is_wide else "C"
        self._middle_y = area.y + area.height // 2
        ring_width = area.width // 4
        box_width = max(_MIN_BOX_WIDTH, area.width // 14 * 2 + 1)  # Use an odd width to center the text.
        if self._is_wide:
            self._ring = area._replace(width=ring_width)
            left = self._ring.right + _WIDE_RING_GAP
            right = area.right - 1
            corosync_width = box_width + 2
        else:
            self._ring = area._replace(width=ring_width - 1)
            left = self._ring.right + 1
            right = area.right
            corosync_width = box_width + 1
        top = self._middle_y - 1
        self._corosync = Region(left, top, corosync_width, _BOX_HEIGHT)
        self._disk = Region(right - box_width, top, box_width, _BOX_HEIGHT)
        self._pmxcfs = Region((self._corosync.right + self._disk.x - box_width + 1) // 2, top, box_width, _BOX_HEIGHT)

    def draw(self) -> None:
        self._draw_node()
        self._draw_ring()
        self._draw_writes(WITNESS, "A", self._area.y)
        self._draw_writes(VICTIM, "C", self._area.bottom - 1)

    # The parts of node C

    def _draw_node(self) -> None:
        status = self._status
        if not status.is_fenced:  # A shared background shows that the boxes belong to node C.
            c_x = self._ring.right - 1
            left = c_x - len(f" {self._name_of_c} ") // 2
            self._canvas.shade(
                *Region.from_corners(left, self._middle_y - 1, self._area.right, self._area.bottom), Tone.BOX
            )
        self._draw_wire(self._corosync, self._pmxcfs, "waits" if status.waits_for_pmxcfs else "")
        call = "fsync" if status.is_in_fsync else "write"
        self._draw_wire(self._pmxcfs, self._disk, call if status.is_pmxcfs_blocked else "")
        if status.queued and not status.is_corosync_blocked:
            self._draw_queue()
        self._draw_box(COROSYNC, self._corosync, "blocked" if status.is_corosync_blocked else "")
        connection_problem = "offline" if status.is_pmxcfs_disconnected else ""
        self._draw_box(PMXCFS, self._pmxcfs, "blocked" if status.is_pmxcfs_blocked else connection_problem)
        self._draw_box(DISK, self._disk, "stalled" if status.is_disk_stalled else "")
        self._canvas.hotspots.append(Hotspot(self._disk.pad(columns=1, rows=1), command="fault"))

    def _draw_wire(self, left: Region, right: Region, wait: str) -> None:
        """Draw the wire between two boxes, as a red arrow with the caption `wait` if the left box is waiting."""
        length = right.x - left.right
        if wait:
            self._canvas.put(left.right, self._middle_y, "━" * (length - 1) + "▶", self._red)
            self._canvas.put_centered(
                left.right + length // 2, self._middle_y - 1, choose_label([wait], length), self._red
            )
        else:
            self._canvas.put(
                left.right, self._middle_y, "─" * length, Tone.LINE if self._status.is_fenced else IDLE_COLOR
            )

    def _draw_queue(self) -> None:
        queued = self._status.queued
        length = self._pmxcfs.x - self._corosync.right
        self._canvas.put_right(self._pmxcfs.x, self._middle_y, "■" * min(queued, length - 1) + "▶", Tone.DATA)
        middle = self._corosync.right + length // 2
        if length >= len("changes"):
            for y, word in enumerate(("queued", f" {queued} ", "changes"), self._middle_y - 1):
                self._canvas.put_centered(middle, y, word, Tone.DATA)
        else:
            self._canvas.put_centered(middle, self._middle_y - 1, choose_label([str(queued)], length), Tone.DATA)

    def _draw_box(self, box: Box, frame: Region, problem: str) -> None:
        canvas = self._canvas
        middle = frame.x + frame.width // 2
        if self._status.is_fenced:
            self._draw_frame(box, frame, Tone.LINE, Tone.FAINT)
            canvas.put_centered(middle, self._middle_y, "off", Tone.FAINT)
        elif not problem:
            self._draw_frame(box, frame, IDLE_COLOR, Tone.TEXT)
            canvas.put_centered(middle, self._middle_y, "ok", Tone.FAINT)
        elif self._is_faded:
            self._draw_frame(box, frame, self._red, Tone.FAINT)
            canvas.put_centered(middle, self._middle_y, problem, self._red)
        else:
            canvas.shade(*frame, Blend(Tone.PAGE, Tone.PROBLEM, TINT))
            self._draw_frame(box, frame, Tone.PROBLEM, Tone.HEAD)
            if box is DISK:
                canvas.put(
                    frame.x + 1, self._middle_y, problem.center(frame.width - 2), Tone.INK, Tone.PROBLEM, bold=True
                )
            else:
                canvas.put_centered(middle, self._middle_y, problem, Tone.PROBLEM, bold=True)

    def _draw_frame(self, box: Box, frame: Region, color: Paint, title_tone: Tone) -> None:
        draw_border(self._canvas, frame, box.border, color)
        name, *_ = box.names
        self._canvas.put(frame.x + 1, frame.y, choose_label([f" {name} ", name], frame.width - 2), title_tone)
        self._canvas.hotspots.append(Hotspot(frame, box.term))

    # The ring

    def _draw_ring(self) -> None:
        status = self._status
        left = self._ring.x
        top = self._ring.y
        right = self._ring.right - 1
        bottom = self._ring.bottom - 1
        # Once node C is removed, the ring closes to the left of its name.
        closed_right = right - 2 - len(self._name_of_c) // 2
        if closed_right <= left:  # A tiny terminal has no room for a ring.
            return
        middle = (left + closed_right + 1) // 2
        c_place = Offset(right, self._middle_y)
        places = {Offset(middle, top): "A", Offset(middle, bottom): "B", c_place: self._name_of_c}
        if status.is_removed:
            right = closed_right
        # The token passes A, B, and C counterclockwise.
        start = Offset(right, self._middle_y)
        loop = trace_wire(start, (right, top), (left, bottom), start)[:-1]
        closed_loop = (*loop, *loop[:2])  # The two ends of a wire aren't drawn, so they must overlap.
        token = start if status.is_token_stuck else None
        if status.is_circulating:
            draw_wires(self._canvas, (closed_loop,), RING_COLOR)
            token = self._draw_tail(loop)
        else:
            draw_wires(self._canvas, (closed_loop,), Tone.FAINT, Stroke.DASHED)
        for (place, name), tone in zip(places.items(), SENDER_TONES, strict=False):
            is_off = status.is_fenced and place == c_place
            is_cramped = place == c_place and not self._is_wide
            label = name if is_cramped else f" {name} "
            self._canvas.put_centered(place.x, place.y, label, Tone.FAINT if is_off else tone, bold=True)
        if status.is_removed:
            del places[c_place]
        if token is not None:
            self._draw_token(token, places)
        self._draw_legend(middle, closed_right - left - 1)

    def _draw_tail(self, loop: tuple[Offset, ...]) -> Offset:
        """Draw the trail behind the token, and return the token's position."""
        # A cell is twice as tall as it is wide, so the token spends twice as long in each cell on a vertical side.
        path: list[Offset] = []
        for cell in loop:
            path.append(cell)
            if self._ring.y < cell.y < self._ring.bottom - 1:
                path.append(cell)
        lap_share = self._token_laps % 1
        index = int(lap_share * len(path))
        tail = dict.fromkeys(path[index - back] for back in range(_TAIL_LENGTH))
        draw_wires(self._canvas, (tuple(tail),), Tone.TOKEN, Stroke.HEAVY)
        return path[index]

    def _draw_token(self, token: Offset, places: dict[Offset, str]) -> None:
        """Draw the token as a chip. When the token is at a node, the chip shows the node's name."""
        nearby = (node for node in places if node.y == token.y and abs(node.x - token.x) < _SNAP_DISTANCE)
        place = next(nearby, token)
        text = places.get(place, "◆")
        self._canvas.put_chip(place.x - len(text) // 2 - 1, place.y, text, Tone.TOKEN)

    def _draw_legend(self, middle: int, width: int) -> None:
        """Draw the token's legend in the center of the ring, with its lap count or its problem."""
        canvas = self._canvas
        name = choose_label(["◆ token", "token"], width)
        if self._status.is_circulating:
            laps = f"{self._cluster.laps:,.0f}"
            canvas.put_centered(middle, self._middle_y - 1, name, Tone.TOKEN)
            canvas.put_centered(middle, self._middle_y, choose_label([f"{laps} laps", laps], width), Tone.DIM)
        else:
            canvas.put_centered(middle, self._middle_y - 1, name, Tone.PROBLEM)
            canvas.put_centered(
                middle, self._middle_y, "stuck" if self._status.is_token_stuck else "lost", Tone.PROBLEM
            )

    # The clients

    def _draw_writes(self, nodeid: int, letter: str, y: int) -> None:
        """Draw a client's writes over time, with check marks for successes, crosses for errors, and lines for waits."""
        canvas = self._canvas
        now_ns = self._cluster.now_ns
        x = canvas.put(self._corosync.x + 1, y, "writes on ", Tone.DIM)
        x = canvas.put(x, y, letter, SENDER_TONES[nodeid - 1], bold=True) + 1
        cell_count = self._disk.right - x - len(" waits 0.0 s")
        first_write_cell = FIRST_WRITE_NS // _WRITE_CELL_NS
        scrolled_cells = now_ns // _WRITE_CELL_NS - cell_count + 2
        scrolled_cells -= scrolled_cells % 2  # Scrolling by one cell would make a row of check marks flicker.
        first_cell = max(first_write_cell - 1, scrolled_cells)
        for write in reversed(self._cluster.list_writes(nodeid)):
            is_waiting = not write.is_finished
            start = max(0, write.started_ns // _WRITE_CELL_NS - first_cell)
            end = (now_ns if is_waiting else write.finished_ns) // _WRITE_CELL_NS - first_cell
            if end < 0:
                break
            canvas.put(x + start, y, "━" * (end - start), self._red)
            if is_waiting and now_ns - write.started_ns >= MIN_WAIT_NS:
                canvas.put(x + end, y, f"━ waits {format_wait(now_ns - write.started_ns)}", self._red)
            elif write.failed:
                canvas.put(x + end, y, "✕", Tone.PROBLEM, bold=True)
            elif write.succeeded:
                canvas.put(x + end, y, "✓", Tone.SUCCESS, bold=True)
