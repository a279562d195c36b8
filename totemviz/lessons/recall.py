"""Asked again: a day, a week and a month after a lesson, what its learner expected there.

The question stands before the same moment of another run: the lesson's cluster with another seed, brought that far.
Once it is answered, what a learner would have done happens by itself, and some seconds later it is seen.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from totemviz.lessons.actions import StepOn, Wait
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.schema import Lesson, Step
from totemviz.lessons.solver import taking
from totemviz.session.jobs import Instalments
from totemviz.sim.interventions import AnyIntervention, Intervention
from totemviz.units import Duration

HAPPENS = "You took this lesson some time ago. Answer, and it happens by itself."


def can_recall(step: Step) -> bool:
    """Whether a step has a prediction, and is done by nothing but deeds and waiting."""
    return step.predict is not None and all(isinstance(act, Intervention | Wait | StepOn) for act in step.solution)


def recalling(lesson: Lesson, index: int, seed: int) -> Instalments[tuple[LessonRun, int]]:
    """The prediction of a step in a run with this seed, and how long (ns) that takes of which it asks.

    Raises ValueError if the lesson does not come so far with this seed.
    """
    scenario = msgspec.structs.replace(lesson.scenario, seed=seed)
    run = yield from LessonRun.opening(msgspec.structs.replace(lesson, scenario=scenario))
    while run.at != (index, Part.PREDICT, None):
        yield from _on(run)
    (kept, position), found, begin_ns = run.kept(), {**run.found}, run.session.cursor_time_ns
    assert kept is not None
    while run.part in (Part.PREDICT, Part.TASK) and run.index == index:
        yield from _on(run)
    step, here_ns = lesson.steps[index], run.session.timeline[position].time_ns  # an idle cluster is not waited for
    deeds = tuple(_deeds(step, here_ns))
    kept = msgspec.structs.replace(kept, interventions=(*kept.interventions, *deeds))
    watched = Step(
        title=f"{lesson.title}: {step.title}",
        text=f"{step.text.strip()}\n\n*{HAPPENS}*",
        show=lesson.shown(index),
        host_model=kept.host_model,
        predict=step.predict,
        task="{key:play} lets time run, or stops it.",
        check=tuple(msgspec.structs.replace(check, task="") for check in step.check),
        goal=step.goal,
        why=step.why,
    )
    alone = msgspec.structs.replace(lesson, steps=(watched,), scenario=kept)
    again = LessonRun.again(alone, kept, position, 0, {}, {}, found, position)
    return again, run.session.cursor_time_ns - (begin_ns if deeds else here_ns)


def _on(run: LessonRun) -> Instalments[None]:
    before = run.at
    yield from taking(run)
    if before == run.at:
        raise ValueError(f"step {run.index + 1} is not done")


def _deeds(step: Step, at_ns: int) -> Iterator[AnyIntervention]:
    """What others do then, and what the learner would do, each at its time."""
    for act in (*step.meanwhile, *step.solution):
        if isinstance(act, Wait):
            at_ns += act.duration
        elif isinstance(act, Intervention):
            yield msgspec.structs.replace(act, at=Duration(at_ns + 1), story=True)
