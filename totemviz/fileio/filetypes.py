"""What a file can be: a row for each kind says how it is known, and what becomes of it.

A file is known by how its content begins, once it is unpacked, never by its name. Whoever is given what he cannot read
says what it is in the words of this table.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from enum import Enum

KEY_MIN, KEY_MAX = 128, 4096
"""corosync refuses a shorter key, and reads no more of a longer one."""

_LOOKED_AT = 1 << 16
_CONTROL = bytes({*range(32)} - {*b"\t\n\f\r\x1b"})
_LOG_LINE = (
    rb"\b[\w-]{1,40}\[\d{1,9}\]: |\b(?:kernel|corosync|pmxcfs): |\[(?:MAIN|TOTEM|QUORUM|KNET|CPG|CFG|SERV|QB) *\] "
    rb"|\bMESSAGE\b|\"log\":|^\[(?: *\d{1,9}\.\d{6}|\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4})\] "
)
DUMP = rb"PRAGMA foreign_keys=OFF;\s+BEGIN TRANSACTION;\s+CREATE TABLE (?:IF NOT EXISTS )?tree\b"
"""What ``sqlite3 config.db .dump`` writes."""
_TOML = (
    rb"title|description|seed|host_model|stop_after|cluster|start|ha|disks|(?:pmxcfs_)?quirks|network"
    rb"|interventions|session|summary"
)


def _is_binary(content: bytes) -> bool:
    """Nobody can read most of it. Zeros do not count: a log has them where a disk lost its last writes."""
    written = content.replace(b"\0", b"")
    text = written.decode("utf-8", "ignore").encode().translate(None, _CONTROL)
    return content[:2] not in (b"", b"\xff\xfe", b"\xfe\xff") and len(text) <= len(written) * 3 / 4


def _is_key(content: bytes) -> bool:
    """Chance bytes, none of which is much more frequent than the others."""
    is_long = KEY_MIN <= len(content) <= KEY_MAX
    return is_long and _is_binary(content) and max(Counter(content).values()) <= len(content) // 16


class Kind(Enum):
    """What it is; how it begins, as a pattern or a test; the command that reads it, or what to do with FILE.

    The first that fits is it.
    """

    CAPTURE = "a capture", rb"\xd4\xc3\xb2\xa1|\xa1\xb2[\xc3\x3c][\xd4\x4d]|\x4d\x3c\xb2\xa1|\x0a\x0d\x0d\x0a", "replay"
    SNOOP = "a capture in another form", rb"snoop\0|GMBU|TRSNIFF|XCP\0", "open it in Wireshark, and save it as pcap"
    DATABASE = "the database of /etc/pve", rb"SQLite format 3\0|%b" % DUMP, "database"
    WAL = "the newest part of an SQLite database", rb"\x37\x7f\x06[\x82\x83]", "keep it beside the database"
    JOURNAL = "the journal's own file", rb"LPKSHHRH", "make it text: journalctl --file FILE -o short-iso-precise > LOG"
    PICTURE = "a picture", rb"\x89PNG|\xff\xd8\xff|GIF8|RIFF.{4}WEBP|BM.{4}\0{4}|.{4}ftyp", "copy the text into a file"
    PDF = "a document", rb"%PDF-|\{\\rtf|\xd0\xcf\x11\xe0|PK\x03\x04.{26}(?:\[Cont|mimetype)", "save it as plain text"
    DUMP = "a core dump", rb"\x7fELF.{12}(?:\x04\0|\0\x04)", "the log of its node says which program crashed"
    PROGRAM = "a program", rb"\x7fELF|MZ\x90", "give what it logged"
    GUEST = "the backup of a virtual machine", rb"VMA\0", "qmrestore FILE VMID brings it back"
    CONTAINER = "the backup of a container", rb".{,4000}\./etc/vzdump/", "pct restore VMID FILE brings it back"
    DISK = "a disk", rb"QFI\xfb|KDMV|vhdxfile|.{510}\x55\xaa", "give the logs that are on it"
    ARCHIVE = "an archive", rb"PK\x03\x04|.{257}ustar", "unpack it first"
    PACKED = "packed", rb"\x1f\x8b|BZh|\xfd7zX|\x28\xb5\x2f|\x04\x22M|7z\xbc|Rar!|\x89LZO", "unpack it first"
    PEM = "a key or certificate, but not corosync's", rb"-----BEGIN", "that is /etc/corosync/authkey"
    KEY = "random bytes, perhaps a cluster's key", _is_key, "give it together with the captures that it opens"
    BINARY = "neither text nor a capture", _is_binary, "give a log, a corosync.conf, or what tcpdump -w wrote"
    RUN = "a saved run", rb'\s*\{\s*"id"', "replay"
    LESSON = "a lesson", rb".*^\[\[steps\]\]", "lesson"
    SCENARIO = "a scenario", rb"(?:\s*#[^\n]*\n)*\s*(?:\[\[?(?:%b)\b[^\n]*\]|(?:%b)[ \t]*=)" % (_TOML, _TOML), "run"
    LOG = "a log", rb".*(?:%b)" % _LOG_LINE, "explain"
    STATUS = "the status of a cluster", rb"(?!)", "explain"  # only a part of a text: replay/logs/mixed_text.py
    CONF = "a corosync.conf", rb".*^[ \t]*(?:totem|nodelist|quorum|logging)[ \t]*\{", "lint"
    TEXT = "text", rb"", "explain"

    def __init__(self, what: str, begins: bytes | Callable[[bytes], bool], then: str) -> None:
        self.what, self.begins = what, begins
        self.command = then if then.isalpha() else ""
        self.then = f"totemviz {then} FILE reads it" if self.command else then

    def of(self, name: object) -> str:
        """What is said of a file that was given where another is wanted."""
        return f"{name}: {self.what}; {self.then.replace('FILE', str(name))}"

    def fits(self, start: bytes) -> bool:
        """Whether a file that begins so may be of this kind."""
        if callable(self.begins):
            return self.begins(start)
        return re.match(self.begins, start, re.DOTALL | re.MULTILINE) is not None


READ = (
    *(Kind.CAPTURE, Kind.RUN, Kind.LOG, Kind.STATUS, Kind.CONF, Kind.LESSON, Kind.SCENARIO),
    *(Kind.KEY, Kind.DATABASE, Kind.WAL),
)
"""Those that are of use; of several the first is looked at, and the others tell more about it."""

TEXTS = (Kind.RUN, Kind.LOG, Kind.STATUS, Kind.CONF, Kind.LESSON, Kind.SCENARIO, Kind.TEXT)


def what_is(start: bytes) -> Kind:
    """The kind of a file that begins so."""
    return next(kind for kind in Kind if kind.fits(start[:_LOOKED_AT]))
