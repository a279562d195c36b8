"""Draws the network below the cards and the QDevice above them.

The network lies inside the ring's loop, so a message never appears to travel with the token.
"""

from __future__ import annotations

from itertools import pairwise, product

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.state.rings import RingStatus
from totemviz.tui.drawing.canvas import Canvas, Hotspot
from totemviz.tui.drawing.palette import Blend, Paint, Tone
from totemviz.tui.drawing.text import choose_fitting_wording
from totemviz.tui.views.cluster.layout import CardLayout, LayoutRow
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import NO_LABEL, ClusterScene, Label, PacketScene, RingScene


def draw_network(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw the network cables below the node cards, with the packets in flight and any splits.

    A healthy, idle network is hidden. Nothing is drawn if `layout` has no `NETWORK` row.
    """
    rows = layout.plan.rows
    if LayoutRow.NETWORK not in rows:
        return
    warnings: dict[Region, str] = {}
    for ring in scene.rings if scene.layers else ():
        is_only_evidence = len(scene.rings) == 1 and scene.state.is_from_logs and bool(scene.redundant_links)
        if is_only_evidence or (ring.status is not RingStatus.NONE and _are_cables_of_interest(scene, ring)):
            warnings |= _draw_cables(canvas, scene, ring, layout)
    for left, right in scene.splits:
        _draw_split(canvas, scene, layout, left, right)
    taken = [*warnings, *_place_link_labels(scene, layout).values()]
    for ring in scene.rings if scene.layers else ():
        if ring.packet and (Layer.MESSAGES in scene.layers or ring.packet.label.tone is Tone.MEMBERSHIP):
            for y, packet in _route_packet(scene, ring.packet, layout):
                _draw_packet(canvas, packet, layout, y, [region for region in taken if region.y == y])
    for region, text in warnings.items():
        canvas.put(region.x, region.y, text, Tone.PROBLEM, bold=True)


def draw_link_labels(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Write the fault of each node's link below its card. Call this after `draw_ring`, whose token has a margin."""
    if LayoutRow.NETWORK not in layout.plan.rows:
        return
    for nodeid, region in _place_link_labels(scene, layout).items():
        label = scene.nodes[nodeid].link
        canvas.put(region.x, region.y, label.fit(layout.plan.width), label.tone, bold=label.tone is Tone.PROBLEM)
        canvas.hotspots.append(Hotspot(region, "link", link=scene.faulty_links.get(nodeid)))


def _place_link_labels(scene: ClusterScene, layout: CardLayout) -> dict[int, Region]:
    """Return where each link label goes, by node ID. A short view has no stems, so labels go on the cable."""
    plan, regions = layout.plan, {}
    y = plan.rows.get(LayoutRow.STEMS, plan.rows[LayoutRow.NETWORK])
    for nodeid, node in scene.nodes.items():
        if node.link:
            width = len(node.link.fit(plan.width))
            x = min(layout.find_middle(nodeid), layout.columns[nodeid] + plan.width - width)
            regions[nodeid] = Region(x, y, width, 1)
    return regions


def _are_cables_of_interest(scene: ClusterScene, ring: RingScene) -> bool:
    has_fault = bool(scene.splits) or any(scene.nodes[nodeid].link for nodeid in ring.nodeids)
    is_taught = scene.explains_layers or not scene.shows_ring
    return bool(has_fault or ring.packet or ring.network or scene.redundant_links or is_taught)


def _draw_bus(canvas: Canvas, stems: list[int], y: int, color: Paint, joints: str) -> None:
    """Connect stems with a line. `joints` has the left end, a middle joint, the right end, and the line."""
    canvas.put(stems[0], y, joints[3] * (stems[-1] - stems[0]), color)
    for x in stems:
        canvas.put(x, y, joints[0] if x == stems[0] else joints[2] if x == stems[-1] else joints[1], color)


def _place_redundant_links(scene: ClusterScene, layout: CardLayout) -> dict[int, Label]:
    """Return the labels of the redundant links that get a cable of their own, by screen row."""
    rows, links = layout.plan.rows, scene.redundant_links
    if links[1:] and LayoutRow.SECOND_LINK in rows:
        second = next((link for link in links[1:] if link.tone is not Tone.FAINT), links[1])
        return {rows[LayoutRow.NETWORK]: links[0], rows[LayoutRow.SECOND_LINK]: second}
    return {rows[LayoutRow.NETWORK]: links[0]} if len(links) == 1 else {}


def _draw_cables(canvas: Canvas, scene: ClusterScene, ring: RingScene, layout: CardLayout) -> dict[Region, str]:
    """Draw the cables of a ring, and return the labels of its failed links, which no packet may cover."""
    rows, stems = layout.plan.rows, [layout.find_middle(nodeid) for nodeid in ring.nodeids]
    is_split = any(nodeid in split for nodeid in ring.nodeids for split in scene.splits)
    if len(stems) == 1 and not is_split:
        return {}
    if LayoutRow.STEMS in rows:
        for x in stems:
            canvas.put(x, rows[LayoutRow.STEMS], "│", Tone.LINE)
    if len(stems) == 1:
        canvas.put(stems[0], rows[LayoutRow.NETWORK], "╵", Tone.LINE)
        return {}
    has_link_labels = any(node.link for node in scene.nodes.values())  # They take the place of the caption.
    caption = NO_LABEL if has_link_labels else ring.network
    buses = _place_redundant_links(scene, layout) or {rows[LayoutRow.NETWORK]: caption}
    link_label_rows = {region.y for region in _place_link_labels(scene, layout).values()}
    warnings = {}
    for y, label in buses.items():
        color = Blend(Tone.PAGE, label.tone, 0.7)
        joints = "╰┴╯─" if y == max(buses) else "├┼┤─"
        _draw_bus(canvas, stems, y, color if label.tone is Tone.MEMBERSHIP else Tone.LINE, joints)
        _mark_failed_paths(canvas, ring, layout, label, y)
        if label and y not in link_label_rows:
            warnings.update(_draw_bus_label(canvas, scene, ring, layout, label, y))
    return warnings


def _mark_failed_paths(canvas: Canvas, ring: RingScene, layout: CardLayout, label: Label, y: int) -> None:
    """Mark the cable between neighbors without a link. If traffic still passes by a node, mark only its joint."""
    failed = [pair for pair in pairwise(ring.nodeids) if frozenset(pair) in label.failed_paths]
    if failed[1:] and (common := frozenset.intersection(*label.failed_paths)):
        canvas.put(layout.find_middle(min(common)), y, "✕", label.tone, bold=True)
        return
    for start, end in (map(layout.find_middle, pair) for pair in failed):
        canvas.put(start + 1, y, "┄" * (end - start - 1), Blend(Tone.PAGE, label.tone, 0.7))


def _draw_bus_label(
    canvas: Canvas, scene: ClusterScene, ring: RingScene, layout: CardLayout, label: Label, y: int
) -> dict[Region, str]:
    """Draw a label on an uncut cable segment. For a failure, use the shortest failed path and return the label."""
    stretches = [pair for pair in pairwise(ring.nodeids) if pair not in scene.splits]
    paths = (sorted(path) for path in label.failed_paths if path <= {*ring.nodeids})
    routes = ([pair for pair in pairwise(ring.nodeids) if low <= pair[0] < high] for low, high in sorted(paths))
    route = min((route for route in routes if {*route} <= {*stretches}), key=len, default=[])
    if label.kind == "knet_down" and not route and scene.state.is_simulated:
        label = Label("knet_link", Tone.FAINT, (f"link {label.value}",))  # It is down across a cut or in another ring.
    if not stretches:
        return {}
    start, end = map(layout.find_middle, (route or stretches)[0])
    text = f" {label.fit(end - start - 5)} "
    x = (start + end + 1 - len(text)) // 2
    canvas.put(x, y, text, label.tone)
    canvas.explain(x, y, len(text), "join message" if label.kind == "joins" else "link")
    return {Region(x, y, len(text), 1): text} if label.failed_paths else {}


def _draw_split(canvas: Canvas, scene: ClusterScene, layout: CardLayout, left: int, right: int) -> None:
    y = layout.plan.rows[LayoutRow.NETWORK]
    start, end = layout.find_middle(left) + 1, layout.find_middle(right)
    gap_middle = (layout.columns[left] + layout.plan.width + layout.columns[right] - 1) // 2
    canvas.put(start, y, "┄" * (end - start), Tone.PROBLEM)
    if scene.find_ring(left) is scene.find_ring(right):
        text = choose_fitting_wording(end - start - 4, "✕ network cut", "✕ cut")
        for row in _place_redundant_links(scene, layout) or (y,):
            canvas.put(start, row, "┄" * (end - start), Tone.PROBLEM)
            canvas.put_chip(gap_middle - len(text) // 2 - 1, row, text, Tone.PROBLEM)
    else:
        text = choose_fitting_wording(end - layout.columns[right] - 4, "network cut", "cut", "")
        canvas.put(gap_middle, y, "✕", Tone.PROBLEM, bold=True)
        canvas.put(layout.columns[right] + 1, y, f" {text} " if text else "", Tone.PROBLEM, bold=True)
    canvas.hotspots.append(Hotspot(Region(start, y, end - start, 1), "partition", link=(left, right)))


def _route_packet(scene: ClusterScene, packet: PacketScene, layout: CardLayout) -> list[tuple[int, PacketScene]]:
    """Return the row of each cable that carries copies of a packet, from the bottom up, along with those copies."""
    rows = {label.value: y for y, label in _place_redundant_links(scene, layout).items()}
    targets: dict[int, list[int]] = {}
    for target in packet.targets:
        link = scene.state.best_links.get((packet.source, target))
        targets.setdefault(rows.get(link, layout.plan.rows[LayoutRow.NETWORK]), []).append(target)
    return [(y, packet._replace(targets=tuple(targets[y]))) for y in sorted(targets, reverse=True)]


def _draw_packet(canvas: Canvas, packet: PacketScene, layout: CardLayout, y: int, link_labels: list[Region]) -> None:
    """Draw the route of a multicast, and one copy on the last stretch before each node that will receive it."""
    rows, tone = layout.plan.rows, packet.label.tone
    source_x = layout.find_middle(packet.source)
    stems = sorted({source_x, *map(layout.find_middle, packet.targets)})
    _draw_bus(canvas, stems, y, tone, "┗┻┛━")
    top = rows.get(LayoutRow.STEMS, rows[LayoutRow.NETWORK])
    for x, row in product(stems, range(top, y)):
        canvas.put(x, row, "┃" if x == source_x or row > top else "▲", tone)
    all_stems = sorted(map(layout.find_middle, layout.columns))
    for x in all_stems:
        canvas.put(x, y, "┷" if stems[0] < x < stems[-1] and x not in stems else "", tone)
    for target_x in map(layout.find_middle, packet.targets):
        goes_right = target_x > source_x
        left, right = sorted((target_x, all_stems[all_stems.index(target_x) + (-1 if goes_right else 1)]))
        left = max([left, *(region.right - 1 for region in link_labels if region.x <= left)])
        right = min([right, *(region.x for region in link_labels if region.x > left)])
        if (stretch := right - left) < 9:
            continue  # The link labels leave no room for even a sequence number.
        label = packet.label.fit(stretch - 7)
        text = f"{label} ▸" if goes_right else f"◂ {label}"
        slack = max(0, stretch - cell_len(text) - 5)
        offset = round(slack * (packet.progress if goes_right else 1 - packet.progress))
        x = left + 2 + offset
        canvas.put_chip(x, y, text, tone)
        term = "join message" if packet.label.kind == "join" else "multicast"
        canvas.hotspots.append(Hotspot(Region(x, y, cell_len(text) + 2, 1), term, event_id=packet.event_id))


def draw_qdevice(canvas: Canvas, scene: ClusterScene, layout: CardLayout) -> None:
    """Draw the QDevice above the node cards, with a line to each node that shows whether the node has its vote.

    The layout must include the row `QDEVICE`.
    """
    y = layout.plan.rows[LayoutRow.QDEVICE]
    stems = {nodeid: layout.find_middle(nodeid) for nodeid in scene.nodes}
    middle = (min(stems.values()) + max(stems.values())) // 2
    votes = {nodeid: node.qdevice for nodeid, node in scene.nodes.items()}
    # The nodes share the line, so the connections that work are drawn last.
    unreachable = {nodeid for nodeid, vote in votes.items() if vote.kind in ("qdevice_unreachable", "qdevice_unused")}
    for nodeid in sorted(votes, key=lambda each: (each not in unreachable, votes[each].tone is Tone.SUCCESS)):
        left, right = sorted((stems[nodeid], middle))
        canvas.put(left, y, ("┄" if nodeid in unreachable else "─") * (right - left), votes[nodeid].tone)
    for nodeid, x in stems.items():
        vote = votes[nodeid]
        canvas.put(x, y, "╭" if x < middle else "╮", vote.tone)
        text = vote.fit(layout.plan.width // 2 + 2)
        canvas.put(x, y + 1, text, vote.tone)
        link = (nodeid, 0) if nodeid in unreachable else None
        canvas.hotspots.append(Hotspot(Region(x, y + 1, len(text), 1), "QDevice", link=link))
    text = f"  {scene.qdevice.fit(layout.plan.width - 4)}  "
    x = middle - len(text) // 2
    canvas.put(x, y, text, scene.qdevice.tone, Blend(Tone.BLOCK, Tone.TEXT, 0.1), bold=True)
    canvas.explain(x, y, len(text), "QDevice")
