"""The interface through which CRM commands and service state handlers use the HA master."""

from __future__ import annotations

from typing import Protocol

from totemviz.ha.cluster_fs import ClusterFs
from totemviz.ha.file_formats import ManagerStatus, ServiceStatus
from totemviz.ha.node_status import NodeStatusTracker
from totemviz.ha.placement import PlacementScheduler
from totemviz.ha.states import ServiceState
from totemviz.ha.syscalls import DaemonProcessApi


class ManagerApi(Protocol):
    """The state and operations of the HA master. `manager.HaManager` implements this interface.

    Attributes:
        services: The status of each service, by service ID.
        lrm_modes: The mode of each node's LRM, by node name.
    """

    host: DaemonProcessApi
    fs: ClusterFs
    status: ManagerStatus
    services: dict[str, ServiceStatus]
    nodes: NodeStatusTracker
    placement: PlacementScheduler
    lrm_modes: dict[str, str]

    def change_service_state(self, sid: str, new_state: ServiceState, **fields: str | int) -> None:
        """Move a service to a new state, log the change, and give the service a new command ID.

        Args:
            sid: The service ID, such as `vm:100`.
            new_state: A state that can follow the current one, according to `SERVICE_STATES`.
            **fields: The `ServiceStatus` fields to set, such as `target="pve2"`.
        """

    def make_uid(self, state: str) -> str:
        """Return a new unique ID for a command to an LRM. `state` is the service state, and only goes into the hash."""
