"""The syntax of corosync.conf: a parser that builds a tree of sections, and a formatter.

Each line is blank, a comment that starts with `#`, `name {`, `key: value`, or `}`. There is no quoting, a comment can't
follow a value, and nothing else can share a line with a brace (`coroparse.c: parse_section`). The `conf` module
interprets the keys.
"""

import re
from collections.abc import Iterator
from operator import itemgetter
from typing import NamedTuple, NoReturn

import msgspec

from totemviz.errors import UserError

WHITESPACE = " \t"
LINE_BYTES_MAX = 510
"""The size of corosync's buffer for a line."""
PATH_BYTES_MAX = 254
"""The size of corosync's buffer for the dotted path of a key or section."""
NO_LINE = 0
"""The line number of something that isn't on a line of the file, such as an entry that was added by code."""

_BYTE_A0 = "\udca0"
"""The surrogate escape for the no-break space of Latin-1. In UTF-8, that space has a second byte, which is an error."""
_SURROGATE = re.compile(r"[\ud800-\udfff]")

# Common mistakes in pasted text.
_INVISIBLE_CHARACTER = re.compile(r"[^\S \t\r\n]|[\xad\u200b-\u200f\u2060\ufeff]")
_COMMENT = re.compile(r"[ \t]+#|[ \t]+//|\A//[ \t]")
_QUOTED = re.compile(r"(\A|:[ \t]*)\"([^\"]*)\"[ \t]*\Z")
_CIDR_SUFFIX = re.compile(r"(_addr:[ \t]*[0-9a-fA-F.:]+)/[0-9]+")
_WIDE_COLON = re.compile(r"([ \t]*\w+)\uff1a")
_SHELL_PROMPT = re.compile(r"\[?[\w.-]+@[\w.-]+[: ][^#$]{0,80}[#$]( |\Z)|cat\b.*<<|EOF\Z")
_LINE_NUMBER = re.compile(r"[ \t]*[0-9]+(?:[ \t]*[:|][ \t]*|[ \t]+)(?:[a-z]\w*[ \t]*(?:\{|: )|\})")
_QUOTE_MARKER = re.compile(r"[ \t]*(?:>|&gt;)")
_SECTION_WITHOUT_BRACE = re.compile(r"[ \t]*(?:totem|nodelist|node|quorum|logging|interface|device|net|system)[ \t]*\Z")

_STATEMENT_BOUNDARY = re.compile(r"(?<=\{)|(?=\})|(?<=\})|(?<=[^\s{:])[ \t]+(?=[a-z]\w*:[ \t])")
"""Matches the places at which a line with several statements, such as `node { name: a }`, is split."""
_NAME = re.compile(r"[A-Za-z0-9._\-/:]+\Z")

MULTIPLE_STATEMENTS_ERROR = "too many items on one line; put each 'section {', each key, and each '}' on its own line"


class ConfError(UserError):
    """An error that makes corosync reject a corosync.conf. Its text is `FILE:LINE: MESSAGE`.

    Args:
        file: The name of the file.
        line: The line number, from 1.
        reason: The problem and its fix, separated by a semicolon.
        subject: What the reason applies to, such as a key, or "". Several errors can share a reason.

    Attributes:
        message: The subject and the reason. Unprintable characters are escaped.
    """

    def __init__(self, file: str, line: int, reason: str, subject: str = "") -> None:
        self.line = line
        self.reason = _escape_unprintable(reason)
        self.subject = _escape_unprintable(subject)
        self.message = f"{self.subject}: {self.reason}" if subject else self.reason
        super().__init__(f"{file}:{line}: {self.message}")


def _escape_unprintable(text: str) -> str:
    return "".join(letter if letter.isprintable() else f"\\x{ord(letter):02x}" for letter in text)


class ConfWarning(NamedTuple):
    """Something that corosync accepts, but handles in an unexpected way. A `line` of 0 means the whole file."""

    file: str
    line: int
    message: str

    @property
    def place(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file

    def __str__(self) -> str:
        return f"{self.place}: {self.message}"


class StrayLineError(ConfError):
    """An invalid line outside all sections, such as a shell prompt. The rest of the file can still be parsed."""


class ErrorCollector:
    """A collector of the errors and warnings that are found while a corosync.conf is validated.

    Report problems with `fail`, `add_error`, and `warn`.

    Args:
        path: The file name to use in messages.
        errors: The list to which `add_error` appends. If it is None, `add_error` raises the error instead.

    Attributes:
        warnings: The warnings so far.
    """

    def __init__(self, path: str, errors: list[ConfError] | None = None) -> None:
        self.warnings: list[ConfWarning] = []
        self._path = path
        self._errors = errors

    def fail(self, location: ConfEntry | ConfSection | None, reason: str, subject: str = "") -> NoReturn:
        """Raise `ConfError` for an unrecoverable error at `location`, or at line 1 if it is None."""
        raise ConfError(self._path, location.line if location else 1, reason, subject)

    def add_error(self, location: ConfEntry | ConfSection | None, message: str) -> None:
        """Record a recoverable error, or raise it as `ConfError` if errors aren't being collected.

        `location` supplies the line number. If it is None, the error is reported at line 1.
        """
        error = ConfError(self._path, location.line if location else 1, message)
        if self._errors is None:
            raise error
        self._errors.append(error)

    def warn(self, location: ConfEntry | ConfSection, message: str) -> None:
        """Record a warning about something that corosync accepts, but handles in an unexpected way."""
        self.warnings.append(ConfWarning(self._path, location.line, message))


class ConfEntry(msgspec.Struct, frozen=True):
    """A `key: value` line of corosync.conf. `line` is its number, from 1, or `NO_LINE`."""

    key: str
    value: str
    line: int


class ConfSection(msgspec.Struct, frozen=True):
    """A section of corosync.conf, with its entries and subsections in file order.

    The whole file is represented as a section with an empty name.

    `line` is the number of the line on which the section starts, from 1.
    """

    name: str
    line: int
    entries: tuple[ConfEntry, ...] = ()
    sections: tuple[ConfSection, ...] = ()

    def find_sections(self, name: str) -> Iterator[ConfSection]:
        """Yield the direct subsections that are called `name`."""
        return (section for section in self.sections if section.name == name)

    def get(self, key: str) -> ConfEntry | None:
        """Return the last entry for `key`, which is the one that corosync uses, or None."""
        return next((entry for entry in reversed(self.entries) if entry.key == key), None)

    def get_effective_entry(self, section: str, key: str) -> ConfEntry | None:
        """Return the last entry for `key` in all subsections that are called `section`, or None."""
        return self.merged(section).get(key)

    def merged(self, name: str) -> ConfSection:
        """Return all subsections that are called `name`, merged into one.

        If there are none, return an empty section at line 1.
        """
        parts = list(self.find_sections(name))
        entries = tuple(entry for part in parts for entry in part.entries)
        sections = tuple(section for part in parts for section in part.sections)
        return ConfSection(name, parts[0].line if parts else 1, entries, sections)

    def get_int(self, key: str, default: int = 0) -> int:
        """Return the value of `key` as an integer, or `default` if it is missing or isn't an integer."""
        entry = self.get(key)
        return int(entry.value) if entry is not None and re.fullmatch("[+-]?[0-9]+", entry.value) else default

    def get_text(self, key: str, default: str = "") -> str:
        """Return the value of `key`, or `default` if the section has no such key."""
        entry = self.get(key)
        return default if entry is None else entry.value

    def with_value(self, key: str, value: str) -> ConfSection:
        """Return a copy in which `key` is set to `value`, or is removed if `value` is empty.

        `key` is a dotted cmap path, such as `totem.token`, or `nodelist.node.2.quorum_votes` for the third node. An
        empty value can also remove a section. Missing sections are created.
        """
        name, _, rest = key.partition(".")
        if rest:
            return self._with_nested_value(name, rest, value)
        entries = tuple(entry for entry in self.entries if entry.key != name)
        if value:
            return msgspec.structs.replace(self, entries=(*entries, ConfEntry(name, value, 0)))
        sections = tuple(section for section in self.sections if section.name != name)
        return msgspec.structs.replace(self, entries=entries, sections=sections)

    def _with_nested_value(self, name: str, rest: str, value: str) -> ConfSection:
        """Apply `with_value` to the key `rest` in the subsections named `name`."""
        matching = [*self.find_sections(name)]
        others = [section for section in self.sections if section.name != name]
        number, _, inner = rest.partition(".")
        if number.isdecimal():
            index = int(number)
            rest = inner
            if not rest:  # The key names a whole section, which is removed.
                return msgspec.structs.replace(self, sections=(*others, *matching[:index], *matching[index + 1 :]))
        else:  # The last section wins, so remove the key from all of them and set it in the last one.
            matching = [section.with_value(rest, "") for section in matching]
            index = max(len(matching) - 1, 0)
        if index == len(matching):
            matching.append(ConfSection(name, 0))
        matching[index] = matching[index].with_value(rest, value)
        return msgspec.structs.replace(self, sections=(*others, *matching))


class _OpenSection(msgspec.Struct):
    """A section whose closing brace hasn't been read yet."""

    name: str
    line: int
    path: str
    entries: list[ConfEntry] = []
    sections: list[ConfSection] = []

    def close(self) -> ConfSection:
        return ConfSection(self.name, self.line, tuple(self.entries), tuple(self.sections))


def parse_tree(text: str, path: str, errors: list[ConfError] | None = None) -> ConfSection:
    """Parse the text of a corosync.conf into a tree of sections.

    `path` is the file name to use in messages. If `errors` is a list, a line that holds several statements is reported
    there and is then parsed as if it were split.

    Returns:
        A section with an empty name that represents the whole file.

    Raises:
        ConfError: The text has a syntax error.
    """
    if not text.strip():
        raise ConfError(path, 1, "the file is empty; copy it again from a node that has the whole file")
    lines = replace_invalid_bytes(text).split("\n")
    stack = [_OpenSection("", 1, "")]
    for number, raw in enumerate(lines, 1):
        is_outside_sections = len(stack) == 1 and "{" not in raw and "}" not in raw
        error_type = StrayLineError if is_outside_sections else ConfError
        if len(raw.encode()) > LINE_BYTES_MAX:
            raise error_type(path, number, f"line too long; keep it to {LINE_BYTES_MAX} bytes")
        line = raw.removesuffix("\r").strip(WHITESPACE)
        if not line or line.startswith("#"):
            continue
        parts = [line]
        if errors is not None and ("{" in line or "}" in line):
            parts = [part for part in _STATEMENT_BOUNDARY.split(line) if part.strip(WHITESPACE)]
            if len(parts) > 1:
                errors.append(ConfError(path, number, MULTIPLE_STATEMENTS_ERROR))
        for part in parts:
            if error := _read_line(part.strip(WHITESPACE), number, stack):
                raise error_type(path, number, error)
    if len(stack) > 1:
        unclosed = stack[-1]
        raise ConfError(
            path, len(lines), f"missing closing brace of {unclosed.path} (opened in line {unclosed.line}); add '}}'"
        )
    return stack[0].close()


def replace_invalid_bytes(text: str) -> str:
    """Return the text of a corosync.conf without the surrogate escapes of the bytes that aren't valid UTF-8.

    The byte 0xA0 becomes a space (`coroparse.c: remove_whitespace`), and any other becomes the replacement character.
    """
    return _SURROGATE.sub("\N{REPLACEMENT CHARACTER}", text.replace(_BYTE_A0, " "))


def warn_about_byte_a0(text: str, path: str) -> list[ConfWarning]:
    """Return a warning for the first line with the byte 0xA0 outside a comment, or an empty list if there is none."""
    for number, line in enumerate(text.split("\n"), 1):
        if _BYTE_A0 in line and not line.lstrip(WHITESPACE).startswith("#"):
            problem = "the byte 0xA0 (a no-break space) counts as whitespace only as of corosync 3.1.8"
            return [ConfWarning(path, number, f"{problem}; use ordinary spaces throughout the file")]
    return []


def describe_common_typo(value: str) -> str:
    """Return a description and a fix for an easily missed mistake in a line or value, or "" if none.

    The mistakes are pasted shell prompts, line numbers, quote markers, invisible characters, full-width colons, quotes,
    and trailing comments.
    """
    if _SHELL_PROMPT.match(value):
        return "this line is from a shell session; remove it"
    if _LINE_NUMBER.match(value):
        return "the line begins with a line number; copy the file without line numbers"
    if _QUOTE_MARKER.match(value):
        return "the line is quoted; remove the '>' from each line"
    if _INVISIBLE_CHARACTER.search(value):
        return "the line has a no-break space or a hidden character, probably from a web page; retype the line"
    if _WIDE_COLON.match(value):
        return "the colon is a full-width character, which corosync doesn't recognize; type ':'"
    if _QUOTED.search(value):
        return "corosync treats quotes as part of the value; remove them"
    if comment := _COMMENT.search(value):
        if "#" not in comment[0]:
            return "// doesn't start a comment; put the comment on its own line, after a #"
        return "a # begins a comment only at the start of a line; put the comment on a line of its own"
    return ""


def fix_common_typos(line: str) -> str:
    """Return a line of corosync.conf without the mistakes that are typical of pasted text.

    Invisible characters, quotes, trailing comments, and CIDR suffixes are removed, and a full-width colon is replaced.
    A line from a shell session becomes "".
    """
    if _SHELL_PROMPT.match(line):
        return ""
    line = _INVISIBLE_CHARACTER.sub(lambda match: " " if match[0].isspace() else "", line)
    line = _WIDE_COLON.sub(r"\1: ", line, count=1)
    if line.lstrip().startswith("#"):
        return line
    line, *_ = _COMMENT.split(line, maxsplit=1)
    line = _QUOTED.sub(r"\1\2", line)
    return _CIDR_SUFFIX.sub(r"\1", line)


def _read_line(line: str, number: int, stack: list[_OpenSection]) -> str | None:
    """Apply one line to the stack of open sections, and return an error message or None."""
    if "{" in line:
        return _open_section(line, number, stack)
    if ":" in line:
        return _read_key(line, number, stack[-1])
    if "}" in line:
        return _close_section(line, stack)
    if _SECTION_WITHOUT_BRACE.match(line):
        return f"missing '{{' after {line}; write '{line} {{' on one line"
    return "this line isn't valid; write 'key: value', 'section {', or '}'"


def _open_section(line: str, number: int, stack: list[_OpenSection]) -> str | None:
    before, after = line.split("{", 1)
    name = before.rstrip(WHITESPACE + ":{")
    parent = stack[-1]
    if not name:
        return "missing section name before '{'; add a name, as in 'totem {'"
    if after.strip(WHITESPACE):
        return "unexpected text after '{'; put it on a line of its own"
    if _INVISIBLE_CHARACTER.search(name):  # Corosync reports this error at the first key inside the section.
        return f"{name!r} isn't a valid name; use letters"
    if _is_path_too_long(parent, name):
        return f"the path of {name[:20]}… is too long; keep it to {PATH_BYTES_MAX} characters"
    stack.append(_OpenSection(name, number, f"{parent.path}.{name}" if parent.path else name))
    return None


def _read_key(line: str, number: int, parent: _OpenSection) -> str | None:
    before, after = line.split(":", 1)
    key = before.rstrip(WHITESPACE + ":{")
    if not key:
        return "missing key before ':'; write 'key: value'"
    if not _NAME.match(key):
        return f"{key!r} isn't a valid name; use letters, digits, and . _ - / :"
    if _is_path_too_long(parent, key):
        return f"the path of {key[:20]}… is too long; keep it to {PATH_BYTES_MAX} characters"
    parent.entries.append(ConfEntry(key, after.strip(WHITESPACE), number))
    return None


def _is_path_too_long(parent: _OpenSection, name: str) -> bool:
    return len(f"{parent.path}.{name}".encode()) > PATH_BYTES_MAX


def _close_section(line: str, stack: list[_OpenSection]) -> str | None:
    if line != "}":
        return "unexpected text next to '}'; put the brace on a line of its own"
    if len(stack) == 1:
        return "'}' without an open section; remove it"
    closed = stack.pop()
    stack[-1].sections.append(closed.close())
    return None


def format_tree(root: ConfSection, *, sort_nodes: bool = True) -> str:
    """Return the text of a parsed corosync.conf as Proxmox VE writes it: sorted, and indented by two spaces.

    `root` is the whole file, as `parse_tree` returns it. Keys outside any section are omitted. If `sort_nodes` is
    false, the nodes keep their order, which determines their letters in a simulation.
    """
    sections = sorted(root.sections, key=_section_sort_key)
    return "\n".join("".join(_format_section(section, "", sort_nodes)) for section in sections)


def _section_sort_key(section: ConfSection, sort_nodes: bool = True) -> tuple[str, str]:
    """Return a key that sorts sections by type, and then by node name or link number."""
    label = section.get("name") or section.get("linknumber")
    keeps_order = section.name == "node" and not sort_nodes
    if label is None or keeps_order:
        return section.name, ""
    return section.name, label.value


def _format_section(section: ConfSection, indent: str, sort_nodes: bool) -> Iterator[str]:
    yield f"{indent}{section.name} {{\n"
    inner = indent + "  "
    entries = {entry.key: f"{inner}{entry.key}: {entry.value}\n" for entry in section.entries}
    parts = [((key, ""), text) for key, text in entries.items()]
    for child in section.sections:
        text = "".join(_format_section(child, inner, sort_nodes))
        parts.append((_section_sort_key(child, sort_nodes), text))
    for _, text in sorted(parts, key=itemgetter(0)):  # Parts with the same sort key keep their order.
        yield text
    yield f"{indent}}}\n"
