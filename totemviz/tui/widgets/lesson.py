"""The lesson panel, which shows the lesson text above the current task or question.

The panel only displays the lesson. `totemviz.tui.controllers.lesson` handles its keys and changes the cluster.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.message import Message
from textual.widget import Widget
from textual.widgets import Input, Static

from totemviz.lessons.challenges import is_challenge
from totemviz.lessons.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED, GLYPH_STARTED
from totemviz.lessons.quiz import CHOICE_KEYS, Question, parse_typed_duration
from totemviz.lessons.runner import LessonRun, Phase
from totemviz.lessons.schema import Lesson, Step
from totemviz.tui.render.spans import wrap_text

WRONG_GLYPH = "✗"

_INLINE_MARKUP = re.compile(r"\*\*(.+?)\*\*|\*(.+?)\*|`(.+?)`")
_INLINE_STYLES = ("bold", "italic", "$secondary")


def render_inline_markup(text: str) -> Content:
    """Convert the Markdown bold, italic, and code spans in a line to styled content."""
    parts: list[str | tuple[str, str]] = []
    end = 0
    for match in _INLINE_MARKUP.finditer(text):
        parts.append(text[end : match.start()])
        group = match.lastindex or 1
        parts.append((match[group], _INLINE_STYLES[group - 1]))
        end = match.end()
    return Content.assemble(*parts, text[end:])


def split_paragraphs(text: str) -> Iterator[tuple[bool, str]]:
    """Yield (is a list item, text on one line) for each paragraph or list item in `text`."""
    for block in re.split(r"\n\s*\n", text.strip()):
        for part in re.split(r"\n(?=- )", block):
            is_item = part.startswith("- ")
            yield is_item, " ".join(part.removeprefix("- ").split())


def estimate_step_height(step: Step, columns: int) -> int:
    """Estimate the number of rows that the tallest phase of a step needs, excluding hints."""

    def count_rows(*texts: str) -> int:
        plain = [re.sub(r"\{[^}]*\}", "Enter", re.sub(r"[*`]", "", text)) for text in texts]
        return sum(len(wrap_text(part, columns, 99)) + 1 for text in plain for _, part in split_paragraphs(text)) - 1

    def count_question_rows(question: Question) -> int:
        return count_rows(question.question) + (sum(count_rows(choice.text) for choice in question.choices) or 2)

    tasks = [check.task for check in step.check if check.task] or [step.task]
    heights = [count_rows(step.text) + 1 + sum(map(count_rows, tasks)), count_rows(step.why) + 2 if step.why else 0]
    heights += [count_rows(step.text) + 1 + count_question_rows(step.predict)] if step.predict is not None else []
    return max(*heights, count_question_rows(step.saw) if step.saw is not None else 0)


class _Prose(Vertical):
    """A block of paragraphs and list items, with an optional glyph in front of the first line."""

    def __init__(self, text: str, mark: str = "", classes: str = "") -> None:
        super().__init__(classes=classes)
        self._text = text
        self._mark = mark

    def compose(self) -> ComposeResult:
        mark = self._mark
        previous: bool | None = None
        for is_item, text in split_paragraphs(self._text):
            needs_gap = previous is not None and not (previous and is_item)
            row = Horizontal(
                *([Static(mark or ("•" if is_item else ""), classes="mark")] if is_item or self._mark else []),
                Static(render_inline_markup(text), classes="words"),
            )
            row.set_class(needs_gap, "apart")
            yield row
            mark, previous = "", is_item


class _ScrollingText(VerticalScroll, can_focus=False):
    """The scrollable lesson text, which posts `LessonPanel.TextResized` when its size changes."""

    start_at_end = False
    """Whether to start scrolled to the bottom, where the newest hint is."""

    def on_mount(self) -> None:
        if self.start_at_end:
            self.anchor()
        self.watch(self, "virtual_size", self._post_resized, init=False)

    def on_resize(self) -> None:
        self._post_resized()

    def _post_resized(self) -> None:
        self.post_message(LessonPanel.TextResized())


class _Choice(Horizontal):
    """A clickable answer to a multiple-choice question."""

    def __init__(self, index: int, text: str) -> None:
        super().__init__(classes="choice")
        self.index = index
        self._text = text

    def compose(self) -> ComposeResult:
        yield Static(Content.styled(CHOICE_KEYS[self.index], "bold $secondary"), classes="mark")
        yield Static(render_inline_markup(self._text), classes="words")


class DurationInput(Input):
    """The input field for a question whose answer is a duration, such as "half a minute"."""

    def on_mount(self) -> None:
        """Keep the focus in this field, so that typed digits don't switch tabs."""
        self.watch(self.screen, "focused", self._reclaim_focus)

    def _reclaim_focus(self, focused: Widget | None) -> None:
        if not isinstance(focused, Input):
            self.call_later(self.focus)


class LessonPanel(Vertical):
    """The panel that shows the current step of a lesson."""

    class TextResized(Message):
        """The height of the lesson text has changed."""

    class Answered(Message):
        """The user has answered. `index` is the clicked choice, or the typed duration in nanoseconds."""

        def __init__(self, index: int) -> None:
            super().__init__()
            self.index = index

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._run: LessonRun | None = None
        self._fill_placeholders: Callable[[str], str] = str
        self._next_lesson: Lesson | None = None
        self._cache_key: object = None

    estimate_step_height = staticmethod(estimate_step_height)

    def show(self, run: LessonRun, fill_placeholders: Callable[[str], str], next_lesson: Lesson | None = None) -> None:
        """Show the current state of a lesson, rebuilding the panel only if the state has changed.

        Args:
            run: The lesson in progress.
            fill_placeholders: Replaces the placeholders in a lesson text.
            next_lesson: The lesson to suggest after this one, or None.
        """
        self._run, self._fill_placeholders, self._next_lesson = run, fill_placeholders, next_lesson
        cache_key: tuple[object, ...] = (id(run), run.index, run.phase, run.required_host_model, run.hints_shown)
        cache_key += (run.near_miss_text, run.retry_feedback, run.step_counter, run.tasks, run.partial_order)
        if cache_key != self._cache_key:
            self._cache_key = cache_key
            self.refresh(recompose=True)

    def compose(self) -> ComposeResult:
        """Yield the lesson text, followed by the current tasks or question."""
        run = self._run
        if run is None:
            return
        self.border_title = f"{_format_step_progress(run)} {run.step.title if run.step else run.lesson.title}"
        self.set_class(run.phase is Phase.EXPLAIN, "-told")
        with _ScrollingText(id="lesson-text") as text:
            text.start_at_end = bool(run.hints) and run.phase is Phase.TASK
            yield from (_Prose(text, mark, classes) for text, mark, classes in self._iter_text_blocks(run))
        with Vertical(id="lesson-ask"):
            yield from self._compose_prompt(run)

    def _iter_text_blocks(self, run: LessonRun) -> Iterator[tuple[str, str, str]]:
        """Yield (text, leading glyph, CSS classes) for each block of the scrollable text."""
        step = run.step
        if step is None and is_challenge(run.lesson):
            yield f"You solved {run.lesson.title.lower()}.", GLYPH_FINISHED, "told"
        elif step is None:
            yield f"“{run.lesson.title}” is done. **{run.lesson.summary}** {run.lesson.answer}", GLYPH_FINISHED, "told"
            if run.lesson.home:
                yield self._fill_placeholders(f"**At home:** {run.lesson.home}"), "", "hint"
        elif run.required_host_model is not None:
            yield (
                f"What comes next plays in the **{run.required_host_model.value} model**: the same cluster again.",
                "",
                "",
            )
        elif run.phase is Phase.EXPLAIN:
            # With a follow-up question, the user's last answer was correct.
            wrong = run.prediction_result is False and step.saw is None
            yield (
                self._fill_placeholders(run.explanation),
                WRONG_GLYPH if wrong else GLYPH_FINISHED,
                "told wrong" if wrong else "told",
            )
        elif run.phase is Phase.OBSERVE:
            if run.lesson.variant is not None:  # In a randomized lesson, the question refers to the step's text.
                yield self._fill_placeholders(step.text), "", ""
            if run.retry_feedback:
                yield self._fill_placeholders(run.retry_feedback), WRONG_GLYPH, "told wrong"
        else:
            yield self._fill_placeholders(step.text), "", ""
            for hint in run.hints:
                yield self._fill_placeholders(hint), "", "hint"

    def _compose_prompt(self, run: LessonRun) -> ComposeResult:
        step = run.step
        if step is None:
            if is_challenge(run.lesson):
                yield _Prose(
                    self._fill_placeholders("Press {key:lesson.next} to replay the outage in the simulator."),
                    GLYPH_STARTED,
                )
            elif (next_lesson := self._next_lesson) is not None:
                yield _Prose(
                    self._fill_placeholders(
                        f"{{key:lesson.next}}: next, “{next_lesson.title}”, {next_lesson.minutes} minutes. {next_lesson.summary}"
                    ),
                    GLYPH_STARTED,
                )
            else:
                yield _Prose(
                    self._fill_placeholders("That was the last one. {key:lesson.next}: what you know now."),
                    GLYPH_STARTED,
                )
            yield _Prose(
                self._fill_placeholders("{key:lesson.free}: stay, and play with this cluster."), GLYPH_NOT_STARTED
            )
        elif run.required_host_model is not None or run.phase is Phase.EXPLAIN:
            yield _Prose(self._fill_placeholders("{key:lesson.next} goes on."), GLYPH_STARTED)
        elif run.question is not None:
            yield from self._compose_question(run.question, run.partial_order)
        else:
            if run.near_miss_text:
                yield _Prose(self._fill_placeholders(run.near_miss_text), WRONG_GLYPH, "missed")
            mark = GLYPH_STARTED
            for text, done in run.tasks:
                yield _Prose(self._fill_placeholders(text), GLYPH_FINISHED if done else mark, "done" if done else "")
                mark = mark if done else GLYPH_NOT_STARTED

    def _compose_question(self, question: Question, ordered_choices: tuple[int, ...]) -> ComposeResult:
        instruction = " Type the letters in their order." if question.is_ordering else ""
        yield _Prose(self._fill_placeholders(question.question) + instruction, "?", "question")
        if question.span:
            yield DurationInput(placeholder="5 s, 20 ms, half a minute", id="time", compact=True)
            yield _Prose(self._fill_placeholders("{key:lesson.next} answers."), GLYPH_STARTED)
        ranks = {index: f"**{rank}.** " for rank, index in enumerate(ordered_choices, start=1)}
        choices = [
            _Choice(i, ranks.get(i, "") + self._fill_placeholders(choice.text))
            for i, choice in enumerate(question.choices)
        ]
        yield from [Horizontal(*choices, classes="nodes")] if question.has_node_choices else choices

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        try:
            self.post_message(self.Answered(parse_typed_duration(event.value)))
        except ValueError as error:
            self.notify(f"{error}.")

    def on_click(self, event: events.Click) -> None:
        for widget in event.widget.ancestors_with_self if isinstance(event.widget, Widget) else ():
            if isinstance(widget, _Choice):
                self.post_message(self.Answered(widget.index))
                return


def _format_step_progress(run: LessonRun) -> str:
    """Return one glyph for each step of the lesson, such as `✓✓▸····`."""
    total = len(run.lesson.steps)
    current = GLYPH_STARTED if run.index < total else ""
    return GLYPH_FINISHED * run.index + current + GLYPH_NOT_STARTED * (total - run.index - len(current))
