"""The base class of the stall screen and the dial screen, which can show a lesson's step instead of the simulator."""

from __future__ import annotations

from typing import ClassVar, TypeVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.reactive import var
from textual.screen import Screen

from totemviz.lessons.phases import Phase
from totemviz.lessons.quiz import CHOICE_KEYS
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import MAX_LIVE_CHOICES
from totemviz.tui.base_app import BaseApp
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.controller import LessonController
from totemviz.tui.lesson.panel import LessonPanel
from totemviz.tui.lesson.text import LessonText, build_lesson_text
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.footer import KeyFooter, KeyHint
from totemviz.tui.widgets.messages import QuestionAnswered
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

_Result = TypeVar("_Result")


class LessonHostScreen(Screen[_Result]):
    """A screen with one picture and a footer. During a lesson, the lesson panel is between them.

    Subclasses implement `list_own_hints`, and call `redraw` after each change.

    Args:
        view: The picture.
        keymap: The commands and their keys.
        lessons: The controller of the lesson that the screen belongs to, or None.
    """

    app: BaseApp

    AUTO_FOCUS = ""

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, view: CanvasWidget, keymap: Keymap, lessons: LessonController | None) -> None:
        super().__init__(classes="-lesson" if lessons else None)
        self.view = view
        self.keymap = keymap
        self.lessons = lessons
        self.lesson = lessons.run if lessons else None
        self.lesson_panel = LessonPanel()
        self.footer = KeyFooter(keymap)
        self._shown_text_key: object = None

    def compose(self) -> ComposeResult:
        yield self.view
        if self.lesson:
            yield self.lesson_panel
        yield self.footer

    def on_mount(self) -> None:
        self.watch_palette(self.palette)
        self.redraw()

    def watch_palette(self, palette: Palette) -> None:
        self.view.palette = self.lesson_panel.palette = palette

    @property
    def lesson_text(self) -> LessonText | None:
        """The content of the lesson panel, or None outside a lesson."""
        return self.lesson_panel.text

    @property
    def is_in_control(self) -> bool:
        """Whether the user can change the experiment. A lesson prevents that while it asks or explains something."""
        return self.lesson is None or not self.lesson.is_paused

    def list_own_hints(self) -> list[KeyHint]:
        """Return the keys for the footer while the user is in control."""
        raise NotImplementedError

    def redraw(self) -> None:
        """Update the picture, the lesson panel, and the footer. In a lesson, first check whether the task is done."""
        hints = []
        if self.lessons and self.lesson:
            if self.lesson.update():
                self.lessons.workspace.show_notice("")
            self._show_lesson(self.lessons, self.lesson)
            hints = self._list_lesson_hints(self.lesson)
        if self.is_in_control:
            hints += self.list_own_hints()
        self.footer.hints = (*hints, KeyHint("back", "menu" if self.lesson else "back", priority=-1))
        self.view.request_redraw()

    def _show_lesson(self, lessons: LessonController, lesson: LessonRun) -> None:
        guide = lesson.guide
        key = lesson.progress_key, guide.hints_shown, guide.near_miss_text, lesson.retry_feedback, guide.checklist
        if key != self._shown_text_key:
            self._shown_text_key = key
            next_lesson = lessons.find_next_lesson() if lesson.finished else None
            self.lesson_panel.text = build_lesson_text(lesson, self.keymap, next_lesson)

    def _list_lesson_hints(self, lesson: LessonRun) -> list[KeyHint]:
        if lesson.finished and lesson.lesson.levels:
            return [KeyHint("lesson.next", priority=3), KeyHint("lesson.level")]
        if lesson.finished or lesson.phase is Phase.EXPLAIN or lesson.needs_new_session:
            return [KeyHint("lesson.next", priority=3)]
        return [KeyHint("lesson.hint")] if lesson.phase is Phase.TASK else []

    def require_control(self) -> bool:
        """Return `is_in_control`. If it is false, show how to continue the lesson."""
        if self.lessons and not self.is_in_control:
            self.lessons.workspace.show_notice(self.lessons.get_freeze_reason())
        return self.is_in_control

    def finish_command(self) -> None:
        """Redraw after a command. A lesson's notice is cleared, because the user has moved on."""
        if self.lessons:
            self.lessons.workspace.show_notice("")
        self.redraw()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return whether Textual can run an action. A key has its meaning in a lesson only during a lesson."""
        return self.lesson is not None or not action.startswith("lesson_")

    def action_lesson_answer(self, number: int) -> None:
        assert self.lessons is not None
        self.lessons.answer(number)

    @on(QuestionAnswered)
    def answer(self, message: QuestionAnswered) -> None:
        self.action_lesson_answer(message.number)

    def action_lesson_continue(self) -> None:
        assert self.lessons is not None
        self.lessons.advance()

    def action_lesson_hint(self) -> None:
        assert self.lessons is not None
        self.lessons.show_hint()

    async def action_lesson_level(self) -> None:
        assert self.lessons is not None
        await self.lessons.workspace.screen.run_action("open_level")

    # A subclass lists these before its own bindings for the same keys.
    LESSON_BINDINGS: ClassVar[list[BindingType]] = [
        *(Binding(key, f"lesson_answer({index})") for index, key in enumerate(CHOICE_KEYS[:MAX_LIVE_CHOICES])),
        Binding("enter", "lesson_continue", "Continue the lesson", id="lesson.next"),
        Binding("h", "lesson_hint", "Show a hint", id="lesson.hint"),
        Binding("p", "lesson_level", id="lesson.level"),
    ]
