"""Checks that every label of a drawn rack is in its own place, and that nothing crosses a border.

The places are listed here independently of the code that draws them.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise, product

from tests.views.cluster.rack_reader import DrawnRack
from totemviz.views.cluster.corosync_labels import STAGES
from totemviz.views.cluster.rack.boxes import CACHE, COROSYNC, DISK, GUESTS, HA, PMXCFS, Box
from totemviz.views.cluster.rack.label_placer import PlacedLabel
from totemviz.views.cluster.rack.layout import Server
from totemviz.views.cluster.scene import ClusterScene, Label, NodeScene, WritePart
from totemviz.views.drawing.geometry import Region

LINE = re.compile("[\u2500-\u257f▶◀▲▼]")
PORTS = "▼┴┬┯┤"
"""The characters with which a wire ends on a border."""
SIDES = "│┃║┆┤"
CORNERS = "╭╮╰╯┏┓┗┛╔╗╚╝┬┴"
FIXED_KINDS = {
    COROSYNC: ("visiting_token", "own_members", "off", "bar", *(stage.term for stage in STAGES)),
    PMXCFS: ("bar",),
    CACHE: ("bar",),
    DISK: ("healthy",),
    HA: ("bar",),
}
"""The kinds of label that a box adds to those of the scene."""


def list_box_labels(node: NodeScene) -> dict[Box, tuple[Label, ...]]:
    return {
        COROSYNC: (*node.corosync, node.stage, node.timeout, node.queued_change, node.ring_id_write.caption),
        PMXCFS: (node.values.memory, *node.pmxcfs, node.log, node.version, node.value_notice),
        CACHE: (node.values.cache, node.log),
        DISK: (node.values.disk, *node.disk),
        HA: (node.ha_role, node.ha, node.ha_daemon, node.lock, node.watchdog),
        GUESTS: (*node.guests, node.guest_problem),
    }


def list_places(node: NodeScene, server: Server, client: Region) -> dict[str, list[Region]]:
    """Return the regions of a server in which each kind of label can be. `client` is the client's heading."""
    places = defaultdict(list)
    for box, labels in list_box_labels(node).items():
        for kind in (*(label.kind for label in labels), *FIXED_KINDS.get(box, ())):
            places[kind].append(server.find_box(box))
    news = {PMXCFS: [node.pmxcfs.state], CACHE: [node.log], DISK: [node.disk.state]} | {
        box: list_box_labels(node)[box] for box in (HA, GUESTS)
    }
    overflow = [label for box, labels in news.items() if box not in server.boxes for label in labels]
    for label in overflow:
        places[label.kind].append(server.status)
    status_right = client.x if client.overlaps(server.status) else server.status.right
    for label in node.status, node.link, node.qdevice, node.ha_role:
        places[label.kind].append(server.status._replace(width=status_right - server.status.x))
    wires = {PMXCFS: node.cpg, CACHE: node.sqlite, DISK: node.fsync}
    for (_, left), (box, right) in pairwise(server.boxes.items()):
        if box not in wires:
            continue
        for label in wires[box].caption, wires[box].chip:
            places[label.kind].append(Region.from_corners(left.right, right.y, right.x, right.bottom))
    for kind in "heading", *(label.kind for label in node.client):
        places[kind].append(server.client)
        if node.acting_part is WritePart.CLIENT:  # This is the label of the current step.
            places[kind].append(server.status)
    places["node"] = places["host"] = [server.name]
    places["file"] = places["window"] = [server.status]
    places["bypass"] = [server.row._replace(y=server.row.y - 1, height=1)]
    return places


def find_places_of_name(placed: PlacedLabel, server: Server) -> list[Region]:
    """Return where a title or the name of a mechanism, such as FUSE, can be."""
    pmxcfs = server.find_box(PMXCFS)
    places = {
        "FUSE": [Region(server.port_x + 1, server.client.y, len(" FUSE "), 1)],
        "CPG": [Region.from_corners(server.find_box(COROSYNC).right, server.wire_y, pmxcfs.x, pmxcfs.bottom)],
        "memdb": [pmxcfs],
        "config.db": [server.find_box(CACHE), server.find_box(DISK)],
    }
    titles = [frame._replace(height=1) for box, frame in server.boxes.items() if placed.text in box.names]
    return places.get(placed.text, titles)


def is_inside(region: Region, area: Region) -> bool:
    return area.contains(region.x, region.y) and area.contains(region.right - 1, region.y)


def find_misplaced_labels(scene: ClusterScene, rack: DrawnRack) -> Iterator[str]:
    """Find the labels on a server that aren't in their own place. The step's label can also be in the status."""
    for nodeid, server in rack.layout.servers.items():
        node = scene.nodes[nodeid]
        places = list_places(node, server, next((each.region for each in rack.find(nodeid, "heading")), Region()))
        values = dict(zip((PMXCFS, CACHE, DISK), node.values, strict=True))
        for placed in rack.placed:
            label, text, region = placed
            if not server.region.overlaps(region) or region.x == rack.layout.ring_x:  # The token is on the ring.
                continue
            if label.is_value:
                areas = [server.find_box(box) for box, value in values.items() if value == label]
            elif label.kind == "name":
                areas = find_places_of_name(placed, server)
            else:
                areas = [*places[label.kind], server.status] if label.is_highlight else places[label.kind]
            if label.term in scene.guarantees and not rack.layout.trail:
                areas = [server.status]
            if not any(is_inside(region, area) for area in areas):
                yield f"{text!r} ({label.kind}) is misplaced on node {nodeid}"


def find_crossed_borders(rack: DrawnRack) -> Iterator[str]:
    """Find the boxes that a text or a line crosses."""
    frames = {spot.region for spot in rack.canvas.hotspots}
    for server in rack.layout.servers.values():
        for box, frame in server.boxes.items():
            if frame in frames and rack.layout.shape.has_borders:
                yield from (f"{problem} in {box.term}" for problem in find_crossings(rack, frame))


def find_crossings(rack: DrawnRack, frame: Region) -> Iterator[str]:
    def read(x: int, y: int) -> str:
        return rack.canvas.get_character(x, y)

    is_open = read(frame.right - 1, frame.bottom - 1) in SIDES  # A short box can lack its bottom border.
    inside = frame.shrink(top=1, bottom=0 if is_open else 1, left=1, right=1)
    top_edge = frame._replace(height=1).shrink(left=1, right=1)
    for label, text, region in rack.placed:
        is_title = label.kind in ("name", "ha_master") and is_inside(region, top_edge)
        if frame.overlaps(region) and not (is_title or is_inside(region, inside)):
            yield f"{text!r} is on the border"
    if any(LINE.match(read(x, y)) for x, y in product(inside.column_range, inside.line_range)):
        yield "a line is inside"
    for x, y in product((frame.x, frame.right - 1), frame.line_range):
        if read(x, y) not in (SIDES if y in inside.line_range else CORNERS):
            yield f"{read(x, y)!r} is on a side"
    for x, y in product(inside.column_range, {*frame.line_range} - {*inside.line_range}):
        if LINE.match(read(x, y)) and read(x, y) not in "─━═┄" + PORTS:
            yield f"{read(x, y)!r} crosses an edge"
