"""Every way through a lesson, for its author: what cannot be reached, and what leads nowhere.

``check_ways`` takes the straight way, and at each task all that learners do instead: what is nearly right, any two
deeds the other way round, steps on and back between them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import combinations, groupby

import msgspec

from totemviz.debugger.cursor import Step
from totemviz.lessons.actions import Act, StepBack, StepOn, Undo, Wait
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.scaffold import unwritten
from totemviz.lessons.schema import Lesson, Near
from totemviz.lessons.solver import acting, replies, solving, take, waiting
from totemviz.session.jobs import finish
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Intervention
from totemviz.trace.events import WORLD, Intervened
from totemviz.units import SECOND, Duration

ROUNDS = 3
"""How often somebody begins again who is told what was wrong, or sees what has no tick."""

IDLE = Wait(Duration(20 * SECOND))
"""How late somebody is who looks out of the window first: what others do must wait for him."""

DAWDLE = (StepOn(Step.HOP, 40), StepBack(Step.HOP))


def check_ways(lesson: Lesson) -> Iterator[str]:
    """Take every way through a lesson; gives a line for each thing that cannot be reached, or is not as it says.

    The straight way is the right answers and the solutions; on it, at its place, every wrong answer to what was seen,
    every near miss with its undoing, and all that a curious learner may do instead: any two deeds the other way round,
    and before each deed many steps on and one back. Then the way of who always predicts wrong, and is late.
    """
    yield from unwritten(lesson)
    run = LessonRun.open(lesson)
    while run.step is not None:
        before = run.at
        yield from _look_at(run)
        if run.at == before:
            return
    other = msgspec.structs.replace(lesson.scenario, seed=lesson.scenario.seed + 1)  # as when it is asked again
    wrong = LessonRun.open(msgspec.structs.replace(lesson, scenario=other))
    while wrong.step is not None:
        before = wrong.at
        if wrong.part is Part.TASK:
            in_time = wrong.copies()
            finish(acting(wrong, [IDLE]))
            take(wrong)
            if wrong.missed:  # too late, and he is told
                wrong = in_time()
        take(wrong, right=False)
        if wrong.at == before:
            yield f"{_at(wrong)}: cannot be done after wrong predictions, {IDLE.duration} late, with another seed"
            return


def _at(run: LessonRun) -> str:
    step = run.step
    assert step is not None
    return f"step {run.index + 1} “{step.title}”"


def _look_at(run: LessonRun) -> Iterator[str]:
    """Take the present part, and on the way all that can be done wrong in it."""
    step, index = run.step, run.index
    assert step is not None
    if run.part is Part.SAW and step.saw is not None and run.wants_model is None:
        wrong = [[number] for number, choice in enumerate(step.saw.choices) if not choice.right]
        for numbers in [replies(run, right=False)] if step.saw.events else wrong:
            for number in numbers:
                run.answer(number)
    if run.part is not Part.TASK or run.wants_model is not None:
        take(run)
        return
    if run.update():
        if step.saw is None:  # a step that only asks has nothing to wait for
            yield f"{_at(run)}: is done before the learner does anything; ask for something that is not so already"
        return
    at, begin_ns, copy = _at(run), run.session.cursor_time_ns, run.copies()
    for number, near in enumerate(step.near, start=1):
        yield from _miss(copy(), near, number)
    try:
        finish(solving(run))
    except ValueError as error:
        yield f"{at}: the solution cannot be done: {error}"
        return
    if run.index == index and run.part is Part.TASK:
        told = f"; it says: {run.missed}" if run.missed else ""
        yield f"{at}: the solution does not complete the task{told}"
        return
    for question in (step.predict, step.saw):
        if question is not None and question.right(run.found) is None:
            yield f"{at}: nothing tells what is right: “{question.question}” speaks of what did not happen"
    patience_ns = 2 * (run.session.cursor_time_ns - begin_ns) + 1  # not longer: something always happens some day
    for acts, words in _curious(step.solution):
        if problem := _leads_on(copy(), acts, patience_ns):
            yield f"{at}: {words}, and {problem}"


def _curious(solution: Sequence[Act]) -> Iterator[tuple[list[Act], str]]:
    """What somebody may do instead of a solution, with its words; alike deeds in a row are one."""
    groups = [[*acts] for _, acts in groupby(solution, type)]
    deeds = [index for index, acts in enumerate(groups) if isinstance(acts[0], Intervention)]
    orders = []
    for first, second in combinations(deeds, 2):
        other = [*groups]
        other[first], other[second] = other[second], other[first]
        orders.append((other, f"“{_named(groups[second][0])}” before “{_named(groups[first][0])}”"))
    for order, words in orders:
        yield [act for group in order for act in group], words
    if deeds:
        dawdling = [part for act in solution for part in ((*DAWDLE, act) if isinstance(act, Intervention) else (act,))]
        yield dawdling, "in this order, with steps on and back before each deed"


def _named(act: Act) -> str:
    return act.text if isinstance(act, Intervention) else ""


def _leads_on(run: LessonRun, acts: Sequence[Act], patience_ns: int) -> str:
    """Do the present task in another way; returns why it cannot be done then, if it cannot.

    Who is told of a mistake does it again as the solution says, and first takes back what he did if it cannot be made
    good. Who is told nothing does what has no tick yet.
    """
    assert run.step is not None
    index, solution = run.index, run.step.solution
    _try(run, acts, patience_ns)
    for _ in range(ROUNDS):
        if run.index != index or run.part is not Part.TASK:
            break
        if run.spoiled:
            _try(run, [Undo() for act in acts if isinstance(act, Intervention)], 0)
        _try(run, solution if run.missed else _without_ticks(run, solution), patience_ns)
    if run.index < index:
        return "the lesson falls back to the step before"
    if run.index == index and run.part is Part.TASK:
        return f"it never goes on; it says: {run.missed or 'nothing'}"
    return ""


def _without_ticks(run: LessonRun, solution: Sequence[Act]) -> list[Act]:
    """What is left to do of a solution for who looks at the ticks."""
    done = set()
    for event in run.counted:
        for cause in run.session.timeline.chain(event.id):
            if isinstance(cause.body, Intervened):
                done.add((cause.node, cause.body.action))
                break
    return [act for act in solution if (getattr(act, "node", WORLD), act.__struct_config__.tag) not in done]


def _try(run: LessonRun, acts: Sequence[Act], patience_ns: int) -> None:
    """Do these things, as far as they can be done, and see for a while what comes of them."""
    index, told = run.index, run.missed
    for act in acts:
        with suppress(ValueError):  # what cannot be done twice is done
            finish(acting(run, [act]))
    finish(waiting(run, index, patience_ns, lambda: run.missed not in ("", told)))


def _miss(run: LessonRun, near: Near, number: int) -> Iterator[str]:
    """Make a near miss, see that it is told and does not count, and undo it."""
    session = run.session
    assert isinstance(session, Simulation)
    index = run.index
    try:
        finish(acting(run, near.example))
        finish(waiting(run, index, enough=lambda: bool(run.missed)))
    except ValueError as error:
        yield f"{_at(run)}: the example of near miss {number} cannot be done: {error}"
    else:
        if run.index != index or run.part is not Part.TASK:
            yield f"step {index + 1}: the example of near miss {number} completes the task"
        elif not run.missed:
            yield f"{_at(run)}: the example of near miss {number} is not told"
    for act in near.example:
        if isinstance(act, Intervention):
            finish(session.undoing())
    run.update()
    if run.index != index or run.missed:
        yield f"{_at(run)}: after undoing near miss {number} it is not as before"
