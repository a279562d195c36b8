"""The row that shows each node's proc and fail sets during gather, and who has sent the same sets.

Every node has a fixed column on all cards, so a difference between two nodes is visible as a shape.
"""

from __future__ import annotations

from collections.abc import Collection

from totemviz.model.state.node import NodeSnapshot
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.states import GATHER
from totemviz.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label
from totemviz.views.drawing.node_glyphs import format_node_set, get_short_label
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import choose_label

_LINES = ((("proc set", "proc"), "proc set"), (("fail set", "fail"), "fail set"), (("agreed",), "consensus"))
"""The wordings of each line's name, and its glossary entry."""
_MAX_CELL_WIDTH = 5
_MEMBER_BACKGROUND = Blend(Tone.PAGE, Tone.MEMBERSHIP, 0.32)


def _find_gathering(scene: ClusterScene, nodeid: int) -> NodeSnapshot | None:
    node = scene.state.nodes[nodeid]
    return node if node.state == GATHER and node.proc else None


def _draw(card: Card) -> None:
    node = _find_gathering(card.scene, card.node.nodeid)
    if node is None:
        return
    state = card.scene.state
    canvas = card.canvas
    name_width = len("proc set ") if card.width >= 2 * len(state.nodes) + 14 else len("agreed ")
    for y, (names, term) in enumerate(_LINES, card.y):
        canvas.put(card.x + 1, y, choose_label(names, name_width - 1), Tone.DIM)
        canvas.explain(card.x, y, card.width, term)
    _compare_with_neighbor(card, node)

    x = card.x + 1 + name_width
    cell_width = min(_MAX_CELL_WIDTH, (card.right - x) // len(state.nodes))
    if any(len(get_short_label(state, nodeid)) >= cell_width for nodeid in state.nodes):
        for y, members in enumerate((node.proc, node.failed, node.answered & _list_candidates(node)), card.y):
            canvas.put_line(x, y, [(format_node_set(state, members), Tone.MEMBERSHIP)], card.right)
        return
    columns = {nodeid: x + index * cell_width for index, nodeid in enumerate(sorted(state.nodes))}
    added = node.added_to_sets if card.node.corosync.state.solid else frozenset()
    _draw_set(card, card.y, columns, node.proc, added - set(node.failed))
    _draw_set(card, card.y + 1, columns, node.failed, added)
    for nodeid in columns.keys() & _list_candidates(node):
        mark = ("✓", Tone.SUCCESS) if nodeid in node.answered else ("?", Tone.HEAD)
        canvas.put_line(columns[nodeid] + (cell_width > 3), card.y + 2, [mark])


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


def _summarize(scene: ClusterScene, card_node: NodeScene) -> Label:
    node = _find_gathering(scene, card_node.nodeid)
    if node is None:
        return NO_LABEL
    failed = format_node_set(scene.state, node.failed)
    return create_label("fail_set", Tone.MEMBERSHIP, failed)


SETS = CardRow({Layer.MEMBERSHIP}, [Space(1, len(_LINES))], _draw, Column("fail set", 9, 1, _summarize))
