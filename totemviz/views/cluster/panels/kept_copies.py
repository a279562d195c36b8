"""The panel that shows each node's last two aru readings as bars above the node's retained messages.

A node keeps a copy of each message for retransmission. A copy is discarded when both readings reach its sequence
number. The panel appears when a lost message makes this rule relevant.
"""

from collections.abc import Mapping
from typing import NamedTuple

from totemviz.events.events import UNKNOWN
from totemviz.model.state.queries.kept_copies import CopyStatus, find_missed_message, get_copy_status
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.views.cluster.label_row import PADDING
from totemviz.views.cluster.panels.panel import Panel
from totemviz.views.cluster.scene import ClusterScene, NodeScene
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import choose_label

_ROW_NAMES = ("read aru", "aru"), ("then aru", "then"), ("copies", "copy")
"""The long and short names of each row."""
_MIN_FRAME_WIDTH = 13
_MIN_WIDTH_FOR_LONG_NAMES = 19
_MAX_CELL_WIDTH = 11
_HEIGHT = 1 + len(_ROW_NAMES)
_GAP = 3
_CELL_COUNT = 2
_STUB_WIDTH = 5
"""The part of a bar that stands for all older messages."""

_STATUS_LABELS = {
    CopyStatus.KEPT: ("kept", Tone.DATA),
    CopyStatus.DISCARDED: ("discarded", Tone.DIM),
    CopyStatus.MISSING: ("missing", Tone.PROBLEM),
    CopyStatus.NOT_YET: ("expected", Tone.FAINT),
}


def _choose_message(scene: ClusterScene) -> MulticastProgress | None:
    """Return the message whose copies are shown. If none was missed, a lesson on copies shows the latest message."""
    state = scene.state
    if scene.is_lesson:
        nodeids = list(state.nodes)
    elif any(node.is_forming for node in scene.nodes.values()):
        nodeids = []
    else:
        nodeids = [nodeid for nodeid, node in state.nodes.items() if node.state == OPERATIONAL]
    message = find_missed_message(state, nodeids)
    is_taught = scene.is_lesson and Layer.STAGES not in scene.layers
    if message is None and (is_taught or ProtocolRule.SECOND_ARU_READING in state.missing_rules):
        return next(reversed(state.multicasts.messages.values()), None)
    return message


def _read_status(scene: ClusterScene, nodeid: int, message: MulticastProgress, seq: int) -> CopyStatus | None:
    readings = scene.state.nodes[nodeid].aru_readings
    return get_copy_status(scene.state, nodeid, seq) if readings and readings.ring_id == message.ring_id else None


def _draw(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    message = _choose_message(scene)
    if message is None:
        return

    def rank(node: NodeScene) -> tuple[bool, bool]:
        """Return a sort key that prioritizes the nodes that missed the message, and then the token holder."""
        return node.nodeid in message.missed_by, node.has_turn

    capacity = max(1, (region.width + _GAP) // (_MIN_FRAME_WIDTH + _GAP))
    shown = sorted(scene.nodes.values(), key=rank, reverse=True)[:capacity]
    pitch = (region.width + _GAP) // len(shown)
    for index, node in enumerate(sorted(shown, key=lambda node: node.nodeid)):
        frame = Region(region.x + index * pitch, region.y, pitch - _GAP, region.height)
        _draw_node(canvas, scene, node, message, frame)


def _draw_beside(canvas: Canvas, scene: ClusterScene, region: Region, rows: Mapping[int, int]) -> None:
    if message := _choose_message(scene):
        for nodeid, y in rows.items():
            frame = region._replace(y=y - _HEIGHT // 2, height=_HEIGHT)
            _draw_node(canvas, scene, scene.nodes[nodeid], message, frame)


def _draw_node(canvas: Canvas, scene: ClusterScene, node: NodeScene, message: MulticastProgress, frame: Region) -> None:
    canvas.fill(frame, Tone.BOX)
    canvas.hotspots.append(Hotspot(frame, nodeid=node.nodeid))
    inside = frame.shrink(left=1, right=1) if canvas.flat else frame
    canvas.put_line(inside.x + 1, inside.y, [(node.short_name, Tone.HEAD)], inside.right)
    if status := _read_status(scene, node.nodeid, message, message.seq):
        word, tone = _STATUS_LABELS[status]
        room = inside.width - len(f" {node.short_name}  ")
        heading = choose_label([f"{message.seq} {word}"], room) or word
        canvas.put_right(inside.right - 1, inside.y, heading, tone, bold=True)
        _draw_readings(canvas, scene, node, message, inside.shrink(top=1))


class _Columns(NamedTuple):
    """The horizontal layout of a node's rows: the name, the start of the bar, and one cell for each copy."""

    name_width: int
    bar_x: int
    first_cell_x: int
    cell_width: int


def _lay_out_columns(area: Region, seq: int) -> _Columns:
    digits = len(str(seq))
    has_long_names = area.width >= _MIN_WIDTH_FOR_LONG_NAMES + _CELL_COUNT * digits
    name_width = len("read aru") if has_long_names else len("then")
    bar_x = area.x + name_width + PADDING
    room_per_cell = (area.right - bar_x - _STUB_WIDTH) // _CELL_COUNT
    cell_width = max(digits + 1, min(_MAX_CELL_WIDTH, room_per_cell))
    first_cell_x = area.right - _CELL_COUNT * cell_width
    bar_x = min(bar_x, first_cell_x - 1)  # Long sequence numbers take room from the names.
    return _Columns(min(name_width, bar_x - area.x - 1), bar_x, first_cell_x, cell_width)


def _draw_readings(
    canvas: Canvas, scene: ClusterScene, node: NodeScene, message: MulticastProgress, area: Region
) -> None:
    """Draw the two readings as bars above the copies of `message` and the previous message."""
    readings = scene.state.nodes[node.nodeid].aru_readings
    assert readings is not None
    name_width, bar_x, first_cell_x, cell_width = _lay_out_columns(area, message.seq)
    for y, names in enumerate(_ROW_NAMES, area.y):
        canvas.put(area.x + 1, y, choose_label(names, name_width), Tone.DIM)
        canvas.explain(area.x, y, area.width, "kept copy")
    previous_y, latest_y, copies_y = range(area.y, area.y + len(_ROW_NAMES))
    has_token = node.corosync.state.kind == "has_token"
    seqs = message.seq - 1, message.seq
    for y, aru in (previous_y, readings.previous), (latest_y, readings.latest):
        if y == previous_y and ProtocolRule.SECOND_ARU_READING in scene.state.missing_rules:
            canvas.put_line(bar_x, y, [("ignored", Tone.PROBLEM)], area.right)
        elif aru > UNKNOWN:
            covered_count = sum(seq <= aru for seq in seqs)
            columns = range(bar_x, first_cell_x + covered_count * cell_width - 1)
            label = choose_label([f" {aru}"], len(columns) - 1) or str(aru)
            _draw_bar(canvas, y, columns, label, has_token=has_token)
    for index, seq in enumerate(seqs):
        line = Region(first_cell_x + index * cell_width, copies_y, cell_width - 1, 1)
        status = _read_status(scene, node.nodeid, message, seq)
        _draw_copy(canvas, line, seq, status, is_highlighted=has_token and seq == message.seq)


def _draw_bar(canvas: Canvas, y: int, columns: range, label: str, *, has_token: bool) -> None:
    """Draw a reading as a bar that ends with its label. If the terminal can't show shading, draw a line instead."""
    text = f"{label} ".rjust(len(columns), "━" if canvas.flat else " ")
    if has_token and not canvas.flat:
        canvas.put(columns.start, y, text, Tone.INK, Tone.TOKEN, bold=True)
    else:
        canvas.put(columns.start, y, text, Tone.TOKEN, Blend(Tone.PAGE, Tone.TOKEN, 0.25))


def _draw_copy(canvas: Canvas, line: Region, seq: int, status: CopyStatus | None, is_highlighted: bool) -> None:
    x, y, width, _ = line
    if status is CopyStatus.KEPT and (is_highlighted or canvas.flat):
        has_brackets = canvas.flat and len(f"[{seq}]") <= width
        text = f"[{seq}]" if has_brackets else str(seq)
        canvas.put(x, y, text.center(width), Tone.INK, Tone.DATA, bold=True)
    elif status is CopyStatus.KEPT:
        canvas.put(x, y, str(seq).center(width), Tone.HEAD, Blend(Tone.PAGE, Tone.DATA, 0.35), bold=True)
    elif status is CopyStatus.MISSING:
        canvas.put(x, y, choose_label((f"✕ {seq}", f"✕{seq}", "✕"), width).center(width), Tone.PROBLEM, bold=True)
    elif status is CopyStatus.DISCARDED:
        canvas.put(x, y, choose_label((f"┄ {seq} ┄", f"┄{seq}┄", f"┄{seq}", "┄"), width).center(width), Tone.FAINT)


COPIES = Panel({Layer.COPIES}, lambda _: _HEIGHT, _draw, _draw_beside)
