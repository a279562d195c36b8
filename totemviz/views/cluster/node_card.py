"""Draws one node as a card, which has a title and the rows that `contents` lists."""

from __future__ import annotations

from totemviz.views.cluster.layout import CardGeometry
from totemviz.views.cluster.parts import Card
from totemviz.views.cluster.scene import ClusterScene, NodeScene
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_fitting_wording


def draw_card(
    canvas: Canvas, scene: ClusterScene, node: NodeScene, x: int, plan: CardGeometry, is_selected: bool
) -> None:
    """Draw a node as a card. The ring's line and the token aren't drawn.

    Args:
        canvas: The canvas to draw on.
        scene: The scene that contains the node.
        node: The node to draw.
        x: The canvas column of the card's left edge.
        plan: The card's width and rows.
        is_selected: Whether to highlight the node's name.
    """
    frame = Region(x, plan.top, plan.width, plan.bottom - plan.top)
    card = Card(canvas, scene, node, frame, plan.card_rows, has_neighbors=not plan.is_alone)
    canvas.hotspots.append(Hotspot(frame, nodeid=node.nodeid))
    canvas.shade(*frame, Tone.BOX)
    if canvas.flat:
        for y in frame.line_range:
            left, middle, right = "┌─┐" if y == frame.y else "└─┘" if y == frame.bottom - 1 else "│ │"
            canvas.put(x, y, left + middle * (frame.width - 2) + right, Tone.FAINT)
    for row, lines in plan.card_rows.items():
        card.y = lines.start
        card.height = len(lines)
        row.draw(card)
    _draw_title(card, is_selected)


def _draw_title(card: Card, is_selected: bool) -> None:
    canvas = card.canvas
    node = card.node
    y = card.frame.y
    # A small screen might have no room for the row that the step is about.
    label = node.status if card.has_highlight else node.highlight or node.status
    right = card.right
    status = label.fit(card.width - min(len(node.short_name), 6) - 4) if label else ""
    name = choose_fitting_wording(card.width - 2 - (len(status) + 2 if status else 0), node.short_name)
    if is_selected:
        end = canvas.put_chip(card.x, y, name, Tone.TEXT) + 1
    else:
        end = canvas.put(card.x, y, f" {name} ", Tone.HEAD, bold=True)
    if node.host_name != node.short_name:
        host_name = card.scene.shorten_host_name(node, right - end - len(status) - 3)
        canvas.put(end, y, host_name and f"{host_name} ", Tone.DIM)
    if status and label.solid:
        canvas.put_chip(right - len(status) - 2, y, status, label.tone)
    elif status:
        canvas.put_right(right, y, f" {status} ", label.tone, bold=label.tone is Tone.PROBLEM)
    canvas.hotspots.append(label.create_hotspot(Region(right - len(status) - 1, y, len(status), 1)))
