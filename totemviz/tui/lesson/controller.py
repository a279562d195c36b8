"""The controller that guides the user through a lesson.

While a question is open, the user can answer it or look back. No key, click, or command can change the cluster or move
past the event that the question is about.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial

from totemviz.activities.catalog import load_all_lessons
from totemviz.activities.lessons.challenges import is_challenge
from totemviz.activities.lessons.learner_actions import WhatIfAction, get_command_id
from totemviz.activities.lessons.model_run import watch_for_dead_ends
from totemviz.activities.lessons.outage_variants import STARTUP_NS, LessonVariant
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.rereading import LessonPage
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.lessons.task_solver import solve_task_job, wait_for_task_job
from totemviz.activities.tracks import COURSE_ORDER, FIRST_TRACK, find_track
from totemviz.errors import UserError
from totemviz.examples.paper_scenarios import PAPER_LESSON
from totemviz.model.steps.sizes import StepSize
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import build_cluster_conf, make_default_scenario
from totemviz.tui.lesson.paper_differences import PaperDifferenceController
from totemviz.tui.lesson.placeholders import find_mentioned_commands, find_mentioned_step_size, validate_ui_references
from totemviz.tui.lesson.repairs import RepairController
from totemviz.tui.lesson.text import LessonText, TextInputs, build_lesson_text
from totemviz.tui.widgets.dialogs import ReflowingTextDialog
from totemviz.tui.widgets.footer import KeyHint
from totemviz.tui.workspace.open_things import OpenThing
from totemviz.tui.workspace.playback import Motion
from totemviz.tui.workspace.state import Workspace

MAX_SUMMARY_WIDTH = 76


@dataclass(eq=False)
class _RereadPage(OpenThing):
    """An earlier page of the lesson. Closing it returns to the current step."""

    controller: LessonController

    hint = KeyHint("back", "current step")

    @property
    def is_open(self) -> bool:
        run = self.controller.workspace.guiding_lesson
        return run is not None and run.pages.shown is not None

    def close(self) -> None:
        self.controller.show_page(None)


class LessonController:
    """Starts lessons, handles answers and hints, and decides what the lesson shows and allows.

    Most members require a lesson in `workspace.lesson`.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self.paper_differences = PaperDifferenceController(workspace)
        self._own_simulation: Simulation | None = None  # What the user had open before the lessons.
        self._repairs: RepairController | None = None
        self._text: LessonText | None = None
        self._text_inputs: TextInputs | None = None

    @cached_property
    def lessons(self) -> dict[str, Lesson]:
        """All bundled lessons, by name."""
        return load_all_lessons()

    @property
    def run(self) -> LessonRun:
        """The lesson in progress. Use this only while the workspace has a lesson."""
        assert self.workspace.lesson is not None
        return self.workspace.lesson

    # Starting

    def start(self, lesson: Lesson, go_back: Callable[[], None] | None = None) -> None:
        """Open a lesson at the step where the user left off, or a challenge (a diagnosis exercise) from its start.

        Escape then calls `go_back` if it is given, instead of showing the start screen.

        Raises:
            LessonError: The lesson refers to a key, a fault, or a part of the screen that doesn't exist.
        """
        workspace = self.workspace
        validate_ui_references(lesson)
        workspace.save_progress()
        show = partial(self._open, go_back=go_back)
        is_web_version = bool(workspace.settings.page)
        if is_web_version:  # In a browser, redrawing a progress bar would slow this down to minutes.
            show(LessonRun.open(lesson) if is_challenge(lesson) else workspace.progress.resume(lesson))
        elif is_challenge(lesson):
            workspace.run_job(LessonRun.open_job(lesson), show, "Simulating the outage")
        else:
            workspace.run_job(workspace.progress.resume_job(lesson), show, "Resuming the lesson")

    def _open(self, run: LessonRun, go_back: Callable[[], None] | None = None) -> None:
        if self.workspace.lesson is None and isinstance(self.workspace.session, Simulation):
            self._own_simulation = self.workspace.session
        watch_for_dead_ends(run, self.workspace.start_background_job)
        self.workspace.open(run.session, run, boot=False)
        self.workspace.return_to_origin = go_back
        self.workspace.show_progress_warning()
        if self.workspace.progress.resume_notice and not is_challenge(run.lesson):
            self.workspace.show_notice(self.workspace.progress.resume_notice)

    def find_next_lesson(self) -> Lesson | None:
        """Return the first unfinished lesson, or None if the user has finished all lessons.

        The search starts at the current lesson, or in the most recent track, and wraps around at the end of the course.
        """
        progress = self.workspace.progress
        if self.workspace.lesson is not None:
            start_name = self.run.lesson.name
        else:
            start_name = next(reversed(progress.records), "")
            if start_name in progress.finished_names and (track := find_track(start_name)):
                start_name = track.lessons[0]  # A lesson might have moved since it was finished.
        start = COURSE_ORDER.index(start_name) if start_name in COURSE_ORDER else 0
        names = (*COURSE_ORDER[start:], *COURSE_ORDER[:start])
        return next((self.lessons[name] for name in names if name not in progress.finished_names), None)

    def continue_course(self) -> None:
        """Save the progress, and start the next unfinished lesson. If all are finished, show the course summary."""
        self.workspace.save_progress()
        if (lesson := self.find_next_lesson()) is not None:
            self.start(lesson)
        else:
            self._show_course_summary()

    def _show_first_track_summary(self) -> None:
        from totemviz.activities.lessons.course_summary import format_first_track_summary  # noqa: PLC0415 - slow to import

        dialog = ReflowingTextDialog(
            FIRST_TRACK.title,
            lambda width: format_first_track_summary(min(MAX_SUMMARY_WIDTH, width)),
            "continue the course",
        )
        self.workspace.show_dialog(dialog, lambda _: self.continue_course())

    def _show_course_summary(self) -> None:
        """Show the course summary, with the values of the user's own cluster if the user has opened one."""
        from totemviz.activities.lessons.course_summary import build_course_summary  # noqa: PLC0415
        from totemviz.report.renderers import render_text  # noqa: PLC0415 - needed only after the last lesson

        default_conf = build_cluster_conf(make_default_scenario())
        own_session = self.workspace.session if self.workspace.lesson is None else self._own_simulation
        if isinstance(own_session, Simulation) and own_session.conf.nodes != default_conf.nodes:
            summary = build_course_summary(own_session.conf, is_own_cluster=True)
        else:
            summary = build_course_summary(default_conf, is_own_cluster=False)
        self.workspace.show_dialog(
            ReflowingTextDialog("Course summary", lambda width: render_text(summary, min(MAX_SUMMARY_WIDTH, width)))
        )

    # What the lesson shows

    @property
    def shown_names(self) -> tuple[str, ...]:
        """The names of the parts of the screen that the lesson's current step shows.

        Each is a layer (a kind of detail) of the Cluster view, such as `stages`, or a page, such as `log`.
        """
        return self.run.lesson.get_shown_names(min(self.run.index, len(self.run.lesson.steps) - 1))

    @property
    def text(self) -> LessonText:
        """The content of the lesson panel."""
        run = self.run
        inputs = TextInputs.read(run)
        if self._text is None or inputs != self._text_inputs:
            next_lesson = self.find_next_lesson() if run.finished else None
            self._text = build_lesson_text(run, self.workspace.keymap, next_lesson)
            self._text_inputs = inputs
        return self._text

    def _list_instructions(self) -> list[str]:
        """Return the texts that can tell the user to press a key now, beginning with the most specific text."""
        run = self.run
        if run.step is None:
            return []
        if run.question is not None:
            return [run.retry_feedback, run.question.question]
        open_tasks = [text for text, is_done in run.guide.checklist if not is_done]
        return [run.guide.near_miss_text, *open_tasks, *run.step.hints, run.step.text]

    @property
    def step_size(self) -> StepSize:
        """The size of an arrow key's step that suits the lesson's current instruction."""
        return find_mentioned_step_size(" ".join(self._list_instructions())) or StepSize.STEP

    def list_useful_commands(self) -> list[str]:
        """Return the IDs of the commands that help with the lesson's current step, in the footer's order."""
        if self.can_skip:
            return ["lesson.next", "play", "faster"]
        command_ids = self._list_step_commands()
        if self._find_previous_page():
            command_ids.append("lesson.back")
        return command_ids

    def list_key_captions(self) -> dict[str, str]:
        """Return the footer captions of the commands whose meaning is temporarily different, keyed by command ID."""
        if self.run.pages.shown is not None:
            return {"lesson.back": "earlier"}
        return {"lesson.next": "skip"} if self.can_skip else {}

    def _list_step_commands(self) -> list[str]:
        run = self.run
        if run.step is None:
            if run.lesson.levels:
                return ["lesson.next", "lesson.level", "lesson.free"]
            return ["lesson.next", "lesson.free"]
        if self.can_advance:
            return ["lesson.next", "step.back"]
        if run.is_undo_offered:
            return ["undo", "play", "step.next"]
        mentioned = find_mentioned_commands(" ".join(self._list_instructions()))
        if run.is_paused:
            return [*mentioned, "step.back"]
        solution_ids = filter(None, map(get_command_id, run.step.solution))
        # If the step names a command's key, the command is offered only while a current instruction mentions it.
        needed = [name for name in solution_ids if name in mentioned or not run.step.names_key(name)]
        useful = dict.fromkeys(("step.next", *needed, "lesson.hint", *mentioned, "play"))
        return [command_id for command_id in useful if not run.guide.is_too_early_for(command_id)]

    # What the lesson allows

    @property
    def can_advance(self) -> bool:
        """Whether the lesson is only waiting for the user to read the text and continue."""
        return self.run.finished or self.run.phase is Phase.EXPLAIN or self.run.needs_new_session

    @property
    def can_skip(self) -> bool:
        """Whether playback is running and will complete the task without the user's help."""
        return self.workspace.playback.motion is Motion.PLAYING and self._needs_only_time()

    def _needs_only_time(self) -> bool:
        return self.run.guide.needs_only_time and not self.run.is_undo_offered

    @property
    def allows_what_if(self) -> bool:
        """Whether the user can run the "What if" command, because the step needs it or the lesson is finished."""
        step = self.run.step
        return step is None or any(isinstance(action, WhatIfAction) for action in step.solution)

    def get_freeze_reason(self, direction: int | None = None) -> str:
        """Return a message that explains why the lesson currently blocks an action, or "" if the action is allowed.

        `direction` is 1 for a move forward in time, -1 for a move backward, and None for a change to the cluster. A
        lesson blocks actions while it waits for an answer or for the user to continue. The user can always move
        between the start of the run and that point.
        """
        run = self.run
        is_forward = direction == 1
        is_backward = direction == -1
        if is_forward and run.guide.is_awaiting_intervention:
            return "The simulation waits for you. Follow the instruction marked ▸."
        is_looking_back = is_backward or (is_forward and not run.is_at_pause_point)
        if not run.is_paused or is_looking_back:
            return ""
        keymap = self.workspace.keymap
        if run.question is None:
            return f"Press {keymap.describe('lesson.next')} to continue the lesson."
        if not run.question.choices:
            advice = keymap.choose_wording(keys="Type a time, and then press Enter.", touch="Fill in a time.")
        else:
            advice = keymap.choose_wording(keys="Press the letter of your answer.", touch="Tap your answer.")
        return f"Answer the question first. {advice}"

    # Commands

    def answer(self, number: int) -> None:
        """Answer the lesson's open question, and save the progress. If no question is open, do nothing.

        `number` is the zero-based index of a choice or, if the question asks for a time, a duration in nanoseconds. An
        invalid answer only shows a notice.
        """
        run = self.run
        if run.question is None:
            return
        try:
            run.answer(number)
        except ValueError:
            self.workspace.show_notice(self.get_freeze_reason())
            return
        self.workspace.save_progress()
        self.workspace.show_notice("")

    def advance(self) -> None:
        """Continue to the next page, step, or lesson, or skip the rest of a task's playback.

        If a task or a question needs the user, show a reminder instead.
        """
        workspace = self.workspace
        run = self.run
        if run.pages.shown is not None:
            later_pages = (page for page in run.pages.list_earlier() if page > run.pages.shown)
            self.show_page(next(later_pages, None))
            return
        if self.can_skip:
            self._skip_playback()
            return
        if not self.can_advance:
            advice = f"Follow the instruction marked ▸. For a hint, press {workspace.keymap.describe('lesson.hint')}."
            workspace.show_notice(self.get_freeze_reason() or advice)
            return
        workspace.playback.pause()
        if run.finished:
            self._leave_finished_lesson()
        else:
            self._start_next_step()

    def _start_next_step(self) -> None:
        if not self.run.needs_new_session:
            self.run.next_step()
        try:
            self.run.switch_session()
        except UserError as error:  # In a browser, the recording is downloaded now.
            self.workspace.show_error(error)
            return
        self.workspace.save_progress()
        self.workspace.show_notice("")

    def _leave_finished_lesson(self) -> None:
        lesson = self.run.lesson
        if is_challenge(lesson):
            self._close_challenge(self.run)
        elif lesson.name == PAPER_LESSON:
            self.paper_differences.show_menu(self.continue_course)
        elif lesson.name == FIRST_TRACK.lessons[-1]:
            self._show_first_track_summary()
        else:
            self.continue_course()

    def _skip_playback(self) -> None:
        workspace = self.workspace
        run = self.run
        workspace.playback.pause()
        job = wait_for_task_job(run, run.index, should_stop=lambda: not self._needs_only_time())
        workspace.run_job(job, lambda _: self._show_jump(), "Skipping ahead", on_cancel=self._show_jump)

    def _show_jump(self) -> None:
        """Redraw the screen without an animation, after the lesson has moved the cursor or switched sessions."""
        self.workspace.refresh()
        self.workspace.playback.seek_to_event(self.workspace.session.cursor.position, picked=False)

    def _find_previous_page(self) -> LessonPage | None:
        shown = self.run.pages.shown
        return max((page for page in self.run.pages.list_earlier() if shown is None or page < shown), default=None)

    def reread_previous_page(self) -> None:
        """Show the introduction or the explanation before the one on the screen, or a notice if there is none."""
        if page := self._find_previous_page():
            self.show_page(page)
        elif self.run.index == 0:
            self.workspace.show_notice("This is the beginning of the lesson.")
        else:
            self.workspace.show_notice("To see the earlier steps again, restart the lesson.")

    def show_page(self, page: LessonPage | None) -> None:
        """Show an earlier page of the lesson, or return to the current step if `page` is None."""
        workspace = self.workspace
        workspace.playback.pause()
        workspace.save_progress()
        self.run.pages.show(page)
        self.track_reread_page()
        self._show_jump()

    def track_reread_page(self) -> None:
        """Let Escape close any earlier page that is shown, including one that the website has restored."""
        page = _RereadPage(self)
        if page.is_open and self.workspace.open_things.find(_RereadPage) is None:
            self.workspace.open_things.push(page)

    def _close_challenge(self, run: LessonRun) -> None:
        """Offer the repairs if one of them helps against the outage, and otherwise replay the outage."""
        assert run.lesson.variant is not None
        if not run.lesson.variant.prevented_by:
            self._replay_outage(run.lesson.variant, run.session, run.session.cursor_time_ns)
            return
        if self._repairs is None or self._repairs.run is not run:
            self._repairs = RepairController(self.workspace, run, partial(self._replay_outage, run.lesson.variant))
        self._repairs.show_menu()

    def _replay_outage(self, variant: LessonVariant, session: Session, end_ns: int) -> None:
        """Rewind a run of an outage to its first fault, and play it as a demo up to the virtual time `end_ns`."""
        session.panel = ""
        self.workspace.open(session)
        faults = variant.find_intervention_events(session.timeline)  # A repair can remove the fault.
        session.cursor.move_to(faults[0].id if faults else session.timeline.position_at(STARTUP_NS))
        self.workspace.playback.start_demo(end_ns)

    def show_hint(self) -> None:
        """Show the next hint for the lesson's task. If all hints have been shown, perform the task for the user.

        If no task is open, show how to continue instead.
        """
        workspace = self.workspace
        run = self.run
        if run.finished or run.is_paused:
            workspace.show_notice(self.get_freeze_reason())
            return
        had_another_hint = run.guide.reveal_hint()
        if had_another_hint:
            workspace.refresh()
        else:
            workspace.playback.pause()
            clear_notice = partial(workspace.show_notice, "")  # Even a canceled job changes the run.
            job = solve_task_job(run)
            report = partial(self._report_solution, run.index)
            workspace.run_job(job, lambda _: report(), "Completing the task", on_cancel=clear_notice)

    def _report_solution(self, index: int) -> None:
        """Suggest an undo if the solution didn't complete the task of the step at `index`."""
        undo = self.workspace.keymap.describe("undo")
        notice = f"An earlier action might prevent this task from completing. Press {undo} to undo that action."
        self.workspace.show_notice(notice if self.run.is_at_task(index) and not self.run.is_undo_offered else "")

    def toggle_free_play(self) -> None:
        """Leave the lesson to experiment with its cluster (free play), or return to the lesson where it was left.

        The experiments are kept as a branch.
        """
        workspace = self.workspace
        run = self.run
        workspace.playback.pause()
        if run.in_free_play:
            workspace.set_autosave(False)
            run.end_free_play()
            workspace.show_notice("You are back in the lesson. Your experiments are kept as a branch.")
            return
        if run.pages.shown is not None:
            self.show_page(None)
        run.start_free_play()
        workspace.save_progress()
        workspace.set_autosave(True)
        notice = f"To return to the lesson, press {workspace.keymap.describe('lesson.next')} in the Cluster view."
        lacks_ha = run.session.can_intervene and not workspace.simulation.scenario.ha.nodes
        if lacks_ha and "quorum" in self.shown_names:
            notice += " This cluster has no HA-managed guests, so HA won't fence any node."
        workspace.show_notice(notice)
