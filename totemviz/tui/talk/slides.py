"""Exports a session as one HTML file, with a slide for each step of its talk.

The views draw off screen, so the slides don't depend on the terminal's size or theme. The views other than the Cluster
view are widgets, which need a running app.
"""

import base64
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from totemviz.events.incremental_index import MAX_EVENTS_PER_SYNC
from totemviz.formatting import protect_spaces
from totemviz.jobs import Job, scale_progress
from totemviz.model.narration.formatting import format_clock, format_host
from totemviz.model.outcomes.verdict import NO_VERDICT_TEXT, VerdictText
from totemviz.model.outcomes.verdict_text import describe_verdict
from totemviz.model.steps.layers import PICTURE_LAYERS
from totemviz.model.steps.step import Step
from totemviz.sanitize import escape_controls
from totemviz.session.runs.close_calls import extract_question, repeat_close_call_job
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.storage.handout import create_handout, trim_chapter
from totemviz.session.storage.serialize import describe_private_data
from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.session.talk import Chapter, Look, Talk
from totemviz.session.talks.chapter_drafts import summarize_run_job
from totemviz.session.talks.chapter_viewer import borrow_cursor, create_viewer, go_to_step, show_step
from totemviz.session.world_jobs import EVENTS_PER_CHUNK
from totemviz.sim.scenario_files import dump_scenario
from totemviz.sim.scenario_limits import MAX_CHAPTER_STEPS
from totemviz.tui.pages.view_switcher import create_view
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.narration_bar import NUMBER_WITH_UNIT
from totemviz.views.cluster.layout import measure_ideal_height
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import DARK, LIGHT
from totemviz.views.names import DETAILS_PAGES, Page
from totemviz.views.svg.renderer import FRAME_SCRIPT, Frame, render_svg

_THEMES = {"light": LIGHT, "dark": DARK}

# The (columns, rows) of the pictures for a screen or paper, and for an upright phone.
_CLUSTER_SIZES = {"wide": (96, 22), "narrow": (50, 30)}
_DETAILED_SIZES = {"wide": (116, 25), "narrow": (50, 40)}


class Slides(NamedTuple):
    """The HTML text, the number of slides in it, and sentences about anything that they leave out."""

    html: str
    slide_count: int
    warnings: list[str]

    def describe(self, file_name: str) -> str:
        """Return the message that the slides have been written to a file, with any warnings."""
        return " ".join([f"Saved {self.slide_count} slides as {file_name}.", *self.warnings])


class _Caption(NamedTuple):
    clock: str
    sentences: list[str]
    note: str


class _Section(NamedTuple):
    """The slides of a chapter. Each of the `pictures` is an SVG image with one frame per caption."""

    title: str
    captions: list[_Caption]
    pictures: dict[str, str]


def render_slides_job(session: Session, look: Look, page_url: str = "") -> Job[Slides]:
    """Return a job that renders the slides of a session. The session's cursor ends where it began.

    Args:
        session: A simulation with or without chapters, or a recording.
        look: How to show a session without chapters.
        page_url: The address of the web version, in which a link reopens the run, or "" for no link.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    warnings = []
    talk = session.talk if isinstance(session, Simulation) else Talk()
    if not talk.chapters:
        chapter = yield from summarize_run_job(session, look)
        if len(chapter.steps) > MAX_CHAPTER_STEPS:
            chapter = replace(chapter, steps=chapter.steps[:MAX_CHAPTER_STEPS], ends_demo=False)
            warnings.append(f"The slides stop after {MAX_CHAPTER_STEPS} steps.")
        talk = replace(talk, title=talk.title or chapter.title, chapters=(chapter,))
    talk = talk.with_chapters(map(trim_chapter, talk.chapters))
    reopening = _describe_reopening(session, talk, page_url)
    if not reopening and any(chapter.look.view in DETAILS_PAGES for chapter in talk.chapters):
        warnings.append("The Details view could reveal your own files, so the slides show the Cluster view instead.")
        talk = talk.with_chapters(map(_avoid_details, talk.chapters))

    sections = []
    for index, chapter in enumerate(talk.chapters):
        sections.append((yield from scale_progress(_render_chapter_job(session, chapter), index, len(talk.chapters))))
    environment = Environment(
        loader=FileSystemLoader([Path(__file__).parent, FRAME_SCRIPT.parent]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
    environment.filters["printable"] = escape_controls
    html = environment.get_template("slides.html").render(
        talk=talk, sections=sections, reopening=reopening, themes=_THEMES
    )
    step_count = sum(len(section.captions) for section in sections)
    return Slides(html, 1 + step_count + bool(reopening), warnings)


def _describe_reopening(session: Session, talk: Talk, page_url: str) -> dict[str, str]:
    """Return the `command`, `file_url`, and `web_url` that reopen a talk, or {} if it has the user's own files."""
    if not isinstance(session, Simulation):
        command = f"totemviz replay --example {session.example_name}"
        return {"command": command, "file_url": "", "web_url": ""} if session.example_name else {}
    scenario = create_handout(session, talk)
    if describe_private_data(scenario):
        return {}
    return {
        "command": "totemviz talk.toml",
        "file_url": "data:application/toml;base64," + base64.b64encode(dump_scenario(scenario).encode()).decode(),
        "web_url": page_url and page_url + SHARE_URL_FRAGMENT + encode_share_string(scenario),
    }


def _avoid_details(chapter: Chapter) -> Chapter:
    is_details = chapter.look.view in DETAILS_PAGES
    return replace(chapter, look=chapter.look._replace(view=Page.CLUSTER, node=0)) if is_details else chapter


def _render_chapter_job(session: Session, chapter: Chapter) -> Job[_Section]:
    look = chapter.look
    viewer = create_viewer(session, chapter)
    while look.view != Page.CLUSTER and not viewer.history.update(viewer.now_ns, EVENTS_PER_CHUNK):
        yield 0.0
    sizes = _CLUSTER_SIZES if look.view == Page.CLUSTER and not look.has_inspector else _DETAILED_SIZES
    canvases: dict[str, list[Canvas]] = {name: [] for name in sizes}
    captions = []
    for number, index in enumerate(chapter.slide_indexes):
        stepper = show_step(viewer, chapter, index)
        draw = _prepare_picture(viewer, stepper.step, look)
        for name, size in sizes.items():
            canvases[name].append(draw(*size))
        repeats = yield from _describe_repeats_job(session, chapter, index, stepper.step)
        state = viewer.cursor.state
        clock = format_clock(state, viewer.cursor_time_ns) if state.has_times else ""
        sentences = [protect_spaces(NUMBER_WITH_UNIT, sentence) for sentence in stepper.describe(repeats)]
        captions.append(_Caption(clock, sentences, chapter.get_note(index)))
        yield number / len(chapter.slide_indexes) / 2

    pictures = {}
    for theme_name, theme in _THEMES.items():
        palette = create_palette(theme)
        for size_name, drawn in canvases.items():
            frames = [Frame([canvas.render_row(y, palette) for y in range(canvas.height)]) for canvas in drawn]
            pictures[f"{theme_name} {size_name}"] = render_svg(frames, chapter.title)
            yield 0.5 + len(pictures) / (len(_THEMES) * len(sizes)) / 2
    return _Section(chapter.title, captions, pictures)


def _prepare_picture(viewer: Session, step: Step | None, look: Look) -> Callable[[int, int], Canvas]:
    """Return a function that draws the step at the viewer's cursor with a number of columns and of rows."""
    node = look.node if look.node in viewer.cursor.state.nodes else 0
    context = RenderContext(viewer, viewer.cursor_time_ns, node, latest_step=step, shows_inspector=look.has_inspector)
    if look.view == Page.CLUSTER:
        scene = build_scene(context, PICTURE_LAYERS[look.picture])
        return lambda columns, rows: draw_scene(
            scene, columns, max(rows, measure_ideal_height(scene, columns)), selected=node, is_slide=True
        )

    def draw(columns: int, rows: int) -> Canvas:
        view = create_view(Page(look.view))
        assert isinstance(view, CanvasWidget)
        view.render_context = context
        for _ in range(len(viewer.timeline) // MAX_EVENTS_PER_SYNC):  # Each frame indexes only a part of a long run.
            view.create_canvas(columns, rows)
        return view.create_canvas(columns, rows)

    return draw


def _describe_repeats_job(session: Session, chapter: Chapter, index: int, step: Step | None) -> Job[VerdictText]:
    """Return a job that repeats the close call of an outcome, and describes the result as the screen does."""
    if not isinstance(session, Simulation) or step is None or step.experiment is None or step.experiment.is_brief:
        return NO_VERDICT_TEXT
    since_ns = step.experiment.start_ns
    with borrow_cursor(session):
        go_to_step(session, chapter, index)
        question = extract_question(session, since_ns)
        outcomes = yield from repeat_close_call_job(question, [measure_outcome(session, since_ns)])
        return describe_verdict(outcomes, lambda name: format_host(session.cursor.state, name))
