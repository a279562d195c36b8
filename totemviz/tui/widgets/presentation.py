"""Few things, and these large: the ring, the order of its messages, and the stages of what happens, on a projector."""

from __future__ import annotations

from textual.containers import Horizontal, Vertical

from totemviz.tui.widgets.message_order import OrderPanel
from totemviz.tui.widgets.ring.diagram import RingPanel
from totemviz.tui.widgets.token_stages import StagesPanel

LECTURE = "-lecture"
"""The class of a screen that shows this instead of the cockpit's panels."""

KEYS = ("stage.back stage.next", "play", "fault", "lecture", "write", "hop.back hop.next", "flights", "membership.next")
"""What the footer offers there."""


class PresentationView(Vertical):
    """It is made when somebody first wants it."""

    def __init__(self) -> None:
        ring, order, stages = RingPanel(id="large-ring"), OrderPanel(id="large-order"), StagesPanel(id="large-stages")
        super().__init__(Horizontal(ring, order, id="large-top"), stages, id="lecture")
        self.panels = ring, order, stages
