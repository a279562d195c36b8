"""A kind of log line: a template that knows where it is printed, what it means, and whether it can matter alone.

Lines stand in the text files, by the function that prints them. Those that a rule asks for stand there under a name in
capitals, in all their wordings; the rule calls them ``row`` and that name.

    ["totemsrp.c: memb_leave_message_send"]
    "sending join/leave message" = "The daemon says goodbye on its way out."

    [harmless."totemsrp.c: message_handler_memb_commit_token"]
    "got commit token" = "The commit token arrived here."

    [NO_COMMIT."totemsrp.c: timer_function_orf_token_timeout"]
    "The consensus timeout expired." = "All agreed on the members, but no commit token came: gather again."

``{}`` stands for anything. Under ``harmless`` stands what says nothing bad where it is alone, if that is known. Which
programs say it stands at the top of the file, or, in ``others.toml``, before the name: ``[kernel.NIC_SLOW."…"]``.
"""

from __future__ import annotations

import tomllib
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

FILES = ("ring", "services", "votes", "older", "pmxcfs", "ha", "guests", "others")


class Line(str):
    """A template in which ``{}`` stands for anything; the row of a table, known by name where a rule reads it.

    ``source``: ``file.c: function``; ``text``: what it means, for somebody who runs a cluster. ``harmless``: nothing
    is wrong where no other line says so, however it sounds. Who is not sure leaves it out: then the meaning says
    what follows.
    """

    source: str
    text: str
    harmless: bool

    def __new__(cls, template: str, source: str, text: str, *, harmless: bool = False) -> Line:
        """A string with three notes."""
        line = super().__new__(cls, template)
        line.source, line.text, line.harmless = source, text, harmless
        return line


class Rows(SimpleNamespace):
    """All wordings of what rules ask for, by name. A test finds names that no file has, and those nobody asks for."""

    if TYPE_CHECKING:

        def __getattr__(self, name: str) -> tuple[Line, ...]: ...


def read_files() -> tuple[dict[str, tuple[Line, ...]], Rows]:
    """The text files: all lines by program, and those that rules ask for."""
    said: dict[str, list[Line]] = defaultdict(list)
    asked_for: dict[str, list[Line]] = defaultdict(list)
    for name in FILES:
        found = tomllib.loads((Path(__file__).parent / "messages" / f"{name}.toml").read_text(encoding="utf-8"))
        programs = found.pop("programs", "")
        for said_by, table in {programs: found}.items() if programs else found.items():
            rows = sorted(_rows(table), key=lambda one: not one[0])  # where two fit a line alike, that of a rule counts
            for group, line in rows:
                asked_for[group].append(line)
                for program in said_by.split():
                    said[program].append(line)
    del asked_for[""]
    return {program: tuple(lines) for program, lines in said.items()}, Rows(
        **{group: tuple(lines) for group, lines in asked_for.items()}
    )


def _rows(table: dict[str, Any], group: str = "", *, harmless: bool = False) -> Iterator[tuple[str, Line]]:
    """All lines, each with the name that it stands under."""
    for key, inner in table.items():
        if key.isupper():
            yield from _rows(inner, key)
        elif key == "harmless":
            yield from _rows(inner, group, harmless=True)
        else:
            yield from (
                (group, Line(row, key, " ".join(text.split()), harmless=harmless)) for row, text in inner.items()
            )
