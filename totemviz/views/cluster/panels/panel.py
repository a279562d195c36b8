"""The definition of a panel, which is a table below or beside the nodes in the Cluster view."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region

LOW_PANEL_HEIGHT = 4
"""If space is short, a taller panel gets only this many lines."""


@dataclass(frozen=True, eq=False)
class Panel:
    """A drawing that compares the nodes, such as the order log.

    Attributes:
        layers: If any of these layers is visible, space is reserved for the panel, even while it is empty.
        measure: Returns the panel's full height for a given number of nodes.
        draw: Draws the panel in a region below the nodes.
        draw_beside: Draws the panel beside a picture that has one row per node, given a mapping from node IDs to rows.
            It is None if the panel doesn't support this layout.
    """

    layers: set[Layer]
    measure: Callable[[int], int]
    draw: Callable[[Canvas, ClusterScene, Region], None]
    draw_beside: Callable[[Canvas, ClusterScene, Region, Mapping[int, int]], None] | None = None
