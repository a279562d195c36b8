"""Checks that all lesson text fits in the lesson panel of an 80×24 terminal.

In this module, a screen is what the panel shows at one time. A step has several screens. Its text appears with a
prediction (`step.predict`), with the tasks, with feedback on a likely mistake (`step.near`), or with a question about
what happened (`step.saw`). The last screen is the explanation.
"""

import re
from collections.abc import Iterator

from totemviz.activities.lessons.placeholders import RUN_PLACEHOLDERS
from totemviz.activities.lessons.quiz import Question, QuizAnswer
from totemviz.activities.lessons.schema import Lesson, LessonStep
from totemviz.activities.lessons.step_explanation import format_correct_answer, format_step_explanation, format_verdict
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.panel import wrap_paragraph
from totemviz.tui.lesson.placeholders import fill_ui_placeholders
from totemviz.tui.lesson.text import (
    TEST_PREDICTION,
    Paragraph,
    iter_conclusion,
    iter_final_prompt,
    iter_question,
    split_paragraph,
)
from totemviz.units import SECOND

# The space under the panel's heading, as `app.tcss` defines it.
TEXT_COLUMNS = 76
TEXT_ROWS = 7
LIVE_TEXT_ROWS = 6  # For a step that shows a dial or a stalling disk instead of the simulator.

_RUN_VALUE = re.compile(rf"\{{({'|'.join(RUN_PLACEHOLDERS)}):[^}}]*\}}")
_TYPICAL_VALUE = "3125 ms"
_TYPICAL_DURATION_NS = 10 * SECOND
_TIME_INPUT = Paragraph("5 s")  # A stand-in for the row of the input field.
_QUOTED_WORDS = 6


def find_overflows(lesson: Lesson) -> Iterator[str]:
    """Yield a message for each text that would require scrolling, considering every possible answer.

    This check doesn't run the simulation. It skips hints, and it skips lessons with variants because they use a taller
    panel.
    """
    if lesson.variants:
        return
    screens = [
        (f"step {number} “{step.title}”: {name}", paragraphs, step)
        for number, step in enumerate(lesson.steps, start=1)
        for name, paragraphs in _iter_screens(step)
    ]
    conclusion = [*iter_conclusion(lesson), *iter_final_prompt(lesson, None)]
    screens.append(("The conclusion (answer and home)", conclusion, lesson.steps[-1]))
    keymap = Keymap()
    for name, paragraphs, step in screens:
        rows = sum(_count_rows(paragraph, keymap) for paragraph in paragraphs)
        limit = LIVE_TEXT_ROWS if step.live else TEXT_ROWS
        if rows > limit:
            yield f"{name} needs {rows} rows at 80×24, but only {limit} fit. Shorten it."


def _count_rows(paragraph: Paragraph, keymap: Keymap) -> int:
    text = fill_ui_placeholders(_RUN_VALUE.sub(_TYPICAL_VALUE, paragraph.text), keymap)
    return sum(len(wrap_paragraph(part, TEXT_COLUMNS)) for part in split_paragraph(paragraph._replace(text=text)))


def _indent(text: str) -> Paragraph:
    return Paragraph(text, mark=" ")


def _iter_screens(step: LessonStep) -> Iterator[tuple[str, list[Paragraph]]]:
    """Yield a description and paragraphs for each possible state of the panel during a step."""
    text = Paragraph(step.text)
    tasks = [_indent(instruction) for instruction in step.instructions]
    verdicts = [""]  # The feedback that can precede the explanation. Without a question, there is none.
    if step.predict is not None:
        yield "The text with its prediction", [text, *_list_question(step.predict)]
        tasks.append(TEST_PREDICTION)
        verdicts = _list_verdicts(step.predict)
    yield "The text with its tasks", [text, *tasks]
    for number, mistake in enumerate(step.near, start=1):
        yield f"Near miss {number} with the tasks", [_indent(mistake.say), *tasks]
    if step.saw is not None:
        question = _list_question(step.saw)
        yield "The text with its question", [text, *question]
        replies = [*verdicts, step.saw.because, *(choice.because for choice in step.saw.choices)]
        for reply in filter(None, replies):
            yield f"The reply {_quote_start(reply)} with the question", [_indent(reply), *question]
        verdicts = [format_correct_answer(step.saw, answer) for answer in _list_correct_answers(step.saw)]
    for verdict in verdicts:
        explanation = format_step_explanation(step, verdict)
        yield f"The explanation {_quote_start(explanation)}", [_indent(explanation)]


def _quote_start(text: str) -> str:
    return f"“{' '.join(text.split()[:_QUOTED_WORDS])}…”"


def _list_question(question: Question) -> list[Paragraph]:
    paragraphs = list(iter_question(question, ()))
    if question.span:
        paragraphs.append(_TIME_INPUT)
    return paragraphs


def _is_multiple_choice(question: Question) -> bool:
    return not question.check_names


def _list_correct_answers(question: Question) -> list[QuizAnswer]:
    """Return each correct choice, or a typical answer if the question asks for a duration or an order."""
    if not _is_multiple_choice(question):
        order = tuple(range(len(question.choices)))
        return [order] if question.choices else [_TYPICAL_DURATION_NS]
    return [number for number, choice in enumerate(question.choices) if choice.right]


def _list_verdicts(question: Question) -> list[str]:
    """Return the feedback on each choice, or on a wrong answer if the question asks for a duration or an order."""
    correct = _list_correct_answers(question)[0]
    if not _is_multiple_choice(question):
        return [format_verdict(question, correct, correct, is_right=False)]
    choices = enumerate(question.choices)
    return [format_verdict(question, number, correct, is_right=choice.right) for number, choice in choices]
