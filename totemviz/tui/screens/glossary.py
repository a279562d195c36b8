"""The glossary dialog, which is filtered as the user types."""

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
from totemviz.tui.screens.dialogs import Dialog
from totemviz.tui.theme import get_role_style

TERM_COLUMN_WIDTH = 15


class GlossaryDialog(Dialog[None]):
    """A searchable list of glossary entries, in the order of `names`.

    Entries whose term matches the search are listed before those that match only in the definition.
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down", "scroll_list(2)", show=False, priority=True),
        Binding("up", "scroll_list(-2)", show=False, priority=True),
        Binding("pagedown", "scroll_list(10)", show=False, priority=True),
        Binding("pageup", "scroll_list(-10)", show=False, priority=True),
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
        query, table = event.value.strip().lower(), Table.grid("", "", padding=(0, 1, 1, 0))
        table.columns[0].width = TERM_COLUMN_WIDTH
        matches = [name for name in self._names if query in f"{name} {GLOSSARY[name]}".lower()]
        for name in sorted(matches, key=lambda name: query not in name.lower()):
            table.add_row(Text(name, get_role_style(KEY, self.app.current_theme)), GLOSSARY[name])
        self.query_one(Static).update(table if matches else "No word here is like that.")
        self.query_one("#words").scroll_home(animate=False)

    def on_mount(self) -> None:
        for field in self.query(Input):
            field.focus()
            self.on_input_changed(Input.Changed(field, ""))

    def action_scroll_list(self, lines: int) -> None:
        """Scroll the list by `lines`, or up if `lines` is negative."""
        self.query_one("#words").scroll_relative(y=lines, animate=False)
