"""`totemviz explain`: reports what the logs and captures of a real cluster show."""

import os
import shlex
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click
from msgspec.structs import replace

from totemviz.cli.example_option import example_option, select_input_files
from totemviz.cli.file_dispatch import open_inputs, show_read_progress
from totemviz.cli.lint import print_lint_report
from totemviz.cli.options import add_report_options, authkey_option, conf_option
from totemviz.cli.output import print_report, warn
from totemviz.errors import UserError
from totemviz.fileio.input_streams import STDIN
from totemviz.filetypes.detection import FileType
from totemviz.report.document import Report, ReportItem, ReportSection

if TYPE_CHECKING:
    from totemviz.examples.recordings import ExampleRecording


@click.command()
@click.argument("files", nargs=-1, metavar="[FILE...]")
@example_option
@conf_option
@authkey_option
@add_report_options
def explain(
    files: tuple[str, ...],
    example: ExampleRecording | None,
    conf: str | None,
    authkeys: tuple[str, ...],
    output_format: str | None,
) -> int:
    """Explain what happened in a cluster, based on its logs.

    \b
    For best results, save each node's full log for the same period:
      journalctl --since yesterday -o short-iso-precise > NODE.log

    You can add packet captures, and corosync.conf for the node names. To look up a single log line, pass it in
    quotes instead of a file name. If FILE is missing or is -, standard input is read.

    For the fields of the --json output, see "JSON output" in the manual.
    """  # noqa: D301 - click needs a literal backspace character
    from totemviz.explain.report import build_explain_report

    files = select_input_files(files, example)
    if not files and sys.stdin.isatty():
        from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND

        raise UserError(f"No input was given. Pass a log file, or run: {JOURNALCTL_COMMAND} | totemviz explain")
    inputs = open_inputs(files or (STDIN,), conf, authkeys)
    if inputs.primary_type is FileType.CONF:
        return print_lint_report(inputs, output_format)
    inputs.needs_packets = False
    with show_read_progress(inputs, print_warnings=False):
        report = build_explain_report(inputs)
    is_plain_text = output_format is None
    if is_plain_text and _has_incident(report):
        report = _add_picture_hint(report, _list_replay_arguments(files, example, conf, authkeys))
    print_report(report, output_format)
    if example is not None and is_plain_text:
        note = f"Note: This recording comes from a test cluster. {' '.join(example.limitations)}"
        for line in click.wrap_text(note).splitlines():
            warn(line)
    return 0


def _has_incident(report: Report) -> bool:
    durations_by_problem = report.json_fields["outcome"]["states_s"]
    return bool(durations_by_problem)


def _list_replay_arguments(
    files: Sequence[str],
    example: ExampleRecording | None,
    conf: str | None,
    authkeys: Sequence[str],
) -> list[str]:
    """Return the arguments with which `replay` opens the same input, or [] if it isn't in files that can be named."""
    if example is not None:
        return ["--example", example.name]
    if not files or not all(os.path.isfile(file) or os.path.isdir(file) for file in files):
        return []
    arguments = list(files)
    if conf:
        arguments += ["--conf", conf]
    for key in authkeys:
        arguments += ["--authkey", key]
    return arguments


def _add_picture_hint(report: Report, arguments: Sequence[str]) -> Report:
    """Return the report with a last paragraph that says how to see its input in the Timeline view."""
    if arguments:
        text = f"To see this as a picture, run `totemviz replay {shlex.join(arguments)}`."
    else:
        text = "To see this as a picture, save the input to a file, and run `totemviz replay FILE`."
    untitled_section = ReportSection("", items=(ReportItem(text),))
    return replace(report, sections=(*report.sections, untitled_section))
