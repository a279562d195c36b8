"""`totemviz settings`: where the settings are, and what is in force."""

from __future__ import annotations

import click

from totemviz.cli.output import say
from totemviz.errors import UserError


@click.command()
@click.option("--init", is_flag=True, help="Write a file with every setting in it, commented out.")
def settings(init: bool) -> None:
    """Show the settings in force, where they are set, and the id of every key."""
    from totemviz.session.paths import get_settings_path, get_state_dir, write_private_file
    from totemviz.tui.settings import Settings, format_settings, load_settings

    path = get_settings_path()
    if init:
        if path.exists():
            raise UserError(f"{path}: exists already; edit it, or move it away")
        write_private_file(path, format_settings(Settings(), "# "))
    current = load_settings()
    say(f"# settings: {path}" + ("" if path.exists() else " (absent; --init writes one)"))
    say(f"# state: {get_state_dir()}")
    for line in (*(f"# ignored: {line}" for line in current.ignored), "", *format_settings(current).splitlines()):
        say(line)
