"""The `python -m tests.replica_export CAPTURE NODE DATABASE` command, which reconstructs a config.db."""

from pathlib import Path
from tempfile import TemporaryDirectory

import click

from tests.commands import run_as_main
from tests.replica_export.replica import export_database
from totemviz.cli.options import authkey_option, force_option
from totemviz.cli.output import print_line
from totemviz.fileio.atomic import check_output_path, write_atomic
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.packets.crypto import Keyring


@click.command()
@click.argument("capture")
@click.argument("node", type=int)
@click.argument("database")
@click.option(
    "--conf", metavar="FILE", help="The corosync.conf /etc/pve began with, if it does not lie beside CAPTURE."
)
@authkey_option
@force_option
def export(capture: str, node: int, database: str, conf: str | None, authkeys: tuple[str, ...], force: bool) -> None:
    """Replay a node's recorded CPG messages through our pmxcfs, and write the resulting database."""
    check_output_path(database, overwrite=force)
    text = Path(conf or Path(capture).parent / "corosync.conf").read_bytes()
    timeline = load_recording([capture], keys=Keyring.load(authkeys) if authkeys else None).timeline
    with TemporaryDirectory() as folder:
        file = Path(folder) / "config.db"
        states = export_database(timeline, node, file, text)
        write_atomic(Path(database), file.read_bytes(), private=True)
    print_line(f"{database}: /etc/pve of node {node}; {states} recorded states agree")


if __name__ == "__main__":
    run_as_main(export)
