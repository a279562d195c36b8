"""The two tables under the ring, each with one line per node: the order log, and the progress of the current write."""

from __future__ import annotations

from textual.geometry import Region

from totemviz.state.host_status import count_unapplied_changes
from totemviz.state.write_checklist import Mark, MessageMarks, Obstacle, WriteChecklist
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.drawing.text import choose_fitting_wording, choose_label
from totemviz.tui.views.cluster.panels.node_lines import draw_node_names, group_nodes
from totemviz.tui.views.cluster.panels.order_log import draw_order_block
from totemviz.tui.views.cluster.parts import IMPORTANT_PRIORITY, Panel, Space
from totemviz.tui.views.cluster.revealable_layers import HA_LAYERS, Layer
from totemviz.tui.views.cluster.scene import ClusterScene
from totemviz.tui.views.cluster.value_labels import find_displayed_loss

CHECKLIST_COLUMNS = ("delivered", "applied", "durable")
OBSTACLE_WORDINGS = {
    Obstacle.OFFLINE: ("– offline",),
    Obstacle.NO_PMXCFS: ("– pmxcfs gets no changes", "– left out"),
    Obstacle.NOT_A_MEMBER: ("– outside the membership", "– left out"),
    None: ("– nothing applied", "– nothing"),
}
"""What stands in the line of a node that has no part of a write, from the longest wording to the shortest."""

_MIN_NODE_LINES = 4
"""The number of lines that the nodes of one table get, however many there are."""

_CHECKLIST_WIDTH = 31
_MIN_ORDER_WIDTH = 40


def _list_block_sizes(scene: ClusterScene) -> list[int]:
    if Layer.ORDER not in scene.layers:
        return [len(scene.nodes)]
    return [len(block.nodeids) for block in scene.order_blocks]


def _measure(scene: ClusterScene, _width: int) -> list[Space]:
    if not scene.layers & {Layer.ORDER, Layer.CHECKLIST}:
        return []
    if not (scene.is_lesson or scene.write) and all(node.is_offline for node in scene.nodes.values()):
        return []  # All nodes are offline, so their last delivered messages are no longer relevant.
    sizes = _list_block_sizes(scene)
    fewest = sum(min(size, _MIN_NODE_LINES) for size in sizes)
    # A lesson that reveals a table talks about it, so the table matters more than the optional rows of the cards.
    is_about_ha = bool(scene.layers & HA_LAYERS) and scene.explains_ha and not scene.write
    is_evidence = scene.state.deliveries.conflict is not None or bool(scene.state.files.lost_writes)
    priority = 1 if scene.is_lesson or is_evidence else IMPORTANT_PRIORITY + 1 if is_about_ha else 3
    return [
        Space(priority, fewest + len(sizes)),
        Space(max(priority, 2 if scene.is_lesson else 4), len(sizes)),
        Space(7, sum(sizes) - fewest),
    ]


def _draw(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    """Draw the tables that the layers select. Beside the order log, the write's table needs a write and room."""
    has_order = Layer.ORDER in scene.layers
    sizes = _list_block_sizes(scene)
    fewest = [min(size, _MIN_NODE_LINES) for size in sizes]
    has_footer = region.height >= sum(fewest) + 2 * len(sizes)
    has_all_nodes = region.height >= sum(sizes) + 2 * len(sizes)
    longest_name = max(len(node.short_name) for node in scene.nodes.values())
    name_width = min(8, longest_name) if has_all_nodes or sizes == fewest else 8
    if not has_order:
        margin = max(0, region.width - 64) // 2
        _draw_checklist(canvas, scene, region.shrink((0, margin, 0, margin)), name_width, has_footer)
        return
    is_writing = Layer.CHECKLIST in scene.layers and scene.verdict.kind not in ("", "write_lost")
    # Unless the footer names the write, the table would seem to be about an earlier write in the order log.
    is_ambiguous = not has_footer and (scene.write.kind == "write_by_node" or _has_failed_before_sending(scene))
    is_ambiguous |= not has_footer and _has_later_backlog(scene)
    # The order log shows a lost write, whose sequence numbers can be the same as those of the write that has survived.
    is_ambiguous |= find_displayed_loss(scene.state) is not None
    if is_writing and not is_ambiguous and region.width - _CHECKLIST_WIDTH - name_width - 2 >= _MIN_ORDER_WIDTH:
        region, checklist = region.split_vertical(-max(_CHECKLIST_WIDTH + name_width, min(region.width // 4, 50)))
        region = region.shrink((0, 2, 0, 0))
        _draw_checklist(canvas, scene, checklist, name_width, has_footer)
    y = region.y
    for block, line_count in zip(scene.order_blocks, sizes if has_all_nodes else fewest, strict=True):
        height = 1 + line_count + has_footer
        draw_order_block(canvas, scene, block, Region(region.x, y, region.width, height), has_footer)
        y += height


def _has_failed_before_sending(scene: ClusterScene) -> bool:
    checklists = (node.checklist for node in scene.nodes.values())
    return all(each.has_failed and all(marks.seq < 0 for marks in each.messages) for each in checklists)


def _has_later_backlog(scene: ClusterScene) -> bool:
    """Return whether a node has applied the write but not later changes, so its row would seem up to date."""
    return any(
        count_unapplied_changes(scene.state, scene.state.nodes[nodeid])
        for nodeid, node in scene.nodes.items()
        if node.checklist.messages and node.checklist.messages[-1].applied is Mark.DONE
        if "pmxcfs" in scene.state.nodes[nodeid].waits
    )


def _draw_checklist(canvas: Canvas, scene: ClusterScene, region: Region, name_width: int, has_footer: bool) -> None:
    canvas.fill(region, Tone.CARD)
    left = region.x + name_width + 2
    pitch = (region.right - left + 2) // len(CHECKLIST_COLUMNS)  # The last heading is short.
    checklists = {nodeid: node.checklist for nodeid, node in sorted(scene.nodes.items())}
    lines = group_nodes(checklists, region.height - 1 - has_footer)
    draw_node_names(canvas, scene, lines, Region(region.x + 1, region.y + 1, name_width, len(lines)))
    for index, name in enumerate(CHECKLIST_COLUMNS):
        canvas.put(left + index * pitch, region.y, name, Tone.DIM)
        canvas.explain(left + index * pitch, region.y, len(name), name)
    for y, line in enumerate(lines, region.y + 1):
        if line.are_alike:
            _draw_checklist_line(canvas, checklists[line.nodeids[0]], left, y, pitch)
    if not has_footer:
        return
    y, width = region.bottom - 1, region.width - 2
    if not scene.write:
        canvas.put(region.x + 1, y, choose_fitting_wording(width, "No write is in progress."), Tone.FAINT)
        return
    verdict = scene.verdict.fit(width)
    name = choose_label((f"{wording}  " for wording in scene.write.wordings), width - len(verdict))
    canvas.put(canvas.put(region.x + 1, y, name), y, verdict, scene.verdict.tone, bold=True)


def _draw_checklist_line(canvas: Canvas, checklist: WriteChecklist, x: int, y: int, pitch: int) -> None:
    if checklist.is_lost:
        canvas.put(x, y, "✕ lost on this node", Tone.PROBLEM, bold=True)
        return
    messages = checklist.messages
    lacks_number = any(marks.applied is Mark.COPIED or marks.is_seq_outdated for marks in messages)
    if lacks_number or sum(len(_format_seq(marks)) + 3 for marks in messages) >= pitch - 2:
        # Show only the latest message that was sent.
        messages = tuple(marks for marks in messages if marks.seq >= 0)[-1:] or messages[:1]
    if checklist.is_blank or (checklist.obstacle and checklist._replace(messages=messages).is_blank):
        canvas.put(x, y, OBSTACLE_WORDINGS[checklist.obstacle][0], Tone.DIM)
        return
    for position, stage in enumerate(CHECKLIST_COLUMNS):
        column = x + position * pitch
        for marks in messages:
            mark = getattr(marks, stage)
            is_done = mark in (Mark.DONE, Mark.COPIED)
            tone = Tone.FAINT if not is_done else Tone.DIM if checklist.has_failed else Tone.SUCCESS
            column = canvas.put(column, y, _format_mark(mark, marks), tone, bold=is_done) + 1


def _format_seq(marks: MessageMarks) -> str:
    return "" if marks.is_seq_outdated else str(marks.seq) if marks.seq >= 0 else "…"


def _format_mark(mark: Mark, marks: MessageMarks) -> str:
    number = _format_seq(marks)
    words = {Mark.COPIED: "✓ copied", Mark.ABSENT: "–"}
    return words.get(mark) or f"{'✓' if mark is Mark.DONE else '○'} {number}"


TABLES = Panel(_measure, _draw)
