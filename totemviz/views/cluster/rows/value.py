"""Draws the values of the watched line on a card, and the order in which they arrived.

The watched line is the line of a file in /etc/pve that the Cluster view tracks.
"""

from __future__ import annotations

from rich.cells import cell_len

from totemviz.model.state.deliveries import Message
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import FULL_CARD_WIDTH, Card, CardRow, Space
from totemviz.views.cluster.scene import Label
from totemviz.views.drawing.palette import Tone

_MIN_VALUE_WIDTH = 10
_MIN_NAME_WIDTH = 7
_NUMBER_WIDTH = len(" 2048 ")
_MAX_ARRIVALS = 3
_COMPARABLE = frozenset({"value", "new_value", "no_value"})


def measure_values(card: Card) -> int:
    """Return the width of the column of values at the right edge of a card, including its padding."""
    needed = max(cell_len(value.wordings[0]) for value in card.node.values) + 2
    preferred = card.width // 2 if card.width >= FULL_CARD_WIDTH else _MIN_VALUE_WIDTH
    return min(max(needed, preferred), max(card.width - _MIN_NAME_WIDTH, _NUMBER_WIDTH))


def draw_value(card: Card, value: Label) -> None:
    """Draw a value at the right edge of the current row. A new value has the color of its writer."""
    width = measure_values(card)
    x = card.right - width
    text = value.fit(width - 1)
    if value.solid:
        card.canvas.put(x, card.y, " " * width, Tone.INK, value.tone)
    color = Tone.INK if value.solid else value.tone
    card.canvas.put(x + (width - cell_len(text) + 1) // 2, card.y, text, color, bold=value.kind == "new_value")
    card.canvas.explain(x, card.y, width, "watched line")


def draw_comparison(card: Card) -> None:
    """If the values in pmxcfs differ, draw = or ≠ between this card and the one before it."""
    nodes = list(card.scene.nodes.values())
    index = list(card.scene.nodes).index(card.node.nodeid)
    values = [node.values.memory for node in nodes[index - 1 : index + 1]]
    has_difference = any(node.value_notice.kind == "value_differs" for node in nodes)
    if card.has_neighbors and has_difference and len(values) == 2 and {each.kind for each in values} <= _COMPARABLE:
        sign, tone = ("=", Tone.DIM) if values[0].wordings == values[1].wordings else ("≠", Tone.PROBLEM)
        card.canvas.put(card.frame.x - 2, card.y, sign, tone, bold=True)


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


ARRIVALS = CardRow({Layer.ARRIVALS}, [Space(1, 2)], _draw_arrivals)
