"""The screens on which the user stalls and releases a disk while the clock runs.

A run simulates the same stall in one cluster for each host model. Besides the clusters, the picture has a status line,
and a note that explains what is happening.
"""

import re
from collections.abc import Callable
from time import monotonic
from typing import ClassVar, Literal

from textual.binding import Binding, BindingType

from totemviz.activities.lessons.live_tasks import StallTask
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.stall.cluster import StallCluster
from totemviz.activities.stall.pictures.picture import SWITCH_COMMAND, draw_stall
from totemviz.activities.stall.run import StallRun
from totemviz.activities.stall.text import choose_note, describe_cluster, format_title
from totemviz.events.events import FileSystem
from totemviz.tui.lesson.controller import LessonController
from totemviz.tui.lesson.host_screen import LessonHostScreen
from totemviz.tui.lesson.panel_layout import SHORT_STALL_HEIGHT
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem
from totemviz.tui.widgets.footer import HIGH_PRIORITY, LOW_PRIORITY, RAISED_PRIORITY, KeyHint
from totemviz.tui.workspace.state import Workspace
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line

FRAME_S = 0.05

BUTTONS = {"fault": "Stall/release", "step.next": "Next change", "lesson.back": "start over"}
"""The labels that replace the keys on a touch screen, by command ID."""

type Destination = StallCluster | Literal["dial"] | None
"""Where the user wants to go: to one cluster's run in the simulator, to the dial, or back."""

_LESSONS_KEY = "l"


class StallView(CanvasWidget):
    """A widget that draws a run. `describe` returns the variants of the status line (longest first) and the note."""

    def __init__(self, run: StallRun, describe: Callable[[], tuple[list[Line], str]]) -> None:
        super().__init__()
        self.run = run
        self._describe = describe

    def create_canvas(self, width: int, height: int) -> Canvas:
        statuses, note = self._describe()
        return draw_stall(self.run, width, height, statuses=statuses, note=note, flat=self.palette.flat)


class StallScreen(LessonHostScreen[Destination]):
    """Plays a run, with keys that control its disk and clock. If animations are off, the clock starts paused.

    Args:
        run: The run to show.
        workspace: The workspace, which runs long jobs.
        lessons: The controller of the lesson that the run belongs to, or None.
    """

    HELP = (
        "Each diagram is a live simulation of three nodes, with node C in detail. The token is shown in slow motion, "
        "but the lap count is exact. The clients on A and C write to /etc/pve once per second. ✓ marks a successful "
        "write, a red line marks a wait, and ✕ marks an error. A red arrow points from a blocked part to what it is "
        "waiting for. The bar shows the time left until C is removed or reset. On ZFS, it first shows pmxcfs's "
        "write-ahead log, which is nearly full when each stall starts. After a reset, a chart compares your stall with "
        "runs that were simulated in advance, with as few writes as in our tests. In a busy cluster, the log fills "
        "sooner. On ext4, corosync does wait for the disk if the membership changes during the stall."
    )

    view: StallView

    def __init__(self, run: StallRun, workspace: Workspace, lessons: LessonController | None = None) -> None:
        super().__init__(StallView(run, self.describe), workspace.keymap.with_buttons(BUTTONS), lessons)
        self.workspace = workspace
        self._last_frame_s: float | None = None  # The wall-clock time of the last frame, or None if stopped.
        self._is_frame_scheduled = False

    @property
    def run(self) -> StallRun:
        """The run on the screen."""
        return self.view.run

    @property
    def starts_paused(self) -> bool:
        """Whether the user has turned off animations."""
        return self.app.animation_level == "none"

    @property
    def _has_ever_stalled(self) -> bool:
        return self.run.stalled_ns is not None

    def on_mount(self) -> None:
        self.run.set_paused(self.run.is_paused or self.starts_paused)

    def on_screen_resume(self) -> None:
        self.redraw()

    # The clock

    @property
    def _is_running(self) -> bool:
        return self.is_active and not self.run.is_paused and not self.run.is_stopped

    def redraw(self) -> None:
        """Update the screen, and schedule the next frame if the clock is running."""
        super().redraw()
        if not self._is_running:
            self._last_frame_s = None
        elif self._last_frame_s is None:
            self._last_frame_s = monotonic()
        self._schedule_frame()

    def _schedule_frame(self) -> None:
        if self._is_running and not self._is_frame_scheduled:
            self._is_frame_scheduled = True
            call_after_delay(self, FRAME_S, self._play_when_ready)

    def _play_when_ready(self) -> None:
        self._is_frame_scheduled = False
        self._schedule_frame()
        self.app.throttle.draw_when_ready(self.play_frame)

    def play_frame(self) -> None:
        """Advance the run by the wall-clock time since the last frame, and draw it."""
        if not self.is_attached:  # The screen closed while it was waiting for the terminal.
            return
        if self._is_running and self._last_frame_s is not None:
            elapsed_s = monotonic() - self._last_frame_s
            self._last_frame_s += elapsed_s
            self.run.play(elapsed_s)
        self.redraw()

    # Text

    def describe(self) -> tuple[list[Line], str]:
        """Return the variants of the status line (longest first) and the note."""
        raise NotImplementedError

    def format_prompt(self, wording: str) -> Line:
        """Return an instruction in which each command ID in braces is replaced with its key."""
        line = []
        for part in re.split(r"(\{.*?\})", self.keymap.reword_clicks(wording)):
            if part.startswith("{"):
                line.append((self.keymap.describe(part.strip("{}")), Tone.DATA))
            else:
                line.append((part, Tone.TEXT))
        return line

    def list_own_hints(self) -> list[KeyHint]:
        """Return hints for the available keys. On a touch screen, omit the keys that are on the toolbar."""
        run = self.run
        hints = []
        if not self.keymap.is_touch_screen:
            if run.can_toggle:
                hints.append(KeyHint("fault", "release" if run.is_stalled else "stall", priority=HIGH_PRIORITY))
            if not run.has_ended:
                hints.append(KeyHint("play", "run" if run.is_paused else "pause", priority=RAISED_PRIORITY))
            if run.is_paused and not run.has_ended:
                hints.append(KeyHint("step.next", "next", priority=RAISED_PRIORITY, is_paired=False))
        if self._has_ever_stalled:
            hints.append(KeyHint("lesson.back", "start over"))
        return hints

    # Commands

    def action_toggle_disk(self) -> None:
        if self.require_control() and self.run.can_toggle:
            self.run.toggle_disk()
            if self.run.is_paused and not self.run.is_stalled:
                self.run.tick()  # Otherwise, the daemons would still be waiting for a disk that has recovered.
            self.finish_command()

    def action_toggle_pause(self) -> None:
        if self.require_control():
            self.run.set_paused(not self.run.is_paused)
            self.finish_command()

    def action_skip(self) -> None:
        if self.require_control():
            job = self.run.skip_job()
            self.workspace.run_job(job, lambda _: self.finish_command(), "Skipping ahead", on_cancel=self.redraw)

    def action_start_over(self) -> None:
        raise NotImplementedError

    # With the IDs of the simulator's commands, the user's own keys work here too.
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("x", "toggle_disk", "Stall or release the disk", id="fault"),
        Binding("space", "toggle_pause", "Run or pause", id="play"),
        Binding("right", "skip", "Go to the next change", id="step.next"),
        Binding("r", "start_over", "Start over", id="lesson.back"),
        Binding("escape", "dismiss", "Go back", id="back"),
    ]


class FreeStallScreen(StallScreen):
    """The stall screen outside a lesson. It suggests the next action, explains its terms, and gives the verdict."""

    def __init__(self, run: StallRun, workspace: Workspace) -> None:
        super().__init__(run, workspace)
        is_key_taken = any(_LESSONS_KEY in command.key_names for command in self.keymap.values())
        if not is_key_taken:  # On the other screens, this command has no key.
            self.keymap["lessons"] = self.keymap["lessons"]._replace(keys=_LESSONS_KEY)

    @property
    def _other_filesystem(self) -> FileSystem:
        return FileSystem.ZFS if self.run.filesystem is FileSystem.EXT4 else FileSystem.EXT4

    def describe(self) -> tuple[list[Line], str]:
        """Return the variants of the prompt for the suggested next action, and the note."""
        run = self.run
        if run.has_ended:
            prompts = self._list_final_prompts()
        elif run.is_paused and not run.is_healthy:
            prompts = ["Press {step.next} for the next change, or {play} to run.", "Press {step.next} to continue."]
        elif not run.can_toggle:
            prompts = ["It is too late to release the disk.", "It is too late."]
        elif run.is_decided:
            prompts = ["The release came too late for the upper node.", "It was too late for the upper node."]
        else:
            verb = "release" if run.is_stalled else "stall"
            prompts = [f"Press {{fault}} or click the disk to {verb} it.", f"Click the disk to {verb} it."]
        return [[("▸ ", Tone.DATA), *self.format_prompt(prompt)] for prompt in prompts], choose_note(run)

    def _list_final_prompts(self) -> list[str]:
        """Return the variants of a prompt that suggests another experiment and the lessons."""
        if self.run.is_rescued:
            command_id = "fault"
            experiment = "stall the disk again"
        elif not self.run.has_ha:
            command_id = "fault"
            experiment = "release the disk"
        elif self.run.filesystem is FileSystem.EXT4:
            command_id = SWITCH_COMMAND
            experiment = "try it on ZFS"
        else:
            command_id = "lesson.hint"
            experiment = "try it without HA"
        if self.keymap.is_touch_screen:
            return [f"Now {experiment}, or take the lessons.", f"Now {experiment}."]
        instruction = f"Press {{{command_id}}} to {experiment}"
        return [f"{instruction}, or {{lessons}} to take the lessons.", f"{instruction}."]

    def list_own_hints(self) -> list[KeyHint]:
        """Return hints for the available keys."""
        run = self.run
        hints = super().list_own_hints()
        hints.append(KeyHint(SWITCH_COMMAND, self._other_filesystem.label, priority=RAISED_PRIORITY))
        if run.has_ended:
            hints.append(KeyHint("lessons", "lessons", priority=RAISED_PRIORITY))
        hints.append(KeyHint("lesson.hint", "HA off" if run.has_ha else "HA on"))
        if self._has_ever_stalled:
            priority = RAISED_PRIORITY if run.has_ended else LOW_PRIORITY
            hints.append(KeyHint("lesson.next", "step through", priority=priority))
        return [*hints, KeyHint("packets", "dial")]

    def action_start_over(self) -> None:
        self._show_new_run(self.run.filesystem, has_ha=self.run.has_ha)

    def action_toggle_ha(self) -> None:
        self._show_new_run(self.run.filesystem, has_ha=not self.run.has_ha)

    def action_switch_filesystem(self) -> None:
        self._show_new_run(self._other_filesystem, has_ha=self.run.has_ha)

    def _show_new_run(self, filesystem: FileSystem, *, has_ha: bool) -> None:
        self.view.run = StallRun(filesystem=filesystem, has_ha=has_ha)
        self.run.set_paused(self.starts_paused)
        self.redraw()

    def action_open_run(self) -> None:
        run = self.run
        stalls = run.clusters[0].list_stalls()  # All clusters get the same stalls.
        if not any(stall.get_duration_ns(run.now_ns) for stall in stalls):
            self.notify("Stall the disk first. You can then step through what happened.")
            return
        run.set_paused(True)
        items = [MenuItem(cluster, format_title(cluster), describe_cluster(run, cluster)) for cluster in run.clusters]
        menu = MenuDialog("Step through one cluster's run", items, {"enter": "open"}, run.clusters[-1])
        self.workspace.show_dialog(menu, lambda choice: self.dismiss(choice.value))

    def action_open_dial(self) -> None:
        self.run.set_paused(self.run.is_paused or not self.run.is_healthy)
        self.dismiss("dial")

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("h", "toggle_ha", "Turn HA on or off", id="lesson.hint"),
        Binding("z", "switch_filesystem", "Switch between ext4 and ZFS", id=SWITCH_COMMAND),
        Binding(_LESSONS_KEY, "app.open_activity('lessons')", "Choose a lesson"),
        Binding("enter", "open_run", "Step through this run", id="lesson.next"),
        Binding("d", "open_dial", "Open the dial", id="packets"),
    ]


class LessonStallScreen(StallScreen):
    """The stall screen above a lesson's panel. Assign the task of the current step to `step_task`."""

    lesson_run: LessonRun

    def __init__(self, step_task: StallTask, lessons: LessonController) -> None:
        super().__init__(step_task.run, lessons.workspace, lessons)
        self.step_task = step_task
        # The task and the run whose clock was last set up. Starting over gives the same task a new run.
        self._started_task: StallTask | None = None
        self._started_run: StallRun | None = None

    def on_resize(self) -> None:
        self.lesson_panel.has_heading = self.size.height > SHORT_STALL_HEIGHT

    def redraw(self) -> None:
        """Show the task's run. A new task starts the clock, unless animations are off."""
        run = self.view.run = self.step_task.run
        run.should_stop = self._is_held_by_lesson
        if self._started_task != self.step_task or self._started_run != run:
            if self.is_in_control:
                self._started_task = self.step_task
                self._started_run = run
                run.set_paused(self.starts_paused)
            elif self.starts_paused:
                run.set_paused(True)
        super().redraw()

    def _is_held_by_lesson(self) -> bool:
        """Return whether the task is done, or a question or explanation is shown while a cluster is unhealthy."""
        if self.lesson_run.finished:
            return False
        return self.step_task.is_done if self.is_in_control else not self.run.is_healthy

    def describe(self) -> tuple[list[Line], str]:
        """Return a notice, or a heading that might explain how to resume. The note is always empty."""
        if self.workspace.notice:
            return [[(self.workspace.notice, Tone.HEAD)]], ""
        heading = [(self.lesson_run.lesson.title, Tone.DIM)]
        if self.lesson_text and not self.lesson_panel.has_heading:
            heading = [(self.lesson_text.title, Tone.DATA), (f"   {self.lesson_text.position}", Tone.DIM)]
        can_resume = self.run.is_paused and not self.run.is_stopped and self.is_in_control
        if not can_resume:
            return [heading], ""
        long_prompt = self.format_prompt("   Press {play} to run, or {step.next} to step.")
        short_prompt = self.format_prompt("   Press {play} to run.")
        return [heading + long_prompt, heading + short_prompt, heading], ""

    def action_start_over(self) -> None:
        if self.require_control():
            self.step_task.restart()
            self.finish_command()

    BINDINGS: ClassVar[list[BindingType]] = [*LessonHostScreen.LESSON_BINDINGS]
