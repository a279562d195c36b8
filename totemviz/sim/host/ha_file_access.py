"""What the HA manager's programs get from /etc/pve: their calls are those of any program there (``file_clients``)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from totemviz.ha import syscalls
from totemviz.ha.cluster_fs import LOCK_FOLDER
from totemviz.narration.status_commands import NO_PMXCFS
from totemviz.pmxcfs.linux_errno import Errno, reason
from totemviz.sim.guests import Guests
from totemviz.sim.host import pve_commands
from totemviz.sim.host.fuse_clients import FileClients
from totemviz.sim.host.processes import Processes
from totemviz.sim.host.threads import PMXCFS, Job
from totemviz.trace import events as ev

if TYPE_CHECKING:
    from totemviz.sim.host.ha_daemons import Run

MASTER_LOCK = "priv/lock/ha_manager_lock"

WAITS = object()
"""What a call answers that goes on later."""


class HaFiles:
    """/etc/pve as the programs on one host see it; ``go_on`` takes the answers that come later, with their events."""

    def __init__(
        self, processes: Processes, clients: FileClients, guests: Guests, go_on: Callable[[Run, Any, int], None]
    ) -> None:
        self.knocks_in_vain = False
        """Whether slaves ask for the master's lock even where nobody would give it (see ``_is_futile``)."""
        self.lock_refused, self.lock_renewed = False, ev.NO_CAUSE
        """Of the node's own lock: whether it was refused the last time, and the event with which it was renewed."""
        self._processes, self._clients, self._guests, self._go_on = processes, clients, guests, go_on
        self._asking: list[Callable[[], None]] = []

    @property
    def has_quorum(self) -> bool:
        return self._processes.pmxcfs is not None and self._processes.pmxcfs.quorate

    def answer(self, run: Run, call: syscalls.Call) -> Any:
        """What a program gets for its call, or ``WAITS``."""
        match call:
            case syscalls.Quorate():
                return self._ask(run, lambda: self.has_quorum)
            case syscalls.Read():
                return self._ask(run, partial(self._content, call.path))
            case syscalls.Write():
                process = self._processes.tool(run.process.pid)
                program = pve_commands.file_set_contents(process, call.path, call.content)
                why = partial(pve_commands.not_written, process.pid, call.path)
                return self._in_files(run, call.path, program, why, len(call.content))
            case syscalls.Change():
                return self._change(run, call)
        return self._ask(run, self._cluster)

    def power_off(self) -> None:
        self._asking = []

    def pmxcfs_died(self) -> None:
        """Who waits for an answer gets none."""
        for go_on in self._asking[:]:
            go_on()

    def _ask(self, run: Run, answer: Callable[[], Any]) -> Any:
        """Look into /etc/pve, if only for a path: not while pmxcfs is stopped, or waits for its disk.

        (Measured: with a hung disk ``ls /etc/pve`` hangs, too. So a renewal never leaves the node then.)
        """
        thread = self._processes.threads[PMXCFS]
        if self._processes.pmxcfs is None or not thread.blocked:
            return answer()
        run.process.in_call = True

        def go_on() -> None:
            if go_on in self._asking:
                self._asking.remove(go_on)
                if (found := answer()) is not WAITS:
                    self._go_on(run, found, ev.NO_CAUSE)

        self._asking.append(go_on)
        thread.post(Job(PMXCFS, go_on))
        return WAITS

    def _cluster(self) -> syscalls.Cluster:
        pmxcfs = self._processes.pmxcfs
        if pmxcfs is None:
            return syscalls.Cluster({}, {}, NO_PMXCFS)
        return syscalls.Cluster(pmxcfs.online, self._guests.known_to(pmxcfs))

    def _content(self, path: str) -> bytes | syscalls.CallError | None:
        return syscalls.CallError(NO_PMXCFS) if self._processes.pmxcfs is None else self._processes.look(path)

    def _change(self, run: Run, call: syscalls.Change) -> Any:
        look, path = self._processes.look, call.path
        lock = f"{LOCK_FOLDER}/{path}"
        match call.operation:
            case "lock":
                return self._in_files(
                    run, lock, pve_commands.take_lock(look, path), partial(pve_commands.not_locked, path)
                )
            case "unlock":
                return self._in_files(run, lock, pve_commands.one_call(pve_commands.Call("delete", lock)))
            case "rename":
                return self._in_files(run, path, self._with_guest(run, pve_commands.Call("rename", path, call.to)))
            case "utime":
                if self._is_futile(call):
                    return syscalls.CallError(reason(-Errno.EACCES))
                step = pve_commands.Call("mtime", path, offset=call.time_s)
            case "rmdir":
                step = pve_commands.Call("delete", path)
            case _:
                answers = self._processes.pmxcfs is not None and not self._processes.threads[PMXCFS].blocked
                if answers and look(path) is not None:  # the kernel knows, and does not ask
                    return syscalls.CallError(reason(-Errno.EEXIST))
                step = pve_commands.Call("mkdir", path)
        return self._in_files(run, path, pve_commands.one_call(step))

    def _with_guest(self, run: Run, step: pve_commands.Call) -> pve_commands.Program:
        """A configuration changes its place, and with it the guest changes hands."""
        result: int = yield step
        if result >= 0:
            run.process.last = self._guests.placed_at(step.to, run.process.last)
        return result

    def _in_files(
        self, run: Run, path: str, program: pve_commands.Program, why: Callable[[int], str] = reason, size: int = 0
    ) -> object:
        """Run a program below /etc/pve; the daemon waits for its end."""
        process = run.process

        def then(result: int, event: int) -> None:
            if path == f"{LOCK_FOLDER}/ha_agent_{process.name}_lock":
                self.lock_refused = -result in (Errno.EACCES, Errno.EEXIST)
                self.lock_renewed = event if result >= 0 else self.lock_renewed
            self._go_on(run, syscalls.CallError(why(result)) if result < 0 else None, event)

        def begin() -> object:
            process.in_call = True
            node = self._processes.info.nodeid
            self._clients.run(node, path, program, process.last, size=size, then=then, service=True)
            return WAITS

        return self._ask(run, begin)

    def _is_futile(self, call: syscalls.Change) -> bool:
        """Whether a slave asks for the end of a lock that the node with the lowest id would keep, without a trace.

        Slaves do so every second, for ever. These are two thirds of all messages of a calm cluster, and change nothing.
        """
        pmxcfs = self._processes.pmxcfs
        if self.knocks_in_vain or call.time_s or call.path != MASTER_LOCK or pmxcfs is None or not pmxcfs.quorate:
            return False
        if not pmxcfs.dcdb.members:
            return False  # it is not in its group yet
        lowest = self._clients.hosts[min(member.nodeid for member in pmxcfs.dcdb.members)]
        free = not any(host.threads[PMXCFS].blocked for host in (self._processes, lowest))
        return free and lowest.pmxcfs is not None and lowest.pmxcfs.keeps_lock(self._processes.now_ns, call.path)
