"""The base class of the screens that can show a lesson's step instead of the simulator.

These are the stall screen and the dial screen. Both also work outside a lesson.
"""

from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.reactive import var
from textual.screen import Screen

from totemviz.activities.lessons.field_validator import MAX_LIVE_CHOICES
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import CHOICE_KEYS
from totemviz.activities.lessons.runner import LessonRun
from totemviz.tui.base_app import BaseApp
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.controller import LessonController
from totemviz.tui.lesson.panel import LessonPanel
from totemviz.tui.lesson.text import LessonText, TextInputs, build_lesson_text
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.footer import LOW_PRIORITY, TOP_PRIORITY, KeyFooter, KeyHint
from totemviz.tui.widgets.messages import QuestionAnswered
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

_CONTINUE_HINT = KeyHint("lesson.next", priority=TOP_PRIORITY)


class LessonHostScreen[Result](Screen[Result]):
    """A screen with one picture and a footer. During a lesson, the lesson panel is between them.

    Subclasses implement `list_own_hints`, and call `redraw` after each change.

    Args:
        view: The picture.
        keymap: The commands and their keys.
        controller: The controller of the lesson that the screen belongs to, or None.
    """

    app: BaseApp

    AUTO_FOCUS = ""

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, view: CanvasWidget, keymap: Keymap, controller: LessonController | None) -> None:
        super().__init__(classes="-lesson" if controller else None)
        self.view = view
        self.keymap = keymap
        self.lesson_controller = controller
        self.lesson_run = controller.run if controller else None
        self.lesson_panel = LessonPanel()
        self.footer = KeyFooter(keymap)
        self._text_inputs: TextInputs | None = None

    def compose(self) -> ComposeResult:
        yield self.view
        if self.lesson_run:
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
        """Whether the user can change the experiment. A lesson locks it during a question or an explanation."""
        return self.lesson_run is None or not self.lesson_run.is_paused

    def list_own_hints(self) -> list[KeyHint]:
        """Return the key hints that the footer shows while the user is in control."""
        raise NotImplementedError

    def redraw(self) -> None:
        """Update the picture, the lesson panel, and the footer. In a lesson, first check whether the task is done."""
        hints = []
        if self.lesson_controller and self.lesson_run:
            self._update_lesson(self.lesson_controller, self.lesson_run)
            hints = self._list_lesson_hints(self.lesson_run)
        if self.lesson_panel.can_scroll:
            hints.append(KeyHint("page.down"))
        if self.is_in_control:
            hints += self.list_own_hints()
        has_origin = self.lesson_controller is None or self.lesson_controller.workspace.return_to_origin is not None
        back_caption = "back" if has_origin else "menu"
        self.footer.hints = (*hints, KeyHint("back", back_caption, priority=LOW_PRIORITY))
        self.view.request_redraw()

    def on_lesson_overflow_changed(self) -> None:
        self.redraw()

    def _update_lesson(self, controller: LessonController, run: LessonRun) -> None:
        completed_steps = run.update()
        if completed_steps:
            controller.workspace.show_notice("")
        inputs = TextInputs.read(run)
        if inputs != self._text_inputs:
            self._text_inputs = inputs
            next_lesson = controller.find_next_lesson() if run.finished else None
            self.lesson_panel.text = build_lesson_text(run, self.keymap, next_lesson)

    def _list_lesson_hints(self, run: LessonRun) -> list[KeyHint]:
        if run.finished and run.lesson.levels:
            return [_CONTINUE_HINT, KeyHint("lesson.level")]
        can_continue = run.finished or run.phase is Phase.EXPLAIN or run.needs_new_session
        if can_continue:
            return [_CONTINUE_HINT]
        return [KeyHint("lesson.hint")] if run.phase is Phase.TASK else []

    def require_control(self) -> bool:
        """Return `is_in_control`. If it is False, show how to continue the lesson."""
        if self.lesson_controller and not self.is_in_control:
            self.lesson_controller.workspace.show_notice(self.lesson_controller.get_freeze_reason())
        return self.is_in_control

    def finish_command(self) -> None:
        """Redraw after a command. A lesson's notice is cleared, because the user has moved on."""
        if self.lesson_controller:
            self.lesson_controller.workspace.show_notice("")
        self.redraw()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return whether Textual can run an action. Outside a lesson, the `lesson_*` actions are disabled."""
        return self.lesson_run is not None or not action.startswith("lesson_")

    def action_lesson_answer(self, number: int) -> None:
        assert self.lesson_controller is not None
        self.lesson_controller.answer(number)

    @on(QuestionAnswered)
    def answer(self, message: QuestionAnswered) -> None:
        self.action_lesson_answer(message.number)

    def action_lesson_continue(self) -> None:
        assert self.lesson_controller is not None
        self.lesson_controller.advance()

    def action_lesson_hint(self) -> None:
        assert self.lesson_controller is not None
        self.lesson_controller.show_hint()

    def action_lesson_scroll(self, pages: int) -> None:
        self.lesson_panel.scroll_text(pages)

    async def action_lesson_level(self) -> None:
        assert self.lesson_controller is not None
        await self.lesson_controller.workspace.screen.run_action("open_level")

    # A subclass lists these before its own bindings for the same keys.
    LESSON_BINDINGS: ClassVar[list[BindingType]] = [
        *(Binding(key, f"lesson_answer({index})") for index, key in enumerate(CHOICE_KEYS[:MAX_LIVE_CHOICES])),
        Binding("enter", "lesson_continue", "Continue the lesson", id="lesson.next"),
        Binding("h", "lesson_hint", "Show a hint", id="lesson.hint"),
        Binding("p", "lesson_level", id="lesson.level"),
        Binding("pagedown", "lesson_scroll(1)", id="page.down"),
        Binding("pageup", "lesson_scroll(-1)", id="page.up"),
    ]
