"""A Textual driver for the xterm.js terminal in the browser.

Frames are written to standard output, which `site/app-worker.js` forwards to the terminal. The worker passes input and
size changes to `dispatch_input` and `set_terminal_size`. Messages for the surrounding page, such as the state from
`html_panels`, are sent as JSON in the private escape sequence `OSC 7378`, so they stay in order with the frames.
"""

import asyncio
import json
import os
import sys
import time
from contextlib import suppress
from functools import partial
from threading import Thread
from typing import Any, cast

from textual import events
from textual._xterm_parser import XTermParser  # This API is private, but `packages.txt` pins its version.
from textual.app import App
from textual.css.query import NoMatches
from textual.driver import Driver
from textual.geometry import Size
from textual.keys import key_to_character
from textual.widgets import Input, OptionList

from totemviz.activities.lessons.runner import LessonRun
from totemviz.errors import UserError
from totemviz.sanitize import install_sanitizer
from totemviz.tui.app import TotemvizApp, run_activity
from totemviz.tui.faults.menu import NodeButton
from totemviz.tui.terminal.input_queue import ExternalInput
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.views.drawing.theme import DARK, LIGHT
from totemviz.web.bookmarks.address import find_address
from totemviz.web.bookmarks.making import Bookmarker
from totemviz.web.bookmarks.opening import open_bookmark
from totemviz.web.bookmarks.schema import decode_bookmark, encode_bookmark
from totemviz.web.html_panels import render_page_state

ENTER_APPLICATION_MODE = "\x1b[?1049h\x1b[?1000h\x1b[?1003h\x1b[?1006h\x1b[?25l\x1b[?2004h\x1b[?2026$p"
"""Enables the alternate screen, SGR mouse tracking, and bracketed paste, hides the cursor, and queries for
synchronized output."""

LEAVE_APPLICATION_MODE = "\x1b[?2004l\x1b[?25h\x1b[?1006l\x1b[?1003l\x1b[?1000l\x1b[?1049l"

HTML_LESSON_CLASS = "-outside"
"""The CSS class that hides the lesson panel in the terminal, because the page shows the lesson as HTML."""
HTML_MENU_CLASS = "-touch"
"""The CSS class that hides context menus in the terminal, because the page shows them as HTML."""

TOUCH_BUTTONS = {
    "step.back": "Back",
    "step.next": "Step",
    "play": "Play/pause",
    "page.down": "Show talk",
    "talk": "Chapters",
    "send": "Send message",
    "packets": "Packet",
    "inspect": "Inspect",
    "subject": "Ring/rack",
    "write": "Write file",
    "fault": "Inject fault",
    "lesson.next": "Enter",
    "back": "Esc",
    "view.cluster": "Cluster",
    "view.timeline": "Timeline",
    "view.sequence": "Sequence",
    "view.details": "Details",
    "tab.why": "Why?",
    "menu": "Menu",
    "palette": "Commands",
    "share": "Share",
    "lesson.hint": "hint",
}
"""The labels of the buttons by command ID. The hint's button is below the lesson, and `site/app.html` has the rest."""

POLL_INTERVAL_S = 0.04
"""How often the page state is checked for changes right after a frame."""
POLLS_AFTER_FRAME = 4
IDLE_POLL_FACTOR = 8
"""After `POLLS_AFTER_FRAME` polls without a new frame, the interval is this many times longer."""

BOOKMARK_INTERVAL_S = 0.25
"""The time between two bookmarks during an animation. A step gets its bookmark immediately."""
MAX_BOOKMARK_CHARS_PER_S = 500_000
"""A run can embed a large config.db, whose bookmarks must not take up all the time."""


class BrowserDriver(Driver):
    """A Textual driver that connects an application to the xterm.js terminal in the browser.

    Textual creates the instance if the environment variable `TEXTUAL_DRIVER` names this class. The page sends input
    through `dispatch_input`, and size changes through `set_terminal_size`.

    Attributes:
        columns: The current width of the terminal.
        rows: The current height of the terminal.
        has_touch_screen: Whether the primary input device is a touch screen. The page sets this before an application
            starts.
        link: The URL fragment that starts the next application. The page sets this too.
        active: The driver of the running application, or None between applications.
    """

    columns = 80
    rows = 24
    has_touch_screen = False
    link = ""
    active: BrowserDriver | None = None

    def __init__(self, app: App[Any], **options: Any) -> None:
        super().__init__(app, **options)
        self.app = app
        self._parser = XTermParser()
        self._sent_state: dict[str, Any] = {}
        self._polls_since_frame = 0
        self.bookmarker = Bookmarker(cast(TotemvizApp, app), self.link)
        self._is_bookmark_outdated = True
        self._bookmarked_s = 0.0
        self._bookmarked_lesson: LessonRun | None = None
        app.add_class(HTML_LESSON_CLASS)
        app.set_class(self.has_touch_screen, HTML_MENU_CLASS)
        cast(TotemvizApp, app).workspace.keymap.buttons = TOUCH_BUTTONS if self.has_touch_screen else {}

    def write(self, data: str) -> None:
        self._polls_since_frame = 0
        self._is_bookmark_outdated = True
        print(data, end="", flush=True, file=sys.__stdout__)

    def start_application_mode(self) -> None:
        BrowserDriver.active = self
        self.write(ENTER_APPLICATION_MODE)
        self.send_resize()
        asyncio.get_running_loop().call_later(POLL_INTERVAL_S, self._poll_page_state)

    def disable_input(self) -> None:
        BrowserDriver.active = None

    def stop_application_mode(self) -> None:
        self.write(LEAVE_APPLICATION_MODE)

    def send_resize(self) -> None:
        """Send the current terminal size to the application."""
        size = Size(self.columns, self.rows)
        self.send_message(events.Resize(size, size))

    def choose_files(self) -> None:
        """Open the browser's file picker. The page handles the selected files like dropped files."""
        self._send_to_page({"chooseFiles": True})

    def remember_theme(self) -> None:
        """Use the app's theme for later commands and visits. The page stores it, and adopts its light or dark mode."""
        os.environ["TOTEMVIZ_THEME"] = self.app.theme
        scheme = "dark" if self.app.current_theme.dark else "light"
        self._send_to_page({"theme": {"name": self.app.theme, "scheme": scheme}})

    def open_url(self, url: str, new_tab: bool = True) -> None:
        """Go to a page of the website. It opens in the same tab, because browsers block a new tab without a click."""
        self._send_to_page({"openPage": url})

    def _send_to_page(self, message: dict[str, Any]) -> None:
        print(f"\x1b]7378;{json.dumps(message)}\x07", end="", flush=True, file=sys.__stdout__)

    def _poll_page_state(self) -> None:
        """Send the parts of the page state that have changed, and schedule the next poll."""
        if BrowserDriver.active is not self:
            return
        asyncio.get_running_loop().call_later(POLL_INTERVAL_S, self._poll_page_state)
        self._polls_since_frame += 1
        is_idle = self._polls_since_frame > POLLS_AFTER_FRAME
        is_idle_poll_due = self._polls_since_frame % IDLE_POLL_FACTOR == 0
        if is_idle and not is_idle_poll_due:
            return
        with suppress(NoMatches):  # A dialog or panel is still being composed.
            app = cast(TotemvizApp, self.app)
            state = {} if self.bookmarker.is_opening and not app.screen.is_modal else render_page_state(app)
            changes = {key: value for key, value in state.items() if self._sent_state.get(key) != value}
            self._is_bookmark_outdated |= bool(changes)
            self._send_bookmark(app, min_age_s=0 if changes else BOOKMARK_INTERVAL_S)
            if changes:
                self._sent_state = state
                self._send_to_page(changes)
                # A tab closes without warning, so don't wait for the autosave timer.
                if app.workspace.autosaver is not None and not app.workspace.playback.is_moving:
                    app.workspace.autosaver.save()

    def _send_bookmark(self, app: TotemvizApp, min_age_s: float) -> None:
        """Send the address and the bookmark of the screen, if the last ones are outdated and `min_age_s` old."""
        now_s = time.monotonic()
        is_due = self._is_bookmark_outdated and now_s >= self._bookmarked_s + min_age_s
        if not is_due or (bookmark := self.bookmarker.make_bookmark()) is None:
            return
        if app.workspace.lesson is not self._bookmarked_lesson:  # Otherwise, a reload would undo a restart.
            self._bookmarked_lesson = app.workspace.lesson
            app.workspace.save_progress()
        text = encode_bookmark(bookmark)
        self._send_to_page({"place": {"hash": find_address(bookmark), "bookmark": text}})
        self._is_bookmark_outdated = False
        self._bookmarked_s = now_s + len(text) / MAX_BOOKMARK_CHARS_PER_S

    def _set_field(self, field_id: str, text: str) -> None:
        fields: list[Input | ChoiceField] = [*self.app.screen.query(Input), *self.app.screen.query(ChoiceField)]
        for field in fields:
            if (field.id or "") == field_id:
                field.value = text
                field.focus()

    def _select_option(self, list_id: int, index: int) -> None:
        for options in self.app.screen.query(OptionList):
            if id(options) == list_id:
                options.highlighted = index
                options.action_select()

    # `dispatch_input` calls the following methods by name. Buttons and fields send an `ExternalInput`, which takes the
    # same path as a key. Otherwise, a click could overtake Escape and be blocked by the dialog that is closing.

    def feed_input(self, text: str) -> None:
        """Process raw terminal input, such as keys, mouse events, and replies to queries."""
        for message in self._parser.feed(text):
            self.process_message(message)

    def press_key(self, key: str) -> None:
        """Send a key press to the app. `key` is a Textual key name, such as `enter` or `ctrl+p`."""
        self.process_message(events.Key(key, key_to_character(key)))

    def select_option(self, list_id: int, index: int) -> None:
        """Select the entry with the zero-based `index` in the list whose `id` is `list_id`.

        If that list isn't on the top screen anymore, as after the first half of a double click, do nothing.
        """
        self.send_message(ExternalInput(partial(self._select_option, list_id, index)))

    def select_node(self, nodeid: int) -> None:
        """Choose the node with this ID in the fault menu, as a click would. If that menu isn't open, do nothing."""
        self.send_message(ExternalInput(lambda: self.app.screen.post_message(NodeButton.Pressed(nodeid))))

    def run_command(self, command_id: str) -> None:
        """Ask the app to run the command with this ID from `totemviz.tui.commands.table`, such as `step.next`."""
        self.send_message(ExternalInput(partial(self.app.post_message, CommandRequested(command_id))))

    def fill_field(self, field_id: str, text: str) -> None:
        """Set the value of an `Input` or a `ChoiceField` on the current screen, if it exists, and focus it.

        An empty `field_id` selects the field that has no ID.
        """
        self.send_message(ExternalInput(partial(self._set_field, field_id, text)))

    def set_theme(self, name: str) -> None:
        """Switch the application to the color theme with this name."""
        self.app.theme = name

    def exit_app(self) -> None:
        """Exit the application, so that another command can start."""
        self.app.exit()


def dispatch_input(method: str, *arguments: Any) -> None:
    """Schedule a call of an input method of the active `BrowserDriver`. If no app is running, do nothing.

    Args:
        method: The name of the method, such as `press_key` or `feed_input`.
        *arguments: The arguments for that method.
    """
    if (driver := BrowserDriver.active) is not None:
        # Run the method in the application's context, because timers that are set outside of it never fire.
        driver.app.call_later(getattr(driver, method), *arguments)


async def run_from_bookmark(text: str, paths: list[str]) -> str:
    """Run the app at a bookmark that the page has kept, and return the error message if that fails, or else "".

    `paths` has the visitor's files that were open, unless they are gone.
    """

    def start(app: TotemvizApp) -> None:
        assert BrowserDriver.active is not None
        open_bookmark(app, decode_bookmark(text), paths, BrowserDriver.active.bookmarker)

    install_sanitizer()
    try:
        await run_activity(start)
    except (UserError, OSError) as error:
        return str(error)
    return ""


def set_terminal_size(columns: int, rows: int) -> None:
    """Set the terminal size for the running application and for later ones."""
    BrowserDriver.columns = columns
    BrowserDriver.rows = rows
    if BrowserDriver.active is not None:
        BrowserDriver.active.send_resize()


def set_color_scheme(scheme: str) -> None:
    """Use the "light" or the "dark" theme for the running application and for later ones."""
    name = LIGHT.name if scheme == "light" else DARK.name
    os.environ["TOTEMVIZ_THEME"] = name
    dispatch_input("set_theme", name)


def disable_threads() -> None:
    """Patch `Thread.start` to run each thread synchronously, because Pyodide has no threads.

    Daemon threads don't run at all, because totemviz uses them only to prefetch data.
    """

    def run_now(thread: Thread) -> None:
        if not thread.daemon:
            thread.run()

    Thread.start = run_now  # type: ignore[assignment, method-assign]
