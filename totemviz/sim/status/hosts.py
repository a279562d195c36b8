"""The status of each host, and of its clock, its disk, and its daemons."""

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.protocols.corosync.effects import ConfigReloaded, CpgConfchg, DaemonExited
from totemviz.protocols.pmxcfs.effects import DfsmModeChanged, PmxcfsExited
from totemviz.sim.host.host import Host
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, HOST, PMXCFS, HostModel
from totemviz.sim.status.board import Reporter, StatusBoard
from totemviz.units import SECOND

LIFECYCLE_EVENTS = (ev.ProcessStarted, ev.ProcessKilled, DaemonExited, PmxcfsExited)
PROCESS_EVENTS = (*LIFECYCLE_EVENTS, ev.ProcessBlocked, ev.ProcessResumed)

_DISK_EVENTS = (ev.DiskChanged, ev.DiskLoadStarted, ev.DiskFaulted, ev.DiskRepaired)
_WAL_FILLING_DELAY_NS = 30 * SECOND
"""How long a disk must be unresponsive before it is worth reporting that pmxcfs still works."""


class HostReporter(Reporter):
    """Reports the parts `HOST`, `CLOCK`, `DISK`, `FSYNC`, `PMXCFS`, `COROSYNC`, and `HA_DAEMON` of each node."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._exits: dict[tuple[int, str], Status] = {}
        """The status of each daemon that has stopped since its host booted, by node ID and process name."""
        board.watch_nodes(self._report_host, *PROCESS_EVENTS, *_DISK_EVENTS, ev.ClockSet, DfsmModeChanged)
        board.listen(self._on_intervention, ev.Intervened)
        board.listen(self._on_disk_delay, ev.DiskChanged, ev.DiskLoadStarted)
        board.listen(self._on_disk_fault, ev.DiskChanged, ev.DiskFaulted)
        board.listen(self._on_lifecycle_event, *LIFECYCLE_EVENTS, ev.NodeBooted)
        board.listen(self._on_group_change, CpgConfchg)
        board.listen(self._on_reload, ConfigReloaded)

    def _on_intervention(self, node: int, body: ev.Intervened) -> None:
        if node not in self._world.hosts:
            return
        self._board.refresh(self._report_host, node)
        if body.arguments.get("process") == HOST:  # A freeze ends without an event.
            self._report_end(node, body.arguments.get("duration", 0))

    def _on_disk_delay(self, node: int, body: ev.DiskChanged | ev.DiskLoadStarted) -> None:
        self._report_end(node, body.stall_ns if isinstance(body, ev.DiskChanged) else body.duration_ns)

    def _report_end(self, node: int, duration_ns: int) -> None:
        """Report the host again when a temporary state is over. A duration of 0 means that there is no such state."""
        if duration_ns:
            self._board.refresh_after(duration_ns + 1, self._report_host, node)

    def _on_disk_fault(self, node: int, body: ev.Body) -> None:
        if self._world.hosts[node].disk.filesystem is ev.FileSystem.ZFS:
            self._board.refresh_after(_WAL_FILLING_DELAY_NS, self._report_host, node)

    def _on_lifecycle_event(self, node: int, body: ev.Body) -> None:
        match body:
            case ev.NodeBooted():
                for process in (COROSYNC, PMXCFS, *HA_DAEMONS):
                    self._exits.pop((node, process), None)
            case ev.ProcessStarted():
                self._exits.pop((node, body.process), None)
            case ev.ProcessKilled(process="corosync") | DaemonExited(reason="signal"):
                self._exits[node, COROSYNC] = Status(Part.COROSYNC, State.COROSYNC_DOWN)
            case DaemonExited():
                reason = "corosync.conf is outdated" if body.old_conf else body.reason
                self._exits[node, COROSYNC] = Status(Part.COROSYNC, State.COROSYNC_EXITED, detail=reason)
            case ev.ProcessKilled(process="pmxcfs") | PmxcfsExited():
                self._exits[node, PMXCFS] = Status(Part.PMXCFS, State.PMXCFS_DOWN)
            case ev.ProcessKilled():
                self._exits[node, body.process] = Status(Part.HA_DAEMON, State.HA_DIED, body.process)

    def _on_group_change(self, _: int, body: CpgConfchg) -> None:
        for member in body.left:  # A pmxcfs that is stopping leaves its group before it exits.
            self._board.refresh(self._report_host, member.nodeid)

    def _on_reload(self, node: int, body: ConfigReloaded) -> None:
        if body.problem:
            self._board.report_moment(node, Status(Part.COROSYNC, State.CONF_REJECTED, detail=body.problem))

    def _report_host(self, node: int) -> None:
        host = self._world.hosts[node]
        statuses = [
            _read_power(host),
            _read_clock(host),
            _read_disk(host),
            _read_fsync(host),
            self._read_pmxcfs(host),
            self._read_corosync(host),
        ]
        statuses += [self._read_ha_daemon(host, name) for name in self._world.ha_daemons]
        for status in statuses:
            self._board.report(node, status)

    def _read_pmxcfs(self, host: Host) -> Status:
        inactive = Status(Part.PMXCFS, State.INACTIVE)
        thread = host.processes.threads[PMXCFS]
        if not _is_executing(host):
            return inactive
        if host.pmxcfs is None:
            return self._exits.get((host.nodeid, PMXCFS), inactive)
        if thread.paused:
            return Status(Part.PMXCFS, State.PMXCFS_PAUSED, deadline_ns=thread.paused_until_ns)
        if wait := thread.long_wait:
            return Status(Part.PMXCFS, State.PMXCFS_BLOCKED, detail=wait.operation)
        if host.pmxcfs.is_stopping:
            return Status(Part.PMXCFS, State.PMXCFS_DOWN)
        return Status(Part.PMXCFS, State.PMXCFS_FAILED if host.pmxcfs.has_failed else State.OK)

    def _read_corosync(self, host: Host) -> Status:
        inactive = Status(Part.COROSYNC, State.INACTIVE)
        thread = host.processes.threads[COROSYNC]
        if not _is_executing(host):
            return inactive
        if host.daemon is None:
            return self._exits.get((host.nodeid, COROSYNC), inactive)
        if thread.paused:
            return Status(Part.COROSYNC, State.COROSYNC_PAUSED, deadline_ns=thread.paused_until_ns)
        wait = thread.long_wait
        if wait is None:
            return Status(Part.COROSYNC, State.OK)
        if wait.process == PMXCFS:  # Only the article model runs both daemons on one thread.
            return Status(Part.COROSYNC, State.COROSYNC_BLOCKED, peers=(host.nodeid,), detail="waiting for pmxcfs")
        return Status(Part.COROSYNC, State.COROSYNC_BLOCKED, detail=wait.operation)

    def _read_ha_daemon(self, host: Host, name: str) -> Status:
        inactive = Status(Part.HA_DAEMON, State.INACTIVE, name)
        thread = host.processes.threads.get(name)
        if not _is_executing(host):
            return inactive
        if thread is None:
            return self._exits.get((host.nodeid, name), inactive)
        if thread.paused:
            return Status(Part.HA_DAEMON, State.HA_PAUSED, name, deadline_ns=thread.paused_until_ns)
        return Status(Part.HA_DAEMON, State.OK, name)


def _is_executing(host: Host) -> bool:
    """Return whether a host can run software. The threads of a frozen host resume in separate steps of one instant."""
    processes = host.processes
    is_thawing = processes.now_ns == processes.frozen_until_ns
    return processes.powered and not processes.is_frozen and not is_thawing


def _read_power(host: Host) -> Status:
    processes = host.processes
    if host.is_boot_stalled:
        return Status(Part.HOST, State.BOOT_STALLED)
    if not processes.powered:
        if host.was_fenced:
            return Status(Part.HOST, State.FENCED, deadline_ns=host.boot_at_ns)
        detail = "powered off" if host.boot_at_ns is None else "rebooting"
        return Status(Part.HOST, State.OFF, detail=detail, deadline_ns=host.boot_at_ns)
    if not _is_executing(host):
        return Status(Part.HOST, State.FROZEN, deadline_ns=processes.frozen_until_ns)
    return Status(Part.HOST, State.SHUTTING_DOWN if host.is_shutting_down else State.OK)


def _read_clock(host: Host) -> Status:
    return Status(Part.CLOCK, State.CLOCK_WRONG if host.processes.clock.ahead_ns else State.OK)


def _read_disk(host: Host) -> Status:
    """Return the worst of a disk's faults."""
    disk = host.disk
    device = disk.device
    now_ns = host.processes.now_ns
    if device.stuck:
        return Status(Part.DISK, State.DISK_HUNG)
    if device.stalled_until_ns > now_ns:
        return Status(Part.DISK, State.DISK_STALLED, deadline_ns=device.stalled_until_ns)
    if disk.io_error:
        return Status(Part.DISK, State.DISK_FAILING)
    if disk.full:
        return Status(Part.DISK, State.DISK_FULL)
    if device.slowness > 1:
        return Status(Part.DISK, State.DISK_SLOW)
    busy_until_ns = max(device.backup_until_ns, device.guests_until_ns)
    if busy_until_ns > now_ns:
        return Status(Part.DISK, State.DISK_BUSY, deadline_ns=busy_until_ns)
    return Status(Part.DISK, State.DISK_SKIPS_SYNCS if disk.lies else State.OK)


def _read_fsync(host: Host) -> Status:
    if not host.processes.powered:
        return Status(Part.FSYNC, State.INACTIVE)
    wait = host.processes.threads[PMXCFS].long_wait
    if wait is not None and wait.is_sync:
        return Status(Part.FSYNC, State.FSYNC_STALLED)
    return Status(Part.FSYNC, State.WAL_FILLING if _works_without_disk(host) else State.OK)


def _works_without_disk(host: Host) -> bool:
    """Return whether pmxcfs has outlasted a long stall on ZFS, because it hasn't called fsync yet."""
    disk = host.disk
    processes = host.processes
    if disk.filesystem is not ev.FileSystem.ZFS or processes.model is not HostModel.MEASURED:
        return False
    is_running = host.pmxcfs is not None and not host.pmxcfs.has_failed and not processes.threads[PMXCFS].paused
    has_lasted = processes.now_ns >= disk.device.unresponsive_since_ns + _WAL_FILLING_DELAY_NS
    return is_running and disk.device.is_unresponsive(processes.now_ns) and has_lasted
