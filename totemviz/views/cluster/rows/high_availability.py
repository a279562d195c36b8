"""The rows for the guests, the watchdog, and the HA lock. A row without a label stays blank, except in a lesson."""

from __future__ import annotations

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.views.cluster.scene import Label


def _draw_header(card: Card, name: str, label: Label) -> None:
    if label or card.scene.is_lesson:
        card.put_header(name, label)


def _draw_guests(card: Card) -> None:
    _draw_header(card, "guests", card.node.guests)


def _draw_watchdog(card: Card) -> None:
    _draw_header(card, "watchdog", card.node.watchdog)


def _draw_countdown(card: Card) -> None:
    """Draw what the watchdog waits for, and a bar that drains toward its deadline."""
    watchdog = card.node.watchdog
    feed = card.node.feed
    if watchdog.share is None:
        card.put_connector(feed, "watchdog")
        return
    card.fill(watchdog)
    end = card.put_connector(feed.narrow_to(card.width // 2 + 1) if feed.kind == "waits" else feed, "watchdog")
    card.canvas.put_bar(end + 1, card.y, card.right - end - 2, 1 - watchdog.share, watchdog.tone)


def draw_lock(card: Card) -> None:
    """Draw the HA lock in the current row."""
    _draw_header(card, "HA lock", card.node.lock)


GUESTS = CardRow({Layer.GUESTS}, [Space(0)], _draw_guests, Column("guests", 10, 8, lambda _, node: node.guests))
WATCHDOG = CardRow(
    {Layer.WATCHDOG}, [Space(0)], _draw_watchdog, Column("watchdog", 10, 3, lambda _, node: node.watchdog)
)
COUNTDOWN = CardRow({Layer.WATCHDOG}, [Space(2)], _draw_countdown)
LOCK = CardRow({Layer.LOCK}, [Space(0)], draw_lock, unless=Layer.CLIENT)
