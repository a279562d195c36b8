"""pve-ha-crm, the cluster resource manager: one of all is the master and decides; the others stand by (``CRM.pm``).

There is no vote: whoever gets ``ha_manager_lock`` first is the master, and a slave tries all the time.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import ClassVar, TypeVar

from totemviz.ha import formats
from totemviz.ha.daemon import IDLE_ROUND_S, ROUND_S, Daemon, Row
from totemviz.ha.manager import Manager
from totemviz.ha.states import NodeState, ServiceState
from totemviz.ha.syscalls import CallError, Host, Program, Read, Sleep, SleepUntil

WAITING, SLAVE, MASTER, LOST = "wait_for_quorum", "slave", "master", "lost_manager_lock"
IDLE_ROUNDS = 90
"""After so many rounds without a service the master gives up its office: about 15 minutes."""

_T = TypeVar("_T")


class ClusterManager(Daemon):
    """The daemon; ``manager`` is there while it is the master."""

    def __init__(self, host: Host) -> None:
        super().__init__(host, "ha_manager_lock")
        self.manager: Manager | None = None
        self._ends = False
        self._disarmed = False
        self._idle_rounds = 0

    def shut_down(self, job: str = "") -> Program[None]:
        if not self._ends:
            self.host.log("info", "server received shutdown request")
        self._ends = True
        yield from ()

    def enter(self, state: str) -> None:
        super().enter(state)
        self.manager = None

    def feed(self) -> Program[None]:
        """As long as HA is disarmed, a new master needs no watchdog."""
        if not self._watched:
            if self._disarmed:
                return
            disarm = None
            with suppress(CallError):
                disarm = (yield from self.files.manager_status()).disarm
            if disarm is not None and disarm.state == "disarmed":
                self.host.log("info", "taking over as disarmed master, skipping watchdog")
                self._disarmed = True
                return
        yield from super().feed()

    def _guarded(self, what: str, reading: Program[_T]) -> Program[_T | None]:
        try:
            return (yield from reading)
        except CallError as error:
            self.host.log("err", f"could not read {what}: {error}")
            return None

    def _healthy_status(self) -> Program[formats.ManagerStatus | None]:
        """The manager's status, if a master may work: with quorum, a pmxcfs that answers, and no fencing here."""
        status = yield from self._guarded("manager status", self.files.manager_status())
        if status is None or not self.saw_cluster or not (yield from self.files.quorate()):
            return None
        fences = [one for one in status.service_status.values() if one.state is ServiceState.FENCE]
        return None if any(one.node == self.host.name for one in fences) else status

    def _is_needed(self) -> Program[bool]:
        """Whether this node may be master, and a master has something to do."""
        status = yield from self._healthy_status()
        if status is None:
            return False
        resources = yield from self._guarded("service config", self.files.resources())
        if resources is None or resources:
            return bool(resources)
        master = status.master_node
        if master and master != self.host.name and status.node_status.get(master) is NodeState.ONLINE:
            return False
        leaves_maintenance = any(
            state is NodeState.MAINTENANCE and not status.node_request.get(node, formats.NodeRequest()).maintenance
            for node, state in status.node_status.items()
        )
        waiting = leaves_maintenance or (yield Read(formats.COMMANDS))
        return bool(waiting or status.service_status or status.disarm)

    def _may_idle(self) -> Program[bool]:
        status = yield from self._healthy_status()
        if status is None or status.disarm is not None:
            return False
        resources = yield from self._guarded("service config", self.files.resources())
        return resources == {} and not status.service_status

    def _run_for_office(self) -> Program[bool]:
        if not (yield from self.keep_lock()):
            return False
        self.enter(MASTER)
        self.manager = Manager(self.host, self.files, (yield from self.files.manager_status()))
        return True

    def _decide_waiting(self) -> Program[None]:
        if (yield from self._is_needed()) and not (yield from self._run_for_office()):
            self.enter(SLAVE)

    def _decide_slave(self) -> Program[None]:
        if (yield from self._is_needed()):
            yield from self._run_for_office()
        else:
            self.enter(WAITING)

    def _decide_master(self) -> Program[None]:
        if not (yield from self.keep_lock()):
            self.enter(LOST)
        elif not (yield from self._may_idle()):
            self._idle_rounds = 0
        else:
            self._idle_rounds += 1
            if self._idle_rounds > IDLE_ROUNDS:
                self._idle_rounds = 0
                text = f"cluster had no service configured for {IDLE_ROUNDS} rounds, going idle."
                self.host.log("info", text)
                yield from self.release_lock()
                yield from self.say_goodbye()
                self.enter(WAITING)

    def _wait(self) -> Program[bool]:
        if not self._ends:
            yield Sleep(IDLE_ROUND_S)
        return not self._ends

    def _stand_by(self) -> Program[bool]:
        """A slave does not even sleep: it asks for the master's lock again at once."""
        yield from ()
        return not self._ends

    def _give_up(self) -> Program[bool]:
        """Who is not the master touches nothing, so that its node need not be reset."""
        yield from self.say_goodbye()
        if not self._ends:
            self.enter(WAITING)
        return not self._ends

    def _manage(self) -> Program[bool]:
        began_s = self.host.now_s
        if self._ends:
            yield from self.say_goodbye()
            self.host.log("info", "voluntary release CRM lock")
            if not (yield from self.release_lock()):
                self.host.log("notice", "CRM lock release failed, let the lock timeout")
            return False
        if self.saw_cluster:
            try:
                yield from self._manage_once()
            except CallError as error:
                self.host.log("err", f"got unexpected error - {error}")
        else:
            self.host.log("notice", "temporary inconsistent cluster state (cfs restart?), skip round")
        yield SleepUntil(began_s + ROUND_S)
        return True

    def _manage_once(self) -> Program[None]:
        assert self.manager is not None
        yield from self.manager.round()
        if self.manager.disarmed and not self._disarmed:
            self.host.log("info", "HA stack fully disarmed, releasing CRM watchdog")
            yield from self.say_goodbye()
        elif self._disarmed and not self.manager.disarmed:
            self.host.log("info", "re-arming HA stack")
        self._disarmed = self.manager.disarmed

    STATES: ClassVar[Mapping[str, Row]] = {
        WAITING: Row("no quorum, or nothing for a master to do", (SLAVE, MASTER), _decide_waiting, _wait),
        SLAVE: Row("another node is master", (MASTER, WAITING), _decide_slave, _stand_by),
        MASTER: Row("it holds the manager's lock and decides", (LOST, WAITING), _decide_master, _manage),
        LOST: Row("its lock was not renewed; left at once", (WAITING,), None, _give_up),
    }
