"""Threads, timers, and host models. A blocked thread queues its input.

The *host model* determines how often SQLite syncs, and which processes share a thread:

* `article`: Each host has one blocking loop. During an fsync, nothing else runs, not even the token handler.
* `measured`: Corosync and pmxcfs are separate processes, as on a real node. A system call enters pmxcfs on a FUSE
thread, even while the main loop of pmxcfs waits for the disk.
"""

from collections import deque
from collections.abc import Callable
from enum import StrEnum
from typing import Any, Literal, NamedTuple

import msgspec

from totemviz.events.events import NO_CAUSE, EventId
from totemviz.protocols.corosync.flow_control import RECHECK_TIMER
from totemviz.protocols.corosync.stall_monitors import GATHER_MONITOR_TIMER, SCHEDULER_MONITOR_TIMER
from totemviz.protocols.totem.effects import TotemTimer

COROSYNC = "corosync"
PMXCFS = "pmxcfs"
PVE_HA_CRM = "pve-ha-crm"
PVE_HA_LRM = "pve-ha-lrm"
WATCHDOG_MUX = "watchdog-mux"
HA_DAEMONS = (WATCHDOG_MUX, PVE_HA_CRM, PVE_HA_LRM)
"""The HA daemons, in the order in which systemd starts them."""

HOST = "host"
"""The process name that selects all processes on a host."""

type EffectHandlers = dict[type, Callable[[str, Any, EventId], EventId | None]]
"""Handlers, by effect type. An effect is an action that a daemon requests, such as sending a packet.

Each handler takes the process name, the effect, and its cause, and returns the ID of the event that it recorded, or
None.
"""

type ObservationListeners = dict[type, Callable[[Any, EventId], None]]
"""Callbacks, by observation type. Each takes the observation (a fact that a daemon reports) and its event ID."""

type _TimerKey = tuple[str, str]
"""The name of a process, and the name of one of its timers."""

NOTICEABLE_BLOCK_NS = 1_000_000
"""Minimum blocking time for a `ProcessBlocked` event. Shorter waits appear only as fsync events."""

QUIET_TIMERS: frozenset[str] = frozenset(
    {TotemTimer.PAUSE, SCHEDULER_MONITOR_TIMER, GATHER_MONITOR_TIMER, RECHECK_TIMER}
)
"""Periodic timers whose expiry is recorded only if it produces a log message."""


class HostModel(StrEnum):
    """The choice of which processes share a thread, and of how often SQLite syncs.

    With `MEASURED`, corosync and pmxcfs run independently, as on a real node. With `ARTICLE`, they share one thread and
    every commit syncs, so a slow disk also blocks the token.
    """

    ARTICLE = "article"
    MEASURED = "measured"

    @property
    def threads(self) -> tuple[tuple[str, ...], ...]:
        """The names of the processes on each thread, with one tuple for each thread."""
        if self is HostModel.ARTICLE:
            # While pmxcfs waits for the disk, corosync can't pass the token on.
            return ((COROSYNC, PMXCFS),)
        # On a real node, corosync keeps running while pmxcfs waits for the disk.
        return ((COROSYNC,), (PMXCFS,))

    @property
    def synchronous(self) -> Literal["FULL", "NORMAL"]:
        """The value of SQLite's `PRAGMA synchronous` for config.db."""
        return "FULL" if self is HostModel.ARTICLE else "NORMAL"

    @property
    def other(self) -> HostModel:
        """The model with which this one is compared."""
        return HostModel.MEASURED if self is HostModel.ARTICLE else HostModel.ARTICLE


class ThreadTask(msgspec.Struct, eq=False):
    """One input to a process, with the function that handles it.

    Attributes:
        process: The name of the process, such as `corosync`.
        run: Handles the input when the thread gets to it.
        on_queued: For a packet, called if the packet must wait for a blocked thread.
        on_dropped: For a packet, called with the cause if the packet is discarded unread.
        is_packet: Whether the input is a packet from the network, instead of a local request.
    """

    process: str
    run: Callable[[], None]
    on_queued: Callable[[], None] | None = None
    on_dropped: Callable[[EventId], None] | None = None
    is_packet: bool = False


class PendingEffects(NamedTuple):
    """The effects that remain after an interruption. The fields are the arguments of `continue_effects`."""

    process: str
    outputs: tuple[Any, ...]
    cause: EventId
    last_event: EventId


class UninterruptibleSleep(msgspec.Struct, eq=False):
    """An uninterruptible sleep of a process that is waiting for the disk.

    Attributes:
        process: The name of the process.
        operation: What it waits for, such as "fsync of config.db".
        is_sync: Whether that is an fsync.
        is_long: Whether the wait is longer than those of a healthy disk.
        pending: The functions that deliver the signals that arrived in the meantime. They are called when the sleep
            ends.
        record: A function that records the block and returns the event ID, or None if the sleep is too short to report.
    """

    process: str
    operation: str
    is_sync: bool
    is_long: bool
    record: Callable[[], EventId] | None = None
    pending: list[Callable[[], None]] = []


class SimulatedThread:
    """A simulated thread that runs the tasks of one or more processes, and queues them while it is blocked.

    Submit tasks with `post`. A new thread isn't blocked. `HostProcesses` blocks and resumes it by setting its
    attributes, and then runs the tasks in `inbox`.

    Args:
        processes: The names of the processes that run on this thread, such as `("corosync",)`.

    Attributes:
        blocked: Whether the thread can't run, because it is paused or waiting for the disk.
        paused: Whether the thread is stopped, for example by SIGSTOP.
        paused_until_ns: The virtual time at which the latest pause ends.
        wait: The current disk wait, or None.
        blocked_event: The ID of the event at which the thread became blocked, or `NO_CAUSE`.
        blocked_since_ns: The virtual time at which the thread last became blocked.
        inbox: The tasks that arrived while the thread was blocked.
        due_timers: The (process name, timer name) pairs that expired while the thread was blocked.
        pending_effects: The effects to execute when the thread resumes.
    """

    def __init__(self, processes: tuple[str, ...]) -> None:
        self.processes = processes
        self.blocked = False
        self.paused = False
        self.wait: UninterruptibleSleep | None = None
        self.blocked_event = NO_CAUSE
        self.blocked_since_ns = 0
        self.paused_until_ns = 0
        self.inbox: deque[ThreadTask] = deque()
        self.due_timers: list[_TimerKey] = []
        self.pending_effects: deque[PendingEffects] = deque()

    @property
    def long_wait(self) -> UninterruptibleSleep | None:
        """The current disk wait, unless it is as short as those of a healthy disk."""
        return self.wait if self.wait is not None and self.wait.is_long else None

    @property
    def is_stalled(self) -> bool:
        """Whether the thread is paused, or is in a long wait for the disk."""
        return self.paused or self.long_wait is not None

    def post(self, task: ThreadTask) -> None:
        """Run a task now, or queue it if the thread is blocked."""
        if self.blocked:
            if task.on_queued is not None:
                task.on_queued()
            self.inbox.append(task)
        else:
            task.run()


class TimerTable:
    """The running timers of a host's processes, keyed by (process name, timer name).

    Restarting a timer only moves its deadline, and the existing scheduler entry rechecks the deadline when it fires.
    This keeps the scheduler's heap small, because each token visit restarts three timers.

    Args:
        schedule_at: Called as `schedule_at(time_ns, action, *args)` to schedule a call in virtual time.
        on_due: Called as `on_due(process, timer)` when a timer reaches its deadline. The timer stays in the table until
            you call `pop_if_due`.
    """

    def __init__(self, schedule_at: Callable[..., None], on_due: Callable[[str, str], None]) -> None:
        self._schedule_at = schedule_at
        self._on_due = on_due
        self._running: dict[_TimerKey, tuple[int, EventId]] = {}
        """The deadline and the cause of each running timer, as a plain tuple, which is faster to create."""
        self._next_check_ns: dict[_TimerKey, int] = {}
        """The time of the scheduler entry that checks each timer."""

    def set(self, process: str, timer: str, deadline_ns: int, cause: EventId) -> None:
        """Start or restart a process's named timer, to expire at the virtual time `deadline_ns`.

        `cause` becomes the cause of the timer's expiry event.
        """
        key = (process, timer)
        self._running[key] = deadline_ns, cause
        check_ns = self._next_check_ns.get(key)
        if check_ns is None or check_ns > deadline_ns:
            self._next_check_ns[key] = deadline_ns
            self._schedule_at(deadline_ns, self._check_deadline, key, deadline_ns)

    def cancel(self, process: str, timer: str) -> None:
        """Stop a process's named timer, if it is running."""
        self._running.pop((process, timer), None)

    def cancel_all(self, process: str) -> None:
        """Stop all timers of the process with this name."""
        for owner, timer in list(self._running):
            if owner == process:
                del self._running[owner, timer]

    def pop_if_due(self, process: str, timer: str, now_ns: int) -> tuple[int, int] | None:
        """Remove a process's named timer if its deadline has been reached at the virtual time `now_ns`.

        Returns:
            The deadline in nanoseconds and the ID of the event that set the timer, or None if the timer isn't running
            or isn't due yet.
        """
        deadline_ns = self.get_deadline_ns(process, timer)
        if deadline_ns is None or deadline_ns > now_ns:
            return None
        return self._running.pop((process, timer))

    def get_deadline_ns(self, process: str, timer: str) -> int | None:
        """Return the virtual time at which a process's named timer expires, or None if it isn't running."""
        running = self._running.get((process, timer))
        if running is None:
            return None
        deadline_ns, _ = running
        return deadline_ns

    def _check_deadline(self, key: _TimerKey, scheduled_ns: int) -> None:
        if self._next_check_ns.get(key) != scheduled_ns:
            return  # An entry with an earlier time has replaced this one.
        del self._next_check_ns[key]
        running = self._running.get(key)
        if running is None:
            return
        deadline_ns, _ = running
        if deadline_ns > scheduled_ns:
            self._next_check_ns[key] = deadline_ns
            self._schedule_at(deadline_ns, self._check_deadline, key, deadline_ns)
        else:
            self._on_due(*key)
