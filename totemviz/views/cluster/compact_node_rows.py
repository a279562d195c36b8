"""Draws one row per node, for clusters whose cards don't fit side by side.

This is the same design turned by 90 degrees. The ring runs down through the rows, and the layers are columns. One node
is also drawn as a card, beside the rows or below them.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from totemviz.model.state.rings import RingStatus
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.card_ring import (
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
from totemviz.views.cluster.contents import CARD_ROWS
from totemviz.views.cluster.layout import CardGeometry, LayoutRow, lay_out_panels, lay_out_single_card
from totemviz.views.cluster.node_card import draw_card
from totemviz.views.cluster.panels.trail import draw_trail
from totemviz.views.cluster.parts import Column
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, PacketScene, RingScene, TokenMotion
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import HUES, Blend, Tone
from totemviz.views.drawing.text import choose_fitting_wording

_LOOP_LEFT = 0
_BUS_X = 2
_LOOP_RIGHT = 5
_NAME_X = 8
_MAX_NAME_WIDTH = 14
_CARD_WIDTHS = ((150, 44), (110, 36), (76, 23))
"""The width of the card beside the rows, by the minimum width of the screen."""


class _PlacedColumn(NamedTuple):
    column: Column
    x: int
    width: int
    labels: dict[int, Label]


_OTHER_COLUMNS = (
    Column("version", 11, 1, lambda _, node: node.version, "leader"),
    Column("QDevice", 10, 10, lambda scene, node: node.qdevice if scene.qdevice else NO_LABEL),
    Column("network", 14, 2, lambda _, node: node.link),
)
"""The columns for information that doesn't have its own row on a full card."""


def draw_node_rows(canvas: Canvas, scene: ClusterScene, selected: int) -> None:
    """Draw the cluster with one row per node, and with one node also as a detailed card if there is room.

    `selected` is the ID of the node for the card. If it is 0, the card shows the node with the most notable state.
    """
    focus = selected if selected in scene.nodes else _choose_focus(scene)
    card_width = next((width for minimum, width in _CARD_WIDTHS if canvas.width >= minimum), 0)
    # The last line is reserved for the trail of causes.
    area = Region(2, 0, max(0, canvas.width - 4), max(0, canvas.height - 1))
    card_area = Region(area.right - card_width, 0, card_width, area.height)
    plan = lay_out_single_card(scene, card_area)
    right = card_area.x - 3 if plan else canvas.width
    bottom = _RowPainter(canvas, scene, right, focus).draw(area.height)
    if plan is None:
        card_area = area.shrink((bottom, 0, 0, 0))
        plan = lay_out_single_card(scene, card_area)
        bottom = plan.bottom if plan else bottom
    if plan:
        _draw_focus_card(canvas, scene, scene.nodes[focus], card_area.x, plan, focus == selected)
    for panel, region in lay_out_panels(scene, Region.from_corners(2, bottom, right - 1, area.bottom)).items():
        panel.draw(canvas, scene, region)
    draw_trail(canvas, scene, Region(0, area.bottom, canvas.width, 1))


def _choose_focus(scene: ClusterScene) -> int:
    def rank(node: NodeScene) -> tuple[int, ...]:
        is_writer = node.client.state.tone in HUES
        problem_count = sum(label.tone is Tone.PROBLEM for label in node.labels)
        is_visited = node.has_turn and Layer.STAGES in scene.layers
        return bool(node.highlight), is_writer, problem_count, node.is_forming, is_visited

    return max(scene.nodes.values(), key=rank).nodeid


def _draw_focus_card(
    canvas: Canvas, scene: ClusterScene, node: NodeScene, x: int, plan: CardGeometry, is_selected: bool
) -> None:
    draw_card(canvas, scene, node, x, plan, is_selected)
    ring = scene.find_ring(node.nodeid)
    y = plan.rows[LayoutRow.RING]
    right = x + plan.width
    if ring.status is RingStatus.NONE or not scene.shows_ring:
        return
    path = [PathCell(column, y, "▶" if column in (x - 1, right + 1) else "─") for column in range(x - 1, right + 2)]
    draw_ring_line(canvas, ring, path, None)
    draw_stage_markers(canvas, scene, ring, node, x, y, plan.width)
    token = ring.token
    if token and token.node == node.nodeid and token.motion in (TokenMotion.VISITING, TokenMotion.UNREAD):
        column = find_token_column(scene, node, x, plan.width)
        draw_token(canvas, scene, token, column, y)
        if LayoutRow.TAGS in plan.rows:
            draw_token_labels(canvas, token.tags, column, Region(x, plan.rows[LayoutRow.TAGS], plan.width, 1))
    elif token and token.node == node.nodeid and token.motion in (TokenMotion.IN_FLIGHT, TokenMotion.LOST):
        draw_token(canvas, scene, token, right - 1, y)


def _choose_columns(labels: dict[Column, dict[int, Label]], width: int) -> list[Column]:
    """Return the columns that fit in `width` cells.

    The first column has priority. Next are the columns with a problem, or with a change that affects only some nodes.
    """

    def rank(column: Column) -> tuple[bool, bool, int]:
        is_calm = all(label.tone is not Tone.PROBLEM for label in labels[column].values())
        is_uniform = len({label.solid for label in labels[column].values()}) == 1
        return column.rank > 0, is_calm and is_uniform, column.rank

    kept = []
    for column in sorted(labels, key=rank):
        if column.width <= width and any(labels[column].values()):
            kept.append(column)
            width -= column.width
    return kept


class _RowPainter:
    """Draws the rows into the columns before `right`. The row of the node `focus` is highlighted."""

    def __init__(self, canvas: Canvas, scene: ClusterScene, right: int, focus: int) -> None:
        self._canvas = canvas
        self._scene = scene
        self._right = right
        self._focus = focus
        self._has_problem = {nodeid: node.has_problem for nodeid, node in scene.nodes.items()}
        self._shows_host_names = right >= 70
        self._name_width = min(_MAX_NAME_WIDTH, max(len(self._format_name(node)) for node in scene.nodes.values()))
        self._columns = list(self._place_columns())

    def _draw_headings(self, y: int) -> None:
        for column, x, width, _ in self._columns:
            self._canvas.put(x, y, choose_fitting_wording(width, column.name), Tone.FAINT)
            self._canvas.explain(x, y, width, column.term or column.name)

    def draw(self, height: int) -> int:
        """Draw all rings into `height` rows, and return the first free row."""
        scene = self._scene
        y = 0
        if scene.qdevice:
            self._canvas.put(_NAME_X, y, scene.qdevice.fit(self._right - _NAME_X), scene.qdevice.tone)
            y += 1
        self._draw_headings(y)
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
        scene = self._scene
        own = [row.column for row in CARD_ROWS if row.column and row.layers <= scene.layers]
        own.sort(key=lambda column: column.rank > 0)
        labels = {
            column: {nodeid: column.label(scene, node) for nodeid, node in scene.nodes.items()}
            for column in (*own, *_OTHER_COLUMNS)
        }
        x = _NAME_X + self._name_width + 2
        kept = _choose_columns(labels, self._right - x + 1)
        extra = min(10, (self._right - x + 1 - sum(column.width for column in kept)) // max(1, len(kept)))
        for column in filter(kept.__contains__, labels):
            yield _PlacedColumn(column, x, column.width + extra - 1, labels[column])
            x += column.width + extra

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
        canvas = self._canvas
        node = self._scene.nodes[nodeids[0]]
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
            canvas.fill(region, Blend(Tone.BLOCK, Tone.TEXT, 0.06))
        name = choose_fitting_wording(self._name_width, self._format_name(node))
        canvas.put(_NAME_X, y, name, Tone.PROBLEM if problem_count else Tone.TEXT, bold=node.nodeid == self._focus)
        for column in self._columns:
            self._draw_cell(node, column, y)

    def _draw_cell(self, node: NodeScene, column: _PlacedColumn, y: int) -> None:
        canvas = self._canvas
        label = column.labels[node.nodeid]
        if label.solid:
            canvas.put_chip(column.x - 1, y, label.fit(column.width - 1), label.tone)
        else:
            text = label.fit(column.width)
            canvas.put(column.x, y, text, label.tone, bold=label.tone in HUES)
        canvas.hotspots.append(label.create_hotspot(Region(column.x, y, column.width, 1)))

    def _draw_loop(self, ring: RingScene, lines: list[list[int]], top: int) -> None:
        canvas = self._canvas
        token = ring.token
        bottom = top + len(lines)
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
            canvas.put_chip(max(0, path[index].x - 1), path[index].y, token.symbol, token.tone)
            if token.motion is TokenMotion.IN_FLIGHT:  # The token has left the node, but no row lies between two nodes.
                canvas.put(path[index].x + 1, path[index].y, "↓", Tone.INK, token.tone)
            x = draw_token_labels(canvas, token.tags, 0, Region(x, bottom, self._right - x, 1)) + 1
        x = self._draw_packet_label(ring, x, bottom)
        draw_captions(canvas, fit_labels(ring.captions, self._right - x + 2, 4), x, bottom)

    def _find_packet(self, ring: RingScene) -> PacketScene | None:
        return next((packet for packet in reversed(self._scene.packets) if packet.source in ring.nodeids), None)

    def _draw_packet_label(self, ring: RingScene, x: int, y: int) -> int:
        """Draw the label of the ring's packet if there is one, and return the next free column."""
        if packet := self._find_packet(ring):
            for label, text in fit_labels([packet.label], self._right - x, 2):
                x = self._canvas.put_chip(x, y, text, label.tone) + 1
        return x

    def _draw_packet(self, ring: RingScene, lines: list[list[int]], top: int) -> None:
        packet = self._find_packet(ring)
        if packet is None:
            return
        involved = [y for y, line in enumerate(lines, top) if {packet.source, *packet.targets} & set(line)]
        for y in range(involved[0], involved[-1] + 1):
            joint = "┏" if y == involved[0] else "┗" if y == involved[-1] else "┣"
            text = f"{joint}━━" if packet.source in lines[y - top] else f"{joint}▸" if y in involved else "┃"
            self._canvas.put(_BUS_X, y, text, packet.label.tone)
            region = Region(_BUS_X, y, len(text), 1)
            targets = [target for target in packet.targets if target in lines[y - top]]
            self._canvas.hotspots += (Hotspot(region, "multicast", each, event_id=packet.event_id) for each in targets)


def _split_into_lines(nodeids: tuple[int, ...], folded: set[int]) -> Iterator[list[int]]:
    for is_folded, run in groupby(nodeids, folded.__contains__):
        line = list(run)
        yield from [line] if is_folded else ([nodeid] for nodeid in line)
