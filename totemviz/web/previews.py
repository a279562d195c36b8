"""Renders two kinds of screenshots when the website is built.

A lesson preview is the first screen of a lesson, which the browser shows while Python is still loading. The link
preview is the image that chat apps and forums show beside a link to the site.
"""

import json
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from textual.screen import Screen

from totemviz.activities.lessons.challenges import CHALLENGE_PREFIX
from totemviz.activities.tracks import COURSE_ORDER, PUZZLE_TRACK
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutLinks
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.tui.headless.idle_wait import wait_until_settled
from totemviz.tui.headless.recorder import record_app
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.settings import Settings
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.layout import measure_ideal_height
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import DARK, LIGHT
from totemviz.views.svg.renderer import render_canvas_svg
from totemviz.web.dependencies import run_build_tool
from totemviz.web.html_panels import render_page_state
from totemviz.web.textual_driver import HTML_LESSON_CLASS

PREVIEW_PREFIX = "preview-"
"""The prefix of the file names of the lesson previews. `site/page.js` uses the same prefix."""

VIEW_SIZES = {"wide": (100, 32), "narrow": (54, 22)}
"""The width and the maximum height of a view in cells, on a typical laptop and a typical phone."""

LINK_PREVIEW_SIZE = (99, 26)
"""The columns and rows that have the aspect ratio of a link preview, which is 1200 × 630 pixels."""

_BROWSER_SETTINGS = Settings(page="./")
"""A page URL makes the app behave as it does in a browser, so a progress dialog doesn't cover a loading challenge."""


async def record_lesson_previews() -> dict[str, bytes]:
    """Open each lesson that the home page links to, and return a JSON file with its first screen, by file name.

    Each file has the keys `lesson` and `headline` of `render_page_state`, and `pictures`, which has an SVG image of the
    view for each key of `VIEW_SIZES` and for "dark" and "light", as in `pictures["wide"]["dark"]`.
    """
    files = {}
    async with record_app(None, VIEW_SIZES["wide"], _BROWSER_SETTINGS) as recorder:
        app = recorder.app
        app.add_class(HTML_LESSON_CLASS)
        for name in (*COURSE_ORDER, f"{CHALLENGE_PREFIX}1", *PUZZLE_TRACK.lessons):
            app.call_later(app.activities.open_lesson, name)
            await wait_until_settled(app)
            state = render_page_state(app)
            view = _find_main_view(app.screen)
            pictures = {kind: _render_in_both_themes(_draw_view(view, *size)) for kind, size in VIEW_SIZES.items()}
            preview = {"lesson": state["lesson"], "headline": state["headline"], "pictures": pictures}
            files[f"{PREVIEW_PREFIX}{name}.json"] = json.dumps(preview).encode()
    return files


def _find_main_view(screen: Screen[Any]) -> CanvasWidget:
    """Return the largest drawing on a screen."""
    return max(screen.query(CanvasWidget), key=lambda widget: widget.region.area)


def _draw_view(view: CanvasWidget, columns: int, max_rows: int) -> Canvas:
    if view.render_context is None:  # Some lessons show their own picture instead of a simulator session.
        return view.create_canvas(columns, max_rows)
    rows = max_rows
    if isinstance(view, ClusterView) and view.scene:
        rows = min(measure_ideal_height(view.scene, columns), max_rows)
    return view.draw(view.render_context, columns, rows)


def _render_in_both_themes(canvas: Canvas) -> dict[str, str]:
    palettes = {"dark": create_palette(DARK), "light": create_palette(LIGHT)}
    return {name: render_canvas_svg(canvas, palette, "The cluster") for name, palette in palettes.items()}


async def write_link_preview(path: Path, dependencies: Path) -> None:
    """Write a PNG screenshot of the simulator, in which an isolated node is about to be fenced.

    `dependencies` is the result of `fetch_dependencies`.

    Raises:
        UserError: The conversion to PNG failed.
    """
    all_nodes = 1, 2, 3
    isolate_third_node = CutLinks(at=Duration(10 * SECOND), nodes=(3,))
    scenario = Scenario(ha=HaSpec(all_nodes), interventions=(isolate_third_node,))
    simulation = Simulation(scenario, build_cluster_conf(scenario))
    simulation.advance(35 * SECOND)
    async with record_app(simulation, LINK_PREVIEW_SIZE) as recorder:
        svg = recorder.render("totemviz")
    with TemporaryDirectory(prefix="totemviz-") as temporary:
        source = Path(temporary, "screen.svg")
        source.write_text(svg, encoding="utf-8")
        run_build_tool("node", Path(__file__).with_name("rasterize.mjs"), dependencies / "tools", source, path)
