"""The file format of a lesson, read strictly: every error is one line with file, line and mend.

What each field means stands in ``lessons/README.md``, with a whole lesson.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

import msgspec

from totemviz.corosync.conf import ConfError, CorosyncConf
from totemviz.debugger.conditions import ConditionError, compile_condition
from totemviz.errors import UserError, use_one_of
from totemviz.fileio.atomic import read_small_text
from totemviz.lessons.actions import Act
from totemviz.lessons.event_patterns import Matcher, Pattern, PatternError
from totemviz.lessons.placeholders import check_figures
from totemviz.lessons.quiz import Question, check_question
from totemviz.lessons.variants import Variant
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario import (
    Scenario,
    ScenarioError,
    complete,
)
from totemviz.sim.strict_toml import TomlError, line_of, read
from totemviz.sim.world import node_infos
from totemviz.units import SECOND, Duration

IT = "it"
"""What the text of a near miss calls the event that showed it."""

FIRST_SHOWN = ("ring", "nodes")
"""Parts of the screen are the screen's business: ``tui.lesson_words`` refuses a name that it does not know."""


class LessonError(UserError):
    """A lesson that cannot be taken: one line with file, line and mend."""


class Check(Pattern, frozen=True):
    """What must be there: ``count`` events, a state (``goal``), or ``during`` passes without a ``no_event``.

    ``name`` is how texts speak of the event that met it, or that led to the state. ``task`` is the part of the step's
    task that ends with it. Only an event after that of the check named ``after`` counts.
    """

    event: str = ""
    task: str = ""
    goal: str = ""
    after: str = ""
    count: int = 1
    no_event: Pattern | None = None
    during: Duration = Duration(0)
    name: str = ""


class Near(Pattern, frozen=True, kw_only=True):
    """A near miss: an event that shows it, and what to tell the learner.

    ``spoils``: the step cannot be done any more on this course of events. ``example`` does it wrong in this very way.
    Once the check named ``before`` is met it is none any more, nor once the state ``goal`` is over.
    """

    say: str
    example: tuple[Act, ...]
    before: str = ""
    goal: str = ""
    spoils: bool = False


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One step, in the order in which a learner meets its parts: predict, task, saw, why.

    ``meanwhile`` is what others do to the cluster, at the moment the task begins. ``at_once``: the task may end while a
    ring is being formed.
    """

    title: str
    text: str
    show: tuple[str, ...] = ()
    host_model: HostModel | None = None
    predict: Question | None = None
    task: str = ""
    meanwhile: tuple[AnyIntervention, ...] = ()
    check: tuple[Check, ...] = ()
    goal: str = ""
    at_once: bool = False
    near: tuple[Near, ...] = ()
    hints: tuple[str, ...] = ()
    solution: tuple[Act, ...] = ()
    saw: Question | None = None
    why: str = ""


class _LessonFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    title: str
    summary: str
    steps: tuple[Step, ...]
    answer: str = ""
    home: str = ""
    place: int = 0
    way: str = ""
    scenario: Scenario = Scenario()
    variants_file: str = msgspec.field(default="", name="variants")
    minutes: int = 10
    start: Duration = Duration(3 * SECOND)


class _VariantsFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    variants: tuple[Variant, ...]


class Lesson(_LessonFile, frozen=True, kw_only=True):
    """A lesson ready to be taken. ``name`` is its file's name without the ending; ``start`` a virtual time.

    ``place`` is its number in the course, 0 for one outside of it; ``way`` the question that one may begin there with.
    """

    path: Path
    conf: CorosyncConf
    variants: tuple[Variant, ...] = msgspec.field(default=(), name="drawn_from")
    variant: Variant | None = None

    def drawn(self, number: int) -> Lesson:
        """The lesson for who has taken it ``number`` times: the next variant if it has several, other order of answers.

        The same number gives the same lesson.
        """
        lesson = self.of_variant(self.variants[number % len(self.variants)]) if self.variants else self
        return lesson.shuffled(number)

    def shuffled(self, number: int) -> Lesson:
        """The same with its answers in the order of that number. Right answers are spread evenly over the letters."""
        chance = Random(f"{self.name}/{number}")
        place = chance.randrange(6)

        def shuffled(question: Question | None) -> Question | None:
            nonlocal place
            place += chance.choice((1, 2))
            return question and question.shuffled(chance, place)

        steps = tuple(
            msgspec.structs.replace(step, predict=shuffled(step.predict), saw=shuffled(step.saw)) for step in self.steps
        )
        return msgspec.structs.replace(self, steps=steps)

    def of_variant(self, variant: Variant, order: Sequence[int] = (1, 2, 3)) -> Lesson:
        """One variant of a lesson that has several, with its nodes in another order (``Variant.moved``)."""
        known = {other.name: other for other in self.variants}
        here, beside = variant.moved(order), [known[name].moved(order) for name in variant.beside]
        steps = tuple(
            msgspec.structs.replace(
                step,
                predict=step.predict and step.predict.of_variant(here, beside),
                saw=step.saw and step.saw.of_variant(here, beside),
            )
            for step in self.steps
        )
        cluster = msgspec.structs.replace(self.scenario.cluster, nodes=here.node_count)
        ha = msgspec.structs.replace(self.scenario.ha, nodes=tuple(range(1, here.node_count + 1)))
        deeds = _of_story(here.interventions)
        scenario = msgspec.structs.replace(self.scenario, cluster=cluster, ha=ha, interventions=deeds)
        scenario, conf = complete(scenario, str(self.path))
        return msgspec.structs.replace(
            self, steps=steps, scenario=scenario, conf=conf, variant=here, start=here.start or self.start
        )

    @property
    def name(self) -> str:
        """What it is called in commands."""
        return self.path.stem

    def shown(self, index: int) -> tuple[str, ...]:
        """What a step needs on the screen: what it says itself, else what the step before needed."""
        return next((step.show for step in self.steps[index::-1] if step.show), FIRST_SHOWN)


def _of_story(deeds: tuple[AnyIntervention, ...]) -> tuple[AnyIntervention, ...]:
    """The same as deeds of other people, which no learner can take back."""
    return tuple(msgspec.structs.replace(deed, story=True) for deed in deeds)


def load_lesson(path: Path) -> Lesson:
    """Read a lesson file. Raises LessonError: one line with file, line and mend."""
    try:
        text = read_small_text(path)
    except UserError as error:
        raise LessonError(str(error)) from None
    except OSError as error:
        raise LessonError(f"{path}: {error.strerror}; a lesson is a file that you may read") from None
    return parse_lesson(text, path)


def _mend(what: str) -> str:
    return "; the fields are explained in lessons/README.md" if "unknown field" in what else ""


def parse_lesson(text: str, path: Path) -> Lesson:
    """Read a lesson's TOML; ``path`` is for messages, and for the files it names. Raises LessonError."""
    try:
        file = read(text, _LessonFile, _mend)
    except TomlError as error:
        raise LessonError(f"{path}:{error}") from None
    scenario, conf = _scenario(file, text, path)
    variants = _variants(path.parent / file.variants_file) if file.variants_file else ()
    about: dict[str, Any] = {name: getattr(file, name) for name in file.__struct_fields__} | {
        "scenario": msgspec.structs.replace(scenario, interventions=_of_story(scenario.interventions)),
        "steps": tuple(msgspec.structs.replace(step, meanwhile=_of_story(step.meanwhile)) for step in file.steps),
        "answer": " ".join(file.answer.split()),
    }
    lesson = Lesson(**about, path=path, conf=conf, variants=variants)
    try:
        _check_steps((lesson.of_variant(variants[0]) if variants else lesson).steps, conf)
    except PatternError as error:
        raise LessonError(f"{path}:{line_of(text, list(error.place))}: {error}") from None
    return lesson.drawn(0)


def _scenario(file: _LessonFile, text: str, path: Path) -> tuple[Scenario, CorosyncConf]:
    """A lesson's scenario, and its corosync.conf."""
    as_scenario = re.sub(r"(?m)^(\s*\[+\s*)scenario\.", r"\1", text)  # so errors name the line
    try:
        return complete(file.scenario, str(path), as_scenario)
    except (ScenarioError, ConfError) as error:
        raise LessonError(str(error)) from None


@contextmanager
def _at(*place: object) -> Iterator[None]:
    """What is wrong in it is wrong at this place."""
    try:
        yield
    except PatternError as error:
        raise PatternError((*map(str, place), *error.place), str(error)) from None


def _check_steps(steps: tuple[Step, ...], conf: CorosyncConf) -> None:
    """Raises PatternError with a place from the top of the file."""
    if not steps:
        raise PatternError(("steps",), "a lesson needs at least one [[steps]]")
    known: dict[str, str] = {}
    for index, step in enumerate(steps):
        with _at("steps", index):
            if not step.task and step.predict is None:
                raise PatternError((), f"step {index + 1} asks for nothing; give it a task or a [steps.predict]")
            _check_task(step, conf)
            for name, question in (("predict", step.predict), ("saw", step.saw)):
                with _at(name):
                    check_question(question, name == "saw") if question is not None else None
            _check_texts(step, known)


def _variants(path: Path) -> tuple[Variant, ...]:
    """The variants of a lesson. Raises LessonError; whether their deeds can be done is seen when one is drawn."""
    text = read_small_text(path)
    try:
        variants = read(text, _VariantsFile, _mend).variants
    except TomlError as error:
        raise LessonError(f"{path}:{error}") from None
    names = [variant.name for variant in variants]
    try:
        for number, variant in enumerate(variants):
            for place, end in enumerate(variant.end):
                with _at("variants", number, "end", place):
                    Matcher(end)
            if unknown := next((name for name in variant.beside if name not in names), ""):
                with _at("variants", number):
                    raise PatternError(("beside",), f"there is no variant {unknown!r}; {use_one_of(names, unknown)}")
    except PatternError as error:
        raise LessonError(f"{path}:{line_of(text, list(error.place))}: {error}") from None
    return variants


def _check_task(step: Step, conf: CorosyncConf) -> None:
    if not step.task:
        for field in ("check", "goal", "near", "saw", "solution"):
            if getattr(step, field):
                raise PatternError((field,), f"{field} belongs to a task; say what to do in task = …")
    elif not step.check and not step.goal:
        raise PatternError(("task",), "nothing would tell when this task is done; add a check or a goal")
    events: list[str] = []

    def check_goal(goal: str) -> None:
        try:
            if goal:
                compile_condition(goal, node_infos(conf))
        except ConditionError as error:
            raise PatternError(("goal",), str(error)) from None

    def check_named(field: str, name: str) -> None:
        if name and name not in events:
            raise PatternError((field,), f"no event check is named {name!r} (there: {', '.join(events) or 'none'})")

    for number, wanted in enumerate(step.check):
        with _at("check", number):
            _check_check(wanted)
            check_goal(wanted.goal)
            check_named("after", wanted.after)
        events += [wanted.name] if wanted.name and wanted.event and not wanted.goal else []
    for number, near in enumerate(step.near):
        with _at("near", number):
            Matcher(near)
            check_goal(near.goal)
            check_named("before", near.before)
            if not near.example:
                raise PatternError((), "nothing shows this near miss; give an example of it")
    check_goal(step.goal)
    for number, deed in enumerate(step.meanwhile):
        if problem := deed.check(conf):
            raise PatternError(("meanwhile", str(number), problem[0]), problem[1])


def _check_texts(step: Step, known: dict[str, str]) -> None:
    """What texts say of the run must be known by then; ``known``: names of the checks met before, and their events."""
    own = known | {check.name: check.event for check in step.check if check.name}
    texts: list[tuple[tuple[object, ...], str, dict[str, str]]] = [
        *(((field,), getattr(step, field), known) for field in ("title", "text", "task")),
        *((("check", i, "task"), check.task, known) for i, check in enumerate(step.check)),
        *((("hints",), hint, known) for hint in step.hints),
        *((("near", i, "say"), near.say, known | {IT: near.event}) for i, near in enumerate(step.near)),
        (("why",), step.why, own),
    ]
    for part, question, asked in (("predict", step.predict, known), ("saw", step.saw, own)):
        if question is not None:
            texts += [((part, "question"), question.question, asked), ((part, "because"), question.because, own)]
            texts += [((part, "span"), f"{{span:{question.span}}}", own)] if question.span else []
            for number, choice in enumerate(question.choices):
                place = (part, "choices", number)
                texts += [((*place, "text"), choice.text, asked), ((*place, "because"), choice.because, own)]
                texts += [((*place, "event"), f"{{span:{choice.event},{choice.event}}}", own)] if choice.event else []
    for where, text, names in texts:
        if problem := check_figures(text, names):
            raise PatternError(tuple(map(str, where)), problem)
    known |= own


def _check_check(wanted: Check) -> None:
    if bool(wanted.event or wanted.goal) == (wanted.during > 0):
        raise PatternError((), "a check needs an event, a goal, or no_event with during")
    if (wanted.during > 0) != (wanted.no_event is not None):
        raise PatternError(("during",), "no_event and during belong together: what must not happen, and how long")
    if wanted.event:
        Matcher(wanted)
    if wanted.no_event is not None:
        with _at("no_event"):
            Matcher(wanted.no_event)
