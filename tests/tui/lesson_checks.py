"""Helpers that follow a lesson's instructions, and that check its picture along the way."""

from __future__ import annotations

from dataclasses import replace

from tests.lessons.course_terms import find_terms, list_defined_terms
from tests.session.tour import shows_direct_cause
from tests.tui.harness import User
from tests.tui.lesson_player import locate_nodes, play_live_task
from totemviz.lessons.pacing_validator import measure_playback_s
from totemviz.lessons.task_solver import wait_for_task_job
from totemviz.session.jobs import run_job
from totemviz.tui.workspace.playback import Motion
from totemviz.units import SECOND
from totemviz.views.names import Page

MAX_PRESSES = 15
MAX_WAIT_NS = 80 * SECOND
PICTURE_SIZES = {(80, 24): (80, 13), (120, 40): (120, 24)}
"""The size of the Cluster view in every step of a lesson, by the size of the screen."""


def assert_picture_holds_still(user: User, places: dict[int, object]) -> None:
    """Check the picture's size, and that the nodes are where `places` first saw them in this step, on both screens."""
    if user.app.screen is user.simulator and user.simulator.page is Page.CLUSTER:
        view = user.simulator.views.visible_content
        assert view.size == PICTURE_SIZES[user.app.size], user.text
        corners = [locate_nodes(view, size) for size in PICTURE_SIZES.values()]
        assert places.setdefault(user.workspace.lesson.index, corners) == corners, user.text
        assert shows_direct_cause(view.scene.trail, user.text), user.text


def read_view(user: User) -> str:
    """Return the text of the narration and the view, without the lesson panel."""
    top = 0 if user.workspace.lesson.live else 1
    return " ".join(" ".join(user.lines[top : user.app.screen.lesson_panel.region.y]).split())


def assert_view_uses_only_defined_terms(user: User) -> None:
    run = user.workspace.lesson
    defined = list_defined_terms(run.lesson.name, run.index)
    assert [term for term in find_terms(read_view(user)) if term.lower() not in defined] == [], user.text


async def step_without_waiting(user: User, key: str) -> None:
    user.send_keys(key)
    await user.wait_for_input()
    if user.workspace.playback.motion is Motion.WAITING:
        user.workspace.playback.step_forward()
    await user.settle()


async def follow_instruction(user: User) -> float:
    """Press the keys that the open task names, and return how many seconds any playback would have taken."""
    run = user.workspace.lesson
    if run.live:
        return await play_live_task(user, lambda: assert_view_uses_only_defined_terms(user))
    playback_s = 0.0
    task = next(text for text, is_done in run.guide.checklist if not is_done)
    before = (run.progress_key, run.guide.checklist)
    if "{key:write}" in task:
        await user.press("w")
    elif "{key:send}" in task:
        await user.press("m")
    elif "{key:packets}" in task:
        await user.press("d")
    elif "{key:fault}" in task:
        await user.press("x")
    elif "{key:play}" in task:
        # Real playback would take as long as the simulated time.
        start = run.session.moment
        stepper = run.stepper
        speed = run.step.speed
        run_job(wait_for_task_job(run, run.index, MAX_WAIT_NS))
        playback_s = sum(measure_playback_s(replace(stepper, session=run.session.create_viewer()), start, speed))
        user.workspace.show_notice("")
        await user.settle()
    else:
        places = {}
        for _ in range(MAX_PRESSES):
            if (run.progress_key, run.guide.checklist) == before:
                await step_without_waiting(user, "down" if "{key:down}" in task else "right")
                assert_picture_holds_still(user, places)
                assert_view_uses_only_defined_terms(user)
        last_check = run.lesson.steps[before[0][0]].check[-1:]
        if run.is_paused and any(check.event == "status" for check in last_check):
            assert user.workspace.playback.step is not None, "a task that waits for a domino ends on it"
    assert (run.progress_key, run.guide.checklist) != before, user.text
    return playback_s
