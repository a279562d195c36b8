"""Captures the frames of an SVG image from a running app."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice, pairwise
from typing import Any, NamedTuple, Protocol

import msgspec
from rich.segment import Segment
from textual.screen import Screen

from totemviz.events.timeline import Timeline
from totemviz.jobs import Job
from totemviz.model.steps.step import Moment
from totemviz.session.pacer import get_hold_s
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.session.world_jobs import EVENTS_PER_CHUNK
from totemviz.tui.terminal.textual_internals import render_screen
from totemviz.tui.workspace.state import Workspace
from totemviz.units import SECOND
from totemviz.views.drawing.context import RenderContext
from totemviz.views.svg.renderer import Frame

MAX_FRAMES = 48
WAIT_FRAMES = 2
"""The number of frames that show the running timers during a wait of more than one second."""

# The durations of a normal frame, a frame during a wait, and the last frame of an animation.
STEP_DURATION_S = 1.2
TIME_LAPSE_DURATION_S = 0.4
FINAL_DURATION_S = 4.0


class ExportedScreen(Protocol):
    """The part of the simulator's screen that an animation needs. `WorkspaceScreen` documents the members."""

    workspace: Workspace
    render_context: RenderContext | None

    def redraw_for_export(self, start_s: float) -> None: ...


class Keyframe(NamedTuple):
    """A point in a timeline that becomes one frame of an animation.

    Attributes:
        moment: The position of the cursor.
        duration_s: How long the animation shows the frame, in real seconds.
        is_wait: Whether the frame lies between two steps and therefore keeps the previous headline.
    """

    moment: Moment
    duration_s: float
    is_wait: bool = False


def capture_screen(screen: Screen[Any]) -> list[list[Segment]]:
    """Return the current content of a screen, as one list of Rich segments per row.

    For a dialog, the rows include the screen that shows through its backdrop.
    """
    console = screen.app.console
    rows = console.render_lines(render_screen(screen), console.options.update_dimensions(*screen.size), pad=False)
    return [list(Segment.simplify(Segment.filter_control(row))) for row in rows]


def remove_footer(frames: list[Frame]) -> list[Frame]:
    """Return frames of the simulator without their last row, because its keys do nothing in an exported image."""
    return [frame._replace(rows=frame.rows[:-1]) for frame in frames]


def choose_keyframes(stepper: Stepper, events: range) -> list[Keyframe]:
    """Return up to `MAX_FRAMES` keyframes of an animation, based on the steps in a timeline.

    If there are too many steps, the steps in which the ring is idle are left out first, and then the rest are sampled
    evenly.

    Args:
        stepper: Provides the session and the visible layers. The session's cursor isn't moved.
        events: The IDs of the events to cover. The range must not be empty.
    """
    timeline = stepper.session.timeline
    first = Keyframe(Moment(timeline[events.start].time_ns, events.start), STEP_DURATION_S)
    last = Keyframe(Moment(timeline[events[-1]].time_ns, events[-1]), FINAL_DURATION_S)
    if len(events) == 1:
        return [last]
    max_steps = MAX_FRAMES - 2  # The first and last frames are always included.
    steps = _choose_steps(stepper, first.moment, last.moment, max_steps)
    keyframes = [first, *steps, last]
    waits = [frame for pair in pairwise(keyframes) for frame in _list_wait_frames(timeline, *pair)]
    has_room_for_waits = len(keyframes) + len(waits) <= MAX_FRAMES
    return sorted(keyframes + waits) if has_room_for_waits else keyframes


def _choose_steps(stepper: Stepper, start: Moment, end: Moment, max_steps: int) -> list[Keyframe]:
    steps = list(islice(_iter_steps(stepper, start, end), max_steps + 1))  # Take one extra step to detect an overflow.
    if len(steps) <= max_steps:
        return steps
    busy_steps = list(_iter_steps(replace(stepper, skips_idle_ring=True), start, end))
    if not busy_steps:
        return steps[:max_steps]
    if len(busy_steps) <= max_steps:
        return busy_steps
    return [busy_steps[index * len(busy_steps) // max_steps] for index in range(max_steps)]


def _iter_steps(stepper: Stepper, start: Moment, end: Moment) -> Iterator[Keyframe]:
    viewer = stepper.session.create_viewer()  # A viewer has its own cursor.
    viewer.seek(start.event_id, start.time_ns)
    for step in replace(stepper, session=viewer).iter_steps(end.time_ns):
        if step.moment < end:
            yield Keyframe(step.moment, max(STEP_DURATION_S, get_hold_s(step)))


def _list_wait_frames(timeline: Timeline, before: Keyframe, after: Keyframe) -> list[Keyframe]:
    wait_ns = after.moment.time_ns - before.moment.time_ns
    if wait_ns <= SECOND:
        return []
    part_count = WAIT_FRAMES + 1  # The frames divide the wait into equal parts.
    times_ns = (before.moment.time_ns + wait_ns * part // part_count for part in range(1, part_count))
    moments = (Moment(time_ns, timeline.position_at(time_ns)) for time_ns in times_ns)
    return [Keyframe(moment, TIME_LAPSE_DURATION_S, is_wait=True) for moment in moments]


def capture_keyframes_job(
    screen: ExportedScreen, keyframes: list[Keyframe], viewer: Session | None = None
) -> Job[list[Frame]]:
    """Capture a screenshot at each of several points in time, and then restore the cursor.

    This is a generator, so the work happens only while it is iterated.

    Args:
        screen: The screen that displays the session, whose cursor is moved.
        keyframes: The points in time, in the order of the frames.
        viewer: An excerpt of the session for the widgets to draw, or None for the whole session.

    Yields:
        The progress, from 0 to 1.

    Returns:
        One frame for each keyframe.
    """
    workspace = screen.workspace
    session = workspace.session
    origin = session.moment
    frames = list[Frame]()

    def show(moment: Moment, drawn: Session, *, is_wait: bool = False) -> None:
        workspace.playback.pose(moment, is_wait=is_wait)
        screen.redraw_for_export(sum(frame.duration_s for frame in frames))
        if drawn is not session and (context := screen.render_context) is not None:
            drawn.seek_exactly(session.moment)
            screen.render_context = msgspec.structs.replace(context, session=drawn, only_stage_changed=False)
        # Some widgets would invalidate their rows only after this job has yielded.
        workspace.screen.query("*").refresh()

    viewer = viewer or session
    # The Timeline view would otherwise be incomplete in the first frames.
    while not viewer.history.update(viewer.now_ns, EVENTS_PER_CHUNK):
        yield 0.0
    try:
        for keyframe in keyframes:
            yield len(frames) / len(keyframes)
            show(keyframe.moment, viewer, is_wait=keyframe.is_wait)
            frames.append(Frame(capture_screen(workspace.screen), keyframe.duration_s))
    finally:
        show(origin, session)
    return frames
