"""The quorum device under the ring, with a line to each node: solid to those that have its vote."""

from __future__ import annotations

from totemviz.narration.formatting import list_node_labels
from totemviz.state.cluster import ClusterState
from totemviz.tui.render.braille_canvas import cell_of
from totemviz.tui.render.spans import DIM, ERROR, FAINT, PLAIN, SUCCESS, Line
from totemviz.tui.widgets.ring.geometry import Circle
from totemviz.tui.widgets.ring.links import CUT

SIGN = "⊕"
"""One vote more."""

ROWS = 2
"""What it needs under the ring."""

NEAR, FAR = 0.12, 0.85
"""Where on the way to a node its line begins and ends."""

LINES_MAX = 8
"""With more nodes the words alone say who has the vote."""


def device_words(view: ClusterState, called: str = "quorum device") -> Line:
    """Its sign, and for whom it votes; while some ask about a new ring it may wait for who is silent.

    Nothing if there is none.
    """
    device = view.qdevice
    if device is None or not device.powered:
        return [(f" {SIGN}", ERROR), (f" {called} off ", ERROR)] if device is not None else []
    votes = {nodeid: view.nodes[nodeid].qdevice_vote for nodeid in device.nodes}
    granted = [nodeid for nodeid, vote in votes.items() if vote == "granted"]
    awaited = [nodeid for nodeid, vote in votes.items() if vote != "asked"] if "asked" in votes.values() else []
    told = f"{'waits' if awaited else 'votes'} for {' '.join(list_node_labels(view, awaited or granted)) or 'nobody'}"
    return [(f" {SIGN}", PLAIN), (f" {called} {told} ", DIM if granted and not awaited else ERROR)]


def draw_device(circle: Circle, view: ClusterState) -> None:
    """A cut line has its ╳; who has no power, or was given up, has none."""
    device, canvas = view.qdevice, circle.canvas
    (sign, sign_role), (told, role) = device_words(view)
    middle, row = canvas.width // 2, canvas.height - ROWS
    start = 2 * middle + 1, row * 4 + 1
    is_drawn = device is not None and device.powered and len(view.nodes) <= LINES_MAX
    for nodeid, node in view.nodes.items() if is_drawn else ():
        x, y = circle.at(nodeid)
        is_heard = device is not None and nodeid in device.nodes
        cut = any((link := view.links.get(pair)) and link.cut for pair in ((nodeid, 0), (0, nodeid)))
        if is_heard or cut:
            has_vote = node.qdevice_vote == "granted" and is_heard
            canvas.line(start, (x, y), SUCCESS if has_vote else FAINT, FAR, since=NEAR, every=1 if has_vote else 3)
        if cut:
            canvas.text(*cell_of(((start[0] + x) / 2, (start[1] + y) / 2)), CUT, ERROR)
    canvas.text(middle, row, sign.strip(), sign_role)
    canvas.text(middle - len(told) // 2, row + 1, told, role)
