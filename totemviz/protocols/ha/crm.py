"""The cluster resource manager, pve-ha-crm (`CRM.pm`).

One CRM in the cluster is the master and makes the decisions, and the others stand by. There is no election. The first
CRM to acquire `ha_manager_lock` becomes the master, and the others keep trying.

A round is one iteration of the main loop, and a service is an HA-managed guest. Each state in `STATES` has a `_work_`
method, which returns whether the daemon keeps running. Most also have a `_decide_` method, which can change the state.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import ClassVar

from totemviz.protocols.ha import file_formats
from totemviz.protocols.ha.daemon_base import IDLE_ROUND_S, ROUND_S, DaemonStateSpec, HaDaemon
from totemviz.protocols.ha.manager import HaManager
from totemviz.protocols.ha.states import HaNodeState, ServiceState
from totemviz.protocols.ha.syscalls import (
    DaemonProcessApi,
    HaCoroutine,
    ReadFileCall,
    SleepCall,
    SleepUntilCall,
    SyscallError,
)

MANAGER_LOCK = "ha_manager_lock"

WAITING = "wait_for_quorum"
SLAVE = "slave"
MASTER = "master"
LOST = "lost_manager_lock"
MAX_IDLE_ROUNDS = 90
"""Number of rounds without any service after which the master goes idle (about 15 minutes)."""


class ClusterResourceManager(HaDaemon):
    """The pve-ha-crm daemon, which competes for the manager lock and acts as the HA master while it holds the lock.

    Create it with the `DaemonProcessApi` that it runs in, and drive the generator that `run` returns.

    Attributes:
        manager: The master's state and logic, or None while this daemon isn't the master.
    """

    def __init__(self, host: DaemonProcessApi) -> None:
        super().__init__(host, MANAGER_LOCK)
        self.manager: HaManager | None = None
        self._shutdown_requested = False
        self._disarmed = False
        self._idle_rounds = 0

    def request_shutdown(self, job: str = "") -> HaCoroutine[None]:
        if not self._shutdown_requested:
            self.host.log("info", "server received shutdown request")
        self._shutdown_requested = True
        yield from ()  # This makes the method a generator, although it never blocks.

    def enter_state(self, state: str) -> None:
        super().enter_state(state)
        self.manager = None

    def feed_watchdog(self) -> HaCoroutine[None]:
        """Send a keepalive to watchdog-mux, or connect to it if the watchdog isn't open yet.

        While HA is fully disarmed, a watchdog that isn't open stays closed.

        Raises:
            SyscallError: The connection can't be opened.
        """
        if not self._watchdog_open:
            if self._disarmed:
                return
            disarm = None
            with suppress(SyscallError):
                disarm = (yield from self.fs.read_manager_status()).disarm
            if disarm is not None and disarm.state == "disarmed":
                self.host.log("info", "taking over as disarmed master, skipping watchdog")
                self._disarmed = True
                return
        yield from super().feed_watchdog()

    def _read_or_log[T](self, description: str, reader: HaCoroutine[T]) -> HaCoroutine[T | None]:
        try:
            return (yield from reader)
        except SyscallError as error:
            self.host.log("err", f"could not read {description}: {error}")
            return None

    def _read_status_if_healthy(self) -> HaCoroutine[file_formats.ManagerStatus | None]:
        """Return the manager status, or None if this node can't act as the master.

        The node must be quorate, its pmxcfs must respond, and none of its services can be in the fence state.
        """
        status = yield from self._read_or_log("manager status", self.fs.read_manager_status())
        if status is None or not self.pmxcfs_responded or not (yield from self.fs.is_quorate()):
            return None
        fenced_services = [service for service in status.service_status.values() if service.state is ServiceState.FENCE]
        return None if any(service.node == self.host.name for service in fenced_services) else status

    def _can_become_master(self) -> HaCoroutine[bool]:
        """Return whether this node can act as the master and there is work for a master."""
        status = yield from self._read_status_if_healthy()
        if status is None:
            return False
        resources = yield from self._read_or_log("service config", self.fs.read_resources())
        if resources is None:
            return False
        if resources:
            return True
        master = status.master_node
        has_other_master = master and master != self.host.name
        if has_other_master and status.node_status.get(master) is HaNodeState.ONLINE:
            return False
        for node, state in status.node_status.items():
            if state is HaNodeState.MAINTENANCE and not status.is_maintenance_requested(node):
                return True  # Only a master can end the node's maintenance mode.
        commands = yield ReadFileCall(file_formats.CRM_COMMANDS_PATH)
        return bool(commands or status.service_status or status.disarm)

    def _can_go_idle(self) -> HaCoroutine[bool]:
        status = yield from self._read_status_if_healthy()
        if status is None or status.disarm is not None:
            return False
        resources = yield from self._read_or_log("service config", self.fs.read_resources())
        return resources == {} and not status.service_status

    def _try_become_master(self) -> HaCoroutine[bool]:
        if not (yield from self.acquire_lock()):
            return False
        self.enter_state(MASTER)
        status = yield from self.fs.read_manager_status()
        self.manager = HaManager(self.host, self.fs, status)
        return True

    def _decide_waiting(self) -> HaCoroutine[None]:
        if (yield from self._can_become_master()):
            is_master = yield from self._try_become_master()
            if not is_master:
                self.enter_state(SLAVE)

    def _decide_slave(self) -> HaCoroutine[None]:
        if (yield from self._can_become_master()):
            yield from self._try_become_master()
        else:
            self.enter_state(WAITING)

    def _decide_master(self) -> HaCoroutine[None]:
        if not (yield from self.acquire_lock()):
            self.enter_state(LOST)
        elif not (yield from self._can_go_idle()):
            self._idle_rounds = 0
        else:
            self._idle_rounds += 1
            if self._idle_rounds > MAX_IDLE_ROUNDS:
                self._idle_rounds = 0
                text = f"cluster had no service configured for {MAX_IDLE_ROUNDS} rounds, going idle."
                self.host.log("info", text)
                yield from self.release_lock()
                yield from self.close_watchdog()
                self.enter_state(WAITING)

    def _work_waiting(self) -> HaCoroutine[bool]:
        if not self._shutdown_requested:
            yield SleepCall(IDLE_ROUND_S)
        return not self._shutdown_requested

    def _work_slave(self) -> HaCoroutine[bool]:
        """Return without sleeping, so that the next round immediately tries to get the manager lock."""
        yield from ()  # This makes the method a generator, although it never blocks.
        return not self._shutdown_requested

    def _work_lost(self) -> HaCoroutine[bool]:
        """Close the watchdog. A former master makes no more changes, so its node needn't be fenced."""
        yield from self.close_watchdog()
        if not self._shutdown_requested:
            self.enter_state(WAITING)
        return not self._shutdown_requested

    def _work_master(self) -> HaCoroutine[bool]:
        start_s = self.host.now_s
        if self._shutdown_requested:
            yield from self.close_watchdog()
            self.host.log("info", "voluntary release CRM lock")
            if not (yield from self.release_lock()):
                self.host.log("notice", "CRM lock release failed, let the lock timeout")
            return False
        if self.pmxcfs_responded:
            try:
                yield from self._manage_once()
            except SyscallError as error:
                self.host.log("err", f"got unexpected error - {error}")
        else:
            self.host.log("notice", "temporary inconsistent cluster state (cfs restart?), skip round")
        yield SleepUntilCall(start_s + ROUND_S)
        return True

    def _manage_once(self) -> HaCoroutine[None]:
        assert self.manager is not None
        yield from self.manager.run_round()
        if self.manager.disarmed and not self._disarmed:
            self.host.log("info", "HA stack fully disarmed, releasing CRM watchdog")
            yield from self.close_watchdog()
        elif self._disarmed and not self.manager.disarmed:
            self.host.log("info", "re-arming HA stack")
        self._disarmed = self.manager.disarmed

    STATES: ClassVar[Mapping[str, DaemonStateSpec]] = {
        WAITING: DaemonStateSpec(
            "the node has no quorum, or there are no HA-managed guests", (SLAVE, MASTER), _decide_waiting, _work_waiting
        ),
        SLAVE: DaemonStateSpec("another node is the master", (MASTER, WAITING), _decide_slave, _work_slave),
        MASTER: DaemonStateSpec(
            "the CRM holds the manager lock and decides where guests run", (LOST, WAITING), _decide_master, _work_master
        ),
        LOST: DaemonStateSpec("the lock wasn't renewed, so the CRM steps down", (WAITING,), None, _work_lost),
    }
