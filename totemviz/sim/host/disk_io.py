"""The disk of a host: what its processes write and sync there, how long they wait for it, and what goes wrong with it.

A process that needs the disk waits in the kernel and does nothing else. It cannot be interrupted: a wait ends when the
device answers, when the disk is mended, or with the host.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from totemviz.corosync import effects as corosync
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim.host.processes import GaveUpError, Processes
from totemviz.sim.host.threads import COROSYNC, NOTICEABLE_BLOCK_NS, Actions, HostModel
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

DONE_STORE_RINGID = 21
CREATE_FAILED_LINE, WRITE_FAILED_LINE = 707, 718
"""Where corosync 3.1.7 gives up, as it prints it (exec/main.c)."""

_DOING = {"write": "writing", "truncate": "cutting off", "delete": "deleting"}


def ring_id_file(nodeid: int) -> str:
    """Name of the file that keeps a node's ring sequence (``main.c: corosync_ring_id_store``)."""
    return f"ringid_{nodeid}"


class Storage:
    """Carries out the machines' effects that touch the disk, and the faults of the disk itself.

    ``sync_ring_id``: corosync syncs its ring-id file, which the real one does not.
    """

    def __init__(self, processes: Processes, disk: Disk, *, sync_ring_id: bool) -> None:
        self.disk = disk
        self._sync_ring_id = sync_ring_id
        self._processes = processes
        self._trouble_event = -1
        self._waiting: dict[Callable[[], None], pmxcfs.DiskIo] = {}
        """What each process in the kernel asked for, by what lets it go on."""
        self._flusher_ns: int | None = None
        self.actions: Actions = {
            totem.StoreRingId: self._store_ring_id,
            pmxcfs.DiskIo: self._disk_io,
        }

    def _store_ring_id(self, process: str, effect: totem.StoreRingId, cause: int) -> int:
        """Corosync creates its ring-id file anew and writes it, on its main thread, without a sync (a quirk).

        If that cannot be done it gives up (``main.c: corosync_ring_id_store``).
        """
        disk, now_ns = self.disk, self._processes.now_ns
        file = ring_id_file(self._processes.info.nodeid)
        try:
            ios = disk.write_file(file, effect.seq.to_bytes(8, "little"), sync=self._sync_ring_id)
        except OSError as error:
            last_words = _ring_id_lines(effect.seq, error)
            raise GaveUpError(*last_words, corosync.DaemonExited("its ring-id file cannot be written")) from error
        event = self._processes.record(cause, ev.RingIdStored(effect.seq))
        cost_ns: int | None = 0
        for io in ios:
            if cost_ns is not None:
                took_ns = disk.cost_ns(io, now_ns + cost_ns)
                cost_ns = None if took_ns is None else cost_ns + took_ns
            disk.complete(io, now_ns)
        if cost_ns is None or cost_ns >= NOTICEABLE_BLOCK_NS:
            self._wait(process, ios[0], cost_ns, "writing the ring-id file", event)
            self._hinder_new_ring()
        self._arm_flusher()
        return event

    def _hinder_new_ring(self) -> None:
        """The ring that is being formed gets no further while this node is in it and stands still."""
        blocked = self._processes.threads[COROSYNC].announced_event
        if self._processes.daemon is not None:
            self._processes.obstacles.ring_hindered(self._processes.daemon.ring.ring_id, blocked)

    def _disk_io(self, process: str, io: pmxcfs.DiskIo, cause: int) -> int:
        """What SQLite does. Of a write that waits the articles do not know: there only a sync does."""
        if io.op == "sync":
            return self._sync(process, io, cause)
        disk, now_ns = self.disk, self._processes.scheduler.now_ns
        event = self._processes.record(cause, io)
        if io.op != "write" or (disk.device.silent(now_ns) and self._processes.model is HostModel.MEASURED):
            cost_ns = disk.cost_ns(io, now_ns)
            if cost_ns is None or cost_ns >= NOTICEABLE_BLOCK_NS:
                self._wait(process, io, cost_ns, f"{_DOING[io.op]} {io.file}", self._blamed(event))
        disk.complete(io, now_ns)
        if self._flusher_ns is None:
            self._arm_flusher()
        return event

    def _sync(self, process: str, io: pmxcfs.DiskIo, cause: int) -> int:
        disk, began_ns = self.disk, self._processes.now_ns
        event = self._processes.record(self._blamed(cause), ev.FsyncStarted(process, io.file))

        def done() -> None:
            self.disk.complete(io, self._processes.now_ns)
            self._processes.record(event, ev.FsyncFinished(process, io.file, self._processes.now_ns - began_ns))

        self._wait(process, io, disk.cost_ns(io, began_ns), f"fsync of {io.file}", event, done)
        return event

    def _wait(
        self,
        process: str,
        io: pmxcfs.DiskIo,
        cost_ns: int | None,
        why: str,
        cause: int,
        done: Callable[[], None] | None = None,
    ) -> None:
        """Block the process until the disk has answered; ``cost_ns`` None: nobody knows when."""
        problem = "" if done is not None else self._problem()  # a sync says itself how long it takes
        why, disk = (f"{why}: {problem}", "fails") if problem else (why, "works")
        go_on = self._processes.block(process, cost_ns, why, disk, cause, done)
        self._waiting[go_on] = io
        if cost_ns is not None:
            self._processes.scheduler.after(cost_ns, self._answer, go_on)

    def _answer(self, go_on: Callable[[], None]) -> None:
        if self._waiting.pop(go_on, None) is not None:
            go_on()

    def _blamed(self, otherwise: int) -> int:
        """The event that made the disk slow, if it is."""
        device, now_ns = self.disk.device, self._processes.now_ns
        troubled = device.silent(now_ns) or device.swamped(now_ns) or device.slowness > 1
        return self._trouble_event if troubled and self._trouble_event >= 0 else otherwise

    def _problem(self) -> str:
        """Why the disk keeps somebody waiting who only writes; empty if it does what it can."""
        device, now_ns = self.disk.device, self._processes.now_ns
        if device.silent(now_ns):
            return "the disk does not answer"
        return "the disk's queue is full" if device.swamped(now_ns) else ""

    def _arm_flusher(self) -> None:
        """Let the kernel's flusher wake when something will have been dirty for long enough."""
        at_ns = self.disk.next_write_back_ns(self._processes.now_ns)
        if at_ns is not None and self._flusher_ns is None:
            self._flusher_ns = at_ns
            self._processes.scheduler.at(at_ns, self._flush)

    def _flush(self) -> None:
        if self._flusher_ns != self._processes.now_ns:  # it was of a kernel that is gone
            return
        self._flusher_ns = None
        if files := self.disk.write_back(self._processes.now_ns):
            self._processes.record(ev.NO_CAUSE, ev.DiskWrittenBack(tuple(files)))
        self._arm_flusher()

    def stall(self, duration_ns: int, cause: int) -> None:
        now_ns = self._processes.now_ns
        self.disk.device.hang(now_ns, now_ns + duration_ns)
        self._trouble_event = self._processes.record(cause, ev.DiskChanged(self.disk.profile.name, duration_ns))

    def change_disk(self, profile: DiskProfile, cause: int) -> None:
        self.disk.device.profile = profile
        self._processes.record(cause, ev.DiskChanged(profile.name, 0))

    def load(self, kind: str, duration_ns: int, cause: int) -> None:
        """Others on this host keep the disk busy for a while: a ``backup``, or guests (``vm-io``)."""
        device, until_ns = self.disk.device, self._processes.now_ns + duration_ns
        if kind == "backup":
            device.backup_until_ns = until_ns
        else:
            device.guests_until_ns = until_ns
        self._trouble_event = self._processes.record(cause, ev.DiskLoaded(kind, duration_ns))

    def fault(self, fault: str, factor: int, cause: int) -> None:
        """The disk fails from now on in one of the ways that ``DiskFault`` knows."""
        disk = self.disk
        match fault:
            case "full" | "io_error" | "lies":
                setattr(disk, fault, True)
            case "stuck":
                disk.device.hang(self._processes.now_ns)
            case "slow":
                disk.device.slowness = factor
        self._trouble_event = self._processes.record(cause, ev.DiskFaulted(fault))

    def refuses(self, otherwise: int) -> int:
        """The event since which the disk takes no writes, if it does not."""
        return self._trouble_event if self.disk.full or self.disk.io_error else otherwise

    def mend(self, cause: int) -> None:
        """The disk works again, and what waited for it is answered."""
        disk = self.disk
        disk.full = disk.io_error = disk.lies = False
        disk.device.mend()
        self._processes.record(cause, ev.DiskMended())
        self._trouble_event = -1
        for go_on, io in self._waiting.items():
            cost_ns = disk.cost_ns(io, self._processes.now_ns)
            assert cost_ns is not None
            self._processes.scheduler.after(cost_ns, self._answer, go_on)

    def power_off(self, rng: Random | None) -> None:
        """Nobody waits any more, the kernel's flusher is gone, and the disk has what was durable (see `Disk.crash`)."""
        self._waiting.clear()
        self._flusher_ns = None
        self.disk = self.disk.crash(rng)


def _ring_id_lines(seq: int, error: OSError) -> tuple[totem.Log, totem.Log]:
    """What corosync says before it gives up (main.c: corosync_ring_id_store, util.c: corosync_exit_error)."""
    why = f"{error.strerror} ({error.errno})"
    line = WRITE_FAILED_LINE if error.errno == Errno.ENOSPC else CREATE_FAILED_LINE
    status = f"with status {DONE_STORE_RINGID} at main.c:{line}."
    return (
        totem.Log(totem.Level.ERROR, "MAIN", f"Couldn't store new ring id {seq:x} to stable storage: {why}"),
        totem.Log(totem.Level.ERROR, "MAIN", f"Corosync Cluster Engine exiting {status}"),
    )
