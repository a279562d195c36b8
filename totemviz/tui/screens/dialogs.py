"""Small dialogs: one line that is checked while it is entered, a list to choose from, a table to read.

And a bar: long work is done in instalments between frames, and escape gives it up with nothing changed.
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

from totemviz.session.jobs import Instalments


class Modal(ModalScreen[ScreenResultType]):
    """A dialog that escape leaves, once: a second Enter may be on its way already when the first is taken."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "leave", "leave", show=False)]

    def dismiss(self, result: ScreenResultType | None = None) -> AwaitComplete:
        return super().dismiss(result) if self.is_current else AwaitComplete()

    def action_leave(self) -> None:
        """Without an answer."""
        self.dismiss(None)


TABLE_EDGES, TABLE_FRAME = 5, 12
"""Frame, margin and scrollbar of a table; columns of the screen that its text had better leave free."""
LEAVES = "esc leave"
TEXT_MAX = 65_536
"""Characters of a text that is typed or pasted into a line of several."""


T = TypeVar("T")


class Ask(Modal[T | None]):
    """A line to fill in, or some ``more`` (what, what is proposed). ``read`` makes of them what is wanted, or says why
    it cannot (ValueError). ``takes_text``: whole texts when pasted.
    """

    def __init__(
        self,
        title: str,
        hint: str,
        value: str,
        read: Callable[..., T],
        *more: tuple[str, str],
        takes_text: bool = False,
    ) -> None:
        super().__init__()
        self.takes_text = takes_text
        self._title, self._lines, self._read = title, ((hint, value), *more), read

    def compose(self) -> ComposeResult:
        first, *more = self._lines
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = f"enter · {'tab next field · ' if more else ''}esc leave"
            yield Label(Content(first[0]))
            yield Input(first[1], id="line", compact=True)
            for number, (hint, value) in enumerate(more, start=2):
                yield Label(Content(hint))
                yield Input(value, id=f"line-{number}", compact=True, max_length=TEXT_MAX)
            yield Label("", id="mistake")

    def on_mount(self) -> None:
        self.query(Input).focus()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Enter takes what stood there then, however fast somebody types on."""
        event.stop()
        self.take(*(event.value if line is event.input else line.value for line in self.query(Input)))

    def take(self, *values: str) -> None:
        """As if it had been entered."""
        try:
            answer = self._read(*(value.strip() for value in values))
        except ValueError as error:
            self.query_one("#mistake", Label).update(Content(str(error)))
        else:
            self.dismiss(answer)

    def on_input_changed(self, event: Input.Changed) -> None:
        """What is typed here is nobody else's business."""
        event.stop()


class Menu(Modal[tuple[str, T] | None]):
    """A list of (what it stands for, text), None only to be read. Gives (key, that): ``enter``, or one of ``keys``."""

    def __init__(
        self,
        title: str,
        options: Sequence[tuple[T | None, str]],
        keys: Mapping[str, str],
        at: int = 0,
        classes: str = "",
        leave: str = LEAVES,
    ) -> None:
        super().__init__(classes=classes)
        self._title, self._options, self._keys, self._at, self._leave = title, options, keys, at, leave

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = " · ".join([*(f"{key} {what}" for key, what in self._keys.items()), self._leave])
            yield OptionList(
                *(
                    Option(Content.styled(text, "$secondary" if one is None else ""), disabled=one is None)
                    for one, text in self._options
                ),
                compact=True,
            )

    def on_mount(self) -> None:
        for options in self.query(OptionList):  # there is none when the program is being left
            options.focus()
            options.highlighted = self._at if self._options else None

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        event.stop()
        self._take("enter", event.option_index)

    def on_key(self, event: events.Key) -> None:
        """One of the keys, or a line's first letter; the screen below must not take it for one of its own."""
        highlighted = self.query_one(OptionList).highlighted
        begin = [at for at, (one, text) in enumerate(self._options) if one is not None and text[0].lower() == event.key]
        if event.key in self._keys and event.key != "enter" and highlighted is not None:
            event.stop()
            self._take(event.key, highlighted)
        elif len(begin) == 1:
            event.stop()
            self._take("enter", begin[0])

    def _take(self, key: str, index: int) -> None:
        chosen = self._options[index][0]
        assert chosen is not None, "what is only to be read cannot be chosen"
        self.dismiss((key, chosen))


class Table(Modal[None]):
    """Lines to read."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("enter,space,question_mark,f1", "leave", "leave", show=False)]

    def __init__(self, title: str, lines: Sequence[str]) -> None:
        super().__init__()
        self._title, self._lines = title, lines

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="box table") as box:
            box.border_title = self._title
            box.border_subtitle = "↑ ↓ · esc leave"
            box.styles.width = max(map(len, self._lines)) + TABLE_EDGES
            yield Static(Content("\n".join(self._lines)))

    def on_mount(self) -> None:
        self.query(VerticalScroll).focus()


AT_ONCE_S = 0.2
"""Work that takes less needs no bar."""

INSTALMENT_S = 0.04
FRAMES_PER_SECOND = 15
BAR = 50


class Run:
    """Work that is going on; once it has ended, its ``result``, or the ``error`` it raised."""

    def __init__(self, work: Instalments[Any]) -> None:
        self.work = work
        self.share = 0.0
        self.result: Any = None
        self.error: Exception | None = None

    def on(self, seconds: float) -> bool:
        """Go on for some time; True at its end."""
        until_s = time.monotonic() + seconds
        try:
            while time.monotonic() < until_s:
                self.share = next(self.work)
        except StopIteration as done:
            self.result = done.value
        except (OSError, RuntimeError, ValueError) as error:
            self.error = error
        else:
            return False
        return True


MADE_AGAIN = ("the run is made again", "esc give it up: nothing is changed")
OPENED = ("the saved run is made again", "esc stop here")
RUNS_ON = ("the run goes on", "esc stop here")
"""What a bar says: what goes on, and what giving up means."""


class Progress(Modal[bool]):
    """The bar. Gives True at the end of the work, None if it was given up."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "leave", "give it up", show=False)]

    def __init__(self, run: Run, words: tuple[str, str]) -> None:
        super().__init__()
        self._run, self._words = run, words

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title, box.border_subtitle = self._words
            yield Label("", id="bar")

    def on_mount(self) -> None:
        self._draw()
        self.set_interval(1 / FRAMES_PER_SECOND, self._go_on)

    def _draw(self) -> None:
        full = round(self._run.share * BAR)
        text = f"{'█' * full}{'░' * (BAR - full)} {self._run.share:4.0%}"
        self.query_one("#bar", Label).update(Content(text))

    def _go_on(self) -> None:
        if not self.is_current:
            return
        if self._run.on(INSTALMENT_S):
            self.dismiss(True)
        else:
            self._draw()

    def action_leave(self) -> None:
        """Nothing of it has been seen by anybody yet."""
        self._run.work.close()
        self.dismiss(None)
