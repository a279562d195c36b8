"""`totemviz explain`: diagnoses an incident from the logs of a real cluster."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING

import click

from totemviz.cli.dispatch import open_inputs, show_read_progress
from totemviz.cli.errors import format_os_error
from totemviz.cli.examples import example_option, select_input_files
from totemviz.cli.lint import print_lint_report
from totemviz.cli.options import authkey_option, conf_option, report_options
from totemviz.cli.output import print_line, print_report
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType
from totemviz.replay.logs import JOURNALCTL_COMMAND

if TYPE_CHECKING:
    from totemviz.lessons.recordings import ExampleRecording

CHECK_STATUS_NAMES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""The statuses of a Nagios-style monitoring plugin, indexed by exit code."""
EXIT_UNKNOWN = 3


@click.command()
@click.argument("files", nargs=-1, metavar="[FILE...]")
@example_option
@conf_option
@authkey_option
@click.option(
    "--check",
    is_flag=True,
    help="Act as a monitoring plugin. Print one line, and exit with 0 (OK), 1 (warning), 2 (critical), or 3 (unknown).",
)
@report_options
def explain(
    files: tuple[str, ...],
    example: ExampleRecording | None,
    conf: str | None,
    authkeys: tuple[str, ...],
    check: bool,
    output_format: str | None,
    anonymous: bool,
) -> int:
    """Explain what happened in a cluster, based on its logs.

    \b
    For the best result, save the full log of each node for the same period:
      journalctl --since yesterday -o short-iso-precise > NODE.log

    You can also pass the output of pvecm status, ha-manager status, or corosync-cfgtool -s, a corosync.conf, or a forum
    post that contains any of these. To look up a single log line, pass it in quotes instead of a file name. If FILE is
    missing or is -, standard input is read.

    \b
    The --json output has these fields:
      verdict     quiet, worth_a_look, something_broke, or cannot_tell
      headline    The verdict as a sentence.
      findings    The findings in chronological order. Each one has the fields
                  kind, nodes, at (an ISO 8601 time), and text. If the log has
                  no year, the year is taken from the date of the file.
      guests, not_shown, advice, notes
                  Lists of sentences.
      recipes     The names of the recommended runbooks.
      node_names  The host name for each node ID.
      lines       The number of read, known, and unknown lines in each file.
    """  # noqa: D301 - click needs a literal backspace character
    from totemviz.diagnosis.anonymize import Anonymizer

    files = select_input_files(files, example)
    if not files and sys.stdin.isatty():
        raise UserError(f"No input was given. Pass a log file, or run: {JOURNALCTL_COMMAND} | totemviz explain")
    with _report_errors_as_unknown() if check else nullcontext():
        inputs = open_inputs(files or ("-",), conf, authkeys)
        if inputs.primary_type is FileType.CONF:
            return print_lint_report(inputs.build_report(), output_format, anonymous=anonymous)
        with show_read_progress(inputs):
            report = inputs.build_report()
            exit_code = int(inputs.diagnosis.health) if check else 0
    if check and output_format != "json":
        headline = report.headline.replace("|", "/")  # In plugin output, "|" starts the performance data.
        status_line = f"{CHECK_STATUS_NAMES[exit_code]}: {headline}"
        print_line(Anonymizer(report.pseudonyms)(status_line) if anonymous else status_line)
    else:
        print_report(report, output_format, anonymous=anonymous)
    return exit_code


@contextmanager
def _report_errors_as_unknown() -> Iterator[None]:
    """Turn invalid input into the monitoring status UNKNOWN, because the usual exit code 2 would mean CRITICAL."""
    try:
        yield
    except (UserError, OSError) as error:
        print_line(
            f"{CHECK_STATUS_NAMES[EXIT_UNKNOWN]}: {format_os_error(error) if isinstance(error, OSError) else error}"
        )
        raise SystemExit(EXIT_UNKNOWN) from None
