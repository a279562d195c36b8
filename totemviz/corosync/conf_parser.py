"""The grammar of corosync.conf: lines into a tree of sections, and the tree back into text.

A file is a sequence of lines; every line is blank, a comment (``#`` first), ``name {``, ``key: value`` or ``}``.
There is no quoting, no comment behind a value, and nothing may share a line with a brace (``coroparse.c:
parse_section``). What the keys mean is in ``conf``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NoReturn

import msgspec

from totemviz.errors import UserError

BLANK = " \t"
LINE_BYTES_MAX, PATH_BYTES_MAX = 510, 254
"""What corosync's buffers hold of a line, and of a name with those of the sections around it."""
_UNSEEN = re.compile(r"[^\S \t\r\n]|[\xad\u200b-\u200f\u2060\ufeff]")
_COMMENT = re.compile(r"[ \t]+#|[ \t]+//|\A//[ \t]")
_QUOTED = re.compile(r"(\A|:[ \t]*)\"([^\"]*)\"[ \t]*\Z")
_PREFIX = re.compile(r"(_addr:[ \t]*[0-9a-fA-F.:]+)/[0-9]+")
_WIDE_COLON = re.compile(r"([ \t]*\w+)\uff1a")
_PROMPT = re.compile(r"\[?[\w.-]+@[\w.-]+[: ][^#$]{0,80}[#$]( |\Z)|cat\b.*<<|EOF\Z")
_BETWEEN = re.compile(r"(?<=\{)|(?=\})|(?<=\})|(?<=[^\s{:])[ \t]+(?=[a-z]\w*:[ \t])")
_NAME = re.compile(r"[A-Za-z0-9._\-/:]+\Z")


CROWDED = "too much in one line; a section's name with its brace, each key, and '}' need lines of their own"


class ConfError(UserError):
    """A corosync.conf that corosync refuses. Prints one line: ``FILE:LINE: what is wrong; the mend``."""

    def __init__(self, file: str, line: int, message: str) -> None:
        message = "".join(letter if letter.isprintable() else f"\\x{ord(letter):02x}" for letter in message)
        super().__init__(f"{file}:{line}: {message}")
        self.file = file
        self.line = line
        self.message = message


class Complaints:
    """What is wrong with one file; ``path`` is its name."""

    def __init__(self, path: str, faults: list[ConfError] | None = None) -> None:
        self.warnings: list[str] = []
        self._path = path
        self._faults = faults

    def fail(self, place: Entry | Section | None, message: str) -> NoReturn:
        """Corosync refuses the file, and the rest has no meaning. Raises ConfError; no place: the first line."""
        raise ConfError(self._path, place.line if place else 1, message)

    def refuse(self, place: Entry | Section | None, message: str) -> None:
        """As ``fail``, for what leaves the rest of the file its meaning: with ``faults`` it is noted there."""
        fault = ConfError(self._path, place.line if place else 1, message)
        if self._faults is None:
            raise fault
        self._faults.append(fault)

    def warn(self, place: Entry | Section, message: str) -> None:
        """Corosync takes it, and not as one might think."""
        self.warnings.append(f"{self._path}:{place.line}: {message}")


class Entry(msgspec.Struct, frozen=True):
    """One ``key: value`` line; ``line`` counts from 1."""

    key: str
    value: str
    line: int


class Section(msgspec.Struct, frozen=True):
    """One section with its entries and subsections in file order; the file itself is a section without a name."""

    name: str
    line: int
    entries: tuple[Entry, ...] = ()
    sections: tuple[Section, ...] = ()

    def named(self, name: str) -> Iterator[Section]:
        return (section for section in self.sections if section.name == name)

    def get(self, key: str) -> Entry | None:
        """The entry corosync uses for a key: the last one wins."""
        return next((entry for entry in reversed(self.entries) if entry.key == key), None)

    def effective(self, section: str, key: str) -> Entry | None:
        """The entry corosync uses for a key of a subsection, which may be opened several times."""
        return self.merged(section).get(key)

    def merged(self, name: str) -> Section:
        """A subsection that may be opened several times, as one; empty, in line 1, if there is none."""
        parts = list(self.named(name))
        entries = tuple(entry for part in parts for entry in part.entries)
        sections = tuple(section for part in parts for section in part.sections)
        return Section(name, parts[0].line if parts else 1, entries, sections)

    def integer(self, key: str, default: int = 0) -> int:
        """The number that a key is set to, once its value is known to be one."""
        entry = self.get(key)
        return default if entry is None else int(entry.value)

    def text(self, key: str, default: str = "") -> str:
        entry = self.get(key)
        return default if entry is None else entry.value

    def changed(self, key: str, value: str) -> Section:
        """The same with another value of a key below it, or without that key (or section) if ``value`` is empty.

        Keys have the names of corosync's own map: ``totem.token``, and ``nodelist.node.2.quorum_votes`` for the third
        node. A section that is not there yet is made.
        """
        name, _, rest = key.partition(".")
        if not rest:
            entries = tuple(entry for entry in self.entries if entry.key != name)
            if value:
                return msgspec.structs.replace(self, entries=(*entries, Entry(name, value, 0)))
            sections = tuple(section for section in self.sections if section.name != name)
            return msgspec.structs.replace(self, entries=entries, sections=sections)
        named, others = [*self.named(name)], [section for section in self.sections if section.name != name]
        number, _, inner = rest.partition(".")
        if number.isdecimal():
            chosen, rest = int(number), inner
            if not rest:
                return msgspec.structs.replace(self, sections=(*others, *named[:chosen], *named[chosen + 1 :]))
        else:  # of several such sections the last word counts
            named = [section.changed(rest, "") for section in named]
            chosen = max(len(named) - 1, 0)
        if chosen == len(named):
            named.append(Section(name, 0))
        named[chosen] = named[chosen].changed(rest, value)
        return msgspec.structs.replace(self, sections=(*others, *named))


class _Open(msgspec.Struct):
    """A section whose closing brace has not been read yet."""

    name: str
    line: int
    path: str
    entries: list[Entry] = []
    sections: list[Section] = []

    def close(self) -> Section:
        return Section(self.name, self.line, tuple(self.entries), tuple(self.sections))


def parse_tree(text: str, path: str, faults: list[ConfError] | None = None) -> Section:
    """The tree of a corosync.conf. Raises ConfError for a line that is not in the grammar.

    With ``faults`` whole sections in one line are put there, and read as they were meant.
    """
    lines = text.encode(errors="replace").decode().split("\n")  # some callers keep bytes that are no UTF-8
    stack = [_Open("", 1, "")]
    for number, raw in enumerate(lines, 1):
        if len(raw.encode()) > LINE_BYTES_MAX:
            raise ConfError(path, number, f"line too long; keep it to {LINE_BYTES_MAX} bytes")
        line = raw.removesuffix("\r").strip(BLANK)
        if not line or line.startswith("#"):
            continue
        parts = [line]
        if faults is not None and ("{" in line or "}" in line):
            parts = [part for part in _BETWEEN.split(line) if part.strip(BLANK)]
            if len(parts) > 1:
                faults.append(ConfError(path, number, CROWDED))
        for part in parts:
            if error := _read_line(part.strip(BLANK), number, stack):
                raise ConfError(path, number, error)
    if len(stack) > 1:
        unclosed = stack[-1]
        raise ConfError(
            path, len(lines), f"missing closing brace of {unclosed.path} (opened in line {unclosed.line}); add '}}'"
        )
    return stack[0].close()


def trap(value: str) -> str:
    """What a person does not see in a value or a line and corosync takes literally, with the mend; empty: nothing."""
    if _PROMPT.match(value):
        return "it is a line of a shell, not of the file; remove it"
    if _UNSEEN.search(value):
        return "there is a no-break space or a hidden character in it, as copied from a web page; type the line anew"
    if _WIDE_COLON.match(value):
        return "the colon is a full-width one, which is a letter like any other; type ':'"
    if _QUOTED.search(value):
        return "corosync knows no quotes, they are part of the value; remove them"
    if comment := _COMMENT.search(value):
        if "#" not in comment[0]:
            return "// begins no comment; put the comment on a line of its own, behind a #"
        return "a # begins a comment only at the start of a line; put the comment on a line of its own"
    return ""


def without_trap(line: str) -> str:
    """The line as it was meant: blanks for what looks like one, no comment behind the value, and so on."""
    if _PROMPT.match(line):
        return ""
    line = _WIDE_COLON.sub(r"\1: ", _UNSEEN.sub(lambda found: " " if found[0].isspace() else "", line), count=1)
    if line.lstrip().startswith("#"):
        return line
    return _PREFIX.sub(r"\1", _QUOTED.sub(r"\1\2", _COMMENT.split(line, maxsplit=1)[0]))


def _read_line(line: str, number: int, stack: list[_Open]) -> str | None:
    """Apply one line to the open sections; returns what is wrong, or None. The first brace or colon decides."""
    if "{" in line:
        return _open_section(line, number, stack)
    if ":" in line:
        return _read_key(line, number, stack[-1])
    if "}" in line:
        return _close_section(line, stack)
    return "neither 'section {', '}' nor 'key: value'; a key needs a colon"


def _open_section(line: str, number: int, stack: list[_Open]) -> str | None:
    before, after = line.split("{", 1)
    name, here = before.rstrip(BLANK + ":{"), stack[-1]
    if not name:
        return "missing section name before '{'; write for example 'totem {'"
    if after.strip(BLANK):
        return "text after '{'; put it on a line of its own"
    if _UNSEEN.search(name):  # corosync complains of the first key inside
        return f"{name!r} is not a name; use letters"
    if _too_long(here, name):
        return f"the path of {name[:20]}… is too long; keep it to {PATH_BYTES_MAX} characters"
    stack.append(_Open(name, number, f"{here.path}.{name}" if here.path else name))
    return None


def _read_key(line: str, number: int, here: _Open) -> str | None:
    before, after = line.split(":", 1)
    key = before.rstrip(BLANK + ":{")
    if not key:
        return "missing key before ':'; write 'key: value'"
    if not _NAME.match(key):
        return f"{key!r} is not a name; use letters, digits and . _ - / :"
    if _too_long(here, key):
        return f"the path of {key[:20]}… is too long; keep it to {PATH_BYTES_MAX} characters"
    here.entries.append(Entry(key, after.strip(BLANK), number))
    return None


def _too_long(here: _Open, name: str) -> bool:
    return len(f"{here.path}.{name}".encode()) > PATH_BYTES_MAX


def _close_section(line: str, stack: list[_Open]) -> str | None:
    if line != "}":
        return "text beside '}'; put the brace on a line of its own"
    if len(stack) == 1:
        return "'}' without an open section; remove it"
    closed = stack.pop()
    stack[-1].sections.append(closed.close())
    return None


def write_tree(root: Section) -> str:
    """A tree in Proxmox VE's form: everything sorted by name, two spaces of indentation, a blank line in between."""
    return "\n".join("".join(_write(section, "")) for section in sorted(root.sections, key=_order))


def _order(section: Section) -> tuple[str, str]:
    """Sections sort by name; nodes and interfaces, which repeat, by what tells them apart."""
    label = section.get("name") or section.get("linknumber")
    return section.name, label.value if label else ""


def _write(section: Section, indent: str) -> Iterator[str]:
    yield f"{indent}{section.name} {{\n"
    inner = indent + "  "
    entries = {entry.key: f"{inner}{entry.key}: {entry.value}\n" for entry in section.entries}
    parts = [((key, ""), text) for key, text in entries.items()]
    parts += [(_order(child), "".join(_write(child, inner))) for child in section.sections]
    for _, text in sorted(parts, key=lambda part: part[0]):
        yield text
    yield f"{indent}}}\n"
