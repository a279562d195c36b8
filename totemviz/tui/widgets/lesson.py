"""The panel a lesson lives in: what is asked now always in sight, the text above it, folded to a line if wanted.

It only shows: the keys, and everything that moves the cluster, are the cockpit's (``tui/controllers/lesson.py``).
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
from totemviz.lessons.progress import AHEAD, DONE, HERE
from totemviz.lessons.quiz import CHOICE_KEYS, Question, time_of
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.schema import Lesson, Step
from totemviz.tui.render.spans import wrap

WRONG = "✗"

_INLINE = re.compile(r"\*\*(.+?)\*\*|\*(.+?)\*|`(.+?)`")
_INLINE_STYLES = ("bold", "italic", "$secondary")


def inline(text: str) -> Content:
    """A line with **bold**, *italic* and `code`."""
    parts: list[str | tuple[str, str]] = []
    end = 0
    for match in _INLINE.finditer(text):
        parts.append(text[end : match.start()])
        group = match.lastindex or 1
        parts.append((match[group], _INLINE_STYLES[group - 1]))
        end = match.end()
    return Content.assemble(*parts, text[end:])


def paragraphs(text: str) -> Iterator[tuple[bool, str]]:
    """(is a list item, text without line breaks) for every paragraph."""
    for block in re.split(r"\n\s*\n", text.strip()):
        for part in re.split(r"\n(?=- )", block):
            item = part.startswith("- ")
            yield item, " ".join(part.removeprefix("- ").split())


def rows_of(step: Step, columns: int) -> int:
    """How many rows of text the largest part of a step takes, hints aside."""

    def rows(*texts: str) -> int:
        plain = [re.sub(r"\{[^}]*\}", "Enter", re.sub(r"[*`]", "", text)) for text in texts]
        return sum(len(wrap(part, columns, 99)) + 1 for text in plain for _, part in paragraphs(text)) - 1

    def asked(question: Question) -> int:
        return rows(question.question) + (sum(rows(choice.text) for choice in question.choices) or 2)

    tasks = [check.task for check in step.check if check.task] or [step.task]
    parts = [rows(step.text) + 1 + sum(map(rows, tasks)), rows(step.why) + 2 if step.why else 0]
    parts += [rows(step.text) + 1 + asked(step.predict)] if step.predict is not None else []
    return max(*parts, asked(step.saw) if step.saw is not None else 0)


class _Prose(Vertical):
    """Paragraphs and lists; ``mark`` stands before the first line."""

    def __init__(self, text: str, mark: str = "", classes: str = "") -> None:
        super().__init__(classes=classes)
        self._text = text
        self._mark = mark

    def compose(self) -> ComposeResult:
        mark = self._mark
        previous: bool | None = None
        for item, text in paragraphs(self._text):
            apart = previous is not None and not (previous and item)
            row = Horizontal(
                *([Static(mark or ("•" if item else ""), classes="mark")] if item or self._mark else []),
                Static(inline(text), classes="words"),
            )
            row.set_class(apart, "apart")
            yield row
            mark, previous = "", item


class _Text(VerticalScroll, can_focus=False):
    """What is to be read; tells when it has become longer than its place, or shorter."""

    at_end = False
    """Whether its end is what was asked for."""

    def on_mount(self) -> None:
        if self.at_end:
            self.anchor()
        self.watch(self, "virtual_size", self._tell, init=False)

    def on_resize(self) -> None:
        self._tell()

    def _tell(self) -> None:
        self.post_message(LessonPanel.Measured())


class _Choice(Horizontal):
    """One answer, to be clicked."""

    def __init__(self, index: int, text: str) -> None:
        super().__init__(classes="choice")
        self.index = index
        self._text = text

    def compose(self) -> ComposeResult:
        yield Static(Content.styled(CHOICE_KEYS[self.index], "bold $secondary"), classes="mark")
        yield Static(inline(self._text), classes="words")


class TimeField(Input):
    """Where a time is typed, as people say it: no letter is a key here."""

    def on_mount(self) -> None:
        """Typing is all that there is to do: no other panel may have the digits while this is asked."""
        self.watch(self.screen, "focused", self._come_back)

    def _come_back(self, focused: Widget | None) -> None:
        if not isinstance(focused, Input):
            self.call_later(self.focus)


class LessonPanel(Vertical):
    """Shows where a learner is in a lesson. ``word`` puts keys and figures into its texts."""

    class Measured(Message):
        """The text has another height."""

    class Answered(Message):
        """A choice was clicked, or a time (ns) typed."""

        def __init__(self, index: int) -> None:
            super().__init__()
            self.index = index

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._run: LessonRun | None = None
        self._word: Callable[[str], str] = str
        self._next: Lesson | None = None
        self._shown: object = None

    rows_of = staticmethod(rows_of)

    def show(self, run: LessonRun, word: Callable[[str], str], after: Lesson | None = None) -> None:
        """Show this run as it is now; ``after`` is the lesson that comes next."""
        self._run, self._word, self._next = run, word, after
        shown: tuple[object, ...] = (id(run), run.index, run.part, run.wants_model, run.hints_shown)
        shown += (run.missed, run.look_again, run.place, run.tasks, run.put)
        if shown != self._shown:
            self._shown = shown
            self.refresh(recompose=True)

    def compose(self) -> ComposeResult:
        """The text, and under it what is to be done now."""
        run = self._run
        if run is None:
            return
        self.border_title = f"{_track(run)} {run.step.title if run.step else run.lesson.title}"
        self.set_class(run.part is Part.WHY, "-told")
        with _Text(id="lesson-text") as text:
            text.at_end = bool(run.hints) and run.part is Part.TASK
            yield from (_Prose(text, mark, classes) for text, mark, classes in self._told(run))
        with Vertical(id="lesson-ask"):
            yield from self._asked(run)

    def _told(self, run: LessonRun) -> Iterator[tuple[str, str, str]]:
        """(text, mark, classes) of what is to be read."""
        step = run.step
        if step is None and is_challenge(run.lesson):
            yield f"You solved {run.lesson.title.lower()}.", DONE, "told"
        elif step is None:
            yield f"“{run.lesson.title}” is done. **{run.lesson.summary}** {run.lesson.answer}", DONE, "told"
            if run.lesson.home:
                yield self._word(f"**At home:** {run.lesson.home}"), "", "hint"
        elif run.wants_model is not None:
            yield f"What comes next plays in the **{run.wants_model.value} model**: the same cluster again.", "", ""
        elif run.part is Part.WHY:
            wrong = run.verdict is False and step.saw is None  # else the last answer was right
            yield self._word(run.why), WRONG if wrong else DONE, "told wrong" if wrong else "told"
        elif run.part is Part.SAW:
            if run.lesson.variant is not None:  # what was said and seen stands beside the question
                yield self._word(step.text), "", ""
            if run.look_again:
                yield self._word(run.look_again), WRONG, "told wrong"
        else:
            yield self._word(step.text), "", ""
            for hint in run.hints:
                yield self._word(hint), "", "hint"

    def _asked(self, run: LessonRun) -> ComposeResult:
        step = run.step
        if step is None:
            if is_challenge(run.lesson):
                yield _Prose(self._word("Press {key:lesson.next} to replay the outage in the simulator."), HERE)
            elif (after := self._next) is not None:
                yield _Prose(
                    self._word(f"{{key:lesson.next}}: next, “{after.title}”, {after.minutes} minutes. {after.summary}"),
                    HERE,
                )
            else:
                yield _Prose(self._word("That was the last one. {key:lesson.next}: what you know now."), HERE)
            yield _Prose(self._word("{key:lesson.free}: stay, and play with this cluster."), AHEAD)
        elif run.wants_model is not None or run.part is Part.WHY:
            yield _Prose(self._word("{key:lesson.next} goes on."), HERE)
        elif run.question is not None:
            yield from self._question(run.question, run.put)
        else:
            if run.missed:
                yield _Prose(self._word(run.missed), WRONG, "missed")
            mark = HERE
            for text, done in run.tasks:
                yield _Prose(self._word(text), DONE if done else mark, "done" if done else "")
                mark = mark if done else AHEAD

    def _question(self, question: Question, put: tuple[int, ...]) -> ComposeResult:
        how = " Type the letters in their order." if question.is_order else ""
        yield _Prose(self._word(question.question) + how, "?", "question")
        if question.span:
            yield TimeField(placeholder="5 s, 20 ms, half a minute", id="time", compact=True)
            yield _Prose(self._word("{key:lesson.next} answers."), HERE)
        places = {index: f"**{place}.** " for place, index in enumerate(put, start=1)}
        choices = [_Choice(i, places.get(i, "") + self._word(choice.text)) for i, choice in enumerate(question.choices)]
        yield from [Horizontal(*choices, classes="nodes")] if question.names_nodes else choices

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        try:
            self.post_message(self.Answered(time_of(event.value)))
        except ValueError as error:
            self.notify(f"{error}.")

    def on_click(self, event: events.Click) -> None:
        for widget in event.widget.ancestors_with_self if isinstance(event.widget, Widget) else ():
            if isinstance(widget, _Choice):
                self.post_message(self.Answered(widget.index))
                return


def _track(run: LessonRun) -> str:
    """``✓✓▸····``: the steps."""
    total = len(run.lesson.steps)
    here = HERE if run.index < total else ""
    return DONE * run.index + here + AHEAD * (total - run.index - len(here))
