"""The LRM worker that executes one command for one guest (`LRM.pm: exec_resource_agent`).

The LRM is the local resource manager, pve-ha-lrm. Its commands come from the HA master.
"""

from typing import NamedTuple

from totemviz.protocols.ha.file_formats import HaResource
from totemviz.protocols.ha.states import AgentExitCode
from totemviz.protocols.ha.syscalls import DaemonProcessApi, GuestOperationCall, HaCoroutine, SyscallError

WORKER_DIED_EXIT_CODE = 255


class ServiceCommand(NamedTuple):
    """A command for an LRM worker, which must bring one guest into the state that the master has set.

    Attributes:
        sid: The service ID, such as `vm:100`.
        state: A `ServiceState` value, such as "started" or "migrate".
        target: The name of the node to move the guest to, or "".
        timeout_s: The time that a stop can take, or None for the default.
    """

    sid: str
    state: str
    target: str = ""
    timeout_s: int | None = None


def execute_command(host: DaemonProcessApi, command: ServiceCommand, resource: HaResource | None) -> HaCoroutine[int]:
    """Start, stop, or move a guest as `command` requests. This can run in a forked process or in the LRM itself.

    `resource` is the guest's HA configuration, or None if it has none, which fails the command.

    Returns:
        An `AgentExitCode`, or 255 if a system call fails.
    """
    try:
        return (yield from _execute(host, command, resource))
    except SyscallError as error:
        host.log("err", str(error))
        return WORKER_DIED_EXIT_CODE


def _execute(host: DaemonProcessApi, command: ServiceCommand, resource: HaResource | None) -> HaCoroutine[int]:
    sid = command.sid
    state = command.state
    if resource is None:
        host.log("err", f"missing resource configuration for '{sid}'")
        return AgentExitCode.UNKNOWN_SERVICE
    if state == "error":
        advice = "needs manual intervention. Look up 'ERROR RECOVERY' in the documentation."
        host.log("err", f"service {sid} is in an error state and {advice}")
        return AgentExitCode.SUCCESS
    if resource.node != host.name:
        host.log("err", f"service '{sid}' not on this node")
        if state == "started":
            host.report_missing_guest(sid)
        return AgentExitCode.WRONG_NODE
    is_running: bool = yield GuestOperationCall("running", sid)
    if state == "started":
        if not is_running:
            return (yield from _start(host, sid))
    elif state in ("request_stop", "stopped"):
        if is_running:
            return (yield from _stop(host, command))
    elif state in ("migrate", "relocate"):
        if command.target != host.name:
            return (yield from _move(host, command))
    else:
        host.log("err", f"implement me (cmd '{state}')")
        return AgentExitCode.UNKNOWN_COMMAND
    return AgentExitCode.SUCCESS  # The guest is already in the requested state.


def _start(host: DaemonProcessApi, sid: str) -> HaCoroutine[int]:
    host.log("info", f"starting service {sid}")
    yield GuestOperationCall("start", sid)
    if (yield GuestOperationCall("running", sid)):
        host.log("info", f"service status {sid} started")
        return AgentExitCode.SUCCESS
    host.log("warning", f"unable to start service {sid}")
    return AgentExitCode.ERROR


def _move(host: DaemonProcessApi, command: ServiceCommand) -> HaCoroutine[int]:
    has_moved = yield GuestOperationCall("move", command.sid, command.target, live=command.state == "migrate")
    if has_moved:
        return AgentExitCode.SUCCESS
    host.log("err", f"service {command.sid} not moved (migration error)")
    return AgentExitCode.ERROR


def _stop(host: DaemonProcessApi, command: ServiceCommand) -> HaCoroutine[int]:
    sid = command.sid
    timeout_s = command.timeout_s
    limit = "" if timeout_s is None else f" (timeout={timeout_s})"
    host.log("info", f"stopping service {sid}{limit}")
    yield GuestOperationCall("stop", sid)
    if (yield GuestOperationCall("running", sid)):
        host.log("info", f"unable to stop service {sid} (still running)")
        return AgentExitCode.ERROR
    host.log("info", f"service status {sid} stopped")
    return AgentExitCode.SUCCESS
