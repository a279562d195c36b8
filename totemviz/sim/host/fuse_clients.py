"""Execution of the programs that access /etc/pve, one blocking system call at a time.

The programs are defined in `pve_commands`. Their start, their system calls, and their result are recorded as events.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.pmxcfs.effects import FuseReply
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim.host import pve_commands
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import PMXCFS
from totemviz.trace import events as ev
from totemviz.trace.events import EventId
from totemviz.trace.message_contents import MAX_KEPT_BYTES
from totemviz.units import US

SYSCALL_GAP_NS = 10 * US
"""The CPU time between the return of one system call and the next call."""

CompletionCallback = Callable[[int, EventId], None]
"""Called with a program's result and the ID of its last event."""


class _RunningProgram(msgspec.Struct, eq=False):
    """The state of a running program. `write` is the ID under which its events are recorded.

    `failure` has the result and the event ID of the latest system call that pmxcfs has rejected.
    """

    write: int
    node: int
    program: pve_commands.ClientProgram
    started_ns: int
    on_done: CompletionCallback | None
    result: int | None = None
    is_finished: bool = False
    failure: tuple[int, EventId] | None = None


class FuseClients:
    """The runner for all simulated commands in the cluster that access /etc/pve through FUSE.

    A command is a generator from `pve_commands`. The runner passes each of its system calls to the node's pmxcfs, and
    resumes the command with the result. Create one runner for the cluster, without arguments. Before you run a command
    on a host, set `hosts[nodeid]` to its `HostProcesses`.
    """

    def __init__(self) -> None:
        self.hosts: dict[int, HostProcesses] = {}
        """The process table of each node, by node ID."""
        self._writes = 0
        self._service_writes = 0
        self._call_ids = 0
        self._in_call: dict[int, _RunningProgram] = {}
        self._running: dict[int, _RunningProgram] = {}

    def write(self, nodeid: int, path: str, content: bytes, cause: EventId, *, replace: bool = False) -> None:
        """Start writing a file in a node's /etc/pve. The result is recorded later, as a `WriteFinished` event.

        `path` can be absolute or relative to /etc/pve. With `replace`, a temporary file is written and then renamed.
        """
        path, read_file = self._resolve_path(nodeid, path), self.hosts[nodeid].read_file
        if replace:
            program = pve_commands.replace_file(read_file, path, f"{path}.tmp.{self._writes + 1}", content)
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
        path = self._resolve_path(nodeid, path)
        call = pve_commands.SystemCall(operation, path, self._resolve_path(nodeid, to) if to else "")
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
            path: The file that the timeline shows as the target of the write. It doesn't affect the command.
            program: The command, as a generator from `pve_commands`.
            cause: The ID of the event that caused this call.
            content: The bytes that the timeline shows for the write. For a daemon, it shows only their number.
            on_done: Called with the command's result (a negative errno on failure) and the ID of its last event. It
                isn't called if the host loses power first.
            by_daemon: Whether a daemon makes the write, rather than the user. Such writes get negative IDs.
        """
        if by_daemon:
            self._service_writes -= 1
        else:
            self._writes += 1
        write_id = self._service_writes if by_daemon else self._writes
        shown = b"" if by_daemon else content[:MAX_KEPT_BYTES]
        event = self.hosts[nodeid].record(cause, ev.WriteStarted(write_id, path, len(content), shown))
        self._running[write_id] = client = _RunningProgram(
            write_id, nodeid, program, self.hosts[nodeid].now_ns, on_done
        )
        self._resume(client, event)

    def _resolve_path(self, nodeid: int, path: str) -> str:
        """Return a path relative to /etc/pve, with the node's symbolic links resolved."""
        path = path.removeprefix("/etc/pve").strip("/")
        pmxcfs = self.hosts[nodeid].pmxcfs
        return path if pmxcfs is None else pmxcfs.resolve_path(path)

    def handle_reply(self, nodeid: int, reply: FuseReply, event: EventId) -> None:
        """Resume the command that is waiting for `reply` from the node's pmxcfs, or do nothing if none is waiting.

        `event` is the ID of the event that recorded the reply.
        """
        client = self._in_call.pop(reply.call_id, None)
        if client is not None:
            client.result = reply.result
            if reply.result < 0:
                client.failure = reply.result, event
                self._resume(client, event)
            else:
                self.hosts[nodeid].scheduler.after(SYSCALL_GAP_NS, self._resume, client, event)

    def handle_pmxcfs_exit(self, nodeid: int, event: EventId) -> None:
        """Fail the pending system calls on a node's /etc/pve with ECONNABORTED, because its pmxcfs has exited.

        `event` is the ID of the event that recorded the exit. The source is Linux `fs/fuse/dev.c: fuse_abort_conn`.
        """
        for call_id, client in list(self._in_call.items()):
            if client.node == nodeid:
                del self._in_call[call_id]
                client.result = -Errno.ECONNABORTED
                self._resume(client, event)

    def power_off(self, nodeid: int, cause: EventId) -> None:
        """Terminate all commands on a node that has lost power, without calling their `on_done` callbacks."""
        self._in_call = {call_id: client for call_id, client in self._in_call.items() if client.node != nodeid}
        for client in [client for client in self._running.values() if client.node == nodeid]:
            client.on_done = None
            self._finish(client, None, cause)

    def _resume(self, client: _RunningProgram, cause: EventId) -> None:
        """Run a program until it makes a system call, sleeps, or exits."""
        host = self.hosts[client.node]
        while not client.is_finished:
            result, client.result = client.result, None
            try:
                step = next(client.program) if result is None else client.program.send(result)
            except StopIteration as end:
                self._finish(client, end.value, cause)
                return
            if isinstance(step, pve_commands.SystemCall):
                failure_event = self._start_syscall(client, host, step, cause)
                if failure_event is None:
                    return
                cause, client.result = failure_event, -Errno.ENOTCONN
                continue
            if isinstance(step, pve_commands.SleepStep):
                host.scheduler.after(step.delay_ns, self._resume, client, cause)
                return
            self._write_cluster_log(client, host, step, cause)

    def _start_syscall(
        self, client: _RunningProgram, host: HostProcesses, call: pve_commands.SystemCall, cause: EventId
    ) -> int | None:
        """Start a system call. If it fails because pmxcfs isn't running, return its event ID."""
        self._call_ids += 1
        body = ev.SystemCallMade(client.write, self._call_ids, call.operation, call.path)
        event = host.record(cause, body)
        if host.pmxcfs is None:
            return event
        self._in_call[self._call_ids] = client
        host.submit_syscall(self._call_ids, event, call)
        return None

    def _write_cluster_log(
        self, client: _RunningProgram, host: HostProcesses, step: pve_commands.ClusterLogWrite, cause: EventId
    ) -> None:
        if host.pmxcfs is not None:
            outputs = host.pmxcfs.add_log(host.now_ns, "root@pam", step.tag, abs(client.write), step.message)
            host.execute_effects(PMXCFS, outputs, cause)

    def _finish(self, client: _RunningProgram, result: int | None, cause: EventId) -> None:
        host = self.hosts[client.node]
        client.is_finished = True
        del self._running[client.write]
        took_ns = host.now_ns - client.started_ns
        if client.failure is not None and client.failure[0] == result:
            cause = client.failure[1]  # Any later calls have only cleaned up.
        event = host.record(cause, ev.WriteFinished(client.write, result, took_ns))
        if client.on_done is not None and result is not None:
            client.on_done(result, event)
