"""The table that shows on which nodes the latest change is delivered, applied, and durable."""

from __future__ import annotations

from totemviz.model.state.writes import FileOperationProgress
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.panels.node_lines import draw_node_names, group_nodes, measure_table
from totemviz.views.cluster.parts import Panel
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Span

_STAGES = ("delivered", "applied", "durable")
_NAME_WIDTH = 8
_MAX_WIDTH = 56


def _list_marks(change: FileOperationProgress | None, nodeid: int) -> tuple[Span, ...]:
    if change is None:
        return ()
    if change.is_lost_on(nodeid):
        return (("✕ lost on this node", Tone.PROBLEM),)
    stages = change.delivered, change.applied, change.durable
    return tuple(("✓", Tone.SUCCESS) if nodeid in nodeids else ("○", Tone.FAINT) for nodeids in stages)


def _draw(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    margin = max(0, region.width - _MAX_WIDTH) // 2
    region = region.shrink((0, margin, 0, margin))
    canvas.fill(region, Tone.CARD)
    left = region.x + _NAME_WIDTH + 2
    pitch = (region.right - left) // len(_STAGES)
    for index, name in enumerate(_STAGES):
        canvas.put(left + index * pitch, region.y, name, Tone.DIM)
        canvas.explain(left + index * pitch, region.y, len(name), name)

    changes = scene.write.list_effective_changes() if scene.write and not scene.write.failed else []
    marks = {nodeid: _list_marks(changes[-1] if changes else None, nodeid) for nodeid in sorted(scene.nodes)}
    lines = group_nodes(marks, region.height - 1)
    draw_node_names(canvas, scene, lines, Region(region.x + 1, region.y + 1, _NAME_WIDTH, len(lines)))
    for y, line in enumerate(lines, region.y + 1):
        for index, mark in enumerate(marks[line.nodeids[0]] if line.are_alike else ()):
            canvas.put_line(left + index * pitch + 3, y, [mark])


CHECKLIST = Panel({Layer.CHECKLIST}, measure_table, _draw)
