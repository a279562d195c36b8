"""The watchdog of a machine: whoever opened it must ping it every 10 s, or it resets the machine."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from totemviz.ha.watchdog_mux import DEVICE_TIMEOUT_S
from totemviz.sim.host.processes import Processes
from totemviz.sim.host.threads import COROSYNC, WATCHDOG_MUX, Job
from totemviz.totem.effects import Level, Log
from totemviz.trace import events as ev
from totemviz.units import SECOND

TIMEOUT_NS = DEVICE_TIMEOUT_S * SECOND
KERNEL = "kernel"


class WatchdogDevice:
    """/dev/watchdog with softdog, the kernel's own timer. ``doom``: the event to blame if it resets the machine.

    ``bites``: whether it does what it is for, by ``reset``, given the event.
    """

    def __init__(self, processes: Processes, reset: Callable[[int], None]) -> None:
        self.bites = True
        self.doom = ev.NO_CAUSE
        self._processes = processes
        self._reset = reset
        self._pinged_ns = -1

    def ping(self) -> None:
        """A sign of life; the first one opens the device."""
        if self._pinged_ns < 0:
            self._processes.scheduler.after(TIMEOUT_NS, self._look)
        self._pinged_ns = self._processes.now_ns

    def closed(self, cause: int) -> None:
        """watchdog-mux has ended without the magic letter: the kernel pings once more, and counts.

        (drivers/watchdog/watchdog_dev.c: watchdog_release)
        """
        self.ping()
        self.doom = self.doom if self.doom >= 0 else cause
        self._log("watchdog: watchdog0: watchdog did not stop!", self.doom)

    def power_off(self) -> None:
        self._pinged_ns, self.doom = -1, ev.NO_CAUSE

    def _look(self) -> None:
        """Ten seconds after a ping: has another come?"""
        if self._pinged_ns < 0:
            return
        left_ns = self._pinged_ns + TIMEOUT_NS - self._processes.now_ns
        if left_ns > 0:
            self._processes.scheduler.after(left_ns, self._look)
            return
        self._pinged_ns = -1
        mux = self._processes.threads.get(WATCHDOG_MUX)
        cause = mux.announced_event if mux is not None and mux.announced_event >= 0 else self.doom
        if mux is not None and mux.paused and self._processes.threads[COROSYNC].paused:
            # the kernel of a host that stands still looks late, but before any process runs again
            mux.inbox.appendleft(Job(WATCHDOG_MUX, partial(self._bite, cause)))
        else:
            self._bite(cause)

    def _bite(self, cause: int) -> None:
        if self.bites:
            event = self._processes.record(cause, ev.NodeFenced())
            self._log("softdog: Initiating system reboot", event)
            self._reset(event)

    def _log(self, text: str, cause: int) -> None:
        self._processes.record(cause, Log(Level.CRITICAL, KERNEL, text))
