"""Validation of a lesson by playing it, to find unreachable steps and dead ends."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain, combinations, groupby

import msgspec

from totemviz.activities.lessons.learner_actions import (
    LessonAction,
    StepBackAction,
    StepForwardAction,
    UndoAction,
    WaitAction,
)
from totemviz.activities.lessons.pacing_validator import solve_and_validate_pacing
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import Question
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import AnticipatedMistake, Lesson, LessonStep
from totemviz.activities.lessons.task_solver import (
    choose_answers,
    complete_phase,
    perform_actions_job,
    wait_for_task_job,
)
from totemviz.events.events import Intervened
from totemviz.jobs import run_job
from totemviz.model.steps.sizes import StepSize
from totemviz.session.simulation import Simulation
from totemviz.session.undo import undo_job
from totemviz.sim.interventions import Intervention
from totemviz.units import SECOND, Duration

MAX_RETRIES = 3
"""How many times the simulated learner retries a task after a wrong attempt."""

IDLE_ACTION = WaitAction(Duration(20 * SECOND))
"""The delay of a slow learner. A task must still be solvable after this delay."""

RANDOM_FAULT_WAIT_NS = 30 * SECOND
"""The shortest wait for a task with a random fault, because another attempt can take much longer than the solution."""

BROWSING_ACTIONS = (StepForwardAction(StepSize.HOP, times=40), StepBackAction(StepSize.HOP))
"""Actions that imitate a learner who steps forward and back before an intervention."""


def validate_lesson(lesson: Lesson) -> Iterator[str]:
    """Play every path through a lesson, and yield a message for each problem.

    The first pass follows the correct answers and the solutions. At each step, it also tries every wrong answer to the
    question after the task, every anticipated mistake (`AnticipatedMistake`) followed by undo, the solution with any
    two interventions swapped, and the solution with extra stepping before each intervention. The second pass uses
    another seed, makes wrong predictions, and starts each task late. Only the lesson's selected variant is played.

    The first pass also checks the pacing of each task (see `solve_and_validate_pacing`).
    """
    run = LessonRun.open(lesson)
    while not run.finished:
        before = run.progress_key
        yield from _validate_phase(run)
        if run.progress_key == before:  # The lesson is stuck, and the reason has been reported.
            return
    yield from _validate_as_slow_learner(lesson)


def _validate_as_slow_learner(lesson: Lesson) -> Iterator[str]:
    """Play a lesson with a different seed, wrong predictions, and late starts, and yield a message if it gets stuck."""
    reseeded = msgspec.structs.replace(lesson.scenario, seed=lesson.scenario.seed + 1)
    run = LessonRun.open(msgspec.structs.replace(lesson, scenario=reseeded))
    while not run.finished:
        before = run.progress_key
        if run.phase is Phase.TASK:
            restore_before_delay = run.snapshot()
            run_job(perform_actions_job(run, [IDLE_ACTION]))
            with suppress(ValueError):  # The next attempt fails in the same way, and is reported.
                complete_phase(run)
            if run.guide.near_miss_text:  # A late start is acceptable if the lesson gives feedback on it.
                run = restore_before_delay()
        with suppress(ValueError):  # If an action of the solution is impossible, the step stays incomplete.
            complete_phase(run, correct=False)
        if run.progress_key == before:
            yield (
                f"{_format_step_label(run)}: The step can't be completed with wrong predictions, "
                f"another seed, and a delay of {IDLE_ACTION.duration}."
            )
            return


def _format_step_label(run: LessonRun) -> str:
    step = run.step
    assert step is not None
    return f"step {run.index + 1} “{step.title}”"


def _validate_phase(run: LessonRun) -> Iterator[str]:
    """Complete the current phase, try its possible mistakes, and yield a message for each problem."""
    step = run.step
    assert step is not None
    if run.phase is Phase.OBSERVE and run.question is not None:
        _try_wrong_answers(run, run.question)
    if run.phase is not Phase.TASK or run.needs_new_session:
        complete_phase(run)
        return
    if run.live is not None:  # A live task has no near misses or alternative solutions to test.
        index = run.index
        complete_phase(run)
        if run.is_at_task(index):
            yield f"{_format_step_label(run)}: The goal of this live step can't be reached."
        return
    completed_steps = run.update()
    if completed_steps:
        if step.saw is None:  # A step with an observation question doesn't need anything to happen.
            yield (
                f"{_format_step_label(run)}: The task is complete before the learner does anything. "
                "Ask for something that isn't true yet."
            )
        return
    yield from _validate_task(run, step)


def _try_wrong_answers(run: LessonRun, question: Question) -> None:
    if not question.is_multiple_choice:
        for answer in choose_answers(run, correct=False):
            run.answer(answer)
        return
    for number, choice in enumerate(question.choices):
        if not choice.right:
            run.answer(number)


def _validate_task(run: LessonRun, step: LessonStep) -> Iterator[str]:
    """Try the task's mistakes, its solution, and variations of the solution, and yield a message for each problem."""
    index = run.index
    label = _format_step_label(run)
    begin_ns = run.session.cursor_time_ns
    copy_run = run.snapshot()
    for number, near_miss in enumerate(step.near, start=1):
        yield from _validate_near_miss(copy_run(), near_miss, number)
    try:
        pacing_problems = solve_and_validate_pacing(run)
    except ValueError as error:
        yield f"{label}: The solution can't be performed: {error}"
        return
    if run.is_at_task(index):
        feedback = f" The feedback is: {run.guide.near_miss_text}" if run.guide.near_miss_text else ""
        yield f"{label}: The solution does not complete the task.{feedback}"
        return
    yield from (f"{label}: {problem}" for problem in pacing_problems)
    for question in (step.predict, step.saw):
        if question is not None and question.get_correct_answer(run.named_events) is None:
            yield f"{label}: The question “{question.question}” refers to an event that didn't happen."
    # Limit the wait, because routine events could eventually complete the task by accident.
    solution_ns = run.session.cursor_time_ns - begin_ns
    timeout_ns = 2 * solution_ns + 1  # With a timeout of 0, the simulation wouldn't advance at all.
    if any(isinstance(action, Intervention) and action.is_random for action in step.solution):
        timeout_ns = max(timeout_ns, RANDOM_FAULT_WAIT_NS)
    for actions, description in _generate_alternatives(step.solution):
        if problem := _find_dead_end(copy_run(), actions, timeout_ns):
            yield f"{label}: If the learner {description}, {problem}"


def _generate_alternatives(solution: Sequence[LessonAction]) -> Iterator[tuple[list[LessonAction], str]]:
    """Yield (actions, description) for each variation of a solution that a learner might try.

    Consecutive actions of the same type are moved as one group.
    """
    groups = [[*actions] for _, actions in groupby(solution, type)]
    intervention_names: dict[int, str] = {}  # By group index
    for index, (first_action, *_) in enumerate(groups):
        if isinstance(first_action, Intervention):
            intervention_names[index] = first_action.describe()
    for first, second in combinations(intervention_names, 2):
        swapped = [*groups]
        swapped[first], swapped[second] = swapped[second], swapped[first]
        yield list(chain(*swapped)), f"does “{intervention_names[second]}” before “{intervention_names[first]}”"
    if intervention_names:
        with_browsing: list[LessonAction] = []
        for action in solution:
            if isinstance(action, Intervention):
                with_browsing += BROWSING_ACTIONS
            with_browsing.append(action)
        yield with_browsing, "steps forward and back before each action"


def _find_dead_end(run: LessonRun, actions: Sequence[LessonAction], timeout_ns: int) -> str:
    """Try the task with other actions, and return why it then can't be completed, or "" if it can.

    The simulated learner reacts to feedback by repeating the solution, after undoing their actions if the task has
    failed. Without feedback, the learner performs the subtasks that are still open.
    """
    assert run.step is not None
    index = run.index
    solution = run.step.solution
    _try_actions(run, actions, timeout_ns)
    for _ in range(MAX_RETRIES):
        if not run.is_at_task(index):
            break
        if run.guide.has_failed:
            undos = [UndoAction() for action in actions if isinstance(action, Intervention)]
            _try_actions(run, undos, timeout_ns=0)
        next_attempt = solution if run.guide.near_miss_text else _find_remaining_actions(run, solution)
        _try_actions(run, next_attempt, timeout_ns)
    if run.index < index:
        return "the lesson returns to the previous step."
    if run.is_at_task(index):
        return f"the task can't be completed. The feedback is: {run.guide.near_miss_text or 'none'}"
    return ""


def _find_remaining_actions(run: LessonRun, solution: Sequence[LessonAction]) -> list[LessonAction]:
    """Return the actions of a solution that haven't yet completed a subtask."""
    performed: list[Intervened] = []
    for event in run.guide.subtask_events:
        for cause in run.session.timeline.trace_direct_causes(event.id):
            if isinstance(cause.body, Intervened):
                performed.append(cause.body)
                break

    def was_performed(action: LessonAction) -> bool:
        if not isinstance(action, Intervention):
            return False
        return any((done.action, done.arguments) == (action.action_name, action.arguments) for done in performed)

    return [action for action in solution if not was_performed(action)]


def _try_actions(run: LessonRun, actions: Sequence[LessonAction], timeout_ns: int) -> None:
    """Perform the actions that are possible, and wait for the task to complete or for new feedback."""
    index = run.index
    previous_feedback = run.guide.near_miss_text

    def has_new_feedback() -> bool:
        feedback = run.guide.near_miss_text
        return bool(feedback) and feedback != previous_feedback

    for action in actions:
        with suppress(ValueError):  # An action that can't be repeated has already taken effect.
            run_job(perform_actions_job(run, [action]))
    run_job(wait_for_task_job(run, index, timeout_ns, should_stop=has_new_feedback))


def _validate_near_miss(run: LessonRun, near_miss: AnticipatedMistake, number: int) -> Iterator[str]:
    """Yield a message if a near miss completes the task, gives no feedback, or can't be undone."""
    session = run.session
    assert isinstance(session, Simulation)
    index = run.index
    try:
        run_job(perform_actions_job(run, near_miss.example))
        run_job(wait_for_task_job(run, index, should_stop=lambda: bool(run.guide.near_miss_text)))
    except ValueError as error:
        yield f"{_format_step_label(run)}: The example of near miss {number} can't be performed: {error}"
    else:
        if not run.is_at_task(index):
            yield f"step {index + 1}: The example of near miss {number} completes the task."
        elif not run.guide.near_miss_text:
            yield f"{_format_step_label(run)}: The example of near miss {number} gets no feedback."
    for action in near_miss.example:
        if isinstance(action, Intervention):
            run_job(undo_job(session))
    run.update()
    if run.index != index or run.guide.near_miss_text:
        yield f"{_format_step_label(run)}: Undoing near miss {number} doesn't restore the task."
