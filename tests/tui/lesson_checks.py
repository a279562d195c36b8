"""Helpers that follow a lesson's instructions, and that check its picture along the way."""

import re
from dataclasses import replace

from tests.activities.lessons.course_terms import find_terms, list_defined_terms
from tests.activities.lessons.stops import iter_playback_stops, name_stop
from tests.session.tour import shows_direct_cause
from tests.tui.harness import User
from tests.tui.lesson_player import locate_nodes, play_live_task
from totemviz.activities.lessons.live_tasks import StallTask
from totemviz.activities.lessons.pacing_validator import measure_playback_s
from totemviz.activities.lessons.task_solver import wait_for_task_job
from totemviz.activities.tracks import TRACKS
from totemviz.jobs import run_job
from totemviz.model.steps.step import StepKind
from totemviz.tui.workspace.playback import Motion
from totemviz.units import SECOND
from totemviz.views.names import Page

MAX_PRESSES = 15
NOT_INSIDE_WORD = r"(?!(?<=\w)\w)"
MAX_WAIT_NS = 200 * SECOND
PICTURE_SIZES = {(80, 24): (80, 13), (120, 40): (120, 24)}
"""The size of the Cluster view in every step of a lesson, by the size of the screen."""
LESSONS_ABOUT_THE_PROTOCOL = (*TRACKS["protocol"].lessons, *TRACKS["inside"].lessons)
"""The lessons whose pictures must not use a term before the course has defined it."""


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


def read_picture(user: User) -> str:
    """Return the lines of the picture, without the header, the narration, and the lesson panel."""
    view = user.app.screen.view if user.workspace.lesson.live else user.simulator.views.visible_content
    region = view.region
    return "\n".join(line[region.x : region.right] for line in user.lines[region.y : region.bottom])


def list_missing_labels(labels: list[str], picture: str) -> list[str]:
    """Return the labels that no line of a picture contains as whole words. The amount of spacing doesn't matter."""
    text = re.sub(" +", " ", picture)
    return [label for label in labels if not re.search(NOT_INSIDE_WORD + re.escape(label) + NOT_INSIDE_WORD, text)]


def assert_view_uses_only_defined_terms(user: User) -> None:
    run = user.workspace.lesson
    if run.lesson.name not in LESSONS_ABOUT_THE_PROTOCOL:
        return
    defined = list_defined_terms(run.lesson.name, run.index)
    undefined = [term for term in find_terms(read_view(user)) if term.lower() not in defined]
    assert undefined == [], user.text


async def step_without_waiting(user: User, key: str) -> None:
    user.send_keys(key)
    await user.wait_for_input()
    if user.workspace.playback.motion is Motion.WAITING:
        user.workspace.playback.step_forward()
    await user.settle()


async def follow_live_instruction(user: User, stops: list[str]) -> float:
    task = user.workspace.lesson.live
    playback_s = await play_live_task(user, lambda: assert_view_uses_only_defined_terms(user))
    if isinstance(task, StallTask):
        stops += [f"{StepKind.BEGINS} {state}" for state in task.run.clusters[-1].list_dominoes()]
    return playback_s


async def follow_instruction(user: User, stops: list[str] | None = None) -> float:
    """Press the keys that the open task names.

    With `stops`, append the names of the steps that the learner sees along the way, and return how many seconds any
    playback would have taken. For a playback, this takes two more passes over the run.
    """
    run = user.workspace.lesson
    is_measured = stops is not None
    stops = stops if is_measured else []
    if run.live:
        return await follow_live_instruction(user, stops)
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
        if is_measured:
            playback_s = sum(measure_playback_s(replace(stepper, session=run.session.create_viewer()), start, speed))
            stops += [name for name, _ in iter_playback_stops(stepper, start)]
        user.workspace.show_notice("")
        await user.settle()
    else:
        places = {}
        for _ in range(MAX_PRESSES):
            if (run.progress_key, run.guide.checklist) == before:
                await step_without_waiting(user, "down" if "{key:down}" in task else "right")
                assert_picture_holds_still(user, places)
                assert_view_uses_only_defined_terms(user)
                if step := user.workspace.playback.step:
                    stops.append(name_stop(step, run.session))
        last_check = run.lesson.steps[before[0][0]].check[-1:]
        awaits_domino = any(check.event == "status" and check.where.get("state") != "ok" for check in last_check)
        if run.is_paused and awaits_domino:
            assert user.workspace.playback.step is not None, "a task that waits for a domino ends on it"
    assert (run.progress_key, run.guide.checklist) != before, user.text
    return playback_s
