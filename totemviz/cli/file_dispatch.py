"""Opens the input files of a command, and selects the command when the user passes only files."""

import os
import stat
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

import click

from totemviz.cli.output import show_progress_bar, track_fraction, warn
from totemviz.errors import UserError
from totemviz.fileio.input_streams import STDIN, InputSource, is_literal_text_argument
from totemviz.filetypes.detection import FileType

if TYPE_CHECKING:
    from totemviz.recording.inputs import Inputs

COMMAND_MODULES = {
    "run": "run",
    "checkup": "checkup",
    "stall": "dial",
    "dial": "dial",
    "lesson": "lesson",
    "build": "build",
    "assignment": "assignment",
    "replay": "replay",
    "explain": "explain",
    "lint": "lint",
    "export": "export",
    "settings": "settings",
}
"""The module of this package that defines each command, in the order of `--help`."""


def open_inputs(names: Iterable[str], conf: str | None = None, authkeys: Iterable[str] = ()) -> Inputs:
    """Open and classify the input files of the running click command, which closes them when it ends.

    Args:
        names: Paths of files, directories, or archives, `-` for standard input, or literal text.
        conf: The path of an additional corosync.conf (`--conf`), or None.
        authkeys: The paths of the keys that decrypt packet captures (`--authkey`).

    Raises:
        UserError: An input has an unsupported type.
        OSError: An input can't be read.
    """
    from totemviz.recording.input_files import InputOpener

    root = click.get_current_context().find_root()
    if root.obj is None:  # Reuse the opener that selected the command, because a pipe can be read only once.
        root.obj = root.with_resource(InputOpener())
    inputs: Inputs = root.obj.open_inputs(names, conf)
    inputs.sources[FileType.KEY] += map(InputSource, authkeys)
    return inputs


@contextmanager
def show_read_progress(inputs: Inputs, *, print_warnings: bool = True) -> Iterator[None]:
    """Return a context manager that shows a progress bar while its block reads the logs and captures in `inputs`.

    With `print_warnings`, any warnings about the inputs are then printed to standard error.
    """
    logs = inputs.sources[FileType.LOG]
    capture_bytes = sum(source.size for source in inputs.sources[FileType.CAPTURE])
    log_bytes = sum(source.size for source in logs)
    with show_progress_bar(capture_bytes + log_bytes, "Reading") as bar:
        inputs.on_capture_progress = track_fraction(bar, capture_bytes)
        for source in logs:
            source.progress = bar.update
        yield
    if print_warnings:
        for warning in inputs.warnings:
            warn(f"Warning: {warning}")


def is_stdin_redirected() -> bool:
    """Return whether standard input is a pipe or a regular file."""
    try:
        mode = os.fstat(sys.stdin.fileno()).st_mode
    except OSError:  # In the browser, standard input has no file descriptor.
        return False
    return stat.S_ISFIFO(mode) or stat.S_ISREG(mode)


def _is_option(argument: str) -> bool:
    return argument.startswith("-") and argument != STDIN


def _is_input(argument: str) -> bool:
    return argument == STDIN or os.path.exists(argument) or is_literal_text_argument(argument)


class FileDispatchGroup(click.Group):
    """A command group that also accepts input files instead of a command name.

    `totemviz FILE...` runs the command that reads that type of file, and `journalctl | totemviz` runs `explain`.
    A command of `COMMAND_MODULES` is imported on first use, so that it doesn't slow down the start of the others.
    """

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMAND_MODULES)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command with this name, or None.

        An unknown name imports all commands, because click suggests a similar name only from those that were added.
        """
        for name in [cmd_name] if cmd_name in COMMAND_MODULES else COMMAND_MODULES:
            if name not in self.commands:
                self.add_command(getattr(import_module(f"totemviz.cli.{COMMAND_MODULES[name]}"), name))
        return super().get_command(ctx, cmd_name)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, allowing the options of a command to precede the command name or the first file.

        Return the remaining arguments, as click does. If standard input is redirected and there is no command,
        `explain` runs.
        """
        group_options = {name for parameter in self.get_params(ctx) for name in parameter.opts}
        starts_with_command_option = bool(args) and _is_option(args[0]) and args[0] not in group_options
        if not args or starts_with_command_option:
            args = _put_command_first(args)
        return super().parse_args(ctx, args)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Return the command that the first argument names, or the command that reads the given files.

        Returns:
            The name of the command, the command, and its arguments, as click expects.

        Raises:
            UserError: The first argument is a missing file, or the files have an unsupported type.
        """
        is_command = args[0] in COMMAND_MODULES or args[0] in self.commands
        if not is_command and (name := _select_command(args)) is not None:
            return name, self.get_command(ctx, name), args
        return super().resolve_command(ctx, args)


def _put_command_first(args: list[str]) -> list[str]:
    """Move the command or the first file to the front. If there is neither, use `explain` if stdin is redirected."""
    for index, argument in enumerate(args):
        if not _is_option(argument):
            return [argument, *args[:index], *args[index + 1 :]]
    return ["explain", *args] if is_stdin_redirected() else args


def _select_command(args: list[str]) -> str | None:
    """Return the name of the command for the inputs in `args`, or None if `args` doesn't start with an input.

    Raises:
        UserError: The first argument looks like the path of a missing file.
    """
    from totemviz.session.storage.share_strings import is_share_string

    first = args[0]
    if is_share_string(first):
        return "run"
    if _is_input(first):
        return open_inputs(filter(_is_input, args)).command
    looks_like_path = bool(Path(first).suffix) or "/" in first
    if looks_like_path:
        raise UserError(f"{first}: No such file or command. For help, run: totemviz --help")
    return None
