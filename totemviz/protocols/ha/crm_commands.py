"""The commands that administrators queue in `ha/crm_commands` (`Manager.pm: update_crm_commands`).

The HA master executes them. A service is an HA-managed guest, which is identified by a service ID such as `vm:100`.
Disarming HA turns off fencing and recovery in the whole cluster.
"""

from totemviz.protocols.ha.file_formats import DisarmStatus, HaResource, NodeMaintenanceRequest
from totemviz.protocols.ha.manager_api import ManagerApi
from totemviz.protocols.ha.states import HaNodeState


def execute_crm_command(manager: ManagerApi, command: str, resources: dict[str, HaResource]) -> None:
    """Execute one line of `ha/crm_commands`, such as `migrate vm:100 pve2`, on the HA master.

    A command for a service is only stored in its status, and takes effect when the master next advances that service.
    An invalid command is logged and ignored. `resources` holds the configured HA resources by service ID.
    """
    match command.split():
        case ["migrate" | "relocate" as task, sid, node]:
            _request_move(manager, command, task, sid, node)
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
            manager.host.log("err", f"unable to parse crm command: {command}")
            manager.host.report_ignored_command(command, "invalid")


def _request_stop(manager: ManagerApi, command: str, sid: str, timeout_s: int) -> None:
    if sid in manager.services:
        manager.host.log("info", f"got crm command: {command}")
        manager.services[sid].cmd = ["stop", timeout_s]
    else:
        manager.host.log("err", f"crm command error - no such service: {command}")
        manager.host.report_ignored_command(command, "unknown_service")


def _request_move(manager: ManagerApi, command: str, task: str, sid: str, node: str) -> None:
    log = manager.host.log
    service = manager.services.get(sid)
    if service is None:
        log("err", f"crm command error - no such service: {command}")
        manager.host.report_ignored_command(command, "unknown_service")
    elif manager.nodes[node] is not HaNodeState.ONLINE:
        log("err", f"crm command error - node not online: {command}")
        manager.host.report_ignored_command(command, "node_not_online")
    elif node == service.node:
        log("info", f"ignore crm command - service already on target node: {command}")
        manager.host.report_ignored_command(command, "not_needed")
    else:
        log("info", f"got crm command: {command}")
        service.cmd = [task, node]


def _enable_maintenance(manager: ManagerApi, command: str, node: str) -> None:
    log = manager.host.log
    state = manager.nodes[node]
    if manager.status.disarm is not None:
        log("warning", f"ignoring maintenance command for node {node} - HA stack is disarmed")
        manager.host.report_ignored_command(command, "disarmed")
    elif state is HaNodeState.ONLINE:
        manager.status.node_request[node] = NodeMaintenanceRequest(maintenance=1)
    elif state is HaNodeState.MAINTENANCE:
        log("info", f"ignoring crm command - node {node} is already in maintenance state")
        manager.host.report_ignored_command(command, "not_needed")
    else:
        log("err", f"crm command error - node not online: {command}")
        manager.host.report_ignored_command(command, "node_not_online")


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
