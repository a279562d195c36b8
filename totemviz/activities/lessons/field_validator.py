"""Validation of the fields of a lesson, as far as it is possible without playing the lesson."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import msgspec

from totemviz.activities.event_patterns import EventMatcher, LessonFieldError
from totemviz.activities.lessons.learner_actions import StepBackAction, StepForwardAction, WaitAction
from totemviz.activities.lessons.live_tasks import LiveSetup, validate_live_setup
from totemviz.activities.lessons.placeholders import find_placeholder_error
from totemviz.activities.lessons.quiz import Question, validate_question
from totemviz.activities.lessons.schema import NEAR_MISS_EVENT_NAME, LessonStep, TaskCheck
from totemviz.errors import UserError
from totemviz.examples.recordings import find_recording
from totemviz.model.debugger.conditions import ConditionError, compile_condition
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.world import build_node_infos
from totemviz.units import SECOND, Duration

MAX_LIVE_CHOICES = 3
"""The maximum number of choices for a question in a live step (see `live_tasks`)."""

_SIMULATOR_FIELDS = ("host_model", "rewind", "compare", "meanwhile", "check", "goal", "near", "solution", "headline")

_MAX_DURATION = Duration(1800 * SECOND)
_RUN_LIMITS = {"start": _MAX_DURATION, "during": _MAX_DURATION, "duration": _MAX_DURATION, "times": 10_000}
"""The largest value of each key that determines how long the simulation runs."""


@contextmanager
def error_location(*keys: object) -> Iterator[None]:
    """Prepend `keys` to the key path of any `LessonFieldError` that the block raises."""
    try:
        yield
    except LessonFieldError as error:
        raise LessonFieldError((*map(str, keys), *error.key_path), str(error)) from None


def check_run_times(value: object, key_path: tuple[str, ...] = ()) -> None:
    """Raise `LessonFieldError` if a value at any depth would keep the simulation running for too long."""
    if isinstance(value, tuple):
        for index, item in enumerate(value):
            check_run_times(item, (*key_path, str(index)))
    elif isinstance(value, msgspec.Struct):
        for key in value.__struct_fields__:
            item = getattr(value, key)
            is_fault_duration = key == "duration" and not isinstance(value, WaitAction)
            limit = None if is_fault_duration else _RUN_LIMITS.get(key)
            if limit is not None and isinstance(item, int) and item > limit:
                raise LessonFieldError(
                    (*key_path, key), f"{key} = {item} takes too long to simulate. Use at most {limit}."
                )
            check_run_times(item, (*key_path, key))


def validate_steps(steps: tuple[LessonStep, ...], conf: CorosyncConf) -> None:
    """Raise `LessonFieldError`, with a key path from the top of the file, if a step is invalid."""
    if not steps:
        raise LessonFieldError(("steps",), "A lesson needs at least one [[steps]] table.")
    event_kinds: dict[str, str] = {}
    for index, step in enumerate(steps):
        with error_location("steps", index):
            if not step.task and step.predict is None and step.saw is None:
                raise LessonFieldError(
                    (), f"Step {index + 1} has no task or question. Add a task key or a [steps.predict] table."
                )
            runs_on_recording = any(reached.recording for reached in steps[: index + 1])
            if runs_on_recording:
                _validate_recorded_step(step)
            if step.live is None:
                _validate_task(step, conf)
            else:
                previous_setup = steps[index - 1].live if index > 0 else None
                _validate_live_step(step, step.live, previous_setup)
            for name, question in (("predict", step.predict), ("saw", step.saw)):
                if question is not None:
                    with error_location(name):
                        validate_question(question, is_observation=name == "saw")
            _validate_placeholders(step, event_kinds)


def _validate_recorded_step(step: LessonStep) -> None:
    """Check that the recording of a step exists, and that the step doesn't try to change it."""
    try:
        if step.recording:
            find_recording(step.recording)
    except UserError as error:
        raise LessonFieldError(("recording",), str(error)) from None
    is_navigation = all(isinstance(action, WaitAction | StepForwardAction | StepBackAction) for action in step.solution)
    needs_simulation = any((step.host_model, step.live, step.meanwhile, step.near))
    if needs_simulation or not is_navigation:
        raise LessonFieldError(
            (),
            "A recording can't be changed. Remove host_model, live, meanwhile, near, and any interventions.",
        )


def _validate_live_step(step: LessonStep, setup: LiveSetup, previous: LiveSetup | None) -> None:
    if not step.task:
        raise LessonFieldError(("live",), "live requires a task. Add a task key to this step.")
    for field in _SIMULATOR_FIELDS:
        if getattr(step, field):
            raise LessonFieldError((field,), f"{field} applies only to the simulator. Remove it from this live step.")
    for name, question in (("predict", step.predict), ("saw", step.saw)):
        if question is not None and not 0 < len(question.choices) <= MAX_LIVE_CHOICES:
            raise LessonFieldError((name,), f"In a live step, give this question 2 to {MAX_LIVE_CHOICES} choices.")
    with error_location("live"):
        validate_live_setup(setup, previous)


def _validate_task(step: LessonStep, conf: CorosyncConf) -> None:
    if not step.task:
        for field in ("check", "goal", "near", "solution"):
            if getattr(step, field):
                raise LessonFieldError((field,), f"{field} requires a task. Add a task key to this step.")
    elif not step.check and not step.goal:
        raise LessonFieldError(("task",), "This task can never be completed. Add a check or a goal.")
    _validate_checks_and_near_misses(step, conf)
    _validate_goal(step.goal, conf)
    about = step.predict.about if step.predict is not None else ""
    if about and not any(check.name == about and check.event for check in step.check):
        raise LessonFieldError(("predict", "about"), f"No check of this step has an event and is named {about!r}.")
    for number, intervention in enumerate(step.meanwhile):
        if problem := intervention.validate(conf):
            field, message = problem
            raise LessonFieldError(("meanwhile", str(number), field), message)


def _validate_checks_and_near_misses(step: LessonStep, conf: CorosyncConf) -> None:
    check_names: list[str] = []
    for number, check in enumerate(step.check):
        with error_location("check", number):
            _validate_check(check)
            _validate_goal(check.goal, conf)
            _validate_check_name("after", check.after, check_names)
        if check.name and check.event and not check.goal:
            check_names.append(check.name)
    for number, near_miss in enumerate(step.near):
        with error_location("near", number):
            EventMatcher(near_miss)
            _validate_goal(near_miss.goal, conf)
            _validate_check_name("before", near_miss.before, check_names)
            if not near_miss.example:
                raise LessonFieldError((), "This near table has no example. Add the actions that cause the mistake.")


def _validate_goal(goal: str, conf: CorosyncConf) -> None:
    if not goal:
        return
    try:
        compile_condition(goal, build_node_infos(conf))
    except ConditionError as error:
        raise LessonFieldError(("goal",), str(error)) from None


def _validate_check_name(field: str, name: str, check_names: Sequence[str]) -> None:
    if name and name not in check_names:
        available = ", ".join(check_names) or "none"
        raise LessonFieldError((field,), f"No earlier check is named {name!r}. Available names: {available}.")


def _validate_placeholders(step: LessonStep, event_kinds: dict[str, str]) -> None:
    """Check that the placeholders in a step refer only to checks that are already met when shown.

    `event_kinds` maps the named checks of earlier steps to their event kinds. This function adds the checks of `step`
    to it.
    """
    kinds_after_task = event_kinds | {check.name: check.event for check in step.check if check.name}
    for field in ("title", "text", "task"):
        _validate_text(getattr(step, field), event_kinds, field)
    for number, check in enumerate(step.check):
        _validate_text(check.task, event_kinds, "check", number, "task")
    for hint in step.hints:
        _validate_text(hint, event_kinds, "hints")
    for number, near_miss in enumerate(step.near):
        kinds_after_miss = event_kinds | {NEAR_MISS_EVENT_NAME: near_miss.event}
        _validate_text(near_miss.say, kinds_after_miss, "near", number, "say")
    for field in ("headline", "why"):
        _validate_text(getattr(step, field), kinds_after_task, field)
    if step.predict is not None:
        _validate_question_texts(step.predict, "predict", event_kinds, kinds_after_task)
    if step.saw is not None:
        _validate_question_texts(step.saw, "saw", kinds_after_task, kinds_after_task)
    event_kinds |= kinds_after_task


def _validate_question_texts(
    question: Question, key: str, kinds_when_asked: dict[str, str], kinds_when_graded: dict[str, str]
) -> None:
    _validate_text(question.question, kinds_when_asked, key, "question")
    _validate_text(question.because, kinds_when_graded, key, "because")
    # The names of checks in `span` and `event` follow the same rules as those in a `span` placeholder.
    if question.span:
        _validate_text(f"{{span:{question.span}}}", kinds_when_graded, key, "span")
    for number, choice in enumerate(question.choices):
        choice_path = (key, "choices", number)
        _validate_text(choice.text, kinds_when_asked, *choice_path, "text")
        _validate_text(choice.because, kinds_when_graded, *choice_path, "because")
        if choice.event:
            _validate_text(f"{{span:{choice.event},{choice.event}}}", kinds_when_graded, *choice_path, "event")


def _validate_text(text: str, event_kinds: dict[str, str], *key_path: str | int) -> None:
    """Raise `LessonFieldError` for the field at `key_path` if its text has an invalid placeholder."""
    if problem := find_placeholder_error(text, event_kinds):
        raise LessonFieldError(tuple(map(str, key_path)), problem)


def _validate_check(check: TaskCheck) -> None:
    has_event_or_goal = bool(check.event or check.goal)
    has_during = check.during > 0
    has_no_event = check.no_event is not None
    if has_event_or_goal == has_during:
        raise LessonFieldError((), "A check needs an event, a goal, or both no_event and during.")
    if has_during != has_no_event:
        raise LessonFieldError(("during",), "no_event and during must be used together.")
    if check.event:
        EventMatcher(check)
    if check.no_event is not None:
        with error_location("no_event"):
            EventMatcher(check.no_event)
