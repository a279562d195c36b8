"""What all commands share: errors of one line, exit codes, and what is printed: no other module writes to the terminal.

A line is a line: breaks and control characters of what came from outside are shown in it (`totemviz.sanitize`).
"""

from __future__ import annotations

import errno
import os
import re
import shutil
import sys
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from totemviz.errors import UserError
from totemviz.sanitize import escape_controls

if TYPE_CHECKING:
    from click._termui_impl import ProgressBar

    from totemviz.diagnosis.report import Report
    from totemviz.trace.timeline import Timeline
    from totemviz.tui.terminal.shutdown import ExitResult


VIOLATED = 1
BAD_INPUT = 2
INTERRUPTED = 130

MENDS = {
    errno.ENOENT: "; check the path",
    errno.ENOTDIR: "; check the path",
    errno.EISDIR: "; name a file in it",
    errno.EACCES: "; you may not use it: change its permissions, or name another",
    errno.EROFS: "; name a file somewhere else",
    errno.EFBIG: " for what it is read as; name another",
    errno.ENOSPC: "; make room there, or name a file somewhere else",
}
"""What to do about what the system says of a file."""


def new_file(name: str | None, force: bool) -> None:
    """Look before long work whether a file may be written: one that is there stays, unless `force` is given.

    Raises UserError, OSError.
    """
    if name is None or (os.path.exists(name) and not os.path.isfile(name) and not os.path.isdir(name)):
        return  # a pipe or a device is written to, and nothing of it is lost
    path = Path(os.path.realpath(name))
    if path.is_dir() or not path.parent.is_dir():
        problem = errno.EISDIR if path.is_dir() else errno.ENOENT
        raise OSError(problem, os.strerror(problem), name)
    may_write_into(path.parent, name)
    if not force and path.is_file() and path.stat().st_size:
        raise UserError(f"{name}: is there already; name another file, or add --force to write over it")


def may_write_into(folder: Path, name: str) -> None:
    """Look whether files can be made in a folder, or it itself. Raises OSError, about the file `name`."""
    there = next(path for path in (folder, *folder.absolute().parents) if path.exists())
    if not there.is_dir() or not os.access(there, os.W_OK):
        problem = errno.EACCES if there.is_dir() else errno.ENOTDIR
        raise OSError(problem, os.strerror(problem), name)


force_option = click.option("--force", is_flag=True, help="Write over files that are there already.")


def need_terminal(pipe: bool = False) -> None:
    """Raises UserError where no screen can be drawn: in a pipe, in a script.

    `pipe`: standard input brings a recording; from now on it is the terminal again, for the keys.
    """
    if pipe and is_terminal():
        with suppress(OSError):
            terminal = os.open("/dev/tty", os.O_RDWR)
            os.dup2(terminal, 0)
            os.close(terminal)
    if not (sys.stdin.isatty() and is_terminal()):
        raise UserError("the cockpit needs a terminal to draw on; in a script use totemviz run --headless")
    if is_dumb():
        raise UserError(f"TERM={os.environ['TERM']}: nothing can be drawn there; use another terminal, or --headless")


async def on_screen(cockpit: Awaitable[ExitResult]) -> int:
    """Wait until the user leaves, and say where the work is that was done on the screen. Returns the exit code.

    A command returns this unawaited: `main` runs it, and a page, whose loop runs already, awaits it.
    """
    ending = await cockpit
    with suppress(OSError):  # the terminal may be gone
        for line in filter(None, ending.warning.split("\n")):
            warn(line)
        for line in filter(None, ending.message.split("\n")):
            say(line)
    return ending.code


def duration(_context: click.Context, _option: click.Parameter, text: str | None) -> int | None:
    """A virtual time as in a scenario, in nanoseconds."""
    from totemviz.units import Duration

    try:
        return None if text is None else Duration.parse(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


conf_option = click.option(
    "--conf", metavar="FILE", help="The cluster's corosync.conf: names of the nodes, their timeouts."
)
authkey_option = click.option(
    "--authkey",
    "authkeys",
    multiple=True,
    metavar="FILE",
    help="A copy of the cluster's /etc/corosync/authkey, to read encrypted captures; never saved (repeatable).",
)
pcap_option = click.option(
    "--pcap",
    metavar="FILE",
    help="Write the traffic as a capture file, every message in the clear, for Wireshark or replay.",
)
diagram_option = click.option("--diagram", metavar="FILE", help="Draw what happened as an SVG, for a paper or a slide.")
from_option = click.option(
    "--from", "begin", metavar="WHEN", help="Only from then on: 4.69s, 00:51:38, or where a condition becomes true."
)


def write_diagram(timeline: Timeline, file: str, begin: str | None, until: str | None) -> None:
    """What `--diagram` asks for. Raises UserError, OSError."""
    from totemviz.fileio.atomic import write_atomic
    from totemviz.tui.svg_export import SpaceTimeFigure

    write_atomic(Path(file), [SpaceTimeFigure(timeline, begin or "", until or "").render_svg().encode()])


def refusal(error: OSError) -> UserError:
    """What the system says of a file, as a line with a mend."""
    name = error.filename if error.filename is not None else "file"
    return UserError(f"{name}: {error.strerror or error}{MENDS.get(error.errno or 0, '')}")


def say(line: str = "") -> None:
    """One line of what was asked for."""
    sys.stdout.write(escape_controls(line) + "\n")


def say_json(value: Any) -> None:
    """One JSON object on one line."""
    import msgspec

    say(msgspec.json.encode(value).decode())


def warn(line: str) -> None:
    """One line beside what was asked for."""
    sys.stdout.flush()
    sys.stderr.write(escape_controls(line) + "\n")


@contextmanager
def progress(length: int, label: str) -> Iterator[ProgressBar[int]]:
    """A bar on standard error for a person who waits, gone at its end; nothing in a script. `label` is ours."""
    terminal = sys.__stderr__  # the bar moves the cursor itself
    hidden = not length or terminal is None or not terminal.isatty() or is_dumb()
    with click.progressbar(
        length=length, label=label, file=terminal, hidden=hidden, update_min_steps=length // 200 + 1
    ) as bar:
        yield bar
    if terminal is not None and not hidden:
        terminal.write("\x1b[A\x1b[K")
        terminal.flush()


def is_terminal() -> bool:
    """Whether a person reads what is said."""
    return sys.stdout.isatty()


def is_dumb() -> bool:
    """Whether the terminal knows no orders: it can only add lines, as that of an editor or of a build."""
    return os.environ.get("TERM", "").lower() in ("dumb", "unknown")


def nobody_listens() -> None:
    """The reader of a pipe has gone: say nothing more, not even at the end."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, sys.stdout.fileno())


FC = TypeVar("FC", bound=Callable[..., Any])


def report_options(function: FC) -> FC:
    """`--markdown` or `--json` as `form`, and `--anonymous`."""
    for option in (
        click.option("--anonymous", is_flag=True, help="Replace names and addresses, each by the same one everywhere."),
        click.option("--json", "form", flag_value="json", help="Print one JSON object with all that was found."),
        click.option("--markdown", "form", flag_value="markdown", help="Write it for a forum."),
    ):
        function = option(function)
    return function


STYLES = {"headline": "bold", "title": "bold cyan", "told": "", "evidence": "dim"}
"""By what a line of a report is (`diagnosis.report.Part`)."""
STANDS_OUT = {r"\b\d\d:\d\d:\d\d(?:\.\d)?": "cyan", r"`[^`]+`": "green"}
"""Times, and what is to be typed."""
_HEAD = re.compile(r"(?<=^ {6}).*?(?=(?:[\w.-]+ )?[\w.-]+(?:\[\d+\])?: )")
"""The time of a line of a log: where it is too long its sentence has that."""


def _say_in_colour(lines: Iterable[tuple[str, str]], names: Iterable[str]) -> None:
    """A report for a person: what counts stands out, and a line of a log takes one line."""
    from rich.console import Console
    from rich.text import Text

    console = Console(file=getattr(sys.stdout, "behind", sys.stdout), highlight=False)
    named = rf"(?<![\w.-])(?:{'|'.join(map(re.escape, names)) or '(?!)'})(?![\w-])"
    for part, line in lines:
        text = Text(escape_controls(line), STYLES[part])
        if part == "evidence":
            text = text if len(line) <= console.width else Text(_HEAD.sub("…", escape_controls(line)), STYLES[part])
            text.truncate(console.width, overflow="ellipsis")
        else:
            for pattern, style in {named: "yellow", **STANDS_OUT}.items():
                text.highlight_regex(pattern, style)
        console.print(text, soft_wrap=True)


def say_report(found: Report, form: str | None, anonymous: bool) -> None:
    """Print it, in the form that was asked for; on a terminal too small for it what counts stands at its end again."""
    import msgspec
    from msgspec.structs import replace

    from totemviz.diagnosis.report import (
        DEFAULT_WIDTH,
        Anonymizer,
        LineType,
        render_json,
        render_markdown,
        render_text,
        render_typed_lines,
    )

    mask = Anonymizer(found.pseudonyms) if anonymous else str
    if form == "json":
        say(mask(msgspec.json.encode(render_json(found)).decode()))
    elif form == "markdown" or not is_terminal() or is_dumb():
        for line in render_markdown(found) if form == "markdown" else render_text(found):
            say(mask(line))
    else:
        columns, rows = shutil.get_terminal_size()
        lines = [(part, mask(line)) for part, line in render_typed_lines(found, min(DEFAULT_WIDTH, columns))]
        if len(lines) >= rows:
            first = [replace(one, items=one.items[:1], table=()) for one in found.iter_sections()][:1]
            again = render_typed_lines(replace(found, sections=tuple(first)), min(DEFAULT_WIDTH, columns))
            lines += [(LineType.TITLE, ""), (LineType.TITLE, "In short"), *((part, mask(line)) for part, line in again)]
        _say_in_colour(lines, [mask(name) for name in found.pseudonyms])
