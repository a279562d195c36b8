"""`totemviz settings`: shows the current settings and where they are stored."""

import click

from totemviz.cli.output import print_line, print_lines
from totemviz.errors import UserError


@click.command()
@click.option("--init", is_flag=True, help="Create a settings file that lists every setting as a comment.")
def settings(init: bool) -> None:
    """Show the current settings and key bindings."""
    from totemviz.fileio.storage_paths import get_settings_path, get_state_dir, write_private_file
    from totemviz.tui.settings import Settings, format_settings, load_settings

    path = get_settings_path()
    if init:
        if path.exists():
            raise UserError(f"{path} already exists. Edit that file, or delete it first.")
        commented_defaults = format_settings(Settings(), "# ")
        write_private_file(path, commented_defaults)
    loaded = load_settings()
    advice = "" if path.exists() else " (to create it, add --init)"
    print_line(f"# Settings file: {path}{advice}")
    print_line(f"# Saved sessions and progress: {get_state_dir()}")
    for problem in loaded.ignored:
        print_line(f"# Ignored: {problem}")
    print_line()
    print_lines(format_settings(loaded).splitlines())
