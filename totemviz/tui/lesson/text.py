"""The content of the lesson panel, which the terminal and the web page both display.

Each step of a lesson consists of text, an optional prediction, a task, an optional question about what the learner saw
(`step.saw`), and an explanation.
"""

import re
from collections.abc import Iterator
from typing import Literal, NamedTuple

from totemviz.activities.lessons.challenges import is_challenge
from totemviz.activities.lessons.dead_ends import DEVIATION_NOTE, SHORT_UNDO_OFFER, UNDO_OFFER
from totemviz.activities.lessons.live_tasks import StallTask
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import CHOICE_KEYS, Question
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import Lesson, LessonStep
from totemviz.activities.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED, GLYPH_STARTED
from totemviz.activities.tracks import FIRST_TRACK, find_track
from totemviz.examples.paper_scenarios import PAPER_LESSON
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.placeholders import fill_ui_placeholders
from totemviz.views.drawing.host_model_labels import list_model_labels

GLYPH_WRONG = "✗"

type PictureKind = Literal["simulator", "stall", "race", "challenge"]


class Paragraph(NamedTuple):
    """A paragraph or a list item in the lesson panel.

    Attributes:
        text: The text, which can contain Markdown bold, italic, and code spans.
        mark: The glyph or the answer letter in front of the text, or "".
        kind: The purpose, which determines the style: `text`, `hint`, `question`, `choice`, feedback (`right` or
            `wrong`), or a task that is current (`task`), `done`, or for `later`.
        has_gap: Whether an empty line separates the paragraph from the previous one, if there is room.
        command_id: The ID of the command that a click runs, or "".
    """

    text: str
    mark: str = ""
    kind: Literal["text", "hint", "right", "wrong", "task", "done", "later", "question", "choice"] = "text"
    has_gap: bool = False
    command_id: str = ""


def _offer_enter(purpose: str) -> Paragraph:
    return Paragraph(f"Press {{key:lesson.next}} {purpose}.", GLYPH_STARTED, "task", command_id="lesson.next")


_TEST_PREDICTION = Paragraph("Now test your prediction.", " ")


class LessonText(NamedTuple):
    """Everything in the lesson panel.

    Attributes:
        title: The title of the step.
        position: The place of the step in the lesson, such as "step 1 of 4".
        body: The explanation and the hints.
        prompt: The tasks, or the question and its choices.
        asks_for_time: Whether the user has to type a duration.
        is_prompt_optional: Whether the prompt only repeats the footer, so that a long body can replace it.
        picture: What is above the panel: the `simulator`, the `stall` screen, the disk `race`, or the logs of a
            `challenge` that has a question with many choices.
    """

    title: str
    position: str
    body: tuple[Paragraph, ...]
    prompt: tuple[Paragraph, ...]
    asks_for_time: bool = False
    is_prompt_optional: bool = False
    picture: PictureKind = "simulator"


class TextInputs(NamedTuple):
    """The parts of a lesson's state that its text depends on. The text can be reused until they change."""

    run: LessonRun
    progress: object
    hints_shown: int
    near_miss_text: str
    is_undo_offered: bool
    retry_feedback: str
    checklist: object
    partial_order: tuple[int, ...]
    reread_page: object

    @classmethod
    def read(cls, run: LessonRun) -> TextInputs:
        """Return the current inputs from a running lesson."""
        return cls(
            run=run,
            progress=run.progress_key,
            hints_shown=run.guide.hints_shown,
            near_miss_text=run.guide.near_miss_text,
            is_undo_offered=run.is_undo_offered,
            retry_feedback=run.retry_feedback,
            checklist=run.guide.checklist,
            partial_order=run.partial_order,
            reread_page=run.pages.shown,
        )


def build_lesson_text(run: LessonRun, keymap: Keymap, next_lesson: Lesson | None = None) -> LessonText:
    """Return the content of the lesson panel for the current phase of a lesson, with all placeholders filled in.

    Args:
        run: The lesson in progress.
        keymap: The user's keys, which the instructions name.
        next_lesson: The lesson to suggest when this one is finished, or None to offer the course summary.
    """

    def fill(paragraphs: Iterator[Paragraph], *, has_gap: bool) -> tuple[Paragraph, ...]:
        parts: list[Paragraph] = []
        for paragraph in paragraphs:
            text = fill_ui_placeholders(run.render_text(paragraph.text), keymap)
            parts += _split_paragraph(paragraph._replace(text=text, has_gap=has_gap))
        return tuple(parts)

    return LessonText(
        title=run.step.title if run.step is not None else run.lesson.summary,
        position=_describe_position(run),
        body=fill(_iter_body(run), has_gap=True),
        prompt=fill(_iter_prompt(run, next_lesson), has_gap=False),
        asks_for_time=run.question is not None and bool(run.question.span),
        is_prompt_optional=run.step is not None and run.phase is Phase.EXPLAIN,
        picture=_classify_picture(run),
    )


def _classify_picture(run: LessonRun) -> PictureKind:
    if run.live is not None:
        return "stall" if isinstance(run.live, StallTask) else "race"
    question = run.step.saw if run.step else None
    has_many_choices = run.lesson.variant is not None and question is not None and question.is_asked
    return "challenge" if has_many_choices else "simulator"


def _describe_position(run: LessonRun) -> str:
    if run.finished:
        return "finished"
    position = "step {} of {}".format(*run.step_counter)
    return position if run.pages.shown is None else f"rereading {position}"


def _split_paragraph(paragraph: Paragraph) -> Iterator[Paragraph]:
    """Split a text at empty lines and list items. Only the first part keeps the mark."""
    mark = paragraph.mark
    for block in re.split(r"\n\s*\n", paragraph.text.strip()):
        for index, part in enumerate(re.split(r"\n(?=- )", block)):
            text = " ".join(part.removeprefix("- ").split())
            bullet = "•" if part.startswith("- ") else ""
            yield paragraph._replace(text=text, mark=bullet or mark, has_gap=paragraph.has_gap and index == 0)
            mark = " " if mark else ""  # A blank mark keeps the indent.


def _iter_body(run: LessonRun) -> Iterator[Paragraph]:
    step = run.step
    if step is None:
        yield from _iter_conclusion(run.lesson)
    elif run.required_recording:
        yield Paragraph("The next step uses a recording of a real cluster.")
    elif run.required_host_model is not None:
        explained_model, *_ = list_model_labels(run.required_host_model.value)
        yield Paragraph(f"The next step runs the same cluster again in the **{explained_model}**.")
    elif run.pages.shown is not None and not run.pages.shown.is_explanation:
        yield Paragraph(step.text)
    elif run.phase is Phase.EXPLAIN:
        yield from _iter_explanation(run, step)
    elif run.is_undo_offered and run.guide.near_miss_text:
        yield Paragraph(run.guide.near_miss_text, GLYPH_WRONG, "wrong")
        yield Paragraph(SHORT_UNDO_OFFER, command_id="undo")
    elif run.is_undo_offered:
        yield Paragraph(UNDO_OFFER, GLYPH_WRONG, "wrong", command_id="undo")
    elif mistake := run.retry_feedback or run.guide.near_miss_text:
        yield Paragraph(mistake, GLYPH_WRONG, "wrong")
        yield from _iter_hints(run)
    elif run.phase is Phase.OBSERVE and run.verdict:
        yield _mark_feedback(run.verdict, is_wrong=run.prediction_result is False)
    else:
        yield Paragraph(step.text)
        yield from _iter_hints(run)


def _iter_explanation(run: LessonRun, step: LessonStep) -> Iterator[Paragraph]:
    if run.has_extra_action:
        yield Paragraph(DEVIATION_NOTE, kind="hint")
    if step.saw is not None and not step.saw.is_asked:
        yield Paragraph(run.explanation)  # There is no answer to mark.
    else:  # A question after the task always ends with a correct answer.
        yield _mark_feedback(run.explanation, is_wrong=run.prediction_result is False and step.saw is None)


def _iter_hints(run: LessonRun) -> Iterator[Paragraph]:
    if run.phase is Phase.TASK:
        yield from (Paragraph(f"**Hint:** {hint}", kind="hint") for hint in run.guide.hints)


def _mark_feedback(text: str, *, is_wrong: bool) -> Paragraph:
    return Paragraph(text, GLYPH_WRONG, "wrong") if is_wrong else Paragraph(text, GLYPH_FINISHED, "right")


def _iter_conclusion(lesson: Lesson) -> Iterator[Paragraph]:
    """Yield the answer to the lesson's question and a suggestion to try on a real cluster."""
    if is_challenge(lesson):
        yield Paragraph(f"You solved {lesson.title.lower()}.", GLYPH_FINISHED, "right")
    else:
        yield Paragraph(lesson.answer)
        if lesson.home:
            yield Paragraph(f"**On your cluster:** {lesson.home}")


def _iter_final_prompt(lesson: Lesson, next_lesson: Lesson | None) -> Iterator[Paragraph]:
    """Yield what the user can do after a lesson. `next_lesson` is None at the end of the course."""
    yield _offer_enter(_describe_what_follows(lesson, next_lesson))
    if lesson.levels:
        text = "To break the protocol yourself, press {key:lesson.level} for a puzzle."
        yield Paragraph(text, GLYPH_NOT_STARTED, "later", command_id="lesson.level")


def _describe_what_follows(lesson: Lesson, next_lesson: Lesson | None) -> str:
    """Return the words that follow "Press Enter" at the end of a lesson."""
    if is_challenge(lesson):
        if lesson.variant is not None and lesson.variant.prevented_by:
            return "to run the same outage again with a fix of your choice"
        return "to replay the outage in the simulator"
    if lesson.name == PAPER_LESSON:
        return "for the list of differences, each of which you can run"
    if lesson.name == FIRST_TRACK.lessons[-1]:
        return "for a summary of the track"
    if next_lesson is None:
        return "for a summary of the course"
    track = find_track(lesson.name)
    next_track = find_track(next_lesson.name)
    if track and next_track and next_track != track:
        return f"to continue with the “{next_track.title}” track"
    return f"to start “{next_lesson.title}” ({next_lesson.minutes} minutes)"


def _iter_prompt(run: LessonRun, next_lesson: Lesson | None) -> Iterator[Paragraph]:
    if run.step is None:
        yield from _iter_final_prompt(run.lesson, next_lesson)
    elif run.needs_new_session or run.phase is Phase.EXPLAIN:
        yield _offer_enter("to continue")
    elif run.question is not None:
        yield from _iter_question(run.question, run.partial_order)
    else:
        yield from _iter_tasks(run)


def _iter_tasks(run: LessonRun) -> Iterator[Paragraph]:
    checklist = run.guide.checklist
    open_index = next(index for index, item in enumerate(checklist) if not item.is_done)
    has_predicted = run.index in run.predictions
    if has_predicted and open_index == 0:  # After the first task, the learner might have seen the result.
        yield _TEST_PREDICTION
    for index, (text, is_done) in enumerate(checklist):
        if is_done:
            yield Paragraph(text, GLYPH_FINISHED, "done")
        elif index == open_index:
            yield Paragraph(text, GLYPH_STARTED, "task")
        else:
            yield Paragraph(text, GLYPH_NOT_STARTED, "later")


def _iter_question(question: Question, ordered_choices: tuple[int, ...]) -> Iterator[Paragraph]:
    """Yield a question and its choices. `ordered_choices` has the indexes that the user has put in order so far."""
    text = question.question
    if question.is_ordering:
        text += " Press the letters in the right order."
    if question.span:
        text += " Type a time, and then press {key:lesson.next}."
    yield Paragraph(text, "?", "question")
    ranks = {index: f"**{rank}.** " for rank, index in enumerate(ordered_choices, start=1)}
    for index, choice in enumerate(question.choices):
        yield Paragraph(ranks.get(index, "") + " ".join(choice.text.split()), CHOICE_KEYS[index], "choice")
