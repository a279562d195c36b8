"""The controller that runs a lesson in the app.

The app calls `LessonController.get_block_reason` before it handles each key. While a question is open, the user can
only answer it. No key, click, or palette command can change the cluster or move through time.
"""

from __future__ import annotations

import re
from functools import cached_property

from textual.widgets import Input

from totemviz.lessons.actions import WhatIfAction
from totemviz.lessons.challenges import is_challenge
from totemviz.lessons.progress import ProgressStore
from totemviz.lessons.quiz import CHOICE_KEYS
from totemviz.lessons.runner import LessonRun, Phase
from totemviz.lessons.schema import Lesson
from totemviz.lessons.solver import solve_task_job
from totemviz.session.session import Session, Simulation
from totemviz.sim.interventions import Intervention, WriteFile
from totemviz.tui.app import TotemvizApp
from totemviz.tui.controllers.layout import ASIDE
from totemviz.tui.keymap import INTERVENTION_GROUP, PLAYBACK_GROUP, KeyBinding
from totemviz.tui.lesson_placeholders import fill_ui_placeholders, validate_ui_references
from totemviz.tui.render.glyphs import node_letter
from totemviz.tui.screens.fault_menu import NO_LESSON_HINTS, LessonHints
from totemviz.tui.settings import Settings, load_settings
from totemviz.tui.tabs import TABS
from totemviz.tui.terminal.shutdown import ExitResult


class LessonController:
    """The controller for the active lesson, its keys, and the user's saved progress."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self._previous_session: Session | None = None  # The session that was shown before the lesson.

    @cached_property
    def progress(self) -> ProgressStore:
        """The user's lesson progress, which is loaded on first access."""
        return ProgressStore()

    @property
    def run(self) -> LessonRun | None:
        return self.app.active_lesson

    # Starting and ending

    def start(self, lesson: Lesson) -> None:
        """Start a lesson, or resume it where the user left off.

        Raises:
            LessonError: The lesson refers to a key, fault, or panel that doesn't exist.
        """
        validate_ui_references(lesson)
        self.show_run(self.progress.resume(lesson))
        self.show_progress_warning()

    def show_run(self, run: LessonRun) -> None:
        """Make `run` the active lesson and show its session."""
        self.app.playback.pause()
        if self.run is None:
            self._previous_session = self.app.session
        self.app.active_lesson = run
        self.app.show_session(run.session)

    @property
    def user_session(self) -> Session | None:
        """The session that was shown before the lesson, or the current one if no lesson is active."""
        return self.app.session if self.run is None else self._previous_session

    def end(self) -> None:
        """Save and close the active lesson, and return to the previous session if there is one."""
        self.save_progress()
        self.app.active_lesson = None
        previous, self._previous_session = self._previous_session, None
        if previous is not None:
            self.app.show_session(previous)

    def save_progress(self) -> None:
        """Save the progress of the active lesson."""
        if self.run is not None:
            self.progress.save(self.run)
            self.show_progress_warning()

    def show_progress_warning(self) -> None:
        """Show any warning about reading or writing the progress files, once."""
        if self.progress.warning:
            self.app.notify(self.progress.warning, severity="warning", timeout=15)
            self.progress.warning = ""

    def update(self) -> None:
        """Check the lesson's tasks against the cursor position. Call this before each redraw."""
        if (run := self.run) is None:
            return
        self.app.session = run.session
        before = run.session.cursor.position
        done = run.update()
        if run.session.cursor.position != before:
            self.app.playback.now_ns = run.session.cursor_time_ns
        if done:
            self.save_progress()

    def return_to_present(self) -> None:
        """Move to the lesson's current time if the user has stepped back, so that the next action counts."""
        if self.run is not None:
            self.run.seek_for_intervention()

    # Queries from the app

    def get_block_reason(self, key: KeyBinding) -> str:
        """Return why the lesson blocks a key right now, or "" if the key is allowed."""
        if key.group in (PLAYBACK_GROUP, INTERVENTION_GROUP) and (reason := self.get_freeze_reason(key)):
            return reason
        run, free_play_hint = self.app.guiding_lesson, f"{self.app.keys['lesson.free'].prose_label}: free play"
        if self.run is not None and self.run.hides_cause and key.tab and not TABS[key.tab][0].challenge_name:
            return "That would tell. You have what an admin has: the logs, and the status of each node."
        if run is None:
            return ""
        if key.id == "model":
            return f"The lesson has its own model; {free_play_hint}, with either."
        if key.id == "lecture":
            return f"The lesson shows what it is about; {free_play_hint}."
        if key.id == "whatif" and not (
            run.step and any(isinstance(action, WhatIfAction) for action in run.step.solution)
        ):
            return f"{free_play_hint}; there anything can be left out."
        return ""

    def get_freeze_reason(self, key: KeyBinding | None = None) -> str:
        """Return why the lesson has frozen the cluster, or "" if it hasn't.

        While the user reviews a completed task, a playback `key` can still move through the past.
        """
        run = self.run
        if run is None or not run.is_paused:
            return ""
        is_reviewing = run.phase in (Phase.OBSERVE, Phase.EXPLAIN) and key is not None and key.group == PLAYBACK_GROUP
        if is_reviewing and (not run.is_at_pause_point or (key is not None and key.id.endswith(".back"))):
            return ""
        if run.question is not None:
            answers = ", ".join(CHOICE_KEYS[: len(run.question.choices)]) or "type a time, then enter"
            back = "" if self.is_text_visible else f" {self.app.keys['maximise'].prose_label}: back to the question."
            return f"The cluster holds until you have answered: {answers}.{back}"
        next_key, free_play_key = self.app.keys["lesson.next"].prose_label, self.app.keys["lesson.free"].prose_label
        return f"{next_key} goes on with the lesson; {free_play_key} is free play."

    def is_key_active(self, key_id: str) -> bool:
        """Return whether a lesson key applies now. If it doesn't, the app's own binding handles the key."""
        run = self.run
        if run is None or len(self.app.screen_stack) > 1:
            return False
        if key_id in ("lesson.on", "lesson.up"):
            return any(text.max_scroll_y > 0 for text in self.app.main_screen.query("#lesson-text"))
        if isinstance(self.app.focused, Input):
            return False
        if key_id == "lesson.next":
            return not run.in_free_play and self.is_text_visible and (self.can_advance or self.app.focused is None)
        if key_id == "lesson.hint":
            return not (run.in_free_play or run.finished)
        return True

    def is_answer_letter(self, index: int) -> bool:
        """Return whether any question in this lesson has a choice at `index`.

        Such a letter is reserved for answers during the whole lesson.
        """
        run = self.app.guiding_lesson
        if run is None or not (self.is_key_active("letter") and self.is_text_visible):
            return False
        questions = (question for step in run.lesson.steps for question in (step.predict, step.saw))
        return any(question is not None and index < len(question.choices) for question in questions)

    @property
    def can_advance(self) -> bool:
        """Whether the lesson is only waiting for the user to read the text and continue."""
        run = self.run
        return run is not None and (run.finished or run.phase is Phase.EXPLAIN or run.required_host_model is not None)

    @property
    def expects_text(self) -> bool:
        """Whether the current question takes a typed answer, so that letters aren't shortcuts."""
        question = self.run.question if self.run is not None and self.is_text_visible else None
        return question is not None and bool(question.span)

    @property
    def is_text_visible(self) -> bool:
        """Whether the lesson text is visible, and not hidden by a maximized panel."""
        text = self.app.layout.text
        return text is not None and not text.has_class(ASIDE)

    def get_pause_notice(self) -> str | None:
        """Return the notice to show when playback pauses, or None if the lesson didn't cause the pause."""
        run = self.run
        if run is not None and run.has_failed and self.app.session.pause_reason is not None:
            return "Time has stopped: from here the task cannot be done any more. ✗ says what helps."
        return "" if run is not None and run.is_paused else None

    def describe_answer_keys(self) -> str:
        """Return a help line about the answer letters, or "" if no multiple-choice question is visible."""
        question = self.run.question if self.run is not None and self.is_text_visible else None
        if question is None or not question.choices:
            return ""
        return f"{', '.join(CHOICE_KEYS[: len(question.choices)])} answer the question while it is in sight."

    def get_menu_hints(self, key_id: str) -> LessonHints:
        """Return the lesson's suggestions for the dialog that the key `key_id` opens.

        The suggested node is the first one that an open task mentions, preferring tasks that mention this key. The
        suggested interventions come from the whole lesson, so they don't reveal the answer to this step.
        """
        run = self.app.guiding_lesson
        if run is None or run.step is None:
            return NO_LESSON_HINTS
        placeholder = f"{{key:{key_id}}}"
        open_tasks = sorted((text for text, done in run.tasks if not done), key=lambda text: placeholder not in text)
        nodes = {node_letter(node): node.info.nodeid for node in self.app.list_nodes()}
        mentioned = (nodes[word] for word in re.findall(r"\w+", " ".join(open_tasks)) if word in nodes)
        interventions = [
            action for step in run.lesson.steps for action in step.solution if isinstance(action, Intervention)
        ]
        return LessonHints(interventions, next(mentioned, 0), "\n".join((*open_tasks, run.step.text)))

    def get_footer_keys(self) -> tuple[str, ...]:
        """Return the IDs of the keys that are relevant to the current step."""
        run = self.app.guiding_lesson
        assert run is not None
        if self.expects_text:
            return ("palette",)
        ids = ["lesson.next"] if self.can_advance and self.is_text_visible else [] if run.is_paused else ["lesson.hint"]
        ids += ["lesson.on"] if self.is_key_active("lesson.on") else []
        if run.step is not None and run.phase is Phase.TASK and run.required_host_model is None:
            interventions = [action for action in run.step.solution if isinstance(action, Intervention)]
            needed = sorted(
                {"write" if isinstance(intervention, WriteFile) else "fault" for intervention in interventions},
                reverse=True,
            )
            texts = " ".join((*(text for text, _ in run.tasks), run.step.text, *run.step.hints, run.near_miss_text))
            ids += [key_id for key_id in self.app.keys if f"{{key:{key_id}}}" in texts]
            ids += [*needed, "stage.back", "stage.next", "play"]
        return tuple(dict.fromkeys((*ids, "lesson.free", "words", "course")))

    def fill_placeholders(self, text: str) -> str:
        """Fill in the values from the run, and the key and fault names, in a lesson text."""
        return fill_ui_placeholders(self.run.render_text(text) if self.run is not None else text, self.app.keys)

    # Lesson keys

    def choose_answer(self, index: int) -> None:
        """Answer with the choice at `index`, or show a notice if that choice isn't available now."""
        assert self.run is not None
        question = self.run.question
        if question is None:
            self.app.show_notice(f"“{CHOICE_KEYS[index]}” is an answer, and nothing is asked now.")
        elif index >= len(question.choices):
            self.app.show_notice(self.get_freeze_reason())
        else:
            self.answer(index)

    def answer(self, number: int) -> None:
        """Answer the current question with the index of a choice, or with a duration in nanoseconds."""
        run = self.run
        if run is None or run.question is None:
            return
        question = run.question if run.phase is Phase.PREDICT else None
        run.answer(number)
        self.save_progress()
        notice = ""
        if question is not None and run.phase is Phase.TASK:
            notice = f"Noted: {question.format_short_answer(run.predictions[run.index])}. Now try it."
        self.app.playback.refresh_after_move(suppress_highlights=True, notice=notice)

    def advance(self) -> None:
        """Continue to the next step, host model, or lesson, or show what the user still has to do."""
        run = self.run
        assert run is not None
        if not self.can_advance:
            self.app.show_notice(
                self.get_freeze_reason() or f"▸ says what is to do. {self.app.keys['lesson.hint'].prose_label}: a hint."
            )
            return
        self.app.playback.pause()
        if run.finished:
            self._leave_finished(run)
            return
        if run.required_host_model is not None:
            self.app.session = run.switch_host_model()
        else:
            run.next_step()
        self.save_progress()
        self.app.playback.refresh_after_move(suppress_highlights=True)

    def _leave_finished(self, run: LessonRun) -> None:
        """Replay a solved challenge, start the next lesson, or show the course summary."""
        if is_challenge(run.lesson):
            self.app.challenges.replay(run)
            return
        self.save_progress()
        if (next_lesson := self.app.main_menu.find_next_lesson()) is not None:
            self.start(next_lesson)
        else:
            self.app.main_menu.show_course_summary()

    def show_hint(self) -> None:
        """Show the next hint. After the last hint, play the solution."""
        run = self.run
        assert run is not None
        if reason := self.get_freeze_reason():
            self.app.show_notice(reason)
            return
        if run.reveal_hint():
            self.app.refresh_panels()
            return
        playback = self.app.playback
        playback.pause()
        playback.run_job(
            solve_task_job(run),
            lambda _: playback.refresh_after_move(suppress_highlights=True, notice="Shown: this is what comes of it."),
        )

    def toggle_free_play(self) -> None:
        """Switch to free play, or return to the lesson with the cluster as it was before."""
        run = self.run
        assert run is not None
        self.app.playback.pause()
        if run.in_free_play:
            self.app.start_autosave(None)
            run.end_free_play()
            self.app.session = run.session
            notice = "The lesson goes on; what you played is kept as a branch."
        else:
            panels = run.lesson.get_visible_panels(min(run.index, len(run.lesson.steps) - 1))
            run.start_free_play()
            self.save_progress()
            self.app.start_autosave(self.app.session)
            self.app.layout.keep_in_play(panels)
            notice = f"{self.app.keys['lesson.free'].prose_label} goes on with the lesson."
            has_ha = not isinstance(self.app.session, Simulation) or self.app.session.scenario.ha.nodes
            # The lesson is about quorum, so the user might expect a node to be fenced.
            if not has_ha and "states" in panels:
                fault_key = self.app.keys["fault"].prose_label
                notice += f" No VM is under HA here, so no node is reset: {fault_key} O makes one, {fault_key} j “add vm:100”."
        self.app.playback.refresh_after_move(suppress_highlights=True, notice=notice)

    def scroll(self, pages: int) -> None:
        """Scroll the lesson text by `pages`, or up if `pages` is negative."""
        for text in self.app.main_screen.query("#lesson-text"):
            text.scroll_relative(y=pages * max(1, text.size.height - 1), animate=False, immediate=True)


def create_lesson_app(
    lesson: Lesson, progress: ProgressStore | None = None, settings: Settings | None = None
) -> TotemvizApp:
    """Create an app that resumes `lesson` where the user left off.

    Raises:
        LessonError: The lesson refers to a key, fault, or panel that doesn't exist.
    """
    validate_ui_references(lesson)
    progress = progress if progress is not None else ProgressStore()
    run = progress.resume(lesson)
    app = TotemvizApp(run.session, settings)
    app.active_lesson, app.lesson.progress = run, progress
    app.call_later(app.lesson.show_progress_warning)
    return app


async def run_lesson(lesson: Lesson) -> ExitResult:
    """Run the app with a lesson until the user quits. An invalid lesson raises `LessonError`."""
    return await create_lesson_app(lesson, settings=load_settings()).run_until_exit()
