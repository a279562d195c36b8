"""Textual on a terminal that is a page: xterm.js draws what the program prints, and sends what is typed and clicked.

Output takes the way of every program, standard output, which the worker hands to the page. Input and sizes come by
`done` and `resized`, called by the worker. What only a page can do is asked for by an escape sequence of
our own, `OSC 7378` with JSON: to choose files, and to show beside the terminal what `beside.told` tells. Pages have
no threads.
"""

from __future__ import annotations

import json
import sys
from contextlib import suppress
from threading import Thread
from typing import TYPE_CHECKING, Any, cast

from textual import events
from textual._xterm_parser import XTermParser
from textual.app import App
from textual.css.query import NoMatches
from textual.driver import Driver
from textual.geometry import Size
from textual.keys import key_to_character
from textual.widgets import Input, OptionList

from totemviz.web.html_mirror import told

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

ENTER = "\x1b[?1049h\x1b[?1000h\x1b[?1003h\x1b[?1006h\x1b[?25l\x1b[?2004h\x1b[?2026$p"
"""The other screen; the mouse, all of it, as SGR; no cursor; pastes in brackets; whole frames only, if it can."""

OUTSIDE = "-outside"
"""The class of an app whose lessons are shown by somebody else."""

LOOK_S, LOOKS, REST = 0.04, 4, 8
"""The page looks for what is new beside the terminal so many times after a frame, then only every eighth time."""

LEAVE = "\x1b[?2004l\x1b[?25h\x1b[?1006l\x1b[?1003l\x1b[?1000l\x1b[?1049l"


class PageDriver(Driver):
    """What Textual wants to know of a terminal."""

    columns, rows = 80, 24
    running: PageDriver | None = None

    def __init__(self, app: App[Any], **options: Any) -> None:
        super().__init__(app, **options)
        self._parser = XTermParser()
        self._told: dict[str, Any] = {}
        self._looks = 0
        app.add_class(OUTSIDE)

    def write(self, data: str) -> None:
        """A frame, for one; what the page shows beside it follows."""
        self._looks = 0
        print(end=data, flush=True, file=sys.__stdout__)

    def start_application_mode(self) -> None:
        PageDriver.running = self
        self.write(ENTER)
        self.tell_size()
        self._loop.call_later(LOOK_S, self._look)

    def tell_size(self) -> None:
        """The screen is laid out for the size the terminal has now."""
        self._size = size = Size(self.columns, self.rows)
        self.send_message(events.Resize(size, size))

    def choose_files(self) -> None:
        """The browser's own way to open files; whatever is chosen is opened as if it had been dropped."""
        self._ask({"files": True})

    def _ask(self, order: dict[str, Any]) -> None:
        self.write(f"\x1b]7378;{json.dumps(order)}\x07")

    def _look(self) -> None:
        """Tell the page what is new beside the terminal."""
        if PageDriver.running is not self:
            return
        self._loop.call_later(LOOK_S, self._look)
        self._looks += 1
        if self._looks > LOOKS and self._looks % REST:
            return
        with suppress(NoMatches):  # a box is being put together
            now = told(cast("TotemvizApp", self._app))
            if new := {what: text for what, text in now.items() if self._told.get(what) != text}:
                self._told = now
                self._ask(new)

    def disable_input(self) -> None:
        PageDriver.running = None

    def stop_application_mode(self) -> None:
        self.write(LEAVE)

    def typed(self, text: str) -> None:
        """Keys, clicks and answers of the terminal."""
        for message in self._parser.feed(text):
            self.process_message(message)

    def pressed(self, key: str) -> None:
        """A button that stands for a key, by Textual's name."""
        self.process_message(events.Key(key, key_to_character(key)))

    def chosen(self, line: int) -> None:
        """A line of the list in the open dialog."""
        options = self._app.screen.query_one(OptionList)
        options.highlighted = line
        options.action_select()

    def filled(self, field: str, text: str) -> None:
        """What was typed into a field of the open dialog."""
        line = self._app.screen.query_one(f"#{field}", Input)
        line.value = text
        line.focus()

    def left(self) -> None:
        """End the screen, as something else was opened."""
        self._app.exit()


def done(what: str, *how: Any) -> None:
    """What is done on the page: `typed`, `pressed` and so on; nobody hears it between two screens."""
    if (running := PageDriver.running) is not None:
        running._app.call_later(getattr(running, what), *how)  # a timer that is set from outside never fires


def resized(columns: int, rows: int) -> None:
    """The size of the terminal, before the first screen and whenever it changes."""
    PageDriver.columns, PageDriver.rows = columns, rows
    if PageDriver.running is not None:
        PageDriver.running.tell_size()


def without_threads() -> None:
    """What the program gives to a thread is done at once instead, and not at all if it would only be ahead of time."""
    Thread.start = lambda thread: None if thread.daemon else thread.run()  # type: ignore[assignment, method-assign]
