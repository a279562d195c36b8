"""Validation of how a task unfolds on the screen: its check marks, its stops, and its duration."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.grouping import group_by
from totemviz.lessons.event_patterns import EventMatcher
from totemviz.lessons.learner_actions import LessonAction, get_command_id
from totemviz.lessons.placeholders import format_key_placeholder
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import LessonStep, TaskCheck
from totemviz.lessons.task_solver import perform_actions_job, wait_for_task_job
from totemviz.lessons.task_tracker import is_membership_forming
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.debugger.speeds import round_speed
from totemviz.model.narration.formatting import format_nodes
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.watched_values import read_watched_value
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Moment
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.protocols.totem.states import GATHER
from totemviz.session.jobs import run_job
from totemviz.session.pacer import FRAME_S, Pacer
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.interventions import Intervention
from totemviz.units import MS, SECOND

# These limits are in real seconds.
MIN_PLAYBACK_S = 1.0
IDEAL_WAIT_S = 5.0
MAX_WAIT_S = 11.0
"""The maximum total time that playback can spend between steps."""
MAX_PLAYBACK_S = 45.0
"""The maximum total playback time, including the time for reading the steps."""

MAX_OVERSHOOT_NS = 100 * MS
"""How long after the predicted event a task can stop, for example to let a new membership form."""

PLAY_KEY = "{key:play}"
STEP_KEY = re.compile(r"\{key:(\w+\.next|down)\}")


def solve_and_validate_pacing(run: LessonRun) -> list[str]:
    """Perform the solution of the open task, and return a message for each problem with its pacing.

    A task must be checked as soon as the learner has done it, the simulation must stop on the event that the learner
    predicted, playback must be neither tedious nor too fast to follow, and the cluster must have settled at the end.

    Raises:
        ValueError: An action of the solution isn't possible.
    """
    step = run.step
    index = run.index
    session = run.session
    assert step is not None
    first_id = session.cursor.position
    start = session.moment
    stepper = run.stepper
    problems: list[str] = []
    stops: list[int] = []

    def is_open() -> bool:
        return run.is_at_task(index)

    for number, action in enumerate(step.solution, start=1):
        if is_open():
            # The job yields at each position at which the learner would see the screen.
            stops += [session.cursor.position for _ in perform_actions_job(run, [action])]
        if is_open() and isinstance(action, Intervention):
            session.advance(action.settle_ns)
            run.update()
        if is_open() and isinstance(action, Intervention):
            problems += _report_unchecked_task(run, _get_key(action), step.solution[number:])
    run_job(wait_for_task_job(run, index))
    if not is_open():
        problems += _report_skipped_event(step, session.timeline, first_id, [*stops, session.cursor.position])
        if not step.at_once and not session.example_name:
            problems += _report_unsettled_end(session.cursor.state, stepper.layers)
        problems += _report_wrong_pace(step, replace(stepper, session=session.create_viewer()), start)
    return problems


def _get_key(action: LessonAction) -> str:
    """Return the placeholder of the key that performs an intervention, or "" for any other action."""
    command_id = get_command_id(action)
    return format_key_placeholder(command_id) if command_id else ""


def _report_unchecked_task(run: LessonRun, key: str, remaining: Sequence[LessonAction]) -> Iterator[str]:
    """Yield a message if more tasks ask for a key than the rest of the solution needs."""
    waiting = [text for text, is_done in run.guide.checklist if not is_done and key in text and PLAY_KEY not in text]
    if len(waiting) > sum(_get_key(action) == key for action in remaining):
        yield (
            f"The task “{waiting[0]}” stays unchecked after it is done. "
            'Check for an event that happens immediately, such as "intervened".'
        )


def _find_predicted_check(step: LessonStep) -> TaskCheck | None:
    """Return the check whose event answers the step's prediction, or None if no single event does."""
    if step.predict is None:
        return None
    name = step.predict.about
    if not name and step.predict.span:
        name = step.predict.check_names[-1]
    if name:
        return next((check for check in step.check if check.name == name), None)
    if step.predict.is_ordering or step.goal or any(check.during for check in step.check):
        return None
    return next((check for check in step.check if check.event and not check.task), None)


def _report_skipped_event(step: LessonStep, timeline: Timeline, first_id: int, stops: Sequence[int]) -> Iterator[str]:
    """Yield a message unless the predicted event is on the screen at one of the event IDs in `stops`."""
    if (check := _find_predicted_check(step)) is None:
        return
    matcher = EventMatcher(check)
    for stop in stops:
        earlier = (timeline[event_id] for event_id in range(stop, first_id, -1))
        if (event := next(filter(matcher.matches, earlier), None)) and _is_still_shown(event, timeline, stop):
            return
    yield (
        f"The simulation skips the predicted event ({check.event}). End the task on that event. If the prediction is "
        "about another check, name that check in the question's about field."
    )


def _is_still_shown(event: Event, timeline: Timeline, stop: int) -> bool:
    """Return whether the screen at the event ID `stop` still shows the moment of an earlier event."""
    if timeline[stop].time_ns - event.time_ns > MAX_OVERSHOOT_NS:
        return False
    if not any(isinstance(timeline[later].body, TokenReceived) for later in range(event.id + 1, stop + 1)):
        return True
    cursor = Cursor(timeline)
    cursor.move_to(event.id)
    return is_membership_forming(cursor.state)


def _report_unsettled_end(state: ClusterState, layers: frozenset[Layer]) -> Iterator[str]:
    """Yield a message if a node is in gather, or if the picture shows different values within one membership."""
    advice = "Let the task run longer. If the step is about this moment, set at_once = true."
    nodes = {nodeid: node for nodeid, node in state.nodes.items() if node.corosync_alive}
    if gathering := [nodeid for nodeid, node in nodes.items() if node.state == GATHER]:
        yield f"The task ends with {format_nodes(state, gathering)} in the gather state. {advice}"
    if Layer.FILE not in layers:
        return
    values = {nodeid: format_value(read_watched_value(state, nodeid)) for nodeid in nodes}
    nodeids_with_value = [nodeid for nodeid in nodes if values[nodeid]]
    memberships = group_by(nodeids_with_value, lambda nodeid: nodes[nodeid].ring_id)
    for members in memberships.values():
        if len({values[nodeid] for nodeid in members}) > 1:
            yield f"The task ends with different values on {format_nodes(state, members)}. {advice}"


def _report_wrong_pace(step: LessonStep, stepper: Stepper, start: Moment) -> Iterator[str]:
    """Yield a message if a task's playback from `start` to the cursor is too long or too short."""
    duration_ns = stepper.session.cursor_time_ns - start.time_ns
    if duration_ns <= 0 or STEP_KEY.search(step.task):
        return
    reading_s, wait_s = measure_playback_s(stepper, start, step.speed)
    better_speed = round_speed(duration_ns / SECOND / IDEAL_WAIT_S)
    asks_to_play = any(PLAY_KEY in text for text in (step.task, *step.hints))
    if wait_s > MAX_WAIT_S:
        yield f"Playback waits for more than {MAX_WAIT_S:.0f} s. Set speed = {better_speed:g} in this step."
    elif reading_s + wait_s > MAX_PLAYBACK_S:
        yield f"Playback takes more than {MAX_PLAYBACK_S:.0f} s. Show fewer layers, or end the task earlier."
    elif reading_s + wait_s < MIN_PLAYBACK_S and better_speed < (step.speed or 1) and asks_to_play:
        yield f"Playback is over in less than a second. Set speed = {better_speed:g} in this step."


def measure_playback_s(stepper: Stepper, start: Moment, speed: float | None) -> tuple[float, float]:
    """Play from `start` to the cursor, and return the real time spent on the steps and between them."""
    session = stepper.session
    end = session.moment
    session.seek(start.event_id, start.time_ns)
    pacer = Pacer(stepper, speed)
    reading_s = wait_s = 0.0
    while session.moment < end and reading_s + wait_s <= MAX_PLAYBACK_S:
        before = session.moment
        if run_job(pacer.play_job(stepper, FRAME_S)) is not MoveResult.LIMIT:
            break
        if session.moment == before or stepper.step is not None:
            reading_s += FRAME_S
        else:
            wait_s += FRAME_S
    return reading_s, wait_s
