"""Files, folders, archives and pipes in a command line: whatever they are, the command that reads them."""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from totemviz.cli.output import progress, warn
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType
from totemviz.fileio.streams import is_inline_text

if TYPE_CHECKING:
    from totemviz.session.inputs import Inputs


REMOVED_COMMANDS = {
    "conf": "The conf command was renamed. Run: totemviz lint FILE",
    "config": "The config command was renamed. Run: totemviz settings",
    "night": "The night command was replaced by challenges. To list them, run: totemviz lesson",
    "page": "The page command has moved. Run: python -m totemviz.web DIR",
    "ask": "The ask command was removed. To look up a log line or an error message, run: totemviz explain 'TEXT'",
}
"""The error message for each command that no longer exists."""

_NOT_READ = ("--out", "--pcap")
"""Behind these stands what is to be written."""


def files_of(names: Iterable[str], conf: str | None = None, authkeys: Iterable[str] = ()) -> Inputs:
    """The files of one cluster; `conf` and `authkeys` are what the user says. Raises UserError, OSError."""
    from totemviz.fileio.streams import InputSource
    from totemviz.session.inputs import InputOpener

    root = click.get_current_context().find_root()
    if root.obj is None:  # else they were looked into to find the command, and a pipe can be read once
        root.obj = root.with_resource(InputOpener())
    files: Inputs = root.obj.open_inputs(names)
    files.sources[FileType.CONF] += [InputSource(conf)] if conf is not None else []
    files.sources[FileType.KEY] += map(InputSource, authkeys)
    return files


@contextmanager
def reading(files: Inputs) -> Iterator[None]:
    """Progress for a person while files are read; then what is missing from them."""
    sources = files.sources[FileType.CAPTURE] + files.sources[FileType.LOG]
    with progress(sum(source.size for source in sources), "reading") as bar:
        for source in sources:
            source.progress = bar.update
        yield
    for warning in files.warnings:
        warn(warning)


def has_input() -> bool:
    """Is standard input a pipe or a file, which somebody filled?"""
    try:
        mode = os.fstat(sys.stdin.fileno()).st_mode
    except OSError:  # a page has none
        return False
    return stat.S_ISFIFO(mode) or stat.S_ISREG(mode)


class FileGroup(click.Group):
    """The commands, and files in their place: `totemviz FILE...` does what suits them, in any order.

    So does a pipe without any word: `journalctl | totemviz`.
    """

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order in which they were added."""
        return list(self.commands)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Options of a command may stand before it, or before the file in its place."""
        own = {name for one in self.get_params(ctx) for name in one.opts}
        if not args or (args[0].startswith("-") and args[0] not in own | {"-"}):
            place = next((place for place, one in enumerate(args) if one == "-" or not one.startswith("-")), None)
            if place is not None:
                args = [args[place], *args[:place], *args[place + 1 :]]
            elif has_input():
                args = ["explain", *args]
        return super().parse_args(ctx, args)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """A command by its name, or by the files that stand in its place."""
        from totemviz.session.serialize import is_share_string

        first, name = args[0], ""
        if self.get_command(ctx, first) is not None:
            pass
        elif is_share_string(first):
            name = "run"
        elif first == "-" or os.path.exists(first) or is_inline_text(first):
            given = (arg for before, arg in zip(("", *args), args, strict=False) if before not in _NOT_READ)
            name = files_of(arg for arg in given if arg == "-" or os.path.exists(arg) or is_inline_text(arg)).command
        elif first in REMOVED_COMMANDS:
            raise UserError(REMOVED_COMMANDS[first])
        elif Path(first).suffix or "/" in first:
            raise UserError(f"{first}: no such file, and no command; see totemviz --help")
        return (name, self.get_command(ctx, name), args) if name else super().resolve_command(ctx, args)
