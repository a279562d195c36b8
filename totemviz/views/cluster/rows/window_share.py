"""The row that shows how much of the flow control window each node uses. Together, these rows add up to the fcc."""

from __future__ import annotations

from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.views.cluster.parts import Card, CardRow, Space
from totemviz.views.drawing.palette import Tone

_NAME = "sent"


def _draw(card: Card) -> None:
    """Draw one square per message of the node's last visit, followed by those of the visit that is in progress."""
    state = card.scene.state
    canvas = card.canvas
    nodeid = card.node.nodeid
    if state.nodes[nodeid].state != OPERATIONAL:
        return
    visit = state.visit
    previous = state.nodes[nodeid].sent_last_visit
    current = visit.sent_count if visit and visit.node == nodeid and visit.multicast and not visit.passed else 0
    number = f"{previous}+{current}" if previous and current else str(previous + current)
    left = canvas.put(card.x + 1, card.y, _NAME, Tone.DIM) + 1
    bar = [("■" * previous, card.scene.get_sender_tone(nodeid)), ("■" * current, Tone.HEAD)]
    canvas.put_line(left, card.y, bar, card.right - len(number) - 2)
    canvas.put_right(card.right - 1, card.y, number, Tone.TEXT if previous + current else Tone.FAINT)
    canvas.explain(card.x, card.y, card.width, "fcc")


SHARE = CardRow({Layer.WINDOW}, [Space(1)], _draw)
