"""The root of the command line: `totemviz` without a command, and its own options."""

from typing import Any

import click

from totemviz.cli.file_dispatch import FileDispatchGroup
from totemviz.cli.options import make_print_and_exit_option
from totemviz.cli.output import print_line
from totemviz.errors import UserError


def _print_version() -> None:
    from totemviz.version import format_simulated_release, format_version

    print_line(f"totemviz {format_version()}")
    print_line(f"Simulates {format_simulated_release()}")


@click.group(
    cls=FileDispatchGroup, invoke_without_command=True, context_settings={"help_option_names": ["-h", "--help"]}
)
@make_print_and_exit_option("--version", _print_version, "Show the version and exit.")
@click.option("--resume", is_flag=True, help="Continue an automatically saved session.")
@click.pass_context
def cli(context: click.Context, resume: bool) -> Any:
    """Step through a simulated Proxmox VE cluster, or analyze a real one.

    Without a command, totemviz opens its start screen, where you can choose a lesson or the sandbox.

    If you pass files instead of a command, totemviz selects a command based on their content. It accepts logs, forum
    posts, a corosync.conf, packet captures, scenarios, and saved runs, as well as directories and archives of them.

    \b
    To enable tab completion in Bash, run:
      eval "$(_TOTEMVIZ_COMPLETE=bash_source totemviz)"
    """  # noqa: D301 - click needs a literal backspace character
    if context.invoked_subcommand is None:
        from totemviz.cli.run import resume_session, show_start_screen

        return resume_session() if resume else show_start_screen()
    if resume:
        raise UserError(f"--resume can't be combined with a command. Remove --resume or {context.invoked_subcommand}.")
    return None
