"""Detection of a task that probably can't be completed, because the learner did something that wasn't asked for.

An *extra action* is an intervention that isn't part of the solutions so far. Without one, no undo is ever offered.
"""

from collections.abc import Callable, Iterator

from totemviz.activities.lessons.hints import get_type_and_node
from totemviz.activities.lessons.learner_actions import get_command_id
from totemviz.activities.lessons.lesson_state import LessonState
from totemviz.activities.lessons.placeholders import format_key_placeholder
from totemviz.activities.lessons.schema import LessonStep
from totemviz.activities.lessons.task_guide import TaskGuide
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import Intervention
from totemviz.units import SECOND

UNDO_OFFER = (
    "The task still isn't complete, and your extra action might be the reason. "
    "Press {key:undo} to undo all extra actions and restart this step."
)
SHORT_UNDO_OFFER = "You can also press {key:undo} to restart this step."
"""The offer that follows the step's own advice about a likely mistake."""

DEVIATION_NOTE = "You took other actions than this text expects, so your run might differ."
"""The sentence in front of an explanation that follows an extra action."""

SOLUTION_FACTOR = 2
MARGIN_NS = SECOND
"""After the learner's last action, a task gets `SOLUTION_FACTOR` times the duration of its solution, and this much."""

MAX_IDLE_NS = 60 * SECOND
"""If there is nothing to undo, as when the learner hasn't acted yet, an overdue task pauses only after this long."""

RETRY_FACTOR = 10
"""If the learner continues anyway, the simulation pauses again when the wait has grown by this factor."""


def _list_interventions(step: LessonStep) -> list[Intervention]:
    return [action for action in step.solution if isinstance(action, Intervention)]


def _is_same_action(one: Intervention, other: Intervention) -> bool:
    """Return whether two interventions do the same. A lesson file can't know the ID of the packet that it means."""
    return type(one) is type(other) and one.arguments | {"sent_event": 0} == other.arguments | {"sent_event": 0}


def iter_extra_actions(run: LessonState) -> Iterator[Intervention]:
    """Yield the learner's extra actions on the current branch, including those in earlier steps."""
    if run.step is None or not isinstance(run.session, Simulation):
        return
    steps = run.lesson.steps
    kept_steps = (steps[index] for index in range(run.index) if not steps[index + 1].rewind)
    # An earlier task can have ended before its solution did, so expected actions can be skipped.
    expected = (action for step in kept_steps for action in _list_interventions(step))
    for action in run.session.world.applied:
        is_earlier = not action.scripted and action.after_event < run.task_start_id
        if is_earlier and not any(_is_same_action(action, other) for other in expected):
            yield action
    solution = _list_interventions(run.step)
    for index, action in enumerate(_list_performed_actions(run)):
        if index >= len(solution) or not _is_same_action(action, solution[index]):
            yield action


def _list_performed_actions(run: LessonState) -> list[Intervention]:
    return [action for action in run.list_task_interventions() if not action.scripted]


class DeadEndWatch:
    """Decides when to offer the undo of extra actions. Create a new watch after each action and for each task.

    Args:
        run: A lesson whose task is open in a simulation.
        guide: The guide of that lesson.
        measure_solution_ns: Returns the virtual time that the task's solution takes, or None until that is known. It is
            slow, so it is called late.

    Attributes:
        extra_actions: The result of `iter_extra_actions`.
        is_undo_offered: Whether the task seems to be impossible.
    """

    def __init__(self, run: LessonState, guide: TaskGuide, measure_solution_ns: Callable[[], int | None]) -> None:
        assert isinstance(run.session, Simulation)
        assert run.step is not None
        self._run = run
        self._session = run.session
        self._guide = guide
        self._measure_solution_ns = measure_solution_ns
        self._performed = _list_performed_actions(run)
        self._solution = _list_interventions(run.step)
        self.extra_actions = list(iter_extra_actions(run))
        self.is_undo_offered = False
        start_ns = run.session.timeline[max(0, run.task_start_id)].time_ns
        self._since_ns = max([start_ns, *(int(action.at) for action in self._performed)])
        self._margin_ns = round(MARGIN_NS * min(1, run.step.speed or 1))  # In slow motion, a second is too long.
        self._patience_ns = self._margin_ns if self.extra_actions else MAX_IDLE_NS

    def should_pause(self) -> bool:
        """Return True each time that the task becomes overdue, and maybe offer the undo. It runs before each event."""
        waited_ns = self._session.cursor_time_ns - self._since_ns
        if waited_ns < self._patience_ns:
            return False
        if (solution_ns := self._measure_solution_ns()) is None:
            return False
        self._patience_ns = SOLUTION_FACTOR * solution_ns + self._margin_ns
        if waited_ns < self._patience_ns:
            return False
        self._patience_ns = RETRY_FACTOR * waited_ns
        self.report_standstill()
        return self.is_undo_offered or waited_ns >= MAX_IDLE_NS

    def update(self) -> None:
        """Offer the undo immediately if it is already clear that waiting won't help."""
        if not self.extra_actions:
            return
        tracker = self._run.tracker
        if tracker is not None and tracker.failed_at is not None:
            # If the mistake is the extra action itself, the step's own advice is more specific.
            self.is_undo_offered = self._session.timeline[tracker.failed_at].time_ns > self.extra_actions[0].at
        elif self._guide.is_awaiting_intervention or self._find_requested_action() is not None:
            self.report_standstill()

    def report_standstill(self) -> None:
        """Offer the undo if there is an extra action, unless the learner can still do what the task asks for."""
        requested = self._find_requested_action()
        can_act = requested is not None and self._is_possible(requested)
        self.is_undo_offered = bool(self.extra_actions) and not can_act

    def _is_possible(self, action: Intervention) -> bool:
        # The session doesn't test for an effect if the cursor is even one event behind the simulation.
        return not self._session.find_intervention_error(action) and not action.explain_no_effect(self._session.world)

    def _find_requested_action(self) -> Intervention | None:
        """Return the action that the first open item asks for, or None if the learner only has to wait or step."""
        pending = list(self._solution)
        for action in self._performed:
            # If a task leaves the choice to the learner, any action of the right type might do.
            if pending and get_type_and_node(action) == get_type_and_node(pending[0]):
                del pending[0]
        if not pending:
            return None
        assert self._run.step is not None
        command_id = get_command_id(pending[0])
        open_item = next(item for item in self._guide.checklist if not item.is_done)
        is_requested = format_key_placeholder(command_id) in open_item.text or not self._run.step.names_key(command_id)
        return pending[0] if is_requested else None
