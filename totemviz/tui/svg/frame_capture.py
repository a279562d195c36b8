"""Captures the frames of an SVG image from a running app."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from rich.segment import Segment
from textual.screen import Screen

from totemviz.debugger.step_sizes import StepSize
from totemviz.session.jobs import EVENTS_PER_CHUNK, Job, run_job
from totemviz.session.session import Session
from totemviz.trace.timeline import Timeline
from totemviz.tui.svg.renderer import Frame
from totemviz.units import SECOND

MAX_FRAMES = 48
MAX_STEPPED_NS = SECOND
STEP_DURATION_S, TIME_LAPSE_DURATION_S, FINAL_DURATION_S = 1.2, 0.4, 4.0
"""How long an animation shows a step, a frame of a time lapse, and its last frame."""


class Moment(NamedTuple):
    """A cursor position and a time, and how long an animation shows them."""

    position: int
    time_ns: int
    duration_s: float


def capture_screen(screen: Screen[Any]) -> list[list[Segment]]:
    """Return the rows of a screen. Below a dialog, they include the screen that shows through its backdrop."""
    # Textual's only public way to get the cells of a screen is its own SVG export, which uses the same private calls.
    app = screen.app
    behind = app._background_screens if screen is app.screen else []
    update = screen._compositor.render_update(full=True, screen_stack=behind)
    rows = app.console.render_lines(update or "", app.console.options.update_dimensions(*screen.size), pad=False)
    return [list(Segment.simplify(Segment.filter_control(row))) for row in rows]


def choose_moments(timeline: Timeline, events: range, max_frames: int = MAX_FRAMES) -> list[Moment]:
    """Return the moments that an animation of a range of events shows, which must not be empty.

    A short range is shown step by step. If that would take more than `max_frames`, it becomes a time lapse.
    """
    moments = (
        _list_steps(timeline, events, StepSize.STAGE, max_frames)
        or _list_steps(timeline, events, StepSize.ACTIVITY, max_frames)
        or _list_even_times(timeline, events, max_frames)
    )
    return [*moments, Moment(events[-1], timeline[events[-1]].time_ns, FINAL_DURATION_S)][len(events) == 1 :]


def _list_steps(timeline: Timeline, events: range, size: StepSize, max_frames: int) -> list[Moment]:
    """Return the start of the range and each step before its end, or nothing if there are too many steps."""
    session, moments = Session(timeline), list[Moment]()
    session.cursor.move_to(events.start)
    while len(moments) < max_frames - 1:
        moments.append(Moment(session.cursor.position, session.cursor_time_ns, STEP_DURATION_S))
        if not run_job(session.step_job(size)) or session.cursor.position >= events[-1]:
            # Activity steps would skip a long wait, and with it the timers that run out during that wait.
            is_long = timeline[events[-1]].time_ns - moments[0].time_ns > MAX_STEPPED_NS
            return [] if size is StepSize.ACTIVITY and is_long else moments
    return []


def _list_even_times(timeline: Timeline, events: range, max_frames: int) -> list[Moment]:
    start_ns, end_ns = timeline[events.start].time_ns, timeline[events[-1]].time_ns
    times_ns = (start_ns + (end_ns - start_ns) * index // (max_frames - 1) for index in range(1, max_frames - 1))
    later = (Moment(timeline.position_at(time_ns), time_ns, TIME_LAPSE_DURATION_S) for time_ns in times_ns)
    return [Moment(events.start, start_ns, STEP_DURATION_S), *later]


def record_moments_job(
    screen: Screen[Any], session: Session, moments: list[Moment], redraw: Callable[[], None]
) -> Job[list[Frame]]:
    """Return a job that captures a screen at each moment, and then puts the cursor back.

    `redraw` must update the widgets of the screen immediately.
    """
    origin, frames = (session.cursor.position, session.cursor_time_ns), list[Frame]()

    def show(position: int, time_ns: int) -> None:
        session.seek(position, time_ns)
        redraw()
        screen.query("*").refresh()  # Some widgets would invalidate their rows only after this job has yielded.

    # The timeline and the history strip would otherwise be incomplete in the first frames.
    while not session.history.update(session.now_ns, EVENTS_PER_CHUNK):
        yield 0.0
    try:
        for moment in moments:
            yield len(frames) / len(moments)
            show(moment.position, moment.time_ns)
            frames.append(Frame(capture_screen(screen), moment.duration_s))
    finally:
        show(*origin)
    return frames
