"""The interface through which CRM commands and service state handlers use the HA master."""

from typing import Protocol

from totemviz.protocols.ha.cluster_fs import ClusterFs
from totemviz.protocols.ha.file_formats import ManagerStatus, MigrationOptions, ServiceStatus
from totemviz.protocols.ha.node_status import NodeStatusTracker
from totemviz.protocols.ha.placement import PlacementScheduler
from totemviz.protocols.ha.states import ServiceState
from totemviz.protocols.ha.syscalls import DaemonProcessApi


class ManagerApi(Protocol):
    """The state and operations of the HA master. `manager.HaManager` implements this interface.

    Attributes:
        host: The master's process, which provides the clock and the log.
        fs: The master's interface to /etc/pve.
        status: The content of `ha/manager_status`, which is written at the end of each round.
        services: The status of each HA-managed guest, by service ID, such as `vm:100`.
        nodes: The state of each node.
        placement: The scheduler that selects nodes for guests in this round.
        lrm_modes: The mode of each node's LRM, by node name.
    """

    host: DaemonProcessApi
    fs: ClusterFs
    status: ManagerStatus
    services: dict[str, ServiceStatus]
    nodes: NodeStatusTracker
    placement: PlacementScheduler
    lrm_modes: dict[str, str]

    def change_service_state(self, sid: str, new_state: ServiceState, **fields: str | int | MigrationOptions) -> None:
        """Move a service to a new state, log the change, and give the service a new command ID.

        Args:
            sid: The service ID, such as `vm:100`.
            new_state: A state that can follow the current one, according to `SERVICE_STATES`.
            **fields: The `ServiceStatus` fields to set, such as `target="pve2"`.
        """

    def make_uid(self, state: str) -> str:
        """Return a new unique ID for a command to an LRM. `state` is the service state, and only goes into the hash."""
