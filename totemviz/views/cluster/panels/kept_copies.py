"""The panel that shows each node's last two aru readings as bars above the copies that it keeps.

A copy is discarded when both bars cover it. The panel appears while a lost message makes that rule matter.
"""

from __future__ import annotations

from collections.abc import Mapping

from totemviz.model.state.kept_copies import CopyStatus, find_missed_message, get_copy_status
from totemviz.model.state.multicasts import MulticastProgress
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.views.cluster.panels.panel import Panel
from totemviz.views.cluster.scene import ClusterScene, NodeScene
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import choose_label

_NAMES = ("read aru", "aru"), ("then aru", "then"), ("copies", "copy")
_MIN_FRAME_WIDTH = 13
_MIN_WIDTH_FOR_LONG_NAMES = 19
_MAX_CELL_WIDTH = 11
_HEIGHT = 1 + len(_NAMES)
_GAP = 3
_STUB_WIDTH = 5
"""The part of a bar that stands for all older messages."""

_STATUS_LABELS = {
    CopyStatus.KEPT: ("kept", Tone.DATA),
    CopyStatus.DISCARDED: ("discarded", Tone.DIM),
    CopyStatus.MISSING: ("missing", Tone.PROBLEM),
    CopyStatus.NOT_YET: ("expected", Tone.FAINT),
}


def _find_subject(scene: ClusterScene) -> MulticastProgress | None:
    """Return the message whose copies to show. A lesson about the copies shows the latest one if none is at stake."""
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
    message = _find_subject(scene)
    if message is None:
        return
    # If not all nodes fit, those that have missed the message and the one with the token come first.
    count = min(len(scene.nodes), max(1, (region.width + _GAP) // (_MIN_FRAME_WIDTH + _GAP)))
    ranked = sorted(scene.nodes.values(), key=lambda node: (node.nodeid not in message.missed_by, not node.has_turn))
    pitch = (region.width + _GAP) // count
    for index, node in enumerate(sorted(ranked[:count], key=lambda node: node.nodeid)):
        frame = Region(region.x + index * pitch, region.y, pitch - _GAP, region.height)
        _draw_node(canvas, scene, node, message, frame)


def _draw_beside(canvas: Canvas, scene: ClusterScene, region: Region, rows: Mapping[int, int]) -> None:
    if message := _find_subject(scene):
        for nodeid, y in rows.items():
            _draw_node(canvas, scene, scene.nodes[nodeid], message, region._replace(y=y - 2, height=_HEIGHT))


def _draw_node(canvas: Canvas, scene: ClusterScene, node: NodeScene, message: MulticastProgress, frame: Region) -> None:
    canvas.fill(frame, Tone.BOX)
    canvas.hotspots.append(Hotspot(frame, nodeid=node.nodeid))
    inside = frame.shrink(left=1, right=1) if canvas.flat else frame
    canvas.put_line(inside.x + 1, inside.y, [(node.short_name, Tone.HEAD)], inside.right)
    if status := _read_status(scene, node.nodeid, message, message.seq):
        word, tone = _STATUS_LABELS[status]
        heading = choose_label([f"{message.seq} {word}"], inside.width - len(node.short_name) - 3) or word
        canvas.put_right(inside.right - 1, inside.y, heading, tone, bold=True)
        _draw_readings(canvas, scene, node, message, inside.shrink(top=1))


def _draw_readings(
    canvas: Canvas, scene: ClusterScene, node: NodeScene, message: MulticastProgress, area: Region
) -> None:
    """Draw the two readings as bars, and below them the copies of `message` and of the message before it."""
    nodeid = node.nodeid
    readings = scene.state.nodes[nodeid].aru_readings
    assert readings is not None
    digits = len(str(message.seq))
    has_long_names = area.width >= _MIN_WIDTH_FOR_LONG_NAMES + 2 * digits
    name_width = len("read aru") if has_long_names else len("then")
    left = area.x + name_width + 2
    cell_width = max(digits + 1, min(_MAX_CELL_WIDTH, (area.right - left - _STUB_WIDTH) // 2))
    left = min(left, area.right - 2 * cell_width - 1)
    first_x = area.right - 2 * cell_width
    for y, names in enumerate(_NAMES, area.y):
        canvas.put(area.x + 1, y, choose_label(names, min(name_width, left - area.x - 1)), Tone.DIM)
        canvas.explain(area.x, y, area.width, "kept copy")
    is_acting = node.corosync.state.kind == "has_token"
    seqs = message.seq - 1, message.seq
    for y, aru in (area.y, readings.previous), (area.y + 1, readings.latest):
        if y == area.y and ProtocolRule.SECOND_ARU_READING in scene.state.missing_rules:
            canvas.put_line(left, y, [("ignored", Tone.PROBLEM)], area.right)
        elif aru >= 0:
            covered = sum(seq <= aru for seq in seqs)
            columns = range(left, first_x + covered * cell_width - 1)
            # This is the aru that the node read from the token. Its own aru and the aru that it passes on can be lower.
            label = choose_label([f" {aru}"], len(columns) - 1) or str(aru)
            _draw_bar(canvas, y, columns, label, is_acting=is_acting)
    for index, seq in enumerate(seqs):
        line = Region(first_x + index * cell_width, area.y + 2, cell_width - 1, 1)
        status = _read_status(scene, nodeid, message, seq)
        _draw_copy(canvas, line, seq, status, is_subject=is_acting and seq == message.seq)


def _draw_bar(canvas: Canvas, y: int, columns: range, label: str, *, is_acting: bool) -> None:
    """Draw a reading as a bar that ends with its label. Without shades, the bar is a line."""
    text = f"{label} ".rjust(len(columns), "━" if canvas.flat else " ")
    if is_acting and not canvas.flat:
        canvas.put(columns.start, y, text, Tone.INK, Tone.TOKEN, bold=True)
    else:
        canvas.put(columns.start, y, text, Tone.TOKEN, Blend(Tone.PAGE, Tone.TOKEN, 0.25))


def _draw_copy(canvas: Canvas, line: Region, seq: int, status: CopyStatus | None, is_subject: bool) -> None:
    x, y, width, _ = line
    if status is CopyStatus.KEPT and (is_subject or canvas.flat):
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
