"""The summary that appears for a cluster after the user has stalled node C's disk.

The dominoes are drawn as blocks with their times. After a rescue, green blocks follow them, and the bar remains.
"""

from math import ceil
from typing import NamedTuple

from totemviz.activities.dials.dominoes import Domino
from totemviz.activities.dials.text import name_domino
from totemviz.activities.stall.cluster import StallCluster
from totemviz.activities.stall.pictures.bar import draw_bar
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.timeline.domino_row import FALLEN_SHARE, TALL_HEIGHT, draw_fallen_domino
from totemviz.views.timeline.run_canvas import choose_tone, tint

_SHORT_HEIGHT = 3
_MAX_DOMINOES = 7
_MIN_WIDTH = len("corosync")
_MAX_WIDTH = 12
_WIDE_GAP = 3
_NARROW_GAP = 1
ONE_ROW_WIDTH = _MAX_DOMINOES * (_MIN_WIDTH + _NARROW_GAP) - _NARROW_GAP
_SPECIAL_NAMES = {State.DISK_HUNG: ["disk", "stalled"], State.FENCED: ["node C", "reset"]}
"""Labels for the dominoes that keep the names shown during the run instead of using the Timeline view's names."""


class _Block(NamedTuple):
    time_ns: int
    lines: list[str]
    tone: Tone
    meaning: str


def draw_ending(canvas: Canvas, area: Region, cluster: StallCluster) -> None:
    """Draw the dominoes as blocks, or as a list if `area` is too small. After a rescue, add the bar if it fits."""
    blocks = _list_blocks(cluster)
    row_count = 1 if area.width >= ONE_ROW_WIDTH else 2
    if area.height >= row_count * _SHORT_HEIGHT:
        y = _draw_blocks(canvas, area, cluster, blocks, row_count)
    else:
        y = _draw_list(canvas, area, blocks)
    if cluster.recovered_ns is not None and y < area.bottom:
        draw_bar(canvas, area.shrink(top=y - area.y), cluster, is_faded=False, is_still=True)


def _list_blocks(cluster: StallCluster) -> list[_Block]:
    """Return the fallen dominoes, followed by the release and the recovery if the cluster has recovered."""
    blocks = []
    for span in cluster.list_dominoes().values():
        if span.state is State.PMXCFS_BLOCKED and cluster.filesystem is FileSystem.ZFS:
            blocks.append(_Block(span.start_ns, ["full log", "→ fsync"], Tone.DATA, "pmxcfs begins a checkpoint."))
        blocks.append(_Block(span.start_ns, _list_name_lines(span), choose_tone(span), span.row.meaning))
    released_ns = cluster.list_stalls()[-1].end_ns
    if released_ns is not None and cluster.recovered_ns is not None:
        blocks.append(_Block(released_ns, ["disk", "released"], Tone.SUCCESS, "The disk responds again."))
        blocks.append(_Block(cluster.recovered_ns, ["node C", "healthy"], Tone.SUCCESS, "The node works again."))
    return sorted(blocks, key=lambda block: block.time_ns)


def _draw_blocks(canvas: Canvas, area: Region, cluster: StallCluster, blocks: list[_Block], row_count: int) -> int:
    """Draw each domino with its time, and return the next free row."""
    per_row = ceil(_MAX_DOMINOES / row_count)
    available_pitch = (area.width + _NARROW_GAP) // per_row
    pitch = min(_MAX_WIDTH + _WIDE_GAP, max(_MIN_WIDTH + _NARROW_GAP, available_pitch))
    gap = _WIDE_GAP if pitch > _MAX_WIDTH + _NARROW_GAP else _NARROW_GAP
    height = TALL_HEIGHT if area.height > row_count * TALL_HEIGHT else _SHORT_HEIGHT
    for index, (time_ns, lines, tone, meaning) in enumerate(blocks):
        row, column = divmod(index, per_row)
        block = Region(area.x + column * pitch, area.y + row * height, pitch - gap, height - 1)
        if column > 0:
            gap_middle = block.x - 1 - gap // 2
            canvas.put(gap_middle, block.y + (block.height - 1) // 2, "▸", Tone.HEAD)
        draw_fallen_domino(canvas, block, lines, tint(tone, FALLEN_SHARE))
        canvas.hotspots.append(Hotspot(block, tooltip=f"{' '.join(lines)}\n{meaning}"))
        caption = _format_offset(time_ns - blocks[0].time_ns) if index > 0 else _caption_stalls(cluster)
        canvas.put(block.x, block.bottom, caption.center(block.width), Tone.DIM)
    return area.y + ceil(len(blocks) / per_row) * height


def _draw_list(canvas: Canvas, area: Region, blocks: list[_Block]) -> int:
    """Draw the names of the dominoes as wrapped text, and return the next free row."""
    x, y = area.offset
    for block in blocks:
        text = f"▸ {' '.join(block.lines)} "
        if x + len(text) > area.right + 1:
            x = area.x
            y += 1
        x = canvas.put(x, y, text, block.tone, bold=True)
    return y + 1


def _list_name_lines(span: Span) -> list[str]:
    return _SPECIAL_NAMES.get(span.state) or name_domino(Domino(span.state), "C")


def _format_offset(offset_ns: int) -> str:
    return f"+{offset_ns / SECOND:.1f} s" if offset_ns < 10 * SECOND else f"+{offset_ns / SECOND:.0f} s"


def _caption_stalls(cluster: StallCluster) -> str:
    """Return the caption for the first domino: "0 s" for a single stall, or the number of stalls otherwise."""
    count = len(cluster.list_stalls())
    return "0 s" if count == 1 else f"{count} times"
