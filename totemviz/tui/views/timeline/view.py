"""The Textual widget of the Timeline view and of the history strip."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping

from textual import events, work
from textual.geometry import Offset
from textual.reactive import var

from totemviz.analysis.causal_chain import build_causal_chain, describe_omitted_cards, describe_wait, narrate_chain
from totemviz.analysis.counterfactuals import ActionEffect, Topic, find_topic
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import StepRole
from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_guest
from totemviz.session.reruns import list_actions_to_test, rerun_without_each_job
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.trace.events import GuestStopped
from totemviz.tui.delayed_call import call_after_delay
from totemviz.tui.drawing.canvas import Canvas, Hotspot
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.screens.dialogs import JobRunner
from totemviz.tui.views.timeline.scene import DisplayedRun, EventExplanation, TimedTextLine, TimelineScene
from totemviz.tui.views.timeline.scene_renderer import RenderedTimeline, draw_timeline, measure_axis_width
from totemviz.tui.views.timeline.step_times import lacks_timestamp
from totemviz.tui.views.timeline.viewport import Viewport
from totemviz.tui.widgets.canvas_widget import CanvasWidget, Navigable
from totemviz.tui.widgets.messages import CommandRequested, SeekToEvent, SeekToTime

EVENTS_PER_FRAME = 40_000
"""The number of events that one frame indexes. A large recording appears from left to right, and keys keep working."""

INDEXING_DELAY_S = 0.05
MAX_EXPLANATION_STEPS = 4_000
"""The number of causes that an explanation follows, which takes about 20 ms."""

RERUN_SLICE_S = 0.005
"""How long a rerun works before it lets the app handle other messages. One key press takes many messages."""

PROGRESS_STEP = 0.1

WHEEL_ZOOM_FACTOR = 1.5
WHEEL_SCROLL_COLUMNS = 8


class TimelineView(CanvasWidget, Navigable):
    """The widget of the Timeline view, which shows an incident's steps, the components' states, and plots over time.

    The widget posts `SeekToEvent` and `SeekToTime` to move the cursor.

    Args:
        compact: Whether to omit the title and the text, as in the small timeline below the Cluster view.
        explains: Whether to show only the causes of the event at the cursor, with their detailed steps.
        id: The Textual ID of the widget.

    Attributes:
        comparison: A second run to show below that of the session on the same axis, or None.
        note: The (text, virtual time in ns, event ID or -1) of the fault in the session's recording, or None.
    """

    DEFAULT_CSS = """
    TimelineView {
        width: 1fr;
        height: 1fr;
    }
    """

    comparison: var[DisplayedRun | None] = var(None, init=False)
    note: var[tuple[str, int, int] | None] = var(None, init=False)

    def __init__(self, *, compact: bool = False, explains: bool = False, id: str | None = None) -> None:
        super().__init__(id=id)
        self._is_compact, self._explains = compact, explains
        self._viewport = Viewport()
        self._scene: TimelineScene | None = None
        self._picture: RenderedTimeline | None = None
        self._explanation: EventExplanation | None = None
        self._explained_id = -1
        self._topic: Topic | None = None
        self._scrolled_rows = 0

    # Drawing

    @property
    def picture(self) -> RenderedTimeline | None:
        """The picture on the screen, or None if there is nothing to show."""
        canvas = self.canvas
        return self._picture if self._picture is not None and self._picture.canvas is canvas else None

    @property
    def scene(self) -> TimelineScene | None:
        """What the picture on the screen shows, or None if there is no picture."""
        return None if self.picture is None else self._scene

    def fit(self) -> None:
        """Undo any zooming and scrolling, and redraw. A view that shows causes switches to the event at the cursor."""
        self._viewport.reset()
        self._explanation, self._scrolled_rows = None, 0
        self.request_redraw()

    def watch_comparison(self) -> None:
        self.request_redraw()

    def watch_note(self) -> None:
        self.request_redraw()

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        if not len(context.timeline):
            self._scene = None
            return Canvas(width, height)
        scene = self._build_scene(context)
        if self._scene is None or [run.history for run in scene.runs] != [run.history for run in self._scene.runs]:
            self._viewport.reset()
        axis = self._viewport.choose_axis(scene, measure_axis_width(scene, width), is_playing=context.playing)
        self._scene, self._picture = scene, draw_timeline(scene, width, height, flat=self.palette.flat, axis=axis)
        self._scrolled_rows = min(
            max(self._scrolled_rows, self._picture.scroll_range[0]), self._picture.scroll_range[-1]
        )
        return self._picture.canvas

    def _build_scene(self, context: RenderContext) -> TimelineScene:
        session = context.session
        history = session.history
        is_complete = history.update(max(session.now_ns, context.now_ns), EVENTS_PER_FRAME)
        if not is_complete:
            call_after_delay(self, INDEXING_DELAY_S, self._continue_indexing)
        note, note_ns, note_event_id = self.note or ("", 0, -1)
        own_run = DisplayedRun(history, note=note, note_ns=note_ns, note_event_id=note_event_id)
        runs = (own_run, *filter(None, [self.comparison]))
        scenario = session.branch.scenario if session.branch is not None and not context.in_lesson else None
        can_explain = self._explains and is_complete and not context.playing and context.position >= 0
        return TimelineScene(
            runs,
            context.now_ns,
            context.position,
            can_grow=session.can_intervene,
            planned_end_ns=int(scenario.stop_after) if scenario is not None and scenario.interventions else 0,
            is_compact=self._is_compact,
            explanation=self._explain(context, history) if can_explain else None,
            scroll=self._scrolled_rows,
            in_lesson=context.in_lesson,
            is_behind=not (is_complete or context.playing),
        )

    def _continue_indexing(self) -> None:
        if self.render_context is not None and not self.render_context.playing:
            self._viewport.reset()
        self.request_redraw()

    def _explain(self, context: RenderContext, history: History) -> EventExplanation:
        """Return the explanation of the event at the cursor. It stays while the user moves through its steps."""
        known = self._explanation
        is_same_run = self._scene is not None and self._scene.runs[0].history is history
        if known is not None and is_same_run and context.position in self._list_stops(known):
            return known
        event_id = find_event_to_explain(history, context.state, context.picked_event_id)
        session, topic = context.session, find_topic(history, event_id, context.state, context.now_ns)
        if known is not None and is_same_run and (self._explained_id, self._topic) == (event_id, topic):
            return known
        self.workers.cancel_node(self)
        notes = describe_wait(topic, context.state)
        self._explanation = _build_explanation(session, event_id, {}, notes)
        self._explained_id, self._topic, self._scrolled_rows = event_id, topic, 0
        self._viewport.reset()
        if isinstance(session, Simulation) and topic and (actions := list_actions_to_test(session, topic, event_id)):
            self._explanation = self._explanation._replace(rerun_progress=0)
            self._rerun(session, JobRunner(rerun_without_each_job(session, topic, event_id, actions)), notes)
        return self._explanation

    @work
    async def _rerun(self, session: Simulation, runner: JobRunner, notes: list[str]) -> None:
        """Run the reruns between frames, and add their results to the explanation unless the user has moved on."""
        history, is_done = session.history, False
        while not is_done:
            is_done = runner.run_for(RERUN_SLICE_S)
            is_paused = self.render_context is not None and not self.render_context.playing
            if self._explanation is None or session.history is not history or not (is_paused and self.size):
                self._explanation = None
                return
            if is_done:
                self._explanation = _build_explanation(session, self._explained_id, runner.result or {}, notes)
                self._viewport.reset()
                self.request_redraw()
            elif runner.progress >= (self._explanation.rerun_progress or 0) + PROGRESS_STEP:
                self._explanation = self._explanation._replace(rerun_progress=runner.progress)
                self.request_redraw()
            await asyncio.sleep(0)

    @staticmethod
    def _list_stops(explanation: EventExplanation) -> list[int]:
        """Return the IDs of the events that an explanation shows, in order."""
        event_ids = {line.event_id for line in explanation.lines} | {one.event_id for one in explanation.steps}
        return sorted(event_ids - {-1})

    # Keys

    def move(self, rows: int) -> None:
        """Ask the screen to move the cursor to the next step of an incident, or to the previous one if `rows` < 0.

        Only the sign of `rows` matters. While the view explains an event, the cursor moves along its chain of causes.
        If there is no further step, nothing happens.
        """
        if self.picture is None or (scene := self._scene) is None or (context := self.render_context) is None:
            return
        # On a slow connection, keys arrive faster than frames are drawn, so the scene's cursor can be out of date.
        cursor_ns, position = context.session.cursor_time_ns, context.session.cursor.position
        if scene.explanation is not None:
            stops = self._list_stops(scene.explanation)[:: 1 if rows > 0 else -1]
            if (event_id := next((stop for stop in stops if (stop - position) * rows > 0), None)) is not None:
                self._scrolled_rows = 0
                self.post_message(SeekToEvent(event_id))
        elif (stop := scene.find_next_stop(cursor_ns, position, backward=rows < 0)) is not None:
            self._seek(*stop)

    def move_page(self, pages: int) -> None:
        """Scroll down through the rows that don't fit, or up if `pages` is negative.

        If all rows fit, scroll the time axis instead, by half its width per page. Positive values go to the future.
        """
        if (picture := self.picture) is None or self._scene is None:
            return
        if len(picture.scroll_range) > 1:
            self._scroll_rows(pages * max(1, self.size.height // 4))
        else:
            self._scroll_axis(pages * picture.axis.width // 2)

    def activate(self) -> None:
        """Show the moment at the cursor in the Cluster view."""
        self.post_message(CommandRequested("view.cluster"))

    def zoom(self) -> str:
        """Switch to the next zoom level, and return a notice that names it.

        The levels are two magnifications, the whole run, and then the incident again.
        """
        if self.picture is None or self._scene is None:
            return ""
        period = self._viewport.cycle_zoom(self._scene)
        self.request_redraw()
        return f"Showing {period}."

    def _seek(self, time_ns: int, event_id: int = -1) -> None:
        """Ask to move the cursor to an event if it happened at the given time, or else to that time."""
        if self._scene is None:
            return
        history = self._scene.runs[0].history
        if event_id >= 0 and history.timeline[event_id].time_ns == time_ns:
            self.post_message(SeekToEvent(event_id))
        else:
            self.post_message(SeekToTime(min(max(0, time_ns), history.end_ns)))

    def _scroll_rows(self, rows: int) -> None:
        self._scrolled_rows += rows
        self.request_redraw()

    def _scroll_axis(self, columns: int) -> None:
        if self._scene is not None:
            self._viewport.scroll(columns, self._scene)
            self.request_redraw()

    # The mouse

    def _find_time_ns(self, offset: Offset) -> int | None:
        """Return the time under the pointer, or None if the pointer is to the left of the axis."""
        if self._picture is None or offset.x < self._picture.left:
            return None
        return self._picture.axis.to_time_ns(offset.x - self._picture.left + 0.5)

    def on_mouse_down(self, event: events.MouseDown) -> None:
        target = next((hotspot for hotspot in self.find_hotspots(event) if hotspot.tooltip), None)
        if target is not None and target.time_ns is not None:
            self._seek(target.time_ns, target.event_id)
        elif (time_ns := self._find_time_ns(event.offset)) is not None:
            self._seek(time_ns)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if event.button and event.delta_x and (time_ns := self._find_time_ns(event.offset)) is not None:
            self._seek(time_ns)

    def handle_click(self, hotspot: Hotspot, event: events.Click) -> bool:
        """Ignore the click, because the cursor has already moved when the button was pressed."""
        return True

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        self._turn_wheel(event, -1)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        self._turn_wheel(event, 1)

    def on_mouse_scroll_left(self) -> None:
        self._scroll_axis(-WHEEL_SCROLL_COLUMNS)

    def on_mouse_scroll_right(self) -> None:
        self._scroll_axis(WHEEL_SCROLL_COLUMNS)

    def _turn_wheel(self, event: events.MouseEvent, direction: int) -> None:
        """Zoom around the pointer. With Shift, scroll the axis, and over the names of the lanes, scroll the lanes."""
        event.stop()
        time_ns = self._find_time_ns(event.offset)
        if event.shift:
            self._scroll_axis(direction * WHEEL_SCROLL_COLUMNS)
        elif time_ns is None:
            self._scroll_rows(direction)
        else:
            self._viewport.zoom(WHEEL_ZOOM_FACTOR**-direction, time_ns)
            self.request_redraw()


def _build_explanation(
    session: Session, event_id: int, effects: Mapping[int, ActionEffect], notes: Iterable[str] = ()
) -> EventExplanation:
    """Return the cards and the text that explain an event, given any rerun results by action ID and final notes."""
    history, timeline = session.history, session.timeline
    chain = build_causal_chain(history.graph, event_id, MAX_EXPLANATION_STEPS)
    cause_ids = history.find_cause_ids(event_id)
    needed = [action_id for action_id, effect in effects.items() if effect.matters]
    steps = history.explain(event_id, describe_event(timeline[event_id], session.cursor.state, timeline))
    asides = describe_omitted_cards(chain, history, session.cursor.state)
    undated = {step.event.id for step in chain.steps if lacks_timestamp(history, step.event.id, step.event.time_ns)}
    lines = [
        TimedTextLine(text)
        if event is None
        else TimedTextLine(
            text,
            event.id,
            event.time_ns,
            is_needed=event.id in (*needed, chain.first.id),
            has_time=event.id not in undated,
        )
        for event, text in narrate_chain(chain, session.cursor, cause_ids, effects, asides, undated)
    ]
    lines += map(TimedTextLine, notes)
    if steps[-1].type.role is StepRole.ACTION:  # An action needs no other cause.
        return EventExplanation(steps, lines)
    # An action that only prolongs an outage must not seem to have stopped the guest.
    body = timeline[event_id].body
    guest = body.guest if isinstance(body, GuestStopped) and (needed or body.reason == "host") else ""
    topic = guest and f"{format_guest(guest)}'s downtime"
    narrated = (
        [line.event_id for line in lines if line.event_id >= 0] if history.data.is_simulation else [chain.first.id]
    )
    return EventExplanation(history.add_causes(steps, narrated), lines, topic=topic)
