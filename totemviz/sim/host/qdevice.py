"""The quorum device: a machine outside the cluster that runs corosync-qnetd, and each node's corosync-qdevice.

What the device decides is in ``corosync.qnetd``; here is when. A node's daemon registers with votequorum, connects to
the device and tells it of each new ring. Once it has an answer it polls, and then at half of the device's timeout. Both
ends must notice by themselves that the other is gone: the node when a heartbeat has no answer before the next is due,
the device when it has heard nothing for one and a half of them. Source: corosync-qdevice 3.0.3, ``qdevice-net-*.c``,
``qnetd-client-dpd-timer.c``.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

from totemviz.corosync import effects as corosync
from totemviz.corosync.conf import CorosyncConf
from totemviz.corosync.effects import CpgError
from totemviz.corosync.qnetd import Qnetd
from totemviz.corosync.votequorum import Votequorum
from totemviz.sim.host.processes import Answer, Processes
from totemviz.sim.host.threads import COROSYNC, Listeners
from totemviz.sim.net.links import DEVICE, Link, Network
from totemviz.sim.scheduler import Scheduler
from totemviz.totem.effects import Level, Log, RingId
from totemviz.trace.events import Body, DeviceHears, DeviceVoted, ProcessStarted
from totemviz.units import MS, SECOND

NAME, PROGRAM = "Qdevice", "corosync-qdevice"
RETRY_NS = SECOND

RESEND_NS, CONNECT_NS = 200 * MS, SECOND
"""TCP sends again what nobody confirms, each time after twice as long: data first after the one, a SYN the other."""


def heartbeat_ns(conf: CorosyncConf) -> int:
    """From one sign of life to the next; a node tries as long to connect."""
    return min(max(conf.quorum.device_timeout_ms * 8 // 10, 1000), 120_000) * MS


class Connection:
    """A node's TCP connection to the device: what is sent arrives in order, once the line works both ways."""

    def __init__(self, node: Qdevice, device: QuorumDevice) -> None:
        self.node, self._device = node, device
        self._lives = node.boots, device.boots
        self._unsent: list[tuple[Callable[..., None], Any]] = []
        self.is_closed = False  # by the node: what was not sent until then never is
        self.heard_ns = 0

    def send(self, act: Callable[..., None], *args: Any, again_ns: int = RESEND_NS) -> None:
        """Have the other end do something."""
        self._unsent.append((act, args))
        if len(self._unsent) == 1:
            self._transmit(again_ns)

    def _transmit(self, again_ns: int) -> None:
        """Send all that waits. A machine that loses its power forgets it."""
        if self.is_closed or self._lives != (self.node.boots, self._device.boots):
            return
        there, back = self._ways
        if there.cut or back.cut or not self._device.powered:
            self._device.scheduler.after(again_ns, self._transmit, 2 * again_ns)
            return
        for act, args in self._unsent:
            self._device.scheduler.after(there.delay_ns, act, self, *args)
        self._unsent.clear()

    @property
    def _ways(self) -> tuple[Link, Link]:
        links, nodeid = self._device.network.links, self.node.nodeid
        return links[nodeid, DEVICE], links[DEVICE, nodeid]

    @property
    def changed_by(self) -> int:
        """What happened last to the line or to the device."""
        return max(*(way.changed_by for way in self._ways), self._device.powered_by)


class QuorumDevice:
    """The machine: its power, and the nodes that it hears. ``conf`` is the nodes' file as it was at the start.

    ``record(cause, body)`` writes an event; ``streams`` gives the random stream of a name.
    """

    def __init__(
        self,
        conf: CorosyncConf,
        network: Network,
        scheduler: Scheduler,
        streams: Callable[[str], Random],
        record: Callable[[int, Body], int],
        cause: int,
    ) -> None:
        self.conf, self.network, self.scheduler, self.streams = conf, network, scheduler, streams
        self._record = record
        self._patience_ns = heartbeat_ns(conf) * 3 // 2
        self.boots = 0
        self.set_power(True, cause)

    def set_power(self, powered: bool, cause: int) -> None:
        """It goes off without a word, or comes back and knows nobody."""
        self.powered, self.powered_by = powered, cause
        self.boots += not powered
        self._connections: dict[int, Connection] = {}
        quorum = self.conf.quorum
        self._qnetd = Qnetd(quorum.device_algorithm, quorum.device_tie_breaker, self._tell, self._ask_again)
        self._changed(cause)

    def _changed(self, cause: int) -> None:
        """Say whom it hears now."""
        self._cause = self._record(cause, DeviceHears(tuple(sorted(self._connections)), self.powered))

    # ----------------------------------------------------------------------------------------------- what nodes send

    def connect(self, connection: Connection, cause: int) -> None:
        """A node introduces itself; it is sent away as long as its old connection is not given up."""
        nodeid = connection.node.nodeid
        if nodeid in self._connections:
            connection.send(connection.node.closed, cause)
            return
        self._connections[nodeid] = connection
        connection.heard_ns = self.scheduler.now_ns
        self._changed(cause)
        self.scheduler.after(self._patience_ns, self._miss, connection)
        connection.send(connection.node.connected, cause)

    def hear(self, connection: Connection, say: Callable[[Qnetd], None], cause: int) -> None:
        """A node tells the program something."""
        if self._connections.get(connection.node.nodeid) is connection:
            connection.heard_ns = self.scheduler.now_ns
            self._cause = cause
            say(self._qnetd)

    def heartbeat(self, connection: Connection) -> None:
        """A node is alive, and asks whether the device is."""
        self.hear(connection, lambda _: connection.send(connection.node.alive), self._cause)

    def closed(self, connection: Connection, cause: int) -> None:
        """A connection ended, or is given up."""
        if self._connections.get(connection.node.nodeid) is connection:
            del self._connections[connection.node.nodeid]
            self._changed(cause)
            self._qnetd.lose(connection.node.nodeid)

    def _miss(self, connection: Connection) -> None:
        """Look whether a node has been silent for too long."""
        if self._connections.get(connection.node.nodeid) is connection:
            left_ns = connection.heard_ns + self._patience_ns - self.scheduler.now_ns
            if left_ns > 0:
                self.scheduler.after(left_ns, self._miss, connection)
            else:
                self.closed(connection, max(connection.node.changed_by, connection.changed_by))

    # ----------------------------------------------------------------------------------------------- what it answers

    def _tell(self, nodeid: int, vote: bool | None) -> None:
        connection = self._connections[nodeid]
        connection.send(connection.node.told, self._qnetd.clients[nodeid].ring_id, vote, self._cause)

    def _ask_again(self, nodeid: int) -> None:
        """``lms`` looks again after a quarter of a heartbeat."""
        connection = self._connections[nodeid]

        def look() -> None:
            if self._connections.get(nodeid) is connection:
                self._qnetd.decide(nodeid)

        self.scheduler.after(self._patience_ns // 6, look)


class Qdevice:
    """The daemon of one node. ``changed_by`` is the event that ended it, or made it stand still."""

    def __init__(self, processes: Processes, device: QuorumDevice) -> None:
        self._processes, self._device = processes, device
        self._heartbeat_ns, self._poll_ns = heartbeat_ns(device.conf), device.conf.quorum.device_timeout_ms * MS // 2
        self.nodeid = processes.info.nodeid
        self.changed_by = -1
        self._life = 0
        self._connection: Connection | None = None
        self._is_connected = self._is_answered = self._is_polling = False
        self._ring: corosync.DeviceAsked | None = None
        self._vote: bool | None = None
        self._voted_by = -1
        self.listeners: Listeners = {corosync.DeviceAsked: self._asked}

    @property
    def boots(self) -> int:
        """How often its host has lost its power."""
        return self._processes.boots

    def start(self, cause: int) -> None:
        """It is started after corosync, if the file has a device that it can work with."""
        daemon = self._processes.daemon
        if daemon is not None and not daemon.conf.device_mends:
            started = ProcessStarted(PROGRAM, self._processes.next_pid())
            self._register(self._processes.record(cause, started))
            self._poll_regularly()

    def stop(self, cause: int) -> None:
        """It ends with corosync. The device hears of that, unless the host is gone, too."""
        if self._connection is not None and self._processes.powered:
            self._send(QuorumDevice.closed, cause)
        self.changed_by = cause
        self._life += 1
        self._connection = self._ring = self._vote = None
        self._is_connected = self._is_polling = False

    def _after(self, delay_ns: int, act: Callable[..., None], *args: Any) -> None:
        """Do something, unless the daemon has ended by then."""
        life = self._life

        def due() -> None:
            if life == self._life:
                act(*args)

        self._processes.scheduler.after(delay_ns, due)

    # --------------------------------------------------------------------------------------------------- votequorum

    def _ask(self, cause: int, request: Callable[[Votequorum], CpgError], answered: Answer) -> None:
        processes = self._processes
        processes.ask_corosync(cause, lambda daemon: daemon.ask_votequorum(processes.now_ns, request), answered)

    def _register(self, cause: int) -> None:
        def answered(error: CpgError) -> None:
            if error is not CpgError.OK:
                self._after(RETRY_NS, self._register, cause)

        self._ask(cause, lambda votequorum: votequorum.device.register(NAME), answered)

    def _asked(self, ring: corosync.DeviceAsked, event: int) -> None:
        """There is a new ring: the device decides anew, and who does not hear it has no vote."""
        self._ring = ring
        if self._connection is None:
            self._connect(event)
        elif self._is_connected:
            self._tell_ring(event)
        elif self._vote:
            self._take(False, event)

    def quorum_changed(self, event: int) -> None:
        """Votequorum has decided, which the device is told, too."""
        if self._is_connected:
            self._say(lambda qnetd: qnetd.decide(self.nodeid), event)

    def _take(self, vote: bool | None, cause: int) -> None:
        """Poll with this answer, now and from now on; None: not until there is one."""
        self._vote, self._voted_by = vote, cause
        if vote is not None:
            self._poll()

    def _poll_regularly(self) -> None:
        if self._vote is not None:
            self._poll()
        self._after(self._poll_ns, self._poll_regularly)

    def _poll(self) -> None:
        vote, ring = bool(self._vote), self._ring

        def poll(votequorum: Votequorum) -> CpgError:
            is_old = ring is None or votequorum.ring_id != ring.ring_id  # corosync ignores it
            return CpgError.INVALID_PARAM if is_old else votequorum.device.poll(vote)

        def answered(_: CpgError) -> None:
            self._is_polling = False

        self._is_polling = True  # and does nothing else: while corosync stands still it does, too
        self._ask(self._voted_by, poll, answered)

    # --------------------------------------------------------------------------------------------------- the device

    def _send(self, act: Callable[..., None], *args: Any) -> None:
        if self._connection is not None:
            self._connection.send(partial(act, self._device), *args)

    def _say(self, say: Callable[[Qnetd], None], cause: int) -> None:
        self._send(QuorumDevice.hear, say, cause)

    def _uses(self, connection: Connection) -> bool:
        return self._connection is connection and not connection.is_closed

    def _connect(self, cause: int) -> None:
        connection = self._connection = Connection(self, self._device)
        connection.send(self._device.connect, cause, again_ns=CONNECT_NS)
        self._after(self._heartbeat_ns, self._give_up, connection)

    def _give_up(self, connection: Connection) -> None:
        if not self._is_connected:
            self._lose(connection, connection.changed_by, 0, "Connect timeout")

    def connected(self, connection: Connection, cause: int) -> None:
        """The device has answered."""
        if self._uses(connection):
            self._is_connected = self._is_answered = True
            self._after(self._heartbeat_ns, self._heartbeat, connection)
            self._tell_ring(cause)

    def _tell_ring(self, cause: int) -> None:
        daemon, ring = self._processes.daemon, self._ring
        if daemon is not None and ring is not None:
            self._take(None, cause)
            nodes = frozenset(node.nodeid for node in daemon.conf.nodes)
            members = frozenset(ring.members)
            self._say(lambda qnetd: qnetd.hear(self.nodeid, nodes, ring.ring_id, members), cause)

    def _heartbeat(self, connection: Connection) -> None:
        if not self._uses(connection):
            return
        if self._is_polling:
            self.changed_by = self._processes.threads[COROSYNC].announced_event
            self._after(RETRY_NS, self._heartbeat, connection)
        elif self._is_answered:
            self._is_answered = False
            self._send(QuorumDevice.heartbeat)
            self._after(self._heartbeat_ns, self._heartbeat, connection)
        else:
            self.closed(connection, connection.changed_by, "Server didn't send echo reply message on time")

    def alive(self, connection: Connection) -> None:
        """The device has answered a heartbeat."""
        self._is_answered = True

    def told(self, connection: Connection, ring_id: RingId, vote: bool | None, cause: int) -> None:
        """The device's answer; it means nothing if the ring is another by now."""
        if not self._uses(connection) or self._ring is None:
            return
        if ring_id == self._ring.ring_id:
            if vote is not None:
                votes = (self._device.conf.quorum.device or 0) * vote
                cause = self._processes.record(cause, DeviceVoted("granted" if vote else "withheld", votes))
            self._take(vote, cause)
        self._say(lambda qnetd: qnetd.confirmed(self.nodeid), cause)

    def closed(self, connection: Connection, cause: int, told: str = "") -> None:
        """The device is gone, or does not want this connection: try again in a while."""
        stream = self._device.streams(f"qdevice/{self.nodeid}/{self._processes.now_ns}")
        self._lose(connection, cause, stream.randrange(self._poll_ns * 9 // 10), told)

    def _lose(self, connection: Connection, cause: int, pause_ns: int, told: str) -> None:
        """Without the device there is no vote; ``told`` is logged, and after the pause there is a new connection."""
        if not self._uses(connection):
            return
        if told:
            self._processes.record(cause, Log(Level.ERROR, PROGRAM, told))
        self._send(QuorumDevice.closed, cause)
        connection.is_closed = True
        if self._is_connected:
            cause = self._processes.record(cause, DeviceVoted("silent", 0))
        self._is_connected = False
        self._take(False, cause)
        self._after(pause_ns, self._connect, cause)
