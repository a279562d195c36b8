"""The interface through which interventions change a simulation."""

from collections.abc import Callable
from typing import Protocol

from totemviz.events.events import EventId
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.host.host import Host, HostEnvironment
from totemviz.sim.net.links import PacketInFlight


class SimulationApi(HostEnvironment, Protocol):
    """The parts of the simulated world that an intervention can change. `World` implements this protocol.

    It adds `hosts`, which holds each `Host` by node ID, and the methods that change the whole cluster.
    """

    hosts: dict[int, Host]

    def add_node(self, cause: EventId) -> None:
        """Add a node with the next node ID to the configuration and the network, and boot it with an empty /etc/pve."""

    def start_ha(self, cause: EventId) -> None:
        """Enable HA, and schedule the start of the HA daemons on all nodes. Do nothing if HA is already enabled."""

    def override_conf(self, change: Callable[[CorosyncConf], CorosyncConf], cause: EventId) -> None:
        """Apply a configuration change to every corosync, including those that start later.

        `change` receives a configuration and returns the changed one. If it raises `ConfError`, that configuration
        stays unchanged.
        """

    def find_packets_in_flight(self, sent: EventId, target: int, kind: str) -> list[PacketInFlight]:
        """Return the copies of one packet that are on their way to other nodes, in the order they were scheduled.

        Args:
            sent: The ID of the event that sent the packet, or 0 for the latest packet of `kind`.
            target: The ID of the receiving node, or 0 for all nodes.
            kind: The name of the packet type, such as `orf_token`. It is used only if `sent` is 0.
        """
