"""Captures the frames of an SVG image from a running app."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from rich.segment import Segment
from textual.screen import Screen

from totemviz.events.timeline import Timeline
from totemviz.model.debugger.step_sizes import StepSize
from totemviz.session.jobs import EVENTS_PER_CHUNK, Job, run_job
from totemviz.session.session import Session
from totemviz.tui.terminal.textual_internals import render_screen
from totemviz.units import SECOND
from totemviz.views.svg.renderer import Frame

MAX_FRAMES = 48
MAX_STEPPED_NS = SECOND

# How long an animation shows a step, a frame of a time lapse, and its last frame.
STEP_DURATION_S = 1.2
TIME_LAPSE_DURATION_S = 0.4
FINAL_DURATION_S = 4.0


class Keyframe(NamedTuple):
    """A point in a timeline that becomes one frame of an animation.

    Attributes:
        position: The ID of the event at the cursor.
        time_ns: The virtual time, which can be later than that event.
        duration_s: How long the animation shows the frame, in real seconds.
    """

    position: int
    time_ns: int
    duration_s: float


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


def choose_keyframes(timeline: Timeline, events: range, max_frames: int = MAX_FRAMES) -> list[Keyframe]:
    """Return the points in a timeline that become the frames of an animation.

    The animation goes step by step if the range covers at most `MAX_STEPPED_NS` and its steps fit. Otherwise, it is a
    time lapse with evenly spaced frames.

    Args:
        timeline: The timeline to animate.
        events: The IDs of the events to cover. The range must not be empty.
        max_frames: The maximum number of frames, which must be at least 2.
    """
    keyframes = (
        _list_steps(timeline, events, StepSize.STAGE, max_frames)
        or _list_steps(timeline, events, StepSize.ACTIVITY, max_frames)
        or _list_even_times(timeline, events, max_frames)
    )
    return [*keyframes, Keyframe(events[-1], timeline[events[-1]].time_ns, FINAL_DURATION_S)][len(events) == 1 :]


def _list_steps(timeline: Timeline, events: range, size: StepSize, max_frames: int) -> list[Keyframe]:
    """Return the start of the range and each step before its end, or nothing if there are too many steps."""
    session = Session(timeline)
    keyframes = list[Keyframe]()
    session.cursor.move_to(events.start)
    while len(keyframes) < max_frames - 1:
        keyframes.append(Keyframe(session.cursor.position, session.cursor_time_ns, STEP_DURATION_S))
        if not run_job(session.step_job(size)) or session.cursor.position >= events[-1]:
            # Steps can skip a long wait, and with it the timers that run out during that wait.
            is_long = timeline[events[-1]].time_ns - keyframes[0].time_ns > MAX_STEPPED_NS
            return [] if is_long else keyframes
    return []


def _list_even_times(timeline: Timeline, events: range, max_frames: int) -> list[Keyframe]:
    start_ns = timeline[events.start].time_ns
    end_ns = timeline[events[-1]].time_ns
    times_ns = (start_ns + (end_ns - start_ns) * index // (max_frames - 1) for index in range(1, max_frames - 1))
    later = (Keyframe(timeline.position_at(time_ns), time_ns, TIME_LAPSE_DURATION_S) for time_ns in times_ns)
    return [Keyframe(events.start, start_ns, STEP_DURATION_S), *later]


def capture_keyframes_job(
    screen: Screen[Any], session: Session, keyframes: list[Keyframe], redraw: Callable[[], None]
) -> Job[list[Frame]]:
    """Capture a screenshot at each of several points in time, and then restore the cursor.

    This is a generator, so the work happens only while it is iterated.

    Args:
        screen: The screen that displays the session.
        session: The session whose cursor is moved.
        keyframes: The points in time, in the order of the frames.
        redraw: Updates the widgets of the screen immediately.

    Yields:
        The progress, from 0 to 1.

    Returns:
        One frame for each keyframe.
    """
    origin = (session.cursor.position, session.cursor_time_ns)
    frames = list[Frame]()

    def show(position: int, time_ns: int) -> None:
        session.seek(position, time_ns)
        redraw()
        screen.query("*").refresh()  # Some widgets would invalidate their rows only after this job has yielded.

    # The Timeline view would otherwise be incomplete in the first frames.
    while not session.history.update(session.now_ns, EVENTS_PER_CHUNK):
        yield 0.0
    try:
        for keyframe in keyframes:
            yield len(frames) / len(keyframes)
            show(keyframe.position, keyframe.time_ns)
            frames.append(Frame(capture_screen(screen), keyframe.duration_s))
    finally:
        show(*origin)
    return frames
