"""The HA master's state machine for services (`Manager.pm: next_state_*`).

A service is an HA-managed guest. In each round, the master calls the handler that `SERVICE_STATES` lists for the
service's state. The LRM (local resource manager) on the guest's node then acts on that state, and reports a result.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from totemviz.protocols.ha.file_formats import (
    CommandResult,
    HaResource,
    MigrationOptions,
    ServiceStatus,
    get_guest_config_path,
)
from totemviz.protocols.ha.manager_api import ManagerApi
from totemviz.protocols.ha.placement import NodePreference
from totemviz.protocols.ha.request_checks import check_move_target
from totemviz.protocols.ha.states import AgentExitCode, HaNodeState, ServiceState
from totemviz.protocols.ha.syscalls import FileOperationCall, HaCoroutine, ReadFileCall, WriteFileCall

REMOVABLE_LOCKS = frozenset(
    ("backup", "mounted", "migrate", "clone", "rollback", "snapshot", "snapshot-delete", "suspending", "suspended")
)
"""The guest configuration locks that can be removed safely after the guest's node was fenced."""

STATES_DEFERRING_DISARM = (ServiceState.FENCE, ServiceState.RECOVERY, ServiceState.MIGRATE, ServiceState.RELOCATE)
"""The states that every service must leave before HA can be disarmed (`Tools.pm: get_disarm_deferring_services`)."""


class ServiceContext(NamedTuple):
    """The facts about one HA-managed guest that the master passes to the handler for the guest's current state.

    Attributes:
        sid: The service ID, such as `vm:100`.
        service: The master's record of the service.
        resource: The configuration of the service.
        result: The result of the current command, or None if the LRM hasn't reported one.
    """

    sid: str
    service: ServiceStatus
    resource: HaResource
    result: CommandResult | None


ServiceStateHandler = Callable[[ManagerApi, ServiceContext], HaCoroutine[None] | None]


class ServiceStateSpec(NamedTuple):
    """The definition of one state of an HA-managed guest, as an entry of `SERVICE_STATES`.

    Attributes:
        text: A short description for users.
        handler: The function that the master calls in each round, with itself and a `ServiceContext`, or None.
        to: The states that can follow this one.
        active: Whether the service's LRM must hold its lock and feed the watchdog.
        has_lrm_command: Whether the LRM runs a command for a service in this state.
        loads_node: Whether the service counts toward the load of its current node.
        loads_target: Whether the service counts toward the load of its migration target.
    """

    text: str
    handler: ServiceStateHandler | None
    to: tuple[ServiceState, ...]
    active: bool = True
    has_lrm_command: bool = True
    loads_node: bool = True
    loads_target: bool = False

    def get_used_nodes(self, service: ServiceStatus) -> tuple[str, str]:
        """Return the names of the nodes toward whose load a service in this state counts, as (current, target).

        A name is "" if the service doesn't count toward that node.
        """
        current = service.node if self.loads_node else ""
        target = service.target if self.loads_target else ""
        return current, target


def _next_state_request_start(manager: ManagerApi, context: ServiceContext) -> None:
    manager.change_service_state(context.sid, ServiceState.STARTED, node=context.service.node)


def _fence_if_overdue(manager: ManagerApi, context: ServiceContext) -> None:
    if manager.nodes.is_offline_delayed(context.service.node):
        manager.change_service_state(context.sid, ServiceState.FENCE)


def _next_state_request_stop(manager: ManagerApi, context: ServiceContext) -> None:
    if context.result is None:
        _fence_if_overdue(manager, context)
    elif context.result.exit_code == AgentExitCode.SUCCESS:
        manager.change_service_state(context.sid, ServiceState.STOPPED)
    else:
        manager.host.log("err", f"service '{context.sid}' stop failed (exit code {context.result.exit_code})")
        manager.change_service_state(context.sid, ServiceState.ERROR)


def _next_state_migrate_relocate(manager: ManagerApi, context: ServiceContext) -> None:
    """Finish a migration or relocation on the target node or, if it failed, on the source node."""
    sid, service, resource, result = context
    requested_state = _requested_state(resource)
    if result is None:
        _fence_if_overdue(manager, context)
    elif result.exit_code == AgentExitCode.SUCCESS:
        manager.change_service_state(sid, requested_state, node=service.target)
    elif result.exit_code == AgentExitCode.WRONG_NODE:
        manager.host.log("err", f"service '{sid}' - migration failed: service registered on wrong node!")
        manager.change_service_state(sid, ServiceState.ERROR)
        _fence_if_overdue(manager, context)
    else:
        manager.host.log("err", f"service '{sid}' - migration failed (exit code {result.exit_code})")
        manager.change_service_state(sid, requested_state, node=service.node)


def _requested_state(resource: HaResource) -> ServiceState:
    return ServiceState.STARTED if resource.state == "started" else ServiceState.REQUEST_STOP


def _next_state_stopped(manager: ManagerApi, context: ServiceContext) -> None:
    sid, service, resource, _ = context
    log = manager.host.log
    if service.node != resource.node:  # The node failed during a migration.
        log("info", f"fixup service '{sid}' location ({service.node} => {resource.node})")
        service.node = resource.node
    if service.cmd:
        task, *_ = service.cmd
        if task == "stop":
            log("info", f"ignore service '{sid}' {task} request - service already stopped")
        elif _begin_requested_move(manager, context):
            return
        service.cmd = []
    if resource.state == "disabled":
        return
    if manager.nodes[service.node] is not HaNodeState.MAINTENANCE and manager.nodes.is_offline_delayed(service.node):
        manager.change_service_state(sid, ServiceState.FENCE)
    elif resource.state == "started":
        manager.change_service_state(sid, ServiceState.REQUEST_START, node=service.node)


def _begin_requested_move(manager: ManagerApi, context: ServiceContext) -> bool:
    """Execute a service's pending migrate or relocate command, and return whether the move has begun.

    Source: `Manager.pm: handle_resource_motion_command`.
    """
    sid = context.sid
    service = context.service
    task, target, *extra = service.cmd
    if refusal := check_move_target(manager.status, service, str(target)):
        manager.host.log(refusal.level, f"ignore service '{sid}' {task} request - {refusal.text}")
        manager.host.report_ignored_command(f"{task} {sid} {target}", refusal.reason)
        return False
    manager.host.log("info", f"{task} service '{sid}' to node '{target}'")
    fields: dict[str, str | MigrationOptions] = {"node": service.node, "target": str(target)}
    match extra:
        case [dict(options)] if options:
            fields["migrate_options"] = options
    manager.change_service_state(sid, ServiceState(str(task)), **fields)
    return True


def _next_state_started(manager: ManagerApi, context: ServiceContext) -> HaCoroutine[None] | None:
    sid, service, resource, _ = context
    if manager.nodes[service.node] is not HaNodeState.ONLINE:
        _fence_if_overdue(manager, context)
        if manager.nodes[service.node] is not HaNodeState.MAINTENANCE:
            return None
        # Remember the node, so that the service moves back after the maintenance.
        service.maintenance_node = service.node
    if resource.state != "started":
        manager.change_service_state(sid, ServiceState.REQUEST_STOP)
        return None
    if service.cmd:
        return _execute_pending_command(manager, context)
    preference = _evaluate_start_result(manager, context)
    if preference is not None:
        _place_service(manager, context, preference)
    return None


def _execute_pending_command(manager: ManagerApi, context: ServiceContext) -> HaCoroutine[None]:
    """Execute the stop, migrate, or relocate command that is pending for a started service."""
    sid = context.sid
    service = context.service
    task, argument, *_ = service.cmd
    if task == "stop":
        timeout_s = int(str(argument))
        stop_kind = f"graceful stop with timeout '{timeout_s}'" if timeout_s else "immediate service hard-stop"
        manager.host.log("info", f"request {stop_kind} for service '{sid}'")
        manager.change_service_state(sid, ServiceState.REQUEST_STOP, timeout=timeout_s)
        yield from manager.fs.request_stopped_state(sid)
    else:
        _begin_requested_move(manager, context)
    service.cmd = []


def _evaluate_start_result(manager: ManagerApi, context: ServiceContext) -> NodePreference | None:
    """Return the node preference that follows from the result of a start.

    If the service can't be relocated any more, move it to the error state and return None.
    """
    sid, service, resource, result = context
    log = manager.host.log
    if result is None:
        return NodePreference.STAY
    failed = ", ".join(service.failed_nodes)
    if result.exit_code == AgentExitCode.SUCCESS:
        if failed:
            log("info", f"relocation policy successful for '{sid}' on node '{service.node}', failed nodes: {failed}")
        service.failed_nodes = []
        service.running = 1
        return NodePreference.STAY
    service.failed_nodes = [*service.failed_nodes, service.node]
    failed = ", ".join(service.failed_nodes)
    if result.exit_code not in (AgentExitCode.ERROR, AgentExitCode.WRONG_NODE):
        log("err", f"service '{sid}' got unrecoverable error (exit code {result.exit_code})")
    elif len(service.failed_nodes) > resource.max_relocate:
        log("err", f"recovery policy for service {sid} failed, entering error state. Failed nodes: {failed}")
    else:
        service.running = 0
        log("warning", f"starting service {sid} on node '{service.node}' failed, relocating service.")
        return NodePreference.NEXT
    manager.change_service_state(sid, ServiceState.ERROR)
    return None


def _place_service(manager: ManagerApi, context: ServiceContext, preference: NodePreference) -> None:
    """Select a node for a started service, and begin to move the service if it is on another node."""
    sid, service, resource, result = context
    log = manager.host.log
    node = manager.placement.select_node(service, resource, preference)
    maintenance_node = service.maintenance_node
    if node is not None and node != service.node:
        if maintenance_node == node:
            log("info", f"moving service '{sid}' back to '{maintenance_node}', node came back from maintenance.")
            service.maintenance_node = ""
        elif maintenance_node and maintenance_node != service.node:
            log("info", f"dropping maintenance fallback node '{maintenance_node}' for '{sid}'")
            service.maintenance_node = ""
        live = sid.startswith("vm:")
        migrate_message = f"migrate service '{sid}' to node '{node}' (running)"
        log("info", migrate_message if live else f"relocate service '{sid}' to node '{node}'")
        new_state = ServiceState.MIGRATE if live else ServiceState.RELOCATE
        manager.change_service_state(sid, new_state, node=service.node, target=node)
        return
    if preference is NodePreference.NEXT and node is None:
        tried = f"retry start on current node. Tried nodes: {', '.join(service.failed_nodes)}"
        log("warning", f"Start Error Recovery: Tried all available nodes for service '{sid}', {tried}")
    is_on_maintenance_node = maintenance_node and maintenance_node == service.node
    if is_on_maintenance_node and manager.nodes[maintenance_node] is HaNodeState.ONLINE:
        log("info", f"service '{sid}': clearing stale maintenance node '{maintenance_node}' setting (is current node)")
        service.maintenance_node = ""
    if result is not None:  # A new UID makes the LRM check again whether the guest is running.
        service.uid = manager.make_uid(service.state)


def _next_state_freeze(manager: ManagerApi, context: ServiceContext) -> None:
    if manager.lrm_modes.get(context.service.node) == "active":
        manager.change_service_state(context.sid, _requested_state(context.resource))


def _next_state_error(manager: ManagerApi, context: ServiceContext) -> None:
    if context.resource.state == "disabled":
        context.service.failed_nodes = []
        manager.change_service_state(context.sid, ServiceState.STOPPED)


def _next_state_recovery(
    manager: ManagerApi,
    context: ServiceContext,
) -> HaCoroutine[None]:
    """Recover a guest from a fenced node by moving its configuration file.

    Source: `Manager.pm: next_state_recovery`.
    """
    sid, service, resource, _ = context
    log = manager.host.log
    fenced = service.node
    origin = f"fenced node '{fenced}'"
    node = manager.placement.select_node(service, resource, NodePreference.BEST)
    if node is None:
        problem = "no recovery node found"
        log("err", f"recovering service '{sid}' from {origin} failed, {problem}")
        # An administrator can end the recovery by disabling the service.
        _next_state_error(manager, context)
        return
    if node == fenced:
        log(
            "info",
            f"recover service '{sid}' to previous failed and {origin} again",
        )
    else:
        log("info", f"recover service '{sid}' from {origin} to node '{node}'")
    yield from _remove_config_lock(manager, sid, fenced)
    # A guest belongs to the node whose directory has its configuration file.
    old_path = get_guest_config_path(sid, fenced)
    yield FileOperationCall("rename", old_path, to=get_guest_config_path(sid, node))
    yield from manager.fs.refresh()
    resource.node = service.node = node
    manager.change_service_state(sid, _requested_state(resource), node=node)


def _remove_config_lock(manager: ManagerApi, sid: str, node: str) -> HaCoroutine[None]:
    """Remove a lock that the fenced node left in the guest's configuration."""
    path = get_guest_config_path(sid, node)
    content: bytes = (yield ReadFileCall(path)) or b""
    for line in content.splitlines(keepends=True):
        option, _, lock = line.decode(errors="replace").strip().partition(": ")
        if option == "lock" and lock in REMOVABLE_LOCKS:
            yield WriteFileCall(path, content.replace(line, b"", 1))
            manager.host.log(
                "warning", f"removed leftover lock '{lock}' from recovered service '{sid}' to allow its start."
            )
            return


_S = ServiceState
_AFTER_MOVE = (_S.STARTED, _S.REQUEST_STOP, _S.FENCE, _S.ERROR)
_AFTER_STARTED = (_S.REQUEST_STOP, _S.MIGRATE, _S.RELOCATE, _S.ERROR)
_AFTER_STOPPED = (_S.REQUEST_START, _S.MIGRATE, _S.RELOCATE, _S.FREEZE, _S.FENCE)
_AFTER_RECOVERY = (_S.STARTED, _S.REQUEST_STOP, _S.STOPPED)

SERVICE_STATES: Mapping[ServiceState, ServiceStateSpec] = {
    _S.REQUEST_START: ServiceStateSpec(
        "the master selects a node on which to start the guest",
        _next_state_request_start,
        (_S.STARTED, _S.FREEZE),
        active=False,
        has_lrm_command=False,
        loads_node=False,
    ),
    _S.STARTED: ServiceStateSpec(
        "the LRM keeps the guest running", _next_state_started, (*_AFTER_STARTED, _S.FREEZE, _S.FENCE)
    ),
    _S.REQUEST_STOP: ServiceStateSpec(
        "the LRM has been asked to stop the guest",
        _next_state_request_stop,
        (_S.STOPPED, _S.FREEZE, _S.FENCE, _S.ERROR),
    ),
    _S.STOPPED: ServiceStateSpec(
        "the LRM keeps the guest stopped", _next_state_stopped, _AFTER_STOPPED, active=False, loads_node=False
    ),
    _S.MIGRATE: ServiceStateSpec(
        "the guest is being live-migrated", _next_state_migrate_relocate, _AFTER_MOVE, loads_target=True
    ),
    _S.RELOCATE: ServiceStateSpec(
        "the guest is stopped, moved, and started again", _next_state_migrate_relocate, _AFTER_MOVE, loads_target=True
    ),
    _S.FREEZE: ServiceStateSpec(
        "HA leaves the guest alone, because its LRM is restarting or HA is disarmed",
        _next_state_freeze,
        (_S.STARTED, _S.REQUEST_STOP),
        active=False,
        has_lrm_command=False,
    ),
    # FENCE normally leads to RECOVERY. The other states occur if a node fails in maintenance mode, because its guests
    # are asked to move in the same round in which they enter FENCE.
    _S.FENCE: ServiceStateSpec("the guest's node is being fenced", None, (_S.RECOVERY, *_AFTER_STARTED)),
    _S.RECOVERY: ServiceStateSpec(
        "the guest's node was fenced, and the master looks for a new node",
        _next_state_recovery,
        _AFTER_RECOVERY,
        has_lrm_command=False,
    ),
    _S.ERROR: ServiceStateSpec(
        "HA has given up, and an administrator must disable the resource",
        _next_state_error,
        (_S.STOPPED, _S.FENCE),
        active=False,
    ),
}
