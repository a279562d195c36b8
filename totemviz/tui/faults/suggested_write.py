"""The default write, which changes one number in a guest's configuration and needs no input from the user.

The number is on the watched line, so the Cluster view follows it from node to node.
"""

import re
from itertools import count
from posixpath import basename

from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.watched_values import FIRST_KEY, find_watched_line, find_watched_path
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path
from totemviz.sim.interventions import WriteFile, WriteInPlace

MAX_CONTENT_BYTES = 200
"""The maximum size of a file that the default write can change."""

FIRST_VMID = 100

_INCREMENTS = {"cores": 2, "memory": 2048}
"""The amount to add to each setting. The file never gets shorter, so it can be overwritten in place."""


def suggest_write(state: ClusterState, nodeid: int) -> WriteInPlace | WriteFile:
    """Return a single-message write that increases the watched value.

    If the watched file has no such value, another guest's file is changed. If no guest exists, the write creates one.
    If `nodeid` is 0, the first node on which pmxcfs is running is used.
    """
    replicas = state.files.replicas  # Only the nodes that are running pmxcfs have a replica.
    nodeid = nodeid or min(replicas or state.nodes)
    if not replicas:
        return _create_guest(state, nodeid, guest_paths=[])

    source_nodeid = nodeid if nodeid in replicas else min(replicas)
    entries = replicas[source_nodeid].entries
    guest_paths = sorted(path for path in entries if parse_guest_path(path))
    watched_path = find_watched_path(state, source_nodeid)
    candidates = [watched_path, *guest_paths] if watched_path else guest_paths
    for path in candidates:
        content = entries[path].data.decode(errors="replace")
        if _is_short_text(content) and (changed := _increase_setting(state, content)):
            return WriteInPlace(node=nodeid, path=path, content=changed)
    return _create_guest(state, nodeid, guest_paths)


def _is_short_text(content: str) -> bool:
    return len(content) <= MAX_CONTENT_BYTES and content.isascii() and content.replace("\n", "").isprintable()


def _increase_setting(state: ClusterState, content: str) -> str | None:
    """Return a file's content with a higher value for the watched setting, or None if the file lacks that setting."""
    watched = find_watched_line(state)
    key = watched.key if watched and watched.key in _INCREMENTS else FIRST_KEY
    setting = re.compile(rf"^{key}: (\d{{1,9}})$", re.MULTILINE)
    used_values = setting.findall(content)
    if not used_values:
        return None
    # A pending or lost write might have used a higher value, which this write must not repeat.
    for write in state.writes.values():
        used_values += setting.findall(write.content.decode(errors="replace"))
    new_value = max(map(int, used_values)) + _INCREMENTS[key]
    return setting.sub(f"{key}: {new_value}", content, count=1)


def _create_guest(state: ClusterState, nodeid: int, guest_paths: list[str]) -> WriteFile:
    """Return a write that creates a VM with the lowest VMID that isn't used by a guest or an earlier write."""
    written_paths = [write.path for write in state.writes.values()]
    used_names = {basename(path) for path in guest_paths + written_paths}
    vmid = next(vmid for vmid in count(FIRST_VMID) if f"{vmid}.conf" not in used_names)
    # The number grows with each write, so that the user can tell the writes apart.
    cores = _INCREMENTS["cores"] * (len(state.writes) + 1)
    return WriteFile(node=nodeid, path=f"qemu-server/{vmid}.conf", content=f"cores: {cores}\nmemory: 2048\n")
