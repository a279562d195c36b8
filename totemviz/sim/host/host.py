"""A host: one node's daemons, how they start and die, and what reaches them.

Its parts do the work: ``processes`` (threads, timers, carrying out what a machine asks for), and on top of it
``storage`` (the disk), ``local_ipc`` (between the daemons), ``qdevice``, and ``ha``. None of them
knows the host; it builds them, and joins them to the world.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from totemviz.corosync import effects as corosync
from totemviz.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.corosync.daemon import Daemon
from totemviz.pmxcfs.corosync_conf import HOST_PATH, HostConf
from totemviz.pmxcfs.daemon import Pmxcfs
from totemviz.pmxcfs.database import Database
from totemviz.pmxcfs.effects import CorosyncReload, DfsmModeChanged, FuseReply, LockExpired, PmxcfsExited
from totemviz.pmxcfs.locks import LOCK_TIMEOUT_S
from totemviz.pmxcfs.modes import Mode
from totemviz.pmxcfs.status import ClusterInfo, ClusterNode
from totemviz.sim.conf_edits import where_possible, with_same_quirks
from totemviz.sim.host.disk_io import Storage, ring_id_file
from totemviz.sim.host.ha_daemons import HaDaemons
from totemviz.sim.host.ipc import LocalIpc
from totemviz.sim.host.processes import Processes
from totemviz.sim.host.qdevice import Qdevice
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, PMXCFS, PVE_HA_CRM, PVE_HA_LRM, HostModel, Job, Thread
from totemviz.sim.host.wallclock import WallClock
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.initial_database import CONFIG_DB
from totemviz.totem import effects as totem
from totemviz.totem.config import SOCKET_DATAGRAMS
from totemviz.totem.ring import Ring
from totemviz.totem.wire import ORF_TOKEN, TYPE_NAMES
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

if TYPE_CHECKING:
    from totemviz.sim.world import World


BOOT_NS = 60 * SECOND
"""How long a machine takes to come back from a planned reboot where nothing else is said."""

CONFIG_UNREADABLE = 8
"""COROSYNC_DONE_MAINCONFIGREAD, the exit status of a daemon that cannot read its file."""


class Host:
    """One node."""

    def __init__(self, world: World, info: ev.NodeInfo, model: HostModel, disk: Disk) -> None:
        self.world = world
        self.info = info
        self.nodeid = info.nodeid
        self.record = partial(world.record, info.nodeid)
        """Write an event of this node, given its cause and body; returns its id."""
        self.ring: Ring | None = None
        self._killed_event = self._gather_event = -1
        self._stopped: dict[str, Callable[[int], None]] = {}
        self.host_conf = HostConf(world.conf_text)
        self.told = world.conf.totem
        """What the timeline says of the timeouts in force here."""
        self.processes = processes = Processes(
            info, model, world.scheduler, self.record, world.obstacles, WallClock(world.epoch_s)
        )
        self.carry_out = processes.carry_out
        self.storage = Storage(processes, disk, sync_ring_id=not world.conf.totem.quirks.ring_id_not_synced)
        self.local_ipc = LocalIpc(processes)
        self.qdevice = None if world.device is None else Qdevice(processes, world.device)
        ipc = self.local_ipc
        self.ha = HaDaemons(processes, world.clients, world.guests, lambda: ipc.quorum_event, self._reset)
        processes.unread = self.local_ipc.unread
        processes.actions |= {
            totem.Send: self._send,
            totem.MembershipInstalled: self._membership_installed,
            LockExpired: self._lock_expired,
            DfsmModeChanged: self._mode_changed,
            **self.storage.actions,
            **self.local_ipc.actions,
        }
        processes.listeners |= {
            totem.TokenReceived: lambda body, _: world.obstacles.token_received(self.nodeid, body.ring_id),
            totem.StateEntered: self._state_entered,
            FuseReply: partial(world.clients.reply, self.nodeid),
            PmxcfsExited: lambda _, event: self._bury(PMXCFS, event),
            CorosyncReload: lambda _, event: self.reload_conf(event, by_pmxcfs=True),
            corosync.DaemonExited: lambda _, event: self._bury(COROSYNC, event),
            corosync.ConfigReloaded: self._config_reloaded,
            **self.local_ipc.listeners,
            **(self.qdevice.listeners if self.qdevice is not None else {}),
            corosync.QuorumChanged: self._quorum_changed,
        }

    @property
    def daemon(self) -> Daemon | None:
        return self.processes.daemon

    @property
    def pmxcfs(self) -> Pmxcfs | None:
        return self.processes.pmxcfs

    @property
    def disk(self) -> Disk:
        """What the host has stored; another object after a power cut."""
        return self.storage.disk

    # ------------------------------------------------------------------------------------------------ starting, dying

    def start_corosync(self, cause: int) -> None:
        """Start the daemon, with the ring sequence its ring-id file holds."""
        if self.daemon is not None or not self.processes.powered:
            return
        try:
            conf = self.configuration()
            conf.node(self.nodeid)
        except (ConfError, KeyError) as error:
            self._cannot_start(error, cause)
            return
        self.ring = Ring(self.nodeid, conf.totem, self._stored(ring_id_file(self.nodeid)))
        self.processes.daemon = daemon = Daemon(self.nodeid, conf, self.ring, self._wall_ms, self.configuration)
        event = self.record(cause, ev.ProcessStarted(COROSYNC, self.processes.next_pid()))
        if conf.totem != self.told:
            self.world.tell_timeouts([self], event)
        self.carry_out(COROSYNC, daemon.start(self.world.now_ns), event)
        if self.qdevice is not None:
            self.qdevice.start(event)

    def configuration(self) -> CorosyncConf:
        """What /etc/corosync/corosync.conf says, with what was forced on all. Raises ConfError."""
        base, content = self.world.conf_at_start, self.host_conf.content
        conf = base
        if content != self.world.conf_text:
            text = (content or b"").decode(errors="replace")
            conf = with_same_quirks(base, parse(text, HOST_PATH))
        for change in self.world.forced:
            conf = where_possible(change, conf)
        return conf

    def _cannot_start(self, error: ConfError | KeyError, cause: int) -> None:
        """Corosync ends before it has begun (``main.c: main``)."""
        why = str(error) if isinstance(error, ConfError) else f"{HOST_PATH}: no node {self.nodeid} in the nodelist"
        event = self.record(cause, ev.ProcessStarted(COROSYNC, self.processes.next_pid()))
        self.record(event, totem.Log(totem.Level.ERROR, "MAIN", why))
        last_words = f"Corosync Cluster Engine exiting with status {CONFIG_UNREADABLE} at main.c:1372."
        self.record(event, totem.Log(totem.Level.ERROR, "MAIN", last_words))
        self.record(event, corosync.DaemonExited(why))

    def _wall_ms(self, now_ns: int) -> int:
        return self.processes.clock.at_ns(now_ns) // MS

    def reload_conf(self, event: int, *, by_pmxcfs: bool = False) -> None:
        """``corosync-cfgtool -R``; an answer other than OK is an event."""

        def answered(error: corosync.CpgError) -> None:
            if error is not corosync.CpgError.OK:
                self.record(event, ev.ToolAnswered("corosync-cfgtool -R", error.name))
            if error is corosync.CpgError.LIBRARY and by_pmxcfs:
                self.processes.post_pmxcfs(event, lambda pmxcfs: pmxcfs.reload_failed(self.world.now_ns))

        self.processes.ask_corosync(event, lambda daemon: daemon.reload_config(self.world.now_ns), answered)

    def set_clock(self, ahead_ns: int, cause: int) -> None:
        """Step the wall clock; it outlives a reboot. Timers do not notice, who asks for the time of day does."""
        event = self.record(cause, ev.ClockSet(ahead_ns))
        self.processes.clock.set(ahead_ns, self.world.now_ns, event)
        if self.pmxcfs is not None:
            self.processes.run_beside(PMXCFS, partial(self._clock_set, event))

    def _clock_set(self, event: int) -> None:
        if self.pmxcfs is not None:
            self.carry_out(PMXCFS, self.pmxcfs.clock_set(self.world.now_ns), event)

    def _stored(self, file: str) -> int:
        """The number in a small file of corosync's, 0 if there is none."""
        try:
            return int.from_bytes(self.disk.read_file(file), "little")
        except FileNotFoundError:
            return 0

    def start_pmxcfs(self, cause: int) -> None:
        if self.pmxcfs is not None or not self.processes.powered:
            return
        self.processes.pmxcfs_pid = pid = self.processes.next_pid()
        self.processes.pmxcfs_stopped = -1
        database = Database(lambda: self.disk.connect(CONFIG_DB), self.disk.drain_io, self.processes.model.synchronous)
        self.processes.pmxcfs = pmxcfs = Pmxcfs(
            self.nodeid,
            pid,
            self.info.name,
            database,
            self._cluster,
            wall_clock=self.processes.clock.at_s,
            quirks=self.world.scenario.pmxcfs_quirks,
            address=self.world.conf.node(self.nodeid).addresses[0],
            host_conf=self.host_conf,
        )
        event = self.record(cause, ev.ProcessStarted(PMXCFS, pid))
        self.carry_out(PMXCFS, pmxcfs.start(self.world.now_ns), event)
        if self.daemon is not None and self.daemon.connections_allowed:
            self.local_ipc.connect_pmxcfs(event)

    def boot(self, cause: int) -> None:
        """The host comes up, or what does not run on it starts: corosync, then pmxcfs."""
        self.processes.powered = True
        self.start_corosync(cause)
        after_ns = int(self.world.scenario.start.pmxcfs_after)
        self.world.scheduler.after(after_ns, self.start_pmxcfs, cause)
        if self.world.has_ha:
            self.world.scheduler.after(after_ns, self.ha.start_all, cause)

    def start_service(self, process: str, cause: int) -> None:
        """``systemctl start``."""
        if process == COROSYNC:
            self.start_corosync(cause)
        elif process == PMXCFS:
            self.start_pmxcfs(cause)
        else:
            self.ha.start(process, cause)

    def stop_service(self, process: str, cause: int, then: Callable[[int], None]) -> None:
        """``systemctl stop``: SIGTERM; ``then`` is told the event with which it ended."""
        if process in HA_DAEMONS:
            self.ha.stop(process, cause, then=then)
        elif not self.processes.alive(process):
            then(cause)
        else:
            self._stopped[process] = then
            if process == PMXCFS:
                self.processes.post_pmxcfs(cause, lambda pmxcfs: pmxcfs.stop(self.world.now_ns))
            elif self.daemon is not None:
                self.carry_out(COROSYNC, self.daemon.shutdown(self.world.now_ns), cause)

    def leave(self, cause: int, then: Callable[[int], None] = lambda _: None) -> None:
        """Pmxcfs leaves its groups, then corosync says goodbye."""
        self.stop_service(PMXCFS, cause, lambda event: self.stop_service(COROSYNC, event, then))

    def go_down(self, job: str, cause: int) -> None:
        """The machine is to ``reboot`` or to ``shutdown``: systemd stops the HA manager first, and waits for it."""

        def is_down(event: int) -> None:
            self.disk.sync_all()
            self.power_cut(event)
            if job == "reboot":
                self.world.scheduler.after(int(self.world.scenario.ha.boot) or BOOT_NS, self.boot, event)

        def stop_crm(event: int) -> None:
            self.ha.stop(PVE_HA_CRM, event, job, partial(self.leave, then=is_down))

        self.ha.stop(PVE_HA_LRM, cause, job, stop_crm)

    def kill(self, process: str, cause: int) -> None:
        """SIGKILL: whatever waited for the process is gone with it.

        A process that waits for its disk dies when the disk has answered, not before; only the end of its host is
        faster.
        """
        if not self.processes.alive(process):
            return
        if self.processes.powered and self.processes.defer_signal(process, lambda: self.kill(process, cause)):
            return
        event = self.record(cause, ev.ProcessKilled(process))
        if process in HA_DAEMONS:
            self.ha.kill(process, event)
        else:
            self._bury(process, event)

    def power_cut(self, cause: int, rng: Random | None = None) -> None:
        """No process gets to say anything, and the disk falls back to what was durable (with ``rng``: torn)."""
        self.processes.powered = False
        self._stopped.clear()
        self.ha.power_off(cause)
        self.world.clients.power_off(self.nodeid, cause)
        for process in (COROSYNC, PMXCFS):  # in this order: no daemon is left to announce that pmxcfs is gone
            self.kill(process, cause)
        self.processes.power_off()
        self.storage.power_off(rng)

    def _reset(self, event: int) -> None:
        """The watchdog resets the machine: no cache is written out, but no drive loses its power either."""
        self.power_cut(event)
        if boot_ns := int(self.world.scenario.ha.boot):
            self.world.scheduler.after(boot_ns, self.boot, event)

    def _cluster(self) -> ClusterInfo:
        """The node list as corosync's cmap has it."""
        conf = self.world.conf if self.daemon is None else self.daemon.conf
        nodes = tuple(ClusterNode(node.nodeid, node.name) for node in conf.nodes)
        return ClusterInfo(conf.cluster_name, conf.config_version, nodes)

    def _bury(self, process: str, event: int) -> None:
        self.processes.bury(process)
        if process == COROSYNC:
            self.ring = None
            self._killed_event = event
            self.world.obstacles.node_stopped(self.nodeid, event)
            self.world.obstacles.token_left(self.nodeid)
            self.local_ipc.corosync_died(event)
            if self.qdevice is not None:
                self.qdevice.stop(event)
            self.world.reach_changed(event)
        else:
            self.disk.process_died()
            self.world.clients.pmxcfs_died(self.nodeid, event)
            self.local_ipc.pmxcfs_died(event)
            self.ha.files.pmxcfs_died()
        self.processes.release(process)
        if then := self._stopped.pop(process, None):
            then(event)

    # --------------------------------------------------------------------------------------------------------- inputs

    def datagram(self, source: int, sent: int, data: bytes) -> None:
        if self.daemon is None:
            self.world.lost(source, self.nodeid, sent, data, "nobody listens", self._killed_event)
            return

        thread = self.processes.threads[COROSYNC]
        if not thread.blocked:
            self._read(source, sent, data)
            return

        if self._waiting_datagrams(thread) >= SOCKET_DATAGRAMS:
            self.world.lost(source, self.nodeid, sent, data, "socket buffer is full", thread.announced_event)
            return

        def waits() -> None:
            body = ev.DatagramQueued(source, sent, TYPE_NAMES[data[3]], COROSYNC)
            cause = thread.announced_event if thread.announced_event >= 0 else sent
            event = self.record(cause, body)
            self.world.obstacles.datagram_hindered(data, event)

        def lose(cause: int) -> None:
            self.world.lost(source, self.nodeid, sent, data, "flushed after a pause", cause)

        def run_late() -> None:
            if self.ring is not None:
                self.ring.datagrams_waiting = self._waiting_datagrams(thread)
            self._read(source, sent, data)
            if self.ring is not None:
                self.ring.datagrams_waiting = 0

        thread.post(Job(COROSYNC, run_late, waits, lose))

    def _read(self, source: int, sent: int, data: bytes) -> None:
        """Corosync reads a datagram from its socket."""
        if self.daemon is not None:
            event = self.record(sent, ev.DatagramReceived(source, sent, TYPE_NAMES[data[3]]))
            if self.world.knet is not None:
                self.world.knet.heard(self.nodeid, source, event)
            self.carry_out(COROSYNC, self.daemon.receive(self.world.now_ns, data), event)

    @staticmethod
    def _waiting_datagrams(thread: Thread) -> int:
        """Datagrams in the socket: the only inputs that announce that they wait."""
        return sum(job.waits is not None for job in thread.inbox)

    # ------------------------------------------------------------------------------------- what the machines ask for

    def _send(self, process: str, effect: totem.Send, cause: int) -> None:
        if effect.datagram[3] == ORF_TOKEN:
            self.world.obstacles.token_left(self.nodeid)
        self.world.send(self.nodeid, effect.target, effect.datagram, cause)

    def _state_entered(self, body: totem.StateEntered, event: int) -> None:
        if body.state == "GATHER":
            self._gather_event = event

    def _membership_installed(self, process: str, body: totem.MembershipInstalled, cause: int) -> int:
        """The cause people ask for is why the old ring ended, not which token completed the new one."""
        return self.record(self._gather_event if self._gather_event >= 0 else cause, body)

    def _lock_expired(self, process: str, body: LockExpired, cause: int) -> int:
        """Somebody asked; but if the lock is not that old, it is the clock's fault."""
        misled_s = self.processes.clock.misleads(body.age_s, self.world.now_ns)
        return self.record(self.processes.clock.event if body.age_s - misled_s <= LOCK_TIMEOUT_S else cause, body)

    def _mode_changed(self, process: str, body: DfsmModeChanged, cause: int) -> int:
        """A state machine stops for good because of the disk that refuses it, if there is one."""
        if body.mode != Mode.ERROR.name:
            return self.record(cause, body)
        self.processes.pmxcfs_stopped = event = self.record(self.storage.refuses(cause), body)
        return event

    def _quorum_changed(self, body: corosync.QuorumChanged, event: int) -> None:
        self.local_ipc.quorum_changed(body, event)
        if self.qdevice is not None:
            self.qdevice.quorum_changed(event)

    def _config_reloaded(self, body: corosync.ConfigReloaded, event: int) -> None:
        if not body.problem:
            self.world.tell_timeouts([self], event)
            self.processes.post_pmxcfs(event, lambda pmxcfs: pmxcfs.cluster_changed(self.world.now_ns))
