"""``totemviz night``: one outage a day, the same for everybody, and three lines to tell how one did."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from pathlib import Path
from random import Random

import msgspec

from totemviz.lessons.catalog import find_lesson
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import Lesson
from totemviz.lessons.variants import known_on, of_day

LESSON, PREFIX = "three-am", "night-"
"""The lesson whose variants are the nights; what each day's is called, before its date."""

HA_MASTER = 1
"""Nights happen to the second node of their order, not to the master: without one all takes two minutes more."""

HOUR, MINUTES = time(2, 40, tzinfo=UTC), 50
"""The earliest that a night begins, and how much later it may be."""


def night_name(day: date) -> str:
    """What the night of a day is called where progress is kept."""
    return f"{PREFIX}{day}"


def night(day: date) -> Lesson:
    """The night of a day. Raises UserError if there was none yet."""
    lesson = find_lesson(LESSON)
    variant = of_day(day, lesson.variants)
    order = sorted(range(1, variant.node_count + 1), key=lambda nodeid: Random(f"{day}/{nodeid}").random())
    if order[1] == HA_MASTER:
        order = [*order[1:], order[0]]
    begin = datetime.combine(day, HOUR) + timedelta(minutes=int(Random(str(day)).random() * MINUTES))
    start = msgspec.structs.replace(lesson.scenario.start, epoch_s=int(begin.timestamp()))
    scenario = msgspec.structs.replace(lesson.scenario, title=f"the night of {day}", seed=day.toordinal(), start=start)
    dated = msgspec.structs.replace(
        lesson,
        path=Path(night_name(day)),
        title=f"The night of {day}",
        place=0,
        scenario=scenario,
        variants=tuple(known_on(day, lesson.variants).values()),
    )
    drawn = dated.of_variant(variant, order).shuffled(day.toordinal())
    return msgspec.structs.replace(drawn, variants=())  # whoever takes it again has the same


def is_night(run: LessonRun) -> bool:
    """Whether a lesson is the night of a day."""
    return run.lesson.name.startswith(PREFIX)


def result(run: LessonRun, page: str = "") -> str:
    """Three lines to share, which give nothing away: what it was, how often one erred, how to play it.

    ``page``: the address of a web page with this program, if there is one.
    """
    day = run.lesson.name.removeprefix(PREFIX)
    first, then = ("✗" * run.erred.get(index, 0) + "✓" for index in range(2))
    how = f"{page}#night={day}" if page else f"totemviz night {day}"
    return f"The night of {day}\ncause {first}  command {then}\n{how}"
