"""The HA manager on one host: its daemons as processes, their programs, their signals and sleep, and their watchdog.

What the programs ask of /etc/pve is answered in ``ha_files``; the device behind watchdog-mux is in ``watchdog``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from random import Random
from typing import TYPE_CHECKING, Any, Literal, TypeAlias

from totemviz.ha import syscalls
from totemviz.ha.watchdog_mux import CLIENT_WARNING_S, WatchdogMux
from totemviz.sim.guests import Guests
from totemviz.sim.host.fuse_clients import FileClients
from totemviz.sim.host.ha_file_access import WAITS, HaFiles
from totemviz.sim.host.processes import Processes
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, PMXCFS, PVE_HA_CRM, PVE_HA_LRM, WATCHDOG_MUX, Job
from totemviz.sim.host.watchdog import WatchdogDevice
from totemviz.totem.effects import Level, Log
from totemviz.trace import events as ev
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.ha.daemon import Daemon

START_AFTER_S: Mapping[str, int] = {WATCHDOG_MUX: 2, PVE_HA_CRM: 2, PVE_HA_LRM: 3}
"""After pmxcfs; each of the two Perl programs takes about a second to load."""

_LEVELS = {"err": Level.ERROR, "warning": Level.WARNING, "notice": Level.NOTICE, "info": Level.INFO}

Then: TypeAlias = Callable[[int], None]
"""Told the event with which something ended."""


class Process:
    """One process as its programs know it (``calls.Host``). ``last`` is the event that made it do what it does now."""

    def __init__(self, daemons: HaDaemons, name: str, cause: int, parent: Process | None = None) -> None:
        self.daemon, self.last, self.parent = name, cause, parent
        self.pid: int = daemons.processes.next_pid()
        self.name = daemons.processes.info.name
        self.manager: Daemon | None = None
        """What SIGTERM is for, if it is not watchdog-mux."""
        self.alive = self.in_call = self.watched = False
        self.heard_ns = self.heard_s = 0
        """When it last fed its watchdog, truly and by the wall clock, which is watchdog-mux's."""
        self.round_s = 0
        """How long its first round lasts at most; 0: as all others."""
        self.runs: list[Run] = []
        """Its program, and above it the handler of a signal: only the last one goes on."""
        self.held: Callable[[], None] | None = None
        self.result: Any = None
        self.ended: Then | None = None
        self._daemons = daemons

    @property
    def now_s(self) -> int:
        return self._daemons.processes.wall_s

    def log(self, level: Literal["err", "warning", "notice", "info", ""], text: str) -> None:
        if level:
            self._daemons.processes.record(self.last, Log(_LEVELS[level], self.daemon, text))

    def changed(self, what: Literal["daemon", "node", "service", "client"], name: str, old: str, new: str) -> None:
        self._daemons.changed(self, what, name, old, new)

    def notify(self, subject: str) -> None:
        """Mails are not simulated."""


class Run:
    """A program that runs in a process: its own, or the handler of a signal. ``alarm`` counts its sleeps."""

    def __init__(self, process: Process, program: syscalls.Program[Any]) -> None:
        self.process, self.program = process, program
        self.alarm = self.until_s = 0
        self.sleeps = False


class HaDaemons:
    """pve-ha-crm, pve-ha-lrm and watchdog-mux of one host; the watchdog ends in ``reset``, given the event.

    ``quorum_event`` names the one with which the node got or lost its quorum last.
    """

    def __init__(
        self,
        processes: Processes,
        clients: FileClients,
        guests: Guests,
        quorum_event: Callable[[], int],
        reset: Callable[[int], None],
    ) -> None:
        self.processes = processes
        self.device = WatchdogDevice(processes, reset)
        self.files = HaFiles(processes, clients, guests, self._go_on)
        self._guests = guests
        self._quorum_event = quorum_event
        self._main: dict[str, Process] = {}
        self._workers: dict[int, Process] = {}
        self._inbox: list[syscalls.Heard] = []

    # --------------------------------------------------------------------------------------------------- life and death

    def start_all(self, cause: int, rng: Random | None = None) -> None:
        """Systemd starts them, one after the other.

        ``rng``: all nodes of a simulated cluster begin at once, those of a real one on different days; so it draws how
        long the first rounds last, and each node renews its lock at its own time.
        """
        for name in reversed(HA_DAEMONS):
            round_s = 1 + rng.randrange(10) if rng is not None else 0
            self.processes.scheduler.after(START_AFTER_S[name] * SECOND, self.start, name, cause, round_s)

    def start(self, name: str, cause: int, round_s: int = 0) -> None:
        if name in self._main or not self.processes.powered:
            return
        process = self._main[name] = Process(self, name, cause)
        process.round_s = round_s
        process.last = self.processes.record(cause, ev.ProcessStarted(name, process.pid))
        self.processes.add(name)
        if name == WATCHDOG_MUX:
            self._begin(process, WatchdogMux(process).run())
        else:
            from totemviz.ha.crm import ClusterManager  # noqa: PLC0415 - most clusters on the screen have no HA
            from totemviz.ha.lrm import LocalManager  # noqa: PLC0415

            process.manager = (ClusterManager if name == PVE_HA_CRM else LocalManager)(process)
            self._begin(process, process.manager.run())

    def stop(self, name: str, cause: int, job: str = "", then: Then = lambda _: None) -> None:
        """SIGTERM, as ``systemctl stop`` sends it. ``job``: the node is about to ``reboot`` or to ``shutdown``."""
        process = self._main.get(name)
        if process is None:
            then(cause)
            return
        process.ended, process.last = then, cause
        if process.manager is not None:  # watchdog-mux with clients goes on: they depend on it
            self._begin(process, process.manager.terminate(job))

    def kill(self, name: str, event: int) -> None:
        """The process is gone; who had a connection to it notices."""
        if (process := self._main.get(name)) is not None:
            process.last = event
            self._bury(process)

    def power_off(self, cause: int) -> None:
        """The host is gone, and everything with it."""
        for process in (*self._main.values(), *self._workers.values()):
            process.alive = False
            self.processes.remove(process.daemon)
        self._main.clear()
        self._workers.clear()
        self._inbox = []
        self.files.power_off()
        self.device.power_off()
        self._guests.power_off(self.processes.info.nodeid, cause)

    def _bury(self, process: Process) -> None:
        process.alive = False
        if self._main.get(process.daemon) is not process:
            return
        del self._main[process.daemon]
        self.processes.remove(process.daemon)
        if process.watched:
            self._tell_mux(process, "hangup")
        if process.ended is not None:
            process.ended(process.last)
        if process.daemon == WATCHDOG_MUX:
            self.device.closed(process.last)

    # ------------------------------------------------------------------------------------------------ running a program

    def _begin(self, process: Process, program: syscalls.Program[Any]) -> None:
        process.alive = True
        run = Run(process, program)
        process.runs.append(run)
        self._go_on(run, None)

    def _go_on(self, run: Run, answer: Any, event: int = ev.NO_CAUSE) -> None:
        """Let a program go on, as soon as its process is not stopped; ``event`` is the one that brought the answer."""
        process = run.process

        def resume() -> None:
            if run is not process.runs[-1]:
                process.held = resume
                return
            if event >= 0:
                process.last = event
            self._run(run, answer)

        self.processes.post(Job(process.daemon, resume))

    def _run(self, run: Run, answer: Any) -> None:
        process = run.process
        process.in_call = False
        while process.alive:
            try:
                call = run.program.throw(answer) if isinstance(answer, syscalls.CallError) else run.program.send(answer)
            except StopIteration as end:
                self._program_ended(process, end.value)
                return
            answer = self._answer(run, call)
            if answer is WAITS:
                return

    def _answer(self, run: Run, call: syscalls.Call) -> Any:
        match call:
            case syscalls.Sleep(seconds):
                return self._set_alarm(run, seconds)
            case syscalls.SleepUntil(time_s):
                return self._sleep_until(run, time_s)
            case syscalls.Agent():
                return self._agent(run, call)
            case syscalls.Fork(program):
                return self._fork(run.process, program)
            case syscalls.Reap(pid):
                if (result := self._workers[pid].result) is not None:
                    del self._workers[pid]
                return result
            case syscalls.Watchdog(action):
                return self._watchdog(run.process, action)
            case syscalls.Listen():
                return self._inbox.pop(0) if self._inbox else self._set_alarm(run, 1)
            case syscalls.Ping():
                return self.device.ping()
        return self.files.answer(run, call)

    def _program_ended(self, process: Process, result: Any) -> None:
        """The process ends with its own program; after a signal's handler that one goes on, and sleeps no more."""
        process.runs.pop()
        if not process.runs:
            process.result = result
            self._bury(process)
            if process.parent is not None:
                self._signalled(process.parent)
            return
        held, process.held = process.held, None
        if held is not None:
            held()
        else:
            self._signalled(process)

    def _signalled(self, process: Process) -> None:
        """SIGTERM was handled, or SIGCHLD says that a worker has ended: either ends a sleep."""
        if process.runs and (main := process.runs[-1]).sleeps:
            self._wake(main, main.alarm)

    def _fork(self, parent: Process, program: Callable[[syscalls.Host], syscalls.Program[Any]]) -> int:
        """The child runs as soon as its parent waits."""
        child, boot = Process(self, parent.daemon, parent.last, parent), self.processes.boots
        self._workers[child.pid] = child

        def begin() -> None:
            if self.processes.boots == boot:
                self._begin(child, program(child))

        self.processes.scheduler.after(0, begin)
        return child.pid

    def _agent(self, run: Run, call: syscalls.Agent) -> Any:
        node = self.processes.info.nodeid
        if call.action == "running":
            return self._guests.runs(call.service, node)
        run.process.in_call = False
        self._guests.do(node, call, run.process.last, partial(self._go_on, run))
        return WAITS

    # ------------------------------------------------------------------------------------------------------------ sleep

    def _sleep_until(self, run: Run, time_s: int) -> object:
        """The clock is looked at every second."""
        now_s, first_s = run.process.now_s, run.process.round_s
        run.process.round_s = 0
        run.until_s = min(time_s, now_s + first_s) if first_s else time_s
        return None if run.until_s <= now_s else self._set_alarm(run, 1)

    def _set_alarm(self, run: Run, seconds: int) -> object:
        run.alarm += 1
        run.sleeps = True
        self.processes.scheduler.after(seconds * SECOND, self._wake, run, run.alarm)
        return WAITS

    def _wake(self, run: Run, alarm: int) -> None:
        if run.alarm != alarm or not run.sleeps:
            return
        if run.until_s > run.process.now_s:
            self._set_alarm(run, 1)
            return
        run.sleeps, run.until_s = False, 0
        self._go_on(run, None)

    # ----------------------------------------------------------------------------------------------------- the watchdog

    def _watchdog(self, process: Process, action: Literal["open", "feed", "close"]) -> syscalls.CallError | None:
        """A client of ``watchdog-mux.c: main``."""
        if WATCHDOG_MUX not in self._main:
            return syscalls.CallError("Connection refused" if action == "open" else "Broken pipe")
        process.watched = action != "close"
        if process.watched:
            process.heard_ns, process.heard_s = self.processes.now_ns, process.now_s
            if process.daemon == PVE_HA_LRM:
                process.last = self.processes.record(process.last, ev.WatchdogFed())
        self._tell_mux(process, {"open": "connect", "feed": "alive", "close": "goodbye"}[action])
        return None

    def _tell_mux(self, process: Process, what: Any) -> None:
        mux = self._main.get(WATCHDOG_MUX)
        if mux is None:
            return
        self._inbox.append(syscalls.Heard(process.pid, what))
        if what == "hangup":
            mux.last = process.last
        listening = next((run for run in mux.runs if run.sleeps), None)
        if listening is not None:
            listening.sleeps = False
            self._go_on(listening, self._inbox.pop(0))

    # ------------------------------------------------------------------------------------------------- what has changed

    def changed(self, process: Process, what: str, name: str, old: str, new: str) -> None:
        """A state of the tables has changed (``LRM.pm: set_local_status``): an event, and why the process acts next."""
        record = self.processes.record
        if what == "client":
            process.last = self._client_changed(process, int(name), new)
        elif what == "daemon" and process.daemon == PVE_HA_LRM:
            process.last = record(self._why_changed(process), ev.LrmStateChanged(old, new))
        else:
            body = ev.HaStateChanged(what.replace("daemon", "crm"), name, str(old), str(new))
            process.last = record(process.last, body)

    def _client_changed(self, mux: Process, pid: int, new: str) -> int:
        """A client is silent, for 50 s or for good (``watchdog-mux.c: main``)."""
        client = next((process for process in self._main.values() if process.pid == pid), None)
        silent_s = 0 if client is None else mux.now_s - client.heard_s
        if new == "silent":
            why = mux.last if client is None else self._why_silent(client)
            self.device.doom = self.processes.record(why, ev.WatchdogWarned(silent_s))
        else:
            cause = mux.last if new == "gone" or self.device.doom < 0 else self.device.doom
            self.device.doom = self.processes.record(cause, ev.WatchdogExpired(0 if new == "gone" else silent_s))
        return self.device.doom

    def _why_silent(self, client: Process) -> int:
        """What keeps it: the clock, if it has been heard of lately, a process that stands still, or its last news."""
        clock = self.processes.clock.event
        if clock >= 0 and self.processes.now_ns - client.heard_ns <= CLIENT_WARNING_S * SECOND:
            return clock
        for name in (client.daemon, *((PMXCFS, COROSYNC) if client.in_call else ())):
            thread = self.processes.threads.get(name)
            if thread is not None and thread.blocked and thread.announced_event >= 0:
                return thread.announced_event
        return self.processes.pmxcfs_stopped if client.in_call and self.processes.pmxcfs_stopped >= 0 else client.last

    def _why_changed(self, process: Process) -> int:
        """A renewal that was refused is the fault of what took the quorum, or of who has set the clock since."""
        if not self.files.has_quorum and self._quorum_event() >= 0:
            return self._quorum_event()
        if self.files.lock_refused and self.processes.clock.event > self.files.lock_renewed:
            return self.processes.clock.event
        return process.last
