"""`totemviz lint`: checks a corosync.conf."""

from typing import TYPE_CHECKING

import click

from totemviz.cli.errors import EXIT_BAD_INPUT
from totemviz.cli.file_dispatch import open_inputs
from totemviz.cli.options import add_report_options
from totemviz.cli.output import print_report

if TYPE_CHECKING:
    from totemviz.recording.inputs import Inputs


@click.command()
@click.argument("file", metavar="FILE")
@add_report_options
def lint(file: str, output_format: str | None) -> int:
    """Check a corosync.conf for errors and risky settings.

    The report shows whether corosync accepts the file, which node failures the cluster tolerates, the effective
    timeouts, and what to change. To test fault tolerance, totemviz simulates the cluster and isolates its nodes.

    If corosync would reject the file, or if the file is damaged, the exit code is 2.
    """
    return print_lint_report(open_inputs([], conf=file), output_format)


def print_lint_report(inputs: Inputs, output_format: str | None) -> int:
    """Print the report on a corosync.conf, and return the exit code of `totemviz lint`.

    Args:
        inputs: The inputs that include the file.
        output_format: "json", "markdown", or None for text.

    Returns:
        The exit code: 2 if corosync would reject the file or if the file is damaged, and otherwise 0.
    """
    from totemviz.lint.report import lint_inputs

    report = lint_inputs(inputs)
    print_report(report, output_format)
    is_damaged = bool(report.warnings)
    return EXIT_BAD_INPUT if report.has_errors or is_damaged else 0
