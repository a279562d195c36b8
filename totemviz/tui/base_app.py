"""The base class of the app, which deals with the terminal: ordered input, safe output, themes, and exiting."""

import os
import signal
from collections.abc import Sequence
from contextlib import suppress
from functools import partial, partialmethod
from typing import Any

from textual import events
from textual.app import App, SuspendNotSupported
from textual.driver import Driver
from textual.filter import LineFilter
from textual.geometry import Size
from textual.signal import Signal
from textual.widgets import OptionList

from totemviz.sanitize import escape_controls_multiline, sanitize_paste
from totemviz.tui.commands.table import Keymap
from totemviz.tui.settings import Settings
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.tui.terminal.input_queue import ExternalInput, InputQueue
from totemviz.tui.terminal.line_filters import (
    CONSOLE_THEME,
    LinuxConsoleFilter,
    NearestColorFilter,
    SanitizingFilter,
    create_error_console,
    is_linux_console,
)
from totemviz.tui.themes import build_textual_theme, read_palette
from totemviz.tui.widgets.dialogs import PromptDialog
from totemviz.views.drawing.palette import Palette
from totemviz.views.drawing.theme import ColorDepth, build_themes

MAX_PASTE_CHARS = 1_000
"""Maximum number of characters accepted from a paste, unless the field sets its own `max_length`."""

_COLOR_DEPTHS = {"256": ColorDepth.EIGHT_BIT, "standard": ColorDepth.ANSI, "windows": ColorDepth.ANSI}
_ORDERED_EVENTS = (events.Key, events.Paste, events.MouseDown, events.MouseUp, ExternalInput)


class BaseApp(App[None]):
    """A Textual app that applies the user's settings, and is safe on slow, limited, or hostile terminals.

    It delivers input in order, escapes control characters in all output, and skips frames if the terminal can't keep
    up.

    Attributes:
        terminal: Textual's driver for the terminal, or None until the app has started.
        input_signal: Published just before a key or a click is handled.
    """

    # Textual's text selection crashes on a click at a widget that has just been removed, such as an expired
    # notification. Users can select text with their terminal instead.
    ALLOW_SELECT = False

    HORIZONTAL_BREAKPOINTS = [(0, "-phone"), (70, "-narrow"), (100, "-wide")]  # noqa: RUF012 - not a ClassVar in Textual
    VERTICAL_BREAKPOINTS = [(0, "-short"), (32, "-tall")]  # noqa: RUF012

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.settings = settings
        self.terminal: Driver | None = None
        self.throttle = FrameThrottle(self, self._write_to_terminal)
        self.input_queue = InputQueue(self, toggle_keys=Keymap(settings.keys)["play"].key_names)
        self.input_signal: Signal[events.Event] = Signal(self, "input")
        if not settings.animations:
            self.animation_level = "none"
        self.error_console = create_error_console()
        self._sanitizing_filter = SanitizingFilter()
        self._terminal_filters: list[LineFilter] = []
        self.color_depth = ColorDepth.TRUECOLOR
        self._css_variables: dict[str, str] = {}
        self.set_keymap(settings.keys)

    # Appearance

    async def run_async(self, **options: Any) -> None:
        """Run the app within the terminal's limits. Exports and tests bypass this method and use full color."""
        self.adapt_to_terminal()
        await super().run_async(**options)

    def adapt_to_terminal(self) -> None:
        """Use only the colors and the glyphs that the terminal supports. Call this before the app starts."""
        self.color_depth = _COLOR_DEPTHS.get(str(self.console.color_system), ColorDepth.TRUECOLOR)
        if is_linux_console():
            self.color_depth = ColorDepth.ANSI  # The console has 16 colors, even if COLORTERM claims more.
            self.ansi_theme_dark = self.ansi_theme_light = CONSOLE_THEME
            self._terminal_filters = [LinuxConsoleFilter()]
        elif self.color_depth is ColorDepth.EIGHT_BIT:
            self._terminal_filters = [NearestColorFilter()]

    def on_load(self) -> None:
        """Apply the theme before the first frame, so that the stylesheet is parsed only once."""
        for theme in build_themes(self.color_depth):
            self.register_theme(build_textual_theme(theme))
        self.theme = self.settings.theme
        self._css_variables = self.get_css_variables()
        self.stylesheet.set_variables(self._css_variables)

    def refresh_css(self, animate: bool = True) -> None:
        """Reapply the stylesheet, but only if a theme color has changed.

        This overrides Textual's method, and passes `animate` on to it.
        """
        variables = self.get_css_variables()
        if variables != self._css_variables:
            self._css_variables = variables
            super().refresh_css(animate)

    def list_size_classes(self) -> list[str]:
        """Return the breakpoint classes, which Textual would add only after it has drawn one frame without them."""
        return list_size_classes(self.size)

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return default values for the CSS variables that Textual's built-in themes don't define."""
        return {"frame": "#5a6472", "frame-title": "#9aa5b3" if self.current_theme.dark else "#555d68"}

    def create_palette(self) -> Palette:
        """Return the color palette for drawings, based on the current theme and on the colors that the terminal has."""
        has_few_colors = self.color_depth is ColorDepth.ANSI
        return read_palette(self.current_theme, flat=has_few_colors, monochrome=self.no_color)

    # Input and output

    def get_driver_class(self) -> type[Driver]:
        """Return a driver subclass that stores its instance in `terminal`, because Textual's reference is private."""
        app = self

        class TerminalDriver(super().get_driver_class()):  # type: ignore[misc]
            def start_application_mode(self) -> None:
                app.terminal = self
                super().start_application_mode()

        return TerminalDriver

    def _write_to_terminal(self, sequence: str) -> None:
        if self.terminal is not None:
            self.terminal.write(sequence)

    def on_mount(self) -> None:
        self.screen_change_signal.subscribe(self, lambda _: self.throttle.handle_screen_change())

    def on_ready(self) -> None:
        """Show a warning if any settings were ignored."""
        if ignored := self.settings.ignored:
            more = f" Run `totemviz settings` to see all {len(ignored)} warnings." if len(ignored) > 1 else ""
            self.notify(f"A setting was ignored. {ignored[0]}{more}", severity="warning", timeout=15)

    def get_line_filters(self) -> Sequence[LineFilter]:
        """Return the filters that Textual applies to all output.

        They escape control characters, and replace the glyphs and colors that the terminal lacks.
        """
        return [self._sanitizing_filter, *super().get_line_filters(), *self._terminal_filters]

    def copy_to_clipboard(self, text: str) -> None:
        """Copy `text` to the clipboard with control characters escaped. Newlines and tabs are kept."""
        super().copy_to_clipboard(escape_controls_multiline(text))

    notify = partialmethod(App.notify, markup=False)
    """Show a notification. Unlike in Textual, markup is disabled by default."""

    def on_cursor_position(self) -> None:
        self.throttle.handle_ack()

    async def on_event(self, event: events.Event) -> None:
        """Handle a Textual event. Keys and clicks are delivered strictly in order, and pasted text is sanitized.

        Input that arrives during shutdown is dropped.
        """
        is_exiting = self.return_code is not None or not self.screen_stack
        if is_exiting and isinstance(event, events.InputEvent | events.Paste):
            return
        if isinstance(event, _ORDERED_EVENTS) and not event.is_forwarded:
            is_admitted = self.input_queue.admit(event)
            if not is_admitted or self._is_paging_an_invisible_list(event):
                return
            self.input_signal.publish(event)
            if isinstance(event, ExternalInput):
                event.apply()
                return
            if isinstance(event, events.Paste):
                screen = self.screen
                is_multiline = len(event.text.splitlines()) > 1
                if is_multiline and isinstance(screen, PromptDialog) and screen.accepts_multiline:
                    screen.submit(event.text)
                    return
                event = events.Paste(self._limit_paste(event.text))
        await super().on_event(event)

    def _is_paging_an_invisible_list(self, event: events.Event) -> bool:
        """Return whether a key would scroll an `OptionList` that has no size yet, which crashes Textual."""
        is_paging = isinstance(event, events.Key) and event.key in ("pageup", "pagedown")
        return is_paging and any(not menu.scrollable_content_region for menu in self.screen.query(OptionList))

    def _limit_paste(self, text: str) -> str:
        """Return pasted text as a single line that fits the focused field."""
        limit = getattr(self.focused, "max_length", None) or MAX_PASTE_CHARS
        if len(text) > limit:
            self.notify(f"Only the first {limit} characters were pasted.", severity="warning")
        return sanitize_paste(text[:limit])

    # Exiting

    def exit(self, *result: Any, **options: Any) -> None:
        """Exit the app, after waiting briefly for any terminal reply that would otherwise appear at the shell prompt.

        The arguments are those of Textual's `App.exit`.
        """
        self.throttle.exit_when_idle(partial(super().exit, *result, **options))

    def suspend_to_shell(self) -> None:
        """Suspend the app and return to the shell until the user runs `fg`.

        The signal goes to the whole process group, because a parent such as `uv run` would otherwise keep the shell
        waiting. If no shell with job control is present, the kernel ignores the signal and the app shows a
        notification.
        """
        resume_signals: list[int] = []
        if hasattr(signal, "SIGTSTP"):
            with suppress(SuspendNotSupported), self.suspend():
                old_sigtstp = signal.signal(signal.SIGTSTP, signal.SIG_DFL)
                old_sigcont = signal.signal(signal.SIGCONT, lambda number, _: resume_signals.append(number))
                os.kill(0, signal.SIGTSTP)  # This call returns when the process resumes.
                signal.signal(signal.SIGTSTP, old_sigtstp)
                signal.signal(signal.SIGCONT, old_sigcont)
        if not resume_signals:
            self.notify("totemviz can't be suspended, because there is no shell that could resume it.")


def list_size_classes(size: Size) -> list[str]:
    """Return the CSS classes for the width and the height of a screen, such as `-wide` and `-short`."""
    width_classes = [name for min_width, name in BaseApp.HORIZONTAL_BREAKPOINTS if min_width <= size.width]
    height_classes = [name for min_height, name in BaseApp.VERTICAL_BREAKPOINTS if min_height <= size.height]
    return [width_classes[-1], height_classes[-1]]
