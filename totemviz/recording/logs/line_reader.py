"""Reading of log files as numbered lines, and removal of copy-and-paste artifacts.

Logs that were pasted into a forum contain HTML entities, quote markers, and unusual whitespace.
"""

from __future__ import annotations

import codecs
import html
import io
import re
from collections.abc import Iterator

from totemviz.errors import UserError
from totemviz.fileio.filetypes import detect_encoding
from totemviz.fileio.input_streams import DecompressionError, InputSource, InputWarning

JOURNALCTL_COMMAND = "journalctl --since yesterday -o short-iso-precise"
"""The command that exports all boots and programs, with the year, time zone, and microseconds.

It doesn't filter by unit, because `-u` omits the kernel, and `-u` combined with `-k` matches no lines.
"""
PROGRESS_INTERVAL_LINES = 1 << 14
MAX_LINE_LENGTH = 1 << 16
MAX_MESSAGE_LENGTH = 1500
"""The length at which `clean_line` truncates a line. No known message is longer, and it bounds the parsers' work."""

_CONTROL_SEQUENCES = re.compile(
    r"\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07]*\x07|.)?"
    r"|[\x00-\x08\x0b-\x1f\x7f-\x9f\u200b-\u200f\u202a-\u202e\u2060\ufeff]"
)
"""Terminal escape sequences, control characters, and invisible Unicode characters."""
_ENDLESS_NUMBER = re.compile(r"(?<!\d)\d{1000}")
"""Matches a number so long that the line must be corrupt. Python refuses to convert very long numbers."""
_QUOTE_MARKERS = " \t>|│*•`…"
_HTML_ENTITY = re.compile(r"&(?:#\d{1,6}|#x[0-9a-fA-F]{1,5}|[a-zA-Z]{2,8});")
_HTML_TAGS = re.compile(r"</?(?:br|pre|code|p|div|span)\b[^>]*>")
_BBCODE_TAGS = re.compile(
    r"\[/?(?:code|icode|quote|plain|pre|spoiler|size|color|font|b|i|u)(?:=[^\]]*)?\]", re.IGNORECASE
)


class LogError(UserError):
    """A file can't be used as a log. The one-line message names the file and the fix."""


def read_numbered_lines(source: InputSource) -> Iterator[tuple[int, str]]:
    """Yield (line number, text without its newline) for each line of a file, counting from 1.

    The file can be compressed, and is closed afterward. A line of more than `MAX_LINE_LENGTH` characters is split. If
    the compressed data is corrupt, reading stops and a warning is appended to `source.warnings`.

    Raises:
        OSError: The file can't be read.
    """
    number = 0
    garbled_line_numbers = []
    with source:
        try:
            encoding = detect_encoding(source.file.peek(len(codecs.BOM_UTF8)))
            text = io.TextIOWrapper(source.file, encoding=encoding, errors="replace")
            while line := text.readline(MAX_LINE_LENGTH):
                number += 1
                if number % PROGRESS_INTERVAL_LINES == 0:
                    source.report_progress()
                if len(line) > MAX_MESSAGE_LENGTH and _ENDLESS_NUMBER.search(line) is not None:
                    garbled_line_numbers.append(number)
                    line = ""
                yield number, line.rstrip("\n")
        except DecompressionError:
            source.record_decompression_error()
    if garbled_line_numbers:
        message = f"Line {garbled_line_numbers[0]} contains an impossibly long number. All such lines were skipped."
        source.warnings.append(InputWarning(source.name, message))


def clean_line(line: str) -> str:
    """Remove HTML, forum markup, quote markers, and terminal control characters from a line, and limit its length."""
    if len(line) > MAX_MESSAGE_LENGTH:
        line = line.replace("\0", "").strip()  # After a crash, a log can have many zero bytes before a line.
        if len(line) > MAX_MESSAGE_LENGTH:
            line = f"{line[:MAX_MESSAGE_LENGTH]}…"
    # Most lines need none of the substitutions, so check for a telltale character first.
    if "&" in line:
        line = _HTML_ENTITY.sub(lambda match: html.unescape(match.group()), line)
    if "<" in line:
        line = _HTML_TAGS.sub("", line)
    if "[/" in line or line.lstrip("> |").startswith("["):
        line = _BBCODE_TAGS.sub("", line)
    if not line.isascii() or not line.isprintable():
        line = _CONTROL_SEQUENCES.sub("", line.replace("\t", " "))
        line = line.replace("\N{NO-BREAK SPACE}", " ").replace("\N{NARROW NO-BREAK SPACE}", " ")
    return line.lstrip(_QUOTE_MARKERS).rstrip(" `|")
