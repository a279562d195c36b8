"""``totemviz settings``: where the settings are, and what is in force."""

from __future__ import annotations

import click

from totemviz.cli.output import say
from totemviz.errors import UserError


@click.command()
@click.option("--init", is_flag=True, help="Write a file with every setting in it, commented out.")
def settings(init: bool) -> None:
    """Show the settings in force, where they are set, and the id of every key."""
    from totemviz.session.paths import settings_file, state_folder, write_whole
    from totemviz.tui.settings import Settings, as_toml, load_settings

    path = settings_file()
    if init:
        if path.exists():
            raise UserError(f"{path}: exists already; edit it, or move it away")
        write_whole(path, as_toml(Settings(), "# "))
    current = load_settings()
    say(f"# settings: {path}" + ("" if path.exists() else " (absent; --init writes one)"))
    say(f"# state: {state_folder()}")
    for line in (*(f"# ignored: {line}" for line in current.ignored), "", *as_toml(current).splitlines()):
        say(line)
