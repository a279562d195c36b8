"""Detection of file types by content.

A file is recognized by the start of its decompressed content, never by its name.
"""

import re
from collections import Counter
from enum import Enum

from totemviz.fileio.input_streams import START_BYTES, decode_text
from totemviz.filetypes.conf_text import resembles_conf

MIN_KEY_BYTES = 128
"""The minimum size of an authkey. Corosync rejects shorter keys."""
MAX_KEY_BYTES = 4096
"""The maximum size of an authkey. Corosync truncates longer keys."""

_CAPTURE = re.compile(rb"\xd4\xc3\xb2\xa1|\xa1\xb2[\xc3\x3c][\xd4\x4d]|\x4d\x3c\xb2\xa1|\x0a\x0d\x0d\x0a")
_ARCHIVE = re.compile(rb"PK\x03\x04(?!.{26}(?:\[Cont|mimetype))|.{257}ustar", re.DOTALL)
"""Matches a tar or zip file, except for the zip files that office programs write."""
_FOREIGN_HEADER = re.compile(r"(?s:.{,32})(?:\0\0|[\x01-\x06\x10-\x1a])|%PDF-|\{\\rtf|-----BEGIN")
"""Matches the header of a format that can consist mostly of text, such as a database or a binary journal."""
_UNPRINTABLE = re.compile(r"[\x01-\x08\x0b\x0e-\x1a\x1c-\x1f\ufffd]")
"""Matches an invalid byte or a control character. Logs can contain the escape character, for colors."""

_RUN = re.compile(r'\s*\{\s*"(?:id"\s*:\s*\d|.*"type"\s*:\s*"run_started")')
"""Matches the first event of an export, whatever the order of its keys."""
_DIAL = re.compile(r"^[ \t]*(?:\[dominoes\]|dominoes[ \t]*[=.])", re.MULTILINE)
LEVEL_LINE = re.compile(r"^(?:\[moves\]|rule[ \t]*=)", re.MULTILINE)
"""Matches a line that appears only in puzzle files. A puzzle is a level of the game "Break the protocol"."""
_LESSON_STEP = re.compile(r"^\[\[steps\]\]", re.MULTILINE)
_SCENARIO_KEY = (
    r"(?:format|title|description|seed|host_model|stop_after|cluster|start|ha|disks|(?:pmxcfs_)?quirks|network"
    r"|rules|watch|interventions|session|summary|idle_writes|filesystems?)"
)
_SCENARIO = re.compile(
    r"\s*(?:https?://\S*#run=)?totemviz1\.[\w-]{20}"
    rf"|(?:\s*#.*\n)*\s*(?:\[\[?{_SCENARIO_KEY}(?:\..*| *)\]|{_SCENARIO_KEY}[ \t]*=)"
)
CONF_SECTION = re.compile(r"^[ \t]*(?:totem|nodelist|quorum|logging)[ \t]*\{", re.MULTILINE)
_CONF_COMMENT = re.compile(r"(?:#|//).*")
_PROGRAM_NAME = r"\b[\w-]{1,40}\[\d{1,9}\]: |\b(?:kernel|corosync|pmxcfs): "
_MESSAGE_FIELD = r'\bMESSAGE\b|"log":'
_LOG_LINE = re.compile(
    rf"{_PROGRAM_NAME}|{_MESSAGE_FIELD}|\[(?:MAIN|TOTEM|QUORUM|KNET|CPG|CFG|SERV|QB) *\] "
    r"|^\[(?: *\d{1,9}\.\d{6}|\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4})\] ",
    re.MULTILINE,
)
_DATED_LOG_LINE = re.compile(rf"\d\d:\d\d:\d\d[^[\n]{{,100}}(?:{_PROGRAM_NAME})")
_FIRST_LINES_LENGTH = 120
_COMPLETE_LOG_LINE = re.compile(rf'{_DATED_LOG_LINE.pattern}|{_MESSAGE_FIELD}|"message"')
_PVEPERF_RATE = re.compile(r"FSYNCS/SECOND:\s*([0-9]{1,9}(?:\.[0-9]{1,9})?)(?!\S)")


class FileType(Enum):
    """A type of input file. Among several inputs, the type that is listed first is the main one.

    `RUN` is a timeline that totemviz saved, and a `DIAL` is an interactive lesson in which the user varies one setting.

    Attributes:
        description: A noun phrase for error messages, such as "a log".
        command: The totemviz command that reads this type, or "" if there is none.
    """

    CAPTURE = "a packet capture", "replay"
    RUN = "a saved run", "replay"
    LOG = "a log", "explain"
    CONF = "a corosync.conf", "lint"
    LESSON = "a lesson", "lesson"
    DIAL = "a dial", "dial"
    SCENARIO = "a scenario", "run"
    KEY = "probably a corosync key", ""
    TEXT = "a text file", "explain"
    ARCHIVE = "an archive", "explain"
    UNSUPPORTED = "not a file that totemviz can read", ""

    def __init__(self, description: str, command: str) -> None:
        self.description = description
        self.command = command

    def format_mismatch(self, name: object) -> str:
        """Return the error for a command that can't use the file `name`. It says what to do with this type instead."""
        if self is FileType.KEY:
            advice = "Pass it together with the captures that it decrypts."
        elif self is FileType.UNSUPPORTED:
            advice = (
                "Pass a log as text (such as the output of journalctl), a corosync.conf, or a pcap or pcapng capture. "
                "It can be in a tar or zip archive, or compressed with gzip, bzip2, xz, or zstd."
            )
        else:
            advice = f"To open it, run: totemviz {self.command} {name}"
        return f"{name}: This is {self.description}. {advice}"


def detect_file_type(start: bytes) -> FileType:
    """Return the type of a file from its first bytes. Unrecognized text is `FileType.TEXT`."""
    start = start[:START_BYTES]
    if _CAPTURE.match(start):
        return FileType.CAPTURE
    if _ARCHIVE.match(start):
        return FileType.ARCHIVE
    text = decode_text(start)
    if _is_binary(text):
        return FileType.KEY if _is_key(start) else FileType.UNSUPPORTED
    return _detect_text_type(text)


def _detect_text_type(text: str) -> FileType:
    if _RUN.match(text):
        return FileType.RUN
    if _DIAL.search(text):
        return FileType.DIAL
    if _LESSON_STEP.search(text) or LEVEL_LINE.search(text):
        return FileType.LESSON
    if _SCENARIO.match(text):
        return FileType.SCENARIO
    # A forum post can quote both a configuration and a log, and a comment can quote a log too.
    if CONF_SECTION.search(text):
        settings = _CONF_COMMENT.sub("", text).lstrip()
        log_line_count = sum(_LOG_LINE.search(line) is not None for line in settings.split("\n"))
        is_stray_line = log_line_count == 1 and CONF_SECTION.match(settings) is not None
        if log_line_count == 0 or is_stray_line:
            return FileType.CONF
    if not _LOG_LINE.search(_CONF_COMMENT.sub("", text)) and resembles_conf(text):
        return FileType.CONF
    return FileType.LOG if _LOG_LINE.search(text) else FileType.TEXT


def _is_binary(text: str) -> bool:
    """Return whether decoded content has a foreign header, or at least a quarter of it isn't printable.

    Zero bytes aren't counted, because a log contains them where the disk lost its last writes.
    """
    without_zeros = text.replace("\0", "")
    begins_with_log_line = _DATED_LOG_LINE.search(without_zeros, 0, _FIRST_LINES_LENGTH) is not None
    has_foreign_header = _FOREIGN_HEADER.match(without_zeros if begins_with_log_line else text.strip("\0")) is not None
    is_unprintable = len(_UNPRINTABLE.findall(text)) >= len(without_zeros) / 4
    # A corosync.conf can be indented with the byte 0xA0, which isn't valid UTF-8.
    return bool(text) and (has_foreign_header or (is_unprintable and not resembles_conf(text)))


def _is_key(content: bytes) -> bool:
    """Return whether binary content looks like an authkey. The round size tells it from a small compressed file."""
    has_key_size = len(content) % MIN_KEY_BYTES == 0 and len(content) <= MAX_KEY_BYTES
    highest_count = max(Counter(content).values())
    return has_key_size and highest_count <= len(content) // 16  # In random data, no byte value is frequent.


def is_mostly_prose(start: bytes) -> bool:
    """Return whether a text that begins with `start` only quotes a few parts of log lines, as notes do."""
    text = decode_text(start)
    lines = [line for line in text.split("\n") if line.strip()]
    log_line_count = sum(_LOG_LINE.search(line) is not None for line in lines)
    return log_line_count < len(lines) / 2 and not _COMPLETE_LOG_LINE.search(text)


def list_fsync_rates(start: bytes) -> list[str]:
    """Return the FSYNCS/SECOND figure of each output of `pveperf` in a text that begins with `start`."""
    return _PVEPERF_RATE.findall(decode_text(start))
