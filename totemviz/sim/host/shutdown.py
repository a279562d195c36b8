"""The shutdown of a host, in which systemd stops one daemon after another, and gives up on those that hang.

| Unit            | Stop timeout | Source                                                                   |
|-----------------|--------------|--------------------------------------------------------------------------|
| `pve-ha-lrm`    | 1 h          | `TimeoutStopSec=infinity`, but `pve_ha_lrm.pm` has this `stop_wait_time` |
| `pve-ha-crm`    | 60 s         | `pve_ha_crm.pm: stop_wait_time`, which is less than `TimeoutStopSec=65`  |
| `pve-cluster`   | 10 s         | `TimeoutStopSec=10`                                                      |
| `corosync`      | 180 s        | `DefaultTimeoutStopSec=90s`, for `ExecStop` and again after SIGTERM      |
| `reboot.target` | 30 min       | `JobTimeoutSec=30min`, which `poweroff.target` also has                  |

The target times out before the LRM does. `Host.stop_service` applies the timeout of pmxcfs to every stop.
"""

from collections.abc import Callable, Sequence
from functools import partial

from totemviz.events.events import EventId
from totemviz.events.status import STOP_ORDER, Part, State, Status
from totemviz.sim.host.ha_process import ExitCallback
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.threads import COROSYNC, PVE_HA_CRM
from totemviz.sim.scheduler import ScheduledAction
from totemviz.units import MINUTE, SECOND

STOP_TIMEOUTS_NS = {PVE_HA_CRM: 60 * SECOND, COROSYNC: 180 * SECOND}
JOB_TIMEOUT_NS = 30 * MINUTE
_JOB = "job"


class Shutdown:
    """One shutdown of a host. It does nothing until `start` is called.

    Args:
        processes: The host's process table.
        stop: Sends SIGTERM to the named daemon. It also takes the cause and a function to call after the exit.
        kill: Sends SIGKILL to the named daemon. It also takes the cause.
        power_off: Turns off the host. Its arguments are the cause and whether the shutdown is forced.

    Attributes:
        awaited: The name of the daemon that is being stopped.
    """

    def __init__(
        self,
        processes: HostProcesses,
        stop: Callable[[str, EventId, ExitCallback], None],
        kill: Callable[[str, EventId], None],
        power_off: Callable[[EventId, bool], None],
    ) -> None:
        self.awaited = ""
        self._processes = processes
        self._stop = stop
        self._kill = kill
        self._power_off = power_off
        self._timeouts: dict[str, ScheduledAction] = {}
        """The running timeouts, by daemon name or `_JOB`."""

    def start(self, cause: EventId) -> None:
        """Stop the daemons in `STOP_ORDER`, and then power off the host."""
        self._start_timeout(_JOB, JOB_TIMEOUT_NS, cause, self._force)
        self._stop_in_order(STOP_ORDER, cause)

    def cancel(self) -> None:
        """Cancel the timeouts, because the host is off or another shutdown has replaced this one."""
        for name in list(self._timeouts):
            self._cancel_timeout(name)

    def _stop_in_order(self, daemons: Sequence[str], cause: EventId) -> None:
        self._cancel_timeout(self.awaited)
        if not daemons:
            self._power_off(cause, False)
            return
        self.awaited, *rest = daemons
        if timeout_ns := STOP_TIMEOUTS_NS.get(self.awaited):
            self._start_timeout(self.awaited, timeout_ns, cause, partial(self._kill, self.awaited))
        self._stop(self.awaited, cause, partial(self._stop_in_order, rest))

    def _force(self, cause: EventId) -> None:
        """Skip the remaining units (`JobTimeoutAction=reboot-force`). Corosync still gets SIGTERM, so it can leave."""
        self._stop(COROSYNC, cause, lambda _: None)
        self._power_off(cause, True)

    def _start_timeout(self, name: str, delay_ns: int, cause: EventId, give_up: Callable[[EventId], None]) -> None:
        processes = self._processes

        def expire() -> None:
            if processes.is_frozen:  # The daemons had no chance to exit.
                self._timeouts[name] = processes.scheduler.start_timeout(delay_ns, expire)
                return
            del self._timeouts[name]
            give_up(processes.record(cause, Status(Part.HOST, State.STOP_TIMED_OUT, detail=self.awaited)))

        self._timeouts[name] = processes.scheduler.start_timeout(delay_ns, expire)

    def _cancel_timeout(self, name: str) -> None:
        # Even if it did nothing, a scheduler entry that ran would shift the step counts in saved runs.
        if name in self._timeouts:
            self._processes.scheduler.cancel(self._timeouts.pop(name))
