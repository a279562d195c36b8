"""The state machine that takes a learner through the steps of a lesson."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from functools import partial
from itertools import groupby, islice, takewhile
from typing import NamedTuple, cast

import msgspec

from totemviz.events.events import Event
from totemviz.lessons.free_play_bookmark import LESSON_BRANCH_NAME, Bookmark
from totemviz.lessons.hints import find_performed_actions, list_hints
from totemviz.lessons.learner_actions import TIMED_COMMANDS, LessonAction, StepForwardAction, WaitAction, get_command_id
from totemviz.lessons.live_tasks import LiveTask, create_live_task
from totemviz.lessons.placeholders import fill_placeholders
from totemviz.lessons.quiz import Question, QuizAnswer
from totemviz.lessons.recordings import find_recording
from totemviz.lessons.schema import NEAR_MISS_EVENT_NAME, Lesson, LessonStep
from totemviz.lessons.step_explanation import format_correct_answer, format_step_explanation, format_verdict
from totemviz.lessons.task_tracker import TaskTracker
from totemviz.lessons.tracks import LESSONS_AFTER_TIMEOUTS
from totemviz.model.steps.focus import get_focus
from totemviz.model.steps.layers import Layer, resolve_layers, resolve_step_layers
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.jobs import Job, run_job
from totemviz.session.pacer import Pacer
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import TOKEN_LOSS_STATES, Stepper
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention, Intervention
from totemviz.sim.scenario import Scenario
from totemviz.units import MS, Duration


class Phase(Enum):
    """The phases of a lesson step, in order. The simulation runs only during the task phase.

    The learner predicts what will happen (`PREDICT`), performs the task (`TASK`), answers a question about what
    happened (`OBSERVE`), and reads the explanation (`EXPLAIN`). A step skips the phases for which it has no content.
    """

    PREDICT = "predict"
    TASK = "task"
    OBSERVE = "saw"
    EXPLAIN = "why"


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


class LessonPage(NamedTuple):
    """The introduction or the explanation of the step with the zero-based index `step_index`."""

    step_index: int
    is_explanation: bool


class _Place(NamedTuple):
    """The state of a run at one point in a lesson. The fields correspond to the attributes of `LessonRun`."""

    step_index: int
    session: Session
    branch: Branch | None
    moment: Moment
    completed_at: dict[int, int]
    pause_event_id: int
    phase: Phase = Phase.EXPLAIN
    tracker: TaskTracker | None = None


def _open_recording(name: str) -> Session:
    """Return a session of an example recording, with the cursor just before its fault."""
    recording = find_recording(name)
    session = recording.open_session()
    session.cursor.seek_time(recording.get_fault_time_ns(session.timeline))
    return session


def _is_about_token_loss(lesson: Lesson, index: int) -> bool:
    """Return whether a step shows the timers or the phases of a membership change, or waits for one of them."""
    names = lesson.get_shown_names(index)
    if "timers" in names or "phases" in names or get_focus(resolve_step_layers(names)).stops_at_phases:
        return True
    return any(
        check.event in ("timer_expired", "state_entered") or check.where.get("state") in TOKEN_LOSS_STATES
        for check in lesson.steps[index].check
    )


class LessonRun:
    """One attempt at a lesson, which takes the learner through the questions and tasks of each step.

    Use `LessonRun.open(lesson)` to start a lesson, and call `update` after each change to the session. The constructor
    takes the lesson and an existing session, and starts the first step at the session's cursor, or else continues
    from `progress`.

    Attributes:
        lesson: The lesson that is being played.
        session: The simulation or recording on which the current step runs.
        index: The index of the current step, starting at 0. It equals the number of steps when the lesson is finished.
        hints_shown: The number of hints that the learner has requested in the current step.
        phase: The phase of the current step.
        in_free_play: Whether the learner has left the lesson to experiment.
        reread_page: The earlier page that the learner is rereading, or None. While it is set, `index` and `session`
            belong to that page, and the lesson is paused as it is for an explanation.
        start_event_id: The ID of the event at which the lesson began.
    """

    def __init__(self, lesson: Lesson, session: Session, progress: LessonRunSnapshot | None = None) -> None:
        self.lesson = lesson
        self.index = 0
        self.phase = Phase.TASK
        self.in_free_play = False
        self.reread_page: LessonPage | None = None
        self.hints_shown = 0
        self.predictions: dict[int, QuizAnswer] = {}
        """The learner's predictions, by step index."""
        self.partial_order: tuple[int, ...] = ()
        """The indexes of the choices that the learner has picked so far in an ordering question."""
        self._previous_order: tuple[int, ...] = ()
        self.completed_at: dict[int, int] = {}
        """The ID of the event that completed each task on the current branch, by step index."""
        self.named_events: dict[str, Event] = {}
        """The event that met each named check, by check name."""
        self.retry_feedback = ""
        """The feedback for the last answer to an observation question if it was wrong, otherwise ""."""
        self._live_tasks: dict[int, LiveTask] = {}
        self._pause_event_id = -1
        self._asked_at: tuple[int, int] | None = None
        self._tracker: TaskTracker | None = None
        self._newly_completed: list[LessonStep] = []
        self._bookmark: Bookmark | None = None
        self._pages: dict[LessonPage, _Place] = {}
        self._place_before_rereading: _Place | None = None
        self._connect(session)
        if progress is not None:
            self.index = max(0, min(progress.step_index, len(lesson.steps)))
            self.start_event_id = progress.start_event_id
            self.predictions = dict(progress.predictions)
            self.completed_at = dict(progress.completed_at)
            self.named_events = dict(progress.named_events)
            if self.step is not None and self.step.live:  # Its run isn't saved, so the task is open again.
                self.completed_at.pop(self.index, None)
            for index in range(min(self.completed_at, default=self.index), self.index):
                self._remember_pages(index)
        self._enter_phase()

    @classmethod
    def open(cls, lesson: Lesson) -> LessonRun:
        """Start a lesson at its first step, on a new simulation that has run to the lesson's start time.

        If the first step names an example recording, that recording is opened instead, just before its fault.
        """
        return run_job(cls.open_job(lesson))

    @classmethod
    def open_job(cls, lesson: Lesson) -> Job[LessonRun]:
        """Return a job that starts a lesson at its first step, and returns the new run.

        The job simulates a new cluster up to the lesson's start time. If the first step names an example recording, the
        job opens that recording instead, with the cursor just before its fault.

        Yields:
            The progress, from 0 to 1. The work happens only while the job is iterated.
        """
        if name := lesson.get_recording_name(0):
            return cls(lesson, _open_recording(name))
        session = Simulation(lesson.scenario, lesson.conf)
        yield from session.advance_job(lesson.start)
        return cls(lesson, session)

    @classmethod
    def restore(cls, lesson: Lesson, source: Scenario | str, position: int, progress: LessonRunSnapshot) -> LessonRun:
        """Return a run that continues where an earlier run of the same lesson was saved.

        Args:
            lesson: The lesson, with the same variant and order of choices as in the earlier run.
            source: The scenario from `export_scenario`, or the name of an example recording.
            position: The ID of the event at which to put the cursor.
            progress: The learner's progress at that event.
        """
        session = _open_recording(source) if isinstance(source, str) else Simulation(source, lesson.conf)
        if isinstance(session, Simulation):
            while len(session.timeline) <= position and session.world.step(by_stage=True):
                pass
        session.cursor.move_to(position)
        return cls(lesson, session, progress)

    def snapshot(self) -> Callable[[], LessonRun]:
        """Return a function that creates an independent copy of the run at its current step and cursor position.

        Each call of the function replays the simulation. The copy starts at the first unfinished phase of the step,
        with no hints revealed.
        """
        scenario, position = self.export_scenario()
        progress = LessonRunSnapshot(
            self.index, {**self.predictions}, {**self.completed_at}, {**self.named_events}, self.start_event_id
        )
        return partial(self.restore, self.lesson, scenario or self.session.example_name, position, progress)

    # Current state

    @property
    def step(self) -> LessonStep | None:
        """The current step, or None if the lesson is finished."""
        return self.lesson.steps[self.index] if self.index < len(self.lesson.steps) else None

    @property
    def finished(self) -> bool:
        """Whether the learner has completed the last step."""
        return self.step is None

    @property
    def live(self) -> LiveTask | None:
        """The task of the live step that is shown, or None. The end of a lesson shows its last step."""
        index = min(self.index, len(self.lesson.steps) - 1)
        return self._get_live_task(index) if self.lesson.steps[index].live else None

    def _get_live_task(self, index: int) -> LiveTask:
        if index not in self._live_tasks:
            setup = self.lesson.steps[index].live
            assert setup is not None
            is_resumed = index - 1 not in self._live_tasks
            previous = self._get_live_task(index - 1) if setup.continues else None
            if previous is not None and is_resumed:
                run_job(previous.solve_job())
            self._live_tasks[index] = create_live_task(setup, previous)
        return self._live_tasks[index]

    @property
    def layers(self) -> frozenset[Layer]:
        """The layers that determine where the arrow keys and playback stop in the current lesson step."""
        return resolve_step_layers(self.lesson.get_shown_names(min(self.index, len(self.lesson.steps) - 1)))

    @property
    def upcoming_layers(self) -> frozenset[Layer]:
        """The current layers, plus those that later steps add before any step removes a layer."""
        layers = self.layers
        for index in range(self.index + 1, len(self.lesson.steps)):
            following = resolve_layers(self.lesson.get_shown_names(index))
            if not following >= layers:
                break
            layers = following
        return layers

    @property
    def stepper(self) -> Stepper:
        """A stepper for the current lesson step. Once the course has taught the token timeout, it is skipped."""
        index = min(self.index, len(self.lesson.steps) - 1)
        skips_token_loss = self.lesson.name in LESSONS_AFTER_TIMEOUTS and not _is_about_token_loss(self.lesson, index)
        return Stepper(self.session, self.layers, is_guided=True, skips_token_loss=skips_token_loss)

    def is_at_task(self, index: int) -> bool:
        """Return whether the learner is working on the task of the step with this zero-based index."""
        return self.index == index and self.phase is Phase.TASK

    def create_pacer(self) -> Pacer:
        """Return a pacer that plays the current step from the cursor, until the lesson pauses it."""
        return Pacer(self.stepper, self.step.speed if self.step else None)

    @property
    def step_counter(self) -> tuple[int, int]:
        """The number of the current step, starting at 1, and the total number of steps."""
        total = len(self.lesson.steps)
        return min(self.index + 1, total), total

    @property
    def progress_key(self) -> tuple[int, Phase, bool]:
        """The tuple (step index, phase, `needs_new_session`), which callers compare to detect progress."""
        return self.index, self.phase, self.needs_new_session

    @property
    def question(self) -> Question | None:
        """The question that the learner must answer before the simulation continues, or None."""
        if self.step is None or self.in_free_play or self.needs_new_session:
            return None
        return {Phase.PREDICT: self.step.predict, Phase.OBSERVE: self.step.saw}.get(self.phase)

    @property
    def is_paused(self) -> bool:
        """Whether the lesson currently prevents the simulation from advancing."""
        return not self.in_free_play and not self.finished and (self.phase is not Phase.TASK or self.needs_new_session)

    @property
    def is_at_pause_point(self) -> bool:
        """Whether the cursor is at or past the event at which the lesson pauses for a question or an explanation.

        That event is the one that completed the current task, or the start of the task if it isn't complete yet. The
        value is meaningful only while `is_paused` is true.
        """
        return self.session.cursor.position >= self._pause_event_id

    @property
    def required_host_model(self) -> HostModel | None:
        """The host model (how disk stalls affect corosync) that this step needs, or None if no switch is needed."""
        if self.step is None or self.in_free_play or not isinstance(self.session, Simulation):
            return None
        model = self.lesson.get_host_model(self.index)
        return model if self.session.scenario.host_model is not model else None

    @property
    def required_recording(self) -> str:
        """The name of the recording that must be opened for this step, or "" if the session already fits."""
        name = "" if self.finished or self.in_free_play else self.lesson.get_recording_name(self.index)
        return "" if name == self.session.example_name else name

    @property
    def needs_new_session(self) -> bool:
        """Whether the step needs another recording or host model, so that it can begin only after `switch_session`."""
        return self.required_host_model is not None or bool(self.required_recording)

    @property
    def has_failed(self) -> bool:
        """Whether the learner made a mistake that must be undone before the current task can be completed."""
        return self._tracker is not None and self._tracker.failed_at is not None

    @property
    def near_miss_text(self) -> str:
        """The feedback on a mistake that the learner made in the current task, or "" if there is none.

        In the simulator, only the mistakes that the step anticipates in its `near` list are recognized.
        """
        if self.live is not None and self.is_at_task(self.index) and not self.finished:
            return self.live.feedback
        if self._tracker is None or self._tracker.near_miss is None or self.phase is not Phase.TASK:
            return ""
        near_miss, event = self._tracker.near_miss
        events = self.named_events | {NEAR_MISS_EVENT_NAME: event}
        return fill_placeholders(near_miss.say, events, self._timeline.start.timeouts_ms)

    @property
    def hides_cause(self) -> bool:
        """Whether the UI must hide the cause of the incident, because the learner has yet to identify it."""
        question_index = next(
            (i for i, step in enumerate(self.lesson.steps) if step.saw and step.saw.of == "cause"), -1
        )
        return not self.in_free_play and (self.index, self.phase is Phase.EXPLAIN) < (question_index, True)

    @property
    def tasks(self) -> tuple[tuple[str, bool], ...]:
        """The checklist of the current step, as (text, is complete) pairs. It is empty if the lesson is finished.

        The subtasks come first. The last pair is the step's main task, which is always marked as incomplete.
        """
        if self.step is None:
            return ()
        if self.live is not None and self.step.live is not None and self.step.live.subtask:
            return (self.step.live.subtask, self.live.is_subtask_done), (self.step.task, False)
        tracker = self._tracker
        results = (False,) * len(self.step.check) if tracker is None else tracker.list_check_results(self.session)
        subtasks = [(check.task, is_met) for check, is_met in zip(self.step.check, results, strict=True) if check.task]
        return (*subtasks, (self.step.task, False))

    @property
    def has_performed_task(self) -> bool:
        """Whether the current step's task is complete, and was completed by an event after the start of the task.

        This is false for a task that was already met when it began, such as one that only asks to read the screen.
        """
        return self.completed_at.get(self.index, -1) > self._task_start_id

    @property
    def subtask_events(self) -> list[Event]:
        """The events that completed the subtasks of the current step."""
        return self._tracker.subtask_events if self._tracker is not None else []

    @property
    def prediction_result(self) -> bool | None:
        """Whether the current step's prediction was correct, or None if it is missing or undecided."""
        question = self.step.predict if self.step is not None else None
        if question is None or self.index not in self.predictions:
            return None
        return question.grade(self.predictions[self.index], self.named_events)

    @property
    def verdict(self) -> str:
        """The feedback on the current step's prediction, with unfilled placeholders, or "" if there is none."""
        if self.step is None or self.step.predict is None or self.index not in self.predictions:
            return ""
        question = self.step.predict
        correct = question.get_correct_answer(self.named_events)
        return format_verdict(question, self.predictions[self.index], correct, is_right=bool(self.prediction_result))

    @property
    def explanation(self) -> str:
        """The feedback on the learner's last answer, followed by the explanation of the current step.

        Placeholders aren't filled in, so pass the text to `render_text`. It is "" if there is nothing to explain.
        """
        if self.step is None:
            return ""
        if self.step.saw is None:
            return format_step_explanation(self.step, self.verdict)
        # Only predictions are saved, but any accepted answer to the question after the task is correct.
        answer = self.step.saw.get_correct_answer(self.named_events)
        return format_step_explanation(
            self.step, "" if answer is None else format_correct_answer(self.step.saw, answer)
        )

    @property
    def headline(self) -> str:
        """The headline of the step whose task was completed by the event at the cursor, or "" if there is none.

        A step without a task shows its headline from the start.
        """
        position = self.session.cursor.position
        step = self.step
        if step is not None and step.headline and not step.task and position == self._task_start_id:
            return self.render_text(step.headline)
        indexes = [index for index, event_id in self.completed_at.items() if event_id == position]
        return self.render_text(self.lesson.steps[max(indexes)].headline) if indexes else ""

    def render_text(self, text: str) -> str:
        """Return lesson text with its `variant`, `span`, `value`, and `timeout` placeholders filled in.

        Placeholders that depend on the UI, such as `{key:write}`, are left unchanged.
        """
        if self.lesson.variant is not None:
            text = self.lesson.variant.render_text(text, self._timeline)
        return fill_placeholders(text, self.named_events, self._timeline.start.timeouts_ms)

    # Learner input

    def update(self) -> list[LessonStep]:
        """Check the events up to the cursor, and return the steps whose tasks were completed since the last call.

        While the lesson is paused, this moves the cursor back if it is past the event that completed the task. While a
        prediction is pending, the cursor can only move to the past.
        """
        self._check_task()
        if self._newly_completed and self.has_performed_task:
            self._pause_on_cascade_step()
        session = self.session
        if self.is_paused and session.cursor.position > self._pause_event_id:
            session.cursor.move_to(self._pause_event_id)
        if self.is_paused and self.phase is Phase.PREDICT:
            if self._asked_at is None:
                self._asked_at = (session.cursor.position, session.cursor_time_ns)
            elif self._asked_at < (session.cursor.position, session.cursor_time_ns):
                session.seek(*self._asked_at)
        done = self._newly_completed
        self._newly_completed = []
        return done

    def _pause_on_cascade_step(self) -> None:
        """If the event that completed the task belongs to a cascade step, pause at the end of that step.

        The step can include a few status reports that follow the event.
        """
        event = self._timeline[self._pause_event_id]
        step = next(self.session.cascade.iter_after(Moment(event.time_ns, event.id - 1)), None)
        if step and step.moment.time_ns == event.time_ns and event.id in (span.id for span in step.spans):
            self.completed_at[self.index] = self._pause_event_id = step.moment.event_id
            self.session.show(step)

    def seek_for_intervention(self) -> None:
        """Move the cursor forward to the start of the open task, if the learner has stepped back further than that.

        An earlier intervention wouldn't count toward the task. If the task asks for an intervention at a particular
        moment, the cursor moves to that moment. This does nothing during a question, an explanation, or free play, or
        after the last step.
        """
        if self.in_free_play or self.phase is not Phase.TASK or self.finished:
            return
        is_timed = self.awaited_intervention is not None and not self.has_failed
        self._seek_forward_to(self._awaiting_since_id if is_timed else self._task_start_id)

    def answer(self, number: int) -> None:
        """Answer the open question, and continue with the next phase if the answer is accepted.

        Any prediction (the question before the task) is accepted. If the answer to the question after the task is
        wrong, `retry_feedback` is set, and the question stays open.

        Args:
            number: If `question.span` is set, the duration in nanoseconds that the learner typed. Otherwise, the index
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
            self._pick_in_order(question, number)
            if len(self.partial_order) < len(question.choices):
                return
            answer = self.partial_order
        if not question.is_valid_answer(answer):
            raise ValueError("That isn't a valid answer to this question.")
        if self.phase is Phase.PREDICT:
            self.predictions[self.index] = answer
            self._return_from_looking_back()
        else:
            self._previous_order = self.partial_order
            self.partial_order = ()
            self.retry_feedback = "" if question.grade(answer, self.named_events) else question.get_feedback(answer)
            if self.retry_feedback:
                return
        self._enter_next_phase()

    def _pick_in_order(self, question: Question, number: int) -> None:
        """Append a choice to the answer to an ordering question, or remove it if it was already picked."""
        # One stray keypress must not invalidate the correct sequence that follows it.
        shifted_order = (*self._previous_order[1:], number)
        self._previous_order = ()
        continues_previous = not self.partial_order and question.is_valid_answer(shifted_order)
        if continues_previous and question.grade(shifted_order, self.named_events):
            self.partial_order = shifted_order
        elif number in self.partial_order:
            self.partial_order = tuple(index for index in self.partial_order if index != number)
        else:
            self.partial_order = (*self.partial_order, number)

    def next_step(self) -> None:
        """Dismiss the explanation and start the next step. Raise `ValueError` in any other phase, or when rereading."""
        if self.phase is not Phase.EXPLAIN or self.reread_page is not None:
            raise ValueError("No explanation is being shown.")
        self._return_from_looking_back()
        self._enter_next_phase()

    def _return_from_looking_back(self) -> None:
        """Return to where the lesson paused, so that the next task's interventions don't create a branch."""
        if self._asked_at is not None:
            self.session.seek(*self._asked_at)
        self._seek_forward_to(self._pause_event_id)

    def reveal_hint(self) -> bool:
        """Add the step's next hint to `hints` and return True, or return False if all hints are already shown."""
        if self.hints_shown == len(self._all_hints):
            return False
        self.hints_shown += 1
        return bool(self._all_hints[self.hints_shown - 1]) or self.reveal_hint()

    @property
    def hints(self) -> tuple[str, ...]:
        """The hints that have been revealed for this step, with the most specific hint last."""
        return tuple(filter(None, self._all_hints[: self.hints_shown]))

    @property
    def _all_hints(self) -> tuple[str, ...]:
        """The step's hints without sentences about actions that are already done. Some can be empty."""
        step = self.step
        return () if step is None else list_hints(step, find_performed_actions(step, self._list_performed()))

    def find_requested_interventions(self, command_id: str) -> list[AnyIntervention]:
        """Return the actions for a command such as `write`, or [] if the current task doesn't mention its key.

        Each task that mentions the key maps to the solution's next writes or faults. Consecutive actions of one type
        belong to the same task, except for `TIMED_COMMANDS`.
        """
        key = f"{{key:{command_id}}}"
        done = [text for text, _ in takewhile(lambda task: task[1], self.tasks)]
        if self.step is None or key not in self.tasks[len(done)][0]:
            return []
        runs = groupby(self.step.solution, id if command_id in TIMED_COMMANDS else type)
        all_groups = (cast("list[AnyIntervention]", list(actions)) for _, actions in runs)
        groups = (group for group in all_groups if get_command_id(group[0]) == command_id)
        return next(islice(groups, sum(key in text for text in done), None), [])

    def is_too_early_for(self, command_id: str) -> bool:
        """Return whether a command intervenes, and its key is mentioned by a later task but not by the current one."""
        if self.step is None or command_id not in map(get_command_id, self.step.solution):
            return False
        key = f"{{key:{command_id}}}"
        mentions = [key in text for text, is_done in self.tasks if not is_done]
        return any(mentions) and not mentions[0]

    @property
    def awaited_intervention(self) -> AnyIntervention | None:
        """The intervention that the learner must perform before the simulation can continue, or None."""
        if self._tracker is None or not self._tracker.has_timed_task or self.in_free_play:
            return None
        assert self.step is not None
        awaits_fault = self.step.waits_for_fault and not self.subtask_events
        command_ids = ("fault",) if awaits_fault else TIMED_COMMANDS
        requested = (each for name in command_ids for each in self.find_requested_interventions(name))
        return next(requested, None)

    @property
    def is_awaiting_intervention(self) -> bool:
        """Whether the simulation is paused until the learner performs a time-sensitive action."""
        awaited = self.awaited_intervention
        if awaited is None:
            return False
        since_id = self._awaiting_since_id
        cursor = self.session.cursor
        action = cursor.state.last_intervention
        if awaited.settle_ns and action is not None and action.id > since_id:  # Let the action take effect first.
            return self.session.cursor_time_ns > action.time_ns + awaited.settle_ns
        return cursor.position >= since_id

    @property
    def needs_only_time(self) -> bool:
        """Whether the open task requires nothing more than to let the simulation or recording run."""
        needs_action = any(not isinstance(action, WaitAction | StepForwardAction) for action in self.remaining_solution)
        return self._tracker is not None and not self.has_failed and not needs_action

    @property
    def remaining_solution(self) -> tuple[LessonAction, ...]:
        """The actions in the step's solution that the learner hasn't yet performed correctly."""
        remaining = self.step.solution if self.step is not None else ()
        for performed in self._list_performed():
            upcoming = next((action for action in remaining if isinstance(action, Intervention)), None)
            if type(upcoming) is type(performed) and upcoming.arguments == performed.arguments:
                remaining = remaining[remaining.index(upcoming) + 1 :]
        return remaining

    def _list_performed(self) -> list[Intervention]:
        """Return the interventions that count toward the current task. After a near miss, none do.

        An undo can return to a branch with interventions that still lie ahead, so those don't count either.
        """
        if not isinstance(self.session, Simulation) or self.near_miss_text:
            return []
        reached_id = max(self.session.cursor.position, self._tracker.last_seen_id if self._tracker else -1)
        return [each for each in self._list_task_interventions(self.session) if each.after_event < reached_id]

    def _list_task_interventions(self, session: Simulation) -> list[Intervention]:
        """Return the interventions that have been applied since the current task began."""
        return [each for each in session.world.applied if each.after_event >= self._task_start_id]

    # Rereading

    def list_earlier_pages(self) -> list[LessonPage]:
        """Return the pages that the learner can reread, in order.

        After `restore`, they begin at the last step that switched sessions or rewound, because earlier runs aren't
        saved. Live steps can't be reread.
        """
        place = self._current_place
        current = LessonPage(place.step_index, is_explanation=place.phase is Phase.EXPLAIN)
        return sorted(page for page in self._pages if page < current)

    def reread(self, page: LessonPage | None) -> None:
        """Show an earlier page with the cluster as it was then, or return to the current step if `page` is None.

        No answer or completed task is lost.
        """
        current = self._current_place
        self._place_before_rereading = None if page is None else current
        self.reread_page = page
        self._go_to(current if page is None else self._pages[page])

    @property
    def _current_place(self) -> _Place:
        """The place at which the lesson continues, even while the learner is rereading."""
        return self._place_before_rereading or _Place(
            self.index,
            self.session,
            self.session.branch,
            self.session.moment,
            self.completed_at,
            self._pause_event_id,
            self.phase,
            self._tracker,
        )

    def _go_to(self, place: _Place) -> None:
        self.index = place.step_index
        self.phase = place.phase
        self.completed_at = place.completed_at
        self._pause_event_id = place.pause_event_id
        self._tracker = place.tracker
        self.session = session = place.session
        if isinstance(session, Simulation) and place.branch in session.branches:
            session.switch_branch(place.branch)
        session.seek(place.moment.event_id, place.moment.time_ns)

    def _remember_pages(self, index: int) -> None:
        """Record where a step's task began and ended in the current session, so that the step can be reread."""
        if self.lesson.steps[index].live:
            return
        session = self.session
        start_id = self._find_task_start_id(index)
        end_id = self.completed_at.get(index, start_id)
        place = _Place(index, session, session.branch, Moment(0, start_id), dict(self.completed_at), end_id)
        self._pages[LessonPage(index, is_explanation=False)] = place
        if self.lesson.steps[index].why:
            self._pages[LessonPage(index, is_explanation=True)] = place._replace(moment=Moment(0, end_id))

    # Switching sessions

    def switch_session(self) -> None:
        """Open the recording that the step requires, or rerun the scenario in the host model that it requires.

        A new simulation starts at the beginning of the lesson, before the first intervention. This does nothing unless
        `needs_new_session` is true.

        Raises:
            UserError: The recording can't be downloaded, which happens only in a browser.
        """
        model = self.required_host_model
        session = self.session
        if self.required_recording:
            self.attach(_open_recording(self.required_recording))
        elif model is not None and isinstance(session, Simulation):
            other = session.with_host_model(model)
            start_ns = int(self.lesson.start)
            first_ns = min((int(action.at) for action in other.scenario.interventions), default=start_ns)
            other.advance(max(0, min(start_ns, first_ns - MS)))
            self.attach(other)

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
            session.undo_limit = lambda: -1 if self.in_free_play or self.finished else self._task_start_id
        self._timeline = session.timeline
        self.completed_at = {}
        self.start_event_id = session.cursor.position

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

    def export_scenario(self) -> tuple[Scenario | None, int]:
        """Return a scenario that reproduces the run, and the ID of the event at the cursor.

        While the lesson is suspended for free play, both describe the place where it was suspended. The scenario is
        None if the session is a recording.
        """
        if not isinstance(self.session, Simulation):
            return None, self.session.cursor.position
        bookmark = self._bookmark if self._bookmark is not None else Bookmark.at_cursor(self.session)
        return bookmark.branch.world.get_scenario_until(bookmark.event_count - 1), bookmark.position

    # Internal state

    @property
    def _task_start_id(self) -> int:
        """The ID of the last event that doesn't count toward the current task."""
        return self._find_task_start_id(self.index)

    def _find_task_start_id(self, index: int) -> int:
        earlier_ids = (event_id for earlier, event_id in self.completed_at.items() if earlier < index)
        return max(earlier_ids, default=self.start_event_id)

    @property
    def _awaiting_since_id(self) -> int:
        return max((event.id for event in self.subtask_events), default=self._task_start_id)

    def _should_pause(self) -> bool:
        """Return whether the simulation must pause. This runs before every event, so it must be fast."""
        tracker = self._tracker
        event = self.session.cursor.event
        if tracker is not None and event is not None and not tracker.is_relevant(event, self.session):
            return False
        self._check_task()
        if self.is_awaiting_intervention:
            return True
        failed_at = self._tracker.failed_at if self._tracker is not None and not self.in_free_play else None
        return (self.is_paused and self.is_at_pause_point) or (
            failed_at is not None and self.session.cursor.position >= failed_at
        )

    def _check_task(self) -> None:
        if self.in_free_play or self.reread_page is not None:
            return
        self._handle_branch_change()
        if self.step is not None and self.phase is Phase.TASK and self.live is not None and self.live.is_done:
            self.completed_at[self.index] = self._task_start_id
            self._newly_completed.append(self.step)
            self._enter_next_phase()
        while self._tracker is not None and self._tracker.update(self.session):
            assert self.step is not None
            self.completed_at[self.index] = self._pause_event_id = self._tracker.completed_at
            self.named_events |= self._tracker.named_events
            self._newly_completed.append(self.step)
            self._enter_next_phase()

    def _enter_phase(self, after: Phase | None = None) -> None:
        """Enter the first pending phase of the current step that follows `after`, or else the next step."""
        step = self.step
        self.retry_feedback = ""
        self.partial_order = ()
        self._tracker = self._asked_at = None
        if step is None:
            return
        saw = step.saw
        is_pending = {
            Phase.PREDICT: step.predict is not None and self.index not in self.predictions,
            Phase.TASK: bool(step.task) and self.index not in self.completed_at,
            Phase.OBSERVE: saw is not None and saw.is_asked and saw.get_correct_answer(self.named_events) is not None,
            Phase.EXPLAIN: bool(self.explanation),
        }
        phases = list(Phase)
        remaining = phases[phases.index(after) + 1 :] if after is not None else phases
        phase = next((phase for phase in remaining if is_pending[phase]), None)
        if phase is None:
            self._enter_next_step()
            # Return a learner who stepped back to the point where the lesson continues.
            self._seek_forward_to(self._pause_event_id)
            return
        self.phase = phase
        self._remember_pages(self.index)
        self._pause_event_id = self.completed_at.get(self.index, self._task_start_id)
        if phase is Phase.TASK and not self.needs_new_session and step.live is None:
            self._apply_background_interventions(step)
            self._tracker = TaskTracker(step, self.session, self._task_start_id)

    def _enter_next_step(self) -> None:
        self._remember_pages(self.index)
        previous_start_id = self._task_start_id
        self.index += 1
        self.hints_shown = 0
        if self.step is not None and self.step.rewind:
            self._rewind_to(previous_start_id)
        else:
            self._enter_phase()

    def _rewind_to(self, event_id: int) -> None:
        """Go back to an event, and continue on a branch without its future. The old branch remains for rereading."""
        self.session.seek(event_id, 0)
        if isinstance(self.session, Simulation):
            run_job(self.session.fork_job(LESSON_BRANCH_NAME))
        self.attach(self.session)  # Otherwise, the new branch would reopen the previous task.

    def _seek_forward_to(self, event_id: int) -> None:
        """Move the cursor to an event, unless it is already at or past that event."""
        if self.session.cursor.position < event_id:
            self.session.seek(event_id, 0)

    def _apply_background_interventions(self, step: LessonStep) -> None:
        """Apply the step's `meanwhile` interventions, except those already applied on this branch."""
        session = self.session
        if not isinstance(session, Simulation):
            return
        applied = self._list_task_interventions(session)
        untimed = [msgspec.structs.replace(intervention.without_position(), at=Duration(0)) for intervention in applied]
        for intervention in step.meanwhile:
            if intervention not in untimed:
                session.intervene(intervention)

    def _enter_next_phase(self) -> None:
        self._enter_phase(self.phase)

    def _handle_branch_change(self) -> None:
        """Reopen any tasks that were completed after the point where the new branch diverges."""
        new = self.session.timeline
        old = self._timeline
        if new is old:
            return
        if self.needs_new_session:
            return  # This run is unrelated, and the lesson will ask to switch to its own host model.
        pairs = zip(old, new, strict=False)
        common = sum(1 for _ in takewhile(lambda pair: pair[0] is pair[1] or pair[0] == pair[1], pairs))
        self._timeline = new
        undone_steps = [index for index, event in self.completed_at.items() if event >= common]
        self.completed_at = {index: event for index, event in self.completed_at.items() if event < common}
        self.start_event_id = min(self.start_event_id, common - 1)
        if undone_steps:
            self.index = min(undone_steps)
            self.hints_shown = 0
        if undone_steps or self.phase is Phase.TASK:
            self._enter_phase()
        self._pause_event_id = min(self._pause_event_id, common - 1)
