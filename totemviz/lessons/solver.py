"""A learner who follows the data of a lesson: does a task for somebody who is stuck.

``solving`` does the present task as its ``solution`` says and then lets time run until it is done.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from totemviz.lessons.actions import Act, StepBack, StepOn, Undo, WhatIf, act_once
from totemviz.lessons.runner import LessonRun, Part
from totemviz.session.jobs import Instalments, finish
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Intervention
from totemviz.units import MS, SECOND

PATIENCE_NS = 600 * SECOND
"""How long to wait for a task to be done by itself; a watchdog takes a minute, a reboot another one."""

SLICE_NS = 50 * MS


def solving(run: LessonRun) -> Instalments[None]:
    """Do the present task as its solution says. Raises ValueError if the cluster refuses what the solution does."""
    step, index = run.step, run.index
    if step is None or run.part is not Part.TASK:
        return
    yield from acting(run, step.solution)
    yield from waiting(run, index)


def waiting(
    run: LessonRun, index: int, patience_ns: int = PATIENCE_NS, enough: Callable[[], bool] = lambda: False
) -> Instalments[None]:
    """Let time run until the task of this step is done, or it is ``enough``."""
    waited_ns = 0
    while run.index == index and run.part is Part.TASK and waited_ns < patience_ns and not enough():
        run.session.advance(SLICE_NS)
        run.update()
        waited_ns += SLICE_NS
        yield waited_ns / patience_ns


def acting(run: LessonRun, acts: Sequence[Act]) -> Instalments[None]:
    """Do these things one after the other, as long as the present task is not done."""
    index = run.index
    for act in acts:
        for _ in range(act.times if isinstance(act, StepOn | StepBack) else 1):
            if run.index != index or run.part is not Part.TASK:
                return
            session = run.session
            assert isinstance(session, Simulation)
            if isinstance(act, Undo | Intervention):
                run.come_to_present()
            act_once(session, act)
            if isinstance(act, WhatIf):
                run.attach(session)
            run.update()
            yield 0.0


def take(run: LessonRun, *, right: bool = True) -> None:
    """Do the present part of the lesson: answer, do the task, or read on."""
    finish(taking(run, right=right))


def taking(run: LessonRun, *, right: bool = True) -> Instalments[None]:
    """The same in instalments."""
    if run.wants_model is not None:
        run.switch()
    elif run.question is not None:
        for number in replies(run, right or run.part is Part.SAW):
            run.answer(number)
    elif run.part is Part.WHY:
        run.go_on()
    else:
        yield from solving(run)


def replies(run: LessonRun, right: bool) -> Sequence[int]:
    """What to answer, one after the other, to be right or wrong (the first choice if all are right)."""
    question, found = run.question, run.found
    assert question is not None
    if not question.events:
        return [next((i for i, choice in enumerate(question.choices) if choice.right is right), 0)]
    if run.part is Part.PREDICT:  # only the run can tell: see what comes of a copy
        ahead = run.copies()()
        for number in range(len(question.choices) or 1):
            ahead.answer(number)
        finish(solving(ahead))
        found = ahead.found
    truth = question.right(found)
    if isinstance(truth, tuple):
        return truth if right else truth[::-1]
    return [(truth or 0) if right else 2 * (truth or 0) + SECOND]
