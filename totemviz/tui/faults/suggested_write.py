"""The default write, which changes one number in a guest's configuration and needs no input from the user."""

from __future__ import annotations

import re
from itertools import count
from posixpath import basename

from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.watched_values import FIRST_KEY, find_watched_line, find_watched_path
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path
from totemviz.sim.interventions import WriteFile, WriteInPlace

MAX_CONTENT_BYTES = 200
FIRST_VMID = 100

_INCREMENTS = {"cores": 2, "memory": 2048}
"""The amount to add to each setting. The file never gets shorter, so it can be overwritten in place."""


def suggest_write(state: ClusterState, nodeid: int) -> WriteInPlace | WriteFile:
    """Return a single-message write that increases the watched value, which is the value shown in the rack.

    If the watched file has no such value, another guest's file is changed. If no guest exists, the write creates one.
    If `nodeid` is 0, the first node on which pmxcfs is running is used.
    """
    nodeid = nodeid or min(state.files.replicas or state.nodes)
    source = nodeid if nodeid in state.files.replicas else min(state.files.replicas, default=0)
    entries = state.files.replicas[source].entries if source else {}
    watched = find_watched_line(state)
    key = watched.key if watched and watched.key in _INCREMENTS else FIRST_KEY
    line = re.compile(rf"^{key}: (\d{{1,9}})$", re.MULTILINE)
    guest_paths = sorted(filter(parse_guest_path, entries))
    for path in filter(None, (find_watched_path(state, source), *guest_paths)):
        content = entries[path].data.decode(errors="replace")
        is_plain = len(content) <= MAX_CONTENT_BYTES and content.isascii() and content.replace("\n", "").isprintable()
        if is_plain and line.search(content):
            # A pending or lost write might have used a higher value, which this write must not repeat.
            earlier = (write.content.decode(errors="replace") for write in state.writes.values())
            highest = max(map(int, line.findall("\n".join((content, *earlier)))))
            changed = line.sub(f"{key}: {highest + _INCREMENTS[key]}", content, count=1)
            return WriteInPlace(node=nodeid, path=path, content=changed)
    used_names = {basename(path) for path in (*guest_paths, *(write.path for write in state.writes.values()))}
    name = next(f"{vmid}.conf" for vmid in count(FIRST_VMID) if f"{vmid}.conf" not in used_names)
    cores = _INCREMENTS["cores"] * (len(state.writes) + 1)
    return WriteFile(node=nodeid, path=f"qemu-server/{name}", content=f"cores: {cores}\nmemory: 2048\n")
