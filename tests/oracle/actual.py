"""The truth about a node, read from its simulated daemons, disk, and links instead of from events."""

from __future__ import annotations

import json
from random import Random
from typing import Any, NamedTuple

import apsw

from totemviz.ha.file_formats import MANAGER_STATUS_PATH, ManagerStatus, decode_json
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.sim.host.host import Host
from totemviz.sim.interventions import KillProcess
from totemviz.sim.net.links import Link
from totemviz.sim.storage.disk import Disk
from totemviz.sim.world import World
from totemviz.totem.effects import TotemTimer
from totemviz.totem.state_machine import TotemStateMachine
from totemviz.totem.states import OPERATIONAL
from totemviz.trace.events import WatchdogExpired
from totemviz.units import MS, SECOND

TOLERANCE_NS = 2 * SECOND
"""The allowed error of the time of a reset. watchdog-mux counts whole seconds."""


class Actual(NamedTuple):
    """The real state of one node."""

    world: World
    nodeid: int

    @property
    def host(self) -> Host:
        return self.world.hosts[self.nodeid]

    @property
    def is_powered(self) -> bool:
        return self.host.processes.powered

    @property
    def is_frozen(self) -> bool:
        """Whether the host is frozen. At the instant when a freeze ends, it lasts until the first process resumes."""
        processes = self.host.processes
        paused = [thread.paused for process, thread in processes.threads.items() if processes.is_alive(process)]
        is_ending = self.world.now_ns == processes._frozen_until_ns and all(paused)
        return (processes.is_frozen or is_ending) and any(map(self.is_blocked, processes.threads))

    def is_blocked(self, process: str) -> bool:
        return self.host.processes.is_alive(process) and self.host.processes.threads[process].blocked

    def is_in_routine_wait(self, process: str) -> bool:
        """Return whether a process waits for a disk request that is too short for the views to call it a block."""
        thread = self.host.processes.threads[process]
        return self.is_blocked(process) and not thread.paused and thread.blocked_event < 0

    def is_held_up(self, process: str) -> bool:
        return self.is_blocked(process) and not self.is_in_routine_wait(process)

    def was_killed(self, process: str) -> bool:
        """Return whether a process isn't running although the host has power, and the user has killed it."""
        kills = (each.intervention for each in self.world.applied if isinstance(each.intervention, KillProcess))
        is_missing = self.is_powered and not self.host.processes.is_alive(process)
        return is_missing and any((kill.node, kill.process) == (self.nodeid, process) for kill in kills)

    def measure_block_ns(self, process: str) -> int:
        """Return how long a process has been blocked, or 0 if it isn't."""
        return (
            self.world.now_ns - self.host.processes.threads[process].blocked_since_ns if self.is_blocked(process) else 0
        )

    def find_disk_user(self, process: str) -> str:
        """Return the daemon whose request to the disk blocks the thread of a process, or "" if there is none."""
        wait = self.host.processes.threads[process].wait
        return "" if wait is None else wait.process

    # corosync

    @property
    def ring(self) -> TotemStateMachine | None:
        """The Totem state machine, or None if corosync isn't running."""
        return None if self.host.daemon is None else self.host.ring

    def is_in(self, state: object) -> bool:
        # A blocked corosync has already changed its state, but hasn't emitted the events yet.
        return self.ring is not None and (self.ring.state is state or self.is_blocked("corosync"))

    @property
    def is_operational(self) -> bool:
        """Whether corosync has a membership and has reported everything about it."""
        ring = self.ring
        return ring is not None and ring.listening and ring.state is OPERATIONAL and not self.is_blocked("corosync")

    def can_wait_for_token(self, duration_ns: int) -> bool:
        """Return whether the token timer runs for at least this long. A blocked corosync might be about to set it."""
        deadline_ns = self.host.processes.timers.get_deadline_ns("corosync", TotemTimer.TOKEN_LOSS) or 0
        left_ns = self.ring.config.token_ms * MS if self.is_blocked("corosync") else 0
        return duration_ns <= max(left_ns, deadline_ns - self.world.now_ns)

    def has_message(self, seq: int) -> bool:
        """Return whether the node has a message of its current ring."""
        return self.ring is not None and (seq in self.ring.get_active_sort_queue() or seq <= self.ring.aru)

    @property
    def has_queued_messages(self) -> bool:
        return self.ring is not None and bool(self.ring.packer.staged or self.ring.get_active_send_queue())

    @property
    def quorum_verdicts(self) -> set[bool]:
        """Whether the node is quorate. During a sync, votequorum and the quorum service can disagree."""
        daemon = self.host.daemon
        if daemon is None:
            return {False}
        return {True, False} if self.is_blocked("corosync") else {daemon.votequorum.quorate, daemon.quorum.quorate}

    # pmxcfs and the disk

    @property
    def pmxcfs_mode(self) -> str:
        """The mode of dcdb, or `DISCONNECTED` if the mode dates from a connection to corosync that has broken."""
        if self.host.pmxcfs is None:
            return ""
        dcdb = self.host.pmxcfs.dcdb
        # A pmxcfs that is about to exit closes the connection itself.
        is_broken = self.host.daemon is None or not (dcdb.connection.open or self.host.pmxcfs._stopping)
        return "DISCONNECTED" if is_broken and dcdb.mode.name in ("START_SYNC", "UPDATE", "SYNCED") else dcdb.mode.name

    @property
    def is_outside_group(self) -> bool:
        """Whether pmxcfs is waiting to join or rejoin its CPG group."""
        return self.pmxcfs_mode in ("START", "LEAVE", "DISCONNECTED")

    def _list_pending_modes(self) -> list[str]:
        """Return the modes that pmxcfs enters only after its pending requests to the disk have completed."""
        pending = (effect for item in self.host.processes.threads["pmxcfs"].pending_effects for effect in item[1])
        return [effect.mode for effect in pending if isinstance(effect, DfsmModeChanged) and effect.machine == "dcdb"]

    @property
    def has_pmxcfs_failed(self) -> bool:
        """Whether pmxcfs is in its error mode. The state machine enters it before the disk has finished the commit."""
        return self.pmxcfs_mode == "ERROR" and "ERROR" not in self._list_pending_modes()

    @property
    def is_syncing(self) -> bool:
        """Whether pmxcfs runs but isn't synchronized, or still waits for the disk to commit the leader's tree."""
        return self.pmxcfs_mode not in ("SYNCED", "") or bool(self._list_pending_modes())

    def has_version(self, version: int) -> bool:
        actual = self.host.pmxcfs.memdb.version
        return actual >= version if self.is_blocked("pmxcfs") else actual == version

    @property
    def is_about_to_boot(self) -> bool:
        """Whether the boot has waited for the disk, which responds again."""
        return self.host._is_boot_stalled and not self.is_disk_hung

    @property
    def is_disk_hung(self) -> bool:
        return self.host.disk.device.is_unresponsive(self.world.now_ns)

    @property
    def disk_faults(self) -> set[str]:
        """The disk's faults other than a hang."""
        disk = self.host.disk
        faults = {"full": disk.full, "io_error": disk.io_error, "lies": disk.lies, "slow": disk.device.slowness > 1}
        return {name for name, applies in faults.items() if applies}

    @property
    def is_disk_busy(self) -> bool:
        device = self.host.disk.device
        return max(device.backup_until_ns, device.guests_until_ns) > self.world.now_ns

    @property
    def has_dirty_data(self) -> bool:
        return self.host.disk.get_next_writeback_ns(self.world.now_ns) is not None

    @property
    def has_unsynced_changes(self) -> bool:
        operations = (operation.io for operation in self.host.disk._unsynced)
        return any(io.op == "write" and io.offset > 0 and io.file.endswith("-wal") for io in operations)

    @property
    def durable_version(self) -> int:
        """The version of /etc/pve that the node would load after a power failure."""
        return self.read_durable_version("__version__")

    def identify_file(self, path: str) -> tuple[int, int, int] | None:
        """Return a file's inode, version, and writer in pmxcfs or, if that isn't running, in `config.db`."""
        if self.host.pmxcfs is not None:
            entry = self.host.pmxcfs.memdb.lookup(path)
            return entry and (entry.inode, entry.version, entry.writer)
        files = self.host.disk._build_page_cache() if self.is_powered else self.host.disk._durable
        disk = Disk(self.host.disk.profile, Random(0), files)
        try:
            connection, row = disk.connect("config.db"), (0, 0, 0)
            query = "SELECT inode, version, writer FROM tree WHERE parent = ? AND name = ?"
            for name in path.split("/"):
                row = row and connection.execute(query, (row[0], name)).fetchone()
        except apsw.SQLError:  # The first transaction of a new node hasn't reached the disk yet.
            return None
        finally:
            disk.close()
        return row

    def read_durable_version(self, name: str) -> int:
        """Return the latest version of a file with this name that would survive a power failure, or 0 if none would."""
        disk = Disk(self.host.disk.profile, Random(0), self.host.disk._durable)
        try:
            query = "SELECT max(version) FROM tree WHERE name = ?"
            return disk.connect("config.db").execute(query, (name,)).fetchone()[0] or 0
        except apsw.SQLError:  # The first transaction of a new node hasn't reached the disk yet.
            return 0
        finally:
            disk.close()

    @property
    def is_writing(self) -> bool:
        """Whether a write of the user or the scenario is in progress on the node."""
        return self.write_count > 0

    @property
    def write_count(self) -> int:
        """The number of such writes."""
        writes = (client.write for client in self.world.clients._running if client.node == self.nodeid)
        return sum(write is not None and write.number > 0 for write in writes)

    # High availability

    @property
    def guests(self) -> list[str]:
        """The service IDs of the guests that run on the node."""
        return [guest for guest, nodeids in self.world.guests._running_on.items() if self.nodeid in nodeids]

    @property
    def must_be_fenced(self) -> bool:
        """Whether the node's own copy of the HA status asks for it to be fenced."""
        return self.read_ha_state(self) == "fence"

    def read_ha_state(self, node: Actual) -> str:
        """Return the state that a node has in this node's copy of the HA status, or an empty string."""
        status = json.loads(self.host.processes.read_file("ha/manager_status") or b"{}")
        return status.get("node_status", {}).get(node.host.info.name, "")

    @property
    def is_lock_taken_away(self) -> bool:
        """Whether a pmxcfs has removed the node's HA lock, or has given it to another node."""
        path, hosts = f"priv/lock/ha_agent_{self.host.info.name}_lock", self.world.hosts.values()
        entries = [host.pmxcfs.memdb.lookup(path) for host in hosts if host.pmxcfs is not None]
        return any(entry is None or entry.writer != self.nodeid for entry in entries)

    @property
    def disarm_states(self) -> set[str]:
        """How far HA is disarmed, according to the node's CRM and its copy of `ha/manager_status`."""
        return {status.disarm.state for status in self.ha_statuses if status.disarm}

    @property
    def holds_ha_lock(self) -> bool:
        """Whether the LRM's latest attempt to acquire or renew its lock succeeded."""
        lrm = self.host.ha._daemons.get("pve-ha-lrm")
        lock = lrm and lrm.manager.fs._locks.get(lrm.manager._lock)
        return bool(lock and lock.held)

    def get_ha_daemon(self, name: str) -> Any:
        """Return the object of `pve-ha-lrm` or `pve-ha-crm`, or None if that daemon isn't running."""
        process = self.host.ha._daemons.get(name)
        return process and process.manager

    @property
    def ha_statuses(self) -> list[ManagerStatus]:
        """The status that the node's CRM has in memory if it is the master, and the one in the node's /etc/pve."""
        crm = self.get_ha_daemon("pve-ha-crm")
        content = self.host.pmxcfs and self.host.processes.read_file(MANAGER_STATUS_PATH)
        in_memory = [crm.manager.status] if crm and crm.manager else []
        return [*in_memory, decode_json(content, ManagerStatus)] if content else in_memory

    @property
    def has_lost_ha_lock(self) -> bool:
        lrm = self.host.ha._daemons.get("pve-ha-lrm")
        return lrm is not None and lrm.manager.state == "lost_agent_lock"

    @property
    def is_ha_master(self) -> bool:
        crm = self.host.ha._daemons.get("pve-ha-crm")
        return crm is not None and crm.manager.state == "master"

    @property
    def watchdog_states(self) -> set[str]:
        """The values of `WatchdogState` that describe the watchdog. A view may warn early, but not late."""
        device, process = self.host.ha.watchdog, self.host.ha._daemons.get("watchdog-mux")
        mux = process and process.tasks[0].program.gi_frame.f_locals["self"]
        if not self.is_powered:
            return {"off"}
        if not device.is_working:
            return {"broken"} if process or device._pinged_ns >= 0 else {"broken", "idle"}
        if self.is_blocked("watchdog-mux"):
            return {"counting", "expired"}
        if device._pinged_ns >= 0 and not (mux and mux.feeding):
            return {"expired"}
        if not (mux and mux._clients):
            return {"idle"}
        # Updates come every 10 s.
        silent_s = self.host.processes.wall_s - min(client.last_keepalive_s for client in mux._clients.values())
        is_skipped = silent_s == 10 and self.has_lost_ha_lock  # watchdog-mux counts whole seconds.
        may_warn = silent_s > 10 or is_skipped or (self.is_blocked("pmxcfs") and self.is_disk_hung)
        return {"counting"} if silent_s > 25 else {"armed", "counting"} if may_warn else {"armed"}

    @property
    def has_watchdog_client_expired(self) -> bool:
        """Whether a timeout is the reason for the pending reset, rather than a daemon that has died or is frozen."""
        cause = self.host.ha.watchdog.reset_cause
        return cause >= 0 and isinstance(body := self.world.timeline[cause].body, WatchdogExpired) and body.silent_s > 0

    @property
    def must_warn_of_reset(self) -> bool:
        return self.watchdog_states <= {"counting", "expired"}

    # The network

    def list_links(self, *, outgoing: bool) -> dict[int, Link]:
        """Return the links to or from the other nodes, by the ID of the other node."""
        links, peers = self.world.network.links, [peer for peer in self.world.hosts if peer != self.nodeid]
        return {peer: links[(self.nodeid, peer) if outgoing else (peer, self.nodeid)] for peer in peers}
