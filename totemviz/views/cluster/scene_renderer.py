"""Draws a whole scene of the Cluster view on a canvas."""

from __future__ import annotations

from dataclasses import replace

from totemviz.model.state.guarantees import Status
from totemviz.model.state.rings import RingStatus
from totemviz.views.cluster.card_ring import draw_card_ring
from totemviz.views.cluster.compact_node_rows import draw_node_rows
from totemviz.views.cluster.layout import (
    MARGIN,
    RESERVED_LANES,
    CardLayout,
    LayoutRow,
    lay_out_cards,
    lay_out_round_ring,
)
from totemviz.views.cluster.marked_packets import draw_marked_packets
from totemviz.views.cluster.network import draw_network, draw_qdevice
from totemviz.views.cluster.node_card import draw_card
from totemviz.views.cluster.panels.guarantees import draw_broken_guarantees
from totemviz.views.cluster.panels.trail import draw_trail
from totemviz.views.cluster.round_ring import RoundRing
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region


def draw_scene(scene: ClusterScene, width: int, height: int, *, selected: int = 0, flat: bool = False) -> Canvas:
    """Draw the Cluster view on a new canvas, as a round ring, as cards, or, if neither fits, with one row per node.

    Args:
        scene: What to draw.
        width: The number of columns.
        height: The number of rows.
        selected: The ID of the selected node, or 0.
        flat: Whether the terminal can't show shaded backgrounds, so that the cards need borders.
    """
    canvas = Canvas(width, height, flat=flat)
    if not scene.nodes:
        return canvas
    if round_layout := lay_out_round_ring(scene, width, height):
        RoundRing(canvas, scene, round_layout.ring).draw(selected)
        for panel, region in round_layout.panels.items():
            panel.draw(canvas, scene, region)
        if round_layout.trail:
            draw_trail(canvas, scene, round_layout.trail)
        else:
            draw_broken_guarantees(canvas, scene, Region(MARGIN, round_layout.ring.bottom - 1, width - MARGIN, 1))
    elif layout := lay_out_cards(scene, width, height):
        _draw_cards(canvas, scene, layout, selected)
        _draw_panels(canvas, scene, layout)
    else:
        draw_node_rows(canvas, scene, selected)
    return canvas


def _draw_cards(canvas: Canvas, scene: ClusterScene, layout: CardLayout, selected: int) -> None:
    for nodeid, x in layout.columns.items():
        draw_card(canvas, scene, scene.nodes[nodeid], x, layout.plan, nodeid == selected)
    if scene.qdevice:
        draw_qdevice(canvas, scene, layout)
    contents = [packet.content for packet in scene.marked_packets or ()]
    has_packet_on_ring = not all(contents) or len(contents) > RESERVED_LANES  # This can be the token or a third lane.
    is_broken = any(verdict.status is Status.BROKEN for verdict in scene.guarantees.values())
    are_captions_covered = has_packet_on_ring or (is_broken and LayoutRow.TRAIL not in layout.plan.rows)
    for ring in scene.rings:
        if scene.shows_ring and ring.status is not RingStatus.NONE:
            draw_card_ring(canvas, scene, replace(ring, captions=()) if are_captions_covered else ring, layout)
    if not any(contents):
        draw_network(canvas, scene, layout)
    draw_marked_packets(canvas, scene, layout)


def _draw_panels(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    rows = layout.plan.rows
    left = min(layout.columns.values())
    width = max(layout.columns.values()) + layout.plan.width - left
    for panel, lines in layout.plan.panels.items():
        panel.draw(canvas, scene, Region(left, lines.start, width, len(lines)))
    if LayoutRow.TRAIL in rows:
        draw_trail(canvas, scene, Region(left - 1, rows[LayoutRow.TRAIL], width + 2, 1))
    else:
        draw_broken_guarantees(canvas, scene, Region(left, rows[LayoutRow.RETURN], width, 1))
