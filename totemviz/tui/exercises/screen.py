"""The screen for the "Write your own Totem" exercises, which watches the learner's file and shows the test results.

The results are a series of slides. Each slide has a code listing, and can add a picture of the ring, a second listing
for comparison, or the rack.
"""

import subprocess
from collections.abc import Callable
from contextlib import aclosing
from typing import NamedTuple

from textual import events, on, work
from textual.app import ComposeResult, SuspendNotSupported
from textual.containers import Container
from textual.reactive import var
from textual.screen import Screen
from textual.widgets import Static

from totemviz.activities.exercises.course import Course, Phase
from totemviz.activities.exercises.files import build_editor_command, read_source
from totemviz.activities.exercises.picture import RingPicture
from totemviz.activities.exercises.process import check_in_child
from totemviz.activities.exercises.reports import Frame, Progress, Report, Request, Run
from totemviz.activities.exercises.slides import FINALE_LAYERS, RackPosition
from totemviz.errors import UserError
from totemviz.session.stepper import Stepper
from totemviz.tui.animated_canvas import AnimatedCanvas
from totemviz.tui.commands.table import Command, Keymap
from totemviz.tui.exercises.text import draw_headline, draw_progress, draw_task, list_key_hints
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.shutdown import lend_terminal
from totemviz.tui.widgets.code_panel import CodePanel
from totemviz.tui.widgets.footer import KeyFooter
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK
from totemviz.views.drawing.transition import Still

POLL_INTERVAL_S = 0.15
"""How often the file is read. Unlike change notifications, polling also works on a Windows drive under WSL."""

SLIDE_S = 1.2
"""How long playback shows each slide."""

MIN_WIDTH_FOR_TWO_LISTINGS = 156
SCROLL_ROWS = 2

_OWN_COMMANDS = (Command("build.edit", "Edit", "", "e"), Command("build.lesson", "Lesson", "", "l"))


class _FileReading(NamedTuple):
    """The result of reading the learner's file: either its `source`, or the `problem` that occurred."""

    source: str = ""
    problem: str = ""


class RingView(AnimatedCanvas):
    """Shows one frame of a run of the learner's code."""

    shown: var[tuple[Run, Frame] | None] = var(None, init=False)

    watch_shown = AnimatedCanvas.request_redraw

    def draw_still(self, width: int, height: int) -> Still:
        canvas = Canvas(width, height, flat=self.palette.flat)
        return Still(canvas) if self.shown is None else RingPicture(canvas, *self.shown).draw()


class BuildScreen(Screen[str]):
    """The exercises of "Write your own Totem." The learner's file runs only while this screen is open.

    The result is the name of a lesson that the learner wants to open, or "" if the learner has left.
    """

    AUTO_FOCUS = ""

    DEFAULT_CSS = """
    BuildScreen {
        #progress { height: 1; padding: 0 1; background: $panel; text-wrap: nowrap; text-overflow: ellipsis; }
        #headline { height: auto; min-height: 2; padding: 0 1; }
        #stage { height: 1fr; layout: horizontal; }
        #task { height: auto; min-height: 4; padding: 0 1; background: $secondary 15%; }
        RingView, ClusterView, #other-code { display: none; }
        RingView, ClusterView { width: 1fr; height: 1fr; margin-right: 1; }
        CodePanel { width: 1fr; }
        &.-ring RingView, &.-rack ClusterView, &.-comparing #other-code { display: block; }
        &.-ring.-narrow #code { width: 54%; }
        &.-rack.-narrow ClusterView { min-width: 36; }
        &.-rack.-phone.-short #code { display: none; }
        &.-ring.-wide #code, &.-rack.-wide #code { max-width: 92; }
        &.-tall #headline { margin-top: 1; padding: 0 3; }
        &.-tall #task { min-height: 5; margin-top: 1; padding: 1 3; }
        &.-phone #task, &.-phone #headline { margin: 0; padding: 0 1; }
        &.-phone.-tall RingView, &.-phone.-tall ClusterView { height: 1.8fr; }
        &.-phone.-tall #stage, &.-stacked #stage { layout: vertical; }
        &.-comparing #task { min-height: 2; }
        #other-code { min-width: 58%; min-height: 58%; }
    }
    """

    HELP = (
        "Edit your file in any editor, or press e. Each time you save it, totemviz runs it with your permissions and "
        "tests it. Use the left and right keys to step through a run, Space to play it, and the up and down keys to "
        "scroll the code. Press h for two hints and then the solution, l for the lesson, and Enter for the next "
        "exercise.\n\n"
        "The amber bar has the token's fields. Each node shows its aru, its copies, the words that it has delivered "
        "(in green), and your own variables. ✕ marks a lost message, a refused delivery, or the line on which a rule "
        "was broken. The cause can be in an earlier step. ▌ marks the lines that ran."
    )

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, course: Course, keymap: Keymap) -> None:
        super().__init__()
        self.course = course
        self._keymap = Keymap()
        self._keymap.update(keymap | {command.id: command for command in _OWN_COMMANDS})
        self._progress = Static(id="progress")
        self._headline = Static(id="headline")
        self._ring = RingView()
        self._rack = ClusterView()
        self._code = CodePanel(id="code")
        self._other_code = CodePanel(id="other-code")
        self._task_panel = Static(id="task")
        self._footer = KeyFooter(self._keymap)
        self._is_playing = False
        self._last_reading: _FileReading | None = None
        self._handled_reading: _FileReading | None = None
        self._commands: dict[str, Callable[[], object]] = {
            "step.next": course.step_forward,
            "step.back": lambda: course.go_to(course.index - 1),
            "start": lambda: course.go_to(0),
            "end": lambda: course.go_to(len(course.slides)),
            "play": self._toggle_playback,
            "up": lambda: self._scroll_code(-SCROLL_ROWS),
            "down": lambda: self._scroll_code(SCROLL_ROWS),
            "lesson.next": course.proceed,
            "lesson.hint": course.show_more_help,
            "back": lambda: self.dismiss(""),
            "build.edit": self._edit,
            "build.lesson": lambda: self.dismiss(course.lesson),
        }

    def compose(self) -> ComposeResult:
        yield self._progress
        yield self._headline
        yield Container(self._ring, self._rack, self._code, self._other_code, id="stage")
        yield self._task_panel
        yield self._footer

    def on_mount(self) -> None:
        self._rack.revealed = FINALE_LAYERS
        self._slide_timer = self.set_interval(SLIDE_S, self._play_next_slide)
        self.set_interval(POLL_INTERVAL_S, self._poll_file)
        self._poll_file()
        self._redraw()

    def on_resize(self) -> None:
        self._redraw()

    def watch_palette(self) -> None:
        self._redraw()

    # Checking

    def _poll_file(self) -> None:
        """Start a check if the file has changed.

        Two consecutive reads must return the same content, because an editor might still be writing the file.
        """
        try:
            reading = _FileReading(source=read_source(self.course.path))
        except UserError as error:
            reading = _FileReading(problem=str(error))
        is_stable = self._last_reading is None or reading == self._last_reading
        self._last_reading = reading
        if not is_stable or reading == self._handled_reading:
            return
        self._handled_reading = reading
        self.app.clear_notifications()
        if reading.problem:
            self.workers.cancel_node(self)  # The result of the older version would replace the error.
            self.course.reject_file(reading.problem)
        else:
            self._check(self.course.begin_check(reading.source))
        self._redraw()

    @work(exclusive=True)
    async def _check(self, request: Request) -> None:
        """Run a check, and show its updates.

        Textual cancels this worker if another check starts or the screen closes.
        """
        course = self.course
        async with aclosing(check_in_child(request)) as updates:
            async for update in updates:
                has_reported_before = not course.is_stale
                if isinstance(update, Report) and has_reported_before:
                    self.notify(f"A longer search has found a failure in exercise {update.passed + 1}.", timeout=15)
                old_slides = course.slides
                course.apply(update)
                if course.slides is not old_slides:
                    self._is_playing = course.phase is Phase.PASSED and self.app.animation_level != "none"
                    self._slide_timer.reset()
                if isinstance(update, Progress):
                    self._redraw_status()
                else:
                    self._redraw()

    # Drawing

    def _redraw(self) -> None:
        slide = self.course.slide
        self._redraw_status()
        self._headline.update(draw_headline(self.course))
        self._footer.hints = list_key_hints(self.course, is_playing=self._is_playing)
        for widget in self._ring, self._rack, self._code, self._other_code:
            widget.palette = self.palette
        self._ring.shown = slide.ring
        self._code.listing = slide.code
        self._other_code.listing = slide.other_code
        self._rack.render_context = None if slide.rack is None else _seek_and_create_context(slide.rack)
        self.set_class(slide.ring is not None, "-ring")
        self.set_class(slide.rack is not None, "-rack")
        is_comparing = slide.other_code is not None
        self.set_class(is_comparing, "-comparing")
        self.set_class(is_comparing and self.size.width < MIN_WIDTH_FOR_TWO_LISTINGS, "-stacked")

    def _redraw_status(self) -> None:
        self._progress.update(draw_progress(self.course, self.size.width), layout=False)
        task = draw_task(self.course, self._keymap)
        if task != self._task_panel.content:
            self._task_panel.update(task)

    # Input

    def on_key(self, event: events.Key) -> None:
        for command_id in self._commands:
            if event.key in self._keymap[command_id].key_names:
                event.stop()
                self.run_command(command_id)
                return

    @on(CommandRequested)
    def handle_footer_click(self, message: CommandRequested) -> None:
        if message.command_id in self._commands:
            message.stop()
            self.run_command(message.command_id)

    def run_command(self, command_id: str) -> bool:
        """Run this screen's handler for a command. Return False if there is no handler or the screen isn't active."""
        if command_id not in self._commands or not self.is_active:
            return False
        if command_id != "play":
            self._is_playing = False
        self._commands[command_id]()
        self._redraw()
        return True

    def _toggle_playback(self) -> None:
        self._is_playing = not self._is_playing
        self._slide_timer.reset()
        if self._is_playing:
            self.course.go_to(0 if self.course.is_at_end else self.course.index + 1)

    def _play_next_slide(self) -> None:
        if self._is_playing and self.is_active:
            self.course.go_to(self.course.index + 1)
            if self.course.is_at_end or self.course.slide.other_code:  # A comparison takes time to read.
                self._is_playing = False
            self._redraw()

    def _scroll_code(self, rows: int) -> None:
        self._code.move(rows)
        self._other_code.move(rows)

    def _edit(self) -> None:
        path = self.course.path
        try:
            command = build_editor_command(path, self.course.line_to_edit)
            with lend_terminal(self.app):
                problem = _run_editor(command)
        except UserError as error:
            problem = str(error)
        except SuspendNotSupported:
            problem = f"This terminal can't open an editor. Edit {path} in another window."
        if problem:
            self.notify(problem, severity="error", timeout=15)


def _run_editor(command: list[str]) -> str:
    """Run an editor, and return an error message, or "" on success.

    Errors aren't raised, because Textual wouldn't resume the suspended app after an exception.
    """
    try:
        subprocess.run(command, check=True)
    except subprocess.CalledProcessError:
        return f"{command[0]} failed or was interrupted. Check that your file was saved."
    except OSError as error:
        return f"Can't start {command[0]}: {error.strerror}. Set EDITOR to another editor."
    return ""


def _seek_and_create_context(position: RackPosition) -> RenderContext:
    """Move a session's cursor to the event that a slide shows, and return the context for drawing the rack."""
    session, event_id = position
    session.seek(event_id, session.timeline[event_id].time_ns)
    step = Stepper(session, FINALE_LAYERS, is_guided=True).step
    return RenderContext(session, session.cursor_time_ns, latest_step=step, in_lesson=True)
