"""Automatic completion of lesson tasks and questions, for stuck learners and for validation."""

from collections.abc import Callable, Sequence
from contextlib import suppress

from totemviz.activities.lessons.learner_actions import (
    TIMED_COMMANDS,
    LessonAction,
    StepBackAction,
    StepForwardAction,
    UndoAction,
    WhatIfAction,
    get_command_id,
    perform_action,
)
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import Question
from totemviz.activities.lessons.runner import LessonRun
from totemviz.events.events import Event
from totemviz.jobs import Job, run_job
from totemviz.sim.interventions import Intervention
from totemviz.units import MS, SECOND

TASK_TIMEOUT_NS = 600 * SECOND
"""Maximum virtual time to wait for a task. Fencing takes a minute, and a reboot takes another."""

POLL_INTERVAL_NS = 50 * MS


def solve_task_job(run: LessonRun) -> Job[None]:
    """Return a job that performs the current task's solution and waits for the task to complete.

    The job does nothing if the lesson is finished or isn't in the task phase. It gives up without an error after
    waiting for `TASK_TIMEOUT_NS` of virtual time, or when the lesson offers an undo. It raises `ValueError` if an
    action of the solution isn't possible.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    step = run.step
    index = run.index
    if step is None or run.phase is not Phase.TASK:
        return
    if run.live is not None:  # The task doesn't run in the simulator.
        yield from run.live.solve_job()
        run.update()
        return
    timed_ids = [command_id for command_id in TIMED_COMMANDS if step.names_key(command_id)]
    for action in run.guide.remaining_solution:
        # The lesson pauses for each timed action. If it isn't waiting for this action, the learner already did it.
        is_timed = get_command_id(action) in timed_ids
        was_performed = is_timed and action != run.guide.awaited_intervention
        if run.index == index and not was_performed:
            yield from perform_actions_job(run, [action])
    yield from wait_for_task_job(run, index, should_stop=lambda: run.is_undo_offered)


def solve_steps_job(run: LessonRun, index: int) -> Job[bool]:
    """Return a job that solves the steps before `index`. It returns False if it stops at a solution that doesn't work.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    while run.index < index:
        yield run.index / index
        before = run.progress_key
        with suppress(ValueError):
            if run.phase is Phase.TASK and not run.needs_new_session:  # A task can take seconds to simulate.
                yield from (run.index / index for _ in solve_task_job(run))
            else:
                complete_phase(run)
        if run.progress_key == before:
            return False
    return True


def wait_for_task_job(
    run: LessonRun, index: int, timeout_ns: int = TASK_TIMEOUT_NS, should_stop: Callable[[], bool] = lambda: False
) -> Job[None]:
    """Return a job that advances the session until the task of a step is complete.

    Args:
        run: The lesson in progress.
        index: The index of the step, starting at 0. The job ends immediately unless that step's task is open.
        timeout_ns: The virtual time after which the job ends even if the task isn't complete.
        should_stop: A function that ends the job early by returning True. It is polled every `POLL_INTERVAL_NS`.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    waited_ns = 0
    while run.is_at_task(index) and waited_ns < timeout_ns and not should_stop():
        for _ in run.session.advance_job(POLL_INTERVAL_NS):  # A burst of writes can take seconds to simulate.
            yield waited_ns / timeout_ns
        run.update()
        waited_ns += POLL_INTERVAL_NS
        yield waited_ns / timeout_ns


def perform_actions_job(run: LessonRun, actions: Sequence[LessonAction]) -> Job[None]:
    """Return a job that performs the actions in order, and stops early if the current task is completed.

    The job does nothing unless `run` is in the task phase. It raises `ValueError` if an action isn't possible in the
    current state of the cluster.

    Yields:
        0.0 after each action. The work happens only while the job is iterated.
    """
    index = run.index
    for action in actions:
        repetitions = action.times if isinstance(action, StepForwardAction | StepBackAction) else 1
        for _ in range(repetitions):
            if not run.is_at_task(index):
                return
            session = run.session
            if isinstance(action, UndoAction | Intervention):
                run.guide.seek_for_intervention()
            perform_action(run.stepper, action)
            if isinstance(action, WhatIfAction):
                run.attach(session)  # Otherwise, the new branch would reopen earlier tasks.
            run.update()
            yield 0.0


def complete_phase(run: LessonRun, *, correct: bool = True) -> None:
    """Answer a lesson's open question, solve its task, or dismiss its explanation.

    If the step needs another session, this only switches to that session. If `correct` is false, a prediction (the
    question before the task) is answered incorrectly.

    Raises:
        ValueError: An action of the solution isn't possible.
    """
    if run.needs_new_session:
        run.switch_session()
    elif run.question is not None:
        must_be_correct = run.phase is Phase.OBSERVE
        for number in choose_answers(run, correct or must_be_correct):
            run.answer(number)
    elif run.phase is Phase.EXPLAIN:
        run.next_step()
    else:
        run_job(solve_task_job(run))


def choose_answers(run: LessonRun, correct: bool) -> Sequence[int]:
    """Return the values to pass to `LessonRun.answer`, in order, to answer the open question.

    Args:
        run: A lesson whose `question` isn't None.
        correct: Whether to answer correctly. If all choices are correct, the wrong answer is the first choice.

    Returns:
        One choice index, all choice indexes for an ordering question, or one duration in nanoseconds.
    """
    question = run.question
    assert question is not None
    if question.is_multiple_choice:
        matching_indexes = (index for index, choice in enumerate(question.choices) if choice.right is correct)
        return [next(matching_indexes, 0)]
    named_events = _foresee_named_events(run, question) if run.phase is Phase.PREDICT else run.named_events
    correct_answer = question.get_correct_answer(named_events) or 0  # If unknown, any answer will do.
    if isinstance(correct_answer, tuple):
        return correct_answer if correct else tuple(reversed(correct_answer))
    far_too_long_ns = 2 * correct_answer + SECOND
    return [correct_answer if correct else far_too_long_ns]


def _foresee_named_events(run: LessonRun, prediction: Question) -> dict[str, Event]:
    """Solve the task in a copy of the run, and return the events that are needed to grade the open prediction."""
    create_copy = run.snapshot()
    copy = create_copy()
    any_answer = [0] if prediction.is_duration else range(len(prediction.choices))
    for number in any_answer:
        copy.answer(number)
    run_job(solve_task_job(copy))
    return copy.named_events
