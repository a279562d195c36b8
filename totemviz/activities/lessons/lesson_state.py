"""A learner's position in a lesson, and what the lesson shows and allows at that point. `runner` changes this state.

For the steps that run outside the simulator, see `live_tasks`.
"""

from typing import NamedTuple

from totemviz.activities.lessons import stepping
from totemviz.activities.lessons.live_tasks import LiveTask, LiveTasks
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.placeholders import fill_placeholders
from totemviz.activities.lessons.quiz import Question, QuizAnswer
from totemviz.activities.lessons.schema import Lesson, LessonStep
from totemviz.activities.lessons.step_explanation import confirm_observation, format_step_explanation, format_verdict
from totemviz.activities.lessons.task_tracker import TaskTracker
from totemviz.events.events import Event
from totemviz.model.steps.layers import Layer
from totemviz.session.pacer import Pacer
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Intervention


class ProgressKey(NamedTuple):
    """A value that changes whenever the learner advances in a lesson."""

    step_index: int
    phase: Phase
    needs_new_session: bool


class LessonState:
    """A learner's position and results in one attempt at a lesson.

    Attributes:
        lesson: The lesson that is being played.
        session: The simulation or recording on which the current step runs.
        index: The index of the current step, starting at 0. It equals the number of steps when the lesson is finished.
        phase: The phase of the current step.
        in_free_play: Whether the learner has left the lesson to experiment.
        tracker: The tracker for the open task, or None if no task is open or the step is live.
        pause_event_id: The ID of the event that completed the current task. Until then, the ID of its start event.
        predictions: The learner's answers to the questions before the tasks, by step index.
        completed_at: The ID of the event that completed each task on the current branch, by step index.
        named_events: The event that met each named check, by check name.
        start_event_id: The ID of the event at which the lesson began.
    """

    def __init__(self, lesson: Lesson, session: Session) -> None:
        self.lesson = lesson
        self.session = session
        self.index = 0
        self.phase = Phase.TASK
        self.in_free_play = False
        self.tracker: TaskTracker | None = None
        self.pause_event_id = -1
        self.predictions: dict[int, QuizAnswer] = {}
        self.completed_at: dict[int, int] = {}
        self.named_events: dict[str, Event] = {}
        self.start_event_id = session.cursor.position
        self._live_tasks = LiveTasks([step.live for step in lesson.steps])

    # The current step

    @property
    def step(self) -> LessonStep | None:
        """The current step, or None if the lesson is finished."""
        return self.lesson.steps[self.index] if self.index < len(self.lesson.steps) else None

    @property
    def finished(self) -> bool:
        """Whether the learner has completed the last step."""
        return self.step is None

    @property
    def _shown_index(self) -> int:
        """The index of the step whose picture is shown. A finished lesson shows its last step."""
        return min(self.index, len(self.lesson.steps) - 1)

    @property
    def live(self) -> LiveTask | None:
        """The task of the displayed step, or None if that step isn't live."""
        return self._live_tasks.get(self._shown_index)

    @property
    def layers(self) -> frozenset[Layer]:
        """The visible parts of the cluster's picture, which determine where the arrow keys and playback stop."""
        return stepping.get_step_layers(self.lesson, self._shown_index)

    @property
    def upcoming_layers(self) -> frozenset[Layer]:
        """The current layers, plus those that later steps add before any step removes a layer."""
        return stepping.find_upcoming_layers(self.lesson, self._shown_index)

    @property
    def stepper(self) -> Stepper:
        """A stepper for the current step."""
        return stepping.create_stepper(self.lesson, self._shown_index, self.session)

    def is_at_task(self, index: int) -> bool:
        """Return whether the learner is working on the task of the step with this zero-based index."""
        return self.index == index and self.phase is Phase.TASK

    def create_pacer(self) -> Pacer:
        """Return a pacer that plays the current step from the cursor, until the lesson pauses it."""
        return Pacer(self.stepper, self.step.speed if self.step else None)

    @property
    def step_counter(self) -> tuple[int, int]:
        """The number of the current step, starting at 1, and the total number of steps."""
        return self._shown_index + 1, len(self.lesson.steps)

    @property
    def progress_key(self) -> ProgressKey:
        """The value that callers compare to detect progress."""
        return ProgressKey(self.index, self.phase, self.needs_new_session)

    @property
    def question(self) -> Question | None:
        """The question that the learner must answer before the simulation continues, or None."""
        if self.step is None or self.in_free_play or self.needs_new_session:
            return None
        if self.phase is Phase.PREDICT:
            return self.step.predict
        return self.step.saw if self.phase is Phase.OBSERVE else None

    @property
    def is_paused(self) -> bool:
        """Whether the lesson currently prevents the simulation from advancing."""
        if self.in_free_play or self.finished:
            return False
        return self.phase is not Phase.TASK or self.needs_new_session

    @property
    def is_at_pause_point(self) -> bool:
        """Whether the cursor is at or past the event at which the lesson pauses for a question or an explanation.

        The value is meaningful only while `is_paused` is true.
        """
        return self.session.cursor.position >= self.pause_event_id

    @property
    def hides_cause(self) -> bool:
        """Whether the UI must hide the cause of the incident, because the learner has yet to identify it."""
        question_index = self.lesson.find_cause_question()
        if self.in_free_play or question_index is None:
            return False
        if self.index == question_index:
            return self.phase is not Phase.EXPLAIN
        return self.index < question_index

    @property
    def has_performed_task(self) -> bool:
        """Whether the current task was completed by an event that occurred after the task began.

        This is false if the task's checks were met from the start, as when the learner only has to read the screen.
        """
        return self.index in self.completed_at and self.completed_at[self.index] > self.task_start_id

    # Text

    @property
    def prediction_result(self) -> bool | None:
        """Whether the current step's prediction was correct, or None if there is none or it can't be graded yet."""
        question = self.step.predict if self.step is not None else None
        if question is None or self.index not in self.predictions:
            return None
        return question.grade(self.predictions[self.index], self.named_events)

    @property
    def verdict(self) -> str:
        """The feedback on the current step's prediction, with unfilled placeholders, or "" if there is none."""
        question = self.step.predict if self.step is not None else None
        if question is None or self.index not in self.predictions:
            return ""
        correct = question.get_correct_answer(self.named_events)
        return format_verdict(question, self.predictions[self.index], correct, is_right=bool(self.prediction_result))

    @property
    def explanation(self) -> str:
        """The feedback on the learner's last answer, followed by the explanation of the current step.

        Placeholders aren't filled in, so pass the text to `render_text`. The text is "" if there is nothing to explain.
        """
        if self.step is None:
            return ""
        question = self.step.saw
        feedback = self.verdict if question is None else confirm_observation(question, self.named_events)
        return format_step_explanation(self.step, feedback)

    @property
    def headline(self) -> str:
        """The headline of the step whose task was completed by the event at the cursor, or "" if there is none.

        A step without a task shows its headline from the start.
        """
        position = self.session.cursor.position
        step = self.step
        if step is not None and not step.task:
            is_at_step_start = position == self.task_start_id
            if step.headline and is_at_step_start:
                return self.render_text(step.headline)
        completed_here = [index for index, event_id in self.completed_at.items() if event_id == position]
        if not completed_here:
            return ""
        return self.render_text(self.lesson.steps[max(completed_here)].headline)

    def render_text(self, text: str) -> str:
        """Return lesson text with its `variant`, `span`, `value`, and `timeout` placeholders filled in.

        Placeholders that depend on the UI, such as `{key:write}`, are left unchanged.
        """
        if self.lesson.variant is not None:
            text = self.lesson.variant.render_text(text, self.session.timeline)
        return fill_placeholders(text, self.named_events, self.session.timeline.start.timeouts_ms)

    # The session that the step needs

    @property
    def required_host_model(self) -> HostModel | None:
        """The host model (how disk stalls affect corosync) that this step needs, or None if no switch is needed."""
        if self.step is None or self.in_free_play or not isinstance(self.session, Simulation):
            return None
        model = self.lesson.get_host_model(self.index)
        return model if self.session.scenario.host_model is not model else None

    @property
    def required_recording(self) -> str:
        """The name of the recording that must be opened for this step, or "" if no switch is needed."""
        if self.finished or self.in_free_play:
            return ""
        name = self.lesson.get_recording_name(self.index)
        return "" if name == self.session.example_name else name

    @property
    def needs_new_session(self) -> bool:
        """Whether the step needs a different recording or host model. If so, call `switch_session` to begin it."""
        return self.required_host_model is not None or bool(self.required_recording)

    # The start of a task

    @property
    def task_start_id(self) -> int:
        """The ID of the last event that doesn't count toward the current task."""
        return self.find_task_start_id(self.index)

    def find_task_start_id(self, index: int) -> int:
        """Return the ID of the last event that doesn't count toward the task of the step at `index`."""
        earlier_ids = (event_id for earlier, event_id in self.completed_at.items() if earlier < index)
        return max(earlier_ids, default=self.start_event_id)

    def list_task_interventions(self) -> list[Intervention]:
        """Return the interventions that have been applied since the current task began."""
        if not isinstance(self.session, Simulation):
            return []
        applied = self.session.world.applied
        return [intervention for intervention in applied if intervention.after_event >= self.task_start_id]

    def seek_forward_to(self, event_id: int) -> None:
        """Move the cursor to an event, unless it is already at or past that event."""
        if self.session.cursor.position < event_id:
            self.session.seek(event_id, time_ns=0)
