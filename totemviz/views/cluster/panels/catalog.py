"""The list of the Cluster view's panels.

To add a panel, define it in a module in this package, and list it here.
"""

from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.panels import kept_copies, order_log
from totemviz.views.cluster.panels.panel import Panel

PANELS = (kept_copies.COPIES, order_log.ORDER_LOG)


def list_panels(layers: frozenset[Layer]) -> list[Panel]:
    """Return the panels to show for `layers`, from top to bottom."""
    return [panel for panel in PANELS if panel.layers & layers]
