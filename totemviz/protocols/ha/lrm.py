"""The local resource manager, pve-ha-lrm, which runs the HA-managed guests of its node (`LRM.pm`).

While the LRM has active services, it holds the node's agent lock and feeds the watchdog each time it renews the lock.
If the master later acquires that lock, the watchdog must already have reset the node, so the guests can safely start on
other nodes.

A service is an HA-managed guest, and a round is one iteration of the main loop. Each state in `STATES` has a method
that can change the state, and a `_work_` method, which returns whether the daemon keeps running.
"""

from collections.abc import Mapping
from functools import partial
from typing import ClassVar

import msgspec

from totemviz.protocols.ha.daemon_base import IDLE_ROUND_S, ROUND_S, DaemonStateSpec, HaDaemon
from totemviz.protocols.ha.file_formats import CommandResult, HaResource, LrmStatus, ServiceStatus, get_lrm_status_path
from totemviz.protocols.ha.resource_agent import ServiceCommand, execute_command
from totemviz.protocols.ha.service_transitions import SERVICE_STATES, STATES_DEFERRING_DISARM
from totemviz.protocols.ha.states import AgentExitCode, HaNodeState, ServiceState
from totemviz.protocols.ha.syscalls import (
    DaemonProcessApi,
    ForkProcess,
    HaCoroutine,
    ReapProcess,
    SleepCall,
    SleepUntilCall,
    SyscallError,
    WriteFileCall,
)

WAITING = "wait_for_agent_lock"
ACTIVE = "active"
LOST = "lost_agent_lock"
MAINTENANCE = "maintenance"
MAX_IDLE_ROUNDS = 60
"""Number of rounds without a service after which the LRM releases its lock and watchdog.

This is about 10 minutes.
"""

SHUTDOWN_POLICIES = {
    "freeze": ("restart", "stop and freeze all services"),
    "failover": ("shutdown", "stop all services"),
    "migrate": ("maintenance", "doing maintenance, removing this node from active list"),
}
"""The (LRM mode, log text) for each shutdown policy.

The `conditional` policy acts as `freeze` for a reboot, and otherwise as `failover`.
"""

DEFAULT_MAX_WORKERS = 4
WORKER_LOOP_TIMEOUT_S = 8
LOST_LOCK_RESTART_TIMEOUT_S = 90


class LrmWorker(msgspec.Struct):
    """A command to start, stop, or move a guest, which the local resource manager (LRM) has queued or is running.

    Attributes:
        uid: The ID under which the result is reported, or "" for a stop command during shutdown.
        tries: How many times the LRM has considered starting the worker.
        pid: The ID of the worker process, or 0 if it hasn't started.
    """

    command: ServiceCommand
    uid: str
    tries: int = 0
    pid: int = 0


class LocalResourceManager(HaDaemon):
    """The pve-ha-lrm daemon, which starts, stops, and migrates the HA-managed guests of its node for the HA master.

    To run it, drive the generator that `run` returns.

    Args:
        host: The process that the daemon runs in.
        forks: Whether commands run in separate processes, as on a real node. Otherwise, they run one at a time.

    Attributes:
        mode: The mode that is reported to the master: "active", "restart", "shutdown", "maintenance", or "disarm".
    """

    def __init__(self, host: DaemonProcessApi, *, forks: bool = True) -> None:
        super().__init__(host, f"ha_agent_{host.name}_lock")
        self.mode = "active"
        self.status_written = False
        """Whether the status file has been written since startup. Until then, the LRM does nothing else."""
        self._forks = forks
        self._shutdown_requested = False
        self._shutdown_errors = 0
        self._idle_rounds = 0
        self._services: dict[str, ServiceStatus] = {}
        self._node_state = HaNodeState.UNKNOWN
        self._has_current_status = False
        """Whether the manager status could be read at the start of this round."""
        self._resources: dict[str, HaResource] | None = None
        """The HA resources by service ID, or None if they haven't been read in this round."""
        self._workers: dict[str, LrmWorker] = {}
        """The queued or running command of each service, by service ID."""
        self._results: dict[str, CommandResult] = {}
        """The results to report to the master, by command ID."""
        self._restarts: dict[str, int] = {}
        """The number of start retries for each service."""

    def work(self) -> HaCoroutine[bool]:
        self._resources = None
        if not self.status_written:
            self.status_written = yield from self._write_status()
            if not self.status_written:
                yield SleepCall(IDLE_ROUND_S)
                return not self._shutdown_requested
        self._has_current_status = yield from self._read_manager_status()
        return (yield from super().work())

    # Shutdown

    def request_shutdown(self, job: str = "") -> HaCoroutine[None]:
        """Make the main loop end once the guests are handled as the shutdown policy in datacenter.cfg requires.

        `job` is "reboot" or "shutdown" if systemd is stopping the whole node, or "" if only the daemon is stopping.

        The resulting `mode` is written to the node's status file for the master. A repeated request is ignored.
        A disarmed LRM exits without stopping any guest.
        """
        if self._shutdown_requested:
            return
        if self.mode == "disarm":
            # Any other mode would arm the watchdog again, and could wait forever for the master to freeze the guests.
            self.host.log("info", "got shutdown request while HA stack is disarmed - safely exiting")
            self._shutdown_requested = True
            return
        policy = (yield from self.fs.read_datacenter_setting("ha", "shutdown_policy")) or "conditional"
        if job:
            self.host.log("info", f"got shutdown request with shutdown policy '{policy}'")
        if policy not in SHUTDOWN_POLICIES and policy != "conditional":
            self.host.log("err", f"unknown shutdown policy '{policy}', fall back to conditional")
        # Unless the guests are migrated, they must be stopped cleanly before the node goes down.
        if job and policy != "migrate":
            for sid, service in self._services.items():
                if service.node == self.host.name:
                    self._queue_command(ServiceCommand(sid, ServiceState.REQUEST_STOP), "")
        self._set_shutdown_mode(job, policy)
        self._shutdown_requested = True
        if not (yield from self._write_status()):
            self.host.log("err", "unable to update lrm status file - not quorate?")

    def _set_shutdown_mode(self, job: str, policy: str) -> None:
        """Set the mode that determines whether the master freezes, recovers, or migrates the guests."""
        log = self.host.log
        if self.mode == "maintenance":
            if job:
                ignored = "maintenance policy, already in maintenance mode"
                if policy != "migrate":
                    ignored = f"{policy} policy as manual maintenance mode is enabled"
                log("info", f"{job} LRM, ignore {ignored}")
            else:  # pve-ha-manager misspells the log level, so this message appears only in its tests.
                log("", "Restarting LRM in maintenance mode may be delayed until all services are moved")
        elif not job:
            log("info", "restart LRM, freeze all services")
            self.mode = "restart"
        else:
            if policy not in SHUTDOWN_POLICIES:
                policy = "freeze" if job == "reboot" else "failover"
            self.mode, description = SHUTDOWN_POLICIES[policy]
            action = "shutdown" if self.mode == "shutdown" else job
            log("info", f"{action} LRM, {description}")

    # Communication with the master

    def _write_status(self) -> HaCoroutine[bool]:
        """Write the node's `lrm_status` file, and return whether that succeeded."""
        if not (yield from self.fs.is_quorate()):
            return False
        status = LrmStatus(self.state, self.mode, self._results, self.host.now_s)
        try:
            yield WriteFileCall(get_lrm_status_path(self.host.name), msgspec.json.encode(status))
        except SyscallError as error:
            self.host.log("err", f"unable to write lrm status file - {error}")
            return False
        return True

    def _read_manager_status(self) -> HaCoroutine[bool]:
        try:
            status = yield from self.fs.read_manager_status()
        except SyscallError as error:
            self.host.log("err", f"updating service status from manager failed: {error}")
            return False
        self._services = status.service_status
        self._results = {uid: result for uid, result in self._results.items() if self._is_current_command(uid)}
        self._node_state = status.node_status.get(self.host.name, HaNodeState.UNKNOWN)
        if not self._shutdown_requested:
            if status.is_maintenance_requested(self.host.name):
                self.mode = "maintenance"
            elif status.disarm is not None:
                self.mode = "disarm"
            elif self.mode in ("maintenance", "disarm"):
                self.mode = "active"
        return True

    def _read_resources(self) -> HaCoroutine[dict[str, HaResource]]:
        """Return the HA resources by service ID. The file is read at most once in each round."""
        if self._resources is None:
            self._resources = yield from self.fs.read_resources()
        return self._resources

    def _is_current_command(self, uid: str) -> bool:
        """Return whether the master still wants the result of the command with this ID."""
        return any(service.uid == uid for service in self._services.values())

    def _list_services_to_manage(self) -> dict[str, ServiceStatus]:
        """Return this node's services by ID. In disarm mode, only those that delay the disarm are included."""
        return {
            sid: service
            for sid, service in self._services.items()
            if service.node == self.host.name and (self.mode != "disarm" or service.state in STATES_DEFERRING_DISARM)
        }

    @property
    def _must_be_fenced(self) -> bool:
        return self._node_state is HaNodeState.FENCE or any(
            service.state is ServiceState.FENCE and service.node == self.host.name
            for service in self._services.values()
        )

    @property
    def _active_service_count(self) -> int:
        """The number of services on this node, or moving to it, that require the agent lock."""
        return sum(
            self.host.name in (service.node, service.target) and SERVICE_STATES[service.state].active
            for service in self._services.values()
        )

    # Workers

    def _manage_guests(self) -> HaCoroutine[int]:
        """Queue and run a command for each service on this node, and return how many are unfinished."""
        self._restarts = {sid: tries for sid, tries in self._restarts.items() if sid in self._services}
        for sid, service in self._list_services_to_manage().items():
            if service.uid and SERVICE_STATES[service.state].has_lrm_command:
                self._queue_command(ServiceCommand(sid, service.state, service.target, service.timeout), service.uid)
        return (yield from self._run_workers())

    def _queue_command(self, command: ServiceCommand, uid: str) -> None:
        """Queue a command, unless it already has a result or a worker for its service is running.

        A command for the `stopped` state is always repeated, so that it is enforced even without a master.
        """
        if uid in self._results and command.state != ServiceState.STOPPED:
            return
        worker = self._workers.get(command.sid)
        if worker is None:
            self._workers[command.sid] = LrmWorker(command, uid)
        elif not worker.pid:  # The new command keeps the old one's place in the queue.
            self._workers[command.sid] = LrmWorker(command, uid, tries=worker.tries)

    def _run_workers(self) -> HaCoroutine[int]:
        """Run queued commands for about 8 seconds at most, and return how many are unfinished.

        The commands that have waited longest start first.
        """
        start_s = self.host.now_s
        setting = yield from self.fs.read_datacenter_setting("max_workers")
        max_workers = int(setting or 0) or DEFAULT_MAX_WORKERS
        resources = yield from self._read_resources()
        while self.host.now_s - start_s <= WORKER_LOOP_TIMEOUT_S:
            busy = yield from self._reap_workers()
            waiting = [worker for worker in self._workers.values() if not worker.pid]
            for worker in sorted(waiting, key=lambda worker: (-worker.tries, worker.command.sid)):
                worker.tries += 1
                if busy < max_workers:
                    yield from self._start_worker(worker, resources.get(worker.command.sid))
                    if self._forks:
                        busy += 1
            if not busy:
                break
            yield SleepCall(1)
        return len(self._workers)

    def _start_worker(self, worker: LrmWorker, resource: HaResource | None) -> HaCoroutine[None]:
        """Start a worker in the background or, if the LRM doesn't fork, run it to completion."""
        run = partial(execute_command, command=worker.command, resource=resource)
        if self._forks:
            worker.pid = yield ForkProcess(run)
        else:
            code = yield from run(self.host)
            yield from self._handle_worker_exit(worker, code)

    def _reap_workers(self) -> HaCoroutine[int]:
        """Collect the results of finished workers, and return how many are still running."""
        busy = 0
        for worker in [worker for worker in self._workers.values() if worker.pid]:
            code = yield ReapProcess(worker.pid)
            if code is None:
                busy += 1
            else:
                yield from self._handle_worker_exit(worker, code)
        return busy

    def _handle_worker_exit(self, worker: LrmWorker, code: int) -> HaCoroutine[None]:
        """Remove a finished worker, and record its result for the master unless it will be retried."""
        command = worker.command
        del self._workers[command.sid]
        if not worker.uid:  # The LRM has stopped the guest for a shutdown, so the master expects no result.
            if code != AgentExitCode.SUCCESS:
                self._shutdown_errors += 1
            return
        if command.state == ServiceState.STARTED:
            code = yield from self._apply_restart_policy(command.sid, code)
        if code != AgentExitCode.TRY_AGAIN and self._is_current_command(worker.uid):
            self._results[worker.uid] = CommandResult(command.sid, command.state, code)

    def _apply_restart_policy(self, sid: str, code: int) -> HaCoroutine[int]:
        """Return TRY_AGAIN for a failed start that has retries left (`max_restart`), or else `code`."""
        resource = (yield from self._read_resources()).get(sid)
        tried = self._restarts.get(sid, 0)
        if code == AgentExitCode.ERROR:
            if resource is not None and tried < resource.max_restart:
                self._restarts[sid] = tried + 1
                self.host.log("warning", f"restart policy: retry number {tried + 1} for service '{sid}'")
                return AgentExitCode.TRY_AGAIN
            self.host.log("err", f"unable to start service {sid} on local node after {tried} retries")
        if code in (AgentExitCode.SUCCESS, AgentExitCode.ERROR):
            self._restarts[sid] = 0
        return code

    # State handlers

    def _go_idle(self) -> HaCoroutine[None]:
        """Release the agent lock, close the watchdog, and return to the waiting state."""
        yield from self.release_lock()
        yield from self.close_watchdog()
        self.enter_state(WAITING)

    def _try_lock(self) -> HaCoroutine[None]:
        if not self._must_be_fenced and (yield from self.fs.is_quorate()) and (yield from self.acquire_lock()):
            self.enter_state(ACTIVE)

    def _decide_waiting(self) -> HaCoroutine[None]:
        stays_idle = self.mode == "disarm" and not self._list_services_to_manage()
        if self._active_service_count and not stays_idle:
            yield from self._try_lock()

    def _decide_active(self) -> HaCoroutine[None]:
        log = self.host.log
        if self._must_be_fenced:
            log("err", "node needs to be fenced - releasing agent_lock")
            self.enter_state(LOST)
        elif not (yield from self.acquire_lock()):
            self.enter_state(LOST)
        elif self.mode == "maintenance":
            self.enter_state(MAINTENANCE)
        elif self.mode == "disarm" and not (yield from self._run_workers()):
            log("info", "HA disarm requested, releasing agent lock and watchdog")
            yield from self._go_idle()
        elif any(service.node == self.host.name for service in self._services.values()):
            self._idle_rounds = 0
        elif not (yield from self._run_workers()):
            self._idle_rounds += 1
            if self._idle_rounds > MAX_IDLE_ROUNDS:
                log("info", f"node had no service configured for {MAX_IDLE_ROUNDS} rounds, going idle.")
                yield from self._go_idle()
                self._idle_rounds = 0
        else:
            self._idle_rounds = 0

    def _decide_maintenance(self) -> HaCoroutine[None]:
        log = self.host.log
        if self._must_be_fenced:
            log("err", "node needs to be fenced during maintenance mode - releasing agent_lock")
            self.enter_state(LOST)
            return
        busy = self._active_service_count or (yield from self._run_workers())
        if self.mode == "disarm" and not busy:
            log("info", "HA disarm requested during maintenance, releasing agent lock and watchdog")
            yield from self._go_idle()
        elif busy or self.mode != "maintenance":
            if not (yield from self.acquire_lock()):
                self.enter_state(LOST)
            elif self.mode != "maintenance":
                self.enter_state(ACTIVE)

    def _work_waiting(self) -> HaCoroutine[bool]:
        if self._shutdown_requested:
            return False
        yield from self._write_status()
        yield SleepCall(IDLE_ROUND_S)
        return True

    def _work_active(self) -> HaCoroutine[bool]:
        start_s = self.host.now_s
        has_finished = False
        try:
            if self._has_current_status:
                if self._shutdown_requested:
                    has_finished = yield from self._try_finish_shutdown()
                elif self.pmxcfs_responded:
                    yield from self._manage_guests()
                else:
                    self.host.log("notice", "temporary inconsistent cluster state (cfs restart?), skip round")
        except SyscallError as error:
            self.host.log("err", f"got unexpected error - {error}")
        yield from self._write_status()
        if not has_finished:
            yield SleepUntilCall(start_s + ROUND_S)
        return not has_finished

    def _try_finish_shutdown(self) -> HaCoroutine[bool]:
        """Run the remaining commands, and return True when all guests are frozen or stopped.

        If a guest failed to stop, the LRM exits without releasing its lock or closing the watchdog.
        """
        unfinished = yield from self._run_workers()
        awaits_freeze = self.mode == "restart" and self._active_service_count > 0
        if unfinished or awaits_freeze:
            return False
        if self.mode == "restart" or not self._shutdown_errors:
            yield from self.close_watchdog()
            yield from self.release_lock()
        return True

    def _work_lost(self) -> HaCoroutine[bool]:
        """Wait without feeding the watchdog, so that the node is fenced unless the lock is regained soon."""
        if self._shutdown_requested:
            services = self._active_service_count
            if not services:
                yield from self.close_watchdog()
                return False
            text = f"got shutdown request in state 'lost_agent_lock' - detected {services} running services"
            self.host.log("err", text)
            if self.mode == "restart" and self.host.now_s - self.entered_s > LOST_LOCK_RESTART_TIMEOUT_S:
                self.host.log("err", "lost agent lock and restart request for over 90 seconds - giving up!")
                return False
        yield SleepCall(IDLE_ROUND_S)
        return True

    def _work_maintenance(self) -> HaCoroutine[bool]:
        """Manage the remaining guests, and release the lock and watchdog after the last one has left."""
        start_s = self.host.now_s
        has_finished = False
        try:
            if self._has_current_status:
                if not self._active_service_count and not (yield from self._run_workers()):
                    yield from self.close_watchdog()
                    yield from self.release_lock()
                    has_finished = self._shutdown_requested
                if not has_finished:
                    yield from self._manage_guests()
        except SyscallError as error:
            self.host.log("err", f"got unexpected error - {error}")
        yield from self._write_status()
        if not has_finished:
            yield SleepUntilCall(start_s + IDLE_ROUND_S)
        return not has_finished

    STATES: ClassVar[Mapping[str, DaemonStateSpec]] = {
        WAITING: DaemonStateSpec(
            "the LRM has no lock and doesn't use the watchdog", (ACTIVE,), _decide_waiting, _work_waiting
        ),
        ACTIVE: DaemonStateSpec(
            "the LRM holds the node's lock", (LOST, MAINTENANCE, WAITING), _decide_active, _work_active
        ),
        LOST: DaemonStateSpec("the lock wasn't renewed, so the watchdog counts down", (ACTIVE,), _try_lock, _work_lost),
        MAINTENANCE: DaemonStateSpec(
            "the guests are migrated to other nodes", (ACTIVE, LOST, WAITING), _decide_maintenance, _work_maintenance
        ),
    }
