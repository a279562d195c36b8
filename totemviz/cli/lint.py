"""`totemviz lint`: a corosync.conf explained to its admin."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from totemviz.cli.dispatch import files_of
from totemviz.cli.output import BAD_INPUT, report_options, say_report
from totemviz.fileio.filetypes import FileType

if TYPE_CHECKING:
    from totemviz.diagnosis.report import Report


@click.command()
@click.argument("file", metavar="FILE")
@report_options
def lint(file: str, form: str | None, anonymous: bool) -> None:
    """Explain a corosync.conf: does it start, who may fail, how long it takes, and what to mend.

    Its cluster is started in a simulation and its nodes are cut off, one after the other.
    """
    from totemviz.fileio.streams import InputSource
    from totemviz.session.inputs import build_conf_report

    files = files_of([file])
    confs = files.sources[FileType.CONF] or [InputSource(file)]
    say_conf(
        files.build_report() if files.primary_type is FileType.CONF else build_conf_report(confs[0]), form, anonymous
    )


def say_conf(found: Report, form: str | None, anonymous: bool) -> None:
    """Print what is to be said of it, and end with an exit code that tells whether corosync takes it."""
    say_report(found, form, anonymous)
    raise SystemExit(BAD_INPUT if any(one["kind"] == "refused" for one in found.json_fields["findings"]) else 0)
