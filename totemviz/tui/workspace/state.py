"""The state that all controllers share: the open session, the lesson, playback, and autosave."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, TypeVar

from textual.message import Message
from textual.screen import Screen
from textual.timer import Timer

from totemviz.model.narration.formatting import format_sentence
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.steps.layers import CASCADE_LAYERS, PICTURE_LAYERS, Layer, Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import Moment, Step
from totemviz.session.actions import AppliedActions, show_actions
from totemviz.session.jobs import Job
from totemviz.session.pacer import Pacer
from totemviz.session.pictures import choose_opening_picture, choose_picture_after_action
from totemviz.session.session import Session
from totemviz.session.simulation import WARM_UP_NS, Simulation
from totemviz.session.stepper import NO_LIMIT_NS, Arrival, Stepper
from totemviz.tui.commands.table import Keymap
from totemviz.tui.settings import Settings
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets import dialogs
from totemviz.tui.widgets.dialogs import JobRunner, ProgressDialog, TextDialog
from totemviz.tui.workspace.partial_capture import describe_partial_capture
from totemviz.tui.workspace.playback_clock import (
    FRAME_BUDGET_S,
    FRAMES_PER_SECOND,
    PRESS_BUDGET_S,
    Motion,
    PlaybackClock,
)
from totemviz.units import SECOND
from totemviz.views.drawing.host_model_labels import list_model_labels
from totemviz.views.names import Page

if TYPE_CHECKING:
    from totemviz.lessons.progress import ProgressStore
    from totemviz.lessons.runner import LessonRun
    from totemviz.session.autosave import Autosaver

T = TypeVar("T")

MAX_EVENTS_PER_PLAY = 2_000_000
"""Playback and "Go to" pause after this many new events, which take about half a gigabyte of memory."""

MAX_UNPLAYED_WAIT_NS = SECOND
"""A step that is at most this far away is shown immediately."""

MAX_UNPLAYED_DELAY_NS = SECOND // 10
"""The limit while the token is in flight. It is lower, so that the user sees a token delay."""

IDLE_NOTICE = "No experiment is running."
BOOTING_NOTICE = "The cluster is starting."
BOOT_BUDGET_S = 0.12
BOOT_PAUSE_S = 0.005

NOTICE_MARGIN = 4
"""The columns of the screen that a notice can't use."""


class Workspace:
    """The state that all controllers share: the open session, its lesson, playback, and autosave.

    Call `refresh` or `show_notice` after any change. The workspace then posts `Changed` to its screen.

    The constructor takes the screen that displays the workspace, the initial session, and the user's settings.

    Attributes:
        session: The session on the screen.
        lesson: The lesson that the session belongs to, or None.
        picture: Whether the Cluster view shows the ring or the cards, unless a lesson decides that.
        step_size: How far an arrow key moves.
        notice: A message to the user, which stays until the cursor moves.
        is_notice_optional: Whether the notice only suggests a key, so that a long headline can take its place.
        is_comparing: Whether the Timeline view has a second run to compare the session with.
        picked_event_id: The event that the user jumped to, which the Timeline view can explain, or -1.
        autosaver: The autosaver of the simulation. It is None for recordings and during lessons.
        has_autosaved: Whether any session has been autosaved since the app started.
        conclusion: The headline at the end of a dial's run, or "".
        return_to_dial: Shows the dial from which the session was opened. It is None for any other session.
        exit_message: The text to print in the terminal after the app exits.
    """

    class Changed(Message, bubble=False):
        """A message to the screen that the workspace has changed and must be redrawn."""

    class Opened(Message):
        """A message to the screen that the workspace has switched to another session."""

    @dataclass
    class PageRequested(Message):
        """A message that asks the screen to show the view or page `name`, which is a `Page` value or `details`."""

        name: str

    @dataclass
    class DialRequested(Message):
        """A message that asks the app to open the dial of a lesson's current step."""

        lesson: LessonRun

    def __init__(self, screen: Screen[Any], session: Session, settings: Settings) -> None:
        self._screen = screen
        self.settings = settings
        self.keymap = Keymap(settings.keys)
        self.session = session
        self.lesson: LessonRun | None = None
        self.clock = PlaybackClock(time.monotonic, settings.speed)
        self.notice = ""
        self.is_notice_optional = False
        self.is_comparing = False
        self.picked_event_id = -1
        self.autosaver: Autosaver | None = None
        self.has_autosaved = False
        self.conclusion = ""
        self.return_to_dial: Callable[[], None] | None = None
        self.exit_message = ""
        self._saved_progress: object = None
        self.picture = Picture.RING
        self.step_size = StepSize.STEP
        self._has_explained_capture = False
        self._queued_presses = 0
        self._lap_node = 0
        self._boot_job: Iterator[int] | None = None
        self._frame_timer: Timer | None = None
        self._event_count_at_start = 0

    @property
    def state(self) -> ClusterState:
        """The cluster state at the cursor."""
        return self.session.cursor.state

    @property
    def nodes(self) -> list[NodeSnapshot]:
        """All nodes at the cursor, sorted by node ID."""
        return [node for _, node in sorted(self.state.nodes.items())]

    @property
    def simulation(self) -> Simulation:
        """The session as a `Simulation`. Use this only if `session.can_intervene` is true."""
        assert isinstance(self.session, Simulation)
        return self.session

    @property
    def guiding_lesson(self) -> LessonRun | None:
        """The lesson that is guiding the user, or None if there is none or the user has left it to experiment."""
        return self.lesson if self.lesson is not None and not self.lesson.in_free_play else None

    @property
    def has_session(self) -> bool:
        """Whether anything has been opened yet."""
        return self.session.can_intervene or self.session.is_growing or len(self.session.timeline) > 0

    @property
    def is_booting(self) -> bool:
        """Whether a new simulation is still running through its startup, in slices between frames."""
        return self._boot_job is not None

    @property
    def suggested_model(self) -> str:
        """The host model to offer for comparison, `article` or `measured`, or "" to offer none.

        A simulation with a disk fault has one, except during a lesson or a comparison.
        """
        session = self.session
        if self.guiding_lesson or self.is_comparing or not (isinstance(session, Simulation) and session.has_disk_fault):
            return ""
        return "measured" if session.scenario.host_model == "article" else "article"

    @property
    def layers(self) -> frozenset[Layer]:
        """The layers that determine the steps. They come from the lesson, the Timeline view, or the picture."""
        if self.guiding_lesson is not None:
            return self.guiding_lesson.layers
        return CASCADE_LAYERS if self.session.panel in (Page.TIMELINE, Page.WHY) else PICTURE_LAYERS[self.picture]

    @property
    def stepper(self) -> Stepper:
        """A stepper for the current session and the visible layers."""
        return Stepper(self.session, self.layers, is_guided=self.guiding_lesson is not None)

    @property
    def step(self) -> Step | None:
        """The step that the cursor has stopped at, or None. A step that playback only passes over doesn't count."""
        if not self.clock.playing:
            return self.stepper.step
        step = self.clock.pacer.step if self.clock.pacer else None
        return step if step is not None and step.moment == self.session.moment else None

    @property
    def headline(self) -> str:
        """The sentence that replaces the narration, or "".

        While the cursor moves to a step, this is the previous step's headline. After a lesson's task or a dial's run,
        it describes the result.
        """
        if self.clock.pacer is not None and self.step is None:
            return self.clock.pacer.headline
        if self.guiding_lesson is not None:
            return self.guiding_lesson.headline
        return self._get_conclusion()

    def _get_conclusion(self) -> str:
        if not self.conclusion or self.session.cursor_time_ns != self.session.demo_end_ns:
            return ""
        is_original = self.simulation.branch.parent is None
        is_scripted = all(applied.intervention.scripted for applied in self.simulation.world.applied)
        return self.conclusion if is_original and is_scripted else ""

    @cached_property
    def progress(self) -> ProgressStore:
        """The user's progress in all lessons."""
        from totemviz.lessons.progress import ProgressStore  # noqa: PLC0415 - slow to import, and only for lessons

        return ProgressStore()

    # Opening and saving

    def open(self, session: Session, lesson: LessonRun | None = None, *, boot: bool = True) -> None:
        """Save the current work, close all dialogs, and show another session.

        Args:
            session: The session to show.
            lesson: The lesson that the session belongs to, or None. A session in a lesson isn't autosaved.
            boot: Whether a simulation that hasn't started runs until its cluster is up, while the user watches.
        """
        self.pause()
        self.save_all()
        while not self._screen.is_active:
            self._screen.app.pop_screen()
        self.session = session
        self.lesson = lesson
        self._saved_progress = lesson.progress_key if lesson is not None else None
        self.picked_event_id = -1
        self.picture = choose_opening_picture(session)
        self.step_size = StepSize.STEP
        self._has_explained_capture = False
        self.is_comparing = False
        self.conclusion = ""
        self.return_to_dial = None
        self.set_autosave(lesson is None)
        self.clock.set_speed(self.settings.speed)
        self._screen.post_message(self.Opened())
        self.show_notice(self.describe_pause())
        if session.is_growing:
            self._read_in_background(session)
        elif (
            boot and isinstance(session, Simulation) and session.world.now_ns < WARM_UP_NS and not session.world.applied
        ):
            self._boot_job = session.iter_warm_up()
            self._continue_boot(self._boot_job)

    def _continue_boot(self, job: Iterator[int]) -> None:
        """Run one time slice of the boot, and schedule the next slice. `pause` cancels the boot."""
        if job is not self._boot_job:
            return
        until_s = time.process_time() + BOOT_BUDGET_S  # On a busy computer, more frames would only slow the boot down.
        for _ in job:
            if time.process_time() >= until_s:
                self.session.seek_to_simulated_end()
                self.show_notice(BOOTING_NOTICE)
                call_after_delay(self._screen, BOOT_PAUSE_S, lambda: self._continue_boot(job))
                return
        self._boot_job = None
        self._show_start()

    def _show_start(self) -> None:
        session = self.session
        if session.is_demo_unfinished:
            self._return_to_first_step()
        pause = self.describe_pause()
        self.show_notice(pause or self.describe_demo_start(), is_optional=not pause)

    def _return_to_first_step(self) -> None:
        """If a fault has just toppled several dominoes at once, go back to the first one."""
        now_ns = self.session.cursor_time_ns
        links = self.session.cascade.iter_after(Moment(now_ns, -1))
        first = next(filter(self.stepper.focus.stops_at, links), None)
        if first is not None and first.moment.time_ns == now_ns:
            self.session.show(first)

    def _read_in_background(self, session: Session) -> None:
        """Keep reading a large file, and show its diagnosis at the end."""

        def read_events() -> None:
            until_s = time.monotonic() + FRAME_BUDGET_S
            while session.grow() and time.monotonic() < until_s:
                pass
            if not session.is_growing:
                timer.stop()
                if self.session is session:
                    self.picture = choose_opening_picture(session)
                    self.show_report(docked=session.panel == Page.TIMELINE)
            if self.session is session and not self.clock.playing:
                self.refresh()

        # A timer that isn't paused can tick before `set_interval` returns.
        timer = self._screen.set_interval(1 / FRAMES_PER_SECOND, read_events, pause=True)
        timer.resume()

    def start_demo(self, end_ns: int, start_ns: int | None = None) -> None:
        """Make the session a demo that ends at the virtual time `end_ns`, and show instructions for watching it.

        If `start_ns` is given, the session must be a new simulation, which first runs up to that virtual time.
        """
        self.session.demo_end_ns = end_ns
        if start_ns is None:
            self._show_start()
        else:
            self._boot_job = self.simulation.iter_run_until(start_ns)
            self._continue_boot(self._boot_job)

    def describe_demo_start(self) -> str:
        """Return the notice that says how to watch a demo, or "" if no demo lies ahead."""
        if not self.session.is_demo_unfinished:
            return ""
        step, play, back = map(self.keymap.describe, ("step.next", "play", "back"))
        if self.return_to_dial is not None:
            return f"Press {step} to step, {play} to run, or {back} to return to the dial."
        return f"Press {step} to step or {play} to run."

    def _offer_comparison(self, beginning: str = "", ending: str = ".") -> str:
        """Return a notice that offers `suggested_model`, or "" if there is none.

        The offer comes between `beginning` and `ending`. It explains the model as fully as one line allows, and
        leaves out `ending` if that makes room for a short explanation.
        """
        if not self.suggested_model:
            return ""
        offer = f"{beginning}Press {self.keymap.describe('compare.next')} to compare with the"
        long, short, name = list_model_labels(self.suggested_model)
        endings = long + ending, short + ending, f"{short}.", name + ending, f"{name}."
        notices = [f"{offer} {rest}" for rest in endings]
        return next((text for text in notices if len(text) <= self._screen.size.width - NOTICE_MARGIN), notices[-1])

    def set_autosave(self, enabled: bool) -> None:
        """Turn autosave on or off for the open session. Only a simulation can be autosaved.

        If autosave was already on, any unsaved changes are saved first.
        """
        self._save_session()
        self.autosaver = None
        if enabled and isinstance(self.session, Simulation):
            from totemviz.session.autosave import Autosaver  # noqa: PLC0415 - not needed for the first frame

            self.autosaver = Autosaver(self.session)

    def _save_session(self) -> None:
        if self.autosaver is not None:
            self.autosaver.save(at_exit=True)
            self.has_autosaved |= self.autosaver.has_file

    def save_progress(self) -> None:
        """Save the user's progress in the open lesson, and notify the user if that fails. Without one, do nothing."""
        if self.lesson is not None:
            self._saved_progress = self.lesson.progress_key
            self.progress.save(self.lesson)
            if self.progress.warning:
                self._screen.notify(self.progress.warning, severity="warning", timeout=15, markup=False)
                self.progress.warning = ""

    def save_all(self) -> None:
        """Save the user's work immediately, because the app might be about to exit."""
        self._save_session()
        self.save_progress()

    # Talking to the user

    def refresh(self) -> None:
        """Ask the screen to redraw. In a lesson, first check which tasks are now done, and save any new progress."""
        if self.lesson is not None:
            self.lesson.update()
            self.session = self.lesson.session
            is_waiting = self.lesson.is_paused and self.lesson.is_at_pause_point
            if is_waiting and not (self.session.can_intervene or self.clock.motion is Motion.REWINDING):
                self.pause()  # Unlike a simulation, a recording doesn't pause on its own.
            if self._saved_progress != self.lesson.progress_key:
                self.save_progress()
        self._screen.post_message(self.Changed())

    def show_notice(self, text: str, *, is_optional: bool = False) -> None:
        """Replace the one-line message to the user, or clear it if `text` is empty, and redraw the screen."""
        self.notice = text
        self.is_notice_optional = is_optional
        self.refresh()

    def show_error(self, error: Exception) -> None:
        """Show an exception's message as the notice."""
        self.show_notice(format_sentence(str(error)))

    def show_page(self, name: str) -> None:
        """Ask the screen to show a view or a page of the Details view. `name` is a `Page` value or `details`."""
        self._screen.post_message(self.PageRequested(name))

    def show_dial(self, lesson: LessonRun) -> None:
        """Ask the app to open the dial of a lesson's current step."""
        self._screen.post_message(self.DialRequested(lesson))

    def show_dialog(self, dialog: Screen[T | None], on_result: Callable[[T], object] | None = None) -> None:
        """Open a dialog. When it closes, call `on_result` with its result, unless that is None (canceled)."""

        def on_close(result: T | None) -> None:
            if result is not None and on_result is not None:
                on_result(result)

        self._screen.app.push_screen(dialog, on_close)

    def show_report(self, *, docked: bool = False) -> None:
        """Open a dialog with the `totemviz explain` report of the session. If the session has no report, do nothing.

        If `docked` is true, the dialog leaves the upper half of the screen visible.
        """
        if self.session.build_report is not None:
            from totemviz.tui.widgets.report_dialog import ReportDialog  # noqa: PLC0415 - only for recordings

            self.show_dialog(ReportDialog(self.session.build_report(), docked=docked))

    def copy_to_clipboard(self, text: str) -> None:
        self._screen.app.copy_to_clipboard(text)

    @property
    def text_width(self) -> int:
        """The maximum width of a line in a text dialog, in cells."""
        return TextDialog.get_text_width(self._screen.size.width)

    def describe_pause(self) -> str:
        """Return a notice that explains why a lesson or a breakpoint paused the session, or "" if none is needed."""
        reason = self.session.pause_reason
        if reason is None or (self.lesson is not None and self.lesson.is_paused):
            return ""
        if self.lesson is not None and self.lesson.awaited_intervention:
            return ""
        if self.lesson is not None and self.lesson.has_failed:
            return "The task can't be completed from here. Follow the advice marked ✗."
        paused = f"Paused: {reason.text.removesuffix('.')}."
        return self._offer_comparison(f"{paused} ") or paused

    def _describe_arrival(self, arrival: Arrival) -> str:
        """Return the notice for the position where a move ended, or "" if none is needed."""
        describe = self.keymap.describe
        if arrival not in (Arrival.IDLE, Arrival.END):
            return self.describe_pause() or self._explain_capture()
        end = f"This is the end of the {self._name_demo()}." if arrival is Arrival.END else IDLE_NOTICE
        if self.guiding_lesson is not None:
            return f"{end if arrival is Arrival.END else 'The steps end here.'} Follow the instruction marked ▸."
        if arrival is Arrival.IDLE:
            return f"{end} Press {describe('fault')} to inject a fault, or {describe('play')} to play."
        why = f"{describe('tab.why')} to see why it happened."
        advice = f"Press {describe('start')} to rewind." if self.session.demo_end_ns < 0 else f"Press {why}"
        return self._offer_comparison(f"{end} ", f", or {why}") or f"{end} {advice}"

    def _explain_capture(self) -> str:
        if self._has_explained_capture or self.guiding_lesson is not None or Layer.SLOTS not in self.layers:
            return ""
        notice = describe_partial_capture(self.state)
        self._has_explained_capture = bool(notice)
        return notice

    def _name_demo(self) -> str:
        if self.return_to_dial is not None:
            return "run"
        return "demo" if isinstance(self.session, Simulation) else "recording"

    # Long jobs

    def run_job(
        self,
        job: Job[T],
        on_done: Callable[[T], object],
        heading: str = "Replaying the simulation",
        *,
        on_cancel: Callable[[], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
    ) -> None:
        """Run a job, and show a progress dialog if it doesn't finish quickly.

        In that case, this method returns early, and the job continues between frames.

        Args:
            job: A generator that yields its progress, from 0 to 1, and returns its result.
            on_done: Called with the result of the job.
            heading: The title of the progress dialog.
            on_cancel: Called if the user cancels the job. By default, a notice is shown.
            on_error: Called with the exception if the job raises `OSError`, `RuntimeError`, or `ValueError`. By
                default, a notice is shown.
        """
        runner = JobRunner(job)

        def on_close(has_ended: bool | None) -> None:
            if runner.error is not None:
                (on_error or self.show_error)(runner.error)
            elif has_ended:
                on_done(runner.result)
            elif on_cancel is not None:
                on_cancel()
            else:
                self.show_notice("Canceled. Nothing has changed.")

        if runner.run_for(dialogs.PROGRESS_DELAY_S):
            on_close(True)
        else:
            self._screen.app.push_screen(ProgressDialog(heading, runner), on_close)

    # The picture

    def show_action(self, actions: AppliedActions, *, keeps_picture: bool = False) -> None:
        """Choose a picture for the user's action, and show the action's first step.

        With `keeps_picture`, the picture changes only if it can't show the result.
        """
        self.picture = choose_picture_after_action(self.state, self.picture, keeps_picture=keeps_picture)
        if self.guiding_lesson is not None:  # The task might be complete as soon as the action has taken effect.
            self.session.advance(actions.interventions[0].settle_ns)
            self.guiding_lesson.update()
        if self.guiding_lesson is None or not self.guiding_lesson.is_paused:
            show_actions(self.stepper, actions)
        if self.clock.motion is Motion.PLAYING:
            pacer = self._create_pacer()
            pacer.hold(self.stepper)
            self.clock.start(Motion.PLAYING, pacer)
        else:
            self.pause()

    def switch_picture(self) -> None:
        """Switch between the ring and the cards."""
        self.picture = Picture.CARDS if self.picture is Picture.RING else Picture.RING
        if self.clock.pacer is not None:
            self.clock.pacer = self._create_pacer()

    # Stepping and playback

    def step_forward(self) -> None:
        """Go to the next step. A long wait plays quickly, and another call skips the rest of it."""
        if self.clock.motion is Motion.SKIPPING:
            self._queued_presses += 1
            return
        if self.clock.motion is Motion.WAITING:
            self.clock.motion = Motion.SKIPPING
            limit_ns = NO_LIMIT_NS
        else:
            self.pause()
            self._start(Motion.WAITING)
            self._lap_node = self.stepper.visited_node
            is_delayed = self.state.experiment is not None and self.state.token.status == "flying"
            limit_ns = self.session.cursor_time_ns + (MAX_UNPLAYED_DELAY_NS if is_delayed else MAX_UNPLAYED_WAIT_NS)
        self._finish_frame(self.clock.run_within(self.sized_stepper.forward_job(limit_ns), PRESS_BUDGET_S))

    @property
    def sized_stepper(self) -> Stepper:
        """The stepper for the arrow keys, which uses the selected step size."""
        lacks_size = self.state.is_from_logs and self.step_size in (StepSize.HOP, StepSize.LAP)  # Logs have no token.
        return replace(self.stepper, size=StepSize.STEP if lacks_size else self.step_size, lap_node=self._lap_node)

    def play(self, *, backward: bool = False) -> None:
        """Start playback, forward or backward."""
        self.pause()
        self._start(Motion.REWINDING if backward else Motion.PLAYING)
        has_ended = not (backward or self.session.can_intervene) and self.stepper.is_at_outcome
        self._finish_frame(Arrival.END if has_ended else Arrival.LIMIT)

    def pose(self, moment: Moment, *, is_wait: bool) -> None:
        """Move the cursor to a moment for a screenshot. If `is_wait` is true, show playback as waiting for a step."""
        if not is_wait:
            self.pause()
        elif not self.clock.playing:
            self._start(Motion.WAITING)
        self.session.seek(moment.event_id, moment.time_ns)
        if step := self.step:
            self.session.show(step)

    def _start(self, motion: Motion) -> None:
        self.clock.start(motion, None if motion is Motion.REWINDING else self._create_pacer())
        self._event_count_at_start = len(self.session.timeline)
        self.is_notice_optional = True
        self.notice = ""

    def _create_pacer(self) -> Pacer:
        run = self.guiding_lesson
        return Pacer(self.stepper) if run is None else run.create_pacer()

    def pause(self) -> None:
        """Stop playback. This also stops a new simulation's startup."""
        self.cancel_boot()
        self.clock.stop()
        self._queued_presses = 0
        if self._frame_timer is not None:
            self._frame_timer.stop()
            self._frame_timer = None

    def cancel_boot(self) -> None:
        """Stop running a new simulation through its startup, and leave the cursor where it is."""
        self._boot_job = None

    def describe_event_limit(self) -> str:
        """Return the notice that the simulation has paused because it has produced `MAX_EVENTS_PER_PLAY` events."""
        key = self.keymap.describe("play")
        return f"Paused after {MAX_EVENTS_PER_PLAY:,} events to limit memory use. Press {key} to continue."

    def _play_frame(self) -> None:
        if self.clock.playing and self._screen.is_active:  # Don't advance behind a dialog.
            self._finish_frame(self.clock.advance_frame(self.sized_stepper if self.clock.is_stepping else self.stepper))

    def _finish_frame(self, arrival: Arrival) -> None:
        """Show the current position, and then either schedule the next frame or pause."""
        new_events = len(self.session.timeline) - self._event_count_at_start
        if arrival is Arrival.STEP and self._queued_presses:
            self._queued_presses -= 1
            self.clock.pacer = self._create_pacer()
        elif arrival is not Arrival.LIMIT:
            self.pause()
            self.notice = self._describe_arrival(arrival)
            self.is_notice_optional = arrival is not Arrival.PAUSE
        elif self.session.can_intervene and new_events > MAX_EVENTS_PER_PLAY:
            self.pause()
            self.show_notice(self.describe_event_limit())
        if self.clock.playing and self._frame_timer is None:
            self._frame_timer = self._screen.set_interval(1 / FRAMES_PER_SECOND, self._play_frame)
        self.refresh()
