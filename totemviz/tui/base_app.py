"""The base class of the app, with the behavior that isn't specific to clusters.

It handles settings, key bindings, themes, type-ahead, pasting, quitting, suspending, and screenshots.
"""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial, partialmethod
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar
from weakref import WeakKeyDictionary

from textual import events
from textual.app import App, SuspendNotSupported
from textual.binding import BindingType
from textual.filter import LineFilter
from textual.screen import Screen
from textual.widget import Widget
from textual.widgets import Input

from totemviz.fileio.atomic import write_atomic
from totemviz.sanitize import escape_controls_multiline, sanitize_paste
from totemviz.session.session import Session, Simulation
from totemviz.tui.keymap import KeyBinding, build_bindings
from totemviz.tui.screens.dialogs import PromptDialog
from totemviz.tui.settings import Settings, apply_keymap
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.tui.terminal.line_filters import (
    EscapedCommandProvider,
    SanitizingFilter,
    create_console_filters,
    create_error_console,
)
from totemviz.tui.theme import DARK, THEMES

if TYPE_CHECKING:
    from totemviz.session.autosave import Autosaver
    from totemviz.tui.terminal.shutdown import ExitResult

KEY_RETRY_DELAY_S = 0.01
MAX_PASTE_CHARS = 1_000
"""Maximum number of characters accepted from a paste, unless the field sets its own `max_length`."""


class BaseApp(App[None]):
    """A Textual app that applies the user's settings and saves the user's work however it exits."""

    BINDINGS: ClassVar[list[BindingType]] = [binding for binding in build_bindings() if binding.id == "suspend"]
    COMMANDS = {EscapedCommandProvider}  # noqa: RUF012 - not a ClassVar in Textual

    exit_message = ""
    """The text to print in the terminal after the app exits."""

    autosaver: Autosaver | None = None
    """The autosaver of the current simulation. It is None for recordings and during lessons."""

    has_autosaved = False
    """Whether any session has been autosaved since the app started."""

    startup_action: Callable[[], object] | None = None
    """A callback to run after the first frame. Key presses are deferred until it has run."""

    startup_dialog: Screen[Any] | None = None
    """The dialog that is shown at startup, if any. In this dialog, the quit keys exit the app."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.throttle = FrameThrottle(self)
        self._sanitizing_filter = SanitizingFilter()
        self._console_filters = create_console_filters()
        self._colors: dict[str, str] = {}
        self._key_targets: WeakKeyDictionary[events.Key, tuple[Screen[Any], Widget | None]] = WeakKeyDictionary()
        self.error_console = create_error_console()
        self.settings = settings
        self.notice = ""
        self.keys: dict[str, KeyBinding] = {key.id: key for key in apply_keymap(settings.keys)}
        self.set_keymap(settings.keys)
        for theme in THEMES:
            self.register_theme(theme)

    def refresh_panels(self) -> None:
        """Redraw all panels. Subclasses must implement this."""
        raise NotImplementedError

    def on_load(self) -> None:
        """Apply the theme before the first frame, so that the stylesheet is parsed only once."""
        self.theme = self.settings.theme
        self._colors = self.get_css_variables()
        self.stylesheet.set_variables(self._colors)

    def refresh_css(self, animate: bool = True) -> None:
        """Reapply the stylesheet, but only if a theme color has changed."""
        colors = self.get_css_variables()
        if colors != self._colors:
            self._colors = colors
            super().refresh_css(animate)

    def on_ready(self) -> None:
        """Show a warning if any settings were ignored."""
        if ignored := self.settings.ignored:
            more = f" ({len(ignored) - 1} more: totemviz settings)" if len(ignored) > 1 else ""
            self.notify(f"Ignored: {ignored[0]}{more}", severity="warning", timeout=15)

    def show_notice(self, text: str) -> None:
        """Show a one-line notice under the headline until the next step."""
        self.notice = text
        self.refresh_panels()

    def save_all(self) -> None:
        """Save the user's work immediately, because the app might be about to exit."""
        if self.autosaver is not None:
            self.autosaver.save(at_exit=True)
            self.has_autosaved |= self.autosaver.has_file

    def start_autosave(self, session: Session | None) -> None:
        """Save the previous session, and then autosave `session` if it is a simulation."""
        BaseApp.save_all(self)
        self.autosaver = None
        if isinstance(session, Simulation):
            from totemviz.session.autosave import Autosaver  # noqa: PLC0415 - not needed for the first frame

            self.autosaver = Autosaver(session)

    @property
    def main_screen(self) -> Screen[object]:
        """The screen at the bottom of the stack, below any dialogs."""
        return self.screen_stack[0]

    # Input and output

    def get_line_filters(self) -> Sequence[LineFilter]:
        """Return filters that escape control characters and replace glyphs that the terminal lacks."""
        return [self._sanitizing_filter, *self._console_filters, *super().get_line_filters()]

    def copy_to_clipboard(self, text: str) -> None:
        """Copy `text` to the clipboard with control characters escaped. Newlines and tabs are kept."""
        super().copy_to_clipboard(escape_controls_multiline(text))

    notify = partialmethod(App.notify, markup=False)
    """Show a notification. Unlike in Textual, markup is disabled by default."""

    def on_cursor_position(self) -> None:
        """Pass the terminal's cursor position report to the frame throttle."""
        self.throttle.handle_ack()

    async def on_event(self, event: events.Event) -> None:
        """Preprocess keys and pastes before Textual dispatches them.

        Keys that are typed ahead go to the dialog that they were meant for, and quit keys close dialogs. Pasted text is
        truncated and converted to a single line, unless the current prompt accepts multiline text.
        """
        if isinstance(event, events.Key):
            if self._exit:
                return
            if self.startup_action is not None:
                self.set_timer(KEY_RETRY_DELAY_S, partial(self.post_message, event))
                return
            event = await self._redirect_type_ahead(event)
            if self._is_quit_key_in_dialog(event):
                if self.screen is self.startup_dialog:
                    await self.action_quit()
                    return
                event = events.Key("escape", "\x1b")
        if isinstance(event, events.Paste) and not event.is_forwarded:
            if (
                isinstance(self.screen, PromptDialog)
                and self.screen.accepts_multiline
                and len(event.text.splitlines()) > 1
            ):
                self.screen.submit(event.text)
                return
            limit = getattr(self.focused, "max_length", None) or MAX_PASTE_CHARS
            text = sanitize_paste(event.text[:limit])
            if len(event.text) > limit:
                self.notify(f"Only the first {limit} characters are taken of what was pasted.", severity="warning")
            event = events.Paste(text)
        await super().on_event(event)

    async def _redirect_type_ahead(self, key: events.Key) -> events.Key:
        """Return the key to dispatch, as a fresh event if it needs to go to a new target.

        A key can be dispatched while the previous key is still opening a dialog or a field. If no widget handled the
        key, it is sent again to that dialog or field.
        """
        if key.is_forwarded and key in self._key_targets:
            screen, field = self._key_targets[key]
            if screen in self.screen_stack[:-1] or (isinstance(self.focused, Input) and self.focused is not field):
                key = events.Key(key.key, key.character)
        if not key.is_forwarded:
            while not self.screen.is_mounted:
                await asyncio.sleep(0.001)
            self._key_targets[key] = self.screen, self.focused
        return key

    def _is_quit_key_in_dialog(self, key: events.Key) -> bool:
        """Return whether a quit key was pressed in a dialog, and isn't meant to type or copy text.

        A field selects all of its text when it gets the focus, so that selection doesn't count as text to copy.
        """
        if key.is_forwarded or len(self.screen_stack) == 1:
            return False
        field = self.focused if isinstance(self.focused, Input) else None
        if key.key == "ctrl+c":
            has_selection = field is not None and field.selected_text not in ("", field.value)
            return not (has_selection or self.screen.get_selected_text())
        is_quit_key = key.key in {name.strip() for name in self.keys["quit"].keys.split(",")}
        return is_quit_key and not (field is not None and key.is_printable)

    # Exiting

    async def run_until_exit(self) -> ExitResult:
        """Run the app until the user quits, a signal arrives, or an error occurs."""
        from totemviz.tui.terminal.shutdown import run_with_shutdown_guard  # noqa: PLC0415 - imports the slow serialization code

        return await run_with_shutdown_guard(self)

    def exit(self, *result: Any, **options: Any) -> None:
        """Exit the app after any pending cursor position report has arrived."""
        self.throttle.exit_when_idle(partial(super().exit, *result, **options))

    def action_help_quit(self) -> None:
        """Show how to quit. Ctrl+C doesn't quit, because many users press it to copy text."""
        is_saved = self.autosaver is not None and self.autosaver.has_changes and not self.autosaver.error
        self.notify(f"{self.keys['quit'].label} leaves{'; totemviz --resume goes on here' if is_saved else ''}.")

    def action_suspend_process(self) -> None:
        """Suspend the app and return to the shell until the user runs `fg`.

        The signal goes to the whole process group, because a parent such as `uv run` would otherwise keep the shell
        waiting. If no shell with job control is present, the kernel ignores the signal and the app shows a
        notification.
        """
        resumed: list[int] = []
        if hasattr(signal, "SIGTSTP"):
            self.save_all()
            with suppress(SuspendNotSupported), self.suspend():
                old_sigtstp = signal.signal(signal.SIGTSTP, signal.SIG_DFL)
                old_sigcont = signal.signal(signal.SIGCONT, lambda number, _: resumed.append(number))
                os.kill(0, signal.SIGTSTP)
                signal.signal(signal.SIGTSTP, old_sigtstp)
                signal.signal(signal.SIGCONT, old_sigcont)
        if not resumed:
            self.notify("There is no shell here that could bring totemviz back, so it stays.")

    # Appearance

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return default values for the CSS variables that Textual's built-in themes don't define."""
        return {"frame": "#5a6472", "frame-title": "#9aa5b3"}

    def cycle_theme(self) -> None:
        """Switch to the next totemviz theme."""
        names = [theme.name for theme in THEMES]
        index = names.index(self.theme) if self.theme in names else names.index(DARK.name) - 1
        self.theme = names[(index + 1) % len(names)]
        self.show_notice(f"Theme: {self.theme}. {self.keys['palette'].label} has them all by name.")

    def save_screen_as_svg(self) -> None:
        """Save a screenshot as an SVG file in the current directory."""
        path = Path(f"totemviz-{datetime.now():%Y-%m-%d-%H%M%S}.svg").absolute()
        try:
            write_atomic(path, self.export_screenshot(title="totemviz"))
        except OSError as error:
            self.show_notice(f"The picture cannot be saved in {path.parent}: {error.strerror}.")
        else:
            self.show_notice(f"The picture is {path}")
