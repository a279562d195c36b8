"""Command-line options that several commands share."""

from collections.abc import Callable, Collection, Sequence
from typing import Any

import click
from click.core import ParameterSource

from totemviz.errors import UserError

conf_option = click.option("--conf", metavar="FILE", help="Read the node names and timeouts from this corosync.conf.")
authkey_option = click.option(
    "--authkey",
    "authkeys",
    multiple=True,
    metavar="FILE",
    help="Decrypt packet captures with this copy of /etc/corosync/authkey. The key is never saved. Can be repeated.",
)
from_option = click.option(
    "--from",
    "start",
    metavar="WHEN",
    help="Show events starting at this time (such as 4.69s or 00:51:38), or when this condition becomes true.",
)
until_option = click.option(
    "--until",
    metavar="WHEN",
    help='Stop at a time (such as 4.7s) or when a condition is true (such as "node(2).state == GATHER"). '
    "If a simulation never gets there, the exit code is 1.",
)
force_option = click.option("--force", is_flag=True, help="Overwrite existing files.")


def add_options[CommandT: Callable[..., Any]](
    command: CommandT, options: Sequence[Callable[[CommandT], CommandT]]
) -> CommandT:
    """Decorate a click command with several options, which `--help` lists in the given order."""
    for option in reversed(options):
        command = option(command)
    return command


def add_report_options[CommandT: Callable[..., Any]](command: CommandT) -> CommandT:
    """Decorate a click command with the options `--markdown` and `--json`.

    The command receives the parameter `output_format` ("markdown", "json", or None).
    """
    markdown_option = click.option(
        "--markdown", "output_format", flag_value="markdown", help="Print the report as Markdown for a forum post."
    )
    json_option = click.option("--json", "output_format", flag_value="json", help="Print the report as a JSON object.")
    return add_options(command, [markdown_option, json_option])


def make_print_and_exit_option[CommandT: Callable[..., Any]](
    name: str, print_text: Callable[[], None], help_text: str
) -> Callable[[CommandT], CommandT]:
    """Return a click decorator for a flag that prints something and exits before other options are checked.

    Args:
        name: The name of the flag, such as `--version`.
        print_text: Prints the output.
        help_text: The description of the flag in `--help`.
    """

    def callback(context: click.Context, _option: click.Parameter, is_set: bool) -> None:
        if is_set:
            print_text()
            context.exit()

    return click.option(name, is_flag=True, is_eager=True, expose_value=False, callback=callback, help=help_text)


def parse_duration_option(_context: click.Context, _option: click.Parameter, text: str | None) -> int | None:
    """Convert an option value such as `30s` to nanoseconds, or return None if it is absent. This is a click callback.

    Raises:
        click.BadParameter: The value isn't a duration, or is longer than a run can be.
    """
    if text is None:
        return None
    from totemviz.api.arguments import parse_duration

    try:
        return parse_duration(text)
    except UserError as error:
        raise click.BadParameter(str(error)) from None


duration_option = click.option(
    "--for",
    "duration_ns",
    callback=parse_duration_option,
    metavar="DURATION",
    help="Set the simulated duration, such as 30s. By default, a run lasts until the cluster has settled.",
)


def list_given_options(names: Collection[str]) -> list[str]:
    """Return the options, such as `--for`, that the user passed for these parameters of the running command."""
    context = click.get_current_context()
    given = [name for name in names if context.get_parameter_source(name) is ParameterSource.COMMANDLINE]
    options = [option for option in context.command.params if option.name in given]
    return ["/".join(option.opts + option.secondary_opts) for option in options]  # For example, `--ha/--no-ha`


def reject_options(names: Collection[str], problem: str) -> None:
    """Raise `UserError` if the user passed one of these parameters. The message is the option followed by `problem`."""
    if given := list_given_options(names):
        raise UserError(f"{given[0]} {problem}")
