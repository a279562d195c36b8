"""The one line of one file that the views show on every node, such as `memory: 4096` in a guest's configuration.

The line follows the user's latest write, unless the scenario names one. `read_watched_value` returns what a node has.
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import TYPE_CHECKING, NamedTuple

from totemviz.pmxcfs.vmlist import parse_guest_path
from totemviz.trace.message_contents import MAX_KEPT_BYTES

if TYPE_CHECKING:
    from totemviz.state.cluster_data import ClusterData

DEFAULT_KEY = "memory"
DEFAULT_FILE = "datacenter.cfg"
"""The file that is watched before the first write, in a cluster without guests."""


class WatchedLine(NamedTuple):
    """Which line the views show.

    Attributes:
        path: The file, relative to /etc/pve.
        key: The text before the line's colon. Without such a line, the file's first line is shown.
        is_pinned: Whether the scenario named the line, so that it doesn't follow the writes.
    """

    path: str
    key: str = DEFAULT_KEY
    is_pinned: bool = False

    @property
    def file_name(self) -> str:
        """The name of the file, without its directory."""
        return self.path.rpartition("/")[2]

    def matches(self, path: str) -> bool:
        """Return whether `path` is the watched file. A guest's configuration is the same file on any node."""
        is_guest = parse_guest_path(path) is not None and self.file_name.partition(".")[0].isdecimal()
        return path == self.path or (is_guest and path.rpartition("/")[2] == self.file_name)


class Presence(StrEnum):
    """Whether a node has the watched line. `UNKNOWN` means that pmxcfs isn't running, or that a recording is silent."""

    PRESENT = auto()
    EMPTY_FILE = auto()
    NO_FILE = auto()
    UNKNOWN = auto()


class WatchedValue(NamedTuple):
    """The watched line on one node.

    Attributes:
        text: The line, or "" unless it is `PRESENT`. It is untrusted text.
        writer: The ID of the node that last changed the file, or 0 if there is no file.
    """

    presence: Presence
    text: str = ""
    writer: int = 0


def _split_lines(content: bytes) -> list[str]:
    text = content[:MAX_KEPT_BYTES].decode(errors="replace")
    is_binary = text.count("\N{REPLACEMENT CHARACTER}") > len(text) / 10
    return ["(binary data)"] if is_binary else [line.strip() for line in text.splitlines() if line.strip()]


def select_line(content: bytes, key: str) -> str:
    """Return the line of a file that starts with `key` and a colon, or else its first line, or "" if it is blank."""
    lines = _split_lines(content)
    return next((line for line in lines if line.partition(":")[0] == key), lines[0] if lines else "")


def choose_key(old: bytes, new: bytes, current: str) -> str:
    """Return the key of a line that a write changes from the content `old` to `new`, preferring the key `current`."""
    old_lines = set(_split_lines(old))
    keys = [line.partition(":")[0] for line in _split_lines(new) if line not in old_lines]
    return next((key for key in (current, DEFAULT_KEY) if key in keys), keys[0] if keys else current)


def find_watched_line(state: ClusterData) -> WatchedLine | None:
    """Return the line that the views show, or None for a recording that hasn't shown a write yet.

    Before the first write of a simulation, this is the memory of the first guest.
    """
    if state.files.watched is not None or not state.is_simulated:
        return state.files.watched
    guest = next(iter(state.guests.values()), None)
    return WatchedLine(DEFAULT_FILE if guest is None else f"{guest.vmid}.conf")


def find_watched_path(state: ClusterData, nodeid: int, line: WatchedLine | None = None) -> str:
    """Return the path under which a node has the watched file, or "" if the node isn't known to have it."""
    watched, replica = line or find_watched_line(state), state.files.replicas.get(nodeid)
    if watched is None or replica is None:
        return ""
    if watched.path in replica.entries:
        return watched.path
    directories = (f"nodes/{node.info.name}/{kind}" for node in state.nodes.values() for kind in ("qemu-server", "lxc"))
    paths = (f"{directory}/{watched.file_name}" for directory in directories)
    return next((path for path in paths if path in replica.entries and watched.matches(path)), "")


def read_watched_value(state: ClusterData, nodeid: int, line: WatchedLine | None = None) -> WatchedValue:
    """Return what a node has in `line`, or by default in the watched line.

    In a capture, this is inferred from the writes that the node has received, because pmxcfs could have rejected them.
    """
    watched, replica = line or find_watched_line(state), state.files.replicas.get(nodeid)
    if watched is not None and replica is not None:
        entry = replica.entries.get(find_watched_path(state, nodeid, watched))
        if entry is None or entry.is_directory:
            return WatchedValue(Presence.NO_FILE)
        content, writer = entry.data, entry.writer
    elif watched is not None and (captured := state.files.captured.get((nodeid, watched.path))):
        content, writer = captured
    else:
        return WatchedValue(Presence.UNKNOWN)
    text = select_line(content, watched.key)
    return WatchedValue(Presence.PRESENT if text else Presence.EMPTY_FILE, text, writer)
