"""The commands of `ha-manager`, as programs for `FuseClients.run` (`CLI/ha_manager.pm`, `API2/HA/Resources.pm`).

Each command returns a negative errno on failure. It judges a request by its own node's copy of the HA files.
"""

from collections.abc import Callable

from totemviz.protocols.ha import file_formats
from totemviz.protocols.ha.affinity_rules import resolve_rules
from totemviz.protocols.ha.placement import PlacementScheduler
from totemviz.protocols.ha.request_checks import check_maintenance_request
from totemviz.protocols.ha.states import HaNodeState
from totemviz.protocols.ha.syscalls import SyscallError
from totemviz.protocols.pmxcfs.linux_errno import Errno, strerror
from totemviz.sim.host.pve_commands import ClientProcess, ClientProgram, ErrorMessage, file_set_contents, run_with_lock

_TOOL = "ha-manager"


def edit_resource(process: ClientProcess, verb: str, sid: str, state: str) -> ClientProgram:
    """Run `ha-manager add`, `set`, or `remove`, as given in `verb`, for a service ID such as `vm:100`.

    `state` is the requested state, which `remove` ignores. `set` fails if the resource doesn't exist.
    """

    def edit(content: bytes) -> ClientProgram:
        is_known = sid in file_formats.parse_resources(content)
        if verb == "set" and not is_known:
            yield ErrorMessage(_TOOL, f"no such resource '{sid}'", "no_resource")
            return -Errno.ENOENT
        if verb == "add" and not is_known:
            content += f"{sid.replace(':', ': ')}\n\n".encode()
        content = file_formats.set_resource_state(content, sid, "" if verb == "remove" else state)
        return (yield from _save(process, file_formats.RESOURCES_PATH, content))

    return _edit_file(process, file_formats.RESOURCES_PATH, edit)


def queue_crm_command(process: ClientProcess, line: str) -> ClientProgram:
    """Append a line, such as `arm-ha`, to the HA master's queue (`PVE/HA/Config.pm: queue_crm_commands`)."""
    path = file_formats.CRM_COMMANDS_PATH
    return _edit_file(process, path, lambda content: _save(process, path, content + f"{line}\n".encode()))


def move_resource(process: ClientProcess, task: str, sid: str, node: str) -> ClientProgram:
    """Ask the HA master to move a service to the node named `node`. `task` is "migrate" or "relocate".

    If an affinity rule forbids the move, the command fails. The request is queued anyway, and the master refuses it.
    """
    result = yield from queue_crm_command(process, f"{task} {sid} {node}")
    if result < 0:
        return result
    try:
        is_forbidden = _is_move_forbidden(process, sid, node)
    except SyscallError as error:
        return (yield from _refuse(str(error)))
    if is_forbidden:
        reason = f"resource '{sid}' not allowed on target node '{node}'"
        return (yield from _refuse(f"cannot {task} resource '{sid}' to node '{node}': {reason}"))
    return result


def set_node_maintenance(process: ClientProcess, action: str, node: str) -> ClientProgram:
    """Ask the HA master to "enable" or "disable" maintenance mode, as given in `action`, for the node named `node`.

    The command fails without queuing the request if it can tell that the master would ignore it.
    """
    try:
        obstacle = _find_maintenance_obstacle(process, action, node)
    except SyscallError as error:
        return (yield from _refuse(str(error)))
    if obstacle:
        return (yield from _refuse(f"cannot {action} maintenance mode for node '{node}' - {obstacle}"))
    return (yield from queue_crm_command(process, f"{action}-node-maintenance {node}"))


def _is_move_forbidden(process: ClientProcess, sid: str, node: str) -> bool:
    """Return whether an affinity rule forbids a move (`PVE/HA/Config.pm: get_resource_motion_info`)."""
    resource = file_formats.parse_resources(process.read_file(file_formats.RESOURCES_PATH)).get(sid)
    if resource is None:
        return False
    node_states = _read_manager_status(process).node_status
    rules, _ = resolve_rules(file_formats.parse_rules(process.read_file(file_formats.RULES_PATH)), node_states)
    online = [name for name, state in node_states.items() if state is HaNodeState.ONLINE]
    return PlacementScheduler(online, rules).forbids_move(resource, node)


def _find_maintenance_obstacle(process: ClientProcess, action: str, node: str) -> str:
    """Return why `ha-manager` rejects a maintenance request, or "" if it leaves the decision to the master."""
    if process.read_file("nodes") is None:
        return ""  # /etc/pve isn't mounted, so the command fails when it asks for the lock.
    status = _read_manager_status(process)
    if not status.node_status and process.read_file(file_formats.RESOURCES_PATH):
        return ""  # A run begins without the manager status that a real cluster with HA resources would have.
    if node not in status.node_status:
        return "not tracked by HA yet"
    if action == "disable" or status.is_maintenance_requested(node):
        return ""
    # Without an active master, or with other commands in the queue, the recorded state might be outdated.
    is_recent = file_formats.MIN_STATUS_AGE_S <= process.start_s - status.timestamp <= file_formats.MAX_STATUS_AGE_S
    if not is_recent or process.read_file(file_formats.CRM_COMMANDS_PATH):
        return ""
    refusal = check_maintenance_request(status, node)
    return refusal.text if refusal else ""


def _read_manager_status(process: ClientProcess) -> file_formats.ManagerStatus:
    return file_formats.decode_json(process.read_file(file_formats.MANAGER_STATUS_PATH), file_formats.ManagerStatus)


def _edit_file(process: ClientProcess, path: str, edit: Callable[[bytes], ClientProgram]) -> ClientProgram:
    """Take the HA domain lock, and then run `edit` on the file's content, which is empty if the file is missing."""

    def read_and_edit() -> ClientProgram:
        return (yield from edit(process.read_file(path) or b""))

    return run_with_lock(process, "domain-ha", read_and_edit(), _TOOL)


def _save(process: ClientProcess, path: str, content: bytes) -> ClientProgram:
    result = yield from file_set_contents(process, path, content)
    if result < 0:
        yield ErrorMessage(_TOOL, strerror(result), "write_error")
    return result


def _refuse(text: str) -> ClientProgram:
    yield ErrorMessage(_TOOL, text, "ha_refusal")
    return -Errno.EINVAL
