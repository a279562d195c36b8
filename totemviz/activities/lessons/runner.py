"""The state machine that takes a learner through the phases and steps of a lesson.

A step can have a prediction, a task, a question about what happened, and an explanation (see `Phase`). Progress is tied
to event IDs in the session's timeline. An undo creates another branch of that timeline, so it can reopen a task.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from totemviz.activities.lessons import sessions
from totemviz.activities.lessons.answer_input import OrderPicker
from totemviz.activities.lessons.dead_ends import DeadEndWatch, iter_extra_actions
from totemviz.activities.lessons.free_play_bookmark import LESSON_BRANCH_NAME, Bookmark
from totemviz.activities.lessons.lesson_state import LessonState
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import QuizAnswer
from totemviz.activities.lessons.rereading import PageHistory
from totemviz.activities.lessons.schema import Lesson, LessonStep
from totemviz.activities.lessons.task_guide import TaskGuide
from totemviz.activities.lessons.task_tracker import TaskTracker
from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.jobs import Job, run_job
from totemviz.model.steps.step import Moment
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import Scenario

_NO_UNDO_LIMIT = -1


class LessonRunSnapshot(NamedTuple):
    """The learner's progress in a lesson, which `LessonRun.restore` continues from.

    Attributes:
        step_index: The index of the current step, starting at 0.
        predictions: The learner's answers to the questions before the tasks, by step index.
        completed_at: The ID of the event that completed each task, by step index.
        named_events: The event that met each named task check, by check name.
        start_event_id: The ID of the event at which the lesson began.
    """

    step_index: int
    predictions: dict[int, QuizAnswer]
    completed_at: dict[int, int]
    named_events: dict[str, Event]
    start_event_id: int


def _count_common_events(first: Timeline, second: Timeline) -> int:
    """Return the number of events that two timelines share before they diverge."""
    for count, (one, other) in enumerate(zip(first, second, strict=False)):
        if one is not other and one != other:  # Branches share most event objects, so the first test saves time.
            return count
    return min(len(first), len(second))


class LessonRun(LessonState):
    """One attempt at a lesson, which takes the learner through the questions and tasks of each step.

    Use `LessonRun.open(lesson)` to start a lesson, and call `update` after each change to the session. The constructor
    takes the lesson and an existing session, and starts the first step at the session's cursor, or else continues
    from `progress`. The base class reports the learner's position.

    Attributes:
        guide: The checklist, the hints, and the expected actions of the current task.
        pages: The earlier pages, which the learner can reread. While a page is shown, `index` and `session` refer to
            that page, and the lesson is paused as it is for an explanation.
        retry_feedback: The feedback on a wrong answer to the question after the task, or "" if there is none.
        measure_solution_ns: Returns the virtual time that the solution of the step at an index takes, or None until
            that is known. Dead ends are detected only after `model_run.watch_for_dead_ends` has set this.
    """

    def __init__(self, lesson: Lesson, session: Session, progress: LessonRunSnapshot | None = None) -> None:
        super().__init__(lesson, session)
        self.guide = TaskGuide(self)
        self.pages = PageHistory(self)
        self.retry_feedback = ""
        self.measure_solution_ns: Callable[[int], int | None] | None = None
        self._order_picker = OrderPicker()
        self._prediction_asked_at: Moment | None = None
        self._newly_completed: list[LessonStep] = []
        self._bookmark: Bookmark | None = None
        self._watches: dict[tuple[TaskTracker, int], DeadEndWatch] = {}  # At most one, by task and number of actions.
        self._connect(session)
        if progress is not None:
            self._load_progress(progress)
        self._enter_phase()

    def _load_progress(self, progress: LessonRunSnapshot) -> None:
        self.index = max(0, min(progress.step_index, len(self.lesson.steps)))
        self.start_event_id = progress.start_event_id
        self.predictions = dict(progress.predictions)
        self.completed_at = dict(progress.completed_at)
        self.named_events = dict(progress.named_events)
        if self.step is not None and self.step.live:  # Live runs aren't saved, so reopen the task.
            self.completed_at.pop(self.index, None)
        first_index_in_session = min(self.completed_at, default=self.index)
        for index in range(first_index_in_session, self.index):
            self.pages.remember_step(index)

    @classmethod
    def open(cls, lesson: Lesson) -> LessonRun:
        """Start a lesson at its first step, on a new simulation or on the recording that the step names."""
        return run_job(cls.open_job(lesson))

    @classmethod
    def open_job(cls, lesson: Lesson) -> Job[LessonRun]:
        """Return a job that starts a lesson as `open` does. It yields its progress, from 0 to 1."""
        session = yield from sessions.open_first_session_job(lesson)
        return cls(lesson, session)

    @classmethod
    def restore(cls, lesson: Lesson, source: Scenario | str, position: int, progress: LessonRunSnapshot) -> LessonRun:
        """Return a run that continues where an earlier run of the same lesson was saved.

        Args:
            lesson: The lesson, with the same variant and order of choices as in the earlier run.
            source: The scenario from `export_scenario`, or the name of an example recording.
            position: The ID of the event at the saved cursor. If the learner had stepped back, the run continues at
                its latest action or completed task instead.
            progress: The learner's progress.
        """
        actions = () if isinstance(source, str) else source.interventions
        action_id = max((action.after_event + 1 for action in actions if action.has_exact_position), default=-1)
        last_id = max(position, progress.start_event_id, *progress.completed_at.values())
        session = sessions.restore_session(lesson, source, max(last_id, action_id))
        if action_id > last_id:  # Include the action's immediate effects, or the checklist would ask for it again.
            session.cursor.move_to(len(session.timeline) - 1)
        return cls(lesson, session, progress)

    def restore_predictions(self, predictions: dict[int, QuizAnswer]) -> None:
        """Take over valid predictions from an earlier run, by step index. Their questions aren't asked again."""
        self.predictions.update(predictions)
        if self.phase is Phase.PREDICT and self.index in predictions:
            self._enter_phase(after=self.phase)

    def snapshot(self) -> Callable[[], LessonRun]:
        """Return a function that creates an independent copy of the run at its current step and cursor position.

        Each call of the function replays the simulation. The copy starts at the first unfinished phase of the step,
        with no hints revealed.
        """
        scenario, position = self.export_scenario()
        progress = LessonRunSnapshot(
            self.index, dict(self.predictions), dict(self.completed_at), dict(self.named_events), self.start_event_id
        )
        return partial(self.restore, self.lesson, scenario or self.session.example_name, position, progress)

    def export_scenario(self) -> tuple[Scenario | None, int]:
        """Return a scenario that reproduces the run, and the ID of the event at the cursor.

        While the lesson is suspended for free play, both values describe the point of suspension. The scenario is
        None if the session is a recording.
        """
        if not isinstance(self.session, Simulation):
            return None, self.session.cursor.position
        bookmark = self._bookmark if self._bookmark is not None else Bookmark.at_cursor(self.session)
        return bookmark.branch.world.get_scenario_until(bookmark.event_count - 1), bookmark.position

    # Learner input

    def update(self) -> list[LessonStep]:
        """Check the events up to the cursor, and return the steps whose tasks were completed since the last call.

        While the lesson is paused, this moves the cursor back if it is past the event that completed the task. While a
        prediction is pending, the cursor can only move to the past.
        """
        self._check_task()
        if watch := self.dead_end_watch:
            watch.update()
        if self._newly_completed and self.has_performed_task:
            self._pause_on_cascade_step()
        if self.is_paused:
            self._limit_cursor()
        completed_steps = self._newly_completed
        self._newly_completed = []
        return completed_steps

    def _limit_cursor(self) -> None:
        """Move the cursor back if it is past the point at which the lesson has paused."""
        session = self.session
        if session.cursor.position > self.pause_event_id:
            session.cursor.move_to(self.pause_event_id)
        if self.phase is Phase.PREDICT:
            if self._prediction_asked_at is None:
                self._prediction_asked_at = session.moment
            elif session.moment > self._prediction_asked_at:
                session.seek(self._prediction_asked_at.event_id, self._prediction_asked_at.time_ns)

    def _pause_on_cascade_step(self) -> None:
        """If the event that completed the task belongs to a cascade step, pause at the end of that step.

        A cascade step shows one effect of a fault. The step can include a few status reports that follow the event.
        """
        event = self._timeline[self.pause_event_id]
        just_before = Moment(event.time_ns, event.id - 1)
        cascade_step = next(self.session.cascade.iter_after(just_before), None)
        if cascade_step is None or cascade_step.moment.time_ns != event.time_ns:
            return
        if any(span.id == event.id for span in cascade_step.spans):
            self.pause_event_id = cascade_step.moment.event_id
            self.completed_at[self.index] = cascade_step.moment.event_id
            self.session.show(cascade_step)

    def answer(self, number: int) -> None:
        """Answer the open question, and continue with the next phase if the answer is accepted.

        Any prediction (the question before the task) is accepted. If the answer to the question after the task is
        wrong, `retry_feedback` is set, and the question stays open.

        Args:
            number: For a duration question, the duration in nanoseconds that the learner typed. Otherwise, the index
                of a choice, starting at 0. For an ordering question, call this once per choice, earliest first.
                Repeating a choice removes it from the order.

        Raises:
            ValueError: No question is open, or the answer is out of range.
        """
        question = self.question
        if question is None:
            raise ValueError("No question is open.")
        answer: QuizAnswer = int(number)
        if question.is_ordering and 0 <= number < len(question.choices):
            self._order_picker.pick(question, number, self.named_events)
            if len(self.partial_order) < len(question.choices):
                return
            answer = self.partial_order
        if not question.is_valid_answer(answer):
            raise ValueError("That isn't a valid answer to this question.")
        if self.phase is Phase.PREDICT:
            self.predictions[self.index] = answer
            self._return_from_looking_back()
        else:
            self._order_picker.begin_next_attempt()
            self.retry_feedback = "" if question.grade(answer, self.named_events) else question.get_feedback(answer)
            if self.retry_feedback:
                return
        self._enter_phase(after=self.phase)

    @property
    def partial_order(self) -> tuple[int, ...]:
        """The indexes of the choices that the learner has picked so far in an ordering question."""
        return self._order_picker.picked

    def next_step(self) -> None:
        """Dismiss the explanation and start the next step. Raise `ValueError` in any other phase, or when rereading."""
        if self.phase is not Phase.EXPLAIN or self.pages.shown is not None:
            raise ValueError("No explanation is being shown.")
        self._return_from_looking_back()
        self._enter_phase(after=self.phase)

    def _return_from_looking_back(self) -> None:
        """Return to where the lesson paused, so that the next task's interventions don't create a branch."""
        if self._prediction_asked_at is not None:
            self.session.seek(self._prediction_asked_at.event_id, self._prediction_asked_at.time_ns)
        self.seek_forward_to(self.pause_event_id)

    # Dead ends

    @property
    def dead_end_watch(self) -> DeadEndWatch | None:
        """The watch for the learner's actions so far, or None unless the lesson is at a task in a simulation."""
        session = self.session
        measure_ns = self.measure_solution_ns
        if measure_ns is None or self.tracker is None or self.in_free_play or not isinstance(session, Simulation):
            return None
        key = self.tracker, len(session.world.applied)
        if key not in self._watches:
            self._watches = {key: DeadEndWatch(self, self.guide, partial(measure_ns, self.index))}
        return self._watches[key]

    @property
    def is_undo_offered(self) -> bool:
        """Whether an extra action seems to prevent the task from completing."""
        watch = self.dead_end_watch
        return watch is not None and watch.is_undo_offered

    @property
    def has_extra_action(self) -> bool:
        """Whether the run differs from the one that the lesson's text describes. This is False while rereading."""
        return self.pages.shown is None and next(iter_extra_actions(self), None) is not None

    @property
    def headline(self) -> str:
        """The lesson's headline, or "" after an extra action, because only the narration is then sure to be true."""
        headline = super().headline
        return "" if headline and self.has_extra_action else headline

    def continue_from(self, other: LessonRun) -> None:
        """Take over the session and the position of another run of the lesson, which must not be used afterward."""
        self._connect(other.session)
        self.index = other.index
        self.start_event_id = other.start_event_id
        self.completed_at = other.completed_at
        self.named_events = other.named_events
        self.guide.hints_shown = 0
        self._enter_phase()

    # Switching sessions

    def switch_session(self) -> None:
        """Open the recording that the step requires, or rerun the scenario in the host model that it requires.

        A new simulation starts at the beginning of the lesson, before the first intervention. This does nothing unless
        `needs_new_session` is true.

        Raises:
            UserError: The recording can't be downloaded, which happens only in a browser.
        """
        model = self.required_host_model
        if self.required_recording:
            self.attach(sessions.open_recording(self.required_recording))
        elif model is not None and isinstance(self.session, Simulation):
            self.attach(sessions.restart_in_host_model(self.lesson, self.session, model))

    def attach(self, session: Session) -> None:
        """Continue the current step in another session. Events up to its cursor don't count toward the task.

        This resets `completed_at`, so the step's task is open again. A simulation is set up to pause for the lesson.
        """
        self._connect(session)
        self._enter_phase()

    def _connect(self, session: Session) -> None:
        self.session = session
        if isinstance(session, Simulation):
            session.should_pause = self._should_pause
            session.undo_limit = self._get_undo_limit
        self._timeline = session.timeline
        self.completed_at = {}
        self.start_event_id = session.cursor.position

    def _get_undo_limit(self) -> int:
        """Return the ID of the event after which interventions can be undone. Earlier tasks must stay complete."""
        return _NO_UNDO_LIMIT if self.in_free_play or self.finished else self.task_start_id

    # Free play

    def start_free_play(self) -> None:
        """Suspend the lesson, so that it neither checks tasks nor pauses until `end_free_play`."""
        session = self.session
        if isinstance(session, Simulation) and not self.in_free_play:
            self._bookmark = Bookmark.at_cursor(session)
        self.in_free_play = True

    def end_free_play(self) -> None:
        """Resume the lesson where `start_free_play` suspended it. The learner's experiments remain as a branch."""
        bookmark = self._bookmark
        self._bookmark = None
        session = self.session
        if bookmark is not None and isinstance(session, Simulation):
            bookmark.restore(session)
        self.in_free_play = False
        self.update()

    # Transitions

    def _should_pause(self) -> bool:
        """Return whether the simulation must pause. This runs before every event, so it must be fast."""
        tracker = self.tracker
        event = self.session.cursor.event
        is_irrelevant = tracker is not None and event is not None and not tracker.is_relevant(event, self.session)
        if not is_irrelevant:
            self._check_task()
        if (watch := self.dead_end_watch) and watch.should_pause():
            return True
        if is_irrelevant:
            return False
        if self.guide.is_awaiting_intervention:
            return True
        if self.is_paused and self.is_at_pause_point:
            return True
        if self.tracker is None or self.in_free_play:
            return False
        failed_at = self.tracker.failed_at
        return failed_at is not None and self.session.cursor.position >= failed_at

    def _check_task(self) -> None:
        if self.in_free_play or self.pages.shown is not None:
            return
        self._handle_branch_change()
        is_at_task = self.phase is Phase.TASK and not self.finished
        if is_at_task and self.live is not None and self.live.is_done:
            self._complete_task(self.task_start_id)
        # Completing a task can open the next one, which the same events might complete too.
        while self.tracker is not None:
            is_complete = self.tracker.update(self.session)
            if not is_complete:
                break
            self.pause_event_id = self.tracker.completed_at
            self.named_events |= self.tracker.named_events
            self._complete_task(self.tracker.completed_at)

    def _complete_task(self, event_id: int) -> None:
        self.completed_at[self.index] = event_id
        self._newly_completed.append(self.lesson.steps[self.index])
        self._enter_phase(after=self.phase)

    def _enter_phase(self, after: Phase | None = None) -> None:
        """Enter the first pending phase of the current step that follows `after`, or else the next step."""
        step = self.step
        self.retry_feedback = ""
        self._order_picker.picked = ()
        self.tracker = None
        self._prediction_asked_at = None
        if step is None:
            return
        phase = self._find_pending_phase(step, after)
        if phase is None:
            self._enter_next_step()
            # Return a learner who stepped back to the point where the lesson continues.
            self.seek_forward_to(self.pause_event_id)
            return
        self.phase = phase
        self.pages.remember_step(self.index)
        self.pause_event_id = self.completed_at.get(self.index, self.task_start_id)
        is_simulator_task = phase is Phase.TASK and step.live is None
        if is_simulator_task and not self.needs_new_session:
            self._apply_background_interventions(step)
            self.tracker = TaskTracker(step, self.session, self.task_start_id)

    def _find_pending_phase(self, step: LessonStep, after: Phase | None) -> Phase | None:
        question = step.saw
        can_ask = (
            question is not None and question.is_asked and question.get_correct_answer(self.named_events) is not None
        )
        is_pending = {
            Phase.PREDICT: step.predict is not None and self.index not in self.predictions,
            Phase.TASK: bool(step.task) and self.index not in self.completed_at,
            Phase.OBSERVE: can_ask,
            Phase.EXPLAIN: bool(self.explanation),
        }
        phases = list(Phase)
        if after is not None:
            phases = phases[phases.index(after) + 1 :]
        return next((phase for phase in phases if is_pending[phase]), None)

    def _enter_next_step(self) -> None:
        self.pages.remember_step(self.index)
        previous_start_id = self.task_start_id
        self.index += 1
        self.guide.hints_shown = 0
        if self.step is not None and self.step.rewind:
            self._rewind_to(previous_start_id)
        else:
            self._enter_phase()

    def _rewind_to(self, event_id: int) -> None:
        """Go back to an event, and start a new branch without the later events. Keep the old branch for rereading."""
        self.session.seek(event_id, time_ns=0)
        if isinstance(self.session, Simulation):
            run_job(self.session.fork_job(LESSON_BRANCH_NAME))
        self.attach(self.session)  # Otherwise, the new branch would reopen the previous task.

    def _apply_background_interventions(self, step: LessonStep) -> None:
        """Apply the step's `meanwhile` interventions, except those already applied on this branch."""
        session = self.session
        if not isinstance(session, Simulation):
            return
        # Applying an intervention sets other fields, such as its time, so compare only what it does.
        scripted = (intervention for intervention in self.list_task_interventions() if intervention.scripted)
        already_applied = [(intervention.action_name, intervention.arguments) for intervention in scripted]
        for intervention in step.meanwhile:
            if (intervention.action_name, intervention.arguments) not in already_applied:
                session.intervene(intervention)

    def _handle_branch_change(self) -> None:
        """Reopen any tasks that were completed after the point where the new branch diverges."""
        if self.session.timeline is self._timeline:
            return
        if self.needs_new_session:
            return  # This run is unrelated, and the lesson will ask to switch to its own host model.
        last_common_id = _count_common_events(self._timeline, self.session.timeline) - 1
        self._timeline = self.session.timeline
        undone_steps = [index for index, event_id in self.completed_at.items() if event_id > last_common_id]
        self.completed_at = {
            index: event_id for index, event_id in self.completed_at.items() if index not in undone_steps
        }
        self.start_event_id = min(self.start_event_id, last_common_id)
        if undone_steps:
            self.index = min(undone_steps)
            self.guide.hints_shown = 0
        if undone_steps or self.phase is Phase.TASK:
            self._enter_phase()
        self.pause_event_id = min(self.pause_event_id, last_common_id)
