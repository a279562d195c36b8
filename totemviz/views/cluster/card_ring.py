"""Draws a ring as a closed loop that runs through corosync in each card, and the token on it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import groupby
from typing import NamedTuple

from totemviz.model.state.rings import RingStatus
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.states import GATHER
from totemviz.views.cluster.corosync_labels import STAGE_NAMES
from totemviz.views.cluster.layout import CardLayout, LayoutRow
from totemviz.views.cluster.parts import FULL_CARD_WIDTH
from totemviz.views.cluster.rows.corosync import place_stage_markers
from totemviz.views.cluster.scene import ClusterScene, Label, NodeScene, RingScene, TokenMotion, TokenScene
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label

RING_COLOR = Blend(Tone.PAGE, Tone.TOKEN, 0.6)
MAX_TRAIL_LENGTH = 20

_DASHED = str.maketrans("─│", "┄┆")
_HEAVY = str.maketrans("─│", "━┃")


class PathCell(NamedTuple):
    """One cell of the line that depicts a ring: its column `x`, its row `y`, and its box-drawing `character`."""

    x: int
    y: int
    character: str


@lru_cache(maxsize=64)
def list_loop_cells(left: int, top: int, right: int, bottom: int) -> Sequence[PathCell]:
    """Return the cells of a rectangle's outline, clockwise from its top left corner. All four edges are inclusive."""
    return [
        PathCell(left, top, "╭"),
        *(PathCell(x, top, "─") for x in range(left + 1, right)),
        PathCell(right, top, "╮"),
        *(PathCell(right, y, "│") for y in range(top + 1, bottom)),
        PathCell(right, bottom, "╯"),
        *(PathCell(x, bottom, "─") for x in range(right - 1, left, -1)),
        PathCell(left, bottom, "╰"),
        *(PathCell(left, y, "│") for y in range(bottom - 1, top, -1)),
    ]


def choose_ring_color(ring: RingScene) -> Paint:
    """Return the color of a ring's line: violet while it forms, gray if the token is overdue, and otherwise amber."""
    if ring.status is RingStatus.FORMING:
        return Blend(Tone.PAGE, Tone.MEMBERSHIP, 0.7)
    return Tone.FAINT if ring.is_stalled else RING_COLOR


def draw_ring_line(canvas: Canvas, ring: RingScene, path: Sequence[PathCell], token_index: int | None) -> None:
    """Draw the line of a ring along `path`. It is dashed if the ring is forming, stalled, or only partly known.

    `token_index` is the token's index in `path`, behind which a moving token gets a trail, or None for no trail.
    """
    is_dashed = ring.status is RingStatus.FORMING or ring.is_stalled or ring.might_have_more_nodes
    is_moving = ring.token is not None and ring.token.motion not in (TokenMotion.LOST, TokenMotion.UNREAD)
    trail: tuple[PathCell, ...] = ()
    if token_index is not None and is_moving and not is_dashed:
        trail = tuple(path[token_index - distance] for distance in range(min(MAX_TRAIL_LENGTH, len(path) // 5)))
    color = choose_ring_color(ring)
    for x, y, text in _join_cells(tuple(path)):
        canvas.put(x, y, text.translate(_DASHED) if is_dashed else text, color)
    for x, y, text in _join_cells(trail):
        canvas.put(x, y, text.translate(_HEAVY), Tone.TOKEN)


@lru_cache(maxsize=256)
def _join_cells(cells: tuple[PathCell, ...]) -> list[tuple[int, int, str]]:
    """Return the (column, row, text) of each horizontal stretch of a path, which is faster to draw than its cells."""
    stretches = (sorted(stretch) for _, stretch in groupby(cells, key=lambda cell: cell.y))
    return [(stretch[0].x, stretch[0].y, "".join(cell.character for cell in stretch)) for stretch in stretches]


def draw_stage_markers(
    canvas: Canvas, scene: ClusterScene, ring: RingScene, node: NodeScene, x: int, y: int, width: int
) -> None:
    """Draw the points on the ring's line inside a node's card, one per stage, and highlight those that were reached.

    During a token visit, the points are numbered. `x` is the card's left column, `width` is its width, and `y` is the
    row of the line.
    """
    stops = place_stage_markers(scene, node, x, width)
    if not node.stop or not stops[0].name:
        canvas.put(x + width // 2, y, "○", choose_ring_color(ring))
        return
    tone = Tone.MEMBERSHIP if node.is_forming else Tone.TOKEN
    is_numbered = len(stops) == len(STAGE_NAMES) and node.corosync.state.kind == "has_token"
    padding = " " if width >= FULL_CARD_WIDTH else ""
    for number, stop in enumerate(stops, 1):
        is_passed = number <= node.stop
        if is_numbered:
            canvas.put(
                stop.x - len(padding), y, f"{padding}{number}{padding}", tone if is_passed else Tone.DIM, bold=is_passed
            )
        else:
            canvas.put(stop.x, y, "●" if is_passed else "○", tone if is_passed else choose_ring_color(ring))
        if stop.name:
            canvas.explain(stop.x - 1, y, 3, stop.name if node.is_forming else f"{stop.name} stage")


def find_token_column(scene: ClusterScene, node: NodeScene, x: int, width: int) -> int:
    """Return the screen column at which to draw a token that is at a node.

    This is the point of the node's current stage, or just inside the card if it has no current stage. `x` is the card's
    left column, and `width` is its width.
    """
    stops = place_stage_markers(scene, node, x, width)
    return stops[min(node.stop, len(stops)) - 1].x if node.stop else x + 1


def draw_token(canvas: Canvas, scene: ClusterScene, token: TokenScene, x: int, y: int) -> None:
    """Draw a token centered on column `x` of row `y`. During a visit, it shows the number of the stage."""
    node = scene.nodes[token.node]
    is_numbered = Layer.STAGES in scene.layers and node.corosync.state.kind == "has_token"
    text = f"{token.symbol} {node.stop}" if is_numbered else token.symbol
    start = max(0, min(x - 1 - len(text) // 2, canvas.width - len(text) - 2))
    canvas.put_chip(start, y, text, token.tone)
    term = "token" if token.tone is not Tone.MEMBERSHIP else "commit token"
    canvas.hotspots.append(Hotspot(Region(start, y, len(text) + 2, 1), term, token_node=token.node))


def fit_labels(labels: Sequence[Label], width: int, padding: int) -> list[tuple[Label, str]]:
    """Choose the wordings with which labels fit into one row, and drop the labels that don't fit.

    Args:
        labels: The labels, with the most important one first. Space is reserved for later labels that show a problem.
        width: The number of columns.
        padding: The number of extra columns that each label needs.

    Returns:
        A (label, wording) pair for each label that fits.
    """
    fitted = []
    for index, label in enumerate(labels):
        reserved = sum(len(later.wordings[-1]) + padding for later in labels[index + 1 :] if later.tone is Tone.PROBLEM)
        if text := choose_label(label.wordings, width - reserved - padding):
            fitted.append((label, text))
            width -= len(text) + padding
    return fitted


def draw_token_labels(canvas: Canvas, tags: Sequence[Label], middle: int, area: Region) -> int:
    """Draw the labels of a token in the first line of `area`, near the column `middle`. Return the next column."""
    fitted = fit_labels(tags, area.width, 2)
    width = sum(len(text) + 2 for _, text in fitted)
    x = max(area.x, min(middle - width // 2, area.right - width))
    for label, text in fitted:
        canvas.explain(x, area.y, len(text) + 2, label.term or "token")
        x = canvas.put_chip(x, area.y, text, label.tone)
    return x


def draw_captions(canvas: Canvas, captions: Sequence[tuple[Label, str]], x: int, y: int) -> None:
    """Draw the captions of a ring from left to right, starting at column `x` of row `y`.

    `captions` has (label, wording) pairs, as returned by `fit_labels`.
    """
    for label, text in captions:
        canvas.explain(x, y, len(text) + 2, label.term)
        x = canvas.put(x, y, f" {text} ", label.tone, bold=label.tone in (Tone.PROBLEM, Tone.SUCCESS)) + 2


class _Loop(NamedTuple):
    """The outline of a ring, counterclockwise from its bottom left corner, and the region that it encloses."""

    path: Sequence[PathCell]
    frame: Region


def _trace_ring(scene: ClusterScene, ring: RingScene, layout: CardLayout) -> _Loop:
    """Return the outline of a ring. It detours above the cards of any non-members that lie between its members."""
    plan = layout.plan
    columns = layout.columns
    y = plan.rows[LayoutRow.RING]
    first_x = columns[ring.nodeids[0]]
    last_x = columns[ring.nodeids[-1]]
    loops = (other.nodeids for other in scene.rings if other.status is not RingStatus.NONE)
    if any(columns[nodeids[0]] < first_x < columns[nodeids[-1]] for nodeids in loops):  # It is inside another ring.
        frame = Region(first_x + 1, plan.top + 1, plan.width - 2, 2)
    else:
        # Two rings share the gap between two cards, so only the outermost sides keep a distance from the cards.
        left = first_x - 1 - (first_x == min(columns.values()))
        right = last_x + plan.width + 1 + (last_x == max(columns.values()))
        frame = Region.from_corners(left, plan.rows[LayoutRow.RETURN], right, y + 1)
    path = _list_counterclockwise_cells(frame)
    for nodeid, x in reversed(columns.items()):
        if nodeid not in ring.nodeids and first_x < x < last_x:
            start = x - 1 - frame.x
            detour = Region.from_corners(x - 1, plan.top - 1, x + plan.width + 1, y + 1)
            path[start : start + detour.width] = _list_detour_cells(detour)
    return _Loop(path, frame)


def _list_counterclockwise_cells(frame: Region) -> list[PathCell]:
    """Return the outline of a region, starting at its bottom left corner."""
    cells = list(reversed(list_loop_cells(frame.x, frame.y, frame.right - 1, frame.bottom - 1)))
    left_side = frame.height - 2
    return cells[left_side:] + cells[:left_side]


def _list_detour_cells(detour: Region) -> list[PathCell]:
    upper_sides = _list_counterclockwise_cells(detour)[detour.width :]
    y = detour.bottom - 1
    return [PathCell(detour.x, y, "╯"), *reversed(upper_sides), PathCell(detour.right - 1, y, "╰")]


def draw_card_ring(canvas: Canvas, scene: ClusterScene, ring: RingScene, layout: CardLayout) -> None:
    """Draw a ring as a closed line through the cards of its nodes, with its captions and its token.

    Draw the cards first, because the line goes on top of them.
    """
    plan = layout.plan
    path, frame = _trace_ring(scene, ring, layout)
    bottom = frame.bottom - 1
    captions = fit_labels(ring.captions, frame.width - 2, 4)
    width = sum(len(text) + 4 for _, text in captions) - 2
    caption_area = Region(frame.x + (frame.width - width) // 2, frame.y, width, 1)
    index = _find_token_index(scene, ring, layout, path, caption_area.grow((0, 2, 0, 2)))
    if scene.state.nodes[ring.witness].state == GATHER:  # There is no ring until the nodes have agreed on one.
        draw_captions(canvas, captions, caption_area.x, frame.y)
        return
    draw_ring_line(canvas, ring, path, index)

    color = choose_ring_color(ring)
    for nodeid in ring.nodeids:
        draw_stage_markers(canvas, scene, ring, scene.nodes[nodeid], layout.columns[nodeid], bottom, plan.width)
    for nodeid in ring.nodeids[1:]:
        canvas.put(layout.columns[nodeid] - 2, bottom, "?" if ring.might_have_more_nodes else "▶", color)
    for x in frame.x + 2, frame.right - 3:
        canvas.put(x, frame.y, "◀", color)
    draw_captions(canvas, captions, caption_area.x, frame.y)

    if ring.token is None or index is None:
        return
    x, y, _ = path[index]
    draw_token(canvas, scene, ring.token, x, y)
    if LayoutRow.TAGS in plan.rows and y == bottom > frame.y + 1:
        draw_token_labels(canvas, ring.token.tags, x, Region(frame.x + 2, y - 1, frame.width - 4, 1))
    elif ring.token.motion is TokenMotion.UNREAD:  # The label shows that the token is waiting.
        draw_token_labels(canvas, ring.token.tags, x, Region(x + 2, y, plan.width - 3, 1))


def _find_token_index(
    scene: ClusterScene, ring: RingScene, layout: CardLayout, path: Sequence[PathCell], captions: Region
) -> int | None:
    """Return the token's position on the path. A moving token jumps over the captions to keep them legible."""
    token = ring.token
    if token is None:
        return None
    width = layout.plan.width
    x = layout.columns[token.node]

    def find_index(column: int) -> int:
        return next((index for index, cell in enumerate(path) if cell.x >= column), 0)

    if token.motion is TokenMotion.LOST:
        return find_index(x + width - 2 if token.progress else x + width // 2)
    if token.motion in (TokenMotion.VISITING, TokenMotion.UNREAD):
        return find_index(find_token_column(scene, scene.nodes[token.node], x, width))
    start = 0
    length = len(path)
    if token.motion is TokenMotion.IN_FLIGHT:
        successor = ring.nodeids[(ring.nodeids.index(token.node) + 1) % len(ring.nodeids)]
        start = find_index(x + width - 2)
        length = (find_index(layout.columns[successor] + 1) - start) % len(path)
    indexes = (index % len(path) for index in range(start, start + length + 1))
    free = [index for index in indexes if not captions.contains(path[index].x, path[index].y)]
    return free[round(token.progress * (len(free) - 1))]
