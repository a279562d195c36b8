"""The corosync daemon, which connects Totem to totempg, the sync service, and the services.

The daemon performs no I/O, and is single-threaded like corosync. Each input method returns an ordered list of outputs.
Most outputs of Totem pass through unchanged. Deliveries, configuration changes, and token-sent callbacks go to the
services, whose outputs are inserted at that point in the list. As a result, log messages appear in the same order as in
corosync.
"""

from collections.abc import Callable, Iterable, Mapping

from totemviz.protocols.corosync import log_messages, wire
from totemviz.protocols.corosync.cfg_service import CfgService
from totemviz.protocols.corosync.cmap_config_version import CmapService
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.cpg import CpgService
from totemviz.protocols.corosync.effects import CpgError, DaemonExited, SyncCompleted
from totemviz.protocols.corosync.flow_control import RECHECK_TIMER, FlowControl, QueueLevel
from totemviz.protocols.corosync.quorum import QuorumService
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.stall_monitors import (
    GATHER_MONITOR_TIMER,
    SCHEDULER_MONITOR_TIMER,
    GatherStallMonitor,
    SchedulingDelayMonitor,
)
from totemviz.protocols.corosync.sync import SyncService
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER, Votequorum
from totemviz.protocols.corosync.votequorum_qdevice import QDEVICE_TIMER
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.shared_decode_cache import shared_by_receivers
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.totempg import PacketError, Reassembler
from totemviz.units import MS

# The group address is passed to totempg as two buffers: the group count and lengths, and then the names. Buffer
# boundaries affect how packets are split.
GROUP_SERVICES_PARTS = (wire.PREFIX_SERVICES.removesuffix(wire.GROUP_SERVICES), wire.GROUP_SERVICES)
GROUP_SYNC_PARTS = (wire.PREFIX_SYNC.removesuffix(wire.GROUP_SYNC), wire.GROUP_SYNC)

# The sizes of CPG client requests in bytes, excluding the message payload (`ipc_cpg.h`).
JOIN_REQUEST_SIZE = 168
LEAVE_REQUEST_SIZE = 160
MCAST_REQUEST_SIZE = 40


@shared_by_receivers
def _decode_service_message(message: bytes) -> tuple[int, wire.ServiceMessage]:
    """Return the ID of the service that a totempg message is for, and the decoded message."""
    body = message[len(wire.PREFIX_SERVICES) :]
    return wire.peek_service_id(body), wire.decode(body)


class CorosyncDaemon:
    """The corosync process of one node.

    The daemon performs no I/O. Each input method takes the current virtual time as `now_ns`, and returns an ordered
    list of effects (actions for the host to execute, such as sending a packet) and observations (facts to record). Call
    `start` first, and then `receive` for each packet and `expire` for each timer.

    Args:
        nodeid: The ID of this node.
        conf: The node's corosync.conf.
        machine: The node's Totem state machine.
        wall_ms: Converts a virtual time in nanoseconds to the host's Unix time in milliseconds. It is used only in one
            log message.
        read_conf: Reads and validates the host's corosync.conf for a reload. If it is None, a reload uses `conf` again.

    Raises:
        KeyError: `nodeid` isn't in the nodelist.
    """

    def __init__(
        self,
        nodeid: int,
        conf: CorosyncConf,
        machine: TotemStateMachine,
        wall_ms: Callable[[int], int] = lambda now_ns: now_ns // MS,
        read_conf: Callable[[], CorosyncConf] | None = None,
    ) -> None:
        self.nodeid = nodeid
        self.totem = machine
        self.connections_allowed = False
        self.exited = False
        self.reassembler = Reassembler()
        self._now_ns = 0
        self._out: list[totem.Output] = []
        self._are_services_loaded = False
        self._pending_exit: DaemonExited | None = None
        self._leaving = False
        """Whether the daemon has announced its shutdown and will exit after it sends the next token."""
        self._scheduler_monitor = SchedulingDelayMonitor(self, lambda: self.conf.totem.token_ms, wall_ms)
        self._gather_monitor = GatherStallMonitor(self)
        self.cmap = CmapService(self, conf.config_version)
        self.cpg = CpgService(self, conf.totem.quirks)
        self.quorum = QuorumService(self)
        votes = conf.node(nodeid).votes
        self.votequorum = Votequorum(self, self.quorum, votes, conf.expected_votes, conf.quorum)
        self.cfg = CfgService(self, conf, read_conf or (lambda: conf), self.cmap, self.votequorum)
        services: list[ServiceEngine] = [self.cmap, self.cpg, self.quorum]
        if conf.has_quorum:
            services.append(self.votequorum)
        self.sync = SyncService(self, services, self._handle_sync_completed, conf.totem.quirks)
        self._services: Mapping[int, ServiceEngine] = {service.service_id: service for service in (self.cfg, *services)}
        self.flow = FlowControl(self, conf.totem.net_mtu)
        self._timer_handlers: Mapping[str, Callable[[], None]] = {
            SCHEDULER_MONITOR_TIMER: lambda: self._scheduler_monitor.expire(self._now_ns),
            GATHER_MONITOR_TIMER: self._gather_monitor.expire,
            RECHECK_TIMER: self.flow.recheck,
            LAST_MAN_STANDING_TIMER: self.votequorum.handle_last_man_standing_timeout,
            QDEVICE_TIMER: self.votequorum.device.expire,
        }
        self._output_handlers: Mapping[type, Callable[..., None]] = {
            totem.DeliverPacket: self._deliver,
            totem.TokenSent: self._handle_token_sent,
            totem.ConfigurationChange: self._handle_configuration_change,
            totem.StateEntered: self._handle_state_entered,
            totem.StoreRingId: self._store_ring_id,
        }

    @property
    def conf(self) -> CorosyncConf:
        """The active configuration, which a reload replaces."""
        return self.cfg.conf

    # Inputs from the host

    def start(self, now_ns: int) -> list[totem.Output]:
        """Start the daemon at the virtual time `now_ns`, and return the effects for the host to execute.

        The services are loaded when Totem's startup delay has passed.
        """
        self._now_ns = now_ns
        self.reassembler.waiting_trans_ack = True
        self._out.extend(log_messages.STARTUP_MESSAGES)
        self._log_trans_ack()
        self._out.extend(log_messages.make_totem_initialized_messages(self.conf))
        self._process_totem_outputs(self.totem.start(now_ns))
        return self._finish()

    def receive(self, now_ns: int, datagram: bytes) -> list[totem.Output]:
        """Handle a Totem packet that arrived at the virtual time `now_ns`, and return the effects for the host.

        The packet comes from the network or from this node's own multicast. After the daemon has exited, it is ignored.
        """
        if self.exited:
            return []
        self._now_ns = now_ns
        self._process_totem_outputs(self.totem.receive(now_ns, datagram))
        return self._finish()

    def expire(self, now_ns: int, timer: str) -> list[totem.Output]:
        """Handle the expiration of the timer that a `SetTimer` effect named, and return the effects for the host."""
        if self.exited:
            return []
        self._now_ns = now_ns
        handle = self._timer_handlers.get(timer)
        if handle is not None:
            handle()
            return self._finish()
        outputs = self.totem.expire(now_ns, timer)
        if timer == totem.TotemTimer.STARTUP and not self._are_services_loaded:
            self._load_services(outputs)
        else:
            self._process_totem_outputs(outputs)
        return self._finish()

    def shutdown(self, now_ns: int) -> list[totem.Output]:
        """Handle SIGTERM: unload the services, multicast a leave message, and exit.

        The result is the list of effects for the host, which is empty if the daemon is already stopping. With
        `allow_downscale`, votequorum notifies the other nodes first, so the daemon exits only after it has sent the
        next token.
        """
        if self.exited or self._leaving:
            return []
        self._now_ns = now_ns
        self._out.append(log_messages.SHUT_DOWN_BY_SIGNAL)
        self._leaving = self._are_services_loaded and self.conf.has_quorum and self.votequorum.leave()
        if not self._leaving:
            self._pending_exit = DaemonExited("signal")
        return self._finish()

    def call_votequorum(
        self, now_ns: int, request: Callable[[Votequorum], CpgError]
    ) -> tuple[CpgError, list[totem.Output]]:
        """Run a request from a votequorum client, such as corosync-qdevice or corosync-quorumtool.

        `request` is called with the votequorum service. Unlike CPG requests, these are also accepted during a sync,
        because a new ring waits for the QDevice's poll.

        Returns:
            The result of `request` and the effects for the host. The result is LIBRARY if votequorum isn't running.
        """
        self._now_ns = now_ns
        if self.exited or not self._are_services_loaded or not self.conf.has_quorum:
            return CpgError.LIBRARY, []
        return request(self.votequorum), self._finish()

    def reload_config(self, now_ns: int) -> tuple[CpgError, list[totem.Output]]:
        """Handle `corosync-cfgtool -R`, which makes all daemons reload corosync.conf.

        Returns:
            The result and the effects for the host. OK only means that the request was sent. The result is TRY_AGAIN
            during a sync or while the send queue is almost full, and LIBRARY if the services aren't running.
        """
        self._now_ns = now_ns
        error = self._check_request_allowed()
        if error is CpgError.OK:
            self.cfg.request_reload()
        return error, self._finish()

    def refresh_votes(self, now_ns: int) -> tuple[CpgError, list[totem.Output]]:
        """Make votequorum adopt the votes in the active configuration. The result is as for `reload_config`."""
        self._now_ns = now_ns
        error = self._check_request_allowed()
        if error is CpgError.OK and self.conf.has_quorum:
            self.cfg.refresh_votes()
        return error, self._finish()

    # CPG client requests

    def connect(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        """Open a CPG connection for a local client (`cpg_initialize`), and return the result and the effects.

        The result is LIBRARY before the services are loaded and after the daemon has exited. It is TRY_AGAIN until the
        first sync completes, because corosync rejects connections with EAGAIN (`ipc_glue.c:
        cs_ipcs_connection_accept`).

        `client` is the number that the host chooses for the new connection.
        """
        self._now_ns = now_ns
        error = self._check_ready()
        if error is CpgError.OK:
            self.cpg.connect(client)
        return error, self._finish()

    def cpg_join(self, now_ns: int, client: int, pid: int, group: str) -> tuple[CpgError, list[totem.Output]]:
        """Handle a local client's `cpg_join`. The join takes effect when Totem delivers it.

        Args:
            now_ns: The current virtual time.
            client: The number that the host has chosen for the client's connection.
            pid: The ID of the client's process.
            group: The name of the group, which is encoded as Latin-1.

        Returns:
            The result and the effects for the host. The result is TRY_AGAIN during a sync or while the send queue is
            almost full, LIBRARY if the services aren't running, and otherwise that of `CpgService.join`.
        """
        self._now_ns = now_ns
        error = self._check_request_allowed()
        if error is CpgError.OK:
            self.flow.reserve(JOIN_REQUEST_SIZE)
            self.cpg.connect(client)
            error = self.cpg.join(client, pid, group.encode("latin-1", "replace"))
        return error, self._finish()

    def cpg_leave(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        """Handle `cpg_leave` on the connection with the number `client`. It takes effect when Totem delivers it.

        Returns:
            The result and the effects for the host. The result is TRY_AGAIN during a sync or while the send queue is
            almost full, BAD_HANDLE for an unknown connection, LIBRARY if the services aren't running, and otherwise
            that of `CpgService.leave`.
        """
        self._now_ns = now_ns
        error = self._check_request_allowed(client)
        if error is CpgError.OK:
            self.flow.reserve(LEAVE_REQUEST_SIZE)
            error = self.cpg.leave(client)
        return error, self._finish()

    def cpg_mcast(self, now_ns: int, client: int, payload: bytes) -> tuple[CpgError, list[totem.Output]]:
        """Handle `cpg_mcast_joined` by multicasting `payload` to the group of the connection with the number `client`.

        OK only means that the request was accepted. If the message is then dropped, the client isn't notified
        (`cs_ipcs_msg_process`).

        Returns:
            The result and the effects for the host. The result is TRY_AGAIN during a sync or while the send queue is
            almost full, BAD_HANDLE for an unknown connection, and LIBRARY if the services aren't running.
        """
        self._now_ns = now_ns
        error = self._check_request_allowed(client)
        if error is CpgError.OK:
            has_room = self.flow.reserve(MCAST_REQUEST_SIZE + len(payload))
            if has_room:
                self.cpg.mcast(client, payload)
            else:
                self.log(
                    totem.LogLevel.WARNING, "MAIN", "*** cs_ipcs_msg_process() (2:2 - 1) No buffer space available!"
                )
        return error, self._finish()

    def cpg_disconnect(self, now_ns: int, client: int) -> tuple[CpgError, list[totem.Output]]:
        """Handle `cpg_finalize` or a client's exit, which closes the connection with the number `client`.

        The client leaves its group, even during a sync.

        Returns:
            OK, or BAD_HANDLE for an unknown connection, and the effects for the host.
        """
        self._now_ns = now_ns
        if self.exited or client not in self.cpg.connections:
            return CpgError.BAD_HANDLE, self._finish()
        self.cpg.disconnect(client)
        return CpgError.OK, self._finish()

    def _check_ready(self) -> CpgError:
        if self.exited or not self._are_services_loaded:
            return CpgError.LIBRARY
        if not self.connections_allowed:
            self.log(totem.LogLevel.DEBUG, "MAIN", "Denied connection, corosync is not ready")
            return CpgError.TRY_AGAIN
        return CpgError.OK

    def _check_request_allowed(self, client: int | None = None) -> CpgError:
        """Return OK if a request can be handled now, or else the error for the client.

        The client library makes the same check before it sends a request.
        """
        is_running = self._are_services_loaded and not self.exited
        if is_running and client is not None and client not in self.cpg.connections:
            return CpgError.BAD_HANDLE
        error = self._check_ready()
        if error is not CpgError.OK:
            return error
        if self.flow.level is QueueLevel.CRITICAL and not self.flow.in_sync:
            self.flow.update_level()
        return CpgError.TRY_AGAIN if self.flow.blocks_senders else CpgError.OK

    # Methods that the services call

    def multicast(self, *parts: bytes) -> None:
        """Queue a service message for all members, in total order. The message is the concatenation of `parts`.

        It is addressed to the totempg group `a`, which all services share. If the send queue is full, it is dropped.
        """
        self._submit(*GROUP_SERVICES_PARTS, *parts)

    def multicast_sync(self, body: bytes) -> None:
        """Queue an encoded message of the sync service for all members. If the send queue is full, it is dropped."""
        self._submit(*GROUP_SYNC_PARTS, body)

    def _submit(self, *parts: bytes) -> None:
        """Add a message to Totem's send queue. If the queue is full, drop it, as corosync does."""
        try:
            outputs = self.totem.submit(self._now_ns, *parts)
        except OverflowError:
            return
        self._process_totem_outputs(outputs)

    def emit(self, output: totem.Observation) -> None:
        """Report an observation (a fact for the timeline) by adding it to the list that the daemon next returns."""
        self._out.append(output)

    def log(self, level: totem.LogLevel, subsystem: str, text: str) -> None:
        """Write a message to corosync's log. `subsystem` is its tag, such as `CPG`."""
        self._out.append(totem.Log(level, subsystem, text))

    def set_timer(self, timer: str, delay_ms: int) -> None:
        """Start or restart the timer with the name `timer`.

        After `delay_ms`, the host calls `expire` with that name.
        """
        self._out.append(totem.SetTimer(timer, delay_ms * MS))

    def cancel_timer(self, timer: str) -> None:
        """Stop the timer with the name `timer`, if it is running."""
        self._out.append(totem.CancelTimer(timer))

    def format_interfaces(self, nodeid: int) -> str:
        """Return a node's addresses for the log, such as `r(0) ip(192.0.2.1) `, or "" if it isn't in the nodelist."""
        return self.cfg.interfaces.get(nodeid, "")

    def exit(self, event: DaemonExited) -> None:
        """Make the daemon exit after it has handled the current input, and emit `event` when it does."""
        self._pending_exit = event

    # Outputs of Totem

    def _process_totem_outputs(self, outputs: Iterable[totem.Output]) -> None:
        """Pass each output of Totem to its handler, or forward it to the host if it has none."""
        out = self._out
        handlers = self._output_handlers
        for output in outputs:
            handler = handlers.get(type(output))
            if handler is None:
                out.append(output)
            else:
                handler(output)

    def _finish(self) -> list[totem.Output]:
        """Exit if a service has requested it, and return the outputs that the current input produced."""
        if self._pending_exit is not None and not self.exited:
            self._exit(self._pending_exit)
        out = self._out
        self._out = []
        return out

    def _exit(self, event: DaemonExited) -> None:
        """Unload the services, leave the ring, and exit (`util.c: _corosync_exit_error`)."""
        self._out.extend(log_messages.make_services_unloaded_messages(self.conf))
        self._process_totem_outputs(self.totem.leave(self._now_ns))
        self._out.append(log_messages.EXITING)
        self.emit(event)
        self.exited = True

    def _load_services(self, outputs: list[totem.Output]) -> None:
        """Load the services directly after Totem logs that it has loaded its ID.

        `outputs` are Totem's startup outputs. See `main.c: main_service_ready`.
        """
        # Totem first reports its ring ID, and all further outputs come from entering GATHER.
        ring_id_report = outputs[:1]
        gather_outputs = outputs[1:]
        self._out.extend(log_messages.make_interface_up_messages(self.conf, self.nodeid))
        self._scheduler_monitor.start(self._now_ns)
        self._gather_monitor.start(self._now_ns)
        self._process_totem_outputs(ring_id_report)
        for name in log_messages.LOADED_BEFORE_QUORUM:
            self._out.extend(log_messages.make_service_loaded_messages(name))
        if self.conf.has_quorum:
            self._out.append(log_messages.USING_VOTEQUORUM)
            self.votequorum.start()
            self._out.extend(log_messages.make_service_loaded_messages("votequorum"))
        self._out.extend(log_messages.make_service_loaded_messages("quorum"))
        self._are_services_loaded = True
        self._out.extend(log_messages.make_links_configured_messages(self.conf, self.nodeid))
        self._process_totem_outputs(gather_outputs)

    def _deliver(self, delivery: totem.DeliverPacket) -> None:
        """Reassemble an ordered totempg packet, and pass each complete message to its service."""
        try:
            messages = self.reassembler.receive(delivery.source, delivery.payload)
        except PacketError as error:
            self.log(totem.LogLevel.WARNING, "TOTEM", str(error))
            return
        for message in messages:
            if message.startswith(wire.PREFIX_SYNC):
                self.sync.deliver(delivery.source, wire.decode_sync(message[len(wire.PREFIX_SYNC) :]))
            elif message.startswith(wire.PREFIX_SERVICES):
                service_id, decoded = _decode_service_message(message)
                if (service := self._services.get(service_id)) is not None:
                    service.deliver(delivery.source, decoded, delivery.seq)

    def _handle_token_sent(self, _: totem.TokenSent) -> None:
        if self._leaving:
            self._pending_exit = DaemonExited("signal")
        if self.sync.has_pending_work:
            self.sync.handle_token_sent()

    def _handle_state_entered(self, entered: totem.StateEntered) -> None:
        self._out.append(entered)
        self._gather_monitor.handle_state_entered(self._now_ns, entered)

    def _handle_configuration_change(self, change: totem.ConfigurationChange) -> None:
        """Handle a transitional or regular configuration (`main.c: confchg_fn`)."""
        self._out.append(change)
        if not change.transitional:  # The ring has already logged this change of waiting_trans_ack.
            self.reassembler.waiting_trans_ack = True
        self.reassembler.discard_partial_messages(change.left)
        is_sync_interrupted = self.flow.in_sync
        self.flow.in_sync = True
        for title, nodes in (("left", change.left), ("joined", change.joined)):
            for nodeid in nodes:
                self.log(totem.LogLevel.DEBUG, "MAIN", f"Member {title}: {self.format_interfaces(nodeid)}")
        if is_sync_interrupted:
            self.sync.abort()
        if change.transitional:
            self.sync.save_transitional(change.members)
        else:
            self.sync.start(change.members, change.ring_id)

    def _handle_sync_completed(self) -> None:
        """Allow clients to send again after all services are active (`main.c: corosync_sync_completed`)."""
        self._out.append(log_messages.SYNC_COMPLETED)
        self.connections_allowed = True
        self.flow.in_sync = False
        # Totem runs ahead of this code. If these deliveries are the last of the old ring, Totem has already
        # installed a new one and is waiting for its sync. Corosync would acknowledge first and then revoke the
        # acknowledgment.
        if self.sync.ring_id == self.totem.ring_id:
            self.totem.trans_ack()
        self.reassembler.waiting_trans_ack = False
        self._log_trans_ack()
        self.emit(SyncCompleted(self.sync.ring_id))

    def _store_ring_id(self, effect: totem.StoreRingId) -> None:
        self.log(totem.LogLevel.DEBUG, "MAIN", f"Storing new sequence id for ring {effect.seq:x}")
        self._out.append(effect)

    def _log_trans_ack(self) -> None:
        self.log(totem.LogLevel.DEBUG, "TOTEM", f"waiting_trans_ack changed to {self.reassembler.waiting_trans_ack:d}")
