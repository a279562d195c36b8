"""The slow facts about nodes and guests, such as a disk that hangs, read from the state of the cluster.

A fact is the status of one component. `totemviz.state.cluster_facts` reads those that depend on several nodes, and
`totemviz.state.fact_log` records how all of them change.
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import NamedTuple

import msgspec

from totemviz.state.cluster import ClusterState
from totemviz.state.guest import STOPPED_STATES, GuestSnapshot
from totemviz.state.node import LEFT_CLEANLY, STOPPING, UNJOINED_MODES, NodeSnapshot, ProcessWait
from totemviz.state.votes import can_keep_reforming, is_quorum_stale
from totemviz.state.watchdog import PASSING_CAUSES, WatchdogState, explain_late_update, read_watchdog
from totemviz.trace import events as ev

CLEAN_EXIT_REASONS = ("signal", "stopped")
"""The values of `DaemonExited.reason` for a requested stop."""


class Component(StrEnum):
    """The part of the cluster that a fact is about. The values are the names of the Timeline view's lanes.

    `MEMBERSHIP` and `QDEVICE` belong to the whole cluster, `GUEST` to a guest, and all others to a node.
    """

    NETWORK = "network"
    DISK = "disk"
    PMXCFS = "pmxcfs"
    COROSYNC = "corosync"
    QUORUM = "quorum"
    WATCHDOG = "watchdog"
    HOST = "host"
    MEMBERSHIP = "membership"
    QDEVICE = "QDevice"
    GUEST = "guest"


NODE_COMPONENTS = tuple(Component)[: tuple(Component).index(Component.HOST) + 1]
"""The components that each node has, in display order."""


class FactKey(NamedTuple):
    """What a fact is about.

    Attributes:
        owner: A node ID, a guest's service ID such as `vm:130`, or 0 for the whole cluster.
        component: The owner's component, such as its disk.
    """

    owner: int | str
    component: Component


class Status(StrEnum):
    """The status of a component. `analysis/history/lanes.toml` has the words for each one."""

    UNKNOWN = auto()
    UNUSED = auto()
    # Hosts. All components of a node share the status of a host that has no power.
    ONLINE = auto()
    SHUTTING_DOWN = auto()
    OFFLINE = auto()
    POWERED_OFF = auto()
    REBOOTING = auto()
    FENCED = auto()
    BOOT_STALLED = auto()
    # Disks
    DISK_RESPONDS = auto()
    DISK_REPLACED = auto()
    DISK_SATURATED = auto()
    DISK_SLOW = auto()
    DISK_SKIPS_SYNCS = auto()
    DISK_STALLED = auto()
    DISK_HUNG = auto()
    DISK_FULL = auto()
    DISK_FAILS = auto()
    # Daemons
    RUNNING = auto()
    NOT_RUNNING = auto()
    STOPPING = auto()
    STOPPED = auto()
    KILLED = auto()
    CRASHED = auto()
    EXITED = auto()
    PAUSED = auto()
    BLOCKED = auto()
    BLOCKED_BY_DISK = auto()
    BLOCKED_IN_FSYNC = auto()
    BLOCKED_BY_PMXCFS = auto()
    BLOCKED_BY_COROSYNC = auto()
    STALLED = auto()
    SILENT = auto()
    CONNECTING = auto()
    DISCONNECTED = auto()
    LEFT_GROUP = auto()
    RESYNCING = auto()
    FAILED = auto()
    # Quorum
    QUORATE = auto()
    NO_QUORUM = auto()
    QUORUM_OUTDATED = auto()
    QUORUM_PENDING = auto()
    NO_COROSYNC = auto()
    # Watchdogs
    ARMED = auto()
    CLOCK_SET_BACK = auto()
    UPDATE_OVERDUE = auto()
    NOT_UPDATED = auto()
    COUNTING_DOWN = auto()
    RESET_DUE = auto()
    EXPIRED = auto()
    BROKEN = auto()
    # Networks
    LINKS_UP = auto()
    OTHER_LINKS_UP = auto()
    REACHABLE = auto()
    NIC_DOWN = auto()
    NIC_HUNG = auto()
    ISOLATED = auto()
    HEARS_NO_PEERS = auto()
    LINKS_CUT = auto()
    KNET_LINK_DOWN = auto()
    PACKET_LOSS = auto()
    HIGH_LATENCY = auto()
    # The membership
    STARTING = auto()
    FORMING = auto()
    SYNCHRONIZING = auto()
    COMPLETE = auto()
    INCOMPLETE = auto()
    SPLIT = auto()
    NO_MEMBERS = auto()
    # The QDevice
    AWAITING_VOTE = auto()
    VOTES_FOR_ALL = auto()
    VOTES_FOR_SOME = auto()
    VOTES_FOR_NONE = auto()
    VOTE_MISSING = auto()
    QDEVICE_ERRORS = auto()
    QNETD_OFFLINE = auto()
    # Guests
    RUNS_ON_NODE = auto()
    ASSIGNED_TO_NODE = auto()
    RUNS_TWICE = auto()
    STARTED_TWICE = auto()
    FROZEN_WITH_NODE = auto()
    DOWN = auto()
    DOWN_WITH_ERROR = auto()
    MAYBE_DOWN = auto()
    AWAITING_FENCING = auto()
    RECOVERING = auto()


OFFLINE_STATUSES = frozenset({Status.OFFLINE, Status.POWERED_OFF, Status.REBOOTING, Status.FENCED, Status.BOOT_STALLED})
QUORATE_STATUSES = frozenset({Status.QUORATE, Status.QUORUM_PENDING})
"""The statuses of a node that reports quorum. A change from one to the other is neither a loss nor a recovery."""

GUEST_OUTAGES = frozenset(
    {Status.DOWN, Status.MAYBE_DOWN, Status.DOWN_WITH_ERROR, Status.AWAITING_FENCING, Status.RECOVERING}
)
DUPLICATE_STATUSES = frozenset({Status.RUNS_TWICE, Status.STARTED_TWICE})
"""The statuses of a guest with several instances. `STARTED_TWICE` means that an instance is on a frozen host."""

BLOCKED_STATUSES = frozenset(
    {
        Status.PAUSED,
        Status.BLOCKED,
        Status.BLOCKED_BY_DISK,
        Status.BLOCKED_IN_FSYNC,
        Status.BLOCKED_BY_PMXCFS,
        Status.BLOCKED_BY_COROSYNC,
    }
)


class Fact(msgspec.Struct, frozen=True, gc=False):
    """The status of a component, with the details that the status needs.

    Attributes:
        nodes: The IDs of the other nodes that are involved, such as those that can't be reached or aren't members.
        name: The name of the file, NIC, link, or disk profile, the reason for a failure, or the direction
            (`to` or `from`) of links that are cut one way.
        amount: A packet loss in percent, or a latency in nanoseconds.
        is_maximum: Whether `amount` is only an upper limit.
        memberships: The node IDs of each membership, starting with the one that has the most votes.
        lacks_quorum: Whether none of these memberships has quorum.
        is_inferred: Whether a recording only implies the fact.
        is_size_known: Whether the first membership is known to have no other members.
        omits_nodes: Whether a split leaves out nodes whose membership is still forming or is unknown.
        votes: The votes in the first membership, or 0 if the number of nodes is shown instead.
    """

    status: Status
    nodes: tuple[int, ...] = ()
    name: str = ""
    amount: float = 0
    is_maximum: bool = False
    memberships: tuple[tuple[int, ...], ...] = ()
    lacks_quorum: bool = False
    is_inferred: bool = False
    is_size_known: bool = True
    omits_nodes: bool = False
    votes: int = 0


UNKNOWN_FACT = Fact(Status.UNKNOWN)
_UNUSED, _RUNNING, _ONLINE = Fact(Status.UNUSED), Fact(Status.RUNNING), Fact(Status.ONLINE)
_DISK_RESPONDS, _QUORATE, _SHUTTING_DOWN = Fact(Status.DISK_RESPONDS), Fact(Status.QUORATE), Fact(Status.SHUTTING_DOWN)

_DISK_FAULTS = {
    "stuck": Status.DISK_HUNG,
    "full": Status.DISK_FULL,
    "slow": Status.DISK_SLOW,
    "lies": Status.DISK_SKIPS_SYNCS,
}
_WATCHDOG_STATUSES = {
    WatchdogState.UNKNOWN: Status.UNKNOWN,
    WatchdogState.IDLE: Status.UNUSED,
    WatchdogState.ARMED: Status.ARMED,
    WatchdogState.COUNTING: Status.COUNTING_DOWN,
    WatchdogState.EXPIRED: Status.RESET_DUE,
    WatchdogState.BROKEN: Status.BROKEN,
}


def read_node_facts(state: ClusterState, node: NodeSnapshot, now_ns: int) -> dict[Component, Fact]:
    """Return the facts about a node at the virtual time `now_ns`, with each component before those that wait for it.

    The network is missing, because it depends on the other nodes too.
    """
    if node.is_powered_off:
        facts = dict.fromkeys(NODE_COMPONENTS[1:], read_power_off(state, node))
        if state.is_simulated and (node.disk_fault or node.is_disk_hung(now_ns)):  # A reset doesn't repair the disk.
            facts[Component.DISK] = _read_disk(state, node, now_ns)
        return facts
    corosync = read_corosync(state, node, now_ns)
    has_booted = node.booted_ns >= 0 and not node.state_text
    is_online = state.is_simulated or corosync.status is Status.RUNNING or has_booted
    host = _ONLINE if is_online else Fact(Status.SILENT) if node.is_missed_by_ha else UNKNOWN_FACT
    return {
        Component.HOST: _SHUTTING_DOWN if node.is_shutting_down else host,
        Component.DISK: _read_disk(state, node, now_ns),
        Component.PMXCFS: read_pmxcfs(state, node),
        Component.COROSYNC: corosync,
        Component.QUORUM: _read_quorum(state, node),
        Component.WATCHDOG: read_watchdog_fact(state, node, now_ns),
    }


def read_watchdog_fact(state: ClusterState, node: NodeSnapshot, now_ns: int) -> Fact:
    """Return the fact about the watchdog of a powered-on node at the virtual time `now_ns`.

    Late updates are normal, so they are reported in only two cases: a fault on this node or in the network can keep
    preventing the update, or a watchdog is already counting down for a cause that might also affect this node. In the
    second case, a forecast can name both nodes.
    """
    watchdog = read_watchdog(node, now_ns)
    if watchdog.risk:
        return Fact(Status.NOT_UPDATED, is_inferred=watchdog.is_inferred)
    if watchdog.state is WatchdogState.ARMED and watchdog.is_late(now_ns):
        can_last = explain_late_update(node, now_ns) not in PASSING_CAUSES or can_keep_reforming(state)
        can_last |= watchdog.reset_ns == node.overdue_reset_ns  # A repair doesn't update the watchdog.
        if can_last or any(read_watchdog(peer, now_ns).cause in PASSING_CAUSES for peer in state.nodes.values()):
            return Fact(Status.UPDATE_OVERDUE)
    if now_ns < node.clock_catches_up_ns and watchdog.state is WatchdogState.ARMED:
        return Fact(Status.CLOCK_SET_BACK)
    if watchdog.state is WatchdogState.EXPIRED and node.expiry_reason in ("timeout", "clock"):
        return Fact(Status.EXPIRED)  # If a daemon has died, the reset is just as certain, but nothing has expired.
    is_inferred = watchdog.is_inferred and watchdog.state is WatchdogState.COUNTING
    return Fact(_WATCHDOG_STATUSES[watchdog.state], is_inferred=is_inferred)


def read_power_off(state: ClusterState, node: NodeSnapshot) -> Fact:
    """Return why a node without power is offline."""
    if node.is_boot_stalled:
        return Fact(Status.BOOT_STALLED)
    if node.is_fenced:
        return Fact(Status.FENCED)
    if node.is_rebooting:
        return Fact(Status.REBOOTING)
    return Fact(Status.POWERED_OFF if state.is_simulated else Status.OFFLINE)


def get_disk_fault_status(fault: str) -> Status:
    """Return the status of a disk that has a fault of `DiskFaulted`, such as `stuck`."""
    return _DISK_FAULTS.get(fault, Status.DISK_FAILS)


def _read_disk(state: ClusterState, node: NodeSnapshot, now_ns: int) -> Fact:
    if node.stalled_until_ns > now_ns and node.disk_fault != "stuck":
        return Fact(Status.DISK_STALLED)
    if node.disk_fault:
        return Fact(get_disk_fault_status(node.disk_fault))
    has_backlog = any(wait.is_for_disk and wait.since_ns < node.loaded_until_ns for wait in node.waits.values())
    if node.loaded_until_ns > now_ns or has_backlog:
        return Fact(Status.DISK_SATURATED)
    if node.disk != node.info.disk:
        return Fact(Status.DISK_REPLACED, name=node.disk)
    return _DISK_RESPONDS if state.is_simulated else UNKNOWN_FACT


def _describe_wait(state: ClusterState, process: str, wait: ProcessWait) -> Fact:
    if not state.is_simulated:
        return Fact(Status.BLOCKED)
    if not wait.is_for_disk:
        return Fact(Status.PAUSED)
    if blocker := wait.find_blocker(process):  # In the article model, the daemons share a thread.
        return Fact(Status.BLOCKED_BY_PMXCFS if blocker == "pmxcfs" else Status.BLOCKED_BY_COROSYNC)
    return Fact(Status.BLOCKED_IN_FSYNC, name=wait.file) if wait.file else Fact(Status.BLOCKED_BY_DISK)


def _describe_exit(state: ClusterState, reason: str) -> Fact:
    """Return the fact about a daemon that has ended. In a recording, `killed` stands for any unclean end."""
    if reason == "killed" and state.is_simulated:
        return Fact(Status.KILLED)
    return Fact(Status.CRASHED if reason in ("killed", "crashed") else Status.STOPPED)


def read_pmxcfs(state: ClusterState, node: NodeSnapshot) -> Fact:
    """Return the fact about pmxcfs on a node, without regard to the node's power."""
    if node.pmxcfs_exit == "missing":
        return Fact(Status.NOT_RUNNING)
    if node.pmxcfs_exit:
        return _describe_exit(state, node.pmxcfs_exit)
    if node.dcdb_mode == "ERROR":
        return Fact(Status.FAILED)
    if node.dcdb_mode == "LEFT":
        return Fact(Status.LEFT_GROUP)
    if (wait := node.waits.get("pmxcfs")) is not None:
        return _describe_wait(state, "pmxcfs", wait)
    if node.is_pmxcfs_stopping:
        return Fact(Status.STOPPING)
    lacks_corosync = state.is_from_logs and node.pmxcfs_alive and node.state == "DOWN"
    is_unjoined = node.dcdb_mode in UNJOINED_MODES and (state.is_simulated or not node.has_joined_group)
    if lacks_corosync or node.is_pmxcfs_disconnected or is_unjoined:
        has_failed = node.has_joined_group or (lacks_corosync and node.state_text not in CLEAN_EXIT_REASONS)
        return Fact(Status.DISCONNECTED if has_failed else Status.CONNECTING)
    if state.is_simulated and node.dcdb_mode in ("START_SYNC", "UPDATE"):  # A log can omit the end of a resync.
        return Fact(Status.RESYNCING)
    if node.has_pmxcfs_traffic and not (node.pmxcfs_alive or node.state in ("SILENT", "DOWN")):
        return Fact(Status.RUNNING, is_inferred=True)
    return _RUNNING if node.pmxcfs_alive else UNKNOWN_FACT


def read_corosync(state: ClusterState, node: NodeSnapshot, now_ns: int) -> Fact:
    """Return the fact about corosync on a node at the virtual time `now_ns`, without regard to the node's power."""
    if node.state == "DOWN":
        if node.booted_ns >= node.state_since_ns:
            return _UNUSED  # It is about to start.
        if node.state_text in ("killed", *CLEAN_EXIT_REASONS):
            return _describe_exit(state, node.state_text)
        reason = "" if node.state_text == "unexpectedly" else node.state_text
        return Fact(Status.EXITED, name="corosync.conf is outdated" if node.has_outdated_conf else reason)
    if (wait := node.waits.get("corosync")) is not None:
        return _describe_wait(state, "corosync", wait)
    if (silence := node.get_silence(now_ns)) and silence not in ("cut off", "missed"):
        reason = "down, hung, or unreachable" if silence in ("gone", "silent") and not state.is_from_logs else ""
        status = Status.STALLED if silence == ev.STALLED else Status.SILENT
        return Fact(status, name=reason, is_inferred=state.is_from_logs and status is Status.SILENT)
    if node.state_text == LEFT_CLEANLY:
        return Fact(Status.STOPPED, name="" if state.is_from_logs else "no packets since", is_inferred=True)
    return Fact(Status.STOPPING) if node.state_text == STOPPING else _read_running_corosync(state, node, now_ns)


def _read_running_corosync(state: ClusterState, node: NodeSnapshot, now_ns: int) -> Fact:
    """Return whether corosync is known to be running. The caller must have ruled out any known problem."""
    is_cut_off = node.get_silence(now_ns) == "cut off"
    is_isolated = is_cut_off and node.state == "SILENT"
    if is_cut_off and node.state and not state.is_from_logs:
        return Fact(Status.RUNNING, is_inferred=True)  # A capture reports an isolation only if the node kept running.
    if (is_isolated or not node.state) and state.is_from_logs and state.is_corosync_reporting(node.info.nodeid):
        return _RUNNING
    if node.state_text == ev.STALLED and node.corosync_resumed_ns > node.state_since_ns:
        return _RUNNING
    if state.is_from_logs and not node.state and node.corosync_resumed_ns == node.state_since_ns >= 0:
        return _RUNNING  # It has logged the end of its pause.
    if node.state in ("", "SILENT") or node.is_suspected(now_ns) or might_have_stopped_token(state, node):
        return UNKNOWN_FACT
    return Fact(Status.RUNNING, is_inferred=True) if node.is_inferred else _RUNNING


def might_have_stopped_token(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a node is known only from the logs of its peers, which have lost the token for no known reason."""
    if not (state.is_from_logs and node.is_inferred) or state.is_corosync_reporting(node.info.nodeid):
        return False
    peers = [state.nodes[nodeid] for nodeid in node.members if nodeid in state.nodes]
    is_explained = any(peer.state in ("DOWN", "SILENT") for peer in peers)
    return not is_explained and any(peer.state == "GATHER" and not peer.is_gather_unlogged for peer in peers)


def _read_quorum(state: ClusterState, node: NodeSnapshot) -> Fact:
    if node.quorate is None and node.state == "DOWN":
        # After a boot, corosync is about to start. In a recording, it might have restarted unnoticed.
        has_ended = state.is_simulated and node.corosync_started_ns > node.booted_ns
        return Fact(Status.NO_COROSYNC) if has_ended else _UNUSED
    is_syncing = not state.is_simulated and node.ring_members and node.synced_ring_id not in (None, node.ring_id)
    if node.quorate is None and node.reported_quorate and is_syncing and not node.is_inferred:
        return Fact(Status.QUORUM_PENDING)
    if state.is_simulated and is_quorum_stale(state, node):
        return Fact(Status.QUORUM_PENDING)
    if not node.is_quorum_known:
        return UNKNOWN_FACT
    is_mounted = state.has_pmxcfs and not node.pmxcfs_exit
    return _QUORATE if node.quorate else Fact(Status.NO_QUORUM, name="/etc/pve" if is_mounted else "")


def read_guest_fact(state: ClusterState, guest: GuestSnapshot) -> Fact:
    """Return where a guest runs, or why it doesn't."""
    is_fenced = guest.state == "fence" or guest.is_being_recovered
    if state.is_simulated and guest.runs_on:  # The guest might still be running on a node that hasn't been reset.
        is_frozen = any(state.nodes[nodeid].is_frozen for nodeid in guest.runs_on)
        if guest.runs_on[1:]:
            return Fact(Status.STARTED_TWICE if is_frozen else Status.RUNS_TWICE, guest.runs_on)
        return Fact(Status.FROZEN_WITH_NODE if is_frozen else Status.RUNS_ON_NODE, guest.runs_on)
    if guest.state == "fence" and not state.is_simulated and guest.down_since_ns < 0:
        return UNKNOWN_FACT  # The HA master can give up on a node before the watchdog resets it.
    if (
        guest.stop_reason in ("unreachable", "recoverable")
        and guest.down_since_ns >= 0
        and not guest.is_being_recovered
    ):
        return Fact(Status.MAYBE_DOWN)
    if is_fenced:
        return Fact(Status.RECOVERING if guest.is_being_recovered else Status.AWAITING_FENCING)
    if guest.runs_on:  # A log can omit the stop on the previous node.
        return Fact(Status.ASSIGNED_TO_NODE if guest.is_start_inferred else Status.RUNS_ON_NODE, guest.runs_on[-1:])
    if guest.problem:
        return Fact(Status.DOWN_WITH_ERROR, (guest.problem_node,), guest.problem)
    if not guest.stop_reason:
        return UNKNOWN_FACT
    has_failed = guest.stop_reason in ("host", "crashed") and not (state.is_simulated and guest.state in STOPPED_STATES)
    return Fact(Status.DOWN if has_failed or guest.is_start_requested else Status.STOPPED)
