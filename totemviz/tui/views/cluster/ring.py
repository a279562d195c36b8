"""Draws a ring as a closed loop that runs through corosync in each card, and the token on it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import groupby
from typing import NamedTuple

from totemviz.state.rings import RingStatus
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.drawing.palette import Blend, Paint, Tone
from totemviz.tui.views.cluster.corosync_labels import STAGE_NAMES
from totemviz.tui.views.cluster.layout import CardLayout, LayoutRow
from totemviz.tui.views.cluster.parts import FULL_CARD_WIDTH
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.rows.corosync import place_stage_markers
from totemviz.tui.views.cluster.scene import ClusterScene, Label, NodeScene, RingScene, TokenMotion, TokenScene

RING_COLOR = Blend(Tone.PAGE, Tone.TOKEN, 0.6)
MAX_TRAIL_LENGTH = 20

_DASHED = str.maketrans("─│", "┄┆")
_HEAVY = str.maketrans("─│", "━┃")
_TERMS = {
    "token_fields": "seq",
    "token_requests": "rtr",
    "commit_token": "commit token",
    "votes": "quorum",
    "quorum_unknown": "quorum",
    "quorum_pending": "quorum",
    "window": "window",
    "ring": "ring",
    "ring_forming": "membership",
    "ring_stalled": "token timeout",
    "ring_slow": "token timeout",
}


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
    text = "✕" if token.motion is TokenMotion.LOST else f"◆ {node.stop}" if is_numbered else "◆"
    start = max(0, min(x - 1 - len(text) // 2, canvas.width - len(text) - 2))
    canvas.put_chip(start, y, text, token.tone)
    canvas.explain(start, y, len(text) + 2, "token" if token.tone is not Tone.MEMBERSHIP else "commit token")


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
        for available in (width - reserved, width):
            if text := next((text for text in label.wordings if len(text) + padding <= available), ""):
                fitted.append((label, text))
                width -= len(text) + padding
                break
    return fitted


def draw_token_labels(canvas: Canvas, token: TokenScene, middle: int, y: int, left: int, right: int) -> int:
    """Draw the labels of a token, such as its seq and aru, in row `y`, and return the column after them.

    They are centered on the column `middle`, as far as the columns from `left` to just before `right` allow.
    """
    tags = fit_labels(token.tags, right - left, 2)
    width = sum(len(text) + 2 for _, text in tags)
    x = max(left, min(middle - width // 2, right - width))
    for label, text in tags:
        canvas.explain(x, y, len(text) + 2, _TERMS.get(label.kind, "token"))
        if label.kind == "token_fields" and text != label.wordings[-1]:
            seq_width = len(label.wordings[-1]) + 2
            canvas.explain(x + seq_width, y, len(text) + 2 - seq_width, "aru")
        x = canvas.put_chip(x, y, text, label.tone)
    return x


def draw_captions(canvas: Canvas, captions: Sequence[tuple[Label, str]], x: int, y: int) -> None:
    """Draw the captions of a ring from left to right, starting at column `x` of row `y`.

    `captions` has (label, wording) pairs, as returned by `fit_labels`.
    """
    for label, text in captions:
        canvas.explain(x, y, len(text) + 2, _TERMS[label.kind])
        x = canvas.put(x, y, f" {text} ", label.tone, bold=label.tone in (Tone.PROBLEM, Tone.SUCCESS)) + 2


def _trace_ring(scene: ClusterScene, ring: RingScene, layout: CardLayout) -> Sequence[PathCell]:
    plan, columns = layout.plan, layout.columns
    # Two rings share the gap between two cards, so only the outermost sides keep a distance from the cards.
    left = columns[ring.nodeids[0]] - (2 if ring is scene.rings[0] else 1)
    right = columns[ring.nodeids[-1]] + plan.width + (1 if ring is scene.rings[-1] else 0)
    return list_loop_cells(left, plan.rows[LayoutRow.RING], right, plan.rows[LayoutRow.RETURN])


def _place_captions(ring: RingScene, path: Sequence[PathCell]) -> tuple[list[tuple[Label, str]], range]:
    """Return the captions that fit on the lower side of a loop, and the columns that they take."""
    left, right = path[0].x, path[len(path) // 2].x
    captions = fit_labels(ring.captions, right - left - 1, 4)
    width = sum(len(text) + 4 for _, text in captions) - 2
    start = (left + right + 1 - width) // 2
    return captions, range(start, start + width)


def _move_along(ring: RingScene, path: Sequence[PathCell], start: int, length: int, progress: float) -> int:
    """Return the index of a point on a stretch of the path. The token jumps over the captions to keep them legible."""
    bottom, (_, columns) = path[len(path) // 2].y, _place_captions(ring, path)
    covered = range(columns.start - 2, columns.stop + 2)  # The token is three columns wide.
    indexes = (index % len(path) for index in range(start, start + length + 1))
    free = [index for index in indexes if path[index].y != bottom or path[index].x not in covered]
    return free[round(progress * (len(free) - 1))]


def find_nodes_under_token(scene: ClusterScene, layout: CardLayout) -> set[int]:
    """Return the IDs of the nodes whose cards the token is passing through during fast playback.

    At that speed, the token's position is only an animation (`TokenMotion.CIRCLING`). Otherwise, the set is empty.
    """
    nodeids = set()
    for ring in scene.rings:
        if ring.token and ring.token.motion is TokenMotion.CIRCLING:
            path = _trace_ring(scene, ring, layout)
            x, y, _ = path[_move_along(ring, path, 0, len(path), ring.token.progress)]
            if y == path[0].y:
                nodeids |= {nodeid for nodeid in ring.nodeids if 0 <= x - layout.columns[nodeid] < layout.plan.width}
    return nodeids


def draw_ring(canvas: Canvas, scene: ClusterScene, ring: RingScene, layout: CardLayout) -> None:
    """Draw a ring as a closed line through the cards of its nodes, with its captions and its token.

    Draw the cards first, because the line goes on top of them.
    """
    plan, columns, first = layout.plan, layout.columns, ring.nodeids[0]
    path = _trace_ring(scene, ring, layout)
    (left, top, _), (right, bottom, _) = path[0], path[len(path) // 2]
    index = _find_token_index(scene, ring, layout, path)
    draw_ring_line(canvas, ring, path, index)
    color = choose_ring_color(ring)
    for nodeid in ring.nodeids:
        draw_stage_markers(canvas, scene, ring, scene.nodes[nodeid], columns[nodeid], top, plan.width)
        canvas.put(
            columns[nodeid] - 2, top, "" if nodeid == first else "?" if ring.might_have_more_nodes else "▶", color
        )
    for x in (left + 2, right - 2):
        canvas.put(x, bottom, "◀", color)
    if bottom - top > 3:
        canvas.put(left, (top + bottom) // 2, "▲", color)
        canvas.put(right, (top + bottom) // 2, "▼", color)
    captions, caption_columns = _place_captions(ring, path)
    draw_captions(canvas, captions, caption_columns.start, bottom)
    if ring.token is None or index is None:
        return
    cell = path[index]
    draw_token(canvas, scene, ring.token, cell.x, cell.y)
    if LayoutRow.TAGS in plan.rows and cell.y == top:
        card_x = columns[ring.token.node]
        fits_card = sum(len(tag.wordings[0]) + 2 for tag in ring.token.tags) <= plan.width
        is_at_node = ring.token.motion in (TokenMotion.VISITING, TokenMotion.HELD, TokenMotion.UNREAD)
        bounds = (card_x, card_x + plan.width) if is_at_node and fits_card else (left + 1, right)
        draw_token_labels(canvas, ring.token, cell.x, plan.rows[LayoutRow.TAGS], *bounds)


def _find_token_index(scene: ClusterScene, ring: RingScene, layout: CardLayout, path: Sequence[PathCell]) -> int | None:
    """Return the token's position on the path, which starts with the row through the cards."""
    token, width, left = ring.token, layout.plan.width, path[0].x
    if token is None or token.node not in ring.nodeids:
        return None
    if token.motion is TokenMotion.CIRCLING:
        return _move_along(ring, path, 0, len(path), token.progress)
    x = layout.columns[token.node]
    if token.motion is TokenMotion.LOST:
        return (x + width if token.progress else x + width // 2) - left
    if token.motion is not TokenMotion.IN_FLIGHT:
        return find_token_column(scene, scene.nodes[token.node], x, width) - left
    successor = ring.nodeids[(ring.nodeids.index(token.node) + 1) % len(ring.nodeids)]
    start = place_stage_markers(scene, scene.nodes[token.node], x, width)[-1].x + 3 - left
    end = place_stage_markers(scene, scene.nodes[successor], layout.columns[successor], width)[0].x - 3 - left
    return _move_along(ring, path, start, (end - start) % len(path), token.progress)
