"""IPC between pmxcfs and corosync on one host: two CPG connections and quorum notifications.

CPG (closed process groups) is corosync's messaging service. Over a connection, pmxcfs sends requests, and corosync
sends CPG events, which are delivered messages and group membership changes.

A connection uses shared memory, so queuing a request or an event takes no time. Waking the other process takes
`IPC_NS`, and works only if that process can run. Events therefore accumulate while pmxcfs is blocked, and requests
accumulate while corosync is blocked.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from totemviz.events.events import NO_CAUSE, EventId
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.corosync.daemon import CorosyncDaemon
from totemviz.protocols.corosync.flow_control import REQUESTS_PER_EVENT
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.protocols.totem.shared_decode_cache import shared_by_receivers
from totemviz.sim.host.processes import IPC_NS, HostProcesses
from totemviz.sim.host.threads import COROSYNC, PMXCFS, EffectHandlers, ObservationListeners, ThreadTask

type CpgEvent = corosync.CpgConfchg | corosync.CpgDelivered
type CpgResponse = tuple[corosync.CpgError, list[Any]]
"""The result of a request, and the effects that corosync has to execute."""
type CpgRequest = Callable[[CorosyncDaemon], CpgResponse]


RING_BUFFER_BYTES = 1 << 20
"""The size of a connection's shared memory. Corosync queues further events without a limit."""

EVENT_BYTES = 184
"""The size of an event's header (`ipc_cpg.h`)."""
MEMBER_BYTES = 24
"""The size of each member that an event lists."""

# A recorded delivery omits a long run of zeros at the end of its payload. See `LocalIpc._record_delivery`.
_MIN_OMITTED_ZERO_BYTES = 1 << 16
_KEPT_ZERO_BYTES = 64


class _QueuedRequest(NamedTuple):
    """A request from pmxcfs that corosync hasn't read yet."""

    run: CpgRequest
    cause: EventId
    expects_reply: bool


def get_cpg_event_size(event: CpgEvent) -> int:
    """Return the number of bytes that a CPG event occupies in a connection's shared memory."""
    if isinstance(event, corosync.CpgDelivered):
        return EVENT_BYTES + len(event.payload)
    return EVENT_BYTES + MEMBER_BYTES * (len(event.members) + len(event.left) + len(event.joined))


@shared_by_receivers
def _omit_trailing_zeros(payload: bytes) -> bytes:
    """Return a payload without a long run of zeros at its end. Enough zeros remain to decode the headers."""
    end = len(payload.rstrip(b"\0")) + _KEPT_ZERO_BYTES
    return payload[:end] if len(payload) - end >= _MIN_OMITTED_ZERO_BYTES else payload


class _CpgConnection:
    """One of pmxcfs's `cpg_initialize` handles, which is opened by the first join.

    Events are delivered in order, and pmxcfs makes one call at a time. Once `closed` is set, nothing from corosync is
    delivered.
    """

    def __init__(self, processes: HostProcesses, client: int) -> None:
        self.closed = False
        self._processes = processes
        self._client = client
        self._is_open = False
        self._is_finalized = False
        """Whether pmxcfs closed the connection with `cpg_finalize`, instead of dying."""
        self._is_read_scheduled = False
        self._is_dispatch_scheduled = False
        self._requests: deque[_QueuedRequest] = deque()
        self._events: deque[tuple[CpgEvent, EventId]] = deque()
        """The CPG events that pmxcfs hasn't read yet, each with its ID in the timeline."""
        self._unread_bytes = 0
        self._overflow_count = 0
        """The number of events that corosync has had to queue since the shared memory became full."""

    def _run_unless_closed(self, run: Callable[[], None]) -> None:
        if not self.closed:
            run()

    def _post_later(self, process: str, run: Callable[[], None], delay_ns: int = IPC_NS) -> None:
        """Schedule `run` on the main loop of a process, unless the connection is closed by then."""
        task = ThreadTask(process, partial(self._run_unless_closed, run))
        self._processes.scheduler.after(delay_ns, self._processes.post, task)

    # Library calls

    def join(self, group: str, cause: EventId) -> None:
        """Call `cpg_join`, preceded by `cpg_initialize` if needed. `group` has one character per byte."""
        pid = self._processes.pmxcfs_pid

        def request(daemon: CorosyncDaemon) -> CpgResponse:
            return daemon.cpg_join(self._processes.now_ns, self._client, pid, group)

        if self._is_open:
            self._send(request, cause)
        else:
            self._post_later(COROSYNC, partial(self._connect, request, cause))

    def leave(self, cause: EventId) -> None:
        self._send(lambda daemon: daemon.cpg_leave(self._processes.now_ns, self._client), cause)

    def mcast(self, payload: bytes, cause: EventId) -> None:
        """Call `cpg_mcast_joined`. The result OK means only that the message is in shared memory."""
        daemon = self._processes.daemon
        if self._is_open and daemon is not None and daemon.flow.blocks_senders:
            self._reply_immediately(corosync.CpgError.TRY_AGAIN, cause)
            return
        is_queued = self._send(
            lambda daemon: daemon.cpg_mcast(self._processes.now_ns, self._client, payload), cause, expects_reply=False
        )
        if is_queued:
            self._reply_immediately(corosync.CpgError.OK, cause)

    def close(self, cause: EventId, *, died: bool) -> None:
        """Close the connection, either with `cpg_finalize` or because pmxcfs `died`.

        Corosync still processes the requests that precede a finalize, but not those of a dead client.
        """
        self.closed = True
        self._is_finalized = not died
        task = ThreadTask(COROSYNC, partial(self._disconnect, self._processes.daemon, cause))
        if died:
            self._requests.clear()
            self._processes.post(task)
        else:
            self._processes.scheduler.after(IPC_NS, self._processes.post, task)

    # Replies

    def _reply_immediately(self, error: corosync.CpgError, cause: EventId) -> None:
        """Return a result from the library in the calling thread, without involving corosync."""

        def answer() -> None:
            # The call also returns if another thread has finalized the connection in the meantime.
            if self._is_finalized or not self.closed:
                self._deliver_reply(error, cause)

        self._processes.scheduler.after(0, self._processes.run_on_worker_thread, PMXCFS, answer)

    def _deliver_reply(self, error: corosync.CpgError, cause: EventId) -> None:
        processes = self._processes
        if processes.pmxcfs is not None:
            outputs = processes.pmxcfs.cpg_result(processes.now_ns, self._client, error)
            processes.execute_effects(PMXCFS, outputs, cause)

    # Requests

    def _connect(self, request: CpgRequest, cause: EventId) -> None:
        error = corosync.CpgError.LIBRARY
        daemon = self._processes.daemon
        if daemon is not None:
            error, outputs = daemon.connect(self._processes.now_ns, self._client)
            self._processes.execute_effects(COROSYNC, outputs, cause)
        if error is corosync.CpgError.OK:
            self._is_open = True
            self._send(request, cause)
        else:
            self._post_later(PMXCFS, partial(self._deliver_reply, error, cause))

    def _disconnect(self, daemon: CorosyncDaemon | None, cause: EventId) -> None:
        if daemon is None or daemon is not self._processes.daemon:  # A restarted corosync never had this connection.
            return
        while self._requests and not daemon.flow.blocks_senders:
            request = self._requests.popleft()
            _, outputs = request.run(daemon)
            self._processes.execute_effects(COROSYNC, outputs, request.cause)
        _, outputs = daemon.cpg_disconnect(self._processes.now_ns, self._client)
        self._processes.execute_effects(COROSYNC, outputs, cause)

    def _send(self, request: CpgRequest, cause: EventId, *, expects_reply: bool = True) -> bool:
        """Queue a request and wake corosync. If there is no connection, fail the call and return False."""
        if not self._is_open:
            no_daemon = self._processes.daemon is None
            self._reply_immediately(corosync.CpgError.LIBRARY if no_daemon else corosync.CpgError.BAD_HANDLE, cause)
            return False
        self._requests.append(_QueuedRequest(request, cause, expects_reply))
        self._wake_corosync(IPC_NS)
        return True

    def resume_requests(self) -> None:
        """Wake corosync to read the remaining requests after flow control has ended."""
        if self._requests:
            self._wake_corosync(0)

    def _wake_corosync(self, delay_ns: int) -> None:
        if not self._is_dispatch_scheduled:
            self._is_dispatch_scheduled = True
            self._post_later(COROSYNC, self._dispatch, delay_ns)

    def _dispatch(self) -> None:
        """Let corosync process a batch of requests. The batch shrinks as its send queue fills."""
        daemon = self._processes.daemon
        thread = self._processes.threads[COROSYNC]
        self._is_dispatch_scheduled = False
        if daemon is None:
            return
        for _ in range(REQUESTS_PER_EVENT[daemon.flow.level]):
            if daemon.flow.blocks_senders or not self._requests or thread.blocked:
                break
            request = self._requests.popleft()
            error, outputs = request.run(daemon)
            self._processes.execute_effects(COROSYNC, outputs, request.cause)
            if request.expects_reply:
                self._post_later(PMXCFS, partial(self._deliver_reply, error, request.cause))
        if self._requests and not daemon.flow.blocks_senders:
            self._wake_corosync(0)

    # Events

    @property
    def unread_count(self) -> int:
        """The number of unread events, excluding the event that pmxcfs is about to read."""
        if self._events and self._is_read_scheduled:
            return len(self._events) - 1
        return len(self._events)

    def deliver(self, body: CpgEvent, event: EventId) -> None:
        if self._is_open:
            self._events.append((body, event))
            self._unread_bytes += get_cpg_event_size(body)
            if self._overflow_count or self._unread_bytes > RING_BUFFER_BYTES:
                self._overflow_count += 1
            if not self._is_read_scheduled:
                self._is_read_scheduled = True
                self._post_later(PMXCFS, self._read_event)

    def _read_event(self) -> None:
        """Pass one event to pmxcfs, as `cpg_dispatch` does, and schedule the next event."""
        processes = self._processes
        pmxcfs_daemon = self._processes.pmxcfs
        self._is_read_scheduled = False
        body, event = self._events.popleft()
        self._unread_bytes -= get_cpg_event_size(body)
        if self._overflow_count and self._unread_bytes <= RING_BUFFER_BYTES:
            text = f"Q empty, queued:0 sent:{self._overflow_count}."
            processes.record(event, Log(LogLevel.INFO, "MAIN", text))
            self._overflow_count = 0
        if pmxcfs_daemon is not None:
            processes.execute_effects(PMXCFS, pmxcfs_daemon.cpg_event(processes.now_ns, body), event)
        if self._events and not self.closed:
            self._is_read_scheduled = True
            self._post_later(PMXCFS, self._read_event, 0)


class LocalIpc:
    """The IPC connections between corosync and pmxcfs on one host.

    It passes the CPG calls of pmxcfs to corosync, and passes CPG events and quorum changes back. Create it with the
    host's process table, `processes`, and then add this object's `effect_handlers` and `listeners` to the dictionaries
    with the same names in `processes`.
    """

    def __init__(self, processes: HostProcesses) -> None:
        self._processes = processes
        self._connections = [_CpgConnection(processes, client) for client in (0, 1)]
        """The CPG connections, indexed by the client numbers in `totemviz.protocols.pmxcfs.effects`."""
        self.quorum_event = NO_CAUSE
        """The ID of the event at which this node last gained or lost quorum, or `NO_CAUSE`."""
        self.effect_handlers: EffectHandlers = {
            pmxcfs.CpgCall: self._handle_cpg_call,
            corosync.CpgDelivered: self._record_delivery,
        }
        self.listeners: ObservationListeners = {
            corosync.CpgConfchg: self._deliver_event,
            corosync.QueueLevelChanged: self._resume_requests,
            corosync.SyncCompleted: self._on_sync_completed,
        }

    def count_unread(self, process: str) -> int:
        """Return the number of CPG events that are queued for the process with this name. Only `pmxcfs` has any.

        An event that the process is about to read isn't counted.
        """
        return sum(connection.unread_count for connection in self._connections) if process == PMXCFS else 0

    def _handle_cpg_call(self, process: str, request: pmxcfs.CpgCall, cause: EventId) -> None:
        connection = self._connections[request.client]
        if request.call == "join":
            connection.join(request.group + "\0", cause)  # The group name includes its terminating NUL.
        elif request.call == "leave":
            connection.leave(cause)
        elif request.call == "mcast":
            connection.mcast(request.payload, cause)
        else:
            self._replace_connection(request.client).close(cause, died=False)

    def _replace_connection(self, client: int) -> _CpgConnection:
        """Replace a client's connection with a new one, and return the old, closed connection."""
        replaced = self._connections[client]
        self._connections[client] = _CpgConnection(self._processes, client)
        replaced.closed = True
        return replaced

    # Notifications from corosync

    def _record_delivery(self, process: str, body: corosync.CpgDelivered, cause: EventId) -> EventId:
        """Record a delivery and pass it to pmxcfs.

        In each sync, every node sends its 128 KiB cluster log, which is mostly zeros. In a large cluster, these zeros
        would take up much of the timeline's memory, so they aren't recorded.
        """
        recorded = body
        if len(body.payload) > _MIN_OMITTED_ZERO_BYTES:
            payload = _omit_trailing_zeros(body.payload)
            recorded = replace(body, payload=payload, omitted_zeros=len(body.payload) - len(payload))
        event = self._processes.record(cause, recorded)
        self._deliver_event(body, event)
        return event

    def _deliver_event(self, body: CpgEvent, event: EventId) -> None:
        self._connections[body.client].deliver(body, event)

    def _resume_requests(self, _: object, event: EventId) -> None:
        for connection in self._connections:
            connection.resume_requests()

    def notify_quorum_change(self, body: corosync.QuorumChanged, event: EventId) -> None:
        """Pass the quorum state in `body` on to pmxcfs, if it is running. `event` is the ID of the change's event."""
        self.quorum_event = event
        self._processes.post_pmxcfs(event, lambda pmxcfs: pmxcfs.set_quorum(self._processes.now_ns, body.quorate))

    def _on_sync_completed(self, body: corosync.SyncCompleted, event: EventId) -> None:
        self._resume_requests(body, event)
        self.connect_pmxcfs(event)

    def connect_pmxcfs(self, cause: EventId) -> None:
        """Notify pmxcfs that corosync accepts connections, and send it the current quorum state.

        Nothing happens if pmxcfs isn't running.
        """
        daemon = self._processes.daemon
        has_votequorum = daemon is None or daemon.conf.has_quorum
        if daemon is not None and has_votequorum:
            quorate = daemon.votequorum.quorate
            self._processes.post_pmxcfs(cause, lambda pmxcfs: pmxcfs.set_quorum(self._processes.now_ns, quorate))
        self._processes.post_pmxcfs(
            cause, lambda pmxcfs: pmxcfs.corosync_available(self._processes.now_ns, has_quorum_provider=has_votequorum)
        )

    # Process exits

    def handle_pmxcfs_exit(self, cause: EventId) -> None:
        """Close the connections of a pmxcfs that has exited, as the kernel does."""
        for client in range(len(self._connections)):
            self._replace_connection(client).close(cause, died=True)

    def handle_corosync_exit(self, cause: EventId) -> None:
        """Drop all connections, and notify pmxcfs that corosync is gone."""
        for client in range(len(self._connections)):
            self._replace_connection(client)
        if self._processes.pmxcfs is not None:
            self._processes.post_pmxcfs(cause, lambda pmxcfs: pmxcfs.corosync_lost(self._processes.now_ns))
