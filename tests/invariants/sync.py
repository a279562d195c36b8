"""Invariants of the sync after a membership change: barriers (35) and equal groups (36)."""

from collections import Counter
from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event, ProcessKilled
from totemviz.protocols.corosync.effects import CpgConfchg, DaemonExited, SyncCompleted
from totemviz.protocols.corosync.log_messages import SERVICE_DESCRIPTIONS
from totemviz.protocols.corosync.wire import CPG, PREFIX_SYNC, JoinList, ProcJoin, ProcLeave, SyncBarrier, decode_sync
from totemviz.protocols.totem.effects import ConfigurationChange, Log, PacketDelivered, RingId

COMMITTING = "Committing synchronization for "
_ID_BY_NAME = {name: number for number, name in enumerate(SERVICE_DESCRIPTIONS.values())}
_OrderPosition = tuple[RingId, int]
_Process = tuple[int, int]


class Barriers(Invariant):
    """Invariant 35: all nodes activate each service at the same point, after everyone's barrier.

    Activations are read from the log, and barriers from the packets.
    """

    number = 35
    name = "barrier"
    description = (
        "A service is activated when every member of the ring has passed its barrier, in the order of the services, "
        "and on all nodes at the same place of the total order."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._activated: dict[int, list[int]] = {}
        self._positions: dict[int, _OrderPosition] = {}
        self._first: dict[tuple[RingId, int], tuple[int, int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ConfigurationChange: self._on_configuration_change,
            PacketDelivered: self._on_packet_delivered,
            Log: self._on_log,
        }

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        if not body.transitional:
            self._activated[event.node] = []

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self._positions[event.node] = body.ring_id, body.seq

    def _on_log(self, event: Event, body: Log) -> None:
        if body.subsystem != "SYNC" or not body.text.startswith(COMMITTING):
            return
        configuration = self.facts.get_node(event.node).configuration
        position = self._positions.get(event.node)
        service = _ID_BY_NAME.get(body.text.removeprefix(COMMITTING))
        done = self._activated.setdefault(event.node, [])
        if configuration is None or position is None or service is None or position[0] != configuration.ring_id:
            return
        ring_id, seq = position
        if done and service <= done[-1]:
            self.fail(event, f"activates service {service} in ring {ring_id} after service {done[-1]}")
        done.append(service)
        node, elsewhere = self._first.setdefault((ring_id, service), (event.node, seq))
        if elsewhere != seq:
            description = f"activates service {service} of ring {ring_id} after packet {seq:x}"
            self.fail(event, f"{description}, node {node} after packet {elsewhere:x}")
        if self.facts.traffic.has_packet(ring_id, seq):
            self._check_barriers(event, service, len(done), position, configuration.members)

    def _check_barriers(
        self, event: Event, service: int, needed: int, position: _OrderPosition, members: tuple[int, ...]
    ) -> None:
        passed: Counter[int] = Counter()
        for _, sent in self.facts.traffic.iter_messages_until(*position):
            if sent.message.startswith(PREFIX_SYNC):
                message = decode_sync(sent.message[len(PREFIX_SYNC) :])
                passed[sent.source] += isinstance(message, SyncBarrier) and message.ring_id == position[0]
        behind = [member for member in members if passed[member] < needed]
        if behind:
            self.fail(event, f"activates service {service} of ring {position[0]} before {behind} passed its barrier")


class EqualGroups(Invariant):
    """Invariant 36: after a sync, each client that is still in a group sees the members in the joinlists."""

    number = 36
    name = "equal groups"
    description = (
        "When a ring is synchronized, every client sees in its group the processes that the members' joinlists name, "
        "without those that have left since."
    )
    known_failure = "barrier_abort_keeps_joinlists, join_list_outlives_leave"

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._views: dict[tuple[int, int], CpgConfchg] = {}
        self._positions: dict[int, _OrderPosition] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            CpgConfchg: self._on_cpg_confchg,
            PacketDelivered: self._on_packet_delivered,
            SyncCompleted: self._on_sync_completed,
            ProcessKilled: self._forget_node,
            DaemonExited: self._forget_node,
        }

    def _on_cpg_confchg(self, event: Event, body: CpgConfchg) -> None:
        self._views[event.node, body.client] = body

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        self._positions[event.node] = body.ring_id, body.seq

    def _forget_node(self, event: Event, _: object) -> None:
        for client in [client for client in self._views if client[0] == event.node]:
            del self._views[client]

    def _on_sync_completed(self, event: Event, body: SyncCompleted) -> None:
        position = self._positions.get(event.node)
        if position is None or position[0] != body.ring_id or not self.facts.traffic.has_packet(*position):
            return
        groups = self._collect_joinlists(position)
        for (node, _), view in self._views.items():
            if node != event.node or not any(member.nodeid == node for member in view.members):
                continue
            seen = {(member.nodeid, member.pid) for member in view.members}
            listed = groups.get(view.group, set())
            if seen != listed:
                description = f"sees {sorted(seen)} in group {view.group} after the sync of ring {body.ring_id}"
                self.fail(event, f"{description}, the joinlists say {sorted(listed)}")

    def _collect_joinlists(self, position: _OrderPosition) -> dict[str, set[_Process]]:
        groups: dict[str, set[_Process]] = {}
        for _, sent in self.facts.traffic.iter_messages_until(*position):
            if sent.service != CPG:
                continue
            message = sent.decode_body()
            if isinstance(message, JoinList):
                for entry in message.entries:
                    groups.setdefault(_decode_group_name(entry.group), set()).add((sent.source, entry.pid))
            elif isinstance(message, ProcJoin):
                groups.setdefault(_decode_group_name(message.group), set()).add((sent.source, message.pid))
            elif isinstance(message, ProcLeave):
                groups.setdefault(_decode_group_name(message.group), set()).discard((sent.source, message.pid))
        return groups


def _decode_group_name(group: bytes) -> str:
    return group.rstrip(b"\0").decode("latin-1")
