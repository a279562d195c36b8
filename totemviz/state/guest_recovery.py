"""What an HA-managed guest that is down is waiting for, and by when HA will start it again.

The obstacle is a fact about the present. A deadline is added only while the guest waits for a timeout that hasn't
passed yet, nothing else is wrong with the quorate partition, and no node is about to join it. The remaining steps of
pve-ha-manager then take a known number of rounds, whatever happened earlier.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from totemviz.ha.daemon_base import IDLE_ROUND_S, ROUND_S
from totemviz.ha.file_formats import (
    MANAGER_STATUS_PATH,
    LrmStatus,
    ManagerStatus,
    decode_json,
    get_guest_config_path,
    get_lrm_status_path,
)
from totemviz.ha.node_status import FENCE_DELAY_S
from totemviz.ha.syscalls import SyscallError
from totemviz.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.state.cluster import ClusterState
from totemviz.state.guest import MIGRATING_STATES, STOPPED_STATES, GuestSnapshot
from totemviz.state.node import MAX_STARTUP_NS, NodeSnapshot
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.votes import can_keep_quorum, find_unreachable_peers, has_degraded_link
from totemviz.state.watchdog import WatchdogState, read_watchdog
from totemviz.units import SECOND

_Status = TypeVar("_Status", ManagerStatus, LrmStatus)

MANAGER_LOCK = "ha_manager_lock"

ROUND_NS = ROUND_S * SECOND
LOCK_EXPIRY_NS = (LOCK_TIMEOUT_S + 1) * SECOND
"""The age at which a lock expires. The timeout must be exceeded, in whole seconds."""

MAX_LOCK_EXPIRY_NS = (LOCK_TIMEOUT_S + 15) * SECOND
"""The maximum age that a failed node's HA lock can reach before a running HA master notices its expiry."""

LOCK_RETRY_NS = (IDLE_ROUND_S + 2) * SECOND
"""The longest time that a waiting HA daemon needs to take a lock that has expired."""

START_NS = 5 * SECOND
"""The time that is allowed for starting a guest, and for rounds that take slightly longer than planned."""


class RecoveryObstacle(StrEnum):
    """What prevents a guest from starting when it should be running.

    HA needs the HA master's node. It also needs the guest's node if that node is in the quorate partition.

    Attributes:
        UNMANAGED: HA ignores the guest.
        GIVEN_UP: The guest is in the error state.
        NO_QUORUM: No node has quorum and will keep it.
        CONFIG_LOST: The guest's configuration is no longer in /etc/pve.
        CONFIG_MOVED: The user has moved the guest's configuration to another node, without telling HA.
        FROZEN: The guest is in the freeze state.
        FREEZE_REQUESTED: The guest's node is missing, and its last LRM status will make the HA master freeze the guest.
        SHUTDOWN: The guest's node is shutting down.
        DISK: pmxcfs on a node that HA needs waits for a hung disk, or has failed on one that is full or has errors.
        PMXCFS_START: corosync on such a node has just started, and pmxcfs hasn't joined its CPG group yet.
        PMXCFS: pmxcfs on such a node is stopped, blocked, not connected, or has failed.
        SYNCING: pmxcfs on such a node is still synchronizing /etc/pve.
        CLOCK: The clock of such a node was set back, so its HA daemons can sleep.
        LRM_STALLED: The LRM on the guest's node is blocked, although pmxcfs works.
        LRM_STOPPED: The guest's node is a member, but its LRM isn't running.
        OWN_LOCK: The guest's node is a member, but an HA lock that its LRM can't renew hasn't expired.
        LRM_START: That lock isn't in the way, but the LRM doesn't hold it.
        NO_MASTER: No node of the quorate partition is the HA master.
        REBOOT: There is no HA master, but the guest's node is rebooting and can start the guest afterward.
        MASTER_STALLED: The HA master is blocked, although pmxcfs works.
        MIGRATING: The guest is being moved.
        MOVED: The guest has arrived on its new node, but the HA master hasn't requested its start yet.
        LRM_ROUND: The LRM on the guest's node holds its lock, and can start the guest.
        START_FAILED: That LRM holds its lock, but its last start of the guest failed, so it might have given up.
        UNNOTICED: The guest's node isn't a member, but the HA master still lists it as online.
        FENCE_DELAY: The HA master lists the missing node as unknown or in maintenance, but hasn't begun to fence it.
        NODE_LOCK: The HA master has begun to fence the node, but the node's HA lock hasn't expired.
        MASTER_ROUND: The HA master has begun to fence the node, and only has to take its lock.
        UNKNOWN: The state doesn't show the obstacle, for example because two partitions have quorum.
    """

    UNMANAGED = "unmanaged"
    GIVEN_UP = "given_up"
    NO_QUORUM = "no_quorum"
    CONFIG_LOST = "config_lost"
    CONFIG_MOVED = "config_moved"
    FROZEN = "frozen"
    FREEZE_REQUESTED = "freeze_requested"
    SHUTDOWN = "shutdown"
    DISK = "disk"
    PMXCFS_START = "pmxcfs_start"
    PMXCFS = "pmxcfs"
    SYNCING = "syncing"
    CLOCK = "clock"
    LRM_STALLED = "lrm_stalled"
    LRM_STOPPED = "lrm_stopped"
    OWN_LOCK = "own_lock"
    LRM_START = "lrm_start"
    NO_MASTER = "no_master"
    REBOOT = "reboot"
    MASTER_STALLED = "master_stalled"
    MIGRATING = "migrating"
    MOVED = "moved"
    LRM_ROUND = "lrm_round"
    START_FAILED = "start_failed"
    UNNOTICED = "unnoticed"
    FENCE_DELAY = "fence_delay"
    NODE_LOCK = "node_lock"
    MASTER_ROUND = "master_round"
    UNKNOWN = "unknown"


_OBSTACLE_BY_HA_STATE = {
    "ignored": RecoveryObstacle.UNMANAGED,
    "error": RecoveryObstacle.GIVEN_UP,
    "freeze": RecoveryObstacle.FROZEN,
}


class GuestWait(NamedTuple):
    """What a guest is waiting for.

    Attributes:
        obstacle: What is in the way.
        node: The ID of the node that the obstacle is about. Unless the HA master is impaired, it is the guest's node.
        due_ns: The virtual time by which HA will have tried to start the guest, or -1 if that can't be predicted.
    """

    obstacle: RecoveryObstacle
    node: int
    due_ns: int = -1


class LockTimeout(NamedTuple):
    """The timeout of a node's HA lock, on the node that decides when locks expire.

    Attributes:
        counted_ns: The time that pmxcfs has counted by its own clock. The lock expires at `LOCK_EXPIRY_NS`.
        elapsed_ns: The virtual time since the count began. It differs from `counted_ns` if that clock was set.
        is_restarted: Whether the count began when pmxcfs started or resynchronized. If so, the lock is older.
    """

    counted_ns: int
    elapsed_ns: int
    is_restarted: bool


def classify_guest(guest: GuestSnapshot) -> str:
    """Return the status of an HA-managed guest as one word.

    Returns:
        `running`, `frozen` (running, while HA has frozen the service), `stopped` (on purpose, or never started),
        `starting` (down, and about to start on a new node), or `waits` (down, and waiting for HA to recover it).
    """
    if guest.runs_on:
        return "frozen" if guest.state == "freeze" else "running"
    if guest.down_since_ns < 0 or not guest.state or guest.state in STOPPED_STATES:
        return "stopped"
    return "starting" if guest.home not in (0, guest.previous_node) and guest.state == "started" else "waits"


def find_guest_nodes(state: ClusterState, guest: GuestSnapshot) -> tuple[int, ...]:
    """Return the IDs of the nodes that run a guest, or else of the node that it belongs to, which can be 0."""
    return guest.runs_on or (guest.home if guest.has_moved else _find_last_known_home(state, guest),)


def find_unreachable_guests(state: ClusterState, nodeid: int) -> list[GuestSnapshot]:
    """Return the guests that might be down because, according to logs, the node that ran them no longer responds."""
    guests = (
        guest for guest in state.guests.values() if (guest.previous_node, guest.stop_reason) == (nodeid, "unreachable")
    )
    return [guest for guest in guests if guest.down_since_ns >= 0 and not guest.is_being_recovered]


def list_node_guests(state: ClusterState, nodeid: int) -> list[GuestSnapshot]:
    """Return the guests that run on a node or belong to it.

    No event assigns a new guest to a node, so a node owns the guest if its own /etc/pve has the configuration there.
    While pmxcfs isn't running on the node, the replica of another node counts instead.
    """
    guests = [guest for guest in state.guests.values() if nodeid in find_guest_nodes(state, guest)]
    replica = state.files.replicas.get(nodeid) or next(iter(state.files.replicas.values()), None)
    node_name = state.nodes[nodeid].info.name
    unplaced = (name for name in state.created_guests if name not in state.guests or not state.guests[name].home)
    owned = (name for name in unplaced if replica and get_guest_config_path(name, node_name) in replica.entries)
    return [*guests, *(GuestSnapshot(name, nodeid) for name in owned if all(name != each.name for each in guests))]


def _find_last_known_home(state: ClusterState, guest: GuestSnapshot) -> int:
    has_failed = guest.stop_reason in ("host", "crashed")
    should_run = guest.state in ("freeze", "fence") or (guest.state == "started" and not guest.has_moved)
    if state.is_from_logs and (has_failed or (guest.stop_reason == "stopped" and should_run)):
        return guest.previous_node  # Logs don't show where the configuration is.
    if state.is_simulated and guest.home and guest.state == "ignored":  # Without HA, the file decides who owns a guest.
        witness = next((nodeid for nodeid in state.files.replicas if state.nodes[nodeid].quorate), 0)
        return _find_moved_config(state, guest, witness) or guest.home
    return guest.home


def find_guest_wait(state: ClusterState, guest: GuestSnapshot, now_ns: int) -> GuestWait | None:
    """Return what an HA-managed guest is waiting for at the virtual time `now_ns`.

    The result is None if the guest is running, was stopped on purpose, or belongs to an unknown node. A recording shows
    neither the age of a lock nor the health of every node, so only the guest's HA state and a lack of quorum count.
    """
    if (home_id := _find_last_known_home(state, guest)) != guest.home:
        guest = replace(guest, home=home_id)
    home = state.nodes.get(guest.home)
    if classify_guest(guest) not in ("waits", "starting") or home is None:
        return None
    members = _find_quorate_partition(state, now_ns) if state.is_simulated else []
    if members and (target := _find_moved_config(state, guest, members[0].info.nodeid)):
        return GuestWait(RecoveryObstacle.CONFIG_MOVED, target)
    if obstacle := _find_lasting_obstacle(state, guest, members):
        return GuestWait(obstacle, guest.home)
    if not members:
        is_fenced = guest.state == "fence" and not state.is_simulated
        return GuestWait(RecoveryObstacle.MASTER_ROUND if is_fenced else RecoveryObstacle.UNKNOWN, guest.home)
    if all(node.info.nodeid in guest.config_missing_on for node in members):
        return GuestWait(RecoveryObstacle.CONFIG_LOST, guest.home)
    if _is_waiting_for_reboot(state, guest, members):
        return GuestWait(RecoveryObstacle.REBOOT, guest.home)
    if _is_freeze_requested(state, guest, members):
        return GuestWait(RecoveryObstacle.FREEZE_REQUESTED, guest.home)
    is_home_back = home in members and guest.state not in ("fence", "recovery")
    wait = (_find_own_start_wait if is_home_back else _find_failover_wait)(guest, home, members, now_ns)
    is_predictable = guest.state in ("started", "fence") and _is_undisturbed(state, members, now_ns)
    return wait if is_predictable and not _is_join_expected(state, members, now_ns) else wait._replace(due_ns=-1)


def read_lock_timeout(state: ClusterState, nodeid: int, now_ns: int) -> LockTimeout:
    """Return the timeout of a failed node's HA lock, which the master needs."""
    members, lock = _find_quorate_partition(state, now_ns), state.nodes[nodeid].ha_lock_name
    timer = _find_lock_timer(members)
    elapsed_ns = now_ns - timer.lock_renewals_ns.get(lock, timer.lock_timers_restarted_ns)
    counted_ns = now_ns + LOCK_EXPIRY_NS - _find_lock_expiry_ns(members, lock)
    return LockTimeout(counted_ns, elapsed_ns, is_lock_timeout_restarted(timer, lock))


def is_lock_timeout_restarted(node: NodeSnapshot, lock: str) -> bool:
    """Return whether a node counts an HA lock's timeout from a start or resync of pmxcfs instead of from a renewal."""
    return lock in node.lock_timers_ns and lock not in node.lock_renewals_ns


def was_clock_set_during_timeout(node: NodeSnapshot, lock: str) -> bool:
    """Return whether a node's clock was changed after the node began to count the timeout of an HA lock."""
    changed_ns = max(node.clock_jumped_ns, node.clock_set_back_ns)
    return changed_ns >= max(0, node.lock_renewals_ns.get(lock, node.lock_timers_restarted_ns))


def is_agent_lock_valid(state: ClusterState, nodeid: int, now_ns: int) -> bool:
    """Return whether the quorate partition has an HA lock for a node, and that lock hasn't expired."""
    members = _find_quorate_partition(state, now_ns)
    return bool(members) and _find_lock_expiry_ns(members, state.nodes[nodeid].ha_lock_name) > now_ns


def is_manager_lock_valid(state: ClusterState, now_ns: int) -> bool:
    """Return whether the CRMs of the quorate partition must wait for the previous master's lock to expire.

    The result is false until every CRM has requested the lock, because the previous master can still renew it.
    """
    members = _find_quorate_partition(state, now_ns)
    if any(node.crm_state in ("wait_for_quorum", "lost_manager_lock") for node in members):
        return False
    return bool(members) and _find_lock_expiry_ns(members, MANAGER_LOCK) > now_ns


def measure_fence_delay_left_ns(state: ClusterState, nodeid: int, now_ns: int) -> int:
    """Return the rest of a missing node's fence delay, rounded up to whole seconds, or -1 if it is unknown or over."""
    master, seen_ns = find_master(_find_quorate_partition(state, now_ns)), state.nodes[nodeid].ha_last_seen_ns
    if master is None or seen_ns < max(
        0, master.crm_since_ns - SECOND, master.clock_jumped_ns, master.clock_set_back_ns
    ):
        return -1
    left_s = FENCE_DELAY_S - (now_ns - seen_ns) // SECOND
    return left_s * SECOND if left_s > 0 else -1


def was_master_reelected(state: ClusterState, since_ns: int, now_ns: int) -> bool:
    """Return whether a former HA master has taken over again since the virtual time `since_ns`."""
    master = find_master(_find_quorate_partition(state, now_ns))
    return master is not None and master.crm_since_ns >= since_ns and master.crm_since_ns > master.first_master_ns


def find_misplaced_config(state: ClusterState, guest: GuestSnapshot, now_ns: int) -> int:
    """If HA can't recover a running guest because the user has moved its configuration, return that node's ID, or 0."""
    members = _find_quorate_partition(state, now_ns) if state.is_simulated and guest.state == "recovery" else []
    return _find_moved_config(state, guest, members[0].info.nodeid) if members and guest.runs_on else 0


def _find_moved_config(state: ClusterState, guest: GuestSnapshot, witness: int) -> int:
    """Return the ID of the node that has a guest's configuration although HA expects it elsewhere, or else 0."""
    replica = state.files.replicas.get(witness)
    if replica is None or guest.state not in ("ignored", "started", "freeze", "fence", "recovery"):
        return 0
    paths = {nodeid: get_guest_config_path(guest.name, node.info.name) for nodeid, node in state.nodes.items()}
    owner = next((nodeid for nodeid, path in paths.items() if path in replica.entries), guest.home)
    is_moved_by_user = any(
        (write.operation, write.path) == ("rename", paths[guest.home]) for write in state.writes.values()
    )
    return owner if owner != guest.home and is_moved_by_user else 0


def _find_lasting_obstacle(
    state: ClusterState, guest: GuestSnapshot, members: list[NodeSnapshot]
) -> RecoveryObstacle | None:
    """Return an obstacle that doesn't depend on the locks or on the health of a particular node, or None."""
    # The freeze for a reboot is lost if the master is reset before the other nodes have received its status.
    is_final = guest.state in _OBSTACLE_BY_HA_STATE and (guest.state != "freeze" or state.ha_stack != "armed")
    if not is_final and not any(_can_be_quorate(state, nodeid) for nodeid in state.nodes):
        return RecoveryObstacle.NO_QUORUM
    home = state.nodes[guest.home]
    is_lrm_back = home in members and home.lrm_state not in ("", "stopped") and not home.is_shutting_down
    if guest.state == "freeze" and is_lrm_back and find_master(members) is None:
        return RecoveryObstacle.NO_MASTER  # Only a master can end the freeze.
    if guest.state == "freeze" and members and _has_missed_freeze(state, guest, members[0]):
        return RecoveryObstacle.UNKNOWN
    is_stopping_guests = home.is_shutting_down and home.lrm_state != "maintenance"
    return _OBSTACLE_BY_HA_STATE.get(guest.state, RecoveryObstacle.SHUTDOWN if is_stopping_guests else None)


def _has_missed_freeze(state: ClusterState, guest: GuestSnapshot, node: NodeSnapshot) -> bool:
    """Return whether a node's copy of the HA master's status is from before a guest was frozen."""
    service = _read_status(state, node, MANAGER_STATUS_PATH, ManagerStatus).service_status.get(guest.name)
    return service is not None and service.state != "freeze"


def _is_freeze_requested(state: ClusterState, guest: GuestSnapshot, members: list[NodeSnapshot]) -> bool:
    """Return whether a missing node's last status asks the master to freeze its guests (`Manager.pm: manage`)."""
    home = state.nodes[guest.home]
    if home in members or guest.state != "started":
        return False
    return _read_status(state, members[0], get_lrm_status_path(home.info.name), LrmStatus).mode == "restart"


def _read_status(state: ClusterState, node: NodeSnapshot, path: str, status_type: type[_Status]) -> _Status:
    """Return a status file in a node's replica of /etc/pve, or the defaults if it is missing or invalid."""
    replica = state.files.replicas.get(node.info.nodeid)
    entry = replica.entries.get(path) if replica is not None else None
    try:
        return decode_json(entry.data if entry else None, status_type)
    except SyscallError:
        return status_type()  # The user can overwrite the file with anything.


def _can_be_quorate(state: ClusterState, nodeid: int) -> bool:
    """Return whether a simulated node has quorum and will keep it, or whether a recording doesn't rule out quorum."""
    node = state.nodes[nodeid]
    if node.state == "DOWN" or node.is_powered_off:
        return False
    return bool(node.quorate and can_keep_quorum(state, nodeid)) if state.is_simulated else node.quorate is not False


def _find_quorate_partition(state: ClusterState, now_ns: int) -> list[NodeSnapshot]:
    """Return the quorate nodes that run pmxcfs, ordered by ID, or an empty list unless they agree on the membership.

    A blocked corosync doesn't notice its removal, so its view of the membership is ignored.
    """
    quorate = [node for nodeid, node in sorted(state.nodes.items()) if _can_be_quorate(state, nodeid)]
    memberships = {node.members for node in quorate if not find_process_stall(node, "corosync", now_ns)}
    nodeids = memberships.pop() if len(memberships) == 1 else ()
    return [node for node in quorate if node.info.nodeid in nodeids and node.pmxcfs_alive]


def is_known_to_be_frozen(state: ClusterState, guest: GuestSnapshot) -> bool:
    """Return whether a guest is in the freeze state and an HA master is running.

    If the master has stopped, the other nodes might not know the guest's state.
    """
    has_master = any(node.crm_state in ("master", "lost_manager_lock") for node in state.nodes.values())
    return guest.state == "freeze" and has_master


def find_master(members: list[NodeSnapshot]) -> NodeSnapshot | None:
    """Return the node that became the HA master last, or None. An earlier master might not have noticed that yet."""
    masters = (node for node in members if node.crm_state == "master")
    return max(masters, key=lambda node: node.crm_since_ns, default=None)


def _is_waiting_for_reboot(state: ClusterState, guest: GuestSnapshot, members: list[NodeSnapshot]) -> bool:
    """Return whether a guest's node will rejoin after its reboot, while there is no HA master to move the guest.

    An LRM needs no master to start a guest that is in the `started` state (`LRM.pm: manage_resources`).
    """
    home = state.nodes[guest.home]
    if guest.state != "started" or not home.is_returning or home in members or find_master(members):
        return False
    return find_unreachable_peers(state, guest.home).isdisjoint(node.info.nodeid for node in members)


def _find_own_start_wait(
    guest: GuestSnapshot, home: NodeSnapshot, members: list[NodeSnapshot], now_ns: int
) -> GuestWait:
    """Return what keeps a node of the quorate partition from starting its own guest."""
    impairment, free_ns = _find_impairment(home, "pve-ha-lrm", now_ns), _find_lock_expiry_ns(members, home.ha_lock_name)
    is_new_lrm = home.lrm_state == "wait_for_agent_lock" and home.ha_lock != "held"
    if impairment:
        is_locked = is_new_lrm and _outlasts_start(home, members, now_ns)
        is_brief = impairment.obstacle is RecoveryObstacle.PMXCFS_START
        return GuestWait(RecoveryObstacle.OWN_LOCK, guest.home) if is_brief and is_locked else impairment
    if home.lrm_state in ("", "stopped"):
        return GuestWait(RecoveryObstacle.LRM_STOPPED, guest.home)
    if home.ha_lock != "held":
        if free_ns <= now_ns or not is_new_lrm:  # An LRM that has lost its lock can renew it.
            return GuestWait(RecoveryObstacle.LRM_START, guest.home)
        can_be_fenced = home.ha_offline_since_ns >= 0
        due_ns = -1 if can_be_fenced else free_ns + LOCK_RETRY_NS + START_NS
        return GuestWait(RecoveryObstacle.OWN_LOCK, guest.home, due_ns)
    # The LRM checks a guest again only after the master has read the last result (`LRM.pm: queue_resource_command`).
    if (master := find_master(members)) is None:
        return GuestWait(RecoveryObstacle.NO_MASTER, guest.home)
    start = RecoveryObstacle.START_FAILED if guest.failed_start_node == guest.home else RecoveryObstacle.LRM_ROUND
    move = RecoveryObstacle.MIGRATING if guest.migration_source in (0, guest.home) else RecoveryObstacle.MOVED
    obstacle = move if guest.state in MIGRATING_STATES else start
    return _find_impairment(master, "pve-ha-crm", now_ns) or GuestWait(obstacle, guest.home)


def will_wait_for_own_lock(state: ClusterState, nodeid: int, now_ns: int) -> bool:
    """Return whether the LRM of a quorate node that is booting will find its old HA lock still valid."""
    node = state.nodes[nodeid]
    return not node.lrm_state and _outlasts_start(node, _find_quorate_partition(state, now_ns), now_ns)


def _outlasts_start(node: NodeSnapshot, members: list[NodeSnapshot], now_ns: int) -> bool:
    """Return whether a node's HA lock outlasts the start of pmxcfs, according to the member with the lowest ID."""
    return _find_lock_expiry_ns(members[:1], node.ha_lock_name) > now_ns + ROUND_NS


def _find_failover_wait(
    guest: GuestSnapshot, home: NodeSnapshot, members: list[NodeSnapshot], now_ns: int
) -> GuestWait:
    """Return what keeps the HA master from moving a guest away from a failed node."""
    master, free_ns = find_master(members), _find_lock_expiry_ns(members, home.ha_lock_name)
    if master and (impairment := _find_impairment(master, "pve-ha-crm", now_ns)):
        return impairment
    if master is None:
        obstacle = RecoveryObstacle.NO_MASTER
        noticed_ns = max(_find_lock_expiry_ns(members, MANAGER_LOCK), now_ns) + LOCK_RETRY_NS
    else:
        # The master doesn't mark a node in maintenance mode as missing, but the delay runs (`NodeStatus.pm: update`).
        has_noticed = home.ha_offline_since_ns >= 0 and not home.is_in_ha_maintenance
        if guest.state == "fence" and free_ns > now_ns:
            obstacle = RecoveryObstacle.NODE_LOCK
        # In recovery, the master already has the lock. A jump of its clock can cut each of its waits short.
        elif (
            guest.state == "recovery"
            or master.has_clock_jumped(now_ns)
            or _is_fence_overdue(guest, home, master, now_ns)
        ):
            obstacle = RecoveryObstacle.UNKNOWN
        elif guest.state == "fence":
            obstacle = RecoveryObstacle.MASTER_ROUND
        elif guest.home in master.members and home.pmxcfs_alive:  # It has rejoined, but doesn't have quorum yet.
            obstacle = RecoveryObstacle.UNKNOWN
        else:
            is_counting = has_noticed or home.is_in_ha_maintenance
            obstacle = RecoveryObstacle.FENCE_DELAY if is_counting else RecoveryObstacle.UNNOTICED
        noticed_ns = max(home.ha_offline_since_ns, master.crm_since_ns) if has_noticed else now_ns + ROUND_NS
    timeout_ns = max(noticed_ns + (0 if guest.state == "fence" else FENCE_DELAY_S * SECOND), free_ns)
    is_target_ready = all(node.ha_lock == "held" or node.ha_lock_name not in node.lock_timers_ns for node in members)
    if timeout_ns < now_ns or guest.home in members[0].members or not is_target_ready:
        return GuestWait(obstacle, guest.home)
    # The master's next round removes the lock, another one moves the guest, and the LRM's next round starts it.
    return GuestWait(obstacle, guest.home, timeout_ns + 3 * ROUND_NS + START_NS)


def _is_fence_overdue(guest: GuestSnapshot, home: NodeSnapshot, master: NodeSnapshot, now_ns: int) -> bool:
    """Return whether the fence delay ended well over a round ago, but the HA master hasn't begun to fence the node."""
    if guest.state == "fence" or home.ha_last_seen_ns < 0 or master.clock_set_back_ns >= 0:
        return False
    return now_ns - max(home.ha_last_seen_ns, master.crm_since_ns) > FENCE_DELAY_S * SECOND + ROUND_NS * 3 // 2


def _find_impairment(node: NodeSnapshot, daemon: str, now_ns: int) -> GuestWait | None:
    """Return what keeps `pve-ha-lrm` or `pve-ha-crm` on a quorate node from working normally, or None."""
    stalled = {process for process in node.waits if find_process_stall(node, process, now_ns)}
    is_lrm = daemon == "pve-ha-lrm"
    is_hung = node.is_disk_hung(now_ns) and any(node.waits[process].is_for_disk for process in stalled)
    is_recent = node.corosync_alive and now_ns - node.corosync_started_ns < MAX_STARTUP_NS
    is_starting = is_recent and node.pmxcfs_alive and node.dcdb_mode in ("", "START") and not stalled
    has_failed = node.dcdb_mode == "ERROR" or node.is_pmxcfs_disconnected
    applies = {
        RecoveryObstacle.DISK: is_hung or (has_failed and node.disk_fault in ("full", "io_error")),
        RecoveryObstacle.PMXCFS_START: is_starting,
        RecoveryObstacle.PMXCFS: bool(stalled & {"corosync", "pmxcfs"}) or not node.replicates_files,
        RecoveryObstacle.SYNCING: node.dcdb_mode != "SYNCED",
        RecoveryObstacle.LRM_STALLED if is_lrm else RecoveryObstacle.MASTER_STALLED: daemon in stalled,
        RecoveryObstacle.CLOCK: now_ns < node.clock_catches_up_ns,
    }
    return next((GuestWait(obstacle, node.info.nodeid) for obstacle, is_true in applies.items() if is_true), None)


def _find_lock_timer(members: list[NodeSnapshot]) -> NodeSnapshot:
    """Return the node that decides when locks expire, which has the lowest ID in the CPG group of pmxcfs."""
    return next((node for node in members if node.replicates_files), members[0])


def _find_lock_expiry_ns(members: list[NodeSnapshot], lock: str) -> int:
    """Return the virtual time at which a lock expires unless it is renewed, or 0 if the lock is free."""
    timer = _find_lock_timer(members)
    since_ns = timer.lock_timers_ns.get(lock)
    return 0 if since_ns is None else since_ns - timer.clock_ahead_ns + LOCK_EXPIRY_NS


def _is_undisturbed(state: ClusterState, members: list[NodeSnapshot], now_ns: int) -> bool:
    """Return whether the quorate partition is complete and healthy, so that each round of HA takes its normal time."""
    nodeids = {node.info.nodeid for node in members}
    is_cut = any(link.cut for pair, link in state.links.items() if nodeids.issuperset(pair))
    if state.is_ha_overridden or is_cut or has_degraded_link(state, {*state.nodes}):
        return False
    return all({*node.members} == nodeids and _is_healthy(node, now_ns) for node in members)


def _is_join_expected(state: ClusterState, members: list[NodeSnapshot], now_ns: int) -> bool:
    """Return whether a reachable node outside the quorate partition runs corosync, or will run it after a reboot.

    Its return can restart the timeouts of all locks.
    """
    nodeids = {node.info.nodeid for node in members}
    return any(
        node.state != "DOWN" or node.is_returning or read_watchdog(node, now_ns).is_counting_down
        for nodeid, node in state.nodes.items()
        if nodeid not in nodeids and not nodeids <= find_unreachable_peers(state, nodeid)
    )


def _is_healthy(node: NodeSnapshot, now_ns: int) -> bool:
    watchdog = read_watchdog(node, now_ns)
    is_settled = node.state == "OPERATIONAL" and node.quorum_ring_id == node.ring_id and not node.is_shutting_down
    is_safe = watchdog.state in (WatchdogState.ARMED, WatchdogState.IDLE) and not watchdog.risk
    has_daemons = node.lrm_state in ("active", "wait_for_agent_lock") and node.crm_state not in ("", "stopped")
    is_impaired = any(_find_impairment(node, daemon, now_ns) for daemon in ("pve-ha-lrm", "pve-ha-crm"))
    has_slow_disk = node.disk_fault or node.is_disk_hung(now_ns) or node.loaded_until_ns > now_ns
    return is_settled and is_safe and has_daemons and not (is_impaired or has_slow_disk or node.clock_ahead_ns)
