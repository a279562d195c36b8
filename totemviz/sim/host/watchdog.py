"""The watchdog device, which resets a host that doesn't ping it for 10 seconds."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from totemviz.ha.watchdog_mux import DEVICE_TIMEOUT_S
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import COROSYNC, WATCHDOG_MUX, ThreadTask
from totemviz.totem.effects import Log, LogLevel
from totemviz.trace import events as ev
from totemviz.trace.events import EventId
from totemviz.units import SECOND

TIMEOUT_NS = DEVICE_TIMEOUT_S * SECOND
KERNEL = "kernel"


class WatchdogDevice:
    """The /dev/watchdog device of the kernel's softdog driver, which resets the host 10 seconds after the last `ping`.

    The device is disarmed until the first `ping`.

    Args:
        processes: The host's process table.
        reset: Called with the ID of the `NodeFenced` event when the watchdog expires.

    Attributes:
        is_working: Whether an expiry resets the host.
        reset_cause: The ID of the event to record as the cause of a reset, or -1.
    """

    def __init__(self, processes: HostProcesses, reset: Callable[[EventId], None]) -> None:
        self.is_working = True
        self.reset_cause = ev.NO_CAUSE
        self._processes = processes
        self._reset = reset
        self._pinged_ns = -1

    def ping(self) -> None:
        """Restart the countdown. The first ping arms the watchdog."""
        if self._pinged_ns < 0:
            self._processes.scheduler.after(TIMEOUT_NS, self._check_timeout)
        self._pinged_ns = self._processes.now_ns

    def handle_unexpected_close(self, cause: EventId) -> None:
        """Keep the watchdog armed after watchdog-mux exits without writing the magic character.

        The kernel pings the device one last time (`drivers/watchdog/watchdog_dev.c: watchdog_release`). `cause` is
        the ID of the event that a later reset is attributed to, unless a cause is already recorded.
        """
        self.ping()
        self.reset_cause = self.reset_cause if self.reset_cause >= 0 else cause
        self._log("watchdog: watchdog0: watchdog did not stop!", self.reset_cause)

    def power_off(self) -> None:
        """Disarm the watchdog, because the host has lost power."""
        self._pinged_ns, self.reset_cause = -1, ev.NO_CAUSE

    def _check_timeout(self) -> None:
        """Expire if the timeout has passed since the last ping, or schedule the next check."""
        if self._pinged_ns < 0:
            return
        left_ns = self._pinged_ns + TIMEOUT_NS - self._processes.now_ns
        if left_ns > 0:
            self._processes.scheduler.after(left_ns, self._check_timeout)
            return
        self._pinged_ns = -1
        mux = self._processes.threads.get(WATCHDOG_MUX)
        cause = mux.blocked_event if mux is not None and mux.blocked_event >= 0 else self.reset_cause
        if mux is not None and mux.paused and self._processes.threads[COROSYNC].paused:
            # On a frozen host, the kernel timer fires late, but before any process runs again.
            mux.inbox.appendleft(ThreadTask(WATCHDOG_MUX, partial(self._expire, cause)))
        else:
            self._expire(cause)

    def _expire(self, cause: EventId) -> None:
        if self.is_working:
            event = self._processes.record(cause, ev.NodeFenced())
            self._log("softdog: Initiating system reboot", event)
            self._reset(event)

    def _log(self, text: str, cause: EventId) -> None:
        self._processes.record(cause, Log(LogLevel.CRITICAL, KERNEL, text))
