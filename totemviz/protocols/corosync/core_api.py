"""The interface through which services and monitors call the corosync daemon."""

from typing import Protocol

from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.totem.effects import LogLevel, Observation
from totemviz.protocols.totem.state_machine import TotemStateMachine


class CoreApi(Protocol):
    """The functions that the daemon provides to its services. `CorosyncDaemon` implements this protocol.

    The upstream equivalent is `coroapi.h: corosync_api_v1`.

    Attributes:
        nodeid: The ID of this node.
        totem: This node's Totem state machine.
    """

    nodeid: int
    totem: TotemStateMachine

    def multicast(self, *parts: bytes) -> None:
        """Queue a service message for all members, in total order. The message is the concatenation of `parts`."""

    def multicast_sync(self, body: bytes) -> None:
        """Queue `body`, an encoded `SyncBarrier` or `SyncServiceBuild`, for the sync service of all members."""

    def emit(self, output: Observation) -> None:
        """Report an observation (a fact for the timeline) by adding it to the list that the daemon next returns."""

    def log(self, level: LogLevel, subsystem: str, text: str) -> None:
        """Write a message to corosync's log. `subsystem` is its tag, such as `CPG`."""

    def set_timer(self, timer: str, delay_ms: int) -> None:
        """Start or restart the timer with the name `timer`, so that it expires after `delay_ms`."""

    def cancel_timer(self, timer: str) -> None:
        """Stop the timer with the name `timer`, if it is running."""

    def format_interfaces(self, nodeid: int) -> str:
        """Return a node's addresses for the log, such as `r(0) ip(192.0.2.1) `, or "" if it isn't in the nodelist."""

    def exit(self, event: DaemonExited) -> None:
        """Make the daemon exit after it has handled the current input, and emit `event` when it does."""
