"""What systemd does with the daemons of a host, according to their unit files.

| Unit               | Restarted after a failure | Also starts                                 |
|--------------------|---------------------------|---------------------------------------------|
| `pve-cluster`      | Yes                       | `corosync`                                  |
| `corosync`         | No                        |                                             |
| `corosync-qdevice` | Yes                       | `corosync`                                  |
| `watchdog-mux`     | No                        |                                             |
| `pve-ha-crm`       | No                        | `pve-cluster`, `watchdog-mux`               |
| `pve-ha-lrm`       | No                        | `pve-cluster`, `watchdog-mux`, `pve-ha-crm` |

This module names a unit after its process, so `pve-cluster` is `pmxcfs`.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from functools import partial

from totemviz.events.events import EventId, RestartAbandoned, RestartScheduled
from totemviz.sim.host.processes import HostProcesses
from totemviz.sim.host.qdevice import QDEVICE_PROCESS
from totemviz.sim.host.threads import COROSYNC, PMXCFS, PVE_HA_CRM, PVE_HA_LRM, WATCHDOG_MUX
from totemviz.units import MS, SECOND

START_ORDER = {
    COROSYNC: (COROSYNC,),
    QDEVICE_PROCESS: (COROSYNC,),  # The simulated QDevice daemon starts together with corosync.
    PMXCFS: (PMXCFS, COROSYNC),
    PVE_HA_CRM: (WATCHDOG_MUX, PMXCFS, COROSYNC, PVE_HA_CRM),
    PVE_HA_LRM: (WATCHDOG_MUX, PMXCFS, COROSYNC, PVE_HA_CRM, PVE_HA_LRM),
}
"""The daemons that `systemctl start` starts for each unit (`Wants=` and `Requires=`), in order (`After=`)."""

COROSYNC_DELAY_NS = SECOND
"""The time from the start of pmxcfs to the start of corosync, as in the `power-loss` recording."""

PMXCFS_STOP_TIMEOUT_NS = 10 * SECOND
"""The time from SIGTERM to SIGKILL (`pve-cluster.service: TimeoutStopSec`)."""

# The units keep systemd's defaults for `RestartSec`, `StartLimitBurst`, and `StartLimitIntervalSec`.
RESTART_DELAY_NS = 100 * MS
START_LIMIT_BURST = 5
START_LIMIT_INTERVAL_NS = 10 * SECOND


class Systemd:
    """The service manager of one host.

    Args:
        processes: The host's process table.
        start_daemon: Starts only the daemon with the given name. The second argument is the cause.

    Attributes:
        masked: The daemons that aren't started automatically, as after `systemctl mask --runtime`.
    """

    def __init__(self, processes: HostProcesses, start_daemon: Callable[[str, EventId], None]) -> None:
        self.masked: set[str] = set()
        self._processes = processes
        self._start_daemon = start_daemon
        self._failures_ns: dict[str, deque[int]] = defaultdict(partial(deque, maxlen=START_LIMIT_BURST))
        """The times of each daemon's latest failures, oldest first."""

    def start(self, process: str, cause: EventId) -> None:
        """Unmask the daemon named `process`, and start it along with the daemons that its unit pulls in."""
        self.masked.discard(process)
        self._start_in_order(START_ORDER[process], cause)

    def restart_after_failure(self, process: str, cause: EventId) -> None:
        """Restart a daemon whose unit has `Restart=on-failure`, unless it keeps failing or is masked."""
        processes = self._processes
        daemons = START_ORDER[process]
        main_daemon = daemons[0]  # The QDevice daemon starts with corosync, so its main daemon is corosync.
        if not processes.powered or main_daemon in self.masked:
            return

        failures_ns = self._failures_ns[process]
        failures_ns.append(processes.now_ns)
        burst_ns = processes.now_ns - failures_ns[0]
        has_hit_start_limit = len(failures_ns) == START_LIMIT_BURST and burst_ns < START_LIMIT_INTERVAL_NS
        if has_hit_start_limit:
            processes.record(cause, RestartAbandoned(process))
            return

        scheduled = processes.record(cause, RestartScheduled(process))
        self._processes.schedule_job(RESTART_DELAY_NS, partial(self._start_in_order, daemons, scheduled))

    def reset(self) -> None:
        """Unmask all daemons and forget their failures, as a boot does."""
        self.masked.clear()
        self._failures_ns.clear()

    def _start_in_order(self, daemons: Sequence[str], cause: EventId) -> None:
        """Start the daemons that aren't running or masked. Any daemons after pmxcfs start with a delay."""
        stopped = [name for name in daemons if not self._processes.is_alive(name) and name not in self.masked]
        while stopped:
            name = stopped.pop(0)
            self._start_daemon(name, cause)
            if name == PMXCFS and stopped:
                self._processes.schedule_job(COROSYNC_DELAY_NS, partial(self._start_in_order, stopped, cause))
                return
