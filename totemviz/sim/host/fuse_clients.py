"""Execution of the programs that access /etc/pve, one blocking system call at a time.

A client is one running program. The programs are defined in `pve_commands`.

Each uninterrupted series of a program's system calls is recorded as one write, with the duration and the result of
those calls. The time that a program spends in between, such as waiting for a lock, doesn't belong to any write.
"""

from collections.abc import Callable

import msgspec

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.events.message_contents import MAX_KEPT_BYTES
from totemviz.protocols.pmxcfs.effects import FuseReply
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.sim.host import pve_commands
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import PMXCFS
from totemviz.units import US

SYSCALL_GAP_NS = 10 * US
"""The CPU time between the return of one system call and the next call."""

CompletionCallback = Callable[[int, EventId], None]
"""Called with a program's result and the ID of its last event."""


class _OpenWrite(msgspec.Struct):
    """A write that hasn't ended.

    Attributes:
        number: The ID that identifies this write in events.
        started_ns: The virtual time of its first system call.
        call: Its latest system call.
        result: The result of `call`, or of `failed_call` if it is set, because later calls only clean up.
        failed_call: The call that has failed, unless a retry has succeeded.
        failure_event: The ID of the last event of `failed_call`.
    """

    number: int
    started_ns: int
    call: pve_commands.SystemCall
    result: int = 0
    failed_call: pve_commands.SystemCall | None = None
    failure_event: EventId = ev.NO_CAUSE

    def record_result(self, result: int, event: EventId) -> None:
        """Store the result of `call`, which has ended with the event `event`, unless the call only cleans up."""
        is_cleanup = self.failed_call is not None and self.failed_call != self.call
        if not is_cleanup:
            self.result = result
            self.failed_call = self.call if result < 0 else None
            self.failure_event = event


class _Client(msgspec.Struct, eq=False):
    """The state of a running program. Most attributes are the arguments of `FuseClients.run`.

    Attributes:
        pid: The process ID that appears in the cluster log.
        write: The current write, or None between writes.
        result: The result of the last system call, until it has been passed to the program.
    """

    pid: int
    node: int
    program: pve_commands.ClientProgram
    path: str
    content: bytes
    by_daemon: bool
    started_by: EventId
    on_done: CompletionCallback | None
    write: _OpenWrite | None = None
    result: int | None = None

    def set_result(self, result: int, event: EventId) -> None:
        """Store the result of the pending system call, which has ended with the event `event`."""
        self.result = result
        assert self.write is not None
        self.write.record_result(result, event)


class FuseClients:
    """The runner for all simulated commands in the cluster that access /etc/pve through FUSE.

    A command is a generator from `pve_commands`. The runner passes each of its system calls to the node's pmxcfs, and
    resumes the command with the result. Create one runner for the cluster, without arguments. Before you run a command
    on a host, set `hosts[nodeid]` to its `HostProcesses`.
    """

    def __init__(self) -> None:
        self.hosts: dict[int, HostProcesses] = {}
        """The process table of each node, by node ID."""
        self._user_write_count = 0
        self._background_write_count = 0
        self._last_call_id = 0
        self._awaiting_reply: dict[int, _Client] = {}
        """The programs that are waiting for a reply from pmxcfs, by the ID of the system call."""
        self._running: list[_Client] = []

    def write(self, nodeid: int, path: str, content: bytes, cause: EventId, *, replace: bool = False) -> None:
        """Start writing a file in a node's /etc/pve. The result is recorded later, as a `WriteFinished` event.

        `path` can be absolute or relative to /etc/pve. With `replace`, a temporary file is written and then renamed.
        """
        path = self.resolve_path(nodeid, path)
        read_file = self.hosts[nodeid].read_file
        if replace:
            program = pve_commands.save_file(path, f"{path}.tmp.{self._user_write_count + 1}", content)
        else:
            program = pve_commands.overwrite_file(read_file, path, content)
        self.run(nodeid, path, program, cause, content=content)

    def run_syscall(self, nodeid: int, operation: str, path: str, to: str, cause: EventId) -> None:
        """Start a single system call on a node's /etc/pve. The result is recorded later, as a `WriteFinished` event.

        Args:
            nodeid: The ID of the node.
            operation: `mkdir`, `rename`, or `delete`.
            path: The file or directory, either absolute or relative to /etc/pve.
            to: The new path for a rename, and otherwise "".
            cause: The ID of the event that caused this call.
        """
        path = self.resolve_path(nodeid, path)
        call = pve_commands.SystemCall(operation, path, self.resolve_path(nodeid, to) if to else "")
        self.run(nodeid, path, pve_commands.run_single_call(call), cause)

    def run(
        self,
        nodeid: int,
        path: str,
        program: pve_commands.ClientProgram,
        cause: EventId,
        *,
        content: bytes = b"",
        on_done: CompletionCallback | None = None,
        by_daemon: bool = False,
    ) -> None:
        """Start a command that accesses /etc/pve on a node, and return without waiting for it.

        Args:
            nodeid: The ID of the node.
            path: The file that the timeline shows as the target of its writes. It doesn't affect the command.
            program: The command, as a generator from `pve_commands`.
            cause: The ID of the event that caused this call.
            content: The bytes that the timeline shows for its first write. For a daemon, it shows only their number.
            on_done: Called with the command's result (a negative errno on failure) and the ID of its last event. It
                isn't called if the host loses power first.
            by_daemon: Whether a daemon makes the write, rather than the user. Such writes get negative IDs.
        """
        earlier_writes = self._background_write_count if by_daemon else self._user_write_count
        pid = earlier_writes + 1
        client = _Client(pid, nodeid, program, path, content, by_daemon, cause, on_done)
        self._running.append(client)
        self._resume(client, cause)

    def resolve_path(self, nodeid: int, path: str) -> str:
        """Return a path relative to /etc/pve, with the node's symbolic links resolved."""
        path = path.removeprefix("/etc/pve").strip("/")
        pmxcfs = self.hosts[nodeid].pmxcfs
        return path if pmxcfs is None else pmxcfs.resolve_path(path)

    def handle_reply(self, nodeid: int, reply: FuseReply, event: EventId) -> None:
        """Resume the command that is waiting for `reply` from the node's pmxcfs, or do nothing if none is waiting.

        `event` is the ID of the event that recorded the reply.
        """
        client = self._awaiting_reply.pop(reply.call_id, None)
        if client is not None:
            client.set_result(reply.result, event)
            if reply.result < 0:
                self._resume(client, event)
            else:
                self.hosts[nodeid].scheduler.after(SYSCALL_GAP_NS, self._resume, client, event)

    def handle_pmxcfs_exit(self, nodeid: int, event: EventId) -> None:
        """Fail the pending system calls on a node's /etc/pve with ECONNABORTED, because its pmxcfs has exited.

        `event` is the ID of the event that recorded the exit. The source is Linux `fs/fuse/dev.c: fuse_abort_conn`.
        """
        for call_id, client in list(self._awaiting_reply.items()):
            if client.node == nodeid:
                del self._awaiting_reply[call_id]
                client.set_result(-Errno.ECONNABORTED, event)
                self._resume(client, event)

    def power_off(self, nodeid: int, cause: EventId) -> None:
        """Terminate all commands on a node that has lost power, without calling their `on_done` callbacks."""
        self._awaiting_reply = {
            call_id: client for call_id, client in self._awaiting_reply.items() if client.node != nodeid
        }
        for client in [client for client in self._running if client.node == nodeid]:
            self._running.remove(client)
            self._end_write(client, cause, is_aborted=True)

    def _resume(self, client: _Client, cause: EventId) -> None:
        """Run a program until it makes a system call, sleeps, or exits."""
        host = self.hosts[client.node]
        while client in self._running:
            result = client.result
            client.result = None
            try:
                step = next(client.program) if result is None else client.program.send(result)
            except StopIteration as end:
                self._running.remove(client)
                cause = self._end_write(client, cause)
                if client.on_done is not None:
                    client.on_done(end.value, cause)
                return
            match step:
                case pve_commands.SystemCall():
                    cause = self._record_syscall(client, step, cause)
                    if host.pmxcfs is not None:
                        self._awaiting_reply[self._last_call_id] = client
                        host.submit_syscall(self._last_call_id, cause, step)
                        return
                    client.set_result(-Errno.ENOTCONN, cause)
                case pve_commands.SleepStep():
                    cause = self._end_write(client, cause)
                    host.scheduler.after(step.delay_ns, self._resume, client, cause)
                    return
                case pve_commands.NextWrite():
                    cause = self._end_write(client, cause)
                    client.content = step.content
                case pve_commands.WriteInterrupted() if client.write is not None:
                    client.write.record_result(-Errno.EINTR, cause)
                case pve_commands.ErrorMessage() if not client.by_daemon:
                    cause = self._end_write(client, cause)
                    host.record(client.started_by, ev.ToolAnswered(*step))
                case pve_commands.ClusterLogWrite() if host.pmxcfs is not None:
                    outputs = host.pmxcfs.add_log(host.now_ns, "root@pam", step.tag, client.pid, step.message)
                    host.execute_effects(PMXCFS, outputs, cause)

    def _record_syscall(self, client: _Client, call: pve_commands.SystemCall, cause: EventId) -> EventId:
        """Record a system call as part of the program's current write or of a new write, and return the event's ID."""
        if client.write is not None:
            involves_lock = pve_commands.LockCall in (type(call), type(client.write.call))
            if involves_lock:  # Each lock call is recorded as a separate write.
                cause = self._end_write(client, cause)
        host = self.hosts[client.node]
        if client.write is None:
            started = self._begin_write(client, call)
            cause = host.record(cause, started)
            client.write = _OpenWrite(started.write, host.now_ns, call)
        client.write.call = call
        self._last_call_id += 1
        return host.record(cause, ev.SystemCallMade(client.write.number, self._last_call_id, call.operation, call.path))

    def _begin_write(self, client: _Client, call: pve_commands.SystemCall) -> ev.WriteStarted:
        """Return the first event of the write that begins with `call`. Background writes get negative IDs."""
        if isinstance(call, pve_commands.LockCall):
            self._background_write_count += 1
            return ev.WriteStarted(-self._background_write_count, call.path, 0)
        content = client.content
        client.content = b""
        if client.by_daemon:
            self._background_write_count += 1
            return ev.WriteStarted(-self._background_write_count, client.path, len(content))
        self._user_write_count += 1
        return ev.WriteStarted(self._user_write_count, client.path, len(content), content[:MAX_KEPT_BYTES])

    def _end_write(self, client: _Client, cause: EventId, *, is_aborted: bool = False) -> EventId:
        """Record the end of the program's current write, and return the event's ID, or `cause` if there is no write."""
        host = self.hosts[client.node]
        write = client.write
        client.write = None
        if write is None:
            return cause
        if write.failed_call is not None and not is_aborted:
            cause = write.failure_event
        result = None if is_aborted else write.result
        return host.record(cause, ev.WriteFinished(write.number, result, host.now_ns - write.started_ns))
