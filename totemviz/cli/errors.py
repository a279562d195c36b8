"""Exit codes, and the conversion of exceptions to one-line error messages."""

import errno
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn

import click

from totemviz.cli.output import discard_stdout, warn
from totemviz.errors import UserError

EXIT_CHECK_FAILED = 1
EXIT_BAD_INPUT = 2
EXIT_INTERRUPTED = 130

ERRNO_HINTS = {
    errno.ENOENT: "Check the path.",
    errno.ENOTDIR: "Check the path.",
    errno.EISDIR: "Specify a file instead.",
    errno.EACCES: "Check the permissions, or use a different path.",
    errno.EROFS: "Use a path on a writable file system.",
    errno.EFBIG: "Check that this is the right file.",
    errno.ENOSPC: "Free up some space, or use a different path.",
}
"""The suggested fix for each file system error."""


def format_os_error(error: OSError) -> str:
    """Return a one-line message with the file name, the problem, and the suggested fix if there is one."""
    filename = error.filename if error.filename is not None else "file"
    hint = "" if error.errno is None else ERRNO_HINTS.get(error.errno, "")
    return f"{filename}: {error.strerror or error}. {hint}".rstrip()


@contextmanager
def exit_on_error() -> Iterator[None]:
    """Return a context manager that reports invalid input in one line on standard error, and exits with code 2.

    Invalid input means a `UserError`, an `OSError`, or a usage error from click. `click.Abort` (Ctrl+C) exits silently
    with code 130, and a closed pipe exits silently with code 0. All other exceptions are bugs, so they propagate.
    """
    try:
        yield
    except UserError as error:
        _exit_with_error(str(error))
    except click.UsageError as error:
        command = error.ctx.command_path if error.ctx is not None else "totemviz"
        _exit_with_error(_format_usage_error(error, command), command)
    except click.Abort:
        sys.exit(EXIT_INTERRUPTED)
    except BrokenPipeError:
        discard_stdout()
        sys.exit(0)
    except OSError as error:
        _exit_with_error(format_os_error(error))


def _format_usage_error(error: click.UsageError, command: str) -> str:
    message = error.format_message()
    if not message.endswith((".", "?", "?)")):
        message += "."
    return f"{message} For help, run: {command} --help"


def _exit_with_error(message: str, command: str = "totemviz") -> NoReturn:
    warn(f"{command}: {message}")
    sys.exit(EXIT_BAD_INPUT)
