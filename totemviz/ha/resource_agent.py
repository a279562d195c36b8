"""A worker of the LRM: it carries out one order for one guest (``LRM.pm: exec_resource_agent``)."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.ha.formats import Resource
from totemviz.ha.states import Exit
from totemviz.ha.syscalls import Agent, CallError, Host, Program

DIED = 255


class Order(NamedTuple):
    """What is to be done: the state in which the master has the guest, and the details of that."""

    sid: str
    state: str
    target: str = ""
    timeout_s: int | None = None


def execute(host: Host, order: Order, resource: Resource | None) -> Program[int]:
    """Carry an order out, as a process of its own or as a part of the LRM's; returns how it ended, an ``Exit``."""
    try:
        return (yield from _execute(host, order, resource))
    except CallError as error:
        host.log("err", str(error))
        return DIED


def _execute(host: Host, order: Order, resource: Resource | None) -> Program[int]:
    sid, state = order.sid, order.state
    if resource is None:
        host.log("err", f"missing resource configuration for '{sid}'")
        return Exit.UNKNOWN_SERVICE
    if state == "error":
        advice = "needs manual intervention. Look up 'ERROR RECOVERY' in the documentation."
        host.log("err", f"service {sid} is in an error state and {advice}")
        return Exit.SUCCESS
    if resource.node != host.name:
        host.log("err", f"service '{sid}' not on this node")
        return Exit.WRONG_NODE
    runs: bool = yield Agent("running", sid)
    if state == "started":
        return Exit.SUCCESS if runs else (yield from _start(host, sid))
    if state in ("request_stop", "stopped"):
        return (yield from _stop(host, order)) if runs else Exit.SUCCESS
    if state in ("migrate", "relocate"):
        if order.target == host.name or (yield Agent("move", sid, order.target, live=state == "migrate")):
            return Exit.SUCCESS
        host.log("err", f"service {sid} not moved (migration error)")
        return Exit.ERROR
    host.log("err", f"implement me (cmd '{state}')")
    return Exit.UNKNOWN_COMMAND


def _start(host: Host, sid: str) -> Program[int]:
    host.log("info", f"starting service {sid}")
    yield Agent("start", sid)
    if (yield Agent("running", sid)):
        host.log("info", f"service status {sid} started")
        return Exit.SUCCESS
    host.log("warning", f"unable to start service {sid}")
    return Exit.ERROR


def _stop(host: Host, order: Order) -> Program[int]:
    sid, timeout_s = order.sid, order.timeout_s
    limit = "" if timeout_s is None else f" (timeout={timeout_s})"
    host.log("info", f"stopping service {sid}{limit}")
    yield Agent("stop", sid, timeout_s=timeout_s)
    if (yield Agent("running", sid)):
        host.log("info", f"unable to stop service {sid} (still running)")
        return Exit.ERROR
    host.log("info", f"service status {sid} stopped")
    return Exit.SUCCESS
