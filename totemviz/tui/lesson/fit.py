"""Checks that a lesson's text fits in the lesson panel after any answer, at each supported size."""

from collections.abc import Iterator
from contextlib import suppress

from textual.geometry import Size

from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.lessons.task_solver import (
    choose_answers,
    complete_phase,
    perform_actions_job,
    wait_for_task_job,
)
from totemviz.jobs import run_job
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.markup import render_inline_markup
from totemviz.tui.lesson.panel_layout import SHORT_STALL_HEIGHT, lay_out_panel
from totemviz.tui.lesson.text import LessonText, build_lesson_text

CHECKED_SIZES = (Size(80, 24), Size(100, 24), Size(100, 30), Size(80, 32), Size(100, 32), Size(120, 40))
"""The usual terminal sizes, and the smallest size of each layout from 80×24 up."""

_QUOTED_WORDS = 16


def find_overflows(lesson: Lesson) -> Iterator[str]:
    """Yield a message for each text that doesn't fit, with the first of `CHECKED_SIZES` at which it doesn't.

    A text doesn't fit if it takes rows from the picture. A lesson with variants shows logs, which can spare rows, so
    its questions only have to fit without scrolling. Its explanations list the events of the outage, and can scroll.
    Hints aren't checked.
    """
    for text in dict.fromkeys(iter_lesson_texts(lesson)):
        if lesson.variant and text.is_prompt_optional:
            continue
        for size in CHECKED_SIZES:
            # The simulator can also omit the heading, but that makes its panel shorter by the same row.
            has_heading = text.picture != "stall" or size.height > SHORT_STALL_HEIGHT
            layout = lay_out_panel(text, size, has_heading=has_heading)
            if layout.can_scroll if lesson.variant else layout.extra_rows:
                words = render_inline_markup(text.body[0].text).plain.split()
                yield (
                    f"{text.position} “{text.title}”: The page that begins with “{' '.join(words[:_QUOTED_WORDS])}…” "
                    f"doesn't fit at {size.width}×{size.height}. Shorten its text, its tasks, or its question."
                )
                break


def iter_lesson_texts(lesson: Lesson) -> Iterator[LessonText]:
    """Play a lesson, and yield the panel's content in each phase, after each answer and after each likely mistake.

    The same content can appear several times. If a solution doesn't work, the iteration ends at that step.
    """
    keymap = Keymap()
    run = LessonRun.open(lesson)
    before = None
    while run.progress_key != before:
        before = run.progress_key
        yield from (build_lesson_text(state, keymap) for state in _iter_alternatives(run))
        if not run.finished:
            with suppress(ValueError):  # `validate_lesson` reports a solution that can't be performed.
                complete_phase(run, correct=False)


def _iter_alternatives(run: LessonRun) -> Iterator[LessonRun]:
    """Yield the run, or a copy of it, in each state that the learner can reach within the current phase."""
    yield run
    step = run.step
    if step is None or run.needs_new_session or run.phase is Phase.PREDICT:
        return
    if run.phase is Phase.TASK:
        for mistake in step.near:
            copy = run.snapshot()()
            with suppress(ValueError):
                run_job(perform_actions_job(copy, mistake.example))
                run_job(wait_for_task_job(copy, run.index, should_stop=lambda: bool(copy.guide.near_miss_text)))  # noqa: B023
            yield copy
        return
    if step.predict is not None:
        right = step.predict.get_correct_answer(run.named_events)
        for answer in range(len(step.predict.choices)) if step.predict.is_multiple_choice else [right]:
            if answer is not None:
                run.predictions[run.index] = answer
                yield run
    if run.question is not None:
        wrong = [index for index, choice in enumerate(run.question.choices) if not choice.right]
        for number in wrong if run.question.is_multiple_choice else choose_answers(run, correct=False):
            run.answer(number)
            yield run
