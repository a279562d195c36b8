"""Draws the packets that a learner can choose in a puzzle, and those that the learner has tampered with.

Each copy of a message gets a lane of its own above the cards, so that it can be clicked. The token stays on the ring.
"""

from __future__ import annotations

from totemviz.views.cluster.layout import RESERVED_LANES, CardLayout, LayoutRow
from totemviz.views.cluster.scene import ClusterScene, MarkedPacket
from totemviz.views.cluster.selection import draw_packet_number
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.text import choose_fitting_wording

LANE_SPACING = 3
"""The number of columns between the ends of two lanes above the same card."""


def draw_marked_packets(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw the scene's `marked_packets`. Draw the ring first, because the token's label goes on top of it."""
    packets = scene.marked_packets or ()
    messages = [packet for packet in packets if packet.content]
    # The shortest lanes are next to the cards, and begin on the inside, so that lanes from the same sender don't cross.
    messages.sort(key=lambda packet: abs(layout.columns[packet.target] - layout.columns[packet.source]))
    for lane, packet in enumerate(messages):
        _draw_lane(canvas, scene, layout, packet, lane)
    return_row = LayoutRow.RING if len(messages) > RESERVED_LANES else LayoutRow.RETURN
    for packet in packets:
        if not packet.content:
            _draw_token(canvas, scene, layout, packet, return_row)


def _draw_lane(canvas: Canvas, scene: ClusterScene, layout: CardLayout, packet: MarkedPacket, lane: int) -> None:
    rows = layout.plan.rows
    y = rows[LayoutRow.NETWORK] - lane
    bottom = rows.get(LayoutRow.STEMS, rows[LayoutRow.NETWORK])
    direction = 1 if layout.columns[packet.target] > layout.columns[packet.source] else -1
    sends_both_ways = min(layout.columns.values()) < layout.columns[packet.source] < max(layout.columns.values())
    offset = 1 if sends_both_ways else -LANE_SPACING * (lane + 1)
    start = layout.find_middle(packet.source) + direction * offset
    end = layout.find_middle(packet.target) + direction * lane
    left, right = sorted((start, end))
    tone = scene.get_sender_tone(packet.source)
    color: Paint = tone if packet.is_selected else Blend(Tone.PAGE, tone, 0.6) if packet.number else Tone.FAINT
    vertical, left_corner, horizontal, right_corner = "┃┏━┓" if packet.is_selected else "│╭─╮"
    for row in range(y + 1, bottom + 1):
        canvas.put(left, row, vertical, color)
        canvas.put(right, row, vertical, color)
    canvas.put(left, y, f"{left_corner}{horizontal * (right - left - 1)}{right_corner}", color)
    is_dropped = packet.fate == "dropped"
    canvas.put(end, bottom, "✕" if is_dropped else "▼", Tone.PROBLEM if is_dropped else color, bold=True)
    text = _label(scene, packet, right - left - 3)
    width = len(text) + (5 if packet.number else 2)
    _draw_chip(canvas, packet, text, end - width - 1 if direction > 0 else end + 2, y, tone)


def _draw_token(
    canvas: Canvas, scene: ClusterScene, layout: CardLayout, packet: MarkedPacket, return_row: LayoutRow
) -> None:
    """Draw the label of a token. If the token is returning to the first card, its label goes in `return_row`."""
    if not packet.number and not packet.fate:
        return
    source_x = layout.columns[packet.source]
    rows = layout.plan.rows
    text = _label(scene, packet, layout.plan.width + 4)
    if layout.columns[packet.target] > source_x:
        x = source_x + layout.plan.width - len(text) // 2 - 2
        y = rows[LayoutRow.RING]
    else:
        x = source_x + layout.plan.width - len(text) - 7
        y = rows[return_row]
    _draw_chip(canvas, packet, text, x, y, Tone.TOKEN)


def _label(scene: ClusterScene, packet: MarkedPacket, width: int) -> str:
    content = packet.content or "the token"
    recipient = scene.nodes[packet.target].short_name
    if packet.fate:
        return choose_fitting_wording(width - 2, f"you {packet.fate} {content}", f"you {packet.fate} it", packet.fate)
    content = packet.content or "◆ token"
    return choose_fitting_wording(width - 5, f"{content} ▸ {recipient}", f"{content.split()[-1]} ▸ {recipient}")


def _draw_chip(canvas: Canvas, packet: MarkedPacket, text: str, x: int, y: int, tone: Tone) -> None:
    if not packet.number:
        canvas.put(x, y, f" {text} ", Tone.TEXT, Tone.PAGE)
        return
    middle = draw_packet_number(canvas, x, y, str(packet.number), is_selected=packet.is_selected)
    if packet.is_selected:
        end = canvas.put_chip(middle, y, text, tone)
    else:
        end = canvas.put(middle, y, f" {text} ", tone, Blend(Tone.PAGE, tone, 0.22))
    canvas.hotspots.append(Hotspot(Region(x, y, end - x, 1), nodeid=packet.target, event_id=packet.event_id))
