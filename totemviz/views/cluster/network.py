"""Draws the network and the QDevice above the cards.

The network lies inside the ring's loop, so a message never appears to travel with the token.
"""

from __future__ import annotations

from itertools import pairwise

from rich.cells import cell_len

from totemviz.views.cluster.layout import CardLayout, LayoutRow
from totemviz.views.cluster.scene import ClusterScene, PacketScene
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_fitting_wording


def draw_network(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw the packets in flight and the faults of the network. A healthy, idle network is hidden."""
    for packet in scene.packets:
        _draw_route(canvas, packet, layout)
    for left, right in scene.splits:
        _draw_split(canvas, layout, left, right)
    _draw_copies(canvas, scene, layout)
    y = layout.plan.top - 1
    if scene.packets and y == layout.network_y:  # The packets need that row.
        if LayoutRow.TAGS not in layout.plan.rows:
            return
        y = layout.plan.rows[LayoutRow.TAGS]
    for node in scene.nodes.values():
        is_drawn_as_split = scene.splits and node.link.kind in ("cut", "isolated")
        if node.link and not is_drawn_as_split:
            text = node.link.fit(layout.plan.width - 2)
            x = layout.find_middle(node.nodeid) - cell_len(text) // 2
            if y > layout.plan.top:  # Erase the token's label first.
                canvas.fill(Region(layout.columns[node.nodeid], y, layout.plan.width, 1), Tone.BOX)
            canvas.put(x - 1, y, f" {text} ", node.link.tone, bold=True)
            canvas.hotspots.append(node.link.create_hotspot(Region(x, y, cell_len(text), 1)))


def _draw_split(canvas: Canvas, layout: CardLayout, left: int, right: int) -> None:
    y = layout.network_y
    start = layout.find_middle(left)
    end = layout.find_middle(right)
    for row in range(y + 1, layout.plan.top):
        canvas.put(start, row, "┆", Tone.PROBLEM)
        canvas.put(end, row, "┆", Tone.PROBLEM)
    canvas.put(start, y, f"╭{'┄' * (end - start - 1)}╮", Tone.PROBLEM)
    text = choose_fitting_wording(end - start - 4, "✕ network cut", "✕ cut")
    canvas.put_chip((start + end - len(text) - 1) // 2, y, text, Tone.PROBLEM)
    canvas.hotspots.append(Hotspot(Region(start, y, end - start, 1), "partition", link=(left, right)))


def _draw_route(canvas: Canvas, packet: PacketScene, layout: CardLayout) -> None:
    y = layout.network_y
    tone = packet.label.tone
    source_x = layout.find_middle(packet.source)
    stems = sorted({source_x, *map(layout.find_middle, packet.targets)})
    canvas.put(stems[0], y, f"┏{'━' * (stems[-1] - stems[0] - 1)}┓", tone)
    for x in stems[1:-1]:
        canvas.put(x, y, "┳", tone)
    for x in stems if LayoutRow.STEMS in layout.plan.rows else ():
        canvas.put(x, y + 1, "┃" if x == source_x else "▼", tone)


def _draw_copies(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw each copy of a multicast in the gap next to its recipient. Copies in the same gap share its width."""
    columns = layout.columns
    for left, right in pairwise(columns):
        rightward = [each for each in scene.packets if right in each.targets and columns[each.source] < columns[right]]
        leftward = [each for each in scene.packets if left in each.targets and columns[each.source] > columns[left]]
        packets = [*rightward, *leftward]
        for index, packet in enumerate(packets):
            width = (columns[right] - columns[left] - 2) // len(packets)
            slot = Region(layout.find_middle(left) + 2 + index * width, layout.network_y, width - 1, 1)
            _draw_copy(canvas, scene, packet, right if index < len(rightward) else left, slot)


def _draw_copy(canvas: Canvas, scene: ClusterScene, packet: PacketScene, target: int, slot: Region) -> None:
    """Draw one copy of a multicast. Its label names the sender and the recipient, so that it doesn't look relayed."""
    order = list(scene.nodes)
    goes_right = order.index(packet.source) < order.index(target)
    sender = scene.nodes[packet.source].short_name
    recipient = scene.nodes[target].short_name
    route = f"{sender}→{recipient} " if goes_right else f"{recipient}←{sender} "
    text = choose_fitting_wording(slot.width - 2, *packet.label.add_prefix(route).wordings, *packet.label.wordings)
    width = cell_len(text) + 2
    share = packet.progress if goes_right else 1 - packet.progress
    x = slot.x + round(max(0, slot.width - width) * share)
    y = slot.y
    canvas.put_chip(x, y, text, packet.label.tone)
    canvas.hotspots.append(Hotspot(Region(x, y, width, 1), packet.label.term, nodeid=target, event_id=packet.event_id))


def draw_qdevice(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw the QDevice above the cards, with a line to each node that shows whether the node has its vote."""
    y = layout.plan.rows[LayoutRow.QDEVICE]
    stems = {nodeid: layout.find_middle(nodeid) for nodeid in scene.nodes}
    middle = (min(stems.values()) + max(stems.values())) // 2
    # The nodes share the line, so the connections that work are drawn last.
    for node in sorted(scene.nodes.values(), key=lambda node: node.qdevice.tone is Tone.SUCCESS):
        vote = node.qdevice
        x = stems[node.nodeid]
        stroke = "─" if vote.tone is Tone.SUCCESS else "┄"
        canvas.put(min(x, middle), y, stroke * abs(x - middle), vote.tone)
        canvas.put(x, y, "╭" if x < middle else "╮", vote.tone)
        named = (f"{wording} ({node.short_name})" for wording in filter(None, vote.wordings))
        text = choose_fitting_wording(layout.plan.width // 2 + 3, *named, *vote.wordings)
        canvas.put(x, y + 1, text, vote.tone)
        canvas.hotspots.append(vote.create_hotspot(Region(x, y + 1, len(text), 1)))
    text = f"  {scene.qdevice.fit(layout.plan.width - 4)}  "
    x = middle - len(text) // 2
    canvas.put(x, y, text, scene.qdevice.tone, Tone.BLOCK, bold=True)
    canvas.hotspots.append(scene.qdevice.create_hotspot(Region(x, y, len(text), 1)))
