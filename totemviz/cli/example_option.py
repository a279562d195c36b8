"""The `--example` option, which selects a bundled recording instead of files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from totemviz.cli.output import print_line
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.lessons.recordings import ExampleRecording


def _resolve_example(context: click.Context, _option: click.Parameter, name: str | None) -> ExampleRecording | None:
    """Return the named recording. If the option has no value, list the recordings and exit."""
    if name is None or context.resilient_parsing:
        return None
    from totemviz.lessons.recordings import find_recording, list_recordings

    if name:
        return find_recording(name)
    for recording in list_recordings():
        print_line(f"{recording.name:<20}{recording.title}")
        print_line(f"{'':<20}{recording.look_for}")
    print_line()
    print_line(f"To open a recording, run: totemviz {context.command.name} --example NAME")
    return context.exit()


example_option = click.option(
    "--example",
    is_flag=False,
    flag_value="",
    callback=_resolve_example,
    metavar="[NAME]",
    help="Use a bundled recording of a real cluster. Without a name, list the recordings.",
)


def select_input_files(files: tuple[str, ...], example: ExampleRecording | None) -> tuple[str, ...]:
    """Return the paths that a command should read: those of the `--example` recording if given, and otherwise `files`.

    Raises:
        UserError: Both were given.
    """
    if example is None:
        return files
    if files:
        raise UserError("--example can't be combined with files. Remove --example or the file names.")
    return tuple(example.list_input_paths())
