"""The `--example` option, which selects a bundled recording instead of files."""

from typing import TYPE_CHECKING

import click

from totemviz.cli.output import print_line
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.examples.recordings import ExampleRecording

_NAME_WIDTH = 20


def _resolve_example(context: click.Context, _option: click.Parameter, name: str | None) -> ExampleRecording | None:
    """Return the named recording. If the option has no value, list the recordings and exit."""
    is_tab_completion = context.resilient_parsing
    if name is None or is_tab_completion:
        return None
    from totemviz.examples.recordings import find_recording, list_recordings

    if name:
        return find_recording(name)
    for recording in list_recordings():
        print_line(recording.name.ljust(_NAME_WIDTH) + recording.title)
        print_line(" " * _NAME_WIDTH + recording.look_for)
    print_line()
    print_line(f"To open a recording, run: totemviz {context.command.name} --example NAME")
    return context.exit()


example_option = click.option(
    "--example",
    is_flag=False,
    flag_value="",  # The value if no name follows the option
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
