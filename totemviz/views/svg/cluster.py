"""Export of the Cluster view as a still SVG image, without running the app."""

from totemviz.session.session import Session
from totemviz.views.cluster.layout import measure_ideal_height
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette
from totemviz.views.svg.renderer import render_canvas_svg


def render_cluster_svg(session: Session, width: int, palette: Palette) -> str:
    """Return an SVG image of the cluster at the session's cursor that is `width` cells wide and as tall as needed."""
    scene = build_scene(RenderContext(session, session.cursor_time_ns))
    canvas = draw_scene(scene, width, max(1, measure_ideal_height(scene, width)), flat=palette.flat)
    return render_canvas_svg(canvas, palette, "The cluster")
