"""What the words mean: a list that is searched while one types."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from rich.table import Table
from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.widgets import Input, Static

from totemviz.narration.glossary import GLOSSARY
from totemviz.tui.render.spans import KEY
from totemviz.tui.screens.dialogs import Modal
from totemviz.tui.theme import look

NAME = 15


class Words(Modal[None]):
    """The glossary, in the order of ``names``; what is typed leaves those that have it, in the word itself first."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down", "turn(2)", show=False, priority=True),
        Binding("up", "turn(-2)", show=False, priority=True),
        Binding("pagedown", "turn(10)", show=False, priority=True),
        Binding("pageup", "turn(-10)", show=False, priority=True),
        Binding("enter", "leave", show=False, priority=True),
    ]

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__()
        self._names = names

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title, box.border_subtitle = "words", "type to find one · ↑ ↓ · esc leave"
            yield Input(placeholder="find a word", compact=True)
            with VerticalScroll(id="words", can_focus=False):
                yield Static()

    def on_input_changed(self, event: Input.Changed) -> None:
        event.stop()
        asked, table = event.value.strip().lower(), Table.grid("", "", padding=(0, 1, 1, 0))
        table.columns[0].width = NAME
        found = [name for name in self._names if asked in f"{name} {GLOSSARY[name]}".lower()]
        for name in sorted(found, key=lambda name: asked not in name.lower()):
            table.add_row(Text(name, look(KEY, self.app.current_theme)), GLOSSARY[name])
        self.query_one(Static).update(table if found else "No word here is like that.")
        self.query_one("#words").scroll_home(animate=False)

    def on_mount(self) -> None:
        for line in self.query(Input):
            line.focus()
            self.on_input_changed(Input.Changed(line, ""))

    def action_turn(self, lines: int) -> None:
        """On in the list, or back."""
        self.query_one("#words").scroll_relative(y=lines, animate=False)
