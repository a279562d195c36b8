"""The interface through which interventions change a simulation."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from totemviz.corosync.conf import CorosyncConf
from totemviz.sim.host.host import Host, HostEnvironment
from totemviz.sim.scheduler import ScheduledAction


class InterventionTarget(HostEnvironment, Protocol):
    """The parts of the simulated world that an intervention can change. `World` implements this protocol."""

    hosts: dict[int, Host]

    def add_node(self, cause: int) -> None:
        """Add a node to the configuration and the network, and boot it."""

    def start_ha(self, cause: int) -> None:
        """Start the HA daemons on all nodes, unless they are already enabled."""

    def override_conf(self, change: Callable[[CorosyncConf], CorosyncConf], cause: int) -> None:
        """Apply a configuration change to every corosync, including those that start later."""

    def find_packets_in_flight(self, sent: int, target: int, kind: str) -> list[ScheduledAction]:
        """Return the pending deliveries of one packet to other nodes, in the order they were scheduled."""
