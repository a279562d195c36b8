"""Helpers that open, present, and read a talk in the app."""

import shutil
from functools import cache
from pathlib import Path
from unittest.mock import patch

from msgspec.structs import replace

from tests.examples.talk_script import Lecturer
from tests.tui.harness import User
from tests.tui.sessions import started
from totemviz.examples.demos import find_talk_path
from totemviz.session.storage.scenario_input import open_scenario_file
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.talk import Look, Talk
from totemviz.sim.interventions import SendMessage
from totemviz.sim.scenario_files import dump_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.talk import slides
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import DARK
from totemviz.views.svg.renderer import Frame, render_svg

SIZE = (100, 30)


def open_file(path: Path | str) -> TotemvizApp:
    opened = open_scenario_file(Path(path))
    return TotemvizApp(restore_session(opened.scenario, opened.conf, str(path), opened.document))


def open_copy_of_talk() -> TotemvizApp:
    return open_file(shutil.copy(find_talk_path(), "talk.toml"))


@cache
def _render_short_talk() -> str:
    lecturer = Lecturer()
    lecturer.session = started()
    lecturer.session.talk = Talk("Four messages")
    for number in range(1, 5):
        lecturer.act(SendMessage(node=1, number=number))
        lecturer.step_to("Outcome")
        lecturer.keep(f"Message {number}", "", {})
    lecturer.look = Look("timeline")
    lecturer.keep("All messages", "", {})
    return dump_scenario(serialize_session(lecturer.session))


def open_short_talk() -> TotemvizApp:
    """Open `talk.toml` with five chapters, of which the last has one slide. It opens faster than the bundled talk."""
    Path("talk.toml").write_text(_render_short_talk(), encoding="utf-8")
    return open_file("talk.toml")


def get_place(user: User) -> tuple[int, int] | None:
    """Return the indexes of the chapter and the step on the screen, or None on a detour."""
    place = user.simulator.presenter.shown_place
    return place and (user.workspace.simulation.talk.get_number(place.chapter) - 1, place.step_index)


def list_titles(user: User) -> list[str]:
    return [chapter.title for chapter in user.workspace.simulation.talk.chapters]


async def step(user: User) -> None:
    """Go to the next step, and skip any wait."""
    user.send_keys("right")
    await user.wait_for_input()
    if user.workspace.playback.is_moving:
        user.workspace.playback.step_forward()
    await user.wait_until(lambda: not user.workspace.playback.is_moving)
    await user.settle()


def capture_view(user: User) -> Frame:
    """Return the picture on the screen, with the size and the layout of a slide."""
    look = user.simulator.look
    is_plain = look.view == "cluster" and not look.has_inspector
    columns, rows = (slides._CLUSTER_SIZES if is_plain else slides._DETAILED_SIZES)["wide"]
    view = user.simulator.views.visible_content
    with user.app._context(), patch.object(view.render_context.session, "shows_slides", new=True):
        if look.view == "cluster":  # Slides have no keys.
            view.render_context = replace(view.render_context, inspect_key="")
        canvas = view.draw(view.render_context, columns, rows)
    return Frame([canvas.render_row(y, create_palette(DARK)) for y in range(rows)])


async def watch_chapter(user: User, index: int, last_picture: Frame | None = None) -> tuple[list[str], str]:
    """Present a chapter, and return its headlines, and its pictures as the SVG image that the slides must have."""
    chapter = user.workspace.simulation.talk.chapters[index]
    user.simulator.presenter.show(chapter)
    await user.settle()
    headlines, frames = [], []
    for step_index in chapter.slide_indexes:
        assert get_place(user) == (index, step_index)
        await user.wait_until(lambda: not user.simulator.second_run.is_pending)
        await user.settle()
        user.simulator.narration.why_key = user.simulator.narration.notice = ""  # Slides have no keys.
        headlines.append(user.simulator.narration.text)
        frames.append(capture_view(user))
        await user.press("pagedown")
    assert last_picture in (None, frames[-1])
    return headlines, render_svg(frames, chapter.title)
