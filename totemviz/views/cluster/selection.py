"""The nodes and packets that the user can select in the Cluster view, in the simulator and in puzzles.

Selections come from the picture's hotspots, so anything visible can be selected in any layout. A multicast packet is
drawn as one copy for each recipient.
"""

from typing import NamedTuple

from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone

NUMBER_KEYS = "123456789"
NUMBER_WIDTH = 3


class Selection(NamedTuple):
    """A node, a token, or one copy of a packet.

    Attributes:
        nodeid: The node itself, the node that has the token or has sent it, or the recipient of the copy.
        event_id: For a copy, the ID of the event that sent it. Otherwise -1.
        is_token: Whether this is a token, which can be selected even if it isn't in flight.
    """

    nodeid: int
    event_id: int = -1
    is_token: bool = False

    @property
    def is_packet(self) -> bool:
        """Whether this is a token or a copy of a packet rather than a node."""
        return self.is_token or self.event_id >= 0


def read_selection(hotspot: Hotspot) -> Selection | None:
    """Return what a click on a hotspot selects, or None if it selects nothing."""
    if hotspot.token_node:
        return Selection(hotspot.token_node, is_token=True)
    return Selection(hotspot.nodeid, hotspot.event_id) if hotspot.nodeid else None


def locate_selections(canvas: Canvas) -> dict[Selection, Region]:
    """Return the region in which each selectable item was first drawn."""
    regions: dict[Selection, Region] = {}
    for hotspot in canvas.hotspots:
        if selection := read_selection(hotspot):
            regions.setdefault(selection, hotspot.region)
    return regions


def list_visible_packets(canvas: Canvas) -> list[Selection]:
    """Return the visible packets in numbering order: message copies from oldest to newest, followed by tokens."""
    packets = (selection for selection in locate_selections(canvas) if selection.is_packet)
    oldest_first = sorted(packets, key=lambda packet: (packet.event_id, packet.nodeid))
    copies = [packet for packet in oldest_first if not packet.is_token]
    tokens = [packet for packet in oldest_first if packet.is_token]
    return copies + tokens


def draw_packet_number(canvas: Canvas, x: int, y: int, key: str, *, is_selected: bool) -> int:
    """Draw a packet's shortcut key at (`x`, `y`), `NUMBER_WIDTH` cells wide, and return the next column."""
    if is_selected:
        return canvas.put(x, y, f"▸{key:1} ", Tone.INK, Tone.HEAD, bold=True)
    return canvas.put(x, y, f" {key:1} ", Tone.HEAD, Tone.LINE, bold=True)


def number_packets(canvas: Canvas, selected: Selection) -> None:
    """Draw a number in front of the first nine packets of a finished picture, and mark the selected packet."""
    regions = locate_selections(canvas)
    for index, packet in enumerate(list_visible_packets(canvas)):
        key = NUMBER_KEYS[index] if index < len(NUMBER_KEYS) else ""
        x, y = regions[packet].offset
        if key or packet == selected:
            draw_packet_number(canvas, max(0, x - NUMBER_WIDTH), y, key, is_selected=packet == selected)
