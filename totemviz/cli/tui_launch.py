"""Checks that the terminal UI can run, and prints its messages after it exits."""

import os
import sys
from collections.abc import Awaitable
from contextlib import suppress
from typing import TYPE_CHECKING

from totemviz.cli.output import is_dumb_terminal, is_terminal, print_lines, warn
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.tui.shutdown import ExitResult

_STDIN_FD = 0


def require_terminal(*, reopen_stdin: bool = False, alternative: str = "totemviz run --headless") -> None:
    """Check that the terminal UI can run.

    Args:
        reopen_stdin: Connect standard input to the terminal first. Use this if a recording is piped in, so that the
            UI can read the keyboard.
        alternative: The command to suggest if it can't.

    Raises:
        UserError: Standard input or output isn't a terminal, or the terminal can't move the cursor.
    """
    if reopen_stdin and is_terminal():
        device = "CONIN$" if sys.platform == "win32" else "/dev/tty"
        with suppress(OSError):
            terminal_fd = os.open(device, os.O_RDWR)
            os.dup2(terminal_fd, _STDIN_FD)
            os.close(terminal_fd)
    if not (sys.stdin.isatty() and is_terminal()):
        raise UserError(f"The interactive interface needs a terminal. In a script, use: {alternative}")
    if is_dumb_terminal():
        raise UserError(
            f"This terminal (TERM={os.environ['TERM']}) can't display the interactive interface. "
            f"Use a different terminal, or run: {alternative}"
        )


async def wait_for_tui(tui: Awaitable[ExitResult]) -> int:
    """Wait until the user quits the terminal UI, print its final messages, and return its exit code.

    `tui` is the coroutine that runs the UI, such as the result of `run_app` or `run_activity`.
    """
    result = await tui
    with suppress(OSError):  # The terminal might have been closed.
        for line in _list_nonempty_lines(result.warning):
            warn(line)
        print_lines(_list_nonempty_lines(result.message))
    return result.code


def _list_nonempty_lines(text: str) -> list[str]:
    return [line for line in text.split("\n") if line]
