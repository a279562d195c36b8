"""Shutdown handling that saves the user's work and restores the terminal.

This covers a normal quit, a crash, SIGTERM, SIGINT, and a closed terminal (SIGHUP). SIGKILL can't be handled, but the
periodic autosave limits the loss to about one second of work.
"""

import asyncio
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, NamedTuple

from textual.app import App

from totemviz.errors import UserError
from totemviz.tui.workspace.state import Workspace

EXIT_SIGNALS = ("SIGHUP", "SIGTERM", "SIGINT")
KEYBOARD_SIGNALS = ("SIGINT", "SIGQUIT", "SIGBREAK")
SIGNAL_EXIT_CODE_BASE = 128
"""As in a shell, the exit code after a signal is this number plus the number of the signal."""

AUTOSAVE_INTERVAL_S = 1.0
WARNING_INTERVAL_S = 60.0
SHUTDOWN_TIMEOUT_S = 3.0
"""The time allowed for restoring the terminal after a signal. A closed terminal never responds."""


class ExitResult(NamedTuple):
    """The outcome of running the app.

    Attributes:
        code: The process exit code.
        message: Text to print after the terminal has been restored.
        warning: The warnings to print before the message, one on each line.
    """

    code: int
    message: str
    warning: str = ""


class ShutdownGuard:
    """Autosaves the user's work periodically, and saves it and exits cleanly on SIGHUP, SIGTERM, or SIGINT.

    Call `start` from the running app, and `stop` after it has exited.
    """

    def __init__(self, app: App[Any], workspace: Workspace) -> None:
        self._app = app
        self._workspace = workspace
        self._had_terminal = sys.stdin is not None and sys.stdin.isatty()
        self._last_warning_s = 0.0
        self._loop: asyncio.AbstractEventLoop | None = None
        self._previous_handlers: dict[int, Any] = {}

    def start(self) -> None:
        """Install the signal handlers and start the autosave timer. Call this from the running app."""
        self._loop = asyncio.get_running_loop()
        for name in EXIT_SIGNALS:
            with suppress(AttributeError, OSError, ValueError):  # Not every platform supports every signal.
                signum = getattr(signal, name)
                self._previous_handlers[signum] = signal.signal(signum, self._handle_signal)
        self._app.set_interval(AUTOSAVE_INTERVAL_S, self.poll)
        self.poll()

    def poll(self) -> None:
        """Autosave the session, and warn the user if that fails. A timer calls this every second.

        If the terminal was closed without a SIGHUP, the app exits instead.
        """
        was_terminal_closed = self._had_terminal and not os.isatty(sys.stdin.fileno())
        if was_terminal_closed:
            self._handle_signal(getattr(signal, "SIGHUP", signal.SIGTERM))  # Windows has no SIGHUP.
            return
        if (autosaver := self._workspace.autosaver) is None:
            return
        playback = self._workspace.playback
        if not playback.is_booting:
            autosaver.save(ignores_position=playback.is_moving or self._workspace.slide is not None)
        is_warning_due = time.monotonic() - self._last_warning_s > WARNING_INTERVAL_S
        if autosaver.error and is_warning_due:
            self._last_warning_s = time.monotonic()
            hint = f"To save it elsewhere, press {self._workspace.keymap.describe('share')}."
            text = f"Your work isn't being saved. {autosaver.error}. {hint}"
            self._app.notify(text, severity="error", timeout=WARNING_INTERVAL_S / 2)

    def _handle_signal(self, signum: int, _frame: object = None) -> None:
        """Save the user's work and exit cleanly.

        The event loop can be blocked on a terminal that accepts no output, such as a hung SSH connection. In that case,
        a timer thread saves the work and ends the process without cleanup.
        """
        fallback = threading.Timer(SHUTDOWN_TIMEOUT_S, self._exit_immediately, (signum,))
        fallback.daemon = True
        fallback.start()
        assert self._loop is not None
        self._loop.call_soon_threadsafe(self._exit_cleanly, signum)

    def stop(self) -> None:
        """Save the user's work and restore the previous signal handlers."""
        self._workspace.save_all()
        for signum, handler in self._previous_handlers.items():
            signal.signal(signum, handler)

    def _exit_cleanly(self, signum: int) -> None:
        self._workspace.save_all()
        self._app.exit(return_code=SIGNAL_EXIT_CODE_BASE + signum)

    def _exit_immediately(self, signum: int) -> None:
        try:
            self._workspace.save_all()
        finally:
            os._exit(SIGNAL_EXIT_CODE_BASE + signum)


@contextmanager
def lend_terminal(app: App[Any]) -> Iterator[None]:
    """Return a context manager that suspends the app, so that its block can run another program in the terminal.

    Keys such as Ctrl+C affect only that program. SIGHUP and SIGTERM take effect after the block, because the shell
    would otherwise take the terminal away from the program.

    Raises:
        SuspendNotSupported: The app doesn't run in a terminal.
    """
    postponed: list[int] = []
    # Unlike SIG_IGN, a handler that does nothing isn't inherited by the other program.
    with _handle_signals(KEYBOARD_SIGNALS, lambda _: None), app.suspend():
        with _handle_signals(("SIGHUP", "SIGTERM"), postponed.append):
            yield
        for signum in postponed:  # This precedes resuming the app, which can block on a closed terminal.
            signal.raise_signal(signum)


@contextmanager
def _handle_signals(names: Iterable[str], handle: Callable[[int], None]) -> Iterator[None]:
    """Replace the handlers of the named signals during the block. Signals that the platform lacks are skipped."""
    with ExitStack() as stack:
        for name in signal.Signals.__members__.keys() & names:
            signum = signal.Signals[name]
            previous = signal.signal(signum, lambda received, _: handle(received))
            stack.callback(signal.signal, signum, previous)
        yield


async def run_with_shutdown_guard(app: App[Any], workspace: Workspace) -> ExitResult:
    """Run an app until it exits for any reason, and return its exit code and final messages.

    If the autosave failed, the message contains the session as a share string, so that no work is lost. If the
    progress in a lesson couldn't be saved, a warning says so.
    """
    guard = ShutdownGuard(app, workspace)
    app.call_later(guard.start)
    try:
        await app.run_async()
    finally:
        guard.stop()
    return _describe_exit(app.return_code or 0, workspace)


def _describe_exit(code: int, workspace: Workspace) -> ExitResult:
    autosaver = workspace.autosaver
    if autosaver is None or not autosaver.has_unsaved_changes:
        message = f"{workspace.exit_message}\n"
        if workspace.has_autosaved:
            message += "Your session is saved. To continue it, run `totemviz --resume`."
        return ExitResult(code, message, workspace.progress_error)
    from totemviz.session.storage import serialize, share_strings  # noqa: PLC0415 - too slow for the first frame

    scenario = serialize.serialize_session(autosaver.session)
    try:
        text = share_strings.encode_share_string(scenario)
    except UserError as error:
        return ExitResult(code, "", f"{workspace.progress_error}\n{error}")
    warning = f"Your session couldn't be saved. {autosaver.error}. {share_strings.explain_opening(text)}"
    if private := serialize.describe_private_data(scenario):
        warning += f"\nThe string contains {private}. Share it only with people you trust."
    return ExitResult(code, text, f"{workspace.progress_error}\n{warning}")
