"""One corosync daemon: the ring, and on it totempg's receiving half, sync, cmap, CPG, quorum and votequorum.

Sans-IO and single-threaded like the original. Every method returns one ordered list. The ring's outputs are walked
in order; most pass through, but a delivery, a configuration change or a leaving token is handed to the services at
exactly its place, and what they say and send comes out there. That is what makes a log read as corosync's does.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from totemviz.corosync import log_messages, wire
from totemviz.corosync.cfg import Cfg
from totemviz.corosync.cmap import Cmap
from totemviz.corosync.conf import CorosyncConf
from totemviz.corosync.cpg import Cpg
from totemviz.corosync.effects import CpgError, DaemonExited, SyncCompleted
from totemviz.corosync.flow_control import RECHECK_TIMER, FlowControl, QueueLevel
from totemviz.corosync.monitors import FORMATION_WATCH, SCHEDULER_WATCH, FormationWatch, SchedulerWatch
from totemviz.corosync.qdevice import TIMER as QDEVICE
from totemviz.corosync.quorum import Quorum
from totemviz.corosync.service import Service
from totemviz.corosync.sync import Sync
from totemviz.corosync.votequorum import LAST_MAN_STANDING, Votequorum
from totemviz.totem import effects as totem
from totemviz.totem.ring import Ring
from totemviz.totem.totempg import PacketError, Reassembler
from totemviz.units import MS

# the gather list of totempg: group count and lengths, then the names; where parts end decides how packets are cut
GROUP_SERVICES_PARTS = (wire.PREFIX_SERVICES[:4], wire.GROUP_SERVICES)
GROUP_SYNC_PARTS = (wire.PREFIX_SYNC[:4], wire.GROUP_SYNC)

JOIN_REQUEST_SIZE, LEAVE_REQUEST_SIZE, MCAST_REQUEST_SIZE = 168, 160, 40
"""Of a CPG client's requests, in bytes; a message's payload comes on top (``ipc_cpg.h``)."""

RING_ID_LOADED = "Created or loaded sequence id"


class Daemon:
    """The stack of one node.

    ``conf`` is the node's corosync.conf. Raises KeyError if ``nodeid`` is not in the nodelist. ``wall_ms`` gives what
    the host's clock shows at a time of the run; only a log line shows it. ``read_conf`` reads and checks the host's
    file for a reload; without it nothing changes then.
    """

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        ring: Ring,
        wall_ms: Callable[[int], int] = lambda now_ns: now_ns // MS,
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self.nodeid = nodeid
        self.ring = ring
        self.connections_allowed = False
        self.exited = False
        self.packets = Reassembler()
        self._now_ns = 0
        self._out: list[totem.Output] = []
        self._loaded = False
        self._ending: DaemonExited | None = None
        self._leaving = False
        self._scheduler_watch = SchedulerWatch(self, lambda: self.conf.totem.token_ms, wall_ms)
        self._formation_watch = FormationWatch(self)
        self.cmap = Cmap(self, conf.config_version)
        self.cpg = Cpg(self, conf.totem.quirks)
        self.quorum = Quorum(self)
        votes = conf.node(nodeid).votes
        self.votequorum = Votequorum(self, self.quorum, votes, conf.expected_votes, conf.quorum)
        self.cfg = Cfg(self, conf, read_conf or (lambda: conf))
        services: list[Service] = [self.cmap, self.cpg, self.quorum]
        services += [self.votequorum] if conf.has_quorum else []
        self.sync = Sync(self, services, self._sync_completed, conf.totem.quirks)
        self._services: Mapping[int, Service] = {service.service_id: service for service in (self.cfg, *services)}
        self.flow = FlowControl(self, conf.totem.net_mtu)
        self._own_timers: Mapping[str, Callable[[], None]] = {
            SCHEDULER_WATCH: lambda: self._scheduler_watch.expire(self._now_ns),
            FORMATION_WATCH: self._formation_watch.expire,
            RECHECK_TIMER: self.flow.recheck,
            LAST_MAN_STANDING: self.votequorum.count_anew,
            QDEVICE: self.votequorum.device.expire,
        }
        self._consumers: Mapping[type, Callable[..., None]] = {
            totem.Deliver: self._deliver,
            totem.TokenSent: self._token_sent,
            totem.ConfigurationChange: self._configuration_change,
            totem.StateEntered: self._state_entered,
            totem.StoreRingId: self._store_ring_id,
        }

    @property
    def conf(self) -> CorosyncConf:
        return self.cfg.conf

    # ------------------------------------------------------------------------------------------------ from outside

    def start(self, now_ns: int) -> list[totem.Output]:
        """Begin; the service engines are loaded when the ring's start-up delay is over."""
        self._now_ns = now_ns
        self.packets.waiting_trans_ack = True
        self._out.extend(log_messages.STARTING)
        self._log_trans_ack()
        self._out.extend(log_messages.ring_initialised(self.conf))
        self._walk(self.ring.start(now_ns))
        return self._finish()

    def receive(self, now_ns: int, datagram: bytes) -> list[totem.Output]:
        """A datagram arrived from the network (or looped back)."""
        if self.exited:
            return []
        self._now_ns = now_ns
        self._walk(self.ring.receive(now_ns, datagram))
        return self._finish()

    def expire(self, now_ns: int, timer: str) -> list[totem.Output]:
        """One of the timers that earlier outputs set has expired."""
        if self.exited:
            return []
        self._now_ns = now_ns
        handle = self._own_timers.get(timer)
        if handle is not None:
            handle()
            return self._finish()
        outputs = self.ring.expire(now_ns, timer)
        if timer == totem.TotemTimer.STARTUP and not self._loaded:
            self._load_services(outputs)
        else:
            self._walk(outputs)
        return self._finish()

    def shutdown(self, now_ns: int) -> list[totem.Output]:
        """SIGTERM: unload the services, multicast one leave, and be gone.

        Under allow_downscale the others hear it from votequorum first, so the end waits for the next token to leave.
        """
        if self.exited or self._leaving:
            return []
        self._now_ns = now_ns
        self._out.append(log_messages.SHUT_DOWN_BY_SIGNAL)
        self._leaving = self._loaded and self.conf.has_quorum and self.votequorum.leave()
        if not self._leaving:
            self._ending = DaemonExited("signal")
        return self._finish()

    def ask_votequorum(
        self, now_ns: int, request: Callable[[Votequorum], CpgError]
    ) -> tuple[CpgError, list[totem.Output]]:
        """A client of votequorum (a quorum device's daemon, an operator's tool) calls one of its requests.

        Unlike CPG's they are taken during a sync too: a new ring waits for the device's poll.
        """
        self._now_ns = now_ns
        if self.exited or not self._loaded or not self.conf.has_quorum:
            return CpgError.LIBRARY, []
        return request(self.votequorum), self._finish()

    def reload_config(self, now_ns: int) -> tuple[CpgError, list[totem.Output]]:
        """``corosync-cfgtool -R`` on this node: all daemons read their files again. OK means that it was asked."""
        self._now_ns = now_ns
        error = self._admission()
        if error is CpgError.OK:
            self.cfg.request_reload()
        return error, self._finish()

    # --------------------------------------------------------------------------------------------- clients' requests

    def connect(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        """cpg_initialize: the handshake that lets a client in.

        LIBRARY while nothing listens (before the services are loaded, after exit), TRY_AGAIN before the first sync is
        complete (the daemon refuses with EAGAIN, ``ipc_glue.c: cs_ipcs_connection_accept``).
        """
        self._now_ns = now_ns
        error = self._listening()
        if error is CpgError.OK:
            self.cpg.connect(client)
        return error, self._finish()

    def cpg_join(self, now_ns: int, client: int, pid: int, group: str) -> tuple[CpgError, list[totem.Output]]:
        """cpg_join; ``group`` is text with one character per byte."""
        self._now_ns = now_ns
        error = self._admission()
        if error is CpgError.OK:
            self.flow.reserve(JOIN_REQUEST_SIZE)
            self.cpg.connect(client)
            error = self.cpg.join(client, pid, group.encode("latin-1", "replace"))
        return error, self._finish()

    def cpg_leave(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        self._now_ns = now_ns
        error = self._admission(client)
        if error is CpgError.OK:
            self.flow.reserve(LEAVE_REQUEST_SIZE)
            error = self.cpg.leave(client)
        return error, self._finish()

    def cpg_mcast(self, now_ns: int, client: int, payload: bytes) -> tuple[CpgError, list[totem.Output]]:
        """cpg_mcast_joined. OK means queued and nothing more; nobody tells the client (``cs_ipcs_msg_process``)."""
        self._now_ns = now_ns
        error = self._admission(client)
        if error is CpgError.OK:
            if self.flow.reserve(MCAST_REQUEST_SIZE + len(payload)):
                self.cpg.mcast(client, payload)
            else:
                self.log(totem.Level.WARNING, "MAIN", "*** cs_ipcs_msg_process() (2:2 - 1) No buffer space available!")
        return error, self._finish()

    def cpg_disconnect(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        """cpg_finalize, or the client died. Its leave is sent even during sync."""
        self._now_ns = now_ns
        if self.exited or client not in self.cpg.connections:
            return CpgError.BAD_HANDLE, self._finish()
        self.cpg.disconnect(client)
        return CpgError.OK, self._finish()

    def _listening(self) -> CpgError:
        if self.exited or not self._loaded:
            return CpgError.LIBRARY
        if not self.connections_allowed:
            self.log(totem.Level.DEBUG, "MAIN", "Denied connection, corosync is not ready")
            return CpgError.TRY_AGAIN
        return CpgError.OK

    def _admission(self, client: int | None = None) -> CpgError:
        """May a request be done now? The library asks the same before it sends one."""
        if client is not None and not self.exited and self._loaded and client not in self.cpg.connections:
            return CpgError.BAD_HANDLE
        error = self._listening()
        if error is not CpgError.OK:
            return error
        if self.flow.level is QueueLevel.CRITICAL and not self.flow.in_sync:
            self.flow.check()
        return CpgError.TRY_AGAIN if self.flow.senders_wait else CpgError.OK

    # ------------------------------------------------------------------------------------------- for the services

    def multicast(self, *parts: bytes) -> None:
        """Queue a message of group ``a``."""
        self._submit(*GROUP_SERVICES_PARTS, *parts)

    def multicast_sync(self, body: bytes) -> None:
        """Queue a message of group ``sync``."""
        self._submit(*GROUP_SYNC_PARTS, body)

    def _submit(self, *parts: bytes) -> None:
        """Into the ring's send queue. A service's own message that finds no room is lost, as in corosync."""
        try:
            outputs = self.ring.submit(self._now_ns, *parts)
        except OverflowError:
            return
        self._walk(outputs)

    def emit(self, output: totem.Observation) -> None:
        self._out.append(output)

    def log(self, level: totem.Level, subsystem: str, text: str) -> None:
        self._out.append(totem.Log(level, subsystem, text))

    def set_timer(self, timer: str, delay_ms: int) -> None:
        """Start a timer of a service; it comes back through ``expire``."""
        self._out.append(totem.SetTimer(timer, delay_ms * MS))

    def cancel_timer(self, timer: str) -> None:
        self._out.append(totem.CancelTimer(timer))

    def interfaces(self, nodeid: int) -> str:
        """Addresses of a node as corosync prints them; empty for a node that is not in the nodelist."""
        return self.cfg.interfaces.get(nodeid, "")

    def exit(self, ending: DaemonExited) -> None:
        """Shut down when the current step is over."""
        self._ending = ending

    # ---------------------------------------------------------------------------------------- from the ring, in order

    def _walk(self, outputs: Iterable[totem.Output]) -> None:
        out, consumers = self._out, self._consumers
        for output in outputs:
            consumer = consumers.get(type(output))
            if consumer is None:
                out.append(output)
            else:
                consumer(output)

    def _finish(self) -> list[totem.Output]:
        if self._ending is not None and not self.exited:
            self._exit(self._ending)
        out, self._out = self._out, []
        return out

    def _exit(self, ending: DaemonExited) -> None:
        """Leave the ring for good (``util.c: _corosync_exit_error``)."""
        self._out.extend(log_messages.services_unloaded(self.conf))
        self._walk(self.ring.leave(self._now_ns))
        self._out.append(log_messages.EXITING)
        self.emit(ending)
        self.exited = True

    def _load_services(self, outputs: list[totem.Output]) -> None:
        """The ring is ready: load the services right behind the line that says so (``main_service_ready``)."""
        said = (isinstance(output, totem.Log) and output.text.startswith(RING_ID_LOADED) for output in outputs)
        place = next((place for place, is_it in enumerate(said, 1) if is_it), 0)
        self._out.extend(log_messages.interface_up(self.conf, self.nodeid))
        self._scheduler_watch.start(self._now_ns)
        self._formation_watch.start(self._now_ns)
        self._walk(outputs[:place])
        for name in log_messages.LOADED_BEFORE_QUORUM:
            self._out.extend(log_messages.service_loaded(name))
        if self.conf.has_quorum:
            self._out.append(log_messages.USING_VOTEQUORUM)
            self.votequorum.start()
            self._out.extend(log_messages.service_loaded("votequorum"))
        self._out.extend(log_messages.service_loaded("quorum"))
        self._loaded = True
        self._out.extend(log_messages.links_configured(self.conf, self.nodeid))
        self._walk(outputs[place:])

    def _deliver(self, delivery: totem.Deliver) -> None:
        """One totempg packet in its place in the total order."""
        try:
            messages = self.packets.receive(delivery.source, delivery.payload)
        except PacketError as error:
            self.log(totem.Level.WARNING, "TOTEM", str(error))
            return
        for message in messages:
            if message.startswith(wire.PREFIX_SYNC):
                self.sync.deliver(delivery.source, wire.decode_sync(message[len(wire.PREFIX_SYNC) :]))
            elif message.startswith(wire.PREFIX_SERVICES):
                body = message[len(wire.PREFIX_SERVICES) :]
                service = self._services.get(int.from_bytes(body[2:4], "little"))
                if service is not None:
                    service.deliver(delivery.source, wire.decode(body), delivery.seq)

    def _token_sent(self, _: totem.TokenSent) -> None:
        if self._leaving:
            self._ending = DaemonExited("signal")
        if self.sync.work_waiting:
            self.sync.token_sent()

    def _state_entered(self, entered: totem.StateEntered) -> None:
        self._out.append(entered)
        self._formation_watch.state_entered(self._now_ns, entered)

    def _configuration_change(self, change: totem.ConfigurationChange) -> None:
        """A transitional or regular configuration (``main.c: confchg_fn``)."""
        self._out.append(change)
        if not change.transitional:  # the ring has logged it
            self.packets.waiting_trans_ack = True
        self.packets.configuration_changed(change.left)
        aborting = self.flow.in_sync
        self.flow.in_sync = True
        for title, nodes in (("left", change.left), ("joined", change.joined)):
            for nodeid in nodes:
                self.log(totem.Level.DEBUG, "MAIN", f"Member {title}: {self.interfaces(nodeid)}")
        if aborting:
            self.sync.abort()
        if change.transitional:
            self.sync.save_transitional(change.members)
        else:
            self.sync.start(change.members, change.ring_id)

    def _sync_completed(self) -> None:
        """Every service is active (``main.c: corosync_sync_completed``)."""
        self._out.append(log_messages.SYNC_COMPLETED)
        self.connections_allowed = True
        self.flow.in_sync = False
        # The ring has run ahead of what is handled here: if these deliveries end the old ring, it is already in a new
        # one and waits for that one's sync. In corosync the acknowledgement would come first and be taken back.
        if self.sync.ring_id == self.ring.ring_id:
            self.ring.trans_ack()
        self.packets.waiting_trans_ack = False
        self._log_trans_ack()
        self.emit(SyncCompleted(self.sync.ring_id))

    def _store_ring_id(self, effect: totem.StoreRingId) -> None:
        self.log(totem.Level.DEBUG, "MAIN", f"Storing new sequence id for ring {effect.seq:x}")
        self._out.append(effect)

    def _log_trans_ack(self) -> None:
        self.log(totem.Level.DEBUG, "TOTEM", f"waiting_trans_ack changed to {self.packets.waiting_trans_ack:d}")
