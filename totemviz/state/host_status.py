"""What the layers above corosync are doing on one node: the HA lock, the client, pmxcfs, and the disk."""

from __future__ import annotations

from enum import Enum, auto

from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.stall_detection import STALL_NS, find_process_stall
from totemviz.state.watchdog import CAUSES_WITH_RENEWED_LOCK, FULL_COUNTDOWN_NS, MISSED_UPDATE_NS, URGENT_NS, FenceCause
from totemviz.state.writes import FileOperationProgress, WriteProgress


class PmxcfsProblem(Enum):
    """Why a running pmxcfs accepts no changes."""

    FAILED = auto()
    READ_ONLY = auto()
    DISCONNECTED = auto()
    NO_COROSYNC = auto()
    JOINING = auto()
    SYNCING = auto()


class Durability(Enum):
    """How close a change is to being stored on disk after a node has applied it in memory."""

    IN_MEMORY = auto()
    IN_PAGE_CACHE = auto()
    ON_DISK = auto()
    WRITE_FAILED = auto()


def is_lock_renewal_failing(node: NodeSnapshot) -> bool:
    """Return whether a renewal of the HA lock has failed, but the LRM is still retrying before it reports the loss."""
    return node.ha_lock == "lost" and node.lrm_state in ("active", "maintenance")


def are_renewals_in_doubt(node: NodeSnapshot, threat: FenceCause | None, now_ns: int) -> bool:
    """Return whether a node might have stopped renewing its HA lock without logging that."""
    lacks_pmxcfs = node.dcdb_mode in ("ERROR", "LEFT") or bool(node.pmxcfs_exit)
    is_cut_off = node.get_silence(now_ns) == "cut off" and not (node.state == "OPERATIONAL" and node.quorate)
    return threat is not None or node.state in ("SILENT", "DOWN") or lacks_pmxcfs or is_cut_off


def is_lock_overdue(node: NodeSnapshot, threat: FenceCause | None, now_ns: int) -> bool:
    """Return whether a held HA lock isn't being renewed. `threat` is why the node will be fenced, or None."""
    if threat not in (None, FenceCause.EXPIRED, FenceCause.FROZEN, *CAUSES_WITH_RENEWED_LOCK):
        return True
    return now_ns - node.ha_lock_renewed_ns > (MISSED_UPDATE_NS if threat else FULL_COUNTDOWN_NS - URGENT_NS)


def can_write(node: NodeSnapshot, now_ns: int) -> bool:
    """Return whether a node is quorate, and its pmxcfs replicates /etc/pve and isn't stalled."""
    return bool(node.quorate) and node.replicates_files and not find_process_stall(node, "pmxcfs", now_ns)


def is_client_waiting(node: NodeSnapshot, write: WriteProgress, now_ns: int) -> bool:
    """Return whether the client of a write on a node is waiting for pmxcfs.

    A command that hasn't ended can also be doing work outside /etc/pve, such as creating disks.
    """
    applied_ns = write.changes[-1].applied.get(write.node, now_ns) if write.changes else now_ns
    is_between_calls = now_ns - applied_ns > STALL_NS and node.dcdb_mode == "SYNCED" and not node.waits
    return write.finished_ns < 0 and not is_between_calls


def list_waiting_writes(state: ClusterState, node: NodeSnapshot, now_ns: int) -> list[WriteProgress]:
    """Return the writes whose clients on a node are waiting for pmxcfs, from the oldest to the latest."""
    own = (write for write in state.writes.values() if write.node == node.info.nodeid)
    return [write for write in own if write.started_ns >= node.booted_ns and is_client_waiting(node, write, now_ns)]


def find_applied_change(write: WriteProgress, nodeid: int) -> FileOperationProgress | None:
    """Return the latest operation of a write that a node has applied, or None if there is none or the write failed."""
    changes = () if write.failed else reversed(write.changes)
    return next((change for change in changes if nodeid in change.applied and (change.result or 0) >= 0), None)


def find_pmxcfs_problem(state: ClusterState, node: NodeSnapshot) -> PmxcfsProblem | None:
    """Return why a running pmxcfs accepts no changes, or None if it does or a recording doesn't show it."""
    if node.dcdb_mode == "ERROR":
        return PmxcfsProblem.FAILED
    if node.quorate is False and state.has_pmxcfs and (node.dcdb_mode or state.is_from_logs):
        return PmxcfsProblem.READ_ONLY
    if node.is_pmxcfs_disconnected:
        return PmxcfsProblem.DISCONNECTED
    if node.dcdb_mode == "SYNCED" or state.is_from_logs or not (node.dcdb_mode or state.is_simulated):
        return None  # A log can omit the end of a resync.
    if not node.corosync_alive:
        return PmxcfsProblem.NO_COROSYNC
    return PmxcfsProblem.SYNCING if node.replicates_files else PmxcfsProblem.JOINING


def count_unapplied_changes(state: ClusterState, node: NodeSnapshot) -> int:
    """Return how many changes from the other members are waiting for the blocked pmxcfs of a node."""
    if not node.corosync_alive or "corosync" in node.waits or node.dcdb_mode != "SYNCED":
        return 0  # Changes from the other nodes don't reach this pmxcfs.
    return max(peer.version for peer in state.nodes.values() if peer.ring_id == node.ring_id) - node.version


def classify_durability(node: NodeSnapshot, change: FileOperationProgress) -> Durability:
    """Return how close a change is to being stored on a node's disk after the node has applied it."""
    if node.info.nodeid in change.durable:
        return Durability.ON_DISK
    if change.get_version(node.info.nodeid) <= node.committed_version:
        return Durability.IN_PAGE_CACHE
    return Durability.WRITE_FAILED if node.dcdb_mode == "ERROR" else Durability.IN_MEMORY


def is_in_maintenance(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a node is in HA maintenance mode. After a reboot, only the HA master's list shows that."""
    is_listed = state.is_simulated and node.is_in_ha_maintenance and node.lrm_state == "wait_for_agent_lock"
    return is_listed or node.lrm_state == "maintenance"
