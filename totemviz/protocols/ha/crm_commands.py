"""The commands that administrators queue in `ha/crm_commands` (`Manager.pm: update_crm_commands`).

The HA master executes them. A service is an HA-managed guest, which is identified by a service ID such as `vm:100`.
Disarming HA turns off fencing and recovery in the whole cluster.
"""

from typing import NamedTuple

from totemviz.protocols.ha.file_formats import (
    DisarmStatus,
    HaResource,
    JsonCrmCommand,
    MigrationOptions,
    NodeMaintenanceRequest,
    decode_json,
    format_migration_options,
)
from totemviz.protocols.ha.manager_api import ManagerApi
from totemviz.protocols.ha.request_checks import check_maintenance_request, check_move_target
from totemviz.protocols.ha.states import HaNodeState
from totemviz.protocols.ha.syscalls import SyscallError


class _Move(NamedTuple):
    """A request to move the service `sid` to the node named `node`. `task` is "migrate" or "relocate"."""

    task: str
    sid: str
    node: str
    options: MigrationOptions

    def __str__(self) -> str:
        command = f"{self.task} {self.sid} {self.node}"
        return f"{command} {format_migration_options(self.options)}" if self.options else command


def execute_crm_command(manager: ManagerApi, command: str, resources: dict[str, HaResource]) -> None:
    """Execute one line of `ha/crm_commands`, such as `migrate vm:100 pve2`, on the HA master.

    A command for a service is only stored in its status, and takes effect when the master next advances that service.
    An invalid command is logged and ignored. `resources` holds the configured HA resources by service ID.
    """
    match command.split():
        case _ if command.startswith("{"):
            _execute_json_command(manager, command, resources)
        case ["migrate" | "relocate" as task, sid, node]:
            _request_move(manager, _Move(task, sid, node, {}), resources)
        case ["stop", sid, timeout_s] if timeout_s.isdecimal():
            _request_stop(manager, command, sid, int(timeout_s))
        case ["enable-node-maintenance", node]:
            _enable_maintenance(manager, command, node)
        case ["disable-node-maintenance", node]:
            _disable_maintenance(manager, node)
        case ["disarm-ha", "freeze" | "ignore" as mode]:
            _disarm(manager, mode)
        case ["arm-ha"]:
            _arm(manager, resources)
        case _:
            _reject_invalid(manager, command, f"unable to parse crm command: {command}")


def _execute_json_command(manager: ManagerApi, command: str, resources: dict[str, HaResource]) -> None:
    """Execute a migration with options (`Manager.pm: handle_crm_json_command`)."""
    try:
        request = decode_json(command.encode(), JsonCrmCommand)
    except SyscallError as error:
        _reject_invalid(manager, command, f"unable to decode JSON command: '{command}' - {error}")
        return
    if request.task is None:
        _reject_invalid(manager, command, f"unable to handle JSON command without 'task': '{command}'")
    elif request.task != "migrate":
        _reject_invalid(manager, command, f"unable to handle unknown JSON command: '{command}'")
    elif request.sid is None or request.node is None:
        _reject_invalid(manager, command, f"'migrate' JSON command without sid or node: '{command}'")
    else:
        _request_move(manager, _Move(request.task, request.sid, request.node, request.options or {}), resources)


def _reject_invalid(manager: ManagerApi, command: str, message: str) -> None:
    manager.host.log("err", message)
    manager.host.report_ignored_command(command, "invalid")


def _request_stop(manager: ManagerApi, command: str, sid: str, timeout_s: int) -> None:
    if sid in manager.services:
        manager.host.log("info", f"got crm command: {command}")
        manager.services[sid].cmd = ["stop", timeout_s]
    else:
        manager.host.log("err", f"crm command error - no such service: {command}")
        manager.host.report_ignored_command(command, "unknown_service")


def _request_move(manager: ManagerApi, move: _Move, resources: dict[str, HaResource]) -> None:
    """Store a move in the service's status, unless it is refused (`Manager.pm: handle_crm_motion_command`)."""
    log = manager.host.log
    command = str(move)
    service = manager.services.get(move.sid)
    # While HA is disarmed, the master keeps the services whose configuration has been removed.
    resource = resources.get(move.sid) or HaResource(move.sid, failback=False)
    if service is None:
        log("err", f"crm command error - no such service: {command}")
        manager.host.report_ignored_command(command, "unknown_service")
    elif refusal := check_move_target(manager.status, service, move.node):
        log(refusal.level, f"ignore crm command '{command}' - {refusal.text}")
        manager.host.report_ignored_command(command, refusal.reason)
    elif manager.placement.forbids_move(resource, move.node):
        log("err", f"crm command '{command}' error - service '{move.sid}' is not allowed on node '{move.node}'")
        manager.host.report_ignored_command(command, "node_affinity")
    else:
        log("info", f"got crm command: {command}")
        service.cmd = [move.task, move.node, move.options]


def _enable_maintenance(manager: ManagerApi, command: str, node: str) -> None:
    if refusal := check_maintenance_request(manager.status, node):
        manager.host.log(refusal.level, f"ignoring maintenance mode request for node '{node}' - {refusal.text}")
        manager.host.report_ignored_command(command, refusal.reason)
    else:
        manager.status.node_request[node] = NodeMaintenanceRequest(maintenance=1)


def _disable_maintenance(manager: ManagerApi, node: str) -> None:
    state = manager.nodes[node]
    if state is not HaNodeState.MAINTENANCE:
        manager.host.log("warning", f"clearing maintenance of node {node} requested, but it's in state {state}")
    manager.status.node_request[node] = NodeMaintenanceRequest()


def _disarm(manager: ManagerApi, mode: str) -> None:
    log = manager.host.log
    disarm = manager.status.disarm
    if disarm is not None:
        log("notice", f"ignoring disarm-ha command - already in disarm state ({disarm.state})")
        manager.host.report_ignored_command(f"disarm-ha {mode}", "not_needed")
        return
    log("info", f"got crm command: disarm-ha {mode}")
    manager.host.report_state_change("stack", "", "armed", "disarming")
    if mode == "ignore":
        for sid, service in sorted(manager.services.items()):
            log("info", f"disarm: suspending HA tracking for service '{sid}'")
            manager.host.report_state_change("service", sid, service.state, "ignored")
    manager.status.disarm = DisarmStatus(mode, "disarming")


def _arm(manager: ManagerApi, resources: dict[str, HaResource]) -> None:
    log = manager.host.log
    disarm = manager.status.disarm
    if disarm is None:
        log("notice", "ignoring arm-ha command - HA stack is not disarmed")
        manager.host.report_ignored_command("arm-ha", "not_needed")
        return
    log("info", "got crm command: arm-ha")
    manager.host.report_state_change("stack", "", disarm.state, "armed")
    if disarm.mode == "ignore":
        for sid, service in sorted(manager.services.items()):
            if sid in resources and resources[sid].node != service.node:
                moved = f"'{service.node}' => '{resources[sid].node}' (changed while disarmed)"
                log("info", f"service '{sid}': updating node {moved}")
                service.node = resources[sid].node
            manager.host.report_state_change("service", sid, "ignored", service.state)
    manager.status.disarm = None
