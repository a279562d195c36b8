"""Access to /etc/pve for the HA daemons, which use the same system calls as other FUSE clients.

The daemons keep two kinds of locks there. The CRM that holds the manager lock is the HA master, and each node's LRM
holds the node's agent lock while it runs guests.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.protocols.ha import syscalls
from totemviz.protocols.ha.cluster_fs import LOCK_DIRECTORY
from totemviz.protocols.ha.crm import MANAGER_LOCK
from totemviz.protocols.ha.syscalls import PMXCFS_DOWN_ERROR
from totemviz.protocols.pmxcfs.linux_errno import Errno, strerror
from totemviz.sim.host import pve_commands
from totemviz.sim.host.fuse_clients import FuseClients
from totemviz.sim.host.guests import GuestManager
from totemviz.sim.host.ha_process import HaTask, HeldLock
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import PMXCFS, ThreadTask

MANAGER_LOCK_PATH = f"{LOCK_DIRECTORY}/{MANAGER_LOCK}"

PENDING = object()
"""The result of a call that blocks. The real result is delivered later."""


class HaFileAccess:
    """The handler for the /etc/pve calls of the HA daemons on one host. Pass each call to `handle_call`.

    Args:
        processes: The host's process table.
        clients: The runner for system calls on /etc/pve.
        guests: The cluster's guests.
        resume: Called as `resume(task, result, event_id)` when a call that had to wait completes.
    """

    def __init__(
        self,
        processes: HostProcesses,
        clients: FuseClients,
        guests: GuestManager,
        resume: Callable[[HaTask, Any, EventId], None],
    ) -> None:
        self.sends_futile_requests = False
        """Whether to simulate requests for the manager lock that can't succeed. See `_is_futile`."""
        self.lock_refused = False
        """Whether the last request for the agent lock failed."""
        self.lock_renewed_event = ev.NO_CAUSE
        """The event ID of the agent lock's last renewal."""
        self._processes = processes
        self._clients = clients
        self._guests = guests
        self._resume = resume
        self._blocked_calls: list[Callable[[], None]] = []
        """A retry callback for each call that is waiting for a blocked pmxcfs."""

    def handle_call(self, task: HaTask, call: syscalls.Syscall) -> Any:
        """Execute a file, quorum, or cluster status call that an HA daemon's `task` has yielded.

        Returns:
            The result that the call's class describes, a `SyscallError` to throw into the task, or `PENDING` if the
            task must wait. After `PENDING`, the result is passed to the `resume` callback.
        """
        match call:
            case syscalls.CheckQuorumCall():
                return self._when_responsive(task, lambda: self._processes.is_quorate)
            case syscalls.ReadFileCall():
                return self._when_responsive(task, partial(self._read_file, call.path))
            case syscalls.WriteFileCall():
                return self._write_file(task, call)
            case syscalls.FileOperationCall():
                return self._run_file_operation(task, call)
            case _:  # The only other call asks for the cluster status.
                return self._when_responsive(task, self._get_cluster_status)

    def power_off(self) -> None:
        """Forget the calls that are waiting for pmxcfs, because the host has lost power."""
        self._blocked_calls = []

    def handle_pmxcfs_exit(self) -> None:
        """Resume the tasks that were waiting for pmxcfs, so that their calls fail."""
        for retry in list(self._blocked_calls):
            retry()

    def _when_responsive(self, task: HaTask, operation: Callable[[], Any]) -> Any:
        """Run `operation` now, or return `PENDING` and run it once pmxcfs is no longer blocked.

        On a real node with a hung disk, even `ls /etc/pve` hangs, so a lock renewal never leaves the node.
        """
        thread = self._processes.threads[PMXCFS]
        if self._processes.pmxcfs is None or not thread.blocked:
            return operation()
        task.process.in_call = True

        def retry() -> None:
            if retry in self._blocked_calls:
                self._blocked_calls.remove(retry)
                result = operation()
                if result is not PENDING:
                    self._resume(task, result, ev.NO_CAUSE)

        self._blocked_calls.append(retry)
        thread.post(ThreadTask(PMXCFS, retry))
        return PENDING

    def _get_cluster_status(self) -> syscalls.ClusterSnapshot:
        pmxcfs = self._processes.pmxcfs
        if pmxcfs is None:
            return syscalls.ClusterSnapshot({}, {}, PMXCFS_DOWN_ERROR)
        return syscalls.ClusterSnapshot(pmxcfs.online, self._guests.list_configured(pmxcfs))

    def _read_file(self, path: str) -> bytes | syscalls.SyscallError | None:
        if self._processes.pmxcfs is None:
            return syscalls.SyscallError(PMXCFS_DOWN_ERROR)
        return self._processes.read_file(path)

    def _write_file(self, task: HaTask, call: syscalls.WriteFileCall) -> object:
        """Replace a file. Under a cluster-wide lock, the write is aborted if the lock has been held for too long."""
        process = self._processes.make_client_process(task.process.pid)
        program = pve_commands.file_set_contents(process, call.path, call.content)
        lock = task.process.cluster_lock
        if lock is not None:
            program = pve_commands.abort_at(process, lock.deadline_ns, program)

        def format_error(result: int) -> str:
            if lock is not None and result == -Errno.EINTR:
                return pve_commands.format_lock_error(lock.name, result)
            return pve_commands.format_write_error(process.pid, call.path, result)

        return self._run_program(task, call.path, program, format_error, call.content)

    def _acquire_cluster_lock(self, task: HaTask, name: str) -> pve_commands.ClientProgram:
        result = yield from pve_commands.acquire_lock(self._processes.read_file, name)
        if result >= 0:
            deadline_ns = self._processes.now_ns + pve_commands.LOCKED_COMMAND_TIMEOUT_NS
            task.process.cluster_lock = HeldLock(name, deadline_ns)
        return result

    def _run_file_operation(self, task: HaTask, call: syscalls.FileOperationCall) -> Any:
        read_file = self._processes.read_file
        path = call.path
        lock_path = f"{LOCK_DIRECTORY}/{path}"  # For `lock` and `unlock`, `path` is the name of the lock.
        match call.operation:
            case "lock":
                program = self._acquire_cluster_lock(task, path)
                return self._run_program(task, lock_path, program, partial(pve_commands.format_lock_error, path))
            case "rename":
                return self._run_program(task, path, self._rename_guest_config(task, path, call.to))
            case "unlock":
                task.process.cluster_lock = None
                system_call = pve_commands.SystemCall("delete", lock_path)
            case "utime":
                if self._is_futile(call):
                    return syscalls.SyscallError(strerror(-Errno.EACCES))
                system_call = pve_commands.SystemCall("mtime", path, offset=call.time_s)
            case "rmdir":
                system_call = pve_commands.SystemCall("delete", path)
            case "mkdir":
                # If the directory exists, the kernel answers from its cache without asking pmxcfs.
                if read_file(path) is not None and not self._processes.threads[PMXCFS].blocked:
                    return syscalls.SyscallError(strerror(-Errno.EEXIST))
                system_call = pve_commands.SystemCall("mkdir", path)
        return self._run_program(task, system_call.path, pve_commands.run_single_call(system_call))

    def _rename_guest_config(self, task: HaTask, path: str, to: str) -> pve_commands.ClientProgram:
        """Rename a guest's configuration file, and record the guest's new owner on success."""
        result: int = yield pve_commands.SystemCall("rename", path, to)
        if result >= 0:
            task.process.last_event = self._guests.record_placement_by_path(to, task.process.last_event)
        return result

    def _run_program(
        self,
        task: HaTask,
        path: str,
        program: pve_commands.ClientProgram,
        format_error: Callable[[int], str] = strerror,
        content: bytes = b"",
    ) -> object:
        """Run a program on /etc/pve, and block the task until the program ends."""
        process = task.process

        def finish(result: int, event: EventId) -> None:
            is_agent_lock = path == f"{LOCK_DIRECTORY}/ha_agent_{process.name}_lock"
            if is_agent_lock:
                self.lock_refused = -result in (Errno.EACCES, Errno.EEXIST)
                if result >= 0:
                    self.lock_renewed_event = event
            error = syscalls.SyscallError(format_error(result)) if result < 0 else None
            self._resume(task, error, event)

        def begin() -> object:
            process.in_call = True
            node = self._processes.info.nodeid
            self._clients.run(node, path, program, process.last_event, content=content, on_done=finish, by_daemon=True)
            return PENDING

        return self._when_responsive(task, begin)

    def _is_futile(self, call: syscalls.FileOperationCall) -> bool:
        """Return whether a call is a request to expire the manager lock that would have no effect.

        Every CRM that isn't the master sends this request once per second, and the node with the lowest ID ignores it
        while the lock is fresh. These requests are two thirds of the messages in an idle cluster, so they are skipped.
        """
        is_expiry_request = call.path == MANAGER_LOCK_PATH and call.time_s == 0
        if self.sends_futile_requests or not is_expiry_request:
            return False
        pmxcfs = self._processes.pmxcfs
        if pmxcfs is None or not pmxcfs.quorate:
            return False
        if not pmxcfs.dcdb.members:
            return False  # pmxcfs hasn't joined its process group yet.
        lowest_host = self._clients.hosts[min(member.nodeid for member in pmxcfs.dcdb.members)]
        if any(host.threads[PMXCFS].blocked for host in (self._processes, lowest_host)):
            return False
        return lowest_host.pmxcfs is not None and lowest_host.pmxcfs.is_lock_fresh(self._processes.now_ns, call.path)
