"""What every good terminal program can do, and nothing about clusters: the base class of the cockpit.

Settings and key map, themes, what is typed ahead and pasted, leaving and suspending, and a picture of the screen.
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

from totemviz.fileio.atomic import write_whole
from totemviz.sanitize import shown_lines, typed
from totemviz.session.session import Session, Simulation
from totemviz.tui.keymap import Key, bindings
from totemviz.tui.screens.dialogs import Ask
from totemviz.tui.settings import Settings, remapped
from totemviz.tui.terminal.frame_throttle import Pace
from totemviz.tui.terminal.line_filters import PlainCommands, PlainLines, console_filters, plain_console
from totemviz.tui.theme import DARK, THEMES

if TYPE_CHECKING:
    from totemviz.session.autosave import Keeper
    from totemviz.tui.terminal.shutdown import Ending

SOON_S = 0.01
PASTE_MAX = 1_000
"""Characters taken of a paste; a field with a ``max_length`` of its own takes so many."""


class Program(App[None]):
    """An app with settings, which keeps what is done in it, however it ends."""

    BINDINGS: ClassVar[list[BindingType]] = [binding for binding in bindings() if binding.id == "suspend"]
    COMMANDS = {PlainCommands}  # noqa: RUF012 - Textual declares it as a variable

    farewell = ""
    """What is said in the terminal when the program has ended."""

    keeper: Keeper | None = None
    """Keeps what is done with the cluster on the screen, if that can be changed and no lesson has it."""

    has_kept = False
    """Whether what was done with some cluster is in a file."""

    begins: Callable[[], object] | None = None
    """What comes behind the first frame, and takes what is typed before it is there."""

    first: Screen[Any] | None = None
    """A dialog over a cockpit that nobody has seen yet: the keys that end programs end this one there."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.pace = Pace(self)
        self._plain_lines = PlainLines()
        self._console_filters = console_filters()
        self._colours: dict[str, str] = {}
        self._typed_on: WeakKeyDictionary[events.Key, tuple[Screen[Any], Widget | None]] = WeakKeyDictionary()
        self.error_console = plain_console()
        self.settings = settings
        self.notice = ""
        self.keys: dict[str, Key] = {key.id: key for key in remapped(settings.keys)}
        self.set_keymap(settings.keys)
        for theme in THEMES:
            self.register_theme(theme)

    def refresh_panels(self) -> None:
        """Show what is true now everywhere."""
        raise NotImplementedError

    def on_load(self) -> None:
        """Before the first frame: every style is read with the colours of the theme at once."""
        self.theme = self.settings.theme
        self._colours = self.get_css_variables()
        self.stylesheet.set_variables(self._colours)

    def refresh_css(self, animate: bool = True) -> None:
        """Read and apply every style again, if there is a colour that changed."""
        colours = self.get_css_variables()
        if colours != self._colours:
            self._colours = colours
            super().refresh_css(animate)

    def on_ready(self) -> None:
        """Say what of the settings is not in force."""
        if ignored := self.settings.ignored:
            more = f" ({len(ignored) - 1} more: totemviz settings)" if len(ignored) > 1 else ""
            self.notify(f"Ignored: {ignored[0]}{more}", severity="warning", timeout=15)

    def say(self, text: str) -> None:
        """One line to the user, until the next step."""
        self.notice = text
        self.refresh_panels()

    def keep_all(self) -> None:
        """Keep what was done, now: this may be the end."""
        if self.keeper is not None:
            self.keeper.keep(at_end=True)
            self.has_kept |= self.keeper.kept

    def keep_from_now(self, session: Session | None) -> None:
        """What is done with this cluster from now on is kept; what was done with the one before it is kept now."""
        Program.keep_all(self)
        self.keeper = None
        if isinstance(session, Simulation):
            from totemviz.session.autosave import Keeper  # noqa: PLC0415 - there is nothing to keep in the first frame

            self.keeper = Keeper(session)

    @property
    def base(self) -> Screen[object]:
        """The program's own screen, whatever lies over it."""
        return self.screen_stack[0]

    # ------------------------------------------------------------------------------- what comes in, what goes out

    def get_line_filters(self) -> Sequence[LineFilter]:
        """Every line of every widget is made plain first, and such that this terminal has its signs."""
        return [self._plain_lines, *self._console_filters, *super().get_line_filters()]

    def copy_to_clipboard(self, text: str) -> None:
        """What is pasted into a shell must not give it orders either."""
        super().copy_to_clipboard(shown_lines(text))

    notify = partialmethod(App.notify, markup=False)
    """What is in a message is no markup unless somebody says so."""

    def on_cursor_position(self) -> None:
        """The terminal answers."""
        self.pace.answered()

    async def on_event(self, event: events.Event) -> None:
        """A paste is taken as if it were typed on one line, and not without end. Who types ahead is understood."""
        if isinstance(event, events.Key):
            if self._exit:
                return
            if self.begins is not None:
                self.set_timer(SOON_S, partial(self.post_message, event))
                return
            event = await self._typed_ahead(event)
            if self._leaves_dialog(event):
                if self.screen is self.first:
                    await self.action_quit()
                    return
                event = events.Key("escape", "\x1b")
        if isinstance(event, events.Paste) and not event.is_forwarded:
            if isinstance(self.screen, Ask) and self.screen.takes_text and len(event.text.splitlines()) > 1:
                self.screen.take(event.text)
                return
            room = getattr(self.focused, "max_length", None) or PASTE_MAX
            text = typed(event.text[:room])
            if len(event.text) > room:
                self.notify(f"Only the first {room} characters are taken of what was pasted.", severity="warning")
            event = events.Paste(text)
        await super().on_event(event)

    async def _typed_ahead(self, key: events.Key) -> events.Key:
        """A key went out while the one before it opened a dialog or a field: nobody took it, these do."""
        if key.is_forwarded and key in self._typed_on:
            screen, field = self._typed_on[key]
            if screen in self.screen_stack[:-1] or (isinstance(self.focused, Input) and self.focused is not field):
                key = events.Key(key.key, key.character)
        if not key.is_forwarded:
            while not self.screen.is_mounted:
                await asyncio.sleep(0.001)
            self._typed_on[key] = self.screen, self.focused
        return key

    def _leaves_dialog(self, key: events.Key) -> bool:
        """Whether a key that ends programs is pressed over a dialog, and is neither typed there nor copies.

        A field that was just entered is marked as a whole: nobody wants to copy that.
        """
        if key.is_forwarded or len(self.screen_stack) == 1:
            return False
        field = self.focused if isinstance(self.focused, Input) else None
        if key.key == "ctrl+c":
            marked = field is not None and field.selected_text not in ("", field.value)
            return not (marked or self.screen.get_selected_text())
        ends = key.key in {name.strip() for name in self.keys["quit"].keys.split(",")}
        return ends and not (field is not None and key.is_printable)

    # ------------------------------------------------------------------------------------------------------ leaving

    async def run_to_end(self) -> Ending:
        """Run until the user leaves, or whatever else ends it."""
        from totemviz.tui.terminal.shutdown import run  # noqa: PLC0415 - it knows how sessions are saved

        return await run(self)

    def exit(self, *result: Any, **how: Any) -> None:
        """Leave, once no answer of the terminal is on its way any more."""
        self.pace.end(partial(super().exit, *result, **how))

    def action_help_quit(self) -> None:
        """Control C copies where text is marked and ends nothing: many press it by habit."""
        kept = self.keeper is not None and self.keeper.has_work and not self.keeper.problem
        self.notify(f"{self.keys['quit'].shown} leaves{'; totemviz --resume goes on here' if kept else ''}.")

    def action_suspend_process(self) -> None:
        """Give the terminal back to the shell until ``fg``, as the terminal itself does for programs without a screen.

        All processes of the command stop: one that waits for this one (``uv run``) would keep the shell waiting. Where
        no shell could let them go on, the system stops nobody.
        """
        went_on: list[int] = []
        if hasattr(signal, "SIGTSTP"):
            self.keep_all()
            with suppress(SuspendNotSupported), self.suspend():
                former = signal.signal(signal.SIGTSTP, signal.SIG_DFL)
                resuming = signal.signal(signal.SIGCONT, lambda number, _: went_on.append(number))
                os.kill(0, signal.SIGTSTP)
                signal.signal(signal.SIGTSTP, former)
                signal.signal(signal.SIGCONT, resuming)
        if not went_on:
            self.notify("There is no shell here that could bring totemviz back, so it stays.")

    # ------------------------------------------------------------------------------------------------ how it looks

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """What Textual's own themes do not know."""
        return {"frame": "#5a6472", "frame-title": "#9aa5b3"}

    def next_theme(self) -> None:
        names = [theme.name for theme in THEMES]
        at = names.index(self.theme) if self.theme in names else names.index(DARK.name) - 1
        self.theme = names[(at + 1) % len(names)]
        self.say(f"Theme: {self.theme}. {self.keys['palette'].shown} has them all by name.")

    def save_picture(self) -> None:
        """Save the screen as SVG where the program was started."""
        path = Path(f"totemviz-{datetime.now():%Y-%m-%d-%H%M%S}.svg").absolute()
        try:
            write_whole(path, self.export_screenshot(title="totemviz"))
        except OSError as error:
            self.say(f"The picture cannot be saved in {path.parent}: {error.strerror}.")
        else:
            self.say(f"The picture is {path}")
