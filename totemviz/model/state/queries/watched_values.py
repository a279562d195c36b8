"""Determines which line is watched, and reads its value on each node.

The line's *key* is its first word.
"""

from totemviz.events.state_table import NEUTRAL_STATES
from totemviz.events.status import Part
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.file_trees import Replica
from totemviz.model.state.records.files import StoredWrite
from totemviz.model.state.records.watched_line import Presence, WatchedLine, WatchedValue, choose_line

DEFAULT_FILE = "datacenter.cfg"
"""The file that is watched before the first write, in a cluster without guests."""

FIRST_KEY = "cores"
"""The key of the line that is watched before the first write.

`memory` isn't used because users mistake `memory: 2048` for the node's RAM.
"""


def choose_lost_line(state: ClusterData, write: StoredWrite, preferred_key: str) -> WatchedLine:
    """Return a line in which a lost write differs from the surviving file."""
    remaining_content = b""
    if state.files.replicas:
        first_nodeid = min(state.files.replicas)  # No node has the write, so any node will do.
        remaining_content = read_content(state, first_nodeid, WatchedLine(write.path))
    line = choose_line(write.path, remaining_content, write.content, preferred_key)
    return line._replace(removed_text="")  # The write is lost, so it hasn't removed anything.


def read_content(state: ClusterData, nodeid: int, line: WatchedLine) -> bytes:
    """Return the content of the file with `line` on a simulated node, which is empty if the node lacks the file."""
    path = find_watched_path(state, nodeid, line)
    return state.files.replicas[nodeid].entries[path].data if path else b""


def find_watched_line(state: ClusterData) -> WatchedLine | None:
    """Return the line that the views show, or None for a recording that hasn't shown a write yet.

    Before the first write of a simulation, this is the number of cores of the first guest.
    """
    if state.files.watched is not None or not state.is_simulated:
        return state.files.watched
    guest = next(iter(state.guests.values()), None)
    path = DEFAULT_FILE if guest is None else f"{guest.vmid}.conf"
    return WatchedLine(path, FIRST_KEY)


def find_watched_path(state: ClusterData, nodeid: int, line: WatchedLine | None = None) -> str:
    """Return the path under which a node has the watched file, or "" if the node isn't known to have it."""
    watched = line or find_watched_line(state)
    replica = state.files.replicas.get(nodeid)
    return _find_path(state, replica, watched) if watched and replica else ""


def _find_path(state: ClusterData, tree: Replica, line: WatchedLine) -> str:
    """Return the path of the file that contains `line`, or "". A guest's file can be in any node's directory."""
    if line.path in tree.entries:
        return line.path
    for node in state.nodes.values():
        for guest_directory in ("qemu-server", "lxc"):
            path = f"nodes/{node.info.name}/{guest_directory}/{line.file_name}"
            if path in tree.entries and line.matches(path):
                return path
    return ""


def read_from_tree(state: ClusterData, tree: Replica | None, line: WatchedLine) -> WatchedValue:
    """Return the value of `line` in a replica of /etc/pve. If `tree` is None, the value is unknown."""
    if tree is None:
        return WatchedValue(Presence.UNKNOWN)
    entry = tree.entries.get(_find_path(state, tree, line))
    if entry is None:
        return WatchedValue(Presence.NO_FILE)
    if entry.is_directory:
        return WatchedValue(Presence.DIRECTORY)
    return line.select(entry.data)._replace(writer=entry.writer)


def read_watched_value(state: ClusterData, nodeid: int, line: WatchedLine | None = None) -> WatchedValue:
    """Return the value of `line` in a node's pmxcfs. `line` defaults to the watched line.

    For a capture, the value is inferred from the writes that the node has received. It isn't certain, because pmxcfs
    might have rejected them.
    """
    watched = line or find_watched_line(state)
    if watched is None:
        return WatchedValue(Presence.UNKNOWN)
    captured = state.files.captured.get((nodeid, watched.path))
    if captured is None or not _might_apply_writes(state, nodeid):
        return read_from_tree(state, state.files.replicas.get(nodeid), watched)
    return watched.select(captured.content)._replace(writer=captured.writer)


def _might_apply_writes(state: ClusterData, nodeid: int) -> bool:
    """Return whether pmxcfs on a recorded node might have applied the writes that corosync received."""
    node = state.nodes.get(nodeid)
    has_left = node is not None and (node.is_powered_off or node.dcdb_mode == "LEFT")
    has_known_problem = state.spans.get_state(nodeid, Part.PMXCFS) not in NEUTRAL_STATES
    return not has_left and not has_known_problem
