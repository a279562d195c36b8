"""Reading of log files as blocks of lines, and removal of copy-and-paste artifacts.

Logs that were pasted into a forum contain HTML entities, quote markers, and unusual whitespace.
"""

import html
import re
from collections.abc import Iterator

from totemviz.errors import UserError
from totemviz.fileio.input_limits import InputLimitError, limit_filler
from totemviz.fileio.input_streams import DecompressionError, InputSource
from totemviz.sanitize import BIDI_CONTROLS

JOURNALCTL_COMMAND = "journalctl --since yesterday -o short-iso-precise"
"""The command that exports all boots and programs, with the year, time zone, and microseconds.

It doesn't filter by unit, because `-u` omits the kernel, and `-u` combined with `-k` matches no lines.
"""
MAX_LINE_LENGTH = 1 << 25
"""The maximum length of a line. A JSON export can consist of a single line."""
MAX_MESSAGE_LENGTH = 1500
"""The length at which `clean_line` truncates a line. No known message is longer, and it bounds the parsers' work."""

_SIGN_OF_LOG = re.compile(r":\d\d:\d\d|1\d{9}|\.\d{6}\]|\[\d{1,9}\]: |\[(?:TOTEM|KNET|QUORUM|dcdb|status) *\]|MESSAGE")
"""Matches a time of day, a Unix time, an uptime, a PID, a subsystem, or a field. No log goes long without one."""
_JOURNAL_EXPORT_START = re.compile(rb"(?:^|\xef\xbb\xbf)__(?:CURSOR|REALTIME_TIMESTAMP)=", re.MULTILINE)
BINARY_FIELD_NAME = re.compile(r"[A-Z_][A-Z0-9_]{0,63}")
"""In a journal export, a name on a line of its own begins a binary field."""
_MAX_FIELD_BYTES = 1 << 16
_EXPORT_BLOCK_BYTES = 1 << 18
_BINARY_LENGTH_BYTES = 8
_MAX_BINARY_FIELD_BYTES = 1 << 30
"""The journal doesn't store fields of this size, so a greater length must be corrupt."""

_CONTROL_SEQUENCES = re.compile(
    r"\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07]*\x07|.)?"
    rf"|[\x00-\x08\x0b-\x1f\x7f-\x9f\u200b\u2060\ufeff{BIDI_CONTROLS}]"
    r"|(?<![^ -~])[\u200c\u200d]"  # A joiner has a meaning only after an emoji or a letter of another script.
)
"""Terminal escape sequences, control characters, and invisible Unicode characters."""
_QUOTE_MARKERS = " \t>|│*•`…"
_ARROW_AND_NOTE = re.compile(r" (?:<[-=]{2}|<{3,} |←).*")
"""What people add to a line to point at it, such as `<-- here`."""
_HTML_ENTITY = re.compile(r"&(?:#\d{1,6}|#x[0-9a-fA-F]{1,5}|[a-zA-Z]{2,8});")
_HTML_TAGS = re.compile(r"</?(?:br|pre|code|p|div|span)\b[^>]*>")
_BBCODE_TAGS = re.compile(
    r"\[/?(?:code|icode|quote|plain|pre|spoiler|size|color|font|b|i|u)(?:=[^\]]*)?\]", re.IGNORECASE
)
_SEPARATOR = re.compile(
    r"[> ]*+(?:"
    r"[\w.-]{1,64}+@[\w.-]{1,64}[: ][^#$]{0,200}[#$](?:\s|$)"  # root@pve1:~# journalctl
    r"|\[\w{1,64}@[^]]{1,200}\][#$]"  # [root@pve1 ~]# journalctl
    r"|[#$] [a-z]|PS [A-Z]:"  # Short prompts, and that of PowerShell
    r"|(?:```|~~~)\w*\s*$|(?i:\[/?code[^]]*\])\s*$"  # The code fences of Markdown and of forums
    r"|lines \d+-\d+|-- (?:No entries|Logs begin|Journal begins)"  # What journalctl and its pager add
    r")"
)


class LogError(UserError):
    """A file can't be used as a log. The one-line message names the file and the fix."""


def read_blocks(source: InputSource) -> Iterator[str]:
    """Yield the text of a file in blocks of whole lines. Each block lacks the newline after its last line.

    The file can be compressed, and is closed afterward. If the compressed data is corrupt, reading stops and a warning
    is appended to `source.warnings`.

    Raises:
        InputLimitError: A long stretch of the file has no log messages, or a line is too long.
        OSError: The file can't be read.
    """
    is_export = _JOURNAL_EXPORT_START.search(source.peek(_MAX_FIELD_BYTES)) is not None
    texts = _read_journal_export(source) if is_export else source.iter_text()
    unfinished = ""
    for text in limit_filler(texts, _SIGN_OF_LOG, source.name, "log messages"):
        lines, newline, rest = text.rpartition("\n")
        if newline:
            yield unfinished + lines
            unfinished = ""
        unfinished += rest
        if len(unfinished) > MAX_LINE_LENGTH:
            problem = f"A line has more than {MAX_LINE_LENGTH:,} characters."
            raise InputLimitError(f"{source.name}: {problem} Export the log again, with one message on each line.")
    if unfinished:
        yield unfinished


def _read_journal_export(source: InputSource) -> Iterator[str]:
    """Yield a journal export as text. The length of a binary field counts bytes, so it must be read before decoding.

    Each line of a binary field gets the form of a text field, `NAME=VALUE`. Of a damaged field, only the name remains.
    """
    lines: list[str] = []
    block_bytes = 0
    with source:
        try:
            while raw_line := source.file.readline(MAX_LINE_LENGTH):
                line = raw_line.decode("utf-8-sig", "replace").rstrip("\r\n")
                is_message = line == "MESSAGE"
                is_binary = bool(lines) and BINARY_FIELD_NAME.fullmatch(line)
                if is_binary and (value := _read_binary_value(source)) is not None:
                    parts = value.decode(errors="replace").split("\n") if is_message else [""]
                    lines += (f"{line}={part}" for part in parts)
                    block_bytes += len(value)
                else:
                    lines.append(line)
                block_bytes += len(raw_line)
                if block_bytes >= _EXPORT_BLOCK_BYTES:
                    source.report_progress()
                    yield "\n".join(lines)
                    lines = [""]  # The next block begins with the newline that this one lacks.
                    block_bytes = 0
        except DecompressionError:
            source.record_decompression_error()
    yield "\n".join(lines)


def _read_binary_value(source: InputSource) -> bytes | None:
    """Read a length, that many bytes, and a newline. Return the first `_MAX_FIELD_BYTES` bytes, or None if damaged."""
    length = int.from_bytes(source.file.read(_BINARY_LENGTH_BYTES), "little")
    if length > _MAX_BINARY_FIELD_BYTES:
        return None
    value = source.file.read(min(length, _MAX_FIELD_BYTES))
    unread = length - len(value)
    while skipped := source.file.read(min(unread, _MAX_FIELD_BYTES)):
        unread -= len(skipped)
    ending = source.file.readline(_MAX_FIELD_BYTES)
    return value if ending in (b"\n", b"\r\n") else None


def is_separator(line: str) -> bool:
    """Return whether a line ends the output of a command, as a shell prompt or a code fence does."""
    return _SEPARATOR.match(line) is not None


def clean_line(line: str) -> str:
    """Remove markup, quote markers, notes after an arrow, and control characters from a line, and limit its length."""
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
        line = line.replace("\N{LEFT SINGLE QUOTATION MARK}", "'").replace("\N{RIGHT SINGLE QUOTATION MARK}", "'")
        line = line.replace(" \N{EN DASH} ", " - ")
    if "<" in line or "←" in line:
        line = _ARROW_AND_NOTE.sub("", line)
    return line.lstrip(_QUOTE_MARKERS).rstrip(" `|│").removesuffix("**")
