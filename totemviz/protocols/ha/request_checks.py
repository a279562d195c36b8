"""The checks that decide whether HA accepts an administrator's request. The master and `ha-manager` share them."""

from typing import Literal, NamedTuple

from totemviz.protocols.ha.file_formats import ManagerStatus, ServiceStatus
from totemviz.protocols.ha.states import HaNodeState


class Refusal(NamedTuple):
    """Why HA doesn't accept a request.

    Attributes:
        level: The level at which the master logs the refusal.
        text: The end of the log line or of the error message.
        reason: The `reason` for the `HaCommandIgnored` event.
    """

    level: Literal["err", "warning", "info"]
    text: str
    reason: str


def check_move_target(status: ManagerStatus, service: ServiceStatus, target: str) -> Refusal | None:
    """Return why a service can't move to the node named `target`, or None. Affinity rules aren't considered.

    Source: `Manager.pm: check_resource_motion_valid`.
    """
    if status.node_status.get(target) is not HaNodeState.ONLINE:
        return Refusal("err", f"node '{target}' not online", "node_not_online")
    if target == service.node:
        return Refusal("info", f"service already on node '{target}'", "not_needed")
    return None


def check_maintenance_request(status: ManagerStatus, node: str) -> Refusal | None:
    """Return why a request to enable maintenance mode for the node named `node` is ignored, or None.

    A node can be in maintenance mode without a request, such as during a shutdown with the `migrate` policy. The
    request is then accepted, so that the node stays in that mode. Source: `Helpers.pm: check_enable_maintenance`.
    """
    state = status.node_status.get(node)
    if status.disarm is not None:
        return Refusal("warning", "HA stack is disarmed", "disarmed")
    if state not in (HaNodeState.ONLINE, HaNodeState.MAINTENANCE):
        return Refusal("err", "node is not online", "node_not_online")
    if state is HaNodeState.MAINTENANCE and status.is_maintenance_requested(node):
        return Refusal("info", "node is already in maintenance state", "not_needed")
    return None
