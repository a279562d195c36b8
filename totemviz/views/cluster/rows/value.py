"""The rows that show the watched line on a node, who wrote it, and whether anything is wrong with it."""

from __future__ import annotations

from rich.cells import cell_len

from totemviz.model.state.deliveries import Message
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label, fit_text

_MAX_ARRIVALS = 3


def _draw_value(card: Card) -> None:
    node = card.node
    card.fill(node.pmxcfs.state if node.pmxcfs.state.tone is not Tone.DATA else NO_LABEL)
    if node.value_notice.solid and NOTICE not in card.rows:
        _draw_notice(card)
        return
    if not node.value:
        return
    box = Region(card.x + 1, card.y, card.width - 2, card.height)
    if node.value.kind == "value":
        _draw_line_of_file(card, box)
    else:
        _draw_outline(card, box, "┄┆")
        text = node.value.fit(box.width - 2)
        card.canvas.put_centered(box.x + box.width // 2, box.y + box.height // 2, text, node.value.tone)
    card.canvas.explain(box.x, box.y + box.height // 2, box.width, "watched line")
    _draw_comparison(card)


def _draw_outline(card: Card, box: Region, strokes: str) -> None:
    if box.height > 2:
        for y in box.line_range:
            ends = "╭╮" if y == box.y else "╰╯" if y == box.bottom - 1 else strokes[1] * 2
            fill = strokes[0] if y in (box.y, box.bottom - 1) else " "
            card.canvas.put(box.x, y, f"{ends[0]}{fill * (box.width - 2)}{ends[1]}", Tone.FAINT)


def _draw_line_of_file(card: Card, box: Region) -> None:
    canvas = card.canvas
    value = card.node.value
    y = box.y + box.height // 2
    sender_tone = card.node.writer.tone
    # Without shades, a solid box is the only way to stand out, so it is reserved for a wrong value.
    is_solid = value.tone is Tone.PROBLEM or (value.solid and not canvas.flat)
    if canvas.flat and not is_solid and box.height > 2:
        _draw_outline(card, box, "─│")
        box = box.shrink((1, 1, 1, 1))
    room = box.width - cell_len(value.wordings[0]) - 3
    phrases = card.node.writer.wordings[:-1]  # The name alone would seem to say whose value this is.
    writer = choose_label(phrases, room) or choose_label(phrases[-1:], room + 1)
    writer_width = cell_len(writer) + (1 if box.width < 22 else 2) if writer else 0
    tag, body = box.split_vertical(writer_width)
    background: Paint = value.tone if is_solid else Blend(Tone.BLOCK, value.tone, 0.3)
    canvas.fill(tag, Blend(Tone.CARD, sender_tone, 0.1))
    canvas.put(tag.right - cell_len(writer) - 1, y, writer, sender_tone)
    for line in body.line_range:
        text = value.fit(body.width) if line == y else ""
        margin = (body.width - cell_len(text)) // 2
        canvas.put(body.x, line, " " * body.width, Tone.INK if is_solid else Tone.HEAD, background)
        canvas.put(body.x + max(0, margin), line, text, Tone.INK if is_solid else Tone.HEAD, bold=True)


def _draw_comparison(card: Card) -> None:
    """If the values differ, draw = or ≠ between this card and the one before it."""
    nodes = list(card.scene.nodes.values())
    index = [node.nodeid for node in nodes].index(card.node.nodeid)
    if (
        index
        and card.has_neighbors
        and nodes[index - 1].value
        and any(node.value.tone is Tone.PROBLEM for node in nodes)
    ):
        is_equal = nodes[index - 1].value.wordings == card.node.value.wordings
        sign, tone = ("=", Tone.DIM) if is_equal else ("≠", Tone.PROBLEM)
        card.canvas.put(card.frame.x - 2, card.y + card.height // 2, sign, tone, bold=True)


def _summarize_value(_scene: ClusterScene, node: NodeScene) -> Label:
    if node.value_notice.kind == "write_lost_here":
        return node.value_notice
    if node.value.tone is Tone.PROBLEM:
        return node.value._replace(wordings=tuple(f"✕ {text}" for text in node.value.wordings), solid=True)
    signed = [f"{node.value.wordings[0]} ({node.writer.wordings[-1]})"] if node.writer else []
    return node.value._replace(wordings=(*signed, *node.value.wordings), solid=False)


def _draw_notice(card: Card) -> None:
    """Draw the most urgent fact about the node's files: a loss or a difference, a wait, a change, or a delay."""
    state, applied, wait = card.node.pmxcfs
    notice = card.node.value_notice
    if notice.tone is not Tone.PROBLEM:
        notice = wait.add_prefix(" ") or applied or notice
    card.put_line(notice, NO_LABEL if state.tone is Tone.DATA else state, "memdb")
    if notice.solid:
        text = fit_text(notice.fit(card.width - 2).center(card.width - 2), card.width - 2)
        card.canvas.put(card.x + 1, card.y, text, Tone.INK, Tone.PROBLEM, bold=True)


def _draw_arrivals(card: Card) -> None:
    """Draw the last values that the node has delivered for the watched line, in their senders' colors."""
    line = card.scene.watched
    if line is None:
        return
    deliveries = card.scene.state.deliveries.list_deliveries(card.node.nodeid)
    messages = (item for _, item in deliveries if isinstance(item, Message))
    arrivals = [
        (line.select(change.data).text.rpartition(" ")[2], card.scene.get_sender_tone(message.sender))
        for message in messages
        for change in message.file_changes
        if line.matches(change.file)
    ]
    card.canvas.put_line(card.x + 1, card.y, [("order of arrival", Tone.DIM)], card.right)
    spans = [span for arrival in arrivals[-_MAX_ARRIVALS:] for span in ((" → ", Tone.DIM), arrival)]
    card.canvas.put_line(card.x + 1, card.y + 1, spans[1:], card.right)


VALUE = CardRow(
    {Layer.FILE}, [Space(0), Space(8, 2)], _draw_value, Column("value", 15, 1, _summarize_value, "watched line")
)
ARRIVALS = CardRow({Layer.ARRIVALS}, [Space(1, 2)], _draw_arrivals)
NOTICE = CardRow({Layer.PMXCFS}, [Space(3)], _draw_notice)
