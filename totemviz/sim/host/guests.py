"""Simulated VMs and containers: where they run, and how they start, stop, and migrate.

As in Proxmox VE, a guest consists of a process on a node and a configuration file in /etc/pve that names its owner. The
two can disagree, and a guest can run on two nodes at once. Only HA fencing prevents that.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.protocols.ha import syscalls
from totemviz.protocols.ha.file_formats import (
    MANAGER_STATUS_PATH,
    RESOURCES_PATH,
    ManagerStatus,
    decode_json,
    parse_resources,
)
from totemviz.protocols.pmxcfs.daemon import Pmxcfs
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path
from totemviz.sentinels import ANY_NODE
from totemviz.sim.host import pve_commands
from totemviz.sim.host.fuse_clients import FuseClients
from totemviz.units import MS, SECOND

# The time to start, stop, and migrate a small guest. Real guests can take minutes to stop.
START_NS = 2 * SECOND
STOP_NS = 3 * SECOND
COPY_NS = 4 * SECOND

STOP_DETECTION_NS = 1300 * MS
"""The recorded delay until the stop task, which polls every second, notices that a guest is gone."""

REMOTE_COMMAND_NS = 100 * MS
"""The time to run a command on another node over SSH."""

type GuestTaskCallback = Callable[[Any, EventId], None]
"""Called with the result of a task and the ID of its last event."""


# The service ID (SID) of a guest is a prefix and its VMID, such as `vm:100`.
_SID_PREFIX_BY_TYPE = {"qemu": "vm", "lxc": "ct", "openvz": "ct"}
_TYPE_BY_SID_PREFIX = {"vm": "qemu", "ct": "lxc"}


def _has_vmid(guest: str, vmid: int) -> bool:
    """Return whether a service ID, such as `vm:100`, has the given VMID. A `vmid` of 0 matches every guest."""
    return not vmid or guest.endswith(f":{vmid}")


class GuestManager:
    """A record of which guests are running on which nodes, with methods that start, stop, and migrate them.

    Guests are identified by HA service IDs, such as `vm:100`. No guest is running until you call `mark_started`.

    Args:
        clients: The runner for commands that change /etc/pve, which also gives access to the hosts.

    Attributes:
        broken: The (guest, node ID) pairs for which a start fails. The node can be `ANY_NODE`.
        running_on: The IDs of the nodes on which each guest is running.
    """

    def __init__(self, clients: FuseClients) -> None:
        self.broken: set[tuple[str, int]] = set()
        self._clients = clients
        self.running_on: dict[str, list[int]] = {}

    def list_running(self, nodeid: int, vmid: int = 0) -> list[str]:
        """Return the sorted service IDs of the guests that run on a node. A nonzero `vmid` selects only that guest."""
        return [guest for guest in sorted(self.running_on) if self.is_running(guest, nodeid) and _has_vmid(guest, vmid)]

    def repair(self, vmid: int) -> None:
        """Allow the guest `vmid` to start on any node again, or all guests if `vmid` is 0."""
        self.broken = {(guest, nodeid) for guest, nodeid in self.broken if not _has_vmid(guest, vmid)}

    def resolve_guest(self, vmid: int, nodeid: int) -> pve_commands.GuestRef:
        """Return a reference to the guest `vmid` that assumes that the guest is on the node with the ID `nodeid`.

        The node name in the result is always that node's, even if another node owns the guest. Only the guest type is
        looked up, in that node's /etc/pve. It is `qemu` if the guest is unknown or pmxcfs isn't running.
        """
        host = self._clients.hosts[nodeid]
        entry = None if host.pmxcfs is None else host.pmxcfs.memdb.guests.guests.get(vmid)
        return pve_commands.GuestRef(vmid, "qemu" if entry is None else entry.type, host.info.name)

    @staticmethod
    def get_service_id(guest: pve_commands.GuestRef) -> str:
        """Return the HA service ID of a guest, such as `vm:100`."""
        return f"{_SID_PREFIX_BY_TYPE[guest.kind]}:{guest.vmid}"

    def is_ha_managed(self, guest: str, nodeid: int) -> bool:
        """Return whether a node passes requests for `guest`, a service ID such as `vm:100`, to the HA manager.

        An ignored guest is handled directly, as is every guest while HA is disarmed in the mode `ignore`
        (`Config.pm: service_is_ha_managed`).
        """
        read_file = self._clients.hosts[nodeid].read_file
        resource = parse_resources(read_file(RESOURCES_PATH)).get(guest)
        if resource is None or resource.state == "ignored":
            return False
        try:
            disarm = decode_json(read_file(MANAGER_STATUS_PATH), ManagerStatus).disarm
        except syscalls.SyscallError:  # The user has damaged the file.
            return True
        return disarm is None or disarm.mode != "ignore"

    def is_running(self, guest: str, nodeid: int) -> bool:
        """Return whether `guest`, a service ID such as `vm:100`, is running on the node."""
        return nodeid in self.running_on.get(guest, ())

    def list_configured(self, pmxcfs: Pmxcfs) -> Mapping[str, syscalls.GuestStatus]:
        """Return the owner and running state of every guest in the cluster, according to one node's `pmxcfs`.

        The keys are service IDs, such as `vm:100`. A guest counts as running only if it runs on the node that owns its
        configuration file.
        """
        nodeids = self._map_names_to_ids()
        statuses = {}
        for vmid, guest in pmxcfs.memdb.guests.guests.items():
            sid = f"{_SID_PREFIX_BY_TYPE[guest.type]}:{vmid}"
            is_running = guest.node in nodeids and self.is_running(sid, nodeids[guest.node])
            statuses[sid] = syscalls.GuestStatus(guest.node, is_running)
        return statuses

    def _map_names_to_ids(self) -> dict[str, int]:
        return {host.info.name: nodeid for nodeid, host in self._clients.hosts.items()}

    def record_placement(self, guest: str, nodeid: int, cause: EventId) -> EventId:
        """Record that a node now owns the configuration of `guest`, such as `vm:100`, and return the new event's ID."""
        return self._clients.hosts[nodeid].record(cause, ev.GuestConfigPlaced(guest))

    def record_placement_by_path(self, path: str, cause: EventId) -> EventId:
        """Record which node owns the guest whose configuration file is at `path`, relative to /etc/pve.

        Returns:
            The ID of the new event, or `cause` if the path isn't a guest configuration of a known node.
        """
        guest_path = parse_guest_path(path)
        nodeids = self._map_names_to_ids()
        if guest_path is None or guest_path.node not in nodeids:
            return cause
        guest = f"{_SID_PREFIX_BY_TYPE[guest_path.type]}:{guest_path.vmid}"
        return self.record_placement(guest, nodeids[guest_path.node], cause)

    def mark_started(self, guest: str, nodeid: int, cause: EventId, source: int = 0) -> EventId:
        """Mark `guest`, such as `vm:100`, as running on a node, and return the ID of the `GuestStarted` event.

        `source` is the ID of the node that the guest live-migrated from, or 0 for a normal start.
        """
        hosts = (self._clients.hosts[other] for other in self.running_on.get(guest, ()))
        # An instance on a frozen host doesn't run, and the watchdog usually resets that host as soon as it resumes.
        is_duplicate = not source and any(not host.is_frozen for host in hosts)
        self.running_on.setdefault(guest, []).append(nodeid)
        return self._clients.hosts[nodeid].record(cause, ev.GuestStarted(guest, source, is_duplicate))

    def mark_stopped(self, guest: str, nodeid: int, reason: str, cause: EventId) -> EventId:
        """Mark `guest`, such as `vm:100`, as stopped on a node, and record a `GuestStopped` event.

        `reason` is `stopped`, `moved`, `crashed`, or `host` (the node went down).

        Returns:
            The ID of the `GuestStopped` event, or `cause` if the guest wasn't running on that node.
        """
        if not self.is_running(guest, nodeid):
            return cause
        self.running_on[guest].remove(nodeid)
        return self._clients.hosts[nodeid].record(cause, ev.GuestStopped(guest, reason))

    def power_off(self, nodeid: int, cause: EventId) -> None:
        """Stop all guests on a node that has lost power."""
        for guest in self.running_on:
            self.mark_stopped(guest, nodeid, "host", cause)

    def run_agent_action(
        self, nodeid: int, call: syscalls.GuestOperationCall, cause: EventId, on_done: GuestTaskCallback
    ) -> None:
        """Start, stop, or migrate a guest on a node, as the HA manager requests in `call`.

        When the task ends, `on_done` is called with the result and the ID of the last event. The result is whether a
        migration succeeded, or None for a start or stop. A start that fails leaves the guest stopped. `on_done` isn't
        called if the host loses power first. The task makes no progress while the host is frozen.
        """
        host = self._clients.hosts[nodeid]
        guest = call.service

        def start() -> None:
            if self.is_running(guest, nodeid):
                on_done(None, cause)
            elif (guest, nodeid) in self.broken or (guest, ANY_NODE) in self.broken:
                on_done(None, host.record(cause, ev.GuestStartFailed(guest)))
            else:
                on_done(None, self.mark_started(guest, nodeid, cause))

        def stop(on_stopped: Callable[[EventId], None]) -> None:
            event = self.mark_stopped(guest, nodeid, "stopped", cause)
            host.schedule_job(STOP_DETECTION_NS, partial(on_stopped, event))

        def move(event: EventId = cause) -> None:
            self.migrate(guest, nodeid, call.target, event, on_done)

        if call.action == "start":
            host.schedule_job(START_NS, start)
        elif call.action == "stop":
            host.schedule_job(STOP_NS, partial(stop, partial(on_done, None)))
        elif call.live or not self.is_running(guest, nodeid):
            move()
        else:  # A relocation stops the guest before moving it.
            host.schedule_job(STOP_NS, partial(stop, move))

    def migrate(
        self,
        guest: str,
        node: int,
        target_name: str,
        cause: EventId,
        on_done: GuestTaskCallback = lambda _result, _event: None,
        *,
        copy_ns: int = COPY_NS,
        by_daemon: bool = True,
    ) -> None:
        """Migrate a guest as `qm migrate` does. A running guest keeps running on the target node.

        The migration fails if the target is off at any time during the copy, and waits while the target is frozen. A
        running guest also needs a quorate target (`PVE/API2/Qemu.pm: vm_start`). The copy itself is assumed to use
        another network than corosync.

        Args:
            guest: The service ID of the guest, such as `vm:100`.
            node: The ID of the node that the guest is on.
            target_name: The name of the target node.
            cause: The ID of the event that caused this call.
            on_done: Called with whether the migration succeeded, and the ID of its last event.
            copy_ns: The time that it takes to copy the guest.
            by_daemon: Whether the HA manager requested the migration, rather than the user.
        """
        clients = self._clients
        target = next(nodeid for nodeid, host in clients.hosts.items() if host.info.name == target_name)
        source_host = clients.hosts[node]
        target_host = clients.hosts[target]
        kind, vmid = guest.split(":")
        source_guest = pve_commands.GuestRef(int(vmid), _TYPE_BY_SID_PREFIX[kind], source_host.info.name)
        target_guest = source_guest._replace(node_name=target_name)
        is_accepted = target_host.is_quorate if self.is_running(guest, node) else target_host.powered
        resets_at_start = target_host.reset_count

        def is_target_up() -> bool:
            return is_accepted and target_host.powered and target_host.reset_count == resets_at_start

        def report_copy(*, is_copying: bool) -> None:
            if not by_daemon:  # The HA state of a guest already shows a migration by HA.
                source_host.record(cause, ev.GuestCopyChanged(guest, target, is_copying))

        def copy() -> pve_commands.ClientProgram:
            report_copy(is_copying=True)
            yield pve_commands.SleepStep(copy_ns)
            while is_target_up() and target_host.is_frozen:
                yield pve_commands.SleepStep(SECOND)
            report_copy(is_copying=False)
            return 0 if is_target_up() else -Errno.EIO

        def finish_migration(result: int, event: EventId) -> None:
            if result < 0:
                on_done(False, source_host.record(event, ev.GuestMigrationFailed(guest, target)))
                return
            was_running = self.is_running(guest, node)
            event = self.record_placement(guest, target, event)
            event = self.mark_stopped(guest, node, "moved", event)
            if is_target_up():  # If the target has failed during the rename, the guest stays down.
                if was_running:
                    event = self.mark_started(guest, target, event, node)
                source_host.scheduler.after(REMOTE_COMMAND_NS, unlock, event)
            on_done(True, event)

        def unlock(event: EventId) -> None:
            unlock_program = pve_commands.unlock_guest(target_host.make_client_process(), target_guest)
            clients.run(target, target_guest.path, unlock_program, event, by_daemon=by_daemon)

        process = source_host.make_client_process()
        program = pve_commands.migrate_guest(process, source_guest, target_name, copy())
        clients.run(node, source_guest.path, program, cause, on_done=finish_migration, by_daemon=by_daemon)
