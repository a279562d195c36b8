"""Extracts the labels and their positions from a drawn rack."""

from totemviz.views.cluster.rack.boxes import BOXES
from totemviz.views.cluster.rack.label_placer import PlacedLabel
from totemviz.views.cluster.rack.layout import lay_out_rack
from totemviz.views.cluster.rack.picture import draw_rack
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region

BOXES_BY_TERM = {box.term: box for box in BOXES}


class DrawnRack:
    """A scene that has been drawn as a rack. A wrapped label is read as one line."""

    def __init__(self, scene: ClusterScene, size: tuple[int, int]) -> None:
        self.canvas = Canvas(*size)
        self.placed = draw_rack(self.canvas, scene)
        self.layout = lay_out_rack(scene, *size)

    def find(self, nodeid: int, kind: str) -> list[PlacedLabel]:
        """Return the labels of one kind in the rows of a node, including those on the network."""
        rows = self.layout.servers[nodeid].region.line_range
        return [each for each in self.placed if each.label.kind == kind and each.region.y in rows]

    def read_label(self, nodeid: int, kind: str) -> str:
        return " ".join(each.text for each in self.find(nodeid, kind))

    def read_box(self, nodeid: int, term: str) -> str:
        return self._read(self.layout.servers[nodeid].find_box(BOXES_BY_TERM[term]))

    def read_server(self, nodeid: int) -> str:
        return self._read(self.layout.servers[nodeid].region)

    def read_network(self, nodeid: int) -> str:
        """Return the text to the left of a node's server."""
        server = self.layout.servers[nodeid].region
        return self._read(server._replace(x=0, width=server.x))

    def _read(self, region: Region) -> str:
        return " ".join(each.text for each in self.placed if region.overlaps(each.region))
