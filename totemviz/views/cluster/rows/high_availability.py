"""The rows for the guests, the watchdog, and the HA lock. A row without a label stays blank, except in a lesson."""

from __future__ import annotations

from math import ceil

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.views.cluster.scene import Label
from totemviz.views.drawing.palette import HUES


def _draw_header(card: Card, name: str, label: Label) -> None:
    if label or card.scene.is_lesson:
        card.put_header(name, label)


def _draw_guests(card: Card) -> None:
    _draw_header(card, "guests", card.node.guests)


def _draw_watchdog(card: Card) -> None:
    """Draw the watchdog with a countdown bar. If the row has only one line, the bar is drawn behind the text."""
    watchdog = card.node.watchdog
    if watchdog.share is None:
        _draw_header(card, "watchdog", watchdog)
    elif card.height > 1:
        card.fill(watchdog)
        card.put_header("watchdog", watchdog)
        card.canvas.put_bar(card.x + 1, card.y + 1, card.width - 2, 1 - watchdog.share, watchdog.tone)
    else:
        card.put_header("watchdog", watchdog._replace(solid=False))
        card.canvas.invert(card.x, card.y, ceil(card.width * (1 - watchdog.share)), watchdog.tone)


def _draw_feed(card: Card) -> None:
    """Draw the reason that the watchdog isn't updated.

    If a client occupies the HA lock's row, draw the lock instead.
    """
    if card.node.lock and is_client_active(card):
        draw_lock(card)
    else:
        card.put_connector(card.node.feed, "watchdog")


def is_client_active(card: Card) -> bool:
    """Return whether the client needs the row that it shares with the HA lock."""
    return Layer.CLIENT in card.scene.layers and card.node.client.state.tone in HUES


def draw_lock(card: Card) -> None:
    """Draw the HA lock in the current row."""
    _draw_header(card, "HA lock", card.node.lock)


GUESTS = CardRow({Layer.GUESTS}, [Space(0)], _draw_guests, Column("guests", 10, 8, lambda _, node: node.guests))
WATCHDOG = CardRow(
    {Layer.WATCHDOG}, [Space(0), Space(4)], _draw_watchdog, Column("watchdog", 10, 3, lambda _, node: node.watchdog)
)
FEED = CardRow({Layer.WATCHDOG, Layer.LOCK}, [Space(2)], _draw_feed)
LOCK = CardRow({Layer.LOCK}, [Space(0)], draw_lock, unless=Layer.CLIENT)
