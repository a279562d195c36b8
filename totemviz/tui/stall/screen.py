"""The screen on which the user stalls and releases a disk while the clock runs. `views.stall` draws the picture."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic
from typing import ClassVar, Literal

from textual.binding import Binding, BindingType

from totemviz.lessons.live_tasks import StallTask
from totemviz.lessons.runner import Phase
from totemviz.lessons.stall.cluster import StallCluster
from totemviz.lessons.stall.run import StallRun
from totemviz.lessons.stall.text import TITLES, choose_note, describe_cluster
from totemviz.tui.lesson.controller import LessonController
from totemviz.tui.lesson.host_screen import LessonHostScreen
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem
from totemviz.tui.widgets.footer import KeyHint
from totemviz.tui.workspace.state import Workspace
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line, measure_line
from totemviz.views.stall.picture import draw_stall

FRAME_S = 0.05

BUTTONS = {"fault": "Stall/release", "step.next": "Next change", "lesson.back": "start over"}
"""The labels that replace the keys on a touch screen, by command ID."""

_MAX_SHORT_HEIGHT = 24
"""Up to this height, the heading of a lesson's step is in the status line."""
_CLOCK_WIDTH = len("  10× speed in 4 s  ")


class StallView(CanvasWidget):
    """A widget that draws a run. `describe` returns the status line for a width, and the note."""

    def __init__(self, run: StallRun, describe: Callable[[int], tuple[Line, str]]) -> None:
        super().__init__()
        self.run = run
        self._describe = describe

    def create_canvas(self, width: int, height: int) -> Canvas:
        status, note = self._describe(width)
        return draw_stall(self.run, width, height, status=status, note=note, flat=self.palette.flat)


class StallScreen(LessonHostScreen[StallCluster | Literal["dial"] | None]):
    """Plays a run. Without animations, the clock is paused until the user starts it.

    The screen's result is the cluster that the user wants to step through, `dial` for the dial, or None after Escape.

    Args:
        source: The run, or the task of a lesson's step.
        workspace: The workspace, which runs long jobs.
        lessons: The controller of the task's lesson, or None.
    """

    HELP = (
        "Each figure is a running simulation of three nodes. Node C is drawn with its parts. The drawn token moves "
        "slowly, but only while the real one circulates, and the ring counts the real laps. The clients on A and C "
        "write to /etc/pve once per second. ✓ is a success, a red line is a wait, and ✕ is an error. A red arrow leads "
        "from a blocked part to what it waits for. The bar shows the time left until the next consequence. The real "
        "nodes in our tests used ext4."
    )

    view: StallView

    def __init__(self, source: StallRun | StallTask, workspace: Workspace, lessons: LessonController | None) -> None:
        self.task_of_step = source if isinstance(source, StallTask) else None
        run = source.run if isinstance(source, StallTask) else source
        super().__init__(StallView(run, self._describe), workspace.keymap.with_buttons(BUTTONS), lessons)
        self._workspace = workspace
        self._started_task: object = None
        self._frame_at_s: float | None = None
        self._is_frame_due = False

    @property
    def run(self) -> StallRun:
        """The run on the screen."""
        return self.view.run

    @property
    def _starts_paused(self) -> bool:
        return self.app.animation_level == "none"

    def on_mount(self) -> None:
        self.run.set_paused(self.run.is_paused or self._starts_paused)

    def on_resize(self) -> None:
        self.lesson_panel.set_class(self.size.height <= _MAX_SHORT_HEIGHT, "-untitled")

    def on_screen_resume(self) -> None:
        self.redraw()

    # The clock

    @property
    def _is_running(self) -> bool:
        return self.is_active and not self.run.is_paused and not self.run.is_stopped

    def _is_held_by_lesson(self) -> bool:
        """Return whether the task is done, or the lesson asks or explains something while a cluster is in trouble."""
        if self.lesson is None or self.lesson.finished or self.task_of_step is None:
            return False
        return self.task_of_step.is_done if self.is_in_control else not self.run.is_healthy

    def redraw(self) -> None:
        """Update the screen, and schedule the next frame if the clock is running."""
        if self.lesson and self.task_of_step:
            self._follow_task(self.task_of_step, is_open=self.lesson.is_at_task(self.lesson.index))
        super().redraw()
        if not self._is_running:
            self._frame_at_s = None
        elif self._frame_at_s is None:
            self._frame_at_s = monotonic()
        self._schedule_frame()

    def _follow_task(self, task: StallTask, *, is_open: bool) -> None:
        """Show the task's run. A task that begins with a countdown begins paused, so that there is time to read."""
        self.view.run = task.run
        task.run.should_stop = self._is_held_by_lesson
        if is_open and self._started_task != (task, task.run):
            self._started_task = task, task.run
            has_countdown = any(cluster.chain.countdown for cluster in task.run.clusters)
            task.run.set_paused(self._starts_paused or has_countdown)
        elif self._starts_paused and self._started_task != (task, task.run):
            task.run.set_paused(True)

    def _schedule_frame(self) -> None:
        if self._is_running and not self._is_frame_due:
            self._is_frame_due = True
            call_after_delay(self, FRAME_S, self._play_when_ready)

    def _play_when_ready(self) -> None:
        self._is_frame_due = False
        self._schedule_frame()
        self.app.throttle.draw_when_ready(self.play_frame)

    def play_frame(self) -> None:
        """Advance the run by the real time since the last frame, and draw it."""
        if self._is_running and self._frame_at_s is not None:
            elapsed_s = monotonic() - self._frame_at_s
            self._frame_at_s += elapsed_s
            self.run.play(elapsed_s)
        self.redraw()

    # Words

    def _describe(self, width: int) -> tuple[Line, str]:
        if self.lesson is None:
            prompts = self._list_prompts()
            fitting = (prompt for prompt in prompts if measure_line(prompt) <= width - _CLOCK_WIDTH)
            return next(fitting, prompts[-1]), choose_note(self.run)
        if self._workspace.notice:
            return [(self._workspace.notice, Tone.HEAD)], ""
        if self.run.is_paused and self.lesson.phase is Phase.TASK and not self.run.is_healthy:
            return self._format_prompt("Press {step.next} for the next change, or {play} to run."), ""
        text = self.lesson_text
        if text is None or not self.lesson_panel.has_class("-untitled"):
            return [(self.lesson.lesson.title, Tone.DIM)], ""
        return [(text.title, Tone.DATA), (f"   {text.position}", Tone.DIM)], ""

    def _list_prompts(self) -> list[Line]:
        """Return the wordings of the most useful next action, from the longest to the shortest."""
        run = self.run
        if run.has_ended and run.has_ha:
            wordings = ["Press {lesson.hint} to try it without HA, or {lesson.back} to start over."]
            wordings += ["Press {lesson.hint} to try it without HA.", "Now try it without HA."]
        elif run.has_ended:
            wordings = ["Press {fault} to release the disk, or {lesson.hint} to try it with HA."]
            wordings.append("Press {fault} to release it.")
        elif run.is_paused and not run.is_healthy:
            wordings = ["Press {step.next} for the next change, or {play} to run.", "Press {step.next} to go on."]
        elif not run.can_toggle:
            wordings = ["The disk no longer matters.", "It is too late."]
        else:
            verb = "release" if run.is_stalled else "stall"
            wordings = [f"Press {{fault}} or click the disk to {verb} it.", f"Click the disk to {verb} it."]
        return [self._format_prompt(wording) for wording in wordings]

    def _format_prompt(self, wording: str) -> Line:
        """Return an instruction in which each command ID in braces is replaced with its key."""
        line = [("▸ ", Tone.DATA)]
        for index, part in enumerate(self.keymap.reword_clicks(wording).replace("}", "{").split("{")):
            line.append((self._name_key(part), Tone.DATA) if index % 2 else (part, Tone.TEXT))
        return line

    def _name_key(self, command_id: str) -> str:
        is_ha_button = command_id == "lesson.hint" and self.keymap.buttons
        return self._ha_caption if is_ha_button else self.keymap.describe(command_id)

    @property
    def _ha_caption(self) -> str:
        return "HA off" if self.run.has_ha else "HA on"

    def list_own_hints(self) -> list[KeyHint]:
        """Return the keys that do something now. On a touch screen, the toolbar has the first four."""
        run = self.run
        hints = []
        if run.can_toggle:
            hints.append(KeyHint("fault", "release" if run.is_stalled else "stall", priority=2))
        if not run.has_ended:
            hints.append(KeyHint("play", "run" if run.is_paused else "pause", priority=1))
        if run.is_paused and not run.has_ended:
            hints.append(KeyHint("step.next", "next", priority=1, is_paired=False))
        if self.lesson is None and run.stalled_ns is not None:
            hints.append(KeyHint("lesson.next", "step through", priority=1 if run.has_ended else -1))
        if self.keymap.buttons:
            hints.clear()
        if run.stalled_ns is not None:
            hints.append(KeyHint("lesson.back", "start over"))
        if self.lesson is None:
            hints += [KeyHint("lesson.hint", self._ha_caption), KeyHint("packets", "dial")]
        return hints

    # Commands

    def action_toggle_disk(self) -> None:
        if self.require_control() and self.run.can_toggle:
            self.run.toggle_disk()
            self._clear_notice()

    def action_toggle_pause(self) -> None:
        if self.require_control():
            self.run.set_paused(not self.run.is_paused)
            self._clear_notice()

    def action_skip(self) -> None:
        if self.require_control():
            job = self.run.skip_job()
            self._workspace.run_job(job, lambda _: self._clear_notice(), "Skipping ahead", on_cancel=self.redraw)

    def action_start_over(self) -> None:
        if self.task_of_step is None:
            self._show_new_run(has_ha=self.run.has_ha)
        elif self.require_control():
            self.task_of_step.restart()
            self._clear_notice()

    def action_toggle_ha(self) -> None:
        self._show_new_run(has_ha=not self.run.has_ha)

    def _show_new_run(self, *, has_ha: bool) -> None:
        self.view.run = StallRun(has_ha=has_ha)
        self.run.set_paused(self._starts_paused)
        self.redraw()

    def _clear_notice(self) -> None:
        if self.lesson is not None:
            self._workspace.show_notice("")
        self.redraw()

    def action_open_run(self) -> None:
        run = self.run
        if run.stalled_ns is None or run.stalled_ns == run.now_ns:
            self.notify("Stall the disk first. You can then step through what happened.")
            return
        run.set_paused(True)
        items = [MenuItem(each, TITLES[each.model], describe_cluster(run, each)) for each in run.clusters]
        menu = MenuDialog("Step through one cluster's run", items, {"enter": "open"}, run.clusters[-1])
        self._workspace.show_dialog(menu, lambda choice: self.dismiss(choice.value))

    def action_open_dial(self) -> None:
        if self.lesson is None:
            self.run.set_paused(not self.run.is_healthy or self.run.is_paused)
            self.dismiss("dial")

    # With the IDs of the simulator's commands, the user's own keys work here too.
    BINDINGS: ClassVar[list[BindingType]] = [
        *LessonHostScreen.LESSON_BINDINGS,
        Binding("x", "toggle_disk", "Stall or release the disk", id="fault"),
        Binding("space", "toggle_pause", "Run or pause", id="play"),
        Binding("right", "skip", "Go to the next change", id="step.next"),
        Binding("r", "start_over", "Start over", id="lesson.back"),
        Binding("h", "toggle_ha", "Switch HA off or on", id="lesson.hint"),
        Binding("enter", "open_run", "Step through this run", id="lesson.next"),
        Binding("d", "open_dial", "Open the dial", id="packets"),
        Binding("escape", "dismiss", "Go back", id="back"),
    ]
