"""The row that shows each node's proc and fail sets during gather, and who has sent the same sets.

Every node has a fixed column on all cards, so a difference between two nodes is visible as a shape.
"""

from __future__ import annotations

from collections.abc import Collection

from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import find_unknown_answers
from totemviz.tui.drawing.node_glyphs import format_node_set, get_short_label
from totemviz.tui.drawing.palette import Blend, Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label

_MAX_CELL_WIDTH = 5
_MEMBER_BACKGROUND = Blend(Tone.PAGE, Tone.MEMBERSHIP, 0.32)


def _find_gathering(scene: ClusterScene, nodeid: int) -> NodeSnapshot | None:
    node = scene.state.nodes[nodeid]
    return node if node.state == "GATHER" and node.proc else None


def _measure(scene: ClusterScene, _width: int) -> list[Space]:
    if not scene.layers or not any(_find_gathering(scene, nodeid) for nodeid in scene.nodes):
        return []
    return [Space(1), Space(1, 2)] if Layer.MEMBERSHIP in scene.layers else [Space(2)]


def _draw(card: Card) -> None:
    node = _find_gathering(card.scene, card.node.nodeid)
    if node is None:
        return
    state, canvas = card.scene.state, card.canvas
    labels = {nodeid: get_short_label(state, nodeid) for nodeid in sorted(state.nodes)}
    name_width = len("proc set ") if card.width >= 2 * len(labels) + 14 else len("agreed ")
    cell_width = min(_MAX_CELL_WIDTH, (card.width - 1 - name_width) // len(labels))
    x = card.x + 1 + name_width
    columns = {nodeid: x + index * cell_width for index, nodeid in enumerate(labels)}
    has_columns = cell_width > max(map(len, labels.values()))
    if card.height > 1:
        for y, name, members in (card.y, "proc", node.proc), (card.y + 1, "fail", node.failed):
            canvas.put(card.x + 1, y, choose_label((f"{name} set", name), name_width - 1), Tone.DIM)
            canvas.explain(card.x, y, card.width, f"{name} set")
            if has_columns:
                is_acting = card.node.corosync.state.solid and (
                    name == "fail" or not node.added_to_sets & {*node.failed}
                )
                _draw_set(card, y, columns, members, node.added_to_sets if is_acting else ())
            else:
                canvas.put_line(x, y, [(format_node_set(state, members), Tone.MEMBERSHIP)], card.right)
        _compare_with_neighbor(card, node)
    y, candidates = card.y + card.height - 1, _list_candidates(node)
    canvas.put(card.x + 1, y, "agreed", Tone.DIM)
    canvas.explain(card.x, y, card.width, "consensus")
    if not has_columns:
        canvas.put_line(x, y, [(_count_agreed(state, node), Tone.TEXT)], card.right)
        return
    if find_unknown_answers(state, node):  # An empty column would look like a lack of agreement.
        canvas.put_line(x, y, [(choose_label(_describe_unknown_answers(state, node), card.right - x), Tone.DIM)])
        return
    for nodeid in columns.keys() & candidates:
        mark, tone = ("✓", Tone.SUCCESS) if nodeid in node.answered else ("?", Tone.PROBLEM)
        text = f"{labels[nodeid]}{mark}" if card.height == 1 else f" {mark}" if cell_width > 3 else mark
        canvas.put(columns[nodeid], y, text, tone, bold=True)


def _draw_set(card: Card, y: int, columns: dict[int, int], members: Collection[int], new: Collection[int]) -> None:
    """Draw each member of a set in its column, and highlight the members in `new`."""
    is_roomy = len(columns) == 1 or max(columns.values()) - min(columns.values()) > 3 * (len(columns) - 1)
    for nodeid, x in columns.items():
        label = get_short_label(card.scene.state, nodeid) if nodeid in members else "·"
        text = f" {label} " if is_roomy else label
        if nodeid not in members:
            card.canvas.put(x, y, text, Tone.FAINT)
        elif nodeid in new:
            card.canvas.put(x, y, text, Tone.INK, Tone.MEMBERSHIP, bold=True)
        else:
            card.canvas.put(x, y, text, Tone.HEAD, _MEMBER_BACKGROUND)


def _compare_with_neighbor(card: Card, node: NodeSnapshot) -> None:
    """Draw = or ≠ beside each set, if the next card shows a node that is gathering in the same group."""
    group = card.scene.find_ring(card.node.nodeid).nodeids
    following = group[group.index(card.node.nodeid) + 1 :]
    if card.has_neighbors and following and (other := _find_gathering(card.scene, following[0])):
        for y, own, others in (card.y, node.proc, other.proc), (card.y + 1, node.failed, other.failed):
            sign = ("=", Tone.DIM) if set(own) == set(others) else ("≠", Tone.PROBLEM)
            card.canvas.put_line(card.frame.right + 1, y, [sign])


def _list_candidates(node: NodeSnapshot) -> set[int]:
    return {*node.proc} - {*node.failed}


def _describe_unknown_answers(state: ClusterState, node: NodeSnapshot) -> list[str]:
    """Return the wordings for an agreement that a recording shows only in part, from the longest to the shortest."""
    agreed = node.answered & _list_candidates(node)
    if len(agreed) < 2:  # A node always agrees with itself.
        return ["unknown"]
    return [f"{format_node_set(state, agreed)} (others unknown)", "partly unknown", "unknown"]


def _count_agreed(state: ClusterState, node: NodeSnapshot) -> str:
    count = "?" if find_unknown_answers(state, node) else len(node.answered & _list_candidates(node))
    return f"{count} of {len(_list_candidates(node))}"


def _summarize(scene: ClusterScene, card_node: NodeScene) -> Label:
    node = _find_gathering(scene, card_node.nodeid)
    if node is None:
        return NO_LABEL
    failed = format_node_set(scene.state, node.failed)
    return create_label("fail_set", Tone.MEMBERSHIP, f"{failed}, {_count_agreed(scene.state, node)} agreed", failed)


SETS = CardRow(_measure, _draw, Column("fail set", 9, 1, _summarize))
