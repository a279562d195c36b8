"""pve-ha-lrm, the local resource manager: it runs the guests of its node, and the node dies with it (``LRM.pm``).

While it has something to protect it holds the lock of its node and feeds the watchdog with each renewal. Who gets that
lock afterwards may start its guests: by then the watchdog must have reset the node.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import ClassVar

import msgspec

from totemviz.ha.daemon import IDLE_ROUND_S, ROUND_S, Daemon, Row
from totemviz.ha.formats import LrmStatus, Resource, Result, Service
from totemviz.ha.resource_agent import Order, execute
from totemviz.ha.service_transitions import SERVICE_STATES
from totemviz.ha.states import Exit, NodeState, ServiceState
from totemviz.ha.syscalls import CallError, Fork, Host, Program, Reap, Sleep, SleepUntil, Write

WAITING, ACTIVE, LOST, MAINTENANCE = "wait_for_agent_lock", "active", "lost_agent_lock", "maintenance"
IDLE_ROUNDS = 60
"""After so many rounds without a service it lets go of lock and watchdog: about 10 minutes."""

POLICIES = {
    "freeze": ("restart", "stop and freeze all services"),
    "failover": ("shutdown", "stop all services"),
    "migrate": ("maintenance", "doing maintenance, removing this node from active list"),
}
"""What each shutdown policy makes of the mode, and says; ``conditional`` is to freeze at a reboot, else failover."""

WORKERS = 4
WORK_FOR_S = 8
GIVE_UP_AFTER_S = 90


class Worker(msgspec.Struct):
    """An order, waiting or being carried out. Those of a shutdown are nobody else's business and have no ``uid``."""

    order: Order
    uid: str
    tries: int = 0
    pid: int = 0


class LocalManager(Daemon):
    """The daemon. ``mode`` is what it tells the master: active, restart, shutdown, maintenance or disarm.

    ``forks``: whether orders are carried out beside it, as on a real node, or one after the other.
    """

    def __init__(self, host: Host, *, forks: bool = True) -> None:
        super().__init__(host, f"ha_agent_{host.name}_lock")
        self.mode = "active"
        self.reported = False
        """Whether its status file has been written since the start; before, it does nothing else."""
        self._forks = forks
        self._ends = False
        self._errors = 0
        self._idle_rounds = 0
        self._services: dict[str, Service] = {}
        self._node_state = NodeState.UNKNOWN
        self._workers: dict[str, Worker] = {}
        self._results: dict[str, Result] = {}
        self._restarts: dict[str, int] = {}

    def work(self) -> Program[bool]:
        if not self.reported:
            self.reported = yield from self._report()
            if not self.reported:
                yield Sleep(IDLE_ROUND_S)
                return not self._ends
        yield from self._read_orders()
        return (yield from super().work())

    # ---------------------------------------------------------------------------------------------- ending the daemon

    def shut_down(self, job: str = "") -> Program[None]:
        """Ask for the end, and tell the master what shall become of the guests."""
        if self._ends:
            return
        policy = (yield from self.files.setting("ha", "shutdown_policy")) or "conditional"
        if job:
            self.host.log("info", f"got shutdown request with shutdown policy '{policy}'")
        if policy not in POLICIES and policy != "conditional":
            self.host.log("err", f"unknown shutdown policy '{policy}', fall back to conditional")
        if job and policy != "migrate":  # whatever becomes of the guests: they must not die with the node
            for sid, service in self._services.items():
                if service.node == self.host.name:
                    self._queue(Order(sid, ServiceState.REQUEST_STOP), "")
        self._choose_mode(job, policy)
        self._ends = True
        if not (yield from self._report()):
            self.host.log("err", "unable to update lrm status file - not quorate?")

    def _choose_mode(self, job: str, policy: str) -> None:
        """What becomes of the guests."""
        log = self.host.log
        if self.mode == "maintenance":
            if job:
                ignored = "maintenance policy, already in maintenance mode"
                if policy != "migrate":
                    ignored = f"{policy} policy as manual maintenance mode is enabled"
                log("info", f"{job} LRM, ignore {ignored}")
            else:  # the original mistyped the level: only its tests show the line
                log("", "Restarting LRM in maintenance mode may be delayed until all services are moved")
        elif not job:
            log("info", "restart LRM, freeze all services")
            self.mode = "restart"
        else:
            conditional = "freeze" if job == "reboot" else "failover"
            self.mode, words = POLICIES[policy if policy in POLICIES else conditional]
            log("info", f"{'shutdown' if self.mode == 'shutdown' else job} LRM, {words}")

    # -------------------------------------------------------------------------------------------- what the master says

    def _report(self) -> Program[bool]:
        """Write the node's status file, which the master reads."""
        if not (yield from self.files.quorate()):
            return False
        status = LrmStatus(self.state, self.mode, self._results, self.host.now_s)
        try:
            yield Write(f"nodes/{self.host.name}/lrm_status", msgspec.json.encode(status))
        except CallError as error:
            self.host.log("err", f"unable to write lrm status file - {error}")
            return False
        return True

    def _read_orders(self) -> Program[bool]:
        try:
            status = yield from self.files.manager_status()
        except CallError as error:
            self.host.log("err", f"updating service status from manager failed: {error}")
            return False
        self._services = status.service_status
        self._node_state = status.node_status.get(self.host.name, NodeState.UNKNOWN)
        if not self._ends:
            request = status.node_request.get(self.host.name)
            if request is not None and request.maintenance:
                self.mode = "maintenance"
            elif status.disarm is not None:
                self.mode = "disarm"
            elif self.mode in ("maintenance", "disarm"):
                self.mode = "active"
        return True

    @property
    def _must_be_fenced(self) -> bool:
        return self._node_state is NodeState.FENCE or any(
            service.state is ServiceState.FENCE and service.node == self.host.name
            for service in self._services.values()
        )

    @property
    def _active_services(self) -> int:
        """Services for which this node must hold its lock: here, or on their way here."""
        return sum(
            self.host.name in (service.node, service.target) and SERVICE_STATES[service.state].active
            for service in self._services.values()
        )

    # ----------------------------------------------------------------------------------------------------- the workers

    def _manage_guests(self) -> Program[int]:
        """Queue an order for every service of this node, and work on them; how many are left."""
        self._restarts = {sid: tries for sid, tries in self._restarts.items() if sid in self._services}
        for sid, service in self._services.items():
            if service.node == self.host.name and service.uid and SERVICE_STATES[service.state].ordered:
                self._queue(Order(sid, service.state, service.target, service.timeout), service.uid)
        return (yield from self._run_workers())

    def _queue(self, order: Order, uid: str) -> None:
        """An order with a result is not carried out again, unless it is to stop: that holds without a master, too."""
        if uid in self._results and order.state != ServiceState.STOPPED:
            return
        worker = self._workers.get(order.sid)
        if worker is None or not worker.pid:
            self._workers[order.sid] = Worker(order, uid)

    def _run_workers(self) -> Program[int]:
        """Work on the queue for some seconds, the longest waiting first; how many orders are left."""
        began_s = self.host.now_s
        most = int((yield from self.files.setting("max_workers")) or 0) or WORKERS
        resources = yield from self.files.resources()
        while self.host.now_s - began_s <= WORK_FOR_S:
            busy = yield from self._reap()
            waiting = [worker for worker in self._workers.values() if not worker.pid]
            for worker in sorted(waiting, key=lambda worker: (-worker.tries, worker.order.sid)):
                worker.tries += 1
                if busy < most:
                    busy += yield from self._start(worker, resources.get(worker.order.sid))
            if not busy:
                break
            yield Sleep(1)
        return len(self._workers)

    def _start(self, worker: Worker, resource: Resource | None) -> Program[int]:
        """Carry an order out; 1 if it goes on beside us."""
        run = partial(execute, order=worker.order, resource=resource)
        if self._forks:
            worker.pid = yield Fork(run)
            return 1
        yield from self._finished(worker, (yield from run(self.host)))
        return 0

    def _reap(self) -> Program[int]:
        """Take in what has ended; how many workers are still busy."""
        busy = 0
        for worker in [worker for worker in self._workers.values() if worker.pid]:
            code = yield Reap(worker.pid)
            if code is None:
                busy += 1
            else:
                yield from self._finished(worker, code)
        return busy

    def _finished(self, worker: Worker, code: int) -> Program[None]:
        """Note a result for the master, unless the order is simply tried again."""
        order = worker.order
        del self._workers[order.sid]
        if not worker.uid:
            self._errors += code != Exit.SUCCESS
            return
        if order.state == ServiceState.STARTED:
            code = yield from self._restart_policy(order.sid, code)
        if code != Exit.TRY_AGAIN:
            self._results[worker.uid] = Result(order.sid, order.state, code)
            valid = {service.uid for service in self._services.values()}
            self._results = {uid: result for uid, result in self._results.items() if uid in valid}

    def _restart_policy(self, sid: str, code: int) -> Program[int]:
        """A start that failed is tried ``max_restart`` times more before the master hears of it."""
        resource = (yield from self.files.resources()).get(sid)
        tried = self._restarts.get(sid, 0)
        if code == Exit.ERROR:
            if tried < (resource.max_restart if resource is not None else 0):
                self._restarts[sid] = tried + 1
                self.host.log("warning", f"restart policy: retry number {tried + 1} for service '{sid}'")
                return Exit.TRY_AGAIN
            self.host.log("err", f"unable to start service {sid} on local node after {tried} retries")
        if code in (Exit.SUCCESS, Exit.ERROR):
            self._restarts[sid] = 0
        return code

    # ------------------------------------------------------------------------------------------------------ the states

    def _let_go(self) -> Program[None]:
        """Lock and watchdog are given up: nothing here needs them."""
        yield from self.release_lock()
        yield from self.say_goodbye()
        self.enter(WAITING)

    def _try_lock(self) -> Program[None]:
        if not self._must_be_fenced and (yield from self.files.quorate()) and (yield from self.keep_lock()):
            self.enter(ACTIVE)

    def _decide_waiting(self) -> Program[None]:
        if self.mode != "disarm" and self._active_services:
            yield from self._try_lock()

    def _decide_active(self) -> Program[None]:
        log = self.host.log
        if self._must_be_fenced:
            log("err", "node needs to be fenced - releasing agent_lock")
            self.enter(LOST)
        elif not (yield from self.keep_lock()):
            self.enter(LOST)
        elif self.mode == "maintenance":
            self.enter(MAINTENANCE)
        elif self.mode == "disarm" and not (yield from self._run_workers()):
            log("info", "HA disarm requested, releasing agent lock and watchdog")
            yield from self._let_go()
        elif any(service.node == self.host.name for service in self._services.values()):
            self._idle_rounds = 0
        elif not (yield from self._run_workers()):
            self._idle_rounds += 1
            if self._idle_rounds > IDLE_ROUNDS:
                log("info", f"node had no service configured for {IDLE_ROUNDS} rounds, going idle.")
                yield from self._let_go()
                self._idle_rounds = 0
        else:
            self._idle_rounds = 0

    def _decide_maintenance(self) -> Program[None]:
        log = self.host.log
        if self._must_be_fenced:
            log("err", "node needs to be fenced during maintenance mode - releasing agent_lock")
            self.enter(LOST)
            return
        busy = self._active_services or (yield from self._run_workers())
        if self.mode == "disarm" and not busy:
            log("info", "HA disarm requested during maintenance, releasing agent lock and watchdog")
            yield from self._let_go()
        elif busy or self.mode != "maintenance":
            if not (yield from self.keep_lock()):
                self.enter(LOST)
            elif not busy:
                self.enter(ACTIVE)

    def _idle(self) -> Program[bool]:
        if self._ends:
            return False
        yield from self._report()
        yield Sleep(IDLE_ROUND_S)
        return True

    def _work_active(self) -> Program[bool]:
        began_s = self.host.now_s
        ended = False
        try:
            if (yield from self._read_orders()):
                if self._ends:
                    ended = yield from self._wind_down()
                elif self.saw_cluster:
                    yield from self._manage_guests()
                else:
                    self.host.log("notice", "temporary inconsistent cluster state (cfs restart?), skip round")
        except CallError as error:
            self.host.log("err", f"got unexpected error - {error}")
        yield from self._report()
        if not ended:
            yield SleepUntil(began_s + ROUND_S)
        return not ended

    def _wind_down(self) -> Program[bool]:
        """Whether the daemon may end: guests are frozen, or stopped. If one did not stop, lock and watchdog stay."""
        left = yield from self._run_workers()
        if left or (self.mode == "restart" and self._active_services):
            return False
        if self.mode == "restart" or not self._errors:
            yield from self.say_goodbye()
            yield from self.release_lock()
        return True

    def _work_lost(self) -> Program[bool]:
        """The watchdog runs down, unless the lock comes back soon."""
        if self._ends:
            services = self._active_services
            if not services:
                yield from self.say_goodbye()
                return False
            text = f"got shutdown request in state 'lost_agent_lock' - detected {services} running services"
            self.host.log("err", text)
            if self.mode == "restart" and self.host.now_s - self.entered_s > GIVE_UP_AFTER_S:
                self.host.log("err", "lost agent lock and restart request for over 90 seconds - giving up!")
                return False
        yield Sleep(IDLE_ROUND_S)
        return True

    def _work_maintenance(self) -> Program[bool]:
        """Lock and watchdog are kept until the last guest has left."""
        began_s = self.host.now_s
        if not (yield from self._read_orders()):
            return False  # the original ends here, too, by mistake
        ended = False
        if not self._active_services and not (yield from self._run_workers()):
            yield from self.say_goodbye()
            yield from self.release_lock()
            ended = self._ends
        if not ended:
            yield from self._manage_guests()
        yield from self._report()
        if not ended:
            yield SleepUntil(began_s + IDLE_ROUND_S)
        return not ended

    STATES: ClassVar[Mapping[str, Row]] = {
        WAITING: Row("nothing here to protect, no watchdog", (ACTIVE,), _decide_waiting, _idle),
        ACTIVE: Row("it holds the node's lock", (LOST, MAINTENANCE, WAITING), _decide_active, _work_active),
        LOST: Row("its lock was not renewed: the watchdog runs down", (ACTIVE,), _try_lock, _work_lost),
        MAINTENANCE: Row("its guests move away", (ACTIVE, LOST, WAITING), _decide_maintenance, _work_maintenance),
    }
