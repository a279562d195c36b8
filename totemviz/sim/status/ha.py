"""The status of each node's watchdog and HA lock, of the HA master, and of the guests.

Each node holds its own HA lock while it runs guests. The master is the node that holds the manager lock, and it can
recover the guests of a failed node only after that node's lock has expired.
"""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.protocols.ha.crm import MANAGER_LOCK
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.states import HaNodeState, ServiceState
from totemviz.protocols.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import DfsmModeChanged, LockExpired
from totemviz.sentinels import NO_NODE
from totemviz.sim.host.host import Host
from totemviz.sim.host.threads import PVE_HA_CRM, PVE_HA_LRM
from totemviz.sim.status.board import Reporter, StatusBoard
from totemviz.units import SECOND

UPDATE_LIMIT_NS = (ROUND_S + 2) * SECOND
"""The time after which a watchdog update is overdue if pmxcfs isn't working."""

RELAXED_UPDATE_LIMIT_NS = 2 * ROUND_S * SECOND
"""The time after which a watchdog update is overdue if pmxcfs is working.

This is longer because any membership change delays an update by a few seconds.
"""

_LOCK_STATES = {"held": State.OK, "lost": State.LOCK_LOST, "released": State.INACTIVE}
_SERVICE_STATES: dict[str, State] = {ServiceState.ERROR: State.GUEST_ERROR, ServiceState.FREEZE: State.GUEST_FROZEN}
_NODE_STATES = {
    HaNodeState.ONLINE: State.OK,
    HaNodeState.MAINTENANCE: State.MAINTENANCE,
    HaNodeState.UNKNOWN: State.HA_MISSING,
    HaNodeState.FENCE: State.AWAITING_LOCK,
    HaNodeState.GONE: State.INACTIVE,
}


class WatchdogReporter(Reporter):
    """Reports the status of each node's HA lock and watchdog."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._expired: set[int] = set()
        """The nodes whose lock is known to have expired. Several unlock requests can find the same expired lock."""
        self._watchdogs: dict[int, Status] = {}
        """The latest result of `_read_watchdog`, by node ID."""
        board.watch_nodes(self._report_watchdog, ev.WatchdogChanged, ev.HaLockChanged)
        board.listen(self._on_watchdog_changed, ev.WatchdogChanged)
        board.listen(self._on_lock_changed, ev.HaLockChanged)
        board.listen(self._on_lock_expired, LockExpired)

    def _on_watchdog_changed(self, node: int, body: ev.WatchdogChanged) -> None:
        updated_ns = self._world.hosts[node].ha.oldest_update_ns
        if updated_ns is None:
            return
        for limit_ns in (UPDATE_LIMIT_NS, RELAXED_UPDATE_LIMIT_NS):
            delay_ns = max(0, updated_ns + limit_ns - self._world.now_ns)
            self._board.refresh_after(delay_ns, self._report_watchdog, node)

    def _on_lock_changed(self, node: int, body: ev.HaLockChanged) -> None:
        self._expired.discard(node)
        self._board.report(node, Status(Part.LOCK, _LOCK_STATES[body.state]))

    def _on_lock_expired(self, node: int, body: LockExpired) -> None:
        for host in self._world.hosts.values():
            if host.info.name == body.agent_host and host.nodeid not in self._expired:
                self._expired.add(host.nodeid)
                self._board.report_moment(host.nodeid, Status(Part.LOCK, State.LOCK_EXPIRED))

    def _report_watchdog(self, node: int) -> None:
        host = self._world.hosts[node]
        if not host.processes.powered:
            self._board.report(node, Status(Part.LOCK, State.INACTIVE))
        status = self._read_watchdog(host)
        # Don't report a change that only improves the prediction, because that would shift the event IDs in saved runs.
        if status != self._watchdogs.get(node):
            self._watchdogs[node] = status
            is_overdue = status.state is State.WATCHDOG_OVERDUE
            self._board.report(node, self._allow_for_crm_closing(host, status) if is_overdue else status)

    def _allow_for_crm_closing(self, host: Host, overdue: Status) -> Status:
        """Correct the deadline of an overdue watchdog if the CRM has been silent for longer than the LRM.

        Unlike the LRM, a CRM that fails to renew its lock closes its watchdog (`CRM.pm: work`). Its deadline therefore
        applies only if the CRM hangs until that time.
        """
        resets_ns = host.ha.watchdog.predict_resets_ns()
        if resets_ns.get(PVE_HA_LRM) == min(resets_ns.values()):
            return overdue
        processes = host.processes
        has_lost_lock = self._board.get_state(host.nodeid, Part.LOCK) is State.LOCK_LOST
        is_refused = has_lost_lock and not processes.is_quorate  # pmxcfs has refused the LRM, so it isn't hanging.
        has_time_to_retry = (overdue.deadline_ns or 0) - self._world.now_ns > ROUND_S * SECOND
        can_crm_run = processes.is_alive(PVE_HA_CRM) and not processes.threads[PVE_HA_CRM].paused
        if is_refused and has_time_to_retry and PVE_HA_LRM in resets_ns and can_crm_run:
            return replace(overdue, deadline_ns=resets_ns[PVE_HA_LRM] - RESET_AFTER_EXPIRY_S * SECOND)
        return replace(overdue, is_deadline_earliest=True)

    def _read_watchdog(self, host: Host) -> Status:
        """Return the status of a watchdog, assuming that all of its clients stay connected."""
        if not host.processes.powered:
            return Status(Part.WATCHDOG, State.INACTIVE)
        device = host.ha.watchdog.describe()
        match device.state:
            case "broken":
                return Status(Part.WATCHDOG, State.WATCHDOG_BROKEN)
            case "expired":
                return Status(Part.WATCHDOG, State.WATCHDOG_EXPIRED, deadline_ns=device.reset_ns)
            case "paused":
                return Status(Part.WATCHDOG, State.WATCHDOG_UNATTENDED, deadline_ns=host.ha.watchdog.timeout_ns)
        updated_ns = host.ha.oldest_update_ns
        if updated_ns is None:
            return Status(Part.WATCHDOG, State.INACTIVE)
        has_lost_lock = self._board.get_state(host.nodeid, Part.LOCK) is State.LOCK_LOST
        is_pmxcfs_working = self._board.get_state(host.nodeid, Part.PMXCFS) is State.OK
        was_on_time = self._board.get_state(host.nodeid, Part.WATCHDOG) is State.OK
        limit_ns = RELAXED_UPDATE_LIMIT_NS if is_pmxcfs_working and was_on_time else UPDATE_LIMIT_NS
        is_on_time = self._world.now_ns < updated_ns + limit_ns
        if is_on_time and not has_lost_lock:
            return Status(Part.WATCHDOG, State.OK)
        expiry_ns = device.reset_ns - RESET_AFTER_EXPIRY_S * SECOND
        return Status(Part.WATCHDOG, State.WATCHDOG_OVERDUE, since_ns=updated_ns, deadline_ns=expiry_ns)


class MasterReporter(Reporter):
    """Reports the state of each node and guest according to the HA master."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._last_master = NO_NODE
        """The ID of the node that most recently became the master, or `NO_NODE` if none has."""
        self._node_states: dict[int, dict[str, State]] = {NO_NODE: {}}
        """The state of each node, by master ID and node name. A forced quorum can lead to a second master."""
        board.watch_cluster(self._report_master, ev.HaStateChanged, ev.ClockSet, ev.WatchdogFed, DfsmModeChanged)
        board.listen(self._on_state_changed, ev.HaStateChanged)
        board.listen(self._on_command_ignored, ev.HaCommandIgnored)

    def _on_state_changed(self, node: int, body: ev.HaStateChanged) -> None:
        match body.subject:
            case "crm" if body.new == "master":
                replaces_other_master = self._last_master not in (NO_NODE, node)
                if replaces_other_master or self._is_master_missing:
                    self._board.report_moment(node, Status(Part.HA, State.NEW_MASTER, peers=(self._last_master,)))
                self._node_states[node] = self._node_states[self._last_master].copy()
                self._last_master = node
            case "node":
                has_taken_lock = body.old == HaNodeState.FENCE and body.new == HaNodeState.UNKNOWN
                state = State.INACTIVE if has_taken_lock else _NODE_STATES[HaNodeState(body.new)]
                self._node_states[node][body.name] = state
            case "service" if body.old in _SERVICE_STATES or body.new in _SERVICE_STATES:
                state = _SERVICE_STATES.get(body.new, State.OK)
                nodes = self._board.get_peers(ev.WORLD, Part.GUEST, body.name)
                self._board.report(ev.WORLD, Status(Part.HA, state, body.name, nodes))
            case "stack":
                self._board.report(ev.WORLD, Status(Part.HA, State.HA_DISARMED if body.new == "disarmed" else State.OK))

    def _on_command_ignored(self, node: int, body: ev.HaCommandIgnored) -> None:
        self._board.report_moment(node, Status(Part.HA, State.COMMAND_IGNORED, detail=body.command))

    def _report_master(self, _: int) -> None:
        master = self._select_master()
        if master is None:
            return
        for host in self._world.hosts.values():
            if master.ha.is_master:
                status = self._read_node(master, host)
            elif host is master:
                status = self._read_former_master(master)
            else:
                status = Status(Part.HA, State.INACTIVE)
            self._board.report(host.nodeid, status)

    def _select_master(self) -> Host | None:
        """Return the master, or the last one if there is none now.

        If there are several masters, prefer one on the larger side of a partition, and then the most recent one.
        """
        last_master = self._world.hosts.get(self._last_master)
        masters = [host for host in self._world.hosts.values() if host.ha.is_master]
        members = [host for host in masters if self._board.get_state(host.nodeid, Part.MEMBERSHIP) is State.OK]
        candidates = members or masters
        if not candidates or last_master in candidates:
            return last_master
        return candidates[0]

    def _read_node(self, master: Host, host: Host) -> Status:
        state = self._node_states[master.nodeid].get(host.info.name, State.INACTIVE)
        # The master's information can be one HA round old, and a node that has rejoined renews its lock.
        is_absent = state is State.HA_MISSING and host.nodeid not in _list_pmxcfs_members(master)
        if not is_absent and state is not State.AWAITING_LOCK:
            return Status(Part.HA, state)
        deadline_ns = self._read_lock_deadline_ns(master, f"ha_agent_{host.info.name}_lock")
        return Status(Part.HA, state, deadline_ns=deadline_ns)

    def _read_former_master(self, old_master: Host) -> Status:
        """Return `MASTER_MISSING` once a node has had to wait for the manager lock, and `INACTIVE` until then."""
        waiting = next(filter(_is_quorate, self._world.hosts.values()), None)
        is_locked = waiting is not None and self._read_lock_deadline_ns(waiting, MANAGER_LOCK) is not None
        has_to_wait = is_locked and not self._can_resume(old_master)
        if has_to_wait or self._is_master_missing:
            return Status(Part.HA, State.MASTER_MISSING)
        return Status(Part.HA, State.INACTIVE)

    @property
    def _is_master_missing(self) -> bool:
        return self._board.get_state(self._last_master, Part.HA) is State.MASTER_MISSING

    def _can_resume(self, old_master: Host) -> bool:
        """Return whether a former master can renew the manager lock in its next round."""
        parts = Part.PMXCFS, Part.COROSYNC, Part.QUORUM
        is_healthy = all(self._board.get_state(old_master.nodeid, part) is State.OK for part in parts)
        return is_healthy and old_master.ha.can_renew_manager_lock

    def _read_lock_deadline_ns(self, waiting: Host, name: str) -> int | None:
        """Return when a lock times out for a host that is waiting for it, or None if that isn't known.

        Only the timer of the node with the lowest ID counts, and a synchronization can update that timer.
        """
        group = (self._world.hosts[node] for node in _list_pmxcfs_members(waiting))
        lowest = next(filter(_is_quorate, group), None)
        if lowest is None or lowest.pmxcfs is None or lowest.pmxcfs.dcdb.mode is not DfsmMode.SYNCED:
            return None
        expiry_s = lowest.pmxcfs.get_lock_expiry_s(f"priv/lock/{name}")
        wall_time_at_start_ns = lowest.processes.clock.read_ns(0)
        return None if expiry_s is None else expiry_s * SECOND - wall_time_at_start_ns


def _is_quorate(host: Host) -> bool:
    return host.processes.is_quorate


def _list_pmxcfs_members(host: Host) -> list[int]:
    """Return the sorted IDs of the nodes with which a host shares /etc/pve, or an empty list without quorum."""
    if host.pmxcfs is None or not host.pmxcfs.quorate:
        return []
    return [member.nodeid for member in host.pmxcfs.dcdb.members]


class GuestReporter(Reporter):
    """Reports where each guest is running, and the results of starts and migrations."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._last_nodes: dict[str, tuple[int, ...]] = {}
        """The IDs of the nodes on which each guest last ran, by service ID."""
        board.watch_cluster(self._report_guests, ev.GuestStarted, ev.GuestStopped)
        board.listen(self._on_task_ended, ev.GuestStarted, ev.GuestStartFailed, ev.GuestMigrationFailed)
        board.listen(self._on_process_blocked, ev.ProcessBlocked)

    def _on_process_blocked(self, node: int, body: ev.ProcessBlocked) -> None:
        if body.is_frozen:
            duration_ns = self._world.hosts[node].processes.frozen_until_ns - self._world.now_ns
            self._board.refresh(self._report_guests, ev.WORLD)
            self._board.refresh_after(duration_ns + 1, self._report_guests, ev.WORLD)  # Just after the freeze ends.

    def _on_task_ended(self, node: int, body: ev.Body) -> None:
        match body:
            case ev.GuestStarted() if body.source:
                status = Status(Part.GUEST, State.GUEST_MIGRATED, body.guest, (node,))
            case ev.GuestStartFailed():
                status = Status(Part.GUEST, State.GUEST_START_FAILED, body.guest, (node,))
            case ev.GuestMigrationFailed():
                status = Status(Part.GUEST, State.MIGRATION_FAILED, body.guest, (node, body.target))
            case _:
                return
        self._board.report_moment(ev.WORLD, status)

    def _report_guests(self, _: int) -> None:
        for guest, started_on in self._world.guests.running_on.items():
            nodes = tuple(node for node in started_on if not self._world.hosts[node].processes.is_frozen)
            if nodes:
                self._last_nodes[guest] = nodes
                state = State.OK if len(nodes) == 1 else State.GUEST_TWICE
            else:
                state = State.GUEST_DOWN
            self._board.report(ev.WORLD, Status(Part.GUEST, state, guest, self._last_nodes.get(guest, ())))
