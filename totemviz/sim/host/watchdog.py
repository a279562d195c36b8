"""The watchdog device, which resets a host that doesn't ping it for 10 seconds.

The watchdog-mux daemon pings the device. Its clients are the HA daemons, which send it updates. If a client stops
sending updates, the client expires, and watchdog-mux stops pinging.
"""

from collections.abc import Callable
from functools import partial

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.protocols.ha.watchdog_mux import DEVICE_TIMEOUT_S, RESET_AFTER_EXPIRY_S, RESET_AFTER_UPDATE_S
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import COROSYNC, WATCHDOG_MUX, SimulatedThread, ThreadTask
from totemviz.units import SECOND

TIMEOUT_NS = DEVICE_TIMEOUT_S * SECOND
KERNEL = "kernel"


class WatchdogDevice:
    """The /dev/watchdog device of the kernel's softdog driver, which resets the host 10 seconds after the last `ping`.

    The device is disarmed until the first `ping`. It also records a `WatchdogChanged` event whenever the time of the
    reset changes, so it must be notified of the activity of watchdog-mux's clients.

    Args:
        processes: The host's process table.
        reset: Called with the ID of the `NodeFenced` event when the watchdog expires.

    Attributes:
        is_working: Whether an expiry resets the host.
        stays_off: Whether the host stays off after a reset.
        reset_cause: The ID of the event to record as the cause of a reset, or `NO_CAUSE`.
    """

    def __init__(self, processes: HostProcesses, reset: Callable[[EventId], None]) -> None:
        self.is_working = True
        self.stays_off = False
        self.reset_cause = ev.NO_CAUSE
        self._processes = processes
        self._reset = reset
        self._is_armed = False
        self._pinged_ns = 0
        self._updates_ns: dict[str, int] = {}
        """The wall-clock time of each client's last update, by daemon name."""
        self._certain_reset_ns: int | None = None
        """The time of a reset that can no longer be prevented, or None."""
        self._last_recorded = ev.WatchdogChanged("idle")

    @property
    def has_clients(self) -> bool:
        """Whether an HA daemon has connected to watchdog-mux since the boot, and hasn't disconnected cleanly."""
        return bool(self._updates_ns)

    def handle_open(self) -> None:
        """Cancel a pending reset, because a new watchdog-mux has opened the device and is about to ping it."""
        self._certain_reset_ns = None
        self.reset_cause = ev.NO_CAUSE

    def ping(self, cause: EventId) -> None:
        """Restart the countdown. The first ping arms the watchdog. `cause` is the last event of watchdog-mux."""
        if not self._is_armed:
            self._is_armed = True
            self._processes.scheduler.after(TIMEOUT_NS, self._check_timeout)
        self._pinged_ns = self._processes.now_ns
        self.record_change(cause)

    @property
    def is_reset_certain(self) -> bool:
        """Whether updates no longer count, because a client has expired or watchdog-mux has exited uncleanly."""
        return self._certain_reset_ns is not None

    def handle_unexpected_close(self, cause: EventId) -> None:
        """Keep the watchdog armed after watchdog-mux exits without writing the magic character.

        The kernel pings the device one last time (`drivers/watchdog/watchdog_dev.c: watchdog_release`). `cause` is
        the ID of the event that a later reset is attributed to, unless a cause is already recorded.
        """
        if self.reset_cause == ev.NO_CAUSE:
            self.reset_cause = cause
        self._certain_reset_ns = self._processes.now_ns + TIMEOUT_NS
        self.ping(self.reset_cause)
        self._log("watchdog: watchdog0: watchdog did not stop!", self.reset_cause)

    def power_off(self) -> None:
        """Disarm the watchdog, because the host has lost power."""
        self._is_armed = False
        self._certain_reset_ns = None
        self.reset_cause = ev.NO_CAUSE
        self._updates_ns.clear()
        self._last_recorded = self.describe()  # The event about the host already says that the watchdog has stopped.

    def note_client(self, daemon: str, cause: EventId, *, is_watched: bool) -> None:
        """Note that the HA daemon `daemon` has updated its watchdog or, unless `is_watched`, has disarmed it."""
        if is_watched:
            self._updates_ns[daemon] = self._processes.clock.read_ns(self._processes.now_ns)
        else:
            self._updates_ns.pop(daemon, None)
        self.record_change(cause)

    def note_expiry(self) -> None:
        """Note that a client has expired or died, so that watchdog-mux is about to exit."""
        self._certain_reset_ns = self._processes.now_ns + RESET_AFTER_EXPIRY_S * SECOND
        self.record_change(self.reset_cause)

    def record_change(self, cause: EventId) -> None:
        """Record a `WatchdogChanged` event with the cause `cause`, unless the last one still applies."""
        body = self.describe()
        if body != self._last_recorded:
            self._last_recorded = body
            self._processes.record(cause, body)

    @property
    def timeout_ns(self) -> int:
        """When the device times out unless it is pinged again."""
        return self._pinged_ns + TIMEOUT_NS

    def describe(self) -> ev.WatchdogChanged:
        """Return the current state of the watchdog, and the time of the reset if no more updates come."""
        if not self.is_working:
            return ev.WatchdogChanged("broken")
        if self._certain_reset_ns is not None:
            return ev.WatchdogChanged("expired", self._postpone_while_frozen(self._certain_reset_ns))
        mux = self._processes.threads.get(WATCHDOG_MUX)
        if self._is_armed and mux is not None and mux.paused:
            return ev.WatchdogChanged("paused", self._postpone_while_frozen(self.timeout_ns))
        if not self._updates_ns:
            return ev.WatchdogChanged("idle")
        return ev.WatchdogChanged("armed", min(self.predict_resets_ns().values()))

    def predict_resets_ns(self) -> dict[str, int]:
        """Return when each client will cause a reset if it stays connected but sends no update, by daemon name."""
        # watchdog-mux uses the wall clock. Even after a jump, it notices an expiry only at its next check.
        wall_time_at_start_ns = self._processes.clock.read_ns(0)
        next_check_ns = self._pinged_ns + SECOND
        earliest_reset_ns = next_check_ns + RESET_AFTER_EXPIRY_S * SECOND
        return {
            daemon: max(updated_ns - wall_time_at_start_ns + RESET_AFTER_UPDATE_S * SECOND, earliest_reset_ns)
            for daemon, updated_ns in self._updates_ns.items()
        }

    def _postpone_while_frozen(self, reset_ns: int) -> int:
        """Return `reset_ns`, postponed until the end of the freeze if the host is frozen."""
        mux = self._processes.threads.get(WATCHDOG_MUX)
        if mux is not None and self._is_host_frozen(mux):
            return max(reset_ns, mux.paused_until_ns)
        return reset_ns

    def _is_host_frozen(self, mux: SimulatedThread) -> bool:
        """Return whether the whole host is paused, which is assumed if watchdog-mux and corosync are both paused."""
        return mux.paused and self._processes.threads[COROSYNC].paused

    def _check_timeout(self) -> None:
        """Reset the node if the watchdog wasn't fed in time, or check again later."""
        if not self._is_armed:
            return
        left_ns = self._pinged_ns + TIMEOUT_NS - self._processes.now_ns
        if left_ns > 0:
            self._processes.scheduler.after(left_ns, self._check_timeout)
            return
        # A reset needs no network or daemon, so other nodes can rely on it.
        self._is_armed = False
        self._fire()

    def _fire(self) -> None:
        """Reset the node now or, if it is frozen, as soon as it resumes."""
        mux = self._processes.threads.get(WATCHDOG_MUX)
        corosync = self._processes.threads[COROSYNC]
        cause = self.reset_cause
        if mux is not None and mux.blocked_event != ev.NO_CAUSE:
            cause = mux.blocked_event
        if mux is not None and self._is_host_frozen(mux):
            # On a frozen host, the kernel timer fires late, but before any process runs again.
            if cause == ev.NO_CAUSE:
                cause = corosync.blocked_event
            mux.inbox.appendleft(ThreadTask(WATCHDOG_MUX, partial(self._reset_host, cause)))
            self._certain_reset_ns = mux.paused_until_ns
            self.record_change(cause)
        else:
            self._reset_host(cause)

    def _reset_host(self, cause: EventId) -> None:
        if self.is_working:
            event = self._processes.record(cause, ev.NodeFenced(self.stays_off))
            self._log("softdog: Initiating system reboot", event)
            self._reset(event)

    def _log(self, text: str, cause: EventId) -> None:
        self._processes.record(cause, Log(LogLevel.CRITICAL, KERNEL, text))
