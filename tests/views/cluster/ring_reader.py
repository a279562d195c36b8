"""Draws the ring, and reads back what it shows."""

from totemviz.model.steps.layers import resolve_layers
from totemviz.session.session import Session
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.cluster.selection import Selection, locate_selections
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Region

RING = resolve_layers(["token"])
SMALL = (80, 19)


def draw(session: Session, size: tuple[int, int], layers=RING) -> Canvas:
    return draw_scene(build_scene(RenderContext(session, session.cursor_time_ns), layers), *size)


def read(canvas: Canvas, region: Region) -> list[str]:
    return [canvas.get_text(y)[region.x : region.right] for y in region.line_range]


def read_node(canvas: Canvas, nodeid: int) -> list[str]:
    return read(canvas, locate_selections(canvas)[Selection(nodeid)])
