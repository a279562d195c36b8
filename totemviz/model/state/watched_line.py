"""The watched line, which is the line of a file that the views display for every node, such as `memory: 4096`.

The user's latest write determines the line, unless the scenario specifies one. `watched_values` reads its value on each
node.
"""

from __future__ import annotations

import re
from collections import Counter
from enum import StrEnum, auto
from functools import lru_cache
from posixpath import basename
from typing import NamedTuple

from totemviz.events.message_contents import MAX_KEPT_BYTES
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path

DEFAULT_KEY = "memory"

_GUEST_HEADING = re.compile(r"(?:vm|ct): ?\d+")


class WatchedLine(NamedTuple):
    """Which line the views show.

    Attributes:
        path: The file, relative to /etc/pve.
        key: The line's first word, or the text before its colon. Without such a line, the file's first line is shown.
        is_pinned: Whether the scenario named the line, so that it doesn't follow the writes.
        occurrence: The number of earlier lines with the same key, such as those in other sections.
        removed: The text of the line if the latest write has only removed it, or else "".
    """

    path: str
    key: str = DEFAULT_KEY
    is_pinned: bool = False
    occurrence: int = 0
    removed: str = ""

    @lru_cache(maxsize=64)  # noqa: B019 - Each frame reads the same few files many times.
    def select(self, content: bytes) -> WatchedValue:
        """Return what a file with the given content has in this line. The result has no writer."""
        lines = _split_lines(content)
        if not lines:
            return WatchedValue(Presence.BINARY_FILE if _is_binary(content) else Presence.EMPTY_FILE)
        if self.removed:  # Another line would seem to be the subject of the write.
            return WatchedValue(Presence.PRESENT if self.removed in lines else Presence.REMOVED, self.removed)
        matching = [index for index, line in enumerate(lines) if self._has_key(line)]
        index = matching[self.occurrence] if self.occurrence < len(matching) else 0
        return WatchedValue(Presence.PRESENT, lines[index], section=_find_section(lines, index))

    def _has_key(self, line: str) -> bool:
        before_colon, _, _ = line.partition(":")
        return self.key in (_read_key(line), before_colon)

    @property
    def file_name(self) -> str:
        """The name of the file, without its directory."""
        return basename(self.path)

    @lru_cache(maxsize=256)  # noqa: B019 - The cached instances are small.
    def matches(self, path: str) -> bool:
        """Return whether `path` is the watched file. A guest's configuration is the same file on any node."""
        if path == self.path:
            return True
        vmid, _, _ = self.file_name.partition(".")
        is_guest = vmid.isdecimal() and parse_guest_path(path) is not None
        return is_guest and basename(path) == self.file_name


class Presence(StrEnum):
    """Whether a node has the watched line. It is `UNKNOWN` if pmxcfs isn't running or a recording doesn't show it."""

    PRESENT = auto()
    REMOVED = auto()
    EMPTY_FILE = auto()
    BINARY_FILE = auto()
    NO_FILE = auto()
    DIRECTORY = auto()
    UNKNOWN = auto()


class WatchedValue(NamedTuple):
    """The watched line on one node.

    Attributes:
        text: The line, or "" unless it is `PRESENT` or `REMOVED`. It is untrusted text.
        writer: The ID of the node that last changed the file, or 0 if there is no file.
        section: The guest whose section of the HA configuration has the line, such as `vm:110`, or "".
    """

    presence: Presence
    text: str = ""
    writer: int = 0
    section: str = ""

    @property
    def is_removed_resource(self) -> bool:
        """Whether the line was the heading of a guest's section in the HA configuration, and has been removed."""
        return self.presence is Presence.REMOVED and bool(_GUEST_HEADING.fullmatch(self.text))


def _is_binary(content: bytes) -> bool:
    text = content[:MAX_KEPT_BYTES].decode(errors="replace")
    return text.count("\N{REPLACEMENT CHARACTER}") > len(text) / 10


def _split_lines(content: bytes) -> list[str]:
    text = "" if _is_binary(content) else content[:MAX_KEPT_BYTES].decode(errors="replace")
    return [line.strip() for line in text.splitlines() if line.strip()]


def _read_key(line: str) -> str:
    return re.split(r"[\s:=]", line, maxsplit=1)[0]


def _find_section(lines: list[str], index: int) -> str:
    """Return the guest whose section has the line at `index`, or "" if there is none or the line is its heading."""
    for line in reversed(lines[: index + 1]):
        if _GUEST_HEADING.fullmatch(line):
            return "" if line == lines[index] else line.replace(" ", "")
    return ""


def has_line(content: bytes, line: str) -> bool:
    """Return whether a file contains a line that `WatchedLine.select` has returned."""
    return line in _split_lines(content)


def _index_lines(content: bytes) -> dict[tuple[str, int], str]:
    """Return the lines of a file by (key, occurrence)."""
    counts: Counter[str] = Counter()
    lines = {}
    for line in _split_lines(content):
        key = _read_key(line)
        lines[key, counts[key]] = line
        counts[key] += 1
    return lines


def choose_line(path: str, old: bytes, new: bytes, current: str) -> WatchedLine:
    """Return a line that a write changes from the content `old` to `new`.

    Prefer an added line, then a removed line, and then a moved line. Within each group, prefer the key `current`.
    """
    before = _index_lines(old)
    after = _index_lines(new)
    added = Counter(after.values()) - Counter(before.values())
    removed = Counter(before.values()) - Counter(after.values())

    def rank(line_id: tuple[str, int]) -> tuple[bool, ...]:
        key, _ = line_id
        is_added = after.get(line_id) in added
        is_removed = before.get(line_id) in removed
        return is_added, is_added or is_removed, key == current, key == DEFAULT_KEY

    changed = [line_id for line_id in after | before if before.get(line_id) != after.get(line_id)]
    key, occurrence = max(changed, key=rank, default=(current, 0))
    old_line = before.get((key, occurrence), "")
    is_only_removed = not added and old_line not in after.values()
    return WatchedLine(path, key, occurrence=occurrence, removed=old_line if is_only_removed else "")
