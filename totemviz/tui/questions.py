"""``totemviz ask`` in a terminal: the questions that have an answer, filtered while one types."""

from __future__ import annotations

from typing import ClassVar

from rich.style import Style
from rich.text import Text
from textual.app import App, ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import VerticalScroll
from textual.widgets import Input, OptionList, Static
from textual.widgets.option_list import Option

from totemviz.diagnosis.answers import Answer, answers, may_be_told, nearest
from totemviz.tui.render import spans
from totemviz.tui.settings import Settings
from totemviz.tui.theme import THEMES, look

FEW = 12
"""So many near questions are worth a look."""
KEYS = (("↑↓", "another question"), ("enter", "the answer alone"), ("esc", "leave"))
DESTROYS = "This answer takes something away for good. Read the question again; enter shows the answer."


class Questions(App[None]):
    """A field, the questions nearest to what stands in it, and the answer to the chosen one."""

    CSS_PATH = "questions.tcss"
    TITLE = "totemviz ask"
    ENABLE_COMMAND_PALETTE = False
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down", "choose(1)", priority=True),
        Binding("up", "choose(-1)", priority=True),
        Binding("pagedown", "turn(1)", priority=True),
        Binding("pageup", "turn(-1)", priority=True),
        Binding("enter", "open", priority=True),
        Binding("escape", "leave", priority=True),
    ]

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self._found: list[Answer] = []
        for theme in THEMES:
            self.register_theme(theme)
        self.theme = settings.theme

    def compose(self) -> ComposeResult:
        yield Input(placeholder="What do you want to know about your Proxmox VE cluster?", id="field")
        yield OptionList(id="list")
        with VerticalScroll(id="answer", can_focus=False):
            yield Static(id="told")
        yield Static(id="keys")

    def on_mount(self) -> None:
        self._show_keys()
        self._list("")

    def on_input_changed(self, event: Input.Changed) -> None:
        self._list(event.value)

    def on_option_list_option_highlighted(self) -> None:
        self._tell()

    def action_choose(self, step: int) -> None:
        """Another question."""
        questions = self.query_one(OptionList)
        questions.action_cursor_down() if step > 0 else questions.action_cursor_up()

    def action_turn(self, step: int) -> None:
        """On in a long answer."""
        answer = self.query_one("#answer")
        answer.scroll_page_down() if step > 0 else answer.scroll_page_up()

    def action_open(self) -> None:
        """The chosen answer, with all the room there is."""
        self.screen.set_class(bool(self._found), "-open")
        self._tell()

    def action_leave(self) -> None:
        """Back to the questions, or out."""
        if not self.screen.has_class("-open"):
            self.exit()
        self.screen.remove_class("-open")
        self._tell()

    def _list(self, asked: str) -> None:
        self.screen.remove_class("-open")
        self._found = nearest(asked)[:FEW] if asked.strip() else [*answers()]
        questions = self.query_one(OptionList)
        questions.clear_options().add_options([Option(one.asked) for one in self._found])
        questions.highlighted = 0 if self._found else None
        self._tell()

    def _tell(self) -> None:
        """The chosen question with its answer and who says so."""
        place, told = self.query_one(OptionList).highlighted, Text()
        if place is None or place >= len(self._found):
            told.append("No question that has an answer here is near to that.", self._look(spans.DIM))
        else:
            one = self._found[place]
            told.append(f"{one.asked}\n\n", self._look(spans.HEAD))
            if self.screen.has_class("-open") or may_be_told(one, self.query_one(Input).value):
                self._add(told, one)
            else:
                told.append(DESTROYS, self._look(spans.DIM))
        self.query_one("#told", Static).update(told)
        self.query_one("#answer").scroll_home(animate=False)

    def _add(self, told: Text, one: Answer) -> None:
        """What is to be typed stands out."""
        for paragraph in one.told:
            for text in paragraph:
                told.append("- " if paragraph[1:] else "")
                for place, part in enumerate(text.split("`")):
                    told.append(part, self._look(spans.KEY if place % 2 else spans.PLAIN))
                told.append("\n")
            told.append("\n")
        told.append(one.source, self._look(spans.DIM))

    def _show_keys(self) -> None:
        told = Text()
        for key, what in KEYS:
            told.append(f" {key} ", self._look(spans.KEY)).append(f"{what}  ", self._look(spans.DIM))
        self.query_one("#keys", Static).update(told)

    def _look(self, role: str) -> Style:
        return look(role, self.current_theme)
