"""Generic modal dialogs: a text prompt, a menu, a text viewer, and a progress bar with its `JobRunner`."""

import textwrap
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

from rich.cells import cell_len
from textual import events, on
from textual.app import ComposeResult
from textual.await_complete import AwaitComplete
from textual.binding import Binding, BindingType
from textual.containers import HorizontalGroup, Vertical, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen, ScreenResultType
from textual.widgets import Input, Label, OptionList, ProgressBar, Static
from textual.widgets.option_list import Option

from totemviz.jobs import Job
from totemviz.tui.commands.table import format_key

MAX_FIELD_CHARS = 65_536
MIN_DETAIL_WIDTH = 38
DETAIL_GAP = 2
PROGRESS_DELAY_S = 1.0
"""Jobs that finish within this time don't show a progress dialog."""

JOB_SLICE_S = 0.04
JOB_SLICES_PER_SECOND = 20


class KeyButton(Static):
    """A button in a dialog that shows a key and what it does. A click presses the key.

    Args:
        key: The Textual name of the key, such as `escape`.
        caption: The text after the key, such as "cancel".
    """

    def __init__(self, key: str, caption: str) -> None:
        super().__init__(Content.assemble((format_key(key), "bold $foreground"), f" {caption}"))
        self.key = key
        self.caption = caption

    def on_click(self) -> None:
        self.app.simulate_key(self.key)


class Dialog(ModalScreen[ScreenResultType]):
    """A modal box with a title above its content and key buttons below. Escape closes it with the result None.

    Subclasses implement `compose_content`.

    Args:
        heading: The title of the box.
        buttons: What each key does, by Textual key name.
    """

    CHROME_HEIGHT = 6
    """The rows that the border, the title, and the buttons need."""
    CLOSES_ON_OUTSIDE_CLICK = True
    """False for the dialogs in which a stray click would discard the user's work."""

    def __init__(self, heading: str, buttons: Mapping[str, str]) -> None:
        super().__init__()
        self._heading = heading
        self._buttons = buttons

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(Content(self._heading), classes="heading")
            yield from self.compose_content()
            with HorizontalGroup(classes="buttons"):
                yield from (KeyButton(key, caption) for key, caption in self._buttons.items())

    def compose_content(self) -> ComposeResult:
        """Yield the widgets between the title and the buttons."""
        raise NotImplementedError

    def dismiss(self, result: ScreenResultType | None = None) -> AwaitComplete:
        """Close the dialog with `result`. Do nothing unless it is the top screen, so that a double click is safe."""
        return super().dismiss(result) if self.is_active else AwaitComplete()

    def on_resize(self) -> None:
        self._limit_height()

    def show_error(self, message: str) -> None:
        """Show a message in the dialog's label with the ID `error`, or hide that label if `message` is ""."""
        label = self.query_one("#error", Label)
        label.update(Content(message))
        label.display = bool(message)
        self._limit_height()

    def _limit_height(self) -> None:
        """Limit the height of the scrolling part, so that the dialog and any error fit on the screen.

        CSS can't do this for a box with an automatic height.
        """
        height = self.size.height - self.CHROME_HEIGHT
        for error in self.query("#error"):
            if error.display:
                text_width = self.query_one(".box").size.width
                height -= error.get_content_height(self.size, self.size, text_width) + error.styles.margin.height
        self.query(".scrolling").set_styles(max_height=max(1, height))

    def action_cancel(self) -> None:
        self.dismiss(None)

    def on_click(self, event: events.Click) -> None:
        """Cancel the dialog after a single click outside its box, if `CLOSES_ON_OUTSIDE_CLICK` is set."""
        is_outside = event.widget is self
        is_single_click = event.chain == 1
        if self.CLOSES_ON_OUTSIDE_CLICK and is_outside and is_single_click:
            self.action_cancel()

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape,q,ctrl+c", "cancel", "Close", show=False)]


class PromptField(NamedTuple):
    """A text field in a `PromptDialog`, with the `label` above it and its initial text, `value`."""

    label: str
    value: str = ""


class PromptDialog[T](Dialog[T | None]):
    """A dialog with one or more text fields. Its result is the parsed input, or None if the user cancels.

    Args:
        heading: The title of the dialog.
        fields: The text fields.
        parse: Receives the text of each field as a separate argument, and returns the result. If it raises
            `ValueError`, the dialog shows the message and stays open.
        verb: The caption of the Enter key, such as "save".
        accepts_multiline: Whether a paste of several lines is submitted immediately, with its line breaks.
    """

    AUTO_FOCUS = "Input"
    CLOSES_ON_OUTSIDE_CLICK = False

    def __init__(
        self,
        heading: str,
        fields: Sequence[PromptField],
        parse: Callable[..., T],
        verb: str = "OK",
        *,
        accepts_multiline: bool = False,
    ) -> None:
        buttons = {"enter": verb}
        if len(fields) > 1:
            buttons["tab"] = "next"
        super().__init__(heading, {**buttons, "escape": "cancel"})
        self.accepts_multiline = accepts_multiline
        self._fields = fields
        self._parse = parse

    def compose_content(self) -> ComposeResult:
        for index, field in enumerate(self._fields):
            yield Label(Content(field.label))
            # A later field can hold a file's content. For the first field, only the app's paste limit applies.
            max_length = MAX_FIELD_CHARS if index > 0 else 0
            yield Input(field.value, id=f"input-{index}", compact=True, max_length=max_length)
        yield Label(id="error")

    @on(Input.Submitted)
    def submit_fields(self) -> None:
        self.submit(*(field.value for field in self.query(Input)))

    def submit(self, *values: str) -> None:
        """Parse one text per field, and close the dialog with the result. If the input is invalid, show the error."""
        try:
            result = self._parse(*(value.strip() for value in values))
        except ValueError as error:
            self.show_error(str(error))
        else:
            self.dismiss(result)


class MenuItem[T](NamedTuple):
    """A row of a menu.

    Attributes:
        value: The result if the user chooses this row, or None if the row is a heading.
        label: The text of the row.
        detail: Additional dimmed text, or "".
    """

    value: T | None
    label: str
    detail: str = ""


def build_menu_options[T](items: Sequence[MenuItem[T]], width: int, *, is_stacked: bool = False) -> list[Option]:
    """Convert menu items to the options of a Textual `OptionList` that is `width` cells wide.

    The details form a second column if there is room, and otherwise, or with `is_stacked`, a second line. Headings
    become disabled options.
    """
    column = max((cell_len(item.label) for item in items if item.detail), default=0) + DETAIL_GAP
    has_columns = width - column >= MIN_DETAIL_WIDTH and not is_stacked
    options = []
    for index, (value, label, detail) in enumerate(items):
        if value is None:
            heading = label if index == 0 else f"\n{label}"
            options.append(Option(Content.styled(heading, "bold $accent"), disabled=True))
        elif detail and has_columns:
            gap = " " * (column - cell_len(label))
            text = f"\n{' ' * column}".join(textwrap.wrap(detail, width - column))
            options.append(Option(Content.assemble((label, "bold"), gap, (text, "not bold dim"))))
        elif detail:
            options.append(Option(Content.assemble((label, "bold"), "\n", (detail, "not bold dim"))))
        else:
            options.append(Option(Content(label)))
    return options


class MenuChoice[T](NamedTuple):
    """The result of a `MenuDialog`: the `value` of the chosen item, and the Textual name of the `key` that chose it."""

    value: T
    key: str


class MenuDialog[T](Dialog[MenuChoice[T] | None]):
    """A dialog with a list of items. Its result is a `MenuChoice`, or None if the user cancels.

    Args:
        heading: The title of the dialog.
        items: The rows of the menu.
        keys: The caption for each key that chooses the highlighted item, such as `{"enter": "open", "d": "delete"}`. It
            must include `enter`.
        initial: The value of the item to highlight first, or None for the first item.
        is_stacked: Whether each detail goes below its label, even if there is room beside it.
    """

    AUTO_FOCUS = "OptionList"
    MIN_WIDTH = 56
    MAX_WIDTH = 104
    ESCAPE_CAPTION = "cancel"
    CHROME_WIDTH = 10
    """The columns that the border, the padding, and the scrollbar need."""

    def __init__(
        self,
        heading: str,
        items: Sequence[MenuItem[T]],
        keys: Mapping[str, str],
        initial: T | None = None,
        *,
        is_stacked: bool = False,
    ) -> None:
        super().__init__(heading, {**keys, "escape": self.ESCAPE_CAPTION})
        self._items = items
        self._keys = keys
        self._initial = initial
        self._is_stacked = is_stacked

    def compose_content(self) -> ComposeResult:
        width = min(self.MAX_WIDTH, self.size.width) - self.CHROME_WIDTH
        options = build_menu_options(self._items, width, is_stacked=self._is_stacked)
        menu = OptionList(*options, compact=True, classes="scrolling")
        values = [item.value for item in self._items]
        if self._initial is not None and self._initial in values:
            menu.highlighted = values.index(self._initial)
        yield menu

    def on_mount(self) -> None:
        prompts = (str(option.prompt) for menu in self.query(OptionList) for option in menu.options)
        widest = max((cell_len(line) for prompt in prompts for line in prompt.splitlines()), default=0)
        self.query(".box").set_styles(width=max(self.MIN_WIDTH, min(self.MAX_WIDTH, widest + self.CHROME_WIDTH)))

    @on(OptionList.OptionSelected)
    def choose_option(self, event: OptionList.OptionSelected) -> None:
        self._choose(event.option_index, "enter")

    def on_key(self, event: events.Key) -> None:
        if event.key in self._keys and event.key != "enter":
            event.stop()
            self._choose(self.query_one(OptionList).highlighted, event.key)

    def _choose(self, index: int | None, key: str) -> None:
        if index is not None and (value := self._items[index].value) is not None:
            self.dismiss(MenuChoice(value, key))


class TextDialog(Dialog[bool | None]):
    """A dialog that shows scrollable, read-only lines of text. Its result is True for Enter, and None for Escape.

    Args:
        heading: The title of the dialog.
        lines: The lines, as plain text. The dialog is as wide as the longest line.
        verb: The caption of the Enter key, such as "continue", or "" if that key only closes the dialog.
    """

    AUTO_FOCUS = "VerticalScroll"
    BINDINGS: ClassVar[list[BindingType]] = [Binding("enter,space", "dismiss(True)", "Close", show=False)]
    CHROME_WIDTH = 7
    """The columns that the border, the padding, and the scrollbar need."""

    MIN_TEXT_WIDTH = 24
    MAX_TEXT_WIDTH = 100

    @classmethod
    def get_text_width(cls, screen_width: int) -> int:
        """Return the maximum width of a line on a screen with `screen_width` columns."""
        return max(cls.MIN_TEXT_WIDTH, min(cls.MAX_TEXT_WIDTH, screen_width - cls.CHROME_WIDTH))

    def __init__(self, heading: str, lines: Iterable[str], verb: str = "") -> None:
        buttons = {"enter": verb, "escape": "close"} if verb else {"escape": "close"}
        super().__init__(heading, buttons)
        self._lines = tuple(lines)

    def compose_content(self) -> ComposeResult:
        with VerticalScroll(classes="scrolling"):
            yield Static(Content("\n".join(self._lines)))

    def on_mount(self) -> None:
        self._fit_box()

    def _fit_box(self) -> None:
        self.query(".box").set_styles(width=max(map(cell_len, (self._heading, *self._lines))) + self.CHROME_WIDTH)


class ReflowingTextDialog(TextDialog):
    """A `TextDialog` that lays out its text again whenever the screen is resized.

    Instead of the lines, the constructor takes `lay_out`, which returns the lines for a maximum width in cells.
    """

    def __init__(self, heading: str, lay_out: Callable[[int], Iterable[str]], verb: str = "") -> None:
        super().__init__(heading, lay_out(self.get_text_width(self.app.size.width)), verb)
        self._lay_out = lay_out

    def on_resize(self) -> None:
        self._lines = tuple(self._lay_out(self.get_text_width(self.size.width)))
        self.query_one(".scrolling > Static", Static).update(Content("\n".join(self._lines)))
        self._fit_box()


class JobRunner:
    """Runs a job, which is a generator that yields its progress, in time slices, and records its outcome.

    Call `run_for` until it returns True.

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


class ProgressDialog(Dialog[bool]):
    """A dialog that runs a long job in slices between frames, and shows its progress.

    Its result is True if the job has finished or failed, or None if the user canceled it.

    Args:
        heading: The title of the dialog.
        runner: The runner of the job, which afterward has the job's result or error.
    """

    CLOSES_ON_OUTSIDE_CLICK = False

    def __init__(self, heading: str, runner: JobRunner) -> None:
        super().__init__(heading, {"escape": "cancel"})
        self._runner = runner
        self._bar = ProgressBar(total=1, show_eta=False)

    def compose_content(self) -> ComposeResult:
        yield self._bar

    def on_mount(self) -> None:
        self.set_interval(1 / JOB_SLICES_PER_SECOND, self._run_slice)

    def _run_slice(self) -> None:
        if not self.is_active:
            return
        has_ended = self._runner.run_for(JOB_SLICE_S)
        if has_ended:
            self.dismiss(True)
        else:
            self._bar.progress = self._runner.progress

    def action_cancel(self) -> None:
        self._runner.job.close()
        self.dismiss(None)
