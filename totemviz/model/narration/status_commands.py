"""The output of `pvecm status` and `ha-manager status` on a simulated node.

The output reflects only what that node knows from its own corosync and its own /etc/pve, which can be outdated. It
follows `corosync-quorumtool.c: display_quorum_data`, `PVE/API2/HA/Status.pm`, and
`Tools.pm: get_verbose_service_state`.
"""

import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

from totemviz.events.status import Part, State
from totemviz.model.spans.spans import SpanLog
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.file_trees import FileTree
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.corosync.conf import ConfError, parse
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.ha import file_formats
from totemviz.protocols.ha.states import ServiceState
from totemviz.protocols.ha.syscalls import PMXCFS_DOWN_ERROR, SyscallError

_PVECM_TEMPLATES = tomllib.loads(Path(__file__).with_name("pvecm.toml").read_text(encoding="utf-8"))
_INACTIVE_SERVICE_STATES = (ServiceState.STOPPED, ServiceState.FREEZE, ServiceState.ERROR, ServiceState.REQUEST_START)


def describe_missing_response(node: NodeSnapshot, spans: SpanLog) -> str:
    """Return why the status commands print nothing on a node, or "" if they work."""
    stall = find_stall(spans, node.info.nodeid, Part.PMXCFS)
    if node.is_powered_off or (stall and stall.state is State.FROZEN):  # An admin can't tell these apart.
        return f"{node.info.name} doesn't respond."
    if stall is None:
        return ""
    return f"Status commands hang, because pmxcfs on {node.info.name} doesn't respond."


def render_pvecm_status(node: NodeSnapshot, quorum: QuorumChanged | None, tree: FileTree | None, now_s: int) -> str:
    """Return the output of `pvecm status` on a node.

    Args:
        node: The node on which the command runs.
        quorum: The node's latest quorum notification, if it had one.
        tree: The node's /etc/pve, or None if pmxcfs isn't running.
        now_s: The Unix time on the node's clock.
    """
    if tree is None:
        return PMXCFS_DOWN_ERROR
    try:
        conf = parse(tree["corosync.conf"].data.decode(), "corosync.conf")
    except ConfError, KeyError, UnicodeDecodeError:
        return PMXCFS_DOWN_ERROR
    cluster_section = _PVECM_TEMPLATES["cluster"].format(conf=conf, secure="on" if conf.encrypted else "off")
    if not node.corosync_alive or quorum is None:
        return f"{cluster_section}\n\nCannot initialize CMAP service"
    flags = {"2Node": conf.quorum.two_node, "Quorate": quorum.quorate, "WaitForAll": conf.quorum.wait_for_all}
    quorum_section = _PVECM_TEMPLATES["quorum"].format(
        node=node,
        quorum=quorum,
        date=_format_date(now_s),
        nodes=len(quorum.members),
        quorate="Yes" if quorum.quorate else "No",
        blocked="" if quorum.quorate else "Activity blocked",
        flags=" ".join(name for name, is_set in flags.items() if is_set),
    )
    lines = [cluster_section, "", quorum_section]
    for member in conf.nodes:
        if member.nodeid in quorum.members:
            mark = " (local)" if member.nodeid == node.info.nodeid else ""
            lines.append(f"0x{member.nodeid:08x} {member.votes:>10} {member.addresses[0]}{mark}")
    return "\n".join(lines)


def render_ha_manager_status(node: NodeSnapshot, tree: FileTree | None, now_s: int) -> Iterator[str]:
    """Yield the lines that `ha-manager status` prints on a node.

    `tree` is the node's /etc/pve, or None if pmxcfs isn't running. `now_s` is the Unix time on the node's clock.
    """
    if tree is None:
        yield PMXCFS_DOWN_ERROR
        return

    def read_file(path: str) -> bytes | None:
        return tree[path].data if path in tree else None

    try:
        status = file_formats.decode_json(read_file(file_formats.MANAGER_STATUS_PATH), file_formats.ManagerStatus)
        lrms = {
            name: file_formats.decode_json(read_file(file_formats.get_lrm_status_path(name)), file_formats.LrmStatus)
            for name in sorted(status.node_status)
        }
    except SyscallError as error:
        yield str(error)
        return
    yield "quorum OK" if node.quorate else f"quorum No quorum on node '{node.info.name}'!"
    if status.master_node:
        age = _describe_status_age(now_s, status.timestamp)
        yield f"master {status.master_node} ({age}, {_format_date(status.timestamp)})"
    for name, lrm in lrms.items():
        yield f"lrm {name} ({_describe_lrm(name, lrm, status, now_s)})"
    resources = file_formats.parse_resources(read_file(file_formats.RESOURCES_PATH))
    for sid, service in sorted(status.service_status.items()):
        yield f"service {sid} ({service.node}, {_get_verbose_service_state(service, resources.get(sid))})"


def _describe_lrm(name: str, lrm: file_formats.LrmStatus, status: file_formats.ManagerStatus, now_s: int) -> str:
    if not lrm.timestamp:
        return "unable to read lrm status"
    state = _describe_status_age(now_s, lrm.timestamp)
    is_up_to_date = state == "active"
    if lrm.mode == "maintenance" or (is_up_to_date and lrm.mode != "active"):
        state = f"{lrm.mode} mode"
    elif is_up_to_date:
        services = [service for service in status.service_status.values() if name in (service.node, service.target)]
        is_idle = all(service.state in _INACTIVE_SERVICE_STATES for service in services)
        state = "idle" if lrm.state == "wait_for_agent_lock" and is_idle else lrm.state
    return f"{state}, {_format_date(lrm.timestamp)}"


def _describe_status_age(now_s: int, timestamp_s: int) -> str:
    age_s = now_s - timestamp_s
    if age_s > file_formats.MAX_STATUS_AGE_S:
        return "old timestamp - dead?"
    return "detected time drift!" if age_s < file_formats.MIN_STATUS_AGE_S else "active"


def _format_date(timestamp_s: int) -> str:
    return time.asctime(time.gmtime(timestamp_s))


def _get_verbose_service_state(service: file_formats.ServiceStatus, resource: file_formats.HaResource | None) -> str:
    """Return the service state that is shown to users (`Tools.pm: get_verbose_service_state`)."""
    state = service.state
    request = resource.state if resource is not None else "ignored"
    if request == "ignored" or (state is ServiceState.STOPPED and request == "disabled"):
        return request
    is_starting_up = state is ServiceState.STARTED and not service.running
    if request == "started" and (state is ServiceState.STOPPED or is_starting_up):
        return "starting"
    if state is ServiceState.STARTED and request in ("stopped", "disabled"):
        return "stopping" if service.running else "starting"
    return "clearing error flag" if state is ServiceState.ERROR and request == "disabled" else state.value
