"""Between the processes of one host: pmxcfs' two CPG connections, and what corosync tells of quorum.

A connection is shared memory: putting a request into it or reading an event from it takes no time and needs nobody.
Waking the other side takes two context switches (``IPC_NS``), and the other side must run. So a pmxcfs that is stopped
leaves its events where they are, and a corosync that is stopped leaves the requests.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, TypeAlias

from totemviz.corosync import effects as corosync
from totemviz.corosync.daemon import Daemon
from totemviz.corosync.flow_control import REQUESTS_PER_EVENT
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.sim.host.processes import IPC_NS, Processes
from totemviz.sim.host.threads import COROSYNC, PMXCFS, Actions, Job, Listeners
from totemviz.totem.effects import Level, Log

ClientEvent: TypeAlias = corosync.CpgConfchg | corosync.CpgDelivered
Answer: TypeAlias = tuple[corosync.CpgError, list[Any]]
Request: TypeAlias = Callable[[Daemon], Answer]


RING_BYTES = 1 << 20
"""What a connection's shared memory holds; events beyond it wait in corosync's own memory, without a limit."""

EVENT_BYTES, MEMBER_BYTES = 184, 24
"""Of each event besides what it carries, and of each member it names (``ipc_cpg.h``)."""


def event_size(event: ClientEvent) -> int:
    """Bytes that an event takes in its connection."""
    if isinstance(event, corosync.CpgDelivered):
        return EVENT_BYTES + len(event.payload)
    return EVENT_BYTES + MEMBER_BYTES * (len(event.members) + len(event.left) + len(event.joined))


class _Connection:
    """What cpg_initialize gives pmxcfs: opened by the first join. Once it is ``closed`` nothing comes any more.

    Answers and events come in the order of the calls.
    """

    def __init__(self, processes: Processes, client: int) -> None:
        self.closed = False
        self._processes = processes
        self._client = client
        self._is_open = self._reading = self._dispatching = False
        self._requests: deque[tuple[Request, int, bool]] = deque()
        """Each with its cause, and whether it is answered."""
        self._events: deque[tuple[ClientEvent, int]] = deque()
        self._unread_bytes = self._queued = 0

    def _unless_closed(self, run: Callable[[], None]) -> None:
        if not self.closed:
            run()

    def _later(self, process: str, run: Callable[[], None], delay_ns: int = IPC_NS) -> None:
        """Have the main loop of a process do something when it runs."""
        job = Job(process, partial(self._unless_closed, run))
        self._processes.scheduler.after(delay_ns, self._processes.post, job)

    # ----------------------------------------------------------------------------------------------------- the calls

    def join(self, group: str, cause: int) -> None:
        """cpg_initialize, if there is no connection yet, and cpg_join; ``group`` has one character per byte."""
        pid = self._processes.pmxcfs_pid

        def request(daemon: Daemon) -> Answer:
            return daemon.cpg_join(self._processes.now_ns, self._client, pid, group)

        if self._is_open:
            self._send(request, cause)
        else:
            self._later(COROSYNC, partial(self._connect, request, cause))

    def leave(self, cause: int) -> None:
        self._send(lambda daemon: daemon.cpg_leave(self._processes.now_ns, self._client), cause)

    def mcast(self, payload: bytes, cause: int) -> None:
        """cpg_mcast_joined, answered by the library. OK: the message is in shared memory, nothing more."""
        daemon = self._processes.daemon
        if self._is_open and daemon is not None and daemon.flow.senders_wait:
            self._answer_at_once(corosync.CpgError.TRY_AGAIN, cause)
        elif self._send(
            lambda daemon: daemon.cpg_mcast(self._processes.now_ns, self._client, payload), cause, is_answered=False
        ):
            self._answer_at_once(corosync.CpgError.OK, cause)

    def close(self, cause: int, *, died: bool) -> None:
        """cpg_finalize, or pmxcfs died. Corosync notices when it runs.

        A finalize is a request like others, so what was sent before it still counts; a dead client's is not read.
        """
        self.closed = True
        if died:
            self._requests.clear()
            self._processes.post(Job(COROSYNC, partial(self._disconnect, cause)))
        else:
            job = Job(COROSYNC, partial(self._disconnect, cause))
            self._processes.scheduler.after(IPC_NS, self._processes.post, job)

    # ------------------------------------------------------------------------------------------------------- answers

    def _answer_at_once(self, error: corosync.CpgError, cause: int) -> None:
        """The library returns at once, in whatever thread called it."""
        answer = partial(self._unless_closed, partial(self._answered, error, cause))
        self._processes.scheduler.after(0, self._processes.run_beside, PMXCFS, answer)

    def _answered(self, error: corosync.CpgError, cause: int) -> None:
        processes = self._processes
        if processes.pmxcfs is not None:
            outputs = processes.pmxcfs.cpg_result(processes.now_ns, self._client, error)
            processes.carry_out(PMXCFS, outputs, cause)

    # ------------------------------------------------------------------------------------------------------ requests

    def _connect(self, request: Request, cause: int) -> None:
        error, daemon = corosync.CpgError.LIBRARY, self._processes.daemon
        if daemon is not None:
            error, outputs = daemon.connect(self._processes.now_ns, self._client)
            self._processes.carry_out(COROSYNC, outputs, cause)
        if error is corosync.CpgError.OK:
            self._is_open = True
            self._send(request, cause)
        else:
            self._later(PMXCFS, partial(self._answered, error, cause))

    def _disconnect(self, cause: int) -> None:
        daemon = self._processes.daemon
        if daemon is None:
            return
        while self._requests and not daemon.flow.senders_wait:
            request, why, _ = self._requests.popleft()
            self._processes.carry_out(COROSYNC, request(daemon)[1], why)
        _, outputs = daemon.cpg_disconnect(self._processes.now_ns, self._client)
        self._processes.carry_out(COROSYNC, outputs, cause)

    def _send(self, request: Request, cause: int, *, is_answered: bool = True) -> bool:
        """Put a request into the connection and wake corosync; False, and an answer, if there is none."""
        if not self._is_open:
            no_daemon = self._processes.daemon is None
            self._answer_at_once(corosync.CpgError.LIBRARY if no_daemon else corosync.CpgError.BAD_HANDLE, cause)
            return False
        self._requests.append((request, cause, is_answered))
        self._wake_corosync(IPC_NS)
        return True

    def senders_may_go_on(self) -> None:
        """Flow control is off again: corosync reads what is left."""
        if self._requests:
            self._wake_corosync(0)

    def _wake_corosync(self, delay_ns: int) -> None:
        if not self._dispatching:
            self._dispatching = True
            self._later(COROSYNC, self._dispatch, delay_ns)

    def _dispatch(self) -> None:
        """The connection is readable: corosync reads a few requests, fewer the fuller its send queue is."""
        daemon, thread = self._processes.daemon, self._processes.threads[COROSYNC]
        self._dispatching = False
        if daemon is None:
            return
        for _ in range(REQUESTS_PER_EVENT[daemon.flow.level]):
            if daemon.flow.senders_wait or not self._requests or thread.blocked:
                break
            request, cause, is_answered = self._requests.popleft()
            error, outputs = request(daemon)
            self._processes.carry_out(COROSYNC, outputs, cause)
            if is_answered:
                self._later(PMXCFS, partial(self._answered, error, cause))
        if self._requests and not daemon.flow.senders_wait:
            self._wake_corosync(0)

    # -------------------------------------------------------------------------------------------------------- events

    @property
    def unread(self) -> int:
        """Events that pmxcfs has not read, besides the one it is about to read."""
        return len(self._events) - self._reading if self._events else 0

    def deliver(self, body: ClientEvent, event: int) -> None:
        if self._is_open:
            self._events.append((body, event))
            self._unread_bytes += event_size(body)
            self._queued += self._queued > 0 or self._unread_bytes > RING_BYTES
            if not self._reading:
                self._reading = True
                self._later(PMXCFS, self._read)

    def _read(self) -> None:
        """cpg_dispatch: one event, then another turn."""
        processes, machine = self._processes, self._processes.pmxcfs
        self._reading = False
        body, event = self._events.popleft()
        self._unread_bytes -= event_size(body)
        if self._queued and self._unread_bytes <= RING_BYTES:
            text = f"Q empty, queued:0 sent:{self._queued}."
            processes.record(event, Log(Level.INFO, "MAIN", text))
            self._queued = 0
        if machine is not None:
            processes.carry_out(PMXCFS, machine.cpg_event(processes.now_ns, body), event)
        if self._events and not self.closed:
            self._reading = True
            self._later(PMXCFS, self._read, 0)


class LocalIpc:
    """Carries out the machines' effects that go from one process to another."""

    def __init__(self, processes: Processes) -> None:
        self._processes = processes
        self._connections = [_Connection(processes, client) for client in (0, 1)]
        """By client, see ``totemviz.pmxcfs.effects``."""
        self.quorum_event = -1
        """The event with which this node got or lost its quorum last."""
        self.actions: Actions = {
            pmxcfs.CpgCall: self._cpg_call,
        }
        self.listeners: Listeners = {
            corosync.CpgConfchg: self._client_event,
            corosync.CpgDelivered: self._client_event,
            corosync.QueueLevelChanged: self._senders_may_go_on,
            corosync.SyncCompleted: self._sync_completed,
        }

    def unread(self, process: str) -> int:
        """Events that a process has not read yet, besides those it is about to read."""
        return sum(connection.unread for connection in self._connections) if process == PMXCFS else 0

    def _cpg_call(self, process: str, request: pmxcfs.CpgCall, cause: int) -> None:
        connection = self._connections[request.client]
        if request.call == "join":
            connection.join(request.group + "\0", cause)
        elif request.call == "leave":
            connection.leave(cause)
        elif request.call == "mcast":
            connection.mcast(request.payload, cause)
        else:
            self._renew(request.client).close(cause, died=False)

    def _renew(self, client: int) -> _Connection:
        """Another connection in the place of one that is no use any more."""
        old, self._connections[client] = self._connections[client], _Connection(self._processes, client)
        old.closed = True
        return old

    # ------------------------------------------------------------------------------------------- what corosync says

    def _client_event(self, body: ClientEvent, event: int) -> None:
        self._connections[body.client].deliver(body, event)

    def _senders_may_go_on(self, _: object, event: int) -> None:
        for connection in self._connections:
            connection.senders_may_go_on()

    def quorum_changed(self, body: corosync.QuorumChanged, event: int) -> None:
        """The node has its quorum, or lost it: pmxcfs is told."""
        self.quorum_event = event
        self._processes.post_pmxcfs(event, lambda pmxcfs: pmxcfs.quorum(self._processes.now_ns, body.quorate))

    def _sync_completed(self, body: corosync.SyncCompleted, event: int) -> None:
        self._senders_may_go_on(body, event)
        self.connect_pmxcfs(event)

    def connect_pmxcfs(self, cause: int) -> None:
        """Corosync accepts connections; a client that tracks quorum is told the present state at once."""
        daemon = self._processes.daemon
        votes = daemon is None or daemon.conf.has_quorum
        if daemon is not None and votes:
            quorate = daemon.votequorum.quorate
            self._processes.post_pmxcfs(cause, lambda pmxcfs: pmxcfs.quorum(self._processes.now_ns, quorate))
        self._processes.post_pmxcfs(
            cause, lambda pmxcfs: pmxcfs.corosync_available(self._processes.now_ns, votes=votes)
        )

    # ---------------------------------------------------------------------------------------------- lives and deaths

    def pmxcfs_died(self, cause: int) -> None:
        """Its connections are closed by the kernel."""
        for client in range(len(self._connections)):
            self._renew(client).close(cause, died=True)

    def corosync_died(self, cause: int) -> None:
        """All connections are broken."""
        for client in range(len(self._connections)):
            self._renew(client)
        if self._processes.pmxcfs is not None:
            self._processes.post_pmxcfs(cause, lambda pmxcfs: pmxcfs.corosync_lost(self._processes.now_ns))
