"""Validation of a task's pacing: when its items are checked off, where it stops, and how long it plays.

Before the task, the learner can be asked to predict one of its events. During playback, the simulation pauses at each
notable event, so that the learner can read about it.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from totemviz.activities.event_patterns import EventMatcher
from totemviz.activities.lessons.learner_actions import LessonAction, get_command_id
from totemviz.activities.lessons.placeholders import format_key_placeholder
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import LessonStep, TaskCheck
from totemviz.activities.lessons.task_solver import perform_actions_job, wait_for_task_job
from totemviz.activities.lessons.task_tracker import is_membership_forming
from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.grouping import group_by
from totemviz.jobs import run_job
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.formatting import format_nodes
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Moment
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.protocols.totem.states import GATHER
from totemviz.session.pacer import FRAME_S, Pacer
from totemviz.session.speeds import round_speed
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.interventions import Intervention
from totemviz.units import MS, SECOND

# These limits are in wall-clock seconds.
MIN_PLAYBACK_S = 1.0
IDEAL_WAIT_S = 5.0
MAX_WAIT_S = 11.0
"""The maximum total time that playback can spend between notable events."""
MAX_PLAYBACK_S = 45.0
"""The maximum total playback time, including the pauses for reading."""

MAX_OVERSHOOT_NS = 100 * MS
"""How long after the predicted event a task can stop, for example to let a new membership form."""

PLAY_KEY = "{key:play}"
STEP_KEY = re.compile(r"\{key:(\w+\.next|down)\}")
"""Matches the placeholder of a key that steps forward. A task that mentions such a key doesn't use playback."""


class PlaybackTime(NamedTuple):
    """The wall-clock time that playback spends paused at notable events, and the time that it waits between them."""

    reading_s: float
    wait_s: float


def solve_and_validate_pacing(run: LessonRun) -> list[str]:
    """Perform the solution of the open task, and return a message for each problem with its pacing.

    A task must be checked as soon as the learner has done it, the simulation must stop on the event that the learner
    predicted, playback must be neither tedious nor too fast to follow, and the cluster must have settled at the end.

    Raises:
        ValueError: An action of the solution isn't possible.
    """
    step = run.step
    step_index = run.index
    session = run.session
    assert step is not None
    start = session.moment
    stepper = run.stepper
    problems: list[str] = []
    stop_ids: list[int] = []  # The events at which the simulation stops for the learner.
    for index, action in enumerate(step.solution):
        if not run.is_at_task(step_index):
            break
        stop_ids += [session.cursor.position for _ in perform_actions_job(run, [action])]
        if isinstance(action, Intervention) and run.is_at_task(step_index):
            session.advance(action.settle_ns)
            run.update()
            if run.is_at_task(step_index):
                problems += _report_unchecked_task(run, _get_key(action), step.solution[index + 1 :])
    run_job(wait_for_task_job(run, step_index))
    if run.is_at_task(step_index):  # The caller reports that the solution doesn't work.
        return problems
    stop_ids.append(session.cursor.position)
    problems += _report_skipped_event(step, session.timeline, start.event_id, stop_ids)
    is_recording = bool(session.example_name)
    if not step.at_once and not is_recording:
        problems += _report_unsettled_end(session.cursor.state, stepper.layers)
    problems += _report_wrong_pace(step, replace(stepper, session=session.create_viewer()), start)
    return problems


def _get_key(action: LessonAction) -> str:
    """Return the placeholder of the key that performs an intervention, or "" for any other action."""
    command_id = get_command_id(action)
    return format_key_placeholder(command_id) if command_id else ""


def _report_unchecked_task(run: LessonRun, key: str, remaining: Sequence[LessonAction]) -> Iterator[str]:
    """Yield a message if more tasks ask for a key than the rest of the solution needs."""
    unchecked = [item.text for item in run.guide.checklist if not item.is_done]
    # A task that also asks for playback is expected to stay unchecked for a while.
    waiting = [text for text in unchecked if key in text and PLAY_KEY not in text]
    remaining_uses = sum(_get_key(action) == key for action in remaining)
    if len(waiting) > remaining_uses:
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
        _, name = step.predict.check_names  # A duration is known when its second event occurs.
    if name:
        return next((check for check in step.check if check.name == name), None)
    waits_for_state_or_time = bool(step.goal) or any(check.during for check in step.check)
    if step.predict.is_ordering or waits_for_state_or_time:
        return None
    # A check with its own `task` text matches the learner's action, not the result.
    return next((check for check in step.check if check.event and not check.task), None)


def _report_skipped_event(step: LessonStep, timeline: Timeline, start_id: int, stop_ids: list[int]) -> Iterator[str]:
    """Yield a message unless the predicted event follows `start_id` and is on the screen at one of `stop_ids`."""
    check = _find_predicted_check(step)
    if check is None:
        return
    matcher = EventMatcher(check)
    for stop_id in stop_ids:
        latest_first = (timeline[event_id] for event_id in range(stop_id, start_id, -1))
        event = next(filter(matcher.matches, latest_first), None)
        if event is not None and _is_still_shown(event, timeline, stop_id):
            return
    yield (
        f"The simulation skips the predicted event ({check.event}). End the task on that event. If the prediction is "
        "about another check, name that check in the question's about field."
    )


def _is_still_shown(event: Event, timeline: Timeline, stop_id: int) -> bool:
    """Return whether the screen at the event `stop_id` still shows the moment of an earlier event.

    The token must not have moved since that event, unless a membership was forming at the time.
    """
    if timeline[stop_id].time_ns - event.time_ns > MAX_OVERSHOOT_NS:
        return False
    later_events = timeline.iter_range(event.id + 1, stop_id + 1)
    has_token_moved = any(isinstance(later.body, TokenReceived) for later in later_events)
    if not has_token_moved:
        return True
    cursor = Cursor(timeline)
    cursor.move_to(event.id)
    return is_membership_forming(cursor.state)


def _report_unsettled_end(state: ClusterState, layers: frozenset[Layer]) -> Iterator[str]:
    """Yield a message if a node is in the gather state, or if nodes in one membership show different values."""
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
    total_s = reading_s + wait_s
    would_slow_down = better_speed < (step.speed or 1)
    if wait_s > MAX_WAIT_S:
        yield f"Playback waits for more than {MAX_WAIT_S:.0f} s. Set speed = {better_speed:g} in this step."
    elif total_s > MAX_PLAYBACK_S:
        yield f"Playback takes more than {MAX_PLAYBACK_S:.0f} s. Show fewer layers, or end the task earlier."
    elif total_s < MIN_PLAYBACK_S and would_slow_down and asks_to_play:
        yield f"Playback is over in less than a second. Set speed = {better_speed:g} in this step."


def measure_playback_s(stepper: Stepper, start: Moment, speed: float | None) -> PlaybackTime:
    """Play from `start` to the cursor, one frame at a time, and return how long that takes."""
    session = stepper.session
    end = session.moment
    session.seek(start.event_id, start.time_ns)
    pacer = Pacer(stepper, speed)
    reading_s = wait_s = 0.0
    while session.moment < end and reading_s + wait_s <= MAX_PLAYBACK_S:
        before = session.moment
        result = run_job(pacer.play_job(stepper, FRAME_S))
        has_played_whole_frame = result is MoveResult.LIMIT
        if not has_played_whole_frame:
            break
        is_reading = session.moment == before or stepper.step is not None
        if is_reading:
            reading_s += FRAME_S
        else:
            wait_s += FRAME_S
    return PlaybackTime(reading_s, wait_s)
