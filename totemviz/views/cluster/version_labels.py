"""The labels for a node's version of /etc/pve, and for its role in a resync.

In a resync, which follows a membership change, the nodes announce their versions. The node with the newest version
becomes the leader and sends the entries that the other nodes are missing.
"""

from totemviz.events.events import UNKNOWN
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.file_sync import SyncRole
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.views.cluster.scene import IDLE_WIRE, NO_LABEL, Flow, Label, WireScene, create_label
from totemviz.views.drawing.palette import Tone

_TONES: dict[SyncRole | None, Tone] = {
    SyncRole.LEADER: Tone.HEAD,
    SyncRole.OLDER: Tone.DATA,
    SyncRole.UPDATED: Tone.SUCCESS,
}


def label_sync_role(state: ClusterState, node: NodeSnapshot, now_ns: int) -> Label:
    """Return the version that a node has announced in a resync, with its role, or `NO_LABEL` outside a resync."""
    nodeid = node.info.nodeid
    sync = state.find_file_sync(nodeid, now_ns)
    if sync is None or nodeid not in sync.versions:
        return NO_LABEL
    announced = sync.versions[nodeid].version
    if announced == UNKNOWN:
        return NO_LABEL
    if not state.is_simulated and sync.might_have_updated(node):
        return _create_version_label(announced, Tone.DIM).add_prefix("was ")
    if not sync.is_decided(state.nodes):
        return _create_version_label(announced, Tone.HEAD)
    role = sync.find_role(node, is_simulated=state.is_simulated)
    latest = announced
    text = f"{announced} {role}" if role else str(announced)
    if role is SyncRole.UPDATED:
        latest = sync.versions[sync.leader].version
        text = f"{announced} → {latest}"
    is_too_late = role is SyncRole.UPDATED and state.spans.list_pending_resets([nodeid], now_ns)
    label = _create_version_label(text, Tone.DIM if is_too_late else _TONES.get(role, Tone.DIM))
    return label._replace(wordings=(*label.wordings, f"v{latest}"), solid=role is SyncRole.LEADER)


def _create_version_label(version: int | str, tone: Tone, kind: str = "tree_version") -> Label:
    return create_label(kind, tone, f"version {version}", f"v{version}", term="leader")


def format_entries(count: int) -> str:
    """Format a count of /etc/pve entries, such as "1 entry"."""
    return f"{count} entry" if count == 1 else f"{count} entries"


def label_transfer(state: ClusterState, node: NodeSnapshot, now_ns: int) -> WireScene:
    """Return the wire between corosync and pmxcfs, with the entries that a node has sent or adopted in a resync."""
    sync = state.find_file_sync(node.info.nodeid, now_ns)
    if sync is None or not sync.update_count:
        return IDLE_WIRE
    entries = format_entries(sync.update_count)
    if sync.leader == node.info.nodeid:
        return _create_transfer_wire(Flow.BACKWARD, f"sent {entries}")
    if node.info.nodeid in sync.list_updated(state.nodes, is_simulated=state.is_simulated):
        return _create_transfer_wire(Flow.FORWARD, f"got {entries}")
    return IDLE_WIRE


def _create_transfer_wire(flow: Flow, caption: str) -> WireScene:
    return WireScene(flow, Tone.DATA, create_label("sync_updates", Tone.DATA, caption, term="state transfer"))


def label_version(node: NodeSnapshot) -> Label:
    """Return a node's current version, or `NO_LABEL` if that is unknown."""
    is_known = node.version != UNKNOWN and node.pmxcfs_alive
    return _create_version_label(node.version, Tone.DIM, "version") if is_known else NO_LABEL
