"""Files of logs as numbered lines: text, packed or not, and what copying does to lines.

Whoever pastes a log into a forum gets entities, quotation marks and odd blanks into it; they go, the words stay.
"""

from __future__ import annotations

import html
import io
import re
from collections.abc import Iterator

from totemviz.errors import UserError
from totemviz.fileio.streams import PackedError, Source

JOURNAL = "journalctl --since yesterday -o short-iso-precise"
"""All that ``explain`` can use: every boot and program, with year, zone and microseconds.

Units (``-u``) would leave out the kernel: ``-k`` beside them asks for lines that are both, and there are none.
"""
TELL_EVERY = 1 << 14
LONGEST_LINE = 1 << 16

_ESCAPES = re.compile(
    r"\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07]*\x07|.)?"
    r"|[\x00-\x08\x0b-\x1f\x7f-\x9f\u200b-\u200f\u202a-\u202e\u2060\ufeff]"
)
_QUOTED = re.compile(r"[ \t>|│*•`…]+")
_ENTITY = re.compile(r"&(?:#\d{1,6}|#x[0-9a-fA-F]{1,5}|[a-zA-Z]{2,8});")
_TAGS = re.compile(r"</?(?:br|pre|code|p|div|span)\b[^>]*>")
_FORUM = re.compile(r"\[/?(?:code|icode|quote|plain|pre|spoiler|size|color|font|b|i|u)(?:=[^\]]*)?\]", re.IGNORECASE)


class LogError(UserError):
    """A file that is no log: one line that names file and mend."""


def lines_of(source: Source, warnings: list[str]) -> Iterator[tuple[int, str]]:
    """The numbered lines of a file, unpacked. What is missing from a damaged one is told in ``warnings``.

    Raises OSError if the file cannot be read.
    """
    number = 0
    with source:
        try:
            encoding = "utf-16" if source.file.peek(2)[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8"
            text = io.TextIOWrapper(source.file, encoding=encoding, errors="replace")
            while line := text.readline(LONGEST_LINE):
                number += 1
                if not number % TELL_EVERY:
                    source.report()
                yield number, line.rstrip("\n")
        except PackedError as error:
            warnings.append(f"{source.name}: damaged behind line {number} ({error}); what was readable is used")


def cleaned(line: str) -> str:
    """A line as it was before somebody copied it, without anything that steers a terminal."""
    if "&" in line:
        line = _ENTITY.sub(lambda match: html.unescape(match.group()), line)
    if "<" in line:
        line = _TAGS.sub("", line)
    if "[/" in line or line.startswith("["):
        line = _FORUM.sub("", line)
    if not line.isascii() or not line.isprintable():
        line = _ESCAPES.sub("", line.replace("\t", " ")).replace("\xa0", " ").replace("\u202f", " ")
    match = _QUOTED.match(line)
    return line[match.end() :].rstrip(" `") if match is not None else line.rstrip(" `")
