"""Generic modal dialogs: a text prompt, a menu, a text viewer, and a progress bar.

The progress dialog runs a long job in chunks between frames. Escape cancels the job.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar, TypeVar

from textual import events
from textual.app import ComposeResult
from textual.await_complete import AwaitComplete
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen, ScreenResultType
from textual.widgets import Input, Label, OptionList, Static
from textual.widgets.option_list import Option

from totemviz.session.jobs import Job


class Dialog(ModalScreen[ScreenResultType]):
    """A modal screen that closes on Escape and ignores repeated attempts to dismiss it.

    A second Enter can already be queued while the first one is being handled.
    """

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "leave", "leave", show=False)]

    def dismiss(self, result: ScreenResultType | None = None) -> AwaitComplete:
        return super().dismiss(result) if self.is_current else AwaitComplete()

    def action_leave(self) -> None:
        """Close the dialog without a result."""
        self.dismiss(None)


TEXT_DIALOG_CHROME, TEXT_DIALOG_MARGIN = 5, 12
"""The columns for a text dialog's border and scrollbar, and the total margin around its text."""
DEFAULT_CANCEL_HINT = "esc leave"
MAX_FIELD_CHARS = 65_536
"""Maximum number of characters in each of the extra fields of a prompt."""


T = TypeVar("T")


class PromptDialog(Dialog[T | None]):
    """A dialog with one or more text fields. Its result is the parsed input, or None if canceled.

    Args:
        title: The title of the dialog.
        hint: The label of the first field.
        value: The initial text of the first field.
        parse: Converts the texts of all fields to the result. If it raises `ValueError`, the dialog shows the message
            and stays open.
        *extra_fields: The (label, initial text) of each additional field.
        accepts_multiline: Submit a multiline paste immediately and unchanged.
    """

    def __init__(
        self,
        title: str,
        hint: str,
        value: str,
        parse: Callable[..., T],
        *extra_fields: tuple[str, str],
        accepts_multiline: bool = False,
    ) -> None:
        super().__init__()
        self.accepts_multiline = accepts_multiline
        self._title, self._fields, self._parse = title, ((hint, value), *extra_fields), parse

    def compose(self) -> ComposeResult:
        first, *more = self._fields
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = f"enter · {'tab next field · ' if more else ''}esc leave"
            yield Label(Content(first[0]))
            yield Input(first[1], id="line", compact=True)
            for number, (hint, value) in enumerate(more, start=2):
                yield Label(Content(hint))
                yield Input(value, id=f"line-{number}", compact=True, max_length=MAX_FIELD_CHARS)
            yield Label("", id="mistake")

    def on_mount(self) -> None:
        self.query(Input).focus()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Submit the text that the field had when Enter was pressed, even if the user kept typing."""
        event.stop()
        self.submit(*(event.value if field is event.input else field.value for field in self.query(Input)))

    def submit(self, *values: str) -> None:
        """Parse one value per field, and then close the dialog or show the error."""
        try:
            answer = self._parse(*(value.strip() for value in values))
        except ValueError as error:
            self.query_one("#mistake", Label).update(Content(str(error)))
        else:
            self.dismiss(answer)

    def on_input_changed(self, event: Input.Changed) -> None:
        """Keep the event from reaching the app's filter handler."""
        event.stop()


class MenuDialog(Dialog[tuple[str, T] | None]):
    """A list of options. Its result is (key pressed, value of the option), or None if canceled.

    Args:
        title: The title of the dialog.
        options: The (value, label) of each option. A value of None makes the option a heading.
        keys: The keys that choose the highlighted option, with their descriptions.
        initial_index: The option that is highlighted first.
        classes: CSS classes for the screen.
        cancel_hint: The text that describes how to close the menu.
    """

    def __init__(
        self,
        title: str,
        options: Sequence[tuple[T | None, str]],
        keys: Mapping[str, str],
        initial_index: int = 0,
        classes: str = "",
        cancel_hint: str = DEFAULT_CANCEL_HINT,
    ) -> None:
        super().__init__(classes=classes)
        self._title, self._options, self._keys, self._initial_index, self._cancel_hint = (
            title,
            options,
            keys,
            initial_index,
            cancel_hint,
        )

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = " · ".join(
                [*(f"{key} {description}" for key, description in self._keys.items()), self._cancel_hint]
            )
            yield OptionList(
                *(
                    Option(Content.styled(text, "$secondary" if value is None else ""), disabled=value is None)
                    for value, text in self._options
                ),
                compact=True,
            )

    def on_mount(self) -> None:
        for options in self.query(OptionList):  # The list doesn't exist if the app is already exiting.
            options.focus()
            options.highlighted = self._initial_index if self._options else None

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        event.stop()
        self._select("enter", event.option_index)

    def on_key(self, event: events.Key) -> None:
        """Choose an option with one of the menu's keys, or by its first letter if that is unique."""
        highlighted = self.query_one(OptionList).highlighted
        matches = [
            index
            for index, (value, text) in enumerate(self._options)
            if value is not None and text[0].lower() == event.key
        ]
        if event.key in self._keys and event.key != "enter" and highlighted is not None:
            event.stop()
            self._select(event.key, highlighted)
        elif len(matches) == 1:
            event.stop()
            self._select("enter", matches[0])

    def _select(self, key: str, index: int) -> None:
        value = self._options[index][0]
        assert value is not None, "what is only to be read cannot be chosen"
        self.dismiss((key, value))


class TextDialog(Dialog[None]):
    """A dialog that shows scrollable, read-only lines of text."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("enter,space,question_mark,f1", "leave", "leave", show=False)]

    def __init__(self, title: str, lines: Sequence[str]) -> None:
        super().__init__()
        self._title, self._lines = title, lines

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="box table") as box:
            box.border_title = self._title
            box.border_subtitle = "↑ ↓ · esc leave"
            box.styles.width = max(map(len, self._lines)) + TEXT_DIALOG_CHROME
            yield Static(Content("\n".join(self._lines)))

    def on_mount(self) -> None:
        self.query(VerticalScroll).focus()


PROGRESS_DELAY_S = 0.2
"""Jobs that finish within this time don't show a progress dialog."""

JOB_SLICE_S = 0.04
FRAMES_PER_SECOND = 15
PROGRESS_BAR_WIDTH = 50


class JobRunner:
    """A runner that advances a job in time slices and records its outcome.

    Attributes:
        job: The job to run.
        progress: The completed fraction, from 0 to 1.
        result: The return value of the job, once it has finished.
        error: The `OSError`, `RuntimeError`, or `ValueError` that ended the job, or None.
    """

    def __init__(self, job: Job[Any]) -> None:
        self.job = job
        self.progress = 0.0
        self.result: Any = None
        self.error: Exception | None = None

    def run_for(self, seconds: float) -> bool:
        """Run the job for about `seconds` of real time, and return whether it has finished or failed."""
        until_s = time.monotonic() + seconds
        try:
            while time.monotonic() < until_s:
                self.progress = next(self.job)
        except StopIteration as done:
            self.result = done.value
        except (OSError, RuntimeError, ValueError) as error:
            self.error = error
        else:
            return False
        return True


REPLAY_LABELS = ("the run is made again", "esc give it up: nothing is changed")
RESTORE_LABELS = ("the saved run is made again", "esc stop here")
ADVANCE_LABELS = ("the run goes on", "esc stop here")
"""The (title, cancel hint) of the progress dialog for each kind of job."""


class ProgressDialog(Dialog[bool]):
    """A dialog that runs a job behind a progress bar. Its result is True, or None if canceled."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "leave", "give it up", show=False)]

    def __init__(self, runner: JobRunner, labels: tuple[str, str]) -> None:
        super().__init__()
        self._runner, self._labels = runner, labels

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title, box.border_subtitle = self._labels
            yield Label("", id="bar")

    def on_mount(self) -> None:
        self._draw()
        self.set_interval(1 / FRAMES_PER_SECOND, self._run_slice)

    def _draw(self) -> None:
        full = round(self._runner.progress * PROGRESS_BAR_WIDTH)
        text = f"{'█' * full}{'░' * (PROGRESS_BAR_WIDTH - full)} {self._runner.progress:4.0%}"
        self.query_one("#bar", Label).update(Content(text))

    def _run_slice(self) -> None:
        if not self.is_current:
            return
        if self._runner.run_for(JOB_SLICE_S):
            self.dismiss(True)
        else:
            self._draw()

    def action_leave(self) -> None:
        """Cancel the job and close the dialog."""
        self._runner.job.close()
        self.dismiss(None)
