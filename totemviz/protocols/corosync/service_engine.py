"""The base class of corosync's service engines."""

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.wire import ServiceMessage
from totemviz.protocols.totem.effects import LogLevel, RingId


class ServiceEngine:
    """The base class for corosync's services, such as CPG and votequorum.

    A subclass sets `service_id` and `subsystem` (its log tag), and overrides the callbacks that it needs. The daemon
    calls `deliver` for each message to the service. After a membership change, the sync service calls `sync_init`,
    `sync_process`, and then `sync_activate` or `sync_abort`, on all services except cfg.

    Args:
        core: The daemon that the service runs in, through which it sends messages, logs, and sets timers.
    """

    service_id: int
    subsystem: str
    """The tag of the service's log messages, such as `CPG`."""

    def __init__(self, core: CoreApi) -> None:
        self._core = core

    def deliver(self, source: int, message: ServiceMessage, seq: int) -> None:
        """Handle a message for this service that the node with the ID `source` multicast, in total order.

        `seq` is the Totem sequence number of the packet that completed the message.
        """

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Prepare to synchronize in a new ring.

        `members` holds the node IDs of the new ring, and `transitional` holds those that were also in this node's
        previous ring.
        """

    def sync_process(self) -> bool:
        """Send this service's state to the other members.

        Returns:
            True when done, or False to be called again after the next token.
        """
        return True

    def sync_activate(self) -> None:
        """Switch to the new membership, now that every member has finished synchronizing this service."""

    def sync_abort(self) -> None:
        """Discard the sync state because the ring failed before activation."""

    def _log(self, text: str, level: LogLevel = LogLevel.DEBUG) -> None:
        self._core.log(level, self.subsystem, text)
