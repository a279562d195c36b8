"""What ``pvecm status`` and ``ha-manager status`` print on a node, at any moment of a run.

They say what the node itself knows: its corosync, and its own /etc/pve, which may be old. Sources:
``corosync-quorumtool.c: display_quorum_data``, ``PVE/API2/HA/Status.pm``, ``Tools.pm: get_verbose_service_state``.
"""

from __future__ import annotations

import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

from totemviz.corosync.conf import ConfError, parse
from totemviz.corosync.effects import QuorumChanged
from totemviz.ha import formats
from totemviz.ha.states import ServiceState
from totemviz.ha.syscalls import CallError
from totemviz.state.file_trees import Tree
from totemviz.state.node import NodeView

NO_PMXCFS = "ipcc_send_rec[1] failed: Connection refused"
OLD_S, AHEAD_S = 30, -2
"""How old what a daemon says of itself may be, and how far in the future."""

_PVECM = tomllib.loads(Path(__file__).with_name("pvecm.toml").read_text(encoding="utf-8"))
_AT_REST = (ServiceState.STOPPED, ServiceState.FREEZE, ServiceState.ERROR, ServiceState.REQUEST_START)


def cluster_status(node: NodeView, quorum: QuorumChanged | None, tree: Tree | None, now_s: int) -> str:
    """``pvecm status`` on a node; ``quorum`` is what its corosync said last, ``now_s`` what its clock shows."""
    try:
        conf = parse(tree["corosync.conf"].data.decode(), "corosync.conf") if tree is not None else None
    except (ConfError, KeyError, UnicodeDecodeError):
        conf = None
    if conf is None:
        return NO_PMXCFS
    about = _PVECM["cluster"].format(conf=conf, secure="on" if conf.encrypted else "off")
    if not node.corosync_alive or quorum is None:
        return f"{about}\n\nCannot initialize CMAP service"
    flags = {"2Node": conf.quorum.two_node, "Quorate": quorum.quorate, "WaitForAll": conf.quorum.wait_for_all}
    known = _PVECM["quorum"].format(
        node=node,
        quorum=quorum,
        date=_date(now_s),
        nodes=len(quorum.members),
        quorate="Yes" if quorum.quorate else "No",
        blocked="" if quorum.quorate else "Activity blocked",
        flags=" ".join(name for name, is_set in flags.items() if is_set),
    )
    members = [
        f"0x{one.nodeid:08x} {one.votes:>10} {one.addresses[0]}{' (local)' if one.nodeid == node.info.nodeid else ''}"
        for one in conf.nodes
        if one.nodeid in quorum.members
    ]
    return "\n".join((about, "", known, *members))


def ha_status(node: NodeView, tree: Tree | None, now_s: int) -> Iterator[str]:
    """``ha-manager status`` on a node, out of its own /etc/pve."""
    if tree is None:
        yield NO_PMXCFS
        return

    def content(path: str) -> bytes | None:
        return tree[path].data if path in tree else None

    try:
        status = formats.decoded(content(formats.MANAGER_STATUS), formats.ManagerStatus)
        lrms = {
            name: formats.decoded(content(f"nodes/{name}/lrm_status"), formats.LrmStatus)
            for name in sorted(status.node_status)
        }
    except CallError as error:
        yield str(error)
        return
    yield "quorum OK" if node.quorate else f"quorum No quorum on node '{node.info.name}'!"
    if status.master_node:
        yield f"master {status.master_node} ({_age(now_s, status.timestamp)}, {_date(status.timestamp)})"
    for name, lrm in lrms.items():
        if not lrm.timestamp:
            yield f"lrm {name} (unable to read lrm status)"
            continue
        state = _age(now_s, lrm.timestamp)
        if lrm.mode != "active" and (state == "active" or lrm.mode == "maintenance"):
            state = f"{lrm.mode} mode"
        elif state == "active":
            here = [service for service in status.service_status.values() if name in (service.node, service.target)]
            idle = all(service.state in _AT_REST for service in here)
            state = "idle" if lrm.state == "wait_for_agent_lock" and idle else lrm.state
        yield f"lrm {name} ({state}, {_date(lrm.timestamp)})"
    wanted = formats.resources_of(content(formats.RESOURCES))
    for sid, service in sorted(status.service_status.items()):
        yield f"service {sid} ({service.node}, {_verbose(service, wanted.get(sid))})"


def _age(now_s: int, timestamp_s: int) -> str:
    age_s = now_s - timestamp_s
    return "old timestamp - dead?" if age_s > OLD_S else "detected time drift!" if age_s < AHEAD_S else "active"


def _date(timestamp_s: int) -> str:
    return time.asctime(time.gmtime(timestamp_s))


def _verbose(service: formats.Service, wanted: formats.Resource | None) -> str:
    """The state of a guest as people are told it."""
    state, request = service.state, wanted.state if wanted is not None else "ignored"
    if request == "ignored" or (state is ServiceState.STOPPED and request == "disabled"):
        return request
    if request == "started" and (
        state is ServiceState.STOPPED or (state is ServiceState.STARTED and not service.running)
    ):
        return "starting"
    if state is ServiceState.STARTED and request in ("stopped", "disabled"):
        return "stopping" if service.running else "starting"
    return "clearing error flag" if state is ServiceState.ERROR and request == "disabled" else state.value
