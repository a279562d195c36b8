"""The sync service, which synchronizes the services one by one after a membership change.

First, all members exchange their lists of services in service build messages. Then, for each service, they go through
these steps (`sync.c`):

1. Call `sync_process` after each token until it returns True.
2. Send a barrier message, and wait for the barriers of all members.
3. Call `sync_activate`.

A barrier contains only the ring ID. Its position in the total order determines which service it belongs to.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.log_messages import SERVICE_DESCRIPTIONS
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.wire import ServiceMessage, SyncBarrier, SyncServiceBuild
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import LogLevel, RingId

NO_RING = RingId(0, 0)


class SyncState(StrEnum):
    """The current step in the synchronization of corosync's services after a membership change.

    In `BUILD`, the members exchange their lists of services. In `PROCESS`, the current service sends its state. In
    `BARRIER`, this node waits until all members have finished that service. The state also stays `BARRIER` between
    syncs.
    """

    BUILD = "service build"
    PROCESS = "process"
    BARRIER = "barrier"


class SyncService:
    """The sync service, which lets each of corosync's services exchange its state after a membership change.

    The services take turns, and all members finish one service before the next begins. Call `save_transitional` and
    `start` for a new ring. Then pass the sync messages to `deliver`, and call `handle_token_sent` after each token
    while `has_pending_work` is true.

    Args:
        core: The daemon, which sends the messages.
        services: The services to synchronize.
        completed: Called when the last service has been activated.
        quirks: The switches that select which corosync bugs are reproduced.
    """

    def __init__(
        self, core: CoreApi, services: Sequence[ServiceEngine], completed: Callable[[], None], quirks: Quirks
    ) -> None:
        self._core = core
        self._quirks = quirks
        self._local_services = {service.service_id: service for service in services}
        self._on_completed = completed
        self._transitional: tuple[int, ...] = ()
        self._awaited_members: set[int] = set()
        self._service_ids: list[int] = []
        """The services that run on at least one member, in the order in which they synchronize."""
        self._index = 0
        """The index in `_service_ids` of the service that is synchronizing."""
        self.state = SyncState.BARRIER
        self.ring_id = NO_RING
        self.members: tuple[int, ...] = ()

    @property
    def has_pending_work(self) -> bool:
        """Whether a service still has to send its state, so that you must call `handle_token_sent` after the token."""
        return self.state is SyncState.PROCESS

    def save_transitional(self, members: tuple[int, ...]) -> None:
        """Store the IDs of the nodes that move together from this node's old ring to the new one.

        Call this before `start`, which passes the IDs to each service's `sync_init`.
        """
        self._transitional = members

    def start(self, members: tuple[int, ...], ring_id: RingId) -> None:
        """Start the sync of a new ring with the node IDs `members`, and call `sync_init` on each service."""
        self.ring_id = ring_id
        self.members = members
        self.state = SyncState.BUILD
        self._awaited_members = set(members)
        self._service_ids = sorted(self._local_services)
        self._index = 0
        self._core.multicast_sync(SyncServiceBuild(ring_id, tuple(self._service_ids)).encode())
        self._log("call init for locally known services")
        self._transitional = tuple(node for node in self._transitional if node in members)
        for service_id in self._service_ids:
            self._local_services[service_id].sync_init(self._transitional, members, ring_id)

    def abort(self) -> None:
        """Abort the sync because the ring failed, and ignore any further messages from that ring.

        The current service's `sync_abort` is called if it is still sending its state. If it is waiting for the other
        members, the call is made only if `Quirks.barrier_abort_keeps_joinlists` is off.
        """
        if self._quirks.barrier_abort_keeps_joinlists:
            notify_service = self.state is SyncState.PROCESS
        else:
            notify_service = self.state is not SyncState.BUILD and self._index < len(self._service_ids)
        if notify_service:
            service = self._local_services.get(self._service_ids[self._index])
            if service is not None:
                service.sync_abort()
        if self.state is SyncState.PROCESS:
            self.state = SyncState.BARRIER
        self.ring_id = NO_RING

    def deliver(self, source: int, message: ServiceMessage) -> None:
        """Handle a `SyncBarrier` or `SyncServiceBuild` message from the node with the ID `source`.

        When such a message has arrived from every member, the sync moves on to its next step. Messages of other types
        or from other rings are ignored.
        """
        if isinstance(message, SyncBarrier):
            self._handle_barrier(source, message)
        elif isinstance(message, SyncServiceBuild):
            self._handle_service_build(source, message)

    def handle_token_sent(self) -> None:
        """Let the current service send its state, and multicast a `SyncBarrier` if the service has finished.

        Call this after the node has sent the token, and only while `has_pending_work` is true.
        """
        service = self._local_services.get(self._service_ids[self._index])
        is_done = service is None or service.sync_process()  # A service that this node lacks has nothing to send.
        if is_done:
            self.state = SyncState.BARRIER
            self._core.multicast_sync(SyncBarrier(self.ring_id).encode())

    def _handle_service_build(self, source: int, message: SyncServiceBuild) -> None:
        if message.ring_id != self.ring_id:
            self._log("service build for old ring - discarding")
            return
        self._service_ids = sorted({*self._service_ids, *message.services})
        self._awaited_members.discard(source)
        if not self._awaited_members:
            self._log("enter sync process")
            self._enter_process()

    def _handle_barrier(self, source: int, message: SyncBarrier) -> None:
        if message.ring_id != self.ring_id:
            self._log("barrier for old ring - discarding")
            return
        if self._index == len(self._service_ids):
            # An extra barrier arrives only if the messages of two rings were mixed up. Corosync would read past the end
            # of its service list (sync.c: sync_barrier_handler).
            return
        self._awaited_members.discard(source)
        if self._awaited_members:
            return
        service_id = self._service_ids[self._index]
        service = self._local_services.get(service_id)
        names = list(SERVICE_DESCRIPTIONS.values())
        name = names[service_id] if service else f"Unknown External Service (id = {service_id})\n"
        self._log(f"Committing synchronization for {name}")
        if service is not None:
            service.sync_activate()
        self._index += 1
        if self._index == len(self._service_ids):
            self._on_completed()
        else:
            self._enter_process()

    def _enter_process(self) -> None:
        self.state = SyncState.PROCESS
        self._awaited_members = set(self.members)

    def _log(self, text: str) -> None:
        self._core.log(LogLevel.DEBUG, "SYNC", text)
