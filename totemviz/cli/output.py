"""Printing to standard output and standard error.

This is the only module of the command line that writes to the terminal. It escapes line breaks and control characters
(see `totemviz.sanitize`), so untrusted input can't forge lines or send commands to the terminal.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import click

from totemviz.sanitize import escape_controls

if TYPE_CHECKING:
    from click._termui_impl import ProgressBar

    from totemviz.report.document import Report
    from totemviz.report.renderers import ReportLineType

_BAR_RESOLUTION = 200
"""The maximum number of times that a progress bar is redrawn."""


def print_line(line: str = "") -> None:
    """Print one line to standard output, with control characters and line breaks escaped."""
    sys.stdout.write(escape_controls(line) + "\n")


def print_lines(lines: Iterable[str]) -> None:
    """Print each line with `print_line`."""
    for line in lines:
        print_line(line)


def print_json(value: Any) -> None:
    """Print a value to standard output as one line of JSON."""
    import msgspec

    print_line(msgspec.json.encode(value).decode())


def warn(line: str) -> None:
    """Print one line to standard error, with control characters and line breaks escaped."""
    sys.stdout.flush()
    sys.stderr.write(escape_controls(line) + "\n")


@contextmanager
def show_progress_bar(length: int, label: str) -> Iterator[ProgressBar[int]]:
    """Return a context manager that shows a progress bar on standard error if that is a terminal, and then erases it.

    Args:
        length: The total number of steps, which the caller reports with the bar's `update` method. 0 hides the bar.
        label: The text in front of the bar. It isn't escaped, so it must not contain untrusted text.
    """
    stream = sys.__stderr__  # The bar moves the cursor, so it needs the unfiltered stream.
    can_draw = stream is not None and stream.isatty() and not is_dumb_terminal()
    hidden = length == 0 or not can_draw
    steps_per_redraw = length // _BAR_RESOLUTION + 1
    with click.progressbar(
        length=length, label=label, file=stream, hidden=hidden, update_min_steps=steps_per_redraw
    ) as bar:
        yield bar
    if stream is not None and not hidden:
        stream.write("\x1b[A\x1b[K")  # Move up, and erase the line.
        stream.flush()


@contextmanager
def show_fraction_bar(label: str) -> Iterator[Callable[[float], None]]:
    """Return a context manager that shows a progress bar and provides a callback to set the progress (0 to 1)."""
    with show_progress_bar(_BAR_RESOLUTION, label) as bar:
        yield track_fraction(bar, _BAR_RESOLUTION)


def track_fraction(bar: ProgressBar[int], length: int) -> Callable[[float], None]:
    """Return a function that takes the completed fraction of a task, which stands for `length` steps of the bar."""
    shown_steps = 0

    def show(fraction: float) -> None:
        nonlocal shown_steps
        steps = max(0, round(fraction * length) - shown_steps)
        shown_steps += steps
        bar.update(steps)

    return show


def is_terminal() -> bool:
    """Return whether standard output is a terminal."""
    return sys.stdout.isatty()


def is_dumb_terminal() -> bool:
    """Return whether `TERM` says that the terminal doesn't support escape sequences."""
    return os.environ.get("TERM", "").lower() in ("dumb", "unknown")


def discard_stdout() -> None:
    """Redirect standard output to the null device, so that flushing a broken pipe at exit doesn't fail."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def print_report(report: Report, output_format: str | None) -> None:
    """Print a report.

    Args:
        report: The report to print.
        output_format: "json", "markdown", or None for text. On a terminal, text is colored, and if the report is
            taller than the window, its headline and first item are repeated at the end.
    """
    from totemviz.report.renderers import (
        DEFAULT_WIDTH,
        ReportLineType,
        render_json,
        render_lines_with_roles,
        render_markdown,
        render_text,
    )

    if output_format == "json":
        print_json(render_json(report))
    elif output_format == "markdown":
        print_lines(render_markdown(report))
    elif not is_terminal() or is_dumb_terminal():
        print_lines(render_text(report))
    else:
        columns, rows = shutil.get_terminal_size()
        width = min(DEFAULT_WIDTH, columns)
        lines = list(render_lines_with_roles(report, width))
        if len(lines) >= rows:
            blank_line = (ReportLineType.TITLE, "")
            lines += [blank_line, (ReportLineType.TITLE, "Summary")]
            lines += render_lines_with_roles(_keep_first_item(report), width)
        _print_colored(lines, report.host_names)


def _keep_first_item(report: Report) -> Report:
    """Return a copy of the report that keeps only the first item of the first section."""
    from msgspec.structs import replace

    sections = list(replace(report, warnings=()).iter_sections())
    shortened = tuple(replace(section, items=section.items[:1], table=()) for section in sections[:1])
    return replace(report, sections=shortened)


def _print_colored(lines: Iterable[tuple[ReportLineType, str]], host_names: Iterable[str]) -> None:
    """Print report lines with bold host names and commands. Log lines are cut to the terminal width."""
    from rich.console import Console
    from rich.text import Text

    from totemviz.report.renderers import ReportLineType

    # The terminal's background is unknown, and no ANSI color is readable on every background.
    line_styles = {
        ReportLineType.HEADLINE: "bold",
        ReportLineType.TITLE: "bold underline",
        ReportLineType.EVIDENCE: "dim",
    }
    # The sanitizer's wrapper around standard output would escape the color codes, so bypass it.
    console = Console(file=getattr(sys.stdout, "unfiltered", sys.stdout), highlight=False)
    host_patterns = [rf"(?<![\w.-]){re.escape(name)}(?![\w-])" for name in host_names]
    command_pattern = "`[^`]+`"
    bold_pattern = "|".join([*host_patterns, command_pattern])
    for line_type, line in lines:
        text = Text(escape_controls(line), line_styles.get(line_type, ""))
        if line_type is ReportLineType.EVIDENCE:
            text.truncate(console.width, overflow="ellipsis")
        else:
            text.highlight_regex(bold_pattern, "bold")
        console.print(text, soft_wrap=True)
