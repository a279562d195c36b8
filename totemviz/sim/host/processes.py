"""The processes of a host: their threads, timers and clock, what blocks a thread, SIGSTOP and SIGCONT.

The other parts of a host (``storage``, ``local_ipc``, …) stand on this one: it knows who is alive, and carries out what
a machine asks for, in order. An fsync in the middle of a list blocks the thread; the rest of the list follows when the
disk has answered. How an effect is carried out, the part it belongs to says (``actions``).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from itertools import count
from typing import Any, TypeAlias

from totemviz.corosync.daemon import Daemon
from totemviz.corosync.effects import CpgError
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.daemon import Pmxcfs
from totemviz.sim.host.pve_commands import Call, Process
from totemviz.sim.host.threads import (
    COROSYNC,
    HA_DAEMONS,
    NOTICEABLE_BLOCK_NS,
    PMXCFS,
    QUIET_TIMERS,
    Actions,
    HostModel,
    Job,
    Listeners,
    Thread,
    Timers,
    Wait,
)
from totemviz.sim.host.wallclock import WallClock
from totemviz.sim.scheduler import Scheduler
from totemviz.sim.stall_causes import Obstacles
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

Answer: TypeAlias = Callable[[CpgError], object]
"""Told what corosync answers."""

IPC_NS = 10_000
"""A request or event between two processes of one host: two context switches."""

_FOLLOW_UPS = frozenset({totem.Send, totem.SetTimer, pmxcfs.CpgCall, pmxcfs.DiskIo})
"""Effects whose cause is the latest observation of the handler that asked for them, not the handler's own trigger."""


class GaveUpError(Exception):
    """A daemon ends itself in the middle of what it does: instead of the rest, the effects in ``args`` follow."""


class Processes:
    """What runs on one host.

    ``record(cause, body)`` writes an event of this host and returns its id.
    """

    def __init__(
        self,
        info: ev.NodeInfo,
        model: HostModel,
        scheduler: Scheduler,
        record: Callable[[int, ev.Body], int],
        obstacles: Obstacles,
        clock: WallClock,
    ) -> None:
        self.info = info
        self.model = model
        self.scheduler = scheduler
        self.record = record
        self.obstacles = obstacles
        self.unread: Callable[[str], int] = lambda _: 0
        """How many events a process has not read from its connections."""
        self.powered = True
        self.daemon: Daemon | None = None
        self.pmxcfs: Pmxcfs | None = None
        self.pmxcfs_pid = 0
        self.pmxcfs_stopped = -1
        """The event with which it left the cluster for good, though it runs."""
        self.clock = clock
        self.actions: Actions = {
            totem.SetTimer: self._set_timer,
            totem.CancelTimer: self._cancel_timer,
            totem.FlushSocket: self._flush_socket,
        }
        self.listeners: Listeners = {}
        first_pid = 1000 * (info.nodeid % 4096) + 1  # an id made of an address is too large for a pid
        self.next_pid = partial(next, count(first_pid))
        self.boots = 0
        """How often the host has lost its power, or was reset."""
        self.timers = Timers(scheduler.timer_at, self._timer_due)
        self.threads = {process: thread for thread in map(Thread, model.threads) for process in thread.processes}
        self._is_real = model is HostModel.MEASURED
        """Whether each loop is that of a real daemon; that of the article model is nobody's."""

    @property
    def now_ns(self) -> int:
        return self.scheduler.now_ns

    @property
    def wall_s(self) -> int:
        """What the host's clock shows, in whole seconds."""
        return self.clock.at_s(self.now_ns)

    def machine(self, process: str) -> Daemon | Pmxcfs | None:
        """The daemon of that name, if it runs."""
        return self.daemon if process == COROSYNC else self.pmxcfs if process == PMXCFS else None

    def alive(self, process: str) -> bool:
        """Does the daemon, or the program of that name, run?"""
        return self.machine(process) is not None if process in (COROSYNC, PMXCFS) else process in self.threads

    def look(self, path: str) -> bytes | None:
        """A file of /etc/pve as a program on this node sees it."""
        entry = None if self.pmxcfs is None else self.pmxcfs.memdb.lookup(path)
        return None if entry is None else entry.data

    def tool(self, pid: int = 0) -> Process:
        """How a process on this host that runs a tool knows itself; a new one if it has no ``pid`` yet."""
        return Process(self.look, pid or self.next_pid(), self.info.name, self.wall_s, self.now_ns)

    def add(self, process: str) -> None:
        """A daemon of the HA manager has started: a thread of its own."""
        self.threads[process] = Thread((process,))

    def remove(self, process: str) -> None:
        self.threads.pop(process, None)

    def post(self, job: Job) -> None:
        """Give a process something to do, on the thread it has by now; nothing if the program is gone."""
        thread = self.threads.get(job.process)
        if thread is not None:
            thread.post(job)

    def run_beside(self, process: str, run: Callable[[], None]) -> None:
        """Run something of a process that has a thread of its own, as a FUSE request has in pmxcfs.

        It waits only while the process is stopped, or if the host model knows one loop for everything.
        """
        thread = self.threads[process]
        if thread.paused or (thread.blocked and len(thread.processes) > 1):
            thread.post(Job(process, run))
        else:
            run()

    def bury(self, process: str) -> None:
        """The daemon is gone, and whatever waited for it."""
        if process == COROSYNC:
            self.daemon = None
        else:
            self.pmxcfs = None
        thread = self.threads[process]
        self.timers.cancel_all(process)
        thread.inbox = deque(job for job in thread.inbox if job.process != process)
        thread.due_timers = [due for due in thread.due_timers if due[0] != process]
        thread.rest = deque(item for item in thread.rest if item[0] != process)

    def release(self, process: str) -> None:
        """A thread on which nobody lives any more waits for nothing."""
        thread = self.threads[process]
        if thread.blocked and not thread.paused and not any(self.alive(name) for name in thread.processes):
            thread.blocked, thread.wait = False, None

    def power_off(self) -> None:
        """Every thread is free again, and remembers nothing."""
        self.boots += 1
        for thread in self.threads.values():
            thread.blocked = thread.paused = False
            thread.wait = None
            thread.announced_event = -1
            thread.inbox.clear()

    # ---------------------------------------------------------------------------------------------- timers and jobs

    def _timer_due(self, process: str, timer: str) -> None:
        thread = self.threads[process]
        if thread.blocked:
            thread.due_timers.append((process, timer))
        else:
            self._expire(process, timer)

    def _expire(self, process: str, timer: str) -> None:
        now_ns = self.now_ns
        due = self.timers.take(process, timer, now_ns)
        machine = self.machine(process)
        if due is None or machine is None:
            return
        deadline_ns, cause = due
        if timer in (totem.TotemTimer.TOKEN_LOSS, totem.TotemTimer.TOKEN_WARNING) and self.daemon is not None:
            cause = self.obstacles.of(self.daemon.ring.ring_id, cause)
        outputs = machine.expire(now_ns, timer)
        if outputs and (timer not in QUIET_TIMERS or any(type(output) is totem.Log for output in outputs)):
            cause = self.record(cause, ev.TimerExpired(process, timer, now_ns - deadline_ns))
        self.carry_out(process, outputs, cause)

    def post_pmxcfs(self, cause: int, handle: Callable[[Pmxcfs], Iterable[Any]]) -> None:
        """Give pmxcfs' main loop something to do, unless it dies before."""
        pmxcfs = self.pmxcfs

        def run() -> None:
            if pmxcfs is not None and self.pmxcfs is pmxcfs:
                self.carry_out(PMXCFS, handle(pmxcfs), cause)

        self.scheduler.after(IPC_NS, self.post, Job(PMXCFS, run))

    def ask_corosync(
        self, cause: int, request: Callable[[Daemon], tuple[CpgError, Iterable[Any]]], answered: Answer
    ) -> None:
        """Have corosync's main loop handle the request of a tool, which is answered with LIBRARY if it is dead."""

        def run() -> None:
            if self.powered:
                error, outputs = (CpgError.LIBRARY, ()) if self.daemon is None else request(self.daemon)
                answered(error)
                self.carry_out(COROSYNC, outputs, cause)

        self.scheduler.after(IPC_NS, self.post, Job(COROSYNC, run))

    def system_call(self, call_id: int, cause: int, call: Call) -> None:
        """A program on this host makes a system call below /etc/pve."""

        def run() -> None:
            if self.pmxcfs is not None:
                self.carry_out(PMXCFS, self.pmxcfs.fuse(self.now_ns, call_id, *call), cause)

        self.run_beside(PMXCFS, run)

    # -------------------------------------------------------------------------------------------------- carrying out

    def carry_out(self, process: str, outputs: Iterable[Any], cause: int) -> None:
        """Do what a machine asked for, in order; ``cause`` is the event that made it ask."""
        self.carry_on(process, outputs, cause, cause)

    def carry_on(self, process: str, outputs: Iterable[Any], cause: int, last: int) -> None:
        """The same from the middle of a list; ``last`` is the latest observation in it so far.

        What a process does in another thread while its main thread waits is done at once.
        """
        actions, listeners, record = self.actions, self.listeners, self.record
        thread = self.threads[process]
        beside = thread.blocked
        remaining = iter(outputs)
        try:
            for output in remaining:
                kind = type(output)
                if kind is totem.Log:
                    record(cause, output)
                    continue
                action = actions.get(kind)
                if action is not None:
                    event = action(process, output, last if kind in _FOLLOW_UPS else cause)
                    last = last if event is None else event
                else:
                    last = record(cause, output)
                    if (listener := listeners.get(kind)) is None:
                        continue
                    listener(output, last)
                if thread.blocked and not beside:
                    if rest := tuple(remaining):
                        thread.rest.append((process, rest, cause, last))
                    return
        except GaveUpError as end:
            self.carry_out(process, end.args, cause)

    def _set_timer(self, process: str, effect: totem.SetTimer, cause: int) -> None:
        self.timers.set(process, effect.timer, self.scheduler.now_ns + effect.delay_ns, cause)

    def _cancel_timer(self, process: str, effect: totem.CancelTimer, cause: int) -> None:
        self.timers.cancel(process, effect.timer)

    def _flush_socket(self, process: str, effect: totem.FlushSocket, cause: int) -> None:
        """What waited while the process did not run is old: thrown away unread."""
        thread = self.threads[COROSYNC]
        for job in thread.inbox:
            if job.lose is not None:
                job.lose(cause)
        thread.inbox = deque(job for job in thread.inbox if job.lose is None)

    # ------------------------------------------------------------------------------------------------------- blocking

    def block(
        self, process: str, cost_ns: int | None, why: str, disk: str, cause: int, done: Callable[[], None] | None = None
    ) -> Callable[[], None]:
        """The process waits for its disk: its thread does nothing, probably for ``cost_ns`` (None: nobody knows).

        Returns what ends the wait: ``done``, unless the process has died meanwhile, then the thread goes on. It cannot
        be ended twice, nor after the host's end.
        """
        thread = self.threads[process]
        thread.blocked = True
        thread.wait = wait = Wait(process)
        thread.blocked_since_ns = self.now_ns
        thread.announced_event = -1
        if cost_ns is None or cost_ns >= NOTICEABLE_BLOCK_NS:
            thread.announced_event = self.record(cause, ev.ProcessBlocked(thread.processes, why, disk))
            if COROSYNC in thread.processes:
                self.obstacles.node_stopped(self.info.nodeid, thread.announced_event)
        machine = self.machine(process)

        def over() -> None:
            if thread.wait is not wait:
                return
            thread.wait = None
            if done is not None and machine is not None and self.machine(process) is machine:
                done()
            for signal in wait.pending:
                signal()
            if not thread.paused and any(map(self.alive, thread.processes)):
                self._resume(thread, slept=False)

        return over

    def defer_signal(self, process: str, signal: Callable[[], None]) -> bool:
        """Whether the process waits in the kernel, where no signal reaches it: it gets it when the wait is over."""
        thread = self.threads.get(process)
        if thread is None or thread.wait is None or thread.wait.process != process:
            return False
        thread.wait.pending.append(signal)
        return True

    def pause(self, process: str, duration_ns: int, cause: int) -> None:
        """SIGSTOP now, SIGCONT after ``duration_ns``."""
        if self.alive(process):
            self._stop(self.threads[process], duration_ns, cause, "stopped (SIGSTOP)")

    def freeze(self, duration_ns: int, cause: int) -> None:
        """The whole host is not scheduled for ``duration_ns``: no thread runs, no process notices."""
        for thread in dict.fromkeys(self.threads.values()):
            if any(map(self.alive, thread.processes)):
                told = not any(process in HA_DAEMONS for process in thread.processes)
                self._stop(thread, duration_ns, cause, "not scheduled: the whole host stands still", told=told)

    def _stop(self, thread: Thread, duration_ns: int, cause: int, why: str, *, told: bool = True) -> None:
        if thread.paused:
            return
        thread.blocked = thread.paused = True
        thread.blocked_since_ns = self.now_ns
        thread.announced_event = self.record(cause, ev.ProcessBlocked(thread.processes, why)) if told else -1
        if COROSYNC in thread.processes:
            self.obstacles.node_stopped(self.info.nodeid, thread.announced_event)

        boot = self.boots

        def resume() -> None:
            if boot == self.boots:
                thread.paused = False
                if thread.wait is None:  # else it still waits in the kernel
                    self._resume(thread, slept=True)

        self.scheduler.after(duration_ns, resume)

    def _resume(self, thread: Thread, *, slept: bool) -> None:
        """Go on: first with what was interrupted, then with what waits; ``slept``: it was waiting for input before."""
        thread.blocked = False
        if thread.announced_event >= 0:
            unread = sum(map(self.unread, thread.processes))
            waiting = len(thread.inbox) + len(thread.due_timers) + unread
            blocked_ns = self.now_ns - thread.blocked_since_ns
            self.record(thread.announced_event, ev.ProcessResumed(thread.processes, blocked_ns, waiting))
            thread.announced_event = -1
        slept = slept and not thread.rest
        while thread.rest and not thread.blocked:
            self.carry_on(*thread.rest.popleft())
        self._catch_up(thread, slept=slept)

    def _catch_up(self, thread: Thread, *, slept: bool) -> None:
        """Take what waited as libqb's loop does (``loop.c: qb_loop_run``): timers, then local clients, then a datagram.

        A process that is stopped sleeps in epoll_wait, behind the place where timers are looked at. So after SIGCONT
        one datagram is read before any timer.
        """
        inbox = thread.inbox
        while not thread.blocked and (thread.due_timers or inbox):
            if thread.due_timers and not (slept and inbox):
                self._expire(*thread.due_timers.pop(0))
                continue
            job = next((job for job in inbox if job.waits is None), inbox[0]) if self._is_real else inbox[0]
            slept = slept and job.waits is None
            inbox.remove(job)
            job.run()
