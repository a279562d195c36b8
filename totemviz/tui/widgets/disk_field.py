"""A field for a node's system disk, which is either a disk type or the user's own figures."""

from contextlib import suppress
from typing import ClassVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.widgets import Input, Label

from totemviz.model.narration.formatting import format_sentence
from totemviz.session.cluster_facts import name_disk
from totemviz.sim.scenario import Scenario
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, DiskProfile, get_profile, parse_pveperf
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.dialogs import PromptDialog, PromptField

_ENTER_FIGURE = "pveperf"
"""The choice that opens the prompt on a touch screen, where the field is a list."""
_DISK_TYPES = {name: disk.title for name, disk in DISK_PROFILES.items()}

_RATE_PROMPT = "FSYNCS/SECOND from pveperf /var/lib/pve-cluster"
_SPEED_PROMPT = (
    "Write speed in MB/s. The speed, not the fsync rate, decides what a backup does. "
    "If you leave this field empty, totemviz guesses the speed."
)


def _format_choice(disk: DiskProfile) -> str:
    return f"{name_disk(disk)}, guessed {disk.write_speed} MB/s" if disk.is_speed_guessed else name_disk(disk)


def create_disk_choices(disks: list[DiskProfile]) -> dict[str, str]:
    """Return the choices of a `DiskField`, which include all disk types and these disks."""
    custom_disks = {disk.name: _format_choice(disk) for disk in disks if disk.name not in DISK_PROFILES}
    return {_ENTER_FIGURE: "Enter pveperf's figure…", **_DISK_TYPES, **custom_disks}


class FigurePrompt(PromptDialog[DiskProfile]):
    """A dialog that asks for the fsync rate, the write speed, and the type of a disk.

    Args:
        heading: The title of the dialog.
        text: What the user has already typed or pasted.
        disk: The disk whose type and write speed are offered, or None if the user hasn't chosen one.
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter", "submit", "OK", show=False),
        Binding("up", "app.focus_previous", "Field above", show=False),
        Binding("down", "app.focus_next", "Field below", show=False),
    ]

    def __init__(self, heading: str, text: str, disk: DiskProfile | None) -> None:
        speed = disk.given_speed if disk else ""
        super().__init__(heading, [PromptField(_RATE_PROMPT, text), PromptField(_SPEED_PROMPT, speed)], self._read_disk)
        self._disk_type = ChoiceField({"": "Unknown", **_DISK_TYPES}, disk.disk_type if disk else "", id="disk-type")

    def compose_content(self) -> ComposeResult:
        *fields, error = super().compose_content()
        for field in fields:
            if isinstance(field, Input) and field.value.isdecimal():
                field.select_on_focus = False  # Otherwise, the second digit would replace the first.
        yield from (*fields, Label("Disk type"), self._disk_type, error)

    def action_submit(self) -> None:
        self.submit_fields()

    def _read_disk(self, rate: str, speed: str) -> DiskProfile:
        try:
            return parse_pveperf(rate, speed or None, self._disk_type.value)
        except ValueError as error:
            raise ValueError(format_sentence(str(error))) from None


class DiskField(ChoiceField):
    """A choice of disks. Typing a digit or pasting text opens a `FigurePrompt`, whose result becomes a new choice.

    Args:
        choices: The result of `create_disk_choices`. Fields that share it offer each other's disks.
        value: The name of the initial disk.
        heading: The title of the prompt.
        id: The ID of the widget.
    """

    def __init__(self, choices: dict[str, str], value: str, heading: str, *, id: str) -> None:
        super().__init__(choices, value, id=id)
        self._shared_choices = choices
        self._heading = heading

    def list_cycled_values(self) -> list[str]:
        # The prompt would interrupt a user who only wants to get to the next disk type.
        return [value for value in self.choices if value != _ENTER_FIGURE]

    def validate_value(self, value: str) -> str:
        if value != _ENTER_FIGURE:
            return value
        self._ask_for_figure("")
        return self.value

    def on_key(self, event: events.Key) -> None:
        if event.character is not None and event.character.isdecimal():
            event.stop()
            self._ask_for_figure(event.character)

    def on_paste(self, event: events.Paste) -> None:
        event.stop()
        text = event.text
        with suppress(ValueError):  # The prompt reports the error, and lets the user correct it.
            text = str(parse_pveperf(text, None).fsync_per_second)
        self._ask_for_figure(text)

    def _ask_for_figure(self, text: str) -> None:
        # The user might never have chosen the default disk, and its high write speed would hide the risk of a backup.
        is_chosen = self.value in self._shared_choices and self.value != Scenario().default_disk_profile.name
        prompt = FigurePrompt(self._heading, text, get_profile(self.value) if is_chosen else None)
        self.app.push_screen(prompt, self._select_disk)

    def _select_disk(self, disk: DiskProfile | None) -> None:
        if disk is not None:
            self._shared_choices[disk.name] = _format_choice(disk)
            self.choices = self._shared_choices
            self.value = disk.name
