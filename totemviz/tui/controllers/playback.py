"""The controller for moving through time: stepping, seeking, playing, and breakpoints."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from textual.timer import Timer

from totemviz.debugger.cursor import StepUnit
from totemviz.narration.formatting import format_thousands
from totemviz.session.jobs import Job
from totemviz.session.session import Session
from totemviz.tui.controllers.playback_clock import FRAME_BUDGET_S, FRAMES_PER_SECOND, PlaybackClock
from totemviz.tui.render.glyphs import replace_node_ids
from totemviz.tui.screens import dialogs as ask
from totemviz.tui.screens.dialogs import (
    ADVANCE_LABELS,
    REPLAY_LABELS,
    RESTORE_LABELS,
    JobRunner,
    MenuDialog,
    ProgressDialog,
    PromptDialog,
)
from totemviz.tui.tabs import TABS
from totemviz.tui.tabs.events import compile_event_filter
from totemviz.tui.widgets.scrubber import Scrubber
from totemviz.units import MS, TIME_OF_DAY_PATTERN, Duration, parse_time_of_day

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

STEP_NAMES = {
    StepUnit.HOP: "token hop",
    StepUnit.MEMBERSHIP: "new ring",
    StepUnit.STAGE: "stage of a token visit",
    StepUnit.DELIVERED: "message delivered everywhere",
    StepUnit.EVENTFUL: "end of the idle rounds",
}
TIME_STEP_NS = 100 * MS
MAX_EVENTS_PER_PLAY = 2_000_000
"""Playback pauses after this many new events, which take about half a gigabyte of memory."""

NEW_BREAKPOINT = "new"
BOOTING_NOTICE = "The cluster comes up …"
BOOT_BUDGET_S, BOOT_PAUSE_S = 0.12, 0.005


class PlaybackController:
    """The controller that moves the cursor, and starts and pauses playback.

    Attributes:
        clock: The playback clock.
        boot_job: The job that is booting the cluster on screen, or None.
        now_ns: The displayed virtual time.
        suppress_highlights: Whether the last move was a jump, so that changes aren't highlighted.
    """

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self.clock = PlaybackClock(time.monotonic, app.settings.speed)
        self._frame_timer: Timer | None = None
        self._event_count_at_start = 0
        self.boot_job: Iterator[int] | None = None
        self.now_ns = 0
        self.suppress_highlights = True
        self.picked_event_id = -1
        """The event that the user explicitly jumped to, or -1.

        The why tab explains this event instead of the latest notable one.
        """

    def refresh_after_move(self, suppress_highlights: bool = False, notice: str = "") -> None:
        """Update the displayed time and the notice after the cursor has moved, and redraw."""
        self.now_ns = self.app.session.cursor_time_ns
        self.suppress_highlights = suppress_highlights
        self.app.notice = notice
        self.app.refresh_panels()

    def get_pause_notice(self) -> str:
        """Return the reason why a lesson, demo, or breakpoint paused playback, or "" if none did."""
        if self.app.active_lesson is not None and (notice := self.app.lesson.get_pause_notice()) is not None:
            return notice
        if self.app.demo is not None and (notice := self.app.demo.get_pause_notice()):
            return notice
        pause_reason = self.app.session.pause_reason
        return f"Held: {pause_reason.text}." if pause_reason is not None else ""

    # Booting

    def continue_boot(self) -> None:
        """Run one time slice of `boot_job`, redraw, and schedule the next slice.

        Stepping, playing, or an intervention cancels the job.
        """
        if self.boot_job is None or not self.app.is_running:  # The job was canceled, or the app is exiting.
            return
        # Use CPU time, because more frames would only slow down a busy computer.
        until_s = time.process_time() + BOOT_BUDGET_S
        for _ in self.boot_job:
            if time.process_time() >= until_s:
                self.app.session.seek_to_simulated_end()
                self.refresh_after_move(suppress_highlights=True, notice=BOOTING_NOTICE)
                self.app.set_timer(BOOT_PAUSE_S, self.continue_boot)
                return
        self.boot_job = None
        self.refresh_after_move(suppress_highlights=True, notice=self.get_pause_notice())

    def restore_saved_session(self, job: Job[None]) -> None:
        """Run the job that restores a saved session. If the session is inconsistent, exit the app."""

        def on_done(_: object) -> None:
            self.app.start_autosave(self.app.session)
            self.refresh_after_move(suppress_highlights=True, notice=self.get_pause_notice())
            if self.app.session.panel in TABS:
                self.app.layout.open(self.app.session.panel)

        def on_cancel() -> None:
            self.app.start_autosave(self.app.session)
            self._handle_cancel("Stopped: so far the saved run has come.")

        def on_error(error: Exception) -> None:
            self.app.load_error = error
            self.app.exit()

        self.run_job(job, on_done, RESTORE_LABELS, on_cancel, on_error)
        self.app.startup_dialog = self.app.screen

    # Growing sessions

    def poll_session(self, session: Session) -> None:
        """Keep reading the events of a growing session in the background, and play it if it is live."""

        def read_events() -> None:
            until_s = time.monotonic() + FRAME_BUDGET_S
            while session.grow() and time.monotonic() < until_s:
                pass
            if not session.is_growing:
                timer.stop()
                if self.app.session is session:
                    self.app.main_menu.show_report()
            if self.app.session is session and not self.clock.playing:
                self.app.refresh_panels()

        timer = self.app.set_interval(1 / FRAMES_PER_SECOND, read_events, name="grows")
        if session.is_live:
            self.toggle_play()

    # Long jobs

    def run_job(
        self,
        job: Job[Any],
        on_done: Callable[[Any], None],
        labels: tuple[str, str] = REPLAY_LABELS,
        on_cancel: Callable[[], None] | None = None,
        on_error: Callable[[Exception], None] | None = None,
    ) -> None:
        """Run a job, and show a progress dialog if it doesn't finish quickly.

        Args:
            job: The job to run.
            on_done: Called with the result of the job.
            labels: The title and the cancel hint of the progress dialog.
            on_cancel: Called if the user presses Escape. By default, a notice is shown.
            on_error: Called with the exception if the job fails. By default, a notice is shown.
        """
        runner = JobRunner(job)

        def on_close(finished: bool | None) -> None:
            if runner.error is not None and on_error is not None:
                on_error(runner.error)
            elif runner.error is not None:
                nodes = self.app.session.cursor.state.nodes.values()
                self.app.show_notice(f"That cannot be done: {replace_node_ids(str(runner.error), nodes)}.")
            elif finished:
                on_done(runner.result)
            elif on_cancel is not None:
                on_cancel()
            else:
                self.app.show_notice("Given up: nothing is changed.")
            if finished and was_playing and not self.clock.playing:
                self.toggle_play()

        was_playing = self.clock.playing
        if runner.run_for(ask.PROGRESS_DELAY_S):
            was_playing = False
            on_close(True)
        else:
            self.pause()
            self.app.push_screen(ProgressDialog(runner, labels), on_close)

    def _run_forward_job(self, job: Job[bool], on_done: Callable[[bool], None]) -> None:
        """Run a job that advances the session. If the user cancels it, stay at the point that it reached."""
        self.run_job(job, on_done, ADVANCE_LABELS, partial(self._handle_cancel, "Stopped: so far the run has come."))

    def _handle_cancel(self, notice: str) -> None:
        self.app.session.seek_to_simulated_end()
        self.refresh_after_move(suppress_highlights=True, notice=notice)

    def _finish_seek(self, _has_more: bool = True) -> None:
        self.refresh_after_move(suppress_highlights=True, notice=self.get_pause_notice())

    # Stepping and seeking

    def step(self, unit: str) -> None:
        """Step forward by one `unit`, which is a `StepUnit` value such as "hop"."""
        self.pause()
        step = self._resolve_step_unit(unit)

        def on_done(has_moved: bool) -> None:
            self.refresh_after_move(
                notice=self.get_pause_notice() or ("" if has_moved else self._format_not_found(step))
            )

        self._run_forward_job(self.app.session.step_forward_job(step), on_done)

    def _resolve_step_unit(self, unit: str) -> StepUnit:
        """Convert `unit` to a `StepUnit`, using a token hop if smaller steps aren't visible in this layout."""
        step = StepUnit(unit)
        return StepUnit.HOP if step in (StepUnit.STAGE, StepUnit.EVENT) and self.app.layout.is_quiet else step

    def _format_not_found(self, step: StepUnit) -> str:
        if not self.app.session.can_intervene:
            return f"There is no further {STEP_NAMES.get(step, step.value)} in this recording."
        return f"No {STEP_NAMES.get(step, step.value)} in the next two minutes: change something with w or x."

    def step_back(self, unit: str) -> None:
        """Step backward by one `unit`, which is a `StepUnit` value such as "hop"."""
        self.pause()
        step = self._resolve_step_unit(unit)
        has_moved = self.app.session.step_back(step)
        self.refresh_after_move(notice="" if has_moved else f"There is no earlier {STEP_NAMES.get(step, step.value)}.")

    def step_time(self, direction: int) -> None:
        """Move forward (`direction` is 1) or backward (-1) by `TIME_STEP_NS`."""
        self._seek_by(direction * TIME_STEP_NS)

    def seek_to_time(self, time_ns: int) -> None:
        """Move to the last event at or before `time_ns`."""
        self.pause()
        self.app.session.cursor.seek_time(time_ns)
        self.refresh_after_move(suppress_highlights=True)

    def seek_to_anomaly(self, direction: int) -> None:
        """Move to the next (`direction` is 1) or previous (-1) fault or membership change on the time bar."""
        ticks, timeline = self.app.main_screen.query_one(Scrubber).ticks, self.app.session.timeline
        ticks.sync(timeline, len(timeline))
        candidates = [time_ns for time_ns in ticks.list_anomaly_times() if (time_ns - self.now_ns) * direction > 0]
        if candidates:
            self.seek_to_time(min(candidates) if direction > 0 else max(candidates))
        else:
            self.app.show_notice(f"No trouble is known {'after' if direction > 0 else 'before'} this moment.")

    def seek_to_start(self) -> None:
        self.seek_to_event(0)

    def seek_to_end(self) -> None:
        """Move to the last event. In a live session, also start following new events."""
        self.seek_to_event(len(self.app.session.timeline) - 1, picked=False)
        if self.app.session.is_live:
            self.toggle_play()

    def seek_to_event(self, event_id: int, *, picked: bool = True) -> None:
        """Move to an event without highlighting changes. If `picked` is true, the why tab explains it."""
        self.pause()
        self.picked_event_id = event_id if picked else -1
        self.app.session.cursor.move_to(event_id)
        self.refresh_after_move(suppress_highlights=True)

    def prompt_for_target(self) -> None:
        hint = "12.3s · 00:51:38 · +2s · -500ms · #1204 · words to look for · -words: before here"
        self.app.push_screen(
            PromptDialog("where to?", hint, "", self.parse_target), lambda seek: seek() if seek is not None else None
        )

    def parse_target(self, target: str) -> Callable[[], None]:
        """Parse the input of the go-to prompt, and return a function that moves the cursor there.

        The target is a time (`12.3s` or `00:51:38`), an offset (`+2s`), an event number (`#1204`), or text to search
        for. A leading `-` searches backward.

        Raises:
            ValueError: The target is invalid, or no event matches it.
        """
        run = self.app.session.cursor.state.run
        if re.fullmatch(TIME_OF_DAY_PATTERN, target) and run is not None:
            return partial(
                self._seek_by, run.to_run_time_ns(parse_time_of_day(target)) - self.app.session.cursor_time_ns
            )
        if re.fullmatch(r"[+-]?\d.*", target):
            duration = target.lstrip("+-")
            duration_ns = int(Duration.parse(duration if duration[-1].isalpha() else f"{duration}s"))
            delta_ns = {"+": duration_ns, "-": -duration_ns}.get(
                target[0], duration_ns - self.app.session.cursor_time_ns
            )
            return partial(self._seek_by, delta_ns)
        if re.fullmatch(r"#\d+", target):
            last = len(self.app.session.timeline)
            if not 1 <= int(target[1:]) <= last:
                raise ValueError(f"there is no event {target}; the last one is #{last}")
            return partial(self.seek_to_event, int(target[1:]) - 1)
        backward, query = target.startswith("-"), target.removeprefix("-").strip()
        if (matches := compile_event_filter(query, self.app.session.cursor.state)) is None:
            raise ValueError("type a time, an event number after #, or words")
        if (event_id := self.app.session.cursor.find_event(matches, backward=backward)) is None:
            direction, opposite_query = ("before", query) if backward else ("after", f"-{query}")
            raise ValueError(f"no event {direction} this one has “{query}”; {opposite_query} looks the other way")
        return partial(self.seek_to_event, event_id)

    def _seek_by(self, delta_ns: int) -> None:
        """Move forward by `delta_ns` of virtual time, or backward if it is negative."""
        self.pause()
        if delta_ns >= 0:
            self._run_forward_job(self.app.session.advance_job(delta_ns), self._finish_seek)
        else:
            self.app.session.rewind(-delta_ns)
            self._finish_seek()

    # Playing

    def toggle_play(self, backward: bool = False) -> None:
        """Start playback, or pause it if it is already running."""
        self.boot_job = None
        if self.clock.playing:
            self.pause()
            self.app.refresh_panels()
            return
        if not backward:
            self.app.session.start_following()
        if (
            not (backward or self.app.session.can_intervene or self.app.session.is_following)
            and self.app.session.cursor.at_end
        ):
            self.app.show_notice("This is the end of the recording; home goes back to its begin.")
            return
        self.app.notice = ""
        self.clock.start(max(self.now_ns, self.app.session.cursor_time_ns), backward=backward)
        self._event_count_at_start = len(self.app.session.timeline)
        self._frame_timer = self.app.set_interval(1 / FRAMES_PER_SECOND, self._play_frame, name="frames")
        self.app.refresh_panels()

    def pause(self) -> None:
        """Stop playback, booting, and the following of a live session."""
        self.boot_job = None
        self.clock.stop()
        self.app.session.is_following = False
        if self._frame_timer is not None:
            self._frame_timer.stop()
            self._frame_timer = None

    def _play_frame(self) -> None:
        if not self.clock.playing:
            return
        if (
            self.app.screen is not self.app.main_screen and not self.app.session.is_following
        ):  # Don't advance while a dialog covers the screen.
            self.clock.start(self.clock.time_ns, backward=self.clock.backward)
            return
        has_more = self.clock.advance_frame(self.app.session)
        self.now_ns = self.clock.time_ns
        self.suppress_highlights = True
        if not has_more:
            self.pause()
            self.now_ns = self.app.session.cursor_time_ns
            self.app.notice = self.get_pause_notice()
        elif (
            self.app.session.can_intervene
            and len(self.app.session.timeline) - self._event_count_at_start > MAX_EVENTS_PER_PLAY
        ):
            self.pause()
            self.app.notice = (
                f"Held: {format_thousands(MAX_EVENTS_PER_PLAY)} more events are in memory now. Space goes on."
            )
        self.app.refresh_panels()

    def change_speed(self, steps: int) -> None:
        self.clock.change_speed(steps)
        self.app.show_notice(f"{self.clock.speed:g}×: that many virtual seconds pass in a second while it runs.")

    # Breakpoints

    def show_breakpoints(self) -> None:
        options = [*((text, text) for text in self.app.session.breakpoints), (NEW_BREAKPOINT, "new …")]
        self.app.show_menu(
            MenuDialog("stops: what holds the run", options, {"enter": "new", "d": "forget", "n": "new"}),
            self._handle_breakpoint_choice,
        )

    def _handle_breakpoint_choice(self, key: str, selection: str) -> None:
        if key == "d" and selection != NEW_BREAKPOINT:
            del self.app.session.breakpoints[selection]
            self.show_breakpoints()
            return
        hint = 'membership_installed · log("failed") · node(B).state == GATHER · token.age > 2s · fsync(3) > 500ms'
        dialog = PromptDialog("stop where this becomes true", hint, "", self.app.session.add_breakpoint)
        self.app.push_screen(dialog, lambda _: self.show_breakpoints())
