"""The state of a simulated HA process and of the coroutines that run in it.

The HA daemons are the cluster resource manager (CRM), the local resource manager (LRM), and watchdog-mux.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from totemviz.events.events import EventId, GuestNotFound, HaCommandIgnored
from totemviz.protocols.ha import syscalls
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.sim.host.processes import HostProcesses

if TYPE_CHECKING:
    from totemviz.protocols.ha.daemon_base import HaDaemon

_LOG_LEVELS = {"err": LogLevel.ERROR, "warning": LogLevel.WARNING, "notice": LogLevel.NOTICE, "info": LogLevel.INFO}

type ExitCallback = Callable[[EventId], None]
"""Called with the ID of the event at which a process exited."""

type StateChangeCallback = Callable[["HaProcess", str, str, str, str], None]
"""Called with a process, and the arguments of its `report_state_change` call."""


class HeldLock(NamedTuple):
    """The `name` of a cluster-wide lock, and the virtual time `deadline_ns` at which the work under it is aborted."""

    name: str
    deadline_ns: int


class HaProcess:
    """The simulated process of an HA daemon or one of its workers. It implements `syscalls.DaemonProcessApi`.

    `HaDaemons` creates the process and runs its tasks.

    Args:
        processes: The host's process table, which assigns the PID.
        on_state_change: Called with this process and the arguments of each `report_state_change` call.
        daemon: The name of the daemon, such as `pve-ha-lrm`.
        cause: The ID of the event that started the process.
        parent: The process that forked this worker, or None for a daemon.

    Attributes:
        last_event: The ID of the event that caused the process's current activity.
        alive: Whether the process has started and hasn't exited.
        on_exit: Called when the process exits.
        in_call: Whether the process is waiting for an operation on /etc/pve.
        is_watched: Whether the process has an open connection to watchdog-mux.
        holds_lock: Whether the process is an LRM that holds its HA lock.
        cluster_lock: The cluster-wide lock that the process holds while it changes an HA file, or None.
        warning_events: For watchdog-mux, the ID of the latest warning about each client, by PID.
        name: The name of the node that the process runs on.
        manager: The CRM or LRM object, which handles SIGTERM. None for watchdog-mux and for workers.
        fed_at_ns: The virtual time at which the process last fed the watchdog.
        fed_at_s: The same moment according to the host's wall clock.
        first_round_s: The maximum duration of the first iteration of its main loop, or 0 for the normal duration.
        tasks: The main program, followed by any active signal handler. Only the last task runs.
        deferred_resume: Resumes the main program, if its call has returned while a signal handler was running.
        result: The return value of the main program, or None until it returns.
    """

    def __init__(
        self,
        processes: HostProcesses,
        on_state_change: StateChangeCallback,
        daemon: str,
        cause: EventId,
        parent: HaProcess | None = None,
    ) -> None:
        self.daemon = daemon
        self.last_event = cause
        self.parent = parent
        self.pid: int = processes.next_pid()
        self.name = processes.info.name
        self.manager: HaDaemon | None = None
        self.warning_events: dict[int, EventId] = {}
        self.alive = False
        self.in_call = False
        self.is_watched = False
        self.holds_lock = False
        self.cluster_lock: HeldLock | None = None
        self.fed_at_ns = 0
        self.fed_at_s = 0
        self.first_round_s = 0
        self.tasks: list[HaTask] = []
        self.deferred_resume: Callable[[], None] | None = None
        self.result: Any = None
        self.on_exit: ExitCallback = lambda _: None
        self._processes = processes
        self._on_state_change = on_state_change

    @property
    def now_s(self) -> int:
        """The host's wall-clock time, in whole seconds since the Unix epoch."""
        return self._processes.wall_s

    def log(self, level: Literal["err", "warning", "notice", "info", ""], text: str) -> None:
        """Record a syslog message as an event. A message with an empty level is dropped."""
        if level:
            self._processes.record(self.last_event, Log(_LOG_LEVELS[level], self.daemon, text))

    def report_state_change(
        self,
        kind: Literal["daemon", "node", "service", "stack", "client", "lock"],
        name: str,
        old: str,
        new: str,
    ) -> None:
        """Record that the daemon, or a node, service, watchdog client, or lock, went from the state `old` to `new`.

        `name` is the node name, service ID, client PID, or lock name. It is empty for the daemon itself.
        """
        self._on_state_change(self, kind, name, old, new)

    def report_ignored_command(self, command: str, reason: str) -> None:
        """Record that the HA master has ignored a command. For the arguments, see `HaCommandIgnored`."""
        self._processes.record(self.last_event, HaCommandIgnored(command, reason))

    def report_missing_guest(self, sid: str) -> None:
        """Record that the LRM was to run the guest `sid`, but didn't find it on its node."""
        self._processes.record(self.last_event, GuestNotFound(sid))

    def notify(self, subject: str) -> None:
        """Ignore a notification, because email isn't simulated."""


class HaTask:
    """A coroutine in an HA process: either its main program or a signal handler. `HaDaemons` runs it.

    Args:
        process: The process that the task belongs to.
        program: The coroutine, which yields system calls and receives their results.

    Attributes:
        alarm_id: The number of the latest sleep, which is used to ignore stale wake-ups.
        until_s: The wall-clock time until which the task sleeps, as a Unix time, or 0 if it has no such deadline.
        is_sleeping: Whether the task is waiting for a timer.
    """

    def __init__(self, process: HaProcess, program: syscalls.HaCoroutine[Any]) -> None:
        self.process = process
        self.program = program
        self.alarm_id = 0
        self.until_s = 0
        self.is_sleeping = False
