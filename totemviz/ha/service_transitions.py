"""What the master does with a service, by the state it is in (``Manager.pm: next_state_*``)."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from totemviz.ha.formats import Resource, Result, Service, config_path
from totemviz.ha.placement import Prefer
from totemviz.ha.states import Exit, NodeState, ServiceState
from totemviz.ha.syscalls import Change, Program, Read, Write

if TYPE_CHECKING:
    from totemviz.ha.manager import Manager

REMOVABLE_LOCKS = frozenset(
    ("backup", "mounted", "migrate", "clone", "rollback", "snapshot", "snapshot-delete", "suspending", "suspended")
)
"""What may have held a guest's configuration when its node died; after its reset nobody does."""


class Case(NamedTuple):
    """A service as the master finds it: its state, what is configured, and how the last order ended, if it did."""

    sid: str
    service: Service
    resource: Resource
    result: Result | None


Step = Callable[["Manager", Case], Program[None] | None]


class ServiceRow(NamedTuple):
    """A state: what it means, the master's step in a round, and where it leads.

    ``active``: an LRM with such a service needs lock and watchdog. ``ordered``: it does something about it.
    ``loads_node``, ``loads_target``: where it counts when the master looks for the node with the fewest guests.
    """

    text: str
    step: Step | None
    to: tuple[ServiceState, ...]
    active: bool = True
    ordered: bool = True
    loads_node: bool = True
    loads_target: bool = False

    def loaded(self, service: Service) -> tuple[str, str]:
        """The nodes it loads now: while it moves, two."""
        return service.node if self.loads_node else "", service.target if self.loads_target else ""


def _request_start(manager: Manager, case: Case) -> None:
    manager.change(case.sid, ServiceState.STARTED, node=case.service.node)


def _fence_if_overdue(manager: Manager, case: Case) -> None:
    if manager.nodes.is_overdue(case.service.node):
        manager.change(case.sid, ServiceState.FENCE)


def _request_stop(manager: Manager, case: Case) -> None:
    if case.result is None:
        _fence_if_overdue(manager, case)
    elif case.result.exit_code == Exit.SUCCESS:
        manager.change(case.sid, ServiceState.STOPPED)
    else:
        manager.host.log("err", f"service '{case.sid}' stop failed (exit code {case.result.exit_code})")
        manager.change(case.sid, ServiceState.ERROR)


def _moving(manager: Manager, case: Case) -> None:
    """A migration or relocation ends on the new node, or, if it failed, on the old one."""
    sid, service, resource, result = case
    wanted = _as_configured(resource)
    if result is None:
        _fence_if_overdue(manager, case)
    elif result.exit_code == Exit.SUCCESS:
        manager.change(sid, wanted, node=service.target)
    elif result.exit_code == Exit.WRONG_NODE:
        manager.host.log("err", f"service '{sid}' - migration failed: service registered on wrong node!")
        manager.change(sid, ServiceState.ERROR)
        _fence_if_overdue(manager, case)
    else:
        manager.host.log("err", f"service '{sid}' - migration failed (exit code {result.exit_code})")
        manager.change(sid, wanted, node=service.node)


def _as_configured(resource: Resource) -> ServiceState:
    return ServiceState.STARTED if resource.state == "started" else ServiceState.REQUEST_STOP


def _stopped(manager: Manager, case: Case) -> None:
    sid, service, resource, _ = case
    log = manager.host.log
    if service.node != resource.node:  # its node died while it was moving
        log("info", f"fixup service '{sid}' location ({service.node} => {resource.node})")
        service.node = resource.node
    if service.cmd:
        task, target = service.cmd[0], str(service.cmd[1])
        if task == "stop":
            log("info", f"ignore service '{sid}' {task} request - service already stopped")
        elif _can_move(manager, case, target):
            manager.change(sid, ServiceState(str(task)), node=service.node, target=target)
            return
        service.cmd = []
    if resource.state == "disabled":
        return
    if manager.nodes[service.node] is not NodeState.MAINTENANCE and manager.nodes.is_overdue(service.node):
        manager.change(sid, ServiceState.FENCE)
    elif resource.state == "started":
        manager.change(sid, ServiceState.REQUEST_START, node=service.node)


def _can_move(manager: Manager, case: Case, target: str) -> bool:
    """Whether the command of a service to go to ``target`` still makes sense."""
    sid, service = case.sid, case.service
    if manager.nodes[target] is not NodeState.ONLINE:
        manager.host.log("err", f"ignore service '{sid}' {service.cmd[0]} request - node '{target}' not online")
        return False
    if service.node == target:
        already = f"service already on node '{target}'"
        manager.host.log("info", f"ignore service '{sid}' {service.cmd[0]} request - {already}")
        return False
    return True


def _started(manager: Manager, case: Case) -> Program[None] | None:
    sid, service, resource, _ = case
    if manager.nodes[service.node] is not NodeState.ONLINE:
        _fence_if_overdue(manager, case)
        if manager.nodes[service.node] is not NodeState.MAINTENANCE:
            return None
        service.maintenance_node = service.node  # it shall come back
    if resource.state != "started":
        manager.change(sid, ServiceState.REQUEST_STOP)
        return None
    if service.cmd:
        return _commanded(manager, case)
    prefer = _judge_start(manager, case)
    if prefer is not None:
        _place(manager, case, prefer)
    return None


def _commanded(manager: Manager, case: Case) -> Program[None]:
    """Do what an admin asked of a running guest."""
    sid, service = case.sid, case.service
    task, value = service.cmd
    if task == "stop":
        how = f"graceful stop with timeout '{value}'" if value else "immediate service hard-stop"
        manager.host.log("info", f"request {how} for service '{sid}'")
        manager.change(sid, ServiceState.REQUEST_STOP, timeout=value)
        yield from manager.files.want_stopped(sid)
    elif _can_move(manager, case, str(value)):
        manager.host.log("info", f"{task} service '{sid}' to node '{value}'")
        manager.change(sid, ServiceState(str(task)), node=service.node, target=value)
    service.cmd = []


def _judge_start(manager: Manager, case: Case) -> Prefer | None:
    """How the start went says where the guest may be next; None if it is in error now."""
    sid, service, resource, result = case
    log = manager.host.log
    if result is None:
        return Prefer.STAY
    failed = ", ".join(service.failed_nodes)
    if result.exit_code == Exit.SUCCESS:
        if failed:
            log("info", f"relocation policy successful for '{sid}' on node '{service.node}', failed nodes: {failed}")
        service.failed_nodes = []
        service.running = 1
        return Prefer.STAY
    service.failed_nodes = [*service.failed_nodes, service.node]
    failed = ", ".join(service.failed_nodes)
    if result.exit_code not in (Exit.ERROR, Exit.WRONG_NODE):
        log("err", f"service '{sid}' got unrecoverable error (exit code {result.exit_code})")
    elif len(service.failed_nodes) > resource.max_relocate:
        log("err", f"recovery policy for service {sid} failed, entering error state. Failed nodes: {failed}")
    else:
        service.running = 0
        log("warning", f"starting service {sid} on node '{service.node}' failed, relocating service.")
        return Prefer.NEXT
    manager.change(sid, ServiceState.ERROR)
    return None


def _place(manager: Manager, case: Case, prefer: Prefer) -> None:
    """Move a guest to the node where it should be, or leave it."""
    sid, service, resource, result = case
    log = manager.host.log
    node = manager.placement.select(service, resource, prefer)
    home = service.maintenance_node
    if node is not None and node != service.node:
        if home == node:
            log("info", f"moving service '{sid}' back to '{home}', node came back from maintenance.")
            service.maintenance_node = ""
        elif home and home != service.node:
            log("info", f"dropping maintenance fallback node '{home}' for '{sid}'")
            service.maintenance_node = ""
        live = sid.startswith("vm:")
        moves = f"migrate service '{sid}' to node '{node}' (running)"
        log("info", moves if live else f"relocate service '{sid}' to node '{node}'")
        how = ServiceState.MIGRATE if live else ServiceState.RELOCATE
        manager.change(sid, how, node=service.node, target=node)
        return
    if prefer is Prefer.NEXT and node is None:
        tried = f"retry start on current node. Tried nodes: {', '.join(service.failed_nodes)}"
        log("warning", f"Start Error Recovery: Tried all available nodes for service '{sid}', {tried}")
    if home and home == service.node and manager.nodes[home] is NodeState.ONLINE:
        log("info", f"service '{sid}': clearing stale maintenance node '{home}' setting (is current node)")
        service.maintenance_node = ""
    if result is not None:  # a new order: the LRM looks again whether the guest runs
        service.uid = manager.new_uid(service.state)


def _frozen(manager: Manager, case: Case) -> None:
    if manager.modes.get(case.service.node) == "active":
        manager.change(case.sid, _as_configured(case.resource))


def _error(manager: Manager, case: Case) -> None:
    if case.resource.state == "disabled":
        case.service.failed_nodes = []
        manager.change(case.sid, ServiceState.STOPPED)


def _recovery(manager: Manager, case: Case) -> Program[None]:
    """Give a guest of a fenced node to another one: its configuration moves into that node's folder."""
    sid, service, resource, _ = case
    log, old = manager.host.log, service.node
    node = manager.placement.select(service, resource, Prefer.BEST)
    if node is None:
        log("err", f"recovering service '{sid}' from fenced node '{old}' failed, no recovery node found")
        _error(manager, case)  # disabling it is the way out
        return
    if node == old:
        log("info", f"recover service '{sid}' to previous failed and fenced node '{old}' again")
    else:
        log("info", f"recover service '{sid}' from fenced node '{old}' to node '{node}'")
    yield from _unlock(manager, sid, old)
    yield Change("rename", config_path(sid, old), to=config_path(sid, node))
    yield from manager.files.refresh()
    resource.node = service.node = node
    manager.change(sid, _as_configured(resource), node=node)


def _unlock(manager: Manager, sid: str, node: str) -> Program[None]:
    """Remove a lock that the dead node left in the guest's configuration."""
    path = config_path(sid, node)
    content: bytes = (yield Read(path)) or b""
    for line in content.splitlines(keepends=True):
        option, _, lock = line.decode(errors="replace").strip().partition(": ")
        if option == "lock" and lock in REMOVABLE_LOCKS:
            yield Write(path, content.replace(line, b"", 1))
            manager.host.log(
                "warning", f"removed leftover lock '{lock}' from recovered service '{sid}' to allow its start."
            )
            return


_S = ServiceState
_AFTER_A_MOVE = (_S.STARTED, _S.REQUEST_STOP, _S.FENCE, _S.ERROR)
_WHEN_STARTED = (_S.REQUEST_STOP, _S.MIGRATE, _S.RELOCATE, _S.ERROR)
_WHEN_STOPPED = (_S.REQUEST_START, _S.MIGRATE, _S.RELOCATE, _S.FREEZE, _S.FENCE)
_WHEN_RECOVERED = (_S.STARTED, _S.REQUEST_STOP, _S.STOPPED)

SERVICE_STATES: Mapping[ServiceState, ServiceRow] = {
    _S.REQUEST_START: ServiceRow(
        "it shall start, the master looks where",
        _request_start,
        (_S.STARTED, _S.FREEZE),
        active=False,
        ordered=False,
        loads_node=False,
    ),
    _S.STARTED: ServiceRow("its LRM starts it whenever it is off", _started, (*_WHEN_STARTED, _S.FREEZE, _S.FENCE)),
    _S.REQUEST_STOP: ServiceRow("its LRM shall stop it", _request_stop, (_S.STOPPED, _S.FREEZE, _S.FENCE, _S.ERROR)),
    _S.STOPPED: ServiceRow(
        "its LRM stops it whenever it runs", _stopped, _WHEN_STOPPED, active=False, loads_node=False
    ),
    _S.MIGRATE: ServiceRow("it moves while it runs", _moving, _AFTER_A_MOVE, loads_target=True),
    _S.RELOCATE: ServiceRow("it is stopped, moved and started", _moving, _AFTER_A_MOVE, loads_target=True),
    _S.FREEZE: ServiceRow(
        "its LRM restarts, or HA is disarmed: nobody touches it",
        _frozen,
        (_S.STARTED, _S.REQUEST_STOP),
        active=False,
        ordered=False,
    ),
    # The way out is RECOVERY. The others are taken by a guest whose node died in maintenance mode: it is asked to move
    # in the round in which it is to be fenced.
    _S.FENCE: ServiceRow("its node is to be fenced", None, (_S.RECOVERY, *_WHEN_STARTED)),
    _S.RECOVERY: ServiceRow("its node was fenced, another is sought", _recovery, _WHEN_RECOVERED, ordered=False),
    _S.ERROR: ServiceRow("HA gave up; an admin must disable it", _error, (_S.STOPPED, _S.FENCE), active=False),
}
