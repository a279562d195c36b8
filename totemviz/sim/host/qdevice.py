"""The QDevice: an external QNetd host, and the corosync-qdevice daemon on each node.

`corosync.qnetd` decides who gets the vote, and this module simulates the timing. A node's daemon registers with
votequorum, connects to QNetd, and reports each new membership. It polls votequorum when it gets an answer, and then at
intervals of half the device timeout.

Each side detects failures on its own. The node gives up if a heartbeat is unanswered when the next one is due. QNetd
gives up after 1.5 heartbeat intervals of silence. The sources are `qdevice-net-*.c` and `qnetd-client-dpd-timer.c` in
corosync-qdevice 3.0.3.

Event IDs increase over time, so `max` picks the most recent of several possible causes.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

from totemviz.events.events import NO_CAUSE, Body, EventId, ProcessStarted, QdeviceVoted, QnetdConnectionsChanged
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.corosync.qnetd import Qnetd
from totemviz.protocols.corosync.votequorum import Votequorum
from totemviz.protocols.totem.effects import Log, LogLevel, RingId
from totemviz.sentinels import QNETD_ID
from totemviz.sim.host.processes import HostProcesses, ResultCallback
from totemviz.sim.host.threads import COROSYNC, ObservationListeners
from totemviz.sim.net.links import Link, Network
from totemviz.sim.scheduler import Scheduler
from totemviz.units import MS, SECOND

QDEVICE_NAME = "Qdevice"
QDEVICE_PROCESS = "corosync-qdevice"
QDEVICE_EXIT_NS = 10 * MS
"""The assumed time from the daemon's last request until systemd has seen it exit."""
RETRY_NS = SECOND
"""How long the daemon waits before it retries a request that corosync has rejected or blocked."""

# The initial TCP retransmission timeouts for data and for a SYN. They double on each retry.
RESEND_NS = 200 * MS
CONNECT_NS = SECOND

_MIN_HEARTBEAT_MS = 1000
_MAX_HEARTBEAT_MS = 120_000


def get_heartbeat_interval_ns(conf: CorosyncConf) -> int:
    """Return the interval between QDevice heartbeats, which is 80% of the device timeout, within limits."""
    interval_ms = conf.quorum.device_timeout_ms * 80 // 100
    return min(max(interval_ms, _MIN_HEARTBEAT_MS), _MAX_HEARTBEAT_MS) * MS


class QnetdConnection:
    """A node's TCP connection to QNetd, which carries messages in both directions.

    The node's daemon creates a connection for each attempt to connect, and both ends call `send`. Messages arrive in
    order, but only while the network works in both directions and the QNetd host is on. TCP is assumed to make up for
    any packet loss below 100% without a delay.

    Args:
        node: The corosync-qdevice daemon at the node's end.
        server: The QNetd host at the other end.

    Attributes:
        heard_ns: The virtual time at which QNetd last received a message on this connection.
        is_closed: Whether the node has closed the connection.
    """

    def __init__(self, node: QdeviceDaemon, server: QnetdServer) -> None:
        self.node = node
        self._server = server
        self._reset_counts = node.reset_count, server.reset_count
        self._unsent: list[tuple[Callable[..., None], Any]] = []
        """The handler and the arguments of each message that is waiting for the network."""
        self._last_arrival_ns = 0
        self.is_closed = False
        self.heard_ns = 0

    def send(self, handler: Callable[..., None], *args: Any, retry_ns: int = RESEND_NS) -> None:
        """Send a message, which calls `handler(connection, *args)` on arrival.

        If the network path is down, the message is retried after `retry_ns`, and the delay doubles with each attempt.
        The message is lost if the connection is closed or either host has lost power since it was opened.
        """
        self._unsent.append((handler, args))
        if len(self._unsent) == 1:  # Otherwise, a retry is already scheduled.
            self._transmit(retry_ns)

    def _transmit(self, retry_ns: int) -> None:
        """Deliver the queued messages, or retry later. Nothing is sent after either host loses power."""
        has_lost_power = self._reset_counts != (self.node.reset_count, self._server.reset_count)
        if self.is_closed or has_lost_power:
            return
        outbound, inbound = self._links
        is_path_down = any(link.cut or link.loss_percent == 100 for link in (outbound, inbound))
        if is_path_down or not self._server.powered:
            self._server.scheduler.after(retry_ns, self._transmit, 2 * retry_ns)
            return
        scheduler = self._server.scheduler
        # TCP preserves message order, even if the delay has just decreased.
        self._last_arrival_ns = max(self._last_arrival_ns, scheduler.now_ns + outbound.delay_ns)
        for handler, args in self._unsent:
            scheduler.at(self._last_arrival_ns, handler, self, *args)
        self._unsent.clear()

    @property
    def _links(self) -> tuple[Link, Link]:
        links = self._server.network.links
        nodeid = self.node.nodeid
        return links[nodeid, QNETD_ID], links[QNETD_ID, nodeid]

    @property
    def changed_by(self) -> EventId:
        """The ID of the event that last changed the network path or the power of the QNetd host."""
        return max(*(link.changed_by for link in self._links), self._server.powered_by)


class QnetdServer:
    """The external host that runs corosync-qnetd, which decides which nodes get the QDevice's vote.

    A new server is powered on. Pass it to the `QdeviceDaemon` of each node, which connects to it.

    Args:
        conf: The cluster's initial configuration.
        network: The network, which must have links to the QNetd host.
        scheduler: The scheduler of the simulation.
        make_rng: Returns the seeded random generator with a given name.
        record: Records an event, given its cause and body, and returns the event ID.
        cause: The ID of the event that powered on the host.
    """

    def __init__(
        self,
        conf: CorosyncConf,
        network: Network,
        scheduler: Scheduler,
        make_rng: Callable[[str], Random],
        record: Callable[[EventId, Body], EventId],
        cause: EventId,
    ) -> None:
        self.conf = conf
        self.network = network
        self.scheduler = scheduler
        self.make_rng = make_rng
        self._record = record
        self._heartbeat_ns = get_heartbeat_interval_ns(conf)
        self._dead_peer_timeout_ns = self._heartbeat_ns * 3 // 2
        self.reset_count = 0
        self.set_power(True, cause)

    def set_power(self, powered: bool, cause: EventId) -> None:
        """Power the host on (True) or off (False). Every call drops all connections without notifying the nodes."""
        self.powered = powered
        self.powered_by = cause
        if not powered:
            self.reset_count += 1
        self._connections: dict[int, QnetdConnection] = {}
        quorum = self.conf.quorum
        self._qnetd = Qnetd(
            quorum.device_algorithm, quorum.device_tie_breaker, self._send_vote, self._schedule_decision
        )
        self._record_clients(cause)

    def _record_clients(self, cause: EventId) -> None:
        """Record which nodes are currently connected."""
        self._reply_cause = self._record(cause, QnetdConnectionsChanged(tuple(sorted(self._connections)), self.powered))

    def _is_current(self, connection: QnetdConnection) -> bool:
        return self._connections.get(connection.node.nodeid) is connection

    # Messages from nodes

    def connect(self, connection: QnetdConnection, cause: EventId) -> None:
        """Accept a node's connection, or reject it if the node's old connection hasn't timed out yet."""
        cause = max(cause, connection.changed_by)  # An attempt that began during a fault gets through after the repair.
        nodeid = connection.node.nodeid
        if nodeid in self._connections:
            connection.send(connection.node.handle_disconnect, cause)
            return
        self._connections[nodeid] = connection
        connection.heard_ns = self.scheduler.now_ns
        self._record_clients(cause)
        self.scheduler.after(self._dead_peer_timeout_ns, self._check_dead_peer, connection)
        connection.send(connection.node.handle_connected, cause)

    def receive(self, connection: QnetdConnection, message: Callable[[Qnetd], None], cause: EventId) -> None:
        """Handle a node's message by calling `message(qnetd)`, unless the connection has been replaced or closed."""
        if self._is_current(connection):
            connection.heard_ns = self.scheduler.now_ns
            self._reply_cause = cause
            message(self._qnetd)

    def handle_heartbeat(self, connection: QnetdConnection) -> None:
        """Reply to a node's heartbeat on `connection`, unless QNetd has already dropped that connection."""
        self.receive(connection, lambda _: connection.send(connection.node.handle_heartbeat_reply), self._reply_cause)

    def disconnect(self, connection: QnetdConnection, cause: EventId) -> None:
        """Remove a connection that was closed or has timed out, and let QNetd reconsider the votes of the other nodes.

        Nothing happens if QNetd has already dropped the connection.
        """
        if self._is_current(connection):
            del self._connections[connection.node.nodeid]
            self._record_clients(cause)
            self._qnetd.handle_disconnect(connection.node.nodeid)

    def _check_dead_peer(self, connection: QnetdConnection) -> None:
        """Disconnect a node that has been silent for too long, or schedule the next check."""
        if self._is_current(connection):
            left_ns = connection.heard_ns + self._dead_peer_timeout_ns - self.scheduler.now_ns
            if left_ns > 0:
                self.scheduler.after(left_ns, self._check_dead_peer, connection)
            else:
                self.disconnect(connection, max(connection.node.changed_by, connection.changed_by))

    # Replies

    def _send_vote(self, nodeid: int, vote: bool | None) -> None:
        connection = self._connections[nodeid]
        connection.send(connection.node.handle_vote, self._qnetd.clients[nodeid].ring_id, vote, self._reply_cause)

    def _schedule_decision(self, nodeid: int) -> None:
        """Repeat the `lms` decision for a node after a quarter of the heartbeat interval."""
        connection = self._connections[nodeid]

        def decide() -> None:
            if self._is_current(connection):
                self._qnetd.decide(nodeid)

        self.scheduler.after(self._heartbeat_ns // 4, decide)


class QdeviceDaemon:
    """The corosync-qdevice daemon of one node, which asks QNetd for its vote and passes it to votequorum.

    The host must add this object's `listeners` to `processes.listeners`, and call `start` and `stop` when corosync
    starts and exits.

    Args:
        processes: The node's process table.
        server: The QNetd host to connect to.

    Attributes:
        changed_by: The ID of the event that last stopped or blocked the daemon, or `NO_CAUSE`.
    """

    def __init__(self, processes: HostProcesses, server: QnetdServer) -> None:
        self._processes = processes
        self._server = server
        self._heartbeat_ns = get_heartbeat_interval_ns(server.conf)
        self._poll_ns = server.conf.quorum.device_timeout_ms * MS // 2
        self.nodeid = processes.info.nodeid
        self.changed_by = NO_CAUSE
        self._stop_count = 0
        self._connection: QnetdConnection | None = None
        self._is_connected = False
        self._is_heartbeat_answered = False
        self._is_polling = False
        self._membership: corosync.QdeviceVoteRequested | None = None
        self._vote: bool | None = None
        """Whether QNetd has granted its vote, or None while it hasn't decided."""
        self._vote_event = NO_CAUSE
        self.listeners: ObservationListeners = {corosync.QdeviceVoteRequested: self._on_new_membership}

    @property
    def reset_count(self) -> int:
        """The number of times that the node has lost power or been reset."""
        return self._processes.reset_count

    @property
    def is_running(self) -> bool:
        """Whether the daemon is running and has registered with corosync."""
        daemon = self._processes.daemon
        return daemon is not None and daemon.votequorum.device.registered

    def start(self, cause: EventId) -> None:
        """Start the daemon if corosync is running with a valid QDevice configuration."""
        daemon = self._processes.daemon
        if daemon is not None and not daemon.conf.qdevice_fixes:
            started = ProcessStarted(QDEVICE_PROCESS, self._processes.next_pid())
            self._register(self._processes.record(cause, started))
            self._poll_regularly()

    def shut_down(self, cause: EventId) -> None:
        """Unregister from votequorum and stop, as on SIGTERM. Call this on the thread of a running corosync."""
        processes = self._processes
        assert processes.daemon is not None
        _, outputs = processes.daemon.call_votequorum(
            processes.now_ns, lambda votequorum: votequorum.device.unregister()
        )
        processes.execute_effects(COROSYNC, outputs, cause)
        self.stop(cause)

    def stop(self, cause: EventId) -> None:
        """Stop the daemon. QNetd is notified unless the node has lost power."""
        if self._connection is not None and self._processes.powered:
            self._send(QnetdServer.disconnect, cause)
        self.changed_by = cause
        self._stop_count += 1
        self._connection = None
        self._membership = None
        self._vote = None
        self._is_connected = False
        self._is_polling = False

    def _schedule(self, delay_ns: int, handler: Callable[..., None], *args: Any) -> None:
        """Call `handler(*args)` after a delay, unless the daemon has stopped by then."""
        stop_count = self._stop_count

        def due() -> None:
            if stop_count == self._stop_count:
                handler(*args)

        self._processes.scheduler.after(delay_ns, due)

    # Communication with votequorum

    def _call_votequorum(
        self, cause: EventId, request: Callable[[Votequorum], CpgError], on_result: ResultCallback
    ) -> None:
        processes = self._processes
        processes.call_corosync(cause, lambda daemon: daemon.call_votequorum(processes.now_ns, request), on_result)

    def _register(self, cause: EventId) -> None:
        def retry_on_error(error: CpgError) -> None:
            if error is not CpgError.OK:
                self._schedule(RETRY_NS, self._register, cause)

        self._call_votequorum(cause, lambda votequorum: votequorum.device.register(QDEVICE_NAME), retry_on_error)

    def _on_new_membership(self, membership: corosync.QdeviceVoteRequested, event: EventId) -> None:
        """Ask QNetd to vote on a new membership. A node that isn't connected loses the vote."""
        self._membership = membership
        if self._connection is None:
            self._connect(event)
        elif self._is_connected:
            self._send_membership(event)
        elif self._vote:
            self._set_vote(False, event)

    def notify_quorum_change(self, event: EventId) -> None:
        """Ask QNetd to decide on its vote again, because the node has gained or lost quorum.

        `event` is the ID of the event that recorded the change. Nothing happens unless the daemon is connected.
        """
        if self._is_connected:
            self._send_message(lambda qnetd: qnetd.decide(self.nodeid), event)

    def _set_vote(self, vote: bool | None, cause: EventId) -> None:
        """Store the vote and report it to votequorum. None suspends polling until there is a decision."""
        self._vote = vote
        self._vote_event = cause
        if vote is not None:
            self._poll()

    def _poll_regularly(self) -> None:
        if self._vote is not None:
            self._poll()
        self._schedule(self._poll_ns, self._poll_regularly)

    def _poll(self) -> None:
        vote = bool(self._vote)
        membership = self._membership

        def poll(votequorum: Votequorum) -> CpgError:
            # Corosync ignores a poll for an old membership.
            is_old = membership is None or votequorum.ring_id != membership.ring_id
            return CpgError.INVALID_PARAM if is_old else votequorum.device.poll(vote)

        def finish_poll(_: CpgError) -> None:
            self._is_polling = False

        self._is_polling = True  # The call blocks, so the daemon hangs whenever corosync does.
        self._call_votequorum(self._vote_event, poll, finish_poll)

    # Communication with QNetd

    def _send(self, handler: Callable[..., None], *args: Any) -> None:
        if self._connection is not None:
            self._connection.send(partial(handler, self._server), *args)

    def _send_message(self, message: Callable[[Qnetd], None], cause: EventId) -> None:
        self._send(QnetdServer.receive, message, cause)

    def _is_current(self, connection: QnetdConnection) -> bool:
        return self._connection is connection and not connection.is_closed

    def _connect(self, cause: EventId) -> None:
        connection = self._connection = QnetdConnection(self, self._server)
        connection.send(self._server.connect, cause, retry_ns=CONNECT_NS)
        self._schedule(self._heartbeat_ns, self._handle_connect_timeout, connection)

    def _handle_connect_timeout(self, connection: QnetdConnection) -> None:
        if not self._is_connected:
            self._drop_connection(connection, connection.changed_by, pause_ns=0, log_message="Connect timeout")

    def handle_connected(self, connection: QnetdConnection, cause: EventId) -> None:
        """Start the heartbeat and report the membership to QNetd, which has just accepted `connection`.

        Nothing happens if the daemon has closed or replaced that connection in the meantime.
        """
        if self._is_current(connection):
            self._is_connected = True
            self._is_heartbeat_answered = True
            self._schedule(self._heartbeat_ns, self._send_heartbeat, connection)
            self._send_membership(cause)

    def _send_membership(self, cause: EventId) -> None:
        daemon = self._processes.daemon
        membership = self._membership
        if daemon is not None and membership is not None:
            self._set_vote(None, cause)
            nodes = frozenset(node.nodeid for node in daemon.conf.nodes)
            members = frozenset(membership.members)
            self._send_message(
                lambda qnetd: qnetd.handle_membership(self.nodeid, nodes, membership.ring_id, members), cause
            )

    def _send_heartbeat(self, connection: QnetdConnection) -> None:
        if not self._is_current(connection):
            return
        if self._is_polling:
            self.changed_by = self._processes.threads[COROSYNC].blocked_event
            self._schedule(RETRY_NS, self._send_heartbeat, connection)
        elif self._is_heartbeat_answered:
            self._is_heartbeat_answered = False
            self._send(QnetdServer.handle_heartbeat)
            self._schedule(self._heartbeat_ns, self._send_heartbeat, connection)
        else:
            cause = max(self.changed_by, connection.changed_by)  # QNetd also drops a daemon that was blocked.
            self.handle_disconnect(connection, cause, "Server didn't send echo reply message on time")

    def handle_heartbeat_reply(self, connection: QnetdConnection) -> None:
        """Note that QNetd has answered the last heartbeat, so that the connection doesn't time out.

        `connection` is unused. `QnetdConnection.send` passes it to every handler.
        """
        self._is_heartbeat_answered = True

    def handle_vote(self, connection: QnetdConnection, ring_id: RingId, vote: bool | None, cause: EventId) -> None:
        """Apply and acknowledge a vote from QNetd for the membership `ring_id`.

        `vote` is True if the vote is granted, False if it is withheld, or None if QNetd hasn't decided yet. A vote for
        an old membership is only acknowledged, and a vote on a closed or replaced connection is ignored.
        """
        if not self._is_current(connection) or self._membership is None:
            return
        if ring_id == self._membership.ring_id:
            if vote is not None:
                daemon = self._processes.daemon  # The QDevice's votes change when a node is added.
                votes = daemon.votequorum.table.qdevice.votes if vote and daemon is not None else 0
                cause = self._processes.record(cause, QdeviceVoted("granted" if vote else "withheld", votes))
            self._set_vote(vote, cause)
        self._send_message(lambda qnetd: qnetd.handle_acknowledgment(self.nodeid), cause)

    def handle_disconnect(self, connection: QnetdConnection, cause: EventId, log_message: str = "") -> None:
        """Drop a connection that failed or was rejected, and reconnect after a random delay.

        The node loses the QDevice's vote. If `log_message` isn't empty, it is logged as an error. Nothing happens if
        the connection is already closed or replaced.
        """
        rng = self._server.make_rng(f"qdevice/{self.nodeid}/{self._processes.now_ns}")
        pause_ns = rng.randrange(self._poll_ns * 9 // 10)
        self._drop_connection(connection, cause, pause_ns, log_message)

    def _drop_connection(self, connection: QnetdConnection, cause: EventId, pause_ns: int, log_message: str) -> None:
        """Close the connection, log any message, withdraw the vote, and reconnect after `pause_ns`."""
        if not self._is_current(connection):
            return
        if log_message:
            self._processes.record(cause, Log(LogLevel.ERROR, QDEVICE_PROCESS, log_message))
        self._send(QnetdServer.disconnect, cause)
        connection.is_closed = True
        if self._is_connected:
            cause = self._processes.record(cause, QdeviceVoted("silent", 0))
        self._is_connected = False
        self._set_vote(False, cause)
        self._schedule(pause_ns, self._connect, cause)
