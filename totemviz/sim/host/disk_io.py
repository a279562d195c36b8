"""Blocking disk I/O for the processes of a host, and the injection of disk faults.

A process that waits for the disk is in uninterruptible sleep. The wait ends only when the device responds, the disk is
repaired, or the host loses power.
"""

from collections.abc import Callable
from random import Random

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem import effects as totem
from totemviz.sim.host.processes import DaemonAbortError, HostProcesses
from totemviz.sim.host.threads import COROSYNC, NOTICEABLE_BLOCK_NS, EffectHandlers, HostModel, UninterruptibleSleep
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.units import MS

LONG_WAIT_NS = 250 * MS
"""How long a process must wait for a responsive disk to be reported as blocked."""

DONE_STORE_RINGID = 21
"""Corosync's exit status if it can't store the ring ID."""

# The line numbers in `exec/main.c` that corosync 3.1.7 logs when it can't store the ring ID.
CREATE_FAILED_LINE = 707
WRITE_FAILED_LINE = 718

_OPERATION_LABELS = {"write": "writing", "truncate": "truncating", "delete": "deleting"}


def get_ring_id_filename(nodeid: int) -> str:
    """Return the name of a node's ring ID file (`main.c: corosync_ring_id_store`)."""
    return f"ringid_{nodeid}"


class HostStorage:
    """The component of a host that performs the disk I/O of its daemons and injects disk faults.

    The host must add this object's `effect_handlers` to `processes.effect_handlers`. A daemon that requests I/O is then
    blocked for as long as the I/O takes.

    Args:
        processes: The host's process table.
        disk: The host's disk.
        sync_ring_id: Whether corosync calls fsync on its ring ID file, which the real corosync doesn't do.
    """

    def __init__(self, processes: HostProcesses, disk: Disk, *, sync_ring_id: bool) -> None:
        self.disk = disk
        self._sync_ring_id = sync_ring_id
        self._processes = processes
        self._fault_event = ev.NO_CAUSE
        """The ID of the latest event that made the disk slow or faulty, or `NO_CAUSE`."""
        self._waiting: dict[Callable[[], None], pmxcfs.DiskIo] = {}
        """The pending request of each blocked process, keyed by the callback that resumes the process."""
        self._flusher_ns: int | None = None
        """When the kernel's flusher thread next writes dirty data to the disk, or None if no flush is scheduled."""
        self.effect_handlers: EffectHandlers = {
            totem.StoreRingId: self._store_ring_id,
            pmxcfs.DiskIo: self._handle_disk_io,
        }

    def _store_ring_id(
        self,
        process: str,
        effect: totem.StoreRingId,
        cause: EventId,
    ) -> EventId:
        """Rewrite the ring ID file on corosync's main thread.

        Corosync exits if the write fails. Source: `main.c: corosync_ring_id_store`.
        """
        disk = self.disk
        now_ns = self._processes.now_ns
        file = get_ring_id_filename(self._processes.info.nodeid)
        content = effect.seq.to_bytes(8, "little")
        try:
            ios = disk.write_file(file, content, sync=self._sync_ring_id)
        except OSError as error:
            exit_logs = _make_ring_id_failure_logs(effect.seq, error)
            exited = corosync.DaemonExited(corosync.RING_ID_WRITE_FAILED)
            raise DaemonAbortError(*exit_logs, exited) from error
        event = self._processes.record(cause, ev.RingIdStored(effect.seq))
        cost_ns: int | None = 0
        for io in ios:
            if cost_ns is not None:
                took_ns = disk.start_io(io, now_ns + cost_ns)
                cost_ns = None if took_ns is None else cost_ns + took_ns
            disk.complete(io, now_ns)
        if cost_ns is None or cost_ns >= NOTICEABLE_BLOCK_NS:
            reason = "writing the ring ID file"
            self._block_process(process, ios[0], cost_ns, reason, event)
            self._record_formation_stall()
        self._schedule_flusher()
        return event

    def _record_formation_stall(self) -> None:
        """Record this node's blocked corosync as the reason why the new membership can't form."""
        blocked = self._processes.threads[COROSYNC].blocked_event
        if self._processes.daemon is not None:
            self._processes.stall_causes.note_formation_blocked(self._processes.daemon.totem.ring_id, blocked)

    def _handle_disk_io(self, process: str, io: pmxcfs.DiskIo, cause: EventId) -> EventId:
        """Execute one SQLite I/O operation. A plain write can block only in the `measured` host model."""
        if io.op == "sync":
            return self._fsync(process, io, cause)
        disk = self.disk
        now_ns = self._processes.scheduler.now_ns
        event = self._processes.record(cause, io)
        can_write_block = self._processes.model is HostModel.MEASURED and disk.device.is_unresponsive(now_ns)
        if io.op != "write" or can_write_block:
            cost_ns = disk.start_io(io, now_ns)
            if cost_ns is None or cost_ns >= NOTICEABLE_BLOCK_NS:
                reason = f"{_OPERATION_LABELS[io.op]} {io.file}"
                self._block_process(process, io, cost_ns, reason, self._get_slowness_cause(event))
        disk.complete(io, now_ns)
        if self._flusher_ns is None:
            self._schedule_flusher()
        return event

    def _fsync(self, process: str, io: pmxcfs.DiskIo, cause: EventId) -> EventId:
        """Block a process until the disk has stored a file, as `fsync(2)` does."""
        processes = self._processes
        began_ns = processes.now_ns
        cause = self._get_slowness_cause(cause)
        event = processes.record(cause, ev.FsyncStarted(process, io.file))

        def done() -> None:
            self.disk.complete(io, processes.now_ns)
            took_ns = processes.now_ns - began_ns
            processes.record(event, ev.FsyncFinished(process, io.file, took_ns))

        # An fsync has no timeout, so the process waits for as long as the disk takes.
        cost_ns = self.disk.start_io(io, began_ns)
        self._block_process(process, io, cost_ns, f"fsync of {io.file}", event, done)
        return event

    def _block_process(
        self,
        process: str,
        io: pmxcfs.DiskIo,
        cost_ns: int | None,
        reason: str,
        cause: EventId,
        done: Callable[[], None] | None = None,
    ) -> None:
        """Block a process for `cost_ns` (or until the disk is repaired, if it is None), and then call `done`."""
        is_stalled = self.disk.device.is_unresponsive(self._processes.now_ns)
        long_wait_ns = NOTICEABLE_BLOCK_NS if is_stalled else LONG_WAIT_NS
        is_long = cost_ns is None or cost_ns >= long_wait_ns
        wait = UninterruptibleSleep(process, reason, is_sync=io.op == "sync", is_long=is_long)
        # A sync has its own events, which show its duration.
        delay_reason = "" if wait.is_sync else self._describe_delay()
        if delay_reason:
            reason = f"{reason}: {delay_reason}"
        disk_state = "fails" if delay_reason else "works"
        resume = self._processes.block(wait, cost_ns, reason, disk_state, cause, done)
        self._waiting[resume] = io
        if cost_ns is not None:
            # If the disk still works, this request precedes any fault that has the same timestamp.
            began_ns = self._processes.now_ns if is_stalled else self._processes.now_ns - 1
            self._processes.scheduler.after(cost_ns, self._complete_wait, resume, began_ns)

    def _complete_wait(self, resume: Callable[[], None], began_ns: int) -> None:
        """End a wait, unless it began during a stall that another fault has prolonged."""
        device = self.disk.device
        now_ns = self._processes.now_ns
        is_same_stall = device.is_unresponsive(now_ns) and device.unresponsive_since_ns <= began_ns
        if is_same_stall:
            if not device.stuck:  # Otherwise, only a repair ends the wait.
                self._processes.scheduler.at(device.stalled_until_ns, self._complete_wait, resume, began_ns)
        elif resume in self._waiting:
            del self._waiting[resume]
            resume()

    def _get_slowness_cause(self, default: EventId) -> EventId:
        """Return the ID of the event that made the disk slow, or `default` if the disk is healthy."""
        device = self.disk.device
        now_ns = self._processes.now_ns
        is_slow = device.is_unresponsive(now_ns) or device.is_saturated(now_ns) or device.slowness > 1
        return self._fault_event if is_slow and self._fault_event != ev.NO_CAUSE else default

    def _describe_delay(self) -> str:
        """Return why the disk delays an operation other than a sync, or "" if the disk is healthy."""
        device = self.disk.device
        now_ns = self._processes.now_ns
        if device.is_unresponsive(now_ns):
            return "the disk doesn't respond"
        return "the disk's queue is full" if device.is_saturated(now_ns) else ""

    def _schedule_flusher(self) -> None:
        """Schedule the kernel's next writeback, if there is dirty data and none is scheduled."""
        at_ns = self.disk.get_next_writeback_ns(self._processes.now_ns)
        if at_ns is not None and self._flusher_ns is None:
            self._flusher_ns = at_ns
            self._processes.scheduler.at(at_ns, self._run_flusher)

    def _run_flusher(self) -> None:
        if self._flusher_ns != self._processes.now_ns:  # This writeback was scheduled before a power loss.
            return
        self._flusher_ns = None
        files = self.disk.write_back(self._processes.now_ns)
        if files:
            self._processes.record(ev.NO_CAUSE, ev.DiskWrittenBack(tuple(files)))
        self._schedule_flusher()

    def stall(self, duration_ns: int, cause: EventId) -> None:
        """Make the disk unresponsive for the next `duration_ns`, and record a `DiskChanged` event."""
        now_ns = self._processes.now_ns
        self.disk.device.hang(now_ns, now_ns + duration_ns)
        self._fault_event = self._processes.record(cause, ev.DiskChanged(self.disk.profile.name, duration_ns))

    def set_profile(self, profile: DiskProfile, cause: EventId) -> None:
        """Give the disk the latencies of another device type, and record the change. The data is kept."""
        self.disk.device.profile = profile
        self._processes.record(cause, ev.DiskChanged(profile.name, 0))

    def add_load(self, kind: str, duration_ns: int, cause: EventId) -> None:
        """Keep the disk busy for `duration_ns` with other I/O. `kind` is `backup` or `vm-io`."""
        device = self.disk.device
        until_ns = self._processes.now_ns + duration_ns
        if kind == "backup":
            device.backup_until_ns = until_ns
        else:
            device.guests_until_ns = until_ns
        self._fault_event = self._processes.record(cause, ev.DiskLoadStarted(kind, duration_ns))

    def inject_fault(self, fault: str, factor: int, cause: EventId) -> None:
        """Inject a disk fault that lasts until `repair` is called.

        Args:
            fault: `full` (ENOSPC), `io_error` (EIO), `lies` (syncs are acknowledged but not performed), `stuck`
                (requests never complete), or `slow`.
            factor: How many times longer requests take. Only `slow` uses it.
            cause: The ID of the event that caused this call.
        """
        disk = self.disk
        match fault:
            case "full" | "io_error" | "lies":
                setattr(disk, fault, True)
            case "stuck":
                disk.device.hang(self._processes.now_ns)
            case "slow":
                disk.device.slowness = factor
        self._fault_event = self._processes.record(cause, ev.DiskFaulted(fault))

    def get_write_error_cause(self, default: EventId) -> EventId:
        """Return the ID of the latest disk fault event if the disk is full or has I/O errors, or else `default`."""
        return self._fault_event if self.disk.full or self.disk.io_error else default

    @property
    def has_fault(self) -> bool:
        """Whether the disk has a fault that `repair` would clear. Load from other I/O doesn't count as a fault."""
        disk = self.disk
        device = self.disk.device
        is_unresponsive = device.is_unresponsive(self._processes.now_ns)
        return disk.full or disk.io_error or disk.lies or device.slowness > 1 or is_unresponsive

    def repair(self, cause: EventId) -> None:
        """Clear all disk faults, and complete the requests that were waiting."""
        disk = self.disk
        disk.full = disk.io_error = disk.lies = False
        disk.device.repair()
        self._processes.record(cause, ev.DiskRepaired())
        self._fault_event = ev.NO_CAUSE
        for resume, io in self._waiting.items():
            cost_ns = disk.start_io(io, self._processes.now_ns)
            assert cost_ns is not None
            self._processes.scheduler.after(cost_ns, self._complete_wait, resume, self._processes.now_ns)

    def power_off(self, rng: Random | None) -> None:
        """Drop pending I/O, and replace `disk` with a disk that holds only the content that was durable.

        If `rng` is given, each unsynced write is randomly kept, lost, or partly written, as `Disk.crash`
        describes. Otherwise, all of them are lost.
        """
        self._waiting.clear()
        self._flusher_ns = None
        self.disk = self.disk.crash(rng)


def _make_ring_id_failure_logs(seq: int, error: OSError) -> tuple[totem.Log, totem.Log]:
    """Return corosync's last log lines after it fails to store the ring ID.

    Sources: `main.c: corosync_ring_id_store` and `util.c: corosync_exit_error`.
    """
    reason = f"{error.strerror} ({error.errno})"
    line = WRITE_FAILED_LINE if error.errno == Errno.ENOSPC else CREATE_FAILED_LINE
    status = f"with status {DONE_STORE_RINGID} at main.c:{line}."
    return (
        totem.Log(totem.LogLevel.ERROR, "MAIN", f"Couldn't store new ring id {seq:x} to stable storage: {reason}"),
        totem.Log(totem.LogLevel.ERROR, "MAIN", f"Corosync Cluster Engine exiting {status}"),
    )
