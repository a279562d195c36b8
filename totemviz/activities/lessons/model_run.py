"""The *model run*, in which the solutions alone complete a lesson's steps. It helps a learner out of a dead end."""

from collections.abc import Callable
from contextlib import suppress
from functools import cache

from totemviz.activities.lessons import sessions
from totemviz.activities.lessons.runner import LessonRun, LessonRunSnapshot
from totemviz.activities.lessons.task_solver import solve_steps_job, solve_task_job
from totemviz.jobs import Job, run_job


def _finish_now(job: Job[int]) -> Callable[[], int]:
    result = run_job(job)
    return lambda: result


def watch_for_dead_ends(run: LessonRun, start: Callable[[Job[int]], Callable[[], int | None]] = _finish_now) -> None:
    """Make a learner's run pause and offer an undo if an extra action seems to prevent a task from completing.

    Measuring a solution can take seconds. `start` begins that job, and returns a function that returns the job's
    result, or None until there is one.
    """
    start_once = cache(lambda index: start(_measure_solution_job(run, index)))
    run.measure_solution_ns = lambda index: start_once(index)()


def restart_task_job(run: LessonRun) -> Job[None]:
    """Return a job that restarts the open task without any extra action, even one from an earlier step.

    The learner's predictions are kept. Nothing changes if the job is canceled.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    run.continue_from((yield from _open_model_run_job(run, run.index)))


def _open_model_run_job(run: LessonRun, index: int) -> Job[LessonRun]:
    """Return a job that returns a model run at the start of a task that the learner's run has reached."""
    session = yield from sessions.open_first_session_job(run.lesson)
    model_run = LessonRun(run.lesson, session, LessonRunSnapshot(0, run.predictions, {}, {}, session.cursor.position))
    yield from solve_steps_job(model_run, index)
    model_run.switch_session()
    return model_run


def _measure_solution_job(run: LessonRun, index: int) -> Job[int]:
    """Return a job that returns the virtual time that the solution of a step takes, in nanoseconds."""
    model_run = yield from _open_model_run_job(run, index)
    start_ns = model_run.session.cursor_time_ns
    with suppress(ValueError):  # A lesson that is still being written can have an impossible solution.
        yield from solve_task_job(model_run)
    return model_run.session.cursor_time_ns - start_ns
