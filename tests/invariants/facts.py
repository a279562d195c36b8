"""Facts about the cluster that several checkers need, derived once from the events.

Nothing is read from the state machines. For example, a node's received packets follow from the datagrams that reached
it. This catches a state machine whose own bookkeeping is wrong.
"""

import struct
from bisect import bisect_right
from collections.abc import Callable
from typing import Any

import msgspec

from tests.invariants.traffic import Traffic
from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.protocols.corosync.effects import DaemonExited, SyncCompleted
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.effects import (
    ConfigurationChange,
    MessageOrdered,
    PacketDelivered,
    RingId,
    StateEntered,
    TokenReceived,
)
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.wire import ENCAPSULATED, CommitToken, Mcast, WireError, decode
from totemviz.units import MS

COROSYNC = "corosync"
SETTLE_EXTRA_NS = 1_000 * MS

_BODY_OFFSET = 13
_SEQ = struct.Struct("<I")
_RING_ID = struct.Struct("<IQ")


def read_token_seq(datagram: bytes) -> int:
    """Return the `seq` field of an encoded ORF token."""
    return int(_SEQ.unpack_from(datagram, _BODY_OFFSET)[0])


def read_hold_cancel_ring(datagram: bytes) -> RingId:
    """Return the ring ID in an encoded token hold cancel message."""
    return RingId(*_RING_ID.unpack_from(datagram, _BODY_OFFSET))


class McastHeader(msgspec.Struct, frozen=True, gc=False):
    """The header fields of a multicast packet."""

    originator: int
    ring_id: RingId
    seq: int
    encapsulated: bool


class NodeFacts:
    """The facts about one incarnation of a node's corosync."""

    def __init__(self, nodeid: int, incarnation: int, start_seq: int) -> None:
        self.nodeid = nodeid
        self.incarnation = incarnation
        self.running = False
        self.state = ""
        self.failed: frozenset[int] = frozenset()
        """The nodes that this node considered failed when it entered `state`."""
        self.ring_id: RingId | None = None
        """The ring that the node is in or is trying to form."""
        self.configuration: ConfigurationChange | None = None
        """The latest regular configuration."""
        self.previous: ConfigurationChange | None = None
        """The regular configuration before the latest one."""
        self.transitional: ConfigurationChange | None = None
        self.synced: RingId | None = None
        self.visit: TokenReceived | None = None
        self.received: dict[int, int] = {}
        """The originator of each packet that the node has received in ring `ring_id`, by sequence number."""
        self.old_received: dict[int, int] = {}
        """The value that `received` had in the ring of `configuration`, while a new ring is forming."""
        self.delivered: set[int] = set()
        """The sequence numbers that were delivered since the latest regular configuration."""
        self.previously_delivered: set[int] = set()
        """The sequence numbers that were delivered between `previous` and `configuration`."""
        self._start_seq = self._aru = start_seq

    @property
    def aru(self) -> int:
        """The highest sequence number up to which the node has received every packet of its ring."""
        while (following := (self._aru + 1) & U32_MASK) in self.received:
            self._aru = following
        return self._aru

    def forget_received(self) -> None:
        """Reset the received packets for a new ring."""
        self.received = {}
        self._aru = self._start_seq


class Facts:
    """The state of the cluster according to the events."""

    def __init__(self) -> None:
        self.nodeids: tuple[int, ...] = ()
        self.nodes: dict[int, NodeFacts] = {}
        self.timeouts_ms: dict[str, int] = {}
        self.min_hold_ms = 0
        self.limits = TotemConfig.derive(1).counters
        self.rings: dict[RingId, tuple[int, ...]] = {}
        """The members of every ring that any node tried to form, taken from the commit tokens."""
        self.datagrams: dict[int, bytes] = {}
        self.packets: dict[int, McastHeader] = {}
        self.traffic = Traffic()
        self.recovery_seqs: dict[RingId, set[int]] = {}
        """The sequence numbers that each ring used to resend messages of old rings."""
        self.cut: set[tuple[int, int]] = set()
        self._disturbances: list[tuple[int, int]] = [(-1, 0)]
        self.transit_ns = 0
        """The longest time that a token has been in flight."""
        self._token_sent_ns: dict[int, int] = {}
        self.blocked: set[int] = set()
        self.resumed_ns: dict[int, int] = {}
        self._apply: dict[type, Callable[[Event, Any], None]] = {
            ev.RunStarted: self._on_run_started,
            ev.ProcessStarted: self._on_process_started,
            ev.ProcessKilled: self._on_process_killed,
            DaemonExited: self._on_daemon_exited,
            ev.ProcessBlocked: self._on_process_blocked,
            ev.ProcessResumed: self._on_process_resumed,
            ev.Intervened: self._on_intervened,
            ev.TimeoutsChanged: self._on_timeouts_changed,
            ev.NodeAdded: self._on_node_added,
            ev.LinkChanged: self._on_link_changed,
            ev.HostLinkChanged: lambda event, _: self._record_disturbance(event),
            ev.DatagramDropped: self._on_datagram_dropped,
            ev.DatagramSent: self._on_datagram_sent,
            ev.DatagramReceived: self._on_datagram_received,
            StateEntered: self._on_state_entered,
            ConfigurationChange: self._on_configuration_change,
            SyncCompleted: self._on_sync_completed,
            TokenReceived: self._on_token_received,
            MessageOrdered: self._on_message_ordered,
            PacketDelivered: self._on_packet_delivered,
        }

    def get_node(self, nodeid: int) -> NodeFacts:
        """Return the facts about the current incarnation of a node."""
        node = self.nodes.get(nodeid)
        if node is None:
            node = self.nodes[nodeid] = NodeFacts(nodeid, 0, self.limits["seqno_start_msg"])
        return node

    def apply(self, event: Event) -> None:
        """Update the facts with the next event."""
        handler = self._apply.get(type(event.body))
        if handler is not None:
            handler(event, event.body)

    @property
    def disturbed_ns(self) -> int:
        """The time of the latest fault or other disturbance that the protocol has to handle."""
        return self._disturbances[-1][1]

    def was_disturbed_between(self, after_event: int, until_ns: int) -> bool:
        """Return whether a disturbance occurred after the given event ID and no later than `until_ns`."""
        following = bisect_right(self._disturbances, (after_event + 1, -1))
        return following < len(self._disturbances) and self._disturbances[following][1] <= until_ns

    def _record_disturbance(self, event: Event) -> None:
        self._disturbances.append((event.id, event.time_ns))

    @property
    def token_ms(self) -> int:
        """The token timeout, or 0 if it is unknown."""
        return self.timeouts_ms.get("token", 0)

    @property
    def settle_ns(self) -> int:
        """The maximum time for the membership to settle after the last disturbance (invariant 30).

        Each view can take the token timeout plus the consensus timeout. There can be one view per node, plus one for
        the merge.
        """
        per_view_ms = self.token_ms + self.timeouts_ms.get("consensus", 0)
        return per_view_ms * MS * (len(self.nodeids) + 1) + SETTLE_EXTRA_NS

    # Processes

    def _on_run_started(self, event: Event, body: ev.RunStarted) -> None:
        self.nodeids = tuple(info.nodeid for info in body.nodes)
        self.timeouts_ms = body.timeouts_ms
        self.min_hold_ms = body.timeouts_ms.get("hold", 0)
        self.limits.update(body.limits)

    def _on_process_started(self, event: Event, body: ev.ProcessStarted) -> None:
        if body.process != COROSYNC:
            return
        incarnation = self.get_node(event.node).incarnation + 1
        fresh = self.nodes[event.node] = NodeFacts(event.node, incarnation, self.limits["seqno_start_msg"])
        fresh.running = True
        self._record_disturbance(event)

    def _on_process_killed(self, event: Event, body: ev.ProcessKilled) -> None:
        if body.process == COROSYNC:
            self._mark_down(event)

    def _on_daemon_exited(self, event: Event, body: DaemonExited) -> None:
        self._mark_down(event)

    def _mark_down(self, event: Event) -> None:
        self.get_node(event.node).running = False
        self._record_disturbance(event)

    def _on_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> None:
        if COROSYNC in body.processes:
            self.blocked.add(event.node)
            self._record_disturbance(event)

    def _on_process_resumed(self, event: Event, body: ev.ProcessResumed) -> None:
        if COROSYNC in body.processes:
            self.blocked.discard(event.node)
            self.resumed_ns[event.node] = event.time_ns
            self._record_disturbance(event)

    def _on_node_added(self, event: Event, body: ev.NodeAdded) -> None:
        self.nodeids = (*self.nodeids, event.node)

    def _on_timeouts_changed(self, event: Event, body: ev.TimeoutsChanged) -> None:
        """Keep the longer value of each timeout, because timers that are already running don't change."""
        before = self.timeouts_ms
        self.min_hold_ms = min(self.min_hold_ms, body.timeouts_ms.get("hold", 0))
        self.timeouts_ms = {key: max(value, before.get(key, 0)) for key, value in body.timeouts_ms.items()}

    def _on_intervened(self, event: Event, body: ev.Intervened) -> None:
        if body.action != "write":
            self._record_disturbance(event)

    # Network

    def _on_link_changed(self, event: Event, body: ev.LinkChanged) -> None:
        pair = (body.source, body.target)
        if body.cut:
            self.cut.add(pair)
        else:
            self.cut.discard(pair)
        self._record_disturbance(event)

    def _on_datagram_dropped(self, event: Event, body: ev.DatagramDropped) -> None:
        if body.reason in (ev.RANDOM_LOSS_REASON, "dropped by hand"):
            self._record_disturbance(event)

    def _on_datagram_sent(self, event: Event, body: ev.DatagramSent) -> None:
        if body.kind in ("orf_token", "token_hold_cancel"):
            self.datagrams[event.id] = body.data
            self._token_sent_ns[event.node] = event.time_ns
        elif body.kind in ("mcast", "memb_commit_token"):
            try:
                message = decode(body.data)
            except WireError:
                return
            if isinstance(message, Mcast):
                encapsulated = message.encapsulated == ENCAPSULATED
                self.packets[event.id] = McastHeader(message.system_from, message.ring_id, message.seq, encapsulated)
                if encapsulated:
                    self.recovery_seqs.setdefault(message.ring_id, set()).add(message.seq)
                elif message.system_from == event.node:
                    node = self.get_node(event.node)
                    self.traffic.record_packet(event.node, node.incarnation, message, node.synced == message.ring_id)
            elif isinstance(message, CommitToken):
                self.rings.setdefault(message.ring_id, message.addr)

    def _on_datagram_received(self, event: Event, body: ev.DatagramReceived) -> None:
        packet = self.packets.get(body.sent)
        if packet is not None:
            node = self.get_node(event.node)
            if packet.ring_id == node.ring_id:
                node.received.setdefault(packet.seq, packet.originator)
        elif body.kind == "orf_token":
            sent_ns = self._token_sent_ns.get(body.source, event.time_ns)
            if self.resumed_ns.get(event.node, -1) < sent_ns:
                self.transit_ns = max(self.transit_ns, event.time_ns - sent_ns)

    # Membership

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        node = self.get_node(event.node)
        if body.state == "COMMIT":
            if node.configuration is not None and node.ring_id == node.configuration.ring_id:
                node.old_received = node.received
            node.forget_received()
        elif body.state == "RECOVERY":
            node.forget_received()
        elif body.state == "OPERATIONAL":
            node.old_received = {}
        node.state = body.state
        node.failed = frozenset(body.failed)
        node.ring_id = body.ring_id
        node.visit = None if body.state == "GATHER" else node.visit

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        node = self.get_node(event.node)
        if body.transitional:
            node.transitional = body
            return
        node.previous = node.configuration
        node.configuration = body
        node.previously_delivered = node.delivered
        node.delivered = set()

    def _on_sync_completed(self, event: Event, body: SyncCompleted) -> None:
        self.get_node(event.node).synced = body.ring_id

    # Token

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        self.get_node(event.node).visit = body

    def _on_message_ordered(self, event: Event, body: MessageOrdered) -> None:
        self.get_node(event.node).received[body.seq] = event.node

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self.get_node(event.node).delivered.add(body.seq)
