"""The rows for the guests, the watchdog, and the HA lock."""

from __future__ import annotations

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import Card, CardRow, Column, Space


def _draw_guests(card: Card) -> None:
    card.put_header("guests", card.node.guests)


def _draw_watchdog(card: Card) -> None:
    watchdog = card.node.watchdog
    card.fill(watchdog)
    card.put_header("watchdog", watchdog)
    if card.height > 1:
        card.put_timer(watchdog, line=1)


def _draw_feed(card: Card) -> None:
    card.put_connector(card.node.feed, "watchdog")


def _draw_lock(card: Card) -> None:
    card.put_header("HA lock", card.node.lock)


GUESTS = CardRow(
    {Layer.GUESTS}, [Space(0), Space(8)], _draw_guests, Column("guests", 10, 8, lambda _, node: node.guests)
)
WATCHDOG = CardRow(
    {Layer.WATCHDOG}, [Space(0), Space(3)], _draw_watchdog, Column("watchdog", 10, 3, lambda _, node: node.watchdog)
)
FEED = CardRow({Layer.WATCHDOG, Layer.LOCK}, [Space(2)], _draw_feed)
LOCK = CardRow({Layer.LOCK}, [Space(0)], _draw_lock)
