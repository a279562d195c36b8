"""The watched line, which is the line of a file that the views display for every node, such as `memory: 4096`.

The user's latest write determines the line, unless the scenario specifies one. `watched_values` reads its value on each
node.
"""

import re
from collections import Counter
from enum import StrEnum, auto
from functools import lru_cache
from posixpath import basename
from typing import NamedTuple

from totemviz.events.message_contents import MAX_KEPT_BYTES
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path
from totemviz.sentinels import NO_NODE

DEFAULT_KEY = "memory"

_GUEST_HEADING = re.compile(r"(?:vm|ct): ?\d+")
"""The first line of a guest's section in the HA configuration, such as `vm: 110`."""
_MAX_UNDECODABLE_SHARE = 0.1
"""A file is treated as binary if more than this fraction of its characters isn't valid UTF-8."""


class WatchedLine(NamedTuple):
    """Which line the views show.

    Attributes:
        path: The file, relative to /etc/pve.
        key: The line's first word, or the text before its colon. Without such a line, the file's first line is shown.
        is_pinned: Whether the scenario named the line, so that it doesn't follow the writes.
        occurrence: The number of earlier lines with the same key, such as those in other sections.
        removed_text: The text of the line if the latest write removed it without adding another line, and "" otherwise.
    """

    path: str
    key: str = DEFAULT_KEY
    is_pinned: bool = False
    occurrence: int = 0
    removed_text: str = ""

    @lru_cache(maxsize=64)  # noqa: B019 - Each frame reads the same few files many times.
    def select(self, content: bytes) -> WatchedValue:
        """Return what a file with the given content has in this line. The result has no writer."""
        lines = _split_lines(content)
        if not lines:
            return WatchedValue(Presence.BINARY_FILE if _is_binary(content) else Presence.EMPTY_FILE)
        if self.removed_text:  # Showing a different line instead would suggest that the write had changed that one.
            presence = Presence.PRESENT if self.removed_text in lines else Presence.REMOVED
            return WatchedValue(presence, self.removed_text)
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
    """Whether a node has the watched line. `UNKNOWN` applies if pmxcfs isn't running or the line wasn't recorded."""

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
        writer: The ID of the node that last changed the file, or `NO_NODE` if there is no file.
        section: The guest whose section of the HA configuration has the line, such as `vm:110`, or "".
    """

    presence: Presence
    text: str = ""
    writer: int = NO_NODE
    section: str = ""

    @property
    def is_removed_resource(self) -> bool:
        """Whether the line was the heading of a guest's section in the HA configuration, and has been removed."""
        return self.presence is Presence.REMOVED and bool(_GUEST_HEADING.fullmatch(self.text))


def _is_binary(content: bytes) -> bool:
    text = content[:MAX_KEPT_BYTES].decode(errors="replace")
    return text.count("\N{REPLACEMENT CHARACTER}") > len(text) * _MAX_UNDECODABLE_SHARE


def _split_lines(content: bytes) -> list[str]:
    text = "" if _is_binary(content) else content[:MAX_KEPT_BYTES].decode(errors="replace")
    return [line.strip() for line in text.splitlines() if line.strip()]


def _read_key(line: str) -> str:
    key, *_ = re.split(r"[\s:=]", line, maxsplit=1)
    return key


def _find_section(lines: list[str], index: int) -> str:
    """Return the guest whose section contains line `index`. Return "" for a heading or a line outside any section."""
    for line in reversed(lines[: index + 1]):
        if _GUEST_HEADING.fullmatch(line):
            return "" if line == lines[index] else line.replace(" ", "")
    return ""


def has_line(content: bytes, line: str) -> bool:
    """Return whether a file contains a line that `WatchedLine.select` has returned."""
    return line in _split_lines(content)


class _LineId(NamedTuple):
    """Identifies a line in different versions of a file. The fields are the same as in `WatchedLine`."""

    key: str
    occurrence: int


class _Preference(NamedTuple):
    """How well a changed line represents a write. Higher values are better, and earlier fields matter more."""

    is_added: bool
    is_added_or_removed: bool
    has_preferred_key: bool
    has_default_key: bool


def _index_lines(content: bytes) -> dict[_LineId, str]:
    counts: Counter[str] = Counter()
    lines = {}
    for line in _split_lines(content):
        key = _read_key(line)
        lines[_LineId(key, counts[key])] = line
        counts[key] += 1
    return lines


def _find_extra_texts(lines: dict[_LineId, str], other_lines: dict[_LineId, str]) -> set[str]:
    """Return the texts that occur more often in `lines` than in `other_lines`."""
    other_counts = Counter(other_lines.values())
    return {text for text, count in Counter(lines.values()).items() if count > other_counts[text]}


def choose_line(path: str, old_content: bytes, new_content: bytes, preferred_key: str) -> WatchedLine:
    """Return the line that best shows what a write has changed in a file.

    Prefer an added line, then a removed line, and then a moved line. Within each group, prefer `preferred_key`.
    """
    old_lines = _index_lines(old_content)
    new_lines = _index_lines(new_content)
    added_texts = _find_extra_texts(new_lines, old_lines)
    removed_texts = _find_extra_texts(old_lines, new_lines)

    def rate(line_id: _LineId) -> _Preference:
        is_added = new_lines.get(line_id) in added_texts
        is_removed = old_lines.get(line_id) in removed_texts
        return _Preference(
            is_added=is_added,
            is_added_or_removed=is_added or is_removed,
            has_preferred_key=line_id.key == preferred_key,
            has_default_key=line_id.key == DEFAULT_KEY,
        )

    line_ids = [*new_lines, *old_lines]  # In a tie, the earliest line of the new content wins.
    changed = [line_id for line_id in line_ids if old_lines.get(line_id) != new_lines.get(line_id)]
    chosen = max(changed, key=rate, default=_LineId(preferred_key, occurrence=0))
    line = WatchedLine(path, chosen.key, occurrence=chosen.occurrence)
    old_text = old_lines.get(chosen, "")
    is_gone = old_text not in new_lines.values()
    if is_gone and not added_texts:
        return line._replace(removed_text=old_text)
    return line
