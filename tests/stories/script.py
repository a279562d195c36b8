"""Reads and writes the text of a story."""

import shlex
from dataclasses import dataclass, field
from itertools import takewhile

SEPARATOR = "----"


@dataclass
class Line:
    """A command, a comment, or an empty line.

    Attributes:
        number: The line number, counted from 1.
        text: The line as it was written.
        output: The lines below the command's separator.
    """

    number: int
    text: str
    output: list[str] = field(default_factory=list)

    @property
    def words(self) -> list[str]:
        """The command and its arguments. A comment has none."""
        return shlex.split(self.text, comments=True)


def parse_story(text: str) -> list[Line]:
    """Split a story into lines, and attach each block of output to its command.

    Raises:
        ValueError: A fact is inside a block of output, where an update would delete it.
    """
    lines: list[Line] = []
    rows = text.splitlines()
    index = 0
    while index < len(rows):
        row = rows[index]
        index += 1
        if row == SEPARATOR:
            lines[-1].output = list(takewhile(bool, rows[index:]))
            if any(output.startswith("expect ") for output in lines[-1].output):
                raise ValueError(f"line {index}: Add an empty line between this output and the next fact.")
            index += len(lines[-1].output)
        else:
            lines.append(Line(index, row))
    return lines


def format_story(lines: list[Line]) -> str:
    """Return the text of a story, with an empty line after each block of output."""
    rows = []
    follows_output = False
    for line in lines:
        if follows_output and line.text:
            rows.append("")
        rows.append(line.text)
        follows_output = bool(line.output)
        if follows_output:
            rows += [SEPARATOR, *line.output]
    return "\n".join(rows) + "\n"
