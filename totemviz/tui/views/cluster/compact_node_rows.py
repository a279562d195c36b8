"""Draws one row per node, for clusters whose cards don't fit side by side.

This is the same design turned by 90 degrees. The ring runs down through the rows, and the layers are columns. One node
is also drawn as a card, beside the rows or below them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby, pairwise
from typing import NamedTuple

from textual.geometry import Region

from totemviz.state.rings import RingStatus
from totemviz.state.votes import list_network_partitions
from totemviz.state.write_checklist import Mark
from totemviz.tui.drawing.canvas import Canvas, Hotspot
from totemviz.tui.drawing.palette import HUES, Blend, Tone
from totemviz.tui.drawing.text import choose_fitting_wording
from totemviz.tui.views.cluster.contents import CARD_ROWS
from totemviz.tui.views.cluster.layout import CardGeometry, LayoutRow, lay_out_panels, lay_out_single_card
from totemviz.tui.views.cluster.node_card import draw_card
from totemviz.tui.views.cluster.panels.tables import CHECKLIST_COLUMNS, OBSTACLE_WORDINGS
from totemviz.tui.views.cluster.parts import FULL_CARD_WIDTH, Column
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.ring import (
    PathCell,
    choose_ring_color,
    draw_captions,
    draw_ring_line,
    draw_stage_markers,
    draw_token,
    draw_token_labels,
    find_token_column,
    fit_labels,
    list_loop_cells,
)
from totemviz.tui.views.cluster.rows.value import VALUE
from totemviz.tui.views.cluster.scene import (
    NO_LABEL,
    ClusterScene,
    Label,
    NodeScene,
    RingScene,
    TokenMotion,
    create_label,
)

_LOOP_LEFT, _BUS_X, _LOOP_RIGHT, _NAME_X = 0, 2, 5, 8
_MAX_NAME_WIDTH = 14
_MIN_HEIGHT_WITH_PANELS = 12
_CARD_WIDTHS = ((150, 44), (110, 36), (76, 23))
"""The width of the card beside the rows, by the minimum width of the screen."""


class _PlacedColumn(NamedTuple):
    column: Column
    x: int
    width: int
    labels: dict[int, Label]


def _label_write(scene: ClusterScene, node: NodeScene) -> Label:
    if Layer.CHECKLIST not in scene.layers or not scene.write:
        return NO_LABEL
    checklist = node.checklist
    if checklist.is_lost:
        return create_label("progress", Tone.PROBLEM, "✕ lost")
    if checklist.is_blank:
        return create_label("progress", Tone.DIM, *OBSTACLE_WORDINGS[checklist.obstacle])
    if checklist.has_failed:
        return create_label("progress", Tone.DIM, "✕ failed")
    marks = {stage: getattr(last, stage) for last in checklist.messages[-1:] for stage in CHECKLIST_COLUMNS}
    if {*marks.values()} == {Mark.ABSENT}:
        return create_label("progress", Tone.DIM, "– not received", "–")
    done = [stage for stage, mark in marks.items() if mark in (Mark.DONE, Mark.COPIED)]
    return create_label("progress", Tone.SUCCESS if done else Tone.FAINT, f"✓ {done[-1]}" if done else "○ pending")


def _label_network(scene: ClusterScene, node: NodeScene) -> Label:
    """Return a node's link problem. If the network is split, the sides that aren't single nodes are numbered."""
    partitions = list_network_partitions(scene.state)
    if len(partitions) < 2 or node.link.kind not in ("", "link_cut"):
        return node.link or (create_label("split", Tone.PROBLEM, "✕ cut") if scene.splits else NO_LABEL)
    if (node.nodeid,) in partitions:
        return create_label("split", Tone.PROBLEM, "✕ isolated", "isolated", "✕ cut")
    groups = [partition for partition in partitions if partition[1:]]
    number = next(number for number, group in enumerate(groups, 1) if node.nodeid in group)
    return create_label("split", Tone.PROBLEM, f"partition {number}", f"group {number}") if groups[1:] else NO_LABEL


_NETWORK = Column("network", 12, 9, _label_network)
_OTHER_COLUMNS = (
    Column("write", 12, 2, _label_write, "durable"),
    Column("QDevice", 10, 10, lambda _, node: node.qdevice),
    _NETWORK,
)
"""The columns for what full cards show outside their rows."""


def draw_node_rows(canvas: Canvas, scene: ClusterScene, selected: int) -> None:
    """Draw the cluster with one row per node, and with one node also as a detailed card if there is room.

    `selected` is the ID of the node for the card. If it is 0, the card shows the node with the most notable state.
    """
    focus = selected if selected in scene.nodes else _choose_focus(scene)
    card_width = next((width for minimum, width in _CARD_WIDTHS if canvas.width >= minimum), 0)
    # The last line is kept for the most important panel.
    height = canvas.height - (Layer.GUARANTEES in scene.layers and canvas.height >= _MIN_HEIGHT_WITH_PANELS)
    plan = lay_out_single_card(scene, card_width, 0, height) if card_width else None
    right = canvas.width - card_width - 5 if plan else canvas.width
    painter = _RowPainter(canvas, scene, right, focus)
    bottom = rows_bottom = painter.draw(height)
    if plan:
        x = canvas.width - card_width - 2
        top = max(0, min(painter.focus_y, max(bottom, plan.bottom) - plan.bottom))
        canvas.put(right, painter.focus_y, "─▸" if top <= painter.focus_y < top + plan.bottom else "", Tone.FAINT)
        plan = lay_out_single_card(scene, card_width, top, plan.bottom)
    else:
        x, top = 2, bottom + (canvas.height - bottom > 14)
        plan = lay_out_single_card(scene, canvas.width - 4, top, height - top) if canvas.width > 24 else None
    if plan:
        _draw_focus_card(canvas, scene, scene.nodes[focus], x, plan, focus == selected)
        bottom = max(bottom, plan.bottom)
    width = canvas.width - 4
    panels = lay_out_panels(scene, width, bottom, canvas.height - bottom)
    if right < canvas.width:
        beside_card = lay_out_panels(scene, right - 3, rows_bottom, canvas.height - rows_bottom)
        if len(beside_card) > len(panels):
            panels, width = beside_card, right - 3
    for panel, lines in panels.items():
        panel.draw(canvas, scene, Region(2, lines.start, width, len(lines)))


def _choose_focus(scene: ClusterScene) -> int:
    def rank(node: NodeScene) -> tuple[bool, ...]:
        solid_tones = {label.tone for label in node.labels if label.solid}
        is_cause = Tone.PROBLEM in solid_tones and not node.is_offline
        is_writing = node.client.state.kind in ("client_waits", "client_failed")
        return is_cause, bool(solid_tones - {Tone.PROBLEM}), is_writing, node.has_problem, bool(node.stop)

    return max(scene.nodes.values(), key=rank).nodeid


def _draw_focus_card(
    canvas: Canvas, scene: ClusterScene, node: NodeScene, x: int, plan: CardGeometry, is_selected: bool
) -> None:
    draw_card(canvas, scene, node, x, plan, is_selected)
    ring, y, right = scene.find_ring(node.nodeid), plan.rows[LayoutRow.RING], x + plan.width
    if ring.status is RingStatus.NONE or not scene.shows_ring:
        return
    path = [PathCell(column, y, "▶" if column in (x - 1, right + 1) else "─") for column in range(x - 1, right + 2)]
    draw_ring_line(canvas, ring, path, None)
    draw_stage_markers(canvas, scene, ring, node, x, y, plan.width)
    token = ring.token
    if (
        token
        and token.node == node.nodeid
        and token.motion in (TokenMotion.VISITING, TokenMotion.HELD, TokenMotion.UNREAD)
    ):
        column = find_token_column(scene, node, x, plan.width)
        draw_token(canvas, scene, token, column, y)
        if LayoutRow.TAGS in plan.rows:
            draw_token_labels(canvas, token, column, plan.rows[LayoutRow.TAGS], x, right)
    elif token and token.node == node.nodeid and token.motion in (TokenMotion.IN_FLIGHT, TokenMotion.LOST):
        draw_token(canvas, scene, token, right - 1, y)


def _is_filled(width: int, labels: Iterable[Label]) -> bool:
    """Return whether the label of a problem needs all `width` cells of a column."""
    return any(label.tone is Tone.PROBLEM and len(label.fit(width)) == width for label in labels)


class _RowPainter:
    """Draws the rows into the columns before `right`. Afterward, `focus_y` is the row of the node `focus`."""

    def __init__(self, canvas: Canvas, scene: ClusterScene, right: int, focus: int) -> None:
        self._canvas, self._scene, self._right, self._focus = canvas, scene, right, focus
        self._has_problem = {nodeid: node.has_problem for nodeid, node in scene.nodes.items()}
        self._shows_host_names = right >= 70
        self._name_width = min(_MAX_NAME_WIDTH, max(len(self._format_name(node)) for node in scene.nodes.values()))
        self._columns = list(self._place_columns())
        self.focus_y = 0

    def draw(self, height: int) -> int:
        """Draw all rings into `height` rows, and return the first free row."""
        scene, y = self._scene, 0
        links = (link for link in scene.redundant_links if link.kind != "knet_link")  # Skip name-only labels.
        if notices := fit_labels([*filter(None, (scene.qdevice, *links))], self._right - _NAME_X + 3, 3):
            x = _NAME_X
            for label, text in notices:
                x = self._canvas.put(x, y, text, label.tone) + 3
            y += 1
        end = 0
        for column, x, width, labels in self._columns:
            if not (scene.state.is_simulated or any(labels.values())):
                continue
            file_name = scene.watched.file_name if scene.watched and column is VALUE.column else ""
            if end == x - 1:
                self._canvas.put(end, y, "│", Tone.FAINT)  # The two headings would read as one phrase.
            end = self._canvas.put(x, y, choose_fitting_wording(width, file_name or column.name), Tone.FAINT)
            self._canvas.explain(x, y, width, column.term or column.name)
        # If there are too many rings, a node that is alone gives up its loop, so that every node keeps a row.
        min_size = 2 if 3 * len(scene.rings) > height - y else 1
        loops = [ring.status is not RingStatus.NONE and len(ring.nodeids) >= min_size for ring in scene.rings]
        for ring, lines, has_loop in zip(scene.rings, self._fold(height - y, loops), loops, strict=True):
            top = y + (has_loop or ring is scene.rings[0])
            for y, nodeids in enumerate(lines, top):
                self._draw_row(nodeids, y)
            if has_loop and scene.shows_ring:
                self._draw_loop(ring, lines, top)
            elif has_loop:
                self._draw_packet(ring, lines, top)
                self._draw_packet_label(ring, _NAME_X - 1, top + len(lines))
            y = top + len(lines) + has_loop
        return y

    def _format_name(self, node: NodeScene) -> str:
        has_letter = node.short_name != node.host_name
        return f"{node.short_name} {node.host_name}" if has_letter and self._shows_host_names else node.short_name

    def _place_columns(self) -> Iterator[_PlacedColumn]:
        """Yield the columns that fit. After the first one, those that show a problem go first, and can shrink."""
        scene = self._scene
        own = [row.column for row in reversed(CARD_ROWS) if row.column and row.measure(scene, FULL_CARD_WIDTH)]
        labels = {
            column: {nodeid: column.label(scene, node) for nodeid, node in scene.nodes.items()}
            for column in (*own, *_OTHER_COLUMNS)
        }
        shown = [column for column in labels if not column.rank or any(labels[column].values())]
        calm = {column: all(label.tone is not Tone.PROBLEM for label in labels[column].values()) for column in shown}
        x = _NAME_X + self._name_width + 2
        available, kept = self._right - x + 1, dict[Column, int]()
        for column in sorted(shown, key=lambda column: (column.rank > 0, calm[column], column.rank)):
            shortest = max(len(label.wordings[-1]) + label.solid for label in labels[column].values())
            if column.width <= available or (not calm[column] and max(shortest, len(column.name)) < available):
                kept[column] = min(column.width, available)
                available -= kept[column]
        placed = [column for column in shown if column in kept]
        extra = min(4, available // max(1, len(kept)))
        # The remaining cells widen the gaps after the columns that the label of a problem fills.
        filled = [column for column in placed[:-1] if _is_filled(kept[column] + extra - 1, labels[column].values())]
        spaced = filled[: available - extra * len(kept)]
        for column in placed:
            yield _PlacedColumn(column, x, kept[column] + extra - 1, labels[column])
            x += kept[column] + extra + (column in spaced)

    def _fold(self, height: int, loops: list[bool]) -> list[list[list[int]]]:
        """Return the lines of each ring as lists of nodes. If the height requires it, uneventful nodes share a line."""
        scene = self._scene
        holders = {
            ring.token.node for ring in scene.rings if ring.token and ring.token.motion is not TokenMotion.CIRCLING
        }
        by_importance = sorted(
            scene.nodes,
            key=lambda nodeid: (nodeid == self._focus, nodeid in holders, self._has_problem[nodeid], -nodeid),
        )
        frame_rows = 2 * sum(loops) + (not loops[0])
        for count in range(len(by_importance) + 1):
            folded = set(by_importance[:count])
            lines = [list(_split_into_lines(ring.nodeids, folded)) for ring in scene.rings]
            if sum(map(len, lines)) + frame_rows <= height:
                break
        return lines

    def _draw_row(self, nodeids: list[int], y: int) -> None:
        canvas, node = self._canvas, self._scene.nodes[nodeids[0]]
        region = Region(_NAME_X - 1, y, self._right - _NAME_X + 1, 1)
        canvas.hotspots.append(Hotspot(region, nodeid=node.nodeid))
        problem_count = sum(self._has_problem[nodeid] for nodeid in nodeids)
        if len(nodeids) > 1:
            text = f"{node.short_name}–{self._scene.nodes[nodeids[-1]].short_name}: {len(nodeids)} more nodes"
            text += f", {problem_count} with problems" if problem_count else ""
            canvas.put(
                _NAME_X,
                y,
                choose_fitting_wording(region.width - 1, text),
                Tone.PROBLEM if problem_count else Tone.FAINT,
            )
            return
        if node.nodeid == self._focus:
            self.focus_y = y
            canvas.fill(region, Blend(Tone.BLOCK, Tone.TEXT, 0.06))
        name = choose_fitting_wording(self._name_width, self._format_name(node))
        canvas.put(_NAME_X, y, name, Tone.PROBLEM if problem_count else Tone.TEXT, bold=node.nodeid == self._focus)
        for column in self._columns:
            self._draw_cell(node, column, y)
        for left, right in pairwise(self._columns):
            first, second = left.labels[node.nodeid], right.labels[node.nodeid]
            if second and not (first.solid or second.solid) and left.x + len(first.fit(left.width)) == right.x - 1:
                canvas.put(right.x - 1, y, "│", Tone.FAINT)  # The two labels would read as one phrase.

    def _draw_cell(self, node: NodeScene, column: _PlacedColumn, y: int) -> None:
        canvas, label = self._canvas, column.labels[node.nodeid]
        if label.solid:
            canvas.put_chip(column.x - 1, y, label.fit(column.width - 1), label.tone)
        else:
            text = label.fit(column.width)
            canvas.put(column.x, y, text, label.tone, bold=label.tone in HUES)
            canvas.put(column.x, y, label.find_unaffected(text))
        if column.column is _NETWORK and (link := self._scene.faulty_links.get(node.nodeid)):
            canvas.hotspots.append(Hotspot(Region(column.x, y, column.width, 1), "link", link=link))

    def _draw_loop(self, ring: RingScene, lines: list[list[int]], top: int) -> None:
        canvas, token, bottom = self._canvas, ring.token, top + len(lines)
        path = list_loop_cells(_LOOP_LEFT, top - 1, _LOOP_RIGHT, bottom)
        index = None
        if token and token.motion is TokenMotion.CIRCLING:
            index = int(token.progress * len(path)) % len(path)
        elif token and token.node in ring.nodeids:
            index = _LOOP_RIGHT - _LOOP_LEFT + 1 + next(row for row, line in enumerate(lines) if token.node in line)
        draw_ring_line(canvas, ring, path, index)
        color = choose_ring_color(ring)
        canvas.put(_BUS_X + 1, top - 1, "▶", color)
        canvas.put(_BUS_X, bottom, "◀", color)
        for y, line in enumerate(lines, top):
            canvas.put(_LOOP_RIGHT, y, "○" if len(line) == 1 else "┆", color)
        self._draw_packet(ring, lines, top)
        x = _NAME_X - 1
        if token and index is not None:
            text = "✕" if token.motion is TokenMotion.LOST else "◆"
            canvas.put_chip(max(0, path[index].x - 1), path[index].y, text, token.tone)
            if token.motion is TokenMotion.IN_FLIGHT:  # The token has left the node, but no row lies between two nodes.
                canvas.put(path[index].x + 1, path[index].y, "↓", Tone.INK, token.tone)
            x = draw_token_labels(canvas, token, 0, bottom, x, self._right) + 1
        x = self._draw_packet_label(ring, x, bottom)
        draw_captions(canvas, fit_labels(ring.captions, self._right - x + 2, 4), x, bottom)

    def _draw_packet_label(self, ring: RingScene, x: int, y: int) -> int:
        """Draw the label of the ring's packet if there is one, and return the next free column."""
        if ring.packet and Layer.MESSAGES in self._scene.layers:
            for label, text in fit_labels([ring.packet.label], self._right - x, 2):
                x = self._canvas.put_chip(x, y, text, label.tone) + 1
        return x

    def _draw_packet(self, ring: RingScene, lines: list[list[int]], top: int) -> None:
        packet = ring.packet
        if packet is None or Layer.MESSAGES not in self._scene.layers:
            return
        involved = [y for y, line in enumerate(lines, top) if {packet.source, *packet.targets} & set(line)]
        for y in range(involved[0], involved[-1] + 1):
            joint = "┏" if y == involved[0] else "┗" if y == involved[-1] else "┣"
            text = f"{joint}━━" if packet.source in lines[y - top] else f"{joint}▸" if y in involved else "┃"
            self._canvas.put(_BUS_X, y, text, packet.label.tone)
        region = Region(_BUS_X, involved[0], 2, involved[-1] - involved[0] + 1)
        self._canvas.hotspots.append(Hotspot(region, "multicast", event_id=packet.event_id))


def _split_into_lines(nodeids: tuple[int, ...], folded: set[int]) -> Iterator[list[int]]:
    for is_folded, run in groupby(nodeids, folded.__contains__):
        line = list(run)
        yield from [line] if is_folded else ([nodeid] for nodeid in line)
