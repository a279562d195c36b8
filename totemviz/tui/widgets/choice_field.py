"""A one-line field that cycles through a few choices.

Textual's `Select` would capture Enter and the up and down arrow keys, which submit a dialog and move between its
fields.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar

from textual import events
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.message import Message
from textual.reactive import reactive
from textual.widget import Widget

_PREVIOUS_ARROW = " ◂ "
_NEXT_ARROW = " ▸"


class ChoiceField(Widget, can_focus=True):
    """Shows one choice between two arrows. The arrow keys, Space, and clicks select another choice.

    Args:
        choices: The label of each choice, keyed by value.
        value: The initially selected value.
        id: The ID of the widget.
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left", "cycle(-1)", "Previous choice", show=False),
        Binding("right,space", "cycle(1)", "Next choice", show=False),
    ]

    value = reactive("", init=False, layout=True)

    @dataclass
    class Changed(Message):
        """Posted when the value of `field` has changed."""

        field: ChoiceField

    def __init__(self, choices: Mapping[str, str], value: str, *, id: str) -> None:
        super().__init__(id=id)
        self.choices = choices
        self.set_reactive(ChoiceField.value, value)

    def watch_value(self) -> None:
        self.post_message(self.Changed(self))

    def render(self) -> Content:
        return Content.assemble((_PREVIOUS_ARROW, "dim"), self.choices[self.value], (_NEXT_ARROW, "dim"))

    def list_cycled_values(self) -> list[str]:
        """Return the values that the arrows select, in order."""
        return list(self.choices)

    def action_cycle(self, step: int) -> None:
        """Select the next (`step` is 1) or previous (-1) choice, wrapping around at the ends."""
        values = self.list_cycled_values()
        self.value = values[(values.index(self.value) + step) % len(values)]

    def on_click(self, event: events.Click) -> None:
        self.action_cycle(-1 if event.x < len(_PREVIOUS_ARROW) else 1)
