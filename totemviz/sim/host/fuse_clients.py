"""Programs that work below /etc/pve, one system call after the other, each waiting for its answer.

What they do stands in ``tools``. Here they are run: every call, its answer and the program's end are events.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.pmxcfs.effects import FuseReply
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim.host import pve_commands
from totemviz.sim.host.processes import Processes
from totemviz.sim.host.threads import PMXCFS
from totemviz.trace import events as ev
from totemviz.units import US

PAUSE_NS = 10 * US
"""A program computes for so long between an answer and its next system call."""

Then = Callable[[int, int], None]
"""Told the program's result and the event with which it ended."""


class _Running(msgspec.Struct, eq=False):
    """A program on its way."""

    write: int
    node: int
    program: pve_commands.Program
    started_ns: int
    then: Then | None
    result: int | None = None
    over: bool = False


class FileClients:
    """All programs of the cluster."""

    def __init__(self) -> None:
        self.hosts: dict[int, Processes] = {}
        """What runs on each node."""
        self._writes = 0
        self._service_writes = 0
        self._call_ids = 0
        self._in_call: dict[int, _Running] = {}
        self._running: dict[int, _Running] = {}

    def write(self, node: int, path: str, content: bytes, cause: int, *, replace: bool = False) -> None:
        """Begin to write a file on a node; ``replace``: through a temporary file."""
        path, look = self._in_tree(node, path), self.hosts[node].look
        if replace:
            program = pve_commands.replace_file(look, path, f"{path}.tmp.{self._writes + 1}", content)
        else:
            program = pve_commands.shell_write(look, path, content)
        self.run(node, path, program, cause, size=len(content))

    def change(self, node: int, operation: str, path: str, to: str, cause: int) -> None:
        """Begin a change of a single system call: mkdir, rename or delete."""
        path = self._in_tree(node, path)
        call = pve_commands.Call(operation, path, self._in_tree(node, to) if to else "")
        self.run(node, path, pve_commands.one_call(call), cause)

    def run(
        self,
        node: int,
        path: str,
        program: pve_commands.Program,
        cause: int,
        *,
        size: int = 0,
        then: Then | None = None,
        service: bool = False,
    ) -> None:
        """Run a program on a node; ``path`` and ``size`` in bytes say what it is about.

        ``service``: nobody asked for it, a daemon does it of its own accord.
        """
        if service:
            self._service_writes -= 1
        else:
            self._writes += 1
        number = self._service_writes if service else self._writes
        event = self.hosts[node].record(cause, ev.WriteStarted(number, path, size))
        self._running[number] = running = _Running(number, node, program, self.hosts[node].now_ns, then)
        self._step(running, event)

    def _in_tree(self, node: int, path: str) -> str:
        """The path inside the tree, the node's symbolic links followed."""
        path = path.removeprefix("/etc/pve").strip("/")
        pmxcfs = self.hosts[node].pmxcfs
        return path if pmxcfs is None else pmxcfs.resolved(path)

    def reply(self, node: int, reply: FuseReply, event: int) -> None:
        running = self._in_call.pop(reply.call_id, None)
        if running is not None:
            running.result = reply.result
            if reply.result < 0:
                self._step(running, event)
            else:
                self.hosts[node].scheduler.after(PAUSE_NS, self._step, running, event)

    def pmxcfs_died(self, node: int, event: int) -> None:
        """The kernel breaks off what a dead FUSE daemon has not answered (Linux, fs/fuse/dev.c: fuse_abort_conn)."""
        for call_id, running in list(self._in_call.items()):
            if running.node == node:
                del self._in_call[call_id]
                running.result = -Errno.ECONNABORTED
                self._step(running, event)

    def power_off(self, node: int, cause: int) -> None:
        """Programs die with their host, whether they wait in a call or sleep."""
        self._in_call = {call_id: running for call_id, running in self._in_call.items() if running.node != node}
        for running in [running for running in self._running.values() if running.node == node]:
            running.then = None
            self._finish(running, None, cause)

    def _step(self, running: _Running, cause: int) -> None:
        """Let a program do what comes next, to the call or sleep it waits in."""
        host = self.hosts[running.node]
        while not running.over:
            result, running.result = running.result, None
            try:
                step = next(running.program) if result is None else running.program.send(result)
            except StopIteration as end:
                self._finish(running, end.value, cause)
                return
            if isinstance(step, pve_commands.Call):
                refused = self._call(running, host, step, cause)
                if refused is None:
                    return
                cause, running.result = refused, -Errno.ENOTCONN
                continue
            if isinstance(step, pve_commands.Sleep):
                host.scheduler.after(step.delay_ns, self._step, running, cause)
                return
            self._say(running, host, step, cause)

    def _call(self, running: _Running, host: Processes, call: pve_commands.Call, cause: int) -> int | None:
        """Make a system call; its event if the kernel refuses it at once, for want of a daemon behind /etc/pve."""
        self._call_ids += 1
        body = ev.SystemCalled(running.write, self._call_ids, call.operation, call.path)
        event = host.record(cause, body)
        if host.pmxcfs is None:
            return event
        self._in_call[self._call_ids] = running
        host.system_call(self._call_ids, event, call)
        return None

    def _say(self, running: _Running, host: Processes, step: pve_commands.Say, cause: int) -> None:
        if host.pmxcfs is not None:
            outputs = host.pmxcfs.add_log(host.now_ns, "root@pam", step.tag, abs(running.write), step.message)
            host.carry_out(PMXCFS, outputs, cause)

    def _finish(self, running: _Running, result: int | None, cause: int) -> None:
        host = self.hosts[running.node]
        running.over = True
        del self._running[running.write]
        took_ns = host.now_ns - running.started_ns
        event = host.record(cause, ev.WriteFinished(running.write, result, took_ns))
        if running.then is not None and result is not None:
            running.then(result, event)
